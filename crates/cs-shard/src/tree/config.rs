//! How often a node reports, and how much it accepts from its children.

use core::time::Duration;

use thiserror::Error;

use crate::summary::Limits;

/// The highest level of the tree: the root.
pub(crate) const TOP_LEVEL: u8 = 3;

/// The settings of a node in the tree. All nodes of one network need the same limits and quotas.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct TreeConfig {
    /// A number that rises with each start of the node, such as the time of the start in
    /// milliseconds. Reports of earlier runs are then older.
    pub epoch: u64,
    /// Time between two reports, at least 1 s. A value needs one interval for each level on its way
    /// to the root. Default 10 s.
    pub report_interval: Duration,
    /// How long the last report of a silent child counts, at least two intervals. So one lost
    /// message does no harm. Default 35 s.
    pub child_lifetime: Duration,
    /// Maximum number of children, 1 to 1,024. Default 256.
    pub children_max: usize,
    /// How many nodes a child of level 0, 1 and 2 may report for. Default 1, 400 and 40,000: twice
    /// the expected number for hubs and regions.
    pub quotas: [u64; TOP_LEVEL as usize],
    /// The most that one node may add to each metric. Metrics without a limit are removed.
    pub limits: Limits,
}

impl Default for TreeConfig {
    fn default() -> Self {
        Self {
            epoch: 1,
            report_interval: Duration::from_secs(10),
            child_lifetime: Duration::from_secs(35),
            children_max: 256,
            quotas: [1, 400, 40_000],
            limits: Limits::default(),
        }
    }
}

impl TreeConfig {
    pub(crate) fn check(&self) -> Result<(), TreeConfigError> {
        if self.report_interval < Duration::from_secs(1) {
            return Err(TreeConfigError::Interval);
        }
        if self.child_lifetime < self.report_interval * 2 {
            return Err(TreeConfigError::Lifetime);
        }
        if !(1..=1024).contains(&self.children_max) {
            return Err(TreeConfigError::Children);
        }
        if self.quotas.contains(&0) {
            return Err(TreeConfigError::Quotas);
        }
        Ok(())
    }

    /// How many nodes a child of this level may report for.
    pub(crate) fn quota(&self, level: u8) -> u64 {
        self.quotas.get(usize::from(level)).copied().unwrap_or(0)
    }
}

/// Why a configuration cannot work.
#[derive(Clone, Copy, Debug, Eq, Error, PartialEq)]
#[non_exhaustive]
pub enum TreeConfigError {
    /// `report_interval` is below 1 s.
    #[error("report_interval must be at least 1 s")]
    Interval,
    /// `child_lifetime` is below two intervals.
    #[error("child_lifetime must be at least two report intervals")]
    Lifetime,
    /// `children_max` is not from 1 to 1,024.
    #[error("children_max must be 1 to 1024")]
    Children,
    /// A quota is 0.
    #[error("quotas must be at least 1")]
    Quotas,
}
