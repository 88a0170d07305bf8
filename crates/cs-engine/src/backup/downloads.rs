//! Fetches chunks from keepers, as if they came from another device (NODE-5).
//!
//! For [`Fetch`](crate::files::fetch::Fetch), all connected keepers together are one
//! peer, [`KEEPERS`]. This module finds the segment that holds a chunk, and the keepers that have
//! its shards. Once enough of them have answered, it waits only briefly for the others.
//! `sources` chooses the shards to read, and [`Holders`] chooses among the keepers that have a
//! shard. A chunk waits here while they have enough to do (`flow`). It is then checked and
//! decrypted, and goes to the folder like any other.
//!
//! If a chunk does not decrypt, it is read again in whole blocks. Their signed hashes show which
//! keeper sent wrong bytes, and the other keepers are read instead.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use cs_crypto::sealed::StorageSecret;
use cs_folder::ChunkId;
use cs_identity::{NodeId, OpId, SecretKey};
use cs_keeper::{Claims, Query, Segment, info_of, union};
use cs_proto::wire::{FoundChunk, MAX_NAMES};
use cs_store::segment::{MAX_SEGMENT, SegmentInfo};

use crate::backup::client::{Client, Question, Task};
use crate::backup::flow::{Flow, Speed};
use crate::backup::sources::{ShardRead, Source};
use crate::backup::{Action, View, packing};
use crate::base::context::Context;
use crate::base::holders::{Holders, Need};
use crate::files::fetch::{PATIENCE, WINDOW};
use crate::replica::replication::Links;

/// Maximum number of cached `SegmentInfo` values. Neighbouring chunks are mostly in the same
/// segment.
const INFOS: usize = 64;

/// Maximum number of segments that are tried for a chunk. A keeper could name thousands.
const PLACES: usize = 64;

/// How long a chunk waits for the answers of further keepers, once enough shards are known.
const GRACE: Duration = Duration::from_millis(200);

/// The ID of a peer that stands for all connected keepers together.
pub(crate) static KEEPERS: LazyLock<NodeId> =
    LazyLock::new(|| SecretKey::from_bytes(blake3::derive_key("cosync all keepers", &[])).node_id());

/// The chunks that are being fetched from keepers.
#[derive(Default)]
pub(super) struct Downloads {
    chunks: BTreeMap<ChunkId, Sought>,
    /// Maps the name under which keepers store a sealed chunk to the ID of that chunk.
    names: BTreeMap<[u8; 32], ChunkId>,
    infos: BTreeMap<[u8; 32], Arc<SegmentInfo>>,
    /// Which keeper has which shards of a segment, one bit each.
    holders: BTreeMap<Segment, Claims>,
    /// Chunks of which enough shards are known, and when the wait for further answers ends.
    readable: VecDeque<(Duration, ChunkId)>,
    flows: BTreeMap<NodeId, Flow>,
    /// Chunks that wait until their keepers have less to do.
    held_back: VecDeque<ChunkId>,
}

/// What a download borrows to reach the keepers.
pub(super) struct Route<'a> {
    pub(super) view: &'a View<'a>,
    pub(super) client: &'a mut Client,
    pub(super) holders: &'a mut Holders,
}

#[derive(Default)]
struct Sought {
    /// The secrets that may have sealed the chunk, by the name that it has under each of them.
    secrets: BTreeMap<[u8; 32], StorageSecret>,
    unanswered: usize,
    breadth: Breadth,
    /// The segments that hold the chunk, each with the sealed name of the chunk and the number of
    /// shards needed to rebuild the segment.
    places: BTreeMap<Segment, ([u8; 32], u8)>,
    step: Step,
    /// The keepers that could not send the right bytes from the segment. They may still have the
    /// right bytes of other chunks.
    failed: Vec<NodeId>,
    /// The keepers that refused as busy. The first one is avoided. After a second refusal, all may
    /// be busy: the chunk is then read in the cheapest way, and nobody may refuse.
    busy: Vec<NodeId>,
    /// Whether a read has given wrong bytes.
    is_suspect: bool,
    /// Set if the chunk is read as a sample, to check this segment.
    sample_of: Option<Segment>,
    /// Whether the folder waits for the chunk.
    is_fetched: bool,
    /// Whether an upload or a proof waits for it.
    is_read_back: bool,
}

/// The sealed name of a chunk, and the segment that it is read from.
type Place = ([u8; 32], Segment);

/// Under which of its names a chunk is looked for (NODE-97).
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Breadth {
    /// Under all, since they are few.
    #[default]
    Few,
    /// Under the likely ones. The chunk is part of this version.
    Likely(OpId),
    /// Under all, since the likely ones have failed.
    All,
}

/// What a chunk waits for.
#[derive(Default)]
enum Step {
    /// Answers that name its segments.
    #[default]
    Finding,
    /// The info of its segment.
    Info(Place),
    /// Keepers with less to do.
    HeldBack(Place),
    /// Its pieces. With `checked_by`, they are whole blocks, whose hashes are in that info.
    Pieces { place: Place, parts: Vec<ShardRead>, checked_by: Option<Arc<SegmentInfo>> },
}

impl Sought {
    fn place(&self) -> Option<Place> {
        match self.step {
            Step::Finding => None,
            Step::Info(place) | Step::HeldBack(place) | Step::Pieces { place, .. } => Some(place),
        }
    }

    /// Returns the segment for whose info the chunk waits.
    fn awaited_info(&self) -> Option<Segment> {
        if let Step::Info((_, segment)) = self.step { Some(segment) } else { None }
    }
}

impl Downloads {
    pub(super) fn timeout(&self) -> Option<Duration> {
        self.readable.front().map(|(at, _)| *at)
    }

    fn speed(&self, now: Duration, keeper: &NodeId) -> Speed {
        self.flows.get(keeper).unwrap_or(&Flow::default()).speed(now)
    }

    /// Returns for how many bytes all keepers together may be asked. A fast store gets more than a segment,
    /// so that it can fetch the next one meanwhile.
    pub(super) fn window(&self, links: &Links) -> u64 {
        let of_stores =
            self.flows.iter().filter(|(keeper, _)| links.get(*keeper).is_some_and(|it| it.is_store));
        of_stores.map(|(_, flow)| flow.window()).sum::<u64>().clamp(WINDOW, 3 * MAX_SEGMENT as u64 / 2)
    }

    /// Notes that a keeper has answered a read with this many bytes.
    pub(super) fn note_part(&mut self, now: Duration, keeper: NodeId, number: u32, bytes: usize) {
        self.flows.entry(keeper).and_modify(|flow| flow.answered(now, number, bytes));
    }

    fn set_step(&mut self, chunk: ChunkId, step: Step) {
        self.chunks.entry(chunk).and_modify(|sought| sought.step = step);
    }

    /// Ends the reading of a chunk, and returns its state.
    fn forget(&mut self, chunk: &ChunkId) -> Sought {
        let sought = self.chunks.remove(chunk).unwrap_or_default();
        sought.secrets.keys().for_each(|name| _ = self.names.remove(name));
        sought
    }

    /// Returns the segment of a chunk that has the most shards to spare, and that number.
    fn best_place(&self, sought: &Sought) -> Option<(i64, Place)> {
        let place = |(segment, (name, enough)): (&Segment, &([u8; 32], u8))| {
            let shards = self.holders.get(segment).map_or(0, |holders| union(holders).count_ones());
            (i64::from(shards) - i64::from(*enough), (*name, *segment))
        };
        sought.places.iter().map(place).max()
    }

    /// Returns the shards of a segment that keepers other than these have.
    fn holders_without(&self, segment: &Segment, left_out: &[&[NodeId]]) -> Claims {
        let mut holders = self.holders.get(segment).cloned().unwrap_or_default();
        holders.retain(|keeper, _| !left_out.iter().any(|some| some.contains(keeper)));
        holders
    }

    /// Fetches chunks. Each comes with a version that needs it.
    pub(super) fn fetch(&mut self, cx: &mut Context, route: &mut Route<'_>, pairs: &[(OpId, ChunkId)]) {
        pairs.iter().for_each(|(_, chunk)| self.chunks.entry(*chunk).or_default().is_fetched = true);
        self.seek(cx, route, pairs);
    }

    /// Reads chunks for an upload or a proof.
    pub(super) fn read_back(&mut self, cx: &mut Context, route: &mut Route<'_>, pairs: &[(OpId, ChunkId)]) {
        pairs.iter().for_each(|(_, chunk)| self.chunks.entry(*chunk).or_default().is_read_back = true);
        self.seek(cx, route, pairs);
    }

    /// Asks the keepers where chunks are.
    fn seek(&mut self, cx: &mut Context, route: &mut Route<'_>, pairs: &[(OpId, ChunkId)]) {
        self.pass_over_silent(cx, route);
        self.ask_all_for_infos(cx, route, pairs);
        let mut wanted = Vec::new();
        for (version, chunk) in pairs {
            let epoch = route.view.replica.stored_operation(cx, version).map(|operation| operation.epoch);
            let mut secrets = route.view.replica.keys.storage_secrets(epoch);
            // A late chunk is requested again. The reads that are under way for it still count.
            let sought = self.chunks.entry(*chunk).or_default();
            if sought.breadth != Breadth::All && route.client.guesses.shorten(&mut secrets) {
                sought.breadth = Breadth::Likely(*version);
            }
            sought.secrets.extend(secrets.into_iter().map(|secret| (secret.name(chunk), secret)));
            self.names.extend(sought.secrets.keys().map(|name| (*name, *chunk)));
            wanted.extend(sought.secrets.keys().map(|name| (*name, *chunk)));
        }
        for wanted in wanted.chunks(MAX_NAMES) {
            let chunks: BTreeSet<ChunkId> = wanted.iter().map(|(_, chunk)| *chunk).collect();
            let names: Vec<u8> = wanted.iter().flat_map(|(name, _)| *name).collect();
            for keeper in route.client.roster.connected(route.view.links) {
                for chunk in &chunks {
                    if let Some(sought) = self.chunks.get_mut(chunk) {
                        sought.unanswered += 1;
                    }
                }
                let why = Question::ToRead(chunks.iter().copied().collect());
                route.client.ask(cx, route.view, keeper, Query::Find(&names), why);
            }
        }
    }

    /// Treats keepers that have sent nothing for a long time as busy, where others can replace them.
    fn pass_over_silent(&mut self, cx: &mut Context, route: &mut Route<'_>) {
        let silent = self.flows.iter().filter(|(_, flow)| flow.silence(cx.now) >= PATIENCE / 2);
        for keeper in silent.map(|(keeper, _)| *keeper).collect::<Vec<_>>() {
            let open = route.client.open_to(keeper);
            let replaceable = open.filter(|(_, it)| matches!(it, Question::Source { has_others: true, .. }));
            for number in replaceable.map(|(number, _)| number).collect::<Vec<_>>() {
                if let Some(Question::Source { chunk, piece, source, .. }) = route.client.take(keeper, number)
                {
                    self.source_is_busy(cx, route, keeper, chunk, (piece, source));
                }
            }
        }
        self.read_more(cx, route);
    }

    /// Asks all holders for the infos for which late chunks still wait.
    fn ask_all_for_infos(&mut self, cx: &mut Context, route: &mut Route<'_>, late: &[(OpId, ChunkId)]) {
        let awaited = |(_, chunk): &(_, ChunkId)| self.chunks.get(chunk)?.awaited_info();
        for segment in late.iter().filter_map(awaited).collect::<BTreeSet<_>>() {
            for keeper in self.holders_without(&segment, &[]).into_keys() {
                let is_it = |(_, it): (_, &Question)| matches!(it, Question::Info(of) if *of == segment);
                if !route.client.open_to(keeper).any(is_it) {
                    route.client.ask(cx, route.view, keeper, Query::Info(segment), Question::Info(segment));
                }
            }
        }
    }

    /// Asks for the chunks that were held back, as far as their keepers have room now.
    pub(super) fn read_more(&mut self, cx: &mut Context, route: &mut Route<'_>) {
        while let Some(chunk) = self.held_back.pop_front() {
            let waits = |sought: &Sought| matches!(sought.step, Step::HeldBack(_));
            if self.chunks.get(&chunk).is_some_and(waits) {
                self.begin_chunk(cx, route, chunk);
            }
            if self.chunks.get(&chunk).is_some_and(waits) {
                // It was queued again, and stays the first.
                return self.held_back.rotate_right(1);
            }
        }
    }

    /// Reads a chunk from one segment, only to check that segment.
    pub(super) fn read_sample(
        &mut self,
        cx: &mut Context,
        route: &mut Route<'_>,
        segment: Segment,
        pair: (OpId, ChunkId),
    ) {
        let Sought { is_fetched, is_read_back, .. } = self.forget(&pair.1);
        let sought = Sought { sample_of: Some(segment), is_fetched, is_read_back, ..Sought::default() };
        self.chunks.insert(pair.1, sought);
        self.seek(cx, route, &[pair]);
    }

    /// Takes a keeper's answer about which chunks it has.
    pub(super) fn found_to_read(
        &mut self,
        cx: &mut Context,
        route: &mut Route<'_>,
        from: NodeId,
        chunks: Vec<ChunkId>,
        found: &[FoundChunk],
    ) {
        for found in found {
            let (name, segment) = (found.name.0, found.segment.0);
            let Some(sought) = self.names.get(&name).and_then(|id| self.chunks.get_mut(id)) else {
                continue;
            };
            if sought.places.len() < PLACES && sought.sample_of.is_none_or(|only| only == segment) {
                sought.places.insert(segment, (name, found.enough));
            }
            self.holders.entry(segment).or_default().insert(from, found.shards | found.damaged.unwrap_or(0));
        }
        for chunk in chunks {
            let Some(sought) = self.chunks.get_mut(&chunk) else { continue };
            sought.unanswered = sought.unanswered.saturating_sub(1);
            if sought.place().is_some() {
                continue;
            }
            if sought.unanswered == 0 {
                self.begin_chunk(cx, route, chunk);
            } else if self.best_place(&self.chunks[&chunk]).is_some_and(|(spare, _)| spare >= 0) {
                self.readable.push_back((cx.now + GRACE, chunk));
            }
        }
    }

    /// Begins to read the chunks that wait only for the answers of slow keepers.
    pub(super) fn on_timeout(&mut self, cx: &mut Context, route: &mut Route<'_>) {
        while let Some((_, chunk)) = self.readable.pop_front_if(|(at, _)| *at <= cx.now) {
            if self.chunks.get(&chunk).is_some_and(|sought| sought.place().is_none()) {
                self.begin_chunk(cx, route, chunk);
            }
        }
    }

    /// Asks for the pieces of a chunk. If the info of its segment is not known, it is asked for
    /// first.
    fn begin_chunk(&mut self, cx: &mut Context, route: &mut Route<'_>, chunk: ChunkId) {
        let Some(sought) = self.chunks.get(&chunk) else { return };
        let Some(place @ (name, segment)) = sought.place().or_else(|| Some(self.best_place(sought)?.1))
        else {
            if sought.unanswered == 0 {
                self.seek_further(cx, route, chunk);
            }
            return;
        };
        let avoided = if sought.busy.len() == 1 { &sought.busy[..] } else { &[] };
        let holders = self.holders_without(&segment, &[&sought.failed, avoided]);
        let is_suspect = sought.is_suspect;
        self.set_step(chunk, Step::Info(place));
        let Some(info) = self.infos.get(&segment).cloned() else {
            if route.client.any(|question| matches!(question, Question::Info(of) if *of == segment)) {
                return;
            }
            let holder = holders.into_keys().min_by_key(|it| self.speed(cx.now, it).pace);
            let Some(holder) = holder else { return self.try_other_segment(cx, route, chunk) };
            route.client.ask(cx, route.view, holder, Query::Info(segment), Question::Info(segment));
            return;
        };
        let part =
            |piece| ShardRead::plan(&info, &holders, &piece, is_suspect, |keeper| self.speed(cx.now, keeper));
        match info.pieces(&name).and_then(|pieces| pieces.into_iter().map(part).collect()) {
            Some(parts) => self.ask_for_parts(cx, route, chunk, place, parts, is_suspect.then_some(info)),
            None => self.try_other_segment(cx, route, chunk),
        }
    }

    /// Looks for a chunk under all its names, or gives it up if that was done.
    fn seek_further(&mut self, cx: &mut Context, route: &mut Route<'_>, chunk: ChunkId) {
        let breadth = self.chunks.get_mut(&chunk).map(|it| std::mem::replace(&mut it.breadth, Breadth::All));
        if let Some(Breadth::Likely(version)) = breadth {
            self.seek(cx, route, &[(version, chunk)]);
        }
        if self.chunks.get(&chunk).is_none_or(|sought| sought.unanswered == 0) {
            self.end_chunk(route, chunk, None);
        }
    }

    /// Asks a keeper for each source. If those of one source have no room, the chunk is held back.
    fn ask_for_parts(
        &mut self,
        cx: &mut Context,
        route: &mut Route<'_>,
        chunk: ChunkId,
        place: Place,
        parts: Vec<ShardRead>,
        checked_by: Option<Arc<SegmentInfo>>,
    ) {
        let has_room = |keeper: &NodeId| self.speed(cx.now, keeper).has_room;
        let is_ready = |source: &Source| source.keepers().any(|keeper| has_room(&keeper));
        if !parts.iter().flat_map(|part| &part.sources).all(is_ready) {
            self.set_step(chunk, Step::HeldBack(place));
            return self.held_back.push_back(chunk);
        }
        let mut asked = Vec::new();
        for (piece, part) in parts.iter().enumerate() {
            for (source, keepers) in part.sources.iter().map(Source::keepers).enumerate() {
                let (ready, others): (Vec<NodeId>, Vec<NodeId>) = keepers.partition(has_room);
                let need = Need::Source { chunk, piece, source };
                let keeper = route.holders.choose(cx.now, need, &ready, &others);
                asked.extend(keeper.map(|keeper| ((piece, source), keeper)));
            }
        }
        self.set_step(chunk, Step::Pieces { place, parts, checked_by });
        asked.into_iter().for_each(|(source, keeper)| self.ask_source(cx, route, chunk, source, keeper));
    }

    /// Asks a keeper for one source of a piece.
    pub(super) fn ask_source(
        &mut self,
        cx: &mut Context,
        route: &mut Route<'_>,
        chunk: ChunkId,
        (piece, source): (usize, usize),
        keeper: NodeId,
    ) {
        let Some(sought) = self.chunks.get(&chunk) else { return };
        let Step::Pieces { place: (_, segment), ref parts, .. } = sought.step else { return };
        let places = parts.get(piece).and_then(|part| part.sources.get(source));
        let place = places.and_then(|source| source.places.iter().find(|(holder, _)| *holder == keeper));
        let Some(&(_, asked)) = place else { return };
        if !route.client.roster.offers().contains_key(&keeper) {
            // A second holder has disconnected since the sources were chosen.
            return;
        }
        let others = self.holders_without(&segment, &[&sought.failed, &[keeper]]);
        let are_enough = |(_, enough): &(_, u8)| union(&others).count_ones() >= u32::from(*enough);
        let has_others = sought.busy.len() < 2 && sought.places.get(&segment).is_some_and(are_enough);
        let question = Question::Source { chunk, piece, source, has_others };
        let query = if has_others { Query::PieceUnlessBusy } else { Query::Piece };
        let number = route.client.ask(cx, route.view, keeper, query(segment, asked), question);
        self.flows.entry(keeper).or_default().asked(cx.now, number, asked.length);
    }

    /// Chooses other sources for a chunk, since a keeper is busy.
    pub(super) fn source_is_busy(
        &mut self,
        cx: &mut Context,
        route: &mut Route<'_>,
        from: NodeId,
        chunk: ChunkId,
        (piece, source): (usize, usize),
    ) {
        let Some(sought) = self.chunks.get_mut(&chunk) else { return };
        route.holders.refused(cx.now, &Need::Source { chunk, piece, source }, &from);
        sought.busy.push(from);
        self.begin_again(cx, route, chunk);
    }

    /// Takes one source of a piece. `None` means that the keeper does not have it.
    pub(super) fn take_source(
        &mut self,
        cx: &mut Context,
        route: &mut Route<'_>,
        from: NodeId,
        chunk: ChunkId,
        (piece, source): (usize, usize),
        data: Option<Vec<u8>>,
    ) {
        let Some(sought) = self.chunks.get_mut(&chunk) else { return };
        let need = Need::Source { chunk, piece, source };
        let Step::Pieces { place: (_, segment), ref mut parts, ref checked_by } = sought.step else { return };
        let source = parts.get_mut(piece).and_then(|part| part.sources.get_mut(source));
        let Some(source) = source else { return };
        let Some((_, asked)) = source.places.iter().find(|(keeper, _)| *keeper == from) else { return };
        let is_right = |data: &Vec<u8>| {
            let is_signed = |info: &Arc<SegmentInfo>| info.is_intact(asked.shard, asked.offset, data);
            data.len() == asked.length as usize && checked_by.as_ref().is_none_or(is_signed)
        };
        let Some(data) = data.filter(is_right) else {
            sought.failed.push(from);
            // A busy keeper may be needed now.
            sought.busy.clear();
            route.holders.refused(cx.now, &need, &from);
            let blocks = checked_by.is_some().then_some(*asked);
            route.client.roster.suspect(cx.now, from, segment, blocks);
            return self.begin_again(cx, route, chunk);
        };
        route.holders.answered(cx.now, &need, &from);
        source.bytes = Some(data);
        if parts.iter().all(|part| part.sources.iter().all(|source| source.bytes.is_some())) {
            self.open_chunk(cx, route, chunk);
        }
    }

    /// Takes the info of a segment, and continues with the chunks that waited for it.
    pub(super) fn take_info(
        &mut self,
        cx: &mut Context,
        route: &mut Route<'_>,
        from: NodeId,
        segment: [u8; 32],
        data: Option<Vec<u8>>,
    ) {
        match info_of(&segment, data).filter(|info| info.space == route.view.id) {
            Some(info) => {
                if packing::has_packed(route.view.replica, &info) {
                    packing::note_packed(cx, &info.space);
                }
                if self.infos.len() >= INFOS {
                    self.infos.clear();
                    let needed: BTreeSet<_> = self.chunks.values().flat_map(|it| it.places.keys()).collect();
                    self.holders.retain(|segment, _| needed.contains(segment));
                }
                self.infos.insert(segment, Arc::new(info));
            }
            None => {
                if let Some(holders) = self.holders.get_mut(&segment) {
                    holders.remove(&from);
                }
            }
        }
        let waits = |sought: &Sought| sought.awaited_info() == Some(segment);
        let waiting: Vec<ChunkId> =
            self.chunks.iter().filter(|(_, sought)| waits(sought)).map(|(chunk, _)| *chunk).collect();
        waiting.into_iter().for_each(|chunk| self.begin_chunk(cx, route, chunk));
    }

    /// Decrypts a chunk whose pieces are all here, and delivers it like a chunk from another
    /// device.
    fn open_chunk(&mut self, cx: &mut Context, route: &mut Route<'_>, chunk: ChunkId) {
        let Some(sought) = self.chunks.get_mut(&chunk) else { return };
        let Step::Pieces { place: (name, segment), parts, .. } = &sought.step else { return };
        let open = || {
            let sealed = match &parts[..] {
                [only] => only.bytes()?,
                _ => parts.iter().map(ShardRead::bytes).collect::<Option<Vec<_>>>()?.concat().into(),
            };
            packing::open(sought.secrets.get(name)?, &route.view.replica.keys.storage()?.1, &chunk, &sealed)
        };
        if let Some(data) = open() {
            if sought.breadth == Breadth::All {
                route.client.guesses.note(sought.secrets.get(name), &chunk, name);
            }
            self.end_chunk(route, chunk, Some(data));
        } else if std::mem::replace(&mut sought.is_suspect, true) {
            // The bytes match the signed hashes, so the maker of the segment stored wrong bytes.
            route.client.tasks.push_back(Task::Broken(*segment));
            self.try_other_segment(cx, route, chunk);
        } else {
            self.begin_again(cx, route, chunk);
        }
    }

    fn try_other_segment(&mut self, cx: &mut Context, route: &mut Route<'_>, chunk: ChunkId) {
        if let Some(sought) = self.chunks.get_mut(&chunk)
            && let Some((_, segment)) = sought.place()
        {
            sought.places.remove(&segment);
            (sought.step, sought.failed, sought.busy) = Default::default();
        }
        self.begin_again(cx, route, chunk);
    }

    /// Drops the received pieces and open requests of a chunk, and chooses its sources again.
    fn begin_again(&mut self, cx: &mut Context, route: &mut Route<'_>, chunk: ChunkId) {
        route.client.withdraw(|it| matches!(it, Question::Source { chunk: of, .. } if *of == chunk));
        route.holders.drop_sources(&chunk);
        self.begin_chunk(cx, route, chunk);
    }

    /// Delivers a chunk. `None` means that the connected keepers do not have it.
    fn end_chunk(&mut self, route: &mut Route<'_>, chunk: ChunkId, data: Option<Vec<u8>>) {
        if data.is_none() {
            route.holders.drop_sources(&chunk);
        }
        let Sought { sample_of, is_fetched, is_read_back, .. } = self.forget(&chunk);
        if let Some(segment) = sample_of {
            route.client.tasks.push_back(Task::Sampled { segment, is_sound: data.is_some() });
        }
        if is_read_back {
            route.client.tasks.push_back(Task::WasRead { chunk, data: data.clone() });
        }
        if is_fetched {
            route.client.actions.push(Action::Deliver { chunk, data });
        }
    }

    /// Forgets which shards a keeper has, after it disconnected.
    pub(super) fn forget_holder(&mut self, keeper: &NodeId) {
        self.flows.remove(keeper);
        for holders in self.holders.values_mut() {
            holders.remove(keeper);
        }
    }
}
