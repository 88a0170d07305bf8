//! Gives the totals of a space to its servers, for their metrics (NODE-33).
//!
//! A server is a keeper that the space names as a hub. It is no device, so it has no place in the tree.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_identity::{NodeId, Rights, SpaceId};
use cs_proto::wire::{ABILITY_TEAM, Message};
use cs_shard::Digest;
use cs_shard::wire::TreeMessage;
use cs_transport::wire::Lane;

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::ports::SessionId;
use crate::node::peers::Peers;
use crate::space::Space;

/// The totals that the root of a tree has sent, and those that a server has got.
#[derive(Debug, Default)]
pub(super) struct Servers {
    /// For each space, the last totals and the sessions that have got them.
    sent: BTreeMap<SpaceId, (Digest, Vec<SessionId>)>,
    /// For each space, the last totals with their sender and the time of arrival.
    heard: BTreeMap<SpaceId, (Digest, NodeId, Duration)>,
}

/// Returns the sessions with the servers of a space.
pub(super) fn sessions(space: &Space, peers: &Peers) -> Vec<SessionId> {
    let members = &space.replica.members;
    let keepers = members.all_keepers();
    let named = members.stated_hubs().iter().filter(|hub| !hub.addrs.is_empty() && keepers.contains(&hub.id));
    let linked = named.filter(|hub| space.links.get(&hub.id).is_some_and(|link| link.can(ABILITY_TEAM)));
    linked.filter_map(|hub| Some(peers.get(&hub.id)?.session)).collect()
}

impl Servers {
    /// Sends the totals to the servers that lack them.
    pub(super) fn send(&mut self, cx: &mut Context, space: &Space, peers: &Peers, totals: Digest) {
        let is_same = |(old, _): &(Digest, _)| {
            (old.nodes, &old.sums, &old.quantiles) == (totals.nodes, &totals.sums, &totals.quantiles)
        };
        let informed =
            self.sent.remove(&space.id).filter(is_same).map(|(_, sessions)| sessions).unwrap_or_default();
        let sessions = sessions(space, peers);
        for session in sessions.iter().filter(|session| !informed.contains(session)) {
            let mut report = Vec::new();
            TreeMessage::Digest(totals.clone()).encode(&mut report);
            cx.send(
                *session,
                Lane::Normal,
                &Message::Health { space: space.id.into(), report: report.into() },
            );
        }
        self.sent.insert(space.id, (totals, sessions));
    }

    /// Forgets what was sent, since another root may have replaced it.
    pub(super) fn forget_sent(&mut self) {
        self.sent.clear();
    }

    /// Takes the totals that a device has sent to this server.
    pub(super) fn take(
        &mut self,
        cx: &Context,
        space: &Space,
        from: NodeId,
        bytes: &[u8],
    ) -> Result<(), Fault> {
        let message = TreeMessage::from_bytes(bytes).map_err(|_| Fault::Report)?;
        if let TreeMessage::Digest(totals) = message
            && space.replica.members.rights_of(cx, &from).contains(Rights::READ)
        {
            self.heard.insert(space.id, (totals, from, cx.now));
        }
        Ok(())
    }

    /// Returns the last totals of a space that this server keeps, and their age. They are current while their
    /// sender is connected, since it sends each change.
    pub(super) fn totals(&self, now: Duration, space: &Space) -> Option<(&Digest, Duration)> {
        let (totals, from, at) = self.heard.get(&space.id)?;
        Some((totals, if space.links.contains_key(from) { Duration::ZERO } else { now.saturating_sub(*at) }))
    }
}
