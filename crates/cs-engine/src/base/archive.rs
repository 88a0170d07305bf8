//! The store as the core uses it. It repairs a damaged index, and remembers the first read that
//! failed.
//!
//! The core must never treat unreadable data as absent: it would overwrite the data, or delete
//! files. So a read that fails returns `None` and sets [`Archive::broken`], and the node then
//! stops. Writes are only staged here. [`Archive::commit`] makes them durable, before any output
//! that depends on them.
//!
//! [`AnyStore`] hides the type of the disk, so that nothing else in the core depends on it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use cs_identity::control::Statement;
use cs_identity::{BlindPath, NodeId, OpId, Signed, SpaceId, Unverified};
use cs_proto::api::{Condition, ConditionKind};
use cs_store::{Bookmark, Disk, DocumentId, Location, OpenError, Operation, Refused, Store, StoreError};

use crate::base::cache::{self, Cache};
use crate::base::fault::Fault;

/// The encoded bytes of a record. The store has verified their checksum.
type Bytes = Vec<u8>;

/// The key under which the store has the length of its log at the last check.
const EXAMINED: &[u8] = b"upkeep/log";

/// The key of the name that [`name_program`] has stored.
pub(crate) const PROGRAM: &[u8] = b"upkeep/program";

/// The most index repairs in one run of the node. If more are needed, the disk itself is failing.
const MAX_REPAIRS: u32 = 3;

/// The most operations in `Archive::recent`, and the most bytes of each.
const RECENT: (usize, usize) = (1024, 1024);

/// Returns whether a compaction may delete an operation of a space.
pub(crate) type IsObsolete<'a> = &'a dyn Fn(&SpaceId, &OpId) -> bool;

/// Returns whether an operation is left out of all lists.
type IsHidden = Box<dyn Fn(&OpId) -> bool + Send>;

/// Names the build of the program that is about to start a node on this store. A node uses only the
/// checkpoints that were saved under the same name, and by the same version of this crate.
///
/// # Errors
/// Those of [`Store::put_local`].
pub fn name_program<D: Disk>(store: &mut Store<D>, name: &str) -> Result<(), Refused> {
    store.put_local(PROGRAM, name.as_bytes())
}

/// A `Store` without the type of its disk.
pub(crate) trait AnyStore: Send {
    fn opener(&self, name: String) -> cache::Open;
    fn remove_file(&self, name: &str) -> io::Result<()>;
    fn has_space(&self, space: &SpaceId) -> bool;
    fn bookmark(&self) -> Option<Bookmark>;
    fn locations_since(&self, space: &SpaceId, bookmark: &Bookmark) -> Option<Vec<Location>>;
    fn commit(&mut self) -> Result<(), StoreError>;
    fn checkpoint(&mut self) -> Result<(), StoreError>;
    fn compact(&mut self, is_obsolete: IsObsolete<'_>) -> Result<(), StoreError>;
    fn live_bytes(&mut self, is_obsolete: IsObsolete<'_>) -> Result<u64, StoreError>;
    fn rest(&mut self);
    fn log_bytes(&self) -> u64;
    fn pending_bytes(&self) -> usize;
    fn locations(&self, space: &SpaceId) -> Result<Vec<Location>, StoreError>;
    fn operation_at(&self, location: &Location) -> Result<Bytes, StoreError>;
    fn repair_index(&mut self) -> Result<(), OpenError>;
    fn stage_operation(&mut self, operation: &Signed<Operation>) -> Result<(), Refused>;
    fn stage_statement(&mut self, statement: &Signed<Statement>) -> Result<(), Refused>;
    fn put_local(&mut self, key: &[u8], value: &[u8]) -> Result<(), Refused>;
    fn remove_local(&mut self, key: &[u8]) -> Result<(), Refused>;
    fn contains(&self, id: &OpId) -> Result<bool, StoreError>;
    fn operation(&self, id: &OpId) -> Result<Option<Bytes>, StoreError>;
    fn operations(&self, space: &SpaceId, prefix: &BlindPath) -> Result<Vec<OpId>, StoreError>;
    fn visit_documents(&self, space: &SpaceId, visit: &mut dyn FnMut(&[Location])) -> Result<(), StoreError>;
    fn location(&self, id: &OpId) -> Result<Option<Location>, StoreError>;
    fn clocks(&self, space: &SpaceId, prefix: &BlindPath) -> Result<Vec<(u64, OpId)>, StoreError>;
    fn document(&self, space: &SpaceId, document: &DocumentId) -> Result<Vec<Location>, StoreError>;
    fn statements(&self, space: &SpaceId) -> Result<Vec<Bytes>, StoreError>;
    fn local(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError>;
    fn local_page(&self, prefix: &[u8], from: &[u8], most: usize) -> Result<Vec<(Bytes, Bytes)>, StoreError>;
}

impl<D: Disk> AnyStore for Store<D> {
    fn opener(&self, name: String) -> cache::Open {
        let disk = self.disk().clone();
        Box::new(move || Ok(Box::new(disk.open(&name)?)))
    }

    fn remove_file(&self, name: &str) -> io::Result<()> {
        self.disk().remove(name)
    }

    fn has_space(&self, space: &SpaceId) -> bool {
        self.spaces().any(|known| known == *space)
    }

    fn bookmark(&self) -> Option<Bookmark> {
        Self::bookmark(self)
    }

    fn locations_since(&self, space: &SpaceId, bookmark: &Bookmark) -> Option<Vec<Location>> {
        Self::locations_since(self, space, bookmark)
    }

    fn commit(&mut self) -> Result<(), StoreError> {
        Self::commit(self)
    }

    fn checkpoint(&mut self) -> Result<(), StoreError> {
        Self::checkpoint(self)
    }

    fn compact(&mut self, is_obsolete: IsObsolete<'_>) -> Result<(), StoreError> {
        self.compact_without(is_obsolete)
    }

    fn live_bytes(&mut self, is_obsolete: IsObsolete<'_>) -> Result<u64, StoreError> {
        self.live_bytes_without(is_obsolete)
    }

    fn rest(&mut self) {
        Self::rest(self);
    }

    fn log_bytes(&self) -> u64 {
        Self::log_bytes(self)
    }

    fn pending_bytes(&self) -> usize {
        Self::pending_bytes(self)
    }

    fn locations(&self, space: &SpaceId) -> Result<Vec<Location>, StoreError> {
        Self::locations(self, space)
    }

    fn operation_at(&self, location: &Location) -> Result<Bytes, StoreError> {
        Self::operation_at(self, location)
    }

    fn repair_index(&mut self) -> Result<(), OpenError> {
        Self::repair_index(self).map(drop)
    }

    fn stage_operation(&mut self, operation: &Signed<Operation>) -> Result<(), Refused> {
        Self::stage_operation(self, operation).map(drop)
    }

    fn stage_statement(&mut self, statement: &Signed<Statement>) -> Result<(), Refused> {
        Self::stage_statement(self, statement).map(drop)
    }

    fn put_local(&mut self, key: &[u8], value: &[u8]) -> Result<(), Refused> {
        Self::put_local(self, key, value)
    }

    fn remove_local(&mut self, key: &[u8]) -> Result<(), Refused> {
        Self::remove_local(self, key)
    }

    fn contains(&self, id: &OpId) -> Result<bool, StoreError> {
        Self::contains(self, id)
    }

    fn operation(&self, id: &OpId) -> Result<Option<Bytes>, StoreError> {
        Self::operation(self, id)
    }

    fn operations(&self, space: &SpaceId, prefix: &BlindPath) -> Result<Vec<OpId>, StoreError> {
        self.operations_under(space, prefix)?.collect()
    }

    fn visit_documents(&self, space: &SpaceId, visit: &mut dyn FnMut(&[Location])) -> Result<(), StoreError> {
        Self::visit_documents(self, space, visit)
    }

    fn location(&self, id: &OpId) -> Result<Option<Location>, StoreError> {
        Self::location(self, id)
    }

    fn clocks(&self, space: &SpaceId, prefix: &BlindPath) -> Result<Vec<(u64, OpId)>, StoreError> {
        self.clocks_under(space, prefix)
    }

    fn document(&self, space: &SpaceId, document: &DocumentId) -> Result<Vec<Location>, StoreError> {
        self.document_locations(space, document)
    }

    fn statements(&self, space: &SpaceId) -> Result<Vec<Bytes>, StoreError> {
        Self::statements(self, space)?.map(|record| Ok(record?.1)).collect()
    }

    fn local(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        Self::local(self, key)
    }

    fn local_page(&self, prefix: &[u8], from: &[u8], most: usize) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        Self::local_page(self, prefix, from, most)
    }
}

/// What waits for a commit.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Staged {
    Nothing,
    /// See [`Archive::jot_local`].
    Jottings,
    Changes,
}

/// The store, and the first error while reading it.
pub(crate) struct Archive {
    store: RefCell<Box<dyn AnyStore>>,
    is_damaged: bool,
    /// Whether only the log has a fact that no peer can return. A checkpoint copies it into the index.
    pub(crate) has_single_copy: bool,
    broken: Cell<Option<StoreError>>,
    repairs: Cell<u32>,
    staged: Staged,
    /// The author of the operation that was decoded last.
    author: Cell<Option<NodeId>>,
    /// Small operations that were read since the last commit. One edit reads the version before it many times.
    recent: RefCell<BTreeMap<OpId, Signed<Operation>>>,
    /// How many repairs [`Archive::take_repaired`] has reported.
    reported: u32,
    /// The operations that were removed from the history of each space (NODE-44). Until a compaction
    /// deletes them, they can be read only by their IDs.
    hidden: BTreeMap<SpaceId, IsHidden>,
    /// The operations that belong to another era of each space (NODE-75). They are hidden too.
    dropped: BTreeMap<SpaceId, IsHidden>,
    caches: BTreeMap<SpaceId, Cache>,
    is_cache_broken: Arc<AtomicBool>,
}

impl Archive {
    pub(crate) fn new<D: Disk>(store: Store<D>) -> Self {
        Self {
            store: RefCell::new(Box::new(store)),
            is_damaged: false,
            has_single_copy: false,
            broken: Cell::new(None),
            repairs: Cell::new(0),
            staged: Staged::Changes,
            author: Cell::new(None),
            recent: RefCell::default(),
            reported: 0,
            hidden: BTreeMap::new(),
            dropped: BTreeMap::new(),
            caches: BTreeMap::new(),
            is_cache_broken: Arc::default(),
        }
    }

    /// Sets the operations that were removed from the history of a space.
    pub(crate) fn hide(&mut self, space: SpaceId, is_removed: IsHidden) {
        self.hidden.insert(space, is_removed);
    }

    /// Sets the operations that belong to another era of a space.
    pub(crate) fn drop_operations(&mut self, space: SpaceId, is_dropped: IsHidden) {
        self.dropped.insert(space, is_dropped);
    }

    /// Returns the first error while reading, if there was one. The node must stop then.
    pub(crate) fn broken(&self) -> Option<StoreError> {
        self.broken.get().or(self.check_caches().err())
    }

    /// Fails if a cache could not be read. The node has then worked with a part of its state
    /// missing, so nothing is committed any more.
    pub(crate) fn check_caches(&self) -> Result<(), StoreError> {
        match self.is_cache_broken.load(Ordering::Relaxed) {
            true => Err(StoreError::Read(io::ErrorKind::InvalidData)),
            false => Ok(()),
        }
    }

    pub(crate) fn cache(&mut self, space: SpaceId) -> Cache {
        let new =
            || Cache::new(self.store.get_mut().opener(cache_name(&space)), self.is_cache_broken.clone());
        self.caches.entry(space).or_insert_with(new).clone()
    }

    pub(crate) fn remove_cache(&mut self, space: &SpaceId) {
        self.caches.remove(space).iter().for_each(Cache::rest);
        // A file that stays only takes room.
        let _ = self.store.get_mut().remove_file(&cache_name(space));
    }

    pub(crate) fn has_space(&self, space: &SpaceId) -> bool {
        self.store.borrow().has_space(space)
    }

    pub(crate) fn bookmark(&self) -> Option<Bookmark> {
        self.store.borrow().bookmark()
    }

    pub(crate) fn locations_since(&self, space: &SpaceId, bookmark: &Bookmark) -> Option<Vec<Location>> {
        self.store.borrow().locations_since(space, bookmark)
    }

    /// Returns whether the index was rebuilt since the last call.
    pub(crate) fn take_repaired(&mut self) -> bool {
        std::mem::replace(&mut self.reported, self.repairs.get()) < self.repairs.get()
    }

    /// Reads from the store. If the index is damaged, it is rebuilt from the log, and the read is
    /// repeated.
    fn read<T>(&self, read: impl Fn(&dyn AnyStore) -> Result<T, StoreError>) -> Option<T> {
        let first = read(&**self.store.borrow());
        let result = match first {
            Err(StoreError::IndexDamaged) => self.repair().and_then(|()| read(&**self.store.borrow())),
            other => other,
        };
        result.inspect_err(|error| self.broken.set(self.broken.get().or(Some(*error)))).ok()
    }

    /// Rebuilds the index from the log, which holds everything that the index held.
    fn repair(&self) -> Result<(), StoreError> {
        if self.broken.get().is_some() || self.repairs.get() >= MAX_REPAIRS {
            return Err(StoreError::IndexDamaged);
        }
        self.repairs.set(self.repairs.get() + 1);
        let repaired = self.store.borrow_mut().repair_index();
        repaired.map_err(|error| match error {
            OpenError::Corrupt(damage) => {
                StoreError::Corrupt { segment: damage.segment, offset: damage.from }
            }
            OpenError::Io(kind) => StoreError::Read(kind),
            _ => StoreError::IndexDamaged,
        })
    }

    /// Makes the staged changes durable. Costs nothing if there are none.
    pub(crate) fn commit(&mut self) -> Result<(), StoreError> {
        self.check_caches()?;
        self.recent.take();
        if self.staged != Staged::Jottings {
            self.store.get_mut().commit()?;
            self.staged = Staged::Nothing;
        }
        Ok(())
    }

    /// Writes out the index, so that the next start has nothing to replay.
    pub(crate) fn checkpoint(&mut self) -> Result<(), StoreError> {
        self.check_caches()?;
        self.has_single_copy = false;
        self.store.get_mut().checkpoint()
    }

    pub(crate) fn rest(&mut self) {
        self.store.get_mut().rest();
    }

    pub(crate) fn log_bytes(&self) -> u64 {
        self.store.borrow().log_bytes()
    }

    /// Returns the length that the log had when its unused part was last measured.
    pub(crate) fn examined_bytes(&self) -> u64 {
        self.count(EXAMINED)
    }

    pub(crate) fn note_examined(&mut self) {
        self.put_local(EXAMINED, &self.log_bytes().to_le_bytes());
    }

    /// Makes the next upkeep check how much of the store is unused, even if the store has not
    /// grown.
    pub(crate) fn examine_soon(&mut self) {
        self.remove_local(EXAMINED);
    }

    pub(crate) fn pending_bytes(&self) -> usize {
        self.store.borrow().pending_bytes()
    }

    /// Returns the length that the log would have after a compaction. `None` if the log cannot be
    /// read.
    pub(crate) fn live_bytes(&mut self, is_obsolete: IsObsolete<'_>) -> Option<u64> {
        self.check_caches().ok()?;
        let measured = self.store.get_mut().live_bytes(is_obsolete);
        self.is_damaged |= matches!(measured, Err(StoreError::Corrupt { .. }));
        measured.ok()
    }

    /// Says so if a read of the whole log has found damage.
    pub(crate) fn damage_notice(&self) -> Option<Condition> {
        let text = "The disk has damaged the history on this device. Your files are intact.";
        let remedy =
            "Run `cosync down` and `cosync up --salvage`: other devices then send the lost part again.";
        self.is_damaged.then(|| Condition::new(ConditionKind::HistoryDamaged, text).with_remedy(remedy))
    }

    /// Rewrites the log without outdated local facts and obsolete operations. Returns whether that
    /// succeeded.
    pub(crate) fn compact(&mut self, is_obsolete: IsObsolete<'_>) -> bool {
        self.recent.take();
        let result = self.store.get_mut().compact(is_obsolete);
        if let Err(error @ StoreError::Failed(_)) = result {
            self.broken.set(Some(error));
        }
        result.is_ok()
    }

    /// Returns an operation, if it is here. Its signature was checked before it was stored.
    pub(crate) fn operation(&self, id: &OpId) -> Option<Signed<Operation>> {
        let mut recent = self.recent.borrow_mut();
        if let Some(known) = recent.get(id) {
            return Some(known.clone());
        }
        let operation = self.decode(&self.read(|store| store.operation(id))??)?;
        if recent.len() == RECENT.0 {
            recent.clear();
        }
        recent.extend((operation.bytes().len() <= RECENT.1).then(|| (*id, operation.clone())));
        Some(operation)
    }

    pub(crate) fn has(&self, id: &OpId) -> bool {
        self.recent.borrow().contains_key(id) || self.read(|store| store.contains(id)).unwrap_or(false)
    }

    /// Decodes an operation. This is fastest if the previous operation had the same author.
    pub(crate) fn unverified(&self, bytes: &[u8]) -> Option<Unverified<Operation>> {
        let decoded =
            Unverified::decoded_by(bytes, |input| Operation::decode_expecting(input, self.author.get()));
        decoded.ok().inspect(|operation| self.author.set(Some(operation.value().author)))
    }

    fn decode(&self, stored: &[u8]) -> Option<Signed<Operation>> {
        Some(self.unverified(stored)?.assume_verified())
    }

    fn is_listed(&self, operation: &Signed<Operation>) -> bool {
        let mut hiding = [&self.hidden, &self.dropped].into_iter().filter_map(|it| it.get(&operation.space));
        !hiding.any(|is_hidden| is_hidden(&operation.id()))
    }

    /// Returns the store locations of a space's operations, ordered by document and then by clock.
    /// So each operation comes after the operations that it names.
    pub(crate) fn locations(&self, space: &SpaceId) -> Vec<Location> {
        self.read(|store| store.locations(space)).unwrap_or_default()
    }

    pub(crate) fn operation_at(&self, location: &Location) -> Option<Signed<Operation>> {
        self.any_operation_at(location).filter(|it| self.is_listed(it))
    }

    pub(crate) fn location(&self, id: &OpId) -> Option<Location> {
        self.read(|store| store.location(id))?
    }

    /// Does the same as [`Self::operation`], and is faster unless a compaction has moved the operation.
    pub(crate) fn operation_last_at(&self, location: &Location) -> Option<Signed<Operation>> {
        let there = self.store.borrow().operation_at(location);
        there.map_or_else(|_| self.operation(&location.id()), |bytes| self.decode(&bytes))
    }

    /// Returns an operation, even if it is hidden.
    pub(crate) fn any_operation_at(&self, location: &Location) -> Option<Signed<Operation>> {
        self.decode(&self.read(|store| store.operation_at(location))?)
    }

    /// Returns the operations at and below a path, by clock. Reads one at a time.
    pub(crate) fn operations_under(
        &self,
        space: &SpaceId,
        prefix: &BlindPath,
    ) -> impl DoubleEndedIterator<Item = Signed<Operation>> + use<'_> {
        let mut all = self.read(|store| store.clocks(space, prefix)).unwrap_or_default();
        all.sort_unstable();
        all.into_iter().filter_map(|(_, id)| self.operation(&id)).filter(|it| self.is_listed(it))
    }

    /// Returns the IDs of the operations at and below a path, by document and then by clock.
    pub(crate) fn ids_under(&self, space: &SpaceId, prefix: &BlindPath) -> Vec<OpId> {
        self.read(|store| store.operations(space, prefix)).unwrap_or_default()
    }

    /// Adds the operations of each document, by clock, to a new collection.
    pub(crate) fn gather_documents<T: Default>(
        &self,
        space: &SpaceId,
        add: impl Fn(&mut T, &[Location]),
    ) -> T {
        let gather = |store: &dyn AnyStore| {
            let mut all = T::default();
            store.visit_documents(space, &mut |document| add(&mut all, document)).map(|()| all)
        };
        self.read(gather).unwrap_or_default()
    }

    /// Returns the operations of one document, each after those that it names.
    pub(crate) fn document(&self, space: &SpaceId, document: &DocumentId) -> Vec<Signed<Operation>> {
        self.each_of_document(space, *document).collect()
    }

    /// Does the same as [`Self::document`], but reads one operation at a time.
    pub(crate) fn each_of_document(
        &self,
        space: &SpaceId,
        document: DocumentId,
    ) -> impl Iterator<Item = Signed<Operation>> + use<'_> {
        let locations = self.read(|store| store.document(space, &document)).unwrap_or_default();
        locations.into_iter().filter_map(|location| self.operation_at(&location))
    }

    /// Returns all control statements of a space, in the order of their arrival.
    pub(crate) fn statements(&self, space: &SpaceId) -> Vec<Signed<Statement>> {
        let records = self.read(|store| store.statements(space)).unwrap_or_default();
        let decoded = records
            .iter()
            .filter_map(|bytes| Some(Unverified::<Statement>::from_bytes(bytes).ok()?.assume_verified()));
        decoded.collect()
    }

    pub(crate) fn stage_operation(&mut self, operation: &Signed<Operation>) -> Result<(), Fault> {
        self.stage(|store| store.stage_operation(operation))
    }

    pub(crate) fn stage_statement(&mut self, statement: &Signed<Statement>) -> Result<(), Fault> {
        self.stage(|store| store.stage_statement(statement))
    }

    /// Stages a change. A full batch is committed first, and a damaged index is repaired first.
    fn stage(
        &mut self,
        mut stage: impl FnMut(&mut dyn AnyStore) -> Result<(), Refused>,
    ) -> Result<(), Fault> {
        self.staged = Staged::Changes;
        match stage(&mut **self.store.get_mut()) {
            Err(Refused::BatchFull) => self.commit().map_err(|_| Fault::Disk)?,
            Err(Refused::IndexDamaged) => self.repair().map_err(|_| Fault::Disk)?,
            other => return other.map_err(|_| Fault::Disk),
        }
        stage(&mut **self.store.get_mut()).map_err(|_| Fault::Disk)
    }

    /// Returns a local fact: a small value that never leaves this device.
    pub(crate) fn local(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.read(|store| store.local(key))?
    }

    /// Returns the counter that is stored under this key. A missing counter is 0.
    pub(crate) fn count(&self, key: &[u8]) -> u64 {
        self.local(key).and_then(|bytes| bytes.try_into().ok()).map_or(0, u64::from_le_bytes)
    }

    /// Returns all local facts whose key has this prefix, with their keys.
    pub(crate) fn local_prefix(&self, prefix: &[u8]) -> Vec<(Vec<u8>, Vec<u8>)> {
        self.local_page(prefix, prefix, usize::MAX)
    }

    /// Returns up to `most` local facts whose key has this prefix, starting at the key `from`.
    pub(crate) fn local_page(&self, prefix: &[u8], from: &[u8], most: usize) -> Vec<(Vec<u8>, Vec<u8>)> {
        self.read(|store| store.local_page(prefix, from, most)).unwrap_or_default()
    }

    /// Stores a local fact. If it is longer than the store allows, nothing is stored. That would be
    /// a bug in this program.
    pub(crate) fn put_local(&mut self, key: &[u8], value: &[u8]) {
        if self.staged != Staged::Changes && self.local(key).as_deref() == Some(value) {
            return;
        }
        let kept = self.stage(|store| store.put_local(key, value));
        debug_assert!(kept.is_ok(), "a local fact was refused");
    }

    /// Stores a local fact that a crash may lose. It waits for the next other change, so that an idle disk sleeps.
    pub(crate) fn jot_local(&mut self, key: &[u8], value: &[u8]) {
        let before = self.staged;
        self.put_local(key, value);
        self.staged = before.max(Staged::Jottings);
    }

    /// Has the next commit write what was only jotted.
    pub(crate) fn keep_jottings(&mut self) {
        self.staged = Staged::Changes;
    }

    /// Removes a local fact.
    pub(crate) fn remove_local(&mut self, key: &[u8]) {
        if self.staged != Staged::Changes && self.local(key).is_none() {
            return;
        }
        let gone = self.stage(|store| store.remove_local(key));
        debug_assert!(gone.is_ok(), "the removal of a local fact was refused");
    }
}

fn cache_name(space: &SpaceId) -> String {
    format!("cache-{space}")
}

#[cfg(test)]
pub(crate) mod tests;
