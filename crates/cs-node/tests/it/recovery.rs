//! `cosync recover` with its options and exit codes (NODE-22).

use std::fs;
use std::path::{Path, PathBuf};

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

/// Returns all files below a directory.
fn files_in(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths.flat_map(|path| if path.is_dir() { files_in(&path) } else { vec![path] }).collect()
}

/// Returns a device with a keeper whose disk is `disk`, and the eight groups of its key.
fn with_disk(lab: &Lab) -> (Node, Node, String) {
    let (device, keeper, disk) = (lab.node("device"), lab.node("keeper"), lab.path("disk"));
    device.share(&lab.folder("notes", &[("note", "words")]), &[]);
    let invited = device.json(&["invite", "--keeper"]);
    let keep = ["keep", invited["invitation"].as_str().unwrap(), "--room", "1GB", "--no-wait", "--dir"];
    keeper.json(&[&keep[..], &[disk.to_str().unwrap()], &LOCAL].concat());
    assert_ne!(device.run(&["safe", "--backup"]).code, 0, "there is no key yet");
    let printed = device.run(&["device", "recovery-key"]).out;
    let key = printed.lines().filter(|line| line.starts_with("  1 ") || line.starts_with("  5 ")).collect();
    until_backed_up(&device);
    (device, keeper, key)
}

fn until_backed_up(device: &Node) {
    until("all is backed up", || (device.run(&["safe", "--backup"]).code == 0).then_some(()));
}

/// NODE-122, NODE-127.
#[test]
fn a_drill_with_the_secret_and_a_disk_leaves_only_the_copy() {
    let lab = Lab::new();
    let (device, keeper, key) = with_disk(&lab);
    let sparse = fs::File::create(lab.path("notes/sparse")).unwrap();
    sparse.set_len(30 << 20).unwrap();
    device.json(&["policy", "keep", "taxes"]);
    fs::write(lab.path("notes/note"), "later").unwrap();
    until_backed_up(&device);
    for node in [&device, &keeper] {
        node.json(&["down"]);
    }
    let (new, disk) = (lab.node("new"), lab.path("disk"));
    let stored = || Vec::from_iter(files_in(&disk).into_iter().map(|path| (fs::read(&path).unwrap(), path)));
    let (before, from) = (stored(), ["--from", disk.to_str().unwrap()]);
    let with_slip = key.replacen("2 ", "2 X", 1).to_lowercase();
    for (at, key, text) in [("now", &with_slip, "later"), ("taxes", &key, "words")] {
        assert_eq!(recover(&lab, &new, key, at, &[&["--at", at][..], &from].concat()), 0);
        assert_eq!(fs::read_to_string(lab.path(at).join("note")).unwrap(), text);
        assert_eq!(fs::read_dir(lab.path(at)).unwrap().count(), 2, "nothing else is left");
    }
    let copy = fs::metadata(lab.path("now/sparse")).unwrap();
    assert_eq!(copy.len(), 30 << 20);
    #[cfg(unix)]
    assert!(std::os::unix::fs::MetadataExt::blocks(&copy) < 100);
    assert!(stored() == before && !new.home.join("store").exists());
}

/// NODE-127.
#[test]
fn a_copy_has_the_last_complete_version_and_continues_when_the_rest_is_back() {
    let lab = Lab::new();
    let (device, keeper, key) = with_disk(&lab);
    let (disk, aside) = (lab.path("disk"), |path: &Path| lab.path("").join(path.file_name().unwrap()));
    let earlier = files_in(&disk);
    ["note", "new"].iter().for_each(|name| fs::write(lab.path("notes").join(name), name).unwrap());
    until_backed_up(&device);
    for node in [&device, &keeper] {
        node.json(&["down"]);
    }
    let later = Vec::from_iter(files_in(&disk).into_iter().filter(|path| !earlier.contains(path)));
    later.iter().for_each(|path| fs::rename(path, aside(path)).unwrap());
    let (new, back) = (lab.node("new"), lab.path("back"));
    let command = ["recover", &key, back.to_str().unwrap(), "--at", "now", "--from", disk.to_str().unwrap()];
    let done = new.run(&[&command[..], &LOCAL].concat());
    assert_eq!((done.code, fs::read_to_string(back.join("note")).unwrap().as_str()), (6, "words"));
    assert!(done.out.contains("older    note") && done.out.contains("skip     new"), "{}", done.out);
    assert!(!back.join("new").exists());

    later.iter().for_each(|path| fs::rename(aside(path), path).unwrap());
    fs::remove_file(back.join("note")).unwrap();
    assert_eq!(new.run(&[&command[..], &LOCAL].concat()).code, 0);
    assert_eq!(["note", "new"].map(|name| fs::read_to_string(back.join(name)).unwrap()), ["note", "new"]);
}

/// NODE-120, NODE-127.
#[test]
fn a_copy_has_a_whole_git_directory_with_its_settings() {
    let lab = Lab::new();
    let (device, _keeper, key) = with_disk(&lab);
    let names = ["HEAD", "config", "hooks/update", "objects/ab/cd", "refs/heads/main"];
    for name in names {
        let file = lab.path("notes/code/.git").join(name);
        fs::create_dir_all(file.parent().unwrap()).and_then(|()| fs::write(file, name)).unwrap();
    }
    until_backed_up(&device);
    let options = ["--at", "now", "--from", &lab.path("disk").display().to_string()];
    assert_eq!(recover(&lab, &lab.node("new"), &key, "back", &options), 0);
    assert_eq!(names.map(|name| fs::read_to_string(lab.path("back/code/.git").join(name)).unwrap()), names);
    assert_eq!(fs::read_dir(lab.path("back/code")).unwrap().count(), 1);
}

#[test]
fn a_copy_leaves_out_the_hook_of_another_person() {
    let lab = Lab::new();
    let (device, _keeper, key) = with_disk(&lab);
    let other = lab.node("other");
    other.join(&device.json(&["invite", "--write"])["invitation"], &lab.path("theirs"));
    let [head, hook] = ["code/.git/HEAD", "code/.git/hooks/update"];
    fs::create_dir_all(lab.path("theirs/code/.git/hooks")).unwrap();
    [head, hook].iter().for_each(|name| fs::write(lab.path("theirs").join(name), name).unwrap());
    until("the hook waits", || device.space().to_string().contains(hook).then_some(()));
    device.json(&["conflicts", "allow", hook]);
    until("both are here", || {
        [head, hook].iter().all(|it| lab.path("notes").join(it).exists()).then_some(())
    });
    until_backed_up(&device);
    let (back, disk) = (lab.path("back"), lab.path("disk"));
    let command = ["recover", &key, back.to_str().unwrap(), "--at", "now", "--from", disk.to_str().unwrap()];
    let said = lab.node("new").run(&[&command[..], &LOCAL].concat()).err;
    assert!(said.contains(&format!("{hook} is left out")), "{said}");
    assert_eq!([head, hook].map(|name| back.join(name).exists()), [true, false]);
}

#[test]
fn a_new_key_names_the_disks_that_it_does_not_open_yet() {
    let lab = Lab::new();
    let device = lab.node("device");
    device.share(&lab.folder("notes", &[("one", "one")]), &[]);
    for disk in ["here", "away"] {
        device.json(&["attach", lab.folder(disk, &[]).join("backup").to_str().unwrap()]);
    }
    fs::rename(lab.path("away"), lab.path("unplugged")).unwrap();
    let said = device.run(&["device", "recovery-key"]).err;
    assert!(said.contains("away/backup") && !said.contains("here/backup"), "{said}");
    device.json(&["pause"]);
    assert!(device.run(&["device", "recovery-key"]).err.contains("here/backup"));
}

/// NODE-122, NODE-144.
#[test]
fn a_later_folder_reaches_a_disk_that_was_away_and_comes_back_by_its_name() {
    let lab = Lab::new();
    let (device, disk) = (lab.node("device"), lab.folder("usb", &[]).join("backup"));
    device.share(&lab.folder("notes", &[("one", "one")]), &[]);
    device.json(&["attach", disk.to_str().unwrap()]);
    let key = device.json(&["device", "recovery-key"])["key"].as_str().unwrap().to_owned();
    until_backed_up(&device);
    fs::rename(&disk, lab.path("unplugged")).unwrap();
    let said = device.run(&["share", lab.folder("photos", &[("two", "two")]).to_str().unwrap()]).out;
    assert!(said.contains("gets a backup of `photos`"), "{said}");
    assert_eq!((device.run(&["safe", "--backup", "-s", "photos"]).code, disk.exists()), (1, false));

    fs::rename(lab.path("unplugged"), &disk).unwrap();
    until_backed_up(&device);
    let options = ["--at", "now", "--from", disk.to_str().unwrap()];
    assert_eq!(recover(&lab, &lab.node("new"), &key, "back", &options), 0);
    assert_eq!(fs::read_to_string(lab.path("back/photos/two")).unwrap(), "two");
}

#[test]
fn all_views_name_a_folder_without_a_backup_beside_one_that_has_one() {
    let lab = Lab::new();
    let (device, disk) = (lab.node("device"), lab.folder("usb", &[]).join("backup"));
    device.share(&lab.folder("notes", &[]), &[]);
    device.json(&["attach", disk.to_str().unwrap(), "--space", "notes"]);
    let photos = lab.folder("photos", &[]);
    for command in [&["share", photos.to_str().unwrap()][..], &["status"], &["doctor"], &["safe", "--backup"]]
    {
        let done = device.run(command);
        assert!((done.out + &done.err).contains("has no backup"), "{command:?}");
    }
}

/// NODE-144.
#[test]
fn a_move_takes_the_folders_that_are_newer_than_the_copy() {
    let lab = Lab::new();
    let (device, disk, copy) = (lab.node("device"), lab.folder("usb", &[]), lab.folder("copy", &[]));
    device.share(&lab.folder("notes", &[("one", "one")]), &[]);
    device.json(&["attach", disk.to_str().unwrap()]);
    let key = device.json(&["device", "recovery-key"])["key"].as_str().unwrap().to_owned();
    fs::create_dir(copy.join(fs::read_dir(&disk).unwrap().next().unwrap().unwrap().file_name())).unwrap();
    device.json(&["share", lab.folder("photos", &[("two", "two")]).to_str().unwrap()]);
    until_backed_up(&device);
    device.json(&["attach", copy.to_str().unwrap(), "--move", "--space", "notes"]);
    until_backed_up(&device);
    let options = ["--at", "now", "--from", copy.to_str().unwrap()];
    assert_eq!(recover(&lab, &lab.node("new"), &key, "back", &options), 0);
    assert_eq!(
        ["back/notes/one", "back/photos/two"].map(|it| fs::read_to_string(lab.path(it)).unwrap()),
        ["one", "two"]
    );
}
