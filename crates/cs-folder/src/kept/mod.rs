//! Layer 5: old versions, the files that were replaced or removed. They provide chunks and can be restored for a
//! while.

pub(crate) mod bases;
pub(crate) mod dormancy;
mod exposed;
pub(crate) mod inner;
mod large;
pub(crate) mod list;
pub(crate) mod packs;
pub(crate) mod recover;
pub(crate) mod releases;
pub(crate) mod retention;
mod thinned;
pub(crate) mod walk;

use std::collections::BTreeSet;

use crate::disk::{ChunkKey, Rename, Vfs};
use crate::ignore::IgnoreRules;
use crate::index::packs::row_of;
use crate::index::record::{Entry, Kept, Place};
use crate::index::{Index, SourceId};
use crate::kept::bases::Bases;
use crate::kept::dormancy::Dormancy;
use crate::kept::list::Strays;
use crate::kept::packs::{Packing, Packs, Sweep};
use crate::kept::releases::Releases;
use crate::kept::retention::{KeptRoom, Retention};
use crate::values::{
    ChunkId, ChunkRef, Content, FolderError, IndexError, KEPT, RelPath, Stat, TMP, Version, VfsError,
    kept_path, own,
};
use dormancy::Note;
use list::kept_list;
use retention::KeptLimit;
use walk::{KeptWalk, number};

/// An old version that is still on this disk. [`Folder::read_chunk`](crate::Folder::read_chunk) can read its chunks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeptVersion {
    /// Its former path.
    pub path: RelPath,
    /// The content that the path had then.
    pub content: Content,
    /// The IDs of the operations that wrote this content.
    pub versions: Vec<Version>,
    /// When it was replaced, in Unix milliseconds.
    pub kept_unix_ms: u64,
}

impl KeptVersion {
    fn of(Kept { path, content, versions, kept_unix_ms, .. }: Kept) -> Self {
        Self { path, content, versions, kept_unix_ms }
    }
}

/// What an open folder knows of its old versions, beside the index.
#[derive(Debug, Default)]
pub(crate) struct OldVersions {
    pub(crate) room: KeptRoom,
    pub(crate) releases: Releases,
    pub(crate) dormancy: Dormancy,
    pub(crate) bases: Bases,
    pub(crate) packs: Packs,
    pub(crate) strays: Strays,
    /// The last directory to which the `.cosync` of an inner folder was moved.
    pub(crate) moved_inner: Option<RelPath>,
}

/// The old versions of a folder, with the parts that they work on.
pub(crate) struct Keeping<'a, F> {
    pub(crate) old: &'a mut OldVersions,
    pub(crate) vfs: &'a F,
    pub(crate) index: &'a mut Index,
    pub(crate) rules: &'a mut IgnoreRules,
    pub(crate) key: &'a ChunkKey,
    pub(crate) retention: Retention,
    /// Set after each change, so that the folder flushes.
    pub(crate) unsynced: &'a mut bool,
    /// The paths for the next scan.
    pub(crate) dirty: &'a mut BTreeSet<RelPath>,
}

impl<F: Vfs> Keeping<'_, F> {
    /// See [`Folder::kept`](crate::Folder::kept).
    pub(crate) fn kept(&mut self) -> Result<Vec<KeptVersion>, FolderError> {
        let mut old = Vec::new();
        let mut walk = KeptWalk::default();
        while let Some((_, kept)) = walk.next(self.index)? {
            if self.is_old_version(&kept)? {
                old.push(KeptVersion::of(kept));
            }
        }
        Ok(old)
    }

    /// Lends the packs the parts of the folder that they work on.
    pub(crate) fn packing(&mut self) -> Packing<'_, F> {
        let Self { old, vfs, index, key, unsynced, .. } = self;
        Packing { packs: &mut old.packs, vfs, index, key, unsynced }
    }

    /// Makes the index agree with the files and packs in `kept/`.
    pub(crate) fn open_kept(&mut self, note: Option<Note>) -> Result<(), FolderError> {
        let strays = match note {
            Some(Note { bytes, dormancy }) => {
                (self.old.room.bytes, self.old.dormancy) = (bytes, dormancy);
                Vec::new()
            }
            None => self.count_old_versions().and_then(|()| self.find_strays())?,
        };
        let found = self.packing().open()?;
        found.lost.iter().try_for_each(|(source, kept)| self.forget_row(*source, kept))?;
        found.adopted.iter().for_each(|source| self.old.releases.add(*source));
        self.forget_replaced(&strays, &found.replaced)?;
        self.open_list()
    }

    /// Returns the old versions among the next `most` kept files that the core does not know.
    pub(crate) fn report_kept(&mut self, most: usize) -> Result<Vec<KeptVersion>, FolderError> {
        let mut old = Vec::new();
        for _ in 0..most {
            let Some(source) = self.old.releases.next_unreported() else { break };
            if let Some(kept) = self.index.kept(source)?
                && self.is_old_version(&kept)?
            {
                old.push((source, KeptVersion::of(kept)));
            }
        }
        self.old.releases.reported(&old);
        Ok(old.into_iter().map(|(_, version)| version).collect())
    }

    /// Takes back the release of the old versions with these bytes, or of all.
    pub(crate) fn retain(&mut self, contents: Option<&[Content]>) {
        let Some(contents) = contents else {
            // The next step reports an error of the index.
            let _ = self.wake_old_versions();
            return self.old.releases.retain_all();
        };
        for content in contents {
            let Ok(found) = self.index.kept_like(content) else { return self.old.releases.retain_all() };
            found.iter().for_each(|(source, _)| self.old.releases.add(*source));
        }
    }

    /// See [`Folder::purge`](crate::Folder::purge).
    pub(crate) fn purge(&mut self, path: &RelPath) -> Result<usize, FolderError> {
        let mut removed = 0;
        let mut walk = KeptWalk::default();
        while let Some((source, kept)) = walk.next(self.index)? {
            if path.holds(&kept.path) {
                self.forget_kept(source, &kept)?;
                removed += 1;
            }
        }
        if self.old.bases.filling.take_if(|filling| path.holds(&filling.row.path)).is_some() {
            self.old.packs.unfinished.clear();
        }
        self.packing().collect(Sweep::Complete)?;
        // Rewrites the list of old versions, since it still has the paths of the removed files.
        self.write_list()?;
        self.vfs.sync().map_err(FolderError::Disk)?;
        Ok(removed)
    }

    /// See [`Folder::expire`](crate::Folder::expire).
    pub(crate) fn expire(&mut self, unix_ms: u64, in_use: Vec<RelPath>) -> Result<usize, FolderError> {
        self.old.room.unix_ms = unix_ms;
        let mut walk = KeptWalk::plain();
        while let Some((source, kept)) = walk.next(self.index)? {
            self.rescue_late_write(source, &kept)?;
        }
        let age_max = u64::try_from(self.retention.age_max.as_millis()).unwrap_or(u64::MAX);
        let mut removed = match self.old.room.limit {
            KeptLimit::Retention => self.drop_oldest(unix_ms, age_max)?,
            _ => self.drop_old(unix_ms, age_max)? + self.review_limit(unix_ms)?,
        };
        if removed > 0 && self.packing().has_unused() {
            unless_disk_fails(self.packing().collect(Sweep::Cheap))?;
        }
        removed += self.remove_orphans(unix_ms, age_max, in_use)?;
        self.complete_list()?;
        self.shorten_list()?;
        self.find_thinned()?;
        *self.unsynced |= crate::index::former::sweep(self.vfs, self.index, unix_ms)?;
        Ok(removed)
    }

    /// Moves an old version back into the folder, next to its former path, if a program changed it.
    /// A program that had a file open while it was replaced goes on writing to the old version.
    fn rescue_late_write(&mut self, source: SourceId, kept: &Kept) -> Result<(), FolderError> {
        let file = kept_path(source);
        let Ok(now) = self.vfs.stat(&file) else { return Ok(()) };
        let is_written = now.inode != 0 && now.inode == kept.stat.inode && now.mtime_ns != kept.stat.mtime_ns;
        // If the file has other names (hard links), the new content is still available under
        // them.
        if !is_written || self.vfs.has_other_names(&now) || self.has_content(&file, &now, &kept.content)? {
            return Ok(());
        }
        // Lines that were only appended have left the old content intact.
        self.pack_copy(&file, kept)?;
        if self.bring_back(source, &kept.path)? {
            self.forget_row(source, kept)?;
        }
        Ok(())
    }

    /// Moves a kept file next to its former path. Returns whether it could.
    fn bring_back(&mut self, source: SourceId, path: &RelPath) -> Result<bool, FolderError> {
        let Ok(near) = path.labelled(&format!("still open {source}")) else { return Ok(false) };
        // If its former directory is gone, the file goes to the top of the folder.
        for place in [Ok(near.clone()), RelPath::under(None, near.name())].into_iter().flatten() {
            self.rules.pass_on(self.vfs, self.index, path, &place)?;
            if self.vfs.rename(&kept_path(source), &place, Rename::NoReplace).is_ok() {
                *self.unsynced = true;
                self.dirty.insert(place);
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether a file has exactly this content. Reads all of it.
    fn has_content(&mut self, file: &RelPath, stat: &Stat, content: &Content) -> Result<bool, FolderError> {
        let mut offset = 0;
        for chunk in self.index.full_list(content)?.unwrap_or_default().list {
            if self.key.read(self.vfs, file, offset, chunk).is_none() {
                return Ok(false);
            }
            offset += u64::from(chunk.len);
        }
        Ok(offset == stat.size)
    }

    fn drop_oldest(&mut self, unix_ms: u64, age_max: u64) -> Result<usize, FolderError> {
        let (mut all, mut bytes, mut removed) = (Vec::new(), 0, 0);
        self.visit_removable(|source, kept, _| {
            all.push((kept.kept_unix_ms, source));
            bytes += kept.content.size();
        })?;
        all.sort_unstable();
        for (_, source) in all {
            let Some(kept) = self.index.kept(source)? else { continue };
            let old = unix_ms.saturating_sub(kept.kept_unix_ms) > age_max && !self.is_base(&kept)?;
            if old || bytes > self.retention.bytes_max {
                bytes -= kept.content.size();
                self.forget_kept(source, &kept)?;
                removed += 1;
            }
        }
        Ok(removed)
    }

    /// Removes the file of an entry from the sources of chunks.
    pub(crate) fn forget_source(&mut self, entry: &Entry) -> Result<(), FolderError> {
        let Some(source) = entry.source else { return Ok(()) };
        self.retire_base(&entry.content)?;
        // If the list is incomplete, some rows stay in the index. That is harmless: a chunk that is
        // read through such a row fails its hash check.
        let full = self.index.full_list(&entry.content)?.unwrap_or_default();
        let blobs: Vec<_> = full.blobs.iter().map(|(chunk, _)| *chunk).collect();
        Ok(self.index.remove_source(source, &full.list, &blobs)?)
    }

    /// Returns a chunk from a file in the folder or among the old versions, or from a list of chunks.
    pub(crate) fn read_plain(&mut self, id: &ChunkId) -> Result<Option<Vec<u8>>, FolderError> {
        for (source, place, offset, len) in self.index.locate(id)? {
            if let Some(bytes) =
                self.key.read(self.vfs, &place.path(source), offset, ChunkRef { id: *id, len })
            {
                return Ok(Some(bytes));
            }
        }
        Ok(self.index.blob(id)?)
    }

    pub(crate) fn forget_kept(&mut self, source: u64, kept: &Kept) -> Result<(), FolderError> {
        match (!kept.is_packed()).then(|| self.vfs.remove_file(&kept_path(source))) {
            None | Some(Ok(()) | Err(VfsError::NotFound)) => {}
            Some(Err(error)) => return Err(FolderError::Disk(error)),
        }
        *self.unsynced = true;
        self.forget_row(source, kept)
    }

    /// Removes an old version from the index, but leaves its file.
    pub(crate) fn forget_row(&mut self, source: u64, kept: &Kept) -> Result<(), FolderError> {
        self.old.room.bytes = self.old.room.bytes.saturating_sub(kept.stat.size);
        self.old.room.warned.remove(&source);
        self.old.room.has_removed = true;
        self.old.releases.remove(source, kept);
        if kept.is_packed() {
            self.old.packs.dropped(kept);
            self.index.remove_source(source, row_of(&kept.content).as_slice(), kept.content.refs())?;
        } else {
            let full = self.index.full_list(&kept.content)?.unwrap_or_default();
            let blobs: Vec<_> = full.blobs.iter().map(|(chunk, _)| *chunk).collect();
            self.index.remove_source(source, &full.list, &blobs)?;
        }
        Ok(self.index.remove_kept(source)?)
    }

    /// Removes old files that the index does not know. Their age counts from their last rename.
    fn remove_orphans(
        &mut self,
        unix_ms: u64,
        age_max: u64,
        in_use: Vec<RelPath>,
    ) -> Result<usize, FolderError> {
        let (mut sources, mut walk) = (Vec::new(), KeptWalk::plain());
        while let Some((source, _)) = walk.next(self.index)? {
            sources.push(source);
        }
        let in_use: BTreeSet<RelPath> =
            in_use.into_iter().chain(self.old.strays.files()).chain([kept_list()]).collect();
        let is_known = |path: &RelPath| {
            let source = number(path.name()).filter(|source| kept_path(*source) == *path);
            in_use.contains(path) || source.is_some_and(|source| sources.binary_search(&source).is_ok())
        };
        let mut orphans = Vec::new();
        for dir in [KEPT, TMP].map(|dir| own(&[dir])) {
            let mut check = |name: &[u8], stat: Stat| {
                let since = u64::try_from(stat.ctime_ns.max(stat.mtime_ns) / 1_000_000).unwrap_or(0);
                if unix_ms.saturating_sub(since) > age_max {
                    orphans.extend(RelPath::under(Some(&dir), name).ok().filter(|path| !is_known(path)));
                }
            };
            self.vfs.visit(Some(&dir), &mut check).map_err(FolderError::Disk)?;
        }
        Ok(orphans.iter().filter(|path| self.vfs.remove_file(path).is_ok()).count())
    }
}

/// Returns `None` if work that can wait has failed because of the disk, which may be full.
pub(crate) fn unless_disk_fails<T>(result: Result<T, FolderError>) -> Result<Option<T>, FolderError> {
    match result {
        Err(FolderError::Disk(_)) => Ok(None),
        other => other.map(Some),
    }
}

/// Moves a file from `from` back to `kept/`. It had been taken out for another path, but was not
/// used.
pub(crate) fn keep_again(
    vfs: &impl Vfs,
    index: &mut Index,
    source: SourceId,
    kept: &Kept,
    from: &RelPath,
) -> Result<(), IndexError> {
    let to = kept_path(source);
    if vfs.rename(from, &to, Rename::NoReplace).is_ok()
        && let Ok(stat) = vfs.stat(&to)
    {
        note_kept(index, source, kept, stat)?;
    }
    Ok(())
}

/// Notes that the file of a kept version is among the old versions again.
pub(crate) fn note_kept(
    index: &mut Index,
    source: SourceId,
    kept: &Kept,
    stat: Stat,
) -> Result<(), IndexError> {
    index.put_kept(source, &Kept { stat, becomes: None, ..kept.clone() })?;
    index.put_place(source, &Place::Kept)
}
