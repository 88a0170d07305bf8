//! Repeats the renames of other devices as renames in the folder (NODE-54).
//!
//! A rename arrives as a new version and a deletion for each path, in any order. The first of them
//! that is planned shows the old and the new name of a file. Their common ending shows which
//! directory may have moved. Both names of that directory are then *claimed*, until its versions are
//! complete or cease to arrive. If it cannot move whole, the directories and files in it are tried.
//! A path that cannot move is written under its new name, and then deleted under the old one.
//!
//! `pairs` finds the names, and collects the permits. `halves` has the paths whose other name has not arrived.

mod halves;
mod pairs;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_folder::{Content, FileVersion, RelPath, is_ignore_file};

use crate::base::context::{Context, at_the_latest};
use crate::files::deletions::guard::{PATIENCE, QUIET};
use crate::files::gate::Instruction;
use crate::files::plan::{Planner, Surroundings};
use crate::files::tree::{PathNode, Tree};
use crate::files::updates::MAX_APPLYING;
use crate::files::{Files, FolderState, View};
use crate::replica::Replica;
use crate::replica::replication::{Link, Links};
use halves::Halves;
use pairs::{Names, Rename};

/// The most claims that wait. It bounds their memory while many renames are incomplete.
const CLAIMS_MAX: usize = 1 << 15;

/// The time between two looks at all claims.
const LOOK_INTERVAL: Duration = Duration::from_millis(250);

/// A claim waits this much longer for each of its versions, since a large rename arrives with longer pauses.
const PATIENCE_PER_PATH: Duration = Duration::from_micros(100);
const PATIENCE_MORE_MAX: Duration = Duration::from_secs(30);

/// How many parted names are checked for each interval. Each may read a page of the tree.
const PARTED_PER_LOOK: usize = 32;

/// The renames that are arriving.
#[derive(Debug, Default)]
pub(crate) struct Moves {
    /// Set for a driver whose messages cannot rename.
    pub(crate) is_off: bool,
    pub(crate) halves: Halves,
    /// By new name.
    claims: BTreeMap<RelPath, Claim>,
    /// The new names for each old name that is claimed.
    leaving: BTreeMap<RelPath, BTreeSet<RelPath>>,
    /// The claims that are tried again.
    due: BTreeSet<RelPath>,
    /// The new names that cannot move whole, for as long as the folder works there.
    parted: BTreeSet<RelPath>,
    /// Whether a half of a rename has arrived since a claim was last overdue.
    has_news: bool,
    /// `parted` is not checked before this time.
    parted_until: Duration,
    pub(super) look_at: Option<Duration>,
    /// The moves that were begun, and not sent.
    begun: Vec<Instruction>,
    /// The new names of inner folders whose `.cosync` follows them, each with whether the folder has answered.
    pub(crate) inner: BTreeMap<RelPath, bool>,
}

#[derive(Debug)]
struct Claim {
    from: RelPath,
    stage: Stage,
    /// How many of its versions have arrived.
    arrived: u32,
}

#[derive(Debug)]
enum Stage {
    /// Versions are missing. Has the time of the first look since one arrived, or since its list ended.
    Arriving(Option<Duration>),
    /// No more versions are expected.
    Overdue,
    /// The folder is moving these paths.
    Moving(Vec<RelPath>),
}

impl Moves {
    /// Whether a path waits for a move. Under an old name, only deletions wait.
    pub(super) fn holds(&self, path: &RelPath, is_deleted: bool) -> bool {
        self.is_claimed(path, is_deleted) || self.halves.has(path)
    }

    fn is_claimed(&self, path: &RelPath, is_deleted: bool) -> bool {
        let is_claimed =
            |at: &RelPath| self.claims.contains_key(at) || is_deleted && self.leaving.contains_key(at);
        !self.claims.is_empty() && (is_claimed(path) || path.ancestors().any(|dir| is_claimed(&dir)))
    }

    /// Notes a version that the tree is about to get.
    pub(super) fn note_version(&mut self, version: &FileVersion) {
        let (path, is_old_name) = (&version.path, version.content == Content::Deleted);
        self.halves.remove(path);
        self.has_news = self.has_news || version.origin().is_some() || version.departure().is_some();
        if self.claims.is_empty() || !is_old_name && version.origin().is_none() {
            return;
        }
        for dir in path.ancestors() {
            let of_old = self.leaving.get(&dir).filter(|_| is_old_name).into_iter().flatten();
            for to in of_old.chain((!is_old_name).then_some(&dir)) {
                if let Some(Claim { stage: Stage::Arriving(last_at), arrived, .. }) = self.claims.get_mut(to)
                {
                    (*last_at, *arrived) = (None, arrived.saturating_add(1));
                }
            }
        }
        // The deletion of a directory is written last.
        self.due.extend(self.leaving.get(path).filter(|_| is_old_name).into_iter().flatten().cloned());
    }

    /// Returns the instructions for the moves that were begun since the last call.
    pub(crate) fn take_begun(&mut self) -> Vec<Instruction> {
        std::mem::take(&mut self.begun)
    }

    /// Forgets everything, since the folder was opened again.
    pub(super) fn reset(&mut self) {
        *self = Self { is_off: self.is_off, halves: std::mem::take(&mut self.halves), ..Self::default() };
    }

    fn claim(&mut self, now: Duration, Names { from, to }: Names, stage: Stage) {
        self.leaving.entry(from.clone()).or_default().insert(to.clone());
        self.claims.insert(to, Claim { from, stage, arrived: 0 });
        at_the_latest(&mut self.look_at, now + LOOK_INTERVAL);
    }

    /// Ends a claim, and wakes the paths that waited for it.
    fn release(&mut self, tree: &mut Tree, to: &RelPath) -> Option<Stage> {
        let Claim { from, stage, .. } = self.claims.remove(to)?;
        if self.leaving.get_mut(&from).is_some_and(|names| names.remove(to) && names.is_empty()) {
            self.leaving.remove(&from);
        }
        tree.wake_unsettled(Some(&from), |_| true);
        tree.wake_unsettled(Some(to), |_| true);
        Some(stage)
    }

    fn part(&mut self, now: Duration, to: RelPath) {
        self.parted.insert(to);
        at_the_latest(&mut self.look_at, now + LOOK_INTERVAL);
    }
}

impl Files {
    /// Begins a move or waits for one, if the new content of a path is one half of a rename. Returns
    /// whether the path is claimed. A permit for it must not be used then.
    pub(super) fn claim_move(
        &mut self,
        cx: &Context,
        (tree, replica): (&mut Tree, &Replica),
        around: &dyn Surroundings,
        (path, content): (&RelPath, &Content),
    ) -> bool {
        if self.moves.is_off || self.moves.is_claimed(path, false) {
            return false;
        }
        let may_come = self.moves.halves.may_come();
        let file = match pairs::renamed_file(cx, tree, replica, (path, content), may_come) {
            Some(Rename::Of(file)) => file,
            Some(Rename::Incomplete) => {
                self.moves.halves.add(tree, path);
                return true;
            }
            None => return false,
        };
        for name in [&file.from, &file.to].into_iter().filter(|name| self.moves.halves.remove(name)) {
            tree.wake(name);
        }
        // The versions below a parted directory have had their time to arrive, unless more are coming.
        let has_waited =
            !self.moves.has_news && file.to.ancestors().any(|dir| self.moves.parted.contains(&dir));
        let awaits_deletion = may_come && tree.has(&file.from);
        for names in file.with_dirs(tree, &self.moves.parted) {
            if self.groups.is_inner(&names.from) || self.groups.is_inner(&names.to) {
                // A group moves only with a directory around it.
                break;
            }
            if names == file && is_last_to_leave(tree, &file.from) {
                break;
            }
            let view = View::new(tree, replica);
            if self.moves.is_claimed(&names.to, false) || self.begin_move(cx, view, around, &names) {
                break;
            }
            if names == file && awaits_deletion {
                break;
            }
            if (!has_waited || tree.has(&file.from) && names == file) && self.moves.claims.len() < CLAIMS_MAX
            {
                // The deletion guard need not judge these paths any more.
                tree.wake_unsettled(Some(&names.from), |_| true);
                self.moves.claim(cx.now, names, Stage::Arriving(Some(cx.now)));
                break;
            }
            self.moves.part(cx.now, names.to);
        }
        if awaits_deletion && !self.moves.is_claimed(path, false) {
            self.moves.halves.add(tree, path);
        }
        self.moves.holds(path, *content == Content::Deleted)
    }

    /// Returns the path for which a deleted one must stay in the folder.
    pub(super) fn awaited_by_deleted(&self, cx: &Context, view: View<'_>, path: &RelPath) -> Option<RelPath> {
        self.lacking_new_name(cx, view, path).or_else(|| self.leaving_neighbour(view.tree, path))
    }

    /// Returns the new name of a deleted file, while that lacks the content.
    fn lacking_new_name(&self, cx: &Context, view: View<'_>, path: &RelPath) -> Option<RelPath> {
        let (to, _) = view.new_name_of_held(cx, path)?;
        let lacks_file =
            |node: &PathNode| node.needs_change() && node.winner().is_some_and(|it| it.content.size() > 0);
        // After a failure, the new name may need the room or the place of the old one.
        let is_awaited = view.tree.node(&to).is_some_and(lacks_file)
            && self.paths.failure(&to).is_none()
            && !path.holds(&to)
            && !to.holds(path);
        is_awaited.then_some(to)
    }

    /// Returns a file that must leave a deleted directory before its ignore file at `path` does.
    fn leaving_neighbour(&self, tree: &Tree, path: &RelPath) -> Option<RelPath> {
        let dir = path.parent().filter(|_| is_last_to_leave(tree, path))?;
        let is_leaving = |(other, node): &(RelPath, PathNode)| {
            let is_file = tree.walk(other).nth(1).is_none() && !is_ignore_file(other);
            node.is_gone() && is_file && self.paths.failure(other).is_none()
        };
        let mut inside = tree.unsettled_from(Some(dir.clone())).take_while(|(other, _)| dir.holds(other));
        inside.find(is_leaving).map(|(other, _)| other)
    }

    /// Tries the moves again whose versions may be complete, and gives up those that are overdue.
    pub(super) fn retry_moves(
        &mut self,
        cx: &Context,
        (tree, replica): (&mut Tree, &Replica),
        around: &dyn Surroundings,
    ) {
        while self.paths.under_way() < MAX_APPLYING
            && let Some(to) = self.moves.due.pop_first()
        {
            let Some(Claim { from, stage: stage @ (Stage::Arriving(_) | Stage::Overdue), .. }) =
                self.moves.claims.get(&to)
            else {
                continue;
            };
            let (names, is_overdue) = (Names { from: from.clone(), to }, matches!(stage, Stage::Overdue));
            if !self.begin_move(cx, View::new(tree, replica), around, &names) && is_overdue {
                self.moves.release(tree, &names.to);
                self.moves.part(cx.now, names.to);
            }
        }
    }

    fn begin_move(&mut self, cx: &Context, view: View<'_>, around: &dyn Surroundings, names: &Names) -> bool {
        let planner = Planner { me: cx.me, files: self, tree: view.tree, around };
        let Some(pairs) = names.permits(cx, view.replica, planner) else {
            return false;
        };
        let paths = pairs.iter().flatten().map(|permit| permit.path().clone()).collect();
        self.moves.claim(cx.now, names.clone(), Stage::Moving(paths));
        let instruction = self.begin_pairs(&pairs);
        self.moves.begun.push(instruction);
        true
    }

    /// Lets the `.cosync` of an inner folder follow a rename. Call this until it returns true, and
    /// remove its entry in [`Moves::inner`] once the inner folder has its new place.
    pub(crate) fn move_inner(&mut self, cx: &mut Context, tree: &Tree, from: &RelPath, to: &RelPath) -> bool {
        if self.moves.is_off || self.dir.is_none() || self.moves.inner.get(to) == Some(&true) {
            return true;
        }
        // Until then, the directory may move whole.
        let have_files_moved =
            !tree.has_unsettled_in(to) || !tree.is_unsettled(from) && !tree.is_unsettled(to);
        let is_due = self.state == FolderState::Ready && tree.node(to).is_some() && have_files_moved;
        if is_due && self.moves.inner.insert(to.clone(), false).is_none() {
            self.send(cx, Instruction::move_inner(from.clone(), to.clone()));
        }
        false
    }

    /// Takes the folder's answer to a move.
    pub(crate) fn moved(&mut self, now: Duration, tree: &mut Tree, to: RelPath, is_done: bool) {
        if let Some(Stage::Moving(paths)) = self.moves.release(tree, &to).filter(|_| !is_done) {
            paths.iter().for_each(|path| self.paths.cancel(path));
            self.moves.part(now, to);
        }
        // The next look plans the paths that were woken.
        at_the_latest(&mut self.moves.look_at, now + LOOK_INTERVAL);
    }

    /// Finds the claims that are overdue. None is while a list that may complete it is arriving.
    pub(crate) fn look_at_moves(&mut self, now: Duration, tree: &mut Tree, links: &Links) {
        self.moves.halves.handle_timeout(now, tree);
        let Moves { claims, due, parted, has_news, parted_until, look_at, .. } = &mut self.moves;
        if look_at.take_if(|at| *at <= now).is_none() {
            return;
        }
        let patience = if links.values().any(Link::is_owed) { PATIENCE } else { QUIET };
        let behind_since = links.behind_since(now);
        for (to, claim) in claims {
            let patience = patience + PATIENCE_MORE_MAX.min(PATIENCE_PER_PATH * claim.arrived);
            match claim.stage {
                Stage::Arriving(Some(last_at)) if last_at + patience <= behind_since.unwrap_or(now) => {
                    (claim.stage, *has_news) = (Stage::Overdue, false);
                    due.insert(to.clone());
                }
                Stage::Arriving(last_at) => {
                    let last_at = last_at.filter(|at| behind_since.is_none_or(|since| *at < since));
                    claim.stage = Stage::Arriving(last_at.or(Some(now)));
                    *look_at = Some(now + LOOK_INTERVAL);
                }
                Stage::Overdue | Stage::Moving(_) => {}
            }
        }
        if now < *parted_until {
            return at_the_latest(look_at, *parted_until);
        }
        parted.retain(|to| tree.has_unsettled_in(to));
        *parted_until = now + LOOK_INTERVAL * (parted.len() / PARTED_PER_LOOK) as u32;
        if !parted.is_empty() && self.paths.under_way() > 0 {
            *look_at = Some(now + LOOK_INTERVAL);
        }
    }
}

/// Whether a path is the ignore file of a deleted directory. Without its exceptions, the folder would ignore other
/// files there, and so keep them.
fn is_last_to_leave(tree: &Tree, path: &RelPath) -> bool {
    is_ignore_file(path) && path.parent().is_some_and(|dir| !tree.has(&dir))
}
