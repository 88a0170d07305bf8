//! Takes the locks of programs on the files in the folder. So a program in the mount and one in the
//! folder exclude each other.
//!
//! This process holds the locks of many programs. Each owner gets an open file description of its
//! own, and locks of such descriptions conflict like those of processes (fcntl(2), `F_OFD_SETLK`).

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::io;
use std::sync::Arc;

use fuser::LockType;
use fuser::asynchronous::LockResponse;
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use rustix::fs::{FlockOperation, MemfdFlags, OFlags};

use crate::mount::folder::reopen;

/// The last byte of a lock that reaches to the end of any file.
const END: u64 = i64::MAX as u64;

/// A lock on the bytes from `start` to `end`, both included.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Range {
    pub(crate) kind: LockType,
    pub(crate) start: u64,
    pub(crate) end: u64,
}

/// A program that asks for a lock, and the file that it has open.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Asker<'a> {
    pub(crate) number: u64,
    pub(crate) owner: u64,
    pub(crate) handle: u64,
    pub(crate) file: &'a File,
    /// Whether programs share memory through the file, as they do through SQLite's `-shm`.
    pub(crate) is_memory: bool,
}

/// The POSIX locks, by inode number and owner.
#[derive(Debug, Default)]
pub(crate) struct Locks(BTreeMap<(u64, u64), Holder>);

#[derive(Debug)]
struct Holder {
    /// The open file description that has the locks.
    file: File,
    /// The handle through which the owner first asked.
    handle: u64,
    reserved: Option<Arc<Reserved>>,
}

/// A file of shared memory that only programs in the mount may use for now.
///
/// A memory map in the mount and one in the folder are different memory, and using both would
/// damage a database. So the mount locks the whole file in the folder, and keeps the locks of its
/// programs on a substitute.
#[derive(Debug)]
struct Reserved {
    _whole: File,
    substitute: File,
}

impl Locks {
    /// Takes, changes or releases a lock. Fails with `EAGAIN` if another owner is in the way.
    pub(crate) fn set(&mut self, asker: Asker<'_>, range: Range) -> io::Result<()> {
        set(&self.holder(asker)?.file, range)
    }

    /// Returns a lock of another owner that is in the way of this one.
    pub(crate) fn test(&mut self, asker: Asker<'_>, range: Range) -> io::Result<Option<LockResponse>> {
        let mut lock = range.into();
        match self.holder(asker) {
            Ok(holder) => fcntl(&holder.file, FcntlArg::F_OFD_GETLK(&mut lock))?,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                return Ok(Some(LockResponse::new(0, END, LockType::Write, 0)));
            }
            Err(error) => return Err(error),
        };
        let kind = match i32::from(lock.l_type) {
            libc::F_RDLCK => LockType::Read,
            libc::F_WRLCK => LockType::Write,
            _ => return Ok(None),
        };
        let end = if lock.l_len == 0 { END } else { (lock.l_start + (lock.l_len - 1)) as u64 };
        Ok(Some(LockResponse::new(lock.l_start as u64, end, kind, u32::try_from(lock.l_pid).unwrap_or(0))))
    }

    /// Releases the locks of a process that has closed a descriptor of the file.
    pub(crate) fn flush(&mut self, number: u64, owner: u64) {
        self.0.remove(&(number, owner));
    }

    /// Releases the locks that belong to an open file, and not to a process.
    pub(crate) fn release(&mut self, number: u64, handle: u64) {
        let of_file = (number, 0)..=(number, u64::MAX);
        self.0.extract_if(of_file, |_, holder| holder.handle == handle).for_each(drop);
    }

    fn holder(&mut self, Asker { number, owner, handle, file, is_memory }: Asker<'_>) -> io::Result<&Holder> {
        let reserved = self.0.range((number, 0)..=(number, u64::MAX)).find_map(|(_, it)| it.reserved.clone());
        let place = match self.0.entry((number, owner)) {
            Entry::Occupied(holder) => return Ok(holder.into_mut()),
            Entry::Vacant(place) => place,
        };
        let reserved = match reserved {
            None if is_memory => Some(Arc::new(Reserved::take(file)?)),
            reserved => reserved,
        };
        let file = for_locks(reserved.as_ref().map_or(file, |it| &it.substitute))?;
        Ok(place.insert(Holder { file, handle, reserved }))
    }
}

impl Reserved {
    fn take(file: &File) -> io::Result<Self> {
        let whole = for_locks(file)?;
        set(&whole, Range { kind: LockType::Write, start: 0, end: END })?;
        Ok(Self { _whole: whole, substitute: rustix::fs::memfd_create("locks", MemfdFlags::CLOEXEC)?.into() })
    }
}

/// Takes, changes or releases the BSD lock of an open file. Does not wait.
pub(crate) fn flock(file: &File, kind: LockType) -> io::Result<()> {
    let operation = match kind {
        LockType::Read => FlockOperation::NonBlockingLockShared,
        LockType::Write => FlockOperation::NonBlockingLockExclusive,
        LockType::Unlock => FlockOperation::Unlock,
    };
    Ok(rustix::fs::flock(file, operation)?)
}

fn set(file: &File, range: Range) -> io::Result<()> {
    fcntl(file, FcntlArg::F_OFD_SETLK(&range.into()))?;
    Ok(())
}

/// Opens a file again, for both kinds of locks if its permissions allow that.
fn for_locks(file: &File) -> io::Result<File> {
    reopen(file, OFlags::RDWR).or_else(|_| reopen(file, rustix::fs::fcntl_getfl(file)?))
}

impl From<Range> for libc::flock {
    fn from(Range { kind, start, end }: Range) -> Self {
        let kind = match kind {
            LockType::Read => libc::F_RDLCK,
            LockType::Write => libc::F_WRLCK,
            LockType::Unlock => libc::F_UNLCK,
        };
        let len = if end >= END { 0 } else { end.saturating_sub(start) + 1 };
        Self {
            l_type: kind as _,
            l_whence: libc::SEEK_SET as _,
            l_start: start as _,
            l_len: len as _,
            l_pid: 0,
        }
    }
}
