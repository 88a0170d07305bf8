//! Reads old content through the node, which finds it here, on other devices or on keepers.

use std::collections::VecDeque;

use cs_client::{Space, other_version};
use cs_proto::api::{Obstacle, PastEntry, Problem, ProblemCode};
use data_encoding::BASE64;

/// The most files that are read at once. Each has a few chunks under way, and a connection for each.
const AT_ONCE: usize = 8;

/// Passes the bytes of a file, document or link to `take`, in order.
pub(crate) async fn read(
    space: &Space,
    entry: &PastEntry,
    mut take: impl FnMut(&[u8]) -> Result<(), Problem>,
) -> Result<(), Problem> {
    if entry.layout.chunks.is_empty() {
        return take(&decoded(&entry.base64)?);
    }
    let mut content = space.content(&entry.layout).await?;
    while let Some(bytes) = content.next_chunk().await? {
        take(&bytes)?;
    }
    Ok(())
}

/// Runs several jobs at once, and passes their results to `take` in order.
pub(super) async fn in_order<T: Send + 'static>(
    mut jobs: impl Iterator<Item = impl Future<Output = Result<T, Problem>> + Send + 'static>,
    mut take: impl FnMut(T) -> Result<(), Problem>,
) -> Result<(), Problem> {
    let mut running = VecDeque::new();
    loop {
        running.extend(jobs.by_ref().take(AT_ONCE - running.len()).map(tokio::spawn));
        let Some(first) = running.pop_front() else { return Ok(()) };
        // A job is cancelled only when the command ends.
        let failed = |_| Problem::new(ProblemCode::Failed, "Reading was interrupted.", "Try again.");
        take(first.await.map_err(failed)??)?;
    }
}

/// Turns the failure to find content into an obstacle. Other problems end the command.
pub(super) fn obstacle_of(read: Result<(), Problem>) -> Result<Option<Obstacle>, Problem> {
    match read {
        Err(problem) if problem.code == ProblemCode::Unreachable => Ok(Some(Obstacle::Unavailable)),
        other => other.map(|()| None),
    }
}

pub(super) fn append_to(all: &mut Vec<u8>) -> impl FnMut(&[u8]) -> Result<(), Problem> {
    |bytes| {
        all.extend_from_slice(bytes);
        Ok(())
    }
}

pub(super) fn decoded(base64: &str) -> Result<Vec<u8>, Problem> {
    BASE64.decode(base64.as_bytes()).map_err(|_| other_version())
}
