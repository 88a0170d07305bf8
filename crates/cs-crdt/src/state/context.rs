//! Causal contexts: the dots that a replica has seen, and those that an edit had seen.

use alloc::vec::Vec;

use crate::actor::Dot;

/// The causal context of a document: for each author, how many of its dots were applied. Changes of
/// one author apply in order, so one number for each author is enough.
#[derive(Debug, Default)]
pub(crate) struct Context {
    last: Vec<u64>,
    /// The sum of all authors' counters, modulo 2^64.
    sum: u64,
}

impl Clone for Context {
    fn clone(&self) -> Self {
        Self { last: self.last.clone(), sum: self.sum }
    }

    /// Reuses the allocation, since each commit copies a context.
    fn clone_from(&mut self, other: &Self) {
        self.last.clone_from(&other.last);
        self.sum = other.sum;
    }
}

/// Authors without dots do not count.
impl PartialEq for Context {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Context {
    /// The highest counter of `actor` that was applied; 0 for none.
    pub(crate) fn last(&self, actor: u32) -> u64 {
        self.last.get(actor as usize).copied().unwrap_or(0)
    }

    /// Whether authors other than `actor` have new dots since `earlier`, an earlier state of this
    /// context. Takes constant time.
    pub(crate) fn has_news(&self, earlier: &Self, actor: u32) -> bool {
        let of_others = |context: &Self| context.sum.wrapping_sub(context.last(actor));
        of_others(self) != of_others(earlier)
    }

    pub(crate) fn contains(&self, dot: Dot) -> bool {
        dot.counter <= self.last(dot.actor)
    }

    pub(crate) fn advance(&mut self, actor: u32, counter: u64) {
        let at = actor as usize;
        if self.last.len() <= at {
            self.last.resize(at + 1, 0);
        }
        if let Some(last) = self.last.get_mut(at) {
            let before = core::mem::replace(last, counter.max(*last));
            self.sum = self.sum.wrapping_add(*last - before);
        }
    }

    /// Adds `count` dots of an author that [`advance`](Self::advance) has seen before.
    #[inline]
    pub(crate) fn go_on(&mut self, actor: u32, count: u64) {
        if let Some(last) = self.last.get_mut(actor as usize) {
            *last += count;
            self.sum = self.sum.wrapping_add(count);
        }
    }

    /// Takes back dots that a failed transaction had used.
    pub(crate) fn retreat(&mut self, actor: u32, counter: u64) {
        if let Some(last) = self.last.get_mut(actor as usize) {
            let before = core::mem::replace(last, counter.min(*last));
            self.sum = self.sum.wrapping_sub(before - *last);
        }
    }

    pub(crate) fn join(&mut self, other: &Self) {
        for (actor, &counter) in other.last.iter().enumerate() {
            self.advance(actor as u32, counter);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.last.iter().all(|counter| *counter == 0)
    }

    /// Whether it has seen all that `other` has.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        other.iter().all(|(actor, counter)| counter <= self.last(actor))
    }

    /// Each author with its highest counter. Leaves out authors without dots.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u32, u64)> + '_ {
        self.last.iter().enumerate().filter(|(_, c)| **c > 0).map(|(a, c)| (a as u32, *c))
    }
}

/// The dots that an edit replaces: for each author, the highest one that the editor saw alive in
/// that place. Dots of one author arrive in order. So the editor has also seen all lower ones
/// there, and the edit replaces them too.
///
/// Ascending by actor, one entry each.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Seen {
    #[default]
    Nothing,
    /// The usual case, which needs no allocation.
    One([(u32, u64); 1]),
    Many(Vec<(u32, u64)>),
}

impl Seen {
    fn entries(&self) -> &[(u32, u64)] {
        match self {
            Self::Nothing => &[],
            Self::One(entry) => entry,
            Self::Many(entries) => entries,
        }
    }

    fn entries_mut(&mut self) -> &mut [(u32, u64)] {
        match self {
            Self::Nothing => &mut [],
            Self::One(entry) => entry,
            Self::Many(entries) => entries,
        }
    }

    pub(crate) fn note(&mut self, dot: Dot) {
        let entry = (dot.actor, dot.counter);
        match self.entries().binary_search_by_key(&dot.actor, |e| e.0) {
            Ok(at) => {
                if let Some(own) = self.entries_mut().get_mut(at) {
                    own.1 = own.1.max(dot.counter);
                }
            }
            Err(at) => match self {
                Self::Nothing => *self = Self::One([entry]),
                Self::One([other]) => {
                    let mut entries = Vec::from([*other]);
                    entries.insert(at, entry);
                    *self = Self::Many(entries);
                }
                Self::Many(entries) => entries.insert(at, entry),
            },
        }
    }

    pub(crate) fn join(&mut self, other: &Self) {
        for (actor, counter) in other.iter() {
            self.note(Dot::new(actor, counter));
        }
    }

    pub(crate) fn covers(&self, dot: Dot) -> bool {
        dot.counter <= self.limit(dot.actor)
    }

    /// The highest counter of `actor` that was seen; 0 for none.
    pub(crate) fn limit(&self, actor: u32) -> u64 {
        let entries = self.entries();
        let at = entries.binary_search_by_key(&actor, |e| e.0).ok();
        at.and_then(|at| entries.get(at)).map_or(0, |e| e.1)
    }

    pub(crate) fn is_empty(&self) -> bool {
        matches!(self, Self::Nothing)
    }

    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = (u32, u64)> + '_ {
        self.entries().iter().copied()
    }
}

impl FromIterator<Dot> for Seen {
    fn from_iter<I: IntoIterator<Item = Dot>>(dots: I) -> Self {
        let mut seen = Self::default();
        for dot in dots {
            seen.note(dot);
        }
        seen
    }
}
