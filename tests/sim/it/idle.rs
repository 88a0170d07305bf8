//! What a device costs while nothing changes.

use std::time::Duration;

use cs_proto::api::{Access, Reply, Request};
use cs_sim::scene::{invite, join, put, share, world_of};
use cs_sim::{Weather, World};

const HOUR: Duration = Duration::from_secs(3600);

#[test]
#[cfg(feature = "long-tests")]
fn many_spaces_wake_a_device_about_as_often_as_one() {
    let [one, many] = [1, 20].map(|spaces| {
        let (mut world, _) = world_of(7301, &[Access::Write]);
        for dir in (1..spaces).map(|number| format!("/s{number}")) {
            world.edit(0, &dir, &[], |_| {});
            let (folder, access) = (dir.clone(), Access::Write);
            let share = Request::Share { folder, name: None, access, expires_s: 600, history: None };
            let Ok(Reply::Invited(invited)) = world.ask(0, share).unwrap() else { panic!("no invitation") };
            let mut request = join(invited.invitation);
            if let Request::Join { folder, .. } = &mut request {
                *folder = dir.into();
            }
            world.ask(1, request).unwrap().unwrap();
            world.run_for(Duration::from_secs(7)).unwrap();
        }
        world.run_for(HOUR).unwrap();
        let before = world.busy_seconds(0) + world.busy_seconds(1);
        world.run_for(HOUR).unwrap();
        world.busy_seconds(0) + world.busy_seconds(1) - before
    });
    assert!(2 * many < 3 * one, "{many} busy seconds against {one}");
}

/// NODE-33.
#[test]
fn idle_devices_do_not_repeat_their_totals_and_still_count_each_other() {
    // The bootstrap node is no member, since a hub for strangers repeats its summary more often.
    let mut world = World::new(7302, 4, Weather::default());
    world.run_for(HOUR / 60).unwrap();
    put(&mut world, 1, "f", b"hello");
    share(&mut world, 1);
    for node in [2, 3] {
        let ticket = invite(&mut world, 1, Access::Write).invitation;
        world.ask(node, join(ticket)).unwrap().unwrap();
    }
    let covered = |world: &mut World| match world.ask_now(1, Request::HealthOfAll) {
        Some(Ok(Reply::HealthOfAll { spaces })) => spaces[0].covered,
        other => panic!("{other:?}"),
    };
    world.run_for(HOUR / 6).unwrap();
    let before = world.received(1);
    world.run_for(HOUR / 4).unwrap();
    // Each of two peers repeats its summary three times.
    assert!(world.received(1) - before < 1_000, "{} bytes", world.received(1) - before);
    assert_eq!(covered(&mut world), 3);
    world.cut_power(2);
    world.run_for(HOUR / 30).unwrap();
    assert_eq!(covered(&mut world), 2);
}
