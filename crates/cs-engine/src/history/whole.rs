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
use crate::files::renames::{NewName, former_names};
use crate::files::tree::{Head, PathNode};
use crate::files::versions::versions_and_orphans;
use crate::history::former::with_start;
use crate::history::restore::Past;

/// The most states that are compared with the present one, to undo a change.
const SEARCHED: usize = 64;

/// Older nodes write no seal. Their change counts as complete after 1 s, in units of the hybrid clock.
const UNSEALED: u64 = 1000 << 16;

/// The state of each group at each time that was asked for.
#[derive(Default)]
pub(crate) struct Cuts(RefCell<BTreeMap<(RelPath, u64), SharedCut>>);

type SharedCut = Rc<Option<Cut>>;

/// A complete state that a group has had, perhaps under a former name.
pub(crate) struct Earlier {
    pub(crate) whole: Whole,
    /// The group under its name of that time.
    then: Whole,
    /// The hybrid time.
    until: u64,
    /// Whether it is the state in the folder instead.
    is_held: bool,
}

impl Earlier {
    pub(crate) fn at(whole: &Whole, until: u64) -> Self {
        Self { whole: whole.clone(), then: whole.clone(), until, is_held: false }
    }

    /// The same if a member had another `name` then, since the group was renamed.
    pub(crate) fn renamed(whole: &Whole, until: u64, member: &RelPath, name: &RelPath) -> Option<Self> {
        let rest = member.as_bytes().strip_prefix(whole.root.as_bytes())?;
        let root = RelPath::new(name.as_bytes().strip_suffix(rest)?).ok()?;
        let mut then = whole.clone();
        for path in then.tops.iter_mut().chain([&mut then.root, &mut then.anchor]) {
            *path = with_start(path, &whole.root, &root);
        }
        Some(Self { then, ..Self::at(whole, until) })
    }

    pub(crate) fn name_then(&self, member: &RelPath) -> RelPath {
        with_start(member, &self.whole.root, &self.then.root)
    }
}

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

    /// Whether a path stays although it did not exist at a hybrid time: newer commits stay in their repository,
    /// unless it would wait for their content.
    pub(crate) fn outlives(&self, cx: &Context, path: &RelPath, until: u64) -> bool {
        let had_repository = |it: Whole| matches!(self.state_at(cx, &it.anchor, until), Ok(State::File(_)));
        self.groups.is_object(path)
            && !self.paths.is_stranded(path)
            && self.groups.whole(path).is_some_and(had_repository)
    }

    /// Returns what a member held in an earlier state.
    pub(crate) fn member_at(
        &self,
        cx: &Context,
        earlier: &Earlier,
        path: &RelPath,
    ) -> Result<State, Obstacle> {
        if earlier.is_held {
            return Ok(self.held(cx, path).map_or(State::Deleted, State::File));
        }
        self.state_at(cx, &earlier.name_then(path), earlier.until)
    }

    fn held(&self, cx: &Context, path: &RelPath) -> Option<Head> {
        let on_disk = &self.tree.node(path)?.on_disk;
        let versions = versions_and_orphans(cx, self.replica, self.tree, path);
        versions.into_iter().find(|it| it.content != Content::Deleted && on_disk.contains(&it.id))
    }

    /// Returns the present names of all members that a group has had, now or under its former name.
    pub(crate) fn members_ever(&self, Earlier { whole, then, .. }: &Earlier) -> BTreeSet<RelPath> {
        let former = self.members(then).map(|(path, _)| with_start(path, &then.root, &whole.root));
        self.members(whole).map(|(path, _)| path.clone()).chain(former).collect()
    }

    /// Returns the versions that put a group back to an earlier state, at the paths that `may_change`.
    pub(crate) fn group_at(
        &self,
        cx: &Context,
        earlier: &Earlier,
        may_change: impl Fn(&RelPath) -> bool,
    ) -> Result<Vec<Write>, Obstacle> {
        let (mut writes, mut deletions) = (Vec::new(), Vec::new());
        for path in self.members_ever(earlier) {
            let heads = self.tree.node(&path).map(PathNode::heads).unwrap_or_default();
            let deps = Vec::from_iter(heads.iter().map(|it| it.id));
            let is_in_flux = self.tree.node(&path).is_some_and(|node| self.groups.is_in_flux(&path, node));
            let lacks = |then: &Content| {
                is_in_flux || heads.is_empty() || heads.iter().any(|it| !it.content.same_data(then))
            };
            let outlives = || self.outlives(cx, &earlier.name_then(&path), earlier.until);
            match self.member_at(cx, earlier, &path)? {
                _ if !may_change(&path) => {}
                State::File(head) if lacks(&head.content) => {
                    let access = self.tree.access(&head.id).max(self.tree.inherited_access(&deps));
                    writes.push((FileVersion::new(path, head.content).with_access(access), deps));
                }
                State::Unused | State::Deleted if (is_in_flux || self.tree.has(&path)) && !outlives() => {
                    deletions.push((FileVersion::new(path, Content::Deleted), deps));
                }
                _ => {}
            }
        }
        Ok(writes.into_iter().chain(deletions.into_iter().rev()).collect())
    }

    /// Returns the states to which `restore` puts groups back.
    pub(crate) fn groups_to_restore(
        &self,
        cx: &Context,
        path: &RelPath,
        version: Option<&str>,
    ) -> Vec<Earlier> {
        if let Some(whole) = self.groups.whole(path) {
            let undoes = version.is_none() && *path == whole.root;
            // Only the state in the folder is known to be whole, if a part of the newest is on no connected device.
            let is_stranded = || self.members(&whole).any(|(member, _)| self.paths.is_stranded(member));
            if undoes && is_stranded() && self.held(cx, &whole.anchor).is_some() {
                return vec![Earlier { is_held: true, ..Earlier::at(&whole, u64::MAX) }];
            }
            let found = self.names_of(cx, &whole).find_map(|last| {
                let undone = undoes.then(|| self.before_last_change(cx, &last)).flatten();
                let until = undone.or_else(|| self.end_of_version(cx, &last, path, version))?;
                Some(Earlier { until, ..last })
            });
            return Vec::from_iter(found);
        }
        let deleted = if version.is_none() { self.deleted_below(path) } else { Vec::new() };
        let mut roots = BTreeSet::new();
        let groups = deleted
            .iter()
            .filter_map(|path| self.groups.whole(path))
            .filter(|it| roots.insert(it.root.clone()));
        let earlier = |whole: Whole| {
            let undone = self.before_last_change(cx, &Earlier::at(&whole, u64::MAX));
            Some(Earlier::at(&whole, undone.or_else(|| self.before_deletion_of(&whole))?))
        };
        groups.filter_map(earlier).collect()
    }

    /// Returns the last state of a group under each of its names, the present one first.
    fn names_of(&self, cx: &Context, whole: &Whole) -> impl Iterator<Item = Earlier> {
        let view = View::new(self.tree, self.replica);
        let last = move |(anchor, since): (RelPath, u64)| {
            let until = view.next_name(cx, &NewName { path: anchor.clone(), since })?.since - 1;
            Some(Earlier { then: self.groups.whole(&anchor)?, ..Earlier::at(whole, until) })
        };
        let former = former_names(cx, self.replica, &whole.anchor).map_while(last);
        std::iter::once(Earlier::at(whole, u64::MAX)).chain(former)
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
        for earlier in self.groups_to_restore(cx, path, version) {
            let named = if self.groups.is_state(path) { path } else { &earlier.whole.anchor };
            if let (Ok(State::File(head)), Ok(more)) =
                (self.member_at(cx, &earlier, named), self.group_at(cx, &earlier, may_change))
            {
                restored.get_or_insert(head.id);
                writes.extend(more);
            }
        }
        (restored, writes)
    }

    /// Returns the time of the newest state up to `last` that has the group, and differs from the present one.
    fn before_last_change(&self, cx: &Context, last: &Earlier) -> Option<u64> {
        let data = |content: &Content| (content.size() > 0).then(|| content.refs().to_vec());
        let differs = |until: u64, path: &RelPath| {
            let then = match self.state_at(cx, &last.name_then(path), until) {
                Ok(State::File(head)) => data(&head.content),
                _ => None,
            };
            then != self.tree.node(path).and_then(PathNode::winner).and_then(|head| data(&head.content))
        };
        let mut members = self.members_ever(last);
        members.retain(|path| self.groups.is_state(path));
        let states = self.states(cx, &last.then.root);
        states.ends().filter(|until| *until <= last.until).take(SEARCHED).find(|until| {
            matches!(self.state_at(cx, &last.then.anchor, *until), Ok(State::File(_)))
                && members.iter().any(|path| differs(*until, path))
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
        last: &Earlier,
        path: &RelPath,
        version: Option<&str>,
    ) -> Option<u64> {
        let name = last.name_then(path);
        let (id, _) = self.of_file(cx, path, (&name, last.until), version).ok()??;
        let all = versions_and_orphans(cx, self.replica, self.tree, &name);
        let head = all.iter().find(|head| head.id == id)?;
        let next = all.iter().map(|it| it.clock).filter(|clock| *clock > head.clock).min();
        let unsealed = (head.clock + UNSEALED).min(next.map_or(u64::MAX, |next| next - 1));
        Some(self.states(cx, &last.then.root).end_of(&head.author, head.clock).unwrap_or(unsealed))
    }

    pub(crate) fn members(&self, whole: &Whole) -> impl Iterator<Item = (&RelPath, &PathNode)> {
        whole.tops.iter().flat_map(|top| self.tree.below(top)).filter(|(path, _)| !is_reserved(path))
    }

    fn states(&self, cx: &Context, root: &RelPath) -> States {
        self.groups.states(cx, View::new(self.tree, self.replica), root)
    }
}
