//! Decoders of cs-shard, and the state machines that handle their messages.

mod roles;
mod tree;

use std::collections::BTreeMap;
use std::time::Duration;

use cs_shard::wire::{Attach, Hint, Probe, Reply, Report, RolesMessage, TreeMessage};
use cs_shard::{
    Config, CountMin, HyperLogLog, Limits, Member, PartitionMap, Quantiles, Subnet, Summary, Top, Tree,
    TreeConfig, Weight, Zone,
};

pub use self::roles::{roles, roles_seeds};
pub use self::tree::{tree, tree_seeds};
use crate::Target;
use crate::identity::node;
use crate::laws::{bytes_of, one_encoding};

pub(crate) const TARGETS: &[Target] = &[
    Target::new("shard_map", map, map_seeds),
    Target::new("shard_roles", roles, roles_seeds),
    Target::new("shard_roles_message", roles_message, roles_message_seeds),
    Target::new("shard_summary", summary, summary_seeds),
    Target::new("shard_tree", tree, tree_seeds),
    Target::new("shard_tree_message", tree_message, tree_message_seeds),
];

/// Decodes a partition map.
pub fn map(bytes: &[u8]) -> bool {
    one_encoding(bytes, PartitionMap::from_bytes, |map| bytes_of(|out| map.encode(out)))
}

/// Decodes a summary. An accepted one is merged, and its estimates are read.
pub fn summary(bytes: &[u8]) -> bool {
    let is_accepted = one_encoding(bytes, Summary::from_bytes, |summary| bytes_of(|out| summary.encode(out)));
    if let Ok(mut summary) = Summary::from_bytes(bytes) {
        let other = summary.clone();
        summary.merge(&other);
        summary.distinct.values().for_each(|sketch| assert!(sketch.estimate() >= 0.0));
        summary
            .quantiles
            .values()
            .for_each(|sketch| assert_eq!(sketch.quantile(0.5).is_none(), sketch.count() == 0));
        summary.top.values().for_each(|top| assert!(top.error() <= top.total()));
    }
    is_accepted
}

/// Decodes a message of the aggregation tree.
pub fn tree_message(bytes: &[u8]) -> bool {
    one_encoding(bytes, TreeMessage::from_bytes, |message| bytes_of(|out| message.encode(out)))
}

/// Decodes a message about roles.
pub fn roles_message(bytes: &[u8]) -> bool {
    one_encoding(bytes, RolesMessage::from_bytes, |message| bytes_of(|out| message.encode(out)))
}

fn limits() -> Limits {
    let most = BTreeMap::from([(7, 1 << 20)]);
    Limits {
        sums: most.clone(),
        distinct: most.clone(),
        quantiles: most.clone(),
        counts: most.clone(),
        top: most,
    }
}

fn whole_summary() -> Summary {
    let (mut distinct, mut quantiles) = (HyperLogLog::default(), Quantiles::default());
    let (mut counts, mut top) = (CountMin::default(), Top::default());
    for item in 0..40u64 {
        distinct.insert(&item.to_be_bytes());
        quantiles.insert(item * item * 977);
        counts.insert(&item.to_be_bytes(), item + 1);
        top.insert(&item.to_be_bytes(), 41 - item);
    }
    Summary {
        nodes: 1,
        sums: BTreeMap::from([(7, 99)]),
        distinct: BTreeMap::from([(7, distinct)]),
        quantiles: BTreeMap::from([(7, quantiles)]),
        counts: BTreeMap::from([(7, counts)]),
        top: BTreeMap::from([(7, top)]),
    }
}

/// Maps of one and of five nodes.
pub fn map_seeds() -> Vec<Vec<u8>> {
    let member = |number: u8| Member {
        id: node(number),
        weight: Weight::ONE,
        zone: Zone(u64::from(number) % 3),
        subnet: Subnet(u64::from(number)),
    };
    let map = |count: u8| {
        let config = Config { partitions: 16, ..Config::default() };
        let members: Vec<Member> = (1..=count).map(member).collect();
        let map = PartitionMap::new(config, &members).expect("there are members");
        bytes_of(|out| map.encode(out))
    };
    vec![map(1), map(5)]
}

/// An empty summary and one with every kind of value.
pub fn summary_seeds() -> Vec<Vec<u8>> {
    [Summary::of_one(), whole_summary()].map(|summary| bytes_of(|out| summary.encode(out))).into()
}

/// One of each kind.
pub fn tree_message_seeds() -> Vec<Vec<u8>> {
    let mut tree =
        Tree::new(TreeConfig::default(), node(1), Duration::ZERO, [7; 32]).expect("the default is valid");
    tree.set_local(Duration::ZERO, whole_summary());
    let report = Report { epoch: 1, version: 2, age_ms: 3, summary: whole_summary() };
    let messages = [
        TreeMessage::Report(report),
        TreeMessage::Still { epoch: 1, version: 2, age_ms: 300 },
        TreeMessage::Bye { epoch: 1, version: 2 },
        TreeMessage::Ask,
        TreeMessage::Digest(tree.view(Duration::ZERO)),
    ];
    messages.map(|message| bytes_of(|out| message.encode(out))).into()
}

/// One of each kind.
pub fn roles_message_seeds() -> Vec<Vec<u8>> {
    let mut hubs: Vec<Hint> =
        (4..8).map(|number| Hint { id: node(number), zone: Zone(u64::from(number)) }).collect();
    hubs.sort_by_key(|hint| hint.id);
    let probe = Probe {
        nonce: 5,
        attach: Attach::Home,
        level: 0,
        is_needy: true,
        wants_hubs: true,
        is_eligible: false,
        zone: Zone(3),
    };
    let reply = Reply {
        nonce: 5,
        level: 2,
        is_accepted: true,
        leaves: 90,
        zone: Zone(4),
        hubs: hubs.clone(),
        lead: Some(node(9)),
        root: None,
    };
    let messages = [
        RolesMessage::Probe(probe),
        RolesMessage::Reply(reply),
        RolesMessage::Leaving { hubs },
        RolesMessage::Detach,
        RolesMessage::Invite,
        RolesMessage::DialMe { nonce: 6 },
        RolesMessage::Dial { candidate: node(2), nonce: 6 },
        RolesMessage::Vouch { nonce: 6 },
    ];
    messages.map(|message| bytes_of(|out| message.encode(out))).into()
}
