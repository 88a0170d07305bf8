//! The place of this device in a large space: its hubs, and its parent in the tree of all devices (NODE-117).
//!
//! All devices rank each other alike: hubs first, then by ID. A parent ranks before its child, so the
//! tree has no cycle, and the first running device is its root. A device takes as its parent
//!
//! 1. one of the two hubs that [`divide`] gives it, or a nearer one (`regions`), or else
//! 2. the first of its neighbours on the rings, or else
//! 3. an *elder*: the device at half its own place in the ranking, or the next one that answers.
//!
//! Only elders cost a further session, and no device is the first elder of more than two. In the same way,
//! a device has a session with an earlier device of its local network, through which it gets content.

use std::collections::BTreeSet;

use cs_identity::NodeId;
use cs_shard::divide;

use crate::replica::replication::neighbours::Search;
use crate::replica::replication::regions::{Regions, Share};

/// How many hubs each device has.
pub(crate) const HUBS: usize = 2;

/// The most devices of one member that is a hub.
const CAPACITY: usize = 64;

/// What the node knows beyond one space.
#[derive(Debug)]
pub(crate) struct Surroundings<'a> {
    /// The connected members that serve as hubs, and this device if it does.
    pub(crate) serving: &'a BTreeSet<NodeId>,
    /// The hubs for strangers that answer.
    pub(crate) public: &'a BTreeSet<NodeId>,
    /// The devices that have announced themselves in the local network.
    pub(crate) lan: &'a BTreeSet<NodeId>,
}

/// What the lists of a [`Hierarchy`] were computed from.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Known {
    pub(super) hubs: BTreeSet<NodeId>,
    pub(super) public: BTreeSet<NodeId>,
    pub(super) lan: BTreeSet<NodeId>,
    /// The devices whose version cannot be a parent.
    pub(super) older: BTreeSet<NodeId>,
}

#[derive(Debug, Default)]
pub(crate) struct Hierarchy {
    known: Option<Known>,
    /// The members that are this device's hubs.
    pub(crate) regions: Regions,
    /// The hubs for strangers that are this device's.
    public: Vec<NodeId>,
    pub(super) elders: Search,
    lan_elders: Search,
    pub(crate) parent: Option<NodeId>,
}

impl Hierarchy {
    pub(super) fn devices_changed(&mut self) {
        self.known = None;
    }

    /// Computes the hubs and elders of `me`, if anything has changed. `devices` has all, ascending.
    pub(super) fn rank(&mut self, me: NodeId, devices: &[NodeId], known: Known) {
        if self.known.as_ref() == Some(&known) {
            return;
        }
        let (hubs, others): (Vec<NodeId>, Vec<NodeId>) =
            devices.iter().partition(|it| known.hubs.contains(it));
        self.regions.share = share(me, &others, &hubs);
        let public = Vec::from_iter(known.public.iter().copied());
        self.public = divide(devices, &public, HUBS, usize::MAX).remove(&me).unwrap_or_default();
        let ranking = hubs.into_iter().chain(others).filter(|it| !known.older.contains(it));
        self.elders.order = elders(me, ranking);
        self.lan_elders.order =
            elders(me, devices.iter().copied().filter(|it| *it == me || known.lan.contains(it)));
        self.known = Some(known);
    }

    /// Chooses the parent among the devices that `can_lead`. `neighbours` are those on the rings.
    pub(super) fn choose(
        &mut self,
        me: NodeId,
        neighbours: &[NodeId],
        around: &Surroundings<'_>,
        can_lead: impl Fn(&NodeId) -> bool,
    ) {
        // Only a device's own word counts here. Hearsay could make two devices follow each other for ever.
        let rank = |id: &NodeId| (!around.serving.contains(id), *id);
        let is_before = |id: &NodeId| can_lead(id) && rank(id) < rank(&me);
        let hub = self.regions.hubs().copied().find(is_before);
        let at_hand = hub.or_else(|| neighbours.iter().copied().filter(is_before).min_by_key(rank));
        self.parent = self.elders.unless(at_hand, is_before);
        let near = neighbours.iter().copied().find(|it| *it < me && around.lan.contains(it) && can_lead(it));
        self.lan_elders.unless(near, &can_lead);
    }

    /// Returns the hubs of this device, the members first.
    pub(crate) fn hubs(&self) -> impl Iterator<Item = NodeId> {
        self.regions.hubs().chain(&self.public).copied()
    }

    pub(super) fn dialled(&self) -> impl Iterator<Item = &NodeId> {
        let hubs = self.regions.hubs().chain(self.regions.on_trial());
        hubs.chain(self.elders.dialled()).chain(self.lan_elders.dialled())
    }
}

/// Divides the devices that are no hubs, and returns the part that concerns `me`.
fn share(me: NodeId, devices: &[NodeId], hubs: &[NodeId]) -> Share {
    let mut division = divide(devices, hubs, HUBS, CAPACITY);
    let Some(own) = division.remove(&me) else {
        let places = HUBS.min(hubs.len()) * devices.len();
        let bound = (places * 13 / 10 / hubs.len().max(1)).min(CAPACITY);
        let devices = division.into_iter().filter(|(_, hubs)| hubs.contains(&me)).map(|(id, _)| id).collect();
        return Share { devices, bound, ..Share::default() };
    };
    let mut others = Vec::from_iter(hubs.iter().copied().filter(|hub| !own.contains(hub)));
    others.sort_by_cached_key(|hub| *blake3::keyed_hash(me.as_bytes(), hub.as_bytes()).as_bytes());
    Share { hubs: own, others, ..Share::default() }
}

/// Returns the devices before `me` in a ranking, in the order in which they are tried: from half of its
/// place down to the first, and then the others.
fn elders(me: NodeId, ranking: impl Iterator<Item = NodeId>) -> Vec<NodeId> {
    let mut before: Vec<NodeId> = ranking.take_while(|it| *it != me).collect();
    let half = before.len().div_ceil(2);
    before[..half].reverse();
    before
}
