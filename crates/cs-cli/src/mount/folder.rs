//! The files in the folder of the space. No path can lead out of the folder, even if somebody
//! replaces a directory by a link during a call.

use std::ffi::{OsStr, OsString};
use std::fs::{File, Metadata};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use fuser::FileType;
use rustix::fd::{AsRawFd, OwnedFd};
use rustix::fs::{
    AtFlags, CWD, Dir, Mode, OFlags, RenameFlags, ResolveFlags, StatVfs, Timespec, Timestamps, UTIME_OMIT,
};
use rustix::io::Errno;
use rustix::process::{Gid, Uid};

/// The flags of a program that also apply to the file in the folder. `O_APPEND` is not among them,
/// since the kernel writes the pages of a memory map through any open handle.
const PASSED: OFlags = OFlags::ACCMODE.union(OFlags::DSYNC).union(OFlags::SYNC);

#[derive(Debug)]
pub(crate) struct Folder {
    path: PathBuf,
    top: OwnedFd,
    /// The permission bits that new directories do not get.
    umask: u32,
}

impl Folder {
    pub(crate) fn open(dir: &Path, umask: u32) -> io::Result<Self> {
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
        Ok(Self { path: dir.to_owned(), top: rustix::fs::open(dir, flags, Mode::empty())?, umask })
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

    /// Returns the place of the folder.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Creates a file that must not exist.
    pub(crate) fn create(&self, path: &Path, flags: OFlags, mode: u32) -> io::Result<File> {
        let new = flags & PASSED | OFlags::CREATE | OFlags::EXCL;
        Ok(self.open_with(path, new, Mode::from_raw_mode(mode))?.into())
    }

    /// Returns a descriptor that only refers to a file, link or directory; `None` if nothing is
    /// there. It stays with that file, whatever takes its place.
    pub(crate) fn pin(&self, path: &Path) -> io::Result<Option<File>> {
        match self.open_with(path, OFlags::PATH, Mode::empty()) {
            // A link in the place of a directory has nothing below it.
            Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => Ok(None),
            found => Ok(Some(found?.into())),
        }
    }

    /// Returns the attributes of a file, link or directory; `None` if nothing is there.
    pub(crate) fn stat(&self, path: &Path) -> io::Result<Option<Metadata>> {
        self.pin(path)?.map(|file| file.metadata()).transpose()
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

    /// Creates a pipe, a socket or an empty file.
    pub(crate) fn make_node(&self, path: &Path, kind: FileType, mode: u32) -> io::Result<()> {
        let kind = match kind {
            FileType::RegularFile => rustix::fs::FileType::RegularFile,
            FileType::NamedPipe => rustix::fs::FileType::Fifo,
            FileType::Socket => rustix::fs::FileType::Socket,
            _ => return Err(Errno::PERM.into()),
        };
        let (parent, name) = self.parent(path)?;
        Ok(rustix::fs::mknodat(parent, name, kind, Mode::from_raw_mode(mode), 0)?)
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

/// Opens the same file again, with the flags that a program has asked for.
pub(crate) fn reopen(file: &File, flags: OFlags) -> io::Result<File> {
    Ok(rustix::fs::open(name_of(file), flags & PASSED | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty())?
        .into())
}

/// Changes permission bits, owner and group, and the times of the last access and modification.
pub(crate) fn change(
    file: &File,
    mode: Option<u32>,
    (owner, group): (Option<u32>, Option<u32>),
    times: [Option<SystemTime>; 2],
) -> io::Result<()> {
    if owner.is_some() || group.is_some() {
        let (owner, group) = (owner.map(Uid::from_raw), group.map(Gid::from_raw));
        rustix::fs::chownat(file, "", owner, group, AtFlags::EMPTY_PATH)?;
    }
    if let Some(mode) = mode {
        rustix::fs::chmod(name_of(file), Mode::from_raw_mode(mode))?;
    }
    if times != [None, None] {
        let [last_access, last_modification] = times.map(timespec);
        let times = Timestamps { last_access, last_modification };
        rustix::fs::utimensat(CWD, name_of(file), &times, AtFlags::empty())?;
    }
    Ok(())
}

/// Writes at the end of a file, even if a program in the folder has just made it longer. Returns
/// the number of written bytes.
pub(crate) fn append(file: &File, bytes: &[u8]) -> io::Result<usize> {
    Ok(rustix::io::pwritev2(file, &[io::IoSlice::new(bytes)], 0, rustix::io::ReadWriteFlags::APPEND)?)
}

/// Returns a path that leads to exactly this file or link, also after it was renamed or removed.
fn name_of(file: &File) -> String {
    format!("/proc/self/fd/{}", file.as_raw_fd())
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
