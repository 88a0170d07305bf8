//! Gets move away from slow holders, and return when those have recovered (DHT-25).

use crate::net::Net;
use cs_dht::{Event, Mode};
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

/// Adds a client that reports which peers it asks.
fn add_reader(net: &mut Net) -> usize {
    let mut config = net.config();
    (config.mode, config.is_traced) = (Mode::Client, true);
    let (reader, first) = (net.add_with(config), net.contact(0));
    net.with(reader, |dht, now| dht.bootstrap(now, vec![first]));
    net.run(10 * SECOND);
    reader
}

/// Slows every second one of `holders`, and checks their share of the requests of `get`.
fn check(mut net: Net, holders: &[usize], get: impl Fn(&mut Net)) {
    let slow: Vec<usize> = holders.iter().copied().step_by(2).collect();
    let mut percent_after = |delay, span| {
        slow.iter().for_each(|index| net.peers[*index].delay = delay);
        let end = net.now + span;
        while net.now < end {
            net.run(SECOND);
            get(&mut net);
        }
        let traced = |(_, event): &(usize, Event)| match event {
            Event::Traced(trace) => Some(trace.steps.clone()),
            _ => None,
        };
        let steps = net.events.iter().rev().find_map(traced).unwrap();
        let to_slow = steps.iter().filter(|step| slow.iter().any(|index| net.node(*index) == step.peer));
        100 * to_slow.count() / steps.len()
    };
    assert!(percent_after(Duration::ZERO, SECOND) >= 40);
    let percent = percent_after(SECOND, 8 * SECOND);
    assert!(percent <= 20, "{percent} % of the requests go to slow holders");
    assert!(percent_after(Duration::ZERO, 35 * SECOND) >= 40, "they have recovered");
}

#[test]
fn gets_of_a_value_leave_the_slower_of_two_holders_within_10_s() {
    let mut net = Net::grown(71, 2, 0);
    let reader = add_reader(&mut net);
    let (key, _) = net.with(reader, |dht, now| dht.put_immutable(now, b"value".to_vec())).unwrap();
    check(net, &[0, 1], |net| {
        let found = net.ask(reader, |dht, now| dht.get_immutable(now, key));
        assert!(matches!(found, Event::Immutable { value: Some(_), .. }));
    });
}

#[test]
fn gets_of_a_signed_record_leave_the_slower_half_of_its_holders_within_10_s() {
    let mut net = Net::grown(72, 60, 0);
    let [publisher, reader] = [(); 2].map(|()| add_reader(&mut net));
    net.announce(publisher, 1);
    let mut holders: Vec<usize> = (0..60).collect();
    holders.sort_by_key(|index| net.key(*index).distance(&net.key(publisher)));
    check(net, &holders, |net| assert!(net.locate(reader, publisher).is_some()));
}
