//! Computes several layers of the additive FFT on rows that stay in registers.

use super::lanes::{Factor, Lanes, Table, mul_wide, unrolled};
use crate::gf16;

/// A twiddle factor: the constant by which a butterfly multiplies the upper row of its pair.
pub(crate) trait Twist<V>: Copy {
    /// Whether the factor may be outside GF(2^8).
    const MAY_BE_WIDE: bool;

    /// # Safety
    /// The processor has the instructions of `V`.
    unsafe fn of(element: u16) -> Self;

    /// The product, for a factor in GF(2^8).
    fn times(self, row: V) -> V;

    /// The product, for any factor.
    fn times_wide(self, row: V) -> V;
}

/// Any factor. Its table is looked up for each product.
impl<V: Lanes> Twist<V> for Factor<V::Table> {
    const MAY_BE_WIDE: bool = true;

    // SAFETY: this implementation does nothing unsafe.
    #[inline(always)]
    unsafe fn of(element: u16) -> Self {
        Self::new(element)
    }

    #[inline(always)]
    fn times(self, row: V) -> V {
        row.mul(self.low)
    }

    #[inline(always)]
    fn times_wide(self, row: V) -> V {
        mul_wide(row, self)
    }
}

/// A factor of GF(2^8) whose table is loaded once.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Held<H>(H);

impl<V: Lanes> Twist<V> for Held<V::Held> {
    const MAY_BE_WIDE: bool = false;

    // SAFETY: the caller must meet the conditions in the docs of the trait.
    #[inline(always)]
    unsafe fn of(element: u16) -> Self {
        // SAFETY: as the caller promises.
        Self(unsafe { V::hold(V::Table::of(element as u8).stored()) })
    }

    #[inline(always)]
    fn times(self, row: V) -> V {
        row.times(self.0)
    }

    #[inline(always)]
    fn times_wide(self, row: V) -> V {
        row.times(self.0)
    }
}

/// The twiddle factors of one group of `R` rows: first `R / 2` for the lowest layer, then half as
/// many for each further one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Twists<F, const R: usize> {
    factors: [F; R],
    /// Bit l is set if layer l has a factor outside GF(2^8).
    wide: u8,
    /// Whether the first factor of each layer is 0.
    at_origin: bool,
}

impl<F: Copy, const R: usize> Twists<F, R> {
    /// The factors for `R` rows. `point` is the point of the first row, divided by the distance
    /// between the rows. It must be a multiple of `R`.
    ///
    /// # Safety
    /// The processor has the instructions of `V`.
    #[inline(always)]
    pub(crate) unsafe fn new<V: Lanes>(point: usize) -> Self
    where
        F: Twist<V>,
    {
        // SAFETY: as the caller promises.
        let mut factors = [unsafe { F::of(0) }; R];
        let mut wide = 0;
        unrolled!(i in R, {
            if i + 1 < R {
                // The layer follows from the number of remaining factors.
                let layer = R.ilog2() - 1 - (R - 1 - i).ilog2();
                let pair = i + (R >> layer) - R;
                let mut twist = ((point >> layer) + 2 * pair) as u16;
                if F::MAY_BE_WIDE {
                    twist = gf16::point(twist);
                    wide |= u8::from(twist > 0xff) << layer;
                }
                // SAFETY: as the caller promises.
                factors[i] = unsafe { F::of(twist) };
            }
        });
        Self { factors, wide, at_origin: point == 0 }
    }
}

/// Computes coefficients from values, without the lowest layer.
#[inline(always)]
pub(crate) fn inverse_above<V: Lanes, F: Twist<V>, const R: usize>(rows: &mut [V; R], twists: &Twists<F, R>) {
    if R > 2 {
        spread::<V, R, 1>(rows);
        twist::<V, F, R, 1>(rows, twists);
    }
    if R > 4 {
        spread::<V, R, 2>(rows);
        twist::<V, F, R, 2>(rows, twists);
    }
    if R > 8 {
        spread::<V, R, 3>(rows);
        twist::<V, F, R, 3>(rows, twists);
    }
}

/// Computes the lowest layer of the inverse transform, which comes first.
#[inline(always)]
pub(crate) fn inverse_lowest<V: Lanes, F: Twist<V>, const R: usize>(
    rows: &mut [V; R],
    twists: &Twists<F, R>,
) {
    spread::<V, R, 0>(rows);
    twist::<V, F, R, 0>(rows, twists);
}

/// Computes values from coefficients, without the lowest layer. The inverse of [`inverse_above`].
#[inline(always)]
pub(crate) fn forward_above<V: Lanes, F: Twist<V>, const R: usize>(rows: &mut [V; R], twists: &Twists<F, R>) {
    if R > 8 {
        twist::<V, F, R, 3>(rows, twists);
        spread::<V, R, 3>(rows);
    }
    if R > 4 {
        twist::<V, F, R, 2>(rows, twists);
        spread::<V, R, 2>(rows);
    }
    if R > 2 {
        twist::<V, F, R, 1>(rows, twists);
        spread::<V, R, 1>(rows);
    }
}

/// Computes the lowest layer of the forward transform, which comes last. The inverse of
/// [`inverse_lowest`].
#[inline(always)]
pub(crate) fn forward_lowest<V: Lanes, F: Twist<V>, const R: usize>(
    rows: &mut [V; R],
    twists: &Twists<F, R>,
) {
    twist::<V, F, R, 0>(rows, twists);
    spread::<V, R, 0>(rows);
}

/// Adds the lower row of each pair to the upper one.
#[inline(always)]
fn spread<V: Lanes, const R: usize, const L: usize>(rows: &mut [V; R]) {
    unrolled!(pair in R / 2, {
        let low = pair >> L << (L + 1) | pair & ((1 << L) - 1);
        rows[low + (1 << L)] = rows[low + (1 << L)].add(rows[low]);
    });
}

/// Adds the upper row of each pair, times the pair's factor, to the lower one.
#[inline(always)]
fn twist<V: Lanes, F: Twist<V>, const R: usize, const L: usize>(rows: &mut [V; R], twists: &Twists<F, R>) {
    if F::MAY_BE_WIDE && twists.wide >> L & 1 == 1 {
        unrolled!(pair in R / 2, {
            let low = pair >> L << (L + 1) | pair & ((1 << L) - 1);
            let factor = twists.factors[R - (R >> L) + (pair >> L)];
            rows[low] = rows[low].add(factor.times_wide(rows[low + (1 << L)]));
        });
        return;
    }
    if !twists.at_origin {
        unrolled!(low in 1 << L, {
            rows[low] = rows[low].add(twists.factors[R - (R >> L)].times(rows[low + (1 << L)]));
        });
    }
    unrolled!(pair in R / 2, {
        if pair >> L > 0 {
            let low = pair >> L << (L + 1) | pair & ((1 << L) - 1);
            let factor = twists.factors[R - (R >> L) + (pair >> L)];
            rows[low] = rows[low].add(factor.times(rows[low + (1 << L)]));
        }
    });
}
