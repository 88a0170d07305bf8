//! JSON documents. Each is a CRDT (cs-crdt), and each change of it is an operation.
//!
//! [`Documents`] lists all documents of a space, and keeps the last 64 open in memory. Any other
//! document is rebuilt when it is needed: from its snapshot, if it has one, and from its changes.
//!
//! A document that stays open forgets its removed list elements ([`Document::trim`]). If a late
//! change needs them, the document is closed and read again from the store. So no edit is lost.
//!
//! An edit is made on the open document, which returns the change to sign. If this device may not
//! sign yet, the new value and the old one become a draft.

mod first_changes;
pub(crate) mod list;
mod open;
pub(crate) mod sides;
mod snapshots;
mod survival;
pub(crate) mod version;

use std::collections::{BTreeMap, BTreeSet};

use cs_crdt::{Document, EditError, Path, Transaction, Value};
use cs_identity::control::DocumentId;
use cs_identity::{NodeId, OpId, Signed};
use cs_store::{MAX_SEALED, Operation};

use crate::context::Context;
use crate::documents::first_changes::FirstChanges;
use crate::documents::list::{DocumentList, Entry};
use crate::documents::open::Open;
use crate::documents::snapshots::History;
use crate::documents::version::Version;
use crate::fault::Fault;
use crate::files::tree::resolve;
use crate::replica::body::{KIND_JSON, Span, deletes};
use crate::replica::drafts::Edit;
use crate::replica::keys::document_id;
use crate::replica::{Body, Replica};
use cs_folder::RelPath;

/// The most bytes of a change, so that an operation can hold it with the longest path. A larger
/// edit becomes several changes.
const MAX_CHANGE: usize = MAX_SEALED - (8 << 10);

/// Marks a change whose edit continues in another change (NODE-27). The mark is this value in the
/// counter of the hybrid clock. Older nodes refuse any new field in an operation, but accept this
/// value as an ordinary time.
pub(crate) const GOES_ON: u64 = 0xffff;

/// An older node can reach that counter by chance. So the mark is recognised only on changes of at
/// least this many bytes.
const LEAST_PART: usize = 1 << 10;

/// The most documents that are kept open. At this limit, the document that was opened first is
/// closed.
const MAX_OPEN: usize = 64;

/// The documents of a space.
#[derive(Debug, Default)]
pub(crate) struct Documents {
    pub(crate) list: DocumentList,
    /// Maps each change that does not count to the last changes before it that do.
    transparent: BTreeMap<OpId, Vec<OpId>>,
    /// For each document, all changes that are stored and do not count now.
    hidden: BTreeMap<DocumentId, BTreeSet<OpId>>,
    open: Vec<(RelPath, Box<Open>)>,
    firsts: FirstChanges,
    /// Documents that may have changed since [`Documents::take_changed`].
    changed: BTreeSet<RelPath>,
    /// Documents with places for which two devices have chosen different values.
    pub(crate) in_conflict: BTreeSet<RelPath>,
    /// Documents with an edit that has arrived only in part, each with the last changes that have
    /// arrived.
    pub(crate) unfinished: BTreeMap<RelPath, BTreeSet<OpId>>,
}

impl Documents {
    /// Takes a change. Everything that it names must be here already.
    pub(crate) fn add(&mut self, path: &RelPath, operation: &Signed<Operation>, change: &[u8]) {
        let superseded = resolve(&self.transparent, &operation.deps);
        self.list.edit(path, |entry| {
            let entry = entry.get_or_insert_default();
            self.firsts.replace(path, entry.heads.is_empty().then_some(change));
            entry.heads.retain(|h| !superseded.contains(h));
            // Nearly all documents have one head. `push` alone would make room for four.
            entry.heads.reserve_exact(1);
            entry.heads.push(operation.id());
            entry.deletions.retain(|h| !superseded.contains(h));
            entry.deletions.extend(deletes(change).then(|| operation.id()));
            entry.was_forked |= entry.heads.len() > 1;
            if operation.clock > entry.clock {
                (entry.clock, entry.author) = (operation.clock, Some(operation.author));
            }
        });
        let mut parts = self.unfinished.remove(path).unwrap_or_default();
        parts.retain(|part| !superseded.contains(part));
        parts.extend(
            (operation.clock & GOES_ON == GOES_ON && change.len() >= LEAST_PART).then(|| operation.id()),
        );
        self.unfinished.extend((!parts.is_empty()).then(|| (path.clone(), parts)));
        self.changed.insert(path.clone());
        let Some(at) = self.open.iter().rposition(|(p, _)| p == path) else { return };
        if !self.open[at].1.apply(change) {
            // The document is read again from the store, which leaves out changes that do not
            // apply.
            self.open.remove(at);
        }
    }

    /// Notes an operation that does not count. Only a new statement can change that.
    pub(crate) fn pass_over(&mut self, operation: &Signed<Operation>) {
        let behind = resolve(&self.transparent, &operation.deps);
        self.transparent.insert(operation.id(), behind);
        self.leave_out(operation);
    }

    /// Notes an operation that does not count yet.
    pub(crate) fn leave_out(&mut self, operation: &Signed<Operation>) {
        self.hidden.entry(operation.document).or_default().insert(operation.id());
        // Any document may hold this change, so all of them are read again without it.
        self.open.clear();
    }

    /// Shows an edit of this device that is not signed yet.
    pub(crate) fn show_draft(&mut self, path: &RelPath, me: NodeId, clock: u64, is_gone: bool) {
        self.list.edit(path, |entry| {
            let entry = entry.get_or_insert_default();
            (entry.clock, entry.author) = (entry.clock.max(clock), Some(me));
            entry.is_draft_gone = Some(is_gone);
        });
        self.close(path);
        self.changed.insert(path.clone());
    }

    /// Hides the draft of a document, before the draft is signed or dropped.
    pub(crate) fn hide_draft(&mut self, path: &RelPath) {
        if self.list.get(path).is_none() {
            return;
        }
        self.list.edit(path, |entry| match entry {
            Some(entry) if !entry.heads.is_empty() => entry.is_draft_gone = None,
            _ => *entry = None,
        });
        self.close(path);
        self.changed.insert(path.clone());
    }

    /// Returns the changes of a document that count, if they are all in memory.
    fn in_memory(&self, path: &RelPath) -> Option<Vec<&[u8]>> {
        match self.list.get(path).filter(|entry| !entry.heads.is_empty()) {
            Some(_) => self.firsts.get(path).map(|first| vec![first]),
            None => Some(Vec::new()),
        }
    }

    /// Frees the memory for the first change of a document.
    pub(crate) fn forget_first(&mut self, path: &RelPath) {
        self.firsts.replace(path, None);
    }

    pub(crate) fn close(&mut self, path: &RelPath) {
        self.open.retain(|(open, _)| open != path);
    }

    /// Returns a document unless it is deleted.
    pub(crate) fn entry(&self, path: &RelPath) -> Option<&Entry> {
        self.entry_ever(path).filter(|entry| !entry.is_gone())
    }

    /// Returns a document even if it is deleted.
    pub(crate) fn entry_ever(&self, path: &RelPath) -> Option<&Entry> {
        self.list.get(path)
    }

    /// Returns the documents at and below a path, also deleted ones.
    pub(crate) fn within<'a>(&'a self, path: &'a RelPath) -> impl Iterator<Item = (&'a RelPath, &'a Entry)> {
        self.list.within(path)
    }

    /// Notes that a document may have changed.
    pub(crate) fn note_changed(&mut self, path: &RelPath) {
        self.changed.insert(path.clone());
    }

    /// Returns the documents that may have changed since the last call.
    pub(crate) fn take_changed(&mut self) -> BTreeSet<RelPath> {
        std::mem::take(&mut self.changed)
    }
}

impl Documents {
    /// Returns the document at a path, and opens it if necessary. If there is none, it is empty.
    pub(crate) fn document(
        &mut self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
    ) -> Result<&mut Document, Fault> {
        let at = match self.open.iter().rposition(|(p, _)| p == path) {
            Some(at) => at,
            None => {
                let (document, changes) = self.read_document(cx, replica, path)?;
                if self.open.len() >= MAX_OPEN {
                    self.open.remove(0);
                }
                self.open.push((path.clone(), Box::new(Open::new(document, changes))));
                self.open.len() - 1
            }
        };
        Ok(&mut self.open[at].1.document)
    }

    /// Trims the open documents that have had many changes, and stores their snapshots. No edit may
    /// be under way, since its document is ahead of the store.
    pub(crate) fn trim_documents(&mut self, cx: &mut Context, replica: &Replica) {
        let mut all = std::mem::take(&mut self.open);
        for (path, open) in all.iter_mut().filter(|(_, open)| open.is_due()) {
            let is_signed = replica.drafts.of(path).is_empty() && self.counts_fully(replica, path);
            open.trim(
                |document| if is_signed { self.store_snapshot(cx, replica, path, document) } else { 0 },
            );
        }
        self.open = all;
    }

    /// Rebuilds a document as it was after the change `last`.
    pub(crate) fn document_until(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
        last: OpId,
    ) -> Result<Document, Fault> {
        let (mut document, hidden) = (blank(cx), self.hidden_changes(replica, path)?);
        for operation in self.each_change(cx, replica, path)? {
            replay(replica, &hidden, &mut document, &operation);
            if operation.id() == last {
                break;
            }
        }
        Ok(document)
    }

    /// Rebuilds a document from its stored changes. Also returns how many of them were applied.
    fn read_signed(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
    ) -> Result<(Document, usize), Fault> {
        let (mut document, hidden) = (blank(cx), self.hidden_changes(replica, path)?);
        if let Some(changes) = self.in_memory(path).filter(|_| hidden.is_empty()) {
            changes.iter().for_each(|change| _ = document.apply(change));
            return Ok((document, changes.len()));
        }
        if let Some(resumed) = self.resume(cx, replica, path) {
            return Ok(resumed);
        }
        let mut count = 0;
        for operation in self.each_change(cx, replica, path)? {
            replay(replica, &hidden, &mut document, &operation);
            count += 1;
        }
        Ok((document, count))
    }

    /// Rebuilds a document with its drafts. Also returns how many stored changes were applied.
    pub(crate) fn read_document(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
    ) -> Result<(Document, usize), Fault> {
        let (mut document, changes) = self.read_signed(cx, replica, path)?;
        for (_, draft) in replica.drafts.of(path) {
            // The draft is visible only on this device. The change for others is made when it is
            // signed.
            let shown = match &draft.edit {
                Edit::Document { base, value: Some(value), .. } => {
                    let merged = merged(base, &document.to_json(), value);
                    merged.and_then(|value| {
                        write(&mut document, cx.unix_ms(), |tx| tx.merge(Path::root(), &value))
                    })
                }
                Edit::Document { value: None, .. } => {
                    write(&mut document, cx.unix_ms(), |tx| tx.remove(Path::root()))
                }
                Edit::File(_) => continue,
            };
            shown.map_err(|_| Fault::TooLarge)?;
        }
        Ok((document, changes))
    }

    /// Returns all changes of a document, each after those that it names. Changes that are dated
    /// too far ahead are left out. Otherwise a new change could depend on them and yet have an
    /// earlier time.
    pub(crate) fn document_changes(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
    ) -> Result<Vec<Signed<Operation>>, Fault> {
        Ok(self.each_change(cx, replica, path)?.collect())
    }

    /// Does the same as [`Self::document_changes`], but reads one change at a time.
    fn each_change<'a>(
        &'a self,
        cx: &'a Context,
        replica: &'a Replica,
        path: &RelPath,
    ) -> Result<impl Iterator<Item = Signed<Operation>> + use<'a>, Fault> {
        let blind = replica.keys.blind(path).ok_or(Fault::NoKey)?.map_err(|_| Fault::TooLarge)?;
        let changes = cx.store.each_of_document(&replica.id, document_id(KIND_JSON, &blind));
        Ok(changes.filter(|change| !replica.early.contains(&change.id())))
    }

    /// Returns the changes of a document that do not count now.
    pub(crate) fn hidden_changes(&self, replica: &Replica, path: &RelPath) -> Result<BTreeSet<OpId>, Fault> {
        if self.hidden.is_empty() {
            return Ok(BTreeSet::new());
        }
        let blind = replica.keys.blind(path).ok_or(Fault::NoKey)?.map_err(|_| Fault::TooLarge)?;
        Ok(self.hidden.get(&document_id(KIND_JSON, &blind)).cloned().unwrap_or_default())
    }

    /// Returns the present version of a document, also of a deleted one.
    pub(crate) fn version_now(&self, replica: &Replica, path: &RelPath) -> Version {
        let heads = self.entry_ever(path).map(|entry| entry.heads.iter().copied().collect());
        let hidden = self.hidden_changes(replica, path);
        Version { heads: heads.unwrap_or_default(), hidden: hidden.unwrap_or_default() }
    }

    /// Whether `name` names the present version of a document, and no draft has changed the
    /// document since.
    pub(crate) fn is_at_version(&self, replica: &Replica, path: &RelPath, name: &str) -> bool {
        self.entry(path).is_some()
            && replica.drafts.of(path).is_empty()
            && self.version_now(replica, path).to_string() == name
    }

    /// Returns the version of a document with this name. See [`Version::read`].
    pub(crate) fn document_version(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
        name: &str,
    ) -> Option<Version> {
        let changes: Vec<OpId> =
            self.document_changes(cx, replica, path).ok()?.iter().map(|change| change.id()).collect();
        Version::read(name, &changes)
    }

    /// Returns the value of a document at a version.
    pub(crate) fn value_at(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
        version: &Version,
    ) -> Result<Value, Fault> {
        Ok(self.document_at(cx, replica, path, version)?.to_json())
    }

    /// Returns a document as it was at a version, for reading.
    pub(crate) fn document_at(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
        version: &Version,
    ) -> Result<Document, Fault> {
        // A snapshot has no hidden changes, so it fits only a version without them.
        let whole = if version.hidden.is_empty() { &version.heads } else { &BTreeSet::new() };
        let History { start: mut document, changes, .. } = self.history_for(cx, replica, path, whole)?;
        let mut hidden = &version.hidden | &self.hidden_changes(replica, path)?;
        // A change may depend on one that its author did not see. So all changes are applied, and
        // those outside this version are hidden.
        let past = past(&changes, version.heads.clone());
        hidden.extend(changes.iter().map(|change| change.id()).filter(|id| !past.contains(id)));
        for change in changes {
            replay(replica, &hidden, &mut document, &change);
        }
        Ok(document)
    }

    /// Returns the document as an edit saw it, and the newest changes in that state. It contains
    /// `since`, this device's own changes, and everything before them. Own changes are included
    /// because a device's next change always follows its last one.
    pub(crate) fn document_since(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
        since: &BTreeSet<OpId>,
    ) -> Result<(Document, Vec<OpId>), Fault> {
        let History { start: mut document, mut heads, changes } =
            self.history_for(cx, replica, path, since)?;
        let own =
            changes.iter().filter(|change| replica.members.is_own(&change.author)).map(|change| change.id());
        let seen = since.iter().copied().chain(own).collect();
        let hidden = self.hidden_changes(replica, path)?;
        let past = past(&changes, seen);
        for change in changes.iter().filter(|change| past.contains(&change.id())) {
            replay(replica, &hidden, &mut document, change);
            if !self.transparent.contains_key(&change.id()) {
                let superseded = resolve(&self.transparent, &change.deps);
                heads.retain(|head| !superseded.contains(head));
                heads.push(change.id());
            }
        }
        Ok((document, heads))
    }
}

/// Returns an empty document for edits of this device.
///
/// The device may have lost the record of its earlier edits, or another machine may use the same
/// key. So the document is cloned, which gives it a new actor (CRDT-16). Its edits then never reuse
/// the IDs of earlier edits.
pub(crate) fn blank(cx: &Context) -> Document {
    Document::new(*cx.me.as_bytes()).clone()
}

/// Returns `seen` and all changes before those. `changes` must be in causal order.
pub(crate) fn past(changes: &[Signed<Operation>], mut seen: BTreeSet<OpId>) -> BTreeSet<OpId> {
    for change in changes.iter().rev() {
        if seen.contains(&change.id()) {
            seen.extend(change.deps.iter().chain(&change.backlink));
        }
    }
    seen
}

/// Edits a document. Returns the edit as changes that are small enough for one operation each.
pub(crate) fn write(
    document: &mut Document,
    unix_ms: u64,
    edit: impl FnOnce(&mut Transaction<'_>) -> Result<(), EditError>,
) -> Result<Vec<Vec<u8>>, EditError> {
    document.edit_in_parts(unix_ms, MAX_CHANGE, edit)
}

impl From<EditError> for Fault {
    fn from(error: EditError) -> Self {
        match error {
            EditError::TooDeep | EditError::TooLarge => Self::TooLarge,
            _ => Self::NoPlace,
        }
    }
}

/// Merges two values that were both made from `base`, as two replicas would. Where both changed the
/// same place, `mine` wins.
pub(crate) fn merged(base: &Value, theirs: &Value, mine: &Value) -> Result<Value, EditError> {
    let apply = |document: &mut Document, changes: &[Vec<u8>]| {
        for change in changes {
            let _ = document.apply(change);
        }
    };
    let replica = |actor: u8, changes: &[Vec<u8>]| {
        let mut document = Document::new([actor; 32]);
        apply(&mut document, changes);
        document
    };
    let first = write(&mut Document::new([1; 32]), 0, |tx| tx.merge(Path::root(), base))?;
    let mine = write(&mut replica(2, &first), 2, |tx| tx.merge(Path::root(), mine))?;
    let mut document = replica(3, &first);
    write(&mut document, 1, |tx| tx.merge(Path::root(), theirs))?;
    apply(&mut document, &mine);
    Ok(document.to_json())
}

/// Applies a change to a document. A change that is in `hidden` does not affect the visible
/// value.
pub(crate) fn replay(
    replica: &Replica,
    hidden: &BTreeSet<OpId>,
    document: &mut Document,
    operation: &Signed<Operation>,
) {
    let Some(Body::Json { change, .. }) = replica.open_body(operation) else { return };
    // A change that does not apply is a mistake of its author, and changes nothing else.
    let _ = match hidden.contains(&operation.id()) {
        false => document.apply(&change),
        // Later changes may depend on this one.
        true => document.apply_hidden(&change),
    };
}

/// Returns the last change of a document before the edit that `version` belongs to.
pub(crate) fn document_before(
    cx: &Context,
    replica: &Replica,
    path: &RelPath,
    version: &str,
) -> Option<String> {
    let document = document_id(KIND_JSON, &replica.blind_or_root(Some(path)).ok()?);
    let open = |change: &Signed<Operation>| Some((change.id(), replica.open_body(change)?));
    let changes: Vec<_> = cx.store.document(&replica.id, &document).iter().filter_map(open).collect();
    let at = changes.iter().position(|(id, _)| id.to_string() == version)?;
    Some(changes[before_last_edit(&changes[..=at])?].0.to_string())
}

/// Returns the last change before the last edit. An edit may be several changes.
pub(crate) fn before_last_edit(changes: &[(OpId, Body)]) -> Option<usize> {
    let spans: Vec<Option<Span>> = changes.iter().map(|(_, body)| body.span()).collect();
    let goes_on = |pair: &[Option<Span>]| match pair {
        [Some(before), Some(span)] => span.continues(before),
        _ => false,
    };
    let parts = spans.windows(2).rev().take_while(|pair| goes_on(pair)).count();
    changes.len().checked_sub(parts + 2)
}

#[cfg(test)]
mod tests {
    use super::*;
    use cs_crdt::Scalar;
    use proptest::prelude::*;

    fn value() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            any::<bool>().prop_map(|b| Value::Scalar(Scalar::Bool(b))),
            (0..9i64).prop_map(|n| Value::Scalar(Scalar::Int(n))),
            "[ab]{0,3}".prop_map(|s| Value::Scalar(Scalar::String(s.as_str().into()))),
        ];
        leaf.prop_recursive(3, 24, 5, |inner| {
            prop_oneof![
                proptest::collection::vec(inner.clone(), 0..5).prop_map(Value::Array),
                proptest::collection::btree_map("[abc]", inner, 0..4).prop_map(Value::Object),
            ]
        })
    }

    fn object() -> impl Strategy<Value = Value> {
        proptest::collection::btree_map("[abcd]", value(), 0..5).prop_map(Value::Object)
    }

    proptest! {
        #[test]
        fn a_change_by_only_one_side_merges_to_exactly_that_change(base in object(), changed in object()) {
            prop_assert_eq!(merged(&base, &base, &changed), Ok(changed.clone()));
            prop_assert_eq!(merged(&base, &changed, &base), Ok(changed));
        }
    }
}
