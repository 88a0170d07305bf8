//! Layer 7: runs a [`Folder`] by commands of the core: on a thread of its own in a node, and inline in the
//! simulator.
//!
//! It works in small steps, so that a long scan does not delay a chunk for a peer, or the shutdown
//! of the node.

mod changes;
pub(crate) mod compat;
pub(crate) mod detector;
mod scans;
mod scrub;
mod unanswered;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use crate::disk::Vfs;
use crate::folder::Folder;
use crate::folder::messages::{Command, Concern, Event};
use crate::folder::recent::Recent;
use crate::folder::renames::Renamed;
use crate::folder::scan::Scan;
use crate::folder::together::Together;
use crate::folder::together::database::is_database;
use crate::index::{Materialised, former};
use crate::kept::dormancy;
use crate::values::{Access, Content, FolderError, LocalChange, RelPath, VfsError, Why, limit};
use crate::worker::detector::Due;
use crate::worker::scrub::Scrub;
use crate::worker::unanswered::Unanswered;
use scans::{Survey, Wanted};

/// Maximum number of complete files that wait for a flush. One sync of the disk serves all of them.
const MAX_STAGED: usize = 512;

/// Maximum number of paths with hard links that `Worker::scan_linked` checks between full scans.
const LINKED_MAX: usize = 10_000;

/// Maximum number of paths in one `Holds` event when a folder opens.
const PAGE: usize = 1024;

/// After this many bytes of chunks, scans and flushes get one step, even if commands wait.
const TURN_BYTES: u64 = 16 << 20;

/// A change of a path counts as this many bytes, since the watcher then has it scanned.
const PATH_BYTES: u64 = TURN_BYTES / 1024;

/// A folder with its pending commands.
pub struct Worker<F: Vfs> {
    pub(crate) folder: Folder<F>,
    commands: VecDeque<Command>,
    scan: Option<Scan<F>>,
    wanted: Wanted,
    /// The surveys that the present scan covers.
    surveying: Vec<Survey>,
    /// The bytes of chunks that were read or written since other work had its turn.
    transferred: u64,
    together: Together,
    scrub: Scrub,
    /// The last [`Event::Concerns`].
    concerns: BTreeMap<RelPath, Concern>,
    /// The time of the last [`Worker::look_again`]. Earlier times need no timer.
    looked_ms: u64,
    staged: usize,
    /// Number of changes from before a crash that the core has not answered. Until it has answered,
    /// a scan would use the wrong base.
    unanswered: usize,
    name_news: Unanswered,
    /// Paths with a reported problem.
    troubled: BTreeSet<RelPath>,
    /// The paths of the last [`Event::PutOff`].
    put_off: Vec<RelPath>,
    /// The number of warnings about old versions when problems were last reported.
    warnings: usize,
    /// Whether there was a flush since old versions were last reported.
    has_flushed: bool,
    /// Whether there was a release since the limit for old versions was last checked.
    has_releases: bool,
    /// Paths whose old versions must be removed.
    pub(crate) purging: BTreeSet<RelPath>,
    /// Whether a file has changed since a detector last asked.
    pub(crate) has_changed: bool,
    /// Whether the last [`Worker::scan_linked`] had hard links, or files in use.
    pub(crate) has_unwatched: bool,
    /// Whether all files of the folder are closed.
    is_resting: bool,
    /// The error that stops the whole folder, if there is one.
    fault: Option<FolderError>,
}

impl<F: Vfs> std::fmt::Debug for Worker<F> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Worker").field("commands", &self.commands.len()).finish_non_exhaustive()
    }
}

impl<F: Vfs> Worker<F> {
    /// Takes an open folder, and reports what it holds. From now on, the folder removes only the
    /// old versions that a [`Command::Release`] has named.
    pub fn new(mut folder: Folder<F>, tell: &mut dyn FnMut(Event)) -> Self {
        folder.old.releases.require();
        folder.downloads.step_bytes = Some(TURN_BYTES);
        Self::start(folder, tell)
    }

    pub(crate) fn start(folder: Folder<F>, tell: &mut dyn FnMut(Event)) -> Self {
        let mut worker = Self {
            folder,
            commands: VecDeque::new(),
            scan: None,
            wanted: Wanted::default(),
            transferred: 0,
            surveying: Vec::new(),
            together: Together::default(),
            staged: 0,
            scrub: Scrub::default(),
            concerns: BTreeMap::new(),
            looked_ms: 0,
            unanswered: 0,
            name_news: Unanswered::default(),
            troubled: BTreeSet::new(),
            put_off: Vec::new(),
            warnings: 0,
            has_flushed: false,
            has_releases: false,
            purging: BTreeSet::new(),
            has_changed: false,
            has_unwatched: false,
            is_resting: false,
            fault: None,
        };
        if let Err(error) = worker.inventory(tell) {
            worker.fail(error, tell);
        }
        worker
    }

    fn inventory(&mut self, tell: &mut dyn FnMut(Event)) -> Result<(), FolderError> {
        if !self.folder.old.releases.are_settled() {
            self.folder.keeping().wake_old_versions()?;
        }
        let mut after: Option<RelPath> = None;
        let mut unconfirmed = Vec::new();
        loop {
            let page = self.folder.materialised_after(after.as_ref(), limit(PAGE, 4))?;
            let Some((last, _)) = page.last() else { break };
            after = Some(last.clone());
            let pending = page.iter().filter(|(_, m)| m.pending).cloned();
            unconfirmed.extend(pending.map(|(path, m)| self.folder.pending_change(path, m)));
            // Leaves out deleted paths, although the index has versions for them. After a restore
            // of the state directory, these may be versions with content, which the folder does not
            // have.
            let is_there = |m: &Materialised| m.pending || m.content != Content::Deleted;
            let damaged = page.iter().filter(|(_, m)| !m.pending && self.folder.damage.is_lost(&m.content));
            self.folder.lost.extend(damaged.map(|(path, _)| path.clone()));
            let holds = page.into_iter().filter(|(_, m)| is_there(m) && !m.versions.is_empty());
            tell(Event::Holds { paths: holds.map(|(path, m)| (path, m.versions)).collect() });
        }
        if self.folder.ran_until.is_some() {
            tell(Event::Outdated);
        }
        let traits = self.folder.vfs.traits();
        if !traits.stores_all() {
            tell(Event::Incomplete { traits, changes: Vec::new() });
        }
        tell(Event::Opened);
        self.tell_lost(tell);
        self.unanswered = unconfirmed.len();
        self.name_news = Unanswered::load(&mut self.folder.index)?;
        let Unanswered { mut files, renames, replaced } = self.name_news.clone();
        let paths = BTreeSet::from_iter(unconfirmed.iter().map(|it| &it.path));
        files.retain(|it| paths.contains(&it.from) || paths.contains(&it.to));
        if !replaced.is_empty() {
            tell(Event::Replaced { dirs: replaced });
        }
        self.tell_changes(unconfirmed, [files, renames].concat(), tell);
        Ok(())
    }

    fn note_answers(&mut self) -> Result<(), FolderError> {
        if self.unanswered == 0 && self.folder.awaiting.is_empty() {
            self.name_news.clear(&mut self.folder.index)?;
            self.folder.renames.reported.clear();
        }
        Ok(())
    }

    /// Reports the next page of old versions to the core. Returns false if none was left.
    fn tell_kept(&mut self, tell: &mut dyn FnMut(Event)) -> Result<bool, FolderError> {
        let is_due = !self.folder.old.releases.has_reported_all();
        let versions = self.folder.keeping().report_kept(limit(PAGE, 4))?;
        if !versions.is_empty() {
            tell(Event::Kept { versions });
        }
        Ok(is_due)
    }

    /// Reports edits. They must be durable by now, or a power cut could remove content that other
    /// devices already know of.
    fn tell_changes(
        &mut self,
        changes: Vec<LocalChange>,
        renames: Vec<Renamed>,
        tell: &mut dyn FnMut(Event),
    ) {
        let Folder { vfs, index, stale, .. } = &mut self.folder;
        for LocalChange { path, base, .. } in changes.iter().filter(|it| stale.remove(&it.path)) {
            // The edit replaces the version that the file had.
            tell(Event::Applied { path: path.clone(), versions: base.clone() });
        }
        if !vfs.traits().stores_all() && !changes.is_empty() {
            let with_former =
                |it: &LocalChange| (it.clone(), former::versions(vfs, index, &it.path).unwrap_or_default());
            let changes = changes.iter().map(with_former).collect();
            tell(Event::Incomplete { traits: vfs.traits(), changes });
        }
        if !renames.is_empty() {
            tell(Event::Renamed { renames });
        }
        let databases = changes.iter().filter(|it| is_database(&self.folder.vfs, &it.path, &it.content));
        let paths: Vec<RelPath> = databases.map(|change| change.path.clone()).collect();
        if !paths.is_empty() {
            tell(Event::Databases { paths });
        }
        if !changes.is_empty() {
            tell(Event::Changed { access: self.chosen_access(&changes), changes });
        }
    }

    /// Returns the read permissions that users of this device chose for edited files.
    pub(crate) fn chosen_access(&mut self, changes: &[LocalChange]) -> Vec<(RelPath, Access)> {
        // An error of the index is ignored here. The next step reports it.
        let chosen = |change: &LocalChange| {
            Some((change.path.clone(), self.folder.chosen_access(change).ok().flatten()?))
        };
        changes.iter().filter_map(chosen).collect()
    }

    /// Adds a command. [`Worker::step`] executes it.
    pub fn command(&mut self, command: Command) {
        match command {
            // The core may have withdrawn that edit just before.
            Command::Scan { scope: Some(path) } if self.folder.is_undecided(&path) => {
                self.want_scan(Some(path.clone()));
                self.commands.push_back(Command::Scan { scope: Some(path) });
            }
            Command::Scan { scope } => self.want_scan(scope),
            // This must not wait behind the releases that follow it.
            Command::KeepFor { age_max } => self.folder.options.retention.age_max = age_max,
            // One step for each path, so that peers and a shutdown do not wait for many files.
            Command::Apply { updates } => {
                self.commands
                    .extend(updates.into_iter().map(|update| Command::Apply { updates: vec![update] }));
            }
            // These two take effect at once, since any step may remove old versions.
            Command::Release { versions } => {
                self.folder.old.releases.release(&versions);
                self.has_releases = true;
            }
            Command::Retain { contents } => self.folder.keeping().retain(contents.as_deref()),
            other => self.commands.push_back(other),
        }
    }

    /// Returns whether commands wait for their step.
    pub fn has_commands(&self) -> bool {
        !self.commands.is_empty()
    }

    /// Returns whether the next step may begin a scan, which reads the ignore file again.
    pub fn begins_scan(&self) -> bool {
        (self.commands.is_empty() || self.transferred >= TURN_BYTES)
            && self.scan.is_none()
            && (self.wanted.is_all || self.wanted.paths.is_some())
    }

    /// Returns whether a scan of the whole folder may be waiting or under way.
    pub fn is_scanning(&self) -> bool {
        self.scan.is_some() || self.wanted.is_all
    }

    /// The same as [`Folder::set_outer_rules`].
    pub fn set_outer_rules(&mut self, outer: Vec<(RelPath, Vec<u8>)>) {
        self.folder.set_outer_rules(outer);
    }

    /// Does a part of the pending work. Returns `false` if there was none.
    pub fn step(&mut self, unix_ms: u64, tell: &mut dyn FnMut(Event)) -> bool {
        let mut has_changed = false;
        let worked = self.work(unix_ms, &mut |event| {
            has_changed |= matches!(event, Event::Changed { .. } | Event::Applied { .. });
            tell(event);
        });
        self.has_changed |= has_changed;
        if let Some(until_unix_ms) = self.folder.old.room.expired_ms.take() {
            tell(Event::Expired { until_unix_ms, is_tight: self.folder.old.room.is_tight });
        }
        worked.unwrap_or_else(|error| {
            self.fail(error, tell);
            false
        })
    }

    fn fail(&mut self, error: FolderError, tell: &mut dyn FnMut(Event)) {
        self.scan = None;
        self.fault = Some(error);
        tell(Event::Failed { why: error.advice() });
    }

    /// Returns the last error that stopped the whole folder.
    #[must_use]
    pub fn fault(&self) -> Option<FolderError> {
        self.fault
    }

    fn work(&mut self, unix_ms: u64, tell: &mut dyn FnMut(Event)) -> Result<bool, FolderError> {
        for path in std::mem::take(&mut self.folder.interim.written) {
            self.want_scan(Some(path));
        }
        // A busy folder must also stay within its limit, so neither waits until it is idle.
        if std::mem::take(&mut self.has_flushed) {
            self.tell_kept(tell)?;
            if !self.concerns.is_empty() || !self.folder.damage.past.is_empty() {
                self.tell_concerns(tell)?;
            }
        }
        if self.has_releases && self.folder.options.retention.age_max.is_zero() {
            self.wake()?;
            self.folder.keeping().drop_old(unix_ms + 1, 0)?;
        }
        if std::mem::take(&mut self.has_releases) && self.folder.old.is_over_limit() {
            self.wake()?;
            self.folder.keeping().hold_limit(unix_ms)?;
        }
        if self.staged >= limit(MAX_STAGED, 3) {
            self.flush(unix_ms, tell)?;
            return Ok(true);
        }
        if let Some(command) = self.commands.pop_front_if(|_| self.transferred < TURN_BYTES) {
            self.wake()?;
            self.carry_out(command, unix_ms, tell)?;
            self.scan_suspects();
            return Ok(true);
        }
        self.transferred = 0;
        if self.together.has_work() {
            self.wake()?;
            return self.together.step(&mut self.folder, tell).map(|()| true);
        }
        if self.folder.needs_flush() {
            self.flush(unix_ms, tell)?;
            // Commands that wait would come before the scan again, and need the next flush.
            if !self.has_commands() {
                return Ok(true);
            }
        }
        if self.warnings != self.folder.old.room.warned.len() {
            self.tell_problems(tell);
        }
        let has_worked = self.scan_on(unix_ms, tell)? | self.copy_on(tell)?;
        Ok(has_worked || self.has_commands() || self.unanswered == 0 && self.tidy(unix_ms, tell)?)
    }

    /// Checks the directory after a rest. Another disk may be mounted by now.
    fn wake(&mut self) -> Result<(), FolderError> {
        if std::mem::take(&mut self.is_resting) { self.folder.check_root() } else { Ok(()) }
    }

    /// Does a part of the work that waits until nothing else is left.
    fn tidy(&mut self, unix_ms: u64, tell: &mut dyn FnMut(Event)) -> Result<bool, FolderError> {
        if self.folder.adopt_kept()? || self.tell_kept(tell)? {
            return Ok(true);
        }
        let Some(path) = self.purging.pop_first() else {
            return Ok(self.folder.copy_bases(unix_ms)? || self.scrub_on(unix_ms, tell)?);
        };
        self.folder.recent = Recent::default();
        match self.folder.purge(&path) {
            // Other versions in its packs need room. Each later step tries again.
            Err(FolderError::Disk(VfsError::Full)) => {
                self.purging.insert(path);
                return Ok(false);
            }
            purged => purged?,
        };
        tell(Event::Purged { path });
        Ok(true)
    }

    /// Does a step of the scrub. Returns false if none is due.
    fn scrub_on(&mut self, unix_ms: u64, tell: &mut dyn FnMut(Event)) -> Result<bool, FolderError> {
        if self.scrub.due_ms.take_if(|at| *at <= unix_ms).is_none() {
            return Ok(false);
        }
        self.wake()?;
        if self.scrub.step(&mut self.folder, unix_ms)? {
            tell(Event::Scrubbed);
        }
        self.scan_suspects();
        Ok(true)
    }

    fn scan_suspects(&mut self) {
        if !self.folder.damage.suspects.is_disjoint(&self.folder.dirty) {
            self.wanted.paths.get_or_insert_default();
        }
    }

    fn tell_concerns(&mut self, tell: &mut dyn FnMut(Event)) -> Result<(), FolderError> {
        let paths = self.folder.concerns()?;
        if paths != self.concerns {
            self.concerns.clone_from(&paths);
            tell(Event::Concerns { paths });
        }
        Ok(())
    }

    fn tell_problems(&mut self, tell: &mut dyn FnMut(Event)) {
        let now: Vec<(RelPath, Why)> = self.folder.faults().map(|(path, why)| (path.clone(), why)).collect();
        let paths: BTreeSet<RelPath> = now.iter().map(|(path, _)| path.clone()).collect();
        let mut changed = self.folder.refusals.take_news();
        changed.extend(self.troubled.iter().cloned());
        for path in changed.difference(&paths).cloned() {
            match self.folder.refusals.ignored().contains(&path) {
                true => tell(Event::trouble(path, Why::Ignored)),
                false => tell(Event::TroubleOver { path }),
            }
        }
        for (path, why) in now {
            if !self.troubled.contains(&path) {
                tell(Event::trouble(path, why));
            }
        }
        self.troubled = paths;
        self.warnings = self.folder.old.room.warned.len();
    }

    fn carry_out(
        &mut self,
        command: Command,
        unix_ms: u64,
        tell: &mut dyn FnMut(Event),
    ) -> Result<(), FolderError> {
        match command {
            Command::Scan { scope } => self.ask_again(scope),
            Command::Release { .. } | Command::Retain { .. } => self.command(command),
            Command::WaiveWarning => self.folder.old.room.waive_warning(unix_ms),
            Command::KeepFor { .. } => self.command(command),
            Command::Purge { path } => {
                self.want_scan(Some(path.clone()));
                self.purging.insert(path);
            }
            Command::Confirm { changes } => {
                self.unanswered = self.unanswered.saturating_sub(changes.len());
                for (path, content, versions) in changes {
                    if !self.folder.confirm(&path, &content, &versions)? {
                        self.want_scan(Some(path));
                    }
                }
                self.note_answers()?;
                self.tell_lost(tell);
                if !self.troubled.is_empty() {
                    self.tell_problems(tell);
                }
            }
            Command::Withdraw { path } => {
                self.unanswered = self.unanswered.saturating_sub(1);
                self.folder.withdraw(&path);
                self.note_answers()?;
            }
            Command::Apply { updates } => {
                updates.into_iter().try_for_each(|update| self.apply(update, unix_ms, tell))?;
            }
            Command::Report { path } => {
                self.folder.report_again(&path)?;
                self.want_scan(Some(path));
            }
            Command::Allow { path } => self.allow(path, tell)?,
            Command::KeepPrivate { path } => self.keep_private(path),
            Command::ReportAccess { path } => self.report_access(&path, tell)?,
            Command::Mend { path } => self.mend(path)?,
            Command::Suspect { path } => {
                self.folder.suspect(path)?;
                self.scan_suspects();
            }
            Command::Doubt { path, intact } => self.doubt(path, intact, tell)?,
            Command::PlacedInside { path, size, mtime_ns } => {
                self.folder.rules.untraced.note_placed(path.clone(), size, mtime_ns);
                self.want_scan(Some(path));
            }
            Command::Move { pairs } => self.move_paths(pairs, unix_ms, tell)?,
            Command::Rename { from, to } => {
                if self.folder.rename_group(&from, &to)? {
                    [from, to].into_iter().for_each(|path| self.want_scan(Some(path)));
                }
            }
            Command::MoveInner { from, to } => {
                self.folder.move_inner(&from, &to)?;
                tell(Event::InnerMoved { to });
            }
            Command::Survey { ticket, scopes } => self.wanted.surveys.push((ticket, scopes)),
            Command::Stage { ticket, root, updates } => {
                self.together.stage(&mut self.folder, (ticket, root), updates)?;
            }
            Command::Place { ticket, root, terms } => {
                self.folder.unsynced = true;
                self.flush(unix_ms, tell)?;
                let answer = self.together.place(&mut self.folder, (ticket, &root, &terms), unix_ms, tell)?;
                tell(answer);
                if self.folder.needs_scan() {
                    self.wanted.paths.get_or_insert_default();
                }
            }
            Command::Free { path, versions, until_ms } => {
                self.free(path, &versions, until_ms, unix_ms, tell)?
            }
            Command::WriteChunks { chunks } => {
                let bytes = chunks.iter().map(|(.., bytes)| bytes.len() as u64).sum::<u64>();
                for (from, id, bytes) in chunks {
                    self.write(from, &id, &bytes, tell)?;
                }
                self.transferred += bytes;
                tell(Event::Wrote { bytes });
            }
            Command::ReadChunk { peer, id, version } => {
                let data = match version {
                    Some(_) => self.folder.read_for_peer(&id, unix_ms)?,
                    None => self.folder.read_chunk(&id)?,
                };
                let data = data.or_else(|| self.folder.unplaced_list_part(&id));
                self.transferred += data.as_ref().map_or(0, |data| data.len() as u64);
                tell(Event::ChunkRead { peer, id, data });
            }
        }
        Ok(())
    }

    /// Closes all files while the folder is idle, so that the disk can be ejected.
    pub fn rest(&mut self) {
        self.folder.close_files();
        self.is_resting = true;
    }

    /// Closes the folder. Dropping the worker without this call loses no data.
    pub fn close(mut self) {
        let notes = [
            self.folder.rules.untraced.note(),
            self.folder.keeping().list_note(),
            dormancy::note(&mut self.folder.keeping())
                .filter(|_| !self.together.has_files() && self.folder.staged.is_empty()),
        ];
        let _ = self.folder.index.close(notes.into_iter().flatten().collect());
    }

    /// Sets how often all files and old versions are read to find damage. The default is 30 days.
    /// [`Worker::begin_due`] begins each pass.
    pub fn set_scrub_interval(&mut self, interval: Duration) {
        self.scrub.interval = interval;
    }

    /// Makes versions less often of files that change all the time. The driver must then call
    /// [`Worker::look_again`] at the time that [`Worker::rests_until`] returns.
    pub fn pace_versions(&mut self) {
        self.folder.pacing.is_on = true;
    }

    /// Returns when work that was put off is due, in Unix milliseconds: a file that changes all the
    /// time may be read again, an old version may be packed, or a temporary file has stayed for long.
    pub fn rests_until(&self) -> Option<u64> {
        let Folder { pacing, old, unshared, rules, .. } = &self.folder;
        let [rules, scrub] =
            [rules.due_ms(), self.scrub.due_ms].map(|due| due.filter(|at| *at > self.looked_ms));
        [
            self.folder.rests_until(),
            pacing.due_ms(),
            old.bases.queue.due_ms(),
            unshared.due_ms(),
            rules,
            scrub,
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Returns how long a driver may wait before [`Worker::look_again`], if its next check is due in `check_in`.
    pub fn rests_for(&self, unix_ms: u64, check_in: Duration) -> Duration {
        self.rests_until()
            .map_or(check_in, |at| check_in.min(Duration::from_millis(at.saturating_sub(unix_ms))))
    }

    /// Scans the files that change all the time, if they may be read again.
    pub fn look_again(&mut self, unix_ms: u64) {
        self.folder.old.bases.queue.woken_ms = unix_ms;
        self.folder.unshared.take_due(unix_ms).into_iter().for_each(|path| self.want_scan(Some(path)));
        self.looked_ms = unix_ms;
        let has_edited_rules = self.folder.rules.due_ms().is_some_and(|at| at <= unix_ms);
        if has_edited_rules | self.folder.end_rests(unix_ms) | self.folder.pacing.take_due(unix_ms) {
            self.wanted.paths.get_or_insert_default();
        }
    }

    /// Scans a file that the driver has written for a user. If the file that it replaced is at `old`, that
    /// becomes an old version.
    pub fn note_written(&mut self, path: RelPath, old: &RelPath, unix_ms: u64) {
        // After a failure, that file stays where it is.
        let _ = self.folder.keeping().add_stray(old, &path, unix_ms);
        self.want_scan(Some(path));
    }

    /// Begins the regular work that a [`Detector`](crate::Detector) asks for.
    pub fn begin_due(&mut self, due: Due, unix_ms: u64) {
        if due != Due::Nothing {
            // The next step reports an error of the index.
            let _ = self.scrub.begin(&mut self.folder, unix_ms);
        }
        if matches!(due, Due::OldVersions | Due::Everything) {
            self.expire(unix_ms);
        }
        match due {
            Due::Nothing => {}
            Due::Everything => self.want_scan(None),
            Due::Linked | Due::OldVersions => self.scan_linked(),
        }
    }

    /// Scans the files that may have changed unnoticed: those with other names, and those that were
    /// edited last, which a program may have mapped into memory. Also tries again the files that
    /// were in use. Call this every few seconds. It costs one `stat` for each of these files.
    pub fn scan_linked(&mut self) {
        let linked = self.folder.linked.values().flatten().take(LINKED_MAX);
        let in_use = self.folder.scan_problems.iter().filter(|(_, why)| **why == Why::Disk(VfsError::InUse));
        let linked = linked.chain(in_use.map(|(path, _)| path));
        self.has_unwatched = linked.clone().next().is_some();
        let paths: Vec<RelPath> = linked.chain(&self.folder.busy.recent).cloned().collect();
        paths.into_iter().for_each(|path| self.want_scan(Some(path)));
    }

    /// Removes old versions that exceed their limits. Call this every few minutes.
    pub fn expire(&mut self, unix_ms: u64) {
        self.folder.recent.trim(unix_ms);
        if self.scan.is_none() {
            self.folder.renames.forget_old(unix_ms);
        }
        let in_use = self.together.files().chain(self.folder.temporary_files()).collect();
        // Versions that cannot be removed now are tried again next time.
        let _ = self
            .folder
            .check_root()
            .and_then(|()| dormancy::expire_if_due(&mut self.folder.keeping(), unix_ms, in_use));
    }

    /// Returns the folder for inspection.
    pub fn folder(&self) -> &Folder<F> {
        &self.folder
    }
}
