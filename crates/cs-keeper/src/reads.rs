//! Reads objects of a keeper for the members that ask for them (NODE-35).
//!
//! Requests wait in one queue for each member, and the members take turns. A few requests are read
//! at a time, so that a slow disk does not stop the node. With a rate limit, they are read only as
//! fast as they are sent. If the wait is too long, a member that can read elsewhere is refused.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use cs_identity::NodeId;
use cs_proto::wire::Keeping;
use cs_shard::ReadQueue;

use crate::storage::Storage;
use crate::{Context, inventory};

/// A batch ends with the turn in which it reaches this many reads, or this many bytes.
const BATCH: u32 = 64;
const BATCH_BYTES: u64 = 2 << 20;

/// The most requests of one member that wait. So a flood of them costs at most 3 MB.
const MOST_WAITING: usize = 1 << 16;

/// The requests that a keeper has accepted.
#[derive(Default)]
pub(crate) struct Reads {
    waiting: BTreeMap<NodeId, VecDeque<Read>>,
    queue: ReadQueue,
    /// The reads of the last batch. Their time is known only when the next batch begins.
    last_batch: u32,
    /// When the next batch begins.
    pub(crate) at: Option<Duration>,
}

/// The fields of [`Keeping::Read`].
pub(crate) struct Read {
    pub(crate) number: u32,
    pub(crate) object: [u8; 32],
    pub(crate) offset: u32,
    pub(crate) length: u32,
}

impl Reads {
    pub(crate) fn peer_gone(&mut self, peer: &NodeId) {
        self.queue.forget(self.waiting.remove(peer).map_or(0, |reads| reads.len()));
    }

    /// Takes the oldest request of each member.
    fn next_turn(&mut self) -> Vec<(NodeId, Read)> {
        self.waiting.retain(|_, reads| !reads.is_empty());
        self.waiting.iter_mut().filter_map(|(peer, reads)| Some((*peer, reads.pop_front()?))).collect()
    }

    pub(crate) fn admit(&mut self, cx: &mut Context, peer: NodeId, read: Read, has_others: bool) {
        let Self { waiting, queue, at, .. } = self;
        let reads = waiting.entry(peer).or_default();
        if reads.len() < MOST_WAITING && queue.admit(cx.now, has_others) {
            reads.push_back(read);
            at.get_or_insert(cx.now);
        } else {
            let busy = Keeping::Part { number: read.number, data: None, is_busy: Some(true) };
            cx.send(peer, busy);
        }
    }

    /// Reads and sends the next batch, at up to `rate` bytes a second. Returns whether an object
    /// could not be read although it is listed.
    pub(crate) fn on_timeout(&mut self, cx: &mut Context, storage: &Storage, rate: Option<u64>) -> bool {
        if self.at.take_if(|at| *at <= cx.now).is_none() {
            return false;
        }
        self.queue.finish(cx.now, self.last_batch);
        let rate = rate.filter(|rate| *rate > 0).unwrap_or(u64::MAX);
        let (mut reads, mut bytes, mut has_lost) = (0, 0, false);
        while reads < BATCH && bytes <= BATCH_BYTES.min(rate / 2) && !self.waiting.is_empty() {
            for (peer, read) in self.next_turn() {
                let data = storage.read_object(read.object, read.offset, read.length);
                has_lost |= data.is_none() && inventory::is_listed(cx, &read.object);
                bytes += data.as_ref().map_or(0, Vec::len) as u64;
                let part = Keeping::Part { number: read.number, data: data.map(Into::into), is_busy: None };
                cx.send(peer, part);
                reads += 1;
            }
        }
        self.last_batch = reads;
        self.at = (reads > 0).then(|| cx.now + Duration::from_micros(1 + bytes * 1_000_000 / rate));
        has_lost
    }
}
