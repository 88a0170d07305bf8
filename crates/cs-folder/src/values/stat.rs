//! What a file system reports of a path.

/// Converts a time to the unit of a [`Stat`].
pub(crate) fn to_ns(unix_ms: u64) -> i64 {
    i64::try_from(unix_ms).unwrap_or(i64::MAX).saturating_mul(1_000_000)
}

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
