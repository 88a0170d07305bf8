//! Upper limits for the values in a summary of a given number of nodes (SHARD-15).

use std::collections::BTreeMap;

use thiserror::Error;

use super::{Metric, Summary};

/// The most that one node can add to each metric: the largest sum, or the largest number of items
/// or values. Metrics without a limit are removed from received summaries. So newer nodes may send
/// metrics that older ones do not know.
///
/// Limits bound the effect of false reports. A node that reports for n nodes can change each value
/// by at most n times the limit.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Limits {
    /// For [`Summary::sums`].
    pub sums: BTreeMap<Metric, u64>,
    /// For [`Summary::distinct`]: different items.
    pub distinct: BTreeMap<Metric, u64>,
    /// For [`Summary::quantiles`]: counted values.
    pub quantiles: BTreeMap<Metric, u64>,
    /// For [`Summary::counts`]: counted items, with repetitions.
    pub counts: BTreeMap<Metric, u64>,
    /// For [`Summary::top`]: counted items, with repetitions.
    pub top: BTreeMap<Metric, u64>,
}

/// Which limit a summary exceeds.
#[derive(Clone, Copy, Debug, Eq, Error, PartialEq)]
#[non_exhaustive]
pub enum Excess {
    /// It covers more nodes than the sender may report for, or none.
    #[error("the summary covers no node, or more nodes than its sender may report for")]
    Nodes,
    /// A sum is above its limit.
    #[error("a sum is above the limit for this number of nodes")]
    Sum,
    /// A distinct count exceeds its limit, or its registers are impossible for that many items.
    #[error("a distinct count is above the limit for this number of nodes, or impossible")]
    Distinct,
    /// A distribution has more values than its limit.
    #[error("a distribution has more values than the limit for this number of nodes")]
    Quantiles,
    /// A table of frequencies has counted more items than its limit.
    #[error("a table of frequencies has more items than the limit for this number of nodes")]
    Counts,
    /// A list of frequent items has counted more items than its limit.
    #[error("a list of frequent items has more items than the limit for this number of nodes")]
    Top,
}

impl Limits {
    /// Removes metrics without a limit, and checks the others. The sender may report for at most
    /// `nodes_max` nodes. The limits are multiplied by the number of nodes that the summary covers.
    ///
    /// # Errors
    /// [`Excess`] names the exceeded limit.
    pub fn check(&self, mut summary: Summary, nodes_max: u64) -> Result<Summary, Excess> {
        if summary.nodes == 0 || summary.nodes > nodes_max {
            return Err(Excess::Nodes);
        }
        let nodes = summary.nodes;
        keep(&mut summary.sums, &self.sums, nodes, |sum, most| *sum <= most).ok_or(Excess::Sum)?;
        keep(&mut summary.distinct, &self.distinct, nodes, |sketch, most| sketch.is_plausible(most))
            .ok_or(Excess::Distinct)?;
        keep(&mut summary.quantiles, &self.quantiles, nodes, |sketch, most| sketch.count() <= most)
            .ok_or(Excess::Quantiles)?;
        keep(&mut summary.counts, &self.counts, nodes, |sketch, most| sketch.total() <= most)
            .ok_or(Excess::Counts)?;
        keep(&mut summary.top, &self.top, nodes, |sketch, most| sketch.total() <= most).ok_or(Excess::Top)?;
        Ok(summary)
    }
}

/// Removes values without a limit. Returns `None` if another value exceeds its limit.
fn keep<T>(
    values: &mut BTreeMap<Metric, T>,
    limits: &BTreeMap<Metric, u64>,
    nodes: u64,
    is_within: impl Fn(&T, u64) -> bool,
) -> Option<()> {
    values.retain(|metric, _| limits.contains_key(metric));
    let within =
        |(metric, value)| limits.get(metric).is_some_and(|most| is_within(value, most.saturating_mul(nodes)));
    values.iter().all(within).then_some(())
}
