//! Gives one side of a conflict to a folder that has none, as after a join or an absence (NODE-60).
//!
//! The folder then equals that of a device which had synced with this side, and had not heard of the others.

use cs_folder::{Content, RelPath};
use cs_identity::OpId;

use crate::base::context::Context;
use crate::files::groups::kinds::Role;
use crate::files::groups::ledger::Sealed;
use crate::files::groups::parking::Fact;
use crate::files::groups::plan::{Change, GroupWait, order};
use crate::files::groups::review::Review;
use crate::files::groups::sides::has_same_data;
use crate::files::groups::{Groups, Members};
use crate::files::plan::Plan;
use crate::files::reasons::Intent;
use crate::files::tree::{Head, PathNode};

/// The sides that a folder is getting, or has tried to get.
#[derive(Debug, Default)]
pub(super) struct FirstSide {
    chosen: Option<OpId>,
    /// The sides of which no connected device had all content.
    stranded: Vec<OpId>,
}

impl FirstSide {
    pub(super) fn is_due(&self) -> bool {
        self.chosen.is_some()
    }

    /// Notes that a part of the chosen side is on no connected device. Returns whether that is new.
    pub(super) fn note_stranded(&mut self) -> bool {
        let new = self.chosen.filter(|id| !self.stranded.contains(id));
        self.stranded.extend(new);
        new.is_some()
    }
}

impl Groups {
    /// Whether the folder is getting a side of the group that a path belongs to.
    pub(crate) fn fetches_side(&self, path: &RelPath) -> bool {
        let progress = self.roots.find(path).and_then(|(root, ..)| self.progress.get(root));
        progress.is_some_and(|it| it.first_side.is_due())
    }
}

impl Review<'_, '_> {
    /// Takes the next step towards a side. Returns `false` if the folder needs none.
    pub(super) fn fetch_first_side(
        &mut self,
        cx: &Context,
        sides: &[&Sealed],
        unfinished: Option<GroupWait>,
        is_calm: bool,
    ) -> bool {
        let side = self.choose_side(cx, sides);
        self.progress.first_side.chosen = side.map(|it| it.id);
        let Some(side) = side else { return false };
        self.spare_unsaved(cx, false);
        // A side has all versions of its author, also the first ones of the next change.
        match unfinished.map_or_else(|| self.changes_to(cx, side), Err) {
            Ok(changes) if changes.is_empty() => {
                self.progress.reach(side.state());
                self.progress.first_side = FirstSide::default();
                return false;
            }
            Ok(changes) => {
                let batch = order(self.progress.without_stranded(changes));
                self.advance(cx, batch, Some(side), (None, false), is_calm);
                self.progress.hold.get_or_insert((GroupWait::Rest, cx.now));
            }
            Err(hold) => self.wait(cx, hold),
        }
        true
    }

    /// Returns the newest side that follows what the folder has. One whose content is at hand comes first.
    fn choose_side<'s>(&self, cx: &Context, sides: &[&'s Sealed]) -> Option<&'s Sealed> {
        let (members, here) = (self.members, &self.progress.here()?.changes);
        let has_side = sides.iter().any(|side| side.state().changes == *here);
        if has_side || members.is_cut() || members.has_draft() || !self.refused().is_empty() {
            return None;
        }
        let is_next = |side: &&Sealed| {
            side.author != cx.me
                && side.state().changes.includes(here)
                && self.rescue_label(cx, Some(side)).is_none()
                && members.exists_on(cx, side)
                && members.can_reach(cx, side)
        };
        let FirstSide { chosen, stranded } = &self.progress.first_side;
        let rank = |side: &&Sealed| {
            let is_connected = self.reader.read(cx, Fact::HasAllFrom(side.author));
            (!stranded.contains(&side.id), is_connected, Some(side.id) == *chosen, side.changed_ms(), side.id)
        };
        sides.iter().copied().filter(is_next).max_by_key(rank)
    }

    /// Returns the changes that give the folder a side, or why it cannot get that now.
    fn changes_to(&mut self, cx: &Context, side: &Sealed) -> Result<Vec<Change>, GroupWait> {
        let Self { members, planner, .. } = *self;
        let (mut changes, mut hold) = (Vec::new(), None);
        members.visit(members.whole(), |path, node, role| {
            let due = members.first_version(cx, side, &path, node);
            let due = due.filter(|head| members.is_due(cx, (&path, node, role), head));
            let (Some(head), Some((_, step))) = (due, members.part(&path)) else { return };
            let intent = if head.content == Content::Deleted { Intent::Upkeep } else { Intent::Member };
            if intent == Intent::Upkeep && self.progress.untracked.contains(&path) {
                return;
            }
            match planner.plan_node(intent, &path, &node.with_only(head)) {
                Plan::Permit(permit) => {
                    self.effects
                        .accepted
                        .extend((intent == Intent::Upkeep && node.is_gone()).then_some(path));
                    changes.push(self.change(cx, permit, step));
                }
                Plan::Wait(wait) if role != Role::Working && !planner.files.paths.get(&path).is_spare() => {
                    hold = Some((wait, path));
                }
                _ => {}
            }
        });
        let Some((wait, path)) = hold else { return Ok(changes) };
        self.effects.awaited = Some(path);
        Err(GroupWait::Member(wait))
    }
}

impl Members<'_> {
    /// Returns the version of a member that the folder is fetching for its first side.
    pub(super) fn version_for(&self, cx: &Context, first: &FirstSide, path: &RelPath) -> Option<OpId> {
        let chosen = first.chosen?;
        let side = self.ledger.tips().into_iter().find(|tip| tip.id == chosen)?;
        Some(self.first_version(cx, side, path, self.view.tree.node(path)?)?.id)
    }

    /// Hooks and settings belong to no side, and a user allows only their newest version.
    fn first_version(&self, cx: &Context, side: &Sealed, path: &RelPath, node: &PathNode) -> Option<Head> {
        match self.part(path)? {
            (Role::Setting, _) => node.winner().cloned(),
            _ => self.version_of(cx, side, path, node),
        }
    }

    /// Whether the version of a side is to replace what the folder has.
    fn is_due(&self, cx: &Context, (path, node, role): (&RelPath, &PathNode, Role), version: &Head) -> bool {
        let is_deletion = version.content == Content::Deleted;
        let here = self.view.content_on_disk(cx, path).unwrap_or(Content::Deleted);
        if here.same_data(&version.content) || !self.view.tree.selection().keeps(path) {
            return false;
        }
        let is_older =
            || here == Content::Deleted && node.on_disk.is_empty() || self.follows(cx, version, node);
        match role {
            Role::State | Role::Note => !is_deletion || self.is_upkeep(version),
            // The other sides may need an object that this one has dropped.
            Role::Object | Role::Setting => !is_deletion && is_older(),
            // Other working files arrive by themselves.
            Role::Working => {
                node.heads().iter().any(|head| self.ledger.is_of_a_change(head))
                    && (!is_deletion || node.is_gone() && self.is_upkeep_at(path))
                    && is_older()
            }
        }
    }

    /// Whether a version follows one that the folder has.
    fn follows(&self, cx: &Context, version: &Head, node: &PathNode) -> bool {
        let past = self.view.past_of(cx, version.id);
        node.on_disk.iter().any(|id| past.contains(id))
    }

    /// Whether the folder has only parts of the state that a side has too, or that its program has replaced.
    fn can_reach(&self, cx: &Context, side: &Sealed) -> bool {
        let mut can_reach = true;
        self.visit(self.kind.inner(self.root), |path, node, role| {
            if can_reach && role == Role::State && !node.on_disk.is_empty() {
                let (here, own) =
                    (self.view.content_on_disk(cx, &path), self.version_of(cx, side, &path, node));
                let is_replaced =
                    |own: &Head| self.is_due(cx, (&path, node, role), own) && self.follows(cx, own, node);
                can_reach = has_same_data(here.as_ref(), own.as_ref().map(|it| &it.content))
                    || own.as_ref().is_some_and(is_replaced);
            }
        });
        can_reach
    }
}
