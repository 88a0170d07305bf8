//! Old versions whose operations are lost.
//!
//! The folder keeps files that were replaced. After the state directory was restored from a backup,
//! the operation of such a version may exist nowhere any more. Its content is still on this disk,
//! so `log` lists it, and `cat` and `restore` find it. A draft gets another ID when it is signed.
//! So an unknown version counts as lost only if no operation has its content. Versions that were
//! removed from the history (NODE-44) are listed too, but the folder need not keep them.

use std::collections::{BTreeMap, BTreeSet};

use cs_identity::OpId;

use crate::context::Context;
use crate::files::tree::{Head, Node};
use crate::pruning;
use crate::space::Space;
use cs_folder::{KeptVersion, RelPath, shows_document};

/// The versions whose operations are lost, by path, the oldest first.
pub(crate) type Orphans = BTreeMap<RelPath, Vec<Head>>;

impl Space {
    /// Notes the versions that the folder holds when it opens, if this device does not know their
    /// IDs. Such a file may be a draft that an earlier run signed, and now be a side of a conflict.
    pub(crate) fn note_unknown(&mut self, versions: &[OpId]) {
        let unknown =
            versions.iter().filter(|id| !self.replica.is_known_version(id) && !shows_document(&[**id]));
        let unknown: Vec<OpId> = unknown.copied().collect();
        self.files.unknown.extend(unknown);
    }

    /// Forgets the unknown versions whose operations have come back from other members.
    pub(crate) fn prune_unknown(&mut self) {
        self.files.unknown.retain(|id| !self.replica.operations.contains(id.as_bytes()));
    }

    /// Returns the IDs by which the folder knows content that may exist nowhere else.
    pub(crate) fn versions_without_operation(&self) -> BTreeSet<OpId> {
        let orphans = self
            .replica
            .orphans
            .keys()
            .flat_map(|path| self.replica.orphans_of(path))
            .map(|orphan| orphan.id);
        let unknown = self.files.unknown.iter().copied().filter(|id| !self.replica.is_known_version(id));
        orphans.chain(unknown).filter(|id| !self.replica.knows(id)).collect()
    }

    /// Takes old versions that the folder has, and remembers those without an operation.
    pub(crate) fn take_kept(&mut self, cx: &Context, kept: Vec<KeptVersion>) {
        for KeptVersion { path, content, versions, kept_unix_ms } in kept {
            // After a restore, this device may not know yet why the version left the folder.
            let heads = self.tree.node(&path).map(Node::heads).unwrap_or_default();
            if heads.iter().any(|head| head.content.same_bytes(&content)) {
                self.tree.guard(path.clone());
            }
            // The content belongs to one of the versions. The others may be deletions that lost
            // against it, and their operations say nothing about the content.
            let unknown: Vec<OpId> =
                versions.iter().copied().filter(|id| !self.replica.is_known_version(id)).collect();
            let Some(&first) = unknown.first().filter(|_| !shows_document(&versions)) else { continue };
            // The last copy of a deleted file stays longer, after a warning that names `restore`.
            if self.tree.has(&path) && pruning::is_expired(cx, &self.replica, &first, kept_unix_ms) {
                continue;
            }
            let equal = self.replica.file_versions(cx, &self.tree, &path).into_iter();
            let equal: Vec<OpId> =
                equal.filter(|head| head.content.same_bytes(&content)).map(|head| head.id).collect();
            if !equal.is_empty() {
                self.replica.drafts.became(first, equal);
                continue;
            }
            let id = content.any_version().filter(|_| unknown.len() > 1).unwrap_or(first);
            self.tree.guard(path.clone());
            let of_path = self.replica.orphans.entry(path).or_default();
            of_path.push(Head { id, author: self.replica.members.me, clock: kept_unix_ms << 16, content });
            of_path.sort_by_key(|orphan| orphan.clock);
        }
    }
}
