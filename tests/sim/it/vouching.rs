//! Verified devices, suggested names, and the notice of a new member (NODE-86).

use std::time::Duration;

use cs_proto::api::{Access, Request, Trust};
use cs_sim::World;
use cs_sim::scene::{invite, join, world_of};

use crate::hosts::who;

const WHILE: Duration = Duration::from_secs(10);

/// Returns a world in which n0 has invited n1 and n2, and n1 then n3.
fn world_with_newcomer() -> World {
    let (mut world, _) = world_of(1, &[Access::Manage, Access::Write]);
    world.add_machine();
    world.run_for(WHILE).unwrap();
    let ticket = invite(&mut world, 1, Access::Write).invitation;
    world.ask(3, join(ticket)).unwrap().unwrap();
    world.run_for(WHILE).unwrap();
    world
}

fn trusted(world: &mut World, node: usize) -> Vec<usize> {
    let members = who(world, node);
    (0..4)
        .filter(|other| members.iter().any(|it| it.trusted && it.node == world.id(*other).to_string()))
        .collect()
}

fn noticed(world: &mut World, node: usize) -> Vec<usize> {
    let devices = world.spaces(node).remove(0).devices;
    let is_noticed = |id: String| devices.iter().any(|it| it.unvouched.is_some() && it.node == id);
    (0..4).filter(|other| is_noticed(world.id(*other).to_string())).collect()
}

fn vouch(world: &mut World, node: usize, other: usize, trust: Trust, name: Option<&str>) {
    let (other, name) = (world.id(other).to_string(), name.map(str::to_owned));
    world.ask(node, Request::Trust { space: None, node: other, trust, name }).unwrap().unwrap();
    world.run_for(WHILE).unwrap();
}

#[test]
fn a_code_verifies_both_devices_and_others_get_a_notice_unless_they_trust_who_admitted_or_vouches() {
    let mut world = world_with_newcomer();
    assert_eq!([0, 2, 3].map(|node| trusted(&mut world, node)), [vec![0, 1, 2], vec![0, 2], vec![1, 3]]);
    assert_eq!([0, 1, 2, 3].map(|node| noticed(&mut world, node)), [vec![], vec![], vec![3], vec![]]);
    vouch(&mut world, 1, 3, Trust::Full, None);
    assert_eq!([0, 2].map(|node| noticed(&mut world, node)), [vec![], vec![3]], "n2 does not trust n1");
    vouch(&mut world, 0, 1, Trust::Withdrawn, None);
    assert_eq!((trusted(&mut world, 0), noticed(&mut world, 0)), (vec![0, 2], vec![3]));
    vouch(&mut world, 0, 3, Trust::Full, None);
    assert_eq!(noticed(&mut world, 2), [0; 0]);
    vouch(&mut world, 0, 3, Trust::Withdrawn, None);
    assert_eq!(noticed(&mut world, 0), [3]);
    world.advance_clocks(Duration::from_secs(31 * 24 * 60 * 60));
    assert_eq!(noticed(&mut world, 0), [0; 0]);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_name_that_a_trusted_device_suggests_is_shown_and_can_be_typed() {
    let mut world = world_with_newcomer();
    let is_shown =
        |world: &mut World, node| who(world, node).iter().any(|it| it.called.as_deref() == Some("Kitchen"));
    vouch(&mut world, 1, 3, Trust::Full, Some("Kitchen"));
    assert_eq!([0, 2, 3].map(|node| is_shown(&mut world, node)), [true, false, false]);
    world.ask(0, Request::Name { node: "kitchen".into(), name: Some("Mine".into()) }).unwrap().unwrap();
    assert!(!is_shown(&mut world, 0), "a name of the user ranks first");
    vouch(&mut world, 1, 3, Trust::Withdrawn, None);
    assert!(!is_shown(&mut world, 1));
}
