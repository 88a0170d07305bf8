//! Layer 8: one space, with its members, operations, folder and documents.
//!
//! [`Space`] owns one value for each feature, and only connects them. It lends a feature the parts
//! that it reads, calls it, and carries out what it returns. Each module below does that for one
//! kind of event:
//!
//! - `messages`: a peer connects, sends something, or leaves.
//! - `statements`, `operations`: the replica grows, and everything that depends on it is updated.
//! - `signing`: an edit of this device becomes an operation or a draft.
//! - `folder`, `local_edits`: the folder reports something, or must be updated.
//! - `planning`: a feature wants to change the folder, and needs a permit.
//! - `documents`: the user edits a document.
//! - `removal`: versions are purged or pruned.
//! - `checkpoint`: the result of all operations is saved for the next start.
//! - `settings`: the name, the folder or another local choice is stored or loaded.
//!
//! `spaces` has all spaces of this device, and `guests` shares a directory as a space of its own.
//! `reports` describes a space, with the parts that `views` lends to it. The other modules are
//! named after the feature that they connect.

pub(crate) mod checkpoint;
mod documents;
mod folder;
pub(crate) mod groups;
pub(crate) mod guests;
mod holes;
pub(crate) mod keepers;
mod local_edits;
pub(crate) mod merge;
mod messages;
mod operations;
mod planning;
pub(crate) mod programs;
mod projection;
pub(crate) mod recovery_key;
mod removal;
pub(crate) mod reports;
mod selective_sync;
pub(crate) mod settings;
mod signing;
pub(crate) mod spaces;
mod statements;
pub(crate) mod succession;
mod swarm;
mod views;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use cs_identity::{NodeId, SpaceId};
use cs_proto::wire::NamedHub;

use crate::backup::Keepers;
use crate::base::changes::Arrivals;
use crate::base::context::Context;
use crate::base::ports::CommandId;
use crate::documents::Documents;
use crate::documents::presence::Presences;
use crate::documents::projection::Projection;
use crate::files::Files;
use crate::files::merging::{Merging, Questions};
use crate::files::search::Search;
use crate::files::tree::Tree;
use crate::history::copies::{Checks, LagCache, RiskCache};
use crate::history::pruning::Pruning;
use crate::history::purging::Purging;
use crate::history::selective_sync::{Freeing, Leases, Moved};
use crate::replica::Replica;
use crate::replica::keys::Keyring;
use crate::replica::members::epochs::Rotation;
use crate::replica::replication::Links;
use crate::replica::replication::census::Census;
use crate::replica::replication::delays::Delays;
use crate::replica::replication::live::Broadcast;
use crate::replica::replication::neighbours::Neighbours;
use crate::replica::replication::seen::Seen;
use crate::replica::replication::summaries::Summaries;
use crate::replica::replication::sync::{self, Reconciler};
use crate::replica::signer::Signer;
use crate::space::checkpoint::Checkpoints;
use crate::space::guests::share::GuestShare;

pub(crate) use crate::space::settings::settings_key;

/// The state of one space.
pub(crate) struct Space {
    pub(crate) id: SpaceId,
    pub(crate) name: String,
    pub(crate) paused: bool,
    /// When the pause ends, as Unix time in milliseconds. `None` if it has no end.
    pub(crate) paused_until: Option<u64>,
    /// When this device removes the space, which it has left.
    pub(crate) ends_at: Option<Duration>,
    /// The `leave` commands that are answered once the space is removed.
    pub(crate) leavers: Vec<CommandId>,
    /// How many files no other device was known to have when this one began to leave.
    pub(crate) only_here_at_goodbye: u64,
    pub(crate) replica: Replica,
    pub(crate) signer: Signer,
    rotation: Rotation,
    pub(crate) links: Links,
    pub(crate) broadcast: Broadcast,
    summaries: Summaries,
    reconciler: Reconciler,
    pub(crate) tree: Tree,
    pub(crate) documents: Documents,
    pub(crate) files: Files,
    pub(crate) keepers: Keepers,
    pub(crate) risk: RiskCache,
    pub(crate) lag: LagCache,
    /// On a node that only reads a backup, the peers from which it reads.
    pub(crate) sources: Option<BTreeSet<NodeId>>,
    pub(crate) checks: Checks,
    pub(crate) delays: Delays,
    pub(crate) merging: Merging,
    pub(crate) questions: Questions,
    pub(crate) freeing: Freeing,
    pub(crate) leases: Leases,
    pub(crate) moved: Moved,
    pub(crate) purging: Purging,
    pub(crate) pruning: Pruning,
    pub(crate) projection: Projection,
    pub(crate) presences: Presences,
    arrivals: Arrivals,
    /// Whether this device has joined, and has not received the history yet.
    pub(crate) is_new: bool,
    /// The hubs that an invitation or an older manager has named. They serve until a statement names hubs.
    /// `None` if the space is from a release that did not store them.
    pub(crate) heard_hubs: Option<Vec<NamedHub>>,
    /// The last summary of each member. It stays when the member disconnects.
    pub(crate) seen: Seen,
    pub(crate) neighbours: Neighbours,
    pub(crate) census: Census,
    search: Search,
    pub(crate) guest_share: GuestShare,
    /// When all operations are judged again.
    rebuild_at: Option<Duration>,
    checkpoints: Checkpoints,
    holes: holes::Holes,
}

impl Space {
    pub(crate) fn new(
        cx: &mut Context,
        id: SpaceId,
        name: String,
        dir: Option<PathBuf>,
        keys: Keyring,
    ) -> Self {
        let broadcast = Broadcast::new(cx, id);
        // A device that joins again has stored operations that this space does not know.
        let checkpoints = Checkpoints::new(cx.store.cache(id), cx.store.has_space(&id));
        Self {
            id,
            name,
            paused: false,
            paused_until: None,
            ends_at: None,
            leavers: Vec::new(),
            only_here_at_goodbye: 0,
            replica: Replica::new(id, cx.me, keys),
            signer: Signer::default(),
            rotation: Rotation::default(),
            links: Links::default(),
            broadcast,
            summaries: Summaries::new(cx.now),
            reconciler: Reconciler::default(),
            tree: Tree::in_cache(&checkpoints.cache),
            documents: Documents::default(),
            files: Files::new(id, dir),
            keepers: Keepers::new(cx.now),
            lag: LagCache::default(),
            sources: None,
            risk: RiskCache::default(),
            checks: Checks::default(),
            delays: Delays::default(),
            merging: Merging::default(),
            questions: Questions::default(),
            freeing: Freeing::default(),
            leases: Leases::default(),
            moved: Moved::default(),
            purging: Purging::default(),
            pruning: Pruning::default(),
            projection: Projection::default(),
            presences: Presences::default(),
            arrivals: Arrivals::default(),
            is_new: false,
            heard_hubs: Some(Vec::new()),
            seen: Seen::default(),
            neighbours: Neighbours::default(),
            census: Census::default(),
            search: Search::default(),
            guest_share: GuestShare::load(cx, &id),
            rebuild_at: None,
            holes: holes::Holes::default(),
            checkpoints,
        }
    }

    /// Whether this node may sync the space with a peer. Only a reader is restricted.
    pub(crate) fn is_source(&self, peer: &NodeId) -> bool {
        self.sources.as_ref().is_none_or(|sources| sources.contains(peer))
    }

    /// Frees the memory that reading many paths has taken.
    pub(crate) fn limit_memory(&mut self) {
        self.tree.limit_memory();
        self.documents.list.limit_memory();
        self.projection.limit_memory();
    }

    /// Frees all memory that only speeds up the next reads.
    pub(crate) fn free_caches(&mut self) {
        self.tree.rest();
        self.documents.list.rest();
        self.projection.rest();
    }

    /// Pauses or resumes the sync. A paused space has no links, so no peer waits for an answer
    /// (NODE-2). A pause ends at `until`, if that is given.
    pub(crate) fn set_paused(&mut self, cx: &mut Context, paused: bool, until: Option<u64>) {
        (self.paused, self.paused_until) = (paused, until);
        if paused {
            self.retain_links(cx, |_| false);
        }
        self.settle(cx);
    }

    /// Runs everything that is due.
    pub(crate) fn handle_timeout(&mut self, cx: &mut Context) {
        messages::catch_up_alone(self, cx);
        self.on_sync_timeout(cx);
        self.sign_drafts(cx);
        if self.replica.members.ending.timeout().is_some_and(|at| at <= cx.now) {
            self.end_access(cx);
        }
        self.mend_keys(cx);
        self.endorse(cx);
        if self.signer.needs_spare_key(cx, &self.replica) {
            let retry_at = self.get_spare_key(cx);
            self.signer.end_key_check(retry_at);
        }
        self.on_files_timeout(cx);
        self.broadcast.handle_timeout(cx);
        // Payloads that a timer delivers were checked when they came. A fault in one was made by
        // its author, who is not known here.
        let _ = self.drain_gossip(cx);
        self.checks.handle_timeout(cx.now);
        self.presences.handle_timeout(cx.now);
        self.keepers.retain_checks(|number| self.checks.is_running(number));
        self.on_keepers_timeout(cx);
        self.on_moved_timeout(cx);
        self.on_purging_timeout(cx);
        self.on_pruning_timeout(cx);
        self.on_clearing_timeout(cx);
        self.on_freeing_timeout(cx);
        self.seen.keep(cx.now, &self.id, cx);
        self.census.handle_timeout(cx, (self.id, &self.links));
    }

    /// Returns the next time at which something in this space is due.
    pub(crate) fn timeout(&self) -> Option<Duration> {
        [
            Some(self.summaries.timeout()),
            sync::timeout(&self.links),
            self.rotation.timeout(),
            self.replica.members.ending.timeout(),
            self.signer.timeout(),
            self.files.timeout(),
            self.broadcast.timeout(),
            self.seen.keep_at(),
            self.census.timeout(),
            self.ends_at,
            self.rebuild_at,
            self.keepers.timeout(),
            self.checks.timeout(),
            self.merging.timeout(),
            self.questions.timeout(),
            self.freeing.timeout(),
            self.leases.timeout(),
            self.moved.timeout(),
            self.purging.timeout(),
            self.replica.removal_delay.timeout(),
            self.pruning.timeout(),
            self.projection.timeout(),
            self.presences.timeout(),
            self.guest_share.overtaking.timeout(),
        ]
        .iter()
        .filter_map(|at| *at)
        .min()
    }
}
