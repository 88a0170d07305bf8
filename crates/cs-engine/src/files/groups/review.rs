//! Seals the changes that this device makes in a group, and leads the folder through the changes of
//! others.
//!
//! A change of others takes three requests to the folder. `Stage` fetches all content. `Survey`
//! shows that no local program has changed the group meanwhile. `Place` writes the members, unless
//! a program uses them.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_folder::{Command, Content, RelPath, Terms, Why};
use cs_identity::{NodeId, OpId, Rights};

use crate::base::context::{Context, at_the_latest};
use crate::files::groups::kinds::{Kind, Role, Step};
use crate::files::groups::ledger::Sealed;
use crate::files::groups::marks::{State, Weight, device};
use crate::files::groups::plan::{
    Change, Facts, GroupWait, Plan, holds_working_files, order, plan, unfinished,
};
use crate::files::groups::progress::{Phase, Progress};
use crate::files::groups::sides::{Write, joined};
use crate::files::groups::{Members, is_here};
use crate::files::plan::{self as path_plan, Claim, Wait};
use crate::files::tree::{Head, PathNode};
use crate::files::{Batch, Files, View, updates};

/// The shortest time between two looks at a group, and what each unsettled member adds to it.
pub(super) const PACE: Duration = Duration::from_millis(20);
const PACE_PER_MEMBER: Duration = Duration::from_micros(50);

/// Released nodes write no seal. Their change counts as complete after this time without news.
const UNMARKED_QUIET: Duration = Duration::from_secs(1);

/// What a review reads beside the folder's own state.
pub(crate) struct Around<'a> {
    pub(crate) view: View<'a>,
    pub(crate) may_sign: bool,
    pub(crate) may_be_endorsed: bool,
    /// Whether no more of the operations that a device had will come.
    pub(crate) has_all_from: &'a dyn Fn(&NodeId) -> bool,
    pub(crate) claim: &'a dyn Fn(&RelPath) -> Option<Claim>,
}

/// The work that a review leaves to the space.
pub(crate) enum Action {
    Folder(Command),
    Write(Write),
    /// Write the version that `Groups::seal` returns.
    Seal(Sealing),
    /// Stop the merges in progress, since working files must stay as they are.
    StopMerges,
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
    /// Looks at the groups that are not at rest. The folder must be ready.
    pub(crate) fn review_groups(&mut self, cx: &mut Context, around: &Around<'_>) -> Vec<Action> {
        let mut actions = Vec::new();
        for root in self.groups.active.clone() {
            let mut progress = self.groups.progress.remove(&root).unwrap_or_default();
            progress.load(cx, &self.space, &root);
            let Some(members) = self.groups.members(around.view, &root) else {
                self.groups.active.remove(&root);
                continue;
            };
            let ticket = self.groups.ticket + 1;
            let mut review = Review {
                files: self,
                around,
                members,
                progress: &mut progress,
                ticket,
                actions: &mut actions,
                effects: Effects::default(),
            };
            let is_at_rest = review.run(cx);
            let effects = review.effects;
            self.groups.ticket = ticket;
            effects.accepted.iter().for_each(|path| self.deletions.accept(path));
            effects.submitted.iter().for_each(|path| self.deletions.submit(cx.now, path));
            for path in effects.dropped {
                self.transfers.give_up(&self.paths, &path);
                self.paths.cancel(&path);
            }
            if is_at_rest {
                self.groups.active.remove(&root);
            } else if progress.has_news && progress.look_at > cx.now {
                at_the_latest(&mut self.groups.review_at, progress.look_at);
            }
            progress.save(cx, &self.space, &root);
            self.groups.progress.insert(root, progress);
        }
        actions
    }
}

/// What a review changes in the state of paths.
#[derive(Default)]
struct Effects {
    /// Deletions that need no decision of the guard, and those that do.
    accepted: Vec<RelPath>,
    submitted: Vec<RelPath>,
    /// Paths whose content is not fetched any more.
    dropped: Vec<RelPath>,
}

/// One look at one group.
struct Review<'a> {
    files: &'a Files,
    around: &'a Around<'a>,
    members: Members<'a>,
    progress: &'a mut Progress,
    /// The number for a request to the folder.
    ticket: u64,
    actions: &'a mut Vec<Action>,
    effects: Effects,
}

impl Review<'_> {
    /// Does what is due. Returns whether the group is at rest.
    fn run(&mut self, cx: &Context) -> bool {
        let (ledger, replica) = (self.members.ledger, self.around.view.replica);
        let may_write = |device: &NodeId| replica.members.rights_of(cx, device).contains(Rights::WRITE);
        let is_behind = self.files.groups.is_behind;
        let facts =
            Facts { me: cx.me, is_behind, may_write: &may_write, has_all_from: self.around.has_all_from };
        let holds_working = self.progress.here().is_some_and(|here| holds_working_files(ledger, here, facts));
        if holds_working && !self.progress.holds_working {
            self.actions.push(Action::StopMerges);
        }
        self.progress.holds_working = holds_working;
        if std::mem::take(&mut self.progress.has_unmarked) {
            self.progress.look_at = self.progress.look_at.max(cx.now + UNMARKED_QUIET);
        }
        // No event shows the end of most waits. So each later input is a reason to look again.
        let waits = self.progress.hold.is_some_and(|(hold, _)| hold != GroupWait::Decision);
        self.progress.has_news |= waits && self.progress.looked_at < cx.now;
        let is_asking = matches!(self.progress.phase, Phase::Surveying { .. } | Phase::Placing(..));
        let is_calm = std::mem::take(&mut self.progress.is_calm);
        if is_asking || !self.progress.has_news || self.progress.look_at > cx.now {
            return false;
        }
        (self.progress.has_news, self.progress.looked_at, self.progress.look_at) =
            (false, cx.now, cx.now + PACE);
        let is_sealable = self.around.may_sign && replica.drafts.len() == 0 && may_write(&cx.me);
        if let Some(weight) = ledger.open_by(&cx.me).filter(|_| is_sealable) {
            self.seal(cx, weight, is_calm);
            return false;
        }
        match plan(ledger, facts) {
            Plan::Wait(hold) => self.wait(cx, hold),
            Plan::Diverged(sides) => self.diverge(cx, &sides, unfinished(ledger, facts), is_sealable),
            Plan::Apply(tip) => {
                self.progress.is_contested = false;
                return self.apply(cx, tip, is_calm, is_sealable);
            }
        }
        false
    }

    fn wait(&mut self, cx: &Context, hold: GroupWait) {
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
            return self.survey(cx, if is_major { kind.whole(root) } else { kind.inner(root) });
        }
        let mut state = self.progress.here().cloned().unwrap_or_default();
        if is_major || self.progress.is_contested && ledger.tips().len() > 1 {
            let mut held = state.clone();
            held.versions.join(&self.members.versions_here(cx, &state));
            let corrections = self.members.corrections(cx, &held);
            is_major |= !corrections.is_empty();
            self.actions.extend(corrections.into_iter().map(Action::Write));
            if is_major {
                state = held;
            }
        }
        // A minor change must not take back a decision that the folder has not applied yet.
        let last = ledger.last_seal(&cx.me).map(Sealed::state);
        let state =
            last.filter(|last| !is_major && last.changes.includes(&state.changes)).cloned().unwrap_or(state);
        self.actions.push(Action::Seal(Sealing { root: root.clone(), state, is_major, is_here: is_major }));
    }

    fn survey(&mut self, cx: &Context, scopes: Vec<Option<RelPath>>) {
        let (ticket, edited) = (self.ticket, self.members.ledger.last_inner(&cx.me));
        let is_staged = matches!(self.progress.phase, Phase::Staged);
        self.progress.phase = Phase::Surveying { ticket, edited, is_staged };
        self.actions.push(Action::Folder(Command::Survey { ticket, scopes }));
    }

    fn diverge(&mut self, cx: &Context, sides: &[&Sealed], unfinished: Option<GroupWait>, is_sealable: bool) {
        self.progress.is_contested = !self.members.are_equal(cx, sides);
        if !self.progress.is_contested {
            self.wait(cx, unfinished.unwrap_or(GroupWait::Rest));
            if unfinished.is_none() && is_sealable {
                let (root, state) = (self.members.root.clone(), joined(sides));
                self.actions.push(Action::Seal(Sealing { root, state, is_major: false, is_here: false }));
            }
            return;
        }
        self.progress.wait(cx.now, GroupWait::Decision);
        if let Some(kept) = self.overtaking(cx, sides).filter(|_| unfinished.is_none() && is_sealable) {
            let ((writes, state), root) = (self.members.decide(cx, sides, kept), self.members.root.clone());
            self.actions.extend(writes.into_iter().map(Action::Write));
            return self.actions.push(Action::Seal(Sealing { root, state, is_major: true, is_here: false }));
        }
        // Every decision keeps the objects of all sides. Their device may be gone by then.
        let object = |(path, node, (role, _)): (RelPath, PathNode, _)| {
            let head = node.winner().filter(|head| role == Role::Object && head.content.size() > 0)?;
            Some((path, head.content.clone(), node.winning()))
        };
        let objects: Batch = self.members.unsettled().filter_map(object).collect();
        if objects != self.progress.staged {
            self.stage(cx, objects);
        }
    }

    /// Returns the side that a decision of this device kept, if that side has changed again before
    /// the folder got it. The decision then holds for its new state: the old one may be nowhere.
    fn overtaking<'s>(&self, cx: &Context, sides: &[&'s Sealed]) -> Option<&'s Sealed> {
        let (own, other) = match *sides {
            [own, other] | [other, own] if own.author == cx.me => (own.state(), other),
            _ => return None,
        };
        let me = device(&cx.me);
        let is_unapplied = own.changes.of(me) > self.progress.here()?.changes.of(me);
        let mut kept = own.changes.iter().filter(|(by, clock)| *by != me && *clock > own.overruled.of(*by));
        let follows = kept.all(|(by, clock)| other.state().changes.of(by) >= clock);
        (is_unapplied && follows).then_some(other)
    }

    /// Takes the next step towards the newest versions. Returns whether the folder has them.
    fn apply(&mut self, cx: &Context, tip: Option<&Sealed>, is_calm: bool, may_write: bool) -> bool {
        if may_write && self.choose(cx, tip) {
            self.progress.has_news = true;
            return false;
        }
        let batch = match self.gather(cx, tip) {
            Ok(changes) => order(changes),
            Err(hold) => {
                self.wait(cx, hold);
                return false;
            }
        };
        if batch.is_empty() {
            if !self.progress.staged.is_empty() {
                self.stage(cx, batch);
            }
            tip.iter().for_each(|tip| self.progress.reach(tip.state()));
            (self.progress.phase, self.progress.hold, self.progress.holds_working) =
                (Phase::Idle, None, false);
            return true;
        }
        let Members { root, kind, .. } = self.members;
        match self.progress.phase {
            _ if batch != self.progress.staged => self.stage(cx, batch),
            Phase::Idle => self.stage(cx, batch),
            Phase::Staged if is_calm => {
                let (unless_open, unless_present) = kind.signs_of_use(root);
                let terms = Terms::new(unless_open, unless_present, self.rescue_label(cx, tip));
                self.progress.phase = Phase::Placing(self.ticket, tip.map(|tip| tip.state().clone()));
                self.actions.push(Action::Folder(Command::Place {
                    ticket: self.ticket,
                    root: root.clone(),
                    terms,
                }));
            }
            Phase::Staged => self.survey(cx, kind.inner(root)),
            _ => {}
        }
        false
    }

    fn stage(&mut self, cx: &Context, batch: Batch) {
        let kept: BTreeSet<&RelPath> = batch.iter().map(|(path, ..)| path).collect();
        let before = std::mem::replace(&mut self.progress.staged, batch.clone());
        self.effects
            .dropped
            .extend(before.into_iter().map(|(path, ..)| path).filter(|it| !kept.contains(it)));
        if !self.progress.is_contested {
            self.progress.hold = None;
        }
        self.progress.phase = Phase::Staging(self.ticket);
        self.progress.look_at = self.progress.look_at.max(cx.now + PACE);
        self.actions.push(Action::Folder(Command::stage(self.ticket, self.members.root.clone(), batch)));
    }

    /// Writes the versions that single members need before they can be applied. Returns whether
    /// there were any.
    fn choose(&mut self, cx: &Context, tip: Option<&Sealed>) -> bool {
        let (members, tree) = (self.members, self.around.view.tree);
        let settled = tree.conflicts().iter().filter(|path| !tree.is_unsettled(path)).filter_map(|path| {
            let part = members.part(path)?;
            Some((path.clone(), tree.node(path)?.clone(), part))
        });
        let choices = members.unsettled().chain(settled);
        let choices =
            choices.filter_map(|(path, node, (role, _))| members.choice(cx, tip, (&path, &node, role)));
        let before = self.actions.len();
        self.actions.extend(choices.map(Action::Write));
        let will_rescue = self.rescue_label(cx, tip).is_some();
        self.actions.extend(members.revivals(cx, will_rescue).into_iter().map(Action::Write));
        self.actions.len() > before
    }

    /// Returns the members that change together, or why they cannot.
    fn gather(&mut self, cx: &Context, tip: Option<&Sealed>) -> Result<Vec<Change>, GroupWait> {
        let Self { members, files, around, .. } = *self;
        let Members { root, kind, .. } = members;
        let is_here = is_here(around.view.tree, root, kind);
        let (mut changes, mut hold, mut has_inner) = (Vec::new(), None, false);
        // A path whose versions have all ceased to count is removed.
        let void = Head { id: OpId::from_bytes([0; 32]), author: cx.me, clock: 0, content: Content::Deleted };
        for (path, node, (role, step)) in members.unsettled() {
            self.progress.look_at += PACE_PER_MEMBER;
            let head = node.winner().unwrap_or(&void);
            let mut local = files.local(cx.me, &path, (around.claim)(&path));
            if is_here && members.is_upkeep(head) {
                local.consent = path_plan::Consent::Given;
                self.effects.accepted.push(path.clone());
            }
            let base = updates::base(around.view.tree, &node, around.may_be_endorsed);
            let wait = match path_plan::plan(node.heads(), base, local) {
                path_plan::Plan::Wait(Wait::Transfer | Wait::Source) => None,
                path_plan::Plan::Wait(wait) => Some(wait),
                _ => None,
            };
            if role == Role::Working {
                let is_of_state = tip.is_some_and(|tip| tip.covers(&head.author, head.clock));
                let comes_with_state = is_of_state && is_here && self.progress.holds_working;
                if !comes_with_state || wait.is_some() || node.in_conflict() {
                    continue;
                }
            } else if let Some(wait) = wait {
                self.effects.submitted.extend((wait == Wait::Guard).then(|| path.clone()));
                // The group is whole without a path that is ignored here, and with a spare directory.
                let is_spare = wait == Wait::Retry
                    && local.state.fails_by(|why| matches!(why, Why::Ignored | Why::NotEmpty));
                hold = hold.or((!is_spare).then_some(GroupWait::Member(wait)));
                continue;
            } else if head.author != cx.me && around.view.replica.drafts.len() > 0 {
                hold = Some(GroupWait::OwnChange);
            }
            has_inner |= role != Role::Working;
            changes.push(self.change(cx, path, &node, step));
        }
        if has_inner {
            changes.extend(self.refused(cx));
        }
        hold.map_or(Ok(if has_inner { changes } else { Vec::new() }), Err)
    }

    /// Returns the changes that undo what a program did here without the right to share it. Its
    /// journal or branch would not fit the new state.
    fn refused(&self, cx: &Context) -> Vec<Change> {
        let tree = self.around.view.tree;
        let undo = |(path, _): (&RelPath, _)| {
            let (_, step) = self.members.part(path).filter(|(role, _)| *role == Role::State)?;
            let node = tree.node(path).cloned().unwrap_or_default();
            let change = self.change(cx, path.clone(), &node, step);
            (!node.needs_change()).then_some(Change { replaces_journal: false, ..change })
        };
        self.files.paths.refused().filter_map(undo).collect()
    }

    fn change(&self, cx: &Context, path: RelPath, node: &PathNode, step: Step) -> Change {
        let content = node.winner().map_or(Content::Deleted, |head| head.content.clone());
        let differs = |old: Content| old != Content::Deleted && !old.same_bytes(&content);
        let replaces_journal =
            step == Step::Journal && self.around.view.content_on_disk(cx, &path).is_some_and(differs);
        Change { path, step, content, versions: node.winning(), replaces_journal }
    }

    /// Returns the name for the branches of this folder, if they have lost a conflict.
    fn rescue_label(&self, cx: &Context, tip: Option<&Sealed>) -> Option<String> {
        let here = self.progress.here().filter(|_| self.members.kind == Kind::Git)?;
        // An own change that lost may be a decision, which came after the commits in this folder.
        let is_lost = |(by, clock): &(_, u64)| {
            *clock > here.overruled.of(*by) && (*clock <= here.changes.of(*by) || *by == device(&cx.me))
        };
        let (_, clock) = tip?.state().overruled.iter().filter(is_lost).max_by_key(|(_, clock)| *clock)?;
        Some(format!("{}-{}", cx.me.short(), (clock >> 16) / 1000))
    }
}
