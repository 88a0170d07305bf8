//! Finds out which items of two versions of a JSON list are the same item (CRDT-29).
//!
//! JSON does not record whether an item was edited, or removed and replaced. So two items are the
//! same only on evidence: they are equal, or they alone have the same [`Key`]. A position is not
//! evidence, except for scalars in a list that keeps its length. Files and documents share these
//! rules.

mod key;

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec,
    vec::Vec,
};
use core::cmp::Reverse;

use crate::{diff::Hunk, guess::staying};
pub(crate) use key::Key;

/// The most old records with which a new one is compared. Bounds the time for wide records.
const CANDIDATES_MAX: usize = 4;

/// An item of a list. Objects and lists are *records*, and have fields.
pub(crate) trait Item<'a>: Copy {
    /// Equal for items with equal values.
    type Value: Ord + Copy;

    fn value(self) -> Self::Value;
    fn shape(self) -> Shape;
    /// The fields in the order in which they are written.
    fn fields(self) -> impl Iterator<Item = (Field<'a>, Self)>;
}

/// The type of an item.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shape {
    /// `true`, `false` or `null`.
    Flag,
    /// With its value, if it is an integer.
    Number(Option<i64>),
    String,
    Record,
}

/// The name of a field of a record.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Field<'a> {
    Member(&'a str),
    Index(usize),
}

/// Where an item of the new version comes from. Each index of the old version is used at most once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Origin {
    /// It is this old item.
    Same(usize),
    /// It may be an edit of this old item, or another item.
    Perhaps(usize),
    /// It has the position of this old item, and another key.
    Replaces(usize),
    /// No old item is this one.
    New,
}

impl Origin {
    pub(crate) fn index(self) -> Option<usize> {
        match self {
            Self::Same(index) | Self::Perhaps(index) | Self::Replaces(index) => Some(index),
            Self::New => None,
        }
    }
}

/// Returns the origin of each new item. Calls `hunks` for the difference between the values of both
/// versions, if the key does not decide about every item.
///
/// The first `head` and the last `tail` items are known to be equal. They take little memory.
pub(crate) fn origins<'a, I: Item<'a>>(
    key: &Key<'a>,
    old: &[I],
    new: &[I],
    (head, tail): (usize, usize),
    hunks: impl FnOnce() -> Vec<Hunk>,
) -> Vec<Origin> {
    let mut pairs = Pairs { old, new, origins: vec![Origin::New; new.len()], is_free: vec![true; old.len()] };
    let keys = |items: &[I]| {
        let middle = items.iter().zip(0..items.len() - tail).skip(head);
        unique(middle.map(|(item, at)| (key.of(*item), at)))
    };
    let (before, mut after) = (keys(old), keys(new));
    let ends = (0..head).zip(0..head).chain((old.len() - tail..).zip(new.len() - tail..new.len()));
    for (from, at) in ends {
        pairs.set(at, Origin::Same(from));
        if let Some(repeated) = new.get(at).and_then(|item| after.get_mut(&key.of(*item)?)) {
            *repeated = None;
        }
    }
    let mut decided = head + tail;
    for (value, at) in after.iter().filter_map(|(value, at)| Some((value, (*at)?))) {
        match before.get(value) {
            Some(Some(from)) => pairs.set(at, Origin::Same(*from)),
            Some(None) => continue,
            None => {}
        }
        decided += 1;
    }
    drop((before, after));
    if decided < new.len() {
        pairs.by_value(&hunks());
    }
    pairs.doubt_renumbered(key);
    pairs.by_part_of_key(key);
    pairs.by_position(key);
    if pairs.is_changed_in_place() {
        let origin = |(at, (old, new)): (usize, (&I, &I))| {
            if old.value() == new.value() { Origin::Same(at) } else { Origin::Perhaps(at) }
        };
        return old.iter().zip(new).enumerate().map(origin).collect();
    }
    pairs.origins
}

/// Maps each value to its index, or to `None` if it occurs several times.
pub(crate) fn unique<T: Ord>(values: impl Iterator<Item = (Option<T>, usize)>) -> BTreeMap<T, Option<usize>> {
    let mut found = BTreeMap::new();
    for (value, at) in values.filter_map(|(value, at)| Some((value?, at))) {
        found.entry(value).and_modify(|index| *index = None).or_insert(Some(at));
    }
    found
}

struct Pairs<'l, I> {
    old: &'l [I],
    new: &'l [I],
    origins: Vec<Origin>,
    /// For each old item, whether no new item comes from it yet.
    is_free: Vec<bool>,
}

impl<'a, I: Item<'a>> Pairs<'_, I> {
    /// Pairs two items, unless one of them has a pair already.
    fn set(&mut self, at: usize, origin: Origin) {
        if let Some(known @ Origin::New) = self.origins.get_mut(at)
            && let Some(is_free @ true) = origin.index().and_then(|from| self.is_free.get_mut(from))
        {
            (*known, *is_free) = (origin, false);
        }
    }

    fn free_old(&self) -> impl DoubleEndedIterator<Item = (usize, I)> {
        self.old.iter().copied().enumerate().filter(|(at, _)| self.is_free.get(*at) == Some(&true))
    }

    fn free_new(&self) -> Vec<(usize, I)> {
        let all = self.new.iter().copied().enumerate();
        all.filter(|(at, _)| self.origins.get(*at) == Some(&Origin::New)).collect()
    }

    /// Pairs equal items: first those that kept their order, then those that moved.
    fn by_value(&mut self, hunks: &[Hunk]) {
        let end = Hunk { old: self.old.len()..self.old.len(), new: self.new.len()..self.new.len() };
        let mut start = (0, 0);
        for Hunk { old, new } in hunks.iter().chain([&end]) {
            for (from, at) in (start.0..old.start).zip(start.1..new.start) {
                self.set(at, Origin::Same(from));
            }
            start = (old.end, new.end);
        }
        let mut left: BTreeMap<I::Value, Vec<usize>> = BTreeMap::new();
        for (from, item) in self.free_old().rev() {
            left.entry(item.value()).or_default().push(from);
        }
        for (at, item) in self.free_new() {
            if let Some(from) = left.get_mut(&item.value()).and_then(Vec::pop) {
                self.set(at, Origin::Same(from));
            }
        }
    }

    /// Doubts each record that has the number of one old record and the texts of another. Some
    /// programs number their records again after a removal.
    fn doubt_renumbered(&mut self, key: &Key<'a>) {
        let changed = self.new.iter().zip(&self.origins).enumerate().filter_map(|(at, (new, origin))| {
            let from = origin.index()?;
            let old = *self.old.get(from).filter(|old| old.value() != new.value())?;
            Some(((from, old), (at, *new)))
        });
        let (old, new): (Vec<_>, Vec<_>) = changed.unzip();
        let sources = old.iter().copied().chain(self.free_old());
        let texts = unique(sources.map(|(from, item)| (key.texts_of_numbered(item), from)));
        for ((from, _), (at, item)) in old.into_iter().zip(new) {
            let source = key.texts_of_numbered(item).and_then(|own| *texts.get(&own)?);
            if let Some(origin) = self.origins.get_mut(at).filter(|_| source.is_some_and(|it| it != from)) {
                *origin = Origin::Perhaps(from);
            }
        }
    }

    /// Pairs records that have the same names, and alone share some field of the key. The pairs
    /// with the most equal fields come first.
    fn by_part_of_key(&mut self, key: &Key<'a>) {
        let parts = |(at, item): (usize, I)| key.of(item).into_iter().flatten().map(move |it| (Some(it), at));
        let known = unique(self.free_old().flat_map(parts));
        let fields = |item: I| item.fields().map(|(field, value)| (field, value.value()));
        let mut candidates: BTreeMap<usize, (_, BTreeSet<_>)> = BTreeMap::new();
        let mut pairs = Vec::new();
        for (at, item) in self.free_new() {
            for from in parts((at, item)).filter_map(|(part, _)| *known.get(&part?)?).take(CANDIDATES_MAX) {
                let Some(old) = self.old.get(from).copied() else { continue };
                let (names, old) =
                    candidates.entry(from).or_insert_with(|| (key.names_of(old), fields(old).collect()));
                if *names == key.names_of(item) {
                    pairs.push((Reverse(fields(item).filter(|it| old.contains(it)).count()), at, from));
                }
            }
        }
        pairs.sort_unstable();
        pairs.into_iter().for_each(|(_, at, from)| self.set(at, Origin::Perhaps(from)));
    }

    /// Whether to read the new list as the old one with some other scalars, and not as the pairs say.
    /// Scalars are often equal by chance. If two replicas took that for moves, these could cancel out.
    fn is_changed_in_place(&self) -> bool {
        let sources = || self.origins.iter().map(|origin| origin.index());
        if self.old.len() != self.new.len() || sources().zip(0..).all(|(from, at)| from == Some(at)) {
            return false;
        }
        let changed = || self.old.iter().zip(self.new).filter(|(old, new)| old.value() != new.value());
        let shapes = || changed().flat_map(|(old, new)| [old.shape(), new.shape()]);
        if shapes().any(|shape| shape == Shape::Record) {
            return false;
        }
        if shapes().all(|shape| shape == Shape::Flag) {
            return true;
        }
        let [before, after] =
            [self.old, self.new].map(|items| unique(items.iter().map(|it| Some(it.value())).zip(0..)));
        let is_unique =
            |item: &I| [&before, &after].iter().all(|all| matches!(all.get(&item.value()), Some(Some(_))));
        // A string that both lists have once is a name.
        if changed().any(|(_, new)| new.shape() == Shape::String && is_unique(new)) {
            return false;
        }
        let sources = Vec::from_iter(sources());
        let edits = self.new.iter().zip(&sources).zip(staying(&sources)).map(|((new, from), stays)| {
            match from.and_then(|from| self.old.get(from)) {
                Some(old) if stays => usize::from(old.value() != new.value()),
                Some(_) if is_unique(new) => 1,
                // An insertion and a removal.
                _ => 2,
            }
        });
        changed().count() <= edits.sum()
    }

    /// Pairs the remaining items that follow the same neighbour, except records with an ID.
    fn by_position(&mut self, key: &Key<'a>) {
        let mut left: BTreeMap<usize, I> = self.free_old().collect();
        let mut next = 0;
        for at in 0..self.new.len() {
            if self.origins.get(at) == Some(&Origin::New)
                && let Some(old) = left.remove(&next).filter(|old| !key.is_id_of(*old))
            {
                self.set(
                    at,
                    if key.tells_apart(old) { Origin::Replaces(next) } else { Origin::Perhaps(next) },
                );
            }
            next = self.origins.get(at).and_then(|origin| origin.index()).map_or(next, |from| from + 1);
        }
    }
}
