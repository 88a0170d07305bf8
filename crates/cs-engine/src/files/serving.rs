//! Sends chunks of files to peers that ask for them (NODE-5), or tells them who else will (NODE-114).

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use cs_folder::ChunkId;
use cs_identity::{BlindPath, NodeId, OpId, Rights, SpaceId};
use cs_proto::wire::{ABILITY_COMPRESSION, ABILITY_SWARM, Frame, MAX_IDS, Message, Swarm, split_pairs};
use cs_shard::ReadQueue;
use cs_transport::wire::Lane;
use minicbor::bytes::ByteVec;

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::files::fetch::Fetch;
use crate::files::gate::Instruction;
use crate::replica::Replica;
use crate::replica::replication::{Link, Links};

/// How long a device remembers which peer got a chunk, and for how many chunks.
const GIVEN: (Duration, usize) = (Duration::from_secs(60), 1 << 14);

/// The most chunks that one peer is told of when they arrive.
const MAX_LACKS: usize = 1 << 18;

/// Serves the chunks of a folder. Each link lists the reads for its peer.
#[derive(Debug, Default)]
pub(crate) struct Uploads {
    queue: ReadQueue,
    bytes_sent: u64,
    actions: Vec<Action>,
    /// For each chunk that other devices could have supplied too: the peer that got it, and when.
    given: BTreeMap<ChunkId, NodeId>,
    given_at: VecDeque<(Duration, ChunkId)>,
    /// Chunks that have arrived, by the peers that lack them and do not know that yet.
    offers: BTreeMap<NodeId, Vec<ChunkId>>,
}

#[derive(Debug)]
pub(crate) enum Action {
    /// Let the folder read a chunk.
    Read(Instruction),
    Refuse {
        to: NodeId,
        id: [u8; 32],
        is_busy: bool,
    },
}

/// What decides whether a chunk can be served.
pub(crate) struct View<'a> {
    pub(crate) replica: &'a Replica,
    pub(crate) fetch: &'a Fetch,
    pub(crate) is_folder_open: bool,
}

impl Uploads {
    /// Handles a peer's request for chunks. The folder reads them one by one, and each is sent as
    /// soon as it is read.
    pub(crate) fn on_want_chunks(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        links: &mut Links,
        from: NodeId,
        pairs: &[u8],
        has_others: bool,
    ) -> Result<(), Fault> {
        let mut permitted: BTreeMap<OpId, bool> = BTreeMap::new();
        let (mut later, mut passed_on) = (Vec::new(), Vec::new());
        self.forget_given(cx.now);
        for (version, id) in split_pairs(pairs) {
            let version = OpId::from_bytes(version);
            let allowed =
                *permitted.entry(version).or_insert_with(|| may_read(cx, view.replica, &from, &version));
            let is_given = self.given.get(&id).is_some_and(|to| *to != from && links.contains_key(to));
            let Some(link) = links.get_mut(&from) else { return Ok(()) };
            let shares = has_others && swarms(link);
            // A peer repeats a request after a long wait. It gets only one answer.
            if link.serving.contains_key(&id) {
                continue;
            } else if !allowed || !view.is_folder_open {
                note_lack(link, id);
                self.refuse(from, id, false);
            } else if view.fetch.is_coming(&id) && note_lack(link, id) {
                // The local network would wait for a promise, and so for this device's rate limit.
                let would_slow = link.is_near && cx.receiving.all.is_some();
                if shares && !would_slow { later.push(id) } else { self.refuse(from, id, false) }
            } else if shares && is_given {
                passed_on.push(id);
            } else if link.serving.len() >= 4 * MAX_IDS {
                return Err(Fault::Flood);
            } else if self.queue.admit(cx.now, has_others) {
                if shares && self.given.insert(id, from).is_none() {
                    self.given_at.push_back((cx.now, id));
                }
                link.serving.insert(id, version);
                self.actions.push(Action::Read(Instruction::serve(from, id, version)));
            } else {
                self.refuse(from, id, true);
            }
        }
        tell(cx, view.replica.id, links.get(&from), Swarm::Later, &later);
        tell(cx, view.replica.id, links.get(&from), Swarm::PassedOn, &passed_on);
        Ok(())
    }

    fn forget_given(&mut self, now: Duration) {
        let too_many = self.given_at.len().saturating_sub(GIVEN.1);
        let too_old = self.given_at.partition_point(|(at, _)| *at + GIVEN.0 <= now);
        self.given_at.drain(..too_many.max(too_old)).for_each(|(_, id)| _ = self.given.remove(&id));
    }

    /// Notes a chunk that has arrived here. Returns whether a peer lacks it.
    pub(crate) fn arrived(&mut self, links: &mut Links, id: ChunkId) -> bool {
        for (peer, link) in links.iter_mut() {
            if link.lacks.remove(&id) {
                self.offers.entry(*peer).or_default().push(id);
            }
        }
        !self.offers.is_empty()
    }

    /// Tells the peers which of the chunks that they lack have arrived.
    pub(crate) fn send_offers(&mut self, cx: &mut Context, space: SpaceId, links: &Links) {
        for (peer, ids) in std::mem::take(&mut self.offers) {
            tell(cx, space, links.get(&peer), Swarm::Here, &ids);
        }
    }

    /// Refuses the chunks that the folder was asked to read, after it failed or was opened again.
    /// It has lost these commands, and the peers would wait for them.
    pub(crate) fn refuse_unread(&mut self, links: &mut Links) {
        self.queue = ReadQueue::default();
        let unread = links.iter_mut().map(|(peer, link)| (*peer, std::mem::take(&mut link.serving)));
        for (peer, chunks) in unread {
            chunks.into_keys().for_each(|id| self.refuse(peer, id, false));
        }
    }

    pub(crate) fn send_chunk(
        &mut self,
        cx: &mut Context,
        links: &mut Links,
        space: SpaceId,
        to: NodeId,
        id: [u8; 32],
        data: Option<Vec<u8>>,
    ) {
        let Some(link) = links.get_mut(&to) else { return };
        if link.serving.remove(&id).is_some() {
            self.queue.finish(cx.now, 1);
        }
        let Some(data) = data else {
            self.given.remove(&id);
            note_lack(link, id);
            return self.refuse(to, id, false);
        };
        self.bytes_sent += data.len() as u64;
        let message = Message::Chunk { space: space.into(), id: id.into(), data: Some(data), is_busy: None };
        if cx.compresses && link.can(ABILITY_COMPRESSION) {
            cx.outbox.send_compressible(link.session, message.to_bytes());
        } else {
            cx.send(link.session, Lane::Bulk, &message);
        }
    }

    fn refuse(&mut self, to: NodeId, id: [u8; 32], is_busy: bool) {
        self.actions.push(Action::Refuse { to, id, is_busy });
    }

    /// Notes that a peer with this many open reads has disconnected.
    pub(crate) fn forget(&mut self, reads: usize) {
        self.queue.forget(reads);
    }

    pub(crate) fn take_actions(&mut self) -> Vec<Action> {
        std::mem::take(&mut self.actions)
    }

    pub(crate) fn bytes_sent(&self) -> u64 {
        self.bytes_sent
    }
}

/// Whether a peer takes part in swarms and searches.
pub(super) fn swarms(link: &Link) -> bool {
    link.can(ABILITY_SWARM) && link.rights.contains(Rights::READ)
}

/// Notes that a peer lacks a chunk. Returns whether it will be told when the chunk arrives.
fn note_lack(link: &mut Link, id: ChunkId) -> bool {
    let is_told = swarms(link) && link.lacks.len() < MAX_LACKS;
    link.lacks.extend(is_told.then_some(id));
    is_told
}

/// Sends a list of chunks. It takes the lane of refusals, so that an offer cannot overtake one.
fn tell(cx: &mut Context, space: SpaceId, to: Option<&Link>, what: fn(ByteVec) -> Swarm, ids: &[ChunkId]) {
    let Some(link) = to else { return };
    for some in ids.chunks(MAX_IDS) {
        let frame = Frame::Swarm { space: space.into(), what: what(some.concat().into()) };
        cx.outbox.send(link.session, Lane::Control, frame.to_bytes());
    }
}

pub(crate) fn may_read(cx: &Context, replica: &Replica, who: &NodeId, version: &OpId) -> bool {
    let may_read =
        |path: &BlindPath| replica.members.graph.rights(who, path, cx.unix_ms()).contains(Rights::READ);
    // Most members may read everything. Then the operation need not be read from the disk.
    (may_read(&BlindPath::root()) && replica.operations.contains(version.as_bytes()))
        || replica.stored_operation(cx, version).is_some_and(|operation| may_read(&operation.path))
}
