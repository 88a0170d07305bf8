//! Tells the backups of a space apart. A disk is one, a bucket is one, and all keeper machines are one.

use cs_identity::{NodeId, SpaceId};

use crate::base::context::Context;
use crate::replica::members::Members;

/// The key prefix of the [`Numbering`]. The space's ID follows.
const NUMBERED: &[u8] = b"kept-stores/";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum BackupId {
    Machines,
    Store(NodeId),
}

impl BackupId {
    pub(crate) fn of(members: &Members, keeper: &NodeId) -> Self {
        if members.is_store(keeper) { Self::Store(*keeper) } else { Self::Machines }
    }

    /// Returns the backups to which some keepers belong.
    pub(crate) fn among(members: &Members, keepers: &[NodeId]) -> Vec<Self> {
        let mut all = Vec::from_iter(keepers.iter().map(|keeper| Self::of(members, keeper)));
        all.sort();
        all.dedup();
        all
    }

    pub(crate) fn all(members: &Members) -> Vec<Self> {
        Self::among(members, &members.all_keepers())
    }

    pub(crate) fn keepers(self, members: &Members) -> Vec<NodeId> {
        members.all_keepers().into_iter().filter(|keeper| Self::of(members, keeper) == self).collect()
    }

    pub(crate) fn store(self) -> Option<NodeId> {
        match self {
            Self::Machines => None,
            Self::Store(store) => Some(store),
        }
    }
}

/// Gives each backup a bit, so that the record of a version has an exact set of them in 8 bytes.
#[derive(Default)]
pub(super) struct Numbering(Vec<[u8; 32]>);

impl Numbering {
    pub(super) fn load(cx: &Context, space: &SpaceId) -> Self {
        let row = cx.store.local(&[NUMBERED, space.as_bytes()].concat()).unwrap_or_default();
        Self(row.as_chunks().0.to_vec())
    }

    /// Returns the bit of a backup. It is 0 for a store that was never connected.
    pub(super) fn bit(&self, backup: BackupId) -> u64 {
        let BackupId::Store(store) = backup else { return 1 };
        self.0.iter().position(|it| it == store.as_bytes()).map_or(0, |at| 2 << at)
    }

    /// Numbers the connected stores. Returns whether the bits were used up, so that earlier sets are void.
    pub(super) fn add(&mut self, cx: &mut Context, space: &SpaceId, stores: &[NodeId]) -> bool {
        const MOST: usize = 63;
        let ids = || stores.iter().map(|store| *store.as_bytes());
        let new = Vec::from_iter(ids().filter(|id| !self.0.contains(id)));
        if new.is_empty() {
            return false;
        }
        self.0.extend(new);
        let is_used_up = self.0.len() > MOST;
        if is_used_up {
            self.0 = ids().take(MOST).collect();
        }
        cx.store.put_local(&[NUMBERED, space.as_bytes()].concat(), self.0.as_flattened());
        is_used_up
    }
}
