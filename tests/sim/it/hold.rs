//! A thief cannot destroy the backup on a keeper with a hold (NODE-77, NODE-78). Device 0 is stolen.

use std::time::Duration;

use cs_proto::api::{Call, KeepWith, ProblemCode, Reply, Request, SpaceState};
use cs_proto::build;
use cs_proto::ticket::RecoveryKey;
use cs_sim::World;
use cs_sim::scene::{file, path, put, world_of};

use crate::keeper_faults::add_machine;
use crate::keeping::{content, until_kept, used};
use crate::succession::{follow, paper_key, recover, revoke, succeed};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(60 * 60);
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

const KEEPER: usize = 1;
const SIZE: usize = 300_000;

/// Returns a world with the file `work` on a keeper that holds for 14 days, the space and its key.
fn backup(seed: u64) -> (World, String, String) {
    backup_for(seed, 14 * DAY)
}

fn backup_for(seed: u64, hold: Duration) -> (World, String, String) {
    let (mut world, space) = world_of(seed, &[]);
    add_machine(&mut world);
    keep_for(&mut world, KEEPER, hold);
    put(&mut world, 0, "work", &content(1, SIZE));
    until_kept(&mut world, "work");
    let key = paper_key(&mut world, 0);
    (world, space, key)
}

pub(crate) fn keep_for(world: &mut World, keeper: usize, hold: Duration) {
    let invite = Request::InviteKeeper { space: None, expires_s: 60 };
    let Ok(Reply::Invited(invited)) = world.ask(0, invite).unwrap() else { panic!("no invitation") };
    let terms = build!(KeepWith { ticket: invited.invitation, room: 1 << 30, hold_s: Some(hold.as_secs()) });
    world.call(keeper, Call::KeepWith(terms)).unwrap().unwrap();
}

fn purge(world: &mut World) {
    world.ask(0, Request::Purge { space: None, path: "work".into() }).unwrap().unwrap();
    world.run_for(60 * SECOND).unwrap();
}

/// Returns what `purge` reports of the keeper.
fn reported(world: &mut World) -> (String, Option<u64>) {
    let Ok(Reply::Purges { purges }) = world.ask(0, Request::Purges { space: None }).unwrap() else {
        panic!()
    };
    let keeper = purges[0].members.iter().find(|member| member.is_keeper).unwrap();
    (keeper.state.clone(), keeper.hold_s)
}

fn days_later(world: &mut World, days: u32) {
    world.advance_clocks(days * DAY);
    world.run_for(HOUR + 60 * SECOND).unwrap();
}

fn restores(world: &mut World, node: usize) -> bool {
    world.ask(node, Request::Restore { space: None, path: "work".into(), version: None }).unwrap().unwrap();
    world.run_for(60 * SECOND).unwrap();
    file(world, node, "work") == Some(content(1, SIZE))
}

#[test]
#[cfg(feature = "long-tests")]
fn a_purge_reports_the_wait_and_is_carried_out_after_it() {
    let (mut world, ..) = backup(5921);
    purge(&mut world);
    world.kill(KEEPER);
    world.start_after(KEEPER, SECOND);
    days_later(&mut world, 13);
    assert_eq!(reported(&mut world), ("holding".into(), Some(14 * DAY.as_secs())));
    assert!(used(&world, KEEPER) > SIZE as u64);
    days_later(&mut world, 1);
    assert_eq!(reported(&mut world).0, "confirmed");
    assert!(used(&world, KEEPER) < SIZE as u64 / 10);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_file_that_a_thief_has_purged_is_restored_and_stays_after_the_succession() {
    let (mut world, space, key) = backup(5922);
    purge(&mut world);
    world.kill(0);
    let owner = recover(&mut world, &key, &space).unwrap();
    let code = succeed(&mut world, owner, &[0]);
    follow(&mut world, KEEPER, &code);
    world.destroy(owner);
    days_later(&mut world, 15);
    let again = recover(&mut world, &key, &space).unwrap();
    assert!(restores(&mut world, again));
}

#[test]
fn a_held_file_can_be_restored_before_anybody_follows() {
    let (mut world, space, key) = backup(5923);
    purge(&mut world);
    world.kill(0);
    let owner = recover(&mut world, &key, &space).unwrap();
    assert!(restores(&mut world, owner));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_revoked_key_or_keeper_still_gives_the_backup_until_the_hold_is_over() {
    for (seed, revokes_key, revokes_keeper) in [(5924, true, false), (5925, false, true), (5926, true, true)]
    {
        let (mut world, space, key) = backup(seed);
        let ids = [world.id(KEEPER), key.parse::<RecoveryKey>().unwrap().secret.node_id()];
        for (id, _) in
            ids.into_iter().zip([revokes_keeper, revokes_key]).filter(|(_, revokes)| *revokes).rev()
        {
            revoke(&mut world, 0, id.to_string());
        }
        world.kill(0);
        days_later(&mut world, 13);
        let owner = recover(&mut world, &key, &space).unwrap();
        assert!(file(&world, owner, "work") == Some(content(1, SIZE)), "{seed}");
        let status = world.spaces(owner).remove(0);
        assert!(
            status.state == SpaceState::UpToDate && status.problems[0].why.contains("succeed"),
            "{status:?}"
        );
        if revokes_keeper {
            let code = succeed(&mut world, owner, &[0]);
            follow(&mut world, KEEPER, &code);
            world.expel(&space, 0);
            world.destroy(0);
            put(&mut world, owner, "new", b"goes on");
            world.converge(300 * SECOND).unwrap();
        } else {
            days_later(&mut world, 1);
            assert_eq!(world.spaces(owner)[0].state, SpaceState::Stopped);
            assert_eq!(recover(&mut world, &key, &space), Err(ProblemCode::BadInvitation));
        }
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn deleted_content_stays_for_a_hold_that_is_longer_than_a_month() {
    let (mut world, ..) = backup_for(5927, 90 * DAY);
    world.edit(0, "/d", &["work"], |vfs| vfs.remove_all(&path("work")));
    let is_kept = [8, 40, 40, 15].map(|days| {
        days_later(&mut world, days);
        used(&world, KEEPER) > SIZE as u64
    });
    assert_eq!(is_kept, [true, true, true, false]);
}
