//! Lets hooks and settings stay with a repository that cannot move whole, as in a swap.
//!
//! Under its new name, such a file is a version by the device that renamed it, and so waits for the user. The version
//! that this folder had under the old name *stands in* meanwhile. If both are equal, nothing is left to ask.

use cs_folder::{Content, RelPath, is_in_dot_git};
use cs_identity::OpId;

use crate::base::context::Context;
use crate::files::renames::lineage;
use crate::files::tree::Tree;
use crate::files::{Files, View};
use crate::replica::Replica;

/// The key prefix of the versions that a rename has taken from the folder. The IDs of the space and the version
/// follow. The value is the depth of the file in eight bytes, and its path in the git directory.
const DEPARTED: &[u8] = b"git-departed/";

/// What a waiting path holds instead of its newest version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum StandIn {
    Due {
        version: OpId,
        content: Content,
        needs_review: bool,
    },
    /// The folder cannot place it, or the user has allowed the newest version.
    Tried,
}

impl Files {
    /// Notes that the folder has put `versions` in the place of what the tree shows. Returns whether a rename has taken
    /// a hook or setting, which may then stand in.
    pub(crate) fn note_setting(
        &mut self,
        cx: &mut Context,
        view: View<'_>,
        path: &RelPath,
        versions: &[OpId],
    ) -> bool {
        let Some(inner) = self.in_git_dir(path) else { return false };
        let has_departed = view.new_name_of_held(cx, path).is_some() && self.was_judged(cx, view, path);
        let held = view.tree.node(path).filter(|_| has_departed);
        let mut departed = Vec::new();
        for id in held.into_iter().flat_map(|node| &node.on_disk) {
            // A later version may follow it under any of its names.
            let content = view.replica.content_of(cx, id);
            departed.extend(
                lineage(cx, view.replica, *id).take_while(|it| view.replica.content_of(cx, it) == content),
            );
        }
        let place = [&depth(path).to_le_bytes(), inner].concat();
        departed.iter().for_each(|id| cx.store.put_local(&self.departed_key(id), &place));
        self.note_arrival(cx, view, path, versions);
        !departed.is_empty()
    }

    /// Forgets the departure of a file that has its new name now.
    fn note_arrival(&mut self, cx: &mut Context, view: View<'_>, path: &RelPath, versions: &[OpId]) {
        let Some(version) = versions.first() else { return };
        for earlier in Vec::from_iter(lineage(cx, view.replica, *version)) {
            if cx.store.local(&self.departed_key(&earlier)).is_some() {
                cx.store.remove_local(&self.departed_key(&earlier));
            }
        }
        self.paths.edit(path, |state| state.stand_in = None);
    }

    /// Has the folder place the stand-ins of the paths that wait for the user.
    pub(crate) fn place_stand_ins(&mut self, cx: &Context, tree: &mut Tree, replica: &Replica) {
        for path in Vec::from_iter(self.programs().cloned()) {
            if self.paths.get(&path).stand_in.is_some() {
                self.end_stand_in(&path);
            } else if let Some(stand_in) = self.find_stand_in(cx, View::new(tree, replica), &path) {
                self.paths.clear_failure(&path);
                self.paths.edit(&path, |state| state.stand_in = Some(Box::new(stand_in)));
                self.groups.notice(cx.now, &path);
                tree.dispute(path);
            }
        }
    }

    /// Gives up a stand-in that is due. The rest of its group must not wait for it.
    pub(super) fn end_stand_in(&mut self, path: &RelPath) {
        self.paths.edit(path, |state| state.stand_in.iter_mut().for_each(|it| **it = StandIn::Tried));
    }

    /// Whether a content is a stand-in that the folder need not judge again.
    pub(crate) fn is_known_stand_in(&self, path: &RelPath, placed: &Content) -> bool {
        let stand_in = self.paths.get(path).stand_in.as_deref();
        matches!(stand_in, Some(StandIn::Due { content, needs_review: false, .. }) if content == placed)
    }

    fn find_stand_in(&self, cx: &Context, view: View<'_>, path: &RelPath) -> Option<StandIn> {
        let (inner, node) = (self.in_git_dir(path)?, view.tree.node(path)?);
        // A version that the folder holds may be an earlier one, which the renaming device had.
        if node.sides_on_disk().next().is_some() {
            return None;
        }
        let departed = |id: OpId| {
            let stored = cx.store.local(&self.departed_key(&id))?;
            let (depth, place) = stored.split_first_chunk()?;
            (place == inner).then_some((id, u64::from_le_bytes(*depth)))
        };
        let (version, former_depth) = lineage(cx, view.replica, node.winner()?.id).find_map(departed)?;
        // Further up, a relative path in its settings may lead out of the folder.
        let needs_review = !inner.starts_with(b"hooks/") && depth(path) < former_depth;
        Some(StandIn::Due { version, content: view.replica.content_of(cx, &version)?, needs_review })
    }

    /// Whether the folder has judged the hook or setting at a path. Any writer can call a directory a repository, but
    /// the folder takes only a `.git` for one, and a directory with a `HEAD`.
    fn was_judged(&self, cx: &Context, view: View<'_>, path: &RelPath) -> bool {
        let Some(root) = self.groups.root_of_setting(path) else { return false };
        let head = RelPath::under(Some(root), b"HEAD").ok().and_then(|it| view.content_on_disk(cx, &it));
        is_in_dot_git(root) && is_in_dot_git(path) || head.is_some_and(|it| it.size() > 0)
    }

    /// Returns the path of a hook or setting in its git directory.
    fn in_git_dir<'a>(&self, path: &'a RelPath) -> Option<&'a [u8]> {
        let root = self.groups.root_of_setting(path)?;
        path.as_bytes().get(root.as_bytes().len() + 1..)
    }

    fn departed_key(&self, version: &OpId) -> Vec<u8> {
        [DEPARTED, self.space.as_bytes(), version.as_bytes()].concat()
    }
}

fn depth(path: &RelPath) -> u64 {
    path.ancestors().count() as u64
}
