//! Reads old content through the node, which finds it here, on other devices or on keepers.

use std::collections::VecDeque;
use std::sync::Arc;

use cs_folder::ChunkRef;
use cs_folder::wire::decode_list;
use cs_proto::api::{Obstacle, PastEntry, Problem, ProblemCode, Reply, Request};
use data_encoding::BASE64;
use tokio::sync::Semaphore;

use crate::client::{Line, other_version};

/// The most files, and the most chunks, that are read at once. The node accepts 64 connections.
const AT_ONCE: usize = 24;

/// The content of one space.
#[derive(Clone)]
pub(crate) struct Source {
    line: Line,
    space: Option<String>,
    requests: Arc<Semaphore>,
}

impl Source {
    pub(crate) fn new(line: Line, space: Option<String>) -> Self {
        Self { line, space, requests: Arc::new(Semaphore::new(AT_ONCE)) }
    }

    /// Passes the bytes of a file, document or link to `take`, in order.
    pub(crate) async fn read(
        &self,
        entry: &PastEntry,
        mut take: impl FnMut(&[u8]) -> Result<(), Problem>,
    ) -> Result<(), Problem> {
        let layout = &entry.layout;
        let chunks = layout.chunks.clone().into_iter();
        if layout.chunks.is_empty() {
            return take(&decoded(&entry.base64)?);
        }
        if !layout.is_list {
            return self.chunks(&layout.version, chunks, take).await;
        }
        let mut list = Vec::new();
        self.chunks(&layout.version, chunks, append_to(&mut list)).await?;
        let chunks = decode_list(&list, layout.size).map_err(|_| {
            let what = format!("This version of `{}` is damaged.", entry.path);
            Problem::new(ProblemCode::Unreachable, what, "Choose another time.")
        })?;
        self.chunks(&layout.version, chunks.into_iter().map(encoded), take).await
    }

    async fn chunks(
        &self,
        version: &str,
        chunks: impl Iterator<Item = String>,
        mut take: impl FnMut(&[u8]) -> Result<(), Problem>,
    ) -> Result<(), Problem> {
        let reads = chunks.map(|chunk| self.clone().chunk(version.to_owned(), chunk));
        in_order(reads, |bytes| take(&bytes)).await
    }

    async fn chunk(self, version: String, chunk: String) -> Result<Vec<u8>, Problem> {
        let _permit = self.requests.acquire().await;
        match self.line.ask(Request::Chunk { space: self.space, version, chunk }).await? {
            Reply::Chunk { base64 } => decoded(&base64),
            _ => Err(other_version()),
        }
    }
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

fn encoded(chunk: ChunkRef) -> String {
    let mut bytes = Vec::new();
    chunk.encode(&mut bytes);
    BASE64.encode(&bytes)
}
