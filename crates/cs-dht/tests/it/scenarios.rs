//! Typical uses of the network, in virtual time.

use crate::net::Net;
use cs_dht::wire::Extensions;
use cs_dht::{Event, Key, Mode, MutableValue, NetworkConfig, ProviderRecord, Refused};
use cs_identity::Signed;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3_600);

fn mutable(net: &Net, index: usize, seq: u64, value: &[u8]) -> Signed<MutableValue> {
    let value = MutableValue {
        publisher: net.id(index),
        salt: b"salt".to_vec(),
        seq,
        expires_unix_ms: net.unix_ms() + 24 * 3_600_000,
        value: value.to_vec(),
        extensions: Extensions::default(),
    };
    Signed::sign(&net.peers[index].secret, value)
}

fn read(net: &mut Net, from: usize, publisher: usize) -> Option<Vec<u8>> {
    let id = net.id(publisher);
    match net.ask(from, |dht, now| dht.get(now, &id, b"salt")) {
        Event::Mutable { value, .. } => value.map(|value| value.value.clone()),
        other => panic!("{other:?}"),
    }
}

/// DHT-27.
#[test]
fn a_request_for_nodes_is_short_only_in_a_small_network() {
    let lengths = [6, 30].map(|count| {
        Net::grown(3, count, 0).with(1, |dht, now| {
            dht.find_node(now, Key::from_bytes([0; 32])).unwrap();
            let Some(cs_dht::Output::Request { bytes, .. }) = dht.poll_output() else { panic!("no request") };
            bytes.len()
        })
    });
    assert_eq!(lengths, [7 * 51, cs_dht::wire::MAX_MESSAGE]);
}

/// DHT-26.
#[test]
fn a_known_peer_is_asked_alone_for_its_record_unless_it_is_silent() {
    let mut net = Net::grown(2, 12, 0);
    (0..12).for_each(|index| net.announce(index, 1));
    net.run(MINUTE);
    let requests = |net: &mut Net, of: usize| {
        let id = net.id(of);
        let Event::Peer { record: Some(_), effort, .. } = net.ask(0, |dht, now| dht.find_peer(now, id))
        else {
            panic!("no record")
        };
        effort.rpcs
    };
    // The slowest peers count as late.
    assert!((1..12).filter(|of| requests(&mut net, *of) == 1).count() >= 8);
    net.stop(5);
    assert!(requests(&mut net, 5) >= 7);
}

/// DHT-6, DHT-8.
#[test]
#[cfg(feature = "long-tests")]
fn every_peer_is_found_by_id_from_anywhere() {
    let mut net = Net::grown(1, 120, 10);
    for index in 0..120 {
        net.announce(index, 1);
    }
    net.run(MINUTE);
    let (mut rpcs, mut took) = (0, Vec::new());
    for index in 0..120 {
        let of = (index * 7 + 3) % 120;
        let id = net.id(of);
        let Event::Peer { record, effort, .. } = net.ask(index, |dht, now| dht.find_peer(now, id)) else {
            panic!("another event")
        };
        assert_eq!(record.unwrap().addrs, [net.peers[of].addr]);
        rpcs += effort.rpcs;
        took.push(effort.took);
    }
    took.sort();
    assert!(rpcs / 120 <= 22, "{} requests for each lookup", rpcs / 120);
    assert!(took[60] <= Duration::from_millis(320), "p50 {:?}", took[60]);
    assert_eq!(net.faults, 0, "honest peers never blame each other");
    let estimates: u64 = (0..120).map(|index| net.dht(index).network_size().unwrap()).sum();
    assert!((80..180).contains(&(estimates / 120)), "{} nodes", estimates / 120);
}

/// DHT-17.
#[test]
fn the_closest_peer_is_found_although_the_first_request_to_it_is_lost() {
    let mut net = Net::filled(19, 200, 0);
    let mut found = 0;
    for reader in 0..60 {
        let target = Key::from_bytes(net.seed());
        let others = (0..200).filter(|peer| *peer != reader);
        let best = others.min_by_key(|peer| net.key(*peer).distance(&target)).unwrap();
        net.deaf = Some(best);
        let Event::Nodes { closest, .. } = net.ask(reader, |dht, now| dht.find_node(now, target)) else {
            panic!("another event")
        };
        assert_eq!(net.deaf, None);
        found += usize::from(closest[0] == net.contact(best));
    }
    // The few peers that are slower than nearly all others count as lost.
    assert!(found >= 57, "{found} of 60");
}

#[test]
#[cfg(feature = "long-tests")]
fn records_are_found_after_half_of_the_network_left() {
    let mut net = Net::grown(2, 80, 10);
    for index in 0..30 {
        let value = mutable(&net, index, 1, &[index as u8]);
        net.with(index, |dht, now| dht.put(now, value, None)).unwrap();
    }
    net.run(MINUTE);
    for index in 0..40 {
        net.stop(index);
    }
    for index in 0..30 {
        assert_eq!(read(&mut net, 40 + index, index), Some(vec![index as u8]));
    }
}

/// DHT-15.
#[test]
#[cfg(feature = "long-tests")]
fn holders_replicate_records_while_the_publisher_is_away() {
    let mut net = Net::grown(3, 36, 0);
    let value = mutable(&net, 0, 1, b"away");
    net.with(0, |dht, now| dht.put(now, value, None)).unwrap();
    net.run(MINUTE);
    net.stop(0);
    // Three generations of holders. All peers from the start are gone at the end.
    for generation in 0..3 {
        for _ in 0..12 {
            let index = net.add();
            let entry = net.contact(35 + generation * 12);
            net.with(index, |dht, now| dht.bootstrap(now, vec![entry]));
        }
        net.run(HOUR + 10 * MINUTE);
        for index in generation * 12..(generation + 1) * 12 {
            net.stop(index);
        }
    }
    assert_eq!(read(&mut net, 60, 0).as_deref(), Some(&b"away"[..]));
}

/// DHT-13, DHT-15.
#[test]
#[cfg(feature = "long-tests")]
fn a_record_is_found_until_it_expires() {
    let mut net = Net::grown(4, 24, 0);
    net.announce(3, 1);
    net.run(23 * HOUR);
    assert_eq!(net.locate(20, 3), Some(net.peers[3].addr));
    assert!(net.events.iter().any(|(index, event)| *index == 3 && matches!(event, Event::Expiring { .. })));
    net.run(2 * HOUR);
    assert_eq!(net.locate(20, 3), None);
    assert_eq!(net.faults, 0, "clocks agree, so no peer sends a record that has expired");
}

#[test]
#[cfg(feature = "long-tests")]
fn a_peer_restarted_on_another_port_is_found_at_its_new_address() {
    let mut net = Net::grown(5, 60, 10);
    for index in 0..60 {
        net.announce(index, 1);
    }
    net.run(MINUTE);
    for index in 0..30 {
        let cache = net.dht(index).contacts();
        let addr = SocketAddr::from(([127, 0, 0, 1], 9_000 + index as u16));
        let config = net.config();
        net.start(index, addr, config);
        net.with(index, |dht, now| dht.bootstrap(now, cache));
        net.announce(index, 2);
    }
    net.run(MINUTE);
    for index in 0..30 {
        assert_eq!(net.locate(59 - index, index), Some(net.peers[index].addr));
    }
}

#[test]
fn a_second_start_needs_no_bootstrap_node() {
    let mut net = Net::grown(6, 20, 0);
    net.announce(7, 1);
    net.run(MINUTE);
    let cache = net.dht(19).contacts();
    net.stop(0);
    let (addr, config) = (net.peers[19].addr, net.config());
    net.start(19, addr, config);
    net.with(19, |dht, now| dht.bootstrap(now, cache));
    assert_eq!(net.locate(19, 7), Some(net.peers[7].addr));
}

#[test]
fn a_lookup_before_joining_waits_until_the_node_has_joined() {
    let mut net = Net::grown(7, 20, 0);
    net.announce(7, 1);
    net.run(MINUTE);
    let index = net.add();
    let id = net.id(7);
    assert_eq!(net.with(index, |dht, now| dht.find_peer(now, id)), Err(Refused::NoPeers));
    let entry = net.contact(0);
    net.with(index, |dht, now| dht.bootstrap(now, vec![entry]));
    assert_eq!(net.locate(index, 7), Some(net.peers[7].addr));
}

#[test]
fn a_lookup_ends_without_result_when_nobody_can_be_reached() {
    let mut net = Net::new(8);
    let (here, there) = (net.add(), net.add());
    net.stop(there);
    let entry = net.contact(there);
    net.with(here, |dht, now| dht.bootstrap(now, vec![entry]));
    assert_eq!(net.locate(here, there), None);
    let (addr, config) = (net.peers[there].addr, net.config());
    net.start(there, addr, config);
    net.run(3 * MINUTE);
    assert_eq!(net.dht(here).table_len(), 1, "attempts go on until a peer answers");
}

/// DHT-16. Without the repeated lookups of their own position, one in twelve nodes of a
/// fast-growing network would stay in a separate network.
#[test]
fn nodes_that_joined_through_an_isolated_node_find_the_others() {
    let mut net = Net::grown(18, 30, 0);
    let island: Vec<usize> = (0..4).map(|_| net.add()).collect();
    for index in &island[1..] {
        let entry = net.contact(island[0]);
        net.with(*index, |dht, now| dht.bootstrap(now, vec![entry]));
    }
    net.run(Duration::from_secs(5));
    assert!(net.dht(island[3]).table_len() <= 3);
    let entry = net.contact(7);
    net.with(island[0], |dht, now| dht.bootstrap(now, vec![entry]));
    net.run(3 * MINUTE);
    for index in island {
        assert!(net.dht(index).table_len() >= 20, "{} peers", net.dht(index).table_len());
    }
}

/// DHT-16.
#[test]
fn a_client_that_was_only_introduced_is_not_called_for_ever_but_a_bootstrap_peer_is() {
    for is_named in [false, true] {
        let mut net = Net::new(21);
        let mut config = net.config();
        config.mode = Mode::Client;
        let (node, client) = (net.add(), net.add_with(config));
        let met = net.contact(client);
        if is_named {
            net.with(node, |dht, now| dht.bootstrap(now, vec![met.clone()]));
        }
        net.with(node, |dht, now| dht.introduce(now, &met));
        net.run(2 * MINUTE);
        let before = net.dht(node).counters().requests_sent;
        net.run(10 * MINUTE);
        assert_eq!(net.dht(node).counters().requests_sent > before, is_named);
    }
}

/// DHT-16.
#[test]
fn a_client_that_was_only_introduced_is_not_called_after_a_join_through_another_peer() {
    let mut net = Net::new(22);
    let mut config = net.config();
    config.mode = Mode::Client;
    let (node, server, client) = (net.add(), net.add(), net.add_with(config));
    let (met, entry) = (net.contact(client), net.contact(server));
    net.with(node, |dht, now| dht.introduce(now, &met));
    net.with(node, |dht, now| dht.bootstrap(now, vec![entry]));
    net.run(MINUTE);
    let before = net.dht(node).counters().lost;
    net.run(30 * MINUTE);
    assert_eq!(net.dht(node).counters().lost, before);
}

/// DHT-16. Devices of one person may join through different peers, and must still find each other.
#[test]
fn separate_networks_merge_when_two_of_their_nodes_meet() {
    let mut net = Net::new(20);
    let islands = [0, 3].map(|first| first..first + 3);
    for island in &islands {
        island.clone().for_each(|_| _ = net.add());
        for index in island.start + 1..island.end {
            let entry = net.contact(island.start);
            net.with(index, |dht, now| dht.bootstrap(now, vec![entry]));
        }
        net.run(MINUTE);
        island.clone().for_each(|index| net.announce(index, 1));
    }
    net.run(MINUTE);
    assert_eq!(net.locate(1, 4), None);
    let met = net.contact(3);
    net.with(0, |dht, now| dht.introduce(now, &met));
    net.run(MINUTE);
    assert_eq!(net.locate(1, 4), Some(net.peers[4].addr));
}

/// DHT-16.
#[test]
#[cfg(feature = "long-tests")]
fn a_node_that_was_cut_off_joins_again_by_itself() {
    let mut net = Net::grown(9, 40, 0);
    net.announce(11, 1);
    net.run(MINUTE);
    net.island = Some(BTreeSet::from([39]));
    net.run(HOUR);
    assert!(net.events.iter().any(|(index, event)| *index == 39 && *event == Event::Isolated));
    assert!(net.dht(39).table_len() > 10, "it joins again through the peers that it knew");
    net.island = None;
    net.run(3 * MINUTE);
    assert_eq!(net.locate(39, 11), Some(net.peers[11].addr));
    let last = net.events.iter().rev().find(|(index, _)| *index == 39).unwrap();
    assert!(matches!(last.1, Event::Peer { .. }));
    assert!(
        net.events
            .iter()
            .filter(|(index, event)| *index == 39 && matches!(event, Event::Bootstrapped { .. }))
            .count()
            >= 2
    );
}

/// DHT-19.
#[test]
fn a_client_can_ask_but_is_in_no_routing_table() {
    let mut net = Net::grown(10, 30, 0);
    net.announce(4, 1);
    let mut config = net.config();
    config.mode = Mode::Client;
    let client = net.add_with(config);
    let entry = net.contact(0);
    net.with(client, |dht, now| dht.bootstrap(now, vec![entry]));
    net.run(MINUTE);
    assert_eq!(net.locate(client, 4), Some(net.peers[4].addr));
    let id = net.id(client);
    for index in 0..30 {
        assert!(net.dht(index).contacts().iter().all(|contact| contact.id != id));
    }
    net.with(client, |dht, _| dht.set_mode(Mode::Server));
    net.with(client, |dht, now| dht.rejoin(now));
    net.run(MINUTE);
    assert!((0..30).any(|index| net.dht(index).contacts().iter().any(|contact| contact.id == id)));
}

/// DHT-9.
#[test]
#[cfg(feature = "long-tests")]
fn each_provider_of_a_blinded_key_is_found_once() {
    let mut net = Net::grown(11, 60, 10);
    let key = [0x5a; 32];
    for index in 0..5 {
        for seq in 1..=2 {
            let record = ProviderRecord {
                key,
                publisher: net.id(index),
                seq,
                expires_unix_ms: net.unix_ms() + 3_600_000,
                payload: vec![index as u8, seq as u8],
                extensions: Extensions::default(),
            };
            let record = Signed::sign(&net.peers[index].secret, record);
            net.with(index, |dht, now| dht.provide(now, record)).unwrap();
            net.run(MINUTE);
        }
    }
    let Event::Providers { records, .. } = net.ask(50, |dht, now| dht.find_providers(now, key)) else {
        panic!("another event")
    };
    let payloads: BTreeSet<Vec<u8>> = records.iter().map(|record| record.payload.clone()).collect();
    assert_eq!(payloads, (0..5).map(|index| vec![index, 2]).collect());
    assert_eq!(records.len(), 5);
}

/// DHT-10.
#[test]
fn compare_and_swap_reports_the_conflict_to_the_second_writer() {
    let mut net = Net::grown(12, 40, 0);
    let stored = |event: Event| match event {
        Event::Stored { replicas, conflicts, .. } => (replicas, conflicts),
        other => panic!("{other:?}"),
    };
    let first = mutable(&net, 3, 1, b"one");
    assert_eq!(stored(net.ask(3, |dht, now| dht.put(now, first, Some(0)))), (20, 0));
    let third = mutable(&net, 3, 3, b"three");
    assert_eq!(stored(net.ask(3, |dht, now| dht.put(now, third, Some(2)))), (0, 20));
    let second = mutable(&net, 3, 2, b"two");
    // Simulates a device with the same key that has not seen the newer value.
    net.with(3, |dht, _| dht.withdraw(&Key::of_mutable(&second.publisher, b"salt")));
    assert_eq!(stored(net.ask(3, |dht, now| dht.put(now, second, Some(1)))), (20, 0));
    assert_eq!(read(&mut net, 30, 3).as_deref(), Some(&b"two"[..]));
}

/// DHT-11.
#[test]
fn an_immutable_value_is_found_by_its_hash() {
    let mut net = Net::grown(13, 40, 10);
    let (key, _) = net.with(5, |dht, now| dht.put_immutable(now, vec![7; 768])).unwrap();
    net.run(MINUTE);
    let Event::Immutable { value, .. } = net.ask(33, |dht, now| dht.get_immutable(now, key)) else {
        panic!("another event")
    };
    assert_eq!(value, Some(vec![7; 768]));
    assert_eq!(net.with(5, |dht, now| dht.put_immutable(now, vec![7; 769])), Err(Refused::BadRecord));
}

/// DHT-12.
#[test]
fn a_network_configuration_reaches_new_nodes_and_no_older_one_replaces_it() {
    let mut net = Net::grown(14, 10, 0);
    let signed = |net: &Net, seq: u64, by: usize| {
        let config = NetworkConfig {
            authority: net.id(by),
            seq,
            expires_unix_ms: net.unix_ms() + 3_600_000,
            versions: (1, 1),
            bootstrap: vec![net.contact(0)],
            hubs: vec![net.contact(1)],
            republish_s: 600,
            replicate_s: 0,
            extensions: Extensions::default(),
        };
        Signed::sign(&net.peers[by].secret, config)
    };
    let mut config = net.config();
    config.authorities = vec![net.id(0)];
    let (addr, old, new, forged) =
        (net.peers[0].addr, signed(&net, 1, 0), signed(&net, 2, 0), signed(&net, 9, 1));
    net.start(0, addr, config.clone());
    net.with(0, |dht, now| dht.set_network_config(now, new.clone())).unwrap();
    assert_eq!(net.with(0, |dht, now| dht.set_network_config(now, old)), Err(Refused::UntrustedConfig));
    assert_eq!(net.with(0, |dht, now| dht.set_network_config(now, forged)), Err(Refused::UntrustedConfig));
    let newcomer = net.add_with(config);
    let entry = net.contact(0);
    net.with(newcomer, |dht, now| dht.bootstrap(now, vec![entry]));
    net.run(MINUTE);
    assert_eq!(net.dht(newcomer).network_config(), Some(&new));
    assert_eq!(net.dht(newcomer).record_lifetime(), Duration::from_secs(1_800), "three configured intervals");
    assert!(net.events.contains(&(newcomer, Event::NetworkConfig(new))));
}

/// DHT-19.
#[test]
fn a_peer_that_leaves_is_no_longer_named() {
    let mut net = Net::grown(15, 30, 0);
    let id = net.id(8);
    let naming = |net: &Net| {
        (0..30)
            .filter(|index| *index != 8)
            .filter(|index| net.dht(*index).contacts().iter().any(|contact| contact.id == id))
            .count()
    };
    let before = naming(&net);
    net.with(8, |dht, now| dht.leave(now));
    net.run(Duration::from_secs(1));
    assert!(naming(&net) + 15 < before, "{} of {before}", naming(&net));
}

#[test]
#[cfg(feature = "long-tests")]
fn the_seed_decides_the_whole_run() {
    let trace = |seed| {
        let mut net = Net::grown(seed, 30, 50);
        net.announce(3, 1);
        net.run(MINUTE);
        format!("{:?}", net.events)
    };
    assert_eq!(trace(16), trace(16));
    assert_ne!(trace(16), trace(17));
}
