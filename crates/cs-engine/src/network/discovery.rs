//! Finds the addresses of peers, and knows which of them are wanted.
//!
//! Addresses come from the DHT, the local network, hellos of peers, invitations, and earlier runs.
//! All members of this device's spaces are wanted, and so are its hubs. `dialling` connects them.
//!
//! This node also publishes its own addresses and hubs in the DHT, and the rendezvous keys of its
//! open codes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use cs_dht::{Contact, Dht, LookupId, Mode};
use cs_identity::NodeId;
use cs_transport::mapping::is_global;
use cs_transport::net::NatMapping;

use crate::base::config::Config;
use crate::base::connectivity::Network;
use crate::base::context::Context;
use crate::base::troubles::{Of, Trouble};
use crate::network::announcing::offer_in;
use crate::network::contacts;
use crate::network::dht::Asked;
use crate::network::dialling::Known;
use crate::network::hubs::{self, Hubs};
use crate::network::naming::{NETWORK, Naming};
use crate::network::public_hubs::PublicHubs;
use crate::network::redialling::{Attempts, Budget, Returns};
use crate::network::visits::Visits;

/// A new member of a space is sought only after this time. It dials all members itself.
const NEWCOMER_WAIT: Duration = Duration::from_secs(5);

/// How many times a record of this node is signed again within its lifetime.
pub(super) const RENEWALS: u32 = 6;

/// How often announcing is tried while no node of the DHT is known.
const ANNOUNCE_RETRY: Duration = Duration::from_secs(30);

/// How often a join searches the DHT for its code.
pub(crate) const CODE_INTERVAL: Duration = Duration::from_secs(2);

/// How often the good peers of the routing table are stored.
const SAVE_INTERVAL: Duration = Duration::from_secs(5 * 60);

/// The most addresses that are kept for a peer. The newest stay.
const MAX_ADDRS: usize = 8;

/// The most devices of the local network that are remembered.
const MAX_LAN: usize = 4096;

/// The roles in a peer record, one bit each.
const ROLE_BOOTSTRAP: u8 = 1;
/// The node relays for others, and reports to them the addresses that it sees them at.
const ROLE_HUB: u8 = 2;

/// The purpose of a DHT lookup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Peer(NodeId),
    Code,
    /// Public hubs.
    Hubs,
}

/// A result that the node must act on.
#[derive(Debug)]
pub(crate) enum Found {
    /// A node that offers a code.
    Offer { rendezvous: [u8; 32], peer: NodeId, addrs: Vec<SocketAddr>, hubs: Vec<Contact> },
    /// The addresses of a peer, from its own record.
    Peer { peer: NodeId, addrs: Vec<SocketAddr> },
    /// The DHT has passed on the records that this node held for others. The node may stop.
    Left,
}

pub(crate) struct Discovery {
    pub(crate) dht: Dht,
    /// The lookups of `cosync dht` commands.
    pub(crate) asked: Asked,
    pub(super) known: BTreeMap<NodeId, Known>,
    pub(crate) connected: BTreeSet<NodeId>,
    wanted: BTreeSet<NodeId>,
    /// The members of large spaces that are not dialled (NODE-39).
    distant: BTreeSet<NodeId>,
    /// The wanted peers that are not distant.
    pub(super) dialled: BTreeSet<NodeId>,
    /// The peers that have announced themselves in the present local network.
    pub(crate) lan: BTreeSet<NodeId>,
    /// The members of each space. Only members of a common space may learn of each other.
    pub(super) circles: Vec<BTreeSet<NodeId>>,
    pub(crate) hubs: Hubs,
    pub(crate) public: PublicHubs,
    /// Whether this node is a hub for strangers.
    pub(crate) serves: bool,
    /// Whether the driver announces this node in the local network.
    pub(crate) is_on_lan: bool,
    pub(crate) naming: Naming,
    pub(crate) lookups: BTreeMap<LookupId, Purpose>,
    /// The address that a router maps to this node.
    mapped: Option<SocketAddr>,
    /// The addresses of this node: those that it listens on, and those that peers see.
    pub(crate) addrs: Vec<SocketAddr>,
    pub(crate) roles: u8,
    /// Further DHT keys under which this node publishes its addresses.
    pub(crate) points: BTreeSet<[u8; 32]>,
    announce_at: Duration,
    pub(crate) codes_at: Option<Duration>,
    /// When the record of each offered code is signed again, and the pause before that, which grows.
    pub(super) renewals: BTreeMap<[u8; 32], (Duration, Duration)>,
    save_at: Duration,
    /// Whether all absent peers are about to be dialled again. The node takes this flag.
    pub(crate) is_back: bool,
    pub(super) budget: Budget,
    returns: Returns,
    visits: Visits,
}

impl Discovery {
    pub(crate) fn new(cx: &mut Context, config: Config) -> Self {
        let Config { addrs: listen, bootstrap, is_bootstrap, is_hub, relays, is_hidden, .. } = config;
        let serves = is_bootstrap || is_hub;
        let naming = Naming::new(cx.now, &bootstrap, hubs::nodes_among(&relays), is_bootstrap);
        let mut hubs = Hubs::new(&[], relays, is_hidden && !serves);
        hubs.keeps_named = !serves;
        let mut config = cs_dht::Config::new(cx.unix_ms());
        config.mode = if hubs.hidden { Mode::Client } else { Mode::Server };
        let authorities = bootstrap.iter().map(|c| c.id).chain(is_bootstrap.then_some(cx.me));
        config.is_traced = true;
        config.authorities = authorities.take(cs_dht::MAX_AUTHORITIES).collect();
        let seed = cx.random();
        let mut dht = Dht::new(config, cx.me, cx.now, seed).expect("the default configuration is valid");
        let mut contacts = bootstrap;
        contacts.extend(contacts::load(cx));
        if !contacts.is_empty() {
            dht.bootstrap(cx.now, contacts);
        }
        let public = PublicHubs::new(cx, serves);
        let known =
            contacts::stored_addrs(cx).map(|(peer, addrs)| (peer, Known { addrs, ..Known::default() }));
        let roles = [(is_bootstrap, ROLE_BOOTSTRAP), (serves, ROLE_HUB)];
        let mut discovery = Self {
            known: known.collect(),
            dht,
            asked: Asked::default(),
            connected: BTreeSet::new(),
            wanted: BTreeSet::new(),
            distant: BTreeSet::new(),
            dialled: BTreeSet::new(),
            lan: BTreeSet::new(),
            circles: Vec::new(),
            hubs,
            public,
            serves,
            is_on_lan: true,
            mapped: None,
            naming,
            lookups: BTreeMap::new(),
            visits: Visits::load(cx, if is_hidden { &[] } else { &listen }),
            addrs: listen,
            roles: roles.iter().filter(|(has, _)| *has).map(|(_, role)| role).sum(),
            points: BTreeSet::new(),
            announce_at: cx.now,
            codes_at: None,
            renewals: BTreeMap::new(),
            save_at: cx.now + SAVE_INTERVAL,
            budget: Budget::default(),
            returns: Returns::default(),
            is_back: false,
        };
        discovery.sign_config(cx);
        discovery.review_hubs(cx);
        discovery
    }

    /// Returns the hubs that pass on signals to this node now.
    pub(crate) fn connected_hubs(&self) -> impl Iterator<Item = &Contact> {
        self.hubs.homes().filter(|hub| self.connected.contains(&hub.id))
    }

    /// Returns the nodes through which this one is found: named hubs, and those in use.
    pub(crate) fn bootstrap_nodes(&self) -> Vec<(NodeId, SocketAddr)> {
        contacts::listed(&contacts::merged(self.hubs.known().iter().chain(self.connected_hubs())))
    }

    /// Takes what the transport found out about this node's network: whether strangers can reach
    /// it.
    pub(crate) fn on_network(&mut self, cx: &mut Context, network: &Network) {
        let mapped = network.mapped();
        if mapped != self.mapped {
            self.addrs.retain(|addr| Some(*addr) != self.mapped);
            self.addrs.splice(0..0, mapped);
            self.mapped = mapped;
            self.announce_soon(cx.now);
        }
        // Without a public address, "no NAT" means that all nodes are on this machine.
        let is_local = network.nat.mapping == NatMapping::Public
            && self.addrs.iter().all(|addr| !is_global(addr.ip()) || addr.is_ipv6());
        let Some(is_reached) = network.is_reached(is_local || self.visits.cover(&self.addrs)) else { return };
        let hidden = !is_reached && !self.serves;
        if hidden != self.hubs.hidden {
            self.hubs.hidden = hidden;
            // A node that cannot be reached must not be in routing tables.
            self.dht.set_mode(if hidden { Mode::Client } else { Mode::Server });
            self.announce_soon(cx.now);
            self.seek_hubs(cx);
        }
    }

    /// Notes that a session has come in from the internet without help.
    pub(crate) fn visited(&mut self, cx: &mut Context, network: &Network) {
        self.visits.note(cx, &self.addrs);
        self.on_network(cx, network);
    }

    /// Handles a change of the network, or the end of the machine's sleep. Joins the DHT again and
    /// publishes the new addresses, since others only know the old ones.
    pub(crate) fn network_changed(&mut self, cx: &mut Context, addrs: Vec<SocketAddr>) {
        if !addrs.iter().any(|addr| self.addrs.contains(addr)) {
            self.lan.clear();
        }
        self.addrs = self.mapped.into_iter().chain(addrs).collect();
        self.dht.rejoin(cx.now);
        self.redial_all();
        self.announce_soon(cx.now);
        self.seek_hubs(cx);
    }

    /// Whether an address is in a local network, as far as it shows that.
    pub(crate) fn is_near(&self, addr: SocketAddr) -> bool {
        let is_in_network = |own: &SocketAddr| match (own.ip(), addr.ip()) {
            (IpAddr::V6(own), IpAddr::V6(other)) => own.segments()[..4] == other.segments()[..4],
            _ => false,
        };
        !is_global(addr.ip()) || self.addrs.iter().any(is_in_network)
    }

    /// Notes that a peer has announced itself in the local network.
    pub(crate) fn heard_of(&mut self, peer: &NodeId) {
        self.lan.extend((self.lan.len() < MAX_LAN).then_some(*peer));
        self.returned(peer);
    }

    /// Ends the wait for a peer that is known to run again.
    pub(crate) fn returned(&mut self, peer: &NodeId) {
        if let Some(known) = self.known.get_mut(peer).filter(|known| known.attempts.is_absent()) {
            known.attempts = Attempts::default();
        }
    }

    pub(crate) fn tell_relays(&self, cx: &mut Context) {
        cx.outbox.relays(self.hubs.relays(cx.me));
    }

    /// Takes the addresses at which a member serves as a hub. Empty if it does not.
    pub(crate) fn served_by(&mut self, cx: &mut Context, member: NodeId, addrs: Vec<SocketAddr>) {
        if self.hubs.serves(member, addrs) {
            self.tell_relays(cx);
            self.announce_soon(cx.now);
        }
    }

    /// Returns the members of all spaces of this device.
    pub(crate) fn wanted(&self) -> &BTreeSet<NodeId> {
        &self.wanted
    }

    /// Returns all peers whose addresses are stored: present and former members.
    pub(crate) fn remembered(&self, cx: &Context) -> BTreeSet<NodeId> {
        contacts::stored_addrs(cx).map(|(peer, _)| peer).collect()
    }

    /// Sets which peers must be connected. `circles` are the members of each space.
    pub(crate) fn want(
        &mut self,
        cx: &mut Context,
        wanted: BTreeSet<NodeId>,
        circles: Vec<BTreeSet<NodeId>>,
    ) {
        let has_same_spaces = std::mem::replace(&mut self.circles, circles).len() == self.circles.len();
        for peer in wanted.difference(&self.wanted) {
            if has_same_spaces
                && self.circles.iter().any(|it| it.contains(peer) && !it.is_disjoint(&self.wanted))
            {
                self.known.entry(*peer).or_insert_with(|| Known {
                    attempts: Attempts::after(cx.now, NEWCOMER_WAIT),
                    ..Known::default()
                });
            }
            // The addresses may be from before the peer was wanted, as with a device that has just
            // joined. They are stored now, to survive a restart.
            if let Some(known) = self.known.get(peer).filter(|known| !known.addrs.is_empty()) {
                contacts::keep_addrs(cx, peer, &known.addrs);
            }
        }
        self.dialled = &wanted - &self.distant;
        self.wanted = wanted;
    }

    /// Returns the wanted peers that are not dialled.
    pub(crate) fn distant(&self) -> &BTreeSet<NodeId> {
        &self.distant
    }

    pub(crate) fn set_distant(&mut self, distant: BTreeSet<NodeId>) {
        self.dialled = &self.wanted - &distant;
        self.distant = distant;
    }

    /// Takes the hubs that a large space gives this device. `None` if it has no such space.
    pub(crate) fn set_share(&mut self, cx: &mut Context, share: Option<Vec<NodeId>>) {
        if self.hubs.share != share {
            let was_large = std::mem::replace(&mut self.hubs.share, share).is_some();
            if was_large != self.hubs.share.is_some() {
                self.seek_hubs(cx);
            }
            self.tell_relays(cx);
            self.announce_soon(cx.now);
        }
    }

    /// Adds addresses of a peer. They are tried at once if the peer is wanted or is being dialled.
    pub(crate) fn learn(&mut self, cx: &mut Context, peer: NodeId, addrs: &[SocketAddr]) {
        let known = self.known.entry(peer).or_default();
        let fresh: Vec<SocketAddr> = addrs.iter().copied().filter(|a| !known.addrs.contains(a)).collect();
        if fresh.is_empty() {
            return;
        }
        known.addrs.splice(0..0, fresh.iter().copied());
        known.addrs.truncate(MAX_ADDRS);
        known.attempts = Attempts::default();
        let joins_a_dial = known.dialling;
        if self.wanted.contains(&peer) {
            contacts::keep_addrs(cx, &peer, &known.addrs);
        }
        if joins_a_dial {
            self.dial(cx, peer, fresh);
        }
    }

    pub(crate) fn addrs_of(&self, peer: &NodeId) -> Vec<SocketAddr> {
        let of_hub = self.hubs.known().iter().find(|hub| hub.id == *peer).map(|hub| &hub.addrs);
        let known = self.known.get(peer).map(|known| &known.addrs);
        known.filter(|addrs| !addrs.is_empty()).or(of_hub).cloned().unwrap_or_default()
    }

    /// Notes the hubs that a peer's record names.
    pub(crate) fn learn_hubs_of(&mut self, peer: NodeId, hubs: Vec<Contact>) {
        self.known.entry(peer).or_default().hubs = hubs;
    }

    pub(crate) fn connected(&mut self, cx: &mut Context, peer: NodeId, addr: SocketAddr) {
        self.connected.insert(peer);
        let known = self.known.entry(peer).or_default();
        let was_cut_off = known.attempts.is_absent() && self.returns.ends_a_cut(cx.now, known.dialling);
        (known.dialling, known.is_knocked, known.attempts, known.look_wait) = Default::default();
        known.last_addr = Some(addr);
        if let Some((since, _)) = known.lost.take().filter(|(_, lost)| !lost.contains(&addr)) {
            cx.troubles.begin(since, Trouble::Address, Of::Peer(peer));
            cx.healed(Trouble::Address, Of::Peer(peer));
        }
        if was_cut_off {
            self.redial_all();
        }
        let contact = Contact { id: peer, addrs: vec![addr] };
        self.dht.introduce(cx.now, &contact);
        self.ask_for_config(cx, &contact);
        self.home_changed(cx, &peer);
    }

    /// Renews the record if a hub of this node connected or disconnected, since the record names
    /// connected hubs.
    fn home_changed(&mut self, cx: &Context, peer: &NodeId) {
        if self.hubs.homes().any(|hub| hub.id == *peer) {
            self.announce_soon(cx.now);
        }
    }

    pub(crate) fn disconnected(&mut self, cx: &mut Context, peer: NodeId) {
        self.connected.remove(&peer);
        let known = self.known.entry(peer).or_default();
        known.absence = None;
        known.attempts.failed(cx.now);
        self.home_changed(cx, &peer);
        self.served_by(cx, peer, Vec::new());
    }

    /// Returns the next time at which something is due.
    pub(crate) fn timeout(&self) -> Option<Duration> {
        let own = [
            Some(self.announce_at),
            self.codes_at,
            Some(self.save_at),
            Some(self.naming.renew_at),
            self.dht.poll_timeout(),
            self.public.timeout(),
        ];
        own.into_iter().flatten().chain(self.next_dial_at()).min()
    }

    /// Dials peers, publishes records and stores contacts, as far as that is due. `offered` has the
    /// rendezvous keys of this node's open codes, and `sought` those of its joins.
    pub(crate) fn handle_timeout(&mut self, cx: &mut Context, offered: &[[u8; 32]], sought: &[[u8; 32]]) {
        self.dht.handle_timeout(cx.now);
        self.on_hubs_timeout(cx);
        self.renew_config(cx);
        self.dial_wanted(cx);
        if self.announce_at <= cx.now {
            let announced = self.announce(cx);
            let interval = self.dht.record_lifetime() / RENEWALS;
            self.announce_at = cx.now + if announced { interval } else { ANNOUNCE_RETRY };
        }
        if self.codes_at.is_some_and(|at| at <= cx.now) {
            let wanted = !offered.is_empty() || !sought.is_empty();
            self.codes_at = wanted.then_some(cx.now + CODE_INTERVAL);
            if !sought.is_empty() {
                cx.outbox.search_lan();
            }
            if wanted && self.dht.has_contacts() {
                self.meet(cx, offered, sought);
            }
        }
        if self.save_at <= cx.now {
            self.save_at = cx.now + SAVE_INTERVAL;
            self.save(cx);
        }
    }

    /// Searches for codes at once, after the offered or sought ones changed.
    pub(crate) fn codes_changed(&mut self, now: Duration) {
        self.codes_at = Some(now);
    }

    /// Plans a new announcement, after the addresses or spaces of this node changed.
    pub(crate) fn announce_soon(&mut self, now: Duration) {
        self.announce_at = self.announce_at.min(now);
    }

    /// Forwards the DHT's messages to the outbox, and returns the results of its lookups.
    pub(crate) fn drain(&mut self, cx: &mut Context) -> Vec<Found> {
        let mut found = Vec::new();
        while let Some(output) = self.dht.poll_output() {
            match output {
                cs_dht::Output::Request { rpc, to, addr, bytes } => {
                    cx.outbox.rpc(rpc.0, to, addr, bytes);
                }
                cs_dht::Output::Reply { token, bytes } => cx.outbox.rpc_reply(token, bytes),
                cs_dht::Output::Event(event) => {
                    self.asked.on_event(cx, &event);
                    self.on_event(cx, event, &mut found);
                }
            }
        }
        found
    }

    fn on_event(&mut self, cx: &mut Context, event: cs_dht::Event, found: &mut Vec<Found>) {
        match event {
            cs_dht::Event::Isolated => cx.trouble(Trouble::Table, Of::Me),
            cs_dht::Event::Bootstrapped { .. } => {
                cx.healed(Trouble::Table, Of::Me);
                self.redial_all();
                self.save(cx);
                cx.store.keep_jottings();
                if self.codes_at.is_some() {
                    self.codes_at = Some(cx.now);
                }
            }
            cs_dht::Event::Peer { lookup, id, record, .. } => {
                self.lookups.remove(&lookup);
                if let Some(known) = self.known.get_mut(&id) {
                    known.lookup = false;
                }
                if let Some(record) = record {
                    let addrs = record.addrs.clone();
                    self.learn_hubs_of(id, Hubs::read_extension(record.extensions.find(hubs::EXTENSION)));
                    self.learn(cx, id, &addrs);
                    found.push(Found::Peer { peer: id, addrs });
                }
                self.found_hub(cx, id);
            }
            cs_dht::Event::Providers { lookup, records, .. } => {
                let others = records.iter().filter(|record| record.publisher != cx.me);
                match self.lookups.remove(&lookup) {
                    Some(Purpose::Code) => found.extend(others.filter_map(|record| offer_in(record))),
                    Some(Purpose::Hubs) => {
                        let hubs =
                            others.filter_map(|it| Some((it.publisher, minicbor::decode(&it.payload).ok()?)));
                        let hubs = hubs.collect();
                        self.found_hubs(cx, hubs);
                    }
                    Some(Purpose::Peer(_)) | None => {}
                }
            }
            cs_dht::Event::NetworkConfig(config) => {
                cx.store.put_local(NETWORK, config.bytes());
                self.review_hubs(cx);
            }
            cs_dht::Event::Left => found.push(Found::Left),
            cs_dht::Event::Expiring { .. } => self.announce_soon(cx.now),
            _ => {}
        }
    }

    /// Informs the DHT that this node leaves, and stores its good peers. [`Found::Left`] follows.
    pub(crate) fn leave(&mut self, cx: &mut Context) {
        self.dht.leave(cx.now);
        self.save(cx);
    }

    /// Stores the good peers of the routing table, so that the next start needs no bootstrap node.
    pub(crate) fn save(&self, cx: &mut Context) {
        contacts::save(cx, self.dht.contacts());
    }
}
