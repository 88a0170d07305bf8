//! The commands that change the folder, and the events that report their results.

use cs_identity::{NodeId, OpId};

use crate::disk::Vfs;
use crate::folder::apply::{Applied, Placed};
use crate::folder::download::Written;
use crate::folder::messages::{Command, Concern, Event, Update};
use crate::folder::own_deletions;
use crate::values::{Content, FolderError, RelPath, VfsError};
use crate::worker::{PATH_BYTES, Worker};

impl<F: Vfs> Worker<F> {
    pub(super) fn apply(
        &mut self,
        update: Update,
        unix_ms: u64,
        tell: &mut dyn FnMut(Event),
    ) -> Result<(), FolderError> {
        if let Some(entry) = self.folder.ignored_and_purged(&update)? {
            return self.folder.remove_purged(&(update, entry), unix_ms, tell).map(drop);
        }
        self.together.release(&mut self.folder, &update.path);
        own_deletions::repeat_if_lost(&mut self.folder, &update)?;
        self.folder.own_deletions.expect(&update);
        self.folder.expect_access_of(&update);
        let Update { path, content, versions, replaces, renamed_to, is_untrusted, .. } = update;
        self.folder.programs.expect(&path, is_untrusted);
        self.transferred += PATH_BYTES;
        if let Some((to, versions)) = renamed_to {
            self.folder.handover().begin(&path, &to, &versions)?;
            if self.folder.refusals.ignored().range(&path..).next().is_some_and(|it| path.holds(it)) {
                // Ignored files have moved along, and their old names may wait for a deletion.
                self.want_scan(Some(path.clone()));
            }
        }
        self.folder.old.releases.expect_replaced(&path, replaces);
        match self.folder.apply(&path, &content, &versions, unix_ms)? {
            Applied::Done => tell(Event::Applied { path, versions }),
            Applied::Staged => self.staged += 1,
            Applied::Needs(chunks) => tell(Event::Needs { path, chunks }),
            Applied::Edited => self.edited(path, tell),
            // A deleted path that this folder never had is no problem.
            Applied::Refused(_) if !self.folder.refusals.has(&path) => {
                tell(Event::Applied { path, versions })
            }
            Applied::Refused(why) => {
                self.folder.refusals.note_reported(&path);
                tell(Event::trouble(path, why));
            }
        }
        Ok(())
    }

    /// Carries out a [`Command::ReportAccess`].
    pub(super) fn report_access(
        &mut self,
        path: &RelPath,
        tell: &mut dyn FnMut(Event),
    ) -> Result<(), FolderError> {
        if let Some(placed) = self.folder.index.entry(path)?.filter(|entry| entry.is_placed) {
            tell(Event::WasPlaced { versions: placed.versions });
        }
        self.folder.choose_access(path)
    }

    /// Carries out a [`Command::Doubt`].
    pub(super) fn doubt(
        &mut self,
        path: RelPath,
        intact: Content,
        tell: &mut dyn FnMut(Event),
    ) -> Result<(), FolderError> {
        self.folder.doubt(path, intact)?;
        // The rest takes time for all damaged files, so it is done once for a row of them.
        if matches!(self.commands.front(), Some(Command::Doubt { .. })) {
            return Ok(());
        }
        self.folder.damage.keep_copy(&self.folder.vfs);
        self.tell_concerns(tell)
    }

    /// Carries out a [`Command::Allow`].
    pub(super) fn allow(&mut self, path: RelPath, tell: &mut dyn FnMut(Event)) -> Result<(), FolderError> {
        match self.concerns.get(&path) {
            Some(Concern::Private) => self.folder.release_private(&path),
            Some(Concern::Interim) => self.folder.interim.share(&path),
            Some(Concern::Damaged | Concern::Altered) => {
                // The edit replaces the version that the file had.
                let versions = self.folder.materialised(&path)?.map(|it| it.versions).unwrap_or_default();
                tell(Event::Applied { path: path.clone(), versions });
                self.folder.cancel(&path)?;
                self.folder.judge_damage(&path, true)?;
            }
            _ => return Ok(()),
        }
        self.want_scan(Some(path));
        Ok(())
    }

    /// Reports a withdrawn edit again, before any version replaces it.
    pub(super) fn ask_again(&mut self, scope: Option<RelPath>) {
        if scope.as_ref().is_some_and(|path| self.folder.withdrawn.ask_for(path)) {
            self.want_scan(scope);
        }
    }

    pub(super) fn keep_private(&mut self, path: RelPath) {
        self.folder.rules.keep_private(path.clone());
        self.want_scan(Some(path));
    }

    pub(super) fn mend(&mut self, path: RelPath) -> Result<(), FolderError> {
        self.wanted.paths.get_or_insert_default();
        self.folder.judge_damage(&path, false)
    }

    /// Frees a path. The next flush frees the room and reports it.
    pub(super) fn free(
        &mut self,
        path: RelPath,
        versions: &[OpId],
        until_ms: u64,
        unix_ms: u64,
        tell: &mut dyn FnMut(Event),
    ) -> Result<(), FolderError> {
        self.folder.old.releases.expect_replaced(&path, versions.to_vec());
        let is_late = unix_ms >= until_ms;
        match if is_late { Placed::Edited } else { self.folder.free(&path, versions, unix_ms)? } {
            Placed::Done => {}
            Placed::Edited => self.edited(path, tell),
            Placed::Refused(why) => tell(Event::trouble(path, why)),
        }
        Ok(())
    }

    /// Handles a path that a user edited first. A scan reports the edit, and the core decides
    /// again.
    fn edited(&mut self, path: RelPath, tell: &mut dyn FnMut(Event)) {
        self.folder.pacing.hurry(Some(&path));
        tell(Event::Edited { path: path.clone() });
        self.want_scan(Some(path));
    }

    pub(super) fn write(
        &mut self,
        from: NodeId,
        id: &[u8; 32],
        bytes: &[u8],
        tell: &mut dyn FnMut(Event),
    ) -> Result<(), FolderError> {
        let written = match self.folder.write_chunk(id, bytes) {
            Err(FolderError::WrongChunk) => {
                tell(Event::WrongChunk { from, id: *id });
                return Ok(());
            }
            Err(FolderError::Disk(VfsError::Full)) => {
                Written { refused: self.folder.give_up_unfit(id), ..Written::default() }
            }
            other => other?,
        };
        self.tell_written(written, tell);
        Ok(())
    }

    /// Copies some more chunks of a large file from this disk. Returns false if none is left.
    pub(super) fn copy_on(&mut self, tell: &mut dyn FnMut(Event)) -> Result<bool, FolderError> {
        Ok(self.folder.copy_on()?.map(|written| self.tell_written(written, tell)).is_some())
    }

    fn tell_written(&mut self, written: Written, tell: &mut dyn FnMut(Event)) {
        for path in &written.staged {
            self.staged += usize::from(!self.together.take(&mut self.folder, path, tell));
        }
        for (path, chunks) in written.needs {
            tell(Event::Needs { path, chunks });
        }
        for (path, why) in written.refused {
            tell(Event::trouble(path, why));
        }
    }

    pub(super) fn flush(&mut self, unix_ms: u64, tell: &mut dyn FnMut(Event)) -> Result<(), FolderError> {
        (self.staged, self.has_flushed) = (0, true);
        for (path, placed) in self.folder.flush(unix_ms)? {
            match placed {
                Placed::Done => {
                    let versions = self.folder.materialised(&path)?.map(|m| m.versions).unwrap_or_default();
                    tell(Event::Applied { path, versions });
                }
                Placed::Edited => self.edited(path, tell),
                Placed::Refused(why) => tell(Event::trouble(path, why)),
            }
        }
        for (path, placed) in self.folder.finish_freeing()? {
            match placed {
                Placed::Done => tell(Event::Applied { path, versions: Vec::new() }),
                _ => self.edited(path, tell),
            }
        }
        for path in self.folder.take_free_names()? {
            tell(Event::TroubleOver { path });
        }
        Ok(())
    }

    pub(super) fn move_paths(
        &mut self,
        pairs: Vec<[Update; 2]>,
        unix_ms: u64,
        tell: &mut dyn FnMut(Event),
    ) -> Result<(), FolderError> {
        let Some(to) = pairs.first().map(|[_, new]| new.path.clone()) else { return Ok(()) };
        self.transferred += PATH_BYTES * pairs.len() as u64;
        self.folder.expect_access_of(&pairs[0][1]);
        let is_done = self.folder.move_paths(&pairs, unix_ms)?;
        for Update { path, versions, .. } in pairs.into_iter().flatten().filter(|_| is_done) {
            self.together.release(&mut self.folder, &path);
            self.folder.cancel(&path)?;
            tell(Event::Applied { path, versions });
        }
        if self.folder.dirty.contains(&to) {
            self.want_scan(Some(to.clone()));
        }
        self.tell_lost(tell);
        tell(Event::Moved { to, is_done });
        Ok(())
    }

    /// Reports that lost paths hold no version, so the core applies their versions again. Also reports stale ones.
    pub(super) fn tell_lost(&mut self, tell: &mut dyn FnMut(Event)) {
        self.folder.take_lost().for_each(|path| tell(Event::Applied { path, versions: Vec::new() }));
        self.folder.stale.take_unreported().into_iter().for_each(|path| tell(Event::Stale { path }));
    }
}
