//! Ends the divergence of a group if no person has to decide: its sides are equal, their refs merge, or one
//! side has only renamed it (NODE-60, NODE-119).

use std::collections::BTreeMap;
use std::time::Duration;

use cs_identity::OpId;

use crate::base::context::Context;
use crate::files::groups::kinds::Role;
use crate::files::groups::ledger::Sealed;
use crate::files::groups::marks::{State, device};
use crate::files::groups::plan::GroupWait;
use crate::files::groups::refs::{GitSides, Outcome};
use crate::files::groups::review::{Action, Review, Sealing};
use crate::files::groups::sides::{Write, joined};
use crate::files::groups::{Members, is_here};
use crate::files::plan::Permit;
use crate::files::reasons::Intent;

/// One device ends a divergence at once. The other sides do after this time, and all devices after twice as long.
const TURN: Duration = Duration::from_secs(8);

/// How often a device looks at a group while it waits for its turn.
const POLL: Duration = Duration::from_millis(250);

enum Verdict {
    /// Something is still on its way.
    Open,
    /// It needs no person. These actions end it, if it is this device's turn.
    Ends(Vec<Action>),
    Disputed,
}

impl Review<'_, '_> {
    pub(super) fn diverge(
        &mut self,
        cx: &Context,
        sides: &[&Sealed],
        unfinished: Option<GroupWait>,
        is_sealable: bool,
    ) {
        let may_end = unfinished.is_none() && is_sealable;
        let verdict = if self.members.are_equal(cx, sides) {
            let (root, state) = (self.members.root.clone(), joined(sides));
            let seal = Action::Seal(Sealing { root, state, is_major: false, is_here: false });
            Verdict::Ends(may_end.then_some(seal).into_iter().collect())
        } else if let Some(kept) = self.overtaking(cx, sides).filter(|_| may_end) {
            match self.members.keep(cx, sides, kept, self.progress) {
                Some(actions) if !self.lacks_refs(cx, sides) => Verdict::Ends(actions),
                _ => self.merge(cx, sides, false),
            }
        } else if unfinished.is_some() {
            Verdict::Open
        } else if self.members.is_replaced_twice(cx, sides) {
            self.dispute(cx, sides)
        } else if let Some(verdict) = self.follow(cx, sides, may_end) {
            verdict
        } else if self.members.has_other_groups(cx, sides) {
            self.dispute(cx, sides)
        } else {
            self.merge(cx, sides, may_end)
        };
        match verdict {
            Verdict::Open => {}
            Verdict::Ends(actions) => {
                self.progress.is_contested = false;
                self.effects.actions.extend(actions);
            }
            Verdict::Disputed => (self.progress.is_contested, self.progress.diverged_at) = (true, None),
        }
        if !self.progress.is_contested {
            self.wait(cx, unfinished.unwrap_or(GroupWait::Rest));
        }
    }

    pub(super) fn await_decision(&mut self, cx: &Context) {
        self.progress.wait(cx.now, GroupWait::Decision);
        // Every decision keeps the objects of all sides. Their device may be gone by then.
        let objects = self.members.unsettled().filter(|(.., (role, _))| *role == Role::Object);
        let fetch = |(path, node, _)| self.planner.plan_node(Intent::Prefetch, &path, &node).permit();
        let objects: Vec<Permit> = objects.filter_map(fetch).collect();
        if objects != self.progress.staged.permits() {
            self.stage(cx, objects);
        }
    }

    /// Returns the side that a decision of this device kept, if that side has changed again before
    /// the folder got it. The decision then holds for its new state: the old one may be nowhere.
    fn overtaking(&self, cx: &Context, sides: &[&Sealed]) -> Option<usize> {
        let (own, other) = match *sides {
            [own, _] if own.author == cx.me => (own.state(), 1),
            [_, own] if own.author == cx.me => (own.state(), 0),
            _ => return None,
        };
        let (me, here) = (device(&cx.me), self.progress.here()?);
        let is_unapplied =
            own.changes.of(me) > here.changes.of(me) && !here.overruled.includes(&own.overruled);
        let mut kept = own.changes.iter().filter(|(by, clock)| *by != me && *clock > own.overruled.of(*by));
        let follows = kept.all(|(by, clock)| sides[other].state().changes.of(by) >= clock);
        (is_unapplied && follows).then_some(other)
    }

    /// Whether these are sides of a repository whose refs were not read yet.
    fn lacks_refs(&self, cx: &Context, sides: &[&Sealed]) -> bool {
        self.progress.refs_of(sides).is_none() && GitSides::new(cx, self.members, sides).is_some()
    }

    /// Leaves the sides to a person, once their refs are read. A decision needs those.
    fn dispute(&mut self, cx: &Context, sides: &[&Sealed]) -> Verdict {
        match self.merge(cx, sides, false) {
            Verdict::Open => Verdict::Open,
            _ => Verdict::Disputed,
        }
    }

    fn merge(&mut self, cx: &Context, sides: &[&Sealed], may_end: bool) -> Verdict {
        let (Members { root, kind, .. }, ids) = (self.members, ids(sides));
        if self.planner.files.groups.readings.is_reading(root, &ids) {
            return Verdict::Open;
        }
        let known = self.progress.refs_of(sides).filter(|it| !it.is_stale).map(|it| it.merge);
        let may_end = may_end && is_here(self.planner.tree, root, kind);
        match known.flatten() {
            Some(false) => return Verdict::Disputed,
            Some(true) if !(may_end && self.is_turn(cx, sides, sides[0])) => return Verdict::Ends(Vec::new()),
            _ => {}
        }
        let Some(git) = GitSides::new(cx, self.members, sides) else { return Verdict::Disputed };
        let Some(refs) = self.progress.refs.as_mut().filter(|_| known.is_some()) else {
            self.effects.actions.push(Action::Read((root.clone(), ids), git.wanted()));
            return Verdict::Open;
        };
        let outcome = git.read(&refs.texts).and_then(|read| git.combine(&refs.texts, &read, None));
        refs.merge = Some(outcome.is_some());
        match outcome {
            None => Verdict::Disputed,
            Some(Outcome { contents, made }) if may_end && self.is_turn(cx, sides, sides[0]) => {
                let writes = self.members.combined(cx, sides, None, contents);
                Verdict::Ends(
                    std::iter::once(Action::Keep(made))
                        .chain(self.members.ended(writes, joined(sides)))
                        .collect(),
                )
            }
            Some(_) => Verdict::Ends(Vec::new()),
        }
    }

    /// Moves the changes of one side to the name that the other side has given the group. `None` if there
    /// is no such rename, or the group has changed under its new name too.
    fn follow(&mut self, cx: &Context, sides: &[&Sealed], may_end: bool) -> Option<Verdict> {
        let (members, groups) = (self.members, &self.planner.files.groups);
        let was_judged = self.progress.sides == ids(sides);
        if was_judged && self.progress.is_contested || sides.len() != 2 {
            return None;
        }
        let rename = |at: usize| Some((members.root_after_rename(cx, [sides[at], sides[1 - at]])?, at));
        let Some((to, renamed)) = rename(0).or_else(|| rename(1)) else {
            return self.keep_successor(cx, sides, may_end);
        };
        let changed = sides[1 - renamed];
        let is_complete = |it: &Members<'_>| {
            it.ledger.tips().len() == 1
                && it.ledger.open().next().is_none()
                && it.ledger.incomplete(&|_| true).next().is_none()
        };
        // After a swap, a change of the group that the folder still has there would replace what follows.
        let has_left = |it: &Members<'_>| {
            let here = groups.progress.get(it.root).and_then(|progress| progress.here());
            let is_applied =
                |tip: &&Sealed| here.is_none_or(|here| here.changes.includes(&tip.state().changes));
            !is_here(self.planner.tree, it.root, it.kind) || it.ledger.tips().iter().all(is_applied)
        };
        let Some(target) = groups.members(members.view, &to).filter(is_complete).filter(has_left) else {
            return (!self.progress.is_contested && !self.has_waited(cx, TURN)).then_some(Verdict::Open);
        };
        let is_turn = may_end && self.is_turn(cx, sides, changed);
        if was_judged && !is_turn {
            return Some(Verdict::Ends(Vec::new()));
        }
        let moved = members.followers(cx, [changed, sides[renamed]], target)?;
        if !is_turn {
            return Some(Verdict::Ends(Vec::new()));
        }
        let removed = members.combined(
            cx,
            sides,
            Some(renamed),
            members.without_additions_of(cx, changed, sides[renamed]),
        );
        let removed = members.left_for(removed, Some(&to));
        let actions =
            target.ended(moved, joined(&target.ledger.tips())).chain(members.ended(removed, joined(sides)));
        Some(Verdict::Ends(actions.collect()))
    }

    /// Keeps the group of one side, if that has taken the name of one which the other side has renamed.
    fn keep_successor(&mut self, cx: &Context, sides: &[&Sealed], may_end: bool) -> Option<Verdict> {
        let members = self.members;
        let is_successor =
            |at: &usize| members.exists_on(cx, sides[*at]) && members.new_root(cx, sides[1 - at]).is_some();
        let kept = (0..2).find(is_successor)?;
        if !may_end || !self.is_turn(cx, sides, sides[kept]) {
            return Some(Verdict::Ends(Vec::new()));
        }
        let writes = members.combined(cx, sides, Some(kept), BTreeMap::new());
        Some(Verdict::Ends(members.ended(writes, joined(sides)).collect()))
    }

    /// Whether this device ends a divergence now. The author of `first` need not wait.
    fn is_turn(&mut self, cx: &Context, sides: &[&Sealed], first: &Sealed) -> bool {
        let has_side = sides.iter().any(|side| side.author == cx.me);
        first.author == cx.me || self.has_waited(cx, if has_side { TURN } else { 2 * TURN })
    }

    /// Whether the group has been diverged for this long. If not, plans another look.
    fn has_waited(&mut self, cx: &Context, time: Duration) -> bool {
        let has_waited = *self.progress.diverged_at.get_or_insert(cx.now) + time <= cx.now;
        if !has_waited {
            (self.progress.has_news, self.progress.look_at) = (true, cx.now + POLL);
        }
        has_waited
    }
}

impl Members<'_> {
    /// Returns the actions that write versions, and seal them as a change that the folder does not have yet.
    pub(super) fn ended(&self, writes: Vec<Write>, state: State) -> impl Iterator<Item = Action> + use<> {
        let seal = Sealing { root: self.root.clone(), state, is_major: true, is_here: false };
        writes.into_iter().map(Action::Write).chain([Action::Seal(seal)])
    }
}

pub(super) fn ids(sides: &[&Sealed]) -> Vec<OpId> {
    sides.iter().map(|side| side.id).collect()
}
