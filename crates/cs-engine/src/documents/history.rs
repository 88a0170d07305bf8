//! Rebuilds a document from its stored changes: as it is now, or at an earlier version.

use std::collections::BTreeSet;

use cs_crdt::wire::Change;
use cs_crdt::{Document, Json, Path};
use cs_folder::RelPath;
use cs_identity::{OpId, Signed};
use cs_store::Operation;

use crate::base::changes::Span;
use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::documents::ancestry::StoredEdit;
use crate::documents::edits::goes_on;
use crate::documents::snapshots::History;
use crate::documents::state::State;
use crate::documents::version::Version;
use crate::documents::{Documents, whole, write_draft};
use crate::replica::body::KIND_JSON;
use crate::replica::drafts::{Draft, Edit};
use crate::replica::keys::document_id;
use crate::replica::{Body, Replica};

/// The most old values of a document that are compared with a file.
const MAX_PAST: usize = 1_000;

impl Documents {
    /// Rebuilds a document as it was after the change `last`.
    pub(crate) fn document_until(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
        last: OpId,
    ) -> Result<Document, Fault> {
        let (mut document, hidden) = (blank(cx), self.hidden_in_history(cx, replica, path)?);
        for operation in self.each_change(cx, replica, path)? {
            replay(replica, &hidden, &mut document, &operation);
            if operation.id() == last {
                break;
            }
        }
        Ok(document)
    }

    /// Returns a document as it was at a hybrid time. `None` if a change cannot be read.
    pub(crate) fn state_at(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
        until: u64,
    ) -> Option<State> {
        let Some(entry) = self.entry_ever(path) else { return Some(State::Unused) };
        let (mut value, mut origin) = (None, None);
        let drafts = replica.drafts.of(path);
        if entry.clock <= until && drafts.is_empty() {
            origin = entry.author.map(|author| (entry.clock, author));
            if !entry.is_gone() {
                value = self.read_signed(cx, replica, path).ok()?.0.json(Path::root());
            }
        } else {
            let (mut document, hidden) = (blank(cx), self.hidden_in_history(cx, replica, path).ok()?);
            for change in self.each_change(cx, replica, path).ok()?.filter(|change| change.clock <= until) {
                replica.open_body(&change)?;
                replay(replica, &hidden, &mut document, &change);
                origin = origin.max(Some((change.clock, change.author)));
            }
            for (_, draft) in
                drafts.iter().filter(|(_, it)| it.clock <= until && matches!(it.edit, Edit::Changes { .. }))
            {
                apply_draft(&mut document, draft);
                origin = Some((draft.clock, cx.me));
            }
            value = document.json(Path::root());
        }
        for (_, draft) in drafts.into_iter().filter(|(_, draft)| draft.clock <= until) {
            if let Edit::Document { value: drafted, .. } = &draft.edit {
                (value, origin) = (drafted.clone(), Some((draft.clock, cx.me)));
            }
        }
        Some(match (value, origin) {
            (_, None) => State::Unused,
            (None, _) => State::Deleted,
            (Some(value), Some(origin)) => State::Document(value, origin),
        })
    }

    /// Rebuilds a document from its stored changes. Also returns how many of them were applied.
    fn read_signed(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
    ) -> Result<(Document, usize), Fault> {
        let (mut document, hidden) = (blank(cx), self.hidden_in_history(cx, replica, path)?);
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
    pub(super) fn read_document(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
    ) -> Result<(Document, usize), Fault> {
        let (mut document, changes) = self.read_signed(cx, replica, path)?;
        for (_, draft) in replica.drafts.of(path) {
            apply_draft(&mut document, draft);
            // The change of a value is visible only on this device. That for others is made when it is signed.
            write_draft(&mut document, cx.unix_ms(), &draft.edit)?;
        }
        Ok((document, changes))
    }

    /// Returns a document with exactly the changes and drafts of a version, to edit it there.
    pub(crate) fn replica_at(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
        version: &Version,
    ) -> Result<Document, Fault> {
        let (mut seen, mut drafts) = (version.heads.clone(), Vec::new());
        for (id, draft) in replica.drafts.of(path).into_iter().rev() {
            if seen.remove(id) {
                seen.extend(replica.drafts.resolve(&draft.deps));
                drafts.push(draft);
            }
        }
        let whole = if version.hidden.is_empty() { &seen } else { &BTreeSet::new() };
        let History { start: mut document, mut changes } = self.history_for(cx, replica, path, whole)?;
        for change in changes.iter().rev() {
            if seen.contains(&change.id()) {
                seen.extend(&change.deps);
            }
        }
        let hidden = &version.hidden | &self.hidden_changes(replica, path)?;
        changes.retain(|change| seen.contains(&change.id()) || hidden.contains(&change.id()));
        let hidden = without_twins(replica, &changes, hidden);
        changes.iter().for_each(|change| _ = replay(replica, &hidden, &mut document, change));
        drafts.into_iter().rev().for_each(|draft| apply_draft(&mut document, draft));
        Ok(document)
    }

    /// Returns the version with this name, which may have drafts, and drafts that are signed by now.
    pub(crate) fn version_with_drafts(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
        name: &str,
    ) -> Option<Version> {
        let named = Vec::from_iter(name.split(',').filter_map(|id| id.parse::<OpId>().ok()));
        let document = document_id(KIND_JSON, &replica.blind_or_root(Some(path)).ok()?);
        let is_here = |id: &OpId| match replica.drafts.get(id) {
            Some(draft) => draft.path() == path,
            None => cx.store.operation(id).is_some_and(|it| it.document == document),
        };
        let heads = replica.drafts.resolve(&named);
        let others = Vec::from_iter(name.split(',').filter(|id| id.parse::<OpId>().is_err())).join(",");
        let mut version = if others.is_empty() {
            Version::default()
        } else {
            self.document_version(cx, replica, path, &others)?
        };
        version.heads.extend(&heads);
        (heads.len() == named.len() && heads.iter().all(is_here)).then_some(version)
    }

    /// Returns the changes that are hidden when the whole history is applied.
    fn hidden_in_history(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
    ) -> Result<BTreeSet<OpId>, Fault> {
        let hidden = self.hidden_changes(replica, path)?;
        if hidden.is_empty() {
            return Ok(hidden);
        }
        Ok(without_twins(replica, &self.document_changes(cx, replica, path)?, hidden))
    }

    /// Returns all changes of a document, each after those that it names. Changes that are dated
    /// too far ahead are left out. Otherwise a new change could depend on them and yet have an
    /// earlier time.
    pub(super) fn document_changes(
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
        let blind = replica.blind_or_root(Some(path))?;
        let changes = cx.store.each_of_document(&replica.id, document_id(KIND_JSON, &blind));
        Ok(changes.filter(|change| !replica.early.contains(&change.id())))
    }

    /// Returns the changes of a document that do not count now.
    pub(super) fn hidden_changes(&self, replica: &Replica, path: &RelPath) -> Result<BTreeSet<OpId>, Fault> {
        if self.hidden.is_empty() {
            return Ok(BTreeSet::new());
        }
        let blind = replica.blind_or_root(Some(path))?;
        Ok(self.hidden.get(&document_id(KIND_JSON, &blind)).cloned().unwrap_or_default())
    }

    /// Returns the present version of a document, also of a deleted one.
    pub(crate) fn version_now(&self, replica: &Replica, path: &RelPath) -> Version {
        let heads = self.entry_ever(path).map(|entry| entry.heads.iter().copied().collect());
        let hidden = self.hidden_changes(replica, path);
        Version { heads: heads.unwrap_or_default(), hidden: hidden.unwrap_or_default() }
    }

    /// Returns the present version with the drafts that are changes.
    pub(crate) fn version_shown(&self, replica: &Replica, path: &RelPath) -> Version {
        Version { heads: self.heads(path), ..self.version_now(replica, path) }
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
    ) -> Result<Json, Fault> {
        Ok(whole(&self.document_at(cx, replica, path, version)?))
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
        let History { start: mut document, changes } = self.history_for(cx, replica, path, whole)?;
        let mut hidden = &version.hidden | &self.hidden_changes(replica, path)?;
        // A change may depend on one that its author did not see. So all changes are applied, and
        // those outside this version are hidden.
        let past = past(&changes, version.heads.clone());
        hidden.extend(changes.iter().map(|change| change.id()).filter(|id| !past.contains(id)));
        let hidden = without_twins(replica, &changes, hidden);
        for change in changes {
            replay(replica, &hidden, &mut document, &change);
        }
        Ok(document)
    }

    /// Whether a document had this value at some time after the changes `since`.
    pub(crate) fn has_had(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
        since: &[OpId],
        value: &Json,
    ) -> bool {
        let Ok(changes) = self.document_changes(cx, replica, path) else { return false };
        let mut missing: BTreeSet<OpId> = since.iter().copied().collect();
        let mut document = Document::new([0; 32]);
        let Ok(hidden) = self.hidden_changes(replica, path) else { return false };
        changes.iter().enumerate().any(|(at, change)| {
            let is_whole = replay(replica, &hidden, &mut document, change);
            let is_later = missing.is_empty() && at + MAX_PAST >= changes.len();
            missing.remove(&change.id());
            is_later && is_whole && whole(&document) == *value
        })
    }

    /// Returns the last values that a document had, oldest first. Those before a deletion are of another document.
    pub(crate) fn recent_values(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
    ) -> Result<impl Iterator<Item = Json>, Fault> {
        let changes = self.document_changes(cx, replica, path)?;
        let hidden = self.hidden_changes(replica, path)?;
        let deletion = self.ancestry(cx, replica, path)?.0.iter().rposition(StoredEdit::deletes);
        let first = changes.len().saturating_sub(MAX_PAST).max(deletion.unwrap_or(0));
        let mut document = Document::new([0; 32]);
        Ok(changes.into_iter().enumerate().filter_map(move |(at, change)| {
            let is_whole = replay(replica, &hidden, &mut document, &change);
            (at >= first && is_whole).then(|| whole(&document))
        }))
    }
}

/// Returns an empty document for edits of this device.
///
/// The device may have lost the record of its earlier edits, or another machine may use the same
/// key. So the document is cloned, which gives it a new actor (CRDT-16). Its edits then never reuse
/// the IDs of earlier edits.
pub(super) fn blank(cx: &Context) -> Document {
    Document::new(*cx.me.as_bytes()).clone()
}

/// Returns `seen` and all changes before those. `changes` must be in causal order.
pub(super) fn past(changes: &[Signed<Operation>], mut seen: BTreeSet<OpId>) -> BTreeSet<OpId> {
    for change in changes.iter().rev() {
        if seen.contains(&change.id()) {
            seen.extend(change.deps.iter().chain(&change.backlink));
        }
    }
    seen
}

fn apply_draft(document: &mut Document, draft: &Draft) {
    if let Edit::Changes { changes, .. } = &draft.edit {
        changes.iter().for_each(|change| _ = document.apply(change));
    }
}

/// Takes out of `hidden` each seed that another operation has too. Otherwise their order would decide (CRDT-33).
fn without_twins(
    replica: &Replica,
    changes: &[Signed<Operation>],
    mut hidden: BTreeSet<OpId>,
) -> BTreeSet<OpId> {
    let seed = |operation: &Signed<Operation>| match replica.open_body(operation)? {
        Body::Json { change, .. } => {
            Change::from_bytes(&change).ok()?.author().is_seed().then_some((operation.id(), change))
        }
        Body::File(_) => None,
    };
    let seeds = Vec::from_iter(changes.iter().filter(|it| hidden.contains(&it.id())).filter_map(seed));
    let others = changes.iter().filter(|it| !seeds.is_empty() && !hidden.contains(&it.id()));
    let counting = BTreeSet::from_iter(others.filter_map(seed).map(|(_, change)| change));
    seeds.iter().filter(|(_, change)| counting.contains(change)).for_each(|(id, _)| _ = hidden.remove(id));
    hidden
}

/// Applies a change to a document. A change that is in `hidden` does not affect the visible
/// value. Returns `false` if its edit continues in another change.
fn replay(
    replica: &Replica,
    hidden: &BTreeSet<OpId>,
    document: &mut Document,
    operation: &Signed<Operation>,
) -> bool {
    let Some(Body::Json { change, .. }) = replica.open_body(operation) else { return true };
    // A change that does not apply is a mistake of its author, and changes nothing else.
    let _ = match hidden.contains(&operation.id()) {
        false => document.apply(&change),
        // Later changes may depend on this one.
        true => document.apply_hidden(&change),
    };
    !goes_on(operation.clock, &change)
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
    let continues = |pair: &[Option<Span>]| match pair {
        [Some(before), Some(span)] => span.continues(before),
        _ => false,
    };
    let parts = spans.windows(2).rev().take_while(|pair| continues(pair)).count();
    changes.len().checked_sub(parts + 2)
}
