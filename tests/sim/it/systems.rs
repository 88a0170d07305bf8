//! A device on Linux syncs with one on Windows (NODE-104, NODE-105).

use crate::groups::{Device, MAIN};
use cs_folder::{MemVfs, Rename, Traits, Vfs, VfsFile};
use cs_proto::api::{Access, Reply, Request, SpaceState};
use cs_sim::scene::{conflicts, file, join_all, path, put};
use cs_sim::{Weather, World};
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(300);
const SECOND: Duration = Duration::from_secs(1);
const LINUX: usize = 0;
const WINDOWS: usize = 1;

/// Returns both devices with the file `bin/run`, which only its owner may read and execute.
fn with_program(seed: u64) -> World {
    let mut world = World::new(seed, 2, Weather::default());
    world.set_traits(WINDOWS, Traits::WINDOWS);
    join_all(&mut world, &[Access::Write]);
    put(&mut world, LINUX, "bin/run", b"one");
    chmod(&mut world, "bin/run", 0o700);
    settle(&mut world);
    world
}

fn chmod(world: &mut World, name: &str, mode: u32) {
    world.edit(LINUX, "/d", &[name], |vfs| vfs.open(&path(name)).unwrap().set_meta(mode, 12_345).unwrap());
}

fn mode(world: &World, name: &str) -> u32 {
    world.directory(LINUX, "/d").unwrap().stat(&path(name)).unwrap().mode
}

fn rename(world: &mut World, from: &str, to: &str) {
    world.edit(WINDOWS, "/d", &[from, to], |vfs| {
        vfs.rename(&path(from), &path(to), Rename::NoReplace).unwrap()
    });
}

fn remove(world: &mut World, node: usize, name: &str) {
    world.edit(node, "/d", &[name], |vfs| vfs.remove_all(&path(name)));
}

fn settle(world: &mut World) {
    world.run_for(3 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
}

fn problems(world: &mut World) -> Vec<String> {
    world.spaces(WINDOWS).remove(0).problems.into_iter().map(|problem| problem.path).collect()
}

#[test]
fn a_file_stays_private_and_executable_however_it_is_edited_and_renamed_on_windows() {
    let mut world = with_program(1);
    let mut after = |name: &str, bytes: &[u8], edit: fn(&mut World)| {
        edit(&mut world);
        settle(&mut world);
        assert_eq!(
            (file(&world, LINUX, name).unwrap(), mode(&world, name)),
            (bytes.to_vec(), 0o700),
            "{name}"
        );
    };
    after("bin/run", b"two", |world| put(world, WINDOWS, "bin/run", b"two"));
    after("bin/Run", b"two", |world| rename(world, "bin/run", "bin/Run"));
    after("tools/Run", b"two", |world| rename(world, "bin", "tools"));
    after("go", b"three", |world| {
        rename(world, "tools/Run", "go");
        put(world, WINDOWS, "go", b"three");
    });
    after("go", b"four", |world| {
        remove(world, WINDOWS, "go");
        world.run_for(3 * SECOND).unwrap();
        put(world, WINDOWS, "go", b"four");
    });
    after("later", b"four", |world| {
        world.kill(WINDOWS);
        rename(world, "go", "later");
    });
    chmod(&mut world, "later", 0o644);
    settle(&mut world);
    rename(&mut world, "later", "plain");
    put(&mut world, WINDOWS, "new", b"five");
    settle(&mut world);
    assert_eq!([mode(&world, "plain"), mode(&world, "new")], [0o644; 2]);
}

#[test]
fn a_windows_device_that_has_forgotten_its_files_makes_no_edit_of_them() {
    let mut world = with_program(2);
    // The copy of its state knows the second version, but has the first one in the folder.
    assert!(world.directory(WINDOWS, "/d").unwrap().hold_open(&path("bin/run"), true));
    put(&mut world, LINUX, "bin/run", b"two");
    chmod(&mut world, "bin/run", 0o600);
    world.run_for(10 * SECOND).unwrap();
    let backup = world.back_up(WINDOWS);
    world.edit(WINDOWS, "/d", &[], MemVfs::clear_faults);
    settle(&mut world);
    let operations = world.spaces(LINUX)[0].operations;
    world.set_back(WINDOWS, &backup, false);
    settle(&mut world);
    assert_eq!((world.spaces(LINUX)[0].operations, mode(&world, "bin/run")), (operations, 0o600));
    assert_eq!(conflicts(&mut world, LINUX), []);
}

#[test]
fn what_windows_cannot_hold_is_reported_there_and_stays_on_linux() {
    let mut world = with_program(3);
    let odd = ["bin/RUN", "bin/a:b", "bin/aux.c", "bin/link"];
    odd[..3].iter().for_each(|name| put(&mut world, LINUX, name, name.as_bytes()));
    world.edit(LINUX, "/d", &["bin/link"], |vfs| vfs.make_link(&path("bin/link"), b"run").unwrap());
    world.run_for(10 * SECOND).unwrap();
    assert_eq!(problems(&mut world), odd);
    // Nothing is on its way, so no command waits. Linux must not count on that copy.
    let (here, there) = (world.spaces(WINDOWS).remove(0), world.spaces(LINUX).remove(0));
    assert_eq!((here.state, here.files_wanted, there.in_sync_with), (SpaceState::UpToDate, 0, 0));
    let list = Request::List { space: None, prefix: String::new() };
    let Ok(Ok(Reply::Entries { entries })) = world.ask(WINDOWS, list) else { panic!("no list") };
    assert_eq!(
        Vec::from_iter(entries.iter().filter(|it| it.elsewhere && !it.pending).map(|it| &it.path)),
        odd
    );
    remove(&mut world, WINDOWS, "bin");
    world.run_for(700 * SECOND).unwrap();
    let linux = world.directory(LINUX, "/d").unwrap();
    assert!(odd.iter().all(|name| linux.stat(&path(name)).is_ok()) && linux.stat(&path("bin/run")).is_err());
    assert_eq!(problems(&mut world), odd[1..]);
    remove(&mut world, LINUX, "bin");
    settle(&mut world);
}

#[test]
fn a_file_that_a_program_holds_open_is_reported_and_replaced_once_it_is_closed() {
    let mut world = with_program(4);
    assert!(world.directory(WINDOWS, "/d").unwrap().hold_open(&path("bin/run"), true));
    put(&mut world, LINUX, "bin/run", b"two");
    world.run_for(100 * SECOND).unwrap();
    assert_eq!(problems(&mut world), ["bin/run"]);
    assert_eq!(file(&world, WINDOWS, "bin/run").unwrap(), b"one");
    world.edit(WINDOWS, "/d", &[], MemVfs::clear_faults);
    world.run_for(35 * SECOND).unwrap();
    assert_eq!(file(&world, WINDOWS, "bin/run").unwrap(), b"two");
    assert!(problems(&mut world).is_empty());
}

#[test]
#[cfg(feature = "long-tests")]
fn placeholders_are_named_once_count_as_no_copy_and_sync_after_their_download() {
    let mut world = with_program(5);
    let names = ["bin/run", "edited", "unread"];
    put(&mut world, LINUX, "edited", b"one");
    put(&mut world, LINUX, "bin/local", b"local");
    settle(&mut world);
    put(&mut world, WINDOWS, "unread", b"new");
    world.edit(WINDOWS, "/d", &names, |vfs| assert!(names.iter().all(|name| vfs.evict(&path(name)))));
    world.run_for(100 * SECOND).unwrap();
    assert_eq!(world.spaces(LINUX)[0].in_sync_with, 0);
    put(&mut world, LINUX, "edited", b"two");
    world.run_for(100 * SECOND).unwrap();
    let space = world.spaces(WINDOWS).remove(0);
    let [notice] = &space.problems[..] else { panic!("{space:?}") };
    assert!(notice.why.starts_with("`bin/run` and 2 more are only in the cloud."), "{notice:?}");
    assert_eq!((space.state, file(&world, LINUX, "unread")), (SpaceState::UpToDate, None));

    rename(&mut world, "bin", "tools");
    world.run_for(700 * SECOND).unwrap();
    assert_eq!(file(&world, LINUX, "bin/run").unwrap(), b"one");
    assert_eq!(file(&world, LINUX, "tools/local").unwrap(), b"local");

    world.edit(WINDOWS, "/d", &["tools/run", "edited", "unread"], MemVfs::clear_faults);
    settle(&mut world);
    assert_eq!(
        ["tools/run", "edited", "unread"].map(|name| file(&world, LINUX, name).unwrap()),
        [b"one", b"two", b"new"]
    );
    assert_eq!((file(&world, LINUX, "bin/run"), problems(&mut world)), (None, Vec::new()));
}

#[test]
fn one_open_file_or_placeholder_keeps_a_whole_repository_as_it_was() {
    for (held, is_open) in [("p/text", true), (MAIN, true), ("p/text", false)] {
        let mut world = with_program(6);
        let commit = |world: &mut World, number: u64| {
            put(world, LINUX, "p/text", number.to_string().as_bytes());
            Device(world, LINUX).commit(number);
            // One scan must see it all. A file that is seen before its commit travels by itself.
            world.ask_now(LINUX, Request::Scan { space: None });
        };
        let files = |world: &World, node| ["p/file2", "p/text", MAIN].map(|name| file(world, node, name));
        put(&mut world, LINUX, "p/.git/HEAD", b"ref: refs/heads/main\n");
        commit(&mut world, 1);
        settle(&mut world);
        let before = files(&world, WINDOWS);
        let vfs = world.directory(WINDOWS, "/d").unwrap();
        assert!(if is_open { vfs.hold_open(&path(held), true) } else { vfs.evict(&path(held)) });
        commit(&mut world, 2);
        world.run_for(100 * SECOND).unwrap();
        assert_eq!(files(&world, WINDOWS), before);
        assert_eq!(problems(&mut world).contains(&held.to_owned()), is_open);
        world.edit(WINDOWS, "/d", &[], MemVfs::clear_faults);
        world.run_for(40 * SECOND).unwrap();
        assert_eq!(files(&world, WINDOWS), files(&world, LINUX));
    }
}
