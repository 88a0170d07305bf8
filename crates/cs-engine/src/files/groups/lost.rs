//! Takes back a state of a group that this device has written, if a part of it is nowhere (NODE-121).

use std::collections::BTreeSet;

use cs_folder::{Content, FileVersion, RelPath};

use crate::base::context::Context;
use crate::files::groups::kinds::Role;
use crate::files::groups::marks::{State, Weight};
use crate::files::groups::review::{Action, Sealing};
use crate::files::groups::sides::ids;
use crate::files::groups::{Groups, Members, is_here};
use crate::files::{Files, View};

impl Groups {
    /// Whether a group is of no use without a path.
    pub(crate) fn is_needed(&self, path: &RelPath) -> bool {
        self.is_state(path) || self.is_object(path)
    }
}

impl Files {
    /// Returns the actions that make the state in the folder this device's side again.
    pub(crate) fn take_back_groups(&self, cx: &Context, view: View<'_>, lost: &[&RelPath]) -> Vec<Action> {
        let groups = &self.groups;
        let roots = BTreeSet::from_iter(lost.iter().filter_map(|path| Some(groups.roots.find(path)?.0)));
        let back = |root| {
            Some(groups.members(view, root)?.taken_back(cx, self, groups.progress.get(root)?.here()?, lost))
        };
        roots.into_iter().filter_map(back).flatten().collect()
    }
}

impl Members<'_> {
    fn taken_back(&self, cx: &Context, files: &Files, here: &State, lost: &[&RelPath]) -> Vec<Action> {
        let seal = self.ledger.last_seal(&cx.me).map(|seal| seal.state());
        // The copy of a side has no changes of its own, and goes as a whole.
        let is_copy = seal.is_none_or(|it| it.changes.iter().next().is_none())
            && !is_here(self.view.tree, self.root, self.kind);
        let mut held = here.clone();
        held.versions.join(&self.versions_here(cx, here));
        let mut writes = if is_copy { Vec::new() } else { self.corrections(cx, files, &held) };
        for (path, node, (role, _)) in self.unsettled() {
            let is_own = node.winner().is_some_and(|head| head.author == cx.me);
            let is_uncorrected = role == Role::Object || files.is_damaged(&path);
            if is_own && (is_copy || is_uncorrected && lost.contains(&&path)) {
                let content = files.content_before(cx, self.view, &path).unwrap_or(Content::Deleted);
                writes.push((self.marked(FileVersion::new(path, content), Weight::Major), ids(node.heads())));
            }
        }
        let seal = Sealing { root: self.root.clone(), state: held, is_major: true, is_here: true };
        writes.into_iter().map(Action::Write).chain([Action::Seal(seal)]).collect()
    }
}
