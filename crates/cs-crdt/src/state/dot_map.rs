//! A map with many dots as keys, which are added in the order in which their authors made them.

use alloc::{collections::BTreeMap, vec::Vec};
use core::mem;

use crate::actor::Dot;

/// For each author, a sorted list. A search in it is several times faster than in a B-tree.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct DotMap<V> {
    /// No column is empty.
    authors: BTreeMap<u32, Column<V>>,
    len: usize,
}

/// The ascending counters of one author, and the value of each.
#[derive(Clone, Debug, PartialEq)]
struct Column<V> {
    counters: Vec<u64>,
    values: Vec<V>,
}

impl<V> Default for DotMap<V> {
    fn default() -> Self {
        Self { authors: BTreeMap::new(), len: 0 }
    }
}

impl<V> DotMap<V> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(crate) fn contains_key(&self, dot: &Dot) -> bool {
        self.get(dot).is_some()
    }

    pub(crate) fn get(&self, dot: &Dot) -> Option<&V> {
        let column = self.authors.get(&dot.actor)?;
        column.values.get(column.find(dot.counter).ok()?)
    }

    pub(crate) fn get_mut(&mut self, dot: &Dot) -> Option<&mut V> {
        let column = self.authors.get_mut(&dot.actor)?;
        let at = column.find(dot.counter).ok()?;
        column.values.get_mut(at)
    }

    /// Moves the entries of the same author with higher counters. So use [`Extend`] for dots in
    /// another order.
    pub(crate) fn insert(&mut self, dot: Dot, value: V) {
        let empty = || Column { counters: Vec::new(), values: Vec::new() };
        let column = self.authors.entry(dot.actor).or_insert_with(empty);
        match column.find(dot.counter) {
            Ok(at) => column.values.get_mut(at).into_iter().zip([value]).for_each(|(old, new)| *old = new),
            Err(at) => {
                column.counters.insert(at, dot.counter);
                column.values.insert(at, value);
                self.len += 1;
            }
        }
    }

    /// Takes constant time for the latest dot of an author.
    pub(crate) fn remove(&mut self, dot: &Dot) {
        let Some(column) = self.authors.get_mut(&dot.actor) else { return };
        let Ok(at) = column.find(dot.counter) else { return };
        column.counters.remove(at);
        column.values.remove(at);
        self.len -= 1;
        if column.counters.is_empty() {
            self.authors.remove(&dot.actor);
        }
    }

    pub(crate) fn retain(&mut self, mut keep: impl FnMut(Dot, &mut V) -> bool) {
        let kept = |(dot, mut value)| keep(dot, &mut value).then_some((dot, value));
        *self = mem::take(self).into_entries().filter_map(kept).collect();
    }

    /// Ascending by dot, as are the other iterators.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Dot, &V)> {
        self.authors.iter().flat_map(|(actor, own)| dots(*actor, &own.counters).zip(&own.values))
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (Dot, &mut V)> {
        self.authors.iter_mut().flat_map(|(actor, own)| dots(*actor, &own.counters).zip(&mut own.values))
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = Dot> {
        self.iter().map(|(dot, _)| dot)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &V> {
        self.authors.values().flat_map(|own| &own.values)
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.authors.values_mut().flat_map(|own| &mut own.values)
    }

    pub(crate) fn into_entries(self) -> impl Iterator<Item = (Dot, V)> {
        self.authors.into_iter().flat_map(|(actor, own)| {
            own.counters.into_iter().map(move |counter| Dot::new(actor, counter)).zip(own.values)
        })
    }
}

impl<V> Column<V> {
    /// Returns the index of a counter, or the index at which it belongs.
    fn find(&self, counter: u64) -> Result<usize, usize> {
        let (count, counters) = (self.counters.len(), &self.counters);
        let (Some(first), Some(last)) = (counters.first(), counters.last()) else { return Err(0) };
        if counter > *last {
            return Err(count);
        }
        // Counters differ by at least 1. So the fewer gaps they have, the shorter is the search.
        let most =
            |distance: u64| usize::try_from(distance).map_or(count, |it| it.saturating_add(1).min(count));
        let from = count - most(last - counter);
        let near = counters.get(from..most(counter.saturating_sub(*first))).unwrap_or_default();
        near.binary_search(&counter).map(|at| from + at).map_err(|at| from + at)
    }
}

fn dots(actor: u32, counters: &[u64]) -> impl Iterator<Item = Dot> {
    counters.iter().map(move |counter| Dot::new(actor, *counter))
}

/// Takes O(n log n) time for entries in any order. Of entries with one dot, the last one stays.
impl<V> FromIterator<(Dot, V)> for DotMap<V> {
    fn from_iter<I: IntoIterator<Item = (Dot, V)>>(entries: I) -> Self {
        let mut entries: Vec<(Dot, V)> = entries.into_iter().collect();
        if !entries.is_sorted_by_key(|entry| entry.0) {
            entries.sort_by_cached_key(|entry| entry.0);
        }
        let mut map = Self::default();
        entries.into_iter().for_each(|(dot, value)| map.insert(dot, value));
        map
    }
}

/// Takes time in proportion to the whole map, unless there is nothing to add.
impl<V> Extend<(Dot, V)> for DotMap<V> {
    fn extend<I: IntoIterator<Item = (Dot, V)>>(&mut self, entries: I) {
        let mut entries = entries.into_iter().peekable();
        if entries.peek().is_some() {
            *self = mem::take(self).into_entries().chain(entries).collect();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection::vec as some, prelude::*};

    proptest! {
        #[test]
        fn a_dot_map_is_a_map(steps in some((0u8..8, 0u32..3, 1u64..9), 1..80)) {
            let (mut own, mut map) = (DotMap::default(), BTreeMap::new());
            for (at, (what, actor, counter)) in steps.into_iter().enumerate() {
                let dot = Dot::new(actor, counter);
                match what {
                    0 | 1 => {
                        own.remove(&dot);
                        map.remove(&dot);
                    }
                    2 => {
                        own.retain(|other, _| other.counter != counter);
                        map.retain(|other: &Dot, _| other.counter != counter);
                    }
                    3 => {
                        let more = [(dot.plus(2), at), (dot, 0), (dot, at)];
                        own.extend(more);
                        map.extend(more);
                    }
                    _ => {
                        own.insert(dot, at);
                        map.insert(dot, at);
                    }
                }
                prop_assert!(own.iter().eq(map.iter().map(|(dot, value)| (*dot, value))));
                prop_assert_eq!((own.len(), own.get(&dot)), (map.len(), map.get(&dot)));
                prop_assert_eq!(&own, &map.clone().into_iter().collect());
            }
        }
    }
}
