//! Finds the old and the new name of what another device renamed, and the permits to move it.

use std::collections::BTreeSet;

use cs_folder::{Content, FileVersion, RelPath};
use cs_identity::OpId;

use crate::base::context::Context;
use crate::files::View;
use crate::files::plan::{Permit, Planner};
use crate::files::reasons::Intent;
use crate::files::renames::{RENAMES_MAX, renamed_from};
use crate::files::tree::{PathNode, Tree};
use crate::replica::Replica;

/// The most paths that move in one step. A larger directory moves in parts, so that planning it
/// takes little time and memory.
const PATHS_MAX: usize = 1 << 14;

/// How many paths of a directory are checked to see whether it is new.
const SAMPLE: usize = 32;

/// The old and the new name of a file or directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Names {
    pub(super) from: RelPath,
    pub(super) to: RelPath,
}

/// What one half of a rename shows.
pub(super) enum Rename {
    /// The folder holds the same content under the old name, and nothing under the new one.
    Of(Names),
    /// A version on the way to the other name has not arrived.
    Incomplete,
}

/// Returns the rename of which the new content of a path is one half. It is incomplete only if versions `may_come`.
pub(super) fn renamed_file(
    cx: &Context,
    tree: &Tree,
    replica: &Replica,
    (path, content): (&RelPath, &Content),
    may_come: bool,
) -> Option<Rename> {
    let held = |path: &RelPath| {
        View::new(tree, replica).content_on_disk(cx, path).filter(|it| *it != Content::Deleted)
    };
    let fits = |Names { from, to }: &Names| {
        // This device moves the versions that follow a rename in two steps (`merging::following`).
        let new = tree.node(to).and_then(PathNode::winner).filter(|new| new.author != cx.me);
        new.is_some_and(|new| {
            matches!(new.content, Content::File { .. }) && held(from).as_ref() == Some(&new.content)
        }) && tree.node(from).is_some_and(|old| old.is_gone() || old.is_settled())
            && tree.is_unsettled(to)
            && held(to).is_none()
    };
    let (names, is_incomplete) = match content {
        Content::Deleted => {
            let view = View::new(tree, replica);
            let names =
                view.new_name_of_held(cx, path).map(|(to, _)| Names { from: path.clone(), to }).filter(fits);
            let is_incomplete = names.is_none() && may_come && view.awaits_new_name(cx, path);
            (names, is_incomplete)
        }
        Content::File { .. } => {
            let (node, mut has_origin) = (tree.node(path)?, false);
            let read = |id: &OpId| replica.stored_version(cx, id);
            let before = |version: &FileVersion| Some(renamed_from(cx, replica, version)?.1);
            let past = std::iter::successors(read(&node.winner()?.id), before);
            let past = past.inspect(|it| has_origin = it.origin().is_some()).skip(1).take(RENAMES_MAX);
            let names = past.map(|old| Names { from: old.path, to: path.clone() }).find(fits);
            (names, may_come && has_origin && !node.has_content_here())
        }
        Content::Dir | Content::Symlink { .. } => return None,
    };
    names.map(Rename::Of).or(is_incomplete.then_some(Rename::Incomplete))
}

impl Names {
    /// Returns the names of the directories that may have moved with this file, the outermost first,
    /// and then its own. Leaves out the new names in `parted`, and those above them.
    pub(super) fn with_dirs(&self, tree: &Tree, parted: &BTreeSet<RelPath>) -> Vec<Self> {
        let is_file_here = |node: &PathNode| {
            node.has_content_here()
                && node.winner().is_some_and(|it| it.content.size() > 0)
                && node.is_settled()
        };
        let above = |Self { from, to }: &Self| {
            let (old, new) = from.parent().zip(to.parent()).filter(|_| from.name() == to.name())?;
            let is_new =
                !parted.contains(&new) && !tree.below(&new).take(SAMPLE).any(|(_, it)| is_file_here(it));
            (is_new && !old.holds(&new) && !new.holds(&old)).then_some(Self { from: old, to: new })
        };
        let own = (!parted.contains(&self.to)).then(|| self.clone());
        let mut all = Vec::from_iter(std::iter::successors(own, above));
        all.reverse();
        all
    }

    /// Returns the permits for the old and the new name of each path that moves. `None` unless all
    /// that the folder holds there may move.
    pub(super) fn permits(
        &self,
        cx: &Context,
        replica: &Replica,
        planner: Planner<'_>,
    ) -> Option<Vec<[Permit; 2]>> {
        let top = self.pair(planner, Intent::Move, &self.from, planner.tree.node(&self.from)?)?;
        let below = || {
            let all = planner.tree.after(Some(&self.from)).take_while(|(path, _)| self.from.holds(path));
            all.filter(|(_, old)| !old.is_gone() || !old.is_settled())
        };
        if top[1].content() != &Content::Dir {
            return Some(vec![top]);
        }
        if below().nth(PATHS_MAX).is_some() {
            return None;
        }
        let carry = |(path, old): (RelPath, PathNode)| {
            let [leave, arrive] = self.pair(planner, Intent::Carry, &path, &old)?;
            let is_setting = planner.files.groups.is_setting(&path);
            let held = is_setting.then(|| View::new(planner.tree, replica).content_held(cx, &old)).flatten();
            // The new version of a setting may wait for the user, and git needs the old one until then.
            match held.filter(|it| it.size() > 0 && it != arrive.content()) {
                Some(content) => Some([leave, arrive.unchanged(content, old.on_disk)]),
                None => Some([leave, arrive]),
            }
        };
        std::iter::once(Some(top)).chain(below().map(carry)).collect()
    }

    fn pair(
        &self,
        planner: Planner<'_>,
        intent: Intent,
        from: &RelPath,
        old: &PathNode,
    ) -> Option<[Permit; 2]> {
        let (Planner { tree, files, .. }, to) = (planner, from.moved(&self.from, &self.to)?);
        let new = tree.node(&to).filter(|new| !new.is_gone())?;
        let version = new.winner()?;
        // A directory or a link may have been made already. The folder removes it again.
        let is_open = !matches!(version.content, Content::File { .. })
            || !new.is_settled() && !files.paths.is_applying(&to);
        let is_leaving = old.is_gone() && !old.is_settled() && !files.paths.is_applying(from);
        if !is_open || !is_leaving || tree.inherited_access(&old.on_disk) != tree.access(&version.id) {
            return None;
        }
        Some([planner.plan_node(intent, from, old).permit()?, planner.plan_node(intent, &to, new).permit()?])
    }
}
