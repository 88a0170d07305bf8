//! Parks a path that waits under its reason, and wakes it when that reason may have ended. So an
//! event costs as much as it changes, however many paths wait. Conflicts whose merge cannot begin
//! are parked in the same way.
//!
//! A missed signal would stop a path for ever. So each signal comes from the only code that can
//! change the reason:
//!
//! | Reason | What wakes the path |
//! |---|---|
//! | any | `Tree::change`, through which all versions change; opening the folder |
//! | of the whole space | nothing: no path is planned or parked meanwhile |
//! | its transfer, edit or failure | `Paths::edit` |
//! | a claim of a feature | the `Watched` map that has it |
//! | `Standby` of one path | the end of the wait in `guests::overtaking` |
//! | the deletion guard | `Pending`, which has all consents |
//! | `Move` | the end of its claim in `moves` |
//! | `Endorsement`, `Operation` | a new verdict, or a change of who may endorse |
//! | `Group` | a new group; the group itself plans the path, and is parked by `groups::parking` |
//! | `GroupChange`, `Behind` | the review that ends the hold; a change of the group's `HEAD` |
//!
//! Builds with debug assertions, such as the simulator, also plan some parked paths again and
//! again. They panic if a reason has ended unnoticed.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_folder::RelPath;

use crate::files::Files;
use crate::files::plan::Planner;
use crate::files::reasons::{Intent, Wait};
use crate::files::tree::Tree;

/// The shortest time between two audits, and how many paths or groups each one plans again.
const AUDIT_INTERVAL: Duration = Duration::from_millis(100);
const AUDITED: usize = 32;

impl Files {
    pub(super) fn park(&mut self, now: Duration, tree: &mut Tree, path: &RelPath, wait: Wait) {
        match wait {
            Wait::Group if !self.is_stuck(path) => self.groups.notice(now, path),
            Wait::Guard | Wait::Person if self.is_of_program(tree) => {
                self.deletions.accept(path);
                self.paths.cancel(path);
            }
            Wait::Guard | Wait::Person => {
                self.deletions.submit(now, path);
                self.paths.cancel(path);
            }
            _ => self.groups.watch_anchor(tree, path, wait),
        }
        self.deletions.limit_memory();
        self.moves.halves.limit_memory();
        tree.park(now, path, wait);
    }

    /// Parks a conflict whose merge cannot begin.
    pub(crate) fn park_conflict(&self, now: Duration, tree: &mut Tree, path: &RelPath, wait: Wait) {
        self.groups.watch_anchor(tree, path, wait);
        tree.park_conflict(now, path, wait);
    }

    /// Wakes all paths and groups.
    pub(crate) fn doubt_waits(&mut self, now: Duration, tree: &mut Tree) {
        tree.wake_below(None);
        self.groups.doubt_waits(now);
    }

    /// Wakes the paths and groups whose reasons may have ended. `claimed` has the paths whose
    /// claims have changed. Returns those whose local state has changed.
    pub(crate) fn wake_parked(
        &mut self,
        now: Duration,
        tree: &mut Tree,
        may_be_endorsed: bool,
        claimed: impl Iterator<Item = RelPath>,
    ) -> BTreeSet<RelPath> {
        let changed = self.paths.take_changed();
        changed.iter().for_each(|path| tree.wake(path));
        claimed.for_each(|path| tree.wake(&path));
        self.deletions.wake_changed(tree);
        tree.wake_staying();
        let has_other_writers =
            std::mem::replace(&mut self.may_be_endorsed, may_be_endorsed) != may_be_endorsed;
        if tree.take_verdicts() || has_other_writers && !tree.forked().is_empty() {
            tree.wake_for(Wait::Endorsement, None);
            tree.wake_for(Wait::Operation, None);
            self.groups.doubt_waits(now);
        }
        self.groups.wake_parked(now, tree);
        changed
    }
}

/// Chooses the parked things that are checked next. All of them get their turn.
#[derive(Debug, Default)]
pub(super) struct Audit {
    next_at: Duration,
    rounds: usize,
    /// The first path of the next round.
    from: Option<RelPath>,
}

impl Audit {
    /// Begins a round if one is due. That is never so without debug assertions.
    pub(super) fn begin(&mut self, now: Duration) -> bool {
        let is_due = cfg!(debug_assertions) && self.next_at <= now;
        if is_due {
            (self.next_at, self.rounds) = (now + AUDIT_INTERVAL, self.rounds + 1);
        }
        is_due
    }

    /// Returns at most `most` of these things, and other ones in the next round.
    pub(super) fn sample<T>(&self, all: impl Iterator<Item = T>, most: usize) -> impl Iterator<Item = T> {
        let all = Vec::from_iter(all);
        let turn = self.rounds % all.len().div_ceil(most).max(1);
        all.into_iter().skip(turn * most).take(most)
    }

    /// Plans some parked paths and conflicts again. Call this right after [`Files::wake_parked`].
    ///
    /// # Panics
    /// If the reason of one has ended, or nothing is going to end it.
    pub(super) fn check_paths(&mut self, planner: Planner<'_>) {
        let Planner { files, tree, .. } = planner;
        let mut unsettled = tree.unsettled_from(self.from.take());
        for (path, node) in unsettled.by_ref().take(AUDITED) {
            let Some(wait) = node.parked() else { continue };
            assert!(
                planner.reasons(Intent::Remote, &path).contains(wait),
                "{path:?} missed the end of {wait:?}"
            );
            let is_attended = match wait {
                Wait::Group => {
                    files.groups.reasons(tree, &path).contains(Wait::GroupChange) || files.is_stuck(&path)
                }
                Wait::Guard => files.deletions.will_decide(&path),
                _ => true,
            };
            assert!(is_attended, "{path:?} waits for {wait:?}, and nothing attends to that");
        }
        self.from = unsettled.next().map(|(path, _)| path);
        for (path, wait) in self.sample(tree.parked_conflicts(), AUDITED) {
            assert!(
                planner.reasons(Intent::Merge, path).contains(wait),
                "the merge of {path:?} missed the end of {wait:?}"
            );
        }
    }
}
