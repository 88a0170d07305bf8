//! Devices that keep only a part of a space.

use std::time::Duration;

use cs_folder::{Rename, Vfs};
use cs_proto::api::{Access, Ours, Reply, Request, SpaceState};
use cs_sim::World;
use cs_sim::scene::{conflicts, file, path, put, world_of};

const SECOND: Duration = Duration::from_secs(1);

fn has(world: &World, node: usize, name: &str) -> Option<String> {
    file(world, node, name).map(|bytes| String::from_utf8(bytes).unwrap())
}

fn paths(paths: &[&str]) -> Vec<String> {
    paths.iter().map(|path| (*path).to_owned()).collect()
}

fn ask(world: &mut World, node: usize, request: Request) {
    world.ask(node, request).unwrap().unwrap();
    world.run_for(20 * SECOND).unwrap();
}

/// NODE-24.
#[test]
fn a_device_that_joined_for_one_part_gets_that_part_and_costs_the_others_nothing() {
    let (mut world, _) = world_of(93, &[]);
    for name in ["docs/plan", "photos/2025/x", "photos/2026/y"] {
        put(&mut world, 0, name, name.as_bytes());
    }
    let invite = Request::Invite { space: None, access: Access::Write, expires_s: 600, history: None };
    let Reply::Invited(invited) = world.ask(0, invite).unwrap().unwrap() else { panic!("no invitation") };
    let node = world.add_machine();
    world.run_for(3 * SECOND).unwrap();
    let join = Request::JoinWith {
        ticket: invited.invitation,
        folder: "/d".into(),
        limit_s: None,
        ours: Ours::default(),
        only: paths(&["photos/2026/"]),
        listed: true,
    };
    ask(&mut world, node, join);
    let all = |world: &World, node| {
        ["a/first", "docs/plan", "photos/2025/x", "photos/2026/y"]
            .map(|name| has(world, node, name).is_some())
    };
    assert_eq!(all(&world, node), [false, false, false, true]);
    let space = &world.spaces(node)[0];
    assert_eq!((space.state, space.files_wanted, space.files_elsewhere), (SpaceState::UpToDate, 0, 3));
    assert!(!world.spaces(0)[0].devices[0].complete, "nobody may take it for a copy of everything");
    // Files that the device does not keep never count as deleted, even after a restart.
    world.kill(node);
    world.start_after(node, SECOND);
    world.run_for(20 * SECOND).unwrap();
    put(&mut world, node, "photos/2026/new", b"from here");
    put(&mut world, 0, "docs/plan", b"changed");
    world.run_for(20 * SECOND).unwrap();
    assert_eq!((all(&world, 0), all(&world, node)), ([true; 4], [false, false, false, true]));
    assert_eq!(has(&world, 0, "photos/2026/new").as_deref(), Some("from here"));
    ask(&mut world, node, Request::Want { space: None, paths: paths(&["docs", "photos"]) });
    assert_eq!(
        (all(&world, node), has(&world, node, "docs/plan").unwrap()),
        ([false, true, true, true], "changed".into())
    );
}

/// NODE-24.
#[test]
fn files_of_a_skipped_part_stay_in_sync_and_no_others_arrive() {
    let (mut world, _) = world_of(94, &[Access::Write]);
    put(&mut world, 0, "docs/old", b"old");
    world.run_for(20 * SECOND).unwrap();
    let nothing = Request::Skip { space: None, paths: paths(&["dosc"]) };
    assert!(world.ask(1, nothing).unwrap().is_err(), "a typing mistake is reported");
    ask(&mut world, 1, Request::Skip { space: None, paths: paths(&["docs"]) });
    put(&mut world, 0, "docs/old", b"edited");
    put(&mut world, 0, "docs/new", b"theirs");
    world.run_for(20 * SECOND).unwrap();
    assert_eq!((has(&world, 1, "docs/old").as_deref(), has(&world, 1, "docs/new")), (Some("edited"), None));
    // This user creates `docs/new` without having seen the other file of that name: a conflict.
    put(&mut world, 1, "docs/new", b"ours");
    world.run_for(20 * SECOND).unwrap();
    assert_eq!((conflicts(&mut world, 0).len(), conflicts(&mut world, 1).len()), (1, 1));
}

/// Returns a world in which device 1 has `album/here`, and has freed `album/away`.
fn world_with_half_an_album(seed: u64) -> World {
    let (mut world, _) = world_of(seed, &[Access::Write]);
    for name in ["album/here", "album/away"] {
        put(&mut world, 0, name, name.as_bytes());
    }
    world.run_for(20 * SECOND).unwrap();
    ask(&mut world, 1, Request::Free { space: None, paths: paths(&["album/away"]), copies: 1 });
    assert_eq!(has(&world, 1, "album/away"), None);
    world
}

/// NODE-24.
#[test]
fn freed_files_follow_the_rename_of_their_directory_and_are_not_fetched() {
    let mut world = world_with_half_an_album(61);
    world.edit(1, "/d", &["album", "trip"], |vfs| {
        vfs.rename(&path("album"), &path("trip"), Rename::NoReplace).unwrap()
    });
    world.run_for(60 * SECOND).unwrap();
    let names = ["album/here", "album/away", "trip/here", "trip/away"];
    assert_eq!(names.map(|name| has(&world, 0, name).is_some()), [false, false, true, true]);
    assert_eq!(names.map(|name| has(&world, 1, name).is_some()), [false, false, true, false]);
}

/// NODE-24.
#[test]
fn freed_files_follow_a_rename_that_comes_with_an_edit() {
    let mut world = world_with_half_an_album(61);
    put(&mut world, 1, "album/note", b"first");
    world.run_for(3 * SECOND).unwrap();
    world.edit(1, "/d", &["album", "trip"], |vfs| {
        vfs.rename(&path("album"), &path("trip"), Rename::NoReplace).unwrap();
        vfs.put(&path("trip/note"), b"second");
    });
    world.run_for(60 * SECOND).unwrap();
    assert_eq!([0, 1].map(|node| has(&world, node, "trip/away").is_some()), [true, false]);

    world.partition(|node| node == 0);
    world.edit(0, "/d", &["trip/away", "best"], |vfs| {
        vfs.rename(&path("trip/away"), &path("best"), Rename::NoReplace).unwrap();
    });
    world.run_for(3 * SECOND).unwrap();
    put(&mut world, 0, "best", b"retouched");
    world.run_for(60 * SECOND).unwrap();
    world.converge(300 * SECOND).unwrap();
    assert_eq!(has(&world, 1, "best"), None);
}

/// NODE-24.
#[test]
fn freed_files_stay_if_their_directory_is_deleted_and_another_one_is_made() {
    let mut world = world_with_half_an_album(62);
    put(&mut world, 1, "trip/here", b"another file");
    world.run_for(10 * SECOND).unwrap();
    world.edit(1, "/d", &["album"], |vfs| vfs.remove_all(&path("album")));
    world.run_for(60 * SECOND).unwrap();
    assert_eq!(["album/away", "trip/away"].map(|name| has(&world, 0, name).is_some()), [true, false]);
}

/// NODE-24.
#[test]
fn kept_and_freed_directories_stay_so_after_a_swap_and_when_a_name_is_used_again() {
    let (mut world, _) = world_of(62, &[Access::Write]);
    for dir in ["u", "v", "x", "y"] {
        put(&mut world, 0, &format!("{dir}/same"), dir.as_bytes());
        put(&mut world, 0, &format!("{dir}/of-{dir}"), format!("only {dir}").as_bytes());
    }
    world.run_for(20 * SECOND).unwrap();
    ask(&mut world, 1, Request::Free { space: None, paths: paths(&["u", "x"]), copies: 1 });
    world.edit(0, "/d", &["old", "u", "v", "x", "y"], |vfs| {
        vfs.rename(&path("x"), &path("y"), Rename::Exchange).unwrap();
        vfs.rename(&path("u"), &path("old"), Rename::NoReplace).unwrap();
        vfs.rename(&path("v"), &path("u"), Rename::NoReplace).unwrap();
    });
    world.run_for(60 * SECOND).unwrap();
    let kept = ["u/same", "u/of-v", "x/same", "x/of-y"].map(|name| has(&world, 1, name));
    assert_eq!(kept, ["v", "only v", "y", "only y"].map(|text| Some(text.to_owned())));
    assert_eq!(["old/same", "old/of-u", "y/of-x"].map(|name| has(&world, 1, name)), [None, None, None]);
}

/// NODE-24.
#[test]
fn a_new_file_is_fetched_under_the_name_that_a_freed_one_has_left() {
    for pause in [Duration::ZERO, 20 * SECOND] {
        let (mut world, _) = world_of(62, &[Access::Write]);
        put(&mut world, 0, "film", b"freed");
        world.run_for(20 * SECOND).unwrap();
        ask(&mut world, 1, Request::Free { space: None, paths: paths(&["film"]), copies: 1 });
        world.edit(0, "/d", &["film", "seen"], |vfs| {
            vfs.rename(&path("film"), &path("seen"), Rename::NoReplace).unwrap();
        });
        world.run_for(pause).unwrap();
        put(&mut world, 0, "film", b"new");
        world.run_for(60 * SECOND).unwrap();
        assert_eq!([has(&world, 1, "film"), has(&world, 1, "seen")], [Some("new".to_owned()), None]);
    }
}
