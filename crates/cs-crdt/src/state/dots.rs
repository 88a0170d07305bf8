//! Sets of dots, kept as stretches: runs of consecutive dots.

use alloc::vec::Vec;

use crate::actor::Dot;

/// Ascending stretches, each a first dot and how many. None touches the next one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Dots(Vec<(Dot, u64)>);

impl FromIterator<(Dot, u64)> for Dots {
    /// Takes stretches in any order, which may overlap.
    fn from_iter<I: IntoIterator<Item = (Dot, u64)>>(stretches: I) -> Self {
        let mut all: Vec<(Dot, u64)> = stretches.into_iter().filter(|(_, count)| *count > 0).collect();
        all.sort_unstable();
        all.dedup_by(|next, before| {
            let touches = before.0.actor == next.0.actor && next.0 <= before.0.plus(before.1);
            if touches {
                before.1 = before.1.max(next.0.counter - before.0.counter + next.1);
            }
            touches
        });
        Self(all)
    }
}

impl Dots {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether the set has `first`. Also returns how many consecutive dots from `first` on
    /// have the same answer, at most `count`. Takes O(log n) time.
    pub(crate) fn stretch(&self, first: Dot, count: u64) -> (bool, u64) {
        let next = self.0.partition_point(|(start, _)| *start <= first);
        if let Some((start, own)) = next.checked_sub(1).and_then(|at| self.0.get(at))
            && start.actor == first.actor
            && first < start.plus(*own)
        {
            return (true, count.min(start.counter + own - first.counter));
        }
        let gap = self.0.get(next).filter(|(start, _)| start.actor == first.actor);
        (false, gap.map_or(count, |(start, _)| count.min(start.counter - first.counter)))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (Dot, u64)> + '_ {
        self.0.iter().copied()
    }

    /// The stretches of one author.
    pub(crate) fn of(&self, actor: u32) -> impl Iterator<Item = (Dot, u64)> + '_ {
        let from = self.0.partition_point(|(start, _)| start.actor < actor);
        self.0.iter().skip(from).take_while(move |(start, _)| start.actor == actor).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeSet;
    use proptest::{collection::vec as some, prelude::*};

    proptest! {
        #[test]
        fn dots_are_a_set(stretches in some((0u32..3, 1u64..30, 0u64..6), 0..20)) {
            let stretches = stretches.into_iter().map(|(actor, from, count)| (Dot::new(actor, from), count));
            let set: BTreeSet<Dot> =
                stretches.clone().flat_map(|(first, count)| (0..count).map(move |at| first.plus(at))).collect();
            let dots: Dots = stretches.collect();
            prop_assert!(dots.iter().flat_map(|(first, count)| (0..count).map(move |at| first.plus(at)))
                .eq(set.iter().copied()));
            for first in (0..3).flat_map(|actor| (1..40).map(move |at| Dot::new(actor, at))) {
                let (is_in, count) = dots.stretch(first, 50);
                prop_assert!((0..count).all(|at| set.contains(&first.plus(at)) == is_in));
                prop_assert!(count == 50 || set.contains(&first.plus(count)) != is_in);
            }
            for pair in dots.0.windows(2) {
                prop_assert!(pair[0].0.plus(pair[0].1) < pair[1].0, "they do not touch");
            }
        }
    }
}
