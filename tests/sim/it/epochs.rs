//! Tests which keys of a space a new member gets, and that an old key (an *epoch*) is replaced.

use crate::byzantine::opened_by;
use cs_identity::control::{Action, Statement};
use cs_identity::{SpaceId, Unverified};
use cs_proto::api::{Access, Invited, Reply, Request};
use cs_sim::scene::{file, put, world_of};
use cs_sim::{Weather, World};
use cs_store::{OpenOptions, Store};
use std::collections::BTreeSet;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
const DAY_MS: i64 = 24 * 60 * 60 * 1000;

fn invited(world: &mut World, node: usize, request: Request) -> Invited {
    let Reply::Invited(invited) = world.ask(node, request).unwrap().unwrap() else { panic!("no invitation") };
    invited
}

fn let_in(world: &mut World, inviter: usize, node: usize, access: Access, history: Option<bool>) {
    let invite = Request::Invite { space: None, access, expires_s: 3_600, history };
    let ticket = invited(world, inviter, invite).invitation;
    let join = Request::Join { ticket, folder: Some("/d".into()), limit_s: None };
    world.ask(node, join).unwrap().unwrap();
}

/// Lets time pass until a node has a file with this content.
fn comes(world: &mut World, node: usize, name: &str, content: &[u8]) {
    let end = world.now() + 60 * SECOND;
    let is_there = |world: &World| file(world, node, name).is_some_and(|found| found == content);
    assert!(world.run_until(end, is_there).unwrap(), "{name} at n{node}");
}

/// Returns the numbers of the epochs that a node knows.
fn epochs(world: &mut World, node: usize, space: &str) -> BTreeSet<u64> {
    world.kill(node);
    let (store, _) = Store::open(world.disk(node), OpenOptions::default()).unwrap();
    let space: SpaceId = space.parse().unwrap();
    let statements = store.statements(&space).unwrap().map(|record| record.unwrap().1);
    let number = |bytes: Vec<u8>| match Unverified::<Statement>::from_bytes(&bytes).unwrap().value().action {
        Action::Epoch { number, .. } => Some(number),
        _ => None,
    };
    let found = statements.filter_map(number).collect();
    world.start_after(node, SECOND);
    found
}

/// NODE-15: the founder hides the history, and another manager invites. The new member gets no key
/// for earlier content.
#[test]
fn a_new_member_without_history_reads_only_later_content() {
    let mut world = World::new(31, 3, Weather::default());
    world.run_for(3 * SECOND).unwrap();
    put(&mut world, 0, "old", b"before anybody came");
    let (folder, access) = ("/d".into(), Access::Manage);
    let share = Request::Share { folder, name: None, access, expires_s: 3_600, history: Some(false) };
    let space = invited(&mut world, 0, share).space;
    world.run_for(SECOND).unwrap();
    assert!(world.put_key(0, &space, "doc", "key"));
    let_in(&mut world, 0, 1, Access::Manage, Some(true));
    comes(&mut world, 1, "old", b"before anybody came");

    let id: SpaceId = space.parse().unwrap();
    let before: Vec<_> = opened_by(&mut world, 2, 1, id).into_keys().collect();
    assert!(before.len() >= 2);
    world.run_for(10 * SECOND).unwrap();
    let_in(&mut world, 1, 2, Access::Write, None);
    // Wait until the writing device knows the new epoch.
    world.run_for(5 * SECOND).unwrap();
    put(&mut world, 0, "new", b"after it came");
    comes(&mut world, 2, "new", b"after it came");
    assert_eq!(file(&world, 2, "old"), None);
    let get = Request::Get { space: None, path: "doc".into() };
    assert!(matches!(world.ask_now(2, get), Some(Err(_))));

    put(&mut world, 0, "old", b"changed since");
    comes(&mut world, 2, "old", b"changed since");
    put(&mut world, 2, "answer", b"by the newcomer");
    comes(&mut world, 0, "answer", b"by the newcomer");
    comes(&mut world, 1, "answer", b"by the newcomer");
    let after = opened_by(&mut world, 2, 1, id);
    assert!(before.iter().all(|operation| !after[operation]), "no key of the time before");
    assert!(after.values().any(|opens| *opens));
}

/// NODE-15: one of several managers begins the next epoch, and all members use it.
#[test]
fn an_epoch_is_replaced_after_a_month() {
    let (mut world, space) = world_of(32, &[Access::Manage, Access::Write]);
    assert_eq!(epochs(&mut world, 0, &space), BTreeSet::from([0]));
    for node in 0..3 {
        world.skew_clock(node, 31 * DAY_MS);
        world.kill(node);
        world.start_after(node, SECOND);
    }
    world.run_for(60 * SECOND).unwrap();
    put(&mut world, 2, "later", b"under the new key");
    world.converge(300 * SECOND).unwrap();
    for node in 0..3 {
        assert_eq!(epochs(&mut world, node, &space), BTreeSet::from([0, 1]));
    }
}

/// NODE-15: the clocks of two managers are far apart, so to each of them the other's epoch looks
/// too old or dated in the future.
#[test]
fn managers_whose_clocks_are_years_apart_do_not_replace_epochs_in_turn() {
    let (mut world, space) = world_of(33, &[Access::Manage]);
    world.skew_clock(1, -3 * 365 * DAY_MS);
    world.kill(1);
    world.start_after(1, SECOND);
    world.run_for(600 * SECOND).unwrap();
    assert_eq!(epochs(&mut world, 0, &space), BTreeSet::from([0, 1]));
}

/// NODE-43: the backup lacks the last epoch, and so does the first member that the manager meets.
#[test]
#[cfg(feature = "long-tests")]
fn a_restored_manager_waits_before_it_replaces_an_epoch_that_looks_old() {
    let (mut world, space) = world_of(34, &[Access::Write, Access::Write]);
    let restart_on_day = |world: &mut World, day: i64, nodes: &[usize]| {
        for node in 0..3 {
            world.kill(node);
            world.skew_clock(node, day * DAY_MS);
        }
        nodes.iter().for_each(|node| world.start_after(*node, SECOND));
        world.run_for(600 * SECOND).unwrap();
    };
    world.restamp(0);
    restart_on_day(&mut world, 0, &[0, 1, 2]);
    let backup = world.back_up(0);
    restart_on_day(&mut world, 31, &[0, 1]);
    assert_eq!(epochs(&mut world, 1, &space), BTreeSet::from([0, 1]));
    world.run_for(5 * SECOND).unwrap();

    world.set_back(0, &backup, true);
    world.restamp(0);
    restart_on_day(&mut world, 32, &[0, 2]);
    assert_eq!(epochs(&mut world, 2, &space), BTreeSet::from([0]), "a second epoch 1 would be a fork");
    world.run_for(5 * SECOND).unwrap();
    restart_on_day(&mut world, 33, &[0, 1, 2]);
    restart_on_day(&mut world, 64, &[0, 1, 2]);
    assert_eq!(epochs(&mut world, 2, &space), BTreeSet::from([0, 1, 2]), "it still manages the space");
}
