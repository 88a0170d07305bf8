//! Computes the speed of transfers from the totals of a space at successive times.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use cs_proto::api::Space;

/// Shortest time over which a speed is measured. Several pages may poll at once.
const SPAN: Duration = Duration::from_millis(1500);

/// If two samples are further apart than this, their average would not show the present speed.
const GAP: Duration = Duration::from_secs(10);

/// The speeds of the spaces.
#[derive(Debug, Default)]
pub(crate) struct Rates(BTreeMap<String, Look>);

#[derive(Clone, Copy, Debug)]
struct Look {
    at: Instant,
    received: u64,
    sent: u64,
    rate: Rate,
}

/// Bytes per second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rate {
    pub(crate) received: u64,
    pub(crate) sent: u64,
}

impl Rates {
    /// Returns the speed since the last sample. The first call returns 0.
    pub(crate) fn look(&mut self, now: Instant, space: &Space) -> Rate {
        let (received, sent) = (space.bytes_received, space.bytes_sent);
        let first = Look { at: now, received, sent, rate: Rate::default() };
        let last = *self.0.entry(space.id.clone()).or_insert(first);
        let passed = now.saturating_duration_since(last.at);
        if passed < SPAN {
            return last.rate;
        }
        let per_second = |now: u64, before: u64| {
            if passed > GAP { 0 } else { (now.saturating_sub(before) as f64 / passed.as_secs_f64()) as u64 }
        };
        let rate = Rate { received: per_second(received, last.received), sent: per_second(sent, last.sent) };
        self.0.insert(space.id.clone(), Look { rate, ..first });
        rate
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn space(bytes_received: u64, bytes_sent: u64) -> Space {
        let space = serde_json::json!({
            "id": "a", "name": "a", "access": "write", "state": "syncing", "files": 0, "bytes": 0,
            "documents": 0, "conflicts": 0, "held_deletions": 0, "files_wanted": 0, "bytes_wanted": 0,
            "bytes_received": bytes_received, "bytes_sent": bytes_sent, "operations": 0, "connected": 0,
            "in_sync_with": 0, "problems": [],
        });
        serde_json::from_value(space).unwrap()
    }

    #[test]
    fn a_speed_is_measured_between_two_samples() {
        let (mut rates, start) = (Rates::default(), Instant::now());
        let mut look = |seconds: f64, received, sent| {
            let rate = rates.look(start + Duration::from_secs_f64(seconds), &space(received, sent));
            (rate.received, rate.sent)
        };
        assert_eq!(look(0.0, 5000, 0), (0, 0), "nothing is known yet");
        assert_eq!(look(2.0, 9000, 10), (2000, 5));
        assert_eq!(look(2.5, 9500, 10), (2000, 5), "a second page looks soon after");
        assert_eq!(look(4.0, 9000, 10), (0, 0));
        assert_eq!(look(60.0, 90_000, 10), (0, 0), "nobody looked for a long time");
        assert_eq!(look(62.0, 90_200, 10), (100, 0));
    }
}
