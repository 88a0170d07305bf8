//! Keepers: machines that store a space and cannot read it.

use std::time::Duration;

use cs_proto::api::{Access, Reply, Request, Safety};
use cs_sim::World;
use cs_sim::scene::{file, invite, join, put, world_of};
use cs_store::{Disk, DiskFile};

use crate::healing;
use crate::keeper_swarms::objects;

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(60 * 60);

/// Makes a machine a keeper of the space of device 0.
pub(crate) fn keep(world: &mut World, node: usize) {
    keep_up_to(world, node, 1 << 30);
}

pub(crate) fn keep_up_to(world: &mut World, node: usize, room: u64) {
    keep_at(world, node, room, format!("place {node}"));
}

pub(crate) fn keep_at(world: &mut World, node: usize, room: u64, place: String) {
    let invite = Request::InviteKeeper { space: None, expires_s: 3_600 };
    let Reply::Invited(invited) = world.ask(0, invite).unwrap().unwrap() else { panic!("no invitation") };
    let place = Some(place);
    let request = Request::Keep { ticket: invited.invitation, room, dir: None, place, limit_s: None };
    assert!(matches!(world.ask(node, request).unwrap(), Ok(Reply::Joined { .. })));
}

/// Returns devices 0 and 1 with a folder, and their keepers.
pub(crate) fn world_with(seed: u64, keepers: usize) -> World {
    let (mut world, _) = world_of(seed, &[Access::Write]);
    for _ in 0..keepers {
        let node = world.add_machine();
        world.run_for(3 * SECOND).unwrap();
        keep(&mut world, node);
    }
    world
}

pub(crate) fn safety(world: &mut World, path: Option<&str>) -> Safety {
    match world.ask_now(0, Request::Safe { space: None, path: path.map(str::to_owned) }) {
        Some(Ok(Reply::Safe(safety))) => safety,
        answer => panic!("{answer:?}"),
    }
}

pub(crate) fn until_kept(world: &mut World, path: &str) -> Safety {
    let end = world.now() + 300 * SECOND;
    loop {
        let safety = safety(world, Some(path));
        if (safety.files, safety.files_kept) == (1, 1) {
            return safety;
        }
        assert!(world.now() < end, "{safety:?}");
        world.run_for(SECOND).unwrap();
    }
}

/// Returns text that cannot be confused with encrypted bytes.
pub(crate) fn content(seed: u8, len: usize) -> Vec<u8> {
    let mut stream = blake3::Hasher::new_keyed(&[seed; 32]).finalize_xof();
    let mut bytes = vec![0; len];
    stream.fill(&mut bytes);
    bytes
}

/// Returns the findings of `doctor` in which these keepers report rebuilt shards.
fn rebuilt(world: &mut World, keepers: &[usize]) -> Vec<String> {
    let said = |keeper: &usize| match world.ask_now(*keeper, Request::Doctor { subject: None }) {
        Some(Ok(Reply::Findings { findings })) => findings,
        answer => panic!("{answer:?}"),
    };
    let findings = keepers.iter().flat_map(said).map(|one| one.finding);
    findings.filter(|finding| finding.contains("rebuilt")).collect()
}

/// NODE-7: a user who types the code of a keeper into `join` gets the advice to use `keep`.
#[test]
fn the_code_of_a_keeper_still_works_after_it_was_used_for_a_join() {
    let (mut world, _) = world_of(79, &[]);
    let node = world.add_machine();
    world.run_for(3 * SECOND).unwrap();
    let invite = Request::InviteKeeper { space: None, expires_s: 3_600 };
    let Reply::Invited(invited) = world.ask(0, invite).unwrap().unwrap() else { panic!("no invitation") };
    let join = Request::Join { ticket: invited.code.clone(), folder: Some("/d".into()), limit_s: None };
    let problem = world.ask(node, join).unwrap().unwrap_err();
    assert!(problem.hint.contains("cosync keep"), "{problem:?}");
    // Restarts the node, as when it was started for the `join` command alone.
    world.kill(node);
    world.start_after(node, SECOND);
    world.run_for(3 * SECOND).unwrap();
    let keep = Request::Keep { ticket: invited.code, room: 1 << 30, dir: None, place: None, limit_s: None };
    assert!(matches!(world.ask(node, keep).unwrap(), Ok(Reply::Joined { .. })));
}

#[test]
fn a_code_for_a_keeper_works_once_and_the_hint_names_the_command_for_the_next() {
    let (mut world, _) = world_of(77, &[]);
    let [first, second] = [(); 2].map(|()| world.add_machine());
    world.run_for(3 * SECOND).unwrap();
    let invite = Request::InviteKeeper { space: None, expires_s: 3_600 };
    let Reply::Invited(invited) = world.ask(0, invite).unwrap().unwrap() else { panic!("no invitation") };
    let keep = Request::Keep { ticket: invited.code, room: 1 << 30, dir: None, place: None, limit_s: None };
    assert!(matches!(world.ask(first, keep.clone()).unwrap(), Ok(Reply::Joined { .. })));
    let problem = world.ask(second, keep).unwrap().unwrap_err();
    assert!(problem.hint.contains("`cosync invite --keeper`"), "{problem:?}");
}

/// NODE-6, NODE-7.
#[test]
fn a_keeper_that_shows_the_code_of_a_device_gets_no_rights_and_does_not_use_it_up() {
    let (mut world, _) = world_of(78, &[]);
    let [keeper, device] = [(); 2].map(|()| world.add_machine());
    world.run_for(3 * SECOND).unwrap();
    let invited = invite(&mut world, 0, Access::Write);
    for ticket in [invited.code, invited.invitation.clone()] {
        let keep = Request::Keep { ticket, room: 1 << 30, dir: None, place: None, limit_s: None };
        let problem = world.ask(keeper, keep).unwrap().unwrap_err();
        assert!(problem.hint.contains("This one was not used"), "{problem:?}");
    }
    world.ask(device, join(invited.invitation)).unwrap().unwrap();
}

/// NODE-38.
#[test]
fn a_file_that_came_from_a_keeper_is_safe_at_once() {
    let mut world = world_with(77, 1);
    world.kill(0);
    put(&mut world, 1, "note", b"written while device 0 was off");
    world.run_for(5 * SECOND).unwrap();
    world.kill(1);
    world.start_after(0, SECOND);
    world.run_for(20 * SECOND).unwrap();
    assert!(file(&world, 0, "note").is_some());
    assert_eq!(safety(&mut world, Some("note")).files_kept, 1);
}

/// NODE-38.
#[test]
#[cfg(feature = "long-tests")]
fn a_repair_shows_in_the_report_within_two_minutes() {
    let mut world = world_with(76, 3);
    world.run_for(HOUR).unwrap();
    put(&mut world, 0, "large", &content(3, 2_000_000));
    assert_eq!(until_kept(&mut world, "large").may_be_lost, Some(1));
    world.ask(0, Request::Revoke { space: None, node: world.id(2).to_string() }).unwrap().unwrap();
    world.run_for(20 * SECOND).unwrap();
    assert_eq!(safety(&mut world, Some("large")).may_be_lost, Some(0));
    let next = world.add_machine();
    world.run_for(3 * SECOND).unwrap();
    keep(&mut world, next);
    world.run_for(120 * SECOND).unwrap();
    assert_eq!(safety(&mut world, Some("large")).may_be_lost, Some(1));
}

/// NODE-20.
#[test]
#[cfg(feature = "long-tests")]
fn devices_that_are_never_online_together_meet_through_a_keeper() {
    let mut world = world_with(80, 1);
    world.kill(1);
    let (small, large) = (content(1, 300), content(2, 3_000_000));
    put(&mut world, 0, "small", &small);
    put(&mut world, 0, "large", &large);
    until_kept(&mut world, "small");
    until_kept(&mut world, "large");
    world.kill(0);
    world.start_after(1, SECOND);
    world.run_for(30 * SECOND).unwrap();
    assert_eq!(file(&world, 1, "small"), Some(small));
    assert!(file(&world, 1, "large") == Some(large));

    put(&mut world, 1, "back", b"the other way");
    world.run_for(100 * SECOND).unwrap();
    world.kill(1);
    world.start_after(0, SECOND);
    world.run_for(30 * SECOND).unwrap();
    assert_eq!(file(&world, 0, "back").as_deref(), Some(&b"the other way"[..]));
}

/// NODE-20, NODE-21.
#[test]
#[cfg(feature = "long-tests")]
fn shards_of_lost_keepers_are_rebuilt_before_the_next_loss() {
    let mut world = world_with(81, 4);
    world.kill(1);
    let large = content(3, 5_000_000);
    put(&mut world, 0, "large", &large);
    assert_eq!(until_kept(&mut world, "large").may_be_lost, Some(1), "2 + 1 shards");
    // Keepers are lost one after the other. Two remain, which is just enough to read.
    for keeper in [2, 3] {
        world.kill(keeper);
        world.run_for(4 * HOUR).unwrap();
    }
    world.kill(0);
    world.start_after(1, SECOND);
    world.run_for(60 * SECOND).unwrap();
    assert!(file(&world, 1, "large") == Some(large));
}

/// NODE-21.
#[test]
#[cfg(feature = "long-tests")]
fn a_keeper_that_restarts_causes_no_repair() {
    let mut world = world_with(82, 4);
    put(&mut world, 0, "large", &content(4, 2_000_000));
    until_kept(&mut world, "large");
    // Content that was stored with only one keeper is first spread to the others.
    world.run_for(2 * HOUR).unwrap();
    assert_eq!(safety(&mut world, None).may_be_lost, Some(1));
    let before = rebuilt(&mut world, &[2, 4, 5]);
    for _ in 0..3 {
        world.kill(3);
        world.start_after(3, 600 * SECOND);
        world.run_for(HOUR).unwrap();
    }
    assert_eq!(rebuilt(&mut world, &[2, 4, 5]), before);
}

/// NODE-21: damage on a disk is found and repaired from the other shards.
#[test]
#[cfg(feature = "long-tests")]
fn damage_on_the_disk_of_a_keeper_is_repaired_from_the_others() {
    let mut world = world_with(83, 3);
    world.kill(1);
    let large = content(5, 16_000_000);
    put(&mut world, 0, "large", &large);
    until_kept(&mut world, "large");
    for disk in world.vaults(2) {
        for name in cs_store::Disk::names(&disk).unwrap() {
            let object = cs_store::Disk::open(&disk, &name).unwrap();
            for at in (70_000..object.size().unwrap()).step_by(10_000) {
                object.write_at(at, &[0; 100]).unwrap();
            }
        }
    }
    world.run_for(3 * HOUR).unwrap();
    let repaired = rebuilt(&mut world, &[2, 3, 4]);
    assert!(!repaired.is_empty());
    let healed = |keeper: &usize| healing::finding(&mut world, *keeper, "Keepers lacked a part").is_some();
    assert!([2, 3, 4].iter().any(healed), "the list of healed troubles has it");
    world.run_for(3 * HOUR).unwrap();
    assert_eq!(rebuilt(&mut world, &[2, 3, 4]), repaired, "no shard is rebuilt twice");
    // The keeper with the damaged disk is needed now, so its shards must be repaired.
    world.kill(3);
    world.kill(0);
    world.start_after(1, SECOND);
    world.run_for(60 * SECOND).unwrap();
    assert!(file(&world, 1, "large") == Some(large));
}

/// NODE-20: a code for a keeper works for no other device, and the other way round.
#[test]
fn a_code_for_a_keeper_is_of_no_use_for_a_device() {
    let (mut world, _) = world_of(84, &[]);
    let node = world.add_machine();
    world.run_for(3 * SECOND).unwrap();
    let invite = Request::InviteKeeper { space: None, expires_s: 3_600 };
    let Reply::Invited(invited) = world.ask(0, invite).unwrap().unwrap() else { panic!("no invitation") };
    let join = Request::Join { ticket: invited.invitation, folder: Some("/d".into()), limit_s: None };
    let problem = world.ask(node, join).unwrap().unwrap_err();
    assert!(problem.hint.contains("cosync keep"), "{problem:?}");
    world.run_for(30 * SECOND).unwrap();
    assert_eq!(file(&world, node, "a/first"), None);
}

/// NODE-22.
#[test]
#[cfg(feature = "long-tests")]
fn a_recovery_key_brings_everything_back_from_keepers_alone() {
    let mut world = world_with(85, 2);
    let large = content(6, 2_000_000);
    put(&mut world, 0, "large", &large);
    until_kept(&mut world, "large");
    let Ok(Reply::RecoveryKey { key, .. }) = world.ask(0, Request::RecoveryKey).unwrap() else {
        panic!("no key")
    };
    // Content that was written after the key was made is sealed to it too.
    put(&mut world, 0, "later", b"written after");
    until_kept(&mut world, "later");
    let space = world.spaces(0)[0].id.clone();
    world.kill(0);
    world.kill(1);

    let node = world.add_machine();
    world.run_for(3 * SECOND).unwrap();
    let recover = |key: &str| Request::Recover {
        key: key.to_owned(),
        space: space.clone(),
        folder: "/d".into(),
        limit_s: None,
    };
    assert!(matches!(world.ask(node, recover(&key)).unwrap(), Ok(Reply::Joined { .. })));
    world.run_for(60 * SECOND).unwrap();
    assert!(file(&world, node, "large") == Some(large));
    assert_eq!(file(&world, node, "later").as_deref(), Some(&b"written after"[..]));
    // The new device manages the space, as the lost ones did.
    let invite = Request::Invite { space: None, access: Access::Manage, expires_s: 60, history: None };
    assert!(matches!(world.ask(node, invite).unwrap(), Ok(Reply::Invited(_))));
}

/// Returns the bytes of the pieces on the disks of a keeper.
pub(crate) fn used(world: &World, keeper: usize) -> u64 {
    let disks = world.vaults(keeper);
    let size =
        |disk| objects(disk).iter().map(|(disk, name)| disk.length(name).unwrap().unwrap_or(0)).sum::<u64>();
    disks.iter().map(size).sum()
}

/// NODE-20: room is freed, but only that of content which no device uses.
#[test]
#[cfg(feature = "long-tests")]
fn keepers_free_only_content_that_was_deleted_a_month_ago() {
    let mut world = world_with(86, 1);
    let large = content(7, 1_000_000);
    put(&mut world, 0, "stays", &large);
    until_kept(&mut world, "stays");
    put(&mut world, 0, "goes", &content(8, 3_000_000));
    until_kept(&mut world, "goes");
    world.edit(0, "/d", &["goes"], |vfs| vfs.remove_all(&cs_sim::scene::path("goes")));
    world.run_for(60 * SECOND).unwrap();
    assert!(used(&world, 2) > 4_000_000, "it can still be brought back");
    for _ in 0..7 {
        // Several weeks, in which the machines run for some hours each.
        (0..3).for_each(|node| world.sleep(node));
        world.run_for(7 * 24 * HOUR).unwrap();
        (0..3).for_each(|node| world.wake(node));
        world.run_for(4 * HOUR).unwrap();
    }
    assert!((1_000_000..2_000_000).contains(&used(&world, 2)), "{}", used(&world, 2));
    world.kill(1);
    world.run_for(SECOND).unwrap();
    assert_eq!(until_kept(&mut world, "stays").files_kept, 1);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_policy_says_how_many_keepers_may_be_lost_for_a_part_of_the_space() {
    let mut world = world_with(87, 4);
    let set = |value: &str| Request::SetPolicy {
        space: None,
        name: "redundancy".into(),
        value: value.into(),
        path: Some("photos".into()),
    };
    assert!(world.ask(0, set("0+1")).unwrap().is_err());
    world.ask(0, set("2+2")).unwrap().unwrap();
    put(&mut world, 0, "photos/a", &content(9, 400_000));
    put(&mut world, 0, "notes/a", &content(10, 400_000));
    assert_eq!(until_kept(&mut world, "photos/a").may_be_lost, Some(2));
    assert_eq!(until_kept(&mut world, "notes/a").may_be_lost, Some(1));
}

/// NODE-20: segments of which little is in use are packed again.
#[test]
#[cfg(feature = "long-tests")]
fn a_folder_that_changes_all_the_time_stays_near_its_size_at_keepers() {
    let mut world = world_with(89, 1);
    let size = 100_000;
    let name = |n: usize| format!("f{n}");
    (0..30).for_each(|n| put(&mut world, 0, &name(n), &content(n as u8, size)));
    (0..30).for_each(|n| _ = until_kept(&mut world, &name(n)));
    let (mut most, mut is_reported) = (0, false);
    for week in 0..14 {
        // For seven weeks, four different files change each week. Two of the 30 files never change.
        if week < 7 {
            (0..4)
                .for_each(|n| put(&mut world, 0, &name(week * 4 + n), &content(100 + week as u8, size - n)));
            world.run_for(60 * SECOND).unwrap();
        }
        most = most.max(used(&world, 2));
        (0..3).for_each(|node| world.sleep(node));
        world.run_for(7 * 24 * HOUR).unwrap();
        (0..3).for_each(|node| world.wake(node));
        world.run_for(3 * HOUR).unwrap();
        is_reported |=
            (0..2).any(|node| healing::finding(&mut world, node, "Content at keepers was packed").is_some());
    }
    assert!(is_reported, "`doctor` shows the values before and after");
    let (all, left) = (30 * size as u64, used(&world, 2));
    assert!(left < all * 5 / 4, "{left} bytes for {all}");
    assert!(most < all * 3, "{most} bytes for {all}, with the versions of 30 days");
    (0..30).for_each(|n| _ = until_kept(&mut world, &name(n)));
}

/// NODE-20: the tag of a sealed chunk is longer than these files, and is in use too.
#[test]
#[cfg(feature = "long-tests")]
fn segments_of_tiny_files_are_not_packed_again() {
    let mut world = world_with(90, 1);
    for name in ["on", "off"] {
        put(&mut world, 0, name, name.as_bytes());
        until_kept(&mut world, name);
    }
    let before = used(&world, 2);
    world.run_for(HOUR).unwrap();
    assert_eq!(used(&world, 2), before);
}

/// Returns one device with a file that one keeper has confirmed.
fn alone_with_keeper(seed: u64) -> World {
    let (mut world, _) = world_of(seed, &[]);
    let keeper = world.add_machine();
    world.run_for(3 * SECOND).unwrap();
    keep(&mut world, keeper);
    put(&mut world, 0, "large", &content(7, 500_000));
    until_kept(&mut world, "large");
    world
}

/// NODE-22.
#[test]
fn the_only_device_keeps_its_files_while_no_recovery_key_leads_to_a_keeper() {
    let mut world = alone_with_keeper(95);
    let refused = world.ask(0, Request::LeaveEmpty { space: None }).unwrap().unwrap_err();
    assert!(refused.message.contains("there is no recovery key"), "{refused:?}");
    world.ask(0, Request::RecoveryKey).unwrap().unwrap();
    assert_eq!(safety(&mut world, None).warning, None);
    world.run_for(10 * SECOND).unwrap();
    assert_eq!(healing::finding(&mut world, 0, "Not connected"), None, "nobody dials a recovery key");

    let next = world.add_machine();
    world.run_for(3 * SECOND).unwrap();
    keep(&mut world, next);
    world.ask(0, Request::Revoke { space: None, node: world.id(1).to_string() }).unwrap().unwrap();
    assert!(safety(&mut world, None).warning.is_some_and(|it| it.contains("names none of them")));
}

/// NODE-20.
#[test]
fn a_keeper_that_is_away_is_not_a_copy() {
    let mut world = alone_with_keeper(96);
    world.ask(0, Request::RecoveryKey).unwrap().unwrap();
    world.run_for(10 * SECOND).unwrap();
    assert_eq!(safety(&mut world, Some("large")).only_here, 0);
    world.kill(1);
    world.run_for(70 * SECOND).unwrap();
    assert_eq!(safety(&mut world, Some("large")).only_here, 1);
}

/// NODE-21.
#[test]
fn a_keeper_that_started_once_without_its_disk_finds_its_shards_again() {
    let mut world = world_with(97, 1);
    world.kill(1);
    let large = content(8, 500_000);
    put(&mut world, 0, "large", &large);
    until_kept(&mut world, "large");
    world.run_for(10 * SECOND).unwrap();
    world.kill(0);
    world.kill(2);
    let disks = world.take_vaults(2);
    world.start_after(2, SECOND);
    world.run_for(30 * SECOND).unwrap();
    world.kill(2);
    world.put_vaults(2, disks);
    world.start_after(2, SECOND);
    world.start_after(1, SECOND);
    world.run_for(20 * SECOND).unwrap();
    assert!(file(&world, 1, "large") == Some(large));
}

/// NODE-38.
#[test]
#[cfg(feature = "long-tests")]
fn the_report_of_each_file_names_its_devices_and_counts_its_keepers() {
    let mut world = world_with(98, 4);
    let (name, value, path) = ("redundancy".into(), "2+2".into(), Some("b/photo".into()));
    world.ask(0, Request::SetPolicy { space: None, name, value, path }).unwrap().unwrap();
    put(&mut world, 0, "b/photo", &content(1, 9_000));
    world.run_for(60 * SECOND).unwrap();
    world.kill(1);
    world.run_for(60 * SECOND).unwrap();
    put(&mut world, 0, "b/note", &content(2, 9_000));
    put(&mut world, 0, "b/empty", b"");
    world.run_for(60 * SECOND).unwrap();
    (2..6).flat_map(|keeper| world.vaults(keeper)).for_each(|disk| {
        // The history still fits.
        let all: u64 = disk.names().unwrap().iter().filter_map(|name| disk.length(name).unwrap()).sum();
        disk.set_capacity(Some(all + 30_000));
    });
    put(&mut world, 0, "b/unsent", &content(3, 900_000));
    world.run_for(60 * SECOND).unwrap();

    let answer = world.ask_now(0, Request::SafeEach { space: None, path: Some("b".into()) });
    let Some(Ok(Reply::Safe(Safety { each, .. }))) = answer else { panic!("{answer:?}") };
    let other = [world.id(1).to_string()];
    let rows = each.iter().map(|it| (it.path.as_str(), it.whole_on == other, it.keepers, it.may_be_lost));
    let expected = [
        ("b/empty", false, 4, Some(3)),
        ("b/note", false, 3, Some(1)),
        ("b/photo", true, 4, Some(2)),
        ("b/unsent", false, 0, None),
    ];
    assert_eq!(rows.collect::<Vec<_>>(), expected);
}

/// Turns a device and its keeper off for some days. The device renews its segments soon after that.
pub(crate) fn days_later(world: &mut World, days: u32) {
    world.run_for(2 * HOUR).unwrap();
    (0..2).for_each(|node| world.sleep(node));
    world.run_for(days * 24 * HOUR).unwrap();
    (0..2).for_each(|node| world.wake(node));
    world.run_for(2 * HOUR).unwrap();
}

/// NODE-20.
#[test]
#[cfg(feature = "long-tests")]
fn the_retention_begins_when_a_keeper_learns_that_content_is_unused() {
    let mut world = alone_with_keeper(98);
    let stays_after = |world: &mut World, days| {
        world.edit(0, "/d", &["large"], |vfs| vfs.remove_all(&cs_sim::scene::path("large")));
        days_later(world, days);
        used(world, 1) > 500_000
    };
    days_later(&mut world, 1);
    assert!(stays_after(&mut world, 40));
    // Content that is used again gets the whole time again.
    put(&mut world, 0, "large", &content(7, 500_000));
    days_later(&mut world, 20);
    assert_eq!([40, 29, 8].map(|days| stays_after(&mut world, days)), [true, true, false]);
}
