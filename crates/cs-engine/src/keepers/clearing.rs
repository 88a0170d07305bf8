//! Removes the chunks of a purged path from keepers (NODE-34).
//!
//! Keepers cannot know which chunks belong to a path. So the device that ordered the purge asks
//! them which segments have these chunks. It repacks these segments: it stores the chunks that
//! other files use in new segments. Then it asks the keepers to remove the old segments at once,
//! and repeats the first question. A keeper is cleared when it answers that it has none of the
//! chunks.
//!
//! The device needs all content for that. Old versions of other files may be in the same segments.
//! Keepers then lose those versions too, but devices still have them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_identity::{BlindPath, NodeId, OpId};
use cs_transport::wire::Lane;

use crate::context::Context;
use crate::keepers::packing::Sweep;
use crate::keepers::{Question, Segment};
use crate::replica::Body;
use crate::space::Space;
use cs_folder::wire::decode_list;
use cs_folder::{ChunkId, ChunkList, Content, FolderCommand};
use cs_proto::wire::{ABILITY_PURGING, FoundChunk, Keeping, MAX_NAMES, split_ids};

/// The key prefix of the chunks of a purged path. The IDs of the space and the order, and the
/// number of the row follow.
const CHUNKS: &[u8] = b"purge/chunks/";
/// The most chunks in a row.
const ROW: usize = 16 << 10;

/// The key prefix of keepers that have none of these chunks. The IDs of the space, the order and
/// the keeper follow.
const CLEARED: &[u8] = b"purge/cleared/";

/// The key prefix of the number of chunk lists that were not read. The IDs of the space and the order
/// follow.
const UNREAD: &[u8] = b"purge/unread/";

/// The time between two questions to keepers.
const ASK_EVERY: Duration = Duration::from_secs(5);

/// How long the folder may take to read a list of chunks.
const FOLDER_LIMIT: Duration = Duration::from_secs(60);

/// The state of the removal of purged chunks from keepers.
#[derive(Debug, Default)]
pub(crate) struct Clearing {
    /// Lists of the chunks of large files, which the folder is reading.
    lists: Vec<List>,
    asked: Option<Asked>,
    pub(crate) at: Option<Duration>,
}

/// The chunks that are named in the operations of a path. For a large file, these are only the
/// chunks that hold its chunk list.
#[derive(Debug, Default)]
pub(crate) struct Chunks {
    ids: BTreeSet<ChunkId>,
    lists: Vec<(Vec<ChunkId>, u64)>,
    /// Whether the history was shortened, so that the chunks of earlier versions are unknown.
    is_shortened: bool,
}

#[derive(Debug)]
struct List {
    order: OpId,
    chunks: Vec<ChunkId>,
    size: u64,
    read: BTreeMap<ChunkId, Option<Vec<u8>>>,
    /// The deadline for the folder's answer. A folder that was reopened has lost the request.
    until: Duration,
}

/// A question to some keepers about the chunks of an order.
#[derive(Debug)]
struct Asked {
    order: OpId,
    keepers: BTreeSet<NodeId>,
    unanswered: usize,
    found: BTreeSet<Segment>,
}

impl Space {
    /// Returns the chunks of all versions at and below a path.
    pub(crate) fn chunks_to_purge(&self, cx: &Context, path: &BlindPath) -> Chunks {
        let mut chunks = Chunks::default();
        for operation in cx.store.operations_under(&self.id, path) {
            let Some(Body::File(file)) = self.replica.open_body(&operation) else { continue };
            chunks.is_shortened |= self.replica.is_first_left(&operation.id());
            chunks.ids.extend(file.content.refs().iter().map(|chunk| chunk.id));
            if let Content::File { size, chunks: ChunkList::Indirect(refs), .. } = &file.content {
                chunks.lists.push((refs.iter().map(|chunk| chunk.id).collect(), *size));
            }
        }
        chunks
    }

    /// Begins to remove the chunks of a purged path from keepers. The folder is asked for the chunk
    /// lists of large files before it removes these files.
    pub(crate) fn clear_keepers(&mut self, cx: &mut Context, order: OpId, chunks: Chunks) {
        self.keep_purged_chunks(cx, &order, chunks.ids);
        let unread = chunks.lists.len() as u64 + u64::from(chunks.is_shortened);
        cx.store.put_local(&self.unread_key(&order), &unread.to_le_bytes());
        let until = cx.now + FOLDER_LIMIT;
        for (chunks, size) in chunks.lists {
            for id in &chunks {
                self.tell_folder(cx, FolderCommand::ReadChunk { peer: cx.me, id: *id });
            }
            self.keepers.clearing.lists.push(List { order, chunks, size, read: BTreeMap::new(), until });
        }
        self.keepers.clearing.at = Some(cx.now);
    }

    /// Takes a chunk that the folder has read for this device. It may be part of the chunk list of
    /// a purged file.
    pub(crate) fn take_purged_list(&mut self, cx: &mut Context, id: &ChunkId, data: Option<&[u8]>) {
        let mut lists = std::mem::take(&mut self.keepers.clearing.lists);
        for list in lists.iter_mut().filter(|list| list.chunks.contains(id)) {
            list.read.insert(*id, data.map(<[u8]>::to_vec));
        }
        let is_read = |list: &List| list.chunks.iter().all(|id| list.read.contains_key(id));
        let (read, rest): (Vec<List>, Vec<List>) = lists.into_iter().partition(is_read);
        self.keepers.clearing.lists = rest;
        for list in read {
            let parts = list.chunks.iter().map(|id| list.read.get(id)?.clone());
            // The folder no longer has this chunk list, so the version is old. Keepers remove its
            // chunks when their retention time ends.
            let Some(parts) = parts.collect::<Option<Vec<_>>>() else { continue };
            let chunks = decode_list(&parts.concat(), list.size).unwrap_or_default();
            self.keep_purged_chunks(cx, &list.order, chunks.iter().map(|chunk| chunk.id).collect());
            let key = self.unread_key(&list.order);
            cx.store.put_local(&key, &cx.store.count(&key).saturating_sub(1).to_le_bytes());
        }
    }

    fn unread_key(&self, order: &OpId) -> Vec<u8> {
        [UNREAD, self.id.as_bytes(), order.as_bytes()].concat()
    }

    /// Returns how far a keeper is with an order of this device, as [`PurgeMember::state`] has it.
    ///
    /// [`PurgeMember::state`]: cs_proto::api::PurgeMember::state
    pub(crate) fn clearing_state(&self, cx: &Context, order: &OpId, keeper: &NodeId) -> &'static str {
        match self.is_cleared(cx, order, keeper) {
            true if cx.store.count(&self.unread_key(order)) > 0 => "partly",
            true => "confirmed",
            false if self.tree.absent().files > 0 || !self.tree.conflicts().is_empty() => "blocked",
            false => "waiting",
        }
    }

    fn purged_chunks(&self, cx: &Context, order: &OpId) -> BTreeSet<ChunkId> {
        let rows = cx.store.local_prefix(&[CHUNKS, self.id.as_bytes(), order.as_bytes()].concat());
        rows.iter().flat_map(|(_, ids)| split_ids(ids)).collect()
    }

    /// Adds chunks to the stored list of those that an order purges.
    fn keep_purged_chunks(&self, cx: &mut Context, order: &OpId, mut ids: BTreeSet<ChunkId>) {
        ids.extend(self.purged_chunks(cx, order));
        self.replace_purged_chunks(cx, order, &ids);
    }

    fn replace_purged_chunks(&self, cx: &mut Context, order: &OpId, ids: &BTreeSet<ChunkId>) {
        let prefix = [CHUNKS, self.id.as_bytes(), order.as_bytes()].concat();
        cx.store.local_prefix(&prefix).iter().for_each(|(key, _)| cx.store.remove_local(key));
        let ids: Vec<ChunkId> = ids.iter().copied().collect();
        for (row, ids) in ids.chunks(ROW).enumerate() {
            cx.store.put_local(&[&prefix[..], &(row as u32).to_be_bytes()].concat(), &ids.concat());
        }
    }

    /// Whether a keeper has answered that it has nothing of a purged path.
    fn is_cleared(&self, cx: &Context, order: &OpId, keeper: &NodeId) -> bool {
        cx.store.local(&self.cleared_key(order, keeper)).is_some()
    }

    fn cleared_key(&self, order: &OpId, keeper: &NodeId) -> Vec<u8> {
        [CLEARED, self.id.as_bytes(), order.as_bytes(), keeper.as_bytes()].concat()
    }

    /// Asks the keepers that are not cleared yet, for one order at a time.
    pub(crate) fn on_clearing_timeout(&mut self, cx: &mut Context) {
        if self.keepers.clearing.at.take_if(|at| *at <= cx.now).is_none() {
            return;
        }
        let orders = self.purging.orders().filter(|order| order.by == cx.me);
        let connected = self.keepers.connected(&self.links).into_iter();
        let able: Vec<NodeId> = connected.filter(|id| self.links[id].can(ABILITY_PURGING)).collect();
        let unclear = |order: &OpId| -> BTreeSet<NodeId> {
            able.iter().filter(|keeper| !self.is_cleared(cx, order, keeper)).copied().collect()
        };
        let next =
            orders.map(|order| (order.id, unclear(&order.id))).find(|(_, keepers)| !keepers.is_empty());
        let Some((order, keepers)) = next else { return };
        self.keepers.clearing.at = Some(cx.now + ASK_EVERY);
        self.keepers.clearing.lists.retain(|list| list.until > cx.now);
        // Without all content, this device could not repack the chunks that other files use.
        let is_busy = self.keepers.clearing.asked.is_some() || !self.has_everything();
        if is_busy || self.keepers.storing.sweep.is_some() || !self.keepers.clearing.lists.is_empty() {
            return;
        }
        let secrets = self.replica.keys.storage_secrets(None);
        let ids = self.purged_chunks(cx, &order);
        let names: Vec<[u8; 32]> =
            ids.iter().flat_map(|id| secrets.iter().map(|secret| secret.name(id))).collect();
        let pages: Vec<Vec<u8>> = names.chunks(MAX_NAMES).map(|some| some.concat()).collect();
        let unanswered = pages.len() * keepers.len();
        self.keepers.clearing.asked =
            Some(Asked { order, keepers: keepers.clone(), unanswered, found: BTreeSet::new() });
        for keeper in keepers {
            for names in &pages {
                self.find_at(cx, keeper, names, Question::ToPurge);
            }
        }
        if unanswered == 0 {
            self.end_asking(cx);
        }
    }

    /// Takes a keeper's answer about which chunks of a purged path it has.
    pub(crate) fn found_to_purge(&mut self, cx: &mut Context, from: NodeId, found: &[FoundChunk]) {
        let is_here = self.links.contains_key(&from);
        let Some(asked) = &mut self.keepers.clearing.asked else { return };
        if !is_here {
            asked.keepers.remove(&from);
        }
        asked.found.extend(found.iter().map(|found| found.segment.0));
        asked.unanswered = asked.unanswered.saturating_sub(1);
        if asked.unanswered == 0 {
            self.end_asking(cx);
        }
    }

    fn end_asking(&mut self, cx: &mut Context) {
        let Some(Asked { order, keepers, found, .. }) = self.keepers.clearing.asked.take() else { return };
        if found.is_empty() {
            for keeper in keepers {
                cx.store.put_local(&self.cleared_key(&order, &keeper), &[]);
            }
            // There may be another order.
            self.keepers.clearing.at = Some(cx.now + Duration::from_millis(1));
        } else if self.has_everything() {
            self.keepers.storing.sweep = Some(Sweep::purge(order, found, self.purged_chunks(cx, &order)));
            self.look_for_all(cx.now);
        }
    }

    /// Asks the keepers to remove segments after everything in use was stored again.
    pub(crate) fn remove_emptied(&mut self, cx: &mut Context, order: &OpId, sweep: &Sweep) {
        // Chunks that other files also use stay at the keepers, so this device no longer asks about
        // them.
        let mut ids = self.purged_chunks(cx, order);
        ids.retain(|id| !sweep.shared.contains(id));
        self.replace_purged_chunks(cx, order, &ids);
        let segments: Vec<Segment> = sweep.emptied.iter().copied().collect();
        for keeper in self.keepers.connected(&self.links) {
            for some in segments.chunks(MAX_NAMES).filter(|_| self.links[&keeper].can(ABILITY_PURGING)) {
                let segments = some.concat().into();
                self.say_keeping(cx, keeper, Lane::Normal, Keeping::Purge { segments });
            }
        }
        self.keepers.clearing.at = Some(cx.now + Duration::from_secs(1));
    }
}
