//! Follows the scan that rebuilds a lost index, also across restarts.
//!
//! Such a folder knows no inodes, so a swap looks like two edits, each of which would supersede a file that still
//! exists. But that file is found with its content and time under another name. So changes of known files wait for the
//! end of the scan, which shows these renames.

use std::collections::BTreeMap;

use cs_folder::{Content, LocalChange, RelPath, Renamed};

use crate::base::context::Context;
use crate::files::tree::{Head, PathNode, Tree};
use crate::files::{Files, View};

/// The key prefix of [`Unindexed::since_ms`] while the scan is unfinished. The ID of the space follows.
const REBUILDING: &[u8] = b"rebuilding/";

#[derive(Debug, Default)]
pub(super) struct Unindexed {
    /// When the folder first opened without its index.
    pub(super) since_ms: u64,
    waiting: BTreeMap<RelPath, LocalChange>,
}

impl Files {
    /// Notes that the folder has opened. An index that was rebuilt in part counts as empty.
    pub(super) fn begin_rebuilding(&mut self, cx: &mut Context, tree: &Tree) {
        let key = self.rebuilding_key();
        let began = Some(cx.store.count(&key)).filter(|it| *it > 0);
        self.unindexed = Unindexed { since_ms: began.unwrap_or(cx.unix_ms()), waiting: BTreeMap::new() };
        if began.is_some() {
            self.has_empty_index = true;
        } else if self.has_empty_index && tree.len() > 0 {
            cx.store.put_local(&key, &cx.unix_ms().to_le_bytes());
        }
    }

    /// Notes that the first scan has ended.
    pub(crate) fn end_rebuilding(&self, cx: &mut Context) {
        if cx.store.local(&self.rebuilding_key()).is_some() {
            cx.store.remove_local(&self.rebuilding_key());
        }
    }

    fn rebuilding_key(&self) -> Vec<u8> {
        [REBUILDING, self.space.as_bytes()].concat()
    }

    /// Keeps the changes that must wait, and returns the others.
    pub(crate) fn defer_unindexed(&mut self, view: View<'_>, changes: Vec<LocalChange>) -> Vec<LocalChange> {
        if !self.is_rebuilding_index() || self.joining.ours().is_some() {
            return changes;
        }
        let mut others = Vec::new();
        for change in changes {
            self.unindexed.waiting.remove(&change.path);
            let newest = view.tree.node(&change.path).and_then(PathNode::winner);
            let differs = newest.is_some_and(|it| !it.content.same_data(&change.content));
            if differs && change.base.is_empty() && change.content.size() > 0 {
                self.unindexed.waiting.insert(change.path.clone(), change);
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
        let mut changes = std::mem::take(&mut self.unindexed.waiting);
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
        let is_new = |it: &&Head| it.unix_ms() >= self.unindexed.since_ms;
        // A copy that had its name before shows no rename. A resumed scan would search the tree for each of its steps.
        let searched = (!self.has_records).then(|| view.tree.iter());
        let new_files = searched.into_iter().flatten().filter_map(|(path, node)| {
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
