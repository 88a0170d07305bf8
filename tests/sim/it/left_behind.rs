//! A device that is behind revokes a lost one. What the keeper had of that one waits for a decision (NODE-125).

use std::time::Duration;

use cs_proto::api::{Access, PastQuery, PastSelection, Request};
use cs_proto::build;
use cs_sim::scene::{conflicts, file, put, world_of};
use cs_sim::{Preview, World};

use crate::keeper_faults::add_machine;
use crate::keeping::keep;

const MINUTE: Duration = Duration::from_secs(60);

/// Device 1 has written `new`, `both` and the document `d.json`. Device 0 has revoked it without them.
fn revoked_from_behind(seed: u64) -> (World, Preview) {
    let (mut world, space) = world_of(seed, &[Access::Write]);
    let keeper = add_machine(&mut world);
    keep(&mut world, keeper);
    put(&mut world, 0, "both", b"\0first");
    world.run_for(MINUTE).unwrap();
    world.partition(|node| node == 0);
    ["new", "both"].into_iter().for_each(|name| put(&mut world, 1, name, b"\0lost"));
    assert!(world.put_key(1, &space, "d.json", "k1"));
    put(&mut world, 0, "both", b"\0mine");
    world.run_for(2 * MINUTE).unwrap();
    world.destroy(1);
    world.ask(0, Request::Revoke { space: None, node: world.id(1).to_string() }).unwrap().unwrap();
    world.heal();
    world.run_for(10 * MINUTE).unwrap();
    assert_eq!(file(&world, 0, "new"), None, "access has ended at once");
    assert!(is_in_status(&mut world));
    let preview = waiting(&mut world);
    assert_eq!(Vec::from_iter(preview.entries.iter().map(|it| &it.path)), ["both", "d.json", "new"]);
    (world, preview)
}

fn waiting(world: &mut World) -> Preview {
    world.check_past(0, build!(PastQuery { select: PastSelection::Revoked })).unwrap().unwrap()
}

fn is_in_status(world: &mut World) -> bool {
    world.spaces(0)[0].problems.iter().any(|it| it.why.contains("cosync restore --revoked"))
}

fn decide(world: &mut World, preview: &Preview) {
    assert_eq!(world.rewind(0, preview), Some(Vec::new()));
    world.run_for(MINUTE).unwrap();
    world.kill(0);
    world.start_after(0, Duration::ZERO);
    world.run_for(MINUTE).unwrap();
    assert!(waiting(world).entries.is_empty() && !is_in_status(world));
}

#[test]
#[cfg(feature = "long-tests")]
fn accepted_changes_arrive_and_replace_no_other_edit() {
    let (mut world, preview) = revoked_from_behind(1);
    decide(&mut world, &preview);
    assert_eq!(file(&world, 0, "new").as_deref(), Some(&b"\0lost"[..]));
    assert!(String::from_utf8(file(&world, 0, "d.json").unwrap()).unwrap().contains("k1"));
    assert_eq!(Vec::from_iter(conflicts(&mut world, 0).into_iter().map(|it| it.path)), ["both"]);
}

#[test]
#[cfg(feature = "long-tests")]
fn declined_changes_stay_out() {
    let (mut world, mut preview) = revoked_from_behind(2);
    preview.rewind.accepts = Some(false);
    decide(&mut world, &preview);
    assert_eq!(
        ["new", "d.json", "both"].map(|name| file(&world, 0, name)),
        [None, None, Some(b"\0mine".to_vec())]
    );
}
