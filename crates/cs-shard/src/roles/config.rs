//! The limits and intervals by which a node becomes a hub or a leaf.

use core::time::Duration;

use thiserror::Error;

use super::Role;
use crate::member::Zone;

/// How a node takes and leaves the role of a hub (SHARD-20 to SHARD-24). With the defaults, a hub
/// has 50 to 200 leaves.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct RolesConfig {
    /// The zone of this node. Leaves choose hubs in distinct zones.
    pub zone: Zone,
    /// The role at the start. Default leaf.
    pub initial: Role,
    /// Whether the node always keeps its initial role. Use it for dedicated servers. Default no.
    pub is_pinned: bool,
    /// Time between two probes of each hub by a leaf that has all its hubs, at least 1 s. A leaf
    /// whose hubs all fail notices that within this time. Default 30 s.
    pub probe_interval: Duration,
    /// Longest wait for an answer to a probe, at most a tenth of the interval. Default 1.5 s.
    pub probe_limit: Duration,
    /// Time between two probes of hubs that a leaf is not attached to. Default 2 min.
    pub explore_interval: Duration,
    /// Number of hubs that a leaf is attached to: 2 or 3. Default 3.
    pub attachments: usize,
    /// A hub with more leaves than this invites one of them to become a hub. Default 150.
    pub split_at: usize,
    /// A hub with this many leaves accepts only further leaves that have fewer than two other hubs.
    /// Default 200.
    pub capacity: usize,
    /// A hub with this many leaves accepts no more. Default 400.
    pub emergency_capacity: usize,
    /// A hub with fewer leaves than this may give up its role. Default 60.
    pub merge_at: usize,
    /// The score, 0 to 1,000, around which roles change. A leaf needs the threshold plus the margin
    /// to become a hub. Default 500.
    pub threshold: u16,
    /// A hub below the threshold minus the margin gives up its role. Default 50.
    pub margin: u16,
    /// How long the score of a leaf must be high enough before it can become a hub. A hub with too
    /// few leaves waits for the same time before it becomes a leaf. Default 20 min.
    pub promote_after: Duration,
    /// How long the score of a hub must be too low before it becomes a leaf. Default 5 min.
    pub demote_after: Duration,
    /// Time between two invitations by a hub, so that the first can take effect. Default 4 min.
    pub settle_interval: Duration,
    /// Hubs within this round trip can form a region. Default 25 ms.
    pub region_radius: Duration,
}

impl Default for RolesConfig {
    fn default() -> Self {
        Self {
            zone: Zone(0),
            initial: Role::Leaf,
            is_pinned: false,
            probe_interval: Duration::from_secs(30),
            probe_limit: Duration::from_millis(1500),
            explore_interval: Duration::from_secs(120),
            attachments: 3,
            split_at: 150,
            capacity: 200,
            emergency_capacity: 400,
            merge_at: 60,
            threshold: 500,
            margin: 50,
            promote_after: Duration::from_secs(20 * 60),
            demote_after: Duration::from_secs(5 * 60),
            settle_interval: Duration::from_secs(4 * 60),
            region_radius: Duration::from_millis(25),
        }
    }
}

impl RolesConfig {
    pub(crate) fn check(&self) -> Result<(), RolesConfigError> {
        let second = Duration::from_secs(1);
        if self.probe_interval < second || self.explore_interval < second || self.settle_interval < second {
            return Err(RolesConfigError::Intervals);
        }
        if self.probe_limit < Duration::from_millis(100) || self.probe_limit > self.probe_interval / 10 {
            return Err(RolesConfigError::ProbeLimit);
        }
        if !(2..=3).contains(&self.attachments) {
            return Err(RolesConfigError::Attachments);
        }
        let steps = [0, self.merge_at, self.split_at, self.capacity, self.emergency_capacity, 4096];
        if !steps.is_sorted() || self.merge_at * 2 > self.split_at {
            return Err(RolesConfigError::Capacities);
        }
        if self.margin > self.threshold || self.threshold.saturating_add(self.margin) > 1000 {
            return Err(RolesConfigError::Threshold);
        }
        Ok(())
    }
}

/// Why a configuration cannot work.
#[derive(Clone, Copy, Debug, Eq, Error, PartialEq)]
#[non_exhaustive]
pub enum RolesConfigError {
    /// An interval is below 1 s.
    #[error("intervals must be at least one second")]
    Intervals,
    /// `probe_limit` is below 100 ms or above a tenth of `probe_interval`.
    #[error("probe_limit must be at least 100 ms, and at most a tenth of probe_interval")]
    ProbeLimit,
    /// `attachments` is not 2 or 3.
    #[error("attachments must be 2 or 3")]
    Attachments,
    /// `merge_at`, `split_at`, `capacity` and `emergency_capacity` are not ascending, or one is
    /// above 4,096. Or `merge_at` is more than half of `split_at`, so hubs that split would soon
    /// merge again.
    #[error("2 * merge_at <= split_at <= capacity <= emergency_capacity <= 4096 must hold")]
    Capacities,
    /// The threshold minus the margin is below 0, or their sum is above 1,000. No score could then
    /// cross that limit.
    #[error("threshold must be at least margin, and at most 1000 - margin")]
    Threshold,
}
