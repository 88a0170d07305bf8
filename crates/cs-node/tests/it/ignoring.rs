//! The default list of ignored files, and folders that Syncthing has used.

use std::fs;

use cs_folder::ignore::DEFAULT_LIST;

use crate::harness::{LOCAL, Lab, until, until_file};

#[test]
fn the_manual_has_the_whole_default_list() {
    let manual = include_str!("../../manual/ignoring.md");
    for pattern in DEFAULT_LIST.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        assert!(manual.contains(&format!("`{pattern}`")), "{pattern}");
    }
}

#[test]
fn share_and_join_take_over_an_stignore_and_say_so() {
    let lab = Lab::new();
    let (a, b) = (lab.node("a"), lab.node("b"));
    let files = [(".stignore", "#include rules"), (".cosyncignore", "*.o"), ("diary", "a"), ("x", "ex")];
    let first = lab.folder("first", &files);
    let second = lab.folder("second", &[(".stignore", "(?i)KEYS\nrules"), ("keys", "b"), ("y", "why")]);
    let share = [&["share", first.to_str().unwrap(), "--no-wait"], &LOCAL[..]].concat();
    assert!(a.problem(&share)["message"].as_str().unwrap().contains("rules: it cannot be read"));
    fs::write(first.join("rules"), "diary").unwrap();
    assert!(a.run(&share).err.contains("Syncthing's .stignore"));
    let invited = a.json(&["invite"]);
    let join =
        ["join", invited["invitation"].as_str().unwrap(), second.to_str().unwrap(), "--yes", "--no-wait"];
    assert!(b.run(&[&join, &LOCAL[..]].concat()).err.contains("Syncthing's .stignore"));
    until_file(&second.join("x"), "ex");
    until_file(&first.join("y"), "why");
    let rests = || b.space()["state"] == "up-to-date" && b.space()["files_wanted"] == 0;
    until("`rules` is not awaited, since it is ignored", || rests().then_some(()));
    let listed = a.json(&["ls"]);
    let paths = listed["entries"].as_array().unwrap().iter().map(|entry| entry["path"].as_str().unwrap());
    assert_eq!(paths.collect::<Vec<_>>(), [".cosyncignore", "rules", "x", "y"]);

    assert!(a.run(&["ignore"]).out.ends_with("diary\n"));
    a.json(&["ignore", "--remove", "diary"]);
    fs::write(first.join("diary"), "for all").unwrap();
    until_file(&second.join("diary"), "for all");
}

#[test]
fn a_new_pattern_counts_its_files_and_warns_if_there_is_none() {
    let lab = Lab::new();
    let node = lab.node("a");
    lab.folder("notes/Scans [2025]", &[("1", ""), ("2", "")]);
    node.share(&lab.path("notes"), &[]);
    let said = node.run(&["ignore", "Scans [2025]", r"Scans \[2025]"]).out;
    assert!(said.contains("Warning: `Scans [2025]` matches no file"), "{said}");
    assert!(said.contains(r"`Scans \[2025]` matches 2 files"), "{said}");
}

#[test]
#[cfg(target_os = "linux")]
fn an_ignored_file_stays_private_if_it_is_saved_and_renamed_at_once() {
    let lab = Lab::new();
    let a = lab.node("a");
    let notes = lab.folder("notes", &[(".cosyncignore", ".env"), (".env", "old")]);
    a.share(&notes, &[]);
    until("the first scan", || (a.space()["files"] == 1).then_some(()));
    fs::write(lab.path("draft"), "new").unwrap();
    fs::rename(lab.path("draft"), notes.join(".env")).unwrap();
    fs::rename(notes.join(".env"), notes.join("settings")).unwrap();
    until("its notice", || a.space().to_string().contains("any more: settings").then_some(()));
    assert_eq!(a.space()["files"], 1);
}
