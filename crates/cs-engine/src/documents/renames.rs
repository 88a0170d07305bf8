//! Finds the edits that were made at the old path of a document while it was renamed (NODE-147).

use std::collections::BTreeSet;

use cs_crdt::wire::Change;
use cs_crdt::{Id, Json, Path, Value};
use cs_folder::{RESERVED, RelPath};
use cs_identity::OpId;

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::text::show;
use crate::documents::ancestry::{Ancestry, StoredEdit};
use crate::documents::version::Version;
use crate::documents::{Documents, Unsigned, whole, write};
use crate::replica::Replica;

/// The most renames that an edit follows.
const RENAMES: usize = 16;

/// The edits that a rename has not seen, and that are still at the old path.
pub(crate) enum Strays {
    None,
    /// Their devices will move them.
    OfOthers,
    /// This device must move them. `value` is the renamed document with them.
    Own {
        to: RelPath,
        value: Json,
        edits: Vec<Id>,
    },
}

/// The document that maps each former path to its new ones, and those to the [`hash`] of the value at the rename.
pub(crate) fn document() -> RelPath {
    RelPath::new(format!("{RESERVED}/renames")).expect("both names are valid")
}

pub(crate) fn hash(value: &Json) -> Value {
    blake3::hash(value.as_str().as_bytes()).to_hex()[..16].into()
}

impl Documents {
    /// Takes time in proportion to the history, if a document at this path was ever renamed.
    pub(crate) fn strays(
        &mut self,
        cx: &Context,
        replica: &Replica,
        from: &RelPath,
    ) -> Result<Strays, Fault> {
        let may_have = self.entry(from).is_some_and(|entry| entry.was_forked)
            && !self.unfinished.contains_key(from)
            && self.entry(&document()).is_some();
        if !may_have || self.document(cx, replica, &document())?.kind([&*show(from)]).is_none() {
            return Ok(Strays::None);
        }
        let renames = self.document(cx, replica, &document())?.to_json();
        let all = self.ancestry(cx, replica, from)?;
        let value_at = |heads| {
            let version = Version { heads, ..Version::default() };
            self.replica_at(cx, replica, from, &version).map(|document| whole(&document))
        };
        let mut found = Strays::None;
        for deletion in all.0.iter().filter(|edit| edit.deletes()) {
            let (mut strays, later) = split_at(&all, deletion);
            let is_own = |edit: &&&StoredEdit| edit.device == cx.me;
            let seen = all.past(later.iter().map(|edit| edit.id));
            let moved = all.past(later.iter().filter(is_own).map(|edit| edit.id));
            let has_own = strays.iter().filter(is_own).any(|edit| !moved.contains(&edit.id));
            if !has_own && strays.iter().all(|edit| seen.contains(&edit.id)) {
                continue;
            }
            let renamed = value_at(deletion.deps.iter().copied().collect())?;
            let Some(to) = self.new_path(&renames, from, &renamed) else { continue };
            if !has_own {
                found = Strays::OfOthers;
                continue;
            }
            // Without a new document, the edits of all devices must go, or a part of the old one would be shown.
            let is_reused = later.iter().any(|edit| !edit.deletes());
            strays.retain(|edit| !is_reused || edit.device == cx.me);
            let value = value_at(strays.iter().map(|edit| edit.id).collect())?;
            return Ok(Strays::Own { to, value, edits: last_dots(&strays, &later) });
        }
        Ok(found)
    }

    /// Writes a whole value concurrently with all edits of the document at a path, so that it is in conflict.
    pub(crate) fn dispute(
        &self,
        cx: &mut Context,
        replica: &Replica,
        path: &RelPath,
        value: &Json,
    ) -> Result<Unsigned, Fault> {
        // The value must not look like an edit of an earlier document there.
        let deletion = self.ancestry(cx, replica, path)?.0.into_iter().rfind(StoredEdit::deletes);
        let version =
            Version { heads: deletion.map(|edit| edit.id).into_iter().collect(), ..Version::default() };
        let mut document = self.replica_at(cx, replica, path, &version)?;
        let changes = write(&mut document, cx.edit_ms(), |tx| tx.dispute(&Path::root(), &value.to_value()?))?;
        Ok(Unsigned::of(changes, version.heads))
    }

    /// Returns where the document is now that left `from` with this value, unless it is back.
    fn new_path(&self, renames: &Value, from: &RelPath, value: &Json) -> Option<RelPath> {
        let names_after = |path: &RelPath| match renames.member(&show(path)) {
            Some(Value::Object(all)) => {
                all.iter().filter_map(|(to, hash)| Some((RelPath::new(to.as_str()).ok()?, hash))).collect()
            }
            _ => Vec::new(),
        };
        let value = hash(value);
        let first = names_after(from).into_iter().find(|(_, stated)| **stated == value);
        let names = std::iter::successors(first, |(path, _)| names_after(path).pop()).take(RENAMES);
        names.map(|(path, _)| path).find(|path| self.entry(path).is_some()).filter(|path| path != from)
    }
}

/// Splits the edits that a deletion has not seen: those of the old document, and those from a deletion on.
fn split_at<'a>(all: &'a Ancestry, deletion: &StoredEdit) -> (Vec<&'a StoredEdit>, Vec<&'a StoredEdit>) {
    let before = all.past(deletion.deps.iter().copied());
    let unseen = || all.0.iter().filter(|edit| !before.contains(&edit.id));
    let mut later = BTreeSet::<OpId>::new();
    for edit in unseen() {
        if edit.deletes() || edit.deps.iter().any(|dep| later.contains(dep)) {
            later.insert(edit.id);
        }
    }
    unseen().filter(|edit| !edit.changes.is_empty()).partition(|edit| !later.contains(&edit.id))
}

/// Returns the last dot of each change, except of the seeds that the next document has too.
fn last_dots(strays: &[&StoredEdit], later: &[&StoredEdit]) -> Vec<Id> {
    let authors = later.iter().flat_map(|edit| &edit.changes).map(Change::author);
    let shared = BTreeSet::from_iter(authors.filter(|author| author.is_seed()));
    let changes = strays.iter().flat_map(|edit| &edit.changes).filter(|it| !shared.contains(&it.author()));
    changes.map(|change| Id { actor: change.author(), counter: change.counters().1 }).collect()
}
