//! Reports about the paths to a peer, and about this node's own network.

use core::fmt;
use core::net::SocketAddr;
use core::time::Duration;

use cs_identity::NodeId;
use zeroize::Zeroizing;

use super::event::DialFault;

/// A node that can forward signals to the node that is dialled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Via {
    /// Its ID. An existing session with it is used.
    pub node: NodeId,
    /// Its addresses, for a dial if there is no session. May be empty.
    pub addrs: Vec<SocketAddr>,
}

/// A TURN server on which this node may allocate an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Relay {
    /// The address at which the TURN server listens.
    pub addr: SocketAddr,
    /// The transport to it.
    pub transport: RelayTransport,
    /// This node's credentials there.
    pub credentials: RelayCredentials,
}

/// The transport between a client and its relay.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RelayTransport {
    /// UDP, which is better where it is not blocked.
    Udp,
    /// TCP, for networks that block UDP.
    Tcp,
}

/// The credentials of a client.
#[derive(Clone, PartialEq, Eq)]
pub enum RelayCredentials {
    /// The relay is this node. Name and password are derived from both keys, so nobody issues them.
    Node(NodeId),
    /// Another TURN server, such as coturn.
    Password {
        /// The configured name.
        username: String,
        /// The configured password. It is wiped when dropped.
        password: Zeroizing<String>,
    },
}

impl fmt::Debug for RelayCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(node) => f.debug_tuple("Node").field(node).finish(),
            Self::Password { username, .. } => {
                f.debug_struct("Password").field("username", username).finish_non_exhaustive()
            }
        }
    }
}

/// One path of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PathReport {
    /// The peer's address. For a relayed path, it is the address that the relay gave or sees.
    pub addr: SocketAddr,
    /// Whether it is direct or relayed.
    pub kind: PathKind,
    /// How it was found.
    pub how: How,
    /// Smoothed round trip.
    pub rtt: Duration,
    /// Lost packets per 1,000, since the path was opened.
    pub loss_permille: u16,
    /// Whether the session's data uses this path now.
    pub in_use: bool,
}

/// Whether a path is direct.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PathKind {
    /// Datagrams go directly to the peer.
    Direct,
    /// A TURN server forwards them.
    Relayed {
        /// The relay's address.
        relay: SocketAddr,
    },
}

/// How a path was found.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum How {
    /// This node dialled a known address.
    Dialled,
    /// The peer dialled this node.
    Accepted,
    /// In one local network.
    Lan,
    /// At an address that a router mapped on request.
    Mapped,
    /// By hole punching.
    Punched,
    /// By hole punching, at a predicted port of a sequential NAT.
    Predicted,
    /// By hole punching with many sockets and ports (birthday method).
    Birthday,
    /// Through a relay.
    Relayed,
}

/// An address at which a peer was tried, and the result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tried {
    /// The address of the peer that was tried.
    pub candidate: SocketAddr,
    /// How this node learned the address.
    pub kind: CandidateKind,
    /// Whether the address answered, or why not.
    pub outcome: Outcome,
}

/// The origin of a peer's address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum CandidateKind {
    /// It was given to [`Endpoint::dial`](super::Endpoint::dial).
    Known,
    /// It belongs to one of the peer's interfaces.
    Host,
    /// A STUN server or a peer saw it.
    Reflexive,
    /// The peer's router mapped it on request.
    Mapped,
    /// A relay gave it to the peer.
    Relayed,
    /// A check came from it (RFC 8445 section 7.3.1.3).
    PeerReflexive,
    /// It was predicted from the steps of a sequential NAT.
    Predicted,
    /// Stands for all ports of the birthday method, with port 0.
    Birthday,
}

/// The result for an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Outcome {
    /// There is no result yet.
    Trying,
    /// It answers.
    Open {
        /// The round trip of the first exchange.
        rtt: Duration,
    },
    /// A dial to it failed.
    Failed(DialFault),
    /// It did not answer.
    NoAnswer {
        /// The datagrams that were sent there.
        sent: u32,
    },
    /// Another address answered first.
    Superseded,
    /// This node has no socket for its address family.
    NoSocket,
    /// The relay refused it with this STUN error code.
    RelayRefused(u16),
}

/// What this node knows about its network.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NatReport {
    /// How the NAT chooses outside addresses.
    pub mapping: NatMapping,
    /// Which datagrams the NAT lets in.
    pub filtering: NatFiltering,
    /// The difference between the outside ports of two new flows, if it is constant.
    pub step: Option<i32>,
    /// This node's outside addresses, newest first, at most 8.
    pub reflexive: Vec<SocketAddr>,
    /// All configured relays.
    pub relays: Vec<RelayReport>,
}

/// How a NAT maps inside addresses to outside ones (RFC 4787 section 4.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum NatMapping {
    /// It is unknown.
    #[default]
    Unknown,
    /// There is no NAT: the outside address belongs to this machine.
    Public,
    /// It uses one outside address for all destinations.
    EndpointIndependent,
    /// It uses one outside address for all ports of one destination. Only one server could be
    /// asked, so other destinations are unknown.
    PortIndependent,
    /// It uses another outside address for each destination address. If no server has two ports, it
    /// may also differ for each port.
    AddressDependent,
    /// It uses another outside address for each destination address and port.
    AddressAndPortDependent,
}

/// Which datagrams a NAT lets in (RFC 4787 section 5).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum NatFiltering {
    /// It is unknown.
    #[default]
    Unknown,
    /// It lets in all datagrams to a mapped address.
    EndpointIndependent,
    /// It lets in those from any port of an address to which the node has sent. Other addresses are
    /// unknown.
    PortIndependent,
    /// It lets in those from addresses to which the node has sent.
    AddressDependent,
    /// It lets in those from addresses and ports to which the node has sent.
    AddressAndPortDependent,
}

/// The state of one relay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RelayReport {
    /// The address at which the TURN server listens.
    pub addr: SocketAddr,
    /// The transport to it.
    pub transport: RelayTransport,
    /// Whether it serves this node.
    pub state: RelayState,
    /// The round trip to it, after its first answer.
    pub rtt: Option<Duration>,
}

/// Whether a relay serves this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RelayState {
    /// It was not asked yet.
    Idle,
    /// It was asked, and has not answered yet.
    Connecting,
    /// It gave this node an address.
    Allocated {
        /// The relayed address.
        relayed: SocketAddr,
    },
    /// It refused with this STUN error code.
    Refused(u16),
    /// It does not answer.
    Unreachable,
    /// Its certificate is expired, has another name, or is not from a trusted authority.
    Untrusted,
}
