//! Takes back what this device has written for a group, if no device has its content (NODE-121).
//!
//! A decision, a merge and `restore` write versions whose content is elsewhere. Its holder may have
//! changed it in place meanwhile. That holder's newer state then arrives as a change of its own.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_folder::{Content, FileVersion, RelPath};

use crate::base::context::Context;
use crate::files::groups::kinds::Role;
use crate::files::groups::marks::{State, Weight, device};
use crate::files::groups::review::{Action, Sealing};
use crate::files::groups::sides::{Write, ids};
use crate::files::groups::{Members, is_here};
use crate::files::{Files, View};

/// How long all devices must have refused a content.
const LOST_AFTER: Duration = Duration::from_secs(8);

impl Files {
    /// Call this whenever all peers have refused some chunks. `have_all_answered` is whether these are all
    /// devices and keepers, and each one can read what it has.
    pub(crate) fn take_back_lost(
        &mut self,
        cx: &Context,
        view: View<'_>,
        have_all_answered: bool,
    ) -> Vec<Action> {
        let (groups, mut since) = (&self.groups, BTreeMap::new());
        let mut lost: BTreeMap<&RelPath, Vec<(&RelPath, Role)>> = BTreeMap::new();
        for path in self.paths.stranded().filter(|_| have_all_answered) {
            let own = view.tree.node(path).and_then(|node| node.winner()).filter(|head| head.author == cx.me);
            let Some((head, (root, _, (role, _)))) = own.zip(groups.roots.find(path)) else { continue };
            let first =
                *since.entry(head.id).or_insert(*groups.refused_since.get(&head.id).unwrap_or(&cx.now));
            if first + LOST_AFTER <= cx.now {
                lost.entry(root).or_default().push((path, role));
            }
        }
        let back = |(root, paths): (&RelPath, Vec<_>)| {
            groups.members(view, root)?.taken_back(cx, groups.progress.get(root)?.here()?, &paths)
        };
        let actions = lost.into_iter().filter_map(back).flatten().collect();
        self.groups.refused_since = since;
        actions
    }
}

impl Members<'_> {
    /// `None` if the folder has had these versions. They were freed, and may still be found.
    fn taken_back(&self, cx: &Context, here: &State, lost: &[(&RelPath, Role)]) -> Option<Vec<Action>> {
        let (own, me) = (self.ledger.last_seal(&cx.me)?.state(), device(&cx.me));
        let has_group = is_here(self.view.tree, self.root, self.kind);
        let is_copy = own.changes.iter().next().is_none() && !has_group;
        let are_notes = has_group && lost.iter().all(|(_, role)| *role == Role::Note);
        if !is_copy && !are_notes && own.changes.of(me) <= here.changes.of(me) {
            return None;
        }
        let as_on_disk = |path: &RelPath, weight| -> Option<Write> {
            let content = self.view.content_on_disk(cx, path).unwrap_or(Content::Deleted);
            Some((
                self.marked(FileVersion::new(path.clone(), content), weight),
                ids(self.view.tree.node(path)?.heads()),
            ))
        };
        if lost.iter().all(|(_, role)| !matches!(role, Role::State | Role::Object)) {
            return Some(
                lost.iter()
                    .filter_map(|(path, _)| as_on_disk(path, Weight::Minor))
                    .map(Action::Write)
                    .collect(),
            );
        }
        let mut held = here.clone();
        held.versions.join(&self.versions_here(cx, here));
        let mut writes = if is_copy { Vec::new() } else { self.corrections(cx, &held) };
        let unplaced = self.unsettled().filter(|(path, node, (role, _))| {
            let is_lost = *role == Role::Object && lost.iter().any(|(it, _)| *it == path);
            (is_copy || is_lost) && node.winner().is_some_and(|head| head.author == cx.me)
        });
        writes.extend(unplaced.filter_map(|(path, ..)| as_on_disk(&path, Weight::Major)));
        let seal = Sealing { root: self.root.clone(), state: held, is_major: true, is_here: true };
        Some(writes.into_iter().map(Action::Write).chain([Action::Seal(seal)]).collect())
    }
}
