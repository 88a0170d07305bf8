//! The children of a map, ordered by key.

use alloc::{boxed::Box, collections::BTreeMap, vec::Vec};
use core::{borrow::Borrow, mem};

use super::Key;
use crate::state::slot::Slot;

/// Maximum number of children in a list. The smallest node of a tree takes about as much memory.
const FEW_MAX: usize = if cfg!(test) { 3 } else { 12 };

/// A list for a few children, and a B-tree for many. Most maps are small records, for which a list
/// takes less memory. Both are boxed, so that the enum takes 16 bytes.
#[derive(Clone, Debug)]
pub(crate) enum Children {
    Few(Box<[(Key, Slot)]>),
    #[allow(clippy::box_collection, reason = "the box makes every small map smaller")]
    Many(Box<BTreeMap<Key, Slot>>),
}

impl Default for Children {
    fn default() -> Self {
        Self::Few(Box::default())
    }
}

/// Compares the children, however they are stored.
impl PartialEq for Children {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Children {
    pub(crate) fn of(children: Vec<(Key, Slot)>) -> Self {
        if children.len() > FEW_MAX || !children.is_sorted_by(|a, b| a.0 < b.0) {
            return Self::Many(Box::new(children.into_iter().collect()));
        }
        Self::Few(children.into())
    }

    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Few(few) => few.len(),
            Self::Many(many) => many.len(),
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Key, &Slot)> {
        let (few, many) = match self {
            Self::Few(few) => (&**few, None),
            Self::Many(many) => (&[][..], Some(&**many)),
        };
        few.iter().map(|(key, child)| (key, child)).chain(many.into_iter().flatten())
    }

    pub(crate) fn into_vec(self) -> Vec<(Key, Slot)> {
        match self {
            Self::Few(few) => few.into(),
            Self::Many(many) => many.into_iter().collect(),
        }
    }

    pub(crate) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&Slot>
    where
        Key: Borrow<Q>,
    {
        match self {
            Self::Few(few) => few.iter().find(|own| own.0.borrow() == key).map(|own| &own.1),
            Self::Many(many) => many.get(key),
        }
    }

    pub(crate) fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut Slot>
    where
        Key: Borrow<Q>,
    {
        match self {
            Self::Few(few) => few.iter_mut().find(|own| own.0.borrow() == key).map(|own| &mut own.1),
            Self::Many(many) => many.get_mut(key),
        }
    }

    /// Returns the child at `key`. Inserts a blank one if it is missing.
    pub(crate) fn entry(&mut self, key: Key) -> &mut Slot {
        if let Self::Few(few) = self
            && few.len() >= FEW_MAX
        {
            *self = Self::Many(Box::new(mem::take(few).into_iter().collect()));
        }
        match self {
            Self::Few(few) => {
                let at = few.binary_search_by(|own| own.0.cmp(&key)).unwrap_or_else(|at| {
                    resize(few, |few| {
                        few.reserve_exact(1);
                        few.insert(at, (key, Slot::BLANK));
                    });
                    at
                });
                &mut few.get_mut(at).expect("it was found or inserted").1
            }
            Self::Many(many) => many.entry(key).or_default(),
        }
    }

    pub(crate) fn remove(&mut self, key: &Key) -> Option<Slot> {
        match self {
            Self::Few(few) => {
                few.iter().position(|own| own.0 == *key).map(|at| resize(few, |few| few.remove(at).1))
            }
            Self::Many(many) => many.remove(key),
        }
    }

    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&Key, &mut Slot) -> bool) {
        match self {
            Self::Few(few) => resize(few, |few| few.retain_mut(|(key, child)| keep(key, child))),
            Self::Many(many) => many.retain(keep),
        }
    }
}

/// Lets `edit` add or remove items. No spare capacity is kept.
fn resize<T, R>(items: &mut Box<[T]>, edit: impl FnOnce(&mut Vec<T>) -> R) -> R {
    let mut list = mem::take(items).into_vec();
    let result = edit(&mut list);
    *items = list.into();
    result
}
