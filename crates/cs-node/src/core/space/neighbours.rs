//! Chooses the devices of a large space with which this device keeps a session (NODE-39).
//!
//! In a small space, every device is connected to every other. In a large one, that would cost
//! traffic that grows with the square of the number of devices. There a device has *neighbours*:
//!
//! - The next device that answers, on each of three rings. A ring orders all devices by a hash. One
//!   ring is enough to connect all running devices. Three rings keep the number of hops low.
//! - The *anchor*: the first device that answers, with managers first. All devices choose the same
//!   one. So one manager sees every member, and adds up their health.
//!
//! Devices that were skipped because they did not answer are still dialled, so parts of the space
//! that were cut off join again. All other devices are *distant*. No device is distant while
//! content is missing that no neighbour has.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_identity::{NodeId, Rights};

use crate::core::context::Context;
use crate::core::space::Space;

/// A space with more devices than this is large.
const SMALL: usize = 16;

const RINGS: u8 = 3;

/// How long neighbours have to get content for this device, before it asks all devices.
const PATIENCE: Duration = Duration::from_secs(10);

/// The choice of neighbours. Empty in a small space.
#[derive(Debug, Default)]
pub(crate) struct Neighbours {
    /// The search for the anchor, followed by one search for each ring.
    searches: Vec<Search>,
    pub(crate) distant: BTreeSet<NodeId>,
    pub(crate) anchor: Option<NodeId>,
    /// Since when content is missing that no connected device has.
    lacks_since: Option<Duration>,

    /// Whether a command has failed for which distant devices could have helped.
    pub(crate) needs_all: bool,
}

/// A search for the first device in a list that answers.
#[derive(Debug, Default)]
struct Search {
    order: Vec<NodeId>,
    /// How many of them are dialled.
    reach: usize,
}

impl Search {
    /// Returns the first dialled device that is connected. Without one, twice as many are dialled.
    fn step(&mut self, is_connected: impl Fn(&NodeId) -> bool) -> Option<NodeId> {
        let found = self.dialled().position(is_connected);
        self.reach = found.map_or((self.reach * 2).max(1).min(self.order.len()), |at| at + 1);
        found.map(|at| self.order[at])
    }

    fn dialled(&self) -> impl Iterator<Item = &NodeId> {
        self.order.iter().take(self.reach)
    }
}

impl Neighbours {
    pub(crate) fn is_large(&self) -> bool {
        !self.searches.is_empty()
    }
}

/// Returns the other devices in the order in which they follow `me` on a ring.
fn ring(number: u8, me: &NodeId, others: &[NodeId]) -> Vec<NodeId> {
    let place = |id: &NodeId| {
        blake3::derive_key("cosync 2026 ring of devices", &[&[number][..], id.as_bytes()].concat())
    };
    let (mut order, own) = (others.to_vec(), place(me));
    order.sort_by_cached_key(|id| (place(id) < own, place(id)));
    order
}

impl Space {
    /// Orders the devices again, after the members changed.
    pub(crate) fn order_neighbours(&mut self, cx: &Context) {
        let others: Vec<NodeId> = self.other_devices().collect();
        if others.len() < SMALL || self.paused {
            self.neighbours = Neighbours::default();
            return;
        }
        let rank = |id: &NodeId| (!self.rights_of(cx, id).contains(Rights::MANAGE), *id);
        let own = rank(&cx.me);
        let mut anchors: Vec<NodeId> = others.iter().copied().filter(|id| rank(id) < own).collect();
        anchors.sort_by_cached_key(rank);
        let orders = std::iter::once(anchors).chain((0..RINGS).map(|number| ring(number, &cx.me, &others)));
        let mut reaches =
            std::mem::take(&mut self.neighbours.searches).into_iter().map(|search| search.reach);
        self.neighbours.searches =
            orders.map(|order| Search { order, reach: reaches.next().unwrap_or(1) }).collect();
        self.find_distant(cx.now);
    }

    /// Continues the searches. Devices had a few seconds to answer since the last call.
    pub(crate) fn choose_neighbours(&mut self, cx: &Context) {
        let is_connected = |id: &NodeId| {
            self.links.get(id).is_some_and(|link| link.theirs.is_some() && self.scope.is_within(link))
        };
        let found: Vec<_> =
            self.neighbours.searches.iter_mut().map(|search| search.step(is_connected)).collect();
        self.neighbours.anchor = found.first().map(|anchor| anchor.unwrap_or(cx.me));
        if std::mem::take(&mut self.neighbours.needs_all) || self.merging.has_lost_question() {
            // A user is waiting, so all devices are dialled at once.
            self.neighbours.lacks_since = Some(Duration::ZERO);
        } else if self.files.stranded.is_empty() {
            self.neighbours.lacks_since = None;
        } else {
            self.neighbours.lacks_since.get_or_insert(cx.now);
        }
        self.find_distant(cx.now);
    }

    fn find_distant(&mut self, now: Duration) {
        let Neighbours { searches, distant, lacks_since, .. } = &mut self.neighbours;
        let needs_all = lacks_since.is_some_and(|since| since + PATIENCE <= now);
        let all = searches.last().filter(|_| !needs_all).into_iter().flat_map(|ring| &ring.order);
        *distant = all.copied().collect();
        searches.iter().flat_map(Search::dialled).for_each(|id| _ = distant.remove(id));
    }

    /// Returns the other devices that are connected, or would be if they ran.
    pub(crate) fn devices_in_sight(&self) -> impl Iterator<Item = NodeId> {
        self.other_devices().filter(|id| !self.is_out_of_sight(id))
    }

    /// Whether this device knows nothing recent about another one, since it does not dial it.
    pub(crate) fn is_out_of_sight(&self, device: &NodeId) -> bool {
        self.neighbours.distant.contains(device) && !self.links.contains_key(device)
    }
}
