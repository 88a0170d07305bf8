//! The files in the folder of the space. No path can lead out of the folder, even if somebody
//! replaces a directory by a link during a call.

use std::ffi::{OsStr, OsString};
use std::fs::{File, Metadata};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use fuser::FileType;
use rustix::fd::OwnedFd;
use rustix::fs::{
    AtFlags, Dir, Mode, OFlags, RenameFlags, ResolveFlags, StatVfs, Timespec, Timestamps, UTIME_OMIT,
};
use rustix::io::Errno;
use rustix::process::{Gid, Uid};

#[derive(Debug)]
pub(crate) struct Folder {
    top: OwnedFd,
    /// The permission bits that new directories do not get.
    umask: u32,
}

impl Folder {
    pub(crate) fn open(dir: &Path, umask: u32) -> io::Result<Self> {
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
        Ok(Self { top: rustix::fs::open(dir, flags, Mode::empty())?, umask })
    }

    fn open_with(&self, path: &Path, flags: OFlags, mode: Mode) -> rustix::io::Result<OwnedFd> {
        let path = if path.as_os_str().is_empty() { Path::new(".") } else { path };
        let within = ResolveFlags::BENEATH | ResolveFlags::NO_SYMLINKS;
        let flags = flags | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        loop {
            match rustix::fs::openat2(&self.top, path, flags, mode, within) {
                // A directory was renamed meanwhile.
                Err(Errno::AGAIN) => {}
                opened => return opened,
            }
        }
    }

    /// Opens a file with the access mode and flags that a program has asked for.
    pub(crate) fn open_file(&self, path: &Path, flags: OFlags) -> io::Result<File> {
        let passed = OFlags::ACCMODE | OFlags::APPEND | OFlags::TRUNC | OFlags::DSYNC | OFlags::SYNC;
        Ok(self.open_with(path, (flags & passed) | OFlags::NONBLOCK, Mode::empty())?.into())
    }

    /// Creates a file that must not exist.
    pub(crate) fn create(&self, path: &Path, flags: OFlags, mode: u32) -> io::Result<File> {
        let new = flags & (OFlags::ACCMODE | OFlags::APPEND) | OFlags::CREATE | OFlags::EXCL;
        Ok(self.open_with(path, new, Mode::from_raw_mode(mode))?.into())
    }

    /// Returns the attributes of a file, link or directory; `None` if nothing is there.
    pub(crate) fn stat(&self, path: &Path) -> io::Result<Option<Metadata>> {
        match self.open_with(path, OFlags::PATH, Mode::empty()) {
            // A link in the place of a directory has nothing below it.
            Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => Ok(None),
            Err(error) => Err(error.into()),
            Ok(found) => File::from(found).metadata().map(Some),
        }
    }

    /// Returns the names in a directory with their kinds and inode numbers. Empty if the folder
    /// lacks the directory.
    pub(crate) fn list(&self, path: &Path) -> io::Result<Vec<(OsString, FileType, u64)>> {
        let dir = match self.open_with(path, OFlags::RDONLY | OFlags::DIRECTORY, Mode::empty()) {
            Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => return Ok(Vec::new()),
            opened => opened?,
        };
        let mut entries = Vec::new();
        for entry in Dir::new(dir)? {
            let entry = entry?;
            let name = OsStr::from_bytes(entry.file_name().to_bytes()).to_owned();
            if name == "." || name == ".." {
                continue;
            }
            let kind = match entry.file_type() {
                rustix::fs::FileType::RegularFile => FileType::RegularFile,
                rustix::fs::FileType::Directory => FileType::Directory,
                rustix::fs::FileType::Symlink => FileType::Symlink,
                _ => match self.stat(&path.join(&name))?.map(|stat| FileType::from_std(stat.file_type())) {
                    Some(Some(kind)) => kind,
                    _ => continue,
                },
            };
            entries.push((name, kind, entry.ino()));
        }
        Ok(entries)
    }

    pub(crate) fn read_link(&self, path: &Path) -> io::Result<PathBuf> {
        let (parent, name) = self.parent(path)?;
        let target = rustix::fs::readlinkat(parent, name, Vec::new())?;
        Ok(PathBuf::from(OsStr::from_bytes(target.to_bytes())))
    }

    pub(crate) fn make_dir(&self, path: &Path, mode: u32) -> io::Result<()> {
        let (parent, name) = self.parent(path)?;
        Ok(rustix::fs::mkdirat(parent, name, Mode::from_raw_mode(mode))?)
    }

    /// Creates a directory and its missing parents.
    pub(crate) fn make_dirs(&self, path: &Path) -> io::Result<()> {
        let above: Vec<&Path> = path.ancestors().filter(|dir| !dir.as_os_str().is_empty()).collect();
        for dir in above.into_iter().rev() {
            match self.make_dir(dir, 0o777 & !self.umask) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                made => made?,
            }
        }
        Ok(())
    }

    pub(crate) fn make_link(&self, path: &Path, target: &Path) -> io::Result<()> {
        let (parent, name) = self.parent(path)?;
        Ok(rustix::fs::symlinkat(target, parent, name)?)
    }

    pub(crate) fn remove(&self, path: &Path, is_dir: bool) -> io::Result<()> {
        let (parent, name) = self.parent(path)?;
        let flags = if is_dir { AtFlags::REMOVEDIR } else { AtFlags::empty() };
        Ok(rustix::fs::unlinkat(parent, name, flags)?)
    }

    pub(crate) fn rename(&self, from: &Path, to: &Path, flags: u32) -> io::Result<()> {
        let ((from_dir, from), (to_dir, to)) = (self.parent(from)?, self.parent(to)?);
        let flags = RenameFlags::from_bits_retain(flags);
        Ok(rustix::fs::renameat_with(from_dir, from, to_dir, to, flags)?)
    }

    /// Changes permission bits, owner and group, and the times of the last access and modification.
    pub(crate) fn change(
        &self,
        path: &Path,
        mode: Option<u32>,
        (owner, group): (Option<u32>, Option<u32>),
        times: [Option<SystemTime>; 2],
    ) -> io::Result<()> {
        let (parent, name) = match path.file_name() {
            Some(_) => self.parent(path)?,
            None => (self.open_with(path, OFlags::PATH, Mode::empty())?, OsStr::new(".")),
        };
        if let Some(mode) = mode {
            rustix::fs::chmodat(&parent, name, Mode::from_raw_mode(mode), AtFlags::empty())?;
        }
        if owner.is_some() || group.is_some() {
            let (owner, group) = (owner.map(Uid::from_raw), group.map(Gid::from_raw));
            rustix::fs::chownat(&parent, name, owner, group, AtFlags::SYMLINK_NOFOLLOW)?;
        }
        if times != [None, None] {
            let [last_access, last_modification] = times.map(timespec);
            let times = Timestamps { last_access, last_modification };
            rustix::fs::utimensat(&parent, name, &times, AtFlags::SYMLINK_NOFOLLOW)?;
        }
        Ok(())
    }

    pub(crate) fn room(&self) -> io::Result<StatVfs> {
        Ok(rustix::fs::fstatvfs(&self.top)?)
    }

    /// Returns the directory of a path, and the name in it.
    pub(crate) fn parent<'a>(&self, path: &'a Path) -> io::Result<(OwnedFd, &'a OsStr)> {
        let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else {
            return Err(Errno::BUSY.into());
        };
        Ok((self.open_with(parent, OFlags::PATH | OFlags::DIRECTORY, Mode::empty())?, name))
    }
}

/// Converts a time for `utimensat`. `None` leaves the time of the file unchanged.
fn timespec(time: Option<SystemTime>) -> Timespec {
    let Some(time) = time else { return Timespec { tv_sec: 0, tv_nsec: UTIME_OMIT } };
    match time.duration_since(UNIX_EPOCH) {
        Ok(since) => Timespec { tv_sec: since.as_secs() as i64, tv_nsec: since.subsec_nanos().into() },
        // Times before 1970 lose their fraction of a second.
        Err(before) => Timespec { tv_sec: -(before.duration().as_secs() as i64), tv_nsec: 0 },
    }
}
