//! Measures the round trips to relays, so that requests use the better one (TP-60).
//!
//! While requests go through relays, each relay gets a Binding request every 2 s. The request uses
//! the same connection as data. An idle node sends none.
//!
//! The relay in use stays until another one is faster by a third and by 10 ms. Each change gives
//! the node another source address, and peers may have issued tokens for the old one.

use tokio::time::{Duration, Instant};

use crate::stun::TransactionId;

const PROBE_INTERVAL: Duration = Duration::from_secs(2);
const GAIN: Duration = Duration::from_millis(10);

/// The measurements of one relay.
#[derive(Debug, Default)]
pub(crate) struct Load {
    pub(crate) is_in_use: bool,
    rtt: Duration,
    probed_at: Option<Instant>,
    unanswered: Option<TransactionId>,
}

impl Load {
    pub(crate) fn is_probe_due(&self, now: Instant) -> bool {
        self.probed_at.is_none_or(|at| at + PROBE_INTERVAL <= now)
    }

    pub(crate) fn probed(&mut self, now: Instant, transaction: TransactionId) {
        self.rtt = self.rtt(now);
        (self.probed_at, self.unanswered) = (Some(now), Some(transaction));
    }

    /// Returns the round trip, if this is the answer to the last probe.
    pub(crate) fn answered(&mut self, now: Instant, transaction: TransactionId) -> Option<Duration> {
        self.unanswered.take_if(|asked| *asked == transaction)?;
        self.rtt = now - self.probed_at?;
        Some(self.rtt)
    }

    /// Ranks the relay. The lowest cost is the best.
    pub(crate) fn cost(&self, now: Instant) -> Duration {
        let rtt = self.rtt(now);
        if self.is_in_use { rtt } else { rtt + GAIN.max(rtt / 2) }
    }

    /// Returns the last round trip, or the wait for the next answer if that is longer.
    fn rtt(&self, now: Instant) -> Duration {
        self.unanswered.and(self.probed_at).map_or(self.rtt, |at| self.rtt.max(now - at))
    }
}
