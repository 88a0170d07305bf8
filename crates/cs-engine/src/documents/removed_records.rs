//! Finds the records of lists that one device edited while another removed or replaced them
//! (NODE-27).
//!
//! The document does not show such an edit (CRDT-17). It is a conflict, in which the side of the
//! editor still has the record. The document keeps only the edited values, so the whole record
//! comes from the editor's last version that had it. Edits that this version lacks are added: those of other
//! editors, and those of an old version that a program saved later.

use std::collections::{BTreeMap, BTreeSet};

use cs_crdt::wire::Change;
use cs_crdt::{Actor, Document, EditError, Mismatch, Path, Step, Transaction, Value};
use cs_identity::{NodeId, OpId};

use crate::documents::ancestry::{Ancestry, StoredEdit};

/// The most versions of one device from which records are read. Each takes a binary search through
/// the history. Older records are then only in the history.
const MAX_VERSIONS: usize = 16;

/// An edit in a removed record.
#[derive(Debug)]
pub(crate) struct HiddenEdit {
    /// The record. List elements are named by their IDs, so the path fits every version.
    pub(crate) path: Path,
    /// The JSON pointer to its list.
    pointer: String,
    authors: Vec<Actor>,
    /// The edited parts of the record.
    pub(super) value: Value,
}

/// A removed record, as the device that edited it last had it.
#[derive(Debug)]
pub(crate) struct Record {
    pub(super) path: Path,
    list: Path,
    /// The JSON pointer to its list.
    pointer: String,
    pub(super) index: usize,
    pub(super) value: Value,
    version: OpId,
}

/// Returns the edits in removed records. Takes time in proportion to the document.
pub(crate) fn hidden_edits(document: &Document) -> Vec<HiddenEdit> {
    let removed = document.quarantine().into_iter().filter(|found| found.why == Mismatch::Removed);
    let edits = removed.filter_map(|mut found| {
        let path = by_ids(document, &found.path)?;
        found.path.0.pop().filter(|last| matches!(last, Step::Node(_)))?;
        Some(HiddenEdit { path, pointer: found.path.to_string(), authors: found.authors, value: found.value })
    });
    edits.collect()
}

/// Names the list elements of a path by their IDs, so that it fits every version of the document.
pub(super) fn by_ids(document: &Document, path: &Path) -> Option<Path> {
    path.0.iter().try_fold(Path::root(), |mut path, step| {
        path.0.push(match step {
            Step::Index(index) => Step::Node(document.id_at(&path, *index)?),
            step => step.clone(),
        });
        Some(path)
    })
}

/// The history of a document with hidden edits.
pub(super) struct Removals<'a> {
    pub(super) edits: &'a [HiddenEdit],
    /// All changes in causal order, each with its device.
    pub(super) changes: &'a [(OpId, NodeId)],
    /// Rebuilds the document from some changes and their past.
    pub(super) document_at: &'a dyn Fn(BTreeSet<OpId>) -> Option<Document>,
}

impl Removals<'_> {
    /// Returns the removed records that the device of `author` edited, in an order in which they
    /// can be inserted: inner lists first.
    pub(super) fn records_of(&self, author: Actor) -> Vec<Record> {
        let is_of = |actor: &Actor, device: &NodeId| actor.is_of(Actor(*device.as_bytes()));
        let own: Vec<_> = self.changes.iter().filter(|(_, device)| is_of(&author, device)).collect();
        let Some((_, device)) = own.first() else { return Vec::new() };
        let is_own = |edit: &&HiddenEdit| edit.authors.iter().any(|actor| is_of(actor, device));
        let (mut sought, mut records): (Vec<_>, _) = (self.edits.iter().filter(is_own).collect(), Vec::new());
        for _ in 0..MAX_VERSIONS {
            let end = own.partition_point(|(id, _)| !sought.is_empty() && !self.hides([*id].into(), &sought));
            let Some((version, _)) = own[..end].last() else { break };
            let Some(document) = (self.document_at)([*version].into()) else { break };
            sought.retain(|edit| edit.record(&document, *version).map(|it| records.push(it)).is_none());
        }
        sort(&mut records);
        records
    }

    /// Returns a device that removed a record, and then the devices that edited one.
    pub(super) fn devices(&self) -> impl Iterator<Item = Actor> {
        let all: BTreeSet<Actor> = self.changes.iter().map(|(_, device)| Actor(*device.as_bytes())).collect();
        let authors = || self.edits.iter().flat_map(|edit| &edit.authors);
        let editors = all.into_iter().filter(move |device| authors().any(|author| author.is_of(*device)));
        self.remover().into_iter().chain(editors)
    }

    fn remover(&self) -> Option<Actor> {
        let edit = self.edits.first()?;
        let one = Removals { edits: &self.edits[..1], ..*self };
        let edited = one.records_of(*edit.authors.first()?).first()?.version;
        let at = self.changes.partition_point(|(last, _)| {
            let before = self.changes.iter().map(|(id, _)| *id).take_while(|id| id != last);
            !self.hides(before.chain([*last, edited]).collect(), &[edit])
        });
        self.changes.get(at).map(|(_, device)| Actor(*device.as_bytes()))
    }

    /// Whether a version has all these edits, and the removals of their records.
    fn hides(&self, heads: BTreeSet<OpId>, edits: &[&HiddenEdit]) -> bool {
        let hidden = (self.document_at)(heads).map(|document| hidden_edits(&document));
        let hidden: BTreeSet<Path> = hidden.into_iter().flatten().map(|edit| edit.path).collect();
        edits.iter().all(|edit| hidden.contains(&edit.path))
    }
}

/// Gives `records` all the edits that these devices have made in them, and adds the missing records.
/// `replica_at` rebuilds the document from some edits and what they had seen.
pub(super) fn add_edits<'a>(
    records: &mut Vec<Record>,
    hidden: impl IntoIterator<Item = &'a HiddenEdit>,
    all: &Ancestry,
    is_editor: impl Fn(NodeId) -> bool,
    replica_at: impl Fn(BTreeSet<OpId>) -> Option<Document>,
) {
    let mut pasts = BTreeMap::new();
    let mut last = (BTreeSet::new(), None);
    for edit in hidden {
        let made = all.0.iter().filter(|it| is_editor(it.device) && edit.is_made_by(it));
        let mut heads = BTreeSet::from_iter(made.map(|it| it.id));
        let at = records.iter().position(|record| record.path == edit.path);
        let known = at.map(|at| records[at].version);
        if known.is_some_and(|it| heads.is_subset(pasts.entry(it).or_insert_with(|| all.past([it])))) {
            continue;
        }
        let Some(version) = known.or_else(|| heads.first().copied()) else { continue };
        heads.insert(version);
        if last.0 != heads {
            last = (heads.clone(), replica_at(heads));
        }
        if let Some(record) = last.1.as_ref().and_then(|document| edit.record(document, version)) {
            at.into_iter().for_each(|at| drop(records.swap_remove(at)));
            records.push(record);
        }
    }
    sort(records);
}

/// Sorts records into an order in which they can be inserted: inner lists first.
fn sort(records: &mut [Record]) {
    records.sort_by_key(|record| (std::cmp::Reverse(record.list.0.len()), record.index));
}

impl HiddenEdit {
    fn is_made_by(&self, stored: &StoredEdit) -> bool {
        let Some(Step::Node(element)) = self.path.0.last() else { return false };
        let is_inside =
            |change: &Change| self.authors.contains(&change.author()) && change.edits_in(*element);
        stored.changes.iter().any(is_inside)
    }

    /// Returns the JSON pointer to its list, and then the ID of the record.
    pub(super) fn place(&self) -> String {
        format!("{}{}", self.pointer, Path(self.path.0.last().cloned().into_iter().collect()))
    }

    /// Returns the record, if this version of the document shows it.
    fn record(&self, document: &Document, version: OpId) -> Option<Record> {
        let mut list = self.path.clone();
        let element = list.0.pop();
        let index =
            (0..document.len(&list)).find(|at| document.id_at(&list, *at).map(Step::Node) == element)?;
        Some(Record {
            path: self.path.clone(),
            list,
            pointer: self.pointer.clone(),
            index,
            value: document.value(&self.path)?,
            version,
        })
    }
}

impl Record {
    /// Brings the record back. If another device does so too, it is there once.
    pub(super) fn restore(&self, tx: &mut Transaction<'_>) -> Result<(), EditError> {
        tx.reinsert(&self.path, self.index, &self.value)
    }

    /// Inserts `value` at the place of this record. Returns its index.
    pub(super) fn insert(&self, document: &mut serde_json::Value, value: serde_json::Value) -> Option<usize> {
        let list = document.pointer_mut(&self.pointer)?.as_array_mut()?;
        let index = self.index.min(list.len());
        list.insert(index, value);
        Some(index)
    }
}
