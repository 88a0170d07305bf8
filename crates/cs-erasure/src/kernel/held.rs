//! Products by a matrix over GF(2^8) with few targets. The tables of a few constants stay in
//! registers for many columns.

use super::lanes::{Lanes, Table};
use super::product::Product;

/// Maximum number of targets. More tables would leave no registers for other values.
pub(crate) const TARGETS: usize = 2;
/// Number of tables that are in registers at a time. They use half of the registers.
const TABLES: usize = 4;
/// Bytes of all targets that are computed at a time. They stay in the first-level cache while the
/// sources are read.
const STRIP: usize = 16 << 10;

/// # Safety
/// The processor has the instructions of `V`; the job [is sound](Product::is_sound), and has
/// [`TARGETS`] at most; no factor is outside GF(2^8).
#[inline(always)]
pub(crate) unsafe fn run<V: Lanes>(job: &mut Product<'_, '_, '_>) {
    if let Some(has_lone) = are_twins(job) {
        // SAFETY: as the caller promises.
        return unsafe { twins::<V>(job, has_lone) };
    }
    let count = job.sources.len();
    let width = job.targets.len().max(1);
    let at_once = TABLES / width;
    for start in (job.start..job.end).step_by(STRIP / width) {
        let columns = (start, job.end.min(start + STRIP / width));
        for first in (0..count).step_by(at_once) {
            let sources = &job.sources[first..count.min(first + at_once)];
            let (rows, targets, keep) = (&job.factors[first..], &mut *job.targets, job.keep || first > 0);
            // SAFETY: the caller's promise covers all columns below `job.end`, and strips are whole
            // blocks.
            unsafe {
                match (targets.len(), sources.len()) {
                    (1, 4) => some::<V, 1, 4>(rows, count, sources, targets, columns, keep),
                    (1, 3) => some::<V, 1, 3>(rows, count, sources, targets, columns, keep),
                    (1, 2) => some::<V, 1, 2>(rows, count, sources, targets, columns, keep),
                    (1, _) => some::<V, 1, 1>(rows, count, sources, targets, columns, keep),
                    (2, 2) => some::<V, 2, 2>(rows, count, sources, targets, columns, keep),
                    (2, _) => some::<V, 2, 1>(rows, count, sources, targets, columns, keep),
                    _ => {}
                }
            }
        }
    }
}

/// Adds `S` sources to `N` targets. Factor i of source j is `rows[i * count + j]`.
///
/// # Safety
/// The processor has the instructions of `V`; `columns` are whole blocks of every shard.
#[inline(always)]
unsafe fn some<V: Lanes, const N: usize, const S: usize>(
    rows: &[u16],
    count: usize,
    sources: &[&[u8]],
    targets: &mut [&mut [u8]],
    (start, end): (usize, usize),
    keep: bool,
) {
    // SAFETY: as the caller promises.
    let mut tables = [[unsafe { V::hold(V::Table::of(0).stored()) }; N]; S];
    let (mut from, mut to) = ([core::ptr::null(); S], [core::ptr::null_mut::<u8>(); N]);
    let mut is_sum = true;
    for j in 0..S {
        from[j] = sources[j].as_ptr();
        for i in 0..N {
            let factor = rows[i * count + j];
            is_sum &= factor == 1;
            // SAFETY: as the caller promises.
            tables[j][i] = unsafe { V::hold(V::Table::of(factor as u8).stored()) };
        }
    }
    for i in 0..N {
        to[i] = targets[i].as_mut_ptr();
    }
    // SAFETY: as the caller promises.
    unsafe {
        if is_sum {
            columns::<V, N, S, true>(&tables, from, to, (start, end), keep);
        } else {
            columns::<V, N, S, false>(&tables, from, to, (start, end), keep);
        }
    }
}

/// # Safety
/// The processor has the instructions of `V`; each pointer is to a shard of which `columns` are
/// whole blocks.
#[inline(always)]
unsafe fn columns<V: Lanes, const N: usize, const S: usize, const SUM: bool>(
    tables: &[[V::Held; N]; S],
    from: [*const u8; S],
    to: [*mut u8; N],
    (start, end): (usize, usize),
    keep: bool,
) {
    let tables = *tables;
    for at in (start..end).step_by(V::BYTES) {
        // SAFETY: as the caller promises.
        unsafe {
            let mut sums = [V::zero(); N];
            if keep {
                for i in 0..N {
                    sums[i] = V::load(to[i].add(at));
                }
            }
            for j in 0..S {
                let x = V::load(from[j].add(at));
                for i in 0..N {
                    sums[i] = sums[i].add(if SUM { x } else { x.times(tables[j][i]) });
                }
            }
            for i in 0..N {
                sums[i].store(to[i].add(at));
            }
        }
    }
}

/// Returns `Some` if the factors of two targets differ by 1 for every source. As an exception, the
/// two factors of the last source may be equal. The result is then `Some(true)`.
///
/// This happens for two lost shards if one of the parities is the plain sum (ERA-3). The sum of
/// both lost shards then needs no product.
fn are_twins(job: &Product<'_, '_, '_>) -> Option<bool> {
    if job.targets.len() != 2 {
        return None;
    }
    let (first, second) = job.factors.split_at(job.sources.len());
    let mut differences = first.iter().zip(second).map(|(a, b)| a ^ b);
    let last = differences.next_back()?;
    (last <= 1 && differences.all(|difference| difference == 1)).then_some(last == 0)
}

/// The same as [`run`], for two targets whose [factors differ by 1](are_twins).
///
/// # Safety
/// As [`run`]; there are two targets.
#[inline(always)]
unsafe fn twins<V: Lanes>(job: &mut Product<'_, '_, '_>, has_lone: bool) {
    let count = job.sources.len();
    let to = [job.targets[0].as_mut_ptr(), job.targets[1].as_mut_ptr()];
    for start in (job.start..job.end).step_by(STRIP / 2) {
        let columns = (start, job.end.min(start + STRIP / 2));
        for first in (0..count).step_by(TABLES) {
            let sources = &job.sources[first..count.min(first + TABLES)];
            let (factors, keep) = (&job.factors[first..], job.keep || first > 0);
            let has_lone = has_lone && first + sources.len() == count;
            // SAFETY: the caller's promise covers all columns below `job.end`, and strips are whole
            // blocks.
            unsafe {
                match sources.len() {
                    4 => pair::<V, 4>(factors, sources, to, columns, (keep, has_lone)),
                    3 => pair::<V, 3>(factors, sources, to, columns, (keep, has_lone)),
                    2 => pair::<V, 2>(factors, sources, to, columns, (keep, has_lone)),
                    _ => pair::<V, 1>(factors, sources, to, columns, (keep, has_lone)),
                }
            }
        }
    }
}

/// Adds `S` sources, each times its factor, to both targets. Also adds each source itself to the
/// second target, except the last source if `has_lone` is set.
///
/// # Safety
/// The processor has the instructions of `V`; `columns` are whole blocks of every shard.
#[inline(always)]
unsafe fn pair<V: Lanes, const S: usize>(
    factors: &[u16],
    sources: &[&[u8]],
    to: [*mut u8; 2],
    (start, end): (usize, usize),
    (keep, has_lone): (bool, bool),
) {
    // SAFETY: as the caller promises.
    let mut tables = [unsafe { V::hold(V::Table::of(0).stored()) }; S];
    let mut from = [core::ptr::null(); S];
    for j in 0..S {
        // SAFETY: as the caller promises.
        tables[j] = unsafe { V::hold(V::Table::of(factors[j] as u8).stored()) };
        from[j] = sources[j].as_ptr();
    }
    for at in (start..end).step_by(V::BYTES) {
        // SAFETY: as the caller promises.
        unsafe {
            let (mut first, mut sum) = (V::zero(), V::zero());
            for j in 0..S {
                let x = V::load(from[j].add(at));
                first = first.add(x.times(tables[j]));
                if j + 1 < S || !has_lone {
                    sum = sum.add(x);
                }
            }
            let mut second = first.add(sum);
            if keep {
                first = first.add(V::load(to[0].add(at)));
                second = second.add(V::load(to[1].add(at)));
            }
            first.store(to[0].add(at));
            second.store(to[1].add(at));
        }
    }
}
