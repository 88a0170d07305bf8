//! Faults that simulations found, as short scripts.

use crate::machines::GossipMachine;
use cs_folder::Vfs;
use cs_proto::api::{Access, ProblemCode, Request};
use cs_sim::laws::broken_laws;
use cs_sim::scene::{file, path, put, world_of};
use cs_sim::{Action, Means, Script, Step, Weather, World, run, run_with_plant};
use std::collections::BTreeSet;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(300);
const SECOND: Duration = Duration::from_secs(1);

fn steps(actions: &[(u64, Action)]) -> Vec<Step> {
    actions.iter().map(|(after_ms, action)| Step { after_ms: *after_ms, action: action.clone() }).collect()
}

/// The lower limit of a wait exceeded the upper one if the round trip to a neighbour was very long.
#[test]
#[cfg(feature = "long-tests")]
fn a_neighbour_slower_than_the_longest_wait_causes_no_panic() {
    for seed in 0..8 {
        assert_eq!(broken_laws::<GossipMachine>(seed, 120), BTreeSet::new());
    }
}

/// A new file that a revoked member wrote, and that the revocation did not accept, stayed in
/// folders that already had it.
#[test]
fn files_that_a_revocation_does_not_accept_are_removed_from_the_folder() {
    let (mut world, space) = world_of(30, &[Access::Write, Access::Write]);
    world.partition(|node| node == 0);
    put(&mut world, 1, "late", b"unknown to whoever revokes");
    // The silent device may be asked for the content first.
    world.run_for(40 * SECOND).unwrap();
    assert!(file(&world, 2, "late").is_some());
    let request = Request::Revoke { space: None, node: world.id(1).to_string() };
    world.ask(0, request).unwrap().unwrap();
    world.expel(&space, 1);
    world.run_for(5 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    assert_eq!((file(&world, 0, "late"), file(&world, 2, "late")), (None, None));
}

/// The same happened to the file of a new document.
#[test]
fn documents_that_a_revocation_does_not_accept_are_removed_from_the_folder() {
    let (mut world, space) = world_of(38, &[Access::Write, Access::Write]);
    world.partition(|node| node == 0);
    assert!(world.put_key(1, &space, "late.json", "unknown to whoever revokes"));
    world.run_for(40 * SECOND).unwrap();
    assert!(file(&world, 2, "late.json").is_some());
    let request = Request::Revoke { space: None, node: world.id(1).to_string() };
    world.ask(0, request).unwrap().unwrap();
    world.expel(&space, 1);
    world.converge(LIMIT).unwrap();
    assert_eq!([0, 1, 2].map(|node| file(&world, node, "late.json").is_some()), [false, true, false]);
}

/// A manager that did not know of a new member yet claimed to have revoked it.
#[test]
fn revoking_a_device_that_is_not_known_as_a_member_is_an_error() {
    let (mut world, _) = world_of(39, &[]);
    let stranger = world.add_machine();
    let request = Request::Revoke { space: None, node: world.id(stranger).to_string() };
    assert_eq!(world.ask(0, request).unwrap().unwrap_err().code, ProblemCode::NotFound);
}

/// A device that stayed connected after it was revoked kept all others in the state `syncing`.
#[test]
fn a_connected_revoked_device_does_not_keep_others_in_the_state_syncing() {
    let (mut world, space) = world_of(31, &[Access::Write, Access::Write]);
    let request = Request::Revoke { space: None, node: world.id(1).to_string() };
    world.ask(0, request).unwrap().unwrap();
    world.expel(&space, 1);
    put(&mut world, 0, "later", b"news");
    world.run_for(SECOND).unwrap();
    world.converge(LIMIT).unwrap();
}

/// A paused space, or a peer without rights, left unfinished work whose deadline was in the past.
/// So the node ran in a loop.
#[test]
fn a_paused_space_with_a_peer_that_differs_causes_no_loop() {
    let (mut world, space) = world_of(32, &[Access::Write]);
    world.ask(0, Request::Pause { space: None }).unwrap().unwrap();
    assert!(world.put_key(1, &space, "doc", "while paused"));
    assert!(world.put_key(0, &space, "doc", "here too"));
    world.run_for(60 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
}

/// The bootstrap node restarted with another address and an empty table, and announced itself only
/// after twenty minutes. It had also lost the addresses of devices that had just joined.
#[test]
#[cfg(feature = "long-tests")]
fn a_bootstrap_node_that_moved_is_found_again_within_minutes() {
    let join = |node| Action::Join { inviter: 0, node, space: 0, means: Means::Invitation };
    let script = Script {
        seed: 8,
        nodes: 5,
        steps: steps(&[
            (3_000, Action::Share { node: 0, space: 0 }),
            (254, join(1)),
            (386, join(2)),
            (185, join(3)),
            (176, join(4)),
            (13_000, Action::Kill { node: 4, down_ms: 26_250 }),
            (300, Action::Kill { node: 0, down_ms: 39_615 }),
            (15_600, Action::Move { node: 0, down_ms: 262 }),
        ]),
    };
    run(&script, LIMIT, false).unwrap();
}

/// Manager 4 revoked a member, and at the same time manager 2 revoked manager 4. Manager 2 then
/// could not open files that members had written in the epoch that manager 4 began.
#[test]
fn files_of_a_revoked_managers_epoch_open_for_the_other_manager() {
    let join = |node| Action::Join { inviter: 0, node, space: 0, means: Means::Invitation };
    let script = Script {
        seed: 30_058,
        nodes: 5,
        steps: steps(&[
            (3_000, Action::Share { node: 0, space: 0 }),
            (213, join(1)),
            (156, join(2)),
            (399, join(4)),
            (240, Action::Put { node: 3, space: 0, path: "doc1".into() }),
            (2_607, Action::Write { node: 2, space: 0, path: "f7".into(), len: 1972 }),
            (128, Action::Pause { node: 2, space: 0, paused: true }),
            (1_711, Action::Revoke { node: 4, space: 0, who: 1 }),
            (1_903, Action::Revoke { node: 2, space: 0, who: 4 }),
            (1_974, Action::Write { node: 0, space: 0, path: "f13".into(), len: 7 }),
        ]),
    };
    run(&script, LIMIT, false).unwrap();
}

/// The device reported that everything was up to date, although it had no other member left.
#[test]
fn a_device_that_revoked_all_others_reports_that_it_is_alone() {
    let script = Script {
        seed: 30_402,
        nodes: 5,
        steps: steps(&[
            (3_000, Action::Share { node: 0, space: 0 }),
            (152, Action::Join { inviter: 0, node: 2, space: 0, means: Means::Invitation }),
            (133, Action::Cut { from: 4, to: 4 }),
            (3_145, Action::Revoke { node: 0, space: 0, who: 2 }),
        ]),
    };
    run(&script, LIMIT, false).unwrap();
}

/// If several honest peers sent the same network configuration at once, all but the first were
/// blamed.
#[test]
fn the_same_network_configuration_from_several_peers_is_not_a_fault() {
    let mut world = World::new(33, 6, Weather::default());
    world.run_for(60 * SECOND).unwrap();
    for node in 1..6 {
        world.kill(node);
        world.start_after(node, SECOND);
        world.run_for(60 * SECOND).unwrap();
    }
    assert_eq!(world.faults(), 0);
}

/// Kills node 1 as soon as `seen` is true, before the node has recorded the files that it wrote.
/// Then node 0 makes `edit`, which node 1 gets before its folder is open again.
fn killed_while_placing(world: &mut World, seen: impl FnMut(&World) -> bool, edit: impl FnOnce(&mut World)) {
    let end = world.now() + LIMIT;
    assert!(world.run_until(end, seen).unwrap());
    world.kill(1);
    world.slow_opening(1, 5 * SECOND);
    edit(world);
    world.start_after(1, SECOND);
    world.run_for(2 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
}

/// After a kill, a node treated files that it had written itself as edits of its user. These won
/// against newer versions.
#[test]
fn files_placed_before_a_kill_do_not_count_as_edits() {
    let (mut world, _) = world_of(34, &[Access::Write]);
    put(&mut world, 0, "a/first", b"second");
    let is_placed = |world: &World| file(world, 1, "a/first").as_deref() == Some(b"second");
    killed_while_placing(&mut world, is_placed, |world| put(world, 0, "a/first", b"third"));
    for node in 0..2 {
        assert_eq!(file(&world, node, "a/first").as_deref(), Some(&b"third"[..]), "on node {node}");
        assert!(cs_sim::scene::conflicts(&mut world, node).is_empty());
    }
}

/// Directories and links that a node had written before it was killed came back on all devices,
/// although others had removed them meanwhile.
#[test]
fn files_placed_before_a_kill_and_removed_by_others_stay_removed() {
    for (seed, name) in [(35, "file"), (36, "dir"), (37, "link")] {
        let (mut world, _) = world_of(seed, &[Access::Write]);
        let at = path(name);
        world.edit(0, "/d", &[name], |vfs| match name {
            "file" => assert!(vfs.put(&at, b"new")),
            "dir" => vfs.make_dir(&at).unwrap(),
            _ => vfs.make_link(&at, b"a/first").unwrap(),
        });
        let holds = |world: &World, node| world.directory(node, "/d").unwrap().contents().contains_key(&at);
        killed_while_placing(
            &mut world,
            |world| holds(world, 1),
            |world| world.edit(0, "/d", &[name], |vfs| vfs.remove_all(&at)),
        );
        assert_eq!([0, 1].map(|node| holds(&world, node)), [false, false], "the {name} came back");
    }
}

#[test]
fn a_hook_that_waits_is_deleted_with_its_repository() {
    let script = r#"[1,2]
        [3000,{"Share":{"node":0,"space":0}}]
        [3000,{"Join":{"inviter":0,"node":1,"space":0,"means":"Invitation"}}]
        [3000,{"Commit":{"node":0,"space":0,"path":"r"}}]
        [3000,{"AddProgram":{"node":0,"space":0,"path":"r","is_hook":true}}]
        [5000,{"Delete":{"node":1,"space":0,"path":"r"}}]
        [0,"Rest"]"#;
    let check = |world: &mut World| {
        let hook = path("r/.git/hooks/pre-commit");
        assert_eq!(world.directory(0, "/s0").unwrap().get(&hook), None);
    };
    run_with_plant(&script.parse().unwrap(), LIMIT, false, check).unwrap();
}
