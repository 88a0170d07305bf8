//! Actors, the authors of edits, and dots, the names of edits.

use alloc::{collections::BTreeMap, vec::Vec};
use core::fmt;

/// The author of edits: 32 bytes that no two writers share, such as a device's public key.
///
/// The order of these bytes breaks ties between concurrent edits. So every replica breaks them the
/// same way.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Actor(pub [u8; 32]);

impl From<[u8; 32]> for Actor {
    fn from(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }
}

impl fmt::Debug for Actor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [a, b, c, d, ..] = self.0;
        write!(f, "Actor({a:02x}{b:02x}{c:02x}{d:02x})")
    }
}

/// The name of one edit, or of one inserted character or element: its author, and the author's
/// number for it.
///
/// `actor` is an index into the table of authors of the change or document that has the dot.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Dot {
    /// The author, as an index into a table of authors.
    pub actor: u32,
    /// From 1; at most [`MAX_COUNTER`](crate::wire::MAX_COUNTER).
    pub counter: u64,
}

impl Dot {
    pub(crate) const fn new(actor: u32, counter: u64) -> Self {
        Self { actor, counter }
    }

    /// The dot of the same author whose counter is higher by `by`.
    pub(crate) const fn plus(self, by: u64) -> Self {
        Self { actor: self.actor, counter: self.counter.saturating_add(by) }
    }
}

impl fmt::Debug for Dot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.counter, self.actor)
    }
}

/// A dot in half the memory. Nearly all dots have numbers that are small enough.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ShortDot {
    counter: u32,
    actor: u16,
}

impl ShortDot {
    pub(crate) fn new(dot: Dot) -> Option<Self> {
        Some(Self { counter: u32::try_from(dot.counter).ok()?, actor: u16::try_from(dot.actor).ok()? })
    }

    pub(crate) fn dot(self) -> Dot {
        Dot::new(self.actor.into(), self.counter.into())
    }
}

/// How many authors `find` compares one by one before it searches the index.
const FIRST: usize = 4;

/// A document's authors, in the order in which this replica met them. Dots in the document are
/// indexes into this table, so the 32 bytes of an author are stored once.
#[derive(Clone, Debug, Default)]
pub(crate) struct Actors {
    ids: Vec<Actor>,
    /// The index of each author, except the first `FIRST` ones.
    index: BTreeMap<Actor, u32>,
}

impl Actors {
    pub(crate) fn intern(&mut self, actor: Actor) -> u32 {
        self.find(&actor).unwrap_or_else(|| {
            let next = self.ids.len() as u32;
            self.ids.push(actor);
            if self.ids.len() > FIRST {
                self.index.insert(actor, next);
            }
            next
        })
    }

    /// Gives the author `index` another name.
    pub(crate) fn rename(&mut self, index: u32, actor: Actor) {
        if let Some(id) = self.ids.get_mut(index as usize) {
            self.index.remove(id);
            *id = actor;
            if index as usize >= FIRST {
                self.index.insert(actor, index);
            }
        }
    }

    pub(crate) fn find(&self, actor: &Actor) -> Option<u32> {
        // Most documents have few authors; for them this is faster than the index.
        let first = self.ids.iter().take(FIRST).position(|id| id == actor).map(|at| at as u32);
        first.or_else(|| if self.ids.len() > FIRST { self.index.get(actor).copied() } else { None })
    }

    /// The author with this index. Every dot has an index of the table. For any other index, the
    /// result is 32 zero bytes, so that nothing panics.
    pub(crate) fn id(&self, index: u32) -> Actor {
        self.ids.get(index as usize).copied().unwrap_or(Actor([0; 32]))
    }

    /// The order by which ties are broken: by the authors' bytes, then by counter.
    pub(crate) fn compare(&self, a: Dot, b: Dot) -> core::cmp::Ordering {
        if a.actor == b.actor {
            return a.counter.cmp(&b.counter);
        }
        self.id(a.actor).cmp(&self.id(b.actor))
    }

    pub(crate) fn len(&self) -> usize {
        self.ids.len()
    }
}
