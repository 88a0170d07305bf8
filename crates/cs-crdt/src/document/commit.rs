//! The end of a transaction: its edits become changes for other replicas, or leave no trace.

use alloc::vec::Vec;
use core::{mem, slice};

use crate::{
    actor::{Actor, Dot},
    change::{Action, Change, Draft},
    document::transaction::Transaction,
    fault::EditError,
    state::apply::hops_of,
    state::context::Seen,
    wire::MAX_CHANGE_BYTES,
};

impl Transaction<'_> {
    pub(crate) fn commit(&mut self) -> Result<Option<Vec<u8>>, EditError> {
        let Some(mut change) = self.take_change()? else { return Ok(None) };
        let mut bytes = change.to_bytes();
        if bytes.len() > MAX_CHANGE_BYTES {
            self.take_places_back(change);
            return Err(EditError::TooLarge);
        }
        self.record(slice::from_mut(&mut change), slice::from_mut(&mut bytes));
        self.draft = Draft::recycle(change);
        Ok(Some(bytes))
    }

    /// Commits the edits as changes of at most `bytes_max` bytes, to be applied in order.
    pub(crate) fn commit_in_parts(&mut self, bytes_max: usize) -> Result<Vec<Vec<u8>>, EditError> {
        let Some(mut change) = self.take_change()? else { return Ok(Vec::new()) };
        let mut parts = Vec::from([change.to_bytes()]);
        let fit = |parts: &[Vec<u8>]| parts.iter().all(|part| part.len() <= bytes_max);
        if fit(&parts) {
            self.record(slice::from_mut(&mut change), &mut parts);
            return Ok(parts);
        }
        let edits = mem::take(&mut change.edits);
        let mut changes = Change { edits, ..change.clone() }.split(bytes_max);
        parts = changes.iter().map(Change::to_bytes).collect();
        if !fit(&parts) {
            self.take_places_back(change);
            return Err(EditError::TooLarge);
        }
        self.record(&mut changes, &mut parts);
        Ok(parts)
    }

    /// Turns the draft into a change. `None` if it has no edits.
    fn take_change(&mut self) -> Result<Option<Change>, EditError> {
        if self.breaks_the_schema() {
            return Err(EditError::Schema);
        }
        if self.names_new_actor() {
            self.add_witness()?;
        }
        let draft = mem::take(&mut self.draft);
        Ok((!draft.edits.is_empty()).then(|| self.bundle(draft, self.first)))
    }

    /// Returns the places of a refused change to the draft, since the rollback needs them.
    fn take_places_back(&mut self, mut change: Change) {
        self.document.adopt(&mut change);
        self.draft.places.list = change.places;
    }

    /// Records committed changes, whose bytes are `parts`. A new actor gets its final name, in
    /// `changes` and in `parts`.
    fn record(&mut self, changes: &mut [Change], parts: &mut [Vec<u8>]) {
        if self.document.writer.is_shared() {
            let mut edits = changes.iter().flat_map(|change| &change.edits);
            let is_named = edits.any(|edit| matches!(edit.action, Action::Plant(_)));
            self.document.settle_author(self.me, parts, is_named);
            for (change, part) in changes.iter_mut().zip(parts) {
                change.set_author(self.document.writer.current);
                part.clear();
                change.encode(part);
            }
        }
        self.document.note_latest(self.me, self.first, self.unix_ms);
        self.document.told.clone_from(&self.document.state.context);
        if let Some(history) = &mut self.document.history {
            changes.iter().for_each(|change| history.note(change, false));
        }
    }

    fn breaks_the_schema(&self) -> bool {
        let Some(schema) = &self.document.schema else { return false };
        self.draft.edits.iter().any(|edit| {
            let hops = hops_of(&self.draft.places.list, edit.place);
            schema.breaks(&self.document.state.root, &hops, &edit.action, &self.document.state.actors)
        })
    }

    /// Reverses all edits. It must be called if an edit or the commit fails.
    pub(crate) fn roll_back(self) {
        let journal = self.journal.expect("a transaction without a journal cannot fail");
        journal.undo(&self.draft.places.list, &mut self.document.state.root, &self.document.state.actors);
        if let Some(watch) = &mut self.document.watch {
            watch.cut(self.watched);
        }
        self.document.state.context.retreat(self.me, self.first - 1);
    }

    /// The edits as a change with its own table of actors and places.
    pub(crate) fn bundle(&self, draft: Draft, first: u64) -> Change {
        let document = &*self.document;
        let first_told = document.writer.is_shared().then(|| document.told_by_successors());
        let told = first_told.as_ref().unwrap_or(&document.told);
        let news =
            document.state.context.iter().filter(|(actor, c)| *actor != self.me && *c > told.last(*actor));
        let deps: Seen = news.map(|(actor, counter)| Dot::new(actor, counter)).collect();
        let Draft { places, edits, actors } = draft;
        let mut change = Change { actors, first, unix_ms: self.unix_ms, deps, places: places.list, edits };
        let me = document.state.actors.id(self.me);
        change.actors.push(me);
        if document.state.actors.len() == 1 {
            return change;
        }
        let mut others: Vec<Actor> = Vec::new();
        change.visit_references(|dot| {
            others.extend((dot.actor != self.me).then(|| document.state.actors.id(dot.actor)));
        });
        others.sort_unstable();
        others.dedup();
        let mut table = Vec::new();
        table.resize(document.state.actors.len(), u32::MAX);
        change.actors.extend(others);
        for (index, actor) in change.actors.iter().enumerate() {
            if let Some(entry) =
                document.state.actors.find(actor).and_then(|local| table.get_mut(local as usize))
            {
                *entry = index as u32;
            }
        }
        change.translate(&table);
        change
    }
}
