//! Computes how many replicas of a partition one zone or subnet may hold, and each node's fair
//! share of all replicas (SHARD-3, SHARD-5).
//!
//! Zones contain subnets, and subnets contain nodes. A partition has R replicas on distinct nodes:
//! the configured number, or the number of members with a weight above 0 if that is less.
//!
//! - A zone holds at most z replicas of a partition. z is the smallest limit that leaves room for
//!   all R replicas. A zone with fewer than z nodes has room for one replica on each node.
//! - A subnet holds at most s replicas of a partition. s is the smallest limit that leaves room for
//!   all R replicas, with at most z in each zone.
//!
//! With enough zones, both limits are 1.
//!
//! All replicas of all partitions are divided among the zones by weight. The part of each zone is
//! divided among its subnets, and the part of each subnet among its nodes. Of each partition, a
//! zone gets at most z replicas, a subnet at most s, and a node at most one. A zone or subnet with
//! too few nodes gets fewer. Any excess goes to the others by weight.
//!
//! The division is done twice. A node's *share* is counted in 65,536ths of a partition, and its
//! *target* in whole partitions.

use std::collections::BTreeMap;

use crate::apportion::apportion;
use crate::config::Config;
use crate::table::Located;

/// Shares are fixed-point numbers, in which this value is one partition.
pub(crate) const FINE: u64 = 1 << 16;

/// The failure domains of all nodes, their limits, and the fair share of each node.
#[derive(Clone, Debug)]
pub(crate) struct Domains {
    /// The number of each node's zone and subnet, counted from 0.
    pub(crate) zone: Vec<u16>,
    pub(crate) subnet: Vec<u16>,
    /// The most replicas of one partition that a zone may hold, and the same for a subnet.
    pub(crate) zone_limit: usize,
    pub(crate) subnet_limit: usize,
    /// The fair share of each node, in partitions times [`FINE`].
    pub(crate) share: Vec<u64>,
    /// The fair share of each node in whole partitions. The sum of all targets is the number of all
    /// replicas.
    pub(crate) target: Vec<u32>,
    /// Zones that are filled to their limit: they must hold `zone_limit` replicas of every
    /// partition.
    pub(crate) tight: Vec<u16>,
}

/// The nodes of each subnet of each zone.
type Tree = Vec<Vec<Vec<usize>>>;

impl Domains {
    pub(crate) fn new<M: Located>(members: &[M], config: &Config) -> Self {
        let mut named: BTreeMap<_, BTreeMap<_, Vec<usize>>> = BTreeMap::new();
        for (node, member) in members.iter().enumerate() {
            named.entry(member.zone()).or_default().entry(member.subnet()).or_default().push(node);
        }
        let tree: Tree = named.into_values().map(|zone| zone.into_values().collect()).collect();
        let (mut zone, mut subnet) = (vec![0; members.len()], vec![0; members.len()]);
        let mut subnets = 0;
        for (z, nets) in tree.iter().enumerate() {
            for nodes in nets {
                for node in nodes {
                    zone[*node] = z as u16;
                    subnet[*node] = subnets;
                }
                subnets += 1;
            }
        }
        let replicas = replicas(members, config);
        let (zone_limit, subnet_limit) = limits(&tree, replicas);
        let weights: Vec<u64> =
            members.iter().map(|member| u64::from(member.weight().hundredths())).collect();
        let divide = |unit| {
            divide(&tree, &weights, replicas, (zone_limit, subnet_limit), u64::from(config.partitions) * unit)
        };
        let (share, _) = divide(FINE);
        let (target, zones) = divide(1);
        let full = |(z, load): (usize, &u64)| {
            (*load == u64::from(config.partitions) * zone_limit as u64).then_some(z as u16)
        };
        let tight = zones.iter().enumerate().filter_map(full).collect();
        let target = target.into_iter().map(|load| load as u32).collect();
        Self { zone, subnet, zone_limit, subnet_limit, share, target, tight }
    }
}

/// Replicas of each partition: the configured number, or the number of members with a weight above
/// 0 if that is less.
pub(crate) fn replicas<M: Located>(members: &[M], config: &Config) -> usize {
    usize::from(config.replicas).min(members.iter().filter(|member| !member.weight().is_zero()).count())
}

/// Returns the smallest limits for a zone and a subnet that leave room for all replicas of a
/// partition.
fn limits(tree: &Tree, replicas: usize) -> (usize, usize) {
    let nodes = |zone: &Vec<Vec<usize>>| zone.iter().map(Vec::len).sum::<usize>();
    let by_zone = |limit: usize| tree.iter().map(|zone| nodes(zone).min(limit)).sum::<usize>();
    let zone_limit = (1..replicas).find(|limit| by_zone(*limit) >= replicas).unwrap_or(replicas);
    let by_subnet = |limit: usize| tree.iter().map(|zone| room(zone, limit).min(zone_limit)).sum::<usize>();
    let subnet_limit = (1..replicas).find(|limit| by_subnet(*limit) >= replicas).unwrap_or(replicas);
    (zone_limit, subnet_limit)
}

fn room(zone: &[Vec<usize>], subnet_limit: usize) -> usize {
    zone.iter().map(|nodes| nodes.len().min(subnet_limit)).sum()
}

/// Divides all replicas among the zones, then the subnets, then the nodes. `one` is the amount that
/// a node gets if it holds every partition. Returns the amounts of the nodes and of the zones.
fn divide(
    tree: &Tree,
    weights: &[u64],
    replicas: usize,
    (zone_limit, subnet_limit): (usize, usize),
    one: u64,
) -> (Vec<u64>, Vec<u64>) {
    let weight = |nodes: &[usize]| nodes.iter().map(|node| weights[*node]).sum::<u64>();
    let mut shares = vec![0; weights.len()];
    let of_zone = |zone: &Vec<Vec<usize>>| {
        let heavy = zone.iter().map(|nodes| weight(nodes)).sum();
        (heavy, one * room(zone, subnet_limit).min(zone_limit) as u64)
    };
    let zones = apportion(one * replicas as u64, &tree.iter().map(of_zone).collect::<Vec<_>>());
    for (zone, share) in tree.iter().zip(&zones) {
        let of_subnet = |nodes: &Vec<usize>| (weight(nodes), one * nodes.len().min(subnet_limit) as u64);
        let subnets = apportion(*share, &zone.iter().map(of_subnet).collect::<Vec<_>>());
        for (nodes, share) in zone.iter().zip(subnets) {
            let of_node = |node: &usize| (weights[*node], one);
            for (node, share) in
                nodes.iter().zip(apportion(share, &nodes.iter().map(of_node).collect::<Vec<_>>()))
            {
                shares[*node] = share;
            }
        }
    }
    (shares, zones)
}
