//! Content is compressed before it is sealed for keepers (NODE-69).

use std::time::Duration;

use cs_proto::api::{Access, Reply, Request};
use cs_proto::wire::{ABILITY_COMPRESSION, ABILITY_PACKED_CHUNKS, Message};
use cs_sim::World;
use cs_sim::scene::{invite, join, put};

use crate::keeper_faults::{add_machine, comes_back};
use crate::keeping::{content, keep, until_kept, used, world_with};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(60 * 60);
const KEEPER: usize = 2;

/// Returns text that compresses to about a quarter.
fn text(seed: u8, len: usize) -> Vec<u8> {
    content(seed, len).into_iter().map(|byte| b'a' + byte % 4).collect()
}

fn without<const ABILITY: u64>(mut message: Message) -> Option<Message> {
    if let Message::Hello { abilities: Some(abilities), .. } = &mut message {
        *abilities &= !ABILITY;
    }
    Some(message)
}

fn problems(world: &mut World) -> Vec<String> {
    let Some(Ok(Reply::Status(status))) = world.ask_now(0, Request::Status) else { panic!("no status") };
    status.spaces[0].problems.iter().map(|problem| problem.why.clone()).collect()
}

#[test]
#[cfg(feature = "long-tests")]
fn text_takes_less_room_unless_an_absent_reader_is_too_old_or_has_compression_off() {
    let readers: [(fn(_) -> _, _); 3] =
        [(Some, true), (without::<ABILITY_PACKED_CHUNKS>, false), (without::<ABILITY_COMPRESSION>, false)];
    for (reader, is_packed) in readers {
        let mut world = world_with(1, 0);
        world.kill(1);
        world.tamper(1, reader);
        world.start_after(1, SECOND);
        let keeper = add_machine(&mut world);
        keep(&mut world, keeper);
        world.run_for(40 * SECOND).unwrap();
        world.kill(1);
        let (film, before) = ([text(1, 900_000), content(2, 100_000)].concat(), used(&world, KEEPER));
        put(&mut world, 0, "film", &film);
        until_kept(&mut world, "film");
        let stored = used(&world, KEEPER) - before;
        assert!(if is_packed { stored < 550_000 } else { stored > 1_000_000 }, "{is_packed}: {stored}");
        assert_eq!(problems(&mut world), [""; 0]);
        assert!(comes_back(&mut world, &film, 60 * SECOND));
    }
}

#[test]
fn status_names_a_device_that_joins_with_an_older_version_later() {
    let mut world = world_with(2, 1);
    world.run_for(5 * SECOND).unwrap();
    put(&mut world, 0, "notes", &text(1, 50_000));
    until_kept(&mut world, "notes");
    let late = add_machine(&mut world);
    world.tamper(late, without::<ABILITY_PACKED_CHUNKS>);
    let invitation = invite(&mut world, 0, Access::Read).invitation;
    world.ask(late, join(invitation)).unwrap().unwrap();
    world.run_for(10 * SECOND).unwrap();
    let told = problems(&mut world);
    assert!(matches!(&told[..], [why] if why.contains("too old to read compressed content")), "{told:?}");
}

#[test]
#[cfg(feature = "long-tests")]
fn a_segment_of_packed_chunks_is_stored_again_when_most_of_them_are_unused() {
    let mut world = world_with(3, 1);
    world.run_for(5 * SECOND).unwrap();
    world.kill(1);
    let stays = text(1, 400_000);
    put(&mut world, 0, "film", &[stays.clone(), text(2, 1_600_000)].concat());
    until_kept(&mut world, "film");
    let all = used(&world, KEEPER);
    put(&mut world, 0, "film", &stays);
    until_kept(&mut world, "film");
    for _ in 0..7 {
        [0, KEEPER].into_iter().for_each(|node| world.sleep(node));
        world.run_for(7 * 24 * HOUR).unwrap();
        [0, KEEPER].into_iter().for_each(|node| world.wake(node));
        world.run_for(HOUR / 6).unwrap();
    }
    assert!(used(&world, KEEPER) < all / 2, "{} of {all}", used(&world, KEEPER));
}
