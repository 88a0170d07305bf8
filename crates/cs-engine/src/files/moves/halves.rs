//! Lets one half of a rename wait for the other, while this device has only a part of a peer's operations.
//!
//! The file stays under its old name meanwhile, also if that peer is gone. Other paths do not wait.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_folder::RelPath;
use cs_identity::NodeId;

use crate::base::pages::Sparse;
use crate::files::tree::Tree;

/// How long the rest of a list is awaited after its last part.
const PATIENCE: Duration = Duration::from_secs(3600);

#[derive(Debug, Default)]
pub(crate) struct Halves {
    /// The peers whose list of operations has begun and not ended, and until when it is awaited.
    lists: BTreeMap<NodeId, Duration>,
    paths: Sparse<()>,
}

impl Halves {
    /// Notes a part of a peer's list, after which more follow.
    pub(crate) fn expect_more(&mut self, now: Duration, peer: NodeId) {
        self.lists.insert(peer, now + PATIENCE);
    }

    /// Notes that this device has all that a peer has.
    pub(crate) fn expect_no_more(&mut self, now: Duration, peer: NodeId) {
        self.lists.entry(peer).and_modify(|until| *until = now);
    }

    pub(crate) fn may_come(&self) -> bool {
        !self.lists.is_empty()
    }

    pub(super) fn has(&self, path: &RelPath) -> bool {
        !self.paths.is_empty() && self.paths.get(path).is_some()
    }

    pub(super) fn add(&mut self, tree: &Tree, path: &RelPath) {
        self.paths.spill_to(tree.cache());
        self.paths.replace(path, Some(()));
    }

    /// Returns whether the path has waited. The caller must wake it then.
    pub(super) fn remove(&mut self, path: &RelPath) -> bool {
        !self.paths.is_empty() && self.paths.replace(path, None).is_some()
    }

    pub(in crate::files) fn limit_memory(&mut self) {
        self.paths.limit_memory();
    }

    pub(in crate::files) fn timeout(&self) -> Option<Duration> {
        self.lists.values().min().copied()
    }

    /// Wakes all waiting paths when a list has ended.
    pub(super) fn handle_timeout(&mut self, now: Duration, tree: &mut Tree) {
        if self.lists.extract_if(.., |_, until| *until <= now).count() > 0 {
            std::mem::take(&mut self.paths).iter().for_each(|(path, ())| tree.wake(&path));
        }
    }
}
