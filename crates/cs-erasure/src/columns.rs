//! Divides shards of any length into the blocks of 64 bytes that the kernels work on. A *column* is
//! one byte position in all shards, and a *strip* is a range of columns.

use alloc::vec;
use alloc::vec::Vec;

use crate::kernel::{BLOCK, Line};

/// From this number of columns on, it is faster to align the writes to cache lines.
const LONG: usize = 8192;

/// Divides `len >= BLOCK` columns into strips of up to `width` columns. `width` is a multiple of
/// [`BLOCK`]. If `len` is not a whole number of blocks, the last strip overlaps the one before, so
/// nothing is copied. For long targets the first strip overlaps as well, so that writes in between
/// are aligned to cache lines.
pub(crate) fn strips(
    targets: &[&mut [u8]],
    len: usize,
    width: usize,
) -> impl Iterator<Item = (usize, usize)> + use<> {
    let target = targets.iter().find(|target| len >= LONG && !target.is_empty());
    // `align_offset` may return `usize::MAX`. The remainder keeps the result below a block.
    let lead = target.map_or(0, |target| target.as_ptr().align_offset(BLOCK)) % BLOCK;
    let whole = len - (len - lead) % BLOCK;
    let first = (lead > 0).then_some((0, BLOCK));
    let last = (whole < len).then(|| (len - BLOCK, len));
    let between = (lead..whole).step_by(width).map(move |start| (start, whole.min(start + width)));
    first.into_iter().chain(between).chain(last)
}

/// Runs `work` on the shards. If they are shorter than a block, it runs on copies that are filled
/// up with zeros. `work` must write whole targets, and must not read them.
pub(crate) fn whole_blocks(
    sources: &[&[u8]],
    targets: &mut [&mut [u8]],
    work: impl FnOnce(&[&[u8]], &mut [&mut [u8]], usize),
) {
    let lengths = sources.iter().map(|source| source.len()).chain(targets.iter().map(|target| target.len()));
    let len = lengths.max().unwrap_or(0);
    if len >= BLOCK {
        return work(sources, targets, len);
    }
    if len == 0 {
        return;
    }
    let mut padded = vec![Line([0; BLOCK]); sources.len() + targets.len()];
    let (from, to) = padded.split_at_mut(sources.len());
    for (line, source) in from.iter_mut().zip(sources) {
        line.0[..source.len()].copy_from_slice(source);
    }
    let from: Vec<&[u8]> =
        from.iter().zip(sources).map(|(line, source)| &line.0[..used(source.len())]).collect();
    let mut rows: Vec<&mut [u8]> =
        to.iter_mut().zip(&*targets).map(|(line, target)| &mut line.0[..used(target.len())]).collect();
    work(&from, &mut rows, BLOCK);
    for (target, line) in targets.iter_mut().zip(to) {
        let len = target.len();
        target.copy_from_slice(&line.0[..len]);
    }
}

/// The padded length of a short shard. Empty shards stay empty, since they stand for missing ones.
fn used(len: usize) -> usize {
    if len == 0 { 0 } else { BLOCK }
}
