//! Several elements of a list in one allocation.

use alloc::{boxed::Box, vec::Vec};
use core::{mem, ops::Range};

use crate::{state::sequence::Items, state::slot::Slot};

/// Maximum number of elements of a run in memory. A 32-bit mask has a bit for each element, and one
/// bit that marks the end.
pub(crate) const RUN_ITEMS_MAX: usize = 31;

/// The content of a removed element.
static BLANK: Slot = Slot::BLANK;

/// Elements with consecutive dots. A removed element has no live content, and keeps its position.
/// It comes back if others replaced its whole value at the same time (CRDT-17).
///
/// Most removed elements are blank. These take only a bit.
#[derive(Clone, Debug)]
pub(crate) struct Packed {
    /// The elements that are not blank, in order. Blank slots may follow, as spare capacity.
    slots: Box<[Slot]>,
    /// Has a bit for each element that is not blank, and one after the last element.
    held: u32,
    /// Has a bit for each element that is shown.
    shown: u32,
}

/// The bits of the first `count` elements.
fn first(count: u32) -> u32 {
    !u32::MAX.checked_shl(count).unwrap_or(0)
}

impl Packed {
    /// Makes a run of at most [`RUN_ITEMS_MAX`] elements.
    pub(crate) fn new(mut slots: Vec<Slot>) -> Self {
        debug_assert!(slots.len() <= RUN_ITEMS_MAX, "each has a bit");
        let mut run = Self { slots: Box::default(), held: 1 << slots.len(), shown: 0 };
        slots.iter().zip(0..).for_each(|(slot, at)| run.mark(at, slot));
        if run.held_before(run.len()) < slots.len() {
            slots.retain(|slot| !slot.is_blank());
        }
        run.slots = slots.into_boxed_slice();
        run
    }

    pub(crate) fn one(slot: Slot) -> Self {
        let mut run = Self { slots: Box::default(), held: 1 << 1, shown: 0 };
        run.mark(0, &slot);
        if !slot.is_blank() {
            run.slots = Box::new([slot]);
        }
        run
    }

    /// Returns the bits of the elements that are not blank, and slots that begin with these.
    pub(crate) fn held(&self) -> (u32, &[Slot]) {
        (self.held & first(self.len()), &self.slots)
    }

    /// Whether an element is neither blank nor shown.
    pub(crate) fn has_unshown(&self) -> bool {
        self.held().0 != self.shown
    }

    /// Moves a shown element to the end, if there is room.
    pub(crate) fn push(&mut self, slot: &mut Slot) -> bool {
        let count = self.len();
        if count as usize == RUN_ITEMS_MAX {
            return false;
        }
        let own = self.held_before(count);
        self.grow(own, 1);
        self.slots.get_mut(own).into_iter().for_each(|free| *free = mem::take(slot));
        self.held |= 2 << count;
        self.shown |= 1 << count;
        true
    }

    /// Makes room for `more` elements after `own` ones. Doubles the capacity when it is used up, so
    /// that appending an element takes amortized constant time.
    fn grow(&mut self, own: usize, more: usize) {
        if self.slots.len() < own + more {
            self.make_room((own + more).max(RUN_ITEMS_MAX.min(2 * own)));
        }
    }

    /// Updates the bits of an element.
    fn mark(&mut self, at: u32, slot: &Slot) {
        self.held = self.held & !(1 << at) | u32::from(!slot.is_blank()) << at;
        self.shown = self.shown & !(1 << at) | u32::from(slot.is_shown()) << at;
    }

    /// How many of the first `count` elements are not blank.
    fn held_before(&self, count: u32) -> usize {
        (self.held & first(count)).count_ones() as usize
    }

    fn is_held(&self, at: u32) -> bool {
        self.held >> at & 1 == 1
    }

    pub(crate) fn get(&self, at: u32) -> Option<&Slot> {
        let is_here = at < self.len();
        is_here.then(|| if self.is_held(at) { self.slots.get(self.held_before(at)) } else { Some(&BLANK) })?
    }

    pub(crate) fn is_shown(&self, at: u32) -> bool {
        self.shown >> at & 1 == 1
    }

    /// Returns all elements, also removed ones.
    pub(crate) fn into_slots(self) -> Vec<Slot> {
        let count = self.len();
        let mut held = self.slots.into_iter();
        let slots = (0..count).map(|at| if self.held >> at & 1 == 1 { held.next() } else { None });
        slots.map(Option::unwrap_or_default).collect()
    }

    /// Lets `edit` change one element.
    pub(crate) fn edit<R>(&mut self, at: u32, edit: impl FnOnce(&mut Slot) -> R) -> Option<R> {
        if at >= self.len() {
            return None;
        }
        let place = self.held_before(at);
        if !self.is_held(at) {
            let mut slot = Slot::default();
            let result = edit(&mut slot);
            if !slot.is_blank() {
                let count = self.held_before(self.len());
                self.make_room(count + 1);
                self.mark(at, &slot);
                if let Some(moved) = self.slots.get_mut(place..=count) {
                    moved.rotate_right(1);
                    moved.first_mut().into_iter().for_each(|free| *free = mem::take(&mut slot));
                }
            }
            return Some(result);
        }
        let slot = self.slots.get_mut(place)?;
        let result = edit(slot);
        let (is_blank, is_shown) = (slot.is_blank(), slot.is_shown());
        self.shown = self.shown & !(1 << at) | u32::from(is_shown) << at;
        if is_blank {
            self.held &= !(1 << at);
            self.fit();
        }
        Some(result)
    }

    /// Lets `edit` change the elements in `range`, given their offsets.
    pub(crate) fn edit_each(&mut self, range: Range<u32>, mut edit: impl FnMut(u32, &mut Slot)) {
        let old = mem::replace(self, Self::new(Vec::new()));
        let mut slots = old.into_slots();
        let items = (0..).zip(&mut slots).skip(range.start as usize).take(range.len());
        items.for_each(|(at, slot)| edit(at, slot));
        *self = Self::new(slots);
    }

    /// Makes room for `count` elements that are not blank.
    fn make_room(&mut self, count: usize) {
        if self.slots.len() < count {
            let mut slots = mem::take(&mut self.slots).into_vec();
            slots.reserve_exact(count - slots.len());
            slots.resize_with(count, Slot::default);
            self.slots = slots.into_boxed_slice();
        }
    }

    /// Frees the memory of blank elements, and unused capacity.
    pub(crate) fn fit(&mut self) {
        if self.slots.len() > self.held_before(self.len()) {
            let mut slots = mem::take(&mut self.slots).into_vec();
            slots.retain(|slot| !slot.is_blank());
            self.slots = slots.into_boxed_slice();
        }
    }
}

impl Items for Packed {
    fn len(&self) -> u32 {
        self.held.checked_ilog2().unwrap_or(0)
    }

    fn visible(&self) -> u32 {
        self.shown.count_ones()
    }

    fn split_off(&mut self, at: u32) -> Self {
        let place = self.held_before(at);
        let mut slots = mem::take(&mut self.slots).into_vec();
        slots.truncate(self.held_before(self.len()));
        let tail = slots.split_off(place.min(slots.len())).into_boxed_slice();
        self.slots = slots.into_boxed_slice();
        let tail = Self { slots: tail, held: self.held >> at, shown: self.shown >> at };
        (self.held, self.shown) = (self.held & first(at) | 1 << at, self.shown & first(at));
        tail
    }

    fn append(&mut self, next: &mut Self) -> bool {
        let count = self.len();
        if count + next.len() > RUN_ITEMS_MAX as u32 {
            return false;
        }
        let (own, more) = (self.held_before(count), next.held_before(next.len()));
        self.grow(own, more);
        let next = mem::replace(next, Self::new(Vec::new()));
        let free = self.slots.iter_mut().skip(own);
        free.zip(next.slots.into_iter().take(more)).for_each(|(free, slot)| *free = slot);
        self.held = self.held & first(count) | next.held << count;
        self.shown |= next.shown << count;
        true
    }

    fn offset_of_visible(&self, within: u32) -> u32 {
        let mut shown = self.shown;
        if shown == first(self.len()) {
            return within;
        }
        for _ in 0..within {
            shown &= shown.wrapping_sub(1);
        }
        if shown == 0 { within } else { shown.trailing_zeros() }
    }

    fn visible_before(&self, offset: u32) -> u32 {
        (self.shown & first(offset)).count_ones()
    }
}
