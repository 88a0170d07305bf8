//! Tests from which device content is fetched if several devices have it (NODE-35).

use std::time::Duration;

use cs_proto::api::{Access, Reply, Request};
use cs_sim::scene::{file, join_all, put};
use cs_sim::{Chance, Weather, World};

const SECOND: Duration = Duration::from_secs(1);

/// Returns the bytes of file contents that a device has sent.
pub(crate) fn sent(world: &mut World, node: usize) -> u64 {
    match world.ask_now(node, Request::Status) {
        Some(Ok(Reply::Status(status))) => status.spaces[0].bytes_sent,
        answer => panic!("{answer:?}"),
    }
}

/// If it did not change its source, the new device would wait for 2 MB from the slow device, which
/// takes 400 s.
#[test]
#[cfg(feature = "long-tests")]
fn a_device_that_becomes_slow_does_not_delay_what_another_one_has_too() {
    let weather = Weather { bandwidth: 256 << 10, ..Weather::default() };
    let mut world = World::new(601, 3, weather);
    join_all(&mut world, &[Access::Write, Access::Write]);
    world.kill(2);
    let names: Vec<String> = (0..75).map(|n| format!("f{n}")).collect();
    for (n, name) in names.iter().enumerate() {
        put(&mut world, 0, name, &[&n.to_le_bytes()[..], &[n as u8; 60_000]].concat());
    }
    let has_all = |world: &World, node| names.iter().all(|name| file(world, node, name).is_some());
    let end = world.now() + 200 * SECOND;
    while !has_all(&world, 1) {
        assert!(world.now() < end);
        world.run_for(SECOND).unwrap();
    }
    let first = [0, 1].map(|node| sent(&mut world, node));
    world.start_after(2, Duration::ZERO);
    world.run_for(3 * SECOND).unwrap();
    let begun = [0, 1].map(|node| sent(&mut world, node));
    assert!(begun[0] > first[0] && begun[1] > first[1], "both are asked: {first:?} {begun:?}");
    world.slow_down(1, 50);
    world.run_for(30 * SECOND).unwrap();
    assert!(has_all(&world, 2));
}

/// The source loses the chunks that its folder had not read yet. Its other edits arrive all the
/// time, so it never looks silent.
#[test]
#[cfg(feature = "long-tests")]
fn a_file_arrives_soon_after_the_folder_of_its_source_failed_in_the_middle() {
    for seed in 610..614 {
        let mut world = World::new(seed, 2, Weather::default());
        join_all(&mut world, &[Access::Write]);
        let film = Chance::new(seed, "film").noise(2 << 20);
        put(&mut world, 0, "film", &film);
        let end = world.now() + 10 * SECOND;
        while sent(&mut world, 0) < 100_000 {
            assert!(world.now() < end);
            world.run_for(SECOND / 1000).unwrap();
        }
        world.fail_folders(0);
        assert!(sent(&mut world, 0) < film.len() as u64);
        for n in 0..9 {
            put(&mut world, 0, "note", &[n]);
            world.run_for(SECOND).unwrap();
        }
        assert!(file(&world, 1, "film") == Some(film), "seed {seed}");
    }
}
