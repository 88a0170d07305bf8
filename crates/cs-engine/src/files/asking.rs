//! Asks devices and keepers for chunks, and takes them (NODE-5, NODE-35).

use cs_identity::{NodeId, Rights};
use cs_transport::wire::Lane;

use crate::context::Context;
use crate::files::fetch::Asks;
use crate::keepers::KEEPERS;
use crate::replication::link::Link;
use crate::space::holders::Need;
use crate::space::{FolderState, Space};
use cs_folder::FolderCommand;
use cs_proto::wire::Message;

impl Space {
    /// Asks again for content that no device had, and retries the merges that lacked content. A
    /// device may have it now.
    pub(crate) fn fetch_again(&mut self, cx: &mut Context) {
        self.files.stranded.clear();
        self.files.fetch.retry();
        self.questions.retry(&mut self.files.fetch);
        self.ask_for_chunks(cx);
        self.merging.retry(cx.now, &mut self.tree);
    }

    /// Asks peers for the chunks that are wanted. All connected keepers together count as one peer.
    pub(crate) fn ask_for_chunks(&mut self, cx: &mut Context) {
        self.files.is_ask_due = false;
        if cx.receiving.all == Some(0) {
            return;
        }
        let may_serve = |(peer, link): &(&NodeId, &Link)| {
            link.rights.contains(Rights::READ) && !self.files.distrusted.contains(*peer)
        };
        let keepers = self.keepers.as_peer(&self.replica, &self.links);
        let devices = self.links.iter().filter(may_serve).map(|(peer, _)| *peer);
        let peers: Vec<NodeId> = devices.chain(keepers).collect();
        self.files.fetch.holders.seed_with(|| cx.random());
        let window = |peer: &NodeId| cx.window(peer, peers.len());
        let asks = self.files.fetch.assign_within(cx.now, &peers, window);
        self.send_asks(cx, asks);
        while self.files.note_stranded(&self.tree) && self.files.state == FolderState::Ready {
            self.apply_unsettled(cx);
        }
    }

    fn send_asks(&mut self, cx: &mut Context, asks: Asks) {
        for (peer, pairs, has_others) in asks {
            if peer == *KEEPERS {
                self.read_from_keepers(cx, &pairs);
                continue;
            }
            let pairs = pairs.iter().flat_map(|(v, id)| [v.as_bytes().as_slice(), id.as_slice()]).flatten();
            let (pairs, has_others) = (pairs.copied().collect(), has_others.then_some(true));
            let message = Message::WantChunks { space: self.id.into(), pairs, has_others };
            self.links.send(cx, peer, Lane::Normal, &message);
        }
    }

    /// Asks a second holder for data that is unusually late.
    pub(crate) fn ask_second_holders(&mut self, cx: &mut Context) {
        for (need, holder) in self.files.fetch.holders.late(cx.now) {
            match need {
                Need::Chunk(id) => {
                    let asks = self.files.fetch.ask_second(id, holder);
                    self.send_asks(cx, asks);
                }
                Need::Source { chunk, piece, source } => self.ask_source(cx, chunk, (piece, source), holder),
            }
        }
    }

    /// Handles the answer of a peer that is too busy to send a chunk.
    pub(crate) fn on_busy(&mut self, cx: &mut Context, from: NodeId, id: &[u8; 32]) {
        self.files.fetch.busy(cx.now, from, id);
        self.ask_for_chunks(cx);
    }

    /// Takes a chunk from a peer. `None` means that the peer does not have it.
    pub(crate) fn on_chunk(&mut self, cx: &mut Context, from: NodeId, id: [u8; 32], data: Option<Vec<u8>>) {
        match data {
            None => {
                self.files.fetch.refused(cx.now, from, &id);
                self.ask_for_chunks(cx);
                return self.give_up_lost(cx);
            }
            // The folder checks the bytes against the ID before it writes them.
            Some(data) => {
                if self.files.fetch.was_nowhere(&id) {
                    // The peer may have other missing content too.
                    self.fetch_again(cx);
                }
                if self.files.fetch.arrived(cx.now, from, &id) {
                    self.files.bytes_received += data.len() as u64;
                    let is_awaited = self.merging.waits_for(&id) || self.questions.wait_for(&id);
                    if is_awaited && self.replica.keys.names_chunk(&id, &data) {
                        self.take_read_chunk(cx, &id, Some(&data));
                    }
                    if !self.files.is_open() {
                        self.files.fetch.written(data.len() as u64);
                    }
                    self.tell_folder(cx, FolderCommand::WriteChunks { chunks: vec![(from, id, data)] });
                }
            }
        }
        self.files.is_ask_due |= self.files.fetch.is_worth_asking();
    }
}
