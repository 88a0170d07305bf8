//! Passes on the lists of segments that a purge has removed (NODE-51).
//!
//! A keeper that was away during a purge gets them from the first member that it meets. It removes
//! these segments before its next repair could copy them.

use cs_identity::{NodeId, Rights, Signed};
use cs_proto::wire::{ABILITY_PURGED_SEGMENTS, Frame, PurgedSegments};

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::replica::Replica;
use crate::replica::replication::Links;

/// The key prefix of the lists. The IDs of the space and the list follow.
const LIST: &[u8] = b"purge/segments/";

/// Signs a list, and sends it to all peers.
pub(crate) fn announce(cx: &mut Context, replica: &Replica, links: &Links, segments: &[[u8; 32]]) {
    let list = cx.key.sign(PurgedSegments::new(replica.id, cx.me, segments.to_vec()));
    keep(cx, links, &list, None);
}

/// Takes a list from a peer. Returns it if a manager has signed it.
pub(crate) fn take(
    cx: &mut Context,
    replica: &Replica,
    links: &Links,
    from: NodeId,
    bytes: &[u8],
) -> Result<Option<PurgedSegments>, Fault> {
    let list = Signed::<PurgedSegments>::from_bytes(bytes).map_err(|_| Fault::Malformed)?;
    if list.space != replica.id {
        return Err(Fault::OtherSpace);
    }
    if !replica.members.rights_of(cx, &list.signer).contains(Rights::MANAGE) {
        return Ok(None);
    }
    keep(cx, links, &list, Some(from));
    Ok(Some(list.into_value()))
}

/// Sends all lists to a peer that has connected.
pub(crate) fn greet(cx: &mut Context, replica: &Replica, links: &Links, peer: NodeId) {
    for (_, list) in cx.store.local_prefix(&[LIST, replica.id.as_bytes()].concat()) {
        send(cx, links, peer, &Frame::PurgedSegments { space: replica.id.into(), list: list.into() });
    }
}

/// Stores a new list, and sends it to all peers except the one that it came from.
fn keep(cx: &mut Context, links: &Links, list: &Signed<PurgedSegments>, from: Option<NodeId>) {
    let key = [LIST, list.space.as_bytes(), list.id().as_bytes()].concat();
    if cx.store.local(&key).is_none() {
        cx.store.put_local(&key, list.bytes());
        let frame = Frame::PurgedSegments { space: list.space.into(), list: list.bytes().to_vec().into() };
        links.keys().filter(|peer| Some(**peer) != from).for_each(|peer| send(cx, links, *peer, &frame));
    }
}

fn send(cx: &mut Context, links: &Links, peer: NodeId, frame: &Frame) {
    if links.get(&peer).is_some_and(|link| link.can(ABILITY_PURGED_SEGMENTS) && !link.rights.is_empty()) {
        links.send_frame(cx, peer, frame);
    }
}
