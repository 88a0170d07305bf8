//! Layer 3: the index of a folder: what it remembers between runs, in one redb file outside the folder.
//!
//! The index is a cache, except for the versions that each path last held. These distinguish an
//! edit from an old copy. If the file is lost, all files are hashed again, and paths that were
//! edited meanwhile get a conflict. No data is lost. Changes are visible at once, and
//! [`Index::commit`] makes them durable together.

mod chunk_table;
mod file;
pub(crate) mod filling;
pub(crate) mod former;
pub(crate) mod ignored;
pub(crate) mod inodes;
pub(crate) mod lists;
pub(crate) mod marker;
pub(crate) mod packs;
pub(crate) mod record;
pub(crate) mod tables;

use std::ops::Bound;
use std::path::Path;
use std::sync::Mutex;

use redb::{Database, Error, ReadableTable, ReadableTableMetadata, StorageBackend};

use crate::index::record::{Entry, Kept, Place};
use crate::values::{ChunkId, ChunkRef, Content, DecodeError, IndexError, RelPath, Version};
use chunk_table::ChunkTable;
use file::IndexFile;
pub(crate) use lists::FullList;
use tables::{Tables, Transaction};

/// The layout of the tables. An index with another layout is refused, and can be deleted safely.
const FORMAT: u8 = 1;
/// Bytes of pages that redb may hold in memory.
const CACHE_BYTES: usize = 8 * 1024 * 1024;

/// Identifies a file that provides chunks, even after it was moved to `kept/`.
pub(crate) type SourceId = u64;

/// The persistent index of a folder.
pub struct Index {
    database: Database,
    /// `None` for another backend.
    file: Option<IndexFile>,
    open: Option<Transaction>,
    chunks: ChunkTable,
    removals: u64,
    /// Never locked. It keeps the auto traits of the first release, in which this type was not
    /// `Freeze`.
    _not_freeze: Mutex<()>,
}

impl core::fmt::Debug for Index {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Index").field("uncommitted", &self.open.is_some()).finish_non_exhaustive()
    }
}

impl Index {
    /// Opens or creates the index in this file, which must be outside the folder.
    ///
    /// Reads and checks the whole file, unless a [`Worker`](crate::Worker) has closed it within a week of that.
    pub fn open(path: &Path) -> Result<Self, IndexError> {
        let open = || {
            let (database, file) =
                IndexFile::open(Database::builder().set_cache_size(CACHE_BYTES), path).map_err(fault)?;
            Ok(Self { file: Some(file), ..Self::start(database)? })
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
        let io = |error| fault(Error::Io(error));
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
        let mut index = Self {
            database,
            file: None,
            open: None,
            chunks: ChunkTable::default(),
            removals: 0,
            _not_freeze: Mutex::new(()),
        };
        match index.meta("format")? {
            Some(format) if format != [FORMAT] => return Err(IndexError::Corrupt),
            Some(_) => {}
            None => index.put_meta("format", &[FORMAT])?,
        }
        index.load_chunks()?;
        index.fill_inodes()?;
        index.commit()?;
        Ok(index)
    }

    fn load_chunks(&mut self) -> Result<(), IndexError> {
        self.with(|tables, chunks| ChunkTable::load(tables).map(|loaded| *chunks = loaded))
    }

    /// Runs a function on the tables. Begins a transaction if none is open.
    pub(crate) fn with<T>(
        &mut self,
        work: impl FnOnce(&mut Tables<'_>, &mut ChunkTable) -> Result<T, Error>,
    ) -> Result<T, IndexError> {
        let transaction = match self.open.take() {
            Some(open) => open,
            None => Transaction::begin(&self.database).map_err(fault)?,
        };
        self.open
            .insert(transaction)
            .with_dependent_mut(|_, tables| work(tables, &mut self.chunks))
            .map_err(fault)
    }

    /// Makes all changes durable, with one fsync of the file.
    pub(crate) fn commit(&mut self) -> Result<(), IndexError> {
        if self.open.is_some()
            && self.with(|tables, chunks| inodes::remove_left(tables).and_then(|()| chunks.is_due(tables)))?
        {
            return self.commit_with_chunks_moved();
        }
        self.open.take().map_or(Ok(()), Transaction::commit).map_err(fault)
    }

    fn commit_with_chunks_moved(&mut self) -> Result<(), IndexError> {
        let moved = self.with(|tables, chunks| chunks.move_new(tables));
        let transaction = self.open.take();
        moved?;
        transaction.map_or(Ok(()), Transaction::commit_without_new_chunks).map_err(fault)
    }

    /// Drops what was not committed, and leaves the file in a form that the first release can read:
    /// it knows only one table of chunks. `notes` are last values for [`Self::meta`].
    pub(crate) fn close(mut self, notes: Vec<(&str, Vec<u8>)>) -> Result<(), IndexError> {
        if let Some(file) = self.file.take() {
            return file.close(|note| self.close([notes, vec![note]].concat()));
        }
        self.open = None;
        notes.iter().try_for_each(|(name, value)| self.put_meta(name, value))?;
        self.load_chunks()?;
        self.commit_with_chunks_moved()
    }

    pub(crate) fn meta(&mut self, name: &str) -> Result<Option<Vec<u8>>, IndexError> {
        self.with(|tables, _| Ok(tables.meta.get(name)?.map(|value| value.value().to_vec())))
    }

    pub(crate) fn put_meta(&mut self, name: &str, value: &[u8]) -> Result<(), IndexError> {
        self.with(|tables, _| Ok(tables.meta.insert(name, value).map(drop)?))
    }

    pub(crate) fn take_meta(&mut self, name: &str) -> Result<Option<Vec<u8>>, IndexError> {
        self.with(|tables, _| Ok(tables.meta.remove(name)?.map(|value| value.value().to_vec())))
    }

    pub(crate) fn meta_names(&mut self, prefix: &str) -> Result<Vec<String>, IndexError> {
        self.with(|tables, _| {
            let names = tables.meta.range(prefix..)?.map(|row| Ok(row?.0.value().to_owned()));
            names.take_while(|name| name.as_ref().map_or(true, |name| name.starts_with(prefix))).collect()
        })
    }

    pub(crate) fn entry(&mut self, path: &RelPath) -> Result<Option<Entry>, IndexError> {
        self.with(|tables, _| {
            let value = tables.entries.get(path.key().as_slice())?;
            value.map(|value| Entry::from_bytes(value.value()).map_err(unreadable)).transpose()
        })
    }

    /// Returns how many entries were removed since the index was opened.
    pub(crate) fn removals(&self) -> u64 {
        self.removals
    }

    pub(crate) fn put_entry(&mut self, path: &RelPath, entry: &Entry) -> Result<(), IndexError> {
        debug_assert!(entry.is_present() || entry.source.is_none(), "a deleted path serves no chunks");
        self.removals += u64::from(!entry.is_present());
        let (key, value) = (path.key(), entry.to_bytes());
        self.with(|tables, _| {
            let before = tables.entries.insert(key.as_slice(), value.as_slice())?;
            let before = before.and_then(|row| inodes::row_in(row.value()));
            tables.written.insert(key);
            inodes::replace(tables, before, inodes::row_of(entry))
        })
    }

    pub(crate) fn remove_entry(&mut self, path: &RelPath) -> Result<(), IndexError> {
        self.removals += 1;
        self.with(|tables, _| {
            let before = tables.entries.remove(path.key().as_slice())?;
            let before = before.and_then(|row| inodes::row_in(row.value()));
            inodes::replace(tables, before, None)
        })
    }

    /// Gives `visit` the entries in order, from the key `from` on, as long as it returns true.
    pub(crate) fn walk(
        &mut self,
        from: &[u8],
        mut visit: impl FnMut(RelPath, Entry) -> bool,
    ) -> Result<(), IndexError> {
        self.with(|tables, _| {
            for row in tables.entries.range(from..)? {
                let (key, value) = row?;
                let path = RelPath::from_key(key.value()).map_err(unreadable)?;
                if !visit(path, Entry::from_bytes(value.value()).map_err(unreadable)?) {
                    break;
                }
            }
            Ok(())
        })
    }

    /// Returns the entries directly in a directory, in order and without removed ones. Does not
    /// read what is below them.
    pub(crate) fn children(&mut self, dir: Option<&RelPath>) -> Result<Vec<(RelPath, Entry)>, IndexError> {
        let prefix = dir.map(below).unwrap_or_default();
        let (mut children, mut next) = (Vec::new(), Some(prefix.clone()));
        while let Some(from) = next.take() {
            self.walk(&from, |path, entry| {
                let key = path.key();
                let Some(rest) = key.strip_prefix(prefix.as_slice()) else { return false };
                match rest.iter().position(|&byte| byte == 0) {
                    Some(end) => next = Some([&prefix, rest.get(..end).unwrap_or_default(), &[1]].concat()),
                    None => children.extend(entry.is_present().then_some((path, entry))),
                }
                next.is_none()
            })?;
        }
        Ok(children)
    }

    /// Returns up to `most` entries, in order, starting at the key `from`. Removed entries are
    /// included.
    pub(crate) fn page(&mut self, from: &[u8], most: usize) -> Result<Vec<(RelPath, Entry)>, IndexError> {
        let mut page = Vec::new();
        self.walk(from, |path, entry| {
            page.extend((page.len() < most).then_some((path, entry)));
            page.len() < most
        })?;
        Ok(page)
    }

    /// Returns the last `most` paths at and below `top` that come before `end`, in order. Removed
    /// paths are included.
    pub(crate) fn last_below(
        &mut self,
        top: &RelPath,
        end: Option<&RelPath>,
        most: usize,
    ) -> Result<Vec<RelPath>, IndexError> {
        let from = top.key();
        let end = end.map_or_else(|| [from.as_slice(), &[1]].concat(), RelPath::key);
        self.with(|tables, _| {
            let mut paths = Vec::new();
            for row in tables.entries.range(from.as_slice()..end.as_slice())?.rev().take(most) {
                paths.push(RelPath::from_key(row?.0.value()).map_err(unreadable)?);
            }
            paths.reverse();
            Ok(paths)
        })
    }

    /// Returns whether other devices know of anything below a directory.
    pub(crate) fn has_shared_below(&mut self, dir: &RelPath) -> Result<bool, IndexError> {
        let (from, end) = (below(dir), [dir.key().as_slice(), &[1]].concat());
        self.with(|tables, _| {
            // A directory is emptied from its first path on, and this is asked again and again meanwhile.
            for row in tables.entries.range(from.as_slice()..end.as_slice())?.rev() {
                let entry = Entry::from_bytes(row?.1.value()).map_err(unreadable)?;
                if entry.is_present() && !entry.pending && !entry.versions.is_empty() {
                    return Ok(true);
                }
            }
            Ok(false)
        })
    }

    /// Returns the entries for which the function is true. Reads every row.
    pub(crate) fn all(
        &mut self,
        is_asked: impl Fn(&Entry) -> bool,
    ) -> Result<Vec<(RelPath, Entry)>, IndexError> {
        let mut found = Vec::new();
        self.walk(&[], |path, entry| {
            found.extend(is_asked(&entry).then_some((path, entry)));
            true
        })?;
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
        self.with(|tables, chunks| {
            for (chunk, bytes) in blobs {
                tables.blobs.insert(located(&chunk.id, source).as_slice(), bytes.as_slice())?;
            }
            chunks.add(tables, source, list)
        })
    }

    /// Returns the first source from a number on.
    pub(crate) fn source_from(&mut self, first: SourceId) -> Result<Option<(SourceId, Place)>, IndexError> {
        self.with(|tables, _| {
            let Some((source, place)) = tables.sources.range(first..)?.next().transpose()? else {
                return Ok(None);
            };
            Ok(Some((source.value(), Place::from_bytes(place.value()).map_err(unreadable)?)))
        })
    }

    pub(crate) fn has_source(&mut self, source: SourceId) -> Result<bool, IndexError> {
        self.with(|tables, _| Ok(tables.sources.get(source)?.is_some()))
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
        self.with(|tables, _| Ok(tables.sources.insert(source, place.to_bytes().as_slice()).map(drop)?))
    }

    /// Removes a source with the chunks `list` and `blobs`.
    pub(crate) fn remove_source(
        &mut self,
        source: SourceId,
        list: &[ChunkRef],
        blobs: &[ChunkRef],
    ) -> Result<(), IndexError> {
        self.with(|tables, chunks| {
            tables.sources.remove(source)?;
            for chunk in blobs {
                tables.blobs.remove(located(&chunk.id, source).as_slice())?;
            }
            chunks.remove(tables, source, list)
        })
    }

    /// Returns where a chunk should be: source, place, offset and length.
    pub(crate) fn locate(&mut self, id: &ChunkId) -> Result<Vec<(SourceId, Place, u64, u32)>, IndexError> {
        self.with(|tables, chunks| {
            let mut found = Vec::new();
            for (source, (offset, len)) in chunks.find(tables, id)? {
                if let Some(place) = tables.sources.get(source)? {
                    found.push((source, Place::from_bytes(place.value()).map_err(unreadable)?, offset, len));
                }
            }
            Ok(found)
        })
    }

    /// Returns the bytes of a chunk of an encoded list.
    pub(crate) fn blob(&mut self, id: &ChunkId) -> Result<Option<Vec<u8>>, IndexError> {
        let (from, to) = (located(id, 0), located(id, u64::MAX));
        self.with(|tables, _| {
            let first = tables.blobs.range(from.as_slice()..=to.as_slice())?.next().transpose()?;
            Ok(first.map(|(_, value)| value.value().to_vec()))
        })
    }

    /// Returns old versions that have this chunk in their file or their chunk list.
    pub(crate) fn kept_with(&mut self, id: &ChunkId) -> Result<Vec<(SourceId, Kept)>, IndexError> {
        let (from, to) = (located(id, 0), located(id, u64::MAX));
        let sources = self.with(|tables, chunks| {
            let mut sources: Vec<_> = chunks.find(tables, id)?.iter().map(|it| it.0).collect();
            for row in tables.blobs.range(from.as_slice()..=to.as_slice())?.take(MAX_PLACES) {
                sources.push(source_in(row?.0.value())?);
            }
            Ok(sources)
        })?;
        let mut found = Vec::new();
        for source in sources {
            found.extend(self.kept(source)?.map(|kept| (source, kept)));
        }
        Ok(found)
    }

    pub(crate) fn kept(&mut self, source: SourceId) -> Result<Option<Kept>, IndexError> {
        self.with(|tables, _| {
            tables
                .kept
                .get(source)?
                .map(|value| Kept::from_bytes(value.value()).map_err(unreadable))
                .transpose()
        })
    }

    /// Returns up to `most` old versions with a number above `after`, in order.
    pub(crate) fn kept_page(
        &mut self,
        after: Bound<SourceId>,
        most: usize,
        only_plain: bool,
    ) -> Result<Vec<(SourceId, Kept)>, IndexError> {
        self.with(|tables, _| {
            let mut page = Vec::new();
            let mut rows = tables.kept.range((after, Bound::Unbounded))?;
            while page.len() < most
                && let Some((source, kept)) = rows.next().transpose()?
            {
                if !only_plain || !Kept::is_packed_row(kept.value()).map_err(unreadable)? {
                    page.push((source.value(), Kept::from_bytes(kept.value()).map_err(unreadable)?));
                }
            }
            Ok(page)
        })
    }

    pub(crate) fn count_kept(&mut self) -> Result<u64, IndexError> {
        self.with(|tables, _| Ok(tables.kept.len()?))
    }

    pub(crate) fn put_kept(&mut self, source: SourceId, kept: &Kept) -> Result<(), IndexError> {
        self.with(|tables, _| Ok(tables.kept.insert(source, kept.to_bytes().as_slice()).map(drop)?))
    }

    pub(crate) fn remove_kept(&mut self, source: SourceId) -> Result<(), IndexError> {
        self.with(|tables, _| Ok(tables.kept.remove(source).map(drop)?))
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

fn source_in(key: &[u8]) -> Result<SourceId, Error> {
    let bytes = key.last_chunk().ok_or(DecodeError::Truncated).map_err(unreadable)?;
    Ok(u64::from_be_bytes(*bytes))
}

/// Returns the error for a row that cannot be decoded.
fn unreadable(error: DecodeError) -> Error {
    Error::Corrupted(error.to_string())
}

fn fault(error: impl Into<Error>) -> IndexError {
    match error.into() {
        Error::DatabaseAlreadyOpen => IndexError::Locked,
        Error::Io(error) => match error.kind() {
            std::io::ErrorKind::StorageFull | std::io::ErrorKind::QuotaExceeded => IndexError::Full,
            std::io::ErrorKind::InvalidData => IndexError::Corrupt,
            _ => IndexError::Io,
        },
        Error::PreviousIo => IndexError::Io,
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
