//! Finds the renames that a rewind undoes. They are marked like others, so concurrent edits follow them (NODE-54).
//!
//! The steps of a rewind come in any order, and some may never come. An edit must not follow to a name that
//! never gets the file. So the old name is marked only once the new one is written.

use cs_folder::{Content, FileVersion, Origin, RelPath};
use cs_identity::OpId;

use crate::base::context::Context;
use crate::documents::State;
use crate::files::View;
use crate::files::merging::following::ToWrite;
use crate::files::merging::renamed::departed;
use crate::files::renames::{NewName, RENAMES_MAX, lineage};
use crate::files::tree::{Head, PathNode};
use crate::history::restore::Past;

/// A rewind that is under way.
pub(crate) struct Returning<'a> {
    pub(crate) past: Past<'a>,
    /// The hybrid time to which it goes back.
    pub(crate) until: u64,
    /// The hybrid time at which it began.
    pub(crate) began: u64,
}

impl Returning<'_> {
    /// Adds the marks to the version of a step. Also returns an earlier step that must be written again with its mark.
    pub(crate) fn mark(&self, cx: &Context, mut version: FileVersion) -> (FileVersion, Option<ToWrite>) {
        let tree = self.past.tree;
        if let Some((_, to)) = self.trace(cx, &version.path)
            && let Some((arrival, _)) = self.step_at(cx, &to)
        {
            version = departed(tree, version, &to, &arrival.content);
        }
        let Some((left, from)) = self.source(cx, &version.path) else { return (version, None) };
        let mark = |(it, deps)| (departed(tree, it, &version.path, &version.content), deps);
        // A member of a group changes only with the others.
        let again = self.step_at(cx, &from).filter(|_| self.past.groups.whole(&from).is_none()).map(mark);
        (version.with_origin(&Origin::new(vec![left], None)), again)
    }

    /// Returns the deletion of a path. That of a directory names its former name, if the rewind has restored that.
    /// Its entries have left before it, and show that name. So may one of the `others`.
    pub(crate) fn deletion(&self, cx: &Context, path: &RelPath, others: Vec<RelPath>) -> FileVersion {
        let Past { tree, replica, .. } = self.past;
        let (view, deletion) = (View::new(tree, replica), FileVersion::new(path.clone(), Content::Deleted));
        let of_entry = |(entry, node): (RelPath, PathNode)| {
            let step = node.winner().filter(|it| it.clock > self.began && tree.has_departure(&entry))?;
            replica.version(cx, &step.id)?.departure()?.1.parent()
        };
        // The user may have made a new directory with that name meanwhile.
        let is_restored = |head: &Head| {
            head.clock > self.began && replica.version(cx, &head.id).is_some_and(|it| it.is_restored())
        };
        let is_former_name = |old: &RelPath| {
            tree.node(old).and_then(PathNode::winner).is_some_and(is_restored)
                && view.last_name(cx, old, self.until).is_some_and(|it| it.path == *path)
                && !view.has_other_dir(cx, old, self.until)
        };
        let entries = tree.walk(path).filter(|(entry, _)| entry.parent().as_ref() == Some(path));
        match entries.filter_map(of_entry).chain(others).find(is_former_name) {
            Some(old) => departed(tree, deletion, &old, &Content::Dir),
            None => deletion,
        }
    }

    /// Returns the version that a path had when the rewind began, and the other name to which that file returns.
    fn trace(&self, cx: &Context, path: &RelPath) -> Option<(OpId, RelPath)> {
        let left = self.file_at(cx, path, self.began)?.id;
        let (first, name) = lineage(cx, self.past.replica, left).find_map(|id| {
            let (version, _) = self.past.version(cx, &id).filter(|(_, clock)| *clock <= self.until)?;
            Some((id, version.path))
        })?;
        (name != *path && self.file_at(cx, &name, self.until)?.id == first).then_some((left, name))
    }

    /// Returns the version that returns to a path, and the name that it had when the rewind began.
    fn source(&self, cx: &Context, path: &RelPath) -> Option<(OpId, RelPath)> {
        let view = View::new(self.past.tree, self.past.replica);
        let first = NewName { path: path.clone(), since: self.file_at(cx, path, self.until)?.clock };
        let names = std::iter::successors(Some(first), |name| view.next_name(cx, name)).skip(1);
        let from = names.take(RENAMES_MAX).take_while(|name| name.since <= self.began).last()?.path;
        self.trace(cx, &from).filter(|(_, to)| to == path).map(|(left, _)| (left, from))
    }

    /// Returns the version that the rewind has written at a path, and what a repetition of it supersedes.
    fn step_at(&self, cx: &Context, path: &RelPath) -> Option<ToWrite> {
        let [head] = self.past.tree.node(path)?.heads() else { return None };
        let version = self.past.replica.version(cx, &head.id)?;
        let is_step = head.author == cx.me
            && head.clock > self.began
            && head.content == self.file_at(cx, path, self.until).map_or(Content::Deleted, |it| it.content);
        let replaced = self.file_at(cx, path, self.began).map(|it| it.id);
        is_step.then(|| (version, replaced.into_iter().chain([head.id]).collect()))
    }

    fn file_at(&self, cx: &Context, path: &RelPath, clock: u64) -> Option<Head> {
        let Ok(State::File(head)) = self.past.state_at(cx, path, clock) else { return None };
        matches!(head.content, Content::File { .. }).then_some(head)
    }
}
