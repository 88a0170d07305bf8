//! The fingerprint of a set: the sum of a hash of each id.

/// The sum of a hash of each id in a set, as four 64-bit sums that wrap (REC-2).
///
/// Equal sets have equal fingerprints. An attacker that creates very many ids can find different
/// sets with equal fingerprints (Wagner's generalised birthday). A session with
/// [`Config::verify`](crate::reconcile::Config) uses a salt that nobody could know in advance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Fingerprint {
    lanes: [u64; 4],
    count: u64,
}

impl Fingerprint {
    /// The number of ids.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.count
    }

    /// The four sums and the count, little-endian, in 40 bytes.
    #[must_use]
    pub fn to_bytes(&self) -> [u8; 40] {
        let mut bytes = [0; 40];
        for (chunk, lane) in
            bytes.as_chunks_mut::<8>().0.iter_mut().zip(self.lanes.iter().chain([&self.count]))
        {
            *chunk = lane.to_le_bytes();
        }
        bytes
    }

    pub(crate) fn from_bytes(bytes: &[u8; 40]) -> Self {
        let [lanes @ .., count]: [u64; 5] =
            core::array::from_fn(|at| u64::from_le_bytes(bytes.as_chunks().0[at]));
        Self { lanes, count }
    }

    /// The first eight bytes of its hash, for the messages Hello and Check.
    pub(crate) fn digest(&self) -> [u8; 8] {
        *blake3::hash(&self.to_bytes()).as_bytes().first_chunk().expect("a hash has 32 bytes")
    }

    /// Adds the hash of an id that is not in the sum.
    pub(crate) fn add_hash(&mut self, hash: [u64; 4]) {
        self.add(&Self { lanes: hash, count: 1 });
    }

    /// Subtracts the hash of an id.
    pub(crate) fn remove_hash(&mut self, hash: [u64; 4]) {
        self.subtract(&Self { lanes: hash, count: 1 });
    }

    pub(crate) fn add(&mut self, other: &Self) {
        for (lane, word) in self.lanes.iter_mut().zip(other.lanes) {
            *lane = lane.wrapping_add(word);
        }
        self.count += other.count;
    }

    pub(crate) fn subtract(&mut self, other: &Self) {
        for (lane, word) in self.lanes.iter_mut().zip(other.lanes) {
            *lane = lane.wrapping_sub(word);
        }
        self.count -= other.count;
    }
}

/// The hash as four little-endian words.
pub(crate) fn words(hash: &[u8; 32]) -> [u64; 4] {
    let mut words = [0; 4];
    for (word, chunk) in words.iter_mut().zip(hash.as_chunks().0) {
        *word = u64::from_le_bytes(*chunk);
    }
    words
}
