//! The statements by which a space names its parts (NODE-83).

use std::collections::BTreeMap;

use cs_crypto::epoch::{self, PathKey};
use cs_folder::RelPath;
use cs_identity::control::{Action, ControlGraph, Statement};
use cs_identity::{OpId, Rights, Signed, SpaceId};

use crate::files::renames::NewName;
use crate::replica::Replica;
use crate::replica::statements::PART;

/// Returns the statements that name a part. `None` without the keys of `outer`.
///
/// The time is 0 if a user chose the path. Otherwise it has a statement of its own.
/// Older nodes skip that, since no path has a NUL.
pub(crate) fn naming(outer: &Replica, part: &SpaceId, named: &NewName) -> Option<Vec<Action>> {
    let key = key(outer)?;
    let statement = |ending: &[u8]| {
        let sealed =
            epoch::seal_operation(&key, &[], &[part.as_bytes(), named.path.as_bytes(), ending].concat());
        Action::Extension { kind: PART, body: [&tag(part)[..], &sealed].concat() }
    };
    let time = (named.since > 0).then(|| statement(&[&[0][..], &named.since.to_be_bytes()].concat()));
    Some(time.into_iter().chain([statement(&[])]).collect())
}

/// Returns the parts that managers have named, each with its last path. Of concurrent statements, the one with the
/// later date counts.
pub(crate) fn parts_in(outer: &Replica) -> BTreeMap<SpaceId, NewName> {
    parts_at(outer, u64::MAX).into_iter().map(|(part, (_, name))| (part, name)).collect()
}

/// The same by the statements up to a date. Also returns the date of each.
pub(crate) fn parts_at(outer: &Replica, unix_ms: u64) -> BTreeMap<SpaceId, (u64, NewName)> {
    let graph = &outer.members.graph;
    let mut last: BTreeMap<SpaceId, BTreeMap<(u64, OpId), NewName>> = BTreeMap::new();
    for (statement, (part, name)) in namings(outer).into_iter().filter(|(it, _)| it.unix_ms <= unix_ms) {
        let concurrent = last.entry(part).or_default();
        concurrent.retain(|(_, id), _| !graph.knows(&statement.id(), id));
        concurrent.insert((statement.unix_ms, statement.id()), name);
    }
    let last = last.into_iter().filter_map(|(part, mut names)| Some((part, names.pop_last()?)));
    last.map(|(part, ((date, _), name))| (part, (date, name))).collect()
}

/// Returns all paths that managers have ever named for a part.
pub(crate) fn names_of(outer: &Replica, part: &SpaceId) -> impl Iterator<Item = NewName> {
    namings(outer).into_iter().filter(move |(_, (it, _))| it == part).map(|(_, (_, name))| name)
}

fn namings(outer: &Replica) -> Vec<(&Signed<Statement>, (SpaceId, NewName))> {
    let Some(key) = key(outer) else { return Vec::new() };
    let mut times: BTreeMap<Vec<u8>, Vec<u64>> = BTreeMap::new();
    let mut open = |body: &[u8]| {
        let plain = epoch::open_operation(&key, &[], body.get(TAG..)?).ok()?;
        let (part, rest) = plain.split_first_chunk::<32>()?;
        if let Some(([path @ .., 0], time)) = rest.split_last_chunk() {
            times.entry([&part[..], path].concat()).or_default().push(u64::from_be_bytes(*time));
            return None;
        }
        let since = times.get_mut(&plain[..]).and_then(Vec::pop).unwrap_or(0);
        Some((SpaceId::from_bytes(*part), NewName { path: RelPath::new(rest).ok()?, since }))
    };
    statements(&outer.members.graph).filter_map(|(statement, body)| Some((statement, open(body)?))).collect()
}

/// Whether a space is a part of the space with this graph. That needs no key.
pub(crate) fn is_part_of(outer: &ControlGraph, part: &SpaceId) -> bool {
    let tag = tag(part);
    statements(outer).any(|(_, body)| body.starts_with(&tag))
}

/// Returns the statements about parts, each with its body.
fn statements(graph: &ControlGraph) -> impl Iterator<Item = (&Signed<Statement>, &[u8])> {
    graph.extensions(PART, Rights::MANAGE).filter_map(|statement| match &statement.action {
        Action::Extension { body, .. } => Some((statement, &body[..])),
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
