//! Finds out what has changed in a store.
//!
//! A *poll* lists the log and reads its new pages, which is one request if nothing has happened. A *survey*
//! also lists all shards. The log is listed first: a shard is written before the page that names it, and
//! removed before the list that condemns it.

use std::collections::{BTreeMap, BTreeSet};

use cs_objects::{Entry, Failure, Reply};
use cs_proto::wire::Key32;
use cs_store::segment::MAX_SEGMENT;

use super::layout::{DATA, FULL_PAGE, LOG, Page, PageId, ShardName, page_id, page_in, segment_prefix};
use super::pages::{Contents, segment_of};
use super::shelf::{accepted_info, info_here};
use super::site::{AT_ONCE, Purpose};
use super::{Device, Kind, Output, State};
use crate::Segment;

/// The objects that one request lists.
const LISTED: usize = 1000;

/// The most chunks that are listed in one step, so that the node stays responsive.
const CHUNKS_AT_ONCE: usize = 8192;

/// A longer note is not from a device, and would not fit into a record.
const MAX_NOTE: usize = 256 << 10;

/// What a look must do besides a poll.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) is_survey: bool,
    /// The segments to read as a whole.
    pub(super) doubted: BTreeSet<Segment>,
    /// The numbers of the reviews that want all pages read.
    pub(super) reviews: Vec<u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Stage {
    #[default]
    ListingLog,
    ReadingPages,
    /// The device takes their statements and operations.
    Taking,
    Taken,
    ListingShards,
    /// Lists the chunks of new segments, and reads doubted ones.
    Adopting,
    Over,
}

#[derive(Debug, Default)]
pub(super) struct Look {
    pub(super) plan: Plan,
    pub(super) stage: Stage,
    /// The objects that this stage has yet to handle.
    left: Vec<String>,
    /// The number of its requests that are under way.
    pub(super) open: usize,
    pub(super) read: BTreeMap<PageId, Contents>,
    history: Vec<(Kind, Vec<u8>)>,
    pub(super) notes: Vec<Vec<u8>>,
    infos: BTreeMap<Segment, Vec<u8>>,
    /// The segments that are no longer condemned. They count again if a list of the shards still has them.
    pub(super) pardoned: BTreeSet<Segment>,
    pub(super) has_new_segments: bool,
    pub(super) has_damaged_pages: bool,
    /// Whether a listed page was gone, since another device has merged it into a newer one.
    is_outdated: bool,
    /// The pages for which the log was listed again.
    missed: BTreeSet<String>,
}

impl Look {
    pub(super) fn begin(plan: Plan, state: &mut State) -> Self {
        state.site.begin_look();
        state.site.list(LOG.to_owned(), plan.is_survey);
        Self { plan, open: 1, ..Self::default() }
    }

    /// Whether it can go on without any input.
    pub(super) fn has_work(&self) -> bool {
        self.stage == Stage::Adopting && self.open < if self.left.is_empty() { 1 } else { AT_ONCE }
    }

    /// Takes the result of one of its requests.
    pub(super) fn take(
        &mut self,
        device: &mut dyn Device,
        state: &mut State,
        name: &str,
        result: Result<Reply, Failure>,
    ) -> Result<(), Failure> {
        self.open -= 1;
        match (self.stage, result) {
            (Stage::ListingLog | Stage::ListingShards, Ok(Reply::List { entries, free })) => {
                state.site.free = free;
                self.take_list(device, state, name, entries);
            }
            (Stage::ListingLog | Stage::ListingShards, other) => {
                return Err(other.err().unwrap_or(Failure::Malformed));
            }
            (Stage::ReadingPages, Err(Failure::NotFound)) if self.missed.insert(name.to_owned()) => {
                self.is_outdated = true
            }
            (Stage::ReadingPages, result) => {
                let bytes = state.site.bytes_in(name, result)?;
                let retries = &state.site.retries;
                if self.open == 0
                    && self.left.is_empty()
                    && !retries.has_read
                    && let Some(why) = retries.given_up.get(name)
                {
                    // If no page can be read, the fault is that of the store.
                    return Err(*why);
                }
                self.take_page(device, state, name, &bytes);
            }
            (_, result) => {
                let bytes = state.site.bytes_in(name, result)?;
                self.take_shard(device, state, name, &bytes);
            }
        }
        Ok(())
    }

    /// Does the next steps. It returns early after much work, even if no request is under way.
    pub(super) fn advance(&mut self, device: &mut dyn Device, state: &mut State) {
        let mut chunks = 0;
        while chunks < CHUNKS_AT_ONCE && self.open < AT_ONCE {
            self.stage = match (self.left.pop(), self.stage) {
                (Some(name), stage) => {
                    chunks += self.handle(device, state, name);
                    stage
                }
                (None, _) if self.open > 0 => return,
                (None, Stage::Taking | Stage::Over) => return,
                (None, Stage::ListingLog) => self.choose_pages(device, state),
                (None, Stage::ReadingPages) if std::mem::take(&mut self.is_outdated) => {
                    self.left.push(LOG.to_owned());
                    Stage::ListingLog
                }
                (None, Stage::ReadingPages) if self.history.is_empty() && !self.plan.is_survey => {
                    Stage::Taken
                }
                (None, Stage::ReadingPages) => {
                    state.site.outbox.push_back(Output::History(std::mem::take(&mut self.history)));
                    Stage::Taking
                }
                (None, Stage::Taken) => self.choose_lists(state),
                (None, Stage::ListingShards) => self.choose_shards(device, state),
                (None, Stage::Adopting) => Stage::Over,
            };
        }
    }

    /// Handles one object or prefix. Returns the number of chunks that it has listed.
    fn handle(&mut self, device: &mut dyn Device, state: &mut State, name: String) -> usize {
        match (self.stage, ShardName::parse(&name)) {
            (Stage::ListingLog, _) => state.site.list(name, self.plan.is_survey),
            (Stage::ListingShards, _) => state.site.list(name, true),
            (_, None) => _ = state.site.get(name, 0..2 * FULL_PAGE, Purpose::Look),
            (_, Some(ShardName { segment, info_length, .. })) => {
                if let Some(chunks) =
                    self.infos.remove(&segment).and_then(|it| self.adopt(device, state, &segment, &it))
                {
                    self.left.extend(self.plan.doubted.contains(&segment).then_some(name));
                    return chunks;
                }
                let rest = if self.plan.doubted.contains(&segment) { MAX_SEGMENT as u64 } else { 0 };
                state.site.get(name, 0..info_length + rest, Purpose::Look);
            }
        }
        self.open += 1;
        0
    }

    fn take_list(&mut self, device: &mut dyn Device, state: &mut State, prefix: &str, entries: Vec<Entry>) {
        let State { site, shelf, .. } = state;
        let lost = site.take_list(device, prefix, entries, self.plan.is_survey || prefix != LOG);
        let mut segments = lost.iter().filter_map(|name| ShardName::parse(name)).map(|name| name.segment);
        if segments.any(|it| !shelf.is_leaving(device, &it) && !self.condemns(&it) || device.relies_on(&it)) {
            shelf.note_loss(device, site);
        }
    }

    fn condemns(&self, segment: &Segment) -> bool {
        self.read.values().any(|page| page.head.condemned.binary_search(&Key32(*segment)).is_ok())
    }

    fn choose_pages(&mut self, device: &mut dyn Device, State { site, shelf, log }: &mut State) -> Stage {
        let Plan { is_survey, reviews, .. } = &self.plan;
        if *is_survey {
            log.weigh_all(device, site, shelf);
        }
        let count = site.under(LOG).count().max(1);
        let sample = u32::from_le_bytes(*device.random().first_chunk().expect("32 bytes")) as usize % count;
        for (at, (name, object)) in site.under(LOG).enumerate() {
            let Some(id) = page_in(name).filter(|id| !self.read.contains_key(id)) else { continue };
            let is_needed = match is_survey {
                true => !log.has_taken(&id) || !object.is_hidden && (at == sample || !reviews.is_empty()),
                false => !log.knows(&id) && !object.is_damaged,
            };
            self.left.extend(is_needed.then(|| name.clone()));
        }
        Stage::ReadingPages
    }

    fn take_page(
        &mut self,
        device: &mut dyn Device,
        State { site, log, .. }: &mut State,
        name: &str,
        bytes: &[u8],
    ) {
        let id = page_id(bytes);
        let page = (page_in(name) == Some(id)).then(|| Page::from_bytes(bytes)).flatten();
        self.has_damaged_pages |= site.judge(device, name, page.is_none()) && page.is_none();
        let Some(page) = page.filter(|_| !log.has_taken(&id) && !self.read.contains_key(&id)) else { return };
        let mut contents = Contents { head: page.head, entries: Vec::new(), witnesses: page.witnesses };
        for (kind, bytes) in page.entries {
            let id = match kind {
                Kind::Info => {
                    segment_of(&bytes).inspect(|segment| _ = self.infos.insert(*segment, bytes.into()))
                }
                Kind::Note if bytes.len() > MAX_NOTE => None,
                Kind::Note => Some(blake3::hash(&bytes).into()).inspect(|_| self.notes.push(bytes.into())),
                _ => device.identify(kind, &bytes).inspect(|_| self.history.push((kind, bytes.into()))),
            };
            contents.entries.extend(id.map(|id| (kind, Key32(id))));
        }
        self.read.insert(id, contents);
    }

    /// A page proves no shard, since a merge may repeat the info of one that is gone. So new ones are listed.
    fn choose_lists(&mut self, State { site, shelf, log }: &State) -> Stage {
        self.infos.retain(|segment, _| !shelf.has(segment));
        self.pardoned = &shelf.condemned - &super::condemned(log, site);
        let lists_all =
            self.plan.is_survey || !self.pardoned.is_empty() || self.infos.len() > 1 + site.count() / LISTED;
        self.left =
            if lists_all { vec![DATA.to_owned()] } else { self.infos.keys().map(segment_prefix).collect() };
        if self.left.is_empty() { Stage::Over } else { Stage::ListingShards }
    }

    fn choose_shards(&mut self, device: &mut dyn Device, State { site, shelf, .. }: &mut State) -> Stage {
        Vec::from_iter(shelf.segments())
            .iter()
            .for_each(|segment| shelf.forget_if_gone(device, site, segment));
        if self.plan.is_survey {
            shelf.note_hidden(device, site);
        }
        let is_needed = |name: &&String| {
            ShardName::parse(name)
                .is_some_and(|it| !shelf.has(&it.segment) || self.plan.doubted.contains(&it.segment))
        };
        self.left = site.under(DATA).map(|(name, _)| name).filter(is_needed).cloned().collect();
        Stage::Adopting
    }

    /// Lists a segment if its info is right. Returns the number of its chunks.
    fn adopt(
        &mut self,
        device: &mut dyn Device,
        state: &mut State,
        segment: &Segment,
        info: &[u8],
    ) -> Option<usize> {
        let info = accepted_info(device, &state.site, segment, info)?;
        state.shelf.add(device, &state.site, &info);
        state.site.outbox.extend((!self.plan.is_survey).then_some(Output::Uploading(info.maker)));
        self.has_new_segments = true;
        Some(info.chunks.len())
    }

    fn take_shard(&mut self, device: &mut dyn Device, state: &mut State, name: &str, bytes: &[u8]) {
        let Some(ShardName { segment, shard, info_length }) = ShardName::parse(name) else { return };
        let (head, rest) = bytes.split_at_checked(info_length as usize).unwrap_or_default();
        if !state.shelf.has(&segment) {
            self.adopt(device, state, &segment, head);
        }
        if self.plan.doubted.contains(&segment) {
            let info = info_here(device, &state.site, &segment);
            let is_intact = info
                .is_some_and(|it| rest.len() == it.shard_length() as usize && it.is_intact(shard, 0, rest));
            if state.site.judge(device, name, !is_intact) {
                state.shelf.note_loss(device, &state.site);
            }
        }
    }
}
