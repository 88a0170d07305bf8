//! Delays the removals that members order, so that a stolen device cannot destroy the backup
//! (NODE-77).
//!
//! A *held* segment leaves the inventory at once: it is not repaired, and counts as no copy. Its
//! files stay, and devices can read them. Only the devices that ordered the removal do not find it,
//! since they would order it again. If none of them manages the space any more, the segment returns.

use std::time::Duration;

use cs_identity::NodeId;
use cs_proto::wire::{FoundChunk, split_ids};

use crate::inventory::{self, Row};
use crate::segments::listed_segment;
use crate::{Context, Segment};

/// The key prefix of held segments. The space's ID and the segment's name follow.
const HELD: &[u8] = b"shelf/held/";

/// The time between two reviews. The wall clock may jump, so no timer runs until a removal is due.
const REVIEW_EVERY: Duration = Duration::from_secs(60 * 60);

/// The most records that a review has in memory.
const PAGE: usize = 1024;

/// How long a keeper delays removals.
#[derive(Debug, Default)]
pub(crate) struct Hold {
    pub(crate) length: Duration,
    pub(crate) review_at: Option<Duration>,
}

/// The end of a segment's hold.
pub(crate) enum Release {
    /// The time is over, and the segment must be removed.
    Due,
    /// The order no longer counts, and the segment stays.
    Void,
}

struct Held {
    /// When the removal was ordered, as Unix time in milliseconds.
    ordered_ms: u64,
    row: Row,
    /// The devices that have ordered it.
    by: Vec<[u8; 32]>,
}

impl Hold {
    /// Takes a manager's order to remove a segment. Returns `false` if nothing delays it.
    pub(crate) fn delays(&mut self, cx: &mut Context, segment: &Segment, by: NodeId) -> bool {
        if self.length.is_zero() {
            return false;
        }
        let new = |row| Held { ordered_ms: cx.unix_ms, row, by: Vec::new() };
        if let Some(mut held) = inventory::shards_here(cx, segment).map(new).or_else(|| held(cx, segment)) {
            held.by.retain(|other| other != by.as_bytes());
            held.by.push(*by.as_bytes());
            cx.records.put(&key(cx, segment), &held.to_bytes());
            inventory::unlist_segment(cx, segment);
            self.review_at.get_or_insert(cx.now + REVIEW_EVERY);
        }
        true
    }

    /// Lists the segments in the inventory again whose hold has ended, and calls `then` for each.
    pub(crate) fn review(&mut self, cx: &mut Context, mut then: impl FnMut(&mut Context, Segment, Release)) {
        let prefix = [HELD, cx.space.as_bytes()].concat();
        let manages = |cx: &Context, id| NodeId::from_bytes(&id).is_ok_and(|id| cx.members.manages(&id));
        self.review_at = None;
        let mut page = cx.records.page(&prefix, &prefix, PAGE);
        while let Some(next) = page.last().map(|(last, _)| [last.as_slice(), &[0]].concat()) {
            for (key, bytes) in page {
                let Some((segment, held)) = listed_segment(&prefix, &key).zip(Held::from_bytes(&bytes))
                else {
                    continue;
                };
                let is_void = !held.by.iter().any(|id| manages(cx, *id));
                if !is_void && Duration::from_millis(cx.unix_ms.saturating_sub(held.ordered_ms)) < self.length
                {
                    self.review_at = Some(cx.now + REVIEW_EVERY);
                    continue;
                }
                cx.records.remove(&key);
                // A duplicate may have been stored again since.
                if inventory::shards_here(cx, &segment).is_none() {
                    inventory::note_shards(cx, &segment, held.row);
                    then(cx, segment, if is_void { Release::Void } else { Release::Due });
                }
            }
            page = cx.records.page(&prefix, &next, PAGE);
        }
    }
}

pub(crate) fn is_held(cx: &Context, segment: &Segment) -> bool {
    held(cx, segment).is_some()
}

/// Returns the held segments that have a chunk. Their shards are named like damaged ones, which may
/// be read and do not count (NODE-21).
pub(crate) fn find(cx: &Context, name: [u8; 32], asker: &NodeId) -> Vec<FoundChunk> {
    let found = |segment: Segment| {
        let Held { row, .. } = held(cx, &segment).filter(|held| !held.by.contains(asker.as_bytes()))?;
        Some(Row { shards: 0, damaged: row.shards | row.damaged, ..row }.found(name, segment))
    };
    let unlisted = |segment: &Segment| inventory::shards_here(cx, segment).is_none();
    inventory::segments_of(cx, &name).into_iter().filter(unlisted).filter_map(found).collect()
}

fn held(cx: &Context, segment: &Segment) -> Option<Held> {
    Held::from_bytes(&cx.records.get(&key(cx, segment))?)
}

fn key(cx: &Context, segment: &Segment) -> Vec<u8> {
    [HELD, cx.space.as_bytes(), &segment[..31]].concat()
}

impl Held {
    /// Encodes the time (8 bytes), the length of the row (1 byte), the row and the devices.
    fn to_bytes(&self) -> Vec<u8> {
        let row = self.row.to_bytes();
        [&self.ordered_ms.to_le_bytes()[..], &[row.len() as u8], &row, self.by.as_flattened()].concat()
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (ordered_ms, [length, rest @ ..]) = bytes.split_first_chunk()? else { return None };
        let (row, by) = rest.split_at_checked(usize::from(*length))?;
        let (ordered_ms, by) = (u64::from_le_bytes(*ordered_ms), split_ids(by).collect());
        Some(Self { ordered_ms, row: Row::from_bytes(row)?, by })
    }
}
