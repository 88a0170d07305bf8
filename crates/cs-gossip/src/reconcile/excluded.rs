//! The ids that the peer lacks, and those that it was known to lack before the present attempt.
//!
//! There may be millions. So both sets share sorted blocks, which take 48 bytes for each id.

use core::ops::RangeInclusive;
use std::collections::BTreeMap;

use crate::reconcile::element::Element;

#[derive(Debug)]
struct Entry {
    element: Element,
    is_excluded: bool,
    is_kept: bool,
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
        let block = self.blocks.entry(block_of(element.hash)).or_default();
        let at = block.binary_search_by(|it| it.element.cmp(&element)).unwrap_or_else(|at| {
            if block.len() == block.capacity() {
                block.reserve_exact(1 + block.len() / 8);
            }
            block.insert(at, Entry { element, is_excluded: false, is_kept: false });
            at
        });
        let was_excluded = core::mem::replace(&mut block[at].is_excluded, is_excluded);
        self.len = self.len + usize::from(is_excluded) - usize::from(was_excluded);
    }

    pub(super) fn contains(&self, element: &Element) -> bool {
        self.within(element.hash..=element.hash).any(|it| it == element)
    }

    /// Makes the excluded ids the kept ones.
    pub(super) fn keep(&mut self) {
        self.blocks.values_mut().flatten().for_each(|it| it.is_kept = it.is_excluded);
        self.kept_len = self.len;
    }

    /// Makes the kept ids the excluded ones.
    pub(super) fn roll_back(&mut self) {
        self.blocks.values_mut().flatten().for_each(|it| it.is_excluded = it.is_kept);
        self.len = self.kept_len;
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Element> {
        self.within(0..=u64::MAX)
    }

    /// The excluded elements with these hashes, ascending.
    pub(super) fn within(&self, hashes: RangeInclusive<u64>) -> impl Iterator<Item = &Element> {
        self.entries(hashes).filter(|it| it.is_excluded).map(|it| &it.element)
    }

    pub(super) fn kept_within(&self, hashes: RangeInclusive<u64>) -> impl Iterator<Item = &Element> {
        self.entries(hashes).filter(|it| it.is_kept).map(|it| &it.element)
    }

    fn entries(&self, hashes: RangeInclusive<u64>) -> impl Iterator<Item = &Entry> {
        let (low, high) = hashes.into_inner();
        let blocks = self.blocks.range(block_of(low)..);
        let from = blocks.flat_map(move |(_, all)| &all[all.partition_point(|it| it.element.hash < low)..]);
        from.take_while(move |it| it.element.hash <= high)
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
                let is_inside = |it: &&Element| hashes.contains(&it.hash);
                prop_assert!(both.within(hashes.clone()).eq(excluded.iter().filter(is_inside)));
                prop_assert!(both.kept_within(hashes.clone()).eq(kept.iter().filter(is_inside)));
                prop_assert_eq!((both.len(), both.kept_len()), (excluded.len(), kept.len()));
            }
        }
    }
}
