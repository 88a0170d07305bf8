//! [`AnyCode`]: one type for copies, Reed-Solomon codes and local codes.

use crate::code::Code;
use crate::fault::{ConfigError, Refused};
use crate::lrc::Lrc;
use crate::repair::Repair;

/// A code that is chosen at run time: copies, a [`Code`] or an [`Lrc`].
///
/// ```
/// use cs_erasure::AnyCode;
///
/// let code = AnyCode::for_nodes(6); // 4 data shards and 2 parities
/// let data = [*b"any ", *b"four", *b" of ", *b"six."];
/// let mut parity = [[0; 4]; 2];
/// code.encode(&data, &mut parity)?;
///
/// // Shard 1 is lost. The plan names the shards to fetch.
/// let plan = code.repair(&[0, 2, 3, 4, 5], &[1])?;
/// assert_eq!(plan.sources(), [0, 2, 3, 4]);
/// let mut rebuilt = [[0; 4]];
/// plan.run(&[data[0], data[2], data[3], parity[0]], &mut rebuilt)?;
/// assert_eq!(&rebuilt[0], b"four");
/// # Ok::<(), cs_erasure::Refused>(())
/// ```
#[derive(Clone, Debug)]
pub struct AnyCode(Kind);

#[derive(Clone, Debug)]
enum Kind {
    Whole(Code),
    Local(Lrc),
}

impl AnyCode {
    /// A code of `data` shards, `locals` local parities and `globals` global ones. It is an [`Lrc`]
    /// if `locals` is above 0, and otherwise a [`Code`]. With 1 data shard and no local parity, all
    /// shards are copies.
    ///
    /// # Errors
    /// The same as [`Code::new`] or [`Lrc::new`].
    pub fn new(data: usize, locals: usize, globals: usize) -> Result<Self, ConfigError> {
        Ok(Self(match locals {
            0 => Kind::Whole(Code::new(data, globals)?),
            _ => Kind::Local(Lrc::new(data, locals, globals)?),
        }))
    }

    /// Proposes a code for this many nodes, which store one shard each.
    ///
    /// - Up to 2 nodes: 2 copies.
    /// - 3 to 5 nodes: 2 data shards and 1 parity shard.
    /// - 6 to 11 nodes: 4 data shards and 2 parity shards.
    /// - 12 or more nodes: the code of [`Lrc::for_nodes`].
    pub fn for_nodes(nodes: usize) -> Self {
        let code = match nodes {
            0..3 => Self::new(1, 0, 1),
            3..6 => Self::new(2, 0, 1),
            6..12 => Self::new(4, 0, 2),
            _ => Lrc::for_nodes(nodes).map(|code| Self(Kind::Local(code))).ok_or(ConfigError::Groups),
        };
        code.expect("these codes exist")
    }

    /// The number of data shards, which contain the data unchanged.
    pub fn data_shards(&self) -> usize {
        match &self.0 {
            Kind::Whole(code) => code.data_shards(),
            Kind::Local(code) => code.data_shards(),
        }
    }

    /// The number of parities over one group of data shards.
    pub fn local_shards(&self) -> usize {
        match &self.0 {
            Kind::Whole(_) => 0,
            Kind::Local(code) => code.local_shards(),
        }
    }

    /// The number of parities over all data shards.
    pub fn global_shards(&self) -> usize {
        match &self.0 {
            Kind::Whole(code) => code.parity_shards(),
            Kind::Local(code) => code.global_shards(),
        }
    }

    /// The number of all shards.
    pub fn total_shards(&self) -> usize {
        self.data_shards() + self.local_shards() + self.global_shards()
    }

    /// How many losses the code always survives. A local code often survives more.
    pub fn losses_survived(&self) -> usize {
        self.global_shards() + usize::from(self.local_shards() > 0)
    }

    /// Writes all parity shards: first the local ones, then the global ones.
    ///
    /// # Errors
    /// The same as [`Code::encode`].
    pub fn encode<D: AsRef<[u8]>, P: AsMut<[u8]>>(
        &self,
        data: &[D],
        parity: &mut [P],
    ) -> Result<(), Refused> {
        match &self.0 {
            Kind::Whole(code) => code.encode(data, parity),
            Kind::Local(code) => code.encode(data, parity),
        }
    }

    /// Makes a plan to rebuild the shards `wanted` from some of those `available`.
    ///
    /// # Errors
    /// [`Refused::TooFewShards`] or [`Refused::Unrecoverable`] if the available shards are not
    /// enough. Otherwise the same as [`Code::repair`].
    pub fn repair(&self, available: &[usize], wanted: &[usize]) -> Result<Repair, Refused> {
        match &self.0 {
            Kind::Whole(code) => code.repair(available, wanted),
            Kind::Local(code) => code.repair(available, wanted),
        }
    }
}
