//! Copies the shards of a keeper to other keepers, before it is revoked (NODE-52).
//!
//! A *handover* uses the rounds of `repair`. A shard that no other keeper has goes to a keeper without
//! a shard of that segment. If there is none, it is copied only if the segment would be lost
//! otherwise. The first round that copies nothing ends the handover. Nothing is removed here.

use std::time::Duration;

use cs_identity::NodeId;
use cs_proto::wire::HandOver;

use crate::census::{Census, Claims};
use crate::inventory::Row;
use crate::rebuild::Job;
use crate::repair::{Repairs, Site, are_enough};
use crate::{Context, Segment, place_shards, shards_in, union};

/// How long the keeper waits for the other keepers that the manager reaches.
const OTHERS_LIMIT: Duration = Duration::from_secs(10);

/// A handover that the manager has not asked about for this time ends.
const LAPSES_AFTER: Duration = Duration::from_secs(20);

/// The state of a handover.
pub(crate) struct Handover {
    number: u64,
    /// Until when it waits for other keepers. `None` once it has begun.
    waits_until: Option<Duration>,
    lapses_at: Duration,
    pub(crate) bytes: u64,
    pub(crate) compared: u64,
    /// The result of its last round.
    pub(crate) stranded: Option<u64>,
}

impl Handover {
    /// Whether the next round belongs to it.
    pub(crate) fn is_running(&self, now: Duration) -> bool {
        self.waits_until.is_none() && self.stranded.is_none() && now < self.lapses_at
    }
}

impl Repairs {
    /// Begins or continues a handover, and returns how far it is.
    pub(crate) fn hand_over(&mut self, cx: &Context, site: &Site<'_>, number: u64, others: u32) -> HandOver {
        let (waits_until, lapses_at) = (Some(cx.now + OTHERS_LIMIT), cx.now + LAPSES_AFTER);
        let known = self.handover.take().filter(|it| it.number == number && cx.now < it.lapses_at);
        let new = Handover { number, waits_until, lapses_at, bytes: 0, compared: 0, stranded: None };
        let mut handover = Handover { lapses_at, ..known.unwrap_or(new) };
        let has_all = site.roster.trusted(cx.links()).len() >= others as usize;
        if handover.waits_until.take_if(|at| has_all || *at <= cx.now).is_some() {
            self.restart(cx.now);
        }
        let Handover { bytes, compared, stranded, .. } = handover;
        self.handover = Some(handover);
        HandOver::Report { number, bytes, compared, stranded }
    }

    /// Chooses a shard of this keeper to copy, and the keeper that gets it.
    pub(crate) fn plan_copy(
        &self,
        cx: &Context,
        site: &Site<'_>,
        segment: Segment,
        row: Row,
        others: &Claims,
    ) -> Option<Job> {
        let shard = shards_in(row.shards & !union(others)).next()?;
        let info = site.storage.info_here(&segment)?;
        let holders = Census::new(row.total, others.clone(), &[], None).holders;
        let held: Vec<Vec<NodeId>> = holders.into_iter().map(Vec::from_iter).collect();
        let offers = || site.roster.trusted_offers(cx.links()).filter(|(id, _)| self.may_send(&segment, id));
        let with_most_room = || {
            let (keeper, offer) = offers().max_by_key(|(_, offer)| offer.free)?;
            (offer.free > info.shard_length().into() && is_stranded(site, &segment, row, others))
                .then_some(keeper)
        };
        let placed = place_shards(offers(), &info, &segment, &held, |_| true);
        let to = placed.first().map(|(_, keeper)| *keeper).or_else(with_most_room)?;
        Some(Job::copy(cx, segment, info, shard, to))
    }
}

/// Whether the other keepers cannot restore a segment without the shards of this one.
pub(crate) fn is_stranded(site: &Site<'_>, segment: &Segment, row: Row, others: &Claims) -> bool {
    row.shards & !union(others) != 0 && !are_enough(site.storage, segment, row, union(others))
}
