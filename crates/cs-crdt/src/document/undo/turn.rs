//! Reverses each edit, as far as its effect is still there.

use alloc::{boxed::Box, string::String, vec::Vec};
use core::ops::Range;

use super::step::{Did, Step};
use crate::{
    actor::Dot,
    change::{Action, Edit, Kind},
    document::transaction::Transaction,
    fault::EditError,
    path::Hop,
    state::context::Seen,
    state::fold::Fold,
    state::marks::Expand,
    state::slot::Slot,
    state::stretches::Stretches,
    state::tree::Target,
    value::Scalar,
};

/// The items that the edits of a transaction have removed. They are listed only when the next
/// removal needs them, since most transactions have one.
#[derive(Debug, Default)]
pub(crate) struct Removed {
    /// Maps each item to itself.
    items: Stretches,
    /// How many edits are listed.
    edits: usize,
}

impl Removed {
    /// Returns the items that `edits` remove. Earlier calls must have had a prefix of them.
    pub(crate) fn by(&mut self, edits: &[Edit]) -> &Stretches {
        for edit in edits.iter().skip(self.edits) {
            if let Action::Remove { first, count } = edit.action {
                self.items.insert(first, count, first);
            }
        }
        self.edits = edits.len();
        &self.items
    }
}

impl Transaction<'_> {
    pub(crate) fn turn_back(&mut self, step: &Step) -> Result<(), EditError> {
        let hops = &*step.hops;
        if !self.is_reachable(hops) {
            return Ok(());
        }
        let is_intact = self.document.has_intact_undo();
        match &step.did {
            Did::Replaced(was, seen) => {
                self.replaced = Some(seen.clone());
                let result = self.put_back(hops, was);
                self.replaced = None;
                result
            }
            Did::Wrote(was, wrote) => self.unwrite(hops, was, (**wrote).as_ref()),
            Did::Added { .. } if is_intact && !self.has_counter(hops) => Ok(()),
            Did::Added { by, made } => self.subtract(hops, *by, *made),
            Did::Dropped { by } => self.subtract(hops, *by, false),
            Did::Member { member, was_in } => self.turn_member(hops, member, *was_in),
            Did::Inserted { first, count } if is_intact => self.uninsert(hops, *first, *count),
            Did::Inserted { first, count } => self.take_out(hops, *first, *count),
            Did::Characters(slices) => {
                slices.iter().try_for_each(|(first, text)| self.bring_back(hops, *first, text))
            }
            Did::TookBack(first, text) => self.bring_back(hops, *first, text),
            Did::Elements(elements) => elements.iter().try_for_each(|(dot, was)| {
                let mut child = hops.to_vec();
                child.push(Hop::Element(*dot));
                // A compaction may have dropped it.
                if self.slot(&child).is_some() { self.revive(&child, was) } else { Ok(()) }
            }),
            Did::Moved { element, .. } if is_intact && self.is_moved_by_others(hops, *element) => Ok(()),
            Did::Moved { element, item } => {
                let right = self.slot(hops).and_then(Slot::list).and_then(|list| list.runs.after(*item));
                right.map_or(Ok(()), |right| self.move_between(hops, *element, Some(*item), right))
            }
            Did::Folded { fold, wrote, gone } => self.unfold(hops, *fold, wrote.as_deref(), gone),
            Did::Marked { dot, key, pieces } => self.unmark_pieces(hops, *dot, key, pieces),
            Did::Planted(node) => {
                let mut place = hops.to_vec();
                place.push(Hop::Element(*node));
                match self.prune_at(&place) {
                    Err(EditError::NotFound) => Ok(()),
                    result => result,
                }
            }
            Did::Grafted { node, spot, woken } => {
                let is_removed = *woken || !self.tree(hops).is_ok_and(|tree| tree.is_alive(*node));
                self.ungraft(hops, *node, *spot)?;
                if is_removed { self.let_go(hops, *node) } else { Ok(()) }
            }
            Did::Pruned(nodes) => nodes.iter().try_for_each(|node| {
                if self.tree(hops).ok().and_then(|tree| tree.content(*node)).is_none() {
                    return Ok(());
                }
                let seen = self.alive_seen(hops, *node);
                self.emit(hops, seen, Action::Touch(*node))
            }),
            Did::Woken(node) => self.let_go(hops, *node),
            Did::Nothing => Ok(()),
        }
    }

    /// Removes this replica's own dots that keep a node alive.
    fn let_go(&mut self, hops: &[Hop], node: Dot) -> Result<(), EditError> {
        let own = self.own(&self.alive_seen(hops, node));
        if own.is_empty() { Ok(()) } else { self.emit(hops, own, Action::Prune(Vec::from([node]))) }
    }

    /// The dots of `seen` that are this replica's own.
    fn own(&self, seen: &Seen) -> Seen {
        let dots = seen.iter().map(|(actor, counter)| Dot::new(actor, counter));
        dots.filter(|dot| self.is_own(*dot)).collect()
    }

    pub(crate) fn is_own(&self, dot: Dot) -> bool {
        self.document.is_own(dot.actor)
    }

    /// Whether a place exists or can be created. Missing maps on the way can be created, but
    /// elements and nodes cannot.
    fn is_reachable(&self, hops: &[Hop]) -> bool {
        let elements = (1..=hops.len()).filter_map(|length| hops.get(..length));
        let mut elements = elements.filter(|hops| matches!(hops.last(), Some(Hop::Element(_))));
        elements.all(|hops| self.slot(hops).is_some())
    }

    /// Reverses a write or a clear of a place. Removes what the edit wrote, and brings back what it
    /// replaced, unless others have written there.
    ///
    /// Everything of this replica that is there now comes from this edit, even if an undo gave it
    /// new dots. The reason is that the edit removed all that was there, and that later edits of
    /// this replica are undone first.
    ///
    /// Characters of others that this replica brought back are not its own, and stay.
    fn put_back(&mut self, hops: &[Hop], was: &Slot) -> Result<(), EditError> {
        let own = self.own(&self.slot(hops).map(Slot::seen).unwrap_or_default());
        let mut kept = Vec::new();
        self.slot(hops).iter().for_each(|slot| self.brought_back(hops, slot, &mut kept));
        let others = self
            .slot(hops)
            .is_some_and(|slot| slot.register().dots().any(|dot| !self.document.is_own(dot.actor)));
        let old = was.winner(&self.document.state.actors).filter(|(dot, _)| self.was_replaced(*dot));
        let old = old.map(|(_, written)| written.scalar.clone());
        let is_overruled = others && old.is_some();
        match old {
            Some(old) if !others => self.emit(hops, own, Action::Put(old))?,
            _ if !own.is_empty() => self.emit(hops, own, Action::Clear)?,
            _ => {}
        }
        if is_overruled {
            self.repeat_member(hops)?;
        }
        self.revive_parts(hops, was)?;
        // A redo must not remove them, so this is not recorded as a step of the undo.
        let steps = core::mem::take(&mut self.reverse);
        let result = kept.iter().try_for_each(|(hops, first, text)| self.bring_back(hops, *first, text));
        self.reverse = steps;
        result
    }

    /// Finds characters of others that are there because this replica brought them back. Recursion
    /// is bounded by the document's depth.
    fn brought_back(&self, hops: &[Hop], slot: &Slot, found: &mut Vec<(Vec<Hop>, Dot, String)>) {
        let below = |hop: Hop| hops.iter().cloned().chain([hop]).collect::<Vec<Hop>>();
        for (key, child) in slot.map().into_iter().flat_map(|map| map.live_children()) {
            self.brought_back(&below(Hop::Key(key.into())), child, found);
        }
        for (dot, child) in slot.list().into_iter().flat_map(|list| list.live_elements()) {
            self.brought_back(&below(Hop::Element(dot)), child, found);
        }
        let Some((text, rare)) = slot.text().zip(slot.rare()) else { return };
        for (copy, count, first) in rare.returned.parts()[0].iter() {
            if self.is_own(copy) && !self.is_own(rare.returned.first_of(first)) {
                let shown = text.slices(copy, count).into_iter();
                found.extend(shown.map(|(first, text)| (hops.to_vec(), first, text)));
            }
        }
    }

    /// Reverses an increment. Removes the counter if the increment created it and nothing else
    /// counts in it.
    fn subtract(&mut self, hops: &[Hop], by: i64, made: bool) -> Result<(), EditError> {
        let counter = self.slot(hops).and_then(Slot::parts).map(|parts| &parts.counter);
        let is_all = counter.is_some_and(|counter| counter.total() == i128::from(by));
        let seen = self.slot(hops).map(|slot| slot.seen_of(Kind::Counter)).unwrap_or_default();
        if made && is_all && seen.iter().all(|(actor, _)| self.document.is_own(actor)) {
            return self.emit(hops, seen, Action::Drop(Kind::Counter));
        }
        self.emit(hops, Seen::default(), Action::Increment(by.saturating_neg()))
    }

    pub(crate) fn turn_member(
        &mut self,
        hops: &[Hop],
        member: &Scalar,
        wanted: bool,
    ) -> Result<(), EditError> {
        let set = self.slot(hops).and_then(Slot::parts).map(|parts| &parts.set);
        let (is_in, seen) =
            set.map_or((false, Seen::default()), |set| (set.contains(member), set.seen(member)));
        match (wanted, is_in) {
            (true, false) => self.emit(hops, seen, Action::Add(member.clone())),
            (false, true) => {
                // If others added the member too, it stays.
                let own = self.own(&seen);
                if own.is_empty() { Ok(()) } else { self.emit(hops, own, Action::Discard(member.clone())) }
            }
            _ => Ok(()),
        }
    }

    /// Removes items that this replica inserted, or their latest copies. Typed characters that are
    /// not copies become gone (CRDT-23). So if others removed them at the same time, their undo
    /// does not bring them back.
    pub(super) fn take_out(&mut self, hops: &[Hop], first: Dot, count: u64) -> Result<(), EditError> {
        if let Some(text) = self.text_mut(hops) {
            text.runs.seek_dot(first);
        }
        self.removed.by(&self.draft.edits);
        let mut rest = first.counter..first.counter + count;
        while let Some((first, count, is_copy)) = self.next_run(hops, first.actor, &mut rest) {
            let Some(slot) = self.slot(hops) else { return Ok(()) };
            if let Some(text) = slot.text().filter(|text| text.runs.contains(first)) {
                if !text.shows_any(first, count) {
                    continue;
                }
                let all = [first.plus(count - 1)].into_iter().filter(|_| !is_copy);
                self.emit(hops, all.collect(), Action::Remove { first, count })?;
            } else if let Some(list) = slot.list() {
                let mut seen = Seen::default();
                let elements = (0..count).filter_map(|at| list.element(first.plus(at)));
                elements.for_each(|slot| slot.note(&mut seen));
                if !seen.is_empty() {
                    self.emit(hops, seen, Action::Remove { first, count })?;
                }
            }
        }
        Ok(())
    }

    /// Takes items of an author from the front of `counters`, as long as their latest names are
    /// consecutive. Returns the first name, their number, and whether they are copies.
    fn next_run(&self, hops: &[Hop], actor: u32, counters: &mut Range<u64>) -> Option<(Dot, u64, bool)> {
        let slot = (!counters.is_empty()).then(|| self.slot(hops))??;
        let returned = slot.rare().map(|rare| &rare.returned);
        let mut run: Option<(Dot, u64, bool)> = None;
        for counter in counters.clone() {
            let dot = Dot::new(actor, counter);
            // A character that is shown has no copy.
            let is_shown = slot.text().is_some_and(|text| text.shows_any(dot, 1));
            let dot = if is_shown { dot } else { self.name_now(returned, dot) };
            // A compaction may have dropped some.
            let is_there = is_shown
                || slot.text().is_some_and(|text| text.runs.contains(dot))
                || slot.list().is_some_and(|list| list.runs.contains(dot));
            if is_there && self.removed.items.get(dot).is_none() {
                let is_copy = returned.is_some_and(|returned| returned.is_copy(dot));
                match &mut run {
                    Some(run) if run.0.plus(run.1) == dot && run.2 == is_copy => run.1 += 1,
                    Some(_) => break,
                    None => run = Some((dot, 1, is_copy)),
                }
            }
            counters.start += 1;
        }
        run
    }

    /// Reverses a write to a fold register: removes `wrote`, and restores the writes `gone` that it
    /// replaced. This replica's other writes stay: an undo may have inserted them for other
    /// authors. Of equal writes, any one is removed.
    fn unfold(
        &mut self,
        hops: &[Hop],
        fold: Fold,
        wrote: Option<&[Scalar]>,
        gone: &[Box<[Scalar]>],
    ) -> Result<(), EditError> {
        let now = self.slot(hops).and_then(Slot::rare).into_iter();
        let now = now
            .flat_map(|rare| rare.folds.writes(fold).iter())
            .filter(|(dot, _)| self.document.is_own(dot.actor));
        let (dots, mut writes): (Vec<Dot>, Vec<Box<[Scalar]>>) =
            now.map(|(dot, values)| (dot, values.clone())).unzip();
        let mut own: Seen = dots.into_iter().collect();
        match writes.iter().rposition(|values| Some(&**values) == wrote) {
            Some(at) => drop(writes.remove(at)),
            None if gone.is_empty() => return Ok(()),
            None => {}
        }
        writes.extend(gone.iter().cloned());
        if writes.is_empty() && !own.is_empty() {
            return self.emit(hops, own, Action::Drop(fold.kind()));
        }
        for values in writes {
            self.emit(hops, core::mem::take(&mut own), Action::Fold { fold, values })?;
        }
        Ok(())
    }

    fn unmark_pieces(
        &mut self,
        hops: &[Hop],
        dot: Dot,
        key: &str,
        pieces: &[(Dot, Dot, Scalar)],
    ) -> Result<(), EditError> {
        for (first, last, value) in pieces {
            let Some(text) = self.slot(hops).and_then(Slot::text) else { return Ok(()) };
            let shown = |dot: Dot| {
                text.runs.find(dot).is_some_and(|(run, _)| crate::state::sequence::Items::visible(run) > 0)
            };
            // The characters may have been removed, and be back as copies.
            let [first, last] = [first, last].map(|dot| self.name_now(self.returned(hops), *dot));
            let (Some(from), Some(to)) = (text.runs.index_of(first), text.runs.index_of(last)) else {
                continue;
            };
            let range = from..to + usize::from(shown(last));
            if range.start < range.end {
                self.mark_at(hops, range, key, value.clone(), Expand::None, Some(dot))?;
            }
        }
        Ok(())
    }

    fn ungraft(&mut self, hops: &[Hop], node: Dot, spot: Dot) -> Result<(), EditError> {
        let Ok(tree) = self.tree(hops) else { return Ok(()) };
        let parent = tree.spots.get(&spot).and_then(|spot| spot.parent);
        let mut above = parent;
        while let Some(next) = above {
            if next == node {
                return Ok(());
            }
            above = tree.parent(next);
        }
        let right = tree.rows.get(&parent).and_then(|row| row.after(spot));
        let target = right.map(|right| Target { parent, left: Some(spot), right });
        target.map_or(Ok(()), |target| self.graft_at(hops, node, target))
    }
}
