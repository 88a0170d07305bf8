//! Lists, whose elements can hold values of any kind.
//!
//! An element is there while it has a scalar, a set, a counter, a flag or a fold register
//! (CRDT-17). It is also there while it has the own mark of a map, list, text or tree. So an edit
//! inside an element does not bring it back after a concurrent removal. There are two exceptions:
//!
//! - An edit that writes the only member of a map in a list also writes that map's own mark again.
//!   So this map stays.
//! - In an element that a hidden change inserted (CRDT-10), edits by others are shown.
//!
//! In maps, edits inside a removed member do bring it back, unless the schema says that removing
//! wins (CRDT-15). A record follows CRDT-28, in lists and in maps.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};

use crate::{
    actor::{Actors, Dot},
    state::context::Seen,
    state::elements::{RUN_ITEMS_MAX, Run},
    state::entries::Entries,
    state::join::{Join, adopt},
    state::moves::Position,
    state::sequence::{Items as _, Sequence, Span},
    state::slot::Slot,
};

/// A list. Like a map, it is identified by its place. It exists while its own mark or any element
/// is alive.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct List {
    pub(crate) presence: Entries<()>,
    pub(crate) runs: Sequence<Run>,
    /// Elements that hold something and are not shown at their own position. They were moved, or
    /// were removed while others edited them. With this set, a removal need not walk through all
    /// removed elements.
    aside: BTreeSet<Dot>,
}

impl List {
    pub(crate) fn is_live(&self) -> bool {
        !self.presence.is_empty() || self.runs.visible() > 0
    }

    /// See [`Slot::holds_any`].
    pub(crate) fn holds_any(&self) -> bool {
        self.is_live() || !self.aside.is_empty()
    }

    pub(crate) fn is_blank(&self) -> bool {
        self.presence.is_empty() && self.runs.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.runs.visible()
    }

    pub(crate) fn element(&self, dot: Dot) -> Option<&Slot> {
        let (run, offset) = self.runs.find(dot)?;
        run.get(offset)
    }

    /// Live elements with their dots, in the order in which they are shown.
    pub(crate) fn live_elements(&self) -> impl Iterator<Item = (Dot, &Slot)> {
        self.runs.shown_spans().flat_map(move |span| {
            span.items.shown().filter_map(move |(at, slot)| match slot.position() {
                Position::Carrier { element, .. } => Some((element, self.element(element)?)),
                Position::Home | Position::Away => Some((span.id().plus(at.into()), slot)),
            })
        })
    }

    /// All elements that have content, shown or not. Some of the returned ones may have none.
    pub(crate) fn alive(&self) -> impl Iterator<Item = (Dot, &Slot)> {
        let shown = self.runs.shown_spans();
        let shown = shown.flat_map(|span| (0..).map(|at| span.id().plus(at)).zip(span.items.slots()));
        shown.chain(self.aside())
    }

    /// Elements that were removed while others edited in them.
    pub(crate) fn remains(&self) -> impl Iterator<Item = (Dot, &Slot)> {
        self.aside().filter(|(_, slot)| !slot.is_element() && (slot.is_live() || slot.has_remains()))
    }

    /// Removed records that still have their members (CRDT-28).
    pub(crate) fn shelved(&self) -> impl Iterator<Item = (Dot, &Slot)> {
        self.aside().filter(|(_, slot)| slot.has_content() && !slot.is_live())
    }

    fn aside(&self) -> impl Iterator<Item = (Dot, &Slot)> {
        self.aside.iter().filter_map(|dot| Some((*dot, self.element(*dot)?)))
    }

    /// The element that is shown at `index`.
    pub(crate) fn element_at(&self, index: usize) -> Option<Dot> {
        Some(self.element_of(self.runs.dot_of_visible(index)?))
    }

    /// The element that an item shows: an element that was moved there, or the item's own.
    pub(crate) fn element_of(&self, item: Dot) -> Dot {
        match self.position(item) {
            Position::Carrier { element, .. } => element,
            Position::Home | Position::Away => item,
        }
    }

    /// The elements that some items show. Both are given as runs.
    pub(crate) fn elements_of(&self, items: Vec<(Dot, u64)>) -> Vec<(Dot, u64)> {
        let mut elements: Vec<(Dot, u64)> = Vec::new();
        for (first, count) in items {
            for at in 0..count {
                let element = self.element_of(first.plus(at));
                match elements.last_mut() {
                    Some(last) if last.0.plus(last.1) == element => last.1 += 1,
                    _ => elements.push((element, 1)),
                }
            }
        }
        elements
    }

    pub(crate) fn position(&self, item: Dot) -> Position {
        self.element(item).map(Slot::position).unwrap_or_default()
    }

    pub(crate) fn set_position(&mut self, item: Dot, position: Position) {
        self.edit_element(item, |slot| slot.set_position(position));
    }

    /// Whether anything alive is in the element, wherever it is shown.
    pub(crate) fn is_alive(&self, element: Dot) -> bool {
        self.element(element).is_some_and(Slot::is_element)
    }

    pub(crate) fn edit_element<R>(&mut self, dot: Dot, edit: impl FnOnce(&mut Slot) -> R) -> Option<R> {
        let edit = |slot: &mut Slot| (edit(slot), is_aside(slot));
        let (result, is_aside) = self.runs.edit_item(dot, |run, offset| run.edit(offset, edit))??;
        match is_aside {
            true => self.aside.insert(dot),
            false => !self.aside.is_empty() && self.aside.remove(&dot),
        };
        Some(result)
    }

    /// Computes `aside` again, after all elements changed.
    fn find_aside(&mut self) {
        let unshown = |span: &Span<Run>| {
            let first = span.id();
            let held = span.items.unshown().filter(|(_, slot)| slot.holds_any());
            held.map(|(at, _)| first.plus(at.into())).collect::<Vec<Dot>>()
        };
        self.aside = self.runs.spans().flat_map(unshown).collect();
    }

    /// Makes a list from the parts that a snapshot has.
    pub(crate) fn of(presence: Entries<()>, runs: Sequence<Run>) -> Self {
        let mut list = Self { presence, runs, aside: BTreeSet::new() };
        list.find_aside();
        list
    }

    /// Takes out the newest items, to which nothing refers.
    pub(crate) fn take_back(&mut self, first: Dot, count: u64) {
        self.runs.take_back(first, count);
        self.aside.retain(|dot| dot.actor != first.actor || *dot < first || *dot >= first.plus(count));
    }

    /// Inserts `slots` with dots from `id` on. Returns whether it had an effect.
    pub(crate) fn insert(
        &mut self,
        id: Dot,
        left: Option<Dot>,
        right: Option<Dot>,
        slots: impl IntoIterator<Item = Slot, IntoIter: ExactSizeIterator>,
        actors: &Actors,
    ) -> bool {
        let mut rest = slots.into_iter();
        let (mut id, mut left) = (id, left);
        while rest.len() > 0 {
            let count = rest.len().min(RUN_ITEMS_MAX);
            let run = match count {
                1 => rest.next().unwrap_or_default().into(),
                _ => Run::new(rest.by_ref().take(count).collect()),
            };
            let count = count as u64;
            if !self.runs.insert(Span::new(id, left, right, run), actors) {
                return false;
            }
            left = Some(id.plus(count - 1));
            id = id.plus(count);
        }
        true
    }

    /// Clears what `seen` covers in the elements `first .. first + count`.
    pub(crate) fn remove(&mut self, first: Dot, count: u64, seen: &Seen) {
        let aside = &mut self.aside;
        self.runs.edit_within(first, count, |id, run, range| {
            let mut clear = |at: u32, slot: &mut Slot| {
                slot.clear(seen);
                let dot = id.plus(at.into());
                if is_aside(slot) {
                    aside.insert(dot)
                } else {
                    aside.remove(&dot)
                };
            };
            match range.len() {
                1 => drop(run.edit(range.start, |slot| clear(range.start, slot))),
                _ => run.edit_each(range, clear),
            }
        });
    }

    pub(crate) fn clear(&mut self, seen: &Seen) {
        self.presence.clear(seen);
        let aside: Vec<Dot> = self.aside.iter().copied().collect();
        for (first, count) in self.runs.dots_of_visible(0, self.len()).unwrap_or_default() {
            self.remove(first, count, seen);
        }
        aside.into_iter().for_each(|dot| self.remove(dot, 1, seen));
    }

    /// Forgets removed elements, and the former positions of moved ones (CRDT-20).
    pub(crate) fn compact(&mut self, actors: &Actors) {
        let stays = |slot: &Slot| slot.is_live() || slot.has_remnant();
        // The moves of these elements need their carriers.
        let remains: BTreeSet<Dot> = self.remains().filter(|(_, it)| stays(it)).map(|(dot, _)| dot).collect();
        self.retain(|_, slot| {
            slot.compact(actors);
            match slot.position() {
                Position::Carrier { shown, element } => shown || remains.contains(&element),
                Position::Home | Position::Away => stays(slot),
            }
        });
    }

    /// Forgets items that hold nothing and are not `needed`. The first one of each stretch stays,
    /// as a blank item (CRDT-26).
    pub(crate) fn trim(&mut self, needed: &BTreeSet<Dot>) {
        let mut follows_removed = false;
        self.retain(|dot, slot| {
            let is_removed = !slot.holds_any() && !needed.contains(&dot);
            match is_removed {
                true => *slot = Slot::BLANK,
                false => slot.trim(),
            }
            !core::mem::replace(&mut follows_removed, is_removed) || !is_removed
        });
    }

    /// Calls `keep` with each item in order, and forgets those for which it returns `false`.
    fn retain(&mut self, mut keep: impl FnMut(Dot, &mut Slot) -> bool) {
        self.runs.compact(|first, run| {
            let mut parts: Vec<(u32, Option<Vec<Slot>>)> = Vec::new();
            for (at, mut slot) in (0..).zip(run.into_slots()) {
                let kept = keep(first.plus(at), &mut slot);
                match parts.last_mut() {
                    Some((count, Some(slots))) if kept => {
                        *count += 1;
                        slots.push(slot);
                    }
                    _ => parts.push((1, kept.then(|| Vec::from([slot])))),
                }
            }
            parts.into_iter().map(|(count, slots)| (count, slots.map(Run::new))).collect()
        });
        self.runs.edit_all(|_, run| run.fit());
        self.find_aside();
    }

    pub(crate) fn note(&self, seen: &mut Seen) {
        self.presence.note(seen);
        self.alive().for_each(|(_, slot)| slot.note(seen));
    }

    pub(crate) fn join(&mut self, other: Self, join: Join<'_>) {
        self.presence.join(other.presence, join);
        let mut shared: BTreeMap<Dot, Slot> = BTreeMap::new();
        let mut others = other.runs;
        let runs = &self.runs;
        others.edit_all(|first, run| {
            run.edit_each(0..run.len(), |at, slot| {
                let dot = first.plus(at.into());
                if runs.contains(dot) {
                    shared.insert(dot, core::mem::take(slot));
                } else if join.kept.is_some() && slot.is_wide() {
                    // The sequences of an update have no order until they are joined.
                    let new = core::mem::take(slot);
                    slot.join(new, join);
                }
            });
        });
        adopt(&mut self.runs, others, join);
        if join.kept.is_some() {
            // An update may have removed something in elements that it does not name.
            self.runs.edit_all(|first, run| {
                run.edit_each(0..run.len(), |at, own| {
                    let dot = first.plus(at.into());
                    if !join.is_new(dot) {
                        own.join(shared.remove(&dot).unwrap_or_default(), join);
                    }
                });
            });
        } else {
            for (dot, slot) in shared {
                self.edit_element(dot, |own| own.join(slot, join));
            }
        }
        self.find_aside();
    }
}

/// Whether an element holds something and is not shown at its own position.
fn is_aside(slot: &Slot) -> bool {
    slot.holds_any() && !slot.is_shown()
}
