//! Chooses the devices of a large space with which this device keeps a session (NODE-39).
//!
//! In a small space, every device is connected to every other. In a large one, that would cost
//! traffic that grows with the square of the number of devices. There a device has *neighbours*: the next
//! device that answers, on each of three rings. A ring orders all devices by a hash. One ring is enough to
//! connect all running devices. Three rings keep the number of hops low. `hierarchy` adds hubs and a parent.
//!
//! On the last ring, the nearer of the next two devices is the neighbour. A *trial* connects both
//! once a day, while no file is being transferred, and compares their round trips. So at most two
//! devices choose the same neighbour on that ring.
//!
//! Some devices that were skipped because they did not answer are still dialled, so that parts of the
//! space that were cut off join again. Keepers and the other devices of the same person are dialled
//! too. All other devices are *distant*: they are not dialled. A distant device that has
//! content which no neighbour has is found by `files::search`.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_identity::NodeId;
use cs_proto::wire::ABILITY_CENSUS;

use crate::base::context::Context;
use crate::base::troubles::Improved;
use crate::replica::Replica;
use crate::replica::replication::Links;
use crate::replica::replication::census::is_counted;
use crate::replica::replication::hierarchy::{Hierarchy, Known, Surroundings};
use crate::replica::replication::roster::Roster;
use crate::replica::replication::seen::Seen;

/// A space with more devices than this is large.
const SMALL: usize = 16;

const RINGS: u8 = 3;

/// The most devices that a search adds in one step. So a device that is alone does not dial all at once.
const STRIDE: usize = 4;

/// Of the devices that a search has tried, it goes on dialling the first ones and the latest ones.
const KEPT: usize = 8;
const LATEST: usize = 6 * STRIDE;

/// The time until the first trial, and between two trials.
const FIRST_TRIAL_AFTER: Duration = Duration::from_secs(15 * 60);
const TRIAL_INTERVAL: Duration = Duration::from_secs(24 * 60 * 60);

/// The length of a trial. The transport reports round trips once a minute.
const TRIAL_FOR: Duration = Duration::from_secs(90);

/// To replace a neighbour, a device must shorten the round trip by at least this much, and by at
/// least a quarter.
const LEAST_GAIN: Duration = Duration::from_millis(5);

/// The choice of neighbours. Empty in a small space.
#[derive(Debug, Default)]
pub(crate) struct Neighbours {
    /// All devices, this one too, in ascending order.
    pub(crate) devices: Vec<NodeId>,
    /// One search for each ring.
    searches: Vec<Search>,
    pub(crate) hierarchy: Hierarchy,
    dialled: BTreeSet<NodeId>,
    pub(crate) distant: BTreeSet<NodeId>,
    /// Whether `distant` has changed since the node last took it.
    pub(crate) is_changed: bool,
    /// Devices that are dialled for their content.
    holders: Vec<NodeId>,
    /// When the present or the next trial begins.
    trial_at: Option<Duration>,
    /// The device that a trial found to be the nearer one.
    nearer: Option<NodeId>,
}

/// A search along a list of devices for the first one that answers.
#[derive(Debug, Default)]
pub(super) struct Search {
    pub(super) order: Vec<NodeId>,
    /// How many devices at the start of `order` were tried.
    reach: usize,
    has_found: bool,
}

impl Search {
    /// Returns the first connected device among those that were tried. If none is connected, the search
    /// tries up to [`STRIDE`] further devices.
    fn step(&mut self, is_connected: impl Fn(&NodeId) -> bool) -> Option<NodeId> {
        let found = self.order.iter().take(self.reach).position(is_connected);
        let further = self.reach + self.reach.clamp(1, STRIDE);
        self.reach = found.map_or(further.min(self.order.len()), |at| at + 1);
        self.has_found = found.is_some();
        found.map(|at| self.order[at])
    }

    /// Begins again if it has found nobody.
    pub(super) fn restart(&mut self) {
        if !self.has_found {
            self.reach = self.reach.min(STRIDE);
        }
    }

    /// Rests if there is a device `at_hand`, and takes a step otherwise. Returns either device.
    pub(super) fn unless(
        &mut self,
        at_hand: Option<NodeId>,
        is_connected: impl Fn(&NodeId) -> bool,
    ) -> Option<NodeId> {
        at_hand.inspect(|_| self.reach = 0).or_else(|| self.step(is_connected))
    }

    pub(super) fn dialled(&self) -> impl Iterator<Item = &NodeId> {
        let tried = self.order.iter().take(self.reach).enumerate();
        tried.filter(|(at, _)| *at < KEPT || at + LATEST >= self.reach).map(|(_, id)| id)
    }
}

impl Neighbours {
    pub(crate) fn is_large(&self) -> bool {
        !self.searches.is_empty()
    }

    /// Returns the two devices of a trial, the present neighbour first.
    fn rivals(&mut self) -> Option<&mut [NodeId; 2]> {
        self.searches.last_mut()?.order.first_chunk_mut()
    }

    fn prefer_nearer(&mut self) {
        let nearer = self.nearer;
        if let Some(rivals) = self.rivals().filter(|[_, other]| Some(*other) == nearer) {
            rivals.reverse();
        }
    }

    /// Orders the devices again, after the members changed.
    pub(crate) fn order(&mut self, cx: &Context, replica: &Replica, is_paused: bool) {
        let others: Vec<NodeId> = replica.members.other_devices().collect();
        if others.len() < SMALL || is_paused {
            *self = Self::default();
            return;
        }
        let mut devices = [&others[..], &[cx.me]].concat();
        devices.sort_unstable();
        if devices == self.devices {
            return;
        }
        self.devices = devices;
        self.hierarchy.devices_changed();
        let orders = (0..RINGS).map(|number| ring(number, &cx.me, &others));
        let mut reaches = std::mem::take(&mut self.searches).into_iter().map(|search| search.reach);
        self.searches = orders
            .map(|order| Search { order, reach: reaches.next().unwrap_or(1), has_found: false })
            .collect();
        self.prefer_nearer();
        self.trial_at.get_or_insert(cx.now + FIRST_TRIAL_AFTER);
        self.dialled.clear();
        self.find_distant(cx);
    }

    /// Ranks the devices by what is known of them now.
    pub(crate) fn rank(&mut self, cx: &Context, roster: &Roster, seen: &Seen, around: &Surroundings<'_>) {
        let is_hub = around.serving.contains(&cx.me);
        let known = Known {
            hubs: roster.hubs(cx.now).filter(|hub| *hub != cx.me).chain(is_hub.then_some(cx.me)).collect(),
            public: around.public.clone(),
            lan: around.lan.clone(),
            older: seen.without(ABILITY_CENSUS).collect(),
        };
        self.hierarchy.rank(cx.me, &self.devices, known);
    }

    /// Continues the searches. Devices had a few seconds to answer since the last call.
    /// `holders` are dialled too.
    pub(crate) fn choose(
        &mut self,
        cx: &Context,
        (replica, links): (&Replica, &Links),
        around: &Surroundings<'_>,
        holders: Vec<NodeId>,
    ) {
        let is_connected = |id: &NodeId| {
            links.get(id).is_some_and(|link| link.theirs.is_some() && replica.scope.is_within(link))
        };
        let found: Vec<_> = self.searches.iter_mut().filter_map(|search| search.step(is_connected)).collect();
        let can_lead =
            |id: &NodeId| links.get(id).is_some_and(|link| link.theirs.is_some() && is_counted(link));
        self.hierarchy.choose(cx.me, &found, around, can_lead);
        self.holders = holders;
        self.find_distant(cx);
    }

    /// Begins the vain searches again, after a sign that this device was the one that was away.
    pub(crate) fn restart(&mut self, cx: &Context) {
        self.searches.iter_mut().for_each(Search::restart);
        self.hierarchy.elders.restart();
        self.find_distant(cx);
    }

    /// Ends a trial that has lasted long enough. The other device replaces the neighbour only if it
    /// is nearer.
    pub(crate) fn judge_trial(
        &mut self,
        cx: &mut Context,
        is_transferring: bool,
        round_trip: impl Fn(&NodeId) -> Option<Duration>,
    ) {
        let Some(at) = self.trial_at.as_mut().filter(|at| **at <= cx.now) else { return };
        if is_transferring {
            // Transfers lengthen round trips.
            *at = cx.now + FIRST_TRIAL_AFTER;
        } else if *at + TRIAL_FOR <= cx.now {
            *at = cx.now + TRIAL_INTERVAL;
            let Some(&mut [present, other]) = self.rivals() else { return };
            let (Some(before), Some(after)) = (round_trip(&present), round_trip(&other)) else { return };
            let is_nearer = after + LEAST_GAIN.max(before / 4) <= before;
            self.nearer = Some(if is_nearer { other } else { present });
            self.prefer_nearer();
            let what = if is_nearer { Improved::Neighbour } else { Improved::NeighbourUndone };
            cx.tried(what, before.as_millis() as u64, after.as_millis() as u64);
        }
    }

    fn find_distant(&mut self, cx: &Context) {
        let is_trial = self.trial_at.is_some_and(|at| at <= cx.now);
        let rivals = self.rivals().filter(|_| is_trial).copied();
        let on_rings = self.searches.iter().flat_map(Search::dialled).chain(rivals.iter().flatten());
        let dialled: BTreeSet<NodeId> =
            on_rings.chain(self.hierarchy.dialled()).chain(&self.holders).copied().collect();
        if dialled != self.dialled {
            let is_distant = |id: &NodeId| *id != cx.me && !dialled.contains(id);
            self.distant = self.devices.iter().copied().filter(is_distant).collect();
            (self.dialled, self.is_changed) = (dialled, true);
        }
    }

    /// Returns the other devices that are connected, or that this device dials.
    pub(crate) fn devices_in_sight(&self, replica: &Replica, links: &Links) -> impl Iterator<Item = NodeId> {
        replica.members.other_devices().filter(|id| !self.is_out_of_sight(links, id))
    }

    /// Whether a device is distant and not connected. Only the census then tells about it.
    pub(crate) fn is_out_of_sight(&self, links: &Links, device: &NodeId) -> bool {
        self.distant.contains(device) && !links.contains_key(device)
    }
}

/// Returns the other devices in the order in which they follow `me` on a ring.
fn ring(number: u8, me: &NodeId, others: &[NodeId]) -> Vec<NodeId> {
    let hasher = blake3::Hasher::new_derive_key("cosync 2026 ring of devices");
    let place =
        |id: &NodeId| <[u8; 32]>::from(hasher.clone().update(&[number]).update(id.as_bytes()).finalize());
    let (mut order, own) = (others.to_vec(), place(me));
    order.sort_by_cached_key(|id| {
        let place = place(id);
        (place < own, place)
    });
    order
}
