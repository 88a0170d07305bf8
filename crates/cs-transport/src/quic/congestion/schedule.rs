//! Lets a sender that was woken late catch up.
//!
//! The pacer of noq saves credit for only 2 ms. A busy host wakes later than that, and so sends
//! below the pacing rate. BBR would take that for the rate of the path, and slow down ever further.

use core::time::Duration;
use std::time::Instant;

/// The time for which noq saves credit.
const SAVED: Duration = Duration::from_millis(2);
/// The longest delay that is made up for. It limits the burst.
const LAG_MAX: Duration = Duration::from_millis(30);

/// Tracks how far the sender is behind its pacing rate.
#[derive(Clone, Debug)]
pub(super) struct Schedule {
    /// When the next packet is due.
    due_at: Instant,
    lag: Duration,
    is_paused: bool,
}

impl Schedule {
    pub(super) fn new(now: Instant) -> Self {
        Self { due_at: now, lag: Duration::ZERO, is_paused: true }
    }

    /// Gives no credit until the next packet: the sender waits for data or for its window.
    pub(super) fn pause(&mut self) {
        self.is_paused = true;
    }

    pub(super) fn advance(&mut self, now: Instant) {
        let lag_max = if self.is_paused { Duration::ZERO } else { LAG_MAX };
        let lag = now.saturating_duration_since(self.due_at);
        self.lag = lag.min(lag_max);
        self.due_at += lag - self.lag;
    }

    /// `takes`: the time of the packet at the pacing rate.
    pub(super) fn sent(&mut self, now: Instant, takes: Duration) {
        self.advance(now);
        self.is_paused = false;
        self.due_at = (self.due_at + takes).min(now + takes + SAVED);
    }

    /// Returns the factor on the pacing rate with which the credit of noq covers the lag.
    pub(super) fn gain(&self) -> f64 {
        self.lag.div_duration_f64(SAVED).max(1.0)
    }
}
