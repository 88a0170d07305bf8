//! A guest gets the directory as it is when it comes, and nothing of its past (NODE-165). In each world, n0 shares
//! `p` with the guest n1, and later with n2.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_folder::{Rename, Vfs};
use cs_proto::api::{Access, InviteWith, Invited, Obstacle, Ours, ProblemCode, Reply, Request};
use cs_sim::World;
use cs_sim::scene::{self, file, path, put, world_of};

use crate::groups::{Device, MAIN};

const LIMIT: Duration = Duration::from_secs(300);
const LATER: usize = 2;

/// Returns the world with the first guest, and the ID of the space of guests.
fn world(seed: u64, files: &[&str]) -> (World, String) {
    let (mut world, _) = world_of(seed, &[]);
    files.iter().for_each(|name| put(&mut world, 0, &format!("p/{name}"), b"first"));
    (1..=LATER).for_each(|node| assert_eq!(world.add_machine(), node));
    rest(&mut world);
    let part = join(&mut world, 1, None);
    (world, part)
}

fn invite(world: &mut World, history: Option<bool>) -> Invited {
    invite_by(world, 0, history)
}

fn invite_by(world: &mut World, host: usize, history: Option<bool>) -> Invited {
    let (space, path) = (Some("d".to_owned()), Some("p".to_owned()));
    let invite =
        InviteWith { space, path, access: Access::Write, expires_s: 3_600, history, until_unix_ms: None };
    let Ok(Reply::Invited(invited)) = world.ask(host, Request::InviteWith(invite)).unwrap() else { panic!() };
    invited
}

fn join(world: &mut World, node: usize, history: Option<bool>) -> String {
    let invited = invite(world, history);
    let join = Request::Join { ticket: invited.invitation, folder: Some("/g".into()), limit_s: None };
    world.ask(node, join).unwrap().unwrap();
    world.run_for(Duration::from_secs(20)).unwrap();
    invited.space
}

fn rename(world: &mut World, node: usize, from: &str, to: &str) {
    world.edit(node, "/d", &[from, to], |vfs| vfs.rename(&path(from), &path(to), Rename::NoReplace).unwrap());
}

fn rest(world: &mut World) {
    world.run_for(Duration::from_secs(20)).unwrap();
    world.converge(LIMIT).unwrap();
}

fn of_guest(world: &World, node: usize, name: &str) -> Option<String> {
    world.directory(node, "/g")?.get(&path(name)).map(|bytes| String::from_utf8(bytes).unwrap())
}

/// Returns the path of each change that a guest can read.
fn changes(world: &mut World, node: usize, part: &str) -> Vec<String> {
    let log = Request::Log { space: Some(part.into()), path: None, limit: usize::MAX };
    let Some(Ok(Reply::Log { entries })) = world.ask_now(node, log) else { panic!("no log") };
    let mut paths = Vec::from_iter(entries.into_iter().map(|entry| entry.path));
    paths.sort();
    paths
}

fn world_with_past(seed: u64) -> (World, String) {
    let (mut world, part) = world(seed, &["deleted", "edited", "same"]);
    Device(&mut world, 0).remove("p/deleted");
    put(&mut world, 0, "p/edited", b"second");
    rest(&mut world);
    (world, part)
}

#[test]
fn a_later_guest_gets_only_the_present_versions() {
    let (mut world, part) = world_with_past(1);
    join(&mut world, LATER, None);
    rest(&mut world);
    assert_eq!(changes(&mut world, LATER, &part), ["edited", "same"]);
    assert_eq!(of_guest(&world, LATER, "edited").as_deref(), Some("second"));

    // It needs no manager to read them again.
    [0, LATER].into_iter().for_each(|node| world.kill(node));
    world.start_after(LATER, Duration::from_secs(1));
    world.run_for(Duration::from_secs(5)).unwrap();
    world.edit(LATER, "/g", &["same"], |vfs| assert!(vfs.put(&path("same"), b"by the guest")));
    rest(&mut world);
    assert_eq!(of_guest(&world, 1, "same").as_deref(), Some("by the guest"));
    assert_eq!(world.spaces(LATER)[0].conflicts, 0);
}

#[test]
fn a_later_guest_gets_no_past_with_other_rights_either() {
    let (mut world, part) = world_with_past(10);
    join(&mut world, LATER, None);
    let (space, access) = (Some(part.clone()), Access::Manage);
    let invite = Request::Invite { space, access, expires_s: 3_600, history: None };
    let Ok(Reply::Invited(invited)) = world.ask(0, invite).unwrap() else { panic!("no invitation") };
    let join = Request::Join { ticket: invited.invitation, folder: None, limit_s: None };
    world.ask(LATER, join).unwrap().unwrap();
    rest(&mut world);
    assert_eq!(changes(&mut world, LATER, &part), ["edited", "same"]);
}

#[test]
fn an_invitation_can_give_the_past_too_or_only_the_future() {
    for (history, count) in [(true, 5), (false, 0)] {
        let (mut world, part) = world_with_past(2);
        join(&mut world, LATER, Some(history));
        assert_eq!(changes(&mut world, LATER, &part).len(), count);
    }
}

#[test]
fn a_later_guest_gets_what_an_absent_one_has_changed_before_it_came() {
    let (mut world, _) = world_with_past(3);

    world.ask(1, Request::Pause { space: None }).unwrap().unwrap();
    world.edit(1, "/g", &["same"], |vfs| vfs.remove_all(&path("same")));
    for text in ["third", "fourth"] {
        world.edit(1, "/g", &["edited"], |vfs| assert!(vfs.put(&path("edited"), text.as_bytes())));
        world.run_for(Duration::from_secs(10)).unwrap();
    }
    join(&mut world, LATER, None);
    assert_eq!(of_guest(&world, LATER, "same").as_deref(), Some("first"));
    world.ask(1, Request::Resume { space: None }).unwrap().unwrap();
    rest(&mut world);
    assert_eq!(["same", "edited"].map(|name| of_guest(&world, LATER, name)), [None, Some("fourth".into())]);
    assert_eq!(world.spaces(LATER)[0].conflicts, 0);
}

#[test]
fn a_guest_that_is_invited_again_goes_on_with_its_files_and_reads_nothing_of_the_time_between() {
    let (mut world, part) = world(4, &["deleted", "edited"]);
    let revoke = Request::Revoke { space: Some(part.clone()), node: world.id(1).to_string() };
    world.ask(0, revoke).unwrap().unwrap();
    for (name, text) in [("p/between", "secret"), ("p/edited", "secret"), ("p/edited", "third")] {
        put(&mut world, 0, name, text.as_bytes());
        world.run_for(Duration::from_secs(10)).unwrap();
    }
    ["p/between", "p/deleted"].into_iter().for_each(|name| Device(&mut world, 0).remove(name));
    world.run_for(Duration::from_secs(20)).unwrap();
    join(&mut world, 1, None);
    rest(&mut world);
    assert_eq!(changes(&mut world, 1, &part), ["deleted", "deleted", "edited", "edited"]);
    assert_eq!(["deleted", "edited"].map(|name| of_guest(&world, 1, name)), [None, Some("third".into())]);
    assert_eq!(world.spaces(1)[0].conflicts, 0);
}

/// Deletes a file while the host is stopped, and starts that with a slow scan.
fn delete_unseen(world: &mut World) {
    world.kill(0);
    Device(world, 0).remove("p/deleted");
    world.slow_opening(0, Duration::from_secs(15));
    world.start_after(0, Duration::ZERO);
    world.run_for(Duration::from_secs(2)).unwrap();
}

#[test]
fn a_new_guest_waits_for_the_deletions_that_the_scan_after_a_start_finds() {
    let (mut world, part) = world(6, &["deleted", "same"]);
    delete_unseen(&mut world);
    join(&mut world, LATER, None);
    rest(&mut world);
    assert_eq!(changes(&mut world, LATER, &part), ["same"]);
}

#[test]
fn a_guest_with_an_earlier_invitation_waits_for_them_too() {
    let (mut world, part) = world(6, &["deleted", "same"]);
    let ticket = invite(&mut world, None).invitation;
    delete_unseen(&mut world);
    world.command(LATER, Request::Join { ticket, folder: Some("/g".into()), limit_s: None }).unwrap();
    rest(&mut world);
    assert_eq!(changes(&mut world, LATER, &part), ["same"]);
}

#[test]
fn a_new_guest_gets_no_past_of_a_host_that_has_met_nobody_since_its_start() {
    let (world, part) = world(13, &["deleted", "same"]);
    join_after_lonely_start(world, &part);
}

#[test]
fn nor_of_one_that_waits_for_another_host() {
    let (mut world, part) = world(14, &["deleted", "same"]);
    add_host(&mut world);
    join_after_lonely_start(world, &part);
}

fn add_host(world: &mut World) -> usize {
    add_member(world, Access::Manage)
}

fn add_member(world: &mut World, access: Access) -> usize {
    let member = world.add_machine();
    world.run_for(Duration::from_secs(3)).unwrap();
    let invite = Request::Invite { space: Some("d".into()), access, expires_s: 60, history: None };
    let Ok(Reply::Invited(invited)) = world.ask(0, invite).unwrap() else { panic!("no invitation") };
    world.ask(member, scene::join(invited.invitation)).unwrap().unwrap();
    rest(world);
    member
}

#[test]
fn nor_of_one_that_had_closed_the_directory_without_guests() {
    let (mut world, part) = world(15, &["deleted", "same"]);
    let host = add_host(&mut world);
    let revoke = Request::Revoke { space: Some(part.clone()), node: world.id(1).to_string() };
    world.ask(0, revoke).unwrap().unwrap();
    world.run_for(Duration::from_secs(20)).unwrap();
    [0, 1].into_iter().for_each(|node| world.kill(node));
    Device(&mut world, host).remove("p/deleted");
    world.run_for(Duration::from_secs(20)).unwrap();
    let invited = invite_by(&mut world, host, None);
    let join = Request::Join { ticket: invited.invitation, folder: Some("/g".into()), limit_s: None };
    world.ask(LATER, join).unwrap().unwrap();
    world.run_for(Duration::from_secs(60)).unwrap();
    assert_eq!(changes(&mut world, LATER, &invited.space), ["same"]);
    assert_eq!(of_guest(&world, LATER, "same").as_deref(), Some("first"));
}

#[test]
fn a_new_guest_gets_no_file_that_was_deleted_just_before() {
    for is_by_other_host in [false, true] {
        let (mut world, part) = world(16, &["deleted", "same"]);
        let host = add_host(&mut world);
        let ticket = invite(&mut world, None).invitation;
        if is_by_other_host {
            world.ask(host, Request::Leave { space: Some(part.clone()) }).unwrap().unwrap();
            world.run_for(Duration::from_secs(20)).unwrap();
            world.kill(0);
            world.start_after(0, Duration::from_secs(5));
            Device(&mut world, host).remove("p/deleted");
            world.run_for(Duration::from_secs(5)).unwrap();
        } else {
            // The watcher reports nothing.
            world.edit(0, "/d", &[], |vfs| vfs.remove_all(&path("p/deleted")));
        }
        world
            .ask(LATER, Request::Join { ticket, folder: Some("/g".into()), limit_s: None })
            .unwrap()
            .unwrap();
        world.run_for(Duration::from_secs(60)).unwrap();
        assert_eq!(changes(&mut world, LATER, &part), ["same"], "{is_by_other_host}");
    }
}

#[test]
fn nor_one_that_a_second_host_has_deleted_before_it_ever_opened_the_directory() {
    for is_first_off in [false, true] {
        let (mut world, _) = world_of(17, &[Access::Manage]);
        ["p/deleted", "p/same"].into_iter().for_each(|name| put(&mut world, 0, name, b"first"));
        assert_eq!(world.add_machine(), LATER);
        rest(&mut world);
        let part = invite(&mut world, None).space;
        world.run_for(Duration::from_secs(20)).unwrap();
        if is_first_off {
            world.kill(0);
            world.run_for(Duration::from_secs(60)).unwrap();
        }
        let ticket = invite_by(&mut world, 1, None).invitation;
        Device(&mut world, 1).remove("p/deleted");
        world
            .ask(LATER, Request::Join { ticket, folder: Some("/g".into()), limit_s: None })
            .unwrap()
            .unwrap();
        world.run_for(Duration::from_secs(60)).unwrap();
        assert_eq!(changes(&mut world, LATER, &part), ["same"], "{is_first_off}");
        assert_eq!(world.spaces(LATER)[0].name, "p");
    }
}

#[test]
fn no_guest_joins_while_an_unusable_ignore_file_hides_deletions() {
    for ignore_file in [".cosyncignore", "p/.cosyncignore"] {
        let (mut world, part) = world(18, &["deleted", "same"]);
        let ticket = invite(&mut world, None).invitation;
        let join = || Request::Join { ticket: ticket.clone(), folder: Some("/g".into()), limit_s: Some(20) };
        put(&mut world, 0, ignore_file, &b"# a comment\n".repeat(30_000));
        world.run_for(Duration::from_secs(10)).unwrap();
        Device(&mut world, 0).remove("p/deleted");
        assert!(world.ask(LATER, join()).unwrap().is_err(), "{ignore_file}");
        Device(&mut world, 0).remove(ignore_file);
        world.run_for(Duration::from_secs(10)).unwrap();
        world.ask(LATER, join()).unwrap().unwrap();
        world.run_for(Duration::from_secs(20)).unwrap();
        assert_eq!(changes(&mut world, LATER, &part), ["same"]);
    }
}

/// Checks that a join fails until `release` has run, and that the guest then gets only the file `same`.
fn assert_join_waits_for(mut world: World, part: &str, release: Request) {
    let ticket = invite(&mut world, None).invitation;
    let join = || Request::Join { ticket: ticket.clone(), folder: Some("/g".into()), limit_s: Some(20) };
    assert!(world.ask(LATER, join()).unwrap().is_err());
    world.ask(0, release).unwrap().unwrap();
    world.ask(LATER, join()).unwrap().unwrap();
    world.run_for(Duration::from_secs(60)).unwrap();
    assert_eq!(changes(&mut world, LATER, part), ["same"]);
}

#[test]
fn no_guest_joins_a_paused_host_since_another_one_would_give_it_deleted_files() {
    let (mut world, part) = world(19, &["deleted", "same"]);
    add_host(&mut world);
    world.ask(0, Request::Pause { space: None }).unwrap().unwrap();
    Device(&mut world, 0).remove("p/deleted");
    assert_join_waits_for(world, &part, Request::Resume { space: None });
}

#[test]
fn a_guest_gets_no_deleted_file_from_a_host_that_its_inviter_cannot_reach() {
    for seed in 21..25 {
        let (mut world, part) = world(seed, &["deleted", "same"]);
        let other = add_host(&mut world);
        world.kill(1);
        [(0, other), (other, 0)].into_iter().for_each(|(from, to)| world.cut(from, to));
        Device(&mut world, 0).remove("p/deleted");
        join(&mut world, LATER, None);
        assert_eq!(changes(&mut world, LATER, &part), ["same"], "{seed}");
    }
}

#[test]
fn nor_an_old_version_that_an_absent_host_brings_along_later() {
    for is_deleted in [true, false] {
        let (mut world, part) = world(25, &["same"]);
        let other = add_host(&mut world);
        world.ask(0, Request::Pause { space: Some(part.clone()) }).unwrap().unwrap();
        put(&mut world, other, "p/x", b"old");
        world.run_for(Duration::from_secs(10)).unwrap();
        world.kill(0);
        let changed_ms = world.unix_ms(other);
        match is_deleted {
            true => Device(&mut world, other).remove("p/x"),
            false => put(&mut world, other, "p/x", b"newer"),
        }
        world.run_for(Duration::from_secs(10)).unwrap();
        let ticket = invite_by(&mut world, other, None).invitation;
        world
            .ask(LATER, Request::Join { ticket, folder: Some("/g".into()), limit_s: None })
            .unwrap()
            .unwrap();
        world.start_after(0, Duration::ZERO);
        world.run_for(Duration::from_millis(100)).unwrap();
        world.ask(0, Request::Resume { space: None }).unwrap().unwrap();
        rest(&mut world);
        assert!(!reads_version_before(&mut world, &part, changed_ms), "{is_deleted}");
        assert_eq!(changes(&mut world, LATER, &part).contains(&"x".into()), !is_deleted);
        assert_eq!(of_guest(&world, LATER, "x"), (!is_deleted).then(|| "newer".to_owned()));
    }
}

#[test]
fn nor_the_name_of_one_that_only_the_absent_host_has_ever_passed_on() {
    for name in ["p/x", "p/x/inner", "p/x/.git/HEAD"] {
        assert_eq!(changes_after_late_deletion(name), ["same"], "{name}");
    }
}

fn changes_after_late_deletion(name: &str) -> Vec<String> {
    let (mut world, part) = world(26, &["same"]);
    let [other, member] = [(); 2].map(|()| add_host(&mut world));
    world.ask(member, Request::Pause { space: Some(part.clone()) }).unwrap().unwrap();
    [1, other].into_iter().for_each(|node| world.kill(node));
    put(&mut world, member, name, b"ref: refs/heads/main\n");
    world.run_for(Duration::from_secs(10)).unwrap();
    world.kill(0);
    Device(&mut world, member).remove("p/x");
    world.run_for(Duration::from_secs(10)).unwrap();
    world.start_after(other, Duration::ZERO);
    world.run_for(Duration::from_secs(60)).unwrap();
    let ticket = invite_by(&mut world, other, None).invitation;
    world.ask(LATER, Request::Join { ticket, folder: Some("/g".into()), limit_s: None }).unwrap().unwrap();
    world.start_after(0, Duration::ZERO);
    world.run_for(Duration::from_secs(60)).unwrap();
    changes(&mut world, LATER, &part)
}

/// Returns a world in which n0 has invited to `p`, and nobody has come. n1 is a second host.
fn world_with_unused_invitation(seed: u64) -> (World, String) {
    let (mut world, _) = world_of(seed, &[Access::Manage]);
    ["p/deleted", "p/same"].into_iter().for_each(|name| put(&mut world, 0, name, b"first"));
    assert_eq!(world.add_machine(), LATER);
    rest(&mut world);
    let part = invite(&mut world, None).space;
    world.run_for(Duration::from_secs(20)).unwrap();
    (world, part)
}

#[test]
fn nor_one_that_a_host_still_has_which_returns_while_the_inviter_is_away() {
    assert_returning_host_shows_nothing(|_| {});
}

#[test]
fn nor_one_that_such_a_host_has_saved_again_with_the_same_bytes() {
    assert_returning_host_shows_nothing(|world| put(world, 1, "p/deleted", b"first"));
}

#[test]
fn nor_one_that_it_has_renamed_until_the_inviter_is_back() {
    let (mut world, part) = world_with_returned_host(|world| rename(world, 1, "p/deleted", "p/renamed"));
    assert_eq!(changes(&mut world, LATER, &part), ["new", "same"]);
    let mut problems = world.spaces(1).into_iter().flat_map(|it| it.problems);
    assert!(problems.any(|it| it.why.contains("may have deleted them before they came: renamed.")));
    world.start_after(0, Duration::ZERO);
    rest(&mut world);
    assert_eq!(of_guest(&world, LATER, "renamed").as_deref(), Some("first"));
}

/// Returns a world in which n0 has deleted a file, has admitted a guest and has stopped. Then n1 has returned.
fn world_with_returned_host(while_away: fn(&mut World)) -> (World, String) {
    let (mut world, part) = world_with_unused_invitation(29);
    world.kill(1);
    Device(&mut world, 0).remove("p/deleted");
    join(&mut world, LATER, None);
    world.kill(0);
    while_away(&mut world);
    // The guest brings the deletion before the folder of the part has seen the file.
    world.slow_opening(1, Duration::from_secs(15));
    world.start_after(1, Duration::ZERO);
    world.run_for(Duration::from_secs(120)).unwrap();
    put(&mut world, 1, "p/new", b"present");
    world.run_for(Duration::from_secs(20)).unwrap();
    (world, part)
}

fn assert_returning_host_shows_nothing(while_away: fn(&mut World)) {
    let (mut world, part) = world_with_returned_host(while_away);
    assert_eq!(changes(&mut world, LATER, &part), ["new", "same"]);
    world.start_after(0, Duration::ZERO);
    rest(&mut world);
    assert_eq!(changes(&mut world, LATER, &part), ["new", "same"]);
}

#[test]
fn the_restore_of_a_directory_leaves_out_what_was_deleted_after_the_invitation_and_before_the_join() {
    let (mut world, _) = world_with_unused_invitation(30);
    Device(&mut world, 0).remove("p/deleted");
    join(&mut world, LATER, None);
    Device(&mut world, 0).remove("p/same");
    world.run_for(Duration::from_secs(10)).unwrap();
    world
        .ask(1, Request::Restore { space: Some("d".into()), path: "p".into(), version: None })
        .unwrap()
        .unwrap();
    rest(&mut world);
    assert_eq!(["deleted", "same"].map(|name| of_guest(&world, LATER, name).is_some()), [false, true]);
}

#[test]
fn a_directory_that_was_deleted_before_its_guests_had_a_file_is_theirs_after_a_restore() {
    let (mut world, _) = world_of(32, &[]);
    world.edit(0, "/d", &["p"], |vfs| vfs.make_dir(&path("p")).unwrap());
    assert_eq!(world.add_machine(), 1);
    rest(&mut world);
    invite(&mut world, None);
    world.run_for(Duration::from_secs(5)).unwrap();
    Device(&mut world, 0).remove("p");
    world.run_for(Duration::from_secs(20)).unwrap();
    world
        .ask(0, Request::Restore { space: Some("d".into()), path: "p".into(), version: None })
        .unwrap()
        .unwrap();
    world.run_for(Duration::from_secs(20)).unwrap();
    put(&mut world, 0, "p/new", b"first");
    join(&mut world, 1, None);
    assert_eq!(of_guest(&world, 1, "new").as_deref(), Some("first"));
}

#[test]
fn a_restore_that_has_only_such_files_says_why_nothing_comes_back() {
    let (mut world, _) = world_with_past(31);
    join(&mut world, LATER, None);
    let restore = Request::Restore { space: Some("d".into()), path: "p".into(), version: None };
    let refusal = world.ask(0, restore).unwrap().unwrap_err();
    assert!(refusal.message.contains("deleted before its guests came"), "{refusal:?}");
}

#[test]
fn a_deleted_file_of_a_guest_does_not_come_back_with_a_host_that_had_passed_it_on_too() {
    let (mut world, part) = world(27, &["same"]);
    let (other, member) = (add_host(&mut world), add_member(&mut world, Access::Write));
    [0, member].into_iter().for_each(|node| world.kill(node));
    world.run_for(Duration::from_secs(60)).unwrap();
    world.edit(1, "/g", &["x"], |vfs| assert!(vfs.put(&path("x"), b"by the guest")));
    world.run_for(Duration::from_secs(20)).unwrap();
    assert!(file(&world, other, "p/x").is_some());
    world.kill(other);
    [0, member].into_iter().for_each(|node| world.start_after(node, Duration::ZERO));
    world.run_for(Duration::from_secs(120)).unwrap();
    assert!(file(&world, 0, "p/x").is_some());
    Device(&mut world, 0).remove("p/x");
    world.run_for(Duration::from_secs(20)).unwrap();
    join(&mut world, LATER, None);
    world.start_after(other, Duration::ZERO);
    let returned_ms = world.unix_ms(0);
    rest(&mut world);
    assert_eq!([of_guest(&world, LATER, "x"), Device(&mut world, other).text("p/x")], [None, None]);
    assert!(!reads_version_before(&mut world, &part, returned_ms + 60_000));
}

#[test]
fn a_guest_gets_no_ignored_file_that_replaces_one_which_has_just_arrived() {
    let (mut world, _) = world(28, &["same"]);
    let other = add_host(&mut world);
    put(&mut world, 0, ".cosyncignore", b"*.secret");
    rest(&mut world);
    put(&mut world, 0, "p/a.secret", b"private");
    world.run_for(Duration::from_secs(20)).unwrap();
    put(&mut world, other, "p/x", b"shared");
    while file(&world, 0, "p/x").is_none() {
        world.run_for(Duration::from_millis(1)).unwrap();
    }
    world.run_for(Duration::from_millis(1)).unwrap();
    let names = ["p/a.secret", "p/x"];
    world.edit(0, "/d", &names, |vfs| {
        vfs.remove_all(&path(names[1]));
        vfs.rename(&path(names[0]), &path(names[1]), Rename::NoReplace).unwrap();
    });
    world.run_for(Duration::from_secs(60)).unwrap();
    assert_ne!(of_guest(&world, 1, "x").as_deref(), Some("private"));
}

/// Whether the later guest can read a version of `x` from before a time.
fn reads_version_before(world: &mut World, part: &str, unix_ms: u64) -> bool {
    let log = Request::Log { space: Some(part.into()), path: None, limit: usize::MAX };
    let Some(Ok(Reply::Log { entries })) = world.ask_now(LATER, log) else { panic!("no log") };
    entries.iter().any(|it| it.path == "x" && it.unix_ms < unix_ms)
}

#[test]
fn no_guest_joins_while_its_host_holds_back_a_large_deletion() {
    let (mut world, part) = world(20, &["same"]);
    (0..200).for_each(|number| put(&mut world, 0, &format!("p/old/{number}"), &[number]));
    let member = add_member(&mut world, Access::Write);
    world.run_for(Duration::from_secs(3_600)).unwrap();
    Device(&mut world, member).remove("p/old");
    world.run_for(Duration::from_secs(30)).unwrap();
    assert_join_waits_for(world, &part, Request::Deletions { space: Some("d".into()), accept: true });
}

fn join_after_lonely_start(mut world: World, part: &str) {
    (0..world.len()).filter(|node| *node != LATER).for_each(|node| world.kill(node));
    world.start_after(0, Duration::ZERO);
    world.run_for(Duration::from_secs(5)).unwrap();
    put(&mut world, 0, "p/between", b"secret");
    world.run_for(Duration::from_secs(20)).unwrap();
    ["p/between", "p/deleted"].into_iter().for_each(|name| Device(&mut world, 0).remove(name));
    put(&mut world, 0, "p/new", b"present");
    world.run_for(Duration::from_secs(20)).unwrap();
    join(&mut world, LATER, None);
    assert_eq!(changes(&mut world, LATER, part), ["new", "same"]);
}

#[test]
fn a_join_that_ends_before_that_scan_says_so_and_spends_nothing() {
    let (mut world, _) = world(6, &["deleted", "same"]);
    let ticket = invite(&mut world, None).invitation;
    let join = |limit_s| Request::Join { ticket: ticket.clone(), folder: Some("/g".into()), limit_s };
    delete_unseen(&mut world);
    let problem = world.ask(LATER, join(Some(5))).unwrap().unwrap_err();
    assert!(problem.message.contains("It first scans its folder"), "{problem:?}");
    world.ask(LATER, join(None)).unwrap().unwrap();
}

#[test]
fn a_guest_that_is_invited_again_reads_nothing_that_was_written_just_after_it_left() {
    let (mut world, part) = world(11, &["same"]);
    world.command(1, Request::Leave { space: None }).unwrap();
    put(&mut world, 0, "p/between", b"secret");
    world.run_for(Duration::from_secs(20)).unwrap();
    Device(&mut world, 0).remove("p/between");
    world.run_for(Duration::from_secs(20)).unwrap();
    join(&mut world, 1, None);
    rest(&mut world);
    assert_eq!(changes(&mut world, 1, &part), ["same"]);
}

#[test]
fn nor_what_another_guest_wrote_while_no_manager_ran() {
    let (mut world, part) = world(12, &["same"]);
    join(&mut world, LATER, None);
    world.kill(0);
    world.ask(1, Request::Leave { space: None }).unwrap().unwrap();
    world.edit(LATER, "/g", &["between"], |vfs| assert!(vfs.put(&path("between"), b"secret")));
    world.run_for(Duration::from_secs(20)).unwrap();
    world.start_after(0, Duration::ZERO);
    world.run_for(Duration::from_secs(90)).unwrap();
    assert_eq!(file(&world, 0, "p/between").as_deref(), Some(&b"secret"[..]));
    Device(&mut world, 0).remove("p/between");
    world.run_for(Duration::from_secs(20)).unwrap();
    join(&mut world, 1, None);
    rest(&mut world);
    assert_eq!(changes(&mut world, 1, &part), ["same"]);
}

#[test]
fn a_later_guest_with_an_old_copy_brings_nothing_back() {
    let (mut world, _) = world(7, &["deleted", "edited", "renamed", "dir/file", ".git/HEAD"]);
    put(&mut world, 0, "p/.git/HEAD", b"ref: refs/heads/main\n");
    Device(&mut world, 0).commit(1);
    rest(&mut world);
    let copy = world.directory(1, "/g").unwrap().contents();
    world.edit(LATER, "/g", &[], |vfs| {
        let files = copy.iter().filter(|(_, (.., bytes))| !bytes.is_empty());
        files.for_each(|(name, (.., bytes))| assert!(vfs.put(name, bytes)));
    });
    ["p/deleted", "p/dir"].into_iter().for_each(|name| Device(&mut world, 0).remove(name));
    put(&mut world, 0, "p/edited", b"second");
    rename(&mut world, 0, "p/renamed", "p/moved");
    Device(&mut world, 0).commit(2);
    rest(&mut world);
    join(&mut world, LATER, None);
    rest(&mut world);
    assert_eq!(
        ["p/deleted", "p/dir/file", "p/renamed"].map(|name| file(&world, 0, name)),
        [None, None, None]
    );
    assert_eq!(of_guest(&world, LATER, "edited").as_deref(), Some("second"));
    assert_eq!(world.spaces(LATER)[0].conflicts, 0);
}

#[test]
fn a_rewind_by_a_later_guest_removes_no_file_that_had_another_name() {
    let (mut world, part) = world(8, &["old"]);
    let then = world.unix_ms(0);
    world.run_for(Duration::from_secs(5)).unwrap();
    rename(&mut world, 0, "p/old", "p/new");
    rest(&mut world);
    join(&mut world, LATER, None);
    let preview = world.preview(LATER, Some(part), then).unwrap().unwrap();
    let obstacles = Vec::from_iter(preview.entries.iter().map(|it| (it.path.as_str(), it.obstacle)));
    assert_eq!(obstacles, [("new", Some(Obstacle::NoHistory))]);
}

#[test]
fn a_later_guest_that_wants_more_waits_for_a_manager_and_is_never_told_that_it_is_not_there() {
    let (mut world, _) = world_with_past(9);
    let (ticket, only) = (invite(&mut world, None).invitation, vec!["same".to_owned()]);
    let join = Request::JoinWith {
        ticket,
        folder: "/g".into(),
        limit_s: None,
        ours: Ours::Keep,
        only,
        listed: false,
    };
    world.ask(LATER, join).unwrap().unwrap();
    world.run_for(Duration::from_secs(60)).unwrap();
    world.kill(0);
    world.start_after(0, Duration::from_secs(60));
    let want = || Request::Want { space: None, paths: vec!["edited".into()] };
    assert_eq!(world.ask(LATER, want()).unwrap().unwrap_err().code, ProblemCode::Unreachable);
    world.run_for(Duration::from_secs(120)).unwrap();
    world.ask(LATER, want()).unwrap().unwrap();
    world.run_for(Duration::from_secs(20)).unwrap();
    assert_eq!(of_guest(&world, LATER, "edited").as_deref(), Some("second"));
}

#[test]
fn a_later_guest_gets_a_repository_whole_and_its_next_commit() {
    let (mut world, part) = world(5, &[".git/HEAD"]);
    put(&mut world, 0, "p/.git/HEAD", b"ref: refs/heads/main\n");
    for number in 1..=3 {
        if number == 3 {
            join(&mut world, LATER, None);
            assert_eq!(of_guest(&world, LATER, "file1").as_deref(), Some("of commit 1"));
        }
        Device(&mut world, 0).commit(number);
        rest(&mut world);
    }
    let main = of_guest(&world, LATER, ".git/refs/heads/main").map(String::into_bytes);
    assert_eq!(main, file(&world, 0, MAIN));
    let files = changes(&mut world, LATER, &part).into_iter().filter(|path| path.starts_with("file"));
    assert_eq!(BTreeSet::from_iter(files).len(), 3);
}
