//! A space that lasts for decades: the cost of a join, long chains of managers, and limits.

use std::cell::Cell;
use std::time::Duration;

use cs_identity::SpaceId;
use cs_identity::control::MAX_POLICIES_OF_A_PREFIX;
use cs_proto::api::{Access, Request};
use cs_proto::wire::{Keeping, Message};
use cs_sim::World;
use cs_sim::scene::{file, invite, join, put, world_of};
use cs_store::{MemDisk, OpenOptions, Store};

use crate::keeper_faults::add_machine;
use crate::keeping::{keep, until_kept, used};
use crate::succession::{paper_key, succeed};

const SECOND: Duration = Duration::from_secs(1);
const WEEK: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// Adds a machine that a manager invites, and waits until it has the oldest file.
fn newcomer(world: &mut World, inviter: usize, access: Access, is_older: bool) -> usize {
    let node = world.add_machine();
    if is_older {
        world.be_first_version(node);
    }
    world.run_for(SECOND).unwrap();
    let ticket = invite(world, inviter, access).invitation;
    world.ask(node, join(ticket)).unwrap().unwrap();
    comes(world, node, "a/first");
    node
}

fn comes(world: &mut World, node: usize, name: &str) {
    let end = world.now() + 60 * SECOND;
    assert!(world.run_until(end, |world| file(world, node, name).is_some()).unwrap(), "{name} at n{node}");
}

fn revoke(world: &mut World, manager: usize, node: usize) {
    world.ask(manager, Request::Revoke { space: None, node: world.id(node).to_string() }).unwrap().unwrap();
    world.destroy(node);
    // The disks of a thousand machines would fill the memory.
    world.put_back(node, MemDisk::new());
}

/// Returns the number and the bytes of the statements of a node, which is restarted for that.
fn statements(world: &mut World, node: usize, space: &str) -> (usize, usize) {
    world.kill(node);
    let (store, _) = Store::open(world.disk(node), OpenOptions::default()).unwrap();
    let space: SpaceId = space.parse().unwrap();
    let sizes: Vec<usize> = store.statements(&space).unwrap().map(|record| record.unwrap().1.len()).collect();
    drop(store);
    world.start_after(node, Duration::ZERO);
    world.run_for(10 * SECOND).unwrap();
    (sizes.len(), sizes.iter().sum())
}

/// NODE-81: two managers take turns. Each new member reads the file of the first day.
#[test]
#[cfg(feature = "long-tests")]
fn a_member_changes_every_week_for_twenty_years_at_a_constant_cost() {
    let weeks: usize = cs_sim::sample_or_full(16, 20 * 52);
    let (mut world, space) = world_of(1, &[Access::Manage]);
    let mut sizes = Vec::new();
    for week in 1..=weeks {
        world.advance_clocks(WEEK);
        let node = newcomer(&mut world, week % 2, Access::Write, false);
        put(&mut world, node, &format!("weeks/{}", week % 8), b"text");
        comes(&mut world, week % 2, &format!("weeks/{}", week % 8));
        revoke(&mut world, week % 2, node);
        world.run_for(SECOND).unwrap();
        if week % (weeks / 4) == 0 {
            sizes.push(statements(&mut world, 0, &space));
        }
        world.take_events();
    }
    let [second, fourth] = [1, 3].map(|at| (sizes[at].0 - sizes[at - 1].0, sizes[at].1 - sizes[at - 1].1));
    assert_eq!([second.0, fourth.0], [5 * weeks / 4; 2], "{sizes:?}");
    assert!(fourth.1 < second.1 * 101 / 100, "{sizes:?}");
    assert_eq!(world.spaces(0)[0].problems, []);
}

/// NODE-98: the ten seconds after the invitation, without the overhead of QUIC.
#[test]
#[cfg(feature = "long-tests")]
fn the_eleventh_member_costs_little_traffic() {
    let (mut world, _) = world_of(5, &[Access::Write; 9]);
    world.run_for(100 * SECOND).unwrap();
    let before = world.traffic();
    newcomer(&mut world, 0, Access::Write, false);
    world.run_for(10 * SECOND).unwrap();
    let after = world.traffic();
    let [messages, sealed] = [0, 1].map(|kind| after[kind] - before[kind]);
    println!("{messages} bytes of messages, and {sealed} of the DHT");
    assert_eq!(world.spaces(10)[0].connected, 10);
    assert!(messages < 95_000 && sealed < 180_000, "{messages} and {sealed} bytes");
}

thread_local! {
    /// The names that keepers were asked for.
    static NAMES: Cell<usize> = const { Cell::new(0) };
}

fn count_names(message: Message) -> Option<Message> {
    if let Message::Keeping { what: Keeping::Find { names, .. }, .. } = &message {
        NAMES.set(NAMES.get() + names.len() / 32);
    }
    Some(message)
}

/// NODE-97: the keeper came in the middle of 24 revocations, so all files have an unlikely name.
#[test]
#[cfg(feature = "long-tests")]
fn keepers_are_not_asked_for_one_name_per_revocation() {
    const FILES: usize = 40;
    let (mut world, _) = world_of(6, &[]);
    (0..FILES).for_each(|n| put(&mut world, 0, &format!("old/{n}"), &n.to_le_bytes()));
    let [keeper, passing] = [(); 2].map(|()| add_machine(&mut world));
    for round in 0..24 {
        let ticket = invite(&mut world, 0, Access::Read).invitation;
        world.ask(passing, Request::Join { ticket, folder: None, limit_s: None }).unwrap().unwrap();
        world.ask(0, Request::Revoke { space: None, node: world.id(passing).to_string() }).unwrap().unwrap();
        if round == 12 {
            keep(&mut world, keeper);
            until_kept(&mut world, "old/9");
        }
    }
    world.destroy(passing);
    world.run_for(60 * SECOND).unwrap();
    let stored = used(&world, keeper);
    world.tamper(0, count_names);
    world.advance_clocks(2 * WEEK);
    world.run_for(3700 * SECOND).unwrap();
    let weekly = NAMES.take();

    paper_key(&mut world, 0);
    let freed = crate::freeing::free(&mut world, 0, "old", 1).files;
    let proof = NAMES.take();
    // After a start, the device has no secret that was last right.
    world.kill(0);
    world.start_after(0, Duration::ZERO);
    world.run_for(10 * SECOND).unwrap();
    world.ask(0, Request::Want { space: None, paths: vec!["old".into()] }).unwrap().unwrap();
    world.run_for(60 * SECOND).unwrap();
    assert!((0..FILES).all(|n| file(&world, 0, &format!("old/{n}")).is_some()) && freed == FILES as u64);
    assert!(used(&world, keeper) < stored + 1000, "nothing was sent again");
    assert!([weekly, proof].iter().all(|names| (FILES..5 * FILES).contains(names)), "{weekly}, {proof}");
}

/// NODE-81.
#[test]
fn an_older_node_gets_a_box_of_each_epoch() {
    let (mut world, space) = world_of(2, &[Access::Read; 2]);
    (1..3).for_each(|node| revoke(&mut world, 0, node));
    let (before, _) = statements(&mut world, 0, &space);
    newcomer(&mut world, 0, Access::Read, true);
    assert_eq!(statements(&mut world, 0, &space).0 - before, 5, "a grant, a bundle and three boxes");
}

/// NODE-82.
#[test]
#[cfg(feature = "long-tests")]
fn each_manager_of_a_long_chain_can_manage() {
    let (mut world, _) = world_of(3, &[]);
    for inviter in 0..11 {
        newcomer(&mut world, inviter, Access::Manage, false);
        world.destroy(inviter);
    }
    revoke(&mut world, 11, 10);
    assert_eq!(world.spaces(11)[0].problems, []);
}

/// NODE-82.
#[test]
#[cfg(feature = "long-tests")]
fn a_manager_is_warned_before_a_limit_and_told_the_way_on() {
    let (mut world, _) = world_of(4, &[]);
    let mut set = |numbers: std::ops::Range<usize>| {
        for number in numbers {
            let (name, value) = ("retention".into(), format!("{}d", 100 + number));
            world.ask_now(0, Request::SetPolicy { space: None, name, value, path: None }).unwrap().unwrap();
        }
        world.spaces(0).remove(0).problems.into_iter().map(|it| it.why).collect::<String>()
    };
    let warned_from = MAX_POLICIES_OF_A_PREFIX * 3 / 4;
    assert_eq!(set(1..warned_from), "");
    let warning = set(0..1);
    assert!(warning.contains("three quarters") && warning.contains("cosync succeed"), "{warning}");
    succeed(&mut world, 0, &[]);
    assert_eq!(world.spaces(0)[0].problems, []);
}
