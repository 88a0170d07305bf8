//! Integration tests of cs-shard.

#![cfg_attr(not(feature = "long-tests"), allow(unused, reason = "only long tests use some helpers"))]

mod draining;
mod hubs;
mod ideal;
mod properties;
mod routes;
mod scenarios;
mod shards;
#[path = "../sim/mod.rs"]
mod sim;
mod summaries;
mod trees;
mod twins;
mod vectors;

use std::collections::BTreeSet;
use std::sync::OnceLock;

use cs_identity::{NodeId, SecretKey};
use cs_shard::{Member, PartitionMap, Subnet, Weight, Zone};

/// The node ID with this number, always the same.
fn id(number: usize) -> NodeId {
    static IDS: OnceLock<Vec<NodeId>> = OnceLock::new();
    let ids = IDS.get_or_init(|| (0..13_000u16).map(|i| SecretKey::from_bytes(seed(i)).node_id()).collect());
    ids[number]
}

fn seed(number: u16) -> [u8; 32] {
    let mut seed = [0; 32];
    seed[..2].copy_from_slice(&number.to_le_bytes());
    seed
}

/// A member of weight 1 that is alone in its subnet.
fn member(number: usize, zone: u64) -> Member {
    Member { id: id(number), weight: Weight::ONE, zone: Zone(zone), subnet: Subnet(number as u64) }
}

/// The first partition whose replicas are in too few zones. This check does not use the limits of
/// the crate. A partition must be in as many zones as there are, or in as many as it has replicas.
fn zone_violation(map: &PartitionMap) -> Option<u32> {
    let zones: BTreeSet<Zone> = map.members().iter().map(|member| member.zone).collect();
    let wanted = usize::from(map.config().replicas).min(map.members().len());
    (0..map.config().partitions).find(|partition| {
        let held: BTreeSet<Zone> = map.replicas(*partition).map(|member| member.zone).collect();
        let nodes: BTreeSet<NodeId> = map.replicas(*partition).map(|member| member.id).collect();
        nodes.len() != wanted || (zones.len() >= wanted && held.len() != wanted)
    })
}

/// The load and the fair share of the first member whose load is out of bounds.
fn imbalance(map: &PartitionMap, most: f64, least: f64) -> Option<(u32, f64)> {
    let bad = |load: &cs_shard::Load| {
        let held = f64::from(load.partitions);
        held > (load.fair * most).max(load.fair.ceil()) || held < (load.fair * least).min(load.fair.floor())
    };
    map.loads().into_iter().find(bad).map(|load| (load.partitions, load.fair))
}

/// About the least number of replicas that a map must move. That is the growth of all shares, or
/// the number of replicas on nodes that left, whichever is more. Replicas that may no longer be
/// together count twice: the node that loses one must get another.
fn least_movement(before: &PartitionMap, after: &PartitionMap) -> f64 {
    let had = before.loads();
    let fair = |id: NodeId| had.binary_search_by_key(&id, |load| load.id).map_or(0.0, |at| had[at].fair);
    let grown: f64 = after.loads().iter().map(|load| (load.fair - fair(load.id)).max(0.0)).sum();
    let now = after.members();
    let zone = |id: NodeId| now.binary_search_by_key(&id, |member| member.id).map(|at| now[at].zone).ok();
    let (mut lost, mut conflicts) = (0, 0);
    for partition in 0..after.config().partitions {
        let alive: Vec<Zone> = before.replicas(partition).filter_map(|member| zone(member.id)).collect();
        lost += after.replicas(partition).len().saturating_sub(alive.len());
        conflicts += alive.len() - alive.iter().collect::<BTreeSet<_>>().len();
    }
    grown.max(lost as f64) + 2.0 * conflicts as f64
}
