//! Has all connected keepers show their shards now, for a user who asks (NODE-50).
//!
//! An audit reads one block an hour. An *inspection* asks each keeper about all given segments. It
//! then reads the info, and a share of the blocks of each shard that the keeper claims.
//!
//! If something is wrong, the keeper is asked to check that segment itself. An honest keeper then
//! drops its claim, and begins a repair. If it keeps the claim and fails again, it is distrusted.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use cs_identity::NodeId;
use cs_proto::wire::{FoundChunk, MAX_PART};
use cs_store::segment::{BLOCK, Piece, SegmentInfo};

use crate::segments::proves;
use crate::{Answer, Context, Query, Roster, Segment, info_of, shards_in};

/// The most segments in one question. The keeper looks for the files of each.
const PAGE: usize = 512;

/// The most reads that a keeper owes at a time.
const WINDOW: usize = 8;

/// A keeper that sends nothing for this time is left out.
const PATIENCE: Duration = Duration::from_secs(60);

/// A check of some segments on all trusted keepers that are connected at its start.
#[derive(Debug)]
pub struct Inspection {
    segments: Vec<Segment>,
    /// The share of each shard that is read, from 0 to 1.
    share: f64,
    /// Where that share begins, out of `u32::MAX`.
    start: u32,
    /// The segments that no keeper has named so far.
    unknown: BTreeSet<Segment>,
    visits: BTreeMap<NodeId, Visit>,
}

/// What an [`Inspection`] has found on one keeper so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Findings {
    /// How much of the work is done, from 0 to 100.
    pub percent: u8,
    /// The bytes of shards that were read and are right.
    pub bytes: u64,
    /// Whether it has lost shards since the start, or could not show some.
    pub has_lost: bool,
    /// Whether it disconnected, stayed silent or lost its trust before the end.
    pub is_incomplete: bool,
}

/// The inspection of one keeper.
#[derive(Debug)]
struct Visit {
    findings: Findings,
    /// The losses in its offer at the start.
    losses: u64,
    /// What is left to ask. The reads of a segment come before the next segment.
    left: VecDeque<Step>,
    open: BTreeMap<u32, Step>,
    /// How many segments it was asked about.
    asked: usize,
    /// The segments of which a read has failed.
    doubted: BTreeSet<Segment>,
    heard_at: Duration,
}

/// A question to a keeper.
#[derive(Debug)]
enum Step {
    Claims(Range<usize>),
    /// The claims for one segment, after the keeper has read it.
    Doubt(Segment),
    Info(Attempt, u64),
    Blocks(Attempt, Piece, Arc<SegmentInfo>),
}

/// The first or second attempt to read a segment.
#[derive(Clone, Copy, Debug)]
struct Attempt {
    segment: Segment,
    is_second: bool,
}

impl Inspection {
    /// Begins an inspection. It reads this `share` of each shard, from 0 to 1, in whole blocks.
    /// With 0 it reads nothing, and the keepers only look whether their files exist.
    pub fn begin(cx: &mut Context, roster: &mut Roster, segments: Vec<Segment>, share: f64) -> Self {
        let page = |start: usize| Step::Claims(start..segments.len().min(start + PAGE));
        let visit = |losses| Visit {
            findings: Findings::default(),
            losses,
            left: (0..segments.len()).step_by(PAGE).map(page).collect(),
            open: BTreeMap::new(),
            asked: 0,
            doubted: BTreeSet::new(),
            heard_at: cx.now,
        };
        let visits = roster.trusted_offers(cx.links()).map(|(id, offer)| (id, visit(offer.losses))).collect();
        let unknown = segments.iter().copied().collect();
        let start = u32::from_le_bytes(*cx.random().first_chunk().expect("32 bytes"));
        let mut inspection = Self { segments, share, start, unknown, visits };
        inspection.advance(cx, roster);
        inspection
    }

    /// Has the share of each shard begin at `start` out of `u32::MAX`, and not at a random place.
    #[must_use]
    pub fn starting_at(self, start: u32) -> Self {
        Self { start, ..self }
    }

    /// Takes an answer, if this inspection has asked for it.
    pub fn handle_answer(&mut self, cx: &mut Context, roster: &mut Roster, answer: &Answer) {
        let Some(visit) = self.visits.get_mut(&answer.from) else { return };
        let Some(step) = visit.open.remove(&answer.number) else { return };
        visit.heard_at = cx.now;
        let failure = match step {
            // The empty answers of a keeper that has disconnected prove nothing.
            _ if !roster.offers().contains_key(&answer.from) => None,
            Step::Claims(page) => {
                answer.found.iter().for_each(|found| _ = self.unknown.remove(&found.segment.0));
                visit.asked = page.end;
                if self.share > 0.0 {
                    visit.plan_infos(&self.segments[page], &answer.found, false);
                }
                None
            }
            Step::Doubt(segment) => {
                visit.plan_infos(&[segment], &answer.found, true);
                None
            }
            Step::Info(attempt, shards) => match info_of(&attempt.segment, answer.data.clone()) {
                Some(info) => {
                    let blocks = u64::from(info.shard_length()).div_ceil(BLOCK as u64);
                    let first = (u64::from(self.start) * blocks) >> 32;
                    visit.plan_blocks(attempt, shards, &Arc::new(info), self.share, first);
                    None
                }
                None => Some((attempt, None)),
            },
            Step::Blocks(attempt, piece, info) => {
                let is_right = answer.data.as_ref().is_some_and(|data| proves(&info, piece, data));
                visit.findings.bytes += if is_right { piece.length.into() } else { 0 };
                (!is_right).then_some((attempt, Some(piece)))
            }
        };
        match failure {
            Some((Attempt { segment, is_second: true }, piece)) => {
                roster.distrust(cx, answer.from, segment, piece);
            }
            Some((Attempt { segment, .. }, _)) => visit.doubt(segment),
            None => {}
        }
        self.advance(cx, roster);
    }

    /// Sends the next questions, and leaves out the keepers that are gone or silent. Call it
    /// regularly: an inspection has no timer.
    pub fn advance(&mut self, cx: &mut Context, roster: &mut Roster) {
        let trusted: BTreeMap<_, _> = roster.trusted_offers(cx.links()).collect();
        for (keeper, visit) in self.visits.iter_mut().filter(|(_, visit)| visit.findings.percent < 100) {
            let offer = trusted.get(keeper).filter(|_| cx.now < visit.heard_at + PATIENCE);
            visit.findings.has_lost |= offer.is_some_and(|offer| offer.losses != visit.losses);
            if offer.is_none() {
                visit.findings.is_incomplete = true;
                (visit.left, visit.open) = Default::default();
            }
            visit.ask_more(cx, roster, *keeper, &self.segments);
            visit.findings.percent = visit.percent(self.segments.len());
        }
    }

    /// Whether all keepers are done or left out.
    pub fn is_over(&self) -> bool {
        self.visits.values().all(|visit| visit.findings.percent == 100)
    }

    /// Returns what was found on each keeper so far.
    pub fn findings(&self) -> impl Iterator<Item = (NodeId, Findings)> {
        self.visits.iter().map(|(keeper, visit)| (*keeper, visit.findings))
    }

    /// Returns the segments that no keeper has named so far.
    pub fn unknown(&self) -> &BTreeSet<Segment> {
        &self.unknown
    }
}

impl Visit {
    fn plan_infos(&mut self, segments: &[Segment], found: &[FoundChunk], is_second: bool) {
        let claims: BTreeMap<Segment, u64> = found.iter().map(|it| (it.segment.0, it.shards)).collect();
        for segment in segments {
            if let Some(shards) = claims.get(segment).filter(|shards| **shards != 0) {
                self.left.push_front(Step::Info(Attempt { segment: *segment, is_second }, *shards));
            }
        }
    }

    fn plan_blocks(&mut self, of: Attempt, shards: u64, info: &Arc<SegmentInfo>, share: f64, first: u64) {
        for shard in shards_in(shards) {
            for piece in sample(shard, info.shard_length(), share, first).into_iter().rev() {
                self.left.push_front(Step::Blocks(of, piece, info.clone()));
            }
        }
    }

    /// Stops reading a segment, and has the keeper check it.
    fn doubt(&mut self, segment: Segment) {
        self.findings.has_lost = true;
        if self.doubted.insert(segment) {
            self.left.retain(|step| !matches!(step, Step::Blocks(of, ..) if of.segment == segment));
            self.left.push_front(Step::Doubt(segment));
        }
    }

    fn ask_more(&mut self, cx: &mut Context, roster: &mut Roster, keeper: NodeId, segments: &[Segment]) {
        // A page is asked alone, so that the reads of at most one page wait in memory.
        let room = |step: &Step| if matches!(step, Step::Claims(_)) { 1 } else { WINDOW };
        while let Some(step) = self.left.pop_front_if(|step| self.open.len() < room(step)) {
            let query = match &step {
                Step::Claims(page) => Query::Find(segments[page.clone()].as_flattened()),
                Step::Doubt(segment) => Query::FindDoubting(segment, *segment),
                Step::Info(of, _) => Query::Info(of.segment),
                Step::Blocks(of, piece, _) => Query::Piece(of.segment, *piece),
            };
            self.open.insert(roster.ask(cx, keeper, query), step);
        }
    }

    fn percent(&self, segments: usize) -> u8 {
        if self.open.is_empty() {
            return 100;
        }
        let unread = self.left.iter().take_while(|step| !matches!(step, Step::Claims(_)));
        let unread = unread.filter(|step| matches!(step, Step::Info(..))).count() + self.open.len();
        let percent = self.asked.saturating_sub(unread) * 100 / segments.max(1);
        (percent.min(99) as u8).max(self.findings.percent)
    }
}

/// Returns the pieces that cover a share of a shard: a run of blocks that begins at the `first`,
/// and continues at the start of the shard. So each block has the same chance.
fn sample(shard: usize, length: u32, share: f64, first: u64) -> Vec<Piece> {
    let blocks = length.div_ceil(BLOCK as u32);
    let count = ((f64::from(blocks) * share).ceil() as u32).min(blocks);
    let first = if count == blocks { 0 } else { (first % u64::from(blocks)) as u32 };
    let pieces = |run: Range<u32>| {
        let end = length.min(run.end * BLOCK as u32);
        let offsets = (run.start * BLOCK as u32..end).step_by(MAX_PART);
        offsets.map(move |offset| Piece { shard, offset, length: (end - offset).min(MAX_PART as u32) })
    };
    pieces(first..first + count).chain(pieces(0..(first + count).saturating_sub(blocks))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_reads_each_block_equally_often() {
        let length = 39 * BLOCK as u32 + 1;
        for (share, times) in [(0.000_001, 1), (0.05, 2), (0.5, 20), (1.0, 40)] {
            let mut reads = [0; 40];
            for piece in (0..40).flat_map(|chance| sample(0, length, share, chance)) {
                assert!(piece.length as usize <= MAX_PART && piece.offset + piece.length <= length);
                let bytes = (piece.offset..piece.offset + piece.length).step_by(BLOCK);
                bytes.for_each(|at| reads[at as usize / BLOCK] += 1);
            }
            assert_eq!(reads, [times; 40], "{share}");
        }
    }
}
