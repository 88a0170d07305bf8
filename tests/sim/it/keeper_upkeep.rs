//! What devices send to keepers, who sends it, and how old content is stored in a better way.

use std::time::Duration;

use cs_proto::api::Access;
use cs_proto::wire::{ABILITY_STORING_ONCE, Message};
use cs_sim::scene::{file, join_all, put};
use cs_sim::{Weather, World};

use crate::keeper_faults::{add_machine, world_with_film};
use crate::keeping::{content, keep, safety, until_kept, used, world_with};

const SECOND: Duration = Duration::from_secs(1);

/// The bytes of all files of [`three_writers`].
const FILES: u64 = 1_200_000;

/// Returns three devices with the same four files, on links that need seconds for them.
fn three_writers(seed: u64) -> World {
    let mut world = World::new(seed, 3, Weather { bandwidth: 300_000, ..Weather::default() });
    join_all(&mut world, &[Access::Write, Access::Write]);
    (0..4).for_each(|n| put(&mut world, 0, &format!("f{n}"), &content(n, FILES as usize / 4)));
    world.run_for(90 * SECOND).unwrap();
    world
}

/// Lets a node look like one of the release before reservations.
fn without_reservations(mut message: Message) -> Option<Message> {
    if let Message::Hello { abilities: Some(abilities), .. } = &mut message {
        *abilities &= !ABILITY_STORING_ONCE;
    }
    Some(message)
}

/// NODE-46.
#[test]
#[cfg(feature = "long-tests")]
fn three_devices_send_each_chunk_once() {
    let mut world = three_writers(1);
    let keeper = add_machine(&mut world);
    // All devices find the keeper at the same moment.
    (1..3).for_each(|device| world.kill(device));
    keep(&mut world, keeper);
    (1..3).for_each(|device| world.start_after(device, SECOND / 10));
    world.run_for(60 * SECOND).unwrap();
    assert_eq!(safety(&mut world, None).bytes_kept, safety(&mut world, None).bytes);
    assert!(world.received(keeper) < FILES * 5 / 4, "{}", world.received(keeper));
}

/// NODE-47.
#[test]
#[cfg(feature = "long-tests")]
fn duplicates_on_an_upgraded_keeper_are_freed_at_once() {
    let mut world = three_writers(2);
    let keeper = add_machine(&mut world);
    world.tamper(keeper, without_reservations);
    keep(&mut world, keeper);
    world.run_for(90 * SECOND).unwrap();
    assert!(used(&world, keeper) > 2 * FILES, "{}", used(&world, keeper));

    world.kill(keeper);
    world.tamper(keeper, Some);
    world.start_after(keeper, SECOND);
    world.run_for(90 * SECOND).unwrap();
    assert!(used(&world, keeper) < FILES * 5 / 4, "{}", used(&world, keeper));
    let all = safety(&mut world, None);
    assert_eq!(all.files_kept, all.files);
}

/// NODE-77.
#[test]
#[cfg(feature = "long-tests")]
fn duplicates_stay_on_a_keeper_for_its_hold() {
    let (mut world, hold) = (three_writers(2), 200 * SECOND);
    let keeper = add_machine(&mut world);
    world.tamper(keeper, without_reservations);
    crate::hold::keep_for(&mut world, keeper, hold);
    let mut restart = |change: fn(Message) -> Option<Message>, skipped| {
        world.kill(keeper);
        world.tamper(keeper, change);
        world.advance_clocks(skipped);
        world.start_after(keeper, SECOND);
        world.run_for(90 * SECOND).unwrap();
        used(&world, keeper) / FILES
    };
    let copies = restart(without_reservations, Duration::ZERO);
    assert!(copies > 1);
    assert_eq!([restart(Some, Duration::ZERO), restart(Some, hold)], [copies, 1]);
}

/// NODE-47, NODE-48.
#[test]
#[cfg(feature = "long-tests")]
fn old_content_gains_redundancy_when_keepers_are_added_and_its_old_copies_go() {
    let (mut world, _) = world_with_film(3, 1);
    for _ in 0..5 {
        let keeper = add_machine(&mut world);
        keep(&mut world, keeper);
    }
    world.run_for(30 * SECOND).unwrap();
    assert_eq!(safety(&mut world, Some("film")).may_be_lost, Some(2));
    let all: u64 = (2..8).map(|keeper| used(&world, keeper)).sum();
    assert!(all < 1_600_000, "{all} bytes for 4 + 2 pieces of a million");
}

/// NODE-46.
#[test]
fn a_file_of_a_member_that_reaches_no_keeper_is_kept_within_seconds() {
    let mut world = world_with(4, 1);
    world.run_for(20 * SECOND).unwrap();
    world.cut(1, 2);
    put(&mut world, 1, "note", &content(1, 900_000));
    world.run_for(5 * SECOND).unwrap();
    assert_eq!(safety(&mut world, Some("note")).files_kept, 1);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_new_file_does_not_wait_for_a_long_upload() {
    let mut world = World::new(5, 1, Weather { bandwidth: 4_000_000, ..Weather::default() });
    join_all(&mut world, &[]);
    let keeper = add_machine(&mut world);
    keep(&mut world, keeper);
    put(&mut world, 0, "film", &content(1, 56_000_000));
    world.run_for(2 * SECOND).unwrap();
    put(&mut world, 0, "a note", b"before the film in the order of paths");
    until_kept(&mut world, "a note");
    assert!(used(&world, keeper) < 45_000_000, "{}", used(&world, keeper));
    until_kept(&mut world, "film");
    assert!(used(&world, keeper) < 57_000_000 && file(&world, 0, "film").is_some());
}
