//! Publishing: compare-and-swap, stores before the node has joined, and reasons for refusals.

use crate::net::Net;
use cs_dht::wire::{Extensions, StoreRefusal};
use cs_dht::{Event, MutableValue, Refused};
use cs_identity::Signed;
use std::time::Duration;

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3_600);
const HOUR_MS: u64 = 3_600_000;

/// Returns a value with the sequence number `seq`, signed by `publisher` and valid for `hours`.
fn value(net: &Net, publisher: usize, seq: u64, hours: u64) -> Signed<MutableValue> {
    let value = MutableValue {
        publisher: net.id(publisher),
        salt: Vec::new(),
        seq,
        expires_unix_ms: net.unix_ms() + hours * HOUR_MS,
        value: seq.to_be_bytes().to_vec(),
        extensions: Extensions::default(),
    };
    Signed::sign(&net.peers[publisher].secret, value)
}

/// Makes peer `from` publish a value that is signed with the key of peer 3. Returns the number of
/// peers that stored it, and the number that reported a conflict.
fn put(net: &mut Net, from: usize, seq: u64, expected: Option<u64>) -> (usize, usize) {
    let value = value(net, 3, seq, 24);
    match net.ask(from, |dht, now| dht.put(now, value, expected)) {
        Event::Stored { replicas, conflicts, .. } => (replicas, conflicts),
        other => panic!("{other:?}"),
    }
}

fn read(net: &mut Net, from: usize) -> Option<u64> {
    let publisher = net.id(3);
    match net.ask(from, |dht, now| dht.get(now, &publisher, b"")) {
        Event::Mutable { value, .. } => value.map(|value| value.seq),
        other => panic!("{other:?}"),
    }
}

/// DHT-10. Peers 3 and 5 sign with the same key. Both try to replace the value with the sequence
/// number 1000, and peer 5 is first.
#[test]
#[cfg(feature = "long-tests")]
fn a_failed_swap_is_not_repeated() {
    let mut net = Net::grown(61, 40, 0);
    assert_eq!(put(&mut net, 3, 1_000, Some(0)), (20, 0));
    assert_eq!(put(&mut net, 5, 1_002, Some(1_000)), (20, 0));
    let (replicas, conflicts) = put(&mut net, 3, 1_003, Some(1_000));
    // Peer 3 may be one of the 20 holders itself.
    assert!(replicas == 0 && conflicts >= 19, "{replicas} took it, {conflicts} hold another");
    for _ in 0..3 {
        assert_eq!(read(&mut net, 30), Some(1_002));
        net.run(30 * MINUTE);
    }
}

/// DHT-10.
#[test]
#[cfg(feature = "long-tests")]
fn a_successful_swap_is_renewed() {
    let mut net = Net::grown(62, 40, 0);
    assert_eq!(put(&mut net, 3, 1, Some(0)), (20, 0));
    net.run(HOUR);
    let is_stored = |event: &Event| matches!(event, Event::Stored { replicas: 20, .. });
    let stores = net.events.iter().filter(|(from, event)| *from == 3 && is_stored(event)).count();
    assert!(stores >= 2, "{stores} stores in an hour");
}

/// DHT-10. New peers do not have the value that the swap expects. They must still accept the swap.
#[test]
#[cfg(feature = "long-tests")]
fn a_swap_succeeds_at_peers_without_the_former_value() {
    let mut net = Net::grown(63, 25, 0);
    assert_eq!(put(&mut net, 3, 1, Some(0)), (20, 0));
    let first = net.contact(0);
    for _ in 0..50 {
        let index = net.add();
        let first = first.clone();
        net.with(index, |dht, now| dht.bootstrap(now, vec![first]));
    }
    net.run(MINUTE);
    assert_eq!(put(&mut net, 3, 2, Some(1)), (20, 0));
}

#[test]
fn a_put_waits_for_the_first_peer() {
    let mut net = Net::grown(64, 25, 0);
    let index = net.add();
    let early = value(&net, index, 1, 24);
    let lookup = net.with(index, |dht, now| dht.put(now, early, None)).unwrap();
    net.run(Duration::from_secs(5));
    let first = net.contact(0);
    net.with(index, |dht, now| dht.bootstrap(now, vec![first]));
    net.run(Duration::from_secs(5));
    let stored = net.events.iter().find_map(|(_, event)| match event {
        Event::Stored { lookup: done, replicas, .. } if *done == lookup => Some(*replicas),
        _ => None,
    });
    assert_eq!(stored, Some(20));
}

#[test]
fn a_put_that_timed_out_without_peers_is_repeated_after_joining() {
    let mut net = Net::grown(65, 25, 0);
    let index = net.add();
    let early = value(&net, index, 1, 24);
    let Event::Stored { replicas: 0, conflicts: 0, effort, .. } =
        net.ask(index, |dht, now| dht.put(now, early, None))
    else {
        panic!("no peer can hold it yet")
    };
    assert_eq!(effort.took, Duration::from_secs(10));
    let first = net.contact(0);
    net.with(index, |dht, now| dht.bootstrap(now, vec![first]));
    net.run(Duration::from_secs(20));
    let publisher = net.id(index);
    let Event::Mutable { value, .. } = net.ask(7, |dht, now| dht.get(now, &publisher, b"")) else {
        panic!("another event")
    };
    assert_eq!(value.map(|value| value.seq), Some(1));
}

/// DHT-13.
#[test]
fn an_invalid_expiry_time_is_refused_with_its_reason() {
    let mut net = Net::grown(66, 25, 0);
    let (ended, endless) = (value(&net, 3, 1, 0), value(&net, 3, 1, 49));
    assert_eq!(net.with(3, |dht, now| dht.put(now, ended, None)), Err(Refused::Expired));
    assert_eq!(net.with(3, |dht, now| dht.put(now, endless.clone(), None)), Err(Refused::LivesTooLong));
    // The limit is 48 hours. With its clock two hours ahead, the node sees a lifetime of 47 hours
    // and accepts the value. The peers still see 49 hours and refuse it.
    let ahead = net.unix_ms() + 2 * HOUR_MS;
    net.with(3, |dht, now| dht.set_wall_clock(now, ahead));
    let lookup = net.with(3, |dht, now| dht.put(now, endless, None)).unwrap();
    net.run(Duration::from_secs(5));
    let refusal = net.events.iter().find_map(|(_, event)| match event {
        Event::StoreRefused { lookup: refused, why, peers, .. } if *refused == lookup => Some((*why, *peers)),
        _ => None,
    });
    assert_eq!(refusal, Some((StoreRefusal::Invalid, 20)));
}
