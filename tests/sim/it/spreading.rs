//! Devices that fetch the same file share the work (NODE-114).

use std::ops::Range;
use std::time::Duration;

use cs_proto::api::Access;
use cs_sim::scene::{file, join_all, put};
use cs_sim::{Chance, Weather, World};

use crate::holders::sent;
use crate::neighbours::large;

const SECOND: Duration = Duration::from_secs(1);
const FILM: usize = 12_000_000;

fn team(seed: u64, devices: usize) -> World {
    let mut world = World::new(seed, devices, Weather { bandwidth: 10 << 20, ..Weather::default() });
    join_all(&mut world, &vec![Access::Write; devices - 1]);
    world.run_for(20 * SECOND).unwrap();
    world
}

/// Writes a film on device 1. Returns the time from its first upload until some devices have it.
fn spread(world: &mut World, to: Range<usize>) -> Duration {
    let (film, before, limit) =
        (Chance::new(1, "film").noise(FILM), sent(world, 1), world.now() + 300 * SECOND);
    put(world, 1, "film", &film);
    let mut begun = world.now();
    for node in to {
        while file(world, node, "film").is_none() {
            assert!(world.now() < limit, "n{node} lacks the film");
            if sent(world, 1) == before {
                begun = world.now();
            }
            world.run_for(SECOND / 10).unwrap();
        }
        assert!(file(world, node, "film").as_ref() == Some(&film));
    }
    world.now() - begun
}

#[test]
#[cfg(feature = "long-tests")]
fn the_author_uploads_a_file_about_once_and_all_have_it_soon_after() {
    for (mut world, rate) in [(team(1, 9), 2_000_000), (team(2, 4), 100_000), (large(6), 1_000_000)] {
        let devices = world.len();
        world.limit_uplink(1, rate);
        let uploads = spread(&mut world, 0..devices).as_secs_f64() * rate as f64 / FILM as f64;
        let copies = sent(&mut world, 1) as f64 / FILM as f64;
        let all = (0..devices).map(|node| sent(&mut world, node)).sum::<u64>() as f64
            / (FILM * (devices - 1)) as f64;
        println!(
            "{devices} devices: {copies:.2} copies, in the time of {uploads:.2} uploads; each got {all:.2}"
        );
        assert!(copies <= 1.3 && uploads <= 2.0 && all <= 1.5);
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_fast_author_does_not_leave_the_work_to_a_slow_device() {
    let mut world = team(3, 3);
    world.limit_uplink(2, 50_000);
    let took = spread(&mut world, 0..1);
    assert!(took < 12 * SECOND, "{took:?}");
}

#[test]
#[cfg(feature = "long-tests")]
fn devices_that_cannot_reach_each_other_get_all_from_the_author() {
    let mut world = team(4, 4);
    for (from, to) in [(0, 2), (2, 0), (2, 3), (3, 2)] {
        world.cut(from, to);
    }
    let took = spread(&mut world, 0..4);
    assert!(took < 30 * SECOND, "{took:?}");
}

#[test]
#[cfg(feature = "long-tests")]
fn an_office_downloads_a_file_about_once() {
    for (mut world, rate) in [(team(4, 12), 2_500_000), (large(9), 2_500_000), (large(10), 300_000)] {
        let devices = world.len();
        world.share_office(&Vec::from_iter((2..devices).step_by(2)));
        world.run_for(60 * SECOND).unwrap();
        world.limit_uplink(1, rate);
        let uploads = spread(&mut world, 0..devices).as_secs_f64() * rate as f64 / FILM as f64;
        let copies = world.into_office as f64 / FILM as f64;
        println!(
            "{devices} devices: the office took {copies:.2} copies, in the time of {uploads:.2} uploads"
        );
        assert!(copies < 1.5 && uploads < 2.0);
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_slow_device_does_not_hold_up_its_office() {
    let mut world = team(5, 5);
    let slow = (2..5).min_by_key(|node| world.id(*node)).unwrap();
    world.share_office(&[2, 3, 4]);
    world.limit_uplink(slow, 50_000);
    let took = spread(&mut world, 0..5);
    assert!(took < 20 * SECOND, "{took:?}");
}
