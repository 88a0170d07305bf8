//! Obeys the limits for content, and reads chunks for peers as fast as they are sent.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_identity::{NodeId, OpId, SpaceId};

use super::{Arrived, Driver};
use crate::system;
use cs_folder::{ChunkRef, Command};

/// If more bytes than this wait to be sent to a peer, no more chunks are read for it.
const SEND_BACKLOG: usize = 4 << 20;

/// How often the queue of such a peer is checked.
const BACKLOG_INTERVAL: Duration = Duration::from_millis(2);

/// The most chunks that are read for a peer between two checks.
const READS: usize = 16;

impl Driver {
    /// Passes changed limits on to the transport.
    pub(crate) fn obey_limits(&mut self) {
        if let Some((sending, receiving)) = self.core.take_rates() {
            self.sending = sending.clone();
            self.objects.sending.set(sending.all);
            self.objects.receiving.set(receiving.all);
            self.endpoint.limit_bulk(sending, receiving);
        }
    }

    /// Asks the system whether the network is metered, and whether it runs on a battery. The answer arrives later.
    pub(crate) fn ask_for_conditions(&mut self) {
        // A node on loopback uses no network.
        if self.endpoint.reachable_addrs().iter().all(|addr| addr.ip().is_loopback()) {
            return;
        }
        let inbox = self.inbox_sender.clone();
        self.tasks.spawn(async move {
            let (is_metered, is_on_battery) = (system::is_metered().await, system::is_on_battery().await);
            // There is no receiver when the node ends.
            let _ = inbox.send(Arrived::Conditions { is_metered, is_on_battery });
        });
    }

    /// Returns the limit for a connected peer, in bytes per second. This node has no session with
    /// itself, so its own reads do not wait.
    fn limit_of(&self, peer: &NodeId) -> Option<u64> {
        let own = self.sending.peers.get(peer).copied();
        let limit = self.sending.all.into_iter().chain(own).min()?;
        self.sessions.values().any(|(_, connected)| connected == peer).then_some(limit)
    }

    /// Returns when to check again whether a peer's send queue has room. `None` if no chunk waits.
    pub(crate) fn backlog_interval(&self) -> Option<Duration> {
        self.waiting_reads.keys().map(|peer| Backlog::new(self.limit_of(peer)).interval).min()
    }

    /// Sends a command to a folder. Chunks for a peer are only read as fast as the peer receives
    /// them.
    pub(crate) fn tell_folder(&mut self, space: SpaceId, command: Command) {
        match &command {
            Command::ReadChunk { peer, version, .. }
                if self.limit_of(peer).is_some() || self.is_behind(peer) =>
            {
                self.waiting_reads.entry(*peer).or_default().add(*version, (space, command));
            }
            _ => self.folders.command(space, command),
        }
    }

    fn is_behind(&self, peer: &NodeId) -> bool {
        self.waiting_reads.contains_key(peer) || self.has_backlog(peer)
    }

    fn has_backlog(&self, peer: &NodeId) -> bool {
        let session = self.sessions.values().find(|(_, connected)| connected == peer);
        session.is_some_and(|(session, _)| {
            self.endpoint.queued(*session) > Backlog::new(self.limit_of(peer)).bytes
        })
    }

    pub(crate) fn read_for_those_who_caught_up(&mut self) {
        let peers: Vec<NodeId> = self.waiting_reads.keys().copied().collect();
        for peer in peers.into_iter().filter(|peer| !self.has_backlog(peer)).collect::<Vec<_>>() {
            let reads = Backlog::new(self.limit_of(&peer)).reads;
            let Some(waiting) = self.waiting_reads.get_mut(&peer) else { continue };
            for (space, command) in std::iter::from_fn(|| waiting.pop()).take(reads) {
                self.folders.command(space, command);
            }
            if waiting.is_empty() {
                self.waiting_reads.remove(&peer);
            }
        }
    }
}

/// Limits for the chunks that wait to be sent to a peer.
#[derive(Debug, PartialEq, Eq)]
struct Backlog {
    bytes: usize,
    /// How many chunks may be read at a time.
    reads: usize,
    /// How often the queue is checked.
    interval: Duration,
}

impl Backlog {
    /// Returns the limits for a rate in bytes per second. With a rate, the queue holds only what is
    /// sent in half a second. So a small edit does not wait long.
    fn new(limit: Option<u64>) -> Self {
        let Some(rate) = limit else {
            return Self { bytes: SEND_BACKLOG, reads: READS, interval: BACKLOG_INTERVAL };
        };
        let bytes = usize::try_from(rate / 2).unwrap_or(usize::MAX).min(SEND_BACKLOG);
        // A fifth of the backlog is sent between two checks.
        let millis = (bytes as u64 * 200).checked_div(rate).unwrap_or(u64::MAX);
        let interval = Duration::from_millis(millis).clamp(BACKLOG_INTERVAL, Duration::from_millis(100));
        Self { bytes, reads: (bytes / ChunkRef::MAX_LEN as usize).clamp(1, READS), interval }
    }
}

/// Chunks that a peer asked for and that are not read yet. Versions take turns, so that a small
/// edit does not wait for a large file.
#[derive(Debug)]
pub(crate) struct Reads<T> {
    /// The reads, ordered by their turn, and then by the time of their request.
    waiting: BTreeMap<(u64, u64), (Option<OpId>, T)>,
    /// For each version with waiting reads, the turn of its last read.
    last: BTreeMap<Option<OpId>, u64>,
    turn: u64,
    count: u64,
}

impl<T> Default for Reads<T> {
    fn default() -> Self {
        Self { waiting: BTreeMap::new(), last: BTreeMap::new(), turn: 0, count: 0 }
    }
}

impl<T> Reads<T> {
    fn add(&mut self, version: Option<OpId>, read: T) {
        let turn = self.last.get(&version).map_or(self.turn, |last| last + 1);
        self.last.insert(version, turn);
        self.count += 1;
        self.waiting.insert((turn, self.count), (version, read));
    }

    fn pop(&mut self) -> Option<T> {
        let ((turn, _), (version, read)) = self.waiting.pop_first()?;
        self.turn = turn;
        if self.last.get(&version) == Some(&turn) {
            self.last.remove(&version);
        }
        Some(read)
    }

    fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_take_turns_and_keep_their_order() {
        let [film, note] = [1, 2].map(|n| Some(OpId::from_bytes([n; 32])));
        let mut reads = Reads::default();
        (0..5).for_each(|n| reads.add(film, n));
        assert_eq!([reads.pop(), reads.pop()], [Some(0), Some(1)]);
        reads.add(note, 10);
        reads.add(note, 11);
        let rest: Vec<_> = std::iter::from_fn(|| reads.pop()).collect();
        assert_eq!(rest, [10, 2, 11, 3, 4]);
        assert!(reads.is_empty() && reads.last.is_empty());
    }

    #[test]
    fn with_a_limit_half_a_second_of_content_waits() {
        let millis = Duration::from_millis;
        for (rate, bytes, reads, interval) in [
            (0, 0, 1, millis(100)),
            (32_000, 16_000, 1, millis(100)),
            (2_000_000, 1_000_000, 3, millis(100)),
            (400_000_000, SEND_BACKLOG, READS, millis(2)),
        ] {
            assert_eq!(Backlog::new(Some(rate)), Backlog { bytes, reads, interval }, "{rate}");
        }
    }
}
