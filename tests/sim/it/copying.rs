//! Files that move from one shared folder to another.

use std::time::Duration;

use cs_folder::{Vfs, VfsFile};
use cs_proto::api::{Access, Reply, Request, Space};
use cs_sim::World;
use cs_sim::scene::{path, put, world_of};

const SECOND: Duration = Duration::from_secs(1);
const LIMIT: Duration = Duration::from_secs(300);
const OTHER: &str = "/other";

/// Returns two devices with two shared folders, `/d` and [`OTHER`].
fn two_folders(seed: u64) -> World {
    let (mut world, _) = world_of(seed, &[Access::Write]);
    world.edit(0, OTHER, &[], |_| {});
    let share = Request::Share {
        folder: OTHER.into(),
        name: Some("other".into()),
        access: Access::Write,
        expires_s: 3_600,
        history: None,
    };
    let Reply::Invited(shared) = world.ask(0, share).unwrap().unwrap() else { panic!("no invitation") };
    let join = Request::Join { ticket: shared.invitation, folder: Some(OTHER.into()), limit_s: None };
    world.ask(1, join).unwrap().unwrap();
    world.converge(LIMIT).unwrap();
    world
}

/// Moves a file of node 0 from `/d` to the other folder. Like `mv`, it keeps the time.
fn move_over(world: &mut World, name: &str) {
    let vfs = world.directory(0, "/d").unwrap();
    let (bytes, stat) = (vfs.get(&path(name)).unwrap(), vfs.stat(&path(name)).unwrap());
    world.edit(0, OTHER, &[name], |vfs| {
        assert!(vfs.put(&path(name), &bytes));
        vfs.open(&path(name)).unwrap().set_meta(stat.mode, stat.mtime_ns).unwrap();
    });
    world.edit(0, "/d", &[name], |vfs| vfs.remove_all(&path(name)));
}

fn received(world: &mut World) -> u64 {
    let spaces: Vec<Space> = world.spaces(1);
    spaces.iter().map(|space| space.bytes_received).sum()
}

#[test]
#[cfg(feature = "long-tests")]
fn a_file_that_moves_to_another_folder_is_not_sent_again() {
    let mut world = two_folders(150);
    // The second file is so large that its list of chunks is read too.
    for (name, size) in [("film", 3_000_000), ("long film", 20_000_000)] {
        let bytes: Vec<u8> = (0..size).map(|at: u32| (at / 1_000).wrapping_mul(37) as u8).collect();
        put(&mut world, 0, name, &bytes);
        world.run_for(SECOND).unwrap();
        world.converge(LIMIT).unwrap();
        let before = received(&mut world);
        move_over(&mut world, name);
        world.run_for(SECOND).unwrap();
        world.converge(LIMIT).unwrap();
        assert_eq!(world.directory(1, OTHER).unwrap().get(&path(name)).unwrap(), bytes);
        let sent = received(&mut world) - before;
        assert!(sent < 64 << 10, "{sent} bytes of {name} were sent again");
    }
}

#[test]
fn a_file_that_only_looks_like_another_one_is_fetched() {
    let mut world = two_folders(151);
    put(&mut world, 0, "film", &vec![1; 3_000_000]);
    world.run_for(SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    let stat = world.directory(0, "/d").unwrap().stat(&path("film")).unwrap();
    let other = vec![2; 3_000_000];
    world.edit(0, OTHER, &["film"], |vfs| {
        assert!(vfs.put(&path("film"), &other));
        vfs.open(&path("film")).unwrap().set_meta(stat.mode, stat.mtime_ns).unwrap();
    });
    world.run_for(SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    assert_eq!(world.directory(1, OTHER).unwrap().get(&path("film")).unwrap(), other);
}
