//! The order of the items of lists, texts and rows of tree nodes (CRDT-6).
//!
//! Every item names the two neighbours that it was inserted between. Items with the same neighbours
//! are ordered as in YjsMod ([reference-crdts](https://github.com/josephg/reference-crdts)). This
//! is the order of `FugueMax` ([Weidner and Kleppmann 2023](https://arxiv.org/abs/2305.00583)).
//! Runs that were typed at the same time never interleave, whether they were typed forwards or
//! backwards. Of a removed item, only the position is kept.
//!
//! A *run* is a row of items with consecutive dots. A *span* is a run together with its first dot
//! and its neighbours.
//!
//! Runs are kept in a B-tree ([`tree`]), with an index from dots to its leaves ([`index`]). If
//! other items are between the two neighbours already, [`order`] finds the place among them.

mod assemble;
mod index;
mod order;
mod span;
mod tree;

use alloc::vec::Vec;
use core::{cmp::Ordering, ops::Range};

use crate::{
    actor::{Actors, Dot},
    state::context::Context,
};
use index::Index;
use order::Crowds;
pub(crate) use span::{Gap, Span};
pub(crate) use tree::End;
use tree::{Place, Tree};

/// How many spans without shown items are passed one by one, before a search for the next shown
/// one.
const SPANS_SKIPPED: usize = 8;

/// The items of a run.
pub(crate) trait Items: Sized {
    /// How many items it has, shown or not.
    fn len(&self) -> u32;
    /// How many items are shown.
    fn visible(&self) -> u32;
    /// Keeps the first `at` items and returns the others.
    fn split_off(&mut self, at: u32) -> Self;
    /// Moves the items of `next` to the end of this run. Returns `false`, without an effect, if
    /// they do not fit into one run in memory.
    fn append(&mut self, next: &mut Self) -> bool;
    /// Converts the visible offset `within` to an offset among all items.
    fn offset_of_visible(&self, within: u32) -> u32;
    /// How many of the first `offset` items are shown.
    fn visible_before(&self, offset: u32) -> u32;
}

/// Runs in document order.
#[derive(Clone, Debug)]
pub(crate) struct Sequence<C> {
    tree: Tree<C>,
    index: Index,
    crowds: Crowds,
}

impl<C> Default for Sequence<C> {
    fn default() -> Self {
        Self { tree: Tree::default(), index: Index::default(), crowds: Crowds::default() }
    }
}

impl<C: Items + PartialEq> PartialEq for Sequence<C> {
    fn eq(&self, other: &Self) -> bool {
        self.spans().eq(other.spans())
    }
}

impl<C: Items> Sequence<C> {
    pub(crate) fn visible(&self) -> usize {
        self.tree.visible()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.tree.is_empty()
    }

    pub(crate) fn contains(&self, dot: Dot) -> bool {
        self.place(dot).is_some()
    }

    /// All spans in document order.
    pub(crate) fn spans(&self) -> impl Iterator<Item = &Span<C>> {
        self.tree.spans()
    }

    /// The spans with shown items, in document order. Takes O(log n) time for each, however many
    /// other spans there are.
    pub(crate) fn shown_spans(&self) -> impl Iterator<Item = &Span<C>> {
        let (mut place, mut shown) = (Place { leaf: 0, span: 0, offset: 0 }, 0);
        core::iter::from_fn(move || {
            let at = self.next_shown(place, shown)?;
            let span = self.tree.span(at)?;
            shown += span.items.visible() as usize;
            place = Place { span: at.span + 1, offset: 0, ..at };
            Some(span)
        })
    }

    /// The span that holds the visible item `index`, which must be the first visible one from
    /// `place` on. Looks at a few spans, then searches.
    fn next_shown(&self, mut place: Place, index: usize) -> Option<Place> {
        if index >= self.visible() {
            return None;
        }
        for _ in 0..SPANS_SKIPPED {
            place = self.tree.settle(place)?;
            if self.tree.span(place)?.items.visible() > 0 {
                return Some(place);
            }
            place = Place { span: place.span + 1, offset: 0, ..place };
        }
        self.tree.place_of_visible(index).map(|place| Place { offset: 0, ..place })
    }

    /// The place of `dot`. Takes O(log n) time and a walk through one leaf, or through all leaves
    /// in `moved`.
    fn place(&self, dot: Dot) -> Option<Place> {
        if let Some(place) = self.tree.near(|span| span.offset_of(dot)) {
            return Some(place);
        }
        let leaf = self.index.leaf(dot)?;
        core::iter::once(&leaf).chain(&self.tree.moved).find_map(|leaf| {
            let mut spans = self.tree.leaf(*leaf)?.spans.iter().enumerate();
            spans.find_map(|(span, run)| Some(Place { leaf: *leaf, span, offset: run.offset_of(dot)? }))
        })
    }

    /// The run that holds `dot`, and the offset of `dot` in it.
    pub(crate) fn find(&self, dot: Dot) -> Option<(&C, u32)> {
        let place = self.place(dot)?;
        Some((&self.tree.span(place)?.items, place.offset))
    }

    /// How many items are shown before `dot`, if it is here. Takes O(log n) time.
    pub(crate) fn index_of(&self, dot: Dot) -> Option<usize> {
        Some(self.tree.visible_before(self.place(dot)?))
    }

    /// Inserts a run between its neighbours. Returns `false`, without an effect, if a neighbour is
    /// unknown, or if the neighbours are not in this order. It does the same if no replica can have
    /// seen them next to each other (CRDT-4). Two items were next to each other only if all items
    /// between them are newer than both. So neither can have been inserted next to an item between
    /// them.
    pub(crate) fn insert(&mut self, run: Span<C>, actors: &Actors) -> bool {
        if run.items.len() == 0 {
            return false;
        }
        self.index_moved();
        let Some((left, at)) = self.destination(run.id(), run.left(), run.right(), actors) else {
            return false;
        };
        self.insert_between(left, at, run);
        true
    }

    /// Appends `count` items to the run that ends with `left`, if they continue it and `append` has
    /// room. So typed text needs no new run.
    pub(crate) fn type_on(
        &mut self,
        id: Dot,
        count: u32,
        left: Dot,
        right: Option<Dot>,
        append: impl FnOnce(&mut C) -> bool,
    ) -> bool {
        self.index_moved();
        let place = self.place(left).filter(|place| self.goes_on(*place, id) == Some((left, right)));
        place.is_some_and(|place| self.extend(place, id, count, append))
    }

    /// Inserts items right after the visible item before `index`, the usual place for typed text.
    /// `new` has their first dot and their number. The dot must be the next one of its author.
    /// `append` adds them to the run there, if they continue it; otherwise `make` makes a new run.
    /// Returns `None` if this needs the general path.
    #[inline]
    pub(crate) fn type_at(
        &mut self,
        index: usize,
        new: (Dot, u32),
        append: impl FnOnce(&mut C) -> bool,
        make: impl FnOnce() -> C,
    ) -> Option<Gap> {
        if !self.crowds.is_empty() {
            return None;
        }
        let (gap, leaf) = self.tree.type_at(index, new, append, make)?;
        if !self.index.is_recent(new.0, new.1.into(), leaf) {
            self.index.append(new.0, leaf);
        }
        Some(gap)
    }

    /// Inserts the next dots of an author before the visible item `index`, or at the end.
    pub(crate) fn paste_at(&mut self, index: usize, id: Dot, items: C, actors: &Actors) {
        let Some((after, next)) = self.around(index) else { return };
        let (left, right) = (self.dot_at(after), self.dot_at(next));
        self.join_crowd(id, left, right, actors);
        self.insert_between(after, next, Span::new(id, left, right, items));
    }

    /// Inserts the next dots of an author right after `left`. Returns their right neighbour.
    pub(crate) fn paste_after(&mut self, left: Dot, id: Dot, items: C, actors: &Actors) -> Option<Dot> {
        self.index_moved();
        let after = self.place(left)?;
        let next = self.next_to(Some(after));
        let right = self.dot_at(next);
        if !self.crowds.is_empty() {
            self.join_crowd(id, Some(left), right, actors);
        }
        self.insert_between(Some(after), next, Span::new(id, Some(left), right, items));
        right
    }

    /// Removes the visible item `index` by moving it from an end of its run to the removed run next
    /// to it. `None` if the item is not at such a border.
    #[inline]
    pub(crate) fn shift_at(
        &mut self,
        index: usize,
        shift: impl Fn(&mut C, &mut C, End) -> bool,
    ) -> Option<Dot> {
        self.tree.shift_at(index, shift)
    }

    /// Lets `edit` change the visible items `index .. index + count`, as far as they are in one
    /// run. All items of that run must be visible. Returns the dot of the first one, and their
    /// number.
    pub(crate) fn edit_visible(
        &mut self,
        index: usize,
        count: usize,
        mut edit: impl FnMut(&mut C),
    ) -> Option<(Dot, u64)> {
        let place = self.tree.go_to(index)?;
        let span = self.tree.span(place).filter(|span| span.items.visible() == span.items.len())?;
        let count = u64::from(span.items.len() - place.offset).min(count as u64);
        let first = span.id().plus(place.offset.into());
        self.edit_span(place, first.plus(count), &mut |_, run| edit(run));
        Some((first, count))
    }

    /// The neighbours of the item `id`, if it continues the run that ends at `place`.
    fn goes_on(&self, place: Place, id: Dot) -> Option<(Dot, Option<Dot>)> {
        let span = self.tree.span(place)?;
        let is_end = place.offset + 1 == span.items.len() && span.end() == id && self.crowds.is_empty();
        let next = is_end.then(|| self.tree.after_span(place).and_then(|next| self.tree.dot(next)))?;
        (next == span.right()).then(|| (span.last(), next))
    }

    fn extend(&mut self, place: Place, id: Dot, count: u32, append: impl FnOnce(&mut C) -> bool) -> bool {
        let appended = self.tree.edit(place, append) == Some(true);
        if appended {
            self.index_stretch(id, count.into(), place.leaf);
        }
        appended
    }

    /// The first item after `left` that was there at `floor`. Takes time in proportion to the items
    /// that were inserted between them since.
    pub(crate) fn next_old(&self, left: Option<Dot>, floor: &Context) -> Option<Dot> {
        let place = left.and_then(|left| self.place(left));
        let mut next = self.next_to(place);
        while let Some(place) = next {
            let dot = self.tree.dot(place)?;
            if floor.contains(dot) {
                return Some(dot);
            }
            next = self.tree.after_span(place);
        }
        None
    }

    /// Forgets items. `parts` cuts each run into parts, each with its length and the items to keep,
    /// if any. The neighbours of the kept items are forgotten too: each now follows the one before
    /// it.
    pub(crate) fn compact(&mut self, mut parts: impl FnMut(Dot, C) -> Vec<(u32, Option<C>)>) {
        let old = core::mem::take(self);
        let mut left = None;
        for span in old.tree.into_spans() {
            let mut id = span.id();
            for (count, kept) in parts(id, span.items) {
                if let Some(items) = kept {
                    let run = Span::new(id, left, None, items);
                    let end = self.tree.last();
                    left = Some(run.last());
                    self.insert_between(end, None, run);
                }
                id = id.plus(count.into());
            }
        }
    }

    /// Inserts a run before the item at `at`, where `None` is the end. If it continues the span of
    /// its left neighbour, at `left`, it is appended to that span.
    fn insert_between(&mut self, left: Option<Place>, at: Option<Place>, mut run: Span<C>) {
        let count = run.items.len().into();
        let id = run.id();
        if let Some(place) = left
            && self.tree.span(place).is_some_and(|span| span.continues(&run))
            && at == self.tree.after_span(place)
            && self.tree.append(place, &mut run.items)
        {
            return self.index_stretch(id, count, place.leaf);
        }
        let at = match (left, at) {
            // A run after the last span of a leaf is inserted into that leaf.
            (Some(left), Some(at)) if at.offset == 0 && at.leaf != left.leaf => {
                Some(Place { leaf: left.leaf, span: left.span + 1, offset: 0 })
                    .filter(|place| self.tree.settle(*place) == Some(at))
                    .or(Some(at))
            }
            (_, Some(at)) => Some(self.tree.split(at)),
            (_, None) => None,
        };
        let place = self.tree.insert(at, run);
        self.index_stretch(id, count, place.leaf);
    }

    #[inline]
    fn index_stretch(&mut self, first: Dot, count: u64, leaf: u32) {
        if self.index.is_recent(first, count, leaf) {
            return;
        }
        let tree = &self.tree;
        self.index.assign(first, count, leaf, |old, end, next| {
            let later = |span: &Span<C>| {
                span.id().actor == end.actor && span.end() > end && next.is_none_or(|next| span.id() < next)
            };
            tree.leaf(old).is_some_and(|leaf| leaf.spans.iter().any(later))
        });
    }

    /// Updates the index for spans that are in another leaf now, so that finding a dot takes O(log
    /// n) time again. Edits by visible index do not search for dots, and can leave this for later.
    #[inline]
    pub(crate) fn index_moved(&mut self) {
        while let Some(leaf) = self.tree.moved.pop() {
            self.index_leaf(leaf);
        }
    }

    fn index_leaf(&mut self, leaf: u32) {
        let spans = self.tree.leaf(leaf).into_iter().flat_map(|leaf| leaf.spans.iter());
        let mut stretches: Vec<(Dot, u64)> = Vec::new();
        for span in spans {
            match stretches.last_mut() {
                Some((first, count)) if first.plus(*count) == span.id() => {
                    *count += u64::from(span.items.len())
                }
                _ => stretches.push((span.id(), span.items.len().into())),
            }
        }
        for (first, count) in stretches {
            self.index_stretch(first, count, leaf);
        }
    }

    /// Lets `edit` change the items `first .. first + count` that exist, run by run. Runs are cut
    /// so that each call sees only items of the range, and the dot of the first of them.
    pub(crate) fn edit_range(&mut self, first: Dot, count: u64, mut edit: impl FnMut(Dot, &mut C)) {
        self.index_moved();
        let end = first.plus(count);
        let mut next = first;
        while next < end {
            next = match self.place(next) {
                Some(place) => self.edit_span(place, end, &mut edit).unwrap_or(end),
                None => self.next_after(next).unwrap_or(end),
            };
        }
    }

    /// Lets `edit` change the items `first .. first + count` that exist, without cutting their
    /// runs. Its arguments are the first dot of a run, the run, and the offsets of the items.
    pub(crate) fn edit_within(
        &mut self,
        first: Dot,
        count: u64,
        mut edit: impl FnMut(Dot, &mut C, Range<u32>),
    ) {
        self.index_moved();
        let end = first.plus(count);
        let mut next = first;
        while next < end {
            let place = self.place(next);
            let Some((place, span)) = place.and_then(|place| Some((place, self.tree.span(place)?))) else {
                next = self.next_after(next).unwrap_or(end);
                continue;
            };
            let (id, stop) = (span.id(), span.end().min(end));
            let range = place.offset..(stop.counter - id.counter) as u32;
            self.tree.edit(place, |items| edit(id, items, range));
            next = stop;
        }
    }

    /// The first dot after `dot` of its author that is in the sequence.
    fn next_after(&self, dot: Dot) -> Option<Dot> {
        let mut from = dot;
        let mut leaf = self.index.leaf(dot);
        loop {
            let next = self.index.next(from);
            let spans =
                leaf.and_then(|leaf| self.tree.leaf(leaf)).into_iter().flat_map(|leaf| leaf.spans.iter());
            let later = spans
                .map(|span| span.id())
                .filter(|id| id.actor == dot.actor && *id > dot && next.is_none_or(|next| *id < next));
            if let Some(found) = later.min() {
                return Some(found);
            }
            from = next?;
            leaf = self.index.leaf(from);
            if self.contains(from) {
                return Some(from);
            }
        }
    }

    /// Edits the items from `place` to the end of its span or `end`. Returns the dot after them.
    fn edit_span(&mut self, place: Place, end: Dot, edit: &mut impl FnMut(Dot, &mut C)) -> Option<Dot> {
        let span = self.tree.span(place)?;
        let (first, count) = (span.id(), span.items.len());
        let stop = u32::try_from(end.counter - first.counter).map_or(count, |stop| stop.min(count));
        let from = first.plus(place.offset.into());
        let edit = |run: &mut C| edit(from, run);
        if place.offset == 0 && stop == count {
            self.tree.edit(place, edit)?;
            self.tree.merge_with_next(place);
            if let Some(span) = place.span.checked_sub(1) {
                self.tree.merge_with_next(Place { span, ..place });
            }
        } else {
            self.tree.edit_part(place, stop, edit);
        }
        Some(first.plus(stop.into()))
    }

    /// Cuts the span at `place`, so that a span begins there and does not cross `end`. Returns its
    /// new place.
    fn isolate(&mut self, place: Place, end: Dot) -> Option<Place> {
        let place = self.tree.split(place);
        let span = self.tree.span(place)?;
        let first = span.id();
        if span.end() <= end {
            return Some(place);
        }
        let offset = u32::try_from(end.counter - first.counter).ok()?;
        self.tree.split(Place { offset, ..place });
        self.place(first)
    }

    /// Lets `edit` change the run that holds `dot`, given its offset, without cutting it.
    pub(crate) fn edit_item<R>(&mut self, dot: Dot, edit: impl FnOnce(&mut C, u32) -> R) -> Option<R> {
        let place = self.place(dot)?;
        self.tree.edit(place, |items| edit(items, place.offset))
    }

    /// Lets `edit` change every run. Takes time in proportion to the sequence.
    pub(crate) fn edit_all(&mut self, edit: impl FnMut(Dot, &mut C)) {
        self.tree.edit_all(edit);
    }

    /// Moves the cursor to the visible item `index`, so that edits near it need no search.
    pub(crate) fn seek(&mut self, index: usize) {
        self.tree.go_to(index);
    }

    /// Moves the cursor to `dot`, so that finding it again needs no search.
    pub(crate) fn seek_dot(&mut self, dot: Dot) {
        if let Some(place) = self.place(dot) {
            self.tree.stay_near(place);
        }
    }

    /// The dot of the visible item `index`.
    pub(crate) fn dot_of_visible(&self, index: usize) -> Option<Dot> {
        self.tree.dot(self.tree.place_of_visible(index)?)
    }

    /// The neighbours for a new item before the visible item `index`; `None` past the end.
    pub(crate) fn gap(&self, index: usize) -> Option<(Option<Dot>, Option<Dot>)> {
        let (after, next) = self.around(index)?;
        Some((self.dot_at(after), self.dot_at(next)))
    }

    /// The places of the neighbours that `gap` returns.
    fn around(&self, index: usize) -> Option<(Option<Place>, Option<Place>)> {
        let after = match index.checked_sub(1) {
            None => None,
            Some(before) => Some(self.tree.place_of_visible(before)?),
        };
        Some((after, self.next_to(after)))
    }

    /// The item that now follows `dot`, shown or not; `Some(None)` at the end.
    pub(crate) fn after(&self, dot: Dot) -> Option<Option<Dot>> {
        let place = self.place(dot)?;
        Some(self.dot_at(self.next_to(Some(place))))
    }

    /// The visible items `from .. from + count` as runs of consecutive dots, in document order.
    pub(crate) fn dots_of_visible(&self, from: usize, count: usize) -> Option<Vec<(Dot, u64)>> {
        let mut runs: Vec<(Dot, u64)> = Vec::new();
        let mut wanted = count;
        let mut place = if count == 0 { return Some(runs) } else { self.tree.place_of_visible(from)? };
        while wanted > 0 {
            place = self.tree.settle(place)?;
            let span = self.tree.span(place)?;
            let visible = span.items.visible();
            if visible == 0 {
                place = self.next_shown(place, from + count - wanted)?;
                continue;
            }
            let all = visible == span.items.len();
            let shown = all || self.is_shown(place)?;
            let take = if all { wanted.min((span.items.len() - place.offset) as usize) as u32 } else { 1 };
            if shown {
                let dot = span.id().plus(place.offset.into());
                match runs.last_mut() {
                    Some(last) if last.0.plus(last.1) == dot => last.1 += u64::from(take),
                    _ => runs.push((dot, take.into())),
                }
                wanted -= take as usize;
            }
            place = Place { offset: place.offset + take, ..place };
        }
        Some(runs)
    }

    /// Whether the item at `place` is visible, if only a part of its run is.
    fn is_shown(&self, place: Place) -> Option<bool> {
        let items = &self.tree.span(place)?.items;
        Some(items.visible_before(place.offset + 1) > items.visible_before(place.offset))
    }

    /// Removes the newest `count` items of an author, from `first` on. Nothing may refer to them.
    pub(crate) fn take_back(&mut self, first: Dot, count: u64) {
        self.crowds = Crowds::default();
        let end = first.plus(count);
        let mut next = first;
        while next < end {
            let Some(place) = self.place(next) else { return };
            let Some(place) = self.isolate(place, end) else { return };
            match self.tree.remove(place) {
                Some(span) => next = span.end(),
                None => return,
            }
        }
    }

    fn compare(&self, a: Place, b: Place) -> Ordering {
        self.tree.compare(a, b)
    }
}

#[cfg(test)]
mod tests;
