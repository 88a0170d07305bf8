//! Finds the place of an item among others that were inserted into the same gap (CRDT-6).
//!
//! Usually nothing is between the two neighbours. If a few items are, we walk through them as
//! YjsMod does. From the left neighbour on, we
//!
//! - stop before an item whose left neighbour is before ours;
//! - stop before an item with the same neighbours as ours and a higher (author, counter);
//! - pass an item whose right neighbour is before ours, together with the items after it, unless we
//!   reach an item that stops us.
//!
//! If many items are there, we search instead. The order is that of a tree. If an item and its
//! right neighbour have the same left neighbour, the item is a left child of its right neighbour.
//! Otherwise it is a right child of its left neighbour. In that tree:
//!
//! - The items below an item P, on its right, end before the first item whose left neighbour is
//!   before P.
//! - Left children of one parent are sorted by (author, counter). Right children are sorted by
//!   their right neighbour, the last first, and then by (author, counter).
//!
//! So an insertion takes logarithmic time, however many items were inserted there before. The
//! children of an item are listed only if there are many: such a list is a *crowd*.
//!
//! Authors are compared by their bytes. The result is the order of `FugueMax` ([arXiv
//! 2305.00583](https://arxiv.org/abs/2305.00583)).

use alloc::{collections::BTreeMap, vec::Vec};
use core::cmp::Ordering;

use super::{
    Items, Sequence, Span,
    tree::{Branch, Place, Reach},
};
use crate::actor::{Actors, Dot};

/// Maximum number of spans to walk through. After them, we search instead.
const WALK_MAX: usize = if cfg!(test) { 3 } else { 64 };
/// Maximum number of dots of a part of a crowd.
const PART_MAX: usize = if cfg!(test) { 4 } else { 512 };

/// The parent of an item, and the side on which the item is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Parent {
    LeftOf(Dot),
    /// `None` is the start.
    RightOf(Option<Dot>),
}

/// For each item with too many children to walk through, its children in order, divided into parts.
/// Other items are not listed, so honest histories need no memory for this.
#[derive(Clone, Debug, Default)]
pub(crate) struct Crowds(BTreeMap<Parent, Vec<Vec<Dot>>>);

impl Crowds {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// The places after and before which an item is inserted; `None` is the start or the end.
type Gap = (Option<Place>, Option<Place>);

impl<C: Items> Sequence<C> {
    /// Returns the place of the left neighbour, and the place where a run with these neighbours
    /// goes. `None` if the run must not be inserted (CRDT-4).
    pub(crate) fn destination(
        &mut self,
        id: Dot,
        left: Option<Dot>,
        right: Option<Dot>,
        actors: &Actors,
    ) -> Option<Gap> {
        let after = match left {
            Some(dot) => Some(self.place(dot)?),
            None => None,
        };
        let next = self.next_to(after);
        if next.and_then(|place| self.tree.dot(place)) == right {
            if !self.crowds.is_empty() {
                self.join_crowd(id, left, right, actors);
            }
            return Some((after, next));
        }
        let before = match right {
            Some(dot) => Some(self.place(dot)?),
            None => None,
        };
        if !self.adjacent_once(after, before) {
            return None;
        }
        let walked = self.walk(id, after, before, next, actors);
        let siblings = self.join_crowd(id, left, right, actors);
        let at = match walked {
            Some(at) => at,
            None => {
                let parent = self.parent_of(left, right);
                let previous = match siblings {
                    Some(previous) => previous,
                    None => {
                        self.gather(parent, after);
                        self.join_crowd(id, left, right, actors)?
                    }
                };
                self.search(parent, previous, after, before)?
            }
        };
        Some((after, at))
    }

    pub(crate) fn next_to(&self, place: Option<Place>) -> Option<Place> {
        match place {
            None => self.tree.first(),
            Some(place) => self.tree.settle(Place { offset: place.offset + 1, ..place }),
        }
    }

    /// Compares places, where `None` is the start.
    fn compare_left(&self, a: Option<Dot>, b: Option<Dot>) -> Ordering {
        self.compare_ends(a, b, Ordering::Less)
    }

    /// Compares places, where `None` is the end.
    fn compare_right(&self, a: Option<Dot>, b: Option<Dot>) -> Ordering {
        self.compare_ends(a, b, Ordering::Greater)
    }

    fn compare_ends(&self, a: Option<Dot>, b: Option<Dot>, none: Ordering) -> Ordering {
        match (a, b) {
            (a, b) if a == b => Ordering::Equal,
            (None, _) => none,
            (_, None) => none.reverse(),
            (Some(a), Some(b)) => match (self.place(a), self.place(b)) {
                (Some(a), Some(b)) => self.compare(a, b),
                // Cannot happen: the neighbours of an item in the sequence are in it too.
                _ => Ordering::Equal,
            },
        }
    }

    pub(crate) fn dot_at(&self, place: Option<Place>) -> Option<Dot> {
        place.and_then(|place| self.tree.dot(place))
    }

    /// The neighbours that the item at `place` was inserted between.
    fn claim(&self, place: Place) -> (Option<Dot>, Option<Dot>) {
        self.tree.span(place).map_or((None, None), |span| (span.left_of(place.offset), span.right()))
    }

    /// Whether a replica may have seen the items at `left` and `right` next to each other (CRDT-4).
    fn adjacent_once(&self, left: Option<Place>, right: Option<Place>) -> bool {
        let (left_dot, right_dot) = (self.dot_at(left), self.dot_at(right));
        if let (Some(left), Some(right)) = (left, right)
            && self.compare(left, right) != Ordering::Less
        {
            return false;
        }
        if let Some(place) = right
            && self.compare_left(self.claim(place).0, left_dot) == Ordering::Greater
        {
            return false;
        }
        if let Some(place) = left
            && self.compare_right(self.claim(place).1, right_dot) == Ordering::Less
        {
            return false;
        }
        true
    }

    /// Finds the place as `YjsMod` does. `None` if that takes too many steps.
    fn walk(
        &self,
        id: Dot,
        left: Option<Place>,
        right: Option<Place>,
        next: Option<Place>,
        actors: &Actors,
    ) -> Option<Option<Place>> {
        let (left, right_dot) = (self.dot_at(left), self.dot_at(right));
        let mut cursor = next;
        let mut destination = cursor;
        let mut scanning = false;
        for _ in 0..WALK_MAX {
            if !scanning {
                destination = cursor;
            }
            let Some(place) = cursor.filter(|place| Some(*place) != right) else {
                return Some(destination);
            };
            let claim = self.claim(place);
            match self.compare_left(claim.0, left) {
                Ordering::Less => return Some(destination),
                Ordering::Greater => {}
                Ordering::Equal => match self.compare_right(claim.1, right_dot) {
                    Ordering::Less => scanning = true,
                    Ordering::Greater => scanning = false,
                    Ordering::Equal => {
                        let other = self.tree.dot(place)?;
                        if actors.compare(id, other) == Ordering::Less {
                            return Some(destination);
                        }
                        scanning = false;
                    }
                },
            }
            cursor = self.tree.after_span(place);
        }
        None
    }

    fn parent_of(&self, left: Option<Dot>, right: Option<Dot>) -> Parent {
        let claim = right.and_then(|right| Some((right, self.claim(self.place(right)?).0)));
        match claim {
            Some((right, claimed)) if claimed == left => Parent::LeftOf(right),
            _ => Parent::RightOf(left),
        }
    }

    /// The place of an item whose parent has a crowd of children: after all items below `previous`,
    /// the child before it.
    #[allow(clippy::option_option, reason = "outer: not found; inner: the end")]
    fn search(
        &mut self,
        parent: Parent,
        previous: Option<Dot>,
        left: Option<Place>,
        right: Option<Place>,
    ) -> Option<Option<Place>> {
        if let Some(previous) = previous {
            let place = self.place(previous)?;
            return Some(self.first_reaching_left(self.tree.after_span(place), Some(previous), false));
        }
        if parent == Parent::RightOf(self.dot_at(left)) {
            return Some(self.next_to(left));
        }
        self.before_all_below(right?, self.dot_at(left))
    }

    /// Returns the place before all left descendants of the item at `right`. They all have
    /// the left neighbour `left`.
    fn before_all_below(&mut self, right: Place, left: Option<Dot>) -> Option<Option<Place>> {
        if right.offset > 0 {
            return Some(Some(right));
        }
        let dot = self.tree.dot(right);
        let beyond = self.last_reaching_right(right, dot);
        let from = match beyond {
            Some(place) => self.tree.after_span(place),
            None => self.tree.first(),
        };
        Some(self.first_reaching_left(from, left, true))
    }
}

impl<C: Items> Sequence<C> {
    /// Adds an item to its parent's crowd, if there is one. Returns the child before it.
    #[allow(clippy::option_option, reason = "outer: no crowd; inner: the first child")]
    pub(crate) fn join_crowd(
        &mut self,
        id: Dot,
        left: Option<Dot>,
        right: Option<Dot>,
        actors: &Actors,
    ) -> Option<Option<Dot>> {
        if self.crowds.is_empty() {
            return None;
        }
        let parent = self.parent_of(left, right);
        let parts = self.crowds.0.get(&parent)?;
        let is_before = |other: &Dot| {
            let by_right = match parent {
                Parent::LeftOf(_) => Ordering::Equal,
                Parent::RightOf(_) => {
                    let claim = self.place(*other).map(|place| self.claim(place).1);
                    self.compare_right(right, claim.flatten())
                }
            };
            by_right.then_with(|| actors.compare(*other, id)) == Ordering::Less
        };
        let part = parts.partition_point(|part| part.first().is_some_and(is_before)).saturating_sub(1);
        let at = parts.get(part).map_or(0, |part| part.partition_point(is_before));
        let parts = self.crowds.0.get_mut(&parent)?;
        let own = parts.get_mut(part)?;
        let previous = at.checked_sub(1).and_then(|at| own.get(at)).copied();
        own.insert(at, id);
        if own.len() > PART_MAX {
            let rest = own.split_off(PART_MAX / 2);
            parts.insert(part + 1, rest);
        }
        Some(previous)
    }

    /// Lists the children of a parent whose left neighbour is at `left`.
    fn gather(&mut self, parent: Parent, left: Option<Place>) {
        let dot = self.dot_at(left);
        let mut parts: Vec<Vec<Dot>> = Vec::from([Vec::new()]);
        let mut cursor = self.next_to(left);
        while let Some(place) = cursor {
            let claim = self.claim(place);
            if claim.0 != dot {
                break;
            }
            if self.parent_of(claim.0, claim.1) == parent
                && let Some(child) = self.tree.dot(place)
            {
                match parts.last_mut() {
                    Some(part) if part.len() < PART_MAX => part.push(child),
                    _ => parts.push(Vec::from([child])),
                }
            }
            cursor = self.first_reaching_left(self.tree.after_span(place), dot, true);
        }
        self.crowds.0.insert(parent, parts);
    }
}

/// Searches by the neighbours of spans.
impl<C: Items> Sequence<C> {
    /// The first span from `from` on whose left neighbour is before `limit`. With `or_equal`, the
    /// neighbour may also be `limit`.
    fn first_reaching_left(
        &mut self,
        from: Option<Place>,
        limit: Option<Dot>,
        or_equal: bool,
    ) -> Option<Place> {
        let reaches = |this: &Self, claim: Option<Dot>| {
            let order = this.compare_left(claim, limit);
            order == Ordering::Less || (or_equal && order == Ordering::Equal)
        };
        let from = from?;
        let span_reaches = |this: &Self, span: &Span<C>| reaches(this, span.left());
        let node_reaches = |this: &Self, reach: Reach| reaches(this, reach.least);
        self.find_span(from, true, &span_reaches, &node_reaches)
    }

    /// The last span before `to` whose right neighbour is after `limit`.
    fn last_reaching_right(&mut self, to: Place, limit: Option<Dot>) -> Option<Place> {
        let reaches = |this: &Self, claim: Option<Dot>| this.compare_right(claim, limit) == Ordering::Greater;
        let span_reaches = |this: &Self, span: &Span<C>| reaches(this, span.right());
        let node_reaches = |this: &Self, reach: Reach| reaches(this, reach.most);
        self.find_span(to, false, &span_reaches, &node_reaches)
    }

    /// The nearest span that satisfies `span_reaches`: from `from` on, or before it. `node_reaches`
    /// returns whether a part of the tree may contain one.
    fn find_span(
        &mut self,
        from: Place,
        forwards: bool,
        span_reaches: &dyn Fn(&Self, &Span<C>) -> bool,
        node_reaches: &dyn Fn(&Self, Reach) -> bool,
    ) -> Option<Place> {
        if let Some(found) = self.find_in_leaf(from.leaf, from.span, forwards, span_reaches) {
            return Some(found);
        }
        let mut climb = self.tree.climb(from.leaf, forwards);
        while let Some(branch) = climb.next(&self.tree) {
            let reach = self.reach_of(branch);
            if !reach.is_some_and(|reach| node_reaches(self, reach)) {
                continue;
            }
            match branch {
                Branch::Node(node) => climb.enter(&self.tree, node),
                Branch::Leaf(leaf) => {
                    let start = if forwards { 0 } else { usize::MAX };
                    if let Some(found) = self.find_in_leaf(leaf, start, forwards, span_reaches) {
                        return Some(found);
                    }
                }
            }
        }
        None
    }

    /// The extremes of the neighbours of all spans below a part of the tree; `None` if there are no
    /// spans. Recursion is bounded by the depth of the tree.
    fn reach_of(&mut self, branch: Branch) -> Option<Reach> {
        if let known @ Some(_) = self.tree.reach(branch) {
            return known;
        }
        let parts: Vec<Reach> = match branch {
            Branch::Leaf(leaf) => {
                let spans = self.tree.leaf(leaf)?.spans.iter();
                spans.map(|span| Reach { least: span.left(), most: span.right() }).collect()
            }
            Branch::Node(_) => {
                let kids = self.tree.kids(branch);
                kids.into_iter().filter_map(|kid| self.reach_of(kid)).collect()
            }
        };
        let wider = |a: Reach, b: Reach| Reach {
            least: if self.compare_left(b.least, a.least) == Ordering::Less { b.least } else { a.least },
            most: if self.compare_right(b.most, a.most) == Ordering::Greater { b.most } else { a.most },
        };
        let reach = parts.into_iter().reduce(wider);
        self.tree.set_reach(branch, reach);
        reach
    }

    fn find_in_leaf(
        &self,
        leaf: u32,
        at: usize,
        forwards: bool,
        span_reaches: &dyn Fn(&Self, &Span<C>) -> bool,
    ) -> Option<Place> {
        let spans = &self.tree.leaf(leaf)?.spans;
        let at = at.min(spans.len());
        let test = |(_, span): &(usize, &Span<C>)| span_reaches(self, span);
        let found = match forwards {
            true => spans.iter().enumerate().skip(at).find(test),
            false => spans.iter().enumerate().take(at).rev().find(test),
        };
        found.map(|(span, _)| Place { leaf, span, offset: 0 })
    }
}
