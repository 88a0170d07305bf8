//! The operations of epochs that this device lacks, and the keys that it has got for single ones (NODE-165).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use cs_crypto::aead::{MessageKey, open_derived, seal_derived};
use cs_identity::control::DocumentId;
use cs_identity::{NodeId, OpId, Signed, SpaceId};
use cs_store::Operation;

use crate::base::context::Context;
use crate::replica::Replica;

/// The key prefix of each operation's key in the store. The IDs of the space and of the operation follow.
const KEY: &[u8] = b"operation-key/";

/// The key prefix of a hash of the declined operations. The ID of the space follows.
const DECLINED: &[u8] = b"declined-keys/";

/// An operation with its document, so that those of one path are neighbours in a set.
pub(crate) type Unopened = (DocumentId, OpId);

#[derive(Default)]
pub(crate) struct Unread {
    /// For each of these operations, the readable ones that it supersedes.
    behind: BTreeMap<OpId, Vec<OpId>>,
    /// Those for whose keys no manager has answered.
    wanted: BTreeSet<Unopened>,
    /// Those that belong to the past.
    declined: BTreeSet<Unopened>,
    /// The highest hybrid clock among them.
    newest: u64,
    /// For some documents, a hash of the version that the folder had when it joined.
    held: BTreeMap<DocumentId, [u8; 32]>,
    /// The keys of single operations, by the bytes with which their sealed content begins.
    keys: BTreeMap<[u8; 16], MessageKey>,
    /// Whether a key has come since the operations were last applied.
    pub(crate) has_new_keys: bool,
}

impl Unread {
    /// Notes a valid operation that no key opens.
    pub(crate) fn note(&mut self, operation: &Signed<Operation>) {
        let unopened = (operation.document, operation.id());
        self.behind.insert(operation.id(), self.readable(&operation.deps));
        self.newest = self.newest.max(operation.clock);
        if !self.declined.contains(&unopened) {
            self.wanted.insert(unopened);
        }
    }

    /// Whether an operation after a hybrid time cannot be read.
    pub(crate) fn has_later(&self, clock: u64) -> bool {
        self.newest > clock
    }

    /// Returns `deps`, and the readable versions that the unread ones among them supersede.
    pub(crate) fn with_readable(&self, mut deps: Vec<OpId>) -> Vec<OpId> {
        let more = Vec::from_iter(deps.iter().filter_map(|dep| self.behind.get(dep)).flatten().copied());
        deps.extend(more);
        deps
    }

    fn readable(&self, deps: &[OpId]) -> Vec<OpId> {
        let behind = |dep: &OpId| self.behind.get(dep).cloned().unwrap_or_else(|| vec![*dep]);
        Vec::from_iter(BTreeSet::from_iter(deps.iter().flat_map(behind)))
    }

    /// Forgets the operations, before all are applied again.
    pub(super) fn forget_operations(&mut self) {
        (self.behind, self.wanted, self.newest, self.has_new_keys) = Default::default();
    }

    pub(crate) fn wanted(&self) -> &BTreeSet<Unopened> {
        &self.wanted
    }

    pub(crate) fn decline(&mut self, unopened: Unopened) {
        self.declined.extend(self.wanted.take(&unopened));
    }

    /// Wants the earlier operations of a document again, since a new one may need them.
    pub(crate) fn want_again(&mut self, document: DocumentId) {
        self.wanted.extend(self.declined.extract_if(all_of(document), |_| true));
    }

    /// Notes a version that this device has without its operation. A manager may then give more of that document.
    pub(crate) fn hold(&mut self, document: DocumentId, hash: [u8; 32]) {
        if self.declined.range(all_of(document)).next().is_some()
            && self.held.insert(document, hash) != Some(hash)
        {
            self.want_again(document);
        }
    }

    pub(crate) fn held(&self, document: &DocumentId) -> Option<[u8; 32]> {
        self.held.get(document).copied()
    }

    /// Wants all keys again, since other versions may count now.
    pub(crate) fn want_all_again(&mut self, cx: &mut Context, space: &SpaceId) {
        if !self.declined.is_empty() {
            self.wanted.append(&mut self.declined);
            cx.store.remove_local(&[DECLINED, space.as_bytes()].concat());
        }
    }

    /// Stores that all questions are answered, so that a start does not repeat them.
    pub(crate) fn keep_declined(&self, cx: &mut Context, space: &SpaceId) {
        cx.store.put_local(&[DECLINED, space.as_bytes()].concat(), &hash_of(&self.declined));
    }

    /// Call it after the stored operations were applied.
    pub(crate) fn load_declined(&mut self, cx: &Context, space: &SpaceId) {
        if cx
            .store
            .local(&[DECLINED, space.as_bytes()].concat())
            .is_some_and(|it| it == hash_of(&self.wanted))
        {
            self.declined = std::mem::take(&mut self.wanted);
        }
    }

    pub(super) fn open(&self, operation: &Operation) -> Option<Vec<u8>> {
        self.keys.get(operation.sealed.first_chunk()?)?.open(&operation.aad(), &operation.sealed).ok()
    }
}

impl Replica {
    /// Returns for how many operations this device awaits an answer about their keys, or has yet to use that.
    pub(crate) fn awaited_keys(&self) -> usize {
        match self.members.gets_present(&self.members.me) {
            true => self.unread.wanted.len() + usize::from(self.unread.has_new_keys),
            false => 0,
        }
    }

    /// Returns the readers that lack epochs in which this device reads something, with the numbers of these.
    pub(crate) fn missing_epochs(&self, readers: &[NodeId]) -> BTreeMap<NodeId, BTreeSet<u64>> {
        self.keys.missing_epochs(readers, self.epochs.ids().filter(|_| !self.unread.keys.is_empty()))
    }

    /// Keeps the key of an operation that is unread here. Returns whether it opens that.
    pub(crate) fn take_operation_key(
        &mut self,
        cx: &mut Context,
        operation: &Signed<Operation>,
        key: [u8; 32],
    ) -> bool {
        let (id, opener) = (operation.id(), MessageKey::from_bytes(key));
        let Some((begin, wrapping)) = operation.sealed.first_chunk().zip(self.wrapping_key()) else {
            return false;
        };
        if !self.unread.behind.contains_key(&id) || opener.open(&operation.aad(), &operation.sealed).is_err()
        {
            return false;
        }
        let record = seal_derived(&wrapping, &[], &[&begin[..], &key].concat());
        cx.store.put_local(&[KEY, self.id.as_bytes(), id.as_bytes()].concat(), &record);
        self.unread.keys.insert(*begin, opener);
        self.unread.wanted.remove(&(operation.document, id));
        self.unread.declined.remove(&(operation.document, id));
        self.unread.has_new_keys = true;
        true
    }

    pub(crate) fn load_operation_keys(&mut self, cx: &Context) {
        let Some(wrapping) = self.wrapping_key() else { return };
        let read = |(_, record): (Vec<u8>, Vec<u8>)| {
            let plain = open_derived(&wrapping, &[], &record).ok()?;
            let (begin, key) = plain.split_first_chunk()?;
            Some((*begin, MessageKey::from_bytes(key.try_into().ok()?)))
        };
        let records = cx.store.local_prefix(&[KEY, self.id.as_bytes()].concat());
        self.unread.keys = records.into_iter().filter_map(read).collect();
    }

    /// Returns the key that seals the stored keys. So the store shows no name without the device's key.
    fn wrapping_key(&self) -> Option<[u8; 32]> {
        Some(blake3::derive_key("cosync 2026 key for keys of operations", &self.keys.chunk_key()?))
    }
}

fn all_of(document: DocumentId) -> RangeInclusive<Unopened> {
    (document, OpId::from_bytes([0; 32]))..=(document, OpId::from_bytes([0xff; 32]))
}

fn hash_of(operations: &BTreeSet<Unopened>) -> [u8; 32] {
    let mut hasher = blake3::Hasher::new();
    operations.iter().for_each(|(_, id)| _ = hasher.update(id.as_bytes()));
    hasher.finalize().into()
}
