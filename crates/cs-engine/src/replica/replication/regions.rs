//! Gives a device of a large space a hub in its own region, as far as that hub has room (NODE-153).
//!
//! The division by hash knows no distances. A device whose hubs are both far tries the others, a few at a
//! time, and becomes the *guest* of a near one. A hub that has more devices than its bound gives guests away.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_identity::{NodeId, SpaceId};
use cs_proto::wire::{ABILITY_TEAM, Census};

use crate::base::context::Context;
use crate::replica::replication::Links;
use crate::replica::replication::census::send;

/// A hub is in another region than a second one if its round trip is longer by this much.
pub(crate) const FARTHER_BY: Duration = Duration::from_millis(100);

/// How many hubs are tried at a time, and for how long. The transport reports round trips once a minute.
const TRIAL: (usize, Duration) = (4, Duration::from_secs(90));

/// The most hubs that are tried in a row, and the pause after them.
const ROUND: (usize, Duration) = (24, Duration::from_secs(6 * 3600));

/// What the division gives this device.
#[derive(Debug, Default)]
pub(super) struct Share {
    /// Its hubs.
    pub(super) hubs: Vec<NodeId>,
    /// The other hubs, in an order that differs between devices.
    pub(super) others: Vec<NodeId>,
    /// If it is a hub: its devices, and the most that it may have.
    pub(super) devices: Vec<NodeId>,
    pub(super) bound: usize,
}

#[derive(Debug, Default)]
pub(crate) struct Regions {
    pub(super) share: Share,
    /// The hub whose guest this device is.
    near: Option<NodeId>,
    /// The hubs that are being tried, and until when.
    trial: Option<(Vec<NodeId>, Duration)>,
    /// The hubs of this round, and when the next one may begin.
    tried: BTreeSet<NodeId>,
    round_at: Duration,
    /// The guests of this device, the newest last.
    guests: Vec<NodeId>,
}

impl Regions {
    /// Returns the members that are this device's hubs. A near one takes the place of the last.
    pub(super) fn hubs(&self) -> impl Iterator<Item = &NodeId> {
        self.near.iter().chain(&self.share.hubs).take(self.share.hubs.len())
    }

    pub(super) fn on_trial(&self) -> impl Iterator<Item = &NodeId> {
        self.trial.iter().flat_map(|(hubs, _)| hubs)
    }

    /// Takes a [`Census::Guest`].
    pub(crate) fn hear(&mut self, cx: &mut Context, to: (SpaceId, &Links), peer: NodeId, is_guest: bool) {
        self.peer_gone(&peer);
        self.guests.extend(is_guest.then_some(peer));
        self.give_away(cx, to);
    }

    pub(crate) fn peer_gone(&mut self, peer: &NodeId) {
        self.guests.retain(|guest| guest != peer);
        self.near.take_if(|near| near == peer);
    }

    /// Continues the search for a near hub, and keeps this device within its bound.
    pub(crate) fn review(
        &mut self,
        cx: &mut Context,
        to: (SpaceId, &Links),
        round_trip: impl Fn(&NodeId) -> Option<Duration>,
    ) {
        self.give_away(cx, to);
        if let Some(former) = self.near.take_if(|near| !self.share.others.contains(near)) {
            send(cx, to, former, Census::Guest(false));
        }
        if self.near.is_some() || self.trial.as_ref().is_some_and(|(_, until)| cx.now < *until) {
            return;
        }
        let (tried, _) = self.trial.take().unwrap_or_default();
        // A hub that is not measured yet may be the near one.
        let own = self.share.hubs.iter().map(&round_trip).min().flatten();
        let Some(limit) = own.and_then(|own| own.checked_sub(FARTHER_BY)) else { return };
        let is_near = |hub: &&NodeId| {
            self.share.others.contains(hub)
                && to.1.get(hub).is_some_and(|link| link.can(ABILITY_TEAM))
                && round_trip(hub).is_some_and(|time| time <= limit)
        };
        if let Some(near) = tried.iter().find(is_near).copied() {
            // The others are still of use if this one has no room.
            tried.iter().filter(is_near).for_each(|hub| _ = self.tried.remove(hub));
            self.tried.insert(near);
            self.near = Some(near);
            send(cx, to, near, Census::Guest(true));
        } else {
            self.begin_trial(cx.now);
        }
    }

    fn begin_trial(&mut self, now: Duration) {
        if self.round_at <= now {
            self.tried.clear();
            self.round_at = now + ROUND.1;
        }
        let untried = self.share.others.iter().take(ROUND.0).filter(|hub| !self.tried.contains(hub));
        let hubs: Vec<NodeId> = untried.take(TRIAL.0).copied().collect();
        self.tried.extend(&hubs);
        self.trial = (!hubs.is_empty()).then_some((hubs, now + TRIAL.1));
    }

    fn give_away(&mut self, cx: &mut Context, to: (SpaceId, &Links)) {
        let own = self.share.devices.iter().filter(|it| to.1.contains_key(it) && !self.guests.contains(it));
        let room = self.share.bound.saturating_sub(own.count()).min(self.guests.len());
        for guest in self.guests.split_off(room) {
            send(cx, to, guest, Census::Guest(false));
        }
    }
}
