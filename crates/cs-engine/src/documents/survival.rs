//! Keeps a whole record, text or counter when one device edits it while another removes or replaces it (NODE-27).
//!
//! A CRDT keeps only the edited values of such a record. Half a record would surprise people and
//! break programs. So the author of the newest edit writes the rest again. The same holds for a whole
//! document.

use std::collections::{BTreeMap, BTreeSet};

use cs_crdt::{Actor, Document, EditError, Json, Path, Schema, Transaction};
use cs_folder::RelPath;
use cs_identity::{NodeId, OpId};

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::documents::Documents;
use crate::documents::version::Version;
use crate::replica::Replica;
use crate::replica::typed::Typed;

/// A place of which only edits are left, with their authors.
type Fragment = (Path, Vec<Actor>);

/// A place of which only edits are left, as its editors had it.
#[derive(Clone, Debug)]
pub(crate) struct Survivor {
    pub(crate) place: Path,
    pub(crate) value: Json,
    kinds: Schema,
    /// The device that made the newest edit.
    pub(crate) editor: NodeId,
}

impl Survivor {
    /// Writes what the removal took, unless the place is gone.
    pub(crate) fn complete(&self, tx: &mut Transaction<'_>) -> Result<(), EditError> {
        match self.place == Path::root() {
            true => tx.follow(&self.kinds).merge_from(Path::root(), &self.value),
            false if tx.value(&self.place).is_none() => Ok(()),
            false => tx.follow(&self.kinds).complete(&self.place, &self.value),
        }
    }
}

impl Documents {
    /// Returns the places of a document that this device may have to write again.
    pub(crate) fn own_remnants(
        &mut self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
    ) -> Result<Vec<Fragment>, Fault> {
        let Some(entry) = self.entry(path).filter(|entry| entry.was_forked) else { return Ok(Vec::new()) };
        if self.is_half_deleted(path) {
            return Ok(vec![(Path::root(), Vec::new())]);
        }
        if entry.heads.len() == 1 && entry.author.is_some_and(|author| replica.members.is_own(&author)) {
            return Ok(Vec::new());
        }
        let mut places = self.document(cx, replica, path)?.fragments();
        places.retain(|(_, editors)| is_among(editors, cx.me));
        Ok(places)
    }

    /// Returns the kinds that the values of a deleted document had. `None` if all were plain.
    pub(crate) fn former_kinds(&self, cx: &Context, replica: &Replica, path: &RelPath) -> Option<Typed> {
        let deletions = &self.entry_ever(path).filter(|entry| entry.is_gone())?.deletions;
        let changes = self.document_changes(cx, replica, path).ok()?;
        let last = changes.iter().rev().map(|change| change.id()).find(|id| !deletions.contains(id))?;
        let version = Version { heads: [last].into(), hidden: BTreeSet::new() };
        let kinds = self.document_at(cx, replica, path, &version).ok()?.kinds();
        (!kinds.rules.is_empty()).then(|| Typed::new(&kinds))
    }

    /// Whether one device has deleted a document that another has edited, and has not written again.
    pub(crate) fn is_half_deleted(&self, path: &RelPath) -> bool {
        self.entry(path).is_some_and(|entry| !entry.deletions.is_empty() && entry.edits().next().is_some())
    }

    /// Returns the whole values of fragments. Each is the merge of the last versions of
    /// its editors. Outer places come first, and stand for those inside them.
    pub(crate) fn survivors(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
        places: Vec<Fragment>,
    ) -> Result<Vec<Survivor>, Fault> {
        let changes = self.document_changes(cx, replica, path)?;
        let device = |author| replica.members.device_of(author);
        let last: BTreeMap<NodeId, OpId> = changes.iter().map(|it| (device(&it.author), it.id())).collect();
        let mut versions: BTreeMap<BTreeSet<OpId>, (Document, Vec<Path>)> = BTreeMap::new();
        let mut survivors: Vec<Survivor> = Vec::new();
        for (place, editors) in places {
            if survivors.last().is_some_and(|outer| place.0.starts_with(&outer.place.0)) {
                continue;
            }
            let edits: BTreeSet<OpId> = match self.entry(path).filter(|_| place == Path::root()) {
                Some(entry) => entry.edits().collect(),
                None => last.iter().filter(|it| is_among(&editors, *it.0)).map(|it| *it.1).collect(),
            };
            let Some(newest) = changes.iter().rev().find(|change| edits.contains(&change.id())) else {
                continue;
            };
            if !versions.contains_key(&edits) {
                let version = Version { heads: edits.clone(), hidden: BTreeSet::new() };
                let then = match place == Path::root() {
                    // The editor's own device may have deleted the document.
                    true => self.replica_at(cx, replica, path, &version)?,
                    false => self.document_at(cx, replica, path, &version)?,
                };
                let remnants = then.fragments().into_iter().map(|(place, _)| place).collect();
                versions.insert(edits.clone(), (then, remnants));
            }
            let (then, remnants) = &versions[&edits];
            let editor = device(&newest.author);
            let survivor = |version: &Document| {
                Some(Survivor {
                    place: place.clone(),
                    value: version.json(&place)?,
                    kinds: version.kinds(),
                    editor,
                })
            };
            if !remnants.contains(&place) {
                survivors.extend(survivor(then));
                continue;
            }
            // An editor has seen the removal. It may have saved an edit of an older version afterwards. Or it is an
            // older node that has written the place again, which leaves it a remnant in that version too.
            let mut dots = then.authors(&place);
            dots.retain(|actor, _| editors.contains(actor));
            let heads = self.ancestry(cx, replica, path)?.edits_with(&dots);
            let edited = self.replica_at(cx, replica, path, &Version { heads, ..Version::default() })?;
            if edited.fragments().iter().all(|(remnant, _)| *remnant != place) {
                survivors.extend(survivor(&edited));
            }
        }
        Ok(survivors)
    }
}

fn is_among(editors: &[Actor], device: NodeId) -> bool {
    editors.iter().any(|editor| editor.is_of(Actor(*device.as_bytes())))
}
