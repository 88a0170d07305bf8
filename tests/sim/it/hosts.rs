//! Every manager is a host for the guests of its space. In each world, n0 shares `/d` with the
//! managers n1 and n2, and has invited the guest n3 to `part`.

use std::time::Duration;

use cs_folder::{MemVfs, Rename, Vfs, VfsFile};
use cs_proto::api::{Access, Call, InviteWith, Member, Reply, Request, UsesQuery};
use cs_proto::build;
use cs_sim::scene::{file, path, put, world_of};
use cs_sim::{Chance, World};

const LIMIT: Duration = Duration::from_secs(300);
const SECOND: Duration = Duration::from_secs(1);
const GUEST: usize = 3;

fn world_with_hosts(seed: u64) -> World {
    let (mut world, _) = world_of(seed, &[Access::Manage; 2]);
    ["a", "b"].iter().for_each(|name| write(&mut world, 0, name, "\0first"));
    world.add_machine();
    world.run_for(3 * SECOND).unwrap();
    let choices = InviteWith { path: Some("part".into()), expires_s: 60, ..InviteWith::default() };
    let Ok(Reply::Invited(invited)) = world.ask(0, Request::InviteWith(choices)).unwrap() else {
        panic!("refused")
    };
    let join = Request::Join { ticket: invited.invitation, folder: Some("/g".into()), limit_s: None };
    world.ask(GUEST, join).unwrap().unwrap();
    world.run_for(10 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    world
}

/// Returns the folder of a machine, and the path of a file of the part in it.
fn place(node: usize, name: &str) -> (&'static str, String) {
    if node == GUEST { ("/g", name.to_owned()) } else { ("/d", format!("part/{name}")) }
}

fn write(world: &mut World, node: usize, name: &str, text: &str) {
    let (dir, name) = place(node, name);
    world.edit(node, dir, &[&name], |vfs| assert!(vfs.put(&path(&name), text.as_bytes())));
}

fn read(world: &World, node: usize, name: &str) -> Option<String> {
    let (dir, name) = place(node, name);
    String::from_utf8(world.directory(node, dir)?.get(&path(&name))?).ok()
}

#[track_caller]
fn arrives(world: &mut World, nodes: &[usize], name: &str, text: Option<&str>) {
    let is_there = |world: &World| nodes.iter().all(|node| read(world, *node, name).as_deref() == text);
    assert!(world.run_until(world.now() + 90 * SECOND, is_there).unwrap(), "{name}: {text:?} at {nodes:?}");
}

fn conflicts(world: &mut World) -> u64 {
    world.run_for(10 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    (0..4).flat_map(|node| world.spaces(node)).map(|space| space.conflicts).sum()
}

pub(crate) fn who(world: &mut World, node: usize) -> Vec<Member> {
    let Some(Ok(Reply::Members { members })) = world.ask_now(node, Request::Who { space: None }) else {
        panic!("no list")
    };
    members
}

fn revoke(world: &mut World, manager: usize, node: usize) {
    world.ask(manager, Request::Revoke { space: None, node: world.id(node).to_string() }).unwrap().unwrap();
    world.run_for(5 * SECOND).unwrap();
}

/// NODE-83.
#[test]
#[cfg(feature = "long-tests")]
fn another_manager_sees_and_revokes_a_guest() {
    let mut world = world_with_hosts(1);
    world.kill(0);
    let guests: Vec<Member> = who(&mut world, 1).into_iter().filter(|it| it.access == "guest").collect();
    assert_eq!(Vec::from_iter(guests.iter().map(|it| &it.node)), [&world.id(GUEST).to_string()]);
    assert!(guests[0].why.starts_with("may write in `part`"), "{guests:?}");
    revoke(&mut world, 1, GUEST);
    write(&mut world, 1, "later", "secret");
    world.run_for(20 * SECOND).unwrap();
    assert_eq!([2, GUEST].map(|node| read(&world, node, "later").is_some()), [true, false]);
    assert_eq!(world.spaces(2).len(), 1, "a part without guests is not listed");
}

/// NODE-83.
#[test]
#[cfg(feature = "long-tests")]
fn a_revoked_manager_gets_nothing_through_the_guests() {
    let mut world = world_with_hosts(2);
    world.kill(2);
    revoke(&mut world, 1, 2);
    assert_eq!(who(&mut world, GUEST).len(), 3);
    world.start_after(2, SECOND);
    write(&mut world, GUEST, "later", "secret");
    arrives(&mut world, &[0, 1], "later", Some("secret"));
    world.run_for(20 * SECOND).unwrap();
    assert_eq!((read(&world, 2, "later"), world.spaces(2).len()), (None, 1));
}

/// NODE-74: the thief is a host too, and n2 does not know yet whom to believe.
#[test]
#[cfg(feature = "long-tests")]
fn a_host_passes_nothing_on_while_it_waits_for_a_decision_about_a_successor() {
    let mut world = world_with_hosts(31);
    crate::succession::succeed(&mut world, 1, &[0]);
    [0, 1].into_iter().for_each(|node| world.kill(node));
    write(&mut world, 2, "later", "secret");
    world.run_for(90 * SECOND).unwrap();
    assert_eq!(read(&world, GUEST, "later"), None);
}

/// NODE-84: binary files, so that a false conflict would not merge.
#[test]
#[cfg(feature = "long-tests")]
fn changes_pass_without_conflicts_while_the_hosts_come_and_go() {
    for seed in 3..cs_sim::sample_or_full(5, 30) {
        let (mut world, mut chance) = (world_with_hosts(seed), Chance::new(seed, "hosts"));
        for round in 0..10 {
            let off = chance.index(3);
            let running: Vec<usize> = (0..4).filter(|node| *node != off).collect();
            world.ask(off, Request::Stop).unwrap().unwrap();
            world.run_for(2 * SECOND).unwrap();
            for step in 0..3 {
                let (node, name) = (running[chance.index(3)], ["a", "b", "c"][chance.index(3)]);
                let text = (!chance.one_in(5)).then(|| format!("\0{round} {step}"));
                let (dir, inside) = place(node, name);
                match &text {
                    Some(text) => write(&mut world, node, name, text),
                    None => world.edit(node, dir, &[&inside], |vfs| vfs.remove_all(&path(&inside))),
                }
                arrives(&mut world, &running, name, text.as_deref());
                world.run_for(2 * SECOND).unwrap();
            }
            let last = ["a", "b", "c"].map(|name| (name, read(&world, GUEST, name)));
            assert_eq!(conflicts(&mut world), 0, "seed {seed}, round {round}");
            last.iter()
                .for_each(|(name, text)| arrives(&mut world, &[0, 1, 2, GUEST], name, text.as_deref()));
        }
    }
}

/// NODE-84, NODE-25.
#[test]
#[cfg(feature = "long-tests")]
fn an_edit_that_two_hosts_pass_on_at_different_times_is_no_conflict() {
    let mut world = world_with_hosts(40);
    (1..3).for_each(|node| world.kill(node));
    write(&mut world, GUEST, "a", "\0second");
    arrives(&mut world, &[0], "a", Some("\0second"));
    world.run_for(5 * SECOND).unwrap();
    world.kill(0);
    world.start_after(1, SECOND);
    world.start_after(2, SECOND);
    arrives(&mut world, &[1, 2], "a", Some("\0second"));
    write(&mut world, GUEST, "a", "\0third");
    arrives(&mut world, &[1, 2], "a", Some("\0third"));
    world.start_after(0, SECOND);
    world.run_for(30 * SECOND).unwrap();
    assert_eq!(conflicts(&mut world), 0);
    arrives(&mut world, &[0, 1, 2, GUEST], "a", Some("\0third"));
}

/// NODE-84.
#[test]
#[cfg(feature = "long-tests")]
fn a_manager_that_frees_the_directory_deletes_nothing_for_the_guests() {
    let mut world = world_with_hosts(41);
    world.kill(0);
    let paths = vec!["part/a".to_owned()];
    for (frees, other) in [(1, 2), (2, 1)] {
        world.ask(frees, Request::Free { space: None, paths: paths.clone(), copies: 1 }).unwrap().unwrap();
        write(&mut world, frees, "b", &format!("by {frees}"));
        arrives(&mut world, &[other, GUEST], "b", Some(&format!("by {frees}")));
        assert_eq!(file(&world, frees, "part/a"), None);
        world.ask(frees, Request::Want { space: None, paths: paths.clone() }).unwrap().unwrap();
        world.run_for(20 * SECOND).unwrap();
        arrives(&mut world, &[1, 2, GUEST], "a", Some("\0first"));
    }
}

/// NODE-84: n1 stands by, so its edit has no version in the part while n0 hangs.
#[test]
#[cfg(feature = "long-tests")]
fn a_command_does_not_replace_an_edit_that_is_not_recorded_yet() {
    let mut world = world_with_hosts(43);
    write(&mut world, 0, "list.json", r#"{"milk": 1}"#);
    arrives(&mut world, &[1, 2, GUEST], "list.json", Some(r#"{"milk": 1}"#));
    world.run_for(40 * SECOND).unwrap();
    world.hang(0);
    write(&mut world, 1, "list.json", r#"{"milk": 2}"#);
    world.run_for(2 * SECOND).unwrap();
    let (space, path) = (Some("part".into()), "list.json".into());
    let answer = world.ask(1, Request::Set { space, path, key: "tea".into(), value: 1.into() }).unwrap();
    assert_eq!(read(&world, 1, "list.json").as_deref(), Some(r#"{"milk": 2}"#));
    assert!(answer.as_ref().is_err_and(|it| it.message.contains("your edit to be recorded")), "{answer:?}");
}

/// NODE-85.
#[test]
#[cfg(feature = "long-tests")]
fn a_purge_on_any_manager_reaches_the_guests() {
    let mut world = world_with_hosts(42);
    put(&mut world, 0, "part/a", b"\0second");
    arrives(&mut world, &[1, 2, GUEST], "a", Some("\0second"));
    world.ask(1, Request::Purge { space: None, path: "part/a".into() }).unwrap().unwrap();
    world.run_for(30 * SECOND).unwrap();
    let Some(Ok(Reply::Purges { purges })) = world.ask_now(1, Request::Purges { space: None }) else {
        panic!("no list")
    };
    assert_eq!(Vec::from_iter(purges[0].members.iter().map(|it| &*it.state)), ["confirmed"; 4]);
    let restore = Request::Restore { space: None, path: "a".into(), version: None };
    assert!(world.ask(GUEST, restore).unwrap().is_err());

    world.ask(2, Request::Leave { space: Some("part".into()) }).unwrap().unwrap();
    let answer = world.ask(2, Request::Purge { space: None, path: "part/b".into() }).unwrap();
    let Ok(Reply::Purges { purges }) = answer else { panic!("{answer:?}") };
    assert_eq!(purges[0].unreached, ["part"]);
}

/// NODE-83.
#[test]
fn hosts_that_rename_the_directory_while_apart_agree_on_one_name() {
    let mut world = world_with_hosts(31);
    world.partition(|machine| machine == 1);
    for (node, name) in [(0, "one"), (1, "two")] {
        let rename = |vfs: &MemVfs| vfs.rename(&path("part"), &path(name), Rename::NoReplace).unwrap();
        world.edit(node, "/d", &["part", name], rename);
        world.run_for(5 * SECOND).unwrap();
    }
    world.converge(LIMIT).unwrap();
    let folders = [0, 1, 2].map(|node| world.spaces(node).into_iter().filter_map(|it| it.folder).max());
    assert!(folders.iter().all(|it| *it == folders[0] && it.as_deref() != Some("/d")), "{folders:?}");
}

/// NODE-83. Sizes and times do not show that the bytes differ.
#[test]
fn a_private_file_that_replaces_one_of_its_size_and_time_stays_private() {
    for seed in 32..36 {
        let mut world = world_with_hosts(seed);
        put(&mut world, 0, ".cosyncignore", b"secret\n");
        world.run_for(5 * SECOND).unwrap();
        world.edit(0, "/d", &["secret"], |vfs| {
            let shared = vfs.stat(&path("part/a")).unwrap();
            assert!(vfs.put(&path("secret"), b"\0diary"));
            vfs.open_or_create(&path("secret")).unwrap().set_meta(shared.mode, shared.mtime_ns).unwrap();
        });
        world.run_for(10 * SECOND).unwrap();
        world.edit(0, "/d", &["part/a", "secret"], |vfs| {
            vfs.rename(&path("secret"), &path("part/a"), Rename::Exchange).unwrap();
            vfs.remove_file(&path("secret")).unwrap();
        });
        world.run_for(30 * SECOND).unwrap();
        assert_eq!([1, GUEST].map(|node| read(&world, node, "a").unwrap()), ["\0first"; 2], "seed {seed}");
    }
}

/// NODE-83.
#[test]
fn a_file_of_the_directory_that_had_the_name_before_is_named_and_not_passed_on() {
    let mut world = world_with_hosts(36);
    put(&mut world, 0, "other/old", b"not for guests");
    world.run_for(5 * SECOND).unwrap();
    world.partition(|machine| machine == 1);
    world.edit(0, "/d", &["other"], |vfs| vfs.remove_all(&path("other")));
    world.run_for(5 * SECOND).unwrap();
    let rename = |vfs: &MemVfs| vfs.rename(&path("part"), &path("other"), Rename::NoReplace).unwrap();
    world.edit(0, "/d", &["part", "other"], rename);
    put(&mut world, 1, "other/new", b"not for guests");
    world.run_for(10 * SECOND).unwrap();
    world.heal();
    world.run_for(60 * SECOND).unwrap();
    assert_eq!(read(&world, GUEST, "new"), None);
    let problems = Vec::from_iter(world.spaces(0).into_iter().flat_map(|it| it.problems));
    assert!(
        problems.iter().any(|it| it.why.contains("another directory of that name: new.")),
        "{problems:?}"
    );

    put(&mut world, 0, "other/new", b"saved again");
    arrives(&mut world, &[GUEST], "new", Some("saved again"));
}

/// NODE-83.
#[test]
fn a_file_that_grows_all_the_time_reaches_guests_meanwhile() {
    let mut world = world_with_hosts(37);
    let mut log = String::new();
    for line in 0..600 {
        log += &format!("{line}\n");
        write(&mut world, 0, "a", &log);
        world.run_for(SECOND / 10).unwrap();
    }
    let lines = read(&world, GUEST, "a").unwrap().lines().count();
    assert!(lines > 300, "{lines} lines");
}

#[test]
fn revoking_a_host_names_the_invitation_for_guests_that_it_ends() {
    let mut world = world_with_hosts(3);
    let choices = InviteWith { path: Some("part".into()), expires_s: 600, ..InviteWith::default() };
    let Ok(Reply::Invited(invited)) = world.ask(0, Request::InviteWith(choices)).unwrap() else {
        panic!("refused")
    };
    let uses = build!(UsesQuery { invitation: Some(invited.code.clone()), most: 5 });
    world.call(0, Call::Uses(uses)).unwrap().unwrap();
    let revoke = Request::Revoke { space: Some("d".into()), node: world.id(1).to_string() };
    let said = format!("{:?}", world.ask(0, revoke).unwrap().unwrap());
    assert!(said.contains(&invited.code), "{said}");
}

#[test]
fn a_move_of_the_part_to_an_ignored_directory_releases_nothing() {
    let mut world = world_with_hosts(37);
    put(&mut world, 0, ".cosyncignore", b"/part/diary\n/attic\n.env\n");
    world.run_for(5 * SECOND).unwrap();
    ["part/diary", "attic/box", ".env"].iter().for_each(|name| put(&mut world, 0, name, b"private"));
    for (from, to) in [(".env", "part/env"), ("part", "attic/part")] {
        world.run_for(5 * SECOND).unwrap();
        world
            .edit(0, "/d", &[from, to], |vfs| vfs.rename(&path(from), &path(to), Rename::NoReplace).unwrap());
    }
    world
        .ask(0, Request::Move { space: Some("part".into()), folder: "/d/attic/part".into() })
        .unwrap()
        .unwrap();
    world.run_for(30 * SECOND).unwrap();
    world.edit(0, "/d/attic/part", &["new"], |vfs| assert!(vfs.put(&path("new"), b"for guests")));
    arrives(&mut world, &[GUEST], "new", Some("for guests"));
    assert_eq!(["diary", "env"].map(|name| read(&world, GUEST, name)), [None, None]);
}

#[test]
fn a_file_that_a_guest_renames_stays_out_of_a_new_directory_with_the_old_name() {
    for seed in 40..46 {
        let mut world = world_with_hosts(seed);
        world.partition(|machine| machine == 0);
        let rename =
            |from, to| move |vfs: &MemVfs| vfs.rename(&path(from), &path(to), Rename::NoReplace).unwrap();
        world.edit(GUEST, "/g", &["a", "c"], rename("a", "c"));
        world.edit(1, "/d", &["part", "moved"], rename("part", "moved"));
        world.run_for(2 * SECOND).unwrap();
        write(&mut world, 1, "unrelated", "\0new");
        world.run_for(3 * SECOND).unwrap();
        world.restart_with_salvage(0);
        world.heal();
        world.run_for(60 * SECOND).unwrap();
        let found = ["moved/c", "part/c"].map(|name| file(&world, 1, name).is_some());
        assert_eq!(found, [true, false], "{seed}");
    }
}

#[test]
fn each_host_names_the_hook_of_a_guest_that_waits() {
    let mut world = world_with_hosts(39);
    write(&mut world, GUEST, "r/.git/HEAD", "ref: refs/heads/main\n");
    write(&mut world, GUEST, "r/.git/hooks/pre-commit", "run");
    let names_hook = |world: &mut World| {
        world.run_for(60 * SECOND).unwrap();
        [0, 1, 2].map(|node| format!("{:?}", world.spaces(node)).contains("hooks/pre-commit"))
    };
    assert_eq!(names_hook(&mut world), [true; 3]);
    world.edit(GUEST, "/g", &["r/.git/hooks"], |vfs| vfs.remove_all(&path("r/.git/hooks")));
    assert_eq!(names_hook(&mut world), [false; 3]);
}
