//! Opens a document in a time that depends on its content, not on the number of its changes.
//!
//! The store has a *snapshot* of each document that changed often. Only the later changes are
//! applied to it. A snapshot is a cache: all changes stay in the store, and they are applied from
//! the first one on if the snapshot does not fit.

use std::collections::{BTreeMap, BTreeSet};

use cs_crdt::Document;
use cs_folder::RelPath;
use cs_identity::{OpId, Signed, SpaceId};
use cs_store::{MAX_LOCAL_VALUE, Operation};

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::documents::Documents;
use crate::documents::history::{blank, past};
use crate::documents::open::applies_fully;
use crate::replica::{Body, Replica};

/// The key prefix of the parts of a snapshot. The space's ID, a hash of the path and the number of
/// the part follow.
const SNAPSHOT: &[u8] = b"snapshot/";

/// A document at an earlier version, and the changes since then.
pub(crate) struct History {
    pub(crate) start: Document,
    /// All changes that `start` lacks, each after those that it names.
    pub(crate) changes: Vec<Signed<Operation>>,
}

#[derive(Debug, PartialEq, Eq)]
struct Snapshot {
    heads: Vec<OpId>,
    saved: Vec<u8>,
}

impl Snapshot {
    /// The bytes begin with their hash, since a crash may leave parts of two snapshots.
    fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = (self.heads.len() as u32).to_le_bytes().to_vec();
        self.heads.iter().for_each(|head| bytes.extend(head.as_bytes()));
        bytes.extend(&self.saved);
        [blake3::hash(&bytes).as_slice(), &bytes].concat()
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (_, bytes) = bytes.split_first_chunk().filter(|(hash, rest)| blake3::hash(rest) == **hash)?;
        let (count, bytes) = bytes.split_first_chunk()?;
        let (heads, saved) =
            bytes.split_at_checked((u32::from_le_bytes(*count) as usize).checked_mul(32)?)?;
        let heads = heads.as_chunks().0.iter().copied().map(OpId::from_bytes).collect();
        Some(Self { heads, saved: saved.to_vec() })
    }

    fn open(&self, cx: &Context) -> Option<Document> {
        Document::load_trimmed(&self.saved, *cx.me.as_bytes()).ok()
    }
}

fn key(space: &SpaceId, path: &RelPath) -> Vec<u8> {
    let path = blake3::derive_key("cosync 2026 snapshot of a document", path.as_bytes());
    [SNAPSHOT, space.as_bytes(), &path].concat()
}

impl Documents {
    /// Stores a snapshot of a document, which must have exactly the changes that count. Returns its
    /// size in bytes.
    pub(super) fn store_snapshot(
        &self,
        cx: &mut Context,
        replica: &Replica,
        path: &RelPath,
        document: &Document,
    ) -> usize {
        let heads = self.version_now(replica, path).heads.into_iter().collect();
        let (key, bytes) = (key(&replica.id, path), Snapshot { heads, saved: document.save() }.to_bytes());
        let part_key = |part: usize| [key.as_slice(), &(part as u32).to_be_bytes()].concat();
        let parts = bytes.chunks(MAX_LOCAL_VALUE);
        for (surplus, _) in cx.store.local_page(&key, &part_key(parts.len()), usize::MAX) {
            cx.store.remove_local(&surplus);
        }
        parts.enumerate().for_each(|(part, bytes)| cx.store.put_local(&part_key(part), bytes));
        bytes.len()
    }

    /// Whether all stored changes of a document count. A snapshot cannot leave out a change later.
    pub(super) fn counts_fully(&self, replica: &Replica, path: &RelPath) -> bool {
        self.hidden_changes(replica, path).is_ok_and(|hidden| hidden.is_empty())
    }

    /// Opens a document from its snapshot. Also returns how many later changes were applied.
    /// Returns `None` if there is no snapshot, or if it does not fit.
    pub(super) fn resume(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
    ) -> Option<(Document, usize)> {
        let (snapshot, changes) = self.since_snapshot(cx, replica, path)?;
        Some((catch_up(replica, snapshot.open(cx)?, &changes)?, changes.len()))
    }

    /// Returns the history of a document, from a version that is not after `version`.
    pub(super) fn history_for(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
        version: &BTreeSet<OpId>,
    ) -> Result<History, Fault> {
        let from_snapshot = || {
            let (snapshot, changes) = self.since_snapshot(cx, replica, path)?;
            let seen = past(&changes, version.clone());
            snapshot.heads.iter().all(|head| seen.contains(head)).then_some(())?;
            if !changes.is_empty() {
                // Only an attempt shows whether a change needs something that the snapshot forgot.
                catch_up(replica, snapshot.open(cx)?, &changes)?;
            }
            Some(History { start: snapshot.open(cx)?, changes })
        };
        match from_snapshot() {
            Some(history) => Ok(history),
            None => Ok(History { start: blank(cx), changes: self.document_changes(cx, replica, path)? }),
        }
    }

    /// Returns the snapshot of a document, and the changes that it lacks.
    fn since_snapshot(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
    ) -> Option<(Snapshot, Vec<Signed<Operation>>)> {
        let heads = &self.list.get(path).filter(|_| self.counts_fully(replica, path))?.heads;
        let parts = cx.store.local_prefix(&key(&replica.id, path)).into_iter().map(|(_, part)| part);
        let snapshot = Snapshot::from_bytes(&parts.collect::<Vec<_>>().concat())?;
        let changes = between(&snapshot.heads, heads, |id| cx.store.operation(id))?;
        Some((snapshot, changes))
    }
}

/// Returns the operations that the version `new` has and the version `old` lacks, by clock. Returns
/// `None` if `new` lacks something of `old`, or if an operation cannot be read.
///
/// Goes back from both versions, always from the latest operation, until they have met. So it also
/// returns `None` if an author has dated an operation no later than one that it names.
fn between(
    old: &[OpId],
    new: &[OpId],
    read: impl Fn(&OpId) -> Option<Signed<Operation>>,
) -> Option<Vec<Signed<Operation>>> {
    const OLD: u8 = 1;
    const NEW: u8 = 2;
    let (mut front, mut found) = (BTreeMap::new(), Vec::new());
    let add = |front: &mut BTreeMap<_, (u8, _)>, ids: &[OpId], sides: u8, before: u64| {
        ids.iter().try_for_each(|id| {
            let operation = read(id).filter(|operation| operation.clock < before)?;
            front.entry((operation.clock, *id)).or_insert((0, operation)).0 |= sides;
            Some(())
        })
    };
    add(&mut front, old, OLD, u64::MAX)?;
    add(&mut front, new, NEW, u64::MAX)?;
    while front.values().any(|(sides, _)| *sides != OLD | NEW) {
        let (_, (sides, operation)) = front.pop_last().filter(|(_, (sides, _))| *sides != OLD)?;
        add(&mut front, &operation.deps, sides, operation.clock)?;
        found.extend((sides == NEW).then_some(operation));
    }
    found.reverse();
    Some(found)
}

/// Applies changes to a trimmed document. Returns `None` if one of them does not apply fully.
fn catch_up(replica: &Replica, mut document: Document, changes: &[Signed<Operation>]) -> Option<Document> {
    let is_whole = changes.iter().all(|operation| match replica.open_body(operation) {
        Some(Body::Json { change, .. }) => applies_fully(&mut document, &change),
        _ => false,
    });
    is_whole.then_some(document)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::base::archive::tests::operation;

    fn ids_between(all: &[Signed<Operation>], old: &[OpId], new: &[OpId]) -> Option<Vec<OpId>> {
        let found = between(old, new, |id| all.iter().find(|it| it.id() == *id).cloned())?;
        Some(found.iter().map(Signed::id).collect())
    }

    #[test]
    fn an_operation_that_is_dated_before_its_past_ends_the_search() {
        let first = operation(1, vec![]);
        let second = operation(9, vec![first.id()]);
        let third = operation(5, vec![second.id()]);
        let (old, new) = ([first.id()], [third.id()]);
        assert_eq!(ids_between(&[first, second, third], &old, &new), None);
    }

    #[test]
    fn a_snapshot_with_a_changed_or_missing_byte_is_refused() {
        let snapshot = Snapshot { heads: vec![OpId::from_bytes([1; 32]); 2], saved: vec![2; 9] };
        let bytes = snapshot.to_bytes();
        assert_eq!(Snapshot::from_bytes(&bytes), Some(snapshot));
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            assert_eq!((Snapshot::from_bytes(&changed), Snapshot::from_bytes(&bytes[..at])), (None, None));
        }
    }

    proptest! {
        /// Each bit of a mask selects one of the earlier operations.
        #[test]
        fn between_finds_the_difference_of_two_pasts(masks: [u8; 8], old: u8, new: u8) {
            let select = |all: &[Signed<Operation>], mask: u8| -> Vec<OpId> {
                all.iter().enumerate().filter(|(at, _)| mask >> at & 1 == 1).map(|(_, it)| it.id()).collect()
            };
            let mut all = Vec::new();
            for (clock, mask) in (0..).zip(masks) {
                all.push(operation(clock, select(&all, mask)));
            }
            let (old, new) = (select(&all, old), select(&all, new));
            let [before, after] = [&old, &new].map(|heads| past(&all, heads.iter().copied().collect()));
            let lacking = all.iter().map(Signed::id).filter(|id| after.contains(id) && !before.contains(id));
            prop_assert_eq!(ids_between(&all, &old, &new), before.is_subset(&after).then(|| lacking.collect()));
        }
    }
}
