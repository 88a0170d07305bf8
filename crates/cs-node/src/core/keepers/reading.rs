//! Fetches chunks from keepers, as if they came from another device (NODE-5).
//!
//! For [`Fetch`](crate::core::space::files::fetch::Fetch), all connected keepers together are one
//! peer, [`KEEPERS`]. This module finds the segment that holds a chunk, and the keepers that have
//! its shards. Once enough of them have answered, it waits only briefly for the others.
//! [`Holders`](crate::core::space::holders::Holders) chooses among the keepers that have a shard. A
//! needed shard may be missing, or only a slow or busy keeper may have it. Then its bytes are
//! computed from the same range of other shards. The chunk is then checked and decrypted, and goes
//! to the folder like any other.
//!
//! If a chunk does not decrypt, it is read again in whole blocks. Their signed hashes show which
//! keeper sent wrong bytes, and the other keepers are read instead.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use cs_crypto::sealed::StorageSecret;
use cs_erasure::Repair;
use cs_identity::{NodeId, OpId, SecretKey};
use cs_store::segment::{BLOCK, Piece, SegmentInfo};

use crate::core::context::Context;
use crate::core::keepers::census::{Claims, union};
use crate::core::keepers::{Question, Segment, code_of, info_of, shards_in};
use crate::core::space::Space;
use crate::core::space::holders::Need;
use crate::folder::ChunkId;
use crate::wire::{FoundChunk, MAX_NAMES};

/// Maximum number of cached `SegmentInfo` values. Neighbouring chunks are mostly in the same
/// segment.
const INFOS: usize = 64;

/// Maximum number of segments that are tried for a chunk. A keeper could name thousands.
const PLACES: usize = 64;

/// If reading a shard directly takes this many times longer than reading other shards, its bytes
/// are computed from the other shards.
const SLOWER: u32 = 4;

/// A keeper that answers within this time never counts as slow.
const FAST: Duration = Duration::from_millis(200);

/// The ID of a peer that stands for all connected keepers together. Nobody has its key.
pub(crate) static KEEPERS: LazyLock<NodeId> =
    LazyLock::new(|| SecretKey::from_bytes(blake3::derive_key("cosync all keepers", &[])).node_id());

/// The chunks that are being fetched from keepers.
#[derive(Default)]
pub(crate) struct Reading {
    chunks: BTreeMap<ChunkId, Sought>,
    /// Maps the name under which keepers store a sealed chunk to the ID of that chunk.
    names: BTreeMap<[u8; 32], ChunkId>,
    infos: BTreeMap<[u8; 32], Arc<SegmentInfo>>,
    /// Which keeper has which shards of a segment, one bit each.
    holders: BTreeMap<Segment, Claims>,
    /// Chunks of which enough shards are known, and when the wait for further answers ends.
    readable: VecDeque<(Duration, ChunkId)>,
}

#[derive(Default)]
struct Sought {
    /// The secrets that may have sealed the chunk, by the name that it has under each of them.
    secrets: BTreeMap<[u8; 32], StorageSecret>,
    unanswered: usize,
    /// The segments that hold the chunk, each with the sealed name of the chunk and the number of
    /// shards needed to rebuild the segment.
    places: BTreeMap<Segment, ([u8; 32], u8)>,
    /// The sealed name and the segment that the chunk is read from.
    place: Option<([u8; 32], Segment)>,
    pieces: Vec<Part>,
    /// The info of that segment, if the chunk is being read in whole blocks to check their hashes.
    checked_by: Option<Arc<SegmentInfo>>,
    /// The keepers that could not send the right bytes from that segment. They may still have the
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
}

/// One piece of a chunk. It is either read directly from one source, or computed from the same
/// range of several other shards.
struct Part {
    /// Where the piece is among the bytes that are read.
    range: Range<usize>,
    repair: Option<Repair>,
    sources: Vec<Source>,
}

/// A range of bytes to read. Any keeper in `places` can supply it.
struct Source {
    /// The keepers that have these bytes, each with the range in its shard.
    places: Vec<(NodeId, Piece)>,
    bytes: Option<Vec<u8>>,
}

impl Part {
    fn bytes(&self) -> Option<Vec<u8>> {
        let sources = self.sources.iter().map(|source| source.bytes.as_ref()?.get(self.range.clone()));
        let sources: Vec<&[u8]> = sources.collect::<Option<_>>()?;
        let Some(repair) = &self.repair else { return sources.first().map(|bytes| bytes.to_vec()) };
        let mut rebuilt = [vec![0; self.range.len()]];
        repair.run(&sources, &mut rebuilt).ok()?;
        let [bytes] = rebuilt;
        Some(bytes)
    }
}

impl Reading {
    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.readable.front().map(|(at, _)| *at)
    }

    /// Ends the reading of a chunk, and returns its state.
    fn forget(&mut self, chunk: &ChunkId) -> Sought {
        let sought = self.chunks.remove(chunk).unwrap_or_default();
        sought.secrets.keys().for_each(|name| _ = self.names.remove(name));
        sought
    }

    /// Returns the segment of a chunk that has the most shards to spare, and that number.
    fn best_place(&self, sought: &Sought) -> Option<(i64, ([u8; 32], Segment))> {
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
}

impl Source {
    /// Returns the keepers that have one of these shards, each with the range of the piece in its
    /// shard.
    fn among(holders: &Claims, shards: &[usize], piece: &Piece) -> Option<Self> {
        let place = |(keeper, held): (&NodeId, &u64)| {
            let shard = *shards.iter().find(|shard| held & 1 << **shard != 0)?;
            Some((*keeper, Piece { shard, ..*piece }))
        };
        let places: Vec<_> = holders.iter().filter_map(place).collect();
        (!places.is_empty()).then_some(Self { places, bytes: None })
    }
}

impl Space {
    /// Returns [`KEEPERS`] if a keeper is connected.
    pub(crate) fn keepers_as_peer(&self) -> Option<NodeId> {
        (!self.connected_keepers().is_empty() && self.keys.storage().is_some()).then_some(*KEEPERS)
    }

    /// Fetches chunks. Each comes with a version that needs it.
    pub(crate) fn read_from_keepers(&mut self, cx: &mut Context, pairs: &[(OpId, ChunkId)]) {
        let mut wanted = Vec::new();
        for (version, chunk) in pairs {
            let epoch = self.stored_operation(cx, version).map(|operation| operation.epoch);
            let secrets = self.keys.storage_secrets(epoch);
            let secrets = secrets.into_iter().map(|secret| (secret.name(chunk), secret)).collect();
            let reading = &mut self.keepers.reading;
            // A second request for a chunk means that the first one was given up, so start again.
            let sample_of = reading.forget(chunk).sample_of;
            let sought = Sought { secrets, sample_of, is_fetched: true, ..Sought::default() };
            reading.names.extend(sought.secrets.keys().map(|name| (*name, *chunk)));
            wanted.extend(sought.secrets.keys().map(|name| (*name, *chunk)));
            reading.chunks.insert(*chunk, sought);
        }
        for wanted in wanted.chunks(MAX_NAMES) {
            let chunks: BTreeSet<ChunkId> = wanted.iter().map(|(_, chunk)| *chunk).collect();
            let names: Vec<u8> = wanted.iter().flat_map(|(name, _)| *name).collect();
            for keeper in self.connected_keepers() {
                for chunk in &chunks {
                    if let Some(sought) = self.keepers.reading.chunks.get_mut(chunk) {
                        sought.unanswered += 1;
                    }
                }
                self.find_at(cx, keeper, &names, Question::ToRead(chunks.iter().copied().collect()));
            }
        }
    }

    /// Reads a chunk from one segment, only to check that segment.
    pub(crate) fn read_sample(&mut self, cx: &mut Context, segment: Segment, pair: (OpId, ChunkId)) {
        let is_fetched = self.keepers.reading.chunks.get(&pair.1).is_some_and(|sought| sought.is_fetched);
        self.read_from_keepers(cx, &[pair]);
        if let Some(sought) = self.keepers.reading.chunks.get_mut(&pair.1) {
            (sought.sample_of, sought.is_fetched) = (Some(segment), is_fetched);
        }
    }

    /// Takes a keeper's answer about which chunks it has.
    pub(crate) fn found_to_read(
        &mut self,
        cx: &mut Context,
        from: NodeId,
        chunks: Vec<ChunkId>,
        found: &[FoundChunk],
    ) {
        let reading = &mut self.keepers.reading;
        for found in found {
            let (name, segment) = (found.name.0, found.segment.0);
            let Some(sought) = reading.names.get(&name).and_then(|id| reading.chunks.get_mut(id)) else {
                continue;
            };
            if sought.places.len() < PLACES && sought.sample_of.is_none_or(|only| only == segment) {
                sought.places.insert(segment, (name, found.enough));
            }
            reading
                .holders
                .entry(segment)
                .or_default()
                .insert(from, found.shards | found.damaged.unwrap_or(0));
        }
        for chunk in chunks {
            let reading = &mut self.keepers.reading;
            let Some(sought) = reading.chunks.get_mut(&chunk) else { continue };
            sought.unanswered = sought.unanswered.saturating_sub(1);
            if sought.place.is_some() {
                continue;
            }
            if sought.unanswered == 0 {
                self.begin_chunk(cx, chunk);
            } else if reading.best_place(&reading.chunks[&chunk]).is_some_and(|(spare, _)| spare >= 0) {
                reading.readable.push_back((cx.now + FAST, chunk));
            }
        }
    }

    /// Begins to read the chunks that wait only for the answers of slow keepers.
    pub(crate) fn on_reading_timeout(&mut self, cx: &mut Context) {
        while let Some((_, chunk)) = self.keepers.reading.readable.pop_front_if(|(at, _)| *at <= cx.now) {
            if self.keepers.reading.chunks.get(&chunk).is_some_and(|sought| sought.place.is_none()) {
                self.begin_chunk(cx, chunk);
            }
        }
    }

    /// Asks for the pieces of a chunk. If the info of its segment is not known, it is asked for
    /// first.
    fn begin_chunk(&mut self, cx: &mut Context, chunk: ChunkId) {
        let reading = &mut self.keepers.reading;
        let Some(sought) = reading.chunks.get(&chunk) else { return };
        let Some((name, segment)) = sought.place.or_else(|| Some(reading.best_place(sought)?.1)) else {
            if sought.unanswered == 0 {
                self.end_chunk(cx, chunk, None);
            }
            return;
        };
        let avoided = if sought.busy.len() == 1 { &sought.busy[..] } else { &[] };
        let holders = reading.holders_without(&segment, &[&sought.failed, avoided]);
        let is_suspect = sought.is_suspect;
        reading.chunks.entry(chunk).and_modify(|sought| sought.place = Some((name, segment)));
        let Some(info) = reading.infos.get(&segment).cloned() else {
            if self.keepers.questions.any(|question| matches!(question, Question::Info(of) if *of == segment))
            {
                return;
            }
            let holder = holders.into_keys().min_by_key(|it| self.files.fetch.holders.expected(cx.now, it));
            let Some(holder) = holder else { return self.try_other_segment(cx, chunk) };
            return self.read_info(cx, holder, &segment, Question::Info(segment));
        };
        let part = |piece: &Piece| {
            let read = if is_suspect { whole_blocks(&info, piece) } else { *piece };
            let start = (piece.offset - read.offset) as usize;
            Some(Part {
                range: start..start + piece.length as usize,
                ..self.part(cx.now, &info, &holders, &read)?
            })
        };
        let parts = info.pieces(&name).and_then(|pieces| pieces.iter().map(part).collect::<Option<Vec<_>>>());
        let Some(parts) = parts else { return self.try_other_segment(cx, chunk) };
        let mut asked = Vec::new();
        for (piece, part) in parts.iter().enumerate() {
            for (source, Source { places, .. }) in part.sources.iter().enumerate() {
                let keepers: Vec<NodeId> = places.iter().map(|(keeper, _)| *keeper).collect();
                let need = Need::Source { chunk, piece, source };
                let keeper = self.files.fetch.holders.choose(cx.now, need, &keepers, &[]);
                asked.extend(keeper.map(|keeper| ((piece, source), keeper)));
            }
        }
        if let Some(sought) = self.keepers.reading.chunks.get_mut(&chunk) {
            (sought.pieces, sought.checked_by) = (parts, is_suspect.then_some(info));
        }
        asked.into_iter().for_each(|(source, keeper)| self.ask_source(cx, chunk, source, keeper));
    }

    /// Returns where the bytes of a piece are. `None` if connected keepers have too few shards.
    fn part(&self, now: Duration, info: &SegmentInfo, holders: &Claims, piece: &Piece) -> Option<Part> {
        let available: Vec<usize> =
            shards_in(union(holders)).filter(|shard| *shard < info.coding.total()).collect();
        let length = piece.length as usize;
        let direct = if info.coding.is_copies() { &available[..] } else { &[piece.shard] };
        let direct = Source::among(holders, direct, piece);
        // How long the fastest keeper of a source is expected to take.
        let time = |source: &Source| {
            let times =
                source.places.iter().map(|(keeper, _)| self.files.fetch.holders.expected(now, keeper));
            times.min().unwrap_or_default()
        };
        let read = |source| Part { range: 0..length, repair: None, sources: vec![source] };
        let is_fast = |source: &Source| info.coding.is_copies() || time(source) <= FAST;
        if direct.as_ref().is_some_and(is_fast) {
            return direct.map(read);
        }
        let others: Vec<usize> = available.into_iter().filter(|shard| *shard != piece.shard).collect();
        let rebuild = || {
            let repair = code_of(info.coding)?.repair(&others, &[piece.shard]).ok()?;
            let source = |shard: &usize| Source::among(holders, &[*shard], piece);
            let sources: Vec<Source> = repair.sources().iter().map(source).collect::<Option<_>>()?;
            Some(Part { range: 0..length, repair: Some(repair), sources })
        };
        match (direct, rebuild()) {
            (Some(direct), Some(rebuilt)) => {
                let slowest = rebuilt.sources.iter().map(time).max().unwrap_or_default();
                Some(if time(&direct) > slowest * SLOWER { rebuilt } else { read(direct) })
            }
            (direct, rebuilt) => direct.map(read).or(rebuilt),
        }
    }

    /// Asks a keeper for one source of a piece.
    pub(crate) fn ask_source(
        &mut self,
        cx: &mut Context,
        chunk: ChunkId,
        (piece, source): (usize, usize),
        keeper: NodeId,
    ) {
        let Some(sought) = self.keepers.reading.chunks.get(&chunk) else { return };
        let places = sought.pieces.get(piece).and_then(|part| part.sources.get(source));
        let place = places.and_then(|source| source.places.iter().find(|(holder, _)| *holder == keeper));
        let (Some((_, asked)), Some((_, segment))) = (place.copied(), sought.place) else { return };
        let others = self.keepers.reading.holders_without(&segment, &[&sought.failed, &[keeper]]);
        let are_enough = |(_, enough): &(_, u8)| union(&others).count_ones() >= u32::from(*enough);
        let has_others = sought.busy.len() < 2 && sought.places.get(&segment).is_some_and(are_enough);
        self.read_shard(cx, keeper, &segment, asked, Question::Source { chunk, piece, source, has_others });
    }

    /// Chooses other sources for a chunk, since a keeper is busy.
    pub(crate) fn source_is_busy(
        &mut self,
        cx: &mut Context,
        from: NodeId,
        chunk: ChunkId,
        (piece, source): (usize, usize),
    ) {
        let Some(sought) = self.keepers.reading.chunks.get_mut(&chunk) else { return };
        if self.files.fetch.holders.refused(cx.now, &Need::Source { chunk, piece, source }, &from).is_none() {
            sought.busy.push(from);
            self.begin_again(cx, chunk);
        }
    }

    /// Takes one source of a piece. `None` means that the keeper does not have it.
    pub(crate) fn take_source(
        &mut self,
        cx: &mut Context,
        from: NodeId,
        chunk: ChunkId,
        (piece, source): (usize, usize),
        data: Option<Vec<u8>>,
    ) {
        let reading = &mut self.keepers.reading;
        let Some(sought) = reading.chunks.get_mut(&chunk) else { return };
        let need = Need::Source { chunk, piece, source };
        let source = sought.pieces.get_mut(piece).and_then(|part| part.sources.get_mut(source));
        let (Some(source), Some((_, segment))) = (source, sought.place) else { return };
        let Some((_, asked)) = source.places.iter().find(|(keeper, _)| *keeper == from) else { return };
        let is_right = |data: &Vec<u8>| {
            let is_signed = |info: &Arc<SegmentInfo>| info.is_intact(asked.shard, asked.offset, data);
            data.len() == asked.length as usize && sought.checked_by.as_ref().is_none_or(is_signed)
        };
        let Some(data) = data.filter(is_right) else {
            sought.failed.push(from);
            // A busy keeper may be needed now.
            sought.busy.clear();
            self.files.fetch.holders.refused(cx.now, &need, &from);
            let blocks = sought.checked_by.is_some().then_some(*asked);
            self.suspect(cx.now, from, segment, blocks);
            return self.begin_again(cx, chunk);
        };
        self.files.fetch.holders.answered(cx.now, &need, &from);
        source.bytes = Some(data);
        if sought.pieces.iter().all(|part| part.sources.iter().all(|source| source.bytes.is_some())) {
            self.open_chunk(cx, chunk);
        }
    }

    /// Takes the info of a segment, and continues with the chunks that waited for it.
    pub(crate) fn take_info(
        &mut self,
        cx: &mut Context,
        from: NodeId,
        segment: [u8; 32],
        data: Option<Vec<u8>>,
    ) {
        let reading = &mut self.keepers.reading;
        match info_of(&segment, data).filter(|info| info.space == self.id) {
            Some(info) => {
                if reading.infos.len() >= INFOS {
                    reading.infos.clear();
                    let needed: BTreeSet<_> =
                        reading.chunks.values().flat_map(|it| it.places.keys()).collect();
                    reading.holders.retain(|segment, _| needed.contains(segment));
                }
                reading.infos.insert(segment, Arc::new(info));
            }
            None => {
                if let Some(holders) = reading.holders.get_mut(&segment) {
                    holders.remove(&from);
                }
            }
        }
        let waits =
            |sought: &Sought| sought.pieces.is_empty() && sought.place.is_some_and(|(_, at)| at == segment);
        let waiting: Vec<ChunkId> =
            reading.chunks.iter().filter(|(_, sought)| waits(sought)).map(|(chunk, _)| *chunk).collect();
        waiting.into_iter().for_each(|chunk| self.begin_chunk(cx, chunk));
    }

    /// Decrypts a chunk whose pieces are all here, and delivers it like a chunk from another
    /// device.
    fn open_chunk(&mut self, cx: &mut Context, chunk: ChunkId) {
        let Some(sought) = self.keepers.reading.chunks.get_mut(&chunk) else { return };
        let open = || {
            let sealed = sought.pieces.iter().map(Part::bytes).collect::<Option<Vec<_>>>()?.concat();
            sought.secrets.get(&sought.place?.0)?.open(&self.keys.storage()?.1, &chunk, &sealed).ok()
        };
        if let Some(data) = open() {
            self.end_chunk(cx, chunk, Some(data));
        } else if std::mem::replace(&mut sought.is_suspect, true) {
            // The bytes match the signed hashes, so the maker of the segment stored wrong bytes.
            self.try_other_segment(cx, chunk);
        } else {
            self.begin_again(cx, chunk);
        }
    }

    fn try_other_segment(&mut self, cx: &mut Context, chunk: ChunkId) {
        if let Some(sought) = self.keepers.reading.chunks.get_mut(&chunk)
            && let Some((_, segment)) = sought.place.take()
        {
            sought.places.remove(&segment);
            (sought.failed, sought.busy) = Default::default();
        }
        self.begin_again(cx, chunk);
    }

    /// Drops the received pieces and open requests of a chunk, and chooses its sources again.
    fn begin_again(&mut self, cx: &mut Context, chunk: ChunkId) {
        self.keepers.reading.chunks.entry(chunk).and_modify(|sought| sought.pieces.clear());
        self.keepers
            .questions
            .withdraw(|it| matches!(it, Question::Source { chunk: of, .. } if *of == chunk));
        self.files.fetch.holders.drop_sources(&chunk);
        self.begin_chunk(cx, chunk);
    }

    /// Delivers a chunk. `None` means that the connected keepers do not have it.
    fn end_chunk(&mut self, cx: &mut Context, chunk: ChunkId, data: Option<Vec<u8>>) {
        if data.is_none() {
            self.files.fetch.holders.drop_sources(&chunk);
        }
        let Sought { sample_of, is_fetched, .. } = self.keepers.reading.forget(&chunk);
        if let Some(segment) = sample_of {
            self.sampled(cx, segment, data.is_some());
        }
        if is_fetched {
            self.on_chunk(cx, *KEEPERS, chunk, data);
        }
    }

    /// Forgets which shards a keeper has, after it disconnected.
    pub(crate) fn forget_holder(&mut self, keeper: &NodeId) {
        for holders in self.keepers.reading.holders.values_mut() {
            holders.remove(keeper);
        }
    }
}

/// Returns the smallest range of whole blocks that holds a piece.
fn whole_blocks(info: &SegmentInfo, piece: &Piece) -> Piece {
    let offset = piece.offset - piece.offset % BLOCK as u32;
    let end = (piece.offset + piece.length).next_multiple_of(BLOCK as u32).min(info.shard_length());
    Piece { offset, length: end - offset, ..*piece }
}
