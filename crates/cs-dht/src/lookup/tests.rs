//! Lookups whose peers answer as the test decides.

use super::path::CANDIDATES_MAX;
use super::*;
use crate::config::K;
use crate::testing::node;
use alloc::collections::BTreeSet;
use alloc::format;

const RTT: Duration = Duration::from_millis(100);
const GET: Shape = Shape { alpha: 6, beta: 3, paths: 1, is_closed: false };

fn peer(seed: u64) -> Node {
    Node { id: node(seed), addr: format!("127.0.0.1:{}", 1_000 + seed).parse().unwrap() }
}

fn sorted(target: &Key, seeds: impl Iterator<Item = u64>) -> Vec<Node> {
    let mut peers: Vec<Node> = seeds.map(peer).collect();
    peers.sort_by_key(|peer| Key::of_peer(&peer.id).distance(target));
    peers
}

/// Runs a lookup in a network in which every living peer knows every other one.
fn run(lookup: &mut Lookup, peers: &[Node], is_dead: impl Fn(&Node) -> bool) -> Vec<Node> {
    let mut asked = Vec::new();
    while let Some(next) = lookup.next() {
        asked.push(next);
        if is_dead(&next) {
            let repeats = u8::from(lookup.late(&next.id).is_some());
            for _ in 0..=repeats {
                lookup.slow(&next.id);
                lookup.failed(&next.id);
            }
        } else {
            let named: Vec<Node> = peers.iter().filter(|peer| peer.id != next.id).take(K).copied().collect();
            lookup.answered(&next, &named, RTT);
        }
    }
    asked
}

#[test]
fn the_closest_living_peers_are_found() {
    let target = Key::of_immutable(b"target");
    let peers = sorted(&target, 0..100);
    let mut lookup = Lookup::new(target, GET, &peers[90..]);
    run(&mut lookup, &peers, |peer| peer.id == peers[0].id || peer.id == peers[2].id);
    assert!(lookup.is_done());
    assert_eq!(lookup.closest(3), [peers[1], peers[3], peers[4]]);
    assert_eq!(lookup.hops(), 2);
}

/// DHT-17.
#[test]
fn a_late_answer_frees_its_slot_but_the_path_waits_for_it() {
    let target = Key::of_immutable(b"target");
    let peers = sorted(&target, 0..8);
    let mut lookup = Lookup::new(target, GET, &peers);
    while lookup.next().is_some() {}
    assert_eq!(lookup.asked(), 6);
    assert_eq!(lookup.late(&peers[0].id), None, "a lookup over one path asks no peer twice");
    assert_eq!(lookup.next(), Some(peers[6]));
    peers[1..6].iter().for_each(|peer| lookup.answered(peer, &[], RTT));
    assert!(!lookup.is_done());
    lookup.slow(&peers[0].id);
    assert!(lookup.is_done());
}

/// DHT-6.
#[test]
fn a_lookup_waits_only_for_the_three_closest_late_peers() {
    let target = Key::of_immutable(b"target");
    let peers = sorted(&target, 0..10);
    for late in 0..8 {
        let mut lookup = Lookup::new(target, Shape { alpha: 10, beta: 7, ..GET }, &peers);
        while lookup.next().is_some() {}
        lookup.late(&peers[late].id);
        let others = peers.iter().filter(|peer| **peer != peers[late]);
        others.for_each(|peer| lookup.answered(peer, &[], RTT));
        assert_eq!(lookup.is_done(), late >= 3, "{late}");
    }
}

/// DHT-6.
#[test]
fn a_wide_lookup_asks_late_peers_again_at_its_end() {
    let target = Key::of_immutable(b"target");
    let peers = sorted(&target, 0..12);
    let mut lookup = Lookup::new(target, Shape { alpha: 6, beta: 2, paths: 2, ..GET }, &peers);
    while lookup.next().is_some() {}
    assert_eq!(lookup.late(&peers[0].id), Some(peers[0]));
    assert_eq!(lookup.late(&peers[0].id), None, "once");
    assert_eq!(lookup.late(&peers[8].id), None, "it is not one of the closest");
    lookup.slow(&peers[0].id);
    peers[1..].iter().for_each(|peer| lookup.answered(peer, &[], RTT));
    assert!(!lookup.is_done(), "the second request is still open");
    lookup.slow(&peers[0].id);
    assert!(lookup.is_done());
}

/// DHT-24.
#[test]
fn a_peer_that_the_closest_ones_do_not_name_is_asked_first() {
    let target = Key::of_immutable(b"target");
    let peers = sorted(&target, 0..40);
    let (hidden, circle) = (peers[10], &peers[..K]);
    for is_named in [false, true] {
        let mut lookup = Lookup::new(target, Shape { beta: 7, ..GET }, &peers[38..]);
        while lookup.next().is_some() {}
        lookup.answered(&peers[38], &[hidden], RTT);
        let named = |by: &Node| {
            let is_meant = |peer: &&Node| *peer != by && (is_named || **peer != hidden);
            circle.iter().filter(is_meant).copied().collect::<Vec<_>>()
        };
        lookup.answered(&peers[39], &named(&peers[39]), RTT);
        let asked: Vec<Node> = core::iter::from_fn(|| {
            let next = lookup.next()?;
            lookup.answered(&next, &named(&next), RTT);
            Some(next)
        })
        .collect();
        assert_eq!(asked.contains(&hidden), !is_named);
        assert_eq!(asked.len(), if is_named { 7 } else { 8 });
        assert!(lookup.is_done());
    }
}

#[test]
fn alpha_limits_the_open_requests() {
    let target = Key::of_immutable(b"target");
    let peers = sorted(&target, 0..100);
    let mut lookup = Lookup::new(target, GET, &peers[80..]);
    assert_eq!(core::iter::from_fn(|| lookup.next()).count(), 6);
    lookup.slow(&peers[80].id);
    assert!(lookup.next().is_some(), "a late answer frees its slot");
    assert_eq!(lookup.next(), None);
}

/// DHT-17.
#[test]
fn a_late_answer_still_counts() {
    let target = Key::of_immutable(b"target");
    let peers = sorted(&target, 0..4);
    let mut lookup = Lookup::new(target, GET, &peers[..1]);
    lookup.next().unwrap();
    lookup.slow(&peers[0].id);
    assert!(!lookup.is_done(), "without other peers to ask, it waits for a slow one");
    lookup.answered(&peers[0], &peers[1..], RTT);
    assert_eq!(lookup.next(), Some(peers[1]));
}

/// DHT-6.
#[test]
fn disjoint_paths_share_no_peer_and_all_continue_to_the_end() {
    let target = Key::of_immutable(b"target");
    let peers = sorted(&target, 0..200);
    let mut lookup = Lookup::new(target, Shape { alpha: 3, beta: 5, paths: 4, ..GET }, &peers[180..]);
    let asked = run(&mut lookup, &peers, |_| false);
    assert_eq!(asked.iter().map(|peer| peer.id).collect::<BTreeSet<_>>().len(), asked.len());
    assert_eq!(lookup.closest(K), peers[..K]);
}

#[test]
fn a_path_of_hostile_peers_does_not_hide_the_target_from_the_others() {
    let target = Key::of_immutable(b"target");
    let peers = sorted(&target, 0..100);
    let liars = sorted(&target, 1_000..1_040);
    let mut lookup =
        Lookup::new(target, Shape { alpha: 1, beta: 3, paths: 2, ..GET }, &[liars[39], peers[99]]);
    while let Some(next) = lookup.next() {
        let circle = if liars.contains(&next) { &liars } else { &peers };
        let named: Vec<Node> = circle.iter().filter(|peer| peer.id != next.id).take(K).copied().collect();
        lookup.answered(&next, &named, RTT);
    }
    assert!(lookup.closest(K).contains(&peers[0]));
}

#[test]
fn a_false_address_does_not_hide_an_honest_peer() {
    let target = Key::of_immutable(b"target");
    let (honest, liar, victim) = (peer(1), peer(2), peer(3));
    let forged = Node { addr: "127.0.0.1:9".parse().unwrap(), ..victim };
    let mut lookup = Lookup::new(target, GET, &[honest, liar]);
    while lookup.next().is_some() {}
    lookup.answered(&liar, &[forged], RTT);
    assert_eq!(lookup.next(), Some(forged));
    lookup.answered(&honest, &[victim], RTT);
    lookup.failed(&victim.id);
    assert_eq!(lookup.next(), Some(victim));
    lookup.failed(&victim.id);
    assert_eq!(lookup.next(), None, "two addresses, and no more");
}

#[test]
fn a_lookup_has_limited_memory() {
    let target = Key::of_immutable(b"target");
    let mut lookup = Lookup::new(target, GET, &[peer(0)]);
    lookup.next().unwrap();
    let many: Vec<Node> = (1..500).map(peer).collect();
    lookup.answered(&peer(0), &many, RTT);
    assert_eq!(lookup.paths[0].candidates.len(), CANDIDATES_MAX);
}

/// DHT-25.
#[test]
fn slow_peers_are_skipped_only_while_enough_others_answer() {
    let target = Key::of_immutable(b"target");
    let peers = sorted(&target, 0..20);
    let asked = |known: usize, slow: usize, dead: &[Node]| {
        let mut lookup = Lookup::new(target, Shape { beta: 7, ..GET }, &peers[..known]);
        lookup.avoid(peers[..slow].to_vec(), 7);
        run(&mut lookup, &peers[..known], |peer| dead.contains(peer));
        lookup.closest(K)
    };
    assert_eq!(asked(20, 7, &[]), peers[7..14]);
    assert_eq!(asked(20, 14, &[]), peers[..7], "no close peer is faster");
    assert_eq!(asked(7, 3, &[]), peers[..7], "all are needed");
    assert_eq!(asked(10, 3, &peers[7..]), peers[..7], "the others failed");
}
