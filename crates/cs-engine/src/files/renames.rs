//! Follows a version through the renames of its file, by the marks of the stored versions (NODE-54).
//!
//! Each step leads from one version to another. So chains, swaps and names that are used again are alike.

use cs_folder::{Content, Departure, FileVersion, RelPath};
use cs_identity::OpId;

use crate::base::context::Context;
use crate::files::View;
use crate::files::merging::renamed::fingerprint;
use crate::files::tree::{Head, PathNode};
use crate::files::versions::file_versions;
use crate::replica::drafts::Edit;
use crate::replica::{Body, Replica};

/// The most renames in a row that are followed.
pub(crate) const RENAMES_MAX: usize = 16;

/// The most versions of one path that are searched for a step.
const SEARCHED_MAX: usize = 64;

/// A name that a file or directory has got.
#[derive(Clone, Debug)]
pub(crate) struct NewName {
    pub(crate) path: RelPath,
    /// The hybrid time of the rename.
    pub(crate) since: u64,
}

/// Returns the version that was renamed to this one, with its ID.
pub(crate) fn renamed_from(
    cx: &Context,
    replica: &Replica,
    version: &FileVersion,
) -> Option<(OpId, FileVersion)> {
    let old = *version.origin()?.parents.first()?;
    Some((old, replica.stored_version(cx, &old)?))
}

impl View<'_> {
    /// Returns the last name of what a path had at a hybrid time. `None` if it was not renamed since.
    pub(crate) fn last_name(&self, cx: &Context, path: &RelPath, since: u64) -> Option<NewName> {
        let first = NewName { path: path.clone(), since };
        std::iter::successors(Some(first), |name| self.next_name(cx, name)).skip(1).take(RENAMES_MAX).last()
    }

    /// The same, unless it is deleted under that name.
    pub(crate) fn present_name(&self, cx: &Context, path: &RelPath, since: u64) -> Option<RelPath> {
        let name = self.last_name(cx, path, since)?.path;
        self.tree.node(&name).is_none_or(|node| !node.is_gone()).then_some(name)
    }

    /// Returns the new name of what the folder holds at a path, with the versions that belong
    /// there. `None` unless another device renamed it.
    pub(crate) fn new_name_of_held(&self, cx: &Context, path: &RelPath) -> Option<(RelPath, Vec<OpId>)> {
        let name = self.present_name(cx, path, self.held_since(cx, path)?).filter(|name| name != path)?;
        let versions = self.tree.node(&name).map(PathNode::winning).unwrap_or_default();
        // The mark of a replaced directory follows the rename on its author's disk. In a swap, no name is free.
        let is_taken = |id| self.replica.stored_version(cx, id).is_some_and(|it| it.origin().is_some());
        let stays = |head: &Head| {
            head.content == Content::Dir && (head.author == cx.me || versions.iter().any(is_taken))
        };
        (!self.tree.node(path)?.winner().is_some_and(stays)).then_some((name, versions))
    }

    /// Whether another device renamed what the folder holds at a path, and no version of its last name has arrived.
    pub(crate) fn awaits_new_name(&self, cx: &Context, path: &RelPath) -> bool {
        let Some(name) = self.held_since(cx, path).and_then(|since| self.last_name(cx, path, since)) else {
            return false;
        };
        // The name may have an old deletion, from before the file came.
        let newest = self.tree.node(&name.path).and_then(PathNode::winner);
        newest.is_none_or(|it| it.content == Content::Deleted && it.clock < name.since)
    }

    fn held_since(&self, cx: &Context, path: &RelPath) -> Option<u64> {
        self.replica.latest(cx, &self.tree.node(path)?.on_disk)
    }

    fn next_name(&self, cx: &Context, name: &NewName) -> Option<NewName> {
        let marks = self
            .versions_after(cx, &name.path, name.since)
            .filter(|(_, it)| !self.makes_room_for(cx, it, name))
            .filter_map(|(at, it)| Some((at, it.departure()?)));
        let (renamed_at, (what, path)) = marks.min_by_key(|(at, _)| *at)?;
        let is_it = |version: &FileVersion| match what {
            Departure::File { fingerprint: named } => fingerprint(&version.content) == named,
            _ => false,
        };
        // In a swap, the version with which this file arrives also says where the other one went.
        let arrivals = self
            .versions_after(cx, &path, renamed_at)
            .filter(|(_, it)| is_it(it) && it.departure().is_some());
        let since = arrivals.map(|(at, _)| at).min().unwrap_or(renamed_at);
        Some(NewName { path, since })
    }

    /// Whether a version says where the directory went whose place this one has taken.
    fn makes_room_for(&self, cx: &Context, version: &FileVersion, name: &NewName) -> bool {
        let old =
            (version.content == Content::Dir).then(|| renamed_from(cx, self.replica, version)).flatten();
        let old = old.filter(|(id, _)| self.replica.latest(cx, &[*id]) < Some(name.since));
        old.is_some_and(|(_, old)| {
            self.versions_after(cx, &old.path, name.since.saturating_sub(1)).any(|(at, _)| at == name.since)
        })
    }

    /// If the directory that came to a name at `since` has replaced another, returns the time of that one's last file.
    pub(crate) fn predecessor_until(&self, cx: &Context, dir: &RelPath, since: u64) -> Option<u64> {
        let newest = self.tree.node(dir)?.winner().filter(|it| it.clock != since)?;
        match self.replica.stored_version(cx, &newest.id)?.departure()? {
            (Departure::Dir { stays_until }, _) => Some(stays_until),
            _ => None,
        }
    }

    /// Whether the directory that a path had at a hybrid time was deleted, and another one has got its name.
    /// The later names of that other one are not its own.
    pub(crate) fn has_other_dir(&self, cx: &Context, path: &RelPath, since: u64) -> bool {
        let first = NewName { path: path.clone(), since };
        let names = Vec::from_iter(
            std::iter::successors(Some(first), |name| self.next_name(cx, name)).take(RENAMES_MAX),
        );
        let ends = names.iter().skip(1).map(|next| next.since).chain([u64::MAX]);
        names.iter().zip(ends).any(|(name, until)| self.is_name_reused(cx, name, until))
    }

    fn is_name_reused(&self, cx: &Context, NewName { path: dir, since }: &NewName, until: u64) -> bool {
        let drafts = self.replica.drafts.of(dir).into_iter().filter_map(|(_, draft)| match &draft.edit {
            Edit::File(version) if draft.clock > *since => Some((draft.clock, version.clone())),
            _ => None,
        });
        let deletions =
            self.versions_after(cx, dir, *since).chain(drafts).filter(|(_, it)| it.content != Content::Dir);
        let Some(deleted_at) = deletions.map(|(at, _)| at).min() else { return false };
        let is_dir = |id: &OpId| self.replica.content_of(cx, id) == Some(Content::Dir);
        let continues = |id: &OpId| {
            self.replica.stored_version(cx, id).is_some_and(|it| it.is_restored())
                || self.replica.stored_operation(cx, id).is_some_and(|it| it.deps.iter().any(is_dir))
        };
        let is_new = |it: &Head| {
            it.content == Content::Dir && (deleted_at..until).contains(&it.clock) && !continues(&it.id)
        };
        file_versions(cx, self.replica, self.tree, dir).iter().any(is_new)
    }

    /// Returns the last versions of a path that are later than a hybrid time, each with its time.
    fn versions_after(
        &self,
        cx: &Context,
        path: &RelPath,
        after: u64,
    ) -> impl Iterator<Item = (u64, FileVersion)> {
        let heads = self.tree.node(path).into_iter().flat_map(PathNode::heads);
        let mut next = Vec::from_iter(heads.filter(|head| head.clock > after).map(|head| head.id));
        (0..SEARCHED_MAX).filter_map(move |_| {
            let operation = self.replica.stored_operation(cx, &next.pop()?).filter(|it| it.clock > after)?;
            next.extend(self.tree.behind(&operation.deps));
            let Body::File(version) = self.replica.open_body(&operation)? else { return None };
            Some((operation.clock, version))
        })
    }
}
