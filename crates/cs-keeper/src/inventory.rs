//! Lists which shards a keeper has, and which segment has which chunk.
//!
//! Both lists are local records, so memory does not grow with the vault.

use cs_identity::SpaceId;
use cs_proto::wire::{FoundChunk, split_ids};
use cs_store::segment::{SegmentInfo, parse_name};

use crate::segments::{listed_segment, shard_name};
use crate::{Context, Segment};

/// The key prefix of the segments that hold a sealed chunk. The space's ID and the chunk's name
/// follow.
const CHUNK: &[u8] = b"shelf/chunk/";
/// The most segments that are noted for one chunk.
pub const SEGMENTS_OF_CHUNK: usize = 4;
/// The key prefix of the shards of a segment that are here. The space's ID and the segment's name
/// follow.
const SHARDS: &[u8] = b"shelf/shards/";
/// The key prefix of the last census of a segment. The space's ID and the segment's name follow.
const CENSUS: &[u8] = b"shelf/census/";

/// The part of a segment that this keeper has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Row {
    /// The intact shards that are here, one bit each.
    pub(crate) shards: u64,
    /// The damaged shards that are here. Their other blocks may be the last copy of some files.
    pub(crate) damaged: u64,
    /// How many shards are always enough to read the segment.
    pub(crate) enough: u8,
    /// How many shards there are in all.
    pub(crate) total: u8,
    /// Whether the last list of segments in use has left it out.
    pub(crate) is_unused: bool,
    /// When it was last known to be in use, or first found unused, in days since 1970.
    pub(crate) day: u32,
}

impl Row {
    /// The bit of the stored day that marks an unused segment.
    const UNUSED: u32 = 1 << 31;

    /// Describes these shards in the answer to a question for `name`.
    pub(crate) fn found(self, name: [u8; 32], segment: Segment) -> FoundChunk {
        let Self { shards, damaged, enough, total, .. } = self;
        let (name, segment, damaged) = (name.into(), segment.into(), (damaged != 0).then_some(damaged));
        FoundChunk { name, segment, shards, enough, total: Some(total), damaged }
    }

    pub(crate) fn to_bytes(self) -> Vec<u8> {
        let damaged = &self.damaged.to_le_bytes()[..if self.damaged == 0 { 0 } else { 8 }];
        let day = if self.is_unused { self.day | Self::UNUSED } else { self.day };
        [&self.shards.to_le_bytes()[..], &[self.enough, self.total], &day.to_le_bytes(), damaged].concat()
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (shards, [enough, total, rest @ ..]) = bytes.split_first_chunk()? else { return None };
        let (day, damaged) = rest.split_first_chunk()?;
        let day = u32::from_le_bytes(*day);
        Some(Self {
            shards: u64::from_le_bytes(*shards),
            damaged: damaged.try_into().map_or(0, u64::from_le_bytes),
            enough: *enough,
            total: *total,
            is_unused: day & Self::UNUSED != 0,
            day: day & !Self::UNUSED,
        })
    }
}

/// A position in the list of a keeper's segments. The default is the start of the list. A terabyte
/// has up to a million segments, so the list is never in memory as a whole.
#[derive(Debug, Default)]
pub(crate) struct Walk(Vec<u8>);

/// Returns the segments that hold a chunk, the newest first. Some of them may lack shards.
/// `name` is that of the sealed chunk.
pub(crate) fn segments_of(cx: &Context, name: &[u8; 32]) -> Vec<Segment> {
    let segments = cx.records.get(&[CHUNK, cx.space.as_bytes(), name].concat()).unwrap_or_default();
    split_ids(&segments).collect()
}

/// Returns where a sealed chunk is. If `name` is that of a segment, returns which of its shards
/// are here.
pub(crate) fn find(cx: &Context, name: [u8; 32]) -> Vec<FoundChunk> {
    let segments = Some(segments_of(cx, &name)).filter(|segments| !segments.is_empty());
    let found = |segment: Segment| Some(shards_here(cx, &segment)?.found(name, segment));
    segments.unwrap_or_else(|| vec![name]).into_iter().filter_map(found).collect()
}

pub(crate) fn shards_here(cx: &Context, segment: &Segment) -> Option<Row> {
    Row::from_bytes(&cx.records.get(&row_key(cx, segment))?)
}

/// Returns the key prefix of the list of this keeper's segments.
pub(crate) fn list(space: &SpaceId) -> Vec<u8> {
    [SHARDS, space.as_bytes()].concat()
}

/// Returns the next `most` segments of which anything is here, and moves the walk past them.
pub(crate) fn next_segments(cx: &Context, walk: &mut Walk, most: usize) -> Vec<Segment> {
    let prefix = list(&cx.space);
    let rows = cx.records.page(&prefix, &walk.0, most);
    if let Some((last, _)) = rows.last() {
        walk.0 = [last.as_slice(), &[0]].concat();
    }
    rows.into_iter().filter_map(|(key, _)| listed_segment(&prefix, &key)).collect()
}

/// Whether an object is in this keeper's lists of what it has.
pub(crate) fn is_listed(cx: &Context, object: &[u8; 32]) -> bool {
    let shards = shards_here(cx, &shard_name(object, 0)).map_or(0, |row| row.shards);
    match parse_name(object) {
        Some((_, Some(shard))) => shards & 1 << shard != 0,
        Some((_, None)) => shards != 0,
        None => false,
    }
}

pub(crate) fn note_shards(cx: &mut Context, segment: &Segment, row: Row) {
    cx.records.put(&row_key(cx, segment), &row.to_bytes());
}

pub(crate) fn unlist_segment(cx: &mut Context, segment: &Segment) {
    cx.records.remove(&row_key(cx, segment));
    cx.records.remove(&census_key(cx, segment));
}

pub(crate) fn census_key(cx: &Context, segment: &Segment) -> Vec<u8> {
    [CENSUS, cx.space.as_bytes(), &segment[..31]].concat()
}

fn row_key(cx: &Context, segment: &Segment) -> Vec<u8> {
    [SHARDS, cx.space.as_bytes(), &segment[..31]].concat()
}

pub(crate) fn list_chunks(cx: &mut Context, segment: Segment, info: &SegmentInfo) {
    for chunk in &info.chunks {
        let mut segments = segments_of(cx, &chunk.name);
        segments.retain(|known| *known != segment);
        segments.insert(0, segment);
        if segments.len() > SEGMENTS_OF_CHUNK {
            // The oldest stays. Otherwise a writer could hide a chunk behind segments that lack it.
            segments.remove(SEGMENTS_OF_CHUNK - 1);
        }
        cx.records.put(&[CHUNK, cx.space.as_bytes(), &chunk.name].concat(), &segments.concat());
    }
}

pub(crate) fn unlist_chunks(cx: &mut Context, segment: &Segment, info: &SegmentInfo) {
    for chunk in &info.chunks {
        let key = [CHUNK, cx.space.as_bytes(), &chunk.name].concat();
        let mut segments = segments_of(cx, &chunk.name);
        segments.retain(|known| known != segment);
        if segments.is_empty() {
            cx.records.remove(&key);
        } else {
            cx.records.put(&key, &segments.concat());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_without_damage_has_the_short_form() {
        let row = Row { shards: 4, damaged: 0, enough: 2, total: 3, is_unused: false, day: 258 };
        assert_eq!(row.to_bytes(), [4, 0, 0, 0, 0, 0, 0, 0, 2, 3, 2, 1, 0, 0]);
        for row in [row, Row { damaged: 2, ..row }, Row { is_unused: true, ..row }] {
            assert_eq!(Row::from_bytes(&row.to_bytes()), Some(row));
        }
    }
}
