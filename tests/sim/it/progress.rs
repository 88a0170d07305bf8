//! Long work on a folder shows how far it is, also if no content moves.

use std::time::Duration;

use cs_folder::{MemVfs, Rename, Vfs};
use cs_proto::api::{Access, ConditionKind, SpaceState};
use cs_sim::World;
use cs_sim::scene::{conditions, path, put, world_of};

const LIMIT: Duration = Duration::from_secs(600);
const FILES: usize = 1500;

/// Lets a world settle. Returns the counts that a device shows for a kind meanwhile, without repeats.
fn counts_shown(world: &mut World, node: usize, kind: ConditionKind) -> Vec<u64> {
    let mut counts = Vec::new();
    let end = world.now() + Duration::from_secs(20);
    while world.now() < end {
        let steps = world.steps(node);
        world.run_until(end, |world| world.steps(node) > steps).unwrap();
        let report = conditions(world, node);
        if let Some(shown) = report.conditions.iter().find(|it| it.kind == kind) {
            assert!(matches!(report.status.spaces[0].state, SpaceState::Scanning | SpaceState::Syncing));
            counts.push(shown.count);
        }
    }
    world.converge(LIMIT).unwrap();
    assert_eq!(conditions(world, node).conditions, []);
    counts.dedup();
    counts
}

#[test]
#[cfg(feature = "long-tests")]
fn both_devices_count_the_changes_of_a_large_rename() {
    let (mut world, _) = world_of(1, &[Access::Write]);
    for number in 0..FILES {
        put(&mut world, 0, &format!("a/{}/{number}", number / 50), b"");
    }
    counts_shown(&mut world, 0, ConditionKind::FindingChanges);
    let rename = |world: &mut World, from, to| {
        let on_disk = |vfs: &MemVfs| vfs.rename(&path(from), &path(to), Rename::NoReplace).unwrap();
        world.edit(0, "/d", &[from, to], on_disk);
    };

    rename(&mut world, "a", "b");
    let found = counts_shown(&mut world, 0, ConditionKind::FindingChanges);
    assert!(found.len() > 1 && found.is_sorted(), "{found:?}");

    rename(&mut world, "b", "c");
    let left = counts_shown(&mut world, 1, ConditionKind::ApplyingChanges);
    assert!(left.len() > 1, "{left:?}");
}
