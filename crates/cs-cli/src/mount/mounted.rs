//! Finds the files of the mount: those of the folder, and those whose content is on other devices.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{File, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cs_folder::RESERVED;
use cs_proto::api::AbsentEntry;
use fuser::asynchronous::{OpenResponse, Result};
use fuser::{Errno, FileAttr, FileHandle, FileType, FopenFlags, INodeNo, Notifier};
use rustix::fs::OFlags;

use crate::mount::content::Content;
use crate::mount::folder::{Folder, reopen};
use crate::mount::handles::{Handles, Names, Open};
use crate::mount::inodes::{Identity, Inodes, Stamp};
use crate::mount::locks::Locks;
use crate::mount::renaming::bring_all;
use crate::mount::space::{LIST_AGE, Space, lock};

/// If a name is not in a cached list that is older than this, the list is requested again. The file
/// may have left the folder a moment ago.
const NEW: Duration = Duration::from_millis(50);

/// The most versions of an absent file that one `open` tries.
const OPEN_TRIES: usize = 20;

/// The kind of an absent entry that is a document.
const DOCUMENT: &str = "document";

/// The place at which something was found.
#[derive(Debug)]
pub(crate) enum Found {
    Here(Metadata),
    Absent(AbsentEntry),
}

impl Found {
    pub(crate) fn is_dir(&self) -> bool {
        match self {
            Self::Here(stat) => stat.is_dir(),
            Self::Absent(entry) => kind(entry) == FileType::Directory,
        }
    }

    fn identity(&self) -> Identity {
        match self {
            Self::Here(stat) if stat.is_dir() => Identity::Directory(Some(stat.ino())),
            Self::Here(stat) => Identity::Here(stat.ino()),
            Self::Absent(_) if self.is_dir() => Identity::Directory(None),
            Self::Absent(entry) => Identity::Absent(Some(entry.version.clone()), self.stamp()),
        }
    }

    fn stamp(&self) -> Stamp {
        match self {
            Self::Here(stat) => {
                (stat.len(), stat.mtime().saturating_mul(1_000_000_000).saturating_add(stat.mtime_nsec()))
            }
            Self::Absent(entry) => (entry.size, entry.modified_unix_ns),
        }
    }
}

#[derive(Debug)]
pub(crate) struct Mounted {
    pub(crate) space: Arc<Space>,
    /// `None` if the space has no folder on this device. Then nothing can be changed.
    folder: Option<Folder>,
    pub(crate) inodes: Mutex<Inodes>,
    pub(crate) handles: Mutex<Handles>,
    pub(crate) locks: Mutex<Locks>,
    /// Sends notices to the kernel, once the directory is mounted.
    pub(crate) kernel: Arc<OnceLock<Notifier>>,
    /// The permission bits that files do not get.
    umask: u32,
    mounted_at: SystemTime,
}

impl Mounted {
    pub(crate) fn new(space: Arc<Space>, folder: Option<Folder>, umask: u32) -> Self {
        let (inodes, handles, locks) = (Mutex::new(Inodes::new()), Mutex::default(), Mutex::default());
        Self {
            space,
            folder,
            inodes,
            handles,
            locks,
            kernel: Arc::default(),
            umask,
            mounted_at: SystemTime::now(),
        }
    }

    /// Returns the path of a name in a directory. Fails for `.cosync`, which the mount hides.
    pub(crate) fn below(&self, parent: INodeNo, name: &OsStr) -> Result<PathBuf> {
        if name == RESERVED {
            return Err(Errno::ENOENT);
        }
        let dir = self.path(parent)?;
        match self.here(&dir)? {
            Some(found) if !self.recognise(parent.0, &dir, &found) => Err(Errno::ESTALE),
            _ => Ok(dir.join(name)),
        }
    }

    /// Returns the path at which an inode was last seen.
    pub(crate) fn path(&self, number: INodeNo) -> Result<PathBuf> {
        lock(&self.inodes).path(number.0).map(Path::to_owned).ok_or(Errno::ESTALE)
    }

    /// Finds an inode at its path. Fails with `ESTALE` if another file is there now. The kernel then
    /// looks the path up again.
    pub(crate) async fn locate(&self, number: INodeNo) -> Result<(PathBuf, Found)> {
        let path = self.path(number)?;
        match self.find(&path).await {
            Ok(found) if self.recognise(number.0, &path, &found) => Ok((path, found)),
            Ok(_) | Err(Errno::ENOENT) => Err(Errno::ESTALE),
            Err(error) => Err(error),
        }
    }

    /// Returns whether an inode is the file that was found at its path. If its content has arrived,
    /// its readers get the file in the folder, so that they see later writes.
    fn recognise(&self, number: u64, path: &Path, found: &Found) -> bool {
        let is_same = lock(&self.inodes).recognise(number, found.identity(), found.stamp());
        if let (true, Found::Here(stat), Some(folder)) = (is_same, found, &self.folder) {
            let mut handles = lock(&self.handles);
            let absent =
                handles.of(number).filter(|(_, open)| matches!(***open, Open::Absent(..) | Open::Text(..)));
            for handle in absent.map(|(handle, _)| handle).collect::<Vec<_>>() {
                let is_found = |file: &File| file.metadata().is_ok_and(|now| now.ino() == stat.ino());
                let pinned = folder.pin(path).ok().flatten().filter(is_found);
                if let Some(Ok(file)) = pinned.map(|file| reopen(&file, OFlags::RDONLY)) {
                    handles.replace(number, handle, Open::Here(file));
                }
            }
        }
        is_same
    }

    pub(crate) fn folder(&self) -> Result<&Folder> {
        self.folder.as_ref().ok_or(Errno::EROFS)
    }

    fn here(&self, path: &Path) -> Result<Option<Found>> {
        Ok(self.folder.as_ref().map(|folder| folder.stat(path)).transpose()?.flatten().map(Found::Here))
    }

    pub(crate) async fn find(&self, path: &Path) -> Result<Found> {
        for age in [LIST_AGE, NEW] {
            if let Some(found) = self.here(path)? {
                return Ok(found);
            } else if path.parent().is_none() {
                // The top of a space without a folder, or of one whose folder was removed.
                return Ok(Found::Absent(AbsentEntry::default()));
            } else if let Some(entry) = self.listed(path, age).await? {
                return Ok(Found::Absent(entry));
            }
        }
        // The file may have arrived while the node was asked.
        self.here(path)?.ok_or(Errno::ENOENT)
    }

    /// Returns the entry of a path if the node lists it as absent, by a list of at most this age.
    pub(crate) async fn listed(&self, path: &Path, age: Duration) -> Result<Option<AbsentEntry>> {
        let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else { return Ok(None) };
        let list = self.space.list(parent, age).await?;
        let at = list.binary_search_by(|entry| OsStr::new(&entry.name).cmp(name));
        Ok(at.ok().and_then(|at| list.get(at)).cloned())
    }

    /// Returns the attributes of a file or directory, without its inode number.
    pub(crate) fn attributes(&self, found: &Found) -> Result<FileAttr> {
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
        let known = lock(&self.inodes).at(path);
        if let Some(number) = known {
            self.recognise(number, path, &found);
        }
        let number = lock(&self.inodes).look_up(path, found.identity());
        Ok(FileAttr { ino: INodeNo(number), ..attr })
    }

    /// Returns the present attributes of a file. Those of an open file come from its handle, since
    /// it may have been replaced or removed.
    pub(crate) async fn attributes_of(&self, number: INodeNo) -> Result<FileAttr> {
        if let Ok(path) = self.path(number)
            && let Some(found) = self.here(&path)?
        {
            // Its content may have arrived.
            self.recognise(number.0, &path, &found);
        }
        let open = lock(&self.handles).of(number.0).next().map(|(_, open)| Arc::clone(open));
        let found = match open.as_deref() {
            Some(Open::Here(file)) => Found::Here(file.metadata()?),
            Some(Open::Absent(entry, _) | Open::Text(entry, _)) => Found::Absent(entry.clone()),
            Some(Open::Directory(_)) => match self.locate(number).await {
                Err(Errno::ESTALE) => Found::Absent(AbsentEntry::default()),
                located => located?.1,
            },
            None => self.locate(number).await?.1,
        };
        Ok(FileAttr { ino: number, ..self.attributes(&found)? })
    }

    /// Returns a descriptor of exactly this inode in the folder, so that it can be changed there.
    /// Fetches it first if it is absent.
    pub(crate) async fn bring(&self, number: INodeNo) -> Result<File> {
        let is_here = |open: &&Arc<Open>| matches!(***open, Open::Here(_));
        let open = lock(&self.handles).of(number.0).map(|(_, open)| open).find(is_here).cloned();
        if let Some(Open::Here(file)) = open.as_deref() {
            return Ok(file.try_clone()?);
        }
        let (folder, (path, found)) = (self.folder()?, self.locate(number).await?);
        match found {
            Found::Here(_) => {}
            _ if found.is_dir() => folder.make_dirs(&path)?,
            _ => self.space.fetch(&path, || Ok(folder.stat(&path)?.is_some())).await?,
        }
        let file = folder.pin(&path)?.ok_or(Errno::ESTALE)?;
        let is_same = self.recognise(number.0, &path, &Found::Here(file.metadata()?));
        is_same.then_some(file).ok_or(Errno::ESTALE)
    }

    /// Opens a file. Only one that is opened for writing is fetched.
    pub(crate) async fn open_file(&self, number: INodeNo, flags: OFlags) -> Result<Open> {
        let only_reads = flags & OFlags::ACCMODE == OFlags::RDONLY;
        let located = if only_reads { self.locate(number).await.ok() } else { None };
        let Some((path, Found::Absent(mut entry))) = located else {
            return Ok(Open::Here(reopen(&self.bring(number).await?, flags)?));
        };
        for _ in 0..OPEN_TRIES {
            if let Some(open) = self.open_absent(&path, &entry).await? {
                return Ok(open);
            }
            self.space.changed();
            let newer = self.listed(&path, LIST_AGE).await?.filter(|it| kind(it) == FileType::RegularFile);
            // Programs that have the former version open keep the inode.
            entry =
                newer.filter(|_| lock(&self.handles).of(number.0).next().is_none()).ok_or(Errno::ESTALE)?;
            lock(&self.inodes).renew(number.0, Found::Absent(entry.clone()).identity());
        }
        Err(Errno::ESTALE)
    }

    /// Opens a version of an absent file. `None` if it is not the newest one any more.
    ///
    /// Its author may have overwritten it already, and report the next version in a moment. So this
    /// waits for the first chunk, or for that report.
    async fn open_absent(&self, path: &Path, entry: &AbsentEntry) -> Result<Option<Open>> {
        if entry.kind == DOCUMENT {
            let content = self.space.document(path).await.map_err(stale_if_gone)?;
            let text = content.bytes().ok_or(Errno::EIO)?;
            return Ok((content.at == entry.version).then(|| Open::Text(entry.clone(), text)));
        }
        let layout = self.space.layout(path).await.map_err(stale_if_gone)?;
        if layout.version != entry.version {
            return Ok(None);
        }
        let content = Content::new(Arc::clone(&self.space), layout);
        let superseded = async {
            loop {
                tokio::time::sleep(NEW).await;
                if !self.space.layout(path).await.is_ok_and(|now| now.version == entry.version) {
                    break;
                }
            }
        };
        Ok(tokio::select! {
            () = content.fetch_first() => Some(Open::Absent(entry.clone(), Arc::clone(&content))),
            () = superseded => None,
        })
    }

    /// Prepares the creation of something at a path, and returns the folder.
    pub(crate) async fn prepare(&self, path: &Path) -> Result<&Folder> {
        let folder = self.folder()?;
        match self.find(path).await {
            Err(Errno::ENOENT) => {}
            Ok(_) => return Err(Errno::EEXIST),
            Err(error) => return Err(error),
        }
        // The node writes nothing to a repository while git holds a lock there. So the repository
        // must be here before git locks it.
        let repository = path.parent().filter(|dir| dir.ends_with(".git"));
        if let Some(dir) = repository.filter(|_| path.extension().is_some_and(|it| it == "lock"))
            && !self.space.list(dir, LIST_AGE).await?.is_empty()
        {
            bring_all(self, dir).await?;
        }
        if let Some(parent) = path.parent() {
            folder.make_dirs(parent)?;
        }
        Ok(folder)
    }

    pub(crate) fn keep_open(&self, number: INodeNo, open: Open) -> OpenResponse {
        OpenResponse::new(FileHandle(lock(&self.handles).add(number.0, open)), FopenFlags::empty())
    }

    pub(crate) fn opened(&self, number: INodeNo, handle: FileHandle) -> Result<Arc<Open>> {
        lock(&self.handles).get(number.0, handle.0).ok_or(Errno::EBADF)
    }

    /// Uses the file in the folder that a handle stands for. Fails if the file is absent.
    pub(crate) fn file<O>(
        &self,
        number: INodeNo,
        handle: FileHandle,
        use_it: impl FnOnce(&File) -> std::io::Result<O>,
    ) -> Result<O> {
        match self.opened(number, handle)?.as_ref() {
            Open::Here(file) => Ok(use_it(file)?),
            _ => Err(Errno::EBADF),
        }
    }

    /// Returns the names in a directory, with those that only other devices have.
    pub(crate) async fn names(&self, path: &Path) -> Result<Names> {
        let mut names = BTreeMap::new();
        // In this order, a file that arrives meanwhile is in one of the two lists.
        let absent = self.space.list(path, LIST_AGE).await?;
        let here = self.folder.as_ref().map(|folder| folder.list(path)).transpose()?.unwrap_or_default();
        let inodes = lock(&self.inodes);
        for entry in absent.iter() {
            let number = inodes.number(&path.join(&entry.name), &Found::Absent(entry.clone()).identity());
            names.insert(OsString::from(&entry.name), (kind(entry), number));
        }
        for (name, kind, number) in here {
            let identity = if kind == FileType::Directory {
                Identity::Directory(Some(number))
            } else {
                Identity::Here(number)
            };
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

/// Makes the kernel look a path up again, if the node does not know it any more.
fn stale_if_gone(error: Errno) -> Errno {
    if error == Errno::ENOENT { Errno::ESTALE } else { error }
}

fn time(unix_ns: i64) -> SystemTime {
    let span = Duration::from_nanos(unix_ns.unsigned_abs());
    if unix_ns < 0 { UNIX_EPOCH - span } else { UNIX_EPOCH + span }
}
