//! Devices that were restored from a backup, and folders that join with old files: no content is
//! lost (NODE-16, NODE-17).

use crate::byzantine::warned;
use cs_folder::{RelPath, Vfs};
use cs_proto::api::{Access, Ours, Reply, Request};
use cs_sim::scene::{conflicts, file, path, put, world_of};
use cs_sim::{Action, Backup, Means, Script, Step, World, run};
use cs_store::MemDisk;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(300);
const SECOND: Duration = Duration::from_secs(1);

pub(crate) fn settled(world: &mut World) {
    world.run_for(SECOND).unwrap();
    world.converge(LIMIT).unwrap();
}

/// Restores the losing side of a conflict by choosing it.
fn choose(world: &mut World, node: usize, name: &str, keep: &str) {
    let request = Request::Resolve { space: None, path: name.into(), keep: keep.into() };
    world.ask(node, request).unwrap().unwrap();
    settled(world);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_state_directory_from_a_backup_undoes_no_edit() {
    let (mut world, _) = world_of(60, &[Access::Write, Access::Write]);
    put(&mut world, 1, "f", b"v1");
    settled(&mut world);
    let backup = world.back_up(1);
    put(&mut world, 1, "f", b"v2");
    put(&mut world, 1, "new", b"since the backup");
    settled(&mut world);
    put(&mut world, 0, "a/first", b"edited by others");
    settled(&mut world);
    world.set_back(1, &backup, false);
    world.start_after(1, SECOND);
    settled(&mut world);
    for node in 0..3 {
        assert_eq!(file(&world, node, "f").unwrap(), b"v2");
        assert_eq!(file(&world, node, "new").unwrap(), b"since the backup");
        assert_eq!(file(&world, node, "a/first").unwrap(), b"edited by others");
    }
    put(&mut world, 1, "f", b"v3");
    settled(&mut world);
    assert_eq!(file(&world, 2, "f").unwrap(), b"v3", "and it goes on writing");
    assert!(conflicts(&mut world, 0).is_empty());
}

#[test]
#[cfg(feature = "long-tests")]
fn a_state_directory_from_a_backup_undoes_no_return_to_an_earlier_content() {
    let (mut world, _) = world_of(61, &[Access::Write]);
    let backup = world.back_up(1);
    for content in [b"\0off", b"\0on."] {
        put(&mut world, 1, "f", content);
        settled(&mut world);
    }
    world.kill(1);
    world.run_for(SECOND).unwrap();
    put(&mut world, 1, "f", b"\0off");
    world.set_back(1, &backup, false);
    world.start_after(1, SECOND);
    settled(&mut world);
    assert_eq!(file(&world, 0, "f").unwrap(), b"\0off");
}

/// What became of the losing side of a conflict in the folder of a device, after its backup.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Loser {
    Kept,
    /// The device ran from an older backup in between, and gave the old version another number.
    KeptByAnOlderState,
    Removed,
}

#[test]
#[cfg(feature = "long-tests")]
fn a_state_directory_from_a_backup_decides_no_conflict() {
    // Node 2 has only the losing side. The file may have been edited after the winner was placed.
    let cases = [(0, None), (2, None), (0, Some(b"\0edit")), (2, Some(b"\0edit"))];
    let kinds = [Loser::Kept, Loser::KeptByAnOlderState, Loser::Removed];
    for (loser_is, (meets_first, edit)) in kinds.into_iter().flat_map(|kind| cases.map(|case| (kind, case))) {
        if loser_is == Loser::Removed && edit.is_some() {
            // Nothing on the disk shows then which version the user saw.
            continue;
        }
        let (mut world, _) = world_of(67, &[Access::Write, Access::Write]);
        let older = world.back_up(1);
        world.partition(|node| node == 0);
        for text in [b"\0first", b"\0again", b"\0loses"] {
            put(&mut world, 1, "f", text);
            world.run_for(30 * SECOND).unwrap();
        }
        let backup = world.back_up(1);
        if loser_is == Loser::KeptByAnOlderState {
            world.set_back(1, &older, false);
            world.start_after(1, SECOND);
            world.run_for(30 * SECOND).unwrap();
        }
        put(&mut world, 0, "f", b"\0wins");
        world.heal();
        world.partition(|node| node == 2);
        world.run_for(90 * SECOND).unwrap();
        assert_eq!([1, 2].map(|node| file(&world, node, "f").unwrap()), [&b"\0wins"[..], b"\0loses"]);
        world.set_back(1, &backup, false);
        if loser_is == Loser::Removed {
            let (vfs, kept) = (world.directory(1, "/d").unwrap(), path(".cosync/kept"));
            for (name, _) in vfs.list(Some(&kept)).unwrap() {
                vfs.remove_all(&RelPath::under(Some(&kept), &name).unwrap());
            }
        }
        edit.inspect(|edit| put(&mut world, 1, "f", *edit));
        world.heal();
        world.partition(|node| node == 1);
        world.start_after(1, SECOND);
        world.run_for(30 * SECOND).unwrap();
        world.heal();
        world.partition(|node| node == 2 - meets_first);
        world.run_for(90 * SECOND).unwrap();
        world.heal();
        settled(&mut world);
        let sides: Vec<_> = conflicts(&mut world, 0).into_iter().flat_map(|one| one.versions).collect();
        let loser = sides.iter().find(|side| side.what.contains("6 bytes"));
        let loser =
            loser.unwrap_or_else(|| panic!("{loser_is:?}, n{meets_first} first, {edit:?}: {sides:?}"));
        choose(&mut world, 1, "f", &loser.id);
        assert_eq!(file(&world, 0, "f").unwrap(), b"\0loses");
    }
}

#[test]
fn new_edits_of_a_restored_machine_conflict_with_those_that_it_lost() {
    let (mut world, _) = world_of(61, &[Access::Write]);
    put(&mut world, 1, "f", b"v1");
    settled(&mut world);
    let backup = world.back_up(1);
    put(&mut world, 1, "f", b"forgotten by its author");
    settled(&mut world);
    world.set_back(1, &backup, true);
    // The file is edited before the device meets any member.
    world.partition(|node| node == 0);
    world.start_after(1, SECOND);
    world.run_for(3 * SECOND).unwrap();
    put(&mut world, 1, "f", b"made after the restore");
    world.run_for(3 * SECOND).unwrap();
    let log = Request::Log { space: None, path: Some("f".into()), limit: 1 };
    let Some(Ok(Reply::Log { entries })) = world.ask_now(1, log) else { panic!("no log") };
    assert!(entries[0].is_draft, "the edit waits, and is shown");
    world.heal();
    settled(&mut world);
    let versions = &conflicts(&mut world, 0)[0].versions;
    assert_eq!(versions.len(), 2, "one key wrote both, and neither is frozen or overwritten");
    let other = versions[1].id.clone();
    assert_eq!(file(&world, 0, "f").unwrap(), b"made after the restore");
    choose(&mut world, 1, "f", &other);
    assert_eq!(file(&world, 1, "f").unwrap(), b"forgotten by its author");
}

#[test]
fn a_device_that_revokes_the_only_other_member_signs_its_waiting_edits() {
    let (mut world, _) = world_of(65, &[Access::Write]);
    world.kill(1);
    world.kill(0);
    world.start_after(0, SECOND);
    world.run_for(3 * SECOND).unwrap();
    put(&mut world, 0, "f", b"edited alone");
    world.run_for(3 * SECOND).unwrap();
    let is_draft = |world: &mut World| {
        let log = Request::Log { space: None, path: Some("f".into()), limit: 1 };
        let Some(Ok(Reply::Log { entries })) = world.ask_now(0, log) else { panic!("no log") };
        entries[0].is_draft
    };
    assert!(is_draft(&mut world));
    let lost = world.id(1).to_string();
    world.ask(0, Request::Revoke { space: None, node: lost }).unwrap().unwrap();
    world.run_for(5 * SECOND).unwrap();
    assert!(!is_draft(&mut world), "nobody is left to wait for");
}

#[test]
fn documents_keep_what_both_sides_added_after_a_restore() {
    let (mut world, space) = world_of(62, &[Access::Write]);
    assert!(world.put_key(1, &space, "doc", "before"));
    settled(&mut world);
    let backup = world.back_up(1);
    assert!(world.put_key(1, &space, "doc", "forgotten"));
    assert!(world.put_key(0, &space, "doc", "of-the-other"));
    settled(&mut world);
    world.partition(|node| node == 0);
    world.set_back(1, &backup, false);
    world.start_after(1, SECOND);
    world.run_for(3 * SECOND).unwrap();
    assert!(world.put_key(1, &space, "doc", "after"));
    world.heal();
    settled(&mut world);
    let get = Request::Get { space: None, path: "doc".into() };
    let Some(Ok(Reply::Document { value, .. })) = world.ask_now(0, get) else { panic!("no document") };
    let keys: Vec<&String> = value.as_object().unwrap().keys().collect();
    assert_eq!(keys, ["after", "before", "forgotten", "of-the-other"]);
}

/// The backup of the folder is older than the state directory, so the old files look like edits.
#[test]
fn an_old_copy_of_the_folder_undoes_no_edit() {
    let (mut world, space) = world_of(67, &[Access::Write]);
    put(&mut world, 1, "f", b"v1");
    assert!(world.put_key(1, &space, "doc", "before"));
    settled(&mut world);
    let folder = world.back_up(1);
    world.run_for(60 * SECOND).unwrap();
    put(&mut world, 0, "f", b"v2");
    assert!(world.put_key(0, &space, "doc", "after"));
    assert!(world.put_key(0, &space, "new", "key"));
    settled(&mut world);
    let state = world.back_up(1);
    world.set_back(1, &folder, true);
    world.set_back(1, &state, false);
    world.start_after(1, SECOND);
    world.run_for(10 * SECOND).unwrap();
    settled(&mut world);
    for node in 0..2 {
        assert_eq!(file(&world, node, "f").unwrap(), b"v2");
        for (path, keys) in [("doc", &["after", "before"][..]), ("new", &["key"])] {
            let get = Request::Get { space: None, path: path.into() };
            let Some(Ok(Reply::Document { value, .. })) = world.ask_now(node, get) else {
                panic!("no document")
            };
            assert_eq!(value.as_object().unwrap().keys().collect::<Vec<_>>(), keys, "n{node}: {path}");
            let shown: serde_json::Value =
                serde_json::from_slice(&file(&world, node, path).unwrap()).unwrap();
            assert_eq!(shown, value, "n{node}: {path}");
        }
    }
    assert!(conflicts(&mut world, 0).is_empty());
}

/// NODE-19: after the restore, the device meets a member that knows no more than the backup did. So
/// the device's log forks.
#[test]
#[cfg(feature = "long-tests")]
fn a_log_that_forked_after_a_restore_loses_neither_files_nor_changes_of_documents() {
    let (mut world, space) = world_of(66, &[Access::Write, Access::Write]);
    put(&mut world, 1, "f", b"v1");
    // Device 1 will make its first change of this document twice: before and after the restore.
    assert!(world.put_key(0, &space, "doc", "before"));
    settled(&mut world);
    let backup = world.back_up(1);
    world.partition(|node| node == 2);
    for key in ["forgotten", "forgotten-too"] {
        put(&mut world, 1, "f", key.as_bytes());
        assert!(world.put_key(1, &space, "doc", key));
        world.run_for(5 * SECOND).unwrap();
    }
    world.heal();
    world.partition(|node| node == 0);
    world.set_back(1, &backup, true);
    world.start_after(1, SECOND);
    world.run_for(20 * SECOND).unwrap();
    put(&mut world, 1, "f", b"after");
    for key in ["after", "after-too"] {
        assert!(world.put_key(1, &space, "doc", key));
        world.run_for(5 * SECOND).unwrap();
    }
    world.heal();
    for _ in 0..600 {
        world.run_for(SECOND / 10).unwrap();
        for node in 0..3 {
            assert_ne!(file(&world, node, "f").unwrap(), b"v1", "n{node} went back to an old version");
        }
    }
    settled(&mut world);
    for node in 0..3 {
        assert!(node == 1 || warned(&mut world, node, 1), "the log forked, or this shows nothing");
        let found = conflicts(&mut world, node);
        assert_eq!(found[0].versions.len(), 2, "n{node} has both sides of the file");
        let get = Request::Get { space: None, path: "doc".into() };
        let Some(Ok(Reply::Document { value, .. })) = world.ask_now(node, get) else { panic!("no document") };
        let keys: Vec<&String> = value.as_object().unwrap().keys().collect();
        assert_eq!(keys, ["after", "after-too", "before", "forgotten", "forgotten-too"], "n{node}");
    }
    // Versions that others replaced before any writer endorsed them can be restored by name, like
    // all others.
    let log = Request::Log { space: None, path: Some("f".into()), limit: 9 };
    let Some(Ok(Reply::Log { entries })) = world.ask_now(0, log) else { panic!("no log") };
    assert_eq!(entries.len(), 4);
    for version in entries.iter().rev() {
        let version = Some(version.id.clone());
        world.ask(0, Request::Restore { space: None, path: "f".into(), version }).unwrap().unwrap();
    }
    settled(&mut world);
    assert_eq!(file(&world, 0, "f").unwrap(), b"after");
    // NODE-28: from now on the device can write as usual, although no writer endorses it.
    world.partition(|node| node == 1);
    for text in ["goes on", "and on"] {
        put(&mut world, 1, "f", text.as_bytes());
        world.run_for(2 * SECOND).unwrap();
        assert_eq!(file(&world, 1, "f").unwrap(), text.as_bytes());
    }
    assert!(conflicts(&mut world, 1).is_empty(), "its edits replace what they were made on");
    world.heal();
    settled(&mut world);
    assert_eq!(file(&world, 0, "f").unwrap(), b"and on");
    assert!(conflicts(&mut world, 0).is_empty(), "its edits replace what they were made on");
    let who = Request::Who { space: None };
    let Some(Ok(Reply::Members { members })) = world.ask_now(0, who) else { panic!("no members") };
    assert_eq!(members.len(), 3, "the other key is not shown as a member");
    let id = world.id(1).to_string();
    let difference = Request::Difference { space: None, path: "f".into(), from: None, to: None };
    let Reply::Difference(difference) = world.ask(0, difference).unwrap().unwrap() else {
        panic!("no difference")
    };
    assert_eq!([&difference.from.author, &difference.to.author], [&id, &id]);
    world.partition(|node| node == 1);
    assert!(world.put_key(1, &space, "doc", "meanwhile"));
    world.ask(0, Request::Delete { space: None, paths: vec!["doc".into()] }).unwrap().unwrap();
    world.heal();
    settled(&mut world);
    let get = Request::Get { space: None, path: "doc".into() };
    let Some(Ok(Reply::Document { value, .. })) = world.ask_now(0, get) else { panic!("no document") };
    assert_eq!(value.as_object().unwrap().len(), 6, "an edit outlives a deletion whole: {value}");
    let list = Request::List { space: None, prefix: "doc".into() };
    let Some(Ok(Reply::Entries { entries })) = world.ask_now(0, list) else { panic!("no list") };
    assert_eq!(entries[0].author, id);
}

/// NODE-19: nobody can know which of two machines meant a deletion, so no writer endorses it.
#[test]
#[cfg(feature = "long-tests")]
fn a_file_that_both_sides_of_a_forked_log_deleted_comes_back() {
    let (mut world, _) = world_of(73, &[Access::Write, Access::Write]);
    put(&mut world, 0, "other", b"stays");
    put(&mut world, 1, "f", b"v1");
    settled(&mut world);
    let backup = world.back_up(1);
    let delete = || Request::Delete { space: None, paths: vec!["f".into()] };
    world.partition(|node| node == 2);
    world.ask(1, delete()).unwrap().unwrap();
    world.run_for(5 * SECOND).unwrap();
    world.heal();
    world.partition(|node| node == 0);
    world.set_back(1, &backup, true);
    world.start_after(1, SECOND);
    world.run_for(20 * SECOND).unwrap();
    world.ask(1, delete()).unwrap().unwrap();
    world.run_for(5 * SECOND).unwrap();
    world.heal();
    world.run_for(60 * SECOND).unwrap();
    settled(&mut world);
    for node in 0..3 {
        assert!(node == 1 || warned(&mut world, node, 1), "the log forked, or this shows nothing");
        assert_eq!(file(&world, node, "f").unwrap(), b"v1", "n{node}");
    }
}

/// The changes of a forked log count only once another writer has endorsed them. An edit that is
/// based on an earlier read must not remove these changes.
#[test]
#[cfg(feature = "long-tests")]
fn an_edit_removes_nothing_that_began_to_count_after_it_was_read() {
    let (mut world, space) = world_of(66, &[Access::Write, Access::Write]);
    assert!(world.put_key(0, &space, "doc", "before"));
    settled(&mut world);
    let backup = world.back_up(1);
    world.partition(|node| node == 2);
    assert!(world.put_key(1, &space, "doc", "forgotten"));
    world.run_for(5 * SECOND).unwrap();
    assert!(world.put_key(0, &space, "doc", "on-it"));
    world.run_for(5 * SECOND).unwrap();
    world.heal();
    world.partition(|node| node == 0);
    world.set_back(1, &backup, true);
    world.start_after(1, SECOND);
    world.run_for(20 * SECOND).unwrap();
    assert!(world.put_key(1, &space, "doc", "after"));
    world.run_for(5 * SECOND).unwrap();
    world.heal();
    let mut read = Vec::new();
    for number in 0..100 {
        world.run_for(SECOND / 10).unwrap();
        let ask = Request::Read { space: None, path: "doc".into() };
        for node in 0..3 {
            let Some(Ok(Reply::Version { value, at, .. })) = world.ask_now(node, ask.clone()) else {
                continue;
            };
            if !read.iter().any(|(_, known, _)| *known == at) {
                read.push((node, at, value));
            }
        }
        if number % 10 == 0 {
            let mut text: serde_json::Value =
                serde_json::from_slice(&file(&world, 0, "doc").unwrap()).unwrap();
            text[format!("edit-{number}")] = 1.into();
            put(&mut world, 0, "doc", format!("{text:#}\n").as_bytes());
        }
    }
    settled(&mut world);
    let count = read.len();
    for (number, (node, base, mut value)) in read.into_iter().enumerate() {
        let merge = |base, value| Request::Merge { space: None, path: "doc".into(), base, value };
        let Reply::Done { message } = world.ask(node, merge(base.clone(), value.clone())).unwrap().unwrap()
        else {
            panic!("not merged")
        };
        assert!(message.contains("has this value already"), "what was read is no edit: {message}");
        value[format!("merge-{number}")] = 1.into();
        world.ask(node, merge(base, value)).unwrap().unwrap();
    }
    world.run_for(60 * SECOND).unwrap();
    settled(&mut world);
    let get = Request::Get { space: None, path: "doc".into() };
    let Some(Ok(Reply::Document { value, .. })) = world.ask_now(0, get) else { panic!("no document") };
    let edits = (0..100).step_by(10).map(|number| format!("edit-{number}"));
    let merges = (0..count).map(|number| format!("merge-{number}"));
    let old = ["before", "forgotten", "on-it", "after"].map(str::to_owned);
    for key in edits.chain(merges).chain(old) {
        assert!(value.get(&key).is_some(), "{key} is gone: {value}");
    }
}

/// Returns a world whose third machine joins with an old copy of the folder.
fn joined_with_old_files(seed: u64, ours: Ours) -> World {
    let (mut world, _) = world_of(seed, &[Access::Write]);
    for bytes in [b"old", b"new"] {
        put(&mut world, 0, "same-as-before", bytes);
        put(&mut world, 0, "edited", bytes);
        settled(&mut world);
    }
    put(&mut world, 1, "deleted", b"gone");
    settled(&mut world);
    world.edit(0, "/d", &["deleted"], |vfs| vfs.remove_all(&path("deleted")));
    settled(&mut world);
    let joins = world.add_machine();
    world.run_for(3 * SECOND).unwrap();
    for (name, bytes) in [
        ("same-as-before", &b"old"[..]),
        ("edited", b"edited in the copy"),
        ("deleted", b"gone"),
        ("only-here", b"mine"),
    ] {
        put(&mut world, joins, name, bytes);
    }
    join_with(&mut world, joins, ours);
    world
}

pub(crate) fn join_with(world: &mut World, joins: usize, ours: Ours) {
    let invite = Request::Invite { space: None, access: Access::Write, expires_s: 60, history: None };
    let Reply::Invited(invited) = world.ask(0, invite).unwrap().unwrap() else { panic!("no invitation") };
    let join = Request::JoinWith {
        ticket: invited.invitation,
        folder: "/d".into(),
        limit_s: None,
        ours,
        only: Vec::new(),
        listed: false,
    };
    world.ask(joins, join).unwrap().unwrap();
}

#[test]
#[cfg(feature = "long-tests")]
fn an_old_copy_of_the_folder_is_brought_up_to_date_and_overwrites_nothing() {
    let mut world = joined_with_old_files(63, Ours::Keep);
    settled(&mut world);
    for node in 0..3 {
        assert_eq!(file(&world, node, "same-as-before").unwrap(), b"new");
        assert_eq!(file(&world, node, "edited").unwrap(), b"new", "the space keeps what it has");
        assert_eq!(file(&world, node, "deleted"), None, "an old copy brings nothing back");
        assert_eq!(file(&world, node, "only-here").unwrap(), b"mine");
    }
    let found = conflicts(&mut world, 1);
    assert_eq!(found.iter().map(|conflict| conflict.path.as_str()).collect::<Vec<_>>(), ["edited"]);
    let other = found[0].versions[1].id.clone();
    choose(&mut world, 0, "edited", &other);
    assert_eq!(file(&world, 1, "edited").unwrap(), b"edited in the copy");
}

#[test]
fn differences_are_reported_before_a_folder_joins() {
    let mut world = joined_with_old_files(64, Ours::Ask);
    world.run_for(5 * SECOND).unwrap();
    let Some(Ok(Reply::Comparison(comparison))) = world.ask_now(2, Request::Comparison { space: None })
    else {
        panic!("no answer")
    };
    assert!(comparison.is_complete);
    let counts = (comparison.equal, comparison.older, comparison.differ, comparison.only_here);
    assert_eq!(counts, (0, 2, 1, 1));
    assert_eq!(comparison.examples, ["edited"]);
    assert_eq!(file(&world, 2, "edited").unwrap(), b"edited in the copy");
    let settle = Request::SettleComparison { space: None, ours: Ours::Mine };
    world.ask(2, settle).unwrap().unwrap();
    settled(&mut world);
    assert_eq!(file(&world, 0, "edited").unwrap(), b"edited in the copy", "as the person chose");
    assert!(conflicts(&mut world, 0).is_empty());
}

#[test]
#[cfg(feature = "long-tests")]
fn a_folder_that_joins_shares_no_file_that_the_space_ignores() {
    // The folder has no ignore file, an old copy of the space's, or one of its own.
    for (seed, own) in [(65, None), (66, Some(&b"*.log\n"[..])), (67, Some(b"*.tmp\n"))] {
        for ours in [Ours::Keep, Ours::Ask] {
            let (mut world, _) = world_of(seed, &[Access::Write]);
            for rules in [&b"*.log\n"[..], b"*.log\n*.key\n"] {
                put(&mut world, 0, ".cosyncignore", rules);
                settled(&mut world);
            }
            let joins = world.add_machine();
            world.run_for(3 * SECOND).unwrap();
            own.into_iter().for_each(|rules| put(&mut world, joins, ".cosyncignore", rules));
            put(&mut world, joins, "secret.key", b"private");
            put(&mut world, joins, "only-here", b"mine");
            join_with(&mut world, joins, ours);
            world.run_for(5 * SECOND).unwrap();
            let settle = Request::SettleComparison { space: None, ours: Ours::Keep };
            world.ask(joins, settle).unwrap().unwrap();
            world.run_for(20 * SECOND).unwrap();
            assert_eq!(file(&world, 0, "only-here").unwrap(), b"mine");
            assert_eq!(file(&world, 0, "secret.key"), None, "{own:?}, {ours:?}");
            let list = Request::List { space: None, prefix: "secret.key".into() };
            let listed = world.ask_now(0, list);
            assert!(
                matches!(&listed, Some(Ok(Reply::Entries { entries })) if entries.is_empty()),
                "{listed:?}"
            );
            assert_eq!(file(&world, joins, "secret.key").unwrap(), b"private");
            assert_eq!(file(&world, 0, ".cosyncignore").unwrap(), b"*.log\n*.key\n");
        }
    }
}

#[test]
fn a_folder_that_joins_gets_the_ignore_files_of_all_directories_first() {
    let (mut world, _) = world_of(68, &[Access::Write]);
    for rules in ["a/.cosyncignore", "a/b/.cosyncignore", "c/.cosyncignore"] {
        put(&mut world, 0, rules, format!("# {rules}\n/secret\n").as_bytes());
    }
    settled(&mut world);
    let joins = world.add_machine();
    world.run_for(3 * SECOND).unwrap();
    let names = ["a/secret", "a/b/secret", "c/secret", "c/d/secret"];
    names.iter().for_each(|name| put(&mut world, joins, name, b"mine"));
    put(&mut world, joins, "a/.cosyncignore", b"# an own file\n");
    join_with(&mut world, joins, Ours::Keep);
    world.run_for(30 * SECOND).unwrap();
    let Some(Ok(Reply::Entries { entries })) =
        world.ask_now(0, Request::List { space: None, prefix: "".into() })
    else {
        panic!("no list")
    };
    let shared = entries.iter().map(|entry| entry.path.as_str()).filter(|path| path.ends_with("secret"));
    assert_eq!(shared.collect::<Vec<_>>(), ["c/d/secret"]);
}

/// NODE-19: nobody else can endorse what the only writer wrote before and after the restore.
#[test]
#[cfg(feature = "long-tests")]
fn a_forked_log_of_the_only_writer_loses_no_file() {
    let (mut world, _) = world_of(72, &[Access::Read, Access::Read]);
    put(&mut world, 0, "f", b"v1");
    settled(&mut world);
    let backup = world.back_up(0);
    world.partition(|node| node == 2);
    put(&mut world, 0, "f", b"forgotten");
    put(&mut world, 0, "new", b"forgotten");
    world.run_for(5 * SECOND).unwrap();
    world.heal();
    world.partition(|node| node == 1);
    world.set_back(0, &backup, false);
    world.start_after(0, SECOND);
    world.run_for(20 * SECOND).unwrap();
    put(&mut world, 0, "f", b"after");
    put(&mut world, 0, "new", b"after");
    world.run_for(20 * SECOND).unwrap();
    world.heal();
    world.run_for(60 * SECOND).unwrap();
    settled(&mut world);
    for node in 0..3 {
        assert!(node == 0 || warned(&mut world, node, 0), "the log forked, or this shows nothing");
        for name in ["f", "new"] {
            assert_eq!(file(&world, node, name).unwrap(), b"after", "n{node}: {name}");
        }
        assert_eq!(conflicts(&mut world, node).len(), 2, "n{node} has both sides");
    }
}

/// After a restore, the base version of the edited file is unknown. So keys that the file lacks do
/// not count as removed.
#[test]
fn a_state_directory_from_a_backup_removes_nothing_from_a_document() {
    let (mut world, space) = world_of(68, &[Access::Write]);
    assert!(world.put_key(1, &space, "doc", "first"));
    assert!(world.put_key(1, &space, "doc", "second"));
    settled(&mut world);
    let state = world.back_up(1);
    world.run_for(120 * SECOND).unwrap();
    put(&mut world, 1, "f", b"the folder is newer than the backup");
    assert!(world.put_key(0, &space, "doc", "of-the-other"));
    settled(&mut world);
    world.set_back(1, &state, false);
    put(&mut world, 1, "doc", br#"{"first": 1, "made-offline": true}"#);
    world.start_after(1, SECOND);
    world.run_for(10 * SECOND).unwrap();
    settled(&mut world);
    for node in 0..2 {
        let shown: serde_json::Value = serde_json::from_slice(&file(&world, node, "doc").unwrap()).unwrap();
        let keys: Vec<&String> = shown.as_object().unwrap().keys().collect();
        assert_eq!(keys, ["first", "made-offline", "of-the-other", "second"], "n{node}");
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn an_old_version_can_be_restored_after_all_devices_forgot_it() {
    old_version_outlives_its_operation(|world, node, backup, _| world.set_back(node, backup, false));
    // The index of the folder still knows the version.
    old_version_outlives_its_operation(|world, node, _, store| {
        world.kill(node);
        world.put_back(node, store.clone());
        world.forgive(node);
    });
}

fn old_version_outlives_its_operation(set_back: impl Fn(&mut World, usize, &Backup, &MemDisk)) {
    let (mut world, _) = world_of(69, &[Access::Write]);
    settled(&mut world);
    let backups = [0, 1].map(|node| (world.back_up(node), world.disk(node).crash(0)));
    put(&mut world, 0, "f", b"v1");
    settled(&mut world);
    put(&mut world, 1, "f", b"v2");
    settled(&mut world);
    let log = |world: &mut World| {
        let log = Request::Log { space: None, path: Some("f".into()), limit: 10 };
        let Some(Ok(Reply::Log { entries })) = world.ask_now(0, log) else { panic!("no log") };
        entries.into_iter().map(|entry| entry.id).collect::<Vec<_>>()
    };
    let first = log(&mut world).pop().expect("two versions");
    for (node, (backup, store)) in backups.iter().enumerate() {
        set_back(&mut world, node, backup, store);
        world.start_after(node, SECOND);
    }
    // No other device knows that version any more, so this test cannot use `converge`.
    world.run_for(60 * SECOND).unwrap();
    assert!(log(&mut world).contains(&first), "only the folder still has it");
    let restore = Request::Restore { space: None, path: "f".into(), version: Some(first) };
    world.ask(0, restore).unwrap().unwrap();
    world.run_for(10 * SECOND).unwrap();
    assert_eq!(file(&world, 1, "f").unwrap(), b"v1");
}

#[test]
#[cfg(feature = "long-tests")]
fn a_fork_of_many_files_loses_none() {
    let (mut world, _) = world_of(75, &[Access::Write, Access::Write]);
    let names: Vec<String> = (0..600).map(|n| format!("f{n}")).collect();
    let paths: Vec<&str> = names.iter().map(String::as_str).collect();
    let backup = world.back_up(0);
    for (away, text) in [(2, "forgotten"), (1, "after")] {
        world.heal();
        world.partition(|node| node == away);
        world.set_back(0, &backup, false);
        world.start_after(0, SECOND);
        world.run_for(20 * SECOND).unwrap();
        world.edit(0, "/d", &paths, |vfs| {
            paths.iter().for_each(|name| _ = vfs.put(&path(name), text.as_bytes()))
        });
        world.run_for(20 * SECOND).unwrap();
    }
    world.heal();
    world.run_for(60 * SECOND).unwrap();
    settled(&mut world);
    for node in 0..3 {
        assert_eq!(conflicts(&mut world, node).len(), names.len(), "n{node} has both sides");
    }
}

/// The founder is alone in its backup, so it learns from the other member that it has a past.
#[test]
#[cfg(feature = "long-tests")]
fn a_founder_that_gets_only_a_part_of_its_statements_back_signs_no_new_one() {
    for kill_after_ms in (4_800..5_800).step_by(100) {
        let steps = [
            (3_000, Action::Share { node: 0, space: 0 }),
            (300, Action::Join { inviter: 0, node: 1, space: 0, means: Means::Invitation }),
            (5_000, Action::BackUp { node: 0 }),
            (4_709, Action::Write { node: 0, space: 0, path: "f2".into(), len: 112 }),
            (99, Action::Kill { node: 1, down_ms: 7_715 }),
            (3_051, Action::SetBack { node: 0, age: 0, is_whole: false, down_ms: 747 }),
            (kill_after_ms, Action::Write { node: 1, space: 0, path: "d0/f0".into(), len: 112 }),
            (58, Action::Kill { node: 1, down_ms: 940 }),
            (3_755, Action::Kill { node: 1, down_ms: 621 }),
        ];
        let steps = steps.map(|(after_ms, action)| Step { after_ms, action }).to_vec();
        let outcome = run(&Script { seed: 331, nodes: 2, steps }, LIMIT, false);
        assert!(outcome.is_ok(), "killed after {kill_after_ms} ms: {outcome:?}");
    }
}
