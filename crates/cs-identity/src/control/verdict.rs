//! The facts that decide whether an operation counts, and the verdict on it.

use alloc::vec::Vec;
use core::fmt;

use super::action::DocumentId;
use crate::id::OpId;
use crate::node_id::NodeId;
use crate::path::BlindPath;

/// The fields of an operation that decide whether it counts. They come from its signed envelope.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpFacts {
    /// The BLAKE3 of the signed operation.
    pub id: OpId,
    /// The device that signed the operation.
    pub author: NodeId,
    /// The document it belongs to.
    pub document: DocumentId,
    /// Counts the author's operations in this document from 0.
    pub seq: u64,
    /// The author's previous operation in this document; `None` for the first.
    pub backlink: Option<OpId>,
    /// The path of the document.
    pub path: BlindPath,
    /// The author's clock, in milliseconds since 1970.
    pub unix_ms: u64,
    /// The grant under which it was made; the genesis if the author is the root.
    pub grant: OpId,
    /// The heads of the control graph that the author had seen.
    pub heads: Vec<OpId>,
}

/// Whether an operation counts, given the control statements that are known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// It counts.
    Valid,
    /// It names control heads that are unknown here. Judge it again when they have arrived.
    Pending,
    /// It does not count, and must not change the visible state.
    Quarantined(Reason),
}

/// Why an operation does not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Reason {
    /// The control statements that its author had seen include no grant with this ID.
    NoSuchGrant,
    /// The grant belongs to someone else.
    NotHolder,
    /// The path is not under the grant's prefix.
    OutsidePath,
    /// The claimed time is not in the grant's range.
    OutsideTime,
    /// The grant does not include writing.
    NoWriteRight,
    /// Its grant was revoked, and the frontier of the cut does not include the operation.
    Revoked,
    /// Its grant, or a grant above it, was made outside the frontier of a cut or on a forked log.
    ChainVoid,
    /// Its author signed two operations with the same sequence number, at this operation or before
    /// it.
    Forked,
    /// Time, control past or numbering goes backwards in its author's log, at this operation or an
    /// earlier one.
    Backwards,
}

impl Reason {
    /// Whether the verdict is final, so that not even an endorsement can make the operation valid.
    pub const fn is_final(self) -> bool {
        matches!(
            self,
            Self::NoSuchGrant | Self::NotHolder | Self::OutsidePath | Self::OutsideTime | Self::NoWriteRight
        )
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoSuchGrant => "its author had seen no such grant",
            Self::NotHolder => "the grant belongs to someone else",
            Self::OutsidePath => "the grant does not reach this path",
            Self::OutsideTime => "the grant does not reach this time",
            Self::NoWriteRight => "the grant does not include writing",
            Self::Revoked => "the grant was revoked",
            Self::ChainVoid => "the grant comes from someone whose own grant was revoked",
            Self::Forked => "its author signed two histories",
            Self::Backwards => "its author's clock or view went backwards",
        })
    }
}
