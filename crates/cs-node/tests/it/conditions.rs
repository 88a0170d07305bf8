//! All views of a node agree about what needs a person.

use std::fs;

use cs_proto::api::{Condition, ConditionKind, Finding, Level, Severity};

use crate::harness::{Lab, Node, until, until_file};

fn conditions(node: &Node) -> Vec<Condition> {
    serde_json::from_value(node.json(&["status"])["conditions"].take()).expect("a list of conditions")
}

/// Waits until a node has only this kind of condition, and compares each view with the list.
fn views_agree(node: &Node, kind: Option<ConditionKind>) {
    let is_only = |all: &Vec<Condition>| all.iter().map(|it| it.kind).eq(kind);
    let all = until(&format!("{kind:?}"), || Some(conditions(node)).filter(is_only));
    let needs_you = all.iter().any(Condition::needs_you);
    let status = node.run(&["status"]).out;
    assert_eq!(status.starts_with("Needs you"), needs_you, "{status}");

    let health = node.json(&["health"]);
    let indicator = health["indicators"].as_array().unwrap().iter().find(|it| it["name"] == "needs-you");
    assert_eq!(indicator.unwrap()["is_met"], !needs_you);

    let findings: Vec<Finding> =
        serde_json::from_value(node.json(&["doctor", "folder"])["findings"].take()).unwrap();
    let faults = all.iter().filter(|it| it.severity == Severity::Fault);
    assert_eq!(findings.iter().filter(|it| it.level == Level::Problem).count(), faults.clone().count());
    for fault in faults {
        assert!(node.run(&["safe"]).err.contains(&fault.text));
    }
    let logs = node.run(&["logs"]).out;
    for condition in &all {
        let is_it = |it: &Finding| it.finding.ends_with(&condition.text) && it.advice == condition.remedy;
        assert!(findings.iter().any(is_it), "{findings:?}");
        assert!(logs.contains(condition.kind.summary()), "{logs}");
        assert!(condition.path().is_none_or(|path| !logs.contains(path)), "{logs}");
    }
}

#[test]
fn the_views_agree_on_held_deletions_and_on_a_stopped_folder() {
    let lab = Lab::new();
    let [a, b] = ["a", "b"].map(|name| lab.node(name));
    let notes = lab.folder("notes", &[]);
    let copy = lab.path("copy");
    let names = Vec::from_iter((0..30).map(|number| number.to_string()));
    names.iter().for_each(|name| fs::write(notes.join(name), name).unwrap());
    b.join(&a.share(&notes, &[])["invitation"], &copy);
    names.iter().for_each(|name| until_file(&copy.join(name), name));

    names.iter().for_each(|name| fs::remove_file(copy.join(name)).unwrap());
    until("all are held", || (a.space()["held_deletions"] == 30).then_some(()));
    until("b knows that", || b.space()["devices"][0]["holds_deletions"].as_bool());
    let status = b.run(&["status"]).out;
    assert!(status.starts_with("Needs you: another device holds back"), "{status}");
    views_agree(&a, Some(ConditionKind::HeldDeletions));
    views_agree(&b, Some(ConditionKind::DeviceHoldsDeletions));

    a.json(&["deletions", "restore"]);
    names.iter().for_each(|name| until_file(&copy.join(name), name));
    views_agree(&a, None);
    views_agree(&b, None);
    assert!(b.run(&["logs"]).out.contains("no longer so: Another device holds back"));

    b.json(&["down"]);
    fs::rename(&copy, lab.path("unplugged")).unwrap();
    b.up(&[]);
    views_agree(&b, Some(ConditionKind::FolderFailed));
    views_agree(&a, Some(ConditionKind::DeviceTrouble));
}

#[test]
fn an_ignored_file_needs_nobody() {
    let lab = Lab::new();
    let [a, b] = ["a", "b"].map(|name| lab.node(name));
    let copy = lab.folder("copy", &[(".cosyncignore", "/.cosyncignore\nmain.o\n")]);
    b.join(&a.share(&lab.folder("code", &[("main.o", "built")]), &[])["invitation"], &copy);
    until("it is left out", || (b.space()["problems"][0]["path"] == "main.o").then_some(()));
    let status = b.run(&["status"]).out;
    assert!(!status.contains("Needs you") && status.contains("main.o"), "{status}");
    views_agree(&b, Some(ConditionKind::Ignored));
}
