//! Sends chunks of files to peers that ask for them (NODE-5).

use std::collections::BTreeMap;

use cs_identity::{BlindPath, NodeId, OpId, Rights};
use cs_shard::ReadQueue;
use cs_transport::wire::Lane;

use crate::context::Context;
use crate::fault::Fault;
use crate::space::Space;
use cs_folder::FolderCommand;
use cs_proto::wire::{MAX_IDS, Message, split_pairs};

impl Space {
    /// Handles a peer's request for chunks. The folder reads them one by one, and each is sent as
    /// soon as it is read.
    pub(crate) fn on_want_chunks(
        &mut self,
        cx: &mut Context,
        from: NodeId,
        pairs: &[u8],
        has_others: bool,
    ) -> Result<(), Fault> {
        let mut permitted: BTreeMap<OpId, bool> = BTreeMap::new();
        for (version, id) in split_pairs(pairs) {
            let version = OpId::from_bytes(version);
            let allowed = match permitted.get(&version) {
                Some(allowed) => *allowed,
                None => {
                    let allowed = self.may_read(cx, &from, &version);
                    permitted.insert(version, allowed);
                    allowed
                }
            };
            let Some(link) = self.links.get_mut(&from) else { return Ok(()) };
            if !allowed || !self.files.is_open() {
                self.refuse_chunk(cx, from, id, false);
                continue;
            }
            if link.serving.len() >= 4 * MAX_IDS {
                return Err(Fault::Flood);
            }
            // A peer repeats a request after a long wait. It gets only one answer.
            if link.serving.contains_key(&id) {
                continue;
            }
            if !self.files.desk.admit(cx.now, has_others) {
                self.refuse_chunk(cx, from, id, true);
                continue;
            }
            link.serving.insert(id, version);
            self.tell_folder(cx, FolderCommand::ReadChunk { peer: from, id });
        }
        Ok(())
    }

    /// Returns the version that a peer is fetching, if the command reads a chunk for a peer.
    pub(crate) fn version_read(&self, command: &FolderCommand) -> Option<OpId> {
        let FolderCommand::ReadChunk { peer, id } = command else { return None };
        self.links.get(peer)?.serving.get(id).copied()
    }

    pub(crate) fn may_read(&self, cx: &Context, who: &NodeId, version: &OpId) -> bool {
        let may_read = |path: &BlindPath| {
            self.replica.members.graph.rights(who, path, cx.unix_ms()).contains(Rights::READ)
        };
        // Most members may read everything. Then the operation need not be read from the disk.
        (may_read(&BlindPath::root()) && self.replica.operations.contains(version.as_bytes()))
            || self.replica.stored_operation(cx, version).is_some_and(|operation| may_read(&operation.path))
    }

    /// Refuses a chunk. The refusal uses the lane of summaries, so that a later summary cannot
    /// overtake it. That summary may show that the chunk is here now.
    fn refuse_chunk(&mut self, cx: &mut Context, to: NodeId, id: [u8; 32], is_busy: bool) {
        self.tell_what_is_pending(cx, to);
        let is_busy = is_busy.then_some(true);
        let message = Message::Chunk { space: self.id.into(), id: id.into(), data: None, is_busy };
        self.links.send(cx, to, Lane::Control, &message);
    }

    /// Refuses the chunks that the folder was asked to read, after it failed or was opened again.
    /// It has lost these commands, and the peers would wait for them.
    pub(crate) fn refuse_unread_chunks(&mut self, cx: &mut Context) {
        self.files.desk = ReadQueue::default();
        let unread = self.links.iter_mut().map(|(peer, link)| (*peer, std::mem::take(&mut link.serving)));
        for (peer, chunks) in unread.collect::<Vec<_>>() {
            chunks.into_keys().for_each(|id| self.refuse_chunk(cx, peer, id, false));
        }
    }

    pub(crate) fn send_chunk(&mut self, cx: &mut Context, to: NodeId, id: [u8; 32], data: Option<Vec<u8>>) {
        let Some(link) = self.links.get_mut(&to) else { return };
        if link.serving.remove(&id).is_some() {
            self.files.desk.finish(cx.now, 1);
        }
        let Some(data) = data else { return self.refuse_chunk(cx, to, id, false) };
        self.files.bytes_sent += data.len() as u64;
        let message =
            Message::Chunk { space: self.id.into(), id: id.into(), data: Some(data), is_busy: None };
        self.links.send(cx, to, Lane::Bulk, &message);
    }
}
