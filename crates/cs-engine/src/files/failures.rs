//! Handles paths that the folder cannot update, and edits that cannot become operations.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_folder::{Concern, Content, RelPath, Why};

use crate::base::context::{Context, at_the_latest};
use crate::base::fault::Fault;
use crate::files::gate::Instruction;
use crate::files::paths::{Failure, Flag, PathState};
use crate::files::tree::{PathNode, Totals, Tree};
use crate::files::{Files, FolderState, TROUBLE_RETRY};

/// How many ignored paths one retry takes. The folder itself reports those whose rule is gone.
const IGNORED_PER_RETRY: usize = 64;

impl Files {
    /// Whether a path has an edit without an operation, or has just failed.
    pub(crate) fn is_stuck(&self, path: &RelPath) -> bool {
        let state = self.paths.get(path);
        state.is_unwritten || state.is_backing_off || state.is_edited
    }

    /// Whether the folder waits for content that no connected device has. `has_source` is true if
    /// any device is connected.
    pub(crate) fn is_unavailable(&self, path: &RelPath, has_source: bool) -> bool {
        self.paths.is_stranded(path) || !has_source && self.paths.is_applying(path)
    }

    /// Whether the folder cannot read a path, or a directory above it.
    pub(crate) fn cannot_reach(&self, path: &RelPath) -> bool {
        let hidden = self.paths.flagged(Flag::OutOfReach);
        !hidden.is_empty() && path.ancestors().chain([path.clone()]).any(|at| hidden.contains(&at))
    }

    /// Returns how many files this device knows of and could not give to another one.
    pub(crate) fn lacking(&self, tree: &Tree) -> u64 {
        let known = tree.totals().files;
        match self.state {
            FolderState::Failed(_) => known,
            _ => known.min(tree.lacking().files + self.altered),
        }
    }

    /// Counts the files that were written to this folder and can no longer be read from it. They
    /// were changed or removed without the right to do so, or may be damaged, or the folder cannot reach them.
    /// Returns whether the number has changed.
    pub(crate) fn count_altered(&mut self, tree: &Tree) -> bool {
        if !std::mem::take(&mut self.paths.needs_recount) {
            return false;
        }
        let hidden = self.paths.flagged(Flag::OutOfReach).iter();
        let hidden = hidden.flat_map(|dir| tree.below(dir).map(|(path, _)| path));
        let changed = self.paths.flagged(Flag::Refused).iter().chain(self.concerned(&[Concern::Altered]));
        let paths: BTreeSet<&RelPath> = hidden.chain(changed).collect();
        let settled = paths.into_iter().filter_map(|path| tree.node(path)).filter(|node| node.is_settled());
        let altered =
            settled.filter_map(PathNode::winner).map(|winner| Totals::of(&winner.content).files).sum();
        std::mem::replace(&mut self.altered, altered) != altered
    }

    /// Notes that the versions of a path change, or what the folder holds there.
    pub(super) fn doubt_altered(&mut self, path: &RelPath) {
        if self.paths.flagged(Flag::LeftOut).contains(path) {
            self.paths.left_out.take();
        }
        self.paths.needs_recount |=
            self.paths.is_refused(path) || self.cannot_reach(path) || self.is_damaged(path);
    }

    /// Returns the paths that may hold content for which no operation exists. Either the folder
    /// cannot read them, or their edit has not become an operation yet.
    pub(crate) fn unread_paths(&self, tree: &Tree) -> impl Iterator<Item = &RelPath> {
        let may_hide = |state: &PathState| {
            state.failure.as_ref().is_some_and(|it| it.why.is_none_or(Why::may_hide_content))
        };
        let failed = self.paths.with(may_hide).filter(|path| !tree.is_unsettled(path));
        failed
            .chain(self.paths.flagged(Flag::Unwritten))
            .chain(self.paths.flagged(Flag::Unrecorded))
            .chain(&self.put_off)
            .chain(self.concerned(&[Concern::Private, Concern::Altered]))
    }

    /// Handles a path that the folder cannot read or update. It is tried again later.
    pub(crate) fn on_failure(&mut self, now: Duration, tree: &Tree, path: &RelPath, why: Why, text: String) {
        self.paths.edit(path, |state| state.failure = Some(Failure { why: Some(why), text }));
        if why.is_warning() {
            return;
        }
        let applying = tree.node(path).filter(|_| self.paths.is_applying(path));
        self.take_back(path);
        if applying.is_some_and(PathNode::has_nothing_left) {
            // The path is deleted, and the folder has nothing there. So there is no problem.
            return self.paths.clear_failure(path);
        }
        if let Some(winner) = applying.and_then(PathNode::winner).filter(|it| it.content != Content::Deleted)
        {
            self.transfers.fetch.give_up(&winner.id);
            self.paths.edit(path, |state| state.has_partial_download = true);
        }
        self.paths.edit(path, |state| state.is_backing_off = true);
        self.retry_at = Some(now + TROUBLE_RETRY);
    }

    /// Whether it is time to try failed paths again. If so, they may be applied from now on.
    pub(crate) fn take_retry(&mut self, now: Duration) -> bool {
        if self.retry_at.take_if(|at| *at <= now).is_none() {
            return false;
        }
        let failed =
            self.paths.with(|state| state.is_backing_off && !state.runs_program() && !state.is_ignored());
        let ignored = Vec::from_iter(self.paths.with(|state| state.is_backing_off && state.is_ignored()));
        let mut turns = ignored.chunks(IGNORED_PER_RETRY);
        self.retry_at = (turns.len() > 1).then_some(now + TROUBLE_RETRY);
        self.retries += 1;
        let turn = turns.nth(self.retries % turns.len().max(1)).unwrap_or_default();
        for path in Vec::from_iter(failed.chain(turn.iter().copied()).cloned()) {
            self.paths.edit(&path, |state| state.is_backing_off = false);
        }
        true
    }

    /// Handles an edit that did not become an operation. If this device had no right to make the
    /// edit, the next version replaces it. Otherwise the edit stays and is tried again.
    pub(crate) fn withdraw(&mut self, cx: &mut Context, path: RelPath, content: &Content, fault: Fault) {
        if fault == Fault::Forbidden {
            self.send(cx, Instruction::withdraw(path.clone()));
            self.paths
                .edit(&path, |state| (state.failure, state.refused) = (None, Some(Totals::of(content))));
        } else {
            self.leave_edit(cx, path, format!("this edit stays here: {fault}"));
        }
    }

    /// Leaves an edit in the folder until it can become an operation. Nothing replaces it until
    /// then.
    pub(crate) fn leave_edit(&mut self, cx: &mut Context, path: RelPath, why: String) {
        self.send(cx, Instruction::withdraw(path.clone()));
        self.paths.edit(&path, |state| state.is_unwritten = true);
        self.paths.fail(&path, why);
        self.retry_at = Some(cx.now + TROUBLE_RETRY);
    }

    /// Leaves an edit in the folder until a later scan reports it again. Nothing replaces it until then.
    pub(crate) fn withhold(&mut self, cx: &mut Context, path: &RelPath) {
        self.send(cx, Instruction::withdraw(path.clone()));
        self.paths.edit(path, |state| state.is_unwritten = true);
    }

    pub(crate) fn is_withheld(&self, path: &RelPath) -> bool {
        self.paths.get(path).is_unwritten
    }

    /// Leaves an edit in the folder without a failure, and reads it again within this time.
    pub(crate) fn read_again(&mut self, cx: &mut Context, path: &RelPath, within: Duration) {
        self.withhold(cx, path);
        at_the_latest(&mut self.retry_at, cx.now + within);
    }

    /// Asks the folder to report again the edits that could not become operations.
    pub(crate) fn write_again(&mut self, cx: &mut Context) {
        for path in self.paths.flagged(Flag::Unwritten).clone() {
            self.paths.edit(&path, |state| (state.is_unwritten, state.is_edited) = (false, true));
            self.send(cx, Instruction::scan(Some(path)));
        }
    }

    /// Forgets the refused changes at and below a path, also those that were replaced. Returns
    /// their number.
    pub(crate) fn forget_refused(&mut self, top: Option<&RelPath>) -> usize {
        let mut count = 0;
        self.paths.edit_all(|path, state| {
            if top.is_none_or(|top| top.holds(path)) {
                count +=
                    state.refused.take().iter().len() + usize::from(std::mem::take(&mut state.was_replaced));
            }
        });
        count
    }
}
