//! Continues a session on a new channel (REC-15), with the messages that may not have arrived.

use std::collections::VecDeque;

use crate::reconcile::session::PeerFault;
use crate::reconcile::wire::Message;

/// Maximum bytes of sent messages that are remembered: enough for several round trips, unless there
/// are large filters.
const JOURNAL_BYTES: usize = 256 * 1024;

/// The newest sent messages, and the point from which they are sent again.
#[derive(Debug, Default)]
pub(crate) struct Journal {
    sent: VecDeque<Vec<u8>>,
    bytes: usize,
    /// The number of oldest messages that are no longer remembered.
    forgotten: u64,
    /// The count of received messages for this side's Resume, until that message is sent.
    greeting: Option<u64>,
    /// Whether the peer's Resume message has not arrived yet.
    waiting: bool,
    /// The next message to send again, counted from the first of the session.
    again: Option<u64>,
}

impl Journal {
    pub(crate) fn record(&mut self, bytes: &[u8]) {
        self.bytes += bytes.len();
        self.sent.push_back(bytes.to_vec());
        while self.bytes > JOURNAL_BYTES {
            self.bytes -= self.sent.pop_front().map_or(0, |oldest| oldest.len());
            self.forgotten += 1;
        }
    }

    pub(crate) fn reconnect(&mut self, taken: u64) {
        self.greeting = Some(taken);
        self.waiting = true;
        self.again = None;
    }

    pub(crate) fn is_waiting(&self) -> bool {
        self.waiting
    }

    /// Handles the peer's Resume: it received `taken` messages. The later ones are sent again.
    pub(crate) fn rewind(&mut self, taken: u64) -> Result<(), PeerFault> {
        let sent = self.forgotten + self.sent.len() as u64;
        if !self.waiting || !(self.forgotten..=sent).contains(&taken) {
            return Err(PeerFault::Unexpected);
        }
        self.waiting = false;
        self.again = Some(taken);
        Ok(())
    }

    /// Returns the next message to send again, or `None` after the last one. `Some(None)` means to
    /// wait for the peer's Resume message first.
    pub(crate) fn poll(&mut self) -> Option<Option<Vec<u8>>> {
        if let Some(taken) = self.greeting.take() {
            return Some(Some(Message::Resume { taken }.to_bytes()));
        }
        if self.waiting {
            return Some(None);
        }
        let next = self.again?;
        let bytes = self.sent.get(next.saturating_sub(self.forgotten) as usize).cloned();
        self.again = bytes.as_ref().map(|_| next + 1);
        bytes.map(Some)
    }
}
