//! Decides from the answers of keepers which segment a device relies on for a chunk (NODE-38).
//!
//! A segment must have enough shards. If another member made it, this device also reads one chunk
//! of it back, once. If that *sample* fails, the chunks of the segment count as missing.

use std::collections::{BTreeMap, BTreeSet};

use cs_folder::ChunkRef;
use cs_identity::{NodeId, SpaceId};
use cs_keeper::Segment;
use cs_proto::wire::FoundChunk;
use cs_shard::counted_shards;

use crate::base::context::Context;

/// The key prefix of *sound* segments: those that this device made, or sampled with success. The
/// space's ID and the segment's name follow.
const SOUND: &[u8] = b"kept-sound/";

/// The key prefix of segments that only old versions need, and that are not renewed since those expire soon.
const EXPIRING: &[u8] = b"kept-expiring/";

/// The key prefix of segments with a chunk that does not open. The same IDs follow.
const BROKEN: &[u8] = b"kept-broken/";

/// A chunk that keepers are asked for, and the answers so far.
pub(super) struct Looked {
    pub(super) chunk: ChunkRef,
    /// The files that contain the chunk, as positions in the batch.
    pub(super) files: Vec<usize>,
    pub(super) segments: BTreeMap<Segment, Held>,
}

/// The shards of a segment that keepers have.
#[derive(Default)]
pub(super) struct Held {
    /// The shards of each keeper, one bit each.
    shards: BTreeMap<NodeId, u64>,
    enough: u8,
    /// How many shards the complete segment can lose and still be read.
    pub(super) survives: Option<u8>,
}

/// How well keepers protect a chunk. A file has the lowest margin of its chunks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Margin {
    /// How many keepers may fail without a loss.
    pub(crate) spare: u8,
    /// How many keepers have a shard that counts.
    pub(crate) keepers: u8,
}

impl Margin {
    pub(super) const MAX: Self = Self { spare: u8::MAX, keepers: u8::MAX };
}

impl Looked {
    pub(super) fn note(&mut self, keeper: NodeId, found: &FoundChunk) {
        let held = self.segments.entry(found.segment.0).or_default();
        held.shards.insert(keeper, found.shards);
        held.enough = held.enough.max(found.enough);
        held.survives = held.survives.max(found.total.map(|total| total.saturating_sub(found.enough)));
    }

    /// Whether the keepers that `belong` to one backup can give the chunk, from a segment that passes `counts`.
    pub(super) fn is_complete_in(
        &self,
        belong: impl Fn(&NodeId) -> bool,
        whole_up_to: usize,
        counts: impl Fn(&Segment) -> bool,
    ) -> bool {
        self.segments.iter().filter(|(segment, _)| counts(segment)).any(|(_, held)| {
            let total = usize::from(held.enough) + usize::from(held.survives.unwrap_or(0));
            is_complete(&held.shards, &belong, (held.enough, total), whole_up_to)
        })
    }

    /// Returns the segment that can lose the most shards, and its margin. Considers only segments
    /// that have enough shards and pass `counts`.
    pub(super) fn readable(&self, counts: impl Fn(&Segment) -> bool) -> Option<(Margin, Segment)> {
        let margin = |(segment, held): (&Segment, &Held)| {
            let inventories: Vec<u64> = held.shards.values().copied().collect();
            let keepers = counted_shards(&inventories).into_iter().flatten().count() as u8;
            Some((Margin { spare: keepers.checked_sub(held.enough.max(1))?, keepers }, *segment))
        };
        // Every device chooses the same segment. Other segments with the same chunks are then no
        // longer renewed, and keepers remove them in time.
        self.segments.iter().filter(|(segment, _)| counts(segment)).filter_map(margin).max()
    }
}

/// Whether the keepers that `belong` to one backup have enough shards of a segment. A code with more shards
/// than `whole_up_to` is not meant for that (NODE-145).
pub(super) fn is_complete(
    shards: &BTreeMap<NodeId, u64>,
    belong: impl Fn(&NodeId) -> bool,
    (enough, total): (u8, usize),
    whole_up_to: usize,
) -> bool {
    let own = shards.iter().filter(|(keeper, _)| belong(keeper)).fold(0, |all, (_, shards)| all | shards);
    enough > 1 && total > whole_up_to || own.count_ones() >= enough.max(1).into()
}

pub(super) fn sound_key(space: &SpaceId, segment: &[u8]) -> Vec<u8> {
    [SOUND, space.as_bytes(), segment].concat()
}

/// Whether this device has made or sampled a segment.
pub(crate) fn is_sound(cx: &Context, space: &SpaceId, segment: &Segment) -> bool {
    cx.store.local(&sound_key(space, segment)).is_some()
}

pub(super) fn note_sound(cx: &mut Context, space: &SpaceId, segment: &Segment) {
    cx.store.put_local(&sound_key(space, segment), &[]);
}

pub(super) fn note_broken(cx: &mut Context, space: &SpaceId, segment: &Segment) {
    cx.store.put_local(&[BROKEN, space.as_bytes(), segment].concat(), &[]);
}

pub(super) fn broken_segments(cx: &Context, space: &SpaceId) -> BTreeSet<Segment> {
    let rows = cx.store.local_prefix(&[BROKEN, space.as_bytes()].concat());
    rows.iter().filter_map(|(key, _)| key.last_chunk().copied()).collect()
}

/// Returns the segments that this device relies on.
pub(super) fn sound_segments(cx: &Context, space: &SpaceId) -> Vec<Segment> {
    let rows = cx.store.local_prefix(&sound_key(space, &[]));
    rows.iter().filter_map(|(key, _)| key.last_chunk().copied()).collect()
}

/// Returns the segments of all versions that the retention keeps.
pub(super) fn promised_segments(cx: &Context, space: &SpaceId) -> Vec<Segment> {
    let rows = cx.store.local_prefix(&[EXPIRING, space.as_bytes()].concat());
    let mut all = BTreeSet::from_iter(sound_segments(cx, space));
    all.extend(rows.iter().filter_map(|(key, _)| key.last_chunk()));
    all.into_iter().collect()
}

/// Stops asking about a segment that no keeper has.
pub(super) fn forget_segment(cx: &mut Context, space: &SpaceId, segment: &Segment) {
    for prefix in [SOUND, EXPIRING] {
        cx.store.remove_local(&[prefix, space.as_bytes(), segment].concat());
    }
}

pub(super) fn set_expiring(cx: &mut Context, space: &SpaceId, mut segments: BTreeSet<Segment>) {
    let prefix = [EXPIRING, space.as_bytes()].concat();
    for (key, _) in cx.store.local_prefix(&prefix) {
        if key.last_chunk().is_none_or(|segment: &Segment| !segments.remove(segment)) {
            cx.store.remove_local(&key);
        }
    }
    segments.iter().for_each(|segment| cx.store.put_local(&[&prefix[..], segment].concat(), &[]));
}

/// Removes the notes about segments that are no longer in use.
pub(super) fn retain_sound(cx: &mut Context, space: &SpaceId, in_use: &[Segment]) {
    let in_use: BTreeSet<&Segment> = in_use.iter().collect();
    for (key, _) in cx.store.local_prefix(&sound_key(space, &[])) {
        if key.last_chunk().is_none_or(|segment: &Segment| !in_use.contains(segment)) {
            cx.store.remove_local(&key);
        }
    }
}
