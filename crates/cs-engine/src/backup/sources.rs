//! Chooses the shards from which a piece of a chunk is read, and computes the piece (NODE-35).
//!
//! Reading its own shard is cheapest. Computing it from others takes up to k times as many bytes. So
//! that is done only if the shard is missing, or if its keeper is much slower and has enough to do.

use std::borrow::Cow;
use std::ops::Range;

use cs_erasure::Repair;
use cs_identity::NodeId;
use cs_keeper::{Claims, repair_from, shards_in, union};
use cs_store::segment::{BLOCK, Piece, SegmentInfo};

use crate::backup::flow::Speed;

/// A keeper is much slower than another if a byte takes this many times as long.
const SLOWER: u32 = 4;

/// One piece of a chunk. It is either read directly from one source, or computed from the same
/// range of several other shards.
pub(super) struct ShardRead {
    /// Where the piece is among the bytes that are read.
    range: Range<usize>,
    repair: Option<Repair>,
    pub(super) sources: Vec<Source>,
}

/// A range of bytes to read. Any keeper in `places` can supply it.
pub(super) struct Source {
    /// The keepers that have these bytes, each with the range in its shard.
    pub(super) places: Vec<(NodeId, Piece)>,
    pub(super) bytes: Option<Vec<u8>>,
}

impl ShardRead {
    /// Chooses the sources of a piece. With `is_checked`, whole blocks are read, which the info
    /// can prove. `None` if the holders have too few shards.
    pub(super) fn plan(
        info: &SegmentInfo,
        holders: &Claims,
        wanted: &Piece,
        is_checked: bool,
        speed: impl Fn(&NodeId) -> Speed,
    ) -> Option<Self> {
        let piece = &if is_checked { whole_blocks(info, wanted) } else { *wanted };
        let start = (wanted.offset - piece.offset) as usize;
        let part = |repair, sources| Self { range: start..start + wanted.length as usize, repair, sources };
        let mut shards: Vec<usize> =
            shards_in(union(holders)).filter(|shard| *shard < info.coding.total()).collect();
        if info.coding.is_copies() {
            return Some(part(None, vec![Source::among(holders, &shards, piece)?]));
        }
        let source = |shard: &usize| Source::among(holders, &[*shard], piece);
        let direct = source(&piece.shard);
        if direct.iter().flat_map(Source::keepers).any(|keeper| speed(&keeper).has_room) {
            return Some(part(None, vec![direct?]));
        }
        let pace =
            |source: &Source| source.keepers().map(|keeper| speed(&keeper).pace).min().unwrap_or_default();
        let is_faster =
            |other: Source| direct.as_ref().is_none_or(|direct| pace(&other) * SLOWER < pace(direct));
        shards.retain(|shard| *shard != piece.shard && source(shard).is_some_and(is_faster));
        shards.sort_by_cached_key(|shard| source(shard).as_ref().map(pace));
        let Some(repair) = repair_from(info.coding, &shards, piece.shard) else {
            return Some(part(None, vec![direct?]));
        };
        let sources = repair.sources().iter().map(source).collect::<Option<_>>()?;
        Some(part(Some(repair), sources))
    }

    pub(super) fn bytes(&self) -> Option<Cow<'_, [u8]>> {
        let sources = self.sources.iter().map(|source| source.bytes.as_ref()?.get(self.range.clone()));
        let sources: Vec<&[u8]> = sources.collect::<Option<_>>()?;
        let Some(repair) = &self.repair else { return sources.first().copied().map(Cow::Borrowed) };
        let mut rebuilt = [vec![0; self.range.len()]];
        repair.run(&sources, &mut rebuilt).ok()?;
        let [bytes] = rebuilt;
        Some(bytes.into())
    }
}

impl Source {
    pub(super) fn keepers(&self) -> impl Iterator<Item = NodeId> {
        self.places.iter().map(|(keeper, _)| *keeper)
    }

    /// Returns the keepers that have one of these shards, each with the range of the piece in its
    /// shard.
    fn among(holders: &Claims, shards: &[usize], piece: &Piece) -> Option<Self> {
        let place = |(keeper, held): (&NodeId, &u64)| {
            let shard = *shards.iter().find(|shard| held & 1 << **shard != 0)?;
            Some((*keeper, Piece { shard, ..*piece }))
        };
        let places: Vec<_> = holders.iter().filter_map(place).collect();
        (!places.is_empty()).then_some(Self { places, bytes: None })
    }
}

/// Returns the smallest range of whole blocks that holds a piece.
pub(super) fn whole_blocks(info: &SegmentInfo, piece: &Piece) -> Piece {
    let offset = piece.offset - piece.offset % BLOCK as u32;
    let end = (piece.offset + piece.length).next_multiple_of(BLOCK as u32).min(info.shard_length());
    Piece { offset, length: end - offset, ..*piece }
}
