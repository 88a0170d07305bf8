//! The runs of a sequence in document order: a B-tree in two arrays, whose nodes count the visible
//! items below them.

mod build;
mod climb;
mod cursor;
mod grow;

use alloc::{boxed::Box, vec::Vec};
use core::cmp::Ordering;

use super::{Items, Span};
use crate::actor::Dot;
pub(crate) use build::SPANS_FILL;
pub(crate) use climb::Climb;
pub(crate) use cursor::End;
use cursor::{Cursor, UNKNOWN};

/// Maximum number of spans of a leaf. A leaf has a linear search.
const SPANS_MAX: usize = if cfg!(test) { 4 } else { 32 };
/// For how many more spans a leaf allocates at once. Few, since most leaves rarely change.
const SPANS_ROOM: usize = 4;
/// Maximum number of children of an inner node.
const KIDS_MAX: usize = if cfg!(test) { 4 } else { 16 };
/// Stands for a node that does not exist.
const NOBODY: u32 = u32::MAX;

/// The extremes, in document order, of the neighbours of all spans below a node. They are computed
/// only when a search needs them, and dropped when a span is added below. So typing takes no extra
/// time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reach {
    /// The leftmost of the left neighbours; `None` is the start.
    pub(crate) least: Option<Dot>,
    /// The rightmost of the right neighbours; `None` is the end.
    pub(crate) most: Option<Dot>,
}

#[derive(Clone, Debug)]
pub(crate) struct Leaf<C> {
    parent: u32,
    /// Its index among the children of its parent.
    place: u32,
    next: u32,
    pub(crate) spans: Vec<Span<C>>,
    reach: Option<Box<Reach>>,
}

impl<C> Leaf<C> {
    fn new(next: u32, spans: Vec<Span<C>>) -> Self {
        Self { parent: NOBODY, place: 0, next, spans, reach: None }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Kid {
    id: u32,
    visible: usize,
}

#[derive(Clone, Debug)]
struct Node {
    parent: u32,
    place: u32,
    /// Whether the children are leaves.
    is_low: bool,
    kids: Vec<Kid>,
    reach: Option<Box<Reach>>,
}

#[derive(Clone, Debug)]
pub(crate) struct Tree<C> {
    leaves: Vec<Leaf<C>>,
    nodes: Vec<Node>,
    /// The number of the root node. There is no root while a single leaf holds everything.
    root: u32,
    visible: usize,
    cursor: Cursor,
    /// The visible items in the cursor's leaf that the nodes above do not count yet, modulo 2^64.
    /// They are added when the next edit is in another leaf.
    owed: usize,
    /// Leaves that were split off since the index of dots was updated. The index still has their
    /// spans in other leaves.
    pub(crate) moved: Vec<u32>,
}

/// An item's position: its leaf, the span in the leaf, and the item in the span.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) leaf: u32,
    pub(crate) span: usize,
    pub(crate) offset: u32,
}

/// A leaf or an inner node.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Branch {
    Leaf(u32),
    Node(u32),
}

impl<C> Default for Tree<C> {
    fn default() -> Self {
        let cursor = Cursor { leaf: 0, span: 0, before: UNKNOWN };
        let (leaves, nodes, moved) = (Vec::new(), Vec::new(), Vec::new());
        Self { leaves, nodes, root: NOBODY, visible: 0, cursor, owed: 0, moved }
    }
}

impl<C: Items> Tree<C> {
    pub(crate) fn visible(&self) -> usize {
        self.visible
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.leaves.iter().all(|leaf| leaf.spans.is_empty())
    }

    pub(crate) fn leaf(&self, leaf: u32) -> Option<&Leaf<C>> {
        self.leaves.get(leaf as usize)
    }

    pub(crate) fn span(&self, place: Place) -> Option<&Span<C>> {
        self.leaf(place.leaf)?.spans.get(place.span)
    }

    pub(crate) fn dot(&self, place: Place) -> Option<Dot> {
        Some(self.span(place)?.id().plus(place.offset.into()))
    }

    /// All spans in document order. The first leaf never moves.
    pub(crate) fn spans(&self) -> impl Iterator<Item = &Span<C>> {
        let leaves = core::iter::successors(self.leaf(0), |leaf| self.leaf(leaf.next));
        leaves.flat_map(|leaf| leaf.spans.iter())
    }

    /// Returns all spans in document order, and drops the tree.
    pub(crate) fn into_spans(mut self) -> impl Iterator<Item = Span<C>> {
        let mut at = 0;
        core::iter::from_fn(move || {
            let leaf = self.leaves.get_mut(at as usize)?;
            at = leaf.next;
            Some(core::mem::take(&mut leaf.spans))
        })
        .flatten()
    }

    pub(crate) fn last(&self) -> Option<Place> {
        let leaf = self.last_leaf();
        let span = self.leaf(leaf)?.spans.len().checked_sub(1)?;
        let place = Place { leaf, span, offset: 0 };
        Some(Place { offset: self.span(place)?.items.len().checked_sub(1)?, ..place })
    }

    pub(crate) fn first(&self) -> Option<Place> {
        self.settle(Place { leaf: 0, span: 0, offset: 0 })
    }

    /// The first item at or after `place`.
    pub(crate) fn settle(&self, mut place: Place) -> Option<Place> {
        loop {
            let leaf = self.leaf(place.leaf)?;
            match leaf.spans.get(place.span) {
                Some(span) if place.offset < span.items.len() => return Some(place),
                Some(_) => place = Place { span: place.span + 1, offset: 0, ..place },
                None => place = Place { leaf: leaf.next, span: 0, offset: 0 },
            }
        }
    }

    /// The first item of the next span.
    pub(crate) fn after_span(&self, place: Place) -> Option<Place> {
        self.settle(Place { span: place.span + 1, offset: 0, ..place })
    }

    pub(crate) fn climb(&self, leaf: u32, forwards: bool) -> Climb {
        let at = self.leaf(leaf).map_or(NOBODY, |leaf| leaf.parent);
        Climb::new(leaf, at, forwards)
    }

    /// The `Reach` of a leaf or node, if it is known.
    pub(crate) fn reach(&self, branch: Branch) -> Option<Reach> {
        match branch {
            Branch::Leaf(leaf) => self.leaf(leaf)?.reach.as_deref().copied(),
            Branch::Node(node) => self.nodes.get(node as usize)?.reach.as_deref().copied(),
        }
    }

    pub(crate) fn set_reach(&mut self, branch: Branch, reach: Option<Reach>) {
        let own = match branch {
            Branch::Leaf(leaf) => self.leaves.get_mut(leaf as usize).map(|leaf| &mut leaf.reach),
            Branch::Node(node) => self.nodes.get_mut(node as usize).map(|node| &mut node.reach),
        };
        if let Some(own) = own {
            *own = reach.map(Box::new);
        }
    }

    /// The children of a node. A leaf has none.
    pub(crate) fn kids(&self, branch: Branch) -> Vec<Branch> {
        let Branch::Node(node) = branch else { return Vec::new() };
        let Some(node) = self.nodes.get(node as usize) else { return Vec::new() };
        let kid = |kid: &Kid| if node.is_low { Branch::Leaf(kid.id) } else { Branch::Node(kid.id) };
        node.kids.iter().map(kid).collect()
    }

    /// Compares the order of two items. Walks up to their lowest common node.
    pub(crate) fn compare(&self, a: Place, b: Place) -> Ordering {
        if a.leaf == b.leaf {
            return (a.span, a.offset).cmp(&(b.span, b.offset));
        }
        let (mut a, mut b) = (a.leaf, b.leaf);
        let parent = |leaf: u32| self.leaf(leaf).map_or(NOBODY, |leaf| leaf.parent);
        let (mut above_a, mut above_b) = (parent(a), parent(b));
        while above_a != above_b {
            (a, b) = (above_a, above_b);
            (above_a, above_b) = (self.parent(a), self.parent(b));
        }
        self.kid_index(above_a, a).cmp(&self.kid_index(above_a, b))
    }

    fn parent(&self, node: u32) -> u32 {
        self.nodes.get(node as usize).map_or(NOBODY, |node| node.parent)
    }

    fn kid_index(&self, node: u32, kid: u32) -> usize {
        let node = self.nodes.get(node as usize);
        node.and_then(|node| node.kids.iter().position(|own| own.id == kid)).unwrap_or(0)
    }

    /// The place of the visible item `index`.
    pub(crate) fn place_of_visible(&self, index: usize) -> Option<Place> {
        if index >= self.visible {
            return None;
        }
        let Cursor { leaf, span, before } = self.cursor;
        if before != UNKNOWN
            && let Some(within) = index.checked_sub(before)
            && let Some(run) = self.leaf(leaf)?.spans.get(span)
            && within < run.items.visible() as usize
        {
            return Some(Place { leaf, span, offset: run.items.offset_of_visible(within as u32) });
        }
        let mut left = index;
        if self.owed != 0 {
            let own = self.leaf(leaf)?.spans.iter().map(|span| span.items.visible() as usize);
            let within = index.checked_sub(self.visible_before(Place { leaf, span: 0, offset: 0 }));
            match within {
                Some(within) if within < own.sum() => return self.place_in(leaf, within),
                Some(_) => left = left.wrapping_sub(self.owed),
                None => {}
            }
        }
        let mut at = self.root;
        let leaf = loop {
            let Some(node) = self.nodes.get(at as usize) else { break 0 };
            let kid = node.kids.iter().find(|kid| {
                let is_here = left < kid.visible;
                left -= if is_here { 0 } else { kid.visible };
                is_here
            })?;
            if node.is_low {
                break kid.id;
            }
            at = kid.id;
        };
        self.place_in(leaf, left)
    }

    /// The place of the visible item `index` of a leaf.
    fn place_in(&self, leaf: u32, index: usize) -> Option<Place> {
        let mut left = index;
        for (span, run) in self.leaf(leaf)?.spans.iter().enumerate() {
            let visible = run.items.visible() as usize;
            if left < visible {
                return Some(Place { leaf, span, offset: run.items.offset_of_visible(left as u32) });
            }
            left -= visible;
        }
        None
    }

    /// How many visible items come before `place`.
    pub(crate) fn visible_before(&self, place: Place) -> usize {
        let Some(leaf) = self.leaf(place.leaf) else { return 0 };
        let before = leaf.spans.iter().take(place.span).map(|span| span.items.visible() as usize);
        let mut count: usize = before.sum();
        if let Some(span) = leaf.spans.get(place.span) {
            count += span.items.visible_before(place.offset) as usize;
        }
        let (mut own, mut at) = (leaf.place, leaf.parent);
        while let Some(node) = self.nodes.get(at as usize) {
            count += node.kids.iter().take(own as usize).map(|kid| kid.visible).sum::<usize>();
            (own, at) = (node.place, node.parent);
        }
        let edited = Place { leaf: self.cursor.leaf, span: 0, offset: 0 };
        let is_owed = self.owed != 0 && edited.leaf != place.leaf && self.compare(edited, place).is_lt();
        if is_owed { count.wrapping_add(self.owed) } else { count }
    }

    /// Counts `after - before` more visible items in a leaf.
    #[inline]
    fn recount(&mut self, leaf: u32, before: usize, after: usize) {
        let change = after.wrapping_sub(before);
        self.visible = self.visible.wrapping_add(change);
        if leaf == self.cursor.leaf {
            self.owed = self.owed.wrapping_add(change);
        } else {
            self.count_above(leaf, change);
        }
    }

    /// Adds `owed` to the nodes above the cursor's leaf. Must run before the cursor goes to another
    /// leaf, and before its leaf is split.
    fn pay(&mut self) {
        let owed = core::mem::take(&mut self.owed);
        if owed != 0 {
            self.count_above(self.cursor.leaf, owed);
        }
    }

    fn count_above(&mut self, leaf: u32, change: usize) {
        let Some(leaf) = self.leaf(leaf) else { return };
        let (mut own, mut at) = (leaf.place, leaf.parent);
        while let Some(node) = self.nodes.get_mut(at as usize) {
            if let Some(kid) = node.kids.get_mut(own as usize) {
                kid.visible = kid.visible.wrapping_add(change);
            }
            (own, at) = (node.place, node.parent);
        }
    }

    /// Drops the known reach of a leaf and of the nodes above it.
    fn forget_reach(&mut self, leaf: u32) {
        let Some(own) = self.leaves.get_mut(leaf as usize) else { return };
        own.reach = None;
        let mut at = own.parent;
        while let Some(node) = self.nodes.get_mut(at as usize) {
            if node.reach.take().is_none() {
                return;
            }
            at = node.parent;
        }
    }

    /// Lets `edit` change one span's items, and keeps the counts.
    pub(crate) fn edit<R>(&mut self, place: Place, edit: impl FnOnce(&mut C) -> R) -> Option<R> {
        self.stay_near(place);
        let span = self.leaves.get_mut(place.leaf as usize)?.spans.get_mut(place.span)?;
        let before = span.items.visible() as usize;
        let result = edit(&mut span.items);
        let after = span.items.visible() as usize;
        if before != after {
            self.recount(place.leaf, before, after);
        }
        Some(result)
    }

    /// Lets `edit` change every run. Takes time in proportion to the sequence.
    pub(crate) fn edit_all(&mut self, mut edit: impl FnMut(Dot, &mut C)) {
        self.cursor.before = UNKNOWN;
        for leaf in 0..self.leaves.len() {
            let Some(own) = self.leaves.get_mut(leaf) else { return };
            let (mut before, mut after) = (0, 0);
            for span in &mut own.spans {
                before += span.items.visible() as usize;
                edit(span.id(), &mut span.items);
                after += span.items.visible() as usize;
            }
            if before != after {
                self.recount(leaf as u32, before, after);
            }
        }
    }

    /// Moves `items` to the end of the span at `place`, if both fit into one run in memory.
    pub(crate) fn append(&mut self, place: Place, items: &mut C) -> bool {
        let visible = items.visible() as usize;
        let spans = self.leaves.get_mut(place.leaf as usize).map(|leaf| &mut leaf.spans);
        let span = spans.and_then(|spans| spans.get_mut(place.span));
        if !span.is_some_and(|span| span.items.append(items)) {
            return false;
        }
        self.stay_near(place);
        if visible > 0 {
            self.recount(place.leaf, 0, visible);
        }
        true
    }

    /// Inserts a span before the one at `place`, where `None` is the end. Ignores the offset of
    /// `place`. Returns the new span's place.
    pub(crate) fn insert(&mut self, place: Option<Place>, span: Span<C>) -> Place {
        let place = place.unwrap_or_else(|| self.end());
        self.stay_near(place);
        let visible = span.items.visible() as usize;
        if let Some(leaf) = self.leaves.get_mut(place.leaf as usize) {
            let at = place.span.min(leaf.spans.len());
            put(&mut leaf.spans, at, span);
        }
        if visible > 0 {
            self.recount(place.leaf, 0, visible);
        }
        self.forget_reach(place.leaf);
        self.relieve(Place { offset: 0, ..place })
    }

    /// Splits the leaf at `place` if it has too many spans. Returns the new place of the span.
    fn relieve(&mut self, place: Place) -> Place {
        let count = self.leaf(place.leaf).map_or(0, |leaf| leaf.spans.len());
        if count <= SPANS_MAX {
            return place;
        }
        self.pay();
        // If spans are appended at the end of the document, leaves stay full.
        let is_last = self.leaf(place.leaf).is_some_and(|leaf| leaf.next == NOBODY);
        let at = if is_last && place.span + 1 == count { count - 2 } else { count / 2 };
        let to = self.split_leaf(place.leaf, at);
        if self.cursor.span >= at {
            self.cursor = Cursor { leaf: to, span: self.cursor.span - at, ..self.cursor };
        }
        if place.span < at { place } else { Place { leaf: to, span: place.span - at, offset: 0 } }
    }

    fn end(&mut self) -> Place {
        if self.leaves.is_empty() {
            self.leaves = Vec::from([Leaf::new(NOBODY, Vec::with_capacity(1))]);
            return Place { leaf: 0, span: 0, offset: 0 };
        }
        let leaf = self.last_leaf();
        Place { leaf, span: self.leaf(leaf).map_or(0, |leaf| leaf.spans.len()), offset: 0 }
    }

    fn last_leaf(&self) -> u32 {
        let mut at = self.root;
        loop {
            let Some(node) = self.nodes.get(at as usize) else { return 0 };
            let last = node.kids.last().map_or(0, |kid| kid.id);
            if node.is_low {
                return last;
            }
            at = last;
        }
    }

    /// Splits the span at `place` so that a span begins with the item there. Returns the new place
    /// of the item.
    pub(crate) fn split(&mut self, place: Place) -> Place {
        if place.offset == 0 {
            return place;
        }
        self.stay_near(place);
        let spans = self.leaves.get_mut(place.leaf as usize).map(|leaf| &mut leaf.spans);
        if let Some(spans) = spans
            && let Some(span) = spans.get_mut(place.span)
        {
            let tail = span.split_off(place.offset);
            put(spans, place.span + 1, tail);
        }
        self.forget_reach(place.leaf);
        self.relieve(Place { span: place.span + 1, offset: 0, ..place })
    }

    pub(crate) fn remove(&mut self, place: Place) -> Option<Span<C>> {
        self.stay_near(place);
        let leaf = self.leaves.get_mut(place.leaf as usize)?;
        if place.span >= leaf.spans.len() {
            return None;
        }
        let span = leaf.spans.remove(place.span);
        let visible = span.items.visible() as usize;
        if visible > 0 {
            self.recount(place.leaf, visible, 0);
        }
        self.forget_reach(place.leaf);
        Some(span)
    }

    /// Joins the span at `place` with the next one in its leaf, if that one continues it.
    pub(crate) fn merge_with_next(&mut self, place: Place) {
        let Some(leaf) = self.leaves.get_mut(place.leaf as usize) else { return };
        if let Some([span, next]) = leaf.spans.get_mut(place.span..place.span + 2)
            && span.continues(next)
            && span.items.append(&mut next.items)
        {
            leaf.spans.remove(place.span + 1);
            self.stay_near(place);
        }
    }

    /// Lets `edit` change the items of one span from `place` to the offset `end`. The items before
    /// and after them become separate spans, unless the edited items can join the span next to
    /// them.
    pub(crate) fn edit_part(&mut self, place: Place, end: u32, edit: impl FnOnce(&mut C)) {
        self.stay_near(place);
        let Some(Leaf { spans, .. }) = self.leaves.get_mut(place.leaf as usize) else { return };
        let Some(span) = spans.get_mut(place.span) else { return };
        let before = span.items.visible() as usize;
        let rest = (end < span.items.len()).then(|| span.split_off(end));
        let part = (place.offset > 0).then(|| span.split_off(place.offset));
        let mut at = place.span;
        let mut after = rest.as_ref().map_or(0, |rest| rest.items.visible() as usize);
        match part {
            Some(mut part) => {
                after += span.items.visible() as usize;
                edit(&mut part.items);
                after += part.items.visible() as usize;
                at += 1;
                if rest.is_none()
                    && let Some(next) = spans.get_mut(at)
                    && part.continues(next)
                    && part.items.append(&mut next.items)
                {
                    *next = part;
                } else {
                    put(spans, at, part);
                }
            }
            None => {
                edit(&mut span.items);
                after += span.items.visible() as usize;
            }
        }
        if let Some(rest) = rest {
            if place.offset == 0
                && let Some(previous) = at.checked_sub(1)
                && let Some([previous, own]) = spans.get_mut(previous..=at)
                && previous.continues(own)
                && let visible = previous.items.visible() as usize
                && previous.items.append(&mut own.items)
            {
                if self.cursor.before != UNKNOWN {
                    self.cursor.before += previous.items.visible() as usize - visible;
                }
                *own = rest;
            } else {
                put(spans, at + 1, rest);
            }
        }
        if before == after {
            // The parts may fit together again.
            self.merge_with_next(Place { span: place.span + 1, ..place });
            self.merge_with_next(place);
        } else {
            self.recount(place.leaf, before, after);
        }
        self.relieve(place);
    }
}

fn put<C>(spans: &mut Vec<Span<C>>, at: usize, span: Span<C>) {
    if spans.len() == spans.capacity() {
        spans.reserve_exact(SPANS_ROOM);
    }
    spans.insert(at, span);
}
