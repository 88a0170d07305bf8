//! The calls of Windows.

use std::fs::{File, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::windows::ffi::OsStrExt;
use std::os::windows::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::time::Duration;

use windows_sys::Win32::Foundation::{
    ERROR_ACCESS_DENIED, ERROR_INVALID_FUNCTION, ERROR_NOT_SUPPORTED, ERROR_SHARING_VIOLATION,
};
use windows_sys::Win32::Storage::FileSystem::{FILE_FLAG_BACKUP_SEMANTICS, GetDiskFreeSpaceExW};

/// Creates a directory and its parents. They inherit the rights of the directory above them.
pub(crate) fn create_private_dir(path: &Path) -> io::Result<()> {
    std::fs::create_dir_all(path)
}

/// Returns options with which a new file inherits the rights of its directory.
pub(crate) fn private_options() -> OpenOptions {
    OpenOptions::new()
}

/// Makes the bytes and the size of a file durable.
pub(crate) fn sync_data(file: &File) -> io::Result<()> {
    file.sync_data()
}

/// Makes the names in a directory durable. Accepts that a disk cannot do that, as on some servers.
pub(crate) fn sync_dir(path: &Path) -> io::Result<()> {
    let dir = OpenOptions::new().write(true).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(path);
    match dir.and_then(|dir| dir.sync_all()) {
        Err(error) if is_any(&error, &[ERROR_ACCESS_DENIED, ERROR_INVALID_FUNCTION, ERROR_NOT_SUPPORTED]) => {
            Ok(())
        }
        synced => synced,
    }
}

/// Runs a call that opens, renames or removes a file. Repeats it for up to two seconds while the file
/// is in use, since virus scanners and backup programs open new files for a moment.
pub(crate) fn patiently<T>(call: impl Fn() -> io::Result<T>) -> io::Result<T> {
    for pause_ms in (0..11).map(|step| 1 << step) {
        match call() {
            Err(error) if is_any(&error, &[ERROR_SHARING_VIOLATION, ERROR_ACCESS_DENIED]) => {
                std::thread::sleep(Duration::from_millis(pause_ms));
            }
            done => return done,
        }
    }
    call()
}

fn is_any(error: &io::Error, codes: &[u32]) -> bool {
    error.raw_os_error().is_some_and(|code| codes.contains(&code.cast_unsigned()))
}

/// Returns the free bytes and all bytes of the disk of a directory, within the quota of this user.
#[allow(unsafe_code, reason = "the standard library has no such call")]
pub(crate) fn free_and_total(path: &Path) -> Option<(u64, u64)> {
    // A canonical path may have any length. The name of a network share must end in a separator.
    let path: Vec<u16> = path.canonicalize().ok()?.join("").as_os_str().encode_wide().chain([0]).collect();
    let (mut free, mut total) = (0, 0);
    // SAFETY: the path ends in a zero, and the last result is optional.
    let result = unsafe { GetDiskFreeSpaceExW(path.as_ptr(), &mut free, &mut total, std::ptr::null_mut()) };
    (result != 0).then_some((free, total))
}

/// Does nothing, since Windows takes no advice about its cache for an open file.
pub(crate) fn drop_cache(_: &File) {}

pub(crate) fn read_exact_at(file: &File, mut offset: u64, mut out: &mut [u8]) -> io::Result<()> {
    while !out.is_empty() {
        match file.seek_read(out, offset)? {
            0 => return Err(ErrorKind::UnexpectedEof.into()),
            count => (out, offset) = (out.split_at_mut(count).1, offset + count as u64),
        }
    }
    Ok(())
}

pub(crate) fn write_all_at(file: &File, mut offset: u64, mut data: &[u8]) -> io::Result<()> {
    while !data.is_empty() {
        match file.seek_write(data, offset)? {
            0 => return Err(ErrorKind::WriteZero.into()),
            count => (data, offset) = (data.split_at(count).1, offset + count as u64),
        }
    }
    Ok(())
}
