//! A cursor at the last edit. The next edit is usually there or next to it, and needs no search.

use super::{super::Gap, Items, NOBODY, Place, Span, Tree, put};
use crate::actor::Dot;

/// The span that was edited last. Most edits are near the one before.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cursor {
    pub(crate) leaf: u32,
    pub(crate) span: usize,
    /// The number of visible items before the span; [`UNKNOWN`] after changes elsewhere.
    pub(crate) before: usize,
}

/// An end of a span.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    First,
    Last,
}

/// Stands for a count that is not known.
pub(crate) const UNKNOWN: usize = usize::MAX;

impl<C: Items> Tree<C> {
    /// The place of an item in the span that was edited last, or in one next to it. `offset_of`
    /// returns the item's offset in a span that holds it.
    pub(crate) fn near(&self, offset_of: impl Fn(&Span<C>) -> Option<u32>) -> Option<Place> {
        let Cursor { leaf, span, .. } = self.cursor;
        let spans = &self.leaf(leaf)?.spans;
        let within = |span: usize| Some(Place { leaf, span, offset: offset_of(spans.get(span)?)? });
        within(span).or_else(|| within(span + 1)).or_else(|| within(span.checked_sub(1)?))
    }

    /// Goes to the visible item `index`, and returns its place. Usually that is at the last edit or
    /// a few steps from there. Otherwise this takes O(log n) time.
    #[inline]
    pub(crate) fn go_to(&mut self, index: usize) -> Option<Place> {
        let Cursor { leaf, span, before } = self.cursor;
        let run = self.leaf(leaf).and_then(|leaf| leaf.spans.get(span));
        match run.zip(index.checked_sub(before)) {
            Some((run, within)) if within < run.items.visible() as usize => {
                Some(Place { leaf, span, offset: run.items.offset_of_visible(within as u32) })
            }
            _ => self.seek(index),
        }
    }

    fn seek(&mut self, index: usize) -> Option<Place> {
        let Cursor { leaf, mut span, mut before } = self.cursor;
        let spans = self.leaf(leaf).map_or(&[][..], |leaf| &leaf.spans);
        let visible = |span: usize| spans.get(span).map(|span| span.items.visible() as usize);
        if before != UNKNOWN {
            while index < before && span > 0 {
                span -= 1;
                before -= visible(span).unwrap_or(0);
            }
            while let Some(count) = visible(span).filter(|count| index >= before + count) {
                span += 1;
                before += count;
            }
        }
        if index < before || visible(span).is_none() {
            self.pay();
            let place = self.place_of_visible(index)?;
            let before = index - self.span(place)?.items.visible_before(place.offset) as usize;
            self.cursor = Cursor { leaf: place.leaf, span: place.span, before };
            return Some(place);
        }
        let offset = spans.get(span)?.items.offset_of_visible((index - before) as u32);
        self.cursor = Cursor { leaf, span, before };
        Some(Place { leaf, span, offset })
    }

    /// Inserts `count` visible items with dots from `id` on, right after the visible item before
    /// `index`. `append` adds them to that item's span, if they continue it and there is room;
    /// otherwise `make` makes a new span. Returns their neighbours and the leaf.
    #[inline]
    pub(crate) fn type_at(
        &mut self,
        index: usize,
        (id, count): (Dot, u32),
        append: impl FnOnce(&mut C) -> bool,
        make: impl FnOnce() -> C,
    ) -> Option<(Gap, u32)> {
        let Place { leaf, span, offset } = self.go_to(index.checked_sub(1)?)?;
        let own = self.leaf(leaf)?;
        let after = match own.spans.get(span + 1) {
            Some(next) => Some(next.id()),
            None if own.next == NOBODY => None,
            None => self.after_span(Place { leaf, span, offset: 0 }).and_then(|place| self.dot(place)),
        };
        let spans = &mut self.leaves.get_mut(leaf as usize)?.spans;
        let own = spans.get_mut(span)?;
        let left = own.id().plus(offset.into());
        let is_end = offset + 1 == own.items.len();
        let gap = Gap::new(Some(left), if is_end { after } else { Some(left.plus(1)) });
        if is_end && left.plus(1) == id && own.gap().ends_as(&gap) && append(&mut own.items) {
            self.recount(leaf, 0, count as usize);
            return Some((gap, leaf));
        }
        if !is_end {
            let rest = own.split_off(offset + 1);
            put(spans, span + 1, rest);
        }
        put(spans, span + 1, Span::of(id, gap, make()));
        self.cursor = Cursor { leaf, span: span + 1, before: index };
        self.recount(leaf, 0, count as usize);
        self.forget_reach(leaf);
        Some((gap, self.relieve(Place { leaf, span: span + 1, offset: 0 }).leaf))
    }

    /// Moves the visible item `index` from an end of its span to the span next to it, if one
    /// continues the other. `shift` moves the item. So each repeat of a held backspace key only
    /// moves a border.
    #[inline]
    pub(crate) fn shift_at(
        &mut self,
        index: usize,
        shift: impl Fn(&mut C, &mut C, End) -> bool,
    ) -> Option<Dot> {
        let Place { leaf, span, offset } = self.go_to(index)?;
        let spans = self.leaves.get_mut(leaf as usize)?.spans.get_mut(span.saturating_sub(1)..)?;
        let (previous, rest) = spans.split_at_mut_checked(span.min(1))?;
        let (own, rest) = rest.split_first_mut()?;
        let dot = own.id().plus(offset.into());
        if offset + 1 == own.items.len()
            && let Some(next) = rest.first_mut()
            && own.continues(next)
            && shift(&mut own.items, &mut next.items, End::Last)
        {
            next.begin_at(dot);
        } else if offset == 0
            && let Some(previous) = previous.first_mut()
            && previous.continues(own)
            && shift(&mut own.items, &mut previous.items, End::First)
        {
            own.begin_at(dot.plus(1));
        } else {
            return None;
        }
        self.recount(leaf, 1, 0);
        Some(dot)
    }

    /// Moves the cursor to an edited span, if nothing before the span changes.
    pub(crate) fn stay_near(&mut self, place: Place) {
        let own = self.cursor;
        if (own.leaf, own.span) == (place.leaf, place.span) {
            return;
        }
        let between = self.leaf(place.leaf).and_then(|leaf| leaf.spans.get(own.span..place.span));
        let before = match between.filter(|_| own.leaf == place.leaf && own.before != UNKNOWN) {
            Some(between) => {
                own.before + between.iter().map(|span| span.items.visible() as usize).sum::<usize>()
            }
            None => UNKNOWN,
        };
        if own.leaf != place.leaf {
            self.pay();
        }
        self.cursor = Cursor { leaf: place.leaf, span: place.span, before };
    }
}
