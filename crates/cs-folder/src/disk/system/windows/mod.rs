//! The calls of Windows.

mod calls;
mod file;
mod private;
mod root;
mod user;

use std::ffi::OsString;
use std::io;
use std::path::{Component, Path, Prefix};

use windows_sys::Win32::Foundation as codes;

pub(crate) use file::File;
pub use private::{create_private, write_private};
pub(crate) use root::Root;
pub use user::User;

use crate::disk::OpenNames;
use crate::values::{RelPath, VfsError};

/// Makes the system report an event for a file, without changing it. Returns false if it cannot.
pub(crate) fn cause_event(_: &Path) -> bool {
    false
}

/// Returns the numbers that identify a directory: those of its volume and of its file.
pub(crate) fn identity(dir: &Path) -> Option<(u64, u64)> {
    Root::open(dir).ok()?.identity()
}

/// Returns whether the directory is on a network disk, whose server may not report all changes.
pub(crate) fn is_remote(path: &Path) -> bool {
    // This also resolves the letter of a network drive.
    let path = path.canonicalize().unwrap_or_default();
    matches!(path.components().next(), Some(Component::Prefix(it)) if matches!(it.kind(), Prefix::VerbatimUNC(..)))
}

/// Converts bytes from [`OsStr::as_encoded_bytes`](std::ffi::OsStr::as_encoded_bytes) back. Half of
/// a surrogate pair becomes replacement characters.
#[must_use]
pub fn os_string(bytes: &[u8]) -> OsString {
    String::from_utf8_lossy(bytes).into_owned().into()
}

/// Returns false, since Windows has no `SIGHUP`.
#[must_use]
pub fn is_hangup_ignored() -> bool {
    false
}

/// The open files below a directory.
#[derive(Debug)]
pub struct OpenFiles<'a> {
    dir: &'a Path,
}

impl<'a> OpenFiles<'a> {
    /// Creates the list.
    pub fn below(dir: &'a Path) -> Self {
        Self { dir }
    }

    /// Returns whether a program has a file open.
    pub fn contains(&mut self, path: &RelPath) -> bool {
        Root::open(self.dir).is_ok_and(|root| root.is_locked(path))
    }
}

/// The search for programs that use a file.
#[derive(Debug, Default)]
pub(crate) struct Search(());

impl Search {
    /// Returns whether a program has a file open.
    pub(crate) fn finds(&mut self, root: &Root, path: &RelPath) -> bool {
        root.is_locked(path)
    }

    pub(crate) fn may_find(&mut self, _inode: u64) -> bool {
        true
    }
}

/// Returns that the open files of a directory are not known. Windows answers only for single files.
pub(crate) fn open_names(_: &Path, _: &RelPath) -> OpenNames {
    OpenNames::default()
}

fn fault(error: io::Error) -> VfsError {
    match error.raw_os_error().unwrap_or_default().cast_unsigned() {
        // A removed file keeps its name until all programs have closed it.
        codes::ERROR_FILE_NOT_FOUND
        | codes::ERROR_PATH_NOT_FOUND
        | codes::ERROR_DELETE_PENDING
        | codes::ERROR_NOT_READY
        | codes::ERROR_BAD_NETPATH
        | codes::ERROR_BAD_NET_NAME => VfsError::NotFound,
        codes::ERROR_FILE_EXISTS | codes::ERROR_ALREADY_EXISTS => VfsError::Exists,
        codes::ERROR_ACCESS_DENIED | codes::ERROR_PRIVILEGE_NOT_HELD => VfsError::Denied,
        codes::ERROR_SHARING_VIOLATION | codes::ERROR_LOCK_VIOLATION | codes::ERROR_USER_MAPPED_FILE => {
            VfsError::InUse
        }
        codes::ERROR_DISK_FULL | codes::ERROR_HANDLE_DISK_FULL | codes::ERROR_DISK_QUOTA_EXCEEDED => {
            VfsError::Full
        }
        codes::ERROR_WRITE_PROTECT => VfsError::ReadOnly,
        codes::ERROR_DIRECTORY => VfsError::NotDirectory,
        codes::ERROR_DIR_NOT_EMPTY => VfsError::NotEmpty,
        codes::ERROR_FILENAME_EXCED_RANGE => VfsError::NameTooLong,
        codes::ERROR_INVALID_NAME => VfsError::NameRefused,
        codes::ERROR_NOT_SAME_DEVICE => VfsError::OtherFileSystem,
        codes::ERROR_NOT_SUPPORTED
        | codes::ERROR_INVALID_FUNCTION
        | codes::ERROR_INVALID_PARAMETER
        | codes::ERROR_CALL_NOT_IMPLEMENTED => VfsError::Unsupported,
        _ => VfsError::Io,
    }
}
