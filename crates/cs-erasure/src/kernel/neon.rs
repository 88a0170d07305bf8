//! Registers of AArch64, with products by table look-up.

use core::arch::aarch64::*;

use super::lanes::{Lanes, Table};
use crate::gf8::Nibbles;
use crate::gf16::STEP;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Neon(uint8x16_t);

impl Lanes for Neon {
    const BYTES: usize = 16;
    type Table = &'static Nibbles;
    type Held = [uint8x16_t; 2];
    const HOLDS: bool = true;

    // SAFETY: the caller must meet the conditions in the docs of the trait.
    #[inline(always)]
    unsafe fn zero() -> Self {
        // SAFETY: as the caller promises.
        Self(unsafe { vdupq_n_u8(0) })
    }

    // SAFETY: the caller must meet the conditions in the docs of the trait.
    #[inline(always)]
    unsafe fn load(from: *const u8) -> Self {
        // SAFETY: as the caller promises; the instruction needs no alignment.
        Self(unsafe { vld1q_u8(from) })
    }

    // SAFETY: the caller must meet the conditions in the docs of the trait.
    #[inline(always)]
    unsafe fn store(self, to: *mut u8) {
        // SAFETY: as the caller promises; the instruction needs no alignment.
        unsafe { vst1q_u8(to, self.0) }
    }

    #[inline(always)]
    fn add(self, other: Self) -> Self {
        // SAFETY: a register value proves that the CPU has the instructions.
        Self(unsafe { veorq_u8(self.0, other.0) })
    }

    // SAFETY: the caller must meet the conditions in the docs of the trait.
    #[inline(always)]
    unsafe fn hold(table: &Nibbles) -> Self::Held {
        // SAFETY: as the caller promises; each half is 16 bytes.
        unsafe { [vld1q_u8(table.low()), vld1q_u8(table.high())] }
    }

    #[inline(always)]
    fn times(self, [low, high]: Self::Held) -> Self {
        // SAFETY: a register value proves that the CPU has the instructions.
        unsafe {
            let low = vqtbl1q_u8(low, vandq_u8(self.0, vdupq_n_u8(15)));
            let high = vqtbl1q_u8(high, vshrq_n_u8::<4>(self.0));
            Self(veorq_u8(low, high))
        }
    }

    #[inline(always)]
    fn fold(self) -> Self {
        // SAFETY: a register value proves that the CPU has the instructions.
        unsafe {
            let swapped = Self(vrev16q_u8(self.0));
            let low = vreinterpretq_u8_u16(vdupq_n_u16(0xff));
            Self(vbslq_u8(low, swapped.mul(Table::of(STEP)).0, self.add(swapped).0))
        }
    }
}
