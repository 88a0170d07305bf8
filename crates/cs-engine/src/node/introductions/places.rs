//! Passes the addresses of keepers, and of members that are hubs, on to the members of a space (NODE-90).
//!
//! An older node knows no statements about hubs. It gets and gives the named hubs in the same way.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use cs_identity::{NodeId, Rights};
use cs_proto::wire::{ABILITY_TEAM, Introducing, MAX_INTRODUCED, NamedHub, Place};

use super::{hubs, send};
use crate::backup::is_keeper;
use crate::base::context::Context;
use crate::base::ports::SessionId;
use crate::network::contacts;
use crate::network::discovery::Discovery;
use crate::node::peers::{Peer, Peers};
use crate::node::serving::places;
use crate::space::spaces::Spaces;

/// The most addresses of a place that are sent or used.
const ADDRS_MAX: usize = 4;

/// The most places that wait until their node is known as a member.
const WAITING_MAX: usize = 64;

/// The places that were sent and received.
#[derive(Default)]
pub(super) struct Places {
    /// For each session, the nodes that were sent on it, each with its first address and whether it was named.
    sent: BTreeMap<SessionId, BTreeSet<(NodeId, SocketAddr, bool)>>,
    waiting: BTreeMap<NodeId, Vec<SocketAddr>>,
}

impl Places {
    /// Sends each member the connected hubs and keepers that it has not got in this session.
    pub(super) fn send_new(
        &mut self,
        cx: &mut Context,
        spaces: &Spaces,
        peers: &Peers,
        discovery: &Discovery,
    ) {
        let sessions: BTreeSet<SessionId> = peers.values().map(|peer| peer.session).collect();
        self.sent.retain(|session, _| sessions.contains(session));
        let serving: BTreeSet<NodeId> = discovery.hubs.members().collect();
        for space in spaces.values().filter(|space| !space.keepers.is_keeper()) {
            let rights = |id: &NodeId| space.replica.members.rights_of(cx, id);
            let readers: Vec<&NodeId> =
                space.links.keys().filter(|id| rights(id).contains(Rights::READ)).collect();
            let members = space.links.keys().filter(|id| is_keeper(rights(id)) || serving.contains(*id));
            let members = members.filter_map(|id| Some((*id, addrs_of(id, peers, discovery)?, false)));
            let known = |hub: NamedHub| discovery.hubs.known().iter().find(|it| it.id == hub.id);
            let named = hubs::of_space(cx, space).into_iter().filter_map(known);
            let named = named.map(|hub| (hub.id, contacts::best(&hub.addrs), true));
            let helpers: Vec<_> = named.chain(members).take(MAX_INTRODUCED).collect();
            for (reader, peer) in readers.into_iter().filter_map(|id| Some((id, peers.get(id)?))) {
                let sent = self.sent.entry(peer.session).or_default();
                let is_older = peer.abilities & ABILITY_TEAM == 0;
                let new = helpers.iter().filter(|(id, addrs, is_named)| {
                    id != reader && (is_older || !is_named) && sent.insert((*id, addrs[0], *is_named))
                });
                let new = new.map(|(id, addrs, is_named)| {
                    Place::new((*id.as_bytes()).into(), addrs.clone(), *is_named)
                });
                let new: Vec<Place> = new.collect();
                if !new.is_empty() {
                    send(cx, peer, Introducing::Places(new));
                }
            }
        }
    }

    /// Takes the places that a member sent. A hub learns the addresses of its users, so only a manager names one.
    pub(super) fn take(
        &mut self,
        cx: &mut Context,
        spaces: &mut Spaces,
        (from, peer): (NodeId, &Peer),
        places: Vec<Place>,
    ) {
        let mut named = Vec::new();
        for Place { node, mut addrs, is_named_hub, .. } in places {
            let Some(id) = NodeId::from_bytes(&node.0).ok().filter(|id| *id != cx.me) else { continue };
            addrs.truncate(ADDRS_MAX);
            if is_named_hub && peer.abilities & ABILITY_TEAM == 0 && !addrs.is_empty() {
                named.push(NamedHub::new(id, contacts::best(&addrs), None));
            }
            if self.waiting.len() >= WAITING_MAX {
                self.waiting.pop_first();
            }
            self.waiting.insert(id, addrs);
        }
        for space in spaces.values_mut().filter(|_| !named.is_empty()) {
            if space.replica.members.rights_of(cx, &from).contains(Rights::MANAGE) {
                hubs::hear(cx, space, &named);
            }
        }
    }

    /// Uses the places of members. A place may arrive before the statement that admits its node.
    pub(super) fn use_known(&mut self, cx: &mut Context, discovery: &mut Discovery) {
        let known: Vec<_> = self.waiting.extract_if(.., |id, _| discovery.wanted().contains(id)).collect();
        for (id, addrs) in known {
            if !discovery.connected.contains(&id) {
                discovery.learn(cx, id, &addrs);
            }
        }
    }
}

/// Returns the addresses of a connected node, the public ones first. The list is not empty.
fn addrs_of(id: &NodeId, peers: &Peers, discovery: &Discovery) -> Option<Vec<SocketAddr>> {
    let used = peers.get(id)?.addr;
    let mut addrs = places(&[used]);
    for addr in places(&discovery.addrs_of(id)).into_iter().take(ADDRS_MAX - 1).chain([used]) {
        if !addrs.contains(&addr) {
            addrs.push(addr);
        }
    }
    Some(addrs)
}
