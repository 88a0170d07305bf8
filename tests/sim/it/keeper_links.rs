//! Transfers to and from keepers over slow links (NODE-20).

use std::time::Duration;

use cs_proto::api::Access;
use cs_sim::scene::{file, invite, join, join_all, put};
use cs_sim::{Weather, World};

use crate::keeper_faults::add_machine;
use crate::keeping::{content, keep, safety};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(60 * 60);

/// Four segments.
const FILM: usize = 32_000_000;

/// Returns device 0 and its keepers, with links of this many bytes a second.
fn world_with_links(seed: u64, keepers: usize, bandwidth: u64) -> World {
    let mut world = World::new(seed, 1, Weather { bandwidth, ..Weather::default() });
    join_all(&mut world, &[]);
    for _ in 0..keepers {
        let keeper = add_machine(&mut world);
        keep(&mut world, keeper);
    }
    world.run_for(60 * SECOND).unwrap();
    world
}

/// Writes a film, and returns the seconds until keepers have confirmed it.
fn upload(world: &mut World) -> u64 {
    put(world, 0, "film", &content(1, FILM));
    let is_kept = |_: &u64| {
        world.run_for(SECOND).unwrap();
        safety(world, Some("film")).files_kept == 1
    };
    (0..HOUR.as_secs()).find(is_kept).expect("the film is kept within an hour")
}

#[test]
#[cfg(feature = "long-tests")]
fn content_is_sent_once_if_a_segment_takes_minutes() {
    let mut world = world_with_links(50, 1, 60_000);
    let seconds = upload(&mut world);
    world.run_for(HOUR).unwrap();
    let sent = world.received(1) as f64 / FILM as f64;
    assert!(seconds < 600 && sent < 1.02, "{seconds} s, {sent} times its size");
}

/// NODE-70. One segment after the other would take 2 s for its bytes, and 2 s for the answers.
#[test]
#[cfg(feature = "long-tests")]
fn a_link_with_a_long_delay_is_kept_busy() {
    let weather = Weather { bandwidth: 4_200_000, delay: (SECOND / 2, SECOND / 2), loss_per_mille: 0 };
    let mut world = World::new(52, 1, weather);
    world.run_for(10 * SECOND).unwrap();
    join_all(&mut world, &[]);
    let keeper = add_machine(&mut world);
    keep(&mut world, keeper);
    put(&mut world, 0, "film", &content(1, 2 * FILM));
    let mut until_received = |bytes: u64| {
        (0..60).find(|_| world.run_for(SECOND).is_ok() && world.received(keeper) > bytes).expect("it arrives")
    };
    until_received(20_000_000);
    let seconds = until_received(62_000_000);
    assert!(seconds < 15, "{seconds} s for five segments");
}

#[test]
#[cfg(feature = "long-tests")]
fn a_slow_keeper_does_not_hold_back_an_upload_and_gets_its_shards_later() {
    let mut world = world_with_links(51, 3, 2_000_000);
    world.slow_down(3, 20);
    let seconds = upload(&mut world);
    assert!(seconds < 80, "{seconds} s; the slow keeper needs 160 s for its shards");
    world.run_for(HOUR + HOUR / 2).unwrap();
    assert_eq!(safety(&mut world, Some("film")).may_be_lost, Some(1));
    let sent = world.received(3) as f64 / (FILM / 2) as f64;
    assert!(sent < 1.5, "it got {sent} times its shards");
}

/// Lets a new device fetch the film over links of 100 kB/s. The link of one keeper is this many
/// times slower. Returns the seconds, and the bytes that arrived for each byte of the film.
fn download(keepers: usize, slower: u32) -> (u64, f64) {
    let mut world = world_with_links(52, keepers, 100_000);
    upload(&mut world);
    let (invited, reader) = (invite(&mut world, 0, Access::Write), add_machine(&mut world));
    world.ask(reader, join(invited.invitation)).unwrap().unwrap();
    world.run_for(10 * SECOND).unwrap();
    world.kill(0);
    world.slow_down(keepers, slower);
    let has_film = |_: &u64| {
        world.run_for(SECOND).unwrap();
        file(&world, reader, "film").is_some()
    };
    let seconds = (0..HOUR.as_secs()).find(has_film).expect("the film arrives within an hour");
    (seconds, world.received(reader) as f64 / FILM as f64)
}

#[test]
#[cfg(feature = "long-tests")]
fn content_is_fetched_once_from_keepers_that_are_equally_slow() {
    for keepers in [1, 6] {
        let (seconds, received) = download(keepers, 1);
        assert!(
            seconds < 350 && received < 1.15,
            "{keepers} keepers: {seconds} s, {received} times its size"
        );
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_keeper_that_is_ten_times_slower_does_not_hold_back_a_download() {
    // With 3 keepers, bytes that are computed from two other shards cost twice their size.
    for (keepers, most) in [(2, 1.15), (3, 1.6)] {
        let (seconds, received) = download(keepers, 10);
        assert!(
            seconds < 400 && received < most,
            "{keepers} keepers: {seconds} s, {received} times its size"
        );
    }
}
