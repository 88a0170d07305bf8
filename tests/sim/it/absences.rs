//! What members cost while they are away, and how soon they are found again.

use std::time::Duration;

use cs_proto::api::Access;
use cs_sim::scene::{file, put, world_of};

const MINUTE: Duration = Duration::from_secs(60);

#[test]
#[cfg(feature = "long-tests")]
fn members_that_stay_away_are_rarely_searched_for_and_sync_at_once_when_they_are_back() {
    let (mut world, _) = world_of(1, &[Access::Write; 6]);
    (3..7).for_each(|node| world.kill(node));
    let [first, .., last] = [(); 8].map(|()| {
        let before = world.requests(1);
        world.run_for(15 * MINUTE).unwrap();
        world.requests(1) - before
    });
    assert!(last * 5 < first, "{first} requests in the first quarter of an hour, {last} in the last");

    put(&mut world, 1, "note", b"written meanwhile");
    world.move_address(3);
    world.start_after(3, Duration::ZERO);
    world.run_for(MINUTE / 6).unwrap();
    assert!(file(&world, 3, "note").is_some());
}

/// NODE-116.
#[test]
#[cfg(feature = "long-tests")]
fn many_absent_members_cost_one_knock_a_minute_and_a_long_partition_still_heals() {
    let (mut world, _) = world_of(2, &[Access::Write; 8]);
    world.partition(|node| node < 2);
    world.run_for(60 * MINUTE).unwrap();
    let before = [world.dials(1), world.requests(1)];
    world.run_for(10 * MINUTE).unwrap();
    let [dials, requests] = [world.dials(1) - before[0], world.requests(1) - before[1]];
    assert!(dials <= 1 && (9..=30).contains(&requests), "{dials} dials, {requests} requests");

    put(&mut world, 1, "note", b"written meanwhile");
    world.heal();
    world.run_for(MINUTE + MINUTE / 2).unwrap();
    assert!(
        (0..world.len())
            .all(|node| file(&world, node, "note").is_some() && world.spaces(node)[0].connected == 8)
    );
}

/// Their knocks go to addresses that nobody has any more, and all others dial them before they can knock there.
#[test]
#[cfg(feature = "long-tests")]
fn two_devices_that_have_moved_during_a_partition_meet_soon_after_it() {
    let (mut world, _) = world_of(3, &[Access::Write; 5]);
    world.partition(|node| node < 3);
    for node in [2, 5] {
        world.kill(node);
        world.move_address(node);
        world.start_after(node, Duration::ZERO);
    }
    world.run_for(2 * MINUTE + MINUTE / 12).unwrap();
    world.heal();
    for node in [0, 1, 3, 4] {
        world.kill(node);
        world.start_after(node, Duration::ZERO);
    }
    world.run_for(2 * MINUTE).unwrap();
    assert_eq!([2, 5].map(|node| world.spaces(node)[0].connected), [5, 5]);
}
