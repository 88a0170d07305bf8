//! Why a space refuses something.

use cs_crdt::EditError;

/// Why a space refused something, such as an operation. The refused item is not kept, but other
/// items of the same message are. If a peer sent it, `peers` decides whether the peer is to blame.
/// If this device made it, the user reads this text as the reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub(crate) enum Fault {
    #[error("not a signed statement or operation")]
    Malformed,
    #[error("not a gossip message")]
    Gossip,
    #[error("it belongs to another space")]
    OtherSpace,
    #[error("its author had no right to it")]
    Forbidden,
    #[error("it contradicts earlier changes of its author")]
    Inconsistent,
    #[error("more requests at once than a device may make")]
    Flood,
    #[error("not a valid reconciliation message")]
    Reconciliation,
    #[error("not a valid health report")]
    Report,
    #[error("the present key of this space is not known here yet, and a manager must give it")]
    NoKey,
    #[error("it is too large to be signed, or its path has more than 240 names")]
    TooLarge,
    #[error("{0}")]
    Limit(Limit),
    #[error("cosync cannot write to the disk")]
    Disk,
    #[error("the document has no such place")]
    NoPlace,
    #[error(
        "the state directory was salvaged, restored or copied, and may lack changes that this device made to members"
    )]
    Restored,
}

/// The limit that a value is past. The user reads this text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Limit {
    #[error("it is too large: a document has at most 16 MiB")]
    Size,
    #[error("a key is too long: it has at most 4,096 bytes")]
    Key,
    #[error("the keys on the way to one value are too long: keep them below 8 KiB together")]
    Keys,
    #[error("it is nested too deeply: a document has at most 64 levels")]
    Depth,
    #[error("the key \"\\u0000record\" is reserved")]
    Reserved,
    #[error("a device shows at most 4,096 bytes of state and cursors in a document, in at most 64 documents")]
    Presence,
}

impl Limit {
    /// Returns what the user can do.
    pub(crate) fn advice(self) -> &'static str {
        match self {
            Self::Size => "Split it into several documents, or keep it as a file in the folder.",
            Self::Key | Self::Keys => "Use short keys, and put long texts into values.",
            Self::Depth => "Use fewer levels, or keep it as a file in the folder.",
            Self::Reserved => "Choose another key.",
            Self::Presence => "Show less, and put larger values into the document.",
        }
    }
}

impl From<EditError> for Fault {
    fn from(error: EditError) -> Self {
        match error {
            EditError::TooDeep => Self::Limit(Limit::Depth),
            // Single keys were checked before the edit.
            EditError::TooLarge => Self::Limit(Limit::Keys),
            EditError::Reserved => Self::Limit(Limit::Reserved),
            _ => Self::NoPlace,
        }
    }
}
