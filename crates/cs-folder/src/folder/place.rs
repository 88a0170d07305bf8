//! Puts complete files in place, and never overwrites an edit that was not read.

use crate::disk::{Rename, Vfs, stubs};
use crate::folder::Folder;
use crate::folder::apply::{Emptying, Placed};
use crate::folder::missing::Absence;
use crate::folder::programs::interim::is_interim;
use crate::folder::renames::stat_to_store;
use crate::folder::scan::is_racy;
use crate::folder::scan::placeholders::NOT_LOCAL;
use crate::folder::together::database;
use crate::index::FullList;
use crate::index::record::{Entry, Kept, Place};
use crate::kept::recover::forget_base;
use crate::values::{
    Content, FolderError, Kind, RelPath, Stat, Version, VfsError, Why, is_ignore_file, is_reserved, kept_path,
};

/// A file or link that is complete in `.cosync/tmp/` and waits to be synced and renamed.
#[derive(Clone, Debug)]
pub(crate) struct Staged {
    pub(crate) content: Content,
    pub(crate) versions: Vec<Version>,
    pub(crate) tmp: RelPath,
    pub(crate) full: FullList,
    /// The source number of a file that was moved from `kept/`.
    pub(crate) source: Option<u64>,
    /// Whether a flush has failed to place it. Later flushes try again, but this file alone does
    /// not make a flush necessary.
    pub(crate) tried: bool,
}

/// The state of a path, compared with the index.
pub(crate) enum Found {
    /// The path matches the index. Holds its stat; `None` if it is missing.
    AsKnown(Option<Stat>),
    /// It differs from the index.
    Edited,
    Refused(Why),
}

impl<F: Vfs> Folder<F> {
    /// Compares a path with the index. `is_dir` means that a directory is to be created there.
    ///
    /// A directory that no scan has seen is an edit, also for the paths below it.
    pub(crate) fn look(
        &mut self,
        path: &RelPath,
        entry: Option<&Entry>,
        is_dir: bool,
        unix_ms: u64,
    ) -> Result<Found, FolderError> {
        let in_use = Why::Disk(VfsError::InUse);
        Ok(match self.look_now(path, entry, is_dir, unix_ms)? {
            // Reads of this file are paused, so no scan can report the edit yet.
            Found::Edited if self.busy.rests(path, unix_ms) => Found::Refused(Why::Changing),
            Found::Edited if self.rules.is_stopped(path) => Found::Refused(Why::UnusableRules),
            Found::Edited if self.scan_problems.get(path) == Some(&in_use) => Found::Refused(in_use),
            Found::Edited if self.scan_problems.get(path) == Some(&NOT_LOCAL) => Found::Refused(NOT_LOCAL),
            Found::AsKnown(Some(_)) if entry.is_some_and(|it| self.damage.may_be_edit(&it.content)) => {
                Found::Refused(Why::MayBeDamaged)
            }
            found => found,
        })
    }

    fn look_now(
        &mut self,
        path: &RelPath,
        entry: Option<&Entry>,
        is_dir: bool,
        unix_ms: u64,
    ) -> Result<Found, FolderError> {
        if is_reserved(path) {
            return Ok(Found::Refused(Why::Reserved));
        }
        self.rules.find_git_dir(&self.vfs, &mut self.index, path);
        self.rules.make_way(&self.vfs, path);
        if self.rules.ignores_at_any_depth(path, is_dir) {
            return Ok(Found::Refused(Why::Ignored));
        }
        if entry.is_some_and(|entry| entry.pending) {
            return Ok(Found::Edited);
        }
        let stat = match stubs::stat(&self.vfs, path) {
            Ok(stat) => stat,
            Err(VfsError::NotFound | VfsError::NotDirectory) => {
                let Some(entry) = entry.filter(|entry| entry.is_present()) else {
                    return Ok(match self.taken_above(path)? {
                        Some(_) => Found::Refused(Why::NameCollision),
                        // An ignore file must be there before the scan of its directory.
                        None if !is_ignore_file(path) && self.is_in_new_dir(path)? => Found::Edited,
                        None => Found::AsKnown(None),
                    });
                };
                return Ok(match self.absence(path, entry) {
                    Absence::Unseen(why) => Found::Refused(why),
                    _ => Found::Edited,
                });
            }
            Err(VfsError::OtherFileSystem) => return Ok(Found::Refused(Why::OtherFileSystem)),
            Err(error) => return Ok(Found::Refused(Why::Disk(error))),
        };
        if stat.foreign {
            return Ok(Found::Refused(Why::OtherFileSystem));
        }
        match entry.filter(|entry| entry.is_present()) {
            Some(entry) if entry.is_other_dir(&stat_to_store(&self.vfs, path, stat)) => Ok(Found::Edited),
            Some(entry) if entry.still_has(&stat) => {
                let same = !entry.racy || self.reads_the_same(path, entry, unix_ms)?;
                Ok(if same { Found::AsKnown(Some(stat)) } else { Found::Edited })
            }
            _ if stat.kind == Kind::Special => Ok(Found::Refused(Why::Special)),
            Some(entry) if self.links_away(path, entry, &stat)? => Ok(Found::Refused(Why::LinkedAway)),
            _ if stat.kind == Kind::Symlink && !self.vfs.traits().has_links => {
                Ok(Found::Refused(Why::NoLinks))
            }
            None if is_interim(&self.vfs, &mut self.index, path)? => Ok(Found::AsKnown(None)),
            None if self.is_taken(path)? => Ok(Found::Refused(Why::NameCollision)),
            None if is_dir && self.is_left_over(path)? => Ok(Found::AsKnown(Some(stat))),
            _ => Ok(Found::Edited),
        }
    }

    /// Whether a user has made a directory above a path since the last scan.
    fn is_in_new_dir(&mut self, path: &RelPath) -> Result<bool, FolderError> {
        let mut unknown = Vec::new();
        for dir in std::iter::successors(path.parent(), RelPath::parent) {
            if self.index.entry(&dir)?.is_some_and(|entry| entry.is_present()) {
                break;
            }
            unknown.push(dir);
        }
        while let Some(dir) = unknown.pop() {
            let is_dir = match self.vfs.stat(&dir) {
                // The remaining ones are below it.
                Err(VfsError::NotFound) => break,
                stat => stat.is_ok_and(|stat| stat.kind == Kind::Dir && !stat.foreign),
            };
            if is_dir && !self.is_left_over(&dir)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Reads a file whose times could hide an edit. Returns true if there was none.
    pub(super) fn reads_the_same(
        &mut self,
        path: &RelPath,
        entry: &Entry,
        unix_ms: u64,
    ) -> Result<bool, FolderError> {
        use crate::disk::VfsFile;
        let Ok(file) = self.vfs.open(path) else { return Ok(false) };
        let Ok(before) = file.stat() else { return Ok(false) };
        let mut chunker = crate::disk::chunker::Chunker::new(before.size);
        if chunker.step(&self.options.chunk_key, &file, u64::MAX).is_err() || file.stat() != Ok(before) {
            return Ok(false);
        }
        let (content, _) = FullList::describe(&self.options.chunk_key, &before, chunker.finish().1);
        if !content.same_bytes(&entry.content) || entry.stat != Some(before) {
            return Ok(false);
        }
        self.index.put_entry(path, &Entry { racy: is_racy(&before, unix_ms), ..entry.clone() })?;
        Ok(true)
    }

    /// Returns the paths that were refused because of a name collision that has now ended. Each is
    /// returned once.
    pub(crate) fn take_free_names(&mut self) -> Result<Vec<RelPath>, FolderError> {
        let collided = self.refusals.others().iter().filter(|(_, why)| **why == Why::NameCollision);
        let collided: Vec<RelPath> = collided.map(|(path, _)| path.clone()).collect();
        let (mut free, mut taken_dir) = (Vec::new(), None::<RelPath>);
        for path in collided {
            if taken_dir.as_ref().is_some_and(|dir| dir.holds(&path)) {
                continue;
            }
            taken_dir = self.taken_above(&path)?;
            if taken_dir.is_none() && self.vfs.stat(&path) == Err(VfsError::NotFound) {
                self.refusals.remove(&path);
                free.push(path);
            }
        }
        Ok(free)
    }

    /// Returns the directory above a path whose name is only another spelling of a different one.
    fn taken_above(&mut self, path: &RelPath) -> Result<Option<RelPath>, FolderError> {
        let above: Vec<RelPath> = path.ancestors().filter(|_| self.folds_names).collect();
        for dir in above {
            let is_known = self.index.entry(&dir)?.is_some_and(|entry| entry.is_present());
            if !is_known && self.vfs.stat(&dir).is_ok() && self.is_taken(&dir)? {
                return Ok(Some(dir));
            }
        }
        Ok(None)
    }

    /// Creates the missing directories above a path. They are recorded without versions until their
    /// own operations arrive. Until then, scans do not report them as edits, and they are removed
    /// with their last entry. Call [`Folder::look`] first, which finds collisions of their names.
    pub(crate) fn make_parents(&mut self, path: &RelPath) -> Result<Result<(), Why>, FolderError> {
        let Some(parent) = path.parent() else { return Ok(Ok(())) };
        let is_known = self.index.entry(&parent)?.is_some_and(|entry| entry.is_present());
        if is_known && self.vfs.stat(&parent).is_ok_and(|stat| stat.kind == Kind::Dir && !stat.foreign) {
            return Ok(Ok(()));
        }
        let above: Vec<RelPath> = path.ancestors().collect();
        for dir in above {
            let exists = match self.vfs.stat(&dir) {
                Ok(stat) if stat.foreign => return Ok(Err(Why::OtherFileSystem)),
                // A scan looks for deletions only below the directories of the index.
                Ok(stat) if stat.kind == Kind::Dir && self.is_left_over(&dir)? => true,
                Ok(stat) if stat.kind == Kind::Dir => continue,
                Ok(_) => return Ok(Err(Why::ParentNotDirectory)),
                Err(VfsError::NotFound) => false,
                Err(error) => return Ok(Err(why(error))),
            };
            let known = self.index.entry(&dir)?;
            let is_withdrawn = self.withdrawn.replace(&dir);
            if known.as_ref().is_some_and(|entry| entry.is_present() || entry.pending) && !is_withdrawn {
                // The user removed it. Creating it again would undo that before it is reported.
                self.dirty.insert(dir);
                return Ok(Err(Why::Changing));
            }
            if !exists && let Err(error) = self.vfs.make_dir(&dir) {
                return Ok(Err(why(error)));
            }
            self.set_dir_access(&dir);
            let stat = self.vfs.stat(&dir).ok();
            let entry = Entry { stat, content: Content::Dir, ..Entry::tombstone(Vec::new()) };
            self.unsynced = true;
            self.index.put_entry(&dir, &entry)?;
            self.emptying.insert(dir, Emptying::default());
        }
        Ok(Ok(()))
    }

    /// Renames a complete file or link from `tmp` to `path`. `before` is the entry of the path in
    /// the index.
    ///
    /// The former file is in `kept/` afterwards. If it differs from the index, everything is left
    /// as it was.
    pub(crate) fn rename_into_place(
        &mut self,
        tmp: &RelPath,
        path: &RelPath,
        before: Option<&Entry>,
        unix_ms: u64,
    ) -> Result<Result<(), Placed>, FolderError> {
        let before = before.filter(|entry| entry.is_present());
        if let Some(entry) = before {
            if entry.content == Content::Dir {
                match self.remove_dir(path)? {
                    Ok(()) | Err(VfsError::NotFound) => {}
                    Err(error) => return Ok(Err(Placed::Refused(why(error)))),
                }
                self.unsynced = true;
            } else if self.is_open_database(path, entry) {
                return Ok(Err(Placed::Refused(database::OPEN)));
            } else {
                self.pack_if_exposed(path, entry, unix_ms)?;
                match self.vfs.rename(tmp, path, Rename::Exchange) {
                    Ok(()) => return self.put_away(tmp, path, entry, unix_ms),
                    Err(VfsError::Unsupported) => {
                        if let Err(placed) = self.keep(path, path, entry, unix_ms)? {
                            return Ok(Err(placed));
                        }
                        let placed = self.rename_to_free(tmp, path);
                        if placed.is_err() {
                            self.unkeep(path, entry)?;
                        }
                        return Ok(placed);
                    }
                    Err(VfsError::NotFound) => return Ok(Err(Placed::Edited)),
                    Err(error) => return Ok(Err(Placed::Refused(why(error)))),
                }
            }
        }
        let placed = self.rename_to_free(tmp, path);
        if placed.is_err() && before.is_some() {
            // Restores the empty directory that was there.
            let _ = self.vfs.make_dir(path);
        }
        Ok(placed)
    }

    fn rename_to_free(&self, tmp: &RelPath, path: &RelPath) -> Result<(), Placed> {
        match self.vfs.rename(tmp, path, Rename::NoReplace) {
            Ok(()) => Ok(()),
            Err(VfsError::Exists) => Err(Placed::Edited),
            Err(error) => Err(Placed::Refused(why(error))),
        }
    }

    /// Puts a kept file back, since the new one could not take its place.
    pub(crate) fn unkeep(&mut self, path: &RelPath, entry: &Entry) -> Result<(), FolderError> {
        let Some(source) = entry.source else { return Ok(()) };
        let back = self.vfs.rename(&kept_path(source), path, Rename::NoReplace);
        if back.is_err_and(|error| error != VfsError::Exists) {
            // The folder itself has moved the file away, so no scan may take that for a deletion.
            forget_base(&mut self.index, path, entry.versions.clone())?;
            self.lost.insert(path.clone());
        } else if back.is_ok() {
            self.index.remove_kept(source)?;
            self.old.room.bytes = self.old.room.bytes.saturating_sub(entry.stat.map_or(0, |stat| stat.size));
            self.index.put_place(source, &Place::Path(path.clone()))?;
            let stat = self.vfs.stat(path).ok();
            self.index.put_entry(path, &Entry { stat, ..entry.clone() })?;
        }
        Ok(())
    }

    /// Handles the old file, which is at `tmp` after the exchange. If it is as expected, moves it
    /// to the old versions. Otherwise exchanges both files again.
    fn put_away(
        &mut self,
        tmp: &RelPath,
        path: &RelPath,
        entry: &Entry,
        unix_ms: u64,
    ) -> Result<Result<(), Placed>, FolderError> {
        let was = self.vfs.stat(tmp).map_err(FolderError::Disk)?;
        if !entry.stat.is_some_and(|stat| stat.same_file(&was)) {
            self.change_back(tmp, path)?;
            return Ok(Err(Placed::Edited));
        }
        let kept = self.keep(tmp, path, entry, unix_ms)?;
        if kept.is_err() {
            self.change_back(tmp, path)?;
        }
        Ok(kept)
    }

    /// Puts the old file back in its place, even if a user has moved or removed the new one
    /// meanwhile.
    fn change_back(&mut self, tmp: &RelPath, path: &RelPath) -> Result<(), FolderError> {
        let back = match self.vfs.rename(tmp, path, Rename::Exchange) {
            Err(VfsError::NotFound) => self.vfs.rename(tmp, path, Rename::NoReplace),
            other => other,
        };
        back.map_err(FolderError::Disk)
    }

    /// Call this before a file leaves its path for the old versions.
    pub(crate) fn pack_if_exposed(
        &mut self,
        path: &RelPath,
        entry: &Entry,
        unix_ms: u64,
    ) -> Result<(), FolderError> {
        let Some((source, stat)) = entry.source.zip(entry.stat) else { return Ok(()) };
        let kept = self.old_version(path, entry, stat, unix_ms);
        self.keeping().pack_if_exposed(source, &kept)
    }

    fn old_version(&self, path: &RelPath, entry: &Entry, stat: Stat, kept_unix_ms: u64) -> Kept {
        let (content, versions) = (entry.content.clone(), self.damage.versions_of(entry));
        Kept { path: path.clone(), content, versions, kept_unix_ms, stat, becomes: None }
    }

    /// Moves the file at `from`, which belongs to `path`, to `kept/`. A link is removed instead.
    pub(crate) fn keep(
        &mut self,
        from: &RelPath,
        path: &RelPath,
        entry: &Entry,
        unix_ms: u64,
    ) -> Result<Result<(), Placed>, FolderError> {
        let Some(source) = entry.source else {
            return Ok(self.vfs.remove_file(from).map_err(|error| Placed::Refused(why(error))));
        };
        let Some(known) = entry.stat else { return Ok(Err(Placed::Edited)) };
        if from == path && self.is_open_database(path, entry) {
            return Ok(Err(Placed::Refused(database::OPEN)));
        }
        let mut kept = self.old_version(path, entry, known, unix_ms);
        let to = kept_path(source);
        if self.vfs.stat(&to).is_ok() {
            // The index was restored, and does not know that file yet. Its line must stay.
            return Ok(Err(Placed::Refused(why(VfsError::Exists))));
        }
        // A replaced file may go without its line, so that deleting can still free a full disk.
        if let Err(error) = self.keeping().list_kept(source, &kept)
            && !self.old.releases.is_replaced(&kept)
        {
            return Ok(Err(Placed::Refused(why(error))));
        }
        match self.vfs.rename(from, &to, Rename::NoReplace) {
            Ok(()) => {}
            Err(VfsError::NotFound) => return Ok(Err(Placed::Edited)),
            Err(error) => return Ok(Err(Placed::Refused(why(error)))),
        }
        self.unsynced = true;
        kept.stat = self.vfs.stat(&to).map_err(FolderError::Disk)?;
        if !self.vfs.is_moved_file(from, &known, &kept.stat) {
            self.vfs.rename(&to, from, Rename::NoReplace).map_err(FolderError::Disk)?;
            return Ok(Err(Placed::Edited));
        }
        self.index.put_kept(source, &kept)?;
        self.old.releases.add(source);
        self.index.put_place(source, &Place::Kept)?;
        self.old.room.bytes = self.old.room.bytes.saturating_add(kept.stat.size);
        self.keeping().drop_copies(source, &kept)?;
        self.note_mended(path, &kept.content)?;
        Ok(Ok(()))
    }
}

/// Converts an error of the file system to the problem of a path.
pub(crate) fn why(error: VfsError) -> Why {
    match error {
        VfsError::NotEmpty => Why::NotEmpty,
        VfsError::NotDirectory => Why::ParentNotDirectory,
        VfsError::OtherFileSystem => Why::OtherFileSystem,
        VfsError::NameTooLong => Why::TooLarge,
        other => Why::Disk(other),
    }
}
