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

/// The key of a record's status (CRDT-28). That child is not a member, and is never shown.
pub(crate) const STATUS: &str = "\0record";

/// An observed-remove map. Its place identifies it. It exists while its own mark or any value in it
/// is alive. A map with a status is a record, and needs both its own mark and a flag in the status.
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
    /// The status has a flag.
    is_kept: bool,
    /// The status is alive and has no flag.
    is_removed: bool,
}

impl Tally {
    fn of(key: &Key, child: &Slot) -> Self {
        let (is_live, holding) = (child.is_live(), child.holds_any().into());
        if key.as_bytes() != STATUS.as_bytes() {
            return Self { live: is_live.into(), holding, ..Self::default() };
        }
        let is_kept = child.parts().is_some_and(|parts| !parts.flag.is_empty());
        Self { live: 0, holding, is_kept, is_removed: is_live && !is_kept }
    }

    fn add(&mut self, child: Self) {
        self.live += child.live;
        self.holding += child.holding;
        self.is_kept |= child.is_kept;
        self.is_removed |= child.is_removed;
    }

    fn subtract(&mut self, child: Self) {
        self.live -= child.live;
        self.holding -= child.holding;
        self.is_kept &= !child.is_kept;
        self.is_removed &= !child.is_removed;
    }
}

impl Map {
    pub(crate) fn is_live(&self) -> bool {
        let Tally { live, is_kept, is_removed, .. } = self.tally;
        !is_removed && (!self.presence.is_empty() || (live > 0 && !is_kept))
    }

    /// Whether this is a record, removed or not.
    pub(crate) fn has_status(&self) -> bool {
        self.tally.is_kept || self.tally.is_removed
    }

    /// Whether this is a removed record that still has its members. An edit can bring it back.
    pub(crate) fn is_shelved(&self) -> bool {
        self.tally.is_removed && !self.presence.is_empty()
    }

    /// Whether this is a record that was removed with its members, and has only concurrent edits.
    pub(crate) fn is_remnant(&self) -> bool {
        self.tally.is_kept && self.tally.live > 0 && self.presence.is_empty()
    }

    /// See [`Slot::has_remains`]. A record with the status `null` was removed by one who had seen them.
    pub(crate) fn has_remains(&self) -> bool {
        self.is_remnant() || !self.tally.is_removed && self.children().any(|(_, child)| child.has_remains())
    }

    /// Whether this is a removed record that a compaction drops.
    pub(crate) fn is_obsolete(&self) -> bool {
        (self.tally.is_removed || self.tally.is_kept) && !self.is_live() && !self.is_remnant()
    }

    /// See [`Slot::holds_any`].
    pub(crate) fn holds_any(&self) -> bool {
        self.tally.holding > 0 || !self.presence.is_empty()
    }

    pub(crate) fn is_blank(&self) -> bool {
        self.children.len() == 0 && self.presence.is_empty()
    }

    /// Returns the member at `key`, if it is live.
    pub(crate) fn member(&self, key: &str) -> Option<&Slot> {
        self.children.get(key.as_bytes()).filter(|child| child.is_live() && key != STATUS)
    }

    /// Returns the child at `key`, live or removed.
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

    /// The same as [`children`](Self::children), without converting the keys.
    pub(crate) fn keyed_children(&self) -> impl Iterator<Item = (&Key, &Slot)> {
        self.children.iter()
    }

    pub(crate) fn child_count(&self) -> usize {
        self.children.len()
    }

    /// The live members, also those of a removed record.
    pub(crate) fn members(&self) -> impl Iterator<Item = (&str, &Slot)> {
        self.children().filter(|(key, slot)| slot.is_live() && *key != STATUS)
    }

    /// The members that are shown.
    pub(crate) fn live_children(&self) -> impl Iterator<Item = (&str, &Slot)> {
        self.members().take_while(|_| self.is_live())
    }

    /// Makes a map of children, none of which may be blank. Fastest if their keys ascend.
    pub(crate) fn of(presence: Entries<()>, children: Vec<(Key, Slot)>) -> Self {
        let mut tally = Tally::default();
        children.iter().for_each(|(key, child)| tally.add(Tally::of(key, child)));
        Self { presence, children: Children::of(children), tally }
    }

    /// Lets `write` change the register at `key`, if nothing else is there. If `write` returns
    /// `None`, it must have changed nothing.
    pub(crate) fn write<R>(
        &mut self,
        key: &str,
        write: impl FnOnce(&mut Entries<Written>) -> Option<R>,
    ) -> Option<R> {
        if key == STATUS {
            return None;
        }
        let child = self.children.entry(key.into());
        if child.is_wide() {
            return None;
        }
        let is_new = child.is_blank();
        let result = write(child.register_mut());
        if is_new && result.is_some() {
            self.tally.add(Tally { live: 1, holding: 1, ..Tally::default() });
        } else if is_new {
            self.children.remove(&key.into());
        }
        result
    }

    /// Lets `edit` change the child at `key`. Creates the child if it is missing, and drops it if
    /// it is blank afterwards.
    pub(crate) fn edit_child<R>(&mut self, key: &Key, edit: impl FnOnce(&mut Slot) -> R) -> R {
        let child = self.children.entry(key.clone());
        self.tally.subtract(Tally::of(key, child));
        let result = edit(child);
        self.tally.add(Tally::of(key, child));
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
            tally.add(Tally::of(key, child));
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
                self.tally.add(Tally::of(&key, &child));
                *self.children.entry(key) = child;
            }
        }
    }
}
