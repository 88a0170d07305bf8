//! The open directory of a folder.
//!
//! On Linux, each call resolves its path from the root with `openat2` (`RESOLVE_BENEATH`, without
//! symbolic links and other file systems). That is one system call for any depth. If the system
//! lacks or may forbid `openat2`, or the path is longer than `PATH_MAX`, each directory is opened with
//! `openat(O_NOFOLLOW)`. (cap-std also stays in the folder, but needs more calls and memory, and
//! fails beyond `PATH_MAX`.)

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use rustix::fd::{AsFd, BorrowedFd, OwnedFd};
use rustix::fs::{self, AtFlags, Mode, OFlags};
use rustix::io::Errno;
use rustix::process::{Flock, FlockType, fcntl_getlk};

use super::crossing::move_across;
use super::defaults::take_defaults;
use super::file::{Disk, File, stat_of, times_of};
use super::inherit::inherit;
use super::open_files::FileId;
use super::{fault, fault_of_name, is_placeholder, is_unsupported, own};
use crate::disk::Rename;
use crate::disk::system::{Found, Open};
use crate::values::{Kind, RelPath, Stat, Traits, VfsError};

const DIRECTORY: OFlags =
    OFlags::RDONLY.union(OFlags::DIRECTORY).union(OFlags::NOFOLLOW).union(OFlags::CLOEXEC);

/// The open directory of a folder. Its methods are those of [`Vfs`](crate::Vfs).
#[derive(Debug)]
pub(crate) struct Root {
    fd: OwnedFd,
    disk: Disk,
}

/// The root, or a directory that was opened for one call.
enum Handle<'a> {
    Root(BorrowedFd<'a>),
    Owned(OwnedFd),
}

impl AsFd for Handle<'_> {
    fn as_fd(&self) -> BorrowedFd<'_> {
        match self {
            Self::Root(fd) => *fd,
            Self::Owned(fd) => fd.as_fd(),
        }
    }
}

impl Root {
    #[allow(clippy::unnecessary_cast, reason = "the type differs between systems")]
    pub(crate) fn open(path: &Path) -> Result<Self, VfsError> {
        let fd = fs::open(path, DIRECTORY.difference(OFlags::NOFOLLOW), Mode::empty()).map_err(fault)?;
        let device = fs::fstat(&fd).map_err(fault)?.st_dev as u64;
        let keeps_inodes = own::keeps_inodes(&fd);
        Ok(Self { fd, disk: Disk { device, keeps_inodes } })
    }

    pub(crate) fn traits(&self) -> Traits {
        own::traits(&self.fd)
    }

    pub(crate) fn find(&self, path: &RelPath) -> Result<Found, VfsError> {
        match own::stat_below(&self.fd, path.as_bytes()) {
            // No mount is on the way, so another device number is that of a subvolume.
            Ok(raw) => Ok(self.found(&raw, || false)),
            Err(Errno::NOENT) => Err(VfsError::NotFound),
            // Opening the parent first shows whether the parent or the file is the cause.
            Err(_) => {
                let (dir, name) = self.parent(path)?;
                self.find_in(dir.as_fd(), name)
            }
        }
    }

    pub(crate) fn visit(
        &self,
        dir: Option<&RelPath>,
        mut visit: impl FnMut(&[u8], Result<Found, VfsError>),
    ) -> Result<(), VfsError> {
        self.visit_names(dir, |dir, name, _| match self.find_in(dir, OsStr::from_bytes(name)) {
            Err(VfsError::NotFound) => {}
            found => visit(name, found),
        })
    }

    pub(crate) fn is_listed(&self, path: &RelPath) -> bool {
        let mut is_found = false;
        let read = self.visit_names(path.parent().as_ref(), |_, name, _| is_found |= name == path.name());
        read.is_ok() && is_found
    }

    /// Opens a file without following a link at the end, and without waiting for the other end of a
    /// pipe.
    pub(crate) fn open_file(&self, path: &RelPath, how: Open) -> Result<File, VfsError> {
        let (flags, mode) = match how {
            Open::Read => (OFlags::RDONLY, Mode::empty()),
            Open::Write => (OFlags::RDWR | OFlags::CREATE, Mode::from_raw_mode(0o666)),
        };
        let flags = flags | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC | OFlags::NOCTTY;
        let fd = match own::open_below(&self.fd, path.as_bytes(), flags, mode) {
            Ok(fd) => fd,
            Err(Errno::NOENT) => return Err(VfsError::NotFound),
            // Opening the parent first shows whether the parent or the file is the cause.
            Err(_) => {
                let (dir, name) = self.parent(path)?;
                self.refuse_placeholder(dir.as_fd(), name, path)?;
                fs::openat(&dir, name, flags, mode).map_err(|errno| match errno {
                    Errno::LOOP | Errno::MLINK | Errno::NXIO | Errno::ISDIR => VfsError::NotFile,
                    other => fault_of_name(other),
                })?
            }
        };
        let stat = self.stat_of_open(&fd)?;
        if stat.kind != Kind::File {
            return Err(VfsError::NotFile);
        }
        let is_away =
            stat.foreign && self.parent(path).is_ok_and(|(dir, name)| is_mounted(dir.as_fd(), name));
        Ok(File { fd, disk: self.disk, is_away })
    }

    pub(crate) fn make_dir(&self, path: &RelPath) -> Result<(), VfsError> {
        let (dir, name) = self.parent(path)?;
        fs::mkdirat(dir, name, Mode::from_raw_mode(0o777)).map_err(fault_of_name)
    }

    pub(crate) fn make_link(&self, path: &RelPath, target: &[u8]) -> Result<(), VfsError> {
        let (dir, name) = self.parent(path)?;
        fs::symlinkat(OsStr::from_bytes(target), dir, name).map_err(|errno| match errno {
            Errno::PERM => VfsError::Unsupported,
            other => fault_of_name(other),
        })
    }

    pub(crate) fn read_link(&self, path: &RelPath) -> Result<Vec<u8>, VfsError> {
        let (dir, name) = self.parent(path)?;
        fs::readlinkat(dir, name, Vec::new()).map(std::ffi::CString::into_bytes).map_err(fault)
    }

    pub(crate) fn remove_file(&self, path: &RelPath) -> Result<(), VfsError> {
        let (dir, name) = self.parent(path)?;
        fs::unlinkat(dir, name, AtFlags::empty()).map_err(fault)
    }

    pub(crate) fn remove_dir(&self, path: &RelPath) -> Result<(), VfsError> {
        let (dir, name) = self.parent(path)?;
        fs::unlinkat(dir, name, AtFlags::REMOVEDIR).map_err(fault)
    }

    pub(crate) fn rename(&self, from: &RelPath, to: &RelPath, how: Rename) -> Result<(), VfsError> {
        let ((from_dir, from), (to_dir, to)) = (self.parent(from)?, self.parent(to)?);
        let (from_dir, to_dir) = (from_dir.as_fd(), to_dir.as_fd());
        match super::rename(from_dir, from, to_dir, to, how) {
            // No mount is between the two directories, so one of them is in a subvolume.
            Err(Errno::XDEV) if how == Rename::Exchange => Err(VfsError::Unsupported),
            Err(Errno::XDEV) => move_across((from_dir, from), (to_dir, to)).map_err(fault),
            Err(errno) if errno == Errno::INVAL || is_unsupported(errno) => match how {
                Rename::NoReplace => rename_without_flags(from_dir, from, to_dir, to),
                Rename::Exchange => Err(VfsError::Unsupported),
            },
            done => done.map_err(fault),
        }
    }

    /// Returns no handle, since an open file can be renamed and removed.
    pub(crate) fn reserve(&self, _: &RelPath) -> Result<Option<File>, VfsError> {
        Ok(None)
    }

    /// Passes a file to the drive. It is durable after [`Root::flush_drive`].
    pub(crate) fn write_out_file(&self, path: &RelPath) -> Result<(), VfsError> {
        self.write_out(self.open_file(path, Open::Read).map(|file| Handle::Owned(file.fd)))
    }

    /// Does the same as [`Root::write_out_file`], for the names in a directory.
    pub(crate) fn write_out_dir(&self, dir: Option<&RelPath>) -> Result<(), VfsError> {
        self.write_out(self.handle(dir))
    }

    /// Empties the cache of the drive.
    pub(crate) fn flush_drive(&self) -> Result<(), VfsError> {
        unless_unsupported(own::flush_drive(self.fd.as_fd()))
    }

    /// Makes everything on the disk durable. `None` if the system cannot wait for that.
    pub(crate) fn sync_disk(&self) -> Option<Result<(), VfsError>> {
        own::sync_disk(self.fd.as_fd()).map(|synced| synced.map_err(fault))
    }

    pub(crate) fn set_dir_mode(&self, path: &RelPath, mode: u32) -> Result<(), VfsError> {
        fs::fchmod(self.dir(path)?, Mode::from_raw_mode(mode as fs::RawMode)).map_err(fault)
    }

    pub(crate) fn inherit_dir(&self, new: &RelPath, old: &RelPath) -> Result<bool, VfsError> {
        Ok(inherit(&self.dir(new)?, &self.dir(old)?))
    }

    pub(crate) fn take_defaults(&self, file: &RelPath, dir: Option<&RelPath>) -> Result<bool, VfsError> {
        let (home, name) = self.parent(file)?;
        take_defaults(home.as_fd(), name, self.handle(dir)?.as_fd()).map_err(fault)
    }

    pub(crate) fn created_ns(&self, path: &RelPath) -> Option<i64> {
        let (dir, name) = self.parent(path).ok()?;
        own::created_ns(dir.as_fd(), name)
    }

    pub(crate) fn times(&self, path: &RelPath) -> Option<(i64, i64)> {
        let (dir, name) = self.parent(path).ok()?;
        fs::statat(dir, name, AtFlags::SYMLINK_NOFOLLOW).ok().as_ref().map(times_of)
    }

    pub(super) fn file_id(&self, path: &RelPath) -> Option<FileId> {
        let (dir, name) = self.parent(path).ok()?;
        fs::statat(dir, name, AtFlags::SYMLINK_NOFOLLOW).ok().as_ref().map(FileId::of)
    }

    /// Returns the names in a directory that may have one of these inodes, without a stat for each.
    pub(super) fn names_by_inode(
        &self,
        dir: &RelPath,
        is_asked: impl Fn(u64) -> bool,
    ) -> Result<Vec<Vec<u8>>, VfsError> {
        let mut names = Vec::new();
        self.visit_names(Some(dir), |_, name, inode| {
            // FUSE may list other numbers than a stat has.
            names.extend((!self.disk.keeps_inodes || is_asked(inode)).then(|| name.to_vec()));
        })?;
        Ok(names)
    }

    /// Returns whether another process has locked any bytes of a file (fcntl(2), `F_GETLK`).
    pub(crate) fn is_locked(&self, path: &RelPath) -> bool {
        let lock = |file: File| fcntl_getlk(file.fd, &Flock::from(FlockType::WriteLock));
        self.open_file(path, Open::Read).is_ok_and(|file| lock(file).is_ok_and(|lock| lock.is_some()))
    }

    /// Returns whether a rename from this path to `.cosync` makes a clone with another inode.
    pub(crate) fn is_in_subvolume(&self, path: &RelPath) -> bool {
        self.parent(path).and_then(|(dir, _)| self.stat_of_open(dir)).is_ok_and(|stat| stat.foreign)
    }

    pub(crate) fn share_blocks(&self, from: &RelPath, to: &RelPath) -> Result<(), VfsError> {
        let (from, (dir, name)) = (self.open_file(from, Open::Read)?, self.parent(to)?);
        own::share_blocks(&from.fd, dir.as_fd(), name).map_err(fault)
    }

    pub(crate) fn free_bytes(&self) -> Option<u64> {
        // macOS cuts the counts of `statvfs` to 32 bits.
        #[cfg(target_vendor = "apple")]
        let (block, stat) = fs::fstatfs(&self.fd).map(|stat| (u64::from(stat.f_bsize), stat)).ok()?;
        #[cfg(not(target_vendor = "apple"))]
        let (block, stat) = fs::fstatvfs(&self.fd).map(|stat| (stat.f_frsize, stat)).ok()?;
        // Some network file systems report 0 blocks.
        (stat.f_blocks > 0).then(|| stat.f_bavail.saturating_mul(block))
    }

    /// Opens the parent directory of a path, and returns it with the last component.
    fn parent<'a>(&self, path: &'a RelPath) -> Result<(Handle<'_>, &'a OsStr), VfsError> {
        Ok((self.handle(path.parent().as_ref())?, OsStr::from_bytes(path.name())))
    }

    fn handle(&self, dir: Option<&RelPath>) -> Result<Handle<'_>, VfsError> {
        dir.map_or(Ok(Handle::Root(self.fd.as_fd())), |dir| self.dir(dir).map(Handle::Owned))
    }

    fn dir(&self, path: &RelPath) -> Result<OwnedFd, VfsError> {
        match own::open_below(&self.fd, path.as_bytes(), DIRECTORY, Mode::empty()) {
            Err(Errno::NOSYS | Errno::NAMETOOLONG | Errno::AGAIN | Errno::INVAL | Errno::PERM) => {
                self.dir_by_components(path)
            }
            done => done.map_err(fault),
        }
    }

    fn dir_by_components(&self, path: &RelPath) -> Result<OwnedFd, VfsError> {
        let mut at: Option<OwnedFd> = None;
        for component in path.components().map(OsStr::from_bytes) {
            let from = at.as_ref().map_or(self.fd.as_fd(), AsFd::as_fd);
            self.refuse_placeholder(from, component, path)?;
            let is_mount = own::is_mount_root(from, component);
            if is_mount == Some(true) {
                return Err(VfsError::OtherFileSystem);
            }
            let next = fs::openat(from, component, DIRECTORY, Mode::empty()).map_err(fault_of_name)?;
            if is_mount.is_none() && self.stat_of_open(&next)?.foreign {
                return Err(VfsError::OtherFileSystem);
            }
            at = Some(next);
        }
        at.ok_or(VfsError::NotFound)
    }

    /// Checks a name on the way to `path` before it is opened, which could download it.
    fn refuse_placeholder(&self, dir: BorrowedFd<'_>, name: &OsStr, path: &RelPath) -> Result<(), VfsError> {
        if cfg!(target_vendor = "apple")
            && let Ok(found) = self.find_in(dir, name)
        {
            found.local(path)?;
        }
        Ok(())
    }

    fn stat_of_open(&self, fd: impl AsFd) -> Result<Stat, VfsError> {
        Ok(stat_of(&fs::fstat(fd).map_err(fault)?, self.disk))
    }

    fn find_in(&self, dir: BorrowedFd<'_>, name: &OsStr) -> Result<Found, VfsError> {
        match fs::statat(dir, name, AtFlags::SYMLINK_NOFOLLOW) {
            Ok(raw) => Ok(self.found(&raw, || is_mounted(dir, name))),
            Err(Errno::NOENT) => Err(VfsError::NotFound),
            // A FUSE mount refuses other users, and everybody after its program has ended (fuse(4)).
            Err(_)
                if own::is_mount_root(dir, name) == Some(true)
                    || matches!(own::stat_below(dir, name.as_bytes()), Err(Errno::XDEV)) =>
            {
                Err(VfsError::OtherFileSystem)
            }
            Err(errno) => Err(fault_of_name(errno)),
        }
    }

    fn found(&self, raw: &fs::Stat, is_mounted: impl Fn() -> bool) -> Found {
        let stat = stat_of(raw, self.disk);
        Found {
            stat: Stat { foreign: stat.foreign && is_mounted(), ..stat },
            is_linked: raw.st_nlink > 1,
            is_placeholder: is_placeholder(raw),
        }
    }

    /// Opens a directory, and calls `visit` with it and with the name and inode of each entry.
    fn visit_names(
        &self,
        dir: Option<&RelPath>,
        mut visit: impl FnMut(BorrowedFd<'_>, &[u8], u64),
    ) -> Result<(), VfsError> {
        let dir = self.handle(dir)?;
        let mut reader = fs::Dir::read_from(&dir).map_err(fault)?;
        while let Some(entry) = reader.read() {
            let entry = entry.map_err(fault)?;
            let name = entry.file_name().to_bytes();
            if !matches!(name, b"." | b"..") {
                visit(dir.as_fd(), name, entry.ino());
            }
        }
        Ok(())
    }

    fn write_out(&self, opened: Result<Handle<'_>, VfsError>) -> Result<(), VfsError> {
        use VfsError::{NotDirectory, NotFile, NotFound, OtherFileSystem};
        match opened {
            Ok(handle) => unless_unsupported(fs::fsync(handle)),
            Err(gone @ (NotFound | NotDirectory | NotFile | OtherFileSystem)) => Err(gone),
            // The path exists, but cannot be opened.
            Err(_) => self.sync_disk().unwrap_or_else(|| {
                fs::sync();
                Ok(())
            }),
        }
    }
}

/// Returns whether a name with another device number than the root's is another disk. Subvolumes of
/// Btrfs and layers of an overlay have their own numbers, but belong to the same disk.
fn is_mounted(dir: BorrowedFd<'_>, name: &OsStr) -> bool {
    own::is_mount_root(dir, name).unwrap_or(true)
}

/// Accepts that a file system cannot sync a handle, as some network file systems cannot sync
/// directories.
pub(super) fn unless_unsupported(synced: Result<(), Errno>) -> Result<(), VfsError> {
    match synced {
        Err(errno) if matches!(errno, Errno::INVAL | Errno::NOTTY) || is_unsupported(errno) => Ok(()),
        done => done.map_err(fault),
    }
}

/// Renames on file systems without `RENAME_NOREPLACE` (NFS, some FUSE, the BSDs): checks the target
/// first, then renames. A file that another program creates between these steps (about 100
/// microseconds) would be lost.
fn rename_without_flags(
    from_dir: BorrowedFd<'_>,
    from: &OsStr,
    to_dir: BorrowedFd<'_>,
    to: &OsStr,
) -> Result<(), VfsError> {
    match fs::statat(to_dir, to, AtFlags::SYMLINK_NOFOLLOW) {
        Ok(_) => Err(VfsError::Exists),
        Err(Errno::NOENT) => fs::renameat(from_dir, from, to_dir, to).map_err(fault_of_name),
        Err(errno) => Err(fault_of_name(errno)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A zero byte gives `EINVAL` on every disk, as `?` does on exFAT.
    #[test]
    fn an_invalid_name_is_not_reported_as_a_broken_disk() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let root = Root::open(dir.path()).expect("it is there").fd;
        let renamed = rename_without_flags(root.as_fd(), "a".as_ref(), root.as_fd(), "b\0".as_ref());
        assert_eq!(renamed, Err(VfsError::NameRefused));
    }
}
