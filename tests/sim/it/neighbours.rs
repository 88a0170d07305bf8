//! In a large space each device has few sessions, and still gets everything (NODE-39).

use std::time::Duration;

use cs_proto::api::{Access, Reply, Request};
use cs_sim::scene::{file, invite, join, put, share};
use cs_sim::{Chance, Weather, World};

use crate::healing::finding;
use crate::holders::sent;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

/// Returns a space of 24 devices, or of `COSYNC_MEMBERS`. Device 0 manages it.
pub(crate) fn large(seed: u64) -> World {
    let devices = std::env::var("COSYNC_MEMBERS").map_or(24, |number| number.parse().unwrap());
    let mut world = World::new(seed, devices, Weather::default());
    world.run_for(3 * SECOND).unwrap();
    put(&mut world, 0, "films/first", b"hello");
    share(&mut world, 0);
    for node in 1..devices {
        let invited = invite(&mut world, 0, Access::Write);
        world.ask(node, join(invited.invitation)).unwrap().unwrap();
    }
    world.run_for(2 * MINUTE).unwrap();
    world
}

/// Returns the devices that are connected to this one.
fn peers(world: &mut World, node: usize) -> Vec<usize> {
    let Some(Ok(Reply::Status(status))) = world.ask_now(node, Request::Status) else { panic!("no answer") };
    (0..world.len())
        .filter(|other| status.peers.iter().any(|peer| peer.node == world.id(*other).to_string()))
        .collect()
}

fn assert_few_sessions(world: &mut World) {
    for node in 1..world.len() {
        let peers = peers(world, node);
        assert!(peers.len() <= 8, "n{node}: {peers:?}");
    }
}

/// Writes a file, and waits until all running devices have it.
fn spread(world: &mut World, author: usize, name: &str, limit: Duration) {
    put(world, author, name, name.as_bytes());
    let begun = world.now();
    while let Some(node) =
        (0..world.len()).find(|node| world.is_up(*node) && file(world, *node, name).is_none())
    {
        assert!(world.now() < begun + limit, "n{node} lacks {name}");
        world.run_for(SECOND / 20).unwrap();
    }
    println!("{name} is everywhere after {:?}", world.now() - begun);
}

#[test]
#[cfg(feature = "long-tests")]
fn edits_and_health_pass_through_neighbours() {
    let mut world = large(1);
    (0..10).for_each(|author| spread(&mut world, author, &format!("by {author}"), 5 * SECOND));
    world.run_for(2 * MINUTE).unwrap();
    assert_few_sessions(&mut world);
    let Some(Ok(Reply::HealthOfAll { spaces })) = world.ask_now(5, Request::HealthOfAll) else {
        panic!("no answer")
    };
    assert_eq!(spaces[0].covered, world.len() as u64);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_nearer_neighbour_is_kept_and_another_one_is_dropped_again() {
    let mut world = large(5);
    let round_trips = |world: &mut World, node: usize| -> Duration {
        peers(world, node).into_iter().map(|peer| world.round_trip(node, peer)).sum()
    };
    let mean = |world: &mut World| {
        let sessions: usize = (0..world.len()).map(|node| peers(world, node).len()).sum();
        (0..world.len()).map(|node| round_trips(world, node)).sum::<Duration>() / sessions as u32
    };
    let before = mean(&mut world);
    world.run_for(20 * MINUTE).unwrap();
    assert!(mean(&mut world) < before);
    for found in ["A nearer device was chosen for direct sync", "Another device was tried for direct sync"] {
        assert!((0..world.len()).any(|node| finding(&mut world, node, found).is_some()), "{found}");
    }
    assert_few_sessions(&mut world);
    spread(&mut world, 1, "after the trial", 5 * SECOND);
}

#[test]
#[cfg(feature = "long-tests")]
fn devices_find_each_other_when_all_their_neighbours_fail() {
    let mut world = large(2);
    let gone = [peers(&mut world, 1), peers(&mut world, 2)].concat();
    let gone: Vec<usize> = (0..world.len()).filter(|node| gone.contains(node) && *node != 1).collect();
    gone.iter().for_each(|node| world.cut_power(*node));
    spread(&mut world, 1, "alone", 2 * MINUTE);
    gone.iter().for_each(|node| world.start_after(*node, SECOND));
    world.run_for(3 * MINUTE).unwrap();
    spread(&mut world, 1, "together", 5 * SECOND);
    assert_few_sessions(&mut world);
}

#[test]
#[cfg(feature = "long-tests")]
fn content_that_no_neighbour_keeps_is_fetched_from_a_distant_device() {
    let mut world = large(3);
    let near = peers(&mut world, 1);
    let distant: Vec<usize> = (2..world.len()).filter(|node| !near.contains(node)).collect();
    for node in (0..world.len()).filter(|node| ![1, distant[0]].contains(node)) {
        world.ask(node, Request::Skip { space: None, paths: vec!["films".into()] }).unwrap().unwrap();
    }
    put(&mut world, 1, "films/new", b"a film");
    world.run_for(MINUTE / 2).unwrap();
    assert!(file(&world, distant[0], "films/new").is_some());
    world.run_for(MINUTE).unwrap();
    world.kill(distant[0]);
    let reader = *distant.iter().rev().find(|node| !peers(&mut world, 1).contains(node)).unwrap();
    world
        .ask(reader, Request::Content { space: None, path: "films/new".into(), version: None })
        .unwrap()
        .unwrap();
    world.start_after(distant[0], SECOND);
    world.run_for(2 * MINUTE).unwrap();
    assert_few_sessions(&mut world);
    // The first attempt dials the other devices.
    for _ in 0..2 {
        world
            .ask(1, Request::Free { space: None, paths: vec!["films/new".into()], copies: 1 })
            .unwrap()
            .unwrap();
        world.run_for(10 * SECOND).unwrap();
    }
    assert_eq!(file(&world, 1, "films/new"), None);
}

#[test]
#[cfg(feature = "long-tests")]
fn safe_asks_a_distant_device_if_no_neighbour_has_the_files() {
    let mut world = large(11);
    let near = peers(&mut world, 1);
    for &node in &near {
        world.ask(node, Request::Skip { space: None, paths: vec!["films".into()] }).unwrap().unwrap();
    }
    put(&mut world, 1, "films/new", b"a film");
    world.run_for(3 * MINUTE).unwrap();
    let safety = |world: &mut World| match world.ask_now(1, Request::Safe { space: None, path: None }) {
        Some(Ok(Reply::Safe(safety))) => safety,
        other => panic!("{other:?}"),
    };
    assert!(safety(&mut world).warning.is_some_and(|it| it.contains("is being asked")));
    world.run_for(10 * SECOND).unwrap();
    assert!(safety(&mut world).is_safe());
    world.run_for(3 * MINUTE).unwrap();
    assert_eq!(peers(&mut world, 1), near);
}

/// NODE-115.
#[test]
#[cfg(feature = "long-tests")]
fn a_laptop_that_is_closed_during_an_upload_adds_no_sessions_and_the_file_arrives_when_it_is_back() {
    let mut world = large(7);
    world.limit_uplink(5, 200_000);
    put(&mut world, 5, "film", &Chance::new(7, "film").noise(2 << 20));
    while sent(&mut world, 5) < 1 << 20 {
        world.run_for(SECOND / 10).unwrap();
    }
    world.sleep(5);
    world.run_for(3 * MINUTE).unwrap();
    let [before, _] = world.traffic();
    world.run_for(MINUTE).unwrap();
    let each = (world.traffic()[0] - before) / world.len() as u64;
    assert!(each < 80_000, "the search does not calm down: {each} bytes a minute");
    assert!(file(&world, 1, "film").is_none());
    let most = (1..world.len()).filter(|node| *node != 5).map(|node| peers(&mut world, node).len()).max();
    assert!(most <= Some(10), "{most:?}");
    world.wake(5);
    world.run_for(MINUTE).unwrap();
    assert!((0..world.len()).all(|node| file(&world, node, "film").is_some()));
}

#[test]
#[cfg(feature = "long-tests")]
fn small_edits_do_not_wait_for_neighbours_that_have_just_gone() {
    let mut world = large(8);
    (20..24).for_each(|node| world.cut_power(node));
    (1..4).for_each(|author| spread(&mut world, author, &format!("by {author}"), 6 * SECOND));
}

#[test]
#[cfg(feature = "long-tests")]
fn idle_devices_and_a_newcomer_cause_little_traffic() {
    let mut world = large(4);
    world.run_for(5 * MINUTE).unwrap();
    let received = |world: &World| (1..world.len()).map(|node| world.received(node)).collect::<Vec<_>>();
    let before = received(&world);
    world.run_for(5 * MINUTE).unwrap();
    let idle = received(&world).iter().zip(before).map(|(now, before)| (now - before) / 5).max().unwrap();
    let newcomer = world.add_machine();
    world.run_for(3 * SECOND).unwrap();
    let ticket = invite(&mut world, 0, Access::Write).invitation;
    world.ask(newcomer, join(ticket)).unwrap().unwrap();
    world.run_for(MINUTE).unwrap();
    let joining = world.received(newcomer);
    println!("at most {idle} bytes a minute for an idle device; {joining} for the newcomer");
    assert!(idle < 10_000 && joining < 100_000);
}
