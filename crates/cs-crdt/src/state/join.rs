//! Joining two states of a document (CRDT-8).
//!
//! Each kind of value has its own `join`. This module answers what all of these need to know, such
//! as whether the other state has removed a dot. It also inserts missing items into a sequence.
//!
//! A dot stays alive if both states have it alive. It also does if one has it alive, and the other
//! has not seen it.

use alloc::vec::Vec;
use core::cell::Cell;

use crate::{
    actor::{Actors, Dot},
    state::context::Context,
    state::dots::Dots,
    state::sequence::{Items, Sequence, Span},
};

/// A join of another state into our own.
#[derive(Clone, Copy)]
pub(crate) struct Join<'a> {
    pub(crate) ours: &'a Context,
    pub(crate) theirs: &'a Context,
    /// If the other state is an update, the old dots that are still alive there.
    pub(crate) kept: Option<&'a Kept>,
    pub(crate) actors: &'a Actors,
    /// Set if an update does not fit our state. Updates of honest replicas always fit.
    pub(crate) has_failed: &'a Cell<bool>,
}

/// Dots that are alive in the state that an update was made of, and not written in the update.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Kept {
    /// Values, marks and characters.
    pub(crate) alive: Dots,
    /// Spots of tree nodes that no later move replaced. The spots of removed nodes are only here.
    pub(crate) claims: Dots,
}

impl Kept {
    pub(crate) fn add(&mut self, other: Self) {
        self.alive = self.alive.iter().chain(other.alive.iter()).collect();
        self.claims = self.claims.iter().chain(other.claims.iter()).collect();
    }
}

/// The parts of an update other than its state, which holds only what is new.
#[derive(Clone, Debug)]
pub(crate) struct Update {
    /// The update holds what is new since this version. A replica that joins the update must have
    /// reached this version.
    pub(crate) base: Context,
    pub(crate) kept: Kept,
}

impl Join<'_> {
    /// Whether our state has not seen a dot. Then we take it from the other state.
    pub(crate) fn is_new(&self, dot: Dot) -> bool {
        !self.ours.contains(dot)
    }

    /// Whether the other state has removed `dot`, given that it does not hold it. That is so if it
    /// has seen the dot, unless it is an update that lists the dot as kept.
    pub(crate) fn settles(&self, dot: Dot) -> bool {
        self.settles_run(dot, 1).0
    }

    /// Returns `settles(first)`, and how many consecutive dots have the same answer, at most
    /// `count`.
    pub(crate) fn settles_run(&self, first: Dot, count: u64) -> (bool, u64) {
        self.run(first, count, self.kept.map(|kept| &kept.alive))
    }

    /// As [`settles`](Self::settles), for the spots of a tree's node.
    pub(crate) fn settles_claim(&self, spot: Dot) -> bool {
        self.run(spot, 1, self.kept.map(|kept| &kept.claims)).0
    }

    fn run(&self, first: Dot, count: u64, kept: Option<&Dots>) -> (bool, u64) {
        let seen = (self.theirs.last(first.actor) + 1).saturating_sub(first.counter);
        match (seen, kept) {
            (0, _) => (false, count),
            (seen, None) => (true, count.min(seen)),
            (seen, Some(kept)) => {
                let (is_kept, count) = kept.stretch(first, count.min(seen));
                (!is_kept, count)
            }
        }
    }

    /// Records a failure if the other state is an update and `is_true` returns `false`. Snapshots
    /// are checked when they are read.
    pub(crate) fn expect(&self, is_true: impl FnOnce() -> bool) {
        if self.kept.is_some() && !is_true() {
            self.has_failed.set(true);
        }
    }
}

/// Adds to `own` every item of `other` that it lacks, each after the neighbours that it names.
pub(crate) fn adopt<C: Items + Clone>(own: &mut Sequence<C>, other: Sequence<C>, join: Join<'_>) {
    let missing: Vec<Span<C>> = other.spans().flat_map(|span| absent_parts(own, span)).collect();
    join.expect(|| missing.iter().all(|span| join.is_new(span.id())));
    let failed = place_all(own, missing, join.actors);
    join.expect(|| failed == 0);
}

/// The parts of `span` whose items `own` lacks.
fn absent_parts<C: Items + Clone>(own: &Sequence<C>, span: &Span<C>) -> Vec<Span<C>> {
    let count = span.items.len();
    let mut parts = Vec::new();
    let mut from = 0;
    while from < count {
        let known = own.contains(span.id().plus(from.into()));
        let mut to = from + 1;
        while to < count && own.contains(span.id().plus(to.into())) == known {
            to += 1;
        }
        if !known {
            let mut items = span.items.clone();
            items.split_off(to);
            let items = items.split_off(from);
            let left = if from == 0 { span.left() } else { Some(span.id().plus(u64::from(from) - 1)) };
            parts.push(Span::new(span.id().plus(from.into()), left, span.right(), items));
        }
        from = to;
    }
    parts
}

/// Inserts runs, each after the runs that hold its neighbours: depth first, with a stack on the
/// heap. Returns how many failed, because their neighbours are unknown or form a cycle.
pub(crate) fn place_all<C: Items>(
    own: &mut Sequence<C>,
    mut missing: Vec<Span<C>>,
    actors: &Actors,
) -> usize {
    if missing.is_empty() {
        return 0;
    }
    missing.sort_by_key(|span| span.id());
    let ranges: Vec<(Dot, u64)> = missing.iter().map(|span| (span.id(), span.items.len().into())).collect();
    let mut missing: Vec<Option<Span<C>>> = missing.into_iter().map(Some).collect();
    let (mut failed, mut left) = (0, missing.len());
    let mut stack = Vec::new();
    for (first, (begin, _)) in ranges.iter().enumerate() {
        stack.push(first);
        while let Some(&top) = stack.last() {
            let Some(Some(span)) = missing.get(top) else {
                stack.pop();
                continue;
            };
            // All runs before this one are done already. So runs of a single author never wait.
            let open = |dot: Dot| if dot < *begin { None } else { holder(&ranges, dot) };
            let waits = |dot: Dot| open(dot).filter(|at| matches!(missing.get(*at), Some(Some(_))));
            match [span.left(), span.right()].into_iter().flatten().find_map(waits) {
                Some(next) if next != top && stack.len() <= left => stack.push(next),
                _ => {
                    stack.pop();
                    if let Some(span) = missing.get_mut(top).and_then(Option::take) {
                        left -= 1;
                        failed += usize::from(!own.insert(span, actors));
                    }
                }
            }
        }
    }
    failed
}

/// The range that holds `dot`.
fn holder(ranges: &[(Dot, u64)], dot: Dot) -> Option<usize> {
    let at = ranges.partition_point(|range| range.0 <= dot).checked_sub(1)?;
    let (first, count) = ranges.get(at)?;
    (first.actor == dot.actor && dot.counter - first.counter < *count).then_some(at)
}
