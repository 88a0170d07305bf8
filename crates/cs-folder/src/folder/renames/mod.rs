//! Finds the renames among the changes of a scan.
//!
//! A rename needs evidence, since edits of other devices will follow it. The new path must have the
//! inode of the old one. File systems use the number of a removed inode again, so one of these must
//! hold too:
//! - The size and the modification time are the same.
//! - The inode was created before it was last seen under the old name.
//! - It is a directory, and a file or the `.cosync` of an inner folder was renamed with it.
//!
//! Many programs save a file by renaming: the old text to a backup, or a new text over the file.
//! That is an edit, and no rename.

mod groups;
pub(crate) mod handover;
pub(crate) mod inodes;
mod moving;
mod unreported;

use std::collections::{BTreeMap, BTreeSet};

use crate::disk::Vfs;
use crate::folder::spelling::Listing;
use crate::ignore::IgnoreRules;
use crate::index::Index;
use crate::index::record::Entry;
use crate::values::names::{has_saving_ending, is_reserved};
use crate::values::{Content, FolderError, Kind, RESERVED, RelPath, Stat, Version};

/// Two scans may each see one half of a rename. The first half is remembered for this long.
const REMEMBERED_MS: u64 = 2_000;

/// The most halves of each kind that wait for their other half. They take about 30 MB. Unchanged
/// files need no room here, since `inodes` finds both halves at once.
const HALVES_MAX: usize = 1 << 16;

/// A file, link or directory to which a user gave another name.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Renamed {
    /// The old name. Another file may have it now.
    pub from: RelPath,
    /// The versions that it held under the old name.
    pub versions: Vec<Version>,
    /// The new name.
    pub to: RelPath,
    /// Its content under the new name.
    pub content: Content,
    /// `Some` if it is a directory, and another one has its old name. No change of that name is reported then.
    /// It has the versions of the other one under its former name, if that rename is known.
    pub successor: Option<Vec<Version>>,
}

impl Renamed {
    /// Creates the rename of a file.
    pub fn of_file(from: RelPath, versions: Vec<Version>, to: RelPath, content: Content) -> Self {
        Self { from, versions, to, content, successor: None }
    }
}

/// The halves of possible renames, by inode.
#[derive(Debug, Default)]
pub(crate) struct Renames {
    /// Whether this scan can find renames. The first scan of a folder cannot.
    is_looking: bool,
    came: BTreeMap<u64, Came>,
    left: BTreeMap<u64, Left>,
    /// The inodes that have both halves.
    matched: BTreeSet<u64>,
    /// The directories whose files were renamed, by [`hash_of_names`].
    carried: BTreeSet<[u8; 16]>,
    /// The directories whose place another has taken, each with whether the search for its new name has ended.
    replaced: BTreeMap<RelPath, bool>,
    /// The paths at which a file with the same content and time has taken the place of another, and when. That is no
    /// change, unless it turns out to be a rename.
    twins: BTreeMap<RelPath, u64>,
    /// The directories that were reported since the core last had answered all changes.
    pub(crate) reported: BTreeMap<u64, RelPath>,
}

#[derive(Debug)]
struct Came {
    path: RelPath,
    unix_ms: u64,
    /// Whether it replaced a file, just after it had appeared under another name.
    is_save: bool,
    /// A new directory is never forgotten during a scan: its old name is reported last.
    is_dir: bool,
    /// The inode that had the path before, or 0.
    replaced: u64,
}

#[derive(Debug)]
struct Left {
    path: RelPath,
    unix_ms: u64,
    stat: Stat,
    versions: Vec<Version>,
    /// See [`Renamed::successor`].
    successor: Option<Vec<Version>>,
}

impl Renames {
    /// Notes that a path has changed from `before`. `now` is `None` if it is missing.
    pub(crate) fn note(&mut self, path: &RelPath, before: &Entry, now: Option<&Stat>, unix_ms: u64) {
        let [old, new] = [before.stat.as_ref(), now].map(|stat| stat.map_or(0, |stat| stat.inode));
        if self.is_looking && now.is_some_and(|now| before.is_other_dir(now)) {
            self.replaced.insert(path.clone(), false);
        }
        if !self.is_looking || old == new {
            return;
        }
        if let Some(stat) = before.stat.filter(|_| old != 0 && !before.versions.is_empty()) {
            let successor = now.is_some_and(|now| before.is_other_dir(now)).then(Vec::new);
            let (path, versions) = (path.clone(), before.versions.clone());
            self.left.insert(old, Left { path, unix_ms, stat, versions, successor });
        }
        if new != 0 {
            let is_save = old != 0 && self.came.contains_key(&new);
            let is_dir = now.is_some_and(|stat| stat.kind == Kind::Dir);
            self.came.insert(new, Came { path: path.clone(), unix_ms, is_save, is_dir, replaced: old });
        }
        for inode in [old, new] {
            if self
                .left
                .get(&inode)
                .zip(self.came.get(&inode))
                .is_some_and(|(left, came)| left.path != came.path)
            {
                self.matched.insert(inode);
            }
        }
    }

    /// The same for a file or link that equals `before` in all that is synced.
    pub(crate) fn note_twin(&mut self, path: &RelPath, before: &Entry, now: &Stat, unix_ms: u64) {
        if self.is_looking && now.kind != Kind::Dir && before.stat.is_some_and(|it| it.inode != now.inode) {
            self.note(path, before, Some(now), unix_ms);
            self.twins.insert(path.clone(), unix_ms);
        }
    }

    /// Whether [`Self::take`] may have a rename for which no change was reported.
    pub(crate) fn has_twins(&self) -> bool {
        let is_twin = |inode| self.came.get(inode).is_some_and(|it| self.twins.contains_key(&it.path));
        !self.twins.is_empty() && self.matched.iter().any(is_twin)
    }

    /// Forgets the halves that are too old. Call this between scans.
    pub(crate) fn forget_old(&mut self, unix_ms: u64) {
        self.came.retain(|_, came| came.unix_ms.abs_diff(unix_ms) < REMEMBERED_MS);
        self.left.retain(|_, left| left.unix_ms.abs_diff(unix_ms) < REMEMBERED_MS);
        self.twins.retain(|_, at| at.abs_diff(unix_ms) < REMEMBERED_MS);
        if self.came.is_empty() {
            self.carried.clear();
        }
    }

    /// Notes the directories that may have been renamed with a file.
    fn note_carried(
        &mut self,
        index: &mut Index,
        from: &RelPath,
        to: &RelPath,
        unix_ms: u64,
    ) -> Result<(), FolderError> {
        let (mut from, mut to) = (from.clone(), to.clone());
        while from.name() == to.name()
            && let Some(dirs) = from.parent().zip(to.parent())
            && self.carried.insert(hash_of_names(&dirs.0, &dirs.1))
        {
            (from, to) = dirs;
            // The scan that has met the new name may have ended with a crash.
            let Some(Stat { inode: inode @ 1.., .. }) = index.entry(&to)?.and_then(|it| it.stat) else {
                continue;
            };
            let has_left = self.left.get(&inode).is_some_and(|it| it.path == from);
            if has_left || index.entry(&from)?.and_then(|it| it.stat).is_some_and(|it| it.inode == inode) {
                let came = Came { path: to.clone(), unix_ms, is_save: false, is_dir: true, replaced: 0 };
                self.came.entry(inode).or_insert(came);
                self.matched.extend(has_left.then_some(inode));
            }
        }
        Ok(())
    }

    /// Prepares the search for renames in a scan that begins now.
    pub(crate) fn begin_scan(
        &mut self,
        index: &mut Index,
        is_copy: bool,
        unix_ms: u64,
    ) -> Result<(), FolderError> {
        self.forget_old(unix_ms);
        // In a copy of the folder, all inodes are new.
        self.is_looking = !is_copy && !index.page(&[], 1)?.is_empty();
        Ok(())
    }

    /// Returns the renames that scans have found since the last call.
    pub(crate) fn take(&mut self, vfs: &impl Vfs, index: &mut Index) -> Result<Vec<Renamed>, FolderError> {
        self.note_successors();
        let mut renames = Vec::new();
        // Files show which directories have moved, so they come first.
        let is_file = |inode: &u64| self.left.get(inode).is_none_or(|it| it.stat.kind != Kind::Dir);
        let mut files = Vec::from_iter(self.matched.extract_if(.., is_file)).into_iter();
        while let Some(inode) = files.next().or_else(|| self.matched.pop_first()) {
            let Some(left) = self.left.remove(&inode) else { continue };
            let Some(Came { path: to, is_save, unix_ms, .. }) = self.came.remove(&inode) else { continue };
            let Left { path: from, stat: was, versions, successor, .. } = left;
            let Some(Entry { stat: Some(is), content, .. }) = index.entry(&to)? else { continue };
            let is_saving = was.kind == Kind::File && (is_save || is_saving_name(&from, &to));
            if !is_saving && self.is_same_inode(vfs, (&from, &was), (&to, &is)) {
                self.note_carried(index, &from, &to, unix_ms)?;
                self.replaced.remove(&from);
                renames.push(Renamed { from, versions, to, content, successor });
            }
        }
        if self.came.len() > HALVES_MAX {
            self.came.retain(|_, came| came.is_dir);
        }
        if self.left.len() > HALVES_MAX {
            self.left.clear();
            self.twins.clear();
        }
        Ok(renames)
    }

    /// Notes that a scan has looked for the new name of a replaced directory.
    pub(crate) fn note_searched(&mut self, dir: &RelPath) {
        self.replaced.entry(dir.clone()).and_modify(|is_searched| *is_searched = true);
    }

    /// Notes a replaced directory whose new name cannot be found.
    pub(crate) fn note_lost(&mut self, dir: &RelPath) {
        self.replaced.insert(dir.clone(), true);
    }

    /// Whether a synced path has just lost this inode.
    pub(crate) fn has_left(&self, inode: u64) -> bool {
        self.left.contains_key(&inode)
    }

    /// Returns the replaced directories that have no new name. Call [`Self::take`] first.
    pub(crate) fn take_replaced(&mut self) -> Vec<RelPath> {
        self.replaced.extract_if(.., |_, is_searched| *is_searched).map(|(dir, _)| dir).collect()
    }

    /// Tells each replaced directory which renamed one has taken its place.
    fn note_successors(&mut self) {
        for inode in &self.matched {
            let Some((came, left)) = self.came.get(inode).zip(self.left.get(inode)) else { continue };
            let versions = left.versions.clone();
            if let Some(Left { successor: Some(successor), .. }) = self.left.get_mut(&came.replaced) {
                *successor = versions;
            }
        }
    }

    fn is_same_inode(
        &self,
        vfs: &impl Vfs,
        (from, was): (&RelPath, &Stat),
        (to, is): (&RelPath, &Stat),
    ) -> bool {
        let is_unchanged = match was.kind {
            Kind::Dir => self.carried.contains(&hash_of_names(from, to)) || is_inner_folder(vfs, to),
            _ => was.may_be_copy(is),
        };
        let is_as_old = |created| match was.kind {
            Kind::Dir => created == was.ctime_ns,
            _ => created <= was.ctime_ns,
        };
        (was.kind, was.inode) == (is.kind, is.inode)
            && (is_unchanged || vfs.created_ns(to).is_some_and(is_as_old))
    }
}

/// Whether a directory has a `.cosync`. That counts only on a disk without times of creation.
fn is_inner_folder(vfs: &impl Vfs, dir: &RelPath) -> bool {
    vfs.created_ns(dir).is_none()
        && RelPath::under(Some(dir), RESERVED.as_bytes()).is_ok_and(|it| vfs.stat(&it).is_ok())
}

/// Whether another directory seems to have taken a name, in a copy of the folder or on a disk with neither inodes
/// nor times of creation. Only its entries can show that there.
pub(crate) fn has_other_entries(
    vfs: &impl Vfs,
    rules: &mut IgnoreRules,
    dir: &RelPath,
    listing: &Listing,
    is_copy: bool,
) -> bool {
    let has_inodes = listing.found.values().any(|stat| stat.inode != 0);
    if listing.found.is_empty() || !is_copy && (has_inodes || vfs.created_ns(dir).is_some()) {
        return false;
    }
    let mut is_left_out = |path: &RelPath, is_dir| {
        is_reserved(path) || rules.ignores(path, is_dir) || rules.listed(vfs, path, is_dir).is_some()
    };
    let mut synced = Listing { found: listing.found.clone(), known: listing.known.clone() };
    synced
        .found
        .retain(|path, is| listing.known.contains_key(path) || !is_left_out(path, is.kind == Kind::Dir));
    if is_copy {
        // An older backup has other entries too, but only names that the index has met.
        return synced.found.keys().any(|it| !synced.known.contains_key(it))
            && is_discontinued(&synced, None);
    }
    is_discontinued(&synced, renamed_last_at(vfs, dir))
}

/// Returns when a directory was renamed, or got other permissions, if that was after the last change of its entries.
pub(crate) fn renamed_last_at(vfs: &impl Vfs, dir: &RelPath) -> Option<i64> {
    let (written_ns, changed_ns) = vfs.times_of_dir(dir)?;
    (changed_ns > written_ns).then_some(changed_ns)
}

/// Whether a directory has lost a name and kept nothing. If it was renamed last, any earlier change is enough.
fn is_discontinued(Listing { found, known }: &Listing, renamed_ns: Option<i64>) -> bool {
    let known = || known.iter().filter_map(|(path, entry)| Some((path, entry.stat?)));
    let known_files = || known().map(|(_, was)| was).filter(|was| was.kind == Kind::File);
    let files = found.values().filter(|is| is.kind == Kind::File);
    let files = BTreeSet::from_iter(files.map(|is| (is.size, is.mtime_ns)));
    let has_kept_file = known_files().any(|was| files.contains(&(was.size, was.mtime_ns)));
    let has_kept_dir = known().any(|(path, was)| was.kind == Kind::Dir && found.contains_key(path));
    let has_lost_name = known().any(|(path, _)| !found.contains_key(path));
    let Some(renamed_ns) = renamed_ns else { return has_lost_name && !has_kept_file && !has_kept_dir };
    let was_other = |(path, was): (&RelPath, Stat)| {
        found
            .get(path)
            .is_some_and(|is| is.kind == Kind::File && !was.may_be_copy(is) && is.mtime_ns < renamed_ns)
    };
    // All entries are new in a directory that a scan meets for the first time.
    let has_new_name = (1..found.len()).contains(&known().count());
    has_lost_name
        || has_new_name
        || known().any(was_other)
        || !has_kept_file && known_files().next().is_some()
}

fn hash_of_names(from: &RelPath, to: &RelPath) -> [u8; 16] {
    blake3::hash(&[from.as_bytes(), to.as_bytes()].join(&0)).as_bytes().as_chunks().0[0]
}

/// Returns the stat that the index stores for a path. A directory has no `ctime_ns`, so it gets
/// the time of its creation there.
pub(crate) fn stat_to_store(vfs: &impl Vfs, path: &RelPath, stat: Stat) -> Stat {
    match stat.kind {
        Kind::Dir => Stat { ctime_ns: vfs.created_ns(path).unwrap_or(0), ..stat },
        _ => stat,
    }
}

/// Whether one name is that of a backup or temporary file for the other, such as `plan.md~` or
/// `plan.bak` for `plan.md`.
fn is_saving_name(a: &RelPath, b: &RelPath) -> bool {
    let is_for = |extra: &RelPath, file: &RelPath| {
        let stem = file.name().split(|byte| *byte == b'.').find(|part| !part.is_empty()).unwrap_or_default();
        let name = extra.name().strip_prefix(b".").unwrap_or(extra.name());
        name.starts_with(stem) && has_saving_ending(extra) && !has_saving_ending(file)
    };
    is_for(a, b) || is_for(b, a)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each entry is a name and a time. The time 0 makes a directory.
    fn listing(known: &[(&str, i64)], found: &[(&str, i64)]) -> Listing {
        let entry = |&(name, mtime_ns): &(&str, i64)| {
            let kind = if mtime_ns == 0 { Kind::Dir } else { Kind::File };
            let stat = Stat { kind, size: 0, mtime_ns, ctime_ns: 0, inode: 0, foreign: false, mode: 0 };
            (RelPath::new(name).expect("a path"), stat)
        };
        let indexed = |(path, stat)| (path, Entry { stat: Some(stat), ..Entry::tombstone(Vec::new()) });
        Listing {
            known: known.iter().map(entry).map(indexed).collect(),
            found: found.iter().map(entry).collect(),
        }
    }

    #[test]
    fn without_inodes_and_ages_a_directory_is_known_by_its_entries() {
        let verdicts = |known, found| [None, Some(10)].map(|it| is_discontinued(&listing(known, found), it));
        assert_eq!(verdicts(&[("a", 1), ("b", 2)], &[("secret", 3)]), [true, true]);
        assert_eq!(verdicts(&[("a", 1), ("b", 2)], &[("renamed", 1), ("new", 3)]), [false, true]);
        assert_eq!(verdicts(&[("a", 1)], &[("a", 2)]), [false, true]);
        assert_eq!(verdicts(&[("a", 1), ("sub", 0)], &[("sub", 0)]), [false, true]);
        assert_eq!(verdicts(&[("sub", 0)], &[("sub", 0), ("new", 3)]), [false, true]);
        assert_eq!(verdicts(&[("a", 1), ("b", 2)], &[("a", 1), ("b", 3)]), [false, true]);
        assert_eq!(verdicts(&[("a", 1), ("b", 2)], &[("a", 1), ("b", 11)]), [false, false]);
        assert_eq!(verdicts(&[], &[("new", 3)]), [false, false]);
    }
}
