//! The operations that a folder needs from a file system. They are relative to one root and never
//! follow a link.

use std::collections::BTreeSet;

use super::{RelPath, Traits};

/// The kind of a path.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Kind {
    /// A regular file.
    File,
    /// A directory.
    Dir,
    /// A symbolic link.
    Symlink,
    /// A pipe, socket or device.
    Special,
}

/// Properties that the file system reports without reading a file. If they are equal, the file has
/// not changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Stat {
    /// Whether it is a file, a directory, a link or something else.
    pub kind: Kind,
    /// Size of a file in bytes; 0 for anything else.
    pub size: u64,
    /// Last change of the content, in nanoseconds since 1970; 0 for a directory.
    pub mtime_ns: i64,
    /// Last change of content or metadata, in nanoseconds since 1970; 0 for a directory, and on
    /// systems without this time.
    pub ctime_ns: i64,
    /// The inode number; 0 on disks that do not keep these numbers.
    pub inode: u64,
    /// Whether it is on another file system than the root. (Device numbers may change with each
    /// boot.)
    pub foreign: bool,
    /// The permission bits of a file or directory; 0 for anything else, and on disks without
    /// permissions.
    pub mode: u32,
}

impl Stat {
    /// Returns whether its owner may execute it.
    pub fn exec(&self) -> bool {
        self.mode & 0o100 != 0
    }

    /// Returns the permission bits with new executable bits. If `exec` is true, everybody who may
    /// read may also execute. Otherwise nobody may.
    pub fn mode_with(&self, exec: bool) -> u32 {
        if exec { self.mode | (self.mode & 0o444) >> 2 } else { self.mode & !0o111 }
    }

    /// Returns whether this is the same file without a change of content. It may have been renamed,
    /// which changes `ctime_ns`.
    pub fn same_file(&self, other: &Self) -> bool {
        Self { ctime_ns: 0, ..*self } == Self { ctime_ns: 0, ..*other }
    }

    /// Returns whether size and modification time are equal. Then this may be the same file, or a
    /// copy that kept the time, as a backup does.
    pub fn may_be_copy(&self, other: &Self) -> bool {
        (self.size, self.mtime_ns) == (other.size, other.mtime_ns)
    }
}

/// The behaviour of a rename if the new name exists.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Rename {
    /// Fails with [`VfsError::Exists`].
    NoReplace,
    /// Both must exist and change places in one step.
    Exchange,
}

/// Why an operation of the file system failed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash, thiserror::Error)]
#[non_exhaustive]
pub enum VfsError {
    /// There is nothing with this name.
    #[error("not found")]
    NotFound,
    /// There is something with this name already.
    #[error("exists already")]
    Exists,
    /// This process does not have the permission.
    #[error("permission denied")]
    Denied,
    /// The disk or the quota is full.
    #[error("disk full")]
    Full,
    /// The file system is mounted read-only.
    #[error("read-only file system")]
    ReadOnly,
    /// A component of the path is not a directory, or is a symbolic link.
    #[error("not a directory")]
    NotDirectory,
    /// It is a directory, or not a regular file.
    #[error("not a regular file")]
    NotFile,
    /// The directory is not empty.
    #[error("directory not empty")]
    NotEmpty,
    /// The name is too long for this file system.
    #[error("name too long")]
    NameTooLong,
    /// The path crosses into another file system.
    #[error("another file system")]
    OtherFileSystem,
    /// This file system does not support it.
    #[error("not supported here")]
    Unsupported,
    /// The hardware, network file system or kernel reported an error.
    #[error("input/output error")]
    Io,
    /// This file system does not allow the name. Those of Windows refuse `:` and `?`, for example.
    #[error("name not allowed on this disk")]
    NameRefused,
    /// Another program has the file open, and does not allow this meanwhile. Only Windows reports
    /// that. A folder also uses it for an open database, on all systems.
    #[error("in use by another program")]
    InUse,
    /// It is a placeholder of a cloud, such as OneDrive or iCloud, or is below one. Reading it would
    /// download it. So [`Vfs::stat`] and [`Vfs::open`] both fail.
    #[error("only in the cloud")]
    NotLocal,
    /// The system forbids it, whatever the permissions are. Only macOS reports that.
    #[error("not permitted by macOS")]
    Protected,
}

/// The files of a directory that programs have open.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct OpenNames {
    /// Their names in the directory.
    pub names: BTreeSet<Vec<u8>>,
    /// Whether the system has shown all programs.
    pub is_complete: bool,
}

/// A directory on a disk or in memory. Paths are relative to its root. No call leaves the root or
/// follows a symbolic link.
pub trait Vfs {
    /// An open regular file.
    type File: VfsFile;

    /// Opens the root again by its name. Later calls use the directory that has this name now,
    /// since a disk may have been unmounted.
    fn reopen(&mut self) -> Result<(), VfsError>;
    /// Returns the kind, size, times and inode of a path, without following a link.
    fn stat(&self, path: &RelPath) -> Result<Stat, VfsError>;
    /// Returns the entries of a directory (`None` is the root) in no particular order, without `.`
    /// and `..`. Names are bytes. Entries that vanish meanwhile are left out.
    fn list(&self, dir: Option<&RelPath>) -> Result<Vec<(Vec<u8>, Stat)>, VfsError>;
    /// Opens a regular file for reading.
    fn open(&self, path: &RelPath) -> Result<Self::File, VfsError>;
    /// Opens a regular file for reading and writing. Creates an empty one if it is missing.
    fn open_or_create(&self, path: &RelPath) -> Result<Self::File, VfsError>;
    /// Creates a directory. Its parent must exist.
    fn make_dir(&self, path: &RelPath) -> Result<(), VfsError>;
    /// Creates a symbolic link.
    fn make_link(&self, path: &RelPath, target: &[u8]) -> Result<(), VfsError>;
    /// Returns the target of a symbolic link.
    fn read_link(&self, path: &RelPath) -> Result<Vec<u8>, VfsError>;
    /// Removes a file or a link.
    fn remove_file(&self, path: &RelPath) -> Result<(), VfsError>;
    /// Removes an empty directory.
    fn remove_dir(&self, path: &RelPath) -> Result<(), VfsError>;
    /// Renames a path. `how` decides what happens if `to` exists.
    fn rename(&self, from: &RelPath, to: &RelPath, how: Rename) -> Result<(), VfsError>;
    /// Makes all changes through `self` durable, and the files passed to [`Vfs::must_last`].
    fn sync(&self) -> Result<(), VfsError>;

    /// Returns what the file system can hold. By default, that is everything.
    fn traits(&self) -> Traits {
        Traits::LINUX
    }

    /// Calls `visit` with each entry that [`Vfs::list`] would return. Use it for a directory that
    /// may be too large to hold in memory.
    fn visit(&self, dir: Option<&RelPath>, visit: &mut dyn FnMut(&[u8], Stat)) -> Result<(), VfsError> {
        self.list(dir)?.iter().for_each(|(name, stat)| visit(name, *stat));
        Ok(())
    }

    /// Calls `visit` with each name in a directory, also with those whose stat cannot be read, such
    /// as a dead mount. [`Vfs::list`] may fail for such a directory.
    fn visit_each(
        &self,
        dir: Option<&RelPath>,
        mut visit: impl FnMut(&[u8], Result<Stat, VfsError>),
    ) -> Result<(), VfsError>
    where
        Self: Sized,
    {
        self.visit(dir, &mut |name, stat| visit(name, Ok(stat)))
    }

    /// Returns whether the directory lists exactly this name. A file system that ignores case or
    /// Unicode form also finds a path by other spellings.
    fn is_listed(&self, path: &RelPath) -> bool {
        let listed = self.list(path.parent().as_ref());
        listed.is_ok_and(|entries| entries.iter().any(|(name, _)| name == path.name()))
    }

    /// Returns whether the file has other names (hard links), through which it could change
    /// unnoticed.
    fn has_other_names(&self, _stat: &Stat) -> bool {
        false
    }

    /// Returns whether a program has a file open or locked. `false` by default, for file systems
    /// that cannot show that.
    fn is_in_use(&self, _path: &RelPath) -> bool {
        false
    }

    /// Checks that a file can be renamed or removed. While the returned handle lives, no program can
    /// prevent that. Returns no handle by default, for systems on which programs never can.
    fn reserve(&self, _path: &RelPath) -> Result<Option<Self::File>, VfsError> {
        Ok(None)
    }

    /// Returns the inode number of a path for which [`Vfs::stat`] fails with [`VfsError::NotLocal`].
    fn inode_of_placeholder(&self, _path: &RelPath) -> Option<u64> {
        None
    }

    /// Closes all open files, so that the disk can be unmounted. The next call opens the root
    /// again.
    fn release(&mut self) {}

    /// Makes the next [`Vfs::sync`] also cover this file and its name, which another program wrote.
    /// Does nothing by default, for a `sync` that covers the whole disk.
    fn must_last(&self, _path: &RelPath) {}

    /// Sets the permission bits of a directory. Does nothing by default, for file systems without
    /// permissions.
    fn set_dir_mode(&self, _path: &RelPath, _mode: u32) -> Result<(), VfsError> {
        Ok(())
    }

    /// Does the same as [`VfsFile::inherit`], for two directories.
    fn inherit_dir(&self, _new: &RelPath, _old: &RelPath) -> bool {
        true
    }

    /// Gives a file the group, access list and permission bits that it would have if it had been
    /// created in `dir` (`None` is the root). Returns whether it may have changed. It may then have
    /// a new time, and must be opened again. Does nothing by default.
    fn take_defaults(&self, _file: &RelPath, _dir: Option<&RelPath>) -> Result<bool, VfsError> {
        Ok(false)
    }

    /// Returns when the inode of a path was created, in nanoseconds since 1970. `None`, the
    /// default, if the file system does not report it.
    fn created_ns(&self, _path: &RelPath) -> Option<i64> {
        None
    }

    /// Copies a regular file to a new name. Shares its blocks if the file system supports that. The
    /// copy is not durable.
    fn copy(&self, from: &RelPath, to: &RelPath) -> Result<(), VfsError> {
        copy_bytes(&self.open(from)?, &self.open_or_create(to)?)
    }

    /// Returns whether `after` is the unchanged file that was at `path` before a rename.
    fn is_moved_file(&self, _path: &RelPath, before: &Stat, after: &Stat) -> bool {
        before.same_file(after)
    }

    /// Makes `to` a copy of `from` that shares its blocks, so that nothing is read or written.
    ///
    /// # Errors
    /// [`VfsError::Unsupported`], the default, if the file system cannot do that.
    fn share_blocks(&self, _from: &RelPath, _to: &RelPath) -> Result<(), VfsError> {
        Err(VfsError::Unsupported)
    }

    /// Returns the files of a directory that programs have open. By default, that is not known.
    fn open_names(&self, _dir: &RelPath) -> OpenNames {
        OpenNames::default()
    }

    /// Returns the free space in bytes. `None`, the default, if the file system does not report it.
    fn free_bytes(&self) -> Option<u64> {
        None
    }
}

/// An open regular file.
pub trait VfsFile {
    /// Reads at an offset. Returns fewer bytes than asked, or 0, only at the end of the file.
    fn read_at(&self, offset: u64, into: &mut [u8]) -> Result<usize, VfsError>;
    /// Writes all of `bytes` at an offset.
    fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<(), VfsError>;
    /// Truncates or extends the file.
    fn set_len(&self, len: u64) -> Result<(), VfsError>;
    /// Sets the permission bits and the time of modification.
    fn set_meta(&self, mode: u32, mtime_ns: i64) -> Result<(), VfsError>;
    /// Returns the stat of the open file.
    fn stat(&self) -> Result<Stat, VfsError>;

    /// Returns whether another program has locked these bytes for writing. A lock from the first
    /// byte on, as office programs take it, need not count. `false` by default.
    fn has_write_lock(&self, _offset: u64, _len: u64) -> bool {
        false
    }

    /// Copies owner, group, extended attributes and access list from the file that this new one
    /// replaces, as far as the system allows. Returns false if the group could not be copied. The
    /// caller must then give the new group no more rights than other users. Does nothing by
    /// default, for file systems without owners.
    fn inherit(&self, _from: &Self) -> bool
    where
        Self: Sized,
    {
        true
    }
}

/// Copies all bytes of a file to an empty one.
pub(crate) fn copy_bytes(from: &impl VfsFile, to: &impl VfsFile) -> Result<(), VfsError> {
    let (mut buffer, mut at) = (vec![0; 1 << 20], 0);
    loop {
        let read = from.read_at(at, &mut buffer)?;
        let Some(bytes) = buffer.get(..read).filter(|bytes| !bytes.is_empty()) else { return Ok(()) };
        to.write_at(at, bytes)?;
        at += read as u64;
    }
}
