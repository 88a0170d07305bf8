//! Transfers the statements and operations that a reconciliation found missing (NODE-4).
//!
//! The side that lacks them asks message by message, with a `Want` without IDs. So the receiver
//! sets the pace, and bounds the data in flight. A device that lacks much takes it from one peer at
//! a time, its *source*. Otherwise all its peers would send the same operations.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_gossip::reconcile;
use cs_identity::{NodeId, OpId, Rights};
use cs_proto::wire::{MAX_IDS, Message, Set, split_ids};
use cs_store::Operation;
use cs_transport::wire::Lane;
use minicbor::bytes::ByteVec;

use crate::base::context::Context;
use crate::base::troubles::{Of, Trouble};
use crate::replica::Replica;
use crate::replica::replication::Links;
use crate::replica::replication::backlog::{Backlog, Found};
use crate::replica::replication::sync::Reconciler;

/// If a peer has sent nothing for this time, its open requests are dropped. Any peer may then be
/// asked for those items.
pub(crate) const ANSWER_LIMIT: Duration = Duration::from_secs(15);

/// The most bytes of operations in one message. The last operation may exceed this limit.
const MAX_BATCH: usize = 256 << 10;

/// A message takes up to this many more bytes to end a document, so that the peer applies no replaced version.
const OVERHANG: usize = 32 << 10;

/// If the source sends no message for this time, other peers may be asked too.
const SOURCE_FOR: Duration = Duration::from_secs(2);

impl Reconciler {
    /// Whether another peer is sending a long list of operations.
    pub(super) fn has_other_source(&self, cx: &Context, links: &Links, peer: &NodeId) -> bool {
        let source = self.source.filter(|(source, until)| source != peer && cx.now < *until);
        source.and_then(|(source, _)| links.get(&source)).is_some_and(|link| link.is_owed())
    }

    /// Asks a peer for the items that this node lacks, by a request without IDs. The request uses
    /// the lane of the reconciliation. So it arrives after the reconciliation's last message, when
    /// the peer knows what to send.
    pub(super) fn pull(
        &mut self,
        cx: &mut Context,
        replica: &Replica,
        links: &mut Links,
        peer: NodeId,
        set: Set,
    ) {
        if set == Set::Operations && self.has_other_source(cx, links, &peer) {
            return;
        }
        let Some(link) = links.get_mut(&peer) else { return };
        link.pulling.insert(set);
        link.progress_at = cx.now;
        links.send(
            cx,
            peer,
            Lane::Control,
            &Message::Want { space: replica.id.into(), set, ids: Vec::new() },
        );
    }

    /// Asks for the next part of a long list. The peer becomes the source, unless there is one.
    pub(crate) fn pull_more(
        &mut self,
        cx: &mut Context,
        replica: &Replica,
        links: &mut Links,
        peer: NodeId,
        set: Set,
    ) {
        if !self.has_other_source(cx, links, &peer) {
            self.source = Some((peer, cx.now + SOURCE_FOR));
        }
        if let Some(link) = links.get_mut(&peer).filter(|_| set == Set::Operations) {
            link.catch_up.go_on(cx.now);
        }
        self.pull(cx, replica, links, peer, set);
    }
}

/// Asks a peer for statements that others name and that are not here. The peer needs no rights
/// for this, since the missing statements may grant them. Only a damaged log lacks statements
/// for long.
pub(crate) fn seek_statements(cx: &mut Context, replica: &Replica, links: &mut Links, peer: NodeId) {
    let wanted: Vec<OpId> = replica.members.graph.wanted().collect();
    let Some(link) = links.get_mut(&peer).filter(|_| !wanted.is_empty()) else {
        return;
    };
    link.lacking.entry(Set::Control).or_default().extend(wanted);
    ask(cx, replica, links, peer);
}

/// Asks a peer for what this node lacks, with one request at a time for each set.
pub(crate) fn ask(cx: &mut Context, replica: &Replica, links: &mut Links, peer: NodeId) {
    for set in [Set::Control, Set::Operations] {
        let known: &reconcile::Index = match set {
            Set::Control => &replica.control,
            Set::Operations => &replica.operations,
        };
        let Some(link) = links.get_mut(&peer) else { return };
        if link.pulling.contains(&set) || link.asked.get(&set).is_some_and(|asked| !asked.is_empty()) {
            continue;
        }
        let Some(lacking) = link.lacking.get_mut(&set) else { continue };
        let mut ids = Vec::new();
        while ids.len() < MAX_IDS {
            let Some(id) = lacking.pop_front() else { break };
            if !known.contains(id.as_bytes()) && !replica.waiting.contains(&id) {
                ids.push(id);
            }
        }
        if ids.is_empty() {
            continue;
        }
        link.progress_at = cx.now;
        let bytes = ids.iter().flat_map(|id| *id.as_bytes()).collect();
        link.asked.entry(set).or_default().extend(ids);
        links.send(cx, peer, Lane::Normal, &Message::Want { space: replica.id.into(), set, ids: bytes });
    }
}

/// Notes an answer of a peer. Returns whether it answers a request without IDs.
pub(crate) fn note_answer(cx: &Context, links: &mut Links, peer: NodeId, set: Set, done: bool) -> bool {
    let Some(link) = links.get_mut(&peer) else { return false };
    link.progress_at = cx.now;
    if done && link.asked.remove(&set).is_none() && set == Set::Operations {
        link.catch_up.end();
    }
    link.asked.get(&set).is_none_or(BTreeSet::is_empty) && link.pulling.remove(&set)
}

/// Drops the open requests to a peer that has sent nothing for too long.
pub(crate) fn give_up_what_stalls(cx: &mut Context, replica: &Replica, links: &mut Links, peer: NodeId) {
    let Some(link) = links.get_mut(&peer) else { return };

    if link.is_owed() && link.progress_at + ANSWER_LIMIT + link.allowance <= cx.now {
        cx.trouble(Trouble::Answers, Of::Member(replica.id, peer));
        link.asked.clear();
        link.pulling.clear();
        link.lacking.clear();
    }
}

/// Notes what a peer lacks. Each item is sent after those that it names, since the peer holds
/// only a limited number that come too early (NODE-10).
pub(super) fn note_missing(
    cx: &mut Context,
    replica: &Replica,
    links: &mut Links,
    peer: NodeId,
    set: Set,
    found: Found,
) {
    let (count, backlog) = (found.len(), found.into_backlog(cx, replica, set));
    if let Some(link) = links.get_mut(&peer) {
        link.serves_until = if count > MAX_IDS { cx.now + ANSWER_LIMIT + link.allowance } else { cx.now };
        link.missing.insert(set, backlog);
    }
}

/// Answers a request for certain statements or operations, or for the next part of what the
/// peer lacks.
pub(crate) fn on_want(
    cx: &mut Context,
    replica: &Replica,
    links: &mut Links,
    peer: NodeId,
    set: Set,
    ids: &[u8],
) {
    let Some(link) = links.get_mut(&peer) else { return };
    if !link.rights.contains(Rights::RELAY) {
        return;
    }
    if ids.is_empty() {
        let mut missing = link.missing.remove(&set).unwrap_or_default();
        let batch = batch(cx, replica, peer, set, &mut missing);
        let done = missing.is_empty();
        if let Some(link) = links.get_mut(&peer) {
            link.missing.extend((!done).then_some((set, missing)));
            link.serves_until = if done { cx.now } else { cx.now + ANSWER_LIMIT + link.allowance };
        }
        return send_batch(cx, replica, links, peer, set, batch, done);
    }
    let mut wanted: Backlog = split_ids(ids).map(OpId::from_bytes).collect();
    while !wanted.is_empty() {
        let batch = batch(cx, replica, peer, set, &mut wanted);
        send_batch(cx, replica, links, peer, set, batch, wanted.is_empty());
    }
}

/// Takes items from the front until one message is full, and returns their bytes. Leaves out what
/// is not here, and what the peer has no right to.
fn batch(cx: &Context, replica: &Replica, peer: NodeId, set: Set, backlog: &mut Backlog) -> Vec<ByteVec> {
    let mut batch: Vec<ByteVec> = Vec::new();
    let mut size = 0;
    while size < MAX_BATCH + if backlog.is_within_document() { OVERHANG } else { 0 }
        && let Some((id, location)) = backlog.pop()
    {
        let bytes = match set {
            Set::Control => replica.members.graph.get(&id).map(|s| s.bytes().to_vec()),
            Set::Operations => location
                .map_or_else(|| cx.store.operation(&id), |at| cx.store.operation_last_at(&at))
                .filter(|it| may_relay(cx, replica, &peer, it))
                .map(|it| it.bytes().to_vec()),
        };
        size += bytes.as_ref().map_or(0, Vec::len);
        if size > 3 * MAX_BATCH && !batch.is_empty() {
            // This item does not fit any more, and goes into the next message.
            backlog.put_back(id);
            break;
        }
        batch.extend(bytes.map(ByteVec::from));
    }
    batch
}

fn may_relay(cx: &Context, replica: &Replica, who: &NodeId, operation: &Operation) -> bool {
    let rights = replica.members.graph.rights(who, &operation.path, cx.unix_ms())
        | replica.removal_delay.rights_of(cx, who);
    operation.space == replica.id && rights.contains(Rights::RELAY)
}

fn send_batch(
    cx: &mut Context,
    replica: &Replica,
    links: &Links,
    peer: NodeId,
    set: Set,
    batch: Vec<ByteVec>,
    done: bool,
) {
    let message = Message::Answer { space: replica.id.into(), set, items: batch, done };
    // A revocation must not wait behind the operations that a peer catches up on.
    links.send(cx, peer, if set == Set::Control { Lane::Control } else { Lane::Normal }, &message);
}
