//! Devices that are restored from backups again and again: their edits count, and managers stay
//! managers (NODE-19, NODE-28).

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use cs_folder::Vfs;
use cs_proto::api::{Access, Reply, Request};
use cs_sim::scene::{conflicts, file, invite, join, path, put, world_of};
use cs_sim::{Chance, World};

use crate::set_back::settled;
use crate::succession::{follow, succeed};

const SECOND: Duration = Duration::from_secs(1);

/// Lets `node` act twice from the same backup. Each time another one of the three devices is away,
/// so that it does not learn what it did before. Then the other two meet, while `node` is down.
fn twice(world: &mut World, node: usize, mut act: impl FnMut(&mut World, &str)) {
    let backup = world.back_up(node);
    for (away, branch) in [((node + 1) % 3, "forgotten"), ((node + 2) % 3, "after")] {
        world.kill(node);
        world.heal();
        world.partition(|other| other == away);
        world.set_back(node, &backup, true);
        world.start_after(node, SECOND);
        world.run_for(20 * SECOND).unwrap();
        act(world, branch);
        world.run_for(20 * SECOND).unwrap();
    }
    world.kill(node);
    world.heal();
    world.run_for(90 * SECOND).unwrap();
}

fn come_back(world: &mut World, node: usize) {
    world.start_after(node, SECOND);
    world.run_for(90 * SECOND).unwrap();
}

/// Lets a manager invite two devices from the same backup. Both `act`, and then stay away.
fn fork_statements(world: &mut World, node: usize, mut act: impl FnMut(&mut World, usize, &str)) {
    let mut newcomers = vec![world.add_machine(), world.add_machine()];
    twice(world, node, |world, branch| {
        let (newcomer, invited) = (newcomers.remove(0), invite(world, node, Access::Write));
        world.ask(newcomer, join(invited.invitation)).unwrap().unwrap();
        world.run_for(10 * SECOND).unwrap();
        act(world, newcomer, branch);
        world.run_for(10 * SECOND).unwrap();
        world.kill(newcomer);
    });
    come_back(world, node);
}

fn seeds() -> Range<u64> {
    0..std::env::var("COSYNC_SEEDS").map_or(2, |count| count.parse().unwrap())
}

fn keys_of(world: &mut World, node: usize, name: &str) -> Vec<String> {
    let get = Request::Get { space: None, path: name.into() };
    let Some(Ok(Reply::Document { value, .. })) = world.ask_now(node, get) else { panic!("no document") };
    value.as_object().unwrap().keys().cloned().collect()
}

fn notices(world: &mut World, node: usize) -> String {
    world.spaces(node).remove(0).problems.into_iter().map(|problem| problem.why).collect()
}

fn only_here(world: &mut World, node: usize) -> Vec<String> {
    let safe = Request::Safe { space: None, path: None };
    let Some(Ok(Reply::Safe(safety))) = world.ask_now(node, safe) else { panic!("no answer") };
    safety.examples
}

#[test]
#[cfg(feature = "long-tests")]
fn managers_that_are_restored_while_they_admit_spare_keys_stay_managers() {
    let (mut world, space) = world_of(6, &[Access::Manage, Access::Manage]);
    let mut written = Vec::new();
    for node in 0..3 {
        // The first round forks its operations. In the others it needs spare keys.
        for round in 0..3 {
            twice(&mut world, node, |world, branch| {
                let key = format!("n{node}, round {round}, {branch}");
                assert!(world.put_key(node, &space, "doc", &key));
                put(world, node, "f", format!("\0{key}").as_bytes());
                written.push(key);
            });
        }
        come_back(&mut world, node);
    }
    settled(&mut world);
    written.sort();
    for node in 0..3 {
        assert_eq!(keys_of(&mut world, node, "doc"), written, "n{node}");
        put(&mut world, node, "f", &[0, node as u8]);
        let newcomer = world.add_machine();
        world.run_for(3 * SECOND).unwrap();
        let invited = invite(&mut world, node, Access::Read);
        world.ask(newcomer, join(invited.invitation)).unwrap().expect("it is still a manager");
        settled(&mut world);
        assert_eq!(file(&world, newcomer, "f").unwrap(), [0, node as u8]);
    }
}

/// Three devices edit, change sides and are restored at random. Each of the two sides has a reader
/// that is never restored. So every edit stays on some disk, and must count in the end.
#[test]
#[cfg(feature = "long-tests")]
fn no_edit_is_lost_while_restored_devices_change_sides() {
    for seed in seeds() {
        // The creator is one of three managers, or the only one.
        let (access, managers) = if seed % 2 == 0 { (Access::Manage, 3) } else { (Access::Write, 1) };
        let (mut world, space) = world_of(seed, &[access, access, Access::Read, Access::Read]);
        let mut chance = Chance::new(seed, "restores");
        assert!(world.put_key(0, &space, "doc", "first"));
        settled(&mut world);
        let (mut backups, mut written) = ([0, 1, 2].map(|node| vec![world.back_up(node)]), Vec::new());
        for step in 0..40 {
            let (node, key) = (chance.index(3), format!("step {step:02}"));
            let left = [chance.one_in(2), chance.one_in(2), chance.one_in(2), true, false];
            world.heal();
            world.partition(|node| left[node]);
            if chance.one_in(2) {
                world.set_back(node, &backups[node][chance.index(backups[node].len())], chance.one_in(2));
                world.start_after(node, SECOND);
            }
            // Long enough for the devices of each side to find each other.
            world.run_for(100 * SECOND).unwrap();
            backups[node].push(world.back_up(node));
            assert!(world.put_key(node, &space, "doc", &key), "seed {seed}, {key}");
            put(&mut world, node, &key, b"made");
            put(&mut world, node, "f", format!("\0{key}").as_bytes());
            written.push(key);
            world.run_for(5 * SECOND).unwrap();
        }
        world.heal();
        world.run_for(180 * SECOND).unwrap();
        for node in 0..5 {
            assert_eq!(keys_of(&mut world, node, "doc")[1..], written, "seed {seed}, n{node}");
            let lost: Vec<_> = written.iter().filter(|name| file(&world, node, name).is_none()).collect();
            assert!(lost.is_empty(), "seed {seed}, n{node}: {lost:?}");
            assert_eq!(file(&world, node, "f").unwrap(), b"\0step 39", "seed {seed}, n{node}");
            assert_eq!(notices(&mut world, node), "", "seed {seed}, n{node}");
        }
        (0..managers).for_each(|node| drop(invite(&mut world, node, Access::Read)));
        settled(&mut world);
    }
}

/// The device that a manager invited after its backup loses its rights when the manager forks its
/// statements. What it wrote must not leave the folders with it.
#[test]
#[cfg(feature = "long-tests")]
fn content_stays_when_a_fork_takes_the_rights_of_its_author() {
    let (mut world, space) = world_of(7, &[Access::Manage, Access::Manage]);
    fork_statements(&mut world, 1, |world, newcomer, branch| {
        put(world, newcomer, branch, b"of a newcomer");
        assert!(world.put_key(newcomer, &space, "doc", branch));
    });
    for node in 0..3 {
        for name in ["after", "forgotten"] {
            assert_eq!(file(&world, node, name).as_deref(), Some(&b"of a newcomer"[..]), "n{node}: {name}");
        }
        assert_eq!(keys_of(&mut world, node, "doc"), ["after", "forgotten"], "n{node}");
    }
    // It was away when the fork was found. Another manager invites it again.
    come_back(&mut world, 3);
    assert!(notices(&mut world, 3).contains("restored from a backup"), "{:?}", world.spaces(3));
    let invited = invite(&mut world, 0, Access::Write);
    world.ask(3, join(invited.invitation)).unwrap().unwrap();
    world.run_for(20 * SECOND).unwrap();
    put(&mut world, 3, "forgotten", b"it is back");
    world.run_for(20 * SECOND).unwrap();
    assert_eq!(file(&world, 2, "forgotten").unwrap(), b"it is back");
}

#[test]
#[cfg(feature = "long-tests")]
fn edits_that_nobody_can_endorse_are_named_until_a_manager_is_back() {
    let mut world = world_of(9, &[Access::Read, Access::Read]).0;
    twice(&mut world, 0, |world, branch| put(world, 0, "f", branch.as_bytes()));
    for node in [1, 2] {
        let said = notices(&mut world, node);
        assert!(said.contains("do not count: f."), "n{node}: {said}");
        assert_eq!(only_here(&mut world, node), ["f"]);
    }
    come_back(&mut world, 0);
    for node in 0..3 {
        assert_eq!(notices(&mut world, node), "");
        assert_eq!(file(&world, node, "f").unwrap(), b"after");
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_space_whose_managers_all_forked_says_so_and_its_way_out_works() {
    let (mut world, _) = world_of(8, &[Access::Manage, Access::Manage]);
    for node in 0..3 {
        assert_eq!(notices(&mut world, 1), "");
        fork_statements(&mut world, node, |_, _, _| ());
    }
    put(&mut world, 1, "f", b"after");
    world.run_for(30 * SECOND).unwrap();
    for node in 0..3 {
        let said = notices(&mut world, node);
        assert!(said.contains("`cosync succeed`"), "n{node}: {said}");
    }
    assert_eq!(only_here(&mut world, 1), ["f"]);

    let code = succeed(&mut world, 1, &[]);
    [0, 2].into_iter().for_each(|node| follow(&mut world, node, &code));
    world.run_for(30 * SECOND).unwrap();
    assert_eq!([0, 1, 2].map(|node| notices(&mut world, node)), [""; 3]);
    assert_eq!(file(&world, 0, "f").unwrap(), b"after");
}

/// Devices edit a few files, and are often restored. The test notes each content that reaches a
/// reader, and each that a user overwrites or deletes. A content that no user removed must end up in
/// the folder or in a conflict. The test tells contents apart by their sizes.
#[test]
#[cfg(feature = "long-tests")]
fn restored_devices_replace_no_version_that_their_user_did_not() {
    const NAMES: [&str; 4] = ["f", "g", "h", "i"];
    for seed in seeds() {
        let accesses = [Access::Manage, Access::Write, Access::Read, Access::Read];
        let (mut world, mut chance) = (world_of(seed, &accesses).0, Chance::new(seed, "restores"));
        let mut backups = [0, 1, 2].map(|node| vec![world.back_up(node)]);
        let (mut shared, mut replaced) = (BTreeSet::new(), BTreeSet::new());
        for size in 1..100 {
            let (node, name) = (chance.index(3), NAMES[chance.index(4)]);
            if chance.one_in(4) {
                let left = [chance.one_in(2), chance.one_in(2), chance.one_in(2), true, false];
                world.heal();
                world.partition(|node| left[node]);
            }
            if chance.one_in(3) {
                let recent = &backups[node][backups[node].len().saturating_sub(4)..];
                world.set_back(node, &recent[chance.index(recent.len())], chance.one_in(3));
                world.start_after(node, SECOND);
            }
            world.run_for(chance.span(15 * SECOND)).unwrap();
            if chance.one_in(2) {
                backups[node].push(world.back_up(node));
            }
            replaced.extend(file(&world, node, name).map(|old| old.len()));
            if chance.one_in(6) {
                world.edit(node, "/d", &[name], |vfs| _ = vfs.remove_file(&path(name)));
            } else {
                // Two files are texts of one line, which cannot be merged.
                put(&mut world, node, name, &vec![if name < "h" { 0 } else { b'a' }; size]);
            }
            world.run_for(chance.span(3 * SECOND)).unwrap();
            for (reader, name) in [3, 4].into_iter().flat_map(|reader| NAMES.map(|name| (reader, name))) {
                shared.extend(file(&world, reader, name).map(|bytes| (bytes.len(), name)));
            }
        }
        world.heal();
        world.run_for(240 * SECOND).unwrap();
        let sides: Vec<_> = conflicts(&mut world, 3).into_iter().flat_map(|one| one.versions).collect();
        let is_left = |size: usize, name: &str| {
            file(&world, 3, name).is_some_and(|bytes| bytes.len() == size)
                || sides.iter().any(|side| side.what.contains(&format!(" {size} byte")))
        };
        shared.retain(|(size, name)| !replaced.contains(size) && !is_left(*size, name));
        assert!(shared.is_empty(), "seed {seed}: {shared:?}");
    }
}
