//! Lets a transfer wake its threads seldom, so that each wake-up handles many packets (TP-63).
//!
//! A receiver reads at intervals, as a network card delays its interrupts. A sender's timers fire on
//! a grid, and `quic::congestion` makes up for the delay.

use core::pin::Pin;
use core::task::{Context, Poll};
use core::time::Duration;
use std::io;

use noq::{AsyncTimer, AsyncUdpSocket, Runtime, TokioRuntime};
use tokio::time::Instant;

use super::tasks::Tasks;

/// The time between two points of the grid.
const TICK: Duration = Duration::from_millis(5);

/// The time over which a rate is measured.
const SPAN: Duration = Duration::from_millis(20);
/// Below this many bytes a second, a pause would seldom gather a second packet.
const RATE_MIN: f64 = 500_000.0;
/// The bytes that may gather in a pause. Linux's default buffer holds about four times as many.
const BATCH: usize = 64 << 10;
/// Timers can be this late, so no shorter pause is possible.
const LATE: Duration = Duration::from_millis(1);

/// Measures what a socket receives, and chooses the pause after the socket was found empty.
#[derive(Debug)]
pub(super) struct Inflow {
    /// Bytes a second in the last span.
    rate: f64,
    span_began: Instant,
    in_span: usize,
    /// Bytes since the socket was last empty.
    in_burst: usize,
}

impl Inflow {
    pub(super) const PAUSE_MAX: Duration = TICK.saturating_sub(LATE);

    pub(super) fn new(now: Instant) -> Self {
        Self { rate: 0.0, span_began: now, in_span: 0, in_burst: 0 }
    }

    pub(super) fn add(&mut self, bytes: usize) {
        self.in_span = self.in_span.saturating_add(bytes);
        self.in_burst = self.in_burst.saturating_add(bytes);
    }

    /// Returns how long the socket may stay unread. `None` if the next datagram must be read at once.
    pub(super) fn pause(&mut self, now: Instant) -> Option<Duration> {
        let span = now - self.span_began;
        if span >= SPAN {
            self.rate = self.in_span as f64 / span.as_secs_f64();
            (self.span_began, self.in_span) = (now, 0);
        }
        // A sender that sends in large bursts would overrun the buffer, whatever its mean rate is.
        if core::mem::take(&mut self.in_burst) > 2 * BATCH {
            self.rate = f64::INFINITY;
        }
        let gathers_in =
            (self.rate >= RATE_MIN).then(|| Duration::from_secs_f64(BATCH as f64 / self.rate))?;
        (gathers_in >= 2 * LATE).then(|| (gathers_in - LATE).min(Self::PAUSE_MAX))
    }
}

/// The runtime of tokio, with timers that fire only at the points of a grid.
#[derive(Debug)]
pub(super) struct GridRuntime {
    grid: Grid,
    tasks: Tasks,
}

impl GridRuntime {
    pub(super) fn new(tasks: Tasks) -> Self {
        Self { grid: Grid::new(), tasks }
    }
}

#[derive(Clone, Copy, Debug)]
struct Grid(std::time::Instant);

impl Grid {
    fn new() -> Self {
        Self(TokioRuntime.now())
    }

    /// Returns the first point that is not before `at`.
    fn point(self, at: std::time::Instant) -> std::time::Instant {
        let since = at.saturating_duration_since(self.0).as_nanos();
        at + Duration::from_nanos_u128(since.next_multiple_of(TICK.as_nanos()) - since)
    }
}

impl Runtime for GridRuntime {
    fn new_timer(&self, at: std::time::Instant) -> Pin<Box<dyn AsyncTimer>> {
        Box::pin(Timer { grid: self.grid, inner: TokioRuntime.new_timer(self.grid.point(at)) })
    }

    fn spawn(&self, future: Pin<Box<dyn Future<Output = ()> + Send>>) {
        self.tasks.spawn(future);
    }

    fn wrap_udp_socket(&self, socket: std::net::UdpSocket) -> io::Result<Box<dyn AsyncUdpSocket>> {
        TokioRuntime.wrap_udp_socket(socket)
    }

    fn now(&self) -> std::time::Instant {
        TokioRuntime.now()
    }
}

#[derive(Debug)]
struct Timer {
    grid: Grid,
    inner: Pin<Box<dyn AsyncTimer>>,
}

impl AsyncTimer for Timer {
    fn reset(mut self: Pin<&mut Self>, at: std::time::Instant) {
        let point = self.grid.point(at);
        self.inner.as_mut().reset(point);
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.inner.as_mut().poll(cx)
    }
}

#[cfg(test)]
mod tests {
    //! TP-63.

    use super::*;

    /// Returns the pause in milliseconds, after these bytes arrived at each interval for a second.
    fn pause_ms(bytes: usize, interval_ms: u64) -> Option<u128> {
        let start = Instant::now();
        let mut inflow = Inflow::new(start);
        let times = (1..=1000 / interval_ms).map(|count| start + Duration::from_millis(count * interval_ms));
        let last = times.fold(None, |_, now| {
            inflow.add(bytes);
            inflow.pause(now)
        });
        last.map(|pause| pause.as_millis())
    }

    #[test]
    fn only_a_steady_transfer_of_medium_speed_is_read_at_intervals() {
        assert_eq!(pause_ms(1_200, 10), None, "messages");
        assert_eq!(pause_ms(6_250, 1), Some(4), "50 Mbit/s");
        assert_eq!(pause_ms(25_000, 1), Some(1), "200 Mbit/s");
        assert_eq!(pause_ms(125_000, 1), None, "1 Gbit/s");
        assert_eq!(pause_ms(625_000, 100), None, "50 Mbit/s in bursts");
    }

    #[test]
    fn a_timer_is_never_early_and_less_than_a_tick_late() {
        let grid = Grid::new();
        let point_ms = |micros| (grid.point(grid.0 + Duration::from_micros(micros)) - grid.0).as_millis();
        assert_eq!([0, 1, 5_000, 5_001].map(point_ms), [0, 5, 5, 10]);
    }
}
