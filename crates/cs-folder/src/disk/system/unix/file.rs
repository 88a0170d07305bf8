//! An open file, and the stat of a path.

use rustix::fd::OwnedFd;
use rustix::fs::{self, FileType, Mode, Timespec, Timestamps};
use rustix::io::Errno;
use rustix::process::{Flock, FlockType, fcntl_getlk};

use super::inherit::inherit;
use super::{fault, own, writeback};
use crate::disk::VfsFile;
use crate::disk::vfs::copy_bytes;
use crate::values::{Kind, Stat, VfsError};

/// Identifies the disk of the root.
#[derive(Clone, Copy, Debug)]
pub(super) struct Disk {
    pub(super) device: u64,
    /// Whether files keep their inode numbers. If not, the number is reported as 0, and times and
    /// size decide.
    pub(super) keeps_inodes: bool,
}

/// An open regular file.
#[derive(Debug)]
pub(crate) struct File {
    pub(super) fd: OwnedFd,
    pub(super) disk: Disk,
    /// Whether it is mounted from another disk.
    pub(super) is_away: bool,
}

impl File {
    /// Copies all bytes to an empty file.
    pub(crate) fn copy_to(&self, new: &Self) -> Result<(), VfsError> {
        loop {
            match own::copy_some(&self.fd, &new.fd) {
                Ok(0) if new.stat()?.size == self.stat()?.size => return Ok(()),
                Err(Errno::NOSPC) => return Err(VfsError::Full),
                // Some file systems do not support this, or copy nothing.
                Ok(0) | Err(_) => return copy_bytes(self, new),
                Ok(_) => {}
            }
        }
    }
}

impl VfsFile for File {
    fn read_at(&self, offset: u64, into: &mut [u8]) -> Result<usize, VfsError> {
        let mut filled = 0;
        while let Some(rest) = into.get_mut(filled..).filter(|rest| !rest.is_empty()) {
            match rustix::io::pread(&self.fd, rest, offset + filled as u64) {
                Ok(0) => break,
                Ok(read) => filled += read,
                Err(Errno::INTR) => {}
                Err(errno) => return Err(fault(errno)),
            }
        }
        writeback::after_read(&self.fd, offset, filled);
        Ok(filled)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<(), VfsError> {
        let mut written = 0;
        while let Some(rest) = bytes.get(written..).filter(|rest| !rest.is_empty()) {
            match rustix::io::pwrite(&self.fd, rest, offset + written as u64) {
                Ok(0) => return Err(VfsError::Io),
                Ok(wrote) => written += wrote,
                Err(Errno::INTR) => {}
                Err(errno) => return Err(fault(errno)),
            }
        }
        writeback::after_write(&self.fd, offset, written)
    }

    fn set_len(&self, len: u64) -> Result<(), VfsError> {
        fs::ftruncate(&self.fd, len).map_err(fault)
    }

    fn set_meta(&self, mode: u32, mtime_ns: i64) -> Result<(), VfsError> {
        if self.stat()?.mode != mode {
            unless_refused(fs::fchmod(&self.fd, Mode::from_raw_mode(mode as fs::RawMode)))?;
        }
        let mtime = Timespec {
            tv_sec: mtime_ns.div_euclid(1_000_000_000),
            tv_nsec: mtime_ns.rem_euclid(1_000_000_000) as _,
        };
        let keep = Timespec { tv_sec: 0, tv_nsec: fs::UTIME_OMIT as _ };
        unless_refused(fs::futimens(&self.fd, &Timestamps { last_access: keep, last_modification: mtime }))
    }

    fn stat(&self) -> Result<Stat, VfsError> {
        let stat = fs::fstat(&self.fd).map_err(fault)?;
        Ok(Stat { foreign: self.is_away, ..stat_of(&stat, self.disk) })
    }

    /// Only asks for the lock, so that no program has to wait for this one (fcntl(2), `F_GETLK`).
    fn has_write_lock(&self, offset: u64, len: u64) -> bool {
        let reading = Flock { start: offset, length: len, ..Flock::from(FlockType::ReadLock) };
        fcntl_getlk(&self.fd, &reading).is_ok_and(|lock| lock.is_some_and(|lock| lock.start > 0))
    }

    fn inherit(&self, from: &Self) -> bool {
        inherit(&self.fd, &from.fd)
    }
}

#[allow(clippy::unnecessary_cast, clippy::useless_conversion, reason = "the types differ between systems")]
pub(super) fn stat_of(stat: &fs::Stat, disk: Disk) -> Stat {
    let kind = match FileType::from_raw_mode(stat.st_mode) {
        FileType::RegularFile => Kind::File,
        FileType::Directory => Kind::Dir,
        FileType::Symlink => Kind::Symlink,
        _ => Kind::Special,
    };
    let (mtime_ns, ctime_ns) = if kind == Kind::Dir { (0, 0) } else { times_of(stat) };
    Stat {
        kind,
        size: if kind == Kind::File { stat.st_size as u64 } else { 0 },
        mtime_ns,
        ctime_ns,
        inode: if disk.keeps_inodes { stat.st_ino as u64 } else { 0 },
        foreign: stat.st_dev as u64 != disk.device,
        mode: if matches!(kind, Kind::File | Kind::Dir) { u32::from(stat.st_mode) & 0o7777 } else { 0 },
    }
}

/// Returns `mtime` and `ctime` in nanoseconds.
#[allow(clippy::unnecessary_cast, reason = "the types differ between systems")]
pub(super) fn times_of(stat: &fs::Stat) -> (i64, i64) {
    let nanoseconds = |seconds: i64, rest: i64| seconds.saturating_mul(1_000_000_000).saturating_add(rest);
    let mtime_ns = nanoseconds(stat.st_mtime as i64, stat.st_mtime_nsec as i64);
    (mtime_ns, nanoseconds(stat.st_ctime as i64, stat.st_ctime_nsec as i64))
}

/// Accepts that a disk refuses to change permissions or times, as FAT and SMB do if they are mounted
/// for another owner. The index records what the file has, so a scan does not take that for an edit.
fn unless_refused(changed: Result<(), Errno>) -> Result<(), VfsError> {
    match changed.map_err(fault) {
        Err(VfsError::Denied | VfsError::Protected | VfsError::Unsupported) => Ok(()),
        changed => changed,
    }
}
