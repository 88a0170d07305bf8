//! Compares the kernels with the scalar code, for the tests and the fuzzer.

use alloc::vec;
use alloc::vec::Vec;

use crate::kernel::{BLOCK, Kernel, product_by_element};
use crate::{Code, Repair, linear};

/// Fills the buffers before a kernel runs, and must remain around each target.
const FILLER: u8 = 0xee;

/// Lets every kernel of this processor encode `data`, add its first shard to parities, and run
/// `repair`. Each shard begins `shift` bytes into its buffer, so that it has any alignment.
///
/// # Panics
/// If a kernel's result differs from that of the scalar code, or if it writes next to a target.
/// Also if `data` or `repair` do not fit `code`.
#[doc(hidden)]
pub fn compare_kernels(code: &Code, repair: &Repair, data: &[Vec<u8>], shift: usize) {
    let (k, m, is_wide) = (code.data_shards(), code.parity_shards(), code.shape().is_wide());
    let len = data[0].len();
    let factors: Vec<u16> = (0..m * k).map(|i| code.coefficient(i / k, i % k)).collect();
    let first_column: Vec<u16> = factors.iter().step_by(k).copied().collect();
    let (mut parity, mut sums) = (vec![vec![0; len]; m], vec![vec![FILLER; len]; m]);
    let (sources, mut targets) = code.slices(data, &mut parity).expect("the data fits the code");
    product_by_element(&factors, &sources, &mut targets, is_wide, false);
    let mut targets: Vec<&mut [u8]> = sums.iter_mut().map(Vec::as_mut_slice).collect();
    product_by_element(&first_column, &sources[..1], &mut targets, is_wide, true);

    let padded = |shard: &Vec<u8>| [&vec![FILLER; shift][..], shard, &[FILLER; BLOCK]].concat();
    let buffers: Vec<Vec<u8>> = data.iter().chain(&parity).map(padded).collect();
    let shards: Vec<&[u8]> = buffers.iter().map(|buffer| &buffer[shift..][..len]).collect();
    let sums: Vec<Vec<u8>> = sums.iter().map(padded).collect();
    let left: Vec<&[u8]> = repair.sources().iter().map(|index| shards[*index]).collect();
    let lost: Vec<Vec<u8>> = repair.targets().iter().map(|index| buffers[*index].clone()).collect();
    for kernel in Kernel::available() {
        let check = |what: &str, expected: &[Vec<u8>], run: &dyn Fn(&mut [&mut [u8]])| {
            let mut out = vec![vec![FILLER; shift + len + BLOCK]; expected.len()];
            run(&mut out.iter_mut().map(|buffer| &mut buffer[shift..][..len]).collect::<Vec<_>>());
            assert!(out == expected, "{kernel:?} {what} wrongly: code ({k}, {m}), {len} bytes");
        };
        check("encodes", &buffers[k..], &|targets| code.encode_with(kernel, &shards[..k], targets));
        check("adds", &sums, &|targets| {
            linear::accumulate(kernel, &first_column, is_wide, &shards[..1], targets);
        });
        check("repairs", &lost, &|targets| repair.run_with(kernel, &left, targets));
    }
}
