//! Admits a device that has proved an invitation or a code (NODE-6).

use std::time::Duration;

use cs_identity::{NodeId, SpaceId};
use cs_proto::api::Access;
use cs_proto::wire::{
    ABILITY_BUNDLES, ABILITY_KEYS, ABILITY_SHORTENING, Message, Purpose, Refusal, Succession,
};

use crate::base::context::Context;
use crate::base::event::Event;
use crate::node::joining::invitations::Invitation;
use crate::node::peers::Peer;
use crate::node::succession;
use crate::replica::members::admission::Admission;
use crate::replica::tag_of;
use crate::space::Space;
use crate::space::guests::{bridge, present};
use crate::space::spaces::Spaces;

/// Why a device is not admitted.
pub(crate) enum Denial {
    Invalid(Refusal),
    /// It expects another space, or wants to be a keeper.
    OtherPurpose,
}

impl Denial {
    const UNKNOWN: Self = Self::Invalid(Refusal::Unknown);

    pub(crate) fn message(self) -> Message {
        match self {
            Self::Invalid(why) => Message::Refused { why, has_other_purpose: None },
            Self::OtherPurpose => Message::Refused { why: Refusal::Unknown, has_other_purpose: Some(true) },
        }
    }
}

/// A proved invitation, until its space can admit the device.
#[derive(Debug)]
pub(crate) struct Waiting {
    pub(crate) invitation: [u8; 16],
    /// This device's proof that it knows the code.
    pub(crate) proof: Vec<u8>,
    pub(crate) purpose: Option<Purpose>,
    pub(crate) since: Duration,
}

/// A device that has proved an invitation.
pub(crate) struct Applicant<'a> {
    pub(crate) who: NodeId,
    pub(crate) peer: &'a Peer,
    pub(crate) invitation: &'a Invitation,
    /// What it expects to join. Older nodes do not say.
    pub(crate) purpose: Option<Purpose>,
}

impl Applicant<'_> {
    /// Gives it the rights of its invitation. Returns the space that it joins: that of the
    /// invitation, or a bridge to it (NODE-96).
    pub(crate) fn admit(&self, cx: &mut Context, spaces: &mut Spaces) -> Result<SpaceId, Denial> {
        let Self { who, peer, invitation, .. } = *self;
        let invited = spaces.get(&invitation.space()).ok_or(Denial::UNKNOWN)?;
        let gets_present = invitation.access().is_some()
            && invitation.history.is_none()
            && present::is_default(cx, invited, who);
        let (id, access, history) = if bridge::is_needed(invited, peer.abilities) && !gets_present {
            let id = self.bridge(cx, spaces).inspect_err(|denial| {
                if !matches!(denial, Denial::Invalid(Refusal::Used)) {
                    cx.event(Event::TooOldToJoin { peer: who });
                }
            })?;
            let access = invitation.access().map(|it| if it == Access::Manage { Access::Write } else { it });
            (id, access, Some(true))
        } else {
            self.check_use(cx, Some(invited))?;
            self.check_device(cx, invited, gets_present)?;
            (invited.id, invitation.access(), if gets_present { Some(false) } else { invitation.history })
        };
        let space = spaces.get_mut(&id).ok_or(Denial::UNKNOWN)?;
        let is_by_shared_invitation = invitation.uses().1 > 1;
        let until = invitation.until_unix_ms;
        let admission = Admission { access, history, gets_present, until, is_by_shared_invitation };
        space.admit(cx, who, admission).map_err(|_| Denial::UNKNOWN)?;
        if peer.abilities & ABILITY_BUNDLES == 0 {
            let boxes = space.replica.boxes_for_older_node(cx, who);
            space.state_all(cx, &cx.key.clone(), boxes.into_iter()).map_err(|_| Denial::UNKNOWN)?;
        }
        Ok(id)
    }

    /// Fails if it expects something else than `space`, or has lost rights there since it used
    /// the invitation. A device that has left by itself may use an open invitation for several devices again.
    fn check_use(&self, cx: &Context, space: Option<&Space>) -> Result<(), Denial> {
        let Self { who, peer, invitation, purpose } = self;
        let fits = purpose.as_ref().is_none_or(|purpose| match purpose {
            Purpose::Keeper => invitation.access().is_none(),
            Purpose::Space(tag) => space.is_some_and(|it| *tag == tag_of(&it.id, &peer.exporter)),
        });
        let is_gone = |it: &Space| {
            let members = &it.replica.members;
            // A bridge has no managers among its guests.
            let is_capped = it.guest_share.is_bridge() && invitation.access() == Some(Access::Manage);
            let given = if is_capped { Some(Access::Write) } else { invitation.access() };
            let has_less = |given: Access| !members.has_until(who, given.rights(), invitation.until_unix_ms);
            let has_lost = members.rights_of(cx, who).is_empty()
                || members.is_departing(who)
                || given.is_some_and(has_less);
            let may_return = invitation.is_shared(cx.unix_ms()) && members.departed().contains(who);
            has_lost && !may_return
        };
        if !fits {
            Err(Denial::OtherPurpose)
        } else if invitation.is_used_by(who) && space.is_none_or(is_gone) {
            Err(Denial::Invalid(invitation.second_refusal(cx.unix_ms())))
        } else {
            Ok(())
        }
    }

    /// Fails if it would have more rights than its invitation gives, or could not sync the space.
    fn check_device(&self, cx: &mut Context, space: &Space, gets_present: bool) -> Result<(), Denial> {
        let (Self { who, peer, invitation, .. }, members) = (self, &space.replica.members);
        if members.graph.root() == Some(*who)
            && members.has_root_left()
            && invitation.access() != Some(Access::Manage)
        {
            succession::send(cx, peer, space.id, Succession::Required);
            return Err(Denial::UNKNOWN);
        }
        if space.replica.prune_list.gone() > 0 && peer.abilities & ABILITY_SHORTENING == 0
            || gets_present && peer.abilities & ABILITY_KEYS == 0
        {
            cx.event(Event::TooOldToJoin { peer: *who });
            return Err(Denial::UNKNOWN);
        }
        Ok(())
    }

    /// Returns the bridge for an older device. A keeper gets none, since no recovery would find its
    /// pieces. A bridge lists old versions, so the invitation must give the history.
    fn bridge(&self, cx: &mut Context, spaces: &mut Spaces) -> Result<SpaceId, Denial> {
        let (invitation, outer) = (self.invitation, self.invitation.space());
        self.check_use(cx, bridge::find(cx, spaces, outer).map(|id| &spaces[&id]))?;
        let has_history =
            invitation.history.unwrap_or_else(|| spaces[&outer].replica.members.gives_history());
        if invitation.access().is_none() || !has_history {
            return Err(Denial::UNKNOWN);
        }
        bridge::prepare(cx, spaces, outer, self.who).map_err(|_| Denial::UNKNOWN)
    }
}
