//! One device overwrites many files, and the versions before that stay (NODE-64).

use std::time::Duration;

use cs_engine::Event;
use cs_folder::{Vfs, count_old_files};
use cs_proto::api::{
    Access, Call, MassOverwrite, Obstacle, OverwritesQuery, PastQuery, PastSelection, Request, Response,
};
use cs_proto::build;
use cs_sim::scene::{file, join_all, path, put};
use cs_sim::{Weather, World};

use crate::keeping::content;
use crate::renaming::rename_at_once;

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3600);
const DAY_MS: i64 = 24 * 3600 * 1000;
const FILES: usize = 12;
const BYTES: usize = 20_000;

/// Returns content that does not shrink, with a stamp for the check of removals.
fn bytes(round: usize, n: usize) -> Vec<u8> {
    [format!("stamp {round} {n}\n").into_bytes(), content((round * FILES + n) as u8, BYTES)].concat()
}

fn write(world: &mut World, round: usize, files: usize, pause: Duration) {
    for n in 0..files {
        put(world, 0, &format!("f{n}"), &bytes(round, n));
        world.run_for(pause).unwrap();
    }
    world.run_for(5 * SECOND).unwrap();
}

/// Returns two devices with the files of round 0. They may have no room for old versions.
fn pair(seed: u64, has_room: bool) -> World {
    let mut world = World::new(seed, 2, Weather::default());
    if !has_room {
        world.evict_at_once();
    }
    join_all(&mut world, &[Access::Write]);
    write(&mut world, 0, FILES, Duration::ZERO);
    world
}

fn ask(world: &mut World, node: usize, accept: bool) -> Vec<MassOverwrite> {
    match world.call_now(node, Call::Overwrites(build!(OverwritesQuery { accept }))) {
        Some(Ok(Response::Overwrites(listed))) => listed.overwrites,
        answer => panic!("{answer:?}"),
    }
}

/// Returns how many files of the second device have the content of a round.
fn at_round(world: &World, round: usize) -> usize {
    (0..FILES).filter(|n| file(world, 1, &format!("f{n}")) == Some(bytes(round, *n))).count()
}

fn old_files(world: &World) -> usize {
    count_old_files(world.directory(1, "/d").unwrap())
}

fn restart_on_day(world: &mut World, day: i64) {
    for node in 0..2 {
        world.skew_clock(node, day * DAY_MS);
        world.kill(node);
        world.start_after(node, SECOND);
    }
    world.run_for(60 * SECOND).unwrap();
}

fn undo(world: &mut World) {
    let before = ask(world, 1, false)[0].before_unix_ms;
    let preview = world.preview(1, None, before).unwrap().unwrap();
    assert_eq!(world.rewind(1, &preview), Some(Vec::new()));
    world.run_for(10 * SECOND).unwrap();
}

#[test]
#[cfg(feature = "long-tests")]
fn the_reported_time_undoes_two_overwrites_after_weeks_without_room() {
    let mut world = pair(1, false);
    (1..3).for_each(|round| write(&mut world, round, FILES, Duration::ZERO));
    assert_eq!(at_round(&world, 2), FILES, "nothing is held back");
    let events = world.take_events().into_iter();
    let told = events.filter(|(.., event)| matches!(event, Event::MassOverwrite { files: 12, .. }));
    assert_eq!(told.count(), 2, "once on each device");
    assert!(ask(&mut world, 1, false)[0].is_news);
    world.run_for(HOUR / 4).unwrap();
    restart_on_day(&mut world, 29);
    assert_eq!(old_files(&world), FILES, "the state between the two overwrites is gone");
    undo(&mut world);
    assert_eq!(at_round(&world, 0), FILES);
    assert!(ask(&mut world, 1, false).iter().all(|mass| !mass.is_news));
}

#[test]
#[cfg(feature = "long-tests")]
fn the_versions_before_an_overwrite_stay_after_the_folder_has_moved() {
    let mut world = pair(21, false);
    write(&mut world, 1, FILES, Duration::ZERO);
    world.ask(1, Request::Move { space: None, folder: "/d".into() }).unwrap().unwrap();
    world.run_for(HOUR).unwrap();
    assert_eq!((ask(&mut world, 1, false).len(), old_files(&world)), (1, FILES));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_slow_overwrite_with_a_restart_in_between_is_spared_for_30_days() {
    let mut world = pair(2, false);
    write(&mut world, 1, 6, Duration::ZERO);
    restart_on_day(&mut world, 0);
    assert_eq!(ask(&mut world, 1, false), []);
    write(&mut world, 1, FILES, 10 * SECOND);
    world.run_for(HOUR / 4).unwrap();
    assert_eq!((ask(&mut world, 1, false)[0].files, old_files(&world)), (12, FILES));
    restart_on_day(&mut world, 31);
    assert_eq!((ask(&mut world, 1, false), old_files(&world)), (vec![], 0));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_device_that_was_away_keeps_what_it_had_also_if_files_were_deleted_first() {
    let mut world = pair(3, false);
    world.kill(1);
    write(&mut world, 1, 3, Duration::ZERO);
    world.run_for(HOUR / 4).unwrap();
    for name in (0..FILES).map(|n| format!("f{n}")) {
        world.edit(0, "/d", &[&name], |vfs| vfs.remove_all(&path(&name)));
    }
    world.run_for(5 * SECOND).unwrap();
    write(&mut world, 2, FILES, Duration::ZERO);
    restart_on_day(&mut world, 1);
    world.run_for(HOUR / 4).unwrap();
    assert_eq!((at_round(&world, 2), old_files(&world)), (FILES, FILES));
}

#[test]
fn a_few_edits_stay_ordinary_after_the_other_files_are_deleted_and_a_restart() {
    let mut world = pair(5, true);
    write(&mut world, 0, 4 * FILES, Duration::ZERO);
    write(&mut world, 1, 8, Duration::ZERO);
    for name in (8..4 * FILES).map(|n| format!("f{n}")) {
        world.edit(0, "/d", &[&name], |vfs| vfs.remove_all(&path(&name)));
    }
    world.run_for(10 * SECOND).unwrap();
    world.kill(1);
    world.start_after(1, SECOND);
    world.run_for(20 * SECOND).unwrap();
    assert_eq!(ask(&mut world, 1, false), []);
}

#[test]
fn files_that_change_places_are_no_mass_overwrite() {
    let mut world = pair(4, true);
    (0..FILES).for_each(|n| put(&mut world, 0, &format!("f{n}"), &bytes(0, (n + 1) % FILES)));
    world.run_for(10 * SECOND).unwrap();
    assert_eq!([0, 1].map(|node| ask(&mut world, node, false).len()), [0, 0]);
}

#[test]
#[cfg(feature = "long-tests")]
fn without_room_for_both_the_new_content_waits_for_a_decision() {
    let mut world = pair(5, false);
    let vfs = world.directory(1, "/d").unwrap().clone();
    vfs.set_capacity(u64::MAX);
    vfs.set_capacity(u64::MAX - vfs.free_bytes().unwrap() + 20 * BYTES as u64);
    write(&mut world, 1, FILES, Duration::ZERO);
    world.run_for(HOUR / 2).unwrap();
    let arrived = at_round(&world, 1);
    assert!(arrived < FILES);
    assert_eq!((at_round(&world, 0), old_files(&world)), (FILES - arrived, arrived));
    assert!(world.spaces(1)[0].problems.iter().any(|it| it.why.contains("cosync overwrites accept")));

    assert_eq!(ask(&mut world, 1, true).len(), 1);
    world.run_for(300 * SECOND).unwrap();
    assert_eq!(at_round(&world, 1), FILES);
    restart_on_day(&mut world, 0);
    assert_eq!(ask(&mut world, 1, false), []);
}

#[test]
#[cfg(feature = "long-tests")]
fn an_undo_takes_back_only_that_overwrite_and_raises_no_alarm() {
    let mut world = pair(11, true);
    write(&mut world, 1, FILES, Duration::ZERO);
    world.run_for(HOUR).unwrap();
    ["f0", "thesis"].into_iter().for_each(|name| put(&mut world, 1, name, b"later"));
    world.run_for(HOUR).unwrap();
    world.take_events();
    let at_unix_ms = ask(&mut world, 1, false)[0].before_unix_ms;
    let query = build!(PastQuery { at_unix_ms, select: PastSelection::Overwritten });
    let preview = world.check_past(1, query).unwrap().unwrap();
    assert_eq!(world.rewind(1, &preview), Some(vec![("f0".to_owned(), Obstacle::Changed)]));
    world.run_for(HOUR).unwrap();
    put(&mut world, 0, "f1", b"later");
    world.run_for(HOUR).unwrap();
    assert_eq!(at_round(&world, 0), FILES - 2);
    assert!(["f0", "thesis"].iter().all(|name| file(&world, 0, name).as_deref() == Some(b"later")));
    assert!((0..2).flat_map(|node| ask(&mut world, node, false)).all(|mass| !mass.is_news));
    assert!(!world.take_events().iter().any(|(.., event)| matches!(event, Event::MassOverwrite { .. })));
}

#[test]
#[cfg(feature = "long-tests")]
fn edits_right_after_an_undo_do_not_continue_the_overwrite() {
    let mut world = pair(12, true);
    write(&mut world, 1, FILES, Duration::ZERO);
    undo(&mut world);
    write(&mut world, 2, 4, Duration::ZERO);
    world.run_for(HOUR).unwrap();
    assert!(ask(&mut world, 1, false).iter().all(|mass| !mass.is_news));
}

#[test]
#[cfg(feature = "long-tests")]
fn an_undo_follows_the_files_that_were_renamed_since() {
    let mut world = pair(13, true);
    write(&mut world, 1, FILES, Duration::ZERO);
    world.run_for(HOUR).unwrap();
    for (from, to) in [("f0", "g0"), ("f1", "g1"), ("g1", "h1"), ("f2", "g2")] {
        rename_at_once(&mut world, from, to);
        world.run_for(60 * SECOND).unwrap();
    }
    put(&mut world, 0, "g2", b"later");
    world.run_for(HOUR).unwrap();
    let at_unix_ms = ask(&mut world, 1, false)[0].before_unix_ms;
    let query = build!(PastQuery { at_unix_ms, select: PastSelection::Overwritten });
    let preview = world.check_past(1, query).unwrap().unwrap();
    assert_eq!(world.rewind(1, &preview), Some(vec![("g2".to_owned(), Obstacle::Changed)]));
    world.run_for(HOUR).unwrap();
    assert_eq!(at_round(&world, 0), FILES - 3);
    let expected = [Some(bytes(0, 0)), Some(bytes(0, 1)), Some(b"later".into()), None];
    assert!(["g0", "h1", "g2", "f0"].map(|name| file(&world, 0, name)) == expected);
}
