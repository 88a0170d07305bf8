//! Bloom filters, which spare a look-up the runs that do not have its key.
//!
//! The hash is not keyed. An author who searches for collisions only causes the reads that a filter
//! would spare.

/// With these, about one absent key in 600 passes.
const BITS_EACH: usize = 14;
const PROBES: u32 = 7;

/// The most hashes in one filter. It then fits into a page of redb.
pub(super) const HASHES_MAX: usize = 2200;

pub(super) fn hash(key: &[u8]) -> u64 {
    let mix = |hash: u64, word: u64| {
        let product = u128::from(hash ^ word) * 0x9e37_79b9_7f4a_7c15;
        product as u64 ^ (product >> 64) as u64
    };
    let (words, rest) = key.as_chunks();
    let last = rest.iter().fold(0, |word, byte| word << 8 | u64::from(*byte));
    let hash = words.iter().fold(0, |hash, word| mix(hash, u64::from_le_bytes(*word)));
    mix(mix(hash, last), key.len() as u64)
}

pub(super) fn of(hashes: &[u64]) -> Vec<u8> {
    let mut filter = vec![0; (hashes.len() * BITS_EACH).div_ceil(8)];
    for hash in hashes {
        places(filter.len(), *hash).for_each(|(at, bit)| filter[at] |= bit);
    }
    filter
}

/// Returns `false` only if the filter was made without this hash.
pub(super) fn passes(filter: &[u8], hash: u64) -> bool {
    places(filter.len(), hash).all(|(at, bit)| filter.get(at).is_some_and(|byte| byte & bit != 0))
}

/// Returns the byte and the bit of each probe.
fn places(bytes: usize, hash: u64) -> impl Iterator<Item = (usize, u8)> {
    (0..PROBES).map(move |probe| {
        let share = (hash as u32).wrapping_add(probe.wrapping_mul((hash >> 32) as u32));
        let bit = (u64::from(share) * 8 * bytes as u64) >> 32;
        (bit as usize / 8, 1 << (bit % 8))
    })
}
