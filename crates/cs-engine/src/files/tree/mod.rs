//! The file tree of a space: for each path, the versions that nothing supersedes (NODE-9).
//!
//! A version names the versions that its author had seen, and supersedes them. If one version
//! remains, it is the content of the path. If several with different content remain, they are a
//! conflict. It stays until a later version names all of them. Operations must be added in causal
//! order.
//!
//! An edit survives a concurrent deletion: the folder holds the newest version that is not a
//! deletion.

mod node;
mod packing;
mod parking;
mod saving;
mod shown;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use cs_folder::{Access, Content, FileVersion, RelPath};
use cs_identity::OpId;

use crate::base::cache::by_id::ById;
use crate::base::pages::Pages;
use crate::files::left_behind::LeftBehind;
use crate::files::orphans::Orphans;
use crate::files::selection::Selection;
use crate::files::tree::parking::Parking;
use crate::replica::drafts::{Draft, Edit};

use node::Need;
pub(crate) use node::{Head, PathNode, winner};
pub(super) use node::{is_settled, losers, winning};
pub(crate) use saving::SavedTree;

/// The marks of nodes in their pages: all unsettled ones, and those that are not parked.
const UNSETTLED: usize = 0;
const AWAKE: usize = 1;

/// The most changed paths that are noted.
const CHANGED_MAX: usize = 256;

/// A number of files and links, and their size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Totals {
    pub(crate) files: u64,
    pub(crate) bytes: u64,
}

impl Totals {
    pub(crate) fn of(content: &Content) -> Self {
        match content {
            Content::File { size, .. } => Self { files: 1, bytes: *size },
            Content::Symlink { .. } => Self { files: 1, bytes: 0 },
            Content::Dir | Content::Deleted => Self::default(),
        }
    }

    /// Returns the size of what an edit leaves at its path. A document counts as an empty file.
    pub(crate) fn of_draft(draft: &Draft) -> Self {
        match &draft.edit {
            Edit::File(version) => Self::of(&version.content),
            edit => Self { files: (!edit.deletes_document()).into(), bytes: 0 },
        }
    }

    fn replace(&mut self, part: Self, by: Self) {
        self.files = self.files + by.files - part.files;
        self.bytes = self.bytes + by.bytes - part.bytes;
    }
}

/// All paths of a space.
#[derive(Debug, Default)]
pub(crate) struct Tree {
    nodes: Pages<PathNode>,
    /// Maps each operation that does not count to the last ones before it that do.
    transparent: BTreeMap<OpId, Vec<OpId>>,
    /// The operations that do not count because a log forked. Another writer will endorse them, so
    /// their files stay in the folder.
    forked: BTreeSet<OpId>,
    /// Versions that not all users of a machine may read, and whether their group may.
    private: ById<bool>,
    /// The same for drafts, which no checkpoint has.
    private_drafts: BTreeMap<OpId, Access>,
    /// The newest version of a path, if it is a rollback (see `rollbacks`).
    rollbacks: BTreeMap<RelPath, OpId>,
    /// When versions were found whose operations have the earlier time of the edit, as hybrid times.
    noticed: ById<u64>,
    pub(crate) left_behind: LeftBehind,
    /// The number of paths at which the folder must still change.
    unsettled: usize,
    /// Paths that ceased to be unsettled since the last [`Tree::take_settled`].
    settled: BTreeSet<RelPath>,
    /// Paths that changed since the last [`Tree::take_changed`]. `None` if they are many, or before the first call.
    changed: RefCell<Option<BTreeSet<RelPath>>>,
    conflicts: BTreeSet<RelPath>,
    /// Paths whose conflict began, changed or ended since the last [`Tree::take_disputed`].
    disputed: BTreeSet<RelPath>,
    /// How often a conflict has begun, changed or ended.
    conflict_changes: u64,
    parking: Parking,
    totals: Totals,
    /// The part of `totals` whose content is not in the folder.
    lacking: Totals,
    selection: Selection,
    /// The part of `lacking` that this device does not keep.
    absent: Totals,
    /// The [`glimpse`] of each content that was absent at any time since the start.
    glimpses: BTreeSet<u32>,
    pub(crate) orphans: Orphans,
}

impl Tree {
    /// Adds a version. The versions in `deps`, which it names, must have been added before.
    pub(crate) fn add(&mut self, path: &RelPath, deps: &[OpId], head: Head) {
        self.left_behind.note_replaced(path, deps);
        let superseded = resolve(&self.transparent, deps);
        debug_assert!(!superseded.contains(&head.id), "no version supersedes itself");
        self.change(path, |node| {
            node.heads.retain(|h| !superseded.contains(&h.id));
            if node.heads.iter().all(|h| h.id != head.id) {
                // Nearly all paths have one head. `push` alone would make room for four.
                node.heads.reserve_exact(1);
                node.heads.push(head);
            }
        });
    }

    /// Notes that a version of a path has taken a file or directory to another name.
    pub(crate) fn note_departure(&mut self, path: &RelPath) {
        self.nodes.edit(path, |node| node.has_departure = true);
    }

    /// Whether a path has such a version. Most have none, and a search for one must decrypt them.
    pub(crate) fn has_departure(&self, path: &RelPath) -> bool {
        self.node(path).is_some_and(|node| node.has_departure)
    }

    /// Forgets the versions of a path, which are about to be added again. What the folder holds
    /// stays known.
    pub(crate) fn forget_versions(&mut self, path: &RelPath) {
        if self.node(path).is_some() {
            self.change(path, |node| (node.heads, node.has_departure) = Default::default());
        }
    }

    /// Notes who may read a version. If `said` is `None`, it is as private as the versions that it
    /// names.
    pub(crate) fn set_access(&mut self, id: OpId, deps: &[OpId], said: Option<Access>) {
        let access = said.unwrap_or_else(|| self.inherited_access(deps));
        if access != Access::default() {
            self.private.insert(&id, access == Access::Group);
        }
    }

    /// The same for a draft.
    pub(crate) fn set_access_of_draft(&mut self, id: OpId, deps: &[OpId], said: Option<Access>) {
        let access = said.unwrap_or_else(|| self.inherited_access(deps));
        self.private_drafts.extend((access != Access::default()).then_some((id, access)));
    }

    /// Returns who may read a version that names `deps` and does not set its readers.
    pub(crate) fn inherited_access(&self, deps: &[OpId]) -> Access {
        let before = resolve(&self.transparent, deps);
        before.iter().map(|dep| self.access(dep)).max().unwrap_or_default()
    }

    /// Whether any version is not for all readers.
    pub(crate) fn has_private(&self) -> bool {
        !self.private.is_empty()
    }

    /// Returns who may read a version.
    pub(crate) fn access(&self, id: &OpId) -> Access {
        self.private
            .get(id)
            .map(|has_group| if has_group { Access::Group } else { Access::Owner })
            .or_else(|| self.private_drafts.get(id).copied())
            .unwrap_or_default()
    }

    /// Returns the private directories above a file that are deleted, or not yet in the folder.
    pub(crate) fn private_dirs_above(&self, path: &RelPath) -> Vec<(RelPath, Access)> {
        if !self.has_private() || !self.has(path) {
            return Vec::new();
        }
        let with_access = |dir: RelPath| {
            let node = self.node(&dir).filter(|it| it.is_gone() || !it.is_settled())?;
            let access = self.access(&node.winner()?.id);
            (access != Access::default()).then_some((dir, access))
        };
        path.ancestors().filter_map(with_access).collect()
    }

    /// Notes when a version was found, if that was later than its time says (NODE-55).
    pub(crate) fn set_noticed(&mut self, id: OpId, version: &FileVersion) {
        if let Some(unix_ms) = version.noticed_unix_ms() {
            self.noticed.insert(&id, unix_ms.saturating_mul(1 << 16));
        }
    }

    /// Whether a version was saved while its node did not watch.
    pub(crate) fn was_noticed_late(&self, id: &OpId) -> bool {
        self.noticed.get(id).is_some()
    }

    /// Returns the hybrid time from which a version with this `clock` belongs to past states.
    pub(crate) fn noticed(&self, id: &OpId, clock: u64) -> u64 {
        self.noticed.get(id).map_or(clock, |noticed| clock.max(noticed))
    }

    /// Lists a path among the others, although none of its versions may count.
    pub(crate) fn mention(&mut self, path: &RelPath) {
        self.change(path, |_| {});
    }

    /// Notes the version that was last added to a path, if it is a rollback.
    pub(crate) fn set_rollback(&mut self, path: &RelPath, version: Option<OpId>) {
        match version {
            Some(version) => self.rollbacks.insert(path.clone(), version),
            None => self.rollbacks.remove(path),
        };
    }

    pub(crate) fn is_rollback(&self, path: &RelPath) -> bool {
        self.rollbacks.contains_key(path)
    }

    /// Returns the rollbacks that belong in the folder.
    pub(crate) fn rollbacks(&self) -> impl Iterator<Item = (&RelPath, &Head)> {
        self.rollbacks
            .iter()
            .filter_map(|(path, id)| Some((path, self.node(path)?.winner().filter(|head| head.id == *id)?)))
    }

    /// Notes an operation that does not count. A version that names this operation supersedes the
    /// operation's own dependencies instead.
    pub(crate) fn pass_over(&mut self, id: OpId, deps: &[OpId]) {
        let behind = resolve(&self.transparent, deps);
        self.transparent.insert(id, behind);
        self.parking.has_verdicts = true;
    }

    /// Notes that an operation, given to [`Tree::pass_over`], does not count only because its
    /// author's log forked.
    pub(crate) fn note_forked(&mut self, id: OpId) {
        self.forked.insert(id);
        self.parking.has_verdicts = true;
    }

    /// Returns the operations that do not count only because a log forked.
    pub(crate) fn forked(&self) -> &BTreeSet<OpId> {
        &self.forked
    }

    /// Notes which versions of a path the folder holds.
    pub(crate) fn set_on_disk(&mut self, path: &RelPath, mut versions: Vec<OpId>) {
        versions.sort_unstable();
        self.change(path, |node| node.on_disk = versions);
    }

    /// Notes that an ignored file has changed or left.
    pub(crate) fn set_stale(&mut self, path: &RelPath) {
        self.change(path, |node| node.is_stale = true);
    }

    /// Notes that the folder has found or placed these versions.
    pub(crate) fn set_applied(&mut self, path: &RelPath, mut versions: Vec<OpId>) {
        versions.sort_unstable();
        self.change(path, |node| (node.on_disk, node.is_stale) = (versions, false));
    }

    /// Takes over what the folder holds from the node of an earlier tree.
    pub(crate) fn copy_disk(&mut self, path: &RelPath, old: PathNode) {
        self.change(path, |node| (node.on_disk, node.is_stale) = (old.on_disk, old.is_stale));
    }

    /// Forgets what the folder holds, at all paths.
    pub(crate) fn forget_disk(&mut self) {
        self.change_each(|node| !node.on_disk.is_empty(), |node| node.on_disk.clear());
    }

    /// Forgets all versions, to build the tree again. Returns a tree with the former nodes.
    pub(crate) fn forget_all(&mut self) -> Self {
        let Self { nodes, selection, orphans, conflict_changes, .. } = std::mem::take(self);
        *self = Self { selection, orphans, conflict_changes: conflict_changes + 1, ..Self::default() };
        self.nodes = Pages::in_cache(nodes.cache());
        Self { nodes, ..Self::default() }
    }

    /// Changes some nodes, with few paths in memory at a time.
    fn change_each(&mut self, is_meant: fn(&PathNode) -> bool, edit: fn(&mut PathNode)) {
        let mut next = Some(None);
        while let Some(last) = next {
            let mut some = Vec::from_iter(self.after(last.as_ref()).filter(|(_, it)| is_meant(it)).take(256));
            some.iter().for_each(|(path, _)| self.change(path, edit));
            next = some.pop().map(|(path, _)| Some(path));
        }
    }

    /// Changes a node. Every change must use this method, so that the sets and totals stay
    /// consistent with the nodes, and a parked path wakes.
    fn change(&mut self, path: &RelPath, edit: impl FnOnce(&mut PathNode)) {
        self.changed.get_mut().take_if(|all| all.insert(path.clone()) && all.len() > CHANGED_MAX);
        self.nodes.edit(path, |node| {
            let (before, was_unsettled) = (weights(node), node.needs_change());
            let was_waiting = self.parking.note_change(path, node.parked().is_some());
            edit(node);
            node.is_stale &= !node.on_disk.is_empty();
            node.need = match node.is_settled() {
                true => Need::Nothing,
                false if node.on_disk.is_empty() && !self.selection.keeps(path) => Need::Elsewhere,
                false => Need::Change,
            };
            let sums = [&mut self.totals, &mut self.lacking, &mut self.absent];
            for (sum, (before, after)) in sums.into_iter().zip(before.into_iter().zip(weights(node))) {
                sum.replace(before, after);
            }
            self.unsettled = self.unsettled + usize::from(node.needs_change()) - usize::from(was_unsettled);
            if was_unsettled && !node.needs_change() {
                self.settled.insert(path.clone());
                self.parking.forget_reason(path, node);
            }
            if node.is_elsewhere() {
                self.glimpses.extend(node.winner().and_then(|winner| glimpse(&winner.content)));
            }
            let (was, is) = (self.conflicts.contains(path), node.in_conflict());
            if is && !was {
                self.conflicts.insert(path.clone());
            } else if was && !is {
                self.conflicts.remove(path);
            }
            self.conflict_changes += u64::from(was || is);
            if was || is || was_waiting {
                self.disputed.insert(path.clone());
            }
            debug_assert!(!is || node.heads.len() > 1, "a conflict has two sides");
        });
        debug_assert!(self.absent.files <= self.lacking.files, "the folder lacks what it does not keep");
        debug_assert!(self.lacking.files <= self.totals.files, "it lacks only files of the space");
    }

    /// Frees the memory that reading many paths has taken.
    pub(crate) fn limit_memory(&mut self) {
        self.nodes.limit_open();
    }

    /// Frees all memory that only speeds up the next reads.
    pub(crate) fn rest(&mut self) {
        self.nodes.close();
    }

    /// Returns the versions of a path.
    pub(crate) fn node(&self, path: &RelPath) -> Option<&PathNode> {
        self.nodes.get(path)
    }

    /// Returns the number of paths, also deleted ones.
    pub(crate) fn len(&self) -> usize {
        self.nodes.len()
    }

    /// Returns copies of all paths in path order, also deleted ones.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (RelPath, PathNode)> {
        self.after(None)
    }

    /// Whether a path exists and is not deleted.
    pub(crate) fn has(&self, path: &RelPath) -> bool {
        self.node(path).is_some_and(|node| !node.is_gone())
    }

    /// Returns a path and everything below it, also deleted paths.
    pub(crate) fn below(&self, path: &RelPath) -> impl Iterator<Item = (&RelPath, &PathNode)> {
        self.nodes.from(Bound::Included(path)).take_while(|(below, _)| path.holds(below))
    }

    /// Returns copies of the same paths. Unlike [`Self::below`], it keeps none of them in memory.
    pub(crate) fn walk(&self, path: &RelPath) -> impl Iterator<Item = (RelPath, PathNode)> {
        self.nodes.copies(Bound::Included(path)).take_while(|(below, _)| path.holds(below))
    }

    /// Returns copies of the paths after this one in path order, or of all paths.
    pub(crate) fn after(&self, path: Option<&RelPath>) -> impl Iterator<Item = (RelPath, PathNode)> {
        self.nodes.copies(path.map_or(Bound::Unbounded, Bound::Excluded))
    }

    /// Returns the first path after this one, or the first of all.
    pub(crate) fn next(&self, path: Option<&RelPath>) -> Option<(&RelPath, &PathNode)> {
        self.nodes.from(path.map_or(Bound::Unbounded, Bound::Excluded)).next()
    }

    /// Returns the first path after a directory and everything below it.
    pub(crate) fn beyond(&self, dir: &RelPath) -> Option<(&RelPath, &PathNode)> {
        // Paths are ordered as if the separator were the byte 0, and no name has that byte.
        match RelPath::new([dir.as_bytes(), b"\x01"].concat()) {
            Ok(next) => self.nodes.from(Bound::Included(&next)).next(),
            // The name already has the maximum length.
            Err(_) => self.nodes.from(Bound::Included(dir)).find(|(path, _)| !dir.holds(path)),
        }
    }

    /// Sets which parts of the space this device keeps.
    pub(crate) fn select(&mut self, selection: Selection) {
        self.selection = selection;
        self.change_each(|node| node.need != Need::Nothing, |_| {});
    }

    pub(crate) fn selection(&self) -> &Selection {
        &self.selection
    }

    /// Whether a path is in no part that this device keeps, and the folder has nothing of it.
    pub(crate) fn is_elsewhere(&self, path: &RelPath) -> bool {
        self.node(path).is_some_and(PathNode::is_elsewhere)
    }

    /// Returns copies of the paths at which the folder must still change, in path order.
    pub(crate) fn unsettled(&self) -> impl Iterator<Item = (RelPath, PathNode)> {
        self.nodes.marked(UNSETTLED, None)
    }

    /// The same as [`Tree::unsettled`], without the paths before `from`.
    pub(crate) fn unsettled_from(&self, from: Option<RelPath>) -> impl Iterator<Item = (RelPath, PathNode)> {
        self.nodes.marked(UNSETTLED, from)
    }

    pub(crate) fn count_unsettled(&self) -> usize {
        self.unsettled
    }

    pub(crate) fn is_unsettled(&self, path: &RelPath) -> bool {
        self.node(path).is_some_and(PathNode::needs_change)
    }

    /// Whether the folder must still change at a path, or below it.
    pub(crate) fn has_unsettled_in(&self, path: &RelPath) -> bool {
        self.nodes.marked(UNSETTLED, Some(path.clone())).next().is_some_and(|(next, _)| path.holds(&next))
    }

    /// Returns the version that stands for some with one content. That is the winner, unless they are older.
    pub(crate) fn leading(&self, path: &RelPath, versions: &[OpId]) -> Option<OpId> {
        let winner = self.node(path)?.winner()?.id;
        Some(versions.first().copied().filter(|_| !versions.contains(&winner)).unwrap_or(winner))
    }

    /// Returns the versions that the folder must still get at a path.
    pub(crate) fn wanted(&self, path: &RelPath) -> Option<Vec<OpId>> {
        self.node(path).filter(|node| node.needs_change()).map(PathNode::winning)
    }

    /// Returns the paths that became settled since the last call: the folder need not change there
    /// any more. Drops those for which `matters` is false.
    pub(crate) fn take_settled(&mut self, matters: impl Fn(&RelPath) -> bool) -> Vec<RelPath> {
        let settled = std::mem::take(&mut self.settled);
        settled.into_iter().filter(|path| matters(path) && !self.is_unsettled(path)).collect()
    }

    /// Returns the paths that changed since the last call. `None` stands for all paths.
    pub(crate) fn take_changed(&self) -> Option<BTreeSet<RelPath>> {
        self.changed.replace(Some(BTreeSet::new()))
    }

    /// Leaves a path out of the next [`Self::take_settled`].
    pub(crate) fn forget_settled(&mut self, path: &RelPath) {
        self.settled.remove(path);
    }

    /// Whether all versions that the folder holds at a path were put in quarantine, and none of
    /// them because of a fork. Then nothing belongs there any more.
    pub(crate) fn is_withdrawn(&self, node: &PathNode) -> bool {
        node.heads.is_empty() && !node.on_disk.is_empty() && node.on_disk.iter().all(|id| self.is_void(id))
    }

    /// Whether an operation does not count, and no writer will endorse it.
    pub(crate) fn is_void(&self, id: &OpId) -> bool {
        self.transparent.contains_key(id) && !self.forked.contains(id)
    }

    /// Whether the folder holds a version that does not count because a log forked, and nothing
    /// newer counts. Another writer will endorse it, so the folder does not go back to the version
    /// before.
    pub(crate) fn awaits_endorsement(&self, node: &PathNode) -> bool {
        let is_forked = |version: &OpId| self.forked.contains(version);
        let is_beaten =
            |id: &OpId| node.heads.iter().any(|it| it.id == *id && it.content == Content::Deleted);
        let before = resolve(&self.transparent, &node.on_disk);
        node.on_disk.iter().any(is_forked)
            && node.on_disk.iter().all(|version| is_forked(version) || is_beaten(version))
            // After a salvage, a version does not name those before it.
            && (before.is_empty() || node.heads.iter().all(|head| before.contains(&head.id)))
    }

    /// Returns the paths in conflict, in path order.
    pub(crate) fn conflicts(&self) -> &BTreeSet<RelPath> {
        &self.conflicts
    }

    /// Returns a number that grows whenever a conflict begins, changes or ends.
    pub(super) fn conflict_changes(&self) -> u64 {
        self.conflict_changes
    }

    /// Returns the paths whose conflict began, changed or ended since the last call.
    pub(crate) fn take_disputed(&mut self) -> BTreeSet<RelPath> {
        std::mem::take(&mut self.disputed)
    }

    /// Plans to examine a path for conflicts again.
    pub(crate) fn dispute(&mut self, path: RelPath) {
        self.disputed.insert(path);
    }

    pub(crate) fn has_disputed(&self) -> bool {
        !self.disputed.is_empty()
    }

    /// Replaces each version that does not count by the last ones before it that do.
    pub(crate) fn behind(&self, deps: &[OpId]) -> Vec<OpId> {
        resolve(&self.transparent, deps)
    }

    /// Returns the totals of the paths that are not deleted.
    pub(crate) fn totals(&self) -> Totals {
        self.totals
    }

    /// Returns the totals of the paths whose newest content is not in the folder. Paths that this
    /// device does not keep are included.
    pub(crate) fn lacking(&self) -> Totals {
        self.lacking
    }

    /// Returns the part of [`Tree::lacking`] that this device does not keep.
    pub(crate) fn absent(&self) -> Totals {
        self.absent
    }

    /// Whether a path that this device does not keep may have this content, or may have had it.
    pub(crate) fn may_be_absent(&self, content: &Content) -> bool {
        glimpse(content).is_some_and(|glimpse| self.glimpses.contains(&glimpse))
    }

    /// Returns how many nodes were read so far.
    pub(crate) fn reads(&self) -> u64 {
        self.nodes.reads()
    }

    /// Runs a check whose reads do not count.
    pub(crate) fn uncounted(&self, check: impl FnOnce()) {
        self.nodes.uncounted(check);
    }
}

/// Returns the beginning of the ID of a content's first chunk.
fn glimpse(content: &Content) -> Option<u32> {
    Some(u32::from_le_bytes(*content.refs().first()?.id.first_chunk()?))
}

/// Replaces each operation in `deps` that does not count by the last ones before it that do.
pub(crate) fn resolve(transparent: &BTreeMap<OpId, Vec<OpId>>, deps: &[OpId]) -> Vec<OpId> {
    let behind = |dep: &OpId| transparent.get(dep).cloned().unwrap_or_else(|| vec![*dep]);
    deps.iter().flat_map(behind).collect()
}

/// Returns what a node adds to the totals of all paths, of the lacking ones and of the absent ones.
fn weights(node: &PathNode) -> [Totals; 3] {
    let weight = node.winner().map(|winner| Totals::of(&winner.content)).unwrap_or_default();
    [true, node.need != Need::Nothing, node.is_elsewhere()]
        .map(|counts| if counts { weight } else { Totals::default() })
}

#[cfg(test)]
mod tests;
