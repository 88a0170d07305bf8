//! How sketches use the 64-bit hash of an id (REC-3). The first bits choose its partition. Some
//! further bits, the *short id*, stand for the id within that partition. Both together are its
//! *name*.

use core::ops::RangeInclusive;

use crate::reconcile::Id;
use crate::reconcile::field::Field;
use crate::reconcile::wire::{ESTIMATOR_WORDS, estimator_words};

/// An id with the first 64 bits of its keyed hash. Sets are ordered by this hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Element {
    pub(crate) hash: u64,
    pub(crate) id: Id,
}

/// Which bits of a hash a sketch uses (REC-3). The first `level` bits are the partition. The short
/// id is the next `bits`. A second sketch uses the last `bits` instead, so that it does not repeat
/// the collisions of the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Cut {
    /// The number of partitions is `2^level`.
    pub(crate) level: u8,
    /// The width of short ids.
    pub(crate) bits: u8,
    /// Whether short ids are the last bits of the hash.
    pub(crate) last: bool,
}

impl Cut {
    pub(crate) fn field(self) -> Field {
        Field::new(self.bits)
    }

    pub(crate) const fn parts(self) -> u32 {
        1 << self.level
    }

    /// The short id of a hash, as a field element that is not zero: 0 becomes 1.
    pub(crate) fn short(self, hash: u64) -> u32 {
        let short = if self.last { hash << (64 - self.bits) } else { hash << self.level };
        ((short >> (64 - self.bits)) as u32).max(1)
    }

    /// The partition and short id as one number of [`Self::width`] bits.
    pub(crate) fn name(self, hash: u64) -> u64 {
        self.name_of(prefix(hash, self.level) as u32, self.short(hash))
    }

    pub(crate) fn name_of(self, part: u32, short: u32) -> u64 {
        u64::from(part) << self.bits | u64::from(short)
    }

    /// The width of a name in bits.
    pub(crate) const fn width(self) -> u8 {
        self.level + self.bits
    }

    /// The hashes of one partition.
    pub(crate) fn part(self, part: u32) -> RangeInclusive<u64> {
        span(u64::from(part), u64::from(part), self.level)
    }

    /// A range with all hashes whose name starts with these `width` bits, and maybe a few more.
    pub(crate) fn bucket(self, bucket: u64, width: u8) -> RangeInclusive<u64> {
        if self.last {
            return self.part((bucket >> (width - self.level)) as u32);
        }
        // A short id of 0 becomes 1, so its hash may be one lower.
        let range = span(bucket, bucket, width);
        range.start().saturating_sub(1 << (64 - self.width()))..=*range.end()
    }
}

/// The first `width` bits of a hash.
pub(crate) fn prefix(hash: u64, width: u8) -> u64 {
    if width == 0 { 0 } else { hash >> (64 - width) }
}

/// All hashes whose first `width` bits are between `first` and `last`.
pub(crate) fn span(first: u64, last: u64, width: u8) -> RangeInclusive<u64> {
    if width == 0 {
        return 0..=u64::MAX;
    }
    let rest = 64 - width;
    first << rest..=(last << rest | ((1 << rest) - 1))
}

/// Estimates the number of differences between two sets (REC-5).
///
/// It has 24 words of sixteen bits. Each element changes one bit in one word, and each word gets
/// half as many elements as the one before. So the number of bits in which two estimators differ
/// shows how many elements differ ("odd sketch": Mitzenmacher, Pagh, Pham, WWW 2014).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Estimator(pub(crate) [u16; ESTIMATOR_WORDS]);

impl Estimator {
    pub(crate) fn toggle(&mut self, hash: u64) {
        let word = ((hash >> 4).trailing_zeros() as usize).min(ESTIMATOR_WORDS - 1);
        self.0[word] ^= 1 << (hash & 15);
    }

    /// The words that are sent for a set of this size. The last words, which few elements reach,
    /// are combined.
    pub(crate) fn told(&self, count: u64) -> Vec<u16> {
        self.folded(estimator_words(count))
    }

    fn folded(&self, words: usize) -> Vec<u16> {
        let mut folded = self.0.to_vec();
        let rest = folded.drain(words..).fold(0, |rest, word| rest ^ word);
        folded.last_mut().into_iter().for_each(|last| *last ^= rest);
        folded
    }

    /// The most likely number of elements that are in only one of the two sets. The standard
    /// deviation is about a third of that number.
    pub(crate) fn difference(&self, theirs: &[u16]) -> f64 {
        let ours = self.folded(theirs.len().min(self.0.len()));
        let ones: Vec<f64> =
            ours.iter().zip(theirs).map(|(ours, theirs)| f64::from((ours ^ theirs).count_ones())).collect();
        let last = ones.len() as i32 - 1;
        let likelihood = |size: f64| -> f64 {
            (1..)
                .zip(&ones)
                .map(|(word, ones)| {
                    let share = 0.5f64.powi(word.min(last));
                    let odd = ((1.0 - (-2.0 * size * share / 16.0).exp()) / 2.0).max(1e-9);
                    ones * odd.ln() + (16.0 - ones) * (1.0 - odd).ln()
                })
                .sum()
        };
        // Tries numbers from one up to 4 billion, with eight steps for each doubling.
        let sizes = (0..256).map(|step| 2f64.powf(f64::from(step) / 8.0));
        sizes
            .map(|size| (size, likelihood(size)))
            .max_by(|a, b| a.1.total_cmp(&b.1))
            .map_or(1.0, |best| best.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hash(number: u64) -> u64 {
        u64::from_le_bytes(*blake3::hash(&number.to_le_bytes()).as_bytes().first_chunk().unwrap())
    }

    /// REC-3
    #[test]
    fn names_and_ranges_agree() {
        for (level, bits, last) in [(0, 32, false), (3, 8, false), (16, 20, false), (2, 32, true)] {
            let cut = Cut { level, bits, last };
            for number in 0..200 {
                let hash = if number < 4 { number << (64 - cut.width() - 2) } else { hash(number) };
                let name = cut.name(hash);
                assert!(cut.part(prefix(hash, cut.level) as u32).contains(&hash));
                for width in cut.level..=cut.width() {
                    let bucket = name >> (cut.width() - width);
                    assert!(cut.bucket(bucket, width).contains(&hash), "{cut:?} {number} {width}");
                }
            }
        }
    }

    /// REC-5
    #[test]
    fn the_estimator_is_within_its_deviation() {
        for size in [20u64, 300, 5000, 700_000] {
            let runs = 16;
            let errors = (0..runs).map(|run| {
                let (mut ours, theirs) = (Estimator::default(), Estimator::default());
                (0..size).for_each(|number| ours.toggle(hash(number + run * 1_000_000)));
                (ours.difference(&theirs.told(size)) / size as f64).ln().powi(2)
            });
            let deviation = (errors.sum::<f64>() / runs as f64).sqrt();
            assert!(deviation < 0.5, "{size}: {deviation}");
        }
    }
}
