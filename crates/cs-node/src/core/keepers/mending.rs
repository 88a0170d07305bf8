//! Finds and rebuilds lost shards. Keepers do this among themselves, and need no key for it
//! (NODE-21).
//!
//! 1. **Compare**: each keeper asks the keepers that it trusts (`auditing`) which shards of its
//!    segments they have. It does so every hour, and 30 s after a keeper connected, disconnected,
//!    lost something or got more room.
//! 2. **Judge**: a keeper that is away for up to twice its usual absence is expected back. Its
//!    shards count as present.
//! 3. **Rebuild**: if a shard is still missing, one keeper fetches enough others and computes it. A
//!    keeper with room gets it. The segment that can lose the fewest further shards comes first.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_erasure::Repair;
use cs_identity::{NodeId, Signed};
use cs_store::segment::{Piece, SegmentInfo};
use cs_transport::wire::Lane;

use crate::core::context::{Context, at_the_latest};
use crate::core::health::healing::{Of, Trouble};
use crate::core::keepers::inventory::{Row, Walk};
use crate::core::keepers::{Question, Segment, code_of, info_name, shard_name};
use crate::core::space::Space;
use crate::wire::{FoundChunk, MAX_PART, Outcome};

/// The time between two comparisons.
const INTERVAL: Duration = Duration::from_secs(60 * 60);
/// While no keeper is away, a large vault waits this long for each [`PAGE`] of its segments instead.
/// So the traffic of comparisons does not grow with the vault.
const INTERVAL_FOR_PAGE: Duration = Duration::from_secs(60);
/// The time from a change among the keepers to the next comparison.
const SETTLING: Duration = Duration::from_secs(30);

/// The most segments that are compared at once.
const PAGE: usize = 512;

/// The most incomplete segments that a comparison notes. The next comparison finds the others.
const MOST_LOST: usize = 8192;

/// The most bytes a second that repairs send.
const RATE: u64 = 8_000_000;

/// A repair without progress for this time is given up.
const PATIENCE: Duration = Duration::from_secs(60);

/// The work of a keeper on incomplete segments.
#[derive(Default)]
pub(crate) struct Mending {
    /// When the next comparison or repair begins.
    at: Option<Duration>,
    /// The position of the comparison in the list of segments.
    walk: Walk,
    /// How many pages the comparison has had.
    pages: u32,
    unanswered: usize,
    /// Which keeper has which shards of the segments that are being compared, one bit each.
    held: BTreeMap<Segment, BTreeMap<NodeId, u64>>,
    /// Segments that nobody can rebuild, and that were reported to members.
    hopeless: BTreeSet<Segment>,
    /// Segments that lack shards, with the shards of each keeper. The segment that can lose the
    /// fewest further shards comes first.
    lost: BTreeMap<(usize, Segment), BTreeMap<NodeId, u64>>,
    job: Option<Job>,
    /// The number of shards that this keeper has rebuilt since it started.
    pub(crate) rebuilt: u64,
}

/// A shard that is being rebuilt.
struct Job {
    segment: Segment,
    info: Signed<SegmentInfo>,
    shard: usize,
    to: NodeId,
    repair: Repair,
    /// The parts of each source shard, by offset.
    sources: Vec<BTreeMap<u32, Vec<u8>>>,
    missing: usize,
    bytes: Vec<u8>,
    progress_at: Duration,
}

impl Mending {
    pub(crate) fn timeout(&self) -> Option<Duration> {
        match &self.job {
            Some(job) => Some(job.progress_at + PATIENCE),
            None => self.at,
        }
    }
}

impl Space {
    /// Plans a comparison after a keeper connected or disconnected.
    pub(crate) fn compare_soon(&mut self, now: Duration) {
        if self.shelf.is_some() {
            let at = now + SETTLING;
            let mending = &mut self.keepers.mending;
            at_the_latest(&mut mending.at, at);
        }
    }

    pub(crate) fn on_mending_timeout(&mut self, cx: &mut Context) {
        let mending = &mut self.keepers.mending;
        let is_given_up = mending.job.take_if(|job| job.progress_at + PATIENCE <= cx.now).is_some();
        let is_due = is_given_up || mending.at.is_some_and(|at| at <= cx.now);
        if self.shelf.is_none() || mending.job.is_some() || !is_due {
            return;
        }
        if mending.unanswered > 0 {
            // A missing answer would look like missing shards, so this comparison does not count.
            mending.unanswered = 0;
            mending.at = Some(cx.now + INTERVAL);
        } else if mending.lost.is_empty() {
            (mending.walk, mending.pages) = (Walk::default(), 0);
            self.compare_page(cx);
        } else {
            self.repair_next(cx);
        }
    }

    fn compare_page(&mut self, cx: &mut Context) {
        let keepers = self.trusted_keepers();
        let mut walk = std::mem::take(&mut self.keepers.mending.walk);
        let page = self.next_segments(cx, &mut walk, PAGE);
        let mending = &mut self.keepers.mending;
        mending.walk = walk;
        if page.is_empty() {
            return self.repair_next(cx);
        }
        mending.held = page.iter().map(|segment| (*segment, BTreeMap::new())).collect();
        mending.pages += 1;
        mending.unanswered = keepers.len();
        mending.at = Some(cx.now + PATIENCE);
        let names: Vec<u8> = page.into_iter().flatten().collect();
        for keeper in &keepers {
            self.find_at(cx, *keeper, &names, Question::Compare);
        }
        if keepers.is_empty() {
            self.end_page(cx);
        }
    }

    /// Takes another keeper's answer about which shards it has.
    pub(crate) fn hear_shards(&mut self, cx: &mut Context, from: NodeId, found: &[FoundChunk]) {
        let mending = &mut self.keepers.mending;
        if mending.unanswered == 0 {
            // The comparison was given up.
            return;
        }
        for found in found {
            if let Some(held) = mending.held.get_mut(&found.segment.0) {
                held.insert(from, found.shards);
            }
        }
        mending.unanswered -= 1;
        if mending.unanswered == 0 {
            self.end_page(cx);
        }
    }

    fn end_page(&mut self, cx: &mut Context) {
        self.look_for_losses(cx);
        self.compare_page(cx);
    }

    /// Notes the segments that would lack shards even if each keeper that is expected back had one.
    fn look_for_losses(&mut self, cx: &mut Context) {
        let expected = self.expected_back(cx).len();
        let held = std::mem::take(&mut self.keepers.mending.held);
        for (segment, holders) in held {
            let Some(row @ Row { shards: own, enough, total, .. }) = self.shards_here(cx, &segment) else {
                continue;
            };
            let shards = holders.values().fold(own, |all, shards| all | shards);
            let all = shards.count_ones() as usize;
            let (enough, total) = (usize::from(enough), usize::from(total));
            // A keeper gets one shard of a segment, so there cannot be more shards than keepers.
            let possible = total.min(self.offers().count() + 1);
            let is_readable = all >= enough || self.can_rebuild(&segment, shards);
            let hopeless = &mut self.keepers.mending.hopeless;
            if is_readable {
                hopeless.remove(&segment);
                self.remove_damaged(cx, &segment, row);
            } else if expected == 0 && hopeless.insert(segment) {
                // Nobody can rebuild the segment. Devices that have the files send them again. The
                // remaining shards stay, since a keeper that seems to have lost a shard may still
                // have it.
                self.report_loss(cx);
            }
            if all + expected >= possible || !is_readable {
                continue;
            }
            // One of the keepers with a shard of the segment rebuilds it. The hash spreads the
            // segments over the keepers.
            let draw = |id: &NodeId| *blake3::keyed_hash(&segment, id.as_bytes()).as_bytes();
            let others = holders.iter().filter(|(_, shards)| **shards != 0).map(|(id, _)| *id);
            let rebuilds = others.chain((own != 0).then_some(cx.me)).min_by_key(draw);
            if rebuilds == Some(cx.me) {
                let lost = &mut self.keepers.mending.lost;
                lost.insert((all.saturating_sub(enough), segment), holders);
                if lost.len() > MOST_LOST {
                    lost.pop_last();
                }
            }
        }
    }

    /// Whether a segment can be computed from these shards. A code with local parities can often do
    /// that with fewer shards than `enough`, which is the worst case.
    fn can_rebuild(&self, segment: &Segment, shards: u64) -> bool {
        let Some(code) = self.info_here(segment).and_then(|info| code_of(info.coding)) else { return false };
        let (have, lack): (Vec<usize>, Vec<usize>) =
            (0..code.total_shards()).partition(|shard| shards & 1 << shard != 0);
        code.repair(&have, &lack).is_ok()
    }

    /// Begins to repair the segment that can lose the fewest further shards.
    fn repair_next(&mut self, cx: &mut Context) {
        while let Some(((_, segment), holders)) = self.keepers.mending.lost.pop_first() {
            if self.begin_repair(cx, segment, holders).is_some() {
                return;
            }
        }
        let pages = if self.expected_back(cx).is_empty() { self.keepers.mending.pages } else { 0 };
        self.keepers.mending.at = Some(cx.now + INTERVAL.max(INTERVAL_FOR_PAGE * pages));
    }

    /// Begins to rebuild one shard. Returns `None` if no keeper has room for it, or if too few
    /// shards are left.
    fn begin_repair(
        &mut self,
        cx: &mut Context,
        segment: Segment,
        holders: BTreeMap<NodeId, u64>,
    ) -> Option<()> {
        let Some(info) = self.info_here(&segment) else {
            self.check_own_some(cx, &[segment]);
            return None;
        };
        let own = self.shards_here(cx, &segment).unwrap_or_default().shards;
        let mut held = vec![Vec::new(); info.coding.total()];
        let mut note = |keeper: NodeId, shards: u64| {
            let here = held.iter_mut().enumerate().filter(|(shard, _)| shards & 1 << shard != 0);
            here.for_each(|(_, holders)| holders.push(keeper));
        };
        note(cx.me, own);
        holders
            .into_iter()
            .filter(|(keeper, _)| self.links.contains_key(keeper) && !self.distrusts(keeper))
            .for_each(|(keeper, shards)| note(keeper, shards));
        let (shard, to) = self.places(cx, &info, &segment, &held).into_iter().next()?;
        let available: Vec<usize> = (0..held.len()).filter(|shard| !held[*shard].is_empty()).collect();
        let repair = code_of(info.coding)?.repair(&available, &[shard]).ok()?;
        let sources: Vec<(usize, NodeId)> =
            repair.sources().iter().map(|shard| (*shard, held[*shard][0])).collect();
        let length = info.shard_length();
        let parts = (length as usize).div_ceil(MAX_PART);
        self.keepers.mending.job = Some(Job {
            segment,
            info,
            shard,
            to,
            repair,
            sources: vec![BTreeMap::new(); sources.len()],
            missing: parts * sources.len(),
            bytes: Vec::new(),
            progress_at: cx.now,
        });
        cx.trouble(Trouble::Shards, Of::Space(self.id));
        for (shard, holder) in sources {
            for offset in (0..length).step_by(MAX_PART) {
                let piece = Piece { shard, offset, length: (length - offset).min(MAX_PART as u32) };
                if holder == cx.me {
                    let data = self.read_object(shard_name(&segment, shard), offset, piece.length);
                    self.take_range(cx, holder, segment, piece, data);
                } else {
                    self.read_shard(cx, holder, &segment, piece, Question::Rebuild { segment, piece });
                }
            }
        }
        Some(())
    }

    /// Takes a part of a source shard.
    pub(crate) fn take_range(
        &mut self,
        cx: &mut Context,
        from: NodeId,
        segment: Segment,
        piece: Piece,
        data: Option<Vec<u8>>,
    ) {
        let Piece { shard, offset, .. } = piece;
        let mending = &mut self.keepers.mending;
        // A late answer may belong to a repair that was given up.
        let Some(job) = mending.job.as_mut().filter(|job| job.segment == segment) else { return };
        let Some(source) = job.repair.sources().iter().position(|source| *source == shard) else { return };
        let Some(data) = data.filter(|data| job.info.is_intact(shard, offset, data)) else {
            // The keeper does not have the shard that it named. The repairs go on after its audit.
            mending.job = None;
            mending.at = Some(cx.now + 2 * SETTLING);
            if from == cx.me {
                self.check_own_some(cx, &[segment]);
            } else {
                self.suspect(cx.now, from, segment, Some(piece));
            }
            return;
        };
        job.progress_at = cx.now;
        if let Some(parts) = job.sources.get_mut(source)
            && parts.insert(offset, data).is_none()
        {
            job.missing -= 1;
        }
        if job.missing == 0 {
            self.rebuild_shard(cx);
        }
    }

    fn rebuild_shard(&mut self, cx: &mut Context) {
        let Some(mut job) = self.keepers.mending.job.take() else { return };
        let sources = std::mem::take(&mut job.sources).into_iter();
        let sources: Vec<Vec<u8>> =
            sources.map(|parts| parts.into_values().collect::<Vec<_>>().concat()).collect();
        let mut rebuilt = [vec![0; job.info.shard_length() as usize]];
        if job.repair.run(&sources, &mut rebuilt).is_err() || !job.info.is_intact(job.shard, 0, &rebuilt[0]) {
            return self.end_repair(cx, false, 0);
        }
        let [bytes] = rebuilt;
        if job.to == cx.me {
            let outcome = self.keep_object(cx, shard_name(&job.segment, job.shard), &[&bytes]);
            return self.end_repair(cx, outcome == Outcome::Kept, bytes.len());
        }
        let info = job.info.bytes().to_vec();
        self.send_object(cx, job.to, Lane::Normal, info_name(&job.segment), &info);
        self.keepers.mending.job = Some(Job { bytes, ..job });
    }

    /// Takes the answer of the keeper that gets the rebuilt shard.
    pub(crate) fn rebuilt_is_stored(
        &mut self,
        cx: &mut Context,
        from: NodeId,
        object: [u8; 32],
        outcome: Outcome,
    ) {
        let Some(job) = self.keepers.mending.job.as_mut().filter(|job| job.to == from) else { return };
        job.progress_at = cx.now;
        if outcome == Outcome::Kept && object == info_name(&job.segment) {
            let (name, bytes) = (shard_name(&job.segment, job.shard), std::mem::take(&mut job.bytes));
            job.progress_at += cx.time_to_send(bytes.len());
            return self.send_object(cx, from, Lane::Bulk, name, &bytes);
        }
        let length = job.info.shard_length() as usize;
        self.keepers.mending.job = None;
        self.end_repair(cx, outcome == Outcome::Kept, length);
    }

    /// Ends a repair. The next one waits long enough to stay within [`RATE`].
    fn end_repair(&mut self, cx: &mut Context, is_done: bool, length: usize) {
        let mending = &mut self.keepers.mending;
        mending.rebuilt += u64::from(is_done);
        if is_done {
            cx.healed(Trouble::Shards, Of::Space(self.id));
        }
        let pause = Duration::from_millis(1 + length as u64 * 1000 / RATE);
        // The segment may lack more shards, so it is compared again after the others.
        mending.at = Some(cx.now + if mending.lost.is_empty() { SETTLING } else { pause });
    }
}
