//! Invitations that travel on the session with a known device, so nobody types a code (NODE-92).
//!
//! The sender stores an offer with its invitation, and repeats it in each session. So the receiver
//! keeps offers only in memory.

use std::collections::{BTreeMap, BTreeSet};

use cs_identity::{NodeId, Rights, SpaceId};
use cs_proto::api::{Access, Offer};
use cs_proto::build;
use cs_proto::ticket::TicketWith;
use cs_proto::wire::{Introducing, MAX_INTRODUCED, Offered};

use super::send;
use crate::base::context::Context;
use crate::base::ports::SessionId;
use crate::node::joining::invitations::{Invitation, Invitations};
use crate::node::peers::Peers;
use crate::replica::members::access_name;
use crate::space::spaces::Spaces;

/// The offers that were received, and those that were sent in present sessions.
#[derive(Default)]
pub(crate) struct Offers {
    received: BTreeMap<NodeId, Vec<Received>>,
    /// For each peer, the last session and the IDs of the invitations in the last list.
    sent: BTreeMap<NodeId, (SessionId, Vec<[u8; 16]>)>,
}

struct Received {
    id: [u8; 16],
    offer: Offered,
    /// Whether the user has declined it, and the sender does not know that yet.
    is_declined: bool,
}

impl Offers {
    /// Sends the lists that have changed, and reports offers that were declined. `describe` makes
    /// the offer for an invitation.
    pub(super) fn send_new(
        &mut self,
        cx: &mut Context,
        peers: &Peers,
        invitations: &Invitations,
        describe: impl Fn(&Context, &Invitation) -> Option<Offered>,
    ) {
        for (id, peer) in invitations.recipients().into_iter().filter_map(|id| Some((id, peers.get(&id)?))) {
            let open = invitations.open(cx.unix_ms()).into_iter();
            let open =
                open.filter(|one| one.recipient() == Some(id) && !one.is_declined()).take(MAX_INTRODUCED);
            let (ids, offers): (Vec<_>, Vec<_>) =
                open.filter_map(|one| Some((one.id(), describe(cx, one)?))).unzip();
            let list = (peer.session, ids);
            if self.sent.get(&id) != Some(&list) && send(cx, peer, Introducing::Offers(offers)) {
                self.sent.insert(id, list);
            }
        }
        for (sender, offers) in &mut self.received {
            let Some(peer) = peers.get(sender) else { continue };
            offers.retain(|one| !(one.is_declined && send(cx, peer, Introducing::Declined(one.id))));
        }
    }

    /// Replaces the offers of a member.
    pub(super) fn take(&mut self, sender: NodeId, offers: Vec<(TicketWith, Offered)>) {
        let before = self.received.remove(&sender).unwrap_or_default();
        let declined: BTreeSet<_> = before.iter().filter(|one| one.is_declined).map(|one| one.id).collect();
        let received = |(ticket, offer): (TicketWith, Offered)| Received {
            id: ticket.id(),
            offer,
            is_declined: declined.contains(&ticket.id()),
        };
        self.received.insert(sender, offers.into_iter().map(received).collect());
    }

    /// Declines the offer with this invitation. Returns `false` if no offer has it.
    pub(crate) fn decline(&mut self, invitation: &str) -> bool {
        let found = self.received.values_mut().flatten().find(|one| one.offer.invitation == invitation);
        let Some(one) = found else { return false };
        one.is_declined = true;
        true
    }

    /// Returns the offers of present members that wait for the user.
    pub(super) fn received(&self, cx: &Context, spaces: &Spaces) -> Vec<Offer> {
        let is_member = |id: &NodeId| spaces.values().any(|space| space.replica.members.is_member(id));
        let senders = self.received.iter().filter(|(sender, _)| is_member(sender));
        let all = senders.flat_map(|(sender, offers)| offers.iter().map(move |one| (sender, one)));
        let open = all.filter(|(_, one)| !one.is_declined && cx.unix_ms() < one.offer.expires_unix_ms);
        open.map(|(sender, one)| shown(cx, sender, &one.offer)).collect()
    }
}

/// Returns the offer for an invitation with this text. A keeper does not learn the name.
pub(super) fn offer_of(invitation: &Invitation, ticket: &TicketWith, name: &str) -> Offered {
    build!(Offered {
        invitation: ticket.to_string(),
        space: *invitation.space().as_bytes(),
        name: invitation.access().map_or("", |_| name).to_owned(),
        access: invitation.access().map(|access| access_name(Access::rights(access)).to_owned()),
        expires_unix_ms: invitation.expires_unix_ms,
    })
}

/// Returns an offer to or from `other`, as the local API shows it.
pub(super) fn shown(cx: &Context, other: &NodeId, offer: &Offered) -> Offer {
    build!(Offer {
        space: SpaceId::from_bytes(offer.space).to_string(),
        name: offer.name.chars().filter(|c| !c.is_control()).take(64).collect(),
        node: other.to_string(),
        device: cx.called(other),
        access: offer.access.as_deref().unwrap_or(access_name(Rights::RELAY)).to_owned(),
        invitation: offer.invitation.clone(),
        expires_unix_ms: offer.expires_unix_ms,
    })
}
