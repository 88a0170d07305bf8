//! Hubs share the devices of a large space, and each member knows the state of all (NODE-117, NODE-118).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_proto::api::{Access, DeviceHolding, Logs, Net, Reply, Request};
use cs_sim::scene::{file, invite, join, path, put, share};
use cs_sim::{Weather, World};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

/// The machines before this one are hubs for strangers, and no members.
const MANAGER: usize = 3;

/// Returns a space whose devices are behind NATs, except for the last `hubs`.
fn fleet(seed: u64, devices: usize, hubs: usize) -> World {
    fleet_in(World::new(seed, MANAGER + devices, Weather::default()), hubs)
}

fn fleet_in(mut world: World, hubs: usize) -> World {
    let all = world.len();
    (1..MANAGER).for_each(|hub| world.be_hub(hub));
    (MANAGER..all - hubs).for_each(|node| world.hide(node));
    (all - hubs..all).for_each(|node| world.let_serve_members(node));
    world.run_for(5 * SECOND).unwrap();
    put(&mut world, MANAGER, "first", b"hello");
    share(&mut world, MANAGER);
    // A device that is off is spared the news of each further one.
    for node in MANAGER + 1..all {
        let invited = invite(&mut world, MANAGER, Access::Write);
        world.ask(node, join(invited.invitation)).unwrap().unwrap();
        world.kill(node);
    }
    (MANAGER + 1..all).for_each(|node| world.start_after(node, MINUTE * node as u32 / all as u32));
    world.run_for(5 * MINUTE).unwrap();
    world
}

fn running(world: &World) -> Vec<usize> {
    (MANAGER..world.len()).filter(|node| world.is_up(*node)).collect()
}

fn net(world: &mut World, node: usize) -> Net {
    let Some(Ok(Reply::Net(net))) = world.ask_now(node, Request::Net) else { panic!("no answer") };
    *net
}

/// Returns what a device knows of the others.
fn states(world: &mut World, node: usize) -> BTreeMap<String, DeviceHolding> {
    let Some(Ok(Reply::Status(mut status))) = world.ask_now(node, Request::Status) else {
        panic!("no answer")
    };
    status.spaces.remove(0).devices.into_iter().map(|it| (it.node.clone(), it)).collect()
}

/// Returns each device behind a NAT with each member that is its hub.
fn shares(world: &mut World) -> BTreeSet<(usize, String)> {
    let running = running(world);
    let own = |node| {
        net(world, node).hubs.into_iter().filter(|it| it.why == "device").map(move |it| (node, it.node))
    };
    running.into_iter().flat_map(own).collect()
}

/// Checks that an edit reaches all running devices, and that some of them then know and count exactly these.
fn assert_whole(world: &mut World, name: &str) {
    println!("checking the fleet {name}");
    let running = running(world);
    put(world, running[1], name, name.as_bytes());
    world.run_for(MINUTE / 2).unwrap();
    assert_eq!(running.iter().find(|node| file(world, **node, name).is_none()), None);
    for &node in running.iter().step_by(running.len() / 7) {
        let mut states = states(world, node);
        for other in (MANAGER..world.len()).filter(|other| *other != node) {
            let state = states.remove(&world.id(other).to_string()).unwrap();
            let told = (state.connected || state.through_others, state.complete);
            assert_eq!(
                told,
                (world.is_up(other), world.is_up(other)),
                "{name}: n{node} of n{other}: {state:?}"
            );
        }
        let Some(Ok(Reply::HealthOfAll { spaces })) = world.ask_now(node, Request::HealthOfAll) else {
            panic!()
        };
        assert_eq!(spaces[0].covered, running.len() as u64, "{name}: n{node}");
    }
}

/// Returns the sessions of the median device, and the bytes that it receives in an idle minute.
fn cost(world: &mut World) -> [u64; 2] {
    let running = running(world);
    let before: Vec<u64> = running.iter().map(|node| world.received(*node)).collect();
    world.run_for(10 * MINUTE).unwrap();
    let bytes =
        running.iter().zip(before).map(|(node, before)| (world.received(*node) - before) / 10).collect();
    let sessions = running.iter().map(|node| world.sessions(*node) as u64).collect();
    [sessions, bytes].map(|mut values: Vec<u64>| *values.select_nth_unstable(running.len() / 2).1)
}

/// With `COSYNC_MEMBERS=1000`, the large world has that size.
#[test]
#[cfg(feature = "long-tests")]
fn a_member_of_a_large_fleet_pays_no_more_and_it_outlives_churn_and_its_hubs() {
    let devices = std::env::var("COSYNC_MEMBERS").map_or(80, |number| number.parse().unwrap());
    let (small, hubs) = (cost(&mut fleet(1, 40, 2)), devices / 20);
    let mut world = fleet(2, devices, hubs);
    let large = cost(&mut world);
    println!("sessions and idle bytes a minute: {small:?} at 40 devices, {large:?} at {devices}");

    assert_whole(&mut world, "at rest");

    let all = world.len();
    let gone: Vec<usize> = (MANAGER..all - hubs).step_by(3).chain(all - hubs / 2..all).collect();
    gone.iter().for_each(|node| world.cut_power(*node));
    world.run_for(3 * MINUTE).unwrap();
    assert_whole(&mut world, "without the manager, a third, and half of the hubs");
    (all - hubs..all - hubs / 2).for_each(|hub| world.cut_power(hub));
    world.run_for(3 * MINUTE).unwrap();
    assert_whole(&mut world, "without hubs");
    (MANAGER..all).for_each(|node| world.start_after(node, MINUTE * node as u32 / all as u32));
    world.run_for(5 * MINUTE).unwrap();
    assert_whole(&mut world, "together again");
    assert!(large[0] <= 2 * small[0] && large[1] <= 2 * small[1]);
}

#[test]
#[cfg(feature = "long-tests")]
fn without_members_as_hubs_the_manager_is_a_member_like_others_and_public_hubs_share_the_devices() {
    let mut world = fleet(3, 30, 0);
    assert_whole(&mut world, "note");
    let most = running(&world).into_iter().map(|node| world.sessions(node)).max();
    assert!(most <= Some(12), "{most:?}");
    for hub in 0..MANAGER {
        assert!((1..=26).contains(&world.sessions(hub)), "n{hub} has {}", world.sessions(hub));
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn hubs_follow_their_conditions_and_move_only_their_share() {
    let mut world = fleet(4, 44, 4);
    let (laptop, before) = (world.len() - 1, shares(&mut world));
    let (id, load) = (world.id(laptop).to_string(), |all: &BTreeSet<(usize, String)>, hub: &str| {
        all.iter().filter(|(_, of)| of == hub).count()
    });
    assert_eq!(before.len(), 2 * 40);
    assert!(before.iter().all(|(_, hub)| load(&before, hub) <= 26));

    world.set_on_battery(laptop, true);
    world.run_for(2 * MINUTE).unwrap();
    let after = shares(&mut world);
    assert_eq!(
        (net(&mut world, laptop).role.as_str(), after.len(), load(&after, &id)),
        ("member", 2 * 40, 0)
    );
    assert!(before.difference(&after).count() <= load(&before, &id) * 3 / 2);
    assert!(world.sessions(laptop) <= 12);
    assert_whole(&mut world, "on the battery");

    world.set_on_battery(laptop, false);
    world.run_for(3 * MINUTE / 2).unwrap();
    assert_eq!(net(&mut world, laptop).role, "member", "one that has stopped waits longer");
    world.run_for(2 * MINUTE).unwrap();
    assert_eq!(shares(&mut world), before);
}

/// NODE-153.
#[test]
#[cfg(feature = "long-tests")]
fn nine_of_ten_devices_have_a_hub_in_their_region_and_a_crowded_hub_gives_guests_away() {
    let (devices, hubs) = (42, 6);
    let weather = Weather { delay: (SECOND / 500, SECOND / 100), ..Weather::default() };
    let mut world = World::new(7, MANAGER + devices + hubs, weather);
    let all = world.len();
    (0..all).for_each(|node| world.set_region(node, node % 3));
    let mut world = fleet_in(world, hubs);
    let numbers = BTreeMap::from_iter((all - hubs..all).map(|hub| (world.id(hub).to_string(), hub)));
    let settled = |world: &mut World| {
        world.run_for(10 * MINUTE).unwrap();
        let pairs = Vec::from_iter(shares(world).into_iter().map(|(node, hub)| (node, numbers[&hub])));
        let loads =
            Vec::from_iter(numbers.values().map(|hub| pairs.iter().filter(|it| it.1 == *hub).count()));
        assert!(
            pairs.len() == 2 * devices && loads.iter().all(|it| *it <= 2 * devices * 13 / 10 / hubs),
            "{loads:?}"
        );
        (pairs, loads)
    };
    let (pairs, loads) = settled(&mut world);
    let at_home = BTreeSet::from_iter(pairs.iter().filter(|(node, hub)| node % 3 == hub % 3).map(|it| it.0));
    println!("{} of {devices} have a hub in their region; the hubs have {loads:?}", at_home.len());
    assert!(at_home.len() * 10 >= devices * 9);
    assert_whole(&mut world, "in three regions");

    // Now all devices are near one hub alone.
    (0..all).for_each(|node| world.set_region(node, usize::from(node > all - hubs)));
    (MANAGER..all - hubs).for_each(|node| world.kill(node));
    (MANAGER..all - hubs).for_each(|node| world.start_after(node, MINUTE * node as u32 / all as u32));
    let (pairs, loads) = settled(&mut world);
    assert!(pairs.iter().filter(|it| it.1 == all - hubs).count() > 2 * devices / hubs, "{loads:?}");
}

#[test]
#[cfg(feature = "long-tests")]
fn two_parts_with_their_own_hubs_become_one_tree_again() {
    let mut world = fleet(5, 30, 2);
    world.partition(|node| node % 2 == 0);
    world.run_for(5 * MINUTE).unwrap();
    world.heal();
    world.run_for(5 * MINUTE).unwrap();
    assert_whole(&mut world, "healed");
}

#[test]
#[cfg(feature = "long-tests")]
fn the_date_of_an_absent_device_outlives_a_restart_and_reaches_a_newcomer_and_a_sleeper() {
    let mut world = fleet(6, 20, 0);
    let (gone, sleeper) = (10, 11);
    let seen = |world: &mut World, node| states(world, node)[&world.id(gone).to_string()].seen_unix_ms;
    let left_ms = seen(&mut world, 5).unwrap();
    world.sleep(sleeper);
    world.cut_power(gone);
    world.run_for(40 * MINUTE).unwrap();
    world.wake(sleeper);
    let newcomer = world.add_machine();
    world.run_for(3 * SECOND).unwrap();
    let invited = invite(&mut world, MANAGER, Access::Write);
    world.ask(newcomer, join(invited.invitation)).unwrap().unwrap();
    world.run_for(2 * MINUTE).unwrap();
    let running = running(&world);
    let is_right =
        |world: &mut World, node| seen(world, node).is_some_and(|ms| ms.abs_diff(left_ms) < 60_000);
    for &node in &running {
        assert!(is_right(&mut world, node), "n{node}: {:?}, not {left_ms}", seen(&mut world, node));
    }

    running.iter().for_each(|node| world.cut_power(*node));
    for node in 4..8 {
        world.start_after(node, Duration::ZERO);
        world.run_for(SECOND).unwrap();
        assert!(is_right(&mut world, node), "n{node} after its restart");
        world.kill(node);
    }
}

/// NODE-29.
#[test]
#[cfg(feature = "long-tests")]
fn a_manager_gets_the_logs_of_all_without_dialling_them_and_a_writer_gets_none() {
    let mut world = fleet(7, 24, 0);
    let logs = |world: &mut World, node, device: Option<String>| -> Logs {
        let request = Request::Logs { all: device.is_none(), device, since_s: None, level: None };
        let Reply::Logs(logs) = world.ask(node, request).unwrap().unwrap() else { panic!("no logs") };
        logs
    };
    let names = ["first", "one", "two"];
    names.iter().for_each(|name| put(&mut world, MANAGER, name, name.as_bytes()));
    world.cut_power(20);
    world.run_for(MINUTE).unwrap();
    // Each device logs that it holds these deletions back.
    names.iter().for_each(|name| world.edit(MANAGER, "/d", &[name], |vfs| vfs.remove_all(&path(name))));
    world.run_for(MINUTE).unwrap();
    let (sessions, all) = (world.sessions(MANAGER), logs(&mut world, MANAGER, None));
    assert_eq!((all.asked, all.answered, all.away, world.sessions(MANAGER)), (22, 22, 1, sessions));
    assert_eq!(all.lines.iter().map(|line| &line.device).collect::<BTreeSet<_>>().len(), 23);

    let far = states(&mut world, MANAGER).into_values().find(|it| it.through_others).unwrap().node;
    let one = logs(&mut world, MANAGER, Some(far.clone()));
    assert!(!one.lines.is_empty() && one.lines.iter().all(|line| line.device == far));
    let none = logs(&mut world, 5, None);
    assert_eq!((none.asked, none.withheld), (0, 22));
}

/// NODE-116.
#[test]
#[cfg(feature = "long-tests")]
fn a_device_that_is_alone_does_not_dial_all_at_once_and_finds_the_only_other() {
    let mut world = fleet(8, 70, 0);
    (MANAGER + 1..world.len()).for_each(|node| world.cut_power(node));
    let busiest_second = |world: &mut World| {
        let second = |_| {
            let before = world.dials(MANAGER);
            world.run_for(SECOND).unwrap();
            world.dials(MANAGER) - before
        };
        (0..240).map(second).max()
    };
    assert!(busiest_second(&mut world) <= Some(30));
    world.roam(MANAGER);
    assert!(busiest_second(&mut world) <= Some(30), "after a change of its network");
    put(&mut world, MANAGER, "night", b"work");
    world.start_after(50, Duration::ZERO);
    world.run_for(2 * MINUTE).unwrap();
    assert!(file(&world, 50, "night").is_some());
}

#[test]
#[cfg(feature = "long-tests")]
fn a_clock_that_was_ahead_hides_no_later_state_and_doctor_knows_distant_devices() {
    let mut world = fleet(9, 18, 0);
    world.skew_clock(5, 3 * 3_600_000);
    world.run_for(6 * MINUTE).unwrap();
    // While half of the devices are off, it meets some that are otherwise no neighbours.
    (6..world.len()).step_by(2).for_each(|node| world.kill(node));
    world.run_for(2 * MINUTE).unwrap();
    (6..world.len()).for_each(|node| world.start_after(node, Duration::ZERO));
    world.run_for(3 * MINUTE).unwrap();
    world.skew_clock(5, 0);
    world.run_for(3 * MINUTE).unwrap();
    put(&mut world, 6, "note", b"later");
    world.run_for(MINUTE).unwrap();
    let states = states(&mut world, 5);
    assert_eq!(states.values().find(|it| !it.complete), None);

    let subject = states.into_values().find(|it| it.through_others).map(|it| it.node);
    let Some(Ok(Reply::Findings { findings })) = world.ask_now(5, Request::Doctor { subject }) else {
        panic!()
    };
    assert!(findings[0].finding.starts_with("It runs"), "{findings:?}");
}

#[test]
#[cfg(feature = "long-tests")]
fn revoked_devices_that_keep_running_leave_the_tree() {
    let mut world = fleet(7, 26, 0);
    let (revoked, others): (Vec<usize>, _) = (MANAGER + 1..world.len()).partition(|node| node % 4 == 0);
    for node in revoked {
        let revoke = Request::Revoke { space: None, node: world.id(node).to_string() };
        world.ask(MANAGER, revoke).unwrap().unwrap();
    }
    world.run_for(10 * SECOND).unwrap();
    let (off, on) = others.split_at(others.len() / 2);
    off.iter().for_each(|node| world.cut_power(*node));
    world.run_for(3 * MINUTE).unwrap();
    for &node in on {
        let states = states(&mut world, node);
        let is_seen = |other: &&usize| states[&world.id(**other).to_string()].through_others;
        assert_eq!(off.iter().find(is_seen), None, "n{node}");
    }
}
