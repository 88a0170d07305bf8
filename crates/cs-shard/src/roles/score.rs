//! How fit a node is to be a hub (SHARD-20).
//!
//! | measured | best value | points |
//! |---|---|---|
//! | uptime | a day or more | 250 |
//! | tenth percentile of the upstream bandwidth | 4 MiB/s or more | 250 |
//! | headroom (unused processor, memory or bandwidth) | 100 % | 200 |
//! | median round trip to known hubs | 0; 200 ms or more gets no points | 150 |
//! | failures | 0; 10 % or more gets no points | 150 |

use core::time::Duration;

/// A node's measurements of itself.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct Facts {
    /// Time since the last start or sleep.
    pub uptime: Duration,
    /// The tenth percentile of the measured upstream bandwidth, in bytes per second.
    pub bandwidth_p10: u64,
    /// The unused part of the processor, the memory or the bandwidth, whichever is least, in
    /// percent.
    pub headroom_percent: u8,
    /// Failed sessions and requests, out of 1,000.
    pub errors_permille: u16,
}

/// The ends of each scale. Uptime and bandwidth get full points at these values. Round trip and
/// failures get no points at theirs.
const UPTIME_BEST: u64 = 24 * 3600;
const BANDWIDTH_BEST: u64 = 4 << 20;
const RTT_WORST_MS: u64 = 200;
const ERRORS_WORST: u64 = 100;

/// The score, from 0 to 1,000. `rtt` is the median round trip to known hubs. Without it, the node
/// gets no points for the round trip.
#[must_use]
pub(crate) fn score(facts: &Facts, rtt: Option<Duration>) -> u16 {
    let part = |value: u64, best: u64, points: u64| value.min(best) * points / best;
    let rtt_ms = rtt.map_or(RTT_WORST_MS, |rtt| (rtt.as_millis() as u64).min(RTT_WORST_MS));
    let errors = u64::from(facts.errors_permille).min(ERRORS_WORST);
    let points = part(facts.uptime.as_secs(), UPTIME_BEST, 250)
        + part(facts.bandwidth_p10, BANDWIDTH_BEST, 250)
        + part(u64::from(facts.headroom_percent), 100, 200)
        + part(RTT_WORST_MS - rtt_ms, RTT_WORST_MS, 150)
        + part(ERRORS_WORST - errors, ERRORS_WORST, 150);
    points as u16
}

#[cfg(test)]
mod tests {
    use super::*;

    const BEST: Facts = Facts {
        uptime: Duration::from_secs(48 * 3600),
        bandwidth_p10: 100 << 20,
        headroom_percent: 100,
        errors_permille: 0,
    };

    /// SHARD-20.
    #[test]
    fn scores_are_from_0_to_1000_and_each_fact_counts() {
        assert_eq!(score(&BEST, Some(Duration::ZERO)), 1000);
        assert_eq!(score(&Facts { errors_permille: 1000, ..Facts::default() }, None), 0);
        for worse in [
            Facts { uptime: Duration::from_secs(3600), ..BEST },
            Facts { bandwidth_p10: 1 << 20, ..BEST },
            Facts { headroom_percent: 40, ..BEST },
            Facts { errors_permille: 30, ..BEST },
        ] {
            assert!(score(&worse, Some(Duration::ZERO)) < 1000, "{worse:?}");
        }
        assert_eq!(score(&BEST, Some(Duration::from_millis(100))), 925);
    }
}
