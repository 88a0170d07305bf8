//! Asks the node for entries and content that the folder does not have. Each request has a time
//! limit.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use cs_folder::{ChunkId, ChunkRef};
use cs_proto::api::{AbsentEntry, FileContent, Layout, Problem, ProblemCode, Reply, Request, SpaceState};

use cs_client::{Error, Node};
use fuser::Errno;
use tokio::sync::{OnceCell, Semaphore};
use tokio::time::{Instant, sleep, timeout};

use crate::mount::cache::Cache;

/// How long the list of a directory is cached.
pub(crate) const LIST_AGE: Duration = Duration::from_secs(1);

/// The longest wait for an answer of the node, and for progress of a file that is being fetched.
/// The node itself gives up a chunk after 30 s.
const ANSWER_LIMIT: Duration = Duration::from_secs(35);

/// How long a read retries while no connected device has the content. After such a failure, other
/// reads fail without retrying for this long. Otherwise `grep -r` would wait for each file.
const REACH_LIMIT: Duration = Duration::from_secs(10);

/// The time between two attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(300);

/// The most chunks that are fetched before a program asks for them. A read at another offset waits
/// for these.
const AHEAD: usize = 16;

/// The bytes of a chunk, or the error of the attempt to get it.
type Fetched = Result<Arc<Vec<u8>>, Errno>;

/// For each directory, the entries that the folder lacks, sorted by name, and when they were
/// requested.
type Lists = BTreeMap<PathBuf, (Instant, Arc<Vec<AbsentEntry>>)>;

/// The space that is mounted.
#[derive(Debug)]
pub(crate) struct Space {
    /// The client of this space, and its ID.
    client: cs_client::Space,
    id: String,
    lists: Mutex<Lists>,
    /// When a program last changed something. Lists that were requested before are out of date.
    changed_at: Mutex<Instant>,
    cache: Mutex<Cache>,
    /// The chunks that are being fetched. Programs that need the same one wait for it together.
    coming: Mutex<BTreeMap<ChunkId, Arc<OnceCell<Fetched>>>>,
    pub(crate) ahead: Semaphore,
    /// When the last read failed because no device has the content.
    failed_at: Mutex<Option<Instant>>,
}

impl Space {
    pub(crate) fn new(node: &Node, id: String, cache: Cache) -> Self {
        Self {
            client: node.space_named(Some(id.clone())),
            id,
            lists: Mutex::default(),
            changed_at: Mutex::new(Instant::now()),
            cache: Mutex::new(cache),
            coming: Mutex::default(),
            ahead: Semaphore::new(AHEAD),
            failed_at: Mutex::default(),
        }
    }

    /// Returns the entries of a directory that the folder does not have. The list is at most `age`
    /// old.
    pub(crate) async fn list(&self, dir: &Path, age: Duration) -> Result<Arc<Vec<AbsentEntry>>, Errno> {
        // Paths in the API are UTF-8, so such a directory shows only the entries in the folder.
        let Some(path) = dir.to_str().map(str::to_owned) else { return Ok(Arc::default()) };
        let (asked_at, changed_at) = (Instant::now(), *lock(&self.changed_at));
        let known =
            lock(&self.lists).get(dir).filter(|(at, _)| *at > changed_at && at.elapsed() < age).cloned();
        if let Some((_, list)) = known {
            return Ok(list);
        }
        let Reply::Absent(absent) = self.ask(|space| Request::Absent { space, path }).await? else {
            return Err(Errno::EIO);
        };
        let list = Arc::new(absent.entries);
        let mut lists = lock(&self.lists);
        lists.retain(|_, (at, _)| at.elapsed() < LIST_AGE);
        lists.insert(dir.to_owned(), (asked_at, Arc::clone(&list)));
        Ok(list)
    }

    /// Forgets all lists, after a change by a program.
    pub(crate) fn changed(&self) {
        *lock(&self.changed_at) = Instant::now();
    }

    /// Returns the chunks of a file.
    pub(crate) async fn layout(&self, path: &Path) -> Result<Layout, Errno> {
        in_time(self.client.layout(&text(path)?)).await
    }

    /// Returns all chunks of a file.
    pub(crate) async fn chunks(&self, layout: &Layout) -> Result<Vec<ChunkRef>, Errno> {
        self.retrying(|| self.client.chunks(layout)).await
    }

    /// Returns the text of a document.
    pub(crate) async fn document(&self, path: &Path) -> Result<FileContent, Errno> {
        let path = text(path)?;
        match self.ask(|space| Request::Content { space, path, version: None }).await? {
            Reply::Content(content) => Ok(content),
            _ => Err(Errno::EIO),
        }
    }

    /// Deletes a path on all devices.
    pub(crate) async fn delete(&self, path: &Path) -> Result<(), Errno> {
        in_time(self.client.delete(&text(path)?)).await?;
        self.changed();
        Ok(())
    }

    /// Renames what is not in the folder, on all devices.
    pub(crate) async fn relocate(&self, from: &Path, to: &Path) -> Result<(), Errno> {
        let (from, to) = (text(from)?, text(to)?);
        self.ask(|space| Request::Relocate { space, from, to }).await?;
        self.changed();
        Ok(())
    }

    /// Returns whether the node is fetching something at or below a path, from a connected device.
    pub(crate) async fn is_coming(&self, path: &Path) -> Result<bool, Errno> {
        let it = in_time(self.client.arrival(&text(path)?)).await?;
        Ok(it.files_missing > 0 && it.files_unavailable == 0 && it.problem.is_none())
    }

    /// Fetches a path into the folder, and waits for it as long as content arrives. `is_here` looks
    /// into the folder, since the node does not report when it has written the file of a document.
    pub(crate) async fn fetch(
        &self,
        path: &Path,
        is_here: impl Fn() -> Result<bool, Errno>,
    ) -> Result<(), Errno> {
        let path = text(path)?;
        self.ask(|space| Request::Want { space, paths: vec![path.clone()] }).await?;
        let (mut received, mut progress_at) = (0, Instant::now());
        loop {
            let arrival = in_time(self.client.arrival(&path)).await?;
            if arrival.files_missing + arrival.files_elsewhere == 0 && is_here()? {
                self.changed();
                return Ok(());
            }
            let status = in_time(self.client.node().status()).await?;
            if status.spaces.iter().any(|it| it.id == self.id && it.state == SpaceState::Paused) {
                return Err(Errno::EIO);
            }
            let now: u64 = status.spaces.iter().map(|space| space.bytes_received).sum();
            if now > received && arrival.files_unavailable == 0 {
                (received, progress_at) = (now, Instant::now());
            }
            let limit = if arrival.files_unavailable > 0 { REACH_LIMIT } else { ANSWER_LIMIT };
            if arrival.problem.is_some() {
                return Err(if arrival.is_disk_full { Errno::ENOSPC } else { Errno::EIO });
            } else if progress_at.elapsed() > limit {
                return Err(Errno::EIO);
            }
            sleep(RETRY_INTERVAL / 10).await;
        }
    }

    /// Returns whether a chunk need not be fetched any more.
    pub(crate) fn has(&self, id: &ChunkId) -> bool {
        lock(&self.cache).has(id) || lock(&self.coming).contains_key(id)
    }

    /// Returns a chunk of a file: from the cache, or from wherever the node finds it.
    pub(crate) async fn part(&self, version: &str, chunk: ChunkRef) -> Fetched {
        if let Some(bytes) = lock(&self.cache).read(&chunk.id) {
            return Ok(Arc::new(bytes));
        }
        // A fetch that was cancelled has left its entry behind.
        lock(&self.coming).retain(|_, fetch| Arc::strong_count(fetch) > 1);
        let coming = Arc::clone(lock(&self.coming).entry(chunk.id).or_default());
        let fetched = coming.get_or_init(|| self.fetch_part(version, chunk)).await.clone();
        if let Ok(bytes) = &fetched {
            lock(&self.cache).keep(chunk.id, bytes);
        }
        lock(&self.coming).remove(&chunk.id);
        fetched
    }

    async fn fetch_part(&self, version: &str, chunk: ChunkRef) -> Fetched {
        self.retrying(|| self.client.chunk(version, chunk)).await.map(Arc::new)
    }

    /// Repeats a read for a while, if no connected device has the content.
    async fn retrying<T, F: Future<Output = Result<T, Error>>>(
        &self,
        read: impl Fn() -> F,
    ) -> Result<T, Errno> {
        let begun = Instant::now();
        loop {
            match timeout(ANSWER_LIMIT, read()).await {
                Ok(Ok(read)) => {
                    *lock(&self.failed_at) = None;
                    return Ok(read);
                }
                Ok(Err(error)) if error.code() == ProblemCode::Unreachable => {}
                _ => return Err(Errno::EIO),
            }
            let failed_lately = lock(&self.failed_at).is_some_and(|at| at.elapsed() < REACH_LIMIT);
            if failed_lately {
                return Err(Errno::EIO);
            } else if begun.elapsed() > REACH_LIMIT {
                *lock(&self.failed_at) = Some(Instant::now());
                return Err(Errno::EIO);
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    async fn ask(&self, request: impl FnOnce(Option<String>) -> Request) -> Result<Reply, Errno> {
        in_time(self.client.ask(request)).await
    }
}

async fn in_time<T>(answer: impl Future<Output = Result<T, impl Into<Problem>>>) -> Result<T, Errno> {
    timeout(ANSWER_LIMIT, answer).await.map_err(|_| Errno::ETIMEDOUT)?.map_err(|error| errno(&error.into()))
}

fn errno(problem: &Problem) -> Errno {
    match problem.code {
        ProblemCode::NotFound => Errno::ENOENT,
        ProblemCode::Forbidden => Errno::EACCES,
        ProblemCode::Disk => Errno::ENOSPC,
        ProblemCode::NeedsDecision => Errno::EBUSY,
        _ => Errno::EIO,
    }
}

/// Converts a path to UTF-8 for a request.
fn text(path: &Path) -> Result<String, Errno> {
    path.to_str().map(str::to_owned).ok_or(Errno::ENOENT)
}

/// Locks a mutex and ignores poisoning. A panic leaves none of these values half changed.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
