//! Measures the rate at which a path delivers data, as BBR does.

use core::time::Duration;
use std::collections::VecDeque;
use std::time::Instant;

/// Records for which an idle path keeps memory.
const IDLE_RECORDS: usize = 4;

/// Makes a [`Sample`] from each acknowledgement, in constant amortised time.
#[derive(Clone, Debug)]
pub(super) struct Delivery {
    /// One record for all packets of an instant, oldest first. Packet numbers would be ambiguous,
    /// because noq does not name their number space.
    records: VecDeque<Record>,
    progress: Progress,
    in_flight: u64,
    /// The sender counts as limited until more than this many bytes are delivered.
    limited_until: u64,
    /// The bytes that were delivered when this round trip began.
    round_began: u64,
    /// Bytes of the acknowledgement that is being read.
    acked: u64,
}

#[derive(Clone, Copy, Debug)]
struct Progress {
    delivered: u64,
    /// When the newest delivered packet was sent, and when it was acknowledged.
    sent_at: Instant,
    acked_at: Instant,
}

#[derive(Clone, Copy, Debug)]
struct Record {
    sent_at: Instant,
    before: Progress,
    is_limited: bool,
    was_idle: bool,
}

/// The measurements for the newest packet of an acknowledgement.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    pub(super) rtt: Duration,
    /// Bytes per second while the packet was in flight.
    pub(super) rate: f64,
    /// Bytes that were acknowledged since the last sample.
    pub(super) acked: u64,
    /// Bytes that are still in flight.
    pub(super) in_flight: u64,
    /// Whether the sender did not try to fill the path. The path may then be faster than `rate`.
    pub(super) is_limited: bool,
    /// Whether nothing else was in flight when the packet was sent.
    pub(super) was_idle: bool,
    pub(super) ends_round: bool,
}

impl Delivery {
    pub(super) fn new(now: Instant) -> Self {
        let progress = Progress { delivered: 0, sent_at: now, acked_at: now };
        Self { records: VecDeque::new(), progress, in_flight: 0, limited_until: 0, round_began: 0, acked: 0 }
    }

    pub(super) fn sent(&mut self, now: Instant, bytes: u64) {
        let was_idle = self.in_flight == 0;
        if was_idle {
            self.records.clear();
            self.records.shrink_to(IDLE_RECORDS);
            (self.progress.sent_at, self.progress.acked_at) = (now, now);
        }
        if self.records.back().is_none_or(|last| last.sent_at < now) {
            let is_limited = self.progress.delivered <= self.limited_until;
            self.records.push_back(Record { sent_at: now, before: self.progress, is_limited, was_idle });
        }
        self.in_flight += bytes;
    }

    pub(super) fn lost(&mut self, bytes: u64) {
        self.in_flight = self.in_flight.saturating_sub(bytes);
    }

    pub(super) fn acked(&mut self, now: Instant, sent_at: Instant, bytes: u64) {
        self.acked += bytes;
        self.progress.delivered += bytes;
        self.progress.sent_at = self.progress.sent_at.max(sent_at);
        self.progress.acked_at = now;
    }

    /// Ends an acknowledgement. `is_limited`: whether the sender now leaves room on the path.
    pub(super) fn sample(&mut self, in_flight: u64, is_limited: bool) -> Option<Sample> {
        let Progress { delivered, sent_at, acked_at } = self.progress;
        self.in_flight = in_flight;
        if is_limited {
            self.limited_until = delivered + in_flight;
        }
        while self.records.pop_front_if(|record| record.sent_at < sent_at).is_some() {}
        let record = self.records.front().filter(|_| self.acked > 0)?;
        let Record { before, is_limited, was_idle, .. } = *record;
        let ends_round = before.delivered >= self.round_began;
        if ends_round {
            self.round_began = delivered;
        }
        // Acknowledgements can arrive in bursts, but data cannot arrive faster than it was sent.
        let took = (acked_at - before.acked_at).max(sent_at - before.sent_at).max(Duration::from_micros(1));
        let rate = (delivered - before.delivered) as f64 / took.as_secs_f64();
        let acked = core::mem::take(&mut self.acked);
        Some(Sample { rtt: acked_at - sent_at, rate, acked, in_flight, is_limited, was_idle, ends_round })
    }
}
