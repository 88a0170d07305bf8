//! The additive FFT of Lin, Chung and Han (FOCS 2014) over shards, in passes of several layers.
//!
//! Its basis is `X_j(x) = product of s_b(x) over the bits b of j`, where `s_b` is zero at the first
//! `2^b` points. It computes the values at the points `offset + i` from `2^n` coefficients, in n
//! layers of `2^(n - 1)` butterflies. The inverse has the same cost.
//!
//! Each shard has a *point*, an element of the field. The side with fewer shards, data or parity,
//! is at the first points, the *base points* (ERA-2). The other side follows in *blocks*, each with
//! as many points as the base.
//!
//! If the parity is at the base points, the inverse transforms of all blocks of data are added. The
//! parity is the values of this sum. If the data is at the base points, the parity is the values of
//! the polynomial through the data, at further blocks of points. Both give the bytes of the matrix
//! (ERA-2).

use alloc::vec::Vec;
use core::ops::Range;

use crate::columns::{strips, whole_blocks};
use crate::kernel::{BLOCK, Kernel, Pass, Place, Planes, Product, Small, Step, Strip};
use crate::matrix::Shape;

/// Maximum bytes of a *plane* (one set of working rows), so that two planes stay in the
/// second-level cache.
const PLANE: usize = 256 * 1024;
/// Maximum number of columns at a time: one page, so that the processor can prefetch each row.
const WIDTH_MAX: usize = 4096;

/// A range of layers: the lowest layer, and the number of layers.
type Layers = (u32, u32);

/// Writes the parity of ERA-2 and ERA-3, if the number of base points is a power of two.
pub(crate) fn encode(kernel: Kernel, shape: Shape, sources: &[&[u8]], targets: &mut [&mut [u8]]) {
    debug_assert!(shape.base.is_power_of_two());
    whole_blocks(sources, targets, |sources, targets, len| match shape.base.ilog2() {
        0 => replicate(kernel, sources, targets, len),
        depth if depth <= kernel.depth_max(shape.is_wide()) => {
            small(kernel, shape, depth, sources, targets, len)
        }
        _ if shape.is_gathered() => gather(kernel, shape, sources, targets, len),
        _ => spread(kernel, shape, sources, targets, len),
    });
}

/// Encodes the trivial codes. With one parity shard, it is the sum of all data. With one data
/// shard, all parities are copies of it.
fn replicate(kernel: Kernel, sources: &[&[u8]], targets: &mut [&mut [u8]], len: usize) {
    if let [source] = sources {
        return targets.iter_mut().for_each(|target| target.copy_from_slice(source));
    }
    let factors = alloc::vec![1; sources.len()];
    for (start, end) in strips(targets, len, len) {
        kernel.product(&mut Product { factors: &factors, sources, targets, keep: false, start, end });
    }
}

fn small(kernel: Kernel, shape: Shape, depth: u32, sources: &[&[u8]], targets: &mut [&mut [u8]], len: usize) {
    for (start, end) in strips(targets, len, len) {
        let (plain_sum, is_wide) = (shape.has_plain_sum(), shape.is_wide());
        let mut job = Small { depth, plain_sum, sources, targets, is_wide, start, end };
        if shape.is_gathered() { kernel.gather(&mut job) } else { kernel.spread(&mut job) }
    }
}

/// Computes the parity if there are at least as many data as parity shards. It interpolates one
/// polynomial for each block of data shards. Then it evaluates their sum at the base points.
fn gather(kernel: Kernel, shape: Shape, sources: &[&[u8]], targets: &mut [&mut [u8]], len: usize) {
    let base = shape.base;
    let width = width(base, len);
    let mut planes = Planes::new(base, width);
    let blocks: Vec<(usize, &[&[u8]])> =
        sources.chunks(base).enumerate().map(|(i, block)| (base * (i + 1), block)).collect();
    for (start, end) in strips(targets, len, width) {
        let mut columns = Columns::new(kernel, shape.is_wide(), start..end, &mut planes);
        let sum = columns.sum_of_blocks(&blocks, None, 0);
        columns.down(sum, 0, targets, None);
    }
}

/// Computes the parity if there are fewer data than parity shards. It evaluates the polynomial
/// through the data shards, one block of points at a time.
fn spread(kernel: Kernel, shape: Shape, sources: &[&[u8]], targets: &mut [&mut [u8]], len: usize) {
    let base = shape.base;
    let width = width(base, len);
    let mut planes = Planes::new(base, width);
    for (start, end) in strips(targets, len, width) {
        let mut columns = Columns::new(kernel, shape.is_wide(), start..end, &mut planes);
        columns.interpolate(sources);
        for (i, block) in targets.chunks_mut(base).enumerate() {
            columns.evaluate(Place::Sum, base * (i + 1), block, None);
        }
    }
}

/// The number of columns in a strip: at most [`WIDTH_MAX`], and a multiple of [`BLOCK`].
pub(crate) fn width(rows: usize, len: usize) -> usize {
    (PLANE / rows).clamp(BLOCK, WIDTH_MAX).min(len) & !(BLOCK - 1)
}

/// The transforms of one strip of columns.
#[derive(Debug)]
pub(crate) struct Columns<'p> {
    kernel: Kernel,
    is_wide: bool,
    columns: Range<usize>,
    planes: &'p mut Planes,
}

impl<'p> Columns<'p> {
    /// Creates transforms for as many rows as the planes have, at least 16.
    pub(crate) fn new(kernel: Kernel, is_wide: bool, columns: Range<usize>, planes: &'p mut Planes) -> Self {
        Self { kernel, is_wide, columns, planes }
    }

    /// Divides the layers of the transform into as few passes as the registers allow, the lowest
    /// layers first. There are at least two passes.
    fn passes(&self) -> impl DoubleEndedIterator<Item = Layers> + ExactSizeIterator + use<> {
        let layers = self.planes.rows().ilog2();
        let count = layers.div_ceil(self.kernel.depth_max(self.is_wide)).max(2);
        // If the layers do not divide evenly, the first passes get one more. They access the
        // shards, whose rows are far apart in memory.
        (0..count as usize).map(move |i| {
            let i = i as u32;
            let (depth, more) = (layers / count, layers % count);
            (i * depth + i.min(more), depth + u32::from(i < more))
        })
    }

    fn run(
        &mut self,
        (layer, depth): Layers,
        (from, to): (Place, Place),
        steps: [Option<Step<'_>>; 3],
        sources: &[&[u8]],
        targets: &mut [&mut [u8]],
    ) {
        let (at, width, is_wide) = (self.columns.start, self.columns.len(), self.is_wide);
        let mut strip = Strip { sources, targets, at, width, is_wide, planes: &mut *self.planes };
        self.kernel.pass(&Pass { layer, depth, from, to, steps }, &mut strip);
    }

    /// Adds the coefficients of all blocks, each row times its weight. A block is given as (offset,
    /// rows). Then begins the forward transform at `offset`, with the top layers only. Returns the
    /// place of the sum.
    pub(crate) fn sum_of_blocks(
        &mut self,
        blocks: &[(usize, &[&[u8]])],
        weights: Option<&[&[[u16; 2]]]>,
        offset: usize,
    ) -> Place {
        let place = if blocks.len() == 1 { Place::Work } else { Place::Sum };
        for (number, (at, rows)) in blocks.iter().enumerate() {
            let passes = self.passes();
            let last = passes.len() - 1;
            let up = Some(Step::Inverse { offset: *at, whole: true });
            for (i, layers) in passes.enumerate() {
                if i == 0 {
                    let weigh = weights.map(|weights| Step::Mix(weights[number]));
                    let steps = if weigh.is_some() { [weigh, up, None] } else { [up, None, None] };
                    self.run(layers, (Place::Shards, Place::Work), steps, rows, &mut []);
                } else if i < last {
                    self.run(layers, (Place::Work, Place::Work), [up, None, None], &[], &mut []);
                } else {
                    let down = (number + 1 == blocks.len()).then_some(Step::Forward { offset, whole: true });
                    let steps = if number > 0 { [up, Some(Step::Add), down] } else { [up, down, None] };
                    self.run(layers, (Place::Work, place), steps, &[], &mut []);
                }
            }
        }
        place
    }

    /// Computes the other layers after [`sum_of_blocks`](Self::sum_of_blocks), and writes the
    /// shards, each times its weight.
    pub(crate) fn down(
        &mut self,
        place: Place,
        offset: usize,
        targets: &mut [&mut [u8]],
        weights: Option<&[[u16; 2]]>,
    ) {
        let step = Some(Step::Forward { offset, whole: true });
        for layers in self.passes().rev().skip(1) {
            if layers.0 == 0 {
                let steps = [step, weights.map(Step::Mix), None];
                self.run(layers, (place, Place::Shards), steps, &[], targets);
            } else {
                self.run(layers, (place, place), [step, None, None], &[], &mut []);
            }
        }
    }

    /// Finishes the forward transform at `offset` that [`sum_of_blocks`](Self::sum_of_blocks)
    /// began. Then transforms the values back to coefficients. `pairs` replaces the lowest layer in
    /// both directions. With `forward`, also computes the top layers of the forward transform at
    /// that point.
    pub(crate) fn turn(&mut self, place: Place, offset: usize, pairs: &[[u16; 2]], forward: Option<usize>) {
        let down = Some(Step::Forward { offset, whole: true });
        for layers in self.passes().rev().skip(1).filter(|(layer, _)| *layer > 0) {
            self.run(layers, (place, place), [down, None, None], &[], &mut []);
        }
        let last = self.passes().len() - 1;
        for (i, layers) in self.passes().enumerate() {
            let up = Some(Step::Inverse { offset, whole: i > 0 });
            let steps = if i == 0 {
                [Some(Step::Forward { offset, whole: false }), Some(Step::Mix(pairs)), up]
            } else {
                let forward = forward.filter(|_| i == last);
                [up, forward.map(|offset| Step::Forward { offset, whole: true }), None]
            };
            self.run(layers, (place, place), steps, &[], &mut []);
        }
    }

    /// Computes the coefficients of the polynomial through the base points, in [`Place::Sum`].
    fn interpolate(&mut self, sources: &[&[u8]]) {
        let last = self.passes().len() - 1;
        let step = Some(Step::Inverse { offset: 0, whole: true });
        for (i, layers) in self.passes().enumerate() {
            let from = if i == 0 { Place::Shards } else { Place::Work };
            let to = if i == last { Place::Sum } else { Place::Work };
            self.run(layers, (from, to), [step, None, None], sources, &mut []);
        }
    }

    /// Computes the values at `offset` from the coefficients at `from`, which do not change.
    pub(crate) fn evaluate(
        &mut self,
        from: Place,
        offset: usize,
        targets: &mut [&mut [u8]],
        weights: Option<&[[u16; 2]]>,
    ) {
        let scratch = if from == Place::Sum { Place::Work } else { Place::Sum };
        let step = Some(Step::Forward { offset, whole: true });
        if let Some(top) = self.passes().next_back() {
            self.run(top, (from, scratch), [step, None, None], &[], &mut []);
        }
        self.down(scratch, offset, targets, weights);
    }
}
