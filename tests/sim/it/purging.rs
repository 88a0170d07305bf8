//! Paths that are removed with their history from all devices and keepers (NODE-34).

use std::time::Duration;

use cs_folder::{Fault, Rename, Vfs};
use cs_proto::api::{Access, ProblemCode, Purge, Reply, Request};
use cs_sim::World;
use cs_sim::scene::{conditions, file, path, put, world_of};
use cs_store::DiskFile;

use crate::groups::{Device, devices};
use crate::keeping::{content, keep, until_kept, world_with};

const SECOND: Duration = Duration::from_secs(1);

fn purges(answer: Result<Reply, cs_proto::api::Problem>) -> Vec<Purge> {
    match answer {
        Ok(Reply::Purges { purges }) => purges,
        answer => panic!("{answer:?}"),
    }
}

fn purge(path: &str) -> Request {
    Request::Purge { space: None, path: path.into() }
}

/// Returns the state of each machine as another one reports it, for its newest purge.
fn states(world: &mut World, asked: usize) -> Vec<String> {
    let list = purges(world.ask_now(asked, Request::Purges { space: None }).unwrap());
    let state = |node: usize| {
        let id = world.id(node).to_string();
        let members = list.first().into_iter().flat_map(|purge| &purge.members);
        members.clone().find(|member| member.node == id).map_or("-".to_owned(), |member| member.state.clone())
    };
    (0..world.len()).map(state).collect()
}

fn until(world: &mut World, asked: usize, expected: &[&str]) {
    let end = world.now() + 300 * SECOND;
    while states(world, asked) != expected {
        assert!(world.now() < end, "{:?}", states(world, asked));
        world.run_for(SECOND).unwrap();
    }
}

/// Returns the number of old versions of `secret` in a folder.
fn kept(world: &World, node: usize) -> usize {
    let list = file(world, node, ".cosync/kept/list").unwrap_or_default();
    list.split(|byte| *byte == b'\n').filter(|line| line.ends_with(b" secret")).count()
}

/// Returns the bytes on the disks of a keeper.
fn used(world: &World, keeper: usize) -> u64 {
    let size = |disk: &cs_store::MemDisk| {
        let names = cs_store::Disk::names(disk).unwrap();
        names.iter().map(|name| cs_store::Disk::open(disk, name).unwrap().size().unwrap()).sum::<u64>()
    };
    world.vaults(keeper).iter().map(size).sum()
}

#[test]
#[cfg(feature = "long-tests")]
fn a_purged_file_leaves_all_devices_and_keepers_also_those_that_were_away() {
    let (mut world, _) = world_of(701, &[Access::Write, Access::Write]);
    let keeper = world.add_machine();
    world.run_for(3 * SECOND).unwrap();
    keep(&mut world, keeper);
    let (stays, first, second) = (content(1, 700_000), content(2, 900_000), content(3, 900_000));
    put(&mut world, 0, "stays", &stays);
    put(&mut world, 0, "secret", &first);
    world.run_for(20 * SECOND).unwrap();
    put(&mut world, 0, "secret", &second);
    // This file shares content with the file that will be purged.
    put(&mut world, 0, "copy", &second);
    world.run_for(20 * SECOND).unwrap();
    for name in ["stays", "secret", "copy"] {
        until_kept(&mut world, name);
    }
    assert!(kept(&world, 1) > 0 && used(&world, keeper) > 2_500_000, "{}", used(&world, keeper));
    world.kill(2);

    assert_eq!(world.ask(1, purge("secret")).unwrap().unwrap_err().code, ProblemCode::Forbidden);
    assert_eq!(file(&world, 0, "secret"), Some(second.clone()));
    purges(world.ask(0, purge("secret")).unwrap());
    until(&mut world, 0, &["confirmed", "confirmed", "waiting", "confirmed"]);
    for node in [0, 1] {
        assert_eq!((file(&world, node, "secret"), kept(&world, node)), (None, 0));
        assert_eq!(file(&world, node, "copy"), Some(second.clone()));
    }
    let left = used(&world, keeper);
    assert!((1_600_000..2_000_000).contains(&left), "{left}");

    // Device 2 was off, and learns of the purge from device 1. The manager later gets the
    // confirmation of device 2.
    world.kill(0);
    world.start_after(2, SECOND);
    until(&mut world, 1, &["confirmed", "confirmed", "confirmed", "-"]);
    assert_eq!((file(&world, 2, "secret"), kept(&world, 2)), (None, 0));
    world.start_after(0, SECOND);
    world.run_for(10 * SECOND).unwrap();
    until(&mut world, 0, &["confirmed"; 4]);

    // Nothing brings it back, and a new file of that name is a file like any other.
    let restore = Request::Restore { space: None, path: "secret".into(), version: None };
    assert!(world.ask(0, restore).unwrap().is_err());
    put(&mut world, 1, "secret", b"new");
    world.run_for(20 * SECOND).unwrap();
    assert_eq!(file(&world, 2, "secret").as_deref(), Some(&b"new"[..]));
    assert_eq!(states(&mut world, 0), ["confirmed"; 4]);
}

#[test]
fn a_device_with_an_older_version_is_reported_as_unable_to_purge() {
    let mut world = World::new(702, 2, cs_sim::Weather::default());
    world.be_first_version(1);
    cs_sim::scene::join_all(&mut world, &[Access::Write]);
    purges(world.ask(0, purge("a")).unwrap());
    until(&mut world, 0, &["confirmed", "unable"]);
    assert_eq!(file(&world, 0, "a/first"), None);
}

#[test]
fn documents_are_refused_since_their_values_are_in_the_history() {
    let (mut world, _) = world_of(703, &[]);
    let value = serde_json::json!({ "pin": 1234 });
    world.ask(0, Request::Put { space: None, path: "a/doc".into(), value }).unwrap().unwrap();
    let problem = world.ask(0, purge("a")).unwrap().unwrap_err();
    assert!(problem.message.contains("a/doc"), "{problem:?}");
    assert!(file(&world, 0, "a/first").is_some());
    assert_eq!(world.ask(0, purge("b")).unwrap().unwrap_err().code, ProblemCode::NotFound);
}

#[test]
fn a_purge_names_the_former_path_of_a_renamed_file() {
    let (mut world, _) = world_of(5, &[]);
    ["before", "after"].into_iter().for_each(|name| put(&mut world, 0, name, b"secret"));
    world.run_for(5 * SECOND).unwrap();
    world.ask(0, Request::Delete { space: None, paths: vec!["before".into()] }).unwrap().unwrap();
    assert_eq!(purges(world.ask(0, purge("after")).unwrap())[0].also_at, ["before"]);
    assert!(purges(world.ask(0, purge("before")).unwrap())[0].also_at.is_empty());
}

/// Returns a world in which only device 0 and keepers run, with these files in one segment.
pub(crate) fn world_with_files(seed: u64, keepers: usize, names: &[&str]) -> World {
    let mut world = world_with(seed, keepers);
    // Device 1 learns of the last keeper.
    world.run_for(5 * SECOND).unwrap();
    world.kill(1);
    world.run_for(10 * SECOND).unwrap();
    (1..).zip(names).for_each(|(seed, name)| put(&mut world, 0, name, &content(seed, 200_000)));
    names.iter().for_each(|name| _ = until_kept(&mut world, name));
    world
}

/// Replaces device 0 by device 1, and returns what that restores of a deleted file.
pub(crate) fn restores_from_keepers(world: &mut World, name: &str) -> Option<Vec<u8>> {
    world.kill(0);
    world.start_after(1, SECOND);
    world.run_for(20 * SECOND).unwrap();
    world.ask(1, Request::Restore { space: None, path: name.into(), version: None }).unwrap().unwrap();
    world.run_for(20 * SECOND).unwrap();
    file(world, 1, name)
}

pub(crate) fn delete(world: &mut World, name: &str) {
    world.ask(0, Request::Delete { space: None, paths: vec![name.into()] }).unwrap().unwrap();
    world.run_for(5 * SECOND).unwrap();
}

#[test]
#[cfg(feature = "long-tests")]
fn a_deleted_file_in_the_same_segment_survives_a_purge_although_a_keeper_is_away() {
    let mut world = world_with_files(704, 3, &["deleted", "secret"]);
    delete(&mut world, "deleted");
    world.kill(2);
    world.run_for(60 * SECOND).unwrap();
    purges(world.ask(0, purge("secret")).unwrap());
    until(&mut world, 0, &["confirmed", "waiting", "waiting", "confirmed", "confirmed"]);
    assert!((100_000..150_000).contains(&used(&world, 3)), "{}", used(&world, 3));
    assert_eq!(restores_from_keepers(&mut world, "deleted"), Some(content(1, 200_000)));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_purge_waits_while_the_other_files_of_a_segment_cannot_be_read() {
    let mut world = world_with_files(706, 3, &["deleted", "secret"]);
    delete(&mut world, "deleted");
    [2, 3].into_iter().for_each(|keeper| world.kill(keeper));
    world.run_for(60 * SECOND).unwrap();
    purges(world.ask(0, purge("secret")).unwrap());
    until(&mut world, 0, &["confirmed", "waiting", "blocked", "blocked", "blocked"]);
    world.start_after(2, SECOND);
    until(&mut world, 0, &["confirmed", "waiting", "confirmed", "waiting", "confirmed"]);
    assert_eq!(restores_from_keepers(&mut world, "deleted"), Some(content(1, 200_000)));
}

/// NODE-51.
#[test]
#[cfg(feature = "long-tests")]
fn a_keeper_that_missed_a_purge_learns_of_it_from_another_and_copies_nothing() {
    let mut world = world_with_files(707, 2, &["secret"]);
    world.kill(2);
    world.run_for(60 * SECOND).unwrap();
    purges(world.ask(0, purge("secret")).unwrap());
    until(&mut world, 0, &["confirmed", "waiting", "waiting", "confirmed"]);
    let new = world.add_machine();
    world.run_for(3 * SECOND).unwrap();
    keep(&mut world, new);
    world.run_for(10 * SECOND).unwrap();
    world.kill(0);
    assert!(used(&world, 2) > 200_000);
    world.start_after(2, SECOND);
    world.run_for(300 * SECOND).unwrap();
    assert_eq!([2, 3, new].map(|keeper| used(&world, keeper) < 50_000), [true; 3]);
}

#[test]
#[cfg(feature = "long-tests")]
fn the_pieces_of_a_large_version_are_purged_although_only_keepers_have_its_list() {
    let mut world = world_with(705, 1);
    world.kill(1);
    for text in [content(1, 45_000_000), b"short".to_vec()] {
        put(&mut world, 0, "secret", &text);
        world.run_for(20 * SECOND).unwrap();
        until_kept(&mut world, "secret");
    }
    purges(world.ask(0, purge("secret")).unwrap());
    until(&mut world, 0, &["confirmed", "waiting", "confirmed"]);
    assert!(used(&world, 2) < 50_000);
}

/// NODE-47: all chunks of the repacked segment are also in the larger old one.
#[test]
#[cfg(feature = "long-tests")]
fn a_half_empty_segment_does_not_replace_the_one_that_was_repacked_from_it() {
    let mut world = world_with_files(47, 1, &["stays", "first", "second"]);
    ["first", "second"].into_iter().for_each(|name| delete(&mut world, name));
    for _ in 0..6 {
        world.advance_clocks(Duration::from_secs(8 * 24 * 60 * 60));
        world.drop_session(0, 2);
        world.run_for(Duration::from_secs(120)).unwrap();
    }
    assert!((200_000..300_000).contains(&used(&world, 2)), "{}", used(&world, 2));
}

fn ignore(world: &mut World, name: &str) {
    put(world, 0, ".cosyncignore", name.as_bytes());
    world.run_for(10 * SECOND).unwrap();
}

#[test]
fn a_purge_removes_a_file_that_was_ignored_first_unless_it_has_changed_since() {
    let (mut world, _) = world_of(708, &[Access::Write; 2]);
    put(&mut world, 0, "secret", b"old key");
    world.run_for(10 * SECOND).unwrap();
    ignore(&mut world, "secret");
    put(&mut world, 2, "secret", b"new key");
    purges(world.ask(0, purge("secret")).unwrap());
    until(&mut world, 0, &["confirmed"; 3]);
    let left = [0, 1, 2].map(|node| (file(&world, node, "secret"), kept(&world, node)));
    assert_eq!(left, [(None, 0), (None, 0), (Some(b"new key".to_vec()), 0)]);
}

#[test]
fn files_that_an_absent_device_has_changed_or_renamed_are_named_after_a_purge() {
    let (mut world, _) = world_of(709, &[Access::Write]);
    ["dir/edited", "dir/renamed"].into_iter().for_each(|name| put(&mut world, 0, name, name.as_bytes()));
    world.run_for(10 * SECOND).unwrap();
    world.partition(|node| node == 0);
    put(&mut world, 1, "dir/edited", b"more");
    world.edit(1, "/d", &["dir/renamed", "out"], |vfs| {
        vfs.rename(&path("dir/renamed"), &path("out"), Rename::NoReplace).unwrap();
    });
    world.run_for(10 * SECOND).unwrap();
    purges(world.ask(0, purge("dir")).unwrap());
    world.heal();
    world.run_for(60 * SECOND).unwrap();
    let waits = |world: &mut World| format!("{:?}", conditions(world, 1)).contains("PurgeWaits");
    assert!(waits(&mut world));
    assert_eq!(
        purges(world.ask(0, Request::Purges { space: None }).unwrap())[0].also_at,
        ["dir/edited", "out"]
    );

    purges(world.ask(0, purge("dir")).unwrap());
    until(&mut world, 0, &["confirmed"; 2]);
    assert_eq!((file(&world, 1, "dir/edited"), waits(&mut world)), (None, false));
}

#[test]
fn an_ignored_database_or_repository_is_purged_as_a_whole_or_stays_as_a_whole() {
    let mut world = devices(710, &[Access::Write; 3]);
    Device(&mut world, 0).log(1);
    world.run_for(10 * SECOND).unwrap();
    ignore(&mut world, "db\np");
    Device(&mut world, 2).log(2);
    Device(&mut world, 2).commit(2);
    // This changes no file that the space knows.
    Device(&mut world, 3).branch("stash", 3);
    for (name, last) in [("db", "confirmed"), ("p", "waiting")] {
        purges(world.ask(0, purge(name)).unwrap());
        world.run_for(60 * SECOND).unwrap();
        assert_eq!(states(&mut world, 0), ["confirmed", "confirmed", "waiting", last]);
    }
    for node in [0, 1] {
        let left = world.directory(node, "/d").unwrap().list(None).unwrap();
        let names = Vec::from_iter(left.iter().map(|(name, _)| String::from_utf8_lossy(name)));
        assert_eq!(names, [".cosync", ".cosyncignore", "a"]);
    }
    assert_eq!(Device(&mut world, 2).database("db"), (1, Some(2)));
    assert_eq!(Device(&mut world, 2).reachable("p/.git/refs"), [1, 2].into());
    assert_eq!(Device(&mut world, 3).reachable("p/.git/refs"), [1, 3].into());
    assert!(format!("{:?}", conditions(&mut world, 3)).contains("and the purge ends"));

    ["db", "db-wal", "p"].into_iter().for_each(|name| Device(&mut world, 2).remove(name));
    Device(&mut world, 3).remove("p");
    until(&mut world, 0, &["confirmed"; 4]);
    world.converge(300 * SECOND).unwrap();
}

#[test]
fn a_device_confirms_no_purge_while_it_cannot_read_its_ignored_copy() {
    let (mut world, _) = world_of(711, &[Access::Write]);
    put(&mut world, 0, "secret", b"key");
    world.run_for(10 * SECOND).unwrap();
    ignore(&mut world, "secret");
    put(&mut world, 1, "secret", b"key");
    world.directory(1, "/d").unwrap().inject(Fault::Unreadable(path("secret")));
    purges(world.ask(0, purge("secret")).unwrap());
    world.run_for(60 * SECOND).unwrap();
    assert_ne!(states(&mut world, 0)[1], "confirmed");

    world.directory(1, "/d").unwrap().clear_faults();
    until(&mut world, 0, &["confirmed"; 2]);
    assert_eq!(file(&world, 1, "secret"), None);
}
