//! The network of a node: the reply to `net`.

use serde::{Deserialize, Serialize};

use crate::api::DhtView;

/// What a node knows about its network.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Net {
    /// Whether devices in every network can reach this node, as far as it knows.
    pub reachable: bool,
    /// How the NAT chooses the outside port: `unknown`, `public` (no NAT), `endpoint-independent`,
    /// `port-independent`, `address-dependent` or `address-and-port-dependent`. `port-independent`
    /// means that the outside port is the same for all ports of one destination address. Whether it
    /// changes with that address is not known.
    pub mapping: String,
    /// Which packets the NAT lets in: `unknown`, `endpoint-independent`, `port-independent`,
    /// `address-dependent` or `address-and-port-dependent`.
    pub filtering: String,
    /// Difference between the outside ports of successive destinations, if it is constant.
    pub step: Option<i32>,
    /// The addresses that the node announces.
    pub addresses: Vec<String>,
    /// Its addresses as other devices see them, the newest first.
    pub seen_as: Vec<String>,
    /// The mapped port on the router, if the node asked for one.
    pub port_mapping: Option<PortMapping>,
    /// Its relays, best first.
    pub relays: Vec<NetRelay>,
    /// The hubs that help other devices to connect to this node.
    pub hubs: Vec<NetHub>,
    /// Its sessions with their paths.
    pub sessions: Vec<NetSession>,
    /// `member`, `hub-for-members` (a hub for the devices of its spaces) or `hub` (for every
    /// device).
    #[serde(default)]
    pub role: String,
    /// The IDs of the connected devices for which this node is a hub.
    #[serde(default)]
    pub serves: Vec<String>,
    /// The size of the public network, as its hubs count it. `None` until a hub reports it.
    #[serde(default)]
    pub network: Option<NetCount>,
    /// The connected devices and keepers that were asked for content, with their load.
    #[serde(default)]
    pub holders: Vec<NetHolder>,
    /// Its view of the DHT, with the last lookups.
    #[serde(default)]
    pub dht: DhtView,
}

/// The answer of a router that was asked for a port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PortMapping {
    /// `mapped`, `carrier` (the router has no public address itself) or `refused`.
    pub state: String,
    /// `pcp`, `nat-pmp` or `upnp`.
    pub method: Option<String>,
    /// The address at which the router accepts packets for this node.
    pub external: Option<String>,
    /// The reason why no port is mapped.
    pub why: Option<String>,
}

/// A relay of this node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetRelay {
    /// The address at which this node reaches the relay.
    pub address: String,
    /// `udp` or `tcp`.
    pub transport: String,
    /// `idle`, `connecting`, `allocated`, `refused`, `untrusted` (its certificate is not trusted)
    /// or `unreachable`.
    pub state: String,
    /// The address at which the relay accepts packets for this node.
    pub relayed: Option<String>,
    /// Round-trip time in microseconds.
    pub rtt_us: Option<u64>,
}

/// A hub of this node. It forwards the messages that set up connections, and relays traffic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetHub {
    /// The node ID of the hub.
    pub node: String,
    /// Its name: given by the user, else its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Whether there is a session with it.
    pub connected: bool,
    /// Why it was chosen: `device` (it shares a space with this one), `nearest` (the nearest hub
    /// that answers) or `named` (by the user, a space or the network).
    #[serde(default)]
    pub why: String,
    /// How many devices use it, if it serves strangers.
    #[serde(default)]
    pub devices: Option<u64>,
    /// Round-trip time in microseconds.
    #[serde(default)]
    pub rtt_us: Option<u64>,
}

/// Public hubs and the nodes that use them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NetCount {
    /// The number of nodes, hubs included.
    pub nodes: u64,
    /// The hubs among them.
    pub hubs: u64,
    /// Median round-trip time from a node to its nearest hub, in milliseconds.
    pub round_trip_ms: Option<u64>,
    /// The age of these numbers in seconds.
    pub age_s: u64,
}

/// A device or keeper that was asked for content.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NetHolder {
    /// The node ID of the device or keeper.
    pub node: String,
    /// Its name: given by the user, else its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// How long its last answers took, in microseconds. The value falls with time, so that a slow
    /// device is tried again.
    pub latency_us: u64,
    /// The number of requests that still wait for an answer.
    pub open: u64,
}

/// A session and its paths.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetSession {
    /// The ID of the other device.
    pub node: String,
    /// Its name: given by the user, else its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Its paths, the one in use first.
    pub paths: Vec<NetPath>,
}

/// A path of a session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetPath {
    /// The address of the other device on this path.
    pub address: String,
    /// The relay, if the path has one.
    pub relay: Option<String>,
    /// How the path was made: `dialled`, `accepted`, `lan`, `mapped` (by a router), `punched`,
    /// `predicted`, `birthday` or `relayed`. `punched`, `predicted` and `birthday` are kinds of
    /// hole punching.
    pub how: String,
    /// Round-trip time in microseconds.
    pub rtt_us: u64,
    /// Lost packets per 1,000.
    pub loss_permille: u16,
    /// Whether data uses this path.
    pub in_use: bool,
}
