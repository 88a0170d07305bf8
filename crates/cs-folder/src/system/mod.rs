//! The calls that differ between Linux, macOS and the BSDs. Only those of Linux are tested.
//!
//! The rest of the library uses what every Unix has. Windows would need more than this module: a
//! [`Vfs`](crate::Vfs) of its own, and replacements for Unix sockets, signals and modes.

#[cfg(not(unix))]
compile_error!("cs-folder needs a Unix system");

#[cfg(target_os = "linux")]
mod linux;
mod open_files;
#[cfg(not(target_os = "linux"))]
mod portable;

use std::ffi::OsStr;
use std::fs::{DirBuilder, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;

use rustix::fd::BorrowedFd;
use rustix::fs;
use rustix::io::{Errno, Result};
use rustix::process::{Flock, FlockType, fcntl_getlk};

#[cfg(target_os = "linux")]
pub use linux::*;
pub use open_files::OpenFiles;
pub(crate) use open_files::open_files;
#[cfg(not(target_os = "linux"))]
pub use portable::*;

use crate::Rename;

/// Returns whether the system or the disk does not have a call. On macOS, `ENOTSUP` and
/// `EOPNOTSUPP` are different numbers.
pub(crate) fn is_unsupported(errno: Errno) -> bool {
    [Errno::NOSYS, Errno::NOTSUP, Errno::OPNOTSUPP].contains(&errno)
}

/// Renames atomically, and never removes the target.
#[cfg(any(target_os = "linux", target_vendor = "apple"))]
pub(crate) fn rename(
    from_dir: BorrowedFd<'_>,
    from: &OsStr,
    to_dir: BorrowedFd<'_>,
    to: &OsStr,
    how: Rename,
) -> Result<()> {
    let flags = match how {
        Rename::NoReplace => fs::RenameFlags::NOREPLACE,
        Rename::Exchange => fs::RenameFlags::EXCHANGE,
    };
    fs::renameat_with(from_dir, from, to_dir, to, flags)
}

/// Fails, since rustix has no `renameat_with` on the BSDs. The caller then renames in two steps.
#[cfg(not(any(target_os = "linux", target_vendor = "apple")))]
pub(crate) fn rename(_: BorrowedFd<'_>, _: &OsStr, _: BorrowedFd<'_>, _: &OsStr, _: Rename) -> Result<()> {
    Err(Errno::NOSYS)
}

/// Makes a file or directory durable.
pub(crate) fn sync(handle: BorrowedFd<'_>) -> Result<()> {
    // On macOS, `fsync` leaves data in the cache of the drive. Not all disks have `F_FULLFSYNC`.
    #[cfg(target_vendor = "apple")]
    match fs::fcntl_fullfsync(handle) {
        Err(errno) if matches!(errno, Errno::INVAL | Errno::NOTTY) || is_unsupported(errno) => {}
        done => return done,
    }
    fs::fsync(handle)
}

/// Returns whether another process has locked any bytes of a file (fcntl(2), `F_GETLK`).
pub(crate) fn is_locked(file: BorrowedFd<'_>) -> bool {
    fcntl_getlk(file, &Flock::from(FlockType::WriteLock)).is_ok_and(|lock| lock.is_some())
}

/// Creates a directory and its parents, for this user only.
pub fn create_private(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Writes a file durably. Only this user may read a new one.
pub fn write_private(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}
