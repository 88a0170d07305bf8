//! Summaries of many nodes in little space: sums, distinct counts, distributions and frequencies
//! (SHARD-9 to SHARD-15).
//!
//! Sums are exact. The other values are *sketches*: estimates of a bounded size that can be merged.
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::indexing_slicing))]

mod count_min;
mod hyperloglog;
mod limits;
mod quantiles;
mod top;

use std::collections::BTreeMap;

use cs_identity::wire::{put_varint, take_count, take_u8, take_varint};

use crate::wire::{DecodeError, whole};

pub use count_min::CountMin;
pub use hyperloglog::HyperLogLog;
pub use limits::{Excess, Limits};
pub use quantiles::Quantiles;
pub use top::{MAX_ITEM_BYTES, TOP_ITEMS, Top};

const VERSION: u8 = 1;
const ITEM: &str = "CosmicSyncCore 2026 cs-shard item";
/// Maximum number of sums in a summary. Each takes at most 12 bytes.
pub const MAX_SUMS: usize = 64;
/// Maximum number of sketches of each kind. A summary with all of them has at most 196 KiB, and a
/// usual one has 10 KiB.
pub const MAX_SKETCHES: usize = 4;

/// The number of a metric, chosen by the application. All nodes must use the same numbers.
pub type Metric = u16;

/// The combined metrics of a number of nodes. Its size has a fixed limit, for any number of nodes.
///
/// Summaries of different nodes can be merged in any order. Sums are exact, and the type of each
/// other value documents its error.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Summary {
    /// The number of nodes that it covers.
    pub nodes: u64,
    /// Exact sums.
    pub sums: BTreeMap<Metric, u64>,
    /// Numbers of different items.
    pub distinct: BTreeMap<Metric, HyperLogLog>,
    /// Distributions of values.
    pub quantiles: BTreeMap<Metric, Quantiles>,
    /// How often each item occurs.
    pub counts: BTreeMap<Metric, CountMin>,
    /// The items that occur most often.
    pub top: BTreeMap<Metric, Top>,
}

impl Summary {
    /// An empty summary of one node.
    #[must_use]
    pub fn of_one() -> Self {
        Self { nodes: 1, ..Self::default() }
    }

    /// Adds a summary of other nodes. Sums stop at the largest u64. If there are too many metrics,
    /// those with the highest numbers are dropped.
    pub fn merge(&mut self, other: &Self) {
        self.nodes = self.nodes.saturating_add(other.nodes);
        merge_all(&mut self.sums, &other.sums, MAX_SUMS, |own, other| *own = own.saturating_add(*other));
        merge_all(&mut self.distinct, &other.distinct, MAX_SKETCHES, HyperLogLog::merge);
        merge_all(&mut self.quantiles, &other.quantiles, MAX_SKETCHES, Quantiles::merge);
        merge_all(&mut self.counts, &other.counts, MAX_SKETCHES, CountMin::merge);
        merge_all(&mut self.top, &other.top, MAX_SKETCHES, Top::merge);
    }

    /// Appends the encoding (SHARD-10).
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.push(VERSION);
        put_varint(out, self.nodes);
        put_all(out, &self.sums, |value, out| put_varint(out, *value));
        put_all(out, &self.distinct, HyperLogLog::encode);
        put_all(out, &self.quantiles, Quantiles::encode);
        put_all(out, &self.counts, CountMin::encode);
        put_all(out, &self.top, Top::encode);
    }

    /// Decodes all of `bytes` as a summary.
    ///
    /// # Errors
    /// The same as for [`decode`](Self::decode), and [`DecodeError::Trailing`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        whole(bytes, Self::decode)
    }

    /// Reads a summary from the start of `bytes`, and removes it from there. It checks only the
    /// format. [`Limits::check`] checks the values.
    ///
    /// # Errors
    /// [`DecodeError`] names what is wrong.
    pub fn decode(bytes: &mut &[u8]) -> Result<Self, DecodeError> {
        if take_u8(bytes)? != VERSION {
            return Err(DecodeError::Version);
        }
        Ok(Self {
            nodes: take_varint(bytes)?,
            sums: take_all(bytes, MAX_SUMS, |bytes| Ok(take_varint(bytes)?))?,
            distinct: take_all(bytes, MAX_SKETCHES, HyperLogLog::decode)?,
            quantiles: take_all(bytes, MAX_SKETCHES, Quantiles::decode)?,
            counts: take_all(bytes, MAX_SKETCHES, CountMin::decode)?,
            top: take_all(bytes, MAX_SKETCHES, Top::decode)?,
        })
    }
}

/// The hash of an item in every sketch (SHARD-9). It is uniform, the same on every machine, and has
/// no key.
pub(crate) fn hash_item(item: &[u8]) -> [u8; 32] {
    blake3::derive_key(ITEM, item)
}

fn merge_all<T: Clone>(
    own: &mut BTreeMap<Metric, T>,
    other: &BTreeMap<Metric, T>,
    max: usize,
    merge: impl Fn(&mut T, &T),
) {
    for (metric, value) in other {
        match own.get_mut(metric) {
            Some(there) => merge(there, value),
            None => drop(own.insert(*metric, value.clone())),
        }
    }
    while own.len() > max {
        own.pop_last();
    }
}

/// Appends the values by metric, ascending.
pub(crate) fn put_all<T>(out: &mut Vec<u8>, all: &BTreeMap<Metric, T>, put: impl Fn(&T, &mut Vec<u8>)) {
    put_varint(out, all.len() as u64);
    for (metric, value) in all {
        out.extend_from_slice(&metric.to_be_bytes());
        put(value, out);
    }
}

pub(crate) fn take_all<T>(
    bytes: &mut &[u8],
    max: usize,
    take: impl Fn(&mut &[u8]) -> Result<T, DecodeError>,
) -> Result<BTreeMap<Metric, T>, DecodeError> {
    let mut all = BTreeMap::new();
    for _ in 0..take_count(bytes, max, 3)? {
        let metric = Metric::from_be_bytes(cs_identity::wire::take_array(bytes)?);
        if all.last_key_value().is_some_and(|(last, _)| *last >= metric) {
            return Err(DecodeError::NotCanonical);
        }
        all.insert(metric, take(bytes)?);
    }
    Ok(all)
}
