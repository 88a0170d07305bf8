//! Layer 4: JSON documents. Each is a CRDT (cs-crdt), and each change of it is an operation.
//!
//! [`Documents`] lists all documents of a space, and keeps the last 64 open in memory. Any other
//! document is rebuilt when it is needed: from its snapshot, if it has one, and from its changes.
//!
//! A document that stays open forgets its removed list elements ([`Document::trim`]). If a late
//! change needs them, the document is closed and read again from the store. So no edit is lost.
//!
//! An edit is made on the open document, which returns the change to sign. If this device may not
//! sign yet, the new value and the old one become a draft.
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
//! | `limits` | checks the keys of a value |
//! | `survival` | keeps a whole record that one device edits while another removes it |
//! | `lines` | merges edits of different lines of one string |
//! | `presence` | knows which devices have a document open, and their cursors |
//! | `removed_records` | finds edits in list items that another device removed |
//! | `sides` | shows documents as versions, and chooses a side of a conflict |
//! | `projection` | shows each document as a file in the folder, and reads edits of that file |

mod edits;
mod first_changes;
mod history;
pub(crate) mod limits;
mod lines;
pub(crate) mod list;
mod open;
pub(crate) mod presence;
pub(crate) mod projection;
mod removed_records;
pub(crate) mod sides;
mod snapshots;
mod state;
mod survival;
pub(crate) mod version;

pub(crate) use edits::{Unsigned, merged, next_clock, write};
pub(crate) use history::{before_last_edit, document_before};
pub(crate) use removed_records::hidden_edits;
pub(crate) use state::State;

use std::collections::{BTreeMap, BTreeSet};

use cs_crdt::{Document, Id, Json, Path};
use cs_folder::RelPath;
use cs_identity::control::DocumentId;
use cs_identity::{NodeId, OpId, Signed};
use cs_store::Operation;

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::documents::first_changes::FirstChanges;
use crate::documents::list::{DocumentList, Entry};
use crate::documents::open::Open;
use crate::files::tree::resolve;
use crate::replica::Replica;
use crate::replica::body::deletes;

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
    /// Documents that may have changed since [`Documents::take_changed`].
    changed: BTreeSet<RelPath>,
    /// Documents with places for which two devices have chosen different values.
    pub(crate) in_conflict: BTreeSet<RelPath>,
    /// For each of them, the strings whose lines do not merge, by the IDs of their writes.
    unmergeable: BTreeMap<RelPath, BTreeSet<Vec<Id>>>,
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
        let mut parts = self.unfinished.remove(path).unwrap_or_default();
        parts.retain(|part| !superseded.contains(part));
        parts.extend(edits::goes_on(operation.clock, change).then(|| operation.id()));
        self.unfinished.extend((!parts.is_empty()).then(|| (path.clone(), parts)));
        self.changed.insert(path.clone());
        let Some(at) = self.open.iter().rposition(|(p, _)| p == path) else { return };
        if !self.open[at].1.apply(change) {
            // The document is read again from the store, which leaves out changes that do not
            // apply.
            self.open.remove(at);
        }
    }

    /// Describes the changes that were added, in a way that does not depend on their order.
    pub(crate) fn describe(&self) -> String {
        format!("{:?}", (self.bytes, &self.changed, &self.unfinished, &self.hidden))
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
        self.changed.insert(path.clone());
    }

    /// Notes that the conflicts of all documents may end now.
    pub(crate) fn review_conflicts(&mut self) {
        self.changed.extend(self.in_conflict.iter().cloned());
    }

    /// Returns the documents that may have changed since the last call.
    pub(crate) fn take_changed(&mut self) -> BTreeSet<RelPath> {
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
        let mut all = std::mem::take(&mut self.open);
        for (path, open) in all.iter_mut().filter(|(_, open)| open.is_due()) {
            let is_signed = replica.drafts.of(path).is_empty() && self.counts_fully(replica, path);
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
