//! The flow-control window of a session, which grows with its path (TP-61).
//!
//! It grows by more streams, not by larger ones. noq cannot change the window of a stream, and it
//! ends a connection if one stream has more than 1,024 gaps.

use core::time::Duration;
use std::sync::{Mutex, PoisonError};

use noq::{Connection, PathId, VarInt};
use tokio::time::Instant;

use super::lanes::send_alone;

/// The kind of an empty stream that allows twice as many bulk streams.
pub(crate) const GRANT_STREAM: u8 = 4;
/// Bytes in flight on one stream.
pub(crate) const STREAM_WINDOW: u32 = 1 << 20;
/// A window that is used up within this many round trips is too small. One lost packet holds its
/// stream for two.
const ROUND_TRIPS: u32 = 3;

/// The limits of one direction of a session. All follow from the number of bulk streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Window {
    pub(crate) bulk_streams: u32,
}

impl Default for Window {
    fn default() -> Self {
        Self { bulk_streams: 8 }
    }
}

impl Window {
    /// More than twice the bytes in flight at 1 Gbit/s and 100 ms.
    const MAX: Self = Self { bulk_streams: 32 };

    pub(crate) fn doubled(self) -> Option<Self> {
        (self != Self::MAX).then_some(Self { bulk_streams: 2 * self.bulk_streams })
    }

    /// Returns the bytes in flight on the connection (TP-9). All bulk streams can be full, and the
    /// other lanes still have room.
    pub(crate) fn bytes(self) -> VarInt {
        (self.bulk_streams * STREAM_WINDOW * 3 / 2).into()
    }

    /// Returns the limit of open streams of all kinds (TP-6). The reserve grows too, because noq
    /// reports closed streams only when they are an eighth of the limit.
    pub(crate) fn streams(self) -> VarInt {
        (self.bulk_streams * 5 / 4 + 6).into()
    }
}

/// Doubles the peer's window when that limits the rate at which the application gets bulk messages.
#[derive(Debug, Default)]
pub(crate) struct Grants(Mutex<Usage>);

impl Grants {
    /// Gives the connection the largest window at once, so that unread byte streams seldom fill it.
    pub(crate) fn open_wide(&self, connection: &Connection) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).is_wide = true;
        connection.set_receive_window(Window::MAX.bytes());
    }

    /// Counts a bulk message that was passed on to the application. `path` returns the path in use.
    pub(crate) async fn delivered(
        &self,
        connection: &Connection,
        bytes: usize,
        path: impl FnOnce() -> Option<PathId>,
    ) {
        let rtt = || connection.rtt(path()?);
        {
            let mut usage = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            let Some(window) = usage.add(Instant::now(), bytes, rtt) else { return };
            connection.set_receive_window(if usage.is_wide { Window::MAX } else { window }.bytes());
            connection.set_max_concurrent_uni_streams(window.streams());
        }
        // This fails if the connection has ended, or if the peer does not know grants.
        let _ = send_alone(connection, GRANT_STREAM, &[]).await;
    }
}

#[derive(Debug, Default)]
struct Usage {
    window: Window,
    is_wide: bool,
    /// When the window was last used up, and the bytes since then.
    used_up_at: Option<Instant>,
    bytes: usize,
}

impl Usage {
    /// Returns the window if it has grown.
    fn add(&mut self, now: Instant, bytes: usize, rtt: impl FnOnce() -> Option<Duration>) -> Option<Window> {
        let doubled = self.window.doubled()?;
        self.bytes += bytes;
        if self.bytes < (self.window.bulk_streams * STREAM_WINDOW) as usize {
            return None;
        }
        self.bytes = 0;
        if now - self.used_up_at.replace(now)? >= ROUND_TRIPS * rtt()? {
            return None;
        }
        self.window = doubled;
        Some(doubled)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the bulk streams of each grant, if 1 MiB arrives at each interval.
    fn grants(interval_ms: u64, rtt_ms: u64) -> Vec<u32> {
        let (mut usage, start) = (Usage::default(), Instant::now());
        let times = (0..1000).map(|count| start + Duration::from_millis(count * interval_ms));
        let grown = times.filter_map(|now| usage.add(now, 1 << 20, || Some(Duration::from_millis(rtt_ms))));
        grown.map(|window| window.bulk_streams).collect()
    }

    // TP-61
    #[test]
    fn only_a_fast_and_long_path_gets_a_larger_window_up_to_the_limit() {
        assert_eq!(grants(100, 100), [0; 0]);
        assert_eq!(grants(1, 1), [0; 0]);
        assert_eq!(grants(25, 100), [16]);
        assert_eq!(grants(1, 1000), [16, 32]);
    }
}
