//! Congestion control. Rule TP-51.
//!
//! The BBR of noq 1.6 is not used, for these reasons:
//!
//! - An acknowledgement either clears or sets its mark for a sender without data, but never does
//!   both. So every second small message counts as a measurement of the path. Startup then ends at
//!   a few kB/s, and a later transfer begins at that rate.
//! - Even with a correct mark, it leaves a fifth of a link with 1 % random loss unused.
//! - It slows down ever further on a busy host ([`schedule`]).
//! - It visits all packets in flight for each acknowledgement.

mod bbr;
mod delivery;
mod model;
mod schedule;

use core::any::Any;
use core::sync::atomic::{AtomicU64, Ordering};
use core::time::Duration;
use std::sync::Arc;
use std::time::Instant;

use noq_proto::RttEstimator;
use noq_proto::congestion::{Controller, ControllerFactory, ControllerMetrics};

use bbr::{Bbr, INITIAL_WINDOW};
use delivery::Delivery;
use schedule::Schedule;

/// Below this round trip, packets are not paced.
const NEAR: Duration = Duration::from_millis(2);

/// Uses a variant of BBR, which measures the rate of a path and does not slow down after a single
/// loss. Radio links lose packets without being full.
/// For `noq_proto::TransportConfig::congestion_controller_factory`.
#[derive(Debug, Default)]
pub struct CongestionConfig(());

impl ControllerFactory for CongestionConfig {
    fn build(self: Arc<Self>, now: Instant, current_mtu: u16) -> Box<dyn Controller> {
        Box::new(Congestion {
            bbr: Bbr::new(now, current_mtu),
            delivery: Delivery::new(now),
            schedule: Schedule::new(now),
            is_near: false,
            answers: Answers::default(),
        })
    }
}

/// BBR without pacing on paths with a short round trip. Pacing there would send few packets at a
/// time, which doubles the CPU time.
#[derive(Clone, Debug)]
struct Congestion {
    bbr: Bbr,
    delivery: Delivery,
    schedule: Schedule,
    is_near: bool,
    answers: Answers,
}

/// Counts the packets of a path that the peer must acknowledge, and those that it did acknowledge
/// on any path. The counts of noq do not show this: it counts received packets by the path on which
/// they arrived.
#[derive(Clone, Debug, Default)]
pub(crate) struct Answers(Arc<Counts>);

#[derive(Debug, Default)]
struct Counts {
    awaited: AtomicU64,
    received: AtomicU64,
}

impl Answers {
    /// Finds the counters of a path. `congestion`: the controller that noq returns for it.
    pub(crate) fn on(congestion: Box<dyn Controller>) -> Option<Self> {
        congestion.into_any().downcast::<Congestion>().ok().map(|congestion| congestion.answers)
    }

    /// Returns the number of sent packets that the peer must acknowledge. Acknowledgements do not
    /// count.
    pub(crate) fn awaited(&self) -> u64 {
        self.0.awaited.load(Ordering::Relaxed)
    }

    /// Returns the number of packets that the peer acknowledged.
    pub(crate) fn received(&self) -> u64 {
        self.0.received.load(Ordering::Relaxed)
    }
}

impl Controller for Congestion {
    fn on_packet_sent(&mut self, now: Instant, bytes: u16, _number: u64) {
        self.answers.0.awaited.fetch_add(1, Ordering::Relaxed);
        self.delivery.sent(now, bytes.into());
        if !self.is_near {
            self.schedule.sent(now, Duration::from_secs_f64(f64::from(bytes) / self.bbr.pacing_rate()));
        }
    }

    fn on_cwnd_limited(&mut self) {
        self.schedule.pause();
    }

    fn on_ack(&mut self, now: Instant, sent: Instant, bytes: u64, _: u64, _: bool, rtt: &RttEstimator) {
        self.is_near = rtt.min() < NEAR;
        self.answers.0.received.fetch_add(1, Ordering::Relaxed);
        self.delivery.acked(now, sent, bytes);
    }

    fn on_end_acks(&mut self, now: Instant, in_flight: u64, app_limited: bool, _largest: Option<u64>) {
        if app_limited {
            self.schedule.pause();
        }
        self.schedule.advance(now);
        let is_limited = app_limited || self.bbr.model().is_probing_rtt();
        if let Some(sample) = self.delivery.sample(in_flight, is_limited) {
            self.bbr.update(now, &sample);
        }
    }

    fn on_congestion_event(
        &mut self,
        _now: Instant,
        _sent: Instant,
        is_persistent: bool,
        is_ecn: bool,
        _lost: u64,
        _largest: u64,
    ) {
        if is_ecn {
            self.bbr.marked();
        }
        if is_persistent {
            self.bbr.collapse();
        }
    }

    fn on_packet_lost(&mut self, bytes: u16, _number: u64, _now: Instant) {
        self.delivery.lost(bytes.into());
        self.bbr.lost(bytes.into());
    }

    fn on_mtu_update(&mut self, mtu: u16) {
        self.bbr.set_mtu(mtu);
    }

    fn window(&self) -> u64 {
        self.bbr.window()
    }

    fn metrics(&self) -> ControllerMetrics {
        let mut metrics = ControllerMetrics::default();
        metrics.congestion_window = self.window();
        metrics.pacing_rate = (!self.is_near).then(|| (self.bbr.pacing_rate() * self.schedule.gain()) as u64);
        metrics.bandwidth_estimate = Some((8.0 * self.bbr.model().rate()) as u64).filter(|bits| *bits > 0);
        metrics
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(self.clone())
    }

    fn initial_window(&self) -> u64 {
        INITIAL_WINDOW
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}
