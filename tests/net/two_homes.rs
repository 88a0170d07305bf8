//! Devices behind two routers meet without a server of their own (NODE-88, NODE-89, TP-62, TP-65).

use std::sync::Mutex;
use std::time::Instant;

use cs_tests::internet::{Home, Internet, Kind};

use crate::lab::Lab;
use crate::matrix::{End, can_be_direct};
use crate::public::{Public, mainline_nodes};
use crate::shell::{Shell, follow, invitation_in};

const GUIDE: &str = include_str!("../../crates/cs-node/manual/two-homes.md");

/// How many pairs join at a time. Most of the time is waiting.
const AT_ONCE: usize = 6;

fn shell(lab: &Lab, name: &str, home: &Home, public: &Public) -> Shell {
    let shell = Shell::new(lab, name, &home.hosts()[0]);
    shell.run(&public.settings());
    shell
}

#[test]
fn the_guide_connects_two_homes_and_they_meet_again_at_new_addresses() {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let Some(public) = Public::start(&internet, &lab) else { return };
    let mut homes = [(); 2].map(|()| internet.home(Kind::Linux, 1).unwrap());
    let (laptop, desktop) =
        (shell(&lab, "laptop", &homes[0], &public), shell(&lab, "desktop", &homes[1], &public));
    laptop.run("mkdir notes && echo first >notes/a");
    // Networks of containers must not take the place of the outside address in a card.
    laptop.run("for net in $(seq 30); do ip addr add 172.17.$net.1/24 dev eth0; done");
    let outputs = follow(GUIDE, &[&laptop, &desktop], |_| {});
    assert!(
        outputs[..2].iter().all(|said| said.contains("BitTorrent DHT")),
        "both commands say so: {outputs:?}"
    );
    desktop.until("cat notes/a", "first");

    desktop.run("cosync down");
    homes.iter_mut().for_each(|home| home.renumber(&internet));
    laptop.run("echo second >notes/a");
    desktop.run("cosync up --detach");
    desktop.until("cat notes/a", "second");

    // This takes the 30 s in which a session times out.
    if cs_sim::sample_or_full(false, true) {
        homes.iter_mut().for_each(|home| home.renumber(&internet));
        laptop.run("echo third >notes/a");
        desktop.until("cat notes/a", "third");
    }
}

/// Shares a folder at one new end, and joins it at another. Returns the output of the join, or `None`
/// if this machine cannot build the ends.
fn join(internet: &Internet, lab: &Lab, settings: &str, ends: [End; 2]) -> Option<Result<String, String>> {
    let name = |side: usize| format!("{}-{}-{side}", ends[0].name(), ends[1].name());
    let (mut homes, mut hosts, mut shells) = (Vec::new(), Vec::new(), Vec::new());
    for (side, end) in ends.into_iter().enumerate() {
        let host = match end {
            End::Behind(kind) => &homes.push_mut(internet.home(kind, 1)?).hosts()[0],
            End::Public => hosts.push_mut(internet.public(&format!("p{side}{}", ends[1 - side].name()), 1)),
        };
        shells.push_mut(Shell::new(lab, &name(side), host)).run(settings);
    }
    let shared = shells[0].run("mkdir notes && cosync share notes --internet --detach");
    let begun = Instant::now();
    let joined = shells[1]
        .try_run(&format!("cosync join {} notes --detach --timeout 50s", invitation_in(&shared).unwrap()));
    println!("{ends:?}: {} after {:.0?}", if joined.is_ok() { "joined" } else { "failed" }, begun.elapsed());
    Some(joined)
}

/// With `COSYNC_FULL`, this runs all pairs that get a direct path with a hub. The end that is harder
/// to reach invites, so the addresses in the invitation do not help.
#[test]
fn homes_that_can_punch_join_and_others_are_told_to_use_a_relay() {
    use Kind::{Addr, Block, CgnSym, Dual, Port, Six, Sym};
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let Some(public) = Public::start(&internet, &lab) else { return };
    let mut ends = End::all();
    ends.sort_by_key(|end| end.hardness());
    let all = (0..ends.len())
        .flat_map(|at| ends[at..].iter().map(|harder| [*harder, ends[at]]).collect::<Vec<_>>());
    let sample = [[Sym, Addr], [Six, Dual]].map(|kinds| kinds.map(End::Behind));
    let pairs = cs_sim::sample_or_full(sample.into(), all.filter(|[a, b]| can_be_direct(*a, *b)).collect());
    let pairs: Mutex<Vec<[End; 2]>> = Mutex::new(pairs);
    let refused = [([Sym, CgnSym], "a relay is needed"), ([Port, Block], "No node of the BitTorrent DHT")];
    let failed = Mutex::new(Vec::new());
    let join = |ends| join(&internet, &lab, &public.settings(), ends);
    std::thread::scope(|scope| {
        for (kinds, why) in refused {
            scope.spawn(move || {
                let said = join(kinds.map(End::Behind)).unwrap().unwrap_err();
                assert!(said.contains(why) && said.contains("serve"), "{kinds:?}: {said}");
            });
        }
        for _ in 0..AT_ONCE {
            scope.spawn(|| {
                while let Some(ends) = { pairs.lock().unwrap().pop() } {
                    if let Some(Err(said)) = join(ends) {
                        failed.lock().unwrap().push(format!("{ends:?}: {said}"));
                    }
                }
            });
        }
    });
    assert_eq!(failed.into_inner().unwrap(), [""; 0]);
}

#[test]
fn homes_meet_through_nodes_of_another_implementation() {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let host = internet.public("mainline", 24);
    let _nodes = mainline_nodes(&host);
    // The public end needs no STUN server, and is dialled at the address in its card.
    let settings = format!(
        "cosync config set internet-bootstrap {0}:6881 && cosync config set stun-servers {0}:1",
        host.v4()[0]
    );
    join(&internet, &lab, &settings, [End::Behind(Kind::Cgn), End::Public]).unwrap().unwrap();
}

#[test]
fn a_short_code_brings_the_choice_and_a_space_without_it_stays_local() {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let home = internet.home(Kind::Port, 2).unwrap();
    let [laptop, desktop] =
        [("laptop", 0), ("desktop", 1)].map(|(name, at)| Shell::new(&lab, name, &home.hosts()[at]));
    for shell in [&laptop, &desktop] {
        shell.run(
            "cosync config set internet-bootstrap 62.99.0.1:1 && cosync config set stun-servers 62.99.0.1:1",
        );
    }
    let code_in = |said: &str| said.split_whitespace().next_back().unwrap().to_owned();
    let far = laptop.run("mkdir far near && cosync share far --internet --detach 2>/dev/null");
    assert!(desktop.run(&format!("cosync join {} far --detach", code_in(&far))).contains("BitTorrent DHT"));
    let near = laptop.run("cosync share near");
    assert!(near.contains("add `--internet`"), "{near}");
    assert!(!desktop.run(&format!("cosync join {} near", code_in(&near))).contains("BitTorrent DHT"));
    assert!(desktop.run("cosync internet").contains("devices of `far`."));
    assert!(desktop.run("cosync internet off -s far").contains("for no space"));
}
