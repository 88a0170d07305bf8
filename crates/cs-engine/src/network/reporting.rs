//! The trees along which nodes add up numbers.

use std::time::Duration;

use cs_identity::NodeId;
use cs_shard::{Limits, Tree, TreeConfig};

pub(crate) const REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// How long the numbers of a silent device still count.
pub(crate) const LIFETIME: Duration = Duration::from_secs(150);

/// Returns a tree whose nodes report at an interval. `limits` bound the values that one node may
/// add.
pub(crate) fn tree_of(
    limits: Limits,
    report_interval: Duration,
    epoch: u64,
    me: NodeId,
    now: Duration,
    seed: [u8; 32],
) -> Tree {
    let config =
        TreeConfig { epoch, report_interval, child_lifetime: LIFETIME, limits, ..TreeConfig::default() };
    Tree::new(config, me, now, seed).expect("the configuration is constant and valid")
}
