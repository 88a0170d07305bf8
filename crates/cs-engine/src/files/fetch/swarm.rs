//! Follows the peers that fetch the same chunks as this device (NODE-114).
//!
//! A source gives each chunk to one device, and sends the others to it. Those have *promised* each
//! other the chunks that they lack, and *offer* each one when it arrives. So the source uploads a
//! file once. It is *spared* only while the others are at least as fast as it was.
//!
//! In a local network, a device leaves a chunk to an *elder*, a device with a lower ID that fetches it too.
//! So only the first device takes it from outside. An elder has a head start, and is then compared as above.

use std::time::Duration;

use cs_folder::ChunkId;
use cs_identity::NodeId;

use super::{Fetch, SEARCH_INTERVAL, State};
use crate::base::context::at_the_latest;

/// How long an elder may take for a chunk that it has promised, or that a peer outside has got.
const HEAD_START: Duration = Duration::from_secs(3);

/// What peers have said about one chunk.
#[derive(Debug, Default)]
pub(super) struct Others {
    /// Whether a peer that has refused it fetches it too.
    pub(super) is_promised: bool,
    /// The peers that have given it to another device instead.
    pub(super) passed_by: Vec<NodeId>,
    pub(super) offered_by: Vec<NodeId>,
    pub(super) lead: Lead,
}

/// Whether an elder fetches a chunk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Lead {
    #[default]
    Unknown,
    /// It has refused, and may not know the file yet. It is asked once more at this time.
    Doubtful(Duration),
    /// It has promised the chunk. Until this time, no peer outside is asked for it.
    Promised(Duration),
    No,
}

impl Lead {
    /// Whether peers outside the local network are left out, even those with credit.
    pub(super) fn holds(self, now: Duration) -> bool {
        matches!(self, Self::Doubtful(until) | Self::Promised(until) if now < until)
    }
}

impl Others {
    pub(super) fn forget(&mut self, peer: &NodeId) {
        self.passed_by.retain(|it| it != peer);
        self.offered_by.retain(|it| it != peer);
    }
}

impl Fetch {
    /// Notes that a peer lacks a chunk, and will offer it.
    pub(crate) fn promised(&mut self, now: Duration, by: NodeId, id: &ChunkId) {
        if let Some(wanted) = self.wanted.get_mut(id) {
            wanted.swarm.is_promised = !wanted.is_urgent;
            if self.elders.contains(&by) && !wanted.is_urgent && !wanted.is_small() {
                wanted.swarm.lead = Lead::Promised(now + HEAD_START);
            }
        }
        self.refused(now, by, id);
    }

    /// Notes that a peer has a chunk, and has just given it to another device.
    pub(crate) fn passed_on(&mut self, now: Duration, by: NodeId, id: &ChunkId) {
        let Some(wanted) = self.wanted.get_mut(id) else { return };
        if wanted.swarm.passed_by.contains(&by) {
            // The request allowed no such answer.
            return self.refused(now, by, id);
        }
        wanted.swarm.forget(&by);
        wanted.swarm.passed_by.push(by);
        self.not_sent(now, by, id);
    }

    /// Notes that a peer has got a chunk that it lacked.
    pub(crate) fn offered(&mut self, now: Duration, by: NodeId, id: &ChunkId) {
        let Some(wanted) = self.wanted.get_mut(id) else { return };
        if matches!(wanted.swarm.lead, Lead::Promised(_)) && wanted.swarm.offered_by.is_empty() {
            wanted.swarm.lead = Lead::Promised(now + HEAD_START);
        }
        wanted.refused.remove(&by);
        wanted.swarm.forget(&by);
        wanted.swarm.offered_by.push(by);
        if wanted.is_parked() || wanted.is_small() && matches!(wanted.state, State::Awaited { .. }) {
            wanted.state = State::Queued;
            self.queues.of(wanted.size).push_back(*id);
        }
        self.peers.entry(by).or_default().offers.insert(*id);
    }

    /// Lets the spared peers help again that are faster than the others.
    pub(super) fn review_spared(&mut self, now: Duration) {
        let has_elder = |peer| !self.elders.is_empty() && !self.near.contains(peer);
        let with_credit =
            self.peers.iter_mut().map(|(peer, it)| it.review(now, self.received.0, has_elder(peer)));
        if with_credit.filter(|has| *has).count() > 0 {
            self.requeue_awaited();
        }
        if self.peers.values().any(|owing| owing.is_spared) {
            at_the_latest(&mut self.expire_at, now + SEARCH_INTERVAL);
        }
    }

    pub(super) fn requeue_awaited(&mut self) {
        for (id, wanted) in &mut self.wanted {
            if matches!(wanted.state, State::Awaited { .. }) {
                wanted.state = State::Queued;
                self.queues.of(wanted.size).push_back(*id);
            }
        }
    }
}
