//! Why a space refuses something.

use crate::documents::limits::Limit;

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
    #[error("no key of this space is known here yet")]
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
        "the state directory was restored or copied, and may lack changes that this device made to members"
    )]
    Restored,
}
