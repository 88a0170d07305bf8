//! What the machines borrow from their caller during one call, and what they return.

use std::fmt;
use std::time::Duration;

use cs_identity::{NodeId, Rights, SpaceId};
use cs_proto::wire::{Keeping, MAX_PART};

use crate::Event;

/// Small local records, ordered by key. Changes must be durable before the outputs are sent.
pub trait Records {
    /// Returns the value under a key.
    fn get(&self, key: &[u8]) -> Option<Vec<u8>>;
    /// Returns up to `most` keys with this prefix and their values, starting at the key `from`.
    fn page(&self, prefix: &[u8], from: &[u8], most: usize) -> Vec<(Vec<u8>, Vec<u8>)>;
    /// Adds or replaces a record.
    fn put(&mut self, key: &[u8], value: &[u8]);
    /// Removes a record, if it exists.
    fn remove(&mut self, key: &[u8]);
}

/// The connected peers of a space.
pub trait Links {
    /// Returns the rights of a peer. A peer that is not connected has none.
    fn rights_of(&self, peer: &NodeId) -> Rights;
    /// Returns the peers that are ready to receive a keeper's offers.
    fn listeners(&self) -> Vec<NodeId>;
}

/// All members of a space, whether they are connected or not.
pub trait Members {
    /// Returns those that are connected.
    fn links(&self) -> &dyn Links;
    /// Whether a member may write, or had that right before a revocation.
    fn was_ever_writer(&self, member: &NodeId) -> bool;
    /// Whether a member manages the space now.
    fn manages(&self, member: &NodeId) -> bool;
    /// Returns the other keepers that are away, but not for so long that they count as lost.
    fn briefly_away(&self, unix_ms: u64) -> Vec<NodeId>;
}

/// Something that the caller must do or know.
#[derive(Debug)]
#[non_exhaustive]
pub enum Output {
    /// Send a message to this peer.
    Send(NodeId, Keeping),
    /// Disconnect this keeper, which has not answered in time.
    Disconnect(NodeId),
    /// Give this event to [`ShardStore::handle_event`](crate::ShardStore::handle_event).
    Event(Event),
    /// This keeper has begun to rebuild a lost shard.
    RepairBegun,
    /// A rebuilt shard has arrived, or no shard is missing any more.
    Repaired,
}

/// The borrowed inputs of a call, and its outputs.
pub struct Context<'a> {
    pub(crate) space: SpaceId,
    pub(crate) me: NodeId,
    pub(crate) now: Duration,
    pub(crate) unix_ms: u64,
    pub(crate) records: &'a mut dyn Records,
    pub(crate) members: &'a dyn Members,
    entropy: &'a mut dyn FnMut() -> [u8; 32],
    outbox: Vec<Output>,
}

impl<'a> Context<'a> {
    /// Makes a context without outputs. `now` is the time since an epoch that the caller picks.
    /// `entropy` chooses the blocks of audits, so other keepers must not be able to predict it.
    pub fn new(
        space: SpaceId,
        me: NodeId,
        now: Duration,
        unix_ms: u64,
        records: &'a mut dyn Records,
        members: &'a dyn Members,
        entropy: &'a mut dyn FnMut() -> [u8; 32],
    ) -> Self {
        Self { space, me, now, unix_ms, records, members, entropy, outbox: Vec::new() }
    }

    /// Ends the borrows, and returns the outputs, the oldest first.
    #[must_use]
    pub fn into_outputs(self) -> Vec<Output> {
        self.outbox
    }

    /// Sends an object to a keeper, in parts of [`MAX_PART`] bytes.
    pub fn send_object(&mut self, keeper: NodeId, object: [u8; 32], bytes: &[u8]) {
        for (part, data) in bytes.chunks(MAX_PART).enumerate() {
            let what = Keeping::Store {
                object: object.into(),
                offset: (part * MAX_PART) as u32,
                length: bytes.len() as u32,
                data: data.to_vec().into(),
            };
            self.send(keeper, what);
        }
    }

    pub(crate) fn send(&mut self, to: NodeId, what: Keeping) {
        self.push(Output::Send(to, what));
    }

    pub(crate) fn event(&mut self, event: Event) {
        self.push(Output::Event(event));
    }

    pub(crate) fn push(&mut self, output: Output) {
        self.outbox.push(output);
    }

    pub(crate) fn links(&self) -> &'a dyn Links {
        self.members.links()
    }

    pub(crate) fn random(&mut self) -> [u8; 32] {
        (self.entropy)()
    }

    /// Returns the counter that is stored under a key. A missing counter is 0.
    pub(crate) fn count(&self, key: &[u8]) -> u64 {
        self.records.get(key).and_then(|bytes| bytes.try_into().ok()).map_or(0, u64::from_le_bytes)
    }
}

impl fmt::Debug for Context<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Context")
            .field("now", &self.now)
            .field("outbox", &self.outbox)
            .finish_non_exhaustive()
    }
}

/// Sets a timer to `at`, unless it is set to an earlier time.
pub(crate) fn at_the_latest(timer: &mut Option<Duration>, at: Duration) {
    *timer = Some(timer.map_or(at, |planned| planned.min(at)));
}
