//! Seals the changes that this device makes in a group, and leads the folder through the changes of
//! others.
//!
//! A change of others takes three requests to the folder. `Stage` fetches all content. `Survey`
//! shows that no local program has changed the group meanwhile. `Place` writes the members, unless
//! a program uses them.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_folder::{ChunkRef, Content, RelPath, Terms, VfsError, Why};
use cs_identity::{NodeId, OpId};

use crate::base::context::Context;
use crate::files::gate::Instruction;
use crate::files::groups::first_side::FirstSide;
use crate::files::groups::kinds::{Kind, Role, Step};
use crate::files::groups::ledger::Sealed;
use crate::files::groups::marks::{State, Weight, device};
use crate::files::groups::parking::{Fact, Outside, Reader};
use crate::files::groups::plan::{
    Change, Facts, GroupWait, Plan, holds_working_files, order, plan, unfinished,
};
use crate::files::groups::progress::{Phase, Progress};
use crate::files::groups::sides::Write;
use crate::files::groups::{Members, is_here};
use crate::files::plan::{self as path_plan, Permit, Planner, Surroundings};
use crate::files::reasons::{Intent, Wait};
use crate::files::tree::{Head, Tree};
use crate::files::{Files, View};

/// The shortest time between two looks at a group, and what each unsettled member adds to it.
pub(super) const PACE: Duration = Duration::from_millis(20);
const PACE_PER_MEMBER: Duration = Duration::from_micros(50);

/// Released nodes write no seal. Their change counts as complete after this time without news.
const UNMARKED_QUIET: Duration = Duration::from_secs(1);

/// How many parked groups one audit plans again.
const AUDITED: usize = 4;

/// The work that a review leaves to the space.
pub(crate) enum Action {
    Folder(Instruction),
    Write(Write),
    /// Write the version that `Groups::seal` returns.
    Seal(Sealing),
    /// Stop the merges in progress, since working files must stay as they are.
    StopMerges,
    /// Call `Groups::read`.
    Read((RelPath, Vec<OpId>), Vec<(OpId, Content)>),
    /// Call `keep_made`.
    Keep(Vec<(ChunkRef, Vec<u8>)>),
    /// Keep these paths on this device.
    Want(Vec<RelPath>),
}

/// A seal that is due.
pub(crate) struct Sealing {
    pub(super) root: RelPath,
    pub(super) state: State,
    /// Whether the state is a new one of this device.
    pub(super) is_major: bool,
    /// Whether the folder holds the state.
    pub(super) is_here: bool,
}

impl Files {
    /// Looks at the groups for which something has changed. The state of the space must allow
    /// changes of members, and the parked groups must have been woken.
    pub(crate) fn review_groups(
        &mut self,
        cx: &mut Context,
        tree: &mut Tree,
        around: &dyn Surroundings,
        outside: &Outside<'_>,
    ) -> Vec<Action> {
        let due = self.groups.take_due(cx, outside);
        if self.groups.audit.begin(cx.now) {
            tree.uncounted(|| audit(cx, Planner { me: cx.me, files: self, tree, around }, outside));
        }
        let mut actions = Vec::new();
        for root in due {
            let mut progress = self.groups.progress.remove(&root).unwrap_or_default();
            progress.load(cx, &self.space, &root);
            let (held, reader) = (progress.holds(), Reader::new(outside));
            progress.ticket().into_iter().for_each(|ticket| _ = self.groups.asked.remove(&ticket));
            self.groups.ticket += 1;
            let planner = Planner { me: cx.me, files: self, tree, around };
            let effects = look(cx, planner, (outside, &reader), &root, &mut progress);
            self.groups.asked.extend(progress.ticket().map(|ticket| (ticket, root.clone())));
            effects.accepted.iter().for_each(|path| self.deletions.accept(path));
            effects.doubted.iter().for_each(|path| self.deletions.reconsider(cx.now, path));
            effects.submitted.iter().for_each(|path| self.deletions.submit(cx.now, path));
            for path in effects.dropped {
                self.transfers.give_up(&self.paths, &path);
                self.paths.cancel(&path);
                if !tree.is_unsettled(&path) && !self.paths.get(&path).is_unwritten {
                    self.paths.clear_failure(&path);
                }
            }
            if effects.is_at_rest {
                self.groups.active.remove(&root);
            } else {
                let look_at = Some(progress.look_at).filter(|at| progress.has_news && *at > cx.now);
                self.groups.park(&root, reader, look_at);
                effects.awaited.into_iter().for_each(|path| tree.watch(path, root.clone()));
            }
            let tips = self.groups.ledgers.get(&root).map(|it| it.tips()).filter(|tips| tips.len() > 1);
            let sides = tips.iter().flatten().map(|tip| tip.id).collect();
            let has_new_sides = std::mem::replace(&mut progress.sides, sides) != progress.sides;
            if effects.is_at_rest || has_new_sides || progress.holds() != held {
                self.groups.wake_members(tree, &root);
            }
            actions.extend(effects.actions);
            progress.save(cx, &self.space, &root);
            self.groups.progress.insert(root, progress);
        }
        self.groups.end_review();
        actions
    }
}

/// Plans some parked groups from the start.
///
/// # Panics
/// If one has no reason to wait any more.
fn audit(cx: &Context, planner: Planner<'_>, outside: &Outside<'_>) {
    let groups = &planner.files.groups;
    for root in groups.audit.sample(groups.active.iter(), AUDITED) {
        let Some(parked) = groups.progress.get(root) else { continue };
        let Some(mut fresh) = parked.for_audit() else { continue };
        let effects = look(cx, planner, (outside, &Reader::new(outside)), root, &mut fresh);
        // The next look keeps the rest of a group of which a part has appeared.
        let is_same = matches!(effects.actions[..], [Action::Want(_)])
            || effects.actions.is_empty() && fresh.waits() && fresh.holds() == parked.holds();
        assert!(is_same, "the group {root:?} missed the end of {:?}", parked.hold);
    }
}

/// Does what is due for a group.
fn look(
    cx: &Context,
    planner: Planner<'_>,
    (outside, reader): (&Outside<'_>, &Reader<'_>),
    root: &RelPath,
    progress: &mut Progress,
) -> Effects {
    let groups = &planner.files.groups;
    let Some(members) = groups.members(View::new(planner.tree, outside.replica), root) else {
        return Effects { is_at_rest: true, ..Effects::default() };
    };
    let mut review =
        Review { planner, reader, members, progress, ticket: groups.ticket, effects: Effects::default() };
    let is_at_rest = review.run(cx);
    Effects { is_at_rest, ..review.effects }
}

/// The result of one look at a group.
#[derive(Default)]
pub(super) struct Effects {
    is_at_rest: bool,
    pub(super) actions: Vec<Action>,
    /// Deletions that need no decision of the guard, and those that do.
    pub(super) accepted: Vec<RelPath>,
    submitted: Vec<RelPath>,
    /// Deletions that were accepted, and need a decision after all.
    doubted: Vec<RelPath>,
    /// Paths whose content is not fetched any more.
    dropped: Vec<RelPath>,
    /// The member that holds the group back.
    pub(super) awaited: Option<RelPath>,
}

/// One look at one group.
pub(super) struct Review<'a, 'r> {
    pub(super) planner: Planner<'a>,
    pub(super) reader: &'a Reader<'r>,
    pub(super) members: Members<'a>,
    pub(super) progress: &'a mut Progress,
    /// The number for a request to the folder.
    ticket: u64,
    pub(super) effects: Effects,
}

impl Review<'_, '_> {
    /// Does what is due. Returns whether the group is at rest.
    fn run(&mut self, cx: &Context) -> bool {
        let (ledger, reader) = (self.members.ledger, self.reader);
        let facts = Facts {
            me: cx.me,
            is_behind: &|| reader.read(cx, Fact::IsBehind),
            may_write: &|device: &NodeId| reader.read(cx, Fact::MayWrite(*device)),
            has_all_from: &|device: &NodeId| reader.read(cx, Fact::HasAllFrom(*device)),
        };
        let holds_working = self.progress.here().is_some_and(|here| holds_working_files(ledger, here, facts));
        if holds_working && !self.progress.holds_working {
            self.effects.actions.push(Action::StopMerges);
        }
        self.progress.holds_working = holds_working;
        if std::mem::take(&mut self.progress.has_unmarked) {
            self.progress.look_at = self.progress.look_at.max(cx.now + UNMARKED_QUIET);
        }
        let is_asking = matches!(self.progress.phase, Phase::Surveying { .. } | Phase::Placing(..));
        let is_calm = std::mem::take(&mut self.progress.is_calm);
        if is_asking || !self.progress.has_news || self.progress.look_at > cx.now {
            return false;
        }
        (self.progress.has_news, self.progress.look_at) = (false, cx.now + PACE);
        let is_sealable = reader.read(cx, Fact::MaySign) && (facts.may_write)(&cx.me);
        if let Some(weight) = ledger.open_by(&cx.me).filter(|_| is_sealable) {
            self.seal(cx, weight, is_calm);
            return false;
        }
        if self.has_lost_own(cx) && (facts.may_write)(&cx.me) {
            match is_sealable && !(facts.is_behind)() {
                true => self.seal(cx, Weight::Minor, is_calm),
                false => self.wait(cx, GroupWait::Rest),
            }
            return false;
        }
        if self.members.is_cut() {
            if reader.read(cx, Fact::IsFreeing) {
                self.wait(cx, GroupWait::Member(Wait::Write));
                return false;
            } else if let Some(tops) = self.members.wanted() {
                self.effects.actions.push(Action::Want(tops));
                self.progress.has_news = true;
                return false;
            }
        }
        match plan(ledger, facts) {
            Plan::Wait(hold) => self.wait(cx, hold),
            Plan::Diverged(sides) => {
                let unfinished = unfinished(ledger, facts);
                self.diverge(cx, &sides, unfinished, is_sealable);
                if self.progress.is_contested && !self.fetch_first_side(cx, &sides, unfinished, is_calm) {
                    self.await_decision(cx);
                }
            }
            Plan::Apply(tip) => {
                (self.progress.is_contested, self.progress.refs, self.progress.diverged_at) =
                    (false, None, None);
                self.progress.first_side = FirstSide::default();
                return self.apply(cx, tip, is_calm, is_sealable);
            }
        }
        false
    }

    /// Whether damage has taken a part of this device's change. Unless a peer returns it, only the folder has that
    /// state.
    fn has_lost_own(&self, cx: &Context) -> bool {
        self.members.ledger.lacks_own(&cx.me) && self.reader.read(cx, Fact::CanCount)
    }

    pub(super) fn wait(&mut self, cx: &Context, hold: GroupWait) {
        self.progress.wait(cx.now, hold);
        if let GroupWait::Member(_) = hold {
            // The folder keeps what it has fetched, but needs a new request after a failure.
            self.progress.phase = Phase::Idle;
        }
    }

    /// Ends a local change, once a survey has shown that its members were read together.
    fn seal(&mut self, cx: &Context, weight: Weight, is_calm: bool) {
        let Members { root, kind, ledger, .. } = self.members;
        let mut is_major = weight == Weight::Major;
        if !is_calm {
            return self.survey(cx, if is_major { self.members.whole() } else { kind.inner(root) });
        }
        let mut state = self.progress.here().cloned().unwrap_or_default();
        if is_major || self.has_lost_own(cx) || self.progress.is_contested && ledger.tips().len() > 1 {
            let mut held = state.clone();
            held.versions.join(&self.members.versions_here(cx, &state));
            let corrections = self.members.corrections(cx, self.planner.files, &held);
            is_major |= !corrections.is_empty();
            let waiting = [
                self.members.settings_of_deleted(cx),
                self.members.settings_of_renamed(cx, &state),
                self.members.settings_of_returned(cx),
            ];
            self.effects.actions.extend(corrections.into_iter().chain(waiting.concat()).map(Action::Write));
            if is_major {
                state = held;
            }
        }
        // A minor change must not take back a decision that the folder has not applied yet.
        let last = ledger.last_seal(&cx.me).map(Sealed::state);
        let state =
            last.filter(|last| !is_major && last.changes.includes(&state.changes)).cloned().unwrap_or(state);
        self.effects.actions.push(Action::Seal(Sealing {
            root: root.clone(),
            state,
            is_major,
            is_here: is_major,
        }));
    }

    fn survey(&mut self, cx: &Context, scopes: Vec<Option<RelPath>>) {
        let (ticket, edited) = (self.ticket, self.members.ledger.last_inner(&cx.me));
        let is_staged = matches!(self.progress.phase, Phase::Staged);
        self.progress.phase = Phase::Surveying { ticket, edited, is_staged };
        self.effects.actions.push(Action::Folder(Instruction::survey(ticket, scopes)));
    }

    /// Takes the next step towards the newest versions. Returns whether the folder has them.
    fn apply(&mut self, cx: &Context, tip: Option<&Sealed>, is_calm: bool, may_write: bool) -> bool {
        let is_here =
            |tip: &Sealed| self.progress.here().is_some_and(|it| it.changes.includes(&tip.state().changes));
        if let Some(tip) = tip.filter(|tip| !is_here(tip))
            && self.reader.read(cx, Fact::HasDrafts)
            && (tip.author != cx.me || self.members.has_draft())
        {
            // The ledger does not know drafts. One that wins at its path would pass for this state.
            self.wait(cx, GroupWait::OwnChange);
            return false;
        }
        let is_overruled = may_write && self.rescue_label(cx, tip).is_some();
        if self.spare_unsaved(cx, is_overruled) {
            self.progress.has_news = true;
            return false;
        }
        let followers = tip.filter(|_| may_write).and_then(|tip| {
            let before_reuse = || self.members.minor_followers_before_reuse(cx, tip, self.progress.here()?);
            self.members.minor_followers(cx, tip).or_else(before_reuse)
        });
        let choices = followers.unwrap_or_else(|| self.choices(cx, tip, may_write));
        if !choices.is_empty() && may_write {
            self.effects.actions.extend(choices.into_iter().map(Action::Write));
            self.progress.has_news = true;
            return false;
        } else if !choices.is_empty() {
            self.wait(cx, GroupWait::Rest);
            return false;
        }
        let batch = match self.gather(cx, tip) {
            Ok(changes) => order(self.progress.without_stranded(changes)),
            Err(hold) => {
                self.wait(cx, hold);
                return false;
            }
        };
        if batch.is_empty() {
            if !self.progress.staged.permits().is_empty() {
                self.stage(cx, batch);
            }
            tip.iter().for_each(|tip| self.progress.reach(tip.state()));
            (self.progress.phase, self.progress.hold, self.progress.holds_working) =
                (Phase::Idle, None, false);
            self.progress.untracked.retain(|path| self.planner.tree.is_unsettled(path));
            return true;
        }
        self.advance(cx, batch, tip, (self.rescue_label(cx, tip), is_overruled), is_calm);
        false
    }

    /// Makes the next request for a batch that gives the folder the state of `tip`. The branches that it replaces
    /// stay below the label `rescue`.
    pub(super) fn advance(
        &mut self,
        cx: &Context,
        batch: Vec<Permit>,
        tip: Option<&Sealed>,
        (rescue, is_overruled): (Option<String>, bool),
        is_calm: bool,
    ) {
        let Members { root, kind, .. } = self.members;
        match self.progress.phase {
            _ if batch != self.progress.staged.permits() => self.stage(cx, batch),
            Phase::Idle => self.stage(cx, batch),
            Phase::Staged if is_calm => {
                let (unless_open, unless_present) = kind.signs_of_use(root, batch.iter().map(Permit::path));
                let rescue = rescue.filter(|label| !self.members.has_rescued(label));
                let mut terms = Terms::new(unless_open, unless_present, rescue);
                let is_working =
                    |it: &&Permit| matches!(self.members.part(it.path()), Some((Role::Working, _)));
                for permit in batch.iter().filter(is_working) {
                    let path = permit.path().clone();
                    let on_disk = || self.members.view.content_on_disk(cx, &path);
                    if is_overruled
                        && on_disk().is_some_and(|it| !it.same_bytes(permit.content()))
                        && self.members.is_taken_back(cx, &path)
                    {
                        terms.unless_uncommitted.extend((!self.members.has_copy(&path)).then_some(path));
                    } else if *permit.content() == Content::Deleted && self.members.is_upkeep_at(&path) {
                        terms.unless_untracked.push(path);
                    }
                }
                if let Some(place) = self.progress.staged.place(self.ticket, root.clone(), terms, &batch) {
                    self.progress.phase = Phase::Placing(self.ticket, tip.map(|tip| tip.state().clone()));
                    self.effects.actions.push(Action::Folder(place));
                }
            }
            Phase::Staged => self.survey(cx, kind.inner(root)),
            _ => {}
        }
    }

    /// Takes the files that git could not give back out of the change. If this folder's side `is_overruled`,
    /// they are written again. Otherwise the guard decides about their deletion. Returns whether there were any.
    pub(super) fn spare_unsaved(&mut self, cx: &Context, is_overruled: bool) -> bool {
        let files = std::mem::take(&mut self.progress.unsaved);
        let is_gone = |dir: &RelPath| self.planner.tree.node(dir).is_some_and(|node| node.is_gone());
        let dirs = files.iter().flat_map(RelPath::ancestors).filter(is_gone);
        let paths: BTreeSet<RelPath> = dirs.chain(files.iter().cloned()).collect();
        if is_overruled {
            let writes = paths.iter().filter_map(|path| self.members.written_again(cx, path));
            self.effects.actions.extend(writes.map(Action::Write));
        } else {
            self.effects.doubted.extend(paths.iter().cloned());
            self.progress.untracked.extend(paths);
        }
        !files.is_empty()
    }

    pub(super) fn stage(&mut self, cx: &Context, batch: Vec<Permit>) {
        let kept: BTreeSet<&RelPath> = batch.iter().map(Permit::path).collect();
        let before = self.progress.staged.permits().iter().map(Permit::path);
        self.effects.dropped.extend(before.filter(|path| !kept.contains(path)).cloned());
        if !self.progress.is_contested {
            self.progress.hold = None;
        }
        self.progress.phase = Phase::Staging(self.ticket);
        self.progress.look_at = self.progress.look_at.max(cx.now + PACE);
        let stage = self.progress.staged.stage(self.ticket, self.members.root.clone(), batch);
        self.effects.actions.push(Action::Folder(stage));
    }

    /// Returns the versions that single members need before they can be applied. A device that may not write
    /// waits for those of the state.
    fn choices(&self, cx: &Context, tip: Option<&Sealed>, may_write: bool) -> Vec<Write> {
        let (members, tree) = (self.members, self.planner.tree);
        let tops = members.kind.inner(members.root);
        let inside = tops
            .iter()
            .flatten()
            .flat_map(|top| tree.conflicts().range(top..).take_while(move |it| top.holds(it)));
        let settled = inside.filter(|path| !tree.is_unsettled(path)).filter_map(|path| {
            let part = members.part(path)?;
            Some((path.clone(), tree.node(path)?.clone(), part))
        });
        let choices =
            members.unsettled().chain(settled).filter(|(.., (role, _))| may_write || *role == Role::State);
        let choices =
            choices.filter_map(|(path, node, (role, _))| members.choice(cx, tip, (&path, &node, role)));
        let revivals = may_write.then(|| members.revivals(cx, self.rescue_label(cx, tip).is_some()));
        let foundations = tip.filter(|_| may_write).map(|tip| members.foundations(cx, tip));
        choices.chain(revivals.into_iter().chain(foundations).flatten()).collect()
    }

    /// Returns the members that change together, or why they cannot.
    fn gather(&mut self, cx: &Context, tip: Option<&Sealed>) -> Result<Vec<Change>, GroupWait> {
        let Self { members, planner, .. } = *self;
        let is_here = is_here(planner.tree, members.root, members.kind);
        let (mut changes, mut hold, mut has_inner) = (Vec::new(), None, false);
        // A path whose versions have all ceased to count is removed.
        let void = Head { id: OpId::from_bytes([0; 32]), author: cx.me, clock: 0, content: Content::Deleted };
        for (path, node, (role, step)) in members.unsettled() {
            self.progress.look_at += PACE_PER_MEMBER;
            let head = node.winner().unwrap_or(&void);
            let is_upkeep = is_here && members.is_upkeep(head);
            let intent = if is_upkeep { Intent::Upkeep } else { Intent::Member };
            if role == Role::Working {
                let is_of_state = tip.is_some_and(|tip| tip.covers(&head.author, head.clock));
                let is_guarded = is_upkeep && self.progress.untracked.contains(&path);
                if is_of_state && is_here && self.progress.holds_working && !node.in_conflict() && !is_guarded
                {
                    self.effects.accepted.extend(is_upkeep.then(|| path.clone()));
                    // git would take a file that stays behind for an edit that undoes the change.
                    let is_held = |why| matches!(why, Why::Disk(VfsError::InUse | VfsError::NotLocal));
                    match planner.plan_node(intent, &path, &node) {
                        path_plan::Plan::Permit(permit) => changes.push(self.change(cx, permit, step)),
                        path_plan::Plan::Wait(wait) if planner.files.paths.get(&path).fails_by(is_held) => {
                            (hold, self.effects.awaited) = (Some(GroupWait::Member(wait)), Some(path));
                        }
                        _ => {}
                    }
                }
                continue;
            }
            self.effects.accepted.extend(is_upkeep.then(|| path.clone()));
            match planner.plan_node(intent, &path, &node) {
                path_plan::Plan::Permit(permit) => {
                    // The ledger does not know drafts, so a member may belong to an earlier state.
                    let is_outdated = || match members.view.replica.drafts.get(&head.id) {
                        Some(draft) => Some(draft.clock) < members.newest_draft_here(),
                        None => members.has_draft(),
                    };
                    if self.reader.read(cx, Fact::HasDrafts) && (head.author != cx.me || is_outdated()) {
                        (hold, self.effects.awaited) = (Some(GroupWait::OwnChange), Some(path));
                    }
                    has_inner = true;
                    changes.push(self.change(cx, permit, step));
                }
                path_plan::Plan::Wait(wait) => {
                    self.effects.submitted.extend((wait == Wait::Guard).then(|| path.clone()));
                    let is_spare = wait == Wait::Retry && planner.files.paths.get(&path).is_spare();
                    if hold.is_none() && !is_spare {
                        (hold, self.effects.awaited) = (Some(GroupWait::Member(wait)), Some(path));
                    }
                }
                path_plan::Plan::Rest => {}
            }
        }
        if has_inner {
            match self.unshared_ref() {
                Some(path) => {
                    (hold, self.effects.awaited) = (Some(GroupWait::Member(Wait::Refused)), Some(path))
                }
                None => changes.extend(self.refused()),
            }
        }
        hold.map_or(Ok(if has_inner { changes } else { Vec::new() }), Err)
    }

    /// Returns a part of a repository's state that was changed here without the right to share it. Its commits may be
    /// nowhere else, and git would not find them among the old versions.
    fn unshared_ref(&self) -> Option<RelPath> {
        let mut refused = self.planner.files.paths.refused().map(|(path, _)| path);
        let is_state = |path: &&RelPath| matches!(self.members.part(path), Some((Role::State, _)));
        refused.find(is_state).filter(|_| self.members.kind == Kind::Git).cloned()
    }

    /// Returns the changes that undo what a program did here without the right to share it. Its
    /// journal would not fit the new state.
    pub(super) fn refused(&self) -> Vec<Change> {
        let undo = |(path, _): (&RelPath, _)| {
            let (_, step) = self.members.part(path).filter(|(role, _)| *role == Role::State)?;
            let permit = self.planner.plan(Intent::Restore, path).permit()?;
            (!self.planner.tree.is_unsettled(path)).then_some(Change {
                permit,
                step,
                replaces_journal: false,
            })
        };
        self.planner.files.paths.refused().filter_map(undo).collect()
    }

    pub(super) fn change(&self, cx: &Context, permit: Permit, step: Step) -> Change {
        let differs = |old: Content| old != Content::Deleted && !old.same_bytes(permit.content());
        let replaces_journal = step == Step::Journal
            && self.members.view.content_on_disk(cx, permit.path()).is_some_and(differs);
        Change { permit, step, replaces_journal }
    }

    /// Returns the name for the branches of this folder, if they have lost a conflict.
    pub(super) fn rescue_label(&self, cx: &Context, tip: Option<&Sealed>) -> Option<String> {
        let here = self.progress.here().filter(|_| self.members.kind == Kind::Git)?;
        // An own change that lost may be a decision, which came after the commits in this folder.
        let is_lost = |(by, clock): &(_, u64)| {
            *clock > here.overruled.of(*by) && (*clock <= here.changes.of(*by) || *by == device(&cx.me))
        };
        let (_, clock) = tip?.state().overruled.iter().filter(is_lost).max_by_key(|(_, clock)| *clock)?;
        Some(format!("{}-{}", cx.me.short(), (clock >> 16) / 1000))
    }
}
