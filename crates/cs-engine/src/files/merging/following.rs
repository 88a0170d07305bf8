//! Lets versions follow a rename that their author had not seen (NODE-54).
//!
//! A device that has the content of such a version moves it in two steps:
//!
//! 1. It writes a copy under the new name. If the file has changed there too, both merge as usual.
//! 2. When its folder is up to date under the new name, it deletes the version under the old one.
//!
//! So the content is in a folder at all times. The author goes first, since only it knows whether it has deleted
//! the file since. Each step follows from the stored versions alone, so it survives a crash, and two devices
//! may do it at once. `destination` finds the new name.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use cs_folder::{Content, Departure, FileVersion, Origin, RelPath};
use cs_identity::OpId;
use cs_proto::api::{Condition, ConditionKind, Subject};

use crate::base::context::{Context, at_the_latest};
use crate::base::text::show;
use crate::base::watched::Watched;
use crate::files::Files;
use crate::files::merging::View;
use crate::files::merging::destination::Destination;
use crate::files::merging::history::History;
use crate::files::merging::renamed_dirs::RenamedDirs;
use crate::files::tree::{Head, PathNode, Tree};

/// For this long, the folder stays as it is under the old name, and only the author moves a version.
const HOLD: Duration = Duration::from_secs(10);

/// The most paths that one round examines, and the pause before the next round.
pub(crate) const ROUND: usize = 256;
const PAUSE: Duration = Duration::from_millis(1);

/// How often to check whether all changes that came with the rename of a directory are here.
const LEVEL_INTERVAL: Duration = Duration::from_millis(500);

/// The first and the longest pause between two attempts to rename a group. A program may have it open.
const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(15 * 60);

/// Once the pause is this long, `status` names the group.
const RETRY_SHOWN: Duration = Duration::from_secs(30);

/// A version to write, with the versions that it supersedes.
pub(crate) type ToWrite = (FileVersion, Vec<OpId>);

/// The versions that may have to follow a rename.
#[derive(Debug, Default)]
pub(crate) struct Following {
    pub(crate) dirs: RenamedDirs,
    /// The paths to examine.
    queue: Watched<()>,
    /// The paths with a version on its way, and whether the folder still leaves them as they are.
    leaving: Watched<bool>,
    /// When each hold ends, the earliest first.
    hold_ends: VecDeque<(Duration, RelPath)>,
    /// For each path, the paths that are examined again when it changes.
    awaited: BTreeMap<RelPath, BTreeSet<RelPath>>,
    /// The anchors of the groups that are still in a renamed directory.
    retries: BTreeMap<RelPath, Retry>,
    look_at: Option<Duration>,
}

#[derive(Debug)]
struct Retry {
    /// Where the anchor belongs.
    to: RelPath,
    pause: Duration,
    /// `None` while its anchor is in the queue.
    look_at: Option<Duration>,
}

enum Step {
    Write(ToWrite),
    /// Wait for a change of this path.
    Await(RelPath),
}

impl Following {
    pub(super) fn timeout(&self) -> Option<Duration> {
        let retries = self.retries.values().filter_map(|retry| retry.look_at);
        self.hold_ends.front().map(|(at, _)| *at).into_iter().chain(self.look_at).chain(retries).min()
    }

    /// Whether the folder must leave a path as it is for now.
    pub(crate) fn holds(&self, path: &RelPath) -> bool {
        self.queue.contains_key(path) || self.leaving.get(path) == Some(&true)
    }

    /// Whether a version at a path may be on its way to another name.
    pub(crate) fn may_leave(&self, path: &RelPath) -> bool {
        self.queue.contains_key(path) || self.leaving.contains_key(path)
    }

    /// Names the groups that have not been able to follow the rename of their directory.
    pub(crate) fn stuck_notices(&self) -> impl Iterator<Item = Condition> {
        let stuck = self.retries.iter().filter(|(_, retry)| retry.pause >= RETRY_SHOWN);
        stuck.map(|(anchor, Retry { to, .. })| {
            let text = format!("its directory was renamed, and it has not become `{}`.", show(to));
            let remedy = "That name may be taken, or a program may use the repository or database. It syncs \
                          where it is, and you can move it yourself.";
            Condition::new(ConditionKind::NotMoved, text)
                .with_remedy(remedy)
                .about(Subject::Path(show(anchor)))
        })
    }

    pub(crate) fn take_claimed(&mut self) -> impl Iterator<Item = RelPath> + use<> {
        self.queue.take_changed().into_iter().chain(self.leaving.take_changed())
    }

    /// Notes a version that the tree has taken.
    pub(crate) fn note_version(&mut self, tree: &Tree, path: &RelPath) {
        self.note_change(path);
        let Some(node) = tree.node(path).filter(|node| !node.is_gone()) else {
            self.retries.remove(path);
            // A replay meets each file of a renamed directory before its deletion.
            if !self.leaving.contains_key(path) {
                self.queue.remove(path);
            }
            return;
        };
        if node.heads().len() > 1
            || self.dirs.above(tree, path).is_some()
            || node.winner().is_some_and(|head| self.dirs.may_be_replaced(tree, path, head))
        {
            self.queue.insert(path.clone(), ());
        }
    }

    /// Notes that the versions of a path have changed, or what the folder holds there. Returns
    /// whether a path waited for that.
    pub(crate) fn note_change(&mut self, path: &RelPath) -> bool {
        let before = self.queue.len();
        self.awaited.remove(path).into_iter().flatten().for_each(|waiting| self.queue.insert(waiting, ()));
        if self.leaving.contains_key(path) {
            self.queue.insert(path.clone(), ());
        }
        self.queue.len() > before
    }

    /// Ends the holds whose time is over.
    pub(super) fn expire(&mut self, now: Duration) {
        self.look_at.take_if(|at| *at <= now);
        for (anchor, retry) in &mut self.retries {
            if retry.look_at.take_if(|at| *at <= now).is_some() {
                self.queue.insert(anchor.clone(), ());
            }
        }
        while let Some((_, path)) = self.hold_ends.pop_front_if(|(at, _)| *at <= now) {
            if let Some(is_held) = self.leaving.get_mut(&path) {
                *is_held = false;
                self.queue.insert(path, ());
            }
        }
    }

    /// Plans to examine the files in renamed directories. `is_level` is whether a peer has the same
    /// operations as this device, or `None` if no peer can show that.
    pub(crate) fn enter_dirs(&mut self, now: Duration, tree: &Tree, is_level: Option<bool>) {
        for dir in self.dirs.take_complete(is_level == Some(true)) {
            let left = tree.walk(&dir).filter(|(_, node)| !node.is_gone());
            left.for_each(|(path, _)| self.queue.insert(path, ()));
        }
        if is_level == Some(false) && self.dirs.has_new() {
            at_the_latest(&mut self.look_at, now + LEVEL_INTERVAL);
        }
    }

    /// Examines the next path. Returns the versions to write, or `None` if no path is left.
    pub(crate) fn examine_next(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        files: &Files,
    ) -> Option<Vec<ToWrite>> {
        let path = self.queue.keys().next()?.clone();
        self.queue.remove(&path);
        let mut writes = Vec::new();
        let waits = self.waits_for_group(cx, view, files, &path);
        // The edit of a working file must not merge with the file that has taken its name meanwhile.
        let may_merge =
            !files.groups.is_inner(&path) && view.tree.node(&path).is_some_and(|it| it.heads().len() > 1);
        let steps = if waits && !may_merge { Vec::new() } else { self.steps(cx, view, &path) };
        if steps.is_empty() {
            self.leaving.remove(&path);
        } else if !self.leaving.contains_key(&path) {
            self.leaving.insert(path.clone(), true);
            self.hold_ends.push_back((cx.now + HOLD, path.clone()));
        }
        for step in steps.into_iter().filter(|_| !waits) {
            let changing = match step {
                Step::Await(changing) => changing,
                Step::Write(write) => {
                    let changing = write.0.path.clone();
                    writes.push(write);
                    changing
                }
            };
            if changing != path {
                self.awaited.entry(changing).or_default().insert(path.clone());
            }
        }
        Some(writes)
    }

    /// Returns whether a path moves only with its group. Has that renamed, if the path is its anchor.
    fn waits_for_group(&mut self, cx: &mut Context, view: &View<'_>, files: &Files, path: &RelPath) -> bool {
        let groups = &files.groups;
        let last_pause = self.retries.remove(path).map(|retry| retry.pause);
        let is_anchor = groups.whole(path).is_some_and(|it| it.anchor == *path);
        if groups.is_inner(path) && !is_anchor {
            return true;
        }
        let anchor = groups.anchor_of(path);
        let to = anchor.as_ref().and_then(|anchor| self.new_anchor(cx, view, anchor));
        let awaited = match to {
            Some(to) if is_anchor => {
                if let Some(rename) = groups.renaming(&cx.me, view.tree, path, &to) {
                    files.send(cx, rename);
                }
                let pause = last_pause.map_or(RETRY_MIN, |last| RETRY_MAX.min(2 * last));
                self.retries.insert(path.clone(), Retry { to, pause, look_at: Some(cx.now + pause) });
                None
            }
            // A working file stays with its repository until it is known where that goes, and until it has gone.
            Some(_) => anchor,
            None => {
                let stays_behind =
                    |it: &RelPath| view.tree.has(it) && self.dirs.above(view.tree, it).is_some();
                groups.awaited_seal(path).or(anchor.filter(|it| !is_anchor && stays_behind(it)))
            }
        };
        let Some(awaited) = awaited else { return is_anchor };
        self.awaited.entry(awaited).or_default().insert(path.clone());
        true
    }

    /// Returns the name that the rename of a directory gives to the anchor of a group.
    fn new_anchor(&self, cx: &Context, view: &View<'_>, anchor: &RelPath) -> Option<RelPath> {
        let head = view.tree.node(anchor).filter(|node| !node.is_gone())?.winner()?;
        let versions = crate::files::View::new(view.tree, view.replica);
        if let Some((to, _)) = self.dirs.resolve_replaced(cx, versions, anchor, head) {
            return Some(to);
        }
        self.dirs.above(view.tree, anchor)?;
        match view.destination(cx, &self.dirs, (anchor, &view.history(cx, anchor)), head)? {
            Destination::Free { to, .. } => Some(to),
            _ => None,
        }
    }

    /// Plans the next round, if paths are left.
    pub(crate) fn end_round(&mut self, now: Duration) {
        if !self.queue.is_empty() {
            at_the_latest(&mut self.look_at, now + PAUSE);
        }
    }

    /// Returns the next step of each version of a path that must follow a rename.
    fn steps(&self, cx: &Context, view: &View<'_>, path: &RelPath) -> Vec<Step> {
        let Some(node) = view.tree.node(path).filter(|node| !node.is_gone()) else { return Vec::new() };
        let history = view.history(cx, path);
        let destination = |head: &Head| view.destination(cx, &self.dirs, (path, &history), head);
        let is_turn_of_author = self.leaving.get(path) != Some(&false);
        let step = |head: &Head| {
            let has_content = head.author == cx.me || node.on_disk.contains(&head.id);
            // Two hosts of guests may pass on one file, and only one of them knows of the rename.
            let is_twin = |it: &Head| it.id != head.id && it.content.size() > 0 && it.content == head.content;
            let has_twin_here = || node.heads().iter().any(|it| is_twin(it) && destination(it).is_none());
            Some(match destination(head).filter(|_| !has_twin_here())? {
                _ if !has_content => Step::Await(path.clone()),
                Destination::Unknown(to) => Step::Await(to),
                Destination::Free { .. } if head.author != cx.me && is_turn_of_author => {
                    Step::Await(path.clone())
                }
                Destination::Free { to, origin, deps } => {
                    let copy = FileVersion::new(to, head.content.clone()).with_origin(&origin);
                    let access = view.tree.access(&head.id).max(view.tree.inherited_access(&deps));
                    Step::Write((copy.with_access(access), deps))
                }
                Destination::Reached(to) if view.tree.node(&to).is_some_and(PathNode::is_settled) => {
                    let deletion = FileVersion::new(path.clone(), Content::Deleted);
                    Step::Write((deletion.with_departure(Departure::Follower, &to), vec![head.id]))
                }
                Destination::Reached(to) => Step::Await(to),
            })
        };
        // The version that is written last wins, so the sides of a conflict go in their order.
        let mut sides = Vec::from_iter(node.heads().iter().filter(|head| head.content != Content::Deleted));
        sides.sort_by_key(|head| (head.clock, head.id));
        let mut steps = Vec::new();
        for side in sides {
            let Some(step) = step(side) else { continue };
            let again = match &step {
                Step::Write(copy) if copy.0.path != *path => {
                    winner_again(cx, view, (node, &history), side, copy)
                }
                _ => None,
            };
            steps.push(step);
            steps.extend(again.map(Step::Write));
        }
        steps
    }
}

/// Repeats the winner of a conflict that is under the new name already. The copy of the losing `side` is newer, and
/// would take its place in every folder.
fn winner_again(
    cx: &Context,
    view: &View<'_>,
    (old, history): (&PathNode, &History),
    side: &Head,
    (copy, superseded): &ToWrite,
) -> Option<ToWrite> {
    let (winner, original) = view.arrived_winner(cx, history, side, &copy.path)?;
    let has_content = winner.author == cx.me
        || old.on_disk.contains(&original)
        || view.tree.node(&copy.path)?.on_disk.contains(&winner.id);
    let again = FileVersion::new(copy.path.clone(), winner.content.clone())
        .with_origin(&Origin::new(vec![original, winner.id], None))
        .with_access(view.tree.access(&winner.id));
    (has_content && !superseded.contains(&winner.id)).then(|| (again, vec![winner.id]))
}
