#![doc = include_str!("../README.md")]

#[cfg(feature = "cli")]
pub mod cli;
#[cfg(feature = "crdt")]
pub mod crdt;
#[cfg(feature = "crypto")]
pub mod crypto;
#[cfg(feature = "dht")]
pub mod dht;
#[cfg(feature = "engine")]
pub mod engine;
#[cfg(feature = "erasure")]
pub mod erasure;
#[cfg(feature = "folder")]
pub mod folder;
#[cfg(feature = "gossip")]
pub mod gossip;
#[cfg(feature = "identity")]
pub mod identity;
#[cfg(feature = "keeper")]
pub mod keeper;
#[cfg(test)]
mod kinds;
pub mod laws;
#[cfg(feature = "merge")]
pub mod merge;
#[cfg(feature = "net")]
pub mod net;
#[cfg(feature = "objects")]
pub mod objects;
#[cfg(feature = "proto")]
pub mod proto;
#[cfg(feature = "shard")]
pub mod shard;
#[cfg(feature = "store")]
pub mod store;
#[cfg(feature = "transport")]
pub mod transport;

/// A function that takes any bytes and must not panic, with inputs that it accepts.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// The name for `cargo xtask fuzz NAME`, and of the folder in `corpus/`. Its first word is the
    /// feature that builds the target.
    pub name: &'static str,
    /// Runs the target. Returns whether it accepted the bytes.
    pub run: fn(&[u8]) -> bool,
    /// Valid inputs from which the fuzzer starts. The target must accept each.
    pub seeds: fn() -> Vec<Vec<u8>>,
}

impl Target {
    /// Makes a target of its three fields.
    pub const fn new(name: &'static str, run: fn(&[u8]) -> bool, seeds: fn() -> Vec<Vec<u8>>) -> Self {
        Self { name, run, seeds }
    }
}

/// Returns the targets of all features that are on.
pub fn targets() -> impl Iterator<Item = &'static Target> {
    const OF_CRATES: &[&[Target]] = &[
        #[cfg(feature = "cli")]
        cli::TARGETS,
        #[cfg(feature = "crdt")]
        crdt::TARGETS,
        #[cfg(feature = "crypto")]
        crypto::TARGETS,
        #[cfg(feature = "dht")]
        dht::TARGETS,
        #[cfg(feature = "engine")]
        engine::TARGETS,
        #[cfg(feature = "erasure")]
        erasure::TARGETS,
        #[cfg(feature = "folder")]
        folder::TARGETS,
        #[cfg(feature = "gossip")]
        gossip::TARGETS,
        #[cfg(feature = "identity")]
        identity::TARGETS,
        #[cfg(feature = "keeper")]
        keeper::TARGETS,
        #[cfg(feature = "merge")]
        merge::TARGETS,
        #[cfg(feature = "net")]
        net::TARGETS,
        #[cfg(feature = "objects")]
        objects::TARGETS,
        #[cfg(feature = "proto")]
        proto::TARGETS,
        #[cfg(feature = "shard")]
        shard::TARGETS,
        #[cfg(feature = "store")]
        store::TARGETS,
        #[cfg(feature = "transport")]
        transport::TARGETS,
    ];
    OF_CRATES.iter().copied().flatten()
}
