//! A full disk: a small file system in memory, which only root can mount.

use std::fs;
use std::path::PathBuf;

use cs_proto::api::{Access, Reply, Request};
use cs_store::vault::{Vault, VaultError};
use cs_tests::real::{SmallDisk, fill, skipped, until};

use crate::lab::{LIMIT, Lab, become_equal};

const MIB: u64 = 1 << 20;

/// Returns `None` and reports that the test is skipped, if mounting is not allowed.
pub(crate) fn small_disk(path: PathBuf, mib: u64) -> Option<SmallDisk> {
    let disk = SmallDisk::new(path, mib).unwrap();
    if disk.is_none() {
        skipped("only root can mount the small disk that this test fills");
    }
    disk
}

#[test]
fn a_full_disk_is_reported_and_files_arrive_when_there_is_room() {
    let lab = Lab::new();
    let Some(mount) = small_disk(lab.path("small"), 16) else { return };
    let (from, to) = (lab.folder("from", &[("small.txt", "small")]), mount.path().join("to"));
    let filler = mount.fill("filler", 2 * MIB).unwrap();
    fill(&from.join("large.bin"), 4 * MIB, 2).unwrap();
    let (sharer, joiner) = (lab.setup("a").up().unwrap(), lab.setup("b").up().unwrap());
    let invited = sharer.share(&from, Access::Write).unwrap();
    joiner.join(&invited.invitation, &to).unwrap();
    let told = until(LIMIT, || {
        joiner
            .space()?
            .problems
            .into_iter()
            .find(|problem| problem.why.contains("disk") && problem.why.contains("space"))
    });
    assert!(told.is_some(), "{:?}", joiner.space());
    fs::remove_file(filler).unwrap();
    become_equal(&from, &to);
    assert!(
        until(LIMIT, || joiner.space().filter(|s| s.problems.is_empty())).is_some(),
        "{:?}",
        joiner.space()
    );
}

#[test]
fn a_node_with_a_full_state_disk_refuses_changes_and_loses_none() {
    let lab = Lab::new();
    let Some(mount) = small_disk(lab.path("small"), 24) else { return };
    let setup = cs_tests::real::Setup::new(mount.path().join("home"));
    let node = setup.up().unwrap();
    node.share(&lab.folder("folder", &[]), Access::Write).unwrap();
    let put = |number: u64| {
        let value = serde_json::json!({ "number": number, "text": "x".repeat(1000) });
        Request::Put { space: None, path: format!("documents/{number}"), value }
    };
    node.ask(&put(0)).unwrap();
    let filler = mount.fill("filler", 64 << 10).unwrap();
    let mut acknowledged = 0;
    let refused = (1..2000).find_map(|number| match node.ask(&put(number)) {
        Ok(_) => {
            acknowledged = number;
            None
        }
        Err(problem) => Some(problem),
    });
    let problem = refused.expect("the disk is full");
    assert_eq!(problem.code.exit_code(), 9, "{problem:?}");
    assert!(!problem.hint.is_empty());
    let get = Request::Get { space: None, path: "documents/0".to_owned() };
    for question in [Request::Status, get] {
        assert!(node.ask(&question).is_ok(), "questions need no room: {question:?}");
    }
    fs::remove_file(filler).unwrap();

    let again = until(LIMIT, || node.ask(&put(5000)).ok());
    assert!(again.is_some(), "room was made: {:?}", node.ask(&put(5000)));
    node.kill().unwrap();
    let node = setup.up().unwrap();
    for number in (0..=acknowledged).chain([5000]) {
        let get = Request::Get { space: None, path: format!("documents/{number}") };
        let reply = node.ask(&get);
        let Ok(Reply::Document { value, .. }) = reply else {
            panic!("{number} of {acknowledged}: {reply:?}")
        };
        assert_eq!(value["number"], number);
    }
}

#[test]
fn a_node_whose_state_is_on_a_full_disk_can_be_stopped() {
    let lab = Lab::new();
    let Some(mount) = small_disk(lab.path("small"), 24) else { return };
    let node = cs_tests::real::Setup::new(mount.path().join("home")).up().unwrap();
    node.share(&lab.folder("folder", &[]), Access::Write).unwrap();
    mount.fill("filler", 64 << 10).unwrap();
    let put = |number: u64| {
        let value = serde_json::json!({ "text": "x".repeat(1000) });
        Request::Put { space: None, path: format!("documents/{number}"), value }
    };
    assert!((0..2000).any(|number| node.ask(&put(number)).is_err()), "the disk is full");
    assert!(node.stop().unwrap().success());
}

#[test]
fn a_vault_with_more_room_than_its_disk_leaves_some_for_the_state() {
    let lab = Lab::new();
    let Some(disk) = small_disk(lab.path("small"), 20) else { return };
    let mut vault = Vault::open(disk.path().join("vault"), 1 << 30).unwrap();
    let filled = (0..=u8::MAX).try_for_each(|name| vault.put(&[name; 32], &vec![1; 100_000]));
    assert_eq!((filled, vault.used() >> 20), (Err(VaultError::DiskFull), 18));
    fill(&disk.path().join("state"), 1 << 20, 1).unwrap();
}
