//! Accepts people by introduction, as PGP does (rule ID-26). Every accepted person is an
//! *introducer*, either a full or a marginal one.
//!
//! The roots are full introducers. Each further step, up to the depth of the policy, accepts more
//! people:
//!
//! - A person with a full attestation from a full introducer becomes a full introducer.
//! - A person with attestations of any level from enough introducers becomes a marginal introducer.
//!
//! This limits the distance from the roots. It does not limit how many invented people are accepted
//! after one false attestation.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::attestation::Level;
use super::net::{Net, Node};

/// Why a person was accepted.
#[derive(Clone, Debug)]
pub(crate) struct Introduced {
    pub(crate) depth: u8,
    /// Whether this person introduces others fully. Roots do, and so does a person that a full
    /// introducer attests fully.
    pub(crate) is_full: bool,
    /// The introducers through which the person was accepted: one full introducer, or the first
    /// marginal ones. Empty for a root.
    pub(crate) by: Vec<Node>,
}

/// Accepts people step by step. Each step uses the attestations of the people accepted before.
/// Reads each reachable attestation once.
pub(crate) fn introduce(net: &Net, roots: &[Node], marginals: u8, depth: u8) -> BTreeMap<Node, Introduced> {
    let root = |&root: &Node| (root, Introduced { depth: 0, is_full: true, by: Vec::new() });
    let mut accepted: BTreeMap<Node, Introduced> = roots.iter().map(root).collect();
    // For each person not accepted yet, its first full introducer and its marginal ones, in the
    // order of steps and IDs.
    let mut pleas: BTreeMap<Node, (Option<Node>, Vec<Node>)> = BTreeMap::new();
    let mut ring: Vec<Node> = roots.to_vec();
    for depth in 1..=depth {
        let mut touched: Vec<Node> = Vec::new();
        for &from in &ring {
            let is_full = accepted.get(&from).is_some_and(|one| one.is_full);
            for edge in net.out(from).iter().filter(|edge| !accepted.contains_key(&edge.to)) {
                let plea = pleas.entry(edge.to).or_default();
                if is_full && edge.level == Level::Full {
                    plea.0.get_or_insert(from);
                } else if plea.1.len() < usize::from(marginals) {
                    plea.1.push(from);
                }
                touched.push(edge.to);
            }
        }
        touched.sort_unstable_by_key(|&node| net.id(node));
        touched.dedup();
        ring = touched;
        ring.retain(|node| {
            let Some((full, some)) = pleas.get(node) else { return false };
            let by = match full {
                Some(full) => Vec::from([*full]),
                None if some.len() >= usize::from(marginals) => some.clone(),
                None => return false,
            };
            accepted.insert(*node, Introduced { depth, is_full: full.is_some(), by });
            true
        });
    }
    accepted
}
