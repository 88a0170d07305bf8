//! Handles the removed versions that a device still has (NODE-44).
//!
//! - A folder that was away may hold a removed version. Its operation stays in the store until the
//!   folder has another one. It shows what a deletion would destroy, and whether a file was edited.
//! - A list can become void after some members have deleted its versions. Other members then still
//!   have the oldest versions, but nobody has those that replaced them.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_identity::{OpId, Signed};
use cs_store::Operation;

use crate::context::Context;
use crate::pruning::{DAY, LEAST_DAYS};
use crate::space::files::tree::Node;
use crate::space::{FolderState, Space};
use cs_folder::{Content, KeptVersion, RelPath};

impl Space {
    /// Returns the removed versions whose operations this device still needs. `None` if it does not
    /// know what its folder holds.
    pub(crate) fn removed_in_use(&self) -> Option<BTreeSet<OpId>> {
        let held = self.tree.iter().flat_map(|(_, node)| node.on_disk);
        let used = held.chain(self.replica.drafts.iter().flat_map(|(_, draft)| &draft.deps).copied());
        let removed = used.filter(|id| self.replica.fates.removed.contains(id));
        matches!(self.files.state, FolderState::None | FolderState::Ready).then(|| removed.collect())
    }

    /// Returns the removed versions that the folder holds at a path.
    pub(crate) fn removed_on_disk(&self, cx: &Context, path: &RelPath) -> Vec<(OpId, Content)> {
        let held = self.tree.node(path).into_iter().flat_map(|node| &node.on_disk);
        let removed = held.filter(|id| self.replica.fates.removed.contains(id));
        removed.filter_map(|id| Some((*id, self.replica.content_of(cx, id)?))).collect()
    }

    /// Notes that the folder has replaced the file at a path. If that was a removed version, it can
    /// still be restored from the old versions.
    pub(crate) fn note_removed_replaced(&mut self, cx: &Context, path: &RelPath) {
        if self.replica.fates.gone() == 0 {
            return;
        }
        let files =
            self.removed_on_disk(cx, path).into_iter().filter(|(_, it)| matches!(it, Content::File { .. }));
        let kept = |(id, content)| KeptVersion {
            path: path.clone(),
            content,
            versions: vec![id],
            kept_unix_ms: cx.unix_ms(),
        };
        self.take_kept(cx, files.map(kept).collect());
    }

    /// Whether an old version in the folder was removed from the history, and is about to be deleted.
    pub(crate) fn is_expired(&self, cx: &Context, id: &OpId, kept_unix_ms: u64) -> bool {
        let age = Duration::from_millis(cx.unix_ms().saturating_sub(kept_unix_ms));
        self.replica.fates.removed.contains(id) && age >= DAY * LEAST_DAYS
    }

    /// Returns the versions that a version of a file replaces. `None` if it was replaced itself.
    ///
    /// A void list is believed only where the history has a gap: a version that names a missing one
    /// replaces the earlier versions in that list.
    pub(crate) fn replaced_by(&mut self, operation: &Signed<Operation>, path: &RelPath) -> Option<Vec<OpId>> {
        let (fates, mut replaced) = (&self.replica.fates, operation.deps.clone());
        let gap = self.pruning.gaps.get(&operation.document).copied().unwrap_or(0);
        if operation.clock < gap && fates.is_said_replaced(&operation.id()) {
            return None;
        }
        if replaced.iter().any(|dep| fates.is_said_replaced(dep) && !self.replica.knows(dep)) {
            let heads = self.tree.node(path).map(Node::heads).unwrap_or_default().iter();
            let earlier =
                heads.filter(|head| head.clock < operation.clock && fates.is_said_replaced(&head.id));
            replaced.extend(earlier.map(|head| head.id));
            self.pruning.gaps.insert(operation.document, gap.max(operation.clock));
        }
        Some(replaced)
    }
}
