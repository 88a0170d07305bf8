//! Characters that came back after they were removed (CRDT-23).
//!
//! An undo of a removal inserts copies of the characters right after the removed ones. Then it
//! removes the old characters once more, and `seen` of this edit names the last copy. If the edit
//! removes n characters, the last n copies stand for them, in order.
//!
//! - A copy belongs to the first author of its character.
//! - If several people bring back one character at the same time, the copy with the lowest (author,
//!   counter) stays. This holds even if it is removed later. The other copies are *gone*.
//! - An undo of typing also makes its characters gone: `seen` of its removal names the last of
//!   them. So if an author undoes its typing, an undo by another author does not restore these
//!   characters.
//! - A gone character is removed, and so is every copy of it, whenever the copy arrives.
//!
//! Both sets in this module only grow. So the order of arrival does not matter.

use alloc::{boxed::Box, vec::Vec};
use core::cmp::Ordering;

use crate::{
    actor::{Actors, Dot},
    state::context::{Context, Seen},
    state::join::Join,
    state::stretches::Stretches,
    state::text::Text,
};

/// The characters of one text that came back.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Returned {
    /// Copies, and the characters that they stand for.
    origins: Stretches,
    /// Characters, and the copies that stand for them: of several copies, the least. Computed from
    /// `origins`.
    copies: Stretches,
    /// Characters that are removed and cannot come back, each mapped to itself. These are surplus
    /// copies, characters that their author took back, and all copies of these.
    gone: Stretches,
}

/// The data that reverses one [`Returned::note`], for a transaction that fails.
#[derive(Debug)]
pub(crate) enum Before {
    /// The usual case: the `count` characters from `first` on had no copies and were not gone. The
    /// `count` characters from `named` on were not copies. The edit then changes only these
    /// entries.
    Unlisted {
        first: Dot,
        count: u64,
        named: Dot,
    },
    Whole(Box<Returned>),
}

impl Returned {
    /// Records what [`note`](Self::note) will change for this removal.
    pub(crate) fn before(&self, first: Dot, count: u64, seen: &Seen) -> Before {
        let named = seen.iter().next().map(|(actor, last)| Dot::new(actor, (last + 1).saturating_sub(count)));
        let is_listed = self.copies.has_any(first, count) || self.gone.has_any(first, count);
        match named.filter(|named| !is_listed && !self.origins.has_any(*named, count)) {
            Some(named) => Before::Unlisted { first, count, named },
            None => Before::Whole(Box::new(self.clone())),
        }
    }

    pub(crate) fn put_back(&mut self, before: Before) {
        match before {
            Before::Unlisted { first, count, named } => {
                self.origins.remove(named, count);
                self.copies.remove(first, count);
                self.gone.remove(first, count);
            }
            Before::Whole(whole) => *self = *whole,
        }
    }

    pub(crate) fn is_blank(&self) -> bool {
        self.origins.is_empty() && self.gone.is_empty()
    }

    /// Copies with what they stand for, and characters that are gone.
    pub(crate) fn parts(&self) -> [&Stretches; 2] {
        [&self.origins, &self.gone]
    }

    /// Builds the sets from the parts that a snapshot has. `None` if they do not fit the text.
    pub(crate) fn of([origins, gone]: [Stretches; 2], text: &mut Text, actors: &Actors) -> Option<Self> {
        let is_dead = |first, count| text.slices(first, count).is_empty();
        let is_true =
            |(copy, count, first): (Dot, u64, Dot)| text.has_all(copy, count) && is_dead(first, count);
        let is_gone = |(first, count, to): (Dot, u64, Dot)| {
            first == to && text.has_all(first, count) && is_dead(first, count)
        };
        if !origins.iter().all(is_true) || !gone.iter().all(is_gone) {
            return None;
        }
        let mut returned = Self { origins, gone: gone.clone(), ..Self::default() };
        returned.settle(text, actors);
        (returned.gone == gone).then_some(returned)
    }

    /// Builds the sets from the parts of an update, whose text may not have the characters.
    pub(crate) fn unsettled([origins, gone]: [Stretches; 2]) -> Self {
        Self { origins, gone, ..Self::default() }
    }

    /// The copies that `base` does not cover, and all gone characters, since it is not known when
    /// they were removed.
    pub(crate) fn since(&self, base: &Context) -> Self {
        let mut origins = Stretches::default();
        for (copy, count, first) in self.origins.iter() {
            let old = (base.last(copy.actor) + 1).saturating_sub(copy.counter).min(count);
            if old < count {
                origins.insert(copy.plus(old), count - old, first.plus(old));
            }
        }
        Self::unsettled([origins, self.gone.clone()])
    }

    pub(crate) fn is_gone(&self, dot: Dot) -> bool {
        self.gone.get(dot).is_some()
    }

    /// Whether a character is a copy.
    pub(crate) fn is_copy(&self, dot: Dot) -> bool {
        self.origins.get(dot).is_some()
    }

    /// Whether none of `count` characters from `first` on is a copy or has one.
    pub(crate) fn are_single(&self, first: Dot, count: u64) -> bool {
        !self.origins.has_any(first, count) && !self.copies.has_any(first, count)
    }

    /// The originals of `count` characters from `first` on, in runs of consecutive dots.
    pub(crate) fn typed_first(&self, first: Dot, count: u64) -> Vec<(Dot, u64)> {
        let mut runs: Vec<(Dot, u64)> = Vec::new();
        for (first, count, origin) in self.origins.pieces(first, count) {
            if origin.is_none() {
                runs.push((first, count));
                continue;
            }
            for first in (0..count).map(|at| self.first_of(first.plus(at))) {
                match runs.last_mut() {
                    Some((start, length)) if start.plus(*length) == first => *length += 1,
                    _ => runs.push((first, 1)),
                }
            }
        }
        runs
    }

    /// The original of a character. A hostile author can make copies that form a cycle. Then any of
    /// them is returned.
    pub(crate) fn first_of(&self, mut dot: Dot) -> Dot {
        for _ in 0..self.origins.len() {
            match self.origins.get(dot) {
                Some(origin) => dot = origin,
                None => break,
            }
        }
        dot
    }

    /// The latest copy of a character, or itself if it has none.
    pub(crate) fn latest_of(&self, dot: Dot) -> Dot {
        let mut dot = self.first_of(dot);
        for _ in 0..self.copies.len() {
            match self.copies.get(dot) {
                Some(copy) => dot = copy,
                None => break,
            }
        }
        dot
    }

    /// Handles a removal with `seen` (CRDT-23): `count` characters from `first` on, made with
    /// `dot`. If `seen` names the last character that its author inserted right before, then the
    /// last `count` of these are copies. If it names the last removed character, all removed ones
    /// are gone. Any other `seen` has no effect.
    pub(crate) fn note(
        &mut self,
        text: &mut Text,
        dot: Dot,
        (first, count): (Dot, u64),
        seen: &Seen,
        actors: &Actors,
    ) {
        let mut named = seen.iter().map(|(actor, counter)| Dot::new(actor, counter));
        let (Some(last), None) = (named.next(), named.next()) else { return };
        if count == 0 {
            return;
        }
        if last == first.plus(count - 1) {
            if text.has_all(first, count) {
                self.add_gone(text, first, count);
            }
            return;
        }
        let copy = last.counter.checked_sub(count - 1).filter(|counter| *counter > 0);
        let Some(copy) = copy.map(|counter| Dot::new(last.actor, counter)) else { return };
        let is_apart = first.actor != copy.actor || first.plus(count) <= copy;
        if last.plus(1) == dot && is_apart && text.has_all(copy, count) && text.has_all(first, count) {
            self.add_copies(text, copy, count, first, actors);
        }
    }

    /// Makes `count` removed characters from `first` on gone.
    pub(crate) fn add_gone(&mut self, text: &mut Text, first: Dot, count: u64) {
        match self.copies.has_any(first, count) {
            true => self.lose(text, first, count),
            false => self.gone.insert(first, count, first),
        }
    }

    /// Records that `count` characters from `copy` on stand for the removed ones from `first` on.
    pub(crate) fn add_copies(&mut self, text: &mut Text, copy: Dot, count: u64, first: Dot, actors: &Actors) {
        self.origins.insert(copy, count, first);
        self.follow(text, copy, count, first, actors);
    }

    /// Records copies of characters. Of two copies of one character, the greater one becomes gone.
    fn follow(&mut self, text: &mut Text, copy: Dot, count: u64, first: Dot, actors: &Actors) {
        if !self.copies.has_any(first, count) && !self.gone.has_any(first, count) {
            return self.copies.insert(first, count, copy);
        }
        for (from, count, other) in self.copies.pieces(first, count) {
            let copy = copy.plus(from.counter - first.counter);
            match other.map(|other| (other, actors.compare(copy, other))) {
                Some((_, Ordering::Greater)) => self.lose(text, copy, count),
                Some((_, Ordering::Equal)) => {}
                Some((other, Ordering::Less)) => {
                    self.copies.insert(from, count, copy);
                    self.lose(text, other, count);
                }
                None => self.copies.insert(from, count, copy),
            }
            for (gone, count, is_gone) in self.gone.pieces(from, count) {
                if is_gone.is_some() {
                    self.lose(text, copy.plus(gone.counter - from.counter), count);
                }
            }
        }
    }

    /// Makes characters and all their copies gone. Visits each once.
    fn lose(&mut self, text: &mut Text, first: Dot, count: u64) {
        let mut rest = Vec::from([(first, count)]);
        while let Some((first, count)) = rest.pop() {
            for (first, count, gone) in self.gone.pieces(first, count) {
                if gone.is_none() {
                    text.remove(first, count);
                    self.gone.insert(first, count, first);
                    let copies = self.copies.pieces(first, count);
                    rest.extend(copies.into_iter().filter_map(|(_, count, copy)| Some((copy?, count))));
                }
            }
        }
    }

    /// Joins the sets of two states. Join `text` first. Both sets only grow.
    pub(crate) fn join(&mut self, text: &mut Text, other: Self, join: Join<'_>) {
        for (copy, count, first) in other.origins.iter() {
            join.expect(|| text.has_all(copy, count) && text.slices(first, count).is_empty());
            self.origins.insert(copy, count, first);
        }
        join.expect(|| other.gone.iter().all(|(first, count, _)| text.has_all(first, count)));
        let gone = core::mem::take(&mut self.gone);
        for (first, count, _) in gone.iter().chain(other.gone.iter()) {
            text.remove(first, count);
            self.gone.insert(first, count, first);
        }
        self.settle(text, join.actors);
    }

    /// Computes again which copies stay.
    fn settle(&mut self, text: &mut Text, actors: &Actors) {
        self.copies = Stretches::default();
        let origins: Vec<(Dot, u64, Dot)> = self.origins.iter().collect();
        for (copy, count, first) in origins {
            self.follow(text, copy, count, first, actors);
        }
    }

    /// Keeps only the original, and so the author, of each shown copy, after removed characters
    /// were forgotten (CRDT-20).
    pub(crate) fn compact(&mut self, text: &Text) {
        let mut kept = Self::default();
        for (copy, count, _) in self.origins.iter() {
            for (shown, characters) in text.slices(copy, count) {
                for at in 0..characters.chars().count() as u64 {
                    let (copy, first) = (shown.plus(at), self.first_of(shown.plus(at)));
                    kept.origins.insert(copy, 1, first);
                    kept.copies.insert(first, 1, copy);
                }
            }
        }
        *self = kept;
    }
}
