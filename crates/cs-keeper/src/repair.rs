//! Finds lost shards, and decides which keeper rebuilds them. Keepers do this among themselves, and
//! need no key for it (NODE-21).
//!
//! A keeper begins a *round* every hour, and 30 s after a keeper connected, disconnected, lost
//! something or got more room. It asks the keepers that it trusts about all its segments, and takes
//! a `census` of each. Then it repairs the incomplete ones, the most endangered first.
//!
//! | Step | Next step |
//! |---|---|
//! | a pause | ask about the next page, or else the next incomplete segment, or else end the round |
//! | asking about a page | a pause |
//! | asking before a repair | `rebuild` if a shard is still missing, or else a pause |
//! | rebuilding | ask whether the shard has arrived, or a pause after a failure |
//! | asking after a repair | a pause that keeps to the limit of bandwidth |
//!
//! The keepers of a segment have a random rank. At first, each repairs the segments for which it is
//! the first. With each further round, it also takes those of the next rank. So a keeper with
//! nothing left to do takes over from those that are slow, or do not work at all.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_identity::NodeId;
use cs_proto::wire::FoundChunk;
use cs_store::segment::Piece;

use crate::census::{Census, Claims, draw};
use crate::context::at_the_latest;
use crate::handover::{Handover, is_stranded};
use crate::inventory::{self, Row, Walk};
use crate::rebuild::Job;
use crate::scrub::Scrubber;
use crate::segments::code_of;
use crate::storage::Storage;
use crate::{Answer, Context, Offer, Output, Query, Roster, Segment, union};

/// The time between two rounds.
const INTERVAL: Duration = Duration::from_secs(60 * 60);
/// While no keeper is away, a large vault waits this long for each [`PAGE`] of its segments instead.
/// So the traffic of rounds does not grow with the vault.
const INTERVAL_FOR_PAGE: Duration = Duration::from_secs(60);
/// The time to the next round after a change among the keepers, or after an unfinished round.
const SETTLING: Duration = Duration::from_secs(30);
/// The shortest pause. It lets the node do other work.
const MOMENT: Duration = Duration::from_millis(1);

/// The most segments in one question.
const PAGE: usize = 512;

/// The most segments that a round repairs. The next round finds the others.
const MOST_REPAIRS: usize = 8192;

/// The most bytes a second that a keeper rebuilds.
const RATE: u64 = 8_000_000;

/// The work of a keeper on incomplete segments.
#[derive(Default)]
pub(crate) struct Repairs {
    /// When the next round begins, if the last one is over by then.
    round_at: Option<Duration>,
    step: Step,
    round: Round,
    /// The last rank for which this keeper repairs.
    rank: usize,
    /// Keepers through which a repair has failed. Others are used while they suffice.
    pub(crate) avoided: BTreeSet<NodeId>,
    /// The keepers that have refused a segment. They may know that it was purged, and take others.
    refused: BTreeMap<Segment, Vec<NodeId>>,
    /// How many segments nobody could rebuild in the last round.
    hopeless: usize,
    /// The number of shards that this keeper has rebuilt since it started.
    pub(crate) rebuilt: u64,
    pub(crate) handover: Option<Handover>,
    /// The open questions to other keepers, by their numbers.
    pub(crate) asked: BTreeMap<u32, Question>,
}

pub(crate) enum Question {
    /// Which shards of some segments the keeper has.
    Compare,
    /// A part of a shard, to rebuild another one.
    Rebuild(Piece),
}

/// The parts of a keeper that repairs read from and write to.
pub(crate) struct Site<'a> {
    pub(crate) storage: &'a mut Storage,
    pub(crate) scrubber: &'a mut Scrubber,
    pub(crate) roster: &'a mut Roster,
}

impl Site<'_> {
    /// Returns the offers of the trusted keepers, and that of this keeper.
    pub(crate) fn offers(&self, cx: &Context) -> impl Iterator<Item = (NodeId, Offer)> {
        self.roster.trusted_offers(cx.links()).chain(self.storage.own_offer().map(|offer| (cx.me, offer)))
    }
}

#[derive(Default)]
enum Step {
    #[default]
    Idle,
    Pause {
        until: Duration,
    },
    /// `questions` ends the wait for a keeper that does not answer.
    Asking {
        why: Why,
        claims: BTreeMap<Segment, Claims>,
        unanswered: usize,
    },
    Rebuilding(Box<Job>),
}

#[derive(Clone, Copy)]
enum Why {
    Page,
    BeforeRepair,
    AfterRepair { to: NodeId, shard: usize, length: u32 },
}

#[derive(Default)]
struct Round {
    /// The position in the list of segments. `None` after its end.
    walk: Option<Walk>,
    pages: u32,
    repairs: BTreeSet<Planned>,
    /// Whether a segment lacks a shard that some keeper could take.
    has_incomplete: bool,
    /// Whether another round could do more.
    is_unfinished: bool,
    hopeless: usize,
    /// In a round of a handover: how many segments depend on this keeper.
    stranded: Option<u64>,
}

/// A segment that waits for its repair. The fields give the order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Planned {
    /// How many further shards it can lose.
    spare: u32,
    rank: usize,
    /// Gives each keeper another order, so that two of them rarely work on one segment.
    draw: [u8; 32],
    segment: Segment,
    /// The most free room of a keeper that could take the shard.
    free: u64,
}

impl Repairs {
    pub(crate) fn timeout(&self) -> Option<Duration> {
        match &self.step {
            Step::Idle => self.round_at,
            Step::Pause { until } => Some(*until),
            Step::Asking { .. } => None,
            Step::Rebuilding(job) => Some(job.until),
        }
    }

    pub(crate) fn job(&mut self) -> Option<&mut Job> {
        if let Step::Rebuilding(job) = &mut self.step { Some(job) } else { None }
    }

    /// Pauses for the time that these bytes take at [`RATE`].
    fn pause(&mut self, now: Duration, bytes: u32) {
        self.step =
            Step::Pause { until: now + MOMENT + Duration::from_millis(u64::from(bytes) * 1000 / RATE) };
    }

    /// Whether a keeper may be chosen for a rebuilt shard of this segment.
    pub(crate) fn may_send(&self, segment: &Segment, keeper: &NodeId) -> bool {
        !self.avoided.contains(keeper) && self.refused.get(segment).is_none_or(|by| !by.contains(keeper))
    }

    /// Notes a refusal. The next round chooses another keeper for the segment.
    pub(crate) fn note_refusal(&mut self, segment: Segment, keeper: NodeId) {
        self.refused.entry(segment).or_default().push(keeper);
        self.round.is_unfinished = true;
    }

    fn avoid(&mut self, keeper: NodeId) {
        self.round.is_unfinished |= self.avoided.insert(keeper);
    }

    /// Plans a round after a change among the keepers.
    pub(crate) fn compare_soon(&mut self, now: Duration) {
        at_the_latest(&mut self.round_at, now + SETTLING);
    }

    /// Gives up the rest of this round, and begins another one at once.
    pub(crate) fn restart(&mut self, now: Duration) {
        (self.round, self.round_at) = (Round::default(), Some(now));
        self.avoided.clear();
    }

    pub(crate) fn on_timeout(&mut self, cx: &mut Context, site: &mut Site<'_>) {
        while self.timeout().is_some_and(|at| at <= cx.now) {
            if let Step::Idle = self.step {
                let stranded = self.handover.as_ref().is_some_and(|it| it.is_running(cx.now)).then_some(0);
                self.round = Round { walk: Some(Walk::default()), stranded, ..Round::default() };
                self.round_at = None;
                self.pause(cx.now, 0);
            } else if let Some(job) = self.job() {
                let silent = job.awaited();
                self.fail_repair(cx, Some(silent));
            } else {
                self.continue_round(cx, site);
            }
        }
    }

    fn continue_round(&mut self, cx: &mut Context, site: &mut Site<'_>) {
        self.pause(cx.now, 0);
        if self.round.stranded.is_some() && !self.handover.as_ref().is_some_and(|it| it.is_running(cx.now)) {
            self.restart(cx.now);
        }
        if let Some(mut walk) = self.round.walk.take() {
            let page = inventory::next_segments(cx, &mut walk, PAGE);
            let round = &mut self.round;
            if !page.is_empty() {
                (round.walk, round.pages) = (Some(walk), round.pages + 1);
                self.ask_for_claims(cx, site, &page, Why::Page);
            }
        } else if let Some(Planned { segment, free, .. }) = self.round.repairs.pop_first() {
            match site.storage.info_here(&segment) {
                Some(info) if free <= info.shard_length().into() => {}
                // Another keeper may have repaired it meanwhile, or a lost one may be back.
                Some(_) => self.ask_for_claims(cx, site, &[segment], Why::BeforeRepair),
                None => _ = site.scrubber.check_own_some(cx, site.storage, &[segment]),
            }
        } else {
            self.end_round(cx, site);
        }
    }

    fn end_round(&mut self, cx: &mut Context, site: &mut Site<'_>) {
        if let Some((handover, stranded)) = self.handover.as_mut().zip(self.round.stranded) {
            handover.stranded = (!self.round.is_unfinished).then_some(stranded);
            let next = cx.now + if self.round.is_unfinished { MOMENT } else { SETTLING };
            (self.step, self.round_at) = (Step::Idle, Some(next));
            return;
        }
        let are_all_here = site.roster.expected_back(cx.members, cx.unix_ms).is_empty();
        let Round { pages, has_incomplete, is_unfinished, hopeless, .. } = self.round;
        let rest = if are_all_here { INTERVAL.max(INTERVAL_FOR_PAGE * pages) } else { INTERVAL };
        at_the_latest(&mut self.round_at, cx.now + if is_unfinished { SETTLING } else { rest });
        (self.step, self.rank) = (Step::Idle, if has_incomplete { self.rank + 1 } else { 0 });
        if !is_unfinished {
            self.avoided.clear();
            self.refused.clear();
        }
        if !has_incomplete && hopeless == 0 {
            cx.push(Output::Repaired);
        }
        if std::mem::replace(&mut self.hopeless, hopeless) < hopeless {
            // Devices that have the files send them again. The remaining shards stay, since a
            // keeper that seems to have lost a shard may still have it.
            site.storage.report_loss(cx);
        }
    }

    fn ask_for_claims(&mut self, cx: &mut Context, site: &mut Site<'_>, segments: &[Segment], why: Why) {
        let (keepers, names) = (site.roster.trusted(cx.links()), segments.concat());
        let claims = segments.iter().map(|segment| (*segment, Claims::new())).collect();
        self.step = Step::Asking { why, claims, unanswered: keepers.len() };
        for keeper in keepers {
            self.asked.insert(site.roster.ask(cx, keeper, Query::Find(&names)), Question::Compare);
        }
        self.judge_if_answered(cx, site);
    }

    /// Takes an answer, if a repair has asked for it.
    pub(crate) fn on_answer(&mut self, cx: &mut Context, site: &mut Site<'_>, answer: &Answer) {
        match self.asked.remove(&answer.number) {
            Some(Question::Compare) => self.take_claims(cx, site, answer.from, &answer.found),
            Some(Question::Rebuild(piece)) => {
                self.take_range(cx, site, answer.from, piece, answer.data.as_deref())
            }
            None => {}
        }
    }

    /// Takes another keeper's answer about which shards it has.
    fn take_claims(&mut self, cx: &mut Context, site: &mut Site<'_>, from: NodeId, found: &[FoundChunk]) {
        let Step::Asking { claims, unanswered, .. } = &mut self.step else { return };
        let found: BTreeMap<Segment, u64> = found.iter().map(|it| (it.segment.0, it.shards)).collect();
        for (segment, claims) in claims {
            claims.insert(from, found.get(segment).copied().unwrap_or(0));
        }
        *unanswered -= 1;
        self.judge_if_answered(cx, site);
    }

    fn judge_if_answered(&mut self, cx: &mut Context, site: &mut Site<'_>) {
        let Step::Asking { why, claims, unanswered: 0 } = &mut self.step else { return };
        let (why, claims) = (*why, std::mem::take(claims));
        self.pause(cx.now, 0);
        let trusted = site.roster.trusted(cx.links());
        // A keeper that has connected since the question has no claims, and counts as away.
        let away = [&trusted[..], &site.roster.expected_back(cx.members, cx.unix_ms)].concat();
        for (segment, mut claims) in claims {
            let Some(row) = inventory::shards_here(cx, &segment) else { continue };
            claims.retain(|keeper, _| trusted.contains(keeper));
            if self.round.stranded.is_some() && !matches!(why, Why::AfterRepair { .. }) {
                self.judge_handover(cx, site, why, (segment, row), &claims);
                continue;
            }
            claims.insert(cx.me, row.shards);
            let key = inventory::census_key(cx, &segment);
            let last = cx.records.get(&key);
            let census = Census::new(row.total, claims, &away, last.as_deref());
            let stored = census.to_bytes();
            if last.as_ref() != Some(&stored) {
                cx.records.put(&key, &stored);
            }
            match why {
                Why::Page => self.plan_repair(cx, site, segment, row, &census),
                Why::BeforeRepair => self.begin_job(cx, site, self.plan_job(cx, site, segment, &census)),
                Why::AfterRepair { to, shard, length } => {
                    let has_arrived = census.claims.get(&to).is_some_and(|shards| shards & 1 << shard != 0);
                    self.end_repair(cx, to, has_arrived, length);
                }
            }
        }
    }

    /// Plans or begins to copy a shard that no other keeper has.
    fn judge_handover(
        &mut self,
        cx: &mut Context,
        site: &mut Site<'_>,
        why: Why,
        (segment, row): (Segment, Row),
        others: &Claims,
    ) {
        self.handover.iter_mut().for_each(|handover| handover.compared += 1);
        if let Why::BeforeRepair = why {
            return self.begin_job(cx, site, self.plan_copy(cx, site, segment, row, others));
        }
        let is_stranded = is_stranded(site, &segment, row, others);
        self.round.stranded = self.round.stranded.map(|count| count + u64::from(is_stranded));
        let has_taker = others.values().any(|shards| *shards == 0) || is_stranded && !others.is_empty();
        if has_taker && row.shards & !union(others) != 0 {
            self.plan(Planned {
                spare: (!is_stranded).into(),
                rank: 0,
                draw: segment,
                segment,
                free: u64::MAX,
            });
        }
    }

    /// Plans the repair of a segment, if it needs one and this keeper is responsible.
    fn plan_repair(
        &mut self,
        cx: &mut Context,
        site: &mut Site<'_>,
        segment: Segment,
        row: Row,
        census: &Census,
    ) {
        let (present, missing) = (census.present(), census.missing());
        if missing == 0 && row.damaged == 0 {
            self.refused.remove(&segment);
            return;
        }
        if !are_enough(site.storage, &segment, row, present) {
            let is_hopeless = !are_enough(site.storage, &segment, row, present | !missing);
            self.round.hopeless += usize::from(is_hopeless);
            return;
        }
        if row.damaged != 0 && are_enough(site.storage, &segment, row, present & !missing) {
            site.storage.remove_damaged(cx, &segment, row);
        }
        let takers = site.offers(cx).filter(|(keeper, _)| !census.holders.contains(&Some(*keeper)));
        let free = takers.map(|(_, offer)| offer.free).max().filter(|_| missing != 0);
        let (Some(free), Some(rank)) = (free, census.rank(&segment, &cx.me)) else { return };
        let Self { round, rank: last_rank, .. } = self;
        round.has_incomplete = true;
        if rank > *last_rank {
            round.is_unfinished = true;
            return;
        }
        let spare = present.count_ones().saturating_sub(row.enough.into());
        self.plan(Planned { spare, rank, draw: draw(&segment, &cx.me), segment, free });
    }

    fn plan(&mut self, repair: Planned) {
        self.round.repairs.insert(repair);
        if self.round.repairs.len() > MOST_REPAIRS {
            self.round.repairs.pop_last();
        }
    }

    fn begin_job(&mut self, cx: &mut Context, site: &mut Site<'_>, job: Option<Job>) {
        if let Some(job) = job {
            self.step = Step::Rebuilding(Box::new(job));
            cx.push(Output::RepairBegun);
            self.read_sources(cx, site);
        }
    }

    /// Asks whether the rebuilt shard has arrived. A keeper that only says that it stores shards
    /// would otherwise get them again and again.
    pub(crate) fn check_repair(&mut self, cx: &mut Context, site: &mut Site<'_>) {
        let Some(job) = self.job() else { return };
        let why = Why::AfterRepair { to: job.to, shard: job.shard, length: job.info.shard_length() };
        let segment = job.segment;
        self.ask_for_claims(cx, site, &[segment], why);
    }

    fn end_repair(&mut self, cx: &mut Context, to: NodeId, has_arrived: bool, length: u32) {
        self.pause(cx.now, length);
        if !has_arrived {
            return self.avoid(to);
        }
        // The segment may lack more shards.
        self.round.is_unfinished = true;
        self.rebuilt += 1;
        self.handover.iter_mut().for_each(|handover| handover.bytes += u64::from(length));
        cx.push(Output::Repaired);
    }

    /// Gives up the running repair. `cause` is the keeper through which it has failed.
    pub(crate) fn fail_repair(&mut self, cx: &Context, cause: Option<NodeId>) {
        self.asked.retain(|_, question| !matches!(question, Question::Rebuild(_)));
        let length = self.job().map_or(0, |job| job.info.shard_length());
        self.pause(cx.now, length);
        cause.into_iter().for_each(|keeper| self.avoid(keeper));
    }
}

/// Whether a segment can be computed from these shards. A code with local parities can often do
/// that with fewer shards than `row.enough`, which is the worst case.
pub(crate) fn are_enough(storage: &Storage, segment: &Segment, row: Row, shards: u64) -> bool {
    let (have, lack): (Vec<usize>, Vec<usize>) =
        (0..row.total.into()).partition(|shard| shards & 1 << shard != 0);
    let code = || code_of(storage.info_here(segment)?.coding);
    have.len() >= row.enough.into() || code().is_some_and(|code| code.repair(&have, &lack).is_ok())
}
