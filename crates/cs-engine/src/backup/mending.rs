//! Copies shards to and from stores, which cannot repair as other keepers do (NODE-145).
//!
//! So a disk that was away gets what the other keepers took meanwhile, also old versions and freed files.
//! The device asks about the segments that it relies on, a page at a time. It asks about each incomplete
//! one again before it copies a shard, since another device may have done that.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use cs_folder::ChunkId;
use cs_identity::{NodeId, OpId, Rights};
use cs_keeper::{Answer, Claims, Query, Segment, info_of, time_to_send, union};
use cs_proto::wire::Outcome;
use cs_store::segment::{MAX_SEGMENT, SegmentInfo, object_name};

use crate::backup::View;
use crate::backup::answers::promised_segments;
use crate::backup::client::Client;
use crate::backup::lookup::{Found, Lookup};
use crate::backup::resealing::Resealing;
use crate::backup::sender::whole_up_to;
use crate::backup::whole_shards::WholeShards;
use crate::base::context::{Context, at_the_latest};

/// The most segments in one question.
const PAGE: usize = 512;

/// The time in which the maker of a new segment reaches all its keepers.
const SETTLING: Duration = Duration::from_secs(3);

/// The time from a failure to the next round.
const RETRY_AFTER: Duration = Duration::from_secs(5 * 60);

#[derive(Default)]
pub(super) struct Mending {
    /// When all segments are asked about.
    round_at: Option<Duration>,
    /// Nothing begins before this time.
    rests_until: Option<Duration>,
    left: Vec<Segment>,
    incomplete: VecDeque<Segment>,
    step: Option<(Step, Duration)>,
    /// The keepers that were sent a shard in this round, or had no room for it.
    tried: BTreeSet<(NodeId, Segment, usize)>,
    has_begun: bool,
    has_copied: bool,
    /// The bytes that were copied, and the segments that were asked about.
    pub(super) progress: (u64, u64),
    /// A keeper that is about to be revoked, and the segments that cannot be read without it.
    pub(super) leaving: Option<(NodeId, BTreeSet<Segment>)>,
}

enum Step {
    Page(Lookup),
    One(Lookup),
    Info(Job, (NodeId, u32)),
    /// The info was sent. A keeper that refuses the segment does so before its shard is read.
    Offered(Job, SegmentInfo),
    Resealing(Job, SegmentInfo, Box<Resealing>),
    Reading(Job, SegmentInfo, WholeShards),
    Sent(Job, u32),
}

struct Job {
    segment: Segment,
    shard: usize,
    to: NodeId,
    claims: Claims,
}

impl Job {
    fn object(&self, shard: Option<usize>) -> [u8; 32] {
        object_name(&OpId::from_bytes(self.segment), shard)
    }

    /// Asks keepers for the parts of the shard that the folder did not give, once that has answered.
    fn read(
        self,
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        info: SegmentInfo,
        own: Box<Resealing>,
    ) -> Option<Step> {
        if !own.is_over() {
            return Some(Step::Resealing(self, info, own));
        }
        let wanted = self.shard..self.shard + 1;
        let shards =
            WholeShards::ask(cx, view, client, (self.segment, &info), &self.claims, wanted, &own.data)?;
        Some(self.send(cx, view, client, info, shards))
    }

    /// Sends the shard, once all its parts are here.
    fn send(
        self,
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        info: SegmentInfo,
        shards: WholeShards,
    ) -> Step {
        let Some(bytes) = shards.bytes() else { return Step::Reading(self, info, shards) };
        client.run(cx, view, |cx, _| cx.send_object(self.to, self.object(Some(self.shard)), &bytes));
        Step::Sent(self, info.shard_length())
    }
}

impl Mending {
    pub(super) fn timeout(&self) -> Option<Duration> {
        [self.round_at, self.rests_until, self.step.as_ref().map(|(_, until)| *until)]
            .into_iter()
            .flatten()
            .min()
    }

    pub(super) fn is_busy(&self) -> bool {
        self.step.is_some() || !self.left.is_empty() || !self.incomplete.is_empty()
    }

    /// Plans to ask about all segments.
    pub(super) fn plan(&mut self, view: &View<'_>, at: Duration) {
        if view.replica.members.has_stores() {
            at_the_latest(&mut self.round_at, at);
        }
    }

    /// Plans to ask about a segment of another device.
    pub(super) fn note_new(&mut self, now: Duration, view: &View<'_>, segment: Segment) {
        if view.replica.members.has_stores() {
            self.left.push(segment);
            self.rests_until.get_or_insert(now + SETTLING);
        }
    }

    /// Begins the next step, unless it `must_wait` for the uploads. Returns whether a round has
    /// ended that has copied something.
    pub(super) fn advance(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        must_wait: bool,
    ) -> bool {
        self.rests_until.take_if(|at| *at <= cx.now);
        let is_due = self.round_at.take_if(|at| *at <= cx.now).is_some();
        if !is_due && !self.is_busy() {
            if std::mem::take(&mut self.has_begun) && std::mem::take(&mut client.originals).is_full() {
                self.plan(view, cx.now + SETTLING);
            }
            return std::mem::take(&mut self.has_copied);
        }
        let keepers = client.roster.trusted(view.links);
        let is_cut_off = |step: &Step| matches!(step, Step::Offered(job, _) | Step::Sent(job, _) if !keepers.contains(&job.to));
        if self.step.take_if(|(step, until)| *until <= cx.now || is_cut_off(step)).is_some() {
            self.plan(view, cx.now + RETRY_AFTER);
        }
        let least = if self.leaving.is_some() { 1 } else { 2 };
        if keepers.len() < least || !view.replica.members.rights_of(cx, &cx.me).contains(Rights::WRITE) {
            (self.left, self.incomplete, self.step) = Default::default();
        } else if is_due {
            // Each device has an order of its own, so that two rarely copy the same shard.
            let order = cx.random();
            (self.left, self.incomplete, self.tried) =
                (promised_segments(cx, &view.id), VecDeque::new(), BTreeSet::new());
            self.left.sort_by_cached_key(|segment| *blake3::keyed_hash(&order, segment).as_bytes());
        }
        if self.step.is_none()
            && self.is_busy()
            && self.rests_until.is_none()
            && !must_wait
            && cx.sending.all != Some(0)
        {
            let (step, names): (fn(Lookup) -> Step, _) = match self.incomplete.pop_front() {
                Some(segment) => (Step::One, vec![segment]),
                None => (Step::Page, self.left.split_off(self.left.len().saturating_sub(PAGE))),
            };
            self.has_begun = true;
            self.progress.1 += names.len() as u64;
            let mut lookup = Lookup::new(keepers, names);
            lookup.advance(cx, view, client);
            self.step = Some((step(lookup), cx.now + time_to_send(MAX_SEGMENT)));
        }
        false
    }

    /// Takes an answer, if it belongs to this work.
    pub(super) fn take_answer(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        answer: &Answer,
    ) {
        if let Some((Step::Page(lookup) | Step::One(lookup), _)) = &mut self.step {
            lookup.take(answer);
            if !lookup.advance(cx, view, client) {
                return;
            }
        }
        let Some((step, until)) = self.step.take() else { return };
        let next = match step {
            Step::Page(lookup) => {
                let mut jobs = self.jobs(cx, view, client, lookup);
                jobs.retain(|job| !client.originals.leaves_out(&job.segment));
                let first = usize::from(cx.random()[0]) * jobs.len() / 256;
                jobs.rotate_left(first);
                self.incomplete.extend(jobs.iter().map(|job| job.segment));
                None
            }
            Step::One(lookup) => self.jobs(cx, view, client, lookup).pop().and_then(|job| {
                let asked =
                    client.ask_directly(cx, view, *job.claims.keys().next()?, Query::Info(job.segment));
                Some(Step::Info(job, asked))
            }),
            Step::Info(job, asked) if asked == (answer.from, answer.number) => {
                let free = client.roster.offers().get(&job.to).map_or(0, |offer| offer.free);
                match info_of(&job.segment, answer.data.clone()).zip(answer.data.as_ref()) {
                    Some((info, bytes)) if u64::from(info.shard_length()) < free => {
                        client.run(cx, view, |cx, _| cx.send_object(job.to, job.object(None), bytes));
                        Some(Step::Offered(job, info))
                    }
                    _ => self.end_job(&job),
                }
            }
            Step::Reading(job, info, mut shards) => {
                if shards.take(cx.now, client, &info, answer) == Some(false) {
                    return self.plan(view, cx.now + RETRY_AFTER);
                }
                Some(job.send(cx, view, client, info, shards))
            }
            other => Some(other),
        };
        self.step = next.map(|step| (step, until));
    }

    /// Takes a chunk that the folder has read, if it belongs to this work.
    pub(super) fn take_chunk(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        id: &ChunkId,
        content: Option<&[u8]>,
    ) {
        self.step = match self.step.take() {
            Some((Step::Resealing(job, info, mut own), until)) => {
                own.take(view, client, id, content);
                job.read(cx, view, client, info, own).map(|step| (step, until))
            }
            other => other,
        };
    }

    /// Takes a keeper's answer about any object that this device has sent.
    pub(super) fn take_outcome(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        of: (NodeId, [u8; 32]),
        outcome: Outcome,
    ) {
        if matches!(outcome, Outcome::Failed | Outcome::Full) {
            self.plan(view, cx.now + RETRY_AFTER);
        }
        let Some((step, until)) = self.step.take() else { return };
        let next = match step {
            Step::Offered(job, info) if of == (job.to, job.object(None)) && outcome == Outcome::Kept => {
                let own = Resealing::begin(view, client, &job.segment, &info);
                job.read(cx, view, client, info, own.into())
            }
            Step::Sent(job, length)
                if of == (job.to, job.object(Some(job.shard))) && outcome == Outcome::Kept =>
            {
                (self.has_copied, self.progress.0) = (true, self.progress.0 + u64::from(length));
                self.end_job(&job)
            }
            Step::Offered(job, _) | Step::Sent(job, _)
                if of.0 == job.to && of.1[..31] == job.segment[..31] =>
            {
                self.end_job(&job)
            }
            other => Some(other),
        };
        self.step = next.map(|step| (step, until));
    }

    /// Sends a keeper this shard no more in this round. Another keeper may still lack it.
    fn end_job(&mut self, job: &Job) -> Option<Step> {
        self.tried.insert((job.to, job.segment, job.shard));
        self.incomplete.push_front(job.segment);
        None
    }

    /// Returns a job for each segment that a connected keeper lacks, and cannot get without this device.
    fn jobs(&mut self, cx: &Context, view: &View<'_>, client: &Client, lookup: Lookup) -> Vec<Job> {
        let are_all_here = client.roster.expected_back(view, cx.unix_ms()).is_empty();
        let is_store = |keeper: &NodeId| view.replica.members.is_store(keeper);
        let whole_up_to = whole_up_to(&view.replica.members);
        let leaver = self.leaving.as_ref().map(|(keeper, _)| *keeper);
        let job = |(segment, Found { mut claims, enough, total, .. })| {
            claims.retain(|_, shards| *shards != 0);
            let shards_of = |counts: &dyn Fn(&NodeId) -> bool| {
                union(&claims.clone().into_iter().filter(|(it, _)| counts(it)).collect())
            };
            let suffice = |shards: u64| shards.count_ones() >= enough.max(1).into();
            let (staying, of_machines) =
                (shards_of(&|it| Some(*it) != leaver), shards_of(&|it| !is_store(it)));
            suffice(union(&claims)).then_some(())?;
            if let Some((_, stranded)) = &mut self.leaving {
                _ = if suffice(staying) { stranded.remove(&segment) } else { stranded.insert(segment) };
            }
            // The shard that seems to be missing may be on a keeper that is away.
            let missing =
                (0..total.min(64).into()).find(|shard| staying & 1 << shard == 0).filter(|_| are_all_here);
            let is_whole = whole_up_to >= total.into();
            let needed_by = |it: &NodeId| match claims.get(it).copied().unwrap_or(0) {
                has if suffice(has) => None,
                has if is_store(it) && is_whole => Some(has.trailing_ones() as usize),
                0 if is_store(it) || !suffice(of_machines) => (enough == 1).then_some(0).or(missing),
                _ => None,
            };
            let mut needs = lookup.keepers.iter().filter_map(|it| Some((*it, needed_by(it)?)));
            let (to, shard) = needs.find(|(it, shard)| !self.tried.contains(&(*it, segment, *shard)))?;
            Some(Job { segment, shard, to, claims })
        };
        lookup.found.into_iter().filter_map(job).collect()
    }
}
