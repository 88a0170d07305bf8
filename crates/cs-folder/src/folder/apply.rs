//! Writes versions from other devices to the folder.

use crate::disk::stubs::is_gone;
use crate::disk::{Rename, Vfs};
use crate::folder::Folder;
use crate::folder::download::{Fetch, tmp_path};
use crate::folder::messages::Event;
use crate::folder::place::{Found, Staged, why};
use crate::folder::renames::handover::Handover;
use crate::folder::renames::stat_to_store;
use crate::folder::scan::is_racy;
use crate::ignore::edits::note_coming;
use crate::index::record::{Entry, Kept, Place};
use crate::index::{FullList, former, marker};
use crate::kept::bases::MAX_BYTES;
use crate::values::{
    Access, ChunkRef, Content, FolderError, Kind, RelPath, Stat, Version, VfsError, Why, is_ignore_file,
    kept_path,
};

/// The shortest time between two renewals of the marker. An older copy of the directory is
/// recognised if it was made before the last renewal. Some disks round times to two seconds.
const MARK_INTERVAL_MS: u64 = 3_000;

/// The result of [`Folder::apply`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Applied {
    /// The path has the content.
    Done,
    /// The file is complete. [`Folder::flush`] puts it in place.
    Staged,
    /// These chunks are missing here. Pass them to [`Folder::write_chunk`]. For a large file, the
    /// chunks of its list come first.
    Needs(Vec<ChunkRef>),
    /// A user changed the path since the last scan, so nothing was changed. The next scan reports
    /// the edit, if there is one. Apply again after that.
    Edited,
    /// This is not possible now. The reason is in [`Folder::problems`]. Nothing was changed.
    Refused(Why),
}

/// The result of [`Folder::flush`] for a path.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Placed {
    /// The path has the content.
    Done,
    /// The same as [`Applied::Edited`]. The complete file stays in `.cosync/tmp/`, and is used if
    /// the same content is applied again.
    Edited,
    /// This is not possible now. The reason is in [`Folder::problems`]. Later flushes try again,
    /// until other content is applied to the path or the download is cancelled.
    Refused(Why),
}

impl Placed {
    /// Returns the event that tells the core of this result.
    pub(crate) fn event(self, path: RelPath, versions: Vec<Version>) -> Event {
        match self {
            Self::Done => Event::Applied { path, versions },
            Self::Edited => Event::Edited { path },
            Self::Refused(why) => Event::trouble(path, why),
        }
    }
}

impl From<Placed> for Applied {
    fn from(placed: Placed) -> Self {
        match placed {
            Placed::Done => Self::Done,
            Placed::Edited => Self::Edited,
            Placed::Refused(why) => Self::Refused(why),
        }
    }
}

/// A directory that is removed as soon as it is empty.
#[derive(Clone, Debug, Default)]
pub(crate) struct Emptying {
    /// The versions that deleted the directory.
    versions: Vec<Version>,
    /// `Index::removals` at the last check that found shared files in the directory. While that
    /// number is the same, the directory cannot be empty.
    held_files_at: Option<u64>,
}

impl From<Vec<Version>> for Emptying {
    fn from(versions: Vec<Version>) -> Self {
        Self { versions, held_files_at: None }
    }
}

impl<F: Vfs> Folder<F> {
    /// Makes `path` hold `content`, which belongs to `versions`. `unix_ms` is the wall clock.
    ///
    /// Call this again to continue an interrupted download. A newer content replaces a download
    /// under way and takes over the chunks that both share. Chunks that are on this disk are copied
    /// within the call, which takes about as long as hashing the file.
    pub fn apply(
        &mut self,
        path: &RelPath,
        content: &Content,
        versions: &[Version],
        unix_ms: u64,
    ) -> Result<Applied, FolderError> {
        self.overtaken.remove(path);
        self.old.room.unix_ms = unix_ms;
        let applied = self.apply_inner(path, content, versions, unix_ms)?;
        match &applied {
            Applied::Done => self.note_placed(path),
            Applied::Staged | Applied::Needs(_) => self.refusals.remove(path),
            Applied::Edited => drop(self.dirty.insert(path.clone())),
            // The path is missing already, so there is nothing to remove.
            Applied::Refused(_) if *content == Content::Deleted && self.index.entry(path)?.is_none() => {
                self.refusals.remove(path);
            }
            Applied::Refused(why) => self.refusals.insert(path.clone(), *why),
        }
        Ok(applied)
    }

    fn apply_inner(
        &mut self,
        path: &RelPath,
        content: &Content,
        versions: &[Version],
        unix_ms: u64,
    ) -> Result<Applied, FolderError> {
        if matches!(content, Content::File { size, .. } if *size > Content::MAX_FILE_BYTES) {
            return Ok(Applied::Refused(Why::TooLarge));
        }
        self.rules.expect(path, content);
        note_coming(&mut self.index, path, content)?;
        self.shield_listed(path, content)?;
        let entry = self.make_way(path)?;
        let is_unknown = entry.as_ref().is_none_or(|entry| !entry.is_present() && !entry.pending);
        let stat = match self.look(path, entry.as_ref(), *content == Content::Dir, unix_ms)? {
            Found::AsKnown(stat) => stat,
            // An older node has deleted its lock. The lock of this device is another file.
            Found::Edited
                if *content == Content::Deleted && is_unknown && self.rules.has_listed(&self.vfs, path) =>
            {
                None
            }
            // No scan would report this directory, which is deleted already.
            Found::Edited if *content == Content::Deleted && is_unknown && self.is_left_over(path)? => None,
            Found::Edited => return Ok(Applied::Edited),
            // The file on disk is a different path with a colliding name. So this path is missing
            // already.
            Found::Refused(Why::NameCollision) if *content == Content::Deleted => None,
            // Its entry would keep the directories above it for good.
            Found::Refused(Why::Ignored)
                if *content == Content::Deleted && !is_unknown && is_gone(&self.vfs, path) =>
            {
                entry.iter().try_for_each(|entry| self.keeping().forget_source(entry))?;
                return Ok(self.record(path, Entry::tombstone(versions.to_vec()))?.into());
            }
            Found::Refused(why) => return Ok(Applied::Refused(why)),
        };
        let entry = entry.unwrap_or_else(|| Entry::tombstone(Vec::new()));
        if !matches!(content, Content::File { .. }) {
            self.cancel(path)?;
        }
        let placed = match content {
            Content::Deleted => self.remove(path, &entry, versions, unix_ms)?,
            Content::Dir => self.place_dir(path, &entry, stat, versions, unix_ms)?,
            Content::Symlink { target } => return self.place_link(path, &entry, target, versions),
            Content::File { .. } if stat.is_some() && entry.content.same_bytes(content) => {
                self.cancel(path)?;
                self.place_meta(path, entry, content, versions, unix_ms)?
            }
            Content::File { .. } => return self.place_file(path, content, versions),
        };
        Ok(placed.into())
    }

    /// Allows the version that is being applied to replace a local change that the core refused.
    /// That change then counts as known, so it will be moved to `kept/`. Returns the entry of the
    /// path in the index.
    fn make_way(&mut self, path: &RelPath) -> Result<Option<Entry>, FolderError> {
        let mut entry = self.index.entry(path)?;
        if !self.awaiting.contains(path)
            && self.withdrawn.replace(path)
            && let Some(withdrawn) = entry.as_mut().filter(|entry| entry.pending)
        {
            (withdrawn.pending, withdrawn.versions) = (false, Vec::new());
            self.unsynced = true;
            self.index.put_entry(path, withdrawn)?;
        }
        Ok(entry)
    }

    /// Puts complete files in place, and makes all earlier changes durable. This takes one sync of
    /// the changed files and directories, and one sync of the index.
    ///
    /// The files that this call puts in place are durable after the next call. So call it until
    /// [`Folder::needs_flush`] returns false. Make the core's own log durable first.
    pub fn flush(&mut self, unix_ms: u64) -> Result<Vec<(RelPath, Placed)>, FolderError> {
        self.check_root()?;
        if self.needs_flush() {
            // A marker that does not match the index must still show that after a crash.
            let is_matching = !self.is_replaced && self.ran_until.is_none();
            let renews = is_matching && unix_ms.abs_diff(self.marked_ms) >= MARK_INTERVAL_MS;
            if renews {
                marker::announce(&mut self.index, unix_ms)?;
            }
            self.keeping().pack_renamed()?;
            self.vfs.sync().map_err(FolderError::Disk)?;
            self.index.commit()?;
            self.unsynced = false;
            if renews {
                marker::renew(&self.vfs, &mut self.index, &self.marker, unix_ms)?;
                self.marked_ms = unix_ms;
            }
        }
        self.programs.forget_settings();
        let mut results = Vec::new();
        for (path, staged) in core::mem::take(&mut self.staged) {
            if self.overtaken.remove(&path) {
                self.discard_staged(&staged)?;
                results.push((path, Placed::Edited));
                continue;
            }
            let placed = self.place_staged(&path, &staged, unix_ms)?;
            match placed {
                Placed::Done => self.downloads.forget_tmp(&staged.tmp, &staged.full.list),
                Placed::Edited | Placed::Refused(Why::RunsProgram) => self.unstage(&staged)?,
                Placed::Refused(why) => {
                    self.staged.insert(path.clone(), Staged { tried: true, ..staged });
                    // The directory that this file replaces still has files that other devices
                    // know. They are about to be removed, so the file waits.
                    if why == Why::NotEmpty && self.index.has_shared_below(&path)? {
                        continue;
                    }
                }
            }
            self.note(&path, placed);
            results.push((path, placed));
        }
        self.interim.place(&self.vfs, &mut self.index)?;
        let removals = self.index.removals();
        let may_be_empty = |(_, dir): &(&RelPath, &Emptying)| dir.held_files_at != Some(removals);
        let due: Vec<RelPath> =
            self.emptying.iter().rev().filter(may_be_empty).map(|(path, _)| path.clone()).collect();
        for path in due {
            let Some(dir) = self.emptying.remove(&path) else { continue };
            let placed = self.retry_removal(&path, dir.versions, unix_ms)?;
            if !self.emptying.contains_key(&path) {
                self.note(&path, placed);
                results.push((path, placed));
            }
        }
        if self.old.is_over_limit() {
            self.keeping().hold_limit(unix_ms)?;
        }
        self.keeping().complete_list()?;
        Ok(results)
    }

    /// Clears the problem of a path after its version was written. If the path is an ignore file,
    /// reads its rules again.
    pub(crate) fn note_placed(&mut self, path: &RelPath) {
        self.refusals.remove(path);
        if is_ignore_file(path) {
            self.rules.note_placed(&self.vfs, &mut self.index, path);
        }
        self.shield_unlisted(path);
    }

    pub(crate) fn note(&mut self, path: &RelPath, placed: Placed) {
        match placed {
            Placed::Done => self.note_placed(path),
            Placed::Edited => {
                self.refusals.remove(path);
                self.dirty.insert(path.clone());
            }
            Placed::Refused(why) => self.refusals.insert(path.clone(), why),
        }
    }

    /// Moves a local change at `path` to `kept/`. This is for changes that the core refuses, for
    /// example because this device may not write there. Then [`Folder::apply`] can restore the
    /// path.
    pub fn set_aside(&mut self, path: &RelPath, unix_ms: u64) -> Result<Placed, FolderError> {
        self.awaiting.remove(path);
        let Some(entry) = self.index.entry(path)? else { return Ok(Placed::Edited) };
        if !entry.pending {
            return Ok(Placed::Done);
        }
        let settled = Entry { pending: false, is_chosen: false, ..entry };
        let placed = match self.look(path, Some(&settled), false, unix_ms)? {
            Found::Edited => Placed::Edited,
            Found::Refused(why) => Placed::Refused(why),
            Found::AsKnown(_) => self.remove(path, &settled, &settled.versions.clone(), unix_ms)?,
        };
        self.note(path, placed);
        Ok(placed)
    }

    pub(crate) fn remove(
        &mut self,
        path: &RelPath,
        entry: &Entry,
        versions: &[Version],
        unix_ms: u64,
    ) -> Result<Placed, FolderError> {
        match entry.content {
            Content::Deleted => {}
            Content::Dir => match self.remove_dir(path)? {
                Ok(()) | Err(VfsError::NotFound) => {}
                Err(VfsError::NotEmpty) if self.is_hollow(path) => self.mark_as_left_over(path),
                Err(VfsError::NotEmpty) => return self.leave_parent(path, entry, versions),
                Err(error) => return Ok(Placed::Refused(why(error))),
            },
            Content::File { .. } | Content::Symlink { .. } => {
                self.pack_if_exposed(path, entry, unix_ms)?;
                if let Err(placed) = self.keep(path, path, entry, unix_ms)? {
                    return Ok(placed);
                }
            }
        }
        let ended = self.own_deletions.take(path);
        self.record(path, Entry { ended, ..Entry::tombstone(versions.to_vec()) })
    }

    /// Handles the removal of a directory that is not empty. It is removed with its last entry.
    /// Until then, it exists only as the parent of these entries.
    fn leave_parent(
        &mut self,
        path: &RelPath,
        entry: &Entry,
        versions: &[Version],
    ) -> Result<Placed, FolderError> {
        self.emptying.insert(path.clone(), versions.to_vec().into());
        if entry.is_only_parent() {
            return Ok(Placed::Done);
        }
        if self.index.has_shared_below(path)? {
            return self.record(path, Entry { versions: Vec::new(), ..entry.clone() });
        }
        Ok(Placed::Refused(Why::NotEmpty))
    }

    fn retry_removal(
        &mut self,
        path: &RelPath,
        versions: Vec<Version>,
        unix_ms: u64,
    ) -> Result<Placed, FolderError> {
        match self.index.entry(path)? {
            Some(entry) if entry.is_only_parent() && self.index.has_shared_below(path)? => {
                let held_files_at = Some(self.index.removals());
                self.emptying.insert(path.clone(), Emptying { versions, held_files_at });
                Ok(Placed::Done)
            }
            Some(entry) if entry.content == Content::Dir && !entry.pending => {
                self.remove(path, &entry, &versions, unix_ms)
            }
            _ => Ok(Placed::Edited),
        }
    }

    fn place_dir(
        &mut self,
        path: &RelPath,
        entry: &Entry,
        stat: Option<Stat>,
        versions: &[Version],
        unix_ms: u64,
    ) -> Result<Placed, FolderError> {
        if stat.is_none_or(|stat| stat.kind != Kind::Dir) {
            if let Err(why) = self.make_parents(path)? {
                return Ok(Placed::Refused(why));
            }
            if let Err(error) = self.retire_interim(path)? {
                return Ok(Placed::Refused(why(error)));
            }
            self.pack_if_exposed(path, entry, unix_ms)?;
            if stat.is_some()
                && let Err(placed) = self.keep(path, path, entry, unix_ms)?
            {
                return Ok(placed);
            }
            match self.vfs.make_dir(path) {
                Ok(()) => {}
                Err(error) => {
                    self.unkeep(path, entry)?;
                    let edited = error == VfsError::Exists;
                    return Ok(if edited { Placed::Edited } else { Placed::Refused(why(error)) });
                }
            }
        }
        self.set_dir_access(path);
        let stat = self.vfs.stat(path).ok().map(|stat| stat_to_store(&self.vfs, path, stat));
        self.record(path, Entry { stat, content: Content::Dir, ..Entry::tombstone(versions.to_vec()) })
    }

    fn place_link(
        &mut self,
        path: &RelPath,
        entry: &Entry,
        target: &[u8],
        versions: &[Version],
    ) -> Result<Applied, FolderError> {
        let content = Content::Symlink { target: target.to_vec() };
        if entry.content == content {
            let stat = self.vfs.stat(path).ok();
            let placed = Entry { stat, content, ..Entry::tombstone(versions.to_vec()) };
            return Ok(self.record(path, placed)?.into());
        }
        let tmp = tmp_path(path, &content);
        let _ = self.vfs.remove_file(&tmp);
        match self.vfs.make_link(&tmp, target) {
            Ok(()) => {}
            Err(VfsError::Unsupported) => return Ok(Applied::Refused(Why::NoLinks)),
            Err(error) => return Ok(Applied::Refused(why(error))),
        }
        let (full, versions) = (FullList::default(), versions.to_vec());
        let staged = Staged { content, versions, tmp, full, source: None, tried: false };
        self.staged.insert(path.clone(), staged);
        Ok(Applied::Staged)
    }

    /// Changes only the executable bit, the time or the versions of a file.
    fn place_meta(
        &mut self,
        path: &RelPath,
        entry: Entry,
        content: &Content,
        versions: &[Version],
        unix_ms: u64,
    ) -> Result<Placed, FolderError> {
        if self.programs.refuses_bit(&self.vfs, path, [&entry.content, content]) {
            return Ok(Placed::Refused(Why::RunsProgram));
        }
        let closes = |access: &Access| entry.stat.is_some_and(|stat| Access::of(&stat) != *access);
        let is_touched = entry.content != *content || self.expected.get(path).is_some_and(closes);
        // With a new stat, damage that nothing has read yet would pass for an edit.
        if is_touched && !entry.pending && !entry.racy && !self.reads_the_same(path, &entry, unix_ms)? {
            self.suspect(path.clone())?;
            return Ok(Placed::Edited);
        }
        if is_touched && let Err(error) = self.set_meta(path, content) {
            return Ok(Placed::Refused(why(error)));
        }
        let Ok(stat) = self.vfs.stat(path) else { return Ok(Placed::Edited) };
        // Setting the modification time could hide a concurrent edit.
        let racy = is_touched || is_racy(&stat, unix_ms);
        self.record(
            path,
            Entry { stat: Some(stat), content: content.clone(), versions: versions.to_vec(), racy, ..entry },
        )
    }

    fn place_file(
        &mut self,
        path: &RelPath,
        content: &Content,
        versions: &[Version],
    ) -> Result<Applied, FolderError> {
        self.emptying.remove(path);
        if self.staged.get(path).is_some_and(|staged| staged.source.is_some() && staged.content != *content) {
            self.cancel(path)?;
        }
        if self.take_from_kept(path, content, versions)? {
            return Ok(Applied::Staged);
        }
        Ok(match self.fetch(path, content, versions)? {
            Fetch::Complete => Applied::Staged,
            Fetch::Needs(needs) => Applied::Needs(needs),
            Fetch::Refused(why) => Applied::Refused(why),
        })
    }

    /// Completes a rename whose deletion came first. The kept file itself becomes the new one,
    /// without copying.
    fn take_from_kept(
        &mut self,
        path: &RelPath,
        content: &Content,
        versions: &[Version],
    ) -> Result<bool, FolderError> {
        let Some(first) = content.refs().first() else { return Ok(false) };
        if self.old.bases.is_on && matches!(content, Content::File { size, .. } if *size <= MAX_BYTES) {
            // The kept file may be a copy for merges that was never synced to disk. So its chunks
            // are copied instead, which checks their bytes.
            return Ok(false);
        }
        if self.staged.get(path).is_some_and(|staged| staged.content == *content) {
            return Ok(false);
        }
        for (source, kept) in self.index.kept_with(&first.id)? {
            if !kept.content.same_bytes(content) {
                continue;
            }
            let Some(full) = self.index.full_list(&kept.content)? else { continue };
            let from = kept_path(source);
            if self.vfs.stat(&from) != Ok(kept.stat) {
                continue;
            }
            self.cancel(path)?;
            let tmp = tmp_path(path, content);
            let _ = self.vfs.remove_file(&tmp);
            if self.vfs.rename(&from, &tmp, Rename::NoReplace).is_err() {
                continue;
            }
            // It stays in the list of kept files until it is in place. After a crash, recovery
            // moves it back to `kept/`.
            self.unsynced = true;
            self.old.releases.remove(source, &kept);
            let becomes = Some((path.clone(), versions.to_vec()));
            self.index.put_kept(source, &Kept { content: content.clone(), becomes, ..kept })?;
            self.index.put_place(source, &Place::Path(tmp.clone()))?;
            self.vfs
                .open(&tmp)
                .and_then(|file| self.complete(path, &file, content))
                .map_err(FolderError::Disk)?;
            let (content, versions) = (content.clone(), versions.to_vec());
            let staged = Staged { content, versions, tmp, full, source: Some(source), tried: false };
            self.staged.insert(path.clone(), staged);
            return Ok(true);
        }
        Ok(false)
    }

    pub(crate) fn place_staged(
        &mut self,
        path: &RelPath,
        staged: &Staged,
        unix_ms: u64,
    ) -> Result<Placed, FolderError> {
        let entry = self.index.entry(path)?;
        let old = match self.look(path, entry.as_ref(), false, unix_ms)? {
            Found::AsKnown(old) => old,
            Found::Edited => return Ok(Placed::Edited),
            Found::Refused(why) => return Ok(Placed::Refused(why)),
        };
        if self.programs.refuses(&self.vfs, path, &staged.tmp) {
            if self.handovers.is_leaving(path) {
                self.remove_departed(path, unix_ms)?;
            }
            self.interim.plan(&self.vfs, path, &staged.tmp);
            return Ok(Placed::Refused(Why::RunsProgram));
        }
        if let Err(why) = self.make_parents(path)? {
            return Ok(Placed::Refused(why));
        }
        let replaces = old.is_some_and(|old| old.kind == Kind::File) && !self.handovers.is_leaving(path);
        if !replaces
            && !self.handovers.is_coming(path)
            && let Err(error) = self.complete_new(path, staged)
        {
            return Ok(Placed::Refused(why(error)));
        }
        if entry.is_some()
            && let Ok(file) = self.vfs.open(&staged.tmp)
        {
            self.remember(path, &file, &staged.content, unix_ms);
        }
        if let Err(error) = self.retire_interim(path)? {
            return Ok(Placed::Refused(why(error)));
        }
        let written = self.vfs.stat(&staged.tmp);
        if let Err(placed) = self.rename_into_place(&staged.tmp, path, entry.as_ref(), unix_ms)? {
            return Ok(placed);
        }
        let kind = if matches!(staged.content, Content::File { .. }) { Kind::File } else { Kind::Symlink };
        // A user may have replaced it already.
        let is_it = |stat: &Stat| {
            let is_written = |was| self.vfs.is_moved_file(path, &was, stat);
            stat.kind == kind && (kind == Kind::Symlink || written.is_ok_and(is_written))
        };
        let Some(stat) = self.vfs.stat(path).ok().filter(is_it) else {
            return Ok(Placed::Edited);
        };
        let place = Place::Path(path.clone());
        let source = match staged.source {
            Some(source) => {
                self.index.remove_kept(source)?;
                self.old.room.bytes = self.old.room.bytes.saturating_sub(stat.size);
                self.index.put_place(source, &place)?;
                Some(source)
            }
            None if kind == Kind::Symlink => None,
            None => Some(self.index.add_source(&place, &staged.full.list, &staged.full.blobs)?),
        };
        let racy = is_racy(&stat, unix_ms);
        let (content, versions) = (staged.content.clone(), staged.versions.clone());
        self.record(
            path,
            Entry { stat: Some(stat), content, racy, source, is_placed: true, ..Entry::tombstone(versions) },
        )
    }

    /// Removes a hook or setting that was renamed away, although its successor waits. It is of another repository.
    pub(crate) fn remove_departed(&mut self, path: &RelPath, unix_ms: u64) -> Result<(), FolderError> {
        if self.apply(path, &Content::Deleted, &[], unix_ms)? == Applied::Done {
            self.lost.insert(path.clone());
        }
        Ok(())
    }

    /// Remembers `content`, which `file` has, if it is an edit of the file at `path`.
    pub(crate) fn remember(&mut self, path: &RelPath, file: &F::File, content: &Content, unix_ms: u64) {
        let is_edit = |entry: Entry| entry.source.is_some() && !entry.content.same_bytes(content);
        // An error of the index is ignored here. The next step reports it.
        if self.old.bases.is_on && self.index.entry(path).is_ok_and(|entry| entry.is_some_and(is_edit)) {
            self.recent.note(&self.options.chunk_key, file, content, unix_ms);
        }
    }

    pub(crate) fn handover(&mut self) -> Handover<'_, F> {
        let Self { vfs, index, rules, handovers, unsynced, .. } = self;
        Handover { vfs, index, rules, handovers, unsynced }
    }

    pub(crate) fn record(&mut self, path: &RelPath, entry: Entry) -> Result<Placed, FolderError> {
        self.unsynced = true;
        self.expected.remove(path);
        self.stale.remove(path);
        self.programs.expect(path, false);
        self.damage.forget(&self.vfs, &mut self.index, &entry.content)?;
        self.old.releases.expect_replaced(path, Vec::new());
        if entry.is_present() {
            self.old.room.is_back(path);
            self.placed += 1;
        }
        self.index.put_entry(path, &entry)?;
        former::remember(&self.vfs, &mut self.index, &entry)?;
        self.keeping().want_copy(path, &entry)?;
        self.handover().complete(path)?;
        Ok(Placed::Done)
    }
}
