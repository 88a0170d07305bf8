//! Keepers that are full, damaged, silent, restored or gone. The report of `safe` stays true
//! (NODE-38).

use std::time::Duration;

use cs_engine::Event;
use cs_identity::{Signed, SpaceId};
use cs_proto::api::{Level, Request};
use cs_proto::wire::{Keeping, Message};
use cs_sim::World;
use cs_sim::scene::{conflicts, file, put};
use cs_store::segment::{BLOCK, Coding, Label, Packer, object_name};
use cs_store::{Disk, DiskFile};
use serde_json::json;

use crate::healing::finding;
use crate::keeper_swarms::objects;
use crate::keeping::{content, keep, keep_at, keep_up_to, safety, until_kept, used, world_with};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(60 * 60);

/// Returns a world in which only device 0 and the keepers have the file `film`, and its content.
pub(crate) fn world_with_film(seed: u64, keepers: usize) -> (World, Vec<u8>) {
    let mut world = world_with(seed, keepers);
    world.run_for(5 * SECOND).unwrap();
    world.kill(1);
    let film = content(1, 1_000_000);
    put(&mut world, 0, "film", &film);
    until_kept(&mut world, "film");
    (world, film)
}

/// Kills device 0. Returns whether device 1 gets the film from the keepers within this time.
pub(crate) fn comes_back(world: &mut World, film: &[u8], within: Duration) -> bool {
    world.kill(0);
    world.start_after(1, SECOND);
    world.run_for(within).unwrap();
    file(world, 1, "film").as_deref() == Some(film)
}

pub(crate) fn add_machine(world: &mut World) -> usize {
    let node = world.add_machine();
    world.run_for(3 * SECOND).unwrap();
    node
}

/// Returns a world in which only device 0 and a keeper with this room run, and that keeper.
fn world_with_room(room: u64) -> (World, usize) {
    let mut world = world_with(1, 0);
    let keeper = add_machine(&mut world);
    keep_up_to(&mut world, keeper, room);
    world.kill(1);
    (world, keeper)
}

#[test]
fn a_file_of_which_only_the_end_fits_is_not_called_safe() {
    let (mut world, _) = world_with_room(3_000_000);
    put(&mut world, 0, "film", &content(1, 9_000_000));
    put(&mut world, 0, "note", b"a small file still fits");
    world.run_for(300 * SECOND).unwrap();
    let film = safety(&mut world, Some("film"));
    assert_eq!((film.files_kept, film.only_here), (0, 1));
    assert!(safety(&mut world, Some("note")).is_safe());
}

#[test]
fn a_file_without_room_is_named_and_does_not_hold_back_the_next() {
    let (mut world, keeper) = world_with_room(500_000);
    put(&mut world, 0, "film", &content(1, 900_000));
    put(&mut world, 0, "note", b"a small file still fits");
    assert!(until_kept(&mut world, "note").no_room.is_some_and(|said| said.contains("`film`")));
    assert!(finding(&mut world, 0, "No connected keeper has disk space for `film`").is_some());
    keep(&mut world, keeper);
    assert_eq!(until_kept(&mut world, "film").no_room, None);
}

#[test]
fn a_keeper_says_that_its_disk_refuses_data_until_it_works_again() {
    let (mut world, _) = world_with_film(8, 1);
    world.vaults(2).iter().for_each(|disk| disk.set_capacity(Some(0)));
    put(&mut world, 0, "note", b"no room on the disk");
    world.run_for(10 * SECOND).unwrap();
    let said = finding(&mut world, 2, "It cannot store what it is sent");
    assert_eq!(said.map(|it| it.level), Some(Level::Problem));
    world.vaults(2).iter().for_each(|disk| disk.set_capacity(None));
    until_kept(&mut world, "note");
    assert!(finding(&mut world, 2, "It cannot store what it is sent").is_none());
}

#[test]
#[cfg(feature = "long-tests")]
fn a_full_keeper_among_others_is_left_out() {
    let mut world = world_with(2, 3);
    let full = add_machine(&mut world);
    keep_up_to(&mut world, full, 100_000);
    for n in 0..4 {
        put(&mut world, 0, &format!("f{n}"), &content(n, 500_000));
        assert_eq!(until_kept(&mut world, &format!("f{n}")).may_be_lost, Some(1));
    }
}

#[test]
fn a_revoked_keeper_does_not_count_and_the_next_one_gets_everything() {
    let (mut world, film) = world_with_film(3, 1);
    world.ask(0, Request::Revoke { space: None, node: world.id(2).to_string() }).unwrap().unwrap();
    assert!(!safety(&mut world, Some("film")).is_safe());
    let next = add_machine(&mut world);
    keep(&mut world, next);
    until_kept(&mut world, "film");
    assert!(used(&world, next) > film.len() as u64);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_keeper_that_stays_away_no_longer_counts() {
    let (mut world, _) = world_with_film(4, 3);
    world.run_for(HOUR).unwrap();
    assert_eq!(safety(&mut world, Some("film")).may_be_lost, Some(1));
    world.kill(2);
    world.run_for(3 * HOUR).unwrap();
    assert_eq!(until_kept(&mut world, "film").may_be_lost, Some(0));
    world.start_after(2, SECOND);
    world.run_for(HOUR).unwrap();
    assert_eq!(safety(&mut world, Some("film")).may_be_lost, Some(1));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_keeper_that_was_restored_from_a_backup_gets_missing_content_again() {
    let mut world = world_with(5, 1);
    world.run_for(HOUR).unwrap();
    world.kill(1);
    let (backup, film) = (world.back_up(2), content(1, 1_000_000));
    put(&mut world, 0, "film", &film);
    until_kept(&mut world, "film");
    world.set_back(2, &backup, true);
    world.start_after(2, SECOND);
    world.run_for(60 * SECOND).unwrap();
    let said = finding(&mut world, 0, "A keeper may have lost files");
    assert_eq!(said.map(|it| it.level), Some(Level::Fine));
    assert!(comes_back(&mut world, &film, 30 * SECOND));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_single_keeper_finds_that_its_disk_was_emptied() {
    let (mut world, film) = world_with_film(6, 1);
    world.run_for(HOUR / 2).unwrap();
    world.vaults(2).iter().flat_map(objects).for_each(|(disk, name)| disk.remove(&name).unwrap());
    world.run_for(60 * SECOND).unwrap();
    assert!(comes_back(&mut world, &film, 30 * SECOND));
}

#[test]
#[cfg(feature = "long-tests")]
fn wrong_and_cut_shards_of_any_one_keeper_do_not_delay_a_read() {
    for (keepers, is_cut) in [(2, false), (3, false), (3, true)] {
        for damaged in 2..2 + keepers {
            let (mut world, film) = world_with_film(7, keepers);
            // The keepers have just checked their shards.
            world.run_for(300 * SECOND).unwrap();
            for (disk, name) in world.vaults(damaged).iter().flat_map(objects) {
                let object = disk.open(&name).unwrap();
                let size = object.size().unwrap();
                if is_cut {
                    object.set_size(size / 2).unwrap();
                } else {
                    (10_000..size).step_by(10_000).for_each(|at| object.write_at(at, b"wrong").unwrap());
                }
            }
            assert!(
                comes_back(&mut world, &film, 15 * SECOND),
                "keeper {damaged} of {keepers}, cut: {is_cut}"
            );
        }
    }
}

/// STORE-33: device 0 sends a shard of two blocks, each in a part of its own.
#[test]
fn a_keeper_stores_a_shard_only_if_all_its_parts_are_right() {
    let (mut world, keeper) = world_with_room(1 << 30);
    let space: SpaceId = world.spaces(0)[0].id.parse().unwrap();
    let (shard, of_another_segment) = (content(1, 2 * BLOCK), content(2, 2 * BLOCK));
    let mut packer = Packer::default();
    packer.push([1; 32], &shard).unwrap();
    let label = Label { space, secret: [2; 32], maker: world.id(0) };
    let coded = packer.finish().unwrap().encode(label, Coding::copies(2).unwrap(), |_, _| Ok::<_, ()>(()));
    let info = Signed::sign(world.secret(0), coded.unwrap().info);
    let mut is_stored = |shard: Option<usize>, bytes: &[u8]| {
        let (before, object) = (used(&world, keeper), object_name(&info.id(), shard).into());
        for (part, data) in bytes.chunks(BLOCK).enumerate().rev() {
            let (offset, length) = ((part * BLOCK) as u32, bytes.len() as u32);
            let what = Keeping::Store { object, offset, length, data: data.to_vec().into() };
            assert!(world.inject(0, keeper, Message::Keeping { space: space.into(), what }.to_bytes()));
        }
        world.run_for(SECOND).unwrap();
        used(&world, keeper) > before
    };
    assert!(is_stored(None, info.bytes()));
    assert!(!is_stored(Some(0), &of_another_segment));
    assert!(!is_stored(Some(0), &[&shard[..BLOCK], &of_another_segment[BLOCK..]].concat()));
    assert!(!is_stored(Some(0), &shard[..BLOCK]));
    assert!(is_stored(Some(0), &shard));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_keeper_that_answers_nothing_does_not_stop_the_others() {
    let (mut world, _) = world_with_film(8, 4);
    world.hang(2);
    put(&mut world, 0, "later", &content(2, 500_000));
    assert_eq!(until_kept(&mut world, "later").may_be_lost, Some(1));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_local_code_promises_only_the_losses_that_it_always_survives() {
    let (mut world, film) = world_with_film(9, 12);
    let survived = cs_erasure::AnyCode::for_nodes(12).losses_survived();
    assert_eq!(safety(&mut world, Some("film")).may_be_lost, Some(survived as u64));
    (14 - survived..14).for_each(|keeper| world.kill(keeper));
    assert!(comes_back(&mut world, &film, 30 * SECOND));
}

#[test]
fn documents_and_empty_files_are_safe_only_when_another_member_has_them() {
    let mut world = world_with(10, 1);
    world.run_for(5 * SECOND).unwrap();
    (1..3).for_each(|node| world.kill(node));
    put(&mut world, 0, "new/empty", b"");
    let document = Request::Put { space: None, path: "new/todo.json".into(), value: json!({"milk": true}) };
    world.ask(0, document).unwrap().unwrap();
    world.run_for(60 * SECOND).unwrap();
    assert_eq!(safety(&mut world, Some("new")).examples, ["new/empty", "new/todo.json"]);
    world.start_after(2, SECOND);
    world.run_for(30 * SECOND).unwrap();
    let both = safety(&mut world, Some("new"));
    assert_eq!((both.files_kept, both.only_here), (2, 0));
}

#[test]
fn the_side_of_a_conflict_that_only_this_device_has_is_not_called_safe() {
    let mut world = world_with(11, 0);
    world.partition(|node| node == 0);
    for node in [0, 1] {
        put(&mut world, node, "photo", &content(node as u8, 1_000));
        world.run_for(60 * SECOND).unwrap();
    }
    world.heal();
    world.run_for(120 * SECOND).unwrap();
    assert_eq!(conflicts(&mut world, 0).len(), 1);
    assert_eq!(safety(&mut world, None).examples, ["photo"]);
}

#[test]
#[cfg(feature = "long-tests")]
fn segments_of_a_revoked_device_are_still_repaired() {
    let mut world = world_with(12, 3);
    world.run_for(5 * SECOND).unwrap();
    put(&mut world, 1, "film", &content(1, 1_000_000));
    until_kept(&mut world, "film");
    world.ask(0, Request::Revoke { space: None, node: world.id(1).to_string() }).unwrap().unwrap();
    let next = add_machine(&mut world);
    keep(&mut world, next);
    world.run_for(60 * SECOND).unwrap();
    (0..3).for_each(|node| world.kill(node));
    world.run_for(3 * HOUR).unwrap();
    assert!(used(&world, next) > 500_000, "{}", used(&world, next));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_repair_that_ends_late_is_still_reported() {
    let mut world = world_with(13, 3);
    world.run_for(HOUR).unwrap();
    [1, 2].into_iter().for_each(|node| world.kill(node));
    put(&mut world, 0, "film", &content(1, 1_000_000));
    assert_eq!(until_kept(&mut world, "film").may_be_lost, Some(0));
    // The keeper is back, but cannot get its shard from the others for a while.
    [(2, 3), (3, 2), (2, 4), (4, 2)].into_iter().for_each(|(from, to)| world.cut(from, to));
    world.start_after(2, SECOND);
    world.run_for(HOUR / 3).unwrap();
    world.heal();
    world.run_for(HOUR).unwrap();
    assert_eq!(safety(&mut world, Some("film")).may_be_lost, Some(1));
}

#[test]
#[cfg(feature = "long-tests")]
fn content_that_another_device_stored_is_sent_again_if_it_is_unreadable() {
    let mut world = world_with(14, 1);
    world.run_for(300 * SECOND).unwrap();
    world.cut(0, 2);
    put(&mut world, 1, "film", &content(1, 1_000_000));
    world.run_for(20 * SECOND).unwrap();
    for (disk, name) in world.vaults(2).iter().flat_map(objects) {
        let object = disk.open(&name).unwrap();
        if let size @ 1_000_000.. = object.size().unwrap() {
            object.write_at(0, &vec![0; size as usize]).unwrap();
        }
    }
    world.kill(1);
    world.heal();
    until_kept(&mut world, "film");
    assert!(used(&world, 2) > 2_000_000, "{}", used(&world, 2));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_stricter_policy_also_applies_to_content_that_keepers_have_already() {
    let (mut world, film) = world_with_film(15, 4);
    let (name, value) = ("redundancy".into(), "2+2".into());
    world.ask(0, Request::SetPolicy { space: None, name, value, path: None }).unwrap().unwrap();
    world.run_for(60 * SECOND).unwrap();
    assert_eq!(safety(&mut world, Some("film")).may_be_lost, Some(2));
    [2, 3].into_iter().for_each(|keeper| world.kill(keeper));
    assert!(comes_back(&mut world, &film, 30 * SECOND));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_policy_for_more_keepers_than_there_are_does_not_lower_the_safety() {
    let mut world = world_with(16, 4);
    let (name, value) = ("redundancy".into(), "4+2".into());
    world.ask(0, Request::SetPolicy { space: None, name, value, path: None }).unwrap().unwrap();
    put(&mut world, 0, "film", &content(1, 1_000_000));
    assert_eq!(until_kept(&mut world, "film").may_be_lost, Some(1));
    assert!(finding(&mut world, 0, "The redundancy 4+2 needs 6 keepers, and the space has 4").is_some());
    for _ in 0..2 {
        let keeper = add_machine(&mut world);
        keep(&mut world, keeper);
    }
    world.run_for(HOUR).unwrap();
    assert_eq!(finding(&mut world, 0, "The redundancy"), None);
    assert_eq!(safety(&mut world, Some("film")).may_be_lost, Some(2));
}

#[test]
#[cfg(feature = "long-tests")]
fn keepers_that_may_be_lost_together_are_reported() {
    let (mut world, found) = (world_with(17, 2), "2 of the 4 keepers are in one place");
    for _ in 0..2 {
        let keeper = add_machine(&mut world);
        keep_at(&mut world, keeper, 1 << 30, "office".to_owned());
    }
    for (value, path, is_crowded) in [("3+1", None, true), ("2+2", None, false), ("3+1", Some("a"), true)] {
        let (name, value, path) = ("redundancy".into(), value.into(), path.map(str::to_owned));
        world.ask(0, Request::SetPolicy { space: None, name, value, path }).unwrap().unwrap();
        world.run_for(10 * SECOND).unwrap();
        assert_eq!(finding(&mut world, 0, found).is_some(), is_crowded);
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn keepers_in_one_network_are_one_place_unless_the_user_names_their_places() {
    let (mut world, found) = (world_with(18, 0), "2 of the 2 keepers are in one place");
    let keepers = [(); 2].map(|()| add_machine(&mut world));
    keepers.into_iter().for_each(|keeper| keep_at(&mut world, keeper, 1 << 30, String::new()));
    let is_crowded = |world: &mut World| {
        world.run_for(120 * SECOND).unwrap();
        finding(world, 0, found).is_some()
    };
    assert!(!is_crowded(&mut world));
    world.move_next_to(keepers[1], keepers[0]);
    assert!(is_crowded(&mut world));
    keep_at(&mut world, keepers[1], 1 << 30, "garage".to_owned());
    assert!(!is_crowded(&mut world));
}

#[test]
fn a_keeper_disconnects_a_member_that_sends_an_object_in_tiny_parts() {
    let (mut world, keeper) = world_with_room(1 << 30);
    let space: SpaceId = world.spaces(0)[0].id.parse().unwrap();
    world.forgive(0);
    world.run_for(5 * SECOND).unwrap();
    for offset in 0..3 {
        let what =
            Keeping::Store { object: [0; 32].into(), offset, length: 2 * BLOCK as u32, data: vec![0].into() };
        assert!(world.inject(0, keeper, Message::Keeping { space: space.into(), what }.to_bytes()));
        world.take_events();
        world.run_for(SECOND).unwrap();
        let is_down = world.take_events().iter().any(|(.., event)| matches!(event, Event::PeerDown(_)));
        assert_eq!(is_down, offset == 2);
    }
}
