//! Repeats the rename of another device with one rename on this disk. No content is written
//! or kept, and programs keep their open files and working directories.
//!
//! The rename replaces nothing, so it cannot lose an edit. If a crash leaves the index behind, a
//! scan finds a rename whose versions the core already knows. In any doubt nothing moves, and the
//! core updates the paths one by one.

use std::collections::BTreeSet;

use crate::disk::{Rename, Vfs};
use crate::folder::Folder;
use crate::folder::messages::Update;
use crate::folder::place::Found;
use crate::folder::programs::interim::is_interim;
use crate::index::marker;
use crate::index::record::Entry;
use crate::values::{Content, FolderError, Kind, RESERVED, RelPath, Stat, Why, is_reserved};

impl<F: Vfs> Folder<F> {
    /// Carries out a [`Command::Move`](crate::Command::Move). Returns whether it could.
    pub(crate) fn move_paths(&mut self, pairs: &[[Update; 2]], unix_ms: u64) -> Result<bool, FolderError> {
        let Some([Update { path: from, .. }, Update { path: to, .. }]) = pairs.first() else {
            return Ok(false);
        };
        let (mut entries, mut early) = (Vec::new(), Vec::new());
        let known = BTreeSet::from_iter(pairs.iter().map(|[old, _]| &old.path));
        for [old, new] in pairs {
            let is_pair = from.holds(&old.path) && old.path.moved(from, to).as_ref() == Some(&new.path);
            let Some(entry) = self.movable(&old.path, new, unix_ms)?.filter(|_| is_pair) else {
                return Ok(false);
            };
            let (there, is_dir) = (self.index.entry(&new.path)?, new.content == Content::Dir);
            let is_early = there.as_ref().is_some_and(|it| it.source.is_none() && it.content == new.content);
            match self.look(&new.path, there.as_ref(), is_dir, unix_ms)? {
                Found::AsKnown(None) => {}
                Found::AsKnown(Some(_)) if is_early => early.push(new),
                // The exception for it comes with the directory.
                Found::Refused(Why::Ignored)
                    if !self.rules.ignores_after_move([from, to], &new.path, is_dir) => {}
                _ => return Ok(false),
            }
            if is_dir && !self.may_take_along([from, to], [&old.path, &new.path], &known)? {
                return Ok(false);
            }
            let mut runs_at = |path| self.programs.would_run(&self.vfs, path, &old.path);
            if !is_dir && runs_at(&new.path) && !runs_at(&old.path) {
                return Ok(false);
            }
            entries.push(entry);
        }
        if from.holds(to) || self.has_strays(&early) || self.make_parents(to)?.is_err() {
            return Ok(false);
        }
        // Another folder with this file reads it after the rename, and would take damage for an edit.
        if let [file @ Entry { content: Content::File { .. }, .. }] = &entries[..]
            && self.rules.has_other_writer(&self.vfs, from)
            && !self.reads_the_same(from, file, unix_ms)?
        {
            self.suspect(from.clone())?;
            return Ok(false);
        }
        if !self.remove_early(&early)? || self.vfs.rename(from, to, Rename::NoReplace).is_err() {
            self.lost.extend(early.iter().map(|new| new.path.clone()));
            return Ok(false);
        }
        if let Some(Entry { stat: Some(was), .. }) =
            entries.first_mut().filter(|top| top.content != Content::Dir)
        {
            // The rename has set the ctime. After any other change, the next scan reads the file.
            match self.vfs.stat(to) {
                Ok(is) if self.vfs.is_moved_file(from, was, &is) => *was = is,
                _ => drop(self.dirty.insert(to.clone())),
            }
        }
        for ([old, new], entry) in pairs.iter().zip(entries) {
            self.record(&old.path, Entry::tombstone(old.versions.clone()))?;
            self.follow_file(&old.path, &new.path, &entry)?;
            self.record(&new.path, Entry { versions: new.versions.clone(), ..entry })?;
            self.note_placed(&old.path);
            self.note_placed(&new.path);
        }
        self.keeping().rename_bases()?;
        Ok(true)
    }

    /// Carries out a [`Command::MoveInner`](crate::Command::MoveInner).
    pub(crate) fn move_inner(&mut self, from: &RelPath, to: &RelPath) -> Result<(), FolderError> {
        let [Ok(old), Ok(new)] = [from, to].map(|dir| RelPath::under(Some(dir), RESERVED.as_bytes())) else {
            return Ok(());
        };
        let is_left_over = self.is_left_over(from)?;
        // Some files may not have moved yet, and the inner folder must not take them for deleted.
        let is_ready = self.vfs.stat(&new).is_err() && marker::backdate(&self.vfs, &old).is_ok();
        if is_ready && self.vfs.rename(&old, &new, Rename::NoReplace).is_ok() {
            if is_left_over {
                let _ = self.vfs.remove_dir(from);
            }
            self.old.moved_inner = Some(to.clone());
            self.unsynced = true;
            self.vfs.sync().map_err(FolderError::Disk)?;
        }
        Ok(())
    }

    /// Returns the entry of an old name, if the disk has exactly the new content there.
    fn movable(&mut self, old: &RelPath, new: &Update, unix_ms: u64) -> Result<Option<Entry>, FolderError> {
        let Some(entry) = self.index.entry(old)?.filter(|it| it.content == new.content) else {
            return Ok(None);
        };
        let found = self.look(old, Some(&entry), new.content == Content::Dir, unix_ms)?;
        // A database finds its journal by its name.
        let is_free = matches!(found, Found::AsKnown(Some(_))) && !self.is_open_database(old, &entry);
        Ok(is_free.then_some(entry))
    }

    /// Returns whether the entries of a directory that are not `known` may move with it. They must
    /// be ignored under both names, so that a rename never shares them. `tops` are the names of all that moves.
    fn may_take_along(
        &mut self,
        tops: [&RelPath; 2],
        [from, to]: [&RelPath; 2],
        known: &BTreeSet<&RelPath>,
    ) -> Result<bool, FolderError> {
        let Ok(listed) = self.vfs.list(Some(from)) else { return Ok(false) };
        for (name, Stat { kind, foreign, .. }) in listed {
            let [Ok(old), Ok(new)] = [from, to].map(|dir| RelPath::under(Some(dir), &name)) else {
                return Ok(false);
            };
            // The `.cosync` of an inner folder belongs to its files.
            if known.contains(&old) || is_reserved(&old) && !foreign {
                continue;
            }
            let is_dir = kind == Kind::Dir;
            let stays_private = match self.rules.ignores_at_any_depth(&old, is_dir) {
                // Further up, a relative path in it may lead out of the folder.
                false if is_interim(&self.vfs, &mut self.index, &old)? => {
                    new.ancestors().count() >= old.ancestors().count()
                }
                true => self.rules.ignores_after_move(tops, &new, is_dir),
                false => {
                    self.rules.listed(&self.vfs, &old, is_dir).is_some()
                        && self.rules.listed(&self.vfs, from, true).is_none()
                }
            };
            // A program removes its lock by the old name.
            let is_fixed = foreign || name.ends_with(b".lock");
            if !stays_private || is_fixed || self.index.entry(&old)?.is_some_and(|it| it.is_present()) {
                return Ok(false);
            }
            self.handovers.moved_along.extend([old, new]);
        }
        Ok(true)
    }

    /// Whether a user has put something into a directory that was made under the new name.
    fn has_strays(&self, early: &[&Update]) -> bool {
        let made = BTreeSet::from_iter(early.iter().map(|new| &new.path));
        early.iter().filter(|new| new.content == Content::Dir).any(|dir| {
            let mut names = self.vfs.list(Some(&dir.path)).into_iter().flatten();
            names.any(|(name, _)| !RelPath::under(Some(&dir.path), &name).is_ok_and(|it| made.contains(&it)))
        })
    }

    /// Removes the directories and links that were made under the new name before the rename was
    /// known. The index forgets them first, so that no scan after a crash reports their deletion.
    fn remove_early(&mut self, early: &[&Update]) -> Result<bool, FolderError> {
        if early.is_empty() {
            return Ok(true);
        }
        early.iter().try_for_each(|new| self.index.remove_entry(&new.path))?;
        self.vfs.sync().map_err(FolderError::Disk)?;
        self.index.commit()?;
        Ok(early.iter().rev().all(|new| match new.content {
            Content::Dir => self.vfs.remove_dir(&new.path).is_ok(),
            _ => self.vfs.remove_file(&new.path).is_ok(),
        }))
    }
}
