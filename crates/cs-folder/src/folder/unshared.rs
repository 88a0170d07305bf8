//! The paths that the default list keeps out of the space, and what can change that.
//!
//! - git may begin to track one. If a change of another device has that effect, or any like it, the path is private.
//! - A file with the name of a temporary one may be a user's. If it stays unchanged, it is reported
//!   as a problem. If a user gave that name to a synced file, it is synced.
//! - A listed file that the space has stays synced when it moves.
//! - The files that only describe a directory are removed with it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::path::Path;

use crate::disk::stubs::is_gone;
use crate::disk::{Vfs, VfsFile};
use crate::folder::Folder;
use crate::folder::scan::{Scan, Scope};
use crate::folder::together::database::journals;
use crate::ignore::edits::COARSE_NS;
use crate::ignore::{Listed, SHARED_MEMORY};
use crate::index::record::Entry;
use crate::values::{Content, FolderError, Kind, RelPath, Stat, VfsError, Why};

/// A temporary file is reported when it has not changed for this many milliseconds. A save or a
/// download that is under way changes its file more often.
const UNCHANGED_MS: u64 = 5_000;

/// The first bytes of a file `._NAME` in which macOS keeps attributes (RFC 1740, AppleDouble).
const APPLE_DOUBLE: [u8; 4] = [0, 5, 0x16, 7];

/// The paths that scans have left out because of the default list.
#[derive(Debug, Default)]
pub(crate) struct Unshared {
    /// Each path with its inode.
    paths: BTreeMap<RelPath, u64>,
    /// Those of them that have the name of a temporary file.
    temporary: BTreeMap<RelPath, Temporary>,
}

#[derive(Debug)]
struct Temporary {
    stat: Stat,
    /// When it must be checked again, in Unix milliseconds.
    due_ms: Option<u64>,
}

impl Unshared {
    /// Notes a path that a scan leaves out. Returns whether the user must be told.
    fn add(&mut self, path: &RelPath, listed: Listed, stat: &Stat, unix_ms: u64) -> bool {
        self.paths.insert(path.clone(), stat.inode);
        if listed != Listed::Temporary || stat.kind != Kind::File {
            return false;
        }
        let changed_ms = u64::try_from(stat.mtime_ns / 1_000_000).unwrap_or(0);
        let due_ms = (changed_ms.abs_diff(unix_ms) < UNCHANGED_MS).then_some(changed_ms + UNCHANGED_MS);
        self.temporary.insert(path.clone(), Temporary { stat: *stat, due_ms });
        due_ms.is_none()
    }

    /// Forgets the paths that a scan is about to find again.
    pub(crate) fn forget(&mut self, scope: &Scope) {
        match scope {
            Scope::All => *self = Self::default(),
            Scope::Paths(tops) => tops.iter().for_each(|top| drop(self.take_below(Some(top)))),
        }
    }

    /// Returns the paths at and below a path. `None` is the whole folder.
    fn below(&self, top: Option<&RelPath>) -> Vec<RelPath> {
        let Some(top) = top else { return self.paths.keys().cloned().collect() };
        self.paths.range(top..).map(|(path, _)| path.clone()).take_while(|path| top.holds(path)).collect()
    }

    /// Forgets and returns the paths at and below a path. `None` is the whole folder.
    pub(crate) fn take_below(&mut self, top: Option<&RelPath>) -> Vec<RelPath> {
        let taken = self.below(top);
        for path in &taken {
            self.paths.remove(path);
            self.temporary.remove(path);
        }
        taken
    }

    /// Returns the temporary name that a missing file has now.
    fn temporary_name(&self, vfs: &impl Vfs, was: &Stat) -> Option<RelPath> {
        let is_it = |(path, it): &(&RelPath, &Temporary)| is_same_file(vfs, was, path, &it.stat);
        self.temporary.iter().find(is_it).map(|(path, _)| path.clone())
    }

    /// Returns the paths that have the name of `old`, and this inode.
    fn places_of<'a>(&'a self, old: &'a RelPath, inode: u64) -> impl Iterator<Item = &'a RelPath> {
        self.paths
            .iter()
            .filter(move |(path, it)| **it == inode && path.name() == old.name())
            .map(|(path, _)| path)
    }

    /// Returns when the next temporary file must be checked again.
    pub(crate) fn due_ms(&self) -> Option<u64> {
        self.temporary.values().filter_map(|it| it.due_ms).min()
    }

    /// Returns the temporary files that must be checked again, each once.
    pub(crate) fn take_due(&mut self, unix_ms: u64) -> Vec<RelPath> {
        let take = |(path, it): (&RelPath, &mut Temporary)| {
            it.due_ms.take_if(|at| *at <= unix_ms).map(|_| path.clone())
        };
        self.temporary.iter_mut().filter_map(take).collect()
    }
}

impl<F: Vfs> Folder<F> {
    /// Returns whether a path that no ignore file names must stay here all the same.
    pub(crate) fn holds_back(
        &mut self,
        scan: &mut Scan<F>,
        path: &RelPath,
        stat: &Stat,
    ) -> Result<bool, FolderError> {
        let listed = self.rules.listed(&self.vfs, path, stat.kind == Kind::Dir);
        if listed.is_none() && !self.rules.is_stopped(path) {
            return Ok(false);
        }
        let entry = self.index.entry(path)?.filter(Entry::is_present);
        // A path that the index lacks is dirty only if a version from the space belongs there.
        let is_awaited =
            |dirty: &BTreeSet<RelPath>| dirty.range(path..).next().is_some_and(|it| path.holds(it));
        if let Some(listed) = listed
            && entry.is_none()
            && !is_awaited(&scan.dirty)
            && !is_awaited(&self.dirty)
        {
            if self.unshared.add(path, listed, stat, scan.unix_ms) {
                scan.note(path.clone(), Why::TemporaryName);
            }
            return Ok(true);
        }
        let is_stopped =
            self.rules.is_stopped(path) && entry.is_none_or(|it| it.pending || !it.still_has(stat));
        if is_stopped {
            scan.note(path.clone(), Why::UnusableRules);
        }
        Ok(is_stopped)
    }

    /// Makes a listed file private if the space gets another file of that name. It would be sent as a side of their
    /// conflict. One that only describes other files has no secret.
    pub(crate) fn shield_listed(&mut self, path: &RelPath, coming: &Content) -> Result<(), FolderError> {
        if !self.unshared.paths.contains_key(path) || *coming == Content::Deleted {
            return Ok(());
        }
        let Ok(stat @ Stat { kind: Kind::File, .. }) = self.vfs.stat(path) else { return Ok(()) };
        let is_it = matches!(coming, Content::File { size, mtime_ns, .. }
            if *size == stat.size && mtime_ns.abs_diff(stat.mtime_ns) <= COARSE_NS);
        if !is_it && self.rules.listed(&self.vfs, path, false).is_some_and(|it| it != Listed::View) {
            self.rules.make_private(&self.vfs, &mut self.index, path.clone())?;
        }
        Ok(())
    }

    /// Makes the paths private that the list no longer names, since cosync has changed this one.
    pub(crate) fn shield_unlisted(&mut self, placed: &RelPath) {
        if self.unshared.paths.is_empty() {
            return;
        }
        let shared_memory = RelPath::new([placed.as_bytes(), SHARED_MEMORY].concat()).ok();
        let tops = self.rules.trees_changed_by(placed).into_iter().chain(shared_memory.map(Some));
        for path in Vec::from_iter(tops.flat_map(|top| self.unshared.below(top.as_ref()))) {
            let mut is_known =
                || self.index.entry(&path).is_ok_and(|it| it.is_some_and(|it| it.is_present()));
            if !is_gone(&self.vfs, &path) && !is_known() && !self.rules.has_listed(&self.vfs, &path) {
                // If the index fails, the next scan stores the path.
                let _ = self.rules.make_private(&self.vfs, &mut self.index, path);
            }
        }
    }

    /// Returns whether a path was ignored under this or another name, and must therefore stay here.
    pub(crate) fn stays_private(&mut self, path: &RelPath, stat: &Stat) -> Result<bool, FolderError> {
        let is_familiar = self.renames.has_left(stat.inode)
            || self.judged.get(path) == Some(&stat.inode)
            || self.scan_problems.contains_key(path);
        let is_private = self.rules.stays_private(&self.vfs, &mut self.index, (path, stat), is_familiar)?;
        self.judged.extend((!is_private).then(|| (path.clone(), stat.inode)));
        Ok(is_private)
    }

    /// Stores what is ignored at the end of a scan.
    pub(crate) fn review_ignored(&mut self, scope: &Scope) -> Result<(), FolderError> {
        let Self { rules, vfs, index, unsynced, .. } = self;
        match scope {
            Scope::Paths(tops) => {
                for top in tops {
                    *unsynced |= rules.review(vfs, index, Some(top))?;
                }
            }
            Scope::All => {
                *unsynced |= rules.review(vfs, index, None)?;
                rules.forget_unmet(index)?;
                *unsynced |= rules.end_full_scan(index)?;
            }
        }
        *unsynced |= rules.untraced.end_scan(index, *scope == Scope::All)?;
        let has_changed = rules.save(vfs, index)?;
        *unsynced |= rules.save_copy(vfs, index, has_changed || *scope == Scope::All)?;
        if has_changed {
            *unsynced = true;
            self.refusals.retain_ignored(|path| rules.ignores_at_any_depth(path, true));
        }
        match scope {
            Scope::Paths(tops) => tops.iter().try_for_each(|top| self.retry_vanished(Some(top))),
            Scope::All => self.retry_vanished(None),
        }
    }

    /// Has the core apply the ignored paths again that were synced, and are gone. Their deletion can pass now.
    fn retry_vanished(&mut self, top: Option<&RelPath>) -> Result<(), FolderError> {
        let from = (top.map_or(Bound::Unbounded, Bound::Included), Bound::Unbounded);
        let refused =
            self.refusals.ignored().range(from).take_while(|path| top.is_none_or(|it| it.holds(path)));
        for path in Vec::from_iter(refused.cloned()) {
            if self.index.entry(&path)?.is_some_and(|entry| entry.is_present()) && is_gone(&self.vfs, &path) {
                self.refusals.remove(&path);
            }
        }
        Ok(())
    }

    /// Adds the paths to a scan whose patterns the user has taken out. Returns whether there are any.
    pub(crate) fn release_by_edits(&mut self, scan: &mut Scan<F>) -> bool {
        if self.is_replaced || self.ran_until.is_some() {
            self.rules.doubt_edits();
        }
        let released = self.rules.release_by_edits(&self.vfs, scan.unix_ms);
        let has_any = !released.is_empty();
        self.with_journals(released).into_iter().for_each(|path| scan.revisit(path));
        has_any
    }

    /// Returns the paths that were ignored here, and stay private although no rule names them any more.
    pub fn private_paths(&self) -> impl Iterator<Item = &RelPath> {
        self.rules.private_paths()
    }

    /// Notes in `file` that this folder is at `dir`. The files next to that name the other folders of the device,
    /// whose ignored paths stay private if a user moves them here.
    #[doc(hidden)]
    pub fn register(&mut self, file: &Path, dir: &Path) -> std::io::Result<()> {
        self.rules.elsewhere.register(file, dir)
    }

    /// Lets the next scan report the [private paths](Self::private_paths) at and below `top`.
    pub fn release_private(&mut self, top: &RelPath) {
        let released = self.rules.release(top);
        self.dirty.extend(self.with_journals(released));
    }

    fn with_journals(&self, paths: Vec<RelPath>) -> Vec<RelPath> {
        paths.into_iter().flat_map(|path| journals(&self.vfs, &path).into_iter().chain([path])).collect()
    }

    /// Adds a missing file to the scan if it has a new path that the list keeps out. Otherwise its
    /// deletion would leave it on no other device. Returns whether the scan has more work.
    pub(crate) fn follow_missing(
        &mut self,
        scan: &mut Scan<F>,
        path: &RelPath,
        entry: &Entry,
    ) -> Result<bool, FolderError> {
        let Some(was) = entry.stat.filter(|was| was.kind == Kind::File) else { return Ok(false) };
        let new = match self.unshared.temporary_name(&self.vfs, &was) {
            Some(new) => Some((new.clone(), new)),
            None => self.new_place(path, &was)?,
        };
        let Some((top, file)) = new else { return Ok(false) };
        if !scan.dirty.insert(file) {
            return Ok(false);
        }
        self.unshared.take_below(Some(&top));
        scan.revisit(top);
        Ok(true)
    }

    /// Finds a listed file that has moved. Returns the path that a scan has left out, and that of
    /// the file at or below it.
    fn new_place(&mut self, path: &RelPath, was: &Stat) -> Result<Option<(RelPath, RelPath)>, FolderError> {
        if self.unshared.paths.is_empty() || self.rules.listed(&self.vfs, path, false).is_none() {
            return Ok(None);
        }
        for old in path.ancestors().chain([path.clone()]) {
            let Some(Stat { inode, .. }) = self.index.entry(&old)?.and_then(|entry| entry.stat) else {
                continue;
            };
            let mut places = self
                .unshared
                .places_of(&old, inode)
                .filter_map(|top| Some((top.clone(), path.moved(&old, top)?)));
            let has_it =
                |file: &RelPath| self.vfs.stat(file).is_ok_and(|is| is_same_file(&self.vfs, was, file, &is));
            if let Some(found) = places.find(|(_, file)| has_it(file)) {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// Removes a directory that is empty, or has only files that describe it, such as `.DS_Store`.
    pub(crate) fn remove_dir(&mut self, dir: &RelPath) -> Result<Result<(), VfsError>, FolderError> {
        let removed = self.vfs.remove_dir(dir);
        if removed != Err(VfsError::NotEmpty) || self.index.has_shared_below(dir)? {
            return Ok(removed);
        }
        if let Ok(config) = RelPath::under(Some(dir), b"config")
            && let Err(error) = self.retire_interim(&config)?
        {
            return Ok(Err(error));
        }
        let Some(views) = self.only_views(dir) else { return Ok(removed) };
        for (path, kind) in views.iter().rev() {
            // The last call reports an entry that stays.
            let _ = if *kind == Kind::Dir { self.vfs.remove_dir(path) } else { self.vfs.remove_file(path) };
        }
        Ok(self.vfs.remove_dir(dir))
    }

    /// Returns everything below a directory, the outermost first. `None` if any of it may be a user's.
    fn only_views(&mut self, dir: &RelPath) -> Option<Vec<(RelPath, Kind)>> {
        let (mut views, mut dirs) = (Vec::new(), vec![dir.clone()]);
        while let Some(dir) = dirs.pop() {
            for (name, stat) in self.vfs.list(Some(&dir)).ok()? {
                let path = RelPath::under(Some(&dir), &name).ok()?;
                let is_dir = stat.kind == Kind::Dir;
                let is_view = self.rules.listed(&self.vfs, &path, is_dir) == Some(Listed::View)
                    && !self.rules.ignores(&path, is_dir);
                if !is_view || stat.foreign || name.starts_with(b"._") && !self.is_apple_double(&path) {
                    return None;
                }
                dirs.extend(is_dir.then(|| path.clone()));
                views.push((path, stat.kind));
            }
        }
        Some(views)
    }

    fn is_apple_double(&self, path: &RelPath) -> bool {
        let mut start = [0; APPLE_DOUBLE.len()];
        self.vfs.open(path).and_then(|file| file.read_at(0, &mut start)).is_ok() && start == APPLE_DOUBLE
    }
}

/// Returns whether the file at `path` is the one that had the stat `was`. File systems use the number
/// of a removed inode again, so that alone does not show it.
fn is_same_file(vfs: &impl Vfs, was: &Stat, path: &RelPath, is: &Stat) -> bool {
    let is_older = || was.inode != 0 && vfs.created_ns(path).is_some_and(|at| at <= was.ctime_ns);
    was.inode == is.inode && (was.may_be_copy(is) || is_older())
}
