//! The settings of a node.

use std::net::SocketAddr;

use cs_dht::Contact;
use cs_transport::net::Relay;

/// The settings with which a node starts.
#[derive(Clone, Debug, Default)]
pub struct Config {
    /// Addresses at which other nodes can reach this one.
    pub addrs: Vec<SocketAddr>,
    /// Nodes of the DHT through which this node joins it.
    pub bootstrap: Vec<Contact>,
    /// Whether others join the DHT through this node.
    pub is_bootstrap: bool,
    /// Whether this node helps devices outside of its spaces to connect, and relays their traffic.
    /// A bootstrap node always does.
    pub is_hub: bool,
    /// Relays that this node prefers to those of its hubs.
    pub relays: Vec<Relay>,
    /// Whether this node is probably not publicly reachable.
    /// [`Input::Network`](crate::Input::Network) later replaces this guess by what the transport
    /// found.
    pub is_hidden: bool,
    /// Whether damaged parts were removed from the store. Statements about members may have been
    /// lost with them. The node then looks for members among all peers whose addresses it stored.
    pub lost_statements: bool,
    /// Unix time in milliseconds at the `now` that is passed to `NodeCore::new`.
    pub unix_ms: u64,
}
