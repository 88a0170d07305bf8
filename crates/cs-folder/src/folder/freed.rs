//! Frees content: removes it from this device while it stays in the space. Unlike replaced and
//! deleted files, it does not go to the old versions, unless thinned ones need its chunks.
//!
//! An index from a backup would take the files that were freed since for deleted. So both the index and the folder
//! count how often files were freed. If the folder has counted more, its missing files are fetched again.

use crate::disk::vfs::{read_whole, visit_below, write_whole};
use crate::disk::{Rename, Vfs};
use crate::folder::Folder;
use crate::folder::apply::Placed;
use crate::folder::place::Found;
use crate::folder::together::database;
use crate::index::record::Entry;
use crate::index::{Index, SourceId};
use crate::values::{Content, FolderError, Kind, RelPath, Version, kept_path, own};

/// The key of the count in the index, and the name of its file in `.cosync`.
const COUNT: &str = "freed";

/// Whether files were freed after this index was saved.
pub(super) fn has_missed_any(vfs: &impl Vfs, index: &mut Index) -> Result<bool, FolderError> {
    Ok(count_in_folder(vfs) > count(index.meta(COUNT)?))
}

fn count_in_folder(vfs: &impl Vfs) -> u64 {
    count(read_whole(vfs, &own(&[COUNT.as_bytes()]), 8))
}

fn count(bytes: Option<Vec<u8>>) -> u64 {
    bytes.and_then(|bytes| bytes.try_into().ok()).map_or(0, u64::from_be_bytes)
}

impl<F: Vfs> Folder<F> {
    /// Removes a file or link that other devices keep. The path held `versions`. Its room is free
    /// after the next [`Folder::flush`] and [`Folder::finish_freeing`].
    ///
    /// Until then, the file is among the old versions. Recovery after a crash finds it there, so no
    /// scan reports a deletion.
    pub fn free(
        &mut self,
        path: &RelPath,
        versions: &[Version],
        unix_ms: u64,
    ) -> Result<Placed, FolderError> {
        self.old.room.unix_ms = unix_ms;
        let is_content = |entry: &Entry| entry.is_present() && entry.content != Content::Dir;
        let Some(entry) = self.index.entry(path)?.filter(is_content) else { return Ok(Placed::Edited) };
        if self.freed.is_empty() && !self.has_missed_freeing {
            self.count_freeing()?;
        }
        let placed = match self.look(path, Some(&entry), false, unix_ms)? {
            Found::AsKnown(_) => match self.obstacle_in_group(path, unix_ms)? {
                None => match self.keep(path, path, &entry, unix_ms)? {
                    Ok(()) => self.record(path, Entry::tombstone(versions.to_vec()))?,
                    Err(placed) => placed,
                },
                Some(obstacle) => obstacle,
            },
            Found::Edited => Placed::Edited,
            Found::Refused(why) => Placed::Refused(why),
        };
        match placed {
            Placed::Done => self.freed.push((path.clone(), entry.source)),
            Placed::Edited => drop(self.dirty.insert(path.clone())),
            Placed::Refused(_) => {}
        }
        Ok(placed)
    }

    /// Returns why a database, or the `HEAD` of a repository, must stay for the sake of the files that need it.
    fn obstacle_in_group(&mut self, path: &RelPath, unix_ms: u64) -> Result<Option<Placed>, FolderError> {
        let has_objects =
            |dir: &RelPath| RelPath::under(Some(dir), b"objects").is_ok_and(|it| self.vfs.stat(&it).is_ok());
        let mut others = database::journals(&self.vfs, path);
        if let Some(git_dir) = path.parent().filter(|dir| path.name() == b"HEAD" && has_objects(dir)) {
            visit_below(&self.vfs, &git_dir, &mut |it, stat| {
                others.extend((stat.kind != Kind::Dir).then(|| it.clone()));
            });
        }
        if self.has_ignored_log(path) || others.iter().any(|it| it.name().ends_with(b".lock")) {
            return Ok(Some(Placed::Refused(database::OPEN)));
        }
        Ok(self.first_unknown(others, unix_ms)?.map(|(_, obstacle)| obstacle))
    }

    /// Deletes the files that were freed before the last [`Folder::flush`], and returns their
    /// paths. [`Placed::Done`] means that the room is free. [`Placed::Edited`] means that a program
    /// was still writing to the file, which is now back in its place.
    pub fn finish_freeing(&mut self) -> Result<Vec<(RelPath, Placed)>, FolderError> {
        let freed = core::mem::take(&mut self.freed);
        let delete = |(path, source): (RelPath, _)| Ok((path.clone(), self.delete_freed(path, source)?));
        let results = freed.into_iter().map(delete).collect::<Result<Vec<_>, FolderError>>()?;
        if !results.is_empty() && !self.has_missed_freeing {
            let file = own(&[COUNT.as_bytes()]);
            // The freed files have made room for it.
            let _ = write_whole(&self.vfs, &file, &self.index.meta(COUNT)?.unwrap_or_default());
            self.vfs.must_last(&file);
        }
        Ok(results)
    }

    /// Lets the count of the index be ahead of that of the folder.
    pub(super) fn count_freeing(&mut self) -> Result<(), FolderError> {
        self.unsynced = true;
        Ok(self.index.put_meta(COUNT, &count_in_folder(&self.vfs).saturating_add(1).to_be_bytes())?)
    }

    fn delete_freed(&mut self, path: RelPath, source: Option<SourceId>) -> Result<Placed, FolderError> {
        let Some(source) = source else { return Ok(Placed::Done) };
        let Some(kept) = self.index.kept(source)? else { return Ok(Placed::Done) };
        let is_written = self.vfs.stat(&kept_path(source)).is_ok_and(|stat| stat != kept.stat);
        if is_written {
            if self.vfs.rename(&kept_path(source), &path, Rename::NoReplace).is_err() {
                // Another file is at the path by now, so the freed file stays among the old
                // versions.
                return Ok(Placed::Done);
            }
            self.dirty.insert(path);
        } else if self.index.entry(&path)?.is_some_and(|entry| !entry.is_present()) {
            // A new file of this name is not based on the freed one.
            self.index.remove_entry(&path)?;
        }
        if is_written || !self.old.bases.thinned.files.contains_key(&kept.path) {
            self.keeping().forget_kept(source, &kept)?;
        }
        Ok(if is_written { Placed::Edited } else { Placed::Done })
    }
}
