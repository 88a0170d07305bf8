//! Measures how long peers stay, and adapts the intervals of DHT-15 to it.
//!
//! A publisher stores its records again every 40 minutes. A holder stores a signed record again if
//! nobody renewed it for an hour. Both intervals assume a median *session*, the time that a peer
//! stays online, of an hour. If peers leave sooner, the intervals shrink in proportion, but not
//! below an eighth.

use core::time::Duration;

/// The median session for which the default intervals are made, in seconds.
const USUAL: f32 = 3_600.0;
/// Intervals shrink at most to this fraction. They never grow, because peers may soon leave more
/// often.
const SCALE_MIN: f32 = 0.125;
/// Peers that were silent for less than this are ignored, since the cause is often a lost datagram.
const SILENCE_LEAST: Duration = Duration::from_secs(60);
/// The estimate begins as if this many peers had left at the usual rate.
const PRIOR: f32 = 4.0;
/// After this many departures, the earlier measurements get half their weight.
const MEMORY: f32 = 128.0;

/// How long peers were watched in all, and how many of them left. Sessions are assumed to be
/// exponential, so these two numbers are enough. A peer that was found gone is assumed to have left
/// in the middle of its silence.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Churn {
    watched: f32,
    gone: f32,
}

impl Default for Churn {
    fn default() -> Self {
        Self { watched: PRIOR * USUAL / core::f32::consts::LN_2, gone: PRIOR }
    }
}

impl Churn {
    /// Notes that a peer of the table answered. `silence`: the time since its last answer.
    /// `was_missed`: it did not answer the last time, and was counted as gone.
    pub(crate) fn stayed(&mut self, silence: Duration, was_missed: bool) {
        if silence >= SILENCE_LEAST {
            self.note(silence.as_secs_f32(), if was_missed { -1.0 } else { 0.0 });
        }
    }

    /// Notes that a peer of the table did not answer, for the first time since its last answer.
    pub(crate) fn left(&mut self, silence: Duration) {
        if silence >= SILENCE_LEAST {
            self.note(silence.as_secs_f32() / 2.0, 1.0);
        }
    }

    /// The interval that fits the current churn. `usual` is the interval for sessions of an hour.
    pub(crate) fn fit(&self, usual: Duration) -> Duration {
        usual.mul_f32((self.median() / USUAL).clamp(SCALE_MIN, 1.0))
    }

    /// The time in seconds after which half of the peers have left.
    fn median(&self) -> f32 {
        core::f32::consts::LN_2 * self.watched / self.gone.max(0.5)
    }

    fn note(&mut self, watched: f32, gone: f32) {
        self.watched += watched;
        self.gone = (self.gone + gone).max(0.0);
        if self.gone >= MEMORY || self.watched >= MEMORY * USUAL * 4.0 {
            self.watched /= 2.0;
            self.gone /= 2.0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    /// Simulates 200 peers that are asked every 15 minutes. Each time, `gone_of_200` of them are
    /// gone.
    fn after(rounds: u32, gone_of_200: u32) -> Churn {
        let mut churn = Churn::default();
        for peer in 0..200 * rounds {
            if (peer + 1) * gone_of_200 / 200 > peer * gone_of_200 / 200 {
                churn.left(15 * MINUTE);
            } else {
                churn.stayed(15 * MINUTE, false);
            }
        }
        churn
    }

    /// DHT-15.
    #[test]
    fn records_are_stored_again_more_often_if_more_peers_leave() {
        let usual = 40 * MINUTE;
        assert_eq!(Churn::default().fit(usual), usual);
        // With a median session of an hour, 16 % of the peers leave within 15 minutes. With a
        // median of ten minutes, 65 % do.
        let fit = after(8, 32).fit(usual);
        assert!(fit > 35 * MINUTE && fit <= usual, "{fit:?}");
        let fit = after(8, 129).fit(usual);
        assert!(fit > 5 * MINUTE && fit < 8 * MINUTE, "{fit:?}");
        assert_eq!(after(40, 0).fit(usual), usual);
        assert_eq!(after(8, 200).fit(usual), usual / 8);
    }

    #[test]
    fn lost_datagrams_do_not_count_as_peers_that_left() {
        let mut churn = Churn::default();
        for _ in 0..100 {
            churn.left(Duration::from_secs(5));
            churn.left(15 * MINUTE);
            churn.stayed(16 * MINUTE, true);
        }
        assert_eq!(churn.fit(MINUTE), MINUTE);
    }
}
