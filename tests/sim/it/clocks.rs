//! Wrong clocks: no edit is refused for ever, and everything is in sync once the clocks are right
//! (NODE-18).

use cs_proto::api::{Access, Finding, Level, Reply, Request};
use cs_sim::World;
use cs_sim::scene::{conflicts, file, put, world_of};
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(300);
const SECOND: Duration = Duration::from_secs(1);
/// How often a node reads the wall clock.
const LOOK: Duration = Duration::from_secs(61);
const DAY_MS: i64 = 24 * 60 * 60 * 1000;

fn clock_findings(world: &mut World, node: usize) -> Vec<Finding> {
    let request = Request::Doctor { subject: Some("clock".into()) };
    match world.ask_now(node, request) {
        Some(Ok(Reply::Findings { findings })) => findings,
        _ => Vec::new(),
    }
}

#[test]
fn an_edit_made_while_the_clock_was_days_ahead_arrives_once_it_is_right() {
    let (mut world, _) = world_of(70, &[Access::Write]);
    world.skew_clock(1, 2 * DAY_MS);
    world.run_for(LOOK).unwrap();
    put(&mut world, 1, "f", b"dated ahead");
    world.run_for(5 * SECOND).unwrap();
    assert_eq!(file(&world, 0, "f"), None, "it waits where it was made");
    for node in 0..2 {
        let findings = clock_findings(&mut world, node);
        assert!(
            findings.iter().any(|f| f.level == Level::Problem && f.finding.contains("2 days")),
            "{findings:?}"
        );
        let problems = world.spaces(node).remove(0).problems;
        assert!(problems.iter().any(|problem| problem.why.contains("2 days")), "{problems:?}");
    }
    world.skew_clock(1, 0);
    world.run_for(LOOK).unwrap();
    world.converge(LIMIT).unwrap();
    assert_eq!(file(&world, 0, "f").unwrap(), b"dated ahead");
    put(&mut world, 0, "f", b"and goes on");
    world.run_for(SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    assert_eq!(file(&world, 1, "f").unwrap(), b"and goes on");
    assert_eq!(clock_findings(&mut world, 0), []);
}

#[test]
fn devices_whose_clocks_were_all_set_back_sync_with_each_other() {
    let (mut world, _) = world_of(73, &[Access::Write]);
    put(&mut world, 0, "f", b"at the right time");
    world.run_for(SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    for node in 0..2 {
        world.kill(node);
        world.skew_clock(node, -3 * DAY_MS);
        world.start_after(node, SECOND);
    }
    world.run_for(LOOK).unwrap();
    put(&mut world, 0, "f", b"edited three days too early");
    put(&mut world, 1, "g", b"new there");
    world.run_for(SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    assert_eq!(file(&world, 1, "f").unwrap(), b"edited three days too early");
    assert_eq!(file(&world, 0, "g").unwrap(), b"new there");
    for node in 0..2 {
        world.skew_clock(node, 0);
    }
    world.run_for(LOOK).unwrap();
    put(&mut world, 1, "f", b"at the right time again");
    world.run_for(SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    assert_eq!(file(&world, 0, "f").unwrap(), b"at the right time again");
}

#[test]
fn a_side_of_a_conflict_that_is_dated_later_does_not_replace_a_new_edit() {
    let (mut world, _) = world_of(71, &[Access::Write]);
    world.run_for(LOOK).unwrap();
    world.partition(|node| node == 0);
    put(&mut world, 1, "f", b"one side");
    world.run_for(10 * SECOND).unwrap();
    put(&mut world, 0, "f", b"the other side, which is shown");
    world.run_for(SECOND).unwrap();
    world.heal();
    world.converge(LIMIT).unwrap();
    world.partition(|node| node == 0);
    world.kill(1);
    world.skew_clock(1, -3 * DAY_MS);
    world.start_after(1, SECOND);
    world.run_for(LOOK).unwrap();
    put(&mut world, 1, "f", b"edited three days too early");
    world.run_for(10 * SECOND).unwrap();
    assert_eq!(file(&world, 1, "f").unwrap(), b"edited three days too early");
}

#[test]
fn edits_made_alone_keep_their_order_when_the_clock_is_set_back_between_them() {
    let (mut world, _) = world_of(75, &[Access::Write]);
    world.kill(1);
    world.partition(|node| node == 0);
    world.start_after(1, SECOND);
    world.run_for(LOOK).unwrap();
    put(&mut world, 1, "f", b"first");
    world.run_for(LOOK).unwrap();
    world.skew_clock(1, -700 * DAY_MS);
    world.run_for(LOOK).unwrap();
    put(&mut world, 1, "f", b"second");
    world.run_for(LOOK).unwrap();
    world.skew_clock(1, 0);
    world.run_for(LOOK).unwrap();
    world.converge(LIMIT).unwrap();
    assert_eq!(file(&world, 0, "f").unwrap(), b"second");
    assert!(conflicts(&mut world, 0).is_empty());
}

#[test]
fn a_change_from_the_future_is_reported_where_it_does_not_count_yet() {
    let (mut world, _) = world_of(74, &[Access::Write]);
    world.partition(|node| node == 0);
    world.run_for(60 * SECOND).unwrap();
    world.skew_clock(1, 3 * DAY_MS);
    world.run_for(LOOK).unwrap();
    put(&mut world, 1, "f", b"future");
    world.run_for(LOOK).unwrap();
    world.skew_clock(1, 0);
    world.run_for(LOOK).unwrap();
    world.heal();
    world.run_for(3 * LOOK).unwrap();
    assert_eq!(file(&world, 0, "f"), None);
    let reports = |world: &mut World, node: usize| {
        let space = world.spaces(node).remove(0);
        let told = space.problems.iter().any(|problem| problem.why.contains("more than a day ahead"));
        (space.connected, space.in_sync_with, told)
    };
    assert_eq!(reports(&mut world, 0), (1, 1, true));
    assert_eq!(reports(&mut world, 1), (1, 0, false), "the other device does not show it");
}

#[test]
fn a_device_whose_clock_begins_at_zero_delays_no_other_device() {
    let (mut world, _) = world_of(71, &[Access::Write]);
    put(&mut world, 1, "f", b"of a sound time");
    world.run_for(SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    world.skew_clock(0, -10_000 * DAY_MS);
    world.run_for(LOOK).unwrap();
    put(&mut world, 1, "g", b"written beside it");
    world.run_for(5 * SECOND).unwrap();
    assert_eq!(
        clock_findings(&mut world, 1).len(),
        1,
        "the other clock is named, and this one is not doubted"
    );
    let log = Request::Log { space: None, path: Some("g".into()), limit: 1 };
    let Some(Ok(Reply::Log { entries })) = world.ask_now(1, log) else { panic!("no log") };
    assert!(!entries[0].is_draft);
    world.skew_clock(0, 0);
    world.run_for(LOOK).unwrap();
    world.converge(LIMIT).unwrap();
    assert_eq!(file(&world, 0, "g").unwrap(), b"written beside it");
    assert_eq!(world.faults(), 0, "nobody is blamed for a clock");
}

#[test]
fn changes_of_a_document_stay_when_one_from_the_future_is_among_them() {
    let (mut world, space) = world_of(72, &[Access::Write]);
    assert!(world.put_key(0, &space, "doc", "before"));
    world.run_for(SECOND).unwrap();
    // Without other members, a device cannot compare its clock.
    world.partition(|node| node == 0);
    world.run_for(60 * SECOND).unwrap();
    world.skew_clock(1, 30 * 60 * 60 * 1000);
    world.run_for(LOOK).unwrap();
    assert!(world.put_key(1, &space, "doc", "future"));
    world.skew_clock(1, 0);
    world.run_for(LOOK).unwrap();
    world.heal();
    world.run_for(3 * LOOK).unwrap();
    world.kill(0);
    world.start_after(0, SECOND);
    world.run_for(LOOK).unwrap();
    let keys = |world: &mut World, node| {
        let get = Request::Get { space: None, path: "doc".into() };
        let Some(Ok(Reply::Document { value, .. })) = world.ask_now(node, get) else { panic!("no document") };
        value.as_object().unwrap().keys().cloned().collect::<Vec<_>>()
    };
    for key in ["first", "second", "third"] {
        assert!(world.put_key(0, &space, "doc", key));
    }
    assert_eq!(keys(&mut world, 0), ["before", "first", "second", "third"]);
    world.skew_clock(0, DAY_MS);
    world.skew_clock(1, DAY_MS);
    world.run_for(LOOK).unwrap();
    for node in 0..2 {
        assert_eq!(keys(&mut world, node), ["before", "first", "future", "second", "third"], "n{node}");
    }
}

#[test]
fn a_slow_hello_is_no_difference_of_clocks() {
    let (mut world, _) = world_of(71, &[Access::Write]);
    let difference = |world: &mut World| {
        world.drop_session(0, 1);
        world.run_for(3 * LOOK).unwrap();
        let Some(Ok(Reply::Health(health))) = world.ask_now(0, Request::Health) else { panic!("no answer") };
        health.indicators.into_iter().find(|it| it.name == "clock-difference-s").unwrap().value.unwrap()
    };
    (0..2).for_each(|node| world.skew_clock(node, 0));
    world.run_for(LOOK).unwrap();
    world.slow_down(1, (12 * SECOND).div_duration_f64(world.round_trip(0, 1)) as u32);
    assert_eq!(difference(&mut world), 0);
    world.skew_clock(1, -30_000);
    world.run_for(LOOK).unwrap();
    assert!((18..=30).contains(&difference(&mut world)));
}
