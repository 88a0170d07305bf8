//! Keeps a whole record when one device edits it while another removes it (NODE-27).
//!
//! A CRDT keeps only the edited values of a record that another device removed at the same time.
//! Half a record would surprise people and break programs. So the author of the newest edit writes
//! the rest again. The same holds for a whole document.

use std::collections::BTreeSet;

use cs_crdt::{Path, Value};
use cs_identity::OpId;

use crate::context::Context;
use crate::space::version::Version;
use crate::space::{Fault, Space};
use cs_folder::RelPath;

impl Space {
    /// Writes again what was removed from a document while this device edited it.
    pub(crate) fn outlive_removals(&mut self, cx: &mut Context, path: &RelPath) -> Result<(), Fault> {
        let Some(entry) = self.documents.entry(path).filter(|entry| entry.heads.len() > 1) else {
            return Ok(());
        };
        let edits: BTreeSet<OpId> = entry.edits().collect();
        let places = if edits.len() < entry.heads.len() {
            vec![Path::root()]
        } else {
            self.document(cx, path)?.remnants()
        };
        if places.is_empty() {
            return Ok(());
        }
        if !self.may_sign(cx) {
            self.documents.note_changed(path);
            return Ok(());
        }
        let whole = self.whole_values(cx, path, &edits, places)?;
        self.edit(cx, path, "", |tx, _| {
            whole.into_iter().try_for_each(|(place, value)| tx.merge(place, &value))
        })?;
        Ok(())
    }

    /// Returns the places that this device must write again, each with its value. That value is the
    /// merge of those `edits` in which the place still exists.
    fn whole_values(
        &self,
        cx: &Context,
        path: &RelPath,
        edits: &BTreeSet<OpId>,
        places: Vec<Path>,
    ) -> Result<Vec<(Path, Value)>, Fault> {
        let at = |heads| self.document_at(cx, path, &Version { heads, hidden: BTreeSet::new() });
        let sides = edits.iter().map(|edit| Ok((*edit, at([*edit].into())?)));
        let sides = sides.collect::<Result<Vec<_>, Fault>>()?;
        let mut together = Vec::new();
        let mut whole: Vec<(Path, Value)> = Vec::new();
        for place in places {
            let having = sides.iter().filter(|(_, side)| side.kind(&place).is_some());
            let having: BTreeSet<OpId> = having.map(|(edit, _)| *edit).collect();
            let newest = having.iter().filter_map(|id| self.replica.stored_operation(cx, id));
            let newest = newest.max_by_key(|edit| (edit.clock, edit.id()));
            let is_inside = whole.last().is_some_and(|(outer, _)| place.0.starts_with(&outer.0));
            let was_removed = having.len() < edits.len() || place == Path::root();
            if is_inside
                || !was_removed
                || !newest.is_some_and(|edit| self.replica.members.is_own(&edit.author))
            {
                continue;
            }
            if !together.iter().any(|(heads, _)| *heads == having) {
                together.push((having.clone(), at(having.clone())?));
            }
            let value =
                together.iter().find(|(heads, _)| *heads == having).and_then(|(_, it)| it.value(&place));
            whole.extend(value.map(|value| (place, value)));
        }
        Ok(whole)
    }
}
