//! Undo and redo of this replica's own edits, while the edits of others stay.
//!
//! An undo is an edit like any other. It reverses those effects of a transaction that are still
//! there. Removed characters come back as copies at their old positions, and name the characters
//! that they stand for (CRDT-23).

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
    actor::Dot, change::Draft, document::Document, document::history::Purpose,
    document::transaction::Transaction, fault::EditError, state::slot::Slot, wire::MAX_COUNTER,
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
}

/// One transaction: the counter of its first dot, and what its edits did.
#[derive(Clone, Debug)]
pub(crate) struct Done {
    pub(crate) first: u64,
    pub(crate) steps: Vec<Step>,
}

impl UndoStack {
    pub(crate) fn note(&mut self, done: Done) {
        if !done.steps.is_empty() {
            self.redo.clear();
            self.undo.push_back(done);
            if self.undo.len() > MAX_UNDO {
                self.undo.pop_front();
            }
        }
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

    /// Records a committed transaction of new edits.
    pub(crate) fn note_undo(&mut self, first: u64, steps: Vec<Step>) {
        if let Some(stack) = &mut self.undo {
            stack.note(Done { first, steps });
        }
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
