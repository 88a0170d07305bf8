//! The computation of a merge. It may take seconds, so the driver runs it next to the core.

use std::fmt;
use std::panic::{RefUnwindSafe, UnwindSafe};

use cs_folder::{ChunkKey, ChunkRef, Content, RelPath};
use cs_identity::SpaceId;

/// A computation that may take long. It needs nothing of the core, and any thread may run it.
pub struct Work {
    ticket: Ticket,
    compute: Box<dyn FnOnce() -> Option<Made> + Send + Sync + UnwindSafe + RefUnwindSafe>,
}

/// The result of a [`Work`], for [`NodeCore::handle_worked`](crate::NodeCore::handle_worked).
pub struct Worked {
    pub(crate) ticket: Ticket,
    /// The merged file. `None` if people have to choose.
    pub(crate) made: Option<Made>,
}

/// Names one attempt to merge a path.
#[derive(Debug)]
pub(crate) struct Ticket {
    pub(crate) space: SpaceId,
    pub(crate) path: RelPath,
    pub(crate) number: u64,
}

impl Work {
    pub(crate) fn new(
        ticket: Ticket,
        compute: impl FnOnce() -> Option<Made> + Send + Sync + UnwindSafe + RefUnwindSafe + 'static,
    ) -> Self {
        Self { ticket, compute: Box::new(compute) }
    }

    /// Does the computation. The result depends only on `self`.
    #[must_use]
    pub fn run(self) -> Worked {
        Worked { ticket: self.ticket, made: (self.compute)() }
    }
}

impl fmt::Debug for Work {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Work").field(&self.ticket).finish()
    }
}

impl fmt::Debug for Worked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Worked").field(&self.ticket).finish()
    }
}

/// A file with its chunks. Chunks that list other chunks come first.
#[derive(Debug)]
pub(crate) struct Made {
    pub(crate) content: Content,
    pub(crate) pieces: Vec<(ChunkRef, Vec<u8>)>,
}

impl Made {
    pub(crate) fn new(key: &ChunkKey, bytes: &[u8], exec: bool, mtime_ns: i64) -> Self {
        let pieces = key.chunks(bytes);
        let refs: Vec<ChunkRef> = pieces.iter().map(|(chunk, _)| *chunk).collect();
        let (chunks, blobs) = key.list(&refs);
        let content = Content::File { size: bytes.len() as u64, exec, mtime_ns, chunks };
        // The folder needs the lists first, to know where the chunks belong.
        let pieces = pieces.into_iter().map(|(chunk, bytes)| (chunk, bytes.to_vec()));
        Self { content, pieces: blobs.into_iter().chain(pieces).collect() }
    }
}
