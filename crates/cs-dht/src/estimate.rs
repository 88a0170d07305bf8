//! Estimates the size of the network, and finds keys around which the peers are too close together
//! or too far apart.
//!
//! Node positions are hashes, so honest nodes are spread evenly. The mean gap between them is the
//! inverse of their number. Each store and `find_node` adds one *observation* of this gap.
//!
//! Peers that are too close together may be an attacker's, so the node covers a wider region
//! (DHT-21). Peers that are too far apart may be hiding others, so a get continues over disjoint
//! paths (DHT-24).

use crate::config::K;
use crate::key::Key;
use crate::wire::Node;

/// Minimum number of peers in an observation. With n peers, the relative error is about 1 /
/// sqrt(n).
const LEAST: usize = 8;
/// The number of observations after which old ones count less.
const MEMORY: f64 = 32.0;
/// Minimum number of observations before keys are compared with them.
const SURE: f64 = 4.0;
/// The K closest peers are suspicious if they are this many times closer together than usual
/// (DHT-21). With honest peers, this happens for one key in a million.
const CROWDED: f64 = 3.0;
/// The K closest peers are also suspicious if they are this many times farther apart than usual,
/// since hostile peers may hide the others (DHT-24). With honest peers, this happens for one key in
/// a million. If a fifth of all peers are hostile and name only each other, their gaps are five
/// times the usual gap.
///
/// With too few observations, a node compares with the gaps between its own neighbours, and is
/// wrong more often. This costs only extra requests.
const SPARSE: f64 = 2.5;

/// The mean gap around a key is the distance to the n-th closest peer, divided by n (the order
/// statistics of uniform points). Averaging gaps instead of sizes avoids a bias.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SizeEstimate {
    gap: f64,
    observations: f64,
}

impl SizeEstimate {
    /// Adds an observation. `closest` are the peers that a lookup over disjoint paths found around
    /// `target`, closest first.
    pub(crate) fn observe(&mut self, target: &Key, closest: &[Node]) {
        if closest.len() < LEAST {
            return;
        }
        let mut gap = mean_gap(target, closest);
        // Limits the influence of one observation. Otherwise a crowd around a key that is looked up
        // often would make the network seem larger.
        if self.observations >= SURE {
            gap = gap.max(self.gap / CROWDED);
        }
        self.observations = (self.observations + 1.0).min(MEMORY);
        self.gap += (gap - self.gap) / self.observations;
    }

    /// Whether the closest peers to a key are too close together (DHT-21).
    pub(crate) fn is_crowded(&self, target: &Key, closest: &[Node]) -> bool {
        self.observations >= SURE && closest.len() >= K && mean_gap(target, closest) * CROWDED < self.gap
    }

    /// Whether the closest peers to a key are too far apart (DHT-24). Until there are enough
    /// observations, this compares with the gaps between the `neighbours` of this node at `here`.
    pub(crate) fn is_sparse(&self, target: &Key, closest: &[Node], here: &Key, neighbours: &[Node]) -> bool {
        let gap = if self.observations >= SURE { self.gap } else { mean_gap(here, neighbours) };
        neighbours.len() >= LEAST && mean_gap(target, closest) > gap * SPARSE
    }

    /// The length in bits of the longest prefix of a key that `count` peers are expected to share.
    pub(crate) fn bits_of(&self, count: usize) -> u32 {
        let peers = self.nodes().unwrap_or_default() / count.max(1) as u64;
        peers.checked_ilog2().unwrap_or_default()
    }

    /// The estimated number of nodes. `None` before the first lookup, or if the network is too
    /// small.
    pub(crate) fn nodes(&self) -> Option<u64> {
        (self.gap > 0.0).then(|| (1.0 / self.gap) as u64)
    }
}

fn mean_gap(target: &Key, closest: &[Node]) -> f64 {
    let farthest = closest.last().map(|node| Key::of_peer(&node.id).distance(target).fraction());
    farthest.unwrap_or_default() / closest.len().max(1) as f64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::node;
    use alloc::vec::Vec;

    #[test]
    fn a_network_of_2000_is_estimated_within_a_fifth() {
        let addr = "127.0.0.1:1".parse().unwrap();
        let nodes: Vec<Node> = (0..2_000).map(|seed| Node { id: node(seed), addr }).collect();
        let mut estimate = SizeEstimate::default();
        assert_eq!(estimate.nodes(), None);
        for round in 0..32_u8 {
            let target = Key::of_immutable(&[round]);
            let mut closest = nodes.clone();
            closest.sort_by_key(|node| Key::of_peer(&node.id).distance(&target));
            estimate.observe(&target, &closest[..K]);
        }
        let nodes = estimate.nodes().unwrap();
        assert!((1_600..2_400).contains(&nodes), "{nodes}");
    }

    /// DHT-21.
    #[test]
    fn many_peers_around_a_key_are_detected_and_do_not_change_the_estimate() {
        let addr = "127.0.0.1:1".parse().unwrap();
        let nodes: Vec<Node> = (0..600).map(|seed| Node { id: node(seed), addr }).collect();
        let closest = |target: &Key, nodes: &[Node]| {
            let mut nodes = nodes.to_vec();
            nodes.sort_by_key(|node| Key::of_peer(&node.id).distance(target));
            nodes.truncate(K);
            nodes
        };
        let mut estimate = SizeEstimate::default();
        for round in 0..16_u8 {
            let target = Key::of_immutable(&[round]);
            let found = closest(&target, &nodes);
            assert!(!estimate.is_crowded(&target, &found));
            estimate.observe(&target, &found);
        }
        let target = Key::of_immutable(b"attacked");
        // Keeps those of 2,400 random peers that are closest to the key.
        let mut crowd: Vec<Node> = (1_000..3_400).map(|seed| Node { id: node(seed), addr }).collect();
        crowd.extend_from_slice(&nodes);
        let found = closest(&target, &crowd);
        assert!(estimate.is_crowded(&target, &found));
        let before = estimate.nodes().unwrap();
        estimate.observe(&target, &found);
        assert!(estimate.nodes().unwrap() < before + before / 10);
    }

    /// DHT-24.
    #[test]
    fn peers_that_are_too_far_apart_are_detected() {
        let addr = "127.0.0.1:1".parse().unwrap();
        let nodes: Vec<Node> = (0..2_000).map(|seed| Node { id: node(seed), addr }).collect();
        let closest = |target: &Key, nodes: &[Node]| {
            let mut nodes = nodes.to_vec();
            nodes.sort_by_key(|node| Key::of_peer(&node.id).distance(target));
            nodes.truncate(K);
            nodes
        };
        let here = Key::of_immutable(b"here");
        let neighbours = closest(&here, &nodes);
        let mut estimate = SizeEstimate::default();
        let crowd = &nodes[..200];
        assert!(
            estimate.is_sparse(&here, &closest(&here, crowd), &here, &neighbours),
            "the neighbours are enough to compare with"
        );
        for round in 100..132_u8 {
            let target = Key::of_immutable(&[round]);
            estimate.observe(&target, &closest(&target, &nodes));
        }
        for round in 0..32_u8 {
            let target = Key::of_immutable(&[round]);
            let is_sparse = |found: &[Node]| estimate.is_sparse(&target, found, &here, &neighbours);
            assert!(!is_sparse(&closest(&target, &nodes)));
            assert!(is_sparse(&closest(&target, crowd)));
            assert!(
                !estimate.is_sparse(&target, &nodes[..K], &here, &neighbours[..3]),
                "three neighbours are too few"
            );
        }
    }

    #[test]
    fn too_few_peers_give_no_estimate() {
        let mut estimate = SizeEstimate::default();
        let addr = "127.0.0.1:1".parse().unwrap();
        let nodes: Vec<Node> = (0..7).map(|seed| Node { id: node(seed), addr }).collect();
        estimate.observe(&Key::of_immutable(b"x"), &nodes);
        assert_eq!(estimate.nodes(), None);
    }
}
