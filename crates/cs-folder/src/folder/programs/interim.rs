//! Gives a repository the harmless part of its `config` while the whole file waits for consent. Without one, git
//! knows no remote, and may misread the objects.
//!
//! The *interim* file is no version, and never leaves the device. Its first line marks it, so that it is recognised
//! after an edit by git, a rename, or the loss of the index.

use crate::disk::vfs::read_whole;
use crate::disk::{Rename, Vfs, VfsFile};
use crate::folder::Folder;
use crate::folder::programs::CONFIG_MAX;
use crate::folder::programs::config::harmless_git_settings;
use crate::values::{FolderError, RelPath, TMP, VfsError, own};

const MARK: &[u8] =
    b"# cosync: this file is not synced. `cosync conflicts allow` replaces it by the complete one.\n";

fn is_marked(vfs: &impl Vfs, path: &RelPath) -> bool {
    let mut start = [0; MARK.len()];
    path.name() == b"config"
        && vfs.open(path).and_then(|file| file.read_at(0, &mut start)).is_ok()
        && start == MARK
}

impl<F: Vfs> Folder<F> {
    /// Notes that the file `refused` may not take the place of `path`.
    pub(crate) fn plan_interim(&mut self, path: &RelPath, refused: &RelPath) {
        if path.name() == b"config"
            && let Some(text) = read_whole(&self.vfs, refused, CONFIG_MAX)
        {
            self.programs
                .interim
                .insert(path.clone(), harmless_git_settings(&text, path.ancestors().count()));
        }
    }

    /// Writes the planned files whose repositories have arrived. No file is replaced.
    pub(crate) fn place_interim(&mut self) -> Result<(), FolderError> {
        let vfs = &self.vfs;
        let has_arrived = |config: &RelPath, _: &mut String| {
            RelPath::under(config.parent().as_ref(), b"HEAD").is_ok_and(|head| vfs.stat(&head).is_ok())
        };
        for (path, text) in self.programs.interim.extract_if(.., has_arrived) {
            let is_known = self.index.entry(&path)?.is_some_and(|entry| entry.is_present());
            if !is_known && vfs.stat(&path) == Err(VfsError::NotFound) {
                // After a failure, the next start plans it again.
                let _ = write(vfs, &path, &text);
            }
        }
        Ok(())
    }

    /// Whether a path holds an interim file. A version that another device has sent is none, even with the mark.
    pub(crate) fn is_interim(&mut self, path: &RelPath) -> Result<bool, FolderError> {
        Ok(is_marked(&self.vfs, path) && !self.index.entry(path)?.is_some_and(|entry| entry.is_present()))
    }

    /// Moves an interim file to the old versions, since the user may have added settings.
    pub(crate) fn retire_interim(&mut self, path: &RelPath) -> Result<Result<(), VfsError>, FolderError> {
        if !self.is_interim(path)? {
            return Ok(Ok(()));
        }
        let unix_ms = self.old.room.unix_ms;
        match self.keeping().add_stray(path, path, unix_ms) {
            Err(FolderError::Disk(error)) => Ok(Err(error)),
            other => other.map(Ok),
        }
    }
}

fn write(vfs: &impl Vfs, path: &RelPath, text: &str) -> Result<(), VfsError> {
    let tmp = own(&[TMP, b"config"]);
    let _ = vfs.remove_file(&tmp);
    vfs.open_or_create(&tmp)?.write_at(0, &[MARK, text.as_bytes()].concat())?;
    // Without its mark, the file would be an edit after a power cut.
    vfs.sync()?;
    vfs.rename(&tmp, path, Rename::NoReplace)
}
