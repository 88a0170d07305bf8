//! One pass of a large transform over strips of rows. It does as much as possible while the rows
//! are in registers.

use alloc::boxed::Box;
use core::mem::MaybeUninit;

use super::butterfly::{Held, Twists, forward_above, forward_lowest, inverse_above, inverse_lowest};
use super::lanes::{Factor, Lanes, mul_wide, unrolled};
use super::{BLOCK, Line};

/// Where a pass reads or writes its rows.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Place {
    /// The caller's shards: the sources for reading, and the targets for writing.
    Shards,
    /// The current block.
    Work,
    /// The sum over all blocks.
    Sum,
}

/// An operation on rows in registers.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Step<'w> {
    /// Computes coefficients from values. The first row is at the point `offset`.
    Inverse {
        offset: usize,
        /// Whether this includes the lowest layer of the group.
        whole: bool,
    },
    /// Adds the rows of [`Place::Sum`].
    Add,
    /// Computes values from coefficients. The first row is at the point `offset`.
    Forward {
        offset: usize,
        /// Whether this includes the lowest layer of the group.
        whole: bool,
    },
    /// Replaces each row of a pair by a weighted sum of both rows, with these factors as weights.
    Mix(&'w [[u16; 2]]),
}

/// Maximum number of steps in a pass.
pub(crate) const STEPS_MAX: usize = 3;

/// Some layers of a transform. The rows are read, changed by the steps, and written.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pass<'w> {
    /// The lowest layer.
    pub(crate) layer: u32,
    /// The number of layers, 2 to 4.
    pub(crate) depth: u32,
    pub(crate) from: Place,
    pub(crate) to: Place,
    pub(crate) steps: [Option<Step<'w>>; STEPS_MAX],
}

/// The sequences of steps that encoding uses. Each has its own loop, which does not look up the
/// steps for each column. The bits mean, in this order: inverse transform, add the rows of
/// [`Place::Sum`], forward transform.
pub(crate) const RISE: u8 = 1;
const JOIN: u8 = 2;
const FALL: u8 = 4;
pub(crate) const RISE_JOIN: u8 = RISE | JOIN;
pub(crate) const RISE_FALL: u8 = RISE | FALL;
pub(crate) const ALL: u8 = RISE | JOIN | FALL;

impl Pass<'_> {
    /// The steps as bits; 0 for other steps, or another order.
    fn order(&self) -> u8 {
        let mut order = 0;
        for step in self.steps.iter().flatten() {
            let next = match step {
                Step::Inverse { whole: true, .. } => RISE,
                Step::Add => JOIN,
                Step::Forward { whole: true, .. } => FALL,
                _ => return 0,
            };
            if next <= order {
                return 0;
            }
            order |= next;
        }
        order
    }

    /// Returns the point of the first row in the inverse transform, and in the forward one.
    fn ends(&self) -> (usize, usize) {
        let mut ends = (0, 0);
        for step in self.steps.iter().flatten() {
            match step {
                Step::Inverse { offset, .. } => ends.0 = *offset,
                Step::Forward { offset, .. } => ends.1 = *offset,
                _ => {}
            }
        }
        ends
    }
}

/// Working memory of a transform. It has two sets of rows (*planes*), for `Place::Work` and
/// `Place::Sum`. It also has a row of zeros, and a row for unused results.
#[derive(Debug)]
pub(crate) struct Planes {
    /// Uninitialised, since every row is written before it is read.
    lines: Box<[MaybeUninit<Line>]>,
    rows: usize,
    /// The distance between two rows, in cache lines: one more than the width. If it were a power
    /// of two, the rows would compete for a few cache sets.
    pitch: usize,
}

impl Planes {
    /// Creates planes for `rows` of `width` bytes. `width` is a multiple of [`BLOCK`].
    pub(crate) fn new(rows: usize, width: usize) -> Self {
        let pitch = width / BLOCK + 1;
        let mut lines = Box::new_uninit_slice((2 * rows + 2) * pitch);
        for line in &mut lines[2 * rows * pitch..] {
            line.write(Line([0; BLOCK]));
        }
        Self { lines, rows, pitch }
    }

    pub(crate) fn rows(&self) -> usize {
        self.rows
    }

    /// Whether strips of this width fit.
    pub(crate) fn has_room_for(&self, width: usize) -> bool {
        width.is_multiple_of(BLOCK) && width / BLOCK <= self.pitch
    }

    /// The offsets in bytes of the rows from `first` on, which are `2^layer` apart. For
    /// [`Place::Shards`], all are the offset of the row `other`.
    #[inline(always)]
    fn offsets<const R: usize>(&self, place: Place, first: usize, layer: u32, other: usize) -> [usize; R] {
        let pitch = self.pitch * BLOCK;
        let start = match place {
            Place::Shards => return [other * pitch; R],
            Place::Work => first,
            Place::Sum => self.rows + first,
        };
        let mut offsets = [0; R];
        for (i, offset) in offsets.iter_mut().enumerate() {
            *offset = (start + (i << layer)) * pitch;
        }
        offsets
    }
}

/// The columns of the shards that a pass works on.
#[derive(Debug)]
pub(crate) struct Strip<'a, 's, 't> {
    /// The sources by row. An empty or missing row counts as zeros.
    pub(crate) sources: &'a [&'s [u8]],
    /// The targets by row. An empty or missing row is not needed.
    pub(crate) targets: &'a mut [&'t mut [u8]],
    /// The first column.
    pub(crate) at: usize,
    /// The number of columns, a multiple of [`BLOCK`].
    pub(crate) width: usize,
    /// Whether elements are pairs of bytes.
    pub(crate) is_wide: bool,
    pub(crate) planes: &'a mut Planes,
}

impl Strip<'_, '_, '_> {
    /// Whether the conditions for the pointers of [`run`] are met.
    pub(crate) fn is_sound(&self) -> bool {
        self.planes.has_room_for(self.width) && self.at.checked_add(self.width).is_some()
    }

    /// The rows of a pass from `first` on, and whether all sources are zeros. `None` if no result
    /// is needed.
    #[inline(always)]
    fn rows<const R: usize>(&mut self, pass: &Pass<'_>, first: usize) -> Option<(Rows<R>, bool)> {
        let columns = self.at..self.at + self.width;
        let (zeros, nowhere) = (2 * self.planes.rows, 2 * self.planes.rows + 1);
        let from = self.planes.offsets(pass.from, first, pass.layer, zeros);
        let sum = self.planes.offsets(Place::Sum, first, pass.layer, zeros);
        let to = self.planes.offsets(pass.to, first, pass.layer, nowhere);
        let lines: *mut u8 = self.planes.lines.as_mut_ptr().cast();
        let mut rows = Rows {
            from: from.map(|offset| lines.wrapping_add(offset).cast_const()),
            sum: sum.map(|offset| lines.wrapping_add(offset).cast_const()),
            to: to.map(|offset| lines.wrapping_add(offset)),
            plain_sum: false,
        };
        let mut is_empty = pass.from == Place::Shards;
        if pass.from == Place::Shards {
            for (i, from) in rows.from.iter_mut().enumerate() {
                let source = self.sources.get(first + (i << pass.layer));
                if let Some(columns) = source.and_then(|source| source.get(columns.clone())) {
                    *from = columns.as_ptr();
                    is_empty = false;
                }
            }
        }
        let mut is_wanted = pass.to != Place::Shards;
        if pass.to == Place::Shards {
            for (i, to) in rows.to.iter_mut().enumerate() {
                let target = self.targets.get_mut(first + (i << pass.layer));
                if let Some(columns) = target.and_then(|target| target.get_mut(columns.clone())) {
                    *to = columns.as_mut_ptr();
                    is_wanted = true;
                }
            }
        }
        is_wanted.then_some((rows, is_empty))
    }
}

/// Pointers to the rows that are read, added and written.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rows<const R: usize> {
    pub(crate) from: [*const u8; R],
    pub(crate) sum: [*const u8; R],
    pub(crate) to: [*mut u8; R],
    /// ERA-3: at the end, the first of two rows becomes the sum of both.
    pub(crate) plain_sum: bool,
}

/// Runs a pass of `log2(R)` layers. Without `W`, all factors must be in GF(2^8), or the result is
/// wrong.
///
/// # Safety
/// The processor has the instructions of `V`. The strip [is sound](Strip::is_sound). Each
/// [`Step::Mix`] has `planes.rows` factors, and a transform of `planes.rows` rows has all layers of
/// the pass.
#[inline(always)]
pub(crate) unsafe fn run<V: Lanes, const R: usize, const W: bool>(
    pass: &Pass<'_>,
    strip: &mut Strip<'_, '_, '_>,
) {
    let stride = 1 << pass.layer;
    let order = pass.order();
    let (up, down) = pass.ends();
    for block in (0..strip.planes.rows).step_by(R * stride) {
        let points = ((up + block) >> pass.layer, (down + block) >> pass.layer);
        if order == 0 || (points.0 | points.1 | (R - 1)) > 0xff {
            // SAFETY: as the caller promises.
            unsafe { any::<V, R, W>(pass, strip, block) };
            continue;
        }
        for first in block..block + stride {
            let Some((rows, is_empty)) = strip.rows(pass, first) else { continue };
            let width = strip.width;
            // SAFETY: each pointer is to a row of `width` bytes that the strip borrows. Sources are
            // not written, and a row of the planes is read before it is written, column by column.
            unsafe {
                match order {
                    RISE if is_empty => rows.to.iter().for_each(|to| to.write_bytes(0, width)),
                    RISE => usual::<V, R, RISE, false>(&rows, points, width),
                    RISE_JOIN => usual::<V, R, RISE_JOIN, false>(&rows, points, width),
                    RISE_FALL => usual::<V, R, RISE_FALL, false>(&rows, points, width),
                    ALL => usual::<V, R, ALL, false>(&rows, points, width),
                    _ => usual::<V, R, FALL, false>(&rows, points, width),
                }
            }
        }
    }
}

/// How many bytes ahead cache lines are prefetched. The processor itself does not look beyond a
/// page.
const AHEAD: usize = 1024;

/// Runs any sequence of steps on the rows of one block. The steps are looked up for each column.
///
/// # Safety
/// As [`run`].
#[inline(always)]
unsafe fn any<V: Lanes, const R: usize, const W: bool>(
    pass: &Pass<'_>,
    strip: &mut Strip<'_, '_, '_>,
    block: usize,
) {
    let mut twists = [None; STEPS_MAX];
    for (twists, step) in twists.iter_mut().zip(&pass.steps) {
        if let Some(Step::Inverse { offset, .. } | Step::Forward { offset, .. }) = step {
            // SAFETY: as the caller promises.
            *twists = Some(unsafe { Twists::new::<V>((offset + block) >> pass.layer) });
        }
    }
    for first in block..block + (1 << pass.layer) {
        let Some((rows, _)) = strip.rows(pass, first) else { continue };
        let mut mix = [[Factor::new(0); 2]; R];
        for step in pass.steps.iter().flatten() {
            if let Step::Mix(factors) = step {
                for (i, mix) in mix.iter_mut().enumerate() {
                    *mix = factors[first + (i << pass.layer)].map(Factor::new);
                }
            }
        }
        // SAFETY: as in `run`.
        unsafe { columns::<V, R, W>(pass, &rows, &mix, &twists, strip.width) }
    }
}

/// Runs the steps that [`Pass::order`] encodes, with factors of GF(2^8) only. The rows are at the
/// points `up` and `down` (see [`Twists::new`]). With `FAR`, cache lines are requested in advance.
///
/// # Safety
/// The processor has the instructions of `V`; `width` bytes, a multiple of `V::BYTES`, may be read
/// and written at each pointer.
#[inline(always)]
pub(crate) unsafe fn usual<V: Lanes, const R: usize, const ORDER: u8, const FAR: bool>(
    place: &Rows<R>,
    (up, down): (usize, usize),
    width: usize,
) {
    // SAFETY: as the caller promises.
    let up: Twists<Held<V::Held>, R> = unsafe { Twists::new::<V>(up) };
    // SAFETY: as the caller promises.
    let down: Twists<Held<V::Held>, R> = unsafe { Twists::new::<V>(down) };
    let Rows { from, sum, to, plain_sum } = *place;
    for at in (0..width).step_by(V::BYTES) {
        // SAFETY: as the caller promises.
        unsafe {
            let mut rows = [V::zero(); R];
            unrolled!(i in R, {
                rows[i] = V::load(from[i].add(at));
            });
            if FAR && at.is_multiple_of(BLOCK) {
                unrolled!(i in R, {
                    V::prefetch(from[i].wrapping_add(at + AHEAD));
                });
            }
            if ORDER & RISE > 0 {
                inverse_lowest(&mut rows, &up);
                inverse_above(&mut rows, &up);
            }
            if ORDER & JOIN > 0 {
                unrolled!(i in R, {
                    rows[i] = rows[i].add(V::load(sum[i].add(at)));
                });
            }
            if ORDER & FALL > 0 {
                forward_above(&mut rows, &down);
                forward_lowest(&mut rows, &down);
            }
            if R == 2 && plain_sum {
                rows[0] = rows[0].add(rows[1]);
            }
            unrolled!(i in R, {
                rows[i].store(to[i].add(at));
            });
        }
    }
}

/// # Safety
/// The processor has the instructions of `V`; `width` bytes may be read and written at each
/// pointer.
#[inline(always)]
unsafe fn columns<V: Lanes, const R: usize, const W: bool>(
    pass: &Pass<'_>,
    place: &Rows<R>,
    factors: &[[Factor<V::Table>; 2]; R],
    twists: &[Option<Twists<Factor<V::Table>, R>>; STEPS_MAX],
    width: usize,
) {
    for at in (0..width).step_by(V::BYTES) {
        // SAFETY: as the caller promises; `V::BYTES` divides BLOCK, and BLOCK divides `width`.
        unsafe {
            let mut rows = [V::zero(); R];
            unrolled!(i in R, {
                rows[i] = V::load(place.from[i].add(at));
            });
            for (step, twists) in pass.steps.iter().zip(twists) {
                match (step, twists) {
                    (Some(Step::Inverse { whole, .. }), Some(twists)) => {
                        if *whole {
                            inverse_lowest(&mut rows, twists);
                        }
                        inverse_above(&mut rows, twists);
                    }
                    (Some(Step::Forward { whole, .. }), Some(twists)) => {
                        forward_above(&mut rows, twists);
                        if *whole {
                            forward_lowest(&mut rows, twists);
                        }
                    }
                    (Some(Step::Add), _) => {
                        unrolled!(i in R, {
                            rows[i] = rows[i].add(V::load(place.sum[i].add(at)));
                        });
                    }
                    (Some(Step::Mix(_)), _) => mix::<V, R, W>(&mut rows, factors),
                    _ => break,
                }
            }
            unrolled!(i in R, {
                rows[i].store(place.to[i].add(at));
            });
        }
    }
}

#[inline(always)]
fn mix<V: Lanes, const R: usize, const W: bool>(rows: &mut [V; R], factors: &[[Factor<V::Table>; 2]; R]) {
    unrolled!(pair in R / 2, {
        let [low, high] = [rows[2 * pair], rows[2 * pair + 1]];
        let [of_low, of_high] = [factors[2 * pair], factors[2 * pair + 1]];
        if W {
            rows[2 * pair] = mul_wide(low, of_low[0]).add(mul_wide(high, of_low[1]));
            rows[2 * pair + 1] = mul_wide(high, of_high[0]).add(mul_wide(low, of_high[1]));
        } else {
            rows[2 * pair] = low.mul(of_low[0].low).add(high.mul(of_low[1].low));
            rows[2 * pair + 1] = high.mul(of_high[0].low).add(low.mul(of_high[1].low));
        }
    });
}
