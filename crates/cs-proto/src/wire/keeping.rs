//! Messages between devices and keepers, and between keepers (NODE-20).
//!
//! A keeper stores segments of sealed chunks. It sees names, lengths and hashes, which reveal
//! nothing about the files.

use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use super::Key32;

/// Most bytes of an object in one message.
pub const MAX_PART: usize = 512 << 10;
// A keeper checks each part against the hashes of whole blocks.
const _: () = assert!(MAX_PART.is_multiple_of(cs_store::segment::BLOCK));

/// Keepers remove segments after this many days without use. Until then, deleted files can be
/// restored.
pub const RETENTION_DAYS: u32 = 30;

/// Most names in one [`Keeping::Find`], and most answers in one [`Keeping::Found`].
pub const MAX_NAMES: usize = 4096;

/// A message between a member and a keeper. A question has a number, which the answer repeats.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub enum Keeping {
    /// Reports the room that a keeper offers. Sent when it connects to a member, and when this
    /// changes.
    #[n(0)]
    Offer {
        /// Bytes that it may use for the space.
        #[n(0)]
        room: u64,
        /// Bytes of `room` that are still free.
        #[n(1)]
        free: u64,
        /// Identifies the place of the keeper. Keepers of one place may be lost together.
        #[n(2)]
        place: u64,
        /// How often the keeper has lost shards, or found a segment that no keeper can rebuild.
        /// When this grows, members check whether the keepers still have their content.
        #[n(3)]
        losses: u64,
        /// How many offers it has made to this member. A keeper that was restored from a backup
        /// repeats a number (NODE-38).
        #[n(4)]
        number: Option<u64>,
    },
    /// Asks which segments have these sealed chunks.
    #[n(1)]
    Find {
        /// Number of the question.
        #[n(0)]
        number: u32,
        /// Sealed names, 32 bytes each.
        #[n(1)]
        names: ByteVec,
        /// A segment for which the keeper has failed an audit. It reads its shard again before it
        /// answers (NODE-45).
        #[n(2)]
        doubted: Option<Key32>,
    },
    /// Answers [`Keeping::Find`] with the chunks that the sender has. The others are left out.
    #[n(2)]
    Found {
        /// Number of the question.
        #[n(0)]
        number: u32,
        /// In the order of the question.
        #[n(1)]
        chunks: Vec<FoundChunk>,
    },
    /// Asks for a part of an object. An object is a shard of a segment, or the segment's
    /// description (its *info*).
    #[n(3)]
    Read {
        /// Number of the question.
        #[n(0)]
        number: u32,
        /// The name of the shard or info (STORE-34).
        #[n(1)]
        object: Key32,
        /// Offset of the part in bytes.
        #[n(2)]
        offset: u32,
        /// Length of the part in bytes, at most [`MAX_PART`]. 0 asks for a whole info.
        #[n(3)]
        length: u32,
        /// Whether the sender can do without this keeper, if it is busy (NODE-35).
        #[n(4)]
        has_others: Option<bool>,
    },
    /// Answers [`Keeping::Read`]. The data is `None` if the object is missing or damaged.
    #[n(4)]
    Part {
        /// Number of the question.
        #[n(0)]
        number: u32,
        /// The bytes of the part.
        #[n(1)]
        data: Option<ByteVec>,
        /// Whether the keeper has refused the request because too many others wait.
        #[n(2)]
        is_busy: Option<bool>,
    },
    /// Stores a part of an object. A device sends the parts in order, and one object after the
    /// other. They may arrive in another order. The parts of a shard consist of whole blocks
    /// (STORE-33).
    #[n(5)]
    Store {
        /// The name of the shard or info (STORE-34).
        #[n(0)]
        object: Key32,
        /// Offset of the part in bytes.
        #[n(1)]
        offset: u32,
        /// Length of the whole object in bytes.
        #[n(2)]
        length: u32,
        /// The bytes of the part.
        #[n(3)]
        data: ByteVec,
    },
    /// Lists segments in use. A device sends it only if it has all content, and has searched the
    /// keepers for all of it. The keeper removes segments that all such lists have left out for
    /// [`RETENTION_DAYS`].
    #[n(7)]
    Renew {
        /// Names of segments, 32 bytes each.
        #[n(0)]
        segments: ByteVec,
        /// Whether this is the last message of the list.
        #[n(1)]
        is_last: bool,
    },
    /// Removes segments at once (NODE-34). The sender manages the space, and has already stored
    /// their used chunks in new segments. Only for nodes with
    /// [`ABILITY_PURGING`](super::ABILITY_PURGING).
    #[n(8)]
    Purge {
        /// Names of segments, 32 bytes each.
        #[n(0)]
        segments: ByteVec,
    },
    /// Returns the result of [`Keeping::Store`]. An object that was stored is on disk by then.
    #[n(6)]
    Stored {
        /// The name that [`Keeping::Store`] gave.
        #[n(0)]
        object: Key32,
        /// Whether the object was stored, or why not.
        #[n(1)]
        outcome: Outcome,
    },
}

/// The place of a sealed chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct FoundChunk {
    /// The chunk's sealed name.
    #[n(0)]
    pub name: Key32,
    /// The segment that has it. The last byte of its name is 0.
    #[n(1)]
    pub segment: Key32,
    /// One bit for each shard of the segment, set if the keeper has that shard. The lowest bit is
    /// shard 0.
    #[n(2)]
    pub shards: u64,
    /// Number of shards that are always enough to read the segment.
    #[n(3)]
    pub enough: u8,
    /// Number of shards of the complete segment.
    #[n(4)]
    pub total: Option<u8>,
    /// The shards that the keeper has with some damage. They do not count, but may be read.
    #[n(5)]
    pub damaged: Option<u64>,
}

/// The result of storing an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Outcome {
    /// It is on disk.
    #[n(0)]
    Kept,
    /// There is no room for it.
    #[n(1)]
    Full,
    /// It does not match its name, or was not signed by a member that may write.
    #[n(2)]
    Refused,
    /// The keeper's disk reported an error.
    #[n(3)]
    Failed,
}

impl Keeping {
    /// Returns whether all lists and parts are within their limits.
    pub(crate) fn is_within_limits(&self) -> bool {
        match self {
            Self::Find { names, .. } => names.len() % 32 == 0 && names.len() <= 32 * MAX_NAMES,
            Self::Renew { segments, .. } | Self::Purge { segments } => {
                segments.len() % 32 == 0 && segments.len() <= 32 * MAX_NAMES
            }
            Self::Found { chunks, .. } => chunks.len() <= MAX_NAMES,
            Self::Read { length, .. } => *length as usize <= MAX_PART,
            Self::Store { offset, length, data, .. } => {
                !data.is_empty()
                    && data.len() <= MAX_PART
                    && (*offset as usize).saturating_add(data.len()) <= *length as usize
            }
            Self::Offer { .. } | Self::Part { .. } | Self::Stored { .. } => true,
        }
    }
}
