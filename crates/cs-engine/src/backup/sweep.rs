//! Goes through all files, to find the segments in use and to repack some of them. This is called a
//! *sweep*.
//!
//! The weekly `renewal` repacks segments of which less than half is in use.
//! To repack a segment, this module marks its chunks as missing. So `uploads` sends the
//! chunks in use in new segments, and the old segment is not renewed.
//!
//! A chunk may also be in another old segment, which is then used instead. That one may be half
//! empty too, so a renewal repeats its search until it finds no further segment to repack.

use std::collections::{BTreeMap, BTreeSet};

use cs_crypto::sealed::CHUNK_OVERHEAD;
use cs_folder::{ChunkId, ChunkRef, RelPath};
use cs_identity::NodeId;
use cs_keeper::{Query, SEGMENTS_OF_CHUNK, Segment, info_of};
use cs_store::segment::MAX_SEGMENT;

use crate::backup::client::{Client, Question, Task};
use crate::backup::packing::{has_packed, most_packed};
use crate::backup::uploads::Uploads;
use crate::backup::{View, answers, once_stored, renewal};
use crate::base::context::Context;
use crate::base::troubles::Improved;

/// A search through all files.
#[derive(Debug, Default)]
pub(super) struct Sweep {
    /// The segments in use, each with the most bytes and the number of its chunks that are in use.
    in_use: BTreeMap<Segment, (u64, u64)>,
    /// The segments of old versions that expire before keepers would remove them.
    pub(super) expiring: BTreeSet<Segment>,
    /// A keeper that has the info of a segment.
    holders: BTreeMap<Segment, NodeId>,
    /// The segments whose chunks count as missing.
    pub(super) emptied: BTreeSet<Segment>,
    /// The segments whose sizes were asked for.
    asked: BTreeSet<Segment>,
    /// The number of unanswered questions about the sizes of segments.
    unweighed: usize,
    /// The total and the used bytes of each half-empty segment.
    weights: BTreeMap<Segment, (u64, u64)>,
    step: Step,
    /// How many times the search was repeated.
    repeats: usize,
    /// A file, and those of its chunks that keepers have and keep. Its versions share most of them.
    found: Option<(RelPath, BTreeSet<ChunkId>)>,
    /// When the last old version that keepers lack was replaced, in Unix milliseconds.
    pub(super) lost_until: u64,
    /// The short IDs of all versions that are kept.
    pub(super) versions: BTreeSet<u64>,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum Step {
    /// Finds the segments in use, and their used bytes. Packs the chunks of emptied segments again.
    #[default]
    Finding,
    /// Compares the used bytes with the sizes of the segments. The search knew of this many emptied
    /// segments.
    Weighing { emptied: usize },
}

impl Sweep {
    /// Notes a chunk of a file, and the segment that has it.
    pub(super) fn note(&mut self, chunk: &ChunkRef, segment: Option<Segment>) {
        if let Some(segment) = segment {
            let (bytes, chunks) = self.in_use.entry(segment).or_default();
            *bytes += most_packed(chunk.len) + CHUNK_OVERHEAD as u64;
            *chunks += 1;
        }
    }

    pub(super) fn note_found(&mut self, path: &RelPath, chunk: ChunkId) {
        self.found.take_if(|(of, _)| of != path);
        self.found.get_or_insert_with(|| (path.clone(), BTreeSet::new())).1.insert(chunk);
    }

    pub(super) fn was_found(&self, chunk: &ChunkId) -> bool {
        self.found.as_ref().is_some_and(|(_, chunks)| chunks.contains(chunk))
    }

    pub(super) fn note_holder(&mut self, segment: Segment, keeper: NodeId) {
        self.holders.insert(segment, keeper);
    }

    /// Ends a search. Returns the segments whose sizes are needed, each with a keeper to ask.
    fn begin_weighing(&mut self) -> Vec<(Segment, NodeId)> {
        self.step = Step::Weighing { emptied: self.emptied.len() };
        // A segment with more bytes than this cannot be half empty.
        let small = self.in_use.iter().filter(|(_, (bytes, _))| *bytes < MAX_SEGMENT as u64 / 2);
        let held = small.filter_map(|(segment, _)| Some((*segment, *self.holders.get(segment)?)));
        let questions: Vec<_> = held.filter(|(segment, _)| self.asked.insert(*segment)).collect();
        self.unweighed = questions.len();
        questions
    }
}

impl Uploads {
    pub(super) fn begin_sweep(&mut self, cx: &Context, client: &mut Client, sweep: Sweep) {
        self.sweep = Some(sweep);
        self.look_for_all(cx.now, client);
    }

    /// Continues a sweep after the search has gone through all files. At its end, it leaves its
    /// result as a [`Task`].
    pub(super) fn continue_sweep(&mut self, cx: &mut Context, view: &View<'_>, client: &mut Client) {
        let is_over = self.is_search_over();
        let Some(mut sweep) = self.sweep.take_if(|sweep| is_over && sweep.unweighed == 0) else { return };
        if !view.knows_everything(&client.roster) {
            // Something changed in the meantime. The sweep is dropped, and the next one starts from
            // the beginning.
            return;
        }
        match sweep.step {
            Step::Finding => {
                let questions = sweep.begin_weighing();
                self.sweep = Some(sweep);
                for (segment, keeper) in questions {
                    client.ask(cx, view, keeper, Query::Info(segment), Question::Weigh(segment));
                }
                self.continue_sweep(cx, view, client);
            }
            Step::Weighing { emptied }
                if emptied < sweep.emptied.len() && sweep.repeats < SEGMENTS_OF_CHUNK =>
            {
                (sweep.in_use, sweep.expiring, sweep.found) = Default::default();
                (sweep.step, sweep.repeats) = (Step::Finding, sweep.repeats + 1);
                self.sweep = Some(sweep);
                self.look_for_all(cx.now, client);
            }
            Step::Weighing { .. } => {
                sweep.weights.retain(|segment, _| !sweep.in_use.contains_key(segment));
                let weights = || sweep.weights.values();
                cx.improved(
                    Improved::Segments,
                    weights().map(|it| it.0).sum(),
                    weights().map(|it| it.1).sum(),
                );
                sweep.expiring.retain(|segment| !sweep.in_use.contains_key(segment));
                answers::set_expiring(cx, &view.id, sweep.expiring);
                once_stored::retain(cx, &view.id, &sweep.versions);
                renewal::note_complete_since(cx, &view.id, sweep.lost_until);
                client.tasks.push_back(Task::Renew(sweep.in_use.into_keys().collect()));
            }
        }
    }

    /// Takes the info of a segment. If less than half of the segment is in use, repacks it.
    pub(super) fn weighed(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        segment: Segment,
        info: Option<Vec<u8>>,
    ) {
        let Some(sweep) = self.sweep.as_mut().filter(|sweep| sweep.unweighed > 0) else {
            return;
        };
        sweep.unweighed -= 1;
        if let Some(info) = info_of(&segment, info) {
            let all: u64 = info.chunks.iter().map(|chunk| u64::from(chunk.length)).sum();
            // The lengths of single packed chunks are not known here, so their mean stands for them.
            let used =
                sweep.in_use.get(&segment).map(|(bytes, chunks)| match has_packed(view.replica, &info) {
                    true => (all * chunks / info.chunks.len() as u64).min(*bytes),
                    false => *bytes,
                });
            if let Some(used) = used.filter(|used| used * 2 < all) {
                sweep.weights.insert(segment, (all, used));
                sweep.emptied.insert(segment);
            }
        }
        if sweep.unweighed == 0 {
            self.continue_sweep(cx, view, client);
        }
    }
}
