//! Content that is removed from a device because others have it, and fetched again.

use std::time::Duration;

use cs_folder::{MemVfs, Rename, Vfs};
use cs_identity::{OpId, SpaceId};
use cs_proto::api::{Access, Freed, Reply, Request};
use cs_proto::wire::{Freeing, Key32, Message};
use cs_sim::scene::{file, join_all, path, put, world_of};
use cs_sim::{Weather, World};

const SECOND: Duration = Duration::from_secs(1);
const LIMIT: Duration = Duration::from_secs(300);

/// Returns nodes that all have a film.
fn with_film(seed: u64, others: usize) -> (World, String) {
    let (mut world, space) = world_of(seed, &vec![Access::Manage; others]);
    put(&mut world, 0, "films/one", &film());
    world.run_for(2 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    (world, space)
}

fn film() -> Vec<u8> {
    (0..300_000u32).flat_map(u32::to_le_bytes).collect()
}

fn request(named: &str, copies: u32) -> Request {
    Request::Free { space: None, paths: vec![named.into()], copies }
}

pub(crate) fn free(world: &mut World, node: usize, named: &str, copies: u32) -> Freed {
    match world.ask(node, request(named, copies)).unwrap() {
        Ok(Reply::Freed(freed)) => freed,
        other => panic!("{other:?}"),
    }
}

/// Returns the nodes that have a file in their folder.
fn holders(world: &World, name: &str) -> Vec<usize> {
    (0..world.len()).filter(|node| file(world, *node, name).is_some()).collect()
}

/// Returns the size of all old versions in bytes.
fn kept(world: &World, node: usize) -> u64 {
    let listed = world.directory(node, "/d").unwrap().list(Some(&path(".cosync/kept"))).unwrap();
    listed.iter().filter(|(name, _)| name != b"list").map(|(_, stat)| stat.size).sum()
}

/// NODE-26.
#[test]
#[cfg(feature = "long-tests")]
fn content_that_another_device_has_can_be_freed() {
    let (mut world, _) = with_film(110, 1);
    let before = kept(&world, 1);
    let freed = free(&mut world, 1, "films", 1);
    assert_eq!((freed.files, freed.bytes, freed.stays.len()), (1, film().len() as u64, 0));
    assert_eq!((holders(&world, "films/one"), kept(&world, 1)), (vec![0], before));
    // The file stays in the list, whatever happens to either device, and is never deleted.
    world.kill(1);
    world.start_after(1, SECOND);
    world.run_for(700 * SECOND).unwrap();
    assert_eq!(holders(&world, "films/one"), [0]);
    assert_eq!(world.spaces(1)[0].files_elsewhere, 1);
    put(&mut world, 0, "films/one", b"a new version");
    put(&mut world, 0, "films/two", b"a new film");
    world.run_for(20 * SECOND).unwrap();
    assert_eq!((holders(&world, "films/one"), holders(&world, "films/two")), (vec![0], vec![0]));
    world.ask(1, Request::Want { space: None, paths: vec!["films".into()] }).unwrap().unwrap();
    world.run_for(20 * SECOND).unwrap();
    assert_eq!(file(&world, 1, "films/one").unwrap(), b"a new version");
    world.converge(LIMIT).unwrap();
}

/// NODE-26.
#[test]
#[cfg(feature = "long-tests")]
fn the_last_copies_are_not_freed_and_the_reason_is_reported() {
    let (mut world, _) = with_film(111, 2);
    assert_eq!(free(&mut world, 1, "films/one", 2).files, 1);
    let freed = free(&mut world, 2, "films/one", 2);
    assert_eq!((freed.files, freed.stays[0].path.as_str()), (0, "films/one"));
    assert!(freed.stays[0].why.ends_with("may have it, and 2 copies are wanted"), "{freed:?}");
    world.kill(0);
    world.run_for(90 * SECOND).unwrap();
    let freed = free(&mut world, 2, "films/one", 1);
    assert!(freed.stays[0].why.ends_with("has it, and it is away"), "{freed:?}");
    assert_eq!(holders(&world, "films/one"), [0, 2]);
    assert_eq!(world.spaces(2)[0].files_elsewhere, 0, "all is as it was");
}

/// NODE-26: even if both free the file at nearly the same time, one keeps it.
#[test]
#[cfg(feature = "long-tests")]
fn one_device_keeps_the_file_if_all_free_the_last_copies_at_once() {
    for seed in 0..12 {
        let others = 1 + seed as usize % 2;
        let (mut world, _) = with_film(120 + seed, others);
        let ids: Vec<_> =
            (0..=others).map(|node| world.command(node, request("films/one", 1)).unwrap()).collect();
        let answers: Vec<_> =
            ids.iter().enumerate().map(|(node, id)| world.answer(node, *id).unwrap()).collect();
        world.run_for(5 * SECOND).unwrap();
        assert_eq!(holders(&world, "films/one").len(), 1, "seed {seed}: {answers:?}");
    }
}

/// NODE-26.
#[test]
fn a_device_of_the_first_version_never_counts_as_a_copy_and_is_asked_nothing_new() {
    let mut world = World::new(140, 2, Weather::default());
    world.be_first_version(1);
    join_all(&mut world, &[Access::Write]);
    put(&mut world, 0, "films/one", &film());
    world.run_for(2 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    let freed = free(&mut world, 0, "films", 1);
    assert_eq!((freed.files, holders(&world, "films/one")), (0, vec![0, 1]));
    assert!(
        freed.stays[0].why.ends_with("runs an older version of cosync, which cannot prove what it has"),
        "{freed:?}"
    );
    let logs = Request::Logs { all: true, device: None, since_s: None, level: None };
    let Reply::Logs(logs) = world.ask(0, logs).unwrap().unwrap() else { panic!("no logs") };
    assert_eq!(logs.asked, 0);
}

fn rename(world: &mut World, node: usize, from: &str, to: &str) {
    world.edit(node, "/d", &[from, to], |vfs| {
        vfs.rename(&path(from), &path(to), Rename::NoReplace).unwrap();
    });
    world.run_for(30 * SECOND).unwrap();
}

/// NODE-24.
#[test]
#[cfg(feature = "long-tests")]
fn a_renamed_freed_file_stays_freed_and_a_copy_of_it_is_fetched() {
    let (mut world, _) = with_film(141, 1);
    put(&mut world, 0, "notes/x", b"text");
    world.run_for(5 * SECOND).unwrap();
    assert_eq!(free(&mut world, 1, "films", 1).files, 1);
    assert_eq!(free(&mut world, 1, "notes/x", 1).files, 1);
    rename(&mut world, 0, "films", "movies");
    rename(&mut world, 0, "notes/x", "notes/y");
    assert_eq!((holders(&world, "movies/one"), holders(&world, "notes/y")), (vec![0], vec![0]));
    assert_eq!(world.spaces(1)[0].files_elsewhere, 2);
    assert_eq!(world.spaces(0)[0].devices[0].trouble.as_deref(), Some("keeps only a part"));
    // `movies` was freed as a whole, so new files in it are listed but not fetched. In `notes`,
    // only one file was freed.
    put(&mut world, 0, "movies/two", b"new");
    put(&mut world, 0, "notes/z", b"new");
    // A copy is not a renamed file.
    put(&mut world, 0, "copy", &film());
    world.run_for(40 * SECOND).unwrap();
    let all =
        ["movies/one", "movies/two", "notes/y", "notes/z", "copy"].map(|name| holders(&world, name).len());
    assert_eq!(all, [1, 1, 1, 2, 2]);
}

/// NODE-24.
#[test]
#[cfg(feature = "long-tests")]
fn a_new_file_is_fetched_although_an_earlier_one_with_its_name_came_from_a_freed_directory() {
    let (mut world, _) = with_film(142, 1);
    rename(&mut world, 0, "films/one", "plan");
    free(&mut world, 1, "films", 1);
    world.edit(0, "/d", &["plan"], |vfs| vfs.remove_file(&path("plan")).unwrap());
    world.run_for(40 * SECOND).unwrap();
    assert_eq!(holders(&world, "plan"), [0; 0]);
    world.kill(1);
    world.start_after(1, SECOND);
    put(&mut world, 0, "plan", b"new");
    world.run_for(40 * SECOND).unwrap();
    assert_eq!(holders(&world, "plan"), [0, 1]);
}

/// Returns the version of a file, as the log names it.
fn version(world: &mut World, node: usize, name: &str) -> Key32 {
    let log = Request::Log { space: None, path: Some(name.into()), limit: 1 };
    let Some(Ok(Reply::Log { entries })) = world.ask_now(node, log) else { panic!("no log") };
    let id: OpId = entries[0].id.parse().unwrap();
    id.into()
}

/// NODE-26: node 0 asks node 1 to keep a file, and never releases it from that promise.
#[test]
#[cfg(feature = "long-tests")]
fn a_promise_outlives_a_restart_and_ends_by_itself() {
    let (mut world, space) = with_film(142, 2);
    let (space, version) = (space.parse::<SpaceId>().unwrap().into(), version(&mut world, 0, "films/one"));
    let say = |what| Message::Freeing { space, what }.to_bytes();
    assert!(world.inject(0, 1, say(Freeing::Keep { version, number: 1 })));
    world.run_for(SECOND).unwrap();
    world.kill(1);
    world.start_after(1, SECOND);
    world.run_for(10 * SECOND).unwrap();
    let freed = free(&mut world, 1, "films/one", 1);
    assert!(freed.files == 0 && freed.stays[0].why.contains("frees it at the same moment"), "{freed:?}");
    assert!(world.ask(1, Request::Leave { space: None }).unwrap().is_err(), "somebody relies on it");
    world.run_for(60 * SECOND).unwrap();
    assert_eq!(free(&mut world, 1, "films/one", 1).files, 1);
    // After `Done`, a node can free the file without waiting for its promise to expire.
    assert!(world.inject(0, 2, say(Freeing::Keep { version, number: 2 })));
    world.run_for(SECOND).unwrap();
    assert!(world.inject(0, 2, say(Freeing::Done { version })));
    world.run_for(SECOND).unwrap();
    assert_eq!(free(&mut world, 2, "films/one", 1).files, 1);
}

#[test]
fn listed_files_can_be_deleted_everywhere_and_restored() {
    let (mut world, _) = with_film(143, 1);
    free(&mut world, 1, "films/one", 1);
    let delete = |named: &str| Request::Delete { space: None, paths: vec![named.into()] };
    assert!(world.ask(1, delete("flims")).unwrap().is_err(), "a typing mistake is reported");
    world.ask(1, delete("films")).unwrap().unwrap();
    world.run_for(20 * SECOND).unwrap();
    assert_eq!((holders(&world, "films/one").len(), world.spaces(0)[0].files), (0, 1));
    let restore = Request::Restore { space: None, path: "films/one".into(), version: None };
    world.ask(1, restore).unwrap().unwrap();
    world.run_for(20 * SECOND).unwrap();
    assert_eq!(holders(&world, "films/one"), [0]);
    assert_eq!(file(&world, 0, "films/one").unwrap(), film());
}

/// Each node has seen that the other one has everything.
#[test]
#[cfg(feature = "long-tests")]
fn one_device_keeps_the_files_if_two_leave_at_once() {
    for seed in 0..4 {
        let (mut world, _) = with_film(150 + seed, 1);
        let ids = [0, 1].map(|node| world.command(node, Request::LeaveEmpty { space: None }).unwrap());
        let ids = ids.into_iter().enumerate();
        let answers: Vec<_> = ids.map(|(node, id)| world.answer(node, id).unwrap()).collect();
        world.run_for(30 * SECOND).unwrap();
        assert!(!holders(&world, "films/one").is_empty(), "seed {seed}: {answers:?}");
    }
}

#[test]
fn a_file_that_is_written_while_its_device_leaves_is_not_lost() {
    let (mut world, _) = with_film(154, 1);
    let id = world.command(1, Request::LeaveEmpty { space: None }).unwrap();
    put(&mut world, 1, "films/one", b"edited at the last moment");
    put(&mut world, 1, "new", b"written at the last moment");
    let Ok(Reply::Freed(freed)) = world.answer(1, id).unwrap() else { panic!("not left") };
    assert!(freed.is_safe() && freed.stays.len() == 1, "{freed:?}");
    world.run_for(10 * SECOND).unwrap();
    assert!(world.spaces(1).is_empty());
    assert_eq!(file(&world, 1, "films/one").unwrap(), b"edited at the last moment");
    assert_eq!((file(&world, 1, "new").is_some(), file(&world, 1, "a/first")), (true, None));
}

#[test]
fn a_device_that_leaves_removes_the_files_of_documents_even_without_other_files() {
    let (mut world, space) = world_of(155, &[Access::Write]);
    assert!(world.put_key(0, &space, "list.json", "milk"));
    world.edit(0, "/d", &["a"], |vfs| vfs.remove_all(&path("a")));
    world.run_for(20 * SECOND).unwrap();
    world.ask(1, Request::Deletions { space: None, accept: true }).unwrap().unwrap();
    world.run_for(20 * SECOND).unwrap();
    assert!(file(&world, 1, "list.json").is_some() && file(&world, 1, "a/first").is_none());
    let Reply::Freed(freed) = world.ask(1, Request::LeaveEmpty { space: None }).unwrap().unwrap() else {
        panic!("not left")
    };
    assert!(freed.is_safe(), "{freed:?}");
    assert_eq!(file(&world, 1, "list.json"), None);
    assert!(file(&world, 0, "list.json").is_some());
}

/// NODE-26.
#[test]
#[cfg(feature = "long-tests")]
fn an_interrupted_command_removes_no_more_files() {
    for (command, keeps_all) in [(Request::LeaveEmpty { space: None }, true), (request("films", 1), false)] {
        let (mut world, _) = with_film(131, 1);
        let names: Vec<String> = (0..200).map(|number| format!("films/{number}")).collect();
        names.iter().for_each(|name| put(&mut world, 0, name, name.as_bytes()));
        world.run_for(30 * SECOND).unwrap();
        let here = |world: &World| names.iter().filter(|name| file(world, 1, name).is_some()).count();
        let id = world.command(1, command).unwrap();
        while here(&world) == names.len() {
            world.run_for(SECOND / 100).unwrap();
        }
        world.interrupt(1, id);
        world.run_for(60 * SECOND).unwrap();
        assert_eq!(world.spaces(1).len(), 1, "the device stays in the space");
        assert!(here(&world) >= if keeps_all { names.len() } else { 100 }, "{} files are left", here(&world));
    }
}

fn rename_on(world: &mut World, node: usize, from: &str, to: &str) {
    let rename = |vfs: &MemVfs| vfs.rename(&path(from), &path(to), Rename::NoReplace).unwrap();
    world.edit(node, "/d", &[from, to], rename);
    world.run_for(30 * SECOND).unwrap();
}

/// NODE-24.
#[test]
#[cfg(feature = "long-tests")]
fn a_freed_directory_can_be_fetched_after_it_was_renamed() {
    for restarts in [false, true] {
        let (mut world, _) = with_film(131, 1);
        free(&mut world, 1, "films", 1);
        rename_on(&mut world, 0, "films", "movies");
        assert_eq!(holders(&world, "movies/one"), [0]);
        world.kill(0);
        world.ask(1, Request::Want { space: None, paths: vec!["movies".into()] }).unwrap().unwrap();
        if restarts {
            world.kill(1);
            world.start_after(1, SECOND);
        }
        world.start_after(0, 2 * SECOND);
        world.run_for(60 * SECOND).unwrap();
        assert_eq!(holders(&world, "movies/one"), [0, 1], "restarts: {restarts}");
    }
}

/// NODE-24.
#[test]
fn absent_files_are_renamed_only_if_their_holder_keeps_every_path() {
    let (mut world, _) = with_film(132, 1);
    free(&mut world, 0, "films", 1);
    let relocate = |world: &mut World, from: &str, to: &str| {
        world.run_for(30 * SECOND).unwrap();
        world.ask(0, Request::Relocate { space: None, from: from.into(), to: to.into() }).unwrap()
    };
    relocate(&mut world, "films", "movies").unwrap();
    world.run_for(30 * SECOND).unwrap();
    world.ask(1, Request::Skip { space: None, paths: vec!["a".into()] }).unwrap().unwrap();
    assert!(relocate(&mut world, "movies", "a/movies").is_err());
    assert_eq!(holders(&world, "movies/one"), [1]);
}

/// NODE-24.
#[test]
fn a_freed_file_stays_listed_after_its_directory_was_renamed_around_it() {
    let (mut world, _) = with_film(133, 1);
    free(&mut world, 1, "films/one", 1);
    rename_on(&mut world, 1, "films", "movies");
    let top = world.ask(1, Request::Absent { space: None, path: String::new() }).unwrap();
    assert!(
        matches!(&top, Ok(Reply::Absent(top)) if top.entries.iter().any(|it| it.name == "films")),
        "{top:?}"
    );
}

#[test]
fn a_device_that_leaves_with_the_last_copies_is_told_so() {
    let (mut world, _) = with_film(134, 1);
    free(&mut world, 0, "films", 1);
    world.run_for(300 * SECOND).unwrap();
    let left = world.ask(1, Request::Leave { space: None }).unwrap();
    assert!(matches!(&left, Ok(Reply::Done { message }) if message.contains("may lack 1 file")), "{left:?}");
}
