//! Documents that a program reads, edits and writes back.

use cs_folder::MemVfs;
use cs_proto::api::{Access, ProblemCode, Reply, Request};
use cs_sim::World;
use cs_sim::scene::{path, world_of};
use serde_json::{Value, json};
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(300);

fn get(world: &mut World, node: usize) -> (Value, String) {
    match world.ask_now(node, Request::Read { space: None, path: "doc".into() }) {
        Some(Ok(Reply::Version { value, at, .. })) => (value, at),
        other => panic!("{other:?}"),
    }
}

fn put(world: &mut World, node: usize, value: Value) {
    world.ask(node, Request::Put { space: None, path: "doc".into(), value }).unwrap().unwrap();
    world.converge(LIMIT).unwrap();
}

#[test]
fn a_put_keeps_what_others_added_since_the_get() {
    let (mut world, _) = world_of(55, &[Access::Write]);
    put(&mut world, 0, json!({"milk": 1, "bread": 1, "list": ["a", "b"], "old": true}));
    let (_, base) = get(&mut world, 0);
    put(&mut world, 1, json!({"milk": 1, "bread": 2, "list": ["a", "b", "c"], "eggs": 6, "old": true}));
    put(
        &mut world,
        0,
        json!({"milk": 1, "bread": 2, "list": ["a", "b", "c"], "eggs": 6, "old": true, "tea": 1}),
    );
    let mine = json!({"milk": 3, "bread": 1, "list": ["b"]});
    let merge = |base: &str| Request::Merge {
        space: None,
        path: "doc".into(),
        base: base.into(),
        value: mine.clone(),
    };
    world.ask(0, merge(&base)).unwrap().unwrap();
    world.converge(LIMIT).unwrap();
    let expected = json!({"milk": 3, "bread": 2, "list": ["b", "c"], "eggs": 6, "tea": 1});
    assert_eq!((get(&mut world, 0).0, get(&mut world, 1).0), (expected.clone(), expected));
    let refused = world.ask(0, merge("ffff")).unwrap().unwrap_err();
    assert_eq!(refused.code, ProblemCode::NotFound);
}

#[test]
fn a_version_of_two_concurrent_edits_can_be_the_base() {
    let (mut world, _) = world_of(56, &[Access::Write]);
    put(&mut world, 0, json!({"a": 0}));
    world.partition(|node| node == 1);
    for node in [0, 1] {
        let key = format!("by{node}");
        let value = json!({"a": 0, key: 1});
        world.ask(node, Request::Put { space: None, path: "doc".into(), value }).unwrap().unwrap();
    }
    world.converge(LIMIT).unwrap();
    let (value, base) = get(&mut world, 0);
    assert_eq!(value, json!({"a": 0, "by0": 1, "by1": 1}));
    put(&mut world, 1, json!({"a": 0, "by0": 1, "by1": 1, "later": 1}));
    let value = json!({"a": 0, "by0": 1});
    let merge = Request::Merge { space: None, path: "doc".into(), base, value };
    world.ask(0, merge).unwrap().unwrap();
    assert_eq!(get(&mut world, 0).0, json!({"a": 0, "by0": 1, "later": 1}));
}

#[test]
fn one_place_is_changed_by_its_keys_or_its_pointer() {
    let (mut world, _) = world_of(57, &[Access::Write]);
    let mut set = |key: &str, value: Value| {
        let request = Request::Set { space: None, path: "doc".into(), key: key.into(), value };
        world.ask(0, request).unwrap().map_err(|problem| problem.code)
    };
    set("todo.first", json!([{"done": false}])).unwrap();
    set("/todo/first/0/done", json!(true)).unwrap();
    set("a~1b", json!(1)).unwrap();
    assert_eq!(set("todo.first.7.done", json!(1)).unwrap_err(), ProblemCode::NotFound);
    assert_eq!(set("", json!(1)).unwrap_err(), ProblemCode::Usage);
    assert_eq!(get(&mut world, 0).0, json!({"todo": {"first": [{"done": true}]}, "a~1b": 1}));
}

fn edits(world: &mut World, node: usize) -> usize {
    let log = Request::Log { space: None, path: Some("doc".into()), limit: 100 };
    let Some(Ok(Reply::Log { entries })) = world.ask_now(node, log) else { panic!("no log") };
    entries.len()
}

#[test]
fn a_deleted_directory_comes_back_with_its_documents() {
    let (mut world, _) = world_of(59, &[Access::Write]);
    let paths = ["t/a", "t/b", "t/deep/c"];
    for path in paths {
        let request = Request::Put { space: None, path: path.into(), value: json!({ "path": path }) };
        world.ask(0, request).unwrap().unwrap();
    }
    world.converge(LIMIT).unwrap();
    world.ask(0, Request::Delete { space: None, paths: vec!["t/b".into()] }).unwrap().unwrap();
    world.run_for(Duration::from_secs(300)).unwrap();
    world.ask(0, Request::Delete { space: None, paths: vec!["t".into()] }).unwrap().unwrap();
    world.converge(LIMIT).unwrap();
    let restore = |world: &mut World| {
        let request = Request::Restore { space: None, path: "t".into(), version: None };
        let answer = world.ask(1, request).unwrap().map_err(|problem| problem.code);
        world.converge(LIMIT).unwrap();
        answer.map(drop)
    };
    let there = |world: &mut World| {
        paths.map(|path| {
            let got = world.ask_now(0, Request::Get { space: None, path: path.into() });
            matches!(got, Some(Ok(Reply::Document { value, .. })) if value == json!({ "path": path }))
        })
    };
    assert_eq!(there(&mut world), [false; 3]);
    restore(&mut world).unwrap();
    assert_eq!(there(&mut world), [true, false, true], "what was deleted earlier stays deleted");
    restore(&mut world).unwrap();
    assert_eq!(there(&mut world), [true; 3]);
    assert_eq!(restore(&mut world), Err(ProblemCode::NotFound));
}

#[test]
#[cfg(feature = "long-tests")]
fn an_edit_of_several_operations_is_shown_as_one_edit() {
    let (mut world, _) = world_of(58, &[Access::Write]);
    let rows = |text: &str| json!({"rows": vec![json!({"text": text.repeat(50)}); 8_000]});
    put(&mut world, 0, json!("small"));
    put(&mut world, 0, rows("first"));
    assert_eq!((get(&mut world, 1).0, edits(&mut world, 1)), (rows("first"), 2));

    world.ask(1, Request::Restore { space: None, path: "doc".into(), version: None }).unwrap().unwrap();
    world.converge(LIMIT).unwrap();
    assert_eq!((get(&mut world, 0).0, edits(&mut world, 0)), (json!("small"), 3));

    // A device that has met no member since its start keeps the edit until it meets one, even over
    // a restart.
    world.partition(|node| node == 1);
    for _ in 0..2 {
        world.kill(1);
        world.start_after(1, Duration::from_secs(1));
        world.run_for(Duration::from_secs(5)).unwrap();
        if get(&mut world, 1).0 != rows("second") {
            let put = Request::Put { space: None, path: "doc".into(), value: rows("second") };
            world.ask(1, put).unwrap().unwrap();
        }
    }
    assert_eq!(get(&mut world, 0).0, json!("small"));
    world.heal();
    world.converge(LIMIT).unwrap();
    assert_eq!((get(&mut world, 0).0, edits(&mut world, 0)), (rows("second"), 4));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_string_of_several_megabytes_is_one_value() {
    let (mut world, _) = world_of(60, &[Access::Write]);
    let with = |picture: &str| json!({"name": "cat", "picture": picture.repeat(1 << 20)});
    put(&mut world, 0, with("old"));
    assert!(get(&mut world, 1).0 == with("old"));
    assert_eq!(edits(&mut world, 1), 1);

    world.partition(|node| node == 1);
    for (node, picture) in [(0, "one"), (1, "two")] {
        let put = Request::Put { space: None, path: "doc".into(), value: with(picture) };
        world.ask(node, put).unwrap().unwrap();
    }
    world.heal();
    world.converge(LIMIT).unwrap();
    let shown = get(&mut world, 0).0;
    assert!(shown == get(&mut world, 1).0);
    assert!(shown == with("one") || shown == with("two"), "the two are not joined");
}

#[test]
#[cfg(feature = "long-tests")]
fn a_value_past_a_limit_is_refused_with_that_limit_and_changes_nothing() {
    let (mut world, _) = world_of(57, &[]);
    put(&mut world, 0, json!({"a": 1}));
    let nested = |levels: usize| (0..levels).fold(json!(1), |inner, _| json!([inner]));
    let whole = |value| Request::Put { space: None, path: "doc".into(), value };
    let set = |key: String, value| Request::Set { space: None, path: "doc".into(), key, value };
    for (request, limit) in [
        (whole(json!({"a": 2, "b": [{"k".repeat(4_097): 1}]})), "4,096 bytes"),
        (set("k".repeat(4_097), json!(1)), "4,096 bytes"),
        (whole(nested(200)), "64 levels"),
        (set("b.c".into(), nested(63)), "64 levels"),
        (whole(json!({"a": 2, "\0record": 1})), "reserved"),
        (whole(json!("x".repeat(16 << 20))), "16 MiB"),
    ] {
        let refused = world.ask(0, request).unwrap().unwrap_err();
        assert!(refused.code == ProblemCode::Usage && refused.message.contains(limit), "{refused:?}");
        assert_eq!(get(&mut world, 0).0, json!({"a": 1}));
    }
    let largest = json!({"k".repeat(4_096): nested(63)});
    put(&mut world, 0, largest.clone());
    assert_eq!(get(&mut world, 0).0, largest);
}

#[test]
fn a_text_that_was_placed_just_before_a_kill_is_no_edit() {
    kill_while_placing(|_| {});
}

#[test]
fn a_text_that_was_placed_just_before_a_kill_is_no_edit_after_a_touch() {
    kill_while_placing(|vfs| assert!(vfs.put(&path("doc"), &vfs.get(&path("doc")).unwrap())));
}

fn kill_while_placing(while_stopped: fn(&MemVfs)) {
    let (mut world, _) = world_of(61, &[Access::Write]);
    let count = |count: u64| json!({"count": count});
    let write = |world: &mut World, value| {
        world.ask_now(0, Request::Put { space: None, path: "doc".into(), value }).unwrap().unwrap();
    };
    put(&mut world, 0, count(0));
    // One of these kills comes after the file was placed, and before the index has that.
    for round in 1..=24 {
        write(&mut world, count(2 * round - 1));
        world.run_for(Duration::from_micros(250 * round)).unwrap();
        write(&mut world, count(2 * round));
        world.kill(0);
        world.edit(0, "/d", &["doc"], while_stopped);
        world.start_after(0, Duration::ZERO);
        world.converge(LIMIT).unwrap();
        assert_eq!((get(&mut world, 1).0, edits(&mut world, 1) as u64), (count(2 * round), 2 * round + 1));
    }
}
