//! Follows how many bytes a peer must be asked for, so that the path to it stays full (NODE-68).
//!
//! That is the rate times the round trip. The window is twice as much, so it grows while it limits
//! the rate. It is no larger, since a small edit waits behind all that was asked for.

use std::time::Duration;

use cs_identity::NodeId;
use cs_transport::net::Rates;

/// The window of a peer that is not measured yet, and of a slow one: four of the largest chunks.
const LEAST: u64 = 1 << 20;

/// It suffices for 1 Gbit/s at a round trip of 100 ms, and bounds the memory that a peer can cost.
pub(crate) const MOST: u64 = 32 << 20;

/// Covers short pauses of disks and processors, where the round trip is nearly zero.
const SLACK: Duration = Duration::from_millis(50);

#[derive(Debug, Default)]
pub(super) struct Window {
    /// Bytes per second.
    rate: f64,
    /// The shortest time from a request to its chunk, in this transfer or else in the last one.
    round_trip: Duration,
    /// The start of the present measurement, and the bytes since then. `None` between transfers.
    measurement: Option<(Duration, u64)>,
}

impl Window {
    pub(super) fn bytes(&self) -> u64 {
        ((self.rate * (2 * self.round_trip + SLACK).as_secs_f64()) as u64).clamp(LEAST, MOST)
    }

    /// Notes a chunk of `len` bytes.
    pub(super) fn arrived(&mut self, now: Duration, asked_at: Duration, len: u32) {
        let waited = now.saturating_sub(asked_at);
        // The path may have changed since the last transfer, so its round trip is forgotten.
        self.round_trip = if self.measurement.is_some() { self.round_trip.min(waited) } else { waited };
        let (since, bytes) = self.measurement.get_or_insert((asked_at, 0));
        *bytes += u64::from(len);
        let span = now.saturating_sub(*since);
        if span >= self.round_trip.max(SLACK) {
            // One slow measurement does not close the window.
            self.rate = (*bytes as f64 / span.as_secs_f64()).max(self.rate * 0.75);
            self.measurement = Some((now, 0));
        }
    }

    /// Notes that a transfer has ended. The time until the next one does not count.
    pub(super) fn rest(&mut self) {
        self.measurement = None;
    }
}

/// Returns the most bytes that the limits allow to be requested from a peer and not yet received.
/// `peers` is the number of devices that this device asks at once.
pub(crate) fn allowed(receiving: &Rates, peer: &NodeId, peers: usize) -> u64 {
    let share = receiving.all.map(|rate| rate / peers.max(1) as u64);
    let own = receiving.peers.get(peer).copied();
    share.into_iter().chain(own).map(|rate| rate / 2).min().unwrap_or(MOST).clamp(1, MOST)
}

#[cfg(test)]
mod tests {
    //! NODE-68.

    use std::collections::VecDeque;

    use super::*;

    const CHUNK: u32 = 64 << 10;

    /// Fetches for 10 s over a path. Returns the share of its rate that was used, and how long the
    /// last chunk took.
    fn fetch(window: &mut Window, mbit: u32, round_trip_ms: u64) -> (f64, Duration) {
        let each = Duration::from_secs(8 * u64::from(CHUNK)) / (mbit * 1_000_000);
        let (round_trip, end) = (Duration::from_millis(round_trip_ms), Duration::from_secs(10));
        let (mut now, mut asked, mut chunks, mut waited) = (Duration::ZERO, VecDeque::new(), 0, end);
        while now < end {
            while (asked.len() as u64 + 1) * u64::from(CHUNK) <= window.bytes() {
                asked.push_back(now);
            }
            let asked_at: Duration = asked.pop_front().unwrap();
            now = now.max(asked_at + round_trip) + each;
            window.arrived(now, asked_at, CHUNK);
            (chunks, waited) = (chunks + 1, now - asked_at);
        }
        window.rest();
        ((each * chunks).div_duration_f64(now), waited)
    }

    #[test]
    fn each_path_is_filled_and_a_chunk_waits_less_than_half_a_second() {
        // The same window goes from one path to the next.
        let mut window = Window::default();
        for (mbit, round_trip_ms) in [(1_000, 100), (30, 60), (100, 200), (1_000, 1), (50, 40)] {
            let (share, waited) = fetch(&mut window, mbit, round_trip_ms);
            assert!(share > 0.93 && waited.as_millis() < 500, "{mbit} Mbit/s: {share}, {waited:?}");
        }
    }

    #[test]
    fn a_device_with_a_limit_asks_for_half_a_second_of_content() {
        let (mut rates, peer) = (Rates::default(), cs_identity::SecretKey::from_bytes([2; 32]).node_id());
        assert_eq!(allowed(&rates, &peer, 3), MOST);
        rates.all = Some(3_000_000);
        assert_eq!((allowed(&rates, &peer, 1), allowed(&rates, &peer, 3)), (1_500_000, 500_000));
        rates.peers.insert(peer, 100_000);
        assert_eq!(allowed(&rates, &peer, 3), 50_000);
    }
}
