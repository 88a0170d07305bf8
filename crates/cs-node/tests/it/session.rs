//! Two devices, from the first invitation to the last edit.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::process::Stdio;

use serde_json::{Value, json};

use crate::harness::{Done, Lab, Node, until, until_file};

/// Returns two nodes in the background that share a folder.
fn pair(lab: &Lab, options: &[&str]) -> (Node, Node) {
    let (a, b) = (lab.node("a"), lab.node("b"));
    let invited = a.share(&lab.folder("notes", &[("hello.txt", "hello")]), options);
    b.join(&invited["invitation"], &lab.path("copy"));
    until_file(&lab.path("copy/hello.txt"), "hello");
    (a, b)
}

fn in_sync(node: &Node) {
    until("both in sync", || {
        let space = node.space();
        (space["state"] == "up-to-date" && space["in_sync_with"] == 1).then_some(())
    });
}

#[test]
fn a_folder_shared_by_one_process_is_joined_by_another_and_edits_go_both_ways() {
    let lab = Lab::new();
    let (a, b) = (lab.node("a"), lab.node("b"));
    let folder = lab.folder("notes", &[("hello.txt", "hello")]);
    let copy = lab.path("deep/copy");
    let (sharing, invited) = a.foreground(&["share", folder.to_str().unwrap(), "--name", "my notes"]);
    assert_eq!((&invited["reply"], &invited["name"]), (&"invited".into(), &"my notes".into()));
    assert_eq!(invited["code"].as_str().unwrap().len(), 11);
    let invitation = invited["invitation"].as_str().unwrap();
    let (joining, joined) = b.foreground(&["join", invitation, copy.to_str().unwrap()]);
    assert_eq!((&joined["reply"], &joined["space"]), (&"joined".into(), &invited["space"]));
    until_file(&copy.join("hello.txt"), "hello");
    fs::write(copy.join("back.txt"), "and back").unwrap();
    until_file(&folder.join("back.txt"), "and back");
    fs::remove_file(folder.join("hello.txt")).unwrap();
    until("the deletion", || (!copy.join("hello.txt").exists()).then_some(()));
    sharing.signal("INT");
    joining.signal("TERM");
    assert_eq!(sharing.end().0, Some(0));
    assert_eq!(joining.end().0, Some(0));
}

#[test]
fn every_question_about_a_space_has_an_answer_as_text_and_as_json() {
    let lab = Lab::new();
    let (a, b) = pair(&lab, &[]);
    in_sync(&b);
    let id = |node: &Node| node.json(&["id"])["node"].as_str().unwrap().to_owned();
    let (id_a, id_b) = (id(&a), id(&b));
    let entries = b.json(&["ls"])["entries"].clone();
    assert_eq!((&entries[0]["path"], &entries[0]["size"]), (&"hello.txt".into(), &5.into()));
    let log = b.json(&["log", "hello.txt", "-n", "1"])["entries"].clone();
    assert_eq!((&log[0]["author"], &log[0]["what"]), (&id_a.as_str().into(), &"wrote".into()));
    let members = a.json(&["who"])["members"].clone();
    let member = members.as_array().unwrap().iter().find(|m| m["node"] == id_b.as_str()).unwrap();
    assert_eq!((&member["access"], &member["me"]), (&"write".into(), &false.into()));
    let version = a.run(&["--version"]).out;
    let build = version.trim().strip_prefix("cosync ").unwrap();
    assert!(
        build.contains(" (") && members.as_array().unwrap().iter().all(|m| m["build"] == build),
        "{members}"
    );
    assert_eq!(b.run(&["who"]).out.matches(build).count(), 2);
    assert!(b.run(&["logs", "--all"]).out.contains("1 other device shows its log only to managers"));
    let of_b = a.run(&["logs", "--device", &id_b, "--level", "error"]).out;
    assert!(of_b.starts_with("1 other device shows only its lines about spaces"), "{of_b}");
    let short = &id_b[..10];
    a.json(&["name", short, "Bea"]);
    assert!(a.run(&["who"]).out.contains("verified: you admitted it"));
    a.json(&["trust", "bea", "--suggest", "Beatrice"]);
    let members = a.json(&["who"])["members"].clone();
    let member = members.as_array().unwrap().iter().find(|m| m["node"] == id_b.as_str()).unwrap();
    assert_eq!((&member["name"], &member["trusted"]), (&"Bea".into(), &true.into()));
    assert!(b.run(&["who"]).out.contains("verified: you joined with its code"));
    let consent = b.json(&["device", "consent", &id_a])["consent"].as_str().unwrap().to_owned();
    let recovery = a.json(&["device", "add", &id_b, &consent, "--label", "laptop"])["recovery"].clone();
    assert_eq!(recovery.as_str().unwrap().len(), 64);
    assert_eq!(a.run(&["device", "add", &id_b, &consent[1..]]).code, 2);
    until("the certificate", || b.run(&["device"]).out.contains(&format!("person     {id_a}")).then_some(()));
    assert!(a.run(&["device"]).out.contains("laptop"));
    let consent = a.json(&["device", "consent", &id_a])["consent"].as_str().unwrap().to_owned();
    assert!(b.run(&["device", "add", &id_a, &consent]).err.contains("can add and remove your devices"));
    let recovered = b.json(&["device", "recover", &id_a, recovery.as_str().unwrap()]);
    assert!(recovered["recovery"].is_string());
    let devices = b.json(&["device"])["devices"].clone();
    assert_eq!((&devices[0]["node"], &devices[0]["speaks"]), (&id_b.as_str().into(), &true.into()));
    assert!(b.run(&["device", "remove", "unknown"]).err.contains("not one of your devices"));
    a.json(&["trust", "Bea", "--withdraw"]);
    assert!(!a.run(&["who"]).out.contains("trusted because"));
    let net = b.json(&["net"]);
    assert_eq!((&net["reply"], &net["reachable"]), (&"net".into(), &true.into()));
    let path = &net["sessions"][0]["paths"][0];
    assert_eq!((&net["sessions"][0]["node"], &path["relay"]), (&id_a.as_str().into(), &Value::Null));
    assert!(path["in_use"] == true && path["rtt_us"].is_u64(), "{path}");
    assert!(a.json(&["doctor"])["findings"].as_array().is_some_and(|f| !f.is_empty()));
    // Waits until the confirmation and its withdrawal have been synced.
    in_sync(&b);
    for (args, part) in [
        (&["status"][..], "up to date"),
        (&["ls"], "hello.txt"),
        (&["log"], "wrote"),
        (&["who"], "this device"),
        (&["doctor", "folder"], "fine"),
        (&["doctor", "net"], "Devices in other networks can reach this one"),
        (&["doctor", &id_a[..12]], "Connected: directly at 127.0.0.1:"),
        (&["net"], "127.0.0.1:"),
        (&["conflicts"], "No conflicts."),
    ] {
        let done = b.run(args);
        assert_eq!((done.code, done.err.as_str()), (0, ""), "{args:?}");
        assert!(done.out.contains(part), "{args:?}: {}", done.out);
    }
}

#[test]
fn documents_are_put_on_one_device_and_merged_key_by_key_on_the_other() {
    let lab = Lab::new();
    let (a, b) = pair(&lab, &[]);
    let value = |node: &Node| node.run(&["get", "todo"]).out.parse::<Value>().ok();
    a.json(&["put", "todo", r#"{"milk": true}"#]);
    until("the document", || value(&b).filter(|v| *v == json!({"milk": true})));
    b.json(&["pause"]);
    b.json(&["put", "todo", r#"{"milk": true, "bread": 2}"#]);
    let mut piped =
        a.command(&["put", "todo", "-"]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    piped.stdin.take().unwrap().write_all(br#"{"milk": false}"#).unwrap();
    assert_eq!(Done::of(piped.wait_with_output().unwrap()).code, 0);
    b.json(&["resume"]);
    let merged = json!({"milk": false, "bread": 2});
    for node in [&a, &b] {
        until("the merged document", || value(node).filter(|v| *v == merged));
    }
    assert_eq!(a.problem(&["put", "todo", "{milk}"])["exit_code"], 2);
    assert_eq!(a.problem(&["get", "nothing"])["exit_code"], 3);
}

#[test]
fn concurrent_edits_of_a_file_are_shown_as_a_conflict_and_settled_by_its_user() {
    let lab = Lab::new();
    let (a, b) = pair(&lab, &[]);
    in_sync(&a);
    b.json(&["pause"]);
    fs::write(lab.path("notes/hello.txt"), "from a").unwrap();
    fs::write(lab.path("copy/hello.txt"), "from b").unwrap();
    let edits = |node: &Node| node.json(&["log", "hello.txt"])["entries"].as_array().unwrap().len();
    until("both edits seen", || (edits(&a) == 2 && edits(&b) == 2).then_some(()));
    b.json(&["resume"]);
    until("the conflict on both", || {
        let conflicts = |node: &Node| node.json(&["conflicts"])["conflicts"].as_array().unwrap().len();
        (conflicts(&a) == 1 && conflicts(&b) == 1).then_some(())
    });
    let waiting = a.run(&["conflicts", "list", "--exit-code"]);
    assert_eq!(waiting.code, 11);
    assert!(waiting.out.contains("hello.txt") && waiting.out.contains("this device"), "{}", waiting.out);
    let shown = a.json(&["conflicts", "show", "hello.txt"])["conflicts"][0]["versions"].clone();
    assert_eq!(shown.as_array().unwrap().len(), 2);
    a.json(&["conflicts", "resolve", "hello.txt", "--keep", "mine"]);
    until_file(&lab.path("copy/hello.txt"), "from a");
    until_file(&lab.path("notes/hello.txt"), "from a");
    assert_eq!(a.run(&["conflicts", "list", "--exit-code"]).code, 0);
    assert_eq!(a.problem(&["conflicts", "show", "hello.txt"])["exit_code"], 3);
}

#[test]
fn a_read_only_device_gets_an_error_when_it_writes() {
    let lab = Lab::new();
    let (_a, b) = pair(&lab, &["--read-only"]);
    let problem = b.problem(&["put", "todo", "1"]);
    assert_eq!((&problem["code"], &problem["exit_code"]), (&"forbidden".into(), &7.into()));
    let problem = b.problem(&["invite"]);
    assert_eq!(problem["exit_code"], 7);
    assert!(problem["message"].as_str().unwrap().contains("This device may not do that"), "{problem}");
}

#[test]
fn changes_that_a_device_may_not_share_are_unsafe_until_they_are_undone() {
    let lab = Lab::new();
    let (_a, b) = pair(&lab, &["--read-only"]);
    let is_safe = || (b.run(&["safe"]).code == 0).then_some(());
    until("the space is on both", is_safe);
    fs::write(lab.path("copy/mine"), "only here").unwrap();
    fs::write(lab.path("copy/hello.txt"), "changed").unwrap();
    until("both changes", || b.run(&["safe"]).err.contains("2 files").then_some(()));
    assert_eq!(b.problem(&["leave", "--delete-files"])["exit_code"], 7);
    fs::remove_file(lab.path("copy/mine")).unwrap();
    fs::write(lab.path("copy/hello.txt"), "hello").unwrap();
    until("nothing is only here", is_safe);
}

#[test]
fn a_directory_that_joins_and_a_file_of_the_same_name_both_stay() {
    let lab = Lab::new();
    let (a, b) = (lab.node("a"), lab.node("b"));
    let invited = a.share(&lab.folder("notes", &[("x", "of the space")]), &[]);
    fs::create_dir_all(lab.path("copy/x")).unwrap();
    fs::write(lab.path("copy/x/inner"), "of the copy").unwrap();
    b.up(&[]);
    b.json(&[
        "join",
        invited["invitation"].as_str().unwrap(),
        lab.path("copy").to_str().unwrap(),
        "--ours",
        "theirs",
    ]);
    until_file(&lab.path("notes/x/inner"), "of the copy");
    in_sync(&a);
    in_sync(&b);
    for folder in ["notes", "copy"] {
        let texts =
            fs::read_dir(lab.path(folder)).unwrap().filter_map(|one| fs::read(one.unwrap().path()).ok());
        assert_eq!(texts.filter(|text| text == b"of the space").count(), 1, "{folder}");
    }
}

#[test]
fn a_revoked_device_is_no_longer_a_member() {
    let lab = Lab::new();
    let (a, b) = pair(&lab, &[]);
    let id = b.json(&["id"])["node"].as_str().unwrap().to_owned();
    let is_member =
        || a.json(&["who"])["members"].as_array().unwrap().iter().any(|m| m["node"] == id.as_str());
    assert!(is_member());
    let done = a.run(&["revoke", &id[..12]]);
    assert!(done.code == 0 && done.out.contains(&id[..10]), "{done:?}");
    assert!(!is_member());
    assert_eq!(a.problem(&["revoke", "zzz"])["exit_code"], 3);
}

#[test]
fn a_running_node_shares_more_folders_and_each_is_asked_for_by_name() {
    let lab = Lab::new();
    let (a, _b) = pair(&lab, &[]);
    a.json(&["share", lab.folder("music", &[("song", "la")]).to_str().unwrap()]);
    assert_eq!(a.problem(&["invite"])["exit_code"], 2);
    assert_eq!(a.problem(&["ls", "--space", "films"])["exit_code"], 3);
    until("the scan", || {
        let entries = a.json(&["ls", "-s", "music"])["entries"].clone();
        (entries[0]["path"] == "song").then_some(())
    });
    let again = a.json(&["share", lab.path("music").to_str().unwrap()]);
    assert_eq!(again["name"], "music");
    assert_eq!(a.json(&["status"])["spaces"].as_array().unwrap().len(), 2);
}

#[test]
fn an_invitation_for_people_names_the_command_and_draws_a_code_on_request() {
    let lab = Lab::new();
    let (a, _b) = pair(&lab, &[]);
    let plain = a.run(&["invite", "--expires", "2h"]);
    assert!(plain.out.contains("  cosync join ") && plain.out.contains("valid for 2 h"), "{}", plain.out);
    assert!(!plain.out.contains('█'));
    assert!(a.run(&["invite", "--qr"]).out.contains('█'));
}

#[test]
fn a_short_code_is_offered_only_by_a_node_that_can_be_found_by_it() {
    let lab = Lab::new();
    for (role, commands) in [("auto", 1), ("bootstrap", 2)] {
        let node = lab.node(role);
        node.up(&["--role", role]);
        let folder = tempfile::tempdir().unwrap();
        for words in [&["share", folder.path().to_str().unwrap()][..], &["invite"]] {
            let out = node.run(words).out;
            assert_eq!(out.matches("  cosync join ").count(), commands, "{out}");
        }
    }
}

#[test]
fn safe_finds_a_change_that_the_system_did_not_report() {
    let lab = Lab::new();
    let (a, b) = pair(&lab, &[]);
    let notes = std::path::Path::new(a.space()["folder"].as_str().unwrap()).join("notes");
    std::fs::write(&notes, "old").unwrap();
    until("the file is safe", || (a.run(&["safe", "notes"]).code == 0).then_some(()));
    b.json(&["down"]);
    until("the report is too old", || (a.run(&["safe", "--within", "1s"]).code == 1).then_some(()));
    assert_eq!(a.run(&["safe", "--within", "30d"]).code, 0);
    std::fs::hard_link(notes, lab.path("other name")).unwrap();
    std::fs::write(lab.path("other name"), "only here").unwrap();
    assert_eq!(a.run(&["safe"]).code, 1);
}

#[test]
fn status_calls_this_device_by_the_name_that_the_user_gave_it() {
    let lab = Lab::new();
    let (a, _b) = pair(&lab, &[]);
    a.json(&["name", a.json(&["status"])["node"].as_str().unwrap(), "attic"]);
    let out = a.run(&["status"]).out;
    assert!(out.contains("\ndevice     attic, "), "{out}");
}

#[test]
fn metrics_are_served_for_prometheus_with_escaped_names() {
    let lab = Lab::new();
    let a = lab.node("a");
    let invited = a.share(&lab.folder("notes", &[("hello.txt", "hello")]), &["--name", "a \"b\" \\"]);
    let space = invited["space"].as_str().unwrap();
    let expected = format!("\ncosync_size_bytes{{space=\"{space}\"}} 5\n");
    let text = until("the file is counted", || {
        let mut socket = UnixStream::connect(a.home.join("api.sock")).unwrap();
        socket.write_all(b"GET /metrics HTTP/1.1\r\nHost: cosync\r\nConnection: close\r\n\r\n").unwrap();
        let mut text = String::new();
        socket.read_to_string(&mut text).unwrap();
        text.contains(&expected).then_some(text)
    });
    let name = format!("cosync_space_names{{space=\"{space}\",name=\"a \\\"b\\\" \\\\\"}} 1\n");
    assert!(text.contains(&name), "{text}");
    assert!(text.contains("cosync_received_bytes_total{") && text.ends_with("# EOF\n"), "{text}");
}

#[test]
fn watch_prints_changes_and_runs_a_program_when_the_node_ends() {
    let lab = Lab::new();
    let a = lab.node("a");
    let notes = lab.folder("notes", &[("old.txt", "old")]);
    a.share(&notes, &[]);
    until("it is looked through", || (a.space()["files"] == 1).then_some(()));
    let program = lab.path("notify me.sh");
    fs::write(&program, "#!/bin/sh\ncat > \"$0.new\" && mv \"$0.new\" \"$0.told\"\n").unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o700)).unwrap();
    let mut command = a.command(&["watch", "--json", "--notify", program.to_str().unwrap()]);
    let mut watching = command.stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(watching.stdout.take().unwrap()).lines();
    let mut events = lines.map(|line| serde_json::from_str::<Value>(&line.unwrap()).unwrap());
    // `watch` reports only edits after its first poll. So this keeps editing until one is reported.
    let mut number = 0;
    let edits = std::thread::spawn({
        let (told, notes) = (lab.path("stop"), notes.clone());
        move || {
            while !told.exists() {
                number += 1;
                fs::write(notes.join(format!("{number}.txt")), "new").unwrap();
                std::thread::sleep(std::time::Duration::from_millis(200));
            }
        }
    });
    let changed = events.find(|event| event["event"] == "changed").unwrap();
    fs::write(lab.path("stop"), "").unwrap();
    edits.join().unwrap();
    assert!(
        changed["text"].as_str().unwrap().contains(" wrote ") && changed["needs_you"] == false,
        "{changed}"
    );
    assert_ne!(changed["text"].as_str().unwrap().rsplit(' ').next(), Some("old.txt"), "from before");
    a.json(&["down"]);
    let ended = events.find(|event| event["event"] == "node-ended").unwrap();
    let told = until("the program has run", || fs::read_to_string(lab.path("notify me.sh.told")).ok());
    let told: Value = serde_json::from_str(&told).unwrap();
    assert_eq!((&told["text"], &told["needs_you"]), (&ended["text"], &Value::Bool(true)));
    watching.kill().unwrap();
    watching.wait().unwrap();
}

#[test]
fn a_pattern_leaves_files_out_and_deletes_them_nowhere() {
    let lab = Lab::new();
    let (a, b) = pair(&lab, &[]);
    fs::write(lab.path("notes/old.tmp"), "old").unwrap();
    until_file(&lab.path("copy/old.tmp"), "old");
    assert_eq!(a.problem(&["ignore", "*.tmp", " "])["code"], "usage");
    assert!(a.run(&["ignore"]).out.contains("Everything"));
    a.json(&["ignore", "*.tmp"]);
    a.json(&["ignore", "*.tmp", "/build/"]);
    assert_eq!(a.json(&["ignore"])["patterns"], json!(["*.tmp", "/build/"]));
    until_file(&lab.path("copy/.cosyncignore"), "*.tmp\n/build/\n");
    fs::write(lab.path("notes/new.tmp"), "new").unwrap();
    fs::write(lab.path("notes/after"), "after").unwrap();
    until_file(&lab.path("copy/after"), "after");
    in_sync(&b);
    assert!(!lab.path("copy/new.tmp").exists() && lab.path("copy/old.tmp").exists());
}

#[cfg(target_os = "linux")]
#[test]
fn free_leaves_a_file_until_it_is_closed() {
    let lab = Lab::new();
    let (a, _b) = pair(&lab, &[]);
    let log = std::path::Path::new(a.space()["folder"].as_str().unwrap()).join("log");
    std::fs::write(&log, "one").unwrap();
    until("the file is safe", || (a.run(&["safe", "log"]).code == 0).then_some(()));
    let open = std::fs::File::options().append(true).open(&log).unwrap();
    let refused = a.run(&["free", "log"]);
    assert!((refused.out + &refused.err).contains("a program has it open") && log.exists());
    drop(open);
    until("the file is freed", || (a.run(&["free", "log"]).code == 0 && !log.exists()).then_some(()));
}
