//! What one peer owes, and how well it sends.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_folder::{ChunkId, ChunkRef};

use super::window::Window;
use super::{LATE, MAX_OWED, PATIENCE};

/// The bytes that show how fast a peer is.
const SAMPLE: u64 = ChunkRef::MAX_LEN as u64;

/// A spared peer that is faster than all others is asked for what it sends in this time.
const CREDIT_FOR: Duration = Duration::from_secs(10);

/// While an elder sends this many bytes a second, peers outside the local network are not tried for this time.
const BRISK: (u64, Duration) = (500_000, Duration::from_secs(7));

/// The chunks that a peer owes.
#[derive(Debug, Default)]
pub(super) struct Owing {
    pub(super) bytes: u64,
    pub(super) chunks: usize,
    pub(super) window: Window,
    /// When the last chunk came from it.
    pub(super) heard_at: Duration,
    /// The time of the latest request that it has answered.
    pub(super) answered: Duration,
    /// Whether a request to the peer was overdue. Other peers are asked first until it answers.
    pub(super) is_silent: bool,
    /// Chunks that it has offered, and that wait for room in its window.
    pub(super) offers: BTreeSet<ChunkId>,
    /// Whether it was left out for a chunk that it may have.
    pub(super) is_spared: bool,
    /// The bytes that it may be asked for although it is spared.
    pub(super) credit: u64,
    /// Since when it is spared and idle, and the bytes that had arrived from all peers by then.
    idle: Option<(Duration, u64)>,
    /// The bytes that it has sent in this transfer, and how long it took for them.
    sent: (u64, Duration),
}

impl Owing {
    pub(super) fn add(&mut self, len: u32) {
        self.bytes += u64::from(len);
        self.chunks += 1;
        self.credit = self.credit.saturating_sub(len.into());
        self.idle = None;
    }

    /// Whether a chunk fits into the peer's window, which `unwritten` bytes occupy too.
    pub(super) fn has_room(&self, len: u32, window: u64, unwritten: u64) -> bool {
        let held = self.bytes + unwritten;
        held == 0 || held + u64::from(len) <= window && self.chunks < MAX_OWED
    }

    /// Returns when the request from `asked_at` is overdue. A slow peer gets more time with each
    /// chunk that it sends. But one that answers much later requests has lost this one.
    pub(super) fn overdue_at(&self, asked_at: Duration) -> Duration {
        let is_lost = asked_at + PATIENCE <= self.answered;
        PATIENCE + if is_lost { asked_at } else { asked_at.max(self.heard_at) }
    }

    pub(super) fn measure(&mut self, len: u32, took: Duration) {
        self.sent = (self.sent.0 + u64::from(len), self.sent.1 + took);
    }

    /// Gives an idle, spared peer credit if it would have sent more than all others have, or if its
    /// speed is not known. `received` counts the bytes of all. Returns whether it got credit.
    /// `has_elder` means that the local network would get its chunks twice.
    pub(super) fn review(&mut self, now: Duration, received: u64, has_elder: bool) -> bool {
        if !self.is_spared || self.chunks > 0 {
            return false;
        }
        let (since, before) = *self.idle.get_or_insert((now, received));
        let (bytes, took) = self.sent;
        let sent_in = |span: Duration| (bytes as f64 * span.div_duration_f64(took)) as u64;
        self.credit = match now.saturating_sub(since) {
            span if span < LATE => 0,
            span if has_elder && span < BRISK.1 && received - before >= BRISK.0 * span.as_secs() => 0,
            _ if bytes < SAMPLE => SAMPLE,
            span if sent_in(span) > received - before + SAMPLE => sent_in(CREDIT_FOR).max(SAMPLE),
            _ => 0,
        };
        if self.credit > 0 {
            (self.is_spared, self.idle) = (false, None);
        }
        self.credit > 0
    }

    /// Notes that a transfer has ended.
    pub(super) fn rest(&mut self) {
        self.window.rest();
        self.offers.clear();
        (self.is_spared, self.credit, self.idle, self.sent) = Default::default();
    }
}
