//! Computes one lost shard from others, and sends it to its new keeper (NODE-21).
//!
//! The signed info of the segment proves each part that is read, and the result. The new keeper
//! gets the info first, and the shard after it has stored the info.

use std::time::Duration;

use cs_erasure::Repair;
use cs_identity::{NodeId, Signed};
use cs_proto::wire::{MAX_PART, Outcome};
use cs_store::segment::{Piece, SegmentInfo};

use crate::census::Census;
use crate::repair::{Question, Repairs, Site};
use crate::segments::{info_name, proves, shard_name};
use crate::{Context, Query, Segment, place_shards, repair_from, shards_in, time_to_send};

/// A job without progress for this time is given up. Several keepers may share one slow source.
const PATIENCE: Duration = Duration::from_secs(10 * 60);

/// A shard that is being rebuilt.
pub(crate) struct Job {
    pub(crate) segment: Segment,
    pub(crate) info: Signed<SegmentInfo>,
    pub(crate) shard: usize,
    pub(crate) to: NodeId,
    pub(crate) until: Duration,
    /// `None` if a keeper has the shard already, but counts for another one. It is then copied.
    repair: Option<Repair>,
    sources: Vec<Source>,
    /// The result, until it is sent.
    rebuilt: Option<Vec<u8>>,
}

/// A shard that is being read.
struct Source {
    keeper: NodeId,
    shard: usize,
    bytes: Vec<u8>,
    /// The number of bytes that have not arrived yet.
    lacking: u32,
}

impl Source {
    fn new(keeper: NodeId, shard: usize, info: &SegmentInfo) -> Self {
        let lacking = info.shard_length();
        Self { keeper, shard, bytes: vec![0; lacking as usize], lacking }
    }
}

impl Job {
    /// Returns the job that copies a shard of this keeper to another one.
    pub(crate) fn copy(
        cx: &Context,
        segment: Segment,
        info: Signed<SegmentInfo>,
        shard: usize,
        to: NodeId,
    ) -> Self {
        let sources = vec![Source::new(cx.me, shard, &info)];
        Self { segment, info, shard, to, until: cx.now + PATIENCE, repair: None, sources, rebuilt: None }
    }

    /// Returns the keeper for which the job waits.
    pub(crate) fn awaited(&self) -> NodeId {
        self.sources.iter().find(|source| source.lacking > 0).map_or(self.to, |source| source.keeper)
    }

    fn compute(&mut self) -> Option<Vec<u8>> {
        let mut sources: Vec<Vec<u8>> = self.sources.drain(..).map(|source| source.bytes).collect();
        let Some(repair) = &self.repair else { return sources.pop() };
        let mut shard = vec![0; self.info.shard_length() as usize];
        repair.run(&sources, &mut [&mut shard]).ok()?;
        // This fails if the maker of the segment has signed wrong parity.
        self.info.is_intact(self.shard, 0, &shard).then_some(shard)
    }
}

impl Repairs {
    /// Chooses a missing shard, its new keeper and its sources. `None` if no shard is missing, no
    /// keeper has room, or too few shards are left.
    pub(crate) fn plan_job(
        &self,
        cx: &Context,
        site: &Site<'_>,
        segment: Segment,
        census: &Census,
    ) -> Option<Job> {
        let shard = shards_in(census.missing()).next()?;
        let (info, avoided) = (site.storage.info_here(&segment)?, &self.avoided);
        let held: Vec<Vec<NodeId>> = census.holders.iter().map(|keeper| Vec::from_iter(*keeper)).collect();
        let may_take = |keeper: &NodeId| self.may_send(&segment, keeper);
        let (_, to) = *place_shards(site.offers(cx), &info, &segment, &held, may_take).first()?;

        let cost = |keeper: &NodeId| (*keeper != cx.me, avoided.contains(keeper));
        let holder = |shard: usize| {
            let all = census.claims.iter().filter(|(_, shards)| *shards & 1 << shard != 0);
            all.map(|(keeper, _)| *keeper).min_by_key(cost)
        };
        let mut others: Vec<usize> = shards_in(census.present() & !(1 << shard)).collect();
        others.sort_by_key(|other| holder(*other).as_ref().map(cost));
        let is_good = |other: &usize| holder(*other).is_some_and(|keeper| cost(&keeper) != (true, true));
        let good = &others[..others.partition_point(is_good)];
        let repair = [good, &others].into_iter().find_map(|some| repair_from(info.coding, some, shard));

        let source = |shard: &usize| Some(Source::new(holder(*shard)?, *shard, &info));
        let sources = repair
            .as_ref()
            .map_or(&[shard][..], Repair::sources)
            .iter()
            .map(source)
            .collect::<Option<_>>()?;
        Some(Job { segment, info, shard, to, until: cx.now + PATIENCE, repair, sources, rebuilt: None })
    }

    /// Asks for all parts of the sources.
    pub(crate) fn read_sources(&mut self, cx: &mut Context, site: &mut Site<'_>) {
        let Some(job) = self.job() else { return };
        let (segment, length) = (job.segment, job.info.shard_length());
        let sources = job.sources.iter().map(|source| (source.keeper, source.shard));
        let (own, others): (Vec<_>, Vec<_>) = sources.partition(|(keeper, _)| *keeper == cx.me);
        for (keeper, shard) in others {
            for offset in (0..length).step_by(MAX_PART) {
                let piece = Piece { shard, offset, length: (length - offset).min(MAX_PART as u32) };
                let number = site.roster.ask(cx, keeper, Query::Piece(segment, piece));
                self.asked.insert(number, Question::Rebuild(piece));
            }
        }
        for (me, shard) in own {
            let data = site.storage.read_object(shard_name(&segment, shard), 0, length);
            self.take_range(cx, site, me, Piece { shard, offset: 0, length }, data.as_deref());
        }
    }

    /// Takes a part of a source. After the last one, computes the shard.
    pub(crate) fn take_range(
        &mut self,
        cx: &mut Context,
        site: &mut Site<'_>,
        from: NodeId,
        piece: Piece,
        data: Option<&[u8]>,
    ) {
        let Some(job) = self.job() else { return };
        let Some(source) = job.sources.iter_mut().find(|source| source.shard == piece.shard) else { return };
        let segment = job.segment;
        let Some(data) = data.filter(|data| proves(&job.info, piece, data)) else {
            if from == cx.me {
                site.scrubber.check_own_some(cx, site.storage, &[segment]);
            } else {
                site.roster.suspect(cx.now, from, segment, Some(piece));
            }
            return self.fail_repair(cx, Some(from).filter(|from| *from != cx.me));
        };
        source.bytes[piece.offset as usize..][..data.len()].copy_from_slice(data);
        source.lacking -= piece.length;
        job.until = cx.now + PATIENCE;
        if job.sources.iter().any(|source| source.lacking > 0) {
            return;
        }
        let Some(bytes) = job.compute() else { return self.fail_repair(cx, None) };
        let (to, name) = (job.to, shard_name(&segment, job.shard));
        if to == cx.me {
            let outcome = site.storage.keep_object(cx, name, &[&bytes]);
            return self.rebuilt_is_stored(cx, site, to, name, outcome);
        }
        job.rebuilt = Some(bytes);
        let info = job.info.bytes().to_vec();
        cx.send_object(to, info_name(&segment), &info);
    }

    /// Takes the answer of the keeper that gets the rebuilt shard.
    pub(crate) fn rebuilt_is_stored(
        &mut self,
        cx: &mut Context,
        site: &mut Site<'_>,
        from: NodeId,
        object: [u8; 32],
        outcome: Outcome,
    ) {
        let is_it = |job: &&mut Job| {
            job.to == from && job.segment == shard_name(&object, 0) && job.sources.is_empty()
        };
        let Some(job) = self.job().filter(is_it) else { return };
        match (outcome, job.rebuilt.take()) {
            (Outcome::Kept, Some(bytes)) => {
                job.until = cx.now + PATIENCE + time_to_send(bytes.len());
                let name = shard_name(&job.segment, job.shard);
                cx.send_object(from, name, &bytes);
            }
            (Outcome::Kept, None) => self.check_repair(cx, site),
            (Outcome::Refused, _) => {
                self.note_refusal(shard_name(&object, 0), from);
                self.fail_repair(cx, None);
            }
            (Outcome::Full | Outcome::Failed, _) => self.fail_repair(cx, Some(from)),
        }
    }
}
