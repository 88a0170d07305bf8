// The first definition of a link counts, so this one replaces that of the README.
#![doc = "[PROTOCOL.md]: protocol"]
#![cfg_attr(feature = "broadcast", doc = include_str!("../README.md"))]
#![cfg_attr(not(feature = "broadcast"), doc = "Exact set reconciliation: see [`reconcile`].")]
// Only reconcile/clmul.rs has unsafe code.
#![deny(unsafe_code)]

mod codec;
pub mod reconcile;

#[cfg(feature = "broadcast")]
mod announce;
#[cfg(feature = "broadcast")]
mod cache;
#[cfg(feature = "broadcast")]
mod config;
#[cfg(feature = "broadcast")]
mod egress;
#[cfg(feature = "broadcast")]
mod fault;
#[cfg(feature = "broadcast")]
mod link;
#[cfg(feature = "broadcast")]
mod machine;
#[cfg(feature = "broadcast")]
mod membership;
#[cfg(feature = "broadcast")]
mod peer_score;
#[cfg(feature = "broadcast")]
mod plumtree;
#[cfg(feature = "broadcast")]
mod pull;
#[cfg(feature = "broadcast")]
mod rtt;
#[cfg(feature = "broadcast")]
mod seen;
#[cfg(feature = "broadcast")]
mod serve;
#[cfg(feature = "broadcast")]
mod shared;
#[cfg(feature = "broadcast")]
mod spanning_tree;
#[cfg(feature = "broadcast")]
mod stagger;
#[cfg(feature = "broadcast")]
mod survey;
#[cfg(feature = "broadcast")]
mod timers;
#[cfg(feature = "broadcast")]
pub mod wire;

#[cfg(feature = "broadcast")]
pub use crate::{
    config::{Config, ConfigError},
    fault::{PeerFault, Refused},
    machine::{Counters, Event, Gossip, Input, Output, Verdict},
    wire::{Lane, MessageId},
};

#[cfg(doc)]
#[doc = include_str!("../PROTOCOL.md")]
pub mod protocol {}
