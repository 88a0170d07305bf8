//! The errors: codes that do not exist, and calls whose shards do not fit the code.

use thiserror::Error;

use crate::MAX_SHARDS;

/// There is no code with these numbers.
#[derive(Clone, Copy, Debug, Eq, Error, PartialEq)]
#[non_exhaustive]
pub enum ConfigError {
    /// The code has no data shard.
    #[error("a code needs at least 1 data shard")]
    NoData,
    /// The code has no parity shard.
    #[error("a code needs at least 1 parity shard")]
    NoParity,
    /// There are more than [`MAX_SHARDS`](crate::MAX_SHARDS) shards, or more than 256 for an
    /// [`Lrc`](crate::Lrc).
    #[error("too many shards: data and parity are at most {MAX_SHARDS} together, and 256 in an Lrc")]
    TooManyShards,
    /// A local reconstruction code needs at least one group, and a data shard in each.
    #[error("an Lrc needs at least 1 group, and at most one for each data shard")]
    Groups,
    /// The length of a shard or stripe is 0 or too large, or it is odd with more than 256 shards.
    #[error("a shard needs at least 1 byte, and an even number of bytes in codes of more than 256 shards")]
    ShardLength,
}

/// Why a call was refused. No buffer was written, unless a variant says otherwise.
#[derive(Clone, Copy, Debug, Eq, Error, PartialEq)]
#[non_exhaustive]
pub enum Refused {
    /// The slice has a wrong number of shards.
    #[error("{given} shards given, {needed} needed")]
    ShardCount {
        /// The number of shards in the slice.
        given: usize,
        /// The required number of shards.
        needed: usize,
    },
    /// The shards of a stripe have different lengths.
    /// [`Code::shard_bytes`](crate::Code::shard_bytes) returns the length for an object.
    #[error(
        "shard {index} has another length than the rest of its stripe: use Code::shard_bytes for all of them"
    )]
    ShardLength {
        /// The position of the first different shard in the slice.
        index: usize,
    },
    /// With more than 256 shards, the length must be even, since an element has two bytes (ERA-8).
    #[error("shards have {len} bytes, and a code of more than 256 shards needs an even number: use {}", len + 1)]
    OddLength {
        /// The length of the shards.
        len: usize,
    },
    /// The code has no shard with this number.
    #[error("the code has no shard {index}: shards are numbered from 0")]
    NoSuchShard {
        /// The number that the caller gave. Shards count from 0.
        index: usize,
    },
    /// A shard is named twice, or both as available and as wanted.
    #[error("shard {index} is named twice")]
    Duplicate {
        /// The number of the shard.
        index: usize,
    },
    /// Fewer shards are available than the code has data shards, so nothing can be rebuilt.
    #[error("only {available} shards are available, and {needed} are needed")]
    TooFewShards {
        /// The number of different shards that are available.
        available: usize,
        /// The number of data shards of the code.
        needed: usize,
    },
    /// The available shards do not determine the wanted ones. There are more losses than the local
    /// reconstruction code can repair.
    #[error("the available shards are not enough to rebuild the wanted ones")]
    Unrecoverable,
    /// A rebuilt shard failed the caller's check, although all shards that it was made from passed.
    /// The buffers of the missing shards were written, and must not be used.
    #[error("rebuilt shard {index} does not pass its check")]
    Unsound {
        /// The number of the shard.
        index: usize,
    },
    /// The whole object was read, so there is no further stripe.
    #[error("the object is complete")]
    Complete,
}
