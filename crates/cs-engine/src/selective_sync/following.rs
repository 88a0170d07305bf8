//! Renames absent files together with their directory (NODE-24).
//!
//! A user who renames a directory in the folder moves only the files that are here. The others
//! would stay under the old name on all devices. So after each scan, this device looks for
//! directories that are gone, and whose files are all in one new directory now.

use std::collections::BTreeMap;

use crate::context::Context;
use crate::files::tree::Node;
use crate::selective_sync::Parts;
use crate::space::Space;
use cs_folder::{Content, LocalChange, RelPath};

/// A directory counts as new for this time, in milliseconds. A scan may take that long.
const NEW_MS: u64 = 60 * 60 * 1000;

/// The paths that the present scan found deleted, with what they held.
pub(crate) type Deleted = BTreeMap<RelPath, Content>;

impl Space {
    /// Notes a local change before it becomes a version.
    pub(crate) fn note_deleted(&mut self, change: &LocalChange) {
        if change.content == Content::Deleted
            && *self.tree.parts() != Parts::default()
            && let Some(before) = self.tree.node(&change.path).and_then(Node::winner)
        {
            self.moved.deleted.insert(change.path.clone(), before.content.clone());
        }
    }

    /// Renames the absent files of the directories that the user has renamed.
    pub(crate) fn follow_renames(&mut self, cx: &mut Context) {
        let deleted = std::mem::take(&mut self.moved.deleted);
        for (dir, _) in deleted.iter().filter(|(_, content)| **content == Content::Dir) {
            let has_absent = self.tree.below(dir).any(|(_, node)| !node.is_gone())
                || self.absent().documents_in(dir).next().is_some();
            let to = has_absent.then(|| self.new_name(cx, dir, &deleted)).flatten();
            if let Some(to) = to.filter(|to| self.may_follow(cx, dir, to)) {
                // If this fails, the files stay under the old name.
                let _ = self.relocate(cx, dir, &to);
            }
        }
    }

    /// Returns the only new directory that has all files which were deleted with `dir`.
    fn new_name(&self, cx: &Context, dir: &RelPath, deleted: &Deleted) -> Option<RelPath> {
        let below = deleted.range(dir..).take_while(|(path, _)| dir.holds(path));
        let files: Vec<_> = below.filter(|(_, content)| **content != Content::Dir).collect();
        let is_new = |node: &Node| {
            let head = node.winner().filter(|head| head.content == Content::Dir && head.author == cx.me);
            head.is_some_and(|head| head.unix_ms() + NEW_MS > cx.unix_ms())
        };
        let has_all = |to: &RelPath| {
            let now = |path: &RelPath| Some(&self.tree.node(&path.moved(dir, to)?)?.winner()?.content);
            !files.is_empty() && files.iter().all(|(path, content)| now(path) == Some(*content))
        };
        let mut found = self.tree.iter().filter(|(to, node)| is_new(node) && has_all(to));
        found.next().filter(|_| found.next().is_none()).map(|(to, _)| to)
    }

    /// Whether the rest of a directory can be renamed, without replacing or losing anything.
    fn may_follow(&self, cx: &Context, from: &RelPath, to: &RelPath) -> bool {
        let files = self.tree.below(from).filter(|(_, node)| !node.is_gone() && !node.is_dir());
        let is_free = |new: RelPath| !self.tree.has(&new) && self.documents.entry(&new).is_none();
        let mut paths = files.map(|(path, _)| path).chain(self.absent().documents_in(from));
        paths.all(|path| path.moved(from, to).is_some_and(is_free))
            && !self.absent().has_conflict_in(from)
            && self.survives_rename(cx, from)
    }
}
