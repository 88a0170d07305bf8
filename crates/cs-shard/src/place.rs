//! Decides which node holds each replica of the next map (SHARD-6).
//!
//! A node's *load* is the number of its replicas. Its *share* is its fair load, and its *target* is
//! that share in whole partitions (see `failure_domains`).
//!
//! 1. Holders that are still members keep their replicas.
//! 2. Where the holders of a partition break the limits of `failure_domains`, the fullest of them
//!    loses its replica. The fullest node is the one with the most replicas relative to its fair
//!    share.
//! 3. Nodes above their maximum load release replicas, which become *vacant*.
//! 4. Each vacant replica goes to the first node on the ring that the limits allow. The order of
//!    preference is: zones that must hold every partition; nodes below their minimum load (not in a
//!    first map); nodes below their target; nodes below their maximum. If there is no such node, a
//!    chain of moves makes room. The last choice is the least full node.
//! 5. Nodes below their minimum load take replicas from nodes above their target.
//! 6. Steps 3 to 5 are repeated until nothing changes, at most six times.
//! 7. `rebalance` undoes moves that were not needed.
//!
//! The maximum load is the share plus `Config::slack_percent`, and at least the share rounded up.
//! The minimum load is the share minus that slack, and at most the share rounded down. Differences
//! of less than 1/256 of a partition do not count.
//!
//! Every node must compute the same map, so the order of all steps matters. Tests compare maps with
//! recorded hashes. A change of the order needs a new version of the protocol.

use std::collections::VecDeque;

use crate::config::Config;
use crate::failure_domains::{Domains, FINE, replicas};
use crate::rebalance::take_back;
use crate::ring::Ring;
use crate::table::Located;

/// Marks a replica that no node holds.
pub(crate) const VACANT: u16 = u16::MAX;
/// A walk along the ring visits at most this many tokens. After that, all nodes are searched.
const WALK_LIMIT: usize = 256;
/// The most nodes that one search for a chain of moves visits.
const CHAIN_LIMIT: usize = 64;
/// How often steps 3 to 5 are repeated at most. One move can allow another. With too few rounds,
/// the next epoch would move replicas although no member changed.
const ROUNDS: usize = 6;
/// The smallest difference between a load and a share that counts, in partitions times [`FINE`]. It
/// is larger than all rounding errors.
const NOTHING: u64 = FINE / 256;
/// If at most this many nodes have room, full nodes give their replicas to them directly.
const FEW: usize = 32;
/// The number of nodes with room from which a search for a chain starts.
const CHAIN_STARTS: usize = 4;

/// Places all vacant replicas and balances the loads (SHARD-6). `slots` holds the nodes of each
/// partition, as indices into the members, or [`VACANT`]. No slot of the result is vacant.
pub(crate) fn place<M: Located>(members: &[M], config: &Config, slots: Vec<u16>) -> Vec<u16> {
    let before = slots.clone();
    let mut placer = Placer::new(members, config, slots);
    placer.evict_illegal();
    let ring = Ring::of(members, config.tokens);
    for _ in 0..ROUNDS {
        let last = placer.slots.clone();
        placer.shed();
        placer.fill(&ring);
        placer.level();
        if placer.slots == last {
            break;
        }
    }
    take_back(&mut placer, &before);
    placer.slots
}

pub(crate) struct Placer {
    domains: Domains,
    pub(crate) replicas: usize,
    pub(crate) slots: Vec<u16>,
    pub(crate) load: Vec<u32>,
    /// The minimum and maximum load of each node. Replicas move only if a load is outside these
    /// bounds.
    pub(crate) least: Vec<u32>,
    pub(crate) most: Vec<u32>,
}

impl Placer {
    fn new<M: Located>(members: &[M], config: &Config, slots: Vec<u16>) -> Self {
        let domains = Domains::new(members, config);
        let slack = u64::from(config.slack_percent);
        let above = |share: &u64| {
            let (near, far) = (share.saturating_sub(NOTHING), share * (100 + slack) / 100 + NOTHING);
            near.div_ceil(FINE).max(far / FINE) as u32
        };
        let below = |share: &u64| {
            let (near, far) = (share + NOTHING, (share * (100 - slack) / 100).saturating_sub(NOTHING));
            far.div_ceil(FINE).min(near / FINE) as u32
        };
        let most = domains.share.iter().map(above).collect();
        let least = domains.share.iter().map(below).collect();
        let mut load = vec![0; members.len()];
        slots.iter().filter(|node| **node != VACANT).for_each(|node| load[usize::from(*node)] += 1);
        Self { domains, replicas: replicas(members, config), slots, load, least, most }
    }

    fn partitions(&self) -> usize {
        self.slots.len() / self.replicas
    }

    fn holders(&self, partition: usize) -> &[u16] {
        &self.slots[partition * self.replicas..][..self.replicas]
    }

    fn spare(&self, node: usize) -> u32 {
        self.domains.target[node].saturating_sub(self.load[node])
    }

    pub(crate) fn set(&mut self, slot: usize, node: usize) {
        self.vacate(slot);
        self.slots[slot] = node as u16;
        self.load[node] += 1;
    }

    fn vacate(&mut self, slot: usize) {
        let before = std::mem::replace(&mut self.slots[slot], VACANT);
        if before != VACANT {
            self.load[usize::from(before)] -= 1;
        }
    }

    /// Whether `node` may hold `partition` together with its other holders. The holder in slot
    /// `instead` does not count.
    pub(crate) fn legal(&self, partition: usize, node: usize, instead: Option<usize>) -> bool {
        let (mut zone, mut subnet) = (0, 0);
        for (i, other) in self.holders(partition).iter().enumerate() {
            let other = usize::from(*other);
            if Some(partition * self.replicas + i) == instead || other == usize::from(VACANT) {
                continue;
            }
            if other == node {
                return false;
            }
            zone += usize::from(self.domains.zone[other] == self.domains.zone[node]);
            subnet += usize::from(self.domains.subnet[other] == self.domains.subnet[node]);
        }
        zone < self.domains.zone_limit && subnet < self.domains.subnet_limit
    }

    /// Whether `a` has more replicas than `b`, relative to their fair shares.
    fn fuller(&self, a: usize, b: usize) -> bool {
        u128::from(self.load[a]) * u128::from(self.domains.share[b])
            > u128::from(self.load[b]) * u128::from(self.domains.share[a])
    }

    /// Where the holders of a partition break the limits, the fullest of them loses its replica.
    fn evict_illegal(&mut self) {
        for partition in 0..self.partitions() {
            loop {
                let range = partition * self.replicas..(partition + 1) * self.replicas;
                let mut worst: Option<usize> = None;
                for slot in range.filter(|slot| self.slots[*slot] != VACANT) {
                    let node = usize::from(self.slots[slot]);
                    if !self.legal(partition, node, Some(slot))
                        && worst.is_none_or(|other| self.fuller(node, usize::from(self.slots[other])))
                    {
                        worst = Some(slot);
                    }
                }
                match worst {
                    Some(slot) => self.vacate(slot),
                    None => break,
                }
            }
        }
    }

    /// Nodes above their maximum load give replicas away. If few nodes have room, the replicas go
    /// to them directly. Otherwise [`fill`](Self::fill) places them. Partitions that already miss a
    /// replica come last.
    fn shed(&mut self) {
        let needy: Vec<usize> = (0..self.load.len()).filter(|node| self.spare(*node) > 0).collect();
        if needy.len() <= FEW {
            self.hand_over(&needy);
        }
        for whole_only in [true, false] {
            for partition in 0..self.partitions() {
                if whole_only && self.holders(partition).contains(&VACANT) {
                    continue;
                }
                for slot in partition * self.replicas..(partition + 1) * self.replicas {
                    if self.overfull(slot) {
                        self.vacate(slot);
                        break;
                    }
                }
            }
        }
    }

    fn hand_over(&mut self, needy: &[usize]) {
        for slot in 0..self.slots.len() {
            let partition = slot / self.replicas;
            if self.overfull(slot) {
                let fits =
                    |node: &&usize| self.spare(**node) > 0 && self.legal(partition, **node, Some(slot));
                let emptiest = needy
                    .iter()
                    .filter(fits)
                    .reduce(|best, node| if self.fuller(*best, *node) { node } else { best });
                if let Some(node) = emptiest {
                    self.set(slot, *node);
                }
            }
        }
    }

    fn overfull(&self, slot: usize) -> bool {
        let node = usize::from(self.slots[slot]);
        self.slots[slot] != VACANT && self.load[node] > self.most[node]
    }

    fn fill(&mut self, ring: &Ring) {
        let fresh = self.load.iter().all(|load| *load == 0);
        let target = &self.domains.target;
        // Nodes below their minimum load come first, since they would otherwise need moves later.
        let mut short = (!fresh).then(|| Walk::new(ring.clone(), &self.least));
        let mut walk = Walk::new(ring.clone(), target);
        let of_zone =
            |zone: &u16| (*zone, Walk::new(ring.filtered(|node| self.domains.zone[node] == *zone), target));
        let mut tight: Vec<(u16, Walk)> = self.domains.tight.iter().map(of_zone).collect();
        for partition in 0..self.partitions() {
            // The position of the partition on the ring (SHARD-1).
            let position = (partition as u64) << (64 - self.partitions().ilog2());
            for slot in partition * self.replicas..(partition + 1) * self.replicas {
                if self.slots[slot] != VACANT {
                    continue;
                }
                let needy = tight.iter_mut().find_map(|(zone, walk)| {
                    let held = self
                        .holders(partition)
                        .iter()
                        .filter(|node| **node != VACANT && self.domains.zone[usize::from(**node)] == *zone);
                    if held.count() < self.domains.zone_limit {
                        walk.next(self, partition, position)
                    } else {
                        None
                    }
                });
                let direct = needy
                    .or_else(|| short.as_mut()?.next(self, partition, position))
                    .or_else(|| walk.next(self, partition, position))
                    .or_else(|| self.any(partition, &self.domains.target));
                // A new map has no data, so a chain of moves costs nothing. In later maps, it moves
                // less data to let a node exceed its share, within the slack.
                let node = direct
                    .or_else(|| if fresh { self.make_room(partition) } else { None })
                    .or_else(|| self.any(partition, &self.most))
                    .or_else(|| self.make_room(partition))
                    .or_else(|| self.least_full(partition))
                    .expect("the limits leave a place for each replica");
                self.set(slot, node);
            }
        }
    }

    fn any(&self, partition: usize, limit: &[u32]) -> Option<usize> {
        (0..self.load.len())
            .find(|node| self.load[*node] < limit[*node] && self.legal(partition, *node, None))
    }

    /// Makes room for a replica of `partition`: a node that may hold it gives another replica away.
    /// That replica goes along a chain of moves to a node with room.
    fn make_room(&mut self, partition: usize) -> Option<usize> {
        let starts: Vec<usize> =
            (0..self.load.len()).filter(|node| self.spare(*node) > 0).take(CHAIN_STARTS).collect();
        starts.into_iter().find_map(|start| {
            self.pass_on(start, Some(partition), |placer, node| placer.legal(partition, node, None))
        })
    }

    fn least_full(&self, partition: usize) -> Option<usize> {
        let legal = (0..self.load.len()).filter(|node| self.legal(partition, *node, None));
        legal.reduce(|best, node| if self.fuller(best, node) { node } else { best })
    }

    /// Nodes below their minimum load take replicas from nodes above their target.
    fn level(&mut self) {
        for node in 0..self.load.len() {
            if self.load[node] >= self.least[node] {
                continue;
            }
            let start = self.slots.len() / self.load.len() * node / self.replicas;
            for partition in (start..self.partitions()).chain(0..start) {
                if self.load[node] >= self.least[node] {
                    break;
                }
                let giver = (partition * self.replicas..(partition + 1) * self.replicas).find(|slot| {
                    let giver = usize::from(self.slots[*slot]);
                    self.load[giver] > self.domains.target[giver] && self.legal(partition, node, Some(*slot))
                });
                if let Some(slot) = giver {
                    self.set(slot, node);
                }
            }
            let above = |placer: &Self, giver: usize| placer.load[giver] > placer.domains.target[giver];
            while self.load[node] < self.least[node] && self.pass_on(node, None, above).is_some() {}
        }
    }

    /// Finds the shortest chain of moves from a node that satisfies `goal` to `start`, and carries
    /// it out. The first node loses a replica and `start` gets one. Each node between them gets one
    /// and gives one away. The partition `kept` does not move. Returns the first node.
    fn pass_on(
        &mut self,
        start: usize,
        kept: Option<usize>,
        goal: impl Fn(&Self, usize) -> bool,
    ) -> Option<usize> {
        // For each node, the slot that it gives away and the node that takes it.
        let mut gives: Vec<Option<(usize, usize)>> = vec![None; self.load.len()];
        let mut queue = VecDeque::from([start]);
        for _ in 0..CHAIN_LIMIT {
            let taker = queue.pop_front()?;
            for slot in 0..self.slots.len() {
                let (partition, giver) = (slot / self.replicas, self.slots[slot]);
                let node = usize::from(giver);
                if giver == VACANT || node == start || gives[node].is_some() || Some(partition) == kept {
                    continue;
                }
                let used = |at: usize| gives[at].is_some_and(|(other, _)| other / self.replicas == partition);
                let chain = std::iter::successors(Some(taker), |at| gives[*at].map(|(_, to)| to));
                if !self.legal(partition, taker, Some(slot)) || chain.into_iter().any(used) {
                    continue;
                }
                gives[node] = Some((slot, taker));
                if goal(self, node) {
                    let mut at = node;
                    while let Some((slot, to)) = gives[at].filter(|_| at != start) {
                        self.set(slot, to);
                        at = to;
                    }
                    return Some(node);
                }
                queue.push_back(node);
            }
        }
        None
    }
}

/// A walk along the ring that skips full nodes.
struct Walk {
    ring: Ring,
    /// For each token, the token at which a search continues: the same or a later one. All skipped
    /// tokens belong to full nodes.
    next: Vec<u32>,
    /// The load at which each node is full.
    limit: Vec<u32>,
}

impl Walk {
    fn new(ring: Ring, limit: &[u32]) -> Self {
        let next = (0..ring.len() as u32).collect();
        Self { ring, next, limit: limit.to_vec() }
    }

    /// The first node from `position` on that has room and may hold the partition.
    fn next(&mut self, placer: &Placer, partition: usize, position: u64) -> Option<usize> {
        let mut token = self.ring.first_at(position) % self.ring.len().max(1);
        for _ in 0..WALK_LIMIT.min(self.ring.len()) {
            token = self.open(placer, token)?;
            let node = self.ring.node(token);
            if placer.legal(partition, node, None) {
                return Some(node);
            }
            token = (token + 1) % self.ring.len();
        }
        None
    }

    /// Returns the first token of a node with room, starting at `token`. Shortens the path for
    /// later searches.
    fn open(&mut self, placer: &Placer, mut token: usize) -> Option<usize> {
        let mut steps = 0;
        loop {
            let next = self.next[token] as usize;
            if next == token {
                let node = self.ring.node(token);
                if placer.load[node] < self.limit[node] {
                    return Some(token);
                }
                self.next[token] = ((token + 1) % self.ring.len()) as u32;
            } else {
                self.next[token] = self.next[next];
                token = next;
            }
            steps += 1;
            if steps > 2 * self.ring.len() {
                return None;
            }
        }
    }
}
