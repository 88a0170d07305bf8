//! The statements by which a space names its parts (NODE-83).

use std::collections::BTreeMap;

use cs_crypto::epoch::{self, PathKey};
use cs_folder::RelPath;
use cs_identity::control::{Action, ControlGraph};
use cs_identity::{Rights, SpaceId};

use crate::replica::Replica;
use crate::replica::statements::PART;

/// Returns the statement that a space is the part at a path. `None` without the keys of `outer`.
pub(super) fn naming(outer: &Replica, part: &SpaceId, path: &RelPath) -> Option<Action> {
    let sealed = epoch::seal_operation(&key(outer)?, &[], &[part.as_bytes(), path.as_bytes()].concat());
    Some(Action::Extension { kind: PART, body: [&tag(part)[..], &sealed].concat() })
}

/// Returns the parts that managers have named, each with its last path.
pub(super) fn parts_in(outer: &Replica) -> BTreeMap<SpaceId, RelPath> {
    let Some(key) = key(outer) else { return BTreeMap::new() };
    let open = |body: &[u8]| {
        let plain = epoch::open_operation(&key, &[], body.get(TAG..)?).ok()?;
        let (part, path) = plain.split_first_chunk()?;
        Some((SpaceId::from_bytes(*part), RelPath::new(path).ok()?))
    };
    bodies(&outer.members.graph).filter_map(open).collect()
}

/// Whether a space is a part of the space with this graph. That needs no key.
pub(crate) fn is_part_of(outer: &ControlGraph, part: &SpaceId) -> bool {
    let tag = tag(part);
    bodies(outer).any(|body| body.starts_with(&tag))
}

fn bodies(graph: &ControlGraph) -> impl Iterator<Item = &[u8]> {
    graph.extensions(PART, Rights::MANAGE).filter_map(|statement| match &statement.action {
        Action::Extension { body, .. } => Some(&body[..]),
        _ => None,
    })
}

const TAG: usize = 32;

fn tag(part: &SpaceId) -> [u8; TAG] {
    blake3::derive_key("cosync 2026 tag of a part", part.as_bytes())
}

/// Returns a key that every reader has, even one without the history.
fn key(outer: &Replica) -> Option<PathKey> {
    Some(PathKey::from_bytes(&blake3::derive_key("cosync 2026 key for parts", &outer.keys.chunk_key()?)))
}
