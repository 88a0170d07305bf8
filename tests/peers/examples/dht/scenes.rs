//! The scenes: what happens to a virtual network, and how well lookups then work.

use crate::measure::{Lookups, Rows, Stage};
use crate::net::{Behaviour, Net};
use cs_dht::{K, Key};
use cs_peers::{Better, Row};
use std::time::{Duration, Instant};

/// The goals, for mean round trips of 100 ms.
const STATE_MAX: f64 = 16_384.0;
const RPCS_MAX: f64 = 22.0;
const P50_MAX: f64 = 320.0;
const P95_STALE_MAX: f64 = 650.0;
const FOUND_LEAST: f64 = 99.5;

const LOOKUPS: usize = 500;
/// More lookups, for a goal of at most one failure in 200.
const MANY_LOOKUPS: usize = 2_000;
const CHURN_LOOKUPS: usize = 300;
/// How many of 1,000 datagrams are lost, except in `lossy`.
const LOSS: u64 = 10;

/// All scenes. The later ones damage the network more.
const SCENES: [(&str, fn(&mut Stage, &str)); 7] = [
    ("well", well),
    ("lossy", lossy),
    ("forgers", forgers),
    ("hostile", hostile),
    ("newcomers", eclipsed_newcomers),
    ("keys", eclipsed_keys),
    ("gone", gone),
];

/// Measures a network of this many nodes, in all scenes or in those that `only` names, separated by
/// commas.
pub(crate) fn run(count: usize, only: Option<&str>) {
    let started = Instant::now();
    eprintln!("\n{count} nodes, round trips of 30 to 235 ms, 100 in the mean; 1 % of all datagrams lost");
    let net = Net::filled(1, count, LOSS);
    let bytes = (0..count).map(|index| net.dht(index).state_bytes()).max().expect("there are nodes");
    let size = format!("{count} nodes");
    goal(&size, "state of a node, at most", "B", Better::Less, bytes as f64, STATE_MAX);
    eprintln!("{}", Rows::HEAD);
    let mut stage = Stage::new(net, count);
    stage.publish();
    for (_, scene) in
        SCENES.iter().filter(|(name, _)| only.is_none_or(|only| only.split(',').any(|only| only == *name)))
    {
        scene(&mut stage, &size);
    }
    eprintln!("{:.0} s", started.elapsed().as_secs_f64());
}

fn goal(row: &str, metric: &str, unit: &str, better: Better, ours: f64, goal: f64) {
    Row { goal: Some(goal), ..Row::new(row, metric, unit, better, ours) }.print();
}

fn measure(stage: &mut Stage, network: &str, lookups: usize) -> Rows {
    let rows = stage.measure(lookups, |_| {});
    rows.tell(network);
    rows
}

fn well(stage: &mut Stage, size: &str) {
    let rows = measure(stage, "all well", LOOKUPS);
    for (kind, row) in [("value", &rows.value), ("peer", &rows.peer)] {
        let name = format!("{size}, {kind} by key");
        goal(&name, "questions", "", Better::Less, row.rpcs(), RPCS_MAX);
        goal(&name, "p50", "ms", Better::Less, row.ms(50), P50_MAX);
    }
}

fn lossy(stage: &mut Stage, _: &str) {
    stage.net.loss = 50;
    measure(stage, "5 % of datagrams lost", LOOKUPS);
    stage.net.loss = LOSS;
}

/// Gives this percentage of the peers, from the end of the list, another behaviour. All others
/// become honest.
fn turn(stage: &mut Stage, percent: usize, behaviour: Behaviour) {
    let count = stage.count;
    let honest = count - count * percent / 100;
    (0..honest).for_each(|index| stage.net.turn(index, Behaviour::Honest));
    (honest..count).for_each(|index| stage.net.turn(index, behaviour));
    stage.honest = (0..honest).collect();
}

/// Peers that give out records with false signatures, and records of others.
fn forgers(stage: &mut Stage, size: &str) {
    turn(stage, 20, Behaviour::Forger);
    let rows = measure(stage, "20 % forge records", LOOKUPS);
    believed(&format!("{size}, 20 % forge records"), &rows);
    turn(stage, 0, Behaviour::Honest);
}

fn believed(name: &str, rows: &Rows) {
    for (kind, row) in [("value", &rows.value), ("peer record", &rows.peer)] {
        goal(name, &format!("{kind}: old or false ones believed"), "%", Better::Less, row.stale(), 0.0);
    }
}

/// Peers that name only each other, and return old records.
fn hostile(stage: &mut Stage, size: &str) {
    for (percent, lookups) in [(10, LOOKUPS), (20, MANY_LOOKUPS)] {
        turn(stage, percent, Behaviour::Sybil);
        stage.publish();
        let rows = measure(stage, &format!("{percent} % hostile"), lookups);
        let name = format!("{size}, {percent} % hostile");
        goal(&name, "closest peer found", "%", Better::More, rows.closest.found(), FOUND_LEAST);
        believed(&name, &rows);
    }
    turn(stage, 0, Behaviour::Honest);
    stage.publish();
}

/// Number of sybils around a key. They create identities until they are closer to the key than the
/// K closest honest peers.
const CROWD: usize = 40;
/// Number of keys, and of newcomers, that are surrounded one after the other.
const VICTIMS: usize = 20;

fn crowd(stage: &mut Stage, key: &Key) -> Vec<usize> {
    let bits = (stage.count / K).ilog2() + 1;
    stage.net.crowd(key, bits, CROWD)
}

/// Sybils that surround a key before its value is stored.
fn eclipsed_keys(stage: &mut Stage, size: &str) {
    let mut row = Lookups::default();
    for victim in 0..VICTIMS {
        let key = Key::of_mutable(&stage.net.id(victim), b"");
        let sybils = crowd(stage, &key);
        stage.renew(victim);
        let reader = stage.count - 1 - victim;
        stage.net.acting = Some(reader);
        // A peer needs a few lookups to learn how close together peers usually are.
        (0..6).for_each(|_| stage.find_closest(reader, &mut Lookups::default()));
        stage.find_value(reader, victim, &mut row);
        sybils.into_iter().for_each(|index| stage.net.stop(index));
    }
    stage.publish();
    let name = format!("{size}, {CROWD} sybils around a key");
    Row::new(&name, "value found", "%", Better::More, row.found()).print();
    eprintln!("{name}: {:.0} % found, with {:.0} questions", row.found(), row.rpcs());
}

/// Sybils that surround the place of a new peer. It begins with two honest peers and one of the
/// sybils.
fn eclipsed_newcomers(stage: &mut Stage, size: &str) {
    let mut row = Lookups::default();
    for victim in 0..VICTIMS {
        let newcomer = stage.net.add();
        let place = stage.net.key(newcomer);
        let sybils = crowd(stage, &place);
        let entries = [sybils[0], victim, stage.count - 1 - victim].map(|index| stage.net.contact(index));
        stage.net.acting = Some(newcomer);
        stage.net.with(newcomer, |dht, now| dht.bootstrap(now, entries.to_vec()));
        stage.net.run(Duration::from_secs(60));
        (0..stage.publishers.len()).for_each(|of| stage.find_peer(newcomer, of, &mut row));
        sybils.into_iter().chain([newcomer]).for_each(|index| stage.net.stop(index));
    }
    let name = format!("{size}, {CROWD} sybils around a newcomer");
    Row::new(&name, "peers that it finds", "%", Better::More, row.found()).print();
    eprintln!("{name}: {:.1} % found, with {:.0} questions", row.found(), row.rpcs());
}

/// Peers that vanish all at once, before any other peer has noticed.
fn gone(stage: &mut Stage, size: &str) {
    // Sybils of earlier scenes are still in the routing tables, which are not maintained here. They
    // would look like a crowd around their keys.
    if stage.net.peers.len() > stage.count {
        stage.net = Net::new(0);
        *stage = Stage::new(Net::filled(1, stage.count, LOSS), stage.count);
        stage.publish();
    }
    for percent in [25, 50] {
        let rest = stage.count - stage.count * percent / 100;
        (rest..stage.honest.len()).for_each(|index| stage.net.stop(index));
        stage.honest.truncate(rest);
        let rows = measure(stage, &format!("{percent} % gone"), LOOKUPS);
        if percent == 25 {
            let name = format!("{size}, {percent} % gone");
            for (kind, row) in [("value", rows.value), ("peer", rows.peer), ("closest", rows.closest)] {
                goal(&name, &format!("{kind}: p95"), "ms", Better::Less, row.ms(95), P95_STALE_MAX);
            }
        }
    }
}

/// Peers that come and go all the time, while all peers do their regular work.
pub(crate) fn churn(count: usize, median: Duration) {
    let started = Instant::now();
    let mut stage = Stage::new(Net::filled(2, count, LOSS), count);
    stage.is_still = false;
    let lasting = stage.publishers.len();
    let churn = |stage: &mut Stage, span| stage.net.churn(&mut stage.honest, lasting, median, span);
    churn(&mut stage, median);
    stage.publish();
    // From now on, only the regular work of the machines keeps the records alive.
    churn(&mut stage, median * 3 / 2);
    let rows = stage.measure(CHURN_LOOKUPS, |stage| churn(stage, Duration::from_secs(1)));
    rows.tell(&format!("median session {} min", median.as_secs() / 60));
    let name = format!("{count} nodes, sessions of {} min", median.as_secs() / 60);
    for (kind, row) in [("value", rows.value), ("peer", rows.peer), ("closest", rows.closest)] {
        Row::new(&name, &format!("{kind}: found"), "%", Better::More, row.found()).print();
    }
    eprintln!("{:.0} s", started.elapsed().as_secs_f64());
}
