//! Knows since when this device is catching up with a peer: from a reconciliation to the end of its list.
//!
//! The rename of a directory may reach from one end of a long list to the other. So renames and deletions wait for
//! it. A peer extends that wait only by sending new operations.

use std::ops::Range;
use std::time::Duration;

/// The longest pause. A list that was interrupted goes on after the next reconciliation.
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// Nothing waits longer for the end of a list.
const LONGEST: Duration = Duration::from_secs(3600);

#[derive(Debug, Default)]
pub(super) struct CatchUp(Option<Range<Duration>>);

impl CatchUp {
    /// Notes a reconciliation.
    pub(super) fn begin(&mut self, now: Duration) {
        self.0.get_or_insert(now..now + PAUSE_MAX);
    }

    /// Notes new operations, after which more follow.
    pub(super) fn go_on(&mut self, now: Duration) {
        let running = self.0.take().filter(|span| span.contains(&now));
        self.0 = Some(running.map_or(now, |span| span.start)..now + PAUSE_MAX);
    }

    pub(super) fn end(&mut self) {
        self.0 = None;
    }

    pub(super) fn since(&self, now: Duration) -> Option<Duration> {
        self.0.as_ref().filter(|span| now < span.end.min(span.start + LONGEST)).map(|span| span.start)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_peer_makes_this_device_wait_for_ever() {
        let waited_s = |each_second: fn(&mut CatchUp, Duration)| {
            let mut catch_up = CatchUp::default();
            let waits = |now: &Duration| {
                each_second(&mut catch_up, *now);
                catch_up.since(*now).is_some()
            };
            (0..10_000).map(Duration::from_secs).filter(waits).count()
        };
        assert_eq!([waited_s(CatchUp::begin), waited_s(CatchUp::go_on)], [30, 3600]);
    }
}
