//! Passes the addresses of hubs and keepers on to the members of a space (NODE-90).

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use cs_dht::Contact;
use cs_identity::{NodeId, Rights};
use cs_proto::wire::{Introducing, MAX_INTRODUCED, Place};

use super::send;
use crate::backup::is_keeper;
use crate::base::context::Context;
use crate::base::ports::SessionId;
use crate::network::discovery::Discovery;
use crate::node::peers::Peers;
use crate::node::serving::places;
use crate::space::spaces::Spaces;

/// The most addresses of a place that are sent or used.
const ADDRS_MAX: usize = 4;

/// The most places that wait until their node is known as a member.
const WAITING_MAX: usize = 64;

/// Managers can name hubs only while this device knows fewer than this.
const HUBS_MAX: usize = 16;

/// The places that were sent and received.
#[derive(Default)]
pub(super) struct Places {
    /// For each session, the nodes that were sent on it, each with its first address.
    sent: BTreeMap<SessionId, BTreeSet<(NodeId, SocketAddr)>>,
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
        let named: BTreeSet<NodeId> = discovery.hubs.known().iter().map(|hub| hub.id).collect();
        let serving: BTreeSet<NodeId> = discovery.hubs.members().collect();
        for space in spaces.values().filter(|space| !space.keepers.is_keeper()) {
            let rights = |id: &NodeId| space.replica.members.rights_of(cx, id);
            let readers: Vec<&NodeId> =
                space.links.keys().filter(|id| rights(id).contains(Rights::READ)).collect();
            let members = space.links.keys().filter(|id| is_keeper(rights(id)) || serving.contains(*id));
            let helpers =
                named.iter().chain(members).filter_map(|id| Some((*id, addrs_of(id, peers, discovery)?)));
            let helpers: Vec<_> = helpers.take(MAX_INTRODUCED).collect();
            for (reader, peer) in readers.into_iter().filter_map(|id| Some((id, peers.get(id)?))) {
                let sent = self.sent.entry(peer.session).or_default();
                let new = helpers.iter().filter(|(id, addrs)| id != reader && sent.insert((*id, addrs[0])));
                let new = new.map(|(id, addrs)| {
                    Place::new((*id.as_bytes()).into(), addrs.clone(), named.contains(id))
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
        discovery: &mut Discovery,
        places: Vec<Place>,
        is_manager: bool,
    ) {
        for Place { node, mut addrs, is_named_hub, .. } in places {
            let Some(id) = NodeId::from_bytes(&node.0).ok().filter(|id| *id != cx.me) else { continue };
            addrs.truncate(ADDRS_MAX);
            let known = discovery.hubs.known();
            if is_named_hub && is_manager && known.len() < HUBS_MAX && known.iter().all(|hub| hub.id != id) {
                discovery.bootstrap_from(cx, vec![Contact { id, addrs: addrs.clone() }]);
            }
            if self.waiting.len() >= WAITING_MAX {
                self.waiting.pop_first();
            }
            self.waiting.insert(id, addrs);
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
