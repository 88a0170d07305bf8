//! Frees segments of which every chunk is also in a better segment (NODE-47).
//!
//! Such a *duplicate* remains after content got more redundancy, or if two devices sent it. Its
//! removal loses no old version, so it need not wait for the retention time.
//!
//! A search reports the segments that share a chunk. A manager examines them one at a time: it reads
//! the list of the segment's chunks, and asks all keepers where else they have these. The order of
//! segments, their [`Rank`], depends only on their infos. So two devices can never remove two
//! segments in favour of each other.

use std::collections::{BTreeMap, BTreeSet};

use cs_identity::{NodeId, Rights};
use cs_keeper::{Claims, Query, SEGMENTS_OF_CHUNK, Segment, info_of};
use cs_proto::wire::{FoundChunk, MAX_NAMES, Storing};
use cs_shard::counted_shards;

use crate::backup::answers::{Looked, is_sound, sound_key};
use crate::backup::client::{Client, Question};
use crate::backup::{View, reservations};
use crate::base::context::Context;

/// The most segments that wait. A later search finds the others.
const MOST_WAITING: usize = 1 << 16;

#[derive(Default)]
pub(super) struct Duplicates {
    /// The segments that share a chunk with another one, and were not examined.
    waiting: BTreeSet<Segment>,
    /// The segments of which this device could read a sample. Only these replace others.
    sound: BTreeSet<Segment>,
    /// The bytes in each segment whose info was read. `None` if that has failed.
    sizes: BTreeMap<Segment, Option<u64>>,
    present: Option<Examined>,
}

/// The segment that is being examined.
struct Examined {
    segment: Segment,
    unanswered: usize,
    /// The segments that have each of its chunks. `None` until its info was read.
    chunks: Option<BTreeMap<[u8; 32], BTreeSet<Segment>>>,
    held: BTreeMap<Segment, Held>,
}

/// What keepers have of a segment.
#[derive(Default)]
struct Held {
    claims: Claims,
    enough: u8,
    total: u8,
}

/// A segment may replace those of a lower rank. The fields give the order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    survives: u8,
    bytes: u64,
    segment: Segment,
}

impl Held {
    /// Returns how many keepers may fail now. `None` if the segment cannot be read.
    fn spare(&self) -> Option<usize> {
        let inventories: Vec<u64> = self.claims.values().copied().collect();
        counted_shards(&inventories).into_iter().flatten().count().checked_sub(self.enough.max(1).into())
    }
}

/// Whether all keepers are connected, and can remove duplicates. Otherwise some would keep their
/// shards, and rebuild the others.
pub(super) fn can_discard(view: &View<'_>, client: &Client) -> bool {
    let trusted = client.roster.trusted(view.links);
    trusted.len() == view.replica.members.all_keepers().len()
        && trusted.iter().all(|keeper| reservations::is_able(&view.links[keeper]))
}

impl Duplicates {
    /// Takes the answers about a chunk.
    pub(super) fn note(&mut self, cx: &Context, view: &View<'_>, looked: &Looked) {
        if looked.segments.len() < 2 || self.waiting.len() >= MOST_WAITING {
            return;
        }
        for segment in looked.segments.keys() {
            if self.waiting.insert(*segment) && is_sound(cx, &view.id, segment) {
                self.sound.insert(*segment);
            }
        }
    }

    /// Gives up the present segment, since the answers about it may be out of date.
    pub(super) fn interrupt(&mut self, client: &mut Client) {
        if let Some(examined) = self.present.take() {
            self.waiting.insert(examined.segment);
            client.withdraw(|question| matches!(question, Question::Duplicate(_)));
        }
    }

    /// Does the next steps, until an answer must be awaited.
    pub(super) fn examine_more(&mut self, cx: &mut Context, view: &View<'_>, client: &mut Client) {
        if self.present.is_none() && self.waiting.is_empty() {
            return *self = Self::default();
        }
        if !view.replica.members.rights_of(cx, &cx.me).contains(Rights::MANAGE) {
            self.interrupt(client);
            return *self = Self::default();
        }
        if !can_discard(view, client) {
            return self.interrupt(client);
        }
        while self.present.as_ref().is_none_or(|examined| examined.unanswered == 0) {
            let next = self.present.take().or_else(|| {
                let segment = self.waiting.pop_first()?;
                let mut examined = Examined { segment, unanswered: 0, chunks: None, held: BTreeMap::new() };
                examined.find(cx, view, client, &[segment]);
                Some(examined)
            });
            let Some(mut examined) = next else { return *self = Self::default() };
            if examined.unanswered > 0 || self.step(cx, view, client, &mut examined) {
                self.present = Some(examined);
            }
        }
    }

    /// Asks for the infos that the decision needs, or decides. Returns whether it has asked.
    fn step(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        examined: &mut Examined,
    ) -> bool {
        let is_needed = |segment: &Segment| match examined.chunks {
            None => *segment == examined.segment && self.sizes.get(segment) != Some(&None),
            Some(_) => self.sound.contains(segment) && !self.sizes.contains_key(segment),
        };
        for (segment, held) in examined.held.iter().filter(|(segment, _)| is_needed(segment)) {
            if let Some(keeper) = held.claims.keys().next() {
                client.ask(cx, view, *keeper, Query::Info(*segment), Question::Duplicate(Some(*segment)));
                examined.unanswered += 1;
            }
        }
        if examined.unanswered > 0 {
            return true;
        }
        if let Some(better) = self.replacements(examined).filter(|better| better.len() <= MAX_NAMES) {
            let (segment, better) = (examined.segment, better.into_iter().flatten().collect::<Vec<u8>>());
            for keeper in client.roster.trusted(view.links) {
                let what = Storing::Discard { segment: segment.into(), better: better.clone().into() };
                view.send_storing(cx, keeper, what);
            }
            self.sound.remove(&segment);
            cx.store.remove_local(&sound_key(&view.id, &segment));
        }
        false
    }

    /// Returns better segments that together have all chunks of the examined one.
    fn replacements(&self, examined: &Examined) -> Option<BTreeSet<Segment>> {
        let rank = |segment: &Segment| {
            let (held, bytes) = (examined.held.get(segment)?, (*self.sizes.get(segment)?)?);
            Some(Rank { survives: held.total.saturating_sub(held.enough), bytes, segment: *segment })
        };
        let (own_rank, own_spare) = (rank(&examined.segment)?, examined.held.get(&examined.segment)?.spare());
        let is_better = |(segment, held): &(&Segment, &Held)| {
            self.sound.contains(*segment)
                && rank(segment).is_some_and(|rank| rank > own_rank)
                && held.spare() >= own_spare.or(Some(0))
        };
        let better: BTreeSet<&Segment> = examined.held.iter().filter(is_better).map(|(it, _)| it).collect();
        let best = |segments: &BTreeSet<Segment>| {
            segments.iter().filter(|it| better.contains(it)).max_by_key(|it| rank(it)).copied()
        };
        examined.chunks.as_ref()?.values().map(best).collect()
    }

    /// Takes a keeper's answer about where chunks are.
    pub(super) fn take_found(&mut self, from: NodeId, found: &[FoundChunk]) {
        let Some(examined) = &mut self.present else { return };
        examined.unanswered -= 1;
        for found in found {
            let held = examined.held.entry(found.segment.0).or_default();
            held.claims.insert(from, found.shards);
            (held.enough, held.total) =
                (held.enough.max(found.enough), held.total.max(found.total.unwrap_or(0)));
            if let Some(segments) = examined.chunks.as_mut().and_then(|it| it.get_mut(&found.name.0)) {
                segments.insert(found.segment.0);
            }
        }
    }

    /// Takes the info of a segment. For the examined one, asks where else its chunks are.
    pub(super) fn take_info(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        segment: Segment,
        data: Option<Vec<u8>>,
    ) {
        let Some(examined) = &mut self.present else { return };
        examined.unanswered -= 1;
        let chunks = info_of(&segment, data).map(|info| info.chunks);
        let bytes = chunks.as_ref().map(|chunks| chunks.iter().map(|it| u64::from(it.length)).sum());
        self.sizes.insert(segment, bytes);
        if let Some(chunks) = chunks.filter(|_| segment == examined.segment) {
            let names: Vec<[u8; 32]> = chunks.iter().map(|chunk| chunk.name).collect();
            examined.chunks = Some(names.iter().map(|name| (*name, BTreeSet::new())).collect());
            examined.find(cx, view, client, &names);
        }
    }
}

impl Examined {
    fn find(&mut self, cx: &mut Context, view: &View<'_>, client: &mut Client, names: &[[u8; 32]]) {
        for names in names.chunks(MAX_NAMES / SEGMENTS_OF_CHUNK).map(<[_]>::concat) {
            for keeper in client.roster.trusted(view.links) {
                client.ask(cx, view, keeper, Query::Find(&names), Question::Duplicate(None));
                self.unanswered += 1;
            }
        }
    }
}
