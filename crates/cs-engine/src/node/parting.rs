//! Ends sessions that have lost their purpose: with a revoked device, or with a hub that was taken out (NODE-150).
//!
//! A session stays for a moment, so that a revoked device gets the statements that explain this to its user. It
//! then stops dialling. An older node does not, so each further session with one peer stays four times as long.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_identity::NodeId;

use crate::node::Node;
use crate::space::Space;

/// How long a session stays, the first time and at most.
const GRACE: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(24 * 60 * 60));

/// The most peers whose last grace is remembered.
const REMEMBERED_MAX: usize = 1024;

#[derive(Debug, Default)]
pub(crate) struct Parting {
    ends_at: BTreeMap<NodeId, Duration>,
    graces: BTreeMap<NodeId, Duration>,
}

impl Parting {
    /// Plans to end the session with a peer, unless it has a purpose by then.
    pub(crate) fn begin(&mut self, now: Duration, peer: NodeId) {
        self.ends_at.entry(peer).or_insert(now + self.graces.get(&peer).copied().unwrap_or(GRACE.0));
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.ends_at.values().min().copied()
    }
}

/// Whether this device knows that it was revoked. It then dials only keepers, which may still serve it (NODE-77).
pub(super) fn is_shut_out(node: &Node, space: &Space) -> bool {
    let Node { cx, .. } = node;
    space.replica.members.is_revoked(&cx.me) && !cx.is_reader && !space.replica.removal_delay.is_recovered(cx)
}

impl Node {
    /// Plans to end the session with a peer, if a space has revoked it.
    pub(super) fn part_if_revoked(&mut self, peer: NodeId) {
        let has_revoked = |space: &Space| {
            space.links.get(&peer).is_some_and(|link| link.rights.is_empty())
                && space.replica.members.is_revoked(&peer)
                && !space.keepers.is_keeper()
        };
        if self.spaces.values().any(has_revoked) {
            self.parting.begin(self.cx.now, peer);
        }
    }

    pub(super) fn on_parting_timeout(&mut self) {
        let now = self.cx.now;
        for (id, _) in Vec::from_iter(self.parting.ends_at.extract_if(.., |_, at| *at <= now)) {
            let Some(peer) = self.peers.get(&id).filter(|_| !self.has_purpose(&id)) else { continue };
            if !self.joins.is_empty() || !self.recoveries.is_empty() {
                self.parting.begin(now, id);
                continue;
            }
            self.cx.outbox.close(peer.session);
            if self.parting.graces.len() >= REMEMBERED_MAX {
                self.parting.graces.pop_first();
            }
            let grace = self.parting.graces.entry(id).or_insert(GRACE.0);
            *grace = GRACE.1.min(*grace * 4);
        }
    }

    fn has_purpose(&self, peer: &NodeId) -> bool {
        let Self { discovery, spaces, .. } = self;
        let syncs = |space: &Space| {
            let is_revoked = || space.replica.members.is_revoked(peer);
            space.links.get(peer).is_some_and(|link| !link.rights.is_empty() || !is_revoked())
        };
        discovery.serves
            || discovery.wanted().contains(peer)
            || discovery.hubs.homes().any(|hub| hub.id == *peer)
            || spaces.values().any(syncs)
    }
}
