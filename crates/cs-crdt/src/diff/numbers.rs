//! Turns lines, or other pieces of text, into numbers that compare quickly.

use alloc::{collections::BTreeMap, vec, vec::Vec};

/// Gives each line a number. Equal lines get equal numbers.
pub(crate) struct Numbers<'a> {
    /// The different lines, by their numbers.
    lines: Vec<&'a [u8]>,
    /// A hash table of numbers.
    slots: Vec<Option<u32>>,
    /// The lines that found no slot. So lines that are made to collide take no quadratic time.
    overflow: BTreeMap<&'a [u8], u32>,
}

impl<'a> Numbers<'a> {
    /// How many slots a line may try.
    const PROBES: usize = 4;

    /// Makes room for about `count` lines.
    pub(crate) fn new(count: usize) -> Self {
        Self { lines: Vec::new(), slots: vec![None; count + 1], overflow: BTreeMap::new() }
    }

    pub(crate) fn of(&mut self, lines: &[&'a [u8]]) -> Vec<u32> {
        lines.iter().map(|line| self.number(line)).collect()
    }

    pub(super) fn number(&mut self, line: &'a [u8]) -> u32 {
        let next = self.lines.len() as u32;
        // FNV-1a.
        let hash = line
            .iter()
            .fold(0x811c_9dc5u32, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193));
        let start = hash as usize % self.slots.len();
        let mut slots = self.slots.iter_mut().skip(start).take(Self::PROBES);
        let number =
            match slots.find(|slot| slot.is_none_or(|known| self.lines.get(known as usize) == Some(&line))) {
                Some(slot) => *slot.get_or_insert(next),
                None => *self.overflow.entry(line).or_insert(next),
            };
        if number == next {
            self.lines.push(line);
        }
        number
    }

    pub(crate) fn count(&self) -> usize {
        self.lines.len()
    }
}
