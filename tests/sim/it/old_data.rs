//! Old data that looks new: files that only got another time, and backups that were copied over the
//! folder.

use std::time::Duration;

use cs_folder::{Vfs, VfsFile};
use cs_proto::api::{Access, Reply, Request};
use cs_sim::World;
use cs_sim::scene::{conflicts, file, path, put, world_of};

use crate::set_back::settled;

const SECOND: Duration = Duration::from_secs(1);

/// Writes a file, and gives it a modification time in seconds since 1970.
fn put_dated(world: &mut World, node: usize, name: &str, bytes: &[u8], time_s: i64) {
    world.edit(node, "/d", &[name], |vfs| {
        assert!(vfs.put(&path(name), bytes));
        vfs.open_or_create(&path(name)).unwrap().set_meta(0o644, time_s * 1_000_000_000).unwrap();
    });
}

#[test]
fn a_new_time_alone_undoes_no_edit_and_no_deletion() {
    for is_off in [true, false] {
        let (mut world, _) = world_of(73, &[Access::Write]);
        for name in ["edited", "deleted"] {
            put_dated(&mut world, 0, name, b"old\0", 1_000);
        }
        settled(&mut world);
        world.partition(|node| node == 1);
        put(&mut world, 0, "edited", b"new\0");
        world.edit(0, "/d", &["deleted"], |vfs| vfs.remove_all(&path("deleted")));
        world.run_for(5 * SECOND).unwrap();
        if is_off {
            world.kill(1);
            world.start_after(1, SECOND);
            world.run_for(5 * SECOND).unwrap();
        }
        for name in ["edited", "deleted"] {
            put_dated(&mut world, 1, name, b"old\0", 2_000);
        }
        world.run_for(5 * SECOND).unwrap();
        settled(&mut world);
        world.run_for(40 * SECOND).unwrap();
        for node in 0..2 {
            assert_eq!(file(&world, node, "edited").unwrap(), b"new\0", "{is_off}");
            // If the device had already signed the new modification time, that counts as an edit.
            // An edit survives a deletion.
            assert_eq!(file(&world, node, "deleted").is_none(), is_off);
            assert!(conflicts(&mut world, node).is_empty());
        }
    }
}

#[test]
fn a_backup_that_is_copied_over_the_folder_is_named() {
    let (mut world, _) = world_of(74, &[Access::Write]);
    let mut write = |names: &[&str], bytes: &[u8], time_s| {
        names.iter().for_each(|name| put_dated(&mut world, 0, name, bytes, time_s));
        world.run_for(10 * SECOND).unwrap();
        world.spaces(0).remove(0).problems
    };
    write(&["x", "y"], b"first", 1_000);
    write(&["x", "y"], b"second", 2_000);
    assert!(write(&["x"], b"first", 1_000).is_empty(), "one file may be meant");
    assert!(write(&["y"], b"first", 1_000)[0].why.contains("copied into the folder: x, y."));
    assert!(write(&["x", "y"], b"third", 3_000).is_empty());
}

/// The machine was copied after the draft was signed, and before its folder learned of that.
#[test]
fn a_file_that_the_folder_knows_only_as_a_draft_is_protected() {
    let mut world = crate::drivers::pair(76, true);
    world.partition(|node| node == 1);
    world.kill(1);
    world.start_after(1, SECOND);
    world.run_for(5 * SECOND).unwrap();
    put(&mut world, 1, "f", b"a draft");
    world.run_for(60 * SECOND).unwrap();
    let with_draft = world.back_up(1);
    settled(&mut world);
    world.run_for(10 * SECOND).unwrap();
    assert_eq!(world.protected(1), 0);
    let signed = world.disk(1).crash(0);
    world.set_back(1, &with_draft, true);
    world.put_back(1, signed);
    world.start_after(1, SECOND);
    world.run_for(10 * SECOND).unwrap();
    assert_eq!(world.protected(1), 1);
}

/// A backup of a running node may copy its store earlier than the index of its folder.
#[test]
fn the_file_of_a_document_follows_it_although_the_store_does_not_know_that_text() {
    for is_deleted in [false, true] {
        let (mut world, space) = world_of(77, &[Access::Write]);
        assert!(world.put_key(0, &space, "todo.json", "first"));
        settled(&mut world);
        let store = world.disk(1).crash(0);
        assert!(world.put_key(0, &space, "todo.json", "second"));
        settled(&mut world);
        world.run_for(10 * SECOND).unwrap();
        world.kill(1);
        world.put_back(1, store);
        world.forgive(1);
        if is_deleted {
            world.edit(0, "/d", &["todo.json"], |vfs| vfs.remove_all(&path("todo.json")));
            // Its keys need not survive.
            world.forgive(0);
        } else {
            assert!(world.put_key(0, &space, "todo.json", "third"));
        }
        settled(&mut world);
        assert_eq!(file(&world, 1, "todo.json").is_none(), is_deleted);
    }
}

/// The folder knows such a version by two IDs, its own and that of the deletion.
#[test]
#[cfg(feature = "long-tests")]
fn an_old_version_that_won_against_a_deletion_is_listed_after_its_operation_is_lost() {
    let log = |world: &mut World| -> Vec<String> {
        let request = Request::Log { space: None, path: Some("a/first".into()), limit: 100 };
        let Ok(Ok(Reply::Log { entries })) = world.ask(1, request) else { panic!("no log") };
        entries.into_iter().map(|entry| entry.content).collect()
    };
    for seed in 80..88 {
        let (mut world, _) = world_of(seed, &[Access::Write]);
        let before_all = world.back_up(1);
        world.partition(|node| node == 0);
        world.edit(0, "/d", &["a/first"], |vfs| vfs.remove_all(&path("a/first")));
        put(&mut world, 1, "a/first", b"wins");
        world.run_for(5 * SECOND).unwrap();
        let (with_deletion, content) = (world.back_up(0), log(&mut world).remove(0));
        settled(&mut world);
        put(&mut world, 0, "a/first", b"later");
        settled(&mut world);
        world.set_back(1, &before_all, false);
        world.set_back(0, &with_deletion, true);
        if seed % 2 == 0 {
            // The device first learns of the deletion, and reads its old versions at the next start.
            settled(&mut world);
            world.kill(1);
        }
        settled(&mut world);
        assert!(log(&mut world).contains(&content), "seed {seed}");
    }
}
