//! Protects the responder of sealed RPC by a replay window, and by a rate limit for each source
//! (TP-12, TP-13).
//!
//! The window remembers a limited number of keys. It refuses requests from before its start, and
//! from times whose keys it has forgotten. If the clock is set back, these limits move back too.

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use thiserror::Error;

/// Refuses requests that are too old, too far in the future, or were received before. Rule TP-12.
///
/// It remembers at most `capacity` requests. If more arrive within the window, it forgets the
/// oldest ones, and refuses all requests up to their time. So a flood shortens the window, but
/// never lets a replay through.
#[derive(Debug)]
pub struct ReplayWindow {
    tolerance_ms: u64,
    capacity: usize,
    /// The time, and the first 8 bytes of the ephemeral key. The oldest is first.
    seen: BTreeSet<(u64, u64)>,
    /// Requests up to this time are refused, because they may have been served and forgotten.
    floor_ms: u64,
    /// The same limit for requests from before the start.
    since_ms: u64,
    /// The wall clock at the last call.
    clock_ms: u64,
}

/// Why a request is not served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum ReplayFault {
    /// Its time is outside the window. The clocks differ, or the request is old.
    #[error("the request is outside the time window")]
    OutsideWindow,
    /// It was received before.
    #[error("the request was seen before")]
    Seen,
}

impl ReplayWindow {
    /// Accepts times within `tolerance_ms` of this node's clock, and remembers up to `capacity`
    /// requests (at least 1).
    #[must_use]
    pub fn new(tolerance_ms: u64, capacity: usize) -> Self {
        Self {
            tolerance_ms,
            capacity: capacity.max(1),
            seen: BTreeSet::new(),
            floor_ms: 0,
            since_ms: 0,
            clock_ms: 0,
        }
    }

    /// Also refuses requests that were sealed at `since_ms` or before. Use the time of the start,
    /// because the requests of an earlier run are unknown.
    #[must_use]
    pub fn since(self, since_ms: u64) -> Self {
        Self { since_ms, ..self }
    }

    /// Accepts a request sealed at `unix_ms`, once. `now_ms`: the wall clock. O(log capacity).
    ///
    /// # Errors
    /// [`ReplayFault`]. The caller drops the request, or answers with its own clock.
    pub fn admit(&mut self, now_ms: u64, unix_ms: u64, ephemeral: &[u8; 32]) -> Result<(), ReplayFault> {
        self.follow(now_ms);
        self.forget_before(now_ms.saturating_sub(self.tolerance_ms));
        if unix_ms <= self.floor_ms.max(self.since_ms) || now_ms.abs_diff(unix_ms) > self.tolerance_ms {
            return Err(ReplayFault::OutsideWindow);
        }
        let [a, b, c, d, e, f, g, h, ..] = *ephemeral;
        if !self.seen.insert((unix_ms, u64::from_be_bytes([a, b, c, d, e, f, g, h]))) {
            return Err(ReplayFault::Seen);
        }
        if self.seen.len() > self.capacity
            && let Some((oldest, _)) = self.seen.pop_first()
        {
            self.floor_ms = self.floor_ms.max(oldest);
        }
        Ok(())
    }

    /// Returns the number of remembered requests.
    #[must_use]
    pub fn len(&self) -> usize {
        self.seen.len()
    }

    /// Returns whether no request is remembered.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.seen.is_empty()
    }

    /// Moves the limits if the clock was set back. Otherwise nothing would be served until it
    /// reaches the old time again.
    fn follow(&mut self, now_ms: u64) {
        let back_ms = self.clock_ms.saturating_sub(now_ms);
        if back_ms > 0 {
            self.since_ms = self.since_ms.saturating_sub(back_ms);
            // The forgotten requests are all outside the new window.
            if back_ms > 2 * self.tolerance_ms {
                self.floor_ms = self.floor_ms.min(now_ms);
            }
            // These requests were forgotten because of their age, and would be accepted again. So
            // everything up to the present is refused. The peer gets the time, and asks again.
            let forgotten_ms = self.clock_ms.saturating_sub(self.tolerance_ms);
            self.floor_ms = self.floor_ms.max(forgotten_ms.min(now_ms));
        }
        self.clock_ms = now_ms;
    }

    fn forget_before(&mut self, limit_ms: u64) {
        while self.seen.first().is_some_and(|(unix_ms, _)| *unix_ms < limit_ms) {
            self.seen.pop_first();
        }
    }
}

/// A token bucket for each source. A source is an IPv4 address or an IPv6 /56. On the loopback it
/// is a port, because all nodes of a machine share the address. Rule TP-13.
///
/// It counts up to `capacity` sources. If that many are active, all others share one bucket.
#[derive(Debug)]
pub struct RateLimiter {
    per_second: u32,
    burst: u32,
    capacity: usize,
    buckets: BTreeMap<Source, Bucket>,
    shared: Bucket,
}

/// The source for which a datagram is counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Source {
    V4([u8; 4]),
    V6([u8; 7]),
    Loopback(u16),
}

#[derive(Clone, Copy, Debug)]
struct Bucket {
    /// In millionths of a request, so that frequent refills lose nothing by rounding.
    tokens_millionths: u64,
    refilled_at: Duration,
}

const MILLION: u64 = 1_000_000;

impl RateLimiter {
    /// Allows each source `per_second` requests on average and `burst` at once, and counts up to
    /// `capacity` sources.
    #[must_use]
    pub fn new(per_second: u32, burst: u32, capacity: usize) -> Self {
        let full = Bucket { tokens_millionths: u64::from(burst) * MILLION, refilled_at: Duration::ZERO };
        Self { per_second, burst, capacity, buckets: BTreeMap::new(), shared: full }
    }

    /// Returns whether to serve another request of `source` at `now`. O(log capacity), or
    /// O(capacity) if the table is full.
    pub fn admit(&mut self, now: Duration, source: SocketAddr) -> bool {
        let source = Source::of(source);
        if self.buckets.len() >= self.capacity && !self.buckets.contains_key(&source) {
            self.sweep(now);
        }
        let (per_second, burst) = (self.per_second, self.burst);
        let fresh = Bucket { tokens_millionths: u64::from(burst) * MILLION, refilled_at: now };
        let bucket = if self.buckets.len() < self.capacity || self.buckets.contains_key(&source) {
            self.buckets.entry(source).or_insert(fresh)
        } else {
            &mut self.shared
        };
        bucket.refill(now, per_second, burst);
        let admitted = bucket.tokens_millionths >= MILLION;
        if admitted {
            bucket.tokens_millionths -= MILLION;
        }
        admitted
    }

    /// Returns the number of counted sources.
    #[must_use]
    pub fn sources(&self) -> usize {
        self.buckets.len()
    }

    /// Forgets every source with a full bucket. That loses nothing, because a new bucket is full
    /// too.
    fn sweep(&mut self, now: Duration) {
        let (per_second, burst) = (self.per_second, self.burst);
        self.buckets.retain(|_, bucket| {
            bucket.refill(now, per_second, burst);
            bucket.tokens_millionths < u64::from(burst) * MILLION
        });
    }
}

impl Bucket {
    fn refill(&mut self, now: Duration, per_second: u32, burst: u32) {
        let elapsed = now.saturating_sub(self.refilled_at);
        let micros = u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX);
        let gained = micros.saturating_mul(u64::from(per_second));
        let full = u64::from(burst) * MILLION;
        self.tokens_millionths = self.tokens_millionths.saturating_add(gained).min(full);
        self.refilled_at = self.refilled_at.max(now);
    }
}

impl Source {
    pub(crate) fn of(address: SocketAddr) -> Self {
        match address.ip().to_canonical() {
            ip if ip.is_loopback() => Self::Loopback(address.port()),
            IpAddr::V4(ip) => Self::V4(ip.octets()),
            IpAddr::V6(ip) => {
                let [a, b, c, d, e, f, g, ..] = ip.octets();
                Self::V6([a, b, c, d, e, f, g])
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(byte: u8) -> [u8; 32] {
        [byte; 32]
    }

    #[test]
    fn tp_12_a_request_is_admitted_once() {
        let mut window = ReplayWindow::new(1_000, 8);
        assert_eq!(window.admit(10_000, 10_000, &key(1)), Ok(()));
        assert_eq!(window.admit(10_500, 10_000, &key(1)), Err(ReplayFault::Seen));
        assert_eq!(window.admit(11_001, 10_000, &key(1)), Err(ReplayFault::OutsideWindow));
        assert!(window.is_empty());
    }

    #[test]
    fn tp_12_a_request_from_before_the_start_is_refused() {
        let mut window = ReplayWindow::new(60_000, 8).since(99_500);
        assert_eq!(window.admit(100_000, 99_500, &key(1)), Err(ReplayFault::OutsideWindow));
        assert_eq!(window.admit(100_000, 99_501, &key(2)), Ok(()));
    }

    #[test]
    fn tp_12_after_the_clock_is_set_back_replays_are_still_refused() {
        let began = 10_000_000;
        for (back_ms, capacity) in
            [1, 500, 90_000, 1_000_000].into_iter().flat_map(|back| [(back, 99), (back, 4)])
        {
            let mut window = ReplayWindow::new(60_000, capacity).since(began - 1);
            for i in 0..9u8 {
                assert_eq!(window.admit(began + 100, began + u64::from(i), &key(i)), Ok(()));
            }
            let now = began + 100 - back_ms;
            // After a flood, a clock that was set back a little must first reach the old time.
            let is_served = window.admit(now, now + 1, &key(100)).is_ok();
            assert!(is_served || (capacity == 4 && back_ms <= 120_000), "{back_ms}");
            for i in 0..9u8 {
                assert!(window.admit(now, began + u64::from(i), &key(i)).is_err(), "{i} after {back_ms}");
            }
        }
    }

    #[test]
    fn tp_12_a_flood_shortens_the_window_and_lets_no_replay_through() {
        let mut window = ReplayWindow::new(60_000, 4);
        for i in 0..10u8 {
            assert_eq!(window.admit(100_000, 99_000 + u64::from(i), &key(i)), Ok(()));
        }
        assert_eq!(window.len(), 4);
        for i in 0..6u8 {
            let again = window.admit(100_000, 99_000 + u64::from(i), &key(i));
            assert_eq!(again, Err(ReplayFault::OutsideWindow), "{i}");
        }
        assert_eq!(window.admit(100_000, 99_008, &key(8)), Err(ReplayFault::Seen));
    }

    #[test]
    fn tp_13_each_source_has_its_own_rate() {
        let mut limiter = RateLimiter::new(10, 3, 100);
        let (loud, quiet) = (([1, 2, 3, 4], 5).into(), ([1, 2, 3, 5], 5).into());
        let served = (0..100).filter(|_| limiter.admit(Duration::ZERO, loud)).count();
        assert_eq!(served, 3);
        assert!(limiter.admit(Duration::ZERO, quiet));
        assert!(limiter.admit(Duration::from_millis(100), loud));
        assert!(!limiter.admit(Duration::from_millis(100), loud));
    }

    #[test]
    fn tp_13_a_million_sources_do_not_exceed_the_table() {
        let mut limiter = RateLimiter::new(10, 3, 16);
        let served =
            (0..100_000u32).filter(|i| limiter.admit(Duration::ZERO, (i.to_be_bytes(), 1).into())).count();
        assert_eq!(limiter.sources(), 16);
        assert_eq!(served, 16 + 3, "all others share one bucket");
    }

    #[test]
    fn tp_13_one_ipv6_site_is_one_source() {
        let mut limiter = RateLimiter::new(1, 1, 16);
        let at = |host: u16| SocketAddr::from(([0x2001, 0xdb8, 0, 1, 0, 0, 0, host], 9));
        assert!(limiter.admit(Duration::ZERO, at(1)));
        assert!(!limiter.admit(Duration::ZERO, at(2)));
    }
}
