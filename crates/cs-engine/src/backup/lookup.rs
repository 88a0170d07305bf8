//! Finds the chunks of versions, and the segments that hold them. Neither needs the content.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use cs_folder::wire::decode_list;
use cs_folder::{ChunkId, ChunkList, Content};
use cs_identity::{NodeId, OpId};
use cs_keeper::{Answer, Claims, Query, SEGMENTS_OF_CHUNK, Segment};
use cs_proto::wire::MAX_NAMES;
use cs_shard::counted_shards;

use crate::backup::client::{Client, Task};
use crate::backup::{Action, View};
use crate::base::context::Context;

/// The most lists that are read at a time.
const AT_ONCE: usize = 16;

/// A list of which no part arrives for this time counts as unreadable.
const PATIENCE: Duration = Duration::from_secs(60);

/// Reads the chunk lists of large files: from the folder, or else from keepers.
#[derive(Default)]
pub(super) struct Lists {
    waiting: VecDeque<List>,
    open: Vec<List>,
}

struct List {
    version: OpId,
    size: u64,
    parts: Vec<(ChunkId, Part)>,
    until: Duration,
}

enum Part {
    Awaited(Origin),
    Read(Vec<u8>),
    Missing,
}

/// Where a chunk was asked for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    Folder,
    Keepers,
}

impl Lists {
    /// Adds a version, if its operation does not name all its chunks. Returns whether it was added.
    pub(super) fn add(&mut self, version: OpId, content: &Content) -> bool {
        let Content::File { size, chunks: ChunkList::Indirect(refs), .. } = content else { return false };
        let parts = refs.iter().map(|chunk| (chunk.id, Part::Awaited(Origin::Folder))).collect();
        self.waiting.push_back(List { version, size: *size, parts, until: Duration::MAX });
        true
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.open.is_empty()
    }

    /// Takes a chunk, which may be part of a list.
    pub(super) fn take(&mut self, now: Duration, client: &mut Client, read: &ReadChunk<'_>) {
        for list in &mut self.open {
            for (id, part) in &mut list.parts {
                if *id != read.id || !matches!(part, Part::Awaited(origin) if *origin == read.origin) {
                    continue;
                }
                list.until = now + PATIENCE;
                *part = match read.data {
                    Some(data) => Part::Read(data.to_vec()),
                    None if read.origin == Origin::Folder && !client.roster.offers().is_empty() => {
                        client.tasks.push_back(Task::ReadBack(vec![(list.version, *id)]));
                        Part::Awaited(Origin::Keepers)
                    }
                    None => Part::Missing,
                };
            }
        }
    }

    /// Returns the versions that are done, each with its chunks if they could be read. Begins to
    /// read further lists.
    pub(super) fn poll(&mut self, now: Duration, client: &mut Client) -> Vec<(OpId, Option<Vec<ChunkId>>)> {
        let is_done = |list: &mut List| {
            list.until <= now || !list.parts.iter().any(|(_, part)| matches!(part, Part::Awaited(_)))
        };
        let done = self.open.extract_if(.., is_done).map(|list| (list.version, list.chunks())).collect();
        while let Some(list) = self.waiting.pop_front_if(|_| self.open.len() < AT_ONCE) {
            client.actions.extend(list.parts.iter().map(|(id, _)| Action::ReadChunk(*id)));
            self.open.push(List { until: now + PATIENCE, ..list });
        }
        done
    }
}

impl List {
    fn chunks(&self) -> Option<Vec<ChunkId>> {
        let mut bytes = Vec::new();
        for (_, part) in &self.parts {
            let Part::Read(data) = part else { return None };
            bytes.extend_from_slice(data);
        }
        Some(decode_list(&bytes, self.size).ok()?.iter().map(|chunk| chunk.id).collect())
    }
}

/// The answer of the folder or the keepers about a chunk.
pub(super) struct ReadChunk<'a> {
    pub(super) origin: Origin,
    pub(super) id: ChunkId,
    pub(super) data: Option<&'a [u8]>,
}

/// Asks some keepers which segments hold some sealed chunks.
pub(super) struct Lookup {
    /// The keepers that are asked. One that disconnects is removed.
    pub(super) keepers: BTreeSet<NodeId>,
    /// The names that were not asked for yet.
    left: Vec<[u8; 32]>,
    open: BTreeSet<(NodeId, u32)>,
    pub(super) found: BTreeMap<Segment, Found>,
}

/// A segment that has some of the chunks.
#[derive(Default)]
pub(super) struct Found {
    pub(super) names: BTreeSet<[u8; 32]>,
    /// The intact shards.
    pub(super) claims: Claims,
    pub(super) enough: u8,
    pub(super) total: u8,
}

impl Found {
    /// Whether enough keepers have a shard to restore the segment.
    pub(super) fn is_readable(&self) -> bool {
        let inventories: Vec<u64> = self.claims.values().copied().collect();
        counted_shards(&inventories).into_iter().flatten().count() >= self.enough.max(1).into()
    }
}

impl Lookup {
    pub(super) fn new(keepers: impl IntoIterator<Item = NodeId>, names: Vec<[u8; 32]>) -> Self {
        let keepers = keepers.into_iter().collect();
        Self { keepers, left: names, open: BTreeSet::new(), found: BTreeMap::new() }
    }

    /// Takes an answer, if it belongs to this lookup.
    pub(super) fn take(&mut self, answer: &Answer) {
        if self.open.remove(&(answer.from, answer.number)) {
            for chunk in &answer.found {
                let found = self.found.entry(chunk.segment.0).or_default();
                found.names.insert(chunk.name.0);
                found.claims.insert(answer.from, chunk.shards);
                found.enough = found.enough.max(chunk.enough);
                found.total = found.total.max(chunk.total.unwrap_or(0));
            }
        }
    }

    /// Asks about the next names. Returns whether all questions are answered.
    pub(super) fn advance(&mut self, cx: &mut Context, view: &View<'_>, client: &mut Client) -> bool {
        self.keepers.retain(|keeper| client.roster.offers().contains_key(keeper));
        if self.open.is_empty() && !self.left.is_empty() {
            // With more names, a keeper may have to cut its answer.
            let page = self.left.split_off(self.left.len().saturating_sub(MAX_NAMES / SEGMENTS_OF_CHUNK));
            for keeper in &self.keepers {
                self.open.insert(client.ask_directly(cx, view, *keeper, Query::Find(page.as_flattened())));
            }
        }
        self.open.is_empty()
    }
}

/// Returns all names under which keepers may store these chunks.
pub(super) fn sealed_names(view: &View<'_>, chunks: &BTreeSet<ChunkId>) -> Vec<[u8; 32]> {
    let secrets = view.replica.keys.storage_secrets(None);
    chunks.iter().flat_map(|id| secrets.iter().map(|secret| secret.name(id))).collect()
}
