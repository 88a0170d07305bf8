//! The set of ids that a replica has, with fingerprints and sketches that are updated with every
//! change.

use core::ops::RangeInclusive;
use std::collections::BTreeSet;
use std::sync::Arc;

use crate::reconcile::element::{Cut, Element, Estimator};
use crate::reconcile::fingerprint::Fingerprint;
use crate::reconcile::leaf::{Leaf, StoredIds, add_powers, hash_of};

/// An id of 32 bytes, usually a BLAKE3 hash. The ids need not be evenly distributed.
pub type Id = [u8; 32];

/// The ids are stored in sorted blocks, the *leaves*. A leaf splits above this number of ids, so an
/// insertion moves at most 10 KiB.
const LEAF_MAX: usize = 256;
/// A leaf below this number of ids is merged with a neighbour that has room.
const LEAF_MIN: usize = 64;
/// [`Index::spill`] stores a leaf that has this many ids in memory.
const SPILLED_MIN: usize = 24;
/// A set of up to this many ids keeps those in memory that a look-up has read.
const LOADED_MAX: usize = if cfg!(test) { 500 } else { 1 << 18 };
/// Maximum number of the newest ids that are remembered with their times.
const RECENT_MAX: usize = 16_384;

const ELEMENT_CONTEXT: &str = "CosmicSyncCore 2026 cs-gossip reconcile element";

#[derive(Clone, Debug)]
struct Slot {
    first: Element,
    leaf: Arc<Leaf>,
}

impl Slot {
    fn of(elements: Vec<Element>) -> Self {
        Self { first: elements[0], leaf: Arc::new(Leaf::new(elements)) }
    }
}

/// The newest ids with their times: all with a time of at least `floor`.
#[derive(Clone, Debug)]
struct Recent {
    ids: BTreeSet<(u64, Id)>,
    floor: u64,
}

/// A set of ids, with fingerprints and sketches that are updated with every change.
///
/// **Time.** Insertion, removal and look-up cost one hash, a binary search and a move within one
/// *leaf*, a sorted block of up to 256 ids. The first session with a given number of partitions and
/// width of short ids computes sketches for all ids. The cost of later sessions depends only on the
/// difference, since unchanged leaves cache their sketches.
///
/// **Memory.** Each id takes about 50 bytes, or 60 with cached sketches. A clone only adds a
/// reference. A [`Session`](crate::reconcile::Session) uses a clone as its snapshot while the
/// original changes. The first write after a clone copies one leaf and the list of leaves, which
/// has 60 bytes for about 170 ids.
///
/// **Storage.** After [`Index::store`], an id takes about 10 bytes of memory, plus cached sketches.
/// Only a look-up that finds its id must then read a leaf. After [`Index::unload`] it takes 2 bytes,
/// until its leaf is next used.
#[derive(Clone, Debug)]
pub struct Index {
    /// The leaves, ascending by hash. None is empty. Every element of a slot is below the `first`
    /// of the next one.
    slots: Arc<Vec<Slot>>,
    sum: Fingerprint,
    estimator: Estimator,
    key: [u8; 32],
    recent: Arc<Recent>,
}

impl Default for Index {
    fn default() -> Self {
        Self::new()
    }
}

impl Index {
    /// Creates an empty set.
    #[must_use]
    pub fn new() -> Self {
        Self::keyed(blake3::derive_key(ELEMENT_CONTEXT, &[]), [])
    }

    /// Creates a set whose hashes have another key. Costs one hash for each id, and a sort.
    pub(crate) fn keyed(key: [u8; 32], ids: impl IntoIterator<Item = Id>) -> Self {
        let (mut sum, mut estimator) = (Fingerprint::default(), Estimator::default());
        let mut all = Vec::from_iter(ids.into_iter().map(|id| {
            let hash = hash_of(&key, &id);
            sum.add_hash(hash);
            estimator.toggle(hash[0]);
            Element { hash: hash[0], id }
        }));
        all.sort_unstable();
        all.dedup_by(|again, element| {
            if again == element {
                sum.remove_hash(hash_of(&key, &again.id));
                estimator.toggle(again.hash);
            }
            again == element
        });
        // From the end, so that the memory never holds the set twice.
        let starts = (0..all.len()).step_by(LEAF_MAX * 2 / 3).rev();
        let mut slots = Vec::from_iter(starts.map(|start| {
            if all.len() < all.capacity() / 8 * 7 {
                all.shrink_to_fit();
            }
            Slot::of(all.drain(start..).collect())
        }));
        slots.reverse();
        let recent = Arc::new(Recent { ids: BTreeSet::new(), floor: 1 });
        Self { slots: Arc::new(slots), sum, estimator, key, recent }
    }

    /// The number of ids.
    #[must_use]
    pub fn len(&self) -> usize {
        self.sum.count() as usize
    }

    /// Whether there is no id.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.sum.count() == 0
    }

    /// Adds an id. Returns `false` if it was there. Takes `O(log n)` and one hash.
    pub fn insert(&mut self, id: Id) -> bool {
        let hash = hash_of(&self.key, &id);
        let element = Element { hash: hash[0], id };
        if self.slots.is_empty() {
            Arc::make_mut(&mut self.slots).push(Slot::of(vec![element]));
        } else {
            let Err(at) = self.find(&element) else { return false };
            self.insert_in_slot(at, element);
        }
        self.sum.add_hash(hash);
        self.estimator.toggle(element.hash);
        true
    }

    /// Adds an id that was created at `time`. All replicas must use the same time for an id.
    /// Sessions can then begin with recent ids ([`Config::since`](crate::reconcile::Config)). The
    /// index remembers the times of the 16,384 newest ids.
    pub fn insert_at(&mut self, id: Id, time: u64) -> bool {
        if !self.insert(id) {
            return false;
        }
        if time >= self.recent.floor {
            let recent = Arc::make_mut(&mut self.recent);
            recent.ids.insert((time, id));
            if recent.ids.len() > RECENT_MAX
                && let Some(&(oldest, _)) = recent.ids.first()
            {
                recent.floor = oldest.saturating_add(1);
                recent.ids = recent.ids.split_off(&(recent.floor, [0; 32]));
            }
        }
        true
    }

    fn insert_in_slot(&mut self, at: usize, element: Element) {
        let slots = Arc::make_mut(&mut self.slots);
        let slot = &mut slots[at];
        let leaf = Arc::make_mut(&mut slot.leaf);
        leaf.insert(element);
        slot.first = slot.first.min(element);
        if leaf.len(&self.key) > LEAF_MAX {
            let all = leaf.elements(&self.key);
            // There are fewer if the stored ids are lost.
            let Some((lower, upper @ [_, ..])) = all.split_at_checked(LEAF_MAX / 2) else { return };
            let halves = [lower, upper].map(|half| Slot::of(half.to_vec()));
            slots.splice(at..=at, halves);
        }
    }

    /// Removes an id. Returns `false` if it was not there. Takes `O(log n)`, one hash, and a pass
    /// over the ids with times.
    pub fn remove(&mut self, id: &Id) -> bool {
        let hash = hash_of(&self.key, id);
        let element = Element { hash: hash[0], id: *id };
        let Ok(at) = self.find(&element) else { return false };
        self.sum.remove_hash(hash);
        self.estimator.toggle(element.hash);
        if let Some(timed) = self.recent.ids.iter().find(|(_, recent)| recent == id).copied() {
            Arc::make_mut(&mut self.recent).ids.remove(&timed);
        }
        let slots = Arc::make_mut(&mut self.slots);
        let slot = &mut slots[at];
        let leaf = Arc::make_mut(&mut slot.leaf);
        leaf.remove(&self.key, &element);
        if leaf.elements(&self.key).is_empty() {
            slots.remove(at);
            return true;
        }
        slot.first = leaf.elements(&self.key)[0];
        if leaf.elements(&self.key).len() < LEAF_MIN {
            join_with_next(slots, at, &self.key);
        }
        true
    }

    /// Whether the id is in the set. Takes `O(log n)` and one hash.
    #[must_use]
    pub fn contains(&self, id: &Id) -> bool {
        self.find(&Element { hash: hash_of(&self.key, id)[0], id: *id }).is_ok()
    }

    /// The ids in the order of their hashes, which is the same for equal sets.
    pub fn iter(&self) -> impl Iterator<Item = &Id> {
        self.slots.iter().flat_map(|slot| slot.leaf.ids(&self.key))
    }

    /// The fingerprint of the whole set. Takes `O(1)`.
    #[must_use]
    pub fn fingerprint(&self) -> Fingerprint {
        self.sum
    }

    /// Passes the ids of each leaf that has changed since the last call to `keep`. Returns the
    /// copies of all leaves in their order, or `None` as soon as `keep` does.
    pub fn store(
        &mut self,
        keep: impl FnMut(&[Id]) -> Option<Arc<dyn StoredIds>>,
    ) -> Option<Vec<Arc<dyn StoredIds>>> {
        self.store_from(1, keep)?;
        self.slots.iter().map(|slot| slot.leaf.copy()).collect()
    }

    /// Stores only the leaves with many new ids. Call this every few thousand insertions, to bound
    /// the memory of a set that grows. Returns `None` as soon as `keep` does.
    pub fn spill(&mut self, keep: impl FnMut(&[Id]) -> Option<Arc<dyn StoredIds>>) -> Option<()> {
        self.store_from(SPILLED_MIN, keep)
    }

    fn store_from(
        &mut self,
        least: usize,
        mut keep: impl FnMut(&[Id]) -> Option<Arc<dyn StoredIds>>,
    ) -> Option<()> {
        let mut due = Arc::make_mut(&mut self.slots).iter_mut().filter(|slot| slot.leaf.unstored() >= least);
        due.try_for_each(|slot| Arc::make_mut(&mut slot.leaf).store(&self.key, &mut keep))
    }

    /// Frees the memory of the ids that are stored. Clones keep theirs.
    pub fn unload(&mut self) {
        Arc::make_mut(&mut self.slots).iter_mut().for_each(|slot| Leaf::unload(&mut slot.leaf));
    }

    /// Returns what [`Index::from_stored`] could otherwise learn only by hashing each id.
    #[must_use]
    pub fn totals(&self) -> Vec<u8> {
        self.sum
            .to_bytes()
            .into_iter()
            .chain(self.estimator.0.into_iter().flat_map(u16::to_le_bytes))
            .collect()
    }

    /// Creates a set from its [`Index::totals`] and the result of [`Index::store`], each copy with its first id.
    /// Reads no copy. Returns `None` if they are not in that order.
    pub fn from_stored(
        totals: &[u8],
        leaves: impl IntoIterator<Item = (Arc<dyn StoredIds>, Id)>,
    ) -> Option<Self> {
        let (index, (sum, words)) = (Self::new(), totals.split_first_chunk()?);
        let estimator = Estimator(<[_; _]>::try_from(words.as_chunks().0).ok()?.map(u16::from_le_bytes));
        let slots = Vec::from_iter(leaves.into_iter().map(|(stored, id)| Slot {
            first: Element { hash: index.hash_of(&id)[0], id },
            leaf: Arc::new(Leaf::from_stored(stored)),
        }));
        let is_in_order = slots.is_sorted_by(|one, next| one.first < next.first);
        is_in_order.then(|| Self {
            slots: Arc::new(slots),
            sum: Fingerprint::from_bytes(sum),
            estimator,
            ..index
        })
    }

    /// The index remembers the times of all ids that `insert_at` added with this time or a later
    /// one.
    #[must_use]
    pub fn recent_since(&self) -> u64 {
        self.recent.floor
    }

    /// The ids from a time on, as a set with the same key. `None` if not all are remembered. Costs
    /// at most 16,384 hashes.
    pub(crate) fn recent(&self, since: u64) -> Option<Self> {
        let from = self.recent.ids.range((since, [0; 32])..);
        (since >= self.recent.floor).then(|| Self::keyed(self.key, from.map(|(_, id)| *id)))
    }

    pub(crate) fn estimator(&self) -> Estimator {
        self.estimator
    }

    /// The whole hash of an id, with this set's key.
    pub(crate) fn hash_of(&self, id: &Id) -> [u64; 4] {
        hash_of(&self.key, id)
    }

    /// The elements with these hashes, ascending.
    pub(crate) fn range(&self, hashes: RangeInclusive<u64>) -> impl Iterator<Item = Element> {
        let (low, high) = hashes.into_inner();
        let from = self.slot_of(&Element { hash: low, id: [0; 32] });
        let slots = self.slots[from.min(self.slots.len())..].iter();
        let elements = slots.take_while(move |slot| slot.first.hash <= high).flat_map(move |slot| {
            let all = slot.leaf.elements(&self.key);
            (all.partition_point(|element| element.hash < low)..all.len()).map(move |at| all[at])
        });
        elements.take_while(move |element| element.hash <= high)
    }

    /// Whether all these hashes belong to one leaf, and its ids are in the caller's storage.
    pub(crate) fn is_in_stored_leaf(&self, hashes: RangeInclusive<u64>) -> bool {
        let slot_of = |hash: &u64| self.slot_of(&Element { hash: *hash, id: [0; 32] });
        let at = slot_of(hashes.start());
        self.slots.get(at).is_some_and(|slot| slot.leaf.copy().is_some()) && slot_of(hashes.end()) == at
    }

    /// The elements whose last 32 hash bits satisfy `passes`, ascending. Takes a nanosecond for
    /// each element in the set.
    pub(crate) fn with_tails(&self, passes: impl Fn(u32) -> bool) -> impl Iterator<Item = Element> {
        self.slots.iter().flat_map(move |slot| slot.leaf.with_tails(&self.key, &passes))
    }

    /// The syndromes of one partition, and the number of multiplications that this took. Cached
    /// sketches take none.
    pub(crate) fn sketch(&self, cut: Cut, part: u32, depth: usize) -> (Vec<u32>, u64) {
        let range = cut.part(part);
        let mut sums = vec![0; depth];
        let from = self.slot_of(&Element { hash: *range.start(), id: [0; 32] }).min(self.slots.len());
        let slots = self.slots[from..].iter().take_while(|slot| slot.first.hash <= *range.end());
        let cost = slots.zip(from + 1..).map(|(slot, next)| {
            let has = |hash: &u64| range.contains(hash);
            // The next slot often shows where this one ends, so that its ids need not be read.
            let is_followed = self.slots.get(next).is_some_and(|next| has(&next.first.hash));
            if has(&slot.first.hash) && (is_followed || slot.leaf.hashes(&self.key).all(|it| has(&it))) {
                return slot.leaf.add_sketch(&self.key, cut, &mut sums);
            }
            (add_powers(cut, &mut sums, slot.leaf.hashes(&self.key).filter(has)) * depth) as u64
        });
        let cost = cost.sum();
        (sums, cost)
    }

    /// The slot that has an element, or the one that would have it.
    fn find(&self, element: &Element) -> Result<usize, usize> {
        let at = self.slot_of(element);
        let has_it = |slot: &Slot| slot.leaf.contains(&self.key, element, self.len() <= LOADED_MAX);
        if self.slots.get(at).is_some_and(has_it) { Ok(at) } else { Err(at) }
    }

    /// The slot where `element` is or would be.
    fn slot_of(&self, element: &Element) -> usize {
        self.slots.partition_point(|slot| slot.first <= *element).saturating_sub(1)
    }
}

fn join_with_next(slots: &mut Vec<Slot>, at: usize, key: &[u8; 32]) {
    let at = if at + 1 < slots.len() { at } else { at.saturating_sub(1) };
    let [lower, upper, ..] = &slots[at..] else { return };
    let both = [lower.leaf.elements(key), upper.leaf.elements(key)];
    if both[0].len() + both[1].len() <= LEAF_MAX {
        slots[at] = Slot::of(both.concat());
        slots.remove(at + 1);
    }
}

impl FromIterator<Id> for Index {
    /// Sorts once, so this is the fastest way to load ids from a store.
    fn from_iter<I: IntoIterator<Item = Id>>(ids: I) -> Self {
        Self::keyed(blake3::derive_key(ELEMENT_CONTEXT, &[]), ids)
    }
}

impl Extend<Id> for Index {
    fn extend<I: IntoIterator<Item = Id>>(&mut self, ids: I) {
        for id in ids {
            self.insert(id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reconcile::working::Working;
    use proptest::prelude::*;

    fn id(number: u16) -> Id {
        *blake3::hash(&number.to_le_bytes()).as_bytes()
    }

    #[derive(Clone, Debug)]
    enum Step {
        Insert(u16),
        Remove(u16),
        Fill(u16),
        Store,
        Spill,
        Unload,
        Reopen,
    }

    thread_local!(static READS: core::cell::Cell<usize> = const { core::cell::Cell::new(0) });

    impl StoredIds for Vec<Id> {
        /// Leaves half of the ids to `read`.
        fn has_at(&self, position: usize, id: &Id) -> bool {
            position.is_multiple_of(2) && self.get(position) == Some(id)
        }

        fn read(&self) -> Self {
            READS.set(READS.get() + 1);
            self.clone()
        }
    }

    fn store(index: &mut Index) -> Vec<(Arc<dyn StoredIds>, Id)> {
        let leaves = index.store(|ids| Some(Arc::new(ids.to_vec()))).unwrap();
        leaves.into_iter().map(|leaf| (leaf.clone(), leaf.read()[0])).collect()
    }

    fn steps() -> impl Strategy<Value = Vec<Step>> {
        let step = prop_oneof![
            (0u16..1500).prop_map(Step::Insert),
            (0u16..1500).prop_map(Step::Remove),
            (0u16..1500).prop_map(Step::Fill),
            proptest::sample::select(vec![Step::Store, Step::Spill, Step::Unload, Step::Reopen]),
        ];
        proptest::collection::vec(step, 0..60)
    }

    /// The sketch of a partition, computed from the definition.
    fn sketch(set: &BTreeSet<Id>, cut: Cut, part: u32, depth: usize) -> Vec<u32> {
        let key = Index::new().key;
        let hashes = set.iter().map(|id| hash_of(&key, id)[0]).filter(|hash| cut.part(part).contains(hash));
        let mut sums = vec![0; depth];
        hashes.for_each(|hash| cut.field().add_odd_powers(&mut sums, &[cut.short(hash)]));
        sums
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        /// REC-2 and REC-7
        #[test]
        fn an_index_is_a_set_whose_fingerprint_and_sketches_depend_only_on_its_ids(
            steps in steps(), level in 0u8..4, depth in 1usize..40,
        ) {
            let (mut index, mut model) = (Index::new(), BTreeSet::new());
            let snapshot = index.clone();
            let cut = Cut { level, bits: 20, last: false };
            for step in steps {
                match step {
                    Step::Insert(number) => prop_assert_eq!(index.insert(id(number)), model.insert(id(number))),
                    Step::Remove(number) => prop_assert_eq!(index.remove(&id(number)), model.remove(&id(number))),
                    Step::Store => drop(store(&mut index)),
                    Step::Spill => index.spill(|ids| Some(Arc::new(ids.to_vec()))).unwrap(),
                    Step::Unload => index.unload(),
                    Step::Reopen => index = Index::from_stored(&index.totals(), store(&mut index)).unwrap(),
                    Step::Fill(from) => for number in from..from + 100 {
                        index.insert(id(number));
                        model.insert(id(number));
                    },
                }
                // This fills the caches, which later changes must update.
                index.sketch(cut, 0, depth);
            }
            prop_assert_eq!(index.iter().copied().collect::<BTreeSet<_>>(), model.clone());
            prop_assert_eq!(index.len(), model.len());
            let rebuilt = model.iter().copied().collect::<Index>();
            prop_assert_eq!(index.fingerprint(), rebuilt.fingerprint());
            prop_assert_eq!(index.estimator(), rebuilt.estimator());
            for part in 0..cut.parts() {
                prop_assert_eq!(index.sketch(cut, part, depth).0, sketch(&model, cut, part, depth));
            }
            let rare = rebuilt.range(0..=u64::MAX).filter(|element| element.hash % 128 == 0);
            prop_assert!(index.with_tails(|tail| tail % 128 == 0).eq(rare) && index.iter().eq(rebuilt.iter()));
            prop_assert!(snapshot.is_empty());
        }
    }

    #[test]
    fn the_ids_of_a_large_set_can_be_removed_in_any_order() {
        let mut index: Index = (0..5000).map(id).collect();
        for number in (0..5000).step_by(2).chain((1..5000).step_by(2)) {
            assert!(index.contains(&id(number)));
            assert!(index.remove(&id(number)));
            assert!(!index.contains(&id(number)));
        }
        assert_eq!(index.fingerprint(), Fingerprint::default());
    }

    #[test]
    fn a_second_sketch_computes_only_the_changes() {
        let mut index: Index = (0..20_000).map(id).collect();
        let cut = Cut { level: 3, bits: 24, last: false };
        let cost = |index: &Index| (0..8).map(|part| index.sketch(cut, part, 30).1).sum::<u64>();
        assert!(cost(&index) >= 20_000 * 30);
        index.insert(id(20_001));
        assert!(cost(&index) <= 8 * 2 * 256 * 32, "{}", cost(&index));
    }

    #[test]
    fn only_the_needed_leaves_are_read_and_stored_again() {
        let mut index: Index = (0..20_000).map(id).collect();
        let cut = Cut { level: 0, bits: 24, last: false };
        index.sketch(cut, 0, 8);
        assert!(Index::from_stored(&index.totals(), store(&mut index).into_iter().rev()).is_none());
        index.unload();
        READS.set(0);
        index.insert(id(20_001));
        index.sketch(cut, 0, 8);
        let mut written = 0;
        index.store(|ids| {
            written += 1;
            Some(Arc::new(ids.to_vec()))
        });
        assert_eq!((READS.get(), written), (3, 1), "the changed leaf twice, and the last one");
    }

    #[test]
    fn sketches_read_no_leaf_and_a_selection_reads_each_once() {
        let mut index: Index = (0..20_000).map(id).collect();
        let cut = Cut { level: 8, bits: 24, last: false };
        let names = Vec::from_iter(index.range(0..=u64::MAX).step_by(7).map(|it| cut.name(it.hash)));
        let select = |index: &Index| Working::new(index.clone(), index.sum).select(cut, cut.width(), &names);
        let (selected, leaves) = (select(&index), store(&mut index).len());
        READS.set(0);
        (0..cut.parts()).for_each(|part| _ = index.sketch(cut, part, 8));
        assert_eq!(READS.get(), 0);
        assert!(select(&index) == selected && selected.len() == names.len());
        // The range of a leaf's first id begins in the leaf before.
        assert!(READS.get() <= leaves * 5 / 4, "{} of {leaves}", READS.get());
    }

    #[test]
    fn a_growing_set_that_spills_keeps_few_ids_in_memory_and_reads_none_for_new_ones() {
        let mut index = Index::new();
        for from in (0..30_000).step_by(1000) {
            index.extend((from..from + 1000).map(id));
            index.spill(|ids| Some(Arc::new(ids.to_vec()))).unwrap();
            assert!(index.slots.iter().map(|slot| slot.leaf.unstored()).sum::<usize>() < index.len() / 6);
        }
        READS.set(0);
        assert!(!(30_000..31_000).any(|number| index.contains(&id(number))));
        assert_eq!(READS.get(), 0);
    }

    #[test]
    fn the_newest_ids_are_remembered_with_their_times() {
        let mut index = Index::new();
        for number in 0..20_000u16 {
            index.insert_at(id(number), 10 + u64::from(number));
        }
        assert!(index.recent(10).is_none(), "not all ids from then on are remembered");
        let since = index.recent_since();
        assert_eq!(index.recent(since).unwrap().len(), 20_010 - since as usize);
        assert_eq!(index.recent(20_000).unwrap().len(), 10);
        index.remove(&id(19_999));
        assert_eq!(index.recent(20_000).unwrap().len(), 9);
    }
}
