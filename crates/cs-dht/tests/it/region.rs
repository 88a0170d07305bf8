//! Hostile peers that crowd around a key or a new node.

use crate::net::Net;
use cs_dht::wire::Extensions;
use cs_dht::{Event, Key, MutableValue};
use cs_identity::Signed;
use std::time::Duration;

/// Lets a peer estimate the size of the network.
fn measure_size(net: &mut Net, index: usize) {
    for round in 0..6_u8 {
        let target = Key::of_immutable(&[round]);
        net.ask(index, |dht, now| dht.find_node(now, target));
    }
}

/// DHT-21.
#[test]
#[cfg(feature = "long-tests")]
fn a_record_under_a_key_with_40_sybils_is_stored_at_honest_peers_and_found() {
    let mut net = Net::filled(31, 160, 0);
    let (writer, reader) = (3, 120);
    measure_size(&mut net, writer);
    measure_size(&mut net, reader);
    let key = Key::of_mutable(&net.id(writer), b"");
    net.crowd(&key, 8, 40);
    net.run(Duration::from_secs(30));
    let value = MutableValue {
        publisher: net.id(writer),
        salt: Vec::new(),
        seq: 1,
        expires_unix_ms: net.unix_ms() + 3_600_000,
        value: b"still here".to_vec(),
        extensions: Extensions::default(),
    };
    let value = Signed::sign(&net.peers[writer].secret, value);
    let Event::Stored { replicas, key: stored, .. } = net.ask(writer, |dht, now| dht.put(now, value, None))
    else {
        panic!("another event")
    };
    assert_eq!(stored, key);
    assert!(replicas > 20, "{replicas} replicas, the sybils' among them");
    let honest = (0..160).filter(|index| net.dht(*index).records_held().0 > 0).count();
    assert!(honest >= 8, "{honest} honest holders");
    let id = net.id(writer);
    let Event::Mutable { value, .. } = net.ask(reader, |dht, now| dht.get(now, &id, b"")) else {
        panic!("another event")
    };
    assert_eq!(value.map(|value| value.value.clone()).as_deref(), Some(&b"still here"[..]));
    assert_eq!(net.dht(writer).counters().regions, 1);
    assert_eq!(net.dht(reader).counters().regions, 1);
}

/// DHT-21: an honest network causes no extra requests.
#[test]
#[cfg(feature = "long-tests")]
fn an_honest_network_does_not_look_like_an_attack() {
    let mut net = Net::filled(32, 200, 0);
    for index in 0..20 {
        measure_size(&mut net, index);
        net.announce(index, 1);
        net.run(Duration::from_secs(2));
        assert!(net.locate(index, (index * 3) / 4).is_some());
    }
    assert!((0..20).all(|index| net.dht(index).counters().regions == 0));
}

/// DHT-3: a new node that is surrounded by hostile peers still finds honest ones elsewhere.
#[test]
#[cfg(feature = "long-tests")]
fn a_new_node_among_sybils_still_finds_records_elsewhere() {
    let mut net = Net::filled(33, 160, 0);
    net.announce(17, 1);
    net.run(Duration::from_secs(10));
    let newcomer = net.add();
    let place = net.key(newcomer);
    let sybils = net.crowd(&place, 7, 30);
    let entries = vec![net.contact(sybils[0]), net.contact(5), net.contact(9)];
    net.with(newcomer, |dht, now| dht.bootstrap(now, entries));
    net.run(Duration::from_secs(60));
    assert_eq!(net.locate(newcomer, 17), Some(net.peers[17].addr));
}
