//! Undo after a restart: works out from the history what this replica's transactions did.

use alloc::{collections::BTreeMap, vec::Vec};

use crate::{
    actor::Dot,
    change::{Action, Change},
    document::Document,
    document::history::{Entry, Purpose},
    document::undo::{Done, Step, UndoStack},
    path::Hop,
    state::apply::{apply_edit, hops_of},
};

impl UndoStack {
    /// Adds a past transaction. An undo removes the transaction that it undid from the stack, and
    /// also the later ones, which had nothing left to undo.
    fn recall(&mut self, purpose: Purpose, done: Done) {
        let (of, from, to) = match purpose {
            Purpose::Edit => return self.note(done),
            Purpose::Undo(of) => (of, &mut self.undo, &mut self.redo),
            Purpose::Redo(of) => (of, &mut self.redo, &mut self.undo),
        };
        if let Some(at) = from.iter().rposition(|done| done.first == of) {
            from.truncate(at);
        }
        to.push_back(done);
    }
}

impl Document {
    /// Rebuilds the undo stack from this replica's transactions in the history. `None` if there are
    /// none.
    pub(crate) fn recall_undo(&self) -> Option<UndoStack> {
        let is_own = |entry: &Entry<'_>| entry.author.is_of(self.writer.name) && !entry.is_hidden;
        self.changes().find(is_own)?;
        let mut past = self.beginning()?;
        let mut stack = UndoStack::default();
        for entry in self.changes() {
            if is_own(&entry) {
                let steps = past.redo_own(entry.bytes, entry.purpose, &mut stack.renamed)?;
                stack.recall(entry.purpose, Done { first: entry.counters.0, steps });
            } else if entry.is_hidden {
                past.apply_hidden(entry.bytes).ok()?;
            } else {
                past.apply(entry.bytes).ok()?;
            }
        }
        Some(stack)
    }

    /// Applies this replica's next change to the past document, and returns what each edit did.
    fn redo_own(
        &mut self,
        bytes: &[u8],
        purpose: Purpose,
        renamed: &mut BTreeMap<Dot, Dot>,
    ) -> Option<Vec<Step>> {
        let mut change = Change::from_bytes(bytes).ok()?;
        let author = self.adopt(&mut change);
        let mut dot = Dot::new(author, change.first);
        let mut steps = Vec::with_capacity(change.edits.len());
        for edit in &change.edits {
            let hops = hops_of(&change.places, edit.place);
            let place: Vec<Hop> = hops.iter().map(|hop| (*hop).clone()).collect();
            Step::note(&mut steps, &place, edit, dot, self);
            let width = edit.action.width();
            // An undo inserts copies right after the last character that they stand for (CRDT-23).
            if let (Action::Splice { left: Some(last), .. }, Purpose::Undo(_) | Purpose::Redo(_)) =
                (&edit.action, purpose)
            {
                let first = last.counter.saturating_sub(width - 1);
                renamed.extend((0..width).map(|at| (Dot::new(last.actor, first + at), dot.plus(at))));
            }
            let (root, actors) = (&mut self.state.root, &self.state.actors);
            root.edit_at(&hops, &mut |slot| apply_edit(slot, edit, dot, change.unix_ms, actors, None));
            dot = dot.plus(width);
        }
        self.state.context.advance(author, change.counters().1);
        Some(steps)
    }
}
