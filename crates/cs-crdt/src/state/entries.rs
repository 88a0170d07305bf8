//! A small map with dots as keys. It usually has one entry.

use alloc::{collections::BTreeMap, vec::Vec};
use core::mem;

use crate::{
    actor::{Dot, ShortDot},
    state::boxed::Empty,
    state::context::{Context, Seen},
    state::join::Join,
};

/// Maximum number of entries in a list. More entries go to a B-tree, whose smallest node has room
/// for about this many.
const FEW_MAX: usize = 8;

/// Live dots of one place, each with what it wrote. One entry needs no allocation. Concurrent edits
/// add more, which are kept in a list, or in a tree if there are many. So an attacker who adds many
/// causes O(log n) work for each.
#[derive(Clone, Debug, Default)]
pub(crate) enum Entries<V> {
    #[default]
    Empty,
    One(ShortDot, V),
    /// Ascending by dot. Also used for a single entry whose dot does not fit a `ShortDot`.
    Few(Vec<(Dot, V)>),
    Many(BTreeMap<Dot, V>),
}

/// Compares the entries, however they are stored.
impl<V: PartialEq> PartialEq for Entries<V> {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl<V: Eq> Eq for Entries<V> {}

impl Empty for Entries<()> {
    const EMPTY: &'static Self = &Self::Empty;

    fn is_empty(&self) -> bool {
        Self::is_empty(self)
    }
}

impl<V> Entries<V> {
    pub(crate) fn is_empty(&self) -> bool {
        matches!(self, Self::Empty)
    }

    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Empty => 0,
            Self::One(..) => 1,
            Self::Few(few) => few.len(),
            Self::Many(tree) => tree.len(),
        }
    }

    #[inline]
    pub(crate) fn first(&self) -> Option<Dot> {
        match self {
            Self::Empty => None,
            Self::One(dot, _) => Some(dot.dot()),
            Self::Few(few) => few.first().map(|entry| entry.0),
            Self::Many(tree) => tree.first_key_value().map(|entry| *entry.0),
        }
    }

    pub(crate) fn insert(&mut self, dot: Dot, value: V) {
        match self {
            Self::Empty => *self = Self::one(dot, value),
            Self::One(own, old) if own.dot() == dot => *old = value,
            Self::One(..) => {
                let Self::One(first, old) = mem::take(self) else { return };
                let both = [(first.dot(), old), (dot, value)];
                let mut few = Vec::from(both);
                few.sort_unstable_by_key(|entry| entry.0);
                *self = Self::Few(few);
            }
            Self::Few(few) => match few.binary_search_by_key(&dot, |entry| entry.0) {
                Ok(at) => {
                    if let Some(entry) = few.get_mut(at) {
                        entry.1 = value;
                    }
                }
                Err(at) if few.len() < FEW_MAX => few.insert(at, (dot, value)),
                Err(_) => {
                    let mut tree: BTreeMap<Dot, V> = mem::take(few).into_iter().collect();
                    tree.insert(dot, value);
                    *self = Self::Many(tree);
                }
            },
            Self::Many(tree) => drop(tree.insert(dot, value)),
        }
    }

    /// Drops the entries for which `keep` returns `false`.
    pub(crate) fn retain(&mut self, mut keep: impl FnMut(Dot) -> bool) {
        match self {
            Self::Empty => {}
            Self::One(dot, _) => {
                if !keep(dot.dot()) {
                    *self = Self::Empty;
                }
            }
            Self::Few(few) => {
                few.retain(|(dot, _)| keep(*dot));
                if few.len() < 2 {
                    *self = Self::of(few.pop());
                }
            }
            Self::Many(tree) => {
                tree.retain(|dot, _| keep(*dot));
                if tree.len() < 2 {
                    *self = Self::of(tree.pop_first());
                }
            }
        }
    }

    fn of(entry: Option<(Dot, V)>) -> Self {
        entry.map_or(Self::Empty, |(dot, value)| Self::one(dot, value))
    }

    #[inline]
    pub(crate) fn one(dot: Dot, value: V) -> Self {
        match ShortDot::new(dot) {
            Some(dot) => Self::One(dot, value),
            None => Self::Few(Vec::from([(dot, value)])),
        }
    }

    /// Drops the entries that `seen` covers. Takes O(log n) time for each author in `seen` and each
    /// dropped entry. So many clears without an effect stay cheap, however many entries there are.
    pub(crate) fn clear(&mut self, seen: &Seen) {
        let Self::Many(tree) = self else {
            self.retain(|dot| !seen.covers(dot));
            return;
        };
        for (actor, limit) in seen.iter() {
            while let Some((&dot, _)) = tree.range(Dot::new(actor, 0)..=Dot::new(actor, limit)).next() {
                tree.remove(&dot);
            }
        }
        if tree.len() < 2 {
            *self = Self::of(tree.pop_first());
        }
    }

    /// Ascending by dot, in this replica's numbering of authors.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Dot, &V)> {
        let (one, few, many) = match self {
            Self::Empty => (None, &[][..], None),
            Self::One(dot, value) => (Some((dot.dot(), value)), &[][..], None),
            Self::Few(few) => (None, &**few, None),
            Self::Many(tree) => (None, &[][..], Some(tree)),
        };
        let many = many.into_iter().flatten().map(|(dot, value)| (*dot, value));
        one.into_iter().chain(few.iter().map(|(dot, value)| (*dot, value))).chain(many)
    }

    pub(crate) fn dots(&self) -> impl Iterator<Item = Dot> + '_ {
        self.iter().map(|(dot, _)| dot)
    }

    pub(crate) fn contains(&self, dot: Dot) -> bool {
        match self {
            Self::Empty => false,
            Self::One(own, _) => own.dot() == dot,
            Self::Few(few) => few.iter().any(|(own, _)| *own == dot),
            Self::Many(tree) => tree.contains_key(&dot),
        }
    }

    pub(crate) fn note(&self, seen: &mut Seen) {
        for dot in self.dots() {
            seen.note(dot);
        }
    }

    /// The entries that `base` does not cover.
    pub(crate) fn since(&self, base: &Context) -> Self
    where
        V: Clone,
    {
        let mut new = Self::Empty;
        let entries = self.iter().filter(|(dot, _)| !base.contains(*dot));
        entries.for_each(|(dot, value)| new.insert(dot, value.clone()));
        new
    }

    /// A dot stays if both hold it, or if the side without it has not seen it (CRDT-8).
    pub(crate) fn join(&mut self, other: Self, join: Join<'_>) {
        self.join_by(other, join, |dot| join.settles(dot));
    }

    /// Joins in the same way. `settles` decides whether the other side has removed a dot that it
    /// does not hold.
    pub(crate) fn join_by(&mut self, other: Self, join: Join<'_>, settles: impl Fn(Dot) -> bool) {
        self.retain(|dot| other.contains(dot) || !settles(dot));
        let mut add = |(dot, value)| {
            if join.is_new(dot) {
                self.insert(dot, value);
            }
        };
        match other {
            Self::Empty => {}
            Self::One(dot, value) => add((dot.dot(), value)),
            Self::Few(few) => few.into_iter().for_each(add),
            Self::Many(tree) => tree.into_iter().for_each(add),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection::vec as some, prelude::*};

    proptest! {
        #[test]
        fn entries_are_a_map_however_many_they_are(
            steps in some((0u8..8, 0u32..3, 1u64..9), 1..80),
        ) {
            let (mut entries, mut map) = (Entries::default(), BTreeMap::new());
            for (at, (what, actor, counter)) in steps.into_iter().enumerate() {
                // The dots of one author do not fit a `ShortDot`.
                let counter = if actor == 2 { counter << 32 } else { counter };
                let dot = Dot::new(actor, counter);
                match what {
                    0 => {
                        entries.retain(|own| own != dot);
                        map.remove(&dot);
                    }
                    1 => {
                        entries.clear(&[dot].into_iter().collect());
                        map.retain(|own: &Dot, _| own.actor != actor || own.counter > counter);
                    }
                    _ => {
                        entries.insert(dot, at);
                        map.insert(dot, at);
                    }
                }
                prop_assert!(entries.iter().eq(map.iter().map(|(dot, value)| (*dot, value))));
                prop_assert_eq!(entries.len(), map.len());
                prop_assert_eq!(entries.contains(dot), map.contains_key(&dot));
                let fresh = map.iter().fold(Entries::default(), |mut fresh, (dot, value)| {
                    fresh.insert(*dot, *value);
                    fresh
                });
                prop_assert_eq!(&entries, &fresh);
            }
        }
    }
}
