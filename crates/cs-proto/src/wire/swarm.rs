//! How devices that fetch the same content share the work (NODE-114), and find content (NODE-115).

use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use super::{Key32, MAX_IDS};

/// Ability of the sender of a `Hello`: it understands [`Frame::Swarm`](super::Frame::Swarm).
pub const ABILITY_SWARM: u64 = 1 << 26;

/// A message about chunks. A list of chunks has their IDs, one after the other.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub enum Swarm {
    /// Answers `WantChunks`: the sender fetches these chunks itself. `Here` follows when it has them.
    #[n(0)]
    Later(#[n(0)] ByteVec),
    /// Answers `WantChunks`: the sender has just given these chunks to other devices.
    #[n(1)]
    PassedOn(#[n(0)] ByteVec),
    /// The sender now has these chunks, which the receiver has asked it for.
    #[n(2)]
    Here(#[n(0)] ByteVec),
    /// Asks all devices for content that no device connected to the seeker has.
    #[n(3)]
    Seek {
        /// A random number that names the search.
        #[n(0)]
        number: u64,
        /// The device that needs the content.
        #[n(1)]
        seeker: Key32,
        /// At most [`Self::MAX_SOUGHT`] versions, each followed by one of its chunks.
        #[n(2)]
        pairs: ByteVec,
    },
    /// Answers `Seek`, and reaches all devices too.
    #[n(4)]
    Found {
        /// The number of the search.
        #[n(0)]
        number: u64,
        /// A device that has one of the chunks.
        #[n(1)]
        holder: Key32,
    },
}

impl Swarm {
    /// The most versions in one `Seek`.
    pub const MAX_SOUGHT: usize = 16;

    pub(super) fn is_within_limits(&self) -> bool {
        match self {
            Self::Later(ids) | Self::PassedOn(ids) | Self::Here(ids) => {
                ids.len() <= 32 * MAX_IDS && ids.len() % 32 == 0
            }
            Self::Seek { pairs, .. } => pairs.len() <= 64 * Self::MAX_SOUGHT && pairs.len() % 64 == 0,
            Self::Found { .. } => true,
        }
    }
}
