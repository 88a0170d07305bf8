//! Content that is on this device, or only on others.

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::harness::{Lab, Node, until, until_file};

const FILM: usize = 3_000_000;

/// Returns two nodes that share a film and a text. The second one is called `desk`.
fn pair(lab: &Lab) -> (Node, Node) {
    let (a, b) = (lab.node("a"), lab.node("b"));
    let folder = lab.folder("all", &[("hello.txt", "hello")]);
    fs::create_dir(folder.join("films")).unwrap();
    fs::write(folder.join("films/film.mp4"), film()).unwrap();
    let invited = a.share(&folder, &["--manage"]);
    b.join(&invited["invitation"], &lab.path("copy"));
    until("everything on both", || {
        let in_sync =
            |node: &Node| node.space()["in_sync_with"] == 1 && node.space()["state"] == "up-to-date";
        (in_sync(&a) && in_sync(&b) && lab.path("copy/films/film.mp4").exists()).then_some(())
    });
    let id = |node: &Node| node.json(&["id"])["node"].as_str().unwrap().to_owned();
    b.json(&["name", &id(&a), "attic"]);
    a.json(&["name", &id(&b), "desk"]);
    (a, b)
}

fn film() -> Vec<u8> {
    (0..FILM as u32 / 4).flat_map(u32::to_le_bytes).collect()
}

/// Returns the size of all files below a directory.
fn room(dir: &Path) -> u64 {
    let entries = fs::read_dir(dir).unwrap().map(Result::unwrap);
    entries
        .map(|one| if one.path().is_dir() { room(&one.path()) } else { one.metadata().unwrap().len() })
        .sum()
}

fn elsewhere(node: &Node) -> Vec<String> {
    let entries = node.json(&["ls"])["entries"].clone();
    let away = entries.as_array().unwrap().iter().filter(|entry| entry["elsewhere"] == true);
    away.map(|entry| entry["path"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn content_is_freed_here_and_fetched_again_and_the_last_copy_stays() {
    let lab = Lab::new();
    let (a, b) = pair(&lab);
    let copy = lab.path("copy");
    let done = b.run(&["free", "films"]);
    assert_eq!(
        (done.code, done.out.as_str()),
        (0, "Freed 1 file, 3.0 MB. `cosync fetch` brings the content back.\n")
    );
    assert!(!copy.join("films/film.mp4").exists());
    assert!(room(&copy) < 1_000_000, "it makes room: {}", room(&copy));
    assert_eq!(elsewhere(&b), ["films/film.mp4"]);
    let tree = b.json(&["ls", "--tree"])["directories"].clone();
    assert_eq!((&tree["films"]["bytes_elsewhere"], &tree[""]["files_here"]), (&FILM.into(), &1.into()));
    assert_eq!(b.run(&["free", "films"]).out, "None of its content was on this device.\n");
    assert_eq!(b.problem(&["free", "flims"])["exit_code"], 3);
    assert_eq!(b.problem(&["free", "hello.txt", "--copies", "0"])["exit_code"], 2);

    // The other node now has the last copy.
    let done = a.run(&["free", "films/film.mp4"]);
    assert_eq!(done.code, 1);
    assert!(done.err.starts_with("error: films/film.mp4 stays: no other device has it.\n"), "{}", done.err);
    assert_eq!(b.run(&["fetch", "films"]).out, "Here: 1 file, 3.0 MB.\n");
    assert_eq!(fs::read(copy.join("films/film.mp4")).unwrap(), film());

    let whole = copy.to_str().unwrap();
    assert_eq!((b.json(&["free", whole])["files"].clone(), elsewhere(&b).len()), (2.into(), 2));
    assert_eq!(b.json(&["fetch", whole])["files"], 2);

    assert_eq!(b.json(&["free", "films"])["files"], 1);
    assert_eq!(a.run(&["down"]).code, 0);
    until("it is away", || (b.space()["connected"] == 0).then_some(()));
    let done = b.run(&["free", "hello.txt"]);
    assert!(
        done.err.starts_with("error: hello.txt stays: only attic has it, and it is away.\n"),
        "{}",
        done.err
    );
    let done = b.run(&["fetch", "films/film.mp4"]);
    assert_eq!(done.code, 6);
    assert!(
        done.err.contains("films/film.mp4 is not here yet: attic has it, and was last seen "),
        "{}",
        done.err
    );
}

#[test]
fn a_file_that_is_only_listed_here_is_deleted_everywhere_and_restored() {
    let lab = Lab::new();
    let (_a, b) = pair(&lab);
    b.json(&["free", "films"]);
    let there = lab.path("all/films/film.mp4");
    assert!(b.run(&["rm", "films"]).out.contains("`cosync restore films` brings back"));
    until("the deletion", || (!there.exists()).then_some(()));
    assert_eq!(b.run(&["restore", "films/film.mp4"]).code, 0);
    until("the film is back", || fs::read(&there).ok().filter(|bytes| *bytes == film()));
    assert!(!lab.path("copy/films/film.mp4").exists());
}

#[test]
fn a_device_that_joins_with_listed_fetches_only_wanted_files() {
    let lab = Lab::new();
    let (a, b) = (lab.node("a"), lab.node("b"));
    let invited = a.share(&lab.folder("all", &[("x", "ex"), ("y", "why")]), &[]);
    let (ticket, dir) = (invited["invitation"].as_str().unwrap(), lab.path("copy"));
    b.json(&[
        "join",
        ticket,
        dir.to_str().unwrap(),
        "--listed",
        "--no-wait",
        "--no-lan",
        "--listen",
        "127.0.0.1:0",
    ]);
    until("the list", || (elsewhere(&b) == ["x", "y"]).then_some(()));
    assert_eq!(b.json(&["fetch", "y"])["files"], 1);
    until_file(&dir.join("y"), "why");
    assert!(!dir.join("x").exists());
}

#[test]
fn leaving_deletes_files_with_other_copies_and_keeps_the_rest() {
    let lab = Lab::new();
    let (a, b) = pair(&lab);
    let copy = lab.path("copy");
    fs::write(copy.join(".cosyncignore"), "*.tmp\n").unwrap();
    fs::write(copy.join("films/cut.tmp"), "only here").unwrap();
    until("the ignore file is everywhere", || {
        (b.space()["in_sync_with"] == 1 && lab.path("all/.cosyncignore").exists()).then_some(())
    });
    let done = b.run(&["leave", "--delete-files"]);
    assert_eq!(done.code, 0, "{}", done.err);
    assert!(done.out.contains("1 file stays in "), "{}", done.out);
    assert_eq!(fs::read_to_string(copy.join("films/cut.tmp")).unwrap(), "only here");
    assert!(!copy.join("hello.txt").exists());
    let mut own =
        Vec::from_iter(fs::read_dir(copy.join(".cosync")).unwrap().map(|it| it.unwrap().file_name()));
    own.retain(|name| name != "private");
    assert_eq!(own, ["ignored"], "a later share must know that file");
    assert_eq!(b.json(&["status"])["spaces"], Value::Array(Vec::new()));
    assert_eq!(fs::read(lab.path("all/films/film.mp4")).unwrap(), film(), "nobody else lost anything");
    // No other device has the film now.
    let problem = a.problem(&["leave", "--delete-files"]);
    assert_eq!(problem["exit_code"], 7, "{problem}");
    assert!(lab.path("all/films/film.mp4").exists());
}

#[test]
fn a_folder_that_was_moved_by_hand_is_recognised() {
    let lab = Lab::new();
    let (_a, b) = pair(&lab);
    b.share(&lab.folder("music", &[("song", "la")]), &[]);
    let mut place = lab.path("copy");
    for command in ["move", "share"] {
        let new = lab.folder(&format!("for-{command}"), &[]).join("moved");
        fs::rename(&place, &new).unwrap();
        if command == "move" {
            let status = b.run(&["status"]).out;
            assert!(status.contains(&format!("`all` is at {} now", new.display())), "{status}");
        }
        b.json(&[command, new.to_str().unwrap()]);
        fs::write(new.join(command), "new").unwrap();
        until_file(&lab.path("all").join(command), "new");
        place = new;
    }
    b.json(&["rename", "all", "films"]);
    b.json(&["leave", "music"]);
    assert_eq!(b.space()["name"], "films");
}

#[test]
fn a_reader_joins_again_with_its_folder_and_may_then_write() {
    let lab = Lab::new();
    let (a, b, copy) = (lab.node("a"), lab.node("b"), lab.path("copy"));
    b.join(&a.share(&lab.folder("all", &[("x", "old")]), &["--read-only"])["invitation"], &copy);
    until_file(&copy.join("x"), "old");
    b.join(&a.json(&["invite"])["invitation"], &copy);
    fs::write(copy.join("x"), "new").unwrap();
    until_file(&lab.path("all/x"), "new");
}
