//! Documents and their files on real disks (NODE-27).

use std::fs;

use cs_node::api::MAX_PUT_EACH;
use serde_json::json;

use crate::harness::{Lab, until, until_file};

#[test]
fn a_document_is_edited_as_a_file_and_a_json_file_as_a_document() {
    let lab = Lab::new();
    let (a, b) = (lab.node("a"), lab.node("b"));
    let notes = lab.folder("notes", &[("hello.txt", "hello"), ("size.json", "{\"w\": 1.50}\n")]);
    let invited = a.share(&notes, &[]);
    let copy = lab.path("copy");
    b.join(&invited["invitation"], &copy);
    until_file(&copy.join("size.json"), "{\"w\": 1.50}\n");

    a.json(&["put", "lists/todo.json", "{\"milk\": true}"]);
    until_file(&copy.join("lists/todo.json"), "{\n  \"milk\": true\n}\n");
    fs::write(copy.join("lists/todo.json"), "{\"milk\": false, \"eggs\": 6}\n").unwrap();
    until("the edit", || {
        (a.json(&["get", "lists/todo.json"])["value"] == json!({"milk": false, "eggs": 6})).then_some(())
    });
    fs::write(copy.join("lists/todo.json"), "{\"milk\": false,, \"eggs\": 6}\n").unwrap();
    let why = until("the mistake", || b.space()["problems"][0]["why"].as_str().map(str::to_owned));
    assert!(why.contains("line 1, column 16"), "{why}");
    a.json(&["set", "lists/todo.json", "bread", "1"]);
    fs::write(copy.join("lists/todo.json"), "{\"milk\": true, \"eggs\": 6}\n").unwrap();
    until_file(&copy.join("lists/todo.json"), "{\"bread\": 1, \"milk\": true, \"eggs\": 6}\n");

    b.json(&["set", "size.json", "h", "2"]);
    until_file(&notes.join("size.json"), "{\"h\": 2, \"w\": 1.50}\n");
    let read = a.json(&["get", "size.json"]);
    a.json(&["set", "size.json", "w", "3"]);
    let base = read["at"].as_str().unwrap();
    a.json(&["put", "size.json", "{\"w\": 1.5, \"h\": 4}", "--base", base]);
    until_file(&copy.join("size.json"), "{\"h\": 4, \"w\": 3}\n");
    let refused = a.problem(&["put", "hello.txt", "1"]);
    assert_eq!(
        (&refused["code"], fs::read_to_string(notes.join("hello.txt")).unwrap()),
        (&"usage".into(), "hello".into())
    );

    fs::rename(copy.join("lists/todo.json"), copy.join("done.json")).unwrap();
    until("the rename", || (notes.join("done.json").exists() && !notes.join("lists").exists()).then_some(()));
    assert_eq!(a.json(&["get", "done.json"])["value"]["bread"], 1);
    fs::remove_file(notes.join("done.json")).unwrap();
    until("the deletion", || (!copy.join("done.json").exists()).then_some(()));
    assert_eq!(b.problem(&["get", "done.json"])["exit_code"], 3);
}

/// NODE-27.
#[test]
fn the_file_of_a_private_document_is_private_on_all_devices() {
    use std::os::unix::fs::PermissionsExt;
    let lab = Lab::new();
    let (a, b) = (lab.node("a"), lab.node("b"));
    b.join(&a.share(&lab.folder("mine", &[]), &[])["invitation"], &lab.path("theirs"));
    a.json(&["put", "keys.json", "[1]"]);
    let [mine, theirs] = ["mine/keys.json", "theirs/keys.json"].map(|name| lab.path(name));
    until("both files", || (mine.exists() && theirs.exists()).then_some(()));
    for (from, to, mode) in [(&mine, &theirs, 0o600), (&theirs, &mine, 0o640)] {
        fs::set_permissions(from, fs::Permissions::from_mode(mode)).unwrap();
        until("the same mode", || (to.metadata().ok()?.permissions().mode() & 0o777 == mode).then_some(()));
    }
}

#[test]
fn many_documents_are_written_by_one_command() {
    let lab = Lab::new();
    let (a, b) = (lab.node("a"), lab.node("b"));
    let (mine, theirs) = (lab.folder("mine", &[("notes.txt", "mine")]), lab.path("theirs"));
    b.join(&a.share(&mine, &[])["invitation"], &theirs);
    until_file(&theirs.join("notes.txt"), "mine");

    for name in ["notes.txt", "notes.txt/b", "b/../c", "b/", ".cosync/b"] {
        let values = json!({ "a.json": 1, name: 2 }).to_string();
        assert_eq!(a.problem(&["put", "--each", "/", &values])["code"], "usage", "{name}");
    }
    assert_eq!(a.problem(&["put", "--each", "/", "[1]"])["code"], "usage");
    assert_eq!(a.space()["documents"], 0, "a bad name changes nothing");

    let values: serde_json::Map<_, _> = (0..=MAX_PUT_EACH).map(|n| (format!("{n}.json"), json!(n))).collect();
    let done = a.json(&["put", "--each", "numbers", &json!(values).to_string()]);
    assert_eq!(done["message"], "1001 documents are written.");
    a.json(&["put", "--each", "numbers/", r#"{"7.json": "seven"}"#]);
    for number in (0..=MAX_PUT_EACH).filter(|number| *number != 7) {
        until_file(&theirs.join(format!("numbers/{number}.json")), &format!("{number}\n"));
    }
    until_file(&theirs.join("numbers/7.json"), "\"seven\"\n");
}

#[test]
fn large_requests_that_come_together_are_all_answered() {
    let lab = Lab::new();
    let a = lab.node("a");
    a.share(&lab.folder("mine", &[]), &[]);
    let value = json!("x".repeat(20_000)).to_string();
    std::thread::scope(|scope| {
        for number in 0..8 {
            let (a, value) = (&a, &value);
            scope.spawn(move || a.json(&["put", &format!("{number}.json"), value]));
        }
    });
    assert_eq!(a.space()["documents"], 8);
}
