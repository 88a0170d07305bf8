//! Consecutive entries of a run as bytes.
//!
//! An entry is three varints, the rest of its key, and its value. The varints are the bytes that
//! its key shares with the key before, the length of the rest, and the length of the value plus 1.
//! The last is 0 for a removed key.
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::indexing_slicing))]

use core::ops::Range;
use cs_identity::wire::{put_varint, take_varint};

/// Appends an entry. `before` is the key of the previous one, and empty for the first.
pub(crate) fn put_entry(block: &mut Vec<u8>, before: &[u8], key: &[u8], value: Option<&[u8]>) {
    let (shared, rest) = key.split_at(before.iter().zip(key).take_while(|(a, b)| a == b).count());
    for number in [shared.len(), rest.len(), value.map_or(0, |value| value.len() + 1)] {
        put_varint(block, number as u64);
    }
    block.extend_from_slice(rest);
    block.extend_from_slice(value.unwrap_or_default());
}

/// A position in a block. The default is before the first entry.
#[derive(Debug, Default)]
pub(crate) struct Reader {
    key: Vec<u8>,
    value: Option<Range<usize>>,
    end: usize,
}

impl Reader {
    pub(crate) fn is_at_last(&self, block: &[u8]) -> bool {
        self.end == block.len()
    }

    /// Moves to the next entry. Returns `None` if the bytes are not an entry.
    pub(crate) fn advance(&mut self, block: &[u8]) -> Option<()> {
        let mut input = block.get(self.end..)?;
        let mut number = || usize::try_from(take_varint(&mut input).ok()?).ok();
        let (shared, rest, length) = (number()?, number()?, number()?.checked_sub(1));
        let (rest, input) = input.split_at_checked(rest).filter(|_| shared <= self.key.len())?;
        let start = block.len() - input.len();
        self.end = start + input.get(..length.unwrap_or(0))?.len();
        self.value = length.map(|_| start..self.end);
        self.key.truncate(shared);
        self.key.extend_from_slice(rest);
        Some(())
    }

    pub(crate) fn key(&self) -> &[u8] {
        &self.key
    }

    /// Returns `None` for a removed key.
    pub(crate) fn value<'a>(&self, block: &'a [u8]) -> Option<&'a [u8]> {
        block.get(self.value.clone()?)
    }
}
