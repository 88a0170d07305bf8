//! What the transport reports about the network.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use cs_identity::NodeId;
use cs_transport::mapping;
use cs_transport::net::{NatFiltering, NatMapping, NatReport, PathReport, Tried};

use crate::base::ports::SessionId;

/// The transport's knowledge of the network at one moment.
#[derive(Clone, Debug, Default)]
pub struct Network {
    /// The kind of NAT, and the state of each relay.
    pub nat: NatReport,
    /// The result of asking the router for a port. `None` if it was not asked.
    pub mapping: Option<mapping::Event>,
    /// The paths of each session. The one in use comes first.
    pub paths: BTreeMap<SessionId, Vec<PathReport>>,
    /// The connection attempts to each peer.
    pub tried: BTreeMap<NodeId, Vec<Tried>>,
}

impl Network {
    /// Returns the address that the router maps to this node.
    pub(crate) fn mapped(&self) -> Option<SocketAddr> {
        match self.mapping {
            Some(mapping::Event::Mapped { external, .. }) => Some(external),
            _ => None,
        }
    }

    /// Returns the round trip on the path that a session uses.
    pub(crate) fn round_trip(&self, session: SessionId) -> Option<Duration> {
        self.paths.get(&session)?.iter().find(|path| path.in_use).map(|path| path.rtt)
    }

    /// Whether strangers can reach this node (NODE-152). `None` while that is not known. A firewall may be in
    /// front of any address. So a session must have come in (`is_visited`), or the test datagram of a relay.
    pub(crate) fn is_reached(&self, is_visited: bool) -> Option<bool> {
        use NatFiltering::{AddressAndPortDependent, EndpointIndependent, PortIndependent};
        let is_shown = is_visited || matches!(self.nat.filtering, PortIndependent | EndpointIndependent);
        match self.nat.mapping {
            _ if self.mapped().is_some() => Some(is_shown),
            NatMapping::Public => Some(is_shown && self.nat.filtering != AddressAndPortDependent),
            NatMapping::Unknown => is_visited.then_some(true),
            // An open NAT is not enough: it admits strangers only while a session with a hub keeps the
            // NAT's mapping alive.
            _ => Some(false),
        }
    }

    /// Whether the NAT admits packets from any sender, while this node keeps the mapping alive.
    pub(crate) fn is_open(&self) -> bool {
        let NatReport { mapping, filtering, .. } = self.nat;
        mapping == NatMapping::EndpointIndependent && filtering == NatFiltering::EndpointIndependent
    }
}
