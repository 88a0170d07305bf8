//! Reads from keepers that are busy, silent or damaged (NODE-21, NODE-35).

use std::time::Duration;

use cs_identity::SpaceId;
use cs_proto::api::{Direction, Request};
use cs_proto::wire::{Keeping, Message};
use cs_sim::World;
use cs_sim::scene::{file, put};

use crate::keeper_faults::{comes_back, world_with_film};
use crate::keeper_repairs::shards;
use crate::keeping::{content, until_kept, world_with};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(60 * 60);

/// Returns the name of a keeper's largest shard.
fn largest_shard(world: &World, keeper: usize) -> String {
    let size = |name: &String| world.vaults(keeper)[0].content(name).unwrap().len();
    shards(world, keeper).into_iter().max_by_key(size).unwrap()
}

/// Limits the rate of a keeper, and lets another one ask it for ten minutes of content.
fn make_busy(world: &mut World, keeper: usize, asker: usize) {
    let limit = Request::SetLimit { direction: Direction::Up, rate: Some(50_000), times: None, device: None };
    world.ask(keeper, limit).unwrap().unwrap();
    let space: SpaceId = world.spaces(0)[0].id.parse().unwrap();
    let object = (*blake3::Hash::from_hex(largest_shard(world, keeper)).unwrap().as_bytes()).into();
    for number in 1_000_000..1_000_600 {
        let what = Keeping::Read { number, object, offset: 0, length: 50_000, has_others: None };
        assert!(world.inject(asker, keeper, Message::Keeping { space: space.into(), what }.to_bytes()));
    }
    world.run_for(30 * SECOND).unwrap();
}

/// Returns how long device 1 needs to get the film from the keepers. `fault` happens after it has
/// connected to them.
fn time_to_read(world: &mut World, film: &[u8], fault: impl FnOnce(&mut World)) -> Duration {
    world.kill(0);
    world.slow_opening(1, 20 * SECOND);
    world.start_after(1, Duration::ZERO);
    world.run_for(19 * SECOND).unwrap();
    assert_eq!(file(world, 1, "film"), None);
    let opens_at = world.now() + SECOND;
    fault(world);
    world
        .run_until(opens_at + 100 * SECOND, |world| file(world, 1, "film").as_deref() == Some(film))
        .unwrap();
    world.now() - opens_at
}

#[test]
#[cfg(feature = "long-tests")]
fn the_shard_of_a_busy_keeper_is_computed_from_others() {
    for (busy, asker) in [(2, 3), (3, 4), (4, 2)] {
        let (mut world, film) = world_with_film(40, 3);
        make_busy(&mut world, busy, asker);
        let took = time_to_read(&mut world, &film, |_| {});
        assert!(took < 6 * SECOND, "{took:?}; at its rate, keeper {busy} would need 20 s");
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_device_gets_its_turns_if_all_keepers_are_busy() {
    let (mut world, film) = world_with_film(41, 3);
    [(2, 3), (3, 4), (4, 2)].into_iter().for_each(|(busy, asker)| make_busy(&mut world, busy, asker));
    assert!(comes_back(&mut world, &film, 60 * SECOND));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_read_does_not_wait_for_a_silent_keeper_if_the_others_suffice() {
    let (mut world, film) = world_with_film(42, 3);
    let took = time_to_read(&mut world, &film, |world| world.hang(4));
    assert!(took < 3 * SECOND, "{took:?}");
}

#[test]
#[cfg(feature = "long-tests")]
fn a_read_goes_on_if_a_keeper_falls_silent_in_the_middle() {
    for (keepers, silent) in [(2, 2), (2, 3), (3, 2), (3, 3), (3, 4)] {
        let (mut world, film) = world_with_film(45, keepers);
        let took = time_to_read(&mut world, &film, |world| {
            let before = world.received(1);
            assert!(
                world.run_until(world.now() + HOUR, |world| world.received(1) > before + 50_000).unwrap()
            );
            world.hang(silent);
        });
        assert!(took < 15 * SECOND, "{took:?} without keeper {silent} of {keepers}");
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_read_goes_on_if_a_keeper_names_its_shards_and_then_sends_nothing() {
    for silent in 2..5 {
        let (mut world, film) = world_with_film(46, 3);
        let took = time_to_read(&mut world, &film, |world| {
            world.run_for(SECOND).unwrap();
            let before = world.received(silent);
            // The question names a dozen chunks, with 32 bytes each.
            assert!(
                world.run_until(world.now() + HOUR, |world| world.received(silent) > before + 350).unwrap()
            );
            world.hang(silent);
        });
        assert!(took < 25 * SECOND, "{took:?} without keeper {silent}");
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_flipped_bit_on_the_only_keeper_costs_one_file_and_not_its_whole_segment() {
    let mut world = world_with(43, 1);
    world.run_for(5 * SECOND).unwrap();
    [1, 2].into_iter().for_each(|node| world.kill(node));
    let files: Vec<_> = (0..20).map(|number| (format!("f{number}"), content(number, 10_000))).collect();
    files.iter().for_each(|(name, content)| put(&mut world, 0, name, content));
    world.start_after(2, 60 * SECOND);
    files.iter().for_each(|(name, _)| _ = until_kept(&mut world, name));
    world.run_for(10 * SECOND).unwrap();
    world.kill(0);
    assert!(world.vaults(2)[0].flip_bit(&largest_shard(&world, 2), 8 * 150_000));
    world.run_for(2 * HOUR).unwrap();
    world.start_after(1, SECOND);
    world.run_for(60 * SECOND).unwrap();
    let is_back = |(name, content): &&(String, Vec<u8>)| file(&world, 1, name).as_ref() == Some(content);
    assert_eq!(files.iter().filter(is_back).count(), 19);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_keeper_that_cannot_open_its_files_for_a_while_loses_none() {
    let (mut world, film) = world_with_film(44, 1);
    world.kill(0);
    for fails in [true, false] {
        world.vaults(2)[0].fail_open(fails);
        world.run_for(2 * HOUR).unwrap();
    }
    assert!(comes_back(&mut world, &film, 30 * SECOND));
}
