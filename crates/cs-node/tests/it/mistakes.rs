//! Mistakes of users, and damaged state: each has its own message and exit code, and nothing is
//! lost.

use std::fs;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::Value;

use crate::harness::{LOCAL, Lab, Node, object, until, until_file};

fn join_problem(node: &Node, ticket: &str, folder: &str) -> Value {
    node.problem(&[&["join", ticket, folder, "--timeout", "20s"], LOCAL.as_slice()].concat())
}

fn message(problem: &Value) -> &str {
    problem["message"].as_str().unwrap()
}

#[test]
fn every_command_that_needs_a_node_says_that_none_runs() {
    let lab = Lab::new();
    let node = lab.node("home");
    for args in [
        &["status"][..],
        &["ls"],
        &["get", "x"],
        &["put", "x", "1"],
        &["set", "x", "y", "1"],
        &["log"],
        &["revert", "x"],
        &["conflicts"],
        &["deletions"],
        &["deletions", "accept"],
        &["invite"],
        &["who"],
        &["revoke", "x"],
        &["pause"],
        &["resume"],
        &["doctor"],
        &["net"],
        &["dht", "get", "x"],
        &["down"],
    ] {
        let problem = node.problem(args);
        assert_eq!((&problem["code"], &problem["exit_code"]), (&"not-running".into(), &4.into()), "{args:?}");
    }
    let words = node.run(&["status"]);
    assert!(words.err.starts_with("error: ") && words.err.contains("\nhint:  "), "{}", words.err);
    assert!(!node.home.exists());
}

#[test]
fn an_invalid_or_mistyped_invitation_is_refused_before_anything_happens() {
    let lab = Lab::new();
    let (a, b) = (lab.node("a"), lab.node("b"));
    let invited = a.share(&lab.folder("notes", &[]), &[]);
    let good = invited["invitation"].as_str().unwrap();
    let at = good.len() / 2;
    let other = if &good[at..=at] == "a" { "b" } else { "a" };
    let altered = format!("{}{other}{}", &good[..at], &good[at + 1..]);
    for wrong in ["hello", "", &altered, &good[..good.len() - 1]] {
        let problem = join_problem(&b, wrong, lab.path("copy").to_str().unwrap());
        assert_eq!(
            (&problem["code"], &problem["exit_code"]),
            (&"bad-invitation".into(), &5.into()),
            "{wrong}"
        );
    }
    assert!(!b.home.exists() && !lab.path("copy").exists());
}

#[test]
fn an_unusable_folder_does_not_use_up_the_invitation() {
    let lab = Lab::new();
    let (a, b) = (lab.node("a"), lab.node("b"));
    let invited = a.share(&lab.folder("notes", &[("x", "x")]), &[]);
    let ticket = invited["invitation"].as_str().unwrap();
    lab.folder("other", &[("file", "")]);
    for bad in [lab.path("other/file"), lab.path("other/file/below"), lab.path("b"), "/proc/nowhere".into()] {
        let problem = join_problem(&b, ticket, bad.to_str().unwrap());
        assert_eq!(
            (&problem["code"], &problem["exit_code"]),
            (&"folder".into(), &8.into()),
            "{}",
            bad.display()
        );
    }
    b.join(&invited["invitation"], &lab.path("copy"));
    until_file(&lab.path("copy/x"), "x");
}

#[test]
fn a_path_that_cannot_be_shared_is_refused_before_a_node_starts() {
    let lab = Lab::new();
    let node = lab.node("home");
    lab.folder("notes", &[("file", "")]);
    for bad in [lab.path("notes/file"), lab.path("missing"), lab.path(""), lab.path("home/inside")] {
        let problem = node.problem(&["share", bad.to_str().unwrap(), "--no-lan"]);
        assert_eq!(
            (&problem["code"], &problem["exit_code"]),
            (&"folder".into(), &8.into()),
            "{}",
            bad.display()
        );
    }
    assert!(!node.home.exists());
}

/// A script gives an empty version if its variable is unset.
#[test]
fn an_empty_version_for_restore_is_refused_with_a_hint() {
    let lab = Lab::new();
    let node = lab.node("home");
    node.share(&lab.folder("notes", &[("x", "x")]), &[]);
    node.json(&["put", "doc", "{\"n\": 1}"]);
    node.json(&["put", "doc", "{\"n\": 2}"]);
    for path in ["x", "doc"] {
        let problem = node.problem(&["restore", path, ""]);
        assert_eq!((&problem["code"], &problem["exit_code"]), (&"usage".into(), &2.into()), "{problem}");
        assert!(problem["hint"].as_str().unwrap().contains("cosync log"), "{problem}");
    }
    assert_eq!(node.json(&["get", "doc"])["value"]["n"], 2);
}

#[test]
fn an_invitation_works_only_once() {
    let lab = Lab::new();
    let (a, b, c) = (lab.node("a"), lab.node("b"), lab.node("c"));
    let invited = a.share(&lab.folder("notes", &[("x", "x")]), &[]);
    b.join(&invited["invitation"], &lab.path("copy"));
    let problem =
        join_problem(&c, invited["invitation"].as_str().unwrap(), lab.path("third").to_str().unwrap());
    assert_eq!((&problem["exit_code"], message(&problem).contains("used")), (&5.into(), true), "{problem}");
    // The node that was started only for this command has ended.
    assert_eq!(c.problem(&["status"])["code"], "not-running");
}

#[test]
fn an_invitation_expires() {
    let lab = Lab::new();
    let (a, b) = (lab.node("a"), lab.node("b"));
    a.share(&lab.folder("notes", &[]), &[]);
    let invited = a.json(&["invite", "--expires", "1s"]);
    let expires = u128::from(invited["expires_unix_ms"].as_u64().unwrap());
    until("the end of the invitation", || {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis();
        (now > expires).then_some(())
    });
    let problem =
        join_problem(&b, invited["invitation"].as_str().unwrap(), lab.path("copy").to_str().unwrap());
    assert_eq!(
        (&problem["exit_code"], message(&problem).contains("expired")),
        (&5.into(), true),
        "{problem}"
    );
}

#[test]
fn a_code_finds_its_device_through_a_bootstrap_node_and_survives_a_slip_but_no_guess() {
    let lab = Lab::new();
    let (bootstrap, a, b, c) = (lab.node("bootstrap"), lab.node("a"), lab.node("b"), lab.node("c"));
    let started = bootstrap.up(&["--role", "bootstrap"]);
    let place = format!("{}@{}", started["node"].as_str().unwrap(), started["listen"][0].as_str().unwrap());
    let with = ["--bootstrap", place.as_str()];
    a.share(&lab.folder("notes", &[("x", "x")]), &with);
    b.up(&with);
    c.up(&with);
    let code = a.json(&["invite"])["code"].as_str().unwrap().to_owned();
    let copy = lab.path("copy");
    let flipped = |code: &str, at: usize, bits: usize| {
        let symbols = "0123456789ABCDEFGHJKMNPQRSTVWXYZ";
        let other = &symbols[symbols.find(&code[at..=at]).unwrap() ^ bits..][..1];
        format!("{}{other}{}", &code[..at], &code[at + 1..])
    };
    for (at, limit) in [(0, "1s"), (6, "30s"), (10, "30s")] {
        let slip = b.problem(&["join", &flipped(&code, at, 1), copy.to_str().unwrap(), "--timeout", limit]);
        assert!(slip["message"].as_str().unwrap().contains("mistyped"), "{slip}");
    }
    b.json(&["join", &code, copy.to_str().unwrap()]);
    until_file(&copy.join("x"), "x");
    let code = a.json(&["invite"])["code"].as_str().unwrap().to_owned();
    // These two changes cancel each other in the check.
    let wrong = flipped(&flipped(&code, 9, 1), 10, 2);
    let third = lab.path("third");
    for (guess, why) in [(&wrong, "a wrong guess"), (&code, "the right code, too late")] {
        let problem = c.problem(&["join", guess, third.to_str().unwrap()]);
        assert_eq!(problem["exit_code"], 5, "{why}: {problem}");
    }
    assert!(a.run(&["invitations"]).out.contains(&format!("{code} (spent)")));
}

#[test]
fn an_inviter_that_is_away_is_named_with_its_addresses() {
    let lab = Lab::new();
    let (a, b) = (lab.node("a"), lab.node("b"));
    let invited = a.share(&lab.folder("notes", &[]), &[]);
    let address = a.json(&["status"])["listen"][0].as_str().unwrap().to_owned();
    a.json(&["down"]);
    let ticket = invited["invitation"].as_str().unwrap();
    let done = b.run(
        &[&["join", ticket, lab.path("copy").to_str().unwrap(), "--timeout", "2s"], LOCAL.as_slice()]
            .concat(),
    );
    assert_eq!(done.code, 6);
    assert!(
        done.err.contains("looking for the inviting device") || done.err.contains("connecting to"),
        "{}",
        done.err
    );
    assert!(done.err.contains(&address), "{}", done.err);
    // The invitation is still unused.
    a.up(&["--listen", &address]);
    assert_eq!(b.problem(&["status"])["code"], "not-running");
}

#[test]
fn an_unusable_state_directory_is_named_in_the_error() {
    let lab = Lab::new();
    lab.folder("other", &[("file", "")]);
    for place in [lab.path("other/file"), lab.path("other/file/below"), "/proc/nowhere".into()] {
        let node = Node { home: place };
        for args in [&["up", "--no-lan"][..], &["up", "--detach"], &["id"]] {
            let problem = node.problem(args);
            assert_eq!(
                (&problem["code"], &problem["exit_code"]),
                (&"disk".into(), &9.into()),
                "{args:?}: {problem}"
            );
            assert!(message(&problem).contains(node.home.to_str().unwrap()), "{problem}");
        }
    }
}

#[test]
fn a_state_directory_with_a_path_too_long_for_a_socket_is_refused() {
    let lab = Lab::new();
    // The first path is one byte too long.
    let just = 108 - "/api.sock".len() - lab.path("").as_os_str().len();
    for length in [just, 160] {
        let node = Node { home: lab.path(&"x".repeat(length)) };
        let problem = node.problem(&["up", "--detach", LOCAL[0]]);
        assert_eq!(
            (&problem["exit_code"], message(&problem).contains("too long")),
            (&2.into(), true),
            "{problem}"
        );
    }
}

#[test]
fn a_damaged_key_is_not_replaced_by_a_new_one() {
    let lab = Lab::new();
    let node = lab.node("home");
    node.json(&["id"]);
    fs::write(node.home.join("identity.key"), "short").unwrap();
    for args in [&["up", "--no-lan"][..], &["id"]] {
        let problem = node.problem(args);
        assert_eq!((&problem["code"], &problem["exit_code"]), (&"corrupt".into(), &10.into()), "{problem}");
    }
    assert_eq!(fs::read(node.home.join("identity.key")).unwrap(), b"short");
}

/// A regression: the node continued as another device, which nobody had invited.
#[test]
fn a_changed_or_missing_key_is_named_with_the_device_that_it_belongs_to() {
    let lab = Lab::new();
    let node = lab.node("home");
    let (key, named) = (node.home.join("identity.key"), node.home.join("identity.id"));
    let id = node.json(&["id"])["node"].as_str().unwrap().to_owned();
    let sound = fs::read(&key).unwrap();
    let mut changed = sound.clone();
    changed[9] ^= 1;
    for damage in [Some(&changed), None] {
        match damage {
            Some(bytes) => fs::write(&key, bytes).unwrap(),
            None => fs::remove_file(&key).unwrap(),
        }
        let problem = node.problem(&["up", "--no-lan"]);
        assert_eq!(problem["code"], "corrupt");
        assert!(message(&problem).contains("identity.key") && message(&problem).contains(&id), "{problem}");
    }
    fs::write(&key, &sound).unwrap();
    // The key is valid even if the file with the device's ID is damaged or missing, as in older
    // versions.
    fs::write(&named, "damaged").unwrap();
    assert_eq!(node.json(&["id"])["node"], id.as_str());
    assert!(fs::read_to_string(&named).unwrap().contains(&id));
}

/// Changes one byte of each file at a time, at places that a seed decides.
#[test]
fn a_flipped_byte_anywhere_in_the_state_is_repaired_or_reported_with_advice() {
    let lab = Lab::new();
    let node = lab.node("home");
    let files: Vec<String> = (0..400).map(|number| format!("{number}.txt")).collect();
    let files: Vec<(&str, &str)> = files.iter().map(|name| (name.as_str(), "text")).collect();
    let folder = lab.folder("notes", &files);
    let space = node.share(&folder, &[])["space"].as_str().unwrap().to_owned();
    node.json(&["put", "document", "{\"text\": \"kept\"}"]);
    until("all files", || (node.space()["files"] == 400).then_some(()));
    node.json(&["down"]);
    let mut seed = 1_u64;
    let index = format!("folders/{space}.redb");
    let log = "store/log-00000000";
    for (file, times) in
        [("store/index", 4), (index.as_str(), 2), (log, 3), ("identity.key", 1), ("identity.id", 2)]
    {
        let sound = fs::read(node.home.join(file)).unwrap();
        for _ in 0..times {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let mut damaged = sound.clone();
            let at = (seed >> 33) as usize % sound.len();
            damaged[at] ^= 1 << (seed >> 61);
            fs::write(node.home.join(file), &damaged).unwrap();
            let started = node.run(&[&["up", "--detach", "--json"], LOCAL.as_slice()].concat());
            if started.code == 0 {
                until("the space as it was", || {
                    let now = node.space();
                    (now["files"] == 400 && now["state"] == "alone").then_some(())
                });
                assert_eq!(node.json(&["get", "document"])["value"]["text"], "kept", "{file}, byte {at}");
                assert_eq!(node.run(&["down"]).code, 0, "{file}, byte {at}");
            } else {
                let problem = object(&started.err);
                assert_eq!(problem["code"], "corrupt", "{file}, byte {at}: {problem}");
                assert!(problem["hint"].as_str().is_some_and(|hint| !hint.is_empty()), "{problem}");
                fs::write(node.home.join(file), &sound).unwrap();
            }
        }
    }
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 402, "the files, the document and `.cosync`");
}

#[test]
fn a_damaged_log_is_reported_and_salvaged_only_when_asked() {
    let lab = Lab::new();
    let node = lab.node("home");
    node.share(&lab.folder("notes", &[]), &[]);
    for n in 0..8 {
        node.json(&["put", &format!("document-{n}"), "{\"text\": \"kept\"}"]);
    }
    node.json(&["down"]);
    // Without its index, the whole log is read.
    fs::remove_file(node.home.join("store/index")).unwrap();
    let log = node.home.join("store/log-00000000");
    let mut bytes = fs::read(&log).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 0xff;
    fs::write(&log, &bytes).unwrap();
    for args in [&["up", "--no-lan"][..], &["up", "--detach", "--no-lan"]] {
        let problem = node.problem(args);
        assert_eq!((&problem["code"], &problem["exit_code"]), (&"corrupt".into(), &10.into()), "{problem}");
        assert!(problem["hint"].as_str().unwrap().contains("--salvage"), "{problem}");
    }
    assert_eq!(fs::read(&log).unwrap(), bytes);
    node.up(&["--salvage"]);
    assert_eq!(node.space()["name"], "notes");
    assert_eq!(node.run(&["get", "document-7"]).code, 0);
}

#[test]
fn an_invalid_bootstrap_address_is_refused() {
    let lab = Lab::new();
    let node = lab.node("home");
    let id = node.json(&["id"])["node"].as_str().unwrap().to_owned();
    for wrong in ["nobody@127.0.0.1:1", &id, &format!("{id}@127.0.0.1"), &format!("{id}@::1:4040")] {
        let problem = node.problem(&["up", "--no-lan", "--bootstrap", wrong]);
        assert_eq!(problem["exit_code"], 2, "{problem}");
    }
    let problem = node.problem(&["up", "--no-lan", "--bootstrap", &format!("{id}@host.invalid:1")]);
    assert_eq!(
        (&problem["exit_code"], message(&problem).contains("host.invalid")),
        (&6.into(), true),
        "{problem}"
    );
}
