//! Merges versions of a file that several devices edited concurrently (NODE-25).
//!
//! A file is in conflict if it has several versions that nothing supersedes (see
//! `space::files::tree`). These versions are its *sides*. Two sides merge if they have a last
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

pub(crate) use reading::Reading;
pub(crate) use rules::Rule;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use cs_identity::{OpId, Rights};

use crate::context::Context;
use crate::merging::plan::Plan;
use crate::merging::questions::Question;
use crate::merging::rules::Rules;
use crate::space::files::tree::Node;
use crate::space::{FolderState, Space};
use cs_folder::{ChunkId, Content, FileVersion, RelPath};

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
    questions: Vec<Question>,
    rules: Rules,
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
        let questions = self.questions.iter().map(Question::until);
        cases.chain(questions).chain(self.look_at).min()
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
    pub(crate) fn look_soon(&mut self, now: Duration) {
        self.look_at = Some(now + QUEUE);
    }

    fn is_full(&self) -> bool {
        let reading = self.cases.values().filter(|case| matches!(case.stage, Stage::Reading(_)));
        reading.count() >= MAX_READING
    }
}

impl Space {
    /// Begins to merge new and changed conflicts, and continues the merges that are due.
    pub(crate) fn merge_conflicts(&mut self, cx: &mut Context) {
        self.answer_questions(cx);
        self.read_rules(cx);
        self.merging.look_at.take_if(|at| *at <= cx.now);
        if self.merging.cases.is_empty() && !self.tree.has_disputed() {
            return;
        }
        if self.paused || self.files.state != FolderState::Ready || !self.may_sign(cx) {
            // The conflicts are examined again once merging is possible.
            let paths = std::mem::take(&mut self.merging.cases).into_keys();
            paths.for_each(|path| self.tree.dispute(path));
            return;
        }
        for path in self.tree.take_disputed() {
            // The folder is about to report an edit of this path.
            if self.files.is_stuck(&path) { self.tree.dispute(path) } else { self.examine(cx, path) }
        }
        let is_due = |(_, case): &(&RelPath, &Case)| {
            case.until() <= cx.now || case.hold_until.is_some_and(|until| until <= cx.now)
        };
        let due: Vec<RelPath> =
            self.merging.cases.iter().filter(is_due).map(|(path, _)| path.clone()).collect();
        for path in due {
            self.go_on(cx, path);
        }
    }

    /// Examines a conflict that is new, or has other versions now.
    fn examine(&mut self, cx: &mut Context, path: RelPath) {
        if self.merging.placing(&path).is_some() {
            // The file that is being placed must be announced first. A later edit of it then names
            // the merge, and not its sides.
            return;
        }
        // A path that is not kept here is merged by devices that keep it.
        let merges_here = |node: &&Node| node.in_conflict() && !self.tree.is_elsewhere(&path);
        let Some(node) = self.tree.node(&path).filter(merges_here) else {
            self.merging.cases.remove(&path);
            self.merging.left.remove(&path);
            return;
        };
        let mut heads: Vec<OpId> = node.heads().iter().map(|head| head.id).collect();
        heads.sort_unstable();
        let before = self.merging.cases.get(&path);
        if before.is_some_and(|case| case.heads == heads) || self.merging.left.get(&path) == Some(&heads) {
            return;
        }
        let is_own = node.winner().is_some_and(|winner| winner.author == cx.me);
        // The folder does not hold on to its own version if the conflict failed to merge before, or
        // has kept changing for `HOLD`.
        let is_held =
            before.is_none_or(|case| case.hold_until.is_some()) && !self.merging.left.contains_key(&path);
        let hold_until = before.and_then(|case| case.hold_until).unwrap_or(cx.now + HOLD);
        let plans = self.merge_plans(cx, &path);
        self.merging.left.remove(&path);
        if plans.is_empty() && !self.settles_itself(cx, &path) {
            self.merging.cases.remove(&path);
            self.merging.left.insert(path, heads);
            return;
        }
        let wait = match is_own {
            true => Duration::ZERO,
            false => OTHERS_AFTER + Duration::from_millis(20) * u32::from(cx.random()[0]),
        };
        let hold_until = Some(hold_until).filter(|_| is_held);
        let (stage, turn_at) = (Stage::Waiting { until: cx.now + QUIET }, cx.now + wait);
        let case = Case { heads, plans: plans.into(), stage, turn_at, hold_until };
        self.merging.cases.insert(path, case);
    }

    fn go_on(&mut self, cx: &mut Context, path: RelPath) {
        let is_full = self.merging.is_full();
        let Some(case) = self.merging.cases.get_mut(&path) else { return };
        case.hold_until.take_if(|until| *until <= cx.now);
        let is_early = case.until() > cx.now;
        match &mut case.stage {
            _ if is_early => {}
            Stage::Waiting { until } if is_full => *until = cx.now + QUEUE,
            Stage::Waiting { .. } => self.begin_merge(cx, &path),
            Stage::Reading(_) => {
                self.merging.lacking.insert(path.clone());
                self.leave_conflict(cx.now, &path);
            }
            Stage::Placing { .. } => {
                self.merging.cases.remove(&path);
                self.tree.dispute(path);
                self.merging.look_soon(cx.now);
            }
        }
    }

    /// Ends the attempts to merge a conflict until one of its versions changes. The folder gets the
    /// newest version.
    fn leave_conflict(&mut self, now: Duration, path: &RelPath) {
        if let Some(case) = self.merging.cases.remove(path) {
            self.merging.left.insert(path.clone(), case.heads);
            self.merging.look_soon(now);
        }
    }

    /// Begins to merge the next pair of versions.
    fn begin_merge(&mut self, cx: &mut Context, path: &RelPath) {
        let Some(case) = self.merging.cases.get_mut(path) else { return };
        let Some(plan) = case.plans.front() else { return self.settle_or_leave(cx, path) };
        let Some(versions) = plan.versions() else {
            let (content, deps) = (plan.newer_content(), plan.deps.clone());
            if !case.waits_for_turn(cx.now) {
                self.write_merge(cx, FileVersion::new(path.clone(), content), deps);
            }
            return;
        };
        let reading = Reading::new(cx.now, versions);
        let is_complete = reading.is_complete();
        reading.begin(self, cx);
        if let Some(case) = self.merging.cases.get_mut(path) {
            case.stage = Stage::Reading(reading);
        }
        if is_complete {
            self.merge_contents(cx, path);
        }
    }

    /// Takes a chunk that was read here or came from another device. `None` means that it was not
    /// found.
    pub(crate) fn take_read_chunk(&mut self, cx: &mut Context, id: &ChunkId, data: Option<&[u8]>) {
        let (mut wanted, mut complete) = (Vec::new(), Vec::new());
        let rules = &self.merging.rules;
        for (path, case) in &mut self.merging.cases {
            let Stage::Reading(reading) = &mut case.stage else { continue };
            if !reading.waits_for(id) {
                continue;
            }
            reading.take(id, data);
            if reading.is_complete() || reading.is_binary() && rules.merging(path) == Rule::Utf8 {
                complete.push(path.clone());
            } else {
                wanted.extend(reading.take_absent());
            }
        }
        for question in &mut self.merging.questions {
            question.reading.take(id, data);
            wanted.extend(question.reading.take_absent());
        }
        for (version, chunk) in &wanted {
            self.files.fetch.want(*version, &[*chunk]);
        }
        if !wanted.is_empty() {
            self.ask_for_chunks(cx);
        }
        for path in complete {
            self.merge_contents(cx, &path);
        }
        self.give_up_lost(cx);
    }

    /// Gives up the merges that wait for chunks which nobody has, and answers the users' questions
    /// whose chunks are here.
    pub(crate) fn give_up_lost(&mut self, cx: &mut Context) {
        let is_lost = |case: &Case| matches!(&case.stage, Stage::Reading(reading) if self.is_lost(reading));
        let cases = self.merging.cases.iter().filter(|(_, case)| is_lost(case));
        let lost: Vec<RelPath> = cases.map(|(path, _)| path.clone()).collect();
        for path in lost {
            self.leave_conflict(cx.now, &path);
            self.merging.lacking.insert(path);
        }
        self.answer_questions(cx);
    }

    /// Asks peers again for the chunks that users' questions wait for.
    pub(crate) fn ask_for_answers(&mut self) {
        for (version, chunk) in self.merging.questions.iter().flat_map(|question| question.reading.asked()) {
            self.files.fetch.want(version, &[chunk]);
        }
    }

    fn is_lost(&self, reading: &Reading) -> bool {
        reading.asked().any(|(_, chunk)| self.links.is_empty() || !self.files.fetch.is_coming(&chunk.id))
    }

    /// Whether a merge or a question waits for this chunk.
    pub(crate) fn is_merged_from(&self, id: &ChunkId) -> bool {
        let waits = |case: &Case| matches!(&case.stage, Stage::Reading(reading) if reading.waits_for(id));
        let questions = &self.merging.questions;
        self.merging.cases.values().any(waits)
            || questions.iter().any(|question| question.reading.waits_for(id))
    }

    /// Merges two versions whose contents are all here.
    fn merge_contents(&mut self, cx: &mut Context, path: &RelPath) {
        let rule = self.merging.rules.merging(path);
        let may_write = self.replica.members.rights_of(cx, &cx.me).contains(Rights::WRITE);
        let Some(case) = self.merging.cases.get_mut(path) else { return };
        let (Stage::Reading(reading), Some(plan)) = (&case.stage, case.plans.pop_front()) else { return };
        let merged = if reading.is_complete() { plan.merge(rule, reading) } else { None };
        let key = self.replica.keys.cutting();
        let Some(made) = merged.zip(key).and_then(|(bytes, key)| plan.file(key, &bytes)) else {
            return self.begin_merge(cx, path);
        };
        if case.waits_for_turn(cx.now) {
            case.plans.push_front(plan);
            return;
        }
        if !may_write {
            return self.leave_conflict(cx.now, path);
        }
        let (deps, until) = (plan.deps, cx.now + PLACING_LIMIT);
        case.stage = Stage::Placing { content: made.content.clone(), deps: deps.clone(), until };
        self.place(cx, [(path.clone(), made, deps)]);
    }

    /// Writes the operation for a merge that the folder has placed. Returns `false` if the folder
    /// was not placing a merge of these versions.
    pub(crate) fn announce_merge(&mut self, cx: &mut Context, path: &RelPath, versions: &[OpId]) -> bool {
        if self.merging.placing(path) != Some(versions) {
            return false;
        }
        let heads = self.tree.node(path).map(|node| node.heads()).unwrap_or_default();
        if heads.iter().all(|head| !versions.contains(&head.id)) {
            // Another device has announced the merge in the meantime.
            self.merging.cases.remove(path);
            self.tree.dispute(path.clone());
            return true;
        }
        if let Some(Case { stage: Stage::Placing { content, deps, .. }, .. }) = self.merging.cases.get(path) {
            let (content, deps) = (content.clone(), deps.clone());
            self.write_merge(cx, FileVersion::new(path.clone(), content), deps);
        }
        true
    }

    fn write_merge(&mut self, cx: &mut Context, version: FileVersion, deps: Vec<OpId>) {
        let path = &version.path.clone();
        let Ok(id) = self.write(cx, version.as_merge(), deps.clone()) else {
            // Another device may write the merge.
            return self.leave_conflict(cx.now, path);
        };
        self.merging.made.insert(path.clone(), (deps, id));
        self.merging.cases.remove(path);
        // The path may have a third version.
        self.merging.look_soon(cx.now);
    }

    /// Gives up a merge that the folder could not place, because the path was edited or cannot be
    /// written.
    pub(crate) fn take_merge_back(&mut self, cx: &Context, path: &RelPath) {
        if self.merging.placing(path).is_some() {
            self.merging.cases.remove(path);
            self.tree.dispute(path.clone());
            self.merging.look_soon(cx.now);
        }
    }

    /// Retries the merges that lacked a content. Another device may have it now.
    pub(crate) fn merge_again(&mut self, now: Duration) {
        for path in std::mem::take(&mut self.merging.lacking) {
            self.merging.left.remove(&path);
            self.tree.dispute(path);
        }
        if self.tree.has_disputed() {
            self.merging.look_soon(now);
        }
    }

    /// Examines all conflicts again, after the merge rules changed.
    fn examine_all(&mut self) {
        self.merging.lacking.clear();
        let left = std::mem::take(&mut self.merging.left).into_keys();
        let paths = std::mem::take(&mut self.merging.cases).into_keys().chain(left);
        paths.for_each(|path| self.tree.dispute(path));
    }
}
