//! Scores the misbehaviour of a peer (GOS-16). The score falls by two points a second. A peer with
//! 100 points is *shunned*: ignored for ten minutes.
//!
//! | what the peer did | points |
//! |---|---|
//! | an invalid payload, transfer or message | 25 |
//! | it announced a broadcast, and did not send it within 10 s of the request | 5 |
//! | it sent a broadcast that it had announced | -1 |
//! | each duplicate beyond 64 + n, in 2 s in which n new broadcasts arrived | 1 |
//! | each message without payload beyond 256 + 4n, in the same 2 s | 1 |

use core::time::Duration;

use crate::shared::Misdeed;

const LIMIT: u32 = 100;
const FADING: Duration = Duration::from_millis(500);
const INVALID: u32 = 25;
/// Points for a broadcast that was announced and not sent. A peer may fail one request in six
/// without gaining points, since messages get lost.
const LIE: u32 = 5;
/// Messages that a peer may always send in one window, in addition to those for broadcasts.
const SLACK: u32 = 256;
/// The period in which a peer's messages and the new broadcasts are counted.
const WINDOW: Duration = Duration::from_secs(2);
/// Small messages that a broadcast may cause on one link: an announcement, a request, a prune and
/// their consequences.
const PER_BROADCAST: u32 = 4;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Standing {
    points: u32,
    faded_at: Duration,
    window_at: Duration,
    /// The number of broadcasts when the window began.
    broadcasts: u64,
    messages: u32,
    duplicates: u32,
}

impl Standing {
    /// Counts a message that brought no new broadcast. `broadcasts` is the number received from all
    /// peers so far. Returns whether the peer has reached the limit.
    pub(crate) fn message(&mut self, now: Duration, broadcasts: u64) -> bool {
        self.open_window(now, broadcasts);
        self.messages = self.messages.saturating_add(1);
        let fair = self.fair(broadcasts).saturating_mul(PER_BROADCAST).saturating_add(SLACK);
        self.add(now, u32::from(self.messages > fair))
    }

    /// Adds misbehaviour. Returns whether the peer has reached the limit.
    pub(crate) fn note(&mut self, now: Duration, misdeed: Misdeed, broadcasts: u64) -> bool {
        match misdeed {
            Misdeed::Invalid => self.add(now, INVALID),
            Misdeed::Lie => self.add(now, LIE),
            Misdeed::Kept => {
                self.points = self.points.saturating_sub(1);
                false
            }
            Misdeed::Duplicate => {
                self.open_window(now, broadcasts);
                self.duplicates = self.duplicates.saturating_add(1);
                // Every link may bring every broadcast once.
                let fair = self.fair(broadcasts).saturating_add(SLACK / 4);
                self.add(now, u32::from(self.duplicates > fair))
            }
        }
    }

    fn open_window(&mut self, now: Duration, broadcasts: u64) {
        if now.saturating_sub(self.window_at) >= WINDOW || self.window_at == Duration::ZERO {
            *self = Self { window_at: now, broadcasts, messages: 0, duplicates: 0, ..*self };
        }
    }

    fn fair(&self, broadcasts: u64) -> u32 {
        u32::try_from(broadcasts.saturating_sub(self.broadcasts)).unwrap_or(u32::MAX)
    }

    fn add(&mut self, now: Duration, points: u32) -> bool {
        if points == 0 {
            return false;
        }
        let faded = now.saturating_sub(self.faded_at).as_millis() / FADING.as_millis();
        self.points = self.points.saturating_sub(u32::try_from(faded).unwrap_or(u32::MAX)) + points;
        self.faded_at = now;
        self.points >= LIMIT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT: Duration = Duration::from_secs(9);

    /// GOS-16
    #[test]
    fn four_invalid_messages_at_once_reach_the_limit_and_one_a_minute_does_not() {
        let mut standing = Standing::default();
        let verdicts: Vec<bool> = (0..4).map(|_| standing.note(AT, Misdeed::Invalid, 0)).collect();
        assert_eq!(verdicts, [false, false, false, true]);
        let mut standing = Standing::default();
        assert!((0..100).all(|minute| !standing.note(AT + 60 * FADING * 2 * minute, Misdeed::Invalid, 0)));
    }

    /// GOS-16
    #[test]
    fn a_peer_may_fail_to_send_a_tenth_of_its_announced_broadcasts_but_not_half() {
        for (broken, is_out) in [(1, false), (5, true)] {
            let mut standing = Standing::default();
            let one = |turn: u32| if turn % 10 < broken { Misdeed::Lie } else { Misdeed::Kept };
            let any = (0..2000).any(|turn| standing.note(AT + FADING * turn / 100, one(turn), 0));
            assert_eq!(any, is_out);
        }
    }

    /// GOS-16
    #[test]
    fn floods_are_compared_with_the_broadcasts_of_all_peers() {
        for (each, is_out) in [(1, false), (9, true)] {
            let (mut flood, mut storm) = (Standing::default(), Standing::default());
            let mut out = [false; 2];
            for broadcast in 0..4000 {
                let now = AT + Duration::from_millis(broadcast * 10);
                for _ in 0..each {
                    out[0] |= flood.message(now, broadcast);
                    out[1] |= storm.note(now, Misdeed::Duplicate, broadcast);
                }
            }
            assert_eq!(out, [is_out; 2]);
        }
    }
}
