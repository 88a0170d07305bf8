//! Sends chunks of files to peers that ask for them (NODE-5).

use std::collections::BTreeMap;

use cs_identity::{BlindPath, NodeId, OpId, Rights, SpaceId};
use cs_proto::wire::{ABILITY_COMPRESSION, MAX_IDS, Message, split_pairs};
use cs_shard::ReadQueue;
use cs_transport::wire::Lane;

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::files::gate::Instruction;
use crate::replica::Replica;
use crate::replica::replication::Links;

/// Serves the chunks of a folder. Each link lists the reads for its peer.
#[derive(Debug, Default)]
pub(crate) struct Uploads {
    queue: ReadQueue,
    bytes_sent: u64,
    actions: Vec<Action>,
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
    pub(crate) is_folder_open: bool,
}

impl Uploads {
    /// Handles a peer's request for chunks. The folder reads them one by one, and each is sent as
    /// soon as it is read.
    pub(crate) fn on_want_chunks(
        &mut self,
        cx: &Context,
        view: &View<'_>,
        links: &mut Links,
        from: NodeId,
        pairs: &[u8],
        has_others: bool,
    ) -> Result<(), Fault> {
        let mut permitted: BTreeMap<OpId, bool> = BTreeMap::new();
        for (version, id) in split_pairs(pairs) {
            let version = OpId::from_bytes(version);
            let allowed =
                *permitted.entry(version).or_insert_with(|| may_read(cx, view.replica, &from, &version));
            let Some(link) = links.get_mut(&from) else { return Ok(()) };
            if !allowed || !view.is_folder_open {
                self.refuse(from, id, false);
                continue;
            }
            if link.serving.len() >= 4 * MAX_IDS {
                return Err(Fault::Flood);
            }
            // A peer repeats a request after a long wait. It gets only one answer.
            if link.serving.contains_key(&id) {
                continue;
            }
            if !self.queue.admit(cx.now, has_others) {
                self.refuse(from, id, true);
                continue;
            }
            link.serving.insert(id, version);
            self.actions.push(Action::Read(Instruction::serve(from, id, version)));
        }
        Ok(())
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
        let Some(data) = data else { return self.refuse(to, id, false) };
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

pub(crate) fn may_read(cx: &Context, replica: &Replica, who: &NodeId, version: &OpId) -> bool {
    let may_read =
        |path: &BlindPath| replica.members.graph.rights(who, path, cx.unix_ms()).contains(Rights::READ);
    // Most members may read everything. Then the operation need not be read from the disk.
    (may_read(&BlindPath::root()) && replica.operations.contains(version.as_bytes()))
        || replica.stored_operation(cx, version).is_some_and(|operation| may_read(&operation.path))
}
