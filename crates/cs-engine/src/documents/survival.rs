//! Keeps a whole record when one device edits it while another removes or replaces it (NODE-27).
//!
//! A CRDT keeps only the edited values of such a record. Half a record would surprise people and
//! break programs. So the author of the newest edit writes the rest again. The same holds for a whole
//! document.

use std::collections::{BTreeMap, BTreeSet};

use cs_crdt::{Actor, Document, EditError, Json, Path, Schema, Transaction, Value};
use cs_folder::RelPath;
use cs_identity::{NodeId, OpId};

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::documents::Documents;
use crate::documents::version::Version;
use crate::replica::Replica;

/// A place of which only edits are left, as its editors had it.
#[derive(Clone, Debug)]
pub(crate) struct Survivor {
    pub(crate) place: Path,
    value: Json,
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
    ) -> Result<Vec<Path>, Fault> {
        let Some(entry) = self.entry(path).filter(|entry| entry.was_forked) else { return Ok(Vec::new()) };
        if self.is_half_deleted(path) {
            return Ok(vec![Path::root()]);
        }
        if entry.heads.len() == 1 && entry.author.is_some_and(|author| replica.members.is_own(&author)) {
            return Ok(Vec::new());
        }
        let document = self.document(cx, replica, path)?;
        let mut places = document.remnants();
        places.retain(|place| has_edited(document, place, cx.me));
        Ok(places)
    }

    /// Whether one device has deleted a document that another has edited, and has not written again.
    pub(crate) fn is_half_deleted(&self, path: &RelPath) -> bool {
        self.entry(path).is_some_and(|entry| !entry.deletions.is_empty() && entry.edits().next().is_some())
    }

    /// Returns the whole values of remnants of `document`. Each is the merge of the last versions of
    /// its editors. Outer places come first, and stand for those inside them.
    pub(crate) fn survivors(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
        (document, places): (&Document, Vec<Path>),
    ) -> Result<Vec<Survivor>, Fault> {
        let changes = self.document_changes(cx, replica, path)?;
        let device = |author| replica.members.device_of(author);
        let last: BTreeMap<NodeId, OpId> = changes.iter().map(|it| (device(&it.author), it.id())).collect();
        let mut versions: BTreeMap<BTreeSet<OpId>, (Document, Vec<Path>)> = BTreeMap::new();
        let mut survivors: Vec<Survivor> = Vec::new();
        for place in places {
            if survivors.last().is_some_and(|outer| place.0.starts_with(&outer.place.0)) {
                continue;
            }
            let edits: BTreeSet<OpId> = match self.entry(path).filter(|_| place == Path::root()) {
                Some(entry) => entry.edits().collect(),
                None => {
                    last.iter().filter(|it| has_edited(document, &place, *it.0)).map(|it| *it.1).collect()
                }
            };
            let Some(newest) = changes.iter().rev().find(|change| edits.contains(&change.id())) else {
                continue;
            };
            if !versions.contains_key(&edits) {
                let version = Version { heads: edits.clone(), hidden: BTreeSet::new() };
                let then = self.document_at(cx, replica, path, &version)?;
                let remnants = then.remnants();
                versions.insert(edits.clone(), (then, remnants));
            }
            // An editor that has seen the removal has written the place again. Older nodes leave it
            // a remnant when they do that.
            let (then, remnants) = &versions[&edits];
            if let Some(value) = then.json(&place).filter(|_| !remnants.contains(&place)) {
                survivors.push(Survivor {
                    place,
                    value,
                    kinds: then.kinds(),
                    editor: device(&newest.author),
                });
            }
        }
        Ok(survivors)
    }
}

/// Whether an edit of a device is in the map or list at a place. A value that competes with it is not.
fn has_edited(document: &Document, place: &Path, device: NodeId) -> bool {
    let parts: Vec<Path> = match document.value(place) {
        Some(Value::Object(members)) => members.keys().map(|key| place.clone().key(key)).collect(),
        _ => (0..document.len(place)).map(|at| place.clone().index(at)).collect(),
    };
    let mut authors = parts.iter().flat_map(|part| document.authors(part).into_keys());
    authors.any(|author| author.is_of(Actor(*device.as_bytes())))
}
