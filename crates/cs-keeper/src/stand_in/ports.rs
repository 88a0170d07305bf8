//! What a stand-in borrows from its device, and what it returns.

use std::time::Duration;

use cs_identity::NodeId;
use cs_objects::{Failure, Request};
use cs_proto::wire::Keeping;

use super::Kind;
use crate::{Records, Segment};

/// The ID of an entry of a page.
pub type Id = [u8; 32];

pub(super) const DAY: Duration = Duration::from_secs(24 * 60 * 60);
pub(super) const DAY_MS: u64 = DAY.as_millis() as u64;

/// The device on which a [`StandIn`](super::StandIn) runs.
pub trait Device {
    /// Returns its ID.
    fn me(&self) -> NodeId;
    /// Returns the time since an epoch that the caller picks.
    fn now(&self) -> Duration;
    /// Returns the Unix time in milliseconds.
    fn unix_ms(&self) -> u64;
    /// Returns random bytes.
    fn random(&mut self) -> [u8; 32];
    /// Returns its local records.
    fn records(&mut self) -> &mut dyn Records;
    /// Returns the most bytes a second that it may read from the store.
    fn receiving_rate(&self) -> Option<u64>;
    /// Lists its statements and operations, each after those that it names.
    fn history(&self) -> Vec<(Kind, Id)>;
    /// Returns one of them, as it was signed.
    fn entry(&self, kind: Kind, id: &Id) -> Option<Vec<u8>>;
    /// Returns the ID of a statement or operation. `None` if it does not decode, or is of no interest.
    fn identify(&self, kind: Kind, bytes: &[u8]) -> Option<Id>;
    /// Whether it has a statement or operation. `None` if that was removed from the history.
    fn has(&self, id: &Id) -> Option<bool>;
    /// Whether it lacks a statement or operation that no member may have removed from the history.
    fn misses(&self, id: &Id) -> bool {
        self.has(id) == Some(false)
    }
    /// Whether a member may write, or had that right before a revocation.
    fn was_ever_writer(&self, member: &NodeId) -> bool;
    /// Whether a member manages the space now.
    fn manages(&self, member: &NodeId) -> bool;
    /// Whether it may count on a segment for some file.
    fn relies_on(&self, segment: &Segment) -> bool;
}

/// How a device uses a store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Settings {
    /// A bucket charges for requests. A disk does not, and has no redundancy of its own.
    pub is_bucket: bool,
    /// Whether the device changes anything in the store.
    pub may_write: bool,
    /// For how long objects stay locked after they were last in use. Zero for no locks.
    pub hold: Duration,
    /// Describes the operations that the device wants. Empty for all.
    pub interest: Vec<u8>,
    /// Whether the device takes all that can be had: it waits longer, and leaves out objects that fail.
    /// Other devices must not take a failed read for a loss, since they would send the content again.
    pub is_recovery: bool,
}

impl Settings {
    /// Returns for how long a read is repeated during an outage.
    pub fn patience(&self) -> Duration {
        Duration::from_secs(if self.is_recovery { 5 * 60 } else { 60 })
    }

    /// Returns the longest time for which an object is locked.
    pub fn longest_lock(&self) -> Duration {
        if self.hold.is_zero() { self.hold } else { self.hold + self.lock_step() }
    }

    /// Returns until when objects in use must be locked, or 0. It moves in steps, since each costs a
    /// request for every object.
    pub(super) fn lock_until_ms(&self, unix_ms: u64) -> u64 {
        let [hold_ms, step_ms] = [self.hold, self.lock_step()].map(|it| it.as_millis() as u64);
        if hold_ms == 0 { 0 } else { (unix_ms + hold_ms).next_multiple_of(step_ms) }
    }

    fn lock_step(&self) -> Duration {
        self.hold.clamp(DAY, 30 * DAY)
    }
}

/// Something that the caller must do or know.
#[derive(Debug)]
#[non_exhaustive]
pub enum Output {
    /// Carry out a request, and give its result to `handle_reply` with this number.
    Request(u64, Request),
    /// Check and take these statements and operations, and then call `history_taken`.
    History(Vec<(Kind, Vec<u8>)>),
    /// The store counts as connected, and `is_behind` is up to date. It comes before any message.
    Summary,
    /// Take this as a message of the keeper.
    Message(Keeping),
    /// Take these notes of members.
    Notes(Vec<Vec<u8>>),
    /// This device has just added a segment.
    Uploading(NodeId),
    /// The review with this number is over, and has found damage or not.
    Reviewed(u64, bool),
    /// The store cannot be read. Drop the stand-in, and try a new one later.
    Failed(Failure),
}
