//! Nodes that strangers cannot reach (*leaves*) find public hubs, and find other hubs when these
//! fail (NODE-36).

use std::collections::BTreeSet;
use std::time::Duration;

use cs_proto::api::{Net, Reply, Request};
use cs_sim::{Weather, World};

const SECOND: Duration = Duration::from_secs(1);

fn net(world: &mut World, node: usize) -> Net {
    let Some(Ok(Reply::Net(net))) = world.ask_now(node, Request::Net) else { panic!("no answer") };
    *net
}

/// With `COSYNC_NODES=1000` and `--release`, the world is larger. `COSYNC_SEED` picks another world.
#[test]
#[cfg(feature = "long-tests")]
fn when_half_of_the_hubs_die_every_leaf_has_another_one_within_30_s() {
    let nodes: usize = std::env::var("COSYNC_NODES").map_or(60, |number| number.parse().unwrap());
    half_of_the_hubs_die(nodes, nodes / 10);
}

/// Each hub knows only some of the others, and is told of many dead ones.
#[test]
#[cfg(feature = "long-tests")]
fn many_hubs_form_one_tree_again_when_half_of_them_die() {
    half_of_the_hubs_die(101, 100);
}

fn half_of_the_hubs_die(nodes: usize, hubs: usize) {
    let seed = std::env::var("COSYNC_SEED").map_or(1, |number| number.parse().unwrap());
    let mut world = World::new(seed, nodes, Weather::default());
    (1..hubs).for_each(|hub| world.be_hub(hub));
    (hubs..nodes).for_each(|leaf| world.hide(leaf));
    let has_two = |world: &mut World, leaf: usize| {
        let used = net(world, leaf).hubs;
        used.len() >= 2 && used.iter().all(|hub| hub.connected)
    };
    world.run_for(120 * SECOND).unwrap();
    while !(hubs..nodes).all(|leaf| has_two(&mut world, leaf)) {
        assert!(world.now() < 600 * SECOND, "some leaves find no second hub");
        world.run_for(30 * SECOND).unwrap();
    }
    // The first hub is the bootstrap node, the only hub that the others were given.
    (0..hubs / 2).for_each(|hub| world.cut_power(hub));
    let alive: BTreeSet<String> = (hubs / 2..hubs).map(|hub| world.id(hub).to_string()).collect();
    world.run_for(30 * SECOND).unwrap();
    for leaf in hubs..nodes {
        let used = net(&mut world, leaf).hubs;
        assert!(used.iter().any(|hub| hub.connected && alive.contains(&hub.node)), "n{leaf}: {used:?}");
    }
    // A leaf that just changed its hub is counted twice for a while.
    let (nodes, hubs) = ((nodes - hubs / 2) as u64, (hubs - hubs / 2) as u64);
    let (leaf, end) = (world.len() - 1, world.now() + 600 * SECOND);
    loop {
        world.run_for(10 * SECOND).unwrap();
        let counted = net(&mut world, leaf).network;

        if counted.as_ref().is_some_and(|all| all.hubs == hubs && all.nodes.abs_diff(nodes) <= nodes / 50) {
            return;
        }
        assert!(world.now() < end, "{counted:?} instead of {nodes} nodes and {hubs} hubs");
    }
}
