//! Removes purged files that were synced before they were ignored. No other deletion touches an ignored path.

use crate::disk::Vfs;
use crate::folder::Folder;
use crate::folder::apply::Placed;
use crate::folder::messages::{Event, Update};
use crate::folder::together::database::journals;
use crate::index::record::Entry;
use crate::values::{Content, FolderError, Kind, RelPath, VfsError, Why};

/// What has become of a path since it was last synced.
enum Since {
    /// The file is as this entry describes it.
    Unchanged(Entry),
    /// It is missing, or a directory with nothing new.
    Empty,
    Changed,
    Unreadable(VfsError),
}

impl<F: Vfs> Folder<F> {
    /// Returns the entry of a path that only [`Folder::remove_purged`] can delete.
    pub(crate) fn ignored_and_purged(&mut self, update: &Update) -> Result<Option<Entry>, FolderError> {
        if !update.is_purged {
            return Ok(None);
        }
        let is_ignored =
            |it: &Entry| self.rules.ignores_at_any_depth(&update.path, it.content == Content::Dir);
        Ok(self.index.entry(&update.path)?.filter(|it| it.is_present() && is_ignored(it)))
    }

    /// Removes files that belong together, and returns whether their deletions are applied. If the user has changed
    /// one of them, all stay as files of this device alone.
    pub(crate) fn remove_purged(
        &mut self,
        purged: &[(Update, Entry)],
        unix_ms: u64,
        tell: &mut dyn FnMut(Event),
    ) -> Result<bool, FolderError> {
        let mut found = Vec::new();
        for (Update { path, .. }, entry) in purged {
            let since = self.since_synced(path, entry, unix_ms)?;
            if let Since::Unreadable(error) = since {
                tell(Event::trouble(path.clone(), Why::Disk(error)));
                return Ok(false);
            }
            found.push(since);
        }
        let stay = found.iter().any(|since| matches!(since, Since::Changed));
        for ((Update { path, versions, replaces, .. }, entry), since) in purged.iter().zip(found) {
            self.old.releases.expect_replaced(path, replaces.clone());
            let placed = match since {
                Since::Unchanged(entry) if !stay => self.remove(path, &entry, versions, unix_ms)?,
                _ => {
                    self.keeping().forget_source(entry)?;
                    self.record(path, Entry::tombstone(versions.clone()))?
                }
            };
            self.note(path, placed);
            tell(placed.event(path.clone(), versions.clone()));
            if placed != Placed::Done {
                return Ok(false);
            }
            if !stay {
                self.remove_emptied(path)?;
            }
        }
        Ok(true)
    }

    fn since_synced(&mut self, path: &RelPath, entry: &Entry, unix_ms: u64) -> Result<Since, FolderError> {
        let stat = match self.vfs.stat(path) {
            Ok(stat) => stat,
            Err(VfsError::NotFound | VfsError::NotDirectory) => return Ok(Since::Empty),
            Err(error) => return Ok(Since::Unreadable(error)),
        };
        let companions = match stat.kind {
            Kind::Dir => match self.vfs.list(Some(path)) {
                Ok(found) => {
                    found.iter().filter_map(|(name, _)| RelPath::under(Some(path), name).ok()).collect()
                }
                Err(error) => return Ok(Since::Unreadable(error)),
            },
            _ => journals(&self.vfs, path),
        };
        for other in companions {
            if self.index.entry(&other)?.is_none() && !self.rules.has_listed(&self.vfs, &other) {
                return Ok(Since::Changed);
            }
        }
        let now = Entry { stat: Some(stat), ..entry.clone() };
        Ok(match stat.kind {
            Kind::Dir if entry.content == Content::Dir => Since::Empty,
            _ if entry.pending => Since::Changed,
            _ if entry.still_has(&stat) && !entry.racy => Since::Unchanged(now),
            Kind::File => match self.vfs.open(path) {
                Err(error) => Since::Unreadable(error),
                Ok(_) if self.reads_the_same(path, &now, unix_ms)? => Since::Unchanged(now),
                Ok(_) => Since::Changed,
            },
            _ => Since::Changed,
        })
    }

    /// Removes the empty directories at and above a path that are deleted and ignored.
    fn remove_emptied(&mut self, path: &RelPath) -> Result<(), FolderError> {
        for dir in std::iter::successors(Some(path.clone()), RelPath::parent) {
            let is_deleted = self.index.entry(&dir)?.is_some_and(|it| !it.is_present());
            if is_deleted && self.rules.ignores_at_any_depth(&dir, true) {
                // It stays if the user has files in it.
                let _ = self.remove_dir(&dir)?;
            }
        }
        Ok(())
    }
}
