//! The state of an open folder, and how it is opened.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::apply::Emptying;
use crate::bases::Bases;
use crate::busy::Busy;
use crate::download::Downloads;
use crate::ignore::unshared::Unshared;
use crate::ignore::{IgnoreRules, take_over_stignore};
use crate::index::SourceId;
use crate::kept::dormancy::{Dormancy, Note};
use crate::kept::list::Strays;
use crate::kept::releases::Releases;
use crate::kept::retention::KeptRoom;
use crate::pacing::Pacing;
use crate::packs::{self, Packs};
use crate::place::Staged;
use crate::recent::Recent;
use crate::record::Entry;
use crate::renames::Renames;
use crate::renames::handover::Handovers;
use crate::scan::hashed::Hashed;
use crate::scan::placeholders::Placeholders;
use crate::{
    Access, ChunkKey, Content, Index, IndexError, LocalChange, Materialised, RESERVED, RelPath, Version, Vfs,
    VfsError, Why, former, marker, recover,
};

/// Why the whole folder cannot be used. [`Folder::problems`] has the problems of single paths.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FolderError {
    /// The folder is missing, is not a directory, or its disk is not mounted. Nothing was read or
    /// changed.
    #[error("the folder is not there, or its disk is not mounted")]
    RootMissing,
    /// The directory exists, but its marker `.cosync/folder` does not. It may be another directory.
    /// Nothing was read or changed.
    #[error("the folder's marker .cosync/folder is missing: this is not the shared folder")]
    MarkerMissing,
    /// The directory has the marker of another shared folder. Nothing was read or changed.
    #[error("another shared folder is at this place")]
    OtherFolder,
    /// A copy of the folder, such as a backup, has taken its place. Open the folder again. Its old
    /// and missing files then do not count as edits and deletions. Nothing was read or changed.
    #[error("a copy has taken the folder's place")]
    Replaced,
    /// The disk of the folder reported an error that concerns all of it. The call may be
    /// incomplete, and can be repeated.
    #[error("the folder's disk: {0}")]
    Disk(VfsError),
    /// The index reported an error. A scan finds the changes since the last [`Folder::flush`]
    /// again.
    #[error(transparent)]
    Index(#[from] IndexError),
    /// The bytes for [`Folder::write_chunk`] do not match the name of the chunk. The sender made
    /// the mistake. Nothing changed.
    #[error("the bytes are not those of the chunk")]
    WrongChunk,
    /// The folder is new, and [`take_over_stignore`] fails. Nothing was scanned.
    #[error("the rules of its .stignore cannot be taken over")]
    Stignore,
}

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
    /// Paths that are missing although nobody deleted them.
    pub(crate) lost: BTreeSet<RelPath>,
    /// Whether the disk also finds a name by another spelling: in another case or Unicode form.
    pub(crate) folds_names: bool,
    /// How many versions from other devices were placed since the folder was opened.
    pub(crate) placed: u64,
    /// The paths of files with several names (hard links), by inode.
    pub(crate) linked: BTreeMap<u64, BTreeSet<RelPath>>,
    pub(crate) busy: Busy,
    pub(crate) pacing: Pacing,
    pub(crate) downloads: Downloads,
    pub(crate) staged: BTreeMap<RelPath, Staged>,
    /// Directories that are removed as soon as they are empty.
    pub(crate) emptying: BTreeMap<RelPath, Emptying>,
    /// Paths that differ from the index, for the next scan.
    pub(crate) dirty: BTreeSet<RelPath>,
    /// Paths with a change that was reported and not confirmed. It is not reported again.
    pub(crate) awaiting: BTreeSet<RelPath>,
    /// Paths with a change that the core refused. The change stays on disk until another version is
    /// applied there.
    pub(crate) withdrawn: BTreeSet<RelPath>,
    /// Paths at which an edit was confirmed while another version was being fetched. That version
    /// is placed only if it is applied again.
    pub(crate) overtaken: BTreeSet<RelPath>,
    /// The expected read permissions of files that are being applied, if known.
    pub(crate) expected: BTreeMap<RelPath, Access>,
    pub(crate) placeholders: Placeholders,
    pub(crate) scan_problems: BTreeMap<RelPath, Why>,
    pub(crate) apply_problems: BTreeMap<RelPath, Why>,
    /// Whether there were renames or changes of the index since the last sync and commit.
    pub(crate) unsynced: bool,
    pub(crate) room: KeptRoom,
    pub(crate) releases: Releases,
    pub(crate) dormancy: Dormancy,
    pub(crate) bases: Bases,
    pub(crate) packs: Packs,
    pub(crate) hashed: Hashed,
    pub(crate) recent: Recent,
    pub(crate) renames: Renames,
    pub(crate) handovers: Handovers,
    pub(crate) strays: Strays,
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
        let note = Note::take(&vfs, &mut index)?.filter(|_| !is_replaced && ran_until.is_none());
        if note.is_none() {
            recover::recover(&vfs, &mut index)?;
        }
        index.commit()?;
        let rules = IgnoreRules::open(&vfs, &mut index)?;
        // A scan finds edits again, but not removals, since no directory lists them.
        let is_removal = |entry: &Entry| entry.pending && !entry.is_present();
        let open_ends = index.all(|entry| is_removal(entry) || entry.is_only_parent())?.into_iter();
        let (dirty, emptying): (Vec<_>, Vec<_>) = open_ends.partition(|(_, entry)| is_removal(entry));
        let dirty = dirty.into_iter().map(|(path, _)| path).collect();
        let emptying = emptying.into_iter().map(|(path, entry)| (path, entry.versions.into())).collect();
        let mut folder = Self {
            folds_names: vfs.traits().folds_names() || folds_names(&vfs),
            placed: 0,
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
            linked: BTreeMap::new(),
            busy: Busy::default(),
            pacing: Pacing::default(),
            downloads: Downloads::default(),
            staged: BTreeMap::new(),
            emptying,
            dirty,
            awaiting: BTreeSet::new(),
            withdrawn: BTreeSet::new(),
            overtaken: BTreeSet::new(),
            expected: BTreeMap::new(),
            placeholders: Placeholders::default(),
            scan_problems: BTreeMap::new(),
            apply_problems: BTreeMap::new(),
            unsynced: false,
            room: KeptRoom::default(),
            releases: Releases::default(),
            dormancy: Dormancy::default(),
            bases: Bases::default(),
            packs: Packs::default(),
            hashed: Hashed::default(),
            recent: Recent::default(),
            renames: Renames::default(),
            handovers: Handovers::default(),
            strays: Strays::default(),
            freed: Vec::new(),
        };
        folder.open_kept(note)?;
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
        Ok(pending
            .map(|(path, entry)| LocalChange { path, base: entry.versions, content: entry.content })
            .collect())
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
        self.apply_problems.remove(path);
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
        self.want_copy(path, &entry)?;
        // A scan may have found another edit before this one was confirmed.
        Ok(same && !self.dirty.contains(path))
    }

    /// Refuses a local change. It stays on disk, and later scans report it again.
    /// [`Folder::set_aside`] or the next [`Folder::apply`] to its path moves it to `kept/`.
    pub fn withdraw(&mut self, path: &RelPath) {
        self.awaiting.remove(path);
        self.withdrawn.insert(path.clone());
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
        self.scan_problems
            .iter()
            .chain(&self.apply_problems)
            .map(|(path, why)| (path, *why))
            .chain(self.endangered())
    }

    /// Returns a warning for the user about an ignore file that cannot be used, or has invalid lines.
    pub fn ignore_notice(&self) -> Option<String> {
        self.rules.notice()
    }

    /// Sets the ignore files of the shared folders around this one, each with the path of this
    /// folder inside them. Paths that they ignore are not synced here either. By default, there are
    /// no such files.
    pub fn set_outer_rules(&mut self, outer: Vec<(RelPath, Vec<u8>)>) {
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
        self.packs.rest();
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

/// The file in [`RESERVED`] in which a node notes the IDs of the folder's space and device.
pub const SPACE_FILE: &str = "space";

pub(crate) const TMP: &[u8] = b"tmp";
pub(crate) const KEPT: &[u8] = b"kept";
pub(crate) const MARKER: &[u8] = b"folder";

/// Returns a path in `.cosync`. Panics if the names do not form a valid path.
pub(crate) fn own(names: &[&[u8]]) -> RelPath {
    let path = [&[RESERVED.as_bytes()], names].concat().join(&b'/');
    RelPath::new(path).expect("own names are short and plain")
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

pub(crate) fn make_dir_if_missing(vfs: &impl Vfs, path: &RelPath) -> Result<(), FolderError> {
    match vfs.make_dir(path) {
        Ok(()) | Err(VfsError::Exists) => Ok(()),
        Err(error) => Err(FolderError::Disk(error)),
    }
}

pub(crate) fn root_fault(error: VfsError) -> FolderError {
    match error {
        VfsError::NotFound | VfsError::NotDirectory | VfsError::NotFile => FolderError::RootMissing,
        other => FolderError::Disk(other),
    }
}

impl From<Entry> for Materialised {
    fn from(entry: Entry) -> Self {
        Self { content: entry.content, versions: entry.versions, pending: entry.pending }
    }
}
