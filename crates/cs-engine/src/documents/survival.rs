//! Keeps a whole record when one device edits it while another removes it (NODE-27).
//!
//! A CRDT keeps only the edited values of a record that another device removed at the same time.
//! Half a record would surprise people and break programs. So the author of the newest edit writes
//! the rest again. The same holds for a whole document.

use std::collections::BTreeSet;

use cs_crdt::{Json, Path};
use cs_folder::RelPath;
use cs_identity::OpId;

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::documents::Documents;
use crate::documents::list::Entry;
use crate::documents::version::Version;
use crate::replica::Replica;

impl Documents {
    /// Returns the places of a document that one device may have removed while another edited them.
    pub(crate) fn remnants(
        &mut self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
    ) -> Result<Vec<Path>, Fault> {
        Ok(match self.entry(path).filter(|entry| entry.heads.len() > 1) {
            None => Vec::new(),
            Some(entry) if entry.edits().count() < entry.heads.len() => vec![Path::root()],
            Some(_) => self.document(cx, replica, path)?.remnants(),
        })
    }

    /// Returns the places that this device must write again, each with its value. That value is the
    /// merge of the newest edits in which the place still exists.
    pub(crate) fn whole_values(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,

        places: Vec<Path>,
    ) -> Result<Vec<(Path, Json)>, Fault> {
        let edits: BTreeSet<OpId> = self.entry(path).into_iter().flat_map(Entry::edits).collect();
        let at = |heads| self.document_at(cx, replica, path, &Version { heads, hidden: BTreeSet::new() });
        let sides = edits.iter().map(|edit| Ok((*edit, at([*edit].into())?)));
        let sides = sides.collect::<Result<Vec<_>, Fault>>()?;
        let mut together = Vec::new();
        let mut whole: Vec<(Path, Json)> = Vec::new();
        for place in places {
            let having = sides.iter().filter(|(_, side)| side.kind(&place).is_some());
            let having: BTreeSet<OpId> = having.map(|(edit, _)| *edit).collect();
            let newest = having.iter().filter_map(|id| replica.stored_operation(cx, id));
            let newest = newest.max_by_key(|edit| (edit.clock, edit.id()));
            let is_inside = whole.last().is_some_and(|(outer, _)| place.0.starts_with(&outer.0));
            let was_removed = having.len() < edits.len() || place == Path::root();
            if is_inside || !was_removed || !newest.is_some_and(|edit| replica.members.is_own(&edit.author)) {
                continue;
            }
            if !together.iter().any(|(heads, _)| *heads == having) {
                together.push((having.clone(), at(having.clone())?));
            }
            let value =
                together.iter().find(|(heads, _)| *heads == having).and_then(|(_, it)| it.json(&place));
            whole.extend(value.map(|value| (place, value)));
        }
        Ok(whole)
    }
}
