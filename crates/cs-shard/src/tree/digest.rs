//! The digest that the root publishes: numbers with their coverage, age and error (SHARD-18).

use core::time::Duration;
use std::collections::BTreeMap;

use cs_identity::NodeId;

use crate::summary::{Metric, Summary};

/// Maximum number of frequent items in a digest, for each metric.
pub(crate) const FREQUENT_MAX: usize = 10;

/// How many nodes and children a summary covers.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Coverage {
    /// The number of nodes that it covers.
    pub nodes: u64,
    /// The number of children that it covers.
    pub children: u32,
    /// The number of children that are missing because they are silent.
    pub silent: u32,
}

/// The merged summary of a node and all nodes below it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Aggregate<'a> {
    /// The values of all covered nodes together.
    pub summary: &'a Summary,
    /// How many nodes it covers, and how many children are missing.
    pub coverage: Coverage,
    /// The age of its oldest part, without the time that messages spent in transit.
    pub age: Duration,
}

/// The totals that the root publishes: each value of a [`Summary`] in a few bytes.
///
/// Sums are exact. Distinct counts have a standard error of 1.6 %
/// ([`HyperLogLog::STANDARD_ERROR`](crate::HyperLogLog::STANDARD_ERROR)). Quantiles are within 1 %,
/// and each list of frequent items states its error. The digest covers `nodes` nodes, and its
/// oldest part is `age_ms` old.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Digest {
    /// The node that made the digest.
    pub root: NodeId,
    /// The epoch of the root, which rises with each start of that node.
    pub epoch: u64,
    /// Rises with each digest of the root.
    pub version: u64,
    /// The age of its oldest part, in milliseconds.
    pub age_ms: u64,
    /// The number of nodes that it covers.
    pub nodes: u64,
    /// The number of silent children of the root. They and the nodes below them are not counted.
    pub silent: u32,
    /// Exact sums.
    pub sums: BTreeMap<Metric, u64>,
    /// Estimated numbers of different items.
    pub distinct: BTreeMap<Metric, u64>,
    /// Distributions of values.
    pub quantiles: BTreeMap<Metric, Spread>,
    /// The items that occur most often.
    pub frequent: BTreeMap<Metric, Frequent>,
}

/// A distribution in five rounded numbers.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct Spread {
    /// The number of counted values.
    pub count: u64,
    /// The median.
    pub p50: u64,
    /// The 90th percentile.
    pub p90: u64,
    /// The 99th percentile.
    pub p99: u64,
    /// The largest value.
    pub max: u64,
}

/// The most frequent items of a metric.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Frequent {
    /// The exact number of all counted items.
    pub total: u64,
    /// Each count in `items` is too low by at most this.
    pub error: u64,
    /// At most ten items with their counts, the most frequent first. Equally frequent items are
    /// ascending.
    pub items: Vec<(Vec<u8>, u64)>,
}

impl Digest {
    pub(crate) fn of(aggregate: &Aggregate<'_>, root: NodeId, epoch: u64, version: u64) -> Self {
        let summary = aggregate.summary;
        let spread = |sketch: &crate::Quantiles| {
            let at = |q| sketch.quantile(q).unwrap_or(0.0).round() as u64;
            Spread { count: sketch.count(), p50: at(0.5), p90: at(0.9), p99: at(0.99), max: at(1.0) }
        };
        let frequent = |top: &crate::Top| {
            let items = top.items().into_iter().take(FREQUENT_MAX);
            let items = items.map(|(item, count)| (item.to_vec(), count)).collect();
            Frequent { total: top.total(), error: top.error(), items }
        };
        let estimates =
            summary.distinct.iter().map(|(metric, sketch)| (*metric, sketch.estimate().round() as u64));
        Self {
            root,
            epoch,
            version,
            age_ms: aggregate.age.as_millis() as u64,
            nodes: aggregate.coverage.nodes,
            silent: aggregate.coverage.silent,
            sums: summary.sums.clone(),
            distinct: estimates.collect(),
            quantiles: summary.quantiles.iter().map(|(metric, sketch)| (*metric, spread(sketch))).collect(),
            frequent: summary.top.iter().map(|(metric, top)| (*metric, frequent(top))).collect(),
        }
    }

    pub(crate) fn aged(&self, by: Duration) -> Self {
        Self { age_ms: self.age_ms.saturating_add(by.as_millis() as u64), ..self.clone() }
    }
}
