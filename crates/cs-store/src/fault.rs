//! The errors: refused calls, failures of the storage, and stores that cannot be opened.

use std::io;
use thiserror::Error;

/// A command that cannot be carried out now. Nothing changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Refused {
    /// The record does not fit into the batch. Commit, then stage it again.
    #[error("the batch is full: commit it first")]
    BatchFull,
    /// The operation breaks a limit of its format, `seq` and `backlink` disagree, or the key is not
    /// its author's.
    #[error("the operation cannot be signed: check its lengths, `seq`, `backlink` and author")]
    BadOperation,
    /// The key or value of a local fact is too long.
    #[error("a local fact has at most 1 KiB of key and 1 MiB of value")]
    TooLong,
    /// The index cannot be read; see [`StoreError::IndexDamaged`].
    #[error("the index is damaged: call `repair_index`, which rebuilds it from the log")]
    IndexDamaged,
}

/// The storage failed. Earlier commits are not affected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum StoreError {
    /// The disk is full. The batch stays staged, so free some space and commit again.
    #[error("the disk is full: free some space and commit again")]
    DiskFull,
    /// The disk failed while writing, and it is unknown what was written. The store accepts no more
    /// batches. Open it again, which keeps every successful commit, and perhaps the last batch.
    #[error("the disk failed ({0}): open the store again")]
    Failed(io::ErrorKind),
    /// Bytes of the log were changed. The rest is readable. Open the store again with
    /// [`OnDamage::Salvage`](crate::OnDamage) to continue with everything that is valid.
    #[error("log segment {segment} is damaged at byte {offset}: open the store again with salvage")]
    Corrupt {
        /// The number in the segment's name.
        segment: u32,
        /// The offset in its file.
        offset: u32,
    },
    /// The index cannot be read. The log has all data, so call
    /// [`Store::repair_index`](crate::Store::repair_index).
    #[error("the index is damaged: `repair_index` rebuilds it from the log")]
    IndexDamaged,
    /// Reading failed.
    #[error("the disk cannot be read ({0})")]
    Read(io::ErrorKind),
}

/// The store was not opened. No committed data has changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum OpenError {
    /// Another process, or another store in this process, uses the disk. Stop it, or choose another
    /// directory.
    #[error("another node is using this directory: stop it, or choose another directory")]
    Locked,
    /// The disk failed.
    #[error("the storage cannot be used ({0}): check the disk and the permissions of the directory")]
    Io(io::ErrorKind),
    /// The log is damaged. Open it with [`OnDamage::Salvage`](crate::OnDamage) to continue with
    /// everything that is valid. Peers can send missing operations again.
    #[error(transparent)]
    Corrupt(#[from] Damage),
    /// A later version of this program wrote the log.
    #[error("the log was written by a later version: update this program")]
    Newer,
}

/// Damage in the log, and how much of it can be saved.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error(
    "log segment {segment} is damaged from byte {from} to {until} ({salvaged} signed records in there are intact): \
     open with salvage, which keeps a copy of the segment and everything that is intact"
)]
pub struct Damage {
    /// The number in the segment's name.
    pub segment: u32,
    /// The offset of the first damaged batch.
    pub from: u32,
    /// The offset at which the log is valid again, or ends. Equal to `from` if the whole file is
    /// missing.
    pub until: u32,
    /// The number of operations and statements in the damaged bytes whose signatures are valid.
    pub salvaged: u32,
}

impl Damage {
    pub(crate) fn of(segment: u32, from: u32, until: u32) -> Self {
        Self { segment, from, until, salvaged: 0 }
    }

    /// Returns the damage for a segment that is missing completely.
    pub(crate) fn absent(segment: u32) -> Self {
        Self::of(segment, 0, 0)
    }

    /// Returns whether the file of the segment is missing, or has nothing in it.
    #[must_use]
    pub fn is_absent(&self) -> bool {
        self.until == 0
    }
}

impl From<io::Error> for OpenError {
    fn from(error: io::Error) -> Self {
        Self::Io(error.kind())
    }
}

impl From<crate::index::IndexFault> for StoreError {
    fn from(fault: crate::index::IndexFault) -> Self {
        match fault {
            crate::index::IndexFault::Full => Self::DiskFull,
            crate::index::IndexFault::Damaged => Self::IndexDamaged,
        }
    }
}

impl From<crate::index::IndexFault> for Refused {
    fn from(_: crate::index::IndexFault) -> Self {
        Self::IndexDamaged
    }
}

impl From<crate::log::AppendFault> for StoreError {
    fn from(fault: crate::log::AppendFault) -> Self {
        match fault {
            crate::log::AppendFault::Full => Self::DiskFull,
            crate::log::AppendFault::Failed(kind) => Self::Failed(kind),
        }
    }
}
