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
    /// Only a read can show whether it still has the content of this entry.
    Touched(Entry),
    /// It is missing, or a directory with nothing new.
    Empty,
    Changed,
    Unreadable(VfsError),
}

impl<F: Vfs> Folder<F> {
    /// Returns the entry of a path that is ignored, and that this update purges.
    pub(crate) fn ignored_and_purged(&mut self, update: &Update) -> Result<Option<Entry>, FolderError> {
        if !update.is_purged {
            return Ok(None);
        }
        let is_ignored =
            |it: &Entry| self.rules.ignores_at_any_depth(&update.path, it.content == Content::Dir);
        Ok(self.index.entry(&update.path)?.filter(|it| it.is_present() && is_ignored(it)))
    }

    /// Removes a file, or an empty directory. What the user has saved there since stays, as a file of this device.
    pub(crate) fn remove_purged(
        &mut self,
        (update, entry): &(Update, Entry),
        unix_ms: u64,
        tell: &mut dyn FnMut(Event),
    ) -> Result<bool, FolderError> {
        let since = match self.since_synced(&update.path, entry, unix_ms)? {
            Since::Touched(now) if self.reads_the_same(&update.path, &now, unix_ms)? => Since::Unchanged(now),
            since => since,
        };
        self.end_purged((update, entry), since, unix_ms, tell)
    }

    /// Removes a database or a repository, and returns whether it is gone. If any member has changed, it still has
    /// the purged content, but also new work. So all stay, and the purge waits for the user.
    pub(crate) fn remove_purged_group(
        &mut self,
        members: &[(Update, Entry)],
        unix_ms: u64,
        tell: &mut dyn FnMut(Event),
    ) -> Result<bool, FolderError> {
        let mut found = Vec::new();
        for (Update { path, .. }, entry) in members {
            let why = match self.since_synced(path, entry, unix_ms)? {
                Since::Touched(_) | Since::Changed => Why::OutlivesPurge,
                Since::Unreadable(error) => Why::Disk(error),
                since => {
                    found.push(since);
                    continue;
                }
            };
            tell(Event::trouble(path.clone(), why));
            return Ok(false);
        }
        for ((update, entry), since) in members.iter().zip(found) {
            if !self.end_purged((update, entry), since, unix_ms, tell)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn end_purged(
        &mut self,
        (Update { path, versions, replaces, .. }, entry): (&Update, &Entry),
        since: Since,
        unix_ms: u64,
        tell: &mut dyn FnMut(Event),
    ) -> Result<bool, FolderError> {
        self.old.releases.expect_replaced(path, replaces.clone());
        let placed = match since {
            Since::Unchanged(entry) => self.remove(path, &entry, versions, unix_ms)?,
            Since::Unreadable(error) => Placed::Refused(Why::Disk(error)),
            Since::Touched(_) | Since::Empty | Since::Changed => {
                self.keeping().forget_source(entry)?;
                self.record(path, Entry::tombstone(versions.clone()))?
            }
        };
        self.note(path, placed);
        tell(placed.event(path.clone(), versions.clone()));
        self.remove_emptied(path)?;
        Ok(placed == Placed::Done)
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
                Ok(_) if entry.still_has(&stat) && self.reads_the_same(path, &now, unix_ms)? => {
                    Since::Unchanged(now)
                }
                Ok(_) => Since::Touched(now),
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
