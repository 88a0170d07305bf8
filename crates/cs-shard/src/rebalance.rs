//! Undoes unnecessary moves of the module `place` (SHARD-6).
//!
//! Placing goes step by step, so it can move more replicas than needed. This module looks for
//! cycles of nodes in which each node passes one partition to the next. A cycle is carried out if
//! it brings more replicas back to their former holders than it takes away. The moves can also form
//! a path instead of a cycle, if the slack of the nodes at both ends allows it. This is cycle
//! cancelling for flows of minimum cost (Klein 1967).

use crate::place::{Placer, VACANT};

/// The largest number of members for which moves are undone. With more members, placing alone is
/// close to the minimum, and comparing all pairs of nodes costs too much.
const MEMBERS_MAX: usize = 128;
/// The largest number of cycles. Each saves at least one move.
const CYCLES_MAX: usize = 512;
/// The largest number of comparisons of a replica and a node, in all cycles together. It limits the
/// number of cycles in large maps only.
const LOOKS_MAX: usize = 1 << 30;
/// The cost if the giver has no partition that the taker may hold.
const NEVER: i8 = i8::MAX;

/// Undoes moves that were not needed. `before` is the holder of each slot before placing.
///
/// Cost of each cycle: replicas times members, and at worst the cube of the number of members.
pub(crate) fn take_back(placer: &mut Placer, before: &[u16]) {
    let nodes = placer.load.len();
    if nodes > MEMBERS_MAX || before.iter().all(|node| *node == VACANT) {
        return;
    }
    for _ in 0..CYCLES_MAX.min(LOOKS_MAX / (placer.slots.len() * nodes)) {
        let passes = Passes::new(placer, before);
        let Some(cycle) = passes.negative_cycle() else { return };
        if !carry_out(placer, &passes, &cycle) {
            return;
        }
    }
}

/// For each pair of nodes, the cheapest partition that the first could pass to the second. One
/// extra node at the end stands for the slack: a cycle through it is a path between real nodes.
struct Passes {
    nodes: usize,
    /// The cost for each pair, at index giver * (nodes + 1) + taker. It is -1 if a replica returns
    /// to a former holder, 1 if it leaves one, and otherwise 0.
    cost: Vec<i8>,
    slot: Vec<u32>,
}

impl Passes {
    fn new(placer: &Placer, before: &[u16]) -> Self {
        let nodes = placer.load.len();
        let mut passes =
            Self { nodes, cost: vec![NEVER; (nodes + 1).pow(2)], slot: vec![0; (nodes + 1).pow(2)] };
        for (slot, giver) in placer.slots.iter().enumerate() {
            let (partition, giver) = (slot / placer.replicas, usize::from(*giver));
            let held = &before[partition * placer.replicas..][..placer.replicas];
            let is_away = |node: usize| i8::from(!held.contains(&(node as u16)));
            for taker in (0..nodes).filter(|taker| *taker != giver) {
                let cost = is_away(taker) - is_away(giver);
                let pair = giver * (nodes + 1) + taker;
                if cost < passes.cost[pair] && placer.legal(partition, taker, Some(slot)) {
                    (passes.cost[pair], passes.slot[pair]) = (cost, slot as u32);
                }
            }
        }
        for node in 0..nodes {
            if placer.load[node] < placer.most[node] {
                passes.cost[node * (nodes + 1) + nodes] = 0;
            }
            if placer.load[node] > placer.least[node] {
                passes.cost[nodes * (nodes + 1) + node] = 0;
            }
        }
        passes
    }

    /// Finds a cycle that brings back more replicas than it takes away (Bellman and Ford). Returns
    /// its nodes in the order in which they pass partitions on.
    fn negative_cycle(&self) -> Option<Vec<usize>> {
        let all = self.nodes + 1;
        let mut distance = vec![0i32; all];
        let mut from = vec![usize::MAX; all];
        let mut changed = None;
        for _ in 0..=all {
            changed = None;
            for giver in 0..all {
                let row = &self.cost[giver * all..][..all];
                for (taker, cost) in row.iter().enumerate().filter(|(_, cost)| **cost != NEVER) {
                    if distance[giver] + i32::from(*cost) < distance[taker] {
                        distance[taker] = distance[giver] + i32::from(*cost);
                        from[taker] = giver;
                        changed = Some(taker);
                    }
                }
            }
            changed?;
        }
        // Going back one step for each node is sure to end on the cycle.
        let mut at = changed?;
        for _ in 0..all {
            at = from[at];
        }
        let mut cycle = vec![at];
        let mut step = from[at];
        while step != at {
            cycle.push(step);
            step = from[step];
        }
        cycle.reverse();
        Some(cycle)
    }
}

/// Carries out all moves of the cycle, or none. Two moves of the same partition can exclude each
/// other.
fn carry_out(placer: &mut Placer, passes: &Passes, cycle: &[usize]) -> bool {
    let all = passes.nodes + 1;
    let mut done: Vec<(usize, usize)> = Vec::new();
    for (at, giver) in cycle.iter().enumerate() {
        let taker = cycle[(at + 1) % cycle.len()];
        if *giver == passes.nodes || taker == passes.nodes {
            continue;
        }
        let slot = passes.slot[giver * all + taker] as usize;
        let fits = usize::from(placer.slots[slot]) == *giver
            && placer.legal(slot / placer.replicas, taker, Some(slot));
        if !fits {
            for (slot, giver) in done.into_iter().rev() {
                placer.set(slot, giver);
            }
            return false;
        }
        placer.set(slot, taker);
        done.push((slot, *giver));
    }
    true
}
