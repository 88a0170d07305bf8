//! A file that is damaged on one device stays whole on the others, whatever happens before it is fetched again.

use std::time::Duration;

use cs_folder::IGNORE_FILE;
use cs_proto::api::{Access, Request};
use cs_sim::scene::{file, path, put, world_of};
use cs_sim::{Script, World, run_with_plant};

const LIMIT: Duration = Duration::from_secs(600);

/// Runs some steps on the first of two devices, lets the second join, and runs more steps.
fn passes(before: &str, after: &str, check: fn(&mut World)) {
    let share = r#"[1500,{"Share":{"node":0,"space":0}}]"#;
    let join = r#"[3000,{"Join":{"inviter":0,"node":1,"space":0,"means":"Invitation"}}]"#;
    let script: Script =
        ["[1,2]", share, before, join, r#"[3000,"Rest"]"#, after].join("\n").parse().unwrap();
    assert_eq!(run_with_plant(&script, LIMIT, false, check).err(), None);
}

fn assert_second_keeps(world: &mut World, name: &str) {
    world.heal();
    world.run_for(LIMIT / 2).unwrap();
    assert!(world.directory(1, "/s0").unwrap().get(&path(name)).is_some(), "{name} is gone");
}

#[test]
fn a_damaged_ignore_file_is_fetched_again_and_releases_nothing() {
    let (mut world, _) = world_of(3, &[Access::Write]);
    put(&mut world, 0, IGNORE_FILE, b".env\n");
    put(&mut world, 0, ".env", b"secret");
    world.run_for(Duration::from_secs(90)).unwrap();
    world.kill(0);
    assert!(world.directory(0, "/d").unwrap().damage(&path(IGNORE_FILE), 1));
    world.start_after(0, Duration::from_secs(5));
    put(&mut world, 0, "later", b"open");
    world.run_for(Duration::from_secs(90)).unwrap();
    assert_eq!([0, 1].map(|node| file(&world, node, IGNORE_FILE).unwrap()), [b".env\n"; 2]);
    assert_eq!([".env", "later"].map(|name| file(&world, 1, name).is_some()), [false, true]);
}

#[test]
fn a_seal_does_not_delete_a_damaged_member() {
    let steps = r#"
        [0,{"Transact":{"node":0,"space":0,"path":"b.db","closes":true}}]
        [0,{"Write":{"node":0,"space":0,"path":"b.db-journal","len":300}}]
        [0,{"DamageFile":{"node":0,"space":0,"path":"b.db-journal","at":101}}]
        [3000,{"Transact":{"node":0,"space":0,"path":"b.db","closes":false}}]
        [10000,"Heal"]"#;
    passes("", steps, |world| assert_second_keeps(world, "b.db-journal"));
}

#[test]
fn a_database_that_is_damaged_before_its_index_is_lost_stays_whole_elsewhere() {
    let before = r#"[3000,{"Transact":{"node":0,"space":0,"path":"b.db","closes":true}}]"#;
    passes(before, "", |world| {
        let database = |world: &World, node| world.directory(node, "/s0").unwrap().get(&path("b.db"));
        let intact = database(world, 1);
        world.run_for(Duration::from_secs(10)).unwrap();
        assert!(world.directory(0, "/s0").unwrap().damage(&path("b.db"), 300));
        world.lose_indexes(0);
        world.start_after(0, Duration::ZERO);
        world.run_for(LIMIT / 2).unwrap();
        assert_eq!(database(world, 1), intact);
        world.ask(0, Request::Revert { space: None, path: "b.db".into() }).unwrap().unwrap();
        world.converge(LIMIT).unwrap();
        assert_eq!(database(world, 0), intact);
    });
}

#[test]
fn a_restore_of_a_version_that_is_nowhere_does_not_delete_a_damaged_file() {
    let overwritten = r#"
        [3000,{"Write":{"node":0,"space":0,"path":"f","len":300}}]
        [5000,{"Write":{"node":0,"space":0,"path":"f","len":300}}]
        [5000,{"Write":{"node":0,"space":0,"path":"x","len":300}}]"#;
    let steps = r#"
        [0,{"DamageFile":{"node":0,"space":0,"path":"f","at":101}}]
        [3000,{"Restore":{"node":0,"space":0,"path":"f"}}]
        [10000,"Heal"]"#;
    passes(overwritten, steps, |world| assert_second_keeps(world, "f"));
}
