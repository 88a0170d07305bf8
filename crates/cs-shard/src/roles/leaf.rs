//! How a node finds hubs and stays attached to them (SHARD-21, SHARD-22).
//!
//! A leaf keeps two or three hubs, in distinct zones if possible. It probes them in turn, each
//! every 30 s. The nearest hub is its *home*, which is its parent in the tree. Another hub becomes
//! the home only if it is nearer by 10 ms and by a third.
//!
//! A hub must answer within twice its round trip plus 200 ms. Otherwise the leaf probes it again at
//! once, and also its other hubs. If the hub is silent again, the leaf drops it and looks for
//! another one. It sends as many probes as hubs are missing, and two more if it has no hub at all.
//! It prefers near hubs, and adds 200 µs to a hub's round trip for each leaf that the hub has.
//!
//! Nodes also probe hubs that they are not attached to, one at a time. They begin with *unverified*
//! hubs, which others named and which they have not reached yet. A leaf does so every 2 min, or
//! every 30 s while it has unverified hubs. A hub does so every 15 s. Both do so every 10 s in the
//! first 5 min of a role. Until all unverified hubs were probed, a node that knows 16 or more hubs
//! does not ask for more names. Otherwise names would arrive faster than they are checked. Only a
//! root (see `region`) always asks, because the answer may name a second root.

use core::time::Duration;

use cs_identity::NodeId;
use rand::RngExt;

use super::hubs::Known;
use super::message::{Attach, Hint, Probe, Reply, RolesFault, RolesMessage};
use super::{Role, Roles, RolesEvent};
use crate::member::Zone;

/// Another hub is preferred only if it is nearer by this time and by a third. Round trips vary.
const NEARER_BY: Duration = Duration::from_millis(10);
/// In the choice of a hub, each leaf that the hub has counts as this much extra round trip.
const CROWDING: Duration = Duration::from_micros(200);
/// How long a hub that refused this node is not asked again.
const FULL_FOR: Duration = Duration::from_secs(120);
/// A node that knows fewer hubs than this asks each hub that it probes for the names of others.
const FEW: usize = 16;
/// Additional hubs that a leaf without any hub asks at once.
const HASTE: usize = 2;

/// A hub that this node is attached to.
#[derive(Clone, Debug)]
pub(crate) struct Attachment {
    pub(crate) id: NodeId,
    /// Whether the last probe was not answered.
    is_doubtful: bool,
}

/// A probe without an answer so far.
#[derive(Debug)]
pub(crate) struct Pending {
    to: NodeId,
    sent_at: Duration,
    pub(crate) until: Duration,
    attach: Attach,
    wants_hubs: bool,
}

impl Roles {
    pub(crate) fn probe(&mut self, to: NodeId, attach: Attach, wants_hubs: bool) {
        self.last_nonce = self.last_nonce.wrapping_add(1);
        let nonce = self.last_nonce;
        let probe = Probe {
            nonce,
            attach,
            level: self.level(),
            is_needy: self.attached.iter().filter(|hub| hub.id != to).count() < 2,
            wants_hubs,
            is_eligible: self.is_eligible(),
            zone: self.config.zone,
        };
        let expected =
            self.hubs.rtt(&to).map_or(self.config.probe_limit, |rtt| rtt * 2 + Duration::from_millis(200));
        let until = self.now + expected.min(self.config.probe_limit);
        if let Some(known) = self.hubs.find_mut(&to) {
            known.asked_at = self.now;
        }
        self.pending.insert(nonce, Pending { to, sent_at: self.now, until, attach, wants_hubs });
        self.send(to, &RolesMessage::Probe(probe));
    }

    /// How this node is attached to a hub.
    pub(crate) fn attach_to(&self, id: &NodeId) -> Attach {
        if self.home == Some(*id) {
            Attach::Home
        } else if self.is_attached(id) {
            Attach::Backup
        } else {
            Attach::None
        }
    }

    pub(crate) fn is_attached(&self, id: &NodeId) -> bool {
        self.attached.iter().any(|hub| hub.id == *id)
    }

    pub(crate) fn is_asked(&self, id: &NodeId) -> bool {
        self.pending.values().any(|pending| pending.to == *id)
    }

    /// When the next attached hub is probed.
    pub(crate) fn next_probe(&self) -> Option<Duration> {
        (!self.attached.is_empty()).then_some(self.probe_at)
    }

    /// Probes the attached hub that was not probed for the longest time.
    pub(crate) fn probe_due(&mut self) {
        if self.next_probe().is_none_or(|at| at > self.now) {
            return;
        }
        self.probe_at = self.now + self.probe_pause();
        let asked_at = |id: &NodeId| self.hubs.find(id).map(|known| known.asked_at);
        let hubs = self.attached.iter().map(|hub| hub.id).filter(|id| !self.is_asked(id));
        if let Some(id) = hubs.min_by_key(asked_at) {
            self.probe(id, self.attach_to(&id), false);
        }
    }

    /// A leaf sends probes at the same rate with any number of hubs, so that it soon replaces a
    /// lost one. If it has found no other hub in its first minutes, it probes just often enough to
    /// notice a loss within an interval.
    fn probe_pause(&mut self) -> Duration {
        let (interval, jitter) = (self.config.probe_interval, self.rng.random_range(0.95..1.0));
        match self.standing.role {
            Role::Leaf if self.hubs.len() == 1 && self.now >= self.young_until => {
                (interval - 2 * self.config.probe_limit).mul_f64(jitter)
            }
            Role::Leaf => interval.mul_f64(jitter) / self.config.attachments as u32,
            Role::Hub => interval.mul_f64(jitter),
        }
    }

    /// Handles probes without an answer. The hub is probed once more, and so are all other attached
    /// hubs, since one failure can affect several of them.
    pub(crate) fn expire_probes(&mut self) {
        let now = self.now;
        let late: Vec<u32> = self
            .pending
            .iter()
            .filter(|(_, pending)| pending.until <= now)
            .map(|(nonce, _)| *nonce)
            .collect();
        for nonce in late {
            let Some(pending) = self.pending.remove(&nonce) else { continue };
            let id = pending.to;
            let Some(hub) = self.attached.iter_mut().find(|hub| hub.id == id) else {
                self.hubs.remove(&id);
                self.seek();
                if pending.attach == Attach::Home {
                    self.follow_next();
                }
                continue;
            };
            if hub.is_doubtful {
                self.lose(id);
            } else {
                hub.is_doubtful = true;
                self.probe(id, self.attach_to(&id), false);
                self.doubt_others(id);
            }
        }
    }

    fn doubt_others(&mut self, but: NodeId) {
        for id in self.attached.iter().map(|hub| hub.id).collect::<Vec<_>>() {
            if id != but && !self.is_asked(&id) {
                self.probe(id, self.attach_to(&id), false);
            }
        }
    }

    /// Forgets a hub that failed or cannot be reached.
    pub(crate) fn lose(&mut self, id: NodeId) {
        self.hubs.remove(&id);
        self.pending.retain(|_, pending| pending.to != id);
        if self.is_attached(&id) {
            self.counters.hubs_lost += 1;
            self.drop_attachment(&id);
            self.doubt_others(id);
            self.follow_next();
        }
        self.forget_leaf(&id);
        if self.root == Some(id) {
            self.root = None;
        }
        self.seek();
        self.tell_place();
    }

    pub(crate) fn drop_attachment(&mut self, id: &NodeId) {
        self.attached.retain(|hub| hub.id != *id);
        if self.home == Some(*id) {
            self.home = None;
            self.choose_home();
        }
    }

    pub(crate) fn detach_all(&mut self) {
        for hub in std::mem::take(&mut self.attached) {
            self.send(hub.id, &RolesMessage::Detach);
        }
        self.home = None;
        self.pending.clear();
        self.tell_place();
    }

    /// How many hubs this leaf still needs.
    fn lacks(&self) -> usize {
        let wanted = match self.standing.role {
            _ if self.standing.is_asleep => 0,
            Role::Leaf => self.config.attachments,
            Role::Hub => 0,
        };
        wanted.saturating_sub(self.attached.len())
    }

    /// Asks as many hubs as are missing, and prefers those in zones where it has no hub, then those
    /// with a low `cost`. A leaf without any hub asks more, also hubs that refused it before.
    pub(crate) fn seek(&mut self) {
        let lacks = self.lacks();
        if lacks == 0 {
            return;
        }
        let is_stranded = self.attached.is_empty();
        let asked =
            self.pending.values().filter(|p| p.attach > Attach::None && !self.is_attached(&p.to)).count();
        let most = lacks + if is_stranded { HASTE } else { 0 };
        let pause = self.config.probe_interval / 8;
        let zones: Vec<Zone> =
            self.attached.iter().filter_map(|hub| Some(self.hubs.find(&hub.id)?.zone)).collect();
        let able = |(id, known): &(&NodeId, &Known)| {
            known.level > 0
                && (known.full_until <= self.now || (is_stranded && known.asked_at + pause <= self.now))
                && !self.is_attached(id)
                && !self.is_asked(id)
        };
        let mut candidates: Vec<(bool, Duration, NodeId)> = self
            .hubs
            .iter()
            .filter(able)
            .map(|(id, known)| (zones.contains(&known.zone), self.cost(known), *id))
            .collect();
        candidates.sort_unstable();
        for (_, _, id) in candidates.iter().take(most.saturating_sub(asked)) {
            self.probe(*id, Attach::Backup, is_stranded);
        }
        if asked == 0 && candidates.is_empty() {
            self.start_over(is_stranded);
        }
    }

    /// No hub is left to ask. Adds the hubs from `learn` (the seeds) again, and tries again soon.
    fn start_over(&mut self, is_stranded: bool) {
        if self.seek_at.is_none() {
            self.seek_at = Some(self.now + self.config.probe_interval / 8);
            self.hear_of_seeds();
        }
        if is_stranded && self.isolated_at <= self.now {
            self.isolated_at = self.now + self.config.probe_interval;
            self.event(RolesEvent::Isolated);
        }
    }

    pub(crate) fn hear_of_seeds(&mut self) {
        for id in self.seeds.clone() {
            self.hear_of(Hint { id, zone: Zone(0) });
        }
    }

    pub(crate) fn hear_of(&mut self, hint: Hint) {
        if hint.id != self.me {
            let kept: Vec<NodeId> = self.attached.iter().map(|hub| hub.id).chain(self.root).collect();
            self.hubs.hear_of(hint, &kept, self.now);
        }
    }

    /// The cost of being attached to a hub: its round trip, and more for each leaf that it has. So
    /// leaves spread evenly. A hub that was never reached counts as far away.
    fn cost(&self, known: &Known) -> Duration {
        let rtt = known.rtt.unwrap_or(self.config.probe_limit);
        rtt + CROWDING * u32::from(known.leaves)
    }

    pub(crate) fn take_reply(&mut self, from: NodeId, reply: Reply) -> Result<(), RolesFault> {
        let asked = self.pending.get(&reply.nonce).filter(|pending| pending.to == from);
        let asked = asked.ok_or(RolesFault::Unasked)?;
        if !asked.wants_hubs && (!reply.hubs.is_empty() || reply.lead.is_some() || reply.root.is_some()) {
            return Err(RolesFault::Unasked);
        }
        let Some(asked) = self.pending.remove(&reply.nonce) else { return Err(RolesFault::Unasked) };
        if reply.level == 0 {
            self.hubs.remove(&from);
            self.drop_attachment(&from);
            self.seek();
            self.tell_place();
            return Ok(());
        }
        self.note(from, &reply, self.now - asked.sent_at);
        if asked.attach > Attach::None {
            self.settle(from, &reply);
        }
        self.hear_of_region(from, &reply);
        if asked.attach == Attach::Home {
            self.follow_next();
        }
        for hint in reply.hubs {
            self.hear_of(hint);
        }
        if self.standing.role == Role::Leaf {
            self.choose_home();
            self.trim();
            self.seek();
        }
        self.tell_place();
        Ok(())
    }

    fn note(&mut self, from: NodeId, reply: &Reply, rtt: Duration) {
        self.hear_of(Hint { id: from, zone: reply.zone });
        self.hubs.measure(&from, rtt, self.now);
        if let Some(known) = self.hubs.find_mut(&from) {
            (known.zone, known.leaves, known.level) = (reply.zone, reply.leaves, reply.level);
        }
    }

    fn settle(&mut self, from: NodeId, reply: &Reply) {
        let is_accepted = reply.is_accepted;
        if usize::from(reply.leaves) > self.config.split_at {
            // This hub has too many leaves, so the node looks for another one sooner.
            let soon = self.config.explore_interval.mul_f64(self.rng.random_range(0.1..0.4));
            self.explore_at = self.explore_at.min(self.now + soon);
        }
        let is_known = self.is_attached(&from);
        if !is_accepted {
            if let Some(known) = self.hubs.find_mut(&from) {
                known.full_until = self.now + FULL_FOR;
            }
            if is_known {
                self.drop_attachment(&from);
            }
        } else if is_known {
            self.attached.iter_mut().filter(|hub| hub.id == from).for_each(|hub| hub.is_doubtful = false);
        } else if !self.standing.is_asleep {
            if self.attached.is_empty() {
                self.probe_at = self.now + self.probe_pause();
            }
            self.attached.push(Attachment { id: from, is_doubtful: false });
        }
    }

    /// The nearest hub becomes the home if there is none, or if it is nearer by 10 ms and by a
    /// third. The leaf informs both hubs at once.
    pub(crate) fn choose_home(&mut self) {
        if self.standing.role == Role::Hub {
            return;
        }
        let rtt = |id: &NodeId| self.hubs.rtt(id).unwrap_or(self.config.probe_limit);
        let Some(nearest) = self.attached.iter().map(|hub| hub.id).min_by_key(rtt) else { return };
        let is_better = self.home.is_none_or(|home| is_nearer(rtt(&nearest), rtt(&home)));
        if !is_better || self.home == Some(nearest) {
            return;
        }
        let former = self.home.replace(nearest);
        self.probe(nearest, Attach::Home, false);
        if let Some(former) = former.filter(|id| self.is_attached(id)) {
            self.probe(former, Attach::Backup, false);
        }
        self.tell_place();
    }

    /// Detaches from hubs until the wanted number is left. The home stays. Hubs that share a zone
    /// are dropped first, then those with the highest `cost`.
    fn trim(&mut self) {
        while self.attached.len() > self.config.attachments {
            let zone = |id: &NodeId| self.hubs.find(id).map(|known| known.zone);
            let is_double =
                |id: &NodeId| self.attached.iter().filter(|hub| zone(&hub.id) == zone(id)).count() > 1;
            let cost = |id: &NodeId| self.hubs.find(id).map(|known| self.cost(known));
            let others = self.attached.iter().map(|hub| hub.id).filter(|id| self.home != Some(*id));
            let Some(worst) = others.max_by_key(|id| (is_double(id), cost(id))) else { return };
            self.attached.retain(|hub| hub.id != worst);
            self.send(worst, &RolesMessage::Detach);
        }
    }

    /// Probes one known hub. Hubs that were never reached come first. If there are none, the node
    /// asks a hub for the names of others. A leaf asks its home. In half of the cases, a hub asks
    /// one of its 12 nearest hubs. Otherwise it asks its lead, or the hub with the oldest probe.
    /// After that, a leaf changes to a hub that is clearly better than its worst one.
    pub(crate) fn explore(&mut self) {
        if self.standing.is_asleep {
            return;
        }
        let asks = self.hubs.are_measured();
        let chosen = match self.standing.role {
            _ if !asks => None,
            Role::Leaf => self.home,
            Role::Hub => match self.rng.random_range(0..4) {
                0 => self.home,
                1 | 2 => self.hubs.near(&mut self.rng),
                _ => None,
            },
        };
        let stalest = || self.hubs.stalest(|id| self.is_asked(id) || (!asks && self.is_attached(id)));
        if let Some(id) = chosen.or_else(stalest) {
            // Each new name costs a probe. So while some hubs were never reached, a node asks for
            // names only if it knows few hubs. A root always asks, since there may be a second
            // root.
            let is_root = self.is_lead && self.home.is_none();
            self.probe(id, self.attach_to(&id), asks || is_root || self.hubs.len() < FEW);
            if self.attached.len() == 1 && self.is_attached(&id) {
                // This probe also shows whether the only hub is still there.
                self.probe_at = self.now + self.probe_pause();
            }
        }
        self.improve();
    }

    fn improve(&mut self) {
        if self.standing.role == Role::Hub || self.attached.len() < self.config.attachments {
            return;
        }
        let cost = |id: &NodeId| self.hubs.find(id).map_or(Duration::MAX, |known| self.cost(known));
        let zone = |id: &NodeId| self.hubs.find(id).map(|known| known.zone);
        let others = || self.attached.iter().map(|hub| hub.id).filter(|id| self.home != Some(*id));
        let Some(worst) = others().max_by_key(cost) else { return };
        let home = self.home.and_then(|id| self.hubs.rtt(&id)).unwrap_or(Duration::MAX);
        let is_new_zone = |known: &Known| {
            self.attached.iter().filter(|hub| hub.id != worst).all(|hub| zone(&hub.id) != Some(known.zone))
        };
        let better = self.hubs.iter().filter(|(id, known)| {
            let Some(rtt) = known.rtt.filter(|_| known.level > 0) else { return false };
            let is_able = known.full_until <= self.now && !self.is_attached(id) && !self.is_asked(id);
            is_able
                && (is_nearer(rtt, home) || (is_new_zone(known) && is_nearer(self.cost(known), cost(&worst))))
        });
        let best = better.min_by_key(|(_, known)| self.cost(known)).map(|(id, _)| *id);
        if let Some(id) = best {
            self.probe(id, Attach::Backup, false);
        }
    }

    /// Handles the message of a hub that gives up its role and names others.
    pub(crate) fn take_leave(&mut self, from: NodeId, hubs: &[Hint]) -> Result<(), RolesFault> {
        if !self.is_attached(&from) {
            return Err(RolesFault::NotMyHub);
        }
        self.hubs.remove(&from);
        self.pending.retain(|_, pending| pending.to != from);
        self.drop_attachment(&from);
        hubs.iter().for_each(|hint| self.hear_of(*hint));
        self.seek();
        self.tell_place();
        Ok(())
    }
}

/// Whether a hub is so much nearer that a change is worth it.
pub(crate) fn is_nearer(candidate: Duration, current: Duration) -> bool {
    candidate.saturating_add(NEARER_BY) < current && candidate < current / 3 * 2
}
