//! Resolves a conflict in favour of one candidate (CRDT-35).
//!
//! If each decision only removed the other candidates, two opposite ones would remove all. So a
//! decision also writes its value again. That interferes with concurrent edits in the value, so the
//! first of the kinds in the place is left as it is. Of two opposite decisions, at most one is for
//! that kind.

use alloc::vec::Vec;
use core::mem;

use crate::{
    change::{Action, Kind},
    document::conflict::Candidate,
    document::transaction::Transaction,
    fault::EditError,
    path::{Hop, Path},
    state::apply::drop_kind,
    state::context::Seen,
    state::list::List,
    state::map::Map,
    state::slot::Slot,
};

impl Transaction<'_> {
    /// Resolves the conflict at `path` in favour of one of its
    /// [`candidates`](crate::Conflict::candidates). The chosen one keeps its kind. The others are
    /// removed, as far as this replica has seen them. If another replica chooses another one at the
    /// same time, at least one of the two stays.
    ///
    /// # Errors
    /// [`EditError::NotFound`] if `winner` is not one of them.
    pub fn resolve(&mut self, path: impl Into<Path>, winner: &Candidate) -> Result<(), EditError> {
        let hops = self.document.resolve(&path.into())?;
        let slot = self.slot(&hops).ok_or(EditError::NotFound)?;
        let actors = &self.document.state.actors;
        // The decision of an outer conflict may have written the candidate again, with another ID.
        let is_winner = |it: &Candidate| it.kind == winner.kind && it.value == winner.value;
        let id = slot.candidates(actors).into_iter().find(is_winner).ok_or(EditError::NotFound)?.id;
        let dot = id.and_then(|id| id.dot(actors));
        let scalar = slot.register().iter().find(|it| Some(it.0) == dot).map(|it| it.1.scalar.clone());
        let kinds = Vec::from_iter(slot.kinds().into_iter().flatten());
        // A counter comes first, since two copies of it would add up.
        let first = kinds.iter().min_by_key(|kind| **kind != Kind::Counter);
        // A fragment is written again when it is completed.
        let stays = id.is_none() && (first == Some(&winner.kind) || slot.is_fragment(winner.kind));
        let is_long_string = winner.kind == Kind::Text && slot.long_strings() > 0;
        let losers = kinds.into_iter().filter(|kind| *kind != winner.kind);
        let losers = Vec::from_iter(losers.map(|kind| (kind, slot.seen_of(kind))));
        match scalar {
            Some(scalar) => self.emit(&hops, slot.seen(), Action::Put(scalar)),
            None if stays => {
                losers.into_iter().try_for_each(|(kind, seen)| self.emit(&hops, seen, Action::Drop(kind)))
            }
            None if is_long_string => {
                let kind = winner.value.as_str().is_none().then_some(Kind::Whole);
                self.replace_as(&hops, &winner.value, kind)
            }
            None => self.renew(&hops, losers),
        }
    }

    /// Clears a place, and brings back all but the `losers` as an undo does. Elements and characters
    /// keep their places, so they are there once if two replicas do that.
    fn renew(&mut self, hops: &[Hop], losers: Vec<(Kind, Seen)>) -> Result<(), EditError> {
        let mut was = self.slot(hops).cloned().ok_or(EditError::NotFound)?;
        self.emit(hops, was.seen(), Action::Clear)?;
        was.register_mut().retain(|_| false);
        for (kind, seen) in losers {
            was.edit_parts(|parts| drop_kind(parts, kind, &seen));
        }
        // Each record gets the status that it had.
        let wakes = mem::replace(&mut self.wakes, false);
        let renewed = self.revive_parts(hops, &was).and_then(|()| self.keep_rivals(hops, &was));
        self.wakes = wakes;
        renewed
    }

    /// Writes the conflicts of scalars in a renewed value again, and marks its counters as copies
    /// (CRDT-34). Recursion is bounded by `MAX_DEPTH`.
    fn keep_rivals(&mut self, hops: &[Hop], was: &Slot) -> Result<(), EditError> {
        let actors = &self.document.state.actors;
        let mut rivals = was.written(actors);
        rivals.retain(|(dot, _)| !actors.id(dot.actor).is_default());
        if rivals.len() > 1 {
            // The last write is shown.
            for (_, written) in rivals.into_iter().rev() {
                self.emit(hops, Seen::default(), Action::Put(written.scalar.clone()))?;
            }
        }
        if was.parts().is_some_and(|parts| !parts.counter.is_empty()) {
            self.emit(hops, Seen::default(), Action::Increment(0))?;
            self.emit(hops, Seen::default(), Action::Increment(0))?;
        }
        let members = was.map().into_iter().flat_map(Map::live_children);
        let members = members.map(|(key, child)| (Hop::Key(key.into()), child));
        let elements = was.list().into_iter().flat_map(List::live_elements);
        let mut children = members.chain(elements.map(|(dot, child)| (Hop::Element(dot), child)));
        children.try_for_each(|(hop, child)| self.keep_rivals(&[hops, &[hop]].concat(), child))
    }
}
