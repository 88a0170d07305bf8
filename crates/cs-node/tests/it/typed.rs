//! Input as people type and paste it.

use std::fs::{self, File};
use std::io::Write;
use std::process::Stdio;

use crate::harness::{Done, LOCAL, Lab, Node, object, until, until_file};

/// Runs a command with this standard input.
fn piped(node: &Node, args: &[&str], input: &[u8]) -> Done {
    let mut command = node.command(args);
    let command = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    child.stdin.take().unwrap().write_all(input).unwrap();
    Done::of(child.wait_with_output().unwrap())
}

#[test]
fn a_whole_pasted_command_joins_with_its_invitation_in_brackets() {
    let lab = Lab::new();
    let (a, b) = (lab.node("a"), lab.node("b"));
    let invited = a.share(&lab.folder("notes", &[("x", "x")]), &[]);
    let pasted = format!("<{}>.", invited["invitation"].as_str().unwrap());
    let copy = lab.path("copy");
    let line = ["join", "cosync", "join", &pasted, copy.to_str().unwrap(), "--no-wait"];
    b.json(&[&line, LOCAL.as_slice()].concat());
    until_file(&copy.join("x"), "x");
}

#[test]
fn a_join_without_questions_says_what_happens_to_the_files_that_are_there() {
    let lab = Lab::new();
    let (a, b) = (lab.node("a"), lab.node("b"));
    let invited = a.share(&lab.folder("notes", &[("x", "theirs"), ("same", "same")]), &[]);
    let copy = lab.folder("copy", &[("x", "mine"), ("same", "same"), ("new", "new")]);
    let invitation = invited["invitation"].as_str().unwrap();
    b.up(&[]);
    let done = b.run(&["join", invitation, copy.to_str().unwrap(), "--keep", "theirs"]);
    assert_eq!(done.code, 0, "{}", done.err);
    for said in
        ["1 file differs from the space's:\n  x\n", "1 file is only here", "The space's versions replace"]
    {
        assert!(done.err.contains(said), "{said}: {}", done.err);
    }
    until_file(&copy.join("x"), "theirs");
    until_file(&lab.path("notes").join("new"), "new");
}

#[test]
fn documents_are_put_as_editors_save_them_and_refused_with_line_and_cause() {
    let lab = Lab::new();
    let a = lab.node("a");
    a.share(&lab.folder("notes", &[]), &[]);
    let windows: Vec<u8> =
        "\u{feff}{\r\n  \"milk\": true, // 2 l\r\n}\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    let done = piped(&a, &["put", "todo", "-"], &windows);
    assert_eq!(done.code, 0, "{}", done.err);
    assert_eq!(a.json(&["get", "todo"])["value"], serde_json::json!({"milk": true}));
    for (input, said) in [
        (
            &b"{\n  \"id\": 12345678901234567890\n}"[..],
            "line 2, column 9: 12345678901234567890 would be rounded",
        ),
        ("{\n“milk”: true}".as_bytes(), "line 2, column 1: `“` is a typographic quote"),
        (b"{\"a\": \"caf\xe9\"}", "line 1, column 11: this character is not UTF-8"),
    ] {
        let done = piped(&a, &["put", "todo", "-", "--json"], input);
        let problem = object(&done.err);
        assert!(problem["message"].as_str().unwrap().contains(said), "{problem}");
        assert_eq!((done.code, done.out.as_str()), (2, ""));
    }
    assert_eq!(a.json(&["get", "todo"])["value"], serde_json::json!({"milk": true}));
}

#[test]
fn commands_use_the_space_of_the_current_directory_and_paths_on_disk() {
    let lab = Lab::new();
    let a = lab.node("a");
    let music = lab.folder("music", &[("song", "la")]);
    let notes = lab.folder("notes", &[("ideas", "one")]);
    lab.folder("notes/old", &[("ideas", "two")]);
    a.share(&music, &[]);
    a.json(&["share", notes.to_str().unwrap()]);
    until("the scans", || {
        let status = a.json(&["status"]);
        (status["spaces"][0]["files"] == 1 && status["spaces"][1]["files"] == 2).then_some(())
    });
    let cat = |dir: &str, path: &str| {
        Done::of(a.command(&["cat", path]).current_dir(lab.path(dir)).output().unwrap())
    };
    assert_eq!(cat("notes/old", "../ideas").out, "one");
    assert_eq!(cat("notes/old", "./ideas").out, "two");
    assert_eq!(cat("music", lab.path("notes/old/ideas").to_str().unwrap()).out, "two");
    assert_eq!(cat("", "ideas").out, "one", "only one space has it");
    assert_eq!(a.run(&["-s", "music", "cat", "song"]).out, "la");
    fs::write(lab.path("elsewhere"), "").unwrap();
    assert_eq!(cat("", "./elsewhere").code, 2);
    assert_eq!(a.json(&["-s", "music", "status"])["spaces"].as_array().map(Vec::len), Some(1));
}

#[test]
fn all_commands_choose_a_space_by_one_rule() {
    let lab = Lab::new();
    let a = lab.node("a");
    let first = a.share(&lab.folder("first", &[]), &[]);
    let id = first["space"].as_str().unwrap();
    let (name, longer) = (&id[..8], &id[..9]);
    a.json(&["share", lab.folder("second", &[]).to_str().unwrap(), "--name", name]);
    assert_eq!(a.json(&["status", "-s", name])["spaces"][0]["name"], name, "a name comes before an ID");
    assert_eq!(a.json(&["status", "-s", longer])["spaces"][0]["name"], "first");
    for command in ["ls", "ignore"] {
        a.json(&[command, "-s", name]);
    }
    for named in [&["-s", "no such"][..], &["-s", ""], &[]] {
        assert_eq!(a.problem(&[&["ignore", "x"], named].concat()), a.problem(&[&["invite"], named].concat()));
    }
}

#[test]
fn a_space_that_was_joined_without_a_folder_gets_one_later() {
    let lab = Lab::new();
    let (a, b) = (lab.node("a"), lab.node("b"));
    let invited = a.share(&lab.folder("notes", &[("x", "x")]), &[]);
    let ticket = invited["invitation"].as_str().unwrap();
    let joined = b.run(&[&["join", ticket, "--no-wait"], LOCAL.as_slice()].concat());
    assert!(joined.code == 0 && joined.err.contains("cosync move DIR"), "{joined:?}");
    let full = lab.folder("full", &[("x", "mine")]);
    assert_eq!(b.problem(&["move", full.to_str().unwrap()])["code"], "folder");
    b.json(&["move", lab.path("later").to_str().unwrap()]);
    until_file(&lab.path("later/x"), "x");
    fs::write(lab.path("later/y"), "y").unwrap();
    until_file(&lab.path("notes/y"), "y");
    assert_eq!(fs::read(full.join("x")).unwrap(), b"mine");
}

#[test]
fn a_node_in_the_background_keeps_no_file_of_its_caller_open() {
    let lab = Lab::new();
    let a = lab.node("a");
    let held = lab.path("held");
    File::create(&held).unwrap();
    let mut script = std::process::Command::new("sh");
    let script = script.args(["-c", "exec 9>\"$0\"; \"$@\""]).arg(&held);
    let up = a.command(&[&["up", "--detach", "--json"], LOCAL.as_slice()].concat());
    let started = Done::of(script.arg(up.get_program()).args(up.get_args()).output().unwrap());
    let pid = object(&started.out)["pid"].as_u64().unwrap();
    let open = fs::read_dir(format!("/proc/{pid}/fd")).unwrap();
    let open: Vec<_> = open.flatten().filter_map(|fd| fs::read_link(fd.path()).ok()).collect();
    assert!(!open.is_empty() && !open.contains(&held), "{open:?}");
}

#[test]
fn a_node_that_was_started_by_nohup_goes_on_ignoring_the_end_of_its_terminal() {
    let lab = Lab::new();
    let a = lab.node("a");
    for (option, is_ignored) in [("--ignore-signal=HUP", 1), ("--default-signal=HUP", 0)] {
        let up = a.command(&[&["up", "--json"], LOCAL.as_slice()].concat());
        let mut env = std::process::Command::new("env");
        let mut child =
            env.arg(option).arg(up.get_program()).args(up.get_args()).stdout(Stdio::null()).spawn().unwrap();
        until("it runs", || (a.run(&["status"]).code == 0).then_some(()));
        let status = fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap();
        let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:")).unwrap().trim();
        assert_eq!(u64::from_str_radix(ignored, 16).unwrap() & 1, is_ignored, "{option}");
        a.json(&["down"]);
        assert!(child.wait().unwrap().success());
    }
}
