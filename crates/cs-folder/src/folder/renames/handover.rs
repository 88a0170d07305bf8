//! Keeps what only this device has of a path that another device renamed: mode, owner, group,
//! extended attributes, and the ignored files of a directory.
//!
//! The old and the new name are updated in any order. Until the new name has its file, the old file
//! is at its path or among the old versions. If a step fails, the sync goes on without it.

use std::collections::{BTreeMap, BTreeSet};

use crate::disk::{Rename, Vfs, VfsFile};
use crate::ignore::IgnoreRules;
use crate::index::{Index, SourceId};
use crate::values::access::inherited_mode;
use crate::values::names::database_of;
use crate::values::{Access, Content, FolderError, Kind, RelPath, Stat, Version, VfsError, kept_path};

/// The renamed files whose names are being updated.
#[derive(Debug, Default)]
pub(crate) struct Handovers {
    /// For each new name that lacks its file: the old name, and the number of the file there.
    waiting: BTreeMap<RelPath, (RelPath, SourceId)>,
    /// The old name of each directory that does not exist under its new name yet.
    waiting_dirs: BTreeMap<RelPath, RelPath>,
    /// The old names. Another file that takes one inherits nothing from the renamed file.
    leaving: BTreeSet<RelPath>,
    /// Both names of the ignored paths that have moved. A scan must follow, since the index records where they are.
    pub(crate) moved_along: Vec<RelPath>,
}

impl Handovers {
    pub(crate) fn is_leaving(&self, path: &RelPath) -> bool {
        self.leaving.contains(path)
    }

    /// Returns whether a path is the new name of a file, which brings its own properties.
    pub(crate) fn is_coming(&self, path: &RelPath) -> bool {
        self.waiting.contains_key(path)
    }
}

/// The parts of a folder that a handover uses.
pub(crate) struct Handover<'a, F> {
    pub(crate) vfs: &'a F,
    pub(crate) index: &'a mut Index,
    pub(crate) rules: &'a mut IgnoreRules,
    pub(crate) handovers: &'a mut Handovers,
    /// Set if a file was moved.
    pub(crate) unsynced: &'a mut bool,
}

impl<F: Vfs> Handover<'_, F> {
    /// Prepares the update of `from`, which was renamed to `to`. `versions` belong at `to`.
    pub(crate) fn begin(
        &mut self,
        from: &RelPath,
        to: &RelPath,
        versions: &[Version],
    ) -> Result<(), FolderError> {
        let Some(entry) = self.index.entry(from)? else { return Ok(()) };
        if entry.content == Content::Dir {
            if self.stat_of_dir(to).is_none() {
                self.handovers.waiting_dirs.insert(to.clone(), from.clone());
            }
            return self.hand_over_dir(from, to);
        }
        let Some(source) = entry.source else { return Ok(()) };
        self.handovers.leaving.insert(from.clone());
        if self.index.entry(to)?.is_some_and(|new| new.is_present() && new.versions == versions) {
            let _ = self.copy_properties(from, to);
        } else {
            self.handovers.waiting.insert(to.clone(), (from.clone(), source));
        }
        Ok(())
    }

    /// Notes that a path was updated. If it is the new name of a file, completes the handover.
    pub(crate) fn complete(&mut self, path: &RelPath) -> Result<(), FolderError> {
        self.handovers.leaving.remove(path);
        if let Some(from) = self.handovers.waiting_dirs.remove(path) {
            self.hand_over_dir(&from, path)?;
        }
        if let Some((from, source)) = self.handovers.waiting.remove(path) {
            let is_in_place = self.index.entry(&from)?.is_some_and(|entry| entry.source == Some(source));
            let _ = self.copy_properties(&if is_in_place { from } else { kept_path(source) }, path);
        }
        Ok(())
    }

    /// Copies all properties that are not synced. The next scan reads the file again, and finds no
    /// edit.
    fn copy_properties(&self, from: &RelPath, to: &RelPath) -> Result<(), VfsError> {
        let (old, new) = (self.vfs.open(from)?, self.vfs.open(to)?);
        let (was, is) = (old.stat()?, new.stat()?);
        let mode = inherited_mode(was.mode & 0o777, new.inherit(&old));
        let like = Stat { mode: Access::of(&is).apply(mode, || is.mode), ..is };
        let mode = if like.exec() == is.exec() { like.mode } else { like.mode_with(is.exec()) };
        if mode == new.stat()?.mode { Ok(()) } else { new.set_meta(mode, is.mtime_ns) }
    }

    fn hand_over_dir(&mut self, from: &RelPath, to: &RelPath) -> Result<(), FolderError> {
        let (Some(was), Some(is)) = (self.stat_of_dir(from), self.stat_of_dir(to)) else { return Ok(()) };
        self.move_ignored(from, to)?;
        let mode = inherited_mode(was.mode, self.vfs.inherit_dir(to, from));
        let mode = Access::of(&is).apply(mode, || is.mode);
        if self.stat_of_dir(to).is_some_and(|now| now.mode != 0 && now.mode != mode) {
            let _ = self.vfs.set_dir_mode(to, mode);
        }
        Ok(())
    }

    /// Moves the entries below `from` that are not synced, and that are ignored below `to`. An
    /// entry that the rules would not ignore there stays, so that a rename never shares it.
    ///
    /// Includes the inner directories, since their own turn may come after an ignore file is gone.
    fn move_ignored(&mut self, from: &RelPath, to: &RelPath) -> Result<(), FolderError> {
        let mut entries = Vec::new();
        let _ =
            self.vfs.visit_each(Some(from), |name, stat| entries.extend(stat.map(|it| (name.to_vec(), it))));
        for (name, stat) in entries {
            let [Ok(old), Ok(new)] = [from, to].map(|dir| RelPath::under(Some(dir), &name)) else { continue };
            let is_dir = stat.kind == Kind::Dir;
            if self.rules.ignores_at_any_depth(&new, is_dir)
                || self.rules.listed(self.vfs, &new, is_dir).is_some()
            {
                // Without their common files, the programs that have a database open overwrite each other's commits.
                let database = database_of(old.as_bytes()).filter(|it| self.vfs.stat(it).is_ok());
                // git removes its lock by the old name, and the repository stays there until then.
                let is_lock = name.ends_with(b".lock") && self.rules.is_in_git_dir(&old);
                if !is_lock
                    && !self.is_synced(&old, is_dir)?
                    && !database.map_or(Ok(false), |it| self.is_synced(&it, false))?
                    && self.vfs.rename(&old, &new, Rename::NoReplace).is_ok()
                {
                    *self.unsynced = true;
                    self.handovers.moved_along.extend([old, new]);
                }
            } else if is_dir && !stat.foreign && self.stat_of_dir(&new).is_some() {
                self.move_ignored(&old, &new)?;
            }
        }
        Ok(())
    }

    fn is_synced(&mut self, path: &RelPath, is_dir: bool) -> Result<bool, FolderError> {
        Ok(self.index.entry(path)?.is_some_and(|entry| entry.is_present())
            && !self.rules.ignores_at_any_depth(path, is_dir))
    }

    fn stat_of_dir(&self, path: &RelPath) -> Option<Stat> {
        self.vfs.stat(path).ok().filter(|stat| stat.kind == Kind::Dir && !stat.foreign)
    }
}
