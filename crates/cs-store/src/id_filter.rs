//! A Bloom filter of IDs, which spares most look-ups of new operations in the index file.

use cs_identity::OpId;

/// How many IDs share a word when the filter is full. About 1 % of new IDs then look known.
const IDS_PER_WORD: usize = 5;

/// A set of IDs with false positives. IDs are hashes, so their own bits choose a word and four bits
/// in it. An author who searches for colliding IDs only causes the look-ups that the filter spares.
#[derive(Debug)]
pub(crate) struct IdFilter {
    words: Box<[u64]>,
    count: usize,
}

impl IdFilter {
    /// Makes an empty filter with room for this many IDs.
    pub(crate) fn new(room: usize) -> Self {
        Self { words: vec![0; room / IDS_PER_WORD + 1].into(), count: 0 }
    }

    pub(crate) fn is_full(&self) -> bool {
        self.count >= self.words.len() * IDS_PER_WORD
    }

    pub(crate) fn insert(&mut self, id: &OpId) {
        let (word, bits) = self.place(id);
        self.count += usize::from(self.words[word] & bits != bits);
        self.words[word] |= bits;
    }

    /// Returns `false` only if the ID was never inserted.
    pub(crate) fn may_have(&self, id: &OpId) -> bool {
        let (word, bits) = self.place(id);
        self.words[word] & bits == bits
    }

    fn place(&self, id: &OpId) -> (usize, u64) {
        let [a, b, c, d, bits @ ..] = *id.as_bytes().first_chunk::<8>().expect("an ID has 32 bytes");
        let word = u32::from_le_bytes([a, b, c, d]) as usize % self.words.len();
        (word, bits.iter().fold(0, |all, bit| all | 1 << (bit % 64)))
    }
}
