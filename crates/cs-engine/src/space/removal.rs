//! Connects a space with the two features that remove history: [`purging`] and [`pruning`].

use cs_folder::RelPath;
use cs_proto::api;

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::files::reasons::Intent;
use crate::history::pruning::{self, Round};
use crate::history::purging::{self, Action, Device, Purging};
use crate::space::Space;

impl Space {
    /// Borrows purging together with the parts that it reads.
    pub(crate) fn purging(&mut self) -> (&mut Purging, purging::View<'_>) {
        let Self { purging, replica, tree, links, .. } = self;
        (purging, purging::View { replica, tree, links })
    }

    /// Deletes a path, and orders all devices to remove its old versions. An order that already
    /// covers everything there is not repeated.
    pub(crate) fn order_purge(&mut self, cx: &mut Context, path: &RelPath) -> Result<(), Fault> {
        let (purging, view) = self.purging();
        let Some(blind) = purging.check_order(cx, &view, path)? else { return Ok(()) };
        self.delete(cx, &self.files.groups.widened(std::slice::from_ref(path)))?;
        let (purging, view) = self.purging();
        let order = purging.order(cx, &view, blind);
        self.with_keepers(cx, |keepers, cx, view, _| keepers.clear(cx, view, order));
        self.on_purging_timeout(cx);
        Ok(())
    }

    pub(crate) fn on_purging_timeout(&mut self, cx: &mut Context) {
        if let Some(orders) = self.replica.removal_delay.take_due(cx) {
            let (me, (purging, view)) = (cx.me, self.purging());
            // They were verified before they were held.
            let _ = purging.take_notes(cx, &view, me, &orders);
            self.links.peers().into_iter().for_each(|peer| self.review_link(cx, peer));
        }
        if self.purging.timeout().is_none_or(|at| at > cx.now) {
            return;
        }
        let view = purging::View { replica: &self.replica, tree: &self.tree, links: &self.links };
        let device = Device {
            summary: self.summary(),
            folder: &self.files.state,
            is_keeper: self.keepers.is_keeper(),
        };
        for action in self.purging.carry_out(cx, &view, &device) {
            match action {
                Action::AcceptDeletion(path) => {
                    self.files.deletions.accept(&path);
                    self.files.retry_ignored(&path);
                }
                // If the planner refuses, the next check of the order asks again.
                Action::Purge(path) => _ = self.change_path(cx, Intent::Purge, &path),
                Action::Settle => self.settle(cx),
            }
        }
    }

    /// Lists the orders to purge, with the state of each device and keeper.
    pub(crate) fn list_purges(&self, cx: &Context) -> Vec<api::Purge> {
        let view = purging::View { replica: &self.replica, tree: &self.tree, links: &self.links };
        self.purging
            .list(cx, &view, |order, keeper| self.keepers.clearing_state(cx, &self.replica, order, keeper))
    }

    pub(crate) fn pruning_view(&self) -> pruning::View<'_> {
        let Self { replica, tree, documents, links, seen, .. } = self;
        let first_moment = self.merging.rules().moments.values().min().copied();
        pruning::View { replica, tree, documents, links, seen, first_moment }
    }

    /// Searches for old versions if that is due, and signs their lists.
    pub(crate) fn on_pruning_timeout(&mut self, cx: &mut Context) {
        if !self.pruning.take_due(cx, &self.replica) {
            return;
        }
        self.read_rules(cx);
        let may_sign = self.may_sign(cx);
        let Round { lists, next_after } = self.pruning_view().search(cx, &self.summary(), may_sign);
        if !lists.is_empty() {
            // If this fails, the next search finds the same versions.
            let _ = self.issuer(cx).and_then(|key| self.state_all(cx, &key, lists.into_iter()));
        }
        self.pruning.plan_search(cx.now + next_after);
    }
}
