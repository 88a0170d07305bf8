//! Keeps payloads for nodes that lack them, within limits of bytes and time.

use core::ops::Range;
use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use cs_identity::NodeId;

use crate::wire::{Broadcast, Lane, MessageId};

/// Maximum number of broadcasts. Without it, a flood of empty payloads would take any memory.
pub(crate) const MAX_CACHED: usize = 16_384;
/// Maximum number of times that a broadcast is sent on request, whole or in parts, for each
/// neighbour of this node. This limits the traffic that an attacker can cause.
const SERVED_MAX: usize = 64;

#[derive(Debug, Default)]
pub(crate) struct Cache {
    entries: BTreeMap<MessageId, Entry>,
    /// The number, the time of arrival and the ID of each entry, oldest first.
    order: VecDeque<(u64, Duration, MessageId)>,
    next: u64,
    bytes: usize,
}

/// What an announcement needs of a broadcast.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Listed {
    /// Its place in the order of arrival.
    pub(crate) number: u64,
    pub(crate) id: MessageId,
    pub(crate) hops: u8,
    /// The length of its payload.
    pub(crate) bytes: usize,
}

#[derive(Debug)]
struct Entry {
    number: u64,
    broadcast: Broadcast,
    /// The neighbour that sent it; `None` if it was published here.
    from: Option<NodeId>,
    /// Whether it waits for the application's verdict.
    held: bool,
    /// Bytes sent on request.
    served: usize,
    /// The time until which it is served.
    expires_at: Duration,
}

impl Cache {
    /// Adds a broadcast, and drops the oldest if there is no room.
    pub(crate) fn insert(
        &mut self,
        (now, expires_at): (Duration, Duration),
        limit: usize,
        id: MessageId,
        broadcast: Broadcast,
        from: Option<NodeId>,
        held: bool,
    ) {
        self.bytes += broadcast.payload.len();
        self.order.push_back((self.next, now, id));
        self.entries.insert(id, Entry { number: self.next, broadcast, from, held, served: 0, expires_at });
        self.next += 1;
        while (self.bytes > limit || self.order.len() > MAX_CACHED) && self.order.len() > 1 {
            self.drop_oldest();
        }
    }

    /// Drops broadcasts that arrived at `before` or earlier. Returns the arrival time of the oldest
    /// remaining broadcast.
    pub(crate) fn expire(&mut self, before: Duration) -> Option<Duration> {
        while self.order.front().is_some_and(|(_, at, _)| *at <= before) {
            self.drop_oldest();
        }
        self.order.front().map(|(_, at, _)| *at)
    }

    /// Returns a broadcast and the end of its lifetime, to send `part` bytes of it on request.
    /// `None` if it is unknown, expired, not validated yet, or was sent too often.
    pub(crate) fn serve(
        &mut self,
        id: &MessageId,
        now: Duration,
        part: usize,
        neighbours: usize,
    ) -> Option<(&Broadcast, Duration)> {
        let entry = self.entries.get_mut(id).filter(|entry| !entry.held && entry.expires_at > now)?;
        let whole = entry.broadcast.payload.len().max(1);
        if entry.served >= whole.saturating_mul(SERVED_MAX * neighbours.max(1)) {
            return None;
        }
        entry.served += part.min(whole);
        Some((&entry.broadcast, entry.expires_at))
    }

    pub(crate) fn lane_of(&self, id: &MessageId) -> Option<Lane> {
        self.entries.get(id).map(|entry| entry.broadcast.lane)
    }

    /// The numbers of all broadcasts so far.
    pub(crate) fn numbers(&self) -> Range<u64> {
        0..self.next
    }

    /// The number of a broadcast, or the one that it gets if it is inserted next.
    pub(crate) fn number_of(&self, id: &MessageId) -> u64 {
        self.entries.get(id).map_or(self.next, |entry| entry.number)
    }

    /// Whether a broadcast was published here.
    pub(crate) fn is_own(&self, id: &MessageId) -> bool {
        self.entries.get(id).is_some_and(|entry| entry.from.is_none())
    }

    /// Marks a broadcast as validated. Returns it with the neighbour that sent it.
    pub(crate) fn release(&mut self, id: &MessageId) -> Option<(Broadcast, NodeId)> {
        let entry = self.entries.get_mut(id).filter(|entry| entry.held)?;
        entry.held = false;
        Some((entry.broadcast.clone(), entry.from?))
    }

    /// Drops a broadcast that the application rejected.
    pub(crate) fn remove(&mut self, id: &MessageId) {
        if let Some(entry) = self.entries.remove(id) {
            self.bytes -= entry.broadcast.payload.len();
            self.order.retain(|(.., other)| other != id);
        }
    }

    /// The broadcasts with these numbers that are served now, oldest first.
    pub(crate) fn list(&self, numbers: Range<u64>, now: Duration) -> impl DoubleEndedIterator<Item = Listed> {
        let place = |bound| self.order.partition_point(|(number, ..)| *number < bound);
        self.order.range(place(numbers.start)..place(numbers.end)).filter_map(move |&(number, _, id)| {
            let entry = self.entries.get(&id).filter(|entry| !entry.held && entry.expires_at > now)?;
            Some(Listed { number, id, hops: entry.broadcast.hops, bytes: entry.broadcast.payload.len() })
        })
    }

    fn drop_oldest(&mut self) {
        if let Some((.., id)) = self.order.pop_front()
            && let Some(entry) = self.entries.remove(&id)
        {
            self.bytes -= entry.broadcast.payload.len();
        }
    }
}
