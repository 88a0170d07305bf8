//! Runs a [`Folder`] by commands of the core: on a thread of its own in a node, and inline in the
//! simulator.
//!
//! It works in small steps, so that a long scan does not delay a chunk for a peer, or the shutdown
//! of the node.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use cs_identity::{NodeId, OpId};

use super::{
    Access, Applied, Budget, Content, Folder, FolderCommand, FolderError, FolderEvent, IndexError,
    KeptVersion, LocalChange, Materialised, Placed, RelPath, Scan, Scope, Step, Vfs, VfsError, Why, Written,
};

/// Maximum number of complete files that wait for a flush. One sync of the disk serves all of them.
const MAX_STAGED: usize = 256;

/// Maximum number of paths with hard links that `Agent::scan_linked` checks between full scans.
const LINKED_MAX: usize = 10_000;

/// Maximum number of paths in one `Holds` event when a folder opens.
const PAGE: usize = 1024;

/// A folder with its pending commands.
pub struct Agent<F: Vfs> {
    folder: Folder<F>,
    commands: VecDeque<FolderCommand>,
    scan: Option<Scan<F>>,
    /// The next scan.
    scope: Option<Scope>,
    staged: usize,
    /// Number of changes from before a crash that the core has not answered. Until it has answered,
    /// a scan would use the wrong base.
    unanswered: usize,
    /// Paths with a reported problem.
    troubled: BTreeSet<RelPath>,
    /// The number of warnings about old versions when problems were last reported.
    warnings: usize,
    /// Paths whose content is removed from this device only, each with the Unix time in
    /// milliseconds until which that is allowed.
    freeing: BTreeMap<RelPath, u64>,
    /// Old versions that are not yet reported to the core. `None` before they are read.
    untold: Option<Vec<KeptVersion>>,
    /// Paths whose old versions must be removed. `purged` has those that are done.
    purging: BTreeSet<RelPath>,
    purged: Vec<RelPath>,
    /// Whether all files of the folder are closed.
    is_released: bool,
    /// The error that stops the whole folder, if there is one.
    fault: Option<FolderError>,
}

impl<F: Vfs> std::fmt::Debug for Agent<F> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Agent").field("commands", &self.commands.len()).finish_non_exhaustive()
    }
}

impl<F: Vfs> Agent<F> {
    /// Takes an open folder, and reports what it holds.
    pub fn new(folder: Folder<F>, tell: &mut dyn FnMut(FolderEvent)) -> Self {
        let mut agent = Self {
            folder,
            commands: VecDeque::new(),
            scan: None,
            scope: None,
            staged: 0,
            unanswered: 0,
            troubled: BTreeSet::new(),
            warnings: 0,
            freeing: BTreeMap::new(),
            untold: None,
            purging: BTreeSet::new(),
            purged: Vec::new(),
            is_released: false,
            fault: None,
        };
        if let Err(error) = agent.inventory(tell) {
            agent.fail(error, tell);
        }
        agent
    }

    fn inventory(&mut self, tell: &mut dyn FnMut(FolderEvent)) -> Result<(), FolderError> {
        let mut after: Option<RelPath> = None;
        loop {
            let page = self.folder.materialised_after(after.as_ref(), PAGE)?;
            let Some((last, _)) = page.last() else { break };
            after = Some(last.clone());
            // Leaves out deleted paths, although the index has versions for them. After a restore
            // of the state directory, these may be versions with content, which the folder does not
            // have.
            let is_there = |m: &Materialised| m.content != Content::Deleted || m.pending;
            let holds = page.into_iter().filter(|(_, m)| is_there(m) && !m.versions.is_empty());
            tell(FolderEvent::Holds { paths: holds.map(|(path, m)| (path, m.versions)).collect() });
        }
        tell(FolderEvent::Opened);
        let unconfirmed = self.folder.unconfirmed()?;
        self.unanswered = unconfirmed.len();
        Self::tell_changes(unconfirmed, tell);
        Ok(())
    }

    /// Reports the next page of old versions to the core, which may lack their operations. Returns
    /// false if none was left.
    fn tell_kept(&mut self, tell: &mut dyn FnMut(FolderEvent)) -> Result<bool, FolderError> {
        let untold = match &mut self.untold {
            Some(untold) => untold,
            None => self.untold.insert(self.folder.kept()?),
        };
        let versions = untold.split_off(untold.len().saturating_sub(PAGE));
        let is_some = !versions.is_empty();
        if is_some {
            tell(FolderEvent::Kept { versions });
        }
        Ok(is_some)
    }

    /// Returns whether all old versions were reported to the core.
    pub fn has_told_kept(&self) -> bool {
        self.untold.as_ref().is_some_and(Vec::is_empty)
    }

    /// Ends [`Folder::hold_old_versions`].
    pub fn end_hold(&mut self) {
        self.folder.hold_old_versions(false);
    }

    /// Reports edits. They must be durable by now, or a power cut could remove content that other
    /// devices already know of.
    fn tell_changes(changes: Vec<LocalChange>, tell: &mut dyn FnMut(FolderEvent)) {
        if !changes.is_empty() {
            tell(FolderEvent::Changed { changes });
        }
    }

    /// Adds a command. [`Agent::step`] executes it.
    pub fn command(&mut self, command: FolderCommand) {
        match command {
            FolderCommand::Scan { scope } => self.want_scan(scope),
            FolderCommand::Apply { versions } => {
                // One step for each path, so that peers and a shutdown do not wait for many files.
                let each =
                    versions.into_iter().map(|version| FolderCommand::Apply { versions: vec![version] });
                self.commands.extend(each);
            }
            other => self.commands.push_back(other),
        }
    }

    /// Returns whether commands wait for their step.
    pub fn has_commands(&self) -> bool {
        !self.commands.is_empty()
    }

    /// The same as [`Folder::protect`].
    pub fn protect(&mut self, versions: BTreeSet<OpId>) {
        self.folder.protect(versions);
    }

    /// Returns whether the next step may begin a scan, which reads the ignore file again.
    pub fn begins_scan(&self) -> bool {
        self.commands.is_empty() && self.scan.is_none() && self.scope.is_some()
    }

    /// Returns whether a scan of the whole folder may be waiting or under way.
    pub fn is_scanning(&self) -> bool {
        self.scan.is_some() || self.scope == Some(Scope::All)
    }

    /// The same as [`Folder::set_outer_rules`].
    pub fn set_outer_rules(&mut self, outer: Vec<(RelPath, Vec<u8>)>) {
        self.folder.set_outer_rules(outer);
    }

    /// Sets the read permissions of the files in the next `Apply`.
    pub fn expect_access(&mut self, access: Vec<(RelPath, Access)>) {
        access.iter().for_each(|(path, access)| self.folder.expect_access(path, *access));
    }

    /// Sets the paths whose content the next `Apply` removes from this device only. Each has the
    /// Unix time in milliseconds until which other devices have promised to keep it.
    pub fn expect_freed(&mut self, paths: Vec<(RelPath, u64)>) {
        self.freeing.extend(paths);
    }

    /// Removes the old versions of these paths, after all pending work.
    pub fn purge(&mut self, paths: Vec<RelPath>) {
        self.purging.extend(paths);
    }

    /// Returns the paths whose old versions were removed since the last call.
    pub fn take_purged(&mut self) -> Vec<RelPath> {
        std::mem::take(&mut self.purged)
    }

    /// Returns the read permissions that users of this device chose for the files of a `Changed`
    /// event. Call this before the core answers the event.
    pub fn chosen_access(&mut self, event: &FolderEvent) -> Vec<(RelPath, Access)> {
        let FolderEvent::Changed { changes } = event else { return Vec::new() };
        // An error of the index is ignored here. The next step reports it.
        let chosen = |change: &LocalChange| {
            Some((change.path.clone(), self.folder.chosen_access(change).ok().flatten()?))
        };
        changes.iter().filter_map(chosen).collect()
    }

    fn want_scan(&mut self, scope: Option<RelPath>) {
        self.scope = Some(match (scope, self.scope.take()) {
            (None, _) | (_, Some(Scope::All)) => Scope::All,
            (Some(path), None) => Scope::Paths(BTreeSet::from([path])),
            (Some(path), Some(Scope::Paths(mut paths))) => {
                paths.insert(path);
                Scope::Paths(paths)
            }
        });
    }

    /// Does a part of the pending work. Returns `false` if there was none.
    pub fn step(&mut self, unix_ms: u64, tell: &mut dyn FnMut(FolderEvent)) -> bool {
        let worked = self.work(unix_ms, tell);
        worked.unwrap_or_else(|error| {
            self.fail(error, tell);
            false
        })
    }

    fn fail(&mut self, error: FolderError, tell: &mut dyn FnMut(FolderEvent)) {
        self.scan = None;
        self.fault = Some(error);
        tell(failed(error));
    }

    /// Returns the last error that stopped the whole folder.
    #[must_use]
    pub fn fault(&self) -> Option<FolderError> {
        self.fault
    }

    fn work(&mut self, unix_ms: u64, tell: &mut dyn FnMut(FolderEvent)) -> Result<bool, FolderError> {
        if self.staged >= MAX_STAGED {
            self.flush(unix_ms, tell)?;
            return Ok(true);
        }
        if let Some(command) = self.commands.pop_front() {
            if std::mem::take(&mut self.is_released) {
                // Another disk may be mounted by now.
                self.folder.check_root()?;
            }
            self.carry_out(command, unix_ms, tell)?;
            return Ok(true);
        }
        if self.folder.needs_flush() {
            self.flush(unix_ms, tell)?;
            return Ok(true);
        }
        if self.warnings != self.folder.keeping.warned.len() {
            self.tell_problems(tell);
        }

        self.scan_on(unix_ms, tell)
    }

    fn scan_on(&mut self, unix_ms: u64, tell: &mut dyn FnMut(FolderEvent)) -> Result<bool, FolderError> {
        if self.unanswered > 0 {
            return Ok(false);
        }
        let mut scan = match (self.scan.take(), self.scope.take()) {
            (Some(mut scan), Some(Scope::Paths(paths))) => {
                self.scope = self.folder.widen_scan(&mut scan, paths)?.map(Scope::Paths);
                scan
            }
            (Some(scan), scope) => {
                self.scope = scope;
                scan
            }
            (None, Some(scope)) => self.folder.begin_scan(scope)?,
            (None, None) => {
                if self.folder.adopt_kept()? {
                    self.untold = None;
                    return Ok(true);
                }
                if self.tell_kept(tell)? {
                    return Ok(true);
                }
                if let Some(path) = self.purging.pop_first() {
                    self.folder.purge(&path)?;
                    self.purged.push(path);
                    return Ok(true);
                }
                return self.folder.copy_bases(unix_ms);
            }
        };
        let mut changes: Vec<LocalChange> = Vec::new();
        let step = self
            .folder
            .scan_step(&mut scan, unix_ms, Budget::default(), &mut |change| changes.push(change))?;
        if !changes.is_empty() {
            self.flush(unix_ms, tell)?;
            Self::tell_changes(changes, tell);
        }
        for path in self.folder.take_lost() {
            // Reports that the path holds no version, so the core applies its version again.
            tell(FolderEvent::Applied { path, versions: Vec::new() });
        }
        match step {
            Step::More(_) => self.scan = Some(scan),
            Step::Done(_) => {
                self.tell_problems(tell);
                tell(FolderEvent::Scanned);
            }
        }
        Ok(true)
    }

    fn tell_problems(&mut self, tell: &mut dyn FnMut(FolderEvent)) {
        let now: Vec<(RelPath, Why)> =
            self.folder.problems().map(|(path, why)| (path.clone(), why)).collect();
        let paths: BTreeSet<RelPath> = now.iter().map(|(path, _)| path.clone()).collect();
        for path in self.troubled.difference(&paths) {
            tell(FolderEvent::TroubleOver { path: path.clone() });
        }
        for (path, why) in now {
            if !self.troubled.contains(&path) {
                tell(FolderEvent::Trouble { path, why: advice(why) });
            }
        }
        self.troubled = paths;
        self.warnings = self.folder.keeping.warned.len();
    }

    fn carry_out(
        &mut self,
        command: FolderCommand,
        unix_ms: u64,
        tell: &mut dyn FnMut(FolderEvent),
    ) -> Result<(), FolderError> {
        match command {
            FolderCommand::Scan { scope } => self.want_scan(scope),
            FolderCommand::Confirm { changes } => {
                self.unanswered = self.unanswered.saturating_sub(changes.len());
                for (path, content, versions) in changes {
                    if !self.folder.confirm(&path, &content, &versions)? {
                        self.want_scan(Some(path));
                    }
                }
                if !self.troubled.is_empty() {
                    self.tell_problems(tell);
                }
            }
            FolderCommand::Withdraw { path } => {
                self.unanswered = self.unanswered.saturating_sub(1);
                self.folder.withdraw(&path);
            }
            FolderCommand::Apply { versions } => {
                for (path, content, versions) in versions {
                    match self.freeing.remove(&path) {
                        Some(until_ms) => self.free(path, &versions, until_ms, unix_ms, tell)?,
                        None => self.apply(path, &content, versions, unix_ms, tell)?,
                    }
                }
            }
            FolderCommand::WriteChunks { chunks } => {
                let bytes = chunks.iter().map(|(.., bytes)| bytes.len() as u64).sum();
                for (from, id, bytes) in chunks {
                    self.write(from, &id, &bytes, tell)?;
                }
                tell(FolderEvent::Wrote { bytes });
            }
            FolderCommand::ReadChunk { peer, id } => {
                let data = self.folder.read_chunk(&id)?;
                tell(FolderEvent::ChunkRead { peer, id, data });
            }
        }
        Ok(())
    }

    fn apply(
        &mut self,
        path: RelPath,
        content: &Content,
        versions: Vec<OpId>,
        unix_ms: u64,
        tell: &mut dyn FnMut(FolderEvent),
    ) -> Result<(), FolderError> {
        match self.folder.apply(&path, content, &versions, unix_ms)? {
            Applied::Done => tell(FolderEvent::Applied { path, versions }),
            Applied::Staged => self.staged += 1,
            Applied::Needs(chunks) => tell(FolderEvent::Needs { path, chunks }),
            Applied::Edited => self.edited(path, tell),
            Applied::Refused(why) => tell(FolderEvent::Trouble { path, why: advice(why) }),
        }
        Ok(())
    }

    /// Frees a path. The next flush frees the room and reports it.
    fn free(
        &mut self,
        path: RelPath,
        versions: &[OpId],
        until_ms: u64,
        unix_ms: u64,
        tell: &mut dyn FnMut(FolderEvent),
    ) -> Result<(), FolderError> {
        let is_late = unix_ms >= until_ms;
        match if is_late { Placed::Edited } else { self.folder.free(&path, versions, unix_ms)? } {
            Placed::Done => {}
            Placed::Edited => self.edited(path, tell),
            Placed::Refused(why) => tell(FolderEvent::Trouble { path, why: advice(why) }),
        }
        Ok(())
    }

    /// Handles a path that a user edited first. A scan reports the edit, and the core decides
    /// again.
    fn edited(&mut self, path: RelPath, tell: &mut dyn FnMut(FolderEvent)) {
        tell(FolderEvent::Edited { path: path.clone() });
        self.want_scan(Some(path));
    }

    fn write(
        &mut self,
        from: NodeId,
        id: &[u8; 32],
        bytes: &[u8],
        tell: &mut dyn FnMut(FolderEvent),
    ) -> Result<(), FolderError> {
        let written = match self.folder.write_chunk(id, bytes) {
            Err(FolderError::WrongChunk) => {
                tell(FolderEvent::WrongChunk { from, id: *id });
                return Ok(());
            }
            Err(FolderError::Disk(VfsError::Full)) => {
                Written { refused: self.folder.give_up_unfit(id), ..Written::default() }
            }
            other => other?,
        };
        self.staged += written.staged.len();
        for (path, chunks) in written.needs {
            tell(FolderEvent::Needs { path, chunks });
        }
        for (path, why) in written.refused {
            tell(FolderEvent::Trouble { path, why: advice(why) });
        }
        Ok(())
    }

    fn flush(&mut self, unix_ms: u64, tell: &mut dyn FnMut(FolderEvent)) -> Result<(), FolderError> {
        self.staged = 0;
        for (path, placed) in self.folder.flush(unix_ms)? {
            match placed {
                Placed::Done => {
                    let versions = self.folder.materialised(&path)?.map(|m| m.versions).unwrap_or_default();
                    tell(FolderEvent::Applied { path, versions });
                }
                Placed::Edited => self.edited(path, tell),
                Placed::Refused(why) => tell(FolderEvent::Trouble { path, why: advice(why) }),
            }
        }
        for (path, placed) in self.folder.finish_freeing()? {
            match placed {
                Placed::Done => tell(FolderEvent::Applied { path, versions: Vec::new() }),
                _ => self.edited(path, tell),
            }
        }
        for path in self.folder.take_free_names() {
            tell(FolderEvent::TroubleOver { path });
        }
        Ok(())
    }

    /// Closes all files while the folder is idle, so that the disk can be ejected.
    pub fn rest(&mut self) {
        self.folder.release();
        self.is_released = true;
    }

    /// Closes the folder. Dropping the agent without this call loses no data.
    pub fn close(self) {
        let _ = self.folder.index.close();
    }

    /// Returns when a file that changes all the time may be read again, in Unix milliseconds.
    pub fn rests_until(&self) -> Option<u64> {
        self.folder.rests_until()
    }

    /// Scans the files that change all the time, if they may be read again.
    pub fn look_again(&mut self, unix_ms: u64) {
        if self.folder.end_rests(unix_ms) {
            self.scope.get_or_insert(Scope::Paths(BTreeSet::new()));
        }
    }

    /// Scans the files that may have changed unnoticed: those with other names, and those that were
    /// edited last, which a program may have mapped into memory. Call this every few seconds. It
    /// costs one `stat` for each of these files.
    pub fn scan_linked(&mut self) {
        let linked = self.folder.linked.values().flatten().take(LINKED_MAX);
        let paths: Vec<RelPath> = linked.chain(&self.folder.busy.recent).cloned().collect();
        paths.into_iter().for_each(|path| self.want_scan(Some(path)));
    }

    /// Removes old versions that exceed their limits. Call this every few minutes.
    pub fn expire(&mut self, unix_ms: u64) {
        // Versions that cannot be removed now are tried again next time.
        let _ = self.folder.check_root().and_then(|()| self.folder.expire(unix_ms));
    }

    /// Returns the folder for inspection.
    pub fn folder(&self) -> &Folder<F> {
        &self.folder
    }
}

/// Returns the event for a folder that cannot be used, with advice for the user.
pub fn failed(error: FolderError) -> FolderEvent {
    let advice = match error {
        FolderError::RootMissing => {
            "Put it back, and syncing continues. If you moved it, run `cosync move DIR` with its new place."
        }
        FolderError::MarkerMissing => {
            "Put the right folder back. If this is the right one, run `cosync share DIR` to continue with it."
        }
        FolderError::OtherFolder => {
            "Put the right folder back. If this is the right one, its file `.cosync/folder` is damaged: remove that."
        }
        FolderError::Replaced => "It is read again in a moment, and syncing continues.",
        FolderError::Disk(_) => "Make room, or check the disk. Syncing then continues.",
        FolderError::Index(IndexError::Corrupt) => {
            "It is rebuilt from your files, and syncing continues. No file is lost."
        }
        FolderError::Index(IndexError::Full) => {
            "Make room on the disk of the state directory. Syncing then continues."
        }
        _ => "Restart cosync. If the problem stays, check the disk.",
    };
    FolderEvent::Failed { why: format!("{error}. {advice}") }
}

/// The beginning of the text for a file without room on the disk.
pub const DISK_FULL: &str = "the disk is full";

/// Returns whether a path with this trouble may hold content that was never read.
pub fn may_hide_content(trouble: &str) -> bool {
    let harmless = [Why::Special, Why::Ignored, Why::LinkedAway, Why::LastCopy, Why::OldVersion];
    !harmless.into_iter().any(|why| advice(why) == trouble)
}

/// Returns whether the folder cannot read the files at and below a path with this trouble.
pub fn is_out_of_reach(trouble: &str) -> bool {
    let hiding = [Why::LinkedAway, Why::OtherFileSystem, Why::Disk(VfsError::Denied)];
    hiding.into_iter().any(|why| advice(why) == trouble)
}

/// Returns whether a trouble is only a warning about an old version. The path is still synced.
pub fn is_warning(trouble: &str) -> bool {
    [Why::LastCopy, Why::OldVersion].into_iter().any(|why| advice(why) == trouble)
}

/// Returns why a path cannot be synced, with advice for the user.
fn advice(why: Why) -> String {
    let text = match why {
        Why::Changing => "it changes while it is read; cosync tries again after a pause",
        Why::Special => "it is a device, socket or pipe, which cannot be synced",
        Why::OtherFileSystem => "another disk is mounted there; share it separately",
        Why::Ignored => "the ignore file names it, so it is not written to this folder",
        Why::Reserved => "the name `.cosync` is reserved for cosync",
        Why::NotEmpty => "another device deleted this directory, but it still has files that are only here",
        Why::ParentNotDirectory => "a file is where its directory should be; rename one of the two",
        Why::NameCollision => "this disk cannot hold two names that differ only in case; rename one",
        Why::TooLarge => "the file is larger than 256 GiB, or its path is too long",
        Why::BadChunkList => "the device that wrote it described it wrongly; save the file again there",
        Why::LinkedAway => {
            "a link out of the folder replaced this directory, so its files stay on the other devices; \
             remove the link to delete them everywhere, or put the directory back"
        }
        Why::LastCopy => {
            "it was deleted, and its last copy here will soon be removed to make room; `cosync restore` brings it back"
        }
        Why::OldVersion => {
            "its version before the last change will soon be removed to make room; free some space to keep it, \
             or save it elsewhere with `cosync cat`"
        }
        Why::Disk(VfsError::Full) => "the disk is full; make room, and the file is fetched by itself",
        Why::Disk(VfsError::Denied) => "permission denied; let cosync read and write it",
        Why::Disk(VfsError::ReadOnly) => "the disk is read-only",
        Why::Disk(VfsError::NotFound) => "this disk cannot hold a file of this name; rename the file",
        Why::Disk(VfsError::NameRefused) => {
            "the disk of this device does not allow its name; rename it on another device, without characters \
             such as : ? * \" < > |"
        }
        Why::Disk(VfsError::NameTooLong) => "its name is too long for this disk; shorten it",
        Why::Disk(error) => return format!("the disk reports an error: {error}"),
    };
    text.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advice_for_a_full_disk_begins_with_its_fixed_prefix() {
        assert!(advice(Why::Disk(VfsError::Full)).starts_with(DISK_FULL));
    }
}
