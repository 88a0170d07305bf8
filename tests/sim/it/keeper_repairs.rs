//! Repairs while other keepers are away, full or cut off, and what is never moved (NODE-21).

use std::time::Duration;

use cs_proto::wire::{Keeping, Message, Outcome};
use cs_sim::World;
use cs_sim::scene::put;
use cs_store::Disk;

use crate::healing::finding;
use crate::keeper_faults::{add_machine, comes_back, world_with_film};
use crate::keeper_swarms::objects;
use crate::keeping::{content, keep, keep_up_to, safety, until_kept};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(60 * 60);

/// Returns the names of a keeper's shards. The last byte of a name is the number of the shard.
pub(crate) fn shards(world: &World, keeper: usize) -> Vec<String> {
    let names = world.vaults(keeper).into_iter().flat_map(|disk| objects(&disk)).map(|(_, name)| name);
    names.filter(|name| !name.ends_with("ff")).collect()
}

fn empty_disk(world: &World, keeper: usize) {
    world.vaults(keeper).iter().flat_map(objects).for_each(|(disk, name)| disk.remove(&name).unwrap());
}

fn add_keeper(world: &mut World) -> usize {
    let keeper = add_machine(world);
    keep(world, keeper);
    keeper
}

/// Returns a world whose keepers have a dozen segments, and have compared them.
fn world_with_segments(seed: u64, keepers: usize) -> World {
    let (mut world, _) = world_with_film(seed, keepers);
    for number in 0..10 {
        put(&mut world, 0, &format!("f{number}"), &content(10 + number, 20_000));
        until_kept(&mut world, &format!("f{number}"));
    }
    world.run_for(HOUR + 10 * MINUTE).unwrap();
    world
}

#[test]
#[cfg(feature = "long-tests")]
fn a_keeper_gets_its_own_shards_back_while_another_one_is_away() {
    let mut world = world_with_segments(30, 6);
    let before = shards(&world, 6);
    [0, 7].into_iter().for_each(|node| world.kill(node));
    empty_disk(&world, 6);
    world.run_for(5 * MINUTE).unwrap();
    assert_eq!(shards(&world, 6), before);
    let said = format!("Since the start, {} shards were damaged or missing", before.len());
    assert!(finding(&mut world, 6, &said).is_some());
}

#[test]
#[cfg(feature = "long-tests")]
fn a_keeper_whose_shard_was_replaced_while_it_was_away_takes_the_next_lost_one() {
    let (mut world, film) = world_with_film(31, 3);
    let next = add_keeper(&mut world);
    world.run_for(MINUTE).unwrap();
    world.kill(2);
    world.run_for(3 * HOUR).unwrap();
    assert!(shards(&world, next).iter().any(|shard| shards(&world, 2).contains(shard)));
    world.start_after(2, SECOND);
    world.kill(3);
    world.run_for(3 * HOUR).unwrap();
    assert_eq!(safety(&mut world, Some("film")).may_be_lost, Some(1));
    world.kill(4);
    assert!(comes_back(&mut world, &film, 60 * SECOND));
}

#[test]
#[cfg(feature = "long-tests")]
fn idle_keepers_take_over_the_repairs_that_another_one_cannot_do() {
    let mut world = world_with_segments(32, 3);
    // The first file has only two copies, so keeper 3 may not know of it.
    let mut before = shards(&world, 4);
    before.retain(|lost| shards(&world, 3).iter().any(|known| known[..62] == lost[..62]));
    assert!(before.len() > 10);
    world.kill(0);
    [(2, 4), (4, 2)].into_iter().for_each(|(from, to)| world.cut(from, to));
    empty_disk(&world, 4);
    world.run_for(5 * MINUTE).unwrap();
    assert_eq!(shards(&world, 4), before);
}

#[test]
#[cfg(feature = "long-tests")]
fn shards_go_to_another_keeper_if_a_disk_refuses_them() {
    let mut world = world_with_segments(33, 3);
    let (before, next) = (shards(&world, 4), add_keeper(&mut world));
    world.run_for(MINUTE).unwrap();
    world.kill(0);
    empty_disk(&world, 4);
    world.vaults(4).iter().for_each(|disk| disk.set_capacity(Some(0)));
    world.run_for(5 * MINUTE).unwrap();
    assert_eq!(shards(&world, next), before);
}

#[test]
#[cfg(feature = "long-tests")]
fn shards_go_to_another_keeper_if_one_offers_room_and_refuses_them() {
    let mut world = world_with_segments(35, 3);
    let (before, next) = (shards(&world, 4), add_keeper(&mut world));
    world.run_for(MINUTE).unwrap();
    world.kill(0);
    empty_disk(&world, 4);
    world.tamper(4, |mut message| {
        if let Message::Keeping { what: Keeping::Stored { outcome, .. }, .. } = &mut message {
            *outcome = Outcome::Refused;
        }
        Some(message)
    });
    world.run_for(5 * MINUTE).unwrap();
    assert_eq!(shards(&world, next), before);
}

#[test]
#[cfg(feature = "long-tests")]
fn no_shard_moves_if_a_keeper_joins_or_changes_its_room() {
    let mut world = world_with_segments(34, 3);
    let before = [2, 3, 4].map(|keeper| shards(&world, keeper));
    let next = add_keeper(&mut world);
    keep_up_to(&mut world, 2, 100_000);
    keep_up_to(&mut world, 3, 1 << 40);
    world.run_for(2 * HOUR).unwrap();
    assert_eq!([2, 3, 4].map(|keeper| shards(&world, keeper)), before);
    assert_eq!(shards(&world, next), [""; 0]);
}
