//! Commands that need no running node.

use std::process::Stdio;

use crate::harness::{Done, Lab, bare, object, until};

const COMMANDS: [&str; 39] = [
    "share",
    "join",
    "up",
    "down",
    "status",
    "ls",
    "get",
    "put",
    "set",
    "log",
    "cat",
    "diff",
    "policy",
    "free",
    "fetch",
    "mount",
    "rm",
    "purge",
    "revert",
    "conflicts",
    "deletions",
    "overwrites",
    "invite",
    "who",
    "name",
    "trust",
    "device",
    "revoke",
    "pause",
    "resume",
    "limit",
    "doctor",
    "net",
    "dht",
    "id",
    "config",
    "demo",
    "completions",
    "help",
];

fn run(args: &[&str]) -> Done {
    Done::of(bare(args).output().unwrap())
}

#[test]
fn every_command_is_listed_and_explains_itself() {
    let list = run(&["help", "--all"]);
    assert_eq!(list.code, 0);
    for command in COMMANDS {
        assert!(
            list.out.lines().any(|l| l.split_whitespace().next() == Some(command)),
            "{command} is not listed"
        );
        if command != "help" {
            let help = run(&["help", command]);
            assert_eq!((help.code, help.err.as_str()), (0, ""), "{command}");
            assert!(help.out.contains("Usage: cosync"), "{command}: {}", help.out);
        }
    }
}

#[test]
fn the_help_has_the_commands_of_every_day_and_names_the_way_to_the_rest() {
    let help = run(&["--help"]).out;
    let listed: Vec<&str> =
        help.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next()).collect();
    assert!(listed.len() == 18 && help.contains("cosync help --all"), "{help}");
    assert!(["attach", "recover"].iter().all(|command| listed.contains(command)), "{help}");
    for command in listed {
        assert!(run(&[command, "--help"]).out.contains(&format!("Usage: cosync {command}")), "{command}");
    }
}

#[test]
fn the_long_help_lists_exit_codes_and_environment() {
    let help = run(&["help", "--all"]).out;
    for part in ["Exit codes:", "10  state on disk is damaged", "COSYNC_HOME", "COSYNC_LOG"] {
        assert!(help.contains(part), "{part} is missing");
    }
}

#[test]
fn an_unknown_command_ends_with_code_2_as_text_and_as_json() {
    let words = run(&["frobnicate"]);
    assert_eq!(words.code, 2);
    assert!(words.err.starts_with("error: "), "{}", words.err);
    let json = run(&["frobnicate", "--json"]);
    assert_eq!((json.code, json.out.as_str()), (2, ""));
    let problem = object(&json.err);
    assert_eq!((&problem["code"], &problem["exit_code"]), (&"usage".into(), &2.into()));
}

#[test]
fn completions_come_for_every_shell() {
    for shell in ["bash", "zsh", "fish", "elvish", "powershell"] {
        let done = run(&["completions", shell]);
        // For bash, zsh and fish, the script asks the program for each completion.
        assert_eq!(done.code, 0);
        assert!(done.out.contains("conflicts") || done.out.contains("COSYNC_COMPLETE"), "{shell}");
    }
}

#[test]
fn completions_offer_existing_spaces_paths_devices_and_settings() {
    let lab = Lab::new();
    let node = lab.node("home");
    node.share(&lab.folder("notes", &[("ideas.md", "x")]), &[]);
    lab.folder("notes/old", &[("a", "")]);
    lab.folder("notes/two words", &[("b c", "")]);
    until("the scan", || (node.space()["files"] == 3).then_some(()));
    let complete = |words: &[&str]| {
        let mut command = bare(&["--", "cosync", "--home", node.home.to_str().unwrap()]);
        let index = (words.len() + 2).to_string();
        let asked = command.args(words).env("COSYNC_COMPLETE", "bash").env("_CLAP_COMPLETE_INDEX", index);
        Done::of(asked.env("_CLAP_IFS", "\n").output().unwrap()).out
    };
    assert_eq!(complete(&["ls", "-s", ""]), "notes");
    // Options come after the paths.
    assert!(complete(&["cat", ""]).starts_with("ideas.md\nold/\ntwo\\ words/\n-"));
    assert_eq!(complete(&["cat", "two\\ words/"]), "two\\ words/b\\ c");
    assert_eq!(complete(&["cat", "old/"]), "old/a");
    assert_eq!(complete(&["config", "get", "node.r"]), "node.relays\nnode.relay-command\nnode.role");
    assert_eq!(complete(&["config", "set", "ro"]), "role");
    assert_eq!(complete(&["config", "set", "role", "m"]), "member");
    assert_eq!(complete(&["doctor", "n"]), "notes\nnet");
    assert_eq!(complete(&["conflicts", "resolve", "x", "--keep", "t"]), "theirs");
    node.json(&["rm", "ideas.md"]);
    assert_eq!((complete(&["cat", "i"]), complete(&["restore", "i"])), (String::new(), "ideas.md".into()));
}

#[test]
fn cosync_alone_lists_its_commands_on_one_screen() {
    let done = run(&[]);
    assert_eq!((done.code, done.out.as_str()), (2, ""));
    assert!(done.err.lines().count() < 24 && done.err.trim_end().ends_with("~/notes"), "{}", done.err);
}

#[test]
fn manual_pages_are_written_for_every_command() {
    let lab = Lab::new();
    let dir = lab.folder("man", &[]);
    assert_eq!(run(&["man", dir.to_str().unwrap()]).code, 0);
    for page in ["cosync.1", "cosync-share.1", "cosync-conflicts-resolve.1"] {
        assert!(std::fs::read_to_string(dir.join(page)).unwrap().contains(".SH SYNOPSIS"), "{page}");
    }
    assert_eq!(run(&["man", "/proc/nowhere"]).code, 9);
}

#[test]
fn a_closed_output_pipe_is_not_an_error() {
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let done =
        Done::of(bare(&["completions", "bash"]).stdout(writer).stderr(Stdio::piped()).output().unwrap());
    assert_eq!((done.code, done.err.as_str()), (0, ""));
}

#[test]
fn the_id_of_a_device_is_made_once_and_kept() {
    let lab = Lab::new();
    let node = lab.node("home");
    let first = node.json(&["id"])["node"].as_str().unwrap().to_owned();
    assert_eq!(first.len(), 52);
    assert_eq!(node.run(&["id"]).out, format!("{first}\n"));
    let by_environment = Done::of(bare(&["id"]).env("COSYNC_HOME", &node.home).output().unwrap());
    assert_eq!(by_environment.out, format!("{first}\n"));
}
