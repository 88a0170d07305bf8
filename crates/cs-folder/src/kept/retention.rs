//! Room for old versions, and the order in which they are removed.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::disk::Vfs;
use crate::index::SourceId;
use crate::index::record::{Entry, Kept, Place};
use crate::kept::packs::Sweep;
use crate::kept::walk::KeptWalk;
use crate::kept::{Keeping, OldVersions, unless_disk_fails};
use crate::values::{FolderError, RelPath, Why, is_reserved};

/// How long old versions are kept. Beyond either limit, the oldest are removed first.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Retention {
    /// The size of all old versions in bytes.
    pub bytes_max: u64,
    /// The time since a version was replaced.
    pub age_max: Duration,
}

impl Default for Retention {
    /// 1 GiB, 30 days.
    fn default() -> Self {
        Self { bytes_max: 1 << 30, age_max: Duration::from_secs(30 * 24 * 3600) }
    }
}

/// Limit for the size of the old versions that may be removed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub enum KeptLimit {
    /// [`Retention::bytes_max`](crate::Retention). The oldest are removed first, without a warning.
    #[default]
    Retention,
    /// A tenth of the disk space that would be free without old versions. If that is less than 1
    /// GiB, the limit is 1 GiB or half of that space, whichever is smaller.
    Share,
    /// This many bytes.
    Bytes(u64),
}

/// Time between the warning and the removal of the last copy of a deleted file, if only the limit
/// requires it.
const NOTICE_MS: u64 = 24 * 3600 * 1000;

/// The time between warning and removal if a new file needs the room, or for the previous version
/// of a file that changed.
const SHORT_NOTICE_MS: u64 = 10 * 60 * 1000;

/// A search for room that found none is not repeated within this time, since it reads all rows.
const IN_VAIN_MS: u64 = 5_000;

/// Free space that downloads leave on the disk, so that users can still write.
const SPARE_BYTES: u64 = 1 << 20;

/// A small download need not leave all of `SPARE_BYTES`, only this many times its own size.
const SMALL_SHARE: u64 = 16;

/// A file takes at least this much room on most disks.
const BLOCK_BYTES: u64 = 4096;

/// What is lost if a kept version is removed, from the least to the greatest loss.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Worth {
    /// Nothing: the folder has the same bytes elsewhere.
    Copy,
    /// Nothing now: the path still has this content. A merge may need the copy after the next edit.
    Base,
    /// A version between two others that are kept.
    Between,
    /// The version before the last change of a file.
    Previous,
    /// The last copy on this device of a deleted file.
    Last,
}

/// The size of the old versions, and warnings about them.
#[derive(Debug, Default)]
pub(crate) struct KeptRoom {
    pub(crate) limit: KeptLimit,
    /// The size of the plain files among the old versions.
    pub(crate) bytes: u64,
    /// The Unix time in milliseconds of the last search for room that found none, and the most
    /// bytes for which another search is useless.
    in_vain: Option<(u64, u64)>,
    /// The limit is checked again when the old versions exceed this many bytes.
    pub(crate) look_above: u64,
    /// Warnings about versions that will be removed, and that are nowhere else on this device.
    pub(crate) warned: BTreeMap<SourceId, Warning>,
    /// The warning about previous versions of files that changed. One warning covers all of them,
    /// so that a full disk delays many new files only once.
    previous: Option<Notice>,
    /// The wall clock in Unix milliseconds, as a caller last passed it.
    pub(crate) unix_ms: u64,
    /// Whether the list of old versions may lack lines.
    pub(crate) is_list_behind: bool,
    /// Whether a version was removed since the length of the list was last checked.
    pub(crate) has_removed: bool,
    /// The fields of the [`Event::Expired`](crate::Event) that is due.
    pub(crate) expired_ms: Option<u64>,
    pub(crate) is_tight: bool,
}

/// A warning that a version of a file will be removed.
#[derive(Debug)]
pub(crate) struct Warning {
    path: RelPath,
    worth: Worth,
    notice: Notice,
}

/// The times of a warning, in Unix milliseconds.
#[derive(Clone, Copy, Debug)]
struct Notice {
    /// When the user was warned.
    since_ms: u64,
    /// When the removal was last needed.
    asked_ms: u64,
}

impl Notice {
    fn at(unix_ms: u64) -> Self {
        Self { since_ms: unix_ms, asked_ms: unix_ms }
    }

    /// Notes that the removal is still needed. Returns the milliseconds since the warning.
    fn ask(&mut self, unix_ms: u64) -> u64 {
        self.asked_ms = unix_ms;
        unix_ms.saturating_sub(self.since_ms)
    }

    fn has_reason(&self, unix_ms: u64) -> bool {
        unix_ms.saturating_sub(self.asked_ms) <= 2 * SHORT_NOTICE_MS
    }
}

impl KeptRoom {
    /// Ends the warning about a path that has a file again.
    pub(crate) fn is_back(&mut self, path: &RelPath) {
        self.warned.retain(|_, warning| warning.path != *path);
    }

    /// Ends the wait before previous versions are removed, since the user has agreed.
    pub(crate) fn waive_warning(&mut self, unix_ms: u64) {
        self.previous = Some(Notice { since_ms: 0, asked_ms: unix_ms });
        self.in_vain = None;
    }

    /// Notes the removal of a version, if the folder then lacks its bytes.
    fn note_removed(&mut self, worth: Worth, kept: &Kept) {
        self.expired_ms = self.expired_ms.max((worth >= Worth::Between).then_some(kept.kept_unix_ms));
    }

    /// Returns whether the user was warned long enough ago, or needs no warning. Warns otherwise.
    fn had_notice(&mut self, old: (Worth, SourceId, &RelPath), unix_ms: u64, notice_ms: u64) -> bool {
        let (worth, source, path) = old;
        if worth < Worth::Previous {
            return true;
        }
        let new = || Warning { path: path.clone(), worth, notice: Notice::at(unix_ms) };
        let known_ms = self.warned.entry(source).or_insert_with(new).notice.ask(unix_ms);
        if worth == Worth::Last {
            return known_ms >= notice_ms;
        }
        self.previous.get_or_insert(Notice::at(unix_ms)).ask(unix_ms) >= SHORT_NOTICE_MS
    }
}

impl OldVersions {
    /// Returns the bytes that they take on disk.
    pub(crate) fn bytes(&self) -> u64 {
        self.room.bytes.saturating_add(self.packs.bytes())
    }

    /// Returns whether the limit must be checked now. That waits for releases on their way.
    pub(crate) fn is_over_limit(&self) -> bool {
        self.bytes() > self.room.look_above && !self.releases.are_coming()
    }

    /// Returns the paths with an old version that will be removed and has no other copy on this
    /// device.
    pub(crate) fn endangered(&self) -> impl Iterator<Item = (&RelPath, Why)> {
        self.room.warned.values().map(|warning| match warning.worth {
            Worth::Last => (&warning.path, Why::LastCopy),
            _ => (&warning.path, Why::OldVersion),
        })
    }
}

impl<F: Vfs> Keeping<'_, F> {
    /// Returns the most bytes that old versions may take.
    pub(crate) fn kept_bytes_max(&self) -> u64 {
        let free = match self.old.room.limit {
            KeptLimit::Bytes(bytes) => return bytes,
            KeptLimit::Retention => None,
            KeptLimit::Share => self.vfs.free_bytes(),
        };
        let Some(free) = free else { return self.retention.bytes_max };
        let room = free.saturating_add(self.old.bytes());
        (room / 10).max((room / 2).min(1 << 30))
    }

    /// Removes old versions if they exceed the limit. Those that must stay do not count, so that a
    /// mass of them does not push out all others.
    pub(crate) fn hold_limit(&mut self, unix_ms: u64) -> Result<usize, FolderError> {
        let kept = self.old.bytes();
        if self.old.room.limit == KeptLimit::Retention || kept <= self.old.room.look_above {
            return Ok(0);
        }
        let most = self.kept_bytes_max();
        if kept > most && self.wake_old_versions()? && self.old.releases.are_coming() {
            return Ok(0);
        }
        let removable = if kept > most { self.with_gains()? } else { Vec::new() };
        let removed = match removable.iter().map(|(.., gain)| gain).sum::<u64>().checked_sub(most) {
            // Removes a little more than needed, so that the next edit does not repeat this work.
            Some(over @ 1..) => self.evict(&removable, over.saturating_add(most / 16), unix_ms, NOTICE_MS)?,
            _ => 0,
        };
        self.old.room.look_above = most.max(self.old.bytes().saturating_add(most / 16));
        Ok(removed)
    }

    /// Returns whether this many more bytes fit on the disk, beside those `reserved` for downloads.
    /// Removes old versions if that helps.
    pub(crate) fn make_room(&mut self, needed: u64, reserved: u64) -> Result<bool, FolderError> {
        let spare = SPARE_BYTES.min(needed.max(BLOCK_BYTES).saturating_mul(SMALL_SHARE));
        let wanted = needed.saturating_add(reserved).saturating_add(spare);
        let lacking = |vfs: &F| vfs.free_bytes().map_or(0, |free| wanted.saturating_sub(free));
        let lack = lacking(self.vfs);
        if needed == 0 || lack == 0 {
            return Ok(true);
        }
        let unix_ms = self.old.room.unix_ms;
        let is_in_vain = |(at_ms, most): (u64, u64)| at_ms.abs_diff(unix_ms) < IN_VAIN_MS && lack <= most;
        if self.old.room.limit == KeptLimit::Retention
            || lack > self.old.bytes()
            || self.old.room.in_vain.is_some_and(is_in_vain)
        {
            return Ok(false);
        }
        let removable = self.with_gains()?;
        let lack = lacking(self.vfs);
        if self.evict(&removable, lack, unix_ms, SHORT_NOTICE_MS)? == 0 && lack > 0 {
            let is_all = removable.iter().map(|(.., gain)| gain).sum::<u64>() <= lack;
            self.old.room.in_vain = Some((unix_ms, if is_all { u64::MAX } else { lack }));
        }
        Ok(lacking(self.vfs) == 0)
    }

    /// Removes old versions in the given order, until it has freed this many bytes. Returns their
    /// number.
    fn evict(
        &mut self,
        removable: &[(Worth, SourceId, u64)],
        bytes: u64,
        unix_ms: u64,
        notice_ms: u64,
    ) -> Result<usize, FolderError> {
        let (mut planned, mut removed) = (0, 0);
        for &(worth, source, gain) in removable {
            if planned >= bytes {
                break;
            }
            let Some(kept) = self.index.kept(source)? else { continue };
            planned += gain;
            if self.old.room.had_notice((worth, source, &kept.path), unix_ms, notice_ms) {
                self.forget_kept(source, &kept)?;
                self.old.room.note_removed(worth, &kept);
                removed += 1;
            }
        }
        self.free_unused()?;
        Ok(removed)
    }

    /// Frees the room that removed versions still take in packs.
    fn free_unused(&mut self) -> Result<(), FolderError> {
        if self.packing().has_unused() {
            unless_disk_fails(self.packing().collect(Sweep::Complete))?;
        }
        Ok(())
    }

    /// Frees unused room. Returns [`Self::by_worth`], with the bytes that each removal would free.
    fn with_gains(&mut self) -> Result<Vec<(Worth, SourceId, u64)>, FolderError> {
        self.free_unused()?;
        let ranked = self.by_worth()?;
        let gains = self.packing().gains(ranked.iter().map(|(.., source)| *source))?;
        Ok(ranked.into_iter().zip(gains).map(|((worth, _, source), gain)| (worth, source, gain)).collect())
    }

    /// Calls `visit` with each kept version that may be removed, and whether it is a base.
    pub(crate) fn visit_removable(
        &mut self,
        mut visit: impl FnMut(SourceId, Kept, bool),
    ) -> Result<(), FolderError> {
        self.wake_old_versions()?;
        let mut walk = KeptWalk::default();
        while let Some((source, kept)) = walk.next(self.index)? {
            let is_base = self.is_base(&kept)?;
            if kept.becomes.is_none() && self.old.releases.allow(source, &kept, is_base) {
                visit(source, kept, is_base);
            }
        }
        Ok(())
    }

    /// Returns the kept versions that may be removed, each with the Unix time in milliseconds when
    /// it was kept. The least valuable come first, and the oldest first among equals.
    fn by_worth(&mut self) -> Result<Vec<(Worth, u64, SourceId)>, FolderError> {
        let (mut ranked, mut old) = (Vec::new(), Vec::new());
        self.visit_removable(|source, kept, is_base| match is_base {
            true => ranked.push((Worth::Base, kept.kept_unix_ms, source)),
            false => old.push((source, kept)),
        })?;
        old.sort_unstable_by_key(|(source, kept)| (kept.kept_unix_ms, *source));
        let newest: BTreeMap<RelPath, SourceId> = old
            .iter()
            .filter(|(_, kept)| !kept.is_remainder())
            .map(|(source, kept)| (kept.path.clone(), *source))
            .collect();
        for (source, kept) in old {
            let worth = if kept.is_remainder() {
                Worth::Previous
            } else if self.is_elsewhere(source, &kept)? {
                Worth::Copy
            } else if newest.get(&kept.path) != Some(&source) {
                Worth::Between
            } else if self.index.entry(&kept.path)?.is_some_and(|entry| entry.is_present()) {
                Worth::Previous
            } else {
                Worth::Last
            };
            ranked.push((worth, kept.kept_unix_ms, source));
        }
        ranked.sort_unstable();
        Ok(ranked)
    }

    /// Returns whether a file of the folder, or a version that was kept later, has the same bytes.
    fn is_elsewhere(&mut self, source: SourceId, kept: &Kept) -> Result<bool, FolderError> {
        let is_later =
            |(other, later): &(SourceId, Kept)| (later.kept_unix_ms, *other) > (kept.kept_unix_ms, source);
        if self.index.kept_like(&kept.content)?.iter().any(is_later) {
            return Ok(true);
        }
        // For a large file, `refs` are the chunks of its chunk list. The search needs a chunk of
        // the content.
        let Some(full) = self.index.full_list(&kept.content)? else { return Ok(false) };
        let Some(first) = full.list.first() else { return Ok(true) };
        for (_, place, ..) in self.index.locate(&first.id)? {
            let Place::Path(path) = place else { continue };
            let holds = |entry: Entry| entry.content.same_bytes(&kept.content);
            if !is_reserved(&path) && self.index.entry(&path)?.is_some_and(holds) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Removes versions that were kept for longer than `age_max`, in milliseconds.
    pub(crate) fn drop_old(&mut self, unix_ms: u64, age_max: u64) -> Result<usize, FolderError> {
        let mut removed = 0;
        if !self.has_older(unix_ms.saturating_sub(age_max))? {
            return Ok(removed);
        }
        for (worth, kept_unix_ms, source) in self.by_worth()? {
            if worth == Worth::Base || unix_ms.saturating_sub(kept_unix_ms) <= age_max {
                continue;
            }
            let Some(kept) = self.index.kept(source)? else { continue };
            // Only the last copy of a deleted file gets a warning. Otherwise every edited file
            // would get one. A folder that keeps nothing has nobody to warn.
            if worth != Worth::Last
                || age_max == 0
                || self.old.room.had_notice((worth, source, &kept.path), unix_ms, NOTICE_MS)
            {
                self.forget_kept(source, &kept)?;
                self.old.room.note_removed(worth, &kept);
                removed += 1;
            }
        }
        Ok(removed)
    }

    /// Returns whether a version was kept before this time. Unlike a ranking, this takes no memory.
    fn has_older(&mut self, unix_ms: u64) -> Result<bool, FolderError> {
        let mut walk = KeptWalk::default();
        while let Some((_, kept)) = walk.next(self.index)? {
            if kept.kept_unix_ms < unix_ms && !self.is_base(&kept)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Checks the limit, even if nothing has changed. Ends warnings about removals that have not
    /// been needed for a while.
    pub(crate) fn review_limit(&mut self, unix_ms: u64) -> Result<usize, FolderError> {
        self.old.room.look_above = 0;
        let removed = self.hold_limit(unix_ms)?;
        let is_tight = self.old.bytes() > self.kept_bytes_max() / 10 * 9;
        if std::mem::replace(&mut self.old.room.is_tight, is_tight) != is_tight {
            self.old.room.expired_ms.get_or_insert(0);
        }
        self.old.room.warned.retain(|_, warning| warning.notice.has_reason(unix_ms));
        self.old.room.previous = self.old.room.previous.filter(|notice| notice.has_reason(unix_ms));
        Ok(removed)
    }
}
