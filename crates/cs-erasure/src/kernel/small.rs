//! Encodes in one pass if `min(k, m)` rows fit into registers. Each byte is read once and written
//! once.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::mem::MaybeUninit;
use core::ops::Range;

use super::butterfly::{Held, Twist, Twists, forward_above, forward_lowest, inverse_above, inverse_lowest};
use super::lanes::{Factor, Lanes, is_far, unrolled};
use super::pass::{ALL, RISE, RISE_FALL, RISE_JOIN, Rows, usual};
use super::{BLOCK, Line};

/// How many bytes ahead cache lines are prefetched. Processing a row takes as long as loading
/// several rows.
const AHEAD: usize = 2048;

/// The number of columns that `gather_by_block` reads from a few shards, before it continues with
/// the next shards.
const STRIP: usize = 1024;
/// The same for shards that are too large for the caches: one page.
const STRIP_FAR: usize = 4096;
/// The distance between two rows of sums, in cache lines: one more than needed. If it were exactly
/// a page, the rows would compete for a few cache sets.
const PITCH: usize = STRIP_FAR / BLOCK + 1;
static ZEROS: [Line; STRIP_FAR / BLOCK] = [Line([0; BLOCK]); STRIP_FAR / BLOCK];

/// An encoding job for a code with `2^depth` base points. It needs no working planes.
#[derive(Debug)]
pub(crate) struct Small<'a, 's, 't> {
    /// `log2` of the number of base points, at least 1.
    pub(crate) depth: u32,
    /// ERA-3: whether the first of two parities is the plain sum.
    pub(crate) plain_sum: bool,
    pub(crate) sources: &'a [&'s [u8]],
    pub(crate) targets: &'a mut [&'t mut [u8]],
    /// Whether elements are pairs of bytes.
    pub(crate) is_wide: bool,
    /// The first column.
    pub(crate) start: usize,
    /// The column after the last one. The distance to `start` is a multiple of
    /// [`BLOCK`](super::BLOCK).
    pub(crate) end: usize,
}

impl Small<'_, '_, '_> {
    /// Whether the conditions for the pointers of [`gather`] and [`spread`] are met.
    pub(crate) fn is_sound(&self) -> bool {
        self.start <= self.end
            && (self.end - self.start).is_multiple_of(super::BLOCK)
            && self.sources.iter().all(|source| source.len() >= self.end)
            && self.targets.iter().all(|target| target.len() >= self.end)
    }
}

/// Computes the parity if there are at least as many data as parity shards. It adds the
/// coefficients of all blocks, and computes their values at the base points.
///
/// # Safety
/// The processor has the instructions of `V`; the job [is sound](Small::is_sound), and has at most
/// `R` targets.
#[inline(always)]
pub(crate) unsafe fn gather<V: Lanes, const R: usize, const W: bool>(job: &mut Small<'_, '_, '_>) {
    // SAFETY: as the caller promises.
    unsafe {
        if W && job.is_wide {
            gather_by::<V, Factor<V::Table>, R>(job);
        } else {
            gather_by::<V, Held<V::Held>, R>(job);
        }
    }
}

/// # Safety
/// As [`gather`].
#[inline(always)]
unsafe fn gather_by<V: Lanes, F: Twist<V>, const R: usize>(job: &mut Small<'_, '_, '_>) {
    let blocks = job.sources.len().div_ceil(R);
    let mut twists: Vec<Twists<F, R>> = Vec::with_capacity(blocks);
    for block in 1..=blocks {
        // SAFETY: as the caller promises.
        twists.push(unsafe { Twists::new::<V>(block * R) });
    }
    // SAFETY: as the caller promises.
    let origin = unsafe { Twists::<Held<V::Held>, R>::new::<V>(0) };
    let twists = (&twists[..], &origin);
    // SAFETY: as the caller promises; `rest` is a whole number of blocks from both ends.
    unsafe {
        let mut rest = job.start;
        if V::BYTES == BLOCK && R <= 4 {
            rest = job.end - (job.end - job.start) % (4 * BLOCK);
            gather_columns::<V, F, R, 4>(job, twists, job.start..rest);
        }
        gather_columns::<V, F, R, 1>(job, twists, rest..job.end);
    }
}

/// Works on `C` registers of each source at a time, for the reason in [`product`](super::product).
///
/// # Safety
/// As [`gather`]; `columns` lie within the job, and their number is a multiple of `C` registers.
#[inline(always)]
unsafe fn gather_columns<V: Lanes, F: Twist<V>, const R: usize, const C: usize>(
    job: &mut Small<'_, '_, '_>,
    (twists, origin): (&[Twists<F, R>], &Twists<Held<V::Held>, R>),
    columns: Range<usize>,
) {
    let is_far = is_far(job.sources, job.end - job.start);
    for at in columns.step_by(C * V::BYTES) {
        // SAFETY: the instructions are there, as the caller promises; at + C * V::BYTES <= job.end
        // <= every length.
        unsafe {
            let mut sums = [[V::zero(); R]; C];
            for (shards, twists) in job.sources.chunks(R).zip(twists) {
                for (c, sum) in sums.iter_mut().enumerate() {
                    let mut rows = load::<V, R>(shards, at + c * V::BYTES, is_far);
                    inverse_lowest(&mut rows, twists);
                    inverse_above(&mut rows, twists);
                    unrolled!(i in R, {
                        sum[i] = sum[i].add(rows[i]);
                    });
                }
            }
            for sum in &mut sums {
                forward_above(sum, origin);
                forward_lowest(sum, origin);
                if job.plain_sum && R == 2 {
                    sum[0] = sum[0].add(sum[1]);
                }
            }
            unrolled!(i in R, {
                if let Some(target) = job.targets.get_mut(i) {
                    for (c, sum) in sums.iter().enumerate() {
                        sum[i].store(target.as_mut_ptr().add(at + c * V::BYTES));
                    }
                }
            });
        }
    }
}

/// Loads a register of each shard, and zeros for missing ones.
///
/// # Safety
/// The processor has the instructions of `V`, and each shard has `V::BYTES` bytes from `at` on.
#[inline(always)]
unsafe fn load<V: Lanes, const R: usize>(shards: &[&[u8]], at: usize, is_far: bool) -> [V; R] {
    // SAFETY: as the caller promises.
    unsafe {
        let mut rows = [V::zero(); R];
        if let Ok(shards) = <&[&[u8]; R]>::try_from(shards) {
            if is_far {
                unrolled!(i in R, {
                    V::prefetch(shards[i].as_ptr().wrapping_add(at + AHEAD));
                });
            }
            unrolled!(i in R, {
                rows[i] = V::load(shards[i].as_ptr().add(at));
            });
        } else {
            unrolled!(i in R, {
                if i < shards.len() {
                    rows[i] = V::load(shards[i].as_ptr().add(at));
                }
            });
        }
        rows
    }
}

/// The same as [`gather`] without `W`, block by block. It reads a few shards at a time, each for
/// many columns. This is faster if products are slow compared with loads.
///
/// # Safety
/// As [`gather`].
#[inline(always)]
pub(crate) unsafe fn gather_by_block<V: Lanes, const R: usize>(job: &mut Small<'_, '_, '_>) {
    let mut sums = [core::ptr::null_mut::<u8>(); R];
    // SAFETY: as the caller promises; each sum has as many columns as are read at a time.
    unsafe {
        if is_far(job.sources, job.end - job.start) {
            // This is too much for the stack, since each call would touch all of its pages.
            let mut rows = Box::new_uninit_slice(R * PITCH);
            for (sum, row) in sums.iter_mut().zip(rows.as_chunks_mut::<PITCH>().0) {
                *sum = <[MaybeUninit<Line>]>::as_mut_ptr(row).cast();
            }
            blocks::<V, R, true>(job, sums);
        } else {
            let mut rows = [[const { MaybeUninit::<Line>::uninit() }; STRIP / BLOCK]; R];
            for (sum, row) in sums.iter_mut().zip(&mut rows) {
                *sum = row.as_mut_ptr().cast();
            }
            blocks::<V, R, false>(job, sums);
        }
    }
}

/// # Safety
/// As [`gather`]; [`STRIP_FAR`] bytes may be read and written at each of the sums if shards are
/// `FAR`, otherwise [`STRIP`].
#[inline(always)]
unsafe fn blocks<V: Lanes, const R: usize, const FAR: bool>(job: &mut Small<'_, '_, '_>, sums: [*mut u8; R]) {
    let strip = if FAR { STRIP_FAR } else { STRIP };
    let last = job.sources.len().div_ceil(R) - 1;
    for start in (job.start..job.end).step_by(strip) {
        let width = strip.min(job.end - start);
        for (block, shards) in job.sources.chunks(R).enumerate() {
            let (from, sum) = ([ZEROS.as_ptr().cast(); R], sums.map(<*mut u8>::cast_const));
            let mut rows = Rows { from, sum, to: sums, plain_sum: job.plain_sum && block == last };
            let points = ((block + 1) * R, 0);
            // SAFETY: the caller's promise covers all columns below `job.end`; sums are written
            // before they are read.
            unsafe {
                for (from, shard) in rows.from.iter_mut().zip(shards) {
                    *from = shard.as_ptr().add(start);
                }
                if block == last {
                    for (to, target) in rows.to.iter_mut().zip(&mut *job.targets) {
                        *to = target.as_mut_ptr().add(start);
                    }
                }
                match (block == 0, block == last) {
                    (true, false) => usual::<V, R, RISE, FAR>(&rows, points, width),
                    (false, false) => usual::<V, R, RISE_JOIN, FAR>(&rows, points, width),
                    (true, true) => usual::<V, R, RISE_FALL, FAR>(&rows, points, width),
                    (false, true) => usual::<V, R, ALL, FAR>(&rows, points, width),
                }
            }
        }
    }
}

/// Computes the parity if there are fewer data than parity shards. It evaluates the polynomial
/// through the data shards, one block of points at a time.
///
/// # Safety
/// The processor has the instructions of `V`; the job [is sound](Small::is_sound), and has at most
/// `R` sources.
#[inline(always)]
pub(crate) unsafe fn spread<V: Lanes, const R: usize, const W: bool>(job: &mut Small<'_, '_, '_>) {
    // SAFETY: as the caller promises.
    unsafe {
        if W && job.is_wide {
            spread_by::<V, Factor<V::Table>, R>(job);
        } else {
            spread_by::<V, Held<V::Held>, R>(job);
        }
    }
}

/// # Safety
/// As [`spread`].
#[inline(always)]
unsafe fn spread_by<V: Lanes, F: Twist<V>, const R: usize>(job: &mut Small<'_, '_, '_>) {
    let blocks = job.targets.len().div_ceil(R);
    let mut twists: Vec<Twists<F, R>> = Vec::with_capacity(blocks);
    for block in 1..=blocks {
        // SAFETY: as the caller promises.
        twists.push(unsafe { Twists::new::<V>(block * R) });
    }
    // SAFETY: as the caller promises.
    let origin = unsafe { Twists::<Held<V::Held>, R>::new::<V>(0) };
    for at in (job.start..job.end).step_by(V::BYTES) {
        // SAFETY: as in `gather`.
        unsafe {
            let mut coefficients = [V::zero(); R];
            unrolled!(i in R, {
                if let Some(source) = job.sources.get(i) {
                    coefficients[i] = V::load(source.as_ptr().add(at));
                }
            });
            inverse_lowest(&mut coefficients, &origin);
            inverse_above(&mut coefficients, &origin);
            for (targets, twists) in job.targets.chunks_mut(R).zip(&twists) {
                let mut rows = coefficients;
                forward_above(&mut rows, twists);
                forward_lowest(&mut rows, twists);
                unrolled!(i in R, {
                    if let Some(target) = targets.get_mut(i) {
                        rows[i].store(target.as_mut_ptr().add(at));
                    }
                });
            }
        }
    }
}
