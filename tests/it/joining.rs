//! Devices that join with an old copy of the folder (NODE-17).

use std::time::Duration;

use cs_folder::Vfs;
use cs_proto::api::Access;
use cs_proto::wire::{Message, Set};
use cs_tests::sim::{Weather, World};

use crate::stories::{conflicts, file, invite, join, path, put, share};

const WHILE: Duration = Duration::from_secs(60);

/// The inviter sends no version for a while, so the two are in sync with each other.
#[test]
fn two_devices_that_join_at_once_do_not_take_each_other_for_the_space() {
    let mut world = World::new(1, 3, Weather::default());
    world.run_for(WHILE).unwrap();
    for node in 0..3 {
        ["edited", "deleted"].iter().for_each(|name| put(&mut world, node, name, b"\0old"));
    }
    share(&mut world, 0);
    world.run_for(WHILE).unwrap();
    put(&mut world, 0, "edited", b"\0new");
    world.edit(0, "/d", &["deleted"], |vfs| vfs.remove_file(&path("deleted")).unwrap());
    world.run_for(WHILE).unwrap();

    world.tamper(0, |message| match message {
        Message::Answer { set: Set::Operations, .. } => None,
        other => Some(other),
    });
    for node in [1, 2] {
        let ticket = invite(&mut world, 0, Access::Write).invitation;
        world.ask(node, join(ticket)).unwrap().unwrap();
    }
    world.run_for(WHILE).unwrap();
    world.tamper(0, Some);
    world.converge(5 * WHILE).unwrap();
    for node in 0..3 {
        let found = ["edited", "deleted"].map(|name| file(&world, node, name));
        assert_eq!(found, [Some(b"\0new".to_vec()), None], "n{node}");
        assert_eq!(conflicts(&mut world, node), []);
    }
}
