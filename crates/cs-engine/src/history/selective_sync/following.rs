//! Renames absent files together with their directory (NODE-24).
//!
//! A user who renames a directory in the folder moves only the files that are here. The others
//! would stay under the old name on all devices. So after each scan, this device looks for
//! directories that are gone, and whose files are all in one new directory now.

use std::collections::BTreeMap;

use cs_folder::{Content, LocalChange, RelPath};

use crate::base::context::Context;
use crate::files::selection::Selection;
use crate::files::tree::{PathNode, Tree};
use crate::history::selective_sync::Moved;

/// A directory counts as new for this time, in milliseconds. A scan may take that long.
const NEW_MS: u64 = 60 * 60 * 1000;

/// The paths that the present scan found deleted, with what they held.
#[derive(Debug, Default)]
pub(crate) struct Deleted(BTreeMap<RelPath, Content>);

impl Moved {
    /// Notes a local change before it becomes a version.
    pub(crate) fn note_deleted(&mut self, tree: &Tree, change: &LocalChange) {
        if change.content == Content::Deleted
            && *tree.selection() != Selection::default()
            && let Some(before) = tree.node(&change.path).and_then(PathNode::winner)
        {
            self.deleted.0.insert(change.path.clone(), before.content.clone());
        }
    }

    /// Returns what the scan that has just ended found deleted.
    pub(crate) fn take_deleted(&mut self) -> Deleted {
        std::mem::take(&mut self.deleted)
    }
}

impl Deleted {
    pub(crate) fn directories(&self) -> impl Iterator<Item = &RelPath> {
        self.0.iter().filter(|(_, content)| **content == Content::Dir).map(|(dir, _)| dir)
    }

    /// Returns the only new directory that has all files which were deleted with `dir`.
    pub(crate) fn new_name(&self, cx: &Context, tree: &Tree, dir: &RelPath) -> Option<RelPath> {
        let below = self.0.range(dir..).take_while(|(path, _)| dir.holds(path));
        let files: Vec<_> = below.filter(|(_, content)| **content != Content::Dir).collect();
        let is_new = |node: &PathNode| {
            let head = node.winner().filter(|head| head.content == Content::Dir && head.author == cx.me);
            head.is_some_and(|head| head.unix_ms() + NEW_MS > cx.unix_ms())
        };
        let has_all = |to: &RelPath| {
            let now = |path: &RelPath| Some(&tree.node(&path.moved(dir, to)?)?.winner()?.content);
            !files.is_empty() && files.iter().all(|(path, content)| now(path) == Some(*content))
        };
        let mut found = tree.iter().filter(|(to, node)| is_new(node) && has_all(to));
        found.next().filter(|_| found.next().is_none()).map(|(to, _)| to)
    }
}
