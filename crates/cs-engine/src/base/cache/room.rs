//! Keeps track of the unused parts of a file.

use std::collections::{BTreeMap, BTreeSet};

/// Lengths are rounded up to this, so that a blob that has grown a little often fits into a gap.
const UNIT: u64 = 32;

/// The gaps of a file. No two of them touch, and the last one has no real end.
pub(super) struct Room {
    /// The end of each gap, by its start.
    gaps: BTreeMap<u64, u64>,
    /// The length and start of each gap.
    by_length: BTreeSet<(u64, u64)>,
}

impl Default for Room {
    fn default() -> Self {
        Self { gaps: [(0, u64::MAX)].into(), by_length: [(u64::MAX, 0)].into() }
    }
}

impl Room {
    /// Takes room from the smallest gap that has enough. Returns its offset.
    pub(super) fn take(&mut self, length: u32) -> Option<u64> {
        let (_, offset) = *self.by_length.range((rounded(length), 0)..).next()?;
        self.take_at(offset, length).map(|()| offset)
    }

    /// Takes room at an offset. Returns `None` if it is in use.
    pub(super) fn take_at(&mut self, offset: u64, length: u32) -> Option<()> {
        let after = offset.checked_add(rounded(length))?;
        let (&start, &end) = self.gaps.range(..=offset).next_back().filter(|(_, end)| **end >= after)?;
        self.remove(start);
        self.add(start, offset);
        self.add(after, end);
        Some(())
    }

    pub(super) fn free(&mut self, offset: u64, length: u32) {
        let after = offset + rounded(length);
        let before = self.gaps.range(..offset).next_back().filter(|(_, end)| **end == offset);
        let start = before.map_or(offset, |(start, _)| *start);
        self.remove(start);
        let end = self.remove(after).unwrap_or(after);
        self.add(start, end);
    }

    /// Returns the offset from which nothing is used.
    pub(super) fn end(&self) -> u64 {
        self.gaps.last_key_value().map_or(u64::MAX, |(start, _)| *start)
    }

    fn add(&mut self, start: u64, end: u64) {
        if start < end {
            self.gaps.insert(start, end);
            self.by_length.insert((end - start, start));
        }
    }

    /// Removes the gap with this start, and returns its end.
    fn remove(&mut self, start: u64) -> Option<u64> {
        self.gaps.remove(&start).inspect(|end| _ = self.by_length.remove(&(end - start, start)))
    }
}

fn rounded(length: u32) -> u64 {
    u64::from(length.max(1)).next_multiple_of(UNIT)
}
