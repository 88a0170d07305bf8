//! Finds the old versions of files and documents that `restore` brings back.
//!
//! A restoration is an edit like any other, so it reaches all devices. The content of an old
//! version may have to come from devices that still keep it.

use cs_crdt::Json;
use cs_folder::{Content, FileVersion, RelPath, is_reserved};
use cs_identity::control::Verdict;
use cs_identity::{NodeId, OpId};

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::documents::list::Entry;
use crate::documents::{Documents, before_last_edit};
use crate::files::View;
use crate::files::groups::Groups;
use crate::files::guest_dirs;
use crate::files::merging::renamed_dirs::RenamedDirs;
use crate::files::paths::Paths;
use crate::files::renames::{former_names, of_successor};
use crate::files::tree::{PathNode, Tree};
use crate::history::pruning;
use crate::history::purging::Purging;
use crate::history::whole::Cuts;
use crate::replica::body::{KIND_FILE, KIND_JSON};
use crate::replica::keys::document_id;
use crate::replica::{Body, Replica};

/// If a device deletes a directory and files in it within this time, they count as deleted
/// together. One minute, in units of the hybrid clock.
const TOGETHER: u64 = 60_000 << 16;

/// A deleted path, with the author and the hybrid time.
type Deletion = (RelPath, NodeId, u64);

/// The history of all paths of a space.
pub(crate) struct Past<'a> {
    pub(crate) replica: &'a Replica,
    pub(crate) tree: &'a Tree,
    pub(crate) documents: &'a Documents,
    pub(crate) purging: &'a Purging,
    pub(crate) groups: &'a Groups,
    pub(crate) paths: &'a Paths,
    pub(crate) renamed_dirs: &'a RenamedDirs,
    pub(crate) cuts: Cuts,
}

/// The edit that restores a path.
pub(crate) enum Restoration {
    /// The file has that content already.
    Nothing,
    /// A version of a file that replaces `deps`.
    File { content: Content, deps: Vec<OpId> },
    /// The value of a document. `None` deletes it.
    Document(Option<Json>),
}

impl Past<'_> {
    /// Returns `path`, and what was deleted below it unless a version is named. Leaves out what comes back
    /// only with its group.
    pub(crate) fn paths_to_restore(&self, path: &RelPath, version: Option<&str>) -> Vec<RelPath> {
        let mut paths = if version.is_none() { self.deleted_below(path) } else { Vec::new() };
        // A directory that is still there has no earlier version to restore.
        if paths.is_empty() || self.tree.node(path).is_none_or(PathNode::is_gone) {
            paths.insert(0, path.clone());
        }
        paths.retain(|path| self.groups.whole(path).is_none());
        paths
    }

    /// Whether all that was deleted below a directory is from before its guests came.
    pub(crate) fn hides_from_guests(&self, dir: &RelPath) -> bool {
        let mut gone = self.deletions_below(dir);
        gone.retain(|(path, ..)| path != dir);
        !gone.is_empty() && self.since_guests(gone).is_empty()
    }

    fn since_guests(&self, mut gone: Vec<Deletion>) -> Vec<Deletion> {
        for (since_ms, guests) in guest_dirs::parts_at(self.replica, u64::MAX).into_values() {
            gone.retain(|(path, _, clock)| !guests.path.holds(path) || clock >> 16 > since_ms);
        }
        gone
    }

    fn deletions_below(&self, dir: &RelPath) -> Vec<Deletion> {
        let file = |(path, node): (&RelPath, &PathNode)| {
            let winner = node.winner().filter(|winner| winner.content == Content::Deleted)?;
            // Programs delete journals and objects in their ordinary work.
            let is_upkeep =
                is_reserved(path) || self.groups.whole(path).is_some_and(|it| self.tree.has(&it.anchor));
            (!is_upkeep).then(|| (path.clone(), winner.author, winner.clock))
        };
        let document = |(path, entry): (&RelPath, &Entry)| {
            let author = entry.author.filter(|_| entry.is_gone() && !self.tree.has(path))?;
            Some((path.clone(), author, entry.clock))
        };
        let files = self.tree.below(dir).filter_map(file);
        files.chain(self.documents.within(dir).filter_map(document)).collect()
    }

    /// Returns the files and documents that were deleted together with a directory. If it was not
    /// deleted itself, returns those of the last deletion below it. Leaves out what guests would get although it was
    /// deleted before they had its directory.
    pub(super) fn deleted_below(&self, dir: &RelPath) -> Vec<RelPath> {
        let gone = self.since_guests(self.deletions_below(dir));
        let own = gone.iter().find(|(path, ..)| path == dir);
        let Some((_, author, clock)) = own.or_else(|| gone.iter().max_by_key(|(.., clock)| *clock)) else {
            return Vec::new();
        };
        let is_with_it =
            |(path, by, at): &&Deletion| path != dir && by == author && at.abs_diff(*clock) <= TOGETHER;
        gone.iter().filter(is_with_it).map(|(path, ..)| path.clone()).collect()
    }

    /// Returns the version to restore, and the edit that does so. `None` if there is no such
    /// version.
    pub(crate) fn restoration(
        &self,
        cx: &Context,
        path: &RelPath,
        version: Option<&str>,
    ) -> Result<Option<(OpId, Restoration)>, Fault> {
        let document = self.documents.entry_ever(path);
        if document.is_some_and(|entry| !entry.is_gone() || !self.tree.has(path)) {
            return self.of_document(cx, path, version);
        }
        let names = std::iter::once((path.clone(), u64::MAX)).chain(former_names(cx, self.replica, path));
        names
            .map(|(name, until)| self.of_file(cx, path, (&name, until), version))
            .find_map(Result::transpose)
            .transpose()
    }

    /// Searches the versions that a file had under a name, up to a hybrid time.
    pub(super) fn of_file(
        &self,
        cx: &Context,
        path: &RelPath,
        (name, until): (&RelPath, u64),
        version: Option<&str>,
    ) -> Result<Option<(OpId, Restoration)>, Fault> {
        let node = self.tree.node(path);
        let deps = node.map(PathNode::winning).unwrap_or_default();
        let shows = |content: &Content| node.is_some_and(|node| node.shows(content));
        let of_another = View::new(self.tree, self.replica).of_departed_file(cx, path);
        let is_wanted = |id: &OpId, content: &Content| match version {
            Some(prefix) => id.to_string().starts_with(prefix),
            None if until == u64::MAX && of_another.contains(id) => false,
            None => *content != Content::Deleted && !shows(content) && !self.replica.is_log_end(id),
        };
        // A version that the user names is restored even if it does not count, such as one after a
        // fork.
        let past = self.changes(cx, KIND_FILE, name, version.is_none())?;
        let blinds = [path, name].map(|it| self.replica.prefix_of(it));
        let of_successor = of_successor(cx, self.replica, name, until);
        let is_left_out = |id: &OpId| {
            let is_purged = |clock| blinds.iter().any(|blind| self.purging.covers(blind, clock));
            let clock = cx.store.operation(id).map(|operation| operation.clock);
            of_successor.contains(id) || clock.is_some_and(|clock| clock > until || is_purged(clock))
        };
        let found = past.into_iter().rev().find_map(|(id, body)| match body {
            Body::File(file) if is_wanted(&id, &file.content) && !is_left_out(&id) => {
                Some((id, file.content))
            }
            _ => None,
        });
        let Some((id, content)) = found else { return Ok(None) };
        Ok(Some((
            id,
            if shows(&content) { Restoration::Nothing } else { Restoration::File { content, deps } },
        )))
    }

    fn of_document(
        &self,
        cx: &Context,
        path: &RelPath,
        version: Option<&str>,
    ) -> Result<Option<(OpId, Restoration)>, Fault> {
        let changes = self.changes(cx, KIND_JSON, path, true)?;
        let last = match version {
            Some(prefix) => changes.iter().rposition(|(id, _)| id.to_string().starts_with(prefix)),
            None => before_last_edit(&changes),
        };
        let Some(last) = last else {
            // The first edit of a document can only be undone while it is incomplete.
            let is_undone = version.is_none()
                && self.documents.unfinished.contains_key(path)
                && self.documents.entry(path).is_some();
            return Ok(changes
                .first()
                .filter(|_| is_undone)
                .map(|(id, _)| (*id, Restoration::Document(None))));
        };
        let last = changes[last].0;
        let then = self.documents.document_until(cx, self.replica, path, last)?.json(cs_crdt::Path::root());
        Ok(Some((last, Restoration::Document(then))))
    }

    /// Returns the changes of a path in order: all that can be decrypted, or only those that count.
    /// Versions whose operations are lost come first.
    fn changes(
        &self,
        cx: &Context,
        kind: u8,
        path: &RelPath,
        must_count: bool,
    ) -> Result<Vec<(OpId, Body)>, Fault> {
        let blind = self.replica.keys.blind(path).ok_or(Fault::NoKey)?.map_err(|_| Fault::TooLarge)?;
        let mut operations = cx.store.document(&self.replica.id, &document_id(kind, &blind));
        if must_count {
            let verdicts = self.replica.verdicts(cx, &operations);
            operations.retain(|operation| verdicts.get(&operation.id()) == Some(&Verdict::Valid));
        }
        let lost = self.tree.orphans.of(self.replica, path).map(|orphan| (orphan.id, orphan.content.clone()));
        let version = |(id, content)| (id, Body::File(FileVersion::new(path.clone(), content)));
        let signed = operations
            .into_iter()
            .filter_map(|operation| Some((operation.id(), self.replica.open_body(&operation)?)));
        let signed = Vec::from_iter(signed);
        let orphans = lost
            .filter(|(id, content)| !must_count || !is_damaged_copy(id, content, &signed))
            .chain(pruning::removed_on_disk(cx, self.replica, self.tree, path))
            .filter(|_| kind == KIND_FILE)
            .map(version);
        Ok(Vec::from_iter(orphans)
            .into_iter()
            .chain(signed)
            .chain(self.replica.drafts_of(kind, path))
            .collect())
    }
}

/// Whether kept bytes never were a version, but have the size and the time of one.
fn is_damaged_copy(id: &OpId, kept: &Content, versions: &[(OpId, Body)]) -> bool {
    let stat = |content: &Content| match content {
        Content::File { size, mtime_ns, .. } => Some((*size, *mtime_ns)),
        _ => None,
    };
    kept.any_version() == Some(*id)
        && versions
            .iter()
            .any(|(_, body)| matches!(body, Body::File(file) if stat(&file.content) == stat(kept)))
}
