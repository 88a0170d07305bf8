//! Lists and counts the files, documents and conflicts of a space.

use cs_folder::{Content, RelPath, is_reserved};
use cs_proto::api;
use cs_proto::wire::Holding;

use crate::base::context::Context;
use crate::base::text::{NAMED, show};
use crate::documents::Documents;
use crate::documents::list::Entry;
use crate::files::selection::Selection;
use crate::files::tree::{PathNode, Tree};
use crate::files::versions::{sides_as_saved, version};
use crate::files::{Files, FolderState, View};
use crate::replica::Replica;
use crate::replica::replication::summaries::{
    FOLDER_FAILED, FULL_DISK, HOLDS_DELETIONS, NO_FOLDER, ONLY_A_PART, SKIPS_PATHS,
};

/// The content of a space, as this device knows it.
pub(crate) struct Listing<'a> {
    pub(crate) replica: &'a Replica,
    pub(crate) tree: &'a Tree,
    pub(crate) documents: &'a Documents,
    pub(crate) files: &'a Files,
}

impl Listing<'_> {
    /// Returns the file and the user's document at a path. It rarely has both.
    pub(crate) fn entries_at(&self, path: &RelPath) -> impl Iterator<Item = api::Entry> {
        let file = self.tree.node(path).and_then(|node| self.entry(path, node));
        let document = self.documents.list.get(path).filter(|entry| !entry.is_gone() && !is_reserved(path));
        file.into_iter().chain(document.map(|entry| self.document_entry(path, entry)))
    }

    /// Returns the file, or else the document, at a path.
    pub(crate) fn entry_at(&self, path: &RelPath) -> Option<api::Entry> {
        let file = self.tree.node(path).and_then(|node| self.entry(path, node));
        file.or_else(|| Some(self.document_entry(path, self.documents.entry(path)?)))
    }

    fn document_entry(&self, path: &RelPath, entry: &Entry) -> api::Entry {
        api::Entry {
            path: show(path),
            kind: "document".to_owned(),
            size: 0,
            changed_unix_ms: entry.clock >> 16,
            author: entry.author.map(|a| self.replica.members.device_of(&a).to_string()).unwrap_or_default(),
            by: None,
            conflict: self.documents.in_conflict.contains(path),
            pending: false,
            elsewhere: false,
        }
    }

    /// Returns the largest files whose content is being fetched.
    pub(crate) fn arriving(&self) -> Vec<api::Entry> {
        let paths = self.files.paths.applying().filter(|path| !self.files.paths.is_stranded(path));
        let entries = paths.filter_map(|path| self.entry(path, self.tree.node(path)?));
        let mut entries: Vec<api::Entry> = entries.filter(|entry| entry.size > 0).collect();
        entries.sort_by_key(|entry| std::cmp::Reverse(entry.size));
        entries.truncate(NAMED);
        entries
    }

    fn entry(&self, path: &RelPath, node: &PathNode) -> Option<api::Entry> {
        let winner = node.winner()?;
        let (kind, size) = match &winner.content {
            Content::File { size, .. } => ("file", *size),
            Content::Dir => ("directory", 0),
            Content::Symlink { .. } => ("link", 0),
            Content::Deleted => return None,
        };
        let is_unfit = node.needs_change() && self.files.paths.is_unfit(path);
        Some(api::Entry {
            path: show(path),
            kind: kind.to_owned(),
            size,
            changed_unix_ms: winner.unix_ms(),
            author: winner.author.to_string(),
            by: None,
            conflict: node.in_conflict() && !self.files.groups.hides_conflict(path)
                || self.files.groups.conflict_at(path) == Some(path),
            pending: self.files.state != FolderState::None && node.needs_change() && !is_unfit,
            elsewhere: node.is_elsewhere() || is_unfit,
        })
    }

    /// Returns the conflicts, or the one of a path, for `conflicts`.
    pub(crate) fn conflicts(&self, cx: &Context, only: Option<&RelPath>) -> Vec<api::Conflict> {
        let wanted = |path: &&RelPath| only.is_none_or(|o| o == *path);
        let conflict = |path: &RelPath| {
            let node = self.tree.node(path)?;
            let winner = node.winner()?;
            let mut sides = Vec::from_iter(std::iter::once(winner).chain(node.losers()));
            // The winner may still wait, as a setting of git does.
            sides.sort_by_key(|it| !node.on_disk.contains(&it.id));
            let versions = sides_as_saved(cx, self.replica, &sides).into_iter().map(|it| version(cx, &it));
            Some(api::Conflict { path: show(path), versions: versions.collect() })
        };
        let documents = self.documents.in_conflict.iter().filter(wanted).map(|path| api::Conflict {
            path: show(path),
            versions: self
                .documents
                .sides(cx, self.replica, path)
                .into_iter()
                .map(|side| side.version)
                .collect(),
        });
        let (groups, view) = (&self.files.groups, View::new(self.tree, self.replica));
        let roots =
            groups.conflicts().filter(|root| only.is_none_or(|it| groups.conflict_at(it) == Some(root)));
        let of_groups = roots.filter_map(|root| groups.conflict(cx, view, root));
        self.files_in_conflict()
            .filter(wanted)
            .filter_map(conflict)
            .chain(of_groups)
            .chain(documents)
            .collect()
    }

    fn files_in_conflict(&self) -> impl Iterator<Item = &RelPath> {
        self.tree.conflicts().iter().filter(|path| !self.files.groups.hides_conflict(path))
    }

    /// Returns how many files, groups and documents are in conflict.
    pub(crate) fn count_conflicts(&self) -> u64 {
        (self.files_in_conflict().count()
            + self.files.groups.conflicts().count()
            + self.documents.in_conflict.len()) as u64
    }

    /// Returns how many files are known here whose content has not arrived yet.
    pub(crate) fn files_wanted(&self) -> u64 {
        if self.files.state == FolderState::None {
            return 0;
        }
        (self.tree.lacking().files - self.tree.absent().files)
            .saturating_sub(self.files.left_out(self.tree).files)
    }

    /// Returns what this device reports to others about its folder.
    pub(crate) fn holding(&self) -> Holding {
        let (known, lacking) = (self.tree.totals().files, self.files.lacking(self.tree));
        let is_full = || self.files.paths.is_disk_full();
        let trouble = match self.files.state {
            FolderState::None => NO_FOLDER,
            FolderState::Failed(_) => FOLDER_FAILED,
            _ if lacking > 0 && is_full() => FULL_DISK,
            _ if self.files.deletions.is_holding() => HOLDS_DELETIONS,
            _ if !self.replica.scope.wanted.is_whole() => ONLY_A_PART,
            _ if *self.tree.selection() != Selection::default() => SKIPS_PATHS,
            _ => 0,
        };
        Holding { files: known - lacking, known, trouble }
    }
}
