//! A space as a file system, with real nodes and the FUSE of this machine.
//!
//! On a machine that cannot mount, the tests print a note and run only the checks that need no
//! mount.

use std::fs::{self, File, OpenOptions};
use std::io::{ErrorKind, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use cs_node::api::{Layout, Reply, Request};
use cs_node::folder::{ChunkRef, wire};
use data_encoding::BASE64;

use crate::harness::{Foreground, LOCAL, Lab, Node, skipped, until, until_file};

/// The size of a file in bytes. Its list of chunks is too long to fit into its operation.
const FILM: u32 = 40_000_000;

fn film() -> Vec<u8> {
    let mut film = vec![0; FILM as usize];
    blake3::Hasher::new().finalize_xof().fill(&mut film);
    film
}

/// Two nodes. The second one only lists what the first one has.
struct Pair {
    a: Node,
    b: Node,
    /// The folders of `a` and `b`.
    all: PathBuf,
    listed: PathBuf,
}

fn pair(lab: &Lab, film: &[u8]) -> Pair {
    let (a, b) = (lab.node("a"), lab.node("b"));
    let all = lab.folder("all", &[("hello.txt", "hello"), ("note.txt", "one\n")]);
    fs::create_dir_all(all.join("films/old")).unwrap();
    fs::write(all.join("films/film.mp4"), film).unwrap();
    fs::write(all.join("films/old/short.mp4"), "short").unwrap();
    std::os::unix::fs::symlink("film.mp4", all.join("films/latest")).unwrap();
    let invited = a.share(&all, &["--manage"]);
    let listed = lab.path("listed");
    join_listed(&b, invited["invitation"].as_str().unwrap(), &listed);
    until("the list", || (b.json(&["ls"])["entries"].as_array().unwrap().len() == 7).then_some(()));
    Pair { a, b, all, listed }
}

pub(crate) fn join_listed(node: &Node, ticket: &str, dir: &Path) {
    node.json(&[&["join", ticket, dir.to_str().unwrap(), "--listed", "--no-wait"], &LOCAL[..]].concat());
}

/// Returns why this machine cannot mount; `None` if it can.
fn obstacle() -> Option<&'static str> {
    if OpenOptions::new().read(true).write(true).open("/dev/fuse").is_err() {
        return Some("/dev/fuse cannot be opened");
    }
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let rights = status.lines().find_map(|line| line.strip_prefix("CapEff:")).unwrap().trim();
    // CAP_SYS_ADMIN is number 21.
    let is_admin = u64::from_str_radix(rights, 16).unwrap() >> 21 & 1 == 1;
    let has_helper = Command::new("fusermount3").arg("-V").output().is_ok();
    (!is_admin && !has_helper).then_some("this user may not mount, and fusermount3 is missing")
}

/// Mounts the space of a node. `None` if this machine cannot, which the command must then report.
pub(crate) fn mount(lab: &Lab, node: &Node) -> Option<(Foreground, PathBuf)> {
    let dir = lab.folder("mnt", &[]);
    let name = dir.to_str().unwrap();
    if let Some(why) = obstacle() {
        skipped(&format!("what needs a mount, since {why}"));
        let problem = node.problem(&["mount", name]);
        assert_eq!(problem["exit_code"], 1, "{problem}");
        return None;
    }
    let (serving, mounted) = node.serve(&["mount", name]);
    assert_eq!((&mounted["reply"], &mounted["dir"]), (&"mounted".into(), &name.into()));
    Some((serving, dir))
}

fn is_mounted(dir: &Path) -> bool {
    fs::read_to_string("/proc/self/mountinfo").unwrap().contains(&format!(" {} ", dir.display()))
}

pub(crate) fn names(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir).unwrap();
    let mut names: Vec<_> = entries.map(|one| one.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[test]
fn a_large_file_on_another_device_can_be_read_at_any_offset_and_copied() {
    let lab = Lab::new();
    let Pair { b, listed, .. } = pair(&lab, &film());
    let Some((serving, mnt)) = mount(&lab, &b) else { return };
    assert_eq!(names(&mnt), ["films", "hello.txt", "note.txt"]);
    assert_eq!(names(&mnt.join("films")), ["film.mp4", "latest", "old"]);
    assert_eq!(fs::read_to_string(mnt.join("hello.txt")).unwrap(), "hello");
    let film = film();
    let mut playing = File::open(mnt.join("films/latest")).unwrap();
    assert_eq!(playing.metadata().unwrap().len(), u64::from(FILM));
    let mut part = vec![0; 300_000];
    for at in [0, 31_234_567, 7, u64::from(FILM) - 300_000] {
        playing.seek(SeekFrom::Start(at)).unwrap();
        playing.read_exact(&mut part).unwrap();
        assert!(part == film[at as usize..][..part.len()], "the bytes at {at}");
    }
    assert_eq!(playing.read(&mut part).unwrap(), 0, "it ends there");
    fs::copy(mnt.join("films/film.mp4"), lab.path("copied")).unwrap();
    assert!(fs::read(lab.path("copied")).unwrap() == film, "`cp` gets all of it");
    let found = Command::new("grep").args(["-rl", "short"]).arg(&mnt).output().unwrap();
    assert_eq!(String::from_utf8(found.stdout).unwrap(), format!("{}/films/old/short.mp4\n", mnt.display()));
    assert_eq!(names(&listed), [".cosync"], "nothing came into the folder");

    drop(playing);
    assert!(Command::new("umount").arg(&mnt).status().unwrap().success());
    assert_eq!(serving.end().0, Some(0));
    assert!(names(&mnt).is_empty());
}

#[test]
fn changes_in_the_mount_are_edits_on_all_devices() {
    let lab = Lab::new();
    let Pair { a, b, all, listed } = pair(&lab, b"a film");
    let Some((serving, mnt)) = mount(&lab, &b) else { return };
    fs::create_dir(mnt.join("films/new")).unwrap();
    fs::write(mnt.join("films/new/plan.txt"), "a plan").unwrap();
    until_file(&all.join("films/new/plan.txt"), "a plan");
    // The file is only listed here, so it is fetched first.
    OpenOptions::new().append(true).open(mnt.join("note.txt")).unwrap().write_all(b"two\n").unwrap();
    until_file(&all.join("note.txt"), "one\ntwo\n");
    until_file(&listed.join("note.txt"), "one\ntwo\n");
    // Saves a file in the way that editors do.
    fs::write(mnt.join("hello.new"), "hello again").unwrap();
    fs::rename(mnt.join("hello.new"), mnt.join("hello.txt")).unwrap();
    until_file(&all.join("hello.txt"), "hello again");
    assert_eq!(names(&mnt), ["films", "hello.txt", "note.txt"]);

    let moved = Command::new("mv").arg(mnt.join("films/old")).arg(mnt.join("attic")).output().unwrap();
    assert!(moved.status.success(), "{}", String::from_utf8_lossy(&moved.stderr));
    until_file(&all.join("attic/short.mp4"), "short");
    until("the old place is empty", || (!all.join("films/old").exists()).then_some(()));
    fs::remove_dir_all(mnt.join("films")).unwrap();
    until("the deletion", || (!all.join("films").exists()).then_some(()));
    fs::write(all.join("back.txt"), "from the other side").unwrap();
    until_file(&mnt.join("back.txt"), "from the other side");
    for node in [&a, &b] {
        assert_eq!(node.json(&["conflicts"])["conflicts"].as_array().unwrap().len(), 0);
    }
    serving.signal("INT");
    assert_eq!(serving.end().0, Some(0));
    assert!(!is_mounted(&mnt));
}

#[test]
fn documents_without_a_file_here_are_files_of_the_mount() {
    let lab = Lab::new();
    let Pair { a, b, all, .. } = pair(&lab, b"a film");
    a.json(&["put", "--each", "films", r#"{"old/list.json": [1], "seen/one.json": 1, "seen/two.json": 2}"#]);
    let Some((_serving, mnt)) = mount(&lab, &b) else { return };
    until_file(&mnt.join("films/seen/two.json"), "2\n");
    fs::remove_file(mnt.join("films/old/short.mp4")).unwrap();
    assert_eq!(names(&mnt.join("films/old")), ["list.json"]);
    assert_eq!(fs::remove_dir(mnt.join("films/old")).unwrap_err().kind(), ErrorKind::DirectoryNotEmpty);

    fs::rename(mnt.join("films/seen"), mnt.join("seen")).unwrap();
    until_file(&all.join("seen/one.json"), "1\n");
    until("the old place is empty", || (!all.join("films/seen").exists()).then_some(()));
    fs::write(mnt.join("seen/one.json"), "7").unwrap();
    until("the edit", || (a.json(&["get", "seen/one.json"])["value"] == 7).then_some(()));
    fs::remove_file(mnt.join("seen/two.json")).unwrap();
    until("the deletion", || (!all.join("seen/two.json").exists()).then_some(()));
    assert_eq!(a.space()["documents"], 2);
}

#[test]
fn no_dead_mount_is_left_whatever_ends_first() {
    let lab = Lab::new();
    let Pair { b, .. } = pair(&lab, b"a film");
    let Some((serving, mnt)) = mount(&lab, &b) else { return };
    // Another program uses the mount meanwhile.
    let open = File::open(mnt.join("films/film.mp4")).unwrap();
    serving.signal("KILL");
    until("the guard unmounts it", || (!is_mounted(&mnt)).then_some(()));
    assert!(names(&mnt).is_empty());
    assert!(open.read_at(&mut [0; 10], 0).is_err(), "it gets an error, and does not wait");
    drop((serving, open));

    let (serving, mnt) = mount(&lab, &b).unwrap();
    assert_eq!(b.run(&["down"]).code, 0);
    assert_eq!(serving.end().0, Some(0));
    assert!(!is_mounted(&mnt));

    let (node, _) = b.foreground(&["up"]);
    let (serving, mnt) = mount(&lab, &b).unwrap();
    node.signal("KILL");
    assert_eq!(serving.end().0, Some(0));
    assert!(!is_mounted(&mnt));
    assert_eq!(b.problem(&["mount", mnt.to_str().unwrap()])["exit_code"], 4);
}

#[test]
fn a_read_of_content_that_no_connected_device_has_fails_in_time() {
    let lab = Lab::new();
    let Pair { a, b, listed, .. } = pair(&lab, b"a film");
    let Some((_serving, mnt)) = mount(&lab, &b) else { return };
    assert_eq!(fs::read_to_string(mnt.join("hello.txt")).unwrap(), "hello");
    assert_eq!(a.run(&["down"]).code, 0);
    until("it is away", || (b.space()["connected"] == 0).then_some(()));
    let begun = Instant::now();
    assert!(fs::read(mnt.join("films/film.mp4")).is_err());
    assert!(fs::read(mnt.join("note.txt")).is_err());
    assert!(begun.elapsed() < Duration::from_secs(35), "{:?}", begun.elapsed());
    assert_eq!(fs::read_to_string(mnt.join("hello.txt")).unwrap(), "hello", "it was read before");
    assert_eq!(names(&mnt), ["films", "hello.txt", "note.txt"]);
    fs::write(mnt.join("new.txt"), "new").unwrap();
    assert_eq!(fs::read_to_string(listed.join("new.txt")).unwrap(), "new");
}

#[test]
fn a_file_in_conflict_shows_its_newest_version_and_loses_none() {
    let lab = Lab::new();
    let Pair { a, b, all, .. } = pair(&lab, b"a film");
    let c = lab.node("c");
    let other = lab.path("other");
    c.join(&a.json(&["invite", "--manage"])["invitation"], &other);
    until_file(&other.join("hello.txt"), "hello");
    let mounted = mount(&lab, &b);
    a.json(&["pause"]);
    c.json(&["pause"]);
    fs::write(all.join("hello.txt"), "\0older").unwrap();
    until("the edit", || (a.json(&["log", "hello.txt"])["entries"].as_array()?.len() == 2).then_some(()));
    fs::write(other.join("hello.txt"), "\0newer").unwrap();
    until("the edit", || (c.json(&["log", "hello.txt"])["entries"].as_array()?.len() == 2).then_some(()));
    a.json(&["resume"]);
    c.json(&["resume"]);
    let conflict = until("the conflict", || b.json(&["conflicts"])["conflicts"].get(0).cloned());
    assert_eq!(conflict["versions"].as_array().unwrap().len(), 2);
    assert_eq!(b.run(&["cat", "hello.txt"]).out, "\0newer");
    let Some((_serving, mnt)) = mounted else { return };
    until_file(&mnt.join("hello.txt"), "\0newer");
    OpenOptions::new().append(true).open(mnt.join("hello.txt")).unwrap().write_all(b"!").unwrap();
    until_file(&all.join("hello.txt"), "\0newer!");
    let versions = b.json(&["conflicts"])["conflicts"][0]["versions"].clone();
    assert_eq!(versions.as_array().map(Vec::len), Some(2), "the other version still waits for a decision");
}

#[test]
fn a_place_that_cannot_be_mounted_on_is_refused() {
    let lab = Lab::new();
    let a = lab.node("a");
    let all = lab.folder("all", &[("x", "ex")]);
    a.share(&all, &[]);
    fs::create_dir(all.join("inside")).unwrap();
    let full = lab.folder("full", &[("file", "")]);
    for (dir, why) in [
        (all.join("inside"), "inside or around the folder"),
        (full, "not empty"),
        (lab.path("missing"), "no such directory"),
        (lab.path("a"), "state directory"),
    ] {
        let problem = a.problem(&["mount", dir.to_str().unwrap()]);
        assert_eq!(problem["exit_code"], 8, "{problem}");
        assert!(problem["message"].as_str().unwrap().contains(why), "{problem}");
    }
}

/// Other programs read content in the same way, without a mount.
#[test]
fn content_on_other_devices_is_read_by_requests() {
    let lab = Lab::new();
    let Pair { b, listed, .. } = pair(&lab, &film());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let ask = |request| runtime.block_on(cs_node::http::ask(&b.home.join("api.sock"), &request));
    let Ok(Reply::Absent(absent)) = ask(Request::Absent { space: None, path: "films".into() }) else {
        panic!("not a list");
    };
    let found: Vec<_> = absent.entries.iter().map(|one| (&*one.name, &*one.kind, one.size)).collect();
    assert_eq!(found, [("film.mp4", "file", FILM.into()), ("latest", "link", 0), ("old", "directory", 0)]);
    let Ok(Reply::Layout(Layout { version, size, is_list, chunks, .. })) =
        ask(Request::Layout { space: None, path: "films/film.mp4".into() })
    else {
        panic!("not a layout");
    };
    assert!(is_list && version == absent.entries[0].version);
    let read = |chunk: String| match ask(Request::Chunk { space: None, version: version.clone(), chunk }) {
        Ok(Reply::Chunk { base64 }) => BASE64.decode(base64.as_bytes()).unwrap(),
        other => panic!("not a chunk: {other:?}"),
    };
    let list: Vec<u8> = chunks.into_iter().flat_map(read).collect();
    let parts = wire::decode_list(&list, size).unwrap();
    let encoded = |chunk: &ChunkRef| {
        let mut bytes = Vec::new();
        chunk.encode(&mut bytes);
        BASE64.encode(&bytes)
    };
    let (first, last) = (read(encoded(&parts[0])), read(encoded(parts.last().unwrap())));
    assert!(film().starts_with(&first) && film().ends_with(&last));
    assert_eq!(names(&listed), [".cosync"]);
    let wrong = ask(Request::Chunk { space: None, version, chunk: "AAAA".into() }).unwrap_err();
    assert_eq!(wrong.code.exit_code(), 2);
}
