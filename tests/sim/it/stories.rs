//! Fixed scenarios with a few nodes.

use cs_engine::Event;
use cs_proto::api::{Access, DhtAsk, PathProblem, ProblemCode, Reply, Request};
use cs_sim::scene::{conflicts, file, invite, join, path, put, share, world_of};
use cs_sim::{Weather, World};
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(300);
const SECOND: Duration = Duration::from_secs(1);

/// NODE-2, NODE-3, NODE-6.
#[test]
fn two_nodes_hold_the_same_folder_after_one_invitation() {
    let (mut world, _) = world_of(1, &[Access::Write]);
    assert_eq!(file(&world, 1, "a/first").unwrap(), b"hello");
    put(&mut world, 1, "large", &vec![7; 3_000_000]);
    world.run_for(SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    assert_eq!(file(&world, 0, "large").unwrap().len(), 3_000_000);
}

#[test]
fn overwritten_and_deleted_files_are_restored_on_all_devices() {
    let (mut world, _) = world_of(35, &[Access::Write]);
    let restore = |world: &mut World, node, path: &str, version: Option<String>| {
        let answer = world.ask(node, Request::Restore { space: None, path: path.into(), version }).unwrap();
        world.converge(LIMIT).unwrap();
        answer.map_err(|problem| problem.code)
    };
    put(&mut world, 1, "a/first", b"hello, again");
    world.run_for(SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    restore(&mut world, 0, "a/first", None).unwrap();
    assert_eq!(file(&world, 1, "a/first").unwrap(), b"hello", "what it was before the last edit");

    world.edit(1, "/d", &["a/first"], |vfs| vfs.remove_all(&path("a/first")));
    world.run_for(SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    assert_eq!(file(&world, 0, "a/first"), None);
    let log = Request::Log { space: None, path: Some("a/first".into()), limit: 10 };
    let Some(Ok(Reply::Log { entries })) = world.ask_now(0, log) else { panic!("no log") };
    restore(&mut world, 1, "a/first", Some(entries[2].id.clone())).unwrap();
    assert_eq!(file(&world, 0, "a/first").unwrap(), b"hello, again", "a version that the log lists");
    world.edit(0, "/d", &["a"], |vfs| vfs.remove_all(&path("a")));
    world.run_for(SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    restore(&mut world, 1, "a", None).unwrap();
    assert_eq!(
        file(&world, 0, "a/first").unwrap(),
        b"hello, again",
        "a directory comes back with what was in it"
    );

    for value in [serde_json::json!({ "one": 1 }), serde_json::json!({ "one": 1, "two": 2 })] {
        world.ask(0, Request::Put { space: None, path: "doc".into(), value }).unwrap().unwrap();
    }
    world.converge(LIMIT).unwrap();
    restore(&mut world, 1, "doc", None).unwrap();
    let get = Request::Get { space: None, path: "doc".into() };
    let Some(Ok(Reply::Document { value, .. })) = world.ask_now(0, get) else { panic!("no document") };
    assert_eq!(value.as_object().unwrap().keys().collect::<Vec<_>>(), ["one"]);
    assert_eq!(restore(&mut world, 0, "never", None), Err(ProblemCode::NotFound));
    assert_eq!(restore(&mut world, 0, "a/first", Some("zzz".into())), Err(ProblemCode::NotFound));
}

#[test]
fn a_change_is_seen_by_the_other_within_two_seconds() {
    let (mut world, _) = world_of(2, &[Access::Write]);
    // The delay of an edit does not include the time before the other device joined.
    let Some(Ok(Reply::Health(health))) = world.ask_now(0, Request::Health) else { panic!("no answer") };
    assert!(health.indicators[0].value.is_none_or(|ms| ms < 2_000), "{:?}", health.indicators[0]);
    put(&mut world, 0, "note", b"new");
    let end = world.now() + 2 * SECOND;
    assert!(world.run_until(end, |world| file(world, 1, "note").is_some()).unwrap());
}

#[test]
fn a_decision_does_not_replace_versions_that_the_user_has_not_seen() {
    let (mut world, _) = world_of(48, &[Access::Write, Access::Write]);
    put(&mut world, 0, "f", b"before");
    world.run_for(Duration::from_secs(5)).unwrap();
    world.partition(|node| node == 0);
    put(&mut world, 0, "f", b"first");
    world.heal();
    world.partition(|node| node == 1);
    put(&mut world, 1, "f", b"second");
    put(&mut world, 2, "f", b"third");
    world.run_for(Duration::from_secs(5)).unwrap();
    world.heal();
    world.converge(Duration::from_secs(300)).unwrap();
    let mut seen: Vec<String> =
        conflicts(&mut world, 0)[0].versions.iter().map(|version| version.id.clone()).collect();
    let unseen = seen.pop().expect("a conflict has versions");
    let (path, keep) = ("f".to_owned(), seen[0].clone());
    world.ask(0, Request::Decide { space: None, path, keep, seen }).unwrap().unwrap();
    let left = conflicts(&mut world, 0);
    assert_eq!(left[0].versions.len(), 2);
    assert!(left[0].versions.iter().any(|version| version.id == unseen));
}

#[test]
fn a_concurrent_edit_is_a_conflict_on_both_sides_until_somebody_resolves_it() {
    let (mut world, _) = world_of(3, &[Access::Write]);
    world.partition(|node| node == 0);
    put(&mut world, 0, "a/first", b"mine");
    put(&mut world, 1, "a/first", b"theirs");
    world.run_for(2 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    for node in 0..2 {
        let found = conflicts(&mut world, node);
        assert_eq!(found.len(), 1);
        assert_eq!((found[0].path.as_str(), found[0].versions.len()), ("a/first", 2));
    }
    let resolve = Request::Resolve { space: None, path: "a/first".into(), keep: "mine".into() };
    world.ask(0, resolve).unwrap().unwrap();
    world.converge(LIMIT).unwrap();
    for node in 0..2 {
        assert!(conflicts(&mut world, node).is_empty());
        assert_eq!(file(&world, node, "a/first").unwrap(), b"mine");
    }
}

/// NODE-8.
#[test]
fn offline_edits_of_both_sides_reach_both_sides() {
    let (mut world, space) = world_of(4, &[Access::Write]);
    world.partition(|node| node == 0);
    for node in 0..2 {
        put(&mut world, node, &format!("by{node}"), format!("n{node}").as_bytes());
        assert!(world.put_key(node, &space, "doc", &format!("key{node}")));
    }
    world.run_for(120 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    for node in 0..2 {
        assert_eq!(file(&world, node, "by0").unwrap(), b"n0");
        assert_eq!(file(&world, node, "by1").unwrap(), b"n1");
    }
}

#[test]
fn a_deleted_directory_stays_while_files_of_others_are_in_it() {
    let (mut world, _) = world_of(37, &[Access::Write]);
    put(&mut world, 0, "dir/old", b"old");
    world.run_for(10 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    world.partition(|node| node == 0);
    world.edit(0, "/d", &["dir"], |vfs| vfs.remove_all(&path("dir")));
    put(&mut world, 1, "dir/new", b"new");
    world.run_for(10 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    let here = |world: &World, node| world.directory(node, "/d").unwrap().contents();
    for node in 0..2 {
        assert!(
            here(&world, node).contains_key(&path("dir/new"))
                && !here(&world, node).contains_key(&path("dir/old"))
        );
    }
    world.edit(0, "/d", &["dir/new"], |vfs| vfs.remove_all(&path("dir/new")));
    world.run_for(10 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    assert_eq!([0, 1].map(|node| here(&world, node).contains_key(&path("dir"))), [false; 2]);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_killed_transfer_continues_without_sending_everything_again() {
    let (mut world, _) = world_of(5, &[Access::Write]);
    let size = 24 << 20;
    let bytes = cs_sim::Chance::new(5, "large").noise(size);
    put(&mut world, 0, "large", &bytes);
    let mut received = 0;
    while received < size as u64 / 2 {
        world.run_for(SECOND / 10).unwrap();
        received = world.spaces(1)[0].bytes_received;
    }
    world.kill(1);
    world.start_after(1, SECOND);
    world.run_for(2 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    assert_eq!(file(&world, 1, "large").unwrap(), bytes);
    let again = received + world.spaces(1)[0].bytes_received - size as u64;
    assert!(again < 9 << 20, "{again} bytes came twice: more than were on their way");
}

#[test]
fn edits_of_a_reader_reach_no_other_device() {
    let (mut world, _) = world_of(6, &[Access::Read, Access::Write]);
    world.forbid(1, b"written by a reader");
    put(&mut world, 1, "secret", b"written by a reader");
    put(&mut world, 2, "welcome", b"written by a writer");
    world.run_for(20 * SECOND).unwrap();
    world.check_authorised().unwrap();
    assert_eq!(file(&world, 1, "welcome").unwrap(), b"written by a writer");
    assert_eq!(world.spaces(1)[0].access, "read");
}

#[test]
fn a_change_by_a_reader_is_replaced_by_the_next_version_or_reverted() {
    let (mut world, _) = world_of(41, &[Access::Read]);
    put(&mut world, 0, "other", b"hello");
    world.run_for(2 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    put(&mut world, 1, "a/first", b"slip");
    world.edit(1, "/d", &["other"], |vfs| vfs.remove_all(&path("other")));
    world.run_for(40 * SECOND).unwrap();
    assert_eq!((file(&world, 1, "a/first").unwrap(), file(&world, 1, "other")), (b"slip".to_vec(), None));
    assert_eq!(world.spaces(1)[0].problems.len(), 2, "both are shown for as long as they last");

    put(&mut world, 0, "a/first", b"newer");
    let end = world.now() + 5 * SECOND;
    assert!(world.run_until(end, |world| file(world, 1, "a/first").unwrap_or_default() == b"newer").unwrap());
    world.run_for(SECOND).unwrap();
    let told = |problem: &PathProblem| problem.path == "a/first" && problem.why.contains("old versions");
    assert!(world.spaces(1)[0].problems.iter().any(told), "where the reader's text is now");
    world.ask(1, Request::Revert { space: None, path: "a/first".into() }).unwrap().unwrap();
    // An empty path stands for the whole folder.
    let revert = Request::Revert { space: None, path: String::new() };
    world.ask(1, revert.clone()).unwrap().unwrap();
    let end = world.now() + 5 * SECOND;
    assert!(world.run_until(end, |world| file(world, 1, "other").unwrap_or_default() == b"hello").unwrap());
    assert_eq!(world.spaces(1)[0].problems, []);
    assert_eq!(world.ask(1, revert).unwrap().map_err(|problem| problem.code), Err(ProblemCode::NotFound));
    world.converge(LIMIT).unwrap();
}

/// NODE-3.
#[test]
fn a_revoked_device_reads_nothing_new() {
    let (mut world, space) = world_of(7, &[Access::Write, Access::Write]);
    let revoked = world.id(1).to_string();
    let request = Request::Revoke { space: None, node: revoked };
    world.ask(0, request).unwrap().unwrap();
    world.expel(&space, 1);
    world.run_for(5 * SECOND).unwrap();
    put(&mut world, 0, "later", b"not for the revoked");
    put(&mut world, 2, "later2", b"nor this");
    world.run_for(60 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    assert_eq!(file(&world, 2, "later").unwrap(), b"not for the revoked");
    assert_eq!((file(&world, 1, "later"), file(&world, 1, "later2")), (None, None));
    let request = Request::Log { space: None, path: None, limit: 1_000 };
    let Some(Ok(Reply::Log { entries })) = world.ask_now(1, request) else { panic!("no log") };
    assert!(entries.iter().all(|entry| !entry.path.starts_with("later")));
}

#[test]
fn edits_after_a_revocation_reach_no_other_device() {
    let (mut world, space) = world_of(8, &[Access::Write, Access::Write]);
    world.partition(|node| node == 1);
    let request = Request::Revoke { space: None, node: world.id(1).to_string() };
    world.ask(0, request).unwrap().unwrap();
    world.expel(&space, 1);
    world.forbid(1, b"after the revocation");
    put(&mut world, 1, "late", b"after the revocation");
    world.run_for(40 * SECOND).unwrap();
    world.heal();
    world.run_for(120 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    assert_eq!(file(&world, 2, "late"), None);
}

#[test]
fn many_deletions_by_another_device_wait_for_a_person() {
    let (mut world, _) = world_of(9, &[Access::Write]);
    let names: Vec<String> = (0..20).map(|n| format!("f{n}")).collect();
    names.iter().for_each(|name| put(&mut world, 0, name, format!("content of {name}").as_bytes()));
    world.run_for(2 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    for name in &names {
        world.edit(1, "/d", &[name], |vfs| vfs.remove_all(&path(name)));
    }
    world.run_for(20 * SECOND).unwrap();
    assert_eq!(world.spaces(0)[0].held_deletions, 20);
    assert!(file(&world, 0, "f7").is_some());
    let restore = Request::Deletions { space: None, accept: false };
    world.ask(0, restore).unwrap().unwrap();
    world.run_for(2 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    assert_eq!(file(&world, 1, "f7").unwrap(), b"content of f7");
}

/// All held deletions wait for the same decision. If the user deletes the files here too, that is
/// the decision.
#[test]
fn deletions_that_come_while_others_are_held_are_held_with_them() {
    let (mut world, _) = world_of(9, &[Access::Write]);
    let names: Vec<String> = (0..20).map(|n| format!("f{n}")).collect();
    names.iter().for_each(|name| put(&mut world, 0, name, format!("content of {name}").as_bytes()));
    world.run_for(2 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    for (name, held) in names.iter().zip(1..) {
        world.edit(1, "/d", &[name], |vfs| vfs.remove_all(&path(name)));
        if held >= 15 {
            world.run_for(20 * SECOND).unwrap();
            let space = &world.spaces(0)[0];
            assert_eq!((space.held_deletions, space.files_wanted), (held, 0));
        }
    }
    for name in &names {
        world.edit(0, "/d", &[name], |vfs| vfs.remove_all(&path(name)));
    }
    world.run_for(20 * SECOND).unwrap();
    let space = &world.spaces(0)[0];
    assert_eq!((space.held_deletions, space.files_wanted), (0, 0));
}

#[test]
fn an_inviter_that_has_moved_is_found_by_the_dht() {
    let mut world = World::new(10, 5, Weather::default());
    world.run_for(5 * SECOND).unwrap();
    put(&mut world, 1, "a", b"hello");
    let invited = share(&mut world, 1);
    world.kill(1);
    world.move_address(1);
    world.start_after(1, SECOND);
    world.run_for(10 * SECOND).unwrap();
    world.ask(4, join(invited.invitation)).unwrap().unwrap();
    world.converge(LIMIT).unwrap();
    assert_eq!(file(&world, 4, "a").unwrap(), b"hello");
}

#[test]
fn a_device_that_moves_to_another_network_is_found_there() {
    let mut world = World::new(14, 5, Weather::default());
    world.run_for(60 * SECOND).unwrap();
    let id = world.id(1).to_string();
    let find = |world: &mut World| match world.ask(4, Request::Dht(DhtAsk::Find { node: id.clone() })) {
        Ok(Ok(Reply::Dht(found))) => found.records[0].addresses.clone(),
        other => panic!("{other:?}"),
    };
    let before = find(&mut world);
    world.roam(1);
    world.run_for(5 * SECOND).unwrap();
    assert_ne!(find(&mut world), before);
}

/// NODE-7.
#[test]
fn a_short_code_finds_the_inviter_through_the_dht() {
    // The joiner only knew the bootstrap node.
    let mut world = World::new(12, 4, Weather::default());
    world.run_for(3 * SECOND).unwrap();
    put(&mut world, 2, "a", b"hello");
    let invited = share(&mut world, 2);
    world.run_for(5 * SECOND).unwrap();
    world.ask(3, join(invited.code)).unwrap().unwrap();
    world.converge(LIMIT).unwrap();
    assert_eq!(file(&world, 3, "a").unwrap(), b"hello");
}

/// NODE-7: the session may end before the exchange, during it or after the welcome. Each time, a
/// new one is opened.
#[test]
#[cfg(feature = "long-tests")]
fn a_join_by_code_survives_the_loss_of_its_session_at_any_moment() {
    let (mut lost, mut joined) = (0, 0);
    for at in (300..600).step_by(8).map(Duration::from_millis) {
        let mut world = World::new(16, 4, Weather::default());
        world.run_for(3 * SECOND).unwrap();
        put(&mut world, 2, "a", b"hello");
        let invited = share(&mut world, 2);
        world.run_for(5 * SECOND).unwrap();
        let command = world.command(3, join(invited.code)).unwrap();
        world.run_for(at).unwrap();
        joined += usize::from(!world.spaces(3).is_empty());
        lost += usize::from(world.drop_session(2, 3));
        let answer = world.answer(3, command).unwrap();
        answer.unwrap_or_else(|problem| panic!("lost at {at:?}: {problem:?}"));
    }
    assert!(lost > 20 && (3..lost).contains(&joined), "{lost} sessions ended, {joined} after the welcome");
}

/// NODE-5: a device that has just joined is also asked for content. It must not delay the others.
#[test]
#[cfg(feature = "long-tests")]
fn a_member_whose_folder_is_still_being_opened_reports_that_it_has_nothing() {
    // In some runs, the first device that is asked has the content.
    for seed in 30..36 {
        let mut world = World::new(seed, 3, Weather::default());
        world.run_for(3 * SECOND).unwrap();
        (0..40).for_each(|number| put(&mut world, 0, &format!("f{number}"), &[number; 100]));
        share(&mut world, 0);
        world.run_for(2 * SECOND).unwrap();
        world.slow_opening(1, 60 * SECOND);
        for node in [1, 2] {
            let invited = invite(&mut world, 0, Access::Write);
            world.command(node, join(invited.invitation)).unwrap();
            world.run_for(SECOND / 2).unwrap();
        }
        let all = |world: &World| (0..40).all(|number| file(world, 2, &format!("f{number}")).is_some());
        let end = world.now() + 8 * SECOND;
        assert!(world.run_until(end, all).unwrap(), "seed {seed}: it waits for a member that has nothing");
    }
}

/// NODE-7.
#[test]
fn a_wrong_guess_makes_a_code_invalid_and_a_slip_does_not() {
    let mut world = World::new(13, 4, Weather::default());
    world.run_for(3 * SECOND).unwrap();
    put(&mut world, 1, "a", b"hello");
    let invited = share(&mut world, 1);
    world.run_for(5 * SECOND).unwrap();
    let symbols = "0123456789ABCDEFGHJKMNPQRSTVWXYZ";
    let flipped = |at: usize, bits| &symbols[symbols.find(&invited.code[at..=at]).unwrap() ^ bits..][..1];
    let slip = format!("{}{}", &invited.code[..10], flipped(10, 1));
    assert!(world.ask(2, join(slip)).unwrap().unwrap_err().message.contains("a character is wrong"));
    assert!(!world.take_events().iter().any(|(.., event)| matches!(event, Event::CodeBurned { .. })));
    // These two changes cancel each other in the check.
    let wrong = format!("{}{}{}", &invited.code[..9], flipped(9, 1), flipped(10, 2));
    let refused = world.ask(2, join(wrong)).unwrap().unwrap_err();
    assert_eq!(refused.code, ProblemCode::BadInvitation);
    let refused = world.ask(3, join(invited.code)).unwrap().unwrap_err();
    assert_eq!(refused.code, ProblemCode::BadInvitation);
    let events = world.take_events();
    assert!(events.iter().any(|(_, node, event)| *node == 1 && matches!(event, Event::CodeBurned { .. })));
    assert!(world.spaces(3).is_empty());
}

/// NODE-11.
#[test]
fn a_put_on_a_full_disk_is_refused_and_one_that_was_acknowledged_survives_the_power_cut() {
    let (mut world, space) = world_of(14, &[Access::Write]);
    assert!(world.put_key(0, &space, "doc", "before"));
    world.fill_disk(0, true);
    assert!(!world.put_key(0, &space, "doc", "full"));
    world.cut_power(0);
    world.fill_disk(0, false);
    world.start_after(0, SECOND);
    world.run_for(5 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    let get = Request::Get { space: None, path: "doc".into() };
    let Some(Ok(Reply::Document { value, .. })) = world.ask_now(1, get) else { panic!("no document") };
    assert!(value.get("before").is_some());
}

/// A regression: the node blamed the full disk for a command that it refused for lack of rights.
#[test]
fn a_refusal_on_a_full_disk_names_its_real_reason() {
    let (mut world, space) = world_of(38, &[Access::Write]);
    world.fill_disk(1, true);
    assert!(!world.put_key(1, &space, "doc", "full"));
    let founder = world.id(0).to_string();
    let refused = world.ask(1, Request::Revoke { space: None, node: founder }).unwrap().unwrap_err();
    assert_eq!(refused.code, ProblemCode::Forbidden);
    world.fill_disk(1, false);
    assert!(world.put_key(1, &space, "doc", "there is room again"));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_machine_that_slept_for_an_hour_catches_up() {
    let (mut world, _) = world_of(15, &[Access::Write]);
    world.sleep(1);
    put(&mut world, 0, "news", b"of the night");
    world.run_for(3_600 * SECOND).unwrap();
    world.wake(1);
    world.converge(LIMIT).unwrap();
    assert_eq!(file(&world, 1, "news").unwrap(), b"of the night");
}

/// NODE-8.
#[test]
#[cfg(feature = "long-tests")]
fn a_resumed_device_gets_missed_edits_at_once() {
    // The node with the lower ID begins a reconciliation anyway. The other one must begin one too,
    // without waiting for its peer.
    for (node, paused) in [(0, 20), (0, 21), (0, 22), (1, 20), (1, 21), (1, 22)] {
        let (mut world, _) = world_of(16, &[Access::Write]);
        world.ask(node, Request::Pause { space: None }).unwrap().unwrap();
        put(&mut world, 1 - node, "meanwhile", b"there");
        world.run_for(paused * SECOND).unwrap();
        assert_eq!(file(&world, node, "meanwhile"), None);
        world.ask(node, Request::Resume { space: None }).unwrap().unwrap();
        let end = world.now() + SECOND;
        let is_there = world.run_until(end, |world| file(world, node, "meanwhile").is_some());
        assert!(is_there.unwrap(), "node {node} after {paused} s");
    }
}

/// NODE-2, a regression: a space was paused while requests were open. After it was resumed, the
/// node waited up to 30 s for their answers.
#[test]
#[cfg(feature = "long-tests")]
fn a_pause_during_a_catch_up_causes_no_delay_after_it() {
    for (node, after_ms) in (0..2).flat_map(|node| (0..12).map(move |step| (node, 40 + 20 * step))) {
        let (mut world, _) = world_of(18, &[Access::Write]);
        for (at, name) in [(0, "mine"), (1, "yours")] {
            world.ask(at, Request::Pause { space: None }).unwrap().unwrap();
            put(&mut world, at, name, b"there");
        }
        world.run_for(SECOND).unwrap();
        for at in 0..2 {
            world.ask(at, Request::Resume { space: None }).unwrap().unwrap();
        }
        world.run_for(after_ms * SECOND / 1_000).unwrap();
        world.ask(node, Request::Pause { space: None }).unwrap().unwrap();
        world.run_for(SECOND).unwrap();
        world.ask(node, Request::Resume { space: None }).unwrap().unwrap();
        let end = world.now() + 2 * SECOND;
        let both = |world: &World| file(world, 0, "yours").is_some() && file(world, 1, "mine").is_some();
        assert!(world.run_until(end, both).unwrap(), "node {node}, {after_ms} ms after both began");
    }
}

/// NODE-5: files without a source do not delay others, even if there are more of them than the node
/// fetches at once.
#[test]
#[cfg(feature = "long-tests")]
fn files_without_a_source_do_not_delay_others() {
    const FILES: usize = 1_500;
    const MAX_APPLYING: usize = 1_024;
    let (mut world, _) = world_of(17, &[Access::Write, Access::Write]);
    let names: Vec<String> = (0..FILES).map(|n| format!("gone{n}")).collect();
    let paths: Vec<&str> = names.iter().map(String::as_str).collect();
    world.edit(1, "/d", &paths, |vfs| {
        for name in &names {
            let bytes = cs_sim::Chance::new(17, name).noise(20_000);
            assert!(vfs.put(&path(name), &bytes));
        }
    });
    while (0..3).any(|node| world.spaces(node)[0].operations <= FILES as u64) {
        world.run_for(SECOND / 50).unwrap();
    }
    world.kill(1);
    let is_nowhere = |name: &&String| [0, 2].iter().all(|node| file(&world, *node, name).is_none());
    let lost = names.iter().filter(is_nowhere).count();
    assert!(lost > MAX_APPLYING, "only {lost} files are on the killed node alone");
    put(&mut world, 0, "news", b"from another device");
    let end = world.now() + 90 * SECOND;
    assert!(world.run_until(end, |world| file(world, 2, "news").is_some()).unwrap());
    let doctor = world.ask_now(2, Request::Doctor { subject: None });
    let Some(Ok(Reply::Findings { findings })) = doctor else { panic!("no findings") };
    let is_told = |text: &str| text.contains("no connected device: gone") && text.contains(" others.");
    assert!(findings.iter().any(|finding| is_told(&finding.finding)), "{findings:?}");
    world.start_after(1, SECOND);
    world.run_for(2 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
}

/// NODE-6, NODE-7: a device may ask again if the answer was lost, but it does not regain revoked
/// rights.
#[test]
fn a_revoked_device_is_not_admitted_by_its_earlier_invitation() {
    let mut world = World::new(17, 2, Weather::default());
    world.run_for(3 * SECOND).unwrap();
    put(&mut world, 0, "a", b"hello");
    let invited = share(&mut world, 0);
    world.ask(1, join(invited.invitation.clone())).unwrap().unwrap();
    world.converge(LIMIT).unwrap();
    let node = world.id(1).to_string();
    world.ask(0, Request::Revoke { space: None, node }).unwrap().unwrap();
    world.run_for(5 * SECOND).unwrap();
    let elsewhere = Request::Join { ticket: invited.invitation, folder: Some("/e".into()), limit_s: None };
    let refused = world.ask(1, elsewhere).unwrap();
    assert_eq!(refused.unwrap_err().code, ProblemCode::BadInvitation);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_node_stops_within_a_second_even_if_peers_do_not_answer() {
    let mut took_all_of_it = false;
    for cut_after_ms in [0, 20, 40, 80, 160, 320] {
        let (mut world, _) = world_of(40, &[Access::Write, Access::Write]);
        let begun_at = world.now();
        world.command(0, Request::Stop).unwrap();
        world.run_until(begun_at + Duration::from_millis(cut_after_ms), |world| !world.is_up(0)).unwrap();
        world.partition(|node| node == 0);
        let end = begun_at + 2 * SECOND;
        assert!(world.run_until(end, |world| !world.is_up(0)).unwrap(), "cut after {cut_after_ms} ms");
        let took = world.now() - begun_at;
        assert!(took <= SECOND + Duration::from_millis(10), "cut after {cut_after_ms} ms: {took:?}");
        took_all_of_it |= took >= SECOND;
    }
    assert!(took_all_of_it, "nobody was waited for");
}

/// NODE-8: the name of a device is known before anybody meets it.
#[test]
fn a_new_member_knows_the_names_of_members_that_are_off() {
    let (mut world, _) = world_of(23, &[Access::Write]);
    world.kill(1);
    let node = world.add_machine();
    world.run_for(3 * SECOND).unwrap();
    let invited = invite(&mut world, 0, Access::Write);
    world.ask(node, join(invited.invitation)).unwrap().unwrap();
    world.run_for(3 * SECOND).unwrap();
    let Some(Ok(Reply::Members { members, .. })) = world.ask_now(node, Request::Who { space: None }) else {
        panic!("no members")
    };
    let off = world.id(1).to_string();
    let met_by_others = members.into_iter().find(|member| member.node == off).expect("it is a member");
    assert!(met_by_others.called.is_some_and(|name| name.starts_with("machine-")));
}
