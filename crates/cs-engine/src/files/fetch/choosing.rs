//! Chooses the peers that are asked for the wanted chunks (NODE-35, NODE-114).
//!
//! Small edits come first, then the chunks that peers have offered, then the rest. At last idle peers
//! are asked for up to 1 MiB of the chunks that others have owed for 1 s.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_folder::ChunkId;
use cs_identity::{NodeId, OpId};
use cs_proto::wire::MAX_IDS;

use super::swarm::Lead;
use super::{Asks, Fetch, LATE, MAX_OWED, PATIENCE, Size, State, Wanted};
use crate::base::context::at_the_latest;
use crate::base::holders::Need;

/// The most bytes of late chunks that an idle peer is asked for at once.
const TAKEN_OVER: u64 = 1 << 20;

/// How many times all peers are asked for a chunk before it is parked.
pub(super) const ROUNDS: u32 = 3;

/// The requests that are made at one time.
struct Round<'a> {
    now: Duration,
    peers: &'a [NodeId],
    window: &'a dyn Fn(&NodeId) -> u64,
    /// By peer, and by whether it may leave the chunks to other peers.
    asks: BTreeMap<(NodeId, bool), Vec<(OpId, ChunkId)>>,
}

impl Round<'_> {
    fn add(&mut self, of: NodeId, id: ChunkId, wanted: &Wanted, has_others: bool) {
        self.asks
            .entry((of, has_others && !wanted.must_come_from(&of)))
            .or_default()
            .push((wanted.version, id));
    }
}

impl Fetch {
    /// Fills the windows of `peers`. `window` returns a peer's window in bytes, which must be above 0.
    pub(crate) fn assign_within(
        &mut self,
        now: Duration,
        peers: &[NodeId],
        window: impl Fn(&NodeId) -> u64,
    ) -> Asks {
        self.is_alone = peers.is_empty();
        if self.is_alone {
            return Vec::new();
        }
        peers.iter().for_each(|peer| _ = self.peers.entry(*peer).or_default());
        let mut round = Round { now, peers, window: &window, asks: BTreeMap::new() };
        self.ask_around_silent(&mut round);
        if self.ask_queued(&mut round, Size::SMALL) {
            peers.iter().for_each(|peer| self.ask_offered(&mut round, peer));
            if Size::larger().all(|size| self.ask_queued(&mut round, size)) {
                self.take_over(&mut round);
            }
        }
        // Splits the requests, so that none has more than `MAX_IDS` chunks.
        let requests = round.asks.into_iter().flat_map(|((of, has_others), all)| {
            all.chunks(MAX_IDS).map(|some| (of, some.to_vec(), has_others)).collect::<Vec<_>>()
        });
        requests.collect()
    }

    /// Asks for the chunks of one queue. Returns `false` if the windows are full before its end.
    fn ask_queued(&mut self, round: &mut Round<'_>, size: Size) -> bool {
        while let Some(id) = self.queues.of(size).pop_front() {
            if !self.ask(round, id) {
                self.queues.of(size).push_front(id);
                return false;
            }
        }
        true
    }

    /// Asks for the chunks that a peer has offered, until its window is full.
    fn ask_offered(&mut self, round: &mut Round<'_>, peer: &NodeId) {
        while let Some(id) = self.peers.get_mut(peer).and_then(|owing| owing.offers.pop_first()) {
            let Some(wanted) = self.wanted.get_mut(&id) else { continue };
            let (was_awaited, size) = (matches!(wanted.state, State::Awaited { .. }), wanted.size);
            if was_awaited {
                wanted.state = State::Queued;
            }
            if !self.ask(round, id) && was_awaited {
                self.queues.of(size).push_back(id);
            }
            if self.peers[peer].offers.contains(&id) {
                return;
            }
        }
    }

    /// Asks for a chunk if it is queued, or lets it wait for an offer, or parks it. Returns `false` if
    /// it stays queued, since no peer has room for it.
    fn ask(&mut self, round: &mut Round<'_>, id: ChunkId) -> bool {
        let now = round.now;
        let Some(wanted) = self.wanted.get_mut(&id).filter(|it| it.state == State::Queued) else {
            return true;
        };
        if !wanted.swarm.is_promised && round.peers.iter().all(|peer| wanted.refused.contains(peer)) {
            wanted.refused.clear();
            wanted.name_next_version();
            wanted.rounds += 1;
            if wanted.rounds >= ROUNDS {
                at_the_latest(&mut self.expire_at, wanted.park(now));
                self.parked.insert(wanted.version);
                self.parked.extend(&wanted.others);
                return true;
            }
        }
        let mut able: Vec<NodeId> =
            round.peers.iter().filter(|it| !wanted.refused.contains(it)).copied().collect();
        let has_others = (round.peers.len() > 1 || wanted.swarm.is_promised) && !wanted.is_urgent;
        self.spare(now, &id, &mut able);
        let Some(wanted) = self.wanted.get_mut(&id) else { return true };
        let all_silent = able.iter().all(|peer| self.peers[peer].is_silent);
        let is_ready = |peer: &NodeId| {
            let owing = &self.peers[peer];
            owing.is_silent == all_silent && owing.has_room(wanted.len, (round.window)(peer), self.unwritten)
        };
        let ready: Vec<NodeId> = able.iter().copied().filter(is_ready).collect();
        if let Some(of) = self.holders.choose(now, Need::Chunk(id), &ready, &able) {
            self.peers.entry(of).or_default().add(wanted.len);
            self.asked.insert(id);
            wanted.state = State::Asked { of, at: now };
            round.add(of, id, wanted, has_others);
            at_the_latest(&mut self.expire_at, now + if wanted.is_small() { LATE } else { PATIENCE });
            return true;
        }
        let offering: Vec<NodeId> =
            able.iter().filter(|it| wanted.swarm.offered_by.contains(it)).copied().collect();
        if !able.is_empty() && (offering.is_empty() || wanted.is_small()) {
            return false;
        }
        offering.into_iter().for_each(|peer| _ = self.peers.entry(peer).or_default().offers.insert(id));
        wanted.state = State::Awaited { since: now };
        let until = if let Lead::Doubtful(until) = wanted.swarm.lead { until } else { now + PATIENCE };
        at_the_latest(&mut self.expire_at, until.max(now + LATE));
        true
    }

    /// Leaves out the peers whose line should not carry a chunk, unless they have credit: those that
    /// have passed it on, those outside the local network, and those that have not offered it. The last
    /// two are left out only for a peer that is better in that respect, or for an elder.
    fn spare(&mut self, now: Duration, id: &ChunkId, able: &mut Vec<NodeId>) {
        let swarm = &self.wanted[id].swarm;
        let rank = |peer: &NodeId| (self.near.contains(peer), swarm.offered_by.contains(peer));
        let is_free = |peer: &&NodeId| !self.peers[*peer].is_silent && !swarm.passed_by.contains(peer);
        let best = able.iter().filter(is_free).map(rank).max();
        able.retain(|peer| {
            let owing = self.peers.entry(*peer).or_default();
            let is_far = !self.near.contains(peer);
            let is_led = is_far && matches!(swarm.lead, Lead::Promised(_));
            let is_spared = is_far && swarm.lead.holds(now)
                || owing.credit == 0 && (is_led || swarm.passed_by.contains(peer) || Some(rank(peer)) < best);
            if is_spared {
                owing.is_spared = true;
                at_the_latest(&mut self.expire_at, now + LATE);
            }
            !is_spared
        });
    }

    /// Asks a further peer for each chunk of a small edit whose peers have stopped sending.
    fn ask_around_silent(&mut self, round: &mut Round<'_>) {
        for id in std::mem::take(&mut self.late) {
            let Some(&Wanted { state: State::Asked { of, .. }, second, .. }) = self.wanted.get(&id) else {
                continue;
            };
            for peer in [Some(of), second].into_iter().flatten() {
                self.peers.entry(peer).and_modify(|owing| owing.is_silent = true);
            }
            let is_able = |peer: &&NodeId| {
                let owing = &self.peers[*peer];
                !owing.is_silent && owing.chunks < MAX_OWED && !self.wanted[&id].refused.contains(peer)
            };
            let Some(&next) = round.peers.iter().find(is_able) else { continue };
            second.into_iter().for_each(|second| self.not_sent(round.now, second, &id));
            let Some(wanted) = self.wanted.get_mut(&id) else { continue };
            wanted.second = Some(next);
            self.peers.entry(next).or_default().add(wanted.len);
            round.add(next, id, wanted, false);
        }
    }

    /// Asks idle peers for some chunks that slower peers owe. Otherwise the last chunks of a
    /// transfer would come from the slowest peer.
    fn take_over(&mut self, round: &mut Round<'_>) {
        self.asked.retain(|id| self.wanted.get(id).is_some_and(|it| matches!(it.state, State::Asked { .. })));
        for peer in round.peers {
            let owing = self.peers.entry(*peer).or_default();
            if owing.bytes > 0 || owing.is_silent {
                continue;
            }
            let most = (round.window)(peer).min(TAKEN_OVER);
            for id in &self.asked {
                let Some(wanted) = self.wanted.get_mut(id) else { continue };
                let State::Asked { of, at } = wanted.state else { continue };
                if of == *peer
                    || round.now < at + LATE
                    || wanted.second.is_some()
                    || wanted.refused.contains(peer)
                {
                    continue;
                }
                let is_farther = self.near.contains(&of) && !self.near.contains(peer);
                if owing.credit == 0 && (is_farther || wanted.swarm.passed_by.contains(peer)) {
                    owing.is_spared = true;
                    at_the_latest(&mut self.expire_at, round.now + LATE);
                    continue;
                }
                wanted.second = Some(*peer);
                owing.add(wanted.len);
                round.add(*peer, *id, wanted, true);
                if owing.bytes >= most || owing.chunks >= MAX_OWED {
                    break;
                }
            }
        }
    }
}
