//! GOS-22: urgent payloads take the tree first, and the other links soon after.

use std::time::Duration;

use cs_gossip::wire::{Message, Word};
use cs_gossip::{Config, Lane};

use crate::bench::{Bench, TREE};
use crate::network::Network;

const DELAY: Duration = Duration::from_millis(6);
const SECOND: Duration = Duration::from_secs(1);

/// Peer 1 is the parent. Peers 2 and 3 are off the tree.
fn bench() -> Bench {
    let mut bench = Bench::with_neighbours(Config::default(), 3);
    bench.plant(0, &[]);
    bench.gossip.stagger_urgent(bench.now, DELAY);
    bench
}

fn publish(bench: &mut Bench, bytes: usize) {
    bench.gossip.publish(bench.now, Lane::Urgent, vec![7; bytes]).unwrap();
    bench.drain();
}

fn pushed(bench: &mut Bench, peer: u32) -> Vec<Message> {
    bench.said_to(peer).into_iter().filter(|message| matches!(message, Message::Broadcast(_))).collect()
}

#[test]
fn a_spare_copy_follows_unless_the_neighbour_has_sent_one() {
    let mut bench = bench();
    publish(&mut bench, 1);
    let first = pushed(&mut bench, 1);
    assert_eq!(pushed(&mut bench, 2), []);
    bench.hear(3, &first[0]).unwrap();
    bench.wait(DELAY * 3 / 2);
    assert_eq!([2, 3].map(|peer| pushed(&mut bench, peer)), [first, vec![]]);
}

#[test]
fn a_new_child_gets_its_copies_in_order() {
    let mut bench = bench();
    publish(&mut bench, 1);
    bench.hear(2, &Message::Survey(Word { number: TREE, depth: 2, below: true, pace: 4 })).unwrap();
    publish(&mut bench, 2);
    assert_eq!(pushed(&mut bench, 2), pushed(&mut bench, 1));
}

#[test]
fn a_node_that_leaves_sends_its_spare_copies() {
    let mut bench = bench();
    publish(&mut bench, 1);
    bench.gossip.leave(bench.now);
    bench.drain();
    assert_eq!(pushed(&mut bench, 2).len(), 1);
}

#[test]
fn spare_copies_are_bounded_in_number_and_bytes() {
    for (count, bytes) in [(64, 1), (4, 8192)] {
        let mut bench = bench();
        (0..=count).for_each(|_| publish(&mut bench, bytes));
        assert_eq!(pushed(&mut bench, 2).len(), count);
    }
}

/// Returns 20 nodes, of which the first `staggered` use GOS-22.
fn network(staggered: usize, delay_us: u64) -> Network {
    let mut network = Network::new(20, Config::default(), 5);
    network.delay_us = delay_us;
    (0..staggered).for_each(|place| network.act(place, |gossip, now| gossip.stagger_urgent(now, DELAY)));
    network.join_all();
    network.run(10 * SECOND);
    network
}

/// Returns the mean copies of a payload, and the mean time until the last node has it.
fn measure(mut network: Network) -> (u64, Duration) {
    let mut took = Duration::ZERO;
    for place in 0..20 {
        let began_at = network.now;
        let id = network.publish(place, Lane::Urgent, b"x");
        network.run(SECOND);
        assert_eq!(network.reached(&id), 19);
        took += network.nodes.iter().filter_map(|node| node.delivered.get(&id)).max().unwrap().0 - began_at;
    }
    (network.nodes.iter().map(|node| node.gossip.counters().pushed).sum::<u64>() / 20, took / 20)
}

#[test]
fn near_nodes_save_copies_and_far_ones_lose_little_time() {
    let [near, far] = [100, 20_000].map(|delay_us| [0, 20].map(|count| measure(network(count, delay_us))));
    println!("at once and staggered: near {near:?}, far {far:?}");
    assert!(near[1].0 * 3 < near[0].0 * 2 && near[1].1 < DELAY / 2);
    assert!(far[1].1 < far[0].1 + DELAY * 3);
}

#[test]
fn payloads_pass_loss_and_dead_nodes_before_any_repair() {
    for staggered in [10, 20] {
        let mut network = network(staggered, 1000);
        network.loss = 50;
        for dead in 0..5 {
            network.kill(dead);
            let id = network.publish(5 + 3 * dead, Lane::Urgent, b"x");
            network.run(DELAY * 8);
            assert_eq!(network.reached(&id), network.alive() - 1);
        }
    }
}
