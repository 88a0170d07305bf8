//! Recognises SQLite databases, and the moments at which one must not be read or replaced.
//!
//! The sources are these documents of SQLite: "Database File Format", "File Locking And
//! Concurrency", and "How To Corrupt An SQLite Database File".

use std::collections::BTreeSet;

use crate::disk::{Vfs, VfsFile};
use crate::folder::Folder;
use crate::index::record::Entry;
use crate::values::names::JOURNAL_ENDINGS;
use crate::values::{Content, RelPath, Stat, VfsError, Why};

/// The first bytes of a database that is not encrypted.
const HEADER: &[u8; 16] = b"SQLite format 3\0";

/// The smallest page. It divides the size of each database.
const PAGE_MIN: usize = 512;

/// The least number of byte values in an encrypted page of [`PAGE_MIN`] bytes. Random bytes have
/// 221 on average, with a standard deviation below 5. Text and programs have far fewer.
const VALUES_MIN: usize = 180;

/// The offset and the length of the bytes that each reader locks. A writer locks them for itself
/// before it changes the file, and until the transaction ends.
const SHARED_BYTES: (u64, u64) = ((1 << 30) + 2, 510);

/// The problem of a path at which a database is open.
pub(crate) const OPEN: Why = Why::Disk(VfsError::InUse);

/// Returns whether a file with this content is a database that is not encrypted.
pub(crate) fn is_database(vfs: &impl Vfs, path: &RelPath, content: &Content) -> bool {
    first_page(vfs, path, content).is_some_and(|page| page.starts_with(HEADER))
}

/// Returns whether a file is a database that may hold a part of a transaction. SQLite's own readers
/// wait in the same cases. With the journal in memory, nothing but the lock shows this.
///
/// With a write-ahead log, the file only gets pages that are committed in the log. So both can be
/// read, also from a program that never releases its lock.
pub(crate) fn is_in_transaction(vfs: &impl Vfs, path: &RelPath, file: &impl VfsFile, stat: &Stat) -> bool {
    let has_log =
        || RelPath::new([path.as_bytes(), b"-wal"].concat()).is_ok_and(|log| vfs.stat(&log).is_ok());
    has_pages(stat.size) && file.has_write_lock(SHARED_BYTES.0, SHARED_BYTES.1) && !has_log()
}

/// Returns the journals and the shared memory of a database. They would not follow its rename.
pub(crate) fn journals(vfs: &impl Vfs, database: &RelPath) -> Vec<RelPath> {
    let names = JOURNAL_ENDINGS.iter().filter_map(|it| RelPath::new([database.as_bytes(), it].concat()).ok());
    names.filter(|name| vfs.stat(name).is_ok()).collect()
}

impl<F: Vfs> Folder<F> {
    /// Returns whether a synced database has a write-ahead log that is ignored. SQLite would apply that to any other
    /// state of the database too.
    pub(crate) fn has_ignored_log(&self, path: &RelPath) -> bool {
        let Ok(log) = RelPath::new([path.as_bytes(), b"-wal"].concat()) else { return false };
        self.vfs.stat(&log).is_ok_and(|stat| stat.size > 0)
            && self.rules.ignores(&log, false)
            && !self.rules.ignores_at_any_depth(path, false)
    }

    /// Returns whether a program has a file open that may be a database. The program would go on
    /// with the old file after a replacement. An encrypted database has no sign but its random pages.
    pub(crate) fn is_open_database(&self, path: &RelPath, entry: &Entry) -> bool {
        let is_random = |page: &[u8]| BTreeSet::from_iter(page).len() >= VALUES_MIN;
        first_page(&self.vfs, path, &entry.content)
            .is_some_and(|page| page.starts_with(HEADER) || is_random(&page))
            && self.vfs.is_in_use(path)
    }
}

/// Returns the start of a file that consists of whole pages.
fn first_page(vfs: &impl Vfs, path: &RelPath, content: &Content) -> Option<[u8; PAGE_MIN]> {
    let mut page = [0; PAGE_MIN];
    (has_pages(content.size()) && vfs.open(path).and_then(|file| file.read_at(0, &mut page)).is_ok())
        .then_some(page)
}

fn has_pages(size: u64) -> bool {
    size > 0 && size.is_multiple_of(PAGE_MIN as u64)
}
