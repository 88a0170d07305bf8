//! Keepers that claim shards and cannot show them, and what checking them costs (NODE-45).

use std::time::Duration;

use cs_proto::api::{Level, Reply, Request};
use cs_proto::wire::{Keeping, Message};
use cs_sim::World;
use cs_sim::scene::put;
use cs_store::segment::BLOCK;
use cs_store::{Disk, DiskFile};

use crate::healing::finding;
use crate::keeper_faults::{add_machine, comes_back, world_with_film};
use crate::keeper_swarms::objects;
use crate::keeping::{content, keep, safety, until_kept, used};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(60 * 60);

/// Returns how many keepers `doctor` reports on a machine because they fail audits.
pub(crate) fn accused_by(world: &mut World, node: usize) -> usize {
    let Some(Ok(Reply::Findings { findings })) = world.ask_now(node, Request::Doctor { subject: None })
    else {
        panic!("n{node} does not answer");
    };
    findings.iter().filter(|one| one.level == Level::Problem && one.finding.contains("cannot show")).count()
}

#[test]
#[cfg(feature = "long-tests")]
fn a_keeper_that_lies_does_not_count_and_another_one_gets_its_shard() {
    let (mut world, film) = world_with_film(20, 3);
    world.let_lie(2, true);
    world.run_for(HOUR + 5 * MINUTE).unwrap();
    assert_eq!([0, 3, 4].map(|node| accused_by(&mut world, node)), [1; 3]);
    let report = safety(&mut world, Some("film"));
    assert_eq!((report.files_kept, report.may_be_lost), (1, Some(0)));
    let distrusted = report.keepers.iter().filter(|keeper| keeper.distrusted).map(|keeper| &keeper.node);
    assert!(distrusted.eq([&world.id(2).to_string()]));

    let (next, before) = (add_machine(&mut world), used(&world, 2));
    keep(&mut world, next);
    put(&mut world, 0, "later", &content(2, 500_000));
    world.run_for(5 * MINUTE).unwrap();
    assert_eq!(safety(&mut world, None).may_be_lost, Some(1));
    assert_eq!(used(&world, 2), before, "it gets nothing new");
    world.kill(3);
    assert!(comes_back(&mut world, &film, 30 * SECOND));
}

#[test]
#[cfg(feature = "long-tests")]
fn the_only_keeper_counts_again_half_an_hour_after_its_last_lie() {
    let (mut world, _) = world_with_film(21, 1);
    world.let_lie(2, true);
    world.run_for(HOUR + 5 * MINUTE).unwrap();
    assert!(!safety(&mut world, Some("film")).is_safe());

    world.let_lie(2, false);
    world.kill(0);
    world.start_after(0, SECOND);
    world.run_for(20 * MINUTE).unwrap();
    assert_eq!(safety(&mut world, Some("film")).files_kept, 0, "a restart forgives nothing");
    world.run_for(15 * MINUTE).unwrap();
    assert_eq!((safety(&mut world, Some("film")).files_kept, accused_by(&mut world, 0)), (1, 0));
}

/// The reader is the first to notice the damage, since the keeper has just read its shards.
#[test]
#[cfg(feature = "long-tests")]
fn an_honest_keeper_learns_of_its_damage_from_a_reader_and_stays_trusted() {
    let (mut world, _) = world_with_film(22, 2);
    world.run_for(10 * MINUTE).unwrap();
    for damaged in [2, 3] {
        let shards = world.vaults(damaged).iter().flat_map(objects).collect::<Vec<_>>();
        for object in shards.iter().map(|(disk, name)| disk.open(name).unwrap()) {
            (10_000..object.size().unwrap())
                .step_by(10_000)
                .for_each(|at| object.write_at(at, b"x").unwrap());
        }
    }
    world.kill(0);
    world.start_after(1, SECOND);
    world.run_for(2 * MINUTE).unwrap();
    assert!(finding(&mut world, 1, "A keeper may have lost files").is_some(), "they report the damage");
    assert_eq!(accused_by(&mut world, 1), 0);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_keeper_that_is_away_during_its_audits_stays_trusted() {
    let (mut world, _) = world_with_film(23, 1);
    // An audit begins 30 s after a connection, and takes three round trips.
    for step in 0..60 {
        world.drop_session(0, 2);
        world.run_for(30 * SECOND + world.round_trip(0, 2) * step / 4).unwrap();
        assert_eq!(accused_by(&mut world, 0), 0);
    }
}

/// The keeper has lost half of its blocks. It would pass an audit of any other block.
#[test]
#[cfg(feature = "long-tests")]
fn a_keeper_that_disconnects_instead_of_showing_a_block_does_not_count() {
    let (mut world, _) = world_with_film(25, 1);
    let limit = world.now() + 24 * HOUR;
    world.tamper(2, |message| match &message {
        Message::Keeping { what: Keeping::Part { data: Some(data), .. }, .. }
            if data.len() == BLOCK && data[0] < 128 =>
        {
            None
        }
        _ => Some(message),
    });
    while accused_by(&mut world, 0) == 0 {
        assert!(world.now() < limit);
        world.run_for(10 * MINUTE).unwrap();
    }
    assert!(!safety(&mut world, Some("film")).is_safe());
}

#[test]
#[cfg(feature = "long-tests")]
fn short_connections_do_not_save_a_liar_from_audits() {
    let (mut world, _) = world_with_film(26, 1);
    world.let_lie(2, true);
    for _ in 0..10 {
        world.drop_session(0, 2);
        world.run_for(20 * SECOND).unwrap();
    }
    assert_eq!(accused_by(&mut world, 0), 1);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_saved_file_makes_keepers_neither_compare_nor_audit() {
    let (mut world, _) = world_with_film(24, 3);
    // Each note is a segment of its own. A comparison names them all.
    for note in 0..300 {
        put(&mut world, 0, &format!("note {note}"), &content(1, 10 + note));
        world.run_for(SECOND).unwrap();
    }
    world.run_for(10 * MINUTE).unwrap();
    let mut received_with = |name: Option<&str>| {
        let before = world.received(2);
        name.inspect(|name| put(&mut world, 0, name, b"one more"));
        world.run_for(2 * MINUTE).unwrap();
        world.received(2) - before
    };
    let (idle, saving) = (received_with(None), received_with(Some("last")));
    assert!(saving < idle + BLOCK as u64 / 8, "{saving} bytes, and {idle} without the file");
    until_kept(&mut world, "last");
}
