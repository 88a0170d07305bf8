//! Refuses a request that is past a limit, before any work on it.

use cs_crdt::wire::MAX_DEPTH;
use cs_proto::api::{Demands, Problem, ProblemCode};
use cs_proto::wire::Presence;

use crate::base::fault::{Fault, Limit};

/// The most changes that the name of a version has. Each is compared with the history.
const MAX_VERSION_PARTS: usize = 2048;
/// The most paths of one request. The node does nothing else while it handles them.
const MAX_PATHS: usize = 100_000;

pub(super) fn check(demands: &Demands<'_>) -> Result<(), Problem> {
    at_most(demands.paths.len(), MAX_PATHS, "paths")?;
    at_most(demands.seen.len(), MAX_VERSION_PARTS, "versions")?;
    demands.versions.iter().flatten().try_for_each(|name| version(name))?;
    if demands.cursors.len() > Presence::MAX_JSON {
        return Err(Fault::Limit(Limit::Presence).into());
    }
    demands.cursors.iter().map(|cursor| &*cursor.place).chain(demands.place).try_for_each(place)
}

/// Checks a JSON pointer, or keys that are joined by dots.
fn place(key: &str) -> Result<(), Problem> {
    let mut steps = key.strip_prefix('/').map_or_else(|| key.split('.'), |pointer| pointer.split('/'));
    steps.nth(MAX_DEPTH).map_or(Ok(()), |_| Err(Fault::Limit(Limit::Depth).into()))
}

fn version(name: &str) -> Result<(), Problem> {
    at_most(name.split(',').count(), MAX_VERSION_PARTS, "changes in a version")
}

fn at_most(count: usize, limit: usize, what: &str) -> Result<(), Problem> {
    if count <= limit {
        return Ok(());
    }
    let message = format!("The request has {count} {what}, and may have at most {limit}.");
    Err(Problem::new(
        ProblemCode::Usage,
        message,
        "Nothing was changed. Send several requests, or name a directory.",
    ))
}
