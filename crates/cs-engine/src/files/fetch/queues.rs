//! The order in which chunks are asked for: by the size of their edit, and then as they were wanted.

use std::collections::VecDeque;

use cs_folder::{ChunkId, ChunkRef};

/// The most bytes that an edit of each size needs, except for the last size: notes, photos, clips.
const BOUNDS: [u64; 3] = [ChunkRef::MAX_LEN as u64, 16 << 20, 512 << 20];

/// How much an edit needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Size(u8);

impl Size {
    pub(super) const SMALL: Self = Self(0);

    pub(super) fn of(chunks: &[ChunkRef]) -> Self {
        let bytes: u64 = chunks.iter().map(|chunk| u64::from(chunk.len)).sum();
        Self(BOUNDS.partition_point(|most| *most < bytes) as u8)
    }

    /// Returns the sizes above [`Self::SMALL`], in order.
    pub(super) fn larger() -> impl Iterator<Item = Self> {
        (1..=BOUNDS.len() as u8).map(Self)
    }
}

/// One queue for each size. A chunk may be in several, and is skipped once it has been asked for.
#[derive(Debug, Default)]
pub(super) struct Queues([VecDeque<ChunkId>; BOUNDS.len() + 1]);

impl Queues {
    pub(super) fn of(&mut self, size: Size) -> &mut VecDeque<ChunkId> {
        &mut self.0[usize::from(size.0)]
    }

    pub(super) fn has_small(&self) -> bool {
        !self.0[0].is_empty()
    }
}
