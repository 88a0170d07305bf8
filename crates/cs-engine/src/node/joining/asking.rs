//! Asks the nodes of the local network for a code, since their cached announcements may be old (NODE-7).
//!
//! The question is a `Code` without a hello, so it spends no guess. An empty answer means yes, and a refusal no.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use cs_identity::NodeId;
use cs_proto::wire::Message;
use cs_transport::wire::Lane;

use super::Stage;
use crate::node::Node;

/// An announcement that has the code arrives within this time. Then no stranger is dialled.
const WAIT: Duration = Duration::from_secs(1);

/// The most nodes that one join dials to ask them.
const DIALS_MAX: usize = 256;

/// The questions of one join.
pub(super) struct Asking {
    begins_at: Duration,
    dialled: BTreeSet<NodeId>,
}

impl Asking {
    pub(super) fn new(now: Duration) -> Self {
        Self { begins_at: now + WAIT, dialled: BTreeSet::new() }
    }
}

/// Asks a nearby node for the sought codes, or dials it first. Each search reports the node again.
pub(crate) fn ask(node: &mut Node, peer: NodeId, addrs: &[SocketAddr]) {
    let Node { cx, joins, recoveries, peers, discovery, .. } = node;
    // A refusal does not name its request, so no earlier one may be open.
    let is_asked = peers.get(&peer).is_some_and(|it| !it.asked_codes.is_empty());
    if is_asked || !recoveries.is_empty() || joins.iter().any(|join| join.concerns(&peer)) {
        return;
    }
    for join in joins.iter_mut().filter(|join| matches!(join.stage, Stage::Seeking)) {
        let Some(rendezvous) = join.rendezvous().filter(|_| join.asking.begins_at <= cx.now) else {
            continue;
        };
        if let Some(known) = peers.get_mut(&peer) {
            known.asked_codes.push_back(rendezvous);
            cx.send(known.session, Lane::Control, &Message::Code { rendezvous, hello: Vec::new() });
        } else if join.asking.dialled.len() < DIALS_MAX && join.asking.dialled.insert(peer) {
            discovery.dial(cx, peer, addrs.to_vec());
        }
    }
}

/// Returns the rendezvous key that a peer has just answered for. `None` if it was not asked.
pub(crate) fn answered(node: &mut Node, peer: &NodeId) -> Option<[u8; 32]> {
    node.peers.get_mut(peer)?.asked_codes.pop_front()
}
