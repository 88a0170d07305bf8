//! Renames a new group whose directory another device has renamed at the same time (NODE-119).
//!
//! Its members cannot follow one by one, as other new files do. So one device renames the group on its disk, and the
//! next scan finds a rename like any other. Running programs and what their user has allowed stay with it.

use cs_folder::RelPath;
use cs_identity::NodeId;

use crate::files::gate::Instruction;
use crate::files::groups::Groups;
use crate::files::groups::kinds::{DOT_GIT, Kind};
use crate::files::tree::Tree;

impl Groups {
    /// Returns the anchor of the group that a path moves with: as a member, or as the top of its working tree.
    /// `None` unless the group has one newest state.
    pub(crate) fn anchor_of(&self, path: &RelPath) -> Option<RelPath> {
        let inside = RelPath::under(Some(path), DOT_GIT).ok().and_then(|root| self.roots.get(&root));
        let (root, kind) = inside.or_else(|| self.roots.find(path).map(|(root, kind, _)| (root, kind)))?;
        kind.anchor(root).filter(|_| self.ledgers.get(root).is_some_and(|it| it.tips().len() == 1))
    }

    /// Returns the rename that takes an anchor to `to`, if it is for this device to make now.
    pub(crate) fn renaming(
        &self,
        me: &NodeId,
        tree: &Tree,
        anchor: &RelPath,
        to: &RelPath,
    ) -> Option<Instruction> {
        let (root, kind, _) = self.roots.find(anchor)?;
        let ledger = self.ledgers.get(root)?;
        let is_mine =
            ledger.tips().iter().all(|tip| tip.author == *me) && ledger.open().all(|(by, _)| by == me);
        // A database would take a journal that is left under its new name for its own.
        let is_taken =
            tree.has(to) || kind == Kind::Sqlite && kind.inner(to).iter().flatten().any(|it| tree.has(it));
        if !is_mine || is_taken {
            return None;
        }
        let new_root = if kind == Kind::Git { to.parent()? } else { to.clone() };
        // A directory that has not arrived may still take the place of one above either name.
        let is_arriving = |dir: RelPath| tree.has(&dir) && tree.is_unsettled(&dir);
        if root.ancestors().chain(new_root.ancestors()).any(is_arriving) {
            return None;
        }
        match root.parent().zip(new_root.parent()) {
            Some((old, new)) if root.name() == DOT_GIT && tree.has(&old) && !tree.has(&new) => {
                Some(Instruction::rename(old, new))
            }
            _ => Some(Instruction::rename(root.clone(), new_root)),
        }
    }
}
