//! Gives a repository the harmless part of its `config` while the whole file waits for consent. Without one, git
//! knows no remote, and may misread the objects.
//!
//! Nobody has written this *interim* file, so a scan does not report it as an edit. Its first line has a hash of the
//! rest, which shows that also after a rename, or the loss of the index. A user's change makes it an ordinary file.

use std::collections::{BTreeMap, BTreeSet};

use crate::disk::vfs::read_whole;
use crate::disk::{Rename, Vfs, VfsFile};
use crate::folder::Folder;
use crate::folder::programs::CONFIG_MAX;
use crate::folder::programs::config::harmless_git_settings;
use crate::index::Index;
use crate::index::record::Entry;
use crate::values::{FolderError, IndexError, RelPath, Stat, TMP, VfsError, own};

#[derive(Debug, Default)]
pub(crate) struct Interim {
    /// The harmless part of each `config` that waits, until its repository has arrived.
    planned: BTreeMap<RelPath, String>,
    /// The files that were just written. The core learns of them by the next scan.
    pub(crate) written: Vec<RelPath>,
    /// The files that scans have left out.
    met: BTreeSet<RelPath>,
    /// Those for which the space has no other `config`, as in a copy of the repository. The next scan reports them.
    shared: BTreeSet<RelPath>,
}

impl Interim {
    /// Notes that the file `refused` may not take the place of `path`.
    pub(crate) fn plan(&mut self, vfs: &impl Vfs, path: &RelPath, refused: &RelPath) {
        if path.name() == b"config"
            && let Some(text) = read_whole(vfs, refused, CONFIG_MAX)
        {
            self.planned.insert(path.clone(), harmless_git_settings(&text, path.ancestors().count()));
        }
    }

    /// Writes the planned files whose repositories have arrived. No file is replaced.
    pub(crate) fn place(&mut self, vfs: &impl Vfs, index: &mut Index) -> Result<(), IndexError> {
        for (path, text) in self.planned.extract_if(.., |config, _| stat_head(vfs, config).is_ok()) {
            if !is_synced(index, &path)? && vfs.stat(&path) == Err(VfsError::NotFound) {
                // After a failure, the next start plans it again.
                self.written.extend(write(vfs, &path, text.as_bytes()).ok().map(|()| path));
            }
        }
        Ok(())
    }

    /// Returns whether a scan leaves a path out, since it holds an interim file.
    pub(crate) fn skips(
        &mut self,
        vfs: &impl Vfs,
        index: &mut Index,
        path: &RelPath,
    ) -> Result<bool, IndexError> {
        let skips = !self.shared.remove(path) && is_interim(vfs, index, path)?;
        self.met.extend(skips.then(|| path.clone()));
        Ok(skips)
    }

    /// Returns the interim files that scans have left out, and that are still there. Removes those whose repository has
    /// gone, since other files may keep its directory.
    pub(crate) fn review(
        &mut self,
        vfs: &impl Vfs,
        index: &mut Index,
    ) -> Result<&BTreeSet<RelPath>, IndexError> {
        for path in self.met.clone() {
            let has_gone = || stat_head(vfs, &path) == Err(VfsError::NotFound);
            if !is_interim(vfs, index, &path)? || has_gone() && vfs.remove_file(&path).is_ok() {
                self.met.remove(&path);
            }
        }
        Ok(&self.met)
    }

    pub(crate) fn share(&mut self, path: &RelPath) {
        self.shared.extend(self.met.take(path));
    }
}

impl<F: Vfs> Folder<F> {
    /// Moves an interim file to the old versions, since git may be changing it just now.
    pub(crate) fn retire_interim(&mut self, path: &RelPath) -> Result<Result<(), VfsError>, FolderError> {
        if !is_interim(&self.vfs, &mut self.index, path)? {
            return Ok(Ok(()));
        }
        let unix_ms = self.old.room.unix_ms;
        match self.keeping().add_stray(path, path, unix_ms) {
            Err(FolderError::Disk(error)) => Ok(Err(error)),
            other => other.map(Ok),
        }
    }
}

/// Whether a path holds an interim file that is no version.
pub(crate) fn is_interim(vfs: &impl Vfs, index: &mut Index, path: &RelPath) -> Result<bool, IndexError> {
    Ok(path.name() == b"config"
        && !is_synced(index, path)?
        && read_whole(vfs, path, CONFIG_MAX).is_some_and(|file| is_as_written(&file)))
}

/// Returns the entry of a synced `config` whose place an interim file has taken, as in a swap of repositories.
pub(crate) fn displaced_by_interim(
    vfs: &impl Vfs,
    index: &mut Index,
    path: &RelPath,
    is: &Stat,
) -> Result<Option<Entry>, IndexError> {
    if path.name() != b"config" {
        return Ok(None);
    }
    let is_other = |was: Stat| was.size != is.size || was.inode != is.inode && was.mtime_ns != is.mtime_ns;
    let entry = index.entry(path)?.filter(|it| it.is_present() && it.stat.is_some_and(is_other));
    Ok(entry.filter(|_| read_whole(vfs, path, CONFIG_MAX).is_some_and(|file| is_as_written(&file))))
}

fn stat_head(vfs: &impl Vfs, config: &RelPath) -> Result<Stat, VfsError> {
    vfs.stat(&RelPath::under(config.parent().as_ref(), b"HEAD").map_err(|_| VfsError::Io)?)
}

fn is_synced(index: &mut Index, path: &RelPath) -> Result<bool, IndexError> {
    Ok(index.entry(path)?.is_some_and(|entry| entry.is_present()))
}

fn first_line(settings: &[u8]) -> Vec<u8> {
    let hash = &blake3::hash(settings).to_hex()[..16];
    format!("# cosync has left out the settings that waited for consent ({hash}).\n").into_bytes()
}

fn is_as_written(file: &[u8]) -> bool {
    file.split_at_checked(first_line(b"").len()).is_some_and(|(line, settings)| line == first_line(settings))
}

fn write(vfs: &impl Vfs, path: &RelPath, settings: &[u8]) -> Result<(), VfsError> {
    let tmp = own(&[TMP, b"config"]);
    let _ = vfs.remove_file(&tmp);
    vfs.open_or_create(&tmp)?.write_at(0, &[&first_line(settings), settings].concat())?;
    // A part of the file would be an edit after a power cut.
    vfs.sync()?;
    vfs.rename(&tmp, path, Rename::NoReplace)
}
