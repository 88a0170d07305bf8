//! Layer 6: an open folder. `scan` finds the edits of its user, and `apply` writes those of others.

pub(crate) mod access;
pub(crate) mod apply;
pub(crate) mod busy;
pub(crate) mod damage;
pub(crate) mod download;
pub(crate) mod freed;
pub(crate) mod messages;
pub(crate) mod missing;
pub(crate) mod old_versions;
pub(crate) mod own_deletions;
pub(crate) mod pacing;
pub(crate) mod place;
pub(crate) mod programs;
mod purged;
pub(crate) mod recent;
mod refusals;
pub(crate) mod renames;
pub(crate) mod reuse;
pub(crate) mod scan;
pub(crate) mod source;
pub(crate) mod spelling;
mod stale;
pub(crate) mod together;
pub(crate) mod unshared;
mod withdrawn;

use std::collections::{BTreeMap, BTreeSet};

use crate::disk::{ChunkKey, Vfs, make_dir_if_missing, root_fault};
use crate::folder::apply::Emptying;
use crate::folder::busy::Busy;
use crate::folder::damage::Damage;
use crate::folder::download::Downloads;
use crate::folder::own_deletions::OwnDeletions;
use crate::folder::pacing::Pacing;
use crate::folder::place::Staged;
use crate::folder::programs::Programs;
use crate::folder::programs::interim::Interim;
use crate::folder::recent::Recent;
use crate::folder::renames::Renames;
use crate::folder::renames::handover::Handovers;
use crate::folder::scan::hashed::Hashed;
use crate::folder::scan::placeholders::Placeholders;
use crate::folder::stale::Stale;
use crate::folder::unshared::Unshared;
use crate::folder::withdrawn::Withdrawn;
use crate::ignore::{IgnoreRules, take_over_stignore};
use crate::index::record::{Entry, digest};
use crate::index::{Index, Materialised, SourceId, former, marker};
use crate::kept::dormancy::Note;
use crate::kept::packs;
use crate::kept::retention::Retention;
use crate::kept::{OldVersions, recover};
use crate::values::{Access, Content, FolderError, KEPT, LocalChange, RelPath, TMP, Version, Why, own};

/// Options for opening a folder.
#[derive(Clone, Debug)]
pub struct Options {
    /// The key that names chunks. It is the same for all members of the space.
    pub chunk_key: ChunkKey,
    /// The marker for a folder that has none yet: any 16 bytes that no other folder has.
    pub marker: [u8; 16],
    /// The limits for old versions.
    pub retention: Retention,
}

/// One shared folder. The [crate] explains the order of calls.
#[derive(Debug)]
pub struct Folder<F: Vfs> {
    pub(crate) vfs: F,
    pub(crate) index: Index,
    pub(crate) options: Options,
    pub(crate) marker: Vec<u8>,
    /// When the marker was last renewed, in Unix milliseconds.
    pub(crate) marked_ms: u64,
    pub(crate) rules: IgnoreRules,
    pub(crate) unshared: Unshared,
    /// Whether the directory is a copy of the one that the index knows. Then missing files do not
    /// count as deleted.
    pub(crate) is_replaced: bool,
    /// Set if the index is older than the directory: the ctime up to which the node has changed
    /// files without this index. Cleared when the first full scan ends.
    pub(crate) ran_until: Option<i64>,
    /// Whether the index is older than the last freeing of files, until a full scan has ended.
    has_missed_freeing: bool,
    /// Paths that are missing although nobody deleted them.
    pub(crate) lost: BTreeSet<RelPath>,
    pub(crate) stale: Stale,
    /// Whether the disk also finds a name by another spelling: in another case or Unicode form.
    pub(crate) folds_names: bool,
    /// How many versions from other devices were placed since the folder was opened.
    pub(crate) placed: u64,
    /// The paths of files with several names (hard links), by inode.
    pub(crate) linked: BTreeMap<u64, BTreeSet<RelPath>>,
    pub(crate) damage: Damage,
    pub(crate) programs: Programs,
    pub(crate) busy: Busy,
    pub(crate) pacing: Pacing,
    pub(crate) downloads: Downloads,
    pub(crate) staged: BTreeMap<RelPath, Staged>,
    /// Directories that are removed as soon as they are empty.
    pub(crate) emptying: BTreeMap<RelPath, Emptying>,
    /// Paths that differ from the index, for the next scan.
    pub(crate) dirty: BTreeSet<RelPath>,
    pub(crate) interim: Interim,
    /// The inode of each path that a scan has found to be no private one, until the index has it.
    pub(crate) judged: BTreeMap<RelPath, u64>,
    /// Paths with a change that was reported and not confirmed. It is not reported again.
    pub(crate) awaiting: BTreeSet<RelPath>,
    pub(crate) withdrawn: Withdrawn,
    pub(crate) own_deletions: OwnDeletions,
    /// Paths at which an edit was confirmed while another version was being fetched. That version
    /// is placed only if it is applied again.
    pub(crate) overtaken: BTreeSet<RelPath>,
    /// The expected read permissions of files that are being applied, if known.
    pub(crate) expected: BTreeMap<RelPath, Access>,
    pub(crate) placeholders: Placeholders,
    pub(crate) scan_problems: BTreeMap<RelPath, Why>,
    pub(crate) refusals: refusals::Refusals,
    /// Whether there were renames or changes of the index since the last sync and commit.
    pub(crate) unsynced: bool,
    pub(crate) old: OldVersions,
    pub(crate) hashed: Hashed,
    pub(crate) recent: Recent,
    pub(crate) renames: Renames,
    pub(crate) handovers: Handovers,
    /// Paths that were freed since the last flush, each with the number of its file in `kept/`.
    pub(crate) freed: Vec<(RelPath, Option<SourceId>)>,
}

impl<F: Vfs> Folder<F> {
    /// Opens a folder with its index. If the folder is new to the index, it gets the directory
    /// `.cosync` and a marker. Otherwise the folder must have its marker, or be recognised by its
    /// files.
    pub fn open(vfs: F, index: Index, options: Options) -> Result<Self, FolderError> {
        Self::open_as(vfs, index, options, false)
    }

    /// The same as [`Folder::open`], but the directory needs no marker, since the user has named it
    /// as the folder.
    pub fn adopt(vfs: F, index: Index, options: Options) -> Result<Self, FolderError> {
        Self::open_as(vfs, index, options, true)
    }

    fn open_as(
        mut vfs: F,
        mut index: Index,
        options: Options,
        is_vouched_for: bool,
    ) -> Result<Self, FolderError> {
        vfs.reopen().map_err(root_fault)?;
        let marker = claim(&vfs, &mut index, &options, is_vouched_for)?;
        // Without room for that, the packs stay until the next start.
        let _ = packs::unpack_foreign(&vfs, &options.chunk_key);
        let is_replaced = marker::is_replaced(&vfs, &mut index)?;
        let ran_until = marker::ran_until(&vfs, &mut index)?;
        let worked_until_ns = marker::worked_until(&vfs);
        let note = Note::take(&vfs, &mut index)?.filter(|_| !is_replaced && ran_until.is_none());
        if note.is_none() {
            recover::recover(&vfs, &mut index)?;
        }
        index.commit()?;
        let mut rules = IgnoreRules::open(&vfs, &mut index)?;
        rules.untraced.is_copy = is_replaced;
        rules.recall(&vfs, &mut index, worked_until_ns, ran_until.is_some())?;
        // A scan finds edits again, but not removals, since no directory lists them.
        let is_removal = |entry: &Entry| entry.pending && !entry.is_present();
        let open_ends = index.all(|entry| is_removal(entry) || entry.is_only_parent())?.into_iter();
        let (dirty, emptying): (Vec<_>, Vec<_>) = open_ends.partition(|(_, entry)| is_removal(entry));
        let dirty = dirty.into_iter().map(|(path, _)| path).collect();
        let emptying = emptying.into_iter().map(|(path, entry)| (path, entry.versions.into())).collect();
        let mut folder = Self {
            folds_names: vfs.traits().folds_names() || folds_names(&vfs),
            placed: 0,
            has_missed_freeing: freed::has_missed_any(&vfs, &mut index)?,
            damage: Damage::load(&vfs, &mut index)?,
            programs: Programs::default(),
            vfs,
            index,
            options,
            marker,
            marked_ms: 0,
            rules,
            unshared: Unshared::default(),
            is_replaced,
            ran_until,
            lost: BTreeSet::new(),
            stale: Stale::default(),
            linked: BTreeMap::new(),
            busy: Busy::default(),
            pacing: Pacing::default(),
            downloads: Downloads::default(),
            staged: BTreeMap::new(),
            emptying,
            dirty,
            judged: BTreeMap::new(),
            interim: Interim::default(),
            awaiting: BTreeSet::new(),
            withdrawn: Withdrawn::default(),
            own_deletions: OwnDeletions::default(),
            overtaken: BTreeSet::new(),
            expected: BTreeMap::new(),
            placeholders: Placeholders::default(),
            scan_problems: BTreeMap::new(),
            refusals: refusals::Refusals::default(),
            unsynced: false,
            old: OldVersions::default(),
            hashed: Hashed::default(),
            recent: Recent::default(),
            renames: Renames::default(),
            handovers: Handovers::default(),
            freed: Vec::new(),
        };
        folder.rules.damaged_files().into_iter().try_for_each(|path| folder.suspect(path))?;
        folder.keeping().open_kept(note)?;
        Ok(folder)
    }

    /// Returns the edits from before the last restart that were never confirmed, whether or not
    /// they were reported. Reads the whole index, and not the disk.
    ///
    /// Call this once after opening, before the first scan. If the core finds an edit in its own
    /// log (same path, content and base), a crash lost the confirmation. Confirm the edit again.
    /// The scan handles the others.
    pub fn unconfirmed(&mut self) -> Result<Vec<LocalChange>, FolderError> {
        let pending = self.index.all(|entry| entry.pending)?.into_iter();
        Ok(pending.map(|(path, entry)| self.pending_change(path, entry.into())).collect())
    }

    /// Returns an edit that was not confirmed, as the core is told.
    pub(crate) fn pending_change(&self, path: RelPath, edit: Materialised) -> LocalChange {
        LocalChange { path, base: edit.versions, content: self.damage.intact(edit.content) }
    }

    /// Confirms a local change that the core accepted, or that equals a version that the core
    /// knows. From now on, `content` at `path` belongs to `versions`.
    ///
    /// Returns false if the user has changed the path again. The next scan reports that edit, based
    /// on `versions`. Costs one read and one write in the index.
    pub fn confirm(
        &mut self,
        path: &RelPath,
        content: &Content,
        versions: &[Version],
    ) -> Result<bool, FolderError> {
        self.awaiting.remove(path);
        self.withdrawn.remove(path);
        let mut entry = match self.index.entry(path)? {
            Some(entry) => entry,
            None if *content == Content::Deleted && !versions.is_empty() => Entry::tombstone(Vec::new()),
            None => return Ok(false),
        };
        let content = &self.with_damage(path, &entry.content, content);
        let traits = self.vfs.traits();
        let same = traits.stored(&entry.content).same_data(&traits.stored(content));
        if !same && !entry.pending {
            // Another version was placed here meanwhile. Its content does not belong to `versions`.
            return Ok(true);
        }
        if entry.pending && (self.downloads.has(path) || self.staged.contains_key(path)) {
            self.overtaken.insert(path.clone());
        }
        // The version that could not be applied may have lost against this change.
        self.refusals.remove(path);
        if entry.pending && !entry.is_present() && !versions.is_empty() && entry.versions != versions {
            entry.ended = Some(digest(&entry.versions));
        }
        entry.versions = versions.to_vec();
        if same {
            entry.content = content.clone();
            (entry.pending, entry.is_chosen) = (false, false);
        } else {
            entry.pending = true;
            self.dirty.insert(path.clone());
        }
        self.index.put_entry(path, &entry)?;
        self.unsynced = true;
        former::remember(&self.vfs, &mut self.index, &entry)?;
        self.keeping().want_copy(path, &entry)?;
        // A scan may have found another edit before this one was confirmed.
        Ok(same && !self.dirty.contains(path))
    }

    /// Lets the next scan report what a path holds as an edit. An ignored one holds no version from now on.
    pub(crate) fn report_again(&mut self, path: &RelPath) -> Result<(), FolderError> {
        let Some(entry) = self.index.entry(path)?.filter(Entry::is_present) else { return Ok(()) };
        self.dirty.insert(path.clone());
        if self.rules.ignores_at_any_depth(path, entry.content == Content::Dir) {
            return self.found_lost(path, &entry);
        }
        self.unsynced = true;
        Ok(self.index.put_entry(path, &Entry { pending: true, ..entry })?)
    }

    /// Refuses a local change. It stays on disk, and later scans report it again.
    /// [`Folder::set_aside`] or the next [`Folder::apply`] to its path moves it to `kept/`.
    pub fn withdraw(&mut self, path: &RelPath) {
        self.awaiting.remove(path);
        self.withdrawn.insert(path.clone());
    }

    /// Whether a path has a change that was reported, and that the core has not accepted.
    pub(crate) fn is_undecided(&self, path: &RelPath) -> bool {
        self.awaiting.contains(path) || self.withdrawn.contains(path)
    }

    /// Returns the content and versions of a path, as the index has them. A removed path has
    /// [`Content::Deleted`].
    pub fn materialised(&mut self, path: &RelPath) -> Result<Option<Materialised>, FolderError> {
        Ok(self.index.entry(path)?.map(Materialised::from))
    }

    /// Returns up to `most` known paths after `after`, in order. Removed paths are included.
    pub fn materialised_after(
        &mut self,
        after: Option<&RelPath>,
        most: usize,
    ) -> Result<Vec<(RelPath, Materialised)>, FolderError> {
        let from = after.map(|path| [path.key().as_slice(), &[0]].concat()).unwrap_or_default();
        let page = self.index.page(&from, most)?;
        Ok(page.into_iter().map(|(path, entry)| (path, entry.into())).collect())
    }

    /// Returns the paths that cannot be synced at present, and why. Scans and flushes try them
    /// again.
    pub fn problems(&self) -> impl Iterator<Item = (&RelPath, Why)> {
        self.faults().chain(self.refusals.ignored().iter().map(|path| (path, Why::Ignored)))
    }

    /// Returns the problems without the versions that are ignored here.
    pub(crate) fn faults(&self) -> impl Iterator<Item = (&RelPath, Why)> {
        self.scan_problems
            .iter()
            .chain(self.refusals.others())
            .map(|(path, why)| (path, *why))
            .chain(self.old.endangered())
    }

    /// Returns a warning for the user about an ignore file that cannot be used, or has invalid lines.
    pub fn ignore_notice(&self) -> Option<String> {
        self.rules.notice()
    }

    /// Sets the ignore files of the shared folders around this one, each with the path of this
    /// folder inside them. Paths that they ignore are not synced here either. By default, there are
    /// no such files.
    pub fn set_outer_rules(&mut self, outer: Vec<(RelPath, Vec<u8>)>) {
        self.old.bases.queue.has_outer = !outer.is_empty();
        self.rules.set_outer(outer);
    }

    /// Returns the number of invalid lines in the ignore files.
    pub fn bad_ignore_lines(&self) -> usize {
        self.rules.bad_lines()
    }

    /// Returns whether a scan is due, since a path differs from the index.
    pub fn needs_scan(&self) -> bool {
        !self.dirty.is_empty()
    }

    /// Returns whether [`Folder::flush`] has anything to do.
    pub fn needs_flush(&self) -> bool {
        self.unsynced || self.staged.values().any(|staged| !staged.tried)
    }

    /// Returns the number of files that are being fetched, and of their missing chunks.
    pub fn downloading(&self) -> (usize, usize) {
        self.downloads.count()
    }

    /// Closes all open files, so that the disk can be unmounted while the folder is idle.
    ///
    /// Call [`Folder::check_root`] before the next call, since another disk may be mounted by then.
    pub(crate) fn close_files(&mut self) {
        self.vfs.release();
        self.old.packs.rest();
    }

    /// Returns the file system.
    pub fn vfs(&self) -> &F {
        &self.vfs
    }

    /// Fails unless the directory is still the same folder.
    pub(crate) fn check_root(&mut self) -> Result<(), FolderError> {
        self.vfs.reopen().map_err(root_fault)?;
        match marker::read(&self.vfs)? {
            Some(found) if found == self.marker => {}
            Some(_) => return Err(FolderError::OtherFolder),
            None => return Err(FolderError::MarkerMissing),
        }
        match !self.is_replaced && marker::is_replaced(&self.vfs, &mut self.index)? {
            true => Err(FolderError::Replaced),
            false => Ok(()),
        }
    }
}

/// Checks that a directory is the folder of this index, and prepares its private directory. Returns
/// the marker.
fn claim(
    vfs: &impl Vfs,
    index: &mut Index,
    options: &Options,
    is_vouched_for: bool,
) -> Result<Vec<u8>, FolderError> {
    let found = marker::read(vfs)?;
    let known = index.meta("marker")?;
    let is_new = known.is_none() || found.is_none();
    let marker = match (known, found) {
        (Some(known), Some(found)) if known == found => found,
        (Some(_), Some(_)) => return Err(FolderError::OtherFolder),
        (Some(known), None) => {
            if !is_vouched_for && !marker::is_evident(vfs, index, &options.chunk_key)? {
                return Err(FolderError::MarkerMissing);
            }
            marker::write(vfs, known)?
        }
        (None, Some(found)) => found,
        (None, None) => marker::create(vfs, &options.marker)?,
    };
    for name in [TMP, KEPT] {
        make_dir_if_missing(vfs, &own(&[name]))?;
    }
    if is_new {
        take_over_stignore(vfs).map_err(|_| FolderError::Stignore)?;
    }
    marker::hide_from_git(vfs);
    // `.cosync` has copies of files that only their owner may read. The call fails on a disk
    // without permissions, or if the directory has another owner.
    let _ = vfs.set_dir_mode(&own(&[]), 0o700);
    vfs.sync().map_err(FolderError::Disk)?;
    index.put_meta("marker", &marker)?;
    Ok(marker)
}

/// Tests whether the disk ignores the case or the Unicode form of names.
fn folds_names(vfs: &impl Vfs) -> bool {
    let is_found = |name: &[u8]| vfs.stat(&own(&[name])).is_ok();
    let Ok(upper) = RelPath::new(".COSYNC") else { return false };
    // A letter with its accent as one character, and as two.
    let (composed, decomposed) = ("\u{e9}".as_bytes(), "e\u{301}".as_bytes());
    let is_made = vfs.make_dir(&own(&[composed])).is_ok();
    let folds_form = is_found(composed) && is_found(decomposed);
    if is_made {
        let _ = vfs.remove_dir(&own(&[composed]));
    }
    folds_form || vfs.stat(&upper).is_ok()
}

/// Replaces a damaged index by an empty one. Fails if the folder is missing: with an empty index,
/// an unmounted disk would look like an empty folder.
pub fn replace_index(vfs: &impl Vfs, index: &std::path::Path) -> Result<(), FolderError> {
    let marker = marker::read(vfs)?.ok_or(FolderError::MarkerMissing)?;
    Ok(Index::replace(index, &marker)?)
}

impl From<Entry> for Materialised {
    fn from(entry: Entry) -> Self {
        Self { content: entry.content, versions: entry.versions, pending: entry.pending }
    }
}
