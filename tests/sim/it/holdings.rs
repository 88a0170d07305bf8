//! Reports about other devices: a device is only reported to have everything if that is true.

use crate::keeping::safety;
use cs_folder::Fault;
use cs_proto::api::{Access, Member, Reply, Request};
use cs_sim::World;
use cs_sim::scene::{file, path, put, world_of};
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

fn other(world: &mut World) -> Member {
    match world.ask_now(0, Request::Who { space: None }) {
        Some(Ok(Reply::Members { members })) => members.into_iter().find(|member| !member.me).unwrap(),
        answer => panic!("{answer:?}"),
    }
}

/// NODE-8.
#[test]
fn a_device_without_room_is_not_reported_to_have_everything() {
    let (mut world, _) = world_of(50, &[Access::Write]);
    let space = &world.spaces(0)[0];
    assert_eq!((space.connected, space.in_sync_with), (1, 1));
    world.directory(1, "/d").unwrap().inject(Fault::Full);
    for name in ["x", "y", "z"] {
        put(&mut world, 0, name, &[7; 10_000]);
    }
    world.run_for(60 * SECOND).unwrap();
    let space = &world.spaces(0)[0];
    assert_eq!((space.connected, space.in_sync_with), (1, 0));
    let device = &space.devices[0];
    assert_eq!((device.files, device.known, device.complete), (Some(1), Some(4), false));
    assert_eq!((device.trouble.as_deref(), device.needs_help), (Some("disk full"), true));
    assert!(!other(&mut world).in_sync);

    world.directory(1, "/d").unwrap().clear_faults();
    world.run_for(60 * SECOND).unwrap();
    assert_eq!(world.spaces(0)[0].in_sync_with, 1);
    assert!(world.directory(1, "/d").unwrap().get(&path("z")).is_some());
}

/// NODE-8.
#[test]
fn progress_is_reported_while_files_arrive() {
    let (mut world, _) = world_of(52, &[Access::Write]);
    put(&mut world, 0, "closed/x", b"first");
    world.run_for(60 * SECOND).unwrap();
    world.directory(1, "/d").unwrap().inject(Fault::Unwritable(path("closed")));
    for name in ["closed/y", "z"] {
        put(&mut world, 0, name, b"text");
    }
    world.run_for(5 * SECOND).unwrap();
    let device = world.spaces(0)[0].devices[0].clone();
    assert_eq!((device.files, device.known), (Some(3), Some(4)), "one of them cannot be written");
}

#[test]
fn when_a_device_was_last_seen_survives_a_restart() {
    let (mut world, _) = world_of(51, &[Access::Write]);
    world.kill(1);
    world.run_for(60 * SECOND).unwrap();
    let before = other(&mut world).has.unwrap();
    assert!(!before.connected && before.complete, "{before:?}");
    let seen = before.seen_unix_ms.unwrap();
    world.kill(0);
    world.start_after(0, SECOND);
    world.run_for(60 * SECOND).unwrap();
    assert_eq!(other(&mut world).has.unwrap().seen_unix_ms, Some(seen));
    put(&mut world, 0, "new", b"text");
    world.run_for(5 * SECOND).unwrap();
    assert!(!other(&mut world).has.unwrap().complete, "it has not seen the new file");
}

#[test]
fn an_edit_while_the_other_device_is_away_puts_only_that_file_at_risk() {
    let (mut world, _) = world_of(53, &[Access::Write]);
    for name in ["x", "y"] {
        put(&mut world, 0, name, b"old");
    }
    world.run_for(60 * SECOND).unwrap();
    world.kill(1);
    put(&mut world, 0, "y", b"new");
    world.run_for(60 * SECOND).unwrap();
    world.kill(0);
    world.start_after(0, SECOND);
    world.run_for(60 * SECOND).unwrap();
    let all = safety(&mut world, None);
    assert_eq!((all.only_here, all.examples, all.whole_on), (1, vec!["y".to_owned()], Vec::new()));
    assert_eq!(safety(&mut world, Some("x")).whole_on, [other(&mut world).node]);
}

#[test]
fn an_old_edit_that_arrives_late_is_not_taken_to_be_on_a_device_that_is_away() {
    let (mut world, _) = world_of(54, &[Access::Write, Access::Write]);
    world.partition(|node| node == 2);
    put(&mut world, 2, "late", b"written first");
    world.run_for(60 * SECOND).unwrap();
    put(&mut world, 0, "x", b"written second");
    world.run_for(60 * SECOND).unwrap();
    let [away] = &safety(&mut world, Some("x")).whole_on[..] else { panic!("one device has it") };
    let away = away.clone();
    world.kill(1);
    world.heal();
    let end = world.now() + 300 * SECOND;
    assert!(world.run_until(end, |world| file(world, 0, "late").is_some()).unwrap());
    assert!(!safety(&mut world, Some("late")).whole_on.contains(&away));
}

#[test]
#[cfg(feature = "long-tests")]
fn content_that_left_with_the_last_other_device_is_named() {
    let (mut world, _) = world_of(55, &[Access::Write]);
    let known = world.spaces(0)[0].operations;
    put(&mut world, 1, "film", &cs_sim::Chance::new(55, "film").noise(8 << 20));
    while world.spaces(0)[0].operations == known {
        world.run_for(SECOND / 200).unwrap();
    }
    world.kill(1);
    world.run_for(60 * SECOND).unwrap();
    assert!(world.spaces(0)[0].problems.is_empty(), "the device may come back");
    let node = other(&mut world).node;
    world.ask(0, Request::Revoke { space: None, node }).unwrap().unwrap();
    let problems = world.spaces(0).remove(0).problems;
    assert!(problems.iter().any(|it| it.why.contains("no device that is left: film")), "{problems:?}");
}

#[test]
fn files_behind_a_link_out_of_the_folder_are_no_copy() {
    let (mut world, _) = world_of(56, &[Access::Write]);
    put(&mut world, 0, "photos/x", b"the only one");
    world.run_for(60 * SECOND).unwrap();
    assert!(safety(&mut world, None).is_safe());
    world.edit(1, "/d", &["photos"], |vfs| {
        vfs.remove_all(&path("photos"));
        cs_folder::Vfs::make_link(vfs, &path("photos"), b"/another/disk").unwrap();
    });
    world.run_for(60 * SECOND).unwrap();
    assert!(!safety(&mut world, None).is_safe() && !other(&mut world).in_sync);
}

/// An alert about a device that lags must not clear when the watching node restarts.
#[test]
fn the_time_since_which_a_device_is_behind_outlives_a_restart() {
    let (mut world, _) = world_of(1, &[Access::Write]);
    world.kill(1);
    put(&mut world, 0, "new", b"only here");
    world.run_for(180 * SECOND).unwrap();
    let since = world.spaces(0)[0].devices[0].behind_unix_ms;
    assert!(since.is_some());

    put(&mut world, 0, "newer", b"only here");
    world.run_for(30 * SECOND).unwrap();
    world.kill(0);
    world.start_after(0, SECOND);
    world.run_for(180 * SECOND).unwrap();
    assert_eq!(world.spaces(0)[0].devices[0].behind_unix_ms, since);
}
