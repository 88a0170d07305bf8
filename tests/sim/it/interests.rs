//! Devices that joined with `--only` get the operations of these paths alone (NODE-40).

use std::time::Duration;

use cs_proto::api::{Access, Call, Ours, ProblemCode, Request, SpaceState, Until, Wait};
use cs_proto::build;
use cs_sim::World;
use cs_sim::scene::{conflicts, file, invite, join, put, world_of};
use serde_json::{Value, json};

use crate::keeping::{content, until_kept, used, world_with};
use crate::renaming::rename_at_once;

const SECOND: Duration = Duration::from_secs(1);
const WHILE: Duration = Duration::from_secs(20);

fn new_machine(world: &mut World) -> usize {
    let node = world.add_machine();
    world.run_for(3 * SECOND).unwrap();
    node
}

fn join_only(world: &mut World, node: usize, only: &str) {
    let (ticket, only) = (invite(world, 0, Access::Write).invitation, vec![only.to_owned()]);
    let (folder, ours) = ("/d".into(), Ours::Keep);
    world
        .ask(node, Request::JoinWith { ticket, folder, limit_s: None, ours, only, listed: false })
        .unwrap()
        .unwrap();
    world.run_for(WHILE).unwrap();
}

/// Returns a world in which device 0 has four files, and device 1 wants one of them.
fn world_with_phone(seed: u64) -> World {
    let (mut world, _) = world_of(seed, &[]);
    ["docs/plan", "photos/2025/x", "photos/2026/y"].iter().for_each(|name| put(&mut world, 0, name, b"\0"));
    let phone = new_machine(&mut world);
    join_only(&mut world, phone, "photos/2026");
    world
}

fn want(paths: &[&str]) -> Request {
    Request::Want { space: None, paths: paths.iter().map(|path| (*path).to_owned()).collect() }
}

fn assert_at_rest(world: &mut World) {
    world.run_for(WHILE).unwrap();
    (0..world.len())
        .for_each(|node| assert_eq!(world.spaces(node)[0].state, SpaceState::UpToDate, "n{node}"));
}

#[test]
#[cfg(feature = "long-tests")]
fn edits_of_other_paths_cost_a_device_nothing() {
    let mut world = world_with_phone(1);
    world.run_for(10 * WHILE).unwrap();
    let mut received_with = |edits: u8| {
        let before = world.received(1);
        for n in 0..120 {
            if n < edits {
                put(&mut world, 0, &format!("docs/{n}"), &[n]);
            }
            world.run_for(SECOND).unwrap();
        }
        world.received(1) - before
    };
    let (idle, busy) = (received_with(0), received_with(120));
    // The margin is for the totals of two minutes, which are sent only while they change.
    assert!(busy < idle + 400, "{busy} bytes with edits, {idle} without");
    assert_eq!(world.spaces(1)[0].operations, 3, "one file and two directories");
    assert!(!world.spaces(0)[0].devices[0].complete);
    assert_at_rest(&mut world);
}

#[test]
fn edits_of_the_part_pass_both_ways_after_restarts() {
    let mut world = world_with_phone(2);
    for (from, to) in [(0, 1), (1, 0)] {
        world.kill(from);
        world.start_after(from, SECOND);
        world.run_for(WHILE).unwrap();
        put(&mut world, from, "photos/2026/y", &[7, from as u8]);
        world.run_for(2 * SECOND).unwrap();
        assert_eq!(file(&world, to, "photos/2026/y"), Some(vec![7, from as u8]));
    }
    assert_eq!((world.spaces(0)[0].files, world.spaces(1)[0].files), (4, 1));
}

#[test]
fn a_request_about_another_path_gets_its_operations_first() {
    let mut world = world_with_phone(3);
    assert_eq!(world.ask(1, want(&["dosc"])).unwrap().unwrap_err().code, ProblemCode::NotFound);
    world.ask(1, want(&["docs"])).unwrap().unwrap();
    assert_at_rest(&mut world);
    assert!(file(&world, 1, "docs/plan").is_some());
    world.kill(0);
    assert_eq!(world.ask(1, want(&["a"])).unwrap().unwrap_err().code, ProblemCode::Unreachable);
    world.start_after(0, SECOND);
    world.run_for(WHILE).unwrap();
    world.ask(1, want(&[])).unwrap().unwrap();
    assert_at_rest(&mut world);
    assert_eq!((world.spaces(1)[0].files, world.spaces(1)[0].files_elsewhere), (4, 2));
}

#[test]
fn a_file_outside_the_part_conflicts_with_the_one_that_its_author_never_saw() {
    let mut world = world_with_phone(4);
    put(&mut world, 1, "docs/plan", b"\0mine");
    assert_at_rest(&mut world);
    assert_eq!((conflicts(&mut world, 0).len(), conflicts(&mut world, 1).len()), (1, 1));
}

#[test]
fn an_old_copy_of_other_paths_replaces_nothing() {
    let mut world = world_with_phone(5);
    put(&mut world, 0, "docs/plan", b"newer");
    let node = new_machine(&mut world);
    put(&mut world, node, "docs/plan", b"\0");
    join_only(&mut world, node, "photos");
    assert_at_rest(&mut world);
    assert_eq!(conflicts(&mut world, 0), []);
    assert_eq!([0, node].map(|node| file(&world, node, "docs/plan").unwrap()), [b"newer"; 2]);
}

#[test]
fn two_devices_with_different_parts_sync_what_both_want() {
    let mut world = world_with_phone(6);
    let tablet = new_machine(&mut world);
    join_only(&mut world, tablet, "photos");
    world.kill(0);
    ["photos/2025/new", "photos/2026/new"].iter().for_each(|name| put(&mut world, tablet, name, b"new"));
    world.run_for(WHILE).unwrap();
    assert!(file(&world, 1, "photos/2026/new").is_some());
    assert_eq!(world.spaces(1)[0].files, 2);
}

#[test]
fn a_member_of_the_first_version_makes_a_device_list_everything() {
    let mut world = world_with_phone(7);
    let old = new_machine(&mut world);
    world.be_first_version(old);
    let ticket = invite(&mut world, 0, Access::Write).invitation;
    world.ask(old, join(ticket)).unwrap().unwrap();
    assert_at_rest(&mut world);
    assert_eq!((world.spaces(1)[0].files, world.spaces(1)[0].files_elsewhere), (4, 3));
}

#[test]
#[cfg(feature = "long-tests")]
fn keepers_keep_files_that_the_only_running_device_does_not_list() {
    let mut world = world_with(8, 1);
    put(&mut world, 0, "film", &content(1, 1_000_000));
    until_kept(&mut world, "film");
    let phone = new_machine(&mut world);
    join_only(&mut world, phone, "a");
    (0..2).for_each(|node| world.kill(node));
    (2..4).for_each(|node| world.sleep(node));
    world.run_for(40 * 24 * 3600 * SECOND).unwrap();
    (2..4).for_each(|node| world.wake(node));
    world.run_for(3 * 3600 * SECOND).unwrap();
    assert!(used(&world, 2) > 1_000_000);
}

#[test]
fn a_file_with_the_name_of_an_unknown_document_merges_with_it() {
    let mut world = world_with_phone(9);
    let (path, value) = ("settings.json".to_owned(), json!({ "a": 1 }));
    world.ask(0, Request::Put { space: None, path: path.clone(), value }).unwrap().unwrap();
    put(&mut world, 1, &path, br#"{"b": 2}"#);
    assert_at_rest(&mut world);
    let value: Value = serde_json::from_slice(&file(&world, 0, &path).unwrap()).unwrap();
    assert_eq!(value, json!({ "a": 1, "b": 2 }));
}

#[test]
fn changes_count_as_delivered_to_a_device_that_wants_only_a_part() {
    let mut world = world_with_phone(40);
    world.call(0, Call::Wait(build!(Wait { until: Until::Delivered }))).unwrap().unwrap();
}

#[test]
fn a_part_is_kept_under_its_new_name_until_the_user_skips_it() {
    let mut world = world_with_phone(31);
    for (from, to, part) in [("photos/2026", "photos/now", "photos/now"), ("photos", "album", "album/now")] {
        rename_at_once(&mut world, from, to);
        world.run_for(WHILE).unwrap();
        put(&mut world, 0, &format!("{part}/z"), part.as_bytes());
        assert_at_rest(&mut world);
        let files = [format!("{part}/y"), format!("{part}/z"), "album/2025/x".to_owned()];
        assert_eq!(files.map(|name| file(&world, 1, &name)), [Some(b"\0".into()), Some(part.into()), None]);
    }
    world.ask(1, Request::Skip { space: None, paths: vec!["album/now".to_owned()] }).unwrap().unwrap();
    world.kill(1);
    world.start_after(1, WHILE);
    put(&mut world, 0, "album/now/later", b"\0");
    world.run_for(4 * WHILE).unwrap();
    assert_eq!(file(&world, 1, "album/now/later"), None);
}
