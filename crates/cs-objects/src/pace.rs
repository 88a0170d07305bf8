//! A rate limit that several transfers share.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// A rate limit for transfers to or from buckets. Clones share it. By default, the rate is unlimited.
#[derive(Clone, Debug, Default)]
pub struct Pace(Arc<Mutex<Option<Limit>>>);

#[derive(Debug)]
struct Limit {
    rate: u64,
    busy_until: Instant,
}

impl Pace {
    /// Sets the bytes a second, also for running transfers. `None` and 0 mean no limit.
    pub fn set(&self, rate: Option<u64>) {
        let mut limit = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let busy_until = limit.as_ref().map_or_else(Instant::now, |it| it.busy_until);
        *limit = rate.filter(|rate| *rate > 0).map(|rate| Limit { rate, busy_until });
    }

    /// Counts bytes, and returns when the next ones may follow. `None` without a limit.
    pub(crate) fn take(&self, bytes: usize) -> Option<Instant> {
        /// Timers fire late. A transfer may make up for this much of that.
        const SLACK: Duration = Duration::from_millis(20);
        let mut limit = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Limit { rate, busy_until } = limit.as_mut()?;
        *busy_until += busy_until.elapsed().saturating_sub(SLACK);
        *busy_until += Duration::from_secs_f64(bytes as f64 / *rate as f64);
        Some(*busy_until)
    }
}
