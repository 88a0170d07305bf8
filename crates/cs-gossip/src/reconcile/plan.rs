//! Chooses the *plan* that finds an estimated difference with the fewest bytes (REC-5). A plan has
//! the sizes of the filters, the number of partitions, the width of short ids, and the *depth*: the
//! number of syndromes of each partition.
//!
//! Sketches are cheap if few ids differ, and Bloom filters if many do. The plan uses partitions of
//! about 24 differences, and the narrowest short ids that save bytes.
//!
//! The side that sketches asks to change roles in two cases:
//!
//! - The plan has no filter, and many more of the differing ids are on this side than on the other.
//!   The other side would have to name each of them.
//! - The plan has filters, and this side's set is much smaller than the other.

use crate::reconcile::bloom;
use crate::reconcile::element::{Cut, Estimator};
use crate::reconcile::field::MAX_BITS;
use crate::reconcile::session::Mode;
use crate::reconcile::wire::{MAX_DEPTH, MAX_LEVEL, opening_bits};

/// Mean number of differences in a partition. A larger mean takes more computation and fewer bytes.
const PARTITION_MEAN: f64 = 24.0;
/// Below this number of differences, computation does not matter, and partitions are a third
/// larger.
const FEW: f64 = 400.0;
/// The narrowest short ids that are considered.
const MIN_BITS: u8 = 10;
/// The densities of filters that are considered, in quarters of a bit for each element.
const DENSITIES: [u8; 22] =
    [0, 2, 4, 5, 6, 7, 8, 10, 12, 14, 16, 20, 24, 28, 32, 40, 48, 52, 56, 64, 80, 128];
/// The cost of a collision of short ids in bytes, and the extra cost of the first one.
const COLLISION_COST: f64 = 9.0;
const FIRST_COLLISION_COST: f64 = 30.0;
/// In quick mode, the share of sessions that may need another round trip because of a collision.
const QUICK_COLLISIONS: f64 = 0.04;
/// The least number of bytes that a change of roles must save. The change costs another estimate
/// and a round trip.
const SWAP_COST: f64 = 60.0;
/// With filters, the sides change roles if the other set is this many times larger than the local
/// one. This does not apply to tiny local sets.
const LOPSIDED: u64 = 4;
const TINY: u64 = 512;
/// The least number of bytes that a filter must save in addition to its size.
const FILTER_COST: f64 = 48.0;

/// The estimated difference between the sets.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Difference {
    /// The number of ids that only the sketching side has.
    pub(crate) here: f64,
    /// The number of ids that only the decoding side has.
    pub(crate) there: f64,
}

impl Difference {
    /// Estimates the difference from both sizes and estimators. If the estimate is not much above
    /// the difference of the sizes, one side probably has all ids of the other. Then the sizes are
    /// enough.
    pub(crate) fn estimate(here: u64, there: u64, ours: &Estimator, theirs: &[u16]) -> Self {
        let (here, there) = (here as f64, there as f64);
        let skew = here - there;
        let estimate = if theirs.is_empty() { 0.0 } else { ours.difference(theirs) };
        let one_sided = estimate < 2.0 * skew.abs();
        let both = if one_sided { skew.abs() } else { estimate.max(skew.abs()).min(here + there) };
        Self { here: (both + skew) / 2.0, there: (both - skew) / 2.0 }
    }

    /// Whether one side seems to have all ids of the other, so that the sizes give the difference.
    pub(crate) fn is_one_sided(self) -> bool {
        self.here.min(self.there) <= 0.0
    }

    fn both(self) -> f64 {
        self.here + self.there
    }
}

/// The filters and sketches that the sketching side uses in one phase.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Plan {
    /// The density of the sketching side's filter; 0 for none.
    pub(crate) own_filter: u8,
    /// The density of the filter that the decoding side must send; 0 for none.
    pub(crate) their_filter: u8,
    pub(crate) cut: Cut,
    /// The number of syndromes that are sent first.
    pub(crate) depth: u8,
    /// The expected number of differences that collisions of short ids hide.
    pub(crate) hidden: f64,
}

impl Plan {
    /// The cheapest plan for sets of these sizes. Floating-point errors can change the cost, but
    /// not the result.
    pub(crate) fn choose(mode: Mode, here: u64, difference: Difference) -> Self {
        let common = (here as f64 - difference.here).max(0.0);
        let mut best = (f64::INFINITY, Sketches::choose(mode, common, difference, false), 0, 0);
        for own in DENSITIES {
            let there_left = difference.there * passing(own);
            let own_bytes = filter_bytes(here as f64, own);
            for their in DENSITIES {
                let left = Difference { here: difference.here * passing(their), there: there_left };
                let their_bytes = filter_bytes(common + there_left, their);
                let sketches = Sketches::choose(mode, common, left, own > 0 || their > 0);
                let total = own_bytes + their_bytes + sketches.bytes;
                if total < best.0 {
                    best = (total, sketches, own, their);
                }
            }
        }
        let (_, sketches, own_filter, their_filter) = best;
        Self { own_filter, their_filter, cut: sketches.cut, depth: sketches.depth, hidden: sketches.hidden }
    }

    pub(crate) fn is_filtered(&self) -> bool {
        self.own_filter > 0 || self.their_filter > 0
    }

    /// Whether the sides should change roles. Without filters, they should change if many ids are
    /// only on the sketching side, since each of those must be named. With filters, the side with
    /// the much larger set should sketch: the filter of the smaller set first excludes most ids of
    /// the larger set.
    pub(crate) fn prefers_to_decode(&self, here: u64, there: u64, difference: Difference) -> bool {
        if self.is_filtered() {
            return here >= TINY && there / LOPSIDED > here;
        }
        let name = (here as f64 / difference.here.max(1.0)).max(1.0).log2() + 3.0;
        (difference.here - difference.there) * name / 8.0 > SWAP_COST
    }

    /// Adapts the plan after the decoding side's filter has excluded `excluded` local ids. The
    /// difference is then known within a few percent. `here` and `there` are the sizes before the
    /// filter.
    pub(crate) fn refine(&self, mode: Mode, here: u64, there: u64, excluded: u64) -> Self {
        let (ours, theirs) = (passing(self.their_filter), passing(self.own_filter));
        let only_here = excluded as f64 / (1.0 - ours).max(0.01);
        let only_there = (only_here - here as f64 + there as f64).max(0.0);
        let left = Difference { here: only_here * ours, there: only_there * theirs };
        let sketches = Sketches::choose(mode, (here as f64 - only_here).max(0.0), left, true);
        Self { cut: sketches.cut, depth: sketches.depth, hidden: sketches.hidden, ..*self }
    }

    /// The plan for a second sketch, which finds the differences that collisions hid from `self`.
    /// It uses other bits of the same hashes.
    pub(crate) fn second_look(&self, here: u64) -> Self {
        let level = level_for(self.hidden, false);
        let mean = self.hidden / f64::from(1u32 << level);
        // Hidden differences come in pairs, and one more syndrome shows whether these are all.
        let depth = (mean + mean.sqrt() + 1.0).ceil().clamp(3.0, f64::from(MAX_DEPTH)) as u8;
        Self {
            own_filter: 0,
            their_filter: 0,
            cut: Cut { level, bits: opening_bits(here), last: true },
            depth,
            hidden: 0.0,
        }
    }
}

/// The sketches for the ids that remain after the filters.
#[derive(Clone, Copy, Debug)]
struct Sketches {
    cut: Cut,
    depth: u8,
    hidden: f64,
    bytes: f64,
}

impl Sketches {
    fn choose(mode: Mode, common: f64, left: Difference, filtered: bool) -> Self {
        let expected = left.both().max(1.0);
        let level = level_for(expected, mode == Mode::Quick);
        let depth = depth_for(mode, left, level, filtered);
        let others = (common + expected) / f64::from(1u32 << level);
        // Bits of the bucket and place of one name (REC-9).
        let name = ((common + left.here) / left.here.max(1.0)).max(1.0).log2() + 3.0;
        // The number of syndromes for each difference, including those that are requested later.
        let overhead = match mode {
            Mode::Fewest => 1.15,
            Mode::Quick => f64::from(depth) * f64::from(1u32 << level) / expected,
        };
        // The width follows from rounded numbers, so that an index uses few different cuts and can
        // cache their sketches.
        let (usual, crowd) = (PARTITION_MEAN * f64::from(1u32 << level), 2f64.powf(others.log2().round()));
        let cost = |bits: u8| {
            let collisions = usual * crowd / 2f64.powi(i32::from(bits));
            let first = FIRST_COLLISION_COST * (1.0 - (-collisions).exp());
            let hidden = match mode {
                Mode::Fewest => collisions * COLLISION_COST + first,
                Mode::Quick if collisions > QUICK_COLLISIONS => usual * f64::from(MAX_BITS) * collisions,
                Mode::Quick => 0.0,
            };
            (usual * overhead * f64::from(bits) / 8.0 + hidden, bits)
        };
        let best = (MIN_BITS..=MAX_BITS).map(cost).min_by(|a, b| a.0.total_cmp(&b.0));
        let (_, bits) = best.unwrap_or((0.0, MAX_BITS));
        let hidden = expected * others / 2f64.powi(i32::from(bits)) * 1.5;
        let bytes = expected * overhead * f64::from(bits) / 8.0 + hidden * COLLISION_COST;
        let cut = Cut { level, bits, last: false };
        Self { cut, depth, hidden, bytes: bytes + left.here * name / 8.0 }
    }
}

/// The number of syndromes that are sent first. Too few cost a round trip, and too many cost bytes.
/// To save bytes, this is below the expected number.
fn depth_for(mode: Mode, left: Difference, level: u8, filtered: bool) -> u8 {
    let mean = left.both().max(1.0) / f64::from(1u32 << level);
    let depth = match (mode, filtered) {
        (Mode::Fewest, true) => 0.9 * mean,
        // With fewer partitions, less is wasted if the estimate was too high. If one set contains
        // the other, the sizes give the exact difference.
        (Mode::Fewest, false) => {
            let start = if left.is_one_sided() { 1.2 } else { 0.9 };
            (start - 0.1 * f64::from(level.min(3))) * mean
        }
        // Quick mode allows only one request for more syndromes. With few partitions, that request
        // must be enough, even if the real difference is twice the estimate.
        (Mode::Quick, false) if left.is_one_sided() => mean + 0.7 * mean.sqrt() + 2.0,
        (Mode::Quick, false) => 1.08 * mean + mean.sqrt() + 2.0,
        // After filters the difference is known well, but there is no round trip left to request
        // more.
        (Mode::Quick, true) => 1.1 * mean + 4.5 * mean.sqrt() + 3.0,
    };
    depth.ceil().clamp(4.0, f64::from(MAX_DEPTH)) as u8
}

/// Returns the level: there are `2^level` partitions. With powers of two, each leaf of an index is
/// in few partitions, and its sketches can be cached. `larger` selects larger partitions, which
/// waste fewer syndromes.
fn level_for(expected: f64, larger: bool) -> u8 {
    let mean = if larger || expected < FEW { PARTITION_MEAN * 4.0 / 3.0 } else { PARTITION_MEAN };
    (expected / mean).log2().round().clamp(0.0, f64::from(MAX_LEVEL)) as u8
}

fn filter_bytes(members: f64, density: u8) -> f64 {
    if density == 0 { 0.0 } else { members * f64::from(density) / 32.0 + FILTER_COST }
}

fn passing(density: u8) -> f64 {
    if density == 0 { 1.0 } else { bloom::false_positive_rate(density) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(here: u64, only_here: f64, only_there: f64) -> Plan {
        Plan::choose(Mode::Fewest, here, Difference { here: only_here, there: only_there })
    }

    /// REC-5
    #[test]
    fn a_small_difference_takes_one_partition_and_no_filter() {
        let plan = plan(100_000, 5.0, 5.0);
        assert_eq!((plan.own_filter, plan.their_filter, plan.cut.level), (0, 0, 0));
        assert!(plan.cut.bits >= 24, "{plan:?}");
    }

    #[test]
    fn larger_partitions_get_wider_short_ids() {
        let bits = [(1_000, 50.0), (100_000, 500.0), (100_000, 50.0), (10_000_000, 50.0)];
        let bits = bits.map(|(size, each)| plan(size, each, each).cut.bits);
        assert!(bits.is_sorted() && bits[0] < 20 && bits[3] > 26, "{bits:?}");
    }

    #[test]
    fn a_medium_difference_takes_partitions_of_about_24_differences() {
        let plan = plan(100_000, 500.0, 500.0);
        assert_eq!((plan.own_filter, plan.their_filter, plan.cut.level), (0, 0, 5));
        assert!((16..=32).contains(&plan.depth), "{plan:?}");
    }

    /// REC-6
    #[test]
    fn both_sides_send_filters_if_half_of_the_set_differs() {
        let plan = plan(100_000, 25_000.0, 25_000.0);
        assert!(plan.own_filter > 0 && plan.their_filter > 0, "{plan:?}");
    }

    #[test]
    fn sets_of_very_different_sizes_take_only_the_filter_of_the_small_one() {
        let plan = plan(1_000_000, 990_000.0, 0.0);
        assert!(plan.own_filter == 0 && plan.their_filter > 32, "{plan:?}");
    }

    #[test]
    fn an_empty_set_costs_next_to_nothing_to_filter() {
        assert!(plan(0, 0.0, 50_000.0).own_filter > 0);
        assert!(plan(50_000, 50_000.0, 0.0).their_filter > 0);
    }

    #[test]
    fn the_estimated_difference_never_exceeds_the_sizes_of_the_sets() {
        let estimate = |theirs: &[u16]| Difference::estimate(10, 3, &Estimator::default(), theirs);
        for difference in [estimate(&[0x5555; 4]), estimate(&[0; 4])] {
            assert!(difference.here >= 0.0 && difference.here <= 10.0, "{difference:?}");
            assert!(difference.there >= 0.0 && difference.there <= 3.0, "{difference:?}");
        }
    }
}
