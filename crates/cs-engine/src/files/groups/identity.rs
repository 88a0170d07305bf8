//! Tells apart the groups that have had one name, and finds the new name of one that a side has renamed (NODE-119).

use std::collections::BTreeSet;

use cs_folder::{Content, RelPath};
use cs_identity::OpId;

use crate::base::context::Context;
use crate::files::View;
use crate::files::groups::Members;
use crate::files::groups::kinds::{DOT_GIT, Kind, Role};
use crate::files::groups::ledger::Sealed;
use crate::files::groups::marks::{State, device};
use crate::files::groups::sides::is_of;
use crate::files::renames::{edited_from, lineage, renamed_from};
use crate::files::tree::Head;
use crate::files::versions::file_versions;
use crate::replica::drafts::past_of;

impl Members<'_> {
    /// Returns the root that the group has now, if a side has renamed it.
    pub(super) fn new_root(&self, cx: &Context, side: &Sealed) -> Option<RelPath> {
        let anchor = self.kind.anchor(self.root)?;
        let deletion = self
            .version_of(cx, side, &anchor, self.view.tree.node(&anchor)?)
            .filter(|it| it.content == Content::Deleted)?;
        let to = self.view.present_name(cx, &anchor, deletion.clock.saturating_sub(1))?;
        if self.kind == Kind::Git { to.parent() } else { Some(to) }
    }

    /// Returns the root that a repository has now, if one of the versions of a change has renamed it.
    pub(super) fn root_after_change(
        &self,
        cx: &Context,
        is_of_change: impl Fn(&Head) -> bool,
    ) -> Option<RelPath> {
        let View { replica, tree, .. } = self.view;
        let new_name = |name: &RelPath| {
            let versions = tree.has_departure(name).then(|| file_versions(cx, replica, tree, name))?;
            let rename = versions.iter().find(|it| is_of_change(it) && self.view.is_departure(cx, &it.id))?;
            self.view.name_after(cx, rename)
        };
        let anchor = self.kind.anchor(self.root).filter(|_| self.kind == Kind::Git)?;
        let top = self.top().filter(|top| *top != anchor);
        let by_top = top.and_then(|top| self.root.moved(&top, &new_name(&top)?));
        let by_anchor = || new_name(&anchor).filter(|it| it.name() == anchor.name())?.parent();
        by_top.or_else(by_anchor).filter(|root| root != self.root)
    }

    /// Returns the root that the first side has given to the group of the second. `None` also if the second side has
    /// none, or another group that has taken its name.
    pub(super) fn root_after_rename(
        &self,
        cx: &Context,
        sides @ [renamed, other]: [&Sealed; 2],
    ) -> Option<RelPath> {
        let (to, departure) = match self.new_root(cx, renamed) {
            Some(to) => (to, None),
            None => self.root_before_reuse(cx, sides).map(|(to, departure)| (to, Some(departure)))?,
        };
        let View { replica, tree, .. } = self.view;
        let is_same_file = |path: &RelPath, departure: Option<OpId>| {
            let [theirs, own] = sides.map(|it| self.version_of(cx, it, path, tree.node(path)?));
            let own = own.filter(|it| it.content != Content::Deleted)?;
            let stored = cx.store.document(&replica.id, &replica.stored_operation(cx, &own.id)?.document);
            let mut known = past_of(&stored, &[departure.or(theirs.map(|it| it.id))?]);
            known.retain(|id| Some(*id) != departure);
            let mut edits = std::iter::successors(Some(own.id), |id| edited_from(cx, replica, id));
            Some(edits.any(|id| known.contains(&id)))
        };
        // Two repositories often have an equal `HEAD`, which then gets no version. That of the top can arrive last.
        let verdicts =
            [is_same_file(&self.top()?, departure), is_same_file(&self.kind.anchor(self.root)?, None)];
        let is_same = !verdicts.contains(&Some(false)) && !self.has_come_since(cx, other, renamed.state());
        (is_same && self.exists_on(cx, other)).then_some(to)
    }

    /// Returns the new root and the version of the rename, if a side has also given the old name to another group,
    /// such as a clone.
    fn root_before_reuse(&self, cx: &Context, sides: [&Sealed; 2]) -> Option<(RelPath, OpId)> {
        let (top, rename) = (self.top()?, self.unseen_rename(cx, sides)?);
        let to = self.view.name_after(cx, &rename).filter(|to| *to != top)?;
        let root = if top.holds(self.root) { self.root.moved(&top, &to) } else { to.parent() };
        Some((root?, rename.id))
    }

    /// Whether a side has put another group in the place of the one that a second side has.
    pub(super) fn has_other_groups(&self, cx: &Context, sides: &[&Sealed]) -> bool {
        let is_other = |one, other| {
            self.exists_on(cx, one) && self.root_before_reuse(cx, [one, other]).is_some()
                || self.has_come_instead(cx, one, other)
        };
        sides.iter().any(|one| sides.iter().any(|other| is_other(one, other)))
    }

    /// Whether the repository of a side has come from another name after a state. One that has come back has not.
    pub(super) fn has_come_since(&self, cx: &Context, side: &Sealed, state: &State) -> bool {
        let View { replica, .. } = self.view;
        let is_back = |(path, arrived): &(RelPath, Head)| {
            let mut earlier = lineage(cx, replica, arrived.id).skip(1);
            earlier.any(|id| replica.stored_version(cx, &id).is_some_and(|it| it.path == *path))
        };
        let arrivals = self.arrivals(cx, side, state);
        !arrivals.is_empty() && !arrivals.iter().any(is_back)
    }

    /// Whether the repository of a side has come from another name, and shares no file with that of the other side.
    fn has_come_instead(&self, cx: &Context, side: &Sealed, other: &Sealed) -> bool {
        let View { replica, tree, .. } = self.view;
        let is_shared = |(path, arrived): &(RelPath, Head)| {
            let theirs = tree.node(path).and_then(|node| self.version_of(cx, other, path, node));
            let theirs = BTreeSet::from_iter(theirs.into_iter().flat_map(|it| lineage(cx, replica, it.id)));
            lineage(cx, replica, arrived.id).any(|id| theirs.contains(&id))
        };
        let arrivals = self.arrivals(cx, side, other.state());
        !arrivals.is_empty() && !arrivals.iter().any(is_shared)
    }

    /// Returns the refs and objects of a side that a rename has brought from another repository after a state.
    fn arrivals(&self, cx: &Context, side: &Sealed, state: &State) -> Vec<(RelPath, Head)> {
        let replica = self.view.replica;
        let has_arrived = |it: &Head| {
            let source = || renamed_from(cx, replica, &replica.stored_version(cx, &it.id)?);
            it.clock > state.changes.of(device(&it.author))
                && source().is_some_and(|(_, old)| !self.root.holds(&old.path))
        };
        let mut arrivals = Vec::new();
        self.visit(self.kind.inner(self.root), |path, node, role| {
            if self.kind == Kind::Git && matches!(role, Role::State | Role::Object) {
                arrivals
                    .extend(self.version_of(cx, side, &path, node).filter(has_arrived).map(|it| (path, it)));
            }
        });
        arrivals
    }

    /// Whether two sides have each renamed a repository, and put one in its place. Nothing shows then which of
    /// these continues which.
    pub(super) fn is_replaced_twice(&self, cx: &Context, sides: &[&Sealed]) -> bool {
        let has_replaced = |side: &&&Sealed| {
            let is_unseen_by = |other: &&Sealed| self.unseen_rename(cx, [side, other]).is_some();
            self.exists_on(cx, side) && sides.iter().any(is_unseen_by)
        };
        self.kind == Kind::Git && sides.iter().filter(has_replaced).count() > 1
    }

    /// Returns the first rename of the group by the first side that the second one has not seen.
    fn unseen_rename(&self, cx: &Context, [renamed, other]: [&Sealed; 2]) -> Option<Head> {
        let View { replica, tree, .. } = self.view;
        let versions = file_versions(cx, replica, tree, &self.top()?);
        // A side can seem to have a change that it has not applied. Its folder takes the version of a working tree at
        // once, and a later deletion of a journal that it has removed itself.
        let is_unapplied = |side: &Sealed, it: &Head| {
            it.author != side.author
                && it.clock > side.state().changes.of(device(&it.author))
                && (self.kind == Kind::Sqlite || self.ledger.came_with_major(&it.author, it.clock))
        };
        let has = |side: &Sealed, it: &Head| is_of(side, it) && !is_unapplied(side, it);
        versions
            .into_iter()
            .find(|it| has(renamed, it) && !has(other, it) && self.view.is_departure(cx, &it.id))
    }

    /// Returns the path that a user renames: the working tree, if there is one.
    fn top(&self) -> Option<RelPath> {
        if self.root.name() == DOT_GIT { self.root.parent() } else { self.kind.anchor(self.root) }
    }
}
