//! Each kind of summary compared with exact counts.

use std::collections::{BTreeMap, BTreeSet};

use cs_shard::wire::DecodeError;
use cs_shard::{CountMin, Excess, HyperLogLog, Limits, Quantiles, Summary, Top};
use proptest::prelude::*;

/// What one node counts: values, and items by number.
type Seen = (Vec<u64>, Vec<u8>);

fn seen() -> impl Strategy<Value = Seen> {
    let value = prop_oneof![0u64..100, 0u64..1_000_000, any::<u64>()];
    // A few items are frequent, and many are rare.
    let item = prop_oneof![3 => 0u8..4, 1 => any::<u8>()];
    (prop::collection::vec(value, 0..60), prop::collection::vec(item, 0..200))
}

fn summary((values, items): &Seen) -> Summary {
    let mut summary = Summary::of_one();
    summary.sums.insert(1, values.iter().fold(0, |sum: u64, value| sum.saturating_add(*value)));
    let mut quantiles = Quantiles::default();
    values.iter().for_each(|value| quantiles.insert(*value));
    summary.quantiles.insert(2, quantiles);
    let (mut distinct, mut counts, mut top) = (HyperLogLog::default(), CountMin::default(), Top::default());
    for item in items {
        distinct.insert(&[*item]);
        counts.insert(&[*item], 1);
        top.insert(&[*item], 1);
    }
    summary.distinct.insert(3, distinct);
    summary.counts.insert(4, counts);
    summary.top.insert(5, top);
    summary
}

fn merged<'s>(all: impl IntoIterator<Item = &'s Summary>) -> Summary {
    let mut whole = Summary::default();
    all.into_iter().for_each(|one| whole.merge(one));
    whole
}

fn bytes(summary: &Summary) -> Vec<u8> {
    let mut bytes = Vec::new();
    summary.encode(&mut bytes);
    bytes
}

/// Whether an estimated quantile is within 1 % of the exact value at the same rank.
fn is_within(estimate: f64, truth: u64) -> bool {
    (estimate - truth as f64).abs() <= Quantiles::RELATIVE_ERROR * truth as f64
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// SHARD-9, SHARD-11 to SHARD-14: all error limits, for the merged summaries of several nodes.
    #[test]
    fn a_merged_summary_is_within_all_error_limits(all in prop::collection::vec(seen(), 1..8)) {
        let whole = merged(all.iter().map(summary).collect::<Vec<_>>().iter());
        let mut values: Vec<u64> = all.iter().flat_map(|(values, _)| values).copied().collect();
        values.sort_unstable();
        let mut counts: BTreeMap<u8, u64> = BTreeMap::new();
        all.iter().flat_map(|(_, items)| items).for_each(|item| *counts.entry(*item).or_default() += 1);
        let total: u64 = counts.values().sum();

        prop_assert_eq!(whole.nodes, all.len() as u64);
        prop_assert_eq!(whole.sums[&1], values.iter().fold(0, |sum: u64, value| sum.saturating_add(*value)));
        let quantiles = &whole.quantiles[&2];
        prop_assert_eq!(quantiles.count(), values.len() as u64);
        for q in [0.0, 0.01, 0.5, 0.9, 0.99, 1.0] {
            let truth = values.get((q * values.len().saturating_sub(1) as f64) as usize);
            match (quantiles.quantile(q), truth) {
                (Some(estimate), Some(truth)) => prop_assert!(is_within(estimate, *truth), "{estimate} {truth}"),
                (estimate, truth) => prop_assert_eq!(estimate.is_none(), truth.is_none()),
            }
        }
        // Five standard errors, and one item for rounding.
        let off = (whole.distinct[&3].estimate() - counts.len() as f64).abs();
        prop_assert!(off <= 5.0 * HyperLogLog::STANDARD_ERROR * counts.len() as f64 + 1.0, "{off}");
        let top = &whole.top[&5];
        prop_assert_eq!((top.total(), whole.counts[&4].total()), (total, total));
        prop_assert!(top.error() <= total / 65);
        let named: BTreeMap<&[u8], u64> = top.items().into_iter().collect();
        for (item, count) in &counts {
            prop_assert!(whole.counts[&4].estimate(&[*item]) >= *count);
            let told = named.get(&[*item][..]).copied().unwrap_or(0);
            prop_assert!(told <= *count && told + top.error() >= *count, "{told} of {count}");
        }
    }

    /// SHARD-9: the order and the grouping of merges do not matter. Merging a distinct count twice
    /// changes nothing.
    #[test]
    fn merging_is_commutative_and_associative(a in seen(), b in seen(), c in seen()) {
        let [a, b, c] = [summary(&a), summary(&b), summary(&c)];
        prop_assert_eq!(merged([&a, &b]), merged([&b, &a]));
        let (mut left, mut right) = (merged([&merged([&a, &b]), &c]), merged([&a, &merged([&b, &c])]));
        // Most frequent items agree only within their error.
        left.top.clear();
        right.top.clear();
        prop_assert_eq!(&left, &right);
        prop_assert_eq!(&merged([&left, &a]).distinct, &left.distinct);
    }

    /// SHARD-10: an encoded summary decodes to the same one. Shorter and longer bytes are refused.
    #[test]
    fn a_summary_has_one_encoding(all in prop::collection::vec(seen(), 1..4), cut in any::<prop::sample::Index>(), extra: u8) {
        let whole = merged(all.iter().map(summary).collect::<Vec<_>>().iter());
        let mut bytes = bytes(&whole);
        prop_assert_eq!(Summary::from_bytes(&bytes), Ok(whole));
        prop_assert_eq!(Summary::from_bytes(&bytes[..cut.index(bytes.len())]), Err(DecodeError::Truncated));
        bytes.push(extra);
        prop_assert_eq!(Summary::from_bytes(&bytes), Err(DecodeError::Trailing));
    }

    /// SHARD-10: an accepted summary encodes to the same bytes. The summary can be merged and read
    /// without a panic.
    #[test]
    fn altered_summaries_are_refused_or_encode_others(one in seen(), at in any::<prop::sample::Index>(), flip in 1u8..) {
        let honest = summary(&one);
        let mut altered = bytes(&honest);
        let at = at.index(altered.len());
        altered[at] ^= flip;
        if let Ok(other) = Summary::from_bytes(&altered) {
            prop_assert_eq!(&bytes(&other), &altered);
            let both = merged([&honest, &other]);
            prop_assert!(bytes(&both).len() < 200 << 10);
            both.quantiles.values().for_each(|sketch| assert_eq!(sketch.quantile(0.5).is_none(), sketch.count() == 0));
            both.top.values().for_each(|top| assert!(top.error() <= top.total()));
        }
    }

    /// SHARD-15: summaries of honest nodes are never refused.
    #[test]
    fn honest_summaries_are_within_their_limits(all in prop::collection::vec(seen(), 1..8)) {
        let whole = merged(all.iter().map(summary).collect::<Vec<_>>().iter());
        prop_assert_eq!(limits().check(whole.clone(), all.len() as u64), Ok(whole));
    }
}

fn limits() -> Limits {
    let one = |metric, most| BTreeMap::from([(metric, most)]);
    Limits {
        sums: one(1, u64::MAX),
        quantiles: one(2, 60),
        distinct: one(3, 200),
        counts: one(4, 200),
        top: one(5, 200),
    }
}

fn distinct(items: std::ops::Range<u64>) -> HyperLogLog {
    let mut sketch = HyperLogLog::default();
    items.for_each(|item| sketch.insert(&item.to_le_bytes()));
    sketch
}

/// SHARD-11: the error of distinct counts for empty, half full and full sketches, where other
/// estimators are biased.
#[test]
fn distinct_counts_are_within_their_standard_error() {
    for (size, trials) in [(10u64, 40u64), (300, 40), (2_000, 40), (10_000, 30), (20_000, 20), (100_000, 10)]
    {
        let errors = (0..trials).map(|trial| {
            let first = trial << 32 | size;
            distinct(first..first + size).estimate() / size as f64 - 1.0
        });
        let errors: Vec<f64> = errors.collect();
        let rms = (errors.iter().map(|error| error * error).sum::<f64>() / trials as f64).sqrt();
        let bias = errors.iter().sum::<f64>() / trials as f64;
        let most = 1.6 * HyperLogLog::STANDARD_ERROR;
        assert!(
            rms <= most && bias.abs() <= 4.0 * HyperLogLog::STANDARD_ERROR / (trials as f64).sqrt(),
            "{size}: {rms} {bias}"
        );
    }
}

/// SHARD-13: few of 4,000 items with a skewed distribution have an error above the limit.
#[test]
fn few_frequencies_exceed_their_error_limit() {
    let (mut sketch, mut total) = (CountMin::default(), 0);
    let count = |item: u64| 40_000 / (item + 1);
    for item in 0..4_000u64 {
        sketch.insert(&item.to_le_bytes(), count(item));
        total += count(item);
    }
    let bound = (CountMin::ERROR * total as f64) as u64;
    let above =
        (0..4_000u64).filter(|item| sketch.estimate(&item.to_le_bytes()) > count(*item) + bound).count();
    assert!(above as f64 <= CountMin::FAILURE * 4_000.0, "{above}");
}

/// SHARD-14: items that occur more often than once in 65 are found, in whatever order the summaries
/// are merged.
#[test]
fn the_most_frequent_items_of_many_nodes_are_found() {
    let one = |node: u64| {
        let mut top = Top::default();
        (0..200u64).for_each(|item| top.insert(&(node << 20 | item).to_le_bytes(), 1));
        (0..10u64).for_each(|item| top.insert(&item.to_be_bytes(), 20));
        top
    };
    let mut tops: Vec<Top> = (0..64).map(one).collect();
    while tops.len() > 1 {
        let half = tops.split_off(tops.len() / 2);
        tops.iter_mut().zip(&half).for_each(|(own, other)| own.merge(other));
    }
    let named: BTreeSet<&[u8]> = tops[0].items().into_iter().take(10).map(|(item, _)| item).collect();
    let wanted: Vec<[u8; 8]> = (0..10u64).map(u64::to_be_bytes).collect();
    assert_eq!(named, wanted.iter().map(<[u8; 8]>::as_slice).collect());
}

/// SHARD-15: a forged sketch that claims few items cannot change a union by much.
#[test]
fn a_forged_distinct_count_changes_a_union_by_its_own_share_only() {
    let honest = distinct(0..100_000);
    let before = honest.estimate();
    let mut worst = distinct(0..0);
    // From sketches of 1,000 items that pass the check, merges those that raise the estimate the
    // most.
    for attempt in 1..60u64 {
        let mut other = worst.clone();
        other.merge(&distinct(attempt << 40..(attempt << 40) + 1_000));
        if other.is_plausible(1_000) {
            worst = other;
        }
    }
    let mut union = honest;
    union.merge(&worst);
    let moved = union.estimate() - before;
    assert!(worst.is_plausible(1_000) && moved <= 2_500.0 + before * 0.01, "{moved}");
}

/// SHARD-15: each exceeded limit has its own error.
#[test]
fn each_exceeded_limit_is_refused_with_its_own_error() {
    let honest = || summary(&(vec![3, 4], vec![1, 2, 2]));
    let refused = |change: fn(&mut Summary), nodes| {
        let mut summary = honest();
        change(&mut summary);
        let tight =
            Limits { sums: BTreeMap::from([(1, 10)]), distinct: BTreeMap::from([(3, 2)]), ..limits() };
        tight.check(summary, nodes).err()
    };
    assert_eq!(refused(|_| (), 1), None);
    assert_eq!(refused(|_| (), 0), Some(Excess::Nodes));
    assert_eq!(refused(|s| s.nodes = 0, 5), Some(Excess::Nodes));
    assert_eq!(refused(|s| s.nodes = 6, 5), Some(Excess::Nodes));
    assert_eq!(refused(|s| *s.sums.entry(1).or_default() = 11, 1), Some(Excess::Sum));
    assert_eq!(
        refused(|s| *s.sums.entry(1).or_default() = 11, 5),
        Some(Excess::Sum),
        "the limit is for the nodes that it covers"
    );
    assert_eq!(refused(|s| s.distinct.get_mut(&3).unwrap().insert(b"third"), 1), Some(Excess::Distinct));
    let many = |s: &mut Summary| (0..60).for_each(|_| s.quantiles.get_mut(&2).unwrap().insert(1));
    assert_eq!(refused(many, 1), Some(Excess::Quantiles));
    assert_eq!(refused(|s| s.counts.get_mut(&4).unwrap().insert(b"x", 198), 1), Some(Excess::Counts));
    assert_eq!(refused(|s| s.top.get_mut(&5).unwrap().insert(b"x", 198), 1), Some(Excess::Top));
    let mut newer = honest();
    newer.sums.insert(77, u64::MAX);
    assert_eq!(limits().check(newer, 1), Ok(honest()), "a metric without a limit is dropped");
}
