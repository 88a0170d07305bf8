//! The local state of each path: what the folder is doing there, and what it holds beside the last
//! synced version. A path at rest takes no memory.

use std::cell::Cell;
use std::collections::BTreeSet;

use cs_folder::{Access, RelPath, VfsError, Why};
use cs_identity::OpId;
use cs_proto::api::ConditionKind;

use crate::base::text::show;
use crate::base::watched::Watched;
use crate::files::stand_ins::StandIn;
use crate::files::tree::{PathNode, Totals};

/// The local state of one path.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct PathState {
    pub(super) transfer: Option<Transfer>,
    /// Whether the folder refused a version after it may have begun to fetch it. If the path is
    /// deleted, the folder removes what it fetched.
    pub(super) has_partial_download: bool,
    pub(super) failure: Option<Failure>,
    /// Whether nothing is applied until the next retry, because of a failure.
    pub(super) is_backing_off: bool,
    /// Whether the path has an edit that the next scan reports.
    pub(super) is_edited: bool,
    /// Whether the path has an edit that could not become an operation.
    pub(super) is_unwritten: bool,
    /// Whether the log lacked the version in the folder when that was opened.
    pub(super) is_unrecorded: bool,
    /// The versions that may make git run a program.
    pub(super) allowed: Vec<OpId>,
    pub(super) stand_in: Option<Box<StandIn>>,
    /// The size of a change that this device had no right to make. It stays until another version
    /// comes, or the user reverts it.
    pub(super) refused: Option<Totals>,
    /// Whether another version has moved such a change to the old versions.
    pub(super) was_replaced: bool,
    /// Who may read the edit, if the user changed that.
    pub(super) access: Option<Access>,
}

/// Versions that the folder is applying.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Transfer {
    pub(super) versions: Vec<OpId>,
    /// Whether their content is on no connected device.
    pub(super) is_stranded: bool,
}

/// Why a path cannot be synced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Failure {
    /// The folder's reason. `None` if the engine could not take an edit.
    pub(super) why: Option<Why>,
    pub(super) text: String,
}

impl PathState {
    pub(super) fn is_stranded(&self) -> bool {
        self.transfer.as_ref().is_some_and(|transfer| transfer.is_stranded)
    }

    pub(super) fn is_applying(&self, versions: &[OpId]) -> bool {
        self.transfer.as_ref().is_some_and(|transfer| transfer.versions == versions)
    }

    /// Whether the folder may have chunks for the path.
    pub(super) fn has_download(&self) -> bool {
        self.transfer.is_some() || self.has_partial_download
    }

    pub(super) fn fails_by(&self, is_it: fn(Why) -> bool) -> bool {
        self.failure.as_ref().and_then(|failure| failure.why).is_some_and(is_it)
    }

    pub(super) fn is_ignored(&self) -> bool {
        self.fails_by(|why| why == Why::Ignored)
    }

    pub(super) fn runs_program(&self) -> bool {
        self.fails_by(|why| why == Why::RunsProgram)
    }

    /// Whether the folder leaves the path as it is, and the rest of its group is whole without it.
    pub(super) fn is_spare(&self) -> bool {
        self.fails_by(|why| matches!(why, Why::Ignored | Why::NotEmpty | Why::RunsProgram))
    }

    fn is_placeholder(&self) -> bool {
        self.fails_by(|why| why == Why::Disk(VfsError::NotLocal))
    }

    /// Whether the disk cannot hold the path, or has only a placeholder (NODE-105).
    pub(super) fn is_unfit(&self) -> bool {
        use Why::{Disk, NameCollision, NoLinks, TooLarge};
        self.fails_by(|why| {
            matches!(
                why,
                NameCollision | NoLinks | TooLarge | Disk(VfsError::NameRefused | VfsError::NotLocal)
            )
        })
    }

    fn clear_failure(&mut self) {
        (self.failure, self.is_backing_off) = (None, false);
    }
}

/// The states that are asked for too often to search for them each time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Flag {
    Applying,
    Stranded,
    PartialDownload,
    NoRoom,
    Edited,
    Unwritten,
    Refused,
    OutOfReach,
    Unrecorded,
    LeftOut,
}

impl Flag {
    const ALL: [Self; 10] = [
        Self::Applying,
        Self::Stranded,
        Self::PartialDownload,
        Self::NoRoom,
        Self::Edited,
        Self::Unwritten,
        Self::Refused,
        Self::OutOfReach,
        Self::Unrecorded,
        Self::LeftOut,
    ];

    fn is_set(self, state: &PathState) -> bool {
        match self {
            Self::Applying => state.transfer.is_some(),
            Self::Stranded => state.is_stranded(),
            Self::PartialDownload => state.has_partial_download,
            Self::NoRoom => state.fails_by(Why::is_disk_full),
            Self::Edited => state.is_edited,
            Self::Unwritten => state.is_unwritten,
            Self::Unrecorded => state.is_unrecorded,
            Self::LeftOut => state.is_spare() || state.is_unfit(),
            Self::Refused => state.refused.is_some(),
            Self::OutOfReach => state.fails_by(Why::is_out_of_reach),
        }
    }
}

/// The number of paths that the folder does not write, and of the files among them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LeftOut {
    pub(crate) paths: usize,
    pub(crate) files: u64,
}

impl LeftOut {
    pub(crate) fn add(&mut self, node: &PathNode) {
        self.paths += 1;
        self.files += u64::from(!node.is_dir() && !node.is_gone());
    }
}

/// The local state of all paths.
#[derive(Debug, Default)]
pub(crate) struct Paths {
    states: Watched<PathState>,
    at_rest: PathState,
    flagged: [BTreeSet<RelPath>; Flag::ALL.len()],
    /// Whether a stranded transfer was cancelled. Its chunks may not be needed any more.
    pub(super) has_leftovers: bool,
    /// Whether the paths that are refused or out of reach have changed since they were counted.
    pub(super) needs_recount: bool,
    /// The last result of `Files::left_out`, with the absent part of the tree at that time.
    pub(super) left_out: Cell<Option<(LeftOut, Totals)>>,
    /// A host that stands by writes nothing itself. These are the paths that its outer folder is done with.
    pub(crate) left_to_outer: Option<LeftOut>,
}

impl Paths {
    pub(super) fn get(&self, path: &RelPath) -> &PathState {
        self.states.get(path).unwrap_or(&self.at_rest)
    }

    /// Changes a state. Every change uses this method, so that the flags stay consistent.
    pub(super) fn edit(&mut self, path: &RelPath, edit: impl FnOnce(&mut PathState)) {
        let before = self.states.get(path).unwrap_or(&self.at_rest);
        let mut state = before.clone();
        edit(&mut state);
        if state == *before {
            return;
        }
        for flag in Flag::ALL.into_iter().filter(|flag| flag.is_set(before) != flag.is_set(&state)) {
            let flagged = &mut self.flagged[flag as usize];
            if !flagged.remove(path) {
                flagged.insert(path.clone());
            }
            if flag == Flag::LeftOut {
                self.left_out.take();
            }
            self.needs_recount |= matches!(flag, Flag::Refused | Flag::OutOfReach);
        }
        if state == self.at_rest {
            self.states.remove(path);
        } else {
            self.states.insert(path.clone(), state);
        }
    }

    /// Changes the paths that have a flag.
    pub(super) fn edit_flagged(&mut self, flag: Flag, edit: impl Fn(&mut PathState)) {
        self.flagged(flag).clone().iter().for_each(|path| self.edit(path, &edit));
    }

    /// Changes all paths that are not at rest. That is too slow for each event.
    pub(super) fn edit_all(&mut self, mut edit: impl FnMut(&RelPath, &mut PathState)) {
        self.states.paths_with(|_| true).iter().for_each(|path| self.edit(path, |state| edit(path, state)));
    }

    pub(super) fn flagged(&self, flag: Flag) -> &BTreeSet<RelPath> {
        &self.flagged[flag as usize]
    }

    /// Searches all paths that are not at rest. That is too slow for each event.
    pub(super) fn with(&self, is_it: impl Fn(&PathState) -> bool) -> impl Iterator<Item = &RelPath> {
        self.states.iter().filter(move |(_, state)| is_it(state)).map(|(path, _)| path)
    }

    /// Returns the paths whose state has changed since the last call.
    pub(super) fn take_changed(&mut self) -> BTreeSet<RelPath> {
        self.states.take_changed()
    }

    /// Notes that the folder is asked to apply these versions.
    pub(super) fn begin(&mut self, path: &RelPath, versions: Vec<OpId>) {
        self.has_leftovers |= self.get(path).is_stranded();
        self.edit(path, |state| state.transfer = Some(Transfer { versions, is_stranded: false }));
    }

    /// Forgets which versions are being applied to a path.
    pub(super) fn cancel(&mut self, path: &RelPath) {
        self.has_leftovers |= self.get(path).is_stranded();
        self.edit(path, |state| state.transfer = None);
    }

    pub(super) fn cancel_if(&mut self, is_it: impl Fn(&Transfer) -> bool) {
        self.has_leftovers |= self.has_stranded();
        self.edit_flagged(Flag::Applying, |state| _ = state.transfer.take_if(|transfer| is_it(transfer)));
    }

    /// Returns the paths that are being applied, with the versions that they will have.
    pub(super) fn transfers(&self) -> impl Iterator<Item = (&RelPath, &Vec<OpId>)> {
        self.applying().filter_map(|path| Some((path, &self.get(path).transfer.as_ref()?.versions)))
    }

    pub(crate) fn applying(&self) -> impl Iterator<Item = &RelPath> {
        self.flagged(Flag::Applying).iter()
    }

    pub(crate) fn has_download(&self, path: &RelPath) -> bool {
        self.get(path).has_download()
    }

    pub(crate) fn is_applying(&self, path: &RelPath) -> bool {
        self.get(path).transfer.is_some()
    }

    /// Returns the paths whose content is on no connected device.
    pub(crate) fn stranded(&self) -> impl Iterator<Item = &RelPath> {
        self.flagged(Flag::Stranded).iter()
    }

    pub(crate) fn is_stranded(&self, path: &RelPath) -> bool {
        self.get(path).is_stranded()
    }

    /// Returns the paths whose changes are not read until an ignore file is corrected.
    pub(crate) fn without_rules(&self) -> impl Iterator<Item = &RelPath> {
        self.with(|state| state.fails_by(|why| why == Why::UnusableRules))
    }

    pub(crate) fn has_stranded(&self) -> bool {
        !self.flagged(Flag::Stranded).is_empty()
    }

    /// Returns how many paths are being applied, except the stranded ones.
    pub(crate) fn under_way(&self) -> usize {
        self.flagged(Flag::Applying).len() - self.flagged(Flag::Stranded).len()
    }

    pub(crate) fn has_downloads(&self) -> bool {
        !self.flagged(Flag::Applying).is_empty() || !self.flagged(Flag::PartialDownload).is_empty()
    }

    /// Whether any file has no room on the disk.
    pub(crate) fn is_disk_full(&self) -> bool {
        !self.flagged(Flag::NoRoom).is_empty()
    }

    pub(crate) fn lacks_room(&self, path: &RelPath) -> bool {
        self.get(path).fails_by(Why::is_disk_full)
    }

    pub(crate) fn is_unfit(&self, path: &RelPath) -> bool {
        self.get(path).is_unfit()
    }

    /// Returns the paths that cannot be synced, each with a text for people. Leaves out placeholders.
    pub(crate) fn failures(&self) -> impl Iterator<Item = (ConditionKind, &RelPath, &str)> {
        let states = self.states.iter().filter(|(_, state)| !state.is_placeholder());
        states.filter_map(|(path, state)| {
            let failure = state.failure.as_ref()?;
            let kind = match failure.why {
                Some(Why::Ignored) => ConditionKind::Ignored,
                Some(Why::Special | Why::NoLinks) => ConditionKind::LeftOut,
                Some(Why::RunsProgram | Why::MayBeDamaged) => ConditionKind::PathWaits,
                Some(why) if why.is_warning() => ConditionKind::OldVersionsAtRisk,
                _ => ConditionKind::PathFailed,
            };
            Some((kind, path, &*failure.text))
        })
    }

    /// Returns one notice for all placeholders of a cloud, since a folder can have thousands.
    pub(crate) fn cloud_notice(&self) -> Option<String> {
        let mut paths = self.with(PathState::is_placeholder);
        let first = show(paths.next()?);
        let subject = match paths.count() {
            0 => format!("`{first}` is"),
            more => format!("`{first}` and {more} more are"),
        };
        Some(format!(
            "{subject} only in the cloud. cosync syncs such files once you download them; other devices keep theirs."
        ))
    }

    pub(crate) fn failure(&self, path: &RelPath) -> Option<&String> {
        Some(&self.get(path).failure.as_ref()?.text)
    }

    /// Notes why the engine could not take the edit of a path.
    pub(crate) fn fail(&mut self, path: &RelPath, text: String) {
        self.edit(path, |state| state.failure = Some(Failure { why: None, text }));
    }

    pub(crate) fn clear_failure(&mut self, path: &RelPath) {
        self.edit(path, PathState::clear_failure);
    }

    /// Forgets what a folder reported before it was opened again. It will report the end of none of that.
    pub(super) fn clear_failures_of_folder(&mut self) {
        self.states
            .paths_with(|state| state.fails_by(|_| true))
            .iter()
            .for_each(|path| self.clear_failure(path));
    }

    pub(crate) fn clear_failures(&mut self) {
        self.edit_all(|_, state| state.clear_failure());
    }

    /// Lets the paths at and below `dir` be tried again at once.
    pub(crate) fn retry_below(&mut self, dir: &RelPath) {
        let below = self.states.range(dir..).map(|(path, _)| path.clone()).take_while(|path| dir.holds(path));
        for path in below.collect::<Vec<_>>() {
            self.edit(&path, |state| state.is_backing_off = false);
        }
    }

    /// Returns the changes that this device had no right to make, with their sizes.
    pub(crate) fn refused(&self) -> impl Iterator<Item = (&RelPath, Totals)> {
        self.flagged(Flag::Refused).iter().filter_map(|path| Some((path, self.get(path).refused?)))
    }

    pub(crate) fn is_refused(&self, path: &RelPath) -> bool {
        self.get(path).refused.is_some()
    }

    pub(crate) fn clear_refused(&mut self, path: &RelPath) {
        self.edit(path, |state| state.refused = None);
    }

    /// Returns the paths at which another version replaced a refused change.
    pub(crate) fn replaced(&self) -> impl Iterator<Item = &RelPath> {
        self.with(|state| state.was_replaced)
    }

    pub(crate) fn clear_unwritten(&mut self, path: &RelPath) {
        self.edit(path, |state| state.is_unwritten = false);
    }

    /// Returns who may read the edit of a path, if the user changed that.
    pub(crate) fn access(&self, path: &RelPath) -> Option<Access> {
        self.get(path).access
    }

    pub(crate) fn set_access(&mut self, path: &RelPath, access: Option<Access>) {
        self.edit(path, |state| state.access = access);
    }
}
