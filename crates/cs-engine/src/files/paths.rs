//! The local state of each path: what the folder is doing there, and what it holds beside the last
//! synced version. A path at rest takes no memory.

use std::collections::BTreeMap;

use cs_folder::{Access, RelPath, VfsError, Why};
use cs_identity::OpId;

use crate::files::tree::Totals;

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

    /// Whether the disk cannot hold the path (NODE-105).
    pub(super) fn is_unfit(&self) -> bool {
        use Why::{Disk, NameCollision, NoLinks, TooLarge};
        self.fails_by(|why| matches!(why, NameCollision | NoLinks | TooLarge | Disk(VfsError::NameRefused)))
    }

    fn clear_failure(&mut self) {
        (self.failure, self.is_backing_off) = (None, false);
    }
}

/// The numbers of paths in the states that are asked for too often to count them each time.
#[derive(Debug, Default)]
struct Counts {
    applying: usize,
    stranded: usize,
    downloads: usize,
    without_room: usize,
}

impl Counts {
    /// Changes a state. Returns whether it differs from that of a path at rest.
    fn edit(&mut self, state: &mut PathState, edit: impl FnOnce(&mut PathState)) -> bool {
        self.of(state).for_each(|count| *count -= 1);
        edit(state);
        self.of(state).for_each(|count| *count += 1);
        *state != PathState::default()
    }

    fn of(&mut self, state: &PathState) -> impl Iterator<Item = &mut usize> {
        let counts = [
            state.transfer.is_some().then_some(&mut self.applying),
            state.is_stranded().then_some(&mut self.stranded),
            state.has_download().then_some(&mut self.downloads),
            state.fails_by(Why::is_disk_full).then_some(&mut self.without_room),
        ];
        counts.into_iter().flatten()
    }
}

/// The local state of all paths.
#[derive(Debug, Default)]
pub(crate) struct Paths {
    states: BTreeMap<RelPath, PathState>,
    at_rest: PathState,
    counts: Counts,
    /// Whether a stranded transfer was cancelled. Its chunks may not be needed any more.
    pub(super) has_leftovers: bool,
}

impl Paths {
    pub(super) fn get(&self, path: &RelPath) -> &PathState {
        self.states.get(path).unwrap_or(&self.at_rest)
    }

    pub(super) fn edit(&mut self, path: &RelPath, edit: impl FnOnce(&mut PathState)) {
        let mut state = self.states.remove(path).unwrap_or_default();
        if self.counts.edit(&mut state, edit) {
            self.states.insert(path.clone(), state);
        }
    }

    pub(super) fn edit_all(&mut self, mut edit: impl FnMut(&RelPath, &mut PathState)) {
        self.states.retain(|path, state| self.counts.edit(state, |state| edit(path, state)));
    }

    pub(super) fn with(&self, is_it: impl Fn(&PathState) -> bool) -> impl Iterator<Item = &RelPath> {
        self.states.iter().filter(move |(_, state)| is_it(state)).map(|(path, _)| path)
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
        self.edit_all(|_, state| _ = state.transfer.take_if(|transfer| is_it(transfer)));
    }

    /// Returns the paths that are being applied, with the versions that they will have.
    pub(super) fn transfers(&self) -> impl Iterator<Item = (&RelPath, &Vec<OpId>)> {
        self.states.iter().filter_map(|(path, state)| Some((path, &state.transfer.as_ref()?.versions)))
    }

    pub(crate) fn applying(&self) -> impl Iterator<Item = &RelPath> {
        self.with(|state| state.transfer.is_some())
    }

    pub(crate) fn is_applying(&self, path: &RelPath) -> bool {
        self.get(path).transfer.is_some()
    }

    /// Returns the paths whose content is on no connected device.
    pub(crate) fn stranded(&self) -> impl Iterator<Item = &RelPath> {
        self.with(PathState::is_stranded)
    }

    pub(crate) fn is_stranded(&self, path: &RelPath) -> bool {
        self.get(path).is_stranded()
    }

    pub(crate) fn has_stranded(&self) -> bool {
        self.counts.stranded > 0
    }

    /// Returns how many paths are being applied, except the stranded ones.
    pub(crate) fn under_way(&self) -> usize {
        self.counts.applying - self.counts.stranded
    }

    pub(crate) fn has_downloads(&self) -> bool {
        self.counts.downloads > 0
    }

    /// Whether any file has no room on the disk.
    pub(crate) fn is_disk_full(&self) -> bool {
        self.counts.without_room > 0
    }

    pub(crate) fn lacks_room(&self, path: &RelPath) -> bool {
        self.get(path).fails_by(Why::is_disk_full)
    }

    pub(crate) fn is_unfit(&self, path: &RelPath) -> bool {
        self.get(path).is_unfit()
    }

    /// Returns the paths that cannot be synced, each with a text for people.
    pub(crate) fn failures(&self) -> impl Iterator<Item = (&RelPath, &String)> {
        self.states.iter().filter_map(|(path, state)| Some((path, &state.failure.as_ref()?.text)))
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
        self.states.iter().filter_map(|(path, state)| Some((path, state.refused?)))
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
