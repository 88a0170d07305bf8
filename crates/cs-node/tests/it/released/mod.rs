//! Today's program opens all that the releases have stored, and continues with it.
//!
//! The states are in `tests/released` of the workspace. Its script `store` shows what each has.

mod state;

use std::fs;

use serde_json::json;

use crate::harness::{LOCAL, until, until_file};
use state::State;

const NOTHING: [&str; 0] = [];

#[test]
fn devices_of_the_first_release_continue() {
    // This release did not show documents as files.
    devices_continue("400f26a-devices", &["todo.json"]);
}

#[test]
fn devices_of_the_second_release_continue() {
    devices_continue("6e7381d-devices", &[]);
}

#[test]
fn devices_of_the_third_release_continue() {
    devices_continue("641e367d-devices", &[]);
}

#[test]
fn devices_of_the_fourth_release_continue() {
    devices_continue("0324d308-devices", &[]);
}

#[test]
fn keepers_a_guest_and_a_part_of_the_second_release_continue() {
    keepers_continue("6e7381d-keepers");
}

#[test]
fn keepers_a_guest_and_a_part_of_the_third_release_continue() {
    keepers_continue("641e367d-keepers");
}

#[test]
fn keepers_a_guest_and_a_part_of_the_fourth_release_continue() {
    keepers_continue("0324d308-keepers");
}

#[test]
fn two_of_three_keepers_and_the_paper_key_of_the_second_release_restore_everything() {
    two_keepers_restore("6e7381d-keepers");
}

#[test]
fn two_of_three_keepers_and_the_paper_key_of_the_third_release_restore_everything() {
    two_keepers_restore("641e367d-keepers");
}

#[test]
fn two_of_three_keepers_and_the_paper_key_of_the_fourth_release_restore_everything() {
    two_keepers_restore("0324d308-keepers");
}

#[test]
fn a_successor_of_the_third_release_continues_with_packed_old_versions_and_a_hold() {
    successor_continues("641e367d-successor");
}

#[test]
fn the_disk_of_a_keeper_and_the_paper_key_of_a_successor_of_the_third_release_restore_everything() {
    disk_of_a_keeper_restores("641e367d-successor");
}

#[test]
fn a_successor_of_the_fourth_release_continues_with_packed_old_versions_and_a_hold() {
    successor_continues("0324d308-successor");
}

#[test]
fn the_disk_of_a_keeper_and_the_paper_key_of_a_successor_of_the_fourth_release_restore_everything() {
    disk_of_a_keeper_restores("0324d308-successor");
}

#[test]
fn a_thinned_old_version_is_restored_without_the_disk_and_the_other_device() {
    let state = State::unpack("0324d308-disk");
    fs::remove_dir_all(state.path("disk")).unwrap();
    let laptop = state.open_alone("laptop");
    laptop.json(&["restore", "--at", "first", "--to", "then"]);
    assert_is_first_moment(&state, "then");
}

#[test]
fn a_disk_and_a_short_key_restore_a_named_moment() {
    let state = State::unpack("0324d308-disk");
    let [new] = state.start_together(["new"]);
    let recover = ["recover", &state.text("recovery-key"), "then", "--at", "first", "--from", "disk"];
    new.json(&[&recover[..], &LOCAL].concat());
    assert_is_first_moment(&state, "then");
}

#[test]
fn a_disk_of_the_fourth_release_takes_new_files_and_restores_everything() {
    let state = State::unpack("0324d308-disk");
    state.open_alone("desktop").stop();
    let [laptop, desktop] = state.start_together(["laptop", "desktop"]);
    send(&state, "desktop/journey/new.txt", "laptop/journey/new.txt");
    laptop.until_done(&["safe", "--backup", "--verify"]);
    assert_eq!(laptop.changed_paths(), ["journey/new.txt"]);
    laptop.stop();
    desktop.stop();

    let [new] = state.start_together(["new"]);
    new.json(&["recover", &state.text("recovery-key"), "new", "--from", "disk"]);
    assert_eq!(state.folder("new").differences(&state.folder("laptop")), NOTHING);
}

/// Checks that a directory has the files of the moment `first` of the state `disk`.
fn assert_is_first_moment(state: &State, dir: &str) {
    let mut large = numbers(10_000).repeat(600);
    large.replace_range(12_000_000..12_000_008, "original");
    assert!(state.text(&format!("{dir}/large.txt")) == large.trim());
    assert_eq!(state.text(&format!("{dir}/trip/day.txt")), "day");
    assert_eq!(state.text(&format!("{dir}/deleted.txt")), "gone");
}

fn successor_continues(archive: &str) {
    let state = State::unpack(archive);
    let stored = state.folder("desktop");
    for name in ["desktop", "tablet"] {
        let device = state.open_alone(name);
        assert!(device.versions("long.txt") == [4000, 4001, 4002].map(numbers));
        assert_eq!(device.versions("deleted.txt"), ["gone\n"]);
        assert!(!device.run(&["who", "--json"]).out.contains(&state.text("lost-device")));
        device.stop();
    }

    let [desktop, _tablet, _nas] = state.start_together(["desktop", "tablet", "nas"]);
    send(&state, "tablet/project/new.txt", "desktop/project/new.txt");
    desktop.until_done(&["safe", "--verify"]);
    assert_eq!(desktop.changed_paths(), ["project/new.txt"]);
    for name in ["desktop", "tablet"] {
        assert_eq!(state.folder(name).differences(&stored), ["project/new.txt"]);
    }
    let purged = desktop.run(&["purge", "long.txt", "--yes"]).out;
    assert!(purged.contains("14 days"), "{purged}");
}

fn disk_of_a_keeper_restores(archive: &str) {
    let state = State::unpack(archive);
    let [new] = state.start_together(["new"]);
    new.json(&["recover", &state.text("recovery-key"), "new", "--from", "disk"]);
    assert_eq!(state.folder("new").differences(&state.folder("desktop")), NOTHING);
}

/// Checks a state `devices`. `new_files` are those that today's program adds to its folders.
fn devices_continue(archive: &str, new_files: &[&str]) {
    let state = State::unpack(archive);
    let stored = ["laptop", "desktop"].map(|name| (name, state.folder(name)));
    state.open_alone("laptop").stop();
    let desktop = state.open_alone("desktop");
    assert_eq!(desktop.json(&["status"])["spaces"][0]["state"], "paused");
    desktop.json(&["resume"]);
    assert_eq!(desktop.versions("notes/list.txt"), ["first\n", "second\n"]);
    assert_eq!(desktop.versions("deleted.txt"), ["gone\n"]);
    desktop.stop();

    let [laptop, desktop, reader] = state.start_together(["laptop", "desktop", "reader"]);
    send(&state, "laptop/a", "desktop/a");
    send(&state, "desktop/b", "laptop/b");
    assert_eq!(laptop.changed_paths(), ["a", "b"]);
    for (name, stored) in &stored {
        assert_eq!(state.folder(name).differences(stored), [&["a", "b"], new_files].concat());
    }
    assert_eq!(desktop.versions("plan.txt"), ["from the desktop\n", "from the laptop\n"]);

    laptop.json(&["conflicts", "resolve", "plan.txt", "--keep", "mine"]);
    until_file(&state.path("desktop/plan.txt"), "from the laptop\n");
    desktop.json(&["restore", "deleted.txt"]);
    until_file(&state.path("laptop/deleted.txt"), "gone\n");
    laptop.json(&["set", "todo.json", "milk", "3"]);
    let todo = json!({"milk": 3, "list": ["a", "c", "b"], "deep": {"er": null}, "text": "héllo"});
    until("the document changes", || (desktop.json(&["get", "todo.json"])["value"] == todo).then_some(()));

    // A new device gets each file through its stored version and chunks.
    reader.json(&["join", &state.text("invitation"), "reader", "--no-wait"]);
    until("the new device has all files", || {
        (state.folder("reader").differences(&state.folder("laptop")) == ["ignored.tmp"]).then_some(())
    });
    assert_eq!(reader.json(&["status"])["spaces"][0]["access"], "read");
}

fn keepers_continue(archive: &str) {
    let state = State::unpack(archive);
    let stored = ["laptop", "phone", "guest"].map(|name| state.folder(name));
    for name in ["laptop", "phone", "guest"] {
        state.open_alone(name).stop();
    }

    let [laptop, phone, ..] = &state.start_together(["laptop", "phone", "guest", "nas1", "nas2", "nas3"]);
    send(&state, "guest/a", "laptop/trip/a");
    send(&state, "phone/notes/b", "laptop/notes/b");
    laptop.until_done(&["safe", "-s", "all", "--verify"]);
    assert_eq!(laptop.changed_paths(), ["notes/b", "trip/a"]);
    assert_eq!(state.folder("laptop").differences(&stored[0]), ["notes/b", "trip/a"]);
    assert_eq!(state.folder("phone").differences(&stored[1]), ["notes/b"]);
    assert_eq!(state.folder("guest").differences(&stored[2]), ["a"]);
    phone.until_done(&["fetch", "notes/freed.txt"]);
    assert_eq!(fs::read_to_string(state.path("phone/notes/freed.txt")).unwrap(), numbers(1000));
}

fn two_keepers_restore(archive: &str) {
    let state = State::unpack(archive);
    // The first keeper has a data shard, so the parity is needed.
    let [_nas2, _nas3, new] = state.start_together(["nas2", "nas3", "new"]);
    new.json(&["recover", &state.text("recovery-key"), "new"]);
    let laptop = state.folder("laptop");
    until("all files are back", || state.folder("new").differences(&laptop).is_empty().then_some(()));
    assert_eq!(new.versions("notes/list.txt"), ["first\n", "second\n"]);
    assert_eq!(new.json(&["get", "-s", "all", "notes/todo.json"])["value"], json!({"list": [1, 2]}));
}

/// Writes a new file into one folder, and waits until it is in another one.
fn send(state: &State, from: &str, to: &str) {
    fs::write(state.path(from), from).unwrap();
    until_file(&state.path(to), from);
}

/// Returns what `seq` prints.
fn numbers(last: u32) -> String {
    (1..=last).map(|number| format!("{number}\n")).collect()
}
