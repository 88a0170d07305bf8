//! Decides how long to wait for an answer (DHT-17), with the estimator of TCP (RFC 6298, section
//! 2). One estimate covers all peers, since a lookup mostly asks peers for the first time.
//!
//! `srtt` is the smoothed round-trip time, and `rttvar` its variation. After `srtt + rttvar`, an
//! answer is *late*, and a lookup also asks another peer. After `srtt + 4 rttvar` (by default 80 ms
//! to 2 s), the answer is *overdue*, and the lookup continues without it. For a second request to
//! the same peer, the lookup waits only `srtt + rttvar`, unless that peer is the closest of all.
//! After 5 s the request is *lost*, and an answer no longer counts.

use core::time::Duration;

#[derive(Clone, Debug)]
pub(crate) struct Estimator {
    smoothed: Option<Duration>,
    variation: Duration,
    floor: Duration,
    ceiling: Duration,
}

impl Estimator {
    pub(crate) const fn new(floor: Duration, ceiling: Duration) -> Self {
        Self { smoothed: None, variation: Duration::ZERO, floor, ceiling }
    }

    /// Adds the time of one answer.
    pub(crate) fn sample(&mut self, rtt: Duration) {
        let Some(smoothed) = self.smoothed else {
            self.smoothed = Some(rtt);
            self.variation = rtt / 2;
            return;
        };
        self.variation = self.variation * 3 / 4 + smoothed.abs_diff(rtt) / 4;
        self.smoothed = Some(smoothed * 7 / 8 + rtt / 8);
    }

    /// The time after which an answer is later than most, and another peer is asked as well: srtt +
    /// rttvar.
    pub(crate) fn hedge(&self, known: Option<Duration>) -> Duration {
        let Some(smoothed) = self.smoothed else {
            return self.ceiling / 4;
        };
        let mean = known.map_or(smoothed, |rtt| rtt.max(smoothed));
        (mean + self.variation).clamp(self.floor / 2, self.ceiling / 2)
    }

    /// The time after which an answer is overdue: srtt + 4 rttvar. If a peer is known to be slower,
    /// its own time replaces the mean.
    pub(crate) fn timeout(&self, known: Option<Duration>) -> Duration {
        let Some(smoothed) = self.smoothed else {
            return self.ceiling / 2;
        };
        let mean = known.map_or(smoothed, |rtt| rtt.max(smoothed));
        (mean + self.variation * 4).clamp(self.floor, self.ceiling)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: fn(u64) -> Duration = Duration::from_millis;

    #[test]
    fn with_steady_answers_the_timeout_is_slightly_above_the_rtt() {
        let mut estimator = Estimator::new(MS(10), MS(2_000));
        assert_eq!(estimator.timeout(None), MS(1_000));
        for _ in 0..64 {
            estimator.sample(MS(100));
        }
        assert!(estimator.timeout(None) >= MS(100) && estimator.timeout(None) < MS(110));
        assert!(estimator.timeout(Some(MS(300))) >= MS(300), "a slow peer is waited for");
    }

    /// DHT-17.
    #[test]
    fn the_timeout_stays_within_its_limits() {
        let mut estimator = Estimator::new(MS(80), MS(2_000));
        estimator.sample(Duration::ZERO);
        assert_eq!(estimator.timeout(None), MS(80));
        estimator.sample(MS(60_000));
        assert_eq!(estimator.timeout(None), MS(2_000));
    }
}
