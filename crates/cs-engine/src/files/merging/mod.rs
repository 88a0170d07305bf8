//! Merges versions of a file that several devices edited concurrently (NODE-25).
//!
//! A file is in conflict if it has several versions that nothing supersedes (see
//! `files::tree`). These versions are its *sides*. Two sides merge if they have a last
//! common version and changed different places of it. The steps are:
//!
//! 1. `plan` finds the pairs of versions that may merge. If there are none, the conflict stays.
//! 2. `reading` fetches the contents: of both sides, and of the last common version.
//! 3. A `Work` merges them. Every device computes the same bytes. If both sides changed the same
//!    place, the conflict stays.
//! 4. The folder places the merged file.
//! 5. An operation announces it, and names both versions.
//!
//! One device does steps 4 and 5 at once: the one that merged the file a moment ago, or else the
//! one that wrote the newer version. The others do them only if no merge has arrived after 10 to
//! 15 s. A folder keeps its own side as long as a merge is possible, so that no edit disappears.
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
//! | `history` | reads the stored versions of a file, also under its earlier names |
//! | `past` | finds the last version that two others have in common |
//! | `plan` | finds the pairs of versions that may merge |
//! | `reading` | reads contents from the folder, or from other devices |
//! | `rules` | has the merge rule of each path, and applies it |
//! | `renamed` | marks the versions with which this device renames a file |
//! | `following`, `destination`, `renamed_dirs` | move a version to the new name of its file or directory |
//! | `questions` | shows people what versions hold, and how they differ |
//! | `chunk_reads` | gives clients single chunks |
//! | `settling` | ends conflicts that do not merge, where no person has to choose |
//! | `beside` | gives both sides of a conflict files of their own |

pub(crate) mod beside;
pub(crate) mod chunk_reads;
mod destination;
pub(crate) mod following;
mod history;
mod past;
mod plan;
pub(crate) mod questions;
mod reading;
pub(crate) mod renamed;
pub(crate) mod renamed_dirs;
pub(crate) mod rules;
mod settling;

pub(crate) use questions::{Outcome, Question, Questions, compared, present_version, single_version};
pub(crate) use reading::{Reading, Texts};
pub(crate) use rules::Rule;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use cs_folder::{ChunkId, ChunkRef, Content, FileVersion, RelPath};
use cs_identity::{OpId, Rights};

use crate::base::context::Context;
use crate::base::watched::Watched;
use crate::base::work::{Ticket, Work, Worked};
use crate::files::Files;
use crate::files::gate::ToPlace;
use crate::files::merging::following::Following;
use crate::files::merging::history::Record;
use crate::files::merging::plan::Plan;
use crate::files::merging::renamed::OwnRenames;
use crate::files::merging::rules::Rules;
use crate::files::tree::{PathNode, Tree};
use crate::replica::Replica;
use crate::replica::replication::Links;

/// The delay between the arrival of a conflicting version and the first step of the merge. Several
/// versions often arrive together.
const QUIET: Duration = Duration::from_millis(50);

/// How often to look for the missing past of a side.
const EARLY: Duration = Duration::from_millis(500);

/// The time after which the other devices merge, if no merge has arrived from the author of the
/// newer version. Up to 5 s are added at random, so that they do not all merge at once.
const OTHERS_AFTER: Duration = Duration::from_secs(10);

/// For this long after a merge, in milliseconds, its author also makes the next one. Merges of two
/// devices that both go on editing would cross again and again, until no common version is left.
const LEADS_MS: u64 = 60_000;

/// The longest time for which a folder that has no side of a conflict waits for the merge.
const HOLD: Duration = Duration::from_secs(20);

/// If a merged file is not computed, or not placed, after this time, the merge begins again.
const STEP_LIMIT: Duration = Duration::from_secs(60);

/// The most merges whose contents are in memory at once. Each takes up to 20 MiB.
const MAX_READING: usize = 8;

/// The wait before another attempt, if a merge would exceed [`MAX_READING`].
const QUEUE: Duration = Duration::from_millis(50);

/// The conflicts of a space, and the merges in progress.
#[derive(Debug, Default)]
pub(crate) struct Merging {
    cases: Watched<Case>,
    /// Conflicts that did not merge, with their versions.
    left: BTreeMap<RelPath, Vec<OpId>>,
    /// The conflicts that did not merge only because a content was missing. Another device may have
    /// it. The value is true if the folder keeps its side until then.
    lacking: Watched<bool>,
    /// The number of the last [`Work`].
    works: u64,
    look_at: Option<Duration>,
    /// The last merge that this device made of each path: the merged versions, and the merge
    /// itself. The folder knows the file by the merged versions until it learns of the merge.
    made: BTreeMap<RelPath, (Vec<OpId>, OpId)>,
    rules: Rules,
    pub(crate) following: Following,
    pub(crate) renamed: OwnRenames,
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
    /// Have a merge computed, for [`Merging::take_worked`].
    Work(Box<Work>),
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
    begun_at: Duration,
    /// When this device announces the merge, if nobody else has.
    turn_at: Duration,
    /// The last merge of the file.
    last_merge: Option<OpId>,
    hold: MergeDelay,
}

/// How long the folder keeps its version of a conflict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MergeDelay {
    /// It is one of the sides, and stays while they may merge.
    Side,
    Until(Duration),
    Over,
}

impl MergeDelay {
    fn end(self) -> Option<Duration> {
        if let Self::Until(at) = self { Some(at) } else { None }
    }
}

#[derive(Debug)]
enum Stage {
    /// A version in the past of a side has not arrived.
    Early {
        until: Duration,
    },
    Waiting {
        until: Duration,
    },
    Reading(Reading),
    Working {
        number: u64,
        until: Duration,
    },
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
            Stage::Early { until }
            | Stage::Waiting { until }
            | Stage::Working { until, .. }
            | Stage::Placing { until, .. } => *until,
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
        let cases = self.cases.values().flat_map(|case| case.hold.end().into_iter().chain([case.until()]));
        cases.chain(self.look_at).chain(self.following.timeout()).min()
    }

    /// Returns the number of conflicts that may still merge.
    pub(crate) fn count_open(&self) -> u64 {
        self.cases.values().count() as u64
    }

    /// Returns the rule by which a path is merged.
    pub(crate) fn rule(&self, path: &RelPath) -> Rule {
        self.rules.of(path)
    }

    /// Whether the folder must leave a path as it is for now.
    pub(crate) fn holds(&self, path: &RelPath) -> bool {
        let holds =
            |case: &Case| case.hold != MergeDelay::Over || matches!(case.stage, Stage::Placing { .. });
        self.cases.get(path).is_some_and(holds) || self.lacking.get(path) == Some(&true)
    }

    /// Returns the paths for which [`Self::holds`] or [`Following::holds`] may have changed since
    /// the last call.
    pub(crate) fn take_claimed(&mut self) -> impl Iterator<Item = RelPath> + use<> {
        self.cases
            .take_changed()
            .into_iter()
            .chain(self.lacking.take_changed())
            .chain(self.following.take_claimed())
    }

    /// Returns the merged file that the folder is placing, with the merged versions.
    pub(crate) fn placing(&self, path: &RelPath) -> Option<(&Content, &[OpId])> {
        match &self.cases.get(path)?.stage {
            Stage::Placing { content, deps, .. } => Some((content, deps)),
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

    /// Begins a round of merging.
    pub(crate) fn begin_round(&mut self, now: Duration) {
        self.look_at.take_if(|at| *at <= now);
        self.following.expire(now);
    }

    /// Drops all merges in progress. Their conflicts are examined again once merging is possible.
    pub(crate) fn suspend(&mut self, tree: &mut Tree) {
        self.cases.drain().for_each(|path| tree.dispute(path));
    }

    /// Returns the paths for which [`Self::advance`] is due. Merges that would exceed
    /// [`MAX_READING`] are put off, the newest conflicts first.
    pub(crate) fn due(&mut self, now: Duration) -> Vec<RelPath> {
        let is_busy = |case: &&Case| matches!(case.stage, Stage::Reading(_) | Stage::Working { .. });
        let room = MAX_READING.saturating_sub(self.cases.values().filter(is_busy).count());
        let begins = |case: &Case| {
            matches!(case.stage, Stage::Waiting { until } if until <= now) && !case.plans.is_empty()
        };
        let mut queue = self.cases.paths_with(begins);
        queue.sort_by_cached_key(|path| self.cases[path].begun_at);
        for path in queue.iter().skip(room) {
            self.cases
                .get_mut(path)
                .into_iter()
                .for_each(|case| case.stage = Stage::Waiting { until: now + QUEUE });
        }
        let is_due = |case: &Case| case.until() <= now || case.hold.end().is_some_and(|until| until <= now);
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
            self.lacking.remove(&path);
            return;
        };
        let heads = sorted_heads(node);
        if self.cases.get(&path).is_some_and(|case| case.heads == heads)
            || self.left.get(&path) == Some(&heads)
        {
            return;
        }
        let history = view.history(cx, &path);
        let past = view.past(cx, &history);
        let rule = self.rules.merging(&path);
        let mut plans = view.plans(cx, &path, &past, rule);
        if !plans.is_empty() && view.only_change(cx, &path, rule).is_some() {
            // The old bytes need not be read, and may be nowhere.
            plans.retain(|plan| plan.versions().is_none());
        }
        let before = self.cases.remove(&path);
        self.left.remove(&path);
        self.lacking.remove(&path);
        // Operations on different paths arrive in any order, so a side may be here before its past.
        let begun_at = before.as_ref().map_or(cx.now, |case| case.begun_at);
        let lacks_past = past.followed().any(|id| !view.replica.knows(id));
        let is_early = lacks_past && cx.now < begun_at + HOLD;
        if !is_early && plans.is_empty() && self.settled(cx, view, &path).is_none() {
            if lacks_past {
                self.lacking.insert(path.clone(), false);
            }
            self.left.insert(path, heads);
            return;
        }
        let last_merge = history.records().filter(|it| it.is_merge).max_by_key(|it| (it.clock, it.id));
        let turn_at = turn_at(cx, node, last_merge);
        let last_merge = last_merge.map(|merge| merge.id);
        // New edits do not put off the turn. Only a merge shows that another device is at work.
        let is_stalled = |case: &&Case| case.last_merge == last_merge;
        let turn_at = before.as_ref().filter(is_stalled).map_or(turn_at, |case| case.turn_at.min(turn_at));
        let hold = match before.map(|case| case.hold) {
            _ if node.sides_on_disk().next().is_some() => MergeDelay::Side,
            None | Some(MergeDelay::Side) => MergeDelay::Until(cx.now + HOLD),
            Some(hold) => hold,
        };
        let stage = match is_early {
            true => Stage::Early { until: cx.now + EARLY },
            false => Stage::Waiting { until: cx.now + QUIET },
        };
        self.cases
            .insert(path, Case { heads, plans: plans.into(), stage, begun_at, turn_at, last_merge, hold });
    }

    /// Does the next step of a merge whose wait has ended.
    pub(crate) fn advance(&mut self, cx: &Context, view: &View<'_>, path: &RelPath) -> Option<Action> {
        let case = self.cases.get_mut(path)?;
        if case.hold.end().is_some_and(|until| until <= cx.now) {
            case.hold = MergeDelay::Over;
        }
        let is_early = case.until() > cx.now;
        match &mut case.stage {
            _ if is_early => {}
            Stage::Waiting { .. } => return self.begin_merge(cx, view, path),
            Stage::Reading(_) => {
                self.lacking.insert(path.clone(), false);
                self.leave_conflict(cx.now, path);
            }
            Stage::Early { until } => {
                (case.heads, *until) = (Vec::new(), cx.now + EARLY);
                self.look_soon(cx.now);
                return Some(Action::Examine(path.clone()));
            }
            Stage::Working { .. } | Stage::Placing { .. } => {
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
        for path in
            &self.cases.paths_with(|case| matches!(&case.stage, Stage::Reading(it) if it.waits_for(id)))
        {
            let Some(Case { stage: Stage::Reading(reading), .. }) = self.cases.get_mut(path) else {
                continue;
            };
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
    pub(crate) fn give_up_lost(&mut self, cx: &Context, tree: &Tree, links: &Links, files: &Files) {
        let fetch = &files.transfers.fetch;
        let lost = self.readings().filter(|(_, reading)| reading.is_lost(links, fetch));
        // The folder cannot get a winner that is missing. When that arrives, it must merge first. Its author
        // tries to fetch it, and takes it back if it is nowhere (NODE-121).
        let keeps_side = |path: &RelPath, node: &PathNode, reading: &Reading| {
            node.sides_on_disk().next().is_some()
                && !files.unplaced.has(tree, path)
                && node.winner().is_some_and(|it| {
                    it.author != cx.me && reading.lost(links, fetch).any(|lost| lost == it.id)
                })
        };
        let lost = lost
            .map(|(path, it)| (path.clone(), tree.node(path).is_some_and(|node| keeps_side(path, node, it))));
        for (path, is_held) in lost.collect::<Vec<_>>() {
            self.leave_conflict(cx.now, &path);
            self.lacking.insert(path, is_held);
        }
    }

    /// Begins to compute the merge of two versions whose contents were read.
    pub(crate) fn merge(&mut self, cx: &Context, view: &View<'_>, path: &RelPath) -> Option<Action> {
        let case = self.cases.get_mut(path)?;
        self.works += 1;
        let working = Stage::Working { number: self.works, until: cx.now + STEP_LIMIT };
        match (std::mem::replace(&mut case.stage, working), case.plans.front(), view.replica.keys.cutting()) {
            (Stage::Reading(reading), Some(plan), Some(key)) if reading.is_complete() => {
                let ticket = Ticket { space: view.replica.id, path: path.clone(), number: self.works };
                let (plan, rule, key) = (plan.clone(), self.rules.merging(path), key.clone());
                let path = path.clone();
                let merge = move || plan.file(&key, &plan.merge(&path, rule, &reading)?);
                Some(Action::Work(Box::new(Work::new(ticket, merge))))
            }
            _ => {
                case.plans.pop_front();
                self.begin_merge(cx, view, path)
            }
        }
    }

    /// Takes a computed merge. Drops it if the conflict has changed since.
    pub(crate) fn take_worked(&mut self, cx: &Context, view: &View<'_>, worked: Worked) -> Option<Action> {
        let Worked { ticket: Ticket { path, number, .. }, made } = worked;
        let is_current =
            |case: &&mut Case| matches!(case.stage, Stage::Working { number: it, .. } if it == number);
        let case = self.cases.get_mut(&path).filter(is_current)?;
        if view.tree.node(&path).is_none_or(|node| sorted_heads(node) != case.heads) {
            self.cases.remove(&path);
            return Some(Action::Examine(path));
        }
        let Some(made) = made else {
            case.plans.pop_front();
            return self.begin_merge(cx, view, &path);
        };
        if case.waits_for_turn(cx.now) {
            return None;
        }
        if !view.replica.members.rights_of(cx, &cx.me).contains(Rights::WRITE) {
            self.leave_conflict(cx.now, &path);
            return None;
        }
        let (deps, until) = (case.plans.pop_front()?.deps, cx.now + STEP_LIMIT);
        case.stage = Stage::Placing { content: made.content, deps, until };
        Some(Action::Place((path, made.pieces)))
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
        for path in self.lacking.drain() {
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
        self.lacking.retain(|_, _| false);
        self.suspend(tree);
        std::mem::take(&mut self.left).into_keys().for_each(|path| tree.dispute(path));
    }
}

fn sorted_heads(node: &PathNode) -> Vec<OpId> {
    let mut heads: Vec<OpId> = node.heads().iter().map(|head| head.id).collect();
    heads.sort_unstable();
    heads
}

/// Returns when this device ends a new conflict, if no other device has.
fn turn_at(cx: &mut Context, node: &PathNode, last_merge: Option<&Record>) -> Duration {
    let goes_on = |merge: &&Record| {
        (merge.clock >> 16) + LEADS_MS > cx.unix_ms()
            && node.heads().iter().any(|it| it.author == merge.author)
    };
    let first = last_merge.filter(goes_on).map(|merge| merge.author).or(node.winner().map(|it| it.author));
    match first == Some(cx.me) {
        true => cx.now,
        false => cx.now + OTHERS_AFTER + Duration::from_millis(20) * u32::from(cx.random()[0]),
    }
}
