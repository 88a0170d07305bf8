//! Regions: hubs near each other, with one of them as the lead (SHARD-26).
//!
//! A hub reports to (*follows*) the nearest lead within 25 ms. It changes to another lead only if
//! that one is nearer by 10 ms and by a third. If there is no lead within 25 ms, the hub becomes a
//! lead at one of its next four checks, chosen at random. If two leads are within 12.5 ms of each
//! other, the one with the higher ID follows the other.
//!
//! The root is the lead with the lowest ID. Leads learn about the root from the answers of other
//! hubs. If an answer names a root with a lower ID, they probe it at once. A lead that did not
//! answer for 20 min does not count.

use core::time::Duration;

use cs_identity::NodeId;
use rand::RngExt;

use super::hubs::Known;
use super::leaf::is_nearer;
use super::message::{Attach, Hint, Reply, RolesMessage};
use super::{Role, Roles};
use crate::member::Zone;

/// The levels of the tree.
const HUB: u8 = 1;
const LEAD: u8 = 2;
const ROOT: u8 = 3;
/// If no lead is near, a hub becomes the lead after at most this many checks without a parent.
const PATIENCE: u32 = 4;
/// A lead that did not answer for this time does not count.
const FRESH: Duration = Duration::from_secs(1200);

impl Roles {
    /// The level of this node: 0 leaf, 1 hub, 2 lead of a region, 3 root. A lead is a hub that
    /// follows no other in its region. The root is a lead that knows no lead with a lower ID.
    pub(crate) fn level(&self) -> u8 {
        match self.standing.role {
            Role::Leaf => 0,
            Role::Hub if !self.is_lead => HUB,
            Role::Hub if self.root.is_some() => LEAD,
            Role::Hub => ROOT,
        }
    }

    pub(crate) fn parent(&self) -> Option<NodeId> {
        self.home
    }

    /// Looks for the lead of the region, or for the root if this node is a lead.
    pub(crate) fn choose_lead(&mut self) {
        if self.is_lead {
            self.yield_to_lower();
        }
        if self.is_lead {
            self.choose_root();
        } else {
            self.follow();
        }
    }

    /// If another lead is within half of the radius and has a lower ID, this node follows it.
    fn yield_to_lower(&mut self) {
        let (me, radius) = (self.me, self.config.region_radius / 2);
        let lower = self.leads_within(radius).into_iter().find(|(_, id)| *id < me);
        if let Some((_, id)) = lower {
            self.detach_all();
            self.root = None;
            self.is_lead = false;
            self.follow_this(id);
        }
    }

    /// Follows the nearest lead. If there is none, may become the lead itself.
    fn follow(&mut self) {
        self.lone_checks = if self.home.is_some() { 0 } else { PATIENCE.min(self.lone_checks + 1) };
        let leads = self.leads_within(self.config.region_radius);
        let current = self.home.and_then(|id| self.hubs.find(&id)).filter(|known| known.level >= LEAD);
        match (current.and_then(|known| known.rtt), leads.first()) {
            (Some(current), Some((rtt, id))) if is_nearer(*rtt, current) => self.follow_this(*id),
            (Some(_), _) => {}
            (None, Some((_, id))) => self.follow_this(*id),
            (None, None) => {
                if self.home.is_some() {
                    self.detach_all();
                }
                if self.rng.random_ratio(1, PATIENCE + 1 - self.lone_checks) {
                    (self.is_lead, self.lone_checks) = (true, 0);
                    self.choose_root();
                }
            }
        }
    }

    /// Asks the next lead at once, after one has refused this hub or has not answered.
    pub(crate) fn follow_next(&mut self) {
        if self.standing.role == Role::Leaf || self.is_lead || self.home.is_some() {
            return;
        }
        let is_willing = |id: &NodeId| self.hubs.find(id).is_some_and(|known| known.full_until <= self.now);
        let leads = self.leads_within(self.config.region_radius);
        if let Some(id) = leads.into_iter().map(|(_, id)| id).find(is_willing) {
            self.follow_this(id);
        }
    }

    fn follow_this(&mut self, id: NodeId) {
        if self.home != Some(id) {
            if let Some(former) = self.home.take() {
                self.send(former, &RolesMessage::Detach);
            }
            self.attached.clear();
            // A former root refuses, and its answer names the new one.
            self.probe(id, Attach::Home, self.is_lead);
        }
    }

    fn choose_root(&mut self) {
        let known = self.hubs.iter().filter(|(id, known)| **id < self.me && self.is_fresh_lead(known));
        let lowest = known.map(|(id, _)| *id).min();
        if lowest != self.root {
            self.root = lowest;
            match lowest {
                Some(id) => self.follow_this(id),
                None => self.detach_all(),
            }
        } else if let Some(id) = lowest.filter(|id| !self.is_attached(id)) {
            self.follow_this(id);
        }
    }

    fn is_lower_root(&self, id: &NodeId) -> bool {
        *id < self.root.unwrap_or(self.me)
    }

    /// The leads within a radius, the nearest first.
    fn leads_within(&self, radius: Duration) -> Vec<(Duration, NodeId)> {
        let near = self.hubs.iter().filter(|(_, known)| self.is_fresh_lead(known));
        let near = near.filter_map(|(id, known)| Some((known.rtt.filter(|rtt| *rtt <= radius)?, *id)));
        let mut leads: Vec<_> = near.collect();
        leads.sort_unstable();
        leads
    }

    fn is_fresh_lead(&self, known: &Known) -> bool {
        known.level >= LEAD && known.rtt.is_some() && known.heard_at + FRESH > self.now
    }

    /// Handles what another hub answered about leads and the root. If that hub accepted this node,
    /// it is now the parent. A lead probes a named root at once if that root has a lower ID than
    /// the known one. Other hubs take over the root that their lead names.
    pub(crate) fn hear_of_region(&mut self, from: NodeId, reply: &Reply) {
        if self.standing.role == Role::Leaf {
            return;
        }
        if reply.is_accepted && reply.level > self.level() {
            self.home = Some(from);
        } else if self.home == Some(from) {
            self.home = None;
        }
        if self.home.is_none() {
            self.attached.retain(|hub| hub.id != from);
        }
        if self.is_lead {
            if reply.level >= LEAD && self.is_lower_root(&from) {
                self.choose_root();
            }
        } else if self.home == Some(from) {
            self.root = if reply.level == ROOT { Some(from) } else { reply.root.or(self.root) };
        }
        for id in [reply.lead, reply.root].into_iter().flatten() {
            self.hear_of(Hint { id, zone: Zone(0) });
            if self.is_lead && self.is_lower_root(&id) && !self.is_asked(&id) {
                self.probe(id, self.attach_to(&id), false);
            }
        }
    }
}
