//! Congestion control. Rule TP-51.

use core::any::Any;
use core::sync::atomic::{AtomicU64, Ordering};
use core::time::Duration;
use std::sync::Arc;
use std::time::Instant;

use noq_proto::RttEstimator;
use noq_proto::congestion::{Bbr3Config, Controller, ControllerFactory, ControllerMetrics};

/// Below this round trip, packets are not paced.
const NEAR: Duration = Duration::from_millis(2);

/// Uses BBR (draft-ietf-ccwg-bbr), which does not slow down after a single loss. Radio links lose
/// packets without being full. At 50 ms and 1 % loss, BBR reaches fifty times the rate of CUBIC.
/// For `noq_proto::TransportConfig::congestion_controller_factory`.
#[derive(Debug, Default)]
pub struct CongestionConfig(Arc<Bbr3Config>);

impl ControllerFactory for CongestionConfig {
    fn build(self: Arc<Self>, now: Instant, current_mtu: u16) -> Box<dyn Controller> {
        let bbr = self.0.clone().build(now, current_mtu);
        Box::new(Congestion { bbr, is_near: false, answers: Answers::default() })
    }
}

/// BBR without pacing on paths with a short round trip. Pacing there would send few packets at a
/// time, which doubles the CPU time.
#[derive(Debug)]
struct Congestion {
    bbr: Box<dyn Controller>,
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
    fn on_sent(&mut self, now: Instant, bytes: u64, largest: u64) {
        self.bbr.on_sent(now, bytes, largest);
    }

    fn on_packet_sent(&mut self, now: Instant, bytes: u16, number: u64) {
        self.answers.0.awaited.fetch_add(1, Ordering::Relaxed);
        self.bbr.on_packet_sent(now, bytes, number);
    }

    fn on_cwnd_limited(&mut self) {
        self.bbr.on_cwnd_limited();
    }

    fn on_ack(
        &mut self,
        now: Instant,
        sent: Instant,
        bytes: u64,
        number: u64,
        app_limited: bool,
        rtt: &RttEstimator,
    ) {
        self.is_near = rtt.min() < NEAR;
        self.answers.0.received.fetch_add(1, Ordering::Relaxed);
        self.bbr.on_ack(now, sent, bytes, number, app_limited, rtt);
    }

    fn on_end_acks(&mut self, now: Instant, in_flight: u64, app_limited: bool, largest: Option<u64>) {
        self.bbr.on_end_acks(now, in_flight, app_limited, largest);
    }

    fn on_congestion_event(
        &mut self,
        now: Instant,
        sent: Instant,
        is_persistent: bool,
        is_ecn: bool,
        lost: u64,
        largest: u64,
    ) {
        self.bbr.on_congestion_event(now, sent, is_persistent, is_ecn, lost, largest);
    }

    fn on_packet_lost(&mut self, bytes: u16, number: u64, now: Instant) {
        self.bbr.on_packet_lost(bytes, number, now);
    }

    fn on_spurious_congestion_event(&mut self) {
        self.bbr.on_spurious_congestion_event();
    }

    fn on_mtu_update(&mut self, mtu: u16) {
        self.bbr.on_mtu_update(mtu);
    }

    fn on_ack_frequency_update(&mut self, threshold: u64, delay: Duration) {
        self.bbr.on_ack_frequency_update(threshold, delay);
    }

    fn window(&self) -> u64 {
        self.bbr.window()
    }

    fn metrics(&self) -> ControllerMetrics {
        let mut metrics = self.bbr.metrics();
        if self.is_near {
            metrics.pacing_rate = None;
            metrics.send_quantum = None;
        }
        metrics
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        let (bbr, answers) = (self.bbr.clone_box(), self.answers.clone());
        Box::new(Self { bbr, is_near: self.is_near, answers })
    }

    fn initial_window(&self) -> u64 {
        self.bbr.initial_window()
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}
