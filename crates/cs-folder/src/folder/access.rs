//! Reads and sets who may read a path.

use crate::disk::Vfs;
use crate::folder::Folder;
use crate::folder::messages::Update;
use crate::index::record::Entry;
use crate::values::{Access, FolderError, Kind, LocalChange, RelPath, TMP, own};

impl<F: Vfs> Folder<F> {
    /// Sets the access for the next content that is applied to this path.
    pub fn expect_access(&mut self, path: &RelPath, access: Access) {
        self.expected.insert(path.clone(), access);
    }

    /// Sets the access for the content of an update, and for the directories above it.
    pub(crate) fn expect_access_of(&mut self, update: &Update) {
        self.expected.extend(update.private_dirs.iter().cloned());
        self.expected.extend(update.access.map(|access| (update.path.clone(), access)));
    }

    /// Returns the access of a local change, if a user chose it. Call this before the change is
    /// confirmed.
    pub fn chosen_access(&mut self, change: &LocalChange) -> Result<Option<Access>, FolderError> {
        let entry = self.index.entry(&change.path)?.filter(|entry| entry.pending && entry.is_chosen);
        let entry = entry.filter(|_| self.vfs.traits().has_modes);
        let stat =
            entry.and_then(|entry| entry.stat).filter(|stat| matches!(stat.kind, Kind::File | Kind::Dir));
        Ok(stat.map(|stat| Access::of(&stat)))
    }

    /// Takes the present access of a path for one that a user has chosen, until its next change is confirmed.
    pub(crate) fn choose_access(&mut self, path: &RelPath) -> Result<(), FolderError> {
        let Some(entry) = self.index.entry(path)?.filter(Entry::is_present) else { return Ok(()) };
        Ok(self.index.put_entry(path, &Entry { is_chosen: true, ..entry })?)
    }

    /// Returns the permission bits that a new file at this path would get.
    pub(crate) fn default_mode(&self, path: &RelPath) -> u32 {
        let new = own(&[TMP, b"mode"]);
        let stat = self.vfs.open_or_create(&new).and_then(|_| {
            // If the directory is still missing, the file gets its defaults when it is placed.
            let _ = self.vfs.take_defaults(&new, path.parent().as_ref());
            self.vfs.stat(&new)
        });
        let _ = self.vfs.remove_file(&new);
        stat.map_or(0, |stat| stat.mode)
    }

    /// Gives a directory its expected access.
    pub(crate) fn set_dir_access(&self, path: &RelPath) {
        if let (Some(access), Ok(stat)) = (self.expected.get(path), self.vfs.stat(path)) {
            let enter = |mode: u32| mode | (mode & 0o444) >> 2;
            let mode = access.apply(stat.mode, || enter(self.default_mode(path)));
            if stat.mode != 0 && mode != stat.mode {
                // Fails on a disk without permissions, or if the directory has another owner. Then
                // it stays as it is.
                let _ = self.vfs.set_dir_mode(path, mode);
            }
        }
    }
}
