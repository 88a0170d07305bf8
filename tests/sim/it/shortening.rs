//! Histories that are shortened after a retention time (NODE-44).

use std::time::Duration;

use cs_crypto::epoch::seal_operation;
use cs_engine::Event;
use cs_folder::{Content, FileVersion, Vfs, VfsFile};
use cs_identity::{Signed, SpaceId};
use cs_proto::api::{Access, Obstacle, Reply, Request};
use cs_proto::wire::{Message, Set};
use cs_sim::scene::{conflicts, file, invite, join, join_all, path, put, world_of};
use cs_sim::{Chance, Weather, World};
use cs_store::{OpenOptions, Operation, Store};

use crate::byzantine::{operations, secrets_of};
use crate::healing::finding;
use crate::keeping::keep;
use crate::rewinding::rewind;
use crate::succession::{follow, succeed};

const SECOND: Duration = Duration::from_secs(1);
const LIMIT: Duration = Duration::from_secs(600);
const DAY_MS: i64 = 24 * 60 * 60 * 1000;

/// Enough edits for a manager to shorten the history.
const EDITS: usize = 70;

/// Faster edits would be paced, and get fewer versions.
const EDIT_INTERVAL: Duration = Duration::from_secs(2);

fn retain(world: &mut World, time: &str, path: Option<&str>) {
    let (name, value, path) = ("retention".into(), time.into(), path.map(Into::into));
    world.ask(0, Request::SetPolicy { space: None, name, value, path }).unwrap().unwrap();
}

/// Writes `EDITS` versions of a file. The last one is `NAME 69`.
fn wear(world: &mut World, node: usize, name: &str) {
    for edit in 0..EDITS {
        put(world, node, name, format!("{name} {edit}").as_bytes());
        world.run_for(EDIT_INTERVAL).unwrap();
    }
}

/// Sets all clocks to this many days after the beginning, and restarts the machines that run.
fn go_to_day(world: &mut World, day: i64) {
    for node in 0..world.len() {
        world.skew_clock(node, day * DAY_MS);
        if world.is_up(node) {
            world.expire_replaced(node);
            world.kill(node);
            world.start_after(node, SECOND);
        }
    }
    world.run_for(60 * SECOND).unwrap();
}

fn versions(world: &mut World, node: usize, name: &str) -> usize {
    match world.ask_now(node, Request::Log { space: None, path: Some(name.into()), limit: 1000 }) {
        Some(Ok(Reply::Log { entries })) => entries.len(),
        answer => panic!("{answer:?}"),
    }
}

/// Starts another machine on a day, and lets it ask to join. Returns it, and whether it joined.
fn newcomer(world: &mut World, day: i64, prepare: impl FnOnce(&mut World, usize)) -> (usize, bool) {
    let node = world.add_machine();
    world.skew_clock(node, day * DAY_MS);
    prepare(world, node);
    world.run_for(3 * SECOND).unwrap();
    let invited = invite(world, 0, Access::Write);
    (node, world.ask(node, join(invited.invitation)).unwrap().is_ok())
}

fn mode(world: &World, node: usize, name: &str) -> u32 {
    world.directory(node, "/d").unwrap().stat(&path(name)).unwrap().mode & 0o777
}

#[test]
#[cfg(feature = "long-tests")]
fn old_versions_leave_devices_and_keepers_and_a_newcomer_gets_the_present_files() {
    let (mut world, _) = world_of(801, &[Access::Write]);
    let keeper = world.add_machine();
    world.run_for(3 * SECOND).unwrap();
    keep(&mut world, keeper);
    retain(&mut world, "30d", None);
    retain(&mut world, "forever", Some("diary"));
    put(&mut world, 1, "gone", b"ends the log of device 1");
    wear(&mut world, 1, "note");
    put(&mut world, 0, "gone", b"replaces it");
    wear(&mut world, 0, "note");
    world.edit(0, "/d", &["gone"], |vfs| vfs.remove_all(&path("gone")));
    wear(&mut world, 0, "diary");
    go_to_day(&mut world, 29);
    assert_eq!(versions(&mut world, 1, "note"), 2 * EDITS, "too early");
    put(&mut world, 0, "note", b"recent");
    world.run_for(5 * SECOND).unwrap();
    let before = operations(&mut world, keeper);

    go_to_day(&mut world, 31);
    // The last old version of each device stays, and the recent one.
    assert_eq!([0, 1].map(|node| versions(&mut world, node, "note")), [3, 3]);
    assert_eq!(before - operations(&mut world, keeper), 2 * EDITS as u64 - 1);
    assert_eq!(versions(&mut world, 1, "diary"), EDITS);

    let undo = |name: &str| Request::Restore { space: None, path: name.into(), version: None };
    // A folder lists the last copy of a deleted file while it has it, also after a restart.
    let listed = versions(&mut world, 0, "gone");
    let (new, _) = newcomer(&mut world, 31, |_, _| {});
    go_to_day(&mut world, 32);
    assert_eq!(versions(&mut world, 0, "gone"), listed);
    assert!(listed > versions(&mut world, new, "gone"));
    assert!(world.ask(new, undo("gone")).unwrap().is_err(), "the version before its deletion was removed");
    assert_eq!(file(&world, new, "note").unwrap(), b"recent");
    put(&mut world, 1, "note", b"the log of device 1 continues");
    world.run_for(5 * SECOND).unwrap();
    for node in [0, 1, new] {
        assert_eq!(file(&world, node, "note").unwrap(), b"the log of device 1 continues");
        assert_eq!((conflicts(&mut world, node), versions(&mut world, node, "note")), (vec![], 4));
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_device_that_was_away_for_longer_loses_no_edit_and_brings_nothing_back() {
    let (mut world, _) = world_of(802, &[Access::Write, Access::Write]);
    retain(&mut world, "30d", None);
    put(&mut world, 0, "edited", b"first");
    put(&mut world, 2, "deleted", b"first");
    put(&mut world, 2, "replaced", b"first");
    world.converge(LIMIT).unwrap();
    world.partition(|node| node == 2);
    put(&mut world, 2, "edited", b"made while away");
    ["edited", "deleted", "replaced"].into_iter().for_each(|name| wear(&mut world, 0, name));
    world.edit(0, "/d", &["deleted"], |vfs| vfs.remove_all(&path("deleted")));
    world.run_for(5 * SECOND).unwrap();
    go_to_day(&mut world, 31);
    assert_eq!(versions(&mut world, 1, "edited"), 1);

    world.converge(LIMIT).unwrap();
    for node in 0..3 {
        assert_eq!(file(&world, node, "deleted"), None);
        assert_eq!(file(&world, node, "replaced").unwrap(), b"replaced 69");
        let sides = conflicts(&mut world, node).into_iter().map(|it| (it.path, it.versions.len()));
        assert_eq!(sides.collect::<Vec<_>>(), [("edited".to_owned(), 2)]);
    }
}

/// Returns a world in which device 2 was off while `f0` to `f9` were edited, and the history was
/// shortened. `then` makes further changes before that.
fn world_with_latecomer(seed: u64, then: impl FnOnce(&mut World)) -> World {
    let (mut world, _) = world_of(seed, &[Access::Manage, Access::Write]);
    retain(&mut world, "30d", None);
    for edit in 0..10 {
        (0..10)
            .for_each(|n| put(&mut world, 0, &format!("f{n}"), format!("{n} in version {edit}").as_bytes()));
        world.run_for(5 * SECOND).unwrap();
        world.kill(2);
    }
    // The files must be too old to count as short-lived.
    world.run_for(20 * SECOND).unwrap();
    then(&mut world);
    world.run_for(5 * SECOND).unwrap();
    go_to_day(&mut world, 31);
    // `log` would also list the old versions that the folder still has of a deleted file.
    assert!(world.spaces(0)[0].operations < 20, "one operation is left of each file");
    world
}

#[test]
#[cfg(feature = "long-tests")]
fn a_latecomer_holds_a_large_deletion_back_and_can_undo_it() {
    let names: Vec<String> = (0..10).map(|n| format!("f{n}")).collect();
    let mut world = world_with_latecomer(808, |world| {
        names.iter().for_each(|name| world.edit(0, "/d", &[name], |vfs| vfs.remove_all(&path(name))));
    });
    world.start_after(2, SECOND);
    world.run_for(60 * SECOND).unwrap();
    go_to_day(&mut world, 32);
    assert_eq!(world.spaces(2)[0].held_deletions, 10);
    world.ask(2, Request::Restore { space: None, path: "f4".into(), version: None }).unwrap().unwrap();
    world.ask(2, Request::Deletions { space: None, accept: false }).unwrap().unwrap();
    world.run_for(60 * SECOND).unwrap();
    assert_eq!(file(&world, 0, "f3").unwrap(), b"3 in version 0");
}

#[test]
#[cfg(feature = "long-tests")]
fn the_store_shrinks_and_keeps_the_versions_whose_deletion_is_held_back() {
    let (mut world, _) = world_of(797, &[Access::Write]);
    retain(&mut world, "30d", None);
    // Long paths make large operations.
    let dir = vec!["x".repeat(250); 12].join("/");
    let names: Vec<String> = (0..40).map(|n| format!("{dir}/{n}")).collect();
    for edit in 0..40 {
        names.iter().for_each(|name| put(&mut world, 0, name, format!("{name} {edit}").as_bytes()));
        world.run_for(2 * SECOND).unwrap();
    }
    names.iter().for_each(|name| world.edit(0, "/d", &[name], |vfs| vfs.remove_all(&path(name))));
    world.run_for(60 * SECOND).unwrap();
    let size =
        |world: &World| Store::open(world.disk(1).crash(0), OpenOptions::default()).unwrap().0.log_bytes();
    let before = size(&world);
    go_to_day(&mut world, 31);
    world.run_for(LIMIT).unwrap();
    assert!(size(&world) < before / 10, "{before} bytes before, {} after", size(&world));

    go_to_day(&mut world, 32);
    world.ask(1, Request::Deletions { space: None, accept: false }).unwrap().unwrap();
    world.run_for(60 * SECOND).unwrap();
    assert_eq!(file(&world, 0, &names[3]), Some(format!("{} 39", names[3]).into_bytes()));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_latecomer_whose_files_only_have_new_times_gets_the_present_ones_and_can_restore_its_own() {
    let mut world = world_with_latecomer(809, |_| {});
    put(&mut world, 2, "f3", b"3 in version 0");
    world.start_after(2, SECOND);
    world.run_for(60 * SECOND).unwrap();
    assert_eq!(
        (file(&world, 2, "f3").unwrap(), conflicts(&mut world, 2)),
        (b"3 in version 9".into(), vec![])
    );
    world.ask(2, Request::Restore { space: None, path: "f4".into(), version: None }).unwrap().unwrap();
    world.run_for(60 * SECOND).unwrap();
    assert_eq!(file(&world, 0, "f4").unwrap(), b"4 in version 0");
}

#[test]
#[cfg(feature = "long-tests")]
fn a_restored_manager_that_shortens_again_can_still_invite() {
    let (mut world, _) = world_of(799, &[Access::Write, Access::Write]);
    retain(&mut world, "40d", None);
    wear(&mut world, 0, "note");
    // The keys are replaced after 30 days, so the backup lacks only the list.
    go_to_day(&mut world, 31);
    let backup = world.back_up(0);
    world.kill(2);
    go_to_day(&mut world, 41);
    world.kill(1);
    world.set_back(0, &backup, true);
    [0, 2].into_iter().for_each(|node| world.start_after(node, SECOND));
    world.run_for(2 * LIMIT).unwrap();
    assert_eq!(versions(&mut world, 2, "note"), 1);
    world.start_after(1, SECOND);
    world.run_for(LIMIT).unwrap();
    let (new, has_joined) = newcomer(&mut world, 41, |_, _| {});
    world.run_for(60 * SECOND).unwrap();
    assert!(has_joined);
    assert_eq!(
        (file(&world, new, "note").unwrap(), versions(&mut world, new, "note")),
        (b"note 69".into(), 1)
    );
}

#[test]
#[cfg(feature = "long-tests")]
fn a_list_that_becomes_void_brings_no_old_version_back() {
    let (mut world, _) = world_of(798, &[Access::Manage, Access::Write, Access::Write]);
    retain(&mut world, "30d", None);
    put(&mut world, 2, "note", b"first");
    world.converge(LIMIT).unwrap();
    [0, 3].into_iter().for_each(|node| world.kill(node));
    wear(&mut world, 2, "note");
    go_to_day(&mut world, 31);
    // Device 3 gets only the last version. All devices that have the others are then lost.
    world.start_after(3, SECOND);
    world.run_for(LIMIT).unwrap();
    assert_eq!(file(&world, 3, "note").unwrap(), b"note 69");
    [1, 2, 3].into_iter().for_each(|node| world.kill(node));
    world.start_after(0, SECOND);
    world.run_for(5 * SECOND).unwrap();
    world.ask(0, Request::Revoke { space: None, node: world.id(1).to_string() }).unwrap().unwrap();
    world.start_after(3, SECOND);
    world.run_for(LIMIT).unwrap();
    for node in [0, 3] {
        assert_eq!(
            (file(&world, node, "note").unwrap(), conflicts(&mut world, node)),
            (b"note 69".into(), vec![])
        );
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_private_file_stays_private_without_the_version_that_made_it_so() {
    let (mut world, _) = world_of(803, &[Access::Write]);
    retain(&mut world, "30d", None);
    let write_privately = |world: &mut World, text: &str| {
        world.edit(0, "/d", &["key"], |vfs| {
            assert!(vfs.put(&path("key"), text.as_bytes()));
            let time = vfs.stat(&path("key")).unwrap().mtime_ns;
            vfs.open_or_create(&path("key")).unwrap().set_meta(0o600, time).unwrap();
        });
        world.run_for(EDIT_INTERVAL).unwrap();
    };
    (0..EDITS).for_each(|edit| write_privately(&mut world, &edit.to_string()));
    go_to_day(&mut world, 31);
    let (new, _) = newcomer(&mut world, 31, |_, _| {});
    world.converge(LIMIT).unwrap();
    assert_eq!((versions(&mut world, new, "key"), mode(&world, new, "key")), (1, 0o600));
}

#[test]
#[cfg(feature = "long-tests")]
fn the_history_stays_while_only_the_manager_has_the_newest_versions() {
    let (mut world, _) = world_of(804, &[Access::Write]);
    retain(&mut world, "30d", None);
    world.kill(1);
    wear(&mut world, 0, "note");
    (0..2).for_each(|node| world.skew_clock(node, 31 * DAY_MS));
    world.run_for(Duration::from_secs(25 * 60 * 60)).unwrap();
    assert_eq!(versions(&mut world, 0, "note"), EDITS);
    let notice = |world: &mut World| finding(world, 0, "The history is shortened only while");
    assert!(notice(&mut world).is_some());
    world.start_after(1, SECOND);
    world.run_for(2 * LIMIT).unwrap();
    assert!(notice(&mut world).is_none());
    assert_eq!(versions(&mut world, 1, "note"), 1);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_member_with_the_first_version_prevents_shortening_and_cannot_join_afterwards() {
    let mut world = World::new(805, 2, Weather::default());
    world.be_first_version(1);
    join_all(&mut world, &[Access::Write]);
    retain(&mut world, "30d", None);
    wear(&mut world, 0, "note");
    go_to_day(&mut world, 31);
    assert_eq!(versions(&mut world, 0, "note"), EDITS);
    assert!(finding(&mut world, 0, "The history is not shortened until").is_some());

    world.ask(0, Request::Revoke { space: None, node: world.id(1).to_string() }).unwrap().unwrap();
    world.run_for(60 * SECOND).unwrap();
    assert_eq!(versions(&mut world, 0, "note"), 1);
    assert!(!newcomer(&mut world, 31, World::be_first_version).1);
    assert!(world.take_events().iter().any(|(.., event)| matches!(event, Event::TooOldToJoin { .. })));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_manager_that_was_away_cannot_revoke_the_only_version_that_is_left() {
    let (mut world, _) = world_of(806, &[Access::Manage, Access::Write]);
    retain(&mut world, "30d", None);
    world.converge(LIMIT).unwrap();
    world.partition(|node| node == 1);
    wear(&mut world, 2, "note");
    go_to_day(&mut world, 31);
    world.ask(1, Request::Revoke { space: None, node: world.id(2).to_string() }).unwrap().unwrap();
    world.heal();
    world.run_for(LIMIT).unwrap();
    for node in [0, 1] {
        assert_eq!(file(&world, node, "note").unwrap(), b"note 69");
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_revoked_writer_cannot_sign_with_the_numbers_of_removed_versions() {
    let (mut world, space) = world_of(807, &[Access::Write, Access::Read]);
    let space: SpaceId = space.parse().unwrap();
    retain(&mut world, "30d", None);
    wear(&mut world, 1, "note");
    let (graph, secrets, _) = secrets_of(&mut world, 1, space);
    let (store, _) = Store::open(world.disk(1).crash(0), OpenOptions::default()).unwrap();
    let stored = store.operations(&space).unwrap().map(|id| store.operation(&id.unwrap()).unwrap().unwrap());
    let own: Vec<Signed<Operation>> = stored
        .map(|bytes| Signed::from_bytes(&bytes).unwrap())
        .filter(|it: &Signed<Operation>| it.author == world.id(1))
        .collect();
    go_to_day(&mut world, 31);
    assert_eq!(versions(&mut world, 0, "note"), 1);
    world.ask(0, Request::Revoke { space: None, node: world.id(1).to_string() }).unwrap().unwrap();
    world.run_for(10 * SECOND).unwrap();

    let last = &own[EDITS - 1];
    let (deps, clock) = (vec![last.id()], last.clock + 1);
    let mut forged = Operation { deps, clock, control_heads: graph.heads(), ..own[5].value().clone() };
    let mut body = vec![1];
    FileVersion::new(path("note"), Content::Dir).encode(&mut body);
    forged.sealed = seal_operation(&secrets.root.root_key(), &forged.aad(), &body);
    let items = vec![forged.sign(world.secret(1)).unwrap().bytes().to_vec().into()];
    let before = operations(&mut world, 0);
    // A reader passes the operation on.
    world.inject(
        2,
        0,
        Message::Answer { space: space.into(), set: Set::Operations, items, done: true }.to_bytes(),
    );
    world.run_for(30 * SECOND).unwrap();
    assert_eq!(operations(&mut world, 0), before + 1);
    assert_eq!(file(&world, 0, "note").unwrap(), b"note 69");
}

/// Two managers and two writers edit a few files for months. Some of them are cut off each month.
#[test]
#[cfg(feature = "long-tests")]
fn nothing_is_lost_in_months_of_edits_with_devices_that_come_and_go() {
    let seeds =
        std::env::var("COSYNC_SEEDS").map_or(cs_sim::sample_or_full(1, 2), |seeds| seeds.parse().unwrap());
    for seed in 810..810 + seeds {
        let (mut world, _) = world_of(seed, &[Access::Manage, Access::Write, Access::Write]);
        let mut chance = Chance::new(seed, "months");
        retain(&mut world, "30d", None);
        for month in 1..=4 {
            let away = chance.index(5);
            world.partition(|node| node == away);
            for _ in 0..100 {
                let (node, name) = (chance.index(4), format!("f{}", chance.index(3)));
                if node == away && !chance.one_in(10) {
                    continue;
                } else if chance.one_in(10) {
                    world.edit(node, "/d", &[&name], |vfs| vfs.remove_all(&path(&name)));
                } else {
                    put(&mut world, node, &name, &chance.noise(40));
                }
                world.run_for(SECOND + chance.span(SECOND)).unwrap();
            }
            go_to_day(&mut world, 31 * month);
            world.converge(LIMIT).unwrap_or_else(|violation| panic!("seed {seed}: {violation:?}"));
            for conflict in conflicts(&mut world, 0) {
                let resolve = Request::Resolve { space: None, path: conflict.path, keep: "newest".into() };
                world.ask(0, resolve).unwrap().unwrap();
            }
            world.converge(LIMIT).unwrap_or_else(|violation| panic!("seed {seed}: {violation:?}"));
        }
        go_to_day(&mut world, 160);
        let (new, _) = newcomer(&mut world, 160, |_, _| {});
        world.converge(LIMIT).unwrap_or_else(|violation| panic!("seed {seed}: {violation:?}"));
        let left = operations(&mut world, new);
        assert!(left < 100, "seed {seed}: {left}");
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_rewind_to_a_removed_version_does_not_delete_the_file() {
    let (mut world, _) = world_of(830, &[Access::Write]);
    retain(&mut world, "30d", None);
    let at = world.unix_ms(0) + 10_000;
    wear(&mut world, 0, "note");
    go_to_day(&mut world, 31);
    assert_eq!(rewind(&mut world, 0, at), [("note".into(), Obstacle::NoHistory)]);
    assert_eq!(file(&world, 0, "note").unwrap(), b"note 69");
}

/// NODE-75.
#[test]
#[cfg(feature = "long-tests")]
fn versions_that_a_stolen_device_removed_return_with_the_succession() {
    let (mut world, space) = world_of(5931, &[Access::Manage, Access::Write]);
    wear(&mut world, 0, "note");
    world.kill(1);
    retain(&mut world, "30d", None);
    go_to_day(&mut world, 31);
    assert_eq!(versions(&mut world, 2, "note"), 1);
    world.destroy(0);
    world.expel(&space, 0);
    world.start_after(1, SECOND);
    world.run_for(5 * SECOND).unwrap();
    assert_eq!(versions(&mut world, 1, "note"), 1);
    let (name, value) = ("retention".into(), "forever".into());
    world.ask(1, Request::SetPolicy { space: None, name, value, path: None }).unwrap().unwrap();
    let code = succeed(&mut world, 1, &[0]);
    follow(&mut world, 2, &code);
    let new = world.add_machine();
    world.skew_clock(new, 31 * DAY_MS);
    world.run_for(3 * SECOND).unwrap();
    let invited = invite(&mut world, 1, Access::Write);
    world.ask(new, join(invited.invitation)).unwrap().unwrap();
    world.converge(LIMIT).unwrap();
    assert_eq!([1, 2, new].map(|node| versions(&mut world, node, "note")), [EDITS; 3]);
}

/// NODE-77.
#[test]
#[cfg(feature = "long-tests")]
fn removed_versions_stay_in_the_store_of_a_keeper_for_its_hold() {
    let (mut world, space) = world_of(5932, &[]);
    let keeper = crate::keeper_faults::add_machine(&mut world);
    crate::hold::keep_for(&mut world, keeper, Duration::from_millis(14 * DAY_MS as u64));
    retain(&mut world, "30d", None);
    wear(&mut world, 0, "note");
    go_to_day(&mut world, 31);
    assert_eq!(versions(&mut world, 0, "note"), 1);
    let stored = [44, 46].map(|day| {
        // The store is compacted only if it has much garbage.
        world.kill(keeper);
        let (mut store, _) = Store::open(world.disk(keeper), OpenOptions::default()).unwrap();
        for round in 0..20 {
            store.put_local(b"garbage", &vec![round; 256 << 10]).unwrap();
            store.commit().unwrap();
        }
        drop(store);
        world.skew_clock(keeper, day * DAY_MS);
        world.start_after(keeper, SECOND);
        world.run_for(150 * SECOND).unwrap();
        let (store, _) = Store::open(world.disk(keeper).crash(0), OpenOptions::default()).unwrap();
        assert!(store.log_bytes() < 1 << 20, "it was compacted");
        store.locations(&space.parse().unwrap()).unwrap().len()
    });
    assert_eq!(stored[0] - stored[1], EDITS - 1, "{stored:?}");
}
