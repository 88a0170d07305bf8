//! Which items occur most often (SHARD-14).
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::indexing_slicing))]

use std::collections::BTreeMap;

use cs_identity::wire::{put_bytes, put_varint, take_bytes, take_count, take_varint};

use crate::wire::{DecodeError, whole};

/// Number of items that a sketch keeps.
pub const TOP_ITEMS: usize = 64;
/// Maximum length of an item in bytes. Longer items are cut to this length.
pub const MAX_ITEM_BYTES: usize = 48;

/// The items that occur most often, with lower bounds of their counts. This is Misra-Gries with 64
/// counters. Merging follows "Mergeable summaries" (Agarwal and others, PODS 2012), so the error
/// does not grow.
///
/// A count is never too high, and too low by at most [`error`](Self::error), which is at most 1/65
/// of the total. Every item that occurs more often than that is in the list. The order of merging
/// matters only within that error.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Top {
    /// The counts of the items, never 0. Their sum is at most the total.
    counts: BTreeMap<Vec<u8>, u64>,
    total: u64,
}

impl Top {
    /// Counts an item `times` times. If the total would overflow, it counts fewer.
    pub fn insert(&mut self, item: &[u8], times: u64) {
        let times = times.min(u64::MAX - self.total);
        self.total += times;
        let item = item.get(..MAX_ITEM_BYTES).unwrap_or(item);
        if times > 0 {
            *self.counts.entry(item.to_vec()).or_default() += times;
            self.shrink();
        }
    }

    /// Adds the counts of another sketch. Does nothing if the sum of both totals overflows.
    pub fn merge(&mut self, other: &Self) {
        let Some(total) = self.total.checked_add(other.total) else { return };
        self.total = total;
        for (item, count) in &other.counts {
            *self.counts.entry(item.clone()).or_default() += count;
        }
        self.shrink();
    }

    /// Subtracts the count of the 65th item from all counts, so that at most 64 items remain.
    fn shrink(&mut self) {
        if self.counts.len() <= TOP_ITEMS {
            return;
        }
        let mut counts: Vec<u64> = self.counts.values().copied().collect();
        counts.sort_unstable_by(|a, b| b.cmp(a));
        let excess = counts.get(TOP_ITEMS).copied().unwrap_or(0);
        self.counts.retain(|_, count| {
            *count = count.saturating_sub(excess);
            *count > 0
        });
    }

    /// The items with lower bounds of their counts, the most frequent first.
    #[must_use]
    pub fn items(&self) -> Vec<(&[u8], u64)> {
        let mut items: Vec<_> = self.counts.iter().map(|(item, count)| (item.as_slice(), *count)).collect();
        items.sort_by_key(|(_, count)| core::cmp::Reverse(*count));
        items
    }

    /// The exact number of counted items.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.total
    }

    /// The largest amount by which a count is too low.
    #[must_use]
    pub fn error(&self) -> u64 {
        (self.total - self.counts.values().sum::<u64>()) / (TOP_ITEMS as u64 + 1)
    }

    /// Appends the encoding: the total, then the items with their counts, ascending.
    pub fn encode(&self, out: &mut Vec<u8>) {
        put_varint(out, self.total);
        put_varint(out, self.counts.len() as u64);
        for (item, count) in &self.counts {
            put_bytes(out, item);
            put_varint(out, *count);
        }
    }

    /// Decodes all of `bytes` as a sketch.
    ///
    /// # Errors
    /// The same as for [`decode`](Self::decode), and [`DecodeError::Trailing`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        whole(bytes, Self::decode)
    }

    /// Reads a sketch from the start of `bytes`, and removes it from there.
    ///
    /// # Errors
    /// [`DecodeError`] if the items are not ascending, if a count is 0, or if the counts exceed the
    /// total.
    pub fn decode(bytes: &mut &[u8]) -> Result<Self, DecodeError> {
        let total = take_varint(bytes)?;
        let mut counts: BTreeMap<Vec<u8>, u64> = BTreeMap::new();
        let mut left = total;
        for _ in 0..take_count(bytes, TOP_ITEMS, 2)? {
            let item = take_bytes(bytes, MAX_ITEM_BYTES)?;
            let count = take_varint(bytes)?;
            if counts.last_key_value().is_some_and(|(last, _)| last.as_slice() >= item) {
                return Err(DecodeError::NotCanonical);
            }
            left = left.checked_sub(count).filter(|_| count > 0).ok_or(DecodeError::Range)?;
            counts.insert(item.to_vec(), count);
        }
        Ok(Self { counts, total })
    }
}
