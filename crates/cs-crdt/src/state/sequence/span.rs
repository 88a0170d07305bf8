//! Runs with their names: the dot of the first item, and the neighbours that it was inserted
//! between.

use alloc::boxed::Box;

use super::Items;
use crate::actor::Dot;

/// The two neighbours that an item was inserted between. The fields are packed to save memory; a
/// counter of 0 means none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Gap {
    counters: [u64; 2],
    authors: [u32; 2],
}

impl Gap {
    /// After `left`, where `None` is the start, and before `right`, where `None` is the end.
    pub(crate) fn new(left: Option<Dot>, right: Option<Dot>) -> Self {
        let [(a, left), (b, right)] =
            [left, right].map(|dot| dot.map_or((0, 0), |dot| (dot.actor, dot.counter)));
        Self { counters: [left, right], authors: [a, b] }
    }

    pub(crate) fn left(&self) -> Option<Dot> {
        Some(Dot::new(self.authors[0], self.counters[0])).filter(|dot| dot.counter > 0)
    }

    pub(crate) fn right(&self) -> Option<Dot> {
        Some(Dot::new(self.authors[1], self.counters[1])).filter(|dot| dot.counter > 0)
    }

    /// Whether both gaps have the same right neighbour.
    pub(crate) fn ends_as(&self, other: &Self) -> bool {
        self.counters[1] == other.counters[1] && self.authors[1] == other.authors[1]
    }
}

/// The first dot of a span and its gap. Documents have many spans, and nearly all of their numbers
/// are small. Equal dots always use the same variant.
#[derive(Clone, Debug, PartialEq)]
enum Names {
    /// The first dot, the left neighbour and the right one.
    Short {
        counters: [u32; 3],
        authors: [u16; 3],
    },
    Long(Box<(Dot, Gap)>),
}

impl Names {
    #[inline]
    fn new(id: Dot, gap: Gap) -> Self {
        let Gap { counters: [left, right], authors: [a, b] } = gap;
        let (counters, authors) = ([id.counter, left, right], [id.actor, a, b]);
        let is_short =
            (counters[0] | left | right) <= u32::MAX.into() && (id.actor | a | b) <= u16::MAX.into();
        if is_short {
            Self::Short { counters: counters.map(|n| n as u32), authors: authors.map(|n| n as u16) }
        } else {
            Self::Long(Box::new((id, gap)))
        }
    }
}

/// Items with consecutive dots, each inserted right after the one before it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Span<C> {
    names: Names,
    pub(crate) items: C,
}

impl<C> Span<C> {
    /// `left`: the item that the first one was inserted after. `right`: the item that all were
    /// inserted before.
    pub(crate) fn new(id: Dot, left: Option<Dot>, right: Option<Dot>, items: C) -> Self {
        Self::of(id, Gap::new(left, right), items)
    }

    #[inline]
    pub(crate) fn of(id: Dot, gap: Gap, items: C) -> Self {
        Self { names: Names::new(id, gap), items }
    }

    /// The dot of the first item.
    #[inline]
    pub(crate) fn id(&self) -> Dot {
        match &self.names {
            Names::Short { counters, authors } => Dot::new(authors[0].into(), counters[0].into()),
            Names::Long(names) => names.0,
        }
    }

    /// The neighbours of the first item. All items have the same right neighbour.
    #[inline]
    pub(crate) fn gap(&self) -> Gap {
        match &self.names {
            Names::Short { counters: [_, left, right], authors: [_, a, b] } => {
                Gap { counters: [(*left).into(), (*right).into()], authors: [(*a).into(), (*b).into()] }
            }
            Names::Long(names) => names.1,
        }
    }

    pub(crate) fn left(&self) -> Option<Dot> {
        self.gap().left()
    }

    pub(crate) fn right(&self) -> Option<Dot> {
        self.gap().right()
    }

    /// Sets the first dot, after an item moved over the border between this span and the one before
    /// it.
    pub(crate) fn begin_at(&mut self, dot: Dot) {
        let left = Dot::new(dot.actor, dot.counter - 1);
        self.names = Names::new(dot, Gap::new(Some(left), self.right()));
    }

    pub(crate) fn into_kept<T: From<C>>(self) -> Span<T> {
        Span { names: self.names, items: self.items.into() }
    }
}

impl<C: Items> Span<C> {
    pub(crate) fn end(&self) -> Dot {
        self.id().plus(u64::from(self.items.len()))
    }

    pub(crate) fn last(&self) -> Dot {
        self.id().plus(u64::from(self.items.len()).saturating_sub(1))
    }

    /// The left neighbour of the item at `offset`.
    pub(crate) fn left_of(&self, offset: u32) -> Option<Dot> {
        if offset == 0 { self.left() } else { Some(self.id().plus(u64::from(offset) - 1)) }
    }

    /// The offset of `dot`, if it is here.
    #[inline]
    pub(crate) fn offset_of(&self, dot: Dot) -> Option<u32> {
        let id = self.id();
        if id.actor != dot.actor {
            return None;
        }
        let offset = dot.counter.checked_sub(id.counter)?;
        u32::try_from(offset).ok().filter(|offset| *offset < self.items.len())
    }

    /// Whether `next` continues this run.
    pub(crate) fn continues(&self, next: &Self) -> bool {
        self.end() == next.id() && next.left() == Some(self.last()) && self.right() == next.right()
    }

    /// Keeps the first `at` items and returns a span of the others.
    pub(crate) fn split_off(&mut self, at: u32) -> Self {
        Self::new(self.id().plus(at.into()), self.left_of(at), self.right(), self.items.split_off(at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_span_keeps_its_names_however_large_they_are() {
        let dots =
            [(0, 1), (65_535, 4_294_967_295), (65_536, 9), (4, 4_294_967_296), (u32::MAX, (1 << 53) - 1)];
        let dots = dots.map(|(actor, counter)| Dot::new(actor, counter));
        for id in dots {
            for left in dots.map(Some).into_iter().chain([None]) {
                for right in dots.map(Some).into_iter().chain([None]) {
                    let mut span = Span::new(id, left, right, ());
                    assert_eq!((span.id(), span.left(), span.right()), (id, left, right));
                    span.begin_at(id.plus(1));
                    assert_eq!((span.id(), span.left(), span.right()), (id.plus(1), Some(id), right));
                    assert_eq!(span, Span::new(id.plus(1), Some(id), right, ()));
                }
            }
        }
        assert_eq!(size_of::<Span<()>>(), 24);
    }
}
