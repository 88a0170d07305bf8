//! The signed description of a segment, and the checks that it makes possible.
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::indexing_slicing))]

use super::{Coding, MAX_CHUNK, MAX_SEGMENT, MAX_SHARDS};
use cs_identity::wire::{self, DecodeError};
use cs_identity::{Domain, NodeId, OpId, Signable, SpaceId};
use std::collections::BTreeSet;

/// Bytes of a block. Each block of a shard has its own hash, so an audit need not read more.
pub const BLOCK: usize = 64 << 10;
/// Maximum number of chunks in a segment, which limits the length of its info.
pub const MAX_CHUNKS: usize = 4096;
/// Maximum bytes of an info without its signature. It fits into a message of the transport.
pub const MAX_INFO: usize = 128 + MAX_CHUNKS * (32 + 32 + 3) + MAX_BLOCKS * 32;

/// Maximum number of block hashes. Except for copies, a shard is at most half of the segment.
const MAX_BLOCKS: usize = MAX_SHARDS * (MAX_SEGMENT / 2 / BLOCK);
/// The version that is written. Version 1 also lists a hash of each chunk, which nothing needs.
const VERSION: u8 = 2;
const WITH_HASHES: u8 = 1;
/// The last byte of an info's name. In the name of a shard, this byte is the shard's number.
const INFO: u8 = u8::MAX;

/// The description of a segment (STORE-32). Its maker signs it, and every keeper of a shard has it.
/// The ID of the segment is the [`OpId`] of the signed info.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SegmentInfo {
    /// The space that it belongs to.
    pub space: SpaceId,
    /// The public name of the secret that encrypts its chunks.
    pub secret: [u8; 32],
    /// The node that made and signed it.
    pub maker: NodeId,
    /// How it is distributed to keepers.
    pub coding: Coding,
    /// The chunks in their order in the segment, without duplicates.
    pub chunks: Vec<ChunkEntry>,
    /// The BLAKE3 of each block of each shard. For copies, only those of the first.
    pub(crate) blocks: Vec<[u8; 32]>,
    /// The hashes of the chunks in an info of version 1, so that it is encoded as it was signed.
    pub(crate) hashes: Vec<[u8; 32]>,
}

/// A chunk of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChunkEntry {
    /// The name under which it is stored, which reveals nothing of its content (CRYPTO-24).
    pub name: [u8; 32],
    /// The number of its sealed bytes.
    pub length: u32,
}

/// A range of one shard, to request from its keeper.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Piece {
    /// The number of the shard.
    pub shard: usize,
    /// The offset in the shard.
    pub offset: u32,
    /// The number of bytes.
    pub length: u32,
}

/// Returns the name under which keepers store a shard of a segment, or its info for `None`
/// (STORE-34).
///
/// It is the ID of the segment with the last byte replaced. So in a sorted list of names, all
/// shards of a segment are next to each other, followed by the info.
#[must_use]
pub fn object_name(segment: &OpId, shard: Option<usize>) -> [u8; 32] {
    let mut name = *segment.as_bytes();
    let [.., last] = &mut name;
    *last = shard.map_or(INFO, |shard| shard.min(MAX_SHARDS) as u8);
    name
}

/// Splits a name into the part that all names of a segment have in common, and the number of the
/// shard. The number is `None` for the info. Returns `None` if it is not such a name.
#[must_use]
pub fn parse_name(name: &[u8; 32]) -> Option<([u8; 31], Option<usize>)> {
    let (last, segment) = name.split_last()?;
    let shard = (*last != INFO).then_some(usize::from(*last));
    let is_known = shard.is_none_or(|shard| shard < MAX_SHARDS);
    is_known.then_some((segment.try_into().ok()?, shard))
}

impl SegmentInfo {
    /// Returns the length of each shard in bytes.
    #[must_use]
    pub fn shard_length(&self) -> u32 {
        shard_length(&self.chunks, self.coding)
    }

    /// Returns the pieces of the shards that have this chunk, in order. For copies, they refer to
    /// the first copy, and every other copy has the same bytes.
    #[must_use]
    pub fn pieces(&self, name: &[u8; 32]) -> Option<Vec<Piece>> {
        let position = self.chunks.iter().position(|chunk| chunk.name == *name)?;
        let (before, rest) = self.chunks.split_at(position);
        let shard_length = self.shard_length();
        let mut at = before.iter().map(|chunk| chunk.length).sum::<u32>();
        let end = at + rest.first()?.length;
        let mut pieces = Vec::new();
        while at < end {
            let offset = at % shard_length;
            let length = (end - at).min(shard_length - offset);
            pieces.push(Piece { shard: (at / shard_length) as usize, offset, length });
            at += length;
        }
        Some(pieces)
    }

    /// Chooses a random block of a shard, to check whether its keeper still has it (STORE-33).
    /// `chance` is a random number that the keeper cannot know in advance.
    /// [`SegmentInfo::is_intact`] checks the answer.
    #[must_use]
    pub fn audit(&self, shard: usize, chance: u64) -> Piece {
        let shard_length = self.shard_length();
        let blocks = u64::from(shard_length).div_ceil(BLOCK as u64);
        let offset = (chance % blocks) as u32 * BLOCK as u32;
        Piece { shard, offset, length: (shard_length - offset).min(BLOCK as u32) }
    }

    /// Returns whether `bytes` are what the shard has from `offset` on. The range must consist of
    /// whole blocks, so it can be a whole shard or an audited block.
    #[must_use]
    pub fn is_intact(&self, shard: usize, offset: u32, bytes: &[u8]) -> bool {
        let (offset, shard_length) = (offset as usize, self.shard_length() as usize);
        let end = offset.saturating_add(bytes.len());
        let ends_with_block = end == shard_length || end < shard_length && end.is_multiple_of(BLOCK);
        if bytes.is_empty()
            || shard >= self.coding.total()
            || !offset.is_multiple_of(BLOCK)
            || !ends_with_block
        {
            return false;
        }
        let row = if self.coding.is_copies() { 0 } else { shard };
        let first = row * shard_length.div_ceil(BLOCK) + offset / BLOCK;
        let signed = self.blocks.iter().skip(first);
        block_hashes(bytes).eq(signed.take(bytes.len().div_ceil(BLOCK)).copied())
    }
}

/// Returns the hash of each block.
pub(crate) fn block_hashes(shard: &[u8]) -> impl Iterator<Item = [u8; 32]> {
    shard.chunks(BLOCK).map(|block| *blake3::hash(block).as_bytes())
}

fn shard_length(chunks: &[ChunkEntry], coding: Coding) -> u32 {
    chunks.iter().map(|chunk| chunk.length).sum::<u32>().div_ceil(coding.data() as u32)
}

/// Returns the number of block hashes. It follows from the other fields, so it is not encoded.
fn block_count(chunks: &[ChunkEntry], coding: Coding) -> usize {
    let hashed = if coding.is_copies() { 1 } else { coding.total() };
    hashed * (shard_length(chunks, coding) as usize).div_ceil(BLOCK)
}

impl Signable for SegmentInfo {
    type Error = DecodeError;
    const DOMAIN: Domain = Domain::new("cs-store segment v1");
    const MAX_LEN: usize = MAX_INFO;

    fn signer(&self) -> NodeId {
        self.maker
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.push(if self.hashes.is_empty() { VERSION } else { WITH_HASHES });
        for id in [self.space.as_bytes(), &self.secret, self.maker.as_bytes()] {
            out.extend_from_slice(id);
        }
        out.extend(
            [self.coding.data(), self.coding.locals(), self.coding.globals()].map(|count| count as u8),
        );
        wire::put_varint(out, self.chunks.len() as u64);
        for (at, chunk) in self.chunks.iter().enumerate() {
            out.extend_from_slice(&chunk.name);
            out.extend(self.hashes.get(at).into_iter().flatten());
            wire::put_varint(out, u64::from(chunk.length));
        }
        self.blocks.iter().for_each(|hash| out.extend_from_slice(hash));
    }

    fn decode(input: &mut &[u8]) -> Result<Self, DecodeError> {
        let version = wire::take_u8(input)?;
        if !(WITH_HASHES..=VERSION).contains(&version) {
            return Err(DecodeError::Unsupported);
        }
        let space = SpaceId::from_bytes(wire::take_array(input)?);
        let secret = wire::take_array(input)?;
        let maker = wire::take_node_id(input)?;
        let [data, locals, globals] = wire::take_array(input)?.map(usize::from);
        let coding = Coding::new(data, locals, globals).map_err(|_| DecodeError::OutOfRange)?;
        let (chunks, hashes) = take_chunks(input, version)?;
        let count = block_count(&chunks, coding);
        // Takes all hashes as one slice, so nothing is allocated for missing ones.
        let (blocks, _) = wire::take(input, count * 32)?.as_chunks::<32>();
        Ok(Self { space, secret, maker, coding, chunks, blocks: blocks.to_vec(), hashes })
    }
}

/// Takes the list of chunks. Also returns their hashes, if this version has them.
fn take_chunks(input: &mut &[u8], version: u8) -> Result<(Vec<ChunkEntry>, Vec<[u8; 32]>), DecodeError> {
    let count = wire::take_count(input, MAX_CHUNKS, 33)?;
    let (mut chunks, mut hashes) = (Vec::with_capacity(count), Vec::new());
    let (mut names, mut sum) = (BTreeSet::new(), 0);
    for _ in 0..count {
        let name = wire::take_array(input)?;
        if version == WITH_HASHES {
            hashes.push(wire::take_array(input)?);
        }
        let length = wire::take_varint(input)?;
        if length == 0 || length > MAX_CHUNK as u64 {
            return Err(DecodeError::OutOfRange);
        }
        if !names.insert(name) {
            return Err(DecodeError::NotCanonical);
        }
        sum += length;
        chunks.push(ChunkEntry { name, length: length as u32 });
    }
    // Refuses an empty segment, and one above the limit.
    if sum == 0 || sum > MAX_SEGMENT as u64 {
        return Err(DecodeError::OutOfRange);
    }
    Ok((chunks, hashes))
}
