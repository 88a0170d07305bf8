//! Runs two sessions against each other, and compares the result with the real difference.

use std::collections::BTreeSet;

use cs_gossip::reconcile::{Config, Counters, Id, Index, Mode, Output, PeerFault, Session};

/// The result of one side.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Learned {
    pub(crate) missing: Vec<Id>,
    pub(crate) wanted: Vec<Id>,
    pub(crate) done: bool,
}

/// The result of a session.
#[derive(Debug)]
pub(crate) struct Outcome {
    pub(crate) initiator: Learned,
    pub(crate) responder: Learned,
    /// The bytes that both sides sent.
    pub(crate) bytes: u64,
    /// How often the direction changed, halved. This is the number of round trips.
    pub(crate) turns: u32,
    pub(crate) counters: Counters,
}

/// Passes every output of `from` to `to`. `tamper` can change each message.
fn drain(
    from: &mut Session,
    learned: &mut Learned,
    to: &mut Session,
    to_index: &Index,
    tamper: &mut dyn FnMut(&mut Vec<u8>),
) -> Result<bool, PeerFault> {
    let mut spoke = false;
    while let Some(output) = from.poll_output() {
        match output {
            Output::Send(mut bytes) => {
                spoke = true;
                tamper(&mut bytes);
                to.handle_input(to_index, &bytes)?;
            }
            Output::Missing(ids) => learned.missing.extend(ids),
            Output::Wanted(ids) => learned.wanted.extend(ids),
            Output::Done => learned.done = true,
        }
    }
    assert_eq!(from.poll_output(), None, "there is no output without an input");
    Ok(spoke)
}

pub(crate) fn converse(
    config: Config,
    ours: &Index,
    theirs: &Index,
    seed: u8,
    tamper: &mut dyn FnMut(&mut Vec<u8>),
) -> Result<Outcome, PeerFault> {
    let mut a = Session::initiate(config, ours, [seed; 32]);
    let mut b = Session::respond(Config::default(), theirs, [seed ^ 0x5a; 32]);
    let (mut initiator, mut responder) = (Learned::default(), Learned::default());
    let mut turns = 0;
    loop {
        let asked = drain(&mut a, &mut initiator, &mut b, theirs, tamper)?;
        let answered = drain(&mut b, &mut responder, &mut a, ours, tamper)?;
        if !asked && !answered {
            break;
        }
        turns += 1;
    }
    let bytes = a.counters().bytes_sent + b.counters().bytes_sent;
    Ok(Outcome { initiator, responder, bytes, turns, counters: b.counters() })
}

/// Runs an honest session, and asserts that each side learned exactly the difference.
pub(crate) fn assert_exact(config: Config, ours: &BTreeSet<Id>, theirs: &BTreeSet<Id>, seed: u8) -> Outcome {
    let index = |ids: &BTreeSet<Id>| ids.iter().copied().collect::<Index>();
    let outcome = converse(config, &index(ours), &index(theirs), seed, &mut |_| {}).expect("honest peers");
    let only_ours: Vec<Id> = ours.difference(theirs).copied().collect();
    let only_theirs: Vec<Id> = theirs.difference(ours).copied().collect();
    assert!(outcome.initiator.done && outcome.responder.done, "{:?}", outcome.counters);
    assert_eq!(outcome.initiator.missing, only_ours);
    assert_eq!(outcome.responder.missing, only_theirs);
    if config.want_ids {
        assert_eq!(outcome.initiator.wanted, only_theirs);
        assert_eq!(outcome.responder.wanted, only_ours);
    }
    outcome
}

pub(crate) fn ids(range: std::ops::Range<u32>) -> impl Iterator<Item = Id> {
    range.map(|number| *blake3::hash(&number.to_le_bytes()).as_bytes())
}

/// Settings with which each side learns only which of its own ids the other lacks.
pub(crate) const LEAN: Config = Config { mode: Mode::Fewest, want_ids: false, verify: false, since: None };

/// Two sets with `shared` common ids, and others that only one side has.
fn sides(shared: u32, only_ours: u32, only_theirs: u32) -> (BTreeSet<Id>, BTreeSet<Id>) {
    let ours = ids(0..shared).chain(ids(1 << 24..(1 << 24) + only_ours)).collect();
    let theirs = ids(0..shared).chain(ids(1 << 25..(1 << 25) + only_theirs)).collect();
    (ours, theirs)
}

/// REC-2
#[test]
fn equal_sets_cost_ten_bytes_whatever_their_size() {
    for shared in [0, 1, 5000] {
        let (ours, theirs) = sides(shared, 0, 0);
        let outcome = assert_exact(LEAN, &ours, &theirs, 1);
        assert_eq!((outcome.bytes, outcome.turns), (10, 1));
    }
}

/// REC-4
#[test]
fn one_difference_costs_two_round_trips_and_25_bytes() {
    for (ours, theirs) in [(1, 0), (0, 1)] {
        let (ours, theirs) = sides(20_000, ours, theirs);
        let outcome = assert_exact(LEAN, &ours, &theirs, 2);
        assert!(outcome.bytes <= 25 && outcome.turns == 2, "{outcome:?}");
    }
    let (ours, theirs) = sides(5000, 1, 2);
    assert_exact(Config::default(), &ours, &theirs, 3);
}

/// REC-5, REC-6 and REC-7
#[test]
#[cfg(feature = "long-tests")]
fn traffic_grows_with_the_difference() {
    for (shared, ours, theirs, limit) in [
        (20_000, 5, 5, 180),
        (20_000, 50, 50, 600),
        (20_000, 500, 500, 3_500),
        (20_000, 1000, 0, 2_800),
        (20_000, 0, 1000, 3_000),
        (10_000, 5_000, 5_000, 17_500),
        (500, 0, 20_000, 2_500),
        (500, 20_000, 0, 2_500),
        (2_000, 0, 100_000, 4_450),
        (2_000, 100_000, 0, 4_450),
        (0, 0, 10_000, 200),
        (0, 10_000, 0, 300),
        (0, 3000, 3000, 10_000),
    ] {
        let (ours, theirs) = sides(shared, ours, theirs);
        let outcome = assert_exact(LEAN, &ours, &theirs, 4);
        println!(
            "{shared} {} {}: {} bytes, {} turns",
            ours.len(),
            theirs.len(),
            outcome.bytes,
            outcome.turns
        );
        assert!(outcome.bytes <= limit, "{} bytes of {limit}, {:?}", outcome.bytes, outcome.counters);
    }
}

/// REC-5
#[test]
fn quick_sessions_take_three_round_trips() {
    for (shared, ours, theirs) in [
        (20_000, 0, 0),
        (20_000, 1, 0),
        (20_000, 50, 50),
        (20_000, 0, 1000),
        (5000, 5000, 5000),
        (500, 0, 20_000),
    ] {
        let (ours, theirs) = sides(shared, ours, theirs);
        let outcome = assert_exact(Config { mode: Mode::Quick, ..LEAN }, &ours, &theirs, 4);
        println!(
            "{shared} {} {}: {} bytes, {} turns",
            ours.len(),
            theirs.len(),
            outcome.bytes,
            outcome.turns
        );
        assert!(outcome.turns <= 3, "{outcome:?}");
    }
}

/// REC-10 and REC-11: altered digests cause new rounds until all hashes are listed. The result is
/// still exact.
#[test]
fn a_session_whose_checks_all_fail_ends_with_a_list_and_is_exact() {
    let (ours, theirs) = sides(6000, 40, 25);
    let index = |ids: &BTreeSet<Id>| ids.iter().copied().collect::<Index>();
    let (mut changed, mut listed) = (0, 0);
    let outcome = converse(LEAN, &index(&ours), &index(&theirs), 5, &mut |bytes| match bytes.first() {
        Some(0x58 | 0x60) if listed == 0 => {
            changed += 1;
            bytes[1] ^= 1;
        }
        Some(0x70) => listed += 1,
        _ => {}
    })
    .unwrap();
    assert_eq!((changed, listed, outcome.counters.rounds), (6, 2, 3));
    assert_eq!(outcome.initiator.missing.len(), 40);
    assert_eq!(outcome.responder.missing.len(), 25);
    let mut spoiled = |bytes: &mut Vec<u8>| {
        if matches!(bytes.first(), Some(0x58 | 0x60)) {
            bytes[1] ^= 1;
        }
    };
    let fault = converse(LEAN, &index(&ours), &index(&theirs), 5, &mut spoiled).unwrap_err();
    assert_eq!(fault, PeerFault::Disagrees);
}

/// REC-8: an undecoded partition gets more syndromes, and is finally left to the next attempt.
#[test]
fn a_partition_that_never_decodes_is_left_to_another_try() {
    let (ours, theirs) = sides(3000, 60, 60);
    let index = |ids: &BTreeSet<Id>| ids.iter().copied().collect::<Index>();
    let (mut spoiled, mut extras, mut estimates) = (false, 0, 0);
    let outcome = converse(LEAN, &index(&ours), &index(&theirs), 6, &mut |bytes| {
        extras += u32::from(bytes.first() == Some(&0x50));
        estimates += u32::from(bytes.first() == Some(&0x20));
        if bytes.first() == Some(&0x30) && !spoiled {
            spoiled = true;
            bytes[20] ^= 0x40;
        }
    })
    .unwrap();
    assert!(extras > 6 && estimates == 2, "{extras} {estimates}");
    assert_eq!((outcome.initiator.missing.len(), outcome.responder.missing.len()), (60, 60));
}

/// REC-10: some of the very short ids collide. A second sketch of other bits finds the differences
/// that the collisions hid.
#[test]
#[cfg(feature = "long-tests")]
fn a_second_sketch_finds_what_collisions_hid() {
    let (ours, theirs) = sides(20_000, 500, 500);
    let index = |ids: &BTreeSet<Id>| ids.iter().copied().collect::<Index>();
    let mut looks = 0;
    for seed in 0..6 {
        let (ours, theirs) = sides(20_000 + u32::from(seed), 500, 500);
        assert_exact(LEAN, &ours, &theirs, seed);
    }
    let outcome = converse(LEAN, &index(&ours), &index(&theirs), 1, &mut |bytes| {
        looks += u32::from(bytes.first() == Some(&0x30) && bytes[2] & 0x80 != 0);
    });
    let outcome = outcome.unwrap();
    assert_eq!((outcome.initiator.missing.len(), outcome.responder.missing.len()), (500, 500));
    assert_eq!((looks, outcome.counters.rounds), (1, 0));
}

/// REC-13: a difference among recent ids costs as little as in a small set.
#[test]
fn a_difference_in_recent_ids_costs_less_than_one_in_older_ids() {
    let build = |own: std::ops::Range<u32>| {
        let mut index: Index = ids(0..20_000).collect();
        ids(20_000..20_200).chain(ids(own)).for_each(|id| assert!(index.insert_at(id, 50)));
        index
    };
    let (ours, theirs) = (build(30_000..30_100), build(40_000..40_100));
    let bytes = |since| {
        let outcome = converse(Config { since, ..LEAN }, &ours, &theirs, 7, &mut |_| {}).unwrap();
        assert_eq!((outcome.initiator.missing.len(), outcome.responder.missing.len()), (100, 100));
        outcome.bytes
    };
    let (recent, whole) = (bytes(Some(50)), bytes(None));
    assert!(recent * 4 < whole * 3, "{recent} of {whole}");
}

/// Ids that arrive during a session do not disturb it. The next session finds them.
#[test]
fn a_session_works_on_the_snapshot_it_was_made_with() {
    let (ours, theirs) = sides(500, 3, 4);
    let (mut a_index, b_index): (Index, Index) =
        (ours.iter().copied().collect(), theirs.iter().copied().collect());
    let mut a = Session::initiate(Config::default(), &a_index, [1; 32]);
    let mut b = Session::respond(Config::default(), &b_index, [2; 32]);
    let arrived = *theirs.difference(&ours).next().unwrap();
    a_index.insert(arrived);
    a_index.extend(ids(900..1000));
    let (mut a_learned, mut b_learned) = (Learned::default(), Learned::default());
    while !(a_learned.done && b_learned.done) {
        drain(&mut a, &mut a_learned, &mut b, &b_index, &mut |_| {}).unwrap();
        drain(&mut b, &mut b_learned, &mut a, &a_index, &mut |_| {}).unwrap();
    }
    assert_eq!((a_learned.missing.len(), a_learned.wanted.len()), (3, 3), "one wanted id arrived meanwhile");
    assert!(!a_learned.wanted.contains(&arrived));
    assert_eq!((b_learned.missing.len(), b_learned.wanted.len()), (4, 3));
}
