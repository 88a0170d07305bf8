//! Rebuilds many shards of a stripe with transforms, which takes less time than a matrix.
//!
//! Each shard has a *point*, an element of the field, and the first p points are the *base points*
//! (ERA-2). Let s(x) be the polynomial that is 0 at the base points. The p points with s(x) = b
//! form *block* b. The inverse transform of a block gives the polynomial through its values. By
//! Lagrange interpolation, and since the derivative s' is 1, this polynomial is the sum of
//! `v (s(x) + b) / (x + w)` over the block's points w and their values v. There are two cases:
//!
//! - The parity shards are at the base points. Then the polynomials of all blocks add up to 0. So
//!   the sum over the available shards equals the sum S over the p lost points. Take a block c that
//!   the code does not use, and the *locator* L(x), the product of (x + w) over the lost points w.
//!   At c, S times L(x) is a polynomial of degree below p. Its value at a lost point w is the shard
//!   times (b + c) L'(w).
//! - The data shards are at the base points. Then all shards are values of one polynomial of degree
//!   below p. The same works with known points instead of lost ones, and with the factors applied
//!   before the transforms instead of after.
//!
//! So all blocks are transformed first. Their sum is then transformed to the block c, multiplied by
//! L there, and transformed back. Finally, the result is transformed to each block that has a
//! wanted shard.
//!
//! If GF(2^8) has no unused block, c is in GF(2^16). Only the lowest layer of the transform at c
//! then needs elements outside GF(2^8). This layer, the product by L and the inverse layer combine
//! into one matrix for each pair of points. That matrix has two rows, and is over GF(2^8).

use alloc::vec;
use alloc::vec::Vec;

use crate::columns::{strips, whole_blocks};
use crate::gf16::{div, mul};
use crate::kernel::{Kernel, Planes};
use crate::matrix::{Shape, element};
use crate::transform::{Columns, width};

/// From this number of base points on, a transform can be faster than a matrix.
const BASE_MIN: usize = 32;

/// A plan for one set of losses.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct Decode {
    shape: Shape,
    /// The points of the sources, and those of the targets.
    from: Vec<usize>,
    to: Vec<usize>,
    /// For each point, its factor and a 0, in the format of `Step::Mix`. If the data is at the base
    /// points, the sources get these factors. Otherwise the targets get them.
    weights: Vec<[u16; 2]>,
    /// The factors for the unused block. They combine the lowest layer in both directions with the
    /// product by the locator.
    turn: Vec<[u16; 2]>,
}

impl Decode {
    /// Whether transforms are faster than a matrix with one row for each target.
    pub(crate) fn pays(shape: Shape, sources: &[usize], targets: &[usize]) -> bool {
        if shape.base < BASE_MIN || !shape.base.is_power_of_two() {
            return false;
        }
        let block = |index: &usize| shape.point_of(*index) / shape.base;
        let mut blocks: Vec<usize> = targets.iter().map(block).collect();
        blocks.sort_unstable();
        blocks.dedup();
        let layers = shape.base.ilog2() as usize;
        let rows = sources.len() + (2 + blocks.len()) * shape.base;
        let products = targets.len() * sources.len() * (1 + usize::from(shape.is_wide()));
        products > rows * layers
    }

    /// Makes a plan. There are as many `sources` as data shards, and `targets` are other shards.
    pub(crate) fn plan(shape: Shape, sources: &[usize], targets: &[usize]) -> Self {
        let point_of = |index: &usize| shape.point_of(*index);
        let from: Vec<usize> = sources.iter().map(point_of).collect();
        let to: Vec<usize> = targets.iter().map(point_of).collect();
        let blocks = blocks(shape);
        let unused = blocks * shape.base;
        let elements: Vec<u16> = (0..(unused + shape.base).next_power_of_two()).map(element).collect();
        let roots = roots(shape, &from);
        let located = |at: usize| roots.iter().fold(1, |product, root| mul(product, elements[at ^ root]));
        let mut weights = vec![[0; 2]; unused];
        for at in if shape.is_gathered() { &to } else { &from } {
            // The locator's derivative at this root: its product without the factor that is zero.
            let slope = roots
                .iter()
                .filter(|root| *root != at)
                .fold(1, |product, root| mul(product, elements[at ^ root]));
            weights[*at][0] = div(1, mul(slope, elements[blocks ^ (at / shape.base)]));
        }
        let turn = (unused..unused + shape.base)
            .step_by(2)
            .flat_map(|at| pair(elements[at], located(at), located(at + 1)))
            .collect();
        Self { shape, from, to, weights, turn }
    }

    /// Computes the targets from the sources, in the order of the plan.
    pub(crate) fn run(&self, kernel: Kernel, sources: &[&[u8]], targets: &mut [&mut [u8]]) {
        whole_blocks(sources, targets, |sources, targets, len| {
            let mut inputs: Vec<&[u8]> = vec![&[]; self.weights.len()];
            self.from.iter().zip(sources).for_each(|(at, source)| inputs[*at] = source);
            let mut outputs: Vec<&mut [u8]> = (0..self.weights.len()).map(|_| Default::default()).collect();
            for (at, target) in self.to.iter().zip(targets) {
                outputs[*at] = target;
            }
            self.run_whole(kernel, &inputs, &mut outputs, len);
        });
    }

    fn run_whole(&self, kernel: Kernel, inputs: &[&[u8]], outputs: &mut [&mut [u8]], len: usize) {
        let base = self.shape.base;
        let weights: Vec<&[[u16; 2]]> = self.weights.chunks(base).collect();
        let (before, after) =
            if self.shape.is_gathered() { (None, Some(weights)) } else { (Some(weights), None) };
        let is_used = |block: &&[&[u8]]| block.iter().any(|row| !row.is_empty());
        let used: Vec<usize> =
            inputs.chunks(base).enumerate().filter(|(_, block)| is_used(block)).map(|(i, _)| i).collect();
        let blocks: Vec<(usize, &[&[u8]])> =
            used.iter().map(|i| (base * i, &inputs[base * i..base * (i + 1)])).collect();
        let before: Option<Vec<&[[u16; 2]]>> =
            before.map(|weights| used.iter().map(|i| weights[*i]).collect());
        let mut wanted: Vec<usize> = self.to.iter().map(|at| at / base).collect();
        wanted.sort_unstable();
        wanted.dedup();
        let width = width(base, len);
        let mut planes = Planes::new(base, width);
        for (start, end) in strips(outputs, len, width) {
            let mut columns = Columns::new(kernel, self.shape.is_wide(), start..end, &mut planes);
            let place = columns.sum_of_blocks(&blocks, before.as_deref(), self.weights.len());
            let only = if let [only] = wanted[..] { Some(only) } else { None };
            columns.turn(place, self.weights.len(), &self.turn, only.map(|block| base * block));
            for block in &wanted {
                let rows = &mut outputs[base * block..base * (block + 1)];
                let weights = after.as_ref().map(|weights| weights[*block]);
                if only.is_some() {
                    columns.down(place, base * block, rows, weights);
                } else {
                    columns.evaluate(place, base * block, rows, weights);
                }
            }
        }
    }
}

/// The number of blocks that the code uses.
fn blocks(shape: Shape) -> usize {
    1 + shape.data.max(shape.parity).div_ceil(shape.base)
}

/// The points at which the locator is zero: as many as there are base points.
fn roots(shape: Shape, from: &[usize]) -> Vec<usize> {
    let mut is_source = vec![false; blocks(shape) * shape.base];
    from.iter().for_each(|at| is_source[*at] = true);
    let roots: Vec<usize> = if shape.is_gathered() {
        (0..shape.base + shape.data).filter(|at| !is_source[*at]).collect()
    } else {
        // Data shards beyond the last one are known to be zeros.
        (0..is_source.len()).filter(|at| is_source[*at] || (shape.data..shape.base).contains(at)).collect()
    };
    debug_assert_eq!(roots.len(), shape.base);
    roots
}

/// Returns the matrix for one pair of points. It combines three steps: the lowest forward layer
/// with the twiddle factor `t`, the product by the locator, and the inverse layer.
fn pair(t: u16, low: u16, high: u16) -> [[u16; 2]; 2] {
    let of_low = low ^ high;
    let of_high = mul(low, t) ^ mul(high, t ^ 1);
    [[low ^ mul(t, of_low), mul(low, t) ^ mul(t, of_high)], [of_high, of_low]]
}
