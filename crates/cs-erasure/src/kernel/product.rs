//! Products by a matrix, for few targets and for codes without a transform.

use alloc::vec::Vec;

use super::lanes::{Factor, Lanes, Table, is_far, unrolled};
use super::{BLOCK, held};

/// Computes `targets[i] = sum over j of factors[i * sources.len() + j] * sources[j]`.
#[derive(Debug)]
pub(crate) struct Product<'a, 's, 't> {
    pub(crate) factors: &'a [u16],
    pub(crate) sources: &'a [&'s [u8]],
    pub(crate) targets: &'a mut [&'t mut [u8]],
    /// Whether to add to the old contents of the targets.
    pub(crate) keep: bool,
    /// The first column.
    pub(crate) start: usize,
    /// The column after the last one. The distance to `start` is a multiple of
    /// [`BLOCK`](super::BLOCK).
    pub(crate) end: usize,
}

impl Product<'_, '_, '_> {
    /// Whether the conditions for the pointers of [`run`] are met.
    pub(crate) fn is_sound(&self) -> bool {
        self.start <= self.end
            && (self.end - self.start).is_multiple_of(super::BLOCK)
            && self.factors.len() == self.sources.len() * self.targets.len()
            && self.sources.iter().all(|source| source.len() >= self.end)
            && self.targets.iter().all(|target| target.len() >= self.end)
    }
}

/// The factor of a source, in a form that can be stored in an array with the other factors.
trait Coefficient<V: Lanes>: Copy {
    fn of(element: u16) -> Self;

    /// The product. `folded` is [`fold`](Lanes::fold) of `x`.
    fn times(&self, x: V, folded: V) -> V;
}

/// The factor 1.
#[derive(Clone, Copy)]
struct One;

/// A constant of GF(2^8), with its table instead of a pointer to it.
#[derive(Clone, Copy)]
struct Narrow<T>(T);

impl<V: Lanes> Coefficient<V> for One {
    #[inline(always)]
    fn of(_: u16) -> Self {
        Self
    }

    #[inline(always)]
    fn times(&self, x: V, _: V) -> V {
        x
    }
}

impl<V: Lanes> Coefficient<V> for Narrow<<V::Table as Table>::Stored> {
    #[inline(always)]
    fn of(element: u16) -> Self {
        Self(*V::Table::of(element as u8).stored())
    }

    #[inline(always)]
    fn times(&self, x: V, _: V) -> V {
        // SAFETY: a register value proves that the CPU has the instructions.
        x.times(unsafe { V::hold(&self.0) })
    }
}

impl<V: Lanes> Coefficient<V> for Factor<V::Table> {
    #[inline(always)]
    fn of(element: u16) -> Self {
        Self::new(element)
    }

    #[inline(always)]
    fn times(&self, x: V, folded: V) -> V {
        x.mul(self.low).add(folded.mul(self.high))
    }
}

/// Maximum number of sources at a time. The processor cannot prefetch more streams.
const SOURCES: usize = 12;
/// Maximum number of sources at a time if they are too large for the caches, and are prefetched.
const SOURCES_FAR: usize = 16;
/// Bytes of targets that stay in the second-level cache while the sources are read.
const TARGETS: usize = 64 << 10;
/// How many bytes ahead each source is prefetched.
const AHEAD: usize = 2048;
/// Up to this many columns, the number of sources that are read at a time does not matter.
const SHORT: usize = 8192;

/// # Safety
/// The processor has the instructions of `V`; the job [is sound](Product::is_sound).
#[inline(always)]
pub(crate) unsafe fn run<V: Lanes>(job: &mut Product<'_, '_, '_>) {
    // SAFETY: as the caller promises.
    unsafe {
        if job.factors.iter().any(|factor| *factor > 0xff) {
            by::<V, Factor<V::Table>>(job);
        } else if V::HOLDS && job.targets.len() <= held::TARGETS {
            held::run::<V>(job);
        } else if job.targets.len() == 1 && job.factors.iter().all(|factor| *factor == 1) {
            by::<V, One>(job);
        } else {
            by::<V, Narrow<<V::Table as Table>::Stored>>(job);
        }
    }
}

/// # Safety
/// As [`run`].
#[inline(always)]
unsafe fn by<V: Lanes, F: Coefficient<V>>(job: &mut Product<'_, '_, '_>) {
    let group = if V::BYTES == 64 { 8 } else { 4 };
    let count = job.sources.len();
    let mut factors: Vec<F> = Vec::with_capacity(job.factors.len());
    for rows in job.factors.chunks(group * count) {
        for column in 0..count {
            factors.extend(rows[column..].iter().step_by(count).map(|factor| F::of(*factor)));
        }
    }
    let is_one_group = job.targets.len() <= group;
    let is_far = is_one_group && is_far(job.sources, job.end - job.start);
    let (at_once, strip) = blocking(job, is_one_group, is_far);
    for start in (job.start..job.end).step_by(strip.max(1)) {
        let end = job.end.min(start + strip);
        for first in (0..count).step_by(at_once) {
            let sources = &job.sources[first..count.min(first + at_once)];
            let part = Part { start, end, keep: job.keep || first > 0, is_far };
            for (i, targets) in job.targets.chunks_mut(group).enumerate() {
                let factors = &factors[i * group * count + first * targets.len()..];
                // SAFETY: the caller's promise covers all columns below `job.end`, and `strip`
                // keeps whole blocks.
                unsafe { some::<V, F>(factors, sources, targets, part) };
            }
        }
    }
}

/// A range of columns, for a group of sources that are read together.
#[derive(Clone, Copy)]
struct Part {
    start: usize,
    end: usize,
    /// Whether to add to the old contents of the targets.
    keep: bool,
    /// Whether the sources are too large for the caches.
    is_far: bool,
}

/// The number of sources that are read at a time, and the number of their columns.
fn blocking(job: &Product<'_, '_, '_>, is_one_group: bool, is_far: bool) -> (usize, usize) {
    let (count, len) = (job.sources.len(), job.end - job.start);
    let evenly = |most: usize| count.div_ceil(count.div_ceil(most));
    if !is_one_group {
        // A strip of sources stays in the first-level cache while groups of targets are written.
        return (evenly(SOURCES), 1536);
    }
    if is_far {
        // Whole pages: each source is read for as long as its targets stay in the second-level
        // cache.
        return (evenly(SOURCES_FAR), (TARGETS / job.targets.len().max(1)).max(4096) & !4095);
    }
    let at_once = if len <= SHORT { count } else { evenly(SOURCES) };
    (at_once, if at_once == count { len } else { 4096 })
}

/// # Safety
/// The same as for [`columns`], with at most 8 targets.
#[inline(always)]
unsafe fn some<V: Lanes, F: Coefficient<V>>(
    factors: &[F],
    sources: &[&[u8]],
    targets: &mut [&mut [u8]],
    part: Part,
) {
    // SAFETY: as the caller promises.
    unsafe {
        match targets.len() {
            8 => columns::<V, F, 8, 1>(factors, sources, targets, part),
            7 => columns::<V, F, 7, 1>(factors, sources, targets, part),
            6 => columns::<V, F, 6, 1>(factors, sources, targets, part),
            5 => columns::<V, F, 5, 1>(factors, sources, targets, part),
            4 => runs::<V, F, 4>(factors, sources, targets, part),
            3 => runs::<V, F, 3>(factors, sources, targets, part),
            2 => runs::<V, F, 2>(factors, sources, targets, part),
            _ => runs::<V, F, 1>(factors, sources, targets, part),
        }
    }
}

/// The same as [`columns`], with as many registers of each source at a time as possible. Loads and
/// stores are then grouped, so fewer loads wait for a store to the same offset of another page.
///
/// # Safety
/// The same as for [`columns`], with at most 4 targets.
#[inline(always)]
unsafe fn runs<V: Lanes, F: Coefficient<V>, const N: usize>(
    factors: &[F],
    sources: &[&[u8]],
    targets: &mut [&mut [u8]],
    part: Part,
) {
    // SAFETY: as the caller promises; blocks hold one register of 64 bytes, or an even number of
    // smaller registers.
    unsafe {
        if V::BYTES < BLOCK {
            return columns::<V, F, N, 2>(factors, sources, targets, part);
        }
        let rest = part.end - (part.end - part.start) % (4 * BLOCK);
        columns::<V, F, N, 4>(factors, sources, targets, Part { end: rest, ..part });
        columns::<V, F, N, 1>(factors, sources, targets, Part { start: rest, ..part });
    }
}

/// # Safety
/// The processor has the instructions of `V`. `part.end - part.start` is a multiple of `C`
/// registers, and every shard has `part.end` bytes. There are `N` targets, and `N` factors for each
/// source, in the order of the sources.
#[inline(always)]
unsafe fn columns<V: Lanes, F: Coefficient<V>, const N: usize, const C: usize>(
    factors: &[F],
    sources: &[&[u8]],
    targets: &mut [&mut [u8]],
    part: Part,
) {
    let mut to = [core::ptr::null_mut::<u8>(); N];
    for (to, target) in to.iter_mut().zip(targets) {
        *to = target.as_mut_ptr();
    }
    for at in (part.start..part.end).step_by(C * V::BYTES) {
        // SAFETY: as the caller promises.
        unsafe {
            let mut sums = [[V::zero(); C]; N];
            if part.keep {
                for i in 0..N {
                    for c in 0..C {
                        sums[i][c] = V::load(to[i].add(at + c * V::BYTES));
                    }
                }
            }
            for (source, factors) in sources.iter().zip(factors.as_chunks::<N>().0) {
                let from = source.as_ptr().add(at);
                let mut x = [V::zero(); C];
                for c in 0..C {
                    x[c] = V::load(from.add(c * V::BYTES));
                }
                if part.is_far {
                    for line in (0..C * V::BYTES).step_by(BLOCK) {
                        V::prefetch(from.wrapping_add(AHEAD + line));
                    }
                }
                unrolled!(i in N, {
                    for c in 0..C {
                        sums[i][c] = sums[i][c].add(factors[i].times(x[c], x[c].fold()));
                    }
                });
            }
            for i in 0..N {
                for c in 0..C {
                    sums[i][c].store(to[i].add(at + c * V::BYTES));
                }
            }
        }
    }
}
