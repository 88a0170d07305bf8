//! `safe` checks the copies before it reports them, and `safe --verify` has them proved (NODE-50).
//! `revoke` has a keeper hand over its pieces (NODE-52).

use std::time::Duration;

use cs_proto::api::{
    Access, Call, CheckQuery, Checked, CopiesQuery, HandOverQuery, Reply, Request, Response, Safety,
};
use cs_proto::build;
use cs_proto::wire::{Freeing, Message};
use cs_sim::scene::{join_all, put};
use cs_sim::{Weather, World};
use cs_store::{Disk, DiskFile};

use crate::healing::finding;
use crate::keeper_audits::accused_by;
use crate::keeper_faults::{add_machine, comes_back, world_with_film};
use crate::keeper_swarms::objects;
use crate::keeping::{content, keep, keep_up_to, safety, until_kept, world_with};
use crate::purging::{delete, restores_from_keepers, world_with_files};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const ALL: u32 = CheckQuery::ALL;

/// Runs a check on device 0 to its end.
pub(crate) fn check(world: &mut World, path: Option<&str>, sample_ppm: u32) -> Safety {
    check_on(world, 0, path, sample_ppm)
}

pub(crate) fn check_on(world: &mut World, node: usize, path: Option<&str>, sample_ppm: u32) -> Safety {
    let copies = build!(CopiesQuery { path: path.map(str::to_owned) });
    let (mut call, end) = (Call::Check(build!(CheckQuery { copies, sample_ppm })), world.now() + 5 * MINUTE);
    loop {
        let Some(Ok(Response::Check(progress))) = world.call_now(node, call) else { panic!("no progress") };
        if let Some(safety) = progress.safety {
            return *safety;
        }
        assert!(world.now() < end, "{progress:?}");
        world.run_for(SECOND / 10).unwrap();
        call = Call::ContinueCheck(progress.ticket);
    }
}

fn of<'a>(world: &World, safety: &'a Safety, node: usize) -> &'a Checked {
    safety.checked.iter().find(|it| it.node == world.id(node).to_string()).unwrap()
}

/// Calls `harm` for each large shard of a keeper.
fn harm_shards(world: &World, keeper: usize, harm: fn(&cs_store::MemDisk, &str)) {
    let all = world.vaults(keeper).iter().flat_map(objects).collect::<Vec<_>>();
    let large = all.iter().filter(|(disk, name)| disk.length(name).unwrap() > Some(100_000));
    assert!(large.map(|(disk, name)| harm(disk, name)).count() > 0);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_plain_check_notices_a_deleted_piece_and_the_device_sends_it_again() {
    let (mut world, film) = world_with_film(1, 1);
    // A newer segment is the one that the keeper watches by itself.
    put(&mut world, 0, "note", b"small");
    world.run_for(MINUTE).unwrap();
    let before = world.received(0);
    assert!(!check(&mut world, None, 0).checked[0].damaged);
    assert!(world.received(0) - before < 5_000, "it reads no content");
    harm_shards(&world, 2, |disk, name| disk.remove(name).unwrap());
    assert!(check(&mut world, None, 0).checked[0].damaged);
    assert!(comes_back(&mut world, &film, 30 * SECOND));
}

#[test]
#[cfg(feature = "long-tests")]
fn verifying_finds_one_wrong_byte_on_a_keeper_and_the_others_repair_it() {
    let (mut world, film) = world_with_film(2, 3);
    world.run_for(MINUTE).unwrap();
    harm_shards(&world, 3, |disk, name| disk.open(name).unwrap().write_at(400_000, b"xy").unwrap());
    let report = check(&mut world, None, ALL);
    assert_eq!([2, 3, 4].map(|keeper| of(&world, &report, keeper).damaged), [false, true, false]);
    assert_eq!((report.may_be_lost, accused_by(&mut world, 0)), (Some(0), 0));
    world.run_for(3 * MINUTE).unwrap();
    let report = check(&mut world, None, ALL);
    assert!(report.checked.iter().all(|it| !it.damaged && it.bytes >= 500_000), "{report:?}");
    world.kill(2);
    assert!(comes_back(&mut world, &film, 30 * SECOND));
}

#[test]
fn a_keeper_that_cannot_show_what_it_claims_is_distrusted_at_once() {
    let (mut world, _) = world_with_film(3, 1);
    world.let_lie(2, true);
    let report = check(&mut world, None, ALL / 20);
    assert!(report.keepers[0].distrusted && !report.is_safe());
}

#[test]
#[cfg(feature = "long-tests")]
fn a_sample_or_a_path_reads_only_its_part() {
    let (mut world, _) = world_with_film(4, 1);
    put(&mut world, 0, "large", &content(2, 40_000_000));
    until_kept(&mut world, "large");
    let mut megabytes = |path, share| check(&mut world, path, share).checked.pop().unwrap().bytes / 1_000_000;
    assert_eq!([megabytes(None, ALL / 20), megabytes(Some("film"), ALL)], [2, 1]);
    assert_eq!(megabytes(Some("large"), ALL / 10), 4);
}

#[test]
fn a_device_that_fails_a_proof_does_not_count_until_it_passes_one() {
    let mut world = world_with(5, 0);
    put(&mut world, 0, "film", &content(1, 1_000_000));
    world.run_for(10 * SECOND).unwrap();
    world.tamper(1, |mut message| {
        if let Message::Freeing { what: Freeing::Proof { proof: Some(proof), .. }, .. } = &mut message {
            proof.0[0] ^= 1;
        }
        Some(message)
    });
    let report = check(&mut world, Some("film"), ALL);
    assert_eq!((report.only_here, &report.checked[0].examples[..]), (1, &["film".to_owned()][..]));
    world.kill(0);
    world.start_after(0, SECOND);
    world.run_for(MINUTE).unwrap();
    let report = safety(&mut world, None);
    assert_eq!((report.examples, report.holdings[0].complete), (vec!["film".to_owned()], false));
    world.tamper(1, Some);
    assert!(check(&mut world, None, ALL).is_safe() && safety(&mut world, None).is_safe());
    world.kill(1);
    assert!(!check(&mut world, None, ALL).is_safe(), "a device that is gone proves nothing");
    assert!(check(&mut world, None, 0).is_safe());
}

#[test]
fn a_device_of_the_first_version_proves_a_file_by_sending_it() {
    let mut world = World::new(6, 2, Weather::default());
    world.be_first_version(1);
    join_all(&mut world, &[Access::Write]);
    put(&mut world, 0, "film", &[content(1, 1_000_000), vec![0; 2_000_000]].concat());
    world.run_for(10 * SECOND).unwrap();
    assert_eq!(check(&mut world, Some("film"), ALL).checked[0].bytes, 3_000_000);
    world.tamper(1, |mut message| {
        if let Message::Chunk { data: Some(data), .. } = &mut message {
            data[0] ^= 1;
        }
        Some(message)
    });
    assert_eq!(check(&mut world, Some("film"), ALL).only_here, 1);
}

#[test]
fn a_freed_file_is_verified_and_a_device_with_a_part_counts_for_what_it_proves() {
    let mut world = world_with(7, 0);
    for (seed, name) in (1..).zip(["there", "here", "both"]) {
        put(&mut world, 0, name, &content(seed, 100_000));
    }
    world.run_for(10 * SECOND).unwrap();
    for (node, name) in [(0, "there"), (1, "here")] {
        world.ask(node, Request::Free { space: None, paths: vec![name.into()], copies: 1 }).unwrap().unwrap();
    }
    world.run_for(10 * SECOND).unwrap();
    for (name, is_safe) in [("there", true), ("here", false), ("both", true)] {
        let report = check(&mut world, Some(name), ALL);
        assert_eq!((report.is_safe(), report.checked[0].damaged), (is_safe, false), "{name}");
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_confirmation_of_keepers_counts_only_while_it_is_new() {
    let (mut world, _) = world_with_film(8, 1);
    world.ask(0, Request::RecoveryKey).unwrap().unwrap();
    world.run_for(10 * MINUTE).unwrap();
    let only_here = [60, 3_600].map(|within_s| {
        let query = build!(CopiesQuery { path: Some("film".into()), within_s: Some(within_s) });
        let reply = world.call_now(0, Call::Copies(query)).unwrap().unwrap().into_reply();
        let Some(Reply::Safe(safety)) = reply else { panic!("{reply:?}") };
        safety.only_here
    });
    assert_eq!(only_here, [1, 0]);
    // The device asks the keeper again by itself.
    world.advance_clocks(156 * 60 * MINUTE);
    world.drop_session(0, 2);
    world.run_for(2 * MINUTE).unwrap();
    world.advance_clocks(24 * 60 * MINUTE);
    let report = safety(&mut world, Some("film"));
    assert!(report.is_safe(), "{report:?}");
}

/// Returns whether `safe`, `doctor` and `health` of a device report a full keeper.
fn reports_full(world: &mut World, device: usize) -> [bool; 3] {
    let mut ask = |request| world.ask_now(device, request).unwrap().unwrap();
    let (Reply::Safe(safety), Reply::Health(health)) =
        (ask(Request::Safe { space: None, path: None }), ask(Request::Health))
    else {
        panic!("no reports");
    };
    [
        safety.keepers.iter().any(|keeper| keeper.full) && safety.no_room.is_some(),
        finding(world, device, "The keeper ")
            .or(finding(world, device, "No connected keeper has disk space"))
            .is_some(),
        health.indicators.iter().any(|it| it.name == "keepers-full" && !it.is_met),
    ]
}

#[test]
#[cfg(feature = "long-tests")]
fn all_devices_report_a_keeper_that_is_too_small_although_the_others_have_room() {
    let mut world = world_with(9, 2);
    let small = add_machine(&mut world);
    keep_up_to(&mut world, small, 300_000);
    world.run_for(MINUTE).unwrap();
    assert_eq!(reports_full(&mut world, 0), [false; 3]);
    put(&mut world, 0, "film", &content(1, 1_000_000));
    world.run_for(2 * MINUTE).unwrap();
    assert_eq!([0, 1].map(|device| reports_full(&mut world, device)), [[true; 3]; 2]);
    keep(&mut world, small);
    world.run_for(MINUTE).unwrap();
    assert_eq!(reports_full(&mut world, 0), [false; 3]);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_full_disk_of_a_keeper_stays_reported_while_small_files_still_fit() {
    let (mut world, _) = world_with_film(10, 1);
    world.vaults(2).iter().for_each(|disk| disk.set_capacity(Some(1_500_000)));
    put(&mut world, 0, "large", &content(2, 1_000_000));
    for note in 0..3 {
        world.run_for(MINUTE).unwrap();
        put(&mut world, 0, &format!("note {note}"), &content(3, 10 + note));
        for _ in 0..50 {
            world.run_for(SECOND / 10).unwrap();
            assert_eq!(reports_full(&mut world, 0), [true; 3], "{note}");
            assert!(finding(&mut world, 2, "It cannot store what it is sent").is_some(), "{note}");
        }
    }
    until_kept(&mut world, "note 2");
    world.vaults(2).iter().for_each(|disk| disk.set_capacity(None));
    until_kept(&mut world, "large");
    assert_eq!(reports_full(&mut world, 0), [false; 3]);
}

/// Lets a keeper hand over its pieces, revokes it and destroys it. Returns the message of `revoke`.
fn retire(world: &mut World, keeper: usize) -> String {
    let (node, end) = (world.id(keeper).to_string(), world.now() + 20 * SECOND);
    let call = Call::HandOver(build!(HandOverQuery { node: node.clone() }));
    while !matches!(world.call_now(0, call.clone()), Some(Ok(Response::HandOver(progress))) if progress.over)
    {
        assert!(world.now() < end);
        world.run_for(SECOND / 10).unwrap();
    }
    let reply = world.ask(0, Request::Revoke { space: None, node }).unwrap();
    world.kill(keeper);
    let Ok(Reply::Done { message }) = reply else { panic!("{reply:?}") };
    message
}

#[test]
#[cfg(feature = "long-tests")]
fn a_deleted_file_outlives_the_keepers_that_got_it() {
    for (keepers, adds_one) in [(1, true), (3, false)] {
        let mut world = world_with_files(11, keepers, &["deleted"]);
        delete(&mut world, "deleted");
        if adds_one {
            let new = add_machine(&mut world);
            keep(&mut world, new);
            world.run_for(SECOND).unwrap();
        }
        for keeper in 2..world.len() - 1 {
            let message = retire(&mut world, keeper);
            assert!(!message.contains("No other keeper"), "{message}");
        }
        assert_eq!(restores_from_keepers(&mut world, "deleted"), Some(content(1, 200_000)), "{keepers}");
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_handover_stops_waiting_for_a_silent_keeper_when_that_is_revoked() {
    let mut world = world_with_files(11, 3, &["film"]);
    world.kill(2);
    let call = Call::HandOver(build!(HandOverQuery { node: world.id(3).to_string() }));
    let is_over_after_seconds = |world: &mut World| {
        (0..30).fold(false, |_, _| {
            world.run_for(SECOND / 10).unwrap();
            matches!(world.call_now(0, call.clone()), Some(Ok(Response::HandOver(it))) if it.over)
        })
    };
    assert!(!is_over_after_seconds(&mut world), "it has asked the silent keeper");
    world.ask(0, Request::Revoke { space: None, node: world.id(2).to_string() }).unwrap().unwrap();
    assert!(is_over_after_seconds(&mut world));
}

#[test]
fn revoke_names_the_pieces_for_which_no_other_keeper_has_room() {
    let mut world = world_with_files(12, 1, &["film"]);
    let small = add_machine(&mut world);
    keep_up_to(&mut world, small, 100_000);
    world.run_for(MINUTE).unwrap();
    assert!(retire(&mut world, 2).contains("No other keeper could take 1 shard"));
}

#[test]
fn a_copy_that_arrives_during_a_check_does_not_count_without_its_proof() {
    let (mut world, _) = cs_sim::scene::world_of(31, &[cs_proto::api::Access::Write]);
    put(&mut world, 0, "old", &[1; 3_000]);
    world.converge(MINUTE).unwrap();
    let check = Call::Check(build!(CheckQuery { sample_ppm: ALL }));
    let Some(Ok(Response::Check(progress))) = world.call_now(0, check) else { panic!("no progress") };
    put(&mut world, 0, "new", &[2; 1_000]);
    world.run_for(10 * SECOND).unwrap();
    let answer = world.call_now(0, Call::ContinueCheck(progress.ticket));
    let Some(Ok(Response::Check(progress))) = answer else { panic!("no progress") };
    let safety = progress.safety.unwrap();
    assert_eq!((safety.bytes - of(&world, &safety, 1).bytes, safety.only_here), (1_000, 1));
}
