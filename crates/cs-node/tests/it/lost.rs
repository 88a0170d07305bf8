//! Commands that end the access of a lost device (NODE-80).

use crate::harness::{Done, Lab, Node, until};

fn id(node: &Node) -> String {
    node.json(&["status"])["node"].as_str().unwrap().to_owned()
}

fn has_member(node: &Node, space: &str, member: &str) -> bool {
    let who = node.json(&["who", "-s", space]);
    who["members"].as_array().unwrap().iter().any(|it| it["node"] == member)
}

#[test]
fn revoke_names_those_that_a_device_admitted_and_ends_them_on_request() {
    let lab = Lab::new();
    let [owner, lost, second, third] = ["owner", "lost", "second", "third"].map(|name| lab.node(name));
    lost.join(&owner.share(&lab.folder("all", &[("x", "1")]), &["--manage"])["invitation"], &lab.path("1"));
    second.join(&lost.json(&["invite", "--manage"])["invitation"], &lab.path("2"));
    third.join(&second.json(&["invite"])["invitation"], &lab.path("3"));
    let keeper = lab.node("keeper");
    keeper.up(&[]);
    keeper.json(&[
        "keep",
        lost.json(&["invite", "--keeper"])["invitation"].as_str().unwrap(),
        "--room",
        "1GB",
    ]);
    let [lost, second, third, keeper] = [&lost, &second, &third, &keeper].map(id);
    until("the owner knows all", || {
        [&third, &keeper].iter().all(|it| has_member(&owner, "all", it)).then_some(())
    });

    let said = owner.run(&["revoke", &lost, "--yes"]).out;
    for admitted in [&second, &third, &keeper] {
        assert!(said.contains(&admitted[..10]) && has_member(&owner, "all", admitted), "{said}");
    }
    owner.json(&["revoke", &lost, "--admitted"]);
    assert_eq!([&lost, &second, &third].map(|it| has_member(&owner, "all", it)), [false; 3]);
    assert!(has_member(&owner, "all", &keeper), "the backup stays");
    assert_eq!(owner.problem(&["revoke", &id(&owner), "--admitted"])["exit_code"], 2);
}

#[test]
fn device_remove_ends_the_access_in_all_spaces_or_says_what_remains() {
    let lab = Lab::new();
    let (owner, lost) = (lab.node("owner"), lab.node("lost"));
    for name in ["one", "two"] {
        let invited = owner.share(&lab.folder(name, &[("x", "1")]), &[]);
        lost.join(&invited["invitation"], &lab.path(&format!("copy-{name}")));
    }
    owner.join(&lost.share(&lab.folder("theirs", &[]), &[])["invitation"], &lab.path("copy"));
    let (consent, lost) = (lost.json(&["device", "consent", &id(&owner)]), id(&lost));
    let add = || owner.json(&["device", "add", &lost, consent["consent"].as_str().unwrap()]);
    let access = || ["one", "two", "theirs"].map(|space| has_member(&owner, space, &lost));

    add();
    let said = owner.json(&["device", "remove", &lost]);
    assert!(
        said["message"].as_str().unwrap().contains("still has access to `one`, `theirs`, `two`"),
        "{said}"
    );
    assert_eq!(access(), [true; 3]);

    add();
    let done = owner.run(&["device", "remove", &lost, "--revoke"]);
    assert!(done.out.contains("`theirs`, which this device does not manage") && done.code != 0, "{done:?}");
    assert_eq!(access(), [false, false, true]);
}

#[test]
fn revoke_covers_all_folders_unless_one_is_meant_and_then_names_the_others() {
    let lab = Lab::new();
    let (owner, other) = (lab.node("owner"), lab.node("other"));
    let spaces = ["one", "two", "three"];
    for name in spaces {
        other.join(
            &owner.share(&lab.folder(name, &[]), &[])["invitation"],
            &lab.path(&format!("copy-{name}")),
        );
    }
    let other = id(&other);
    let said = Done::run(owner.command(&["revoke", &other]).current_dir(lab.path("one"))).out;
    assert!(said.contains("still has `three`, `two`"), "{said}");
    assert_eq!(spaces.map(|space| has_member(&owner, space, &other)), [false, true, true]);
    owner.json(&["revoke", &other]);
    assert_eq!(spaces.map(|space| has_member(&owner, space, &other)), [false; 3]);
}
