//! Limits the rate of bulk messages in one direction: for all peers together, and for single peers.
//!
//! Each limit has a [`Meter`]. It gives every message the time at which it may pass. Messages pass
//! in the order in which they ask, and none is refused.

use core::future::pending;
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use cs_identity::NodeId;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// Most unused time that a meter credits to later messages. Timers fire late on a busy machine, and
/// the rate would be too low without this credit. It also limits the burst after a pause.
const CREDIT: Duration = Duration::from_millis(250);

/// Limits of the bulk lane in one direction, in bytes per second. With a limit of 0, bulk messages
/// wait until the limit is changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rates {
    /// The limit for all peers together. `None` is no limit.
    pub all: Option<u64>,
    /// Limits for single peers, which apply in addition to `all`.
    pub peers: BTreeMap<NodeId, u64>,
}

/// Makes messages wait as long as [`Rates`] ask for.
#[derive(Debug)]
pub(crate) struct Pace {
    started: Instant,
    meters: Mutex<Meters>,
    changed: watch::Sender<()>,
}

impl Pace {
    pub(crate) fn new() -> Self {
        Self { started: Instant::now(), meters: Mutex::default(), changed: watch::Sender::new(()) }
    }

    /// Sets new limits. They also apply to messages that are already waiting.
    pub(crate) fn set(&self, rates: Rates) {
        let mut meters = self.lock();
        if meters.rates != rates {
            *meters = Meters::new(rates, self.started.elapsed());
            self.changed.send_replace(());
        }
    }

    /// Returns whether there is any limit for `peer`.
    pub(crate) fn limits(&self, peer: &NodeId) -> bool {
        let meters = self.lock();
        meters.rates.all.is_some() || meters.rates.peers.contains_key(peer)
    }

    /// Waits until `bytes` more may pass. After that they count as passed.
    pub(crate) async fn wait(&self, peer: &NodeId, bytes: usize) {
        let mut changed = self.changed.subscribe();
        loop {
            let turn = self.lock().take(peer, self.started.elapsed(), bytes);
            let due = async {
                match turn {
                    Turn::Now => {}
                    Turn::At(at) => sleep_until(self.started + at).await,
                    Turn::Never => pending().await,
                }
            };
            tokio::select! {
                biased;
                () = due => return,
                // `self` has a sender, so the channel is open.
                _ = changed.changed() => {}
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, Meters> {
        self.meters.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// When bytes may pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Turn {
    Now,
    At(Duration),
    Never,
}

#[derive(Debug, Default)]
struct Meters {
    rates: Rates,
    all: Option<Meter>,
    peers: BTreeMap<NodeId, Meter>,
}

impl Meters {
    fn new(rates: Rates, now: Duration) -> Self {
        let meter = |rate: &u64| Meter { rate: *rate, free_at: now };
        let peers = rates.peers.iter().map(|(peer, rate)| (*peer, meter(rate))).collect();
        Self { all: rates.all.as_ref().map(meter), peers, rates }
    }

    fn take(&mut self, peer: &NodeId, now: Duration, bytes: usize) -> Turn {
        let mut meters: Vec<&mut Meter> = self.all.iter_mut().chain(self.peers.get_mut(peer)).collect();
        if meters.iter().any(|meter| meter.rate == 0) {
            return Turn::Never;
        }
        let at = meters.iter_mut().map(|meter| meter.take(now, bytes)).max();
        at.filter(|at| *at > now).map_or(Turn::Now, Turn::At)
    }
}

/// Spaces messages so that their bytes keep to a rate.
#[derive(Debug)]
struct Meter {
    /// Bytes per second, above 0.
    rate: u64,
    /// When the bytes that were taken have passed at this rate.
    free_at: Duration,
}

impl Meter {
    /// Returns when the next `bytes` may begin to pass. Messages after them wait until they have
    /// passed.
    fn take(&mut self, now: Duration, bytes: usize) -> Duration {
        let at = self.free_at.max(now.saturating_sub(CREDIT));
        let nanos = (bytes as u128 * 1_000_000_000).div_ceil(u128::from(self.rate));
        self.free_at = at.saturating_add(Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX)));
        at
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use cs_identity::SecretKey;
    use tokio::time::{sleep, timeout};

    use super::*;

    fn peer(n: u8) -> NodeId {
        SecretKey::from_bytes([n; 32]).node_id()
    }

    /// Sends messages to a peer on eight streams for ever, and returns the count of their bytes.
    fn flood(pace: &Arc<Pace>, peer: NodeId) -> Arc<AtomicUsize> {
        let passed = Arc::new(AtomicUsize::new(0));
        for stream in 0..8 {
            let (pace, passed) = (pace.clone(), passed.clone());
            tokio::spawn(async move {
                for message in 0..usize::MAX {
                    let bytes = 16_384 + (stream * 7919 + message * 104_729) % 245_760;
                    pace.wait(&peer, bytes).await;
                    passed.fetch_add(bytes, Ordering::Relaxed);
                    // A timer that fires late.
                    sleep(Duration::from_micros(1700)).await;
                }
            });
        }
        passed
    }

    fn is_near(bytes: usize, expected: usize) -> bool {
        bytes.abs_diff(expected) * 100 <= expected * 3
    }

    #[tokio::test(start_paused = true)]
    async fn the_common_rate_and_the_rate_of_a_single_peer_are_kept() {
        let pace = Arc::new(Pace::new());
        pace.set(Rates { all: Some(2_000_000), peers: BTreeMap::from([(peer(1), 400_000)]) });
        let passed = [1, 2, 3].map(|n| flood(&pace, peer(n)));
        let count = || passed.each_ref().map(|passed| passed.load(Ordering::Relaxed));
        for _ in 0..5 {
            let before = count();
            sleep(Duration::from_secs(60)).await;
            let after = count();
            let [slow, second, third] = [0, 1, 2].map(|n| after[n] - before[n]);
            assert!(is_near(slow, 60 * 400_000), "{slow}");
            assert!(is_near(slow + second + third, 60 * 2_000_000), "{slow} {second} {third}");
            assert!(is_near(second, third), "{second} {third}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn new_limits_also_apply_to_waiting_messages() {
        let pace = Arc::new(Pace::new());
        pace.set(Rates { all: Some(0), ..Rates::default() });
        let passed = flood(&pace, peer(1));
        sleep(Duration::from_secs(3600)).await;
        assert_eq!(passed.load(Ordering::Relaxed), 0, "a limit of 0 lets nothing pass");
        pace.set(Rates { all: Some(1), ..Rates::default() });
        sleep(Duration::from_secs(1)).await;
        pace.set(Rates::default());
        timeout(Duration::from_millis(1), pace.wait(&peer(1), usize::MAX)).await.expect("there is no limit");
        sleep(Duration::from_millis(100)).await;
        assert!(passed.load(Ordering::Relaxed) > 20_000_000, "all streams go on");
    }

    #[test]
    fn a_pause_allows_only_a_short_burst() {
        let mut meter = Meter { rate: 1000, free_at: Duration::ZERO };
        let now = Duration::from_secs(3600);
        assert_eq!(meter.take(now, 250), now - CREDIT);
        assert_eq!(meter.take(now, 1000), now);
        assert_eq!(meter.take(now, 1), now + Duration::from_secs(1));
        assert!(meter.take(now, usize::MAX) > now && meter.take(now, usize::MAX) > now, "no overflow");
    }
}
