//! Decides whether this node is a hub for the members of its spaces (NODE-23).
//!
//! A node is such a hub while its user allows that and devices in every network can reach it. Its
//! network must not be metered. It needs a global address: either without NAT, or by a port that
//! its router maps. It then passes on signals and relays for the members, and its hello announces
//! that. A hub for strangers is a different role, which only the user can choose.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use cs_identity::NodeId;
use cs_transport::mapping::is_global;

use crate::network::discovery::Discovery;
use crate::node::Node;

/// The state of this node as a hub for members.
#[derive(Debug, Default)]
pub(crate) struct Serving {
    /// Whether the user allows this node to serve members.
    is_willing: bool,
    /// The members that it serves.
    members: BTreeSet<NodeId>,
    /// Whether `members` has changed since the transport last got it.
    is_new: bool,
}

impl Node {
    pub(crate) fn serve_members(&mut self, is_willing: bool) {
        self.serving.is_willing = is_willing;
        self.mind_role();
    }

    pub(crate) fn take_served(&mut self) -> Option<BTreeSet<NodeId>> {
        std::mem::take(&mut self.serving.is_new).then(|| self.serving.members.clone())
    }

    /// Starts or stops serving members, depending on the present conditions. Sends a new hello to
    /// every member for whom this changes.
    pub(crate) fn mind_role(&mut self) {
        let is_reached = self.network.is_reached().unwrap_or(!self.discovery.hubs.hidden);
        let has_room = self.serving.is_willing && !self.limits.is_metered;
        let serves = has_room && is_reached && !places(&self.discovery.addrs).is_empty();
        let members = if serves { self.discovery.wanted().clone() } else { BTreeSet::new() };
        if members == self.serving.members {
            return;
        }
        let before = std::mem::replace(&mut self.serving.members, members);
        self.serving.is_new = true;
        let turned: Vec<NodeId> = before.symmetric_difference(&self.serving.members).copied().collect();
        turned.into_iter().for_each(|peer| self.say_hello(peer));
    }

    /// Chooses among the members that serve as hubs, by their round trips.
    pub(crate) fn choose_member_hubs(&mut self) {
        let round_trip = |id: &NodeId| self.network.round_trip(self.peers.get(id)?.session);
        if self.discovery.hubs.choose_members(round_trip) {
            self.discovery.tell_relays(&mut self.cx);
            self.discovery.announce_soon(self.cx.now);
        }
    }

    pub(crate) fn set_metered(&mut self, is_metered: bool) {
        self.limits.is_metered = is_metered;
        self.mind_role();
        self.limits.renew(&mut self.cx, &mut self.spaces);
    }
}

impl Serving {
    /// Whether a peer may use this node as its hub.
    pub(crate) fn serves(&self, discovery: &Discovery, peer: &NodeId) -> bool {
        discovery.serves || self.members.contains(peer)
    }

    /// Returns the role of this node, as `net` shows it.
    pub(crate) fn role_name(&self, discovery: &Discovery) -> &'static str {
        match (discovery.serves, self.members.is_empty()) {
            (true, _) => "hub",
            (false, false) => "hub-for-members",
            (false, true) => "member",
        }
    }
}

/// Returns the addresses that can be reached from any network.
pub(crate) fn places(addrs: &[SocketAddr]) -> Vec<SocketAddr> {
    addrs.iter().filter(|addr| is_global(addr.ip())).copied().collect()
}
