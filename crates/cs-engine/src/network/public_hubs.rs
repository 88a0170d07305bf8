//! Finds public hubs and chooses among them by measurement (NODE-36).
//!
//! The hubs that the user or the network's configuration named may be far away, full or gone. So a
//! node that strangers cannot reach asks hubs for others, probes them, and attaches itself to the
//! nearest ones in different networks. [`Roles`] decides that. No node becomes a public hub by
//! itself: its user must choose that.
//!
//! A node whose spaces name their hubs chooses only among the named ones (NODE-148). Any other node
//! searches the DHT for hubs when none of its own answers. A hub without a parent in the
//! tree searches the DHT every 2 minutes.
//!
//! Hubs and the nodes that use them form a tree ([`Tree`]), which counts them for `cosync net`.
//!
//! The messages are sealed datagrams like those of the DHT, and their first byte distinguishes
//! them. Hubs of the first version do not answer them. Such hubs are used only if they were named
//! (see `hubs`).
//!
//! Each datagram costs a hub a handshake. So a message of the tree between a hub and a node that
//! uses it has no datagram of its own. It waits for the next probe, or for the answer to it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use cs_dht::Contact;
use cs_identity::NodeId;
use cs_proto::api::NetCount;
use cs_proto::build;
use cs_shard::wire::{Attach, MAX_HINTS, RolesMessage};
use cs_shard::{
    Limits, Metric, Quantiles, Role, Roles, RolesConfig, RolesEvent, RolesInput, RolesOutput, Subnet,
    Summary, Tree, TreeInput, TreeOutput, Zone,
};
use cs_transport::mapping::is_global;

use crate::base::context::Context;
use crate::base::troubles::Improved;
use crate::network::discovery::{Discovery, Purpose};
use crate::network::reporting::{REPORT_INTERVAL, tree_of};

/// The first byte of a message of [`Roles`]. A message of [`Tree`] comes before that message, with
/// its length in one byte. Datagrams of the DHT begin with 1.
const ROLES: u8 = b'R';
/// The first byte of a message of [`Tree`] alone.
const TREE: u8 = b'T';

/// This bit in a request's number marks a request of this module, as opposed to one of the DHT.
const OURS: u64 = 1 << 63;

/// The first and the longest pause between searches that find no hub. Each pause is twice as long
/// as the last.
const RESTS: [Duration; 2] = [Duration::from_secs(10), Duration::from_secs(10 * 60)];

/// The time between two probes of a hub, and between two questions for other hubs, while only named hubs may be
/// used. Few are there to choose from, and sessions watch those in use. A hub forgets a node after 75 s.
const AMONG_NAMED: (Duration, Duration) = (Duration::from_secs(60), Duration::from_secs(10 * 60));

/// How often a hub without a parent searches the DHT for others. This lets separate trees join.
const ROOT_SEARCH: Duration = Duration::from_secs(120);

/// The most hubs whose addresses are searched for at a time.
const NAMED_MAX: usize = 16;

/// The metric that counts hubs.
const HUBS: Metric = 1;
/// The metric for the distribution of round trips from each node to its nearest hub, in
/// milliseconds.
const ROUND_TRIP: Metric = 1;

pub(crate) struct PublicHubs {
    roles: Roles,
    tree: Tree,
    /// The nodes that report to this hub.
    children: BTreeMap<NodeId, Child>,
    /// The message of the tree that goes with the next message of [`Roles`] to a node.
    waiting: BTreeMap<NodeId, Vec<u8>>,
    /// Hubs that others named, and whose addresses are not known yet.
    named: BTreeSet<NodeId>,
    /// When this node next searches for hubs, after it found none. `Duration::MAX` while it needs
    /// no hub.
    rests_until: Option<Duration>,
    next_rest: Duration,
    /// The nearest hub.
    home: Option<NodeId>,
    /// When this hub may next search for other hubs, if it is the root of its tree.
    search_at: Duration,
    requests: u64,
}

struct Child {
    addr: SocketAddr,
    is_hub: bool,
}

/// The sender of the request that is being answered.
struct Asker {
    id: NodeId,
    addr: SocketAddr,
    token: u64,
}

impl PublicHubs {
    pub(crate) fn new(cx: &mut Context, serves: bool) -> Self {
        let config = RolesConfig {
            initial: if serves { Role::Hub } else { Role::Leaf },
            is_pinned: true,
            ..RolesConfig::default()
        };
        let (now, me) = (cx.now, cx.me);
        let roles = Roles::new(config, me, now, cx.random()).expect("the settings are constant");
        let limits = Limits {
            sums: BTreeMap::from([(HUBS, 1)]),
            quantiles: BTreeMap::from([(ROUND_TRIP, 1)]),
            ..Limits::default()
        };
        let tree = tree_of(limits, REPORT_INTERVAL, cx.unix_ms(), me, now, cx.random());
        let (children, named) = (BTreeMap::new(), BTreeSet::new());
        Self {
            roles,
            tree,
            children,
            waiting: BTreeMap::new(),
            named,
            rests_until: None,
            next_rest: RESTS[0],
            home: None,
            search_at: now,
            requests: 0,
        }
    }

    fn rest(&mut self, now: Duration) {
        self.rests_until = Some(now + self.next_rest);
        self.next_rest = RESTS[1].min(self.next_rest * 2);
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.rests_until
            .or_else(|| self.roles.poll_timeout().into_iter().chain(self.tree.poll_timeout()).min())
    }

    /// Returns the totals of the public network, as far as this node knows them. `None` if no hub
    /// was counted.
    pub(crate) fn count(&self, now: Duration) -> Option<NetCount> {
        let digest = self.tree.view(now);
        let hubs = digest.sums.get(&HUBS).copied().filter(|hubs| *hubs > 0)?;
        let round_trip_ms = digest.quantiles.get(&ROUND_TRIP).map(|spread| spread.p50);
        Some(build!(NetCount { nodes: digest.nodes, hubs, round_trip_ms, age_s: digest.age_ms / 1000 }))
    }

    /// Returns the round trip to a hub, if this node is attached to it.
    pub(crate) fn round_trip(&self, hub: &NodeId) -> Option<Duration> {
        self.roles.attached().find(|(id, _)| id == hub)?.1
    }

    /// Returns how many nodes use a hub.
    pub(crate) fn load(&self, hub: &NodeId) -> Option<u64> {
        self.roles.leaves_of(hub).map(|leaves| leaves as u64)
    }

    /// Returns the datagram with a message of [`Roles`], and with the message that waited for it.
    fn datagram_of_roles(&mut self, to: &NodeId, message: &[u8]) -> Vec<u8> {
        let of_tree = self.waiting.remove(to).unwrap_or_default();
        [&[ROLES, of_tree.len() as u8], &of_tree[..], message].concat()
    }

    /// Returns the datagram with a message of [`Tree`]. `None` if the message waits instead.
    fn datagram_of_tree(&mut self, to: NodeId, message: Vec<u8>) -> Option<Vec<u8>> {
        let may_wait = match self.roles.role() {
            Role::Hub => self.children.get(&to).is_some_and(|child| !child.is_hub),
            Role::Leaf => self.home == Some(to),
        };
        if may_wait && message.len() <= usize::from(u8::MAX) {
            self.waiting.insert(to, message);
            return None;
        }
        Some([&[TREE], &message[..]].concat())
    }

    fn own_summary(&self) -> Summary {
        let mut summary = Summary::of_one();
        summary.sums.insert(HUBS, u64::from(self.roles.role() == Role::Hub));
        if let Some(round_trip) = self.roles.attached().filter_map(|(_, round_trip)| round_trip).min() {
            let mut round_trips = Quantiles::default();
            round_trips.insert(round_trip.as_millis() as u64);
            summary.quantiles.insert(ROUND_TRIP, round_trips);
        }
        summary
    }
}

/// Whether an answer belongs to a request of this module.
pub(crate) fn is_ours(rpc: u64) -> bool {
    rpc & OURS != 0
}

/// Whether a request is for this module.
pub(crate) fn is_for_hubs(request: &[u8]) -> bool {
    matches!(request.first(), Some(&(ROLES | TREE)))
}

/// Returns the most bytes that a hub answers to a request, which must be padded to that length.
pub(super) fn longest_answer(request: &[u8]) -> usize {
    /// The most bytes of a reply with the two bytes before it, and of each hub that it names.
    const REPLY: (usize, usize) = (96, 42);
    match RolesMessage::from_bytes(messages(request).1) {
        Ok(RolesMessage::Probe(probe)) if probe.level == 0 => {
            let of_tree = if probe.attach == Attach::Home { usize::from(u8::MAX) } else { 0 };
            of_tree + REPLY.0 + if probe.wants_hubs { MAX_HINTS * REPLY.1 } else { 0 }
        }
        _ if request == [ROLES] => 1,
        _ => cs_transport::wire::MAX_RPC,
    }
}

/// Returns the messages of [`Tree`] and of [`Roles`] in a datagram. Either may be empty.
fn messages(datagram: &[u8]) -> (&[u8], &[u8]) {
    match datagram {
        [ROLES, length, rest @ ..] => rest.split_at_checked(usize::from(*length)).unwrap_or_default(),
        [TREE, rest @ ..] => (rest, &[]),
        _ => (&[], &[]),
    }
}

fn ids(hubs: &[Contact]) -> Vec<NodeId> {
    hubs.iter().map(|hub| hub.id).collect()
}

impl Discovery {
    /// Handles a request of a hub, or of a node that uses this one.
    pub(crate) fn on_hub_request(
        &mut self,
        cx: &mut Context,
        (id, addr): (NodeId, SocketAddr),
        bytes: &[u8],
        token: u64,
    ) {
        if let Some(child) = self.public.children.get_mut(&id) {
            child.addr = addr;
        }
        self.take_from_hub(cx, id, Subnet::of(addr.ip()), bytes);
        self.pump_hubs(cx, Some(Asker { id, addr, token }));
    }

    /// Handles an answer. Old hubs answer that they do not know the request.
    pub(crate) fn on_hub_answer(&mut self, cx: &mut Context, from: NodeId, bytes: &[u8]) {
        self.answered(cx, from);
        self.take_from_hub(cx, from, Subnet::default(), bytes);
        self.pump_hubs(cx, None);
    }

    /// Passes the messages of a datagram to [`Tree`] and [`Roles`]. Both ignore invalid messages.
    fn take_from_hub(&mut self, cx: &Context, from: NodeId, subnet: Subnet, datagram: &[u8]) {
        let (PublicHubs { roles, tree, .. }, (of_tree, of_roles)) = (&mut self.public, messages(datagram));
        let _ = tree.handle_input(cx.now, TreeInput::Message { from, bytes: of_tree });
        let _ = roles.handle_input(cx.now, RolesInput::Message { from, subnet, bytes: of_roles });
    }

    /// Probes hubs and reports to them, if it is time.
    pub(crate) fn on_hubs_timeout(&mut self, cx: &mut Context) {
        if self.public.timeout().is_none_or(|at| at > cx.now) {
            return;
        }
        if self.public.rests_until.take().is_some() {
            self.public.roles.resume(cx.now);
        }
        if self.serves && self.public.roles.home().is_none() && self.public.search_at <= cx.now {
            self.public.search_at = cx.now + ROOT_SEARCH;
            self.search_hubs(cx);
        }
        let summary = self.public.own_summary();
        self.public.tree.set_local(cx.now, summary);
        self.public.roles.handle_timeout(cx.now);
        self.public.tree.handle_timeout(cx.now);
        self.pump_hubs(cx, None);
    }

    /// Returns the network of this node's public address. It prefers IPv4, which most neighbours
    /// have.
    pub(crate) fn public_network(&self) -> Option<Subnet> {
        let public = self.addrs.iter().map(|addr| addr.ip()).filter(|ip| is_global(*ip));
        public.min_by_key(|ip| ip.to_canonical().is_ipv6()).map(Subnet::of)
    }

    /// Starts or stops the search for hubs, after the network changed or more hubs became known.
    pub(crate) fn seek_hubs(&mut self, cx: &mut Context) {
        let zone = self.public_network().map_or(Zone(0), |network| Zone(network.0));
        self.public.roles.set_zone(zone);
        let RolesConfig { probe_interval, explore_interval, .. } = RolesConfig::default();
        let (probe, explore) = if self.serves || self.hubs.may_search {
            (probe_interval, explore_interval)
        } else {
            AMONG_NAMED
        };
        self.public.roles.set_intervals(probe, explore).expect("the settings are constant");
        if self.hubs.hidden && self.hubs.has_choice() || self.serves {
            (self.public.rests_until, self.public.next_rest) = (None, RESTS[0]);
            self.public.roles.resume(cx.now);
            let known = ids(self.hubs.known());
            self.public.roles.learn(cx.now, &known);
        } else {
            self.public.rests_until = Some(Duration::MAX);
            self.public.roles.suspend(cx.now);
        }
        self.pump_hubs(cx, None);
    }

    /// Whether this node may send anything to a hub. A probe shows the hub its ID and address.
    fn may_use(&self, hub: &NodeId) -> bool {
        self.serves || self.hubs.may_search || self.hubs.is_named(hub)
    }

    fn search_hubs(&mut self, cx: &mut Context) {
        if !self.serves && !self.hubs.may_search {
            return self.public.rest(cx.now);
        }
        match self.dht.find_providers(cx.now, meeting_point()) {
            Ok(lookup) => drop(self.lookups.insert(lookup, Purpose::Hubs)),
            Err(_) => self.found_hubs(cx, Vec::new()),
        }
    }

    /// Takes hubs that the DHT named.
    pub(crate) fn found_hubs(&mut self, cx: &mut Context, hubs: Vec<(NodeId, Vec<SocketAddr>)>) {
        if hubs.is_empty() && !self.serves {
            return self.public.rest(cx.now);
        }
        hubs.iter().for_each(|(id, addrs)| self.learn(cx, *id, addrs));
        let ids: Vec<NodeId> = hubs.into_iter().map(|(id, _)| id).collect();
        self.public.roles.learn(cx.now, &ids);
        self.pump_hubs(cx, None);
    }

    /// Probes a hub whose address was searched for, if it was found.
    pub(crate) fn found_hub(&mut self, cx: &mut Context, id: NodeId) {
        if self.public.named.remove(&id) && self.addr_of(&id).is_some() {
            self.public.roles.learn(cx.now, &[id]);
            self.pump_hubs(cx, None);
        }
    }

    /// Handles the outputs of [`Roles`] and [`Tree`]. The first message to `asker` is sent as the
    /// reply to its request.
    fn pump_hubs(&mut self, cx: &mut Context, asker: Option<Asker>) {
        let mut answer = None;
        while let Some((to, bytes)) = self.next_datagram(cx, asker.as_ref()) {
            match &asker {
                Some(asker) if asker.id == to && answer.is_none() => answer = Some(bytes),
                Some(asker) if asker.id == to => self.tell_hub(cx, to, asker.addr, bytes),
                _ => self.tell_node(cx, to, bytes),
            }
        }
        if let Some(Asker { token, .. }) = asker {
            // Without an answer, the asker would repeat its message.
            cx.outbox.rpc_reply(token, answer.unwrap_or_else(|| vec![ROLES]));
        }
        self.use_attached(cx);
    }

    /// Handles outputs until one of them must be sent. Those of the tree come first, so that they
    /// can go with a message of [`Roles`].
    fn next_datagram(&mut self, cx: &mut Context, asker: Option<&Asker>) -> Option<(NodeId, Vec<u8>)> {
        loop {
            while let Some(output) = self.public.tree.poll_output() {
                if let TreeOutput::Send { to, bytes } = output
                    && let Some(datagram) = self.public.datagram_of_tree(to, bytes)
                {
                    return Some((to, datagram));
                }
            }
            match self.public.roles.poll_output()? {
                RolesOutput::Send { to, bytes } => {
                    return Some((to, self.public.datagram_of_roles(&to, &bytes)));
                }
                RolesOutput::Event(event) => self.on_hub_event(cx, event, asker),
            }
        }
    }

    fn on_hub_event(&mut self, cx: &mut Context, event: RolesEvent, asker: Option<&Asker>) {
        let public = &mut self.public;
        match event {
            RolesEvent::Place { level, parent } => {
                public.tree.set_place(cx.now, level, parent);
                let homes = [std::mem::replace(&mut public.home, parent), parent];
                public.waiting.retain(|to, _| Some(*to) != homes[0]);
                if let [Some(before), Some(after)] = homes.map(|hub| public.round_trip(&hub?)) {
                    cx.improved(Improved::Hub, before.as_millis() as u64, after.as_millis() as u64);
                }
            }
            RolesEvent::Child { id, level } => {
                public.tree.admit(cx.now, id, level);
                let addr = asker.filter(|asker| asker.id == id).map(|asker| asker.addr);
                public.children.extend(addr.map(|addr| (id, Child { addr, is_hub: level > 0 })));
            }
            RolesEvent::ChildGone { id } => {
                public.tree.dismiss(cx.now, id);
                public.children.remove(&id);
                public.waiting.remove(&id);
            }
            RolesEvent::Isolated => self.search_hubs(cx),
            // No node changes its role by itself.
            RolesEvent::Role(_) => {}
        }
    }

    /// Sends a message to a node, if its address is known. Otherwise the address is searched for.
    fn tell_node(&mut self, cx: &mut Context, to: NodeId, bytes: Vec<u8>) {
        match self.public.children.get(&to).map(|child| child.addr).or_else(|| self.addr_of(&to)) {
            _ if !self.may_use(&to) => {}
            Some(addr) => self.tell_hub(cx, to, addr, bytes),
            None if self.public.named.len() >= NAMED_MAX => {}
            None => {
                self.public.named.insert(to);
                self.look_up(cx, to);
            }
        }
    }

    /// Sends a datagram without a message, which every node answers.
    pub(super) fn knock(&mut self, cx: &mut Context, to: NodeId, addr: SocketAddr) {
        self.tell_hub(cx, to, addr, vec![ROLES]);
    }

    fn tell_hub(&mut self, cx: &mut Context, to: NodeId, addr: SocketAddr, bytes: Vec<u8>) {
        self.public.requests += 1;
        cx.outbox.rpc(OURS | self.public.requests, to, addr, bytes);
    }

    fn addr_of(&self, hub: &NodeId) -> Option<SocketAddr> {
        // The address of a session is of a family that this machine has.
        let used = self.known.get(hub).filter(|_| self.connected.contains(hub)).and_then(|it| it.last_addr);
        used.or_else(|| self.addrs_of(hub).first().copied())
    }

    /// Makes this node use the hubs that it is attached to, the nearest first.
    fn use_attached(&mut self, cx: &mut Context) {
        let mut attached: Vec<(Option<Duration>, NodeId)> =
            self.public.roles.attached().map(|(id, round_trip)| (round_trip, id)).collect();
        attached.retain(|(_, id)| self.may_use(id));
        attached.sort_unstable();
        // Round trips vary, and each new order would move this node's addresses to other relays.
        let (before, ids) = (self.hubs.answering(), BTreeSet::from_iter(attached.iter().map(|(_, id)| *id)));
        if ids == before.iter().copied().collect() {
            attached.sort_by_key(|(_, id)| before.iter().position(|it| it == id));
        }
        let contact = |(_, id): (_, NodeId)| Contact { id, addrs: self.addrs_of(&id) };
        let attached: Vec<Contact> = attached.into_iter().map(contact).collect();
        let before = self.connected_homes();
        if self.hubs.answer(attached) {
            self.tell_relays(cx);
        }
        if self.connected_homes() != before {
            self.announce_soon(cx.now);
        }
    }

    /// Returns the hubs that this node's record names. It is a set, so a change of their order does
    /// not cause a new record.
    fn connected_homes(&self) -> BTreeSet<NodeId> {
        self.connected_hubs().map(|hub| hub.id).collect()
    }
}

/// Returns the key under which hubs publish their addresses in the DHT.
pub(crate) fn meeting_point() -> [u8; 32] {
    blake3::derive_key("cosync 2026 public hubs", &[])
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_datagram_has_both_messages_whole_or_none(length: u8, rest: Vec<u8>) {
            let datagram = [&[ROLES, length], &rest[..]].concat();
            let (of_tree, of_roles) = messages(&datagram);
            let expected = if rest.len() < length.into() { (0, Vec::new()) } else { (length.into(), rest) };
            prop_assert_eq!((of_tree.len(), [of_tree, of_roles].concat()), expected);
        }
    }
}
