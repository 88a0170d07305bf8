//! Keepers as real processes: from the invitation to the recovery (NODE-20, NODE-22).

use std::fs;
use std::path::Path;

use crate::harness::{LOCAL, Lab, Node, object, until, until_file};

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
    // The shards may arrive before the operation and the recovery key.
    until_safe(&device);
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

/// Makes a node a keeper that uses a directory.
fn keep_in(device: &Node, keeper: &Node, dir: &Path) {
    let invited = device.json(&["invite", "--keeper"]);
    let keep = ["keep", invited["invitation"].as_str().unwrap(), "--room", "1GB", "--no-wait"];
    keeper.json(&[&keep[..], &["--dir", dir.to_str().unwrap()], &LOCAL].concat());
}

fn until_safe(device: &Node) {
    until("the keepers have everything", || (device.run(&["safe"]).code == 0).then_some(()));
}

/// NODE-49.
#[test]
fn a_keeper_stops_while_its_disk_is_missing_and_continues_by_itself() {
    let lab = Lab::new();
    let (device, keeper, disk) = (lab.node("device"), lab.node("keeper"), lab.path("disk"));
    let folder = lab.folder("notes", &[]);
    device.share(&folder, &[]);
    keep_in(&device, &keeper, &disk);
    device.json(&["device", "recovery-key"]);
    assert_eq!(keeper.json(&["health"])["devices"], 1);

    // The mount point stays, and is not empty.
    fs::rename(&disk, lab.path("unplugged")).unwrap();
    fs::create_dir_all(disk.join("01")).unwrap();
    fs::write(folder.join("note"), "words").unwrap();
    until("the keeper stops", || keeper.run(&["status"]).out.contains("missing or empty").then_some(()));
    keeper.json(&["down"]);
    assert!(keeper.run(&[&["up", "--detach"][..], &LOCAL].concat()).err.contains("missing or empty"));
    assert_eq!((device.run(&["safe"]).code, fs::read_dir(&disk).unwrap().count()), (1, 1));

    fs::remove_dir_all(&disk).unwrap();
    fs::rename(lab.path("unplugged"), &disk).unwrap();
    until_safe(&device);
}

/// NODE-49.
#[test]
fn two_of_three_disks_and_the_key_bring_everything_back() {
    let lab = Lab::new();
    let (device, folder) = (lab.node("device"), lab.folder(CANARY, &[]));
    device.share(&folder, &[]);
    let keepers = ["one", "two", "three"].map(|name| (lab.node(name), lab.path(&format!("disk-{name}"))));
    keepers.iter().for_each(|(keeper, disk)| keep_in(&device, keeper, disk));
    let safety = || object(&device.run(&["safe", "--each", "--json"]).out);
    until("all keepers offer room", || {
        (0..3).all(|at| safety()["keepers"][at]["room"].is_u64()).then_some(())
    });
    let key = device.json(&["device", "recovery-key"]);
    let text: String = (0..50_000).map(|line| format!("{CANARY} {line}\n")).collect();
    fs::write(folder.join(CANARY), &text).unwrap();
    device.json(&["put", "list.json", "[7]"]);
    until("all keepers have both", || (0..2).all(|at| safety()["each"][at]["keepers"] == 3).then_some(()));
    until_safe(&device);
    device.json(&["down"]);
    keepers.iter().for_each(|(keeper, _)| _ = keeper.json(&["down"]));

    // The directories of an older version have no history. Only the first keeper runs again.
    let is_page = |file: &fs::DirEntry| file.file_name().to_str().unwrap().ends_with("fe");
    let pages = |disk: &Path| {
        ["63", "73"]
            .map(|it| fs::read_dir(disk.join(it)).unwrap())
            .into_iter()
            .flatten()
            .flatten()
            .filter(is_page)
    };
    let [(first, one), (_, two), _] = &keepers;
    pages(one).for_each(|page| fs::remove_file(page.path()).unwrap());
    let (new, back) = (lab.node("new"), lab.path("back"));
    let recover = |disks: &[&Path]| {
        let mut command = vec!["recover", key["key"].as_str().unwrap(), back.to_str().unwrap(), "--no-wait"];
        command.extend(disks.iter().flat_map(|disk| ["--from", disk.to_str().unwrap()]).chain(LOCAL));
        new.run(&command)
    };
    assert!(recover(&[one]).err.contains("it has no history"));
    first.up(&[]);
    until("the history is written", || pages(one).next());
    first.json(&["down"]);
    assert!(!has_canary(one));

    assert_eq!(recover(&[one, two]).code, 0);
    until_file(&back.join(CANARY), &text);
    assert!(new.run(&["get", "list.json"]).out.contains('7'));
}

/// NODE-49.
#[test]
fn a_keeper_on_a_new_machine_uses_the_pieces_on_the_old_disk() {
    let lab = Lab::new();
    let (device, old, disk) = (lab.node("device"), lab.node("old"), lab.path("disk"));
    let folder = lab.folder("notes", &[("note", "words")]);
    device.share(&folder, &[]);
    keep_in(&device, &old, &disk);
    device.json(&["device", "recovery-key"]);
    until_safe(&device);
    device.json(&["free", "note"]);
    old.json(&["down"]);
    let new = lab.node("new");
    keep_in(&device, &new, &disk);
    device.json(&["fetch", "note"]);
    until_file(&folder.join("note"), "words");
}
