//! Compares two maps, and lists what must be copied and what may then be deleted (SHARD-7).

use std::collections::BTreeMap;

use cs_identity::NodeId;

use crate::map::PartitionMap;
use crate::table::Step;

/// The replicas to copy to get from one map to another (SHARD-7).
///
/// A partition without any source is lost, unless it can be rebuilt or one of its holders returns.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Plan {
    /// The replicas to copy. Those with the fewest sources come first, then the order is by
    /// partition and receiving node.
    pub moves: Vec<Move>,
    /// Partitions, and the nodes that may delete them once all moves of that partition are done.
    /// Ascending.
    pub releases: Vec<(u32, NodeId)>,
}

/// One replica that a node must copy.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Move {
    /// The number of the partition.
    pub partition: u32,
    /// The node that needs the replica.
    pub to: NodeId,
    /// The members that have the partition: first those that keep it, then those that will delete
    /// it. Empty if every holder has left.
    pub sources: Vec<NodeId>,
    /// The size of the partition.
    pub bytes: u64,
}

impl Plan {
    /// Compares two maps. `bytes` returns the size of a partition. If the maps have different
    /// numbers of partitions, the plan covers only those that both have.
    pub fn between(old: &PartitionMap, new: &PartitionMap, bytes: impl Fn(u32) -> u64) -> Self {
        let (steps, releases) = old.table.steps_to(&new.table);
        let to_move = |step: Step<NodeId>| Move {
            partition: step.partition,
            to: step.to,
            sources: step.sources,
            bytes: bytes(step.partition),
        };
        Self { moves: steps.into_iter().map(to_move).collect(), releases }
    }

    /// The size of all moves together.
    pub fn bytes(&self) -> u64 {
        self.moves.iter().map(|step| step.bytes).sum()
    }

    /// How many bytes each node receives.
    pub fn bytes_to(&self) -> BTreeMap<NodeId, u64> {
        let mut received = BTreeMap::new();
        for step in &self.moves {
            *received.entry(step.to).or_default() += step.bytes;
        }
        received
    }
}
