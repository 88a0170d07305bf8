//! The matrix that defines a code (ERA-2), and the inversion of small matrices.
//!
//! Every square submatrix is a Cauchy matrix with scaled rows and columns, which can be inverted.
//! So any k shards determine the others. If the number of base points is a power of two, transforms
//! compute the same parity faster (`transform`).

use alloc::vec;
use alloc::vec::Vec;

use crate::gf16::{div, mul, point};

/// The number of points of GF(2^8). Codes with more shards use GF(2^16).
pub(crate) const NARROW_SHARDS: usize = 256;

/// The numbers of data and parity shards, and the number of base points, p in ERA-2 and ERA-8.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct Shape {
    pub(crate) data: usize,
    pub(crate) parity: usize,
    pub(crate) base: usize,
}

impl Shape {
    /// `data` and `parity` are at least 1, and together at most [`MAX_SHARDS`](crate::MAX_SHARDS).
    pub(crate) fn new(data: usize, parity: usize) -> Self {
        let (small, large) = (data.min(parity), data.max(parity));
        let padded = small.next_power_of_two();
        let is_crowded = data + parity <= NARROW_SHARDS && padded + large > NARROW_SHARDS;
        Self { data, parity, base: if is_crowded { small } else { padded } }
    }

    /// Whether elements are pairs of bytes.
    pub(crate) fn is_wide(self) -> bool {
        self.data + self.parity > NARROW_SHARDS
    }

    /// Whether the parity shards are at the base points. Otherwise the data shards are.
    pub(crate) fn is_gathered(self) -> bool {
        self.parity <= self.data
    }

    /// Whether parity 0 is the plain sum of the data (ERA-3).
    pub(crate) fn has_plain_sum(self) -> bool {
        self.parity == 2 && self.data >= 2
    }

    /// The point of a shard.
    pub(crate) fn point_of(self, index: usize) -> usize {
        match (self.is_gathered(), index < self.data) {
            (true, true) => self.base + index,
            (true, false) => index - self.data,
            (false, true) => index,
            (false, false) => self.base + index - self.data,
        }
    }

    /// The factor of data shard `column` in parity shard `row`, if the number of base points is a
    /// power of two.
    pub(crate) fn coefficient(self, row: usize, column: usize) -> u16 {
        if row == 0 && self.has_plain_sum() {
            return 1;
        }
        let (small, large) = if self.is_gathered() { (row, column) } else { (column, row) };
        let x = self.base + large;
        div(element(x >> self.base.ilog2()), element(x ^ small))
    }
}

/// The element at a point. Points are below 2^16, since codes have at most 2^15 shards.
pub(crate) fn element(x: usize) -> u16 {
    point(x as u16)
}

/// Returns one row of `data` coefficients for each parity shard (ERA-2, ERA-3). Works for any
/// number of base points. Takes O(s * (k + m) + k m), where s = min(k, m).
pub(crate) fn generator(shape: Shape) -> Vec<u16> {
    let Shape { data, parity, base } = shape;
    let mut rows = vec![0; parity * data];
    let small = data.min(parity);
    // The Lagrange polynomials of the base points, at the points after them.
    let slopes: Vec<u16> = (0..small).map(|a| product((0..base).filter(|t| *t != a), a)).collect();
    for large in 0..data.max(parity) {
        let x = base + large;
        let vanishing = product(0..base, x);
        for (a, slope) in slopes.iter().enumerate() {
            let (row, column) = if shape.is_gathered() { (a, large) } else { (large, a) };
            rows[row * data + column] = div(vanishing, mul(element(x ^ a), *slope));
        }
    }
    if shape.has_plain_sum() {
        // Parity 0 becomes the plain sum of all data (ERA-3), which allows the cheapest repair.
        rows[..data].fill(1);
    }
    rows
}

/// The product of the differences between `at` and some points.
pub(crate) fn product(points: impl Iterator<Item = usize>, at: usize) -> u16 {
    points.fold(1, |product, x| mul(product, element(x ^ at)))
}

/// Inverts a square matrix of `size` rows by Gauss-Jordan elimination. `None` if it is singular.
pub(crate) fn invert(mut matrix: Vec<u16>, size: usize) -> Option<Vec<u16>> {
    let mut inverse = vec![0; size * size];
    for i in 0..size {
        inverse[i * size + i] = 1;
    }
    for column in 0..size {
        let pivot = (column..size).find(|row| matrix[row * size + column] != 0)?;
        for half in [&mut matrix, &mut inverse] {
            for i in 0..size {
                half.swap(pivot * size + i, column * size + i);
            }
        }
        let scale = div(1, matrix[column * size + column]);
        for half in [&mut matrix, &mut inverse] {
            half[column * size..][..size].iter_mut().for_each(|x| *x = mul(*x, scale));
        }
        for row in (0..size).filter(|row| *row != column) {
            let factor = matrix[row * size + column];
            if factor == 0 {
                continue;
            }
            for half in [&mut matrix, &mut inverse] {
                for i in 0..size {
                    half[row * size + i] ^= mul(factor, half[column * size + i]);
                }
            }
        }
    }
    Some(inverse)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// ERA-2, ERA-8: for a power of two, the entries are those of the short formula, in both
    /// fields.
    #[test]
    fn entries_have_a_closed_form_when_the_base_is_a_power_of_two() {
        let geometries =
            [(10, 4), (4, 10), (20, 10), (128, 128), (5, 3), (1, 9), (9, 1), (250, 7), (300, 40), (30, 400)];
        for (data, parity) in geometries {
            let shape = Shape::new(data, parity);
            let rows = generator(shape);
            assert!(shape.base.is_power_of_two());
            for row in 0..parity {
                for column in 0..data {
                    let entry = rows[row * data + column];
                    assert_eq!(
                        entry,
                        shape.coefficient(row, column),
                        "({data}, {parity}) at {row}, {column}"
                    );
                    assert!(entry < 256 || shape.is_wide());
                }
            }
        }
    }

    /// ERA-2: exchanging the numbers of data and parity shards transposes the matrix.
    #[test]
    fn exchanging_k_and_m_transposes_the_matrix() {
        for (data, parity) in [(10, 4), (200, 50), (7, 3), (255, 1), (270, 3)] {
            let (rows, mirrored) = (generator(Shape::new(data, parity)), generator(Shape::new(parity, data)));
            for row in 0..parity {
                for column in 0..data {
                    assert_eq!(rows[row * data + column], mirrored[column * parity + row]);
                }
            }
        }
    }

    #[test]
    fn a_matrix_times_its_inverse_is_the_identity_and_singular_matrices_are_refused() {
        let size = 16;
        let matrix = generator(Shape::new(size, size));
        let inverse = invert(matrix.clone(), size).expect("a generator has no singular part");
        for i in 0..size {
            for j in 0..size {
                let sum = (0..size).fold(0, |sum, t| sum ^ mul(inverse[i * size + t], matrix[t * size + j]));
                assert_eq!(sum, u16::from(i == j));
            }
        }
        assert_eq!(invert(vec![1, 2, 1, 2], 2), None);
    }
}
