//! The calls of Linux, macOS and the BSDs.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::path::Path;

use rustix::io::Errno;

/// Creates a directory and its parents, for this user only.
pub(crate) fn create_private_dir(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Returns options with which only this user can read a new file.
pub(crate) fn private_options() -> OpenOptions {
    OpenOptions::new().mode(0o600).clone()
}

/// Makes the bytes and the size of a file durable.
pub(crate) fn sync_data(file: &File) -> io::Result<()> {
    file.sync_data().or_else(|error| sync_plainly(file, error))
}

/// Makes the names in a directory durable.
pub(crate) fn sync_dir(path: &Path) -> io::Result<()> {
    let dir = File::open(path)?;
    dir.sync_all().or_else(|error| sync_plainly(&dir, error))
}

/// Calls `fsync` if the disk lacks the call that failed. On macOS, the standard library syncs with
/// `F_FULLFSYNC`, which only APFS, HFS+, FAT and UDF promise (fcntl(2)). Any other error stays,
/// since a second sync may succeed although the data is lost.
fn sync_plainly(file: &File, error: io::Error) -> io::Result<()> {
    match Errno::from_io_error(&error) {
        Some(Errno::NOTSUP | Errno::NOTTY | Errno::INVAL) => Ok(rustix::fs::fsync(file)?),
        _ => Err(error),
    }
}

/// Runs a call that opens, renames or removes a file. No other program can hinder that here.
pub(crate) fn patiently<T>(call: impl Fn() -> io::Result<T>) -> io::Result<T> {
    call()
}

/// Returns the free bytes and all bytes of the disk of a directory.
pub(crate) fn free_and_total(path: &Path) -> Option<(u64, u64)> {
    // macOS cuts the counts of `statvfs` to 32 bits, which is 2 TiB on a disk with small blocks.
    #[cfg(target_vendor = "apple")]
    let (block, stat) = rustix::fs::statfs(path).map(|stat| (u64::from(stat.f_bsize), stat)).ok()?;
    #[cfg(not(target_vendor = "apple"))]
    let (block, stat) = rustix::fs::statvfs(path).map(|stat| (stat.f_frsize, stat)).ok()?;
    // Some file systems in user space report no blocks at all.
    (stat.f_blocks > 0).then(|| (stat.f_bavail.saturating_mul(block), stat.f_blocks.saturating_mul(block)))
}

/// Advises that the synced data of a file need not stay in memory. Only Linux takes this advice.
#[cfg_attr(not(target_os = "linux"), allow(unused_variables))]
pub(crate) fn drop_cache(file: &File) {
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed);
}

pub(crate) fn read_exact_at(file: &File, offset: u64, out: &mut [u8]) -> io::Result<()> {
    file.read_exact_at(out, offset)
}

pub(crate) fn write_all_at(file: &File, offset: u64, data: &[u8]) -> io::Result<()> {
    file.write_all_at(data, offset)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_sync_that_the_disk_lacks_is_replaced_by_a_plain_one() {
        let file = File::open(std::env::temp_dir()).unwrap();
        let is_replaced = |errno: Errno| sync_plainly(&file, errno.into()).is_ok();
        assert_eq!([Errno::NOTSUP, Errno::IO, Errno::NOSPC].map(is_replaced), [true, false, false]);
    }
}
