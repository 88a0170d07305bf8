//! Revokes devices that have written many files (NODE-41), or whose files are still on their way.

use std::time::Duration;

use cs_identity::control::MAX_FRONTIER_DOCUMENTS;
use cs_proto::api::{Access, Call, ConditionKind, Request, Response, SpaceState, Subject, UsesQuery};
use cs_proto::build;
use cs_sim::World;
use cs_sim::scene::{file, invite, join, path, put, world_of};

use crate::keeping::content;

const WHILE: Duration = Duration::from_secs(60);

/// Lets a device write empty files, which device 0 only lists, and revokes it then.
fn write_and_revoke(world: &mut World, node: usize, files: usize) {
    world.ask(0, Request::Skip { space: None, paths: vec!["a".into()] }).unwrap().unwrap();
    let before = world.spaces(0)[0].files;
    world.edit(node, "/d", &["a"], |vfs| {
        (0..files).for_each(|n| assert!(vfs.put(&path(&format!("a/{node}/{}/{n}", n / 100)), b"")));
    });
    world.run_for(WHILE).unwrap();
    world.ask(0, Request::Revoke { space: None, node: world.id(node).to_string() }).unwrap().unwrap();
    put(world, node, "late", b"after the revocation");
    world.run_for(WHILE).unwrap();
    assert_eq!(world.spaces(0)[0].files, before + files as u64);
    assert_eq!(file(world, 0, "late"), None);
    world.kill(node);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_device_with_more_files_than_a_statement_can_list_is_revoked() {
    let (mut world, _) = world_of(1, &[Access::Write]);
    write_and_revoke(&mut world, 1, MAX_FRONTIER_DOCUMENTS + 1);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_device_joins_a_space_whose_statements_exceed_one_message() {
    let (mut world, _) = world_of(2, &[Access::Read]);
    // A second grant, so that the revocation lists the files twice.
    let ticket = invite(&mut world, 0, Access::Write).invitation;
    world.ask(1, Request::Join { ticket, folder: None, limit_s: None }).unwrap().unwrap();
    write_and_revoke(&mut world, 1, 11_000);
    let node = world.add_machine();
    world.run_for(WHILE).unwrap();
    let ticket = invite(&mut world, 0, Access::Write).invitation;
    world.ask(node, Request::Join { ticket, folder: None, limit_s: None }).unwrap().unwrap();
    world.run_for(WHILE).unwrap();
    assert_eq!(world.spaces(node)[0].files, world.spaces(0)[0].files);
}

#[test]
#[cfg(feature = "long-tests")]
fn nobody_waits_for_the_content_of_a_version_that_no_longer_counts() {
    for has_asked_others in [false, true] {
        for name in ["a/first", "new"] {
            let (mut world, _) = world_of(3, &[Access::Write, Access::Write, Access::Write]);
            world.kill(0);
            world.kill(3);
            put(&mut world, 1, name, &content(1, 3_000_000));
            while world.spaces(2)[0].bytes_wanted == 0 {
                world.run_for(Duration::from_millis(1)).unwrap();
            }
            world.kill(1);
            if has_asked_others {
                world.start_after(3, Duration::ZERO);
            }
            world.run_for(WHILE).unwrap();
            world.partition(|node| node == 0);
            world.start_after(0, Duration::ZERO);
            world.run_for(WHILE).unwrap();
            world.ask(0, Request::Revoke { space: None, node: world.id(1).to_string() }).unwrap().unwrap();
            world.heal();
            world.run_for(5 * WHILE).unwrap();
            let space = world.spaces(2).remove(0);
            let offers = space
                .problems
                .iter()
                .map(|it| it.why.contains(&format!("{name}. `cosync restore --revoked`")));
            let found = (space.state, space.bytes_wanted, offers.collect());
            assert_eq!(found, (SpaceState::UpToDate, 0, vec![true]), "{name}, {has_asked_others}");
        }
    }
}

/// NODE-154. The maker of the invitation never meets the manager that has revoked.
#[test]
fn a_device_that_joins_by_an_invitation_which_a_revocation_has_ended_gets_nothing_new() {
    let (mut world, _) = world_of(5, &[Access::Manage, Access::Write, Access::Write]);
    let innocent = 3;
    let [early, late, its_friend] = [(); 3].map(|()| world.add_machine());
    let [team, of_managers] = [Access::Write, Access::Manage].map(|access| {
        let invited = invite(&mut world, 1, access);
        let uses = build!(UsesQuery { invitation: Some(invited.code.clone()), most: 50 });
        world.call(1, Call::Uses(uses)).unwrap().unwrap();
        invited
    });
    world.partition(|machine| machine == 0);
    world.run_for(WHILE).unwrap();
    world.ask(early, join(team.invitation.clone())).unwrap().unwrap();
    world.run_for(WHILE).unwrap();
    world.ask(0, Request::Revoke { space: None, node: world.id(2).to_string() }).unwrap().unwrap();
    put(&mut world, 0, "secret", b"after the revocation");
    world.run_for(WHILE).unwrap();
    world.ask(late, join(team.invitation)).unwrap().unwrap();
    let again = Request::Join { ticket: of_managers.invitation, folder: None, limit_s: None };
    world.ask(late, again).unwrap().unwrap();
    world.run_for(WHILE).unwrap();
    let ticket = invite(&mut world, late, Access::Read).invitation;
    world.ask(its_friend, join(ticket)).unwrap().unwrap();
    world.ask(late, Request::Revoke { space: None, node: world.id(innocent).to_string() }).unwrap().unwrap();
    world.run_for(WHILE).unwrap();

    world.kill(1);
    world.heal();
    world.run_for(10 * WHILE).unwrap();
    assert_eq!(
        [early, late, its_friend].map(|node| file(&world, node, "secret").is_some()),
        [true, false, false]
    );
    let Ok(Response::Conditions(report)) = world.call(0, Call::Conditions).unwrap() else {
        panic!("no list")
    };
    let told = report.conditions.iter().filter(|it| it.kind == ConditionKind::JoinedTooLate);
    let about_late = told.clone().find(|it| it.subject == Subject::Device(world.id(late).to_string()));
    assert!(about_late.unwrap().text.contains("It has revoked"), "{about_late:?}");
    assert_eq!(told.count(), 2);

    let ticket = invite(&mut world, 0, Access::Write).invitation;
    world.ask(late, Request::Join { ticket, folder: None, limit_s: None }).unwrap().unwrap();
    world.run_for(WHILE).unwrap();
    assert!(file(&world, late, "secret").is_some(), "a new invitation admits it");
}

/// NODE-150. The inviter never comes back, so the newcomer must show its grant before it can be told.
#[test]
fn a_device_whose_inviter_was_being_revoked_learns_that_it_has_no_access() {
    let (mut world, _) = world_of(7, &[Access::Manage]);
    let newcomer = world.add_machine();
    world.run_for(WHILE).unwrap();
    world.kill(0);
    let ticket = invite(&mut world, 1, Access::Write).invitation;
    world.ask(newcomer, Request::Join { ticket, folder: Some("/d".into()), limit_s: None }).unwrap().unwrap();
    world.run_for(WHILE).unwrap();
    [1, newcomer].into_iter().for_each(|node| world.kill(node));
    world.start_after(0, Duration::ZERO);
    world.run_for(WHILE).unwrap();
    world.ask(0, Request::Revoke { space: None, node: world.id(1).to_string() }).unwrap().unwrap();
    world.start_after(newcomer, Duration::ZERO);
    world.run_for(WHILE).unwrap();
    assert_eq!(world.spaces(newcomer)[0].access, "none");
}
