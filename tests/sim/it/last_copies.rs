//! `safe` and `leave --delete-files` count only copies that exist (NODE-26, NODE-38). A join
//! replaces only what the user chose.

use std::time::Duration;

use cs_proto::api::{Access, Ours, Reply, Request};
use cs_sim::World;
use cs_sim::scene::{file, invite, path, put, world_of};
use cs_store::Disk;

use crate::keeper_swarms::objects;
use crate::keeping::{content, safety, world_with};
use crate::set_back::join_with;

const WHILE: Duration = Duration::from_secs(20);

/// Returns whether the device has left.
fn leaves(world: &mut World, node: usize) -> bool {
    let answer = world.ask(node, Request::LeaveEmpty { space: None }).unwrap();
    world.run_for(WHILE).unwrap();
    matches!(answer, Ok(Reply::Freed(freed)) if freed.is_safe())
}

fn remove(world: &mut World, node: usize, name: &str) {
    world.edit(node, "/d", &[name], |vfs| vfs.remove_all(&path(name)));
}

#[test]
fn a_device_that_is_away_does_not_count_for_one_that_leaves() {
    let (mut world, _) = world_of(1, &[Access::Write, Access::Write]);
    world.ask(0, Request::Free { space: None, paths: vec!["a".into()], copies: 1 }).unwrap().unwrap();
    world.kill(2);
    world.run_for(4 * WHILE).unwrap();
    assert!(!leaves(&mut world, 1));
    assert!(file(&world, 1, "a/first").is_some());
}

#[test]
fn a_file_that_was_freed_is_reported_when_its_last_holder_is_revoked() {
    let (mut world, _) = world_of(1, &[Access::Write]);
    world.ask(0, Request::Free { space: None, paths: vec!["a".into()], copies: 1 }).unwrap().unwrap();
    world.kill(1);
    world.run_for(4 * WHILE).unwrap();
    assert_eq!(world.spaces(0)[0].problems, []);
    world.ask(0, Request::Revoke { space: None, node: world.id(1).to_string() }).unwrap().unwrap();
    let problems = world.spaces(0).remove(0).problems;
    assert!(problems.iter().any(|it| it.why.starts_with("At least 1 file is on no device")), "{problems:?}");
    let Some(Ok(Reply::Safe(safety))) = world.ask_now(0, Request::Safe { space: None, path: None }) else {
        panic!("no answer")
    };
    assert_eq!((safety.only_here, safety.unaccounted, safety.is_safe()), (0, 1, false));
}

#[test]
fn a_reader_that_has_just_removed_a_file_does_not_count_for_a_device_that_leaves() {
    let (mut world, _) = world_of(2, &[Access::Write, Access::Read]);
    world.kill(0);
    put(&mut world, 1, "film", &content(1, 9_000));
    world.run_for(4 * WHILE).unwrap();
    remove(&mut world, 2, "film");
    assert!(!leaves(&mut world, 1));
    assert!(file(&world, 1, "film").is_some());
}

#[test]
#[cfg(feature = "long-tests")]
fn keepers_count_for_a_device_that_leaves_only_if_they_still_have_its_files() {
    for is_emptied in [false, true] {
        let mut world = world_with(3, 1);
        world.run_for(WHILE).unwrap();
        world.kill(0);
        let film = content(1, 300_000);
        put(&mut world, 1, "film", &film);
        world.run_for(6 * WHILE).unwrap();
        world.kill(2);
        world.run_for(4 * WHILE).unwrap();
        assert!(!leaves(&mut world, 1));
        if is_emptied {
            world.vaults(2).iter().flat_map(objects).for_each(|(disk, name)| disk.remove(&name).unwrap());
        }
        world.start_after(2, Duration::ZERO);
        world.run_for(WHILE).unwrap();
        assert!(leaves(&mut world, 1));
        world.start_after(0, Duration::ZERO);
        world.run_for(WHILE).unwrap();
        assert!(file(&world, 0, "film") == Some(film));
    }
}

#[test]
fn a_file_that_a_reader_changed_is_not_safe_until_it_reverts() {
    let (mut world, _) = world_of(4, &[Access::Read]);
    put(&mut world, 1, "notes", b"a file of its own does no harm");
    world.run_for(WHILE).unwrap();
    assert!(safety(&mut world, None).is_safe());
    put(&mut world, 1, "a/first", b"overwritten");
    world.run_for(WHILE).unwrap();
    assert_eq!(safety(&mut world, None).only_here, 1);
    world.ask(1, Request::Revert { space: None, path: "a".into() }).unwrap().unwrap();
    world.run_for(WHILE).unwrap();
    assert!(safety(&mut world, None).is_safe());
}

#[test]
fn nothing_is_safe_while_one_of_two_folders_cannot_be_used() {
    for node in 0..2 {
        let (mut world, _) = world_of(5, &[Access::Write]);
        put(&mut world, node, ".cosync/folder", b"another folder");
        put(&mut world, node, "new", b"nobody sees this");
        world.run_for(WHILE).unwrap();
        assert!(!safety(&mut world, None).is_safe(), "folder {node}");
    }
}

#[test]
fn held_deletions_and_invalid_edits_of_documents_are_not_safe() {
    let (mut world, space) = world_of(6, &[Access::Write]);
    assert!(world.put_key(0, &space, "list.json", "milk"));
    (0..10).for_each(|n| put(&mut world, 0, &format!("b/{n}"), &[n]));
    world.run_for(WHILE).unwrap();
    put(&mut world, 0, "list.json", b"{ not JSON");
    remove(&mut world, 1, "b");
    world.run_for(WHILE).unwrap();
    assert_eq!(safety(&mut world, None).only_here, 11);
}

#[test]
fn the_choice_at_a_join_also_holds_for_files_of_documents() {
    for (ours, key) in [(Ours::Theirs, "milk"), (Ours::Mine, "tea")] {
        for first in [ours, Ours::Ask] {
            let (mut world, space) = world_of(7, &[]);
            assert!(world.put_key(0, &space, "list.json", "milk"));
            let joins = world.add_machine();
            world.run_for(WHILE).unwrap();
            put(&mut world, joins, "list.json", br#"{"tea": 1}"#);
            join_with(&mut world, joins, first);
            world.run_for(WHILE).unwrap();
            world.ask(joins, Request::SettleComparison { space: None, ours }).unwrap().unwrap();
            world.run_for(WHILE).unwrap();
            for node in [0, joins] {
                let value: serde_json::Value =
                    serde_json::from_slice(&file(&world, node, "list.json").unwrap()).unwrap();
                assert_eq!(value.as_object().unwrap().keys().collect::<Vec<_>>(), [key], "{first:?}");
            }
        }
    }
}

#[test]
fn ignored_files_are_not_shared_by_a_device_that_only_lists_or_frees_or_leaves() {
    let (mut world, _) = world_of(8, &[]);
    world.add_machine();
    world.run_for(WHILE).unwrap();
    let (ticket, only) = (invite(&mut world, 0, Access::Write).invitation, Vec::new());
    let join = Request::JoinWith {
        ticket,
        folder: "/d".into(),
        limit_s: None,
        ours: Ours::Keep,
        only,
        listed: true,
    };
    world.ask(1, join).unwrap().unwrap();
    world.run_for(WHILE).unwrap();
    put(&mut world, 0, ".cosyncignore", b"*.key\n");
    world.run_for(WHILE).unwrap();
    let operations = world.spaces(0)[0].operations;
    put(&mut world, 1, "a/secret.key", b"private");
    world
        .ask(1, Request::Free { space: None, paths: vec![".cosyncignore".into()], copies: 1 })
        .unwrap()
        .unwrap();
    put(&mut world, 1, "a/other.key", b"private");
    world.run_for(WHILE).unwrap();
    world.ask(1, Request::LeaveEmpty { space: None }).unwrap().unwrap();
    put(&mut world, 1, "a/last.key", b"private");
    world.run_for(WHILE).unwrap();
    assert!(world.spaces(1).is_empty());
    assert_eq!(world.spaces(0)[0].operations, operations);
}

#[test]
fn content_on_no_device_is_reported_also_if_the_devices_that_are_left_keep_only_parts() {
    let (mut world, _) = world_of(135, &[Access::Write, Access::Write]);
    for node in [0, 1] {
        let free = Request::Free { space: None, paths: vec!["a/first".into()], copies: 1 };
        world.ask(node, free).unwrap().unwrap();
        world.run_for(2 * WHILE).unwrap();
    }
    world.ask(0, Request::Revoke { space: None, node: world.id(2).to_string() }).unwrap().unwrap();
    world.run_for(3 * WHILE).unwrap();
    assert!(crate::healing::finding(&mut world, 0, "At least 1 file is on no device").is_some());
}

#[test]
#[cfg(feature = "long-tests")]
fn files_stay_safe_while_a_paper_key_is_made() {
    let mut world = world_with(3, 1);
    put(&mut world, 0, "film", &content(1, 9_000));
    world.run_for(4 * WHILE).unwrap();
    world.ask_now(0, Request::RecoveryKey).unwrap().unwrap();
    for _ in 0..500 {
        assert!(safety(&mut world, None).is_safe());
        world.run_for(Duration::from_millis(10)).unwrap();
    }
}

#[test]
fn a_synced_file_that_is_ignored_and_then_changed_is_no_copy() {
    let (mut world, _) = world_of(136, &[Access::Write]);
    ["photos/june", "plan", "same"].iter().for_each(|name| put(&mut world, 0, name, name.as_bytes()));
    world.run_for(WHILE).unwrap();
    let is_safe = |world: &mut World| {
        world.run_for(WHILE).unwrap();
        matches!(world.ask_now(0, Request::Safe { space: None, path: None }), Some(Ok(Reply::Safe(it))) if it.is_safe())
    };
    for name in ["photos/june", "plan"] {
        put(&mut world, 1, ".cosync/ignore", b"/photos/\n/plan\n/same\n");
        assert!(is_safe(&mut world));
        if name == "plan" {
            put(&mut world, 1, name, b"edited")
        } else {
            remove(&mut world, 1, name)
        }
        assert!(!is_safe(&mut world), "{name}");
        put(&mut world, 1, ".cosync/ignore", b"");
        assert!(is_safe(&mut world), "{name}");
        world.run_for(2 * WHILE).unwrap();
    }
    assert_eq!((file(&world, 0, "plan").unwrap(), world.spaces(0)[0].conflicts), (b"edited".into(), 0));
    assert_eq!(file(&world, 1, "photos/june").unwrap(), b"photos/june");
}

#[test]
fn a_driver_with_the_first_messages_counts_no_changed_ignored_file_as_a_copy() {
    let mut world = crate::drivers::pair(137, true);
    put(&mut world, 0, "plan", b"first");
    for (name, bytes, is_safe) in [(".cosync/ignore", &b"/plan\n"[..], true), ("plan", b"edited", false)] {
        world.run_for(WHILE).unwrap();
        put(&mut world, 1, name, bytes);
        world.run_for(WHILE).unwrap();
        let answer = world.ask_now(0, Request::Safe { space: None, path: None });
        assert!(matches!(answer, Some(Ok(Reply::Safe(it))) if it.is_safe() == is_safe), "{name}");
    }
}
