//! Joins the network, and joins it again after an outage (DHT-16).
//!
//! A node's *position* is the hash of its ID. Its *neighbours* are the peers closest to it.
//!
//! 1. The node asks each bootstrap peer for a random sample of its routing table.
//! 2. It looks up its own position, starting from all these samples. So one hostile bootstrap peer
//!    cannot control the result. The lookup reaches the neighbours, which add the node to their
//!    tables. The node has now joined.
//! 3. It looks up a random key in each bucket, to fill its own table, unless the network is small.
//! 4. It repeats steps 1 and 2 after 20 s. The wait doubles each time, up to an hour. Without this,
//!    nodes that join at the same time can form a separate network.
//!
//! If no bootstrap peer answers, the node tries again after 2 s. This wait doubles up to 64 s.
//! A peer that was only introduced may be a client, which never answers. It is tried for a minute.
//!
//! If 8 requests in a row get no answer, the node assumes that it is offline. It returns to step 1,
//! and also asks peers from its routing table.

use super::{Dht, Goal, Purpose};
use crate::config::K;
use crate::event::{Contact, Event, LookupId};
use crate::timers::Timer;
use crate::wire::{Ask, MAX_MESSAGE, Node};
use alloc::vec::Vec;
use core::time::Duration;
use cs_identity::NodeId;

/// Maximum number of bootstrap peers that are remembered.
const SEEDS_MAX: usize = 64;
/// Maximum number of addresses of one bootstrap peer that are tried.
const SEED_ADDRS_MAX: usize = 4;
/// Number of known peers that are tried in addition to the bootstrap peers.
const KNOWN_MAX: usize = 16;
/// The wait after the first attempt. It doubles up to [`BACKOFF_MAX`].
const BACKOFF_MIN: Duration = Duration::from_secs(2);
const BACKOFF_MAX: Duration = Duration::from_secs(64);
/// Number of attempts that include the introduced peers.
const INTRODUCED_ATTEMPTS: u32 = 5;
/// How long a store waits for the first peer. After that, it reports zero replicas. The node keeps
/// the record, and stores it after joining.
const FIRST_PEER_LIMIT: Duration = Duration::from_secs(10);
/// After this many lost requests in a row, the node assumes that it is offline. With a small
/// routing table, fewer are enough.
const LOSSES_MAX: u32 = 8;
/// The first wait before a joined node looks up its own position again. It doubles up to
/// `Config::refresh_interval`.
const RESETTLE_MIN: Duration = Duration::from_secs(20);
/// Number of bootstrap peers that are asked for new samples before each such lookup.
const RESETTLE_SEEDS: usize = 3;

#[derive(Debug, Default)]
pub(crate) struct Join {
    seeds: Vec<Contact>,
    /// The seeds that nobody has named as bootstrap peers.
    introduced: Vec<NodeId>,
    stage: Stage,
    retry_at: Duration,
    attempts: u32,
    /// The running lookup of this node's own position. Samples that arrive late are added to it.
    placing: Option<LookupId>,
    /// When this node looks up its own position again.
    resettle_at: Duration,
    settled: u32,
    /// When the last answer arrived.
    pub(crate) answered_at: Duration,
    /// Requests lost since then.
    losses: u32,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    /// No peer is known.
    #[default]
    Alone,
    /// The node waits for samples from bootstrap peers.
    Calling,
    /// A peer answered, and the node looks up its own position.
    Placing,
    /// The peers closest to this node know it.
    Joined,
}

impl Join {
    /// Whether the node may soon know its first peers.
    pub(crate) const fn is_pending(&self) -> bool {
        matches!(self.stage, Stage::Calling | Stage::Placing)
    }
}

impl Dht {
    pub(crate) fn join_through(&mut self, contacts: Vec<Contact>) {
        self.remember_seeds(contacts);
        if !matches!(self.join.stage, Stage::Placing) {
            self.start_over();
        }
    }

    pub(crate) fn join_through_introduced(&mut self, contact: &Contact) {
        let Join { seeds, introduced, .. } = &self.join;
        let is_named = seeds.iter().any(|seed| seed.id == contact.id) && !introduced.contains(&contact.id);
        self.join_through(alloc::vec![contact.clone()]);
        self.join.introduced.extend((!is_named).then_some(contact.id));
    }

    /// The bytes that a reply needs for its nodes (DHT-27). After its join, a node with a small table
    /// knows the whole network. The length of replies would be no measure, since peers choose that.
    pub(crate) fn room_for_nodes(&self) -> usize {
        /// The bytes of a node with an IPv6 address.
        const NODE: usize = 51;
        match self.join.stage {
            Stage::Joined => NODE * (self.table.len() + 2),
            _ => MAX_MESSAGE,
        }
    }

    /// Remembers bootstrap peers, the newest first, with one entry for each peer.
    pub(crate) fn remember_seeds(&mut self, contacts: Vec<Contact>) {
        let me = self.me;
        let Join { seeds, introduced, .. } = &mut self.join;
        for mut contact in contacts.into_iter().filter(|contact| contact.id != me).take(SEEDS_MAX) {
            contact.addrs.truncate(SEED_ADDRS_MAX);
            seeds.retain(|known| known.id != contact.id);
            introduced.retain(|id| *id != contact.id);
            seeds.insert(0, contact);
        }
        seeds.truncate(SEEDS_MAX);
        introduced.retain(|id| seeds.iter().any(|seed| seed.id == *id));
    }

    /// Starts to join, and resets the waits between attempts.
    pub(crate) fn start_over(&mut self) {
        self.join.attempts = 0;
        self.join.settled = 0;
        self.call();
    }

    /// Requests samples from the bootstrap peers, and from some peers of the routing table.
    fn call(&mut self) {
        self.timers.clear(self.join.retry_at, Timer::Rejoin);
        let mut nodes: Vec<Node> = Vec::new();
        let Join { seeds, introduced, attempts, .. } = &self.join;
        for seed in
            seeds.iter().filter(|seed| *attempts < INTRODUCED_ATTEMPTS || !introduced.contains(&seed.id))
        {
            nodes.extend(seed.addrs.iter().map(|addr| Node { id: seed.id, addr: *addr }));
        }
        nodes.extend(self.seeds(self.table.here()).into_iter().take(KNOWN_MAX));
        if nodes.is_empty() {
            self.join.stage = Stage::Alone;
            return;
        }
        self.join.stage = Stage::Calling;
        let under_way: Vec<Node> =
            self.rpcs.values().filter(|rpc| rpc.purpose == Purpose::Join).map(|rpc| rpc.to).collect();
        nodes.retain(|node| !under_way.contains(node));
        let request = self.question(Ask::Sample).padded();
        for node in nodes {
            self.ask(node, &request, Purpose::Join);
        }
        let backoff = (BACKOFF_MIN * 2_u32.saturating_pow(self.join.attempts)).min(BACKOFF_MAX);
        let jitter = Duration::from_millis(self.draw(1_000) as u64);
        self.join.attempts = (self.join.attempts + 1).min(8);
        self.join.retry_at = self.now + backoff + jitter;
        self.timers.set(self.join.retry_at, Timer::Rejoin);
    }

    pub(crate) fn retry_join(&mut self) {
        match self.join.stage {
            Stage::Calling => {
                self.end_waiting_lookups();
                self.call();
            }
            // No new attempt is needed. Lookups that still have no peer to ask end now.
            Stage::Alone | Stage::Placing | Stage::Joined => self.end_waiting_lookups(),
        }
    }

    /// Starts the timer for [`FIRST_PEER_LIMIT`], unless a retry is already scheduled.
    pub(crate) fn wait_for_first_peer(&mut self) {
        if self.join.retry_at <= self.now {
            self.join.retry_at = self.now + FIRST_PEER_LIMIT;
            self.timers.set(self.join.retry_at, Timer::Rejoin);
        }
    }

    /// Handles the sample `named` from the bootstrap peer `peer`.
    pub(crate) fn meet(&mut self, peer: Node, named: &[Node]) {
        self.ask_config(peer);
        if let Some(lookup) = self.join.placing {
            // A late sample is added too. Otherwise the fastest bootstrap peer would control the
            // lookup.
            self.feed(lookup, named);
        }
    }

    pub(crate) fn note_answer(&mut self) {
        self.join.answered_at = self.now;
        self.join.losses = 0;
        // The first node of a network has no bootstrap peer. It joins when another node finds it.
        if matches!(self.join.stage, Stage::Calling | Stage::Alone) {
            self.join.stage = Stage::Placing;
            self.place();
        }
        self.feed_waiting_lookups();
    }

    /// Counts a lost request. After too many in a row, the node joins again.
    pub(crate) fn note_loss(&mut self) {
        self.join.losses = self.join.losses.saturating_add(1);
        let enough = LOSSES_MAX.min(2 * self.table.len() as u32 + 1);
        let is_silent = self.now.saturating_sub(self.join.answered_at) >= self.config.answer_limit;
        if self.join.stage == Stage::Joined && is_silent && self.join.losses >= enough {
            self.emit(Event::Isolated);
            self.start_over();
        }
    }

    /// Handles the end of the lookup of this node's own position.
    pub(crate) fn end_join(&mut self, is_found: bool) {
        self.join.placing = None;
        let is_new = self.join.stage != Stage::Joined;
        if !is_found && is_new {
            self.call();
            return;
        }
        let wait = RESETTLE_MIN.saturating_mul(2_u32.saturating_pow(self.join.settled));
        self.join.resettle_at = self.now + wait.min(self.config.refresh_interval);
        self.join.settled = self.join.settled.saturating_add(1);
        if is_new {
            self.join.stage = Stage::Joined;
            self.join.attempts = 0;
            self.emit(Event::Bootstrapped { contacts: self.table.len() });
            self.publications.all_due(self.now);
            self.publish_due();
            // With fewer peers, the lookup of this node's position has met all nodes.
            if self.table.len() >= K {
                self.refresh_all();
            }
        }
    }

    /// Looks up this node's own position again, with new samples from some bootstrap peers.
    pub(crate) fn resettle_if_due(&mut self) {
        if self.join.stage != Stage::Joined || self.join.placing.is_some() || self.now < self.join.resettle_at
        {
            return;
        }
        let may_answer = |id: &NodeId| !self.join.introduced.contains(id) || self.table.find(id).is_some();
        let seeds = self.join.seeds.iter().filter(|seed| may_answer(&seed.id));
        let seeds: Vec<Node> =
            seeds.filter_map(|seed| Some(Node { id: seed.id, addr: *seed.addrs.first()? })).collect();
        let start = self.draw(seeds.len());
        let request = self.question(Ask::Sample).padded();
        for seed in seeds.iter().cycle().skip(start).take(seeds.len().min(RESETTLE_SEEDS)) {
            self.ask(*seed, &request, Purpose::Join);
        }
        self.place();
    }

    fn place(&mut self) {
        let placing = self.start(Goal::Join, *self.table.here());
        if let Ok(lookup) = placing
            && self.queries.contains_key(&lookup)
        {
            self.join.placing = Some(lookup);
        } else if placing.is_err() {
            self.end_join(false);
        }
    }
}
