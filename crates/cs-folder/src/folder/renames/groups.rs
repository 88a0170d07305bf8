//! Renames a repository or database that has no versions under its new name yet.

use crate::disk::{Rename, Vfs};
use crate::folder::Folder;
use crate::folder::together::database::journals;
use crate::values::{FolderError, Kind, RelPath};

impl<F: Vfs> Folder<F> {
    /// Carries out a [`Command::Rename`](crate::Command::Rename). Returns whether it could.
    pub(crate) fn rename_group(&mut self, from: &RelPath, to: &RelPath) -> Result<bool, FolderError> {
        self.check_root()?;
        self.rules.refresh_above(&self.vfs, &mut self.index, to);
        let is_renamed = journals(&self.vfs, from).is_empty()
            && self.is_free_to_rename(from, to)?
            && self.vfs.rename(from, to, Rename::NoReplace).is_ok();
        self.unsynced |= is_renamed;
        Ok(is_renamed)
    }

    /// Whether no program works at or below `from`, and the same paths would be ignored below `to`.
    fn is_free_to_rename(&mut self, from: &RelPath, to: &RelPath) -> Result<bool, FolderError> {
        let Ok(top) = self.vfs.stat(from) else { return Ok(false) };
        let mut left = vec![(from.clone(), top)];
        while let Some((old, stat)) = left.pop() {
            let is_dir = stat.kind == Kind::Dir;
            let is_open = self.index.entry(&old)?.is_some_and(|entry| self.is_open_database(&old, &entry));
            // git removes its lock by the old name, and a linked worktree has the whole path of its repository.
            let is_bound =
                (old.name().ends_with(b".lock") || old.name() == b"gitdir") && self.rules.is_in_git_dir(&old);
            if stat.foreign
                || is_open
                || is_bound
                || !self.rules.is_alike_after_move([from, to], &old, is_dir)
            {
                return Ok(false);
            }
            if is_dir && !self.rules.ignores(&old, true) {
                let Ok(listed) = self.vfs.list(Some(&old)) else { return Ok(false) };
                for (name, stat) in listed {
                    let Ok(path) = RelPath::under(Some(&old), &name) else { return Ok(false) };
                    left.push((path, stat));
                }
            }
        }
        Ok(true)
    }
}
