//! Connects the planner (`files::plan`) with the features that change the folder, or that need a
//! path as it is.

use cs_folder::{Content, RelPath, Update};
use cs_identity::OpId;

use crate::base::context::Context;
use crate::documents::projection::Projection;
use crate::files::gate::{Details, Instruction, ToPlace};
use crate::files::merging::Merging;
use crate::files::plan::{Deed, Permit, Plan, Planner, Surroundings};
use crate::files::reasons::{Intent, Wait, Waits};
use crate::files::tree::Tree;
use crate::files::{Files, View};
use crate::history::purging::Purging;
use crate::history::selective_sync::{Freeing, Moved};
use crate::replica::Replica;
use crate::replica::replication::Links;
use crate::space::Space;
use crate::space::guests::overtaking::Overtaking;
use crate::space::selective_sync::follow_renamed_parts;

/// The parts of a space around its folder.
pub(super) struct Around<'a> {
    pub(super) replica: &'a Replica,
    pub(super) links: &'a Links,
    state: Waits,
    may_be_endorsed: bool,
    merging: &'a Merging,
    moved: &'a Moved,
    projection: &'a Projection,
    freeing: &'a Freeing,
    purging: &'a Purging,
    overtaking: &'a Overtaking,
}

impl Surroundings for Around<'_> {
    fn state(&self) -> Waits {
        self.state
    }

    fn may_be_endorsed(&self) -> bool {
        self.may_be_endorsed
    }

    /// [`Space::wake_parked`] must learn of each change of these claims.
    fn claims(&self, tree: &Tree, path: &RelPath) -> Waits {
        Waits::when(&[
            (Wait::Standby, self.overtaking.holds(tree, path)),
            (Wait::Follow, self.merging.following.holds(path)),
            (Wait::Merge, self.merging.holds(path)),
            (Wait::Rename, self.moved.holds(path)),
            (Wait::Write, self.projection.holds(path)),
        ])
    }

    fn prepared(&self, tree: &Tree, intent: Intent, path: &RelPath) -> Option<Deed> {
        let put = |(content, versions): (&Content, &[OpId])| Deed::Put(content.clone(), versions.to_vec());
        match intent {
            Intent::Merge => self.merging.placing(path).map(put),
            Intent::Document | Intent::Write => self.projection.placing(intent, path).map(put),
            Intent::Free => {
                let until_ms = self.freeing.may_remove_until(path)?;
                Some(Deed::Free { versions: tree.node(path)?.winning(), until_ms })
            }
            Intent::Purge => self.purging.is_removing(path).then_some(Deed::Purge),
            _ => None,
        }
    }
}

impl Space {
    /// Borrows the folder and its versions, together with the parts around them.
    pub(super) fn planning(&mut self, cx: &Context) -> (&mut Files, &mut Tree, Around<'_>) {
        let state = Waits::when(&[
            (Wait::Pause, self.paused),
            (Wait::FirstScan, self.holes.are_filled && self.rebuild_at.is_some()),
            (Wait::Standby, self.guest_share.stands_by()),
            (Wait::Signer, !self.signer.may_sign(cx, &self.replica)),
        ]);
        let may_be_endorsed = self.signer.may_be_endorsed(cx, &self.links);
        let Self { files, tree, replica, links, merging, moved, projection, freeing, purging, .. } = self;
        let overtaking = &self.guest_share.overtaking;
        let around = Around {
            replica,
            links,
            state,
            may_be_endorsed,
            merging,
            moved,
            projection,
            freeing,
            purging,
            overtaking,
        };
        (files, tree, around)
    }

    pub(super) fn with_planner<T>(&mut self, cx: &Context, ask: impl FnOnce(Planner<'_>) -> T) -> T {
        let (files, tree, around) = self.planning(cx);
        ask(Planner { me: cx.me, files, tree, around: &around })
    }

    /// Whether the state of the space allows changes with this intent.
    pub(super) fn allows(&mut self, cx: &Context, intent: Intent) -> bool {
        self.with_planner(cx, |planner| planner.wait_of_all(intent).is_none())
    }

    /// Wakes everything whose reason to wait may have ended.
    pub(super) fn wake_parked(&mut self, cx: &Context) {
        let claimed = self.merging.take_claimed().chain(self.moved.take_claimed());
        let claimed = claimed.chain(self.projection.take_claimed());
        let may_be_endorsed = self.signer.may_be_endorsed(cx, &self.links);
        let changed = self.files.wake_parked(cx.now, &mut self.tree, may_be_endorsed, claimed);
        self.projection.wake(&changed);
    }

    /// Asks the folder to apply the next versions that it lacks.
    pub(super) fn apply_unsettled(&mut self, cx: &mut Context) {
        follow_renamed_parts(self, cx);
        if !self.allows(cx, Intent::Remote) {
            return;
        }
        self.wake_parked(cx);
        let (files, tree, around) = self.planning(cx);
        let mut permits = files.next_permits(cx, (tree, around.replica), &around);
        if self.moved.forget_fetched(&self.tree) {
            self.keep_settings(cx);
        }
        if self.moved.claim_renamed(cx, &self.replica, &self.tree, &permits) {
            permits =
                self.with_planner(cx, |it| permits.into_iter().filter_map(|one| it.renew(one)).collect());
        }
        if !permits.is_empty() {
            self.files.retract_releases(cx, View::new(&self.tree, &self.replica));
            self.carry_out(cx, permits);
        }
        // These come last, since the permits may make the directories that they move into.
        self.files.moves.take_begun().into_iter().for_each(|instruction| self.tell_folder(cx, instruction));
    }

    /// Asks the folder to change a path, if the planner permits that. Returns whether it does.
    pub(super) fn change_path(&mut self, cx: &mut Context, intent: Intent, path: &RelPath) -> bool {
        let permit = self.with_planner(cx, |planner| planner.plan(intent, path).permit());
        permit.map(|permit| self.carry_out(cx, vec![permit])).is_some()
    }

    /// Asks the folder to place files that a feature has made. If one must wait, its feature makes
    /// it again later.
    pub(super) fn place(&mut self, cx: &mut Context, intent: Intent, files: Vec<ToPlace>) {
        let (mut permits, mut chunks) = (Vec::new(), Vec::new());
        for (path, pieces) in files {
            match self.with_planner(cx, |planner| planner.plan(intent, &path)) {
                Plan::Permit(permit) => {
                    permits.push(permit);
                    chunks.extend(pieces);
                }
                Plan::Wait(_) if intent == Intent::Merge => self.merging.cancel(cx, &mut self.tree, &path),
                Plan::Wait(wait) => self.projection.end_placing(cx, &path, &wait.to_string()),
                Plan::Rest => {}
            }
        }
        self.carry_out(cx, permits);
        self.files.hand_over(cx, chunks);
    }

    pub(super) fn carry_out(&mut self, cx: &mut Context, permits: Vec<Permit>) {
        self.files.begin(permits).into_iter().for_each(|instruction| self.tell_folder(cx, instruction));
    }

    /// Sends an instruction to the folder. Adds to each update who may read it, and what it
    /// replaces.
    pub(crate) fn tell_folder(&self, cx: &mut Context, instruction: Instruction) {
        let replaced = self.files.replaced_versions(View::new(&self.tree, &self.replica));
        let view = self.file_view();
        // Only the newest version of a path can be allowed.
        let is_of_other_side = |path: &RelPath, versions: &[OpId]| {
            self.files.groups.fetches_side(path)
                && self.tree.leading(path, versions) != self.tree.leading(path, &[])
        };
        let instruction = instruction.with_details(|Update { path, content, versions, .. }| Details {
            access: self.access_of(path, versions),
            private_dirs: self.tree.private_dirs_above(path),
            replaces: replaced(path),
            renamed_to: view.new_name_of_held(cx, path),
            is_untrusted: !cx.is_reader
                && (!self.files.is_allowed(&self.tree, path) || is_of_other_side(path, versions))
                && !self.files.is_known_stand_in(path, content),
            is_purged: self.purging.has_deleted(&self.replica, &self.tree, path),
            is_own: self.tree.node(path).and_then(|node| node.winner()).is_some_and(|it| it.author == cx.me),
        });
        self.files.send(cx, instruction);
    }
}
