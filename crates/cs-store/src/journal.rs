//! [`Journal`]: a signed log with several authors, on top of a [`Store`].

use cs_identity::{BlindPath, NodeId, OpId, SecretKey, Signed, SpaceId};

use crate::{Disk, DocumentId, MAX_DEPS, OpenError, OpenOptions, Operation, Refused, Store, StoreError};

/// A journal is the only document of its space.
const DOCUMENT: DocumentId = [0; 16];

/// A durable log of signed entries, to which several devices append without coordination.
///
/// Devices with the same entries list them in the same order. An entry comes after all that its
/// author had. Entries are not encrypted. The [crate's first page](crate) has an example.
#[derive(Debug)]
pub struct Journal<D: Disk> {
    store: Store<D>,
    space: SpaceId,
    key: SecretKey,
}

/// An entry of a [`Journal`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct JournalEntry {
    /// The hash of `signed`, which is the same on all devices.
    pub id: OpId,
    /// The device that signed it.
    pub author: NodeId,
    /// What the author appended.
    pub bytes: Vec<u8>,
    /// The whole entry, for [`Journal::import`] on another device.
    pub signed: Vec<u8>,
}

/// Why an entry was not added to a [`Journal`]. Nothing changed, unless [`StoreError`] says so.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum JournalError {
    /// The entry has more than [`MAX_SEALED`](crate::MAX_SEALED) bytes.
    #[error("an entry has at most 256 KiB")]
    TooLong,
    /// The bytes are damaged or forged, or belong to a journal with another name.
    #[error("this is not a valid entry of this journal")]
    Invalid,
    /// The caller does not allow this author.
    #[error("{0} may not write to this journal")]
    NotAllowed(NodeId),
    /// The entry follows this one, which must be imported first.
    #[error("the entry {0} is missing: import it first")]
    Missing(OpId),
    /// The store refused the entry.
    #[error(transparent)]
    Refused(#[from] Refused),
    /// The storage failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl<D: Disk> Journal<D> {
    /// Opens the journal on `disk`, or creates it. All its devices use the same `name`, and each
    /// signs with its own `key`.
    ///
    /// # Errors
    /// The same as [`Store::open`].
    pub fn open(disk: D, name: &str, key: SecretKey) -> Result<Self, OpenError> {
        let salt = blake3::derive_key("cs-store journal salt v1", &*key.to_bytes());
        let (store, _) = Store::open(disk, OpenOptions { salt, ..OpenOptions::default() })?;
        Ok(Self::with_store(store, name, key))
    }

    /// Does the same as [`open`](Self::open) with a store that you opened, for example to salvage
    /// it. The store must have nothing staged.
    pub fn with_store(store: Store<D>, name: &str, key: SecretKey) -> Self {
        let space = SpaceId::from_bytes(blake3::derive_key("cs-store journal name v1", name.as_bytes()));
        Self { store, space, key }
    }

    /// Signs and appends up to 256 KiB. The entry is durable when this returns, after one
    /// `fdatasync`.
    ///
    /// # Errors
    /// [`JournalError::TooLong`], and failures of the store.
    pub fn append(&mut self, bytes: impl Into<Vec<u8>>) -> Result<JournalEntry, JournalError> {
        let mut heads = Vec::new();
        for id in self.heads()? {
            heads.push((self.clock_of(&id)?, id));
        }
        heads.sort_unstable();
        let latest = heads.into_iter().rev().take(MAX_DEPS).map(|(_, id)| id).collect();
        let operation = self.operation(self.key.node_id(), latest, bytes.into())?;
        let signed = operation.sign(&self.key).map_err(|_| JournalError::TooLong)?;
        self.commit(&signed)?;
        Ok(JournalEntry::new(signed.id(), operation, signed.bytes().to_vec()))
    }

    /// Verifies [`JournalEntry::signed`] from another device, and stores it durably if `may_write`
    /// allows its author. Returns the entry, or `None` if it was here already. Import entries in the
    /// order of [`entries`](Self::entries), and allow the same authors on all devices.
    ///
    /// # Errors
    /// [`JournalError::Invalid`], [`JournalError::NotAllowed`], [`JournalError::Missing`], and
    /// failures of the store.
    pub fn import(
        &mut self,
        signed: &[u8],
        may_write: impl FnOnce(NodeId) -> bool,
    ) -> Result<Option<JournalEntry>, JournalError> {
        let signed = Signed::<Operation>::from_bytes(signed).ok().filter(|signed| signed.space == self.space);
        let signed = signed.ok_or(JournalError::Invalid)?;
        if self.store.contains(&signed.id())? {
            return Ok(None);
        }
        if !may_write(signed.author) {
            return Err(JournalError::NotAllowed(signed.author));
        }
        // With a clock of its choice, an author could put an entry before those that it follows.
        let expected = self.operation(signed.author, signed.deps.clone(), signed.sealed.clone())?;
        if *signed.value() != expected {
            return Err(JournalError::Invalid);
        }
        self.commit(&signed)?;
        Ok(Some(JournalEntry::new(signed.id(), expected, signed.bytes().to_vec())))
    }

    /// Returns all entries in order, and reads one at a time. A later import can put an entry
    /// between them.
    ///
    /// # Errors
    /// The same as [`Store::document_operations`].
    pub fn entries(&self) -> Result<impl Iterator<Item = Result<JournalEntry, StoreError>>, StoreError> {
        Ok(self.store.document_operations(&self.space, &DOCUMENT)?.map(|record| {
            let (id, signed) = record?;
            Ok(JournalEntry::new(id, decode(&signed)?, signed))
        }))
    }

    /// Returns the entry with this ID, if it is here.
    ///
    /// # Errors
    /// The same as [`Store::operation`].
    pub fn entry(&self, id: &OpId) -> Result<Option<JournalEntry>, StoreError> {
        Ok(self.read(id)?.map(|(operation, signed)| JournalEntry::new(*id, operation, signed)))
    }

    /// Returns the IDs of the entries that no other one follows, ascending. Devices with equal heads
    /// have the same entries.
    ///
    /// # Errors
    /// The same as [`Store::heads`].
    pub fn heads(&self) -> Result<Vec<OpId>, StoreError> {
        self.store.heads(&self.space, &DOCUMENT)
    }

    /// Returns the only valid operation with this content.
    fn operation(&self, author: NodeId, deps: Vec<OpId>, bytes: Vec<u8>) -> Result<Operation, JournalError> {
        let mut clock = 0;
        for id in &deps {
            clock = clock.max(self.clock_of(id)?.saturating_add(1));
        }
        Ok(Operation {
            space: self.space,
            path: BlindPath::root(),
            document: DOCUMENT,
            author,
            seq: 0,
            backlink: None,
            deps,
            clock,
            grant: self.space.genesis(),
            control_heads: Vec::new(),
            epoch: 0,
            sealed: bytes,
        })
    }

    fn clock_of(&self, id: &OpId) -> Result<u64, JournalError> {
        self.read(id)?.map(|(operation, _)| operation.clock).ok_or(JournalError::Missing(*id))
    }

    fn read(&self, id: &OpId) -> Result<Option<(Operation, Vec<u8>)>, StoreError> {
        let Some(signed) = self.store.operation(id)? else { return Ok(None) };
        let operation = decode(&signed)?;
        Ok((operation.space == self.space).then_some((operation, signed)))
    }

    fn commit(&mut self, signed: &Signed<Operation>) -> Result<(), JournalError> {
        let staged = self.store.stage_operation(signed).map_err(JournalError::from);
        let committed = staged.and_then(|_| Ok(self.store.commit()?));
        if committed.is_err() {
            // Otherwise the next commit would store an entry that was reported as failed.
            self.store.discard()?;
        }
        committed
    }
}

impl JournalEntry {
    fn new(id: OpId, operation: Operation, signed: Vec<u8>) -> Self {
        Self { id, author: operation.author, bytes: operation.sealed, signed }
    }
}

/// Decodes a stored operation. The store has checked its hash, so the signature needs no check.
fn decode(mut signed: &[u8]) -> Result<Operation, StoreError> {
    Operation::decode_expecting(&mut signed, None).map_err(|_| StoreError::IndexDamaged)
}
