//! A salvage never harms a file.

use std::time::Duration;

use cs_folder::Vfs;
use cs_proto::api::{Access, Request};
use cs_sim::World;
use cs_sim::scene::{file, invite, join, path, put, world_of};

const LOG: &str = "log-00000000";
const REST: Duration = Duration::from_secs(30);

#[test]
fn no_file_goes_back_if_the_damage_hits_the_admission_of_a_device() {
    for eighth in 1..8 {
        let (mut world, _) = world_of(1, &[]);
        let other = world.add_machine();
        put(&mut world, 0, "edited", b"one");
        put(&mut world, 0, "deleted", b"two");
        world.run_for(REST).unwrap();
        let disk = world.disk(0);
        let end = || disk.content(LOG).unwrap().iter().rposition(|byte| *byte != 0).unwrap() as u64;
        let before = end();
        let invited = invite(&mut world, 0, Access::Write);
        world.ask(other, join(invited.invitation)).unwrap().unwrap();
        world.run_for(REST).unwrap();
        let damaged = before + (end() - before) * eighth / 8;

        world.kill(other);
        put(&mut world, 0, "edited", b"three");
        world.edit(0, "/d", &["deleted"], |vfs| vfs.remove_all(&path("deleted")));
        world.run_for(REST).unwrap();
        let files = world.directory(0, "/d").unwrap().contents();
        world.restart_with_salvage(0);
        assert!(disk.flip_bit(LOG, 8 * damaged));
        world.run_for(4 * REST).unwrap();
        assert_eq!(world.directory(0, "/d").unwrap().contents(), files, "{eighth}");
    }
}

#[test]
fn a_file_stays_deleted_if_the_log_has_lost_that() {
    assert_stays_deleted("deleted", remove);
}

#[test]
fn so_does_one_that_a_command_has_deleted() {
    assert_stays_deleted("deleted", |world| {
        world.ask(0, Request::Delete { space: None, paths: vec!["deleted".into()] }).unwrap().unwrap();
    });
}

#[test]
fn so_does_a_repository() {
    assert_stays_deleted("deleted/.git/HEAD", remove);
}

fn remove(world: &mut World) {
    world.edit(0, "/d", &["deleted"], |vfs| vfs.remove_all(&path("deleted")));
}

/// Damages a part of the records of a deletion, or all of them.
fn assert_stays_deleted(name: &str, delete: fn(&mut World)) {
    for (eighth, author) in (0..8).flat_map(|eighth| [(eighth, 0), (eighth, 1)]) {
        let (mut world, _) = world_of(1, &[Access::Write]);
        put(&mut world, author, name, b"ref: refs/heads/main\n");
        world.run_for(REST).unwrap();
        world.kill(1);
        world.run_for(REST).unwrap();
        let disk = world.disk(0);
        let end = || disk.content(LOG).unwrap().iter().rposition(|byte| *byte != 0).unwrap() as u64;
        let before = end();
        delete(&mut world);
        world.run_for(REST).unwrap();
        let damaged = match eighth {
            0 => Vec::from_iter((before..end()).step_by(16).skip(1)),
            _ => vec![before + (end() - before) * eighth / 8],
        };
        put(&mut world, 0, "later", b"follows the damage in the log");
        world.run_for(REST).unwrap();

        world.restart_with_salvage(0);
        assert!(damaged.iter().all(|at| disk.flip_bit(LOG, 8 * at)));
        world.start_after(1, REST);
        world.run_for(4 * REST).unwrap();
        let is_there = |node| world.directory(node, "/d").unwrap().stat(&path("deleted")).is_ok();
        assert_eq!([0, 1].map(is_there), [false, false], "{eighth} {author}");
        assert!(file(&world, 1, "later").is_some());
    }
}

#[test]
fn a_document_syncs_again_after_all_logs_have_lost_one_of_its_changes() {
    for (eighth, others) in (1..8).flat_map(|eighth| [(eighth, 0), (eighth, 1)]) {
        let (mut world, space) = world_of(1, &[Access::Write][..others]);
        assert!(world.put_key(0, &space, "doc", "first"));
        world.run_for(REST).unwrap();
        (1..=others).for_each(|other| world.kill(other));
        let disk = world.disk(0);
        let end = || disk.content(LOG).unwrap().iter().rposition(|byte| *byte != 0).unwrap() as u64;
        let before = end();
        assert!(world.put_key(0, &space, "doc", "second"));
        world.run_for(REST).unwrap();
        let damaged = before + (end() - before) * eighth / 8;
        assert!(world.put_key(0, &space, "doc", "third"));
        world.run_for(REST).unwrap();
        let changed = String::from_utf8(file(&world, 0, "doc").unwrap()).unwrap().replacen(": 0", ": 7", 1);
        put(&mut world, 0, "doc", changed.as_bytes());
        world.run_for(REST).unwrap();

        world.restart_with_salvage(0);
        assert!(disk.flip_bit(LOG, 8 * damaged));
        (1..=others).for_each(|other| world.start_after(other, REST));
        world.run_for(4 * REST).unwrap();
        assert!(world.put_key(0, &space, "doc", "fourth"), "{eighth} {others}");
        world.run_for(REST).unwrap();
        let text = String::from_utf8(file(&world, others, "doc").unwrap()).unwrap();
        let keys = ["first\": 7", "second", "third", "fourth"];
        assert!(keys.iter().all(|key| text.contains(key)), "{eighth} {others}: {text}");
    }
}

#[test]
fn the_file_of_a_document_keeps_and_shares_the_changes_that_the_log_has_lost() {
    for (eighth, is_new) in (1..8).flat_map(|eighth| [(eighth, false), (eighth, true)]) {
        let (mut world, space) = world_of(1, &[Access::Write]);
        assert!(is_new || world.put_key(0, &space, "doc", "first"));
        world.run_for(REST).unwrap();
        world.kill(1);
        let disk = world.disk(0);
        let end = || disk.content(LOG).unwrap().iter().rposition(|byte| *byte != 0).unwrap() as u64;
        let before = end();
        assert!(world.put_key(0, &space, "doc", "second"));
        world.run_for(REST).unwrap();
        let damaged = before + (end() - before) * eighth / 8;
        put(&mut world, 0, "later", b"follows the damage in the log");
        world.run_for(REST).unwrap();

        let text = file(&world, 0, "doc");
        world.restart_with_salvage(0);
        assert!(disk.flip_bit(LOG, 8 * damaged));
        world.start_after(1, REST);
        world.run_for(4 * REST).unwrap();
        assert_eq!(
            [file(&world, 0, "doc"), file(&world, 1, "doc")],
            [text.clone(), text],
            "{eighth} {is_new}"
        );
    }
}
