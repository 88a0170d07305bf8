//! Decides which chunk to ask of which peer (NODE-5).
//!
//! Wanted chunks wait in queues, and those of smaller edits are asked for first. A peer *owes* the
//! chunks that it was asked for and has not sent. Its window limits these bytes.
//! [`Fetch::assign_within`] fills the windows. Among the peers with room, [`Holders`] chooses the
//! one that answers best. If a chunk is unusually late, a second peer is asked for it too. A chunk
//! returns to the queue if the peer refuses it, has sent no chunk for 10 s, or has sent one that
//! was asked for 10 s later. A chunk that all peers refused three times is *parked*. It returns to
//! the queue when a peer may have it now. For example, a summary shows that a member waits for
//! fewer files, or has scanned its folder. Not every such change shows. So each peer is also asked
//! once more after 2 s, and then at growing intervals.
//!
//! [`Fetch`] is plain data and sends nothing. Each step costs O(log n) for n wanted chunks. `choosing`
//! chooses the peer to ask, `swarm` follows the peers that fetch the same chunks, and `owing` measures
//! each peer.

mod choosing;
mod owing;
mod queues;
mod swarm;
mod window;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_folder::ChunkRef;
use cs_identity::{NodeId, OpId};
use cs_proto::wire::MAX_IDS;

use crate::base::context::at_the_latest;
use crate::base::holders::{Holders, Need};
use owing::Owing;
use queues::{Queues, Size};
use swarm::{Lead, Others};
use window::Window;

pub(crate) use window::allowed as allowed_window;

/// The least window of the keepers, and that of content that the core hands to the folder. Like the
/// measured window of a device, it also counts received bytes that are not on disk yet.
pub(crate) const WINDOW: u64 = 4 << 20;

/// The most chunks that one peer may owe. It ends the session at twice as many.
const MAX_OWED: usize = 2 * MAX_IDS;

/// A peer that owes chunks and has sent none for this time is silent. Other peers are asked for
/// what it owes.
pub(crate) const PATIENCE: Duration = Duration::from_secs(10);

/// A chunk that a peer has owed for this time is late. Other peers may then be asked for it too.
const LATE: Duration = Duration::from_secs(1);

/// How long a chunk is parked at first. The time then grows fourfold, up to [`LONGEST_REST`].
const FIRST_REST: Duration = Duration::from_secs(2);

const LONGEST_REST: Duration = Duration::from_secs(3600);

/// The shortest time between two searches for overdue chunks. Each goes through all chunks.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
struct Wanted {
    len: u32,
    version: OpId,
    /// Other versions that need the chunk too.
    others: Vec<OpId>,
    state: State,
    /// A second peer that was asked, since the first one is late.
    second: Option<NodeId>,
    /// Peers that answered that they do not have it.
    refused: BTreeSet<NodeId>,
    /// Whether a peer was too busy to send the chunk. The next peer must not refuse it for that
    /// reason.
    is_urgent: bool,
    /// That of the smallest edit that needs it.
    size: Size,
    swarm: Others,
    rounds: u32,
    /// How long the chunk was last parked. Zero if there was a reason to ask again since then.
    rest: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Queued,
    Asked {
        of: NodeId,
        at: Duration,
    },
    /// It waits until a peer offers it, or until one that has offered it has room.
    Awaited {
        since: Duration,
    },
    /// All peers refused it. It waits for [`Fetch::retry`], or until this time.
    Parked {
        until: Duration,
    },
}

/// Requests to send: a peer, chunks with the version that each belongs to, and whether other peers
/// may have them too. One request has at most [`MAX_IDS`].
pub(crate) type Asks = Vec<(NodeId, Vec<(OpId, [u8; 32])>, bool)>;

/// The chunks that a space still needs.
#[derive(Debug, Default)]
pub(crate) struct Fetch {
    wanted: BTreeMap<[u8; 32], Wanted>,
    queues: Queues,
    /// The chunks that peers owe. Some may have returned to the queue since.
    asked: BTreeSet<[u8; 32]>,
    /// Chunks of small edits whose peer has stopped sending.
    late: Vec<[u8; 32]>,
    peers: BTreeMap<NodeId, Owing>,
    /// The peers in the local network.
    pub(crate) near: BTreeSet<NodeId>,
    /// Those of them that take part in swarms, and have a lower ID than this device.
    pub(crate) elders: BTreeSet<NodeId>,
    /// The bytes that have arrived in all, and when the last ones did.
    received: (u64, Duration),
    pub(crate) holders: Holders,
    bytes: u64,
    /// Bytes that have arrived and are not on disk yet.
    unwritten: u64,
    /// The versions whose chunks were parked since [`Fetch::take_parked`].
    parked: BTreeSet<OpId>,
    /// When the first open request may be overdue, or the first parked chunk is asked for again.
    expire_at: Option<Duration>,
    /// Whether the last round of requests had no peers. Nothing gets parked then.
    is_alone: bool,
}

impl Wanted {
    /// Lets the next request name another version. A peer refuses a chunk if it does not know the
    /// version, for example because that is still a draft.
    fn name_next_version(&mut self) {
        if let Some(next) = self.others.pop() {
            self.others.insert(0, std::mem::replace(&mut self.version, next));
        }
    }

    /// Whether a peer that is asked may not leave the chunk to others.
    fn must_come_from(&self, peer: &NodeId) -> bool {
        self.is_small() || self.swarm.passed_by.contains(peer) || self.swarm.offered_by.contains(peer)
    }

    fn is_small(&self) -> bool {
        self.size == Size::SMALL
    }

    fn is_parked(&self) -> bool {
        matches!(self.state, State::Parked { .. })
    }

    /// Parks the chunk. Returns until when.
    fn park(&mut self, now: Duration) -> Duration {
        self.rest = (4 * self.rest).clamp(FIRST_REST, LONGEST_REST);
        self.state = State::Parked { until: now + self.rest };
        now + self.rest
    }

    /// Notes that a peer may have the chunk now. Returns whether it was parked or awaited, and so must
    /// be put back into the queue.
    fn unpark(&mut self) -> bool {
        let was_parked = matches!(self.state, State::Parked { .. } | State::Awaited { .. });
        if !std::mem::take(&mut self.rest).is_zero() {
            (self.rounds, self.is_urgent) = (0, false);
            self.refused.clear();
        }
        if was_parked {
            self.state = State::Queued;
        }
        was_parked
    }
}

impl Fetch {
    /// Adds the chunks that `version` needs. A chunk that was parked is asked for again, since a
    /// peer that has this version may have it.
    pub(crate) fn want(&mut self, version: OpId, chunks: &[ChunkRef]) {
        let size = Size::of(chunks);
        for chunk in chunks {
            if let Some(wanted) = self.wanted.get_mut(&chunk.id) {
                if wanted.version != version && !wanted.others.contains(&version) {
                    wanted.others.push(version);
                }
                let was_parked = wanted.unpark();
                let is_smaller = size < wanted.size;
                wanted.size = wanted.size.min(size);
                if was_parked || is_smaller && wanted.state == State::Queued {
                    self.queues.of(wanted.size).push_back(chunk.id);
                }
                continue;
            }
            let (others, refused) = (Vec::new(), BTreeSet::new());
            let wanted = Wanted {
                len: chunk.len,
                version,
                others,
                state: State::Queued,
                second: None,
                refused,
                is_urgent: false,
                size,
                swarm: Others::default(),
                rounds: 0,
                rest: Duration::ZERO,
            };
            self.wanted.insert(chunk.id, wanted);
            self.queues.of(size).push_back(chunk.id);
            self.bytes += u64::from(chunk.len);
        }
    }

    /// Notes a chunk that arrived. Returns `false` if nobody asked for it, so that it is not
    /// written to disk.
    pub(crate) fn arrived(&mut self, now: Duration, from: NodeId, id: &[u8; 32]) -> bool {
        let peer = self.peers.entry(from).or_default();
        let before = std::mem::replace(&mut peer.heard_at, now);
        peer.is_silent = false;
        let Some(wanted) = self.wanted.remove(id) else { return false };
        if let State::Asked { of, at } = wanted.state {
            peer.answered = peer.answered.max(at);
            peer.window.arrived(now, at, wanted.len);
            if of == from {
                peer.measure(wanted.len, now.saturating_sub(at.max(before)));
            }
        }
        if self.wanted.is_empty() {
            self.peers.values_mut().for_each(Owing::rest);
        }
        self.asked.remove(id);
        self.received = (self.received.0 + u64::from(wanted.len), now);
        self.bytes -= u64::from(wanted.len);
        self.unwritten += u64::from(wanted.len);
        self.release_all(&wanted);
        self.holders.answered(now, &Need::Chunk(*id), &from);
        true
    }

    /// Counts bytes that the folder gets from the core itself.
    pub(crate) fn hand_over(&mut self, bytes: u64) {
        self.unwritten += bytes;
    }

    /// Returns how many bytes a peer must be asked for to fill the path to it.
    pub(crate) fn window_of(&self, peer: &NodeId) -> u64 {
        self.peers.get(peer).map_or_else(|| Window::default().bytes(), |owing| owing.window.bytes())
    }

    /// Whether the folder can take more bytes.
    pub(crate) fn has_room(&self) -> bool {
        self.unwritten < WINDOW
    }

    /// Whether to ask for more chunks now. Requests for single chunks are costly on both sides, so
    /// a window is filled again only when a quarter of it is free. Small edits do not wait for that.
    pub(crate) fn is_worth_asking(&self) -> bool {
        let is_full = |peer: &Owing| peer.bytes + self.unwritten > peer.window.bytes() / 4 * 3;
        self.queues.has_small() || self.peers.is_empty() || !self.peers.values().all(is_full)
    }

    /// Notes that the folder has written these bytes, or needed none of them.
    pub(crate) fn written(&mut self, bytes: u64) {
        self.unwritten = self.unwritten.saturating_sub(bytes);
    }

    /// Notes that the folder was reopened. The bytes that it got before are either written or lost.
    pub(crate) fn nothing_unwritten(&mut self) {
        self.unwritten = 0;
    }

    /// Notes that a peer does not have a chunk, so that another one is asked.
    pub(crate) fn refused(&mut self, now: Duration, by: NodeId, id: &[u8; 32]) {
        let Some(wanted) = self.wanted.get_mut(id) else { return };
        wanted.refused.insert(by);
        wanted.swarm.forget(&by);
        if wanted.swarm.lead == Lead::Unknown && !wanted.is_small() && self.elders.contains(&by) {
            wanted.swarm.lead = Lead::Doubtful(now + LATE);
        }
        self.peers.entry(by).and_modify(|owing| owing.is_silent = false);
        self.not_sent(now, by, id);
    }

    /// Notes that a peer is too busy to send a chunk.
    pub(crate) fn busy(&mut self, now: Duration, by: NodeId, id: &[u8; 32]) {
        let Some(wanted) = self.wanted.get_mut(id) else { return };
        wanted.is_urgent = true;
        self.not_sent(now, by, id);
    }

    fn not_sent(&mut self, now: Duration, by: NodeId, id: &[u8; 32]) {
        let Some(wanted) = self.wanted.get_mut(id) else { return };
        let State::Asked { of, at } = wanted.state else { return };
        if of != by && wanted.second != Some(by) {
            return;
        }
        let (len, other) = (wanted.len, if of == by { wanted.second } else { Some(of) });
        wanted.second = None;
        match other {
            Some(of) => wanted.state = State::Asked { of, at },
            None => {
                wanted.state = State::Queued;
                self.queues.of(wanted.size).push_back(*id);
            }
        }
        self.release(by, len);
        self.holders.refused(now, &Need::Chunk(*id), &by);
    }

    /// Notes that a peer has disconnected. Others are asked for what it owed.
    pub(crate) fn peer_gone(&mut self, now: Duration, peer: NodeId) {
        let owed = |wanted: &Wanted| match wanted.state {
            State::Asked { of, .. } => of == peer || wanted.second == Some(peer),
            _ => false,
        };
        let owed: Vec<[u8; 32]> =
            self.wanted.iter().filter(|(_, wanted)| owed(wanted)).map(|(id, _)| *id).collect();
        owed.iter().for_each(|id| self.not_sent(now, peer, id));
        self.peers.remove(&peer);
        if self.elders.remove(&peer) {
            self.wanted.values_mut().for_each(|wanted| wanted.swarm.lead = Lead::No);
        }
        self.requeue_awaited();
    }

    /// Notes that a second peer is asked for a chunk, since the first one is unusually late.
    /// Returns the request to send.
    pub(crate) fn ask_second(&mut self, id: [u8; 32], peer: NodeId) -> Asks {
        let Some(wanted) = self.wanted.get_mut(&id).filter(|wanted| wanted.second.is_none()) else {
            return Vec::new();
        };
        wanted.second = Some(peer);
        self.peers.entry(peer).or_default().add(wanted.len);
        vec![(peer, vec![(wanted.version, id)], !wanted.must_come_from(&peer))]
    }

    /// Returns when to call [`Fetch::expire`] and [`Holders::late`].
    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.expire_at.into_iter().chain(self.holders.timeout()).min()
    }

    /// Requeues the chunks that are overdue, or have waited for long enough.
    pub(crate) fn expire(&mut self, now: Duration) {
        if self.expire_at.take_if(|at| *at <= now).is_none() {
            return;
        }
        let (mut released, mut is_under_way) = (Vec::new(), false);
        self.late.clear();
        for (id, wanted) in &mut self.wanted {
            let due_at = match wanted.state {
                State::Queued => continue,
                State::Asked { of, at } => self.peers.entry(of).or_default().overdue_at(at),
                State::Awaited { since } => match wanted.swarm.lead {
                    Lead::Doubtful(until) => until,
                    _ => since.max(self.received.1) + PATIENCE,
                },
                State::Parked { until } => until,
            };
            if due_at > now {
                at_the_latest(&mut self.expire_at, due_at.max(now + SEARCH_INTERVAL));
                is_under_way |= !wanted.is_parked();
                if let (State::Asked { of, at }, true) = (wanted.state, wanted.is_small()) {
                    at_the_latest(&mut self.expire_at, now + SEARCH_INTERVAL);
                    self.late.extend((at.max(self.peers[&of].heard_at) + LATE <= now).then_some(*id));
                }
                continue;
            }
            self.queues.of(wanted.size).push_back(*id);
            match std::mem::replace(&mut wanted.state, State::Queued) {
                State::Asked { of, .. } => {
                    self.peers.entry(of).or_default().is_silent = true;
                    self.holders.drop(&Need::Chunk(*id));
                    let asked = [Some(of), wanted.second.take()].into_iter().flatten();
                    released.extend(asked.map(|of| (of, wanted.len)));
                }
                State::Awaited { .. } => {
                    if let Lead::Doubtful(_) = std::mem::replace(&mut wanted.swarm.lead, Lead::No) {
                        wanted.refused.retain(|peer| !self.elders.contains(peer));
                    } else {
                        // The peers that have promised it may all wait for each other.
                        (wanted.swarm.is_promised, wanted.is_urgent) = (false, true);
                    }
                }
                State::Queued | State::Parked { .. } => {}
            }
        }
        released.into_iter().for_each(|(of, len)| self.release(of, len));
        if is_under_way {
            self.review_spared(now);
        }
    }

    /// Notes that no peer owes a chunk any more.
    fn release_all(&mut self, wanted: &Wanted) {
        if let State::Asked { of, .. } = wanted.state {
            self.release(of, wanted.len);
            wanted.second.into_iter().for_each(|second| self.release(second, wanted.len));
        }
    }

    fn release(&mut self, of: NodeId, len: u32) {
        if let Some(peer) = self.peers.get_mut(&of) {
            peer.bytes = peer.bytes.saturating_sub(u64::from(len));
            peer.chunks = peer.chunks.saturating_sub(1);
        }
    }

    /// Returns the versions whose chunks were parked since the last call.
    pub(crate) fn take_parked(&mut self) -> BTreeSet<OpId> {
        std::mem::take(&mut self.parked)
    }

    /// Whether chunks are wanted, and there was no peer to ask for them.
    pub(crate) fn waits_alone(&self) -> bool {
        self.is_alone && self.bytes > 0
    }

    /// Drops the chunks that no peer can send, if no version needs them any more.
    pub(crate) fn forget(&mut self, is_needed: impl Fn(&OpId) -> bool) {
        let (bytes, is_alone) = (&mut self.bytes, self.is_alone);
        self.wanted.retain(|_, wanted| {
            if !(wanted.is_parked() || is_alone && wanted.state == State::Queued) {
                return true;
            }
            wanted.others.retain(&is_needed);
            if is_needed(&wanted.version) {
                return true;
            }
            let next = wanted.others.pop();
            match next {
                Some(version) => wanted.version = version,
                None => *bytes -= u64::from(wanted.len),
            }
            next.is_some()
        });
    }

    /// Drops the chunks that only `version` needs. If a peer still sends one of them, it is
    /// ignored.
    pub(crate) fn give_up(&mut self, version: &OpId) {
        let mut released = Vec::new();
        let (bytes, holders) = (&mut self.bytes, &mut self.holders);
        self.wanted.retain(|id, wanted| {
            wanted.others.retain(|other| other != version);
            if wanted.version != *version {
                return true;
            }
            if let Some(next) = wanted.others.pop() {
                wanted.version = next;
                return true;
            }
            *bytes -= u64::from(wanted.len);
            if let State::Asked { of, .. } = wanted.state {
                released.extend([Some(of), wanted.second].into_iter().flatten().map(|of| (of, wanted.len)));
                holders.drop(&Need::Chunk(*id));
            }
            false
        });
        released.into_iter().for_each(|(of, len)| self.release(of, len));
    }

    /// Puts all parked and awaited chunks back into the queue, after a new peer or a new edit.
    pub(crate) fn retry(&mut self) {
        for (id, wanted) in &mut self.wanted {
            if wanted.unpark() {
                self.queues.of(wanted.size).push_back(*id);
            }
        }
    }

    /// Returns one parked chunk of each version that has some.
    pub(crate) fn lost(&self) -> BTreeMap<OpId, [u8; 32]> {
        self.wanted.iter().filter(|(_, it)| it.is_parked()).map(|(id, it)| (it.version, *id)).collect()
    }

    /// Whether a peer owes chunks, or has sent some since this time.
    pub(crate) fn is_source(&self, peer: &NodeId, since: Duration) -> bool {
        self.peers.get(peer).is_some_and(|owing| owing.chunks > 0 || owing.heard_at > since)
    }

    /// Whether a chunk is wanted and not parked.
    pub(crate) fn is_coming(&self, id: &[u8; 32]) -> bool {
        self.wanted.get(id).is_some_and(|wanted| !wanted.is_parked())
    }

    /// Whether all peers have refused a chunk, and nothing has shown since then that one has it.
    pub(crate) fn was_nowhere(&self, id: &[u8; 32]) -> bool {
        self.wanted.get(id).is_some_and(|wanted| !wanted.rest.is_zero())
    }

    /// Returns the number of bytes that are still to come.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the number of parked chunks.
    #[cfg(test)]
    fn parked(&self) -> usize {
        self.wanted.values().filter(|w| w.is_parked()).count()
    }
}

#[cfg(test)]
mod tests;
