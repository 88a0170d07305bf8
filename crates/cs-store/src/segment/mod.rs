//! Packs many sealed chunks (encrypted pieces of files) into a *segment*, and spreads it over
//! several keepers (STORE-30 to STORE-34). These are not the segments of the log.
//!
//! A keeper is a machine that stores data for a space, and cannot read its names or contents. A
//! [`Packer`] collects sealed chunks, and [`Segment::encode`] divides them into shards, one for
//! each keeper. All keepers get the signed [`SegmentInfo`]. With it, anybody can check a shard or a
//! random part of it, and rebuild a lost shard from others. This needs no key.
//!
//! ```
//! use cs_identity::{SecretKey, Signed, SpaceId};
//! use cs_store::segment::{Coding, Label, Packer, SegmentInfo, object_name};
//!
//! let mut packer = Packer::default();
//! assert!(packer.push([1; 32], b"a sealed chunk")?.is_none(), "a segment holds many");
//! let segment = packer.finish().expect("there is a chunk");
//!
//! let key = SecretKey::from_bytes([2; 32]);
//! let space = SpaceId::from_bytes([3; 32]);
//! let label = Label { space, secret: [4; 32], maker: key.node_id() };
//! // The closure computes the parity shards, with cs-erasure for example. Copies have none.
//! let no_parity = |_data: &[&[u8]], _parity: &mut [Vec<u8>]| Ok::<_, ()>(());
//! let coded = segment.encode(label, Coding::copies(2)?, no_parity).expect("copies");
//! let info = Signed::sign(&key, coded.info.clone());
//!
//! // A keeper that gets the info and a shard checks both, and stores each under its own name.
//! let at_keeper: Signed<SegmentInfo> = Signed::from_bytes(info.bytes())?;
//! assert!(at_keeper.is_intact(1, 0, coded.shard(1)));
//! let _name_of_info = object_name(&at_keeper.id(), None);
//! let _name_of_shard = object_name(&at_keeper.id(), Some(1));
//!
//! // A member reads one chunk without the rest of the segment.
//! let piece = &at_keeper.pieces(&[1; 32]).expect("it is in the segment")[0];
//! let bytes = &coded.shard(piece.shard)[piece.offset as usize..][..piece.length as usize];
//! assert_eq!(bytes, b"a sealed chunk");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod coding;
mod info;
mod packer;

pub use coding::Coding;
pub use info::{BLOCK, ChunkEntry, MAX_CHUNKS, MAX_INFO, Piece, SegmentInfo, object_name, parse_name};
pub use packer::{CodedSegment, Label, Packer, Segment};

use thiserror::Error;

/// Maximum bytes of a sealed chunk.
pub const MAX_CHUNK: usize = 1 << 20;
/// Maximum bytes of chunks in one segment.
pub const MAX_SEGMENT: usize = 16 << 20;
/// Maximum number of shards, which limits the length of the info.
pub const MAX_SHARDS: usize = 64;

/// Why something cannot be part of a segment. Nothing changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Unfit {
    /// A chunk is empty or longer than [`MAX_CHUNK`].
    #[error("a sealed chunk has 1 to {MAX_CHUNK} bytes: cut the content into smaller chunks")]
    ChunkLength,
    /// There is no code with these numbers of shards.
    #[error(
        "no such code: use 2 to {MAX_SHARDS} copies, or data shards with at least 1 parity shard, \
         {MAX_SHARDS} in all at most"
    )]
    Coding,
}
