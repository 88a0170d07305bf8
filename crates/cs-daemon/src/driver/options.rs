//! Options of a node.

use std::net::SocketAddr;

use cs_identity::NodeId;
use cs_transport::net::Relay;

/// Options for [`Driver::open`](crate::Driver::open). By default, a node listens on every
/// interface, and asks the router for a port. It does not use the local network to find devices.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Addresses to listen on. If empty, the node uses every interface and a port that stays the
    /// same after each start, if it is free.
    pub listen: Vec<SocketAddr>,
    /// Bootstrap nodes: the first nodes of the DHT that this one contacts.
    pub bootstrap: Vec<(NodeId, SocketAddr)>,
    /// Whether this is a bootstrap node. It is also a hub.
    pub is_bootstrap: bool,
    /// Whether this is a hub, which helps every device to connect, and relays its traffic.
    pub is_hub: bool,
    /// Relays to use before those of hubs, best first.
    pub relays: Vec<Relay>,
    /// If true, the node does not ask the router for a port.
    pub no_port_mapping: bool,
    /// Whether to look for devices on the local network, and to be found there.
    pub lan: bool,
    /// Whether to open a damaged store. The damaged part is kept aside, and the node continues with
    /// the rest.
    pub salvage: bool,
}
