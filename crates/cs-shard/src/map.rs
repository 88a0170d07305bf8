//! [`PartitionMap`]: which nodes hold each partition, for nodes that are named by public keys.

use core::fmt;

use cs_identity::NodeId;

use crate::config::{Config, ConfigError};
use crate::member::Member;
use crate::table::Table;

/// Which nodes hold each partition of the key space, in one epoch.
///
/// [`next`](Self::next) makes a map from the map before and the members of the next epoch. Every
/// machine gets the same result. [`wire`](crate::wire) encodes a map, and a [`Plan`](crate::Plan)
/// compares two. [`Placement`](crate::Placement) does the same for members that have no public
/// keys.
///
/// Memory: 2 bytes for each replica, and 56 bytes for each member. A table of 16,384 partitions
/// with 3 replicas has 96 KiB.
///
/// ```
/// use cs_identity::SecretKey;
/// use cs_shard::{Config, Member, PartitionMap, Plan, Subnet, Weight, Zone, hash_key};
///
/// let member = |n: u8| Member {
///     id: SecretKey::from_bytes([n; 32]).node_id(),
///     weight: Weight::ONE,
///     zone: Zone(u64::from(n) % 4),
///     subnet: Subnet::of([192, 0, 2, n].into()),
/// };
/// let mut members: Vec<Member> = (1..=12).map(member).collect();
/// let map = PartitionMap::new(Config::default(), &members)?;
/// assert_eq!(map.holders(&hash_key(b"notes/todo.json")).len(), 3);
///
/// members.push(member(13));
/// let next = map.next(&members)?;
/// let plan = Plan::between(&map, &next, |_partition| 64 << 20);
/// assert!(plan.bytes() < 4096 * 3 * (64 << 20) / 13, "at most the share of the new member moves");
/// # Ok::<(), cs_shard::ConfigError>(())
/// ```
#[derive(Clone, Eq, PartialEq)]
pub struct PartitionMap {
    pub(crate) table: Table<Member>,
}

/// The load of one member.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Load {
    /// The public key of the member.
    pub id: NodeId,
    /// Replicas that it holds.
    pub partitions: u32,
    /// Its fair share of all replicas: by weight, within the limits of its zone and subnet
    /// (SHARD-5).
    pub fair: f64,
}

impl PartitionMap {
    /// Makes the map of epoch 1. Cost: the same as for [`next`](Self::next).
    ///
    /// # Errors
    /// [`ConfigError`] names the wrong setting, or what is wrong with the members.
    pub fn new(config: Config, members: &[Member]) -> Result<Self, ConfigError> {
        Table::new(config, members).map(|table| Self { table })
    }

    /// Makes the map of the next epoch, for changed members, weights, zones or subnets. With up to
    /// 128 members, as few replicas as possible move. With more members, a few additional replicas
    /// move (SHARD-6). A member of [`Weight::ZERO`](crate::Weight::ZERO) loses all its partitions,
    /// and serves as a source for their new holders.
    ///
    /// Cost: less than a second for 16,384 partitions with 3 replicas on 10,000 nodes.
    ///
    /// # Errors
    /// The same as for [`new`](Self::new).
    pub fn next(&self, members: &[Member]) -> Result<Self, ConfigError> {
        self.table.next(members).map(|table| Self { table })
    }

    /// The number of this epoch: 1 for the first map, and one more for each next map.
    pub fn epoch(&self) -> u64 {
        self.table.epoch
    }

    /// The settings of the map.
    pub fn config(&self) -> &Config {
        &self.table.config
    }

    /// All members, ascending by ID.
    pub fn members(&self) -> &[Member] {
        &self.table.members
    }

    /// The partition of a key: its highest bits (SHARD-1). Keys must be uniform;
    /// [`hash_key`](crate::hash_key) makes such keys.
    pub fn partition_of(&self, key: &[u8; 32]) -> u32 {
        self.table.partition_of(key)
    }

    /// The members that hold a partition, in the same order on every machine. So the first one can
    /// serve as the primary. Empty if there is no partition of this number. Cost: one table lookup.
    pub fn replicas(&self, partition: u32) -> impl ExactSizeIterator<Item = &Member> {
        self.table.replicas(partition)
    }

    /// The members that hold a key, as indices into [`members`](Self::members), the primary first.
    /// This is the cheapest lookup.
    pub fn slots(&self, key: &[u8; 32]) -> &[u16] {
        self.table.slots(key)
    }

    /// Memory of the table of partitions: 2 bytes for each replica.
    pub fn table_bytes(&self) -> usize {
        self.table.slots.capacity() * size_of::<u16>()
    }

    /// Memory of the table and of the members: 2 bytes for each replica and 56 for each member.
    pub fn heap_bytes(&self) -> usize {
        self.table_bytes() + self.table.members.capacity() * size_of::<Member>()
    }

    /// The members that hold a key, the primary first.
    pub fn holders(&self, key: &[u8; 32]) -> impl ExactSizeIterator<Item = &Member> {
        self.replicas(self.partition_of(key))
    }

    /// The load and the fair share of each member, ascending by ID.
    pub fn loads(&self) -> Vec<Load> {
        self.table
            .loads()
            .map(|(member, partitions, fair)| Load { id: member.id, partitions, fair })
            .collect()
    }
}

impl fmt::Debug for PartitionMap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PartitionMap")
            .field("epoch", &self.table.epoch)
            .field("config", &self.table.config)
            .field("members", &self.table.members.len())
            .finish_non_exhaustive()
    }
}
