//! The functions of `linux.rs` for macOS and the BSDs.

use std::ffi::OsStr;
use std::path::Path;

use rustix::fd::{BorrowedFd, OwnedFd};
use rustix::fs::{self, Mode, OFlags};
use rustix::io::{Errno, Result};

/// Fails, so that the caller opens one directory after the other.
pub(crate) fn open_below(_: &OwnedFd, _: &[u8], _: OFlags, _: Mode) -> Result<OwnedFd> {
    Err(Errno::NOSYS)
}

/// Fails, so that the caller opens the directory of the path.
pub(crate) fn stat_below(_: &OwnedFd, _: &[u8]) -> Result<fs::Stat> {
    Err(Errno::NOSYS)
}

/// Fails, so that the caller reads and writes the bytes.
pub(crate) fn copy_some(_: &OwnedFd, _: &OwnedFd) -> Result<usize> {
    Err(Errno::NOSYS)
}

/// Fails, so that the caller copies the bytes.
pub(crate) fn share_blocks(_: &OwnedFd, _: &OwnedFd) -> Result<()> {
    Err(Errno::NOSYS)
}

/// Fails. Only subvolumes need this, and they count as other disks here.
pub(crate) fn create_whole(
    _: BorrowedFd<'_>,
    _: &OsStr,
    _: impl FnOnce(&OwnedFd) -> Result<()>,
) -> Result<()> {
    Err(Errno::XDEV)
}

/// Syncs all disks, and then the cache of this drive. POSIX allows `sync` to return before all data
/// is written, so this promises less than on Linux.
pub(crate) fn sync_disk(root: BorrowedFd<'_>) -> Result<()> {
    fs::sync();
    match super::sync(root) {
        Err(errno) if errno == Errno::INVAL || super::is_unsupported(errno) => Ok(()),
        done => done,
    }
}

/// Assumes that files keep their inode numbers.
pub(crate) fn keeps_inodes(_: &OwnedFd) -> bool {
    true
}

/// Assumes a local disk.
pub(crate) fn is_remote(_: &Path) -> bool {
    false
}

/// Counts each other device number as another disk.
pub(crate) fn is_mounted(_: BorrowedFd<'_>, _: &OsStr) -> bool {
    true
}

/// Copies nothing: a replaced file loses its extended attributes and its access list.
pub(crate) fn copy_attributes(_: &OwnedFd, _: &OwnedFd) {}

/// Returns `None`. On these systems, programs can set the time of creation.
pub(crate) fn created_ns(_: BorrowedFd<'_>, _: &OsStr) -> Option<i64> {
    None
}

/// Assumes that `SIGHUP` is not ignored. On these systems, finding out would need unsafe code.
#[must_use]
pub fn is_hangup_ignored() -> bool {
    false
}
