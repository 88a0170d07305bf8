//! A device that has no side of a group's conflict gets one (NODE-60).

use std::collections::BTreeSet;

use cs_proto::api::Access;
use cs_sim::World;
use cs_sim::scene::{invite, join};

use crate::groups::{Device, MAIN, SECOND, apart, converge, devices};

fn newcomer(world: &mut World, inviter: usize) -> usize {
    let newcomer = world.add_machine();
    world.run_for(3 * SECOND).unwrap();
    let invited = invite(world, inviter, Access::Write);
    world.ask(newcomer, join(invited.invitation)).unwrap().unwrap();
    world.run_for(60 * SECOND).unwrap();
    newcomer
}

#[test]
fn a_device_that_joins_during_a_conflict_gets_a_side_that_is_at_hand_and_then_the_decision() {
    for (absent, commit, database) in [(0, 3, (1, Some(3))), (1, 2, (2, None))] {
        let mut world = devices(45, &[Access::Manage]);
        let first = |it: &mut Device<'_>| (it.commit(2), it.checkpoint(2)).1;
        apart(&mut world, first, |it| (it.commit(3), it.log(3)).1);
        world.kill(absent);
        let newcomer = newcomer(&mut world, 1 - absent);
        let mut device = Device(&mut world, newcomer);
        assert_eq!(device.reachable("p/.git/refs/heads"), BTreeSet::from([1, commit]));
        assert_eq!(
            [2, 3].map(|it| device.text(&format!("p/file{it}")).is_some()),
            [commit == 2, commit == 3]
        );
        assert_eq!(device.database("db"), database);
        assert_eq!(device.conflicts(), ["db", "p/.git"]);

        world.start_after(absent, SECOND);
        world.run_for(60 * SECOND).unwrap();
        for path in ["db", "p/.git"] {
            Device(&mut world, newcomer).resolve(path, "theirs").unwrap();
        }
        converge(&mut world);
        assert_eq!(
            Device(&mut world, newcomer).reachable("p/.git/refs/heads"),
            BTreeSet::from([1, 5 - commit])
        );
        assert_ne!(Device(&mut world, newcomer).database("db"), database);
    }
}

#[test]
fn a_device_that_was_away_gets_a_side_too() {
    let mut world = devices(46, &[Access::Write; 2]);
    world.kill(2);
    let first = |it: &mut Device<'_>| (it.remove("p/file1"), it.commit(2), it.checkpoint(2)).2;
    apart(&mut world, first, |it| (it.commit(3), it.log(3)).1);
    world.kill(1);
    world.start_after(2, SECOND);
    world.run_for(90 * SECOND).unwrap();
    let mut device = Device(&mut world, 2);
    assert_eq!(device.reachable("p/.git/refs/heads"), BTreeSet::from([1, 2]));
    assert_eq!(["p/file1", "p/file2", "p/file3"].map(|it| device.text(it).is_some()), [false, true, false]);
    assert_eq!(device.database("db"), (2, None));
    assert_eq!(device.conflicts(), ["db", "p/.git"]);
}

#[test]
fn a_new_device_gets_a_repository_whose_waiting_hook_is_on_no_connected_device() {
    for is_in_conflict in [false, true] {
        let mut world = devices(47, &[Access::Write]);
        let second = |it: &mut Device<'_>| (it.put("p/.git/hooks/pre-commit", "program"), it.commit(3)).1;
        let first = |it: &mut Device<'_>| match is_in_conflict {
            true => it.commit(2),
            false => it.put("other", "no commit"),
        };
        apart(&mut world, first, second);
        world.kill(1);
        let newcomer = newcomer(&mut world, 0);
        let (main, device) = (Device(&mut world, 0).text(MAIN), Device(&mut world, newcomer));
        assert_eq!([device.text(MAIN), device.text("p/.git/hooks/pre-commit")], [main, None]);
    }
}
