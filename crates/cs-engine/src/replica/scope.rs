//! Lets a device get only the operations of some paths (NODE-40).
//!
//! A device that joins with `--only` has an [`Interest`] in these paths. Two devices compare and
//! exchange the operations that both are interested in, and do not gossip with each other.
//!
//! An interest only grows, and always covers the ignore file, `.cosync` and all stored operations.
//! So "the peer has everything that this device has" means the same as on any other device. It
//! grows when the user names or edits another path, and when a member connects whose version does
//! not support interests.

use cs_gossip::reconcile;
use cs_identity::{BlindPath, NodeId, Rights, Signed};
use cs_store::Operation;

use crate::context::Context;
use crate::replication::Link;
use crate::selective_sync::interest::Interest;
use crate::space::Space;
use cs_folder::{Content, IGNORE_FILE, LocalChange, RESERVED, RelPath};
use cs_proto::wire::{ABILITY_INTEREST, Set};

/// The key prefixes of the two fields of [`Scope`]. The space's ID follows.
const WANTED: &[u8] = b"interest/wanted/";
const KNOWN: &[u8] = b"interest/known/";

/// The interest of this device.
#[derive(Default)]
pub(crate) struct Scope {
    pub(crate) wanted: Interest,
    /// `wanted` without the new paths whose operations are still arriving.
    pub(crate) known: Interest,
}

/// The operations that this device and a peer are both interested in.
#[derive(Debug)]
pub(crate) struct Overlap {
    pub(crate) interest: Interest,
    pub(crate) operations: reconcile::Index,
}

impl Scope {
    pub(crate) fn is_growing(&self) -> bool {
        self.known != self.wanted
    }

    /// Whether a peer is interested in everything that this device is.
    pub(crate) fn is_within(&self, link: &Link) -> bool {
        link.overlap.as_ref().is_none_or(|overlap| overlap.interest == self.wanted)
    }
}

impl Space {
    pub(crate) fn load_scope(&mut self, cx: &Context) {
        let read = |key: &[u8]| Interest::from_bytes(&cx.store.local(&[key, self.id.as_bytes()].concat())?);
        self.replica.scope =
            Scope { wanted: read(WANTED).unwrap_or_default(), known: read(KNOWN).unwrap_or_default() };
    }

    fn keep_scope(&self, cx: &mut Context) {
        for (key, interest) in [(WANTED, &self.replica.scope.wanted), (KNOWN, &self.replica.scope.known)] {
            cx.store.put_local(&[key, self.id.as_bytes()].concat(), &interest.to_bytes());
        }
    }

    /// Sets the interest of a device that joins. Without paths, it is the whole space. A manager
    /// always gets the whole space, since its revocations list the operations that stay valid.
    pub(crate) fn begin_scope(&mut self, cx: &mut Context, only: &[RelPath]) {
        if !only.is_empty() && self.replica.members.may_invite(cx).is_err() {
            let rules = [IGNORE_FILE, RESERVED].into_iter().filter_map(|name| RelPath::new(name).ok());
            let wanted =
                Interest::of(rules.chain(only.iter().cloned()).map(|path| self.replica.prefix_of(&path)));
            self.replica.scope = Scope { known: wanted.clone(), wanted };
        }
        self.keep_scope(cx);
    }

    /// Removes the edits of paths outside the known interest from `changes`, and asks peers for the
    /// versions of these paths. Until they arrive, the device cannot know whether a path is a
    /// document, or who may read it.
    pub(crate) fn hold_unknown(&mut self, cx: &mut Context, changes: &mut Vec<LocalChange>) {
        if self.replica.scope.known.is_whole() || self.files.joining.ours().is_some() {
            return;
        }
        let is_unknown =
            |it: &mut LocalChange| it.content != Content::Deleted && !self.replica.is_in_scope(&it.path);
        let paths: Vec<RelPath> = changes.extract_if(.., is_unknown).map(|change| change.path).collect();
        self.widen(cx, paths.iter().map(|path| self.replica.prefix_of(path)).collect::<Vec<_>>());
        let why = "it is outside of the part that this device joined, and waits for another device";
        paths.into_iter().for_each(|path| self.files.leave_edit(cx, path, why.to_owned()));
    }

    /// Adds prefixes to the interest, and informs the peers.
    pub(crate) fn widen(&mut self, cx: &mut Context, more: impl IntoIterator<Item = BlindPath>) {
        let wanted = Interest::of(self.replica.scope.wanted.prefixes().cloned().chain(more));
        if wanted == self.replica.scope.wanted {
            return;
        }
        self.replica.scope.wanted = wanted;
        self.keep_scope(cx);
        let peers: Vec<NodeId> = self.links.keys().copied().collect();
        for peer in peers {
            self.send_open(cx, peer, Vec::new());
            self.review_link(cx, peer);
        }
        self.changed(cx.now);
    }

    /// Adds a stored operation to the interest, and to the sets that are compared with peers.
    pub(crate) fn note_in_scope(&mut self, cx: &mut Context, operation: &Signed<Operation>) {
        if !self.replica.scope.wanted.covers(operation) {
            self.widen(cx, [operation.path.clone()]);
        }
        for link in self.links.values_mut() {
            if let Some(overlap) = link.overlap.as_mut().filter(|overlap| overlap.interest.covers(operation))
            {
                overlap.operations.insert(*operation.id().as_bytes());
                link.hurry();
            }
        }
    }

    /// Updates what this device has in common with a member, after an interest may have changed.
    pub(crate) fn review_overlap(&mut self, cx: &mut Context, peer: NodeId) {
        let Some(link) = self.links.get(&peer).filter(|link| link.rights.contains(Rights::RELAY)) else {
            return;
        };
        if !link.can(ABILITY_INTEREST) {
            // This older peer compares whole sets, so it would reconcile without end.
            return self.widen(cx, [BlindPath::root()]);
        }
        let interest = Some(self.replica.scope.wanted.and(&link.interest)).filter(|both| !both.is_whole());
        if interest.as_ref() == link.overlap.as_ref().map(|overlap| &overlap.interest) {
            return;
        }
        let overlap = interest.map(|interest| Overlap { operations: self.covered(cx, &interest), interest });
        if let Some(link) = self.links.get_mut(&peer) {
            link.overlap = overlap;
            link.missing.remove(&Set::Operations);
            link.hurry();
        }
        self.changed(cx.now);
    }

    fn covered(&self, cx: &Context, interest: &Interest) -> reconcile::Index {
        let below = interest.prefixes().flat_map(|prefix| cx.store.ids_under(&self.id, prefix));
        let above = interest.directories().flat_map(|document| cx.store.document(&self.id, &document));
        let above = above.filter(|operation| interest.covers(operation)).map(|operation| operation.id());
        // The store may also have operations from before this device left and joined again.
        below
            .chain(above)
            .map(|id| *id.as_bytes())
            .filter(|id| self.replica.operations.contains(id))
            .collect()
    }

    /// Notes that this device has all operations that a peer has in their common interest.
    pub(crate) fn caught_up_with(&mut self, cx: &mut Context, peer: &NodeId) {
        if self.links.get(peer).is_some_and(|link| self.replica.scope.is_within(link)) {
            if self.replica.scope.is_growing() {
                self.replica.scope.known = self.replica.scope.wanted.clone();
                self.files.write_again(cx);
                self.keep_scope(cx);
            }
        } else if self.files.joining.ours().is_some()
            || self.linked_members().any(|it| self.replica.scope.is_within(it))
        {
            // This peer has only a part of what this device wants. That is not enough while the
            // folder joins, or while a connected member has all of it.
            return;
        }
        self.learnt_past(cx);
    }
}
