//! Checks that keepers have the shards which they claim to have (NODE-45).
//!
//! Devices and keepers audit each connected keeper themselves, so nobody has to believe an
//! accusation. An *audit* asks which of some random segments the keeper has. It then asks for the
//! info of the first one, and for a random block of its shard. The name of the segment proves the
//! info, and the info proves the block.
//!
//! | The keeper is | after a pass | after a failure |
//! |---|---|---|
//! | trusted | trusted | suspect |
//! | suspect | trusted | distrusted |
//! | distrusted | trusted, after [`PROBATION`] passes in a row | distrusted |
//!
//! After a failure, audits name the segment and ask for the same block. An honest keeper then finds
//! the damage, and no longer claims that shard. A distrusted keeper gets no shards, and its shards
//! do not count. Devices still read from it, since they check what they read.
//!
//! A disconnection during an audit proves nothing, so the next audit asks for the same block. A
//! keeper that interrupts [`INTERRUPTIONS`] audits in a row, over an hour or more, is distrusted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_identity::{NodeId, SpaceId};
use cs_store::segment::{Piece, SegmentInfo};

use crate::questions::Questions;
use crate::segments::{proves, segments_from};
use crate::{Answer, Context, Event, Query, Records, Segment, info_of, shards_in};

/// The key prefix of distrusted keepers. The IDs of the space and the keeper follow. The row has
/// the segment of the last failure.
const DISTRUSTED: &[u8] = b"kept-distrusted/";

/// The time between two audits of a trusted keeper.
const INTERVAL: Duration = Duration::from_secs(60 * 60);
/// The time between two audits of a keeper that is distrusted, or had nothing to prove.
const SHORT_INTERVAL: Duration = Duration::from_secs(5 * 60);
/// The time to the audit of a keeper that has connected, or has become suspect.
const SOON: Duration = Duration::from_secs(30);
/// An audit without an answer fails after this time. A keeper's rate limit may hold an answer back
/// for hours.
const PATIENCE: Duration = Duration::from_secs(24 * 60 * 60);

/// How many audits in a row a distrusted keeper must pass.
const PROBATION: u8 = 6;

/// How many interrupted audits in a row make a keeper distrusted.
const INTERRUPTIONS: u32 = 8;

/// How many segments an audit names. Among many keepers, each has only some of the segments.
const CANDIDATES: usize = 16;

/// The audits of a member.
#[derive(Debug, Default)]
pub(crate) struct Audits {
    /// When the next audit of each connected keeper begins, or the running one fails.
    at: BTreeMap<NodeId, Duration>,
    /// The keepers that are suspect or distrusted.
    doubts: BTreeMap<NodeId, Doubt>,
    /// The keepers that had no audit since they last connected.
    unaudited: BTreeSet<NodeId>,
    /// The running audits, each with the number of its open question.
    running: BTreeMap<NodeId, (u32, Step)>,
}

#[derive(Debug)]
struct Doubt {
    segment: Segment,
    /// The blocks that were wrong, if they are known.
    piece: Option<Piece>,
    /// Whether an audit has failed, and was not only interrupted.
    has_failed: bool,
    /// For a distrusted keeper: how many more audits it must pass.
    probation: Option<u8>,
    /// How many audits in a row were interrupted, and when the first one was.
    interrupted: Option<(u32, Duration)>,
}

/// What an audit has asked for.
#[derive(Debug)]
pub(crate) enum Step {
    Claims { candidates: Vec<Segment> },
    Info { segment: Segment, shard: usize },
    Proof { segment: Segment, piece: Piece, info: Box<SegmentInfo> },
}

impl Audits {
    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.at.values().min().copied()
    }

    pub(crate) fn keeper_connected(&mut self, now: Duration, keeper: NodeId) {
        // A keeper must not escape all audits by short connections.
        self.at.insert(keeper, if self.unaudited.insert(keeper) { now + SOON } else { now });
    }

    pub(crate) fn keeper_gone(&mut self, keeper: &NodeId) {
        self.at.remove(keeper);
    }

    /// Loads the keepers that were distrusted in earlier runs.
    pub(crate) fn load(&mut self, records: &dyn Records, space: &SpaceId, keepers: Vec<NodeId>) {
        let doubt = |keeper: NodeId| {
            let segment = records.get(&distrusted_key(space, &keeper))?.try_into().ok()?;
            Some((
                keeper,
                Doubt {
                    segment,
                    piece: None,
                    has_failed: true,
                    probation: Some(PROBATION),
                    interrupted: None,
                },
            ))
        };
        self.doubts = keepers.into_iter().filter_map(doubt).collect();
    }

    /// Makes a connected keeper suspect, since it could not show these bytes of a segment.
    pub(crate) fn suspect(&mut self, now: Duration, keeper: NodeId, segment: Segment, piece: Option<Piece>) {
        let is_audited = self.is_audited(keeper);
        let Self { at, doubts, .. } = self;
        if at.contains_key(&keeper) && doubts.get(&keeper).is_none_or(|it| !it.has_failed) && !is_audited {
            doubts.insert(
                keeper,
                Doubt { segment, piece, has_failed: true, probation: None, interrupted: None },
            );
            at.insert(keeper, now + SOON);
        }
    }

    pub(crate) fn is_audited(&self, keeper: NodeId) -> bool {
        self.running.contains_key(&keeper)
    }

    /// Whether a question belongs to an audit.
    pub(crate) fn has_asked(&self, keeper: NodeId, number: u32) -> bool {
        self.running.get(&keeper).is_some_and(|(asked, _)| *asked == number)
    }

    /// Whether a keeper has failed audits, so that its shards do not count.
    pub(crate) fn distrusts(&self, keeper: &NodeId) -> bool {
        self.doubts.get(keeper).is_some_and(|doubt| doubt.probation.is_some())
    }

    /// Returns the keepers whose next audit begins now, or whose running audit has taken too long.
    pub(crate) fn due(&self, now: Duration) -> Vec<NodeId> {
        self.at.iter().filter(|(_, at)| **at <= now).map(|(keeper, _)| *keeper).collect()
    }

    /// Returns what an audit has asked for, if this is the answer to it.
    pub(crate) fn take_step(&mut self, answer: &Answer) -> Option<Step> {
        self.running.get(&answer.from).filter(|(number, _)| *number == answer.number)?;
        self.running.remove(&answer.from).map(|(_, step)| step)
    }

    pub(crate) fn begin_audit(
        &mut self,
        cx: &mut Context,
        questions: &mut Questions,
        keeper: NodeId,
        list: &[u8],
    ) {
        let start = cx.random();
        let known = segments_from(cx, list, &start, CANDIDATES);
        self.unaudited.remove(&keeper);
        let doubted = self.doubts.get(&keeper).map(|doubt| doubt.segment);
        let candidates: Vec<Segment> = doubted.into_iter().chain(known).collect();
        if candidates.is_empty() {
            self.at.insert(keeper, cx.now + SHORT_INTERVAL);
            return;
        }
        self.at.insert(keeper, cx.now + PATIENCE);
        let names = candidates.concat();
        let query = doubted.map_or(Query::Find(&names), |segment| Query::FindDoubting(&names, segment));
        self.running.insert(keeper, (questions.ask(cx, keeper, query), Step::Claims { candidates }));
    }

    /// Takes a keeper's answer in an audit, and asks the next question.
    pub(crate) fn continue_audit(
        &mut self,
        cx: &mut Context,
        questions: &mut Questions,
        step: Step,
        answer: Answer,
    ) {
        let Answer { from: keeper, found, data, .. } = answer;
        if !self.at.contains_key(&keeper) {
            return self.interrupt_audit(cx, keeper, &step);
        }
        let chance = u64::from_le_bytes(*cx.random().first_chunk().expect("32 bytes"));
        let doubt = self.doubts.get(&keeper);
        let wrong_in = |segment| doubt.filter(|doubt| doubt.segment == segment)?.piece;
        match step {
            Step::Claims { candidates } => {
                let claim = |segment: Segment| {
                    let claimed = found.iter().find(|found| found.segment.0 == segment)?.shards;
                    let any =
                        shards_in(claimed).nth(chance.checked_rem(claimed.count_ones().into())? as usize)?;
                    let again = wrong_in(segment).filter(|piece| claimed & 1 << piece.shard != 0);
                    Some((segment, again.map_or(any, |piece| piece.shard)))
                };
                let Some((segment, shard)) = candidates.into_iter().find_map(claim) else {
                    return self.pass_audit(cx, keeper, SHORT_INTERVAL);
                };
                let number = questions.ask(cx, keeper, Query::Info(segment));
                self.running.insert(keeper, (number, Step::Info { segment, shard }));
            }
            Step::Info { segment, shard } => {
                let Some(info) = info_of(&segment, data) else {
                    return self.fail_audit(cx, keeper, segment, None);
                };
                let again = wrong_in(segment).filter(|piece| piece.shard == shard);
                let piece = again.unwrap_or_else(|| info.audit(shard, chance));
                let step = Step::Proof { segment, piece, info: Box::new(info) };
                self.running.insert(keeper, (questions.ask(cx, keeper, Query::Piece(segment, piece)), step));
            }
            Step::Proof { segment, piece, info } => {
                if data.is_some_and(|data| proves(&info, piece, &data)) {
                    self.pass_audit(cx, keeper, INTERVAL);
                } else {
                    self.fail_audit(cx, keeper, segment, Some(piece));
                }
            }
        }
    }

    /// Ends an audit without a failure. If the keeper is trusted then, the next one is after `wait`.
    fn pass_audit(&mut self, cx: &mut Context, keeper: NodeId, wait: Duration) {
        let Self { at, doubts, .. } = self;
        if let Some(Doubt { probation: Some(left @ 2..), interrupted, .. }) = doubts.get_mut(&keeper) {
            (*left, *interrupted) = (*left - 1, None);
            at.insert(keeper, cx.now + SHORT_INTERVAL);
            return;
        }
        at.insert(keeper, cx.now + wait);
        if doubts.remove(&keeper).is_some_and(|doubt| doubt.probation.is_some()) {
            cx.records.remove(&distrusted_key(&cx.space, &keeper));
            cx.event(Event::Trusted(keeper));
        }
    }

    /// Ends an audit during which the keeper has disconnected.
    fn interrupt_audit(&mut self, cx: &mut Context, keeper: NodeId, step: &Step) {
        let (segment, piece) = match step {
            Step::Claims { candidates } => (candidates[0], None),
            Step::Info { segment, .. } => (*segment, None),
            Step::Proof { segment, piece, .. } => (*segment, Some(*piece)),
        };
        let new = Doubt { segment, piece, has_failed: false, probation: None, interrupted: None };
        let doubt = self.doubts.entry(keeper).or_insert(new);
        if doubt.segment != segment || piece.is_some() {
            (doubt.segment, doubt.piece) = (segment, piece);
        }
        let (count, since) = doubt.interrupted.get_or_insert((0, cx.now));
        *count += 1;
        if *count >= INTERRUPTIONS && cx.now >= *since + INTERVAL {
            self.begin_probation(cx, keeper, segment, piece);
        }
    }

    fn fail_audit(&mut self, cx: &mut Context, keeper: NodeId, segment: Segment, piece: Option<Piece>) {
        if self.doubts.get(&keeper).is_some_and(|doubt| doubt.has_failed) {
            self.distrust(cx, keeper, segment, piece);
        } else {
            self.suspect(cx.now, keeper, segment, piece);
        }
    }

    /// Distrusts a connected keeper, and plans its next audit.
    pub(crate) fn distrust(
        &mut self,
        cx: &mut Context,
        keeper: NodeId,
        segment: Segment,
        piece: Option<Piece>,
    ) {
        if !self.is_audited(keeper) {
            self.at.insert(keeper, cx.now + SHORT_INTERVAL);
        }
        self.begin_probation(cx, keeper, segment, piece);
    }

    fn begin_probation(&mut self, cx: &mut Context, keeper: NodeId, segment: Segment, piece: Option<Piece>) {
        let doubt = Doubt { segment, piece, has_failed: true, probation: Some(PROBATION), interrupted: None };
        let before = self.doubts.insert(keeper, doubt);
        cx.records.put(&distrusted_key(&cx.space, &keeper), &segment);
        if before.is_none_or(|before| before.probation.is_none()) {
            cx.event(Event::Distrusted(keeper));
        }
    }
}

fn distrusted_key(space: &SpaceId, keeper: &NodeId) -> Vec<u8> {
    [DISTRUSTED, space.as_bytes(), keeper.as_bytes()].concat()
}
