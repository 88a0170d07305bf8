//! Recognises a renamed file by its inode, before it is read.

use redb::{Error, ReadableTable};

use crate::index::SourceId;
use crate::index::tables::Tables;
use crate::missing::Absence;
use crate::record::{Entry, Place};
use crate::{Folder, FolderError, Index, IndexError, RelPath, Stat, Vfs};

/// The key in the index that records that the table of inodes was filled.
const FILLED: &str = "has inodes";

/// A name that a file has lost, with its entry in the index.
#[derive(Debug)]
pub(crate) struct OldName {
    pub(crate) path: RelPath,
    pub(crate) entry: Entry,
}

impl<F: Vfs> Folder<F> {
    /// Returns the name under which the index has the file at `path`, if a user took that name
    /// away. The file must have the same inode, size, time and mode.
    pub(crate) fn old_name(&mut self, path: &RelPath, is: &Stat) -> Result<Option<OldName>, FolderError> {
        let Some(old) = self.index.path_of_inode(is.inode)?.filter(|old| old != path) else {
            return Ok(None);
        };
        let Some(entry) = self.index.entry(&old)?.filter(|entry| !entry.pending) else { return Ok(None) };
        // File systems use the number of a removed inode again.
        let is_as_old = |was: &Stat| self.vfs.created_ns(path).is_none_or(|at| at <= was.ctime_ns);
        if !entry.stat.is_some_and(|was| was == *is || was.same_file(is) && is_as_old(&was)) {
            return Ok(None);
        }
        self.rules.find_git_dir(&self.vfs, &mut self.index, &old);
        let is_gone = !self.awaiting.contains(&old) && self.absence(&old, &entry) == Absence::Deleted;
        Ok(is_gone.then_some(OldName { path: old, entry }))
    }

    /// Lets the chunks and the base of a file follow it to its new name. Call this after the entry
    /// of the old name was replaced.
    pub(crate) fn follow_file(
        &mut self,
        from: &RelPath,
        to: &RelPath,
        entry: &Entry,
    ) -> Result<(), FolderError> {
        let Some(source) = entry.source else { return Ok(()) };
        self.index.put_place(source, &Place::Path(to.clone()))?;
        self.index.with(|tables, _| replace(tables, None, row_of(entry)))?;
        self.rename_base(from, to, &entry.content)
    }
}

impl Index {
    fn path_of_inode(&mut self, inode: u64) -> Result<Option<RelPath>, IndexError> {
        self.with(|tables, _| {
            let Some(source) = tables.inodes.get(inode)? else { return Ok(None) };
            Ok(tables.sources.get(source.value())?.and_then(|place| RelPath::new(place.value()).ok()))
        })
    }

    /// Fills the table of an index that an earlier release wrote.
    pub(crate) fn fill_inodes(&mut self) -> Result<(), IndexError> {
        if self.meta(FILLED)?.is_some() {
            return Ok(());
        }
        self.with(|tables, _| {
            for entry in tables.entries.iter()? {
                if let Some((inode, source)) = row_in(entry?.1.value()) {
                    tables.inodes.insert(inode, source)?;
                }
            }
            Ok(())
        })?;
        self.put_meta(FILLED, &[])
    }
}

/// The inode of a file and its source. `None` for other entries, and on disks without inodes.
type Row = Option<(u64, SourceId)>;

pub(crate) fn row_of(entry: &Entry) -> Row {
    entry.stat.map(|stat| stat.inode).filter(|inode| *inode != 0).zip(entry.source)
}

/// Returns the row for an encoded entry.
pub(crate) fn row_in(entry: &[u8]) -> Row {
    row_of(&Entry::from_bytes(entry).ok()?)
}

/// Updates the table after an entry has changed.
pub(crate) fn replace(tables: &mut Tables<'_>, before: Row, after: Row) -> Result<(), Error> {
    if before == after {
        return Ok(());
    }
    tables.left_inodes.extend(before);
    if let Some(row @ (inode, source)) = after {
        tables.left_inodes.remove(&row);
        if !has(tables, row)? {
            tables.inodes.insert(inode, source)?;
        }
    }
    Ok(())
}

/// Removes the rows that no entry has any more. Call this before a commit.
pub(crate) fn remove_left(tables: &mut Tables<'_>) -> Result<(), Error> {
    for row @ (inode, _) in std::mem::take(&mut tables.left_inodes) {
        if has(tables, row)? {
            tables.inodes.remove(inode)?;
        }
    }
    Ok(())
}

fn has(tables: &Tables<'_>, (inode, source): (u64, SourceId)) -> Result<bool, Error> {
    Ok(tables.inodes.get(inode)?.is_some_and(|row| row.value() == source))
}
