//! Reads the objects of a keeper, to find damage on its own disk (NODE-21).
//!
//! The *patrol* reads a few segments at a time, and all of them within a month. If one object is
//! damaged, others probably are too: a disk is failing, or somebody removed files. A *scrub* then
//! reads everything quickly, since other keepers may fail in the meantime.
//!
//! Neither removes anything. A disk that fails now may work later, and most blocks of a damaged
//! shard are usually right. `repair` removes a damaged shard if the others can replace it.

use std::time::Duration;

use crate::context::at_the_latest;
use crate::inventory::{self, Row, Walk};
use crate::segments::{info_name, segments_from};
use crate::storage::Storage;
use crate::{Context, Segment};

/// The most bytes a second that are read, so that the disk stays free for other work.
const RATE: u64 = 50_000_000;

/// The patrol reads this many segments at a time.
const PATROL: usize = 8;
/// The time in which the patrol reads all segments.
const ROUND: Duration = Duration::from_secs(30 * 24 * 60 * 60);
/// The shortest and the longest pause of the patrol.
const LEAST_PAUSE: Duration = Duration::from_secs(5);
const MOST_PAUSE: Duration = Duration::from_secs(60 * 60);

/// The shortest time between two checks that the vault is still there.
const WITNESS_AFTER: Duration = Duration::from_secs(20);

/// The progress of reading all segments.
#[derive(Debug, Default)]
pub(crate) struct Scrubber {
    walk: Walk,
    /// When the scrub reads its next segment.
    at: Option<Duration>,
    /// Whether something was lost that the members do not know of yet.
    has_lost: bool,
    /// Whether the running scrub has reported a loss already.
    has_reported: bool,
    /// The number of shards that were found damaged or missing since the start.
    pub(crate) spoiled: u64,
    /// The last segment that the patrol has read. After a start, it begins at a random one.
    patrolled: Option<Segment>,
    patrol_at: Option<Duration>,
    /// When [`Storage::witness`] is read next.
    witness_at: Duration,
}

/// Returns the pause of the patrol after it has read `bytes` of a vault that has `used` bytes.
fn patrol_pause(bytes: usize, used: u64) -> Duration {
    let share = (bytes as f64 + 1.0) / (used as f64 + 1.0);
    ROUND.mul_f64(share.min(1.0)).clamp(LEAST_PAUSE, MOST_PAUSE)
}

impl Scrubber {
    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.at.into_iter().chain(self.patrol_at).min()
    }

    pub(crate) fn patrol_soon(&mut self, now: Duration) {
        at_the_latest(&mut self.patrol_at, now + LEAST_PAUSE);
    }

    /// Begins to read all objects of this keeper, unless it does so already.
    pub(crate) fn scrub(&mut self, cx: &Context, storage: &mut Storage) {
        if self.at.is_none() {
            (self.at, self.walk, storage.witness) = (Some(cx.now), Walk::default(), None);
        }
    }

    /// Returns whether a loss must be reported now. That holds once in a scrub, and its end reports
    /// the rest. Each report makes the devices ask about all their files again.
    pub(crate) fn take_first_loss(&mut self) -> bool {
        let is_first = self.has_lost && !self.has_reported;
        if is_first {
            (self.has_lost, self.has_reported) = (false, true);
        }
        is_first
    }

    /// Notices a vault that was emptied or unmounted. Each check reads the same byte. The operating
    /// system has that byte cached, so a sleeping disk stays asleep.
    fn check_witness(&mut self, cx: &Context, storage: &mut Storage) {
        let Some(segment) = storage.witness.filter(|_| self.witness_at <= cx.now) else { return };
        self.witness_at = cx.now + WITNESS_AFTER;
        if inventory::shards_here(cx, &segment).is_some()
            && storage.read_object(info_name(&segment), 0, 1).is_none()
        {
            self.scrub(cx, storage);
        }
    }

    /// Runs what is due. Returns whether a scrub has ended that found a loss.
    pub(crate) fn on_timeout(&mut self, cx: &mut Context, storage: &mut Storage) -> bool {
        self.check_witness(cx, storage);
        if self.patrol_at.take_if(|at| *at <= cx.now).is_some() {
            self.patrol(cx, storage);
        }
        self.at.take_if(|at| *at <= cx.now).is_some() && self.scrub_next(cx, storage)
    }

    fn patrol(&mut self, cx: &mut Context, storage: &mut Storage) {
        let Some((used, _)) = storage.use_of_room() else { return };
        let start = self.patrolled.unwrap_or_else(|| cx.random());
        let segments = segments_from(cx, &inventory::list(&cx.space), &start, PATROL);
        let bytes = self.check_own_some(cx, storage, &segments);
        self.patrolled = segments.last().copied();
        self.patrol_at = Some(cx.now + patrol_pause(bytes, used));
    }

    /// Reads the objects of one segment. After the last segment, returns whether anything was lost.
    fn scrub_next(&mut self, cx: &mut Context, storage: &mut Storage) -> bool {
        let Some(segment) = inventory::next_segments(cx, &mut self.walk, 1).pop() else {
            self.has_reported = false;
            return std::mem::take(&mut self.has_lost);
        };
        let bytes = self.check_own(cx, storage, &segment);
        let pause = Duration::from_millis(1 + bytes as u64 * 1000 / RATE);
        self.at = Some(cx.now + pause);
        false
    }

    /// Reads the info and the shards of a segment on this keeper, and returns their size. What is
    /// damaged or missing counts as lost, and is rebuilt from other keepers.
    fn check_own(&mut self, cx: &mut Context, storage: &mut Storage, segment: &Segment) -> usize {
        let Some(row) = inventory::shards_here(cx, segment) else { return 0 };
        let (info, mut found) = (storage.info_here(segment), Row { shards: 0, damaged: 0, ..row });
        // Shards that counted as lost are back if their disk was only missing for a while.
        for shard in 0..usize::from(row.total) {
            match storage.is_intact(segment, shard, info.as_deref()) {
                Some(true) => found.shards |= 1 << shard,
                Some(false) => found.damaged |= 1 << shard,
                None => {}
            }
        }
        if found != row {
            inventory::note_shards(cx, segment, found);
            self.has_lost = true;
            self.spoiled += u64::from((row.shards & !found.shards).count_ones());
        }
        let Some(info) = info else { return 0 };
        if found.shards != 0 {
            storage.store_info_twice(segment, &info);
        }
        storage.witness = Some(*segment);
        info.bytes().len()
            + info.shard_length() as usize * (found.shards | found.damaged).count_ones() as usize
    }

    /// Checks some segments of this keeper, and returns their size. If something is damaged,
    /// everything is read.
    pub(crate) fn check_own_some(
        &mut self,
        cx: &mut Context,
        storage: &mut Storage,
        segments: &[Segment],
    ) -> usize {
        let bytes = segments.iter().map(|segment| self.check_own(cx, storage, segment)).sum();
        if self.has_lost {
            self.scrub(cx, storage);
        }
        bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_patrol_reads_a_terabyte_in_a_month_and_a_small_vault_every_hour() {
        let (bytes, used) = (16_000_000, 1_000_000_000_000);
        let all = patrol_pause(bytes, used) * (used / bytes as u64) as u32;
        assert_eq!(all.as_secs() / (24 * 60 * 60), 30);
        assert_eq!([patrol_pause(bytes, 20_000_000), patrol_pause(0, 0)], [MOST_PAUSE; 2]);
    }
}
