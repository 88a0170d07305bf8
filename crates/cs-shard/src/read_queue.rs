//! Refuses reads that would wait long, if another holder can serve them.

use std::time::Duration;

use crate::{Admission, AdmissionConfig};

/// A chunk that would wait longer than this is refused, if the peer can ask other devices. This is
/// half of the time after which the peer treats this device as silent.
const WAIT_LIMIT: Duration = Duration::from_secs(5);

/// The reads that a folder or a vault does for peers, one after the other (NODE-35).
#[derive(Debug)]
pub struct ReadQueue {
    admission: Admission,
    /// When the present read began.
    since: Duration,
}

impl Default for ReadQueue {
    fn default() -> Self {
        // `Admission` has no limits here, since a chunk that no other device has must always be
        // read.
        let config = AdmissionConfig { concurrency: 1, wait_limit: Duration::MAX, queue_max: u32::MAX };
        Self { admission: Admission::new(config), since: Duration::ZERO }
    }
}

impl ReadQueue {
    /// Takes a request for a chunk. Returns false if it is refused.
    pub fn admit(&mut self, now: Duration, has_others: bool) -> bool {
        if has_others && self.admission.expected_wait() > WAIT_LIMIT {
            return false;
        }
        if self.admission.inside() == 0 {
            self.since = now;
        }
        self.admission.admit().is_ok()
    }

    /// Notes that this many reads are done.
    pub fn finish(&mut self, now: Duration, reads: u32) {
        (0..reads).for_each(|_| self.admission.finish(now.saturating_sub(self.since) / reads));
        self.since = now;
    }

    /// Notes that this many chunks are not needed any more.
    pub fn forget(&mut self, chunks: usize) {
        (0..chunks).for_each(|_| self.admission.cancel());
    }
}

#[cfg(test)]
mod tests {
    //! NODE-35.

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn a_slow_device_refuses_only_chunks_that_others_have() {
        let mut queue = ReadQueue::default();
        assert!(queue.admit(SECOND, true));
        queue.finish(2 * SECOND, 1);
        // Each chunk takes a second, so the seventh would wait for six.
        (0..6).for_each(|_| assert!(queue.admit(3 * SECOND, true)));
        assert!(!queue.admit(3 * SECOND, true));
        assert!(queue.admit(3 * SECOND, false), "nobody else has it");
        queue.finish(4 * SECOND, 1);
        assert!(!queue.admit(4 * SECOND, true));
        queue.forget(2);
        assert!(queue.admit(4 * SECOND, true), "a peer that has gone needs nothing");
    }
}
