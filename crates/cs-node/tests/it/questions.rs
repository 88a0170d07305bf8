//! The questions that commands ask in a terminal, which `script` provides.

use std::fs;
use std::process::Command;

use crate::harness::{Done, LOCAL, Lab, Node, skipped, until, until_file};

/// Returns a lab whose user has a systemd that agrees to everything. `None` without `script`.
fn lab() -> Option<Lab> {
    if !Command::new("script").arg("--version").output().is_ok_and(|done| done.status.success()) {
        skipped("`script` of util-linux is not installed");
        return None;
    }
    let lab = Lab::new();
    for tool in ["systemctl", "loginctl"] {
        std::os::unix::fs::symlink("/bin/true", lab.folder("tools", &[]).join(tool)).unwrap();
    }
    Some(lab)
}

/// Runs a command in a terminal, in the directory of the lab, and types the answers.
fn typed(lab: &Lab, node: &Node, line: &str, answers: &str) -> Done {
    let mut shell = Command::new("sh");
    shell.args(["-c", r#"printf %s "$0" | script -qec "$1" /dev/null"#, answers]);
    shell.arg(format!("'{}' {line}", env!("CARGO_BIN_EXE_cosync"))).current_dir(lab.path(""));
    shell
        .env("PATH", format!("{}:/usr/bin:/bin", lab.path("tools").display()))
        .env("COSYNC_HOME", &node.home);
    Done::run(shell.env("HOME", lab.folder("user", &[])).env_remove("XDG_CONFIG_HOME"))
}

fn join(inviter: &Node, rest: &str) -> String {
    format!("join {} {rest} --detach {}", inviter.json(&["invite"])["invitation"], LOCAL.join(" "))
}

#[test]
fn a_join_sends_the_files_of_a_directory_only_if_the_person_chooses_that() {
    let Some(lab) = lab() else { return };
    let [a, b, c] = ["a", "b", "c"].map(|name| lab.node(name));
    a.share(&lab.folder("recipes", &[("soup", "hot"), ("cake", "sweet")]), &[]);
    lab.folder("mine/tax", &[("2025", "private")]);
    let line = join(&a, "mine --only soup --listed");
    for answers in ["y\nc\n", "\x04"] {
        let done = typed(&lab, &b, &line, answers);
        assert!(done.code == 2 && done.out.contains("1 file (7 B)") && done.out.contains("tax/"), "{done:?}");
    }
    assert_eq!(typed(&lab, &b, &line, "\nn\n").code, 0);
    until_file(&lab.path("mine/recipes/soup"), "hot");
    fs::write(lab.path("mine/recipes/soup"), "cold").unwrap();
    until_file(&lab.path("recipes/soup"), "cold");
    assert!(!lab.path("recipes/tax").exists() && !lab.path("mine/recipes/cake").exists());

    lab.folder("more", &[("bread", "fresh")]);
    assert_eq!(typed(&lab, &c, &join(&a, "more"), "s\nn\n").code, 0);
    until_file(&lab.path("recipes/bread"), "fresh");
}

#[test]
fn accept_recover_and_move_ask_about_files_too() {
    let Some(lab) = lab() else { return };
    let [a, b, c] = ["a", "b", "c"].map(|name| lab.node(name));
    b.join(&a.share(&lab.folder("notes", &[("x", "1")]), &[])["invitation"], &lab.path("copy"));
    until_file(&lab.path("copy/x"), "1");
    let mine = lab.folder("mine", &[("diary", "private")]);

    let keeper = lab.node("keeper");
    keeper.up(&[]);
    keeper.json(&["keep", a.json(&["invite", "--keeper"])["invitation"].as_str().unwrap(), "--room", "1GB"]);
    until("the keeper connects", || a.json(&["status"])["peers"].get(1).map(drop));
    let made = typed(&lab, &a, "device recovery-key", "abc\n\n").out;
    assert!(made.contains("That is not the key"), "{made}");
    let key = made.split_whitespace().find(|word| word.starts_with("cosync-recovery:")).unwrap();
    until("the backup", || (a.run(&["safe", "--backup"]).code == 0).then_some(()));
    let done = typed(&lab, &c, &format!("recover {key} mine --detach {}", LOCAL.join(" ")), "\n");
    assert!(done.code == 0 && done.out.contains("diary"), "{done:?}");
    until_file(&mine.join("notes/x"), "1");

    fs::rename(lab.path("copy"), lab.path("away")).unwrap();
    assert!(typed(&lab, &b, "move mine", "\n").out.contains("Nothing was sent"));

    a.share(&lab.folder("photos", &[("cat", "2")]), &["--with", b.json(&["id"])["node"].as_str().unwrap()]);
    until("the offer", || b.json(&["status"])["offers"].get(0).map(drop));
    assert_eq!(typed(&lab, &b, "accept photos mine", "\n").code, 0);
    until_file(&mine.join("photos/cat"), "2");
    assert!(!mine.join(".cosync").exists());
}

#[test]
fn share_asks_whose_the_device_is_and_the_first_one_offers_the_start_with_the_machine() {
    let Some(lab) = lab() else { return };
    for (name, answers, access, starts) in [("a", "y\n\n", "manage", true), ("b", "\nn\n", "write", false)] {
        let node = lab.node(name);
        node.up(&[]);
        let share = |dir: &str| format!("share {:?}", lab.folder(&format!("{name}-{dir}"), &[]));
        let newest = || node.json(&["invitations"])["invitations"][0]["access"].clone();
        assert_eq!(typed(&lab, &node, &share("first"), answers).code, 0);
        assert_eq!(newest(), access);
        assert_eq!(typed(&lab, &node, "status", "").out.contains("service install"), !starts);
        typed(&lab, &node, "invite", "yes\n");
        assert_eq!(newest(), "manage");
        for line in ["invite --keeper", "invite --uses 3", "invite --json", &(share("second") + " --write")] {
            let done = typed(&lab, &node, line, "");
            assert!(done.code == 0 && !done.out.contains('?'), "{done:?}");
        }
    }
}

#[test]
fn a_join_asks_whether_the_inviter_is_ones_own_and_later_folders_ask_nothing() {
    let Some(lab) = lab() else { return };
    let [a, b] = ["a", "b"].map(|name| lab.node(name));
    let invited = a.share(&lab.folder("notes", &[("x", "1")]), &["--own"]);
    // Like a home directory, `.` has the state. And the join runs in the foreground until the service takes over.
    let done = typed(&lab, &b, &format!("join {} . {}", invited["invitation"], LOCAL.join(" ")), "y\ny\n");
    assert!(done.code == 0 && done.out.contains("cosync runs now"), "{done:?}");
    assert!(b.json(&["device", "list"])["devices"].get(1).is_some(), "{done:?}");
    until_file(&lab.path("notes-2/x"), "1");
    let done = typed(&lab, &a, &format!("share {:?}", lab.folder("photos", &[])), "");
    assert!(done.out.contains("gets the offer") && !done.out.contains('?'), "{done:?}");
}
