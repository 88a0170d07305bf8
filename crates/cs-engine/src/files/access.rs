//! Notes which users of a machine may read a file. Each version carries this, so that other folders
//! can set it too. Also decides when a new time or mode alone is an edit.

use cs_identity::OpId;

use crate::context::Context;
use crate::files::tree::Node;
use crate::space::Space;
use cs_folder::{Access, Content, LocalChange, RelPath};

impl Space {
    /// Notes who may read these paths, as the user of this device decided. The folder's report of
    /// the edits follows.
    pub(crate) fn note_access(&mut self, chosen: Vec<(RelPath, Access)>) {
        self.files.chosen.extend(chosen);
    }

    /// Returns who may read the version that belongs in the folder.
    pub(crate) fn access_of(&self, path: &RelPath) -> Option<Access> {
        if let Some(merged) = self.merging.placing(path) {
            return Some(self.tree.inherited_access(merged));
        }
        self.projection
            .readers_of(path)
            .or_else(|| Some(self.tree.access(&self.tree.node(path)?.winner()?.id)))
    }

    /// Whether an edit changes only the time or the [`Access`] of the newest version. That is an
    /// edit, although all bytes are the same. Files that were in the folder before it joined are an
    /// exception, since their times mean nothing.
    pub(crate) fn is_new_meta(&self, change: &LocalChange) -> bool {
        let Some((node, winner)) = self.tree.node(&change.path).and_then(|node| Some((node, node.winner()?)))
        else {
            return false;
        };
        let chosen = self.files.chosen.get(&change.path);
        let is_newest = !change.base.is_empty() && node.winning().iter().all(|id| change.base.contains(id));
        let is_other = chosen.is_some_and(|access| *access != self.tree.access(&winner.id));
        is_newest && (is_other || winner.content != change.content)
    }

    /// Whether a file still has the data of the versions `base`, which other devices have since
    /// replaced or deleted. Only its time or its readers have changed then. That is not treated as
    /// an edit, since it would bring back the old data.
    pub(crate) fn only_touches_old(
        &self,
        cx: &Context,
        path: &RelPath,
        content: &Content,
        base: &[OpId],
    ) -> bool {
        let heads = self.tree.node(path).map(Node::heads).unwrap_or_default();
        let is_old_and_equal = |id: &OpId| {
            heads.iter().all(|head| head.id != *id)
                && self.replica.content_of(cx, id).is_some_and(|old| old.same_data(content))
        };
        let is_replaced = heads.iter().all(|head| !head.content.same_data(content));
        matches!(content, Content::File { .. })
            && is_replaced
            && !heads.is_empty()
            && !base.is_empty()
            && base.iter().all(is_old_and_equal)
    }
}
