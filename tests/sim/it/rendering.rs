//! Files of documents, and JSON files that are read and written like documents (NODE-27).

use std::time::Duration;

use cs_folder::RelPath;
use cs_proto::api::{Access, Conflict, MAX_DOCUMENT, ProblemCode, Reply, Request, SpaceState};
use cs_sim::World;
use cs_sim::scene::{file, path, put, world_of};
use serde_json::{Value, json};

const LIMIT: Duration = Duration::from_secs(300);
const SECOND: Duration = Duration::from_secs(1);
pub(crate) const TODO: &str = "notes/todo.json";

fn text(world: &World, node: usize, name: &str) -> Option<String> {
    file(world, node, name).map(|bytes| String::from_utf8(bytes).expect("a text"))
}

pub(crate) fn settled(world: &mut World) {
    world.run_for(2 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
}

fn command(world: &mut World, node: usize, request: Request) -> Result<Reply, ProblemCode> {
    let answer = world.ask(node, request).unwrap().map_err(|problem| problem.code);
    world.run_for(2 * SECOND).unwrap();
    answer
}

pub(crate) fn write(world: &mut World, node: usize, name: &str, value: Value) {
    command(world, node, Request::Put { space: None, path: name.into(), value }).unwrap();
}

fn set(world: &mut World, node: usize, name: &str, key: &str, value: Value) {
    command(world, node, Request::Set { space: None, path: name.into(), key: key.into(), value }).unwrap();
}

pub(crate) fn get(world: &mut World, node: usize, name: &str) -> Result<Value, ProblemCode> {
    match command(world, node, Request::Get { space: None, path: name.into() })? {
        Reply::Document { value, .. } => Ok(value),
        other => panic!("{other:?}"),
    }
}

fn delete(world: &mut World, node: usize, name: &str) {
    world.edit(node, "/d", &[name], |vfs| vfs.remove_all(&path(name)));
}

fn rename(world: &mut World, node: usize, from: &str, to: &str) {
    let no_replace = cs_folder::Rename::NoReplace;
    world.edit(node, "/d", &[from, to], |vfs| {
        cs_folder::Vfs::rename(vfs, &path(from), &path(to), no_replace).unwrap();
    });
}

fn problems(world: &mut World, node: usize) -> Vec<String> {
    world.spaces(node)[0]
        .problems
        .iter()
        .map(|problem| format!("{}: {}", problem.path, problem.why))
        .collect()
}

fn operations(world: &mut World) -> u64 {
    world.spaces(0)[0].operations
}

#[test]
fn a_document_is_a_file_and_an_edit_of_the_file_is_an_edit_of_the_document() {
    let (mut world, _) = world_of(200, &[Access::Write]);
    write(&mut world, 0, TODO, json!({"milk": true, "eggs": 6}));
    settled(&mut world);
    let rendered = "{\n  \"eggs\": 6,\n  \"milk\": true\n}\n";
    assert_eq!(
        [0, 1].map(|node| text(&world, node, TODO)),
        [Some(rendered.to_owned()), Some(rendered.to_owned())]
    );
    let before = operations(&mut world);
    put(&mut world, 1, TODO, b"{ \"milk\": false,\n \"eggs\": 6 }");
    world.run_for(5 * SECOND).unwrap();
    assert_eq!(get(&mut world, 0, TODO), Ok(json!({"milk": false, "eggs": 6})));
    assert_eq!(text(&world, 0, TODO).unwrap(), rendered.replace("true", "false"));
    set(&mut world, 0, TODO, "eggs", json!(12));
    world.run_for(60 * SECOND).unwrap();
    assert_eq!(
        text(&world, 1, TODO).unwrap(),
        "{ \"milk\": false,\n \"eggs\": 12 }",
        "each keeps its own style"
    );
    assert_eq!(operations(&mut world), before + 2, "and nobody takes that for an edit");
    put(&mut world, 1, TODO, b"{\"eggs\":12,\"milk\":false}");
    world.run_for(5 * SECOND).unwrap();
    assert_eq!(operations(&mut world), before + 2);
}

#[test]
fn an_edit_of_the_file_and_one_by_command_merge() {
    let (mut world, _) = world_of(201, &[Access::Write]);
    write(&mut world, 0, TODO, json!({"list": ["a", "b"], "n": 1}));
    settled(&mut world);
    world.partition(|node| node == 0);
    put(
        &mut world,
        1,
        TODO,
        b"{\n  \"list\": [\n    \"a\",\n    \"b\",\n    \"mine\"\n  ],\n  \"n\": 1\n}\n",
    );
    set(&mut world, 0, TODO, "n", json!(2));
    write(&mut world, 0, TODO, json!({"list": ["theirs", "a", "b"], "n": 2}));
    settled(&mut world);
    for node in 0..2 {
        assert_eq!(get(&mut world, node, TODO), Ok(json!({"list": ["theirs", "a", "b", "mine"], "n": 2})));
    }
    assert_eq!(text(&world, 0, TODO), text(&world, 1, TODO));
}

#[test]
fn documents_are_deleted_renamed_and_written_again_like_files() {
    let (mut world, _) = world_of(202, &[Access::Write]);
    write(&mut world, 0, TODO, json!({"n": 1}));
    settled(&mut world);
    rename(&mut world, 1, TODO, "notes/done.json");
    settled(&mut world);
    assert_eq!(
        (text(&world, 0, TODO), text(&world, 0, "notes/done.json").unwrap()),
        (None, "{\n  \"n\": 1\n}\n".into())
    );
    assert_eq!(
        (get(&mut world, 0, TODO), get(&mut world, 0, "notes/done.json")),
        (Err(ProblemCode::NotFound), Ok(json!({"n": 1})))
    );
    let kind =
        |world: &mut World| match world.ask_now(0, Request::List { space: None, prefix: "notes".into() }) {
            Some(Ok(Reply::Entries { entries })) => {
                entries.into_iter().map(|e| (e.path, e.kind)).collect::<Vec<_>>()
            }
            other => panic!("{other:?}"),
        };
    assert_eq!(kind(&mut world), [("notes/done.json".into(), "document".into())]);
    delete(&mut world, 0, "notes/done.json");
    settled(&mut world);
    assert_eq!((text(&world, 1, "notes/done.json"), kind(&mut world)), (None, Vec::new()));
    command(&mut world, 1, Request::Restore { space: None, path: "notes/done.json".into(), version: None })
        .unwrap();
    settled(&mut world);
    assert_eq!(get(&mut world, 0, "notes/done.json"), Ok(json!({"n": 1})));
    delete(&mut world, 1, "notes/done.json");
    settled(&mut world);
    put(&mut world, 0, "notes/done.json", b"{\n  \"again\": 1\n}\n");
    settled(&mut world);
    assert_eq!(get(&mut world, 1, "notes/done.json"), Ok(json!({"again": 1})));
}

#[test]
fn an_edit_survives_a_concurrent_deletion_completely() {
    for is_restarted in [false, true] {
        let (mut world, _) = world_of(203, &[Access::Write]);
        write(&mut world, 0, TODO, json!({"n": 1, "kept": true}));
        settled(&mut world);
        world.partition(|node| node == 0);
        delete(&mut world, 0, TODO);
        put(&mut world, 1, TODO, b"{\n  \"kept\": true,\n  \"n\": 2\n}\n");
        world.run_for(5 * SECOND).unwrap();
        if is_restarted {
            // After the restart, device 1 learns of the deletion before it may sign its edit.
            world.kill(1);
            world.start_after(1, SECOND);
            world.run_for(5 * SECOND).unwrap();
        }
        settled(&mut world);
        world.run_for(40 * SECOND).unwrap();
        for node in 0..2 {
            assert_eq!(get(&mut world, node, TODO), Ok(json!({"n": 2, "kept": true})), "{is_restarted}");
            assert!(text(&world, node, TODO).is_some());
        }
    }
}

#[test]
fn a_record_that_is_edited_and_removed_at_the_same_time_stays_whole() {
    let (mut world, _) = world_of(213, &[Access::Write]);
    let record = |k: u64| json!({"k": k, "kept": true});
    let value = |k, tags| json!({"o": record(k), "tags": tags, "list": [{"id": 1}, {"id": 2, "in": record(k)}], "x": {"y": 1}});
    write(&mut world, 0, TODO, value(1, vec!["a"]));
    settled(&mut world);
    world.partition(|node| node == 0);
    write(&mut world, 0, TODO, json!({"list": [{"id": 2}], "new": 1}));
    write(&mut world, 1, TODO, value(5, vec!["a", "b"]));
    settled(&mut world);
    world.run_for(40 * SECOND).unwrap();
    let whole = json!({"o": record(5), "tags": ["a", "b"], "list": [{"id": 2, "in": record(5)}], "new": 1});
    for node in 0..2 {
        assert_eq!(get(&mut world, node, TODO).as_ref(), Ok(&whole));
        assert_eq!(world.spaces(node)[0].conflicts, 0);
    }
}

fn tasks(all: &[(&str, bool)]) -> Value {
    let tasks: Vec<_> = all.iter().map(|(title, done)| json!({"title": title, "done": done})).collect();
    json!([{"id": 1, "tasks": tasks}])
}

#[test]
#[cfg(feature = "long-tests")]
fn an_edit_of_a_record_that_another_device_replaced_is_a_conflict() {
    let (tea, rent, milk) = (("tea", true), ("rent", false), ("milk", true));
    for (decider, result) in [(0, tasks(&[tea, rent])), (1, tasks(&[tea, milk, rent]))] {
        let (mut world, _) = world_of(214, &[Access::Write; 2]);
        write(&mut world, 0, TODO, tasks(&[("tea", false), ("milk", false)]));
        settled(&mut world);
        world.partition(|node| node == 0);
        put(&mut world, 0, TODO, tasks(&[("tea", false), rent]).to_string().as_bytes());
        put(&mut world, 1, TODO, tasks(&[("tea", false), milk]).to_string().as_bytes());
        settled(&mut world);
        // Later edits do not end the conflict, and stay on both sides.
        for (node, done) in [(2, true), (1, false), (2, true)] {
            set(&mut world, node, TODO, "/0/tasks/0/done", done.into());
            settled(&mut world);
        }
        for node in 0..3 {
            assert_eq!(get(&mut world, node, TODO), Ok(tasks(&[tea, rent])));
            let mine: Vec<bool> = conflicts(&mut world, node)[0].versions.iter().map(|it| it.mine).collect();
            assert_eq!(mine, [node == 0, node == 1]);
        }
        let keep_mine = Request::Resolve { space: None, path: TODO.into(), keep: "mine".into() };
        command(&mut world, decider, keep_mine).unwrap();
        settled(&mut world);
        for node in 0..3 {
            assert_eq!(get(&mut world, node, TODO).as_ref(), Ok(&result));
            assert!(conflicts(&mut world, node).is_empty());
        }
    }
}

#[test]
fn an_edited_record_outlives_the_deletion_of_its_document_without_a_conflict() {
    let (mut world, _) = world_of(215, &[Access::Write]);
    write(&mut world, 0, TODO, tasks(&[("milk", false)]));
    settled(&mut world);
    world.partition(|node| node == 0);
    delete(&mut world, 0, TODO);
    write(&mut world, 1, TODO, tasks(&[("milk", true)]));
    settled(&mut world);
    world.run_for(40 * SECOND).unwrap();
    for node in 0..2 {
        assert_eq!(get(&mut world, node, TODO), Ok(tasks(&[("milk", true)])));
        assert!(conflicts(&mut world, node).is_empty());
    }
}

#[test]
fn invalid_json_stays_in_the_file_until_it_is_corrected() {
    let (mut world, _) = world_of(204, &[Access::Write]);
    write(&mut world, 0, TODO, json!({"n": 1}));
    settled(&mut world);
    put(&mut world, 1, TODO, b"{\n  \"n\": 2,\n  \"m\"\n}\n");
    world.run_for(3 * SECOND).unwrap();
    let said = problems(&mut world, 1);
    assert!(said.len() == 1 && said[0].contains("it is not valid JSON at line 4, column 1"), "{said:?}");
    set(&mut world, 0, TODO, "theirs", json!(true));
    world.kill(1);
    world.start_after(1, SECOND);
    world.run_for(60 * SECOND).unwrap();
    assert_eq!(text(&world, 1, TODO).unwrap(), "{\n  \"n\": 2,\n  \"m\"\n}\n", "nothing takes its place");
    assert!(problems(&mut world, 1)[0].contains("line 4"), "also after a restart");
    let state = world.spaces(1)[0].state;
    assert_eq!(state, SpaceState::UpToDate, "nothing is under way until the user corrects the text");
    put(&mut world, 1, TODO, b"{\n  \"m\": 3,\n  \"n\": 2\n}\n");
    settled(&mut world);
    assert_eq!(get(&mut world, 0, TODO), Ok(json!({"n": 2, "m": 3, "theirs": true})));
    assert_eq!(problems(&mut world, 1), [""; 0]);
}

#[test]
fn a_file_of_the_same_name_stays_and_the_problem_is_reported() {
    let (mut world, _) = world_of(205, &[Access::Write]);
    world.partition(|node| node == 0);
    write(&mut world, 0, TODO, json!({"document": 1}));
    put(&mut world, 1, TODO, b"a file");
    write(&mut world, 0, "notes", json!(1));
    world.run_for(5 * SECOND).unwrap();
    world.heal();
    world.run_for(30 * SECOND).unwrap();
    for node in 0..2 {
        assert_eq!(text(&world, node, TODO).unwrap(), "a file");
        let said = problems(&mut world, node);
        assert!(said.len() == 2 && said[0].contains("a directory") && said[1].contains("a file"), "{said:?}");
        assert_eq!(get(&mut world, node, TODO), Ok(json!({"document": 1})), "and is there for programs");
        assert_eq!(world.spaces(node)[0].state, SpaceState::UpToDate, "the user has to act, not the device");
    }
    rename(&mut world, 1, TODO, "other");
    world.run_for(30 * SECOND).unwrap();
    for node in 0..2 {
        assert_eq!(text(&world, node, TODO).unwrap(), "{\n  \"document\": 1\n}\n");
        assert_eq!(
            (text(&world, node, "other").unwrap(), problems(&mut world, node).len()),
            ("a file".into(), 1)
        );
    }
}

#[test]
fn commands_for_documents_read_and_write_json_files() {
    let (mut world, _) = world_of(206, &[Access::Write]);
    put(
        &mut world,
        1,
        "package.json",
        b"{ \"name\": \"x\",\n    \"size\": 1.50, \"tags\": [\n        \"a\"] }",
    );
    put(&mut world, 1, "plain.txt", b"milk");
    settled(&mut world);
    let read = Request::Read { space: None, path: "package.json".into() };
    let Ok(Reply::Version { at, value, .. }) = command(&mut world, 0, read) else { panic!("no version") };
    assert_eq!(value, json!({"name": "x", "size": 1.5, "tags": ["a"]}));
    set(&mut world, 0, "package.json", "name", json!("y"));
    let mine = json!({"name": "x", "size": 1.5, "tags": ["a", "b"]});
    let merge = Request::Merge { space: None, path: "package.json".into(), base: at, value: mine };
    command(&mut world, 0, merge).unwrap();
    settled(&mut world);
    let expected = "{ \"name\": \"y\",\n    \"size\": 1.50, \"tags\": [\n        \"a\",\n        \"b\"] }";
    assert_eq!([0, 1].map(|node| text(&world, node, "package.json").unwrap()), [expected, expected]);
    assert_eq!(get(&mut world, 0, "plain.txt"), Err(ProblemCode::Usage));
    let over = Request::Put { space: None, path: "plain.txt".into(), value: json!(1) };
    assert_eq!(command(&mut world, 0, over).map(drop), Err(ProblemCode::Usage));
    assert_eq!(text(&world, 1, "plain.txt").unwrap(), "milk");
}

/// NODE-16.
#[test]
fn a_device_restored_from_a_backup_changes_nothing_twice() {
    let (mut world, _) = world_of(207, &[Access::Write]);
    write(&mut world, 1, TODO, json!({"list": ["a"]}));
    settled(&mut world);
    // The index of a folder records a placed file with its next commit.
    put(&mut world, 1, "later", b"text");
    settled(&mut world);
    let backup = world.back_up(1);
    write(&mut world, 1, TODO, json!({"list": ["a", "b"]}));
    settled(&mut world);
    world.partition(|node| node == 0);
    world.set_back(1, &backup, false);
    world.start_after(1, SECOND);
    world.run_for(5 * SECOND).unwrap();
    assert_eq!(get(&mut world, 1, TODO), Ok(json!({"list": ["a", "b"]})), "it finds that in its folder");
    put(&mut world, 1, "new.json", b"{}");
    write(&mut world, 1, "alone", json!({"n": 1}));
    assert_eq!(text(&world, 1, "alone").unwrap(), "{\n  \"n\": 1\n}\n", "what waits for its signature shows");
    put(&mut world, 1, "alone", b"{\n  \"n\": 2\n}\n");
    settled(&mut world);
    for node in 0..2 {
        assert_eq!(get(&mut world, node, TODO), Ok(json!({"list": ["a", "b"]})));
        assert_eq!(get(&mut world, node, "alone"), Ok(json!({"n": 2})));
    }
    assert_eq!(text(&world, 0, TODO), text(&world, 1, TODO));
}

/// NODE-24.
#[test]
fn new_documents_of_a_skipped_part_are_not_written_to_the_folder() {
    let (mut world, _) = world_of(208, &[Access::Write]);
    write(&mut world, 0, "skipped/a", json!(1));
    settled(&mut world);
    command(&mut world, 1, Request::Skip { space: None, paths: vec!["skipped".into()] }).unwrap();
    write(&mut world, 0, "skipped/b", json!(2));
    write(&mut world, 0, "skipped/a", json!(3));
    let rule = Request::SetPolicy {
        space: None,
        name: "merge".into(),
        value: "ask".into(),
        path: Some("*.md".into()),
    };
    command(&mut world, 0, rule).unwrap();
    let here = |world: &World, node| -> Vec<String> {
        let contents = world.directory(node, "/d").unwrap().contents();
        contents.keys().map(RelPath::to_string).filter(|path| path != "a" && path != "a/first").collect()
    };
    assert_eq!(here(&world, 0), ["skipped", "skipped/a", "skipped/b"]);
    assert_eq!(here(&world, 1), ["skipped", "skipped/a"]);
    assert_eq!(text(&world, 1, "skipped/a").unwrap(), "3\n", "what is there stays in sync");
    command(&mut world, 1, Request::Want { space: None, paths: vec!["skipped".into()] }).unwrap();
    assert_eq!(text(&world, 1, "skipped/b").unwrap(), "2\n");
}

fn conflicts(world: &mut World, node: usize) -> Vec<Conflict> {
    match world.ask_now(node, Request::Conflicts { space: None, path: None }) {
        Some(Ok(Reply::Conflicts { conflicts })) => conflicts,
        other => panic!("{other:?}"),
    }
}

/// A regression: the edit of the device that was off replaced the other one.
#[test]
fn a_place_that_two_devices_changed_offline_is_a_conflict() {
    let (mut world, _) = world_of(209, &[Access::Write]);
    write(&mut world, 0, TODO, json!({"who": "nobody", "n": 1}));
    settled(&mut world);
    world.kill(1);
    put(&mut world, 1, TODO, b"{\"who\": \"bob\", \"n\": 1}");
    put(&mut world, 0, TODO, b"{\"who\": \"anna\", \"n\": 2}");
    world.run_for(5 * SECOND).unwrap();
    world.start_after(1, SECOND);
    settled(&mut world);
    for node in 0..2 {
        assert_eq!(world.spaces(node)[0].conflicts, 1);
        let found = conflicts(&mut world, node);
        let mut sides: Vec<&str> = found[0].versions.iter().map(|version| version.what.as_str()).collect();
        sides.sort_unstable();
        assert_eq!(sides, [r#"{"n":2,"who":"anna"}"#, r#"{"n":2,"who":"bob"}"#]);
        let [from, to] = [0, 1].map(|side| Some(found[0].versions[side].id.clone()));
        let ask = Request::Difference { space: None, path: TODO.into(), from, to };
        let Ok(Reply::Difference(difference)) = command(&mut world, node, ask) else {
            panic!("no difference")
        };
        assert_eq!(difference.places.len(), 1);
        assert_eq!(difference.places[0].place, "/who");
    }
    command(&mut world, 0, Request::Resolve { space: None, path: TODO.into(), keep: "mine".into() }).unwrap();
    settled(&mut world);
    for node in 0..2 {
        assert_eq!(get(&mut world, node, TODO), Ok(json!({"who": "anna", "n": 2})));
        assert_eq!(conflicts(&mut world, node), []);
    }
}

#[test]
fn a_text_ends_the_conflicts_of_a_document_unless_it_has_changed_since() {
    let (mut world, _) = world_of(130, &[Access::Write]);
    write(&mut world, 0, TODO, json!({"a": 0, "b": 0}));
    world.partition(|node| node == 0);
    (0..2).for_each(|node| write(&mut world, node, TODO, json!({"a": node + 1, "b": node + 1})));
    settled(&mut world);
    let settle = |world: &mut World| {
        let Ok(Reply::Version { at, .. }) =
            command(world, 0, Request::Read { space: None, path: TODO.into() })
        else {
            panic!("no version")
        };
        // The text is {"a":1,"b":2}.
        Request::Settle {
            space: None,
            path: TODO.into(),
            base64: "eyJhIjoxLCJiIjoyfQ==".into(),
            seen: Some(vec![at]),
        }
    };
    let outdated = settle(&mut world);
    set(&mut world, 1, TODO, "c", json!(3));
    assert_eq!(command(&mut world, 0, outdated), Err(ProblemCode::Usage));
    let present = settle(&mut world);
    command(&mut world, 0, present).unwrap();
    assert_eq!(get(&mut world, 1, TODO), Ok(json!({"a": 1, "b": 2})));
    assert_eq!(world.spaces(1)[0].conflicts, 0);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_part_of_a_large_edit_never_shows_in_the_folder() {
    let (mut world, _) = world_of(131, &[Access::Write]);
    write(&mut world, 0, TODO, json!({"small": true}));
    let before = text(&world, 1, TODO);
    let value: Value = (0..20).map(|n| (n.to_string(), json!("x".repeat(100_000)))).collect();
    let known = world.spaces(1)[0].operations;
    // On a fast line, the first part may arrive last.
    world.limit_uplink(0, 500_000);
    world.ask(0, Request::Put { space: None, path: TODO.into(), value: value.clone() }).unwrap().unwrap();
    while world.spaces(1)[0].operations < known + 2 {
        world.run_for(SECOND / 100).unwrap();
    }
    world.kill(0);
    world.run_for(60 * SECOND).unwrap();
    assert!(text(&world, 1, TODO) == before);
    assert_eq!(get(&mut world, 1, TODO), Err(ProblemCode::Unreachable));
    assert!(problems(&mut world, 1).concat().contains("only a part"));
    settled(&mut world);
    assert!(serde_json::from_str::<Value>(&text(&world, 1, TODO).unwrap()).unwrap() == value);
}

#[test]
fn the_rule_to_keep_both_gives_each_side_of_a_document_its_own_name() {
    let (mut world, _) = world_of(132, &[Access::Write]);
    write(&mut world, 0, TODO, json!({"a": 0}));
    world.partition(|node| node == 0);
    (0..2).for_each(|node| write(&mut world, node, TODO, json!({"a": node + 1})));
    settled(&mut world);
    let rule = Request::SetPolicy {
        space: None,
        name: "merge".into(),
        value: "keep-both".into(),
        path: Some("*".into()),
    };
    command(&mut world, 0, rule).unwrap();
    settled(&mut world);
    let list = Request::List { space: None, prefix: "notes".into() };
    let Ok(Reply::Entries { entries }) = command(&mut world, 1, list) else { panic!("no list") };
    let mut values: Vec<_> =
        entries.iter().map(|it| get(&mut world, 1, &it.path).unwrap()["a"].as_u64()).collect();
    values.sort_unstable();
    assert_eq!((values, world.spaces(1)[0].conflicts), (vec![Some(1), Some(2)], 0));
}

#[test]
fn settings_with_comments_are_read_changed_and_merged() {
    const NAME: &str = "settings.json";
    let settings =
        |size, theme| format!("{{\n  \"size\": {size}, // in points\n  \"theme\": \"{theme}\",\n}}\n");
    let (mut world, _) = world_of(214, &[Access::Write]);
    put(&mut world, 0, NAME, settings(12, "dark").as_bytes());
    settled(&mut world);
    world.run_for(40 * SECOND).unwrap();
    assert_eq!(get(&mut world, 1, NAME), Ok(json!({"size": 12, "theme": "dark"})));
    world.partition(|node| node == 0);
    set(&mut world, 0, NAME, "size", json!(14));
    put(&mut world, 1, NAME, settings(12, "light").as_bytes());
    settled(&mut world);
    for node in 0..2 {
        assert_eq!(text(&world, node, NAME), Some(settings(14, "light")));
    }
}

#[test]
fn a_new_document_can_be_null() {
    let (mut world, _) = world_of(220, &[Access::Write]);
    write(&mut world, 0, TODO, Value::Null);
    settled(&mut world);
    assert_eq!((get(&mut world, 1, TODO), text(&world, 1, TODO)), (Ok(Value::Null), Some("null\n".into())));
}

#[test]
fn a_document_gives_way_to_documents_below_it_and_returns_after_them() {
    let (mut world, _) = world_of(221, &[Access::Write]);
    write(&mut world, 0, "notes", json!(1));
    let below = Request::Put { space: None, path: TODO.into(), value: json!(2) };
    let Ok(Reply::Done { message }) = command(&mut world, 0, below) else { panic!("it is written") };
    assert!(message.contains("Note on `notes`"), "{message}");
    world.run_for(5 * SECOND).unwrap();
    assert_eq!([0, 1].map(|node| text(&world, node, TODO)), [Some("2\n".into()), Some("2\n".into())]);
    assert_eq!(get(&mut world, 1, "notes"), Ok(json!(1)));
    command(&mut world, 1, Request::Delete { space: None, paths: vec![TODO.into()] }).unwrap();
    settled(&mut world);
    assert_eq!([0, 1].map(|node| text(&world, node, "notes")), [Some("1\n".into()), Some("1\n".into())]);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_document_does_not_grow_beyond_its_limit() {
    let (mut world, _) = world_of(222, &[]);
    let half = json!("x".repeat(MAX_DOCUMENT / 2));
    let both = Request::Put { space: None, path: TODO.into(), value: json!({"a": half, "b": half}) };
    assert_eq!(command(&mut world, 0, both), Err(ProblemCode::Usage));
    write(&mut world, 0, TODO, json!({"a": half}));
    let more = Request::Set { space: None, path: TODO.into(), key: "b".into(), value: half };
    assert_eq!(command(&mut world, 0, more), Err(ProblemCode::Usage));
    set(&mut world, 0, TODO, "a", json!("y".repeat(MAX_DOCUMENT / 2)));
}

/// The folder may copy the file while it knows it only by a temporary ID.
#[test]
#[cfg(feature = "long-tests")]
fn a_file_that_a_command_wrote_is_released_after_the_next_edit() {
    let mut world = crate::drivers::pair(4, false);
    for n in 0..40 {
        put(&mut world, 0, "plain.json", format!("{{\"edit\": {n}}}").as_bytes());
        world.run_for(2 * SECOND).unwrap();
        write(&mut world, 0, "plain.json", json!({"command": n}));
    }
    world.run_for(60 * SECOND).unwrap();
    assert_eq!(world.protected(0), 0);
}
