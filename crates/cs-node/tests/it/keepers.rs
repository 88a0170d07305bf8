//! Keepers as real processes: from the invitation to the recovery (NODE-20, NODE-22).

use std::fs;
use std::path::Path;

use crate::harness::{LOCAL, Lab, object, until, until_file};

/// The folder, the file and its content have this text.
const CANARY: &str = "canary";

/// Whether the name or the content of anything at or below a path has the canary.
fn has_canary(path: &Path) -> bool {
    let is_in = |bytes: &[u8]| bytes.windows(CANARY.len()).any(|window| window == CANARY.as_bytes());
    is_in(path.as_os_str().as_encoded_bytes())
        || fs::read(path).is_ok_and(|bytes| is_in(&bytes))
        || fs::read_dir(path).into_iter().flatten().any(|entry| has_canary(&entry.unwrap().path()))
}

#[test]
fn two_of_three_keepers_bring_back_a_folder_that_they_cannot_read() {
    let lab = Lab::new();
    let (device, folder) = (lab.node("device"), lab.folder(CANARY, &[]));
    device.share(&folder, &[]);
    let keepers = ["home", "office", "rented"].map(|place| {
        let (keeper, invited) = (lab.node(place), device.json(&["invite", "--keeper"]));
        let keep = ["keep", invited["invitation"].as_str().unwrap(), "--room", "1GB", "--place", place];
        keeper.json(&[&keep[..], &["--no-wait"], &LOCAL].concat());
        keeper
    });
    let safety = || object(&device.run(&["safe", "--each", "--json"]).out);
    until("all keepers offer room", || {
        (0..3).all(|at| safety()["keepers"][at]["room"].is_u64()).then_some(())
    });
    let key = device.json(&["device", "recovery-key"]);

    let text: String = (0..50_000).map(|line| format!("{CANARY} {line}\n")).collect();
    fs::write(folder.join(CANARY), &text).unwrap();
    until("all keepers have a shard", || (safety()["each"][0]["keepers"] == 3).then_some(()));
    let shown = device.run(&["safe", "--each"]);
    let row: Vec<&str> = shown.out.lines().nth(1).unwrap().split_whitespace().collect();
    assert_eq!((shown.code, &row[..3], row.last()), (0, &["here", "3", "1"][..], Some(&CANARY)));

    assert!(has_canary(&device.home));
    for keeper in &keepers {
        let said = ["status", "doctor", "logs"].map(|command| keeper.run(&[command]).out).concat();
        assert!(!has_canary(&keeper.home) && !said.contains(CANARY), "{said}");
    }

    device.json(&["down"]);
    keepers[0].json(&["down"]);
    let back = lab.path("back");
    let recover = ["device", "recover", key["key"].as_str().unwrap(), back.to_str().unwrap(), "--no-wait"];
    lab.node("new").json(&[&recover[..], &LOCAL].concat());
    until_file(&back.join(CANARY), &text);
}

#[test]
fn a_keeper_without_its_directory_stores_nothing_and_reports_that() {
    let lab = Lab::new();
    let (device, keeper, disk) = (lab.node("device"), lab.node("keeper"), lab.path("disk"));
    device.share(&lab.folder("notes", &[]), &[]);
    let invited = device.json(&["invite", "--keeper"]);
    let keep = ["keep", invited["invitation"].as_str().unwrap(), "--room", "1GB", "--no-wait"];
    keeper.json(&[&keep[..], &["--dir", disk.to_str().unwrap()], &LOCAL].concat());
    assert_eq!(keeper.json(&["health"])["devices"], 1);
    keeper.json(&["down"]);
    fs::rename(&disk, lab.path("unplugged")).unwrap();
    keeper.up(&[]);
    assert!(keeper.run(&["status"]).out.contains("missing or empty") && !disk.exists());
}
