//! This node's messages that no neighbour has been sent, because there was none at the time.

use core::time::Duration;
use std::collections::BTreeSet;

use cs_gossip::MessageId;
use cs_gossip::wire::Message;
use tokio::time::Instant;

use super::OVERHEAD;

/// Beyond this many bytes, sending pauses. Otherwise a fast sender would overrun gossip's cache
/// while a link is repaired.
const PAUSE_BYTES: usize = 1 << 20;
/// Time limit of that pause. A node can also be alone for good.
const PAUSE: Duration = Duration::from_secs(20);
/// Most IDs that are remembered. Gossip keeps no more messages.
const IDS_MAX: usize = 16_384;

#[derive(Debug, Default)]
pub(super) struct Unheard {
    ids: BTreeSet<MessageId>,
    /// When the first one was added, and the bytes of all since then.
    since: Option<(Instant, usize)>,
}

impl Unheard {
    pub(super) fn is_empty(&self) -> bool {
        self.ids.is_empty()
    }

    pub(super) fn add(&mut self, id: MessageId, bytes: usize) {
        if self.ids.len() >= IDS_MAX {
            self.ids.pop_first();
        }
        self.ids.insert(id);
        let (_, sum) = self.since.get_or_insert((Instant::now(), 0));
        *sum = sum.saturating_add(bytes + OVERHEAD);
    }

    /// Notes a gossip message that is sent to a neighbour.
    pub(super) fn sent(&mut self, bytes: &[u8]) {
        if self.is_empty() {
            return;
        }
        match Message::from_bytes(bytes) {
            Ok(Message::Broadcast(broadcast)) => self.ids.remove(&broadcast.id()),
            Ok(Message::Chunk { id, .. }) => self.ids.remove(&id),
            _ => return,
        };
        self.since = self.since.filter(|_| !self.is_empty());
    }

    /// Returns the end of the pause, if sending pauses now.
    pub(super) fn paused_until(&self) -> Option<Instant> {
        let (since, bytes) = self.since?;
        Some(since + PAUSE).filter(|until| bytes > PAUSE_BYTES && *until > Instant::now())
    }
}
