//! Decides when a peer that does not answer is dialled again (NODE-116).
//!
//! Each peer gets three attempts within a minute. Then it is *absent*. A device that returns dials the
//! others itself, so further attempts only serve to end a cut that neither side has noticed. All absent
//! peers share one [`Budget`], and many cost no more than one. Most attempts are *knocks*: one small
//! request to the last address. A dial, with its search and its hole punching, costs thirty times as much.

use std::time::Duration;

/// The first and the longest wait between two dials of a peer. It grows fourfold with each.
const WAIT: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(4 * 3600));

/// The shortest time between two attempts for an absent peer.
const ABSENT: Duration = Duration::from_secs(60);

/// A peer has left recently while its wait is shorter than this.
const RECENT_WAIT: Duration = Duration::from_secs(3600);

/// How long all absent peers wait after an attempt for one that has left recently, and for another.
const AFTER_ATTEMPT: [Duration; 2] = [Duration::from_secs(20), ABSENT];
/// The same for the next attempt that is a dial.
const AFTER_DIAL: [Duration; 2] = [Duration::from_secs(10 * 60), Duration::from_secs(3600)];

/// Absent peers that are back within this time of each other have hardly started by chance.
const TOGETHER: Duration = Duration::from_secs(10);

/// When an absent peer was last connected again.
#[derive(Debug, Default)]
pub(super) struct Returns(Option<Duration>);

impl Returns {
    /// Notes that an absent peer is back. Returns whether it was only cut off from this node, as others may have
    /// been. One that has just started dials first, and comes alone.
    pub(super) fn ends_a_cut(&mut self, now: Duration, was_dialled: bool) -> bool {
        let has_company = self.0.replace(now).is_some_and(|last| now < last + TOGETHER);
        was_dialled || has_company
    }
}

/// When the next attempt for an absent peer may be made.
#[derive(Debug, Default)]
pub(super) struct Budget {
    pub(super) attempt_at: Duration,
    /// `None` until a peer is absent.
    dial_at: Option<Duration>,
}

impl Budget {
    /// Pays for an attempt. Returns whether it may be a dial.
    pub(super) fn spend(&mut self, now: Duration, attempts: &Attempts) -> bool {
        let age = usize::from(attempts.wait >= RECENT_WAIT);
        self.attempt_at = now + AFTER_ATTEMPT[age];
        let may_dial = self.dial_at.is_some_and(|at| at <= now);
        if may_dial || self.dial_at.is_none() {
            self.dial_at = Some(now + AFTER_DIAL[age]);
        }
        may_dial
    }
}

/// The attempts to reach one peer.
#[derive(Debug, Default)]
pub(super) struct Attempts {
    /// When the last one began or failed.
    last_at: Duration,
    wait: Duration,
}

impl Attempts {
    /// Returns attempts of which the first is due after a pause.
    pub(super) fn after(now: Duration, pause: Duration) -> Self {
        Self { last_at: now + pause, wait: Duration::ZERO }
    }

    pub(super) fn begin(&mut self, now: Duration) {
        (self.last_at, self.wait) = (now, (4 * self.wait).clamp(2 * WAIT.0, WAIT.1));
    }

    pub(super) fn failed(&mut self, now: Duration) {
        (self.last_at, self.wait) = (now, self.wait.max(WAIT.0));
    }

    pub(super) fn is_absent(&self) -> bool {
        self.wait > 8 * WAIT.0
    }

    /// Returns when the next attempt is due, if the budget allows it.
    pub(super) fn due_at(&self) -> Duration {
        self.last_at + if self.is_absent() { ABSENT } else { self.wait }
    }

    /// Returns a time by which absent peers take turns. Those that have left recently come more often.
    pub(super) fn turn(&self) -> Duration {
        self.last_at + self.wait
    }
}
