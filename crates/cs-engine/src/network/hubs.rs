//! Hubs: nodes that help others to connect to a node that strangers cannot reach (NODE-12). A hub
//! forwards connection requests (*signals*), and relays traffic.
//!
//! A node that strangers cannot reach keeps sessions with up to three hubs. Its records in the DHT
//! name them. Another device that dials it asks one of these hubs to pass on a signal. Both sides
//! then open a path to each other, or use a relay.
//!
//! Connected members that serve as hubs come first, but take at most two of the three places. The
//! others are public hubs. A public hub is either *named* (see `naming`), or *found* by
//! `public_hubs`. With three hubs, any two may fail.
//! A large space divides its devices among the hubs instead, and gives each device two (NODE-117). A public
//! hub comes on top of two members, since these pass on no signal of a stranger with an invitation.
//!
//! A global IPv6 address alone does not make a node reachable, since a firewall may be in front of
//! it.
//!
//! If a hub, bootstrap node or relay was given by host name, the node follows its address
//! (cs-transport, TP-48).

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use cs_dht::Contact;
use cs_identity::NodeId;
use cs_shard::Subnet;
use cs_transport::net::{Relay, RelayCredentials, RelayTransport, Via};
use minicbor::bytes::ByteArray;

use crate::replica::replication::hierarchy::HUBS as SHARED;

/// The number of the extension that names the publisher's hubs in its records.
pub(crate) const EXTENSION: u8 = 1;

/// The most hubs with which a node keeps sessions. Its record names the connected ones.
const HOMES_MAX: usize = 3;

/// The most addresses of a hub in a record.
const ADDRS_MAX: usize = 2;

/// The most members among the hubs that this node uses. The third hub is then a public one.
const MEMBERS_MAX: usize = 2;

/// A member replaces another one as a hub only if it is nearer by this time. Round trips vary.
const NEARER_BY: Duration = Duration::from_millis(10);

/// The most hubs in use that were found by measurement and not named. So strangers that claim to be
/// near cannot replace all other hubs.
const FOUND_MAX: usize = 2;

/// The most relays that the transport gets: three hubs, by IPv4 and IPv6, over UDP and TCP.
const RELAYS_MAX: usize = 12;

/// The most nodes that are asked to pass on a signal.
const VIA_MAX: usize = 6;

/// The port on which hubs relay over TCP. Networks that block everything but the web let it pass.
const WEB_PORT: u16 = 443;

/// The hubs that this node may use, and whether it needs them.
#[derive(Debug, Default)]
pub(crate) struct Hubs {
    /// The named hubs.
    known: Vec<Contact>,
    /// Whether hubs that nobody has named may be used.
    pub(crate) may_search: bool,
    /// Connected members that serve as hubs.
    members: Vec<Contact>,
    /// Public hubs that answer, the nearest first. Some are also in `known`, and the others were
    /// found by a search.
    answering: Vec<Contact>,
    /// Relays that the user configured. They are used first.
    relays: Vec<Relay>,
    /// Whether strangers cannot reach this node, as far as it knows.
    pub(crate) hidden: bool,
    /// Whether it keeps the hubs of its spaces although strangers can reach it.
    pub(super) keeps_named: bool,
    /// The hubs that a large space gives this node. `None` if it has no such space.
    pub(super) share: Option<Vec<NodeId>>,
}

impl Hubs {
    pub(crate) fn new(known: &[Contact], relays: Vec<Relay>, hidden: bool) -> Self {
        Self { known: known.to_vec(), relays, hidden, ..Self::default() }
    }

    /// Replaces the named hubs.
    pub(super) fn set_known(&mut self, hubs: Vec<Contact>) {
        self.known = hubs;
    }

    /// Whether this node must measure public hubs to choose among them. Otherwise it uses all that are named,
    /// and its sessions with them show whether they run.
    pub(super) fn has_choice(&self) -> bool {
        self.may_search || self.known.len() > if self.share.is_some() { 1 } else { HOMES_MAX }
    }

    /// Replaces the relays of a host name, after the name got new addresses. The old relays are
    /// those that differ from the new ones only in their address.
    pub(crate) fn relays_moved(&mut self, relays: Vec<Relay>) {
        let Some(new) = relays.first() else { return };
        let is_same = |old: &Relay| is_same_server(old, new);
        let at = self.relays.iter().position(is_same).unwrap_or(self.relays.len());
        self.relays.retain(|old| !is_same(old));
        self.relays.splice(at..at, relays);
    }

    /// Notes the addresses at which a member serves as a hub. Empty if it does not. Returns `true`
    /// if they changed.
    pub(crate) fn serves(&mut self, member: NodeId, addrs: Vec<SocketAddr>) -> bool {
        let before = self.members.iter().position(|hub| hub.id == member);
        let contact = Contact { id: member, addrs };
        match before {
            Some(at) if contact.addrs.is_empty() => drop(self.members.remove(at)),
            Some(at) if self.members[at] == contact => return false,
            Some(at) => self.members[at] = contact,
            None if contact.addrs.is_empty() => return false,
            None => self.members.push(contact),
        }
        true
    }

    /// Chooses which members serve as hubs of this node: the nearest, and the nearest one in another
    /// network. A hub in use stays unless another is nearer by 10 ms and by a third. Returns `true`
    /// if the choice changed.
    pub(crate) fn choose_members(&mut self, round_trip: impl Fn(&NodeId) -> Option<Duration>) -> bool {
        if self.members.len() <= MEMBERS_MAX {
            return false;
        }
        let in_use = |members: &[Contact]| members[..MEMBERS_MAX].iter().map(|hub| hub.id).collect();
        let before: BTreeSet<NodeId> = in_use(&self.members);
        self.members.sort_by_key(|hub| match round_trip(&hub.id) {
            Some(time) if before.contains(&hub.id) => time,
            Some(time) => time + (time / 2).max(NEARER_BY),
            None => Duration::MAX,
        });
        let network = |hub: &Contact| hub.addrs.first().map(|addr| Subnet::of(addr.ip()));
        let first = network(&self.members[0]);
        self.members[1..].sort_by_key(|hub| network(hub) == first);
        in_use(&self.members) != before
    }

    /// Takes the public hubs that answer, the nearest first. Returns `true` if they changed.
    pub(crate) fn answer(&mut self, hubs: Vec<Contact>) -> bool {
        let is_new = self.answering != hubs;
        self.answering = hubs;
        is_new
    }

    /// Returns the hubs to use, the best first: connected members, then public hubs that answer,
    /// then the others that were named.
    fn best(&self) -> Vec<&Contact> {
        let is_own = |hub: &&Contact| self.share.as_ref().is_none_or(|share| share.contains(&hub.id));
        let (known, found): (Vec<&Contact>, Vec<&Contact>) =
            self.answering.iter().partition(|hub| self.is_named(&hub.id));
        let members: Vec<&Contact> = self.members.iter().filter(is_own).take(MEMBERS_MAX).collect();
        let count = if self.share.is_some() { SHARED.max(members.len() + 1) } else { HOMES_MAX };
        // Strangers must not take the last place from a hub that was named.
        let is_reserved = known.is_empty() && !self.known.is_empty();
        let strangers = if is_reserved { count - members.len() - 1 } else { FOUND_MAX };
        let mut public: Vec<&Contact> = known.into_iter().chain(found.into_iter().take(strangers)).collect();
        if let Some(share) = &self.share {
            public.sort_by_key(|hub| share.iter().position(|id| *id == hub.id).unwrap_or(usize::MAX));
        }
        let all = members.into_iter().chain(public).chain(&self.known);
        let mut seen = BTreeSet::new();
        all.filter(|hub| seen.insert(hub.id)).take(count).collect()
    }

    pub(super) fn is_named(&self, id: &NodeId) -> bool {
        self.known.iter().any(|known| known.id == *id)
    }

    /// Returns the public hubs that answer, the nearest first.
    pub(crate) fn answering(&self) -> Vec<NodeId> {
        self.answering.iter().map(|hub| hub.id).collect()
    }

    /// Returns the connected members that serve as hubs.
    pub(crate) fn members(&self) -> impl Iterator<Item = NodeId> {
        self.members.iter().map(|hub| hub.id)
    }

    /// Whether a node has shown that it is a hub, by its hello or by answering a probe.
    pub(crate) fn is_serving(&self, id: &NodeId) -> bool {
        self.members.iter().chain(&self.answering).any(|hub| hub.id == *id)
    }

    /// Returns why this node uses a hub, as `net` shows it.
    pub(crate) fn why(&self, id: &NodeId) -> &'static str {
        let has = |hubs: &[Contact]| hubs.iter().any(|hub| hub.id == *id);
        if has(&self.members) {
            "device"
        } else if has(&self.answering) {
            "nearest"
        } else {
            "named"
        }
    }

    /// Returns all hubs that were named.
    pub(crate) fn known(&self) -> &[Contact] {
        &self.known
    }

    /// Returns the hubs with which this node keeps sessions: its *homes*. While strangers can reach it,
    /// these are only hubs that its spaces name.
    pub(crate) fn homes(&self) -> impl Iterator<Item = &Contact> {
        let keeps_named = self.keeps_named && !self.may_search;
        let best = if self.hidden || keeps_named { self.best() } else { Vec::new() };
        best.into_iter().filter(|hub| self.hidden || self.is_named(&hub.id))
    }

    /// Returns the relays to use, the best first: those of the user, then hubs over UDP, then hubs
    /// over TCP.
    pub(crate) fn relays(&self, me: NodeId) -> Vec<Relay> {
        let hubs: Vec<&Contact> = self.best().into_iter().filter(|hub| hub.id != me).collect();
        let relay = |hub: &Contact, addr: SocketAddr, transport| Relay {
            addr,
            transport,
            credentials: RelayCredentials::Node(hub.id),
        };
        // One address of each IP version. The transport knows which of them this machine can use.
        let places = hubs.iter().flat_map(|hub| {
            let is_elsewhere = hub.addrs.iter().any(|addr| !addr.ip().is_loopback());
            let usable = hub.addrs.iter().filter(move |addr| !(is_elsewhere && addr.ip().is_loopback()));
            let of = move |is_v4| usable.clone().find(|addr| addr.is_ipv4() == is_v4);
            [true, false].into_iter().filter_map(of).map(|addr| (*hub, *addr))
        });
        // A member that serves as a hub does not relay on the web port.
        let is_public = |(hub, _): &(&Contact, SocketAddr)| {
            self.known.iter().chain(&self.answering).any(|public| public.id == hub.id)
        };
        let by_udp = places.clone().map(|(hub, addr)| relay(hub, addr, RelayTransport::Udp));
        let by_tcp = places
            .filter(is_public)
            .map(|(hub, addr)| relay(hub, SocketAddr::new(addr.ip(), WEB_PORT), RelayTransport::Tcp));
        // Every relay of the user gets its first address before any gets a second one.
        let rank =
            |at: usize| self.relays[..at].iter().filter(|it| is_same_server(it, &self.relays[at])).count();
        let mut order: Vec<usize> = (0..self.relays.len()).collect();
        order.sort_by_key(|at| rank(*at));
        let mut relays: Vec<Relay> = order.into_iter().map(|at| self.relays[at].clone()).collect();
        for relay in by_udp.chain(by_tcp) {
            if !relays.iter().any(|other| (other.addr, other.transport) == (relay.addr, relay.transport)) {
                relays.push(relay);
            }
        }
        relays.truncate(RELAYS_MAX);
        relays
    }

    /// Returns the nodes that may pass on a signal to a peer, the connected ones first. These are
    /// hubs that its record names, common members, and hubs of this node.
    pub(crate) fn via(
        &self,
        peer: &NodeId,
        of_peer: &[Contact],
        members: impl Iterator<Item = NodeId>,
        connected: &BTreeSet<NodeId>,
    ) -> Vec<Via> {
        let members = members.map(|id| Contact { id, addrs: Vec::new() });
        let all = of_peer.iter().cloned().chain(members).chain(self.known.iter().cloned());
        let mut via: Vec<Via> = Vec::new();
        for Contact { id, addrs } in all.filter(|contact| contact.id != *peer) {
            if via.len() < VIA_MAX && !via.iter().any(|other| other.node == id) {
                via.push(Via { node: id, addrs });
            }
        }
        via.sort_by_key(|via| !connected.contains(&via.node));
        via
    }

    /// Returns the extension that names the hubs of this node. `None` if it has none.
    pub(crate) fn extension(&self, connected: &BTreeSet<NodeId>) -> Option<Vec<u8>> {
        let hubs = self.homes().filter(|hub| connected.contains(&hub.id));
        let hubs: Vec<(ByteArray<32>, Vec<SocketAddr>)> = hubs
            .map(|hub| ((*hub.id.as_bytes()).into(), hub.addrs.iter().take(ADDRS_MAX).copied().collect()))
            .collect();
        let bytes = || minicbor::to_vec(&hubs).expect("writing to a vector cannot fail");
        (!hubs.is_empty()).then(bytes)
    }

    /// Reads the extension of another node. Any node can publish one, so everything that cannot be
    /// read is left out.
    pub(crate) fn read_extension(bytes: Option<&[u8]>) -> Vec<Contact> {
        type Named = Vec<(ByteArray<32>, Vec<SocketAddr>)>;
        let named: Named = bytes.and_then(|bytes| minicbor::decode(bytes).ok()).unwrap_or_default();
        let contact = |(id, mut addrs): (ByteArray<32>, Vec<SocketAddr>)| {
            addrs.truncate(ADDRS_MAX);
            Some(Contact { id: NodeId::from_bytes(&id).ok()?, addrs })
        };
        named.into_iter().take(HOMES_MAX).filter_map(contact).collect()
    }
}

/// Returns the relays that have a node ID. They are hubs as well.
pub(super) fn nodes_among(relays: &[Relay]) -> Vec<Contact> {
    let node = |relay: &Relay| match relay.credentials {
        RelayCredentials::Node(id) => Some(Contact { id, addrs: vec![relay.addr] }),
        RelayCredentials::Password { .. } => None,
    };
    relays.iter().filter_map(node).collect()
}

/// Whether two relays differ only in their IP addresses.
fn is_same_server(one: &Relay, other: &Relay) -> bool {
    (one.addr.port(), one.transport, &one.credentials)
        == (other.addr.port(), other.transport, &other.credentials)
}

#[cfg(test)]
mod tests {
    //! NODE-12.

    use super::*;

    fn id(seed: u8) -> NodeId {
        cs_identity::SecretKey::from_bytes([seed; 32]).node_id()
    }

    fn hub(seed: u8) -> Contact {
        Contact {
            id: id(seed),
            addrs: vec![([62, 0, 0, seed], 4040).into(), ([62, 0, 1, seed], 4040).into()],
        }
    }

    #[test]
    fn only_an_unreachable_node_keeps_hubs_and_names_the_connected_ones() {
        let contacts = [1, 2, 3, 4].map(hub);
        let mut hubs = Hubs::new(&contacts, Vec::new(), true);
        let connected = BTreeSet::from([id(2), id(3), id(4)]);
        assert_eq!(hubs.homes().count(), 3);
        let named = Hubs::read_extension(hubs.extension(&connected).as_deref());
        assert_eq!(named, [hub(2), hub(3)]);
        hubs.hidden = false;
        assert_eq!((hubs.homes().count(), hubs.extension(&connected)), (0, None));
    }

    #[test]
    fn a_member_that_is_a_hub_comes_first_until_it_stops_serving() {
        let mut hubs = Hubs::new(&[1, 2, 3].map(hub), Vec::new(), true);
        let place = vec![([62, 0, 0, 5], 4040).into()];
        assert!(hubs.serves(id(5), place.clone()));
        assert!(!hubs.serves(id(5), place.clone()) && !hubs.serves(id(6), Vec::new()), "nothing new");
        assert_eq!(hubs.homes().map(|hub| hub.id).collect::<Vec<_>>(), [id(5), id(1), id(2)]);
        let relays = hubs.relays(id(7));
        assert_eq!((relays[0].addr, relays[0].transport), (place[0], RelayTransport::Udp));
        assert!(
            !relays.iter().any(|relay| relay.addr.ip() == place[0].ip() && relay.addr.port() == WEB_PORT)
        );
        assert!(hubs.serves(id(5), Vec::new()));
        assert_eq!(hubs.homes().map(|hub| hub.id).collect::<Vec<_>>(), [id(1), id(2), id(3)]);
    }

    /// NODE-23.
    #[test]
    fn of_many_members_the_nearest_in_different_networks_serve() {
        let mut hubs = Hubs::new(&[], Vec::new(), true);
        for (seed, network) in [(1, 1), (2, 2), (3, 3), (4, 3)] {
            hubs.serves(id(seed), vec![([62, 0, network, seed], 4040).into()]);
        }
        let mut choose = |ms: [u64; 4]| {
            let of = |hub: &NodeId| (1..).zip(ms).find(|(seed, _)| id(*seed) == *hub).map(|(_, ms)| ms);
            let is_new = hubs.choose_members(|hub| of(hub).map(Duration::from_millis));
            (is_new, hubs.homes().map(|hub| hub.id).collect::<Vec<_>>())
        };
        assert_eq!(choose([30, 32, 25, 25]), (false, vec![id(1), id(2)]), "the gain is too small");
        assert_eq!(choose([90, 60, 5, 6]), (true, vec![id(3), id(2)]), "the two nearest share a network");
    }

    /// NODE-36: strangers cannot take the place of the last hub that the user named.
    #[test]
    fn the_nearest_hubs_that_answer_come_first_and_one_place_stays_for_a_named_one() {
        let mut hubs = Hubs::new(&[1, 2].map(hub), Vec::new(), true);
        let homes = |hubs: &Hubs| hubs.homes().map(|hub| (hub.id, hubs.why(&hub.id))).collect::<Vec<_>>();
        assert!(hubs.answer([5, 6, 7].map(hub).to_vec()));
        assert_eq!(homes(&hubs), [(id(5), "nearest"), (id(6), "nearest"), (id(1), "named")]);
        assert!(hubs.answer([5, 2, 6].map(hub).to_vec()));
        assert_eq!(homes(&hubs), [(id(2), "nearest"), (id(5), "nearest"), (id(6), "nearest")]);
        assert!(!hubs.answer([5, 2, 6].map(hub).to_vec()), "nothing new");
    }

    #[test]
    fn hubs_and_relays_follow_the_address_of_their_host_name() {
        let relay = |host, password: &str| Relay {
            addr: ([62, 0, 0, host], 3478).into(),
            transport: RelayTransport::Udp,
            credentials: RelayCredentials::Password {
                username: "u".into(),
                password: password.to_owned().into(),
            },
        };
        let mut hubs = Hubs::new(&[hub(1)], vec![relay(1, "a"), relay(2, "a"), relay(3, "b")], true);
        hubs.set_known(vec![Contact { id: id(1), addrs: vec![([62, 0, 9, 9], 4040).into()] }]);
        hubs.relays_moved(vec![relay(4, "a")]);
        let places: Vec<_> = hubs.relays(id(7)).iter().map(|relay| relay.addr).collect();
        let expected =
            [([62, 0, 0, 4], 3478), ([62, 0, 0, 3], 3478), ([62, 0, 9, 9], 4040), ([62, 0, 9, 9], 443)];
        assert_eq!(places, expected.map(SocketAddr::from));
    }

    #[test]
    fn every_relay_of_the_user_has_an_address_before_any_has_a_second_one() {
        let at = |port| {
            let credentials = RelayCredentials::Node(id(1));
            let relay = |host| Relay {
                addr: ([62, 0, 0, host], port).into(),
                transport: RelayTransport::Udp,
                credentials: credentials.clone(),
            };
            (1..=12).map(relay).collect::<Vec<_>>()
        };
        let mut hubs = Hubs::new(&[], [at(53), at(80)].concat(), true);
        hubs.relays_moved(at(53));
        let ports: Vec<u16> = hubs.relays(id(7)).iter().map(|relay| relay.addr.port()).collect();
        assert_eq!(ports[..4], [53, 80, 53, 80]);
    }

    #[test]
    fn an_extension_of_strangers_is_read_within_bounds() {
        let many: Vec<(ByteArray<32>, Vec<SocketAddr>)> = (1..20)
            .map(|seed| ((*id(seed).as_bytes()).into(), vec![([62, 0, 0, seed], 1).into(); 9]))
            .collect();
        let read = Hubs::read_extension(Some(&minicbor::to_vec(&many).unwrap()));
        assert_eq!((read.len(), read[0].addrs.len()), (HOMES_MAX, ADDRS_MAX));
        for garbage in [&b""[..], b"\xff", b"\x9a\xff\xff\xff\xff", b"text"] {
            assert_eq!(Hubs::read_extension(Some(garbage)), []);
        }
    }

    #[test]
    fn signals_go_through_connected_nodes_first_and_through_none_twice() {
        let hubs = Hubs::new(&[hub(1), hub(2)], Vec::new(), false);
        let connected = BTreeSet::from([id(2), id(5)]);
        let via = hubs.via(&id(9), &[hub(1), hub(9)], [id(5)].into_iter(), &connected);
        let order: Vec<NodeId> = via.iter().map(|via| via.node).collect();
        assert_eq!(order, [id(5), id(2), id(1)]);
    }

    #[test]
    fn configured_relays_come_first_and_hubs_relay_by_udp_and_by_web_tcp() {
        let own = Relay {
            addr: ([62, 0, 0, 9], 3478).into(),
            transport: RelayTransport::Udp,
            credentials: RelayCredentials::Password { username: "u".into(), password: "p".to_owned().into() },
        };
        let hubs = Hubs::new(&[hub(1)], vec![own.clone()], true);
        let relays = hubs.relays(id(7));
        let places: Vec<_> = relays.iter().map(|relay| (relay.addr, relay.transport)).collect();
        let udp = (hub(1).addrs[0], RelayTransport::Udp);
        let tcp = (([62, 0, 0, 1], 443).into(), RelayTransport::Tcp);
        assert_eq!(places, [(own.addr, own.transport), udp, tcp]);
        assert_eq!(hubs.relays(id(1)), [own], "a hub uses no relay of its own");
    }
}
