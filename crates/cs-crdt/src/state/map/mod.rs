//! Maps, whose members can hold values of any kind.
//!
//! A map is identified by its place alone. So two replicas that create `a.b` at the same time
//! create one map.

mod children;
mod key;

use alloc::vec::Vec;

use crate::{
    actor::Actors,
    state::context::Seen,
    state::entries::Entries,
    state::join::Join,
    state::slot::{Slot, Written},
};
use children::Children;
pub(crate) use key::Key;

/// An observed-remove map. Its place identifies it. It exists while its own mark or any value in it
/// is alive.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Map {
    /// The map's own mark: it records that the map exists, even if it is empty.
    pub(crate) presence: Entries<()>,
    children: Children,
    /// How many children are live, and how many hold something.
    tally: Tally,
}

/// Counts of children. Children that hold nothing are removed lists and texts, which are kept for
/// their positions.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Tally {
    live: u32,
    holding: u32,
}

impl Tally {
    fn of(child: &Slot) -> Self {
        Self { live: child.is_live().into(), holding: child.holds_any().into() }
    }

    fn add(&mut self, child: Self) {
        self.live += child.live;
        self.holding += child.holding;
    }

    fn subtract(&mut self, child: Self) {
        self.live -= child.live;
        self.holding -= child.holding;
    }
}

impl Map {
    pub(crate) fn is_live(&self) -> bool {
        self.tally.live > 0 || !self.presence.is_empty()
    }

    /// See [`Slot::holds_any`].
    pub(crate) fn holds_any(&self) -> bool {
        self.tally.holding > 0 || !self.presence.is_empty()
    }

    pub(crate) fn is_blank(&self) -> bool {
        self.children.len() == 0 && self.presence.is_empty()
    }

    pub(crate) fn child(&self, key: &str) -> Option<&Slot> {
        self.children.get(key.as_bytes())
    }

    /// Does the same as [`child`](Self::child), and compares short keys faster.
    pub(crate) fn child_at(&self, key: &Key) -> Option<&Slot> {
        self.children.get(key)
    }

    /// Use it only for edits that do not change whether the child is live.
    pub(crate) fn child_mut(&mut self, key: &str) -> Option<&mut Slot> {
        self.children.get_mut(key.as_bytes())
    }

    /// Does the same as [`child_mut`](Self::child_mut), and compares short keys faster.
    pub(crate) fn child_at_mut(&mut self, key: &Key) -> Option<&mut Slot> {
        self.children.get_mut(key)
    }

    /// Every child, live or removed, ordered by the bytes of its key.
    pub(crate) fn children(&self) -> impl Iterator<Item = (&str, &Slot)> {
        self.children.iter().map(|(key, slot)| (key.as_str(), slot))
    }

    pub(crate) fn child_count(&self) -> usize {
        self.children.len()
    }

    pub(crate) fn live_children(&self) -> impl Iterator<Item = (&str, &Slot)> {
        self.children().filter(|(_, slot)| slot.is_live())
    }

    /// Makes a map of children, none of which may be blank. Fastest if their keys ascend.
    pub(crate) fn of(presence: Entries<()>, children: Vec<(Key, Slot)>) -> Self {
        let mut tally = Tally::default();
        children.iter().for_each(|(_, child)| tally.add(Tally::of(child)));
        Self { presence, children: Children::of(children), tally }
    }

    /// Lets `write` change the register at `key`, if nothing else is there. If `write` returns
    /// `None`, it must have changed nothing.
    pub(crate) fn write<R>(
        &mut self,
        key: &str,
        write: impl FnOnce(&mut Entries<Written>) -> Option<R>,
    ) -> Option<R> {
        let child = self.children.entry(key.into());
        if child.is_wide() {
            return None;
        }
        let is_new = child.is_blank();
        let result = write(child.register_mut());
        if is_new && result.is_some() {
            self.tally.add(Tally { live: 1, holding: 1 });
        } else if is_new {
            self.children.remove(&key.into());
        }
        result
    }

    /// Lets `edit` change the child at `key`. Creates the child if it is missing, and drops it if
    /// it is blank afterwards.
    pub(crate) fn edit_child<R>(&mut self, key: &Key, edit: impl FnOnce(&mut Slot) -> R) -> R {
        let child = self.children.entry(key.clone());
        self.tally.subtract(Tally::of(child));
        let result = edit(child);
        self.tally.add(Tally::of(child));
        if child.is_blank() {
            self.children.remove(key);
        }
        result
    }

    pub(crate) fn clear(&mut self, seen: &Seen) {
        self.presence.clear(seen);
        self.retain(|_, child| child.clear(seen));
    }

    /// Forgets the removed content of its children (CRDT-20).
    pub(crate) fn compact(&mut self, actors: &Actors) {
        self.retain(|_, child| child.compact(actors));
    }

    /// Forgets the removed list elements in its children (CRDT-26).
    pub(crate) fn trim(&mut self) {
        self.retain(|_, child| child.trim());
    }

    fn retain(&mut self, mut change: impl FnMut(&Key, &mut Slot)) {
        let mut tally = Tally::default();
        self.children.retain(|key, child| {
            change(key, child);
            tally.add(Tally::of(child));
            !child.is_blank()
        });
        self.tally = tally;
    }

    pub(crate) fn note(&self, seen: &mut Seen) {
        self.presence.note(seen);
        for (_, child) in self.children.iter() {
            child.note(seen);
        }
    }

    pub(crate) fn join(&mut self, other: Self, join: Join<'_>) {
        self.presence.join(other.presence, join);
        let mut others = other.children;
        self.retain(|key, child| child.join(others.remove(key).unwrap_or_default(), join));
        for (key, theirs_only) in others.into_vec() {
            let mut child = Slot::default();
            child.join(theirs_only, join);
            if !child.is_blank() {
                self.tally.add(Tally::of(&child));
                *self.children.entry(key) = child;
            }
        }
    }
}
