//! A *pass* reads a whole file from the folder, to prove that this device has it, or to check the
//! proofs of others.

use std::time::Duration;

use cs_crypto::holding::Holding;
use cs_folder::{ChunkId, Content};

use crate::files::reader::Reader;

#[derive(Debug)]
pub(crate) struct Pass {
    holding: Holding,
    pub(crate) reader: Reader,
}

impl Pass {
    pub(crate) fn new(now: Duration, nonce: &[u8; 32], content: &Content) -> Self {
        Self { holding: Holding::new(nonce), reader: Reader::new(now, content) }
    }

    /// Takes a chunk that was read, perhaps for another pass. Returns `false` if this pass does not
    /// need it next.
    pub(crate) fn take(&mut self, now: Duration, id: &ChunkId, data: Option<&[u8]>) -> bool {
        let bytes = self.reader.take(now, id, data);
        bytes.inspect(|bytes| self.holding.update(bytes)).is_some()
    }

    /// Returns the proof that `holder` has everything that was read.
    pub(crate) fn prove(&self, holder: &[u8; 32]) -> [u8; 32] {
        self.holding.prove(holder)
    }

    /// Returns the hash state with which the proofs of others are checked.
    pub(crate) fn into_holding(self) -> Holding {
        self.holding
    }
}

#[cfg(test)]
mod tests {
    //! NODE-26.

    use super::*;
    use crate::files::reader::AHEAD;
    use cs_folder::ChunkKey;

    /// Reads a file of this size. Delivers each chunk twice, as when two passes read the same file.
    fn pass(size: usize) -> (Pass, Vec<u8>) {
        let bytes: Vec<u8> = (0..size).map(|at| (at / 100_000) as u8).collect();
        let key = ChunkKey::new([1; 32]);
        let chunks = key.chunks(&bytes);
        let (list, blobs) = key.list(&chunks.iter().map(|(chunk, _)| *chunk).collect::<Vec<_>>());
        let content = Content::File { size: size as u64, exec: false, mtime_ns: 0, chunks: list };
        let data = |id: &ChunkId| {
            let chunk = chunks.iter().find(|(chunk, _)| chunk.id == *id).map(|(_, bytes)| bytes.to_vec());
            chunk.or_else(|| Some(blobs.iter().find(|(chunk, _)| chunk.id == *id)?.1.clone()))
        };
        let mut pass = Pass::new(Duration::ZERO, &[2; 32], &content);
        while pass.reader.end().is_none() {
            let wanted = pass.reader.take_wanted();
            assert!(!wanted.is_empty() && wanted.len() <= AHEAD, "it never waits for nothing");
            for id in wanted.iter().flat_map(|id| [id, id]) {
                pass.take(Duration::ZERO, id, data(id).as_deref());
            }
        }
        (pass, bytes)
    }

    #[test]
    fn a_pass_reads_every_byte_once_and_in_order_also_of_a_large_file() {
        for size in [0, 1, 300_000, 40_000_000] {
            let (pass, bytes) = pass(size);
            let mut whole = Holding::new(&[2; 32]);
            whole.update(&bytes);
            assert_eq!(pass.reader.end(), Some(true));
            assert!(whole.verify(&[3; 32], &pass.prove(&[3; 32])), "{size}");
        }
    }

    #[test]
    fn a_pass_ends_with_the_first_chunk_that_is_not_here() {
        let key = ChunkKey::new([1; 32]);
        let (chunks, _) = key.list(&key.chunks(b"data").iter().map(|(chunk, _)| *chunk).collect::<Vec<_>>());
        let content = Content::File { size: 4, exec: false, mtime_ns: 0, chunks };
        let mut pass = Pass::new(Duration::ZERO, &[2; 32], &content);
        let wanted = pass.reader.take_wanted();
        assert!(pass.take(Duration::ZERO, &wanted[0], None));
        assert_eq!(pass.reader.end(), Some(false));
    }
}
