//! Decides whether a local change is an edit, or a version that the space knows.

use std::collections::BTreeSet;

use cs_folder::{Access, Content, FileVersion, LocalChange, RelPath};
use cs_identity::{OpId, Rights, Signed};
use cs_store::Operation;

use crate::base::context::Context;
use crate::files::tree::{Head, PathNode};
use crate::files::versions::{file_versions, lineage};
use crate::files::{Files, View};
use crate::replica::Body;
use crate::replica::body::KIND_FILE;
use crate::replica::drafts::Draft;
use crate::replica::keys::document_id;

impl View<'_> {
    /// Returns the known versions that a local change equals. `None` if the change needs an
    /// operation.
    pub(crate) fn known_as(&self, cx: &Context, files: &Files, change: &LocalChange) -> Option<Vec<OpId>> {
        let Some(node) = self.tree.node(&change.path).filter(|node| !node.heads().is_empty()) else {
            return (change.content == Content::Deleted).then(Vec::new);
        };
        // The user has removed a file that never became a version. The shared one was not in this folder.
        if change.content == Content::Deleted && change.base.is_empty() && !node.is_gone() {
            return Some(Vec::new());
        }
        // An edit of the losing side decides the conflict, even if it now equals the other side.
        // With the time of the other side too, it is no edit: the folder of guests has written that version.
        let is_winner = node.winner().is_some_and(|it| it.content.size() > 0 && it.content == change.content);
        let decides = !is_winner && node.losers().any(|loser| change.base.contains(&loser.id));
        if node.shows(&change.content) && !decides {
            // A device that may only read keeps its own modification time.
            let is_edit = self.is_new_meta(change, files.paths.access(&change.path))
                && self.replica.members.rights_of(cx, &cx.me).contains(Rights::WRITE);
            return (!is_edit).then(|| node.winning());
        }
        let base = self.replica.drafts.resolve(&change.base);
        // No later version can take over a `chmod` of a deleted file, and the next edit must know it.
        let is_closed = files.paths.access(&change.path) > Some(self.tree.inherited_access(&base));
        let is_edit =
            is_closed && node.is_gone() && self.replica.members.rights_of(cx, &cx.me).contains(Rights::WRITE);
        if !is_edit && self.only_touches_old(cx, &change.path, &change.content, &base) {
            return Some(base);
        }
        // Only a folder that was just opened can have forgotten a version.
        if !files.is_scanning() {
            return None;
        }
        let carried = || {
            let is_carried =
                base.is_empty() && change.content.size() > 0 && files.groups.is_setting(&change.path);
            let mut earlier = is_carried.then(|| lineage(cx, self.replica, self.tree, &change.path))?;
            earlier.find(|it| it.content == change.content).map(|it| it.id)
        };
        self.placed_before_a_crash(cx, change, &base).or_else(carried).map(|version| vec![version])
    }

    /// Returns the directories among some changes that are new, although their names have had directories before.
    /// All directories look alike. One that was placed before a crash is empty, or has a file that the space knows.
    /// That is a guess, by which its other files follow the old one's rename. So a space with guests makes none.
    pub(crate) fn new_dirs(
        &self,
        cx: &Context,
        files: &Files,
        changes: &[LocalChange],
        has_guests: bool,
    ) -> BTreeSet<RelPath> {
        let is_former = |it: &&LocalChange| {
            it.content == Content::Dir && self.tree.node(&it.path).is_some_and(|node| !node.is_dir())
        };
        let former = BTreeSet::from_iter(changes.iter().filter(is_former).map(|it| &it.path));
        if has_guests {
            return former.into_iter().cloned().collect();
        }
        let (mut new, mut placed) = (BTreeSet::new(), BTreeSet::new());
        for change in changes.iter().filter(|it| !former.is_empty() && it.content != Content::Deleted) {
            let above = Vec::from_iter(change.path.ancestors().filter(|dir| former.contains(dir)));
            if above.is_empty() {
                continue;
            } else if self.known_as(cx, files, change).is_none() {
                new.extend(above);
            } else if change.content != Content::Dir {
                placed.extend(above);
            }
        }
        &new - &placed
    }

    /// Returns the version for an edit that was made on `base`, and the versions that it
    /// supersedes. `has_left` says that the user has renamed the file of `base`.
    pub(crate) fn version_of(
        &self,
        cx: &Context,
        files: &Files,
        change: &LocalChange,
        (base, has_left): (&[OpId], bool),
    ) -> (FileVersion, Vec<OpId>) {
        let base = self.replica.eras.dropped.behind(self.replica.drafts.resolve(base));
        let is_here = |version: &OpId| self.replica.is_known_version(version) || cx.store.has(version);
        let mut deps: Vec<OpId> = base.iter().copied().filter(is_here).collect();
        if files.groups.is_setting(&change.path) {
            // It may have moved with its repository, and still have a version of its old name.
            deps.retain(|id| self.replica.stored_version(cx, id).is_none_or(|it| it.path == change.path));
        }
        // A version that this device has written since the folder opened, such as a merge, was never in the folder.
        if self.has_lost(&base) || base.is_empty() && files.is_rebuilding_index() {
            let guess =
                self.before_lost(&change.path, &base).filter(|it| it.unix_ms() < files.unindexed.since_ms);
            deps.extend(guess.map(|it| it.id));
        }
        deps.extend(self.repetitions_of(cx, &change.path, &base));
        if let Some(node) = self.tree.node(&change.path).filter(|node| node.on_disk.is_empty())
            && change.content != Content::Deleted
            && !has_left
            && !files.is_rebuilding_index()
        {
            // The content was freed or damaged here, so the writer has not seen it. The edit conflicts with it.
            let is_unseen =
                |head: &&Head| head.content.size() > 0 && !head.content.same_bytes(&change.content);
            deps.retain(|id| !node.heads().iter().filter(is_unseen).any(|head| head.id == *id));
        }
        // An edit that equals the newest version replaces that version. New content at a deleted
        // path replaces the deletion.
        let is_seen = |node: &&PathNode| node.shows(&change.content) || (deps.is_empty() && node.is_gone());
        if let Some(node) = self.tree.node(&change.path).filter(is_seen) {
            deps.extend(node.winning());
        }
        let version = FileVersion::new(change.path.clone(), change.content.clone()).as_found();
        // The version states who may read it only if that differs from what it would inherit.
        let inherited = self.tree.inherited_access(&deps);
        // A `chmod` of this very file may be in a version that the folder does not have yet.
        let heads = self.tree.node(&change.path).map(PathNode::heads).unwrap_or_default();
        let sides = heads.iter().filter(|it| it.content.size() > 0 && change.content.size() > 0);
        let strictest =
            sides.map(|it| self.tree.access(&it.id)).fold(self.tree.inherited_access(&base), Ord::max);
        let access = files.paths.access(&change.path).unwrap_or(strictest.max(inherited));
        (if access == inherited { version } else { version.with_access(access) }, deps)
    }

    /// Returns the version that a lost one has probably replaced: the only one of its path, if this device wrote it.
    /// A lost version that the folder has placed may have been in conflict with that.
    pub(crate) fn before_lost(&self, path: &RelPath, lost: &[OpId]) -> Option<&Head> {
        let was_placed = lost.iter().any(|id| self.replica.placed.contains(id));
        match self.tree.node(path)?.heads() {
            [only] if only.author == self.replica.members.me && !was_placed => Some(only),
            _ => None,
        }
    }

    /// Returns the versions that a draft supersedes. It names lost ones, since a peer may still return them.
    pub(crate) fn deps_of_draft(&self, draft: &Draft) -> Vec<OpId> {
        let mut deps = self.replica.drafts.resolve(&draft.deps);
        // Damage can also bring back a draft that was signed long ago.
        let guess = self.before_lost(draft.path(), &deps).filter(|it| it.clock < draft.clock);
        let guess = guess.filter(|it| !deps.contains(&it.id) && self.has_lost(&deps));
        deps.extend(guess.map(|it| it.id));
        deps
    }

    /// Returns the versions by which this device has written the content of `base` again, as for a rename. The folder
    /// may not know of them yet.
    fn repetitions_of(&self, cx: &Context, path: &RelPath, base: &[OpId]) -> Vec<OpId> {
        let heads = self.tree.node(path).map(PathNode::heads).unwrap_or_default();
        if heads.iter().any(|head| base.contains(&head.id)) {
            return Vec::new();
        }
        let has_content_of_base = |head: &Head| {
            base.iter().any(|id| self.replica.content_of(cx, id).as_ref() == Some(&head.content))
        };
        let own =
            heads.iter().filter(|head| head.author == cx.me && matches!(head.content, Content::File { .. }));
        own.filter(|head| has_content_of_base(head)).map(|head| head.id).collect()
    }

    /// Whether an edit changes only the time or the [`Access`] of the newest version. That is an
    /// edit, although all bytes are the same. Files that were in the folder before it joined are an
    /// exception, since their times mean nothing.
    fn is_new_meta(&self, change: &LocalChange, chosen: Option<Access>) -> bool {
        let Some((node, winner)) = self.tree.node(&change.path).and_then(|node| Some((node, node.winner()?)))
        else {
            return false;
        };
        let is_newest = !change.base.is_empty() && node.winning().iter().all(|id| change.base.contains(id));
        let is_other = chosen.is_some_and(|access| access != self.tree.access(&winner.id));
        is_newest && (is_other || winner.content != change.content)
    }

    /// Returns the version that joins a `chmod` with a newer version which the folder did not have yet. The
    /// file gets the fewer readers of both.
    pub(crate) fn overtaken_chmod(
        &self,
        files: &Files,
        change: &LocalChange,
        chosen: Option<Access>,
    ) -> Option<(FileVersion, Vec<OpId>)> {
        let node = self.tree.node(&change.path).filter(|_| !files.groups.is_inner(&change.path))?;
        let newest = node.winner().filter(|it| matches!(it.content, Content::File { .. }))?;
        let base = self.replica.drafts.resolve(&change.base);
        let (before, theirs) = (self.tree.inherited_access(&base), self.tree.access(&newest.id));
        let chosen = chosen.unwrap_or(before);
        let is_stricter = chosen > theirs && chosen > before;
        // Otherwise no later change of the file would end the difference.
        let stays_open = chosen < theirs && node.shows(&change.content) && !node.in_conflict();
        let version = FileVersion::new(change.path.clone(), newest.content.clone());
        (!base.is_empty() && (is_stricter || stays_open))
            .then(|| (version.with_access(chosen.max(theirs)).as_merge(), node.winning()))
    }

    /// Whether a file still has the data of the versions `base`, which other devices have since
    /// replaced or deleted. Only its time or its readers have changed then. That is not treated as
    /// an edit, since it would bring back the old data.
    pub(crate) fn only_touches_old(
        &self,
        cx: &Context,
        path: &RelPath,
        content: &Content,
        base: &[OpId],
    ) -> bool {
        let heads = self.tree.node(path).map(PathNode::heads).unwrap_or_default();
        let is_old_and_equal = |id: &OpId| {
            heads.iter().all(|head| head.id != *id)
                && self.replica.content_of(cx, id).is_some_and(|old| old.same_data(content))
        };
        let is_replaced = heads.iter().all(|head| !head.content.same_data(content));
        matches!(content, Content::File { .. })
            && is_replaced
            && !heads.is_empty()
            && !base.is_empty()
            && base.iter().all(is_old_and_equal)
    }

    /// Returns the intact content of a file that the index does not know, if that may be damaged: a version has its
    /// size and its time, and none of those has its bytes.
    pub(crate) fn intact_content(
        &self,
        cx: &Context,
        files: &Files,
        change: &LocalChange,
    ) -> Option<Content> {
        let Content::File { size: size @ 1.., exec, .. } = change.content else { return None };
        let is_newest = |node: &PathNode| node.shows(&change.content);
        if !change.base.is_empty() || self.tree.node(&change.path).is_none_or(is_newest) {
            return None;
        }
        let mut alike = file_versions(cx, self.replica, self.tree, &change.path);
        let found = files.carried.traits.stored(&change.content);
        alike.retain(|it| is_alike(&files.carried.traits.stored(&it.content), &found));
        if alike.iter().any(|it| it.content.same_bytes(&change.content)) {
            return None;
        }
        // Only an earlier run can have placed a version that the index does not know.
        alike.retain(|it| files.is_scanning() || it.unix_ms() < files.opened_unix_ms);
        let Content::File { mtime_ns, chunks, .. } = alike.pop()?.content else { return None };
        Some(Content::File { size, exec, mtime_ns, chunks })
    }

    /// Whether a user has saved the content of a version again, after another version had replaced that.
    pub(crate) fn is_saved_again(&self, cx: &Context, edit: &FileVersion, version: &OpId) -> bool {
        let Content::File { mtime_ns, .. } = edit.content else { return false };
        let saved_ms = u64::try_from(mtime_ns / 1_000_000).unwrap_or(0);
        let heads = self.tree.node(&edit.path).map(PathNode::heads).unwrap_or_default();
        !heads.is_empty()
            && heads.iter().all(|head| head.id != *version && head.unix_ms() < saved_ms)
            && self.replica.content_of(cx, version).is_some_and(|old| old != edit.content)
    }

    /// Returns a version that the folder had placed, but that its index lost in a crash. That
    /// version is later than `base`, the versions in the index, and has the content and
    /// modification time of the change. If the change counted as an edit, it would undo newer
    /// versions.
    fn placed_before_a_crash(&self, cx: &Context, change: &LocalChange, base: &[OpId]) -> Option<OpId> {
        let heads = self.tree.node(&change.path).map(PathNode::heads).unwrap_or_default();
        let stands = |head: &Head| base.contains(&head.id) && head.content != Content::Deleted;
        if change.content == Content::Deleted && heads.iter().any(stands) {
            // An edit survives a concurrent deletion, so only the user can have removed this file.
            return None;
        }
        let path = self.replica.keys.blind(&change.path)?.ok()?;
        let versions = cx.store.document(&self.replica.id, &document_id(KIND_FILE, &path));
        let signed = versions.iter().filter(|operation| base.contains(&operation.id())).map(|it| it.clock);
        let remembered =
            signed.chain(base.iter().filter_map(|id| Some(self.replica.drafts.get(id)?.clock))).max();
        let says_the_same = |operation: &&Signed<Operation>| match self.replica.open_body(operation) {
            Some(Body::File(file)) => file.content == change.content,
            _ => false,
        };
        let later = versions.iter().filter(|operation| Some(operation.clock) > remembered);
        later.filter(says_the_same).max_by_key(|operation| operation.clock).map(|operation| operation.id())
    }

    /// Returns what the folder holds at a path.
    pub(crate) fn content_on_disk(&self, cx: &Context, path: &RelPath) -> Option<Content> {
        self.content_held(cx, self.tree.node(path)?)
    }

    /// The same for a node. Its versions on disk include the deletions that an edit has survived.
    pub(crate) fn content_held(&self, cx: &Context, node: &PathNode) -> Option<Content> {
        let held = node.on_disk.iter().filter_map(|version| self.replica.content_of(cx, version));
        held.min_by_key(|content| *content == Content::Deleted)
    }
}

/// Compares contents without the names of their chunks, which differ from key to key.
pub(crate) fn is_alike(a: &Content, b: &Content) -> bool {
    match (a, b) {
        (Content::File { mtime_ns: x, .. }, Content::File { mtime_ns: y, .. }) => {
            (x, a.size()) == (y, b.size())
        }
        _ => a == b,
    }
}
