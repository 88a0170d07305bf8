//! Reads from the keepers what a recovery would read, and writes nothing (NODE-50).
//!
//! Each keeper reads the history on its disk. This device reads the chunks of all versions that are kept,
//! by the code that fetches them for a recovery: it decrypts, decompresses and hashes each.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use cs_folder::{ChunkId, RelPath};
use cs_identity::{NodeId, OpId};
use cs_proto::wire::{ABILITY_REVIEW, Storing};

use crate::backup::View;
use crate::backup::batch::Walk;
use crate::backup::checks::Sample;
use crate::backup::client::{Client, Task};
use crate::backup::confirmed::Confirmed;
use crate::backup::lookup::{Lists, Origin, ReadChunk};
use crate::base::context::Context;

/// The most chunks that are being read, and how many are planned ahead.
const WINDOW: usize = 128;
const AHEAD: usize = 4096;

/// The reading is given up if nothing arrives for this time.
const PATIENCE: Duration = Duration::from_secs(60);

pub(super) struct Verifying {
    walk: Walk,
    /// A chunk is read if the beginning of its ID is in this range.
    sample: Sample,
    lists: Lists,
    planned: VecDeque<(OpId, ChunkId)>,
    /// The first bytes of the chunks that were planned lately. Versions of a file share most chunks.
    known: BTreeSet<[u8; 8]>,
    reading: BTreeMap<ChunkId, OpId>,
    /// The versions with a chunk that keepers could not give, each with one such chunk.
    pub(super) lacking: BTreeMap<OpId, ChunkId>,
    /// The keepers that have not reported on their history.
    pub(super) reviewing: BTreeSet<NodeId>,
    /// The keepers whose history was damaged.
    pub(super) damaged: BTreeSet<NodeId>,
    heard_at: Duration,
}

impl Verifying {
    /// Begins to read a sample of the chunks at and below `top`.
    pub(super) fn begin(
        cx: &mut Context,
        view: &View<'_>,
        client: &Client,
        number: u64,
        top: Option<RelPath>,
        sample: Sample,
    ) -> Self {
        let mut reviewing = BTreeSet::from_iter(client.roster.trusted(view.links));
        reviewing.retain(|keeper| view.links[keeper].can(ABILITY_REVIEW));
        reviewing.iter().for_each(|keeper| view.send_storing(cx, *keeper, Storing::Review { number }));
        let (lists, planned, known, reading, lacking, damaged) = Default::default();
        Self {
            walk: Walk::new(top),
            sample,
            lists,
            planned,
            known,
            reading,
            lacking,
            reviewing,
            damaged,
            heard_at: cx.now,
        }
    }

    pub(super) fn take_chunk(&mut self, now: Duration, client: &mut Client, read: &ReadChunk<'_>) {
        self.lists.take(now, client, read);
        if read.origin == Origin::Keepers
            && let Some(version) = self.reading.remove(&read.id)
        {
            self.lacking.extend(read.data.is_none().then_some((version, read.id)));
            self.heard_at = now;
            self.read_more(client);
        }
    }

    /// Plans and reads further chunks. Returns whether it has ended: `Some(true)` if all were read.
    pub(super) fn advance(
        &mut self,
        cx: &Context,
        view: &View<'_>,
        client: &mut Client,
        confirmed: &Confirmed,
    ) -> Option<bool> {
        self.reviewing.retain(|keeper| client.roster.offers().contains_key(keeper));
        if self.planned.len() < AHEAD {
            for (version, chunks) in self.lists.poll(cx.now, client) {
                self.plan(version, chunks.into_iter().flatten());
            }
        }
        if self.planned.len() < AHEAD && self.lists.is_empty() && !self.walk.is_over() {
            self.plan_paths(cx, view, confirmed);
            self.heard_at = cx.now;
        }
        self.read_more(client);
        let is_read = self.walk.is_over() && self.lists.is_empty() && self.reading.is_empty();
        let is_stuck =
            client.roster.offers().is_empty() || self.lists.is_empty() && self.heard_at + PATIENCE <= cx.now;
        (is_read && self.reviewing.is_empty()).then_some(true).or(is_stuck.then_some(false))
    }

    fn plan_paths(&mut self, cx: &Context, view: &View<'_>, confirmed: &Confirmed) {
        self.known.clear();
        for (head, age) in self.walk.next_versions(cx, view) {
            if age.is_some() || confirmed.record(&head.id).is_some() {
                self.plan(head.id, head.content.refs().iter().map(|chunk| chunk.id));
                self.lists.add(head.id, &head.content);
            }
        }
    }

    fn plan(&mut self, version: OpId, chunks: impl Iterator<Item = ChunkId>) {
        let sample = self.sample;
        let chosen = chunks.filter(|id| sample.contains(start_of(id)));
        let new = chosen.filter(|id| self.known.insert(std::array::from_fn(|at| id[at])));
        self.planned.extend(new.map(|id| (version, id)));
    }

    /// Fills the window once it is half empty, so that one question names many chunks.
    fn read_more(&mut self, client: &mut Client) {
        if self.reading.len() <= WINDOW / 2 && !self.planned.is_empty() {
            let pairs = Vec::from_iter(self.planned.drain(..self.planned.len().min(WINDOW / 2)));
            self.reading.extend(pairs.iter().map(|(version, id)| (*id, *version)));
            client.tasks.push_back(Task::ReadBack(pairs));
        }
    }
}

fn start_of(bytes: &[u8; 32]) -> u32 {
    u32::from_le_bytes(std::array::from_fn(|at| bytes[at]))
}
