//! Finds the renames of directories of which a scan of some paths would see only a part.

use std::collections::BTreeSet;

use crate::disk::Vfs;
use crate::disk::stubs::is_gone;
use crate::folder::Folder;
use crate::folder::renames::renamed_last_at;
use crate::ignore::IgnoreRules;
use crate::index::Index;
use crate::values::{Content, FolderError, RelPath, Stat};

impl<F: Vfs> Folder<F> {
    /// Whether a scan of these paths would miss the rename of a directory. That must be reported first, and only a
    /// full scan finds its other names.
    pub(crate) fn has_unreported_rename(&mut self, paths: &BTreeSet<RelPath>) -> Result<bool, FolderError> {
        let Self { vfs, index, rules, dirty, .. } = self;
        let mut scan = PartialScan { vfs, index, rules, paths, dirty };
        Ok(scan.enters_other_dir()?
            || scan.has_half_a_swap()?
            || scan.may_have_moved_on()?
            || scan.has_lost_dir_unseen()?)
    }
}

/// A scan that is about to begin.
struct PartialScan<'a, F> {
    vfs: &'a F,
    index: &'a mut Index,
    rules: &'a IgnoreRules,
    paths: &'a BTreeSet<RelPath>,
    /// The paths that the folder itself has marked. The scan has those too.
    dirty: &'a BTreeSet<RelPath>,
}

impl<F: Vfs> PartialScan<'_, F> {
    /// Whether a directory above the paths has replaced another one.
    fn enters_other_dir(&mut self) -> Result<bool, FolderError> {
        let Self { paths, dirty, .. } = *self;
        let all = paths.iter().chain(dirty);
        let above = all.flat_map(|path| path.ancestors().take_while(|dir| !paths.contains(dir)));
        for dir in BTreeSet::from_iter(above) {
            if self.replaced_dir(&dir)?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether a directory was renamed to the name of another one, whose new name is not among the paths. A scan
    /// can come before the watcher has reported both.
    fn has_half_a_swap(&mut self) -> Result<bool, FolderError> {
        let Self { vfs, paths, dirty, .. } = *self;
        let mut replaced = BTreeSet::new();
        for path in paths.iter().chain(dirty) {
            if let Some(was) = self.replaced_dir(path)?
                && renamed_last_at(vfs, path).is_some()
            {
                replaced.insert(was.inode);
            }
        }
        if !replaced.is_empty() {
            let found = paths.iter().chain(dirty).filter_map(|path| vfs.stat(path).ok());
            found.for_each(|is| _ = replaced.remove(&is.inode));
        }
        Ok(!replaced.is_empty())
    }

    /// Whether a directory is gone, and so is a name that no scan has seen. It may have had that one in between.
    fn may_have_moved_on(&mut self) -> Result<bool, FolderError> {
        let Self { vfs, paths, .. } = *self;
        let (mut has_lost_dir, mut unseen) = (false, Vec::new());
        for path in paths.iter().filter(|path| path.parent().is_none_or(|dir| !paths.contains(&dir))) {
            match self.index.entry(path)? {
                Some(entry) => has_lost_dir |= entry.content == Content::Dir && is_gone(vfs, path),
                None => unseen.push(path),
            }
        }
        Ok(has_lost_dir && unseen.into_iter().any(|path| is_gone(vfs, path)))
    }

    /// Whether the folder itself has missed a directory, of which no watcher has told.
    fn has_lost_dir_unseen(&mut self) -> Result<bool, FolderError> {
        let Self { vfs, paths, dirty, .. } = *self;
        let is_reported =
            |path: &RelPath| paths.contains(path) || path.ancestors().any(|it| paths.contains(&it));
        for path in dirty.iter().filter(|path| !is_reported(path)) {
            if self.index.entry(path)?.is_some_and(|it| it.content == Content::Dir) && is_gone(vfs, path) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the stat of the directory that the index has at a path, if another one is there now.
    fn replaced_dir(&mut self, path: &RelPath) -> Result<Option<Stat>, FolderError> {
        let Some(entry) = self.index.entry(path)?.filter(|it| it.content == Content::Dir) else {
            return Ok(None);
        };
        let is_replaced = self.vfs.stat(path).is_ok_and(|stat| entry.is_other_dir(&stat) && !stat.foreign)
            && !self.rules.ignores_at_any_depth(path, true);
        Ok(entry.stat.filter(|_| is_replaced))
    }
}
