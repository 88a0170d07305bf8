//! [`Store`]: collects (*stages*) records in a batch, commits the batch to the log, and finds
//! records through the index.

mod lists;

pub use lists::{Ids, Records};

use crate::bookmark::{self, Bookmark};
use crate::catalog::{Catalog, LocalFact, Staged};
use crate::compact::{self, Sieve};
use crate::disk::Disk;
use crate::fault::{OpenError, Refused, StoreError};
use crate::format::{BATCH_HEADER, Batch, Kind, Place, records};
use crate::index::INDEX_NAME;
use crate::keys;
use crate::location::Location;
use crate::log::Log;
use crate::operation::{DocumentId, Filing, Operation};
use crate::options::{IndexState, OpenOptions, Recovery};
use crate::recovery;
use crate::salvage;
use cs_identity::control::Statement;
use cs_identity::{BlindPath, OpId, Signed, SpaceId};

/// Maximum bytes of a local fact's key.
pub const MAX_LOCAL_KEY: usize = 1024;
/// Maximum bytes of a local fact's value.
pub const MAX_LOCAL_VALUE: usize = 1 << 20;

/// Operations, control statements and local facts on one disk.
///
/// Staged records are the batch that the next commit writes. They can be read at once, and are
/// durable when [`Store::commit`] returns `Ok`. After a power cut before that, all or none of them
/// are there. A read costs one to three index look-ups (microseconds) and one read of the log.
///
/// ```
/// use cs_store::{MemDisk, OpenOptions, Store};
///
/// let (mut store, _recovery) = Store::open(MemDisk::new(), OpenOptions::default())?;
/// store.put_local(b"name", b"laptop")?;
/// assert_eq!(store.local(b"name")?, Some(b"laptop".to_vec()));
/// store.commit()?; // now it is durable
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct Store<D: Disk> {
    log: Log<D>,
    catalog: Catalog,
    batch: Batch,
    options: OpenOptions,
    /// The next checkpoint is due when the index entries that are only in memory (the *pending
    /// layer*) reach this size.
    checkpoint_at: usize,
    _lock: D::Lock,
}

impl<D: Disk> Store<D> {
    /// Opens the store on `disk`, or creates it on an empty one.
    ///
    /// This reads the log from the last checkpoint on (a few megabytes), and cuts off an
    /// interrupted batch. If the index is lost or unusable, it is rebuilt, which reads the whole
    /// log.
    ///
    /// # Errors
    /// [`OpenError`]. No committed data has changed.
    pub fn open(disk: D, options: OpenOptions) -> Result<(Self, Recovery), OpenError> {
        let lock = disk.lock()?.ok_or(OpenError::Locked)?;
        let opened = recovery::open(disk, &options)?;
        let checkpoint_at = options.checkpoint_bytes;
        let mut store = Self {
            log: opened.log,
            catalog: opened.catalog,
            batch: Batch::default(),
            options,
            checkpoint_at,
            _lock: lock,
        };
        if opened.recovery.index == IndexState::Rebuilt {
            // The index has the only other copy of the local facts (STORE-8). A full disk must still open.
            match store.write_index() {
                Ok(()) | Err(StoreError::DiskFull) => {}
                Err(StoreError::Failed(kind) | StoreError::Read(kind)) => return Err(OpenError::Io(kind)),
                Err(_) => return Err(OpenError::Io(std::io::ErrorKind::Other)),
            }
        } else {
            store.checkpoint_if_due();
        }
        Ok((store, opened.recovery))
    }

    /// Adds an operation to the batch.
    ///
    /// # Errors
    /// [`Refused::BatchFull`] or [`Refused::IndexDamaged`].
    pub fn stage_operation(&mut self, operation: &Signed<Operation>) -> Result<Staged, Refused> {
        if self.catalog.contains(&operation.id())? {
            return Ok(Staged::Duplicate);
        }
        let place = self.push(Kind::Operation, &[operation.bytes()])?;
        self.catalog.add_operation(&Filing::of(operation), place)?;
        Ok(Staged::New)
    }

    /// Adds a control statement to the batch.
    ///
    /// # Errors
    /// [`Refused::BatchFull`] or [`Refused::IndexDamaged`].
    pub fn stage_statement(&mut self, statement: &Signed<Statement>) -> Result<Staged, Refused> {
        if self.catalog.contains(&statement.id())? {
            return Ok(Staged::Duplicate);
        }
        let place = self.push(Kind::Statement, &[statement.bytes()])?;
        Ok(self.catalog.add_statement(statement.space(), statement.id(), place)?)
    }

    /// Sets a local fact. It is durable with the batch, and never sent to others. Costs nothing if
    /// it has this value already.
    ///
    /// # Errors
    /// [`Refused::TooLong`] or [`Refused::BatchFull`].
    pub fn put_local(&mut self, key: &[u8], value: &[u8]) -> Result<(), Refused> {
        if key.len() > MAX_LOCAL_KEY || value.len() > MAX_LOCAL_VALUE {
            return Err(Refused::TooLong);
        }
        // If the index cannot be read, the fact is still safe in the log. Readers will notice the
        // error.
        if self.catalog.index.read(&keys::local(key), |known| known == value) == Ok(Some(true)) {
            return Ok(());
        }
        self.push(Kind::LocalPut, &[&(key.len() as u16).to_le_bytes(), key, value])?;
        self.catalog.index.put(&keys::local(key), value);
        Ok(())
    }

    /// Removes a local fact, if it is there.
    ///
    /// # Errors
    /// The same as [`Store::put_local`], and [`Refused::IndexDamaged`].
    pub fn remove_local(&mut self, key: &[u8]) -> Result<(), Refused> {
        if key.len() > MAX_LOCAL_KEY {
            return Err(Refused::TooLong);
        }
        if self.catalog.index.contains(&keys::local(key))? {
            self.push(Kind::LocalRemove, &[key])?;
            self.catalog.index.remove(&keys::local(key));
        }
        Ok(())
    }

    /// Makes the batch durable, with one write and one `fdatasync`. Costs nothing if nothing is
    /// staged. Now and then it also writes the index, which takes milliseconds to tenths of a
    /// second.
    ///
    /// # Errors
    /// [`StoreError::DiskFull`], after which the batch is still staged, and [`StoreError::Failed`].
    pub fn commit(&mut self) -> Result<(), StoreError> {
        if self.batch.count() == 0 {
            return Ok(());
        }
        self.log.append(&self.batch)?;
        self.batch.clear();
        self.catalog.index.commit_staged();
        self.checkpoint_if_due();
        Ok(())
    }

    /// Drops everything that was staged since the last commit.
    ///
    /// # Errors
    /// [`StoreError::IndexDamaged`].
    pub fn discard(&mut self) -> Result<(), StoreError> {
        self.batch.clear();
        Ok(self.catalog.drop_staged()?)
    }

    /// Commits, then writes the index, so that the next start need not read the log. Call it when
    /// the program is idle.
    ///
    /// # Errors
    /// The same as [`Store::commit`], and [`StoreError::IndexDamaged`], which does not affect the
    /// log.
    pub fn checkpoint(&mut self) -> Result<(), StoreError> {
        self.commit()?;
        self.rest();
        if self.catalog.index.pending_bytes() > 0 {
            self.write_index()?;
        }
        Ok(())
    }

    /// Frees the memory that only speeds up many look-ups. Writes nothing.
    pub fn rest(&mut self) {
        self.catalog.index.forget_filters();
    }

    /// Writes the index and closes the store.
    ///
    /// # Errors
    /// The same as [`Store::checkpoint`]. The store is closed in any case.
    pub fn close(mut self) -> Result<(), StoreError> {
        self.checkpoint()
    }

    /// Rebuilds a damaged index from the log, after [`StoreError::IndexDamaged`]. Staged records
    /// stay staged. Reads the whole log.
    ///
    /// # Errors
    /// The same as [`Store::rebuild_index`].
    pub fn repair_index(&mut self) -> Result<Recovery, OpenError> {
        let staged = core::mem::take(&mut self.batch);
        let recovery = self.rebuild_index()?;
        for record in records(staged.body()) {
            // This program made the batch, so it can read every record.
            let record = record.ok_or(OpenError::Newer)?;
            let place = self.log.place(record.start, record.payload.len());
            let added = self.catalog.replay(record.kind, record.payload, place);
            added.map_err(|_| OpenError::Io(std::io::ErrorKind::Other))?;
        }
        self.batch = staged;
        Ok(recovery)
    }

    /// Discards the index, and rebuilds it from the log. Staged records are dropped.
    ///
    /// # Errors
    /// [`OpenError`]. The store cannot be used then, so open it again.
    pub fn rebuild_index(&mut self) -> Result<Recovery, OpenError> {
        self.batch.clear();
        self.log.retire();
        self.catalog.index.close();
        let options = OpenOptions { rebuild_index: true, ..self.options.clone() };
        let opened = recovery::open(self.log.disk().clone(), &options)?;
        self.log = opened.log;
        self.catalog = opened.catalog;
        Ok(opened.recovery)
    }

    /// Commits, and returns about how long the log would be after [`Store::compact`]. Reads the
    /// whole log.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn live_bytes(&mut self) -> Result<u64, StoreError> {
        self.live_bytes_without(|_, _| false)
    }

    /// Does the same as [`Store::live_bytes`] for [`Store::compact_without`].
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn live_bytes_without(
        &mut self,
        is_obsolete: impl Fn(&SpaceId, &OpId) -> bool,
    ) -> Result<u64, StoreError> {
        self.commit()?;
        Sieve::new(self.log.disk(), &self.catalog, &is_obsolete).measure()
    }

    /// Commits, and rewrites the log without the local facts that were replaced or removed. Signed
    /// records stay. Takes about as long as [`Store::rebuild_index`], and needs as much free disk
    /// space as [`Store::live_bytes`] returns. A crash at any point loses nothing.
    ///
    /// # Errors
    /// After [`StoreError::Failed`], open the store again. After other errors it can be used.
    pub fn compact(&mut self) -> Result<(), StoreError> {
        self.compact_without(|_, _| false)
    }

    /// Does the same as [`Store::compact`], and also removes the operations for which `is_obsolete`
    /// returns `true`. [`Store::missing`] then lists those that the remaining operations name. After
    /// a crash, some of them may still be there.
    ///
    /// # Errors
    /// The same as [`Store::compact`].
    pub fn compact_without(
        &mut self,
        is_obsolete: impl Fn(&SpaceId, &OpId) -> bool,
    ) -> Result<(), StoreError> {
        self.commit()?;
        let disk = self.log.disk().clone();
        if let Err(error) = Sieve::new(&disk, &self.catalog, &is_obsolete).copy() {
            // If this fails too, the next start removes the copies.
            let _ = salvage::finish_rewrites(&disk);
            return Err(error);
        }
        self.log.retire();
        self.catalog.index.close();
        compact::replace(&disk).map_err(|error| StoreError::Failed(error.kind()))?;
        self.rebuild_index().map_err(|error| match error {
            OpenError::Io(kind) => StoreError::Failed(kind),
            _ => StoreError::Failed(std::io::ErrorKind::InvalidData),
        })?;
        self.write_index()
    }

    /// Returns the signed bytes of an operation.
    ///
    /// # Errors
    /// [`StoreError`], and [`StoreError::Corrupt`] if the record in the log was damaged.
    pub fn operation(&self, id: &OpId) -> Result<Option<Vec<u8>>, StoreError> {
        self.record(id, Kind::Operation)
    }

    /// Returns the signed bytes of a statement.
    ///
    /// # Errors
    /// The same as [`Store::operation`].
    pub fn statement(&self, id: &OpId) -> Result<Option<Vec<u8>>, StoreError> {
        self.record(id, Kind::Statement)
    }

    /// Returns whether an operation or statement with this ID is here.
    ///
    /// # Errors
    /// [`StoreError::IndexDamaged`].
    pub fn contains(&self, id: &OpId) -> Result<bool, StoreError> {
        Ok(self.catalog.contains(id)?)
    }

    /// Returns the spaces that have a statement or an operation here, ascending.
    pub fn spaces(&self) -> impl Iterator<Item = SpaceId> + '_ {
        self.catalog.spaces()
    }

    /// Returns the statements of a space with their signed bytes, in the order in which they were
    /// staged.
    ///
    /// # Errors
    /// [`StoreError::IndexDamaged`]. The iterator returns the errors of [`Store::operation`].
    pub fn statements(&self, space: &SpaceId) -> Result<Records<'_, D>, StoreError> {
        Ok(Records::new(self, self.catalog.statements(space)?))
    }

    /// Returns the IDs of all operations of a space, by path, document, clock and ID. This reads
    /// only the index.
    ///
    /// # Errors
    /// [`StoreError::IndexDamaged`], also from the iterator.
    pub fn operations(&self, space: &SpaceId) -> Result<Ids<'_>, StoreError> {
        self.operations_under(space, &BlindPath::root())
    }

    /// Returns the IDs of the operations at and under a path, in the same order as
    /// [`Store::operations`].
    ///
    /// # Errors
    /// [`StoreError::IndexDamaged`], also from the iterator.
    pub fn operations_under(&self, space: &SpaceId, prefix: &BlindPath) -> Result<Ids<'_>, StoreError> {
        Ok(Ids { scan: self.catalog.operations(space, prefix)? })
    }

    /// Returns the clock and the ID of each operation at and under a path, in the same order. Reads only the index.
    ///
    /// # Errors
    /// [`StoreError::IndexDamaged`].
    pub fn clocks_under(&self, space: &SpaceId, prefix: &BlindPath) -> Result<Vec<(u64, OpId)>, StoreError> {
        self.collect_under(space, prefix, |key, _| keys::order_clock(key))
    }

    /// Returns the locations of all operations of a space, in the order of [`Store::operations`].
    /// With them, [`Store::operation_at`] reads a whole space without further look-ups in the
    /// index.
    ///
    /// # Errors
    /// [`StoreError::IndexDamaged`].
    pub fn locations(&self, space: &SpaceId) -> Result<Vec<Location>, StoreError> {
        self.collect_under(space, &BlindPath::root(), |key, value| {
            Some(Location(keys::order_id(key)?, keys::decode_place(value)?))
        })
    }

    /// Passes the same locations to `visit`, those of one document at a time.
    ///
    /// # Errors
    /// [`StoreError::IndexDamaged`].
    pub fn visit_documents(&self, space: &SpaceId, visit: impl FnMut(&[Location])) -> Result<(), StoreError> {
        Ok(self.catalog.visit_documents(space, visit)?)
    }

    /// Returns the location of an operation.
    ///
    /// # Errors
    /// [`StoreError::IndexDamaged`].
    pub fn location(&self, id: &OpId) -> Result<Option<Location>, StoreError> {
        let found = self.catalog.place_of(id)?.filter(|(kind, _)| *kind == Kind::Operation);
        Ok(found.map(|(_, place)| Location(*id, place)))
    }

    fn collect_under<T>(
        &self,
        space: &SpaceId,
        prefix: &BlindPath,
        parse: fn(&[u8], &[u8]) -> Option<T>,
    ) -> Result<Vec<T>, StoreError> {
        let Some(mut scan) = self.catalog.operations(space, prefix)? else { return Ok(Vec::new()) };
        std::iter::from_fn(|| scan.next_with(parse))
            .map(|found| found?.ok_or(StoreError::IndexDamaged))
            .collect()
    }

    /// Returns the end of what is committed, or `None` if the log cannot be read. Keep it in a
    /// local fact, so that an older copy of the log never meets a newer bookmark.
    #[must_use]
    pub fn bookmark(&self) -> Option<Bookmark> {
        bookmark::at(&self.log, self.log.tail().segment, self.log.tail().offset)
    }

    /// Returns the operations of a space that were committed after a [`Store::bookmark`], in that
    /// order. Reads the log from there on. Returns `None` if that fails, or if the log before it
    /// was compacted or salvaged since.
    #[must_use]
    pub fn locations_since(&self, space: &SpaceId, bookmark: &Bookmark) -> Option<Vec<Location>> {
        let found = bookmark::operations_since(&self.log, space, bookmark)?;
        Some(found.into_iter().map(|(id, place)| Location(id, place)).collect())
    }

    /// Returns the signed bytes of the operation at a location.
    ///
    /// # Errors
    /// The same as [`Store::operation`].
    pub fn operation_at(&self, Location(id, place): &Location) -> Result<Vec<u8>, StoreError> {
        self.read(id, *place)
    }

    /// Returns the operations of a document with their signed bytes, by clock, then ID. An
    /// operation comes after those that its author had seen, unless an author used a false clock
    /// (STORE-21). The iterator takes 44 bytes of memory for each operation.
    ///
    /// # Errors
    /// [`StoreError::IndexDamaged`]. The iterator returns the errors of [`Store::operation`].
    pub fn document_operations(
        &self,
        space: &SpaceId,
        document: &DocumentId,
    ) -> Result<Records<'_, D>, StoreError> {
        Ok(Records::new(self, self.catalog.document_operations(space, document)?))
    }

    /// Returns the locations of the operations of a document, in the order of
    /// [`Store::document_operations`].
    ///
    /// # Errors
    /// [`StoreError::IndexDamaged`].
    pub fn document_locations(
        &self,
        space: &SpaceId,
        document: &DocumentId,
    ) -> Result<Vec<Location>, StoreError> {
        let operations = self.catalog.document_operations(space, document)?;
        Ok(operations.into_iter().map(|(id, place)| Location(id, place)).collect())
    }

    /// Returns the documents at and under a path, ascending, with their paths.
    ///
    /// # Errors
    /// [`StoreError::IndexDamaged`].
    pub fn documents(
        &self,
        space: &SpaceId,
        prefix: &BlindPath,
    ) -> Result<Vec<(BlindPath, DocumentId)>, StoreError> {
        Ok(self.catalog.documents(space, prefix)?)
    }

    /// Returns the heads of a document, ascending. A head is an operation that no other operation
    /// names as a dependency or backlink.
    ///
    /// # Errors
    /// [`StoreError::IndexDamaged`].
    pub fn heads(&self, space: &SpaceId, document: &DocumentId) -> Result<Vec<OpId>, StoreError> {
        Ok(self.catalog.heads(space, document)?)
    }

    /// Returns the missing IDs to which operations of a document refer as dependencies or
    /// backlinks, ascending.
    ///
    /// # Errors
    /// [`StoreError::IndexDamaged`].
    pub fn missing(&self, space: &SpaceId, document: &DocumentId) -> Result<Vec<OpId>, StoreError> {
        Ok(self.catalog.missing(space, document)?)
    }

    /// Returns the value of a local fact.
    ///
    /// # Errors
    /// [`StoreError::IndexDamaged`].
    pub fn local(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(self.catalog.local(key)?)
    }

    /// Returns the local facts whose keys begin with `prefix`, ascending, with their whole keys.
    ///
    /// # Errors
    /// [`StoreError::IndexDamaged`].
    pub fn local_prefix(&self, prefix: &[u8]) -> Result<Vec<LocalFact>, StoreError> {
        self.local_page(prefix, prefix, usize::MAX)
    }

    /// Returns a part of [`Store::local_prefix`]: up to `most` facts whose keys are not below
    /// `from`. Use it to go through more facts than should be in memory at once.
    ///
    /// # Errors
    /// [`StoreError::IndexDamaged`].
    pub fn local_page(&self, prefix: &[u8], from: &[u8], most: usize) -> Result<Vec<LocalFact>, StoreError> {
        Ok(self.catalog.local_page(prefix, from, most)?)
    }

    /// Returns about how much memory a [`Store::checkpoint`] would free, in bytes.
    #[must_use]
    pub fn pending_bytes(&self) -> usize {
        self.catalog.index.pending_bytes()
    }

    /// Returns the length of the log in bytes.
    #[must_use]
    pub fn log_bytes(&self) -> u64 {
        self.log.bytes()
    }

    /// Returns the disk. Files whose names begin with `cache-` are left to the caller.
    #[must_use]
    pub fn disk(&self) -> &D {
        self.log.disk()
    }

    fn push(&mut self, kind: Kind, payload: &[&[u8]]) -> Result<Place, Refused> {
        let start = self.batch.push(kind, payload).ok_or(Refused::BatchFull)?;
        Ok(self.log.place(start, payload.iter().map(|part| part.len()).sum()))
    }

    fn record(&self, id: &OpId, wanted: Kind) -> Result<Option<Vec<u8>>, StoreError> {
        match self.catalog.place_of(id)? {
            Some((kind, place)) if kind == wanted => self.read(id, place).map(Some),
            _ => Ok(None),
        }
    }

    /// Reads the signed bytes at a place, and checks that they match `id` (STORE-9).
    fn read(&self, id: &OpId, place: Place) -> Result<Vec<u8>, StoreError> {
        let corrupt = StoreError::Corrupt { segment: place.segment, offset: place.offset };
        let bytes = match self.staged(place) {
            Some(bytes) => bytes.to_vec(),
            None => self.log.read(place).map_err(|error| match error.kind() {
                std::io::ErrorKind::UnexpectedEof => corrupt,
                kind => StoreError::Read(kind),
            })?,
        };
        if OpId::of(&bytes) == *id { Ok(bytes) } else { Err(corrupt) }
    }

    fn staged(&self, place: Place) -> Option<&[u8]> {
        let next = self.log.next_batch();
        let body_at = next.offset + BATCH_HEADER as u32;
        let start = place.offset.checked_sub(body_at).filter(|_| place.segment == next.segment)? as usize;
        self.batch.body().get(start..start + place.length as usize)
    }

    /// Writes the index if it is due. A failure does not affect the log. The pending layer stays,
    /// and the next attempt comes when it has grown by `checkpoint_bytes` again.
    fn checkpoint_if_due(&mut self) {
        let share = self.log.bytes() / 100 * u64::from(self.options.checkpoint_percent);
        let due_at = self.checkpoint_at.max(usize::try_from(share).unwrap_or(usize::MAX));
        if self.catalog.index.pending_bytes() >= due_at && self.write_index().is_err() {
            self.checkpoint_at = self.catalog.index.pending_bytes() + self.options.checkpoint_bytes;
        }
    }

    fn write_index(&mut self) -> Result<(), StoreError> {
        let position = self.log.tail();
        self.log.seal()?;
        let written = self.catalog.checkpoint(position, self.log.salt());
        match written {
            Ok(()) => self.checkpoint_at = self.options.checkpoint_bytes,
            Err(_) => self.reopen_index()?,
        }
        Ok(written?)
    }

    fn reopen_index(&mut self) -> Result<(), StoreError> {
        let file = self.log.disk().open(INDEX_NAME).map_err(|error| StoreError::Read(error.kind()))?;
        Ok(self.catalog.index.reopen(file, self.options.cache_bytes)?)
    }
}
