//! `cosync revoke` of the creator, `cosync follow` and `cosync keep --hold` (NODE-72, NODE-77).

use std::fs;

use crate::harness::{LOCAL, Lab, until, until_file};

#[test]
fn revoking_the_creator_asks_and_another_device_follows_by_the_code() {
    let lab = Lab::new();
    let [lost, owner, other] = ["lost", "owner", "other"].map(|name| lab.node(name));
    let invited = lost.share(&lab.folder("notes", &[("x", "1")]), &["--manage"]);
    owner.join(&invited["invitation"], &lab.path("1"));
    until_file(&lab.path("1/x"), "1");
    other.join(&owner.json(&["invite"])["invitation"], &lab.path("2"));
    until_file(&lab.path("2/x"), "1");
    let id = lost.json(&["status"])["node"].as_str().unwrap().to_owned();
    lost.json(&["down"]);
    until("the owner has all", || (owner.space()["state"] == "up-to-date").then_some(()));

    let asked = owner.problem(&["revoke", &id]);
    assert!(asked["message"].as_str().unwrap().contains("created") && asked["exit_code"] == 2, "{asked}");
    assert_eq!(other.problem(&["follow", "--yes"])["exit_code"], 3);
    let said = owner.run(&["revoke", &id, "--yes"]).out;
    let code = said.lines().find_map(|line| line.trim().strip_prefix("cosync follow ")).expect(&said);
    until("the other is asked", || other.run(&["follow"]).out.contains(code).then_some(()));
    assert_eq!(other.problem(&["follow", "aaaa-aaaa-aaaa-aaaa"])["exit_code"], 3);
    assert_eq!(other.json(&["follow", &code.to_uppercase()])["successors"][0]["state"], "followed");
    fs::write(lab.path("1/y"), "2").unwrap();
    until_file(&lab.path("2/y"), "2");
}

#[test]
fn a_lost_device_with_several_folders_takes_one_command_and_one_code() {
    let lab = Lab::new();
    let [lost, owner, other] = ["lost", "owner", "other"].map(|name| lab.node(name));
    for (name, nodes) in
        [("a", &[&owner][..]), ("b", &[&owner]), ("c", &[&owner, &other]), ("d", &[&owner, &other])]
    {
        lost.share(&lab.folder(name, &[("x", "1")]), &[]);
        for (at, node) in nodes.iter().enumerate() {
            node.join(&lost.json(&["invite", "-s", name])["invitation"], &lab.path(&format!("{name}{at}")));
            until_file(&lab.path(&format!("{name}{at}/x")), "1");
        }
        until("the owner has all", || {
            (owner.json(&["status", "-s", name])["spaces"][0]["in_sync_with"] == nodes.len()).then_some(())
        });
    }
    let id = lost.json(&["status"])["node"].as_str().unwrap().to_owned();
    lost.json(&["down"]);
    owner.json(&["succeed", "-s", "a", "--without", &id, "--yes"]);
    assert_eq!(owner.problem(&["succeed", "--all-spaces", "--without", &id])["exit_code"], 2);
    let status = owner.run(&["status"]).out;
    assert!(status.contains("still has access to `b`, `c`, `d`"), "{status}");

    let said = owner.run(&["succeed", "--all-spaces", "--without", &id, "--yes"]).out;
    let code = said.lines().find_map(|line| line.trim().strip_prefix("cosync follow ")).expect(&said);
    until("the other is asked", || other.json(&["follow"])["successors"].get(1).map(drop));
    other.json(&["follow", code]);
    for name in ["c", "d"] {
        fs::write(lab.path(&format!("{name}0/y")), "2").unwrap();
        until_file(&lab.path(&format!("{name}1/y")), "2");
    }
    assert!(!owner.run(&["status"]).out.contains("still has access"));
    assert!(!owner.run(&["doctor"]).out.contains("Not connected"));
}

#[test]
fn purge_reports_the_hold_of_a_keeper() {
    let lab = Lab::new();
    let (device, keeper) = (lab.node("device"), lab.node("keeper"));
    device.share(&lab.folder("notes", &[("x", "1")]), &[]);
    assert!(device.run(&["invite", "--keeper"]).out.contains("--hold 14d"));
    let invited = device.json(&["invite", "--keeper"]);
    let keep = |hold| {
        [
            &["keep", invited["invitation"].as_str().unwrap(), "--room", "1GB", "--no-wait", "--hold", hold],
            &LOCAL[..],
        ]
        .concat()
    };
    assert_eq!(keeper.run(&keep("2y")).code, 2);
    keeper.json(&keep("14d"));
    device.json(&["device", "recovery-key"]);
    until("the keeper has all", || (device.run(&["safe"]).code == 0).then_some(()));
    assert!(keeper.run(&["safe"]).out.starts_with("This machine is a keeper. It stores"));
    let said = device.run(&["purge", "x", "--yes"]).out;
    assert!(said.contains("14 days"), "{said}");
}
