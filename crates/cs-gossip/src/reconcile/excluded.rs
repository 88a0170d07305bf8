//! The ids that the peer lacks, and those that it was known to lack before the present attempt.
//!
//! There may be millions. So both sets share sorted blocks, which take 16 bytes for each id: its hash and its first
//! 62 bits. The whole ids are in the index.

use core::ops::RangeInclusive;
use std::collections::BTreeMap;

use crate::reconcile::element::Element;
use crate::reconcile::index::Index;

/// The flags of an entry.
const EXCLUDED: u64 = 1;
const KEPT: u64 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    hash: u64,
    /// The start of the id, and then the flags.
    rest: u64,
}

impl Entry {
    fn of(element: &Element) -> Self {
        Self { hash: element.hash, rest: u64::from_be_bytes(element.id.as_chunks().0[0]) }.plain()
    }

    fn plain(self) -> Self {
        Self { rest: self.rest & !(EXCLUDED | KEPT), ..self }
    }

    fn has(self, flag: u64) -> bool {
        self.rest & flag != 0
    }

    fn set(&mut self, flag: u64, is_set: bool) {
        self.rest = if is_set { self.rest | flag } else { self.rest & !flag };
    }
}

#[derive(Debug, Default)]
pub(super) struct Excluded {
    /// By [`block_of`].
    blocks: BTreeMap<u64, Vec<Entry>>,
    len: usize,
    kept_len: usize,
}

fn block_of(hash: u64) -> u64 {
    hash >> 52
}

impl Excluded {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn kept_len(&self) -> usize {
        self.kept_len
    }

    pub(super) fn set(&mut self, element: Element, is_excluded: bool) {
        let (block, entry) = (self.blocks.entry(block_of(element.hash)).or_default(), Entry::of(&element));
        let at = block.binary_search_by_key(&entry, |it| it.plain()).unwrap_or_else(|at| {
            if block.len() == block.capacity() {
                block.reserve_exact(1 + block.len() / 8);
            }
            block.insert(at, entry);
            at
        });
        self.len = self.len + usize::from(is_excluded) - usize::from(block[at].has(EXCLUDED));
        block[at].set(EXCLUDED, is_excluded);
    }

    pub(super) fn contains(&self, element: &Element) -> bool {
        self.matcher(element.hash..=element.hash)(element)
    }

    /// Makes the excluded ids the kept ones.
    pub(super) fn keep(&mut self) {
        self.blocks.values_mut().flatten().for_each(|it| it.set(KEPT, it.has(EXCLUDED)));
        self.kept_len = self.len;
    }

    /// Makes the kept ids the excluded ones.
    pub(super) fn roll_back(&mut self) {
        self.blocks.values_mut().flatten().for_each(|it| it.set(EXCLUDED, it.has(KEPT)));
        self.len = self.kept_len;
    }

    /// Returns [`Self::contains`] for ascending elements with these hashes.
    pub(super) fn matcher(&self, hashes: RangeInclusive<u64>) -> impl FnMut(&Element) -> bool {
        let mut excluded = self.entries(hashes, EXCLUDED).peekable();
        move |element| {
            let entry = Entry::of(element);
            while excluded.next_if(|excluded| *excluded < entry).is_some() {}
            excluded.peek() == Some(&entry)
        }
    }

    /// All excluded elements, ascending. Reads only the parts of the index that have some.
    pub(super) fn elements(&self, index: &Index) -> impl Iterator<Item = Element> {
        let ranges = self.blocks.values().filter_map(|block| Some(block.first()?.hash..=block.last()?.hash));
        ranges.flat_map(|hashes| index.range(hashes.clone()).filter(self.matcher(hashes)))
    }

    /// The excluded hashes in a range, ascending.
    pub(super) fn within(&self, hashes: RangeInclusive<u64>) -> impl Iterator<Item = u64> {
        self.entries(hashes, EXCLUDED).map(|it| it.hash)
    }

    pub(super) fn kept_within(&self, hashes: RangeInclusive<u64>) -> impl Iterator<Item = u64> {
        self.entries(hashes, KEPT).map(|it| it.hash)
    }

    fn entries(&self, hashes: RangeInclusive<u64>, flag: u64) -> impl Iterator<Item = Entry> {
        let (low, high) = hashes.into_inner();
        let blocks = self.blocks.range(block_of(low)..);
        let from = blocks.flat_map(move |(_, all)| &all[all.partition_point(|it| it.hash < low)..]);
        from.take_while(move |it| it.hash <= high).filter(move |it| it.has(flag)).map(|it| it.plain())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_acts_like_two_sets(steps in proptest::collection::vec((0u8..8, 0u64..12, 0u8..2), 0..80)) {
            let (mut both, mut excluded, mut kept) = (Excluded::default(), BTreeSet::new(), BTreeSet::new());
            for (action, place, id) in steps {
                let element = Element { hash: place << 50, id: [id; 32] };
                match action {
                    0 => (both.keep(), kept.clone_from(&excluded)),
                    1 => (both.roll_back(), excluded.clone_from(&kept)),
                    2 | 3 => (both.set(element, false), _ = excluded.remove(&element)),
                    _ => (both.set(element, true), _ = excluded.insert(element)),
                };
                let hashes = element.hash..=element.hash + (5 << 50);
                let inside = |it: &Element| hashes.contains(&it.hash).then_some(it.hash);
                let twin = Element { id: [1 - id; 32], ..element };
                prop_assert_eq!(both.contains(&twin), excluded.contains(&twin));
                prop_assert!(both.within(hashes.clone()).eq(excluded.iter().filter_map(inside)));
                prop_assert!(both.kept_within(hashes.clone()).eq(kept.iter().filter_map(inside)));
                prop_assert_eq!((both.len(), both.kept_len()), (excluded.len(), kept.len()));
            }
        }
    }
}
