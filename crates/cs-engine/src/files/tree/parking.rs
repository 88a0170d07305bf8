//! Keeps the paths that wait apart from those that must be planned. `files::parking` has the rules.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_folder::RelPath;

use super::{AWAKE, Need, PathNode, Tree};
use crate::files::reasons::Wait;

/// What the tree knows of waiting paths, beside the reason in each node.
#[derive(Debug, Default)]
pub(super) struct Parking {
    /// The number of parked paths.
    count: usize,
    /// The paths that `status` names, or that wake together. A path stays here while it is awake,
    /// so that its time goes on if it is parked for the same reason again.
    paths: ByReason,
    /// The conflicts whose merge cannot begin.
    conflicts: ByReason,
    /// The root of the group that waits for a change of each path.
    watched: BTreeMap<RelPath, RelPath>,
    alerted: BTreeSet<RelPath>,
    /// Deleted paths that stay in the folder until another path changes.
    staying: BTreeSet<RelPath>,
    /// These paths, by the one that they wait for.
    awaited: BTreeMap<RelPath, Vec<RelPath>>,
    /// Those of them whose awaited path has changed.
    released: Vec<RelPath>,
    /// Whether an operation has ceased to count since the last call of [`Tree::take_verdicts`].
    pub(super) has_verdicts: bool,
}

/// Paths by their reason, each with the time since when it holds.
#[derive(Debug, Default)]
struct ByReason(BTreeMap<Wait, BTreeMap<RelPath, Duration>>);

impl ByReason {
    fn insert(&mut self, wait: Wait, path: &RelPath, now: Duration) {
        self.0.entry(wait).or_default().entry(path.clone()).or_insert(now);
    }

    /// Returns whether the path was here.
    fn remove(&mut self, path: &RelPath) -> bool {
        self.0.values_mut().any(|paths| paths.remove(path).is_some())
    }

    fn iter(&self) -> impl Iterator<Item = (&RelPath, Wait, Duration)> {
        self.0.iter().flat_map(|(wait, paths)| paths.iter().map(|(path, since)| (path, *wait, *since)))
    }

    /// Returns the paths with a reason at and below `top`. `None` is the whole folder.
    fn below(&self, wait: Wait, top: Option<&RelPath>) -> Vec<RelPath> {
        let Some(paths) = self.0.get(&wait) else { return Vec::new() };
        let Some(top) = top else { return paths.keys().cloned().collect() };
        paths.range(top..).map(|(path, _)| path).take_while(|path| top.holds(path)).cloned().collect()
    }
}

impl Parking {
    /// Notes that a node, or one of its reasons, has changed. Returns whether its conflict waited.
    pub(super) fn note_change(&mut self, path: &RelPath, was_parked: bool) -> bool {
        self.count -= usize::from(was_parked);
        self.alerted.extend(self.watched.remove(path));
        self.released.extend(self.awaited.remove(path).into_iter().flatten());
        self.conflicts.remove(path)
    }

    pub(super) fn forget_reason(&mut self, path: &RelPath, node: &mut PathNode) {
        if node.reason.take().is_some() {
            self.paths.remove(path);
        }
    }
}

impl Tree {
    /// Returns copies of the unsettled paths that are not parked, from a path on.
    pub(in crate::files) fn awake(&self, from: Option<RelPath>) -> impl Iterator<Item = (RelPath, PathNode)> {
        self.nodes.marked(AWAKE, from)
    }

    /// Takes a path out of [`Self::awake`], until it changes or is woken.
    pub(in crate::files) fn park(&mut self, now: Duration, path: &RelPath, wait: Wait) {
        self.nodes.edit(path, |node| {
            if node.need != Need::Change {
                return;
            }
            if node.reason != Some(wait) {
                self.parking.forget_reason(path, node);
            }
            if wait.is_named() || matches!(wait, Wait::GroupChange | Wait::Behind) {
                self.parking.paths.insert(wait, path, now);
            }
            (node.need, node.reason) = (Need::Parked, Some(wait));
            self.parking.count += 1;
        });
    }

    /// Leaves a conflict out of [`Self::take_disputed`], until it changes or is woken.
    pub(in crate::files) fn park_conflict(&mut self, now: Duration, path: &RelPath, wait: Wait) {
        self.parking.conflicts.remove(path);
        self.parking.conflicts.insert(wait, path, now);
    }

    /// Notes that a reason of a path may have ended.
    pub(in crate::files) fn wake(&mut self, path: &RelPath) {
        let is_parked = self.parking.count > 0 && self.node(path).is_some_and(|it| it.parked().is_some());
        if is_parked {
            self.nodes.edit(path, |node| node.need = Need::Change);
        }
        if self.parking.note_change(path, is_parked) {
            self.disputed.insert(path.clone());
        }
        self.nodes.limit_open();
    }

    /// Wakes the paths at and below `top` that wait for one reason. `None` is the whole folder.
    pub(in crate::files) fn wake_for(&mut self, wait: Wait, top: Option<&RelPath>) {
        let paths = [&self.parking.paths, &self.parking.conflicts].map(|all| all.below(wait, top));
        paths.iter().flatten().for_each(|path| self.wake(path));
    }

    /// Wakes all paths at and below `top`. `None` is the whole folder.
    pub(in crate::files) fn wake_below(&mut self, top: Option<&RelPath>) {
        Wait::ALL.into_iter().for_each(|wait| self.wake_for(wait, top));
        if self.parking.count > 0 {
            self.wake_unsettled(top, |node| node.parked().is_some());
        }
    }

    /// Wakes some unsettled paths at and below `top`, and the groups that watch them.
    pub(in crate::files) fn wake_unsettled(
        &mut self,
        top: Option<&RelPath>,
        is_meant: fn(&PathNode) -> bool,
    ) {
        const PAGE: usize = 256;
        let mut next = Some(top.cloned());
        while let Some(from) = next {
            let below =
                self.unsettled_from(from).take_while(|(path, _)| top.is_none_or(|top| top.holds(path)));
            let paths = below.filter_map(|(path, node)| is_meant(&node).then_some(path));
            let page = Vec::from_iter(paths.take(PAGE + 1));
            page.iter().for_each(|path| self.wake(path));
            next = page.into_iter().nth(PAGE).map(Some);
        }
    }

    /// Keeps a deleted path until the next change of another path, or of its reasons.
    pub(in crate::files) fn stay_for(&mut self, path: &RelPath, awaited: RelPath) {
        self.parking.staying.insert(path.clone());
        self.parking.awaited.entry(awaited).or_default().push(path.clone());
    }

    pub(in crate::files) fn is_staying(&self, path: &RelPath) -> bool {
        self.parking.staying.contains(path)
    }

    /// Wakes the staying paths whose awaited path has changed.
    pub(in crate::files) fn wake_staying(&mut self) {
        while let Some(path) = self.parking.released.pop() {
            self.parking.staying.remove(&path);
            self.wake(&path);
        }
    }

    /// Has [`Self::take_alerted`] return a group after the next change of a path or of its reasons.
    pub(in crate::files) fn watch(&mut self, path: RelPath, root: RelPath) {
        let before = self.parking.watched.insert(path, root.clone());
        self.parking.alerted.extend(before.filter(|before| *before != root));
    }

    pub(in crate::files) fn take_alerted(&mut self) -> BTreeSet<RelPath> {
        std::mem::take(&mut self.parking.alerted)
    }

    /// Returns whether an operation has ceased to count since the last call.
    pub(in crate::files) fn take_verdicts(&mut self) -> bool {
        std::mem::take(&mut self.parking.has_verdicts)
    }

    /// Returns the parked paths that `status` may name, with their reason and its beginning.
    pub(in crate::files) fn named_waits(&self) -> impl Iterator<Item = (&RelPath, Wait, Duration)> {
        let is_parked = |path: &RelPath| self.node(path).is_some_and(|node| node.parked().is_some());
        self.parking.paths.iter().filter(move |(path, wait, _)| wait.is_named() && is_parked(path))
    }

    pub(in crate::files) fn parked_conflicts(&self) -> impl Iterator<Item = (&RelPath, Wait)> {
        self.parking.conflicts.iter().map(|(path, wait, _)| (path, wait))
    }
}
