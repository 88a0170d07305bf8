//! Recognises a renamed file by its inode, before it is read.

use std::collections::BTreeSet;

use crate::disk::Vfs;
use crate::disk::stubs::is_gone;
use crate::folder::Folder;
use crate::folder::missing::Absence;
use crate::folder::renames::renamed_last_at;
use crate::index::Index;
use crate::index::inodes::{replace, row_of};
use crate::index::record::{Entry, Place};
use crate::values::{Content, FolderError, RelPath, Stat};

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

impl<F: Vfs> Folder<F> {
    /// Whether a scan of these paths would miss the rename of a directory. That must be reported first, and only a
    /// full scan finds its other names.
    pub(crate) fn has_unreported_rename(&mut self, paths: &BTreeSet<RelPath>) -> Result<bool, FolderError> {
        Ok(self.enters_other_dir(paths)?
            || self.has_half_a_swap(paths)?
            || self.may_have_moved_on(paths)?
            || self.has_lost_dir_unseen(paths)?)
    }

    /// Whether a directory was renamed to the name of another one, whose new name is not among the paths. A scan
    /// can come before the watcher has reported both.
    fn has_half_a_swap(&mut self, paths: &BTreeSet<RelPath>) -> Result<bool, FolderError> {
        let all = || paths.iter().chain(&self.dirty);
        let mut replaced = BTreeSet::new();
        for path in all() {
            if let Some(entry) = self.index.entry(path)?.filter(|it| it.content == Content::Dir)
                && self.vfs.stat(path).is_ok_and(|stat| entry.is_other_dir(&stat) && !stat.foreign)
                && renamed_last_at(&self.vfs, path).is_some()
                && !self.rules.ignores_at_any_depth(path, true)
            {
                replaced.extend(entry.stat.map(|was| was.inode));
            }
        }
        if !replaced.is_empty() {
            all().filter_map(|path| self.vfs.stat(path).ok()).for_each(|is| _ = replaced.remove(&is.inode));
        }
        Ok(!replaced.is_empty())
    }

    /// Whether the folder itself has missed a directory, of which no watcher has told.
    fn has_lost_dir_unseen(&mut self, paths: &BTreeSet<RelPath>) -> Result<bool, FolderError> {
        let is_reported =
            |path: &RelPath| paths.contains(path) || path.ancestors().any(|it| paths.contains(&it));
        for path in self.dirty.iter().filter(|path| !is_reported(path)) {
            if self.index.entry(path)?.is_some_and(|it| it.content == Content::Dir)
                && is_gone(&self.vfs, path)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether a directory is gone, and so is a name that no scan has seen. It may have had that one in between.
    fn may_have_moved_on(&mut self, paths: &BTreeSet<RelPath>) -> Result<bool, FolderError> {
        let (mut has_lost_dir, mut unseen) = (false, Vec::new());
        for path in paths.iter().filter(|path| path.parent().is_none_or(|dir| !paths.contains(&dir))) {
            match self.index.entry(path)? {
                Some(entry) => has_lost_dir |= entry.content == Content::Dir && is_gone(&self.vfs, path),
                None => unseen.push(path),
            }
        }
        Ok(has_lost_dir && unseen.into_iter().any(|path| is_gone(&self.vfs, path)))
    }

    /// Whether a directory above these paths has replaced another one.
    fn enters_other_dir(&mut self, paths: &BTreeSet<RelPath>) -> Result<bool, FolderError> {
        let above = paths
            .iter()
            .chain(&self.dirty)
            .flat_map(|path| path.ancestors().take_while(|dir| !paths.contains(dir)));
        for dir in BTreeSet::from_iter(above) {
            if let Some(entry) = self.index.entry(&dir)?
                && self.vfs.stat(&dir).is_ok_and(|stat| entry.is_other_dir(&stat) && !stat.foreign)
                && !self.rules.ignores_at_any_depth(&dir, true)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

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
        self.keeping().rename_base(from, to, &entry.content)
    }
}
