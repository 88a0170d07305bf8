//! Real managers whose state directory is restored from a backup (NODE-43).

use std::fs;
use std::path::Path;
use std::process::Command;

use cs_proto::api::{Access, Problem, Reply, Request};
use cs_tests::real::{Node, Setup, SmallDisk, skipped, until};

use crate::lab::{LIMIT, Lab, Pair};

/// Copies the files that are newer or older than those in `to`, as `rsync` does.
fn copy_changed(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        let time = |file: &Path| fs::metadata(file).and_then(|file| file.modified()).ok();
        if from.is_dir() {
            copy_changed(&from, &to);
        } else if from.is_file() && time(&from) != time(&to) {
            assert!(Command::new("cp").arg("-p").args([from, to]).status().unwrap().success());
        }
    }
}

fn invite(node: &Node) -> Result<Reply, Problem> {
    node.ask(&Request::Invite { space: None, access: Access::Write, expires_s: 60, history: None })
}

fn set_policy(node: &Node, value: &str) -> Result<Reply, Problem> {
    node.ask(&Request::SetPolicy { space: None, name: "redundancy".into(), value: value.into(), path: None })
}

fn is_told_to_wait(answer: Result<Reply, Problem>) -> bool {
    answer.is_err_and(|problem| problem.hint.contains("cosync device take-over"))
}

#[test]
fn a_restored_manager_signs_no_statement_until_it_has_met_a_member() {
    let lab = Lab::new();
    let Pair { setups, nodes: [a, b], .. } = Pair::in_sync(&lab, &[("x", "old")]);
    copy_changed(setups[0].home(), &lab.path("backup"));
    set_policy(&a, "2+1").unwrap();
    let policies = |node: &Node| node.ask(&Request::Policies { space: None }).unwrap();
    until(LIMIT, || (policies(&a) == policies(&b)).then_some(())).unwrap();
    let other = b.status().unwrap().node;
    b.ask(&Request::Pause { space: None }).unwrap();
    a.stop().unwrap();
    copy_changed(&lab.path("backup"), setups[0].home());

    // The second start must remember what the first one found.
    setups[0].up().unwrap().stop().unwrap();
    let a = setups[0].up().unwrap();
    assert!(is_told_to_wait(invite(&a)));
    assert!(is_told_to_wait(set_policy(&a, "3+1")));
    assert!(is_told_to_wait(a.ask(&Request::Revoke { space: None, node: other })));
    assert!(is_told_to_wait(a.ask(&Request::RecoveryKey)));
    assert!(a.space().unwrap().problems.iter().any(|it| it.why.contains("restored or copied")));

    b.ask(&Request::Resume { space: None }).unwrap();
    until(LIMIT, || set_policy(&a, "3+1").ok()).unwrap();
    until(LIMIT, || (policies(&a) == policies(&b)).then_some(())).unwrap();
    invite(&a).unwrap();
    assert_eq!(a.space().unwrap().problems, []);
}

#[test]
fn a_manager_revokes_its_only_other_device_after_a_restart_or_after_it_takes_over() {
    for (is_killed, is_restored) in [(false, false), (true, false), (false, true)] {
        let lab = Lab::new();
        let Pair { setups, nodes: [a, b], .. } = Pair::in_sync(&lab, &[("x", "old")]);
        let revoke = Request::Revoke { space: None, node: b.status().unwrap().node };
        b.stop().unwrap();
        if is_killed { a.kill() } else { a.stop().map(drop) }.unwrap();
        // A start that fails after it has opened the store is no restore either.
        let socket = setups[0].home().join("api.sock");
        let _ = fs::remove_file(&socket);
        fs::create_dir(&socket).unwrap();
        assert!(setups[0].up().is_err());
        fs::remove_dir(&socket).unwrap();
        if is_restored {
            fs::rename(setups[0].home(), lab.path("backup")).unwrap();
            copy_changed(&lab.path("backup"), setups[0].home());
        }
        let a = setups[0].up().unwrap();
        if is_restored {
            assert!(is_told_to_wait(a.ask(&revoke)));
            assert!(setups[0].client(&["device", "take-over"]).status().unwrap().success());
        }
        a.ask(&revoke).unwrap();
    }
}

fn run(command: &mut Command) {
    assert!(command.status().unwrap().success(), "{command:?}");
}

/// Returns a running manager whose only other device is off.
fn manager_alone(lab: &Lab, setup: &Setup) -> Node {
    let (a, b) = (setup.up().unwrap(), lab.setup("b").up().unwrap());
    let invited = a.share(&lab.folder("one", &[]), Access::Write).unwrap();
    b.join(&invited.invitation, &lab.folder("two", &[])).unwrap();
    b.stop().unwrap();
    a
}

#[test]
fn new_permissions_are_no_restore_and_a_backup_of_the_same_run_is_one() {
    let lab = Lab::new();
    let setup = lab.setup("a");
    manager_alone(&lab, &setup).stop().unwrap();
    run(Command::new("chown").arg("-R").arg("--reference").args([setup.home(); 2]));
    run(Command::new("chmod").args(["-R", "u+w"]).arg(setup.home()));
    let a = setup.up().unwrap();
    invite(&a).unwrap();

    copy_changed(setup.home(), &lab.path("backup"));
    set_policy(&a, "2+1").unwrap();
    a.kill().unwrap();
    copy_changed(&lab.path("backup"), setup.home());
    assert!(is_told_to_wait(invite(&setup.up().unwrap())));
}

#[test]
fn a_btrfs_snapshot_that_was_rolled_back_is_a_restore() {
    let lab = Lab::new();
    let Some(disk) = SmallDisk::btrfs(lab.path("btrfs")).unwrap() else {
        return skipped("needs root, btrfs-progs and a kernel with Btrfs");
    };
    let [live, snapshot, later] = ["live", "snapshot", "later"].map(|name| disk.path().join(name));
    run(Command::new("btrfs").args(["-q", "subvolume", "create"]).arg(&live));
    let setup = lab.setup("btrfs/live/a");
    manager_alone(&lab, &setup).stop().unwrap();
    run(Command::new("btrfs").args(["-q", "subvolume", "snapshot"]).args([&live, &snapshot]));
    let a = setup.up().unwrap();
    set_policy(&a, "2+1").unwrap();
    a.stop().unwrap();
    fs::rename(&live, later).and_then(|()| fs::rename(snapshot, &live)).unwrap();
    assert!(is_told_to_wait(invite(&setup.up().unwrap())));
}
