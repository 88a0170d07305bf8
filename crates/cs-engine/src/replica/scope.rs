//! Lets a device get only the operations of some paths (NODE-40).
//!
//! A device that joins with `--only` has an [`Interest`] in these paths. Two devices compare and
//! exchange the operations that both are interested in, and do not gossip with each other.
//!
//! An interest only grows, and always covers its ignore files, `.cosync` and all stored operations.
//! So "the peer has everything that this device has" means the same as on any other device. It
//! grows when the user names or edits another path, and when a member connects whose version does
//! not support interests.

use cs_folder::{IGNORE_FILE, RESERVED, RelPath};
use cs_gossip::reconcile;
use cs_identity::BlindPath;

use crate::base::context::Context;
use crate::replica::Replica;
use crate::replica::interest::Interest;
use crate::replica::replication::Link;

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

impl Replica {
    pub(crate) fn load_scope(&mut self, cx: &Context) {
        let read = |key: &[u8]| Interest::from_bytes(&cx.store.local(&[key, self.id.as_bytes()].concat())?);
        self.scope =
            Scope { wanted: read(WANTED).unwrap_or_default(), known: read(KNOWN).unwrap_or_default() };
    }

    /// Notes that the operations of all wanted paths have arrived.
    pub(crate) fn complete_scope(&mut self, cx: &mut Context) {
        self.scope.known = self.scope.wanted.clone();
        self.keep_scope(cx);
    }

    fn keep_scope(&self, cx: &mut Context) {
        for (key, interest) in [(WANTED, &self.scope.wanted), (KNOWN, &self.scope.known)] {
            cx.store.put_local(&[key, self.id.as_bytes()].concat(), &interest.to_bytes());
        }
    }

    /// Sets the interest of a device that joins. Without paths, it is the whole space. A manager
    /// always gets the whole space, since its revocations list the operations that stay valid.
    pub(crate) fn begin_scope(&mut self, cx: &mut Context, only: &[RelPath]) {
        if !only.is_empty() && self.members.may_invite(cx).is_err() {
            let reserved = RelPath::new(RESERVED).ok();
            let wanted = Interest::of(reserved.iter().chain(only).flat_map(|path| self.prefixes_for(path)));
            self.scope = Scope { known: wanted.clone(), wanted };
        }
        self.keep_scope(cx);
    }

    /// Returns the prefixes that a device needs for a path: its own, and those of the ignore files
    /// that may apply to it.
    pub(crate) fn prefixes_for(&self, path: &RelPath) -> Vec<BlindPath> {
        let dirs = path.ancestors().map(Some).chain([None]);
        let rules = dirs.filter_map(|dir| RelPath::under(dir.as_ref(), IGNORE_FILE.as_bytes()).ok());
        rules.chain([path.clone()]).map(|path| self.prefix_of(&path)).collect()
    }

    /// Whether this device gets the operations at and below a path.
    pub(crate) fn lists(&self, path: &RelPath) -> bool {
        let wanted = &self.scope.wanted;
        wanted.is_whole() || Interest::of(wanted.prefixes().cloned().chain([self.prefix_of(path)])) == *wanted
    }

    /// Adds prefixes to the interest. Returns whether it has grown.
    pub(crate) fn widen_scope(
        &mut self,
        cx: &mut Context,
        more: impl IntoIterator<Item = BlindPath>,
    ) -> bool {
        let wanted = Interest::of(self.scope.wanted.prefixes().cloned().chain(more));
        if wanted == self.scope.wanted {
            return false;
        }
        self.scope.wanted = wanted;
        self.keep_scope(cx);
        true
    }

    /// Returns the operations that an interest covers.
    pub(crate) fn covered(&self, cx: &Context, interest: &Interest) -> reconcile::Index {
        let below = interest.prefixes().flat_map(|prefix| cx.store.ids_under(&self.id, prefix));
        let above = interest.directories().flat_map(|document| cx.store.document(&self.id, &document));
        let above = above.filter(|operation| interest.covers(operation)).map(|operation| operation.id());
        // The store may also have operations from before this device left and joined again.
        below.chain(above).map(|id| *id.as_bytes()).filter(|id| self.operations.contains(id)).collect()
    }
}
