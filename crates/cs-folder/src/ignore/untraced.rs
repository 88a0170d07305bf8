//! Finds the new paths that may have been ignored, if the system has reported no renames.
//!
//! Nothing reports them while cosync is stopped. Only Linux reports all, and a scan can overtake that. No scan
//! enters an ignored directory, and a save can change the inode of an ignored file. So only times are left as
//! evidence. A new path stays private if it has come from somewhere else, and something ignored has changed,
//! vanished or been replaced meanwhile.
//!
//! A file that was made and written in one go has no such past. It is a new file, like any copy.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::disk::Vfs;
use crate::disk::stubs::is_gone;
use crate::disk::vfs::visit_below;
use crate::ignore::lost::{Found, find_ignored};
use crate::ignore::private::{DRAFT_NS, is_draft_name, is_for_drafts};
use crate::index::Index;
use crate::index::ignored::IgnoredInode;
use crate::index::record::Entry;
use crate::values::{IndexError, Kind, RESERVED, RelPath, Stat, to_ns};

/// The key of [`Looks`] in the index.
const KEY: &str = "times of the last scans";

/// The times that one rename gives to a file and to its directory differ by less than this.
const TICK_NS: i64 = 20_000_000;

/// A scan meets a changed path within this time.
const REPORTED_NS: i64 = 2_000_000_000;

/// When the last scans began, in nanoseconds since 1970.
#[derive(Clone, Copy, Debug)]
struct Looks {
    full_ns: i64,
    any_ns: i64,
}

/// What may have left the ignored paths since the last scan.
#[derive(Debug, Default)]
struct Exits {
    /// When this was found out.
    as_of_ns: i64,
    dirs: BTreeSet<RelPath>,
    /// When each directory at and below these has changed, once that was needed.
    changes: Option<Vec<(i64, RelPath)>>,
    /// The last of these in a directory that an earlier scan has met.
    last_known_ns: Option<i64>,
    /// The ignored paths that have vanished, and whose new names are not known. Each has whether it is a directory.
    lost: BTreeMap<RelPath, bool>,
    /// When a new file last took the name of an ignored one.
    reused_ns: i64,
    is_searched: bool,
    /// The [`identity`] of each synced path, once that was needed.
    synced: Option<BTreeSet<Identity>>,
}

/// Whether a path has come from somewhere else.
#[derive(Clone, Copy, Debug)]
enum Arrival {
    /// It was there at the last scan, under another name.
    Old { since_ns: i64 },
    /// It is newer than that scan, and may have been renamed ever since its creation.
    Renamed { since_ns: i64 },
    /// The same, but only between these times, right after its creation. Most such files come from an ordinary save.
    Fresh { since_ns: i64, at_ns: i64 },
    /// It was written while nothing looked. Without a time of creation, that hides its age.
    Unknown,
}

#[derive(Debug, Default)]
pub(crate) struct Untraced {
    /// `None` until a scan has left out a path.
    looks: Option<Looks>,
    /// Whether the system reports all renames at present.
    pub(crate) is_watched: bool,
    /// Whether a full scan has begun since the start, and since the system last lost events.
    has_looked: bool,
    /// Whether the scan under way is that one.
    follows_gap: bool,
    /// The time until which the system's reports have arrived.
    reported_ns: i64,
    /// Whether an ignored path has just left, and the time until which scans may first meet that.
    has_exit: bool,
    exit_until_ns: i64,
    is_full: bool,
    began_ns: Option<i64>,
    now_ns: i64,
    /// When a scan last began that found an ignored path gone. The new name may be left for a later scan.
    lost_before_ns: i64,
    /// The same for an ignored file that the scan has not met under another name.
    file_lost_before_ns: i64,
    /// The same as [`Exits::reused_ns`], for the files that scans have met.
    reused_ns: i64,
    /// The former names of the ignored paths that the scan under way has met.
    moved: BTreeSet<RelPath>,
    exits: Option<Exits>,
    /// Scans have judged the paths up to this time, although the index does not know them. A full scan ends that.
    forgotten_until_ns: Option<i64>,
    /// Whether the folder is a copy, whose inodes and ctimes show nothing. A full scan ends that.
    pub(crate) is_copy: bool,
    /// The ignored directories that the scan under way is the first to meet.
    new_dirs: BTreeSet<RelPath>,
    /// The files that a folder inside this one has placed since the last full scan.
    placed: BTreeMap<RelPath, Identity>,
}

impl Untraced {
    pub(super) fn load(index: &mut Index) -> Result<Self, IndexError> {
        let looks = match index.meta(KEY)?.unwrap_or_default().as_chunks().0 {
            [full, any] => {
                Some(Looks { full_ns: i64::from_le_bytes(*full), any_ns: i64::from_le_bytes(*any) })
            }
            _ => None,
        };
        Ok(Self { looks, ..Self::default() })
    }

    /// Goes on from the last time at which the folder has worked, if the index does not know its last scans.
    pub(super) fn resume(&mut self, worked_until_ns: i64, is_older_index: bool) {
        if is_older_index || self.looks.is_none() {
            self.looks = Some(Looks { full_ns: worked_until_ns, any_ns: worked_until_ns });
            self.forgotten_until_ns = Some(worked_until_ns);
        }
    }

    /// Returns the value that the index must get when it is closed.
    pub(crate) fn note(&self) -> Option<(&'static str, Vec<u8>)> {
        let Looks { full_ns, any_ns } = self.looks?;
        Some((KEY, [full_ns.to_le_bytes(), any_ns.to_le_bytes()].concat()))
    }

    pub(super) fn begin_scan(&mut self, is_full: bool) {
        self.is_full = is_full;
        self.follows_gap |= is_full && !std::mem::replace(&mut self.has_looked, true);
        self.began_ns = None;
    }

    /// Notes until when the system has reported renames, and whether it may have missed some.
    pub(super) fn note_report(&mut self, is_whole: bool, as_of_ns: i64) {
        self.has_looked &= is_whole;
        self.reported_ns = as_of_ns;
    }

    /// Notes the report that a path has left the ignored ones. Its next names may be unknown.
    pub(super) fn note_exit(&mut self) {
        self.has_exit = true;
    }

    /// Whether the last scan began too soon after such a report to have met the new name for sure.
    pub(super) fn has_recent_exit(&self) -> bool {
        self.has_exit || self.looks.is_some_and(|looks| looks.any_ns < self.exit_until_ns)
    }

    pub(super) fn note_new_dir(&mut self, dir: &RelPath) {
        self.new_dirs.insert(dir.clone());
    }

    pub(crate) fn set_time(&mut self, unix_ms: u64) {
        self.now_ns = to_ns(unix_ms);
        self.began_ns.get_or_insert(self.now_ns);
        if std::mem::take(&mut self.has_exit) {
            self.exit_until_ns = self.now_ns.saturating_add(REPORTED_NS);
        }
    }

    pub(super) fn note_loss(&mut self, path: &RelPath, is_dir: bool) {
        self.lost_before_ns = self.began_ns.unwrap_or(self.now_ns);
        if !is_dir && !is_draft_name(path) && !self.moved.contains(path) {
            self.file_lost_before_ns = self.lost_before_ns;
        }
    }

    /// Notes that a new file has the name of an ignored one. Other files may have had that name in between.
    pub(super) fn note_reuse(&mut self, path: &RelPath, stat: &Stat) {
        self.reused_ns = self.reused_ns.max(reuse_ns(path, stat, self.now_ns));
    }

    pub(super) fn note_moved(&mut self, from: RelPath) {
        self.moved.insert(from);
    }

    /// Notes a file that a folder inside this one has placed. That looks like a rename.
    pub(crate) fn note_placed(&mut self, path: RelPath, size: u64, mtime_ns: i64) {
        if self.looks.is_some() {
            self.placed.insert(path, Identity::SizeAndTime(size, mtime_ns));
        }
    }

    /// Returns whether the index has changed in a way that must last.
    pub(crate) fn end_scan(&mut self, index: &mut Index, is_full: bool) -> Result<bool, IndexError> {
        let any_ns = self.began_ns.unwrap_or(self.now_ns);
        let before = self.looks;
        self.exits = None;
        self.new_dirs.clear();
        self.moved.clear();
        if is_full {
            self.follows_gap = false;
            (self.forgotten_until_ns, self.is_copy) = (None, false);
            self.placed.clear();
        }
        if before.is_some() || index.has_left_out()? {
            let full_ns = before.filter(|_| !is_full).map_or(any_ns, |looks| looks.full_ns);
            self.looks = Some(Looks { full_ns, any_ns });
        }
        if let Some((key, value)) = self.note() {
            index.put_meta(key, &value)?;
        }
        Ok(before.is_none() && self.looks.is_some())
    }

    /// Whether a path may have come by a rename that nothing has reported, or not yet.
    pub(super) fn is_looking(&self, vfs: &impl Vfs, path: &RelPath, stat: &Stat) -> bool {
        let has_all = self.is_watched && self.has_looked && !self.follows_gap;
        let is_unreported = || changed_ns(vfs, path, stat) > self.reported_ns.saturating_sub(TICK_NS);
        let is_judged = |until_ns| changed_ns(vfs, path, stat) <= until_ns;
        self.looks.is_some()
            && (!has_all || self.has_recent_exit() || is_unreported())
            && !self.forgotten_until_ns.is_some_and(is_judged)
    }

    /// Returns whether a path may have been ignored under another name. `synced` is what it has replaced.
    /// The index keeps the entries of paths that were synced before they were ignored, so those do not count.
    pub(super) fn may_have_been_ignored(
        &mut self,
        vfs: &impl Vfs,
        index: &mut Index,
        (path, stat): (&RelPath, &Stat),
        synced: Option<Entry>,
        is_ignored: &dyn Fn(&RelPath, Kind) -> bool,
    ) -> Result<bool, IndexError> {
        if let Some(looks) = self.looks.filter(|_| self.is_copy) {
            // Any new name may be that of an ignored path which has left.
            let mut exits = self.exits.take().map_or_else(|| Exits::find(vfs, index, self.now_ns), Ok)?;
            let may_have_left = synced.is_none() && exits.has_any_since(vfs, looks.any_ns);
            self.exits = Some(exits);
            return Ok(may_have_left);
        }
        let replaced = synced.and_then(|entry| entry.stat);
        let is_same = |was: Stat| was.inode == stat.inode || stat.kind != Kind::Dir && was.may_be_copy(stat);
        let Some(looks) = self.looks.filter(|_| !replaced.is_some_and(is_same)) else { return Ok(false) };
        let Some(arrival) = arrival(vfs, (looks, self.follows_gap, self.now_ns), path, stat) else {
            return Ok(false);
        };
        if self.placed.get(path) == Some(&Identity::SizeAndTime(stat.size, stat.mtime_ns)) {
            return Ok(false);
        }
        if let Some(old_name) = index.path_of_inode(stat.inode)?.filter(|it| !is_ignored(it, stat.kind)) {
            // A file that is newer than the last scan may only have got the number of a removed one.
            let was = index.entry(&old_name)?.and_then(|entry| entry.stat);
            if matches!(arrival, Arrival::Old { .. } | Arrival::Unknown)
                || was.is_some_and(|was| was.may_be_copy(stat))
            {
                return Ok(false);
            }
        }
        let exits = match self.exits.take() {
            Some(exits) if stat.ctime_ns.min(self.now_ns) <= exits.as_of_ns => exits,
            _ => Exits::find(vfs, index, self.now_ns)?,
        };
        let exits = self.exits.insert(exits);
        let is_save = matches!(arrival, Arrival::Fresh { .. }) && replaced.is_some() && !self.is_full;
        if !is_save {
            exits.search(vfs, index, &self.moved)?;
        }
        let left_before_ns = self.lost_before_ns.max(self.exit_until_ns);
        let reused_ns = self.reused_ns.max(exits.reused_ns);
        let may_have_made_room = |since_ns: i64| since_ns.saturating_sub(TICK_NS) < reused_ns;
        let mut has_exit = |since_ns| since_ns < left_before_ns || exits.has_any_since(vfs, since_ns);
        let may_have_left = match arrival {
            Arrival::Old { since_ns } => {
                has_exit(since_ns) && !exits.is_synced(vfs, index, (path, stat), is_ignored)?
            }
            Arrival::Unknown => {
                // Scans have recorded the inodes of ignored files, but not those inside of ignored directories.
                let may_be_lost_file = stat.inode == 0 || index.ignored(stat.inode)?.is_some();
                let is_renamed = stat.ctime_ns > stat.mtime_ns && replaced.is_none();
                let has_exit = exits.has_lost(Kind::Dir)
                    || is_renamed && (exits.has_lost(Kind::File) || may_have_made_room(stat.ctime_ns))
                    || !exits.lost.is_empty() && may_be_lost_file
                    || exits.last_known_change(vfs, &self.new_dirs) >= looks.any_ns;
                has_exit && !exits.is_synced(vfs, index, (path, stat), is_ignored)?
            }
            Arrival::Renamed { since_ns } => {
                has_exit(since_ns.saturating_sub(TICK_NS)) || may_have_made_room(since_ns)
            }
            Arrival::Fresh { since_ns, at_ns } => {
                let may_be_lost_file = replaced.is_none()
                    && (at_ns.saturating_sub(TICK_NS) < self.file_lost_before_ns
                        || exits.has_lost(Kind::File)
                        || may_have_made_room(since_ns));
                // Listing all ignored directories would slow down each save.
                may_be_lost_file || self.is_full && exits.has_one_within(vfs, since_ns..at_ns)
            }
        };
        // Without a time of creation, a new entry makes an old directory look new.
        let may_be_old_dir = stat.kind == Kind::Dir && vfs.created_ns(path).is_none();
        let has_inner_folder =
            || RelPath::under(Some(path), RESERVED.as_bytes()).is_ok_and(|it| vfs.stat(&it).is_ok());
        let is_synced_dir = may_have_left
            && may_be_old_dir
            && exits.is_synced(vfs, index, (path, stat), is_ignored)?
            && (has_inner_folder() || exits.has_synced_inside(vfs, path) != Some(false));
        Ok(may_have_left && !is_synced_dir)
    }
}

fn changed_ns(vfs: &impl Vfs, path: &RelPath, stat: &Stat) -> i64 {
    match stat.kind {
        Kind::Dir => vfs.times_of_dir(path).map_or(i64::MAX, |(_, changed_ns)| changed_ns),
        _ => stat.ctime_ns,
    }
}

/// Returns when the directory of a path last got or lost an entry. That is not known of the top.
fn last_entry_ns(vfs: &impl Vfs, path: &RelPath) -> i64 {
    path.parent().and_then(|dir| vfs.times_of_dir(&dir)).map_or(i64::MAX, |(written_ns, _)| written_ns)
}

/// Returns the arrival of a file that may have been renamed at any time from its creation until `at_ns`.
fn renamed_until(created_ns: i64, at_ns: i64) -> Arrival {
    if at_ns.saturating_sub(created_ns) < DRAFT_NS {
        Arrival::Fresh { since_ns: created_ns, at_ns }
    } else {
        Arrival::Renamed { since_ns: created_ns }
    }
}

/// Returns the latest time at which a file can have taken the name of an ignored one. 0 for a draft.
fn reuse_ns(path: &RelPath, stat: &Stat, now_ns: i64) -> i64 {
    if stat.kind == Kind::File && !is_draft_name(path) { stat.ctime_ns.min(now_ns) } else { 0 }
}

/// Returns `None` for a path that was made where it is.
fn arrival(
    vfs: &impl Vfs,
    (looks, follows_gap, now_ns): (Looks, bool, i64),
    path: &RelPath,
    stat: &Stat,
) -> Option<Arrival> {
    let (written_ns, changed_ns) = match stat.kind {
        Kind::Dir => vfs.times_of_dir(path)?,
        _ => (stat.mtime_ns, stat.ctime_ns),
    };
    let is_written_since = written_ns.saturating_sub(looks.any_ns) >= TICK_NS;
    let created_ns = match vfs.created_ns(path) {
        None if follows_gap && stat.kind == Kind::File && is_written_since => return Some(Arrival::Unknown),
        created_ns => created_ns.unwrap_or(written_ns),
    };
    let written_ns = written_ns.max(created_ns);
    // On a disk without inodes, a rename may change no time.
    let has_changed = changed_ns >= looks.any_ns || stat.inode == 0;
    let is_renamed = changed_ns > written_ns && changed_ns >= looks.full_ns;
    // A clock that was set back hides the age.
    let is_from_future = created_ns > now_ns.saturating_add(REPORTED_NS)
        && (is_renamed || vfs.created_ns(path).is_some_and(|at| at > changed_ns.saturating_add(TICK_NS)));
    if created_ns < looks.any_ns && has_changed || created_ns < looks.full_ns && is_renamed || is_from_future
    {
        // A scan of other paths may have overtaken the report of this rename, or of an earlier one.
        let unseen_ns = if has_changed { looks.any_ns } else { changed_ns }.saturating_sub(REPORTED_NS);
        Some(Arrival::Old { since_ns: unseen_ns.max(looks.full_ns.saturating_sub(TICK_NS)) })
    } else if !is_renamed {
        let is_written_again = created_ns >= looks.any_ns && changed_ns.saturating_sub(created_ns) >= TICK_NS;
        // The write hides the time of a rename, which cannot be after the last change of the directory.
        let latest_ns = || last_entry_ns(vfs, path).min(changed_ns).max(created_ns);
        (is_written_again && stat.kind == Kind::File).then(|| renamed_until(created_ns, latest_ns()))
    } else {
        Some(renamed_until(created_ns, changed_ns))
    }
}

impl Exits {
    fn find(vfs: &impl Vfs, index: &mut Index, now_ns: i64) -> Result<Self, IndexError> {
        let mut exits = Self { as_of_ns: now_ns, ..Self::default() };
        for (path, is_dir) in index.left_out(None)? {
            if is_gone(vfs, &path) && !is_draft_name(&path) {
                exits.lost.insert(path, is_dir);
            } else if is_dir {
                exits.dirs.insert(path);
            } else if let Ok(stat @ Stat { inode: 1.., .. }) = vfs.stat(&path) {
                let now = IgnoredInode { created_ns: vfs.created_ns(&path), path };
                if index.ignored(stat.inode)?.as_ref() != Some(&now) {
                    exits.reused_ns = exits.reused_ns.max(reuse_ns(&now.path, &stat, now_ns));
                }
            }
        }
        Ok(exits)
    }

    /// Finds the new names of lost paths, unless the scan has `met` them. That lists the whole folder, once.
    fn search(
        &mut self,
        vfs: &impl Vfs,
        index: &mut Index,
        met: &BTreeSet<RelPath>,
    ) -> Result<(), IndexError> {
        self.lost.retain(|path, is_dir| *is_dir || !met.contains(path));
        if self.lost.is_empty() || std::mem::replace(&mut self.is_searched, true) {
            return Ok(());
        }
        for Found { from, to, is_dir } in find_ignored(vfs, index)? {
            self.lost.remove(&from);
            self.dirs.extend(is_dir.then_some(to));
        }
        self.lost.retain(|path, _| !met.contains(path));
        (self.changes, self.last_known_ns) = (None, None);
        Ok(())
    }

    fn has_lost(&self, kind: Kind) -> bool {
        self.lost.values().any(|is_dir| *is_dir == (kind == Kind::Dir))
    }

    /// Whether something may have left at this time or later.
    fn has_any_since(&mut self, vfs: &impl Vfs, since_ns: i64) -> bool {
        !self.lost.is_empty() || self.changes(vfs).last().is_some_and(|(at_ns, _)| *at_ns >= since_ns)
    }

    /// Whether the last change of a directory was at these very times.
    fn has_one_within(&mut self, vfs: &impl Vfs, times_ns: Range<i64>) -> bool {
        let changes = self.changes(vfs);
        let first = changes.partition_point(|(it, _)| *it < times_ns.start.saturating_sub(TICK_NS));
        let mut near =
            changes.iter().skip(first).take_while(|(it, _)| it.saturating_sub(times_ns.end) < TICK_NS);
        near.any(|(_, dir)| !is_for_drafts(dir))
    }

    /// Returns the time of the last change outside of the `new` directories.
    fn last_known_change(&mut self, vfs: &impl Vfs, new: &BTreeSet<RelPath>) -> i64 {
        if self.last_known_ns.is_none() {
            let is_new = |dir: &RelPath| new.contains(dir) || dir.ancestors().any(|it| new.contains(&it));
            let last = self.changes(vfs).iter().rfind(|(_, dir)| !is_new(dir));
            self.last_known_ns = Some(last.map_or(i64::MIN, |(at_ns, _)| *at_ns));
        }
        self.last_known_ns.unwrap_or(i64::MIN)
    }

    /// Returns the oldest change first. The first call lists all ignored directories.
    fn changes(&mut self, vfs: &impl Vfs) -> &[(i64, RelPath)] {
        self.changes.get_or_insert_with(|| {
            let mut dirs = self.dirs.clone();
            for top in &self.dirs {
                visit_below(vfs, top, &mut |path, stat| {
                    dirs.extend((stat.kind == Kind::Dir).then(|| path.clone()));
                });
            }
            let with_time = |dir| vfs.times_of_dir(&dir).map(|(written_ns, _)| (written_ns, dir));
            let mut changes = Vec::from_iter(dirs.into_iter().filter_map(with_time));
            changes.sort();
            changes
        })
    }

    /// Whether a new path is a synced one that was renamed.
    fn is_synced(
        &mut self,
        vfs: &impl Vfs,
        index: &mut Index,
        (path, stat): (&RelPath, &Stat),
        is_ignored: &dyn Fn(&RelPath, Kind) -> bool,
    ) -> Result<bool, IndexError> {
        if self.synced.is_none() {
            let mut synced = BTreeSet::new();
            index.walk(&[], |path, entry| {
                synced
                    .extend(entry.stat.filter(|it| !is_ignored(&path, it.kind)).as_ref().and_then(identity));
                true
            })?;
            self.synced = Some(synced);
        }
        Ok(match identity(stat) {
            Some(identity) => self.has(&identity),
            None => self.has_synced_inside(vfs, path).unwrap_or(true),
        })
    }

    /// Whether a synced path has moved with a directory. `None` if nothing in it could show that.
    fn has_synced_inside(&self, vfs: &impl Vfs, dir: &RelPath) -> Option<bool> {
        let mut inside = Vec::new();
        visit_below(vfs, dir, &mut |_, stat| inside.extend(identity(stat)));
        (!inside.is_empty()).then(|| inside.iter().any(|it| self.has(it)))
    }

    fn has(&self, identity: &Identity) -> bool {
        self.synced.as_ref().is_some_and(|synced| synced.contains(identity))
    }
}

/// What a path keeps in a rename.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Identity {
    Inode(u64),
    SizeAndTime(u64, i64),
}

/// Returns `None` for a directory without an inode, which is known only by its files.
fn identity(stat: &Stat) -> Option<Identity> {
    match (stat.inode, stat.kind) {
        (0, Kind::Dir) => None,
        (0, _) => Some(Identity::SizeAndTime(stat.size, stat.mtime_ns)),
        (inode, _) => Some(Identity::Inode(inode)),
    }
}
