//! All that core and folder tell each other, by the present messages and by the first interface.

use std::time::Duration;

use cs_folder::{RelPath, Vfs, VfsFile, count_old_files};
use cs_proto::api::{Access, Reply, Request};
use cs_sim::scene::{conflicts, file, join_all, put};
use cs_sim::{Weather, World};

const SECOND: Duration = Duration::from_secs(1);

/// Returns two machines that share a folder.
pub(crate) fn pair(seed: u64, has_first_driver: bool) -> World {
    let mut world = World::new(seed, 2, Weather::default());
    if has_first_driver {
        world.use_first_driver();
    }
    join_all(&mut world, &[Access::Write]);
    world
}

fn old_files(world: &World, node: usize) -> usize {
    count_old_files(world.directory(node, "/d").unwrap())
}

/// Returns content that is neither merged nor copied, with a stamp for the check of removals.
fn binary(n: u8) -> Vec<u8> {
    format!("stamp {n}\n\0").into_bytes()
}

fn write(world: &mut World, node: usize, n: u8) {
    put(world, node, "f", &binary(n));
    world.run_for(10 * SECOND).unwrap();
}

#[test]
fn access_purges_and_freeing_reach_the_folder() {
    for is_first in [false, true] {
        let (mut world, private) = (pair(1, is_first), RelPath::new("private").unwrap());
        world.edit(0, "/d", &["private"], |vfs| {
            vfs.open_or_create(&private).and_then(|file| file.set_meta(0o600, 1)).unwrap();
        });
        write(&mut world, 0, 1);
        assert_eq!(world.directory(1, "/d").unwrap().stat(&private).unwrap().mode & 0o777, 0o600);

        let before = old_files(&world, 1);
        write(&mut world, 0, 2);
        world.ask(1, Request::Free { space: None, paths: vec!["f".into()], copies: 1 }).unwrap().unwrap();
        assert_eq!((file(&world, 1, "f"), old_files(&world, 1)), (None, before + 1));

        world.ask(0, Request::Purge { space: None, path: "f".into() }).unwrap().unwrap();
        world.run_for(60 * SECOND).unwrap();
        let Some(Ok(Reply::Purges { purges })) = world.ask_now(0, Request::Purges { space: None }) else {
            panic!("no answer")
        };
        assert_eq!(purges[0].members.iter().filter(|it| it.state == "confirmed").count(), 2, "{purges:?}");
        assert_eq!(old_files(&world, 1), before);
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_folder_without_room_keeps_the_side_of_a_conflict_and_nothing_else() {
    for is_first in [false, true] {
        let mut world = World::new(2, 2, Weather::default());
        if is_first {
            world.use_first_driver();
        }
        world.evict_at_once();
        join_all(&mut world, &[Access::Write]);
        (1..4).for_each(|n| write(&mut world, 0, n));
        world.partition(|node| node == 1);
        write(&mut world, 1, 4);
        write(&mut world, 0, 5);
        world.heal();
        world.converge(600 * SECOND).unwrap();
        assert_eq!((conflicts(&mut world, 1).len(), file(&world, 1, "f")), (1, Some(binary(5))));
        let (vfs, kept) = (world.directory(1, "/d").unwrap(), RelPath::new(".cosync/kept").unwrap());
        let names =
            vfs.list(Some(&kept)).unwrap().into_iter().map(|(name, _)| name).filter(|name| name != b"list");
        let old: Vec<_> =
            names.filter_map(|name| vfs.get(&RelPath::under(Some(&kept), &name).ok()?)).collect();
        assert_eq!(old, [binary(4)]);
    }
}

#[test]
fn status_names_a_wait_only_while_it_lasts_unusually_long() {
    let mut world = pair(3, false);
    let store = world.disk(1).crash(0);
    write(&mut world, 0, 1);
    world.partition(|node| node == 1);
    world.kill(1);
    world.put_back(1, store);
    world.start_after(1, SECOND);
    let problems_after = |world: &mut World, seconds: u32| {
        world.run_for(seconds * SECOND).unwrap();
        let Some(Ok(Reply::Status(status))) = world.ask_now(1, Request::Status) else { panic!("no answer") };
        status.spaces[0]
            .problems
            .iter()
            .filter(|it| it.path == "f")
            .map(|it| it.why.clone())
            .collect::<String>()
    };
    assert_eq!(problems_after(&mut world, 30), "");
    assert!(problems_after(&mut world, 60).starts_with("it waits for the lost record"));
    world.heal();
    assert_eq!(problems_after(&mut world, 300), "");
}
