//! Messages between the core and a folder. There is no other connection between them.

use cs_identity::{NodeId, OpId};

use super::{ChunkRef, Content, KeptVersion, LocalChange, RelPath};

/// A command of the core to a folder.
#[derive(Debug, Clone)]
pub enum FolderCommand {
    /// Scan the whole folder, or below one path.
    Scan {
        /// The path; `None` for everything.
        scope: Option<RelPath>,
    },
    /// The core accepted local changes, which are now these versions.
    Confirm {
        /// Each path with its reported content, and the versions that this content now belongs to.
        changes: Vec<(RelPath, Content, Vec<OpId>)>,
    },
    /// Write these versions to these paths.
    Apply {
        /// Each path with the content to write, and the versions that this content belongs to.
        versions: Vec<(RelPath, Content, Vec<OpId>)>,
    },
    /// The core refused a local change. It stays in the folder, and a later scan reports it again.
    Withdraw {
        /// The path of the refused change.
        path: RelPath,
    },
    /// Write chunks that arrived.
    WriteChunks {
        /// Each chunk with its sender, its name and its bytes.
        chunks: Vec<(NodeId, [u8; 32], Vec<u8>)>,
    },
    /// Read a chunk for a peer.
    ReadChunk {
        /// The peer that gets it.
        peer: NodeId,
        /// The name of the chunk.
        id: [u8; 32],
    },
}

/// A report of a folder to the core.
#[derive(Debug)]
pub enum FolderEvent {
    /// The paths and versions in the folder's index. Sent before `Opened`.
    Holds {
        /// Each path with the versions whose content it holds.
        paths: Vec<(RelPath, Vec<OpId>)>,
    },
    /// Old versions that the folder has. They are reported page by page after it opens, and again
    /// if it finds some that its index did not know.
    Kept {
        /// Each old version with its former path and content.
        versions: Vec<KeptVersion>,
    },
    /// The folder is open. A scan should follow.
    Opened,
    /// The folder cannot be used.
    Failed {
        /// The reason, and what to do.
        why: String,
    },
    /// Local edits that have no operation yet. The core answers each with `Confirm` or `Withdraw`.
    Changed {
        /// The edits. After a crash, some of them may be versions that the core itself applied.
        changes: Vec<LocalChange>,
    },
    /// A scan has ended.
    Scanned,
    /// A path now holds the content of these versions.
    Applied {
        /// The path that was updated.
        path: RelPath,
        /// The IDs of the operations whose content it holds. Empty if the file was lost.
        versions: Vec<OpId>,
    },
    /// A user edited the path before a version of others could be written there. The folder reports
    /// the edit next.
    Edited {
        /// The path at which the user's edit stays.
        path: RelPath,
    },
    /// The bytes of a chunk do not match its name.
    WrongChunk {
        /// The peer that sent it.
        from: NodeId,
        /// The name of the chunk.
        id: [u8; 32],
    },
    /// A path needs chunks that are not on this disk.
    Needs {
        /// The path that is being applied.
        path: RelPath,
        /// The chunks, in order of use.
        chunks: Vec<ChunkRef>,
    },
    /// A path cannot be read, or its version cannot be written.
    Trouble {
        /// The path that cannot be synced for now.
        path: RelPath,
        /// The reason, and what to do.
        why: String,
    },
    /// The trouble with a path is over.
    TroubleOver {
        /// The path of an earlier `Trouble`.
        path: RelPath,
    },
    /// `WriteChunks` is done, or the chunks were not needed. They no longer take memory.
    Wrote {
        /// The size of these chunks in bytes.
        bytes: u64,
    },
    /// Answers `ReadChunk`.
    ChunkRead {
        /// The peer that gets it.
        peer: NodeId,
        /// The name of the chunk.
        id: [u8; 32],
        /// Its bytes, if it is here.
        data: Option<Vec<u8>>,
    },
    /// Something at or below this path changed. A scan should follow.
    Dirty {
        /// The path; `None` for everything.
        scope: Option<RelPath>,
    },
}
