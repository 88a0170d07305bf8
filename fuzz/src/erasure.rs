//! The kernels of cs-erasure, which have most of the unsafe code.

use cs_erasure::{Code, compare_kernels};

use crate::Target;

pub(crate) const TARGETS: &[Target] = &[Target::new("erasure_kernels", kernels, kernels_seeds)];

/// The most multiplications for one input. The scalar code is slow.
const PRODUCTS_MAX: usize = 200_000;

/// Compares every kernel of this processor with the scalar code. The input has five numbers of two
/// bytes: data shards, parity shards, their length, their alignment, and the losses. The other
/// bytes are repeated to fill the data, and choose the shards that are lost.
pub fn kernels(bytes: &[u8]) -> bool {
    let Some((head, rest @ [_, ..])) = bytes.split_first_chunk::<10>() else { return false };
    let [k, m, len, shift, losses] =
        [0, 2, 4, 6, 8].map(|at| usize::from(u16::from_le_bytes([head[at], head[at + 1]])));
    let (k, m) = (k % 512, m % 512);
    if k * m > PRODUCTS_MAX / 8 {
        return false;
    }
    let Ok(code) = Code::new(k, m) else { return false };
    let len = len.min(PRODUCTS_MAX / (k * m)) / code.element_bytes() * code.element_bytes();
    // The sum with the position makes equal bytes differ, so that a wrong offset shows.
    let mut filling =
        (0..).zip(rest.iter().cycle()).map(|(at, byte): (u32, _)| byte.wrapping_add((at % 251) as u8));
    let data: Vec<Vec<u8>> = (0..k).map(|_| filling.by_ref().take(len).collect()).collect();
    let mut shards: Vec<usize> = (0..k + m).collect();
    shards.sort_by_key(|shard| rest[shard % rest.len()]);
    let (lost, available) = shards.split_at(1 + losses % m);
    let repair = code.repair(available, lost).expect("any k shards are enough");
    compare_kernels(&code, &repair, &data, shift % 64);
    true
}

/// A code for each way to compute: in registers, in passes, by a matrix, and with wide elements.
pub fn kernels_seeds() -> Vec<Vec<u8>> {
    let codes: [[u16; 5]; 6] = [
        [4, 2, 200, 1, 1],
        [3, 9, 130, 0, 8],
        [17, 17, 66, 7, 16],
        [250, 5, 66, 3, 2],
        [300, 2, 66, 5, 1],
        [2, 300, 66, 0, 99],
    ];
    codes.map(|code| [code.map(u16::to_le_bytes).as_flattened(), b"some data"].concat()).into()
}
