//! When a router asks a second holder, and when it gives up.

use core::time::Duration;

use thiserror::Error;

/// The settings of a [`Router`](crate::Router).
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct RouterConfig {
    /// A request without an answer fails after this time. Above 0. Default 10 s.
    pub request_limit: Duration,
    /// A second holder is asked when a request takes longer than this quantile of the last thousand
    /// requests. Until 100 requests were answered, the second holder is asked after a tenth of
    /// `request_limit`. Above 0 and at most 1. Default 0.95.
    pub hedge_quantile: f64,
    /// A second holder is never asked earlier than this. Above 0. Default 1 ms.
    pub hedge_after_least: Duration,
    /// How many of 100 requests may be sent to a second holder, at most 100. 0 turns that off.
    /// Default 5.
    pub hedges_percent: u32,
    /// Maximum number of open requests, at least 1. Each takes 200 bytes. Default 65,536.
    pub requests_max: usize,
}

impl Default for RouterConfig {
    fn default() -> Self {
        Self {
            request_limit: Duration::from_secs(10),
            hedge_quantile: 0.95,
            hedge_after_least: Duration::from_millis(1),
            hedges_percent: 5,
            requests_max: 65_536,
        }
    }
}

impl RouterConfig {
    pub(crate) fn check(&self) -> Result<(), RouterConfigError> {
        if self.request_limit.is_zero() || self.hedge_after_least.is_zero() {
            return Err(RouterConfigError::Spans);
        }
        if self.hedge_quantile.is_nan() || self.hedge_quantile <= 0.0 || self.hedge_quantile > 1.0 {
            return Err(RouterConfigError::Quantile);
        }
        if self.hedges_percent > 100 || self.requests_max == 0 {
            return Err(RouterConfigError::Limits);
        }
        Ok(())
    }
}

/// Why a configuration cannot work.
#[derive(Clone, Copy, Debug, Eq, Error, PartialEq)]
#[non_exhaustive]
pub enum RouterConfigError {
    /// A time is 0.
    #[error("request_limit and hedge_after_least must be positive")]
    Spans,
    /// `hedge_quantile` is 0 or less, above 1, or not a number.
    #[error("hedge_quantile must be above 0 and at most 1")]
    Quantile,
    /// `hedges_percent` is above 100, or `requests_max` is 0.
    #[error("hedges_percent must be at most 100, requests_max at least 1")]
    Limits,
}
