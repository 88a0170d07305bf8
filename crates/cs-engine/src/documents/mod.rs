//! Layer 4: JSON documents. Each is a CRDT (cs-crdt), and each change of it is an operation.
//!
//! [`Documents`] lists all documents of a space, and keeps the last 64 open in memory. Any other
//! document is rebuilt when it is needed: from its snapshot, if it has one, and from its changes.
//!
//! A document that stays open forgets its removed list elements ([`Document::trim`]). If a late
//! change needs them, the document is closed and read again from the store. So no edit is lost.
//!
//! An edit is made on the open document, which returns the change to sign. If this device may not
//! sign yet, that change becomes a draft. For an edit of a file, the new value and the old one do.
//!
//! | Module | What it does |
//! |---|---|
//! | `list` | lists all documents in little memory |
//! | `open` | keeps an open document small |
//! | `history` | rebuilds a document from its changes |
//! | `snapshots`, `first_changes` | avoid most of that work |
//! | `state` | has what a path held at some time |
//! | `version` | names a version of a document |
//! | `edits` | turns an edit into changes to sign |
//! | `bases` | finds the version from which an edited value was made |
//! | `editor`, `editing`, `patches` | take the edits of programs, and give them patches and undo |
//! | `rivals` | lists the values of each conflict, and chooses one |
//! | `limits` | checks the keys of a value |
//! | `survival` | keeps a whole record that one device edits while another removes it |
//! | `lines` | merges edits of different lines of one string |
//! | `presence` | knows which devices have a document open, and their cursors |
//! | `removed_records` | finds edits in list items that another device removed |
//! | `renames` | finds edits at the old path of a renamed document |
//! | `attribution` | finds the device behind each value of a conflict |
//! | `ancestry` | has what each edit had seen |
//! | `sides` | shows documents as versions, and chooses a side of a conflict |
//! | `projection` | shows each document as a file in the folder, and reads edits of that file |

mod ancestry;
mod attribution;
mod bases;
mod editing;
pub(crate) mod editor;
mod edits;
mod first_changes;
mod history;
pub(crate) mod limits;
mod lines;
pub(crate) mod list;
mod open;
pub(crate) mod patches;
pub(crate) mod presence;
pub(crate) mod projection;
mod removed_records;
pub(crate) mod renames;
pub(crate) mod rivals;
pub(crate) mod sides;
mod snapshots;
mod state;
mod survival;
pub(crate) mod version;

pub(crate) use edits::{Unsigned, merged, next_clock, write, write_difference, write_draft};
pub(crate) use history::{before_last_edit, document_before};
pub(crate) use removed_records::hidden_edits;
pub(crate) use state::State;

use std::collections::{BTreeMap, BTreeSet};

use cs_crdt::wire::Change;
use cs_crdt::{Document, Id, Json, Path};
use cs_folder::RelPath;
use cs_identity::control::DocumentId;
use cs_identity::{NodeId, OpId, Signed};
use cs_store::Operation;

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::documents::editing::{Editings, Origin};
use crate::documents::first_changes::FirstChanges;
use crate::documents::list::{DocumentList, Entry};
use crate::documents::open::Open;
use crate::files::tree::resolve;
use crate::replica::Replica;
use crate::replica::body::deletes;
use crate::replica::drafts::Draft;

/// The most documents that are kept open. At this limit, the document that was opened first is
/// closed.
const MAX_OPEN: usize = 64;

/// The work on this many bytes of JSON takes about 50 ms.
const LARGE_BYTES: u64 = 512 << 10;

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
    /// The bytes of all changes, or of the longest JSON text that was read.
    bytes: u64,
    /// Documents that may have changed since [`Documents::take_changed`], and whether their conflicts may have.
    changed: BTreeMap<RelPath, bool>,
    draft_heads: BTreeMap<RelPath, Vec<OpId>>,
    editings: Editings,
    /// Documents with places for which two devices have chosen different values.
    pub(crate) in_conflict: BTreeSet<RelPath>,
    /// For each of them, the strings whose lines do not merge, by the IDs of their writes.
    unmergeable: BTreeMap<RelPath, BTreeSet<Vec<Id>>>,
    /// For each forked document, the decisions that have met a concurrent change (CRDT-35).
    decisions: BTreeMap<RelPath, Vec<Vec<u8>>>,
    /// Documents with an edit that has arrived only in part, each with the last changes that have
    /// arrived.
    pub(crate) unfinished: BTreeMap<RelPath, BTreeSet<OpId>>,
}

impl Documents {
    /// Takes a change. Everything that it names must be here already.
    pub(crate) fn add(&mut self, path: &RelPath, operation: &Signed<Operation>, change: &[u8]) {
        let superseded = resolve(&self.transparent, &operation.deps);
        self.bytes += change.len() as u64;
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
        if self.list.get(path).is_some_and(|entry| entry.heads.len() == 1) {
            self.decisions.remove(path);
        }
        let mut parts = self.unfinished.remove(path).unwrap_or_default();
        parts.retain(|part| !superseded.contains(part));
        parts.extend(edits::goes_on(operation.clock, change).then(|| operation.id()));
        self.unfinished.extend((!parts.is_empty()).then(|| (path.clone(), parts)));
        self.apply(
            path,
            Origin { id: operation.id(), device: operation.author, deps: superseded },
            &[change],
        );
    }

    /// Takes the changes of a draft.
    pub(crate) fn add_draft(
        &mut self,
        path: &RelPath,
        (id, device): (OpId, NodeId),
        draft: &Draft,
        changes: &[Vec<u8>],
    ) {
        let is_fork = self.heads(path).iter().any(|head| !draft.deps.contains(head));
        let heads = self.draft_heads.entry(path.clone()).or_default();
        heads.retain(|head| !draft.deps.contains(head));
        heads.push(id);
        self.list.edit(path, |entry| {
            let entry = entry.get_or_insert_default();
            (entry.clock, entry.author) = (entry.clock.max(draft.clock), Some(device));
            entry.is_draft_gone = Some(draft.edit.deletes_document());
            entry.was_forked |= is_fork;
        });
        self.apply(
            path,
            Origin { id, device, deps: draft.deps.clone() },
            &Vec::from_iter(changes.iter().map(Vec::as_slice)),
        );
    }

    /// Gives the changes of an operation or draft to the open document, and to the programs that use it.
    fn apply(&mut self, path: &RelPath, origin: Origin, changes: &[&[u8]]) {
        let were_conflicts = self.in_conflict.contains(path);
        let is_forked = self.list.get(path).is_some_and(|entry| entry.was_forked);
        if is_forked && self.heads(path).len() > 1 {
            for decision in
                changes.iter().filter(|it| Change::from_bytes(it).is_ok_and(|it| it.drops_kinds()))
            {
                self.decisions.entry(path.clone()).or_default().push(decision.to_vec());
            }
        }
        let (mut shown, mut is_undisputed) = (None, false);
        if let Some((_, open)) = self.open.iter_mut().rfind(|(open, _)| open == path) {
            if changes.iter().all(|change| open.apply(change)) {
                let document = &mut open.document;
                is_undisputed =
                    is_forked && changes.iter().all(|it| document.is_undisputed(it, were_conflicts));
                shown =
                    Some(std::iter::from_fn(|| document.poll_patch()).filter_map(patches::shown).collect());
            } else {
                // The document is read again from the store, which leaves out changes that do not apply.
                self.close(path);
            }
        }
        *self.changed.entry(path.clone()).or_default() |= !is_undisputed;
        let heads = self.editings.all.get(path).filter(|it| !it.is_signing).map(|_| self.heads(path));
        if let Some((editing, heads)) = self.editings.all.get_mut(path).zip(heads) {
            editing.push(heads, Some(origin), changes.iter().map(|it| it.to_vec()).collect(), shown);
        }
    }

    /// Returns the newest signed changes of a document, and the newest of its drafts that are changes.
    pub(crate) fn heads(&self, path: &RelPath) -> BTreeSet<OpId> {
        let signed = self.entry_ever(path).map(|entry| &entry.heads);
        signed.into_iter().chain(self.draft_heads.get(path)).flatten().copied().collect()
    }

    /// Whether a program edits or watches a document. Its drafts must then be changes, and not values.
    pub(crate) fn is_in_use(&self, path: &RelPath) -> bool {
        self.editings.all.contains_key(path)
    }

    /// Tells programs that the drafts of a document have other names now. Call it after [`Self::hide_draft`].
    pub(crate) fn note_signed(&mut self, path: &RelPath) {
        let heads = self.heads(path);
        if let Some(editing) = self.editings.all.get_mut(path) {
            editing.is_signing = false;
            editing.push(heads, None, Vec::new(), Some(Vec::new()));
        }
    }

    /// Makes programs read a document again, since it has changed by something else than a change.
    pub(crate) fn interrupt(&mut self, path: &RelPath) {
        self.editings.all.remove(path);
    }

    /// Describes the changes that were added, in a way that does not depend on their order.
    pub(crate) fn describe(&self) -> String {
        format!("{:?}", (self.bytes, self.changed.keys(), &self.unfinished, &self.hidden))
    }

    /// Notes the length of a JSON text that is about to be read.
    pub(crate) fn note_text(&mut self, bytes: u64) {
        self.bytes = self.bytes.max(bytes);
    }

    /// Whether the work on one document may take so long that people notice it.
    pub(crate) fn may_be_large(&self) -> bool {
        self.bytes >= LARGE_BYTES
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
        self.editings = Editings::default();
    }

    /// Shows a draft that is a value.
    pub(crate) fn show_draft(&mut self, path: &RelPath, me: NodeId, clock: u64, is_gone: bool) {
        self.list.edit(path, |entry| {
            let entry = entry.get_or_insert_default();
            (entry.clock, entry.author) = (entry.clock.max(clock), Some(me));
            entry.is_draft_gone = Some(is_gone);
        });
        self.interrupt(path);
        self.close(path);
        self.changed.insert(path.clone(), true);
    }

    /// Hides the draft of a document, before the draft is signed or dropped.
    pub(crate) fn hide_draft(&mut self, path: &RelPath) {
        if self.list.get(path).is_none() {
            return;
        }
        self.draft_heads.remove(path);
        if let Some(editing) = self.editings.all.get_mut(path) {
            editing.is_signing = true;
        }
        self.list.edit(path, |entry| match entry {
            Some(entry) if !entry.heads.is_empty() => entry.is_draft_gone = None,
            _ => *entry = None,
        });
        self.close(path);
        self.changed.insert(path.clone(), true);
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

    /// Drops the open document, so that it is read again from the store.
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
        self.changed.insert(path.clone(), true);
    }

    /// Notes that the conflicts of all documents may end now.
    pub(crate) fn review_conflicts(&mut self) {
        self.changed.extend(self.in_conflict.iter().map(|path| (path.clone(), true)));
    }

    /// Returns the documents that may have changed since the last call, and whether their conflicts may have.
    pub(crate) fn take_changed(&mut self) -> BTreeMap<RelPath, bool> {
        std::mem::take(&mut self.changed)
    }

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
                let (mut document, changes) = self.read_document(cx, replica, path)?;
                if self.is_in_use(path) {
                    document.observe();
                }
                if self.open.len() >= MAX_OPEN {
                    self.open.remove(0);
                }
                self.open.push((path.clone(), Box::new(Open::new(document, changes))));
                self.open.len() - 1
            }
        };
        Ok(&mut self.open[at].1.document)
    }

    /// Returns the places at which concurrent edits have mixed values, or opposite decisions have left none.
    pub(crate) fn mixed(
        &mut self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
    ) -> Result<Vec<Path>, Fault> {
        let decisions = self.decisions.get(path).cloned().unwrap_or_default();
        let document = self.document(cx, replica, path)?;
        let emptied = decisions.iter().flat_map(|decision| document.emptied_by(decision));
        Ok(emptied.chain(document.mixed()).collect())
    }

    /// Returns the present value of a document. `None` if it has none.
    pub(crate) fn value(
        &mut self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
    ) -> Result<Option<Json>, Fault> {
        Ok(self.document(cx, replica, path)?.json(Path::root()))
    }

    /// Trims the open documents that have had many changes, and stores their snapshots. No edit may
    /// be under way, since its document is ahead of the store.
    pub(crate) fn trim_documents(&mut self, cx: &mut Context, replica: &Replica) {
        self.editings.tidy(cx.now);
        let mut all = std::mem::take(&mut self.open);
        for (path, open) in all.iter_mut().filter(|(_, open)| open.is_due()) {
            let is_signed = replica.drafts.last_of(path).is_none() && self.counts_fully(replica, path);
            open.trim(
                |document| if is_signed { self.store_snapshot(cx, replica, path, document) } else { 0 },
            );
        }
        self.open = all;
    }
}

/// Returns the value of a whole document. An empty one is `null`.
pub(crate) fn whole(document: &Document) -> Json {
    document.json(Path::root()).unwrap_or_default()
}
