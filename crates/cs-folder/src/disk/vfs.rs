//! The operations that a folder needs from a file system. They are relative to one root and never
//! follow a link.

use std::collections::BTreeSet;

use crate::values::{FolderError, Kind, RelPath, Stat, Traits, VfsError};

/// The behaviour of a rename if the new name exists.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Rename {
    /// Fails with [`VfsError::Exists`].
    NoReplace,
    /// Both must exist and change places in one step.
    Exchange,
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

    /// Returns false if [`Self::is_in_use`] need not be asked. This is cheap enough for each file that is replaced,
    /// and may miss a program that has just opened it.
    fn may_be_in_use(&self, _stat: &Stat) -> bool {
        true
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

    /// Returns when the entries of a directory last changed, and when they or its name or permissions did, in
    /// nanoseconds since 1970. `None`, the default, if the file system does not report that.
    fn times_of_dir(&self, _dir: &RelPath) -> Option<(i64, i64)> {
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

    /// Returns the nearest directory around this one that has the directory `name`, with the place in it.
    /// `None` by default.
    fn around_with(&self, _name: &str) -> Option<(Self, RelPath)>
    where
        Self: Sized,
    {
        None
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

/// Calls `visit` with each path below a directory that is on the same disk and can be listed.
pub(crate) fn visit_below(vfs: &impl Vfs, top: &RelPath, visit: &mut dyn FnMut(&RelPath, &Stat)) {
    let mut dirs = vec![top.clone()];
    while let Some(dir) = dirs.pop() {
        for (name, stat) in vfs.list(Some(&dir)).unwrap_or_default() {
            let Ok(path) = RelPath::under(Some(&dir), &name) else { continue };
            visit(&path, &stat);
            if stat.kind == Kind::Dir && !stat.foreign {
                dirs.push(path);
            }
        }
    }
}

pub(crate) fn make_dir_if_missing(vfs: &impl Vfs, path: &RelPath) -> Result<(), FolderError> {
    match vfs.make_dir(path) {
        Ok(()) | Err(VfsError::Exists) => Ok(()),
        Err(error) => Err(FolderError::Disk(error)),
    }
}

pub(crate) fn root_fault(error: VfsError) -> FolderError {
    match error {
        VfsError::NotFound | VfsError::NotDirectory | VfsError::NotFile => FolderError::RootMissing,
        other => FolderError::Disk(other),
    }
}

/// Reads a file of at most this many bytes.
pub(crate) fn read_whole(vfs: &impl Vfs, path: &RelPath, most: u64) -> Option<Vec<u8>> {
    let file = vfs.open(path).ok()?;
    let mut bytes = vec![0; usize::try_from(file.stat().ok().filter(|it| it.size <= most)?.size).ok()?];
    let len = file.read_at(0, &mut bytes).ok()?;
    bytes.truncate(len);
    Some(bytes)
}

/// Overwrites a small file in place, or creates it.
pub(crate) fn write_whole(vfs: &impl Vfs, path: &RelPath, bytes: &[u8]) -> Result<(), VfsError> {
    let file = vfs.open_or_create(path)?;
    file.write_at(0, bytes)?;
    file.set_len(bytes.len() as u64)
}
