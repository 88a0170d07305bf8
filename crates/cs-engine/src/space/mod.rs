//! One space: its members, operations, folder and documents, and what connected peers know of it.
//!
//! [`Space`] holds the state, and each module below adds the methods of one concern:
//!
//! - **Data that arrives**: `messages` gives each message of a peer to its handler. `statements`
//!   and `operations` check, judge and store. `waiting` holds operations that arrived before
//!   something that they name. `body` is the content of an operation.
//! - **Agreement with peers**: `live` spreads new changes by gossip. `sync` finds what either side
//!   lacks, and `pulling` transfers it. `link` has the state of one connected peer, and `seen` the
//!   last state of each member. `neighbours` chooses the peers in a large space, and `scope` the
//!   operations for each peer.
//! - **Own edits**: `writing` signs them. `drafts` keeps them while this device may not sign, and
//!   `signed_drafts` remembers what they became.
//! - **Rights and keys**: `members`, `keys`. `ending` handles time-limited access.
//! - **Keys that are used on two machines**: `logs` finds forked logs, `forks` rescues their
//!   content, and `spare_keys` gives the device another key to write with.
//! - **Content**: `files` is the folder, `documents` and `document_list` the JSON documents,
//!   `deletions` the protection against mass deletion, and `past` the old versions. `orphans` has
//!   the old versions whose operations are lost. `snapshots` opens a document without its past.
//!   `pages` holds many paths in little memory.
//! - **Files that are only on other devices**: `absent` lists and renames them.
//! - **Local choices**: `settings` has the name, the folder and the parts that this device keeps.
//! - **Answers to the user**: `report` for `status`, `findings` for `doctor`, `history` for `log`.
//!
//! Terms: an operation *counts* if the control graph calls it valid, so that it takes effect. It
//! *names* the operations and statements whose IDs it contains. Two devices are *level* if they
//! have the same statements and operations. `PROTOCOL.md` defines the other terms.

mod absent;
pub(crate) mod body;
mod documents;
pub(crate) mod drafts;
pub(crate) mod ending;
mod findings;
mod forks;
pub(crate) mod history;
pub(crate) mod holders;
pub(crate) mod keys;
pub(crate) mod link;
mod live;
pub(crate) mod logs;
pub(crate) mod members;
mod merge;
mod messages;
pub(crate) mod neighbours;
mod operations;
pub(crate) mod orphans;
pub(crate) mod pages;
mod past;
mod pulling;
mod removal;
pub(crate) mod report;
pub(crate) mod restored;
pub(crate) mod scope;
pub(crate) mod seen;
pub(crate) mod settings;
mod signed_drafts;
pub(crate) mod spare_keys;
mod statements;
mod sync;
pub(crate) mod waiting;
mod writing;

use std::path::PathBuf;
use std::time::Duration;

use cs_gossip::Gossip;
use cs_identity::{NodeId, SpaceId};

pub(crate) use crate::files::{Files, FolderState};
pub(crate) use crate::space::body::Body;
pub(crate) use crate::space::link::{Link, Links, Summary};
pub(crate) use crate::space::members::access_name;
pub(crate) use crate::space::settings::settings_key;

use crate::context::Context;
use crate::health::Delays;
use crate::keepers::{Keepers, Keeps, Shelf};
use crate::merging::{Merging, Questions};

use crate::documents::Documents;
use crate::files::tree::Tree;
use crate::ports::CommandId;
use crate::projection::Projection;
use crate::pruning::Pruning;
use crate::purging::Purging;
use crate::replica::Replica;
use crate::selective_sync::{Freeing, Leases, Moved};
use crate::space::forks::Vouching;
use crate::space::keys::Keyring;
use crate::space::seen::Seen;

use crate::space::neighbours::Neighbours;

/// Why a space refused something, such as an operation. The refused item is not kept, but other
/// items of the same message are. If a peer sent it, `peers` decides whether the peer is to blame.
/// If this device made it, the user reads this text as the reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub(crate) enum Fault {
    #[error("not a signed statement or operation")]
    Malformed,
    #[error("not a gossip message")]
    Gossip,
    #[error("it belongs to another space")]
    OtherSpace,
    #[error("its author had no right to it")]
    Forbidden,
    #[error("it contradicts earlier changes of its author")]
    Inconsistent,
    #[error("more requests at once than a device may make")]
    Flood,
    #[error("not a valid reconciliation message")]
    Reconciliation,
    #[error("not a valid health report")]
    Report,
    #[error("no key of this space is known here yet")]
    NoKey,
    #[error("it is too large: a document has at most 16 MiB, and a path 240 names")]
    TooLarge,
    #[error("cosync cannot write to the disk")]
    Disk,
    #[error("the document has no such place")]
    NoPlace,
    #[error(
        "the state directory was restored or copied, and may lack changes that this device made to members"
    )]
    Restored,
}

/// The state of one space.
pub(crate) struct Space {
    pub(crate) id: SpaceId,
    pub(crate) name: String,
    pub(crate) paused: bool,
    /// When the pause ends, as Unix time in milliseconds. `None` if it has no end.
    pub(crate) paused_until: Option<u64>,
    /// Whether the state directory is a copy, and no member has been met since (see `restored`).
    is_restored: bool,
    /// When this device removes the space, which it has left.
    pub(crate) ends_at: Option<Duration>,
    /// The `leave` commands that are answered once the space is removed.
    pub(crate) leavers: Vec<CommandId>,
    /// How many files no other device was known to have when this one began to leave.
    pub(crate) only_here_at_goodbye: u64,
    pub(crate) replica: Replica,
    pub(crate) links: Links,
    pub(crate) tree: Tree,
    pub(crate) documents: Documents,
    pub(crate) files: Files,
    /// What this device offers if it stores the space for others.
    pub(crate) keeps: Option<Keeps>,
    pub(crate) shelf: Option<Shelf>,
    pub(crate) keepers: Keepers,
    pub(crate) delays: Delays,
    pub(crate) merging: Merging,
    pub(crate) questions: Questions,
    pub(crate) freeing: Freeing,
    pub(crate) leases: Leases,
    pub(crate) moved: Moved,
    pub(crate) purging: Purging,
    pub(crate) pruning: Pruning,
    pub(crate) projection: Projection,
    /// When this device next tries to sign its drafts.
    sign_at: Option<Duration>,
    pub(crate) vouching: Vouching,
    /// The last summary of each member. It stays when the member disconnects.
    pub(crate) seen: Seen,
    pub(crate) neighbours: Neighbours,
    gossip: Gossip,
    /// When all operations are judged again.
    pub(crate) rebuild_at: Option<Duration>,
    summary_at: Duration,
    /// When this device next checks whether an epoch must begin, or a reader lacks its key.
    keys_at: Option<Duration>,
    reconciliations: u32,
    /// The peer that is sending many operations. Until the given time, no other peer is asked for
    /// operations.
    source: Option<(NodeId, Duration)>,
    /// When gossip would have sent all changes of this device at its fixed pace. If that is far
    /// ahead, the device writes too fast for gossip.
    paced_until: Duration,
}

impl Space {
    pub(crate) fn new(
        cx: &mut Context,
        id: SpaceId,
        name: String,
        dir: Option<PathBuf>,
        keys: Keyring,
    ) -> Self {
        let seed = cx.random();
        // Each item is checked before it is passed on. Otherwise honest peers would be blamed for
        // forwarding the invalid items of others.
        let validate = true;
        // A neighbour that misses an edit is probed after a second anyway. Idle probes are most of
        // what an idle device does, and are hardly more frequent than keep-alives this way.
        let probe_interval = Duration::from_secs(12);
        let config = cs_gossip::Config { validate, probe_interval, ..cs_gossip::Config::default() };
        let gossip = Gossip::new(config, cx.me, cx.now, seed).expect("the default configuration is valid");
        Self {
            id,
            name,
            paused: false,
            paused_until: None,
            is_restored: false,
            ends_at: None,
            leavers: Vec::new(),
            only_here_at_goodbye: 0,
            replica: Replica::new(id, cx.me, keys),
            links: Links::default(),
            tree: Tree::default(),
            documents: Documents::default(),
            files: Files::new(dir),
            keeps: None,
            shelf: None,
            keepers: Keepers::default(),
            delays: Delays::default(),
            merging: Merging::default(),
            questions: Questions::default(),
            freeing: Freeing::default(),
            leases: Leases::default(),
            moved: Moved::default(),
            purging: Purging::default(),
            pruning: Pruning::default(),
            projection: Projection::default(),
            sign_at: None,
            vouching: Vouching::default(),
            seen: Seen::default(),
            neighbours: Neighbours::default(),
            gossip,
            rebuild_at: None,
            summary_at: cx.now,
            keys_at: None,
            reconciliations: 0,
            source: None,
            paced_until: cx.now,
        }
    }

    /// Frees the memory that reading many paths has taken.
    pub(crate) fn limit_memory(&mut self) {
        self.tree.limit_memory();
        self.documents.list.limit_memory();
        self.projection.shown.limit_memory();
    }

    /// Frees all memory that only speeds up the next reads.
    pub(crate) fn free_caches(&mut self) {
        self.tree.rest();
        self.documents.list.rest();
        self.projection.shown.rest();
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

    /// Closes the space with all peers for which `stays` is false.
    pub(crate) fn retain_links(&mut self, cx: &mut Context, stays: impl Fn(&NodeId) -> bool) {
        let gone: Vec<NodeId> = self.links.keys().filter(|peer| !stays(peer)).copied().collect();
        for peer in gone {
            self.link_down(cx, peer);
        }
    }

    /// Returns the next time at which something in this space is due.
    pub(crate) fn timeout(&self) -> Option<Duration> {
        [
            Some(self.sync_timeout()),
            self.keys_at,
            self.replica.members.ending.look_at,
            self.sign_at,
            self.vouching.at,
            self.replica.members.spare_keys.look_at,
            self.files.timeout(),
            self.gossip.poll_timeout(),
            self.seen.keep_at(),
            self.ends_at,
            self.rebuild_at,
            self.keepers.timeout(),
            self.merging.timeout(),
            self.questions.timeout(),
            self.freeing.timeout(),
            self.leases.timeout(),
            self.moved.look_at,
            self.purging.timeout(),
            self.pruning.timeout(),
            self.projection.timeout(),
            self.shelf.as_ref().and_then(Shelf::timeout),
        ]
        .into_iter()
        .flatten()
        .min()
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
