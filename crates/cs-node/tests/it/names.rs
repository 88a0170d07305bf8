//! Which file and which spaces a command means.

use std::fs;

use crate::harness::{Done, Lab, Node, until};

/// Returns a node with the spaces `music` and `notes`.
fn two_spaces(lab: &Lab) -> Node {
    let node = lab.node("a");
    lab.folder("notes/trip", &[("both", "inner"), ("route.md", "north")]);
    node.share(&lab.folder("notes", &[("both", "outer"), ("top", "top")]), &[]);
    node.share(&lab.folder("music", &[("song", "la"), ("both", "lu")]), &[]);
    until("the scans", || {
        let status = node.json(&["status"]);
        (status["spaces"][0]["files"] == 2 && status["spaces"][1]["files"] == 4).then_some(())
    });
    node
}

#[test]
fn a_name_is_read_from_the_current_directory_and_never_harms_the_top() {
    let lab = Lab::new();
    let node = two_spaces(&lab);
    let run = |line: &str| {
        Done::run(node.command(&Vec::from_iter(line.split(' '))).current_dir(lab.path("notes/trip")))
    };
    let refuses = |command: &str, name: &str| {
        let done = run(&format!("{command} {name}"));
        let names_both =
            done.err.contains(&format!("`trip/{name}`")) && done.err.contains(&format!("`../{name}`"));
        assert!(done.code == 2 && names_both, "{command} {name}: {done:?}");
    };
    for command in ["rm", "purge --yes", "restore", "revert", "free", "deletions accept", "invite --path"] {
        refuses(command, "both");
        refuses(command, "top");
    }
    for command in ["cat", "diff", "log", "ls", "safe", "get", "skip", "conflicts show", "rm -s notes"] {
        refuses(command, "both");
    }
    assert_eq!(
        [run("cat route.md").out, run("cat top").out, run("cat -s music both").out],
        ["north", "top", "lu"]
    );
    let log = node.json(&["log", "trip/route.md"]);
    let version = log["entries"][0]["id"].as_str().unwrap();
    assert_eq!(run(&format!("cat route.md@{version}")).out, "north");
    assert_eq!(run("rm route.md ./both").code, 0);
    until("the deletions", || (fs::read_dir(lab.path("notes/trip")).unwrap().count() == 0).then_some(()));
    refuses("log", "both");
    assert!(run("restore Ruote.md").err.contains("Did you mean `trip/route.md`?"));
    assert!(run(&format!("restore route.md {version}")).out.starts_with("Restored trip/route.md"));
}

#[test]
fn commands_that_only_read_cover_all_spaces() {
    let lab = Lab::new();
    let node = two_spaces(&lab);
    for command in ["ls", "log", "who", "safe", "conflicts", "deletions", "policy", "ignore", "purge"] {
        let done = node.run(&[command]);
        assert!(done.out.starts_with("music:\n") && done.out.contains("\nnotes:\n"), "{command}: {done:?}");
        assert_eq!(done.code, i32::from(command == "safe"), "no file has another copy");
    }
    let listed = node.json(&["ls", "both"]);
    assert_eq!([0, 1].map(|at| &listed["entries"][at]["space"]), ["music", "notes"]);
    assert_eq!(node.json(&["ignore"])["spaces"][1]["space"], "notes");
    assert_eq!([["cat", "both"], ["rm", "song"], ["ls", "none"]].map(|line| node.run(&line).code), [2, 2, 3]);
}

#[test]
fn status_begins_with_its_verdict_and_fits_80_columns() {
    let lab = Lab::new();
    let node = two_spaces(&lab);
    node.share(&lab.folder("the photos of all our holidays", &[]), &[]);
    node.json(&["pause", "-s", "music"]);
    let status = node.run(&["status"]).out;
    assert!(status.starts_with("1 space is paused.\n"), "{status}");
    // Only a path may be longer.
    assert!(status.lines().all(|line| line.len() <= 80 || line.starts_with("  /")), "{status}");
}

#[cfg(unix)]
#[test]
fn a_name_in_a_directory_that_is_gone_does_not_mean_the_top() {
    let lab = Lab::new();
    let node = lab.node("a");
    node.share(&lab.folder("notes", &[("both", "outer")]), &[]);
    until("the scan", || (node.json(&["status"])["spaces"][0]["files"] == 1).then_some(()));
    let (rm, mut shell) = (node.command(&["rm", "both"]), std::process::Command::new("sh"));
    shell.args(["-c", "mkdir trip && cd trip && rmdir ../trip && exec \"$@\"", "sh"]);
    shell
        .arg(rm.get_program())
        .args(rm.get_args())
        .envs(rm.get_envs().filter_map(|(name, it)| Some((name, it?))));
    let done = Done::run(shell.current_dir(lab.path("notes")));
    assert!(done.code == 2 && done.err.contains("current directory is gone"), "{done:?}");
}
