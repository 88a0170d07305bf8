//! Guests get a directory of a space as a space of its own. In each world, n0 shares `/d` with n1,
//! and `photos/2026` in it with the guest n2.

use std::time::Duration;

use cs_folder::{MemVfs, Rename, Vfs};
use cs_proto::api::{Access, Call, InviteWith, Invited, ProblemCode, Reply, Request, SpaceState};
use cs_proto::api::{PastQuery, PastSelection, WithheldAction, WithheldQuery};
use cs_proto::build;
use cs_sim::scene::{file, path, put, world_of};
use cs_sim::{Chance, World};

const LIMIT: Duration = Duration::from_secs(300);
const SECOND: Duration = Duration::from_secs(1);
const GUEST: usize = 2;
const PART: &str = "photos/2026";

fn invite(world: &mut World, choices: InviteWith) -> Invited {
    let choices = InviteWith { expires_s: 3_600, ..choices };
    match world.ask(0, Request::InviteWith(choices)).unwrap() {
        Ok(Reply::Invited(invited)) => invited,
        other => panic!("{other:?}"),
    }
}

fn join(world: &mut World, node: usize, invited: Invited, dir: &str) {
    let join = Request::Join { ticket: invited.invitation, folder: Some(dir.into()), limit_s: None };
    world.ask(node, join).unwrap().unwrap();
    world.converge(LIMIT).unwrap();
}

/// Returns the world, and the name of the space that the guest has.
fn world_with_guest(seed: u64, access: Access) -> (World, String) {
    let (mut world, outer) = world_of(seed, &[Access::Write]);
    put(&mut world, 0, "photos/2025/x", b"old");
    put(&mut world, 0, "photos/2026/a", b"one");
    world.run_for(2 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    assert_eq!(world.add_machine(), GUEST);
    world.run_for(3 * SECOND).unwrap();
    let choices = InviteWith { space: Some(outer), path: Some(PART.into()), access, ..InviteWith::default() };
    let invited = invite(&mut world, choices.clone());
    assert_eq!(invite(&mut world, choices).space, invited.space, "the part is one space, however many come");
    let name = invited.name.clone();
    join(&mut world, GUEST, invited, "/g");
    (world, name)
}

fn inside(name: &str) -> String {
    format!("{PART}/{name}")
}

/// Writes a file of the guest's directory on any of the three machines.
fn write(world: &mut World, node: usize, name: &str, bytes: &[u8]) {
    if node == GUEST {
        world.edit(GUEST, "/g", &[name], |vfs| assert!(vfs.put(&path(name), bytes)));
    } else {
        put(world, node, &inside(name), bytes);
    }
}

fn read(world: &World, node: usize, name: &str) -> Option<String> {
    let bytes = match node {
        GUEST => world.directory(GUEST, "/g").and_then(|vfs| vfs.get(&path(name))),
        _ => file(world, node, &inside(name)),
    };
    bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
}

fn everywhere(world: &World, name: &str) -> [Option<String>; 3] {
    [0, 1, GUEST].map(|node| read(world, node, name))
}

fn same(text: &str) -> [Option<String>; 3] {
    [0; 3].map(|_| Some(text.to_owned()))
}

fn conflicts(world: &mut World) -> u64 {
    (0..3).flat_map(|node| world.spaces(node)).map(|space| space.conflicts).sum()
}

#[test]
#[cfg(feature = "long-tests")]
fn a_guest_gets_only_its_part_and_edits_pass_in_both_directions() {
    let (mut world, name) = world_with_guest(301, Access::Write);
    assert_eq!(name, "2026");
    let list = Request::List { space: None, prefix: String::new() };
    let Some(Ok(Reply::Entries { entries })) = world.ask_now(GUEST, list) else { panic!("no list") };
    assert_eq!(entries.iter().map(|entry| entry.path.as_str()).collect::<Vec<_>>(), ["a"]);
    let Some(Ok(Reply::Members { members })) = world.ask_now(GUEST, Request::Who { space: None }) else {
        panic!("no members")
    };
    let stranger = world.id(1).to_string();
    assert!(members.len() == 2 && members.iter().all(|member| member.node != stranger));
    write(&mut world, GUEST, "from-guest/b", b"two");
    write(&mut world, 1, "c", b"three");
    world.run_for(10 * SECOND).unwrap();
    assert_eq!(everywhere(&world, "from-guest/b"), same("two"));
    assert_eq!(everywhere(&world, "c"), same("three"));
    // The host starts again, with both folders.
    world.kill(0);
    write(&mut world, GUEST, "a", b"edited");
    world.start_after(0, 5 * SECOND);
    world.converge(LIMIT).unwrap();
    world.run_for(10 * SECOND).unwrap();
    assert_eq!((everywhere(&world, "a"), conflicts(&mut world)), (same("edited"), 0));
}

#[test]
#[cfg(feature = "long-tests")]
fn successive_edits_on_all_sides_are_not_a_conflict() {
    for seed in 310..314 {
        let (mut world, _) = world_with_guest(seed, Access::Write);
        let mut chance = Chance::new(seed, "edits");
        for round in 0..25 {
            let (node, name) = (chance.below(3) as usize, format!("x{}", chance.below(3)));
            // Some users save several times in a moment.
            for part in 0..=chance.below(3) {
                write(&mut world, node, &name, format!("{round} {part} by {node}").as_bytes());
                world.run_for(chance.span(SECOND / 2)).unwrap();
            }
            let last = read(&world, node, &name).expect("it was just written");
            let end = world.now() + 15 * SECOND;
            let is_there = |world: &World| everywhere(world, &name) == same(&last);
            assert!(world.run_until(end, is_there).unwrap(), "seed {seed}, round {round}");
            // The edit must also cause no further changes in either space.
            world.run_for(SECOND).unwrap();
        }
        world.converge(LIMIT).unwrap();
        assert_eq!(conflicts(&mut world), 0, "seed {seed}");
        let before = world.spaces(0).iter().map(|space| space.operations).sum::<u64>();
        world.run_for(60 * SECOND).unwrap();
        let after = world.spaces(0).iter().map(|space| space.operations).sum::<u64>();
        assert_eq!(before, after, "edits are passed on without end");
    }
}

/// Returns the sizes of all versions of a path that one of the host's spaces has or names.
fn sizes(world: &mut World, name: &str) -> Vec<String> {
    let mut sizes = vec![format!("file, {} bytes", read(world, 0, name).map_or(0, |text| text.len()))];
    for (space, path) in [("d", inside(name)), ("2026", name.to_owned())] {
        let request = Request::Conflicts { space: Some(space.into()), path: Some(path) };
        let Some(Ok(Reply::Conflicts { conflicts })) = world.ask_now(0, request) else { panic!("no answer") };
        sizes.extend(conflicts.into_iter().flat_map(|one| one.versions).map(|version| version.what));
    }
    sizes
}

#[test]
#[cfg(feature = "long-tests")]
fn edits_of_one_file_at_the_same_time_are_all_kept() {
    for seed in 320..326 {
        let (mut world, _) = world_with_guest(seed, Access::Write);
        let mut chance = Chance::new(seed, "edits");
        // Not a text, so that nothing merges.
        let edits = [(GUEST, vec![0; 20]), (1, vec![0; 10])];
        for (node, bytes) in &edits {
            write(&mut world, *node, "a", bytes);
            world.run_for(chance.span(SECOND / 5)).unwrap();
        }
        world.run_for(5 * SECOND).unwrap();
        world.converge(LIMIT).unwrap();
        world.run_for(30 * SECOND).unwrap();
        let found = sizes(&mut world, "a");
        for size in ["file, 10 bytes", "file, 20 bytes"] {
            assert!(found.iter().any(|one| one == size), "seed {seed}: {size} is not in {found:?}");
        }
        let [host, outer, guest] = everywhere(&world, "a");
        assert!(host == outer && host == guest, "seed {seed}");
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn texts_merge_across_both_spaces() {
    const PLAN: &str = "one\n\ntwo\n\nthree\n\nfour\n";
    for seed in 330..334 {
        let (mut world, _) = world_with_guest(seed, Access::Write);
        write(&mut world, 0, "plan.md", PLAN.as_bytes());
        world.run_for(10 * SECOND).unwrap();
        assert_eq!(everywhere(&world, "plan.md"), same(PLAN));
        for (node, line) in [(0, "one"), (1, "two"), (GUEST, "four")] {
            let text = PLAN.replace(line, &format!("{line} by {node}"));
            write(&mut world, node, "plan.md", text.as_bytes());
        }
        world.run_for(60 * SECOND).unwrap();
        world.converge(LIMIT).unwrap();
        let merged = PLAN.replace("one", "one by 0").replace("two", "two by 1").replace("four", "four by 2");
        assert_eq!(everywhere(&world, "plan.md"), same(&merged), "seed {seed}");
        assert_eq!(conflicts(&mut world), 0, "seed {seed}");
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn all_sides_end_equal_after_edits_at_any_time_and_power_cuts_of_the_host() {
    for seed in 380..386 {
        let (mut world, _) = world_with_guest(seed, Access::Write);
        let mut chance = Chance::new(seed, "faults");
        for round in 0..40 {
            let (node, name) = (chance.below(3) as usize, format!("x{}", chance.below(4)));
            match chance.below(12) {
                0 => world.cut_power(0),
                1 => world.partition(|node| node == GUEST),
                2 => world.heal(),
                3 if node == GUEST => world.edit(GUEST, "/g", &[&name], |vfs| vfs.remove_all(&path(&name))),
                3 => {
                    let name = inside(&name);
                    world.edit(node, "/d", &[&name], |vfs| vfs.remove_all(&path(&name)));
                }
                _ => write(&mut world, node, &name, format!("{round}\n\nby {node}\n").as_bytes()),
            }
            if !world.is_up(0) {
                world.start_after(0, chance.span(5 * SECOND));
            }
            world.run_for(chance.span(2 * SECOND)).unwrap();
        }
        // The host may pass an edit on after one space has converged. Then the other space has a
        // new edit, and must converge again.
        for _ in 0..3 {
            world.converge(LIMIT).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
            world.run_for(20 * SECOND).unwrap();
        }
        for name in ["a", "x0", "x1", "x2", "x3"] {
            let [host, outer, guest] = everywhere(&world, name);
            assert!(host == outer && host == guest, "seed {seed}: {:?}", everywhere(&world, name));
        }
    }
}

#[test]
fn files_that_a_host_ignores_do_not_reach_its_guests() {
    let (mut world, _) = world_with_guest(340, Access::Write);
    put(&mut world, 0, ".cosyncignore", b"*.raw\n");
    world.run_for(5 * SECOND).unwrap();
    write(&mut world, 0, "secret.raw", b"not for others");
    write(&mut world, 0, "open", b"for all");
    world.run_for(20 * SECOND).unwrap();
    assert_eq!(everywhere(&world, "open"), same("for all"));
    assert_eq!(everywhere(&world, "secret.raw"), [Some("not for others".into()), None, None]);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_directory_that_another_device_deletes_is_held_back_for_guests_and_reported() {
    let (mut world, _) = world_with_guest(350, Access::Write);
    for name in ["b", "c"] {
        write(&mut world, 0, name, b"text");
    }
    world.run_for(10 * SECOND).unwrap();
    // The directory is deleted last. The host cannot remove it, since the directory contains the
    // marker of the inner space.
    let files = ["photos/2026/a", "photos/2026/b", "photos/2026/c"];
    for gone in [&files[..], &[PART]] {
        world.edit(1, "/d", gone, |vfs| gone.iter().for_each(|gone| vfs.remove_all(&path(gone))));
        world.run_for(5 * SECOND).unwrap();
    }
    world.run_for(30 * SECOND).unwrap();
    assert_eq!(everywhere(&world, "b"), [None, None, Some("text".into())]);
    assert_eq!(world.spaces(GUEST)[0].held_deletions, 3);
    let spaces = world.spaces(0);
    let [inner, outer] = ["2026", "d"].map(|name| spaces.iter().find(|space| space.name == name).unwrap());
    assert!(inner.problems.iter().any(|one| one.why.contains("deleted or renamed")), "{:?}", inner.problems);
    assert_eq!((outer.problems.len(), outer.state), (0, SpaceState::UpToDate), "{:?}", outer.problems);
    // The guest refuses the deletions, which restores the files for everybody.
    world.ask(GUEST, Request::Deletions { space: None, accept: false }).unwrap().unwrap();
    world.run_for(20 * SECOND).unwrap();
    assert_eq!(everywhere(&world, "b"), same("text"));
    assert!(world.spaces(0).iter().all(|space| space.problems.is_empty()));
}

#[test]
fn content_that_guests_get_from_here_is_not_removed_here() {
    let (mut world, _) = world_with_guest(360, Access::Write);
    let [outer, inner] = ["d", "2026"].map(|name| Some(name.to_owned()));
    let paths = |path: &str| vec![path.to_owned()];
    let requests = [
        Request::Free { space: outer.clone(), paths: paths("photos"), copies: 1 },
        Request::Free { space: outer.clone(), paths: paths("photos/2026/a"), copies: 1 },
        Request::Free { space: inner.clone(), paths: paths("a"), copies: 1 },
        Request::Skip { space: outer.clone(), paths: paths(PART) },
        Request::LeaveEmpty { space: outer.clone() },
    ];
    for request in requests {
        let problem = world.ask(0, request.clone()).unwrap().expect_err("it would delete files of others");
        assert_eq!(problem.code, ProblemCode::Forbidden);
        assert!(problem.message.contains("same files"), "{request:?}: {}", problem.message);
    }
    let freed = Request::Free { space: outer.clone(), paths: paths("photos/2025"), copies: 1 };
    world.ask(0, freed).unwrap().unwrap();
    // A directory that this device does not have cannot be shared from here.
    let part =
        |path: &str| InviteWith { space: outer.clone(), path: Some(path.into()), ..Default::default() };
    let problem = world.ask(0, Request::InviteWith(part("photos/2025"))).unwrap().unwrap_err();
    assert!(problem.message.contains("only on other devices"), "{}", problem.message);
    let problem = world.ask(0, Request::InviteWith(part("a/first"))).unwrap().unwrap_err();
    assert!(problem.message.contains("not a directory"), "{}", problem.message);
    // Only the device that makes a space may put it inside another one.
    let invited = invite(&mut world, InviteWith { space: inner, ..Default::default() });
    let join = Request::Join { ticket: invited.invitation, folder: Some("/d/photos".into()), limit_s: None };
    let problem = world.ask(1, join).unwrap().unwrap_err();
    assert!(problem.hint.contains("cosync invite --path"), "{}", problem.hint);
}

/// NODE-37.
#[test]
#[cfg(feature = "long-tests")]
fn access_ends_by_itself_while_no_manager_is_connected() {
    let (mut world, _) = world_of(370, &[Access::Write]);
    assert_eq!(world.add_machine(), 2);
    world.run_for(3 * SECOND).unwrap();
    let now = 1_900_000_000_000 + world.now().as_millis() as u64;
    let until_unix_ms = Some(now + 120_000);
    let invited =
        invite(&mut world, InviteWith { until_unix_ms, access: Access::Write, ..Default::default() });
    join(&mut world, 2, invited, "/d");
    world.kill(0);
    put(&mut world, 1, "early", b"text");
    world.run_for(10 * SECOND).unwrap();
    assert_eq!(file(&world, 2, "early").as_deref(), Some(&b"text"[..]));
    world.run_for(120 * SECOND).unwrap();
    put(&mut world, 1, "late", b"text");
    put(&mut world, 2, "theirs", b"text");
    world.run_for(60 * SECOND).unwrap();
    assert_eq!((file(&world, 2, "late"), file(&world, 1, "theirs")), (None, None));
    assert!(file(&world, 2, "early").is_some(), "it keeps what it has");
    let guest = world.spaces(2).remove(0);
    assert_eq!((guest.access.as_str(), guest.state), ("none", SpaceState::Stopped));
    assert!(guest.problems[0].why.contains("has ended"), "{:?}", guest.problems);
    // The manager comes back, and gives new keys to all members except the guest.
    world.start_after(0, SECOND);
    world.run_for(30 * SECOND).unwrap();
    for node in 0..2 {
        let Some(Ok(Reply::Members { members })) = world.ask_now(node, Request::Who { space: None }) else {
            panic!("no members")
        };
        let access: Vec<&str> = members.iter().map(|member| member.access.as_str()).collect();
        assert_eq!((access.len(), access[2]), (3, "none"), "{access:?}");
    }
    // The manager has revoked the guest. So a member whose clock is slow gives the guest nothing
    // either.
    world.skew_clock(1, -600_000);
    world.skew_clock(2, -600_000);
    world.run_for(70 * SECOND).unwrap();
    put(&mut world, 1, "last", b"text");
    world.run_for(20 * SECOND).unwrap();
    assert_eq!((file(&world, 2, "last"), file(&world, 0, "last").is_some()), (None, true));
    world.skew_clock(1, 0);
    world.skew_clock(2, 0);
    world.run_for(70 * SECOND).unwrap();
    assert_eq!(file(&world, 0, "late").as_deref(), Some(&b"text"[..]));
    assert_eq!(world.spaces(0)[0].in_sync_with, 1);
    // With a new invitation, the guest continues with its folder.
    let invited = invite(&mut world, InviteWith { access: Access::Write, ..Default::default() });
    let join = Request::Join { ticket: invited.invitation, folder: Some("/d".into()), limit_s: None };
    world.ask(2, join).unwrap().unwrap();
    world.run_for(20 * SECOND).unwrap();
    assert_eq!(file(&world, 2, "late").as_deref(), Some(&b"text"[..]));
}

#[test]
fn a_share_follows_its_directory_and_does_not_get_another_of_the_old_name() {
    for renamer in [0, 1] {
        let (mut world, _) = world_with_guest(380, Access::Write);
        world.edit(renamer, "/d", &[PART, "done"], |vfs| {
            vfs.rename(&path(PART), &path("done"), Rename::NoReplace).unwrap()
        });
        world.run_for(5 * SECOND).unwrap();
        write(&mut world, renamer, "secret", b"for members");
        put(&mut world, renamer, "done/b", b"two");
        world.run_for(60 * SECOND).unwrap();
        let seen = ["a", "b", "secret"].map(|name| read(&world, GUEST, name));
        assert_eq!(seen, [Some("one".into()), Some("two".into()), None], "{renamer}");
    }
}

#[test]
fn a_renamed_path_goes_back_only_to_a_past_that_guests_have_had() {
    let (mut world, _) = world_with_guest(382, Access::Write);
    world.run_for(10 * SECOND).unwrap();
    let at_unix_ms = world.unix_ms(0);
    for [from, to] in
        [["photos/2025", "photos/2026/private"], ["photos/2026/a", "photos/2026/b"], ["photos", "all"]]
    {
        world.run_for(5 * SECOND).unwrap();
        crate::renaming::rename_at_once(&mut world, from, to);
    }
    world.converge(LIMIT).unwrap();
    let space = Some(world.spaces(0).into_iter().find(|it| it.folder.as_deref() == Some("/d")).unwrap().id);
    let mut is_refused = |name: &str, select| {
        let query = build!(PastQuery { space: space.clone(), path: Some(name.into()), select, at_unix_ms });
        world.check_past(0, query).unwrap().is_none()
    };
    let names = ["all/2026/private", "all/2026/private/x", "all/2026/b", "all/2026", "all"];
    assert_eq!(names.map(|name| is_refused(name, PastSelection::Changed)), [true, true, false, false, false]);
    assert!(!is_refused(names[0], PastSelection::Existing));
}

#[test]
fn a_guest_that_takes_out_a_pattern_gets_no_ignored_file() {
    let (mut world, _) = world_with_guest(381, Access::Write);
    write(&mut world, 0, ".cosyncignore", b"key");
    write(&mut world, 0, "key", b"secret");
    world.run_for(10 * SECOND).unwrap();
    write(&mut world, GUEST, ".cosyncignore", b"other");
    world.run_for(60 * SECOND).unwrap();
    assert_eq!(read(&world, 0, ".cosyncignore").unwrap(), "other");
    assert_eq!([1, GUEST].map(|node| read(&world, node, "key")), [None, None]);
}

#[test]
fn a_share_follows_its_directory_when_another_takes_its_place_at_once() {
    let replacement = [(PART, "done"), ("next", PART)];
    let swap = [(PART, "aside"), ("next", PART), ("aside", "next")];
    for (renamer, renames, name) in
        [(0, &replacement[..], "done"), (1, &replacement, "done"), (1, &swap, "next")]
    {
        let (mut world, _) = world_with_guest(382, Access::Write);
        put(&mut world, renamer, "next/secret", b"for members");
        world.run_for(5 * SECOND).unwrap();
        world.edit(renamer, "/d", &[PART, "done", "next"], |vfs| {
            for (from, to) in renames {
                vfs.rename(&path(from), &path(to), Rename::NoReplace).unwrap();
            }
            vfs.put(&path(&format!("{name}/b")), b"two");
        });
        run_while_the_secret_holds(&mut world);
        let seen = ["a", "b"].map(|name| read(&world, GUEST, name));
        assert_eq!(seen, [Some("one".into()), Some("two".into())], "{renamer}, {name}");
    }
}

#[test]
fn a_share_follows_its_directory_through_one_swap_after_another() {
    for host in [0, 1] {
        let (mut world, _) = world_with_guest(383, Access::Write);
        put(&mut world, 1, "next/secret", b"for members");
        world.run_for(5 * SECOND).unwrap();
        for name in ["next", PART, "next"] {
            world.edit(host, "/d", &[PART, "next"], |vfs| {
                vfs.rename(&path(PART), &path("next"), Rename::Exchange).unwrap();
            });
            put(&mut world, host, &format!("{name}/b"), name.as_bytes());
            run_while_the_secret_holds(&mut world);
            assert_eq!(read(&world, GUEST, "b").unwrap(), name);
        }
    }
}

#[test]
fn guests_get_no_file_that_was_saved_in_the_directory_whose_name_theirs_has_taken() {
    for how in [Rename::Exchange, Rename::NoReplace] {
        let (mut world, _) = world_with_guest(384, Access::Write);
        put(&mut world, 0, "next/first", b"for members");
        world.run_for(5 * SECOND).unwrap();
        world.partition(|node| node == 1);
        if how == Rename::NoReplace {
            world.edit(0, "/d", &["next"], |vfs| vfs.remove_all(&path("next")));
            world.run_for(5 * SECOND).unwrap();
        }
        world.edit(0, "/d", &[PART, "next"], |vfs| vfs.rename(&path(PART), &path("next"), how).unwrap());
        world.run_for(20 * SECOND).unwrap();
        put(&mut world, 1, "next/secret", b"for members");
        write(&mut world, 1, "b", b"two");
        world.run_for(5 * SECOND).unwrap();
        world.heal();
        run_while_the_secret_holds(&mut world);
        assert_eq!(read(&world, GUEST, "b").unwrap(), "two");
    }
}

#[test]
fn a_share_follows_once_if_two_devices_make_the_same_swap() {
    let (mut world, _) = world_with_guest(385, Access::Write);
    put(&mut world, 0, "next/secret", b"for members");
    world.run_for(5 * SECOND).unwrap();
    world.partition(|node| node == 1);
    for node in [0, 1] {
        world.edit(node, "/d", &[PART, "next"], |vfs| {
            vfs.rename(&path(PART), &path("next"), Rename::Exchange).unwrap();
        });
        world.run_for(10 * SECOND).unwrap();
    }
    world.heal();
    put(&mut world, 0, "next/b", b"two");
    run_while_the_secret_holds(&mut world);
    assert_eq!(["a", "b"].map(|name| read(&world, GUEST, name).unwrap()), ["one", "two"]);
}

#[track_caller]
fn run_while_the_secret_holds(world: &mut World) {
    for _ in 0..6000 {
        world.run_for(SECOND / 100).unwrap();
        assert_eq!(read(world, GUEST, "secret"), None);
    }
}

#[test]
fn a_hook_of_a_guest_is_allowed_by_its_path_in_the_outer_space() {
    let (mut world, _) = world_with_guest(340, Access::Write);
    write(&mut world, GUEST, "r/.git/HEAD", b"ref: refs/heads/main\n");
    write(&mut world, GUEST, "r/.git/hooks/pre-commit", b"run");
    let mut allow = |path: String| {
        world.run_for(10 * SECOND).unwrap();
        let (space, path) = (Some("d".into()), Some(path));
        let query = build!(WithheldQuery { space, path, action: WithheldAction::Allow });
        world.call(0, Call::Withheld(query)).unwrap().unwrap();
        world.run_for(10 * SECOND).unwrap();
        read(&world, 0, "r/.git/hooks/pre-commit")
    };
    assert_eq!(allow(inside("other")), None);
    assert_eq!(allow(inside("r")).as_deref(), Some("run"));
}

#[test]
fn a_rename_on_one_side_passes_no_damage_of_the_host_to_the_other() {
    for renamer in [1, GUEST] {
        let (mut world, _) = world_with_guest(6, Access::Write);
        write(&mut world, 1, "a", b"intact");
        world.run_for(90 * SECOND).unwrap();
        assert!(world.directory(0, "/d").unwrap().damage(&path(&inside("a")), 0));
        let (dir, [from, to]) = match renamer {
            GUEST => ("/g", ["a", "b"].map(str::to_owned)),
            _ => ("/d", ["a", "b"].map(inside)),
        };
        let rename = |vfs: &MemVfs| vfs.rename(&path(&from), &path(&to), Rename::NoReplace).unwrap();
        world.edit(renamer, dir, &[&from, &to], rename);
        world.run_for(60 * SECOND).unwrap();
        assert_eq!(everywhere(&world, "b"), same("intact"), "renamed by n{renamer}");
        assert_eq!(everywhere(&world, "a"), [None, None, None], "renamed by n{renamer}");
    }
}

#[test]
fn an_edit_follows_a_swap_of_files_on_the_other_side() {
    for (swapper, editor) in [(1, GUEST), (GUEST, 1)] {
        let (mut world, _) = world_with_guest(8, Access::Write);
        write(&mut world, 0, "a", b"Dear Ann,\nhow are you?\n\n");
        write(&mut world, 0, "b", b"milk\neggs\nbread\n\n");
        world.run_for(20 * SECOND).unwrap();
        world.kill(editor);
        write(&mut world, editor, "a", b"Dear Ann,\nhow are you?\n\nLove, Bob\n");
        let (dir, [a, b]) = match swapper {
            GUEST => ("/g", ["a", "b"].map(str::to_owned)),
            _ => ("/d", ["a", "b"].map(inside)),
        };
        world
            .edit(swapper, dir, &[&a, &b], |vfs| vfs.rename(&path(&a), &path(&b), Rename::Exchange).unwrap());
        world.start_after(editor, 20 * SECOND);
        world.run_for(90 * SECOND).unwrap();
        assert_eq!(everywhere(&world, "b"), same("Dear Ann,\nhow are you?\n\nLove, Bob\n"), "by n{swapper}");
        assert_eq!((everywhere(&world, "a"), conflicts(&mut world)), (same("milk\neggs\nbread\n\n"), 0));
    }
}

/// Returns a world with a second guest n3, who gets only `sub` in the directory of the first, and the name of that space.
fn world_with_inner_guest() -> (World, String) {
    let (mut world, outer) = world_with_guest(7, Access::Write);
    write(&mut world, 1, "sub/open", b"open");
    write(&mut world, 1, "other/secret", b"secret");
    let inner_guest = world.add_machine();
    world.run_for(10 * SECOND).unwrap();
    let choices = InviteWith { space: Some(outer), path: Some("sub".into()), ..InviteWith::default() };
    let invited = invite(&mut world, choices);
    let name = invited.name.clone();
    join(&mut world, inner_guest, invited, "/h");
    (world, name)
}

#[test]
fn a_guest_inside_the_directory_of_another_gets_no_directory_that_takes_its_name() {
    let swap = [("sub", "t"), ("other", "sub"), ("t", "other")];
    let changes: [(&[_], _); 3] = [(&swap, "other"), (&swap[..2], "t"), (&swap[1..2], "sub")];
    for ((renames, chosen), down_s) in changes.into_iter().flat_map(|it| [(it, 0), (it, 20)]) {
        let (mut world, name) = world_with_inner_guest();
        if down_s > 0 {
            world.kill(0);
            world.start_after(0, down_s * SECOND);
        }
        if renames.len() == 1 {
            world.edit(1, "/d", &[&inside("sub")], |vfs| vfs.remove_all(&path(&inside("sub"))));
            world.run_for(5 * SECOND).unwrap();
        }
        world.edit(1, "/d", &[PART], |vfs| {
            for (from, to) in renames {
                vfs.rename(&path(&inside(from)), &path(&inside(to)), Rename::NoReplace).unwrap();
            }
        });
        world.run_for(90 * SECOND).unwrap();
        let has = |world: &World, file| world.directory(3, "/h").unwrap().get(&path(file)).is_some();
        assert!(!has(&world, "secret"), "{renames:?}, {down_s} s down");

        let host = world.add_machine();
        world.run_for(3 * SECOND).unwrap();
        let space = world.spaces(1).pop().map(|it| it.id);
        let ticket =
            invite(&mut world, InviteWith { space, access: Access::Manage, ..InviteWith::default() })
                .invitation;
        world.ask(host, Request::Join { ticket, folder: Some("/d".into()), limit_s: None }).unwrap().unwrap();
        world.run_for(90 * SECOND).unwrap();
        assert!(!has(&world, "secret"), "{renames:?}, by a new host");

        let folder = format!("/d/{}", inside(chosen));
        world.ask(0, Request::Move { space: Some(name), folder }).unwrap().unwrap();
        write(&mut world, 1, &format!("{chosen}/later"), b"later");
        world.run_for(60 * SECOND).unwrap();
        assert_eq!((has(&world, "later"), has(&world, "secret")), (true, chosen == "sub"), "{renames:?}");
    }
}

#[test]
fn a_new_guest_gets_the_intact_content_of_a_file_whose_damage_nothing_had_read() {
    let (mut world, outer) = world_of(5, &[Access::Write]);
    put(&mut world, 0, &inside("a"), b"intact");
    world.run_for(90 * SECOND).unwrap();
    assert!(world.directory(0, "/d").unwrap().damage(&path(&inside("a")), 0));
    assert_eq!(world.add_machine(), GUEST);
    world.run_for(3 * SECOND).unwrap();
    let choices = InviteWith { space: Some(outer), path: Some(PART.into()), ..InviteWith::default() };
    let ticket = invite(&mut world, choices).invitation;
    world.ask(GUEST, Request::Join { ticket, folder: Some("/g".into()), limit_s: None }).unwrap().unwrap();
    world.run_for(30 * SECOND).unwrap();
    assert_eq!(everywhere(&world, "a"), same("intact"));
}

/// Returns a world whose guest has come after damage that nothing had read. n1 has the only good copy, and is away.
fn world_with_unread_damage() -> World {
    let (mut world, outer) = world_of(5, &[Access::Write]);
    put(&mut world, 0, &inside("a"), b"intact\0");
    world.run_for(90 * SECOND).unwrap();
    world.kill(1);
    assert!(world.directory(0, "/d").unwrap().damage(&path(&inside("a")), 0));
    assert_eq!(world.add_machine(), GUEST);
    world.run_for(3 * SECOND).unwrap();
    let choices = InviteWith { space: Some(outer), path: Some(PART.into()), ..InviteWith::default() };
    let ticket = invite(&mut world, choices).invitation;
    world.ask(GUEST, Request::Join { ticket, folder: Some("/g".into()), limit_s: None }).unwrap().unwrap();
    world.run_for(30 * SECOND).unwrap();
    assert_eq!(world.directory(GUEST, "/g").unwrap().get(&path("a")), None);
    let mut problems = world.spaces(0).into_iter().flat_map(|it| it.problems);
    assert!(problems.any(|it| it.why.starts_with("Guests do not get these while they are damaged: a.")));
    world
}

#[test]
fn it_gets_that_content_once_the_only_good_copy_is_back() {
    let mut world = world_with_unread_damage();
    world.start_after(1, Duration::ZERO);
    world.run_for(60 * SECOND).unwrap();
    assert_eq!(everywhere(&world, "a"), same("intact\0"));
}

#[test]
fn or_the_damaged_one_once_the_user_allows_that() {
    let mut world = world_with_unread_damage();
    let (space, action) = (Some("d".to_owned()), WithheldAction::Allow);
    let allow = build!(WithheldQuery { space, path: Some(inside("a")), action });
    world.call(0, Call::Withheld(allow)).unwrap().unwrap();
    world.run_for(120 * SECOND).unwrap();
    assert_eq!(world.directory(GUEST, "/g").unwrap().get(&path("a")), file(&world, 0, &inside("a")));
}
