//! Remembers where directories went, for the files that other devices still save under the old name (NODE-54).

use std::collections::BTreeSet;

use cs_folder::{Content, Departure, FileVersion, RelPath};
use cs_identity::OpId;
use cs_identity::wire::{put_bytes, take_bytes};

use crate::base::context::Context;
use crate::base::pages::Sparse;
use crate::base::pages::packing::{Authors, Packed, take_id};
use crate::files::View;
use crate::files::merging::history::MAX_NAMES;
use crate::files::renames::edited_from;
use crate::files::tree::{Head, Tree};

/// A user has noticed the rename of a directory after this time, in milliseconds.
const NOTICED_MS: u64 = 60_000;

/// The directories that users have renamed, by their old names.
#[derive(Debug, Default)]
pub(crate) struct RenamedDirs {
    dirs: Sparse<RenamedDir>,
    /// The directories whose files were not examined yet. A file in one may only seem new, since its deletion
    /// is still on its way.
    new: Subtrees,
    /// The same for those that this device renamed, of which no deletion is missing.
    own_new: Subtrees,
}

/// Directories with all that is below them. Only the outermost are listed.
#[derive(Debug, Default)]
struct Subtrees(BTreeSet<RelPath>);

impl Subtrees {
    fn holds(&self, dir: &RelPath) -> bool {
        self.0.range(..=dir).next_back().is_some_and(|top| top.holds(dir))
    }

    fn add(&mut self, dir: &RelPath) {
        if !self.holds(dir) {
            let inner = Vec::from_iter(self.0.range(dir..).take_while(|it| dir.holds(it)).cloned());
            inner.iter().for_each(|it| _ = self.0.remove(it));
            self.0.insert(dir.clone());
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct RenamedDir {
    deletion: OpId,
    pub(super) to: RelPath,
    stays_until: u64,
}

impl RenamedDir {
    /// Whether a version edits a file that the renaming device has had, and has left as it was. The new directory then
    /// has that file too: as a hard link, or since a user has moved it back.
    fn has_kept(&self, cx: &Context, view: View<'_>, path: &RelPath, head: &Head) -> bool {
        let mut bases = std::iter::successors(Some(head.id), |id| edited_from(cx, view.replica, id)).skip(1);
        view.tree.node(path).is_some_and(|node| node.heads().len() == 1)
            && bases.any(|id| view.replica.latest(cx, &[id]).is_some_and(|clock| clock <= self.stays_until))
    }
}

impl Packed for RenamedDir {
    fn pack(&self, authors: &mut Authors, out: &mut Vec<u8>) {
        out.extend_from_slice(self.deletion.as_bytes());
        put_bytes(out, self.to.as_bytes());
        self.stays_until.pack(authors, out);
    }

    fn unpack(authors: &Authors, input: &mut &[u8]) -> Option<Self> {
        let (deletion, to) = (take_id(input)?, RelPath::new(take_bytes(input, usize::MAX).ok()?).ok()?);
        Some(Self { deletion, to, stays_until: u64::unpack(authors, input)? })
    }
}

impl RenamedDirs {
    /// Notes a version, if it says that a directory was renamed.
    pub(crate) fn note(&mut self, tree: &Tree, version: &FileVersion, id: OpId, is_own: bool) {
        self.dirs.limit_memory();
        if let Some((Departure::Dir { stays_until }, to)) = version.departure() {
            let path = &version.path;
            self.dirs.spill_to(tree.cache());
            self.dirs.replace(path, Some(RenamedDir { deletion: id, to, stays_until }));
            let Self { new, own_new, .. } = self;
            let (this, other) = if is_own { (own_new, new) } else { (new, own_new) };
            other.0.remove(path);
            this.add(path);
        }
    }

    pub(crate) fn old_names(&self) -> impl Iterator<Item = RelPath> {
        self.dirs.iter().map(|(dir, _)| dir)
    }

    pub(crate) fn describe(&self) -> String {
        format!("{:?}", Vec::from_iter(self.old_names()))
    }

    pub(crate) fn has_new(&self) -> bool {
        !self.new.0.is_empty() || !self.own_new.0.is_empty()
    }

    /// Returns the outermost new directories whose deletions are all here. `is_level` means that no operation
    /// is on its way.
    pub(super) fn take_complete(&mut self, is_level: bool) -> BTreeSet<RelPath> {
        if is_level {
            std::mem::take(&mut self.new.0).iter().for_each(|dir| self.own_new.add(dir));
        }
        std::mem::take(&mut self.own_new.0)
    }

    /// Returns the innermost directory above a path that was renamed, and does not exist again.
    pub(super) fn above(&self, tree: &Tree, path: &RelPath) -> Option<(RelPath, &RenamedDir)> {
        if self.dirs.is_empty() {
            return None;
        }
        let renamed = |dir: RelPath| {
            let renamed = self.dirs.get(&dir)?;
            let heads = tree.node(&dir).filter(|node| node.is_gone())?.heads();
            heads.iter().any(|head| head.id == renamed.deletion).then_some((dir, renamed))
        };
        path.ancestors().filter_map(renamed).last()
    }

    /// Returns the deleted directories above a new file, with their deletions, if one of them was
    /// renamed long ago. The folder may have kept it for ignored files, and the user uses it again.
    /// A first scan cannot tell. If the space `has_guests`, who could get the file, the folder only needs the rename.
    pub(crate) fn used_again(
        &self,
        cx: &Context,
        view @ View { tree, .. }: View<'_>,
        (path, is_first_scan): (&RelPath, bool),
        has_guests: impl FnOnce() -> bool,
    ) -> Vec<(RelPath, Vec<OpId>)> {
        let Some(node) = self.above(tree, path).and_then(|(dir, _)| tree.node(&dir)) else {
            return Vec::new();
        };
        let is_old = node.winner().is_some_and(|deletion| cx.unix_ms() >= deletion.unix_ms() + NOTICED_MS);
        // After its own rename, a folder has nothing under the old name. A scan may meet a file before its new directory.
        let is_own = node.winner().is_some_and(|deletion| deletion.author == cx.me);
        let has_left = view.content_held(cx, node) != Some(Content::Dir);
        let is_new = is_old && !is_first_scan || has_left && (is_own || has_guests());
        if !is_new {
            return Vec::new();
        }
        let gone =
            |dir| tree.node(&dir).filter(|node| node.is_gone()).map(|node| (dir.clone(), node.winning()));
        path.ancestors().filter_map(gone).collect()
    }

    /// Returns the name of a version after all renames of its directories, and the first of these
    /// renames. `None` also if two devices moved two directories into each other.
    pub(super) fn resolve(
        &self,
        cx: &Context,
        view: View<'_>,
        path: &RelPath,
        head: &Head,
    ) -> Option<(RelPath, OpId)> {
        let tree = view.tree;
        let (top, first) = self.above(tree, path).filter(|(dir, it)| self.is_due(dir, it, head.clock))?;
        // Other directories may have had each of its names. The version says in which one it was saved.
        let seen = view.outdated_dirs(cx, path, head).into_iter().find(|it| it.path == top).map(|it| it.seen);
        if seen.is_some_and(|seen| view.has_other_dir(cx, &top, seen) || view.lacks_dir(cx, &top, seen)) {
            return None;
        }
        let mut name = match seen.and_then(|seen| view.last_name(cx, &top, seen)) {
            Some(last) => path.moved(&top, &last.path)?,
            None => path.clone(),
        };
        for _ in 0..MAX_NAMES {
            let Some((dir, renamed)) = self.above(tree, &name) else { return Some((name, first.deletion)) };
            name = name.moved(&dir, &renamed.to)?;
        }
        None
    }

    /// The same if another directory has the old name now.
    pub(super) fn resolve_replaced(
        &self,
        cx: &Context,
        view: View<'_>,
        path: &RelPath,
        head: &Head,
    ) -> Option<(RelPath, OpId)> {
        if !self.may_be_replaced(view.tree, path, head) {
            return None;
        }
        view.outdated_dirs(cx, path, head).into_iter().find_map(|dir| {
            let renamed = self.dirs.get(&dir.path).filter(|it| self.is_due(&dir.path, it, dir.entry))?;
            if renamed.has_kept(cx, view, path, head) {
                return None;
            }
            let name = view.present_name(cx, &dir.path, dir.seen).filter(|name| *name != dir.path)?;
            Some((path.moved(&dir.path, &name)?, renamed.deletion))
        })
    }

    /// Whether another device has put a directory in the place of a renamed one above a version.
    pub(super) fn may_be_replaced(&self, tree: &Tree, path: &RelPath, head: &Head) -> bool {
        let is_of_another = |dir: &RelPath| {
            tree.node(dir)
                .is_some_and(|it| it.is_dir() && it.heads().iter().all(|it| it.author != head.author))
        };
        !self.dirs.is_empty()
            && path.ancestors().any(|dir| self.dirs.get(&dir).is_some() && is_of_another(&dir))
    }

    /// Whether an entry of this hybrid time follows the rename of a directory now.
    fn is_due(&self, dir: &RelPath, renamed: &RenamedDir, clock: u64) -> bool {
        clock > renamed.stays_until && !self.new.holds(dir) && !self.own_new.holds(dir)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::base::pages::tests::{check_map, id, path};

    #[test]
    fn pages_of_renamed_directories_are_an_ordered_map() {
        let parts = (id(), path(), any::<u64>());
        check_map(
            parts.prop_map(|(deletion, to, stays_until)| Some(RenamedDir { deletion, to, stays_until })),
        );
    }

    proptest! {
        #[test]
        fn subtrees_list_only_the_outermost(dirs in proptest::collection::vec(path(), 0..20), probe in path()) {
            let mut subtrees = Subtrees::default();
            dirs.iter().for_each(|dir| subtrees.add(dir));
            prop_assert_eq!(subtrees.holds(&probe), dirs.iter().any(|dir| dir.holds(&probe)));
            prop_assert!(subtrees.0.iter().flat_map(RelPath::ancestors).all(|above| !dirs.contains(&above)));
        }
    }
}
