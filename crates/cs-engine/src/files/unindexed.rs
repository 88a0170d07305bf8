//! Finds the files that have made room for others while the folder had no index.
//!
//! Such a folder knows no inodes, so a swap looks like two edits, each of which would supersede a file that still
//! exists. But that file is found with its content and time under another name. So changes of known files wait for the
//! end of the scan, which shows these renames.

use std::collections::BTreeMap;

use cs_folder::{Content, LocalChange, RelPath, Renamed};

use crate::base::context::Context;
use crate::files::tree::{Head, PathNode};
use crate::files::{Files, View};

/// The changes that wait, by their paths.
#[derive(Debug, Default)]
pub(super) struct Unindexed(BTreeMap<RelPath, LocalChange>);

impl Files {
    /// Keeps the changes that must wait, and returns the others.
    pub(crate) fn defer_unindexed(&mut self, view: View<'_>, changes: Vec<LocalChange>) -> Vec<LocalChange> {
        if !self.is_rebuilding_index() || self.joining.ours().is_some() {
            return changes;
        }
        let mut others = Vec::new();
        for change in changes {
            self.unindexed.0.remove(&change.path);
            let newest = view.tree.node(&change.path).and_then(PathNode::winner);
            let differs = newest.is_some_and(|it| !it.content.same_data(&change.content));
            if differs && change.base.is_empty() && change.content.size() > 0 {
                self.unindexed.0.insert(change.path.clone(), change);
            } else {
                others.push(change);
            }
        }
        others
    }

    /// Returns the changes that have waited, and the renames among them.
    pub(crate) fn take_unindexed(
        &mut self,
        cx: &Context,
        view: View<'_>,
    ) -> (Vec<Renamed>, Vec<LocalChange>) {
        let mut changes = std::mem::take(&mut self.unindexed.0);
        let renames = self.renames_among(cx, view, &changes);
        for rename in &renames {
            changes.entry(rename.from.clone()).and_modify(|it| it.base.clone_from(&rename.versions));
        }
        (renames, changes.into_values().collect())
    }

    fn renames_among(
        &self,
        cx: &Context,
        view: View<'_>,
        changes: &BTreeMap<RelPath, LocalChange>,
    ) -> Vec<Renamed> {
        let mut replaced =
            BTreeMap::from_iter(changes.keys().filter_map(|it| Some((view.newest_data(it)?, it))));
        if replaced.is_empty() {
            return Vec::new();
        }
        let is_new = |it: &&Head| it.unix_ms() >= self.opened_unix_ms;
        // A copy that had its name before shows no rename.
        let new_files = view.tree.iter().filter_map(|(path, node)| {
            let head = node.sides_on_disk().find(is_new)?;
            Some((path, head.content.clone()))
        });
        let found = changes.values().map(|it| (it.path.clone(), it.content.clone())).chain(new_files);
        // Two old versions are rather a swap by another device, which the folder has not followed yet.
        let is_old = |path: &RelPath| {
            let mut members = self.groups.whole(path).into_iter().flat_map(|it| it.tops);
            let is_in_use =
                members.any(|it| view.tree.node(&it).and_then(PathNode::winner).filter(is_new).is_some());
            !is_in_use && changes.get(path).is_some_and(|it| view.known_as(cx, self, it).is_some())
        };
        let rename = |(to, content)| {
            let from = replaced.remove(&content).filter(|from| !is_old(from) || !is_old(&to))?;
            Some(Renamed::of_file(from.clone(), view.tree.node(from)?.winning(), to, content))
        };
        found.filter_map(rename).collect()
    }
}

impl View<'_> {
    fn newest_data(&self, path: &RelPath) -> Option<&Content> {
        Some(&self.tree.node(path)?.winner()?.content).filter(|it| it.size() > 0)
    }
}
