//! The real directory of a shared folder.
//!
//! Each call resolves its path from the open root with `openat2` (`RESOLVE_BENEATH`, without
//! symbolic links and other file systems). That is one system call for any depth. If the system
//! lacks `openat2`, or the path is longer than `PATH_MAX`, each directory is opened with
//! `openat(O_NOFOLLOW)`. Either way, a link that somebody creates meanwhile cannot lead a read or
//! write out of the folder. (cap-std also ensures that, but needs more calls and memory, and fails
//! beyond `PATH_MAX`.)

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use rustix::fd::{AsFd, BorrowedFd, OwnedFd};
use rustix::fs::{self, AtFlags, FileType, Mode, OFlags, Timespec, Timestamps};
use rustix::io::Errno;

use super::RelPath;
use super::crossing::move_across;
use super::inherit::inherit;
use super::unsynced::Unsynced;
use super::vfs::{Kind, OpenNames, Rename, Stat, Vfs, VfsError, VfsFile, copy_bytes};
use crate::system::{self, is_mounted, is_unsupported, keeps_inodes};

/// A directory of the real file system.
#[derive(Debug)]
pub struct DirVfs {
    path: PathBuf,
    /// Empty while the folder is idle, since an open directory prevents unmounting its disk.
    root: Box<OnceLock<Root>>,
    /// Inodes of files that had more than one name.
    linked: Box<Mutex<BTreeSet<u64>>>,
    unsynced: Arc<Unsynced>,
}

#[derive(Debug)]
struct Root {
    fd: OwnedFd,
    disk: Disk,
}

/// Identifies the disk of the root.
#[derive(Clone, Copy, Debug)]
struct Disk {
    device: u64,
    /// Whether files keep their inode numbers. If not, the number is reported as 0, and times and
    /// size decide.
    keeps_inodes: bool,
}

impl DirVfs {
    /// Opens an existing directory. Its own path may go through symbolic links, since the user
    /// chose it.
    pub fn open(path: impl Into<PathBuf>) -> Result<Self, VfsError> {
        let path = path.into();
        let root = Box::new(open_root(&path)?.into());
        Ok(Self { path, root, linked: Box::default(), unsynced: Arc::default() })
    }

    fn root(&self) -> Result<&Root, VfsError> {
        if let Some(root) = self.root.get() {
            return Ok(root);
        }
        let root = open_root(&self.path)?;
        Ok(self.root.get_or_init(|| root))
    }

    /// Returns the stat of a name in an open directory.
    fn stat_at(&self, dir: BorrowedFd<'_>, name: &OsStr) -> Result<Stat, Errno> {
        let raw = fs::statat(dir, name, AtFlags::SYMLINK_NOFOLLOW)?;
        let disk = self.root().map_err(|_| Errno::NOENT)?.disk;
        let mut stat = stat_of(raw, disk);
        stat.foreign = stat.foreign && is_mounted(dir, name);
        self.note_links(&raw, &stat);
        Ok(stat)
    }

    #[allow(clippy::unnecessary_cast, reason = "the type differs between systems")]
    fn note_links(&self, raw: &fs::Stat, stat: &Stat) {
        if stat.kind != Kind::File || stat.inode == 0 {
            return;
        }
        let mut linked = self.linked.lock().unwrap_or_else(PoisonError::into_inner);
        if raw.st_nlink as u64 > 1 {
            linked.insert(stat.inode);
        } else if !linked.is_empty() {
            linked.remove(&stat.inode);
        }
    }

    /// Returns the path of the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Opens the parent directory of a path, and returns it with the last component.
    fn parent<'a>(&self, path: &'a RelPath) -> Result<(Handle<'_>, &'a OsStr), VfsError> {
        let name = OsStr::from_bytes(path.name());
        match path.parent() {
            Some(parent) => Ok((Handle::Owned(self.dir(&parent)?), name)),
            None => Ok((Handle::Root(self.root()?.fd.as_fd()), name)),
        }
    }

    fn dir(&self, path: &RelPath) -> Result<OwnedFd, VfsError> {
        match system::open_below(&self.root()?.fd, path.as_bytes(), DIRECTORY, Mode::empty()) {
            Err(Errno::NOSYS | Errno::NAMETOOLONG | Errno::AGAIN | Errno::INVAL | Errno::PERM) => {
                self.dir_by_components(path)
            }
            done => done.map_err(fault),
        }
    }

    fn dir_by_components(&self, path: &RelPath) -> Result<OwnedFd, VfsError> {
        let root = self.root()?;
        let mut at: Option<OwnedFd> = None;
        for component in path.components().map(OsStr::from_bytes) {
            let from = at.as_ref().map_or(root.fd.as_fd(), AsFd::as_fd);
            let next = fs::openat(from, component, DIRECTORY, Mode::empty()).map_err(fault_of_name)?;
            if stat_of(fs::fstat(&next).map_err(fault)?, root.disk).foreign && is_mounted(from, component) {
                return Err(VfsError::OtherFileSystem);
            }
            at = Some(next);
        }
        at.ok_or(VfsError::NotFound)
    }
}

const DIRECTORY: OFlags =
    OFlags::RDONLY.union(OFlags::DIRECTORY).union(OFlags::NOFOLLOW).union(OFlags::CLOEXEC);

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

impl Vfs for DirVfs {
    type File = DirFile;

    fn reopen(&mut self) -> Result<(), VfsError> {
        *self.root = open_root(&self.path)?.into();
        Ok(())
    }

    fn release(&mut self) {
        self.root.take();
    }

    fn is_in_use(&self, path: &RelPath) -> bool {
        // A lock also shows the programs of other users. It is checked again after the slow search.
        let is_locked = || self.open(path).is_ok_and(|file| system::is_locked(file.file.as_fd()));
        is_locked() || system::OpenFiles::below(&self.path).contains(path) || is_locked()
    }

    fn has_other_names(&self, stat: &Stat) -> bool {
        let linked = self.linked.lock().unwrap_or_else(PoisonError::into_inner);
        stat.kind == Kind::File && linked.contains(&stat.inode)
    }

    fn stat(&self, path: &RelPath) -> Result<Stat, VfsError> {
        let root = self.root()?;
        match system::stat_below(&root.fd, path.as_bytes()) {
            Ok(raw) => {
                // No mount is on the way, so another device number is that of a subvolume.
                let stat = Stat { foreign: false, ..stat_of(raw, root.disk) };
                self.note_links(&raw, &stat);
                Ok(stat)
            }
            Err(Errno::NOENT) => Err(VfsError::NotFound),
            // Opening the parent first shows whether the parent or the file is the cause.
            Err(_) => {
                let (dir, name) = self.parent(path)?;
                self.stat_at(dir.as_fd(), name).map_err(fault_of_name)
            }
        }
    }

    fn list(&self, dir: Option<&RelPath>) -> Result<Vec<(Vec<u8>, Stat)>, VfsError> {
        let mut entries = Vec::new();
        self.visit(dir, &mut |name, stat| entries.push((name.to_vec(), stat)))?;
        Ok(entries)
    }

    fn visit(&self, dir: Option<&RelPath>, visit: &mut dyn FnMut(&[u8], Stat)) -> Result<(), VfsError> {
        self.visit_names(dir, |dir, name| match self.stat_at(dir, OsStr::from_bytes(name)) {
            Err(Errno::NOENT) => Ok(()),
            found => found.map(|stat| visit(name, stat)),
        })
    }

    fn is_listed(&self, path: &RelPath) -> bool {
        let mut is_found = false;
        let read = self.visit_names(path.parent().as_ref(), |_, name| {
            is_found |= name == path.name();
            Ok(())
        });
        read.is_ok() && is_found
    }

    fn open(&self, path: &RelPath) -> Result<DirFile, VfsError> {
        self.open_with(path, OFlags::RDONLY)
    }

    fn open_or_create(&self, path: &RelPath) -> Result<DirFile, VfsError> {
        self.unsynced.name(path);
        self.open_with(path, OFlags::RDWR | OFlags::CREATE)
    }

    fn make_dir(&self, path: &RelPath) -> Result<(), VfsError> {
        let (dir, name) = self.parent(path)?;
        fs::mkdirat(dir, name, Mode::from_raw_mode(0o777)).map_err(fault_of_name)?;
        self.unsynced.name(path);
        Ok(())
    }

    fn make_link(&self, path: &RelPath, target: &[u8]) -> Result<(), VfsError> {
        let (dir, name) = self.parent(path)?;
        fs::symlinkat(OsStr::from_bytes(target), dir, name).map_err(|errno| match errno {
            Errno::PERM => VfsError::Unsupported,
            other => fault_of_name(other),
        })?;
        self.unsynced.name(path);
        Ok(())
    }

    fn read_link(&self, path: &RelPath) -> Result<Vec<u8>, VfsError> {
        let (dir, name) = self.parent(path)?;
        fs::readlinkat(dir, name, Vec::new()).map(std::ffi::CString::into_bytes).map_err(fault)
    }

    fn remove_file(&self, path: &RelPath) -> Result<(), VfsError> {
        let (dir, name) = self.parent(path)?;
        fs::unlinkat(dir, name, AtFlags::empty()).map_err(fault)?;
        self.unsynced.name(path);
        Ok(())
    }

    fn remove_dir(&self, path: &RelPath) -> Result<(), VfsError> {
        let (dir, name) = self.parent(path)?;
        fs::unlinkat(dir, name, AtFlags::REMOVEDIR).map_err(fault)?;
        self.unsynced.name(path);
        Ok(())
    }

    fn rename(&self, from: &RelPath, to: &RelPath, how: Rename) -> Result<(), VfsError> {
        let (from_dir, from_name) = self.parent(from)?;
        let (to_dir, to_name) = self.parent(to)?;
        match system::rename(from_dir.as_fd(), from_name, to_dir.as_fd(), to_name, how) {
            // No mount is between the two directories, so one of them is in a subvolume.
            Err(Errno::XDEV) if how == Rename::Exchange => return Err(VfsError::Unsupported),
            Err(Errno::XDEV) => {
                move_across((from_dir.as_fd(), from_name), (to_dir.as_fd(), to_name)).map_err(fault)?
            }
            Err(errno) if errno == Errno::INVAL || is_unsupported(errno) => match how {
                Rename::NoReplace => rename_without_flags(&from_dir, from_name, &to_dir, to_name)?,
                Rename::Exchange => return Err(VfsError::Unsupported),
            },
            done => done.map_err(fault)?,
        }
        self.unsynced.renamed(from, to, how);
        Ok(())
    }

    /// Syncs the files and directories that were written. With very many paths, syncs the whole
    /// file system instead. That is faster then, although it also waits for data of other programs.
    fn sync(&self) -> Result<(), VfsError> {
        let (files, dirs) = self.unsynced.take();
        let synced = if files.len() + dirs.len() > SYNC_SINGLY {
            self.sync_everything()
        } else {
            files
                .iter()
                .try_for_each(|path| self.sync_file(path))
                .and_then(|()| dirs.iter().try_for_each(|dir| self.sync_dir(dir.as_ref())))
        };
        if synced.is_err() {
            self.unsynced.put_back(files, dirs);
        }
        synced
    }

    fn must_last(&self, path: &RelPath) {
        self.unsynced.written(path);
        self.unsynced.name(path);
    }

    fn set_dir_mode(&self, path: &RelPath, mode: u32) -> Result<(), VfsError> {
        fs::fchmod(self.dir(path)?, Mode::from_raw_mode(mode as fs::RawMode)).map_err(fault)
    }

    fn inherit_dir(&self, new: &RelPath, old: &RelPath) -> bool {
        self.dir(new).and_then(|new| Ok(inherit(&new, &self.dir(old)?))).unwrap_or(false)
    }

    fn created_ns(&self, path: &RelPath) -> Option<i64> {
        let (dir, name) = self.parent(path).ok()?;
        system::created_ns(dir.as_fd(), name)
    }

    fn open_names(&self, dir: &RelPath) -> OpenNames {
        let (open, is_complete) = system::open_files();
        // Only the end of each path is compared, since a program in a container sees another root.
        let is_here =
            |path: &&PathBuf| path.parent().is_some_and(|it| it.ends_with(OsStr::from_bytes(dir.as_bytes())));
        let names =
            open.iter().filter(is_here).filter_map(|path| Some(path.file_name()?.as_bytes().to_vec()));
        OpenNames { names: names.collect(), is_complete: is_complete && !system::is_remote(&self.path) }
    }

    fn is_moved_file(&self, path: &RelPath, before: &Stat, after: &Stat) -> bool {
        let is_in_subvolume =
            || Some(stat_of(fs::fstat(self.parent(path).ok()?.0).ok()?, self.root().ok()?.disk).foreign);
        let clone = Stat { inode: after.inode, mode: after.mode, ..*before };
        before.same_file(after) || clone.same_file(after) && is_in_subvolume() == Some(true)
    }

    fn share_blocks(&self, from: &RelPath, to: &RelPath) -> Result<(), VfsError> {
        self.unsynced.written(to);
        system::share_blocks(&self.open(from)?.file, &self.open_or_create(to)?.file).map_err(fault)
    }

    fn copy(&self, from: &RelPath, to: &RelPath) -> Result<(), VfsError> {
        let (old, new) = (self.open(from)?, self.open_with(to, OFlags::RDWR | OFlags::CREATE)?);
        loop {
            match system::copy_some(&old.file, &new.file) {
                Ok(0) if new.stat()?.size == old.stat()?.size => return Ok(()),
                Err(Errno::NOSPC) => return Err(VfsError::Full),
                // Some file systems do not support this, or copy nothing.
                Ok(0) | Err(_) => return copy_bytes(&old, &new),
                Ok(_) => {}
            }
        }
    }

    #[allow(clippy::unnecessary_cast, reason = "the type differs between systems")]
    fn free_bytes(&self) -> Option<u64> {
        let stat = fs::fstatvfs(&self.root().ok()?.fd).ok()?;
        // Some network file systems report 0 blocks.
        (stat.f_blocks > 0).then(|| (stat.f_bavail as u64).saturating_mul(stat.f_frsize as u64))
    }
}

/// Maximum number of files and directories that are synced one by one.
const SYNC_SINGLY: usize = 64;

impl DirVfs {
    /// Opens a directory, and calls `visit` with it and each name in it.
    fn visit_names(
        &self,
        dir: Option<&RelPath>,
        mut visit: impl FnMut(BorrowedFd<'_>, &[u8]) -> Result<(), Errno>,
    ) -> Result<(), VfsError> {
        let dir = match dir {
            Some(path) => self.dir(path)?,
            None => fs::openat(&self.root()?.fd, c".", DIRECTORY, Mode::empty()).map_err(fault)?,
        };
        let mut reader = fs::Dir::read_from(&dir).map_err(fault)?;
        while let Some(entry) = reader.read() {
            let entry = entry.map_err(fault)?;
            let name = entry.file_name().to_bytes();
            if !matches!(name, b"." | b"..") {
                visit(dir.as_fd(), name).map_err(fault)?;
            }
        }
        Ok(())
    }

    /// Opens a path without following a link at the end, and without waiting for the other end of a
    /// pipe.
    fn open_with(&self, path: &RelPath, flags: OFlags) -> Result<DirFile, VfsError> {
        let flags = flags | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC | OFlags::NOCTTY;
        let mode = Mode::from_raw_mode(if flags.contains(OFlags::CREATE) { 0o666 } else { 0 });
        let file = match system::open_below(&self.root()?.fd, path.as_bytes(), flags, mode) {
            Ok(file) => file,
            Err(Errno::NOENT) => return Err(VfsError::NotFound),
            // Opening the parent first shows whether the parent or the file is the cause.
            Err(_) => {
                let (dir, name) = self.parent(path)?;
                fs::openat(&dir, name, flags, mode).map_err(|errno| match errno {
                    Errno::LOOP | Errno::MLINK | Errno::NXIO | Errno::ISDIR => VfsError::NotFile,
                    other => fault_of_name(other),
                })?
            }
        };
        let disk = self.root()?.disk;
        let stat = stat_of(fs::fstat(&file).map_err(fault)?, disk);
        if stat.kind != Kind::File {
            return Err(VfsError::NotFile);
        }
        let is_away =
            stat.foreign && self.parent(path).is_ok_and(|(dir, name)| is_mounted(dir.as_fd(), name));
        Ok(DirFile { file, disk, is_away, path: path.clone(), unsynced: Arc::clone(&self.unsynced) })
    }

    /// Syncs a file. A file that was removed meanwhile is skipped: syncing its directory is enough.
    fn sync_file(&self, path: &RelPath) -> Result<(), VfsError> {
        match self.open(path) {
            Ok(file) => sync_handle(&file.file),
            Err(VfsError::NotFound | VfsError::NotDirectory | VfsError::NotFile) => Ok(()),
            Err(_) => self.sync_everything(),
        }
    }

    fn sync_dir(&self, dir: Option<&RelPath>) -> Result<(), VfsError> {
        match dir.map(|dir| self.dir(dir)).transpose() {
            Ok(Some(dir)) => sync_handle(&dir),
            Ok(None) => sync_handle(&self.root()?.fd),
            Err(VfsError::NotFound | VfsError::NotDirectory | VfsError::OtherFileSystem) => Ok(()),
            Err(_) => self.sync_everything(),
        }
    }

    fn sync_everything(&self) -> Result<(), VfsError> {
        system::sync_disk(self.root()?.fd.as_fd()).map_err(fault)
    }
}

/// Syncs a handle. Succeeds on file systems that cannot sync it, as some network file systems
/// cannot sync directories.
fn sync_handle(handle: impl AsFd) -> Result<(), VfsError> {
    match system::sync(handle.as_fd()) {
        Err(errno) if errno == Errno::INVAL || is_unsupported(errno) => Ok(()),
        done => done.map_err(fault),
    }
}

/// Accepts that a disk refuses to change permissions or times, as FAT and SMB do if they are mounted
/// for another owner. The index records what the file has, so a scan does not take that for an edit.
fn unless_refused(changed: Result<(), Errno>) -> Result<(), VfsError> {
    match changed.map_err(fault) {
        Err(VfsError::Denied | VfsError::Unsupported) => Ok(()),
        changed => changed,
    }
}

/// Renames on file systems without `RENAME_NOREPLACE` (NFS, some FUSE, the BSDs): checks the target
/// first, then renames. A file that another program creates between these steps (about 100
/// microseconds) would be lost.
fn rename_without_flags(
    from_dir: &Handle<'_>,
    from: &OsStr,
    to_dir: &Handle<'_>,
    to: &OsStr,
) -> Result<(), VfsError> {
    match fs::statat(to_dir, to, AtFlags::SYMLINK_NOFOLLOW) {
        Ok(_) => Err(VfsError::Exists),
        Err(Errno::NOENT) => fs::renameat(from_dir, from, to_dir, to).map_err(fault_of_name),
        Err(errno) => Err(fault_of_name(errno)),
    }
}

#[allow(clippy::unnecessary_cast, reason = "the type differs between systems")]
fn open_root(path: &Path) -> Result<Root, VfsError> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let fd = fs::open(path, flags, Mode::empty()).map_err(fault)?;
    let device = fs::fstat(&fd).map_err(fault)?.st_dev as u64;
    let keeps_inodes = keeps_inodes(&fd);
    Ok(Root { fd, disk: Disk { device, keeps_inodes } })
}

/// An open file of the real file system.
#[derive(Debug)]
pub struct DirFile {
    file: OwnedFd,
    disk: Disk,
    is_away: bool,
    path: RelPath,
    unsynced: Arc<Unsynced>,
}

impl VfsFile for DirFile {
    fn read_at(&self, offset: u64, into: &mut [u8]) -> Result<usize, VfsError> {
        let mut filled = 0;
        while let Some(rest) = into.get_mut(filled..).filter(|rest| !rest.is_empty()) {
            match rustix::io::pread(&self.file, rest, offset + filled as u64) {
                Ok(0) => break,
                Ok(read) => filled += read,
                Err(Errno::INTR) => {}
                Err(errno) => return Err(fault(errno)),
            }
        }
        Ok(filled)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<(), VfsError> {
        self.unsynced.written(&self.path);
        let mut written = 0;
        while let Some(rest) = bytes.get(written..).filter(|rest| !rest.is_empty()) {
            match rustix::io::pwrite(&self.file, rest, offset + written as u64) {
                Ok(0) => return Err(VfsError::Io),
                Ok(wrote) => written += wrote,
                Err(Errno::INTR) => {}
                Err(errno) => return Err(fault(errno)),
            }
        }
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), VfsError> {
        self.unsynced.written(&self.path);
        fs::ftruncate(&self.file, len).map_err(fault)
    }

    fn set_meta(&self, mode: u32, mtime_ns: i64) -> Result<(), VfsError> {
        self.unsynced.written(&self.path);
        if self.stat()?.mode != mode {
            unless_refused(fs::fchmod(&self.file, Mode::from_raw_mode(mode as fs::RawMode)))?;
        }
        let mtime = Timespec {
            tv_sec: mtime_ns.div_euclid(1_000_000_000),
            tv_nsec: mtime_ns.rem_euclid(1_000_000_000) as _,
        };
        let keep = Timespec { tv_sec: 0, tv_nsec: fs::UTIME_OMIT as _ };
        unless_refused(fs::futimens(&self.file, &Timestamps { last_access: keep, last_modification: mtime }))
    }

    fn stat(&self) -> Result<Stat, VfsError> {
        let stat = fs::fstat(&self.file).map_err(fault)?;
        Ok(Stat { foreign: self.is_away, ..stat_of(stat, self.disk) })
    }

    fn inherit(&self, from: &Self) -> bool {
        self.unsynced.written(&self.path);
        inherit(&self.file, &from.file)
    }
}

#[allow(clippy::unnecessary_cast, clippy::useless_conversion, reason = "the types differ between systems")]
fn stat_of(stat: fs::Stat, disk: Disk) -> Stat {
    let kind = match FileType::from_raw_mode(stat.st_mode) {
        FileType::RegularFile => Kind::File,
        FileType::Directory => Kind::Dir,
        FileType::Symlink => Kind::Symlink,
        _ => Kind::Special,
    };
    let nanoseconds = |seconds: i64, rest: i64| seconds.saturating_mul(1_000_000_000).saturating_add(rest);
    let is_dir = kind == Kind::Dir;
    Stat {
        kind,
        size: if kind == Kind::File { stat.st_size as u64 } else { 0 },
        mtime_ns: if is_dir { 0 } else { nanoseconds(stat.st_mtime as i64, stat.st_mtime_nsec as i64) },
        ctime_ns: if is_dir { 0 } else { nanoseconds(stat.st_ctime as i64, stat.st_ctime_nsec as i64) },
        inode: if disk.keeps_inodes { stat.st_ino as u64 } else { 0 },
        foreign: stat.st_dev as u64 != disk.device,
        mode: if matches!(kind, Kind::File | Kind::Dir) { u32::from(stat.st_mode) & 0o7777 } else { 0 },
    }
}

/// Converts the error of a call in which only the name can be invalid.
fn fault_of_name(errno: Errno) -> VfsError {
    if errno == Errno::INVAL { VfsError::NameRefused } else { fault(errno) }
}

fn fault(errno: Errno) -> VfsError {
    match errno {
        Errno::NOENT => VfsError::NotFound,
        Errno::EXIST => VfsError::Exists,
        Errno::ACCESS | Errno::PERM => VfsError::Denied,
        Errno::NOSPC | Errno::DQUOT => VfsError::Full,
        Errno::ROFS => VfsError::ReadOnly,
        Errno::NOTDIR | Errno::LOOP => VfsError::NotDirectory,
        Errno::ISDIR => VfsError::NotFile,
        Errno::NOTEMPTY => VfsError::NotEmpty,
        Errno::NAMETOOLONG => VfsError::NameTooLong,
        Errno::ILSEQ => VfsError::NameRefused,
        Errno::XDEV => VfsError::OtherFileSystem,
        _ if is_unsupported(errno) => VfsError::Unsupported,
        _ => VfsError::Io,
    }
}

/// Converts a path of the watcher to one relative to `root`, if it is below that.
pub(crate) fn relative(root: &Path, path: &Path) -> Option<RelPath> {
    let below = path.strip_prefix(root).ok()?;
    RelPath::new(below.to_path_buf().into_os_string().into_vec()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A zero byte gives `EINVAL` on every disk, as `?` does on exFAT.
    #[test]
    fn an_invalid_name_is_not_reported_as_a_broken_disk() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let root = Handle::Owned(open_root(dir.path()).expect("it is there").fd);
        let renamed = rename_without_flags(&root, "a".as_ref(), &root, "b\0".as_ref());
        assert_eq!(renamed, Err(VfsError::NameRefused));
    }
}
