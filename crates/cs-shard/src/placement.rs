//! [`Placement`]: which nodes hold each partition, for IDs of any type.

use core::fmt;

use crate::config::{Config, ConfigError};
use crate::member::{MemberId, Subnet, Weight, Zone};
use crate::table::{Located, Table};

/// A member of a [`Placement`], with an ID of any type. [`Member`](crate::Member) is the same for
/// nodes with public keys.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Site<Id> {
    /// The ID of the site, which must be unique.
    pub id: Id,
    /// Its capacity relative to other sites.
    pub weight: Weight,
    /// The place whose nodes can fail together: a data centre, a provider or a region.
    pub zone: Zone,
    /// The rack or network inside the zone whose nodes can fail together.
    pub subnet: Subnet,
}

/// Which sites hold each partition of the key space. It follows the same rules as
/// [`PartitionMap`](crate::PartitionMap), for IDs of any type, and has no encoding.
///
/// ```
/// use cs_shard::{Config, Placement, Site, Subnet, Weight, Zone, hash_key};
///
/// let site = |id: &str, zone| Site {
///     id: id.to_owned(),
///     weight: Weight::ONE,
///     zone: Zone(zone),
///     subnet: Subnet(0),
/// };
/// let mut sites =
///     [site("berlin-1", 1), site("berlin-2", 1), site("tokyo-1", 2), site("lima-1", 3)];
/// let before = Placement::new(Config { replicas: 2, ..Config::default() }, &sites)?;
/// assert_eq!(before.holders(&hash_key(b"todo.json")).len(), 2);
///
/// sites[2].weight = Weight::ZERO; // tokyo-1 is to be switched off
/// let after = before.next(&sites)?;
/// let (transfers, _) = before.transfers_to(&after);
/// assert!(transfers.iter().all(|transfer| transfer.to != "tokyo-1"));
/// # Ok::<(), cs_shard::ConfigError>(())
/// ```
#[derive(Clone, Eq, PartialEq)]
pub struct Placement<Id>(Table<Site<Id>>);

/// One replica that a site must copy.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Transfer<Id> {
    /// The number of the partition.
    pub partition: u32,
    /// The site that needs the replica.
    pub to: Id,
    /// The sites that have the partition: first those that keep it, then those that will delete it.
    /// Empty if every holder has left.
    pub sources: Vec<Id>,
}

impl<Id: MemberId> Placement<Id> {
    /// Makes the placement of epoch 1.
    ///
    /// # Errors
    /// [`ConfigError`] names the wrong setting, or what is wrong with the sites.
    pub fn new(config: Config, sites: &[Site<Id>]) -> Result<Self, ConfigError> {
        Table::new(config, sites).map(Self)
    }

    /// Makes the placement of the next epoch, for changed sites, weights, zones or subnets. With up
    /// to 128 sites, as few replicas as possible move. With more sites, a few additional replicas
    /// move.
    ///
    /// # Errors
    /// The same as for [`new`](Self::new).
    pub fn next(&self, sites: &[Site<Id>]) -> Result<Self, ConfigError> {
        self.0.next(sites).map(Self)
    }

    /// The number of this epoch.
    pub fn epoch(&self) -> u64 {
        self.0.epoch
    }

    /// All sites, ascending by ID.
    pub fn sites(&self) -> &[Site<Id>] {
        &self.0.members
    }

    /// The partition of a key. Keys must be uniform; [`hash_key`](crate::hash_key) makes such keys.
    pub fn partition_of(&self, key: &[u8; 32]) -> u32 {
        self.0.partition_of(key)
    }

    /// The sites that hold a partition, the primary first. Empty if there is no partition of this
    /// number.
    pub fn replicas(&self, partition: u32) -> impl ExactSizeIterator<Item = &Site<Id>> {
        self.0.replicas(partition)
    }

    /// The sites that hold a key, the primary first.
    pub fn holders(&self, key: &[u8; 32]) -> impl ExactSizeIterator<Item = &Site<Id>> {
        self.replicas(self.partition_of(key))
    }

    /// Returns the replicas to copy to get from this placement to `next`. The second list names the
    /// partitions that a site may delete afterwards. Transfers with the fewest sources come first.
    pub fn transfers_to(&self, next: &Self) -> (Vec<Transfer<Id>>, Vec<(u32, Id)>) {
        let (steps, releases) = self.0.steps_to(&next.0);
        let transfer = |step: crate::table::Step<Id>| Transfer {
            partition: step.partition,
            to: step.to,
            sources: step.sources,
        };
        (steps.into_iter().map(transfer).collect(), releases)
    }
}

impl<Id: MemberId> Located for Site<Id> {
    type Id = Id;

    fn id(&self) -> &Id {
        &self.id
    }

    fn weight(&self) -> Weight {
        self.weight
    }

    fn zone(&self) -> Zone {
        self.zone
    }

    fn subnet(&self) -> Subnet {
        self.subnet
    }
}

impl<Id> fmt::Debug for Placement<Id> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Placement")
            .field("epoch", &self.0.epoch)
            .field("config", &self.0.config)
            .field("sites", &self.0.members.len())
            .finish_non_exhaustive()
    }
}
