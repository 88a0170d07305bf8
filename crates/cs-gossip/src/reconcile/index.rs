//! The set of ids that a replica has, with fingerprints and sketches that are updated with every
//! change.

use core::fmt;
use core::ops::RangeInclusive;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use crate::reconcile::element::{Cut, Element, Estimator};
use crate::reconcile::fingerprint::{Fingerprint, words};

/// An id of 32 bytes, usually a BLAKE3 hash. The ids need not be evenly distributed.
pub type Id = [u8; 32];

/// The ids are stored in sorted blocks, the *leaves*. A leaf splits above this number of ids, so an
/// insertion moves at most 10 KiB.
const LEAF_MAX: usize = 256;
/// A leaf below this number of ids is merged with a neighbour that has room.
const LEAF_MIN: usize = 64;
/// A full leaf gets room for this many more ids. Doubling would leave half of the memory unused.
const LEAF_GROWTH: usize = 16;
/// Maximum number of sketches that one leaf caches, each of at most 384 bytes.
const CACHED: usize = 6;
/// A cached sketch takes this many changes at once. That takes about as long as one change alone.
const TOGGLED_MAX: usize = 8;
/// The numbers of syndromes that a leaf caches. A request is rounded up to one of them, so the
/// cache can also serve the next request.
const DEPTHS: [usize; 4] = [8, 32, 64, 96];
/// Maximum number of the newest ids that are remembered with their times.
const RECENT_MAX: usize = 16_384;

const ELEMENT_CONTEXT: &str = "CosmicSyncCore 2026 cs-gossip reconcile element";

struct Leaf {
    elements: Vec<Element>,
    /// The last 32 bits of each hash, stored together so that a search reads little memory.
    tails: Vec<u32>,
    /// A sketch for each `Cut` that was requested. It is computed on the first request, and then
    /// follows every change.
    sketches: Mutex<Vec<Cached>>,
}

/// The syndromes of a leaf for one `Cut`.
#[derive(Clone)]
struct Cached {
    cut: Cut,
    sums: Vec<u32>,
    /// Short ids that were added or removed, and are not in `sums` yet.
    toggled: Vec<u32>,
}

impl Cached {
    fn toggle(&mut self, element: &Element) {
        self.toggled.push(self.cut.short(element.hash));
        if self.toggled.len() == TOGGLED_MAX {
            self.catch_up();
        }
    }

    fn catch_up(&mut self) {
        self.cut.field().add_odd_powers(&mut self.sums, &std::mem::take(&mut self.toggled));
    }
}

impl Leaf {
    fn new(elements: Vec<Element>) -> Self {
        let tails = elements.iter().map(|element| element.hash as u32).collect();
        Self { elements, tails, sketches: Mutex::default() }
    }

    fn toggle_sketches(&mut self, element: &Element) {
        for cached in self.sketches.get_mut().unwrap_or_else(PoisonError::into_inner) {
            cached.toggle(element);
        }
    }

    /// Adds the syndromes of all elements to `sums`. Returns how many multiplications that took.
    fn add_sketch(&self, cut: Cut, sums: &mut [u32]) -> u64 {
        let mut sketches = self.sketches.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = sketches.iter_mut().find(|it| it.cut == cut && it.sums.len() >= sums.len()) {
            known.catch_up();
            sums.iter_mut().zip(&known.sums).for_each(|(sum, known)| *sum ^= known);
            return 0;
        }
        sketches.retain(|cached| cached.cut != cut);
        if sketches.len() >= CACHED {
            sketches.remove(0);
        }
        let depth = DEPTHS.into_iter().find(|depth| *depth >= sums.len()).unwrap_or(sums.len());
        let mut fresh = vec![0; depth];
        add_powers(cut, &mut fresh, self.elements.iter());
        sums.iter_mut().zip(&fresh).for_each(|(sum, fresh)| *sum ^= fresh);
        sketches.push(Cached { cut, sums: fresh, toggled: Vec::new() });
        (self.elements.len() * depth) as u64
    }
}

impl Clone for Leaf {
    fn clone(&self) -> Self {
        let sketches = self.sketches.lock().unwrap_or_else(PoisonError::into_inner).clone();
        Self { elements: self.elements.clone(), tails: self.tails.clone(), sketches: Mutex::new(sketches) }
    }
}

impl fmt::Debug for Leaf {
    /// Omits the cache, which is not part of the value.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Leaf").field("elements", &self.elements).finish_non_exhaustive()
    }
}

#[derive(Clone, Debug)]
struct Slot {
    first: Element,
    leaf: Arc<Leaf>,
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
        let ids: Vec<Id> = ids.into_iter().collect();
        let (mut sum, mut estimator) = (Fingerprint::default(), Estimator::default());
        let hashed = ids.iter().zip(0..).map(|(id, at)| {
            let hash = hash_of(&key, id);
            sum.add_hash(hash);
            estimator.toggle(hash[0]);
            (hash[0], at)
        });
        // Sorting short keys is faster than sorting the elements.
        let mut order: Vec<(u64, usize)> = hashed.collect();
        order.sort_unstable_by(|a, b| a.0.cmp(&b.0).then_with(|| ids[a.1].cmp(&ids[b.1])));
        order.dedup_by(|again, element| {
            let same = again.0 == element.0 && ids[again.1] == ids[element.1];
            if same {
                sum.remove_hash(hash_of(&key, &ids[again.1]));
                estimator.toggle(again.0);
            }
            same
        });
        let mut slots = Vec::with_capacity(order.len() / (LEAF_MAX / 2));
        for chunk in order.chunks(LEAF_MAX * 2 / 3) {
            let elements = chunk.iter().map(|&(hash, at)| Element { hash, id: ids[at] });
            let leaf = Leaf::new(elements.collect());
            slots.push(Slot { first: leaf.elements[0], leaf: Arc::new(leaf) });
        }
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
            let leaf = Arc::new(Leaf::new(vec![element]));
            Arc::make_mut(&mut self.slots).push(Slot { first: element, leaf });
        } else {
            let at = self.slot_of(&element);
            let Err(within) = self.slots[at].leaf.elements.binary_search(&element) else {
                return false;
            };
            self.insert_at_place(at, within, element);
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

    fn insert_at_place(&mut self, at: usize, within: usize, element: Element) {
        let slots = Arc::make_mut(&mut self.slots);
        let slot = &mut slots[at];
        let leaf = Arc::make_mut(&mut slot.leaf);
        if leaf.elements.len() == leaf.elements.capacity() {
            leaf.elements.reserve_exact(LEAF_GROWTH);
            leaf.tails.reserve_exact(LEAF_GROWTH);
        }
        leaf.elements.insert(within, element);
        leaf.tails.insert(within, element.hash as u32);
        leaf.toggle_sketches(&element);
        slot.first = leaf.elements[0];
        if leaf.elements.len() > LEAF_MAX {
            let upper = Leaf::new(leaf.elements.split_off(LEAF_MAX / 2));
            *leaf = Leaf::new(leaf.elements.clone());
            slots.insert(at + 1, Slot { first: upper.elements[0], leaf: Arc::new(upper) });
        }
    }

    /// Removes an id. Returns `false` if it was not there. Takes `O(log n)`, one hash, and a pass
    /// over the ids with times.
    pub fn remove(&mut self, id: &Id) -> bool {
        let hash = hash_of(&self.key, id);
        let element = Element { hash: hash[0], id: *id };
        let Some((at, within)) = self.place_of(&element) else {
            return false;
        };
        self.sum.remove_hash(hash);
        self.estimator.toggle(element.hash);
        if let Some(timed) = self.recent.ids.iter().find(|(_, recent)| recent == id).copied() {
            Arc::make_mut(&mut self.recent).ids.remove(&timed);
        }
        let slots = Arc::make_mut(&mut self.slots);
        let slot = &mut slots[at];
        let leaf = Arc::make_mut(&mut slot.leaf);
        leaf.elements.remove(within);
        leaf.tails.remove(within);
        leaf.toggle_sketches(&element);
        if leaf.elements.is_empty() {
            slots.remove(at);
            return true;
        }
        slot.first = leaf.elements[0];
        if leaf.elements.len() < LEAF_MIN {
            join_with_next(slots, at);
        }
        true
    }

    /// Whether the id is in the set. Takes `O(log n)` and one hash.
    #[must_use]
    pub fn contains(&self, id: &Id) -> bool {
        self.place_of(&Element { hash: hash_of(&self.key, id)[0], id: *id }).is_some()
    }

    /// The ids in the order of their hashes, which is the same for equal sets.
    pub fn iter(&self) -> impl Iterator<Item = &Id> {
        self.slots.iter().flat_map(|slot| slot.leaf.elements.iter().map(|element| &element.id))
    }

    /// The fingerprint of the whole set. Takes `O(1)`.
    #[must_use]
    pub fn fingerprint(&self) -> Fingerprint {
        self.sum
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
    pub(crate) fn range(&self, hashes: RangeInclusive<u64>) -> impl Iterator<Item = &Element> {
        let (low, high) = hashes.into_inner();
        let from = self.slot_of(&Element { hash: low, id: [0; 32] });
        let slots = self.slots[from.min(self.slots.len())..].iter();
        let elements = slots.flat_map(move |slot| {
            let skip = slot.leaf.elements.partition_point(|element| element.hash < low);
            slot.leaf.elements[skip..].iter()
        });
        elements.take_while(move |element| element.hash <= high)
    }

    /// The elements whose last 32 hash bits satisfy `passes`, ascending. Takes a nanosecond for
    /// each element in the set.
    pub(crate) fn with_tails(&self, passes: impl Fn(u32) -> bool) -> Vec<&Element> {
        let mut found = Vec::new();
        for slot in self.slots.iter() {
            let tails = slot.leaf.tails.iter().zip(&slot.leaf.elements);
            found.extend(tails.filter(|(tail, _)| passes(**tail)).map(|(_, element)| element));
        }
        found
    }

    /// The syndromes of one partition, and the number of multiplications that this took. Cached
    /// sketches take none.
    pub(crate) fn sketch(&self, cut: Cut, part: u32, depth: usize) -> (Vec<u32>, u64) {
        let range = cut.part(part);
        let mut sums = vec![0; depth];
        let from = self.slot_of(&Element { hash: *range.start(), id: [0; 32] }).min(self.slots.len());
        let slots = self.slots[from..].iter().take_while(|slot| slot.first.hash <= *range.end());
        let cost = slots.map(|slot| {
            let elements = &slot.leaf.elements;
            let (Some(first), Some(last)) = (elements.first(), elements.last()) else { return 0 };
            if range.contains(&first.hash) && range.contains(&last.hash) {
                return slot.leaf.add_sketch(cut, &mut sums);
            }
            let inside = elements.iter().filter(|element| range.contains(&element.hash));
            (add_powers(cut, &mut sums, inside) * depth) as u64
        });
        let cost = cost.sum();
        (sums, cost)
    }

    /// The slot and position of an element, if it is there.
    fn place_of(&self, element: &Element) -> Option<(usize, usize)> {
        let at = self.slot_of(element);
        let within = self.slots.get(at)?.leaf.elements.binary_search(element).ok()?;
        Some((at, within))
    }

    /// The slot where `element` is or would be.
    fn slot_of(&self, element: &Element) -> usize {
        self.slots.partition_point(|slot| slot.first <= *element).saturating_sub(1)
    }
}

/// Adds the odd powers of the short ids to `sums`. Returns the number of elements.
pub(crate) fn add_powers<'a>(
    cut: Cut,
    sums: &mut [u32],
    elements: impl Iterator<Item = &'a Element>,
) -> usize {
    let shorts: Vec<u32> = elements.map(|element| cut.short(element.hash)).collect();
    cut.field().add_odd_powers(sums, &shorts);
    shorts.len()
}

fn hash_of(key: &[u8; 32], id: &Id) -> [u64; 4] {
    words(blake3::keyed_hash(key, id).as_bytes())
}

fn join_with_next(slots: &mut Vec<Slot>, at: usize) {
    let lower = if at + 1 < slots.len() { at } else { at.saturating_sub(1) };
    let room = |slot: &Slot| LEAF_MAX.saturating_sub(slot.leaf.elements.len());
    if lower + 1 >= slots.len() || slots[lower + 1].leaf.elements.len() > room(&slots[lower]) {
        return;
    }
    let upper = slots.remove(lower + 1).leaf;
    let leaf = Arc::make_mut(&mut slots[lower].leaf);
    leaf.elements.extend_from_slice(&upper.elements);
    leaf.tails.extend_from_slice(&upper.tails);
    leaf.sketches = Mutex::default();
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
    use proptest::prelude::*;

    fn id(number: u16) -> Id {
        *blake3::hash(&number.to_le_bytes()).as_bytes()
    }

    #[derive(Clone, Debug)]
    enum Step {
        Insert(u16),
        Remove(u16),
        Fill(u16),
    }

    fn steps() -> impl Strategy<Value = Vec<Step>> {
        let step = prop_oneof![
            (0u16..1500).prop_map(Step::Insert),
            (0u16..1500).prop_map(Step::Remove),
            (0u16..1500).prop_map(Step::Fill),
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
            let tails = index.slots.iter().flat_map(|slot| slot.leaf.tails.clone());
            prop_assert!(tails.eq(index.range(0..=u64::MAX).map(|element| element.hash as u32)));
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
