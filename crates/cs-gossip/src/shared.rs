//! State that all parts of the machine share: clock, randomness, timers and outputs.

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use cs_identity::NodeId;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use crate::config::Config;
use crate::egress::Egress;
use crate::machine::{Counters, Event, Output};
use crate::spanning_tree::Routes;
use crate::timers::{Timer, Timers};
use crate::wire::{Lane, Message};

#[derive(Debug)]
pub(crate) struct Core {
    pub(crate) config: Config,
    pub(crate) me: NodeId,
    pub(crate) now: Duration,
    pub(crate) timers: Timers,
    pub(crate) outbox: VecDeque<Output>,
    pub(crate) counters: Counters,
    /// Added and removed neighbours that `plumtree` has not handled yet.
    pub(crate) changes: VecDeque<Change>,
    /// The links that carry payloads.
    pub(crate) routes: Routes,
    /// Neighbours to which something was pushed, and which were silent for a while.
    pub(crate) suspects: Vec<NodeId>,
    /// Misbehaviour that `plumtree` noticed, and that `membership` has not handled yet.
    pub(crate) blames: Vec<(NodeId, Misdeed)>,
    /// Queues for peers whose transport reported how much it holds.
    pub(crate) egress: BTreeMap<NodeId, Egress>,
    rng: ChaCha8Rng,
    started_at: Duration,
    /// A digest of random numbers that peers sent.
    stirred: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    Up(NodeId),
    /// A neighbour asks to be one, so it had dropped this node.
    Again(NodeId),
    Down(NodeId),
}

/// Behaviour that changes a peer's score (GOS-16).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Misdeed {
    /// Bytes or payloads that are not valid.
    Invalid,
    /// It pushed a payload that this node had already.
    Duplicate,
}

impl Core {
    pub(crate) fn new(config: Config, me: NodeId, now: Duration, seed: [u8; 32]) -> Self {
        Self {
            config,
            me,
            now,
            timers: Timers::default(),
            outbox: VecDeque::new(),
            counters: Counters::default(),
            changes: VecDeque::new(),
            routes: Routes::new(me, now),
            suspects: Vec::new(),
            blames: Vec::new(),
            egress: BTreeMap::new(),
            rng: ChaCha8Rng::from_seed(seed),
            started_at: now,
            stirred: 0,
        }
    }

    pub(crate) fn send(&mut self, to: NodeId, lane: Lane, message: &Message) {
        self.send_until(to, lane, message.to_bytes(), self.after(self.config.cache_limit));
    }

    /// Sends a message even if its lane is full. The caller must bound how many it sends that way.
    pub(crate) fn send_anyway(&mut self, to: NodeId, lane: Lane, bytes: Vec<u8>, expires_at: Duration) {
        match self.egress.get_mut(&to) {
            Some(egress) => egress.push(lane, bytes, expires_at),
            None => self.hand_out(to, lane, bytes),
        }
        self.release(to);
    }

    /// Sends a message. Drops it if its lane is full, or if it still waits at `expires_at`. If the
    /// transport never reported a backlog for the peer, the message is output at once.
    pub(crate) fn send_until(&mut self, to: NodeId, lane: Lane, bytes: Vec<u8>, expires_at: Duration) {
        let Some(egress) = self.egress.get_mut(&to) else {
            return self.hand_out(to, lane, bytes);
        };
        egress.expire(self.now);
        if egress.has_room(lane, self.config.backlog_bytes) {
            egress.push(lane, bytes, expires_at);
        } else {
            self.counters.dropped += 1;
        }
        self.release(to);
    }

    /// Handles the transport's report of how much it holds for a peer (GOS-15).
    pub(crate) fn backlog(&mut self, peer: NodeId, bytes: usize) {
        let now = self.now;
        self.egress.entry(peer).or_insert_with(|| Egress::new(now)).reported(now, bytes);
        self.release(peer);
    }

    /// Whether a peer's queue has room for a payload of this lane.
    pub(crate) fn has_room(&self, peer: &NodeId, lane: Lane) -> bool {
        let limit = self.config.backlog_bytes;
        self.egress.get(peer).is_none_or(|egress| egress.has_room(lane, limit))
    }

    fn release(&mut self, peer: NodeId) {
        let now = self.now;
        while let Some((lane, bytes)) = self.egress.get_mut(&peer).and_then(|egress| egress.pop(now)) {
            self.hand_out(peer, lane, bytes);
        }
    }

    fn hand_out(&mut self, to: NodeId, lane: Lane, bytes: Vec<u8>) {
        self.counters.messages_sent += 1;
        self.counters.bytes_sent += bytes.len() as u64;
        self.outbox.push_back(Output::Send { to, lane, bytes });
    }

    pub(crate) fn event(&mut self, event: Event) {
        self.outbox.push_back(Output::Event(event));
    }

    /// The time after `span`. Always later than now, so a timer cannot fire in a loop.
    pub(crate) fn after(&self, span: Duration) -> Duration {
        self.now.saturating_add(span.max(Duration::from_micros(1)))
    }

    pub(crate) fn set_after(&mut self, timer: Timer, span: Duration) {
        let at = self.after(span);
        self.timers.set(timer, at);
    }

    /// A random time between three and five quarters of `span`, so that nodes do not act at the
    /// same moments.
    pub(crate) fn jitter(&mut self, span: Duration) -> Duration {
        span * (768 + self.below(512) as u32) / 1024
    }

    /// A random number below `bound`, which must not be zero. The modulo bias of a 64-bit number
    /// does not matter here.
    pub(crate) fn below(&mut self, bound: usize) -> usize {
        ((u128::from(self.rng.next_u64()) * bound as u128) >> 64) as usize
    }

    pub(crate) fn random(&mut self) -> u64 {
        self.rng.next_u64()
    }

    /// Lets a peer's random number change all later nonces.
    pub(crate) fn stir(&mut self, token: u32) {
        self.stirred = (self.stirred ^ u64::from(token)).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(32);
    }

    /// A nonce for a broadcast. After a restart with the same seed, it still differs from the
    /// earlier ones, unless the timing and the peers' pings are the same too (GOS-7).
    pub(crate) fn nonce(&mut self) -> u64 {
        self.random() ^ self.stirred ^ self.now.saturating_sub(self.started_at).as_nanos() as u64
    }

    /// Picks one of `nodes` at random.
    pub(crate) fn pick(&mut self, nodes: &[NodeId]) -> Option<NodeId> {
        if nodes.is_empty() {
            return None;
        }
        let at = self.below(nodes.len());
        nodes.get(at).copied()
    }

    /// Picks at most `count` of `nodes` at random. Returns them ascending.
    pub(crate) fn sample(&mut self, mut nodes: Vec<NodeId>, count: usize) -> Vec<NodeId> {
        let count = count.min(nodes.len());
        for at in 0..count {
            let other = at + self.below(nodes.len() - at);
            nodes.swap(at, other);
        }
        nodes.truncate(count);
        nodes.sort_unstable();
        nodes
    }
}
