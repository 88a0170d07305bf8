//! Plain documents: each side of a conflict is a value that a device wrote, and lines merge (NODE-27).

use std::time::Duration;

use cs_proto::api::{Access, Request};
use cs_sim::World;
use cs_sim::scene::read;
use serde_json::{Value, json};

use cs_sim::scene::{conflicts, world_of};

const LIMIT: Duration = Duration::from_secs(300);

fn put(world: &mut World, node: usize, value: &Value) {
    world.ask(node, Request::Put { space: None, path: "doc".into(), value: value.clone() }).unwrap().unwrap();
}

fn keep(world: &mut World, node: usize, side: &str) {
    world
        .ask(node, Request::Resolve { space: None, path: "doc".into(), keep: side.into() })
        .unwrap()
        .unwrap();
}

/// Returns a world in which two devices have written their values while they were apart.
fn apart(base: &Value, values: [&Value; 2]) -> World {
    let (mut world, _) = world_of(7, &[Access::Write]);
    put(&mut world, 0, base);
    world.converge(LIMIT).unwrap();
    world.partition(|node| node == 0);
    values.iter().enumerate().for_each(|(node, value)| put(&mut world, node, value));
    world
}

#[test]
#[cfg(feature = "long-tests")]
fn each_side_of_a_replacement_and_an_edit_is_what_its_device_wrote() {
    let edits = [
        (json!({"day": 1, "hour": 2, "tags": ["a"]}), json!({"day": 1, "hour": 3, "tags": ["a"]})),
        (json!({"at": {"day": 1, "hour": 2}, "n": 1}), json!({"at": {"day": 1, "hour": 3}, "n": 1})),
        (json!([1, 2]), json!([1, 2, 3])),
    ];
    for ((base, edited), replaced) in edits.into_iter().zip([json!(null), json!("soon"), json!(7)]) {
        let [base, replaced, edited] = [base, replaced, edited].map(|due| json!({ "due": due }));
        for (node, side, expected) in [(1, "mine", &edited), (0, "theirs", &edited), (0, "mine", &replaced)] {
            let mut world = apart(&base, [&replaced, &edited]);
            world.converge(LIMIT).unwrap();
            keep(&mut world, node, side);
            world.converge(LIMIT).unwrap();
            assert_eq!((&read(&mut world, 1).0, conflicts(&mut world, 1).len()), (expected, 0));
        }
    }
}

/// Lets device 0 hear of the edit of device 1 through device 2, while 1 hears nothing.
fn edit_reaches_remover(removed: &Value) -> (World, Value) {
    let (mut world, _) = world_of(8, &[Access::Write, Access::Write]);
    let edited = json!({"due": {"day": 1, "hour": 3}});
    put(&mut world, 0, &json!({"due": {"day": 1, "hour": 2}}));
    world.converge(LIMIT).unwrap();
    world.partition(|node| node == 0);
    put(&mut world, 0, removed);
    put(&mut world, 1, &edited);
    world.run_for(Duration::from_secs(5)).unwrap();
    world.kill(1);
    world.heal();
    world.run_for(LIMIT).unwrap();
    (world, edited)
}

#[test]
fn the_side_of_an_editor_that_is_away_is_whole() {
    let (mut world, edited) = edit_reaches_remover(&json!({"due": null}));
    let sides: Vec<String> = conflicts(&mut world, 0)[0].versions.iter().map(|it| it.what.clone()).collect();
    assert!(sides.contains(&edited.to_string()), "{sides:?}");
    keep(&mut world, 0, "theirs");
    assert_eq!(read(&mut world, 0).0, edited);
}

#[test]
fn a_record_is_completed_although_the_remover_has_edited_since() {
    let (mut world, _) = edit_reaches_remover(&json!({}));
    world
        .ask(0, Request::Set { space: None, path: "doc".into(), key: "n".into(), value: json!(1) })
        .unwrap()
        .unwrap();
    world.start_after(1, Duration::ZERO);
    world.converge(LIMIT).unwrap();
    assert_eq!(read(&mut world, 0).0, json!({"due": {"day": 1, "hour": 3}, "n": 1}));
}

fn note(lines: [&str; 3], gap: usize) -> Value {
    json!({"list": [{"id": 1, "note": lines.join(&"\n-\n".repeat(gap))}]})
}

#[test]
#[cfg(feature = "long-tests")]
fn edits_of_distant_lines_of_a_string_merge() {
    // The second string is too long for one change.
    for gap in [1, 20_000] {
        let sides = [["A", "b", "c"], ["a", "B", "c"], ["a", "b", "C"]].map(|lines| note(lines, gap));
        let (mut world, _) = world_of(9, &[Access::Write; 2]);
        put(&mut world, 0, &note(["a", "b", "c"], gap));
        world.converge(LIMIT).unwrap();
        sides.iter().enumerate().for_each(|(node, value)| {
            let put = Request::Put { space: None, path: "doc".into(), value: value.clone() };
            world.ask_now(node, put).unwrap().unwrap();
        });
        world.converge(LIMIT).unwrap();
        assert!(read(&mut world, 2).0 == note(["A", "B", "C"], gap), "{gap}");
        assert_eq!(conflicts(&mut world, 0), []);
    }
}

#[test]
fn edits_of_one_line_stay_a_conflict() {
    let mut world = apart(&note(["a", "b", "c"], 1), [&note(["a", "B", "c"], 1), &note(["A", "x", "c"], 1)]);
    world.converge(LIMIT).unwrap();
    assert_eq!(conflicts(&mut world, 0)[0].versions.len(), 2);
}

#[test]
fn lines_merge_between_devices_that_both_started_again() {
    let mut world = apart(&note(["a", "b", "c"], 1), [&note(["A", "b", "c"], 1), &note(["a", "b", "C"], 1)]);
    for node in [0, 1] {
        world.kill(node);
        world.start_after(node, Duration::ZERO);
    }
    world.converge(LIMIT).unwrap();
    assert_eq!(read(&mut world, 1).0, note(["A", "b", "C"], 1));
}
