//! Gives one side of a conflict to a folder that lacks the group, as after a join (NODE-60).
//!
//! Files are only added. The folder then equals that of a device which had synced with this side.

use cs_folder::{Content, RelPath};
use cs_identity::OpId;

use crate::base::context::Context;
use crate::files::groups::kinds::Role;
use crate::files::groups::ledger::Sealed;
use crate::files::groups::parking::Fact;
use crate::files::groups::plan::{Change, GroupWait, order};
use crate::files::groups::review::Review;
use crate::files::groups::sides::{content, has_same_data};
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

impl Groups {
    /// Whether the folder is getting a side of the group that a path belongs to.
    pub(crate) fn fetches_side(&self, path: &RelPath) -> bool {
        let progress = self.roots.find(path).and_then(|(root, ..)| self.progress.get(root));
        progress.is_some_and(|it| it.first_side.chosen.is_some())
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
        // A side has all versions of its author, also the first ones of the next change.
        match unfinished.map_or_else(|| self.additions(cx, side), Err) {
            Ok(changes) if changes.is_empty() => {
                self.progress.reach(side.state());
                self.progress.first_side = FirstSide::default();
                return false;
            }
            Ok(changes) => {
                self.advance(cx, order(changes), Some(side), (None, false), is_calm);
                self.progress.hold.get_or_insert((GroupWait::Rest, cx.now));
            }
            Err(hold) => self.wait(cx, hold),
        }
        true
    }

    /// Returns the newest side that fits the folder. One whose content is at hand comes first.
    fn choose_side<'s>(&mut self, cx: &Context, sides: &[&'s Sealed]) -> Option<&'s Sealed> {
        let (members, paths) = (self.members, &self.planner.files.paths);
        let here = self.progress.here()?.changes.clone();
        let has_state = here.iter().next().is_some()
            && members.kind.anchor(members.root).is_some_and(|anchor| members.has_on_disk(cx, &anchor));
        if has_state && self.progress.first_side.chosen.is_none() || members.is_cut() {
            return None;
        }
        let FirstSide { chosen, stranded } = &mut self.progress.first_side;
        if self.progress.staged.permits().iter().any(|it| paths.is_stranded(it.path())) {
            stranded.extend(chosen.filter(|id| !stranded.contains(id)));
        }
        let rank = |side: &&Sealed| {
            let is_connected = self.reader.read(cx, Fact::HasAllFrom(side.author));
            (!stranded.contains(&side.id), is_connected, Some(side.id) == *chosen, side.changed_ms(), side.id)
        };
        let is_ahead = |side: &&Sealed| side.state().changes.includes(&here) && side.state().changes != here;
        let later = sides.iter().copied().filter(is_ahead);
        later.filter(|side| members.exists_on(cx, side) && members.fits(cx, side)).max_by_key(rank)
    }

    /// Returns the files of a side that the folder lacks, or why it cannot get them now.
    fn additions(&mut self, cx: &Context, side: &Sealed) -> Result<Vec<Change>, GroupWait> {
        let Self { members, planner, .. } = *self;
        let (mut changes, mut hold) = (Vec::new(), None);
        members.visit(members.whole(), |path, node, role| {
            // Other working files arrive by themselves.
            let is_held =
                || role != Role::Working || node.heads().iter().any(|it| members.ledger.is_of_a_change(it));
            if members.has_on_disk(cx, &path) || !planner.tree.selection().keeps(&path) || !is_held() {
                return;
            }
            let head =
                members.first_version(cx, side, &path, node).filter(|it| it.content != Content::Deleted);
            let (Some(head), Some((_, step))) = (head, members.part(&path)) else { return };
            match planner.plan_node(Intent::Member, &path, &node.with_only(head)) {
                Plan::Permit(permit) => changes.push(Change { permit, step, replaces_journal: false }),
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

    fn has_on_disk(&self, cx: &Context, path: &RelPath) -> bool {
        self.view.content_on_disk(cx, path).is_some_and(|it| it != Content::Deleted)
    }

    /// Whether all that the folder has of the state is of this side.
    fn fits(&self, cx: &Context, side: &Sealed) -> bool {
        let mut fits = true;
        self.visit(self.kind.inner(self.root), |path, node, role| {
            if fits && role == Role::State && self.has_on_disk(cx, &path) {
                let (here, own) =
                    (self.view.content_on_disk(cx, &path), self.version_of(cx, side, &path, node));
                fits = has_same_data(here.as_ref(), Some(content(&own)));
            }
        });
        fits
    }
}
