//! Spaces that are renamed, moved and left.

use std::time::Duration;

use cs_proto::api::{Access, ProblemCode, Reply, Request, SpaceState};
use cs_sim::scene::{file, invite, put, world_of};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_device_that_leaves_keeps_its_files_and_receives_nothing_more() {
    let (mut world, _) = world_of(90, &[Access::Write, Access::Write]);
    world.ask(1, Request::Leave { space: None }).unwrap().unwrap();
    world.run_for(10 * SECOND).unwrap();
    assert!(world.spaces(1).is_empty());
    put(&mut world, 0, "new", b"text");
    world.run_for(10 * SECOND).unwrap();
    assert_eq!(file(&world, 1, "new"), None);
    assert_eq!(file(&world, 1, "a/first").as_deref(), Some(&b"hello"[..]));
    assert_eq!(file(&world, 2, "new").as_deref(), Some(&b"text"[..]));
    // No member waits for it, and it has no rights any more.
    assert_eq!(world.spaces(0)[0].devices.len(), 1);
    let Some(Ok(Reply::Members { members })) = world.ask_now(0, Request::Who { space: None }) else {
        panic!()
    };
    assert_eq!(members.len(), 2);
    // It can join again with its old files.
    let invite = Request::Invite { space: None, access: Access::Write, expires_s: 600, history: None };
    let Reply::Invited(invited) = world.ask(0, invite).unwrap().unwrap() else { panic!("no invitation") };
    let join = Request::Join { ticket: invited.invitation, folder: Some("/d".into()), limit_s: None };
    world.ask(1, join).unwrap().unwrap();
    world.run_for(30 * SECOND).unwrap();
    assert_eq!(file(&world, 1, "new").as_deref(), Some(&b"text"[..]));
    assert_eq!(world.spaces(0)[0].conflicts, 0);
}

/// A regression: the manager revoked the new access together with the old one.
#[test]
fn a_device_that_joins_again_at_once_keeps_its_new_access() {
    let (mut world, _) = world_of(93, &[Access::Write]);
    for (round, access) in [Access::Read, Access::Write].into_iter().enumerate() {
        let invite = Request::Invite { space: None, access, expires_s: 600, history: None };
        let Reply::Invited(invited) = world.ask(0, invite).unwrap().unwrap() else { panic!("no invitation") };
        world.ask(1, Request::Leave { space: None }).unwrap().unwrap();
        assert!(world.spaces(1).is_empty(), "the answer comes when it is true");
        let join =
            |ticket: &str| Request::Join { ticket: ticket.into(), folder: Some("/d".into()), limit_s: None };
        world.ask(1, join(&invited.invitation)).unwrap().unwrap();
        world.run_for(30 * SECOND).unwrap();
        let expected = if access == Access::Read { "read" } else { "write" };
        assert_eq!(world.spaces(1)[0].access, expected);
        let name = format!("new-{round}");
        put(&mut world, 0, &name, b"text");
        world.run_for(10 * SECOND).unwrap();
        assert_eq!(file(&world, 1, &name).as_deref(), Some(&b"text"[..]));
    }
}

#[test]
fn a_revoked_device_reports_that_in_its_status() {
    let (mut world, _) = world_of(94, &[Access::Write]);
    assert_eq!(world.spaces(1)[0].problems, []);
    let node = world.spaces(0)[0].devices[0].node.clone();
    world.ask(0, Request::Revoke { space: None, node }).unwrap().unwrap();
    world.run_for(5 * SECOND).unwrap();
    let space = &world.spaces(1)[0];
    assert_eq!(space.state, SpaceState::Stopped);
    assert!(space.problems[0].why.contains("it was revoked"), "{:?}", space.problems);
    assert_eq!(world.spaces(0)[0].problems, []);
}

#[test]
fn two_spaces_cannot_have_one_name() {
    let (mut world, _) = world_of(95, &[]);
    let taken = world.spaces(0)[0].name.clone();
    let share = Request::Share {
        folder: "/other".into(),
        name: Some(taken),
        access: Access::Write,
        expires_s: 600,
        history: None,
    };
    assert_eq!(world.ask(0, share).unwrap().unwrap_err().code, ProblemCode::Usage);
    assert_eq!(world.spaces(0).len(), 1);
}

#[test]
fn the_only_manager_cannot_leave_while_there_are_other_members() {
    let (mut world, _) = world_of(91, &[Access::Write]);
    let problem = world.ask(0, Request::Leave { space: None }).unwrap().unwrap_err();
    assert!(problem.hint.contains("--manage"), "{problem:?}");
    assert_eq!(world.spaces(0).len(), 1);
}

#[test]
fn a_withdrawn_invitation_admits_no_device() {
    for is_by_code in [true, false] {
        let (mut world, _) = world_of(92, &[]);
        let invite = Request::Invite { space: None, access: Access::Write, expires_s: 600, history: None };
        let Reply::Invited(invited) = world.ask(0, invite).unwrap().unwrap() else { panic!("no invitation") };
        let code = if is_by_code { invited.code.to_lowercase() } else { invited.invitation.clone() };
        world.ask(0, Request::Withdraw { code }).unwrap().unwrap();
        assert!(world.ask(0, Request::Withdraw { code: invited.code }).unwrap().is_err(), "it is gone");
        let node = world.add_machine();
        world.run_for(3 * SECOND).unwrap();
        let join = Request::Join { ticket: invited.invitation, folder: Some("/d".into()), limit_s: None };
        assert!(world.ask(node, join).unwrap().is_err());
    }
}

/// NODE-6, NODE-7.
#[test]
fn a_folder_joins_its_own_space_again_and_does_not_use_up_the_invitation_to_another() {
    let (mut world, space) = world_of(94, &[Access::Write]);
    let join = |ticket: &str, dir: &str| Request::Join {
        ticket: ticket.into(),
        folder: Some(dir.into()),
        limit_s: None,
    };
    let own = invite(&mut world, 0, Access::Manage);
    let joined = world.ask(1, join(&own.code, "/d")).unwrap();
    assert!(matches!(&joined, Ok(Reply::Joined { space: id, .. }) if *id == space), "{joined:?}");
    assert_eq!(world.spaces(1)[0].access, "manage");

    world.edit(0, "/other", &[], |_| {});
    let (folder, access) = ("/other".into(), Access::Write);
    let share = Request::Share { folder, name: None, access, expires_s: 600, history: None };
    let Reply::Invited(other) = world.ask(0, share).unwrap().unwrap() else { panic!("no invitation") };
    for ticket in [&other.code, &other.invitation] {
        let problem = world.ask(1, join(ticket, "/d")).unwrap().unwrap_err();
        assert!(problem.code == ProblemCode::Folder && problem.hint.contains("not used"), "{problem:?}");
    }
    let third = world.add_machine();
    world.run_for(3 * SECOND).unwrap();
    world.ask(third, join(&other.invitation, "/other")).unwrap().unwrap();
}
