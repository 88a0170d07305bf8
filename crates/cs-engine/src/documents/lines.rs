//! Merges concurrent edits of different lines of one string, as in a text file (NODE-27).
//!
//! Each device that may write does so when it sees the conflict. They all write the same string, and
//! equal strings are not a conflict.

use std::collections::BTreeSet;

use cs_crdt::{Actor, Conflict, Document, Id, Kind, Path, three_way};
use cs_folder::RelPath;
use cs_identity::{OpId, Signed};
use cs_store::Operation;

use crate::base::changes::Span;
use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::documents::Documents;
use crate::documents::history::past;
use crate::documents::removed_records::by_ids;
use crate::documents::version::Version;
use crate::replica::Replica;

/// The common version may have a conflict in the string itself, which is then merged first. This
/// bounds the depth.
const MAX_LEVELS: usize = 3;
/// The most strings that are merged at once, since each needs an earlier version of the document.
const MAX_STRINGS: usize = 64;

impl Documents {
    /// Returns the merged strings of a document that is in conflict. Tries each conflict once.
    pub(crate) fn merged_strings(
        &mut self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
    ) -> Result<Vec<(Path, String)>, Fault> {
        let mut conflicts = self.document(cx, replica, path)?.conflicts();
        // Equal long strings are a conflict (CRDT-27), so only the author of the latest merges them.
        let is_own = |actor: Actor| actor.is_of(Actor(*cx.me.as_bytes()));
        let is_long = |it: &Conflict| it.candidates.iter().any(|side| side.kind == Kind::Text);
        conflicts.retain(|it| has_lines(it) && (!is_long(it) || it.candidates[0].actor.is_some_and(is_own)));
        let tried = self.unmergeable.remove(path).unwrap_or_default();
        let (old, new): (Vec<_>, Vec<_>) = conflicts.iter().partition(|it| tried.contains(&writes(it)));
        let mut failed: BTreeSet<Vec<Id>> = old.into_iter().map(writes).collect();
        let mut strings = Vec::new();
        if !new.is_empty() {
            let document = self.document(cx, replica, path)?;
            let places: Vec<_> = new.iter().map(|it| by_ids(document, &it.path)).collect();
            let changes = self.document_changes(cx, replica, path)?;
            let span = |change: &Signed<Operation>| Some((replica.open_body(change)?.span()?, change.id()));
            let at =
                |heads| self.document_at(cx, replica, path, &Version { heads, ..Version::default() }).ok();
            let history =
                History { spans: changes.iter().filter_map(span).collect(), changes: &changes, at: &at };
            for (conflict, place) in new.into_iter().zip(places).take(MAX_STRINGS) {
                match place.and_then(|place| Some((history.merge(conflict, &place, MAX_LEVELS)?, place))) {
                    Some((string, place)) => strings.push((place, string)),
                    None => _ = failed.insert(writes(conflict)),
                }
            }
        }
        self.unmergeable.extend((!failed.is_empty()).then(|| (path.clone(), failed)));
        Ok(strings)
    }
}

/// Whether all sides are strings that were written as a whole, and have several lines.
fn has_lines(conflict: &Conflict) -> bool {
    conflict
        .candidates
        .iter()
        .all(|side| side.id.is_some() && side.value.as_str().is_some_and(|it| it.contains('\n')))
}

fn writes(conflict: &Conflict) -> Vec<Id> {
    conflict.candidates.iter().filter_map(|side| side.id).collect()
}

/// The changes of one document.
struct History<'a> {
    changes: &'a [Signed<Operation>],
    spans: Vec<(Span, OpId)>,
    /// Rebuilds the document from some changes and their past.
    at: &'a dyn Fn(BTreeSet<OpId>) -> Option<Document>,
}

impl History<'_> {
    fn merge(&self, conflict: &Conflict, place: &Path, levels: usize) -> Option<String> {
        let past_of = |write: Id| {
            let (_, change) = self.spans.iter().find(|(span, _)| span.has(write))?;
            Some(past(self.changes, [*change].into()))
        };
        let pasts: Vec<_> = writes(conflict).into_iter().map(past_of).collect::<Option<_>>()?;
        let common = (self.at)(pasts.into_iter().reduce(|a, b| &a & &b)?)?;
        let is_here = |it: &Conflict| has_lines(it) && by_ids(&common, &it.path).as_ref() == Some(place);
        let base = match common.conflicts().into_iter().find(is_here) {
            Some(earlier) => self.merge(&earlier, place, levels.checked_sub(1)?)?,
            None => common.value(place)?.as_str()?.to_owned(),
        };
        let mut sides = conflict.candidates.iter().filter_map(|side| side.value.as_str());
        let first = sides.next()?.as_bytes().to_vec();
        let merge =
            |all: Vec<u8>, side: &str| three_way::text(base.as_bytes(), &all, side.as_bytes()).ok()?.bytes();
        String::from_utf8(sides.try_fold(first, merge)?).ok()
    }
}
