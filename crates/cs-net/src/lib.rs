// The first definition of a link counts, so this one replaces that of the README.
#![doc = "[PROTOCOL.md]: protocol"]
#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::indexing_slicing))]

mod builder;
mod connect;
mod directory;
mod driver;
mod error;
mod net;
mod sessions;
mod stream;
mod ticket;
mod topic;
pub mod wire;

pub use builder::{Builder, generate_key};
pub use cs_gossip::MessageId;
pub use cs_identity::{NodeId, SecretKey};
pub use error::Error;
pub use net::Net;
pub use stream::{Listener, Stream};
pub use ticket::Ticket;
pub use topic::{Message, Sender, Topic};

#[cfg(doc)]
#[doc = include_str!("../PROTOCOL.md")]
pub mod protocol {}
