//! Places files in the folder whose bytes the core makes itself: merged files and the files of
//! documents.

use cs_identity::OpId;

use crate::context::Context;
use crate::files::Files;
use cs_folder::{ChunkKey, ChunkRef, Command, Content, RelPath};

/// A file with its chunks. Chunks that list other chunks come first.
#[derive(Debug)]
pub(crate) struct Made {
    pub(crate) content: Content,
    pieces: Vec<(ChunkRef, Vec<u8>)>,
}

/// A file with its path and its versions.
pub(crate) type ToPlace = (RelPath, Made, Vec<OpId>);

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

impl Files {
    /// Returns the commands that place files. The folder then holds the given versions at each
    /// path.
    pub(crate) fn place(&mut self, cx: &Context, files: impl IntoIterator<Item = ToPlace>) -> Vec<Command> {
        let (mut versions, mut chunks) = (Vec::new(), Vec::new());
        for (path, Made { content, pieces }, ids) in files {
            // The folder drops what it was fetching for this path.
            self.take_back(&path);
            self.transfers.fetch.hand_over(pieces.iter().map(|(chunk, _)| u64::from(chunk.len)).sum());
            chunks.extend(pieces.into_iter().map(|(chunk, bytes)| (cx.me, chunk.id, bytes)));
            versions.push((path, content, ids));
        }
        if versions.is_empty() {
            return Vec::new();
        }
        vec![Command::apply(versions), Command::WriteChunks { chunks }]
    }
}
