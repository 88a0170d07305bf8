//! Ends sessions that have lost their purpose: with a revoked device, or with a hub that was taken out (NODE-150).
//!
//! A session stays for a moment, so that a revoked device gets the statements that explain this to its user. It
//! then stops dialling, or dials rarely. An older node returns at once, so each such session stays four times as long.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_identity::NodeId;

use crate::node::Node;
use crate::space::Space;

/// How long a session stays, the first time and at most.
const GRACE: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(24 * 60 * 60));

/// A peer that returns within this time after a parting gets a longer grace.
const AT_ONCE: Duration = Duration::from_secs(10 * 60);

/// How long a peer is not dialled that has sent a revocation which this device cannot check.
const REVOKED_PAUSE: Duration = Duration::from_secs(3600);

/// Two machines with one key would take the session from each other for ever (NODE-14). So one that has lost it
/// within `BRIEF` waits for `COPY_PAUSE`.
const BRIEF: Duration = Duration::from_secs(30);
const COPY_PAUSE: Duration = Duration::from_secs(120);

/// The most peers whose last grace is remembered.
const REMEMBERED_MAX: usize = 1024;

#[derive(Debug, Default)]
pub(crate) struct Parting {
    ends_at: BTreeMap<NodeId, Duration>,
    /// For each peer, the time of the last parting, and the next grace.
    graces: BTreeMap<NodeId, (Duration, Duration)>,
}

impl Parting {
    /// Plans to end the session with a peer, unless it has a purpose by then.
    pub(crate) fn begin(&mut self, now: Duration, peer: NodeId) {
        if !self.ends_at.contains_key(&peer) {
            self.graces.retain(|id, (at, _)| *id != peer || now < *at + AT_ONCE);
            self.ends_at.insert(peer, now + self.grace(&peer));
        }
    }

    fn grace(&self, peer: &NodeId) -> Duration {
        self.graces.get(peer).map_or(GRACE.0, |(_, grace)| *grace)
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
            let next = GRACE.1.min(self.parting.grace(&id) * 4);
            self.parting.graces.insert(id, (now, next));
        }
    }

    /// Returns how long a peer should not be dialled, whose session from `up_at` has just ended.
    pub(super) fn pause_after(&self, peer: &NodeId, up_at: Duration) -> Option<Duration> {
        let mut links = self.spaces.values().filter_map(|space| space.links.get(peer)).peekable();
        if links.peek().is_some() && links.all(|link| link.claims_revocation) {
            return Some(REVOKED_PAUSE);
        }
        (self.claims.is_copied() && self.cx.now < up_at + BRIEF).then_some(COPY_PAUSE)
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
