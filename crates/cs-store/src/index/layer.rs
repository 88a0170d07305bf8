//! The entries of the index that are in memory.

use core::borrow::Borrow;
use core::cmp::Ordering;
use std::collections::BTreeSet;

/// Entries in the order of their keys.
pub(crate) type Layer = BTreeSet<Entry>;

/// A key with its value, or with a mark that hides the key in lower layers.
///
/// It is one allocation: the length of the key in two bytes, a byte that is 1 if there is a value,
/// the key, and the value. Entries are compared by their keys alone.
#[derive(Debug)]
pub(crate) struct Entry(Box<[u8]>);

const HEADER: usize = 3;

/// Approximate memory of an entry in the tree and in the allocator, in addition to its bytes.
const OVERHEAD: usize = 40;

impl Entry {
    /// Creates an entry. A `value` of `None` marks a removed key.
    pub(crate) fn new(key: &[u8], value: Option<&[u8]>) -> Self {
        let [low, high] = u16::try_from(key.len()).expect("the longest key has about 4 kB").to_le_bytes();
        Self([&[low, high, value.is_some().into()], key, value.unwrap_or_default()].concat().into())
    }

    pub(crate) fn key(&self) -> &[u8] {
        self.parts().0
    }

    pub(crate) fn value(&self) -> Option<&[u8]> {
        self.parts().1
    }

    /// Returns about how many bytes of memory the entry takes.
    pub(crate) fn weight(&self) -> usize {
        self.0.len() + OVERHEAD
    }

    fn parts(&self) -> (&[u8], Option<&[u8]>) {
        let ([low, high, has_value], rest) = self.0.split_first_chunk::<HEADER>().expect("`new` wrote it");
        let (key, value) = rest.split_at(u16::from_le_bytes([*low, *high]).into());
        (key, (*has_value == 1).then_some(value))
    }
}

impl Borrow<[u8]> for Entry {
    fn borrow(&self) -> &[u8] {
        self.key()
    }
}

impl Ord for Entry {
    fn cmp(&self, other: &Self) -> Ordering {
        self.key().cmp(other.key())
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
