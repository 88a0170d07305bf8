//! Lists what can be lost: files, links, documents, and edits that have no operation.

use std::collections::{BTreeMap, BTreeSet};

use cs_folder::{Content, RelPath};
use cs_identity::{NodeId, OpId};

use crate::base::context::Context;
use crate::files::tree::{PathNode, Totals};
use crate::history::copies::View;
use crate::replica::Replica;

/// The newest content of a path.
pub(super) struct Item {
    pub(super) path: RelPath,
    pub(super) kind: Kind,
    /// `None` if no valid operation describes the content, so that nobody else can have it.
    pub(super) version: Option<OpId>,
    pub(super) is_here: bool,
    /// The bytes in its chunks. Without any, it is complete in its operations.
    pub(super) size: u64,
    /// The hybrid clock of its last change.
    pub(super) clock: u64,
    /// The versions that lost a conflict, each after its author. Other devices fetch only the winner.
    pub(super) losers: Vec<(NodeId, OpId)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    File,
    Link,
    Document,
}

impl Item {
    /// Returns the item of a file or link.
    pub(super) fn of(replica: &Replica, path: RelPath, node: &PathNode) -> Option<Self> {
        let winner = node.winner()?;
        let losers = node.losers().filter(|side| side.content.size() > 0);
        let losers = Vec::from_iter(losers.map(|side| (replica.members.device_of(&side.author), side.id)));
        let kind = match winner.content {
            Content::Dir | Content::Deleted if losers.is_empty() => return None,
            Content::Symlink { .. } => Kind::Link,
            _ => Kind::File,
        };
        let (size, clock) = (winner.content.size(), node.heads().iter().map(|head| head.clock).max()?);
        let is_here = size == 0 || node.is_settled();
        Some(Self { path, kind, version: Some(winner.id), is_here, size, clock, losers })
    }

    /// Returns a file on this device that has no operation.
    fn unshared(path: RelPath, size: u64) -> Self {
        Self { path, kind: Kind::File, version: None, is_here: true, size, clock: 0, losers: Vec::new() }
    }

    /// Whether a reader that lacks these epochs can open the operations of the item.
    pub(super) fn opens_without(&self, cx: &Context, replica: &Replica, missing: &BTreeSet<u64>) -> bool {
        missing.is_empty() || self.epochs(cx, replica).is_some_and(|epochs| epochs.is_disjoint(missing))
    }

    /// Reads from the store which epochs a reader needs. A document needs those of all its changes.
    pub(super) fn epochs(&self, cx: &Context, replica: &Replica) -> Option<BTreeSet<u64>> {
        let newest = replica.stored_operation(cx, &self.version?)?;
        let mut epochs = BTreeSet::from([newest.epoch]);
        if self.kind == Kind::Document {
            epochs.extend(cx.store.document(&replica.id, &newest.document).iter().map(|it| it.epoch));
        }
        Some(epochs)
    }
}

impl View<'_> {
    /// Returns the items at and below a path, or all items.
    pub(super) fn items(&self, only: Option<&RelPath>) -> impl Iterator<Item = Item> {
        let top = only.and_then(|path| Some((path.clone(), self.tree.node(path)?.clone())));
        let below = self.tree.after(only).take_while(move |(path, _)| only.is_none_or(|it| it.holds(path)));
        self.items_with(only, top.into_iter().chain(below))
    }

    /// Returns all items, but of those in the tree only the ones at these paths.
    pub(super) fn items_among(&self, paths: BTreeSet<RelPath>) -> impl Iterator<Item = Item> {
        let with_node = |path| self.tree.node(&path).map(|node| (path, node.clone()));
        self.items_with(None, paths.into_iter().filter_map(with_node))
    }

    fn items_with(
        &self,
        only: Option<&RelPath>,
        nodes: impl Iterator<Item = (RelPath, PathNode)>,
    ) -> impl Iterator<Item = Item> {
        let mut unshared = self.unshared();
        // A directory that cannot be read may hide changes of the path.
        unshared.retain(|path, _| only.is_none_or(|only| only.holds(path) || path.holds(only)));
        let own: Vec<Item> =
            unshared.iter().map(|(path, size)| Item::unshared((*path).clone(), size.bytes)).collect();
        let files = nodes.filter_map(|(path, node)| Item::of(self.replica, path, &node));
        let is_asked = move |item: &Item| {
            only.is_none_or(|only| only.holds(&item.path)) && !unshared.contains_key(&item.path)
        };
        // Other members have deleted these files.
        let held = self.files.deletions.held_contents(self.tree).filter(|(_, size)| size.files > 0);
        let held = held.map(|(path, size)| Item::unshared(path, size.bytes));
        let held = held.chain(self.files.deletions.undecided(self.tree).map(|path| Item::unshared(path, 0)));
        own.into_iter().chain(held.chain(files).chain(self.document_items()).filter(is_asked))
    }

    pub(super) fn document_items(&self) -> impl Iterator<Item = Item> {
        self.documents.list.of_users().map(|(path, entry)| Item {
            kind: Kind::Document,
            version: entry.heads.first().copied(),
            clock: entry.clock,
            ..Item::unshared(path, 0)
        })
    }

    /// Returns the paths whose content other members lack although they have all operations:
    ///
    /// - Edits that are not read or signed yet, and edits that this device may not share.
    /// - Edits of a forked log that no writer has endorsed.
    pub(super) fn unshared(&self) -> BTreeMap<&RelPath, Totals> {
        let unread = self.files.unread_paths(self.tree).chain(self.projection.edits());
        unread
            .chain(self.signer.frozen_paths())
            .map(|path| (path, Totals { files: 1, bytes: 0 }))
            .chain(self.files.paths.refused())
            .chain(self.replica.drafts.iter().map(|(_, draft)| (draft.path(), Totals::of_draft(draft))))
            .filter(|(_, size)| size.files > 0)
            .collect()
    }
}
