//! The state of a space for one connected peer.
//!
//! A link begins when both sides have opened the space. It ends with the session, or when one side
//! closes the space. It holds the peer's rights, its last summary, and the state of the sync with
//! it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::{Deref, DerefMut};
use std::time::Duration;

use cs_gossip::reconcile;
use cs_identity::{NodeId, OpId, Rights, Signed};
use cs_proto::build;
use cs_proto::wire::{DeviceState, Frame, Holding, Message, Set};
use cs_store::Operation;
use cs_transport::wire::Lane;

use crate::base::context::Context;
use crate::base::ports::SessionId;
use crate::replica::Replica;
use crate::replica::interest::Interest;
use crate::replica::replication::backlog::{Backlog, Found};
use crate::replica::replication::catch_up::CatchUp;
use crate::replica::scope::Overlap;

/// The summary of what a device has. Two fingerprints are equal if their sets are equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Summary {
    pub(crate) control: [u8; 16],
    pub(crate) operations: [u8; 16],
    /// The number of files whose content the device waits for, plus its changes that are dated too
    /// far ahead to count.
    pub(crate) pending: u64,
    pub(crate) scanning: bool,
    /// The state of its folder. `None` from older nodes.
    pub(crate) holding: Option<Holding>,
}

impl Summary {
    /// Whether both summaries stand for the same statements and operations.
    pub(crate) fn is_in_sync_with(&self, other: &Self) -> bool {
        self.control == other.control && self.operations == other.operations
    }

    /// Whether the peer with this summary has everything that is in `mine`: all operations, and the
    /// content of all files.
    pub(crate) fn is_complete(&self, mine: &Self) -> bool {
        self.is_in_sync_with(mine) && self.pending == 0 && !self.scanning
    }

    /// Returns how many files the peer knows of without having their content.
    pub(crate) fn lacking(&self) -> u64 {
        self.holding.map_or(self.pending, |holding| holding.known.saturating_sub(holding.files))
    }

    /// Whether the peer has content that it lacked in its earlier summary `before`.
    pub(crate) fn has_more_than(&self, before: &Self) -> bool {
        self.pending < before.pending || (before.scanning && !self.scanning)
    }
}

impl From<DeviceState> for Summary {
    fn from(DeviceState { control, operations, pending, scanning, holding, .. }: DeviceState) -> Self {
        Self { control, operations, pending, scanning, holding }
    }
}

impl From<Summary> for DeviceState {
    fn from(Summary { control, operations, pending, scanning, holding }: Summary) -> Self {
        build!(Self { control, operations, pending, scanning, holding })
    }
}

/// A peer with which this space is open.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) session: SessionId,
    /// The abilities that the peer named in its hello, as `ABILITY_*` bits.
    pub(crate) abilities: u64,
    /// The rights of the peer, as far as this node knows.
    pub(crate) rights: Rights,
    /// Whether the gossip machine uses this link.
    pub(super) gossiping: bool,
    pub(crate) theirs: Option<Summary>,
    /// The paths whose operations the peer wants.
    pub(crate) interest: Interest,
    /// `None` if both sides want all operations.
    pub(crate) overlap: Option<Overlap>,
    /// The last summary that this node sent, and when.
    pub(crate) told: Option<(Summary, Duration)>,
    /// The value of `names_heard` when this node last sent the names of other members to the peer.
    pub(crate) told_names: Option<u64>,
    /// The members whose names this node has sent to the peer.
    pub(crate) named: BTreeSet<NodeId>,
    /// Since when the summaries of both sides differ.
    pub(crate) differs_since: Option<Duration>,
    /// Whether this node reconciles without the usual wait, because gossip will not bring the
    /// missing changes.
    pub(super) is_urgent: bool,
    /// The peer's fingerprint when this node last began to reconcile. While it is unchanged, a
    /// difference may just mean that the peer's summary is out of date.
    pub(super) compared_with: Option<[u8; 16]>,
    /// Whether this node has the lower ID, and so begins reconciliations before the peer does.
    pub(super) begins: bool,
    /// The running reconciliations, by set. The flag is true if this node began the reconciliation.
    pub(super) reconciling: BTreeMap<(Set, bool), Reconciling>,
    /// The number of the peer's last reconciliation that this node answered, by set. A peer's
    /// numbers only rise.
    pub(super) answered: BTreeMap<Set, u32>,
    /// Items that the peer lacks, by the last reconciliation of each set. They are sent as the peer
    /// asks for more.
    pub(super) missing: BTreeMap<Set, Backlog>,
    /// The sets of which the peer is sending everything that this node lacks, and has not finished.
    pub(super) pulling: BTreeSet<Set>,
    pub(super) catch_up: CatchUp,
    /// On a reader of backups, the sets of which it has got everything. They may differ all the same,
    /// since a reader gives the peer nothing.
    pub(crate) read: BTreeSet<Set>,
    /// IDs that this node lacks and has not asked for yet, by set. The peer may have them.
    pub(super) lacking: BTreeMap<Set, VecDeque<OpId>>,
    /// IDs that this node has asked for and that have not arrived.
    pub(super) asked: BTreeMap<Set, BTreeSet<OpId>>,
    /// When the last answer arrived, or the last question was sent.
    pub(super) progress_at: Duration,
    /// The time that is added to each limit for an answer. In a large space, one step reads millions of IDs.
    pub(super) allowance: Duration,
    /// Until when the peer is expected to ask for the rest of `missing`.
    pub(super) serves_until: Duration,
    /// The chunks that are being read for the peer, with the version that it asked for.
    pub(crate) serving: BTreeMap<[u8; 32], OpId>,
    /// Chunks that the peer has asked for in vain. It is told when they arrive here.
    pub(crate) lacks: BTreeSet<[u8; 32]>,
    /// Whether the peer is in the local network.
    pub(crate) is_near: bool,
    /// Whether the transport parks the session if it is idle, as that of a hub for strangers does.
    pub(crate) is_parked_if_idle: bool,
    /// Whether its last `Open` had a revocation of this device that could not be checked here.
    pub(crate) claims_revocation: bool,
    /// Whether the peer is a disk or a bucket, for which this node answers itself.
    pub(crate) is_store: bool,
    pub(crate) is_bucket: bool,
    /// Until when the peer counts as sending its files to a store.
    pub(crate) uploads_until: Duration,
}

/// This node's side of a running reconciliation.
#[derive(Debug)]
pub(crate) struct Reconciling {
    pub(crate) number: u32,
    pub(crate) machine: reconcile::Session,
    /// When it began, or its last message came.
    pub(crate) heard_at: Duration,
    /// Items that the peer lacks, as far as it is known.
    pub(crate) found: Found,
}

impl Reconciling {
    pub(crate) fn new(number: u32, machine: reconcile::Session, heard_at: Duration) -> Self {
        Self { number, machine, heard_at, found: Found::default() }
    }
}

impl Link {
    pub(crate) fn new(session: SessionId, abilities: u64, begins: bool, now: Duration) -> Self {
        Self {
            session,
            abilities,
            rights: Rights::NONE,
            gossiping: false,
            theirs: None,
            interest: Interest::default(),
            overlap: None,
            told: None,
            told_names: None,
            named: BTreeSet::new(),
            differs_since: None,
            is_urgent: begins,
            compared_with: None,
            begins,
            reconciling: BTreeMap::new(),
            answered: BTreeMap::new(),
            missing: BTreeMap::new(),
            pulling: BTreeSet::new(),
            catch_up: CatchUp::default(),
            read: BTreeSet::new(),
            lacking: BTreeMap::new(),
            asked: BTreeMap::new(),
            progress_at: now,
            allowance: Duration::ZERO,
            serves_until: now,
            serving: BTreeMap::new(),
            lacks: BTreeSet::new(),
            is_near: false,
            is_parked_if_idle: false,
            claims_revocation: false,
            is_store: false,
            is_bucket: false,
            uploads_until: now,
        }
    }

    pub(crate) fn is_disk(&self) -> bool {
        self.is_store && !self.is_bucket
    }

    /// Whether the peer named an ability in its hello.
    pub(crate) fn can(&self, ability: u64) -> bool {
        self.abilities & ability != 0
    }

    /// Makes the next difference start a reconciliation at once. Use it for changes that gossip
    /// does not carry.
    pub(crate) fn hurry(&mut self) {
        (self.is_urgent, self.compared_with) = (true, None);
    }

    /// Updates what this device has in common with the peer, after an interest may have changed.
    /// Returns whether it has changed.
    pub(crate) fn review_overlap(&mut self, cx: &Context, replica: &Replica) -> bool {
        let interest = Some(replica.scope.wanted.and(&self.interest)).filter(|both| !both.is_whole());
        if interest.as_ref() == self.overlap.as_ref().map(|overlap| &overlap.interest) {
            return false;
        }
        self.overlap =
            interest.map(|interest| Overlap { operations: replica.covered(cx, &interest), interest });
        self.missing.remove(&Set::Operations);
        self.hurry();
        true
    }

    /// Whether this node waits for anything from the peer.
    pub(crate) fn is_owed(&self) -> bool {
        let is_asked = self.asked.values().any(|ids| !ids.is_empty());
        is_asked || !self.pulling.is_empty() || self.lacking.values().any(|ids| !ids.is_empty())
    }

    /// Whether the peer has exactly the statements and operations of this node.
    pub(crate) fn is_in_sync(&self, mine: &Summary) -> bool {
        self.theirs.is_some_and(|theirs| theirs.is_in_sync_with(mine))
    }

    /// Whether the peer has exactly the statements and operations of this node, and the content of
    /// every file.
    pub(crate) fn is_complete(&self, mine: &Summary) -> bool {
        self.theirs.is_some_and(|theirs| theirs.is_complete(mine))
    }
}

/// The peers with which a space is open.
#[derive(Debug, Default)]
pub(crate) struct Links(BTreeMap<NodeId, Link>);

impl Links {
    /// Sends a message to a linked peer.
    pub(crate) fn send(&self, cx: &mut Context, peer: NodeId, lane: Lane, message: &Message) {
        if let Some(link) = self.get(&peer) {
            cx.send(link.session, lane, message);
        }
    }

    /// Sends a frame to a linked peer, which must have the ability for it.
    pub(crate) fn send_frame(&self, cx: &mut Context, peer: NodeId, frame: &Frame) {
        if let Some(link) = self.get(&peer) {
            cx.outbox.send(link.session, Lane::Normal, frame.to_bytes());
        }
    }

    /// Returns since when this device is catching up with any peer.
    pub(crate) fn behind_since(&self, now: Duration) -> Option<Duration> {
        self.values().filter_map(|link| link.catch_up.since(now)).min()
    }

    /// Returns how many connected devices may read the space.
    pub(crate) fn connected_devices(&self) -> usize {
        self.values().filter(|link| link.rights.contains(Rights::READ)).count()
    }

    /// Returns the IDs of all linked peers.
    pub(crate) fn peers(&self) -> Vec<NodeId> {
        self.keys().copied().collect()
    }

    /// Adds a stored operation to the sets of the peers that want only some paths.
    pub(crate) fn note_in_overlaps(&mut self, operation: &Signed<Operation>) {
        for link in self.values_mut() {
            if let Some(overlap) = link.overlap.as_mut().filter(|overlap| overlap.interest.covers(operation))
            {
                overlap.operations.insert(*operation.id().as_bytes());
                link.hurry();
            }
        }
    }

    /// Returns the links to members. A revoked device can stay connected, and is never in sync.
    pub(crate) fn members(&self) -> impl Iterator<Item = &Link> {
        self.values().filter(|l| l.rights.contains(Rights::RELAY))
    }
}

impl Deref for Links {
    type Target = BTreeMap<NodeId, Link>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl DerefMut for Links {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}
