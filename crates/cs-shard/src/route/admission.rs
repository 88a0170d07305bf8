//! Decides which requests a server accepts (SHARD-29).

use core::time::Duration;

use thiserror::Error;

/// How many requests a server accepts.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct AdmissionConfig {
    /// Requests that the server works on at the same time, at least 1. Default 4.
    pub concurrency: u32,
    /// Longest expected wait with which a request is still accepted. After a longer wait, the
    /// caller has probably given up or asked another server. Default 100 ms.
    pub wait_limit: Duration,
    /// Maximum number of accepted requests, including those that wait. It limits the memory.
    /// Default 1,024.
    pub queue_max: u32,
}

impl Default for AdmissionConfig {
    fn default() -> Self {
        Self { concurrency: 4, wait_limit: Duration::from_millis(100), queue_max: 1024 }
    }
}

/// Refuses requests that would wait too long (SHARD-29). So an overloaded server answers some
/// requests in time, instead of all of them too late.
///
/// The expected wait of a request is (open requests + 1 - concurrency) * mean service time /
/// concurrency, by Little's law. The mean covers about the last twenty requests.
#[derive(Clone, Copy, Debug)]
pub struct Admission {
    config: AdmissionConfig,
    inside: u32,
    service: Duration,
}

/// The server refuses the request, because too many requests wait already.
#[derive(Clone, Copy, Debug, Eq, Error, PartialEq)]
#[error("overloaded: the expected wait is {wait:?}")]
pub struct Overloaded {
    /// How long the request would have waited.
    pub wait: Duration,
}

impl Admission {
    /// Makes an idle server. A concurrency of 0 counts as 1.
    #[must_use]
    pub fn new(config: AdmissionConfig) -> Self {
        let config = AdmissionConfig { concurrency: config.concurrency.max(1), ..config };
        Self { config, inside: 0, service: Duration::ZERO }
    }

    /// Accepts or refuses a request. Call [`finish`](Self::finish) or [`cancel`](Self::cancel) for
    /// each accepted one.
    ///
    /// # Errors
    /// [`Overloaded`] if the request would wait too long, or if `queue_max` requests are open.
    pub fn admit(&mut self) -> Result<(), Overloaded> {
        let wait = self.expected_wait();
        if wait > self.config.wait_limit || self.inside >= self.config.queue_max {
            return Err(Overloaded { wait });
        }
        self.inside += 1;
        Ok(())
    }

    /// An accepted request is done. `service` is the time that the work took, without waiting.
    pub fn finish(&mut self, service: Duration) {
        self.inside = self.inside.saturating_sub(1);
        self.service = if self.service.is_zero() { service } else { self.service * 19 / 20 + service / 20 };
    }

    /// The caller no longer needs an accepted request.
    pub fn cancel(&mut self) {
        self.inside = self.inside.saturating_sub(1);
    }

    /// How long the next request would wait.
    #[must_use]
    pub fn expected_wait(&self) -> Duration {
        let before = (self.inside + 1).saturating_sub(self.config.concurrency);
        self.service.saturating_mul(before) / self.config.concurrency
    }

    /// The number of accepted requests that are not done.
    #[must_use]
    pub fn inside(&self) -> u32 {
        self.inside
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// SHARD-29.
    #[test]
    fn requests_that_would_wait_too_long_are_refused_until_others_are_done() {
        let mut server = Admission::new(AdmissionConfig { concurrency: 2, ..AdmissionConfig::default() });
        server.admit().expect("it is idle");
        server.finish(Duration::from_millis(40));
        // Two requests are worked on. Each of the other five adds 20 ms of waiting.
        for _ in 0..7 {
            server.admit().expect("it waits for 100 ms at most");
        }
        assert_eq!(server.admit(), Err(Overloaded { wait: Duration::from_millis(120) }));
        server.cancel();
        assert_eq!(server.admit(), Ok(()));
        assert_eq!(server.inside(), 7);
    }
}
