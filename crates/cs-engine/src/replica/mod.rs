//! What this device has of the signed history of a space. All features read it.

mod versions;

use std::collections::BTreeSet;

use cs_gossip::reconcile;
use cs_identity::{NodeId, OpId, SpaceId};

use crate::members::Members;
use crate::pruning::Fates;
use crate::space::drafts::Drafts;
use crate::space::history;
use crate::space::keys::Keyring;
use crate::space::logs::Logs;
use crate::space::orphans::Orphans;
use crate::space::scope::Scope;
use crate::space::waiting::Waiting;

/// The statements, keys and operations of one space.
pub(crate) struct Replica {
    pub(crate) id: SpaceId,
    pub(crate) members: Members,
    pub(crate) keys: Keyring,
    pub(crate) control: reconcile::Index,
    pub(crate) operations: reconcile::Index,
    pub(crate) logs: Logs,
    pub(crate) waiting: Waiting,
    /// Operations that this device has no key for, or cannot judge yet.
    pub(crate) sealed: Vec<OpId>,
    /// Operations that are dated more than a day ahead. They do not count yet.
    pub(crate) early: BTreeSet<OpId>,
    /// Whether some operations wait for a lost statement.
    pub(crate) is_unjudged: bool,
    pub(crate) recent: history::Recent,
    pub(crate) drafts: Drafts,
    pub(crate) orphans: Orphans,
    pub(crate) scope: Scope,
    /// The versions that were removed from the history.
    pub(crate) fates: Fates,
}

impl Replica {
    pub(crate) fn new(id: SpaceId, me: NodeId, keys: Keyring) -> Self {
        Self {
            id,
            members: Members::new(id, me),
            keys,
            control: reconcile::Index::default(),
            operations: reconcile::Index::default(),
            logs: Logs::default(),
            waiting: Waiting::default(),
            sealed: Vec::new(),
            early: BTreeSet::new(),
            is_unjudged: false,
            recent: history::Recent::default(),
            drafts: Drafts::default(),
            orphans: Orphans::new(),
            scope: Scope::default(),
            fates: Fates::default(),
        }
    }
}
