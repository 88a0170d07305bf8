//! Pauses that end by themselves.

use std::time::Duration;

use cs_proto::api::{Access, Reply, Request, SpaceState};
use cs_sim::World;
use cs_sim::scene::{file, put, world_of};

const MINUTE: Duration = Duration::from_secs(60);

fn ends(world: &mut World) -> usize {
    match world.ask_now(1, Request::Pauses) {
        Some(Ok(Reply::Pauses { pauses })) => pauses.len(),
        answer => panic!("{answer:?}"),
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_pause_ends_by_itself_also_after_a_restart() {
    let (mut world, _) = world_of(120, &[Access::Write]);
    for is_off_at_the_end in [false, true] {
        let name = if is_off_at_the_end { "second" } else { "new" };
        world.ask(1, Request::PauseFor { space: None, seconds: 30 * 60 }).unwrap().unwrap();
        put(&mut world, 0, name, b"text");
        world.run_for(10 * MINUTE).unwrap();
        world.kill(1);
        world.start_after(1, if is_off_at_the_end { 25 * MINUTE } else { MINUTE });
        world.run_for(18 * MINUTE).unwrap();
        if !is_off_at_the_end {
            assert_eq!((world.spaces(1)[0].state, ends(&mut world)), (SpaceState::Paused, 1));
        }
        assert_eq!(file(&world, 1, name), None);
        world.run_for(10 * MINUTE).unwrap();
        assert_eq!((world.spaces(1)[0].state, ends(&mut world)), (SpaceState::UpToDate, 0));
        assert!(file(&world, 1, name).is_some());
    }
}

#[test]
fn a_timed_pause_does_not_end_an_indefinite_one() {
    let (mut world, _) = world_of(121, &[Access::Write]);
    let pause = |space, seconds| Request::PauseFor { space, seconds };
    world.ask(1, Request::Pause { space: None }).unwrap().unwrap();
    world.ask(1, pause(None, 60)).unwrap().unwrap();
    world.run_for(2 * MINUTE).unwrap();
    assert_eq!(world.spaces(1)[0].state, SpaceState::Paused);
    let named = Some(world.spaces(1)[0].name.clone());
    world.ask(1, pause(named, 60)).unwrap().unwrap();
    world.run_for(2 * MINUTE).unwrap();
    assert_eq!(world.spaces(1)[0].state, SpaceState::UpToDate);
}
