//! The settings of a topic.

use core::time::Duration;

use crate::wire::MAX_PAYLOAD;

/// Settings of one topic. The defaults suit networks from two nodes to ten thousand. Most time-outs
/// are not here, because they follow measured round trips.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Config {
    /// A node with fewer neighbours than this looks for more. 1 to `active_max`, default 6. A
    /// random graph of that degree stays nearly connected if half of its nodes fail. Up to seven
    /// nodes form a full mesh.
    pub active_min: usize,
    /// Maximum number of neighbours, up to 64. Default 9. Room above `active_min` lets new nodes in
    /// without dropping a neighbour.
    pub active_max: usize,
    /// Maximum number of other peers that are remembered, up to 1024. About `log n` are needed in a
    /// network of `n` nodes. Default 30.
    pub passive_max: usize,
    /// Mean time between exchanges of known peers with a random neighbour. Default 30 s.
    pub shuffle_interval: Duration,
    /// The time after which a silent neighbour is probed. Default 5 s.
    pub probe_interval: Duration,
    /// How long a requested connection may take before another peer is tried. Default 5 s.
    pub connect_limit: Duration,
    /// How long a payload is kept for nodes that lack it. Default 60 s.
    pub cache_limit: Duration,
    /// Bytes of payloads kept. Default 4 MiB.
    pub cache_bytes: usize,
    /// Largest payload, at most [`MAX_PAYLOAD`]. Default 256 KiB.
    pub payload_bytes: usize,
    /// Payloads above this size are announced and requested instead of pushed. Bulk payloads are
    /// always announced. Default 8 KiB: for smaller payloads, a duplicate costs less than the extra
    /// round trip.
    pub push_bytes: usize,
    /// Maximum bytes that wait here for a peer whose transport is full. Normal payloads may use
    /// half of this queue, and bulk payloads a quarter. A peer whose queue is full gets
    /// announcements instead. If the queues of all neighbours are full, publishing is refused.
    /// Default 256 KiB.
    pub backlog_bytes: usize,
    /// Whether payloads wait for [`Gossip::validate`](crate::Gossip::validate) before they are
    /// forwarded. Default false.
    pub validate: bool,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            active_min: 6,
            active_max: 9,
            passive_max: 30,
            shuffle_interval: Duration::from_secs(30),
            probe_interval: Duration::from_secs(5),
            connect_limit: Duration::from_secs(5),
            cache_limit: Duration::from_secs(60),
            cache_bytes: 4 * 1024 * 1024,
            payload_bytes: 256 * 1024,
            push_bytes: 8 * 1024,
            backlog_bytes: 256 * 1024,
            validate: false,
        }
    }
}

/// A setting has an invalid value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// `1 <= active_min <= active_max <= 64` and `passive_max <= 1024` must hold.
    #[error("1 <= active_min <= active_max <= 64 and passive_max <= 1024 must hold")]
    Views,
    /// An interval or limit is below a millisecond.
    #[error("shuffle_interval, probe_interval, connect_limit and cache_limit must be at least 1 ms")]
    Interval,
    /// `payload_bytes` is above [`MAX_PAYLOAD`], or the cache cannot hold one payload.
    #[error("payload_bytes must be at most 1000000, and at most cache_bytes")]
    Payload,
}

impl Config {
    /// Checks that each setting is within its documented range.
    ///
    /// # Errors
    /// The first [`ConfigError`] found.
    pub fn check(&self) -> Result<(), ConfigError> {
        let views = 1 <= self.active_min && self.active_min <= self.active_max && self.active_max <= 64;
        if !views || self.passive_max > 1024 {
            return Err(ConfigError::Views);
        }
        let spans = [self.shuffle_interval, self.probe_interval, self.connect_limit, self.cache_limit];
        if spans.iter().any(|span| *span < Duration::from_millis(1)) {
            return Err(ConfigError::Interval);
        }
        if self.payload_bytes > MAX_PAYLOAD || self.cache_bytes < self.payload_bytes {
            return Err(ConfigError::Payload);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_are_valid_and_values_out_of_range_are_refused() {
        assert_eq!(Config::default().check(), Ok(()));
        let views = Config { active_min: 10, ..Config::default() };
        assert_eq!(views.check(), Err(ConfigError::Views));
        let interval = Config { probe_interval: Duration::ZERO, ..Config::default() };
        assert_eq!(interval.check(), Err(ConfigError::Interval));
        let payload = Config { payload_bytes: MAX_PAYLOAD + 1, ..Config::default() };
        assert_eq!(payload.check(), Err(ConfigError::Payload));
    }
}
