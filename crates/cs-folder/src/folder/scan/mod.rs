//! Scans: find the edits of users, in steps that the driver can interrupt.

pub(crate) mod hashed;
pub(crate) mod placeholders;
mod reading;

use std::collections::{BTreeMap, BTreeSet};

use crate::disk::stubs::behind_stub;
use crate::disk::{Vfs, stubs};
use crate::folder::Folder;
use crate::folder::missing::Missing;
use crate::folder::programs::interim::displaced_by_interim;
use crate::folder::renames::inodes::{OldName, with_old_names};
use crate::folder::renames::{has_other_entries, stat_to_store};
use crate::folder::spelling::{Listing, narrow, respell};
use crate::index::FullList;
use crate::index::record::{Entry, Place};
use crate::kept::inner::InnerKept;
use crate::values::{
    Content, FolderError, IGNORE_FILE, Kind, LocalChange, RESERVED, RelPath, Stat, VfsError, Why,
    is_reserved, shows_document,
};
use reading::{LARGE, Reading};

/// The part of the folder to scan. Paths that a failed read or a refused apply has marked are
/// always included.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Scope {
    /// The whole folder.
    All,
    /// These paths and everything below them.
    Paths(BTreeSet<RelPath>),
}

/// The limits of a scan step. The step ends when it reaches either limit. It exceeds that limit by
/// at most one directory or 1 MiB.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Budget {
    /// Number of paths.
    pub paths: usize,
    /// Bytes to read and hash.
    pub bytes: u64,
}

impl Default for Budget {
    /// 1,024 paths and 16 MiB, which take about ten milliseconds.
    fn default() -> Self {
        Self { paths: 1024, bytes: 16 << 20 }
    }
}

/// The progress of a scan.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    /// The scan is not complete.
    More(Summary),
    /// The scan is complete.
    Done(Summary),
}

/// The results of a scan so far.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Summary {
    /// Number of paths that were checked.
    pub paths: u64,
    /// Bytes that were read and hashed, since their files had changed.
    pub bytes: u64,
    /// Number of reported changes, without deletions.
    pub changed: u64,
    /// Number of reported deletions.
    pub deleted: u64,
    /// Files that changed while they were read. Scan again soon.
    pub unstable: u64,
}

/// A scan under way. Dropping it stops the scan. Reported changes stay valid, and the next scan
/// finds the rest.
#[derive(Debug)]
pub struct Scan<F: Vfs> {
    scope: Scope,
    work: Vec<Work>,
    /// The directories that have replaced others. Their listings wait, so that the rename is reported first.
    replacing: Vec<RelPath>,
    reading: Option<Reading<F::File>>,
    /// The large files, by size. They are read when nothing else is left, the smallest first.
    large: BTreeMap<(u64, RelPath), Option<Reading<F::File>>>,
    pub(crate) missing: Missing,
    pub(crate) inner: InnerKept,
    problems: BTreeMap<RelPath, Why>,
    /// The paths that were known to differ from the index when the scan began.
    pub(crate) dirty: BTreeSet<RelPath>,
    pub(crate) summary: Summary,
    pub(crate) unix_ms: u64,
    /// How often `widen_scan` has added paths to this scan.
    widened: usize,
    /// [`Folder::placed`] when the scan began.
    placed: u64,
}

impl<F: Vfs> Scan<F> {
    pub(crate) fn note(&mut self, path: RelPath, why: Why) {
        self.problems.insert(path, why);
    }

    /// Returns whether all is done that does not wait for a large file.
    pub(crate) fn has_only_large(&self) -> bool {
        let is_listed = self.work.is_empty() && self.replacing.is_empty();
        !self.large.is_empty() && is_listed && self.reading.is_none() && self.missing.is_empty()
    }

    /// Returns whether a scan that is not complete has reported all at and below a path.
    pub(crate) fn is_through(&self, top: &RelPath) -> bool {
        let mut left =
            self.large.keys().map(|(_, path)| path).chain(&self.missing.later).chain(self.problems.keys());
        self.has_only_large() && !left.any(|path| top.holds(path))
    }

    /// Returns whether a missing path may prove to be renamed when the large files are read.
    pub(crate) fn may_find(&self, content: &Content) -> bool {
        !self.large.is_empty() && (*content == Content::Dir || content.size() > LARGE)
    }

    /// Checks a path again that this scan has left out.
    pub(crate) fn revisit(&mut self, path: RelPath) {
        self.problems.remove(&path);
        if let Scope::Paths(scope) = &mut self.scope {
            scope.insert(path.clone());
        }
        self.work.push(Work::Probe(path));
    }
}

#[derive(Debug)]
enum Work {
    /// List a directory and compare it.
    Dir(Option<RelPath>),
    /// List a directory, and compare only the entries that are, or lead to, one of these paths.
    Toward(Option<RelPath>, Vec<RelPath>),
    /// Read a changed path.
    Path(RelPath, Stat),
    /// Check whether the path exists.
    Probe(RelPath),
}

/// What a scan has found at a path.
struct Finding {
    stat: Stat,
    content: Content,
    /// The chunks of a file that was read.
    full: FullList,
    /// The old name of a renamed file with the same bytes.
    old: Option<OldName>,
}

impl Finding {
    fn of(stat: Stat, content: Content) -> Self {
        Self { stat, content, full: FullList::default(), old: None }
    }
}

/// The function that receives changes.
pub(crate) type Sink<'a> = &'a mut dyn FnMut(LocalChange);

impl<F: Vfs> Folder<F> {
    /// Starts a scan. Fails if the folder is missing.
    pub fn begin_scan(&mut self, scope: Scope) -> Result<Scan<F>, FolderError> {
        self.check_root()?;
        // If the ignore rules have changed or the folder is a copy, unknown paths may be anywhere.
        // So everything is scanned.
        let is_full = match &scope {
            Scope::Paths(paths) => self.is_replaced || self.has_unreported_rename(paths)?,
            Scope::All => true,
        };
        let scope =
            if self.rules.begin_scan(&self.vfs, &mut self.index, is_full) { Scope::All } else { scope };
        self.rules.inherit_from_around(&self.vfs, &mut self.index)?;
        if scope == Scope::All {
            self.linked.clear();
            self.staged.values_mut().for_each(|staged| staged.tried = false);
        }
        let dirty = core::mem::take(&mut self.dirty);
        let (scope, work) = match scope {
            Scope::All => {
                let probes = dirty.iter().cloned().map(Work::Probe).chain(self.withdrawn_deletions(None));
                (Scope::All, probes.chain([Work::Dir(None)]).collect())
            }
            Scope::Paths(paths) => {
                let paths = with_old_names(
                    &self.vfs,
                    &mut self.index,
                    paths.into_iter().chain(dirty.iter().cloned()),
                )?;
                let tops = self.tops(paths.into_iter())?;
                let work = self.work_for(&tops)?;
                (Scope::Paths(tops), work)
            }
        };
        self.unshared.forget(&scope);
        Ok(Scan {
            scope,
            work,
            replacing: Vec::new(),
            reading: None,
            large: BTreeMap::new(),
            missing: Missing::default(),
            inner: InnerKept::default(),
            problems: BTreeMap::new(),
            dirty,
            summary: Summary::default(),
            unix_ms: 0,
            widened: 0,
            placed: self.placed,
        })
    }

    /// Adds paths to a scan under way, so that both halves of a rename are seen before deletions
    /// are reported. Returns the paths if they must wait for the next scan. A scan is widened at
    /// most 16 times, so that constant changes cannot delay deletions for ever. There is no limit
    /// while only large files are left.
    pub(crate) fn widen_scan(
        &mut self,
        scan: &mut Scan<F>,
        mut paths: BTreeSet<RelPath>,
    ) -> Result<Option<BTreeSet<RelPath>>, FolderError> {
        const WIDENED_MAX: usize = 16;
        if scan.widened == WIDENED_MAX && !scan.has_only_large() || self.has_unreported_rename(&paths)? {
            return Ok(Some(paths));
        } else if scan.has_only_large() {
            paths.extend(self.dirty.iter().cloned());
            scan.dirty.append(&mut self.dirty);
        } else {
            scan.widened += 1;
        }
        let tops = self.tops(paths.into_iter())?;
        scan.work.extend(self.work_for(&tops)?);
        if let Scope::Paths(scope) = &mut scan.scope {
            scope.extend(tops);
        }
        Ok(None)
    }

    /// Continues a scan for about `budget`, and passes changes to `sink`. Each is reported once
    /// until it is confirmed. `unix_ms` is the wall clock.
    ///
    /// An error ends the scan. Start another one; nothing is lost.
    pub fn scan_step(
        &mut self,
        scan: &mut Scan<F>,
        unix_ms: u64,
        budget: Budget,
        sink: Sink<'_>,
    ) -> Result<Step, FolderError> {
        let step = self.scan_some(scan, unix_ms, budget, sink);
        self.keeping().rename_bases()?;
        step
    }

    fn scan_some(
        &mut self,
        scan: &mut Scan<F>,
        unix_ms: u64,
        budget: Budget,
        sink: Sink<'_>,
    ) -> Result<Step, FolderError> {
        scan.unix_ms = unix_ms;
        self.old.room.unix_ms = unix_ms;
        self.rules.untraced.set_time(unix_ms);
        self.rules.elsewhere.set_time(unix_ms);
        let paths_end = scan.summary.paths.saturating_add(budget.paths as u64);
        let bytes_end = scan.summary.bytes.saturating_add(budget.bytes);
        let reported = |scan: &Scan<F>| scan.summary.changed + scan.summary.deleted;
        let reported_end = reported(scan).saturating_add(budget.paths as u64);
        while scan.summary.paths < paths_end
            && scan.summary.bytes < bytes_end
            && reported(scan) < reported_end
        {
            if let Some(reading) = scan.reading.take() {
                self.read_on(scan, reading, bytes_end, sink)?;
            } else if let Some(work) = scan.work.pop() {
                match work {
                    Work::Dir(dir) => self.scan_dir(scan, dir.as_ref(), None)?,
                    Work::Toward(dir, paths) => self.scan_dir(scan, dir.as_ref(), Some(paths))?,
                    Work::Path(path, stat) => self.scan_path(scan, path, stat, sink)?,
                    Work::Probe(path) => self.probe(scan, path)?,
                }
            } else if let Some(dir) = scan.replacing.pop() {
                self.renames.note_searched(&dir);
                scan.work.push(Work::Dir(Some(dir)));
            } else if self.rules.take_scan_due() {
                scan.scope = Scope::All;
                scan.work.push(Work::Dir(None));
            } else if !self.release_by_edits(scan)
                && !self.report_missing(scan, sink)?
                && !self.read_large(scan, bytes_end, sink)?
            {
                self.keeping().finish_inner(&mut scan.inner)?;
                self.review_ignored(&scan.scope)?;
                if scan.scope == Scope::All {
                    self.looked_through()?;
                }
                self.busy.tidy(unix_ms);
                self.keep_problems(scan);
                return Ok(Step::Done(scan.summary));
            }
        }
        self.keeping().finish_inner(&mut scan.inner)?;
        Ok(Step::More(scan.summary))
    }

    /// Runs a whole scan: for tools, tests and the simulator.
    pub fn scan(&mut self, scope: Scope, unix_ms: u64, sink: Sink<'_>) -> Result<Summary, FolderError> {
        let mut scan = self.begin_scan(scope)?;
        loop {
            if let Step::Done(summary) = self.scan_step(&mut scan, unix_ms, Budget::default(), sink)? {
                return Ok(summary);
            }
        }
    }

    /// Returns the outermost of these paths. A path in a directory that the index does not know is
    /// replaced by that directory.
    fn tops(&mut self, paths: impl Iterator<Item = RelPath>) -> Result<BTreeSet<RelPath>, FolderError> {
        let mut tops: BTreeSet<RelPath> = BTreeSet::new();
        let mut last_known: Option<RelPath> = None;
        for mut top in paths.filter(|path| !is_reserved(path)) {
            top = behind_stub(&self.vfs, top.parent().as_ref(), top.name()).unwrap_or(top);
            let is_checked = |dir: &RelPath| last_known.as_ref().is_some_and(|known| dir.holds(known));
            for dir in Vec::from_iter(top.ancestors().filter(|dir| !is_checked(dir))) {
                if self.index.entry(&dir)?.is_none_or(|entry| entry.content != Content::Dir) {
                    top = dir;
                    break;
                }
                last_known = Some(dir);
            }
            if !tops.range(..=&top).next_back().is_some_and(|last| last.holds(&top)) {
                tops.insert(top);
            }
        }
        Ok(tops)
    }

    /// Returns the work that scans these paths. On a disk that ignores case or Unicode form, a new
    /// name may be another spelling of a known one, which only a listing shows. Checking the
    /// spelling of a known name can cost a listing too. So there, each directory on the way is listed
    /// once, unless the paths are few and known.
    fn work_for(&mut self, tops: &BTreeSet<RelPath>) -> Result<Vec<Work>, FolderError> {
        const FEW: usize = 4;
        let mut needs_lists = self.folds_names && tops.len() > FEW;
        for top in tops.iter().take(FEW).filter(|_| self.folds_names) {
            needs_lists |= !self.index.entry(top)?.is_some_and(|entry| entry.is_present());
        }
        let again = tops.iter().flat_map(|top| self.withdrawn_deletions(Some(top)));
        Ok(match needs_lists {
            true => again.chain([Work::Toward(None, tops.iter().cloned().collect())]).collect(),
            false => again.chain(tops.iter().rev().cloned().map(Work::Probe)).collect(),
        })
    }

    /// Returns the work that reports deletions again, at and below `top`. No listing shows them.
    fn withdrawn_deletions(&self, top: Option<&RelPath>) -> impl Iterator<Item = Work> {
        self.withdrawn.below(top).filter(|path| stubs::is_gone(&self.vfs, path)).cloned().map(Work::Probe)
    }

    fn probe(&mut self, scan: &mut Scan<F>, path: RelPath) -> Result<(), FolderError> {
        scan.summary.paths += 1;
        self.rules.refresh_above(&self.vfs, &mut self.index, &path);
        match stubs::stat(&self.vfs, &path) {
            // A disk that ignores case may have found a file with another spelling. Only the
            // listing of the directory shows that.
            Ok(_) if self.folds_names && !self.is_spelled(&path) => {
                let unlisted = path.ancestors().find(|above| !self.vfs.is_listed(above));
                scan.work.push(Work::Dir(unlisted.unwrap_or(path).parent()));
            }
            Ok(stat) if self.rules.ignores_at_any_depth(&path, stat.kind == Kind::Dir) => {
                if path.parent().is_none_or(|dir| !self.rules.ignores_at_any_depth(&dir, true)) {
                    self.unsynced |= self.rules.note_ignored(&self.vfs, &mut self.index, &path, &stat)?;
                }
                self.stale.find(&self.vfs, &mut self.index, &self.withdrawn, &path)?;
            }
            Ok(stat) => self.compare(scan, path, stat)?,
            Err(VfsError::NotFound | VfsError::NotDirectory) => scan.missing.add(path),
            Err(error) => self.note_unknown(scan, path, error)?,
        }
        Ok(())
    }

    /// Notes a path whose stat cannot be read. It is no problem if the rules ignore it anyway.
    fn note_unknown(
        &mut self,
        scan: &mut Scan<F>,
        path: RelPath,
        error: VfsError,
    ) -> Result<(), FolderError> {
        if !is_reserved(&path) && !self.rules.ignores_at_any_depth(&path, true) {
            if error == VfsError::NotLocal {
                self.placeholders.note(&self.vfs, &mut self.index, &path)?;
            }
            scan.note(path, why_unread(error));
        }
        Ok(())
    }

    /// Lists a directory. Returns `None` if it cannot be read.
    fn list(&mut self, scan: &mut Scan<F>, dir: Option<&RelPath>) -> Result<Option<Listing>, FolderError> {
        let mut listed = Vec::new();
        let add = |name: &[u8], stat| match behind_stub(&self.vfs, dir, name) {
            Some(path) if self.vfs.stat(&path).is_ok() => {}
            Some(path) => listed.push((path.name().to_vec(), Err(VfsError::NotLocal))),
            None => listed.push((name.to_vec(), stat)),
        };
        if let Err(error) = self.vfs.visit_each(dir, add) {
            scan.note(dir.cloned().ok_or(FolderError::Disk(error))?, why_unread(error));
            return Ok(None);
        }
        let has_rules = listed.iter().any(|(name, _)| name == IGNORE_FILE.as_bytes());
        self.rules.enter(&self.vfs, &mut self.index, dir, has_rules);
        let mut known: BTreeMap<RelPath, Entry> = self.index.children(dir)?.into_iter().collect();
        let mut found = BTreeMap::new();
        for (name, stat) in listed {
            match (RelPath::under(dir, &name), stat) {
                (Ok(path), Ok(stat)) => drop(found.insert(path, stat)),
                (Ok(path), Err(error)) => {
                    known.remove(&path);
                    self.note_unknown(scan, path, error)?;
                }
                // Windows and macOS allow 255 characters, which can be more than 255 bytes.
                (Err(_), _) => {
                    let start = RelPath::under(dir, &name[..name.len().min(RelPath::MAX_COMPONENT)]);
                    if let Some(path) = start.ok().or_else(|| dir.cloned()) {
                        scan.note(path, Why::TooLarge);
                    }
                }
            }
        }
        scan.summary.paths += found.len() as u64;
        if self.folds_names {
            respell(&mut found, &known, |path| self.vfs.stat(path).ok());
        }
        Ok(Some(Listing { found, known }))
    }

    /// Compares a directory with its entries in the index: all, or those on the way to some paths.
    fn scan_dir(
        &mut self,
        scan: &mut Scan<F>,
        dir: Option<&RelPath>,
        toward: Option<Vec<RelPath>>,
    ) -> Result<(), FolderError> {
        let Some(mut listing) = self.list(scan, dir)? else { return Ok(()) };
        // An older index lacks the names that the node has placed since.
        let is_copy = self.is_replaced && self.ran_until.is_none();
        if let Some(dir) = dir
            && has_other_entries(&self.vfs, &mut self.rules, dir, &listing, is_copy)
        {
            self.renames.note_lost(dir);
        }
        let exists = |path: &RelPath| self.vfs.stat(path).is_ok();
        let mut below = toward.map(|paths| narrow(&mut listing, dir, paths, exists)).unwrap_or_default();
        let (Listing { found, mut known }, mut work) = (listing, Vec::new());
        for (path, stat) in found {
            let entry = known.remove(&path);
            if stat.kind == Kind::Dir {
                self.rules.check_dir(&self.vfs, &mut self.index, &path);
            }
            // Only a user can have made another spelling of that name.
            if path.name() == RESERVED.as_bytes() {
                continue;
            }
            if is_reserved(&path) {
                if !self.folds_names && !self.rules.ignores(&path, stat.kind == Kind::Dir) {
                    scan.note(path, Why::Reserved);
                }
                continue;
            }
            if self.rules.ignores(&path, stat.kind == Kind::Dir) {
                self.unsynced |= self.rules.note_ignored(&self.vfs, &mut self.index, &path, &stat)?;
                if entry.is_some() {
                    for top in below.remove(&path).unwrap_or_else(|| vec![path]) {
                        self.stale.find(&self.vfs, &mut self.index, &self.withdrawn, &top)?;
                    }
                }
                continue;
            }
            self.note_names(&path, &stat);
            if !self.is_unchanged(&path, entry.as_ref(), &stat) {
                work.push(Work::Path(path, stat));
            } else if stat.kind == Kind::Dir {
                work.push(match below.remove(&path) {
                    Some(paths) => Work::Toward(Some(path), paths),
                    None => Work::Dir(Some(path)),
                });
            }
        }
        scan.work.extend(work.into_iter().rev());
        for (path, entry) in known {
            // An ignored path is not a deletion. Skipping it saves a check of everything below.
            if self.rules.ignores(&path, entry.content == Content::Dir) {
                self.stale.find(&self.vfs, &mut self.index, &self.withdrawn, &path)?;
            } else {
                scan.missing.add(path);
            }
        }
        Ok(())
    }

    fn note_names(&mut self, path: &RelPath, stat: &Stat) {
        if self.vfs.has_other_names(stat) {
            self.linked.entry(stat.inode).or_default().insert(path.clone());
        }
    }

    /// Adds the other names (hard links) of a changed file to the scan. They have changed too, but
    /// the system reports only one name.
    fn look_at_other_names(&self, scan: &mut Scan<F>, path: &RelPath, stat: &Stat) {
        let names = self.linked.get(&stat.inode).filter(|_| self.vfs.has_other_names(stat));
        let others = names.into_iter().flatten().filter(|name| *name != path);
        scan.work.extend(others.cloned().map(Work::Probe));
    }

    fn compare(&mut self, scan: &mut Scan<F>, path: RelPath, stat: Stat) -> Result<(), FolderError> {
        self.note_names(&path, &stat);
        let entry = self.index.entry(&path)?.filter(Entry::is_present);
        if !self.is_unchanged(&path, entry.as_ref(), &stat) {
            scan.work.push(Work::Path(path, stat));
        } else if stat.kind == Kind::Dir {
            scan.work.push(Work::Dir(Some(path)));
        }
        Ok(())
    }

    fn is_unchanged(&self, path: &RelPath, entry: Option<&Entry>, stat: &Stat) -> bool {
        let Some(entry) = entry else { return false };
        let settled = !entry.racy && (!entry.pending || self.awaiting.contains(path)) && !stat.foreign;
        settled
            && entry.still_has(stat)
            && !entry.is_other_dir(&stat_to_store(&self.vfs, path, *stat))
            && !self.damage.suspects.contains(path)
    }

    fn scan_path(
        &mut self,
        scan: &mut Scan<F>,
        path: RelPath,
        stat: Stat,
        sink: Sink<'_>,
    ) -> Result<(), FolderError> {
        if stat.foreign {
            scan.note(path, Why::OtherFileSystem);
            return Ok(());
        }
        if let Some(entry) = displaced_by_interim(&self.vfs, &mut self.index, &path, &stat)? {
            if self.waits_for_answer(&path) {
                return Ok(());
            }
            self.found_missing(scan, &path, entry, sink)?;
        }
        if self.interim.skips(&self.vfs, &mut self.index, &path)? || self.holds_back(scan, &path, &stat)? {
            return Ok(());
        }
        if self.stays_private(&path, &stat)? {
            return Ok(self.stale.find(&self.vfs, &mut self.index, &self.withdrawn, &path)?);
        }
        let traits = self.vfs.traits();
        match stat.kind {
            _ if !traits.allows(&path) => scan.note(path, Why::Disk(VfsError::NameRefused)),
            Kind::Special => scan.note(path, Why::Special),
            Kind::Symlink if self.took_place_of_dir(&path, &stat)? => scan.note(path, Why::LinkedAway),
            Kind::Symlink if !traits.has_links => scan.note(path, Why::NoLinks),
            Kind::Dir if self.is_left_over(&path)? || self.waits_for_old_name(&path, &stat) => {}
            Kind::Dir => {
                self.rules.inherit_from_inner(&self.vfs, &mut self.index, &path)?;
                let stat = stat_to_store(&self.vfs, &path, stat);
                let replaced = self.index.entry(&path)?.filter(|entry| entry.is_other_dir(&stat));
                self.found(scan, &path, Finding::of(stat, Content::Dir), sink)?;
                if let Some(entry) = replaced {
                    self.renames.note(&path, &entry, Some(&stat), scan.unix_ms);
                    scan.replacing.push(path);
                } else {
                    scan.work.push(Work::Dir(Some(path)));
                }
            }
            Kind::Symlink => match self.vfs.read_link(&path) {
                Ok(target) if (1..=Content::MAX_TARGET).contains(&target.len()) => {
                    self.found(scan, &path, Finding::of(stat, Content::Symlink { target }), sink)?;
                }
                Ok(_) => scan.note(path, Why::TooLarge),
                Err(error) => note_unreadable(scan, path, error),
            },
            Kind::File if stat.size > Content::MAX_FILE_BYTES => scan.note(path, Why::TooLarge),
            Kind::File => self.scan_file(scan, path, stat, sink)?,
        }
        Ok(())
    }

    /// Records what `path` holds, and reports it if that is a change.
    fn found(
        &mut self,
        scan: &mut Scan<F>,
        path: &RelPath,
        Finding { stat, mut content, full, old }: Finding,
        sink: Sink<'_>,
    ) -> Result<(), FolderError> {
        let is_gone = || self.vfs.stat(path).is_err() || self.folds_names && !self.is_spelled(path);
        if (self.placed != scan.placed || stat.size > LARGE) && is_gone() {
            // After the name was listed, its directory may have moved. Or a file with another
            // spelling may have taken its place.
            self.dirty.insert(path.clone());
            return Ok(());
        }
        self.unsynced = true;
        self.vfs.must_last(path);
        let (racy, mut left) = (is_racy(&stat, scan.unix_ms), None);
        let mut entry = self.index.entry(path)?.unwrap_or_else(|| Entry::tombstone(Vec::new()));
        keep_meta(&mut content, &entry, &stat);
        let has_new_readers = entry.is_chosen_by(&stat);
        let is_chosen = has_new_readers || entry.is_chosen;
        if entry.content == Content::Dir && content != Content::Dir {
            scan.missing.add(path.clone());
        }
        if self.note_damage(path, &entry, &stat, &content)? {
            self.keeping().forget_source(&entry)?;
            entry.source =
                Some(self.index.add_source(&Place::Path(path.clone()), &full.list, &full.blobs)?);
            let intact = self.damage.intact(entry.content);
            entry.content = self.with_damage(path, &content, &intact);
        }
        if entry.content == content && !has_new_readers {
            self.renames.note_twin(path, &entry, &stat, scan.unix_ms);
            let is_confirmed = entry.stat == Some(stat) && is_from_future(&stat, scan.unix_ms);
            entry = Entry { stat: Some(stat), racy: racy && !is_confirmed, ..entry };
        } else if self.waits_for_answer(path) {
            return Ok(());
        } else if entry.content.same_data(&content) {
            // Only its time or its read permissions have changed, or an equal file has taken its place.
            self.renames.note(path, &entry, Some(&stat), scan.unix_ms);
            entry = Entry { stat: Some(stat), content, racy, pending: true, is_chosen, ..entry };
        } else {
            self.keeping().take_from_inner(&mut scan.inner, path, &entry)?;
            self.keeping().forget_source(&entry)?;
            self.renames.note(path, &entry, Some(&stat), scan.unix_ms);
            self.look_at_other_names(scan, path, &stat);
            for top in self.rules.trees_changed_by(path) {
                self.unshared.take_below(top.as_ref()).into_iter().for_each(|path| scan.revisit(path));
            }
            let is_file = matches!(content, Content::File { .. });
            // If the folder was restored from a backup, the base version of a changed file is
            // unknown. If the index was restored, that holds for files that the node may have
            // written after the backup, and for the files of all documents.
            let is_unseen = |until: i64| stat.ctime_ns <= until || shows_document(&entry.versions);
            let is_baseless = self.is_replaced || self.ran_until.is_some_and(is_unseen);
            let versions = if is_baseless { Vec::new() } else { self.damage.base_of(&entry) };
            let place = Place::Path(path.clone());
            let source = match &old {
                Some(old) => old.entry.source,
                None if is_file => Some(self.index.add_source(&place, &full.list, &full.blobs)?),
                None => None,
            };
            left = old;
            entry = Entry {
                stat: Some(stat),
                content,
                pending: true,
                racy,
                source,
                is_chosen,
                ..Entry::tombstone(versions)
            };
        }
        self.index.put_entry(path, &entry)?;
        self.judged.remove(path);
        if let Some(old) = left {
            // Both halves are reported together, so that other devices can rename the file too.
            self.report(scan, path, entry.clone(), sink);
            self.found_missing(scan, &old.path, Entry { source: None, ..old.entry }, sink)?;
            self.follow_file(&old.path, path, &entry)?;
        } else if entry.pending {
            self.report(scan, path, entry, sink);
        }
        Ok(())
    }

    /// Returns whether an edit was reported and the core has not answered. Until then, the index
    /// keeps the reported content. After a crash, the core then finds its operation for that edit,
    /// and the next edit is based on it. A later scan reports the present content.
    pub(crate) fn waits_for_answer(&mut self, path: &RelPath) -> bool {
        let waits = self.awaiting.contains(path);
        if waits {
            self.dirty.insert(path.clone());
        }
        waits
    }

    pub(crate) fn report(&mut self, scan: &mut Scan<F>, path: &RelPath, entry: Entry, sink: Sink<'_>) {
        if !self.awaiting.insert(path.clone()) {
            return;
        }
        if entry.is_present() {
            scan.summary.changed += 1;
        } else {
            scan.summary.deleted += 1;
        }
        if let Some(Stat { kind: Kind::Dir, inode: inode @ 1.., .. }) = entry.stat {
            self.renames.reported.insert(inode, path.clone());
        }
        self.damage.note_path(path, &entry.content);
        sink(LocalChange {
            path: path.clone(),
            base: entry.versions,
            content: self.damage.intact(entry.content),
        });
    }

    fn took_place_of_dir(&mut self, path: &RelPath, stat: &Stat) -> Result<bool, FolderError> {
        match self.index.entry(path)? {
            Some(entry) => self.links_away(path, &entry, stat),
            None => Ok(false),
        }
    }

    fn keep_problems(&mut self, scan: &mut Scan<F>) {
        match &scan.scope {
            Scope::All => self.scan_problems.clear(),
            Scope::Paths(tops) => {
                self.scan_problems.retain(|path, _| !tops.iter().any(|top| top.holds(path)))
            }
        }
        self.scan_problems.append(&mut scan.problems);
        self.dirty.extend(self.placeholders.tidy(&self.scan_problems));
        self.judged.retain(|path, _| self.dirty.contains(path));
    }
}

fn why_unread(error: VfsError) -> Why {
    if error == VfsError::OtherFileSystem { Why::OtherFileSystem } else { Why::Disk(error) }
}

fn note_unreadable<F: Vfs>(scan: &mut Scan<F>, path: RelPath, error: VfsError) {
    // The path has vanished or changed its kind since it was listed. The next scan handles that.
    let why = match error {
        VfsError::NotFound | VfsError::NotDirectory | VfsError::NotFile => Why::Changing,
        other => Why::Disk(other),
    };
    scan.note(path, why);
}

/// Ignores differences that come from file systems without an executable bit or with coarse times.
/// The bit and the time count as edited only if they differ from the recorded stat.
fn keep_meta(content: &mut Content, entry: &Entry, stat: &Stat) {
    if let (
        Content::File { exec, mtime_ns, .. },
        Content::File { exec: known_exec, mtime_ns: known_mtime_ns, .. },
        Some(before),
    ) = (content, &entry.content, entry.stat)
    {
        if before.exec() == stat.exec() {
            *exec = *known_exec;
        }
        if before.mtime_ns == stat.mtime_ns {
            *mtime_ns = *known_mtime_ns;
        }
    }
}

/// Whether a clock that was wrong has given a file its exact times. A second read must then be enough, or the
/// file would be read again, and its damage taken for an edit, until that time has come.
fn is_from_future(stat: &Stat, unix_ms: u64) -> bool {
    const AHEAD_MS: u64 = 10_000;
    stat.mtime_ns % 1_000_000_000 != 0 && is_racy(stat, unix_ms.saturating_add(AHEAD_MS))
}

/// Returns whether another edit could leave the times as they are. The clock of a file system
/// advances in steps: at most 10 ms, or up to two seconds if the times are whole seconds.
pub(crate) fn is_racy(stat: &Stat, unix_ms: u64) -> bool {
    const TICK_MS: u64 = 20;
    const COARSE_TICK_MS: u64 = 2100;
    if stat.kind != Kind::File {
        return false;
    }
    let last_ns = if stat.ctime_ns == 0 { stat.mtime_ns } else { stat.mtime_ns.min(stat.ctime_ns) };
    let tick = if stat.mtime_ns % 1_000_000_000 == 0 { COARSE_TICK_MS } else { TICK_MS };
    u64::try_from(last_ns / 1_000_000).is_ok_and(|last_ms| last_ms.saturating_add(tick) > unix_ms)
}
