//! Keeps payloads for nodes that lack them, within limits of bytes and time.

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use cs_identity::NodeId;

use crate::wire::{Broadcast, MessageId};

/// Maximum number of times that a broadcast is sent on request, whole or in parts. This limits the
/// traffic that an attacker can cause.
const SERVED_MAX: usize = 64;

#[derive(Debug, Default)]
pub(crate) struct Cache {
    entries: BTreeMap<MessageId, Entry>,
    order: VecDeque<(Duration, MessageId)>,
    bytes: usize,
}

#[derive(Debug)]
struct Entry {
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
        self.order.push_back((now, id));
        self.entries.insert(id, Entry { broadcast, from, held, served: 0, expires_at });
        while self.bytes > limit && self.order.len() > 1 {
            self.drop_oldest();
        }
    }

    /// Drops broadcasts that arrived at `before` or earlier. Returns the arrival time of the oldest
    /// remaining broadcast.
    pub(crate) fn expire(&mut self, before: Duration) -> Option<Duration> {
        while self.order.front().is_some_and(|(at, _)| *at <= before) {
            self.drop_oldest();
        }
        self.order.front().map(|(at, _)| *at)
    }

    /// Returns a broadcast and the end of its lifetime, to send `part` bytes of it on request.
    /// `None` if it is unknown, expired, not validated yet, or was sent too often.
    pub(crate) fn serve(
        &mut self,
        id: &MessageId,
        now: Duration,
        part: usize,
    ) -> Option<(&Broadcast, Duration)> {
        let entry = self.entries.get_mut(id).filter(|entry| !entry.held && entry.expires_at > now)?;
        let whole = entry.broadcast.payload.len().max(1);
        if entry.served >= whole * SERVED_MAX {
            return None;
        }
        entry.served += part.min(whole);
        Some((&entry.broadcast, entry.expires_at))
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
            self.order.retain(|(_, other)| other != id);
        }
    }

    /// The newest broadcasts that may be forwarded, at most `count`, each with the number of links
    /// that it crossed.
    pub(crate) fn newest(&self, count: usize) -> Vec<(MessageId, u8)> {
        let free = |(_, id): &(Duration, MessageId)| {
            let entry = self.entries.get(id).filter(|entry| !entry.held)?;
            Some((*id, entry.broadcast.hops))
        };
        self.order.iter().rev().filter_map(free).take(count).collect()
    }

    fn drop_oldest(&mut self) {
        if let Some((_, id)) = self.order.pop_front()
            && let Some(entry) = self.entries.remove(&id)
        {
            self.bytes -= entry.broadcast.payload.len();
        }
    }
}
