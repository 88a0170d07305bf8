// The first definition of a link counts, so this one replaces that of the README.
#![doc = "[PROTOCOL.md]: protocol"]
#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

mod apportion;
mod config;
mod division;
mod failure_domains;
mod map;
mod member;
mod place;
mod placement;
mod plan;
mod read_queue;
mod rebalance;
mod ring;
mod roles;
mod route;
mod shards;
mod summary;
mod table;
mod tree;
pub mod wire;

pub use config::{Config, ConfigError};
pub use division::divide;
pub use map::{Load, PartitionMap};
pub use member::{InvalidWeight, Member, MemberId, Subnet, Weight, Zone};
pub use placement::{Placement, Site, Transfer};
pub use plan::{Move, Plan};
pub use read_queue::ReadQueue;
pub use ring::{Ring, hash_key};
pub use roles::{
    Facts, Role, Roles, RolesConfig, RolesConfigError, RolesCounters, RolesEvent, RolesFault, RolesInput,
    RolesOutput,
};
pub use route::{
    Admission, AdmissionConfig, AttemptId, HolderLoad, Overloaded, RequestId, RouteRefused, Router,
    RouterConfig, RouterConfigError, RouterCounters, RouterInput, RouterOutput, UnknownAttempt,
};
pub use shards::{counted_shards, spare};
pub use summary::{CountMin, Excess, HyperLogLog, Limits, Metric, Quantiles, Summary, Top};
pub use tree::{
    Aggregate, Coverage, Digest, Frequent, Spread, Tree, TreeConfig, TreeConfigError, TreeCounters,
    TreeFault, TreeInput, TreeOutput,
};

#[cfg(doc)]
#[doc = include_str!("../PROTOCOL.md")]
pub mod protocol {}
