//! The set of one side during a session. An id is *excluded* once the peer was found to lack it.
//! All other ids of the snapshot are *undecided*.

use core::ops::{Range, RangeInclusive};

use crate::reconcile::bits::packed_len;
use crate::reconcile::bloom;
use crate::reconcile::element::{Cut, Element, Estimator, span};
use crate::reconcile::excluded::Excluded;
use crate::reconcile::fingerprint::Fingerprint;
use crate::reconcile::found::Found;
use crate::reconcile::index::Index;
use crate::reconcile::leaf::add_powers;
use crate::reconcile::wire::{Filter, MAX_FILTER_LEVEL, MAX_SLICE};

const ROUND_CONTEXT: &str = "CosmicSyncCore 2026 cs-gossip reconcile round";

/// Multiplications that a session may cause: a number for each own id, plus a fixed number
/// (REC-14).
const WORK_EACH: u64 = 4096;
const WORK_FREE: u64 = 1 << 26;

/// The undecided part of a set.
#[derive(Debug, Default)]
pub(crate) struct Working {
    index: Index,
    /// The fingerprint of the whole set, for the final check. While only recent ids are compared,
    /// `index` is only a part of that set.
    total: Fingerprint,
    /// The ids that the peer lacks, as far as is known.
    ///
    /// Those from before this attempt are *kept*. If a check fails, only they stay excluded. A
    /// sketch may have excluded them by mistake, so this side's filters still include them.
    /// Otherwise both sides could report a common id as missing.
    excluded: Excluded,
    work: u64,
}

impl Working {
    /// Begins with everything in `index`. Checks cover the ids that `total` sums.
    pub(crate) fn new(index: Index, total: Fingerprint) -> Self {
        Self { index, total, ..Self::default() }
    }

    /// Continues with a larger index, and keeps the excluded ids.
    pub(crate) fn widen(&mut self, index: Index) {
        self.total = index.fingerprint();
        self.index = index;
    }

    /// The number of undecided ids.
    pub(crate) fn len(&self) -> u64 {
        self.index.len().saturating_sub(self.excluded.len()) as u64
    }

    /// Whether no id is excluded.
    pub(crate) fn is_whole(&self) -> bool {
        self.excluded.len() == 0
    }

    /// Returns the ids that the peer lacks.
    pub(crate) fn into_found(self) -> Found {
        Found::new(self.index, self.excluded)
    }

    pub(crate) fn exclude(&mut self, elements: Vec<Element>) {
        elements.into_iter().for_each(|element| self.excluded.set(element, true));
    }

    /// Removes ids from the excluded ones, because the peer has them after all.
    pub(crate) fn readmit(&mut self, elements: &[Element]) {
        for element in elements {
            self.excluded.set(*element, false);
        }
    }

    /// Remembers which ids are excluded now. [`Self::roll_back`] restores this state.
    pub(crate) fn keep(&mut self) {
        self.excluded.keep();
    }

    pub(crate) fn roll_back(&mut self) {
        self.excluded.roll_back();
    }

    /// Whether the session has cost more than an honest one can.
    pub(crate) fn is_overworked(&self) -> bool {
        self.work > WORK_FREE + WORK_EACH * self.index.len() as u64
    }

    /// The digest over the ids that both sides should have. Costs one hash for each excluded id.
    pub(crate) fn digest(&self) -> [u8; 8] {
        let mut sum = self.total;
        self.excluded
            .elements(&self.index)
            .for_each(|element| sum.remove_hash(self.index.hash_of(&element.id)));
        sum.digest()
    }

    pub(crate) fn estimator(&self) -> Estimator {
        let mut estimator = self.index.estimator();
        self.excluded.within(0..=u64::MAX).for_each(|hash| estimator.toggle(hash));
        estimator
    }

    /// The undecided elements with these hashes, ascending.
    pub(crate) fn remaining(&self, range: RangeInclusive<u64>) -> impl Iterator<Item = Element> {
        let mut is_excluded = self.excluded.matcher(range.clone());
        self.index.range(range).filter(move |element| !is_excluded(element))
    }

    /// The syndromes of one partition, without excluded ids.
    pub(crate) fn sketch(&mut self, cut: Cut, part: u32, depth: usize) -> Vec<u32> {
        // If many ids are excluded, the cached sketches of the leaves are of little use.
        if self.excluded.len() > self.index.len() / 8 {
            let mut sums = vec![0; depth];
            let count = add_powers(cut, &mut sums, self.remaining(cut.part(part)).map(|it| it.hash));
            self.work += (count * depth) as u64;
            return sums;
        }
        let (mut sums, cost) = self.index.sketch(cut, part, depth);
        let count = add_powers(cut, &mut sums, self.excluded.within(cut.part(part)));
        self.work += cost + (count * depth) as u64;
        sums
    }

    /// The undecided elements in `buckets`, sorted by name. A bucket is the first `width` bits of a
    /// name, and `buckets` is ascending. Costs a binary search for each bucket, or a pass over the
    /// set if short ids are the last bits.
    pub(crate) fn select(&mut self, cut: Cut, width: u8, buckets: &[u64]) -> Vec<(u64, Element)> {
        let mut found = Vec::new();
        self.visit(cut, width, buckets, |name, element| found.push((name, element)));
        found.sort_unstable();
        found
    }

    /// The names of the same elements, in no order. With a `width` of 0, those of all `parts`.
    pub(crate) fn names(&mut self, cut: Cut, parts: Range<u32>, width: u8, buckets: &[u64]) -> Vec<u64> {
        let (mut names, parts) = (Vec::new(), Vec::from_iter(parts.map(u64::from)));
        let (width, buckets) = if width == 0 { (cut.level, &parts[..]) } else { (width, buckets) };
        self.visit(cut, width, buckets, |name, _| names.push(name));
        names
    }

    fn visit(&mut self, cut: Cut, width: u8, buckets: &[u64], mut visit: impl FnMut(u64, Element)) {
        let shift = cut.width() - width;
        let named = |element: Element| (cut.name(element.hash), element);
        if cut.last {
            self.work += self.index.len() as u64 / 4;
            for (name, element) in self.index.with_tails(near(cut, shift, buckets)).map(named) {
                if buckets.binary_search(&(name >> shift)).is_ok() && !self.excluded.contains(&element) {
                    visit(name, element);
                }
            }
            return;
        }
        let start = |bucket: u64| *cut.bucket(bucket, width).start();
        // Each range reads its leaf, so the buckets in one stored leaf share a range.
        for near in buckets.chunk_by(|&a, &b| self.index.is_in_stored_leaf(start(a)..=start(b))) {
            let hashes = start(near[0])..=*cut.bucket(near[near.len() - 1], width).end();
            let inside = self.remaining(hashes).map(named);
            let wanted = inside.filter(|(name, _)| near.binary_search(&(name >> shift)).is_ok());
            wanted.for_each(|(name, it)| visit(name, it));
        }
    }

    /// The excluded elements with one of these ascending names, sorted by name.
    pub(crate) fn select_excluded(&self, cut: Cut, names: &[u64]) -> Vec<(u64, Element)> {
        let mut hashes: Vec<u64> = if cut.last {
            self.excluded
                .within(0..=u64::MAX)
                .filter(|hash| names.binary_search(&cut.name(*hash)).is_ok())
                .collect()
        } else {
            let near = |name| self.excluded.within(cut.bucket(name, cut.width()));
            names.iter().flat_map(|&name| near(name).filter(move |hash| cut.name(*hash) == name)).collect()
        };
        hashes.dedup();
        let elements = hashes.into_iter().flat_map(|hash| self.index.range(hash..=hash));
        let mut found = Vec::from_iter(
            elements.filter(|it| self.excluded.contains(it)).map(|it| (cut.name(it.hash), it)),
        );
        found.sort_unstable();
        found
    }

    /// The level of a filter with this density, which has `2^level` slices.
    pub(crate) fn filter_level(&self, density: u8) -> u8 {
        let members = self.len() + self.excluded.kept_len() as u64;
        let bytes = (members * u64::from(density)).div_ceil(32);
        // Slices have different sizes. They are half full on average, so that all of them fit.
        let slices = bytes.div_ceil(MAX_SLICE as u64 / 2).max(1).next_power_of_two();
        (slices.ilog2() as u8).min(MAX_FILTER_LEVEL)
    }

    /// A slice of a filter with the undecided ids, and those that were excluded before this
    /// attempt.
    pub(crate) fn filter(&self, slice: u32, level: u8, density: u8, reply: u8, salt: [u8; 8]) -> Filter {
        if density == 0 {
            return Filter { slice, level, hashes: 0, reply, salt, bits: Vec::new() };
        }
        let hashes = bloom::hashes_for(density);
        let range = span(u64::from(slice), u64::from(slice), level);
        let kept = self.excluded.kept_within(range.clone());
        let elements: Vec<u64> = self.remaining(range).map(|element| element.hash).chain(kept).collect();
        let mut bits =
            vec![0; packed_len(elements.len() * usize::from(density), 1).div_ceil(4).min(MAX_SLICE)];
        elements.iter().for_each(|hash| bloom::insert(&mut bits, hashes, hash ^ u64::from_le_bytes(salt)));
        Filter { slice, level, hashes, reply, salt, bits }
    }

    /// Excludes the ids that are not in the peer's filter.
    pub(crate) fn apply(&mut self, filter: &Filter) {
        if filter.hashes == 0 {
            return;
        }
        let salt = u64::from_le_bytes(filter.salt);
        let range = span(u64::from(filter.slice), u64::from(filter.slice), filter.level);
        let absent = |element: &Element| !bloom::contains(&filter.bits, filter.hashes, element.hash ^ salt);
        let excluded: Vec<Element> = self.remaining(range).filter(absent).collect();
        self.exclude(excluded);
    }

    /// The undecided hashes above `above`, ascending and without repeats.
    pub(crate) fn hashes_above(&self, above: Option<u64>, limit: usize) -> Vec<u64> {
        let Some(from) = above.map_or(Some(0), |above| above.checked_add(1)) else {
            return Vec::new();
        };
        let mut hashes: Vec<u64> = Vec::new();
        for element in self.remaining(from..=u64::MAX) {
            if hashes.last() == Some(&element.hash) {
                continue;
            }
            if hashes.len() == limit {
                break;
            }
            hashes.push(element.hash);
        }
        hashes
    }

    /// Compares with the peer's hashes above `above` and up to `up_to`. Excludes ids that the peer
    /// lacks, and returns the hashes that this side lacks.
    pub(crate) fn compare(&mut self, above: Option<u64>, up_to: u64, hashes: &[u64]) -> Vec<u64> {
        let from = above.map_or(0, |above| above.saturating_add(1));
        let own: Vec<Element> = self.remaining(from..=up_to).collect();
        let absent = own.iter().filter(|element| hashes.binary_search(&element.hash).is_err());
        self.exclude(absent.copied().collect());
        let lacking = |hash: &u64| own.binary_search_by_key(hash, |element| element.hash).is_err();
        hashes.iter().copied().filter(lacking).collect()
    }

    /// Excludes every element with one of these hashes.
    pub(crate) fn exclude_hashes(&mut self, hashes: &[u64]) {
        let of = |&hash: &u64| self.remaining(hash..=hash);
        let found: Vec<Element> = hashes.iter().flat_map(of).collect();
        self.exclude(found);
    }
}

/// Returns a fast test on the last bits of a hash. It passes all elements in `buckets`, and rejects
/// most others.
fn near(cut: Cut, shift: u8, buckets: &[u64]) -> impl Fn(u32) -> bool {
    let mask = (1u64 << cut.bits.saturating_sub(shift).min(10)) - 1;
    let mut marks = [0u64; 16];
    let place = move |bucket: u64| (((bucket & mask) >> 6) as usize & 15, 1u64 << (bucket & mask & 63));
    for &bucket in buckets {
        let (word, bit) = place(bucket);
        marks[word] |= bit;
    }
    move |tail| {
        let (word, bit) = place(u64::from(cut.short(u64::from(tail))) >> shift);
        marks[word] & bit != 0
    }
}

/// The key for all hashes of a round (REC-3). With a new key, collisions and false positives do not
/// repeat.
pub(crate) fn round_key(salt: [u8; 8], round: u8) -> [u8; 32] {
    let mut material = [0; 9];
    material[..8].copy_from_slice(&salt);
    material[8] = round;
    blake3::derive_key(ROUND_CONTEXT, &material)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn working(range: core::ops::Range<u32>) -> Working {
        let index: Index = range.map(|number| *blake3::hash(&number.to_le_bytes()).as_bytes()).collect();
        let total = index.fingerprint();
        Working::new(index, total)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        /// REC-7 and REC-9
        #[test]
        fn excluded_ids_count_as_absent(
            out in proptest::collection::btree_set(0usize..600, 0..200), level in 0u8..4, last: bool,
        ) {
            let mut all = working(0..600);
            let elements: Vec<Element> = all.remaining(0..=u64::MAX).collect();
            let (gone, left): (Vec<_>, Vec<_>) = (0..600).partition(|at| out.contains(at));
            all.exclude(gone.iter().map(|&at| elements[at]).collect());
            let index: Index = left.iter().map(|&at| elements[at].id).collect();
            let total = index.fingerprint();
            let mut rest = Working::new(index, total);
            prop_assert_eq!(all.len(), rest.len());
            prop_assert_eq!(all.digest(), rest.digest());
            prop_assert_eq!(all.estimator(), rest.estimator());
            let cut = Cut { level, bits: 24, last };
            for part in 0..cut.parts() {
                prop_assert_eq!(all.sketch(cut, part, 12), rest.sketch(cut, part, 12));
            }
            let mut names: Vec<u64> = elements[..20].iter().map(|element| cut.name(element.hash)).collect();
            names.sort_unstable();
            prop_assert_eq!(all.select(cut, cut.width(), &names), rest.select(cut, cut.width(), &names));
            prop_assert_eq!(all.hashes_above(None, 9), rest.hashes_above(None, 9));
            all.readmit(&gone.iter().map(|&at| elements[at]).collect::<Vec<_>>());
            prop_assert_eq!(all.len(), 600);
        }
    }

    /// REC-14
    #[test]
    fn too_many_sketches_are_noticed() {
        let mut all = working(0..100);
        let half: Vec<Element> = all.remaining(0..=u64::MAX).take(50).collect();
        all.exclude(half);
        let each = 50 * 96;
        for _ in 0..(WORK_FREE + WORK_EACH * 100) / each {
            all.sketch(Cut { level: 0, bits: 8, last: false }, 0, 96);
        }
        assert!(!all.is_overworked());
        all.sketch(Cut { level: 0, bits: 8, last: false }, 0, 96);
        assert!(all.is_overworked());
    }

    /// REC-6
    #[test]
    fn a_filter_excludes_most_other_ids_and_no_member() {
        let (mut ours, theirs) = (working(0..4000), working(2000..4000));
        let level = theirs.filter_level(40);
        for slice in 0..1 << level {
            ours.apply(&theirs.filter(slice, level, 40, 0, [9; 8]));
        }
        assert!((2000..2100).contains(&ours.len()), "{}", ours.len());
        let mut none = working(0..50);
        none.apply(&theirs.filter(0, 0, 0, 0, [9; 8]));
        assert_eq!(none.len(), 50);
        none.apply(&working(0..0).filter(0, 0, 8, 0, [9; 8]));
        assert_eq!(none.len(), 0);
    }

    /// REC-6
    #[test]
    fn a_filter_includes_ids_that_a_sketch_excluded_by_mistake() {
        let (mut ours, mut theirs) = (working(0..100), working(0..100));
        let mistaken: Vec<Element> = ours.remaining(0..=u64::MAX).take(20).collect();
        ours.exclude(mistaken);
        ours.keep();
        theirs.apply(&ours.filter(0, ours.filter_level(40), 40, 0, [9; 8]));
        assert_eq!(theirs.len(), 100);
    }
}
