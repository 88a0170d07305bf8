//! Old versions: restores files and documents, and reports how much of a path has arrived.
//!
//! A restoration is an edit like any other, so it reaches all devices. The content of an old
//! version may have to come from devices that still keep it.

use cs_identity::control::Verdict;
use cs_identity::{NodeId, OpId};

use crate::context::Context;
use crate::documents::before_last_edit;
use crate::documents::list::Entry;
use crate::fault::Fault;
use crate::files::tree::Node;
use crate::pruning;
use crate::replica::Body;
use crate::replica::body::{KIND_FILE, KIND_JSON};
use crate::replica::keys::document_id;
use crate::space::{FolderState, Space};
use cs_folder::{Content, FileVersion, RelPath};
use cs_proto::api;

/// If a device deletes a directory and files in it within this time, they count as deleted
/// together. One minute, in units of the hybrid clock.
const TOGETHER: u64 = 60_000 << 16;

impl Space {
    /// Restores a path to an older version, for all devices. `version` is the beginning of a
    /// version's ID. Without it, the path gets the last content that differs from the present one,
    /// and a directory gets back what was last deleted below it. Returns a restored version, or
    /// `None` if nothing was restored.
    pub(crate) fn restore(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        version: Option<&str>,
    ) -> Result<Option<OpId>, Fault> {
        let below = if version.is_none() { self.deleted_below(path) } else { Vec::new() };
        let is_there = self.tree.node(path).is_some_and(|node| !node.is_gone());
        // A directory that is still there has no earlier version to restore.
        let mut restored =
            if is_there && !below.is_empty() { None } else { self.restore_one(cx, path, version)? };
        for path in below {
            let one = self.restore_one(cx, &path, None)?;
            restored = restored.or(one);
        }
        self.settle(cx);
        Ok(restored)
    }

    /// Returns how much of a path, and of everything below it, is in the folder.
    pub(crate) fn arrival(&self, path: &RelPath) -> api::Arrival {
        let has_source =
            self.links.connected_devices() > 0 || self.keepers.as_peer(&self.replica, &self.links).is_some();
        let mut arrival = api::Arrival::default();
        for (below, node) in self.tree.below(path) {
            let Some(Content::File { size, mtime_ns, .. }) = node.winner().map(|winner| &winner.content)
            else {
                continue;
            };
            arrival.files += 1;
            arrival.bytes += size;
            let modified_ms = u64::try_from(mtime_ns / 1_000_000).unwrap_or(0);
            arrival.modified_unix_ms = arrival.modified_unix_ms.max(modified_ms);
            if self.tree.is_elsewhere(below) {
                arrival.files_elsewhere += 1;
                continue;
            }
            if node.is_settled() || self.files.state == FolderState::None {
                continue;
            }
            arrival.files_missing += 1;
            arrival.bytes_missing += size;
            if self.files.is_unavailable(below, has_source) {
                arrival.files_unavailable += 1;
            }
            if arrival.problem.is_none() {
                arrival.problem = self.files.troubles.get(below).cloned();
            }
        }
        arrival
    }

    /// Returns the files and documents that were deleted together with a directory. If it was not
    /// deleted itself, returns those of the last deletion below it.
    fn deleted_below(&self, dir: &RelPath) -> Vec<RelPath> {
        let file = |(path, node): (&RelPath, &Node)| {
            let winner = node.winner().filter(|winner| winner.content == Content::Deleted)?;
            Some((path.clone(), winner.author, winner.clock))
        };
        let document = |(path, entry): (&RelPath, &Entry)| {
            let author = entry.author.filter(|_| entry.is_gone() && !self.tree.has(path))?;
            Some((path.clone(), author, entry.clock))
        };
        let files = self.tree.below(dir).filter_map(file);
        let gone: Vec<_> = files.chain(self.documents.within(dir).filter_map(document)).collect();
        let own = gone.iter().find(|(path, ..)| path == dir);
        let Some((_, author, clock)) = own.or_else(|| gone.iter().max_by_key(|(.., clock)| *clock)) else {
            return Vec::new();
        };
        let is_with_it = |(path, by, at): &&(RelPath, NodeId, u64)| {
            path != dir && by == author && at.abs_diff(*clock) <= TOGETHER
        };
        gone.iter().filter(is_with_it).map(|(path, ..)| path.clone()).collect()
    }

    fn restore_one(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        version: Option<&str>,
    ) -> Result<Option<OpId>, Fault> {
        let document = self.documents.entry_ever(path);
        if document.is_some_and(|entry| !entry.is_gone() || !self.tree.has(path)) {
            self.restore_document(cx, path, version)
        } else {
            self.restore_file(cx, path, version)
        }
    }

    fn restore_file(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        version: Option<&str>,
    ) -> Result<Option<OpId>, Fault> {
        let node = self.tree.node(path);
        let heads = node.map(Node::winning).unwrap_or_default();
        let shows = |content: &Content| node.is_some_and(|node| node.shows(content));
        let is_wanted = |id: &OpId, content: &Content| match version {
            Some(prefix) => id.to_string().starts_with(prefix),
            None => *content != Content::Deleted && !shows(content) && !self.replica.is_log_end(id),
        };
        // A version that the user names is restored even if it does not count, such as one after a
        // fork.
        let past = self.past(cx, KIND_FILE, path, version.is_none())?;
        let blind = self.replica.keys.blind(path).ok_or(Fault::NoKey)?.map_err(|_| Fault::TooLarge)?;
        let is_purged = |id: &OpId| {
            cx.store.operation(id).is_some_and(|operation| self.purging.covers(&blind, operation.clock))
        };
        let found = past.into_iter().rev().find_map(|(id, body)| match body {
            Body::File(file) if is_wanted(&id, &file.content) && !is_purged(&id) => Some((id, file.content)),
            _ => None,
        });
        let Some((id, content)) = found else { return Ok(None) };
        if !shows(&content) {
            // Earlier trouble with this path is settled by this edit.
            self.files.no_trouble(path);
            self.write(cx, FileVersion::new(path.clone(), content), heads)?;
        }
        Ok(Some(id))
    }

    fn restore_document(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        version: Option<&str>,
    ) -> Result<Option<OpId>, Fault> {
        let changes = self.past(cx, KIND_JSON, path, true)?;
        let last = match version {
            Some(prefix) => changes.iter().rposition(|(id, _)| id.to_string().starts_with(prefix)),
            None => before_last_edit(&changes),
        };
        let Some(last) = last else {
            // The first edit of a document can only be undone while it is incomplete.
            let is_undone = version.is_none()
                && self.documents.unfinished.contains_key(path)
                && self.delete_document(cx, path)?;
            return Ok(changes.first().filter(|_| is_undone).map(|(id, _)| *id));
        };
        let last = changes[last].0;
        match self.documents.document_until(cx, &self.replica, path, last)?.value(cs_crdt::Path::root()) {
            Some(then) => self.put(cx, path, &then)?,
            None => self.delete_document(cx, path)?,
        };
        Ok(Some(last))
    }

    /// Returns the changes of a path in order: all that can be decrypted, or only those that count.
    /// Versions whose operations are lost come first.
    fn past(
        &self,
        cx: &Context,
        kind: u8,
        path: &RelPath,
        must_count: bool,
    ) -> Result<Vec<(OpId, Body)>, Fault> {
        let blind = self.replica.keys.blind(path).ok_or(Fault::NoKey)?.map_err(|_| Fault::TooLarge)?;
        let mut operations = cx.store.document(&self.id, &document_id(kind, &blind));
        if must_count {
            let verdicts = self.replica.verdicts(cx, &operations);
            operations.retain(|operation| verdicts.get(&operation.id()) == Some(&Verdict::Valid));
        }
        let lost = self.replica.orphans_of(path).map(|orphan| (orphan.id, orphan.content.clone()));
        let version = |(id, content)| (id, Body::File(FileVersion::new(path.clone(), content)));
        let orphans = lost
            .chain(pruning::removed_on_disk(cx, &self.replica, &self.tree, path))
            .filter(|_| kind == KIND_FILE)
            .map(version);
        let signed = operations
            .into_iter()
            .filter_map(|operation| Some((operation.id(), self.replica.open_body(&operation)?)));
        Ok(orphans.chain(signed).chain(self.replica.drafts_of(kind, path)).collect())
    }
}
