//! A planted fault for the checks that no stored script breaks.

use std::time::Duration;

use cs_sim::scene::path;
use cs_sim::{Breach, Violation, World, run_with_plant};

const PAIR: &str = r#"[1,2]
[3000,{"Share":{"node":0,"space":0}}]
[3000,{"Join":{"node":1,"space":0,"inviter":0,"means":"Invitation"}}]
[3000,"Rest"]
"#;

fn breach(steps: &str, plant: fn(&mut World)) -> Breach {
    let script = format!("{PAIR}{steps}").parse().unwrap();
    match run_with_plant(&script, Duration::from_secs(60), false, plant) {
        Err(Violation::Promise(breach, _)) => breach,
        other => panic!("{other:?}"),
    }
}

fn put(world: &mut World, node: usize, name: &str, bytes: &[u8]) {
    world.edit(node, "/s0", &[name], |vfs| assert!(vfs.put(&path(name), bytes)));
}

#[test]
fn content_that_nobody_wrote_is_found() {
    assert_eq!(breach("", |world| put(world, 0, "f", b"\0")), Breach::Invented);
}

#[test]
fn a_deletion_on_which_all_devices_agree_is_found() {
    let steps = r#"[0,{"Write":{"node":0,"space":0,"path":"f","len":9}}]"#;
    assert_eq!(
        breach(steps, |world| world.edit(0, "/s0", &["f"], |vfs| vfs.remove_all(&path("f")))),
        Breach::Missing
    );
}

#[test]
fn a_branch_without_its_commit_is_found() {
    let steps = r#"[0,{"Commit":{"node":0,"space":0,"path":"r"}}]"#;
    assert_eq!(breach(steps, |world| put(world, 0, "r/.git/refs/heads/main", b"99")), Breach::GroupTorn);
}

#[test]
fn a_hook_that_nobody_has_allowed_is_found() {
    let steps = r#"[0,{"Commit":{"node":0,"space":0,"path":"r"}}]
        [0,{"AddProgram":{"node":0,"space":0,"path":"r","is_hook":true}}]"#;
    let plant = |world: &mut World| {
        let hook = "r/.git/hooks/pre-commit";
        let bytes = world.directory(0, "/s0").and_then(|vfs| vfs.get(&path(hook))).unwrap();
        put(world, 1, hook, &bytes);
    };
    assert_eq!(breach(steps, plant), Breach::ProgramRuns);
}

#[test]
fn a_conflict_without_two_editors_is_found() {
    let plant = |world: &mut World| (0..2).for_each(|node| put(world, node, "f", &[255, 1 + node as u8]));
    assert_eq!(breach("", plant), Breach::FalseAlarm);
}

#[test]
fn a_new_file_on_a_revoked_device_is_found() {
    let steps = r#"[0,{"Revoke":{"node":0,"space":0,"who":1}}]
        [9000,{"Write":{"node":0,"space":0,"path":"f","len":9}}]"#;
    let plant = |world: &mut World| {
        let bytes = world.directory(0, "/s0").and_then(|vfs| vfs.get(&path("f"))).unwrap();
        put(world, 1, "f", &bytes);
    };
    assert_eq!(breach(steps, plant), Breach::RevokedGotMore);
}
