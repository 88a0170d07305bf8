//! Chooses the neighbours of a node, after HyParView (Leitão, Pereira, Rodrigues, DSN 2007).
//!
//! A node has at most `active_max` neighbours, and looks for more below `active_min`. It remembers
//! up to `passive_max` other peers, and names up to 8 peers in each reply or shuffle.
//!
//! - **Requests** (GOS-2): if a full node must accept a new neighbour, it drops an old one. It
//!   sends the dropped neighbour the IDs of other peers. It prefers to drop a neighbour that does
//!   not answer. Otherwise it takes two random neighbours whose links the trees need least, and
//!   drops the one with the longer round trip.
//! - **New nodes** (GOS-3): the peer that a new node contacts forwards the join to all its other
//!   neighbours. From each of them, the join takes a random walk of six steps. The peers on its
//!   last steps remember the new node. The walk ends after the last step, or at a peer with too few
//!   neighbours. That peer asks the new node to be a neighbour.
//! - **Search**: the node asks one known peer for each neighbour that it lacks. It asks at most
//!   four at once, or eight if no neighbour answers. After four mean round trips (200 to 750 ms) it
//!   asks more peers, up to 24 open requests. A peer that fails is tried again after 1 s, and this
//!   wait doubles up to 30 s. The peers passed to [`join`](crate::Gossip::join) are never
//!   forgotten.
//! - **Exchange** (GOS-4): neighbours regularly exchange known peers. At that time, the node may
//!   ask a peer that failed before, so that separated networks merge. Or it replaces a link that no
//!   tree needs, so that the topology keeps changing.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use cs_identity::NodeId;

use crate::fault::PeerFault;
use crate::link::Link;
use crate::machine::{Event, Output};
use crate::peer_score::Standing;
use crate::shared::{Change, Core};
use crate::timers::Timer;
use crate::wire::{Ask, Lane, MAX_PEERS, Message, VERSION};

/// Steps of a join's random walk.
const ACTIVE_WALK: u8 = 6;
/// With this many steps left or fewer, the peers remember the new node.
const PASSIVE_WALK: u8 = 3;
/// Number of peers in a shuffle.
const SHUFFLED: usize = 8;
/// Number of peers that are asked at the same time.
const PARALLEL: usize = 4;
/// If a request has no answer after this many mean round trips, other peers are asked as well.
/// Opening a connection takes two or three round trips.
const HEDGE_RTTS: u32 = 4;
const LEAST_HEDGE: Duration = Duration::from_millis(200);
const MOST_HEDGE: Duration = Duration::from_millis(750);
/// Maximum number of unanswered requests.
const MAX_ASKED: usize = 24;
/// How long a peer that misbehaved is ignored (*shunned*), and how many such peers are remembered.
const SHUNNED: Duration = Duration::from_secs(600);
const MAX_SHUNNED: usize = 256;
/// The wait before a peer that refused is asked again. It doubles with each refusal, up to eight times, since all
/// others may stay full. It starts again when a neighbour is lost.
const REFUSED_AFTER: Duration = Duration::from_secs(5);
/// The first wait after a failure. It doubles up to [`RETRY_MAX`].
const RETRY_FIRST: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(30);
/// The shortest time between two joins or shuffles of one peer. Each causes several messages.
const PATIENCE: Duration = Duration::from_millis(200);

#[derive(Debug, Default)]
pub(crate) struct Membership {
    pub(crate) links: BTreeMap<NodeId, Link>,
    passive: BTreeMap<NodeId, Candidate>,
    seeds: BTreeSet<NodeId>,
    asked: BTreeMap<NodeId, (Ask, Duration)>,
    /// Peers that misbehaved, and until when they are shunned.
    shunned: BTreeMap<NodeId, Duration>,
    pub(crate) left: bool,
}

/// A peer that could become a neighbour.
#[derive(Clone, Copy, Debug, Default)]
struct Candidate {
    failures: u8,
    refusals: u8,
    retry_at: Duration,
}

impl Membership {
    pub(crate) fn active(&self) -> impl Iterator<Item = NodeId> {
        self.links.iter().filter(|(_, link)| link.active).map(|(peer, _)| *peer)
    }

    pub(crate) fn active_count(&self) -> usize {
        self.active().count()
    }

    /// The number of neighbours that answered their last probe.
    fn sound_count(&self) -> usize {
        self.links.values().filter(|link| link.active && link.probe != Some(true)).count()
    }

    pub(crate) fn passive(&self) -> impl Iterator<Item = NodeId> {
        self.passive.keys().copied()
    }

    pub(crate) fn is_active(&self, peer: &NodeId) -> bool {
        self.links.get(peer).is_some_and(|link| link.active)
    }

    /// The mean round trip of the neighbours that were measured.
    pub(crate) fn mean_rtt(&self) -> Option<Duration> {
        let measured = self.links.values().filter(|link| link.active).filter_map(|link| link.rtt.smoothed());
        let (sum, count) = measured.fold((Duration::ZERO, 0), |(sum, count), rtt| (sum + rtt, count + 1));
        (count > 0).then(|| sum / count)
    }

    pub(crate) fn join(&mut self, core: &mut Core, seeds: Vec<NodeId>) {
        self.left = false;
        for seed in seeds {
            if seed != core.me && self.seeds.insert(seed) {
                self.remember(core, seed);
            }
        }
        let unknown: Vec<NodeId> = self.seeds.iter().copied().filter(|seed| !self.is_active(seed)).collect();
        for seed in core.sample(unknown, PARALLEL) {
            self.ask(core, seed, Ask::Join);
        }
        if !core.timers.is_set(Timer::Shuffle) {
            self.set_shuffle(core);
        }
    }

    /// Leaves the topic, and names other peers to the neighbours (GOS-5).
    pub(crate) fn leave(&mut self, core: &mut Core) {
        let active: Vec<NodeId> = self.active().collect();
        for &peer in &active {
            let others = active.iter().copied().filter(|other| *other != peer).collect();
            let peers = core.sample(others, MAX_PEERS);
            core.send(peer, Lane::Control, &Message::Disconnect { leaving: true, peers });
            self.deactivate(core, peer);
            core.outbox.push_back(Output::Disconnect { peer });
        }
        self.left = true;
        self.asked.clear();
        self.passive.clear();
        self.seeds.clear();
        core.timers.clear();
    }

    pub(crate) fn peer_up(&mut self, core: &mut Core, peer: NodeId) {
        if peer == core.me {
            return;
        }
        if let Some(link) = self.links.get_mut(&peer) {
            return link.standing.reconnected();
        }
        self.links.insert(peer, Link::new(core.now));
        if self.left {
            return;
        }
        self.remember(core, peer);
        if let Some(&(ask, _)) = self.asked.get(&peer) {
            self.send_ask(core, peer, ask);
        } else if self.active_count() < core.config.active_min {
            self.ask(core, peer, Ask::Low);
        }
        if !core.timers.is_set(Timer::Shuffle) {
            self.set_shuffle(core);
        }
    }

    pub(crate) fn peer_down(&mut self, core: &mut Core, peer: NodeId) {
        let was_active = self.is_active(&peer);
        if was_active {
            self.deactivate(core, peer);
        }
        core.egress.remove(&peer);
        if self.links.remove(&peer).is_none() && !self.asked.contains_key(&peer) {
            return;
        }
        if was_active || self.asked.contains_key(&peer) {
            self.failed(core, peer);
        }
        self.refill(core);
    }

    /// Handles a connection or an answer that did not arrive in time.
    pub(crate) fn ask_timed_out(&mut self, core: &mut Core, peer: NodeId) {
        self.failed(core, peer);
        if self.links.contains_key(&peer) {
            core.outbox.push_back(Output::Disconnect { peer });
        }
        self.refill(core);
    }

    /// Drops a neighbour that answers neither this node nor others.
    pub(crate) fn dead(&mut self, core: &mut Core, peer: NodeId) {
        // The peer may only be slow, and the program may keep the connection. The peer would then
        // count on this node for ever.
        self.dismiss(core, peer);
        self.deactivate(core, peer);
        self.failed(core, peer);
        core.outbox.push_back(Output::Disconnect { peer });
        self.refill(core);
    }

    /// Tells a peer that it is not a neighbour.
    pub(crate) fn dismiss(&self, core: &mut Core, peer: NodeId) {
        core.send(peer, Lane::Control, &Message::Disconnect { leaving: self.left, peers: Vec::new() });
    }

    /// Grants or refuses a request to be a neighbour (GOS-2).
    pub(crate) fn neighbour(&mut self, core: &mut Core, from: NodeId, ask: Ask) -> Result<(), PeerFault> {
        let now = core.now;
        if ask == Ask::Join && !self.links.get_mut(&from).is_some_and(|link| link.may_ask(now, PATIENCE)) {
            return Err(PeerFault::TooMuch);
        }
        let granted = match ask {
            Ask::Join | Ask::High => true,
            Ask::Low => self.active_count() < core.config.active_max,
            Ask::Swap => self.may_swap(core),
        };
        let accepted = !self.left && (granted || self.is_active(&from));
        let peers = self.sample_for(core, from);
        core.send(from, Lane::Control, &Message::NeighbourReply { accepted, peers });
        if !accepted {
            return Ok(());
        }
        if self.is_active(&from) {
            core.changes.push_back(Change::Again(from));
        }
        self.activate(core, from);
        if ask == Ask::Join {
            let others: Vec<NodeId> = self.active().filter(|peer| *peer != from).collect();
            for peer in others {
                let message = Message::ForwardJoin { joiner: from, ttl: ACTIVE_WALK };
                core.send(peer, Lane::Control, &message);
            }
        }
        Ok(())
    }

    pub(crate) fn reply(&mut self, core: &mut Core, from: NodeId, accepted: bool, peers: &[NodeId]) {
        self.remember_all(core, peers);
        let asked = self.asked.remove(&from).is_some();
        core.timers.cancel(Timer::Asked(from));
        if accepted {
            let room = self.active_count() < core.config.active_max;
            if self.left || (!asked && !room && !self.is_active(&from)) {
                self.dismiss(core, from);
            } else {
                self.activate(core, from);
            }
        } else if asked {
            if !self.is_active(&from) {
                core.outbox.push_back(Output::Disconnect { peer: from });
            }
            let wait = core.jitter(REFUSED_AFTER);
            if let Some(candidate) = self.passive.get_mut(&from) {
                candidate.retry_at = core.after(wait * (1 << candidate.refusals));
                candidate.refusals = (candidate.refusals + 1).min(8);
            }
        }
        self.refill(core);
    }

    /// Asks the new node to be a neighbour, or forwards the join (GOS-3).
    pub(crate) fn forward_join(&mut self, core: &mut Core, from: NodeId, joiner: NodeId, ttl: u8) {
        if joiner == core.me || self.left || self.is_active(&joiner) {
            return;
        }
        if ttl <= PASSIVE_WALK {
            self.remember(core, joiner);
        }
        let onward: Vec<NodeId> = self.active().filter(|peer| *peer != from && *peer != joiner).collect();
        let few = self.active_count() < core.config.active_min;
        match core.pick(&onward) {
            Some(next) if ttl > 0 && !few => {
                core.send(next, Lane::Control, &Message::ForwardJoin { joiner, ttl: ttl - 1 });
            }
            _ => {
                self.remember(core, joiner);
                self.ask(core, joiner, Ask::Low);
            }
        }
    }

    pub(crate) fn disconnected(&mut self, core: &mut Core, from: NodeId, leaving: bool, peers: &[NodeId]) {
        if self.is_active(&from) {
            self.deactivate(core, from);
        }
        self.asked.remove(&from);
        core.timers.cancel(Timer::Asked(from));
        if leaving {
            self.passive.remove(&from);
        } else {
            self.remember(core, from);
            let wait = core.jitter(REFUSED_AFTER);
            if let Some(candidate) = self.passive.get_mut(&from) {
                candidate.retry_at = core.after(wait);
            }
        }
        self.remember_all(core, peers);
        self.refill(core);
    }

    /// Exchanges known peers with a random neighbour (GOS-4). Sometimes asks a peer that failed
    /// before, or replaces a link, so that separated networks merge.
    pub(crate) fn shuffle_due(&mut self, core: &mut Core) {
        self.set_shuffle(core);
        let active: Vec<NodeId> = self.active().collect();
        if let Some(peer) = core.pick(&active) {
            let peers = self.sample_for(core, peer);
            core.send(peer, Lane::Control, &Message::Shuffle { peers });
        }
        let now = core.now;
        let ready = |failed: bool| {
            let ready = self.passive.iter().filter(move |(_, candidate)| {
                candidate.retry_at <= now && (candidate.failures > 0) == failed
            });
            ready.map(|(peer, _)| *peer).collect::<Vec<_>>()
        };
        let (lost, fresh) = (ready(true), ready(false));
        let candidate = match core.below(8) {
            0..4 => core.pick(&lost).map(|peer| (peer, Ask::High)),
            4 | 5 if self.may_swap(core) => core.pick(&fresh).map(|peer| (peer, Ask::Swap)),
            _ => None,
        };
        if let Some((peer, ask)) = candidate {
            self.ask(core, peer, ask);
        }
        self.refill(core);
    }

    pub(crate) fn shuffle(
        &mut self,
        core: &mut Core,
        from: NodeId,
        peers: &[NodeId],
    ) -> Result<(), PeerFault> {
        let now = core.now;
        if !self.links.get_mut(&from).is_some_and(|link| link.may_ask(now, PATIENCE)) {
            return Err(PeerFault::TooMuch);
        }
        let answer = self.sample_for(core, from);
        core.send(from, Lane::Control, &Message::ShuffleReply { peers: answer });
        self.shuffled(core, peers);
        Ok(())
    }

    pub(crate) fn shuffled(&mut self, core: &mut Core, peers: &[NodeId]) {
        self.remember_all(core, peers);
        self.refill(core);
    }

    /// Asks known peers, several at once, until enough neighbours answer or no peer is left to ask.
    pub(crate) fn refill(&mut self, core: &mut Core) {
        let (now, sound) = (core.now, self.sound_count());
        if self.left || sound >= core.config.active_min {
            return;
        }
        let hedge = self.mean_rtt().map_or(MOST_HEDGE, |rtt| rtt * HEDGE_RTTS).clamp(LEAST_HEDGE, MOST_HEDGE);
        let fresh: Vec<Duration> =
            self.asked.values().map(|(_, at)| at.saturating_add(hedge)).filter(|at| *at > now).collect();
        if let Some(oldest) = fresh.iter().min() {
            core.timers.set_by(Timer::Refill, *oldest);
        }
        let have = sound + fresh.len();
        if have >= core.config.active_min || self.asked.len() >= MAX_ASKED {
            return;
        }
        for seed in self.seeds.clone() {
            if !self.is_active(&seed) && !self.passive.contains_key(&seed) {
                self.remember(core, seed);
            }
        }
        // Without any neighbour, more are asked at once to save time.
        let wanted = if sound == 0 { 2 * PARALLEL } else { PARALLEL };
        for _ in 0..(core.config.active_min - have).min(wanted) {
            let Some(peer) = self.pick_candidate(core) else {
                break;
            };
            let ask = match sound {
                0 => Ask::Join,
                1 => Ask::High,
                _ => Ask::Low,
            };
            self.ask(core, peer, ask);
        }
        let open = self.passive.iter().filter(|(peer, _)| !self.asked.contains_key(*peer));
        let next = open.map(|(_, candidate)| candidate.retry_at).filter(|at| *at > core.now).min();
        if let Some(at) = next {
            core.timers.set_by(Timer::Refill, at);
        }
    }

    /// Picks a random known peer that may be asked now. Connected peers are preferred.
    fn pick_candidate(&self, core: &mut Core) -> Option<NodeId> {
        let now = core.now;
        let ready = |linked: bool| {
            let ready = self.passive.iter().filter(move |(peer, candidate)| {
                candidate.retry_at <= now
                    && !self.asked.contains_key(*peer)
                    && self.links.contains_key(*peer) == linked
            });
            ready.map(|(peer, _)| *peer).collect::<Vec<_>>()
        };
        core.pick(&ready(true)).or_else(|| core.pick(&ready(false)))
    }

    fn ask(&mut self, core: &mut Core, peer: NodeId, ask: Ask) {
        if self.is_active(&peer) || self.asked.contains_key(&peer) || self.is_shunned(&peer, core.now) {
            return;
        }
        self.asked.insert(peer, (ask, core.now));
        if self.links.contains_key(&peer) {
            self.send_ask(core, peer, ask);
        } else {
            core.outbox.push_back(Output::Connect { peer });
            core.set_after(Timer::Asked(peer), core.config.connect_limit);
        }
    }

    fn send_ask(&mut self, core: &mut Core, peer: NodeId, ask: Ask) {
        core.send(peer, Lane::Control, &Message::Neighbour { version: VERSION, ask });
        core.set_after(Timer::Asked(peer), core.config.connect_limit);
    }

    fn activate(&mut self, core: &mut Core, peer: NodeId) {
        self.asked.remove(&peer);
        core.timers.cancel(Timer::Asked(peer));
        let Some(link) = self.links.get_mut(&peer).filter(|link| !link.active) else {
            return;
        };
        link.active = true;
        link.ping(core, peer);
        self.passive.remove(&peer);
        core.changes.push_back(Change::Up(peer));
        core.event(Event::NeighbourUp { peer });
        let others: Vec<NodeId> = self.active().filter(|other| *other != peer).collect();
        if others.len() >= core.config.active_max
            && let Some(other) = self.far_one(core, others)
        {
            self.make_room(core, other);
        }
    }

    /// Whether there is room for a neighbour, or a link that no tree needs.
    fn may_swap(&self, core: &Core) -> bool {
        self.active_count() < core.config.active_max
            || self.active().any(|peer| core.routes.worth(&peer) == 0)
    }

    /// Chooses the neighbour to drop, as the module docs describe. Comparing only two random
    /// neighbours favours short round trips, but keeps enough distant neighbours for a connected
    /// network.
    fn far_one(&self, core: &mut Core, others: Vec<NodeId>) -> Option<NodeId> {
        let is_silent = |peer: &&NodeId| self.links.get(*peer).is_some_and(|link| link.probe == Some(true));
        if let Some(silent) = others.iter().find(is_silent) {
            return Some(*silent);
        }
        let least = others.iter().map(|other| core.routes.worth(other)).min();
        let others = others.into_iter().filter(|other| Some(core.routes.worth(other)) == least).collect();
        let two = core.sample(others, 2);
        two.into_iter().max_by_key(|peer| self.links.get(peer).and_then(|link| link.rtt.smoothed()))
    }

    /// Shuns a peer that misbehaved (GOS-16).
    pub(crate) fn shun(&mut self, core: &mut Core, peer: NodeId) {
        let now = core.now;
        self.shunned.retain(|_, until| *until > now);
        if self.shunned.len() < MAX_SHUNNED {
            self.shunned.insert(peer, now.saturating_add(SHUNNED));
        }
        if let Some(link) = self.links.get_mut(&peer) {
            link.standing = Standing::default();
        }
        core.counters.shunned += 1;
        core.send(peer, Lane::Control, &Message::Disconnect { leaving: false, peers: Vec::new() });
        if self.is_active(&peer) {
            self.deactivate(core, peer);
        }
        self.asked.remove(&peer);
        core.timers.cancel(Timer::Asked(peer));
        self.passive.remove(&peer);
        core.event(Event::Shunned { peer });
        core.outbox.push_back(Output::Disconnect { peer });
        self.refill(core);
    }

    pub(crate) fn is_shunned(&self, peer: &NodeId, now: Duration) -> bool {
        self.shunned.get(peer).is_some_and(|until| *until > now)
    }

    fn make_room(&mut self, core: &mut Core, peer: NodeId) {
        let peers = self.sample_for(core, peer);
        core.send(peer, Lane::Control, &Message::Disconnect { leaving: false, peers });
        self.deactivate(core, peer);
        self.remember(core, peer);
        if let Some(candidate) = self.passive.get_mut(&peer) {
            candidate.retry_at = core.now.saturating_add(REFUSED_AFTER);
        }
        core.outbox.push_back(Output::Disconnect { peer });
    }

    fn deactivate(&mut self, core: &mut Core, peer: NodeId) {
        if let Some(link) = self.links.get_mut(&peer) {
            link.active = false;
            link.probe = None;
        }
        for candidate in self.passive.values_mut().filter(|candidate| candidate.refusals > 0) {
            candidate.refusals = 0;
            candidate.retry_at = candidate.retry_at.min(core.after(REFUSED_AFTER));
        }
        core.timers.cancel(Timer::Probe(peer));
        core.timers.cancel(Timer::Unanswered(peer));
        core.changes.push_back(Change::Down(peer));
        core.event(Event::NeighbourDown { peer });
    }

    /// Remembers a peer that failed, and tries it again after a longer wait each time.
    fn failed(&mut self, core: &mut Core, peer: NodeId) {
        self.asked.remove(&peer);
        core.timers.cancel(Timer::Asked(peer));
        self.remember(core, peer);
        let Some(candidate) = self.passive.get_mut(&peer) else {
            return;
        };
        let wait = RETRY_FIRST.saturating_mul(1 << candidate.failures.min(8)).min(RETRY_MAX);
        candidate.failures = candidate.failures.saturating_add(1);
        let wait = core.jitter(wait);
        candidate.retry_at = core.after(wait);
    }

    fn remember_all(&mut self, core: &mut Core, peers: &[NodeId]) {
        for &peer in peers {
            self.remember(core, peer);
        }
    }

    fn remember(&mut self, core: &mut Core, peer: NodeId) {
        let is_known = self.is_active(&peer) || self.passive.contains_key(&peer);
        if peer == core.me || self.left || is_known || self.is_shunned(&peer, core.now) {
            return;
        }
        while self.passive.len() >= core.config.passive_max.max(1) {
            let all: Vec<NodeId> = self.passive.keys().copied().collect();
            let Some(victim) = core.pick(&all) else {
                break;
            };
            self.passive.remove(&victim);
        }
        self.passive.insert(peer, Candidate::default());
    }

    fn sample_for(&self, core: &mut Core, peer: NodeId) -> Vec<NodeId> {
        let known = self.active().chain(self.passive());
        core.sample(known.filter(|known| *known != peer).collect(), SHUFFLED)
    }

    fn set_shuffle(&self, core: &mut Core) {
        let wait = core.jitter(core.config.shuffle_interval);
        core.set_after(Timer::Shuffle, wait);
    }
}
