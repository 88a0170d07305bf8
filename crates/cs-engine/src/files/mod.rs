//! Layer 3: the folder of a space. Local edits become operations, and those of others become files.
//!
//! - **State**: `tree` has the known and the last synced versions of each path, and `paths` its
//!   local state. `selection` has the paths that this device keeps. `versions` lists all versions of
//!   a file, and `failures` handles paths that fail.
//! - **One gate**: `plan` decides whether a path changes, by the table in `reasons`. It returns a
//!   permit, and `gate` sends no change to the folder without one. `parking` sets a path aside
//!   until its reason to wait changes.
//! - **Versions of others**: `updates` plans the paths that are not parked. The folder names the
//!   chunks that it lacks, and `transfers` and `fetch` ask peers for them. `search` finds a distant
//!   device that has them. `moves` renames what others have renamed.
//! - **Concurrent versions**: `merging` merges them, and lets them follow what `renames` finds.
//! - **Files that belong together**: `groups` changes the files of a database or repository at once.
//! - **Local edits**: `edits` finds whether a change needs an operation, and `rollbacks` whether it
//!   comes from a backup. `comparison` and `ignoring` handle a folder that joins with files, and
//!   `unindexed` one that has lost its index.
//! - **Against loss**: `deletions` holds back mass deletions. `old_versions` releases only replaced
//!   content, `overwrites` keeps the versions before a mass overwrite, and `orphans` lists old
//!   versions whose operations are lost. `unrecorded` has the files whose operations are lost, and
//!   `concerns` what the folder holds back.
//! - **Bytes**: `serving` sends chunks to peers, and `reader` reads files.

mod carried;
pub(crate) mod comparison;
mod concerns;
pub(crate) mod coverage;
pub(crate) mod deletions;
mod edits;
mod failures;
pub(crate) mod fetch;
pub(crate) mod gate;
pub(crate) mod groups;
pub(crate) mod guest_dirs;
pub(crate) mod ignoring;
pub(crate) mod left_behind;
pub(crate) mod merging;
mod moves;
mod old_versions;
pub(crate) mod orphans;
pub(crate) mod overwrites;
mod parking;
pub(crate) mod paths;
pub(crate) mod plan;
pub(crate) mod reader;
pub(crate) mod reasons;
pub(crate) mod renames;
mod rollbacks;
pub(crate) mod search;
pub(crate) mod selection;
pub(crate) mod serving;
mod stand_ins;
mod transfers;
pub(crate) mod tree;
mod unindexed;
mod unplaced;
mod unrecorded;
mod updates;
pub(crate) mod versions;

pub(crate) use edits::is_alike;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use cs_folder::{ChunkRef, Concern, RelPath};
use cs_identity::SpaceId;
use cs_proto::api::{Problem, ProblemCode};

use crate::base::context::Context;
use crate::base::event::Event;
use crate::base::troubles::{Of, Trouble};
use crate::files::carried::Carried;
use crate::files::comparison::Joining;
use crate::files::deletions::Deletions;
use crate::files::groups::Groups;
use crate::files::ignoring::IgnoreFile;
use crate::files::moves::Moves;
use crate::files::old_versions::OldVersions;
use crate::files::overwrites::Overwrites;
use crate::files::parking::Audit;
use crate::files::paths::{Flag, Paths};
use crate::files::serving::Uploads;
use crate::files::transfers::Transfers;
use crate::files::tree::Tree;
use crate::files::unindexed::Unindexed;
use crate::files::unplaced::Unplaced;
use crate::replica::Replica;

/// A path that the folder could not read or update is tried again after this long.
pub(crate) const TROUBLE_RETRY: Duration = Duration::from_secs(30);

/// A folder that failed is opened again after this long.
const REOPEN_AFTER: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum FolderState {
    /// This device has the space without a folder.
    None,
    Opening,
    /// Open, and its first scan has not ended.
    Scanning,
    Ready,
    Failed(String),
}

/// The versions of a space.
#[derive(Clone, Copy)]
pub(crate) struct View<'a> {
    tree: &'a Tree,
    replica: &'a Replica,
}

impl<'a> View<'a> {
    pub(crate) fn new(tree: &'a Tree, replica: &'a Replica) -> Self {
        Self { tree, replica }
    }
}

/// The state of the folder, and the work on its paths. [`Tree`] has their versions.
#[derive(Debug)]
pub(crate) struct Files {
    space: SpaceId,
    pub(crate) dir: Option<PathBuf>,
    pub(crate) state: FolderState,
    /// A notice for people about trouble that does not stop the folder.
    pub(crate) notice: Option<String>,
    concerns: BTreeMap<RelPath, Concern>,
    pub(crate) paths: Paths,
    pub(crate) carried: Carried,
    pub(crate) transfers: Transfers,
    pub(crate) uploads: Uploads,
    pub(crate) deletions: Deletions,
    pub(crate) groups: Groups,
    pub(crate) moves: Moves,
    pub(crate) unplaced: Unplaced,
    unindexed: Unindexed,
    pub(crate) joining: Joining,
    pub(crate) old_versions: OldVersions,
    pub(crate) overwrites: Overwrites,
    /// The changed files that the last scan has not read.
    pub(crate) put_off: Vec<RelPath>,
    /// Whether the folder knew of no path when it opened, or its scan has not ended since it last did so.
    has_empty_index: bool,
    /// Whether its index had any record when it opened, also one that was never confirmed.
    pub(crate) has_records: bool,
    /// Whether the folder has last opened with an older copy of its index.
    pub(crate) has_older_index: bool,
    /// How many changes the scan under way has reported.
    pub(crate) found: usize,
    /// Whether a writer could endorse forked versions when the parked paths were last woken.
    may_be_endorsed: bool,
    audit: Audit,
    /// The last failure that was logged. The same one is not logged again.
    noted_failure: Option<String>,
    /// How many files of the space the folder lacks because of refused changes, or cannot read.
    altered: u64,
    pub(crate) opened_unix_ms: u64,
    retry_at: Option<Duration>,
    retries: usize,
    /// When a folder that failed is opened again.
    reopen_at: Option<Duration>,
    /// Whether it then needs no marker, since another space knows that it is the right directory.
    pub(crate) is_vouched_for: bool,
}

impl Files {
    pub(crate) fn new(space: SpaceId, dir: Option<PathBuf>) -> Self {
        let state = if dir.is_some() { FolderState::Opening } else { FolderState::None };
        Self {
            space,
            dir,
            state,
            notice: None,
            concerns: BTreeMap::new(),
            paths: Paths::default(),
            carried: Carried::default(),
            transfers: Transfers::default(),
            uploads: Uploads::default(),
            deletions: Deletions::default(),
            groups: Groups::default(),
            moves: Moves::default(),
            unplaced: Unplaced::default(),
            unindexed: Unindexed::default(),
            joining: Joining::default(),
            old_versions: OldVersions::default(),
            overwrites: Overwrites::default(),
            put_off: Vec::new(),
            has_empty_index: true,
            has_records: false,
            has_older_index: false,
            found: 0,
            may_be_endorsed: false,
            audit: Audit::default(),
            noted_failure: None,
            altered: 0,
            opened_unix_ms: 0,
            retry_at: None,
            retries: 0,
            reopen_at: None,
            is_vouched_for: false,
        }
    }

    /// Forgets the folder, and takes another one. What follows from the versions stays.
    pub(crate) fn change_folder(&mut self, dir: Option<PathBuf>) {
        let Self { groups, overwrites, .. } = std::mem::replace(self, Self::new(self.space, dir));
        (self.groups, self.overwrites) = (groups, overwrites);
    }

    /// Whether the folder takes commands.
    pub(crate) fn is_open(&self) -> bool {
        matches!(self.state, FolderState::Scanning | FolderState::Ready)
    }

    /// Whether an event was on its way while its folder was closed. The next folder reports its edits again.
    pub(crate) fn is_stale(&self, event: &cs_folder::Event) -> bool {
        use cs_folder::Event::{Applied, Changed, Failed, Holds, Opened, Renamed, Replaced};
        match event {
            Holds { .. } | Opened | Failed { .. } => self.dir.is_none(),
            Changed { .. } | Renamed { .. } | Replaced { .. } | Applied { .. } => {
                matches!(self.state, FolderState::None | FolderState::Opening)
            }
            _ => false,
        }
    }

    /// Whether the first scan since the folder was opened has not ended.
    pub(crate) fn is_scanning(&self) -> bool {
        matches!(self.state, FolderState::Opening | FolderState::Scanning)
    }

    /// Whether the first scan is filling an index that was empty. The folder then cannot say what it has held.
    pub(crate) fn is_rebuilding_index(&self) -> bool {
        self.has_empty_index && self.is_scanning()
    }

    /// Whether the folder has last opened with an empty index, or an older copy.
    pub(crate) fn lacks_index(&self) -> bool {
        self.has_empty_index || self.has_older_index
    }

    pub(crate) fn has_failed(&self) -> bool {
        matches!(self.state, FolderState::Failed(_))
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        let joining = [self.joining.decide_at, self.joining.ignore_file.until];
        let others =
            [self.deletions.decide_at, self.retry_at, self.reopen_at, self.transfers.fetch.timeout()];
        joining
            .into_iter()
            .chain(others)
            .chain([
                self.groups.timeout(),
                self.overwrites.timeout(),
                self.moves.look_at,
                self.moves.halves.timeout(),
            ])
            .flatten()
            .min()
    }

    /// Forgets what is being applied to a path, and that its deletion was held back.
    pub(crate) fn take_back(&mut self, path: &RelPath) {
        self.paths.cancel(path);
        self.deletions.end_hold(path);
    }

    /// Asks the driver to open the folder, if the space has one and its keys are known.
    pub(crate) fn open(&self, cx: &mut Context, replica: &Replica, create: bool) {
        if let (Some(dir), Some(chunk_key)) = (self.dir.clone(), replica.keys.chunk_key()) {
            cx.outbox.open_folder(self.space, dir, chunk_key, create);
        }
    }

    /// Whether the folder is the one in which cs-client keeps blobs. No person looks after it.
    pub(crate) fn is_of_program(&self, tree: &Tree) -> bool {
        self.dir.as_deref().is_some_and(cs_proto::api::is_private_folder)
            && *tree.selection() != Default::default()
    }

    /// Reopens a failed folder, even if the directory lacks the marker of the space. The user has
    /// confirmed that the directory belongs to this space.
    pub(crate) fn take_up(&mut self, cx: &mut Context, replica: &Replica) {
        if self.has_failed() {
            self.reopen_at = None;
            self.open(cx, replica, true);
        }
    }

    pub(crate) fn reopen_if_due(&mut self, cx: &mut Context, replica: &Replica) {
        if self.reopen_at.take_if(|at| *at <= cx.now).is_some() {
            self.open(cx, replica, self.is_vouched_for);
        }
    }

    /// Forgets what a failed folder held. Its index may have been lost, and it reports its content
    /// again now.
    pub(crate) fn begin_opening(&mut self, tree: &mut Tree) {
        if matches!(self.state, FolderState::Failed(_)) {
            (self.state, self.has_empty_index, self.has_older_index) = (FolderState::Opening, true, false);
            self.has_records = false;
            tree.forget_disk();
        }
    }

    pub(crate) fn opened(&mut self, cx: &mut Context, tree: &mut Tree) {
        self.begin_opening(tree);
        (self.state, self.opened_unix_ms) = (FolderState::Scanning, cx.unix_ms());
        self.paths.cancel_if(|_| true);
        self.paths.clear_failures_of_folder();
        self.paths.needs_recount = true;
        self.deletions.doubt();
        self.moves.reset();
        self.begin_rebuilding(cx, tree);
        tree.wake_below(None);
        self.transfers.fetch.nothing_unwritten();
        self.joining.ignore_file = IgnoreFile::default();
        self.old_versions.reset();
        self.put_off.clear();
        self.concerns.clear();
        self.paths.left_out.take();
    }

    /// Notes that the folder cannot be used. Returns whether the reason is new.
    pub(crate) fn failed(&mut self, cx: &mut Context, why: String) -> bool {
        // The folder is opened again every few seconds. One line in the log is enough.
        // Managers can read the log, and need not learn where the folder is.
        let dir = self.dir.as_ref().map(|dir| format!("{}: ", dir.display())).unwrap_or_default();
        let cause = why.strip_prefix(&dir).unwrap_or(&why).to_owned();
        let is_new = self.noted_failure.replace(cause.clone()).as_ref() != Some(&cause);
        if is_new {
            cx.event(Event::FolderFailed { space: self.space, why: cause });
        }
        cx.trouble(Trouble::Folder, Of::Space(self.space));
        self.state = FolderState::Failed(why);
        self.reopen_at = Some(cx.now + REOPEN_AFTER);
        is_new
    }

    /// Notes that a scan has reported all edits.
    pub(crate) fn scanned(&mut self, cx: &mut Context) {
        self.paths.edit_flagged(Flag::Edited, |state| state.is_edited = false);
        self.found = 0;
        self.noted_failure = None;
        cx.healed(Trouble::Folder, Of::Space(self.space));
    }

    /// Notes that a user was faster. Nothing is applied there until a scan has reported the edit.
    pub(crate) fn edited(&mut self, path: &RelPath) {
        self.take_back(path);
        self.ignore_file_edited(path);
        self.paths.edit(path, |state| state.is_edited = true);
    }

    /// Fetches the chunks that the folder lacks for a path.
    pub(crate) fn want_chunks(&mut self, tree: &Tree, path: &RelPath, chunks: &[ChunkRef]) {
        self.paths.clear_failure(path);
        if !chunks.is_empty() && self.paths.get(path).stand_in.is_some() {
            self.end_stand_in(path);
        }
        let staged = self.paths.get(path).transfer.as_ref().filter(|_| self.groups.is_staged(path));
        if let Some(version) = tree.leading(path, staged.map_or(&[], |it| &it.versions)) {
            self.transfers.fetch.want(version, chunks);
        }
        self.transfers.is_ask_due = true;
    }

    /// Returns a problem if the folder cannot remove anything now.
    pub(crate) fn check_ready(&self) -> Result<(), Problem> {
        let (what, hint) = match &self.state {
            FolderState::Ready if !self.joining.is_asking() => return Ok(()),
            FolderState::None => {
                ("This device has no folder for the space.", "There is nothing to free here.")
            }
            FolderState::Failed(why) => (why.as_str(), "`cosync doctor folder` says more."),
            _ => ("The folder is still being scanned.", "`cosync status` shows when the scan has ended."),
        };
        Err(Problem::new(ProblemCode::Folder, what, hint))
    }

    /// Fails if no deletion is held back only because the guard has not looked yet, as after a start.
    pub(crate) fn check_deletions_known(&self) -> Result<(), Problem> {
        if self.deletions.is_holding() || !self.is_scanning() && self.deletions.decide_at.is_none() {
            return Ok(());
        }
        let what = "It is not known yet whether deletions are held back.";
        Err(Problem::new(ProblemCode::Folder, what, "Try again when `cosync status` names them."))
    }
}
