//! Finds what a path held at an earlier time, and whether a rewind may put that back.
//!
//! Every change is dated after those that it names. So the changes up to a time are a history of
//! their own, and its winner is the content of that time. A gap in the history is an [`Obstacle`].
//! It never counts as "nothing was there", since a rewind would then delete the path.

use std::collections::BTreeSet;

use cs_folder::{Content, FileVersion, RelPath, is_reserved};
use cs_identity::control::Verdict;
use cs_identity::{NodeId, OpId};
use cs_proto::api::Obstacle;

use crate::base::context::Context;
use crate::documents::State;
use crate::files::renames::{RENAMES_MAX, former_names, renamed_from};
use crate::files::tree::{Head, PathNode, winner};
use crate::history::restore::Past;
use crate::replica::Body;
use crate::replica::body::KIND_FILE;
use crate::replica::drafts::Edit;
use crate::replica::keys::document_id;

impl Past<'_> {
    /// Returns the next paths at and below `top` that were ever used.
    pub(crate) fn paths(&self, top: Option<&RelPath>, after: Option<&RelPath>, most: usize) -> Vec<RelPath> {
        let files = self.tree.after(after.or(top)).map(|(path, _)| path).take(most);
        let documents = self.documents.list.paths_after(after.or(top)).filter(|path| !is_reserved(path));
        let first = top.filter(|top| after.is_none() && !is_reserved(top)).cloned();
        let all: BTreeSet<RelPath> = files.chain(documents.take(most)).chain(first).collect();
        all.into_iter().take_while(|path| top.is_none_or(|top| top.holds(path))).take(most).collect()
    }

    /// The same for several tops in ascending order, of which none holds another.
    pub(crate) fn paths_in(&self, tops: &[RelPath], after: Option<&RelPath>, most: usize) -> Vec<RelPath> {
        let left = tops.iter().filter(|top| after.is_none_or(|after| after < top || top.holds(after)));
        left.flat_map(|top| self.paths(Some(top), after.filter(|it| top.holds(it)), most))
            .take(most)
            .collect()
    }

    /// Returns the hybrid time and the author of the last change of a path.
    pub(crate) fn last_change(&self, path: &RelPath) -> Option<(u64, NodeId)> {
        let document = self.documents.entry_ever(path).and_then(|it| Some((it.clock, it.author?)));
        self.heads(path).iter().map(|head| (head.clock, head.author)).chain(document).max()
    }

    /// Returns a text that changes with each change of a path.
    pub(crate) fn fingerprint(&self, path: &RelPath) -> String {
        let files = self.heads(path).iter().map(|head| &head.id);
        let changes = self.documents.entry_ever(path).into_iter().flat_map(|entry| &entry.heads);
        let drafts = self.replica.drafts.of(path).into_iter().map(|(id, _)| id);
        files.chain(changes).chain(drafts).map(|id| id.short().to_string()).collect()
    }

    /// Returns what a path held at a hybrid time. A file hides a document of the same name.
    pub(crate) fn state_at(&self, cx: &Context, path: &RelPath, clock: u64) -> Result<State, Obstacle> {
        let state = match self.file_at(cx, path, clock)? {
            Some(head) if head.content != Content::Deleted => State::File(head),
            deletion => {
                match self.documents.state_at(cx, self.replica, path, clock).ok_or(Obstacle::NoHistory)? {
                    State::Unused if deletion.is_some() => State::Deleted,
                    state => state,
                }
            }
        };
        let is_purged = |(clock, _)| self.purging.covers(&self.replica.prefix_of(path), clock);
        // A file that the purging device did not know is still there.
        let has_survived = matches!(&state, State::File(head) if self.heads(path).contains(head));
        if state.origin().is_some_and(is_purged) && !has_survived { Err(Obstacle::Purged) } else { Ok(state) }
    }

    /// Returns what a deleted path held last. Several devices may have deleted it.
    pub(crate) fn before_deletion(&self, cx: &Context, path: &RelPath) -> Option<State> {
        let document = self.documents.entry_ever(path).into_iter().flat_map(|entry| &entry.deletions);
        let clocks = document.filter_map(|id| self.replica.latest(cx, &[*id]));
        let clocks = clocks.chain(self.heads(path).iter().map(|head| head.clock));
        let clocks: BTreeSet<u64> = clocks.chain(self.last_change(path).map(|(clock, _)| clock)).collect();
        let before = |clock: u64| self.state_at(cx, path, clock.saturating_sub(1)).ok();
        clocks.into_iter().rev().map_while(before).find(|state| state.kind().is_some())
    }

    /// Returns the former path of a file that a rename had just brought at a hybrid time, and when it last
    /// changed there.
    pub(crate) fn before_rename(&self, cx: &Context, path: &RelPath, until: u64) -> Option<(RelPath, u64)> {
        let (renamed, _) = self.version(cx, &self.file_at(cx, path, until).ok()??.id)?;
        self.version(cx, &renamed_from(cx, self.replica, &renamed)?.0)
            .map(|(former, clock)| (former.path, clock))
    }

    /// Reads a version of a file, and the hybrid time from which it belongs to past states.
    pub(super) fn version(&self, cx: &Context, id: &OpId) -> Option<(FileVersion, u64)> {
        let operation = self.replica.stored_operation(cx, id)?;
        let Body::File(file) = self.replica.open_body(&operation)? else { return None };
        Some((file, self.tree.noticed(id, operation.clock)))
    }

    /// Returns why a path must not get an earlier state, whatever happens to other paths.
    pub(crate) fn obstacle(&self, path: &RelPath, then: &State) -> Option<Obstacle> {
        let is_in_conflict = self.tree.conflicts().contains(path)
            || self.documents.in_conflict.contains(path)
            || self.groups.has_diverged(path);
        if is_in_conflict {
            return Some(Obstacle::Conflict);
        }
        let is_file = matches!(then, State::File(_)) || self.tree.has(path);
        let is_kept = self.tree.selection().keeps(path)
            || self.tree.node(path).is_some_and(|it| !it.on_disk.is_empty());
        (is_file && !is_kept).then_some(Obstacle::NotKept)
    }

    /// Whether a file had another name at a hybrid time, which a rewind must leave as it is. If the rewind replaced
    /// the file, as one half of a swap, it would be in no folder.
    pub(crate) fn cannot_return(&self, cx: &Context, path: &RelPath, until: u64) -> bool {
        let came_from = |path: &RelPath| {
            let now = self.state_at(cx, path, u64::MAX).ok().filter(|it| it.kind() == Some("file"))?;
            let had_it =
                |name: &RelPath| self.state_at(cx, name, until).is_ok_and(|then| then.same_data(&now));
            let mut names = former_names(cx, self.replica, path).map(|(name, _)| name);
            names.find(|name| name != path && had_it(name)).map(|name| (name, now))
        };
        // That name may itself have a file that cannot return.
        let chain = std::iter::successors(came_from(path), |(name, _)| came_from(name));
        chain.take(RENAMES_MAX).any(|(name, then)| self.obstacle(&name, &then).is_some())
    }

    pub(crate) fn exists(&self, path: &RelPath) -> bool {
        self.tree.has(path) || self.documents.entry(path).is_some()
    }

    /// Whether something exists below a path.
    pub(crate) fn has_children(&self, dir: &RelPath) -> bool {
        let mut files = self.tree.after(Some(dir)).take_while(|(path, _)| dir.holds(path));
        files.any(|(_, node)| !node.is_gone())
            || self.documents.within(dir).any(|(path, entry)| path != dir && !entry.is_gone())
    }

    /// Whether a file, link or document is in the place of a parent directory.
    pub(crate) fn is_below_file(&self, path: &RelPath) -> bool {
        let mut parents = std::iter::successors(path.parent(), RelPath::parent);
        parents.any(|parent| self.exists(&parent) && !self.tree.node(&parent).is_some_and(PathNode::is_dir))
    }

    fn heads(&self, path: &RelPath) -> &[Head] {
        self.tree.node(path).map(PathNode::heads).unwrap_or_default()
    }

    /// Returns the version of a file that won at a time. Reads the store only if it has changed since.
    fn file_at(&self, cx: &Context, path: &RelPath, until: u64) -> Result<Option<Head>, Obstacle> {
        let Self { replica, tree, .. } = self;
        let is_in = self.counting(cx, path, until);
        let lead = |heads: &[Head]| self.groups.leading(path, heads).or_else(|| winner(heads)).cloned();
        if self.heads(path).iter().all(|head| is_in(&head.author, tree.noticed(&head.id, head.clock))) {
            return Ok(lead(self.heads(path)));
        }
        let mut signed = cx.store.document(&replica.id, &document_id(KIND_FILE, &replica.prefix_of(path)));
        if signed.iter().any(|it| it.clock > until && replica.is_first_left(&it.id())) {
            return Err(Obstacle::NoHistory);
        }
        let verdicts = replica.verdicts(cx, &signed);
        // A version in a forked log was in the folders before its endorsement.
        let counts = |id: &OpId| verdicts.get(id) == Some(&Verdict::Valid) || tree.forked().contains(id);
        signed.retain(|it| {
            is_in(&replica.members.device_of(&it.author), tree.noticed(&it.id(), it.clock))
                && counts(&it.id())
                && !replica.is_log_end(&it.id())
        });
        let mut drafts = replica.drafts.of(path);
        drafts.retain(|(id, draft)| tree.noticed(id, draft.clock) <= until);
        if signed.is_empty() && drafts.is_empty() && replica.unread.has_later(until) {
            // The file may have had a name that this device cannot read.
            return Err(Obstacle::NoHistory);
        }
        let deps = signed.iter().map(|it| &it.deps).chain(drafts.iter().map(|(_, draft)| &draft.deps));
        let replaced: BTreeSet<OpId> =
            deps.flat_map(|deps| [deps.clone(), tree.behind(deps)]).flatten().collect();

        let mut heads = Vec::new();
        for it in signed.iter().filter(|it| !replaced.contains(&it.id())) {
            let Some(Body::File(file)) = replica.open_body(it) else { return Err(Obstacle::NoHistory) };
            heads.push(Head { id: it.id(), author: it.author, clock: it.clock, content: file.content });
        }
        for (id, draft) in drafts.into_iter().filter(|(id, _)| !replaced.contains(id)) {
            if let Edit::File(file) = &draft.edit {
                heads.push(Head {
                    id: *id,
                    author: cx.me,
                    clock: draft.clock,
                    content: file.content.clone(),
                });
            }
        }
        if heads.is_empty() && self.tree.orphans.show_gap(replica, path) {
            return Err(Obstacle::NoHistory);
        }
        Ok(lead(&heads))
    }
}
