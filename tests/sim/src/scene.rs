//! The steps that scenarios share. Each machine has its folder at `/d`. A step that fails panics.

use std::time::Duration;

use cs_folder::RelPath;
use cs_proto::api::{Access, Invited, Reply, Request};
use serde_json::Value;

use crate::{Weather, World};

const LIMIT: Duration = Duration::from_secs(300);
const SECOND: Duration = Duration::from_secs(1);

/// Parses a path that is valid.
pub fn path(text: &str) -> RelPath {
    RelPath::new(text.as_bytes()).unwrap()
}

/// Writes a file, as a user.
pub fn put(world: &mut World, node: usize, name: &str, bytes: &[u8]) {
    world.edit(node, "/d", &[name], |vfs| assert!(vfs.put(&path(name), bytes)));
}

/// Reads a file, as a user.
pub fn file(world: &World, node: usize, name: &str) -> Option<Vec<u8>> {
    world.directory(node, "/d").and_then(|vfs| vfs.get(&path(name)))
}

/// Shares the folder of a node.
pub fn share(world: &mut World, node: usize) -> Invited {
    let request = Request::Share {
        folder: "/d".into(),
        name: None,
        access: Access::Write,
        expires_s: 3_600,
        history: None,
    };
    let Reply::Invited(invited) = world.ask(node, request).unwrap().unwrap() else { panic!("no invitation") };
    invited
}

/// Makes an invitation.
pub fn invite(world: &mut World, node: usize, access: Access) -> Invited {
    let request = Request::Invite { space: None, access, expires_s: 3_600, history: None };
    let Reply::Invited(invited) = world.ask(node, request).unwrap().unwrap() else { panic!("no invitation") };
    invited
}

/// Returns the request that joins by an invitation or a code.
pub fn join(ticket: String) -> Request {
    Request::Join { ticket, folder: Some("/d".into()), limit_s: None }
}

/// Returns a world in which node 0 shares a folder, the others have joined it with these rights,
/// and all are in sync.
pub fn world_of(seed: u64, accesses: &[Access]) -> (World, String) {
    let mut world = World::new(seed, accesses.len() + 1, Weather::default());
    let space = join_all(&mut world, accesses);
    (world, space)
}

/// Makes the machines of a new world share a folder.
pub fn join_all(world: &mut World, accesses: &[Access]) -> String {
    world.run_for(3 * SECOND).unwrap();
    put(world, 0, "a/first", b"hello");
    let shared = share(world, 0);
    for (place, access) in accesses.iter().enumerate() {
        let invited = invite(world, 0, *access);
        world.ask(place + 1, join(invited.invitation)).unwrap().unwrap();
    }
    world.converge(LIMIT).unwrap();
    world.take_events();
    shared.space
}

/// Lists the conflicts of a node.
pub fn conflicts(world: &mut World, node: usize) -> Vec<cs_proto::api::Conflict> {
    let request = Request::Conflicts { space: None, path: None };
    let Some(Ok(Reply::Conflicts { conflicts })) = world.ask_now(node, request) else { panic!("no answer") };
    conflicts
}

/// Returns the status of a node, with its conditions.
pub fn conditions(world: &mut World, node: usize) -> cs_proto::api::Conditions {
    match world.call_now(node, cs_proto::api::Call::Conditions) {
        Some(Ok(cs_proto::api::Response::Conditions(report))) => report,
        other => panic!("n{node} lists no conditions: {other:?}"),
    }
}

/// Returns the value of the document `doc`, and its version.
pub fn read(world: &mut World, node: usize) -> (Value, String) {
    match world.ask_now(node, Request::Read { space: None, path: "doc".into() }) {
        Some(Ok(Reply::Version { value, at, .. })) => (value, at),
        other => panic!("{other:?}"),
    }
}
