//! Reads everything that a keeper has, after one object was damaged or missing (NODE-21).
//!
//! If one object is damaged, others probably are too: a disk is failing, or somebody removed files.
//! The checks in `mending` would need days to find them all, and other keepers may fail in the
//! meantime.

use std::time::Duration;

use crate::core::context::Context;
use crate::core::keepers::shelf::Walk;
use crate::core::keepers::{Segment, info_name, shard_name};
use crate::core::space::Space;

/// The most bytes a second that are read, so that the disk stays free for other work.
const RATE: u64 = 50_000_000;

/// The shortest time between two checks that the vault is still there.
const WITNESS_AFTER: Duration = Duration::from_secs(20);

/// The progress of reading all segments.
#[derive(Debug, Default)]
pub(crate) struct Scrubbing {
    walk: Walk,
    pub(crate) at: Option<Duration>,
    has_lost: bool,
    /// A segment whose info was here when it was last read or written. If that info disappears, the
    /// vault is probably gone.
    pub(crate) witness: Option<Segment>,
    witness_at: Duration,
}

impl Space {
    /// Begins to read all objects of this keeper, unless it does so already.
    pub(crate) fn scrub(&mut self, cx: &Context) {
        if self.keepers.scrubbing.at.is_none() {
            self.keepers.scrubbing = Scrubbing { at: Some(cx.now), ..Scrubbing::default() };
        }
    }

    /// Notices a vault that was emptied or unmounted. Each check reads the same byte. The operating
    /// system has that byte cached, so a sleeping disk stays asleep.
    pub(crate) fn check_witness(&mut self, cx: &Context) {
        let scrubbing = &mut self.keepers.scrubbing;
        let Some(segment) = scrubbing.witness.filter(|_| scrubbing.witness_at <= cx.now) else { return };
        scrubbing.witness_at = cx.now + WITNESS_AFTER;
        if self.shards_here(cx, &segment).is_some() && self.read_object(info_name(&segment), 0, 1).is_none() {
            self.scrub(cx);
        }
    }

    /// Reads the objects of one segment. After the last segment, the keepers compare what they
    /// have, and rebuild what is missing here.
    pub(crate) fn on_scrubbing_timeout(&mut self, cx: &mut Context) {
        if self.keepers.scrubbing.at.take_if(|at| *at <= cx.now).is_none() {
            return;
        }
        let mut walk = std::mem::take(&mut self.keepers.scrubbing.walk);
        let Some(segment) = self.next_segments(cx, &mut walk, 1).pop() else {
            if self.keepers.scrubbing.has_lost {
                self.compare_soon(cx.now);
                self.report_loss(cx);
            }
            return;
        };
        let bytes = self.check_own(cx, &segment);
        let scrubbing = &mut self.keepers.scrubbing;
        scrubbing.walk = walk;
        scrubbing.has_lost |= bytes.is_none();
        let pause = Duration::from_millis(1 + bytes.unwrap_or(0) as u64 * 1000 / RATE);
        scrubbing.at = Some(cx.now + pause);
    }

    /// Reads the info and the shards of a segment on this keeper. Returns their size. `None` if
    /// something is damaged or missing: it then counts as lost, and is rebuilt from other keepers.
    fn check_own(&mut self, cx: &mut Context, segment: &Segment) -> Option<usize> {
        let row = self.shards_here(cx, segment)?;
        let (mut bytes, mut intact) = (0, 0);
        // Without the info, no shard can be checked or used. The keeper that rebuilds a shard sends
        // the info first.
        if let Some(info) = self.read_object(info_name(segment), 0, 0) {
            bytes = info.len();
            self.keepers.scrubbing.witness = Some(*segment);
            // Shards that counted as lost are back if their disk was only missing for a while.
            for shard in 0..usize::from(row.total) {
                if let Some(data) = self.read_object(shard_name(segment, shard), 0, 0) {
                    bytes += data.len();
                    intact |= 1 << shard;
                }
            }
        }
        if intact == row.shards {
            return Some(bytes);
        }
        self.lose_shards(cx, segment, row.shards & !intact);
        self.regain_shards(cx, segment, intact);
        None
    }

    /// Checks some segments of this keeper. If something is damaged, everything is read.
    pub(crate) fn check_own_some(&mut self, cx: &mut Context, segments: &[Segment]) {
        let damaged = segments.iter().filter(|segment| self.check_own(cx, segment).is_none()).count();
        if damaged > 0 {
            self.scrub(cx);
        }
    }
}
