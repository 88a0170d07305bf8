//! Handles the removed versions that a device still has (NODE-44).
//!
//! - A folder that was away may hold a removed version. Its operation stays in the store until the
//!   folder has another one. It shows what a deletion would destroy, and whether a file was edited.
//! - A list can become void after some members have deleted its versions. Other members then still
//!   have the oldest versions, but nobody has those that replaced them.

use std::collections::BTreeSet;

use cs_folder::{Access, Content, FileVersion, KeptVersion, RelPath};
use cs_identity::{OpId, Signed};
use cs_store::Operation;

use crate::base::context::Context;
use crate::files::FolderState;
use crate::files::tree::{PathNode, Tree};
use crate::history::pruning::Pruning;
use crate::replica::Replica;

/// Returns the removed versions whose operations this device still needs. `None` if it does not
/// know what its folder holds.
pub(crate) fn removed_in_use(replica: &Replica, tree: &Tree, folder: &FolderState) -> Option<BTreeSet<OpId>> {
    let held = tree.iter().flat_map(|(_, node)| node.on_disk);
    let used = held.chain(replica.drafts.iter().flat_map(|(_, draft)| &draft.deps).copied());
    let removed = used.filter(|id| replica.prune_list.removed.contains(id));
    matches!(folder, FolderState::None | FolderState::Ready).then(|| removed.collect())
}

/// Returns the removed versions that the folder holds at a path.
pub(crate) fn removed_on_disk(
    cx: &Context,
    replica: &Replica,
    tree: &Tree,
    path: &RelPath,
) -> Vec<(OpId, Content)> {
    let held = tree.node(path).into_iter().flat_map(|node| &node.on_disk);
    let removed = held.filter(|id| replica.prune_list.removed.contains(id));
    removed.filter_map(|id| Some((*id, replica.content_of(cx, id)?))).collect()
}

/// Returns the removed versions that become old versions when the folder replaces the file at a
/// path. They can still be restored.
pub(crate) fn kept_if_replaced(
    cx: &Context,
    replica: &Replica,
    tree: &Tree,
    path: &RelPath,
) -> Vec<KeptVersion> {
    if replica.prune_list.gone() == 0 {
        return Vec::new();
    }
    let files = removed_on_disk(cx, replica, tree, path)
        .into_iter()
        .filter(|(_, it)| matches!(it, Content::File { .. }));
    let kept = |(id, content)| KeptVersion {
        path: path.clone(),
        content,
        versions: vec![id],
        kept_unix_ms: cx.unix_ms(),
    };
    files.map(kept).collect()
}

/// Makes a new version state its readers if it inherits restricted ones, since the versions
/// before it may be removed. An edit of a removed version gets the readers of the present one.
pub(crate) fn stating_access(
    replica: &Replica,
    tree: &Tree,
    file: FileVersion,
    deps: &[OpId],
) -> FileVersion {
    let prune_list = &replica.prune_list;
    let is_late = prune_list.gone() > 0 && deps.iter().all(|dep| prune_list.is_replaced(dep));
    let access = match tree.node(&file.path) {
        Some(node) if is_late => tree.inherited_access(&node.winning()),
        _ => tree.inherited_access(deps),
    };
    if file.access().is_none() && access != Access::default() { file.with_access(access) } else { file }
}

impl Pruning {
    pub(crate) fn has_gaps(&self) -> bool {
        !self.gaps.is_empty()
    }

    /// Forgets the gaps, before all operations are judged again.
    pub(crate) fn forget_gaps(&mut self) {
        self.gaps.clear();
    }

    /// Returns the versions that a version of a file replaces. `None` if it was replaced itself.
    ///
    /// A void list is believed only where the history has a gap: a version that names a missing one
    /// replaces the earlier versions in that list.
    pub(crate) fn replaced_by(
        &mut self,
        replica: &Replica,
        tree: &Tree,
        operation: &Signed<Operation>,
        path: &RelPath,
    ) -> Option<Vec<OpId>> {
        let (prune_list, mut replaced) = (&replica.prune_list, operation.deps.clone());
        let gap = self.gaps.get(&operation.document).copied().unwrap_or(0);
        if operation.clock < gap && prune_list.is_said_replaced(&operation.id()) {
            return None;
        }
        if replaced.iter().any(|dep| prune_list.is_said_replaced(dep) && !replica.knows(dep)) {
            let heads = tree.node(path).map(PathNode::heads).unwrap_or_default().iter();
            let earlier =
                heads.filter(|head| head.clock < operation.clock && prune_list.is_said_replaced(&head.id));
            replaced.extend(earlier.map(|head| head.id));
            self.gaps.insert(operation.document, gap.max(operation.clock));
        }
        Some(replaced)
    }
}
