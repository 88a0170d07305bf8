//! Keeps a file that was ignored private, until somebody on this device releases it.
//!
//! A scan asks about each new or changed path that no rule names. That path becomes *private* if a rule or the default list
//! has named it since the last scan, if one of its identities was ignored at another path, or if the system
//! has reported its rename from one. `untraced` adds the renames that nothing has reported. A private path is
//! ignored like any other.
//! `edits` decides when taking out a pattern releases it.

use std::collections::{BTreeMap, BTreeSet};

use crate::disk::Vfs;
use crate::disk::stubs::is_gone;
use crate::disk::vfs::write_whole;
use crate::disk::watch::Renames;
use crate::ignore::IgnoreRules;
use crate::ignore::copy::{Row, read_own};
use crate::ignore::defaults::may_name;
use crate::ignore::git_dirs::is_object;
use crate::ignore::patterns::steps;
use crate::index::Index;
use crate::index::ignored::IgnoredInode;
use crate::index::record::Entry;
use crate::values::names::{database_of, has_saving_ending};
use crate::values::{IndexError, Kind, RelPath, Stat, own};

/// The key of the private paths in the index. Each is a letter, its bytes, and a NUL.
const KEY: &str = "stranded ignored files";

/// The file in `.cosync` with a copy of that value, which outlives the index.
const COPY: &[u8] = b"private";

/// A private path is forgotten when this many full scans have missed it. A save removes it only briefly.
const MISSES_MAX: u8 = 3;

/// A file that leaves a directory for temporary files this soon after its creation was a draft, as in a Maildir.
pub(super) const DRAFT_NS: i64 = 2_000_000_000;

#[derive(Debug, Default)]
pub(super) struct Private {
    /// Each path, with the number of scans that have missed it.
    paths: BTreeMap<RelPath, u8>,
    is_changed: bool,
    /// The paths that were released since the last scan ended.
    released: BTreeSet<RelPath>,
    /// The ignored inodes that no scan has met since the last full one ended.
    unmet: BTreeSet<u64>,
    /// Those that were not met before that either.
    long_unmet: BTreeSet<u64>,
    /// The new names of ignored paths, as the system has reported them, each with the first name.
    renamed: BTreeMap<RelPath, RelPath>,
    /// The last directory that this scan has asked for, with its inode.
    last_dir: Option<(RelPath, u64)>,
}

impl Private {
    pub(super) fn load(vfs: &impl Vfs, index: &mut Index) -> Result<Self, IndexError> {
        let lists = [index.meta(KEY)?, read_own(vfs, None, COPY)];
        let paths = lists.iter().flatten().flat_map(|list| decode(list)).map(|path| (path, 0)).collect();
        Ok(Self { paths, is_changed: lists[0] != lists[1], ..Self::default() })
    }

    /// Whether a path is private, or a journal of a private database.
    pub(super) fn has(&self, path: &[u8], is_dir: bool) -> bool {
        let has = |path: RelPath| self.paths.contains_key(&path);
        !self.paths.is_empty()
            && (RelPath::new(path).is_ok_and(has) || !is_dir && database_of(path).is_some_and(has))
    }

    /// Returns the paths at and below `top`. `None` is the whole folder.
    pub(super) fn below(&self, top: Option<&RelPath>) -> Vec<RelPath> {
        let Some(top) = top else { return self.paths.keys().cloned().collect() };
        self.paths.range(top..).map(|(path, _)| path.clone()).take_while(|path| top.holds(path)).collect()
    }

    /// Returns the numbers by which a file is known after a rename, each with the path whose time of creation
    /// confirms it. One is its inode. The other is its name in its directory, since a save may change the inode.
    fn identities(&mut self, vfs: &impl Vfs, path: &RelPath, stat: &Stat) -> Vec<(u64, RelPath)> {
        let inode = (stat.inode != 0).then(|| (stat.inode, path.clone()));
        inode.into_iter().chain(self.name_in_dir(vfs, path)).collect()
    }

    /// Returns the second of these. The top, and a directory without an inode, are known only by their paths.
    fn name_in_dir(&mut self, vfs: &impl Vfs, path: &RelPath) -> Option<(u64, RelPath)> {
        if let Some(dir) = path.parent() {
            if self.last_dir.as_ref().is_none_or(|(last, _)| *last != dir) {
                self.last_dir = Some((dir.clone(), vfs.stat(&dir).ok()?.inode));
            }
            if let Some((_, inode @ 1..)) = self.last_dir {
                return Some((number_of_name(inode, path.name()), dir));
            }
        }
        Some((number_of_name(0, path.as_bytes()), path.clone()))
    }

    pub(super) fn release(&mut self, path: &RelPath) {
        self.is_changed |= self.paths.remove(path).is_some();
        self.released.insert(path.clone());
    }

    /// Whether a path was released since the last scan, by itself or with its directory or database.
    pub(super) fn is_released(&self, path: &RelPath) -> bool {
        let mut owners = path.ancestors().chain([path.clone()]).chain(database_of(path.as_bytes()));
        owners.any(|it| self.released.contains(&it))
    }

    /// Forgets the reported names that are gone. Call this only when the reports of their next names have arrived.
    pub(super) fn forget_renamed(&mut self, vfs: &impl Vfs) {
        self.renamed.retain(|path, _| !is_gone(vfs, path));
    }

    /// Stores the paths at the end of a scan. Returns whether they have changed.
    pub(super) fn save(&mut self, vfs: &impl Vfs, index: &mut Index) -> Result<bool, IndexError> {
        self.released.clear();
        self.last_dir = None;
        if self.is_changed {
            self.write(vfs, index)?;
        }
        Ok(std::mem::take(&mut self.is_changed))
    }

    pub(super) fn write(&self, vfs: &impl Vfs, index: &mut Index) -> Result<(), IndexError> {
        let list = Vec::from_iter(self.paths.keys().flat_map(|path| [b"p", path.as_bytes(), b"\0"].concat()));
        // On a full disk, the next start writes the copy.
        let _ = write_whole(vfs, &own(&[COPY]), &list);
        index.put_meta(KEY, &list)
    }
}

/// Returns the identity of a name in the directory with this inode.
fn number_of_name(dir_inode: u64, name: &[u8]) -> u64 {
    let hash = blake3::hash(&[&dir_inode.to_le_bytes(), name].concat());
    u64::from_le_bytes(hash.as_bytes().as_chunks().0[0])
}

/// Returns the private paths of the shared folder at `dir`.
pub(super) fn stored_in(vfs: &impl Vfs, dir: Option<&RelPath>) -> Vec<RelPath> {
    decode(&read_own(vfs, dir, COPY).unwrap_or_default()).collect()
}

fn decode(list: &[u8]) -> impl Iterator<Item = RelPath> {
    list.split(|byte| *byte == 0).filter_map(|entry| RelPath::new(entry.get(1..)?).ok())
}

impl IgnoreRules {
    /// Remembers the identities of a path that a scan leaves out. Returns whether the index has changed.
    pub(crate) fn note_ignored(
        &mut self,
        vfs: &impl Vfs,
        index: &mut Index,
        path: &RelPath,
        stat: &Stat,
    ) -> Result<bool, IndexError> {
        self.private.renamed.remove(path);
        let is_new_name = index.put_left_out(path, stat.kind == Kind::Dir)?;
        let mut is_new = is_new_name;
        if is_new {
            self.copy.add(&Row::LeftOut(path.clone(), stat.kind == Kind::Dir));
        }
        if is_new && stat.kind == Kind::Dir {
            self.untraced.note_new_dir(path);
        }
        for (number, witness) in self.private.identities(vfs, path, stat) {
            self.private.unmet.remove(&number);
            let now = IgnoredInode { path: path.clone(), created_ns: vfs.created_ns(&witness) };
            let is_in_doubt = || now.created_ns.is_none() && is_gone(vfs, &witness);
            let before = index.ignored(number)?;
            if let Some(before) = before.as_ref().filter(|it| has_moved(it, path, now.created_ns)) {
                self.untraced.note_moved(before.path.clone());
            }
            if before.is_none_or(|before| before != now && !is_in_doubt()) {
                if number == stat.inode && !is_new_name {
                    self.untraced.note_reuse(path, stat);
                }
                index.put_ignored(number, &now)?;
                self.copy.add(&Row::Identity(number, now));
                is_new = true;
            }
        }
        Ok(is_new)
    }

    /// Gives a lost or restored index back what was ignored. Those paths are private until a rule names them again.
    /// The folder has worked until `worked_until_ns`, and without this index if that `is_older`.
    pub(crate) fn recall(
        &mut self,
        vfs: &impl Vfs,
        index: &mut Index,
        worked_until_ns: i64,
        is_older: bool,
    ) -> Result<(), IndexError> {
        self.copy.restore(vfs, index)?.into_iter().for_each(|path| self.keep_private(path));
        if index.has_left_out()? {
            self.untraced.resume(worked_until_ns, is_older);
        }
        Ok(())
    }

    /// Brings the copy of the ignored paths up to date. Returns whether the index has changed.
    pub(crate) fn save_copy(
        &mut self,
        vfs: &impl Vfs,
        index: &mut Index,
        is_whole: bool,
    ) -> Result<bool, IndexError> {
        self.copy.save(vfs, index, is_whole)
    }

    /// Makes a path private before it gets the content of an ignored one.
    pub(crate) fn pass_on(
        &mut self,
        vfs: &impl Vfs,
        index: &mut Index,
        from: &RelPath,
        to: &RelPath,
    ) -> Result<(), IndexError> {
        if self.ignores_at_any_depth(from, false) {
            self.make_private(vfs, index, to.clone())?;
        }
        Ok(())
    }

    /// The same as [`Self::keep_private`], outside of a scan.
    pub(crate) fn make_private(
        &mut self,
        vfs: &impl Vfs,
        index: &mut Index,
        path: RelPath,
    ) -> Result<(), IndexError> {
        self.keep_private(path);
        self.private.write(vfs, index)
    }

    /// Takes a report of the system. Where it lacks something, `untraced` looks for other evidence.
    pub(crate) fn note_renames(&mut self, vfs: &impl Vfs, index: &mut Index, renames: Renames) {
        self.untraced.note_report(renames.is_whole, renames.as_of_ns);
        self.saved_ns.retain(|path, _| !is_gone(vfs, path));
        self.saved_ns.extend(renames.rules_saved_ns);
        for (from, to) in renames.names {
            match to {
                Some(to) => self.note_rename(vfs, index, from, to),
                None if self.ignores_at_any_depth(&from, true) || self.ignores(&from, false) => {
                    self.untraced.note_exit();
                }
                None => {}
            }
        }
    }

    /// Notes a rename that the system has reported. It counts if a scan has left out the old name, or a
    /// directory above it.
    pub(crate) fn note_rename(&mut self, vfs: &impl Vfs, index: &mut Index, from: RelPath, to: RelPath) {
        let below = self.private.renamed.range(&from..).map(|(path, _)| path).take_while(|it| from.holds(it));
        for path in Vec::from_iter(below.cloned()) {
            let first = self.private.renamed.remove(&path);
            self.private.renamed.extend(path.moved(&from, &to).zip(first));
        }
        // A directory takes its ignored paths along, perhaps out of the reach of their patterns.
        for (first, _) in index.left_out(Some(&from)).unwrap_or_default() {
            if let Some(path) = first.moved(&from, &to).filter(|_| first != from) {
                self.private.renamed.entry(path).or_insert(first);
            }
        }
        let was_left_out = |dir: &RelPath| {
            self.ignores_at_any_depth(dir, true)
                || from.ancestors().any(|it| self.private.renamed.contains_key(&it))
        };
        let was_ignored = if let Some(dir) = from.parent().filter(was_left_out) {
            !(is_for_drafts(&dir) && is_fresh(vfs, &to))
        } else {
            // If the index cannot be read, the file stays private.
            let is_known = |(number, _)| !matches!(index.ignored(number), Ok(None));
            self.ignores(&from, is_dir(vfs, &to)) && self.private.name_in_dir(vfs, &from).is_none_or(is_known)
        };
        // It has not vanished. If the index fails, more files may stay private.
        let _ = index.remove_left_out(&from);
        if to.parent().is_some_and(|dir| self.ignores_at_any_depth(&dir, true)) {
            // No scan comes here, and a later rename is judged by itself.
            self.private.renamed.remove(&to);
        } else if was_ignored {
            if !self.ignores(&to, false) {
                self.untraced.note_exit();
            }
            self.private.renamed.entry(to).or_insert(from);
        }
    }

    /// Decides about a new or changed path that no rule names. Returns whether it is private from now on.
    /// `is_familiar` says that the folder has seen it before, under this name or a synced one.
    pub(crate) fn stays_private(
        &mut self,
        vfs: &impl Vfs,
        index: &mut Index,
        (path, stat): (&RelPath, &Stat),
        is_familiar: bool,
    ) -> Result<bool, IndexError> {
        let is_dir = stat.kind == Kind::Dir;
        // The scan has listed a journal before it met its database.
        if self.private.has(path.as_bytes(), is_dir) {
            return Ok(true);
        }
        // The refs lead to an object, from wherever git has linked or moved it here.
        if self.is_in_git_dir(path) && is_object(path) {
            return Ok(false);
        }
        let identities = self.private.identities(vfs, path, stat);
        let is_released = self.private.is_released(path);
        if self.elsewhere.holds(vfs, index, (path, stat), &identities, is_released)? {
            self.keep_private(path.clone());
            return self.note_ignored(vfs, index, path, stat).map(|_| true);
        }
        let was_named = self.is_changed
            && (self.was_named(path, is_dir)
                || self.was_listed(path, is_dir) && index.entry(path)?.is_none_or(|it| !it.is_present()));
        let mut known = Vec::new();
        let mut old_names = Vec::from_iter(self.private.renamed.remove(path));
        for (number, witness) in identities {
            let Some(before) = index.ignored(number)? else { continue };
            known.push(number);
            if has_moved(&before, path, vfs.created_ns(&witness))
                || is_exchanged(vfs, index, &before.path, path)?
            {
                old_names.push(before.path);
            }
        }
        let may_be_untraced = !is_familiar
            && self.untraced.is_looking(vfs, path, stat)
            && old_names.is_empty()
            && self.git_dirs.around(path.as_bytes()).is_none()
            && !is_journal_of_synced(index, path)?;
        if !was_named && !may_be_untraced && old_names.is_empty() && known.is_empty() {
            return Ok(false);
        }
        let synced = index.entry(path)?.filter(Entry::is_present);
        let has_news = synced.as_ref().is_none_or(|entry| !entry.still_has(stat));
        // Programs save a synced file by way of an ignored one.
        let is_save = |old: &RelPath| {
            synced.is_some() && is_named_for(old, path) && (is_fresh(vfs, path) || is_of_rsync(old, path))
        };
        let is_other = has_news || synced.as_ref().is_some_and(|entry| entry.is_other_dir(stat));
        let has_moved = is_other && old_names.iter().any(|old| !is_draft_of(old, path) && !is_save(old));
        // A file with an ignored inode is no copy of the synced one, whatever its size and time.
        let is_replaced = |entry: &Entry| entry.stat.is_some_and(|was| was.inode != stat.inode);
        let synced = synced.filter(|entry| !(known.contains(&stat.inode) && is_replaced(entry)));
        let is_private = !is_released
            && (was_named && has_news
                || has_moved
                || may_be_untraced && self.is_untraced(vfs, index, (path, stat), synced)?);
        if is_private && (has_moved || !was_named) {
            self.edits.values_mut().for_each(|edit| _ = edit.arrived.insert(path.clone()));
        }
        if is_private {
            self.private.paths.insert(path.clone(), 0);
            self.private.is_changed = true;
            self.note_ignored(vfs, index, path, stat)?;
        } else if vfs.stat(path).is_ok_and(|is| is.inode == stat.inode) {
            // A file that has moved on meanwhile could not be recognised, and is judged again under its next name.
            known.iter().try_for_each(|number| index.remove_ignored(*number))?;
        }
        Ok(is_private)
    }

    /// Whether a path may have been ignored under another name, although nothing has reported a rename.
    fn is_untraced(
        &mut self,
        vfs: &impl Vfs,
        index: &mut Index,
        found: (&RelPath, &Stat),
        synced: Option<Entry>,
    ) -> Result<bool, IndexError> {
        let mut untraced = std::mem::take(&mut self.untraced);
        let is_ignored = |path: &RelPath, kind: Kind| {
            self.ignores_at_any_depth(path, kind == Kind::Dir) || self.was_named(path, kind == Kind::Dir)
        };
        let answer = untraced.may_have_been_ignored(vfs, index, found, synced, &is_ignored);
        self.untraced = untraced;
        answer
    }

    /// Whether the rules of the last scan, or any since then, name a path or a directory above it.
    fn was_named(&self, path: &RelPath, is_dir: bool) -> bool {
        let lapsed = self.lapsed.rules_for(&self.now, path);
        lapsed.iter().chain([&self.former]).any(|files| self.covers(files, path, is_dir))
    }

    /// Whether the default list has kept a path out, until a `!pattern` named it since the last scan.
    fn was_listed(&self, path: &RelPath, is_dir: bool) -> bool {
        let has_new_exception = |(step, is_dir)| {
            may_name(step, is_dir)
                && self.former.verdict(step, is_dir).is_none()
                && self.now.verdict(step, is_dir).is_some()
        };
        self.was_scanned && !self.is_in_git_dir(path) && steps(path.as_bytes(), is_dir).any(has_new_exception)
    }

    /// Returns the private paths that exist, and that no rule names.
    pub(crate) fn private_paths(&self) -> impl Iterator<Item = &RelPath> {
        self.private.paths.iter().filter(|(_, misses)| **misses == 0).map(|(path, _)| path)
    }

    /// Makes a path private, although this folder has never ignored it.
    pub(crate) fn keep_private(&mut self, path: RelPath) {
        self.private.paths.insert(path, 0);
        self.private.is_changed = true;
    }

    /// Releases the private paths at and below `top`, and returns them.
    pub(crate) fn release(&mut self, top: &RelPath) -> Vec<RelPath> {
        let paths = self.private.below(Some(top));
        paths.iter().for_each(|path| self.private.release(path));
        paths
    }

    /// Lets a file of the space have the name of a private one that is gone.
    pub(crate) fn make_way(&mut self, vfs: &impl Vfs, path: &RelPath) {
        if !self.private.paths.is_empty() {
            for at in path.ancestors().chain([path.clone()]) {
                if self.private.paths.get(&at).is_some_and(|misses| *misses > 0) && is_gone(vfs, &at) {
                    self.private.is_changed |= self.private.paths.remove(&at).is_some();
                }
            }
        }
    }

    /// Forgets the ignored paths in a scanned part that are gone, and the private ones that a rule names again.
    /// Returns whether the index has changed.
    pub(crate) fn review(
        &mut self,
        vfs: &impl Vfs,
        index: &mut Index,
        top: Option<&RelPath>,
    ) -> Result<bool, IndexError> {
        self.review_private(vfs, top);
        let mut stale = index.left_out(top)?;
        stale.retain(|(path, is_dir)| is_gone(vfs, path) || !self.ignores(path, *is_dir));
        for (path, is_dir) in stale.iter().filter(|(path, _)| is_gone(vfs, path)) {
            self.untraced.note_loss(path, *is_dir);
        }
        for (path, _) in &stale {
            index.remove_left_out(path)?;
            self.forget_if_synced(vfs, index, path)?;
        }
        Ok(!stale.is_empty())
    }

    /// Forgets that a path was ignored, if it is as the space has it. A rename must not make it private.
    fn forget_if_synced(
        &mut self,
        vfs: &impl Vfs,
        index: &mut Index,
        path: &RelPath,
    ) -> Result<(), IndexError> {
        let Ok(stat) = vfs.stat(path) else { return Ok(()) };
        let is_synced =
            |entry: Entry| entry.is_present() && entry.still_has(&stat) && !entry.is_other_dir(&stat);
        if self.ignores_at_any_depth(path, stat.kind == Kind::Dir)
            || !index.entry(path)?.is_some_and(is_synced)
        {
            return Ok(());
        }
        for (number, _) in self.private.identities(vfs, path, &stat) {
            if index.ignored(number)?.is_some_and(|it| it.path == *path) {
                index.remove_ignored(number)?;
            }
        }
        Ok(())
    }

    fn review_private(&mut self, vfs: &impl Vfs, top: Option<&RelPath>) {
        for path in self.private.below(top) {
            let before = self.private.paths.remove(&path).unwrap_or(0);
            let misses =
                if is_gone(vfs, &path) { before + u8::from(before == 0 || top.is_none()) } else { 0 };
            if misses < MISSES_MAX && !self.covers(&self.now, &path, is_dir(vfs, &path)) {
                self.private.paths.insert(path, misses);
            } else {
                self.private.is_changed = true;
            }
        }
    }

    /// Forgets the inodes that two full scans have not met. One may miss a directory that moves meanwhile.
    pub(crate) fn forget_unmet(&mut self, index: &mut Index) -> Result<(), IndexError> {
        let Private { unmet, long_unmet, .. } = &mut self.private;
        unmet.intersection(long_unmet).try_for_each(|inode| index.remove_ignored(*inode))?;
        *long_unmet = std::mem::replace(unmet, index.ignored_inodes()?);
        Ok(())
    }
}

/// Whether a file belongs to a synced database, which would be torn without it.
fn is_journal_of_synced(index: &mut Index, path: &RelPath) -> Result<bool, IndexError> {
    let Some(database) = database_of(path.as_bytes()) else { return Ok(false) };
    Ok(index.entry(&database)?.is_some_and(|entry| entry.content.size() > 0))
}

/// Whether an ignored inode is at `path` now.
fn has_moved(before: &IgnoredInode, path: &RelPath, created_ns: Option<i64>) -> bool {
    is_same_inode(before, path, created_ns) && before.path != *path
}

/// File systems use the number of a removed inode again.
pub(super) fn is_same_inode(before: &IgnoredInode, path: &RelPath, created_ns: Option<i64>) -> bool {
    before.created_ns.map_or(before.path.name() == path.name(), |at| created_ns == Some(at))
}

/// Whether `old` has the inode that was synced at `path`. That shows a swap, also without times of creation.
fn is_exchanged(
    vfs: &impl Vfs,
    index: &mut Index,
    old: &RelPath,
    path: &RelPath,
) -> Result<bool, IndexError> {
    let synced = index.entry(path)?.and_then(|entry| entry.stat).filter(|was| was.inode != 0);
    Ok(old != path && synced.is_some_and(|was| vfs.stat(old).is_ok_and(|is| is.inode == was.inode)))
}

fn is_draft_of(old: &RelPath, new: &RelPath) -> bool {
    old.name() != new.name() && is_draft_name(old)
}

pub(super) fn is_draft_name(path: &RelPath) -> bool {
    has_saving_ending(path) || may_name(path.as_bytes(), false)
}

/// Whether a directory has a name such as `tmp` or `.temp`.
pub(super) fn is_for_drafts(dir: &RelPath) -> bool {
    let mut words = dir.name().split(|byte| !byte.is_ascii_alphabetic());
    words.any(|word| word.eq_ignore_ascii_case(b"tmp") || word.eq_ignore_ascii_case(b"temp"))
}

/// Whether a name contains another one of its directory.
fn is_named_for(old: &RelPath, new: &RelPath) -> bool {
    old.parent() == new.parent() && old.name().windows(new.name().len()).any(|part| part == new.name())
}

/// Whether a name is that under which rsync writes a file, however long that takes: `.plan.md.x7Qa3b`.
fn is_of_rsync(old: &RelPath, new: &RelPath) -> bool {
    let rest = old.name().strip_prefix(&[b".", new.name(), b"."].concat()[..]);
    rest.is_some_and(|rest| rest.len() == 6 && !rest.iter().all(u8::is_ascii_lowercase))
}

/// Whether a file was created just before its last rename.
fn is_fresh(vfs: &impl Vfs, path: &RelPath) -> bool {
    vfs.stat(path).is_ok_and(|stat| {
        let age_ns = stat.ctime_ns.saturating_sub(vfs.created_ns(path).unwrap_or(stat.mtime_ns));
        stat.kind == Kind::File && (0..DRAFT_NS).contains(&age_ns)
    })
}

pub(super) fn is_dir(vfs: &impl Vfs, path: &RelPath) -> bool {
    vfs.stat(path).is_ok_and(|stat| stat.kind == Kind::Dir)
}
