//! The encodings of maps (SHARD-8), of summaries (SHARD-10 to SHARD-14), and of the messages of
//! [`Tree`](crate::Tree) and [`Roles`](crate::Roles).
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::indexing_slicing))]

mod map;

use thiserror::Error;

pub use crate::roles::{Attach, Hint, MAX_HINTS, Probe, Reply, RolesMessage};
pub use crate::summary::{MAX_ITEM_BYTES, MAX_SKETCHES, MAX_SUMS, TOP_ITEMS};
pub use crate::tree::{MAX_TREE_MESSAGE, Report, TreeMessage};
pub use map::MAX_MEMBERS;

/// Why bytes were refused. Nothing has changed. The fault is with the sender or the storage.
#[derive(Clone, Copy, Debug, Eq, Error, PartialEq)]
#[non_exhaustive]
pub enum DecodeError {
    /// The bytes end too early.
    #[error("the bytes end too early")]
    Truncated,
    /// Bytes are left over.
    #[error("there are bytes after the end")]
    Trailing,
    /// This version of the crate does not know the format.
    #[error("unknown version")]
    Version,
    /// A field is out of range.
    #[error("a field is out of range")]
    Range,
    /// The members are not ascending, or the bytes are not a valid node ID.
    #[error("the members are not ascending, or a node ID is invalid")]
    Member,
    /// A holder is not a member with a weight above 0, or holds the partition twice.
    #[error("a partition has an invalid holder, or one holder twice")]
    Holder,
    /// A value is not in its canonical encoding.
    #[error("a value is not in its canonical encoding")]
    NotCanonical,
    /// There are more elements or bytes than the protocol allows.
    #[error("there are more elements or bytes than the protocol allows")]
    TooLong,
    /// This version of the crate does not know the kind of message.
    #[error("unknown kind of message")]
    Kind,
}

impl From<cs_identity::wire::DecodeError> for DecodeError {
    fn from(error: cs_identity::wire::DecodeError) -> Self {
        use cs_identity::wire::DecodeError as Bytes;
        match error {
            Bytes::Truncated => Self::Truncated,
            Bytes::TrailingBytes => Self::Trailing,
            Bytes::NotCanonical => Self::NotCanonical,
            Bytes::OutOfRange => Self::Range,
            Bytes::TooLong => Self::TooLong,
            Bytes::BadNodeId => Self::Member,
            _ => Self::Version,
        }
    }
}

/// Reads a value with `decode`, which must use all bytes.
pub(crate) fn whole<T>(
    mut bytes: &[u8],
    decode: impl FnOnce(&mut &[u8]) -> Result<T, DecodeError>,
) -> Result<T, DecodeError> {
    let value = decode(&mut bytes)?;
    if bytes.is_empty() { Ok(value) } else { Err(DecodeError::Trailing) }
}
