//! Makes invitations, and checks the ones that other devices redeem (NODE-6, NODE-7).
//!
//! Each invitation has a long secret and a short code. Together they admit one device, or as many
//! as the user has chosen. After one wrong guess the code is void, and the secret still works.

use std::collections::{BTreeMap, BTreeSet};

use cs_crypto::invite::{Code, CodeState, Exchange, Inviter, Meeting};
use cs_identity::{NodeId, OpId, SpaceId};
use cs_proto::api::Access;
use cs_proto::ticket;
use cs_proto::wire::Refusal;
use minicbor::bytes::ByteArray;
use minicbor::{Decode, Encode};
use subtle::ConstantTimeEq;

use crate::base::context::Context;
use crate::node::commands::Terms;
use crate::node::joining::slips;
use crate::space::spaces::Spaces;

const PREFIX: &[u8] = b"invitation/";
/// Invitations of keepers have their own prefix. Older versions would treat them as ordinary ones.
const KEEPERS: &[u8] = b"keeper-invitation/";
/// Invitations with time-limited access have their own prefix. Older versions would give access
/// without an end.
const LIMITED: &[u8] = b"limited-invitation/";

/// The value of `Invitation::access` for a keeper.
const KEEPER: u8 = 3;

/// The most key exchanges that may be open at once.
const MAX_EXCHANGES: usize = 64;

/// An invitation, as the store has it.
#[derive(Clone, Debug, Encode, Decode)]
pub(crate) struct Invitation {
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    space: [u8; 32],
    #[n(1)]
    #[cbor(with = "minicbor::bytes")]
    secret: [u8; 16],
    /// The short code.
    #[n(2)]
    pub(crate) code: String,
    #[n(3)]
    access: u8,
    #[n(4)]
    pub(crate) expires_unix_ms: u64,
    /// The device that has used it up.
    #[n(5)]
    #[cbor(with = "minicbor::bytes")]
    used_by: Option<[u8; 32]>,
    /// Whether a wrong guess has made the code void. The full invitation still works.
    #[n(6)]
    burned: bool,
    /// Whether the new member may read what was written before. `None` means that the policy of the
    /// space decides.
    #[n(7)]
    pub(crate) history: Option<bool>,
    /// When the access of the new member ends, as Unix time in milliseconds. `None` for never.
    #[n(8)]
    pub(crate) until_unix_ms: Option<u64>,
    /// The only device that may use it, if it was offered to one (NODE-92).
    #[n(9)]
    #[cbor(with = "minicbor::bytes")]
    recipient: Option<[u8; 32]>,
    /// Whether that device has declined it.
    #[n(10)]
    is_declined: Option<bool>,
    /// How many devices it admits, if that is more than one.
    #[n(11)]
    most: Option<u32>,
    /// The devices that it has admitted before the last one.
    #[n(12)]
    earlier: Option<Vec<ByteArray<32>>>,
    /// Whether the user calls the device that redeems it their own (NODE-160).
    #[n(13)]
    is_own: Option<bool>,
    /// Whether the user has not chosen its rights.
    #[n(14)]
    is_plain: Option<bool>,
    /// See [`Offering::ended_grants`].
    #[n(15)]
    ended_grants: Option<u64>,
}

/// The device that gets an offer, as it is at that time.
#[derive(Clone, Copy)]
pub(crate) struct Offering {
    pub(crate) to: NodeId,
    /// Whether it is the user's own.
    pub(crate) is_own: bool,
    /// How many of its grants in the space were revoked.
    pub(crate) ended_grants: u64,
}

impl Invitation {
    pub(crate) fn space(&self) -> SpaceId {
        SpaceId::from_bytes(self.space)
    }

    /// Returns the access of the new member. `None` for a keeper.
    pub(crate) fn access(&self) -> Option<Access> {
        match self.access {
            1 => Some(Access::Write),
            2 => Some(Access::Manage),
            KEEPER => None,
            _ => Some(Access::Read),
        }
    }

    pub(crate) fn id(&self) -> [u8; 16] {
        ticket::id_of(&self.secret)
    }

    pub(crate) fn secret(&self) -> [u8; 16] {
        self.secret
    }

    pub(crate) fn recipient(&self) -> Option<NodeId> {
        NodeId::from_bytes(&self.recipient?).ok()
    }

    pub(crate) fn is_declined(&self) -> bool {
        self.is_declined == Some(true)
    }

    pub(crate) fn is_for_own_device(&self) -> bool {
        self.is_own == Some(true) && self.uses().1 == 1 && self.recipient.is_none()
    }

    /// Whether a peer may redeem the invitation. The peer that redeemed it may ask again, since the
    /// answer may have been lost.
    fn check(&self, peer: &NodeId, unix_ms: u64) -> Result<(), Refusal> {
        match self.used_by {
            _ if self.recipient.is_some_and(|only| only != *peer.as_bytes()) => Err(Refusal::Unknown),
            _ if self.is_used_by(peer) => Ok(()),
            Some(_) => Err(Refusal::Used),
            None if unix_ms >= self.expires_unix_ms => Err(Refusal::Expired),
            None => Ok(()),
        }
    }

    pub(crate) fn is_used_by(&self, peer: &NodeId) -> bool {
        self.earlier.iter().flatten().map(|it| &**it).chain(&self.used_by).any(|by| by == peer.as_bytes())
    }

    /// Returns how many devices an open invitation has admitted, and how many it admits in all.
    pub(crate) fn uses(&self) -> (u32, u32) {
        (self.earlier.iter().flatten().count() as u32, self.most.unwrap_or(1))
    }

    /// Whether a wrong guess has made its code void. An offer never had a valid code.
    pub(crate) fn is_spent(&self) -> bool {
        self.burned && self.recipient.is_none()
    }

    /// Returns why a device that has used it cannot do so again.
    pub(crate) fn second_refusal(&self, unix_ms: u64) -> Refusal {
        if self.used_by.is_none() && !self.is_open(unix_ms) { Refusal::Expired } else { Refusal::Used }
    }

    /// Whether it is open, and for several devices.
    pub(crate) fn is_shared(&self, unix_ms: u64) -> bool {
        self.uses().1 > 1 && self.is_open(unix_ms)
    }

    fn is_open(&self, unix_ms: u64) -> bool {
        self.used_by.is_none() && unix_ms < self.expires_unix_ms
    }
}

/// All invitations that were made here.
#[derive(Default)]
pub(crate) struct Invitations {
    all: BTreeMap<[u8; 16], Invitation>,
    /// The key exchanges in progress: one for each peer.
    exchanges: BTreeMap<NodeId, ([u8; 16], Exchange)>,
    /// For the space of each invitation for several devices: the number of its statements, and who was shut out then.
    shut_out: BTreeMap<SpaceId, (usize, BTreeSet<OpId>)>,
}

impl Invitations {
    /// Loads the invitations of earlier runs.
    pub(crate) fn load(cx: &Context) -> Self {
        let kept = cx
            .store
            .local_prefix(PREFIX)
            .into_iter()
            .chain(cx.store.local_prefix(KEEPERS))
            .chain(cx.store.local_prefix(LIMITED))
            .filter_map(|(_, bytes)| minicbor::decode::<Invitation>(&bytes).ok());
        Self { all: kept.map(|i| (i.id(), i)).collect(), ..Self::default() }
    }

    /// Makes an invitation. Returns its secret and its short code.
    pub(crate) fn make(&mut self, cx: &mut Context, space: SpaceId, terms: Terms) -> ([u8; 16], Code) {
        let mut secret = [0; 16];
        secret.copy_from_slice(&cx.random()[..16]);
        let code = slips::checked_code(cx.random());
        let invitation = Invitation {
            space: *space.as_bytes(),
            secret,
            code: code.to_string(),
            access: match terms.access {
                Some(Access::Read) => 0,
                Some(Access::Write) => 1,
                Some(Access::Manage) => 2,
                None => KEEPER,
            },
            expires_unix_ms: terms.expires_unix_ms(cx),
            used_by: None,
            burned: false,
            history: terms.history,
            until_unix_ms: terms.until,
            recipient: None,
            is_declined: None,
            most: None,
            earlier: None,
            is_own: None,
            is_plain: None,
            ended_grants: None,
        };
        self.keep(cx, invitation);
        (secret, code)
    }

    fn keep(&mut self, cx: &mut Context, invitation: Invitation) {
        let id = invitation.id();
        let bytes = minicbor::to_vec(&invitation).expect("writing to a vector cannot fail");
        let prefix = match invitation.until_unix_ms {
            _ if invitation.access == KEEPER => KEEPERS,
            Some(_) => LIMITED,
            None => PREFIX,
        };
        cx.store.put_local(&[prefix, &id].concat(), &bytes);
        self.all.insert(id, invitation);
    }

    /// Checks a full invitation that a peer redeems. Returns the invitation if the peer may join.
    pub(crate) fn redeem(
        &self,
        cx: &Context,
        peer: NodeId,
        exporter: &[u8; 32],
        id: &[u8; 16],
        proof: &[u8; 32],
    ) -> Result<Invitation, Refusal> {
        let invitation = self.all.get(id).ok_or(Refusal::Unknown)?;
        let expected = ticket::proof_of(&invitation.secret, exporter, &peer);
        if !bool::from(expected.ct_eq(proof)) {
            return Err(Refusal::Unknown);
        }
        self.usable(cx, &peer, id)
    }

    /// Returns an invitation that a peer has proved, if it may use that now.
    pub(crate) fn usable(&self, cx: &Context, peer: &NodeId, id: &[u8; 16]) -> Result<Invitation, Refusal> {
        let invitation = self.all.get(id).ok_or(Refusal::Unknown)?;
        match invitation.check(peer, cx.unix_ms()) {
            Ok(()) => Ok(invitation.clone()),
            Err(Refusal::Expired) => self.renewed(invitation, cx.unix_ms()).ok_or(Refusal::Expired),
            Err(refusal) => Err(refusal),
        }
    }

    /// Returns an ended offer with the terms of an open one to the same device, which may not have got that yet.
    fn renewed(&self, ended: &Invitation, unix_ms: u64) -> Option<Invitation> {
        let recipient = Some(ended.recipient?);
        let is_its_successor = |one: &&Invitation| (one.space, one.recipient) == (ended.space, recipient);
        let open = self.open(unix_ms).into_iter().find(is_its_successor)?;
        Some(Invitation { secret: ended.secret, code: ended.code.clone(), ..open.clone() })
    }

    /// Begins the key exchange for a short code. Returns the answer to the peer's first message.
    pub(crate) fn begin(
        &mut self,
        cx: &mut Context,
        peer: NodeId,
        exporter: &[u8; 32],
        rendezvous: &[u8; 32],
        hello: &[u8],
    ) -> Result<Vec<u8>, Refusal> {
        let now = cx.unix_ms();
        let meant = |i: &&Invitation| {
            !i.burned && i.code.parse::<Code>().is_ok_and(|c| c.rendezvous() == *rendezvous)
        };
        let invitation = self.all.values().find(meant).ok_or(Refusal::Unknown)?;
        invitation.check(&peer, now)?;
        let code = invitation.code.parse::<Code>().map_err(|_| Refusal::Unknown)?;
        if hello.is_empty() {
            // The peer asks whether the code has a check symbol.
            return slips::is_checked(&code).then(Vec::new).ok_or(Refusal::Unknown);
        }
        if self.exchanges.len() >= MAX_EXCHANGES {
            self.exchanges.pop_first();
        }
        let meeting = Meeting { joiner: *peer.as_bytes(), inviter: *cx.me.as_bytes(), binding: *exporter };
        let entropy = cx.random();
        let (exchange, answer) =
            Inviter::new(code).answer(hello, meeting, entropy).map_err(|_| Refusal::Unknown)?;
        self.exchanges.insert(peer, (invitation.id(), exchange));
        Ok(answer)
    }

    /// Checks the proof that ends a key exchange. A wrong one makes the code void. Returns the
    /// invitation and this side's proof.
    pub(crate) fn finish(
        &mut self,
        cx: &mut Context,
        peer: NodeId,
        proof: &[u8],
    ) -> Result<(Invitation, Vec<u8>), Refusal> {
        let (id, exchange) = self.exchanges.remove(&peer).ok_or(Refusal::Unknown)?;
        let mut invitation = self.all.get(&id).cloned().ok_or(Refusal::Unknown)?;
        // A void code also ends the exchanges that began before.
        if invitation.burned {
            return Err(Refusal::Unknown);
        }
        invitation.check(&peer, cx.unix_ms())?;
        let code = invitation.code.parse::<Code>().map_err(|_| Refusal::Unknown)?;
        let mut inviter = Inviter::new(code);
        match inviter.admit(exchange, proof) {
            Ok((answer, _)) => Ok((invitation, answer.to_vec())),
            Err(_) => {
                debug_assert_eq!(inviter.state(), CodeState::Burned);
                invitation.burned = true;
                self.keep(cx, invitation);
                Err(Refusal::Unknown)
            }
        }
    }

    /// Returns the invitations that can still be used. The one that expires last comes first.
    pub(crate) fn open(&self, unix_ms: u64) -> Vec<&Invitation> {
        let mut open: Vec<_> = self.all.values().filter(|invitation| invitation.is_open(unix_ms)).collect();
        open.sort_by_key(|invitation| std::cmp::Reverse(invitation.expires_unix_ms));
        open
    }

    /// Returns the codes that are used up and have not expired, each with the last device that used it.
    pub(crate) fn used(&self, unix_ms: u64) -> impl Iterator<Item = (&str, NodeId)> {
        let recent = self.all.values().filter(move |one| unix_ms < one.expires_unix_ms);
        recent.filter_map(|one| Some((one.code.as_str(), NodeId::from_bytes(&one.used_by?).ok()?)))
    }

    /// Returns the open invitation with this code or full text.
    pub(crate) fn find(&self, cx: &Context, text: &str) -> Option<Invitation> {
        let written = |text: &str| text.parse::<Code>().ok().map(|code| code.to_string());
        let (code, id) = (written(text), text.parse::<ticket::Ticket>().ok().map(|ticket| ticket.id()));
        let is_meant =
            |one: &&Invitation| id == Some(one.id()) || code.is_some() && written(&one.code) == code;
        self.open(cx.unix_ms()).into_iter().find(is_meant).cloned()
    }

    /// Withdraws an invitation by its code or its full text. Returns `false` if none can be used.
    pub(crate) fn withdraw(&mut self, cx: &mut Context, text: &str) -> bool {
        let Some(invitation) = self.find(cx, text) else { return false };
        self.keep(cx, Invitation { expires_unix_ms: 0, ..invitation });
        true
    }

    /// Withdraws the invitations for several devices whose space has shut out another device, which may know
    /// them. Call this after each change. Returns whether any has ended.
    pub(crate) fn end_after_revocation(&mut self, cx: &mut Context, spaces: &Spaces) -> bool {
        let shared = self.all.values().filter(|one| one.is_shared(cx.unix_ms()));
        let watched = BTreeSet::from_iter(shared.map(Invitation::space));
        self.shut_out.retain(|id, _| watched.contains(id));
        let mut has_ended = false;
        for space in watched.iter().filter_map(|id| spaces.get(id)) {
            let members = &space.replica.members;
            if self.shut_out.get(&space.id).is_some_and(|(count, _)| *count == members.graph.len()) {
                continue;
            }
            let now = members.shut_out(cx);
            let is_more = self.shut_out.get(&space.id).is_some_and(|(_, before)| !now.is_subset(before));
            self.shut_out.insert(space.id, (members.graph.len(), now));
            has_ended |= is_more && !self.end_shared(cx, space.id).is_empty();
        }
        has_ended
    }

    /// Withdraws the invitations of a space that are for several devices. Returns their codes.
    pub(crate) fn end_shared(&mut self, cx: &mut Context, space: SpaceId) -> Vec<String> {
        let shared = self.all.values().filter(|one| one.space() == space && one.is_shared(cx.unix_ms()));
        let shared = Vec::from_iter(shared.cloned());
        shared.iter().for_each(|one| self.keep(cx, Invitation { expires_unix_ms: 0, ..one.clone() }));
        shared.into_iter().map(|one| one.code).collect()
    }

    /// Lets an invitation admit this many devices in all. Returns `false` if none can be used.
    pub(crate) fn set_uses(&mut self, cx: &mut Context, text: &str, most: u32) -> bool {
        let Some(invitation) = self.find(cx, text) else { return false };
        let expires_unix_ms = if invitation.uses().0 < most { invitation.expires_unix_ms } else { 0 };
        self.keep(cx, Invitation { most: Some(most), expires_unix_ms, ..invitation });
        true
    }

    /// Reserves an open invitation for one device, and makes its code void. It replaces earlier
    /// offers of its space to that device.
    pub(crate) fn offer(&mut self, cx: &mut Context, new: Invitation, offering: Offering) {
        let recipient = Some(*offering.to.as_bytes());
        let open: Vec<Invitation> = self.open(cx.unix_ms()).into_iter().cloned().collect();
        for earlier in open.into_iter().filter(|one| (one.space, one.recipient) == (new.space, recipient)) {
            self.keep(cx, Invitation { expires_unix_ms: 0, ..earlier });
        }
        let is_own = Some(offering.is_own);
        let ended_grants = Some(offering.ended_grants);
        self.keep(cx, Invitation { recipient, is_declined: None, burned: true, is_own, ended_grants, ..new });
    }

    /// Returns the open offers to devices, each with its space.
    pub(crate) fn offers(&self, unix_ms: u64) -> Vec<(SpaceId, Offering)> {
        let offering = |one: &Invitation| {
            let is_own = one.is_own == Some(true);
            let ended_grants = one.ended_grants.unwrap_or(u64::MAX);
            Some((one.space(), Offering { to: one.recipient()?, is_own, ended_grants }))
        };
        self.open(unix_ms).into_iter().filter(|one| one.access().is_some()).filter_map(offering).collect()
    }

    /// Notes that the user has not chosen the rights of an invitation. Returns `false` unless it is open.
    pub(crate) fn mark_as_plain(&mut self, cx: &mut Context, text: &str) -> bool {
        let Some(invitation) = self.find(cx, text) else { return false };
        self.keep(cx, Invitation { is_plain: Some(true), ..invitation });
        true
    }

    /// Notes that an invitation is for a device of the user. Returns `false` unless it is open, and lets
    /// one device manage.
    pub(crate) fn mark_as_own(&mut self, cx: &mut Context, text: &str) -> bool {
        let fits = |one: &Invitation| one.access() == Some(Access::Manage) && one.uses().1 == 1;
        let Some(invitation) = self.find(cx, text).filter(fits) else { return false };
        self.keep(cx, Invitation { is_own: Some(true), ..invitation });
        true
    }

    /// Returns the invitation whose rights a peer gets. A plain one gives way to an open offer to that peer, so
    /// an own device loses nothing if its user types the code.
    pub(crate) fn or_offer(&self, cx: &Context, invitation: &Invitation, peer: NodeId) -> Invitation {
        let is_better = |one: &&Invitation| {
            invitation.is_plain == Some(true)
                && (one.space, one.recipient()) == (invitation.space, Some(peer))
                && one.access() == Some(Access::Manage)
                && !invitation.is_used_by(&peer)
        };
        self.open(cx.unix_ms()).into_iter().find(is_better).unwrap_or(invitation).clone()
    }

    /// Withdraws the open offers to some devices. Those to servers stay, since a server need not be a member.
    pub(crate) fn withdraw_offers(&mut self, cx: &mut Context, is_meant: impl Fn(SpaceId, &NodeId) -> bool) {
        let open = self.all.values().filter(|one| one.is_open(cx.unix_ms()) && one.access().is_some());
        for offer in Vec::from_iter(
            open.filter(|one| one.recipient().is_some_and(|to| is_meant(one.space(), &to))).cloned(),
        ) {
            self.keep(cx, Invitation { expires_unix_ms: 0, ..offer });
        }
    }

    /// Returns all devices that an invitation was ever offered to.
    pub(crate) fn recipients(&self) -> BTreeSet<NodeId> {
        self.all.values().filter_map(Invitation::recipient).collect()
    }

    /// Notes that a device has declined an invitation, if it was offered to that device.
    pub(crate) fn note_declined(&mut self, cx: &mut Context, id: &[u8; 16], by: NodeId) {
        if let Some(one) = self.all.get(id).filter(|one| one.recipient() == Some(by) && !one.is_declined()) {
            self.keep(cx, Invitation { is_declined: Some(true), ..one.clone() });
        }
    }

    /// Notes which device used an invitation. This is on disk before the answer leaves.
    pub(crate) fn use_up(&mut self, cx: &mut Context, mut invitation: Invitation, peer: NodeId) {
        let (used, most) = invitation.uses();
        if invitation.is_used_by(&peer) {
            return;
        } else if used + 1 < most {
            invitation.earlier.get_or_insert_default().push((*peer.as_bytes()).into());
        } else {
            invitation.used_by = Some(*peer.as_bytes());
        }
        self.keep(cx, invitation);
    }

    /// Ends the key exchange of a peer that disconnected.
    pub(crate) fn peer_gone(&mut self, peer: &NodeId) {
        self.exchanges.remove(peer);
    }

    /// Returns the rendezvous keys of all usable codes. The code for a keeper is announced until it
    /// expires, even after use. The reason: a user who types it into `join` is told to use `keep`,
    /// and must then redeem it again. A spent code is announced too, so that it is refused at once.
    pub(crate) fn open_codes(&self, unix_ms: u64) -> Vec<[u8; 32]> {
        let is_kept = |i: &Invitation| i.access == KEEPER && unix_ms < i.expires_unix_ms;
        let open = self.all.values().filter(|i| (i.is_open(unix_ms) || is_kept(i)) && i.recipient.is_none());
        open.filter_map(|i| i.code.parse::<Code>().ok()).map(|c| c.rendezvous()).collect()
    }
}
