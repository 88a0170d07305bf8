//! Ends what a device still has here after the user has revoked it on another one (NODE-92, NODE-164).

use std::cell::LazyCell;
use std::collections::BTreeSet;

use cs_identity::{NodeId, Rights, SpaceId};
use cs_proto::api::{Condition, ConditionKind, Subject};
use cs_proto::build;

use crate::base::context::Context;
use crate::node::Node;
use crate::node::commands::revoking;
use crate::node::joining::invitations::Offering;
use crate::node::people::{devices, losses, trust};
use crate::space::Space;
use crate::space::spaces::Spaces;

/// The key prefix of the revocations that wait. The IDs of the space and of the device follow.
const DUE: &[u8] = b"own/due/";

/// The lost devices that this one must still revoke, each with the space.
pub(crate) struct Due(BTreeSet<(SpaceId, NodeId)>);

impl Due {
    pub(super) fn load(cx: &Context) -> Self {
        let parse = |(key, _): (Vec<u8>, Vec<u8>)| {
            let space = SpaceId::from_bytes(*key.strip_prefix(DUE)?.first_chunk()?);
            Some((space, NodeId::from_bytes(key.last_chunk()?).ok()?))
        };
        Self(cx.store.local_prefix(DUE).into_iter().filter_map(parse).collect())
    }

    /// Plans to revoke a lost device. The device that reports the loss does that in the spaces which it manages,
    /// unless it has not heard that this one has admitted the lost device there.
    pub(super) fn add(&mut self, cx: &mut Context, spaces: &Spaces, lost: NodeId, reporter: &NodeId) {
        for space in spaces.values() {
            let members = &space.replica.members;
            let is_left_to_reporter = members.rights_of(cx, reporter).contains(Rights::MANAGE)
                && members.graph.statements().all(|it| {
                    it.author != cx.me || it.action.as_grant().is_none_or(|grant| grant.holder != lost)
                });
            if members.is_member(&lost) && !is_left_to_reporter {
                cx.store.put_local(&key(&space.id, &lost), &[1]);
                self.0.insert((space.id, lost));
            }
        }
    }
}

/// Makes the revocations that are possible now. [`conditions`] reports those that fail.
pub(crate) fn revoke_due(node: &mut Node) {
    let Node { cx, spaces, peers, introductions, .. } = node;
    introductions.due.0.retain(|(id, lost)| {
        let space = spaces.get_mut(id).filter(|it| it.replica.members.is_member(lost));
        if let Some(space) = space.filter(|_| losses::is_lost(cx, lost)) {
            let may_wait = !peers.contains_key(lost) && may_lack_changes(space, lost)
                || may_lack_statements(space, lost);
            if may_wait || space.signer.check_not_restored().is_err() || is_halted(space) {
                return true;
            }
            let _ = revoking::end_access(cx, space, *lost);
        }
        cx.store.remove_local(&key(id, lost));
        false
    });
}

/// Whether another device may have changes of the lost one that this one lacks. A revocation would undo them.
fn may_lack_changes(space: &Space, lost: &NodeId) -> bool {
    let mut summaries = space.links.values().filter_map(|link| link.theirs.as_ref());
    space.replica.members.other_devices().any(|other| other != *lost)
        && !summaries.any(|theirs| theirs.is_in_sync_with(&space.summary()))
}

/// Whether the revocation by another manager may be on its way.
fn may_lack_statements(space: &Space, lost: &NodeId) -> bool {
    let mut managers =
        space.links.iter().filter(|(peer, link)| *peer != lost && link.rights.contains(Rights::MANAGE));
    managers.any(|(_, link)| link.theirs.is_none_or(|theirs| theirs.control != space.summary().control))
}

fn is_halted(space: &Space) -> bool {
    space.replica.eras.halts(&space.replica.members.graph)
}

/// Returns the facts on which an offer of a space to a device rests.
pub(super) fn offering(cx: &Context, spaces: &Spaces, space: &SpaceId, to: NodeId) -> Offering {
    let is_own = devices::own_devices(cx, spaces).1.contains(&to);
    Offering { to, is_own, ended_grants: ended_grants(spaces, space, &to) }
}

/// Withdraws the offers by which a device could undo its revocation or removal. Call it when members change.
pub(crate) fn end_offers(node: &mut Node) {
    let Node { cx, spaces, invitations, .. } = node;
    let own = LazyCell::new(|| devices::own_devices(cx, spaces).1);
    // While the person's key changes, the device that had it belongs to nobody.
    let is_known =
        |to: NodeId| trust::web_of_trust(cx, spaces).people().speaks_for(&to, cx.unix_ms()).is_some();
    let open = invitations.offers(cx.unix_ms());
    let is_over = |(space, offer): &&(SpaceId, Offering)| {
        !spaces.values().any(|it| it.replica.members.is_member(&offer.to))
            || ended_grants(spaces, space, &offer.to) > offer.ended_grants
            || offer.is_own && !own.contains(&offer.to) && is_known(offer.to)
    };
    let over = BTreeSet::from_iter(open.iter().filter(is_over).map(|(space, offer)| (*space, offer.to)));
    invitations.withdraw_offers(cx, |space, to| over.contains(&(space, *to)));
}

fn ended_grants(spaces: &Spaces, space: &SpaceId, device: &NodeId) -> u64 {
    let Some(space) = spaces.get(space) else { return 0 };
    let graph = &space.replica.members.graph;
    let grants = graph.statements().filter_map(|statement| statement.action.as_grant());
    let given = grants.filter(|grant| grant.holder == *device).count();
    given.saturating_sub(graph.grants_of(device).len()) as u64
}

/// Names each lost device that still has spaces here: those that it created, or that this device does not manage.
pub(crate) fn conditions(cx: &Context, spaces: &Spaces) -> Vec<Condition> {
    let condition = |lost: NodeId| {
        let mut open = spaces.readable();
        open.retain(|space| {
            space.replica.members.other_devices().any(|it| it == lost)
                && !is_halted(space)
                && !space.guest_share.is_bridge()
        });
        open.sort_by_key(|space| &space.name);
        open.first()?;
        let names = Vec::from_iter(open.iter().map(|space| format!("`{}`", space.name))).join(", ");
        let id = lost.short();
        let text = format!("You have revoked the device {id}, and it still has access to {names}.");
        let condition = Condition::new(ConditionKind::LeftOpen, text)
            .with_remedy(format!("Run `cosync revoke {id} --all-spaces` on a device that manages that."))
            .about(Subject::Device(lost.to_string()));
        Some(build!(Condition { name: cx.called(&lost), ..condition }))
    };
    losses::counts(cx).into_keys().filter(|it| losses::is_lost(cx, it)).filter_map(condition).collect()
}

fn key(space: &SpaceId, device: &NodeId) -> Vec<u8> {
    [DUE, space.as_bytes(), device.as_bytes()].concat()
}
