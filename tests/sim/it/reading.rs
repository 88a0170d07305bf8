//! The disk and the paper key give the data back (NODE-122, NODE-126, NODE-127).

use std::time::Duration;

use cs_proto::api::{Access, Call, CheckQuery, Reply, Request, Safety};
use cs_proto::ticket::{PaperKey, RecoveryKey};
use cs_sim::World;
use cs_sim::scene::{file, put, world_of};
use cs_store::{Disk, MemDisk};

use crate::keeper_faults::add_machine;
use crate::keeping::{content, keep, keep_up_to, safety, until_kept};
use crate::verifying::check;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const YEAR_MS: i64 = 365 * 24 * 3600 * 1000;

/// Returns a world in which keepers have the file `f` of device 0, and the key.
pub(crate) fn backed_up(seed: u64, keepers: usize) -> (World, String) {
    let (mut world, _) = world_of(seed, &[]);
    for _ in 0..keepers {
        let keeper = add_machine(&mut world);
        keep(&mut world, keeper);
    }
    let Ok(Reply::RecoveryKey { key, .. }) = world.ask(0, Request::RecoveryKey).unwrap() else {
        panic!("no key")
    };
    write(&mut world, "f", b"words");
    (world, key)
}

pub(crate) fn write(world: &mut World, name: &str, bytes: &[u8]) {
    put(world, 0, name, bytes);
    world.run_for(MINUTE).unwrap();
    until_kept(world, name);
}

/// Returns the newest content of a file, or that of a version.
pub(crate) fn cat(world: &mut World, node: usize, path: &str, version: Option<String>) -> Option<Vec<u8>> {
    match world.ask(node, Request::Content { space: None, path: path.into(), version }).unwrap() {
        Ok(Reply::Content(content)) => content.bytes(),
        _ => None,
    }
}

fn read(world: &mut World, node: usize, key: &str, disks: &[usize]) -> Option<Vec<u8>> {
    world.read_backup(node, key, disks, |world| Ok(cat(world, node, "f", None))).unwrap().ok().flatten()
}

fn secret_of(key: &str) -> String {
    PaperKey::of(&key.parse::<RecoveryKey>().unwrap().secret).unwrap().to_string()
}

fn files_of(disk: &MemDisk) -> Vec<(String, Option<Vec<u8>>)> {
    disk.names().unwrap().into_iter().map(|name| (name.clone(), disk.content(&name))).collect()
}

#[test]
fn a_reader_changes_nothing_on_a_keeper_whatever_its_clock_says() {
    let (mut world, key) = backed_up(1, 1);
    world.kill(0);
    let node = add_machine(&mut world);
    let state = |world: &mut World| (world.spaces(1)[0].operations, files_of(&world.vaults(1)[0]));
    let before = state(&mut world);
    for years in [-20, 0, 20] {
        world.skew_clock(node, years * YEAR_MS);
        assert_eq!(read(&mut world, node, &key, &[]).as_deref(), Some(&b"words"[..]), "{years}");
    }
    assert!(state(&mut world) == before);
}

#[test]
fn the_secret_and_a_disk_are_enough_also_after_the_key_was_revoked() {
    let (mut world, key) = backed_up(2, 1);
    let revoked = key.parse::<RecoveryKey>().unwrap().secret.node_id().to_string();
    world.ask(0, Request::Revoke { space: None, node: revoked }).unwrap().unwrap();
    world.run_for(MINUTE).unwrap();
    world.kill(0);
    let node = add_machine(&mut world);
    assert_eq!(read(&mut world, node, &key, &[]), None, "a keeper that runs refuses it");
    world.kill(1);
    assert_eq!(read(&mut world, node, &secret_of(&key), &[1]).as_deref(), Some(&b"words"[..]));
}

#[test]
#[cfg(feature = "long-tests")]
fn no_damaged_file_on_a_disk_passes_a_check_that_a_reader_would_fail() {
    let names = backed_up(3, 1).0.vaults(1)[0].names().unwrap();
    for name in &names {
        let (mut world, key) = backed_up(3, 1);
        let Some(bits) = world.vaults(1)[0].length(name).unwrap().filter(|it| *it > 0).map(|it| it * 8)
        else {
            continue;
        };
        assert!(world.vaults(1)[0].flip_bit(name, bits / 2));
        let node = add_machine(&mut world);
        world.partition(|it| it == node);
        let is_readable = read(&mut world, node, &key, &[1]).is_some();
        assert!(is_readable || name.ends_with("00"), "only shards are stored once, and not {name}");
        assert!(is_readable || check(&mut world, None, CheckQuery::ALL).checked[0].damaged, "{name}");
        check(&mut world, None, CheckQuery::ALL);
        world.run_for(10 * MINUTE).unwrap();
        assert!(!check(&mut world, None, CheckQuery::ALL).checked[0].damaged, "{name} is not repaired");
        assert!(read(&mut world, node, &key, &[1]).is_some(), "{name}");
    }
    assert_eq!(
        names.iter().filter(|it| it.ends_with("fe")).count(),
        2 + names.iter().filter(|it| it.ends_with("ff")).count()
    );
}

#[test]
#[cfg(feature = "long-tests")]
fn a_key_works_again_after_it_was_used_at_two_keepers_that_were_apart() {
    let (mut world, key) = backed_up(4, 2);
    let space = world.spaces(0)[0].id.clone();
    world.destroy(0);
    for (number, away) in [&[2][..], &[1], &[], &[]].into_iter().enumerate() {
        away.iter().for_each(|keeper| world.kill(*keeper));
        let node = add_machine(&mut world);
        let work = Some(b"work".to_vec());
        if number == 2 {
            let read = world.read_backup(node, &key, &[], |world| Ok(cat(world, node, "of0", None)));
            assert_eq!(read.unwrap().unwrap(), work, "the grant of its author is void");
        }
        let recover =
            Request::Recover { key: key.clone(), space: space.clone(), folder: "/d".into(), limit_s: None };
        world.ask(node, recover).unwrap().unwrap();
        world.run_for(2 * MINUTE).unwrap();
        assert_eq!(file(&world, node, "f").as_deref(), Some(&b"words"[..]), "without {away:?}");
        assert!(number < 2 || ["of0", "of1"].iter().all(|name| file(&world, node, name) == work), "{number}");
        put(&mut world, node, &format!("of{number}"), b"work");
        world.run_for(MINUTE).unwrap();
        world.destroy(node);
        (1..3).for_each(|keeper| world.kill(keeper));
        (1..3)
            .filter(|keeper| away != [2] || *keeper == 2)
            .for_each(|keeper| world.start_after(keeper, SECOND));
        world.run_for(5 * MINUTE).unwrap();
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_second_copy_is_no_backup_and_a_full_keeper_is_a_problem() {
    let (mut world, _) = world_of(5, &[cs_proto::api::Access::Write]);
    let verdicts = |safety: Safety| (safety.is_safe(), safety.not_backed_up);
    put(&mut world, 0, "f", b"words");
    world.run_for(MINUTE).unwrap();
    assert_eq!(verdicts(safety(&mut world, None)), (true, None));
    let keeper = add_machine(&mut world);
    keep_up_to(&mut world, keeper, 2 << 20);
    world.run_for(MINUTE).unwrap();
    assert_eq!(verdicts(safety(&mut world, Some("f"))), (true, Some(1)), "there is no paper key");
    world.ask(0, Request::RecoveryKey).unwrap().unwrap();
    world.run_for(MINUTE).unwrap();
    assert_eq!(verdicts(safety(&mut world, None)), (true, Some(0)));
    assert_eq!(world.spaces(0)[0].problems, []);
    put(&mut world, 0, "film", &content(1, 3 << 20));
    world.run_for(5 * MINUTE).unwrap();
    assert_eq!(verdicts(safety(&mut world, None)), (true, Some(1)));
    assert!(world.spaces(0)[0].problems.iter().any(|it| it.why.contains("full")));
    let Some(Ok(cs_proto::api::Response::Backups(listed))) =
        world.call_now(0, Call::Backups(Default::default()))
    else {
        panic!("no list")
    };
    assert_eq!(listed.backups[0].not_backed_up, Some(1));
}

#[test]
#[cfg(feature = "long-tests")]
fn both_sides_of_a_database_in_conflict_count_as_backed_up_on_both_devices() {
    let (mut world, _) = world_of(6, &[Access::Write]);
    let keeper = add_machine(&mut world);
    keep(&mut world, keeper);
    world.ask(0, Request::RecoveryKey).unwrap().unwrap();
    let database = |rows: usize| format!("SQLite format 3\0{rows:<496}").into_bytes();
    write(&mut world, "d.db", &database(9));
    world.partition(|node| node == 1);
    (0..2).for_each(|node| put(&mut world, node, "d.db", &database(node)));
    world.run_for(MINUTE).unwrap();
    world.heal();
    world.run_for(5 * MINUTE).unwrap();
    for node in 0..2 {
        let Ok(Reply::Safe(safety)) = world.ask(node, Request::Safe { space: None, path: None }).unwrap()
        else {
            panic!("no report")
        };
        assert_eq!((world.spaces(node)[0].conflicts, safety.not_backed_up), (1, Some(0)), "n{node}");
    }
}
