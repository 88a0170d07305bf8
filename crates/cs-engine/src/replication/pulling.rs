//! Transfers the statements and operations that a reconciliation found missing (NODE-4).
//!
//! The side that lacks them asks message by message, with a `Want` without IDs. So the receiver
//! sets the pace, and bounds the data in flight. A device that lacks much takes it from one peer at
//! a time, its *source*. Otherwise all its peers would send the same operations.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use cs_gossip::reconcile;
use cs_identity::{BlindPath, NodeId, OpId, Rights};
use cs_transport::wire::Lane;
use minicbor::bytes::ByteVec;

use crate::context::Context;
use crate::fault::Fault;
use crate::health::healing::{Of, Trouble};
use crate::space::Space;
use crate::space::operations::Taken;
use cs_proto::wire::{MAX_IDS, Message, Set, split_ids};

/// If a peer has sent nothing for this time, its open requests are dropped. Any peer may then be
/// asked for those items.
pub(crate) const ANSWER_LIMIT: Duration = Duration::from_secs(15);

/// The most bytes of operations in one message. The last operation may exceed this limit.
const MAX_BATCH: usize = 256 << 10;

/// If the source sends no message for this time, other peers may be asked too.
const SOURCE_FOR: Duration = Duration::from_secs(2);

impl Space {
    /// Notes what a peer lacks. Each item is sent after those that it names, since the peer holds
    /// only a limited number that come too early (NODE-10).
    pub(crate) fn note_missing(&mut self, cx: &Context, peer: NodeId, set: Set, mut ids: VecDeque<OpId>) {
        ids.make_contiguous().sort_unstable();
        let among = |mut all: Vec<OpId>| {
            all.retain(|id| ids.binary_search(id).is_ok());
            all.shrink_to_fit();
            all.into()
        };
        match set {
            Set::Control => {
                ids = among(self.replica.members.graph.statements().map(|statement| statement.id()).collect())
            }
            // Reading an operation costs as much as listing about twenty IDs.
            Set::Operations if ids.len() * 20 > self.replica.operations.len() => {
                ids = among(cx.store.ids_under(&self.id, &BlindPath::root()))
            }
            Set::Operations => ids.make_contiguous().sort_by_cached_key(|id| self.replica.latest(cx, &[*id])),
        }
        if let Some(link) = self.links.get_mut(&peer) {
            link.serves_until = if ids.len() > MAX_IDS { cx.now + ANSWER_LIMIT } else { cx.now };
            link.missing.insert(set, ids);
        }
    }

    /// Whether another peer is sending a long list of operations.
    pub(crate) fn has_other_source(&self, cx: &Context, peer: &NodeId) -> bool {
        let source = self.source.filter(|(source, until)| source != peer && cx.now < *until);
        source.and_then(|(source, _)| self.links.get(&source)).is_some_and(|link| link.is_owed())
    }

    /// Asks a peer for the items that this node lacks, by a request without IDs. The request uses
    /// the lane of the reconciliation. So it arrives after the reconciliation's last message, when
    /// the peer knows what to send.
    pub(crate) fn pull(&mut self, cx: &mut Context, peer: NodeId, set: Set) {
        if set == Set::Operations && self.has_other_source(cx, &peer) {
            return;
        }
        let Some(link) = self.links.get_mut(&peer) else { return };
        link.pulling.insert(set);
        link.progress_at = cx.now;
        self.links.send(
            cx,
            peer,
            Lane::Control,
            &Message::Want { space: self.id.into(), set, ids: Vec::new() },
        );
    }

    /// Asks a peer for statements that others name and that are not here. The peer needs no rights
    /// for this, since the missing statements may grant them. Only a damaged log lacks statements
    /// for long.
    pub(crate) fn seek_statements(&mut self, cx: &mut Context, peer: NodeId) {
        let wanted: Vec<OpId> = self.replica.members.graph.wanted().collect();
        let Some(link) = self.links.get_mut(&peer).filter(|_| !wanted.is_empty()) else {
            return;
        };
        link.lacking.entry(Set::Control).or_default().extend(wanted);
        self.ask(cx, peer);
    }

    /// Asks a peer for what this node lacks, with one request at a time for each set.
    fn ask(&mut self, cx: &mut Context, peer: NodeId) {
        for set in [Set::Control, Set::Operations] {
            let known: &reconcile::Index = match set {
                Set::Control => &self.replica.control,
                Set::Operations => &self.replica.operations,
            };
            let Some(link) = self.links.get_mut(&peer) else { return };
            if link.pulling.contains(&set) || link.asked.get(&set).is_some_and(|asked| !asked.is_empty()) {
                continue;
            }
            let Some(lacking) = link.lacking.get_mut(&set) else { continue };
            let mut ids = Vec::new();
            while ids.len() < MAX_IDS {
                let Some(id) = lacking.pop_front() else { break };
                if !known.contains(id.as_bytes()) && !self.replica.waiting.contains(&id) {
                    ids.push(id);
                }
            }
            if ids.is_empty() {
                continue;
            }
            link.progress_at = cx.now;
            let bytes = ids.iter().flat_map(|id| *id.as_bytes()).collect();
            link.asked.entry(set).or_default().extend(ids);
            self.links.send(
                cx,
                peer,
                Lane::Normal,
                &Message::Want { space: self.id.into(), set, ids: bytes },
            );
        }
    }

    /// Answers a request for certain statements or operations, or for the next part of what the
    /// peer lacks.
    pub(crate) fn on_want(&mut self, cx: &mut Context, peer: NodeId, set: Set, ids: &[u8]) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        if !link.rights.contains(Rights::RELAY) {
            return;
        }
        if ids.is_empty() {
            let mut missing = link.missing.remove(&set).unwrap_or_default();
            let batch = self.batch(cx, peer, set, &mut missing);
            let done = missing.is_empty();
            if let Some(link) = self.links.get_mut(&peer) {
                link.missing.insert(set, missing);
                link.serves_until = if done { cx.now } else { cx.now + ANSWER_LIMIT };
            }
            return self.send_batch(cx, peer, set, batch, done);
        }
        let mut wanted: VecDeque<OpId> = split_ids(ids).map(OpId::from_bytes).collect();
        while !wanted.is_empty() {
            let batch = self.batch(cx, peer, set, &mut wanted);
            self.send_batch(cx, peer, set, batch, wanted.is_empty());
        }
    }

    /// Takes IDs from the front until one message is full, and returns their items. Leaves out what
    /// is not here, and what the peer has no right to.
    fn batch(&self, cx: &Context, peer: NodeId, set: Set, ids: &mut VecDeque<OpId>) -> Vec<ByteVec> {
        let mut batch: Vec<ByteVec> = Vec::new();
        let mut size = 0;
        while size < MAX_BATCH
            && let Some(id) = ids.pop_front()
        {
            let bytes = match set {
                Set::Control => self.replica.members.graph.get(&id).map(|s| s.bytes().to_vec()),
                Set::Operations => self.readable_operation(cx, &peer, &id),
            };
            size += bytes.as_ref().map_or(0, Vec::len);
            if size > 3 * MAX_BATCH && !batch.is_empty() {
                // This item does not fit any more, and goes into the next message.
                ids.push_front(id);
                break;
            }
            batch.extend(bytes.map(ByteVec::from));
        }
        batch
    }

    fn readable_operation(&self, cx: &Context, who: &NodeId, id: &OpId) -> Option<Vec<u8>> {
        let operation = self.replica.stored_operation(cx, id)?;
        let rights = self.replica.members.graph.rights(who, &operation.path, cx.unix_ms());
        rights.contains(Rights::RELAY).then(|| operation.bytes().to_vec())
    }

    fn send_batch(&self, cx: &mut Context, peer: NodeId, set: Set, batch: Vec<ByteVec>, done: bool) {
        let message = Message::Answer { space: self.id.into(), set, items: batch, done };
        self.links.send(cx, peer, Lane::Normal, &message);
    }

    /// Takes statements or operations that were asked for, and asks for the next ones.
    pub(crate) fn on_answer(
        &mut self,
        cx: &mut Context,
        peer: NodeId,
        set: Set,
        items: &[ByteVec],
        done: bool,
    ) -> Result<(), Fault> {
        let wanted: Vec<OpId> = self.replica.members.graph.wanted().collect();
        let may_relay = self.links.get(&peer).is_some_and(|link| link.rights.contains(Rights::RELAY));
        // A bad item does not stop the good ones in the same message.
        let (brought, fault) = match set {
            // Operations from a former member are ignored: it could have backdated them (NODE-41).
            Set::Operations if !may_relay => (false, Ok(())),
            Set::Control => self.take_statements(cx, items),
            Set::Operations => {
                let taken = self.take_operations(cx, items.iter().map(|item| item.as_slice()));
                let is_new = taken.iter().flatten().any(|taken| *taken != Taken::Known);
                (is_new, taken.into_iter().try_for_each(|taken| taken.map(drop)))
            }
        };
        if let Some(link) = self.links.get_mut(&peer) {
            link.progress_at = cx.now;
            if done {
                link.asked.remove(&set);
            }
            let pulled = link.asked.get(&set).is_none_or(BTreeSet::is_empty) && link.pulling.remove(&set);
            let has_all = pulled && done && set == Set::Operations && fault.is_ok();
            if pulled && !done && brought {
                if !self.has_other_source(cx, &peer) {
                    self.source = Some((peer, cx.now + SOURCE_FOR));
                }
                self.pull(cx, peer, set);
            } else if has_all && !self.replica.scope.is_growing() {
                self.caught_up_with(cx, &peer);
            }
        }
        self.ask(cx, peer);
        // A request follows only if the last answer brought something. Otherwise a peer could keep
        // this node asking for ever.
        if !self.replica.members.graph.wanted().eq(wanted) {
            self.seek_statements(cx, peer);
        }
        self.compare(cx, peer, self.summary());
        self.settle(cx);
        fault
    }

    pub(crate) fn give_up_what_stalls(&mut self, cx: &mut Context, peer: NodeId) {
        let Some(link) = self.links.get_mut(&peer) else { return };

        if link.is_owed() && link.progress_at + ANSWER_LIMIT <= cx.now {
            cx.trouble(Trouble::Answers, Of::Member(self.id, peer));
            link.asked.clear();
            link.pulling.clear();
            link.lacking.clear();
        }
    }
}
