//! Collects sealed chunks into segments, and cuts a segment into shards (STORE-30, STORE-31).

use super::info::{ChunkEntry, MAX_CHUNKS, SegmentInfo, block_hashes};
use super::{Coding, MAX_CHUNK, MAX_SHARDS, Unfit};
use cs_identity::{NodeId, SpaceId};
use std::collections::BTreeSet;

/// A segment of this length is complete. Its last chunk may go beyond it.
const FULL: usize = 8 << 20;

/// Packs sealed chunks into segments, in the order of their arrival. It has one segment in memory,
/// which is 8 MiB and the last chunk.
#[derive(Debug)]
pub struct Packer {
    /// The length at which a segment is complete.
    full: usize,
    segment: Segment,
    names: BTreeSet<[u8; 32]>,
}

/// Sealed chunks, one after the other.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Segment {
    chunks: Vec<ChunkEntry>,
    body: Vec<u8>,
}

/// The fields of a segment's info that the maker knows in advance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Label {
    /// The space that it belongs to.
    pub space: SpaceId,
    /// The public name of the secret that encrypts its chunks.
    pub secret: [u8; 32],
    /// The node that will sign its info.
    pub maker: NodeId,
}

/// The shards of a segment, with its info.
#[derive(Debug, PartialEq, Eq)]
pub struct CodedSegment {
    /// The info. The maker signs it, and sends it to every keeper that gets a shard.
    pub info: SegmentInfo,
    /// The data shards, one after the other. For copies, the only shard.
    data: Vec<u8>,
    parity: Vec<Vec<u8>>,
}

impl Default for Packer {
    fn default() -> Self {
        Self { full: FULL, segment: Segment::default(), names: BTreeSet::new() }
    }
}

impl Packer {
    /// Makes a packer whose segments have 15 MiB, for storage that charges for each object.
    #[must_use]
    pub fn large() -> Self {
        Self { full: super::MAX_SEGMENT - MAX_CHUNK, ..Self::default() }
    }

    /// Adds a sealed chunk. Returns a segment if it is now complete. Skips a chunk that the segment
    /// already has.
    ///
    /// # Errors
    /// [`Unfit::ChunkLength`].
    pub fn push(&mut self, name: [u8; 32], bytes: &[u8]) -> Result<Option<Segment>, Unfit> {
        if bytes.is_empty() || bytes.len() > MAX_CHUNK {
            return Err(Unfit::ChunkLength);
        }
        if !self.names.insert(name) {
            return Ok(None);
        }
        let body = &mut self.segment.body;
        if body.len() >= MAX_CHUNK {
            // The segment will probably get full. Its vector then never moves, even for padding.
            body.reserve_exact(self.full + MAX_CHUNK + MAX_SHARDS - body.len());
        }
        body.extend_from_slice(bytes);
        self.segment.chunks.push(ChunkEntry { name, length: bytes.len() as u32 });
        let is_full = self.segment.body.len() >= self.full || self.segment.chunks.len() == MAX_CHUNKS;
        Ok(if is_full { self.finish() } else { None })
    }

    /// Returns the chunks since the last segment, even if they are few. `None` if there are none.
    pub fn finish(&mut self) -> Option<Segment> {
        self.names.clear();
        Some(core::mem::take(&mut self.segment)).filter(|segment| !segment.chunks.is_empty())
    }
}

impl Segment {
    /// Divides the segment into shards. `encode` gets the data shards, and fills the parity shards
    /// of the same length. It is not called for copies.
    ///
    /// # Errors
    /// The error of `encode`.
    pub fn encode<E>(
        self,
        label: Label,
        coding: Coding,
        encode: impl FnOnce(&[&[u8]], &mut [Vec<u8>]) -> Result<(), E>,
    ) -> Result<CodedSegment, E> {
        let Self { chunks, body: mut data } = self;
        let length = data.len().div_ceil(coding.data()).max(1);
        data.resize(length * coding.data(), 0);
        let mut parity = Vec::new();
        if !coding.is_copies() {
            parity.resize_with(coding.total() - coding.data(), || vec![0; length]);
            encode(&data.chunks(length).collect::<Vec<_>>(), &mut parity)?;
        }
        let blocks =
            data.chunks(length).chain(parity.iter().map(Vec::as_slice)).flat_map(block_hashes).collect();
        let Label { space, secret, maker } = label;
        let info = SegmentInfo { space, secret, maker, coding, chunks, blocks, hashes: Vec::new() };
        Ok(CodedSegment { info, data, parity })
    }
}

impl CodedSegment {
    /// Returns the bytes for the keeper of this shard, from 0 to `info.coding.total() - 1`. Empty
    /// for any other number.
    #[must_use]
    pub fn shard(&self, shard: usize) -> &[u8] {
        let coding = self.info.coding;
        let index = if coding.is_copies() && shard < coding.total() { 0 } else { shard };
        let data = self.data.chunks(self.data.len() / coding.data());
        data.chain(self.parity.iter().map(Vec::as_slice)).nth(index).unwrap_or_default()
    }
}
