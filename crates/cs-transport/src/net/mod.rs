//! Connects the state machines of this crate to sockets, tokio, and the operating system's clock
//! and randomness.
//!
//! [`Endpoint::bind`] returns a handle and a stream of [`Event`]s. Each address has one UDP socket
//! for all protocols. PROTOCOL.md limits the memory and work that a peer can cause (TP-9, TP-13).

mod accept;
mod addresses;
mod allocation;
mod allocations;
mod ask;
mod batches;
mod carrier;
mod change;
mod choice;
mod cids;
mod config;
mod connection;
mod counters;
mod datagrams;
mod dial;
mod ending;
mod endpoint;
mod event;
mod handshakes;
mod jumbo;
mod lan;
mod lanes;
mod load;
mod mapping;
mod meet;
mod monitor;
mod names;
mod nat;
mod outlets;
mod pace;
mod parking;
mod peers;
mod punching;
mod reach;
mod relay;
mod report;
mod routes;
mod rpc;
mod servers;
mod settings;
mod sightings;
mod signal;
mod socket;
#[cfg(test)]
mod speed;
mod stream;
mod stun;
mod system;
mod tail;
mod tasks;
#[cfg(test)]
mod tests;
mod tls;
mod udp;
mod unsent;
mod wakeups;
mod window;

pub use ask::AskError;
pub use change::addresses as local_addresses;
pub use config::{BindError, EndpointConfig};
pub use counters::Counters;
pub use ending::Undelivered;
pub use endpoint::Endpoint;
pub use event::{DialFault, DialId, Event, Events, RpcToken, SendRefused, SessionEnd, SessionId};
pub use lan::{LanDiscovery, LanError, LanEvent, lan_event};
pub use mapping::{MappingConfig, PortMapping};
pub use names::{Names, Resolved, look_up};
pub use pace::Rates;
pub use relay::{Alternate, RelayConfig};
pub use report::{
    CandidateKind, How, NatFiltering, NatMapping, NatReport, Outcome, PathKind, PathReport, Relay,
    RelayCredentials, RelayReport, RelayState, RelayTransport, Tried, Via,
};
pub use rpc::RpcError;
pub use servers::TurnServer;
pub use stream::Stream;
pub use unsent::SendErrors;

pub use crate::turn::server::ServerCounters as RelayCounters;
pub use crate::wire::Lane;
