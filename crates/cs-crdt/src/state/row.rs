//! The positions among the children of one node of a tree.

use crate::state::sequence::Items;

/// A run of at most 32 positions: for each, whether it shows a node now.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Row {
    len: u32,
    /// Has a bit for each position that shows a node.
    shown: u32,
}

impl Row {
    /// Makes a run of one position.
    pub(crate) fn one(is_shown: bool) -> Self {
        Self { len: 1, shown: is_shown.into() }
    }

    pub(crate) fn is_shown(self, at: u32) -> bool {
        self.shown >> at & 1 == 1
    }

    pub(crate) fn show(&mut self, at: u32, is_shown: bool) {
        self.shown = self.shown & !(1 << at) | u32::from(is_shown) << at;
    }

    /// Returns the offsets of the positions that show a node.
    pub(crate) fn shown(self) -> impl Iterator<Item = u32> {
        (0..self.len).filter(move |at| self.is_shown(*at))
    }
}

impl Items for Row {
    fn len(&self) -> u32 {
        self.len
    }

    fn visible(&self) -> u32 {
        self.shown.count_ones()
    }

    fn split_off(&mut self, at: u32) -> Self {
        let rest = Self { len: self.len - at, shown: self.shown.unbounded_shr(at) };
        *self = Self { len: at, shown: self.shown ^ rest.shown.unbounded_shl(at) };
        rest
    }

    fn append(&mut self, next: &mut Self) -> bool {
        let has_room = self.len + next.len <= u32::BITS;
        if has_room {
            let shown = self.shown | next.shown.unbounded_shl(self.len);
            *self = Self { len: self.len + next.len, shown };
            *next = Self { len: 0, shown: 0 };
        }
        has_room
    }

    fn offset_of_visible(&self, within: u32) -> u32 {
        self.shown().nth(within as usize).unwrap_or(within)
    }

    fn visible_before(&self, offset: u32) -> u32 {
        (self.shown & !u32::MAX.unbounded_shl(offset)).count_ones()
    }
}
