//! Records of what an edit does, made just before it is applied. Undo reverses them.

use alloc::{boxed::Box, string::String, vec::Vec};

use crate::{
    actor::Dot,
    change::{Action, Edit, Kind},
    document::Document,
    path::Hop,
    state::context::Seen,
    state::fold::Fold,
    state::marks::{Anchor, Mark},
    state::slot::Slot,
    value::{Scalar, Value},
};

/// The effect of one edit, and its place.
#[derive(Clone, Debug)]
pub(crate) struct Step {
    pub(crate) hops: Vec<Hop>,
    pub(crate) did: Did,
}

#[derive(Clone, Debug)]
pub(crate) enum Did {
    /// Wrote to or cleared a place: its content before, and the dots that the edit removed.
    Replaced(Box<Slot>, Seen),
    /// Wrote a whole value, or removed one: the content before, and the value afterwards. See `intact`.
    Wrote(Box<Slot>, Box<Option<Value>>),
    /// `made`: the edit created the counter.
    Added {
        by: i64,
        made: bool,
    },
    /// Removed a counter, which changed its place `by` this.
    Dropped {
        by: i64,
    },
    Member {
        member: Scalar,
        was_in: bool,
    },
    Inserted {
        first: Dot,
        count: u64,
    },
    Characters(Vec<(Dot, String)>),
    /// Removed characters of one run, and made them gone (CRDT-23).
    TookBack(Dot, String),
    Elements(Vec<(Dot, Slot)>),
    Moved {
        element: Dot,
        item: Dot,
    },
    /// Wrote to a fold register or dropped it. `gone`: the writes that it replaced.
    Folded {
        fold: Fold,
        wrote: Option<Box<[Scalar]>>,
        gone: Vec<Box<[Scalar]>>,
    },
    /// Pieces of text: the first and last character, and the value that they had for the key.
    Marked {
        dot: Dot,
        key: Box<str>,
        pieces: Vec<(Dot, Dot, Scalar)>,
    },
    Planted(Dot),
    /// `woken`: the node had been removed, and the move brought it back.
    Grafted {
        node: Dot,
        spot: Dot,
        woken: bool,
    },
    Pruned(Vec<Dot>),
    /// Brought back a removed node.
    Woken(Dot),
    Nothing,
}

impl Step {
    /// Adds what `edit` will do to `steps`. It must be called before the edit is applied with
    /// `dot`.
    pub(crate) fn note(steps: &mut Vec<Self>, hops: &[Hop], edit: &Edit, dot: Dot, document: &Document) {
        let did = match &edit.action {
            Action::Insert { .. } | Action::Splice { .. } => {
                Did::Inserted { first: dot, count: edit.action.width() }
            }
            _ => Self::changed(document.state.root.at(hops), edit, dot, document),
        };
        Self::push(steps, hops, did);
    }

    /// Adds an effect to `steps`. Insertions with consecutive dots in one place become one step.
    pub(crate) fn push(steps: &mut Vec<Self>, hops: &[Hop], did: Did) {
        if let Did::Inserted { first: next, count: more } = did
            && let Some(Self { hops: own, did: Did::Inserted { first, count } }) = steps.last_mut()
            && first.plus(*count) == next
            && own == hops
        {
            return *count += more;
        }
        // The steps are kept for long, and most transactions have one.
        steps.reserve_exact(usize::from(steps.is_empty()));
        steps.push(Self { hops: hops.to_vec(), did });
    }

    /// Returns the effect of an edit that inserts no elements or characters.
    fn changed(slot: Option<&Slot>, edit: &Edit, dot: Dot, document: &Document) -> Did {
        let rare = slot.and_then(Slot::rare);
        let counter = slot.and_then(Slot::parts).map(|parts| &parts.counter).filter(|c| !c.is_empty());
        let is_alive = |node: Dot| rare.is_some_and(|rare| rare.tree.is_alive(node));
        let replaced = || Did::Replaced(Box::new(slot.cloned().unwrap_or_default()), edit.seen.clone());
        match &edit.action {
            Action::Increment(by) => Did::Added { by: *by, made: counter.is_none() },
            Action::Drop(Kind::Counter) => counter.map_or(Did::Nothing, |counter| {
                let by = counter.total().saturating_neg().clamp(i64::MIN.into(), i64::MAX.into());
                Did::Dropped { by: by as i64 }
            }),
            Action::Add(member) | Action::Discard(member) => {
                let was_in = slot.and_then(Slot::parts).is_some_and(|parts| parts.set.contains(member));
                Did::Member { member: member.clone(), was_in }
            }
            Action::Remove { first, count } => {
                match slot.and_then(Slot::text).filter(|text| text.runs.contains(*first)) {
                    Some(text) => Did::Characters(text.slices(*first, *count)),
                    None => {
                        let list = slot.and_then(Slot::list);
                        let elements = (0..*count).map(|at| first.plus(at));
                        let live = elements.filter_map(|dot| Some((dot, list?.element(dot)?.clone())));
                        Did::Elements(live.filter(|(_, slot)| slot.has_content()).collect())
                    }
                }
            }
            Action::Move { element, .. } => {
                let item = rare.map_or(*element, |rare| rare.moves.item_of(*element));
                Did::Moved { element: *element, item }
            }
            Action::Fold { fold, .. } => Self::folded(slot, *fold, edit, document),
            Action::Drop(kind) => {
                Fold::of(*kind).map_or_else(replaced, |fold| Self::folded(slot, fold, edit, document))
            }
            Action::Mark { mark, .. } => Self::marked(slot, mark, dot, document),
            Action::Plant(_) => Did::Planted(dot),
            Action::Graft { node, .. } => {
                let spot = rare.and_then(|rare| rare.tree.nodes.get(node)).and_then(|node| node.at);
                let woken = !is_alive(*node);
                spot.map_or(Did::Nothing, |spot| Did::Grafted { node: *node, spot, woken })
            }
            Action::Prune(nodes) => {
                Did::Pruned(nodes.iter().copied().filter(|node| is_alive(*node)).collect())
            }
            Action::Touch(node) if !is_alive(*node) => Did::Woken(*node),
            Action::Touch(_) => Did::Nothing,
            _ => replaced(),
        }
    }

    /// The write of an edit to a fold register, and the writes that it replaces.
    fn folded(slot: Option<&Slot>, fold: Fold, edit: &Edit, document: &Document) -> Did {
        let wrote = if let Action::Fold { values, .. } = &edit.action { Some(values.clone()) } else { None };
        let folds = slot.and_then(Slot::rare).map(|rare| &rare.folds);
        let gone = folds.map(|folds| {
            let is_own = |actor| document.is_own(actor);
            folds.again(fold, &document.state.actors, is_own, |dot| edit.seen.covers(dot))
        });
        Did::Folded { fold, wrote, gone: gone.unwrap_or_default() }
    }

    /// The values that the characters under a mark had for its key.
    fn marked(slot: Option<&Slot>, mark: &Mark, dot: Dot, document: &Document) -> Did {
        let Some(text) = slot.and_then(Slot::text) else { return Did::Nothing };
        let index = |dot: Option<Dot>, edge: usize| match dot {
            Some(dot) => text.runs.index_of(dot).unwrap_or(edge),
            None => edge,
        };
        let after = |anchor: Anchor| usize::from(matches!(anchor, Anchor::After(_)));
        let from = index(mark.from.dot(), 0) + after(mark.from);
        let to = (index(mark.to.dot(), text.len()) + after(mark.to)).min(text.len());
        let spans = slot.and_then(Slot::rare).map(|rare| rare.marks.resolve(text, &document.state.actors));
        let mut pieces = Vec::new();
        let mut piece = |range: core::ops::Range<usize>, value: Scalar| {
            let ends = text
                .runs
                .dot_of_visible(range.start)
                .zip(text.runs.dot_of_visible(range.end.wrapping_sub(1)));
            if let Some((first, last)) = ends.filter(|_| range.start < range.end) {
                pieces.push((first, last, value));
            }
        };
        let mut at = from;
        for span in spans.into_iter().flatten().filter(|span| *span.key == *mark.key) {
            let range = span.range.start.max(from)..span.range.end.min(to);
            if range.start < range.end {
                piece(at..range.start, Scalar::Null);
                at = range.end;
                piece(range, span.value);
            }
        }
        piece(at..to, Scalar::Null);
        Did::Marked { dot, key: mark.key.clone(), pieces }
    }
}
