//! Packs: the compressed chunks of bases and old versions, in `.cosync/kept/packs/`.
//!
//! Each chunk is stored once, so an old version costs about what changed. A pack is never changed.
//! Its successor is made durable before it is removed, and the index follows with the next flush.
//! Packs also describe the versions in them. So after a crash or a loss of the index,
//! [`Packing::open`] finds every version again.
//!
//! `format` has the file. `queue` decides when a plain file is
//! packed, and `collect` frees room. `unpack` makes plain files again, without an index.

mod collect;
mod format;
mod queue;
mod unpack;

use std::collections::{BTreeMap, BTreeSet};

pub(crate) use collect::Sweep;
pub use format::is_pack;
use format::{Contents, FULL_BYTES};
pub(crate) use format::{can_hold, shrinks};
pub(crate) use queue::{Queue, Waiting};
pub use unpack::unpack_old_files;
pub(crate) use unpack::{count_packed, unpack_foreign};

use crate::disk::{ChunkKey, Vfs, VfsFile, make_dir_if_missing};
use crate::index::packs::Pack;
use crate::index::record::Kept;
use crate::index::{FullList, Index, SourceId};
use crate::kept::list::{Name, packed_lines};
use crate::kept::walk::KeptWalk;
use crate::values::{ChunkId, ChunkRef, FolderError, RelPath, VfsError};

/// The packs of a folder.
#[derive(Debug, Default)]
pub(crate) struct Packs {
    known: BTreeMap<SourceId, Pack>,
    /// The size of their files.
    bytes: u64,
    /// The size of the versions that were removed since room was last freed.
    dropped: u64,
    /// The chunks of the large file that is being packed. They are in use before it has a row.
    pub(super) unfinished: Vec<ChunkRef>,
    /// Whether a pack was added since small ones were last joined.
    has_new: bool,
    /// The bytes of the pack that was read last.
    last_read: Option<(SourceId, Vec<u8>)>,
}

impl Packs {
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Notes that a packed version was removed. Its bytes stay until [`Packing::collect`].
    pub(crate) fn dropped(&mut self, kept: &Kept) {
        self.dropped = self.dropped.saturating_add(kept.content.size());
    }

    /// Frees the memory that only speeds up the next reads.
    pub(crate) fn rest(&mut self) {
        self.last_read = None;
    }
}

/// The packs of a folder, with the parts that they work on.
pub(crate) struct Packing<'a, F> {
    pub(crate) packs: &'a mut Packs,
    pub(crate) vfs: &'a F,
    pub(crate) index: &'a mut Index,
    pub(crate) key: &'a ChunkKey,
    /// Set after each change, so that the folder flushes.
    pub(crate) unsynced: &'a mut bool,
}

/// The next pack, while it is in memory.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    contents: Contents,
    has: BTreeSet<ChunkId>,
}

/// What differed between the packs and the index when the folder opened.
#[derive(Default)]
pub(crate) struct Found {
    /// The versions that the index has learned of.
    pub(crate) adopted: Vec<SourceId>,
    /// The paths whose files became old versions without this index.
    pub(crate) replaced: Vec<RelPath>,
    /// The versions whose chunks are gone.
    pub(crate) lost: Vec<(SourceId, Kept)>,
}

impl<F: Vfs> Packing<'_, F> {
    /// Returns the bytes of a chunk, checked against its name.
    pub(crate) fn read(&mut self, id: &ChunkId) -> Result<Option<Vec<u8>>, FolderError> {
        if self.packs.known.is_empty() {
            return Ok(None);
        }
        for (source, (offset, len)) in self.index.packs_with(id)? {
            let Some(pack) = self.packs.known.get(&source) else { continue };
            if self.packs.last_read.as_ref().is_none_or(|(last, _)| *last != source) {
                self.packs.last_read =
                    format::read(self.vfs, &pack.path).ok().flatten().map(|it| (source, it.data));
            }
            let bytes = self.packs.last_read.as_ref().and_then(|(_, data)| data.get(offset as usize..));
            if let Some(bytes) =
                bytes.and_then(|it| it.get(..len as usize)).filter(|it| self.key.id(it) == *id)
            {
                return Ok(Some(bytes.to_vec()));
            }
        }
        Ok(None)
    }

    /// Whether the index knows a pack with this chunk.
    pub(crate) fn has(&mut self, id: &ChunkId) -> Result<bool, FolderError> {
        Ok(self.pack_of(id)?.is_some())
    }

    fn pack_of(&mut self, id: &ChunkId) -> Result<Option<&Pack>, FolderError> {
        Ok(self.index.packs_with(id)?.iter().find_map(|(source, _)| self.packs.known.get(source)))
    }

    /// Adds a version with its checked `bytes`, and writes the packs that it fills.
    pub(crate) fn add(&mut self, batch: &mut Batch, row: &Kept, mut bytes: &[u8]) -> Result<(), FolderError> {
        for chunk in row.content.refs() {
            let Some(bytes) = bytes.split_off(..chunk.len as usize) else { break };
            if self.lacks(batch, &chunk.id)? {
                self.add_chunk(batch, *chunk, bytes)?;
            }
        }
        self.write_if_full(batch)?;
        batch.contents.add_row(row.clone());
        Ok(())
    }

    /// Whether a chunk must be added. A stored one is read back, so a damaged pack spoils no new version.
    pub(super) fn lacks(&mut self, batch: &Batch, id: &ChunkId) -> Result<bool, FolderError> {
        Ok(!batch.has.contains(id) && self.read(id)?.is_none())
    }

    pub(super) fn add_chunk(
        &mut self,
        batch: &mut Batch,
        chunk: ChunkRef,
        bytes: &[u8],
    ) -> Result<(), FolderError> {
        self.write_if_full(batch)?;
        batch.has.insert(chunk.id);
        batch.contents.add_chunk(chunk, bytes);
        Ok(())
    }

    /// Reads the first pack from a number on. Returns its number and size, and its path if it is damaged.
    pub(crate) fn check_from(&self, first: SourceId) -> Option<(SourceId, u64, Option<RelPath>)> {
        let (source, pack) = self.packs.known.range(first..).next()?;
        let is_intact = matches!(format::read(self.vfs, &pack.path), Ok(Some(_)));
        Some((*source, pack.size, (!is_intact).then(|| pack.path.clone())))
    }

    fn write_if_full(&mut self, batch: &mut Batch) -> Result<(), FolderError> {
        if batch.contents.head.len < FULL_BYTES { Ok(()) } else { self.finish(std::mem::take(batch)) }
    }

    /// Writes the last pack of a batch. The next sync makes it durable.
    pub(crate) fn finish(&mut self, batch: Batch) -> Result<(), FolderError> {
        self.write(&batch.contents)
    }

    fn write(&mut self, contents: &Contents) -> Result<(), FolderError> {
        if contents.head.len == 0 {
            return Ok(());
        }
        let file = contents.encode().map_err(|_| FolderError::Disk(VfsError::Io))?;
        let source = self.index.new_source()?;
        let path = format::path_for(self.key, source, &file);
        if self.vfs.stat(&path).is_ok() {
            // An earlier index gave this number to an equal pack. The next attempt has another.
            return Err(FolderError::Disk(VfsError::Exists));
        }
        make_dir_if_missing(self.vfs, &format::dir())?;
        if let Err(error) = self.vfs.open_or_create(&path).and_then(|to| to.write_at(0, &file)) {
            let _ = self.vfs.remove_file(&path);
            return Err(FolderError::Disk(error));
        }
        self.note(source, path, file.len() as u64, &contents.head)
    }

    fn note(
        &mut self,
        source: SourceId,
        path: RelPath,
        size: u64,
        head: &format::Head,
    ) -> Result<(), FolderError> {
        let pack = Pack { path, size, len: head.len as u64 };
        self.index.put_pack(source, &pack, &head.chunks)?;
        self.packs.bytes += size;
        self.packs.known.insert(source, pack);
        (self.packs.has_new, *self.unsynced) = (true, true);
        Ok(())
    }

    /// Makes the index agree with the packs on disk. Reads only the packs that it does not know.
    pub(crate) fn open(&mut self) -> Result<Found, FolderError> {
        let mut files = BTreeMap::from_iter(format::list(self.vfs).map_err(FolderError::Disk)?);
        let prefix = format::prefix(self.key);
        files.retain(|path, _| path.name().starts_with(prefix.as_bytes()));
        let mut has_lost = false;
        for (source, pack) in self.index.packs()? {
            if files.remove(&pack.path).is_some() {
                self.packs.bytes += pack.size;
                self.packs.known.insert(source, pack);
            } else {
                self.index.remove_pack(source, &[])?;
                (has_lost, *self.unsynced) = (true, true);
            }
        }
        let mut rows = Vec::new();
        for (path, size) in files {
            match format::read(self.vfs, &path).map_err(FolderError::Disk)? {
                Some(Contents { head, .. }) => {
                    let source = self.index.new_source()?;
                    self.note(source, path, size, &head)?;
                    rows.extend(head.rows);
                }
                // A crash interrupted it, so nothing relies on it.
                None => drop(self.vfs.remove_file(&path)),
            }
        }
        if has_lost || !rows.is_empty() { self.adopt(rows) } else { Ok(Found::default()) }
    }

    /// Adds the versions that the index lacks, and finds those that lack chunks.
    fn adopt(&mut self, rows: Vec<Kept>) -> Result<Found, FolderError> {
        let (mut found, mut walk, lines) = (Found::default(), KeptWalk::default(), packed_lines(self.vfs));
        let mut rows: BTreeMap<_, Kept> = rows.into_iter().map(|row| (identity(&row), row)).collect();
        // The row of a base in a pack has the time of the copy. The list has when it was replaced.
        let replaced_ms = |row: &Kept| lines.get(&Name::of(row)).copied();
        while let Some((source, kept)) = walk.next(self.index)? {
            let chunks = self.index.packed_chunks(&kept)?;
            if !self.has_all(chunks)? {
                found.lost.push((source, kept));
            } else if rows.remove(&identity(&kept)).is_some()
                && let Some(kept_unix_ms) = replaced_ms(&kept).filter(|ms| *ms > kept.kept_unix_ms)
            {
                found.replaced.push(kept.path.clone());
                self.index.put_kept(source, &Kept { kept_unix_ms, ..kept })?;
            }
        }
        for row in rows.into_values() {
            found.replaced.extend(replaced_ms(&row).map(|_| row.path.clone()));
            if let Some(full) = FullList::read(&row.content, |id| self.read(id))?
                && self.has_all(full.chunks())?
            {
                let source = self.index.new_source()?;
                let kept_unix_ms = row.kept_unix_ms.max(replaced_ms(&row).unwrap_or(0));
                self.index.put_packed(source, &Kept { kept_unix_ms, ..row }, &full.blobs)?;
                found.adopted.push(source);
            }
        }
        Ok(found)
    }

    fn has_all(&mut self, chunks: impl IntoIterator<Item = ChunkRef>) -> Result<bool, FolderError> {
        for chunk in chunks {
            if !self.has(&chunk.id)? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Returns what a row in a pack has in common with its row in the index.
fn identity(kept: &Kept) -> crate::kept::releases::KeptId {
    crate::kept::releases::KeptId::new(&kept.path, &kept.content, &kept.versions, 0)
}
