//! A new repository or database follows the rename of its directory whole, or stays whole (NODE-119).

use std::time::Duration;

use cs_folder::{MemVfs, Rename, Vfs};
use cs_proto::api::{Access, ConditionKind};
use cs_sim::World;
use cs_sim::scene::{conditions, file, path, put};

use crate::groups::{Device, apart, converge, devices};

/// Returns two devices that have the directories `work` and `spare`.
fn with_directories(seed: u64) -> World {
    let mut world = devices(seed, &[Access::Write]);
    ["work/note", "spare/other"].iter().for_each(|name| Device(&mut world, 0).put(name, name));
    converge(&mut world);
    world
}

/// Copies the repository and the database into a directory.
fn copy_into(device: &mut Device<'_>, dir: &str) {
    for (at, (.., bytes)) in device.0.directory(device.1, "/d").unwrap().contents() {
        if (path("p").holds(&at) || at == path("db")) && !bytes.is_empty() {
            put(device.0, device.1, &format!("{dir}/{at}"), &bytes);
        }
    }
}

fn rename_work(device: &mut Device<'_>) {
    crate::renaming::rename_at_once(device.0, "work", "job");
}

/// Returns for each device whether it has the repository, its working file and the database in a directory.
fn copies_in(world: &mut World, dir: &str) -> [[bool; 3]; 2] {
    let names = ["p/.git/HEAD", "p/file1", "db"];
    [0, 1].map(|node| names.map(|name| file(world, node, &format!("{dir}/{name}")).is_some()))
}

/// Returns the paths that the second device names as left in a renamed directory.
fn named_as_left(world: &mut World) -> Vec<String> {
    let all = conditions(world, 1).conditions.into_iter();
    all.filter(|it| it.kind == ConditionKind::NotMoved)
        .filter_map(|it| it.path().map(str::to_owned))
        .collect()
}

#[test]
fn a_new_repository_and_a_new_database_follow_the_rename_of_their_directory_whole() {
    let mut world = with_directories(28);
    apart(&mut world, rename_work, |device| copy_into(device, "work"));
    converge(&mut world);
    assert_eq!(copies_in(&mut world, "job"), [[true; 3]; 2]);
    for node in 0..2 {
        assert!(world.directory(node, "/d").unwrap().stat(&path("work")).is_err());
        let mut device = Device(&mut world, node);
        assert_eq!((device.conflicts().len(), device.reachable("job/p/.git/refs")), (0, [1].into()));
    }
}

#[test]
fn new_groups_follow_a_swap_of_their_directory() {
    let mut world = with_directories(29);
    let swap = |device: &mut Device<'_>| {
        let exchange = |vfs: &MemVfs| vfs.rename(&path("work"), &path("spare"), Rename::Exchange).unwrap();
        device.0.edit(0, "/d", &["work", "spare"], exchange);
    };
    apart(&mut world, swap, |device| copy_into(device, "work"));
    converge(&mut world);
    assert_eq!(["spare", "work"].map(|dir| copies_in(&mut world, dir)), [[[true; 3]; 2], [[false; 3]; 2]]);
}

#[test]
fn a_new_database_follows_a_rename_only_when_it_is_closed() {
    let mut world = with_directories(30);
    apart(&mut world, rename_work, |device| {
        copy_into(device, "work");
        assert!(device.0.directory(1, "/d").unwrap().hold_open(&path("work/db"), true));
    });
    assert_eq!(copies_in(&mut world, "job"), [[true, true, false]; 2]);
    assert_eq!(named_as_left(&mut world), ["work/db"]);
    world.directory(1, "/d").unwrap().clear_faults();
    world.run_for(Duration::from_secs(300)).unwrap();
    assert_eq!(named_as_left(&mut world), [""; 0]);
    assert_eq!(["job", "work"].map(|dir| copies_in(&mut world, dir)), [[[true; 3]; 2], [[false; 3]; 2]]);
}

#[test]
fn new_groups_stay_whole_if_their_new_names_are_taken_or_ignored() {
    for is_taken in [true, false] {
        let mut world = with_directories(31);
        let rename_and_block = |device: &mut Device<'_>| {
            rename_work(device);
            match is_taken {
                true => copy_into(device, "job"),
                false => device.put(".cosyncignore", "/job/p/\n/job/db"),
            }
        };
        apart(&mut world, rename_and_block, |device| copy_into(device, "work"));
        assert_eq!(copies_in(&mut world, "work"), [[true; 3]; 2], "{is_taken}");
        assert_eq!(named_as_left(&mut world), ["work/db", "work/p/.git/HEAD"], "{is_taken}");
    }
}
