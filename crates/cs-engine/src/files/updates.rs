//! Plans the paths at which the folder must change, and that are not parked.

use std::time::Duration;

use cs_folder::{Content, FileVersion, RelPath};
use cs_identity::OpId;
use cs_proto::api::ConditionKind;

use crate::base::context::Context;
use crate::files::groups::GroupWait;
use crate::files::merging::renamed::is_plain_rename;
use crate::files::plan::{Permit, Plan, Planner, Surroundings};
use crate::files::reasons::{Intent, Wait};
use crate::files::tree::{Head, Tree};
use crate::files::{Files, FolderState, View};
use crate::replica::Replica;

/// The most paths that the folder applies at once. It bounds the memory while many files arrive.
pub(super) const MAX_APPLYING: usize = 1024;

/// The most paths in one `Apply` command. The folder makes them durable as one batch.
const APPLY_BATCH: usize = 256;

/// How many paths are copied from the tree at once, to plan them.
const STEP: usize = 24;

/// Most waits end by themselves within this time. `status` names those that last longer.
const USUAL_WAIT: Duration = Duration::from_secs(60);

/// The most waiting paths that `status` names.
const WAITS_MAX: usize = 20;

impl Files {
    /// Returns the permits for the next paths, and parks those that must wait. The state of the
    /// space must allow such changes, and the parked paths must have been woken.
    pub(crate) fn next_permits(
        &mut self,
        cx: &Context,
        (tree, replica): (&mut Tree, &Replica),
        around: &dyn Surroundings,
    ) -> Vec<Permit> {
        if self.audit.begin(cx.now) {
            let mut audit = std::mem::take(&mut self.audit);
            tree.uncounted(|| audit.check_paths(Planner { me: cx.me, files: self, tree, around }));
            self.audit = audit;
        }
        let (mut permits, mut from) = (self.cancel_settled(cx, tree, around), None);
        self.retry_moves(cx, (tree, replica), around);
        let most = |files: &Self| MAX_APPLYING.saturating_sub(files.paths.under_way()).min(APPLY_BATCH);
        while permits.len() < most(self) {
            let mut awake = Vec::from_iter(tree.awake(from).take(STEP + 1));
            from = awake.drain(STEP.min(awake.len())..).next().map(|(path, _)| path);
            for (path, node) in awake {
                let planner = Planner { me: cx.me, files: self, tree, around };
                let plan = planner.plan_node(Intent::Remote, &path, &node);
                let content = match &plan {
                    Plan::Permit(_) if permits.len() >= most(self) => break,
                    Plan::Permit(permit) => Some(permit.content()),
                    Plan::Wait(Wait::Group) if !node.is_gone() => node.winner().map(|it| &it.content),
                    Plan::Wait(Wait::Guard) if self.moves.halves.may_come() => Some(&Content::Deleted),
                    _ => None,
                };
                let is_claimed =
                    content.is_some_and(|it| self.claim_move(cx, (tree, replica), around, (&path, it)));
                if is_claimed {
                    let is_free =
                        |it: &Permit| !self.moves.holds(it.path(), *it.content() == Content::Deleted);
                    permits.retain(|it| it.intent() != Intent::Remote || is_free(it));
                }
                match plan {
                    Plan::Permit(_) | Plan::Wait(Wait::Guard) if is_claimed => {
                        self.park(cx.now, tree, &path, Wait::Move)
                    }
                    Plan::Permit(_)
                        if node.is_gone()
                            && let Some(awaited) =
                                self.awaited_by_deleted(cx, View::new(tree, replica), &path) =>
                    {
                        tree.stay_for(&path, awaited);
                        self.park(cx.now, tree, &path, Wait::Move)
                    }
                    Plan::Permit(permit) => permits.push(permit),
                    Plan::Wait(wait) => self.park(cx.now, tree, &path, wait),
                    Plan::Rest => {}
                }
            }
            if from.is_none() {
                break;
            }
        }
        permits
    }

    /// Returns the paths and groups that have waited unusually long, with their reasons. A group
    /// that waits for a program or a decision is returned at once, since only the user can end that.
    pub(crate) fn long_waits<'a>(
        &'a self,
        now: Duration,
        tree: &'a Tree,
    ) -> impl Iterator<Item = (ConditionKind, &'a RelPath, String)> {
        let is_long = move |since: Duration| self.state == FolderState::Ready && since + USUAL_WAIT <= now;
        // The text of a failure has the details, and is shown at once.
        let paths = tree
            .named_waits()
            .filter(move |(path, _, since)| is_long(*since) && self.paths.failure(path).is_none());
        let groups = self.groups.holds().filter(move |(root, hold, since)| match hold {
            GroupWait::Decision => tree.selection().keeps(root),
            GroupWait::Program(_) | GroupWait::Member(Wait::Refused) => true,
            _ => is_long(*since),
        });
        let groups = groups.take(WAITS_MAX).map(|(root, hold, _)| match hold {
            GroupWait::Decision | GroupWait::Member(Wait::Conflict) => {
                (ConditionKind::PathUndecided, root, hold.to_string())
            }
            _ => (ConditionKind::PathWaits, root, hold.to_string()),
        });
        paths
            .take(WAITS_MAX)
            .map(|(path, wait, _)| (ConditionKind::PathWaits, path, wait.to_string()))
            .chain(groups)
    }

    /// Stops the work on paths that need no change any more. Returns deletions for those that were
    /// deleted before they were placed, so that the folder removes the chunks that it has fetched.
    fn cancel_settled(&mut self, cx: &Context, tree: &mut Tree, around: &dyn Surroundings) -> Vec<Permit> {
        let mut permits = Vec::new();
        for path in tree.take_settled(|path| self.paths.get(path).has_download()) {
            if self.paths.is_stranded(&path) {
                self.take_back(&path);
            }
            let planner = Planner { me: cx.me, files: self, tree, around };
            if let Plan::Permit(permit) = planner.plan(Intent::Cancel, &path) {
                self.transfers.give_up(&self.paths, &path);
                permits.push(permit);
            }
            self.paths.edit(&path, |state| state.has_partial_download = false);
        }
        permits
    }

    /// Notes a version that the tree is about to get. It may be part of a mass overwrite, or bring
    /// back content whose deletion is held.
    pub(crate) fn note_version(&mut self, tree: &Tree, version: &FileVersion, deps: &[OpId], new: &Head) {
        let path = &version.path;
        if self.dir.is_some() && !is_plain_rename(tree, version) {
            self.overwrites.note(tree, path, deps, new, !self.is_open());
        }
        self.deletions.note_version(tree, path, new);
        self.moves.note_version(version);
        let state = self.paths.get(path);
        if state.runs_program() || state.is_ignored() && version.content == Content::Deleted {
            self.paths.clear_failure(path);
        }
        if self.paths.get(path).stand_in.is_some() {
            self.paths.edit(path, |state| state.stand_in = None);
        }
        self.doubt_altered(path);
    }

    /// Notes that the folder has applied a path.
    pub(crate) fn applied(&mut self, now: Duration, path: &RelPath) {
        self.take_back(path);
        self.paths.clear_failure(path);
        self.paths.edit(path, |state| state.was_replaced |= state.refused.take().is_some());
        self.paths.edit(path, |state| state.allowed.clear());
        self.deletions.applied(path);
        self.doubt_altered(path);
        self.heed_ignore_file(now, path);
    }

    /// Notes that all operations are judged again. Stranded and replacing versions may no longer
    /// count.
    pub(crate) fn doubt_versions(&mut self) {
        self.paths.cancel_if(|transfer| transfer.is_stranded);
        self.paths.needs_recount = true;
        self.paths.left_out.take();
        self.deletions.doubt();
        self.old_versions.doubt();
        self.groups.forget_versions();
    }
}
