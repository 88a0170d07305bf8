//! Places files in the folder whose bytes the core makes itself: merged files and the files of
//! documents.

use cs_folder::{Command, RelPath};
use cs_identity::OpId;

use crate::base::context::Context;
use crate::base::work::Made;
use crate::files::Files;

/// A file with its path and its versions.
pub(crate) type ToPlace = (RelPath, Made, Vec<OpId>);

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
