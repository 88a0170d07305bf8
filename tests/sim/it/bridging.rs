//! Devices that are too old for a successor leave, and join its bridge (NODE-96). Device 0 has created
//! the space and is stolen, and device 1 has taken over.

use std::time::Duration;

use cs_engine::Event;
use cs_proto::api::{Access, InviteWith, Reply, Request};
use cs_sim::scene::{file, invite, join, join_all, path, put};
use cs_sim::{Chance, Weather, World};

use crate::hosts::who;
use crate::succession::{follow, revoke, succeed};

const SECOND: Duration = Duration::from_secs(1);
const WHILE: Duration = Duration::from_secs(20);

const THIEF: usize = 0;
const OWNER: usize = 1;
const OTHER: usize = 2;
const OLD: usize = 3;

fn taken_over(seed: u64) -> World {
    let mut world = World::new(seed, 4, Weather::default());
    world.be_first_version(OLD);
    join_all(&mut world, &[Access::Manage; 3]);
    ["edited", "deleted", "both"].iter().for_each(|name| put(&mut world, OWNER, name, b"\0before"));
    world.run_for(WHILE).unwrap();
    let code = succeed(&mut world, OWNER, &[THIEF]);
    follow(&mut world, OTHER, &code);
    world
}

fn leave_and_join(world: &mut World, inviter: usize, access: Access) {
    world.ask(OLD, Request::Leave { space: None }).unwrap().unwrap();
    let ticket = invite(world, inviter, access).invitation;
    world.ask(OLD, join(ticket)).unwrap().unwrap();
    world.run_for(WHILE).unwrap();
}

/// Writes a file, and returns the devices that get it.
fn reaches(world: &mut World, from: usize, name: &str) -> Vec<usize> {
    put(world, from, name, name.as_bytes());
    world.run_for(3 * WHILE).unwrap();
    (0..4).filter(|node| file(world, *node, name).is_some()).collect()
}

fn remove(world: &mut World, node: usize, name: &str) {
    world.edit(node, "/d", &[name], |vfs| vfs.remove_all(&path(name)));
}

fn problems(world: &mut World, node: usize) -> String {
    world.spaces(node).into_iter().flat_map(|it| it.problems).map(|it| it.why).collect()
}

#[test]
#[cfg(feature = "long-tests")]
fn an_older_device_leaves_and_joins_with_its_folder_in_place() {
    let mut world = taken_over(1);
    assert!(problems(&mut world, OWNER).contains("`cosync leave`"));
    ["edited", "both"].iter().for_each(|name| put(&mut world, OWNER, name, b"\0owner"));
    remove(&mut world, OWNER, "deleted");
    ["own", "both"].iter().for_each(|name| put(&mut world, OLD, name, b"\0old"));
    world.run_for(WHILE).unwrap();
    leave_and_join(&mut world, OWNER, Access::Manage);

    for node in [OWNER, OTHER, OLD] {
        let found = ["edited", "deleted", "own", "both"].map(|name| file(&world, node, name));
        let expected: [Option<&[u8]>; 4] = [Some(b"\0owner"), None, Some(b"\0old"), Some(b"\0owner")];
        assert_eq!(found.each_ref().map(Option::as_deref), expected, "n{node}");
    }
    let space = world.spaces(OLD).remove(0);
    assert_eq!((&*space.name, &*space.access, space.conflicts), ("d", "write", 1));
    assert_eq!(problems(&mut world, OWNER), "");
    assert_eq!(reaches(&mut world, OLD, "secret"), [OWNER, OTHER, OLD]);
    assert_eq!(reaches(&mut world, THIEF, "bait"), [THIEF]);

    let old = world.id(OLD).to_string();
    let listed = who(&mut world, OTHER).into_iter().filter(|it| it.node == old && it.access != "none");
    assert_eq!(Vec::from_iter(listed.map(|it| it.access)), ["guest"]);
    revoke(&mut world, OTHER, old);
    assert_eq!(reaches(&mut world, OWNER, "later"), [OWNER, OTHER]);
    assert_eq!(world.spaces(OWNER).len(), 1, "a bridge without guests is not listed");
}

/// A folder that is given to a space later is not compared, as in each join of the first release.
#[test]
#[cfg(feature = "long-tests")]
fn an_old_copy_that_a_guest_signs_replaces_nothing() {
    let mut world = taken_over(32);
    world.ask(OLD, Request::Leave { space: None }).unwrap().unwrap();
    put(&mut world, OWNER, "edited", b"\0owner");
    world.run_for(WHILE).unwrap();
    let ticket = invite(&mut world, OWNER, Access::Write).invitation;
    world.ask(OLD, Request::Join { ticket, folder: None, limit_s: None }).unwrap().unwrap();
    world.run_for(WHILE).unwrap();
    put(&mut world, OLD, "edited", b"\0before");
    world.ask(OLD, Request::Move { space: None, folder: "/d".into() }).unwrap().unwrap();
    world.run_for(WHILE).unwrap();
    assert!((1..4).all(|node| file(&world, node, "edited").unwrap() == b"\0owner"));
    assert_eq!(world.spaces(OLD)[0].conflicts, 0);
}

#[test]
#[cfg(feature = "long-tests")]
fn changes_pass_a_bridge_while_its_hosts_come_and_go() {
    for seed in 2..cs_sim::sample_or_full(3, 20) {
        let (mut world, mut chance) = (taken_over(seed), Chance::new(seed, "bridge"));
        world.destroy(THIEF);
        leave_and_join(&mut world, OWNER, Access::Write);
        for round in 0..6 {
            let off = OWNER + chance.index(2);
            world.ask(off, Request::Stop).unwrap().unwrap();
            world.run_for(2 * SECOND).unwrap();
            let (node, name) = ([OWNER + OTHER - off, OLD][chance.index(2)], ["x", "y"][chance.index(2)]);
            let text = (!chance.one_in(3)).then(|| vec![0, round]);
            match &text {
                Some(text) => put(&mut world, node, name, text),
                None => remove(&mut world, node, name),
            }
            world.run_for(WHILE).unwrap();
            world.start_after(off, SECOND);
            world.run_for(3 * WHILE).unwrap();
            assert!((1..4).all(|node| file(&world, node, name) == text), "seed {seed}, round {round}");
        }
        assert_eq!((1..4).flat_map(|node| world.spaces(node)).map(|it| it.conflicts).sum::<u64>(), 0);
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_bridge_whose_creator_is_lost_gets_nothing_more_and_is_replaced() {
    let mut world = taken_over(30);
    leave_and_join(&mut world, OTHER, Access::Write);
    world.cut(OWNER, OTHER);
    let lost = world.id(OTHER).to_string();
    revoke(&mut world, OWNER, lost);
    assert_eq!(reaches(&mut world, OWNER, "secret"), [OWNER]);
    assert_eq!(reaches(&mut world, OTHER, "bait"), [OTHER, OLD]);
    assert!(problems(&mut world, OWNER).contains("`cosync leave`"));
    leave_and_join(&mut world, OWNER, Access::Read);
    assert_eq!(reaches(&mut world, OWNER, "again"), [OWNER, OLD]);
    assert_eq!((file(&world, OWNER, "bait"), problems(&mut world, OWNER)), (None, String::new()));
}

#[test]
#[cfg(feature = "long-tests")]
fn an_older_device_is_refused_before_it_has_left_or_without_the_history() {
    let mut world = taken_over(31);
    let is_refused = |world: &mut World, ticket: &str| {
        world.take_events();
        world.ask(OLD, join(ticket.to_owned())).unwrap().is_err()
            && world.take_events().iter().any(|(.., it)| matches!(it, Event::TooOldToJoin { .. }))
    };
    let ticket = invite(&mut world, OWNER, Access::Write).invitation;
    assert!(is_refused(&mut world, &ticket));
    world.ask(OLD, Request::Leave { space: None }).unwrap().unwrap();
    let choices = InviteWith { history: Some(false), expires_s: 60, ..InviteWith::default() };
    let Ok(Reply::Invited(without)) = world.ask(OWNER, Request::InviteWith(choices)).unwrap() else {
        panic!()
    };
    assert!(is_refused(&mut world, &without.invitation) && world.spaces(OWNER).len() == 1);
    assert!(!is_refused(&mut world, &ticket));
}
