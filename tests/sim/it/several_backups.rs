//! Each of several backups is judged alone, and a copy of a store is not that store (NODE-126, NODE-144 to NODE-146).

use cs_proto::api::{
    Access, AttachStore, BackupReach, BackupsQuery, Call, CheckQuery, Problem, Request, Response,
    SingleBackup,
};
use cs_proto::build;
use cs_sim::scene::{file, invite, join, put};
use cs_sim::{BUCKET, DISK, StoreFault, World};

use crate::freeing::free;
use crate::keeper_faults::add_machine;
use crate::keeping::{content, keep_up_to};
use crate::stores::{Backup, MINUTE, SIZE, agree, attach, days_later, notices, save, switch_to};
use crate::succession::paper_key;
use crate::verifying::{check, check_on};

fn with_disk_and_bucket(seed: u64) -> Backup {
    let mut backup = Backup::new(seed, DISK, &[]);
    attach(&mut backup.world, 0, BUCKET, None).unwrap();
    backup.world.run_for(MINUTE).unwrap();
    backup
}

/// Returns the number of files that `status` calls lacking, and its line about one backup.
fn status(world: &mut World, node: usize, name: &str) -> (u64, SingleBackup) {
    let Ok(Response::Backups(all)) = world.call(node, Call::Backups(BackupsQuery::default())).unwrap() else {
        panic!("no list")
    };
    (all.backups[0].lacking(), all.backups[0].each.iter().find(|it| it.name == name).unwrap().clone())
}

fn attach_with(world: &mut World, address: &str, asked: AttachStore) -> Result<Response, Problem> {
    let asked = build!(AttachStore { place: world.place_of(address), ..asked });
    world.call(0, Call::AttachStore(asked.into())).unwrap()
}

#[test]
fn a_bucket_that_cannot_be_reached_fails_the_check_and_an_unplugged_disk_does_not() {
    let world = &mut with_disk_and_bucket(7601).world;
    for (address, reach) in [(DISK, BackupReach::Away), (BUCKET, BackupReach::Unusable)] {
        world.store(address).fault = StoreFault::Away;
        let safety = check(world, None, 0);
        assert_eq!((safety.not_backed_up, safety.is_backed_up()), (Some(0), address == DISK), "{safety:?}");
        assert_eq!(status(world, 0, address).1.reach, reach);
        world.store(address).fault = StoreFault::None;
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_complete_disk_does_not_hide_that_the_machines_are_behind() {
    let world = &mut Backup::new(7602, DISK, &[]).world;
    let keeper = add_machine(world);
    keep_up_to(world, keeper, 2 << 20);
    world.run_for(MINUTE).unwrap();
    assert!(check(world, None, 0).is_backed_up());
    put(world, 0, "film", &content(2, 3 << 20));
    world.run_for(5 * MINUTE).unwrap();
    let safety = check(world, None, 0);
    assert!(!safety.is_backed_up());
    assert_eq!(Vec::from_iter(safety.backups.iter().map(|it| it.lacking)), [Some(1), Some(0)]);
}

#[test]
fn another_device_shows_the_age_the_key_and_the_last_check_of_a_disk() {
    let world = &mut Backup::new(7603, DISK, &[Access::Manage]).world;
    assert!(check(world, None, CheckQuery::ALL).is_backed_up());
    world.run_for(MINUTE).unwrap();
    let (lacking, before) = status(world, 1, DISK);
    assert_eq!((lacking, before.reach, before.lacking), (0, BackupReach::Away, Some(0)));
    assert_eq!(
        (before.keys.len(), before.lacks_newest_key, before.verified_ppm),
        (1, false, CheckQuery::ALL)
    );

    world.store(DISK).fault = StoreFault::Away;
    let unplugged_ms = world.unix_ms(0);
    save(world, "later");
    paper_key(world, 0);
    world.run_for(MINUTE).unwrap();
    for node in [0, 1] {
        world.kill(node);
        world.start_after(node, MINUTE / 60);
        world.run_for(MINUTE).unwrap();
        let (_, line) = status(world, node, DISK);
        assert_eq!((line.lacking, &line.keys, line.lacks_newest_key), (None, &before.keys, true));
        assert!(line.complete_unix_ms.is_some_and(|it| it <= unplugged_ms), "{line:?}");
    }
}

#[test]
fn a_disk_is_filled_from_the_folder_and_not_by_a_download() {
    let mut backup = with_disk_and_bucket(7604);
    let world = &mut backup.world;
    world.store(DISK).fault = StoreFault::Away;
    let film = [content(2, SIZE), b"compresses ".repeat(20_000)].concat();
    put(world, 0, "film", &film);
    save(world, "small");
    world.run_for(MINUTE).unwrap();
    world.store(BUCKET).downloaded = 0;
    world.store(DISK).fault = StoreFault::None;
    world.run_for(MINUTE).unwrap();
    assert!(world.store(BUCKET).downloaded < SIZE / 3, "{}", world.store(BUCKET).downloaded);
    world.store(BUCKET).fault = StoreFault::Away;
    assert!(backup.recovered("film") == Some(film));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_check_fails_for_a_damaged_old_version_that_another_backup_has() {
    let world = &mut with_disk_and_bucket(7605).world;
    let old = Vec::from_iter(world.store(BUCKET).objects.keys().filter(|it| it.contains("/data/")).cloned());
    ["work", "a/first"].iter().for_each(|name| save(world, name));
    days_later(world, 8);
    check(world, None, CheckQuery::ALL);
    let objects = world.store(BUCKET).objects.iter_mut().filter(|(name, _)| old.contains(name));
    objects.for_each(|(_, object)| *object.bytes.last_mut().unwrap() ^= 1);
    let damaged = check(world, None, CheckQuery::ALL).checked.into_iter().filter(|it| it.damaged);
    assert_eq!(Vec::from_iter(damaged.filter_map(|it| it.name)), [BUCKET]);
    assert_eq!([DISK, BUCKET].map(|it| status(world, 0, it).1.verified_unix_ms.is_some()), [true, false]);
}

#[test]
#[cfg(feature = "long-tests")]
fn five_samples_of_a_fifth_find_damage_at_any_place() {
    for place in 1..10 {
        let world = &mut with_disk_and_bucket(7606).world;
        let largest = world.store(BUCKET).objects.values_mut().max_by_key(|it| it.bytes.len()).unwrap();
        largest.bytes[place * SIZE / 10] ^= 1;
        let finds = |_| check(world, None, CheckQuery::ALL / 5).checked.iter().any(|it| it.damaged);
        assert!((0..5).any(finds), "{place}");
    }
}

#[test]
fn the_next_check_reports_history_that_was_lost_or_damaged_although_it_is_mended() {
    let world = &mut with_disk_and_bucket(7617).world;
    let damaged = |world: &mut World| {
        let checked = check(world, None, CheckQuery::ALL).checked.into_iter();
        Vec::from_iter(checked.filter(|it| it.damaged).filter_map(|it| it.name))
    };
    for (address, is_lost) in [(DISK, true), (DISK, false), (BUCKET, true), (BUCKET, false)] {
        assert_eq!(damaged(world), [""; 0]);
        let objects = &mut world.store(address).objects;
        objects.retain(|name, _| !(is_lost && name.contains("/log/")));
        objects.iter_mut().filter(|(name, _)| name.contains("/log/")).for_each(|(_, it)| it.bytes[0] ^= 1);
        world.run_for(5 * MINUTE).unwrap();
        assert_eq!(damaged(world), [address]);
    }
}

#[test]
fn a_copy_is_refused_until_it_is_called_a_further_backup() {
    let world = &mut Backup::new(7607, BUCKET, &[]).world;
    *world.store(DISK) = world.store(BUCKET).clone();
    assert!(attach_with(world, DISK, AttachStore::default()).unwrap_err().message.contains(BUCKET));
    attach_with(world, DISK, build!(AttachStore { is_new: true })).unwrap();
    attach(world, 0, DISK, None).unwrap();
    save(world, "later");
    world.run_for(MINUTE).unwrap();
    let backups = check(world, None, 0).backups.into_iter().map(|it| (it.reach, it.lacking));
    assert_eq!(Vec::from_iter(backups), [(BackupReach::Connected, Some(0)); 2]);
}

#[test]
fn after_a_move_no_device_uses_the_original_and_the_copy_catches_up() {
    const NEW: &str = "s3://other/backup";
    let mut backup = Backup::new(7608, BUCKET, &[Access::Write]);
    let world = &mut backup.world;
    agree(world, 1).unwrap();
    *world.store(NEW) = world.store(BUCKET).clone();
    save(world, "between");
    assert!(check(world, None, CheckQuery::ALL).backups[0].verified_unix_ms.is_some());
    attach_with(world, NEW, build!(AttachStore { is_move: true })).unwrap();
    world.run_for(MINUTE).unwrap();
    assert_eq!(status(world, 0, NEW).1.verified_unix_ms, None);
    world.store(BUCKET).requests = 0;
    world.run_for(5 * MINUTE).unwrap();
    assert_eq!(world.store(BUCKET).requests, 0);
    assert!(notices(world, 1).contains(&format!("cosync attach {NEW}")), "it belongs to another person");
    backup.address = NEW;
    assert_eq!(backup.recovered("between").unwrap(), b"between");
}

#[test]
#[cfg(feature = "long-tests")]
fn a_file_is_freed_only_when_both_rotated_disks_have_it() {
    const OTHER: &str = "/other";
    let world = &mut Backup::new(7609, DISK, &[]).world;
    world.store(DISK).fault = StoreFault::Away;
    attach(world, 0, OTHER, None).unwrap();
    save(world, "film");
    world.run_for(MINUTE).unwrap();
    assert_eq!(free(world, 0, "film", 1).files, 0);
    world.store(OTHER).fault = StoreFault::Away;
    world.store(DISK).fault = StoreFault::None;
    assert!(check(world, None, 0).is_backed_up(), "right after the swap");
    world.run_for(MINUTE).unwrap();
    assert_eq!(free(world, 0, "film", 1).files, 1);
}

#[test]
fn a_lost_old_version_stays_visible_after_the_check_that_found_it() {
    let world = &mut Backup::new(7610, DISK, &[]).world;
    save(world, "work");
    assert!(check(world, None, CheckQuery::ALL).is_backed_up());
    let largest = world.store(DISK).objects.values_mut().max_by_key(|it| it.bytes.len()).unwrap();
    largest.bytes[SIZE / 2] ^= 1;
    for sample_ppm in [CheckQuery::ALL, 1, CheckQuery::ALL] {
        assert_eq!(check(world, None, sample_ppm).backups[0].lacking_example.as_deref(), Some("work"));
        world.run_for(MINUTE).unwrap();
        let (_, line) = status(world, 0, DISK);
        assert_eq!((line.has_lost_versions, line.verified_unix_ms), (true, None));
    }
}

#[test]
fn status_names_a_deletion_that_a_lock_has_withstood() {
    let world = &mut Backup::new(7611, BUCKET, &[]).world;
    attach(world, 0, BUCKET, Some(24 * 60 * MINUTE)).unwrap();
    world.run_for(MINUTE).unwrap();
    assert_eq!(notices(world, 0), "");
    let unix_ms = world.unix_ms(0);
    world.store(BUCKET).wipe(unix_ms);
    check(world, None, 0);
    assert!(notices(world, 0).contains("somebody has deleted"));
}

#[test]
fn a_backup_without_room_for_an_old_version_is_not_verified_by_another_that_has_it() {
    let world = &mut Backup::new(7612, DISK, &[]).world;
    put(world, 0, "film", &content(2, 3 << 20));
    world.run_for(MINUTE).unwrap();
    save(world, "film");
    let keeper = add_machine(world);
    keep_up_to(world, keeper, 2 << 20);
    world.run_for(5 * MINUTE).unwrap();
    let lines = check(world, None, CheckQuery::ALL).backups.into_iter();
    let lines = lines.map(|it| (it.lacking, it.lacking_versions, it.verified_unix_ms.is_some()));
    assert_eq!(Vec::from_iter(lines), [(Some(0), 1, false), (Some(0), 0, true)]);
}

#[test]
fn a_rotated_disk_does_not_owe_a_version_that_came_and_went_while_it_was_away() {
    const OTHER: &str = "/other";
    let world = &mut Backup::new(7613, DISK, &[]).world;
    world.store(DISK).fault = StoreFault::Away;
    attach(world, 0, OTHER, None).unwrap();
    put(world, 0, "film", &content(2, SIZE));
    world.run_for(MINUTE).unwrap();
    save(world, "film");
    world.store(OTHER).fault = StoreFault::Away;
    world.store(DISK).fault = StoreFault::None;
    world.run_for(MINUTE).unwrap();
    assert_eq!(check(world, None, CheckQuery::ALL).old_versions_lacking, 1);
    let (_, line) = status(world, 0, DISK);
    assert_eq!((line.verified_unix_ms.is_some(), line.verified_without), (true, 1));
}

#[test]
fn a_purge_takes_only_its_own_file_from_a_rotated_disk() {
    const OTHER: &str = "/other";
    let mut backup = Backup::new(7614, DISK, &[]);
    let world = &mut backup.world;
    attach(world, 0, OTHER, None).unwrap();
    world.run_for(MINUTE).unwrap();
    put(world, 0, "secret", &content(2, SIZE));
    save(world, "freed");
    assert_eq!(free(world, 0, "freed", 1).files, 1);
    let stored =
        |world: &mut World| world.store(DISK).objects.values().map(|it| it.bytes.len()).sum::<usize>();
    let before = stored(world);
    world.store(DISK).fault = StoreFault::Away;
    check(world, None, 0);
    world.ask(0, Request::Purge { space: None, path: "secret".into() }).unwrap().unwrap();
    world.run_for(MINUTE).unwrap();
    world.store(OTHER).fault = StoreFault::Away;
    world.store(DISK).fault = StoreFault::None;
    check(world, None, 0);
    world.run_for(2 * MINUTE).unwrap();
    assert!(stored(world) < before - SIZE / 2);
    assert_eq!(backup.recovered("freed").unwrap(), b"freed");
}

#[test]
fn a_device_that_never_saw_a_lost_version_in_the_backup_fails_its_check_too() {
    let world = &mut Backup::new(7615, BUCKET, &[]).world;
    save(world, "work");
    assert!(check(world, None, CheckQuery::ALL).is_backed_up());
    world.store(BUCKET).objects.retain(|_, object| object.bytes.len() < SIZE);
    assert_eq!(check(world, None, CheckQuery::ALL).backups[0].lacking_versions, 1);
    let later = add_machine(world);
    let ticket = invite(world, 0, Access::Manage).invitation;
    world.ask(later, join(ticket)).unwrap().unwrap();
    world.run_for(MINUTE).unwrap();
    agree(world, later).unwrap();
    world.run_for(MINUTE).unwrap();
    assert_eq!(check_on(world, later, None, CheckQuery::ALL).backups[0].lacking_versions, 1);
    world.run_for(MINUTE).unwrap();
    assert!(status(world, 0, BUCKET).1.has_lost_versions);
}

#[test]
fn a_device_that_reads_only_the_bucket_learns_of_its_move() {
    const NEW: &str = "s3://other/backup";
    let world = &mut Backup::new(7616, BUCKET, &[Access::Write]).world;
    agree(world, 1).unwrap();
    world.kill(1);
    *world.store(NEW) = world.store(BUCKET).clone();
    attach_with(world, NEW, build!(AttachStore { is_move: true })).unwrap();
    save(world, "later");
    switch_to(world, 1);
    assert!(notices(world, 1).contains(&format!("cosync attach {NEW}")));
    attach(world, 1, NEW, None).unwrap();
    world.run_for(MINUTE).unwrap();
    assert_eq!(file(world, 1, "later").unwrap(), b"later");
}
