//! The operations of a register of bytes, so that every loop is written once for all instruction
//! sets.

#[cfg(target_arch = "x86_64")]
use crate::gf8::AFFINE;
use crate::gf8::{NIBBLES, Nibbles};

/// A register of field elements: one byte each in GF(2^8), and two bytes each in GF(2^16), the low
/// one first.
///
/// Only [`zero`](Self::zero) and [`load`](Self::load) create values from nothing. They are unsafe,
/// since the processor must have the instructions. A value thus proves that the instructions exist,
/// and functions that take a value can use them safely.
///
/// All functions are inlined into a caller that enables the instructions. They use no closures,
/// which would not be compiled for these instructions.
pub(crate) trait Lanes: Copy {
    /// The size of a register in bytes. It divides [`BLOCK`](super::BLOCK).
    const BYTES: usize;

    /// The table for products by a constant.
    type Table: Table;

    /// The table in registers, for products over many columns.
    type Held: Copy;

    /// Whether it is faster to keep tables in registers. It is not if the instruction can read the
    /// constant directly from memory.
    const HOLDS: bool;

    /// # Safety
    /// The processor has the instructions.
    unsafe fn zero() -> Self;

    /// # Safety
    /// The processor has the instructions; `from` has [`BYTES`](Self::BYTES) to read, at any
    /// alignment.
    unsafe fn load(from: *const u8) -> Self;

    /// # Safety
    /// `to` has [`BYTES`](Self::BYTES) to write, at any alignment.
    unsafe fn store(self, to: *mut u8);

    /// Asks the processor to load the cache line at `at`. Any address is allowed, and some
    /// processors ignore it.
    #[inline(always)]
    fn prefetch(_at: *const u8) {}

    fn add(self, other: Self) -> Self;

    /// # Safety
    /// The processor has the instructions.
    unsafe fn hold(table: &<Self::Table as Table>::Stored) -> Self::Held;

    /// Multiplies each byte by a constant in registers.
    fn times(self, by: Self::Held) -> Self;

    /// Multiplies each byte by a constant.
    #[inline(always)]
    fn mul(self, by: Self::Table) -> Self {
        // SAFETY: a register value proves that the CPU has the instructions.
        self.times(unsafe { Self::hold(by.stored()) })
    }

    /// Returns `high * 128, low + high` for each pair of bytes. A product in GF(2^16) multiplies
    /// this by the high byte of the constant (ERA-7).
    fn fold(self) -> Self;
}

/// A constant of GF(2^8), in the format that products need.
pub(crate) trait Table: Copy {
    /// The table by value, so that it can be stored next to others.
    type Stored: Copy;

    fn of(c: u8) -> Self;

    fn stored(&self) -> &Self::Stored;
}

/// Products of all half bytes, for kernels that look up bytes.
impl Table for &'static Nibbles {
    type Stored = Nibbles;

    #[inline(always)]
    fn of(c: u8) -> Self {
        &NIBBLES[usize::from(c)]
    }

    #[inline(always)]
    fn stored(&self) -> &Nibbles {
        self
    }
}

/// A matrix over bits, for kernels with GFNI.
#[cfg(target_arch = "x86_64")]
impl Table for u64 {
    type Stored = Self;

    #[inline(always)]
    fn of(c: u8) -> Self {
        AFFINE[usize::from(c)]
    }

    #[inline(always)]
    fn stored(&self) -> &Self {
        self
    }
}

/// A constant of GF(2^16). It is in GF(2^8) if its high byte is 0.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Factor<T> {
    pub(crate) low: T,
    pub(crate) high: T,
}

impl<T: Table> Factor<T> {
    #[inline(always)]
    pub(crate) fn new(element: u16) -> Self {
        let [low, high] = element.to_le_bytes();
        Self { low: T::of(low), high: T::of(high) }
    }
}

/// Multiplies pairs of bytes. If all constants are in GF(2^8), [`Lanes::mul`] is enough.
#[inline(always)]
pub(crate) fn mul_wide<V: Lanes>(x: V, by: Factor<V::Table>) -> V {
    x.mul(by.low).add(x.fold().mul(by.high))
}

/// Sources with more bytes than this do not fit into the caches, so they are prefetched. For cached
/// data, prefetching would cost time.
const FAR: usize = 2 << 20;

/// Whether this many columns of the sources are too large for the caches.
pub(crate) fn is_far(sources: &[&[u8]], columns: usize) -> bool {
    sources.len().saturating_mul(columns) > FAR
}

/// Repeats `$body` for each `$i` below `$count`, which is at most 16, without a loop. In a loop,
/// the compiler would keep the registers in memory.
macro_rules! unrolled {
    ($i:ident in $count:expr, $body:block) => {
        unrolled!(@ $i, $count, $body, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15)
    };
    (@ $i:ident, $count:expr, $body:block, $($number:literal),*) => {
        $({
            let $i: usize = $number;
            if $i < $count $body
        })*
    };
}
pub(crate) use unrolled;
