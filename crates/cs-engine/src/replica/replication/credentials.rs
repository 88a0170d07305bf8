//! Sends statements to peers that cannot reconcile yet, or no longer may.

use std::collections::BTreeSet;

use cs_identity::control::{Action, ControlGraph, Statement};
use cs_identity::{NodeId, OpId, Rights, Signed, Unverified};
use cs_proto::wire::Message;
use cs_transport::wire::Lane;
use minicbor::bytes::ByteVec;

use crate::base::context::Context;
use crate::replica::Replica;
use crate::replica::replication::Links;
use crate::replica::replication::live::MAX_LIVE;

/// Sends a peer the statements that prove this device's rights (NODE-3).
pub(crate) fn show(cx: &mut Context, replica: &Replica, links: &Links, peer: NodeId) {
    send_open(cx, replica, links, peer, in_parts(&replica.members.graph.credentials(&cx.me)).concat());
}

/// Sends new statements to each connected member, unless they are long (NODE-98). Returns whether it
/// did. Gossip would send each of them over every link of the space.
pub(crate) fn show_to_all(
    cx: &mut Context,
    replica: &Replica,
    links: &Links,
    new: &[&Signed<Statement>],
) -> bool {
    let fits = (1..=MAX_LIVE).contains(&new.iter().map(|it| it.bytes().len()).sum());
    for (peer, _) in links.iter().filter(|(_, link)| fits && link.rights.contains(Rights::RELAY)) {
        send_open(cx, replica, links, *peer, in_parts(new.iter().copied()).concat());
    }
    fits
}

pub(crate) fn send_open(
    cx: &mut Context,
    replica: &Replica,
    links: &Links,
    peer: NodeId,
    credentials: Vec<ByteVec>,
) {
    let interest = (!replica.scope.wanted.is_whole()).then(|| replica.scope.wanted.to_bytes().into());
    links.send(cx, peer, Lane::Control, &Message::Open { space: replica.id.into(), credentials, interest });
}

/// Returns the messages that give a new device all statements, in causal order (NODE-7).
pub(crate) fn welcome(graph: &ControlGraph, name: &str, proof: &[u8]) -> Vec<Message> {
    let parts = in_parts(graph.statements());
    let message = |(left, statements): (usize, Vec<ByteVec>)| Message::Welcome {
        space: graph.space().into(),
        name: name.to_owned(),
        statements,
        proof: proof.to_vec(),
        has_more: (left > 0).then_some(true),
    };
    (0..parts.len()).rev().zip(parts).map(message).collect()
}

/// Sends a device the statements that revoked it, or that made its grant void. The device gets
/// nothing else, so only these statements can explain that to its user.
pub(crate) fn tell_revoked(cx: &mut Context, replica: &Replica, links: &Links, who: NodeId) {
    let is_theirs = |grant: &OpId| {
        let grant = replica.members.graph.get(grant).and_then(|s| s.action.as_grant());
        grant.is_some_and(|g| g.holder == who)
    };
    let (chains, forks) = match replica.members.has_void_grant(&who) {
        true => (replica.members.chains_of(&who), replica.members.proof_of_forks()),
        false => Default::default(),
    };
    let cuts = replica.members.graph.statements().filter(
        |s| matches!(&s.action, Action::Cut { grant, .. } if is_theirs(grant) || chains.contains(grant)),
    );
    for credentials in in_parts(cuts.chain(forks)) {
        send_open(cx, replica, links, who, credentials);
    }
}

/// Returns the linked peers that have lost their rights without a revocation of their own grants.
pub(crate) fn void_peers(replica: &Replica, links: &Links) -> BTreeSet<NodeId> {
    links.keys().copied().filter(|peer| replica.members.has_void_grant(peer)).collect()
}

/// Whether statements revoke a grant that this device still has. A device that has missed the statements before them
/// cannot accept them. They are not verified: a peer can only make this device leave it alone.
pub(crate) fn claim_revocation(cx: &Context, replica: &Replica, statements: &[ByteVec]) -> bool {
    let is_own_cut = |one: Unverified<Statement>| match &one.value().action {
        Action::Cut { grant, .. } => {
            let granted = replica.members.graph.get(grant).and_then(|it| it.action.as_grant());
            granted.is_some_and(|it| it.holder == cx.me)
                && replica.members.unrevoked_grants_of(&cx.me).contains(grant)
        }
        _ => false,
    };
    statements.iter().filter_map(|bytes| Unverified::from_bytes(bytes).ok()).any(is_own_cut)
}

/// Divides statements into lists that each fit into a message.
pub(crate) fn in_parts<'a>(statements: impl IntoIterator<Item = &'a Signed<Statement>>) -> Vec<Vec<ByteVec>> {
    /// Leaves room for the other fields of a message of 1 MiB.
    const MAX_BYTES: usize = 1000 << 10;
    /// The most bytes that CBOR adds to each statement.
    const FRAME: usize = 5;
    let (mut parts, mut room) = (Vec::<Vec<ByteVec>>::new(), 0);
    for statement in statements {
        let (size, bytes) = (statement.bytes().len() + FRAME, statement.bytes().to_vec().into());
        match parts.last_mut().filter(|_| size <= room) {
            Some(part) => part.push(bytes),
            None => {
                parts.push(vec![bytes]);
                room = MAX_BYTES;
            }
        }
        room = room.saturating_sub(size);
    }
    parts
}
