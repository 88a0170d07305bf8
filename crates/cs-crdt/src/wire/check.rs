//! Checks of a change beyond its encoding (CRDT-3).

use alloc::{collections::BTreeSet, vec, vec::Vec};

use super::{MAX_COUNTER, MAX_DEPTH};
use crate::{
    actor::Dot,
    change::{Action, Change, Edit},
    fault::DecodeError,
    path::Hop,
};

/// How many places are compared with all others, one by one.
const FEW_PLACES: usize = 8;

impl Change {
    /// Checks every rule that does not depend on a document. Takes O(n log n) time for a change of
    /// n edits.
    pub(crate) fn check(&self) -> Result<(), DecodeError> {
        let (first, last) = self.counters();
        if first == 0 || last > MAX_COUNTER || self.edits.is_empty() {
            return Err(DecodeError::Invalid);
        }
        self.check_actors()?;
        self.check_places(last)?;
        let mut dot = first;
        for edit in &self.edits {
            self.check_edit(edit, dot)?;
            dot += edit.action.width();
        }
        self.check_removals()?;
        self.check_drops()
    }

    /// Refuses a kind that is dropped twice in a place, since each drop walks through the place.
    fn check_drops(&self) -> Result<(), DecodeError> {
        let mut known = BTreeSet::new();
        for edit in &self.edits {
            if let Action::Drop(kind) = edit.action
                && !known.insert((edit.place, kind))
            {
                return Err(DecodeError::NotCanonical);
            }
        }
        Ok(())
    }

    /// Each actor must be listed once, in order, and something must mention it.
    fn check_actors(&self) -> Result<(), DecodeError> {
        let (author, others) = self.actors.split_first().ok_or(DecodeError::Invalid)?;
        if !others.is_sorted_by(|a, b| a < b) || others.contains(author) {
            return Err(DecodeError::NotCanonical);
        }
        let mut mentioned = vec![false; others.len()];
        let is_valid = self.all_references(|dot| {
            let other =
                dot.actor.checked_sub(1).map(|at| mentioned.get_mut(at as usize).map(|it| *it = true));
            other != Some(None) && (1..=MAX_COUNTER).contains(&dot.counter)
        });
        if !is_valid {
            return Err(DecodeError::Invalid);
        }
        if mentioned.contains(&false) {
            return Err(DecodeError::NotCanonical);
        }
        if self.deps.limit(0) > 0 { Err(DecodeError::NotCanonical) } else { Ok(()) }
    }

    /// Each place must be listed once, after its parent, and not too deep.
    fn check_places(&self, last: u64) -> Result<(), DecodeError> {
        // A few places need no set, and cannot be too deep.
        let (few, more) = self.places.split_at(self.places.len().min(FEW_PLACES));
        for (at, place) in self.places.iter().enumerate() {
            let is_future = matches!(place.hop, Hop::Element(dot) if dot.actor == 0 && dot.counter > last);
            if place.parent as usize > at || is_future {
                return Err(DecodeError::Invalid);
            }
            if few.iter().take(at).any(|earlier| earlier == place) {
                return Err(DecodeError::NotCanonical);
            }
        }
        if more.is_empty() {
            return Ok(());
        }
        let mut depths: Vec<usize> = vec![0];
        for place in &self.places {
            depths.push(depths.get(place.parent as usize).map_or(0, |depth| depth + 1));
        }
        if depths.iter().any(|depth| *depth > MAX_DEPTH) {
            return Err(DecodeError::TooDeep);
        }
        let is_distinct = more.iter().collect::<BTreeSet<_>>().len() == more.len();
        if is_distinct { Ok(()) } else { Err(DecodeError::NotCanonical) }
    }

    /// An edit may refer only to earlier dots of its author, and to a listed place.
    fn check_edit(&self, edit: &Edit, dot: u64) -> Result<(), DecodeError> {
        let empty = match &edit.action {
            Action::Insert { items, .. } => items.is_empty(),
            Action::Splice { text, .. } => text.is_empty(),
            Action::Remove { count, .. } => *count > MAX_COUNTER,
            Action::Mark { mark, .. } => mark.rank == 0 || mark.rank > MAX_COUNTER,
            _ => false,
        };
        let future = !edit.all_references(|named| named.actor != 0 || named.counter < dot);
        if empty || future || edit.place as usize > self.places.len() {
            return Err(DecodeError::Invalid);
        }
        Ok(())
    }

    /// Refuses a change that removes an item twice. So the size of the document bounds the work,
    /// however many removals there are.
    fn check_removals(&self) -> Result<(), DecodeError> {
        let mut removals: Vec<(u32, Dot, u64)> = Vec::new();
        for edit in &self.edits {
            if let Action::Remove { first, count } = edit.action {
                removals.push((edit.place, first, count));
            }
        }
        removals.sort_unstable();
        let overlap = |pair: &[(u32, Dot, u64)]| match pair {
            [a, b] => a.0 == b.0 && a.1.actor == b.1.actor && a.1.plus(a.2) > b.1,
            _ => false,
        };
        if removals.windows(2).any(overlap) { Err(DecodeError::NotCanonical) } else { Ok(()) }
    }
}
