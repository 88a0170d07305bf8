//! Layer 2: what this device has of the signed history of a space. All layers above read it.
//!
//! - `statements` and `operations` check what arrives. `waiting` holds operations that came before
//!   something that they name. `logs` finds forked logs, and judges their operations.
//! - `keys` decrypts an operation to its `body`. `versions` finds them.
//! - `epochs` lists the readers of each epoch, and `bundles` gives earlier keys to a new reader.
//! - `drafts` has the edits that are not signed yet, and `signed_drafts` what they became.
//! - `scope` has the paths whose operations this device wants, as an `interest`.
//! - `saving` moves the IDs of operations and the ends of logs to the cache.
//! - `members` has who may do what. `eras` has the succession that this device follows.
//! - `signer` decides whether this device may sign, and with which key.
//! - `replication` exchanges statements and operations with peers.
//! - `prune_list` has the versions that leave the history. `removal_delay` makes a keeper wait
//!   before it removes anything.
//!
//! An operation *counts* if the control graph calls it valid, so that it takes effect. It *names*
//! the operations and statements whose IDs it contains. `PROTOCOL.md` defines the other terms.

pub(crate) mod body;
mod bundles;
pub(crate) mod drafts;
mod epochs;
pub(crate) mod eras;
pub(crate) mod interest;
pub(crate) mod keys;
pub(crate) mod logs;
pub(crate) mod members;
pub(crate) mod operations;
pub(crate) mod prune_list;
pub(crate) mod removal_delay;
pub(crate) mod replication;
pub(crate) mod saving;
pub(crate) mod scope;
mod signed_drafts;
pub(crate) mod signer;
pub(crate) mod statements;
pub(crate) mod typed;
pub(crate) mod unread;
mod versions;
pub(crate) mod waiting;

use std::collections::{BTreeMap, BTreeSet};

use cs_gossip::reconcile;
use cs_identity::{NodeId, OpId, SpaceId};

use crate::replica::drafts::Drafts;
use crate::replica::epochs::EpochLog;
use crate::replica::eras::Eras;
use crate::replica::keys::Keyring;
use crate::replica::logs::{Logs, Recent};
use crate::replica::members::Members;
use crate::replica::prune_list::PruneList;
use crate::replica::removal_delay::RemovalDelay;
use crate::replica::scope::Scope;
use crate::replica::unread::Unread;
use crate::replica::waiting::Waiting;

pub(crate) use body::Body;

/// The statements, keys and operations of one space.
pub(crate) struct Replica {
    pub(crate) id: SpaceId,
    pub(crate) members: Members,
    pub(crate) keys: Keyring,
    pub(crate) epochs: EpochLog,
    pub(crate) control: reconcile::Index,
    pub(crate) operations: reconcile::Index,
    pub(crate) logs: Logs,
    pub(crate) waiting: Waiting,
    /// Operations that this device has no key for, or cannot judge yet.
    pub(crate) sealed: Vec<OpId>,
    pub(crate) unread: Unread,
    /// Operations that are dated more than a day ahead. They do not count yet.
    pub(crate) early: BTreeSet<OpId>,
    /// Versions that the log has lost, and that came to the folder from another device or a command.
    pub(crate) placed: BTreeSet<OpId>,
    /// Operations up to this hybrid time count whatever the clock says, since a recovery has brought them.
    recovered_until: u64,
    /// Whether some operations wait for a lost statement.
    is_unjudged: bool,
    pub(crate) recent: Recent,
    /// The highest clock of each author.
    latest: BTreeMap<NodeId, u64>,
    pub(crate) drafts: Drafts,
    pub(crate) scope: Scope,
    /// The versions that were removed from the history.
    pub(crate) prune_list: PruneList,
    pub(crate) eras: Eras,
    pub(crate) removal_delay: RemovalDelay,
}

impl Replica {
    pub(crate) fn new(id: SpaceId, me: NodeId, keys: Keyring) -> Self {
        Self {
            id,
            members: Members::new(id, me),
            keys,
            epochs: EpochLog::default(),
            control: reconcile::Index::default(),
            operations: reconcile::Index::default(),
            logs: Logs::default(),
            waiting: Waiting::default(),
            sealed: Vec::new(),
            unread: Unread::default(),
            early: BTreeSet::new(),
            placed: BTreeSet::new(),
            recovered_until: 0,
            is_unjudged: false,
            recent: Recent::default(),
            latest: BTreeMap::new(),
            drafts: Drafts::default(),
            scope: Scope::default(),
            prune_list: PruneList::default(),
            eras: Eras::default(),
            removal_delay: RemovalDelay::new(id),
        }
    }
}

/// Returns the tag by which two members find that they share a space. Only somebody who knows the
/// space's ID can compute it.
pub(crate) fn tag_of(space: &SpaceId, exporter: &[u8; 32]) -> [u8; 16] {
    let mut hasher = blake3::Hasher::new_derive_key("cosync 2026 space tag");
    hasher.update(space.as_bytes()).update(exporter);
    let mut tag = [0; 16];
    hasher.finalize_xof().fill(&mut tag);
    tag
}
