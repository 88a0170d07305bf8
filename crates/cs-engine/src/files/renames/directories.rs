//! Tells apart the directories that have had one name.
//!
//! Each edit names the version of the directory in which it was saved. So it belongs to that directory,
//! also if another one has the name when the edit arrives.

use cs_folder::{Content, Departure, FileVersion, RelPath};
use cs_identity::OpId;

use super::{NewName, RENAMES_MAX};
use crate::base::context::Context;
use crate::files::View;
use crate::files::tree::Head;
use crate::files::versions::file_versions;
use crate::replica::drafts::Edit;

/// A directory above a version, which another device has changed without the knowledge of its author.
pub(crate) struct OutdatedDir {
    pub(crate) path: RelPath,
    /// The hybrid time of the directory's version that the author had.
    pub(crate) seen: u64,
    /// The hybrid time of the entry of that directory which is, or contains, the version.
    pub(crate) entry: u64,
}

impl View<'_> {
    /// Adds to an edit which version of its directory the folder holds.
    pub(crate) fn with_directory(&self, cx: &Context, edit: FileVersion) -> FileVersion {
        let Some(dir) = edit.path.parent().and_then(|dir| self.tree.node(&dir)) else { return edit };
        let held = dir.heads().iter().filter(|it| it.author == cx.me || dir.on_disk.contains(&it.id));
        match held.map(|it| it.clock).max().or_else(|| self.replica.latest(cx, &dir.on_disk)) {
            Some(clock) if edit.content != Content::Deleted => edit.saved_in(clock),
            _ => edit,
        }
    }

    /// Returns the outdated directories above a version, the innermost first.
    pub(crate) fn outdated_dirs(&self, cx: &Context, path: &RelPath, version: &Head) -> Vec<OutdatedDir> {
        let mut outdated = Vec::new();
        let mut entry = version.clone();
        for path in std::iter::successors(path.parent(), RelPath::parent) {
            let seen = self.replica.stored_version(cx, &entry.id).and_then(|it| it.directory_clock());
            let Some((seen, dir)) = seen.zip(self.tree.node(&path)) else { break };
            if let Some(current) = dir.heads().iter().find(|it| it.clock == seen) {
                entry = current.clone();
                continue;
            }
            let held =
                file_versions(cx, self.replica, self.tree, &path).into_iter().find(|it| it.clock >= seen);
            // A scan may report a file before the rename of its directory.
            if dir.heads().iter().all(|it| it.author != entry.author) {
                outdated.push(OutdatedDir { path, seen, entry: entry.clock });
            }
            let Some(held) = held else { break };
            entry = held;
        }
        outdated
    }

    /// Whether the name of a directory belongs to another one now.
    pub(crate) fn is_replaced(&self, cx: &Context, OutdatedDir { path, seen, .. }: &OutdatedDir) -> bool {
        self.last_name(cx, path, *seen).is_some_and(|it| it.path != *path)
            || self.has_other_dir(cx, path, *seen)
    }

    /// If the directory that came to a name at `since` has replaced another, returns the time of that one's last file.
    pub(crate) fn predecessor_until(&self, cx: &Context, dir: &RelPath, since: u64) -> Option<u64> {
        let newest = self.tree.node(dir)?.winner().filter(|it| it.clock != since)?;
        match self.replica.stored_version(cx, &newest.id)?.departure()? {
            (Departure::Dir { stays_until }, _) => Some(stays_until),
            _ => None,
        }
    }

    /// Whether the directory that a path had at a hybrid time was deleted, and another one has got its name.
    /// The later names of that other one are not its own.
    pub(crate) fn has_other_dir(&self, cx: &Context, path: &RelPath, since: u64) -> bool {
        let first = NewName { path: path.clone(), since };
        let names = Vec::from_iter(
            std::iter::successors(Some(first), |name| self.next_name(cx, name)).take(RENAMES_MAX),
        );
        let ends = names.iter().skip(1).map(|next| next.since).chain([u64::MAX]);
        names.iter().zip(ends).any(|(name, until)| self.is_name_reused(cx, name, until))
    }

    fn is_name_reused(&self, cx: &Context, NewName { path: dir, since }: &NewName, until: u64) -> bool {
        let drafts = self.replica.drafts.of(dir).into_iter().filter_map(|(_, draft)| match &draft.edit {
            Edit::File(version) if draft.clock > *since => Some((draft.clock, version.clone())),
            _ => None,
        });
        let deletions =
            self.versions_after(cx, dir, *since).chain(drafts).filter(|(_, it)| it.content != Content::Dir);
        let Some(deleted_at) = deletions.map(|(at, _)| at).min() else { return false };
        let is_dir = |id: &OpId| self.replica.content_of(cx, id) == Some(Content::Dir);
        let continues = |id: &OpId| {
            self.replica.stored_version(cx, id).is_some_and(|it| it.is_restored())
                || self.replica.stored_operation(cx, id).is_some_and(|it| it.deps.iter().any(is_dir))
        };
        let is_new = |it: &Head| {
            it.content == Content::Dir && (deleted_at..until).contains(&it.clock) && !continues(&it.id)
        };
        file_versions(cx, self.replica, self.tree, dir).iter().any(is_new)
    }
}
