//! Policies: who may grant where, and how policies of enclosing parts combine.

use cs_identity::Rights;
use cs_identity::control::{
    Action, Grantors, InsertError, MAX_POLICIES_OF_A_PREFIX, Policy, Redundancy, StatementFault,
};
use cs_identity::wire::{self, DecodeError};

use crate::world::{World, path};

/// ID-30: the strictest policy of all enclosing parts decides who may grant. The root always may,
/// and can replace the policies of others.
#[test]
fn a_policy_decides_who_may_grant_below_its_prefix() {
    let mut world = World::new(4);
    let holder = world.grant(0, None, 1, &[1], Rights::READ | Rights::WRITE, 3).unwrap();
    let manager = world.grant(0, None, 2, &[1], Rights::ALL, 3).unwrap();
    world.sync_all();
    let set = |at: &[u8], grantors| {
        let mut policy = Policy::default();
        policy.grantors = grantors;
        let mut body = vec![];
        policy.encode(&mut body);
        Action::Policy { prefix: path(at), body }
    };
    let give = |world: &mut World, from, parent, at: &[u8]| {
        world.sync_all();
        world.grant(from, Some(parent), 3, at, Rights::READ, 0).map_err(|_| ())
    };
    assert!(give(&mut world, 1, holder, &[1]).is_ok());
    world.say(0, 3000, set(&[1], Some(Grantors::Managers))).unwrap();
    assert!(give(&mut world, 1, holder, &[1, 2]).is_err());
    assert!(give(&mut world, 2, manager, &[1, 2]).is_ok());
    world.say(2, 3000, set(&[1, 2], Some(Grantors::Holders))).unwrap();
    assert!(give(&mut world, 1, holder, &[1, 2]).is_err(), "an inner policy cannot permit more");
    world.say(2, 3000, set(&[1, 2], Some(Grantors::Root))).unwrap();
    assert!(give(&mut world, 2, manager, &[1, 2, 3]).is_err());
    assert!(give(&mut world, 2, manager, &[1, 3]).is_ok(), "another prefix");
    world.say(0, 3000, set(&[1, 2], None)).unwrap();
    assert!(give(&mut world, 2, manager, &[1, 2, 3]).is_ok(), "the root replaced it");
    let refused = world.grant(1, Some(holder), 3, &[1, 2], Rights::READ, 0);
    assert_eq!(refused, Err(InsertError::Fault(StatementFault::PolicyForbids)));
    world.sync_all();
    for device in &world.devices {
        assert_eq!(device.graph.policy_at(&path(&[1, 2, 9])).grantors, Some(Grantors::Managers));
        assert_eq!(device.graph.policy_at(&path(&[2])), Policy::default());
    }
}

/// ID-30: the number of policies of one prefix is limited.
#[test]
fn a_prefix_has_a_limited_number_of_policies() {
    let mut world = World::new(1);
    let policy = |at: &[u8]| Action::Policy { prefix: path(at), body: vec![1, 0] };
    for _ in 0..MAX_POLICIES_OF_A_PREFIX {
        world.say(0, 3000, policy(&[1])).unwrap();
    }
    let refused = world.say(0, 3000, policy(&[1]));
    assert_eq!(refused, Err(InsertError::Fault(StatementFault::TooManyPolicies)));
    assert!(world.say(0, 3000, policy(&[1, 2])).is_ok());
}

/// ID-30: the deeper policy wins, except for `grantors`. Fields that are not set are inherited, and
/// fields of later versions are kept.
#[test]
fn a_policy_inherits_from_the_enclosing_ones() {
    let (mut outer, mut inner) = (Policy::default(), Policy::default());
    outer.redundancy = Some(Redundancy { data: 4, parity: 2 });
    (outer.merge, outer.retention_days) = (Some(7), Some(30));
    outer.grantors = Some(Grantors::Root);
    (inner.merge, inner.history_for_newcomers) = (Some(1), Some(false));
    inner.grantors = Some(Grantors::Holders);
    let both = inner.clone().within(&outer);
    assert_eq!((both.merge, both.retention_days, both.redundancy), (Some(1), Some(30), outer.redundancy));
    assert_eq!((both.grantors, both.history_for_newcomers), (Some(Grantors::Root), Some(false)));
    for policy in [Policy::default(), outer, inner, both] {
        let mut bytes = vec![];
        policy.encode(&mut bytes);
        assert_eq!(wire::whole(&bytes, Policy::decode), Ok(policy));
        for end in 0..bytes.len() {
            assert_eq!(wire::whole(&bytes[..end], Policy::decode), Err(DecodeError::Truncated));
        }
    }
    let later = [1, 2, 2, 1, 9, 200, 3, 1, 2, 3];
    let mut again = vec![];
    wire::whole(&later, Policy::decode).unwrap().encode(&mut again);
    assert_eq!(again, later);
    for bad in [
        &[2, 0][..],
        &[1, 1, 5, 0],
        &[1, 2, 2, 1, 9, 2, 1, 9],
        &[1, 1, 1, 2, 0, 2],
        &[1, 1, 0, 1, 3],
        &[1, 1, 2, 2, 1, 1],
    ] {
        assert!(wire::whole(bad, Policy::decode).is_err(), "{bad:?}");
    }
}

#[test]
fn an_extension_counts_only_with_the_right_and_inside_the_frontier() {
    let mut world = World::new(3);
    let manager = world.grant(0, None, 1, &[], Rights::ALL, 3).unwrap();
    world.grant(0, None, 2, &[], Rights::READ | Rights::WRITE, 0).unwrap();
    world.sync_all();
    let extension = |kind| Action::Extension { kind, body: vec![] };
    let before = world.say(1, 3000, extension(200)).unwrap();
    world.say(1, 3000, extension(201)).unwrap();
    world.say(2, 3000, extension(200)).unwrap();
    world.sync_all();
    let frontier = vec![world.frontier(0, 1)];
    world.say(0, 4000, Action::Cut { grant: manager, frontier, cascade: false }).unwrap();
    world.say(1, 3500, extension(200)).unwrap();
    world.sync_all();
    let found: Vec<_> = world.devices[0].graph.extensions(200, Rights::MANAGE).map(|it| it.id()).collect();
    assert_eq!(found, [before]);
}
