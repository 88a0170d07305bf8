//! Lists the ids that the peer lacks in ascending order. Millions of them are sorted in several passes.

use std::vec;

use crate::reconcile::excluded::Excluded;
use crate::reconcile::index::{Id, Index};

/// About the most ids of one pass. Each pass reads the index.
const PASS: usize = if cfg!(test) { 50 } else { 1 << 19 };

#[derive(Debug, Default)]
pub(crate) struct Found {
    sorted: vec::IntoIter<Id>,
    /// `None` after the last pass.
    rest: Option<Box<Rest>>,
}

#[derive(Debug)]
struct Rest {
    index: Index,
    excluded: Excluded,
    /// The lowest first byte of the ids that no pass has taken.
    from: usize,
}

impl Found {
    pub(super) fn new(index: Index, excluded: Excluded) -> Self {
        let mut found = Self { rest: Some(Box::new(Rest { index, excluded, from: 0 })), ..Self::default() };
        found.fill();
        found
    }

    pub(super) fn is_empty(&self) -> bool {
        self.sorted.len() == 0
    }

    fn fill(&mut self) {
        while self.is_empty()
            && let Some(Rest { index, excluded, from }) = self.rest.as_deref_mut()
        {
            self.sorted = vec::IntoIter::default();
            let firsts = *from..*from + 256usize.div_ceil(excluded.len() / PASS + 1);
            let ids = excluded.elements(index).map(|element| element.id);
            let mut ids = Vec::from_iter(ids.filter(|id| firsts.contains(&id[0].into())));
            ids.sort_unstable();
            (self.sorted, *from) = (ids.into_iter(), firsts.end);
            self.rest.take_if(|rest| rest.from >= 256);
        }
    }
}

impl Iterator for Found {
    type Item = Id;

    fn next(&mut self) -> Option<Id> {
        self.sorted.next().inspect(|_| self.fill())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn all_passes_together_give_the_excluded_ids_in_order(
            ids in proptest::collection::btree_map(any::<Id>(), any::<bool>(), 0..500),
        ) {
            let (index, mut excluded) = (Index::from_iter(ids.keys().copied()), Excluded::default());
            index.range(0..=u64::MAX).for_each(|element| excluded.set(element, ids[&element.id]));
            let found = Found::new(index, excluded);
            prop_assert!(found.sorted.len() < 2 * PASS);
            prop_assert!(found.eq(ids.keys().copied().filter(|id| ids[id])));
        }
    }
}
