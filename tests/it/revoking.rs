//! Revokes devices that have written many files (NODE-41).

use std::time::Duration;

use cs_identity::control::MAX_FRONTIER_DOCUMENTS;
use cs_node::api::{Access, Request};
use cs_tests::sim::World;

use crate::stories::{file, invite, path, put, world_of};

const WHILE: Duration = Duration::from_secs(60);

/// Lets a device write empty files, which device 0 only lists, and revokes it then.
fn write_and_revoke(world: &mut World, node: usize, files: usize) {
    world.ask(0, Request::Skip { space: None, paths: vec!["a".into()] }).unwrap().unwrap();
    let before = world.spaces(0)[0].files;
    world.edit(node, "/d", &["a"], |vfs| {
        (0..files).for_each(|n| assert!(vfs.put(&path(&format!("a/{node}/{}/{n}", n / 100)), b"")));
    });
    world.run_for(WHILE).unwrap();
    world.ask(0, Request::Revoke { space: None, node: world.id(node).to_string() }).unwrap().unwrap();
    put(world, node, "late", b"after the revocation");
    world.run_for(WHILE).unwrap();
    assert_eq!(world.spaces(0)[0].files, before + files as u64);
    assert_eq!(file(world, 0, "late"), None);
    world.kill(node);
}

#[test]
fn a_device_with_more_files_than_a_statement_can_list_is_revoked() {
    let (mut world, _) = world_of(1, &[Access::Write]);
    write_and_revoke(&mut world, 1, MAX_FRONTIER_DOCUMENTS + 1);
}

#[test]
fn a_device_joins_a_space_whose_statements_exceed_one_message() {
    let (mut world, _) = world_of(2, &[Access::Read]);
    // A second grant, so that the revocation lists the files twice.
    let ticket = invite(&mut world, 0, Access::Write).invitation;
    world.ask(1, Request::Join { ticket, folder: None, limit_s: None }).unwrap().unwrap();
    write_and_revoke(&mut world, 1, 11_000);
    let node = world.add_machine();
    world.run_for(WHILE).unwrap();
    let ticket = invite(&mut world, 0, Access::Write).invitation;
    world.ask(node, Request::Join { ticket, folder: None, limit_s: None }).unwrap().unwrap();
    world.run_for(WHILE).unwrap();
    assert_eq!(world.spaces(node)[0].files, world.spaces(0)[0].files);
}
