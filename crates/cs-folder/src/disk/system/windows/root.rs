//! The open directory of a folder.
//!
//! Each directory of a path is opened relative to the one above it, by `NtCreateFile`, and must not
//! be a link or junction. Windows never sees a whole path. So its limit of 260 characters does not
//! apply, and no name can stand for a drive or a device. Names that Windows does not allow are
//! refused, and a short name such as `COSYNC~1` never finds the file that has it.

use std::ffi::OsString;
use std::fs::{File as Handle, OpenOptions};
use std::os::windows::ffi::OsStringExt;
use std::os::windows::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use windows_sys::Wdk::Storage::FileSystem as nt;
use windows_sys::Win32::Storage::FileSystem::{
    self as fs, FILE_BASIC_INFO, FILE_DISPOSITION_INFO, FILE_DISPOSITION_INFO_EX,
};

use super::calls::{self, Info, Opening};
use super::fault;
use super::file::{
    File, change_attributes, examine, identity, inherit, is_placeholder, kind_of, take_defaults, unix_ns,
};
use crate::disk::Rename;
use crate::disk::system::{Found, Open};
use crate::values::{Kind, Names, RESERVED, RelPath, Stat, Traits, VfsError, is_reserved};

/// Opens a file only for its attributes. No other program can refuse that, or is disturbed by it.
const LOOK: Opening = Opening::with(0);

/// Opens a file or directory for a sync, which needs the right to write.
const SYNC: Opening = Opening::with(fs::FILE_APPEND_DATA);

/// Opens a name to rename or remove it. Meanwhile, other programs can open it only if they allow that.
const MOVE: Opening = Opening::with(fs::DELETE);

/// The open directory of a folder. Its methods are those of [`Vfs`](crate::Vfs).
#[derive(Debug)]
pub(crate) struct Root {
    path: PathBuf,
    handle: Handle,
    /// Whether the disk is NTFS or ReFS. Only there do files keep their IDs. On FAT, the ID changes
    /// with the place of the name.
    keeps_ids: bool,
}

/// A name that Windows allows, in an open directory.
struct Place {
    dir: Handle,
    name: Vec<u16>,
}

impl Root {
    pub(crate) fn open(path: &Path) -> Result<Self, VfsError> {
        let mut options = OpenOptions::new();
        options.access_mode(fs::FILE_READ_ATTRIBUTES);
        let handle = options.custom_flags(fs::FILE_FLAG_BACKUP_SEMANTICS).open(path).map_err(fault)?;
        if FILE_BASIC_INFO::of(&handle).map_err(fault)?.FileAttributes & fs::FILE_ATTRIBUTE_DIRECTORY == 0 {
            return Err(VfsError::NotDirectory);
        }
        let keeps_ids = calls::file_system(&handle).is_ok_and(|name| name == "NTFS" || name == "ReFS");
        Ok(Self { path: path.to_owned(), handle, keeps_ids })
    }

    pub(crate) fn traits(&self) -> Traits {
        Traits::WINDOWS
    }

    pub(super) fn identity(&self) -> Option<(u64, u64)> {
        // FAT has no IDs. The time of creation also shows that another directory is there.
        identity(&self.handle)
            .or_else(|| Some((0, FILE_BASIC_INFO::of(&self.handle).ok()?.CreationTime as u64)))
    }

    pub(crate) fn find(&self, path: &RelPath) -> Result<Found, VfsError> {
        Ok(examine(&self.place(path)?.open(LOOK)?, self.keeps_ids)?.0)
    }

    /// Opens each entry, since NTFS updates the sizes and times in a directory only later.
    pub(crate) fn visit(
        &self,
        dir: Option<&RelPath>,
        mut visit: impl FnMut(&[u8], Result<Found, VfsError>),
    ) -> Result<(), VfsError> {
        let dir = self.dir(dir)?;
        let dot = u16::from(b'.');
        let listed = calls::list(&dir, None, |name, attributes| {
            if name == [dot] || name == [dot, dot] {
                return;
            }
            let opened = LOOK.open(&dir, name).map_err(fault);
            let found = match opened.and_then(|handle| examine(&handle, self.keeps_ids)) {
                Ok((found, _)) => found,
                Err(VfsError::NotFound) => return,
                // It exists, so it must be listed. Opening it later reports the cause.
                Err(_) => {
                    let (kind, foreign) = (kind_of(attributes, 0), false);
                    let stat = Stat { kind, size: 0, mtime_ns: 0, ctime_ns: 0, inode: 0, foreign, mode: 0 };
                    Found { stat, is_linked: false, is_placeholder: is_placeholder(attributes) }
                }
            };
            visit(OsString::from_wide(name).as_encoded_bytes(), Ok(found));
        });
        listed.map_err(fault)
    }

    pub(crate) fn is_listed(&self, path: &RelPath) -> bool {
        self.place(path).is_ok_and(|place| place.long_names().is_ok_and(|names| names.contains(&place.name)))
    }

    pub(crate) fn open_file(&self, path: &RelPath, how: Open) -> Result<File, VfsError> {
        let opening = match how {
            Open::Read => Opening::with(fs::FILE_READ_DATA),
            Open::Write => Opening {
                disposition: nt::FILE_OPEN_IF,
                ..Opening::with(fs::FILE_READ_DATA | fs::FILE_WRITE_DATA | fs::FILE_WRITE_ATTRIBUTES)
            },
        };
        let handle = self.place(path)?.open_content(opening, Kind::File, path)?.ok_or(VfsError::NotFile)?;
        Ok(File { handle, how, keeps_ids: self.keeps_ids })
    }

    pub(crate) fn make_dir(&self, path: &RelPath) -> Result<(), VfsError> {
        let new = Opening { disposition: nt::FILE_CREATE, options: nt::FILE_DIRECTORY_FILE, ..LOOK };
        let dir = self.place(path)?.open(new)?;
        if path.name() == RESERVED.as_bytes() {
            // Other systems hide it because of its dot.
            let _ = change_attributes(&dir, |attributes| attributes | fs::FILE_ATTRIBUTE_HIDDEN);
        }
        Ok(())
    }

    pub(crate) fn make_link(&self, _: &RelPath, _: &[u8]) -> Result<(), VfsError> {
        Err(VfsError::Unsupported)
    }

    pub(crate) fn read_link(&self, _: &RelPath) -> Result<Vec<u8>, VfsError> {
        Err(VfsError::Unsupported)
    }

    pub(crate) fn remove_file(&self, path: &RelPath) -> Result<(), VfsError> {
        self.remove(path, |kind| if kind == Kind::Dir { Err(VfsError::NotFile) } else { Ok(()) })
    }

    pub(crate) fn remove_dir(&self, path: &RelPath) -> Result<(), VfsError> {
        self.remove(path, |kind| if kind == Kind::Dir { Ok(()) } else { Err(VfsError::NotDirectory) })
    }

    pub(crate) fn rename(&self, from: &RelPath, to: &RelPath, how: Rename) -> Result<(), VfsError> {
        if how == Rename::Exchange {
            return Err(VfsError::Unsupported);
        }
        let (file, to) = (self.open_to_move(from)?, self.place(to)?);
        if to.is_short_name()? {
            return Err(VfsError::NameRefused);
        }
        calls::rename(&file, &to.dir, &to.name).map_err(fault)
    }

    pub(crate) fn reserve(&self, path: &RelPath) -> Result<Option<File>, VfsError> {
        let handle = self.place(path)?.open_patiently(MOVE)?;
        Ok(Some(File { handle, how: Open::Read, keeps_ids: self.keeps_ids }))
    }

    /// Passes a file to the drive. It is durable after [`Root::flush_drive`].
    pub(crate) fn write_out_file(&self, path: &RelPath) -> Result<(), VfsError> {
        self.write_out(self.place(path).and_then(|place| place.open(SYNC)))
    }

    /// Does the same as [`Root::write_out_file`], for the names in a directory.
    pub(crate) fn write_out_dir(&self, dir: Option<&RelPath>) -> Result<(), VfsError> {
        self.write_out(self.dir(dir).and_then(|dir| SYNC.open(&dir, &[]).map_err(fault)))
    }

    /// Empties the cache of the drive.
    pub(crate) fn flush_drive(&self) -> Result<(), VfsError> {
        unless_refused(SYNC.open(&self.handle, &[]).and_then(|root| root.sync_all()).map_err(fault))
    }

    /// Returns `None`, since only an administrator may sync a whole volume.
    pub(crate) fn sync_disk(&self) -> Option<Result<(), VfsError>> {
        None
    }

    pub(crate) fn set_dir_mode(&self, _: &RelPath, _: u32) -> Result<(), VfsError> {
        Ok(())
    }

    pub(crate) fn inherit_dir(&self, new: &RelPath, old: &RelPath) -> Result<bool, VfsError> {
        let _ = inherit(&self.dir(Some(new))?, &self.dir(Some(old))?);
        Ok(true)
    }

    pub(crate) fn take_defaults(&self, file: &RelPath, dir: Option<&RelPath>) -> Result<bool, VfsError> {
        let place = self.place(file)?;
        // FAT has no access lists, and a network disk may refuse to change them.
        let _ = take_defaults(&place.open(LOOK)?, &place.dir, &self.dir(dir)?);
        // The file keeps its time, so the caller has nothing to do.
        Ok(false)
    }

    /// Returns the time of creation. Programs can set it, but a file ID of NTFS includes a counter,
    /// so a new file does not get the ID of an old one.
    pub(crate) fn created_ns(&self, path: &RelPath) -> Option<i64> {
        let handle = self.place(path).ok()?.open(LOOK).ok()?;
        Some(unix_ns(FILE_BASIC_INFO::of(&handle).ok()?.CreationTime)).filter(|at| *at > 0)
    }

    pub(crate) fn times(&self, path: &RelPath) -> Option<(i64, i64)> {
        let handle = self.place(path).ok()?.open(LOOK).ok()?;
        let basic = FILE_BASIC_INFO::of(&handle).ok()?;
        Some((unix_ns(basic.LastWriteTime), unix_ns(basic.ChangeTime)))
    }

    /// Returns whether a program has a file open. Then nobody can open it without sharing it.
    pub(crate) fn is_locked(&self, path: &RelPath) -> bool {
        let alone = Opening { share: 0, ..Opening::with(fs::FILE_READ_DATA) };
        self.place(path).and_then(|place| place.open(alone)).is_err_and(|error| error == VfsError::InUse)
    }

    pub(crate) fn is_in_subvolume(&self, _: &RelPath) -> bool {
        false
    }

    pub(crate) fn share_blocks(&self, _: &RelPath, _: &RelPath) -> Result<(), VfsError> {
        Err(VfsError::Unsupported)
    }

    pub(crate) fn free_bytes(&self) -> Option<u64> {
        calls::free_bytes(&self.path.canonicalize().ok()?).ok()
    }

    fn place(&self, path: &RelPath) -> Result<Place, VfsError> {
        let name = wide(path.name())?;
        Ok(Place { dir: self.dir(path.parent().as_ref())?, name })
    }

    fn dir(&self, dir: Option<&RelPath>) -> Result<Handle, VfsError> {
        let root = self.handle.try_clone().map_err(fault)?;
        let Some(path) = dir else { return Ok(root) };
        let names = path.components().map(wide).collect::<Result<Vec<_>, _>>()?;
        names.into_iter().try_fold(root, |dir, name| {
            Place { dir, name }.open_content(LOOK, Kind::Dir, path)?.ok_or(VfsError::NotDirectory)
        })
    }

    /// Opens a name to rename or remove it. Waits only for a file of the folder's own, since programs
    /// keep other files open for long.
    fn open_to_move(&self, path: &RelPath) -> Result<Handle, VfsError> {
        let place = self.place(path)?;
        if is_reserved(path) { place.open_patiently(MOVE) } else { place.open(MOVE) }
    }

    fn remove(&self, path: &RelPath, check: impl Fn(Kind) -> Result<(), VfsError>) -> Result<(), VfsError> {
        let handle = self.open_to_move(path)?;
        check(examine(&handle, false)?.0.stat.kind)?;
        let at_once = fs::FILE_DISPOSITION_FLAG_DELETE
            | fs::FILE_DISPOSITION_FLAG_POSIX_SEMANTICS
            | fs::FILE_DISPOSITION_FLAG_IGNORE_READONLY_ATTRIBUTE;
        match (FILE_DISPOSITION_INFO_EX { Flags: at_once }).set(&handle).map_err(fault) {
            Err(VfsError::Unsupported) => {}
            done => return done,
        }
        // FAT, network disks and older versions of Windows have only this way.
        let before = FILE_BASIC_INFO::of(&handle).map_err(fault)?.FileAttributes;
        change_attributes(&handle, |attributes| attributes & !fs::FILE_ATTRIBUTE_READONLY).map_err(fault)?;
        let removed = FILE_DISPOSITION_INFO { DeleteFile: 1 }.set(&handle).map_err(fault);
        removed.inspect_err(|_| _ = change_attributes(&handle, |_| before))
    }

    fn write_out(&self, opened: Result<Handle, VfsError>) -> Result<(), VfsError> {
        // On other disks, `flush_drive` may have no effect. So each file is synced completely.
        let sync = |handle: Handle| match self.keeps_ids && calls::write_out(&handle) {
            true => Ok(()),
            false => handle.sync_all().map_err(fault),
        };
        unless_refused(opened.and_then(sync))
    }
}

impl Place {
    /// Opens the entry itself, also if it is a link.
    fn open(&self, opening: Opening) -> Result<Handle, VfsError> {
        if self.is_short_name()? {
            let is_new = opening.disposition != nt::FILE_OPEN;
            return Err(if is_new { VfsError::NameRefused } else { VfsError::NotFound });
        }
        opening.open(&self.dir, &self.name).map_err(fault)
    }

    /// Waits up to a quarter of a second, since virus scanners open new files for a moment.
    fn open_patiently(&self, opening: Opening) -> Result<Handle, VfsError> {
        for step in 0..8 {
            match self.open(opening) {
                Err(VfsError::InUse) => std::thread::sleep(Duration::from_millis(1 << step)),
                done => return done,
            }
        }
        self.open(opening)
    }

    /// Opens the content of a file or directory on the way to `path`. Returns `None` if the entry is
    /// of another kind.
    fn open_content(&self, opening: Opening, kind: Kind, path: &RelPath) -> Result<Option<Handle>, VfsError> {
        let entry = self.open(opening)?;
        let (found, is_reparsed) = examine(&entry, false)?;
        found.local(path)?;
        if found.stat.kind != kind || !is_reparsed {
            return Ok((found.stat.kind == kind).then_some(entry));
        }
        // A driver provides the content, but only if the reparse point is followed. A link may have
        // taken the name meanwhile, so both handles must be of the same file.
        let content = self.open(Opening { options: 0, disposition: nt::FILE_OPEN, ..opening })?;
        Ok((identity(&content) == identity(&entry)).then_some(content))
    }

    /// Returns whether this is only the short name of an entry. All short names that Windows makes
    /// up have a tilde.
    fn is_short_name(&self) -> Result<bool, VfsError> {
        if !self.name.contains(&u16::from(b'~')) {
            return Ok(false);
        }
        let upper = |name: &[u16]| String::from_utf16_lossy(name).to_uppercase();
        Ok(self.long_names()?.iter().any(|long| upper(long) != upper(&self.name)))
    }

    /// Returns the names under which the directory lists the entries that this name finds.
    fn long_names(&self) -> Result<Vec<Vec<u16>>, VfsError> {
        let mut names = Vec::new();
        calls::list(&self.dir, Some(&self.name), |name, _| names.push(name.to_vec())).map_err(fault)?;
        Ok(names)
    }
}

/// Converts a name to UTF-16, if Windows allows it.
fn wide(name: &[u8]) -> Result<Vec<u16>, VfsError> {
    let text = std::str::from_utf8(name).ok().filter(|_| Names::Windows.allow(name));
    Ok(text.ok_or(VfsError::NameRefused)?.encode_utf16().collect())
}

/// Accepts that a file cannot be synced: it is read-only, another program does not share it, or the
/// disk cannot sync directories. Windows then writes it within seconds by itself.
fn unless_refused(synced: Result<(), VfsError>) -> Result<(), VfsError> {
    match synced {
        Err(VfsError::Denied | VfsError::InUse | VfsError::Unsupported | VfsError::NameRefused) => Ok(()),
        synced => synced,
    }
}
