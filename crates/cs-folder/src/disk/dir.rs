//! The real directory of a shared folder. The calls of each system are in `system`.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use crate::disk::system::{self, Found, Open, Root, Search};
use crate::disk::unsynced::Unsynced;
use crate::disk::{Lodging, OpenNames, Rename, Vfs, VfsFile};
use crate::values::{Kind, RelPath, Stat, Traits, VfsError};

/// Maximum number of files and directories that are synced one by one, if the system can also sync
/// a whole disk.
const SYNC_SINGLY: usize = 64;

/// A directory of the real file system.
#[derive(Debug)]
pub struct DirVfs {
    path: PathBuf,
    lodging: Option<Lodging>,
    /// Empty while the folder is idle, since an open directory prevents unmounting its disk.
    root: Box<OnceLock<Root>>,
    traits: Traits,
    /// Inodes of files that had more than one name.
    linked: Box<Mutex<BTreeSet<u64>>>,
    /// Begins again with each [`Vfs::reopen`], so that each flush sees the programs of its moment.
    search: Box<Mutex<Search>>,
    unsynced: Arc<Unsynced>,
}

impl DirVfs {
    /// Opens an existing directory. Its own path may go through symbolic links, since the user
    /// chose it. The path may be that of a [`Lodging`].
    pub fn open(path: impl Into<PathBuf>) -> Result<Self, VfsError> {
        let place = path.into();
        let (path, lodging) = Lodging::split(&place);
        let root = Root::open(path)?;
        let (traits, root) = (root.traits(), Box::new(root.into()));
        Ok(Self {
            path: path.to_owned(),
            lodging,
            root,
            traits,
            linked: Box::default(),
            search: Box::default(),
            unsynced: Arc::default(),
        })
    }

    /// Returns the path of the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    fn root(&self) -> Result<&Root, VfsError> {
        if let Some(root) = self.root.get() {
            return Ok(root);
        }
        let root = Root::open(&self.path)?;
        Ok(self.root.get_or_init(|| root))
    }

    fn real<'a>(&self, path: &'a RelPath) -> Cow<'a, RelPath> {
        Lodging::real(self.lodging.as_ref(), path)
    }

    /// Notes whether a file has other names, and returns its stat.
    fn note_links(&self, Found { stat, is_linked, .. }: Found) -> Stat {
        if stat.kind == Kind::File && stat.inode != 0 {
            let mut linked = self.linked.lock().unwrap_or_else(PoisonError::into_inner);
            if is_linked {
                linked.insert(stat.inode);
            } else {
                linked.remove(&stat.inode);
            }
        }
        stat
    }

    fn open_file(&self, path: &RelPath, how: Open) -> Result<DirFile, VfsError> {
        let path = &*self.real(path);
        let file = self.root()?.open_file(path, how)?;
        Ok(DirFile { file, path: path.clone(), unsynced: Arc::clone(&self.unsynced) })
    }

    /// Syncs files and directories. With very many paths, syncs the whole file system instead. That
    /// is faster then, although it also waits for data of other programs.
    fn sync_paths(
        &self,
        files: &BTreeSet<RelPath>,
        dirs: &BTreeSet<Option<RelPath>>,
    ) -> Result<(), VfsError> {
        let (root, count) = (self.root()?, files.len() + dirs.len());
        if count == 0 {
            return Ok(());
        }
        if count > SYNC_SINGLY
            && let Some(synced) = root.sync_disk()
        {
            return synced;
        }
        // A path that was removed meanwhile is skipped: syncing its directory is enough.
        let unless_gone = |written| match written {
            Err(
                VfsError::NotFound | VfsError::NotDirectory | VfsError::NotFile | VfsError::OtherFileSystem,
            ) => Ok(()),
            written => written,
        };
        files.iter().try_for_each(|path| unless_gone(root.write_out_file(path)))?;
        dirs.iter().try_for_each(|dir| unless_gone(root.write_out_dir(dir.as_ref())))?;
        root.flush_drive()
    }
}

impl Vfs for DirVfs {
    type File = DirFile;

    fn traits(&self) -> Traits {
        self.traits
    }

    fn reopen(&mut self) -> Result<(), VfsError> {
        let root = Root::open(&self.path)?;
        (self.traits, *self.root) = (root.traits(), root.into());
        *self.search = Mutex::default();
        Ok(())
    }

    fn release(&mut self) {
        self.root.take();
    }

    fn around_with(&self, name: &str) -> Option<(Self, RelPath)> {
        let top = self.path.ancestors().skip(1).find(|dir| dir.join(name).is_dir())?;
        Self::open(top).ok().zip(RelPath::inside(top, &self.path))
    }

    fn is_in_use(&self, path: &RelPath) -> bool {
        let mut search = self.search.lock().unwrap_or_else(PoisonError::into_inner);
        self.root().is_ok_and(|root| search.finds(root, &self.real(path)))
    }

    fn may_be_in_use(&self, stat: &Stat) -> bool {
        self.search.lock().unwrap_or_else(PoisonError::into_inner).may_find(stat.inode)
    }

    fn reserve(&self, path: &RelPath) -> Result<Option<DirFile>, VfsError> {
        let path = self.real(path).into_owned();
        Ok(self.root()?.reserve(&path)?.map(|file| DirFile {
            file,
            path,
            unsynced: Arc::clone(&self.unsynced),
        }))
    }

    fn inode_of_placeholder(&self, path: &RelPath) -> Option<u64> {
        Some(self.root().ok()?.find(&self.real(path)).ok()?.stat.inode)
    }

    fn has_other_names(&self, stat: &Stat) -> bool {
        let linked = self.linked.lock().unwrap_or_else(PoisonError::into_inner);
        stat.kind == Kind::File && linked.contains(&stat.inode)
    }

    fn stat(&self, path: &RelPath) -> Result<Stat, VfsError> {
        let path = &*self.real(path);
        Ok(self.note_links(self.root()?.find(path)?.local(path)?))
    }

    fn list(&self, dir: Option<&RelPath>) -> Result<Vec<(Vec<u8>, Stat)>, VfsError> {
        let mut entries = Vec::new();
        self.visit(dir, &mut |name, stat| entries.push((name.to_vec(), stat)))?;
        Ok(entries)
    }

    fn visit(&self, dir: Option<&RelPath>, visit: &mut dyn FnMut(&[u8], Stat)) -> Result<(), VfsError> {
        let mut all = Ok(());
        self.visit_each(dir, |name, stat| all = all.and(stat.map(|stat| visit(name, stat))))?;
        all
    }

    fn visit_each(
        &self,
        dir: Option<&RelPath>,
        mut visit: impl FnMut(&[u8], Result<Stat, VfsError>),
    ) -> Result<(), VfsError> {
        self.root()?.visit(dir.map(|dir| self.real(dir)).as_deref(), |name, found| {
            let found =
                found.and_then(|found| match found.is_placeholder.then(|| RelPath::under(dir, name)) {
                    Some(Ok(path)) => found.local(&path),
                    _ => Ok(found),
                });
            visit(name, found.map(|found| self.note_links(found)))
        })
    }

    fn is_listed(&self, path: &RelPath) -> bool {
        let path = &*self.real(path);
        self.root().is_ok_and(|root| root.is_listed(path))
    }

    fn open(&self, path: &RelPath) -> Result<DirFile, VfsError> {
        self.open_file(path, Open::Read)
    }

    fn open_or_create(&self, path: &RelPath) -> Result<DirFile, VfsError> {
        let path = &*self.real(path);
        self.unsynced.name(path);
        self.open_file(path, Open::Write)
    }

    fn make_dir(&self, path: &RelPath) -> Result<(), VfsError> {
        let path = &*self.real(path);
        self.root()?.make_dir(path).inspect(|()| self.unsynced.name(path))
    }

    fn make_link(&self, path: &RelPath, target: &[u8]) -> Result<(), VfsError> {
        let path = &*self.real(path);
        self.root()?.make_link(path, target).inspect(|()| self.unsynced.name(path))
    }

    fn read_link(&self, path: &RelPath) -> Result<Vec<u8>, VfsError> {
        let path = &*self.real(path);
        self.root()?.read_link(path)
    }

    fn remove_file(&self, path: &RelPath) -> Result<(), VfsError> {
        let path = &*self.real(path);
        self.root()?.remove_file(path).inspect(|()| self.unsynced.name(path))
    }

    fn remove_dir(&self, path: &RelPath) -> Result<(), VfsError> {
        let path = &*self.real(path);
        self.root()?.remove_dir(path).inspect(|()| self.unsynced.name(path))
    }

    fn rename(&self, from: &RelPath, to: &RelPath, how: Rename) -> Result<(), VfsError> {
        let (from, to) = (&*self.real(from), &*self.real(to));
        if how == Rename::Exchange && !self.traits.exchanges {
            return Err(VfsError::Unsupported);
        }
        self.root()?.rename(from, to, how).inspect(|()| self.unsynced.renamed(from, to, how))
    }

    fn sync(&self) -> Result<(), VfsError> {
        let (files, dirs) = self.unsynced.take();
        self.sync_paths(&files, &dirs).inspect_err(|_| self.unsynced.put_back(files, dirs))
    }

    fn must_last(&self, path: &RelPath) {
        let path = &*self.real(path);
        self.unsynced.written(path);
        self.unsynced.name(path);
    }

    fn set_dir_mode(&self, path: &RelPath, mode: u32) -> Result<(), VfsError> {
        let path = &*self.real(path);
        self.root()?.set_dir_mode(path, mode)
    }

    fn inherit_dir(&self, new: &RelPath, old: &RelPath) -> bool {
        let (new, old) = (&*self.real(new), &*self.real(old));
        self.root().and_then(|root| root.inherit_dir(new, old)).unwrap_or(false)
    }

    fn take_defaults(&self, file: &RelPath, dir: Option<&RelPath>) -> Result<bool, VfsError> {
        self.root()?.take_defaults(&self.real(file), dir.map(|dir| self.real(dir)).as_deref())
    }

    fn created_ns(&self, path: &RelPath) -> Option<i64> {
        let path = &*self.real(path);
        self.root().ok()?.created_ns(path)
    }

    fn times_of_dir(&self, dir: &RelPath) -> Option<(i64, i64)> {
        self.root().ok()?.times(&self.real(dir))
    }

    fn open_names(&self, dir: &RelPath) -> OpenNames {
        system::open_names(&self.path, &self.real(dir))
    }

    fn is_moved_file(&self, path: &RelPath, before: &Stat, after: &Stat) -> bool {
        let path = &*self.real(path);
        let clone = Stat { inode: after.inode, mode: after.mode, ..*before };
        before.same_file(after)
            || clone.same_file(after) && self.root().is_ok_and(|root| root.is_in_subvolume(path))
    }

    fn share_blocks(&self, from: &RelPath, to: &RelPath) -> Result<(), VfsError> {
        let (from, to) = (&*self.real(from), &*self.real(to));
        self.must_last(to);
        self.root()?.share_blocks(from, to)
    }

    fn copy(&self, from: &RelPath, to: &RelPath) -> Result<(), VfsError> {
        let (from, to) = (&*self.real(from), &*self.real(to));
        let root = self.root()?;
        root.open_file(from, Open::Read)?.copy_to(&root.open_file(to, Open::Write)?)
    }

    fn free_bytes(&self) -> Option<u64> {
        self.root().ok()?.free_bytes()
    }
}

/// An open file of the real file system.
#[derive(Debug)]
pub struct DirFile {
    file: system::File,
    path: RelPath,
    unsynced: Arc<Unsynced>,
}

impl DirFile {
    /// Returns the file for a change, which the next sync will cover.
    fn changed(&self) -> &system::File {
        self.unsynced.written(&self.path);
        &self.file
    }
}

impl VfsFile for DirFile {
    fn read_at(&self, offset: u64, into: &mut [u8]) -> Result<usize, VfsError> {
        self.file.read_at(offset, into)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<(), VfsError> {
        self.changed().write_at(offset, bytes)
    }

    fn set_len(&self, len: u64) -> Result<(), VfsError> {
        self.changed().set_len(len)
    }

    fn set_meta(&self, mode: u32, mtime_ns: i64) -> Result<(), VfsError> {
        self.changed().set_meta(mode, mtime_ns)
    }

    fn stat(&self) -> Result<Stat, VfsError> {
        self.file.stat()
    }

    fn has_write_lock(&self, offset: u64, len: u64) -> bool {
        self.file.has_write_lock(offset, len)
    }

    fn inherit(&self, from: &Self) -> bool {
        self.changed().inherit(&from.file)
    }
}
