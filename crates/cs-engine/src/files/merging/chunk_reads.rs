//! The single chunks that clients wait for. A restore has hundreds under way, so the arrival of one looks
//! at no other.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_folder::{ChunkId, ChunkRef};
use cs_identity::OpId;
use cs_proto::api::{Problem, Reply, Response};
use data_encoding::BASE64;

use super::questions::nowhere;
use super::reading::PATIENCE;
use crate::base::context::{Context, at_the_latest};
use crate::base::ports::CommandId;
use crate::files::fetch::Fetch;

/// After a search for the chunks that nobody has, the next one waits this long for each [`READS_PER_REST`].
const REST: Duration = Duration::from_millis(2);
const READS_PER_REST: usize = 32;

/// A command that waits for a chunk, by the form of its answer.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Asker {
    Base64(CommandId),
    Bytes(CommandId),
}

impl Asker {
    pub(crate) fn answer(self, cx: &mut Context, result: Result<&[u8], Problem>) {
        match self {
            Self::Base64(id) => {
                cx.outbox.answer(id, result.map(|it| Reply::Chunk { base64: BASE64.encode(it) }))
            }
            Self::Bytes(id) => cx.respond(id, result.map(|it| Response::Bytes(it.to_vec()))),
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct ChunkReads {
    reads: BTreeMap<ChunkId, Read>,
    /// When the last chunk came. On a slow link, the others are behind it.
    arrived_at: Duration,
    /// The earliest and the latest time of the next review.
    rests_until: Duration,
    review_at: Option<Duration>,
}

#[derive(Debug)]
struct Read {
    /// Each with the version and the chunk that it has named.
    askers: Vec<(Asker, (OpId, ChunkRef))>,
    begun_at: Duration,
    /// Whether the folder lacks it, so that other devices were asked.
    is_fetched: bool,
    /// It is refused at this time, unless a connected device has it by then.
    lost_at: Option<Duration>,
}

impl Read {
    fn wanted(&self) -> impl Iterator<Item = (OpId, ChunkRef)> {
        self.askers.iter().map(|(_, wanted)| *wanted)
    }
}

impl ChunkReads {
    /// Adds a command. The folder must be asked for the chunk next.
    pub(crate) fn push(&mut self, now: Duration, asker: Asker, version: OpId, chunk: ChunkRef) {
        let mut askers = self.reads.remove(&chunk.id).map(|read| read.askers).unwrap_or_default();
        askers.push((asker, (version, chunk)));
        self.reads.insert(chunk.id, Read { askers, begun_at: now, is_fetched: false, lost_at: None });
        at_the_latest(&mut self.review_at, now + PATIENCE);
    }

    pub(super) fn timeout(&self) -> Option<Duration> {
        self.review_at.filter(|_| !self.reads.is_empty())
    }

    pub(super) fn wait_for(&self, id: &ChunkId) -> bool {
        self.reads.contains_key(id)
    }

    /// Returns the chunks about which the folder has not answered.
    pub(super) fn sought(&self) -> impl Iterator<Item = ChunkId> {
        self.reads.iter().filter(|(_, read)| !read.is_fetched).map(|(id, _)| *id)
    }

    /// Returns the chunks that other devices were asked for.
    pub(super) fn asked(&self) -> impl Iterator<Item = (OpId, ChunkRef)> {
        self.reads.values().filter(|read| read.is_fetched).flat_map(Read::wanted)
    }

    /// Returns those of them that no connected device has.
    pub(super) fn lost(&self) -> impl Iterator<Item = (OpId, ChunkRef)> {
        self.reads.values().filter(|read| read.lost_at.is_some()).flat_map(Read::wanted)
    }

    /// Takes a chunk, or `None` if the folder lacks it. Returns whether `fetch` wants more now.
    pub(crate) fn take(
        &mut self,
        cx: &mut Context,
        fetch: &mut Fetch,
        id: &ChunkId,
        data: Option<&[u8]>,
    ) -> bool {
        let Some(data) = data else {
            let Some(read) = self.reads.get_mut(id).filter(|read| !read.is_fetched) else { return false };
            read.is_fetched = true;
            read.wanted().for_each(|(version, chunk)| fetch.want(version, &[chunk]));
            return true;
        };
        for (asker, _) in self.reads.remove(id).into_iter().flat_map(|read| read.askers) {
            self.arrived_at = cx.now;
            asker.answer(cx, Ok(data));
        }
        false
    }

    /// Gives all chunks their full time again.
    pub(crate) fn prolong(&mut self, now: Duration) {
        self.arrived_at = now;
    }

    /// Refuses the chunks that are overdue, or that nobody has had for the time of `patience`. `fetch` is
    /// `None` if there is nobody to fetch from.
    pub(crate) fn review(
        &mut self,
        cx: &mut Context,
        fetch: Option<&Fetch>,
        patience: impl Fn() -> Duration,
    ) {
        let now = cx.now;
        if self.reads.is_empty() || now < self.rests_until {
            self.review_at = (!self.reads.is_empty()).then_some(self.rests_until);
            return;
        }
        self.rests_until = now + REST * (self.reads.len() / READS_PER_REST) as u32;
        self.review_at = None;
        self.reads.retain(|id, read| {
            let is_lost = read.is_fetched && fetch.is_none_or(|fetch| !fetch.is_coming(id));
            read.lost_at = is_lost.then(|| read.lost_at.unwrap_or_else(|| now + patience()));
            let until =
                read.lost_at.unwrap_or(Duration::MAX).min(read.begun_at.max(self.arrived_at) + PATIENCE);
            if until <= now {
                read.askers
                    .iter()
                    .for_each(|(asker, _)| asker.answer(cx, Err(nowhere("this part of the file"))));
            } else {
                at_the_latest(&mut self.review_at, until);
            }
            until > now
        });
    }
}
