//! A folder whose index is lost learns again what it holds, and nothing that it holds counts as a change.

use std::time::Duration;

use cs_folder::{Vfs, VfsFile};
use cs_proto::api::{
    Access, Call, CopiesQuery, Reply, Request, Response, SpaceState, WithheldAction, WithheldQuery,
};
use cs_proto::build;
use cs_sim::World;
use cs_sim::scene::path;

use crate::groups::{Device, converge, devices};

const SECOND: Duration = Duration::from_secs(1);

fn is_safe(world: &mut World, node: usize) -> bool {
    let answer = world.call(node, Call::Copies(CopiesQuery::default())).unwrap().unwrap();
    matches!(answer.into_reply(), Some(Reply::Safe(safety)) if safety.is_safe())
}

#[test]
fn a_folder_that_has_lost_its_index_is_only_behind() {
    let mut world = devices(31, &[Access::Write]);
    Device(&mut world, 0).put("p/.git/config", "[user]\n");
    Device(&mut world, 0).put("film", "\0intact");
    converge(&mut world);
    world.lose_indexes(0);
    assert!(world.directory(0, "/d").unwrap().damage(&path("film"), 3));
    let mut other = Device(&mut world, 1);
    other.commit(2);
    other.put("p/.git/config", "[user]\nname = b\n");
    other.checkpoint(2);
    world.run_for(10 * SECOND).unwrap();
    // The versions arrive before the folder is open.
    world.slow_opening(0, 5 * SECOND);
    world.start_after(0, Duration::ZERO);
    world.run_for(60 * SECOND).unwrap();
    // The damage stays where it is until a user decides, and that file is no copy.
    assert_eq!(Device(&mut world, 1).text("film").unwrap(), "\0intact");
    assert!(!is_safe(&mut world, 1));
    world.ask(0, Request::Revert { space: None, path: "film".into() }).unwrap().unwrap();
    world.run_for(60 * SECOND).unwrap();
    assert!(is_safe(&mut world, 1));
    for node in 0..2 {
        let mut device = Device(&mut world, node);
        assert_eq!((device.reachable("p/.git/refs"), device.database("db")), ([1, 2].into(), (2, None)));
        assert_eq!(device.text("p/.git/config").unwrap(), "[user]\nname = b");
        assert_eq!((device.text("film").unwrap(), device.conflicts()), ("\0intact".into(), vec![]));
    }
}

#[test]
fn work_in_a_folder_that_has_lost_its_index_is_synced() {
    let mut world = devices(32, &[Access::Write]);
    world.lose_indexes(0);
    Device(&mut world, 0).commit(2);
    Device(&mut world, 0).checkpoint(2);
    world.start_after(0, Duration::ZERO);
    world.run_for(60 * SECOND).unwrap();
    let mut device = Device(&mut world, 1);
    assert_eq!((device.reachable("p/.git/refs"), device.database("db")), ([1, 2].into(), (2, None)));
    assert_eq!(device.conflicts(), [""; 0]);
}

#[test]
fn a_scan_without_an_index_goes_on_as_such_after_a_kill() {
    let mut world = devices(33, &[]);
    // A step of a scan takes 1,024 paths.
    let names = Vec::from_iter((0..3_200).map(|number| format!("d{}/{number}.txt", number / 100)));
    names.iter().for_each(|name| Device(&mut world, 0).put(name, "one\ntwo\n"));
    converge(&mut world);
    world.lose_indexes(0);
    names.iter().step_by(100).for_each(|name| Device(&mut world, 0).put(name, "three\n"));
    let mut kills = 0;
    loop {
        world.start_after(0, Duration::ZERO);
        world.run_for((kills + 1) * Duration::from_millis(2)).unwrap();
        if world.spaces(0).iter().all(|it| it.state != SpaceState::Scanning) {
            break;
        }
        world.kill(0);
        kills += 1;
    }
    world.run_for(60 * SECOND).unwrap();
    let mut device = Device(&mut world, 0);
    assert!(names.iter().step_by(100).all(|name| device.text(name).unwrap() == "three"));
    assert_eq!(device.conflicts(), [""; 0]);
    assert!(kills > 1, "{kills}");
}

#[test]
fn a_new_file_that_passes_for_damage_replaces_no_other_when_it_is_allowed() {
    let mut world = devices(35, &[Access::Write]);
    world.lose_indexes(0);
    for (node, text) in [(0, "\0mine"), (1, "\0ours")] {
        Device(&mut world, node).put("unpacked", text);
        world.edit(node, "/d", &["unpacked"], |vfs| {
            vfs.open_or_create(&path("unpacked")).unwrap().set_meta(0o644, 1_000_000_000).unwrap();
        });
    }
    world.run_for(10 * SECOND).unwrap();
    world.slow_opening(0, 5 * SECOND);
    world.start_after(0, Duration::ZERO);
    world.run_for(60 * SECOND).unwrap();
    let answer = world.call(
        0,
        Call::Withheld(build!(WithheldQuery {
            path: Some("unpacked".into()),
            action: WithheldAction::Allow
        })),
    );
    assert!(matches!(answer, Ok(Ok(Response::Withheld(it))) if it.altered == ["unpacked"]));
    world.run_for(60 * SECOND).unwrap();
    assert_eq!(Device(&mut world, 1).conflicts(), ["unpacked"]);
}

/// The time of the edit may be before that of the last version in the log.
#[test]
fn a_line_that_was_removed_without_an_index_does_not_come_back() {
    for age_ms in [0, 3_600_000] {
        let mut world = devices(34, &[Access::Write]);
        Device(&mut world, 1).put("list.txt", "one\ntwo\n");
        converge(&mut world);
        world.lose_indexes(0);
        world.run_for(5 * SECOND).unwrap();
        Device(&mut world, 0).put("list.txt", "one\n");
        world.edit(0, "/d", &["list.txt"], |vfs| {
            let stat = vfs.stat(&path("list.txt")).unwrap();
            let file = vfs.open_or_create(&path("list.txt")).unwrap();
            file.set_meta(stat.mode, stat.mtime_ns - age_ms * 1_000_000).unwrap();
        });
        world.start_after(0, SECOND);
        world.run_for(60 * SECOND).unwrap();
        let mut device = Device(&mut world, 0);
        assert_eq!(device.text("list.txt").unwrap(), "one", "{age_ms}");
        assert_eq!(device.conflicts(), ["list.txt"], "{age_ms}");
    }
}
