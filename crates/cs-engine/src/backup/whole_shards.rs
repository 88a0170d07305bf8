//! Reads whole shards of a segment from keepers, or computes them from others. It decrypts nothing.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use cs_identity::NodeId;
use cs_keeper::{Answer, Claims, Query, Segment};
use cs_proto::wire::MAX_PART;
use cs_store::segment::{Piece, SegmentInfo};

use crate::backup::View;
use crate::backup::client::Client;
use crate::backup::flow::Flow;
use crate::backup::sources::{ShardRead, Source};
use crate::base::context::Context;

pub(super) struct WholeShards {
    segment: Segment,
    parts: Vec<ShardRead>,
    /// Each question has its part, its source and its range.
    open: BTreeMap<(NodeId, u32), (usize, usize, Piece)>,
}

impl WholeShards {
    /// Asks for some shards, or for what they are computed from. `None` if too few shards are left.
    /// Where a `guess` of the data shards is right, nothing is asked.
    pub(super) fn ask(
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        (segment, info): (Segment, &SegmentInfo),
        claims: &Claims,
        shards: Range<usize>,
        guess: &[u8],
    ) -> Option<Self> {
        let (length, speed) = (info.shard_length(), |_: &NodeId| Flow::default().speed(Duration::ZERO));
        let pieces = |shard| {
            let piece = move |offset| Piece { shard, offset, length: (length - offset).min(MAX_PART as u32) };
            (0..length).step_by(MAX_PART).map(piece)
        };
        let mut claims = claims.clone();
        claims.retain(|keeper, _| client.roster.offers().contains_key(keeper));
        let part = |piece| ShardRead::plan(info, &claims, &piece, true, speed);
        let mut parts: Vec<ShardRead> = shards.flat_map(pieces).map(part).collect::<Option<_>>()?;
        let mut open = BTreeMap::new();
        for (part, sources) in parts.iter_mut().map(|part| &mut part.sources).enumerate() {
            for (source, Source { places, bytes }) in sources.iter_mut().enumerate() {
                let cost = |it: &NodeId| {
                    (client.roster.distrusts(it), view.links.get(it).map(|link| link.is_bucket))
                };
                let (keeper, piece) = *places.iter().min_by_key(|(keeper, _)| cost(keeper))?;
                *bytes = guessed(info, guess, piece).map(<[u8]>::to_vec);
                if bytes.is_some() {
                    continue;
                }
                open.insert(
                    client.ask_directly(cx, view, keeper, Query::Piece(segment, piece)),
                    (part, source, piece),
                );
            }
        }
        Some(Self { segment, parts, open })
    }

    /// Takes an answer, and returns whether it is right. `None` if it belongs to other work.
    pub(super) fn take(
        &mut self,
        now: Duration,
        client: &mut Client,
        info: &SegmentInfo,
        answer: &Answer,
    ) -> Option<bool> {
        let (part, source, piece) = self.open.remove(&(answer.from, answer.number))?;
        let is_right = |data: &&Vec<u8>| {
            data.len() == piece.length as usize && info.is_intact(piece.shard, piece.offset, data)
        };
        let bytes = &mut self.parts[part].sources[source].bytes;
        *bytes = answer.data.as_ref().filter(is_right).cloned();
        if bytes.is_none() {
            // The audit makes the keeper drop its claim, so the next attempt avoids it.
            client.roster.suspect(now, answer.from, self.segment, Some(piece));
        }
        Some(bytes.is_some())
    }

    /// Returns the shards one after the other, once all answers are here.
    pub(super) fn bytes(&self) -> Option<Vec<u8>> {
        let all = || self.parts.iter().map(ShardRead::bytes).collect::<Option<Vec<_>>>();
        self.open.is_empty().then(|| all().unwrap_or_default().concat())
    }
}

/// Returns a piece out of a guess of the data shards, if it has the right hashes.
fn guessed<'a>(info: &SegmentInfo, guess: &'a [u8], piece: Piece) -> Option<&'a [u8]> {
    let row = if info.coding.is_copies() { 0 } else { piece.shard };
    let start = row * info.shard_length() as usize + piece.offset as usize;
    guess.get(start..start + piece.length as usize).filter(|it| info.is_intact(piece.shard, piece.offset, it))
}
