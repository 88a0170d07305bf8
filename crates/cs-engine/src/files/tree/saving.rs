//! The versions of the tree in a checkpoint. What the folder holds is left out, since the folder
//! reports that when it opens.

use cs_folder::RelPath;
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use super::Tree;
use crate::base::cache::by_id::{ById, SavedById};
use crate::base::cache::{Cache, Held, SavedId, restored_id, restored_path, saved_id, saved_path};
use crate::base::pages::{Pages, SavedPages};

#[derive(Encode, Decode)]
pub(crate) struct SavedTree {
    #[n(0)]
    nodes: SavedPages,
    #[n(1)]
    private: SavedById,
    #[n(2)]
    noticed: SavedById,
    #[n(3)]
    rollbacks: Vec<(ByteVec, SavedId)>,
}

impl Tree {
    pub(crate) fn in_cache(cache: &Cache) -> Self {
        Self { nodes: Pages::in_cache(Some(cache.clone())), ..Self::default() }
    }

    pub(crate) fn cache(&self) -> Option<Cache> {
        self.nodes.cache()
    }

    /// Frees the memory of what is saved about single versions.
    pub(crate) fn unload(&mut self) {
        self.private.unload();
        self.noticed.unload();
    }

    pub(crate) fn save(&mut self, held: &mut Held) -> Option<SavedTree> {
        Some(SavedTree {
            nodes: self.nodes.save(held)?,
            private: self.private.save(held)?,
            noticed: self.noticed.save(held)?,
            rollbacks: self.rollbacks.iter().map(|(path, id)| (saved_path(path), saved_id(id))).collect(),
        })
    }

    /// Returns a saved tree with the selection of this one, and its paths with several heads.
    pub(crate) fn restored(&self, held: &mut Held, saved: SavedTree) -> Option<(Self, Vec<RelPath>)> {
        let SavedTree { nodes: (authors, pages), private, noticed, rollbacks } = saved;
        let rollback = |(path, id)| Some((restored_path(path)?, restored_id(id)));
        let mut tree = Self {
            private: ById::restored(held, private)?,
            noticed: ById::restored(held, noticed)?,
            rollbacks: rollbacks.into_iter().map(rollback).collect::<Option<_>>()?,
            selection: self.selection.clone(),
            ..Self::in_cache(&held.cache)
        };
        tree.nodes.restore_authors(&authors)?;
        let mut branched = Vec::new();
        for page in pages {
            for (path, saved) in tree.nodes.restore_page(held, page)? {
                branched.extend((saved.heads.len() > 1).then(|| path.clone()));
                tree.change(&path, |node| {
                    (node.heads, node.has_departure) = (saved.heads, saved.has_departure)
                });
            }
        }
        Some((tree, branched))
    }

    /// Describes all that does not depend on the order in which versions were added.
    pub(crate) fn describe(&self) -> String {
        let mut text = format!(
            "{:?}",
            (
                self.totals,
                self.lacking,
                self.absent,
                self.unsettled,
                &self.conflicts,
                Vec::from_iter(self.private.iter()),
                &self.transparent,
                &self.forked
            )
        );
        for (path, mut node) in self.iter().filter(|(_, node)| !node.heads.is_empty()) {
            node.heads.sort_by_key(|head| head.id);
            let noticed = Vec::from_iter(node.heads.iter().map(|head| self.noticed.get(&head.id)));
            let rollback = self.rollbacks.get(&path).filter(|_| node.heads.len() == 1);
            text += &format!("\n{:?}", (path, node, noticed, rollback));
        }
        text
    }
}
