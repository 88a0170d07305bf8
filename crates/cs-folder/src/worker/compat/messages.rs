//! The frozen predecessors of [`Command`] and [`Event`], and their conversions.

use cs_identity::{NodeId, OpId};

use crate::folder::messages::{Command, Event, Update};
use crate::kept::KeptVersion;
use crate::values::{ChunkRef, Content, LocalChange, RelPath, VfsError, Why};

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

impl From<FolderCommand> for Command {
    fn from(command: FolderCommand) -> Self {
        match command {
            FolderCommand::Scan { scope } => Self::Scan { scope },
            FolderCommand::Confirm { changes } => Self::Confirm { changes },
            FolderCommand::Withdraw { path } => Self::Withdraw { path },
            FolderCommand::WriteChunks { chunks } => Self::WriteChunks { chunks },
            FolderCommand::Apply { versions } => Self::apply(versions),
            FolderCommand::ReadChunk { peer, id } => Self::read(peer, id),
        }
    }
}

/// Leaves out the details that the driver asks the core for. Returns a command without a
/// predecessor as the error.
impl TryFrom<Command> for FolderCommand {
    type Error = Command;

    fn try_from(command: Command) -> Result<Self, Command> {
        Ok(match command {
            Command::Scan { scope } => Self::Scan { scope },
            Command::Confirm { changes } => Self::Confirm { changes },
            Command::Withdraw { path } => Self::Withdraw { path },
            Command::WriteChunks { chunks } => Self::WriteChunks { chunks },
            Command::Apply { updates } => {
                let plain = |Update { path, content, versions, .. }| (path, content, versions);
                Self::Apply { versions: updates.into_iter().map(plain).collect() }
            }
            Command::Free { path, versions, .. } => {
                Self::Apply { versions: vec![(path, Content::Deleted, versions)] }
            }
            Command::Purge { path } => Self::Scan { scope: Some(path) },
            Command::ReadChunk { peer, id, .. } => Self::ReadChunk { peer, id },
            other => return Err(other),
        })
    }
}

impl From<FolderEvent> for Event {
    fn from(event: FolderEvent) -> Self {
        match event {
            FolderEvent::Holds { paths } => Self::Holds { paths },
            FolderEvent::Kept { versions } => Self::Kept { versions },
            FolderEvent::Opened => Self::Opened,
            FolderEvent::Failed { why } => Self::Failed { why },
            FolderEvent::Scanned => Self::Scanned,
            FolderEvent::Applied { path, versions } => Self::Applied { path, versions },
            FolderEvent::Edited { path } => Self::Edited { path },
            FolderEvent::WrongChunk { from, id } => Self::WrongChunk { from, id },
            FolderEvent::Needs { path, chunks } => Self::Needs { path, chunks },
            FolderEvent::TroubleOver { path } => Self::TroubleOver { path },
            FolderEvent::Wrote { bytes } => Self::Wrote { bytes },
            FolderEvent::ChunkRead { peer, id, data } => Self::ChunkRead { peer, id, data },
            FolderEvent::Dirty { scope } => Self::Dirty { scope },
            FolderEvent::Changed { changes } => Self::Changed { changes, access: Vec::new() },
            FolderEvent::Trouble { path, why } if why == STALE => Self::Stale { path },
            FolderEvent::Trouble { path, why } => Self::Trouble { path, why: reason_of(&why), text: why },
        }
    }
}

/// Returns an event without a predecessor as the error.
impl TryFrom<Event> for FolderEvent {
    type Error = Event;

    fn try_from(event: Event) -> Result<Self, Event> {
        Ok(match event {
            Event::Holds { paths } => Self::Holds { paths },
            Event::Kept { versions } => Self::Kept { versions },
            Event::Opened => Self::Opened,
            Event::Failed { why } => Self::Failed { why },
            Event::Scanned => Self::Scanned,
            Event::Applied { path, versions } => Self::Applied { path, versions },
            Event::Edited { path } => Self::Edited { path },
            Event::WrongChunk { from, id } => Self::WrongChunk { from, id },
            Event::Needs { path, chunks } => Self::Needs { path, chunks },
            Event::TroubleOver { path } => Self::TroubleOver { path },
            Event::Wrote { bytes } => Self::Wrote { bytes },
            Event::ChunkRead { peer, id, data } => Self::ChunkRead { peer, id, data },
            Event::Dirty { scope } => Self::Dirty { scope },
            Event::Changed { changes, .. } => Self::Changed { changes },
            Event::Trouble { path, text, .. } => Self::Trouble { path, why: text },
            Event::Stale { path } => Self::Trouble { path, why: STALE.to_owned() },
            other => return Err(other),
        })
    }
}

/// The text of the trouble that stands for [`Event::Stale`].
const STALE: &str = "it has changed while it was ignored, so it is no copy of the shared file";

/// Decodes a [`FolderEvent::Trouble`], whose text is all that it has. The core treats the reasons
/// that are not listed here like an error of the disk.
fn reason_of(text: &str) -> Why {
    let of_path =
        [Why::Special, Why::Ignored, Why::LinkedAway, Why::OtherFileSystem, Why::LastCopy, Why::OldVersion];
    let of_disk = [VfsError::Denied, VfsError::Full, VfsError::NotLocal, VfsError::Protected];
    let mut known = of_path.into_iter().chain(of_disk.map(Why::Disk));
    known.find(|why| why.advice() == text).unwrap_or(Why::Disk(VfsError::Io))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trouble_keeps_its_meaning_and_its_text_in_the_frozen_event() {
        let meaning =
            |why: Why| (why.may_hide_content(), why.is_out_of_reach(), why.is_warning(), why.is_disk_full());
        let of_disk =
            [VfsError::Full, VfsError::Denied, VfsError::ReadOnly, VfsError::NotLocal, VfsError::Protected]
                .map(Why::Disk);
        let of_path = [Why::Changing, Why::Special, Why::Ignored, Why::LinkedAway, Why::OtherFileSystem];
        for sent in of_disk.into_iter().chain(of_path).chain([Why::LastCopy, Why::OldVersion]) {
            let frozen = FolderEvent::try_from(Event::trouble(RelPath::new("a").unwrap(), sent)).unwrap();
            let Event::Trouble { why, text, .. } = frozen.into() else { panic!("another event") };
            assert_eq!((meaning(why), text), (meaning(sent), sent.advice()));
        }
    }
}
