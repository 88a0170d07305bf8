//! Content that a device has freed, and that only keepers have (NODE-26, NODE-48).

use std::time::Duration;

use cs_proto::api::{Access, Reply, Request};
use cs_sim::World;
use cs_sim::scene::{file, join, path, put, world_of};
use cs_store::{Disk, DiskFile};

use crate::freeing::free;
use crate::keeper_faults::add_machine;
use crate::keeping::{content, days_later, keep, safety, until_kept, used};

const SECOND: Duration = Duration::from_secs(1);

/// A file of this size has a list of chunks.
const FILM: usize = 6_000_000;

/// Returns a laptop whose keeper has these files, each with the content of its position.
fn laptop(seed: u64, files: &[(&str, usize)]) -> World {
    let (mut world, _) = world_of(seed, &[]);
    let keeper = add_machine(&mut world);
    keep(&mut world, keeper);
    files.iter().zip(0..).for_each(|((name, size), at)| put(&mut world, 0, name, &content(at, *size)));
    files.iter().for_each(|(name, _)| _ = until_kept(&mut world, name));
    world
}

fn make_key(world: &mut World) {
    world.ask(0, Request::RecoveryKey).unwrap().unwrap();
    world.run_for(5 * SECOND).unwrap();
}

fn fetch(world: &mut World, name: &str) -> Option<Vec<u8>> {
    assert_eq!(file(world, 0, name), None);
    world.ask(0, Request::Want { space: None, paths: vec![name.into()] }).unwrap().unwrap();
    world.run_for(30 * SECOND).unwrap();
    file(world, 0, name)
}

#[test]
#[cfg(feature = "long-tests")]
fn keepers_count_as_one_copy_if_somebody_else_could_read_them() {
    let mut world = laptop(1, &[("film", FILM)]);
    assert!(free(&mut world, 0, "film", 1).stays[0].why.contains("cosync device recovery-key"));
    make_key(&mut world);
    assert!(free(&mut world, 0, "film", 2).stays[0].why.starts_with("only the keepers may have it"));
    assert_eq!(free(&mut world, 0, "film", 1).bytes, FILM as u64);
    assert!(safety(&mut world, None).is_safe());
    assert!(fetch(&mut world, "film") == Some(content(0, FILM)));
}

#[test]
fn a_file_stays_until_a_device_that_cannot_read_the_keepers_has_it() {
    let mut world = laptop(9, &[]);
    make_key(&mut world);
    let (late, folder, access) = (add_machine(&mut world), "/d".to_owned(), Access::Write);
    let share = Request::Share { folder, name: None, access, expires_s: 3_600, history: Some(false) };
    let Ok(Reply::Invited(invited)) = world.ask(0, share).unwrap() else { panic!("no invitation") };
    world.ask(late, join(invited.invitation)).unwrap().unwrap();
    world.run_for(30 * SECOND).unwrap();
    world.partition(|node| node == late);
    put(&mut world, 0, "film", &content(0, 100_000));
    until_kept(&mut world, "film");
    assert!(free(&mut world, 0, "film", 1).stays[0].why.contains("without the history"));
    world.heal();
    world.run_for(120 * SECOND).unwrap();
    assert!(file(&world, late, "film") == Some(content(0, 100_000)));
    assert_eq!(free(&mut world, 0, "film", 2).files, 1);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_file_stays_if_one_byte_of_it_is_wrong_on_the_keeper() {
    let mut world = laptop(2, &[("film", FILM)]);
    make_key(&mut world);
    let disk = world.vaults(1).remove(0);
    let objects = disk.names().unwrap().into_iter().map(|name| disk.open(&name).unwrap());
    objects.max_by_key(|it| it.size().unwrap()).unwrap().write_at(3_000_000, b"rot").unwrap();
    assert!(free(&mut world, 0, "film", 1).stays[0].why.contains("could not send all of it back"));
    assert!(file(&world, 0, "film").is_some());
}

#[test]
#[cfg(feature = "long-tests")]
fn freed_content_stays_on_keepers_while_unused_room_next_to_it_is_freed() {
    let mut world = laptop(3, &[("film", FILM), ("small", 100_000), ("waste", 9_000_000)]);
    make_key(&mut world);
    assert_eq!(["film", "small"].map(|name| free(&mut world, 0, name, 1).files), [1, 1]);
    world.edit(0, "/d", &["waste"], |vfs| vfs.remove_all(&path("waste")));
    [8, 40, 40].into_iter().for_each(|days| days_later(&mut world, days));
    assert!(used(&world, 1) < 8_500_000, "{}", used(&world, 1));
    assert!(fetch(&mut world, "film") == Some(content(0, FILM)));
    assert!(fetch(&mut world, "small") == Some(content(1, 100_000)));
}

#[test]
#[cfg(feature = "long-tests")]
fn freed_content_stays_in_use_if_it_is_renamed_after_a_revocation() {
    let mut world = laptop(4, &[("old/film", 300_000)]);
    make_key(&mut world);
    assert_eq!(free(&mut world, 0, "old", 1).files, 1);
    let passing = add_machine(&mut world);
    keep(&mut world, passing);
    world.kill(passing);
    world.ask(0, Request::Revoke { space: None, node: world.id(passing).to_string() }).unwrap().unwrap();
    world.run_for(60 * SECOND).unwrap();
    world.ask(0, Request::Relocate { space: None, from: "old".into(), to: "new".into() }).unwrap().unwrap();
    [8, 40, 40].into_iter().for_each(|days| days_later(&mut world, days));
    assert!(fetch(&mut world, "new/film") == Some(content(0, 300_000)));
}

#[test]
#[cfg(feature = "long-tests")]
fn freed_content_gains_redundancy_when_keepers_are_added() {
    let mut world = laptop(5, &[("film", 1_000_000)]);
    make_key(&mut world);
    assert_eq!(free(&mut world, 0, "film", 1).files, 1);
    for _ in 0..5 {
        let keeper = add_machine(&mut world);
        keep(&mut world, keeper);
    }
    world.run_for(30 * SECOND).unwrap();
    assert_eq!(safety(&mut world, Some("film")).may_be_lost, Some(2));
    [1, 2].into_iter().for_each(|keeper| world.kill(keeper));
    world.run_for(60 * SECOND).unwrap();
    assert!(fetch(&mut world, "film") == Some(content(0, 1_000_000)));
}
