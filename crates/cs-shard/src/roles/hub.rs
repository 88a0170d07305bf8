//! How a hub serves its leaves: it answers probes, chooses new hubs, and asks leaves to test
//! whether other leaves are reachable (SHARD-23, SHARD-24).
//!
//! The numbers here are the defaults of `RolesConfig`. A hub attaches up to 200 leaves. Between 200
//! and 400, it attaches only leaves with fewer than two other hubs. Above 200 it also drops leaves
//! that have two other hubs, unless this hub is their *home* (their parent in the tree). It
//! attaches only nodes of lower levels. It forgets leaves that were silent for 75 s, which is 2.5
//! probe intervals.
//!
//! Every 4 min, a hub with more than 150 leaves compares itself with the hubs within 25 ms. Let m
//! be the number of new hubs that they need together, to have 105 leaves each. If c of these hubs
//! have more than 150 leaves, each of them chooses a new hub with a probability of m / c. So they
//! choose about m new hubs in total.
//!
//! The new hub is an eligible leaf (see `standing`). It has been attached for 20 min, and has sent
//! at least 80 % of its probes. It comes from the zone with the most leaves per hub, counting the
//! new hub. So many leaves are near it, and can attach to it while their hubs stay in distinct
//! zones.

use core::time::Duration;
use std::collections::BTreeMap;

use cs_identity::NodeId;
use rand::RngExt;

use super::hubs::Known;
use super::message::{Attach, Hint, Probe, Reply, RolesFault, RolesMessage};
use super::{Role, Roles, RolesEvent};
use crate::member::{Subnet, Zone};

/// The number of leaves that try to reach (*dial*) a leaf that wants to become a hub, the
/// *candidate*.
const DIALLERS: usize = 5;
/// A hub accepts at most one candidate in this time, and a leaf dials at most one. This limits the
/// packets that a candidate can cause.
const DIAL_INTERVAL: Duration = Duration::from_secs(5);
/// A leaf is forgotten after this many probe intervals without a probe.
const SILENT_AFTER: f64 = 2.5;

/// A node that is attached to this hub.
#[derive(Debug)]
pub(crate) struct Leaf {
    attach: Attach,
    pub(crate) level: u8,
    zone: Zone,
    subnet: Subnet,
    since: Duration,
    heard_at: Duration,
    heard: u32,
    is_eligible: bool,
    /// When the hub last invited it.
    invited_at: Option<Duration>,
}

impl Roles {
    /// Answers a probe. If the sender asks to be attached and there is room, attaches it
    /// (SHARD-23).
    pub(crate) fn serve(&mut self, from: NodeId, subnet: Subnet, probe: &Probe) {
        let is_accepted = probe.attach > Attach::None && self.accepts(&from, probe);
        if is_accepted {
            self.keep_leaf(from, subnet, probe);
        } else {
            self.forget_leaf(&from);
        }
        if probe.level > 0 {
            self.hear_of(Hint { id: from, zone: probe.zone });
        }
        let level = if self.standing.role == Role::Hub { self.level() } else { 0 };
        let names = probe.wants_hubs && level > 0;
        let hubs =
            if names { self.hubs.hints(&from, self.config.capacity, &mut self.rng) } else { Vec::new() };
        let is_hub = probe.level > 0;
        let others = |id: Option<NodeId>| id.filter(|id| names && is_hub && *id != from && *id != self.me);
        let reply = Reply {
            nonce: probe.nonce,
            level,
            is_accepted,
            leaves: self.leaves().min(usize::from(u16::MAX)) as u16,
            zone: self.config.zone,
            hubs,
            lead: others(self.home),
            root: others(self.root),
        };
        self.send(from, &RolesMessage::Reply(reply));
        self.probe_back(from);
    }

    /// Probes a hub that sent a probe, unless this node has reached it before. Only hubs that were
    /// reached are named to others (SHARD-22).
    fn probe_back(&mut self, from: NodeId) {
        let is_new = self.hubs.find(&from).is_some_and(|known| known.rtt.is_none());
        if self.standing.role == Role::Hub && is_new && !self.is_asked(&from) {
            self.probe(from, self.attach_to(&from), false);
        }
    }

    /// Whether the sender may be attached. It must be on a lower level, so that the tree has no
    /// cycles. A leaf with fewer than two other hubs is accepted up to `emergency_capacity`.
    fn accepts(&self, from: &NodeId, probe: &Probe) -> bool {
        if self.standing.role == Role::Leaf || probe.level >= self.level() {
            return false;
        }
        let is_held = self.leaves.contains_key(from);
        let most = if probe.is_needy { self.config.emergency_capacity } else { self.config.capacity };
        let others = self.leaves().saturating_sub(usize::from(is_held));
        probe.level > 0 || (is_held && probe.attach == Attach::Home) || others < most
    }

    fn keep_leaf(&mut self, from: NodeId, subnet: Subnet, probe: &Probe) {
        let now = self.now;
        let was_leaf = self.leaves.get(&from).is_some_and(|leaf| leaf.level == 0);
        self.leaf_count = self.leaf_count + usize::from(probe.level == 0) - usize::from(was_leaf);
        let leaf = self.leaves.entry(from).or_insert(Leaf {
            attach: Attach::None,
            level: probe.level,
            zone: probe.zone,
            subnet,
            since: now,
            heard_at: now,
            heard: 0,
            is_eligible: false,
            invited_at: None,
        });
        let was = (leaf.attach == Attach::Home).then_some(leaf.level);
        leaf.heard += 1;
        (leaf.attach, leaf.level, leaf.zone, leaf.subnet) = (probe.attach, probe.level, probe.zone, subnet);
        (leaf.heard_at, leaf.is_eligible) = (now, probe.is_eligible && probe.level == 0);
        let is = (probe.attach == Attach::Home).then_some(probe.level);
        match is {
            _ if is == was => {}
            Some(level) => self.event(RolesEvent::Child { id: from, level }),
            None => self.event(RolesEvent::ChildGone { id: from }),
        }
    }

    pub(crate) fn forget_leaf(&mut self, id: &NodeId) {
        let Some(leaf) = self.leaves.remove(id) else { return };
        self.leaf_count -= usize::from(leaf.level == 0);
        if leaf.attach == Attach::Home {
            self.event(RolesEvent::ChildGone { id: *id });
        }
    }

    pub(crate) fn forget_silent_leaves(&mut self) {
        let limit = self.config.probe_interval.mul_f64(SILENT_AFTER);
        let is_silent = |leaf: &Leaf| leaf.heard_at + limit <= self.now;
        let silent: Vec<NodeId> =
            self.leaves.iter().filter(|(_, leaf)| is_silent(leaf)).map(|(id, _)| *id).collect();
        silent.iter().for_each(|id| self.forget_leaf(id));
    }

    /// If this hub has too many leaves, invites one of them to become a hub. The module
    /// documentation explains how it chooses (SHARD-24).
    pub(crate) fn draw(&mut self) {
        if self.leaves() <= self.config.split_at || self.now < self.invite_at {
            return;
        }
        self.invite_at = self.now + self.config.settle_interval.mul_f64(self.rng.random_range(0.8..1.2));
        if !self.is_my_turn() {
            return;
        }
        let crowd = self.crowds();
        let fit: Vec<(usize, NodeId)> = self
            .leaves
            .iter()
            .filter(|(_, leaf)| leaf.is_eligible && self.is_proven(leaf))
            .map(|(id, leaf)| (crowd.get(&leaf.zone).copied().unwrap_or(0), *id))
            .collect();
        let Some(most) = fit.iter().map(|(crowd, _)| *crowd).max() else { return };
        let urn: Vec<NodeId> =
            fit.into_iter().filter(|(crowd, _)| *crowd == most).map(|(_, id)| id).collect();
        let drawn = urn[self.rng.random_range(0..urn.len())];
        if let Some(leaf) = self.leaves.get_mut(&drawn) {
            leaf.invited_at = Some(self.now);
        }
        self.counters.invited += 1;
        self.send(drawn, &RolesMessage::Invite);
    }

    /// Returns for each zone: 1,000 * (this hub's leaves in the zone) / (hubs in the zone + 1).
    fn crowds(&self) -> BTreeMap<Zone, usize> {
        let mut hubs: BTreeMap<Zone, usize> = BTreeMap::from([(self.config.zone, 1)]);
        let reached = self.hubs.iter().filter(|(_, known)| known.level > 0 && known.rtt.is_some());
        reached.for_each(|(_, known)| *hubs.entry(known.zone).or_default() += 1);
        let mut crowds = BTreeMap::new();
        self.leaves.values().for_each(|leaf| *crowds.entry(leaf.zone).or_default() += 1000);
        crowds.iter_mut().for_each(|(zone, crowd)| *crowd /= 1 + hubs.get(zone).copied().unwrap_or(0));
        crowds
    }

    /// Whether this hub invites a leaf now. The region needs new hubs until each hub has the mean
    /// of `merge_at` and `split_at` leaves. Each hub with too many leaves decides at random, so
    /// that together they invite about that many.
    fn is_my_turn(&mut self) -> bool {
        let fair = (self.config.merge_at + self.config.split_at).div_ceil(2).max(1);
        let is_near =
            |known: &&Known| known.level > 0 && known.rtt.is_some_and(|rtt| rtt <= self.config.region_radius);
        let near =
            self.hubs.iter().map(|(_, known)| known).filter(is_near).map(|known| usize::from(known.leaves));
        let (mut missing, mut crowded) = (self.leaves() as i64 - fair as i64, 1);
        for leaves in near {
            missing += leaves as i64 - fair as i64;
            crowded += i64::from(leaves > self.config.split_at);
        }
        self.rng.random_range(0..crowded * fair as i64) < missing
    }

    fn is_proven(&self, leaf: &Leaf) -> bool {
        let known = self.now.saturating_sub(leaf.since);
        let expected = known.as_secs_f64() / self.config.probe_interval.as_secs_f64();
        let rest = self.config.promote_after;
        known >= rest
            && f64::from(leaf.heard) >= 0.8 * expected
            && leaf.invited_at.is_none_or(|at| at + rest <= self.now)
    }

    /// A leaf asks whether strangers can reach it. The hub asks some other leaves to dial it, each
    /// in another subnet.
    pub(crate) fn have_dialled(&mut self, from: NodeId, nonce: u64) -> Result<(), RolesFault> {
        if !self.leaves.contains_key(&from) {
            return Err(RolesFault::NotMyLeaf);
        }
        if self.now < self.dial_at {
            return Ok(());
        }
        self.dial_at = self.now + DIAL_INTERVAL;
        let own = self.leaves.get(&from).map(|leaf| leaf.subnet);
        let mut others: Vec<(Subnet, NodeId)> = self
            .leaves
            .iter()
            .filter(|(id, leaf)| **id != from && leaf.level == 0 && Some(leaf.subnet) != own)
            .map(|(id, leaf)| (leaf.subnet, *id))
            .collect();
        for _ in 0..DIALLERS.min(others.len()) {
            let (subnet, id) = others[self.rng.random_range(0..others.len())];
            others.retain(|(other, _)| *other != subnet);
            self.send(id, &RolesMessage::Dial { candidate: from, nonce });
            if others.is_empty() {
                break;
            }
        }
        Ok(())
    }

    /// Sends one small packet to a candidate because a hub asked for it, at most once in
    /// [`DIAL_INTERVAL`].
    pub(crate) fn dial(&mut self, from: NodeId, candidate: NodeId, nonce: u64) -> Result<(), RolesFault> {
        if !self.is_attached(&from) {
            return Err(RolesFault::NotMyHub);
        }
        if self.now >= self.vouch_at && candidate != self.me {
            self.vouch_at = self.now + DIAL_INTERVAL;
            self.send(candidate, &RolesMessage::Vouch { nonce });
        }
        Ok(())
    }
}
