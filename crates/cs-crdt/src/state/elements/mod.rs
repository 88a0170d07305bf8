//! The elements of one run of a list.

mod packed;

use alloc::vec::Vec;
use core::{mem, ops::Range};

use crate::{state::sequence::Items, state::slot::Slot};
use packed::Packed;
pub(crate) use packed::RUN_ITEMS_MAX;

/// Elements with consecutive dots.
#[derive(Clone, Debug)]
pub(crate) enum Run {
    /// A single element, which is shown. Insertions at random places make many such runs, and so
    /// do records, whose members use the dots between them. These runs need no allocation.
    One(Slot),
    Many(Packed),
}

/// Compares the elements, however they are stored.
impl PartialEq for Run {
    fn eq(&self, other: &Self) -> bool {
        self.slots().eq(other.slots())
    }
}

impl From<Packed> for Run {
    fn from(packed: Packed) -> Self {
        if packed.len() == 1 && packed.is_shown(0) {
            Self::new(packed.into_slots())
        } else {
            Self::Many(packed)
        }
    }
}

impl From<Slot> for Run {
    fn from(slot: Slot) -> Self {
        if slot.is_shown() { Self::One(slot) } else { Self::Many(Packed::one(slot)) }
    }
}

impl Run {
    /// Makes a run of at most [`RUN_ITEMS_MAX`] elements.
    pub(crate) fn new(mut slots: Vec<Slot>) -> Self {
        match &mut *slots {
            [slot] => mem::take(slot).into(),
            _ => Self::Many(Packed::new(slots)),
        }
    }

    pub(crate) fn get(&self, at: u32) -> Option<&Slot> {
        match self {
            Self::One(slot) => (at == 0).then_some(slot),
            Self::Many(packed) => packed.get(at),
        }
    }

    /// Returns all elements, also removed ones.
    pub(crate) fn slots(&self) -> impl Iterator<Item = &Slot> {
        (0..self.len()).filter_map(|at| self.get(at))
    }

    /// Returns the shown elements, each with its offset.
    pub(crate) fn shown(&self) -> impl Iterator<Item = (u32, &Slot)> {
        self.held().filter(move |(at, _)| self.packed().is_none_or(|own| own.is_shown(*at)))
    }

    /// Returns the elements that are neither blank nor shown, each with its offset.
    pub(crate) fn unshown(&self) -> impl Iterator<Item = (u32, &Slot)> {
        let packed = self.packed().filter(|own| own.has_unshown());
        packed.into_iter().flat_map(|own| self.held().filter(|(at, _)| !own.is_shown(*at)))
    }

    /// Returns the elements that are not blank, each with its offset.
    fn held(&self) -> impl Iterator<Item = (u32, &Slot)> {
        let (mut bits, slots) = match self {
            Self::One(slot) => (1, core::slice::from_ref(slot)),
            Self::Many(packed) => packed.held(),
        };
        slots.iter().map_while(move |slot| {
            let at = (bits > 0).then(|| bits.trailing_zeros())?;
            bits &= bits - 1;
            Some((at, slot))
        })
    }

    /// Returns all elements, also removed ones.
    pub(crate) fn into_slots(self) -> Vec<Slot> {
        match self {
            Self::One(slot) => Vec::from([slot]),
            Self::Many(packed) => packed.into_slots(),
        }
    }

    /// Lets `edit` change one element.
    pub(crate) fn edit<R>(&mut self, at: u32, edit: impl FnOnce(&mut Slot) -> R) -> Option<R> {
        let Self::One(slot) = self else { return self.edit_packed(|packed| packed.edit(at, edit)) };
        let result = (at == 0).then(|| edit(slot));
        if !slot.is_shown() {
            *self = mem::take(slot).into();
        }
        result
    }

    /// Lets `edit` change the elements in `range`, given their offsets.
    pub(crate) fn edit_each(&mut self, range: Range<u32>, edit: impl FnMut(u32, &mut Slot)) {
        self.edit_packed(|packed| packed.edit_each(range, edit));
    }

    /// Frees unused capacity.
    pub(crate) fn fit(&mut self) {
        if let Self::Many(packed) = self {
            packed.fit();
        }
    }

    fn packed(&self) -> Option<&Packed> {
        if let Self::Many(packed) = self { Some(packed) } else { None }
    }

    /// Lets `edit` change the run in its packed form, then stores it in the smaller form.
    fn edit_packed<R>(&mut self, edit: impl FnOnce(&mut Packed) -> R) -> R {
        let mut packed = match mem::replace(self, Self::One(Slot::BLANK)) {
            Self::One(slot) => Packed::one(slot),
            Self::Many(packed) => packed,
        };
        let result = edit(&mut packed);
        *self = packed.into();
        result
    }
}

impl Items for Run {
    fn len(&self) -> u32 {
        self.packed().map_or(1, Packed::len)
    }

    fn visible(&self) -> u32 {
        self.packed().map_or(1, Packed::visible)
    }

    fn split_off(&mut self, at: u32) -> Self {
        self.edit_packed(|packed| packed.split_off(at)).into()
    }

    fn append(&mut self, next: &mut Self) -> bool {
        if let (Self::Many(packed), Self::One(slot)) = (&mut *self, &mut *next)
            && packed.len() > 0
        {
            return packed.push(slot);
        }
        self.edit_packed(|packed| next.edit_packed(|next| packed.append(next)))
    }

    fn offset_of_visible(&self, within: u32) -> u32 {
        self.packed().map_or(within, |packed| packed.offset_of_visible(within))
    }

    fn visible_before(&self, offset: u32) -> u32 {
        self.packed().map_or(offset.min(1), |packed| packed.visible_before(offset))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{actor::Dot, value::Scalar};
    use alloc::vec;
    use proptest::{collection::vec as some, prelude::*};

    fn slot(value: i64) -> Slot {
        let mut slot = Slot::default();
        if value > 0 {
            slot.put(Dot::new(0, 1), 0, Scalar::Int(value));
        }
        slot
    }

    proptest! {
        /// Values of 0 stand for removed elements.
        #[test]
        fn a_run_is_a_list_of_elements(
            start in some(0i64..4, 0..=RUN_ITEMS_MAX),
            steps in some((0u8..5, 0u32..32, 0i64..4), 0..20),
        ) {
            let mut run = Run::new(start.iter().copied().map(slot).collect());
            let mut list = start;
            for (what, at, value) in steps {
                let (at, length) = (at.min(list.len() as u32), list.len());
                match what {
                    0 => {
                        let mut tail = run.split_off(at);
                        let rest = list.split_off(at as usize);
                        prop_assert!(tail.slots().eq(&rest.iter().copied().map(slot).collect::<Vec<_>>()));
                        if value > 0 {
                            prop_assert!(run.append(&mut tail));
                            list.extend(rest);
                        }
                    }
                    1 => {
                        let is_appended = run.append(&mut Run::new(vec![slot(value)]));
                        prop_assert_eq!(is_appended, length < RUN_ITEMS_MAX);
                        list.extend(is_appended.then_some(value));
                    }
                    2 => {
                        run.edit_each(at..length as u32, |_, own| *own = slot(value));
                        list[at as usize..].fill(value);
                    }
                    _ => {
                        let edited = run.edit(at, |own| *own = slot(value));
                        prop_assert_eq!(edited.is_some(), (at as usize) < length);
                        list.iter_mut().skip(at as usize).take(1).for_each(|own| *own = value);
                    }
                }
                let slots: Vec<Slot> = list.iter().copied().map(slot).collect();
                prop_assert!(run.slots().eq(&slots));
                prop_assert_eq!(&run, &Run::new(slots.clone()));
                prop_assert_eq!(&run.clone().into_slots(), &slots);
                prop_assert_eq!(run.len() as usize, list.len());
                let shown: Vec<u32> = (0..).zip(&list).filter(|(_, own)| **own > 0).map(|(at, _)| at).collect();
                prop_assert!(run.shown().map(|(at, _)| at).eq(shown.iter().copied()));
                prop_assert_eq!(run.visible() as usize, shown.len());
                for (index, at) in (0..).zip(shown) {
                    prop_assert_eq!((run.offset_of_visible(index), run.visible_before(at)), (at, index));
                }
            }
        }
    }
}
