//! Undo and redo of this replica's own edits, while the edits of others stay.
//!
//! An undo is an edit like any other. It reverses those effects of a transaction that are still
//! there. Removed characters come back as copies at their old positions, and name the characters
//! that they stand for (CRDT-23).

mod intact;
mod plain;
mod revive;
mod step;
mod turn;

use alloc::{
    boxed::Box,
    collections::{BTreeMap, VecDeque},
    vec::Vec,
};

use crate::{
    actor::Dot,
    change::{Action, Change, Draft},
    document::history::{Entry, Purpose},
    document::transaction::Transaction,
    document::{Document, Standing},
    fault::{ChangeFault, EditError},
    path::Hop,
    state::apply::{apply_edit, hops_of},
    state::slot::Slot,
    wire::MAX_COUNTER,
};
use step::Did;
pub(crate) use step::Step;
pub(crate) use turn::Removed;

/// Maximum number of transactions that can be undone. Older ones are forgotten.
pub const MAX_UNDO: usize = 1000;

/// Maximum number of items, and of authors in the document, for an undo that needs no rollback. Its
/// change then has less than half of the bytes that a change may have.
const SMALL_MAX: usize = 256;

/// The effects of this replica's transactions.
#[derive(Clone, Debug, Default)]
pub(crate) struct UndoStack {
    pub(crate) undo: VecDeque<Done>,
    pub(crate) redo: VecDeque<Done>,
    /// Maps removed characters to the copies that an undo inserted for them.
    pub(crate) renamed: BTreeMap<Dot, Dot>,
    /// An empty draft, with the memory that the last undo used.
    draft: Draft,
    /// See [`Document::keep_intact_undo`].
    is_intact: bool,
}

/// One transaction: the counter of its first dot, and what its edits did.
#[derive(Clone, Debug)]
pub(crate) struct Done {
    pub(crate) first: u64,
    pub(crate) steps: Vec<Step>,
}

impl UndoStack {
    pub(crate) fn clear(&mut self) {
        *self = Self { is_intact: self.is_intact, ..Self::default() };
    }

    pub(crate) fn note(&mut self, done: Done) {
        if !done.steps.is_empty() {
            self.redo.clear();
            self.undo.push_back(done);
            if self.undo.len() > MAX_UNDO {
                self.undo.pop_front();
            }
        }
    }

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
    /// From now on keeps what is needed to undo this replica's transactions. If the document keeps
    /// a history, the transactions in it can be undone as well. So undo also works after a restart,
    /// with [`load_with_history`](Self::load_with_history) or after a log was
    /// [replayed](Self::replay). This replays the history once.
    pub fn keep_undo(&mut self) {
        self.close_typing();
        if self.undo.is_none() {
            self.undo = Some(Box::new(self.recall_undo().unwrap_or_default()));
        }
    }

    /// How many transactions can be undone, and how many redone.
    pub fn undoable(&self) -> (usize, usize) {
        self.undo.as_ref().map_or((0, 0), |stack| (stack.undo.len(), stack.redo.len()))
    }

    /// Joins the last two transactions that can be undone, so that one [`undo`](Self::undo)
    /// reverses both. An editor calls this after each letter of a word except the first. Returns
    /// `false` if there are fewer than two. After a restart they are separate again.
    pub fn join_undo(&mut self) -> bool {
        let Some(stack) = &mut self.undo else { return false };
        match (stack.undo.pop_back(), stack.undo.back_mut()) {
            (Some(last), Some(before)) => {
                before.steps.extend(last.steps);
                true
            }
            (last, _) => {
                stack.undo.extend(last);
                false
            }
        }
    }

    /// Undoes the last transaction of this replica that is not undone yet. Edits of others stay.
    /// Returns the change for the other replicas. `None` if there is nothing to undo, or if others
    /// have already removed its effect. An undo is one change, so it brings back at most 4 MiB.
    ///
    /// # Errors
    /// See [`EditError`]; the document is then as it was.
    pub fn undo(&mut self, unix_ms: u64) -> Result<Option<Vec<u8>>, EditError> {
        self.turn_back(unix_ms, true)
    }

    /// Undoes the last undo. Nothing can be redone after another edit.
    ///
    /// # Errors
    /// See [`EditError`]; the document is then as it was.
    pub fn redo(&mut self, unix_ms: u64) -> Result<Option<Vec<u8>>, EditError> {
        self.turn_back(unix_ms, false)
    }

    fn turn_back(&mut self, unix_ms: u64, is_undo: bool) -> Result<Option<Vec<u8>>, EditError> {
        let Some(stack) = &mut self.undo else { return Ok(None) };
        let from = if is_undo { &mut stack.undo } else { &mut stack.redo };
        let Some(mut done) = from.pop_back() else { return Ok(None) };
        let (renamed, draft) = (core::mem::take(&mut stack.renamed), core::mem::take(&mut stack.draft));
        let mut transaction = Transaction::new(self, unix_ms);
        if transaction.cannot_fail(&done.steps) {
            transaction.journal = None;
        }
        (transaction.renamed, transaction.draft) = (renamed, draft);
        transaction.wakes = false;
        let first = transaction.first;
        let turned = transaction.turn_all(&mut done.steps);
        let mut renamed = core::mem::take(&mut transaction.renamed);
        let old_names = core::mem::take(&mut transaction.old_names);
        let steps = core::mem::take(&mut transaction.reverse);
        let change = turned.and_then(|()| transaction.commit());
        if change.is_ok() {
            if let Some(stack) = &mut transaction.document.undo {
                stack.draft = transaction.draft;
            }
        } else {
            transaction.roll_back();
            // The copies do not exist any more.
            for (dot, old) in old_names.into_iter().rev() {
                match old {
                    Some(old) => renamed.insert(dot, old),
                    None => renamed.remove(&dot),
                };
            }
        }
        if let (Some(history), Ok(Some(_))) = (&mut self.history, &change) {
            let purpose = if is_undo { Purpose::Undo(done.first) } else { Purpose::Redo(done.first) };
            history.note_purpose(purpose, 0);
        }
        let steps = self.by_values(steps);
        if let Some(stack) = &mut self.undo {
            stack.renamed = renamed;
            match (&change, is_undo) {
                (Ok(None), _) => {}
                (Ok(Some(_)), true) => stack.redo.push_back(Done { first, steps }),
                (Ok(Some(_)), false) => stack.undo.push_back(Done { first, steps }),
                (Err(_), true) => stack.undo.push_back(done),
                (Err(_), false) => stack.redo.push_back(done),
            }
        }
        change
    }

    /// Applies the changes of an edit that this device has made on an earlier version, so that [`undo`](Self::undo)
    /// reverses it. Without [`keep_undo`](Self::keep_undo), or with a history or an observer, it only applies them.
    ///
    /// # Errors
    /// As for [`apply`](Self::apply).
    pub fn apply_own(&mut self, changes: &[Vec<u8>]) -> Result<(), ChangeFault> {
        self.close_typing();
        let mut steps = Vec::new();
        for bytes in changes {
            let mut change = Change::from_bytes(bytes)?;
            let is_edit = matches!(self.standing(&change), Standing::Ready) && !change.author().is_seed();
            self.adopt(&mut change);
            if is_edit
                && self.remembers(&change)
                && self.history.is_none()
                && self.watch.is_none()
                && self.pending() == 0
            {
                steps.extend(self.redo_own(bytes, Purpose::Edit, &mut BTreeMap::new()).unwrap_or_default());
            } else {
                self.apply(bytes)?;
            }
        }
        self.note_undo(0, steps);
        Ok(())
    }

    /// Records a committed transaction of new edits.
    pub(crate) fn note_undo(&mut self, first: u64, steps: Vec<Step>) {
        let steps = self.by_values(steps);
        if let Some(stack) = &mut self.undo {
            stack.note(Done { first, steps });
        }
    }

    /// Rebuilds the undo stack from this replica's transactions in the history. `None` if there are
    /// none.
    fn recall_undo(&self) -> Option<UndoStack> {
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

impl Transaction<'_> {
    /// Whether no error can happen while these steps are reversed. That is so for a few items of
    /// one text or list, without a schema and without marks.
    fn cannot_fail(&self, steps: &[Step]) -> bool {
        let items = steps.iter().try_fold(0usize, |sum, step| {
            let items = match &step.did {
                Did::Inserted { count, .. } => usize::try_from(*count).ok()?,
                Did::Characters(slices) => slices.iter().map(|(_, text)| text.len()).sum(),
                Did::TookBack(_, text) => text.len(),
                _ => return None,
            };
            sum.checked_add(items)
        });
        items.is_some_and(|items| items <= SMALL_MAX)
            && steps.is_sorted_by(|a, b| a.hops == b.hops)
            && !steps.first().and_then(|step| self.slot(&step.hops)).is_some_and(Slot::has_marks)
            && self.document.state.actors.len() <= SMALL_MAX
            && self.document.schema.is_none()
            && self.next < MAX_COUNTER / 2
    }
}
