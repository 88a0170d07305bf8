//! Gives a side of a group another name: the one that the other side has renamed it to, or one of its own.

use std::collections::{BTreeMap, BTreeSet};

use cs_folder::{Content, Departure, FileVersion, Origin, RelPath};
use cs_identity::OpId;

use crate::base::context::Context;
use crate::files::View;
use crate::files::groups::kinds::{DOT_GIT, Kind, Role};
use crate::files::groups::ledger::Sealed;
use crate::files::groups::marks::{State, Weight, device};
use crate::files::groups::sides::{Write, content, data, has_same_data, ids, is_of};
use crate::files::groups::{Members, with_mark};
use crate::files::merging::beside::beside;
use crate::files::renames::{RENAMES_MAX, lineage, renamed_from};
use crate::files::tree::{Head, PathNode};
use crate::files::versions::file_versions;
use crate::replica::drafts::past_of;

impl Members<'_> {
    /// Returns the versions that repeat the changes of the first side in `target`, which the second side has
    /// made by a rename. `None` if the state of `target` has changed since.
    pub(super) fn followers(&self, cx: &Context, sides: [&Sealed; 2], target: Self) -> Option<Vec<Write>> {
        let (tree, (from, to)) = (self.view.tree, tops(self.root, target.root));
        let (mut writes, mut is_same) = (Vec::new(), target.kind == self.kind);
        target.visit(target.kind.inner(target.root), |path, node, role| {
            let is_new = path.moved(&to, &from).is_none_or(|old| tree.node(&old).is_none());
            is_same &=
                role != Role::State || !is_new || node.winner().and_then(|it| data(&it.content)).is_none();
        });
        self.visit(self.below(&from), |path, node, role| {
            let Some(new) = path.moved(&from, &to) else { return is_same = false };
            let versions = self.compare(cx, &sides, &path, node);
            let (own, base) = (content(&versions.sides()[0]), content(versions.base(0, 1)));
            let heads = tree.node(&new).map(|node| node.heads()).unwrap_or_default();
            let winner = tree.node(&new).and_then(|node| node.winner());
            let there = winner.map_or(&Content::Deleted, |it| &it.content);
            let is_after_base = |it: &Head| {
                versions
                    .base(0, 1)
                    .as_ref()
                    .is_none_or(|base| self.view.past_of(cx, it.id).contains(&base.id))
            };
            // A program that has the group open goes on under the old name, after its first changes have followed.
            let has_followed = winner.is_some_and(|it| it.author == sides[0].author)
                && file_versions(cx, self.view.replica, tree, &path)
                    .iter()
                    .any(|it| it.author == sides[0].author && it.content == *there && is_after_base(it));
            // The first side may have removed a journal itself, and taken the other side's deletion for its own.
            let before = || {
                let replica = self.view.replica;
                let deletion = replica.stored_operation(cx, &versions.sides()[1].as_ref()?.id)?;
                let deleted = replica.stored_operation(cx, deletion.deps.first()?)?;
                let author = device(&replica.members.device_of(&deleted.author));
                let was_seen = deleted.clock <= sides[0].state().changes.of(author);
                (was_seen && *base == Content::Deleted).then(|| replica.content_of(cx, &deleted.id()))?
            };
            is_same &= role != Role::State
                || has_followed
                || has_same_data(Some(base), Some(there))
                || before().is_some_and(|it| it.same_data(there));
            let is_edited =
                matches!(role, Role::Working | Role::Setting) && !there.same_data(base) && !has_followed;
            // The other side may have dropped an object that the new state needs.
            let is_needed = role == Role::State || role == Role::Object && *own != Content::Deleted;
            // The first side has renamed this file alone, since the others were equal under both names.
            let departure =
                versions.sides()[0].as_ref().and_then(|it| self.view.replica.stored_version(cx, &it.id));
            let is_moved = departure.and_then(|it| it.departure()).is_some_and(|(_, to)| to == new);
            if !(own.same_data(base) && !is_needed
                || is_moved && *own == Content::Deleted
                || own.same_data(there)
                || is_edited && *own == Content::Deleted)
            {
                let version = self.follower(new, versions.sides()[0].as_ref(), role);
                writes.push((
                    target.marked(version, Weight::Major),
                    if is_edited { Vec::new() } else { ids(heads) },
                ));
            }
        });
        is_same.then_some(writes)
    }

    /// Returns the deletions of the objects and settings that follow a rename. Another repository may have the old
    /// name, and need some objects.
    pub(super) fn without_additions_of(
        &self,
        cx: &Context,
        changed: &Sealed,
        renamed: &Sealed,
    ) -> BTreeMap<RelPath, Content> {
        let is_its_own = |it: &Head| it.content.size() > 0 && is_of(changed, it) && !is_of(renamed, it);
        let mut deletions = BTreeMap::new();
        self.visit(self.kind.inner(self.root), |path, node, role| {
            let is_needed =
                || self.version_of(cx, renamed, &path, node).is_some_and(|it| it.content.size() > 0);
            if matches!(role, Role::Object | Role::Setting)
                && !node.is_gone()
                && node.heads().iter().all(is_its_own)
                && !is_needed()
            {
                deletions.insert(path, Content::Deleted);
            }
        });
        deletions
    }

    /// Returns the versions that take this device's minor changes, such as a fetch, to the name that `tip` has
    /// given the repository. Once the folder has applied the rename, files under the old name are new ones. A
    /// hook or setting that waits is no such file.
    pub(super) fn minor_followers(&self, cx: &Context, tip: &Sealed) -> Option<Vec<Write>> {
        let (tree, anchor) = (self.view.tree, self.kind.anchor(self.root)?);
        let is_leaving = self.kind == Kind::Git && tree.node(&anchor)?.is_gone();
        let to = is_leaving.then(|| self.new_root(cx, tip))??;
        let has_left = self.view.content_on_disk(cx, &anchor).is_none_or(|it| it == Content::Deleted);
        let mut writes = Vec::new();
        self.visit(self.kind.inner(self.root), |path, node, role| {
            let own = node.heads().iter().find(|it| it.author == cx.me && it.content != Content::Deleted);
            let own = own.filter(|it| !has_left || role == Role::Setting && !node.on_disk.contains(&it.id));
            let Some(own) = own else { return };
            writes.extend(self.minor_copy(cx, (&path, role), own, &to));
            writes.push((self.marked(self.copied(path, None), Weight::Minor), ids(node.heads())));
        });
        (!writes.is_empty()).then(|| self.left_for(writes, Some(&to)))
    }

    /// The same if another repository has the old name by `tip`, which the folder has not applied. Objects and
    /// directories stay there too, since that one may need them.
    pub(super) fn minor_followers_before_reuse(
        &self,
        cx: &Context,
        tip: &Sealed,
        here: &State,
    ) -> Option<Vec<Write>> {
        let to = self.root_after_change(cx, |it| {
            let [applied, newest] = [here, tip.state()].map(|state| state.changes.of(device(&it.author)));
            applied < it.clock && it.clock <= newest && self.ledger.came_with_major(&it.author, it.clock)
        })?;
        let mut writes = Vec::new();
        self.visit(self.kind.inner(self.root), |path, node, role| {
            let is_unseen = |it: &&Head| it.author == cx.me && !is_of(tip, it);
            let own = node.heads().iter().filter(is_unseen).find(|it| node.on_disk.contains(&it.id));
            let Some(own) = own.filter(|it| it.content != Content::Deleted) else { return };
            writes.extend(self.minor_copy(cx, (&path, role), own, &to));
            if matches!(role, Role::Setting | Role::Note) && own.content != Content::Dir {
                writes.push((self.marked(self.copied(path, None), Weight::Minor), vec![own.id]));
            }
        });
        (!writes.is_empty()).then(|| self.left_for(writes, Some(&to)))
    }

    /// Returns the copy of a version for the new root of its repository, if that needs one.
    pub(super) fn minor_copy(
        &self,
        cx: &Context,
        (path, role): (&RelPath, Role),
        version: &Head,
        root: &RelPath,
    ) -> Option<Write> {
        let (View { replica, tree, .. }, new) = (self.view, path.moved(self.root, root)?);
        let mut there = tree.node(&new).map(|node| node.heads().to_vec()).unwrap_or_default();
        let is_setting = role == Role::Setting && version.content != Content::Dir;
        if is_setting {
            // Any other file there is a conflict, or is about to follow its own repository.
            let past = BTreeSet::from_iter(lineage(cx, replica, version.id));
            let is_same_file = |it: &Head| lineage(cx, replica, it.id).any(|id| past.contains(&id));
            there.retain(|it| it.content == Content::Deleted || is_same_file(it));
        }
        if role == Role::State || there.iter().any(|it| it.content.same_data(&version.content)) {
            return None;
        }
        // A setting may have been changed before its rename, or with it.
        let is_unchanged = |it: &Head| !is_setting || self.follows_data(cx, version, &it.content);
        let is_copy = |it: &Head| self.view.is_arrival(cx, &it.id) && is_unchanged(it);
        let is_free = there.iter().all(|it| it.content == Content::Deleted || is_copy(it));
        let copy = with_mark(self.follower(new, Some(version), role), root, self.kind, Weight::Minor);
        (is_free || is_setting).then(|| (copy, if is_free { ids(&there) } else { Vec::new() }))
    }

    /// Whether a version follows one with this data, also under a former name.
    fn follows_data(&self, cx: &Context, version: &Head, data: &Content) -> bool {
        let replica = self.view.replica;
        let past = |id: OpId| {
            let document = replica.stored_operation(cx, &id)?.document;
            Some(past_of(&cx.store.document(&replica.id, &document), &[id]))
        };
        let source = |id: &OpId| Some(renamed_from(cx, replica, &replica.stored_version(cx, id)?)?.0);
        let pasts = std::iter::successors(past(version.id), |later| past(later.iter().find_map(source)?));
        let has_data = |id: OpId| replica.content_of(cx, &id).is_some_and(|it| it.same_data(data));
        pasts.take(RENAMES_MAX).flatten().any(has_data)
    }

    /// Returns a free name for a side, and the versions that copy it there.
    pub(super) fn copy_of(&self, cx: &Context, side: &Sealed) -> Option<(RelPath, Vec<Write>)> {
        let from = self.whole_name();
        let to = beside(&from, &side.id).ok().filter(|_| self.exists_on(cx, side))?;
        let (root, mut writes) = (self.root.moved(&from, &to)?, Vec::new());
        // The top of a working tree is no member.
        if let Some(top) =
            self.view.tree.node(&from).and_then(PathNode::winner).filter(|_| from != *self.root)
        {
            let deps = self.view.tree.node(&to).map(|node| ids(node.heads())).unwrap_or_default();
            writes.push((
                FileVersion::new(to.clone(), Content::Dir).with_access(self.view.tree.access(&top.id)),
                deps,
            ));
        }
        self.visit(self.below(&from), |path, node, role| {
            let is_needed = |it: &Head| {
                data(&it.content).is_some() || self.kind == Kind::Git && it.content != Content::Deleted
            };
            if let Some((head, path)) =
                self.version_of(cx, side, &path, node).filter(is_needed).zip(path.moved(&from, &to))
            {
                let deps = self.view.tree.node(&path).map(|node| ids(node.heads())).unwrap_or_default();
                writes.push((
                    with_mark(self.follower(path, Some(&head), role), &root, self.kind, Weight::Minor),
                    deps,
                ));
            }
        });
        Some((to, writes))
    }

    /// Returns where the members are that go with a rename of `top`.
    fn below(&self, top: &RelPath) -> Vec<Option<RelPath>> {
        if top == self.root { self.kind.inner(top) } else { vec![Some(top.clone())] }
    }

    /// Returns a copy that follows a rename. That of a hook or setting names its original, which may stand in for it.
    fn follower(&self, path: RelPath, of: Option<&Head>, role: Role) -> FileVersion {
        let copy = self.copied(path, of);
        match of.filter(|head| role == Role::Setting && head.content.size() > 0) {
            Some(head) => copy.with_origin(&Origin::new(vec![head.id], None)),
            None => copy,
        }
    }

    /// Adds to the deletions of hooks and settings that they have followed their group, if that has a new root.
    pub(super) fn left_for(&self, mut writes: Vec<Write>, root: Option<&RelPath>) -> Vec<Write> {
        for (version, _) in writes.iter_mut().filter(|(it, _)| it.content == Content::Deleted) {
            if let Some((Role::Setting, _)) = self.part(&version.path)
                && let Some(to) = root.and_then(|root| version.path.moved(self.root, root))
            {
                *version = version.clone().with_departure(Departure::Follower, &to);
            }
        }
        writes
    }

    /// Returns the name of the working tree, or else of the root.
    pub(super) fn whole_name(&self) -> RelPath {
        self.root.parent().filter(|_| self.root.name() == DOT_GIT).unwrap_or_else(|| self.root.clone())
    }

    pub(super) fn copied(&self, path: RelPath, of: Option<&Head>) -> FileVersion {
        let Some(head) = of else { return FileVersion::new(path, Content::Deleted) };
        FileVersion::new(path, head.content.clone()).with_access(self.view.tree.access(&head.id))
    }
}

/// Returns the two paths of the rename that has moved a root: those of the working trees, if there are any.
fn tops(from: &RelPath, to: &RelPath) -> (RelPath, RelPath) {
    let trees = from.parent().zip(to.parent()).filter(|_| from.name() == DOT_GIT && to.name() == DOT_GIT);
    trees.unwrap_or_else(|| (from.clone(), to.clone()))
}
