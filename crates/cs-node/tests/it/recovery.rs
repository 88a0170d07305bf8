//! `cosync recover` with its options and exit codes (NODE-22).

use std::fs;

use crate::harness::{LOCAL, Lab, Node, until};

/// Returns a paper key and a time. At that time `a/one` was `good`, and now it is `bad`. The only
/// device is gone, and its keeper runs.
fn backup(lab: &Lab) -> (String, String) {
    let (device, notes) = (lab.node("device"), lab.folder("notes", &[("two", "two")]));
    fs::create_dir(notes.join("a")).unwrap();
    device.share(&notes, &[]);
    let invited = device.json(&["invite", "--keeper"]);
    let keep = ["keep", invited["invitation"].as_str().unwrap(), "--room", "1GB", "--no-wait"];
    lab.node("keeper").json(&[&keep[..], &LOCAL].concat());
    until("the keeper has room", || device.run(&["safe", "--json"]).out.contains("1000000000").then_some(()));
    let key = device.json(&["device", "recovery-key"])["key"].as_str().unwrap().to_owned();
    let [good, _] = ["good", "bad"].map(|text| {
        fs::write(notes.join("a/one"), text).unwrap();
        until("the keeper has all", || (device.run(&["safe"]).code == 0).then_some(()));
        humantime::format_rfc3339_millis(std::time::SystemTime::now()).to_string()
    });
    device.json(&["down"]);
    (key, good)
}

fn recover(lab: &Lab, node: &Node, key: &str, dir: &str, options: &[&str]) -> i32 {
    node.run(&[&["recover", key, lab.path(dir).to_str().unwrap()], options, &LOCAL].concat()).code
}

#[test]
fn a_part_or_an_earlier_time_is_there_when_recover_ends() {
    let lab = Lab::new();
    let ((key, good), new) = (backup(&lab), lab.node("new"));
    let read = |path: &str| fs::read_to_string(lab.path(path)).ok();
    assert_eq!(recover(&lab, &new, &key, "then", &["--at", &good, "--only", "a"]), 0);
    assert_eq!([read("then/a/one"), read("then/two")], [Some("good".into()), None]);

    new.up(&[]);
    assert_eq!(recover(&lab, &new, &key, "now", &["--only", "a", "--only", "missing"]), 3);
    assert_eq!([read("now/a/one"), read("now/two")], [Some("bad".into()), None]);
}

#[test]
fn recover_fails_and_names_the_files_that_the_keeper_has_lost() {
    let lab = Lab::new();
    let (key, keeper) = (backup(&lab).0, lab.node("keeper"));
    keeper.json(&["down"]);
    let mut dirs = vec![keeper.home.clone()];
    while let Some(dir) = dirs.pop() {
        for path in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
            match path.is_dir() {
                true => dirs.push(path),
                // The name of a shard is 32 bytes in hexadecimal.
                false if path.file_name().unwrap().len() == 64 => fs::remove_file(path).unwrap(),
                false => {}
            }
        }
    }
    keeper.up(&[]);
    let (node, back) = (keeper.json(&["status"]), lab.path("back"));
    let at = format!("{}@{}", node["node"].as_str().unwrap(), node["listen"][0].as_str().unwrap());
    let recover = ["recover", &key, back.to_str().unwrap(), "--bootstrap", &at];
    let done = lab.node("new").run(&[&recover[..], &LOCAL].concat());
    assert_eq!(done.code, 6);
    assert!(done.err.contains("2 files of `notes` did not come back, such as a/one, two."), "{}", done.err);
}
