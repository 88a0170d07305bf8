//! Tells apart the directories that have had one name.
//!
//! Each edit names the version of the directory in which it was saved. So it belongs to that directory,
//! also if another one has the name when the edit arrives.

use std::collections::{BTreeMap, BTreeSet};

use cs_folder::{Content, Departure, FileVersion, RelPath};
use cs_identity::{NodeId, OpId};

use super::{NewName, RENAMES_MAX, renamed_from};
use crate::base::context::Context;
use crate::files::View;
use crate::files::merging::renamed_dirs::RenamedDirs;
use crate::files::tree::Head;
use crate::files::versions::file_versions;
use crate::replica::drafts::Edit;

/// A directory above a version, which another device has changed without the knowledge of its author.
pub(crate) struct OutdatedDir {
    pub(crate) path: RelPath,
    /// The hybrid time of the directory's version that the author had.
    pub(crate) seen: u64,
    /// The hybrid time of the entry of that directory which is, or contains, the version.
    pub(crate) entry: u64,
}

impl View<'_> {
    /// Adds to an edit which version of its directory the folder holds.
    pub(crate) fn with_directory(&self, cx: &Context, edit: FileVersion) -> FileVersion {
        let Some(dir) = edit.path.parent().and_then(|dir| self.tree.node(&dir)) else { return edit };
        let held = dir.heads().iter().filter(|it| it.author == cx.me || dir.on_disk.contains(&it.id));
        let held = held.max_by_key(|it| (it.content == Content::Dir, it.clock));
        let held = held.map(|it| it.clock).or_else(|| self.replica.latest(cx, &dir.on_disk));
        let is_by_others = dir.heads().iter().all(|it| it.author != cx.me);
        match is_by_others.then(|| self.dir_left_behind_by(cx, &edit)).flatten().or(held) {
            Some(clock) if edit.content != Content::Deleted => edit.saved_in(clock),
            _ => edit,
        }
    }

    /// Returns the version of the directory in which a file was renamed, if that directory has another name now. The
    /// folder has then moved its other files, and left this one behind.
    fn dir_left_behind_by(&self, cx: &Context, edit: &FileVersion) -> Option<u64> {
        let (dir, (_, old)) = (edit.path.parent()?, renamed_from(cx, self.replica, edit)?);
        let seen = old.directory_clock().filter(|_| old.path.parent().as_ref() == Some(&dir))?;
        self.last_name(cx, &dir, seen).filter(|it| it.path != dir).map(|_| seen)
    }

    /// Returns the outdated directories above a version, the innermost first.
    pub(crate) fn outdated_dirs(&self, cx: &Context, path: &RelPath, version: &Head) -> Vec<OutdatedDir> {
        // A scan may report a file before the rename of its directory.
        let is_by_others = |(dir, author): &(OutdatedDir, NodeId)| {
            self.tree.node(&dir.path).is_some_and(|node| node.heads().iter().all(|it| it.author != *author))
        };
        self.changed_dirs(cx, path, version).into_iter().filter(is_by_others).map(|(dir, _)| dir).collect()
    }

    /// Whether the folder has a file from a deleted directory, whose name `dir` another one had got meanwhile.
    pub(crate) fn is_from_deleted_namesake(&self, cx: &Context, dir: &RelPath, path: &RelPath) -> bool {
        let heads = self.tree.node(dir).map_or(&[][..], |node| node.heads());
        let (ended, living): (Vec<&Head>, Vec<&Head>) =
            heads.iter().partition(|it| it.content == Content::Deleted);
        let Some(node) = self.tree.node(path).filter(|_| !ended.is_empty() && !living.is_empty()) else {
            return false;
        };
        let past =
            |heads: Vec<&Head>| BTreeSet::from_iter(heads.iter().flat_map(|it| self.past_of(cx, it.id)));
        let only_ended = &past(ended) - &past(living);
        let mut namesakes = file_versions(cx, self.replica, self.tree, dir);
        namesakes.retain(|it| it.content == Content::Dir && only_ended.contains(&it.id));
        let versions = file_versions(cx, self.replica, self.tree, path);
        let held = versions.iter().filter(|it| node.on_disk.contains(&it.id));
        held.flat_map(|version| self.changed_dirs(cx, path, version))
            .any(|(it, _)| it.path == *dir && namesakes.iter().any(|other| other.clock == it.seen))
    }

    /// Returns the directories above a version that have changed since, each with the author of its entry.
    fn changed_dirs(&self, cx: &Context, path: &RelPath, version: &Head) -> Vec<(OutdatedDir, NodeId)> {
        let mut changed = Vec::new();
        let mut entry = version.clone();
        for path in std::iter::successors(path.parent(), RelPath::parent) {
            let seen = self.replica.stored_version(cx, &entry.id).and_then(|it| it.directory_clock());
            let Some((seen, dir)) = seen.zip(self.tree.node(&path)) else { break };
            if let Some(current) = dir.heads().iter().find(|it| it.clock == seen) {
                entry = current.clone();
                continue;
            }
            let held =
                file_versions(cx, self.replica, self.tree, &path).into_iter().find(|it| it.clock >= seen);
            changed.push((OutdatedDir { path, seen, entry: entry.clock }, entry.author));
            let Some(held) = held else { break };
            entry = held;
        }
        changed
    }

    /// Whether the name of a directory belongs to another one now.
    pub(crate) fn is_replaced(&self, cx: &Context, OutdatedDir { path, seen, .. }: &OutdatedDir) -> bool {
        self.last_name(cx, path, *seen).is_some_and(|it| it.path != *path)
            || self.has_other_dir(cx, path, *seen)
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
        let names = self.names(cx, path, since);
        let ends = names.iter().skip(1).map(|next| next.since).chain([u64::MAX]);
        names.iter().zip(ends).any(|(name, until)| self.is_name_reused(cx, name, until))
    }

    /// Whether a path has a directory, and [`Self::lacks_dir`] holds.
    pub(crate) fn has_only_later_dirs(&self, cx: &Context, path: &RelPath, since: u64) -> bool {
        let is_later = |it: &Head| it.clock > since;
        self.tree.node(path).is_some_and(|node| node.is_dir() && node.heads().iter().all(is_later))
            && self.replica.sealed.is_empty()
            && self.lacks_dir(cx, path, since)
    }

    /// Whether all directories of a path were made after a hybrid time. The versions of the one that it had then are
    /// missing, as on a device that has joined without history, or after a succession until their author signs them again.
    pub(crate) fn lacks_dir(&self, cx: &Context, path: &RelPath, since: u64) -> bool {
        let is_first = |id: &OpId| {
            self.replica.stored_operation(cx, id).is_some_and(|it| it.deps.is_empty())
                && self.replica.stored_version(cx, id).is_some_and(|it| !it.is_restored())
        };
        let versions = file_versions(cx, self.replica, self.tree, path);
        versions.first().is_some_and(|it| it.clock > since && is_first(&it.id))
    }

    /// Returns the name that a directory had at a hybrid time, and its later ones.
    pub(crate) fn names(&self, cx: &Context, path: &RelPath, since: u64) -> Vec<NewName> {
        let first = NewName { path: path.clone(), since };
        std::iter::successors(Some(first), |name| self.next_name(cx, name)).take(RENAMES_MAX).collect()
    }

    /// Whether another device has given a name to the directory that the folder holds at `old`.
    pub(crate) fn has_got_name(&self, cx: &Context, old: &RelPath, name: &RelPath) -> bool {
        self.held_name(cx, old)
            .is_some_and(|held| self.names(cx, old, held.since).iter().any(|it| it.path == *name))
    }

    /// Whether this device has the version by which a directory has got a name.
    pub(crate) fn has_arrived(&self, cx: &Context, dirs: &RenamedDirs, name: &NewName) -> bool {
        self.has_version(cx, &name.path, name.since) || self.old_name(cx, dirs, name).is_some()
    }

    /// Whether a path has a version with this hybrid time.
    pub(crate) fn has_version(&self, cx: &Context, path: &RelPath, clock: u64) -> bool {
        file_versions(cx, self.replica, self.tree, path).iter().any(|it| it.clock == clock)
    }

    /// Whether a device that did not know of a rename has given the new name to another directory. The files of
    /// both are then in one.
    pub(crate) fn is_merged(&self, cx: &Context, dirs: &RenamedDirs, name: &NewName) -> bool {
        let heads = self.tree.node(&name.path).map_or(&[][..], |node| node.heads());
        let is_unchanged = matches!(heads, [only] if only.clock <= name.since);
        !is_unchanged && self.was_merged(cx, dirs, name, u64::MAX)
    }

    /// The same at the hybrid time `until`.
    pub(crate) fn was_merged(&self, cx: &Context, dirs: &RenamedDirs, name: &NewName, until: u64) -> bool {
        let heads = self.tree.node(&name.path).map_or(&[][..], |node| node.heads());
        let mut versions = file_versions(cx, self.replica, self.tree, &name.path);
        versions.retain(|it| it.clock <= until);
        // A draft has no stored past. It follows all others if it is the only head.
        let is_side = |id: &OpId| heads.len() > 1 && heads.iter().any(|head| head.id == *id);
        versions.retain(|it| is_side(&it.id) || self.replica.drafts.get(&it.id).is_none());
        let pasts = BTreeMap::from_iter(versions.iter().map(|it| (it.id, self.past_of(cx, it.id))));
        let follows = |one: &Head, other: &Head| pasts[&one.id].contains(&other.id);
        let apart_from =
            |own: &Head| Vec::from_iter(versions.iter().filter(|it| !follows(it, own) && !follows(own, it)));
        if versions.iter().all(|it| apart_from(it).is_empty()) {
            return false;
        }
        let Some(from) = self.old_name(cx, dirs, name) else {
            // If damage has taken the rename, nothing shows which of two directories has come by it.
            let is_dir = |it: &Head| it.content == Content::Dir;
            let has_two = versions.iter().any(|one| is_dir(one) && apart_from(one).into_iter().any(is_dir));
            let is_renamed = name.since > 0;
            return has_two && is_renamed && !self.has_version(cx, &name.path, name.since);
        };
        let mut renames = file_versions(cx, self.replica, self.tree, &from);
        let leads_here =
            |id| self.replica.stored_version(cx, &id)?.departure().filter(|(_, to)| *to == name.path);
        // An earlier rename to this name may have been taken back.
        let last = renames.iter().find(|it| it.clock == name.since);
        let earlier = last.map(|it| self.past_of(cx, it.id)).unwrap_or_default();
        renames.retain(|it| {
            leads_here(it.id).is_some() && (it.clock == name.since || !earlier.contains(&it.id))
        });
        let is_by_renamer =
            |one: &&Head| renames.iter().any(|it| it.clock == name.since && it.author == one.author);
        let arrivals = versions.iter().filter(|it| it.content == Content::Dir).filter(is_by_renamer);
        let Some(arrival) = arrivals.min_by_key(|it| it.clock.abs_diff(name.since)) else { return false };
        let apart = apart_from(arrival);
        let is_same_rename =
            |one: &Head| one.author != arrival.author && renames.iter().any(|it| it.author == one.author);
        apart.iter().any(|one| {
            one.content == Content::Dir
                && !apart.iter().any(|later| later.id != one.id && follows(later, one))
                && !apart.iter().any(|earlier| follows(one, earlier) && is_same_rename(earlier))
        })
    }

    /// Returns the name that a directory had before the rename which gave it this one.
    fn old_name(&self, cx: &Context, dirs: &RenamedDirs, name: &NewName) -> Option<RelPath> {
        let before = name.since.saturating_sub(1);
        dirs.old_names().find(|old| self.versions_after(cx, old, before).any(|(at, _)| at == name.since))
    }

    /// Returns a version and all that it follows.
    pub(crate) fn past_of(&self, cx: &Context, version: OpId) -> BTreeSet<OpId> {
        let mut past = BTreeSet::new();
        let mut next = vec![version];
        while let Some(id) = next.pop() {
            if past.insert(id) {
                next.extend(
                    self.replica.stored_operation(cx, &id).iter().flat_map(|it| self.tree.behind(&it.deps)),
                );
            }
        }
        past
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
}
