//! Reads old content through the node, which finds it here, on other devices or on keepers.

use std::collections::VecDeque;

use cs_client::{Space, other_version};
use cs_proto::api::{Obstacle, PastEntry, Problem, ProblemCode};
use data_encoding::BASE64;

/// How many chunks are under way.
pub(super) struct Ahead {
    all: usize,
    pub(super) of_one_file: usize,
}

impl Ahead {
    pub(super) fn of(source: &Space) -> Self {
        match source.node().is_embedded() {
            // This is more than a segment, so a store sends the next one while the last is written.
            true => Self { all: 320, of_one_file: 320 },
            // Each takes one of the node's 64 connections.
            false => Self { all: 36, of_one_file: 16 },
        }
    }
}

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

/// Runs a job for each entry, several at once, and passes their results to `take` in order.
pub(super) async fn in_order<T: Send + 'static, J: Future<Output = Result<T, Problem>> + Send + 'static>(
    source: &Space,
    entries: Vec<PastEntry>,
    mut job: impl FnMut(Space, PastEntry) -> J,
    mut take: impl FnMut(T) -> Result<(), Problem>,
) -> Result<(), Problem> {
    let (mut entries, mut running, mut load) = (entries.into_iter(), VecDeque::new(), 0);
    let Ahead { all, of_one_file } = Ahead::of(source);
    loop {
        while load < all
            && let Some(entry) = entries.next()
        {
            let layout = &entry.layout;
            let chunks = if layout.is_list { of_one_file } else { layout.chunks.len().clamp(1, of_one_file) };
            load += chunks;
            running.push_back((chunks, tokio::spawn(job(source.clone(), entry))));
        }
        let Some((chunks, first)) = running.pop_front() else { return Ok(()) };
        load -= chunks;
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
