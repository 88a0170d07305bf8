//! The steps of a lookup: the peers that it asked, the reason for each, and the result.

use crate::event::{Effort, LookupId};
use crate::key::Key;
use crate::wire::Node;
use alloc::vec::Vec;
use core::time::Duration;
use cs_identity::NodeId;

/// The steps of one lookup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trace {
    /// The lookup that the command returned.
    pub lookup: LookupId,
    /// The key that was looked up.
    pub target: Key,
    /// The cost of the lookup.
    pub effort: Effort,
    /// The peers that were asked, path by path, closest to the target first. If the lookup tried
    /// again or searched a wider region, these are only the peers of its last stage.
    pub steps: Vec<Step>,
}

/// A peer that was asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// The peer and its address.
    pub peer: Node,
    /// The peer that named it; `None` for a peer of the routing table or a bootstrap peer.
    pub named_by: Option<NodeId>,
    /// The number of leading bits that its position shares with the target.
    pub shared_bits: u32,
    /// The number of its path, from 0. Paths share no peer.
    pub path: usize,
    /// Its place, from 1, in the chain of peers in which each named the next.
    pub hop: u8,
    /// Whether it was asked twice.
    pub is_repeated: bool,
    /// The result of the request.
    pub outcome: Outcome,
    /// The time from the request to the answer.
    pub took: Option<Duration>,
}

/// The result of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Outcome {
    /// It answered.
    Answered,
    /// The lookup ended before it answered.
    Unneeded,
    /// It took too long, so the lookup continued without it.
    Overdue,
    /// It did not answer, or its answer was invalid.
    Failed,
}
