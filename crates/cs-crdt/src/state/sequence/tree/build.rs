//! Builds the tree from the leaves up, when all spans are known.

use alloc::vec::Vec;

use super::{KIDS_MAX, Kid, Leaf, NOBODY, SPANS_MAX, Tree};
use crate::state::sequence::{Items, Span};

/// How many spans a new leaf gets, and how many children a new node. The rest is room for later
/// edits.
pub(crate) const SPANS_FILL: usize = SPANS_MAX * 3 / 4;
const KIDS_FILL: usize = KIDS_MAX * 3 / 4;

impl<C: Items> Tree<C> {
    /// Makes a tree of `count` spans, which are in document order. The span n is in the leaf n /
    /// [`SPANS_FILL`].
    pub(crate) fn of(count: usize, mut spans: impl Iterator<Item = Span<C>>) -> Self {
        let mut tree = Self::default();
        if (1..=SPANS_FILL).contains(&count) {
            let mut own = Vec::with_capacity(count);
            own.extend(spans);
            tree.visible = own.iter().map(|span: &Span<C>| span.items.visible() as usize).sum();
            tree.leaves = Vec::from([Leaf::new(NOBODY, own)]);
            return tree;
        }
        let (room, count) = (count.min(SPANS_FILL), count.div_ceil(SPANS_FILL));
        tree.leaves.reserve_exact(count);
        let mut kids: Vec<Kid> = Vec::with_capacity(count);
        for id in 0..count as u32 {
            let mut own = Vec::with_capacity(room);
            own.extend(spans.by_ref().take(SPANS_FILL));
            let next = if id as usize + 1 < count { id + 1 } else { NOBODY };
            kids.push(Kid {
                id,
                visible: own.iter().map(|span: &Span<C>| span.items.visible() as usize).sum(),
            });
            tree.leaves.push(Leaf::new(next, own));
        }
        tree.visible = kids.iter().map(|kid| kid.visible).sum();
        let mut is_low = true;
        while kids.len() > 1 {
            kids = tree.join_kids(kids, is_low);
            is_low = false;
        }
        tree
    }

    /// Adds a level of nodes above `kids`, and returns the new nodes.
    fn join_kids(&mut self, kids: Vec<Kid>, is_low: bool) -> Vec<Kid> {
        let mut above = Vec::with_capacity(kids.len().div_ceil(KIDS_FILL));
        for kids in kids.chunks(KIDS_FILL) {
            let id = self.add_node(NOBODY, is_low, kids.to_vec());
            above.push(Kid { id, visible: kids.iter().map(|kid| kid.visible).sum() });
            self.root = id;
        }
        above
    }
}
