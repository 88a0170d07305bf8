//! What a peer lacks, in the order in which it is sent (NODE-4), and in little memory.
//!
//! The operations of a document go together, so that the peer does not fetch versions that are already replaced.
//! Documents go in the order of their last changes in the log. So both halves of a rename are neighbours, the
//! deletion of a directory follows those in it, and both devices read and write their disks mostly in order.
//!
//! After the rename of a large folder, that is millions of operations. They wait in the cache as sorted *runs*.

use std::collections::{BTreeMap, VecDeque};

use cs_identity::OpId;
use cs_proto::wire::{Listed, Set};
use cs_store::Location;

use crate::base::cache::{Blob, Cache};
use crate::base::context::Context;
use crate::replica::Replica;
use cs_folder::simulation::limit;

/// The entries of a run, and of the page of it that is in memory.
const RUN: usize = if cfg!(test) { 9 } else { 1 << 15 };
const PAGE: usize = if cfg!(test) { 2 } else { 1 << 9 };

/// Reading an operation costs as much as listing this many IDs.
const READ_COST: usize = 20;

/// The position of a document, the number of an operation in it, and the location of that operation.
type Entry = [u8; 8 + 4 + 44];

/// The items that a reconciliation has found, in no order.
#[derive(Debug, Default)]
pub(crate) struct Found {
    short: Vec<u64>,
    /// Their whole IDs, as long as they are a small part of the set.
    few: Vec<OpId>,
}

impl Found {
    /// Adds some items of a set that has `all`.
    pub(super) fn add(&mut self, ids: impl Iterator<Item = OpId> + Clone, all: usize) {
        self.short.extend(ids.clone().map(|id| Listed::short(&id)));
        self.few.extend(ids);
        if self.short.len() * READ_COST > all {
            self.few = Vec::new();
        }
    }

    pub(super) fn len(&self) -> usize {
        self.short.len()
    }

    pub(super) fn into_backlog(mut self, cx: &mut Context, replica: &Replica, set: Set) -> Backlog {
        self.short.sort_unstable();
        // If another item passes by chance, the peer only gets it twice.
        let is_missing = |id: &OpId| self.short.binary_search(&Listed::short(id)).is_ok();
        if set == Set::Control {
            return replica.members.graph.statements().map(|it| it.id()).filter(is_missing).collect();
        }
        let cache = cx.store.cache(replica.id);
        if self.few.len() < self.short.len() {
            let add = |sorter: &mut Sorter, document: &[Location]| {
                sorter.add_document(&cache, document.iter().copied().filter(|it| is_missing(&it.id())));
            };
            return cx.store.gather_documents(&replica.id, add).finish(&cache);
        }
        let locations = self.few.iter().filter_map(|id| cx.store.location(id));
        let keyed = |at| cx.store.any_operation_at(&at).map(|it| (it.document, it.clock, at));
        let (mut all, mut sorter) = (Vec::from_iter(locations.filter_map(keyed)), Sorter::default());
        all.sort_unstable_by_key(|(document, clock, _)| (*document, *clock));
        for document in all.chunk_by(|one, other| one.0 == other.0) {
            sorter.add_document(&cache, document.iter().map(|(.., location)| *location));
        }
        sorter.finish(&cache)
    }
}

/// Collects operations in runs.
#[derive(Default)]
struct Sorter {
    backlog: Backlog,
    unsorted: Vec<Entry>,
}

impl Sorter {
    /// Adds the operations of a document. They keep their order.
    fn add_document(&mut self, cache: &Cache, operations: impl Iterator<Item = Location> + Clone) {
        let Some(last) = operations.clone().map(|it| it.position()).max() else { return };
        for (number, location) in (0u32..).zip(operations) {
            let entry = [&last.to_be_bytes()[..], &number.to_be_bytes(), &location.to_bytes()].concat();
            self.unsorted.push(entry.try_into().expect("these are the parts of an entry"));
            if self.unsorted.len() == limit(RUN, 9) {
                self.end_run(cache);
            }
        }
    }

    fn end_run(&mut self, cache: &Cache) {
        self.unsorted.sort_unstable();
        let mut pages = Vec::new();
        // On a full disk, the rest stays in memory.
        while let Some(start) = self.unsorted.len().checked_sub(limit(PAGE, 2))
            && let Some(page) = cache.put(self.unsorted[start..].as_flattened())
        {
            pages.push(page);
            self.unsorted.truncate(start);
        }
        self.backlog.add_run(Run { open: self.unsorted.drain(..).collect(), pages });
    }

    fn finish(mut self, cache: &Cache) -> Backlog {
        self.end_run(cache);
        self.backlog
    }
}

#[derive(Debug)]
struct Run {
    open: VecDeque<Entry>,
    /// The last one follows `open`.
    pages: Vec<Blob>,
}

/// The items that are still to be sent.
#[derive(Debug, Default)]
pub(crate) struct Backlog {
    /// Items without a location. They come first.
    ids: VecDeque<OpId>,
    /// The first entry of each run, and the rest of it.
    runs: BTreeMap<Entry, Run>,
}

impl Backlog {
    pub(super) fn is_empty(&self) -> bool {
        self.ids.is_empty() && self.runs.is_empty()
    }

    /// Whether the next operation belongs to the same document as the one before.
    pub(super) fn is_within_document(&self) -> bool {
        self.runs.first_key_value().is_some_and(|(entry, _)| entry[8..12] != [0; 4])
    }

    pub(super) fn pop(&mut self) -> Option<(OpId, Option<Location>)> {
        if let Some(id) = self.ids.pop_front() {
            return Some((id, None));
        }
        let (first, rest) = self.runs.pop_first()?;
        self.add_run(rest);
        let location = Location::from_bytes(first.last_chunk()?);
        Some((location.id(), Some(location)))
    }

    pub(super) fn put_back(&mut self, id: OpId) {
        self.ids.push_front(id);
    }

    fn add_run(&mut self, mut run: Run) {
        if let Some(page) = run.pages.pop_if(|_| run.open.is_empty()).and_then(|page| page.read()) {
            run.open.extend(page.as_chunks().0);
        }
        self.runs.extend(run.open.pop_front().map(|first| (first, run)));
    }
}

impl FromIterator<OpId> for Backlog {
    fn from_iter<I: IntoIterator<Item = OpId>>(ids: I) -> Self {
        Self { ids: ids.into_iter().collect(), ..Self::default() }
    }
}

#[cfg(test)]
mod tests {
    use cs_store::MemDisk;
    use proptest::collection::vec as some;
    use proptest::prelude::*;

    use super::*;
    use crate::base::cache::tests::cache_on;

    proptest! {
        #[test]
        fn documents_come_whole_in_the_order_of_their_last_changes(
            mut documents in some(some(any::<[u8; 44]>().prop_map(|it| Location::from_bytes(&it)), 0..12), 0..12),
            room in proptest::option::of(0..3000u64),
        ) {
            let (disk, mut sorter) = (MemDisk::new(), Sorter::default());
            disk.set_capacity(room);
            let cache = cache_on(&disk);
            documents.iter().for_each(|it| sorter.add_document(&cache, it.iter().copied()));
            let mut backlog = sorter.finish(&cache);
            documents.sort_by_key(|it| it.iter().map(Location::position).max());
            for (number, wanted) in documents.iter().flat_map(|it| it.iter().enumerate()) {
                prop_assert_eq!(backlog.is_within_document(), number > 0);
                prop_assert!(room.is_some() || backlog.runs.values().all(|run| run.open.len() < PAGE));
                prop_assert_eq!(backlog.pop().and_then(|(_, it)| Some(it?.to_bytes())), Some(wanted.to_bytes()));
            }
            prop_assert!(backlog.is_empty());
        }
    }
}
