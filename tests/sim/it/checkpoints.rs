//! A start reads a checkpoint and the tail of the log, and replays the log if in doubt.
//!
//! In all simulations, the engine compares each start of a small space with a replay. The spaces
//! here are too large for that, so a damaged old version shows whether a start has read the history.

use std::time::Duration;

use cs_engine::Event;
use cs_proto::api::{Access, Call, OverwritesQuery, Request, Response};
use cs_proto::build;
use cs_sim::World;
use cs_sim::scene::{conflicts, file, invite, join, put, world_of};
use cs_store::{Disk, MemDisk, OpenOptions, Store};

const SECOND: Duration = Duration::from_secs(1);
const FILES: usize = 150;
const LOG: &str = "log-00000000";

fn write(world: &mut World, round: usize, files: usize) {
    (0..files).for_each(|n| put(world, 0, &format!("f{n}"), format!("\0{round} {n}").as_bytes()));
    world.run_for(5 * SECOND).unwrap();
}

/// Returns two devices with a checkpoint after three versions of each file.
fn saved(seed: u64) -> World {
    let (mut world, _) = world_of(seed, &[Access::Write]);
    (0..3).for_each(|round| write(&mut world, round, FILES));
    world.run_for(130 * SECOND).unwrap();
    world
}

fn open(disk: MemDisk) -> Store<MemDisk> {
    Store::open(disk, OpenOptions::default()).unwrap().0
}

fn cache_of(disk: &MemDisk) -> (String, u64) {
    let name = disk.names().unwrap().into_iter().find(|name| name.starts_with("cache-")).unwrap();
    let bits = 8 * disk.length(&name).unwrap().unwrap();
    (name, bits)
}

/// Starts the second device, and returns whether it met damage.
fn start(world: &mut World) -> bool {
    world.start_after(1, SECOND);
    world.run_for(20 * SECOND).unwrap();
    world.take_events().iter().any(|(.., event)| matches!(event, Event::StoreBroken(_)))
}

/// Kills the second device, changes its store, and returns whether the next start reads the history.
/// The device must not have written, or the simulator itself reads the history.
fn replays(world: &mut World, change: impl FnOnce(&mut Store<MemDisk>)) -> bool {
    world.kill(1);
    let (disk, mut store) = (world.disk(1), open(world.disk(1)));
    change(&mut store);
    let space = store.spaces().next().unwrap();
    let old = store.operation_at(&store.locations(&space).unwrap()[0]).unwrap();
    store.close().unwrap();
    let bit = 8 * disk.content(LOG).unwrap().windows(old.len()).position(|it| it == old).unwrap() as u64;
    disk.flip_bit(LOG, bit);
    let has_read = start(world);
    disk.flip_bit(LOG, bit);
    has_read
}

fn check_sync(world: &mut World, text: &str) {
    put(world, 1, "f1", text.as_bytes());
    put(world, 0, "f2", text.as_bytes());
    world.run_for(60 * SECOND).unwrap();
    assert_eq!([file(world, 0, "f1"), file(world, 1, "f2")], [Some(text.into()), Some(text.into())]);
    assert_eq!(conflicts(world, 1), []);
    let [first, second] = [0, 1].map(|node| world.spaces(node).remove(0));
    assert_eq!((first.files, first.operations), (second.files, second.operations));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_start_reads_only_the_tail_and_keeps_a_mass_overwrite() {
    let mut world = saved(1);
    write(&mut world, 3, 10);
    let known = |world: &mut World| {
        let answer = world.call_now(1, Call::Overwrites(build!(OverwritesQuery { accept: false })));
        let Some(Ok(Response::Overwrites(listed))) = answer else { panic!("{answer:?}") };
        assert_eq!(listed.overwrites.len(), 1);
        (listed.overwrites, world.spaces(1)[0].operations)
    };
    let before = known(&mut world);
    world.partition(|node| node == 0);
    for _ in 0..2 {
        assert!(!replays(&mut world, |_| {}));
        assert_eq!(known(&mut world), before);
        // After this time, only the mass itself knows its overwrites.
        world.run_for(900 * SECOND).unwrap();
    }
    world.heal();
    check_sync(&mut world, "later");
}

#[test]
#[cfg(feature = "long-tests")]
fn another_build_a_compaction_a_lost_cache_and_a_new_statement_cause_a_replay() {
    let changes: [fn(&mut Store<MemDisk>); 3] = [
        |store| cs_engine::name_program(store, "another").unwrap(),
        |store| store.compact().unwrap(),
        |store| store.disk().remove(&cache_of(store.disk()).0).unwrap(),
    ];
    let mut world = saved(2);
    for (at, change) in changes.into_iter().enumerate() {
        assert!(replays(&mut world, change), "{at}");
        assert!(!start(&mut world));
        world.run_for(60 * SECOND).unwrap();
        assert!(!replays(&mut world, |_| {}), "{at}");
    }
    let (third, invited) = (world.add_machine(), invite(&mut world, 0, Access::Read));
    world.run_for(3 * SECOND).unwrap();
    world.ask(third, join(invited.invitation)).unwrap().unwrap();
    world.run_for(3 * SECOND).unwrap();
    assert!(replays(&mut world, |_| {}));
}

#[test]
#[cfg(feature = "long-tests")]
fn an_edit_that_a_revocation_has_undone_causes_no_replay() {
    let (mut world, _) = world_of(5, &[Access::Write, Access::Write]);
    (0..3).for_each(|round| write(&mut world, round, FILES));
    let before = file(&world, 1, "f1");
    world.partition(|node| node == 0);
    world.ask(0, Request::Revoke { space: None, node: world.id(2).to_string() }).unwrap().unwrap();
    put(&mut world, 2, "f1", b"too late");
    world.run_for(60 * SECOND).unwrap();
    assert_ne!(file(&world, 1, "f1"), before);
    world.kill(2);
    world.heal();
    world.run_for(200 * SECOND).unwrap();
    assert!(!replays(&mut world, |_| {}));
    assert_eq!(file(&world, 1, "f1"), before);
}

#[test]
#[cfg(feature = "long-tests")]
fn power_cuts_and_flipped_bits_in_the_cache_lose_nothing() {
    let mut world = saved(3);
    for round in 0..16 {
        if round % 4 == 0 {
            world.cut_power(1);
        } else {
            world.kill(1);
            let (name, bits) = cache_of(&world.disk(1));
            assert!(world.disk(1).flip_bit(&name, bits * round / 16));
        }
        assert!(!start(&mut world), "{round}");
        check_sync(&mut world, &round.to_string());
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_node_whose_cache_goes_bad_stops_before_it_acts() {
    let mut world = saved(4);
    let before = world.spaces(0)[0].operations;
    world.disk(1).remove(&cache_of(&world.disk(1)).0).unwrap();
    put(&mut world, 1, "f7", b"edited");
    world.run_for(20 * SECOND).unwrap();
    assert!(!world.is_up(1));
    assert_eq!(world.spaces(0)[0].operations, before);
    world.take_events();
    assert!(!start(&mut world));
    check_sync(&mut world, "later");
    assert_eq!(file(&world, 0, "f7"), Some(b"edited".to_vec()));
    assert_eq!(world.spaces(0)[0].operations, before + 3);
}

#[test]
#[cfg(feature = "long-tests")]
fn idle_devices_let_their_disks_sleep() {
    let mut world = saved(6);
    let mut log_after_hours = |hours: u32| {
        world.run_for(hours * 3600 * SECOND).unwrap();
        [0, 1].map(|node| world.disk(node).content(LOG).unwrap())
    };
    for (before, after) in log_after_hours(2).into_iter().zip(log_after_hours(8)) {
        assert_eq!(after[before.len()..].escape_ascii().to_string(), "");
    }
}
