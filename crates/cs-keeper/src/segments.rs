//! Names the objects of a segment, checks them, and finds their erasure code.

use std::time::Duration;

use cs_erasure::{AnyCode, Repair};
use cs_identity::Signed;
use cs_store::segment::{Coding, Piece, SegmentInfo, object_name};

use crate::{AnyVault, Context};

/// The name of a segment. It equals the name of its first shard.
pub type Segment = [u8; 32];

/// Returns the name of a segment's info.
pub(crate) fn info_name(segment: &Segment) -> [u8; 32] {
    shard_name(segment, usize::from(u8::MAX))
}

/// Returns the names of both copies of a segment's info. No chunk can be read without it (NODE-49).
pub(crate) fn info_names(segment: &Segment) -> [[u8; 32]; 2] {
    [info_name(segment), shard_name(segment, 254)]
}

/// Reads the info of a segment from the first of its copies that is intact.
pub fn stored_info(vault: &dyn AnyVault, segment: &Segment) -> Option<Vec<u8>> {
    info_names(segment).iter().find_map(|name| vault.get(name).ok()?)
}

pub(crate) fn shard_name(segment: &Segment, shard: usize) -> [u8; 32] {
    let mut name = *segment;
    name[31] = shard as u8;
    name
}

/// Returns the numbers of the shards in a set, which has one bit for each.
pub fn shards_in(set: u64) -> impl Iterator<Item = usize> {
    (0..64).filter(move |shard| set & 1 << shard != 0)
}

/// Returns the segment that a key of a list in the store names.
pub(crate) fn listed_segment(list: &[u8], key: &[u8]) -> Option<Segment> {
    Segment::try_from([key.get(list.len()..)?.get(..31)?, &[0]].concat()).ok()
}

/// Returns up to `most` segments of a list in the store, from `start` on. After the end of the list
/// comes its beginning.
pub(crate) fn segments_from(cx: &Context, list: &[u8], start: &Segment, most: usize) -> Vec<Segment> {
    let from = [list, start].concat();
    let earlier = cx.records.page(list, list, most).into_iter().filter(|(key, _)| *key < from);
    let rows = cx.records.page(list, &from, most).into_iter().chain(earlier).take(most);
    rows.filter_map(|(key, _)| listed_segment(list, &key)).collect()
}

/// Returns the info that a keeper has sent, if it is the info of this segment.
pub fn info_of(segment: &Segment, bytes: Option<Vec<u8>>) -> Option<SegmentInfo> {
    let info = Signed::<SegmentInfo>::from_bytes(&bytes?).ok()?;
    (object_name(&info.id(), None) == info_name(segment)).then(|| info.into_value())
}

/// Whether an info proves that these are the bytes of a piece, which consists of whole blocks.
pub(crate) fn proves(info: &SegmentInfo, piece: Piece, bytes: &[u8]) -> bool {
    bytes.len() == piece.length as usize && info.is_intact(piece.shard, piece.offset, bytes)
}

/// Returns the longest time that an upload may take. It assumes 64 kbit/s, which is a quarter of the
/// lowest rate limit.
pub fn time_to_send(bytes: usize) -> Duration {
    Duration::from_secs(bytes as u64 / 8_000)
}

/// Returns the erasure code that an info names. `None` for a code that cs-erasure does not know.
pub(crate) fn code_of(coding: Coding) -> Option<AnyCode> {
    AnyCode::new(coding.data(), coding.locals(), coding.globals()).ok()
}

/// Plans to compute a shard from some of `others`, the best first. Any k shards of a plain code will
/// do. A local code finds the fewest by itself.
pub fn repair_from(coding: Coding, others: &[usize], shard: usize) -> Option<Repair> {
    let others = if coding.locals() == 0 { others.get(..coding.data())? } else { others };
    code_of(coding)?.repair(others, &[shard]).ok()
}
