//! Moves the slow timers of all spaces to common moments, so that an idle device wakes once for all of them.

use std::time::Duration;

use crate::base::context::Context;

/// The time between two such moments.
pub(crate) const BEAT: Duration = Duration::from_secs(30);

/// Returns the first beat after `at`, which must not be in the past. Each device has its own beats, so that a hub
/// does not get all messages at once.
pub(crate) fn after(cx: &Context, at: Duration) -> Duration {
    let unix_ms = cx.unix_ms().wrapping_add((at - cx.now).as_millis() as u64);
    let own_ms = unix_ms.wrapping_add(100 * u64::from(cx.me.as_bytes()[0]));
    at + BEAT - Duration::from_millis(own_ms % BEAT.as_millis() as u64)
}

/// The deadline of a machine that may be called late. One that is more than a beat away moves to a beat.
#[derive(Debug, Default)]
pub(crate) struct Slack {
    /// The deadline that has moved, and where.
    moved: Option<(Duration, Duration)>,
}

impl Slack {
    /// Takes the deadline after a call of the machine.
    pub(crate) fn note(&mut self, cx: &Context, deadline: Option<Duration>) {
        if let Some(at) = deadline.filter(|at| *at > cx.now + BEAT) {
            self.moved = Some((at, after(cx, at)));
        }
    }

    /// Returns when the machine is called for a deadline.
    pub(crate) fn timeout(&self, deadline: Option<Duration>) -> Option<Duration> {
        self.moved.filter(|(at, _)| Some(*at) == deadline).map(|(_, beat)| beat).or(deadline)
    }
}
