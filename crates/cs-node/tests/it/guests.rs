//! A directory of a space that guests get as a space of its own.

use std::fs;

use serde_json::Value;

use crate::harness::{Lab, Node, until, until_file};

/// Returns the space of this name, as `status` shows it.
fn space(node: &Node, name: &str) -> Value {
    let status = node.json(&["status"]);
    let spaces = status["spaces"].as_array().unwrap();
    spaces.iter().find(|space| space["name"] == name).cloned().unwrap_or_default()
}

#[test]
fn a_guest_gets_one_directory_and_both_sides_see_each_edit() {
    let lab = Lab::new();
    let (host, other, guest) = (lab.node("host"), lab.node("other"), lab.node("guest"));
    let all = lab.folder("all", &[("private", "mine"), (".cosyncignore", "*.raw\n")]);
    let part = lab.folder("all/photos/2026", &[("x", "one"), ("x.raw", "large")]);
    let (copy, visit) = (lab.path("copy"), lab.path("visit"));
    other.join(&host.share(&all, &[])["invitation"], &copy);
    until_file(&copy.join("photos/2026/x"), "one");

    let invite = ["invite", "-s", "all", "--path", "photos/2026", "--until", "30d"];
    let invited = host.json(&invite);
    assert_eq!(invited["name"], "2026");
    guest.join(&invited["invitation"], &visit);
    until_file(&visit.join("x"), "one");
    fs::write(visit.join("y"), "by the guest").unwrap();
    until_file(&copy.join("photos/2026/y"), "by the guest");
    fs::write(copy.join("photos/2026/x"), "two").unwrap();
    until_file(&visit.join("x"), "two");
    let mut names: Vec<_> = fs::read_dir(&visit).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    names.sort();
    assert_eq!(names, [".cosync", "x", "y"]);
    for node in [&host, &other, &guest] {
        let status = node.json(&["status"]);
        let spaces = status["spaces"].as_array().unwrap();
        assert!(
            spaces.iter().all(|space| space["conflicts"] == 0 && space["problems"] == Value::from([(); 0]))
        );
    }

    // A user renames the directory on the host. The share follows, so `move` has nothing to do.
    fs::rename(&part, all.join("photos/best")).unwrap();
    until("the share follows", || space(&host, "2026")["folder"].as_str()?.ends_with("best").then_some(()));
    host.json(&["move", "-s", "2026", all.join("photos/best").to_str().unwrap()]);
    until_file(&copy.join("photos/best/x"), "two");
    fs::write(copy.join("photos/best/x"), "three").unwrap();
    until_file(&visit.join("x"), "three");
    assert_eq!(space(&guest, "2026")["held_deletions"], 0);
    // Moving it out of the outer space is refused: the devices of that space would lose the files.
    let away = lab.path("away");
    let problem = host.problem(&["move", "-s", "2026", away.to_str().unwrap()]);
    assert!(problem["message"].as_str().unwrap().contains("would lose these files"), "{problem}");
}

#[test]
fn a_folder_around_a_shared_one_can_be_shared_and_none_can_be_joined_there() {
    let lab = Lab::new();
    let (a, b) = (lab.node("a"), lab.node("b"));
    let top = lab.folder("top", &[("x", "ex")]);
    let inner = lab.folder("top/notes", &[("y", "why")]);
    a.share(&inner, &[]);
    let invited = a.share(&top, &["--manage"]);
    b.join(&invited["invitation"], &lab.path("copy"));
    until_file(&lab.path("copy/notes/y"), "why");
    let invited = b.json(&["invite", "--path", "notes"]);
    let ticket = invited["invitation"].as_str().unwrap();
    let problem = a.problem(&["join", ticket, top.join("again").to_str().unwrap(), "--no-wait"]);
    assert_eq!(problem["exit_code"], 8, "{problem}");
}

#[test]
fn guests_get_a_new_directory_of_their_name_only_by_move() {
    let lab = Lab::new();
    let [host, other, guest] = ["host", "other", "guest"].map(|name| lab.node(name));
    let part = lab.folder("all/part", &[("old", "old")]);
    other.join(&host.share(&lab.path("all"), &[])["invitation"], &lab.path("copy"));
    until_file(&lab.path("copy/part/old"), "old");
    guest.join(&host.json(&["invite", "--path", "part"])["invitation"], &lab.path("visit"));
    until_file(&lab.path("visit/old"), "old");
    fs::write(lab.path("visit/old"), "edited").unwrap();
    until_file(&lab.path("copy/part/old"), "edited");

    other.json(&["down"]);
    fs::rename(lab.path("copy/part"), lab.path("trash")).unwrap();
    lab.folder("copy/part", &[("new", "new")]);
    other.up(&[]);
    until_file(&part.join("new"), "new");
    until("the share stops", || space(&host, "part")["folder"].is_null().then_some(()));
    assert!(!lab.path("visit/new").exists());
    host.json(&["move", "-s", "part", part.to_str().unwrap()]);
    until_file(&lab.path("visit/new"), "new");
}
