//! Recognises a renamed file by its inode, before it is read.

use std::collections::BTreeSet;

use crate::disk::Vfs;
use crate::disk::stubs::is_gone;
use crate::folder::Folder;
use crate::folder::missing::Absence;
use crate::folder::renames::Renamed;
use crate::folder::scan::{Scan, Sink};
use crate::index::Index;
use crate::index::inodes::{replace, row_of};
use crate::index::record::{Entry, Place};
use crate::values::{FolderError, RelPath, Stat};

/// A name that a file has lost, with its entry in the index.
#[derive(Debug)]
pub(crate) struct OldName {
    pub(crate) path: RelPath,
    pub(crate) entry: Entry,
}

/// Adds the names from which files have come that replace others. Alone, one half of a swap looks like an edit.
pub(crate) fn with_old_names(
    vfs: &impl Vfs,
    index: &mut Index,
    paths: impl Iterator<Item = RelPath>,
) -> Result<BTreeSet<RelPath>, FolderError> {
    let (mut all, mut next) = (BTreeSet::new(), Vec::from_iter(paths));
    while let Some(path) = next.pop() {
        if !all.contains(&path)
            && let Some(was) = index.entry(&path)?.and_then(|entry| entry.stat)
            && let Ok(is) = vfs.stat(&path)
            && is.inode != was.inode
        {
            next.extend(index.path_of_inode(is.inode)?);
        }
        all.insert(path);
    }
    Ok(all)
}

/// Reports both names of renamed files also where the content is the same as before, as after a swap of copies.
pub(crate) fn report_twins<F: Vfs>(
    folder: &mut Folder<F>,
    scan: &mut Scan<F>,
    renames: &[Renamed],
    sink: Sink<'_>,
) -> Result<(), FolderError> {
    for path in renames.iter().flat_map(|it| [&it.from, &it.to]) {
        if folder.renames.twins.remove(path).is_some()
            && let Some(entry) = folder.index.entry(path)?.filter(|it| it.is_present() && !it.pending)
        {
            let entry = Entry { pending: true, ..entry };
            folder.index.put_entry(path, &entry)?;
            folder.report(scan, path, entry, sink);
        }
    }
    Ok(())
}

impl<F: Vfs> Folder<F> {
    /// Whether a directory was renamed before the core has answered its old name. A rename needs the version of
    /// that, so the scan after the answer reports both names.
    pub(crate) fn waits_for_old_name(&mut self, path: &RelPath, is: &Stat) -> bool {
        let old = self.renames.reported.get(&is.inode).filter(|old| *old != path && is_gone(&self.vfs, old));
        let waits = old.cloned().is_some_and(|old| self.waits_for_answer(&old));
        self.dirty.extend(waits.then(|| path.clone()));
        waits
    }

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
    /// of the old name was replaced, and `rename_bases` after the last file.
    pub(crate) fn follow_file(
        &mut self,
        from: &RelPath,
        to: &RelPath,
        entry: &Entry,
    ) -> Result<(), FolderError> {
        let Some(source) = entry.source else { return Ok(()) };
        self.index.put_place(source, &Place::Path(to.clone()))?;
        self.index.with(|tables, _| replace(tables, None, row_of(entry)))?;
        self.keeping().note_renamed(from, to, &entry.content);
        Ok(())
    }
}
