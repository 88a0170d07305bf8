//! The calls of a folder for its old versions.

use std::collections::BTreeSet;

use cs_identity::OpId;

use crate::disk::Vfs;
use crate::folder::Folder;
use crate::kept::retention::KeptLimit;
use crate::kept::{Keeping, KeptVersion};
use crate::values::{FolderError, RelPath};

impl<F: Vfs> Folder<F> {
    /// Sets the room for old versions from the next [`Folder::flush`] on. With limits other than
    /// [`KeptLimit::Retention`], old versions are also removed when new files need the room, the
    /// least valuable first. Two problems warn before that: [`Why::LastCopy`](crate::Why::LastCopy) for the last copy of
    /// a deleted file, and [`Why::OldVersion`](crate::Why::OldVersion) for the previous content of a file that changed.
    pub fn set_kept_limit(&mut self, limit: KeptLimit) {
        self.old.room.limit = limit;
        self.old.room.look_above = 0;
    }

    /// Keeps the content of these versions until the next call, whatever its age and size. This is
    /// for the sides of conflicts, which no other device may have. A [`Worker`](crate::Worker)
    /// ignores this call and [`Folder::hold_old_versions`]: it keeps all that is not released.
    pub fn protect(&mut self, versions: BTreeSet<OpId>) {
        self.old.releases.pins.versions = versions;
    }

    /// Stops or resumes the removal of old versions. After a start, the core must first see all of
    /// them, to find those that exist only on this device.
    pub fn hold_old_versions(&mut self, is_on_hold: bool) {
        self.old.releases.pins.is_on_hold = is_on_hold;
        self.old.room.look_above = 0;
    }

    /// Returns the old versions, in no particular order.
    pub fn kept(&mut self) -> Result<Vec<KeptVersion>, FolderError> {
        self.keeping().kept()
    }

    /// Removes all old versions of a path and of everything below it, whatever their age. Versions
    /// that a merge or a conflict may need are removed too. Call this when
    /// [`Folder::adopt_kept`] has nothing left to do. Returns the number of removed files
    /// (NODE-34).
    pub fn purge(&mut self, path: &RelPath) -> Result<usize, FolderError> {
        self.keeping().purge(path)
    }

    /// Removes old versions beyond the [`Retention`](crate::Retention) and the [`KeptLimit`]. Also
    /// removes files that crashes left in `.cosync`, once they exceed the same age. Returns the
    /// number of removed files. Call this every few minutes. It checks each kept file.
    pub fn expire(&mut self, unix_ms: u64) -> Result<usize, FolderError> {
        let in_use = self.temporary_files();
        self.keeping().expire(unix_ms, in_use)
    }

    /// Makes the folder keep copies of text files up to 4 MiB, so that versions of two devices can
    /// be merged. [`Folder::copy_bases`] makes the copies, and packs old versions.
    pub fn keep_bases(&mut self) -> Result<(), FolderError> {
        self.keeping().keep_bases()
    }

    /// Copies or packs some of the files that need it, or frees room in packs. Returns false if
    /// there is nothing to do. Call this when nothing else is to be done. A call usually takes as
    /// long as compressing 4 MiB.
    pub fn copy_bases(&mut self, unix_ms: u64) -> Result<bool, FolderError> {
        if self.staged.is_empty() {
            self.old.bases.forget_binaries();
        }
        self.keeping().copy_bases(unix_ms)
    }

    /// Reads a part of a kept file that the index does not know, so that the version can be
    /// restored again. Returns false if there is none. Call this when nothing else is to be done. A
    /// call takes as long as reading 16 MiB.
    pub fn adopt_kept(&mut self) -> Result<bool, FolderError> {
        self.keeping().adopt_kept()
    }

    /// Returns the bytes that all old versions take on disk.
    pub fn kept_bytes(&self) -> u64 {
        self.old.bytes()
    }

    /// Returns whether this many more bytes fit on the disk. Removes old versions if that helps.
    pub(crate) fn make_room(&mut self, needed: u64) -> Result<bool, FolderError> {
        let reserved = self.downloads.reserved();
        self.keeping().make_room(needed, reserved)
    }

    /// Returns the files in `.cosync/tmp` that are still needed.
    pub(crate) fn temporary_files(&self) -> Vec<RelPath> {
        self.staged.values().map(|staged| staged.tmp.clone()).chain(self.downloads.files()).collect()
    }

    /// Lends the old versions the parts of the folder that they work on.
    pub(crate) fn keeping(&mut self) -> Keeping<'_, F> {
        let Self { old, vfs, index, rules, options, unsynced, dirty, .. } = self;
        Keeping {
            old,
            vfs,
            index,
            rules,
            key: &options.chunk_key,
            retention: options.retention,
            unsynced,
            dirty,
        }
    }
}
