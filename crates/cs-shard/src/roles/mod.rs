//! Decides which nodes are hubs, and which hubs each *leaf* uses (SHARD-20 to SHARD-26).
//!
//! `leaf` keeps a node attached to hubs, and `hub` serves attached leaves. `standing` takes and
//! gives up the role of a hub, and `region` chooses the *lead*, the hub that nearby hubs report to.

mod config;
mod hub;
mod hubs;
mod leaf;
mod message;
mod region;
mod score;
mod standing;

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use cs_identity::NodeId;
use rand::{Rng, RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::member::{Subnet, Zone};
use crate::wire::whole;
use hub::Leaf;
use hubs::Hubs;
use leaf::{Attachment, Pending};
use standing::Standing;

pub use config::{RolesConfig, RolesConfigError};
pub use message::{Attach, Hint, MAX_HINTS, Probe, Reply, RolesFault, RolesMessage};
pub use score::Facts;

/// Whether a node serves others.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum Role {
    /// It serves no other node, and is attached to hubs.
    #[default]
    Leaf,
    /// It is a hub: leaves are attached to it.
    Hub,
}

/// An input of [`Roles`].
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum RolesInput<'a> {
    /// A message arrived from a peer that the transport has authenticated.
    Message {
        /// The sender.
        from: NodeId,
        /// The subnet of the address that the message came from.
        subnet: Subnet,
        /// The received bytes.
        bytes: &'a [u8],
    },
    /// The transport found that a peer cannot be reached. This input is optional: without it, the
    /// machine waits for its own timeouts.
    Unreachable {
        /// The peer that cannot be reached.
        peer: NodeId,
    },
}

/// An action that the caller must carry out.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum RolesOutput {
    /// Send these bytes. Lost, repeated and reordered messages do no harm.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message, at most 350 bytes.
        bytes: Vec<u8>,
    },
    /// Handle this event.
    Event(RolesEvent),
}

/// A change that the application should know.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum RolesEvent {
    /// This node became a hub or a leaf. Publish the role in its peer record.
    Role(Role),
    /// The place of this node in the aggregation tree changed. Pass it to
    /// [`Tree::set_place`](crate::Tree::set_place).
    Place {
        /// The level: 0 leaf, 1 hub, 2 lead of a region, 3 root.
        level: u8,
        /// The node that this one reports to: the home of a leaf, the lead of a hub, or the root.
        parent: Option<NodeId>,
    },
    /// Another node has chosen this one as its parent. Pass it to
    /// [`Tree::admit`](crate::Tree::admit).
    Child {
        /// The ID of the new child.
        id: NodeId,
        /// The level that it claims. It is always lower than that of this node.
        level: u8,
    },
    /// A node no longer has this one as its parent. Pass it to
    /// [`Tree::dismiss`](crate::Tree::dismiss).
    ChildGone {
        /// The ID of the former child.
        id: NodeId,
    },
    /// No hub answers. Find others in the DHT or a file, and pass them to [`Roles::learn`].
    Isolated,
}

/// Counts since the start.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct RolesCounters {
    /// Messages of all kinds, including replies to probes.
    pub sent: u64,
    /// Changes of role.
    pub flips: u64,
    /// Hubs dropped because they did not answer.
    pub hubs_lost: u64,
    /// Leaves invited to become hubs.
    pub invited: u64,
}

/// A state machine that decides whether this node is a hub, and which hubs it uses. Each node
/// decides from its own measurements and those of its neighbours.
///
/// A leaf is attached to two or three hubs in distinct zones. The nearest one is its *home*. If a
/// hub does not answer, the leaf probes the others at once. A hub with too many leaves invites one
/// of them to become a hub too. It chooses among leaves that have a high score, are reachable, and
/// have been attached for 20 min. Hubs near each other form a region, and report to one of them,
/// the *lead*. The leads report to one *root*.
///
/// The caller passes messages and the time in, and carries out what
/// [`poll_output`](Self::poll_output) returns.
#[derive(Debug)]
pub struct Roles {
    config: RolesConfig,
    me: NodeId,
    epoch: Duration,
    now: Duration,
    rng: ChaCha8Rng,
    standing: Standing,
    hubs: Hubs,
    /// The hubs from [`learn`](Self::learn). The node returns to them if no other hub is left.
    seeds: Vec<NodeId>,
    /// For a leaf, its hubs. For a hub, its lead or the root.
    attached: Vec<Attachment>,
    /// When the next attached hub is probed.
    probe_at: Duration,
    home: Option<NodeId>,
    pending: BTreeMap<u32, Pending>,
    leaves: BTreeMap<NodeId, Leaf>,
    /// The number of attached nodes that are leaves. It is cached, because each reply contains it.
    leaf_count: usize,
    /// The level and the parent that the last `RolesEvent::Place` reported.
    place: (u8, Option<NodeId>),
    /// Whether this hub is the lead of its region.
    is_lead: bool,
    /// The checks in a row at which this hub was neither a lead nor followed one.
    lone_checks: u32,
    /// The root that this node knows. A lead without one is the root itself.
    root: Option<NodeId>,
    /// When this hub may next ask its leaves to dial a candidate, to test that it is reachable.
    dial_at: Duration,
    /// When this leaf may next dial such a candidate.
    vouch_at: Duration,
    invite_at: Duration,
    explore_at: Duration,
    /// Until then, the node probes other hubs more often, because it is new or has a new role.
    young_until: Duration,
    seek_at: Option<Duration>,
    tick_at: Duration,
    isolated_at: Duration,
    last_nonce: u32,
    outbox: VecDeque<RolesOutput>,
    counters: RolesCounters,
}

/// Maximum number of hubs that [`Roles::learn`] remembers.
const SEEDS_MAX: usize = 16;
/// How long a new node or a new hub probes others more often.
const YOUNG: Duration = Duration::from_secs(300);

impl Roles {
    /// Creates the state machine. `now` is the time since a fixed moment that the caller chooses.
    /// `seed` is the only source of random numbers, also of nonces, so it must be unpredictable
    /// outside of simulations.
    ///
    /// # Errors
    /// [`RolesConfigError`] names the wrong setting.
    pub fn new(
        config: RolesConfig,
        me: NodeId,
        now: Duration,
        seed: [u8; 32],
    ) -> Result<Self, RolesConfigError> {
        config.check()?;
        let mut rng = ChaCha8Rng::from_seed(seed);
        let tick_at = config.probe_interval.mul_f64(rng.random_range(0.01..1.0));
        let mut roles = Self {
            standing: Standing::new(config.initial, &mut rng),
            me,
            epoch: now,
            now: Duration::ZERO,
            hubs: Hubs::default(),
            seeds: Vec::new(),
            attached: Vec::new(),
            probe_at: Duration::ZERO,
            home: None,
            pending: BTreeMap::new(),
            leaves: BTreeMap::new(),
            leaf_count: 0,
            place: (0, None),
            is_lead: false,
            lone_checks: 0,
            root: None,
            dial_at: Duration::ZERO,
            vouch_at: Duration::ZERO,
            invite_at: config.settle_interval.mul_f64(rng.random_range(0.01..1.0)),
            explore_at: tick_at / 8,
            young_until: YOUNG,
            seek_at: None,
            tick_at,
            isolated_at: Duration::ZERO,
            last_nonce: rng.next_u32(),
            outbox: VecDeque::new(),
            counters: RolesCounters::default(),
            rng,
            config,
        };
        roles.tell_place();
        Ok(roles)
    }

    /// Adds hubs that the node can ask first, from the DHT, a file or a friend. The last 16 are
    /// remembered.
    pub fn learn(&mut self, now: Duration, hubs: &[NodeId]) {
        self.advance_clock(now);
        for id in hubs.iter().filter(|id| **id != self.me) {
            if !self.seeds.contains(id) {
                self.seeds.push(*id);
            }
        }
        let excess = self.seeds.len().saturating_sub(SEEDS_MAX);
        self.seeds.drain(..excess);
        self.hear_of_seeds();
        self.seek();
    }

    /// Sets the zone of this node, after the node learnt its address or moved. The next probes
    /// inform other nodes.
    pub fn set_zone(&mut self, zone: Zone) {
        self.config.zone = zone;
    }

    /// Replaces [`RolesConfig::probe_interval`] and [`RolesConfig::explore_interval`], from the next probe on.
    /// A hub forgets a leaf that is silent for 2.5 of the hub's own probe intervals.
    ///
    /// # Errors
    /// [`RolesConfigError`]. Nothing has changed.
    pub fn set_intervals(&mut self, probe: Duration, explore: Duration) -> Result<(), RolesConfigError> {
        let config = RolesConfig { probe_interval: probe, explore_interval: explore, ..self.config.clone() };
        config.check()?;
        self.config = config;
        Ok(())
    }

    /// Sets what the node measured about itself. Call it whenever that changes.
    pub fn set_facts(&mut self, now: Duration, facts: Facts) {
        self.advance_clock(now);
        self.standing.facts = facts;
    }

    /// Call this before the device goes to sleep or the program ends. A hub asks its leaves to use
    /// others.
    pub fn suspend(&mut self, now: Duration) {
        self.advance_clock(now);
        self.standing.is_asleep = true;
        if self.standing.role == Role::Hub {
            self.give_up();
        }
        self.detach_all();
    }

    /// Call this after the device woke up, or its network changed. The node measures everything
    /// again.
    pub fn resume(&mut self, now: Duration) {
        self.advance_clock(now);
        self.standing.wake();
        self.tick_at = self.now + self.config.probe_limit;
        self.seek();
    }

    /// Handles a received message or a failed connection.
    ///
    /// # Errors
    /// [`RolesFault`] if the sender broke the protocol. Only the clock has changed.
    pub fn handle_input(&mut self, now: Duration, input: RolesInput<'_>) -> Result<(), RolesFault> {
        self.advance_clock(now);
        let (from, subnet, bytes) = match input {
            RolesInput::Message { from, subnet, bytes } => (from, subnet, bytes),
            RolesInput::Unreachable { peer } => {
                self.lose(peer);
                return Ok(());
            }
        };
        let named = |id: &[u8; 32]| self.hubs.named(id);
        match whole(bytes, |bytes| RolesMessage::decode_among(bytes, &named))? {
            RolesMessage::Probe(probe) => self.serve(from, subnet, &probe),
            RolesMessage::Reply(reply) => return self.take_reply(from, reply),
            RolesMessage::Leaving { hubs } => return self.take_leave(from, &hubs),
            RolesMessage::Detach => self.forget_leaf(&from),
            RolesMessage::Invite => return self.take_invitation(from),
            RolesMessage::DialMe { nonce } => return self.have_dialled(from, nonce),
            RolesMessage::Dial { candidate, nonce } => return self.dial(from, candidate, nonce),
            RolesMessage::Vouch { nonce } => return self.take_vouch(from, subnet, nonce),
        }
        Ok(())
    }

    /// Does what is due at `now`. Calls that are early, late or repeated do no harm.
    pub fn handle_timeout(&mut self, now: Duration) {
        self.advance_clock(now);
        self.expire_probes();
        self.probe_due();
        if self.seek_at.is_some_and(|at| at <= self.now) {
            self.seek_at = None;
            self.seek();
        }
        if self.explore_at <= self.now {
            self.explore();
            // Probe sooner while a known hub has not answered yet, since it may be new and have
            // room.
            let haste = if self.hubs.are_measured() { 1 } else { 4 };
            let span = self.config.explore_interval / self.pace().max(haste);
            self.explore_at = self.now + span.mul_f64(self.rng.random_range(0.8..1.2));
        }
        if self.tick_at <= self.now {
            self.tick();
            self.tick_at = self.now + self.config.probe_interval.mul_f64(self.rng.random_range(0.9..1.1));
        }
        self.tell_place();
    }

    /// Returns the next thing to do, oldest first. After `None`, wait.
    #[must_use]
    pub fn poll_output(&mut self) -> Option<RolesOutput> {
        self.outbox.pop_front()
    }

    /// When to call [`handle_timeout`](Self::handle_timeout) next. It is always later than the time
    /// of the last such call.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Duration> {
        let pending = self.pending.values().map(|pending| pending.until);
        let fixed = [self.explore_at, self.tick_at].into_iter().chain(self.next_probe()).chain(self.seek_at);
        pending.chain(fixed).min().map(|at| self.epoch.saturating_add(at))
    }

    /// Whether this node is a hub or a leaf.
    #[must_use]
    pub fn role(&self) -> Role {
        self.standing.role
    }

    /// The level of this node (0 leaf, 1 hub, 2 lead of a region, 3 root), and its parent: its home
    /// hub, its lead or the root.
    #[must_use]
    pub fn place(&self) -> (u8, Option<NodeId>) {
        self.place
    }

    /// The hubs that this node is attached to, with the smoothed round trip to each.
    pub fn attached(&self) -> impl Iterator<Item = (NodeId, Option<Duration>)> {
        self.attached.iter().map(|hub| (hub.id, self.hubs.rtt(&hub.id)))
    }

    /// The hub that this node reports to: for a leaf, the nearest one.
    #[must_use]
    pub fn home(&self) -> Option<NodeId> {
        self.home
    }

    /// The number of leaves that are attached to this hub.
    #[must_use]
    pub fn leaves(&self) -> usize {
        self.leaf_count
    }

    /// The number of leaves that another hub had when it last answered.
    #[must_use]
    pub fn leaves_of(&self, hub: &NodeId) -> Option<usize> {
        self.hubs.find(hub).filter(|known| known.rtt.is_some()).map(|known| known.leaves.into())
    }

    /// How fit this node is to be a hub, from 0 to 1,000.
    #[must_use]
    pub fn score(&self) -> u16 {
        score::score(&self.standing.facts, self.hubs.median_rtt())
    }

    /// Counts since the start.
    #[must_use]
    pub fn counters(&self) -> RolesCounters {
        self.counters
    }

    fn advance_clock(&mut self, now: Duration) {
        self.now = self.now.max(now.saturating_sub(self.epoch));
    }

    /// Returns the factor for the rate at which this node probes other hubs. It is 12 for new
    /// nodes, and 1 for other leaves. It is 8 for hubs, because leaves learn of other hubs from
    /// them.
    fn pace(&self) -> u32 {
        match self.standing.role {
            _ if self.now < self.young_until => 12,
            Role::Hub => 8,
            Role::Leaf => 1,
        }
    }

    fn tick(&mut self) {
        self.weigh_up();
        if self.standing.role == Role::Hub {
            self.forget_silent_leaves();
            self.draw();
            self.choose_lead();
        } else {
            self.ask_to_be_dialled();
            self.choose_home();
        }
        self.seek();
    }

    fn tell_place(&mut self) {
        let place = (self.level(), self.parent());
        if place != self.place {
            self.place = place;
            // Only nodes of lower levels stay attached. The others must attach again if the level
            // rises, so that `RolesEvent::Child` reports them again.
            let outgrown = self.leaves.iter().filter(|(_, leaf)| leaf.level >= place.0.max(1));
            for id in outgrown.map(|(id, _)| *id).collect::<Vec<_>>() {
                self.forget_leaf(&id);
            }
            self.event(RolesEvent::Place { level: place.0, parent: place.1 });
        }
    }

    fn event(&mut self, event: RolesEvent) {
        self.outbox.push_back(RolesOutput::Event(event));
    }

    fn send(&mut self, to: NodeId, message: &RolesMessage) {
        let mut bytes = Vec::new();
        message.encode(&mut bytes);
        self.counters.sent += 1;
        if self.standing.role == Role::Leaf {
            self.standing.open(to, self.now);
        }
        self.outbox.push_back(RolesOutput::Send { to, bytes });
    }
}
