//! Finds the files of the mount: those of the folder, and those whose content is on other devices.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{File, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cs_folder::RESERVED;
use cs_proto::api::AbsentEntry;
use fuser::asynchronous::Result;
use fuser::{Errno, FileAttr, FileHandle, FileType, INodeNo};

use crate::mount::content::Content;
use crate::mount::folder::Folder;
use crate::mount::inodes::{Identity, Inodes};
use crate::mount::space::{LIST_AGE, Space, lock};

/// If a name is not in a cached list that is older than this, the list is requested again. The file
/// may have left the folder a moment ago.
const NEW: Duration = Duration::from_millis(50);

/// The kind of an absent entry that is a document.
pub(crate) const DOCUMENT: &str = "document";

/// Something that a program has open.
#[derive(Debug)]
pub(crate) enum Open {
    /// A file in the folder.
    Here(File),
    /// A file whose content is elsewhere.
    Absent(Arc<Content>),
    /// The text of a document that has no file in the folder.
    Text(Vec<u8>),
    /// The names in a directory when it was opened.
    Directory(Vec<(OsString, FileType, u64)>),
}

/// The place at which something was found.
#[derive(Debug)]
pub(crate) enum Found {
    Here(Metadata),
    Absent(AbsentEntry),
}

#[derive(Debug)]
pub(crate) struct Mounted {
    pub(crate) space: Arc<Space>,
    /// `None` if the space has no folder on this device. Then nothing can be changed.
    folder: Option<Folder>,
    pub(crate) inodes: Mutex<Inodes>,
    /// The open files and directories by handle, each with its inode number.
    open: Mutex<BTreeMap<u64, (u64, Arc<Open>)>>,
    /// The permission bits that files do not get.
    umask: u32,
    mounted_at: SystemTime,
}

impl Mounted {
    pub(crate) fn new(space: Arc<Space>, folder: Option<Folder>, umask: u32) -> Self {
        let (inodes, open) = (Mutex::new(Inodes::new()), Mutex::default());
        Self { space, folder, inodes, open, umask, mounted_at: SystemTime::now() }
    }

    /// Returns the path of an inode.
    pub(crate) fn path(&self, number: INodeNo) -> Result<PathBuf> {
        lock(&self.inodes).path(number.0).map(Path::to_owned).ok_or(Errno::ESTALE)
    }

    /// Returns the path of a name in a directory. Fails for `.cosync`, which the mount hides.
    pub(crate) fn below(&self, parent: INodeNo, name: &OsStr) -> Result<PathBuf> {
        if name == RESERVED {
            return Err(Errno::ENOENT);
        }
        Ok(self.path(parent)?.join(name))
    }

    pub(crate) fn folder(&self) -> Result<&Folder> {
        self.folder.as_ref().ok_or(Errno::EROFS)
    }

    pub(crate) async fn find(&self, path: &Path) -> Result<Found> {
        if let Some(folder) = &self.folder
            && let Some(stat) = folder.stat(path)?
        {
            return Ok(Found::Here(stat));
        }
        let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else {
            // The top of a space without a folder, or of one whose folder was removed.
            let top = AbsentEntry::default();
            return Ok(Found::Absent(top));
        };
        for age in [LIST_AGE, NEW] {
            let list = self.space.list(parent, age).await?;
            if let Some(entry) = list.iter().find(|entry| name == entry.name.as_str()) {
                return Ok(Found::Absent(entry.clone()));
            }
        }
        Err(Errno::ENOENT)
    }

    /// Returns the attributes of a file or directory, without its inode number.
    fn attributes(&self, found: &Found) -> Result<FileAttr> {
        match found {
            Found::Here(stat) => {
                let attr = FileAttr::try_from(stat)?;
                // Directories report a link count of 1. From any other count, some programs would
                // infer the number of subdirectories.
                let nlink = if attr.kind == FileType::Directory { 1 } else { attr.nlink };
                Ok(FileAttr { nlink, ..attr })
            }
            Found::Absent(entry) => {
                let kind = kind(entry);
                let is_dated = kind == FileType::RegularFile;
                let time = if is_dated { time(entry.modified_unix_ns) } else { self.mounted_at };
                let default = if kind == FileType::Directory { 0o777 } else { 0o666 };
                let mode = if entry.mode == 0 { default } else { entry.mode };
                Ok(FileAttr {
                    ino: INodeNo(0),
                    size: if kind == FileType::Symlink { entry.target.len() as u64 } else { entry.size },
                    // With 0 blocks, some programs would treat the file as all zeros.
                    blocks: entry.size.div_ceil(512),
                    atime: time,
                    mtime: time,
                    ctime: time,
                    crtime: time,
                    kind,
                    perm: if kind == FileType::Symlink { 0o777 } else { (mode & !self.umask) as u16 },
                    nlink: 1,
                    uid: rustix::process::getuid().as_raw(),
                    gid: rustix::process::getgid().as_raw(),
                    rdev: 0,
                    blksize: 128 << 10,
                    flags: 0,
                })
            }
        }
    }

    /// Returns the attributes of a path with its inode number, and counts one reference by the
    /// kernel.
    pub(crate) async fn entry(&self, path: &Path) -> Result<FileAttr> {
        let found = self.find(path).await?;
        let attr = self.attributes(&found)?;
        let number = lock(&self.inodes).look_up(path, identity(&found));
        Ok(FileAttr { ino: INodeNo(number), ..attr })
    }

    /// Returns the present attributes of a file. If the file was replaced or removed, they come
    /// from an open handle.
    pub(crate) async fn attributes_of(&self, number: INodeNo) -> Result<FileAttr> {
        let path = lock(&self.inodes).path(number.0).map(Path::to_owned);
        let found = match path {
            Some(path) => self.find(&path).await.ok(),
            None => None,
        };
        let is_same = |found: &Found| lock(&self.inodes).identity(number.0) == Some(&identity(found));
        let attr = match found.filter(is_same) {
            Some(found) => self.attributes(&found)?,
            None => self.attributes_of_open(number)?,
        };
        Ok(FileAttr { ino: number, ..attr })
    }

    fn attributes_of_open(&self, number: INodeNo) -> Result<FileAttr> {
        let open: Vec<Arc<Open>> = lock(&self.open)
            .values()
            .filter(|(of, _)| *of == number.0)
            .map(|(_, open)| Arc::clone(open))
            .collect();
        let absent = |size: u64| {
            let mut entry = AbsentEntry::default();
            (entry.kind, entry.size) = ("file".to_owned(), size);
            Some(Found::Absent(entry))
        };
        let found = open.iter().find_map(|open| match open.as_ref() {
            Open::Here(file) => file.metadata().ok().map(Found::Here),
            Open::Absent(content) => absent(content.size()),
            Open::Text(text) => absent(text.len() as u64),
            Open::Directory(_) => None,
        });
        // The kernel then looks the path up again.
        self.attributes(&found.ok_or(Errno::ESTALE)?)
    }

    /// Gets a file or directory into the folder, so that it can be changed there.
    pub(crate) async fn bring(&self, path: &Path) -> Result<()> {
        let (found, folder) = (self.find(path).await?, self.folder()?);
        match found {
            Found::Here(_) => Ok(()),
            Found::Absent(entry) if kind(&entry) == FileType::Directory => Ok(folder.make_dirs(path)?),
            Found::Absent(_) => self.space.fetch(path, || Ok(folder.stat(path)?.is_some())).await,
        }
    }

    /// The same as [`Self::bring`] for an inode. The file keeps its inode number.
    pub(crate) async fn bring_number(&self, number: INodeNo) -> Result<PathBuf> {
        let path = self.path(number)?;
        self.bring(&path).await?;
        if let Some(stat) = self.folder()?.stat(&path)? {
            lock(&self.inodes).arrived(number.0, identity(&Found::Here(stat)));
        }
        Ok(path)
    }

    /// Prepares the creation of something at a path, and returns the folder.
    pub(crate) async fn prepare(&self, path: &Path) -> Result<&Folder> {
        let folder = self.folder()?;
        match self.find(path).await {
            Err(Errno::ENOENT) => {}
            Ok(_) => return Err(Errno::EEXIST),
            Err(error) => return Err(error),
        }
        if let Some(parent) = path.parent() {
            folder.make_dirs(parent)?;
        }
        Ok(folder)
    }

    pub(crate) fn keep_open(&self, number: u64, open: Open) -> FileHandle {
        let mut all = lock(&self.open);
        let handle = all.last_key_value().map_or(1, |(last, _)| last + 1);
        all.insert(handle, (number, Arc::new(open)));
        FileHandle(handle)
    }

    pub(crate) fn close(&self, handle: FileHandle) {
        lock(&self.open).remove(&handle.0);
    }

    pub(crate) fn opened(&self, handle: FileHandle) -> Result<Arc<Open>> {
        lock(&self.open).get(&handle.0).map(|(_, open)| Arc::clone(open)).ok_or(Errno::EBADF)
    }

    pub(crate) fn file<O>(
        &self,
        handle: FileHandle,
        use_it: impl FnOnce(&File) -> std::io::Result<O>,
    ) -> Result<O> {
        match self.opened(handle)?.as_ref() {
            Open::Here(file) => Ok(use_it(file)?),
            _ => Err(Errno::EBADF),
        }
    }

    /// Returns the names in a directory, with those that only other devices have.
    pub(crate) async fn names(&self, path: &Path) -> Result<Vec<(OsString, FileType, u64)>> {
        let mut names = BTreeMap::new();
        let here = self.folder.as_ref().map(|folder| folder.list(path)).transpose()?.unwrap_or_default();
        let absent = self.space.list(path, LIST_AGE).await?;
        let inodes = lock(&self.inodes);
        for entry in absent.iter() {
            let found = Found::Absent(entry.clone());
            let number = inodes.number(&path.join(&entry.name), &identity(&found));
            names.insert(OsString::from(&entry.name), (kind(entry), number));
        }
        for (name, kind, number) in here {
            let identity =
                if kind == FileType::Directory { Identity::Directory } else { Identity::Here(number) };
            let number = inodes.number(&path.join(&name), &identity);
            names.insert(name, (kind, number));
        }
        names.remove(OsStr::new(RESERVED));
        Ok(names.into_iter().map(|(name, (kind, number))| (name, kind, number)).collect())
    }
}

pub(crate) fn kind(entry: &AbsentEntry) -> FileType {
    match entry.kind.as_str() {
        "file" | DOCUMENT => FileType::RegularFile,
        "link" => FileType::Symlink,
        _ => FileType::Directory,
    }
}

pub(crate) fn identity(found: &Found) -> Identity {
    match found {
        Found::Here(stat) if stat.is_dir() => Identity::Directory,
        Found::Here(stat) => Identity::Here(stat.ino()),
        Found::Absent(entry) if kind(entry) == FileType::Directory => Identity::Directory,
        Found::Absent(entry) => Identity::Absent(entry.version.clone()),
    }
}

fn time(unix_ns: i64) -> SystemTime {
    let span = Duration::from_nanos(unix_ns.unsigned_abs());
    if unix_ns < 0 { UNIX_EPOCH - span } else { UNIX_EPOCH + span }
}
