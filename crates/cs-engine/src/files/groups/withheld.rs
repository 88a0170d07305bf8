//! Lets the hooks and settings that wait for consent leave, move and return with their repository. No scan can find them.

use cs_folder::{Content, FileVersion};

use crate::base::context::Context;
use crate::files::View;
use crate::files::groups::Members;
use crate::files::groups::kinds::{Kind, Role};
use crate::files::groups::marks::{State, Weight, device};
use crate::files::groups::sides::{Write, data, ids};
use crate::files::tree::Head;
use crate::files::versions::file_versions;

impl Members<'_> {
    /// Returns the deletions of the hooks and settings that still wait, if the user has deleted their repository.
    pub(super) fn settings_of_deleted(&self, cx: &Context) -> Vec<Write> {
        let anchor = self.kind.anchor(self.root).and_then(|anchor| self.view.tree.node(&anchor));
        let is_deletion = |head: &Head| {
            head.author == cx.me && head.content == Content::Deleted && !self.view.is_departure(cx, &head.id)
        };
        if !anchor.is_some_and(|node| matches!(node.heads(), [only] if is_deletion(only)))
            || self.ledger.tips().len() > 1
        {
            return Vec::new();
        }
        let waiting =
            self.unsettled().filter(|(_, node, (role, _))| *role == Role::Setting && !node.is_gone());
        let deletion = |path| self.marked(FileVersion::new(path, Content::Deleted), Weight::Major);
        waiting.map(|(path, node, _)| (deletion(path), ids(node.heads()))).collect()
    }

    /// Returns the versions that take them along, if the user has renamed it. The folder had the state `here`.
    pub(super) fn settings_of_renamed(&self, cx: &Context, here: &State) -> Vec<Write> {
        let sealed = self.ledger.last_seal(&cx.me).map_or(0, |it| it.clock);
        // A change that the folder has not applied may have put another repository here.
        let is_applied = |Head { author, clock, .. }: &Head| {
            let next = self.ledger.major_after(author, here.changes.of(device(author)));
            *author == cx.me || next.is_none_or(|next| *clock < next)
        };
        let mut writes = Vec::new();
        self.visit(self.kind.inner(self.root), |path, node, role| {
            let is_waiting = |it: &&Head| {
                role == Role::Setting && data(&it.content).is_some() && !node.on_disk.contains(&it.id)
            };
            for waiting in node.heads().iter().filter(is_waiting).filter(|it| is_applied(it)) {
                let is_later = |it: &Head| it.author == cx.me && it.clock > sealed.max(waiting.clock);
                let Some(to) = self.root_after_change(cx, is_later) else { continue };
                writes.extend(self.minor_copy(cx, (&path, Role::Setting), waiting, &to));
                let deletion = self.marked(self.copied(path.clone(), None), Weight::Major);
                writes.extend(self.left_for(vec![(deletion, vec![waiting.id])], Some(&to)));
            }
        });
        writes
    }

    /// Returns the versions that undo the deletions, if the repository had only been moved out of the folder.
    pub(super) fn settings_of_returned(&self, cx: &Context) -> Vec<Write> {
        let View { replica, tree, .. } = self.view;
        let of_anchor = self.kind.anchor(self.root).filter(|_| self.kind == Kind::Git);
        let of_anchor = of_anchor.map(|anchor| file_versions(cx, replica, tree, &anchor)).unwrap_or_default();
        let [.., before, left, back] = &of_anchor[..] else { return Vec::new() };
        let is_own = [left, back].iter().all(|it| it.author == cx.me);
        if !is_own || left.content != Content::Deleted || before.content != back.content {
            return Vec::new();
        }
        let was_unseen = |it: &Head| {
            it.author == cx.me
                && it.content == Content::Deleted
                && (left.clock..back.clock).contains(&it.clock)
                && replica.stored_version(cx, &it.id).is_some_and(|it| it.may_be_copied())
        };
        let mut writes = Vec::new();
        self.visit(self.kind.inner(self.root), |path, node, role| {
            if role != Role::Setting {
                return;
            }
            let versions = file_versions(cx, replica, tree, &path);
            let Some(at) = versions.iter().rposition(was_unseen) else { return };
            let (earlier, later) = (&versions[..at], &versions[at + 1..]);
            let Some(waited) = earlier.iter().rfind(|it| it.content != Content::Deleted) else { return };
            // The folder may have had an earlier version, which has come back too.
            let is_back = |it: &Head| {
                it.content != waited.content && earlier.iter().any(|old| old.content == it.content)
            };
            if later.iter().all(is_back) {
                let version = self.copied(path, Some(waited));
                writes.push((self.marked(version, Weight::Major), ids(node.heads())));
            }
        });
        writes
    }
}
