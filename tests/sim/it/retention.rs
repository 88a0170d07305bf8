//! What the policy keeps can be read from a keeper, and the rest gives its room back (NODE-123).

use std::time::Duration;

use cs_proto::api::{Access, Call, CheckQuery, NameMoment, Reply, Request};
use cs_proto::build;
use cs_sim::World;
use cs_sim::scene::{conflicts, put, world_of};

use crate::keeper_faults::add_machine;
use crate::keeping::{content, days_later, keep, used};
use crate::reading::{backed_up, cat, write};
use crate::verifying::check;

const MINUTE: Duration = Duration::from_secs(60);
const BYTES: usize = 300_000;

fn set_retention(world: &mut World, value: &str) {
    let policy =
        Request::SetPolicy { space: None, name: "retention".into(), value: value.into(), path: None };
    world.ask(0, policy).unwrap().unwrap();
}

fn name(world: &mut World, unix_ms: Option<u64>) {
    let moment = build!(NameMoment { name: "taxes".into(), unix_ms });
    world.call_now(0, Call::NameMoment(moment)).unwrap().unwrap();
}

/// Returns the seeds of the versions of `f` that a reader gets from the disk of a keeper.
fn on_disk(world: &mut World, key: &str, keeper: usize) -> Vec<u8> {
    let node = add_machine(world);
    world.partition(|it| it == node);
    let look = |world: &mut World| {
        let log = Request::Log { space: None, path: Some("f".into()), limit: 100 };
        let Some(Ok(Reply::Log { entries })) = world.ask_now(node, log) else { panic!("no log") };
        let read = Vec::from_iter(entries.into_iter().filter_map(|it| cat(world, node, "f", Some(it.id))));
        Ok(Vec::from_iter((0..9).filter(|seed| read.contains(&content(*seed, BYTES)))))
    };
    let seeds = world.read_backup(node, key, &[keeper], look).unwrap().unwrap();
    world.destroy(node);
    world.heal();
    seeds
}

fn weeks_later(world: &mut World, weeks: usize) {
    (0..weeks).for_each(|_| days_later(world, 7));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_keeper_has_old_versions_for_as_long_as_the_policy_says() {
    let (mut world, key) = backed_up(1, 1);
    set_retention(&mut world, "100d");
    (1..3).for_each(|seed| write(&mut world, "f", &content(seed, BYTES)));
    weeks_later(&mut world, 13);
    assert_eq!(on_disk(&mut world, &key, 1), [1, 2]);
    weeks_later(&mut world, 8);
    assert_eq!(on_disk(&mut world, &key, 1), [2]);
    assert!(used(&world, 1) < 2 * BYTES as u64);
}

#[test]
#[cfg(feature = "long-tests")]
fn thinning_keeps_the_last_version_of_a_day_and_a_name_keeps_its_moment_until_it_is_released() {
    let (mut world, key) = backed_up(2, 1);
    set_retention(&mut world, "30d,daily=1y");
    for seed in 1..5 {
        write(&mut world, "f", &content(seed, BYTES));
        if seed == 2 {
            let now = world.unix_ms(0);
            name(&mut world, Some(now));
            world.run_for(MINUTE).unwrap();
        }
    }
    days_later(&mut world, 1);
    write(&mut world, "f", &content(5, BYTES));
    weeks_later(&mut world, 11);
    assert_eq!(on_disk(&mut world, &key, 1), [2, 4, 5]);
    name(&mut world, None);
    weeks_later(&mut world, 7);
    assert_eq!(on_disk(&mut world, &key, 1), [4, 5]);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_new_keeper_gets_old_versions_and_both_sides_of_a_conflict() {
    let (mut world, _) = world_of(3, &[Access::Write]);
    let first = add_machine(&mut world);
    keep(&mut world, first);
    let Ok(Reply::RecoveryKey { key, .. }) = world.ask(0, Request::RecoveryKey).unwrap() else {
        panic!("no key")
    };
    write(&mut world, "f", &content(1, BYTES));
    world.partition(|node| node == 1);
    (0..2).for_each(|node| put(&mut world, node, "f", &content(2 + node as u8, BYTES)));
    world.run_for(MINUTE).unwrap();
    world.heal();
    world.run_for(10 * MINUTE).unwrap();
    assert_eq!(conflicts(&mut world, 0).len(), 1);
    let second = add_machine(&mut world);
    keep(&mut world, second);
    world.run_for(120 * MINUTE).unwrap();
    assert_eq!(on_disk(&mut world, &key, second), [1, 2, 3]);
}

#[test]
fn a_check_names_a_moment_whose_file_was_overwritten_before_a_keeper_got_it() {
    let (mut world, _) = backed_up(4, 1);
    world.kill(1);
    for seed in 1..3 {
        put(&mut world, 0, "f", &content(seed, BYTES));
        world.run_for(MINUTE).unwrap();
        if seed == 1 {
            name(&mut world, Some(u64::MAX));
        }
    }
    world.start_after(1, MINUTE);
    world.run_for(5 * MINUTE).unwrap();
    let safety = check(&mut world, None, CheckQuery::ALL);
    assert_eq!(
        (safety.old_versions_lacking, safety.incomplete_moments),
        (1, [("taxes".into(), "f".into())].into())
    );
    name(&mut world, None);
    assert!(check(&mut world, None, CheckQuery::ALL).incomplete_moments.is_empty());
}
