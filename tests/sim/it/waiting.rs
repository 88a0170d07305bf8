//! The cost of an event does not grow with the number of things that wait. The tests count the
//! steps of n1, and measure no time.

use std::time::Duration;

use cs_proto::api::{self, Access, Request};
use cs_sim::World;
use cs_sim::scene::{conflicts, file, path, put, world_of};

use crate::keeper_faults::add_machine;
use crate::keeping::keep;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

const FEW: u64 = 30;
const MANY: u64 = 230;

/// Checks that a small edit on each device costs about the same, whether few or many things wait.
/// `prepare` makes this many wait on n1.
#[track_caller]
fn edits_cost_the_same(access: Access, prepare: impl Fn(&mut World, &str, u64)) {
    // Failed paths are tried again every 30 s, with or without an edit.
    one_edit_costs_the_same(u64::min, access, prepare);
}

/// The same for the one of four edits that `pick` chooses by its cost.
#[track_caller]
fn one_edit_costs_the_same(
    pick: fn(u64, u64) -> u64,
    access: Access,
    prepare: impl Fn(&mut World, &str, u64),
) {
    let [few, many] = [FEW, MANY].map(|count| {
        let (mut world, space) = world_of(1, &[access]);
        prepare(&mut world, &space, count);
        let cost = |round: u8| {
            let before = world.steps(1);
            put(&mut world, 0, &format!("a/theirs{round}"), &[0, round]);
            if access == Access::Write {
                put(&mut world, 1, &format!("a/mine{round}"), &[1, round]);
            }
            world.run_for(5 * SECOND).unwrap();
            assert!(file(&world, 1, &format!("a/theirs{round}")).is_some());
            world.steps(1) - before
        };
        (0..4).map(cost).reduce(pick).unwrap()
    });
    assert!(0 < many && many < few + (MANY - FEW) / 2, "{few} steps with {FEW}, and {many} with {MANY}");
}

fn fill(world: &mut World, node: usize, dir: &str, count: u64, bytes: impl Fn(u64) -> String) {
    (0..count).for_each(|n| put(world, node, &format!("{dir}/{n}"), bytes(n).as_bytes()));
    world.run_for(MINUTE + 5 * SECOND).unwrap();
}

fn binary(side: &str) -> impl Fn(u64) -> String {
    move |n| format!("\0{side} {n}")
}

fn database(n: u64) -> String {
    format!("SQLite format 3\0{n:<496}")
}

fn status(world: &mut World) -> api::Space {
    world.spaces(1).remove(0)
}

fn hold_deletions(world: &mut World, count: u64, bytes: impl Fn(u64) -> String) {
    fill(world, 0, "old", count, bytes);
    world.edit(0, "/d", &["old"], |vfs| vfs.remove_all(&path("old")));
    world.run_for(MINUTE).unwrap();
    assert_eq!(status(world).held_deletions, count + 1);
}

#[test]
#[cfg(feature = "long-tests")]
fn held_deletions_cost_an_edit_nothing() {
    edits_cost_the_same(Access::Write, |world, _, count| hold_deletions(world, count, binary("old")));
}

#[test]
#[cfg(feature = "long-tests")]
fn files_on_a_keeper_cost_an_edit_nothing() {
    edits_cost_the_same(Access::Write, |world, _, count| {
        let keeper = add_machine(world);
        keep(world, keeper);
        fill(world, 0, "old", count, binary("old"));
    });
}

#[test]
#[cfg(feature = "long-tests")]
fn files_that_are_backed_up_cost_an_edit_nothing() {
    // The backup is not counted after each edit.
    one_edit_costs_the_same(u64::max, Access::Write, |world, _, count| {
        let keeper = add_machine(world);
        keep(world, keeper);
        world.ask(0, Request::RecoveryKey).unwrap().unwrap();
        fill(world, 0, "old", count, binary("old"));
    });
}

#[test]
#[cfg(feature = "long-tests")]
fn databases_that_wait_for_a_person_cost_an_edit_nothing() {
    edits_cost_the_same(Access::Write, |world, _, count| hold_deletions(world, count, database));
}

/// No operation shows that the members are settled, since the deletions exist already.
#[test]
fn a_database_stops_waiting_when_its_user_deletes_it_too() {
    let (mut world, _) = world_of(3, &[Access::Write]);
    hold_deletions(&mut world, 10, database);
    world.run_for(MINUTE).unwrap();
    assert_eq!(status(&mut world).problems.len(), 10);
    world.edit(1, "/d", &["old"], |vfs| vfs.remove_all(&path("old")));
    world.run_for(MINUTE).unwrap();
    assert_eq!(status(&mut world).problems, []);
}

#[test]
#[cfg(feature = "long-tests")]
fn ignored_files_cost_an_edit_nothing() {
    edits_cost_the_same(Access::Write, |world, _, count| {
        put(world, 1, ".cosyncignore", b"/.cosyncignore\n/old/*\n");
        world.run_for(5 * SECOND).unwrap();
        fill(world, 0, "old", count, binary("old"));
        assert_eq!(status(world).problems.len() as u64, count.min(100));
    });
}

#[test]
#[cfg(feature = "long-tests")]
fn absent_files_cost_an_edit_nothing() {
    edits_cost_the_same(Access::Write, |world, _, count| {
        fill(world, 0, "old", 1, binary("old"));
        world.ask(1, Request::Skip { space: None, paths: vec!["old".into()] }).unwrap().unwrap();
        fill(world, 0, "old", count + 1, binary("old"));
        assert_eq!(status(world).files_elsewhere, count);
    });
}

#[test]
fn refused_changes_cost_an_edit_nothing() {
    edits_cost_the_same(Access::Read, |world, _, count| {
        fill(world, 1, "old", count, binary("old"));
        assert!(status(world).problems.len() as u64 >= count.min(100));
    });
}

#[test]
#[cfg(feature = "long-tests")]
fn conflicts_cost_an_edit_nothing() {
    edits_cost_the_same(Access::Write, |world, _, count| {
        world.partition(|node| node == 0);
        fill(world, 1, "old", count, binary("mine"));
        fill(world, 0, "old", count, binary("theirs"));
        world.heal();
        world.run_for(3 * MINUTE).unwrap();
        assert_eq!(status(world).conflicts, count);
    });
}

#[test]
#[cfg(feature = "long-tests")]
fn the_working_files_of_a_repository_in_conflict_cost_an_edit_nothing() {
    edits_cost_the_same(Access::Write, |world, _, count| {
        put(world, 0, "p/.git/HEAD", b"ref: refs/heads/main\n");
        world.run_for(MINUTE).unwrap();
        world.partition(|node| node == 0);
        for (node, side) in [(1, "mine"), (0, "theirs")] {
            put(world, node, "p/.git/HEAD", format!("ref: refs/heads/{side}\n").as_bytes());
            fill(world, node, "p", count, binary(side));
        }
        world.heal();
        world.run_for(3 * MINUTE).unwrap();
        assert!(conflicts(world, 1).iter().any(|conflict| conflict.path == "p/.git"));
    });
}

#[test]
#[cfg(feature = "long-tests")]
fn documents_with_broken_files_cost_an_edit_nothing() {
    edits_cost_the_same(Access::Write, |world, space, count| {
        let put_all = |world: &mut World, key| {
            (0..count).for_each(|n| assert!(world.put_key(0, space, &format!("old/{n}"), key)));
            world.run_for(MINUTE).unwrap();
        };
        put_all(world, "milk");
        fill(world, 1, "old", count, |_| "{ not JSON".into());
        put_all(world, "tea");
        assert_eq!(status(world).problems.len() as u64, count.min(100));
    });
}

#[test]
#[cfg(feature = "long-tests")]
fn four_times_as_many_repositories_cost_about_four_times_as_much() {
    let [few, many] = [10, 40].map(|count| {
        let (mut world, _) = world_of(2, &[Access::Write]);
        world.partition(|node| node == 0);
        for name in
            (0..count).flat_map(|n| ["HEAD", "refs/main", "objects/1"].map(|it| format!("{n}/.git/{it}")))
        {
            put(&mut world, 0, &name, name.as_bytes());
        }
        world.run_for(MINUTE).unwrap();
        let before = world.steps(1);
        world.heal();
        world.run_for(2 * MINUTE).unwrap();
        let (steps, status) = (world.steps(1) - before, status(&mut world));
        assert_eq!((status.files, status.files_wanted), (3 * count + 1, 0));
        steps
    });
    assert!(many < 6 * few, "{few} steps, and {many} for four times as many");
}

#[test]
fn ignored_files_are_tried_again_a_few_at_a_time_and_all_come_when_their_rule_goes() {
    let [few, many] = [63, 255].map(|count| {
        let (mut world, _) = world_of(1, &[Access::Write]);
        put(&mut world, 1, ".cosync/ignore", b"/old\n");
        world.run_for(SECOND).unwrap();
        fill(&mut world, 0, "old", count, binary("ignored"));
        let before = world.steps(1);
        world.run_for(30 * SECOND).unwrap();
        let steps = world.steps(1) - before;
        put(&mut world, 1, ".cosync/ignore", b"# nothing\n");
        world.run_for(5 * SECOND).unwrap();
        assert!((0..count).all(|n| file(&world, 1, &format!("old/{n}")).is_some()));
        steps
    });
    assert!(many < 2 * few, "{few} and {many} steps");
}

#[test]
fn a_read_that_waits_for_a_silent_device_does_not_keep_the_node_busy() {
    let (mut world, _) = world_of(1, &[Access::Write]);
    fill(&mut world, 1, "old", 1, binary("first"));
    let then = world.unix_ms(1) - 1;
    fill(&mut world, 1, "old", 1, binary("second"));
    world.cut(0, 1);
    let before = world.summary();
    let preview = world.preview(1, None, then).unwrap().unwrap();
    let after = world.summary();
    assert_eq!(preview.entries[0].obstacle, Some(api::Obstacle::Unavailable));
    let seconds = (after.virtual_time - before.virtual_time).as_secs();
    assert!(after.happened - before.happened < 20 * seconds, "{before:?} {after:?}");
}
