//! Columns of numbers, written as runs (CRDT-9). A column has one encoding, and reading checks
//! that.

use alloc::vec::Vec;

use crate::{
    fault::DecodeError,
    wire::{Reader, put_i64, put_u64},
};

/// Minimum number of equal values in a row that are written as one value and a count.
const ALIKE_MIN: u64 = 3;

pub(crate) fn write(values: &[i64]) -> Vec<u8> {
    let mut out = Vec::new();
    let mut literal: Vec<i64> = Vec::new();
    let flush = |literal: &mut Vec<i64>, out: &mut Vec<u8>| {
        if !literal.is_empty() {
            put_u64(literal.len() as u64 * 2 + 1, out);
            literal.drain(..).for_each(|value| put_i64(value, out));
        }
    };
    for group in values.chunk_by(|a, b| a == b) {
        match group {
            [value, ..] if group.len() as u64 >= ALIKE_MIN => {
                flush(&mut literal, &mut out);
                put_u64(group.len() as u64 * 2, &mut out);
                put_i64(*value, &mut out);
            }
            _ => literal.extend_from_slice(group),
        }
    }
    flush(&mut literal, &mut out);
    out
}

/// A column that is expanded as it is read.
pub(crate) struct Column<'a> {
    from: Reader<'a>,
    /// How many values of this run are still to be read.
    left: u64,
    is_repeated: bool,
    last: i64,
    /// How many values equal to the last one were read in a row.
    alike: u64,
}

impl<'a> Column<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self { from: Reader::new(bytes), left: 0, is_repeated: true, last: 0, alike: 0 }
    }

    #[inline]
    pub(crate) fn next(&mut self) -> Result<i64, DecodeError> {
        if self.is_repeated && self.left > 0 {
            self.left -= 1;
            return Ok(self.last);
        }
        self.read()
    }

    /// Reads a value that does not just repeat the one before.
    #[inline(never)]
    fn read(&mut self) -> Result<i64, DecodeError> {
        if self.left == 0 {
            self.open()?;
        }
        self.left -= 1;
        if !self.is_repeated {
            let value = self.from.i64()?;
            self.alike = if value == self.last { self.alike + 1 } else { 1 };
            self.last = value;
            if self.alike >= ALIKE_MIN {
                return Err(DecodeError::NotCanonical);
            }
        }
        Ok(self.last)
    }

    /// Reads the header of the next run.
    fn open(&mut self) -> Result<(), DecodeError> {
        let header = self.from.u64()?;
        self.left = header >> 1;
        let was_repeated = core::mem::replace(&mut self.is_repeated, header & 1 == 0);
        let is_canonical = if self.is_repeated {
            let value = self.from.i64()?;
            let is_new = self.alike == 0 || value != self.last;
            (self.last, self.alike) = (value, self.left);
            is_new && self.left >= ALIKE_MIN
        } else {
            was_repeated && self.left > 0
        };
        if is_canonical { Ok(()) } else { Err(DecodeError::NotCanonical) }
    }

    pub(crate) fn is_done(&self) -> bool {
        self.left == 0 && self.from.is_empty()
    }
}
