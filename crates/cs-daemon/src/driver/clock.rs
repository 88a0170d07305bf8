//! The monotonic clock and the wall clock of this machine.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Returns Unix time in milliseconds; 0 if the clock is before 1970.
pub(crate) fn unix_ms() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |t| u64::try_from(t.as_millis()).unwrap_or(u64::MAX))
}

/// Returns how many seconds local time is ahead of UTC; 0 if the system does not know its time
/// zone.
pub(crate) fn utc_offset_s() -> i32 {
    jiff::tz::TimeZone::system().to_offset(jiff::Timestamp::now()).seconds()
}

/// If the difference between the clocks changes by more than this, the machine slept or a clock was
/// set.
const JUMP_MS: u64 = 500;

/// Time since the node started.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Monotonic {
    started: Instant,
    /// The wall clock at the start of the node, adjusted by the jumps that were reported.
    started_unix_ms: u64,
}

impl Monotonic {
    pub(crate) fn start() -> Self {
        Self { started: Instant::now(), started_unix_ms: unix_ms() }
    }

    pub(crate) fn now(&self) -> Duration {
        self.started.elapsed()
    }

    /// Returns the wall clock if it has jumped since the last call.
    pub(crate) fn jumped(&mut self) -> Option<u64> {
        self.jumped_at(self.now(), unix_ms())
    }

    fn jumped_at(&mut self, now: Duration, unix_ms: u64) -> Option<u64> {
        let started_unix_ms = unix_ms.saturating_sub(now.as_millis() as u64);
        let has_jumped = started_unix_ms.abs_diff(self.started_unix_ms) > JUMP_MS;
        has_jumped.then(|| {
            self.started_unix_ms = started_unix_ms;
            unix_ms
        })
    }

    pub(crate) fn instant(&self, at: Duration) -> Option<Instant> {
        self.started.checked_add(at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_jump_of_the_wall_clock_in_either_direction_is_reported_once() {
        let mut clock = Monotonic { started: Instant::now(), started_unix_ms: 1_000_000 };
        let second = Duration::from_secs(1);
        assert_eq!(clock.jumped_at(second, 1_001_000), None);
        // The machine slept for a minute, which the monotonic clock does not count.
        assert_eq!(clock.jumped_at(2 * second, 1_062_000), Some(1_062_000));
        assert_eq!(clock.jumped_at(3 * second, 1_063_010), None);
        assert_eq!(clock.jumped_at(4 * second, 1_004_000), Some(1_004_000));
        assert_eq!(clock.jumped_at(5 * second, 1_005_000), None);
    }
}
