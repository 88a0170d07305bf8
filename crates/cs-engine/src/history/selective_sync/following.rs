//! Renames absent files together with their directory (NODE-24).
//!
//! A user who renames a directory in the folder moves only the files that are here. The others
//! would stay under the old name on all devices. So after each scan, this device looks for
//! directories that are gone, and that have a new name.

use std::collections::BTreeMap;

use cs_folder::{Content, LocalChange, RelPath};

use crate::base::context::Context;
use crate::files::View;
use crate::files::renames::guesses;
use crate::files::selection::Selection;
use crate::files::tree::{PathNode, Tree};
use crate::history::selective_sync::Moved;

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

    /// Returns the name that one of these directories has now.
    pub(crate) fn new_name(&self, cx: &Context, view: View<'_>, dir: &RelPath) -> Option<RelPath> {
        guesses::new_dir(cx, view, &self.0, dir)
    }
}
