//! Follows a version through the renames of its file, by the marks of the stored versions (NODE-54).
//!
//! Each step leads from one version to another. So chains, swaps and names that are used again are alike.
//! The store finds a version by its ID, so the marks need no index of their own.
//!
//! `directories` tells the directories of one name apart. `guesses` finds the renames that have no marks.

mod directories;
pub(crate) mod guesses;

pub(crate) use directories::OutdatedDir;

use std::collections::BTreeSet;

use cs_folder::{Content, Departure, FileVersion, RelPath};
use cs_identity::control::Verdict;
use cs_identity::{OpId, Signed};
use cs_store::Operation;

use crate::base::context::Context;
use crate::files::View;
use crate::files::merging::renamed::fingerprint;
use crate::files::tree::{Head, PathNode};
use crate::files::versions::file_versions;
use crate::replica::body::KIND_FILE;
use crate::replica::drafts::past_of;
use crate::replica::keys::document_id;
use crate::replica::{Body, Replica};

/// The most renames in a row that are followed.
pub(crate) const RENAMES_MAX: usize = 16;

/// The most versions of one path that are searched for a step.
const SEARCHED_MAX: usize = 64;

/// The most versions of a file through which it is traced.
const TRACED_MAX: usize = 256;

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

/// Returns the version of the same file that this one has replaced. `None` if the file has just come to its path.
pub(crate) fn edited_from(cx: &Context, replica: &Replica, id: &OpId) -> Option<OpId> {
    replica.stored_version(cx, id).filter(|it| it.origin().is_none() && it.departure().is_none())?;
    let is_file = |id: &OpId| replica.content_of(cx, id).is_some_and(|it| it != Content::Deleted);
    replica.stored_operation(cx, id)?.deps.iter().copied().find(is_file)
}

/// Returns a version of a file, and those that it was renamed or edited from.
pub(crate) fn lineage(cx: &Context, replica: &Replica, newest: OpId) -> impl Iterator<Item = OpId> {
    let before = |id: &OpId| match renamed_from(cx, replica, &replica.stored_version(cx, id)?) {
        Some((old, _)) => Some(old),
        None => edited_from(cx, replica, id),
    };
    std::iter::successors(Some(newest), before).take(TRACED_MAX)
}

/// Returns the names that a file had before, the last one first. Each comes with the hybrid time of the file's
/// last version there.
pub(crate) fn former_names(
    cx: &Context,
    replica: &Replica,
    path: &RelPath,
) -> impl Iterator<Item = (RelPath, u64)> {
    let before = move |(name, until): &(RelPath, u64)| {
        let (id, old) = versions_until(cx, replica, name, *until).iter().rev().find_map(|operation| {
            let Body::File(file) = replica.open_body(operation)? else { return None };
            let old = renamed_from(cx, replica, &file)?;
            (replica.verdict(&operation.facts(operation.id())) == Verdict::Valid).then_some(old)
        })?;
        Some((old.path, replica.latest(cx, &[id])?))
    };
    std::iter::successors(Some((path.clone(), u64::MAX)), before).skip(1).take(RENAMES_MAX)
}

/// Returns the versions of a name up to the hybrid time `until`, without those of [`of_successor`].
pub(crate) fn versions_until(
    cx: &Context,
    replica: &Replica,
    name: &RelPath,
    until: u64,
) -> Vec<Signed<Operation>> {
    let mut stored = cx.store.document(&replica.id, &document_id(KIND_FILE, &replica.prefix_of(name)));
    let of_successor = of_successor(cx, replica, name, until);
    stored.retain(|it| it.clock <= until && !of_successor.contains(&it.id()));
    stored
}

/// Returns the versions of a file that has come to a name, while its predecessor got a late edit at this hybrid time.
pub(crate) fn of_successor(cx: &Context, replica: &Replica, name: &RelPath, clock: u64) -> BTreeSet<OpId> {
    let stored = cx.store.document(&replica.id, &document_id(KIND_FILE, &replica.prefix_of(name)));
    let Some(edit) = stored.iter().find(|it| it.clock == clock) else { return BTreeSet::new() };
    let (seen, mut others) = (past_of(&stored, &[edit.id()]), BTreeSet::new());
    for operation in stored.iter().filter(|it| !seen.contains(&it.id())) {
        let is_arrival =
            matches!(replica.open_body(operation), Some(Body::File(it)) if it.origin().is_some());
        if is_arrival || operation.deps.iter().any(|id| others.contains(id)) {
            others.insert(operation.id());
        }
    }
    others
}

impl View<'_> {
    /// Returns the late edits of a file that has left a path, with the deletions by which they have followed it. They
    /// are no past of the file that has the name now.
    pub(crate) fn of_departed_file(&self, cx: &Context, path: &RelPath) -> BTreeSet<OpId> {
        if !self.tree.has(path) || !self.tree.has_departure(path) {
            return BTreeSet::new();
        }
        let stored =
            cx.store.document(&self.replica.id, &document_id(KIND_FILE, &self.replica.prefix_of(path)));
        let (mut followers, mut renames) = (Vec::new(), Vec::new());
        for id in stored.iter().map(|it| it.id()) {
            match self.replica.stored_version(cx, &id).and_then(|it| it.departure()) {
                Some((Departure::Follower, _)) => followers.push(id),
                Some(_) => renames.push(id),
                None => {}
            }
        }
        &past_of(&stored, &followers) - &past_of(&stored, &renames)
    }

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

    /// The same for what has left a path with the version `rename`.
    pub(crate) fn name_after(&self, cx: &Context, rename: &Head) -> Option<RelPath> {
        let departure = self.replica.stored_version(cx, &rename.id)?.departure()?;
        let NewName { path, since } = self.name_by(cx, rename.clock, departure);
        let name = self.last_name(cx, &path, since).map_or(path, |it| it.path);
        self.tree.node(&name).is_none_or(|node| !node.is_gone()).then_some(name)
    }

    /// Returns the new name of what the folder holds at a path, with the versions that belong
    /// there. `None` unless another device renamed it.
    pub(crate) fn new_name_of_held(&self, cx: &Context, path: &RelPath) -> Option<(RelPath, Vec<OpId>)> {
        let held = self.held_name(cx, path)?;
        let name = self.present_name(cx, &held.path, held.since).filter(|name| name != path)?;
        let versions = self.tree.node(&name).map(PathNode::winning).unwrap_or_default();
        // The mark of a replaced directory follows the rename on its author's disk. In a swap, no name is free.
        let is_taken = |id| self.is_arrival(cx, id);
        let stays = |head: &Head| {
            head.content == Content::Dir && (head.author == cx.me || versions.iter().any(is_taken))
        };
        (!self.tree.node(path)?.winner().is_some_and(stays)).then_some((name, versions))
    }

    /// Whether another device renamed what the folder holds at a path, and no version of its last name has arrived.
    pub(crate) fn awaits_new_name(&self, cx: &Context, path: &RelPath) -> bool {
        let Some(name) = self.held_name(cx, path).and_then(|it| self.last_name(cx, &it.path, it.since))
        else {
            return false;
        };
        // The name may have an old deletion, from before the file came.
        let newest = self.tree.node(&name.path).and_then(PathNode::winner);
        newest.is_none_or(|it| it.content == Content::Deleted && it.clock < name.since)
    }

    /// Whether a version has taken a file or directory to another name.
    pub(crate) fn is_departure(&self, cx: &Context, version: &OpId) -> bool {
        self.replica.stored_version(cx, version).is_some_and(|it| it.departure().is_some())
    }

    /// Whether a version has come from another name.
    pub(crate) fn is_arrival(&self, cx: &Context, version: &OpId) -> bool {
        self.replica.stored_version(cx, version).is_some_and(|it| it.origin().is_some())
    }

    /// Whether an edit is a rename, and an equal version of its path is not that rename: it is from before the file
    /// left, or has come from elsewhere.
    pub(crate) fn is_other_rename(&self, cx: &Context, edit: &FileVersion, version: OpId) -> bool {
        let Some(origin) = edit.origin() else { return false };
        let sources = self.replica.drafts.resolve(&origin.parents);
        let is_source = |it| sources.contains(&it);
        self.replica.latest(cx, &[version]) < self.replica.latest(cx, &sources)
            || self.is_arrival(cx, &version) && !lineage(cx, self.replica, version).any(is_source)
    }

    /// Returns the name and the hybrid time of the version that the folder holds at a path. `None` also if nothing
    /// has ever left that path.
    fn held_name(&self, cx: &Context, path: &RelPath) -> Option<NewName> {
        let held = &self.tree.node(path).filter(|_| self.tree.has_departure(path))?.on_disk;
        // While a hook or setting waits, the folder has the version from its former name.
        let may_stand_in =
            path.name() == b"config" || path.parent().is_some_and(|dir| dir.name() == b"hooks");
        let version =
            held.first().filter(|_| may_stand_in).and_then(|id| self.replica.stored_version(cx, id));
        Some(NewName {
            path: version.map_or_else(|| path.clone(), |it| it.path),
            since: self.replica.latest(cx, held)?,
        })
    }

    /// Returns the name that a path got next.
    pub(crate) fn next_name(&self, cx: &Context, name: &NewName) -> Option<NewName> {
        if !self.tree.has_departure(&name.path) {
            return None;
        }
        let marks = self
            .versions_after(cx, &name.path, name.since)
            .filter(|(_, it)| !self.makes_room_for(cx, it, name))
            .filter_map(|(at, it)| Some((at, it.departure()?)))
            .filter(|(at, (what, _))| *what != Departure::Follower || !self.is_of_namesake(cx, name, *at));
        marks.min_by_key(|(at, _)| *at).map(|(at, departure)| self.name_by(cx, at, departure))
    }

    /// Returns the name that a departure gives.
    fn name_by(&self, cx: &Context, renamed_at: u64, (what, path): (Departure, RelPath)) -> NewName {
        let is_it = |version: &FileVersion| match what {
            Departure::File { fingerprint: named } => fingerprint(&version.content) == named,
            _ => false,
        };
        // In a swap, the version with which this file arrives also says where the other one went.
        let arrivals = self
            .versions_after(cx, &path, renamed_at)
            .filter(|(_, it)| is_it(it) && it.departure().is_some());
        let since = arrivals.map(|(at, _)| at).min().unwrap_or(renamed_at);
        NewName { path, since }
    }

    /// Whether the deletion with this hybrid time has taken another file from a name, and has left this one there.
    fn is_of_namesake(&self, cx: &Context, name: &NewName, clock: u64) -> bool {
        let versions = file_versions(cx, self.replica, self.tree, &name.path);
        let Some(deletion) = versions.iter().find(|it| it.clock == clock) else { return false };
        let taken = self.past_of(cx, deletion.id);
        let (taken, left): (Vec<_>, Vec<_>) = versions.iter().partition(|it| taken.contains(&it.id));
        let has_arrived_beside =
            |it: &&Head| self.is_arrival(cx, &it.id) && !self.past_of(cx, it.id).contains(&deletion.id);
        taken.iter().all(|it| it.clock != name.since) && left.iter().any(has_arrived_beside)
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
