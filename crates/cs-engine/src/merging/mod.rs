//! Merges versions of a file that several devices edited concurrently (NODE-25).
//!
//! A file is in conflict if it has several versions that nothing supersedes (see
//! `files::tree`). These versions are its *sides*. Two sides merge if they have a last
//! common version and changed different places of it. The steps are:
//!
//! 1. `plan` finds the pairs of versions that may merge. If there are none, the conflict stays.
//! 2. `reading` fetches the contents: of both sides, and of the last common version.
//! 3. `rules` merges them. Every device computes the same bytes. If both sides changed the same
//!    place, the conflict stays.
//! 4. The folder places the merged file.
//! 5. An operation announces it, and names both versions.
//!
//! The device that wrote the newer version does steps 4 and 5 at once. The others do them only if
//! no merge has arrived after 10 to 15 s. Until then a folder keeps the version that it has, so
//! that no edit disappears and comes back.
//!
//! The file is placed before it is announced. So no crash can leave a version whose content no
//! device has.
//!
//! Two devices may still announce different merges. Then the merge that includes more versions
//! wins. If both include the same, the newer one wins. So merges cannot keep causing new conflicts.
//!
//! [`Merging`] changes no file and writes no operation. Its steps return an [`Action`] for that.
//!
//! | Module | What it does |
//! |---|---|
//! | `past` | finds the last version that two others have in common |
//! | `plan` | finds the pairs of versions that may merge |
//! | `reading` | reads contents from the folder, or from other devices |
//! | `rules` | has the merge rule of each path, and applies it |
//! | `questions` | shows people what versions hold, and how they differ |
//! | `settling` | ends conflicts that do not merge, where no person has to choose |
//! | `beside` | gives both sides of a conflict files of their own |

pub(crate) mod beside;
mod past;
mod plan;
mod questions;
mod reading;
pub(crate) mod rules;
mod settling;

pub(crate) use questions::{Outcome, Question, Questions, compared, present_version, single_version};
pub(crate) use reading::Reading;
pub(crate) use rules::Rule;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use cs_identity::{OpId, Rights};

use crate::context::Context;
use crate::files::fetch::Fetch;
use crate::files::made::ToPlace;
use crate::files::tree::{PathNode, Tree};
use crate::merging::plan::Plan;
use crate::merging::rules::Rules;
use crate::replica::Replica;
use crate::replication::Links;
use cs_folder::{ChunkId, ChunkRef, Content, FileVersion, RelPath};

/// The delay between the arrival of a conflicting version and the first step of the merge. Several
/// versions often arrive together.
const QUIET: Duration = Duration::from_millis(50);

/// The time after which the other devices merge, if no merge has arrived from the author of the
/// newer version. Up to 5 s are added at random, so that they do not all merge at once.
const OTHERS_AFTER: Duration = Duration::from_secs(10);

/// The longest time for which the folder keeps its version of a conflict that may still merge.
const HOLD: Duration = Duration::from_secs(20);

/// If the folder has not placed a merged file after this time, the merge begins again.
const PLACING_LIMIT: Duration = Duration::from_secs(60);

/// The most merges whose contents are in memory at once. Each takes up to 20 MiB.
const MAX_READING: usize = 8;

/// The wait before another attempt, if a merge would exceed [`MAX_READING`].
const QUEUE: Duration = Duration::from_millis(50);

/// The conflicts of a space, and the merges in progress.
#[derive(Debug, Default)]
pub(crate) struct Merging {
    cases: BTreeMap<RelPath, Case>,
    /// Conflicts that did not merge, with their versions.
    left: BTreeMap<RelPath, Vec<OpId>>,
    /// The conflicts that did not merge only because a content was missing. Another device may have
    /// it.
    lacking: BTreeSet<RelPath>,
    look_at: Option<Duration>,
    /// The last merge that this device made of each path: the merged versions, and the merge
    /// itself. The folder knows the file by the merged versions until it learns of the merge.
    made: BTreeMap<RelPath, (Vec<OpId>, OpId)>,
    rules: Rules,
}

/// The versions of files, which merges and questions read.
pub(crate) struct View<'a> {
    pub(crate) replica: &'a Replica,
    pub(crate) tree: &'a Tree,
}

/// The work that a step of a merge leaves to the space.
pub(crate) enum Action {
    /// Read these chunks from the folder, for [`Merging::take_chunk`].
    Read(Vec<ChunkId>),
    /// Place a merged file. [`Merging::note_placed`] or [`Merging::cancel`] takes the result.
    Place(ToPlace),
    /// Write a merge. [`Merging::note_written`] takes the result.
    Write {
        version: FileVersion,
        deps: Vec<OpId>,
        /// Whether the other sides first get files of their own.
        keeps_others: bool,
    },
    /// Have a path examined again.
    Examine(RelPath),
}

impl Action {
    fn write(path: &RelPath, content: Content, deps: Vec<OpId>) -> Self {
        Self::Write { version: FileVersion::new(path.clone(), content), deps, keeps_others: false }
    }
}

/// A conflict that may merge.
#[derive(Debug)]
struct Case {
    heads: Vec<OpId>,
    plans: VecDeque<Plan>,
    stage: Stage,
    /// When this device announces the merge, if nobody else has.
    turn_at: Duration,
    hold_until: Option<Duration>,
}

#[derive(Debug)]
enum Stage {
    Waiting {
        until: Duration,
    },
    Reading(Reading),
    /// The folder is placing the merged file.
    Placing {
        content: Content,
        deps: Vec<OpId>,
        until: Duration,
    },
}

impl Case {
    fn until(&self) -> Duration {
        match &self.stage {
            Stage::Waiting { until } | Stage::Placing { until, .. } => *until,
            Stage::Reading(reading) => reading.until,
        }
    }

    /// Whether another device is probably ending this conflict already. If so, this device waits.
    fn waits_for_turn(&mut self, now: Duration) -> bool {
        let waits = self.turn_at > now;
        if waits {
            self.stage = Stage::Waiting { until: self.turn_at };
        }
        waits
    }
}

impl Merging {
    pub(crate) fn timeout(&self) -> Option<Duration> {
        let cases = self.cases.values().flat_map(|case| case.hold_until.into_iter().chain([case.until()]));
        cases.chain(self.look_at).min()
    }

    /// Returns the rule by which a path is merged.
    pub(crate) fn rule(&self, path: &RelPath) -> Rule {
        self.rules.of(path)
    }

    /// Whether the folder must leave a path as it is for now.
    pub(crate) fn holds(&self, path: &RelPath) -> bool {
        let holds = |case: &Case| case.hold_until.is_some() || matches!(case.stage, Stage::Placing { .. });
        self.cases.get(path).is_some_and(holds)
    }

    /// Returns the versions whose merge the folder is placing.
    pub(crate) fn placing(&self, path: &RelPath) -> Option<&[OpId]> {
        match &self.cases.get(path)?.stage {
            Stage::Placing { deps, .. } => Some(deps),
            _ => None,
        }
    }

    /// Returns the versions that an edit was made on. If the folder still reports the sides of a
    /// merge, returns the merge instead.
    pub(crate) fn named_by_folder(&self, path: &RelPath, base: &[OpId]) -> Vec<OpId> {
        match self.made.get(path) {
            Some((sides, merge)) if sides == base => vec![*merge],
            _ => base.to_vec(),
        }
    }

    /// Plans another check of the conflicts, after a change that a merge may have waited for.
    fn look_soon(&mut self, now: Duration) {
        self.look_at = Some(now + QUEUE);
    }

    fn readings(&self) -> impl Iterator<Item = (&RelPath, &Reading)> {
        self.cases.iter().filter_map(|(path, case)| match &case.stage {
            Stage::Reading(reading) => Some((path, reading)),
            _ => None,
        })
    }

    /// Begins a round of merging. Returns whether there is any conflict to work on.
    pub(crate) fn begin_round(&mut self, now: Duration, tree: &Tree) -> bool {
        self.look_at.take_if(|at| *at <= now);
        !self.cases.is_empty() || tree.has_disputed()
    }

    /// Drops all merges in progress. Their conflicts are examined again once merging is possible.
    pub(crate) fn suspend(&mut self, tree: &mut Tree) {
        std::mem::take(&mut self.cases).into_keys().for_each(|path| tree.dispute(path));
    }

    /// Returns the paths for which [`Self::advance`] is due.
    pub(crate) fn due(&self, now: Duration) -> Vec<RelPath> {
        let is_due = |case: &Case| case.until() <= now || case.hold_until.is_some_and(|until| until <= now);
        self.cases.iter().filter(|(_, case)| is_due(case)).map(|(path, _)| path.clone()).collect()
    }

    /// Examines a conflict that is new, or has other versions now.
    pub(crate) fn examine(&mut self, cx: &mut Context, view: &View<'_>, path: RelPath) {
        if self.placing(&path).is_some() {
            // The file that is being placed must be announced first. A later edit of it then names
            // the merge, and not its sides.
            return;
        }
        // A path that is not kept here is merged by devices that keep it.
        let merges_here = |node: &&PathNode| node.in_conflict() && !view.tree.is_elsewhere(&path);
        let Some(node) = view.tree.node(&path).filter(merges_here) else {
            self.cases.remove(&path);
            self.left.remove(&path);
            return;
        };
        let mut heads: Vec<OpId> = node.heads().iter().map(|head| head.id).collect();
        heads.sort_unstable();
        let before = self.cases.get(&path);
        if before.is_some_and(|case| case.heads == heads) || self.left.get(&path) == Some(&heads) {
            return;
        }
        let is_own = node.winner().is_some_and(|winner| winner.author == cx.me);
        // The folder does not hold on to its own version if the conflict failed to merge before, or
        // has kept changing for `HOLD`.
        let is_held = before.is_none_or(|case| case.hold_until.is_some()) && !self.left.contains_key(&path);
        let hold_until = before.and_then(|case| case.hold_until).unwrap_or(cx.now + HOLD);
        let plans = view.plans(cx, &path, self.rules.merging(&path));
        self.left.remove(&path);
        if plans.is_empty() && self.settled(cx, view, &path).is_none() {
            self.cases.remove(&path);
            self.left.insert(path, heads);
            return;
        }
        let wait = match is_own {
            true => Duration::ZERO,
            false => OTHERS_AFTER + Duration::from_millis(20) * u32::from(cx.random()[0]),
        };
        let hold_until = Some(hold_until).filter(|_| is_held);
        let (stage, turn_at) = (Stage::Waiting { until: cx.now + QUIET }, cx.now + wait);
        let case = Case { heads, plans: plans.into(), stage, turn_at, hold_until };
        self.cases.insert(path, case);
    }

    /// Does the next step of a merge whose wait has ended.
    pub(crate) fn advance(&mut self, cx: &Context, view: &View<'_>, path: &RelPath) -> Option<Action> {
        let is_full = self.readings().count() >= MAX_READING;
        let case = self.cases.get_mut(path)?;
        case.hold_until.take_if(|until| *until <= cx.now);
        let is_early = case.until() > cx.now;
        match &mut case.stage {
            _ if is_early => {}
            Stage::Waiting { until } if is_full => *until = cx.now + QUEUE,
            Stage::Waiting { .. } => return self.begin_merge(cx, view, path),
            Stage::Reading(_) => {
                self.lacking.insert(path.clone());
                self.leave_conflict(cx.now, path);
            }
            Stage::Placing { .. } => {
                self.cases.remove(path);
                self.look_soon(cx.now);
                return Some(Action::Examine(path.clone()));
            }
        }
        None
    }

    /// Ends the attempts to merge a conflict until one of its versions changes. The folder gets the
    /// newest version.
    fn leave_conflict(&mut self, now: Duration, path: &RelPath) {
        if let Some(case) = self.cases.remove(path) {
            self.left.insert(path.clone(), case.heads);
            self.look_soon(now);
        }
    }

    /// Begins to merge the next pair of versions.
    fn begin_merge(&mut self, cx: &Context, view: &View<'_>, path: &RelPath) -> Option<Action> {
        let case = self.cases.get_mut(path)?;
        let Some(plan) = case.plans.front() else { return self.settle_or_leave(cx, view, path) };
        let Some(versions) = plan.versions() else {
            let write = Action::write(path, plan.newer_content(), plan.deps.clone());
            return (!case.waits_for_turn(cx.now)).then_some(write);
        };
        let reading = Reading::new(cx.now, versions);
        let ids: Vec<ChunkId> = reading.ids().collect();
        case.stage = Stage::Reading(reading);
        if ids.is_empty() { self.merge(cx, view, path) } else { Some(Action::Read(ids)) }
    }

    /// Whether a merge waits for this chunk.
    pub(crate) fn waits_for(&self, id: &ChunkId) -> bool {
        self.readings().any(|(_, reading)| reading.waits_for(id))
    }

    /// Takes a chunk. `None` means that it was not found. Returns the chunks to fetch from other
    /// devices, and the paths that are ready for [`Self::merge`].
    pub(crate) fn take_chunk(
        &mut self,
        id: &ChunkId,
        data: Option<&[u8]>,
    ) -> (Vec<(OpId, ChunkRef)>, Vec<RelPath>) {
        let (mut wanted, mut ready) = (Vec::new(), Vec::new());
        for (path, case) in &mut self.cases {
            let Stage::Reading(reading) = &mut case.stage else { continue };
            if !reading.waits_for(id) {
                continue;
            }
            reading.take(id, data);
            if reading.is_complete() || reading.is_binary() && self.rules.merging(path) == Rule::Utf8 {
                ready.push(path.clone());
            } else {
                wanted.extend(reading.take_absent());
            }
        }
        (wanted, ready)
    }

    /// Gives up the merges that wait for chunks which nobody has.
    pub(crate) fn give_up_lost(&mut self, now: Duration, links: &Links, fetch: &Fetch) {
        let lost = self.readings().filter(|(_, reading)| reading.is_lost(links, fetch));
        for path in lost.map(|(path, _)| path.clone()).collect::<Vec<_>>() {
            self.leave_conflict(now, &path);
            self.lacking.insert(path);
        }
    }

    /// Merges two versions whose contents are all here.
    pub(crate) fn merge(&mut self, cx: &Context, view: &View<'_>, path: &RelPath) -> Option<Action> {
        let case = self.cases.get_mut(path)?;
        let plan = case.plans.pop_front()?;
        let Stage::Reading(reading) = &case.stage else { return None };
        let merged =
            if reading.is_complete() { plan.merge(path, self.rules.merging(path), reading) } else { None };
        let key = view.replica.keys.cutting();
        let Some(made) = merged.zip(key).and_then(|(bytes, key)| plan.file(key, &bytes)) else {
            return self.begin_merge(cx, view, path);
        };
        if case.waits_for_turn(cx.now) {
            case.plans.push_front(plan);
            return None;
        }
        if !view.replica.members.rights_of(cx, &cx.me).contains(Rights::WRITE) {
            self.leave_conflict(cx.now, path);
            return None;
        }
        let (deps, until) = (plan.deps, cx.now + PLACING_LIMIT);
        case.stage = Stage::Placing { content: made.content.clone(), deps: deps.clone(), until };
        Some(Action::Place((path.clone(), made, deps)))
    }

    /// Notes that the folder has placed a file. `None` if that was not a merge of these versions.
    pub(crate) fn note_placed(&mut self, tree: &Tree, path: &RelPath, versions: &[OpId]) -> Option<Action> {
        let content = match &self.cases.get(path)?.stage {
            Stage::Placing { content, deps, .. } if deps == versions => content,
            _ => return None,
        };
        let heads = tree.node(path).map(PathNode::heads).unwrap_or_default();
        if heads.iter().any(|head| versions.contains(&head.id)) {
            return Some(Action::write(path, content.clone(), versions.to_vec()));
        }
        // Another device has announced the merge in the meantime.
        self.cases.remove(path);
        Some(Action::Examine(path.clone()))
    }

    /// Notes the ID of a merge. `None` if it could not be written. Another device may write it.
    pub(crate) fn note_written(&mut self, now: Duration, path: RelPath, deps: Vec<OpId>, id: Option<OpId>) {
        let Some(id) = id else { return self.leave_conflict(now, &path) };
        self.cases.remove(&path);
        self.made.insert(path, (deps, id));
        // The path may have a third version.
        self.look_soon(now);
    }

    /// Gives up a merge that the folder could not place, because the path was edited or cannot be
    /// written.
    pub(crate) fn cancel(&mut self, cx: &Context, tree: &mut Tree, path: &RelPath) {
        if self.placing(path).is_some() {
            self.cases.remove(path);
            tree.dispute(path.clone());
            self.look_soon(cx.now);
        }
    }

    /// Retries the merges that lacked a content. Another device may have it now.
    pub(crate) fn retry(&mut self, now: Duration, tree: &mut Tree) {
        for path in std::mem::take(&mut self.lacking) {
            self.left.remove(&path);
            tree.dispute(path);
        }
        if tree.has_disputed() {
            self.look_soon(now);
        }
    }

    pub(crate) fn rules(&self) -> &Rules {
        &self.rules
    }

    /// Takes new merge rules. All conflicts are then examined again.
    pub(crate) fn set_rules(&mut self, tree: &mut Tree, rules: Rules) {
        self.rules = rules;
        self.lacking.clear();
        self.suspend(tree);
        std::mem::take(&mut self.left).into_keys().for_each(|path| tree.dispute(path));
    }
}
