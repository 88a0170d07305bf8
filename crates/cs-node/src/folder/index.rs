//! The index of a folder: what it remembers between runs, in one redb file outside the folder.
//!
//! The index is a cache, except for the versions that each path last held. These distinguish an
//! edit from an old copy. If the file is lost, all files are hashed again, and paths that were
//! edited meanwhile get a conflict. No data is lost. Changes are visible at once, and
//! [`Index::commit`] makes them durable together.

use std::path::Path;

use redb::{Database, ReadableTable, StorageBackend, TableDefinition, WriteTransaction};

use super::chunk_table::ChunkTable;
use super::content::{ChunkId, ChunkRef, Content, Version};
use super::path::RelPath;
use super::record::{Entry, Kept, Place};

const META: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("meta");
const ENTRIES: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("entries");
const SOURCES: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("sources");
const BLOBS: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("blobs");
const KEPT: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("kept");

/// The layout of the tables. An index with another layout is refused, and can be deleted safely.
const FORMAT: u8 = 1;
/// Bytes of pages that redb may hold in memory.
const CACHE_BYTES: usize = 8 * 1024 * 1024;

/// Identifies a file that provides chunks, even after it was moved to `kept/`.
pub(crate) type SourceId = u64;

/// Why the index cannot be used.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum IndexError {
    /// The file is damaged or has another layout. It can be deleted safely; the folder is then read
    /// again.
    #[error("the folder's index is damaged")]
    Corrupt,
    /// Another process has it open.
    #[error("the folder's index is in use by another process")]
    Locked,
    /// Its disk is full.
    #[error("the disk of the folder's index is full")]
    Full,
    /// Its disk reported an error.
    #[error("the disk of the folder's index failed")]
    Io,
}

/// The persistent index of a folder.
pub struct Index {
    database: Database,
    open: Option<WriteTransaction>,
    chunks: ChunkTable,
    removals: u64,
}

impl core::fmt::Debug for Index {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Index").field("uncommitted", &self.open.is_some()).finish_non_exhaustive()
    }
}

impl Index {
    /// Opens or creates the index in this file, which must be outside the folder.
    ///
    /// Reads the whole file, since redb checks its pages only on request. A damaged page could
    /// otherwise look like missing files.
    pub fn open(path: &Path) -> Result<Self, IndexError> {
        let open = || {
            let mut database = Database::builder().set_cache_size(CACHE_BYTES).create(path).map_err(fault)?;
            database.check_integrity().map_err(fault)?;
            Self::start(database)
        };
        // redb panics on some damaged pages.
        std::panic::catch_unwind(open).unwrap_or(Err(IndexError::Corrupt))
    }

    /// Replaces a damaged index, or one with another layout, by an empty one. It belongs to the
    /// folder with this marker. The next scan fills it.
    pub(crate) fn replace(path: &Path, marker: &[u8]) -> Result<(), IndexError> {
        // Writes the new index under another name first. A crash must not leave an index without a
        // marker, which would accept any directory as its folder.
        let fresh = path.with_extension("new");
        let io = |error| fault(redb::Error::Io(error));
        match std::fs::remove_file(&fresh) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(io(error)),
            _ => {}
        }
        let mut index = Self::open(&fresh)?;
        index.put_meta("marker", marker)?;
        index.commit()?;
        drop(index);
        std::fs::rename(&fresh, path).map_err(io)
    }

    /// Opens or creates the index in a storage backend.
    pub fn with_backend(backend: impl StorageBackend) -> Result<Self, IndexError> {
        Self::start(
            Database::builder().set_cache_size(CACHE_BYTES).create_with_backend(backend).map_err(fault)?,
        )
    }

    /// Creates an empty index that is lost when it is dropped.
    pub fn in_memory() -> Result<Self, IndexError> {
        Self::with_backend(redb::backends::InMemoryBackend::new())
    }

    fn start(database: Database) -> Result<Self, IndexError> {
        let mut index = Self { database, open: None, chunks: ChunkTable::default(), removals: 0 };
        match index.meta("format")? {
            Some(format) if format != [FORMAT] => return Err(IndexError::Corrupt),
            Some(_) => {}
            None => index.put_meta("format", &[FORMAT])?,
        }
        let transaction = index.transaction()?;
        transaction.open_table(ENTRIES).map_err(fault)?;
        transaction.open_table(SOURCES).map_err(fault)?;
        transaction.open_table(BLOBS).map_err(fault)?;
        transaction.open_table(KEPT).map_err(fault)?;
        index.chunks = ChunkTable::load(transaction).map_err(fault)?;
        index.commit()?;
        Ok(index)
    }

    fn transaction(&mut self) -> Result<&WriteTransaction, IndexError> {
        Ok(self.with_chunks()?.0)
    }

    fn with_chunks(&mut self) -> Result<(&WriteTransaction, &mut ChunkTable), IndexError> {
        let transaction = match self.open.take() {
            Some(open) => open,
            None => self.database.begin_write().map_err(fault)?,
        };
        Ok((self.open.insert(transaction), &mut self.chunks))
    }

    /// Makes all changes durable, with one fsync of the file.
    pub(crate) fn commit(&mut self) -> Result<(), IndexError> {
        let Some(transaction) = self.open.take() else { return Ok(()) };
        self.chunks.settle(&transaction).map_err(fault)?;
        transaction.commit().map_err(fault)
    }

    /// Drops what was not committed, and leaves the file in a form that the first release can read.
    pub(crate) fn close(mut self) -> Result<(), IndexError> {
        self.open = None;
        let transaction = self.transaction()?;
        ChunkTable::load(transaction).and_then(|mut chunks| chunks.move_new(transaction)).map_err(fault)?;
        self.chunks = ChunkTable::default();
        self.commit()
    }

    pub(crate) fn meta(&mut self, name: &str) -> Result<Option<Vec<u8>>, IndexError> {
        let table = self.transaction()?.open_table(META).map_err(fault)?;
        Ok(table.get(name).map_err(fault)?.map(|value| value.value().to_vec()))
    }

    pub(crate) fn put_meta(&mut self, name: &str, value: &[u8]) -> Result<(), IndexError> {
        self.transaction()?.open_table(META).map_err(fault)?.insert(name, value).map_err(fault)?;
        Ok(())
    }

    pub(crate) fn entry(&mut self, path: &RelPath) -> Result<Option<Entry>, IndexError> {
        let table = self.transaction()?.open_table(ENTRIES).map_err(fault)?;
        let value = table.get(path.key().as_slice()).map_err(fault)?;
        value.map(|value| Entry::from_bytes(value.value()).map_err(|_| IndexError::Corrupt)).transpose()
    }

    /// Returns how many entries were removed since the index was opened.
    pub(crate) fn removals(&self) -> u64 {
        self.removals
    }

    pub(crate) fn put_entry(&mut self, path: &RelPath, entry: &Entry) -> Result<(), IndexError> {
        self.removals += u64::from(!entry.is_present());
        let mut table = self.transaction()?.open_table(ENTRIES).map_err(fault)?;
        table.insert(path.key().as_slice(), entry.to_bytes().as_slice()).map_err(fault)?;
        Ok(())
    }

    pub(crate) fn remove_entry(&mut self, path: &RelPath) -> Result<(), IndexError> {
        self.removals += 1;
        self.transaction()?
            .open_table(ENTRIES)
            .map_err(fault)?
            .remove(path.key().as_slice())
            .map_err(fault)?;
        Ok(())
    }

    /// Returns the entries directly in a directory, in order and without removed ones. Does not
    /// read what is below them.
    pub(crate) fn children(&mut self, dir: Option<&RelPath>) -> Result<Vec<(RelPath, Entry)>, IndexError> {
        let prefix = dir.map(below).unwrap_or_default();
        let table = self.transaction()?.open_table(ENTRIES).map_err(fault)?;
        let mut children = Vec::new();
        let mut from = prefix.clone();
        loop {
            let mut deeper = None;
            for row in table.range(from.as_slice()..).map_err(fault)? {
                let (key, value) = row.map_err(fault)?;
                let Some(rest) = key.value().strip_prefix(prefix.as_slice()) else { break };
                if let Some(end) = rest.iter().position(|&byte| byte == 0) {
                    deeper = Some([prefix.as_slice(), rest.get(..end).unwrap_or_default(), &[1]].concat());
                    break;
                }
                let (path, entry) = read_row(key.value(), value.value())?;
                if entry.is_present() {
                    children.push((path, entry));
                }
            }
            match deeper {
                Some(next) => from = next,
                None => return Ok(children),
            }
        }
    }

    /// Returns up to `most` entries, in order, starting at the key `from`. Removed entries are
    /// included.
    pub(crate) fn page(&mut self, from: &[u8], most: usize) -> Result<Vec<(RelPath, Entry)>, IndexError> {
        let table = self.transaction()?.open_table(ENTRIES).map_err(fault)?;
        let rows = table.range(from..).map_err(fault)?;
        rows.take(most)
            .map(|row| {
                let (key, value) = row.map_err(fault)?;
                read_row(key.value(), value.value())
            })
            .collect()
    }

    /// Returns the paths at and below `path` that exist, or whose removal is not confirmed.
    /// Directories come before their entries.
    pub(crate) fn subtree(&mut self, path: &RelPath) -> Result<Vec<RelPath>, IndexError> {
        let table = self.transaction()?.open_table(ENTRIES).map_err(fault)?;
        let mut paths = Vec::new();
        for row in table.range(path.key().as_slice()..).map_err(fault)? {
            let (key, value) = row.map_err(fault)?;
            let (found, entry) = read_row(key.value(), value.value())?;
            if !path.holds(&found) {
                break;
            }
            if entry.is_present() || entry.pending {
                paths.push(found);
            }
        }
        Ok(paths)
    }

    /// Returns whether other devices know of anything below a directory.
    pub(crate) fn has_shared_below(&mut self, dir: &RelPath) -> Result<bool, IndexError> {
        let table = self.transaction()?.open_table(ENTRIES).map_err(fault)?;
        for row in table.range(dir.key().as_slice()..).map_err(fault)?.skip(1) {
            let (key, value) = row.map_err(fault)?;
            let (found, entry) = read_row(key.value(), value.value())?;
            if !dir.holds(&found) {
                break;
            }
            if entry.is_present() && !entry.pending && !entry.versions.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the entries for which the function is true. Reads every row.
    pub(crate) fn all(
        &mut self,
        is_asked: impl Fn(&Entry) -> bool,
    ) -> Result<Vec<(RelPath, Entry)>, IndexError> {
        let table = self.transaction()?.open_table(ENTRIES).map_err(fault)?;
        let mut found = Vec::new();
        for row in table.iter().map_err(fault)? {
            let (key, value) = row.map_err(fault)?;
            let (path, entry) = read_row(key.value(), value.value())?;
            if is_asked(&entry) {
                found.push((path, entry));
            }
        }
        Ok(found)
    }

    /// Adds a file that provides chunks. `list` has all of its chunks, `blobs` those of the encoded
    /// list.
    pub(crate) fn add_source(
        &mut self,
        place: &Place,
        list: &[ChunkRef],
        blobs: &[(ChunkRef, Vec<u8>)],
    ) -> Result<SourceId, IndexError> {
        let source = self.new_source()?;
        self.put_source(source, place, list, blobs)?;
        Ok(source)
    }

    /// Adds a file that provides chunks, under a number that no other source has.
    pub(crate) fn put_source(
        &mut self,
        source: SourceId,
        place: &Place,
        list: &[ChunkRef],
        blobs: &[(ChunkRef, Vec<u8>)],
    ) -> Result<(), IndexError> {
        self.put_place(source, place)?;
        let (transaction, chunks) = self.with_chunks()?;
        chunks.add(transaction, source, list).map_err(fault)?;
        let mut table = transaction.open_table(BLOBS).map_err(fault)?;
        for (chunk, bytes) in blobs {
            table.insert(located(&chunk.id, source).as_slice(), bytes.as_slice()).map_err(fault)?;
        }
        Ok(())
    }

    pub(crate) fn has_source(&mut self, source: SourceId) -> Result<bool, IndexError> {
        let table = self.transaction()?.open_table(SOURCES).map_err(fault)?;
        Ok(table.get(source).map_err(fault)?.is_some())
    }

    /// Returns a number that no source has had.
    pub(crate) fn new_source(&mut self) -> Result<SourceId, IndexError> {
        let source = self.next_source()?;
        self.put_meta("source", &(source + 1).to_be_bytes())?;
        Ok(source)
    }

    fn next_source(&mut self) -> Result<SourceId, IndexError> {
        Ok(self.meta("source")?.and_then(|bytes| bytes.try_into().ok()).map_or(1, u64::from_be_bytes))
    }

    /// Ensures that new sources get numbers above `used`. A transaction that a crash lost may have
    /// used the lower numbers.
    pub(crate) fn reserve_sources(&mut self, used: SourceId) -> Result<(), IndexError> {
        if self.next_source()? <= used {
            self.put_meta("source", &used.saturating_add(1).to_be_bytes())?;
        }
        Ok(())
    }

    /// Notes where the file of a source is now.
    pub(crate) fn put_place(&mut self, source: SourceId, place: &Place) -> Result<(), IndexError> {
        let mut table = self.transaction()?.open_table(SOURCES).map_err(fault)?;
        table.insert(source, place.to_bytes().as_slice()).map_err(fault)?;
        Ok(())
    }

    /// Removes a source with the chunks `list` and `blobs`.
    pub(crate) fn remove_source(
        &mut self,
        source: SourceId,
        list: &[ChunkRef],
        blobs: &[ChunkRef],
    ) -> Result<(), IndexError> {
        let (transaction, chunks) = self.with_chunks()?;
        transaction.open_table(SOURCES).map_err(fault)?.remove(source).map_err(fault)?;
        chunks.remove(transaction, source, list).map_err(fault)?;
        let mut table = transaction.open_table(BLOBS).map_err(fault)?;
        for chunk in blobs {
            table.remove(located(&chunk.id, source).as_slice()).map_err(fault)?;
        }
        Ok(())
    }

    /// Returns where a chunk should be: source, place, offset and length.
    pub(crate) fn locate(&mut self, id: &ChunkId) -> Result<Vec<(SourceId, Place, u64, u32)>, IndexError> {
        let (transaction, chunks) = self.with_chunks()?;
        let sources = transaction.open_table(SOURCES).map_err(fault)?;
        let mut found = Vec::new();
        for (source, (offset, len)) in chunks.find(transaction, id).map_err(fault)? {
            if let Some(place) = sources.get(source).map_err(fault)? {
                let place = Place::from_bytes(place.value()).map_err(|_| IndexError::Corrupt)?;
                found.push((source, place, offset, len));
            }
        }
        Ok(found)
    }

    /// Returns the bytes of a chunk of an encoded list.
    pub(crate) fn blob(&mut self, id: &ChunkId) -> Result<Option<Vec<u8>>, IndexError> {
        let table = self.transaction()?.open_table(BLOBS).map_err(fault)?;
        let (from, to) = (located(id, 0), located(id, u64::MAX));
        let mut rows = table.range(from.as_slice()..=to.as_slice()).map_err(fault)?;
        Ok(rows.next().transpose().map_err(fault)?.map(|(_, value)| value.value().to_vec()))
    }

    /// Returns old versions that have this chunk in their file or their chunk list.
    pub(crate) fn kept_with(&mut self, id: &ChunkId) -> Result<Vec<(SourceId, Kept)>, IndexError> {
        let (transaction, chunks) = self.with_chunks()?;
        let (from, to) = (located(id, 0), located(id, u64::MAX));
        let mut sources: Vec<_> =
            chunks.find(transaction, id).map_err(fault)?.iter().map(|it| it.0).collect();
        let blobs = transaction.open_table(BLOBS).map_err(fault)?;
        for row in blobs.range(from.as_slice()..=to.as_slice()).map_err(fault)?.take(MAX_PLACES) {
            sources.push(source_in(row.map_err(fault)?.0.value())?);
        }
        drop(blobs);
        let mut found = Vec::new();
        for source in sources {
            found.extend(self.kept(source)?.map(|kept| (source, kept)));
        }
        Ok(found)
    }

    pub(crate) fn kept(&mut self, source: SourceId) -> Result<Option<Kept>, IndexError> {
        let table = self.transaction()?.open_table(KEPT).map_err(fault)?;
        let value = table.get(source).map_err(fault)?;
        value.map(|value| Kept::from_bytes(value.value()).map_err(|_| IndexError::Corrupt)).transpose()
    }

    pub(crate) fn all_kept(&mut self) -> Result<Vec<(SourceId, Kept)>, IndexError> {
        let table = self.transaction()?.open_table(KEPT).map_err(fault)?;
        let rows = table.iter().map_err(fault)?;
        rows.map(|row| {
            let (source, kept) = row.map_err(fault)?;
            Ok((source.value(), Kept::from_bytes(kept.value()).map_err(|_| IndexError::Corrupt)?))
        })
        .collect()
    }

    pub(crate) fn put_kept(&mut self, source: SourceId, kept: &Kept) -> Result<(), IndexError> {
        let mut table = self.transaction()?.open_table(KEPT).map_err(fault)?;
        table.insert(source, kept.to_bytes().as_slice()).map_err(fault)?;
        Ok(())
    }

    pub(crate) fn remove_kept(&mut self, source: SourceId) -> Result<(), IndexError> {
        self.transaction()?.open_table(KEPT).map_err(fault)?.remove(source).map_err(fault)?;
        Ok(())
    }
}

/// Maximum number of places that are tried for a chunk, since thousands of files may share it.
pub(crate) const MAX_PLACES: usize = 8;

fn below(path: &RelPath) -> Vec<u8> {
    let mut key = path.key();
    key.push(0);
    key
}

pub(crate) fn located(id: &ChunkId, source: SourceId) -> [u8; 40] {
    let mut key = [0; 40];
    let (first, last) = key.split_at_mut(32);
    first.copy_from_slice(id);
    last.copy_from_slice(&source.to_be_bytes());
    key
}

fn source_in(key: &[u8]) -> Result<SourceId, IndexError> {
    key.last_chunk::<8>().map(|bytes| u64::from_be_bytes(*bytes)).ok_or(IndexError::Corrupt)
}

fn read_row(key: &[u8], value: &[u8]) -> Result<(RelPath, Entry), IndexError> {
    let path = RelPath::from_key(key).map_err(|_| IndexError::Corrupt)?;
    Ok((path, Entry::from_bytes(value).map_err(|_| IndexError::Corrupt)?))
}

fn fault(error: impl Into<redb::Error>) -> IndexError {
    match error.into() {
        redb::Error::DatabaseAlreadyOpen => IndexError::Locked,
        redb::Error::Io(error) => match error.kind() {
            std::io::ErrorKind::StorageFull | std::io::ErrorKind::QuotaExceeded => IndexError::Full,
            std::io::ErrorKind::InvalidData => IndexError::Corrupt,
            _ => IndexError::Io,
        },
        redb::Error::PreviousIo => IndexError::Io,
        _ => IndexError::Corrupt,
    }
}

/// The content of a path, and the versions that it belongs to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Materialised {
    /// The content as the index has it. The disk may have a newer edit.
    pub content: Content,
    /// Its versions; empty for a new path with an edit that was not confirmed.
    pub versions: Vec<Version>,
    /// Whether the content is an edit that was not confirmed. Then `versions` are those before the
    /// edit.
    pub pending: bool,
}
