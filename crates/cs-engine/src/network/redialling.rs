//! Decides when a peer that does not answer is dialled again (NODE-116).
//!
//! Each peer gets three attempts within a minute. Then it is *absent*. All absent peers share one
//! budget: a dial every 20 s while some have left recently, and later one a minute. So many absent
//! devices cost no more than one. A device that returns dials the others itself.

use std::time::Duration;

/// The first and the longest wait between two dials of a peer. It grows fourfold with each.
const WAIT: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(4 * 3600));

/// The shortest time between two dials of an absent peer.
const ABSENT: Duration = Duration::from_secs(60);

/// A peer has left recently while its wait is shorter than this.
const RECENT_WAIT: Duration = Duration::from_secs(3600);
/// How long other absent peers wait after the dial of a peer that has left recently.
const RECENT_COST: Duration = Duration::from_secs(20);

/// The attempts to reach one peer.
#[derive(Debug, Default)]
pub(super) struct Attempts {
    /// When the last one began or failed.
    last_at: Duration,
    wait: Duration,
}

impl Attempts {
    /// Returns attempts of which the first is due after a pause.
    pub(super) fn after(now: Duration, pause: Duration) -> Self {
        Self { last_at: now + pause, wait: Duration::ZERO }
    }

    pub(super) fn begin(&mut self, now: Duration) {
        (self.last_at, self.wait) = (now, (4 * self.wait).clamp(2 * WAIT.0, WAIT.1));
    }

    pub(super) fn failed(&mut self, now: Duration) {
        (self.last_at, self.wait) = (now, self.wait.max(WAIT.0));
    }

    pub(super) fn is_absent(&self) -> bool {
        self.wait > 8 * WAIT.0
    }

    /// Returns when the next attempt is due, if the budget allows it.
    pub(super) fn due_at(&self) -> Duration {
        self.last_at + if self.is_absent() { ABSENT } else { self.wait }
    }

    /// Returns a time by which absent peers take turns. Those that have left recently come more often.
    pub(super) fn turn(&self) -> Duration {
        self.last_at + self.wait
    }

    /// Returns how long other absent peers wait after this one was dialled.
    pub(super) fn cost(&self) -> Duration {
        if self.wait < RECENT_WAIT { RECENT_COST } else { ABSENT }
    }
}
