//! How a guest without the history gets the keys of the present versions (NODE-165).

use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use super::MAX_IDS;

/// Ability of the sender of a `Hello`: it understands [`Frame::Keys`](super::Frame::Keys).
pub const ABILITY_KEYS: u64 = 1 << 34;

/// A message about the keys of single operations. A list has pairs, which [`split_pairs`](super::split_pairs) reads.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub enum Keys {
    /// At most [`MAX_IDS`] operations, each followed by the hash of a version of its path that the sender holds,
    /// or by zeros.
    #[n(0)]
    Want(#[n(0)] ByteVec),
    /// The same operations, each followed by its key, or by zeros if it belongs to the past.
    #[n(1)]
    Answer(#[n(0)] ByteVec),
    /// Answers `Want`: the sender has not read all of these operations itself.
    #[n(2)]
    Unable,
}

impl Keys {
    pub(super) fn is_within_limits(&self) -> bool {
        match self {
            Self::Want(pairs) | Self::Answer(pairs) => pairs.len() <= 64 * MAX_IDS && pairs.len() % 64 == 0,
            Self::Unable => true,
        }
    }
}
