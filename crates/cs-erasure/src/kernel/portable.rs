//! A register of plain bytes, for processors without a special kernel.

use super::lanes::Lanes;
use crate::gf8::{self, Nibbles};
use crate::gf16::STEP;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Portable([u8; 32]);

impl Lanes for Portable {
    const BYTES: usize = 32;
    type Table = &'static Nibbles;
    type Held = Nibbles;
    const HOLDS: bool = false;

    // SAFETY: the caller must meet the conditions in the docs of the trait.
    #[inline(always)]
    unsafe fn zero() -> Self {
        Self([0; 32])
    }

    // SAFETY: the caller must meet the conditions in the docs of the trait.
    #[inline(always)]
    unsafe fn load(from: *const u8) -> Self {
        // SAFETY: as the caller promises; arrays of bytes have no alignment.
        Self(unsafe { *from.cast::<[u8; 32]>() })
    }

    // SAFETY: the caller must meet the conditions in the docs of the trait.
    #[inline(always)]
    unsafe fn store(self, to: *mut u8) {
        // SAFETY: as the caller promises; arrays of bytes have no alignment.
        unsafe { *to.cast::<[u8; 32]>() = self.0 }
    }

    #[inline(always)]
    fn add(mut self, other: Self) -> Self {
        self.0.iter_mut().zip(other.0).for_each(|(x, y)| *x ^= y);
        self
    }

    // SAFETY: this implementation does nothing unsafe.
    #[inline(always)]
    unsafe fn hold(table: &Nibbles) -> Self::Held {
        *table
    }

    #[inline(never)]
    fn times(mut self, by: Self::Held) -> Self {
        self.0.iter_mut().for_each(|x| *x = by.product(*x));
        self
    }

    #[inline(never)]
    fn fold(mut self) -> Self {
        for pair in self.0.as_chunks_mut::<2>().0 {
            let [low, high] = *pair;
            pair[0] = gf8::mul(high, STEP);
            pair[1] = low ^ high;
        }
        self
    }
}
