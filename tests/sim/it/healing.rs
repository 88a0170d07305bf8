//! Troubles from the list of `doctor healing`: each test causes one, and checks that it is found
//! and ends without help from a person. It prints how long both take.

use crate::keeper_swarms::objects;
use crate::keeping::{content, until_kept, world_with};
use cs_proto::api::{Access, Finding, Level, Reply, Request};
use cs_sim::scene::{file, join_all, put, world_of};
use cs_sim::{Weather, World};
use cs_store::Disk;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
const HOUR_MS: i64 = 60 * 60 * 1000;

pub(crate) fn finding(world: &mut World, node: usize, found: &str) -> Option<Finding> {
    let Some(Ok(Reply::Findings { findings })) = world.ask_now(node, Request::Doctor { subject: None })
    else {
        panic!("n{node} does not answer");
    };
    findings.into_iter().find(|finding| finding.finding.starts_with(found))
}

/// Waits until `doctor` reports a trouble in this state.
fn wait_for(world: &mut World, node: usize, found: &str, level: Level, limit: Duration) {
    let begun = world.now();
    while finding(world, node, found).is_none_or(|finding| finding.level != level) {
        assert!(world.now() < begun + limit, "{found}: not {level:?} after {limit:?}");
        world.run_for(SECOND).unwrap();
    }
    println!("{found}: {level:?} after {:?}", world.now() - begun);
}

#[test]
fn a_wrong_clock_is_found_in_a_minute_and_edits_go_on_when_it_is_right() {
    let (mut world, _) = world_of(110, &[Access::Write]);
    let found = "This device's clock was 12 hours or more ahead";
    assert_eq!(finding(&mut world, 1, found), None);
    world.skew_clock(1, 30 * HOUR_MS);
    wait_for(&mut world, 1, found, Level::Waiting, 60 * SECOND);
    put(&mut world, 1, "note", b"from tomorrow");
    world.run_for(10 * SECOND).unwrap();
    assert_eq!(file(&world, 0, "note"), None, "the edit waits for its date");
    world.skew_clock(1, 0);
    wait_for(&mut world, 1, found, Level::Fine, 120 * SECOND);
    world.run_for(10 * SECOND).unwrap();
    assert_eq!(file(&world, 0, "note").as_deref(), Some(&b"from tomorrow"[..]));
}

#[test]
fn a_device_that_moved_while_it_was_off_is_found_at_its_new_address() {
    let (mut world, _) = world_of(111, &[Access::Write]);
    world.kill(1);
    world.run_for(60 * SECOND).unwrap();
    world.move_address(1);
    world.start_after(1, SECOND);
    let found = "The device was not at its known address";
    wait_for(&mut world, 0, found, Level::Fine, 60 * SECOND);
}

#[test]
fn a_device_that_lost_the_network_joins_the_dht_again() {
    let (mut world, _) = world_of(112, &[Access::Write, Access::Write]);
    world.partition(|node| node == 1);
    let found = "No device answered a search for addresses";
    wait_for(&mut world, 1, found, Level::Waiting, 60 * SECOND);
    world.heal();
    wait_for(&mut world, 1, found, Level::Fine, 120 * SECOND);
}

/// The line is so slow that the devices exchange their changes for some seconds. Answers stop in
/// the middle of that.
#[test]
#[cfg(feature = "long-tests")]
fn a_device_that_withholds_its_changes_is_found_and_asked_again() {
    let mut world = World::new(113, 2, Weather { bandwidth: 32 << 10, ..Weather::default() });
    join_all(&mut world, &[Access::Write]);
    world.partition(|node| node == 1);
    for number in 0..500 {
        put(&mut world, 1, &format!("note{number}"), b"late");
    }
    world.run_for(60 * SECOND).unwrap();
    world.heal();
    while world.spaces(0)[0].connected == 0 {
        world.run_for(SECOND / 100).unwrap();
    }
    world.run_for(2 * SECOND).unwrap();
    world.cut(1, 0);
    let found = "The device did not send its changes";
    wait_for(&mut world, 0, found, Level::Waiting, 25 * SECOND);
    world.heal();
    wait_for(&mut world, 0, found, Level::Fine, 60 * SECOND);
    world.run_for(60 * SECOND).unwrap();
    assert_eq!(file(&world, 0, "note499").as_deref(), Some(&b"late"[..]));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_damaged_index_is_made_again_from_the_log() {
    let (mut world, _) = world_of(114, &[Access::Write]);
    for number in 0..200 {
        put(&mut world, 0, &format!("note{number}"), b"text");
    }
    world.run_for(60 * SECOND).unwrap();
    world.kill(1);
    let disk = world.disk(1);
    let bits = disk.content("index").unwrap().len() as u64 * 8;
    (0..bits).step_by(4099).for_each(|bit| assert!(disk.flip_bit("index", bit)));
    world.start_after(1, SECOND);
    world.run_for(10 * SECOND).unwrap();
    let log = Request::Log { space: None, path: None, limit: 1000 };
    let Some(Ok(Reply::Log { entries })) = world.ask_now(1, log) else { panic!("no log") };
    assert_eq!(entries.len(), 202);
    let found = "The index of the store could not be used";
    wait_for(&mut world, 1, found, Level::Fine, SECOND);
}

#[test]
#[cfg(feature = "long-tests")]
fn content_that_a_keeper_has_lost_is_missed_and_stored_again() {
    let mut world = world_with(115, 3);
    put(&mut world, 0, "film", &content(1, 16_000_000));
    until_kept(&mut world, "film");
    // Keepers are asked again after 10 minutes anyway, so the fault comes later.
    world.run_for(1500 * SECOND).unwrap();
    world.vaults(2).iter().flat_map(objects).for_each(|(disk, name)| disk.remove(&name).unwrap());
    wait_for(&mut world, 0, "A keeper may have lost files", Level::Fine, 60 * SECOND);
    let begun = world.now();
    while world.vaults(2).iter().flat_map(objects).count() < 4 {
        assert!(world.now() < begun + 120 * SECOND, "the shards of two segments are not back");
        world.run_for(SECOND).unwrap();
    }
    println!("The shards are back after {:?}", world.now() - begun);
}
