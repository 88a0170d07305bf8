//! Maps from dots to dots, kept as stretches: runs of consecutive dots that map to consecutive
//! dots.

use alloc::{collections::BTreeMap, vec::Vec};

use crate::actor::Dot;

/// Stretches are as long as they can be, so two maps with the same entries are equal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Stretches(BTreeMap<Dot, (u64, Dot)>);

impl Stretches {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// For each stretch its first dot, its length, and the dot that the first one maps to.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Dot, u64, Dot)> {
        self.0.iter().map(|(from, (count, to))| (*from, *count, *to))
    }

    pub(crate) fn get(&self, dot: Dot) -> Option<Dot> {
        let (from, count, to) = self.last_before(dot.plus(1))?;
        let offset = dot.counter.checked_sub(from.counter).filter(|offset| *offset < count)?;
        (from.actor == dot.actor).then(|| to.plus(offset))
    }

    /// Returns the last stretch that begins before `end`. An undo goes through dots in descending
    /// order and a redo in ascending order, so both ends of the map are tried before a search.
    fn last_before(&self, end: Dot) -> Option<(Dot, u64, Dot)> {
        let first = self.0.first_key_value().filter(|(from, _)| **from < end)?;
        let (from, (count, to)) = match first.0.plus(first.1.0) >= end {
            true => first,
            false => {
                let last = self.0.last_key_value().filter(|(from, _)| **from < end);
                last.or_else(|| self.0.range(..end).next_back())?
            }
        };
        Some((*from, *count, *to))
    }

    /// The dots `first .. first + count`, cut into stretches. Each has the dot that its first one
    /// maps to, if any.
    pub(crate) fn pieces(&self, first: Dot, count: u64) -> Vec<(Dot, u64, Option<Dot>)> {
        let end = first.plus(count);
        let mut pieces = Vec::new();
        let mut at = first;
        let before = self.0.range(..first).next_back().filter(|(from, _)| from.actor == first.actor);
        for (from, (count, to)) in before.into_iter().chain(self.0.range(first..end)) {
            let stop = from.plus(*count).min(end);
            if stop <= at {
                continue;
            }
            if *from > at {
                pieces.push((at, from.counter - at.counter, None));
                at = *from;
            }
            pieces.push((at, stop.counter - at.counter, Some(to.plus(at.counter - from.counter))));
            at = stop;
        }
        if at < end {
            pieces.push((at, end.counter - at.counter, None));
        }
        pieces
    }

    /// Maps `count` dots from `first` on to those from `to` on, and replaces earlier entries.
    pub(crate) fn insert(&mut self, first: Dot, count: u64, to: Dot) {
        let end = first.plus(count);
        let near = self.last_before(end.plus(1));
        let next = near.filter(|(from, ..)| *from == end);
        let before = if next.is_some() { self.last_before(end) } else { near };
        if before.is_some_and(|(from, length, _)| from.plus(length) > first) {
            self.remove(first, count);
            return self.insert(first, count, to);
        }
        let mut count = count;
        if let Some((next, more, _)) = next.filter(|(.., target)| *target == to.plus(count)) {
            self.0.remove(&next);
            count += more;
        }
        match before {
            Some((from, length, target)) if from.plus(length) == first && target.plus(length) == to => {
                self.0.insert(from, (length + count, target))
            }
            _ => self.0.insert(first, (count, to)),
        };
    }

    /// Whether any of `count` dots from `first` on has an entry.
    pub(crate) fn has_any(&self, first: Dot, count: u64) -> bool {
        self.last_before(first.plus(count)).is_some_and(|(from, length, _)| from.plus(length) > first)
    }

    /// Removes the entries of `count` dots from `first` on.
    pub(crate) fn remove(&mut self, first: Dot, count: u64) {
        let end = first.plus(count);
        self.cut(first);
        self.cut(end);
        while let Some((&old, _)) = self.0.range(first..end).next() {
            self.0.remove(&old);
        }
    }

    /// Cuts the stretch that crosses `dot`, so that one begins there.
    fn cut(&mut self, dot: Dot) {
        if let Some((from, (count, to))) = self.0.range_mut(..dot).next_back()
            && from.actor == dot.actor
            && from.plus(*count) > dot
        {
            let head = dot.counter - from.counter;
            let tail = (*count - head, to.plus(head));
            *count = head;
            self.0.insert(dot, tail);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection::vec as some, prelude::*};

    proptest! {
        #[test]
        fn stretches_are_a_map_of_dots(
            steps in some((0u32..2, 1u64..20, 1u64..8, 0u32..2, 1u64..20), 1..30),
        ) {
            let (mut stretches, mut map) = (Stretches::default(), BTreeMap::new());
            for (actor, counter, count, other, to) in steps {
                let (first, to) = (Dot::new(actor, counter), Dot::new(other, to));
                stretches.insert(first, count, to);
                map.extend((0..count).map(|at| (first.plus(at), to.plus(at))));
            }
            let mut again = Stretches::default();
            map.iter().rev().for_each(|(from, to)| again.insert(*from, 1, *to));
            prop_assert_eq!(&again, &stretches);
            for first in (0..2).flat_map(|actor| (1..30).map(move |at| Dot::new(actor, at))) {
                prop_assert_eq!(stretches.get(first), map.get(&first).copied());
                let has_any = map.range(first..first.plus(3)).next().is_some();
                prop_assert_eq!(stretches.has_any(first, 3), has_any);
                let pieces = stretches.pieces(first, 9);
                let dots = pieces.into_iter().flat_map(|(from, count, to)| {
                    (0..count).map(move |at| (from.plus(at), to.map(|to| to.plus(at))))
                });
                let wanted = (0..9).map(|at| (first.plus(at), map.get(&first.plus(at)).copied()));
                prop_assert!(dots.eq(wanted));
            }
        }
    }
}
