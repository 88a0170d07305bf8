//! A file whose content is on other devices, while a program reads it.
//!
//! All reads return the same version, even if the path changes meanwhile. While a program reads
//! sequentially, the next chunks are fetched before it asks for them.

use std::sync::{Arc, Mutex};

use cs_folder::ChunkRef;

use cs_proto::api::Layout;

use fuser::Errno;
use tokio::sync::OnceCell;

use crate::mount::space::{Space, lock};

/// How many bytes are fetched ahead of a sequential read: at first, and at most.
const AHEAD: std::ops::RangeInclusive<u64> = (256 << 10)..=(8 << 20);

/// The kernel reads some pages ahead itself, and not in order. So a read this close to the end of
/// the last one still counts as sequential.
const NEAR: u64 = 512 << 10;

/// The chunks of a file, each with its offset.
type Parts = Vec<(u64, ChunkRef)>;

#[derive(Debug)]
pub(crate) struct Content {
    space: Arc<Space>,
    layout: Layout,
    parts: OnceCell<Parts>,
    reading: Mutex<Reading>,
}

/// Where the program reads.
#[derive(Clone, Copy, Debug, Default)]
struct Reading {
    /// The end of the last read.
    end: u64,
    /// The number of bytes that are fetched ahead.
    ahead: u64,
    /// The first chunk that was not asked for yet.
    next: usize,
    /// How often the program has jumped to another offset. A jump cancels the read-ahead that has
    /// not started yet.
    jumps: u64,
}

impl Content {
    pub(crate) fn new(space: Arc<Space>, layout: Layout) -> Arc<Self> {
        Arc::new(Self { space, layout, parts: OnceCell::new(), reading: Mutex::default() })
    }

    fn size(&self) -> u64 {
        self.layout.size
    }

    /// Returns `len` bytes at the offset `from`, or fewer at the end of the file.
    pub(crate) async fn read(self: &Arc<Self>, from: u64, len: u32) -> Result<Vec<u8>, Errno> {
        let until = (from + u64::from(len)).min(self.size());
        if from >= until {
            return Ok(Vec::new());
        }
        let parts = self.parts.get_or_try_init(|| self.find_parts()).await?;
        let first = parts.partition_point(|(at, _)| *at <= from).saturating_sub(1);
        let last = parts.partition_point(|(at, _)| *at < until);
        let wanted = parts.get(first..last).unwrap_or_default();
        let fetched = self.fetch(wanted.iter().map(|(_, chunk)| *chunk).collect());
        self.read_ahead(parts, from, until, last);
        let fetched = fetched.await?;
        let mut bytes = Vec::with_capacity(len as usize);
        for ((at, _), part) in wanted.iter().zip(&fetched) {
            let begin = from.saturating_sub(*at) as usize;
            let end = ((until - at) as usize).min(part.len());
            bytes.extend_from_slice(part.get(begin..end).unwrap_or_default());
        }
        Ok(bytes)
    }

    /// Fetches several chunks at the same time.
    fn fetch(
        self: &Arc<Self>,
        chunks: Vec<ChunkRef>,
    ) -> impl Future<Output = Result<Vec<Arc<Vec<u8>>>, Errno>> + Send + use<> {
        let task = |chunk| {
            let content = Arc::clone(self);
            tokio::spawn(async move { content.space.part(&content.layout.version, chunk).await })
        };
        let tasks: Vec<_> = chunks.into_iter().map(task).collect();
        async move {
            let mut parts = Vec::with_capacity(tasks.len());
            for task in tasks {
                parts.push(task.await.map_err(|_| Errno::EIO)??);
            }
            Ok(parts)
        }
    }

    /// Fetches the first chunk into the cache. If that fails, a read reports the error.
    pub(crate) async fn fetch_first(&self) {
        let parts = self.parts.get_or_try_init(|| self.find_parts()).await;
        if let Some((_, first)) = parts.ok().and_then(|parts| parts.first()) {
            let _ = self.space.part(&self.layout.version, *first).await;
        }
    }

    async fn find_parts(&self) -> Result<Parts, Errno> {
        let chunks = self.space.chunks(&self.layout).await?;
        let mut at = 0;
        let place = |chunk: ChunkRef| {
            at += u64::from(chunk.len);
            (at - u64::from(chunk.len), chunk)
        };
        Ok(chunks.into_iter().map(place).collect())
    }

    /// Fetches chunks ahead if the program reads sequentially. `next` is the index of the first
    /// chunk after this read.
    fn read_ahead(self: &Arc<Self>, parts: &Parts, from: u64, until: u64, next: usize) {
        let (wanted, jumps) = {
            let mut reading = lock(&self.reading);
            let goes_on = from.abs_diff(reading.end) <= NEAR && reading.end > 0;
            if goes_on {
                reading.ahead = (reading.ahead * 2).clamp(*AHEAD.start(), *AHEAD.end());
                reading.end = reading.end.max(until);
                reading.next = reading.next.max(next);
            } else {
                *reading = Reading { end: until, ahead: 0, next, jumps: reading.jumps + 1 };
            }
            let end = parts.partition_point(|(at, _)| *at < reading.end + reading.ahead);
            let wanted = reading.next..end.max(reading.next);
            reading.next = wanted.end;
            (wanted, reading.jumps)
        };
        for (_, chunk) in parts.get(wanted).unwrap_or_default() {
            let (content, chunk) = (Arc::clone(self), *chunk);
            tokio::spawn(async move {
                let Ok(_permit) = content.space.ahead.acquire().await else { return };
                let is_needed = lock(&content.reading).jumps == jumps && !content.space.has(&chunk.id);
                if is_needed {
                    // A read of this chunk reports the error.
                    let _ = content.space.part(&content.layout.version, chunk).await;
                }
            });
        }
    }
}
