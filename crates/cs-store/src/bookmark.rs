//! Finds the operations that were added after a moment (STORE-15).

use crate::disk::Disk;
use crate::format::{BATCH_HEADER, Kind, Place, SEGMENT_HEADER, records};
use crate::log::{Log, segment_name};
use crate::operation::Filing;
use crate::scan::{Next, SegmentReader};
use cs_identity::{OpId, SpaceId};

/// A place in the log: the segment, the offset, and a hash of the segments up to there.
pub type Bookmark = [u8; 40];

/// Returns the bookmark of a place. Compaction and salvage change the header of a segment, and so
/// all bookmarks from there on.
pub(crate) fn at<D: Disk>(log: &Log<D>, segment: u32, offset: u32) -> Option<Bookmark> {
    let mut hasher = blake3::Hasher::new();
    for number in 0..=segment {
        let length = log.disk().length(&segment_name(number)).ok()??;
        hasher.update(&log.read(Place { segment: number, offset: 0, length: SEGMENT_HEADER }).ok()?);
        hasher.update(&if number < segment { length } else { length.min(offset.into()) }.to_le_bytes());
    }
    [&segment.to_le_bytes()[..], &offset.to_le_bytes(), hasher.finalize().as_bytes()].concat().try_into().ok()
}

/// Returns the committed operations of a space after a bookmark, in the order of the log.
pub(crate) fn operations_since<D: Disk>(
    log: &Log<D>,
    space: &SpaceId,
    bookmark: &Bookmark,
) -> Option<Vec<(OpId, Place)>> {
    let [first, mut offset] = bookmark.as_chunks().0.first_chunk()?.map(u32::from_le_bytes);
    at(log, first, offset).filter(|now| now == bookmark)?;
    let mut found = Vec::new();
    for segment in first..=log.tail().segment {
        // Opening a missing file would create it.
        log.disk().length(&segment_name(segment)).ok()??;
        let (_, reader) = SegmentReader::open(log.disk().open(&segment_name(segment)).ok()?, segment).ok()?;
        while offset != reader.size() {
            let Next::Batch { body, end, .. } = reader.next(offset, 0).ok()? else { return None };
            for record in records(&body) {
                let Some(record) = Some(record?).filter(|it| it.kind == Kind::Operation as u8) else {
                    continue;
                };
                let filing = Filing::from_log(record.payload).ok()?;
                let (offset, length) =
                    (offset + (BATCH_HEADER + record.start) as u32, record.payload.len() as u32);
                found.extend(
                    (filing.space == *space).then_some((filing.id, Place { segment, offset, length })),
                );
            }
            offset = end;
        }
        offset = SEGMENT_HEADER;
    }
    Some(found)
}
