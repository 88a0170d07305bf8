//! Scores what no honest node does (GOS-16). The score falls by two points a second. A peer with
//! 100 points is *shunned*: ignored for ten minutes.
//!
//! | what the peer did | points |
//! |---|---|
//! | an invalid payload, transfer or message | 25 |
//! | each pushed duplicate beyond the number of all broadcasts that this node has seen | 1 |
//!
//! Rates and missing answers never count (GOS-21). After a delay, many messages of an honest peer
//! can arrive at once, and its cache may have dropped what it announced.

use core::time::Duration;

use crate::shared::Misdeed;

const LIMIT: u32 = 100;
const FADING: Duration = Duration::from_millis(500);
const INVALID: u32 = 25;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Standing {
    points: u32,
    faded_at: Duration,
    /// Duplicates that the peer pushed on this connection.
    duplicates: u64,
}

impl Standing {
    /// Adds misbehaviour. `broadcasts` is the number that this node has seen so far. Returns
    /// whether the peer has reached the limit.
    pub(crate) fn note(&mut self, now: Duration, misdeed: Misdeed, broadcasts: u64) -> bool {
        match misdeed {
            Misdeed::Invalid => self.add(now, INVALID),
            Misdeed::Duplicate => {
                self.duplicates += 1;
                // An honest peer pushes each broadcast at most once on a connection.
                self.duplicates > broadcasts && self.add(now, 1)
            }
        }
    }

    /// Notes a new connection. The peer may have restarted, and push all broadcasts again.
    pub(crate) fn reconnected(&mut self) {
        self.duplicates = 0;
    }

    fn add(&mut self, now: Duration, points: u32) -> bool {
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
    fn each_connection_may_bring_each_broadcast_once() {
        let mut standing = Standing::default();
        assert!((0..4000).all(|_| !standing.note(AT, Misdeed::Duplicate, 4000)));
        standing.reconnected();
        assert_eq!((1..).find(|_| standing.note(AT, Misdeed::Duplicate, 4000)), Some(4000 + LIMIT));
    }
}
