//! The commands about an earlier time, on real disks.

use std::fs;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};

use cs_node::api::Rewind;

use crate::harness::{Lab, Node, until, until_file};

#[test]
fn an_earlier_folder_is_listed_copied_put_back_and_undone() {
    let lab = Lab::new();
    let (a, b) = (lab.node("a"), lab.node("b"));
    let notes = lab.folder("notes", &[("text", "good")]);
    // With these, the list has a second page.
    (0..Rewind::MAX_STEPS).for_each(|n| fs::write(notes.join(n.to_string()), "").unwrap());
    std::os::unix::fs::symlink("text", notes.join("link")).unwrap();
    let (invited, other) = (a.share(&notes, &[]), lab.path("other"));
    b.join(&invited["invitation"], &other);
    until_file(&other.join("link"), "good");
    until("all files", || (b.space()["files"] == Rewind::MAX_STEPS + 2).then_some(()));
    let at = &humantime::format_rfc3339_millis(std::time::SystemTime::now()).to_string();
    assert_eq!(a.json(&["ls", "--at", at])["entries"].as_array().unwrap().len(), Rewind::MAX_STEPS + 2);
    fs::write(notes.join("text"), "bad").unwrap();
    fs::remove_file(notes.join("link")).unwrap();
    until_file(&other.join("text"), "bad");

    assert_eq!(a.run(&["restore", "--at", at]).code, 2, "no terminal to ask in");
    assert_eq!(a.run(&["restore", "--at", "2001-01-01", "--yes"]).code, 3);
    assert!(a.run(&["restore", "--at", at, "--dry-run"]).out.starts_with("add      link\nreplace  text\n"));
    assert_eq!(a.json(&["ls", "--deleted"])["entries"][0]["path"], "link");
    assert_eq!(a.run(&["cat", "--at", at, "text"]).out, "good");
    let copy = lab.path("copy");
    let codes = [(); 2].map(|()| a.run(&["restore", "--at", at, "--to", copy.to_str().unwrap()]).code);
    assert_eq!(codes, [0, 2], "a copy replaces nothing");
    assert_eq!(fs::read(copy.join("link")).unwrap(), b"good");
    assert_eq!(fs::read(notes.join("text")).unwrap(), b"bad");

    let done = a.json(&["restore", "--at", at, "--yes"]);
    assert_eq!(fs::read(notes.join("link")).unwrap(), b"good");
    a.json(&done["undo"].as_str().unwrap().split(' ').skip(1).chain(["--yes"]).collect::<Vec<_>>());
    assert_eq!(fs::read(notes.join("text")).unwrap(), b"bad");
}

#[test]
fn a_copy_of_the_past_has_no_hook_that_was_never_allowed() {
    let lab = Lab::new();
    let [a, b] = ["a", "b"].map(|name| lab.node(name));
    let [hook, config] = [".git/hooks/pre-commit", ".git/config"];
    let work = lab.path("work");
    fs::create_dir_all(work.join(".git/hooks")).unwrap();
    for (name, text) in
        [(".git/HEAD", "ref: refs/heads/main"), (hook, "run"), (config, "[core]\nbare = false")]
    {
        fs::write(work.join(name), text).unwrap();
    }
    b.join(&a.share(&work, &[])["invitation"], &lab.path("other"));
    until_file(&lab.path("other").join(config), "[core]\nbare = false");
    let is_waiting = || b.space().to_string().contains(hook);
    until("the hook waits", || is_waiting().then_some(()));
    let at = humantime::format_rfc3339_millis(std::time::SystemTime::now()).to_string();
    let copied = |node: &Node, copy: &str| {
        node.json(&["restore", "--at", &at, "--to", lab.path(copy).to_str().unwrap()]);
        [hook, config].map(|name| lab.path(copy).join(name).exists())
    };
    assert_eq!(copied(&a, "own"), [true, true]);
    fs::remove_file(work.join(hook)).unwrap();
    fs::write(work.join(config), "[core]").unwrap();
    until_file(&lab.path("other").join(config), "[core]");
    until("the hook is gone", || (!is_waiting()).then_some(()));
    assert_eq!(copied(&b, "foreign"), [false, true]);
}

#[test]
fn a_private_directory_stays_private_if_a_file_brings_it_back() {
    let lab = Lab::new();
    let [a, b] = ["a", "b"].map(|name| lab.node(name));
    let (work, other) = (lab.folder("work", &[("text", "good")]), lab.path("other"));
    fs::DirBuilder::new().mode(0o700).create(work.join("own")).unwrap();
    fs::write(work.join("own/key"), "secret").unwrap();
    b.join(&a.share(&work, &[])["invitation"], &other);
    until_file(&other.join("own/key"), "secret");
    fs::remove_dir_all(work.join("own")).unwrap();
    until("the directory is deleted", || (!other.join("own").exists()).then_some(()));

    b.json(&["restore", "own/key"]);
    for folder in [work, other] {
        until_file(&folder.join("own/key"), "secret");
        assert_eq!(fs::metadata(folder.join("own")).unwrap().mode() & 0o777, 0o700);
    }
}
