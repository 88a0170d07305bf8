//! Answers the FUSE requests of the kernel.
//!
//! Changes are written to the folder, where the node finds them like any other edit. A file that is
//! not in the folder is fetched before it is changed. Renaming or deleting such a file needs no
//! content, so the mount sends a request to the node instead.

use std::ffi::OsStr;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use fuser::asynchronous::{
    AsyncFilesystem, AttrResponse, DirEntList, DirEntListBuilder, EntryResponse, OpenResponse, ReadResponse,
    RequestContext, Result, SetAttr, StatfsResponse, WriteData,
};
use fuser::{
    Errno, FileHandle, FileType, FopenFlags, Forget, Generation, INodeNo, LockOwner, Mode, OpenAccMode,
    OpenFlags, Owner, RenameFlags, TimeOrNow, WriteFlags,
};
use rustix::fs::OFlags;
use tokio::task::block_in_place;

use crate::mount::content::Content;
use crate::mount::mounted::{DOCUMENT, Found, Mounted, Open, identity, kind};
use crate::mount::space::{LIST_AGE, lock};

/// How long the kernel caches names and attributes. Changes that do not go through the mount appear
/// after at most this time.
const AGE: Duration = Duration::from_secs(1);

impl Mounted {
    async fn answer_entry(&self, path: &Path) -> Result<EntryResponse> {
        Ok(EntryResponse::new(AGE, AGE, self.entry(path).await?, Generation(0)))
    }
}

impl AsyncFilesystem for Mounted {
    async fn lookup(&self, _: &RequestContext, parent: INodeNo, name: &OsStr) -> Result<EntryResponse> {
        self.answer_entry(&self.below(parent, name)?).await
    }

    async fn forget(&self, forgets: &[Forget]) {
        let mut inodes = lock(&self.inodes);
        forgets.iter().for_each(|forget| inodes.forget(forget.ino().0, forget.nlookup()));
    }

    async fn getattr(
        &self,
        _: &RequestContext,
        number: INodeNo,
        _: Option<FileHandle>,
    ) -> Result<AttrResponse> {
        Ok(AttrResponse::new(AGE, self.attributes_of(number).await?))
    }

    async fn setattr(
        &self,
        context: &RequestContext,
        number: INodeNo,
        changes: SetAttr,
        handle: Option<FileHandle>,
        _: bool,
    ) -> Result<AttrResponse> {
        if let (Some(size), Some(handle)) = (changes.size, handle) {
            self.file(handle, |file| file.set_len(size))?;
        } else if let Some(size) = changes.size {
            let path = context.interruptible(self.bring_number(number)).await??;
            self.folder()?.open_file(&path, OFlags::WRONLY)?.set_len(size)?;
        }
        let mode = changes.mode.map(|mode| mode.bits().into());
        let times = [changes.atime, changes.mtime].map(|time| time.map(moment));
        if mode.is_some() || changes.uid.is_some() || changes.gid.is_some() || times != [None, None] {
            let path = context.interruptible(self.bring_number(number)).await??;
            self.folder()?.change(&path, mode, (changes.uid, changes.gid), times)?;
        }
        Ok(AttrResponse::new(AGE, self.attributes_of(number).await?))
    }

    async fn readlink(&self, _: &RequestContext, number: INodeNo) -> Result<PathBuf> {
        let path = self.path(number)?;
        match self.find(&path).await? {
            Found::Here(_) => Ok(self.folder()?.read_link(&path)?),
            Found::Absent(entry) => Ok(PathBuf::from(entry.target)),
        }
    }

    async fn open(
        &self,
        context: &RequestContext,
        number: INodeNo,
        flags: OpenFlags,
        _: bool,
    ) -> Result<OpenResponse> {
        if flags.acc_mode() != OpenAccMode::O_RDONLY {
            context.interruptible(self.bring_number(number)).await??;
        }
        let path = self.path(number)?;
        let found = self.find(&path).await?;
        if lock(&self.inodes).identity(number.0) != Some(&identity(&found)) {
            // Another file is there now. The kernel looks the path up again.
            return Err(Errno::ESTALE);
        }
        let open = match found {
            Found::Here(_) => {
                Open::Here(self.folder()?.open_file(&path, OFlags::from_bits_retain(flags.0 as u32))?)
            }
            Found::Absent(entry) if entry.kind == DOCUMENT => {
                let content = context.interruptible(self.space.document(&path)).await??;
                if content.at != entry.version {
                    self.space.changed();
                    return Err(Errno::ESTALE);
                }
                Open::Text(content.bytes().ok_or(Errno::EIO)?)
            }
            Found::Absent(entry) => {
                let layout = context.interruptible(self.space.layout(&path)).await??;
                if layout.version != entry.version {
                    self.space.changed();
                    return Err(Errno::ESTALE);
                }
                Open::Absent(Content::new(Arc::clone(&self.space), layout))
            }
        };
        Ok(OpenResponse::new(self.keep_open(number.0, open), FopenFlags::empty()))
    }

    async fn create(
        &self,
        _: &RequestContext,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        _: Mode,
        flags: OpenFlags,
        _: bool,
        _: Owner,
    ) -> Result<(EntryResponse, OpenResponse)> {
        let path = self.below(parent, name)?;
        let flags = OFlags::from_bits_retain(flags.0 as u32);
        let folder = self.prepare(&path).await.map_err(|error| match error {
            // The file appeared after the kernel looked for it. `ESTALE` makes the kernel look
            // again and open it.
            Errno::EEXIST if !flags.contains(OFlags::EXCL) => Errno::ESTALE,
            error => error,
        })?;
        let file = folder.create(&path, flags, mode.bits().into())?;
        let attr = self.entry(&path).await?;
        let handle = self.keep_open(attr.ino.0, Open::Here(file));
        let entry = EntryResponse::new(AGE, AGE, attr, Generation(0));
        Ok((entry, OpenResponse::new(handle, FopenFlags::empty())))
    }

    async fn read(
        &self,
        context: &RequestContext,
        _: INodeNo,
        handle: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
    ) -> Result<ReadResponse> {
        match self.opened(handle)?.as_ref() {
            Open::Absent(content) => {
                return Ok(ReadResponse::new(context.interruptible(content.read(offset, size)).await??));
            }
            Open::Text(text) => {
                let rest = text.get(offset as usize..).unwrap_or_default();
                return Ok(ReadResponse::new(rest.iter().take(size as usize).copied().collect::<Vec<u8>>()));
            }
            _ => {}
        }
        let mut bytes = vec![0; size as usize];
        let mut len = 0;
        while len < bytes.len() {
            let rest = bytes.get_mut(len..).unwrap_or_default();
            match self.file(handle, |file| file.read_at(rest, offset + len as u64))? {
                0 => break,
                read => len += read,
            }
        }
        bytes.truncate(len);
        Ok(ReadResponse::new(bytes))
    }

    async fn write(
        &self,
        _: &RequestContext,
        _: INodeNo,
        handle: FileHandle,
        offset: u64,
        data: WriteData,
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
    ) -> Result<u32> {
        self.file(handle, |file| file.write_all_at(&data, offset))?;
        Ok(data.len() as u32)
    }

    async fn fsync(&self, _: &RequestContext, _: INodeNo, handle: FileHandle, only_data: bool) -> Result<()> {
        self.file(handle, |file| {
            block_in_place(|| if only_data { file.sync_data() } else { file.sync_all() })
        })
    }

    async fn release(
        &self,
        _: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
    ) -> Result<()> {
        self.close(handle);
        Ok(())
    }

    async fn mkdir(
        &self,
        _: &RequestContext,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        _: Mode,
        _: Owner,
    ) -> Result<EntryResponse> {
        let path = self.below(parent, name)?;
        self.prepare(&path).await?.make_dir(&path, mode.bits().into())?;
        self.answer_entry(&path).await
    }

    async fn symlink(
        &self,
        _: &RequestContext,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        _: Owner,
    ) -> Result<EntryResponse> {
        let path = self.below(parent, name)?;
        self.prepare(&path).await?.make_link(&path, target)?;
        self.answer_entry(&path).await
    }

    async fn unlink(&self, _: &RequestContext, parent: INodeNo, name: &OsStr) -> Result<()> {
        let path = self.below(parent, name)?;
        match self.find(&path).await? {
            Found::Here(_) => self.folder()?.remove(&path, false)?,
            Found::Absent(_) => self.space.delete(&path).await?,
        }
        lock(&self.inodes).detach(&path);
        Ok(())
    }

    async fn rmdir(&self, _: &RequestContext, parent: INodeNo, name: &OsStr) -> Result<()> {
        let path = self.below(parent, name)?;
        self.space.changed();
        if !self.space.list(&path, LIST_AGE).await?.is_empty() {
            return Err(Errno::ENOTEMPTY);
        }
        match self.find(&path).await {
            Ok(Found::Here(_)) => self.folder()?.remove(&path, true)?,
            Ok(Found::Absent(_)) => self.space.delete(&path).await?,
            // A directory that only held documents went with the last of them.
            Err(Errno::ENOENT) => {}
            Err(error) => return Err(error),
        }
        lock(&self.inodes).detach(&path);
        Ok(())
    }

    async fn rename(
        &self,
        context: &RequestContext,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
    ) -> Result<()> {
        let (from, to) = (self.below(parent, name)?, self.below(new_parent, new_name)?);
        let folder = self.folder()?;
        let found = self.find(&from).await?;
        let is_absent = match &found {
            Found::Absent(_) => true,
            Found::Here(stat) => stat.is_dir() && self.space.lacks(&from).await?,
        };
        match self.find(&to).await {
            // Content that is only on other devices cannot replace an existing path. After this
            // error, `mv` copies instead.
            Ok(_) if is_absent => return Err(Errno::EXDEV),
            Ok(Found::Absent(_)) if flags.contains(RenameFlags::RENAME_NOREPLACE) => {
                return Err(Errno::EEXIST);
            }
            Ok(Found::Absent(entry)) if kind(&entry) == FileType::Directory => {
                if !self.space.list(&to, LIST_AGE).await?.is_empty() {
                    return Err(Errno::ENOTEMPTY);
                }
                folder.make_dirs(&to)?;
            }
            // Fetches the target first. Otherwise the renamed file would conflict with it.
            Ok(Found::Absent(_)) => context.interruptible(self.bring(&to)).await??,
            Ok(Found::Here(_)) | Err(Errno::ENOENT) => {}
            Err(error) => return Err(error),
        }
        if is_absent {
            match self.space.relocate(&from, &to).await {
                // The node has nothing to rename: the folder has all files of the directory, and
                // only lacks newer versions of some.
                Err(Errno::ENOENT) if matches!(found, Found::Here(_)) => {}
                // The content must come here first. After this error, `mv` copies instead.
                Err(Errno::EIO) => return Err(Errno::EXDEV),
                relocated => relocated?,
            }
        }
        if matches!(found, Found::Here(_)) {
            folder.make_dirs(to.parent().unwrap_or(Path::new("")))?;
            folder.rename(&from, &to, flags.bits())?;
        }
        if flags.contains(RenameFlags::RENAME_EXCHANGE) {
            [&from, &to].into_iter().for_each(|path| lock(&self.inodes).detach(path));
        } else {
            lock(&self.inodes).rename(&from, &to);
        }
        Ok(())
    }

    async fn opendir(&self, context: &RequestContext, number: INodeNo, _: OpenFlags) -> Result<OpenResponse> {
        let path = self.path(number)?;
        let names = context.interruptible(self.names(&path)).await??;
        Ok(OpenResponse::new(self.keep_open(number.0, Open::Directory(names)), FopenFlags::empty()))
    }

    async fn readdir(
        &self,
        _: &RequestContext,
        number: INodeNo,
        handle: FileHandle,
        offset: u64,
        mut builder: DirEntListBuilder,
    ) -> Result<DirEntList> {
        let open = self.opened(handle)?;
        let Open::Directory(names) = open.as_ref() else { return Err(Errno::ENOTDIR) };
        let own = [".", ".."].map(|name| (OsStr::new(name), FileType::Directory, number.0));
        let names = names.iter().map(|(name, kind, number)| (name.as_os_str(), *kind, *number));
        let all = own.into_iter().chain(names).zip(1..);
        for ((name, kind, number), next) in all.skip(usize::try_from(offset).unwrap_or(usize::MAX)) {
            if builder.add(next, name, INodeNo(number), kind).is_err() {
                break;
            }
        }
        Ok(builder.build())
    }

    async fn releasedir(&self, _: INodeNo, handle: FileHandle, _: OpenFlags) -> Result<()> {
        self.close(handle);
        Ok(())
    }

    async fn statfs(&self, _: &RequestContext, _: INodeNo) -> Result<StatfsResponse> {
        let mut answer = StatfsResponse::default();
        if let Ok(folder) = self.folder() {
            let room = folder.room()?;
            (answer.blocks, answer.bfree, answer.bavail) = (room.f_blocks, room.f_bfree, room.f_bavail);
            (answer.files, answer.ffree) = (room.f_files, room.f_ffree);
            (answer.bsize, answer.frsize) = (room.f_bsize as u32, room.f_frsize as u32);
        }
        Ok(answer)
    }
}

fn moment(time: TimeOrNow) -> SystemTime {
    match time {
        TimeOrNow::SpecificTime(time) => time,
        TimeOrNow::Now => SystemTime::now(),
    }
}
