//! Finds the earlier states of databases and repositories. Only a complete one comes back (NODE-120).

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use cs_folder::{Content, FileVersion, RelPath, is_reserved};
use cs_identity::{NodeId, OpId};
use cs_proto::api::Obstacle;

use crate::base::context::Context;
use crate::documents::State;
use crate::files::View;
use crate::files::groups::{Cut, States, Whole, Write};
use crate::files::tree::PathNode;
use crate::files::versions::file_versions;
use crate::history::restore::Past;

/// The most states that are compared with the present one, to undo a change.
const SEARCHED: usize = 64;

/// Older nodes write no seal. Their change counts as complete after 1 s, in units of the hybrid clock.
const UNSEALED: u64 = 1000 << 16;

/// The state of each group at each time that was asked for.
#[derive(Default)]
pub(crate) struct Cuts(RefCell<BTreeMap<(RelPath, u64), SharedCut>>);

type SharedCut = Rc<Option<Cut>>;

impl Past<'_> {
    /// Returns the test whether a version of a path, by its author and time, counts at a hybrid time.
    pub(super) fn counting(&self, cx: &Context, path: &RelPath, until: u64) -> impl Fn(&NodeId, u64) -> bool {
        let cut = self.groups.whole(path).filter(|_| until < u64::MAX).map(|Whole { root, .. }| {
            let mut cuts = self.cuts.0.borrow_mut();
            let cut = cuts
                .entry((root.clone(), until))
                .or_insert_with(|| Rc::new(self.states(cx, &root).at(until)));
            (root, Rc::clone(cut))
        });
        move |author, clock| {
            let cut = cut.as_ref().and_then(|(root, cut)| Some((root, cut.as_ref().as_ref()?)));
            clock <= until && cut.is_none_or(|(root, cut)| self.groups.is_in(root, cut, author, clock))
        }
    }

    /// Whether a path stays although it did not exist at a hybrid time: newer commits stay in their repository.
    pub(crate) fn outlives(&self, cx: &Context, path: &RelPath, until: u64) -> bool {
        let had_repository = |it: Whole| matches!(self.state_at(cx, &it.anchor, until), Ok(State::File(_)));
        self.groups.is_object(path) && self.groups.whole(path).is_some_and(had_repository)
    }

    /// Returns the versions that put a group back to a hybrid time, at the paths that `may_change`.
    pub(crate) fn group_at(
        &self,
        cx: &Context,
        whole: &Whole,
        until: u64,
        may_change: impl Fn(&RelPath) -> bool,
    ) -> Result<Vec<Write>, Obstacle> {
        let (mut writes, mut deletions) = (Vec::new(), Vec::new());
        for (path, node) in self.members(whole) {
            let (then, deps) =
                (self.state_at(cx, path, until)?, node.heads().iter().map(|it| it.id).collect::<Vec<_>>());
            match &then {
                _ if !may_change(path) => {}
                State::File(head) if node.heads().iter().any(|it| !it.content.same_data(&head.content)) => {
                    let access = self.tree.access(&head.id).max(self.tree.inherited_access(&deps));
                    writes.push((
                        FileVersion::new(path.clone(), head.content.clone()).with_access(access),
                        deps,
                    ));
                }
                State::Unused | State::Deleted if !node.is_gone() && !self.outlives(cx, path, until) => {
                    deletions.push((FileVersion::new(path.clone(), Content::Deleted), deps));
                }
                _ => {}
            }
        }
        Ok(writes.into_iter().chain(deletions.into_iter().rev()).collect())
    }

    /// Returns the groups that `restore` puts back, each with the hybrid time of its state.
    pub(crate) fn groups_to_restore(
        &self,
        cx: &Context,
        path: &RelPath,
        version: Option<&str>,
    ) -> Vec<(Whole, u64)> {
        if let Some(whole) = self.groups.whole(path) {
            let undone =
                (version.is_none() && *path == whole.root).then(|| self.before_last_change(cx, &whole));
            let until = undone.flatten().or_else(|| self.end_of_version(cx, &whole, path, version));
            return Vec::from_iter(until.map(|until| (whole, until)));
        }
        let deleted = if version.is_none() { self.deleted_below(path) } else { Vec::new() };
        let mut roots = BTreeSet::new();
        let groups = deleted
            .iter()
            .filter_map(|path| self.groups.whole(path))
            .filter(|it| roots.insert(it.root.clone()));
        let until = |it: &Whole| self.before_last_change(cx, it).or_else(|| self.before_deletion_of(it));
        groups.filter_map(|whole| until(&whole).map(|until| (whole, until))).collect()
    }

    /// Returns the versions that `restore` writes for groups, and one that comes back. Settings stay:
    /// [`Past::paths_to_restore`] has those that were deleted.
    pub(crate) fn group_restorations(
        &self,
        cx: &Context,
        path: &RelPath,
        version: Option<&str>,
    ) -> (Option<OpId>, Vec<Write>) {
        let may_change = |path: &RelPath| self.groups.whole(path).is_some();
        let (mut restored, mut writes) = (None, Vec::new());
        for (whole, until) in self.groups_to_restore(cx, path, version) {
            let named = if self.groups.is_state(path) { path } else { &whole.anchor };
            if let (Ok(State::File(head)), Ok(more)) =
                (self.state_at(cx, named, until), self.group_at(cx, &whole, until, may_change))
            {
                restored.get_or_insert(head.id);
                writes.extend(more);
            }
        }
        (restored, writes)
    }

    /// Returns the time of the newest state that has the group, and differs from the present one.
    fn before_last_change(&self, cx: &Context, whole: &Whole) -> Option<u64> {
        let data = |content: &Content| (content.size() > 0).then(|| content.refs().to_vec());
        let differs = |until: u64, (path, node): (&RelPath, &PathNode)| {
            let then = if let Ok(State::File(head)) = self.state_at(cx, path, until) {
                data(&head.content)
            } else {
                None
            };
            then != node.winner().and_then(|head| data(&head.content))
        };
        self.states(cx, &whole.root).ends().take(SEARCHED).find(|until| {
            matches!(self.state_at(cx, &whole.anchor, *until), Ok(State::File(_)))
                && self
                    .members(whole)
                    .filter(|(path, _)| self.groups.is_state(path))
                    .any(|it| differs(*until, it))
        })
    }

    /// Returns a time just before an older node deleted a group.
    fn before_deletion_of(&self, whole: &Whole) -> Option<u64> {
        self.last_change(&whole.anchor)?.0.checked_sub(UNSEALED)
    }

    /// Returns when the change was complete that a named version of a path belongs to, or its last but one.
    fn end_of_version(
        &self,
        cx: &Context,
        whole: &Whole,
        path: &RelPath,
        version: Option<&str>,
    ) -> Option<u64> {
        let (id, _) = self.of_file(cx, path, (path, u64::MAX), version).ok()??;
        let all = file_versions(cx, self.replica, self.tree, path);
        let head = all.iter().find(|head| head.id == id)?;
        let next = all.iter().map(|it| it.clock).filter(|clock| *clock > head.clock).min();
        let unsealed = (head.clock + UNSEALED).min(next.map_or(u64::MAX, |next| next - 1));
        Some(self.states(cx, &whole.root).end_of(&head.author, head.clock).unwrap_or(unsealed))
    }

    pub(crate) fn members(&self, whole: &Whole) -> impl Iterator<Item = (&RelPath, &PathNode)> {
        whole.tops.iter().flat_map(|top| self.tree.below(top)).filter(|(path, _)| !is_reserved(path))
    }

    fn states(&self, cx: &Context, root: &RelPath) -> States {
        self.groups.states(cx, View::new(self.tree, self.replica), root)
    }
}
