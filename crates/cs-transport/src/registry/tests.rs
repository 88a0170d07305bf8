//! A hub and a client in virtual time.

use proptest::prelude::*;

use super::*;

const ID: u64 = 7;
const SESSION: u64 = 3;
const START: Duration = Duration::new(5, 333);
const INTERVAL: Duration = Duration::from_secs(12);
const LIFETIME: Duration = Duration::from_secs(30);
const HUB: Ends = host(1);
const CLIENT: Ends = host(2);
const OTHER: Ends = host(3);

const fn host(host: u8) -> Ends {
    Ends { remote: SocketAddr::new(IpAddr::V4(core::net::Ipv4Addr::new(192, 0, 2, host)), 9), local: None }
}

fn terms(role: Role, peer: Ends) -> Terms {
    Terms { session: SESSION, role, key: [9; 32].into(), addr: peer.remote, lifetime: LIFETIME }
}

/// Returns a hub and its client, before the first renewal.
fn pair() -> [Registry; 2] {
    let [mut hub, mut client] = [1, 2].map(|seed| Registry::new([seed; 32].into()));
    assert!(hub.insert(START, ID, terms(Role::Hub, CLIENT)));
    hub.accepted(START, ID);
    assert_eq!(hub.poll_output(), Some(Output::Accepted { session: SESSION, id: ID }));
    assert!(client.insert(
        START,
        ID,
        terms(Role::Client { token: hub.token(ID), renew_interval: INTERVAL }, HUB)
    ));
    [hub, client]
}

/// Returns the next datagram, which must go to `to`.
fn sent(from: &mut Registry, now: Duration, to: Ends) -> ParkDatagram {
    from.handle_timeout(now);
    match from.poll_output() {
        Some(Output::Send(ends, datagram)) if ends == to => datagram,
        other => panic!("a datagram to {to:?} was due, not {other:?}"),
    }
}

/// Runs both sides for `length`. Returns all outputs except datagrams, with their times and sides.
fn run(
    sides: &mut [Registry; 2],
    length: Duration,
    mut passes: impl FnMut() -> bool,
) -> Vec<(Duration, usize, Output)> {
    let mut outputs = Vec::new();
    while let Some(now) =
        sides.iter().filter_map(Registry::poll_timeout).min().filter(|at| *at < START + length)
    {
        for side in &mut *sides {
            side.handle_timeout(now);
            assert!(side.poll_timeout().is_none_or(|at| at > now));
        }
        while let Some((side, output)) = (0..2).find_map(|side| Some((side, sides[side].poll_output()?))) {
            match output {
                Output::Send(_, datagram) if passes() => {
                    _ = sides[1 - side].handle_input(now, [HUB, CLIENT][side], datagram)
                }
                Output::Send(..) => {}
                other => outputs.push((now - START, side, other)),
            }
        }
    }
    outputs
}

fn ended(why: End) -> Output {
    Output::Ended { session: SESSION, why }
}

#[test]
fn tp_56_a_registration_costs_two_datagrams_an_interval() {
    let mut count = 0;
    let outputs = run(&mut pair(), INTERVAL * 100, || {
        count += 1;
        true
    });
    assert_eq!((outputs, count), (vec![], 200));
}

#[test]
fn tp_56_silence_ends_a_registration_on_both_sides() {
    let expected = [0, 1].map(|side| (LIFETIME, side, ended(End::TimedOut)));
    assert_eq!(run(&mut pair(), LIFETIME * 9, || false), expected);
}

#[test]
fn tp_56_replayed_returned_and_altered_datagrams_change_nothing() {
    let [mut hub, mut client] = pair();
    let renewal = sent(&mut client, START, HUB);
    let mut bytes = Vec::new();
    renewal.encode(&mut bytes);
    for bit in 0..bytes.len() * 8 {
        let mut altered = bytes.clone();
        altered[bit / 8] ^= 1 << (bit % 8);
        let Ok(altered) = ParkDatagram::from_bytes(&altered) else { continue };
        assert!(hub.handle_input(START, CLIENT, altered).is_err(), "bit {bit}");
        assert!(client.handle_input(START, HUB, altered).is_err(), "bit {bit}");
    }
    assert_eq!(client.handle_input(START, HUB, renewal), Err(PeerFault::Forged));
    assert_eq!(hub.handle_input(START, CLIENT, renewal), Ok(()));
    sent(&mut hub, START, CLIENT);
    assert_eq!(hub.handle_input(START + INTERVAL, OTHER, renewal), Err(PeerFault::Replayed));
    assert_eq!((hub.poll_output(), hub.poll_timeout()), (None, Some(START + LIFETIME)));
}

#[test]
fn tp_56_registrations_are_limited_and_have_distinct_ids() {
    let [mut hub, _] = pair();
    assert!(!hub.insert(START, ID, terms(Role::Hub, OTHER)));
    let added = (100..70_000).filter(|id| hub.insert(START, *id, terms(Role::Hub, OTHER))).count();
    assert_eq!(added, REGISTRATIONS_MAX - 1);
}

#[test]
fn tp_57_a_copy_from_another_address_does_not_redirect_the_hub() {
    let [mut hub, mut client] = pair();
    hub.handle_input(START, OTHER, sent(&mut client, START, HUB)).unwrap();
    sent(&mut hub, START, OTHER);
    sent(&mut hub, START, CLIENT);
}

#[test]
fn tp_57_a_client_also_dials_the_address_to_which_its_hub_has_moved() {
    let [mut hub, mut client] = pair();
    hub.wake(START, ID);
    client.handle_input(START, OTHER, sent(&mut hub, START, CLIENT)).unwrap();
    let addrs = vec![HUB.remote, OTHER.remote];
    assert_eq!(client.poll_output(), Some(Output::Dial { session: SESSION, id: ID, addrs }));
}

#[test]
fn tp_57_a_client_that_renews_but_never_connects_loses_its_session() {
    let mut sides = pair();
    sides[0].wake(START, ID);
    let dial = Output::Dial { session: SESSION, id: ID, addrs: vec![HUB.remote] };
    let [hub, client] = [0, 1].map(|side| (LIFETIME, side, ended(End::TimedOut)));
    assert_eq!(run(&mut sides, LIFETIME * 9, || true), [(Duration::ZERO, 1, dial), hub, client]);
}

#[test]
fn tp_58_only_the_hub_can_reset_and_only_an_unknown_registration() {
    let [mut hub, mut client] = pair();
    let renewal = sent(&mut client, START, HUB);
    hub.reset(CLIENT, renewal);
    assert_eq!(hub.poll_output(), None);
    let [reset, forged] = [1, 3].map(|seed| {
        let mut empty = Registry::new([seed; 32].into());
        empty.reset(CLIENT, renewal);
        let reset = sent(&mut empty, START, CLIENT);
        empty.reset(CLIENT, reset);
        assert_eq!(empty.poll_output(), None);
        reset
    });
    assert_eq!(client.handle_input(START, HUB, forged), Err(PeerFault::Forged));
    client.handle_input(START, HUB, reset).unwrap();
    assert_eq!((client.poll_output(), client.poll_timeout()), (Some(ended(End::Reset)), None));
}

proptest! {
    #[test]
    fn tp_56_a_registration_survives_any_seven_losses(lost in prop::array::uniform7(0..20)) {
        let mut numbers = 0..;
        let outputs = run(&mut pair(), LIFETIME * 9, || !lost.contains(&numbers.next().unwrap()));
        prop_assert_eq!(outputs, []);
    }
}

#[test]
fn a_hub_counts_only_while_it_answers() {
    for answers in [true, false] {
        let mut sides = pair();
        run(&mut sides, INTERVAL + Duration::from_secs(2), || answers);
        assert_eq!(sides[1].hubs().count(), usize::from(answers));
    }
}
