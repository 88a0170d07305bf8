//! Devices behind two routers meet without a server of their own (NODE-88, NODE-89, TP-62).

use std::time::Instant;

use cs_tests::internet::{Home, Internet, Kind};

use crate::lab::Lab;
use crate::public::Public;
use crate::shell::{Shell, follow, invitation_in};

const GUIDE: &str = include_str!("../../crates/cs-node/manual/two-homes.md");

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
    if cs_tests::sample_or_full(false, true) {
        homes.iter_mut().for_each(|home| home.renumber(&internet));
        laptop.run("echo third >notes/a");
        desktop.until("cat notes/a", "third");
    }
}

/// Shares a folder in one new home, and joins it in another. Returns the output of the join.
fn join(internet: &Internet, lab: &Lab, public: &Public, kinds: [Kind; 2]) -> Result<String, String> {
    let homes = kinds.map(|kind| internet.home(kind, 1).expect("it needs no miniupnpd"));
    let name = |side: usize| format!("{}-{}-{side}", kinds[0].name(), kinds[1].name());
    let [first, second] = [0, 1].map(|side| shell(lab, &name(side), &homes[side], public));
    let shared = first.run("mkdir notes && cosync share notes --internet --detach");
    let begun = Instant::now();
    let joined = second
        .try_run(&format!("cosync join {} notes --detach --timeout 50s", invitation_in(&shared).unwrap()));
    println!("{kinds:?}: {} after {:.0?}", if joined.is_ok() { "joined" } else { "failed" }, begun.elapsed());
    joined
}

/// With `COSYNC_FULL`, this runs all pairs with IPv4 that a hub connects by plain punching.
#[test]
fn homes_that_can_punch_join_and_others_are_told_to_use_a_relay() {
    use Kind::{Addr, Block, Cgn, CgnSym, Dual, Full, Hair, Linux, Port, Seq, Sym};
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let Some(public) = Public::start(&internet, &lab) else { return };
    let (open, cones, random) =
        ([Full, Addr, Hair], [Full, Addr, Hair, Port, Linux, Cgn, Dual], [Sym, Seq, CgnSym]);
    let of_cones = (0..cones.len()).flat_map(|at| cones[at..].iter().map(move |other| [cones[at], *other]));
    let all = of_cones.chain(open.into_iter().flat_map(|one| random.map(|other| [other, one])));
    let pairs = cs_tests::sample_or_full(vec![[Port, Cgn], [Sym, Addr]], all.collect());
    let refused = [([Sym, CgnSym], "a relay is needed"), ([Port, Block], "No node of the BitTorrent DHT")];
    let join = |kinds| join(&internet, &lab, &public, kinds);
    std::thread::scope(|scope| {
        for (kinds, why) in refused {
            scope.spawn(move || {
                let said = join(kinds).unwrap_err();
                assert!(said.contains(why) && said.contains("serve"), "{kinds:?}: {said}");
            });
        }
        for some in pairs.chunks(pairs.len().div_ceil(4)) {
            scope.spawn(move || some.iter().for_each(|kinds| drop(join(*kinds).unwrap())));
        }
    });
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
