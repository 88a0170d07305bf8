//! Joins the network, and joins it again after an outage (DHT-16).
//!
//! 1. The node asks all known bootstrap peers for a random sample of peers. Each answer adds to the
//!    lookup of the next step, so no single bootstrap peer decides which peers the node finds.
//! 2. It looks up its own position, so that its neighbours learn of it. Then it has joined.
//! 3. It looks up a random key of every bucket, to fill the table.
//! 4. It looks up its own position again after 20 seconds, 40, 80 and so on up to an hour, with new
//!    samples. Otherwise, nodes that joined through each other might never find the others.
//!
//! Failed attempts are repeated after 2 seconds, doubling to 64. After 8 requests in a row without
//! an answer, the node assumes that it is cut off. It then begins again, through bootstrap peers
//! and known ones.

use super::{Dht, Goal, Purpose};
use crate::event::{Contact, Event, LookupId};
use crate::timers::Timer;
use crate::wire::{Ask, Node};
use alloc::vec::Vec;
use core::time::Duration;

/// Maximum number of bootstrap peers that are remembered.
const SEEDS_MAX: usize = 64;
/// Maximum number of addresses of one bootstrap peer that are tried.
const SEED_ADDRS_MAX: usize = 4;
/// Number of known peers that are tried in addition to the bootstrap peers.
const KNOWN_MAX: usize = 16;
/// The wait after the first attempt. It doubles up to [`BACKOFF_MAX`].
const BACKOFF_MIN: Duration = Duration::from_secs(2);
const BACKOFF_MAX: Duration = Duration::from_secs(64);
/// How long a store waits while this node knows no peer. It then ends without a replica, and the
/// record is stored after the node has joined.
const FIRST_PEER_LIMIT: Duration = Duration::from_secs(10);
/// After this many lost requests in a row, the node considers itself cut off. With a small routing
/// table, fewer are enough.
const LOSSES_MAX: u32 = 8;
/// The first wait before a joined node looks up its own position again. It doubles up to
/// `Config::refresh_interval`.
const RESETTLE_MIN: Duration = Duration::from_secs(20);
/// Number of bootstrap peers that are asked for new samples each time.
const RESETTLE_SEEDS: usize = 3;

#[derive(Debug, Default)]
pub(crate) struct Join {
    seeds: Vec<Contact>,
    stage: Stage,
    retry_at: Duration,
    attempts: u32,
    /// The lookup of this node's own position. It also gets the peers that bootstrap peers name.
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
    /// Bootstrap peers were asked for others.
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

    /// Remembers bootstrap peers, the newest first, with one entry for each peer.
    pub(crate) fn remember_seeds(&mut self, contacts: Vec<Contact>) {
        let me = self.me;
        let seeds = &mut self.join.seeds;
        for mut contact in contacts.into_iter().filter(|contact| contact.id != me).take(SEEDS_MAX) {
            contact.addrs.truncate(SEED_ADDRS_MAX);
            seeds.retain(|known| known.id != contact.id);
            seeds.insert(0, contact);
        }
        seeds.truncate(SEEDS_MAX);
    }

    /// Starts to join, and resets the waits between attempts.
    pub(crate) fn start_over(&mut self) {
        self.join.attempts = 0;
        self.join.settled = 0;
        self.call();
    }

    /// Asks bootstrap peers and some known ones for others.
    fn call(&mut self) {
        self.timers.clear(self.join.retry_at, Timer::Rejoin);
        let mut nodes: Vec<Node> = Vec::new();
        for seed in &self.join.seeds {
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
            // Stores waited for a first peer, or a peer answered and named no other. In both cases,
            // the lookups that still wait end.
            Stage::Alone | Stage::Placing | Stage::Joined => self.end_waiting_lookups(),
        }
    }

    /// Sets the time at which stores no longer wait for a first peer.
    pub(crate) fn wait_for_first_peer(&mut self) {
        if self.join.retry_at <= self.now {
            self.join.retry_at = self.now + FIRST_PEER_LIMIT;
            self.timers.set(self.join.retry_at, Timer::Rejoin);
        }
    }

    /// Handles the answer of a bootstrap peer, which named these peers.
    pub(crate) fn meet(&mut self, peer: Node, named: &[Node]) {
        self.ask_config(peer);
        if let Some(lookup) = self.join.placing {
            // Each bootstrap peer adds its own view, so that the first answer does not decide
            // alone.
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

    /// A peer did not answer. If none answers any more, the node is cut off.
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
            self.refresh_all();
        }
    }

    /// Looks up this node's own position again, with new samples from some bootstrap peers.
    pub(crate) fn resettle_if_due(&mut self) {
        if self.join.stage != Stage::Joined || self.join.placing.is_some() || self.now < self.join.resettle_at
        {
            return;
        }
        let start = self.draw(self.join.seeds.len());
        let seeds =
            self.join.seeds.iter().cycle().skip(start).take(self.join.seeds.len().min(RESETTLE_SEEDS));
        let seeds: Vec<Node> =
            seeds.filter_map(|seed| Some(Node { id: seed.id, addr: *seed.addrs.first()? })).collect();
        let request = self.question(Ask::Sample).padded();
        for seed in seeds {
            self.ask(seed, &request, Purpose::Join);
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
