// The first definition of a link counts, so this one replaces that of the README.
#![doc = "[PROTOCOL.md]: protocol"]
#![doc = include_str!("../README.md")]
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::indexing_slicing))]

mod arbiter;
pub mod bittorrent;
mod few;
#[cfg(test)]
mod laws;
mod local;
pub mod mapping;
pub mod net;
pub mod paths;
pub mod punch;
pub mod quic;
mod registry;
pub mod rpc;
pub mod stun;
pub mod turn;
pub mod wire;

pub use arbiter::{Arbiter, Verdict};
pub use local::LocalKey;

#[cfg(doc)]
#[doc = include_str!("../PROTOCOL.md")]
pub mod protocol {}
