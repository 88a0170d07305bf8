//! Devices that join with an old copy of the folder (NODE-17), and teams that join with one invitation
//! (NODE-6).

use std::time::Duration;

use cs_folder::Vfs;
use cs_proto::api::{Access, Call, Ours, Reply, Request, Response, UsesQuery};
use cs_proto::build;
use cs_proto::wire::{Message, Set};
use cs_sim::scene::{conflicts, file, invite, join, path, put, share, world_of};
use cs_sim::{Weather, World};

use crate::set_back::join_with;

const WHILE: Duration = Duration::from_secs(60);

/// The inviter sends no version for a while, so the two are in sync with each other.
#[test]
#[cfg(feature = "long-tests")]
fn two_devices_that_join_at_once_do_not_take_each_other_for_the_space() {
    let mut world = World::new(1, 3, Weather::default());
    world.run_for(WHILE).unwrap();
    for node in 0..3 {
        ["edited", "deleted"].iter().for_each(|name| put(&mut world, node, name, b"\0old"));
    }
    share(&mut world, 0);
    world.run_for(WHILE).unwrap();
    put(&mut world, 0, "edited", b"\0new");
    world.edit(0, "/d", &["deleted"], |vfs| vfs.remove_file(&path("deleted")).unwrap());
    world.run_for(WHILE).unwrap();

    world.tamper(0, |message| match message {
        Message::Answer { set: Set::Operations, .. } => None,
        other => Some(other),
    });
    for node in [1, 2] {
        let ticket = invite(&mut world, 0, Access::Write).invitation;
        world.ask(node, join(ticket)).unwrap().unwrap();
    }
    world.run_for(WHILE).unwrap();
    world.tamper(0, Some);
    world.converge(5 * WHILE).unwrap();
    for node in 0..3 {
        let found = ["edited", "deleted"].map(|name| file(&world, node, name));
        assert_eq!(found, [Some(b"\0new".to_vec()), None], "n{node}");
        assert_eq!(conflicts(&mut world, node), []);
    }
}

/// Lets a new machine join and ask its user. Returns what it has at a path before the answer, and
/// after it.
fn before_and_after_the_answer(world: &mut World, name: &str) -> [Option<Vec<u8>>; 2] {
    let joins = world.add_machine();
    world.run_for(WHILE).unwrap();
    join_with(world, joins, Ours::Ask);
    world.run_for(5 * WHILE).unwrap();
    let before = file(world, joins, name);
    world.ask(joins, Request::SettleComparison { space: None, ours: Ours::Keep }).unwrap().unwrap();
    world.run_for(5 * WHILE).unwrap();
    [before, file(world, joins, name)]
}

#[test]
fn no_file_arrives_before_the_answer_if_the_ignore_file_is_on_no_device() {
    let (mut world, _) = world_of(2, &[]);
    put(&mut world, 0, ".cosyncignore", b"*.log\n");
    world.tamper(0, |mut message| {
        if let Message::Chunk { data, .. } = &mut message {
            data.take_if(|data| data == b"*.log\n");
        }
        Some(message)
    });
    assert_eq!(before_and_after_the_answer(&mut world, "a/first"), [None, Some(b"hello".to_vec())]);
}

/// The two authors ask for no content, so only the new device can merge their edits.
#[test]
#[cfg(feature = "long-tests")]
fn no_merge_is_placed_before_the_answer() {
    let (mut world, _) = world_of(3, &[Access::Write]);
    put(&mut world, 0, "text", b"one\n\ntwo\n\nthree\n");
    world.run_for(WHILE).unwrap();
    world.partition(|node| node == 0);
    for (node, text) in [(0, b"ONE\n\ntwo\n\nthree\n"), (1, b"one\n\ntwo\n\nTHREE\n")] {
        put(&mut world, node, "text", text);
        world.tamper(node, |mut message| {
            if let Message::WantChunks { pairs, .. } = &mut message {
                pairs.clear();
            }
            Some(message)
        });
    }
    world.run_for(WHILE).unwrap();
    world.heal();
    let merged = b"ONE\n\ntwo\n\nTHREE\n".to_vec();
    assert_eq!(before_and_after_the_answer(&mut world, "text"), [None, Some(merged)]);
}

#[test]
#[cfg(feature = "long-tests")]
fn one_invitation_admits_as_many_devices_as_it_says_and_no_revoked_one() {
    let mut world = World::new(3, 5, Weather::default());
    world.run_for(WHILE).unwrap();
    put(&mut world, 0, "f", b"hello");
    share(&mut world, 0);
    let invited = invite(&mut world, 0, Access::Write);
    let uses = |world: &mut World, query| match world.call(0, Call::Uses(query)).unwrap() {
        Ok(Response::Uses(uses)) => uses.invitations.into_values().collect::<Vec<_>>(),
        other => panic!("{other:?}"),
    };
    assert_eq!(uses(&mut world, build!(UsesQuery { invitation: Some(invited.code), most: 3 })), [(0, 3)]);
    let joins = |world: &mut World, node| world.ask(node, join(invited.invitation.clone())).unwrap().is_ok();
    assert!(joins(&mut world, 1) && joins(&mut world, 2));
    world.kill(0);
    world.start_after(0, Duration::ZERO);
    world.run_for(WHILE).unwrap();
    assert_eq!(uses(&mut world, UsesQuery::default()), [(2, 3)]);
    let Some(Ok(Reply::Members { members })) = world.ask_now(1, Request::Who { space: None }) else {
        panic!()
    };
    let colleague = members.iter().find(|it| it.node == world.id(2).to_string()).unwrap();
    assert!(colleague.why.starts_with("admitted by"), "{colleague:?}");

    assert_eq!([3, 4].map(|node| joins(&mut world, node)), [true, false]);
    assert_eq!(uses(&mut world, UsesQuery::default()), []);

    world.ask(0, Request::Revoke { space: None, node: world.id(1).to_string() }).unwrap().unwrap();
    world.run_for(WHILE).unwrap();
    assert!(!joins(&mut world, 1));
}

#[test]
fn a_revocation_ends_the_invitations_for_several_devices_of_all_managers() {
    let (mut world, _) = world_of(4, &[Access::Manage, Access::Write, Access::Write]);
    let teams = [0, 1].map(|manager| {
        let invited = invite(&mut world, manager, Access::Write);
        let query = build!(UsesQuery { invitation: Some(invited.code.clone()), most: 50 });
        world.call(manager, Call::Uses(query)).unwrap().unwrap();
        invited
    });
    // A device that leaves ends no invitation.
    world.ask(3, Request::Leave { space: None }).unwrap().unwrap();
    world.run_for(WHILE).unwrap();

    world.kill(1);
    let said = world.ask(0, Request::Revoke { space: None, node: world.id(2).to_string() }).unwrap();
    assert!(matches!(&said, Ok(Reply::Done { message }) if message.contains(&teams[0].code)), "{said:?}");
    world.start_after(1, Duration::ZERO);
    world.run_for(WHILE).unwrap();
    for team in teams {
        let refusal = world.ask(2, join(team.invitation)).unwrap().unwrap_err();
        assert!(refusal.message.contains("withdrawn"), "{refusal:?}");
    }
}

fn team_invitation(world: &mut World, manager: usize) -> String {
    let invited = invite(world, manager, Access::Write);
    let query = build!(UsesQuery { invitation: Some(invited.code), most: 50 });
    world.call(manager, Call::Uses(query)).unwrap().unwrap();
    invited.invitation
}

/// NODE-149.
#[test]
fn a_manager_lists_the_invitation_of_another_also_while_that_is_off_and_withdraws_it() {
    let (mut world, _) = world_of(5, &[Access::Manage, Access::Write]);
    let others = |world: &mut World, node| match world.call(node, Call::Uses(UsesQuery::default())) {
        Ok(Ok(Response::Uses(uses))) => uses.of_others,
        other => panic!("{other:?}"),
    };
    let team = team_invitation(&mut world, 1);
    world.run_for(WHILE).unwrap();
    world.kill(1);
    let listed = others(&mut world, 0);
    assert_eq!((listed.len(), listed[0].uses, others(&mut world, 2).len()), (1, (0, 50), 0));

    world.start_after(1, Duration::ZERO);
    world.run_for(WHILE).unwrap();
    world.ask(0, Request::Withdraw { code: listed[0].id.clone() }).unwrap().unwrap();
    let newcomer = world.add_machine();
    world.run_for(WHILE).unwrap();
    assert_eq!(others(&mut world, 0), []);
    assert!(world.ask(newcomer, join(team)).unwrap().unwrap_err().message.contains("withdrawn"));
}

#[test]
fn a_device_that_has_left_joins_again_by_the_invitation_of_the_team() {
    let (mut world, _) = world_of(6, &[Access::Write]);
    let colleague = world.add_machine();
    world.run_for(WHILE).unwrap();
    let team = team_invitation(&mut world, 0);
    for _ in 0..2 {
        world.ask(colleague, join(team.clone())).unwrap().unwrap();
        world.run_for(WHILE).unwrap();
        world.ask(colleague, Request::Leave { space: None }).unwrap().unwrap();
        world.run_for(WHILE).unwrap();
    }
}

/// NODE-150. The first machine is a hub for everybody.
#[test]
fn a_revoked_device_is_disconnected_also_after_an_absence_and_can_be_invited_again() {
    let (mut world, _) = world_of(7, &[Access::Write, Access::Write, Access::Write]);
    world.kill(3);
    for node in [2, 3] {
        world.ask(0, Request::Revoke { space: None, node: world.id(node).to_string() }).unwrap().unwrap();
    }
    world.start_after(3, WHILE);
    world.run_for(Duration::from_secs(120)).unwrap();
    let dials = world.dials(2) + world.dials(3);
    world.run_for(Duration::from_secs(120)).unwrap();
    assert_eq!((world.sessions(1), world.dials(2) + world.dials(3)), (1, dials));

    let invited = invite(&mut world, 0, Access::Write);
    world.ask(2, join(invited.invitation)).unwrap().unwrap();
    world.run_for(Duration::from_secs(60)).unwrap();
    assert_eq!(world.sessions(1), 2);
}

/// NODE-6. The maker of the invitation hears of the farewell first.
#[test]
fn a_device_does_not_escape_its_revocation_by_leaving() {
    let (mut world, _) = world_of(9, &[Access::Manage]);
    let colleague = world.add_machine();
    world.run_for(WHILE).unwrap();
    let team = team_invitation(&mut world, 1);
    world.ask(colleague, join(team.clone())).unwrap().unwrap();
    world.run_for(WHILE).unwrap();
    world.partition(|node| node == 0);
    world.run_for(WHILE).unwrap();
    let revoke = Request::Revoke { space: None, node: world.id(colleague).to_string() };
    world.ask(0, revoke).unwrap().unwrap();
    world.ask(colleague, Request::Leave { space: None }).unwrap().unwrap();
    world.run_for(WHILE).unwrap();
    world.heal();
    world.run_for(5 * WHILE).unwrap();
    assert!(world.ask(colleague, join(team)).unwrap().is_err());
}
