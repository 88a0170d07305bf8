//! The settings of a map, and the reasons why a map cannot be made.

use thiserror::Error;

use crate::wire::MAX_MEMBERS;

/// The settings of a map, the same in all its epochs (SHARD-4).
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Config {
    /// Partitions of the key space: a power of two from 16 to 65,536. Loads are balanced well if
    /// each node holds 20 partitions or more. Each replica of a partition costs 2 bytes. Default
    /// 4,096.
    pub partitions: u32,
    /// Nodes that hold each partition, 1 to 16. Default 3.
    pub replicas: u8,
    /// How far a node's load may differ from its fair share before data moves, in percent, 1 to 50.
    /// A lower value balances better and moves more data. Default 5.
    pub slack_percent: u8,
    /// The number of positions on the hash ring for a node of weight 1, 1 to 1,024. Default 64.
    pub tokens: u16,
}

impl Default for Config {
    fn default() -> Self {
        Self { partitions: 4096, replicas: 3, slack_percent: 5, tokens: 64 }
    }
}

impl Config {
    pub(crate) fn check(&self) -> Result<(), ConfigError> {
        if !self.partitions.is_power_of_two() || !(16..=65_536).contains(&self.partitions) {
            return Err(ConfigError::Partitions);
        }
        if !(1..=16).contains(&self.replicas) {
            return Err(ConfigError::Replicas);
        }
        if !(1..=50).contains(&self.slack_percent) {
            return Err(ConfigError::Slack);
        }
        if !(1..=1024).contains(&self.tokens) {
            return Err(ConfigError::Tokens);
        }
        Ok(())
    }
}

/// Why a map cannot be made.
#[derive(Clone, Copy, Debug, Eq, Error, PartialEq)]
#[non_exhaustive]
pub enum ConfigError {
    /// `partitions` is not a power of two from 16 to 65,536.
    #[error("partitions must be a power of two from 16 to 65536")]
    Partitions,
    /// `replicas` is not from 1 to 16.
    #[error("replicas must be 1 to 16")]
    Replicas,
    /// `slack_percent` is not from 1 to 50.
    #[error("slack_percent must be 1 to 50")]
    Slack,
    /// `tokens` is not from 1 to 1,024.
    #[error("tokens must be 1 to 1024")]
    Tokens,
    /// No member has a weight above 0.
    #[error("no member has a weight above 0")]
    NoMembers,
    /// More than [`MAX_MEMBERS`].
    #[error("there must be at most {MAX_MEMBERS} members")]
    TooManyMembers,
    /// A node is named twice.
    #[error("a member is named twice")]
    DuplicateMember,
}
