//! An index from dots to the leaves that hold them.

use alloc::vec::Vec;

use crate::actor::Dot;

/// Maximum number of entries of a block. A block has a binary search, and inserting moves its
/// entries.
const BLOCK_MAX: usize = if cfg!(test) { 4 } else { 64 };

/// For how many more entries a block allocates at once.
const BLOCK_ROOM: usize = 8;

/// Number of entries of a new block.
const BLOCK_FILL: usize = BLOCK_MAX * 3 / 4;

/// Stretches of dots of one author, each with its leaf. An entry is valid up to the next one of its
/// author. A stretch may contain dots that are not in the sequence. So the index may name a leaf
/// for a dot that no leaf holds.
///
/// Text that is typed in one leaf is one entry, however many spans it has. New entries are made
/// when a leaf is split, and when an author types in another place.
#[derive(Clone, Debug, Default)]
pub(crate) struct Index {
    /// Entries by dot, in blocks. No block is empty.
    blocks: Vec<Vec<Entry>>,
    /// The stretch that was changed last.
    recent: Option<Recent>,
}

/// Ordered by author, then counter.
#[derive(Clone, Copy, Debug)]
struct Entry {
    counter: u64,
    actor: u32,
    leaf: u32,
}

impl Entry {
    fn first(self) -> Dot {
        Dot::new(self.actor, self.counter)
    }
}

/// The entry `at` of a block.
#[derive(Clone, Copy, Debug)]
struct Spot {
    block: usize,
    at: usize,
}

#[derive(Clone, Copy, Debug)]
struct Recent {
    first: Dot,
    leaf: u32,
    /// The counter at which the next stretch of its author begins.
    next: u64,
}

impl Recent {
    fn holds(&self, first: Dot, end: u64) -> bool {
        self.first.actor == first.actor && self.first.counter <= first.counter && end <= self.next
    }
}

impl Index {
    /// Makes an index of all runs, which must ascend, each with its leaf.
    pub(crate) fn of(runs: impl Iterator<Item = (Dot, u32)>) -> Self {
        let mut blocks: Vec<Vec<Entry>> = Vec::new();
        let mut last: Option<Entry> = None;
        for (Dot { actor, counter }, leaf) in runs {
            if last.is_some_and(|last| (last.actor, last.leaf) == (actor, leaf)) {
                continue;
            }
            let entry = Entry { counter, actor, leaf };
            last = Some(entry);
            match blocks.last_mut() {
                Some(block) if block.len() < BLOCK_FILL => block.push(entry),
                // Most sequences need only one entry.
                None => blocks = Vec::from([Vec::from([entry])]),
                Some(_) => {
                    let mut block = Vec::with_capacity(BLOCK_FILL);
                    block.push(entry);
                    blocks.push(block);
                }
            }
        }
        Self { blocks, recent: None }
    }

    pub(crate) fn leaf(&self, dot: Dot) -> Option<u32> {
        if let Some(recent) = self.recent.filter(|recent| recent.holds(dot, dot.plus(1).counter)) {
            return Some(recent.leaf);
        }
        self.stretch_before(self.spot(dot.plus(1)), dot.actor).map(|entry| entry.leaf)
    }

    /// The first dot of the author's next stretch after `dot`.
    pub(crate) fn next(&self, dot: Dot) -> Option<Dot> {
        let next = self.entry(self.spot(dot.plus(1))).map(Entry::first);
        next.filter(|next| next.actor == dot.actor)
    }

    /// Whether dots `first .. first + count` are known to be in `leaf`. This is the usual case for
    /// typed text.
    #[inline]
    pub(crate) fn is_recent(&self, first: Dot, count: u64, leaf: u32) -> bool {
        let end = first.counter + count;
        self.recent.is_some_and(|recent| recent.leaf == leaf && recent.holds(first, end))
    }

    /// Records that items from `first` on, the highest dots of their author, are in `leaf`.
    pub(crate) fn append(&mut self, first: Dot, leaf: u32) {
        let is_last = |entry: &Entry| (entry.actor, entry.counter) < (first.actor, first.counter);
        let spot = match self.blocks.last().and_then(|block| block.last()).is_some_and(is_last) {
            true => Spot { block: self.blocks.len(), at: 0 },
            false => self.spot(first),
        };
        if self.stretch_before(spot, first.actor).is_none_or(|entry| entry.leaf != leaf) {
            self.insert(spot, first, leaf);
        }
        self.recent = Some(Recent { first, leaf, next: u64::MAX });
    }

    /// Records that dots `first .. first + count` are in `leaf` now. `holds_later` returns whether
    /// their former leaf still has later dots. Its arguments are that leaf, the end of these dots,
    /// and the next stretch.
    pub(crate) fn assign(
        &mut self,
        first: Dot,
        count: u64,
        leaf: u32,
        holds_later: impl FnOnce(u32, Dot, Option<Dot>) -> bool,
    ) {
        let end = first.plus(count);
        let mut spot = self.spot(first);
        let before = self.stretch_before(spot, first.actor).map(|entry| entry.leaf);
        let mut after = before;
        while let Some(entry) = self.entry(spot).filter(|entry| entry.first() < end) {
            after = Some(entry.leaf);
            spot = self.remove(spot);
        }
        if before != Some(leaf) {
            spot = self.insert(spot, first, leaf);
        }
        let mut next = self.entry(spot).map(Entry::first).filter(|next| next.actor == first.actor);
        if next == Some(end) {
            if self.entry(spot).is_some_and(|entry| entry.leaf == leaf) {
                let spot = self.remove(spot);
                next = self.entry(spot).map(Entry::first).filter(|next| next.actor == first.actor);
            }
        } else if let Some(old) = after.filter(|old| *old != leaf)
            && holds_later(old, end, next)
        {
            self.insert(spot, end, old);
            next = Some(end);
        }
        self.recent = Some(Recent { first, leaf, next: next.map_or(u64::MAX, |next| next.counter) });
    }

    fn entry(&self, spot: Spot) -> Option<Entry> {
        self.blocks.get(spot.block)?.get(spot.at).copied()
    }

    /// The entry before `spot`, if it is of this author.
    fn stretch_before(&self, spot: Spot, actor: u32) -> Option<Entry> {
        let entry = match spot.at.checked_sub(1) {
            Some(at) => self.entry(Spot { at, ..spot }),
            None => self.blocks.get(spot.block.checked_sub(1)?)?.last().copied(),
        };
        entry.filter(|entry| entry.actor == actor)
    }

    /// Returns the place of `dot`, or of the next entry after it, or the end of the index.
    fn spot(&self, dot: Dot) -> Spot {
        let is_before = |entry: &Entry| (entry.actor, entry.counter) < (dot.actor, dot.counter);
        let block = self.blocks.partition_point(|block| block.last().is_some_and(is_before));
        let at = self.blocks.get(block).map_or(0, |block| block.partition_point(is_before));
        Spot { block, at }
    }

    /// Inserts an entry before the one at `spot`, and returns the new position of the entry that
    /// was at `spot`.
    fn insert(&mut self, spot: Spot, first: Dot, leaf: u32) -> Spot {
        let entry = Entry { counter: first.counter, actor: first.actor, leaf };
        let mut spot = spot;
        // Inserts at the end of a block rather than at the start of the next one, which may not
        // exist.
        if spot.at == 0
            && let Some(block) = spot.block.checked_sub(1)
        {
            spot = Spot { block, at: self.blocks.get(block).map_or(0, Vec::len) };
        }
        let Some(own) = self.blocks.get_mut(spot.block) else {
            self.blocks = Vec::from([Vec::from([entry])]);
            return Spot { block: 0, at: 1 };
        };
        if own.len() == own.capacity() {
            own.reserve_exact(BLOCK_ROOM);
        }
        own.insert(spot.at, entry);
        spot.at += 1;
        if own.len() > BLOCK_MAX {
            // If entries are appended at the end, blocks stay full.
            let half = if spot.at == own.len() { BLOCK_MAX } else { BLOCK_MAX / 2 };
            let rest = own.split_off(half);
            own.shrink_to_fit();
            self.blocks.insert(spot.block + 1, rest);
            if spot.at > half {
                spot = Spot { block: spot.block + 1, at: spot.at - half };
            }
        }
        self.settled(spot)
    }

    /// Removes the entry at `spot`, and returns the position of the next one.
    fn remove(&mut self, spot: Spot) -> Spot {
        if let Some(block) = self.blocks.get_mut(spot.block) {
            block.remove(spot.at);
            if block.is_empty() {
                self.blocks.remove(spot.block);
            }
        }
        self.settled(spot)
    }

    /// If `spot` is the end of a block, returns the start of the next block.
    fn settled(&self, spot: Spot) -> Spot {
        match self.blocks.get(spot.block) {
            Some(block) if spot.at >= block.len() => Spot { block: spot.block + 1, at: 0 },
            _ => spot,
        }
    }
}
