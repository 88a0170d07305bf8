//! Tells an edit from a swap, in a folder that has lost its index.
//!
//! A changed file may be taken for an edit of the last version. But if that version is found under another name, the
//! file has only taken its place, and must not supersede it. So such changes wait for the end of the scan.

use std::collections::{BTreeMap, BTreeSet};

use cs_folder::{Content, LocalChange, RelPath};

use crate::base::context::Context;
use crate::files::tree::Head;
use crate::files::{Files, View};

#[derive(Debug, Default)]
pub(super) struct Unindexed {
    waiting: BTreeMap<RelPath, LocalChange>,
    /// The contents that the waiting changes would supersede, and that the folder still has.
    moved: BTreeSet<Content>,
}

impl Files {
    /// Keeps the changes that must wait, and returns the others.
    pub(crate) fn defer_unindexed(&mut self, view: View<'_>, changes: Vec<LocalChange>) -> Vec<LocalChange> {
        if !self.is_rebuilding_index() || self.joining.ours().is_some() {
            return changes;
        }
        let mut others = Vec::new();
        for change in changes {
            self.unindexed.waiting.remove(&change.path);
            let is_other = |it: &Content| !it.same_data(&change.content);
            if change.base.is_empty() && view.newest_data(&change.path).is_some_and(is_other) {
                self.unindexed.waiting.insert(change.path.clone(), change);
            } else {
                others.push(change);
            }
        }
        others
    }

    /// Returns the changes that have waited. Call it when the scan has ended.
    pub(crate) fn take_unindexed(&mut self, cx: &Context, view: View<'_>) -> Vec<LocalChange> {
        let changes = Vec::from_iter(std::mem::take(&mut self.unindexed.waiting).into_values());
        let superseded = BTreeSet::from_iter(changes.iter().filter_map(|it| view.newest_data(&it.path)));
        if !superseded.is_empty() {
            // A copy that has long had its name shows no rename.
            let is_new = |it: &Head| it.unix_ms() >= self.opened_unix_ms || view.is_arrival(cx, &it.id);
            let nodes = view.tree.iter().map(|(_, node)| node);
            let nodes = nodes.filter(|node| !node.is_settled() || node.winner().is_some_and(is_new));
            let held = nodes.filter_map(|node| view.content_held(cx, &node));
            let found = held.chain(changes.iter().map(|it| it.content.clone()));
            self.unindexed.moved = found.filter(|it| superseded.contains(it)).collect();
        }
        changes
    }

    /// Whether the scan that rebuilds the index has found the newest version of a path under another name.
    pub(crate) fn was_displaced(&self, view: View<'_>, path: &RelPath) -> bool {
        self.is_rebuilding_index()
            && view.newest_data(path).is_some_and(|it| self.unindexed.moved.contains(it))
    }
}

impl View<'_> {
    fn newest_data(&self, path: &RelPath) -> Option<&Content> {
        Some(&self.tree.node(path)?.winner()?.content).filter(|it| it.size() > 0)
    }
}
