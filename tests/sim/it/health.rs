//! Numbers of all devices of a space, for `health --all` (NODE-33).

use cs_proto::api::{Access, Reply, Request, SpaceHealth};
use cs_sim::World;
use cs_sim::scene::{put, world_of};
use std::time::Duration;

const MINUTE: Duration = Duration::from_secs(60);

fn health_of_all(world: &mut World, node: usize) -> SpaceHealth {
    match world.ask_now(node, Request::HealthOfAll) {
        Some(Ok(Reply::HealthOfAll { spaces })) => spaces.into_iter().next().expect("one space"),
        other => panic!("{other:?}"),
    }
}

fn value(health: &SpaceHealth, name: &str) -> Option<u64> {
    health.indicators.iter().find(|one| one.name == name).expect("it is there").value
}

#[test]
#[cfg(feature = "long-tests")]
fn every_device_knows_the_totals_and_how_many_devices_they_cover() {
    let (mut world, _) = world_of(91, &[Access::Write, Access::Write, Access::Write]);
    put(&mut world, 0, "note", b"text");
    world.run_for(2 * MINUTE).unwrap();
    for node in 0..4 {
        let health = health_of_all(&mut world, node);
        assert_eq!((health.covered, health.devices), (4, 4), "as node {node} sees it");
        assert_eq!(value(&health, "files-wanted"), Some(0));
        assert!(value(&health, "edit-p99-ms").is_some_and(|ms| ms < 5_000), "node 0 measured its edit");
        assert!(health.age_s <= 120, "{health:?}");
    }

    // One of these devices is the root. After it is gone, the others have a new one.
    for gone in 0..4 {
        world.kill(gone);
        world.run_for(4 * MINUTE).unwrap();
        let health = health_of_all(&mut world, (gone + 1) % 4);
        assert_eq!((health.covered, health.devices), (3, 4), "without node {gone}");
        world.start_after(gone, Duration::ZERO);
        world.run_for(3 * MINUTE).unwrap();
        assert_eq!(health_of_all(&mut world, (gone + 1) % 4).covered, 4, "node {gone} is back");
    }
}

#[test]
fn the_devices_of_a_person_have_totals_of_their_own() {
    let (mut world, _) = world_of(92, &[Access::Write, Access::Write]);
    let [person, node] = [0, 1].map(|node| world.id(node).to_string());
    let Ok(Reply::Consent { consent }) = world.ask(1, Request::DeviceConsent { person }).unwrap() else {
        panic!("no consent")
    };
    world.ask(0, Request::DeviceAdd { node, label: "laptop".into(), consent }).unwrap().unwrap();
    world.run_for(3 * MINUTE).unwrap();
    let mut covered = |node| match world.ask_now(node, Request::HealthOfAll) {
        Some(Ok(Reply::HealthOfAll { spaces })) => spaces.iter().map(|it| it.covered).collect::<Vec<_>>(),
        other => panic!("{other:?}"),
    };
    assert_eq!([covered(0), covered(1), covered(2)], [vec![3, 2], vec![3, 2], vec![3]]);
}

#[test]
#[cfg(feature = "long-tests")]
fn members_that_stay_away_and_content_that_keepers_lack_miss_their_targets() {
    let mut world = crate::keeping::world_with(93, 1);
    world.run_for(2 * MINUTE).unwrap();
    let values = |world: &mut World| {
        let health = health_of_all(world, 0);
        ["files-only-here", "to-repair-bytes", "devices-away"].map(|name| value(&health, name).unwrap())
    };
    assert_eq!(values(&mut world), [0, 0, 0]);
    (1..3).for_each(|node| world.kill(node));
    put(&mut world, 0, "note", b"text");
    world.run_for(8 * 24 * 60 * MINUTE).unwrap();
    assert_eq!(values(&mut world), [2, 4, 2], "the copy of the older file no longer counts");
    (1..3).for_each(|node| world.start_after(node, Duration::ZERO));
    world.run_for(4 * MINUTE).unwrap();
    assert_eq!(values(&mut world), [0, 0, 0]);
}

#[test]
#[cfg(feature = "long-tests")]
fn steady_edits_are_timed_one_by_one() {
    let (mut world, _) = world_of(95, &[Access::Write]);
    for n in 0..200 {
        world.ask(0, Request::Put { space: None, path: "count".into(), value: n.into() }).unwrap().unwrap();
        world.run_for(Duration::from_millis(40)).unwrap();
    }
    world.run_for(3 * MINUTE).unwrap();
    let slowest = value(&health_of_all(&mut world, 0), "edit-p99-ms");
    assert!(slowest.is_some_and(|ms| ms < 2_000), "{slowest:?}");
}
