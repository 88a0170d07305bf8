//! The places that a change names.

use alloc::{collections::BTreeMap, vec::Vec};

use crate::{change::PlaceRef, path::Hop};

/// How many places are compared one by one. Most changes have fewer, and need no index.
const FIRST: usize = 8;

/// The places of a change, numbered from 1 in the order in which they are added.
#[derive(Clone, Debug, Default)]
pub(crate) struct Places {
    pub(crate) list: Vec<PlaceRef>,
    /// The number of each place, except the first `FIRST` ones. `None` is faster to drop than an
    /// empty map.
    numbers: Option<BTreeMap<PlaceRef, u32>>,
}

impl Places {
    /// Returns the number of a place. A new place gets the next one.
    pub(crate) fn number(&mut self, hops: &[Hop]) -> u32 {
        hops.iter().fold(0, |parent, hop| self.child(parent, hop))
    }

    fn child(&mut self, parent: u32, hop: &Hop) -> u32 {
        let is_it = |own: &PlaceRef| own.parent == parent && own.hop == *hop;
        if let Some(at) = self.list.iter().take(FIRST).position(is_it) {
            return at as u32 + 1;
        }
        let place = PlaceRef { parent, hop: hop.clone() };
        let next = self.list.len() as u32 + 1;
        let number = match self.list.len() < FIRST {
            true => next,
            false => *self.numbers.get_or_insert_default().entry(place.clone()).or_insert(next),
        };
        if number == next {
            if self.list.is_empty() {
                self.list.reserve_exact(FIRST);
            }
            self.list.push(place);
        }
        number
    }
}
