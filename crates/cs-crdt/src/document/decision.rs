//! Resolves a conflict in favour of one candidate (CRDT-35).
//!
//! A chosen container is not touched, so it merges with concurrent edits as before. The price is that
//! opposite decisions between two containers drop both. Their place is then a conflict again.

use alloc::vec::Vec;

use crate::{
    change::{Action, Change, Kind},
    document::Document,
    document::conflict::Candidate,
    document::transaction::Transaction,
    fault::EditError,
    path::{Hop, Path},
    state::apply::hops_of,
    state::context::Seen,
    state::slot::Slot,
};

impl Document {
    /// Returns the places that an applied change has left without a whole value, although it removed only some kinds there.
    /// Two opposite [decisions](Transaction::resolve) do that. Give each to [`Transaction::separate`].
    pub fn emptied_by(&self, change: &[u8]) -> Vec<Path> {
        let Some(change) = self.applied_change(change) else { return Vec::new() };
        let root = &self.state.root;
        let is_emptied = |hops: &Vec<Hop>| {
            let has_parent = hops.split_last().is_none_or(|(_, parent)| root.live_at(parent).is_some());
            has_parent && root.at(hops).is_none_or(Slot::is_emptied)
        };
        let drops = change.edits.iter().filter(|edit| matches!(edit.action, Action::Drop(_)));
        let places =
            drops.map(|edit| Vec::from_iter(hops_of(&change.places, edit.place).into_iter().cloned()));
        let mut paths = Vec::from_iter(places.filter(is_emptied).map(|hops| self.path_of(&hops)));
        paths.dedup();
        paths.retain(|path| self.resolve(path).is_ok());
        paths
    }
}

impl Change {
    /// Whether the change removes only some kinds from a place, as a [decision](Transaction::resolve) does.
    #[must_use]
    pub fn drops_kinds(&self) -> bool {
        self.edits.iter().any(|edit| matches!(edit.action, Action::Drop(_)))
    }
}

impl Transaction<'_> {
    /// Resolves the conflict at `path` in favour of one of its
    /// [`candidates`](crate::Conflict::candidates). The chosen one keeps its kind. The others are
    /// removed, as far as this replica has seen them. If another replica chooses another container at the
    /// same time, both are removed: [`Document::emptied_by`] finds that.
    ///
    /// # Errors
    /// [`EditError::NotFound`] if `winner` is not one of them.
    pub fn resolve(&mut self, path: impl Into<Path>, winner: &Candidate) -> Result<(), EditError> {
        let hops = self.document.resolve(&path.into())?;
        let slot = self.slot(&hops).ok_or(EditError::NotFound)?;
        let actors = &self.document.state.actors;
        if !slot.candidates(actors).contains(winner) {
            return Err(EditError::NotFound);
        }
        let dot = winner.id.and_then(|id| id.dot(actors));
        // A scalar or a long string is written again, so that it outlives an opposite decision.
        let scalar = slot.register().iter().find(|it| Some(it.0) == dot).map(|it| it.1.scalar.clone());
        if let Some(scalar) = scalar {
            return self.emit(&hops, slot.seen(), Action::Put(scalar));
        }
        if dot.is_some() {
            let kind = winner.value.as_str().is_none().then_some(Kind::Whole);
            return self.replace_as(&hops, &winner.value, kind);
        }
        let losers = slot.kinds().into_iter().flatten().filter(|kind| *kind != winner.kind);
        let losers = Vec::from_iter(losers.map(|kind| (kind, slot.seen_of(kind))));
        losers.into_iter().try_for_each(|(kind, seen)| self.emit(&hops, seen, Action::Drop(kind)))
    }

    /// Writes the whole values that opposite decisions have chosen for an empty place, as a conflict. If the `sides`
    /// have only one kind there, somebody has removed it.
    pub(super) fn reopen(&mut self, path: &Path, hops: &[Hop], sides: &[Document]) -> Result<(), EditError> {
        let mut kinds = sides.iter().filter_map(|side| side.kind(path));
        let first = kinds.next();
        if kinds.all(|kind| Some(kind) == first) {
            return Ok(());
        }
        let edited = self.slot(hops).map_or(Some(Vec::new()), |slot| self.values_behind(path, slot, sides));
        let Some(mut values) = edited else { return Ok(()) };
        let mut kinds = Vec::from_iter(values.iter().map(|(age, _)| sides.get(*age)?.kind(path)));
        for (age, side) in sides.iter().enumerate().rev() {
            if !kinds.contains(&side.kind(path)) {
                kinds.push(side.kind(path));
                values.extend(side.value(path).map(|value| (age, value)));
            }
        }
        self.write_rivals(hops, values)
    }

    /// Writes at a place, and keeps the scalars that its conflict hides. So an edit inside a whole value decides nothing.
    pub(super) fn keeping_rivals(
        &mut self,
        hops: &[Hop],
        write: impl FnOnce(&mut Self) -> Result<(), EditError>,
    ) -> Result<(), EditError> {
        let actors = &self.document.state.actors;
        let written = self.slot(hops).map(|slot| slot.written(actors)).unwrap_or_default();
        let shown = written.first().map(|(_, it)| &it.scalar);
        let hidden = written
            .iter()
            .filter(|(dot, it)| Some(&it.scalar) != shown && !actors.id(dot.actor).is_default());
        let rivals = Vec::from_iter(hidden.rev().map(|(_, it)| it.scalar.clone()));
        write(self)?;
        // The last write is shown.
        let wrote = self.slot(hops).and_then(|slot| slot.winner(&self.document.state.actors));
        let again = wrote.filter(|_| !rivals.is_empty()).map(|(_, it)| it.scalar.clone());
        rivals
            .into_iter()
            .chain(again)
            .try_for_each(|scalar| self.emit(hops, Seen::default(), Action::Put(scalar)))
    }
}

impl Slot {
    /// Whether at most fragments are here.
    pub(super) fn is_emptied(&self) -> bool {
        self.kinds().into_iter().flatten().all(|kind| self.is_fragment(kind))
    }
}
