//! Decides which chunk to ask of which peer (NODE-5).
//!
//! Wanted chunks wait in a queue, and those of small edits are asked for first. A peer *owes* the
//! chunks that it was asked for and has not sent. Its window limits these bytes.
//! [`Fetch::assign_within`] fills the windows. Among the peers with room, [`Holders`] chooses the
//! one that answers best. If a chunk is unusually late, a second peer is asked for it too. A chunk
//! returns to the queue if the peer refuses it, has sent no chunk for 10 s, or has sent one that
//! was asked for 10 s later. A chunk that all peers refused three times is *parked*. It returns to
//! the queue when a peer may have it now. For example, a summary shows that a member waits for
//! fewer files, or has scanned its folder. Not every such change shows. So each peer is also asked
//! once more after 2 s, and then at growing intervals.
//!
//! [`Fetch`] is plain data and sends nothing. Each step costs O(log n) for n wanted chunks.
//!
//! When the queue is empty, each idle peer is asked for up to 1 MiB of the chunks that others have
//! owed for 1 s (NODE-35).

mod window;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use cs_folder::ChunkRef;
use cs_identity::{NodeId, OpId};
use cs_proto::wire::MAX_IDS;

use crate::base::context::at_the_latest;
use crate::base::holders::{Holders, Need};
use window::Window;

pub(crate) use window::allowed as allowed_window;

/// The window of the keepers, and of the content that the core itself hands to the folder. Like the
/// measured window of a device, it also counts received bytes that are not on disk yet.
pub(crate) const WINDOW: u64 = 4 << 20;

/// The most chunks that one peer may owe. It ends the session at twice as many.
const MAX_OWED: usize = 2 * MAX_IDS;

/// A peer that owes chunks and has sent none for this time is silent. Other peers are asked for
/// what it owes.
pub(crate) const PATIENCE: Duration = Duration::from_secs(10);

/// When nothing else is left to ask for, idle peers are asked for chunks that another peer has owed
/// for this time.
const LATE: Duration = Duration::from_secs(1);

/// The most bytes of late chunks that an idle peer is asked for at once.
const TAKEN_OVER: u64 = 1 << 20;

/// An edit that needs no more bytes than this is small. It does not wait for large files.
const SMALL: u64 = ChunkRef::MAX_LEN as u64;

/// How many times all peers are asked for a chunk before it is parked.
const ROUNDS: u32 = 3;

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
    /// All peers refused it. It waits for [`Fetch::retry`], or until this time.
    Parked {
        until: Duration,
    },
}

/// Requests to send: a peer, chunks with the version that each belongs to, and whether other peers
/// may have them too. One request has at most [`MAX_IDS`].
pub(crate) type Asks = Vec<(NodeId, Vec<(OpId, [u8; 32])>, bool)>;

/// Requested chunks, grouped by peer, and by whether other peers may have them too.
type Grouped = BTreeMap<(NodeId, bool), Vec<(OpId, [u8; 32])>>;

/// The chunks that a space still needs.
#[derive(Debug, Default)]
pub(crate) struct Fetch {
    wanted: BTreeMap<[u8; 32], Wanted>,
    queue: VecDeque<[u8; 32]>,
    /// Queued chunks of small edits. They go before all others.
    small: VecDeque<[u8; 32]>,
    peers: BTreeMap<NodeId, Owing>,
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

    fn is_parked(&self) -> bool {
        matches!(self.state, State::Parked { .. })
    }

    /// Parks the chunk. Returns until when.
    fn park(&mut self, now: Duration) -> Duration {
        self.rest = (4 * self.rest).clamp(FIRST_REST, LONGEST_REST);
        self.state = State::Parked { until: now + self.rest };
        now + self.rest
    }

    /// Notes that a peer may have the chunk now. Returns whether it was parked, and so must be put
    /// back into the queue.
    fn unpark(&mut self) -> bool {
        let was_parked = self.is_parked();
        if !std::mem::take(&mut self.rest).is_zero() {
            self.rounds = 0;
            self.refused.clear();
        }
        if was_parked {
            self.state = State::Queued;
        }
        was_parked
    }
}

/// The chunks that a peer owes.
#[derive(Debug, Default)]
struct Owing {
    bytes: u64,
    chunks: usize,
    window: Window,
    /// When the last chunk came from it.
    heard_at: Duration,
    /// The time of the latest request that it has answered.
    answered: Duration,
    /// Whether a request to the peer was overdue. Other peers are asked first until it sends a
    /// chunk.
    is_silent: bool,
}

impl Owing {
    fn add(&mut self, len: u32) {
        self.bytes += u64::from(len);
        self.chunks += 1;
    }

    /// Returns when the request from `asked_at` is overdue. A slow peer gets more time with each
    /// chunk that it sends. But one that answers much later requests has lost this one.
    fn overdue_at(&self, asked_at: Duration) -> Duration {
        let is_lost = asked_at + PATIENCE <= self.answered;
        PATIENCE + if is_lost { asked_at } else { asked_at.max(self.heard_at) }
    }
}

impl Fetch {
    /// Adds the chunks that `version` needs. A chunk that was parked is asked for again, since a
    /// peer that has this version may have it.
    pub(crate) fn want(&mut self, version: OpId, chunks: &[ChunkRef]) {
        let bytes: u64 = chunks.iter().map(|chunk| u64::from(chunk.len)).sum();
        for chunk in chunks {
            if let Some(wanted) = self.wanted.get_mut(&chunk.id) {
                if wanted.version != version && !wanted.others.contains(&version) {
                    wanted.others.push(version);
                }
                let was_parked = wanted.unpark();
                if bytes <= SMALL && wanted.state == State::Queued {
                    // The chunk may be in both queues now. The second entry is skipped, since the
                    // chunk is requested by then.
                    self.small.push_back(chunk.id);
                } else if was_parked {
                    self.queue.push_back(chunk.id);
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
                rounds: 0,
                rest: Duration::ZERO,
            };
            self.wanted.insert(chunk.id, wanted);
            let queue = if bytes <= SMALL { &mut self.small } else { &mut self.queue };
            queue.push_back(chunk.id);
            self.bytes += u64::from(chunk.len);
        }
    }

    /// Notes a chunk that arrived. Returns `false` if nobody asked for it, so that it is not
    /// written to disk.
    pub(crate) fn arrived(&mut self, now: Duration, from: NodeId, id: &[u8; 32]) -> bool {
        let peer = self.peers.entry(from).or_default();
        (peer.heard_at, peer.is_silent) = (now, false);
        let Some(wanted) = self.wanted.remove(id) else { return false };
        if let State::Asked { at, .. } = wanted.state {
            peer.answered = peer.answered.max(at);
            peer.window.arrived(now, at, wanted.len);
        }
        if self.wanted.is_empty() {
            self.peers.values_mut().for_each(|peer| peer.window.rest());
        }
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
        !self.small.is_empty() || self.peers.is_empty() || !self.peers.values().all(is_full)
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
                self.queue.push_back(*id);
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
    }

    /// Notes that a second peer is asked for a chunk, since the first one is unusually late.
    /// Returns the request to send.
    pub(crate) fn ask_second(&mut self, id: [u8; 32], peer: NodeId) -> Asks {
        let Some(wanted) = self.wanted.get_mut(&id).filter(|wanted| wanted.second.is_none()) else {
            return Vec::new();
        };
        wanted.second = Some(peer);
        self.peers.entry(peer).or_default().add(wanted.len);
        vec![(peer, vec![(wanted.version, id)], true)]
    }

    /// Returns when to call [`Fetch::expire`] and [`Holders::late`].
    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.expire_at.into_iter().chain(self.holders.timeout()).min()
    }

    /// Requeues the chunks that are overdue, or were parked for long enough.
    pub(crate) fn expire(&mut self, now: Duration) {
        if self.expire_at.take_if(|at| *at <= now).is_none() {
            return;
        }
        let mut released = Vec::new();
        for (id, wanted) in &mut self.wanted {
            let due_at = match wanted.state {
                State::Queued => continue,
                State::Asked { of, at } => self.peers.entry(of).or_default().overdue_at(at),
                State::Parked { until } => until,
            };
            if due_at > now {
                at_the_latest(&mut self.expire_at, due_at.max(now + SEARCH_INTERVAL));
                continue;
            }
            self.queue.push_back(*id);
            if let State::Asked { of, .. } = std::mem::replace(&mut wanted.state, State::Queued) {
                self.peers.entry(of).or_default().is_silent = true;
                self.holders.drop(&Need::Chunk(*id));
                let asked = [Some(of), wanted.second.take()].into_iter().flatten();
                released.extend(asked.map(|of| (of, wanted.len)));
            }
        }
        released.into_iter().for_each(|(of, len)| self.release(of, len));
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

    /// Puts all parked chunks back into the queue, after a new peer or a new edit.
    pub(crate) fn retry(&mut self) {
        for (id, wanted) in &mut self.wanted {
            if wanted.unpark() {
                self.queue.push_back(*id);
            }
        }
    }

    #[cfg(test)]
    fn assign(&mut self, now: Duration, peers: &[NodeId]) -> Asks {
        self.assign_within(now, peers, |_| WINDOW)
    }

    /// Fills the windows of `peers` from the queue. Silent peers come last. `window` returns a
    /// peer's window in bytes, which must be above 0.
    pub(crate) fn assign_within(
        &mut self,
        now: Duration,
        peers: &[NodeId],
        window: impl Fn(&NodeId) -> u64,
    ) -> Asks {
        let mut asks: Grouped = BTreeMap::new();
        self.is_alone = peers.is_empty();
        let mut looked_at = self.small.len() + self.queue.len();
        while looked_at > 0 && !peers.is_empty() {
            looked_at -= 1;
            let is_small = !self.small.is_empty();
            let Some(id) = self.small.pop_front().or_else(|| self.queue.pop_front()) else { break };
            let Some(wanted) = self.wanted.get_mut(&id) else { continue };
            if wanted.state != State::Queued {
                continue;
            }
            if peers.iter().all(|p| wanted.refused.contains(p)) {
                wanted.refused.clear();
                wanted.name_next_version();
                wanted.rounds += 1;
                if wanted.rounds >= ROUNDS {
                    at_the_latest(&mut self.expire_at, wanted.park(now));
                    self.parked.insert(wanted.version);
                    self.parked.extend(&wanted.others);
                    continue;
                }
            }
            let able: Vec<NodeId> = peers.iter().filter(|p| !wanted.refused.contains(p)).copied().collect();
            let len = u64::from(wanted.len);
            let is_silent = |p: &NodeId| self.peers.get(p).is_some_and(|owing| owing.is_silent);
            let all_silent = able.iter().all(is_silent);
            let has_room = |p: &NodeId| {
                let (bytes, chunks) = self.peers.get(p).map_or((0, 0), |owing| (owing.bytes, owing.chunks));
                let held = bytes + self.unwritten;
                held == 0 || held + len <= window(p) && chunks < MAX_OWED
            };
            let ready: Vec<NodeId> =
                able.iter().filter(|p| has_room(p) && is_silent(p) == all_silent).copied().collect();
            if able.is_empty() {
                self.queue.push_back(id);
                continue;
            }
            let Some(of) = self.holders.choose(now, Need::Chunk(id), &ready, &able) else {
                let queue = if is_small { &mut self.small } else { &mut self.queue };
                queue.push_front(id);
                break;
            };
            self.peers.entry(of).or_default().add(wanted.len);
            wanted.state = State::Asked { of, at: now };
            at_the_latest(&mut self.expire_at, now + PATIENCE);
            let has_others = able.len() > 1 && !wanted.is_urgent;
            asks.entry((of, has_others)).or_default().push((wanted.version, id));
        }
        if self.small.is_empty() && self.queue.is_empty() {
            self.take_over(now, peers, window, &mut asks);
        }
        // Splits the requests, so that none has more than `MAX_IDS` chunks.
        let requests = asks.into_iter().flat_map(|((of, has_others), all)| {
            all.chunks(MAX_IDS).map(|some| (of, some.to_vec(), has_others)).collect::<Vec<_>>()
        });
        requests.collect()
    }

    /// Asks idle peers for some chunks that slower peers owe. Otherwise the last chunks of a
    /// transfer would come from the slowest peer.
    fn take_over(
        &mut self,
        now: Duration,
        peers: &[NodeId],
        window: impl Fn(&NodeId) -> u64,
        asks: &mut Grouped,
    ) {
        if self.peers.values().all(|owing| owing.chunks == 0) {
            // The search would go through all parked chunks for nothing.
            return;
        }
        for peer in peers {
            let owing = self.peers.entry(*peer).or_default();
            if owing.bytes > 0 || owing.is_silent {
                continue;
            }
            let most = window(peer).min(TAKEN_OVER);
            for (id, wanted) in &mut self.wanted {
                let is_late =
                    matches!(wanted.state, State::Asked { of, at } if of != *peer && at + LATE <= now);
                if !is_late || wanted.second.is_some() || wanted.refused.contains(peer) {
                    continue;
                }
                wanted.second = Some(*peer);
                owing.add(wanted.len);
                asks.entry((*peer, true)).or_default().push((wanted.version, *id));
                if owing.bytes >= most || owing.chunks >= MAX_OWED {
                    break;
                }
            }
        }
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
