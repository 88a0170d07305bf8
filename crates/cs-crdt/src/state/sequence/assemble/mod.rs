//! Builds a whole sequence at once when a document is loaded, without a search for each run.
//!
//! The order of CRDT-6 is a walk through a tree (see [`order`](super::order)):
//!
//! - An item is a left child of its right neighbour if both have the same left neighbour.
//! - An item is a right child of its left neighbour if both have the same right neighbour.
//! - Children of an item on one side are in the order of their dots.
//!
//! Other items have neighbours that are on different branches of the tree. They are rare. They are
//! inserted one by one afterwards, and so are the items that name them.

mod groups;
mod starts;

use alloc::{vec, vec::Vec};
use core::{cmp::Ordering, mem, ops::Range};

use super::{
    Items, Sequence, Span,
    index::Index,
    tree::{SPANS_FILL, Tree},
};
use crate::actor::{Actors, Dot};
use groups::Groups;
use starts::Starts;

/// Spans in the order of their dots. Spans that have found their place are removed.
struct Runs<C> {
    spans: Vec<Option<Span<C>>>,
    starts: Starts,
}

/// The tree of spans.
struct Family {
    /// The children of each span, in order. The last group has the spans without a parent.
    children: Groups,
    /// For each span, its order among its siblings: see [`Runs::parent`].
    orders: Vec<u64>,
}

/// Consecutive items of a span without other items between them.
struct Part {
    span: u32,
    from: u64,
    count: u32,
}

/// A span that the walk has entered and not left.
struct Visit {
    span: u32,
    /// How many of its items the walk has passed, out of `count`.
    passed: u64,
    count: u64,
    /// The children that it has not visited yet.
    children: Range<usize>,
}

impl<C: Items> Sequence<C> {
    /// Returns the sequence of the spans that have a place in the tree, and the other spans. No
    /// span may be empty. `S` is a form of the items that is fast to cut.
    pub(crate) fn assemble<S: Items>(mut spans: Vec<Span<S>>, actors: &Actors) -> (Self, Vec<Span<C>>)
    where
        C: From<S>,
    {
        spans.sort_by_key(|span| span.id());
        if is_appended(&spans) {
            let leaves = (0..).map(|at| at / SPANS_FILL as u32);
            let index = Index::of(spans.iter().map(Span::id).zip(leaves));
            let tree = Tree::of(spans.len(), spans.into_iter().map(Span::into_kept));
            return (Self { tree, index, ..Self::default() }, Vec::new());
        }
        let starts = Starts::new(spans.iter().map(|span| span.id()).collect());
        let mut runs = Runs { spans: spans.into_iter().map(Some).collect(), starts };
        let family = runs.family(actors);
        let parts = runs.walk(&family);
        let owners: Vec<u32> = parts.iter().map(|part| part.span).collect();
        let by_dot = Groups::of(&owners, runs.starts.count()).members;
        let index = Index::of(by_dot.into_iter().filter_map(|at| {
            let part = parts.get(at as usize)?;
            Some((runs.starts.dot(part.span)?.plus(part.from), at / SPANS_FILL as u32))
        }));
        let tree =
            Tree::of(parts.len(), parts.iter().filter_map(|part| runs.take(part)).map(Span::into_kept));
        let rest = runs.spans.into_iter().flatten().map(Span::into_kept).collect();
        (Self { tree, index, ..Self::default() }, rest)
    }
}

impl<C: Items> Sequence<C> {
    /// Makes a sequence only for [`adopt`](crate::state::join::adopt), which inserts its spans into
    /// another one. The spans have no order, and no item can be found by its dot.
    pub(crate) fn unordered(spans: Vec<Span<C>>) -> Self {
        Self { tree: Tree::of(spans.len(), spans.into_iter()), ..Self::default() }
    }
}

/// Whether each span was inserted at the end, after the one before it. They are then in document
/// order already.
fn is_appended<C: Items>(spans: &[Span<C>]) -> bool {
    let mut last = None;
    spans.iter().all(|span| span.right().is_none() && span.left() == last.replace(span.last()))
}

impl<C: Items> Runs<C> {
    fn family(&self, actors: &Actors) -> Family {
        let nobody = (u32::MAX, 0);
        let mut before: Option<&Span<C>> = None;
        let places = self.spans.iter().flatten().zip(0u32..).map(|(span, at)| {
            let goes_on = before.replace(span).filter(|before| before.continues(span));
            match goes_on {
                Some(before) => (at - 1, 2 * u64::from(before.items.len())),
                None => self.parent(span, actors).unwrap_or(nobody),
            }
        });
        let (parents, orders): (Vec<u32>, Vec<u64>) = places.unzip();
        let mut children = Groups::of(&parents, self.starts.count() + 1);
        children.sort(|a, b| {
            let order = |span: u32| orders.get(span as usize);
            order(a).cmp(&order(b)).then_with(|| match (self.id(a), self.id(b)) {
                (Some(a), Some(b)) => actors.compare(a, b),
                _ => Ordering::Equal,
            })
        });
        Family { children, orders }
    }

    fn id(&self, span: u32) -> Option<Dot> {
        Some(self.spans.get(span as usize)?.as_ref()?.id())
    }

    /// The parent of a span, and a number that orders it among the siblings. The number grows with
    /// the number of the parent's items that come before the span.
    fn parent(&self, span: &Span<C>, actors: &Actors) -> Option<(u32, u64)> {
        let (left, right) = (span.left(), span.right());
        if let Some((at, own, offset)) = right.and_then(|right| self.find(right))
            && own.left_of(offset) == left
        {
            return Some((at, 2 * u64::from(offset) + 1));
        }
        let Some(left) = left else {
            return right.is_none().then_some((self.starts.count() as u32, 0));
        };
        let (at, own, offset) = self.find(left).filter(|found| found.1.right() == right)?;
        let (before, count) = (u64::from(offset) + 1, u64::from(own.items.len()));
        // In the run of the left neighbour, the next item is also a child of that neighbour. The
        // rest of the run is below that child.
        let is_first = before == count || actors.compare(span.id(), left.plus(1)) == Ordering::Less;
        Some((at, if is_first { 2 * before } else { 2 * count + count - before }))
    }

    fn find(&self, dot: Dot) -> Option<(u32, &Span<C>, u32)> {
        let at = self.starts.find(dot)?;
        let span = self.spans.get(at)?.as_ref()?;
        Some((at as u32, span, span.offset_of(dot)?))
    }

    /// Returns all items in document order, with spans cut where other items stand between theirs.
    fn walk(&self, family: &Family) -> Vec<Part> {
        let visit = |span: u32| {
            let count =
                self.spans.get(span as usize).and_then(Option::as_ref).map_or(0, |span| span.items.len());
            Visit { span, passed: 0, count: count.into(), children: family.children.range(span as usize) }
        };
        let mut parts = Vec::with_capacity(2 * self.spans.len());
        let mut open = vec![visit(self.starts.count() as u32)];
        while let Some(own) = open.last_mut() {
            let child = own.children.next().and_then(|at| family.children.members.get(at)).copied();
            let order = child.and_then(|child| family.orders.get(child as usize));
            let until = order.map_or(own.count, |order| own.count.min(order / 2));
            if until > own.passed {
                parts.push(Part { span: own.span, from: own.passed, count: (until - own.passed) as u32 });
                own.passed = until;
            }
            match child {
                Some(child) => open.push(visit(child)),
                None => drop(open.pop()),
            }
        }
        parts
    }

    /// Removes a part from its span and returns it. The parts before it must be removed already.
    fn take(&mut self, part: &Part) -> Option<Span<C>> {
        let own = self.spans.get_mut(part.span as usize)?;
        match own {
            Some(span) if part.count < span.items.len() => {
                let rest = span.split_off(part.count);
                Some(mem::replace(span, rest))
            }
            own => own.take(),
        }
    }
}
