//! Refuses a request that is past a limit, before any work on it.

use cs_crdt::wire::MAX_DEPTH;
use cs_proto::api::{Call, Problem, ProblemCode, Request, WithText};
use cs_proto::wire::Presence;

use crate::base::fault::{Fault, Limit};

/// The most changes that the name of a version has. Each is compared with the history.
const MAX_VERSION_PARTS: usize = 2048;
/// The most paths of one request. The node does nothing else while it handles them.
const MAX_PATHS: usize = 100_000;

pub(super) fn check(call: &Call) -> Result<(), Problem> {
    match call {
        Call::Request(request) | Call::Text(WithText { rest: request, .. }) => match request {
            Request::Set { key, .. } => place(key),
            Request::Merge { base: name, .. }
            | Request::Content { version: Some(name), .. }
            | Request::Restore { version: Some(name), .. } => version(name),
            Request::Difference { from, to, .. } => from.iter().chain(to).try_for_each(|name| version(name)),
            Request::Decide { seen, .. } | Request::Settle { seen: Some(seen), .. } => {
                at_most(seen.len(), MAX_VERSION_PARTS, "versions")
            }
            Request::Want { paths, .. }
            | Request::Skip { paths, .. }
            | Request::Free { paths, .. }
            | Request::Delete { paths, .. }
            | Request::DecideDeletions { paths, .. }
            | Request::JoinWith { only: paths, .. } => at_most(paths.len(), MAX_PATHS, "paths"),
            _ => Ok(()),
        },
        Call::Create(asked) => at_most(asked.only.len(), MAX_PATHS, "paths"),
        Call::Version(asked) => asked.version.as_deref().map_or(Ok(()), version),
        Call::Write(asked) => asked.base.as_deref().map_or(Ok(()), version),
        Call::Show(asked) if asked.cursors.len() > Presence::MAX_JSON => {
            Err(Fault::Limit(Limit::Presence).into())
        }
        Call::Show(asked) => asked.cursors.iter().try_for_each(|cursor| place(&cursor.place)),
        _ => Ok(()),
    }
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
