//! Caches the chunks of files that were read recently, on disk and within a limit.
//!
//! They are in one file that has no name. So the system frees its disk space when the process ends,
//! even after a crash.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

use cs_folder::{ChunkId, ChunkRef};
use rustix::fs::{FallocateFlags, fallocate};

/// The size of the slot for one chunk in the cache file, in bytes.
const PLACE: u64 = ChunkRef::MAX_LEN as u64;

#[derive(Debug)]
struct Part {
    place: u64,
    len: u32,
    read_at: u64,
}

#[derive(Debug)]
pub(crate) struct Cache {
    file: File,
    /// The most bytes of all chunks together.
    limit: u64,
    bytes: u64,
    parts: BTreeMap<ChunkId, Part>,
    /// The chunks in the order of their last read. The key is a counter of reads.
    by_age: BTreeMap<u64, ChunkId>,
    reads: u64,
    free: Vec<u64>,
    places: u64,
}

impl Cache {
    /// Creates an empty cache on the disk of a directory.
    pub(crate) fn new(dir: &Path, limit: u64) -> io::Result<Self> {
        let path = dir.join(format!("mount-{}.cache", std::process::id()));
        let file = OpenOptions::new().read(true).write(true).create_new(true).mode(0o600).open(&path)?;
        std::fs::remove_file(&path)?;
        let (parts, by_age, free) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
        Ok(Self { file, limit, bytes: 0, parts, by_age, reads: 0, free, places: 0 })
    }

    pub(crate) fn has(&self, id: &ChunkId) -> bool {
        self.parts.contains_key(id)
    }

    /// Returns a chunk, and marks it as the most recently used.
    pub(crate) fn read(&mut self, id: &ChunkId) -> Option<Vec<u8>> {
        let part = self.parts.get_mut(id)?;
        let mut bytes = vec![0; part.len as usize];
        self.file.read_exact_at(&mut bytes, part.place * PLACE).ok()?;
        self.by_age.remove(&part.read_at);
        self.reads += 1;
        part.read_at = self.reads;
        self.by_age.insert(self.reads, *id);
        Some(bytes)
    }

    /// Stores a chunk. Evicts the least recently used chunks to stay within the limit. Stores
    /// nothing if the disk is full.
    pub(crate) fn keep(&mut self, id: ChunkId, bytes: &[u8]) {
        let len = bytes.len() as u64;
        if self.has(&id) || len > PLACE || len > self.limit {
            return;
        }
        while self.bytes + len > self.limit {
            let Some((_, oldest)) = self.by_age.pop_first() else { break };
            self.remove(&oldest);
        }
        let place = self.free.pop().unwrap_or_else(|| {
            self.places += 1;
            self.places - 1
        });
        if self.file.write_all_at(bytes, place * PLACE).is_err() {
            self.free.push(place);
            return;
        }
        self.reads += 1;
        self.bytes += len;
        self.by_age.insert(self.reads, id);
        self.parts.insert(id, Part { place, len: bytes.len() as u32, read_at: self.reads });
    }

    fn remove(&mut self, id: &ChunkId) {
        let Some(part) = self.parts.remove(id) else { return };
        self.bytes -= u64::from(part.len);
        // Frees the blocks of the slot. Otherwise it would keep the space of the longest chunk it
        // ever held.
        let hole = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        let _ = fallocate(&self.file, hole, part.place * PLACE, PLACE);
        self.free.push(part.place);
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use super::*;

    fn part(n: u8) -> Vec<u8> {
        vec![n; 100_000]
    }

    #[test]
    fn the_least_recently_read_chunk_is_removed_first() {
        let dir = tempfile::tempdir().unwrap();
        let mut cache = Cache::new(dir.path(), 300_000).unwrap();
        assert_eq!(dir.path().read_dir().unwrap().count(), 0, "its file has no name");
        (0..3).for_each(|n| cache.keep([n; 32], &part(n)));
        assert_eq!(cache.read(&[0; 32]), Some(part(0)));
        cache.keep([3; 32], &part(3));
        let kept = [0, 1, 2, 3].map(|n| cache.read(&[n; 32]) == Some(part(n)));
        assert_eq!(kept, [true, false, true, true]);
    }

    #[test]
    fn the_disk_holds_no_more_than_the_limit() {
        let dir = tempfile::tempdir().unwrap();
        let mut cache = Cache::new(dir.path(), 1_000_000).unwrap();
        (0..100).for_each(|n| cache.keep([n; 32], &part(n)));
        let used = cache.file.metadata().unwrap().blocks() * 512;
        assert!((1_000_000..1_100_000).contains(&used), "{used}");
        assert_eq!(cache.parts.len(), 10);
        cache.keep([200; 32], &vec![0; 2_000_000]);
        assert!(!cache.has(&[200; 32]));
    }
}
