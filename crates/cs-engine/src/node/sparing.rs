//! Ends sessions between devices of a large space that neither of them needs (NODE-39).
//!
//! Only a device itself knows which sessions it needs. So each side states in its hello that the
//! session is *spare*, which means not needed. The session ends when both have stated that. Older
//! nodes never state it, and keep their sessions.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_identity::NodeId;

use crate::node::Node;
use crate::replica::replication::hierarchy::Surroundings;
use crate::replica::replication::regions::FARTHER_BY;

/// How often neighbours are chosen in large spaces.
const INTERVAL: Duration = Duration::from_secs(3);

/// A session is spare if it was not needed for this time.
const UNUSED: Duration = Duration::from_secs(30);

/// Which of the two sides still need a session.
#[derive(Debug, Default)]
pub(crate) struct Need {
    unused_since: Option<Duration>,
    pub(crate) is_spare_here: bool,
    pub(crate) is_spare_there: bool,
}

impl Node {
    /// Orders the devices of all spaces again, after their members changed.
    pub(crate) fn order_neighbours(&mut self) {
        for space in self.spaces.values_mut() {
            space.neighbours.order(&self.cx, &space.replica, space.paused);
            space.census.set_devices(self.cx.now, &space.neighbours.devices);
        }
        self.find_distant();
        // A planned round is not cancelled when a space becomes small. That round marks the
        // sessions as needed again.
        if self.has_large_space() {
            self.neighbours_at.get_or_insert(self.cx.now + INTERVAL);
        }
    }

    /// Keeps a device that was offline from dialling everybody at once.
    pub(crate) fn restart_neighbours(&mut self) {
        self.spaces.values_mut().for_each(|space| space.neighbours.restart(&self.cx));
        self.find_distant();
    }

    pub(crate) fn on_neighbours_timeout(&mut self) {
        let now = self.cx.now;
        if self.neighbours_at.take_if(|at| *at <= now).is_none() {
            return;
        }
        self.neighbours_at = self.has_large_space().then_some(now + INTERVAL);
        if self.serving.is_due(now) {
            self.mind_role();
        }
        let serving = self.serving.hubs(self.cx.me, &self.discovery);
        let public = BTreeSet::from_iter(self.discovery.hubs.answering());
        let around = Surroundings { serving: &serving, public: &public, lan: &self.discovery.lan };
        for space in self.spaces.values_mut() {
            let parent = space.neighbours.hierarchy.parent;
            let is_transferring = space.files.paths.under_way() > 0;
            let round_trip = |id: &NodeId| self.network.round_trip(self.peers.get(id)?.session);
            space.neighbours.judge_trial(&mut self.cx, is_transferring, round_trip);
            space.neighbours.hierarchy.regions.review(&mut self.cx, (space.id, &space.links), round_trip);
            space.choose_neighbours(&mut self.cx, &around);
            if parent != space.neighbours.hierarchy.parent {
                self.health_totals.place_soon(now);
            }
        }
        let returned = self.spaces.values_mut().flat_map(|space| space.census.roster.returned.drain(..));
        returned.for_each(|device| self.discovery.returned(&device));
        let largest = self.spaces.values().map(|space| &space.neighbours).max_by_key(|it| it.devices.len());
        let share = largest.filter(|it| it.is_large()).map(|it| it.hierarchy.hubs().collect());
        let share = share.map(|share| self.with_near_server(share));
        self.discovery.set_share(&mut self.cx, share);
        let changed = self.spaces.values_mut().map(|space| std::mem::take(&mut space.neighbours.is_changed));
        if changed.fold(std::mem::take(&mut self.health_totals.has_new_devices), |any, it| any | it) {
            self.find_distant();
        }
        let peers: Vec<NodeId> = self.peers.keys().copied().collect();
        peers.into_iter().for_each(|peer| self.review_session(peer));
    }

    /// Puts the nearest public hub before those of the share, if they are in other regions (NODE-153).
    fn with_near_server(&self, mut share: Vec<NodeId>) -> Vec<NodeId> {
        let public = self.discovery.hubs.answering();
        let own =
            share.iter().filter(|hub| public.contains(hub)).filter_map(|hub| self.round_trip(hub)).min();
        let is_near = |hub: &&NodeId| self.round_trip(hub).is_some_and(|time| Some(time + FARTHER_BY) <= own);
        share.splice(..0, public.first().filter(is_near).copied());
        share
    }

    pub(super) fn has_large_space(&self) -> bool {
        self.spaces.values().any(|space| space.neighbours.is_large())
    }

    /// Finds the members that are not neighbours in any common space, and are not this person's
    /// devices, or managers that must learn of an invitation.
    pub(super) fn find_distant(&mut self) {
        let running = || self.spaces.values().filter(|space| !space.paused);
        let mut distant: BTreeSet<NodeId> =
            running().flat_map(|space| &space.neighbours.distant).copied().collect();
        distant.retain(|id| {
            !self.health_totals.own_devices.contains(id)
                && !self.introductions.managers.audience.contains(id)
                && running().all(|space| {
                    space.neighbours.distant.contains(id) || !space.replica.members.is_member(id)
                })
        });
        self.discovery.set_distant(distant);
    }

    fn review_session(&mut self, id: NodeId) {
        let now = self.cx.now;
        // A hub for strangers has no say: it never needs a session.
        let is_public_hub = self.neighbours_at.is_some()
            && !self.discovery.wanted().contains(&id)
            && self.discovery.hubs.is_serving(&id)
            && self.spaces.values().all(|space| !space.links.contains_key(&id));
        let is_needed = !(is_public_hub || self.discovery.distant().contains(&id))
            || !self.joins.is_empty()
            || !self.recoveries.is_empty()
            || self.discovery.hubs.homes().any(|hub| hub.id == id);
        let since = now.saturating_sub(INTERVAL);
        let is_receiving =
            self.spaces.values().any(|space| space.files.transfers.fetch.is_source(&id, since));
        let Some(peer) = self.peers.get_mut(&id) else { return };
        let need = &mut peer.need;
        need.unused_since = (!is_needed).then(|| need.unused_since.unwrap_or(now));
        let is_spare = need.unused_since.is_some_and(|since| since + UNUSED <= now)
            && (need.is_spare_here || !is_receiving);
        if is_spare && (need.is_spare_there || is_public_hub) {
            self.cx.outbox.close(peer.session);
        } else if std::mem::replace(&mut need.is_spare_here, is_spare) != is_spare {
            self.say_hello(id);
        }
    }
}
