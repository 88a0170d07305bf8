//! Compaction: forgets removed content after every replica has seen the removal (CRDT-20). The
//! version at which a document is compacted is its *floor*.
//!
//! These are dropped:
//!
//! - Removed items. An end of a mark that was at a removed character moves to the nearest character
//!   that stayed. An end before the character moves right, and an end after it moves left.
//! - Marks that can cover nothing any more, and marks that remove a key which no earlier mark has
//!   set.
//! - The separate increments of a counter. Each author keeps one, with their sum and their last
//!   dot. They stay as they are if the sum does not fit `i64`.
//! - Tree nodes that are not shown, and all former places of the others.
//!
//! A moved element keeps its original item, and the *carrier*: the item at its new position. Trees
//! in which a move was skipped stay as they are, and so do lists in which a carrier was moved.
//!
//! The document must be at exactly the floor. All replicas whose edits must not be lost must have
//! reached it. All replicas that compact at one version get the same document. Every replica must
//! do so before it applies later changes, or it may ignore their insertions (CRDT-4).

use alloc::vec::Vec;

use crate::{
    actor::{Actor, Dot},
    change::{Action, Change, PlaceRef},
    document::{Document, Version},
    fault::CompactError,
    path::Hop,
    state::context::Context,
    state::sequence::{Items, Sequence},
    state::slot::Slot,
    state::tree::Target,
    wire::MAX_PENDING,
};

impl Document {
    /// Forgets the positions of everything that was removed, and the history so far. `seen_by_all`
    /// is a version that all devices have reached, except those whose older edits may be refused.
    /// This replica must be at exactly that version. All replicas that compact at one version get
    /// the same document. Takes time in proportion to the document.
    ///
    /// Every replica must compact at that version before it applies later changes. A replica that
    /// does not may ignore their insertions. To forget on one replica alone, use
    /// [`trim`](Self::trim).
    ///
    /// An [undo](Self::undo) cannot bring back what was forgotten, and skips it.
    ///
    /// From then on, a change is refused if its author had not seen all of that version and it
    /// refers to something forgotten ([`ChangeFault::Forgotten`](crate::ChangeFault::Forgotten)).
    /// Its author [loads](Self::load) a snapshot of a replica that refused it, and makes the edits
    /// again there. So a device that was away for long does not keep others from compacting.
    ///
    /// # Errors
    /// See [`CompactError`]; the document is then as it was. A replica that is ahead loads a
    /// snapshot of that version, compacts it, and applies the changes since.
    pub fn compact(&mut self, seen_by_all: &Version) -> Result<(), CompactError> {
        if self.version() != *seen_by_all {
            return Err(CompactError::NotThere);
        }
        self.close_typing();
        self.state.root.compact(&self.state.actors);
        self.state.floor.clone_from(&self.state.context);
        self.restart_history();
        Ok(())
    }

    /// Records that a change refers to forgotten content, and drops the changes that wait for it.
    /// Otherwise one late author could fill the buffer with changes that never apply.
    pub(crate) fn lose(&mut self, author: Actor, first: u64) {
        let mut lost = Vec::from([(author, first)]);
        while let Some((author, first)) = lost.pop() {
            if self.lost.len() >= MAX_PENDING {
                self.lost.clear();
            }
            let from = self.lost.entry(author).or_insert(first);
            *from = first.min(*from);
            let mut pending = core::mem::take(&mut self.pending);
            let gone = pending.take(|change| self.is_lost(change));
            self.pending = pending;
            lost.extend(gone.iter().map(|change| (change.author(), change.first)));
        }
    }

    /// Whether a change builds on one that refers to forgotten content.
    pub(crate) fn is_lost(&self, change: &Change) -> bool {
        let is_gone = |actor: &Actor, counter: u64| {
            let seen = || self.state.actors.find(actor).map_or(0, |actor| self.state.context.last(actor));
            self.lost.get(actor).is_some_and(|from| counter >= *from && counter > seen())
        };
        let is_kept = |dot: Dot| change.other_actor(dot).is_none_or(|actor| !is_gone(actor, dot.counter));
        !self.lost.is_empty() && (is_gone(&change.author(), change.first) || !change.all_references(is_kept))
    }

    /// The version at which this document was compacted last; empty if it never was.
    pub fn compacted_at(&self) -> Version {
        self.state.floor.iter().map(|(actor, counter)| (self.state.actors.id(actor), counter)).collect()
    }

    /// Whether a change, in the document's numbering, refers to nothing that was forgotten.
    pub(crate) fn remembers(&self, change: &Change) -> bool {
        if self.state.floor.is_empty() {
            return true;
        }
        let is_there = |place: &PlaceRef| match &place.hop {
            Hop::Element(dot) if self.state.floor.contains(*dot) => {
                let slot = self.slot_of(change, place.parent);
                slot.is_some_and(|slot| slot.at(core::slice::from_ref(&place.hop)).is_some())
                    && !self.is_stub(slot, *dot)
            }
            _ => true,
        };
        change.places.iter().all(is_there)
            && change
                .edits
                .iter()
                .all(|edit| self.remembers_edit(self.slot_of(change, edit.place), &edit.action))
    }

    fn remembers_edit(&self, slot: Option<&Slot>, action: &Action) -> bool {
        let floor = &self.state.floor;
        let list = slot.and_then(Slot::list).map(|list| &list.runs);
        let text = slot.and_then(Slot::text).map(|text| &text.runs);
        match action {
            Action::Insert { left: Some(left), .. } | Action::Move { left: Some(left), .. }
                if self.is_stub(slot, *left) =>
            {
                false
            }
            Action::Move { element, .. } if self.is_stub(slot, *element) => false,
            Action::Insert { left, right, .. } => admits(list, *left, *right, floor),
            Action::Splice { left, right, .. } => admits(text, *left, *right, floor),
            Action::Move { element, left, right } => {
                knows(list, *element, floor) && admits(list, *left, *right, floor)
            }
            Action::Mark { mark, .. } => {
                let ends = [mark.from.dot(), mark.to.dot()];
                ends.into_iter().flatten().all(|dot| knows(text, dot, floor))
            }
            Action::Plant(target) => self.remembers_target(slot, *target),
            Action::Graft { node, target, .. } => {
                self.remembers_node(slot, *node) && self.remembers_target(slot, *target)
            }
            Action::Prune(nodes) => nodes.iter().all(|node| self.remembers_node(slot, *node)),
            Action::Touch(node) => self.remembers_node(slot, *node),
            _ => true,
        }
    }

    fn remembers_node(&self, slot: Option<&Slot>, node: Dot) -> bool {
        !self.state.floor.contains(node)
            || slot.and_then(Slot::tree).is_some_and(|tree| tree.content(node).is_some())
    }

    fn remembers_target(&self, slot: Option<&Slot>, target: Target) -> bool {
        let row = slot.and_then(Slot::tree).and_then(|tree| tree.rows.get(&target.parent));
        target.parent.is_none_or(|parent| self.remembers_node(slot, parent))
            && admits(row, target.left, target.right, &self.state.floor)
    }

    /// The content of a place, given by its number in the change.
    fn slot_of(&self, change: &Change, place: u32) -> Option<&Slot> {
        let hops = crate::state::apply::hops_of(&change.places, place);
        hops.into_iter().try_fold(&self.state.root, |slot, hop| slot.at(core::slice::from_ref(hop)))
    }
}

/// Whether an insertion between these neighbours is still valid after a compaction at `floor`.
/// Neither may be forgotten. If both are old, no other old item may be between them.
pub(crate) fn admits<C: Items>(
    sequence: Option<&Sequence<C>>,
    left: Option<Dot>,
    right: Option<Dot>,
    floor: &Context,
) -> bool {
    let is_old = |dot: Option<Dot>| dot.is_none_or(|dot| floor.contains(dot));
    let next = || sequence.and_then(|sequence| sequence.next_old(left, floor));
    [left, right].into_iter().flatten().all(|dot| knows(sequence, dot, floor))
        && (!is_old(left) || !is_old(right) || next() == right)
}

/// Whether an item is newer than `floor`, or still there.
fn knows<C: Items>(sequence: Option<&Sequence<C>>, dot: Dot, floor: &Context) -> bool {
    !floor.contains(dot) || sequence.is_some_and(|sequence| sequence.contains(dot))
}
