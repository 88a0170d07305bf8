//! Reads objects of a keeper for the members that ask for them (NODE-35).
//!
//! Requests wait in one queue for each member, and the members take turns. A few requests are read
//! at a time, so that a slow disk does not stop the node. With a rate limit, they are read only as
//! fast as they are sent. If the wait is too long, a member that can read elsewhere is refused.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use cs_identity::NodeId;
use cs_transport::wire::Lane;

use crate::context::Context;
use crate::files::serving::ReadQueue;
use crate::space::Space;
use cs_proto::wire::Keeping;

/// A batch ends with the turn in which it reaches this many reads, or this many bytes.
const BATCH: u32 = 64;
const BATCH_BYTES: u64 = 2 << 20;

/// The most requests of one member that wait. So a flood of them costs at most 3 MB.
const MOST_WAITING: usize = 1 << 16;

/// The requests that a keeper has accepted.
#[derive(Default)]
pub(crate) struct Serving {
    waiting: BTreeMap<NodeId, VecDeque<Read>>,
    desk: ReadQueue,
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

impl Serving {
    pub(crate) fn peer_gone(&mut self, peer: &NodeId) {
        self.desk.forget(self.waiting.remove(peer).map_or(0, |reads| reads.len()));
    }

    /// Takes the oldest request of each member.
    fn next_turn(&mut self) -> Vec<(NodeId, Read)> {
        self.waiting.retain(|_, reads| !reads.is_empty());
        self.waiting.iter_mut().filter_map(|(peer, reads)| Some((*peer, reads.pop_front()?))).collect()
    }
}

impl Space {
    pub(crate) fn admit_read(&mut self, cx: &mut Context, peer: NodeId, read: Read, has_others: bool) {
        let Serving { waiting, desk, at, .. } = &mut self.keepers.serving;
        let reads = waiting.entry(peer).or_default();
        if reads.len() < MOST_WAITING && desk.admit(cx.now, has_others) {
            reads.push_back(read);
            at.get_or_insert(cx.now);
        } else {
            let busy = Keeping::Part { number: read.number, data: None, is_busy: Some(true) };
            self.say_keeping(cx, peer, Lane::Normal, busy);
        }
    }

    /// Reads and sends the next batch.
    pub(crate) fn on_serving_timeout(&mut self, cx: &mut Context) {
        let serving = &mut self.keepers.serving;
        if serving.at.take_if(|at| *at <= cx.now).is_none() {
            return;
        }
        serving.desk.finish(cx.now, serving.last_batch);
        let rate = cx.sending.all.filter(|rate| *rate > 0).unwrap_or(u64::MAX);
        let (mut reads, mut bytes) = (0, 0);
        while reads < BATCH && bytes <= BATCH_BYTES.min(rate / 2) && !self.keepers.serving.waiting.is_empty()
        {
            for (peer, read) in self.keepers.serving.next_turn() {
                bytes += self.answer_read(cx, peer, read);
                reads += 1;
            }
        }
        let serving = &mut self.keepers.serving;
        serving.last_batch = reads;
        serving.at = (reads > 0).then(|| cx.now + Duration::from_micros(1 + bytes * 1_000_000 / rate));
    }

    /// Sends a part of an object, and returns its length.
    fn answer_read(&mut self, cx: &mut Context, peer: NodeId, read: Read) -> u64 {
        let data = self.read_object(read.object, read.offset, read.length);
        if data.is_none() && self.is_listed(cx, &read.object) {
            self.scrub(cx);
        }
        let length = data.as_ref().map_or(0, Vec::len);
        let part = Keeping::Part { number: read.number, data: data.map(Into::into), is_busy: None };
        self.say_keeping(cx, peer, Lane::Bulk, part);
        length as u64
    }
}
