//! Lets each manager of a space see and withdraw the open invitations of the others (NODE-149).
//!
//! The list of each manager is stored, so that it is known while that device is off.

use std::collections::{BTreeMap, BTreeSet};

use cs_identity::{NodeId, Rights, SpaceId};
use cs_proto::api::{Access, OthersInvitation, Problem, ProblemCode};
use cs_proto::build;
use cs_proto::wire::{ABILITY_TEAM, Introducing, OpenInvitation};
use data_encoding::HEXLOWER;

use super::send;
use crate::base::answer::{Answer, done};
use crate::base::context::Context;
use crate::base::ports::SessionId;
use crate::node::Node;
use crate::node::joining::invitations::{Invitation, Invitations};
use crate::node::peers::{Peer, Peers};
use crate::replica::members::access_name;
use crate::space::Space;
use crate::space::spaces::Spaces;

/// The key prefix of a stored list. The IDs of the manager and of the space follow.
const LIST: &[u8] = b"invitations-of/";

/// In a large space, a device with open invitations keeps sessions with this many other managers.
const DIALLED_MAX: usize = 8;

/// What this device has told other managers.
#[derive(Default)]
pub(crate) struct Managers {
    /// The last list on each session, unless it was empty.
    sent: BTreeMap<(SessionId, SpaceId), Vec<OpenInvitation>>,
    /// The managers that must learn of an open invitation.
    pub(crate) audience: BTreeSet<NodeId>,
}

impl Managers {
    /// Starts again with a manager with which a space was just opened. Each side sends its list, if it has any.
    pub(crate) fn meet(&mut self, cx: &mut Context, space: SpaceId, manager: &NodeId, session: SessionId) {
        self.sent.remove(&(session, space));
        if cx.store.local(&key_of(manager, &space)).is_some() {
            cx.store.remove_local(&key_of(manager, &space));
        }
    }

    /// Sends the lists that have changed. Returns whether the audience has changed.
    pub(super) fn send_new(
        &mut self,
        cx: &mut Context,
        spaces: &Spaces,
        peers: &Peers,
        own: &Invitations,
    ) -> bool {
        let mut before = std::mem::take(&mut self.sent);
        let mut audience = BTreeSet::new();
        let open = own.open(cx.unix_ms());
        for space in spaces.values() {
            let here = open.iter().copied().filter(|one| one.space() == space.id);
            let list = Vec::from_iter(here.take(OpenInvitation::MAX).map(described));
            if list.is_empty() && before.keys().all(|(_, id)| *id != space.id) {
                continue;
            }
            let managers = others(cx, space);
            audience.extend(managers.iter().take(DIALLED_MAX).filter(|_| !list.is_empty()));
            for id in managers.iter().filter(|id| space.links.get(id).is_some_and(|it| it.can(ABILITY_TEAM)))
            {
                let Some(peer) = peers.get(id) else { continue };
                if before.remove(&(peer.session, space.id)).unwrap_or_default() != list {
                    send(cx, peer, Introducing::Invitations(space.id.into(), list.clone()));
                }
                self.sent.extend((!list.is_empty()).then(|| ((peer.session, space.id), list.clone())));
            }
        }
        std::mem::replace(&mut self.audience, audience) != self.audience
    }
}

/// Stores the list of a manager. This device may not know yet that it manages the space itself.
pub(super) fn take(cx: &mut Context, space: &Space, from: NodeId, list: &[OpenInvitation]) {
    if list.is_empty() {
        cx.store.remove_local(&key_of(&from, &space.id));
    } else if manages(cx, space, &from) {
        cx.store.put_local(
            &key_of(&from, &space.id),
            &minicbor::to_vec(list).expect("writing to a vector cannot fail"),
        );
    }
}

/// Returns the open invitations of the other managers of a space.
pub(crate) fn list(cx: &Context, space: &Space) -> Vec<OthersInvitation> {
    let shown = |(by, one): (NodeId, OpenInvitation)| {
        build!(OthersInvitation {
            id: short(&one),
            space: space.name.clone(),
            device: cx.called(&by),
            access: one.access,
            uses: one.uses,
            expires_unix_ms: one.expires_unix_ms,
        })
    };
    stored(cx, space).into_iter().map(shown).collect()
}

/// Asks another manager to withdraw an invitation. `None` if no invitation has this ID.
pub(crate) fn withdraw(Node { cx, spaces, peers, .. }: &mut Node, typed: &str) -> Option<Answer> {
    let (by, one) =
        spaces.values().flat_map(|space| stored(cx, space)).find(|(_, one)| short(one) == typed)?;
    let name = cx.called(&by);
    if !peers.get(&by).is_some_and(|peer| ask_to_withdraw(cx, peer, &one)) {
        let what = format!("{name} made this invitation, and is not connected.");
        let hint =
            "Nobody can join by it while that device is off. Try again when it runs, or withdraw it there.";
        return Some(Err(Problem::new(ProblemCode::Unreachable, what, hint)));
    }
    Some(done(format!("{name} was told to withdraw {typed}. `cosync invitations` lists it until it has.")))
}

/// Withdraws an own invitation for another manager of its space.
pub(super) fn on_withdraw(node: &mut Node, from: NodeId, id: &[u8; 16]) {
    let Node { cx, spaces, invitations, .. } = node;
    let open = invitations.open(cx.unix_ms()).into_iter().find(|one| one.id() == *id);
    let is_allowed = |one: &&Invitation| spaces.get(&one.space()).is_some_and(|it| manages(cx, it, &from));
    if let Some(code) = open.filter(is_allowed).map(|one| one.code.clone()) {
        invitations.withdraw(cx, &code);
        node.announce_codes();
    }
}

/// Has the other managers end their invitations for several devices, after `who` was revoked. Returns what the
/// user must know about that.
pub(crate) fn after_revocation(cx: &mut Context, space: &Space, peers: &Peers, who: &NodeId) -> String {
    // A maker ends them by itself, unless the device had left before.
    let has_left = space.replica.members.departed().contains(who);
    let mut said = String::new();
    for (by, one) in stored(cx, space).into_iter().filter(|(_, one)| one.uses.1 > 1) {
        let name = cx.called(&by);
        let id = short(&one);
        let is_told = peers.get(&by).is_some_and(|peer| ask_to_withdraw(cx, peer, &one));
        said += &if is_told {
            format!(" {name} ends its invitation {id} for several devices.")
        } else if has_left {
            format!(
                " It may know the invitation {id} of {name}. When that runs, use `cosync invitations --withdraw {id}`."
            )
        } else {
            format!(" The invitation {id} for several devices ends as soon as {name} hears of this.")
        };
    }
    let managers = others(cx, space);
    for older in space.seen.without(ABILITY_TEAM).filter(|id| managers.contains(id)) {
        let name = cx.called(&older);
        said += &format!(" {name} runs an older cosync: withdraw its invitations for several devices there.");
    }
    said
}

/// Returns whether the peer understands the request.
fn ask_to_withdraw(cx: &mut Context, maker: &Peer, one: &OpenInvitation) -> bool {
    maker.abilities & ABILITY_TEAM != 0 && send(cx, maker, Introducing::Withdraw(one.id))
}

fn stored(cx: &Context, space: &Space) -> Vec<(NodeId, OpenInvitation)> {
    let of = |by: NodeId| {
        let bytes = cx.store.local(&key_of(&by, &space.id)).unwrap_or_default();
        let list: Vec<OpenInvitation> = minicbor::decode(&bytes).unwrap_or_default();
        list.into_iter().filter(|one| one.expires_unix_ms > cx.unix_ms()).map(move |one| (by, one))
    };
    others(cx, space).into_iter().flat_map(of).collect()
}

/// Returns the other devices that manage a space, if this one does.
fn others(cx: &Context, space: &Space) -> Vec<NodeId> {
    let devices = manages(cx, space, &cx.me).then(|| space.replica.members.other_devices());
    devices.into_iter().flatten().filter(|id| manages(cx, space, id)).collect()
}

fn manages(cx: &Context, space: &Space, who: &NodeId) -> bool {
    space.replica.members.rights_of(cx, who).contains(Rights::MANAGE)
}

fn described(one: &Invitation) -> OpenInvitation {
    let access = access_name(one.access().map_or(Rights::RELAY, Access::rights)).to_owned();
    build!(OpenInvitation { id: one.id(), access, expires_unix_ms: one.expires_unix_ms, uses: one.uses() })
}

fn short(one: &OpenInvitation) -> String {
    HEXLOWER.encode(&one.id[..4])
}

fn key_of(manager: &NodeId, space: &SpaceId) -> Vec<u8> {
    [LIST, manager.as_bytes(), space.as_bytes()].concat()
}
