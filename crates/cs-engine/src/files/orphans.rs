//! Old versions whose operations are lost.
//!
//! The folder keeps files that were replaced. After the state directory was restored from a backup,
//! the operation of such a version may exist nowhere any more. Its content is still on this disk,
//! so `log` lists it, and `cat` and `restore` find it. A draft gets another ID when it is signed.
//! So an unknown version counts as lost only if no operation has its content.
//!
//! A version that was removed from the history (NODE-44) is listed while the folder would keep it
//! anyway: for 30 days after it left its path, and while that path is deleted.

use std::collections::{BTreeMap, BTreeSet};

use cs_folder::{KeptVersion, RelPath, shows_document};
use cs_identity::{OpId, SpaceId};

use crate::base::context::Context;
use crate::files::tree::{Head, Tree};
use crate::files::versions::versions_and_orphans;
use crate::replica::Replica;
use crate::replica::prune_list::is_expired;

/// The key prefix of the note that there have been orphans. The space's ID follows.
const HAS_ORPHANS: &[u8] = b"has-orphans/";

/// The versions whose operations are lost, by path, the oldest first.
#[derive(Debug, Default)]
pub(crate) struct Orphans {
    by_path: BTreeMap<RelPath, Vec<Head>>,
    /// Those that are damaged bytes, and never had an operation.
    damaged: BTreeSet<OpId>,
}

impl Orphans {
    pub(crate) fn paths(&self) -> impl Iterator<Item = &RelPath> {
        self.by_path.keys()
    }

    /// Returns the orphans of a path. Those whose operations came back since are left out.
    pub(crate) fn of<'a>(
        &'a self,
        replica: &'a Replica,
        path: &RelPath,
    ) -> impl Iterator<Item = &'a Head> + use<'a> {
        let of_path = self.by_path.get(path).into_iter().flatten();
        of_path.filter(|orphan| !replica.operations.contains(orphan.id.as_bytes()))
    }

    /// Whether the history of a path lacks a version.
    pub(crate) fn show_gap(&self, replica: &Replica, path: &RelPath) -> bool {
        self.of(replica, path).any(|orphan| !self.damaged.contains(&orphan.id))
    }
}

/// Returns whether there have been orphans. They are found again only if the folder reports all old versions.
pub(crate) fn were_there(cx: &Context, space: &SpaceId) -> bool {
    cx.store.local(&[HAS_ORPHANS, space.as_bytes()].concat()).is_some()
}

/// Looks up an old version with an unknown ID, and returns the known versions with its bytes. If no
/// version has them, it becomes an orphan.
pub(crate) fn identify(
    cx: &mut Context,
    tree: &mut Tree,
    replica: &Replica,
    kept: &KeptVersion,
) -> Vec<Head> {
    let KeptVersion { path, content, versions, kept_unix_ms } = kept;
    // The content belongs to one of the versions. The others may be deletions that lost against
    // it, and their operations say nothing about the content.
    let unknown: Vec<OpId> = versions.iter().copied().filter(|id| !replica.is_known_version(id)).collect();
    let Some(&first) = unknown.first().filter(|_| !shows_document(versions)) else { return Vec::new() };
    // The last copy of a deleted file stays longer, after a warning that names `restore`.
    if tree.has(path) && is_expired(cx, replica, &first, *kept_unix_ms) {
        return Vec::new();
    }
    let mut equal = versions_and_orphans(cx, replica, tree, path);
    equal.retain(|head| head.content.same_bytes(content));
    if equal.is_empty() {
        let id = content.any_version().filter(|_| unknown.len() > 1).unwrap_or(first);
        cx.store.put_local(&[HAS_ORPHANS, replica.id.as_bytes()].concat(), &[]);
        tree.orphans.damaged.extend(content.any_version().filter(|own| *own == first));
        let of_path = tree.orphans.by_path.entry(path.clone()).or_default();
        of_path.push(Head { id, author: cx.me, clock: kept_unix_ms << 16, content: content.clone() });
        of_path.sort_by_key(|orphan| orphan.clock);
    }
    equal.retain(|head| replica.is_known_version(&head.id));
    equal
}
