//! Answers the FUSE requests of the kernel.
//!
//! Changes are written to the folder, where the node finds them like any other edit. A file that is
//! not in the folder is fetched before it is changed. Renaming or deleting such a file needs no
//! content, so the mount sends a request to the node instead.

use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use fuser::asynchronous::{
    AsyncFilesystem, AttrResponse, DirEntList, DirEntListBuilder, EntryResponse, LockResponse, OpenResponse,
    ReadResponse, RequestContext, Result, SetAttr, StatfsResponse, WriteData,
};
use fuser::{
    Errno, FallocateFlags, FileAttr, FileHandle, FileType, Forget, Generation, INodeNo, InitFlags,
    KernelConfig, LockOwner, LockType, Mode, OpenFlags, Owner, RenameFlags, SecurityContext, TimeOrNow,
    WriteFlags,
};
use rustix::fs::OFlags;
use tokio::task::block_in_place;

use crate::mount::folder::{append, change, reopen};
use crate::mount::handles::Open;
use crate::mount::locks::{Asker, Range, flock};
use crate::mount::mounted::{Found, Mounted};
use crate::mount::renaming;
use crate::mount::space::{LIST_AGE, lock};

/// How long the kernel caches the name and attributes of a directory.
const DIRECTORY_AGE: Duration = Duration::from_secs(1);

/// The time between two attempts to take a lock that a program waits for.
const LOCK_INTERVAL: Duration = Duration::from_millis(10);

/// Returns how long the kernel may cache a name and its attributes. It must not cache those of a
/// file: the node or a program in the folder may change it, and an old size would cut off a read.
fn age(attr: &FileAttr) -> Duration {
    if attr.kind == FileType::Directory { DIRECTORY_AGE } else { Duration::ZERO }
}

impl Mounted {
    async fn answer_entry(&self, path: &Path) -> Result<EntryResponse> {
        let attr = self.entry(path).await?;
        Ok(EntryResponse::new(age(&attr), age(&attr), attr, Generation(0)))
    }

    fn asker<'a>(&self, number: INodeNo, handle: FileHandle, owner: LockOwner, file: &'a File) -> Asker<'a> {
        let is_memory = self.path(number).is_ok_and(|path| path.as_os_str().as_bytes().ends_with(b"-shm"));
        Asker { number: number.0, owner: owner.0, handle: handle.0, file, is_memory }
    }

    /// Takes or releases a lock on the file in the folder. Fetches an absent file first.
    async fn take_lock(
        &self,
        context: &RequestContext,
        (number, handle): (INodeNo, FileHandle),
        kind: LockType,
        waits: bool,
        attempt: impl Fn(&File) -> io::Result<()> + Sync,
    ) -> Result<()> {
        if !matches!(*self.opened(number, handle)?, Open::Here(_)) {
            if kind == LockType::Unlock {
                return Ok(());
            }
            context.interruptible(self.bring(number)).await??;
        }
        loop {
            let taken = self.file(number, handle, &attempt);
            match taken {
                Err(Errno::EAGAIN) if waits => {
                    context.interruptible(tokio::time::sleep(LOCK_INTERVAL)).await?
                }
                taken => break taken?,
            }
        }
        if let Some(kernel) = self.kernel.get().filter(|_| kind != LockType::Unlock) {
            // The last holder may have written in the folder, within one tick of the disk's clock.
            // The call fails only if the kernel has nothing cached.
            let _ = block_in_place(|| kernel.inval_inode(number, 0, 0));
        }
        Ok(())
    }
}

impl AsyncFilesystem for Mounted {
    async fn init(&self, config: &mut KernelConfig) -> io::Result<()> {
        // Without a folder, no program outside the mount can hold a lock. The kernel then keeps them.
        let locks = InitFlags::FUSE_POSIX_LOCKS | InitFlags::FUSE_FLOCK_LOCKS;
        let locks = if self.folder().is_ok() { locks } else { InitFlags::empty() };
        let added = config.add_capabilities(InitFlags::FUSE_AUTO_INVAL_DATA | locks);
        added.map_err(|lacking| io::Error::other(format!("the kernel lacks {lacking:?}")))
    }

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
        let attr = self.attributes_of(number).await?;
        Ok(AttrResponse::new(age(&attr), attr))
    }

    async fn setattr(
        &self,
        context: &RequestContext,
        number: INodeNo,
        changes: SetAttr,
        handle: Option<FileHandle>,
        _: bool,
    ) -> Result<AttrResponse> {
        let file = context.interruptible(self.bring(number)).await??;
        match (changes.size, handle) {
            (Some(size), Some(handle)) => self.file(number, handle, |file| file.set_len(size))?,
            (Some(size), None) => reopen(&file, OFlags::WRONLY)?.set_len(size)?,
            (None, _) => {}
        }
        let times = [changes.atime, changes.mtime].map(|time| time.map(moment));
        change(&file, changes.mode.map(|mode| mode.bits().into()), (changes.uid, changes.gid), times)?;
        let attr = self.attributes(&Found::Here(file.metadata()?))?;
        Ok(AttrResponse::new(age(&attr), FileAttr { ino: number, ..attr }))
    }

    async fn readlink(&self, _: &RequestContext, number: INodeNo) -> Result<PathBuf> {
        match self.locate(number).await? {
            (path, Found::Here(_)) => Ok(self.folder()?.read_link(&path)?),
            (_, Found::Absent(entry)) => Ok(PathBuf::from(entry.target)),
        }
    }

    async fn open(
        &self,
        context: &RequestContext,
        number: INodeNo,
        flags: OpenFlags,
        _: bool,
    ) -> Result<OpenResponse> {
        let open =
            context.interruptible(self.open_file(number, OFlags::from_bits_retain(flags.0 as u32))).await??;
        Ok(self.keep_open(number, open))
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
        _: &[SecurityContext<'_>],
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
        Ok((
            EntryResponse::new(age(&attr), age(&attr), attr, Generation(0)),
            self.keep_open(attr.ino, Open::Here(file)),
        ))
    }

    async fn read(
        &self,
        context: &RequestContext,
        number: INodeNo,
        handle: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
    ) -> Result<ReadResponse> {
        match self.opened(number, handle)?.as_ref() {
            Open::Absent(_, content) => {
                return Ok(ReadResponse::new(context.interruptible(content.read(offset, size)).await??));
            }
            Open::Text(_, text) => {
                let rest = text.get(offset as usize..).unwrap_or_default();
                return Ok(ReadResponse::new(rest.iter().take(size as usize).copied().collect::<Vec<u8>>()));
            }
            _ => {}
        }
        let mut bytes = vec![0; size as usize];
        let mut len = 0;
        while len < bytes.len() {
            let rest = bytes.get_mut(len..).unwrap_or_default();
            match self.file(number, handle, |file| file.read_at(rest, offset + len as u64))? {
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
        number: INodeNo,
        handle: FileHandle,
        offset: u64,
        data: WriteData,
        how: WriteFlags,
        flags: OpenFlags,
        _: Option<LockOwner>,
    ) -> Result<u32> {
        let appends = OFlags::from_bits_retain(flags.0 as u32).contains(OFlags::APPEND)
            && !how.contains(WriteFlags::FUSE_WRITE_CACHE);
        let write = |file: &File| match appends {
            true => append(file, &data),
            false => file.write_all_at(&data, offset).map(|()| data.len()),
        };
        Ok(self.file(number, handle, write)? as u32)
    }

    async fn fallocate(
        &self,
        _: &RequestContext,
        number: INodeNo,
        handle: FileHandle,
        offset: u64,
        len: u64,
        mode: FallocateFlags,
    ) -> Result<()> {
        let mode = rustix::fs::FallocateFlags::from_bits_retain(mode.bits() as u32);
        self.file(number, handle, |file| {
            Ok(block_in_place(|| rustix::fs::fallocate(file, mode, offset, len))?)
        })
    }

    async fn fsync(
        &self,
        _: &RequestContext,
        number: INodeNo,
        handle: FileHandle,
        only_data: bool,
    ) -> Result<()> {
        let open = self.opened(number, handle)?;
        // An absent file has no changes.
        let Open::Here(file) = open.as_ref() else { return Ok(()) };
        Ok(block_in_place(|| if only_data { file.sync_data() } else { file.sync_all() })?)
    }

    async fn fsyncdir(&self, _: &RequestContext, number: INodeNo, _: FileHandle, _: bool) -> Result<()> {
        let (Ok(folder), Ok(path)) = (self.folder(), self.path(number)) else { return Ok(()) };
        let Some(dir) = folder.pin(&path)? else { return Ok(()) };
        Ok(block_in_place(|| reopen(&dir, OFlags::RDONLY)?.sync_all())?)
    }

    async fn getlk(
        &self,
        _: &RequestContext,
        number: INodeNo,
        handle: FileHandle,
        owner: LockOwner,
        start: u64,
        end: u64,
        kind: LockType,
    ) -> Result<Option<LockResponse>> {
        let open = self.opened(number, handle)?;
        let Open::Here(file) = open.as_ref() else { return Ok(None) };
        let asker = self.asker(number, handle, owner, file);
        Ok(lock(&self.locks).test(asker, Range { kind, start, end })?)
    }

    async fn setlk(
        &self,
        context: &RequestContext,
        number: INodeNo,
        handle: FileHandle,
        owner: LockOwner,
        start: u64,
        end: u64,
        kind: LockType,
        _: u32,
        non_blocking: bool,
    ) -> Result<()> {
        let attempt = |file: &File| {
            let asker = self.asker(number, handle, owner, file);
            lock(&self.locks).set(asker, Range { kind, start, end })
        };
        self.take_lock(context, (number, handle), kind, !non_blocking, attempt).await
    }

    async fn flock(
        &self,
        context: &RequestContext,
        number: INodeNo,
        handle: FileHandle,
        _: LockOwner,
        kind: LockType,
        _: u32,
        non_blocking: bool,
    ) -> Result<()> {
        self.take_lock(context, (number, handle), kind, !non_blocking, |file| flock(file, kind)).await
    }

    async fn flush(
        &self,
        _: &RequestContext,
        number: INodeNo,
        _: FileHandle,
        owner: LockOwner,
    ) -> Result<()> {
        lock(&self.locks).flush(number.0, owner.0);
        Ok(())
    }

    async fn release(
        &self,
        number: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
    ) -> Result<()> {
        lock(&self.locks).release(number.0, handle.0);
        lock(&self.handles).remove(number.0, handle.0);
        Ok(())
    }

    async fn mknod(
        &self,
        _: &RequestContext,
        parent: INodeNo,
        name: &OsStr,
        kind: FileType,
        mode: Mode,
        _: Mode,
        _: u32,
        _: Owner,
        _: &[SecurityContext<'_>],
    ) -> Result<EntryResponse> {
        let path = self.below(parent, name)?;
        self.prepare(&path).await?.make_node(&path, kind, mode.bits().into())?;
        self.answer_entry(&path).await
    }

    async fn mkdir(
        &self,
        _: &RequestContext,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        _: Mode,
        _: Owner,
        _: &[SecurityContext<'_>],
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
        _: &[SecurityContext<'_>],
    ) -> Result<EntryResponse> {
        let path = self.below(parent, name)?;
        self.prepare(&path).await?.make_link(&path, target)?;
        self.answer_entry(&path).await
    }

    async fn unlink(&self, _: &RequestContext, parent: INodeNo, name: &OsStr) -> Result<()> {
        let path = self.below(parent, name)?;
        match self.find(&path).await? {
            Found::Here(_) => self.folder()?.remove(&path, false)?,
            Found::Absent(_) => match self.space.delete(&path).await {
                // A part of a database or repository is only deleted where its program can see the rest.
                Err(Errno::EIO) => {
                    renaming::bring_all(self, &path).await?;
                    self.folder()?.remove(&path, false)?;
                }
                deleted => deleted?,
            },
        }
        self.space.changed();
        lock(&self.inodes).detach(&path);
        Ok(())
    }

    async fn rmdir(&self, _: &RequestContext, parent: INodeNo, name: &OsStr) -> Result<()> {
        let path = self.below(parent, name)?;
        self.space.changed();
        if !self.space.list(&path, LIST_AGE).await?.is_empty() {
            return Err(Errno::ENOTEMPTY);
        }
        // A directory is in both places until the node has scanned it. One that only held absent
        // entries may be in neither: it went with the last of them.
        if let Ok(Found::Here(_)) = self.find(&path).await {
            self.folder()?.remove(&path, true)?;
        }
        if self.listed(&path, Duration::ZERO).await?.is_some() {
            self.space.delete(&path).await?;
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
        renaming::rename(self, context, (&from, &to), flags).await
    }

    async fn opendir(&self, _: &RequestContext, number: INodeNo, _: OpenFlags) -> Result<OpenResponse> {
        self.locate(number).await?;
        Ok(self.keep_open(number, Open::Directory(Vec::new())))
    }

    async fn readdir(
        &self,
        context: &RequestContext,
        number: INodeNo,
        handle: FileHandle,
        offset: u64,
        mut builder: DirEntListBuilder,
    ) -> Result<DirEntList> {
        // A program that starts again, as `rewinddir` does, gets the present names.
        if offset == 0 || matches!(&*self.opened(number, handle)?, Open::Directory(names) if names.is_empty())
        {
            let names = match self.locate(number).await {
                Err(Errno::ESTALE) => Vec::new(),
                located => context.interruptible(self.names(&located?.0)).await??,
            };
            let own = [".", ".."].map(|name| (name.into(), FileType::Directory, number.0));
            lock(&self.handles).replace(
                number.0,
                handle.0,
                Open::Directory(own.into_iter().chain(names).collect()),
            );
        }
        let open = self.opened(number, handle)?;
        let Open::Directory(names) = open.as_ref() else { return Err(Errno::ENOTDIR) };
        let rest = usize::try_from(offset).ok().and_then(|at| names.get(at..)).unwrap_or_default();
        for ((name, kind, number), next) in rest.iter().zip(offset.saturating_add(1)..) {
            if builder.add(next, name.as_os_str(), INodeNo(*number), *kind).is_err() {
                break;
            }
        }
        Ok(builder.build())
    }

    async fn releasedir(&self, number: INodeNo, handle: FileHandle, _: OpenFlags) -> Result<()> {
        lock(&self.handles).remove(number.0, handle.0);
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
