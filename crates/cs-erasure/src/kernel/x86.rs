//! Registers of x86-64. Products use table look-up (SSSE3, AVX2) or bit matrices (GFNI, with AVX2
//! and AVX-512).

use core::arch::x86_64::*;

use super::lanes::{Lanes, Table};
use crate::gf8::Nibbles;
use crate::gf16::STEP;

/// Exchanges the bytes of each pair.
const SWAP: [u8; 16] = [1, 0, 3, 2, 5, 4, 7, 6, 9, 8, 11, 10, 13, 12, 15, 14];
/// The low byte of each pair.
const LOW: i16 = 0xff;
/// The low byte of each pair in 64 bytes, as one bit for each byte.
const LOW_BITS: u64 = 0x5555_5555_5555_5555;

#[inline(always)]
fn prefetch(at: *const u8) {
    // SAFETY: every x86-64 has the instruction, which reads nothing and never faults.
    unsafe { _mm_prefetch::<_MM_HINT_T0>(at.cast()) }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Ssse3(__m128i);

impl Lanes for Ssse3 {
    const BYTES: usize = 16;
    type Table = &'static Nibbles;
    type Held = [__m128i; 2];
    const HOLDS: bool = true;

    // SAFETY: the caller must meet the conditions in the docs of the trait.
    #[inline(always)]
    unsafe fn zero() -> Self {
        // SAFETY: as the caller promises.
        Self(unsafe { _mm_setzero_si128() })
    }

    // SAFETY: the caller must meet the conditions in the docs of the trait.
    #[inline(always)]
    unsafe fn load(from: *const u8) -> Self {
        // SAFETY: as the caller promises; the instruction needs no alignment.
        Self(unsafe { _mm_loadu_si128(from.cast()) })
    }

    // SAFETY: the caller must meet the conditions in the docs of the trait.
    #[inline(always)]
    unsafe fn store(self, to: *mut u8) {
        // SAFETY: as the caller promises; the instruction needs no alignment.
        unsafe { _mm_storeu_si128(to.cast(), self.0) }
    }

    #[inline(always)]
    fn prefetch(at: *const u8) {
        prefetch(at);
    }

    #[inline(always)]
    fn add(self, other: Self) -> Self {
        // SAFETY: a register value proves that the CPU has the instructions.
        Self(unsafe { _mm_xor_si128(self.0, other.0) })
    }

    // SAFETY: the caller must meet the conditions in the docs of the trait.
    #[inline(always)]
    unsafe fn hold(table: &Nibbles) -> Self::Held {
        // SAFETY: as the caller promises; each half is 16 bytes, aligned to 16.
        unsafe { [_mm_load_si128(table.low().cast()), _mm_load_si128(table.high().cast())] }
    }

    #[inline(always)]
    fn times(self, [low, high]: Self::Held) -> Self {
        // SAFETY: a register value proves that the CPU has the instructions.
        unsafe {
            let mask = _mm_set1_epi8(15);
            let low = _mm_shuffle_epi8(low, _mm_and_si128(self.0, mask));
            let high = _mm_shuffle_epi8(high, _mm_and_si128(_mm_srli_epi64::<4>(self.0), mask));
            Self(_mm_xor_si128(low, high))
        }
    }

    #[inline(always)]
    fn fold(self) -> Self {
        // SAFETY: a register value proves that the CPU has the instructions; SWAP has 16 bytes.
        unsafe {
            let swapped = Self(_mm_shuffle_epi8(self.0, _mm_loadu_si128(SWAP.as_ptr().cast())));
            let low = _mm_set1_epi16(LOW);
            let lows = _mm_and_si128(low, swapped.mul(Table::of(STEP)).0);
            Self(_mm_or_si128(lows, _mm_andnot_si128(low, self.add(swapped).0)))
        }
    }
}

/// A register of 32 bytes. `GFNI` selects one of the two ways to multiply.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Avx2<const GFNI: bool>(__m256i);

macro_rules! avx2_loads_and_sums {
    () => {
        const BYTES: usize = 32;

        // SAFETY: the caller must meet the conditions in the docs of the trait.
        #[inline(always)]
        unsafe fn zero() -> Self {
            // SAFETY: as the caller promises.
            Self(unsafe { _mm256_setzero_si256() })
        }

        // SAFETY: the caller must meet the conditions in the docs of the trait.
        #[inline(always)]
        unsafe fn load(from: *const u8) -> Self {
            // SAFETY: as the caller promises; the instruction needs no alignment.
            Self(unsafe { _mm256_loadu_si256(from.cast()) })
        }

        // SAFETY: the caller must meet the conditions in the docs of the trait.
        #[inline(always)]
        unsafe fn store(self, to: *mut u8) {
            // SAFETY: as the caller promises; the instruction needs no alignment.
            unsafe { _mm256_storeu_si256(to.cast(), self.0) }
        }

        #[inline(always)]
        fn prefetch(at: *const u8) {
            prefetch(at);
        }

        #[inline(always)]
        fn add(self, other: Self) -> Self {
            // SAFETY: a register value proves that the CPU has the instructions.
            Self(unsafe { _mm256_xor_si256(self.0, other.0) })
        }

        #[inline(always)]
        fn fold(self) -> Self {
            // SAFETY: a register value proves that the CPU has the instructions; SWAP has 16 bytes.
            unsafe {
                let swap = _mm256_broadcastsi128_si256(_mm_loadu_si128(SWAP.as_ptr().cast()));
                let swapped = Self(_mm256_shuffle_epi8(self.0, swap));
                let low = _mm256_set1_epi16(LOW);
                Self(_mm256_blendv_epi8(self.add(swapped).0, swapped.mul(Table::of(STEP)).0, low))
            }
        }
    };
}

impl Lanes for Avx2<false> {
    type Table = &'static Nibbles;
    type Held = [__m256i; 2];
    const HOLDS: bool = true;
    avx2_loads_and_sums!();

    // SAFETY: the caller must meet the conditions in the docs of the trait.
    #[inline(always)]
    unsafe fn hold(table: &Nibbles) -> Self::Held {
        // SAFETY: as the caller promises; each half is 16 bytes, aligned to 16.
        unsafe {
            let (low, high) = (_mm_load_si128(table.low().cast()), _mm_load_si128(table.high().cast()));
            [_mm256_broadcastsi128_si256(low), _mm256_broadcastsi128_si256(high)]
        }
    }

    #[inline(always)]
    fn times(self, [low, high]: Self::Held) -> Self {
        // SAFETY: a register value proves that the CPU has the instructions.
        unsafe {
            let mask = _mm256_set1_epi8(15);
            let low = _mm256_shuffle_epi8(low, _mm256_and_si256(self.0, mask));
            let high = _mm256_shuffle_epi8(high, _mm256_and_si256(_mm256_srli_epi64::<4>(self.0), mask));
            Self(_mm256_xor_si256(low, high))
        }
    }
}

impl Lanes for Avx2<true> {
    type Table = u64;
    type Held = u64;
    const HOLDS: bool = false;
    avx2_loads_and_sums!();

    // SAFETY: this implementation does nothing unsafe.
    #[inline(always)]
    unsafe fn hold(table: &u64) -> Self::Held {
        *table
    }

    #[inline(always)]
    fn times(self, by: Self::Held) -> Self {
        // SAFETY: a register value proves that the CPU has the instructions.
        Self(unsafe { _mm256_gf2p8affine_epi64_epi8::<0>(self.0, _mm256_set1_epi64x(by.cast_signed())) })
    }
}

/// A register of 64 bytes, multiplied by GFNI.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Avx512(__m512i);

impl Lanes for Avx512 {
    const BYTES: usize = 64;
    type Table = u64;
    type Held = u64;
    const HOLDS: bool = false;

    // SAFETY: the caller must meet the conditions in the docs of the trait.
    #[inline(always)]
    unsafe fn zero() -> Self {
        // SAFETY: as the caller promises.
        Self(unsafe { _mm512_setzero_si512() })
    }

    // SAFETY: the caller must meet the conditions in the docs of the trait.
    #[inline(always)]
    unsafe fn load(from: *const u8) -> Self {
        // SAFETY: as the caller promises; the instruction needs no alignment.
        Self(unsafe { _mm512_loadu_si512(from.cast()) })
    }

    // SAFETY: the caller must meet the conditions in the docs of the trait.
    #[inline(always)]
    unsafe fn store(self, to: *mut u8) {
        // SAFETY: as the caller promises; the instruction needs no alignment.
        unsafe { _mm512_storeu_si512(to.cast(), self.0) }
    }

    #[inline(always)]
    fn prefetch(at: *const u8) {
        prefetch(at);
    }

    #[inline(always)]
    fn add(self, other: Self) -> Self {
        // SAFETY: a register value proves that the CPU has the instructions.
        Self(unsafe { _mm512_xor_si512(self.0, other.0) })
    }

    // SAFETY: this implementation does nothing unsafe.
    #[inline(always)]
    unsafe fn hold(table: &u64) -> Self::Held {
        *table
    }

    #[inline(always)]
    fn times(self, by: Self::Held) -> Self {
        // SAFETY: a register value proves that the CPU has the instructions.
        Self(unsafe { _mm512_gf2p8affine_epi64_epi8::<0>(self.0, _mm512_set1_epi64(by.cast_signed())) })
    }

    #[inline(always)]
    fn fold(self) -> Self {
        // SAFETY: a register value proves that the CPU has the instructions; SWAP has 16 bytes.
        unsafe {
            let swap = _mm512_broadcast_i32x4(_mm_loadu_si128(SWAP.as_ptr().cast()));
            let swapped = Self(_mm512_shuffle_epi8(self.0, swap));
            let lows = swapped.mul(Table::of(STEP)).0;
            Self(_mm512_mask_blend_epi8(LOW_BITS, self.add(swapped).0, lows))
        }
    }
}
