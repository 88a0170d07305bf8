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

use cs_folder::wire::decode_list;
use cs_folder::{ChunkId, ChunkList, Content};
use cs_identity::{BlindPath, NodeId, OpId, SpaceId};
use cs_keeper::{Query, Segment};
use cs_proto::wire::{ABILITY_PURGING, FoundChunk, Keeping, MAX_NAMES, split_ids};

use crate::context::Context;
use crate::files::tree::Tree;
use crate::keepers::client::{Client, Question, Task};
use crate::keepers::sweep::Sweep;
use crate::keepers::{Action, View};
use crate::replica::Body;
use crate::replica::Replica;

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
pub(super) struct Clearing {
    /// Lists of the chunks of large files, which the folder is reading.
    lists: Vec<List>,
    asked: Option<Asked>,
    pub(super) at: Option<Duration>,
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

impl Clearing {
    /// Begins to remove the chunks of a purged path from keepers. The folder is asked for the chunk
    /// lists of large files before it removes these files.
    pub(super) fn begin(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        order: OpId,
        chunks: Chunks,
    ) {
        keep_purged_chunks(cx, &view.id, &order, chunks.ids);
        let unread = chunks.lists.len() as u64 + u64::from(chunks.is_shortened);
        cx.store.put_local(&unread_key(&view.id, &order), &unread.to_le_bytes());
        let until = cx.now + FOLDER_LIMIT;
        for (chunks, size) in chunks.lists {
            client.actions.extend(chunks.iter().copied().map(Action::ReadChunk));
            self.lists.push(List { order, chunks, size, read: BTreeMap::new(), until });
        }
        self.at = Some(cx.now);
    }

    /// Takes a chunk that the folder has read for this device. It may be part of the chunk list of
    /// a purged file.
    pub(super) fn take_purged_list(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        id: &ChunkId,
        data: Option<&[u8]>,
    ) {
        let mut lists = std::mem::take(&mut self.lists);
        for list in lists.iter_mut().filter(|list| list.chunks.contains(id)) {
            list.read.insert(*id, data.map(<[u8]>::to_vec));
        }
        let is_read = |list: &List| list.chunks.iter().all(|id| list.read.contains_key(id));
        let (read, rest): (Vec<List>, Vec<List>) = lists.into_iter().partition(is_read);
        self.lists = rest;
        for list in read {
            let parts = list.chunks.iter().map(|id| list.read.get(id)?.clone());
            // The folder no longer has this chunk list, so the version is old. Keepers remove its
            // chunks when their retention time ends.
            let Some(parts) = parts.collect::<Option<Vec<_>>>() else { continue };
            let chunks = decode_list(&parts.concat(), list.size).unwrap_or_default();
            keep_purged_chunks(cx, &view.id, &list.order, chunks.iter().map(|chunk| chunk.id).collect());
            let key = unread_key(&view.id, &list.order);
            cx.store.put_local(&key, &cx.store.count(&key).saturating_sub(1).to_le_bytes());
        }
    }

    /// Asks the keepers that are not cleared yet, for one order at a time. `orders` are those of
    /// this device.
    pub(super) fn ask(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        orders: &[OpId],
        is_sweeping: bool,
    ) {
        self.at = None;
        let connected = client.roster.connected(view.links).into_iter();
        let able: Vec<NodeId> = connected.filter(|id| view.links[id].can(ABILITY_PURGING)).collect();
        let unclear = |order: &OpId| -> BTreeSet<NodeId> {
            able.iter().filter(|keeper| !is_cleared(cx, &view.id, order, keeper)).copied().collect()
        };
        let next =
            orders.iter().map(|order| (*order, unclear(order))).find(|(_, keepers)| !keepers.is_empty());
        let Some((order, keepers)) = next else { return };
        self.at = Some(cx.now + ASK_EVERY);
        self.lists.retain(|list| list.until > cx.now);
        // Without all content, this device could not repack the chunks that other files use.
        let is_busy = self.asked.is_some() || !view.has_everything(&client.roster);
        if is_busy || is_sweeping || !self.lists.is_empty() {
            return;
        }
        let secrets = view.replica.keys.storage_secrets(None);
        let ids = purged_chunks(cx, &view.id, &order);
        let names: Vec<[u8; 32]> =
            ids.iter().flat_map(|id| secrets.iter().map(|secret| secret.name(id))).collect();
        let pages: Vec<Vec<u8>> = names.chunks(MAX_NAMES).map(|some| some.concat()).collect();
        let unanswered = pages.len() * keepers.len();
        self.asked = Some(Asked { order, keepers: keepers.clone(), unanswered, found: BTreeSet::new() });
        for keeper in keepers {
            for names in &pages {
                client.ask(cx, view, keeper, Query::Find(names), Question::ToPurge);
            }
        }
        if unanswered == 0 {
            self.end_asking(cx, view, client);
        }
    }

    /// Takes a keeper's answer about which chunks of a purged path it has.
    pub(super) fn found_to_purge(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        from: NodeId,
        found: &[FoundChunk],
    ) {
        let is_here = view.links.contains_key(&from);
        let Some(asked) = &mut self.asked else { return };
        if !is_here {
            asked.keepers.remove(&from);
        }
        asked.found.extend(found.iter().map(|found| found.segment.0));
        asked.unanswered = asked.unanswered.saturating_sub(1);
        if asked.unanswered == 0 {
            self.end_asking(cx, view, client);
        }
    }

    fn end_asking(&mut self, cx: &mut Context, view: &View<'_>, client: &mut Client) {
        let Some(Asked { order, keepers, found, .. }) = self.asked.take() else { return };
        if found.is_empty() {
            for keeper in keepers {
                cx.store.put_local(&cleared_key(&view.id, &order, &keeper), &[]);
            }
            // There may be another order.
            self.at = Some(cx.now + Duration::from_millis(1));
        } else if view.has_everything(&client.roster) {
            let sweep = Sweep::purge(order, found, purged_chunks(cx, &view.id, &order));
            client.tasks.push_back(Task::Sweep(Box::new(sweep)));
        }
    }

    /// Asks the keepers to remove segments after everything in use was stored again.
    pub(super) fn remove_emptied(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        client: &Client,
        order: &OpId,
        sweep: &Sweep,
    ) {
        // Chunks that other files also use stay at the keepers, so this device no longer asks about
        // them.
        let mut ids = purged_chunks(cx, &view.id, order);
        ids.retain(|id| !sweep.shared.contains(id));
        replace_purged_chunks(cx, &view.id, order, &ids);
        let segments: Vec<Segment> = sweep.emptied.iter().copied().collect();
        for keeper in client.roster.connected(view.links) {
            for some in segments.chunks(MAX_NAMES).filter(|_| view.links[&keeper].can(ABILITY_PURGING)) {
                let segments = some.concat().into();
                view.send(cx, keeper, Keeping::Purge { segments });
            }
        }
        self.at = Some(cx.now + Duration::from_secs(1));
    }
}

/// Returns the chunks of all versions at and below a path.
pub(crate) fn chunks_to_purge(cx: &Context, replica: &Replica, path: &BlindPath) -> Chunks {
    let mut chunks = Chunks::default();
    for operation in cx.store.operations_under(&replica.id, path) {
        let Some(Body::File(file)) = replica.open_body(&operation) else { continue };
        chunks.is_shortened |= replica.is_first_left(&operation.id());
        chunks.ids.extend(file.content.refs().iter().map(|chunk| chunk.id));
        if let Content::File { size, chunks: ChunkList::Indirect(refs), .. } = &file.content {
            chunks.lists.push((refs.iter().map(|chunk| chunk.id).collect(), *size));
        }
    }
    chunks
}

/// Returns how far a keeper is with an order of this device, as [`PurgeMember::state`] has it.
///
/// [`PurgeMember::state`]: cs_proto::api::PurgeMember::state
pub(crate) fn clearing_state(
    cx: &Context,
    space: &SpaceId,
    tree: &Tree,
    order: &OpId,
    keeper: &NodeId,
) -> &'static str {
    match is_cleared(cx, space, order, keeper) {
        true if cx.store.count(&unread_key(space, order)) > 0 => "partly",
        true => "confirmed",
        false if tree.absent().files > 0 || !tree.conflicts().is_empty() => "blocked",
        false => "waiting",
    }
}

fn purged_chunks(cx: &Context, space: &SpaceId, order: &OpId) -> BTreeSet<ChunkId> {
    let rows = cx.store.local_prefix(&[CHUNKS, space.as_bytes(), order.as_bytes()].concat());
    rows.iter().flat_map(|(_, ids)| split_ids(ids)).collect()
}

/// Adds chunks to the stored list of those that an order purges.
fn keep_purged_chunks(cx: &mut Context, space: &SpaceId, order: &OpId, mut ids: BTreeSet<ChunkId>) {
    ids.extend(purged_chunks(cx, space, order));
    replace_purged_chunks(cx, space, order, &ids);
}

fn replace_purged_chunks(cx: &mut Context, space: &SpaceId, order: &OpId, ids: &BTreeSet<ChunkId>) {
    let prefix = [CHUNKS, space.as_bytes(), order.as_bytes()].concat();
    cx.store.local_prefix(&prefix).iter().for_each(|(key, _)| cx.store.remove_local(key));
    let ids: Vec<ChunkId> = ids.iter().copied().collect();
    for (row, ids) in ids.chunks(ROW).enumerate() {
        cx.store.put_local(&[&prefix[..], &(row as u32).to_be_bytes()].concat(), &ids.concat());
    }
}

/// Whether a keeper has answered that it has nothing of a purged path.
fn is_cleared(cx: &Context, space: &SpaceId, order: &OpId, keeper: &NodeId) -> bool {
    cx.store.local(&cleared_key(space, order, keeper)).is_some()
}

fn cleared_key(space: &SpaceId, order: &OpId, keeper: &NodeId) -> Vec<u8> {
    [CLEARED, space.as_bytes(), order.as_bytes(), keeper.as_bytes()].concat()
}

fn unread_key(space: &SpaceId, order: &OpId) -> Vec<u8> {
    [UNREAD, space.as_bytes(), order.as_bytes()].concat()
}
