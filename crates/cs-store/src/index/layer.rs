//! The entries of the index that are in memory.

use core::cmp::Ordering;
use std::collections::BTreeSet;

use super::run::head;

/// Entries in the order of their keys.
pub(crate) type Layer = BTreeSet<Entry>;

/// A key with its value, or with a mark that hides the key in lower layers.
///
/// Entries are compared by their keys alone.
#[derive(Debug)]
pub(crate) struct Entry {
    /// The first bytes of the key, as a number of the same order. Most comparisons then follow no pointer.
    head: u64,
    /// The length of the key in two bytes, a byte that is 1 if there is a value, the key, and the value.
    bytes: Box<[u8]>,
}

const HEADER: usize = 3;

/// Approximate memory of an entry in the tree and in the allocator, in addition to its bytes.
const OVERHEAD: usize = 52;

impl Entry {
    /// Creates an entry. A `value` of `None` marks a removed key.
    pub(crate) fn new(key: &[u8], value: Option<&[u8]>) -> Self {
        let [low, high] = u16::try_from(key.len()).expect("the longest key has about 4 kB").to_le_bytes();
        let bytes = [&[low, high, value.is_some().into()], key, value.unwrap_or_default()].concat().into();
        Self { head: (head(key) >> 64) as u64, bytes }
    }

    pub(crate) fn key(&self) -> &[u8] {
        self.parts().0
    }

    pub(crate) fn value(&self) -> Option<&[u8]> {
        self.parts().1
    }

    /// Returns about how many bytes of memory the entry takes.
    pub(crate) fn weight(&self) -> usize {
        self.bytes.len() + OVERHEAD
    }

    fn parts(&self) -> (&[u8], Option<&[u8]>) {
        let ([low, high, has_value], rest) =
            self.bytes.split_first_chunk::<HEADER>().expect("`new` wrote it");
        let (key, value) = rest.split_at(u16::from_le_bytes([*low, *high]).into());
        (key, (*has_value == 1).then_some(value))
    }
}

impl Ord for Entry {
    fn cmp(&self, other: &Self) -> Ordering {
        self.head.cmp(&other.head).then_with(|| self.key().cmp(other.key()))
    }
}

impl PartialOrd for Entry {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Entry {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl Eq for Entry {}
