//! Decides whether this node is a hub for the members of its spaces (NODE-23).
//!
//! A node is such a hub while its user allows that and devices in every network can reach it. Its
//! network must not be metered, and it must not run on a battery. It needs a global address: either
//! without NAT, or by a port that its router maps. It then passes on signals and relays for the members,
//! and its hello announces that. A hub for strangers is a different role, which only the user can choose.
//!
//! A large space moves many devices when a hub comes or goes, and gives it more to carry. So there a node
//! must also be stable and strong: it waits a minute, and twice as long after each time that it stopped,
//! and its user lets it send at least 1 MB a second.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use cs_identity::NodeId;
use cs_transport::mapping::is_global;

use crate::network::discovery::Discovery;
use crate::node::Node;

/// In a large space: how long the conditions must hold at first, and at most.
const STEADY: (Duration, Duration) = (Duration::from_secs(60), Duration::from_secs(4 * 3600));

/// In a large space: the lowest limit for sending with which a node serves, in bytes per second.
const STRONG: u64 = 1_000_000;

/// The state of this node as a hub for members.
#[derive(Debug, Default)]
pub(crate) struct Serving {
    /// Whether the user allows this node to serve members.
    is_willing: bool,
    /// The members that it serves.
    members: BTreeSet<NodeId>,
    /// The only nodes that a private server serves.
    own: Option<BTreeSet<NodeId>>,
    /// Whether `members` or `own` has changed since the transport last got it.
    is_new: bool,
    is_on_battery: bool,
    /// Since when the conditions hold.
    fit_since: Option<Duration>,
    /// How long they must hold in a large space.
    wait: Duration,
}

impl Node {
    pub(crate) fn serve_members(&mut self, is_willing: bool) {
        self.serving.is_willing = is_willing;
        self.mind_role();
    }

    pub(crate) fn take_served(&mut self) -> Option<BTreeSet<NodeId>> {
        std::mem::take(&mut self.serving.is_new)
            .then(|| self.serving.own.as_ref().unwrap_or(&self.serving.members).clone())
    }

    pub(crate) fn serves_all(&self) -> bool {
        self.discovery.serves && self.serving.own.is_none()
    }

    /// Starts or stops serving members, depending on the present conditions. Sends a new hello to
    /// every member for whom this changes.
    pub(crate) fn mind_role(&mut self) {
        let users = self.introductions.server_side.private_users().filter(|_| self.discovery.serves);
        // An empty set would let the transport pass on the signals of strangers.
        let own = users
            .map(|users| users.iter().chain(self.discovery.wanted()).chain([&self.cx.me]).copied().collect());
        self.serving.is_new |= own != self.serving.own;
        self.serving.own = own;
        let is_reached = !self.discovery.hubs.hidden;
        let is_large = self.has_large_space();
        let is_weak = is_large && self.cx.sending.all.is_some_and(|rate| rate < STRONG);
        let has_room = self.serving.is_willing && !self.limits.is_metered && !self.serving.is_on_battery;
        let is_fit = has_room && !is_weak && is_reached && !places(&self.discovery.addrs).is_empty();
        self.serving.note_fitness(self.cx.now, is_fit);
        let serves = is_fit && (!is_large || self.serving.is_steady(self.cx.now));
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

    pub(crate) fn set_on_battery(&mut self, is_on_battery: bool) {
        self.serving.is_on_battery = is_on_battery;
        self.mind_role();
    }

    pub(crate) fn set_metered(&mut self, is_metered: bool) {
        self.limits.is_metered = is_metered;
        self.mind_role();
        self.limits.renew(&mut self.cx, &mut self.spaces);
    }
}

impl Serving {
    fn note_fitness(&mut self, now: Duration, is_fit: bool) {
        if is_fit {
            self.fit_since.get_or_insert(now);
        } else if let Some(since) = self.fit_since.take().filter(|_| !self.members.is_empty()) {
            let was_stable = since + STEADY.1 + self.wait <= now;
            self.wait = if was_stable { STEADY.0 } else { (2 * self.wait.max(STEADY.0)).min(STEADY.1) };
        }
    }

    fn is_steady(&self, now: Duration) -> bool {
        self.fit_since.is_some_and(|since| since + self.wait.max(STEADY.0) <= now)
    }

    /// Whether this node has waited for long enough, and does not serve yet.
    pub(crate) fn is_due(&self, now: Duration) -> bool {
        self.members.is_empty() && self.is_steady(now)
    }

    /// Returns the connected members that serve as hubs, and this device if they count it as one.
    pub(crate) fn hubs(&self, me: NodeId, discovery: &Discovery) -> BTreeSet<NodeId> {
        let serves = (discovery.serves || !self.members.is_empty()) && !places(&discovery.addrs).is_empty();
        discovery.hubs.members().chain(serves.then_some(me)).collect()
    }

    /// Whether a peer may use this node as its hub.
    pub(crate) fn serves(&self, discovery: &Discovery, peer: &NodeId) -> bool {
        discovery.serves || self.members.contains(peer)
    }

    /// Whether this is a private server, and the peer is not one of its nodes (NODE-151).
    pub(crate) fn shuts_out(&self, peer: &NodeId) -> bool {
        self.own.as_ref().is_some_and(|own| !own.contains(peer))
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
