//! Compresses chunks for peers while the processor has time for it (NODE-67).

use std::time::{Duration, Instant};

use cs_proto::wire::Compressor;

/// How much unused time may be spent at once.
const BURST: Duration = Duration::from_millis(200);

/// Spends at most half of the driver's time on compression. If more would be needed, the processor
/// limits the transfer and not the network. The other chunks then go as they are.
#[derive(Debug, Default)]
pub(crate) struct Compression {
    compressor: Compressor,
    budget: Budget,
}

impl Compression {
    pub(crate) fn compress(&mut self, message: Vec<u8>) -> Vec<u8> {
        let began = Instant::now();
        if !self.budget.has_time(began) {
            return message;
        }
        let bytes = self.compressor.compress(message);
        self.budget.spend(began, began.elapsed());
        bytes
    }
}

/// The time until which the work so far is paid for.
#[derive(Debug, Default)]
struct Budget(Option<Instant>);

impl Budget {
    fn has_time(&self, now: Instant) -> bool {
        self.0.is_none_or(|paid_at| paid_at <= now + BURST)
    }

    fn spend(&mut self, now: Instant, took: Duration) {
        self.0 = Some(self.0.map_or(now, |paid_at| paid_at.max(now)) + 2 * took);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// NODE-67.
    #[test]
    fn a_slow_link_gets_all_chunks_compressed_and_a_fast_one_half_of_the_time() {
        let compressed = |interval_ms: u32| {
            let (mut budget, start, ms) = (Budget::default(), Instant::now(), Duration::from_millis(1));
            let times = (0..10_000).map(|chunk| start + chunk * interval_ms * ms);
            times.filter(|now| budget.has_time(*now).then(|| budget.spend(*now, ms)).is_some()).count()
        };
        assert_eq!([compressed(2), compressed(1)], [10_000, 5_100]);
    }
}
