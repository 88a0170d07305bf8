//! The interface to storage, [`Disk`], and a directory that implements it.
//! [`MemDisk`](crate::MemDisk) is another implementation, which can simulate faults.

use core::fmt::Debug;
use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use crate::system::{self, patiently};

/// A set of named files without directories, with the guarantees of a POSIX directory.
///
/// Written data is durable only after [`DiskFile::sync`]. New, renamed and removed files are
/// durable only after [`Disk::sync_names`]. Names are short ASCII words without a separator. Clones
/// refer to the same disk. Close a file before you rename, replace or remove it, since Windows may
/// refuse that otherwise.
pub trait Disk: Clone + Debug + Send + Sync + 'static {
    /// An open file. Handles to one name see each other's writes at once.
    type File: DiskFile;
    /// The lock on the disk, held while the store is open. Dropping it unlocks the disk.
    type Lock: Debug + Send + Sync + 'static;

    /// Locks the disk. Returns `None` if it is already locked. Does not wait.
    fn lock(&self) -> io::Result<Option<Self::Lock>>;
    /// Opens a file for reading and writing. Creates it if it is missing.
    fn open(&self, name: &str) -> io::Result<Self::File>;
    /// Returns the names of all files, in no order.
    fn names(&self) -> io::Result<Vec<String>>;
    /// Returns the length of a file in bytes, or `None` if it is missing. Does not create it.
    /// Implement this if the disk can answer without a list of all names.
    fn length(&self, name: &str) -> io::Result<Option<u64>> {
        if self.names()?.iter().any(|other| other == name) {
            self.open(name)?.size().map(Some)
        } else {
            Ok(None)
        }
    }
    /// Renames a file, and replaces any file with the new name.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    /// Removes a file. Returns `NotFound` if it is missing.
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Makes all files that were created, renamed or removed so far durable.
    fn sync_names(&self) -> io::Result<()>;
    /// Returns the free bytes and all bytes of the file system, if they are known.
    fn free_and_total(&self) -> Option<(u64, u64)> {
        None
    }
}

/// One file of a [`Disk`].
pub trait DiskFile: Debug + Send + Sync + 'static {
    /// Returns the length in bytes.
    fn size(&self) -> io::Result<u64>;
    /// Fills `out` from `offset`. Returns `UnexpectedEof` beyond the end.
    fn read_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()>;
    /// Writes all of `data` at `offset`. A gap before it reads as zeros. After an error, any part
    /// may have been written.
    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()>;
    /// Cuts the file, or extends it with zeros.
    fn set_size(&self, size: u64) -> io::Result<()>;
    /// Makes content and length durable (`fdatasync`). After an error, the data since the last
    /// success may be lost, even if a second call succeeds.
    fn sync(&self) -> io::Result<()>;
    /// Advises that the file will not be read soon, so its synced data need not stay in memory.
    fn drop_cache(&self) {}
}

/// A directory of the file system. It is created if it is missing, and only its owner can read it.
#[derive(Debug, Clone)]
pub struct DirDisk {
    path: PathBuf,
    is_read_only: bool,
}

/// The name of the file whose lock shows that the directory is in use.
const LOCK_NAME: &str = "lock";

impl DirDisk {
    /// Opens a disk in `path`, which is created if it is missing. `Store::open` locks it.
    pub fn new(path: impl Into<PathBuf>) -> io::Result<Self> {
        let path = path.into();
        system::create_private_dir(&path)?;
        Ok(Self { path, is_read_only: false })
    }

    /// Returns a disk that opens its files only for reading, and creates nothing.
    pub(crate) fn read_only(path: PathBuf) -> Self {
        Self { path, is_read_only: true }
    }

    /// Returns the directory that holds the files.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Disk for DirDisk {
    type File = DirFile;
    type Lock = DirLock;

    fn lock(&self) -> io::Result<Option<DirLock>> {
        let file = open_private(&self.path.join(LOCK_NAME))?;
        match file.try_lock() {
            Ok(()) => Ok(Some(DirLock { _file: file })),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    fn open(&self, name: &str) -> io::Result<DirFile> {
        let path = self.path.join(name);
        Ok(DirFile { file: if self.is_read_only { File::open(path)? } else { open_private(&path)? } })
    }

    fn names(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in std::fs::read_dir(&self.path)? {
            let entry = entry?;
            if let (true, Ok(name)) = (entry.file_type()?.is_file(), entry.file_name().into_string()) {
                names.push(name);
            }
        }
        Ok(names)
    }

    fn length(&self, name: &str) -> io::Result<Option<u64>> {
        match std::fs::metadata(self.path.join(name)) {
            Ok(metadata) => Ok(Some(metadata.len())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        patiently(|| std::fs::rename(self.path.join(from), self.path.join(to)))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        patiently(|| std::fs::remove_file(self.path.join(name)))
    }

    fn free_and_total(&self) -> Option<(u64, u64)> {
        system::free_and_total(&self.path)
    }

    fn sync_names(&self) -> io::Result<()> {
        system::sync_dir(&self.path)
    }
}

/// The advisory lock on a [`DirDisk`]. The system frees it when the process ends in any way.
#[derive(Debug)]
pub struct DirLock {
    _file: File,
}

/// A file of a [`DirDisk`].
#[derive(Debug)]
pub struct DirFile {
    file: File,
}

impl DiskFile for DirFile {
    fn drop_cache(&self) {
        system::drop_cache(&self.file);
    }

    fn size(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn read_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        system::read_exact_at(&self.file, offset, out)
    }

    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        system::write_all_at(&self.file, offset, data)
    }

    fn set_size(&self, size: u64) -> io::Result<()> {
        self.file.set_len(size)
    }

    fn sync(&self) -> io::Result<()> {
        system::sync_data(&self.file)
    }
}

/// Opens a file that only its owner can read, since local facts include secret keys.
fn open_private(path: &Path) -> io::Result<File> {
    patiently(|| system::private_options().read(true).write(true).create(true).truncate(false).open(path))
}
