//! Simulated networks of this crate's state machines, with a clock, distances, loss and churn. The
//! integration tests run small ones. The benchmark runs them with ten thousand nodes.
#![allow(dead_code, reason = "tests and benchmarks use different parts")]

pub(crate) mod roles;
pub(crate) mod routing;
pub(crate) mod tree;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use cs_identity::{NodeId, SecretKey};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

/// Events by time. Events of the same time keep the order in which they were added. Only the events
/// of the next few milliseconds are sorted, so a large number of later events costs little.
#[derive(Debug)]
pub(crate) struct Agenda<T> {
    /// Time in nanoseconds, order of adding, and event. The next event is last.
    soon: Vec<(u64, u64, T)>,
    /// `soon` has the events up to this span. A *span* is a numbered slice of time (`SPAN_BITS`).
    span: u64,
    /// Later events by span, in the order of adding.
    later: BTreeMap<u64, Vec<(u64, u64, T)>>,
    last: u64,
}

/// A span is 2^23 ns, 8 ms.
const SPAN_BITS: u32 = 23;

impl<T> Default for Agenda<T> {
    fn default() -> Self {
        Self { soon: Vec::new(), span: 0, later: BTreeMap::new(), last: 0 }
    }
}

impl<T> Agenda<T> {
    pub(crate) fn push(&mut self, at: Duration, what: T) {
        self.last += 1;
        let at = at.as_nanos() as u64;
        if at >> SPAN_BITS > self.span {
            self.later.entry(at >> SPAN_BITS).or_default().push((at, self.last, what));
        } else {
            let place = self.soon.partition_point(|(other, ..)| *other > at);
            self.soon.insert(place, (at, self.last, what));
        }
    }

    /// Removes the next event, if it is not after `end`.
    pub(crate) fn pop(&mut self, end: Duration) -> Option<(Duration, T)> {
        if self.soon.is_empty() {
            (self.span, self.soon) = self.later.pop_first()?;
            self.soon.sort_unstable_by_key(|(at, number, _)| Reverse((*at, *number)));
        }
        let (at, _, what) = self.soon.pop_if(|(at, ..)| u128::from(*at) <= end.as_nanos())?;
        Some((Duration::from_nanos(at), what))
    }
}

/// Finds the number of a node ID by its first bytes. They are uniform and enough to distinguish
/// tens of thousands of IDs.
#[derive(Debug)]
pub(crate) struct Numbers {
    /// The first bytes of each ID with its number, ascending.
    heads: Vec<(u64, u32)>,
    /// For each value of the highest bits, the index of the first entry.
    starts: Vec<u32>,
}

const START_BITS: u32 = 14;

impl Numbers {
    pub(crate) fn new(ids: &[NodeId]) -> Self {
        let mut heads: Vec<(u64, u32)> =
            ids.iter().enumerate().map(|(number, id)| (head(id), number as u32)).collect();
        heads.sort_unstable();
        assert!(heads.is_sorted_by(|one, next| one.0 < next.0), "two IDs begin with the same bytes");
        let first = |bits: u64| heads.partition_point(|(head, _)| head >> (64 - START_BITS) < bits) as u32;
        let starts = (0..1 << START_BITS).map(first).collect();
        Self { heads, starts }
    }

    pub(crate) fn of(&self, id: &NodeId) -> u32 {
        let start = self.starts[(head(id) >> (64 - START_BITS)) as usize] as usize;
        let found = self.heads[start..].iter().find(|(other, _)| *other == head(id));
        found.expect("a node of this network").1
    }
}

fn head(id: &NodeId) -> u64 {
    id.as_bytes().iter().take(8).fold(0, |head, byte| head << 8 | u64::from(*byte))
}

/// The node ID with this number.
pub(crate) fn id(number: usize) -> NodeId {
    let mut seed = [9; 32];
    seed[..8].copy_from_slice(&(number as u64).to_le_bytes());
    SecretKey::from_bytes(seed).node_id()
}

pub(crate) fn seed(number: u64) -> [u8; 32] {
    let mut seed = [0; 32];
    seed[..8].copy_from_slice(&number.to_le_bytes());
    seed
}

/// A random number with an exponential distribution of this mean.
pub(crate) fn exponential(rng: &mut ChaCha8Rng, mean: f64) -> f64 {
    -mean * (1.0 - rng.random_range(0.0..1.0f64)).ln()
}

/// A random number with about a normal distribution: the sum of twelve uniform ones.
pub(crate) fn normal(rng: &mut ChaCha8Rng) -> f64 {
    (0..12).map(|_| rng.random_range(0.0..1.0f64)).sum::<f64>() - 6.0
}

/// A percentile of sorted values.
pub(crate) fn percentile(sorted: &[f64], q: f64) -> f64 {
    if sorted.is_empty() { 0.0 } else { sorted[((sorted.len() - 1) as f64 * q) as usize] }
}
