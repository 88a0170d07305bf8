//! Asks nearby and connected nodes for a code, since cached announcements may be old (NODE-7).
//!
//! The question is a `Code` without a hello, so it spends no guess. An empty answer means yes, and a refusal no.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use cs_identity::NodeId;
use cs_proto::wire::{Message, Refusal};
use cs_transport::wire::Lane;

use super::Stage;
use crate::node::Node;

/// An announcement that has the code arrives within this time. Then nobody else is asked.
const WAIT: Duration = Duration::from_secs(1);

/// The most nodes that one join dials to ask them.
const DIALS_MAX: usize = 256;

/// The questions of one join.
pub(super) struct Asking {
    begins_at: Duration,
    /// The nodes that were dialled, each with its address until it has answered.
    dialled: BTreeMap<NodeId, Option<SocketAddr>>,
    /// What a node has said that knows the code, and no longer takes it. It is not proven, so the join goes on.
    pub(super) ended: Option<Refusal>,
}

impl Asking {
    pub(super) fn new(now: Duration) -> Self {
        Self { begins_at: now + WAIT, dialled: BTreeMap::new(), ended: None }
    }

    /// Returns the addresses of the nearby nodes that have not answered.
    pub(super) fn silent(&self) -> Vec<SocketAddr> {
        self.dialled.values().flatten().copied().collect()
    }
}

/// Dials a nearby node to ask it. Each search reports the node again.
pub(crate) fn dial(node: &mut Node, peer: NodeId, addrs: &[SocketAddr]) {
    let Node { cx, joins, peers, discovery, .. } = node;
    for join in joins.iter_mut().filter(|it| matches!(it.stage, Stage::Seeking) && it.rendezvous().is_some())
    {
        let Asking { begins_at, dialled, .. } = &mut join.asking;
        let is_new = !peers.contains_key(&peer) && !dialled.contains_key(&peer);
        if is_new && *begins_at <= cx.now && dialled.len() < DIALS_MAX {
            dialled.insert(peer, addrs.first().copied());
            discovery.dial(cx, peer, addrs.to_vec());
        }
    }
}

/// Asks all connected nodes for the codes that are still sought.
pub(crate) fn ask(node: &mut Node) {
    let Node { cx, joins, recoveries, peers, parting, .. } = node;
    let seeking =
        joins.iter().filter(|it| matches!(it.stage, Stage::Seeking) && it.asking.begins_at <= cx.now);
    let sought = Vec::from_iter(seeking.filter_map(|join| join.rendezvous()));
    // A refusal does not name its request, so no earlier one may be open.
    for (id, peer) in peers.iter_mut().filter(|_| !sought.is_empty() && recoveries.is_empty()) {
        if !peer.asked_codes.is_empty() || joins.iter().any(|join| join.concerns(id)) {
            continue;
        }
        for &rendezvous in &sought {
            peer.asked_codes.push_back(rendezvous);
            cx.send(peer.session, Lane::Control, &Message::Code { rendezvous, hello: Vec::new() });
        }
        if joins.iter().any(|join| join.asking.dialled.contains_key(id)) {
            parting.begin(cx.now, *id);
        }
    }
}

/// Takes the answer of a peer, and returns the rendezvous key that it is for. `None` if the peer was not asked.
pub(crate) fn answered(node: &mut Node, peer: &NodeId, refusal: Option<Refusal>) -> Option<[u8; 32]> {
    let rendezvous = node.peers.get_mut(peer)?.asked_codes.pop_front()?;
    for join in node.joins.iter_mut().filter(|join| join.rendezvous() == Some(rendezvous)) {
        join.asking.dialled.entry(*peer).and_modify(|addr| *addr = None);
        join.asking.ended = refusal.filter(|why| *why != Refusal::Unknown).or(join.asking.ended);
    }
    Some(rendezvous)
}
