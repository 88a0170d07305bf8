//! Measures how fast a keeper sends, and limits how much it is asked for at a time (NODE-35).
//!
//! A request cannot be taken back. So a keeper is asked only for what it sends in about a second,
//! and later chunks can still go to others. The measure is the time between its answers. Unlike the
//! latency of a request, that does not grow with the number of requests.

use std::collections::BTreeMap;
use std::time::Duration;

/// A keeper may owe the bytes of this time, and at least [`LEAST_WINDOW`] bytes.
const WINDOW: Duration = Duration::from_secs(1);
const LEAST_WINDOW: u64 = 128 << 10;

/// When the measured time exceeds this, earlier answers count half.
const MEMORY: Duration = Duration::from_secs(2);

/// The reads from one keeper.
#[derive(Default)]
pub(super) struct Flow {
    /// The length of each open read, by the number of its question.
    open: BTreeMap<u32, u32>,
    owed: u64,
    /// Since when this device waits for the next answer.
    since: Duration,
    /// The bytes of recent answers, and the time that they took.
    received: u64,
    took: Duration,
}

/// What a keeper can do now.
pub(super) struct Speed {
    /// The time that [`LEAST_WINDOW`] bytes take. Zero for a keeper that was never asked.
    pub(super) pace: Duration,
    /// Whether it may be asked for more.
    pub(super) has_room: bool,
}

impl Flow {
    pub(super) fn asked(&mut self, now: Duration, number: u32, length: u32) {
        if self.open.is_empty() {
            self.since = now;
        }
        self.open.insert(number, length);
        self.owed += u64::from(length);
    }

    /// Takes an answer with this many bytes.
    pub(super) fn answered(&mut self, now: Duration, number: u32, bytes: usize) {
        let Some(length) = self.open.remove(&number) else { return };
        self.owed -= u64::from(length);
        if self.took > MEMORY {
            (self.received, self.took) = (self.received / 2, self.took / 2);
        }
        self.received += bytes as u64;
        self.took += now - std::mem::replace(&mut self.since, now);
    }

    /// Returns how long this device has waited for the next answer.
    pub(super) fn silence(&self, now: Duration) -> Duration {
        if self.open.is_empty() { Duration::ZERO } else { now - self.since }
    }

    /// Returns how many bytes the keeper sends in [`WINDOW`], but no more than it has sent lately.
    pub(super) fn window(&self) -> u64 {
        (self.received as f64 * WINDOW.div_duration_f64(self.took.max(WINDOW))) as u64
    }

    pub(super) fn speed(&self, now: Duration) -> Speed {
        let time = self.took + self.silence(now);
        let time_of = |bytes: u64| time.mul_f64(bytes as f64 / self.received.max(LEAST_WINDOW) as f64);
        let has_room =
            self.owed < LEAST_WINDOW || self.received >= LEAST_WINDOW && time_of(self.owed) < WINDOW;
        Speed { pace: time_of(LEAST_WINDOW), has_room }
    }
}
