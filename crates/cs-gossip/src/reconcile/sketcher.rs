//! The side that sends syndromes, which is usually the responder. It chooses a plan from the other
//! side's estimate, and sends filters, sketches and, in the last round, lists of hashes.

use core::ops::Range;
use std::collections::VecDeque;

use crate::reconcile::bits::pack;
use crate::reconcile::decoder::MAX_ESTIMATES;
use crate::reconcile::decoding::odd_ones;
use crate::reconcile::element::{Cut, Element};
use crate::reconcile::names::base_of;
use crate::reconcile::plan::{Difference, Plan};
use crate::reconcile::session::{Mode, PeerFault, Shared, Step};
use crate::reconcile::wire::{
    Estimate, Filter, Hello, MAX_DEPTH, MAX_HASHES, MAX_PARTS, MAX_SYNDROMES, Message, Names, Sketch,
    opening_bits,
};
use crate::reconcile::working::Working;

/// Maximum number of digests that are compared after a Begin. An honest initiator sends fewer.
const MAX_CHECKS: u8 = 4;
/// In this round, all remaining hashes are listed (REC-11).
pub(crate) const LAST_ROUND: u8 = 3;

#[derive(Debug)]
pub(crate) struct Sketcher {
    phase: Phase,
    job: Option<Job>,
    /// Sent partitions without an answer, oldest first.
    unanswered: VecDeque<Sent>,
    /// The digest in the greeting. The message Settled asks to compare with this digest.
    greeting: [u8; 8],
    /// Whether only recent ids are compared.
    recent: bool,
    /// The number of estimates in this round.
    estimates: u8,
    /// Whether the sides have changed roles.
    swapped: bool,
}

#[derive(Debug)]
enum Phase {
    Waiting,
    /// The whole set as one partition, with the number of syndromes sent and of digests compared.
    Opening {
        depth: u8,
        checks: u8,
    },
    /// This side sends its filter, and receives the peer's filter slice by slice. The sketches of
    /// the plan follow. Both sizes are from before the filters were applied.
    Filtering {
        plan: Plan,
        next_slice: u32,
        here: u64,
        there: u64,
    },
    /// Sketches were sent, or are being sent.
    Sketching(Plan),
    Listing,
}

/// Data that is sent one message at a time.
#[derive(Debug)]
enum Job {
    Filter { slice: u32, level: u8, plan: Plan },
    Sketch { next: u32, plan: Plan },
    List { above: Option<u64> },
}

/// A message that the initiator must answer.
#[derive(Debug)]
enum Sent {
    Partitions {
        cut: Cut,
        /// All partitions of the sketch message. Names count from the first one.
        all: Range<u32>,
        /// The partitions that are not decoded.
        parts: Vec<u32>,
        depth: u8,
    },
    List,
}

impl Sketcher {
    pub(crate) fn new() -> Self {
        Self {
            phase: Phase::Waiting,
            job: None,
            unanswered: VecDeque::new(),
            greeting: [0; 8],
            recent: false,
            estimates: 0,
            swapped: false,
        }
    }

    /// An initiator that sketches, after the responder has sent an estimate.
    pub(crate) fn taking_over() -> Self {
        Self { phase: Phase::Opening { depth: 0, checks: MAX_CHECKS }, swapped: true, ..Self::new() }
    }

    pub(crate) fn handle(&mut self, shared: &mut Shared, message: Message) -> Result<Step, PeerFault> {
        match message {
            Message::Hello(hello) => return self.hello(shared, &hello),
            Message::Estimate(estimate) => return self.estimate(shared, &estimate),
            Message::Filter(filter) => self.filter(shared, &filter)?,
            Message::Answer { names } => self.answer(shared, 0, None, &names)?,
            Message::Partly { more, decoded, names } => self.answer(shared, more, Some(decoded), &names)?,
            Message::Settled { names } => {
                if !self.may_compare() || !matches!(self.phase, Phase::Opening { .. }) || self.recent {
                    return Err(PeerFault::Unexpected);
                }
                self.answer(shared, 0, None, &names)?;
                let equal = shared.working.digest() == self.greeting;
                return self.compare(shared, equal);
            }
            Message::Lack { hashes } => {
                if !matches!(self.unanswered.front(), Some(Sent::List)) {
                    return Err(PeerFault::Unexpected);
                }
                self.unanswered.pop_front();
                shared.working.exclude_hashes(&hashes);
            }
            Message::Check { sum, short } => return self.check(shared, sum, short),
            _ => return Err(PeerFault::Unexpected),
        }
        Ok(Step::Continue)
    }

    /// Compares fingerprints. If they differ, sends a first syndrome, or a plan if the greeting has
    /// an estimate.
    fn hello(&mut self, shared: &mut Shared, hello: &Hello) -> Result<Step, PeerFault> {
        if !matches!(self.phase, Phase::Waiting) {
            return Err(PeerFault::Unexpected);
        }
        match hello.salt {
            Some(salt) => shared.enter_round(1, salt),
            None => shared.enter_whole(),
        }
        self.greeting = hello.fingerprint;
        if shared.working.digest() == hello.fingerprint {
            shared.outbox.push_back(Message::Same);
            return Ok(Step::Agreed);
        }
        if let Some((count, estimator)) = &hello.opening {
            shared.mode = Mode::Quick;
            self.estimates = 1;
            let (here, ours) = (shared.working.len(), shared.working.estimator());
            let difference = Difference::estimate(here, *count, &ours, estimator);
            self.follow(shared, *count, Plan::choose(shared.mode, here, difference));
            return Ok(Step::Continue);
        }
        let recent =
            hello.since.filter(|_| hello.salt.is_none()).and_then(|since| shared.index.recent(since));
        if let Some(recent) = recent {
            shared.working = Working::new(recent, shared.index.fingerprint());
            self.recent = true;
        }
        self.open(shared);
        Ok(Step::Continue)
    }

    /// Sends the first syndrome of the whole set (REC-4).
    fn open(&mut self, shared: &mut Shared) {
        let count = shared.working.len();
        let cut = Cut { level: 0, bits: opening_bits(count), last: false };
        let syndrome = shared.working.sketch(cut, 0, 1).first().copied().unwrap_or_default();
        shared.outbox.push_back(Message::Begin { recent: self.recent, count, syndrome });
        shared.working.keep();
        self.estimates = 0;
        self.await_opening(cut, 1, 0);
    }

    fn await_opening(&mut self, cut: Cut, depth: u8, checks: u8) {
        self.unanswered.clear();
        self.unanswered.push_back(Sent::Partitions { cut, all: 0..1, parts: vec![0], depth });
        self.phase = Phase::Opening { depth, checks };
    }

    /// Makes a plan from the peer's estimate (REC-5).
    fn estimate(&mut self, shared: &mut Shared, estimate: &Estimate) -> Result<Step, PeerFault> {
        let settled = match self.phase {
            Phase::Opening { .. } => true,
            Phase::Sketching(_) => self.job.is_none() && self.unanswered.is_empty(),
            _ => false,
        };
        let same = estimate.round == shared.round && self.estimates < MAX_ESTIMATES;
        let next = estimate.round == shared.round + 1 && estimate.round <= LAST_ROUND && self.estimates > 0;
        if !settled || !(same || next) {
            return Err(PeerFault::Unexpected);
        }
        self.unanswered.clear();
        if next {
            shared.enter_round(estimate.round, estimate.salt.unwrap_or_default());
            self.recent = false;
            self.estimates = 0;
        }
        self.estimates += 1;
        if shared.round == LAST_ROUND {
            self.phase = Phase::Listing;
            self.job = Some(Job::List { above: None });
            return Ok(Step::Continue);
        }
        shared.working.keep();
        let (here, there) = (shared.working.len(), estimate.count);
        let ours = shared.working.estimator();
        let difference = Difference::estimate(here, there, &ours, &estimate.estimator);
        let plan = Plan::choose(shared.mode, here, difference);
        // Roles change at most once, after the first estimate of a round, and never while only
        // recent ids are compared.
        let may_swap = !self.swapped && !self.recent && self.estimates == 1;
        if may_swap && plan.prefers_to_decode(here, there, difference) {
            let salt = (shared.round > 0).then_some(shared.salt);
            let estimator = if difference.is_one_sided() { Vec::new() } else { ours.told(here) };
            let round = shared.round;
            shared.outbox.push_back(Message::Estimate(Estimate { round, salt, count: here, estimator }));
            return Ok(Step::Swap);
        }
        self.follow(shared, there, plan);
        Ok(Step::Continue)
    }

    fn follow(&mut self, shared: &Shared, count: u64, plan: Plan) {
        let here = shared.working.len();
        if !plan.is_filtered() {
            self.start_sketches(plan);
        } else {
            let level = shared.working.filter_level(plan.own_filter);
            self.job = Some(Job::Filter { slice: 0, level, plan });
            self.phase = Phase::Filtering { plan, next_slice: 0, here, there: count };
        }
    }

    fn start_sketches(&mut self, plan: Plan) {
        self.job = Some(Job::Sketch { next: 0, plan });
        self.phase = Phase::Sketching(plan);
    }

    /// Handles the peer's filter, slice by slice (REC-6).
    fn filter(&mut self, shared: &mut Shared, filter: &Filter) -> Result<(), PeerFault> {
        let Phase::Filtering { plan, next_slice, here, there } = &mut self.phase else {
            return Err(PeerFault::Unexpected);
        };
        if self.job.is_some() || plan.their_filter == 0 || filter.slice != *next_slice || filter.reply != 0 {
            return Err(PeerFault::Unexpected);
        }
        *next_slice += 1;
        shared.working.apply(filter);
        if filter.slice + 1 == 1 << filter.level {
            let excluded = here.saturating_sub(shared.working.len());
            let plan = plan.refine(shared.mode, *here, *there, excluded);
            self.start_sketches(plan);
        }
        Ok(())
    }

    /// Handles the answer for the oldest partitions (REC-8, REC-9). `decoded` marks which of them
    /// were decoded; `None` means all.
    fn answer(
        &mut self,
        shared: &mut Shared,
        more: u8,
        decoded: Option<Vec<bool>>,
        names: &Names,
    ) -> Result<(), PeerFault> {
        let Some(Sent::Partitions { cut, all, parts, depth }) = self.unanswered.front() else {
            return Err(PeerFault::Unexpected);
        };
        let (cut, all, depth) = (*cut, all.clone(), *depth);
        let open: Vec<u32> = match &decoded {
            None => Vec::new(),
            Some(decoded) if decoded.len() == parts.len() => {
                parts.iter().zip(decoded).filter(|(_, decoded)| !**decoded).map(|(part, _)| *part).collect()
            }
            Some(_) => return Err(PeerFault::Unexpected),
        };
        let deeper = depth.saturating_add(more);
        if deeper > MAX_DEPTH || names.width > cut.width() || (names.width > 0 && names.width < cut.level) {
            return Err(PeerFault::Unexpected);
        }
        self.unanswered.pop_front();
        exclude_named(&mut shared.working, cut, all.clone(), names);
        if more == 0 || open.is_empty() {
            return Ok(());
        }
        let extra = open.iter().flat_map(|&part| {
            let all = shared.working.sketch(cut, part, usize::from(deeper));
            all.into_iter().skip(usize::from(depth))
        });
        let packed = pack(&extra.collect::<Vec<u32>>(), cut.bits);
        shared.outbox.push_back(Message::Extra { packed });
        self.unanswered.push_back(Sent::Partitions { cut, all, parts: open, depth: deeper });
        if let Phase::Opening { depth, .. } = &mut self.phase {
            *depth = deeper;
        }
        Ok(())
    }

    /// Compares the digests of the common ids (REC-10).
    fn check(&mut self, shared: &mut Shared, sum: [u8; 8], short: bool) -> Result<Step, PeerFault> {
        let opening = matches!(self.phase, Phase::Opening { .. });
        // An initiator without names to send does not answer Begin, and sends only Check.
        let answered = opening || self.unanswered.is_empty();
        if !self.may_compare() || self.job.is_some() || !answered || (short && !opening) {
            return Err(PeerFault::Unexpected);
        }
        let ours = shared.working.digest();
        let equal = if short { ours.get(..5) == sum.get(..5) } else { ours == sum };
        self.compare(shared, equal)
    }

    /// Whether the initiator may send a digest now.
    fn may_compare(&self) -> bool {
        match self.phase {
            Phase::Opening { checks, .. } => checks < MAX_CHECKS,
            Phase::Sketching(_) | Phase::Listing => true,
            Phase::Waiting | Phase::Filtering { .. } => false,
        }
    }

    /// Ends the session if the sets agree. Otherwise begins the next phase.
    fn compare(&mut self, shared: &mut Shared, equal: bool) -> Result<Step, PeerFault> {
        if equal {
            shared.outbox.push_back(Message::Same);
            return Ok(Step::Agreed);
        }
        if self.recent {
            self.recent = false;
            if matches!(self.phase, Phase::Opening { .. }) {
                shared.working.roll_back();
            }
            shared.working.widen(shared.index.clone());
            self.open(shared);
            return Ok(Step::Continue);
        }
        match self.phase {
            Phase::Listing => return Err(PeerFault::Disagrees),
            Phase::Opening { depth, checks } => {
                shared.working.roll_back();
                shared.outbox.push_back(Message::Again);
                let cut = Cut { level: 0, bits: opening_bits(shared.working.len()), last: false };
                self.await_opening(cut, depth, checks + 1);
            }
            Phase::Sketching(plan) => {
                shared.outbox.push_back(Message::Again);
                if !plan.cut.last {
                    self.start_sketches(plan.second_look(shared.working.len()));
                }
            }
            Phase::Waiting | Phase::Filtering { .. } => return Err(PeerFault::Unexpected),
        }
        Ok(Step::Continue)
    }

    /// The next message of a filter, a sketch or a list.
    pub(crate) fn produce(&mut self, shared: &mut Shared) -> Option<Message> {
        match self.job.take()? {
            Job::Filter { slice, level, plan } => {
                if slice + 1 < 1 << level {
                    self.job = Some(Job::Filter { slice: slice + 1, level, plan });
                } else if plan.their_filter == 0 {
                    self.start_sketches(plan);
                }
                let (own, reply) = (plan.own_filter, plan.their_filter);
                Some(Message::Filter(shared.working.filter(slice, level, own, reply, shared.salt)))
            }
            Job::Sketch { next, plan } => Some(self.sketches(shared, next, plan)),
            Job::List { above } => {
                let hashes = shared.working.hashes_above(above, MAX_HASHES);
                let last = hashes.len() < MAX_HASHES;
                if !last {
                    self.job = Some(Job::List { above: hashes.last().copied() });
                }
                self.unanswered.push_back(Sent::List);
                Some(Message::List { last, hashes })
            }
        }
    }

    fn sketches(&mut self, shared: &mut Shared, next: u32, plan: Plan) -> Message {
        let Plan { cut, depth, .. } = plan;
        let at_once = (MAX_SYNDROMES / usize::from(depth.max(1))).min(MAX_PARTS) as u32;
        let end = next.saturating_add(at_once).min(cut.parts());
        if end < cut.parts() {
            self.job = Some(Job::Sketch { next: end, plan });
        }
        let parts: Vec<u32> = (next..end).collect();
        let sketch = |&part: &u32| shared.working.sketch(cut, part, usize::from(depth));
        let syndromes: Vec<u32> = parts.iter().flat_map(sketch).collect();
        self.unanswered.push_back(Sent::Partitions { cut, all: next..end, parts, depth });
        Message::Sketch(Sketch {
            level: cut.level,
            bits: cut.bits,
            last: cut.last,
            depth,
            first: next,
            syndromes,
        })
    }
}

/// Excludes the ids that the initiator named: in each bucket, the name at `place`. Names that an
/// even number of ids share are not counted (REC-9).
fn exclude_named(working: &mut Working, cut: Cut, parts: Range<u32>, names: &Names) {
    if names.list.is_empty() {
        return;
    }
    let shift = cut.width() - names.width;
    let base = base_of(names.width, cut.level, parts.start);
    let mut buckets: Vec<u64> = names.list.iter().map(|name| name.bucket + base).collect();
    buckets.dedup();
    let visible = odd_ones(working.names(cut, parts, names.width, &buckets));
    let mut found = Vec::from_iter(names.list.iter().filter_map(|name| {
        let start = visible.partition_point(|other| other >> shift < name.bucket + base);
        let found = *visible.get(start + usize::try_from(name.place).ok()?)?;
        (found >> shift == name.bucket + base).then_some(found)
    }));
    found.sort_unstable();
    found.dedup();
    // If three or more ids have a name, only a second sketch can show which one is meant.
    let ours = working.select(cut, cut.width(), &found);
    let single = ours.chunk_by(|a, b| a.0 == b.0).filter(|alike| alike.len() == 1);
    let named: Vec<Element> = single.flatten().map(|(_, element)| *element).collect();
    working.exclude(named);
}
