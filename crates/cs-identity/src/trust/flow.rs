//! Computes which people the flow policy accepts (rule ID-25).
//!
//! Nobody can recognise invented identities. But the policy limits how many of them are accepted if
//! one person is deceived. For this, each attestation gets a capacity, and each accepted person
//! needs one unit of flow from the user:
//!
//! 1. The user has a budget of *tickets*, which decide the capacities. At first, the budget is the
//!    number of roots, rounded up to a power of two. The roots share the tickets equally.
//! 2. In order of distance from the roots, each person keeps one ticket. The other tickets go to
//!    the people whom this person attests and who are farther from the roots. These tickets are
//!    shared by weight (full 4, marginal 1).
//! 3. An attestation has a capacity of one unit, and one more for each whole ticket that was shared
//!    along it.
//! 4. A person is accepted if it gets a unit in a maximum flow from the user.
//! 5. While at least three quarters of the tickets lead to an accepted person, the budget doubles,
//!    up to the policy's limit.
//!
//! So at most as many invented identities are accepted as the honest people's attestations of them
//! have capacity (the minimum cut). On average, an attestation has a capacity of about 1 + tickets
//! / attestations. There are fewer than three times as many tickets as accepted people.
//!
//! Sources: the capacities are those of SumUp (Tran, Min, Li, Subramanian, NSDI 2009), and the one
//! unit for each person comes from Advogato (Levien 2003). The maximum flow is computed after Dinic
//! (1970), with the shortest paths in the order of IDs.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::net::{Net, Node};

/// The node of the user. Its arcs lead to the roots.
const SOURCE: usize = 0;
const NONE: u32 = u32::MAX;
/// One ticket, in the units in which shares are counted.
const TICKET: u64 = 1 << 16;
/// The largest budget of tickets, enough for 67 million people.
const MAX_BUDGET: u64 = 1 << 26;

/// For each accepted node, the node before it in the flow; `None` for a root.
#[derive(Clone, Debug, Default)]
pub(crate) struct Accepted {
    pub(crate) through: BTreeMap<Node, Option<Node>>,
}

/// Computes who is accepted, with a budget of at most `most` tickets. `roots` are ascending by ID.
/// The cost grows with the part of the net that the roots reach. The last doubling of the budget
/// costs about as much as all earlier ones together.
pub(crate) fn accept(net: &Net, roots: &[Node], most: u64) -> Accepted {
    let mut flow = Flow::new(net, roots);
    let most = most.clamp(1, MAX_BUDGET);
    let mut budget = (roots.len() as u64).next_power_of_two().min(most);
    let mut reached = 0;
    loop {
        flow.share_tickets(budget);
        reached += flow.maximise();
        // Stops if more than a quarter of the tickets reached nobody. The community is then
        // covered, and more tickets would only reach strangers.
        if reached * 4 < budget * 3 || budget >= most {
            return flow.accepted();
        }
        budget = (budget * 2).min(most);
    }
}

/// The part of the net that the roots reach, numbered in the order of a breadth-first walk.
struct Flow {
    nodes: Vec<Node>,
    distance: Vec<u32>,
    /// Arcs of node `n` are `first[n]..first[n + 1]`.
    first: Vec<u32>,
    to: Vec<u32>,
    /// The opposite arc. Every arc has an opposite, whose capacity may be 0.
    back: Vec<u32>,
    /// The attestation's weight; 0 for an arc that exists only as an opposite.
    weight: Vec<u8>,
    capacity: Vec<u32>,
    residual: Vec<u32>,
    /// Whether a node has got its unit.
    is_reached: Vec<bool>,
}

impl Flow {
    fn new(net: &Net, roots: &[Node]) -> Self {
        let (nodes, number, distance) = walk(net, roots);
        let mut arcs: Vec<(u32, u32, u8)> = roots
            .iter()
            .filter_map(|root| number.get(*root as usize))
            .map(|&root| (SOURCE as u32, root, 1))
            .collect();
        for (at, &node) in nodes.iter().enumerate().skip(1) {
            for edge in net.out(node) {
                if let Some(&to) = number.get(edge.to as usize).filter(|&&to| to != NONE && to != at as u32) {
                    arcs.push((at as u32, to, edge.level.weight()));
                }
            }
        }
        let (first, to, back, weight) = rows(nodes.len(), &arcs);
        let capacity: Vec<u32> = weight.iter().map(|&weight| u32::from(weight > 0)).collect();
        let (residual, is_reached) = (capacity.clone(), alloc::vec![false; nodes.len()]);
        Self { nodes, distance, first, to, back, weight, capacity, residual, is_reached }
    }

    fn arcs(&self, node: usize) -> core::ops::Range<usize> {
        self.first[node] as usize..self.first[node + 1] as usize
    }

    /// Shares the tickets and sets the capacities, which are steps 2 and 3 at the top of this file.
    /// A larger budget never lowers a capacity, so the flow found before stays valid.
    fn share_tickets(&mut self, budget: u64) {
        let mut tickets = alloc::vec![0_u64; self.nodes.len()];
        tickets[SOURCE] = budget * TICKET;
        for node in 0..self.nodes.len() {
            let own = if node == SOURCE { 0 } else { TICKET };
            let rest = tickets[node].saturating_sub(own);
            if rest == 0 {
                continue;
            }
            let outwards = |&arc: &usize| self.distance[self.to[arc] as usize] > self.distance[node];
            let total: u64 = self.arcs(node).filter(outwards).map(|arc| u64::from(self.weight[arc])).sum();
            for arc in self.arcs(node).filter(outwards).filter(|&arc| self.weight[arc] > 0) {
                let share = rest * u64::from(self.weight[arc]) / total;
                tickets[self.to[arc] as usize] += share;
                let more = 1 + (share / TICKET) as u32 - self.capacity[arc];
                self.capacity[arc] += more;
                self.residual[arc] += more;
            }
        }
    }

    /// Sends a unit to as many as possible of the nodes that have none. Returns their number.
    fn maximise(&mut self) -> u64 {
        let mut reached = 0;
        let mut depth = Vec::new();
        while let Some(limit) = self.layers(&mut depth) {
            let mut next: Vec<u32> = self.first.clone();
            while self.augment(&depth, limit, &mut next) {
                reached += 1;
            }
        }
        reached
    }

    /// The distance of each node over arcs with free capacity, up to the nearest node without a
    /// unit. `None` if no such node can be reached.
    fn layers(&self, depth: &mut Vec<u32>) -> Option<u32> {
        depth.clear();
        depth.resize(self.nodes.len(), NONE);
        depth[SOURCE] = 0;
        let mut queue = alloc::vec![SOURCE as u32];
        let (mut at, mut limit) = (0, NONE);
        while let Some(&node) = queue.get(at) {
            at += 1;
            let node = node as usize;
            if depth[node] >= limit {
                break;
            }
            for arc in self.arcs(node) {
                let to = self.to[arc] as usize;
                if self.residual[arc] > 0 && depth[to] == NONE {
                    depth[to] = depth[node] + 1;
                    if !self.is_reached[to] {
                        limit = limit.min(depth[to]);
                    }
                    queue.push(to as u32);
                }
            }
        }
        (limit != NONE).then_some(limit)
    }

    /// Sends one unit to a node in the last layer that has no unit yet. Each arc on the path leads
    /// one layer farther.
    fn augment(&mut self, depth: &[u32], limit: u32, next: &mut [u32]) -> bool {
        let mut path: Vec<u32> = Vec::with_capacity(limit as usize);
        let mut node = SOURCE;
        loop {
            if depth[node] == limit && node != SOURCE && !self.is_reached[node] {
                break;
            }
            let end = self.first[node + 1];
            let found = if depth[node] >= limit {
                None
            } else {
                (next[node]..end).find(|&arc| {
                    self.residual[arc as usize] > 0
                        && depth[self.to[arc as usize] as usize] == depth[node] + 1
                })
            };
            match (found, path.pop()) {
                (Some(arc), last) => {
                    next[node] = arc;
                    path.extend(last);
                    path.push(arc);
                    node = self.to[arc as usize] as usize;
                }
                // No unit can pass here, so the arc that led here is not tried again.
                (None, Some(last)) => {
                    next[node] = end;
                    node = self.to[self.back[last as usize] as usize] as usize;
                    next[node] = last + 1;
                }
                (None, None) => return false,
            }
        }
        self.is_reached[node] = true;
        for arc in path {
            self.residual[arc as usize] -= 1;
            self.residual[self.back[arc as usize] as usize] += 1;
        }
        true
    }

    /// The accepted nodes. Follows the arcs that carry flow, and notes for each node the one before
    /// it.
    fn accepted(&self) -> Accepted {
        let mut through = BTreeMap::new();
        let mut is_seen = alloc::vec![false; self.nodes.len()];
        is_seen[SOURCE] = true;
        let mut queue = alloc::vec![SOURCE];
        let mut at = 0;
        while let Some(&node) = queue.get(at) {
            at += 1;
            for arc in self.arcs(node) {
                let to = self.to[arc] as usize;
                if self.residual[arc] < self.capacity[arc] && !is_seen[to] {
                    is_seen[to] = true;
                    queue.push(to);
                    if self.is_reached[to] {
                        through.insert(self.nodes[to], (node != SOURCE).then(|| self.nodes[node]));
                    }
                }
            }
        }
        Accepted { through }
    }
}

/// Returns the reachable nodes, nearest first. Also returns the number of each node in that order
/// (or `NONE`), and the distances.
fn walk(net: &Net, roots: &[Node]) -> (Vec<Node>, Vec<u32>, Vec<u32>) {
    let mut number = alloc::vec![NONE; net.len()];
    let (mut nodes, mut distance) = (alloc::vec![NONE], alloc::vec![0]);
    let mut enter = |node: Node, from: u32, nodes: &mut Vec<Node>, distance: &mut Vec<u32>| {
        if number[node as usize] == NONE {
            number[node as usize] = nodes.len() as u32;
            nodes.push(node);
            distance.push(from + 1);
        }
    };
    roots.iter().for_each(|&root| enter(root, 0, &mut nodes, &mut distance));
    let mut at = 1;
    while let Some(&node) = nodes.get(at) {
        for edge in net.out(node) {
            let from = distance[at];
            enter(edge.to, from, &mut nodes, &mut distance);
        }
        at += 1;
    }
    (nodes, number, distance)
}

/// Sorts arcs into rows and adds the missing opposites. Returns `first`, `to`, `back` and `weight`
/// of [`Flow`]. `arcs` are ascending by their start, with at most one arc from one node to another.
/// Each row keeps the order of `arcs`, and ends with the opposites that were added.
fn rows(nodes: usize, arcs: &[(u32, u32, u8)]) -> (Vec<u32>, Vec<u32>, Vec<u32>, Vec<u8>) {
    let opposite = opposites(nodes, arcs);
    let mut first = alloc::vec![0_u32; nodes + 1];
    let mut own = alloc::vec![0_u32; nodes];
    for (&(from, to, _), &other) in arcs.iter().zip(&opposite) {
        own[from as usize] += 1;
        first[from as usize + 1] += 1;
        first[to as usize + 1] += u32::from(other == NONE);
    }
    for node in 0..nodes {
        first[node + 1] += first[node];
    }
    let count = first[nodes] as usize;
    let (mut to, mut back, mut weight) =
        (alloc::vec![0; count], alloc::vec![0; count], alloc::vec![0; count]);
    let mut free: Vec<u32> = first.iter().zip(&own).map(|(first, own)| first + own).collect();
    let mut next: Vec<u32> = first.clone();
    let mut place = alloc::vec![0_u32; arcs.len()];
    for (arc, &(from, _, _)) in arcs.iter().enumerate() {
        place[arc] = next[from as usize];
        next[from as usize] += 1;
    }
    for (arc, &(from, end, heavy)) in arcs.iter().enumerate() {
        let here = place[arc];
        let there = if opposite[arc] == NONE {
            let there = free[end as usize];
            free[end as usize] += 1;
            (to[there as usize], back[there as usize]) = (from, here);
            there
        } else {
            place[opposite[arc] as usize]
        };
        (to[here as usize], back[here as usize], weight[here as usize]) = (end, there, heavy);
    }
    (first, to, back, weight)
}

/// Returns the opposite of each arc, or `NONE`. Costs a pass over the arcs in both directions.
fn opposites(nodes: usize, arcs: &[(u32, u32, u8)]) -> Vec<u32> {
    let mut begins = alloc::vec![0_usize; nodes + 1];
    arcs.iter().for_each(|&(_, to, _)| begins[to as usize + 1] += 1);
    for node in 0..nodes {
        begins[node + 1] += begins[node];
    }
    let (mut free, mut incoming) = (begins.clone(), alloc::vec![0_u32; arcs.len()]);
    for (arc, &(_, to, _)) in arcs.iter().enumerate() {
        incoming[free[to as usize]] = arc as u32;
        free[to as usize] += 1;
    }
    let mut opposite = alloc::vec![NONE; arcs.len()];
    // The arc from the current node to each other node. Entries of earlier nodes are not cleared,
    // so each use checks where the arc starts.
    let mut leads = alloc::vec![NONE; nodes];
    let mut outgoing = arcs.iter().enumerate().peekable();
    for node in 0..nodes {
        while let Some((arc, &(_, to, _))) = outgoing.next_if(|(_, (from, ..))| *from as usize == node) {
            leads[to as usize] = arc as u32;
        }
        for &arc in &incoming[begins[node]..begins[node + 1]] {
            let there = leads[arcs[arc as usize].0 as usize];
            if there != NONE && arcs[there as usize].0 as usize == node {
                opposite[arc as usize] = there;
            }
        }
    }
    opposite
}
