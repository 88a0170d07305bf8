//! Rights to read the logs of devices (NODE-29).

use cs_proto::api::{Access, Logs, Reply, Request};
use cs_sim::World;
use cs_sim::scene::{path, put, world_of};
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

fn logs(world: &mut World, node: usize, all: bool) -> Logs {
    let request = Request::Logs { all, device: None, since_s: None, level: None };
    match world.ask(node, request).unwrap().unwrap() {
        Reply::Logs(logs) => logs,
        other => panic!("{other:?}"),
    }
}

/// Returns the number of devices with a log line that contains `what`.
fn by_how_many(logs: &Logs, what: &str) -> usize {
    let mut devices: Vec<_> = logs.lines.iter().filter(|line| line.text.contains(what)).collect();
    devices.dedup_by_key(|line| &line.device);
    devices.len()
}

#[test]
fn a_lasting_trouble_stays_in_the_log_and_in_the_health_of_its_hour_after_a_power_cut() {
    let (mut world, _) = world_of(96, &[Access::Write]);
    world.skew_clock(1, 30_000);
    world.run_for(70 * SECOND).unwrap();
    world.drop_session(0, 1);
    world.run_for(200 * SECOND).unwrap();
    world.skew_clock(1, 0);
    world.cut_power(0);
    world.start_after(0, SECOND);
    world.run_for(10 * SECOND).unwrap();
    assert_eq!(by_how_many(&logs(&mut world, 0, false), "`clock-difference-s` is"), 1);
    let Some(Ok(Reply::Health(health))) = world.ask_now(0, Request::Health) else { panic!("no answer") };
    let worst = health.hours.iter().filter_map(|hour| hour.indicators.get("clock-difference-s")).max();
    assert!(worst >= Some(&29), "{health:?}");
}

#[test]
fn a_manager_reads_only_the_log_lines_about_its_space() {
    let (mut world, _) = world_of(90, &[Access::Write, Access::Write]);
    let names = ["a/first", "one", "two"];
    names[1..].iter().for_each(|name| put(&mut world, 0, name, name.as_bytes()));
    world.run_for(10 * SECOND).unwrap();
    for name in ["a", "one", "two"] {
        world.edit(0, "/d", &[name], |vfs| vfs.remove_all(&path(name)));
    }
    world.run_for(20 * SECOND).unwrap();

    let of_all = logs(&mut world, 0, true);
    assert_eq!((of_all.asked, of_all.answered, of_all.partial, of_all.withheld), (2, 2, 2, 0));
    assert_eq!(by_how_many(&of_all, "held back"), 2, "{of_all:?}");
    assert_eq!(by_how_many(&of_all, "connected with"), 1, "the connections of other devices are private");
    assert!(of_all.lines.is_sorted_by_key(|line| line.unix_ms));

    let of_one = logs(&mut world, 1, true);
    assert_eq!((of_one.asked, by_how_many(&of_one, "held back")), (0, 1), "it manages nothing");
    assert_eq!((of_one.partial, of_one.withheld, of_one.away), (0, 2, 0));

    world.kill(2);
    let patient = logs(&mut world, 0, true);
    assert_eq!(patient.answered, 1, "a device that is away keeps nobody waiting for ever");
}
