//! Files whose versions the log lacks, as after a salvage. Each counts as a local edit.
//!
//! A peer may have the operation, and newer ones. So the file stays as it is until this device has caught up.

use cs_folder::{RelPath, shows_document};
use cs_identity::OpId;

use crate::base::context::Context;
use crate::files::gate::Instruction;
use crate::files::paths::Flag;
use crate::files::tree::Tree;
use crate::files::{Files, FolderState, View};
use crate::replica::Replica;
use crate::replica::body::KIND_FILE;
use crate::replica::eras::shut_out;
use crate::replica::keys::document_id;

impl Files {
    /// Notes what the folder holds when it opens.
    pub(crate) fn note_held(
        &mut self,
        tree: &mut Tree,
        replica: &mut Replica,
        paths: Vec<(RelPath, Vec<OpId>)>,
    ) {
        self.begin_opening(tree);
        self.has_empty_index &= paths.is_empty();
        self.has_records = true;
        for (path, versions) in paths {
            replica.drafts.note_held(&versions);
            tree.set_on_disk(&path, versions);
            if View::new(tree, replica).is_unrecorded(&path) {
                self.paths.edit(&path, |state| state.is_unrecorded = true);
            }
        }
    }

    /// Leaves the paths as they are that have a version which names a lost statement.
    pub(crate) fn hold_unjudged(&mut self, cx: &Context, view: View<'_>) {
        let is_held = |path: &RelPath| view.is_unjudged(cx, path) || view.holds_own_dropped(cx, path);
        for (path, _) in view.tree.unsettled().filter(|(path, _)| is_held(path)) {
            self.paths.edit(&path, |state| state.is_unrecorded = true);
        }
    }

    /// Has the folder say who may read these files. Their next versions have nothing to inherit that from.
    pub(crate) fn ask_for_readers(&self, cx: &mut Context) {
        for path in self.paths.flagged(Flag::Unrecorded) {
            self.send(cx, Instruction::report_access(path.clone()));
        }
    }

    pub(crate) fn has_unrecorded(&self) -> bool {
        self.state == FolderState::Ready && !self.paths.flagged(Flag::Unrecorded).is_empty()
    }

    /// Has the folder report the files whose operations no peer has sent.
    pub(crate) fn report_unrecorded(&mut self, cx: &mut Context, view: View<'_>) {
        for path in self.paths.flagged(Flag::Unrecorded).clone() {
            if view.is_unjudged(cx, &path) {
                continue;
            }
            self.paths.edit(&path, |state| state.is_unrecorded = false);
            // A damaged file holds no version, and without one nothing would be fetched.
            let is_stray = self.is_damaged(&path) && !view.tree.has(&path);
            if view.is_unrecorded(&path)
                || view.holds_dropped(&path)
                || view.holds_own_void(cx, &path)
                || is_stray
            {
                self.edited(&path);
                self.send(cx, Instruction::report(path));
            }
        }
    }
}

impl View<'_> {
    fn is_unrecorded(&self, path: &RelPath) -> bool {
        self.tree.node(path).is_some_and(|node| node.needs_change() && self.has_lost(&node.on_disk))
            && self.replica.is_in_scope(path)
    }

    /// Whether the folder has a version of an era that was given up, since its statements were lost.
    fn holds_dropped(&self, path: &RelPath) -> bool {
        self.tree
            .node(path)
            .is_some_and(|node| node.on_disk.iter().any(|id| self.replica.eras.dropped.contains(id)))
    }

    /// Whether the folder has an edit of this device from another era. A change of the era signs those again. So
    /// damage has taken that era, and also the record of following it.
    fn holds_own_dropped(&self, cx: &Context, path: &RelPath) -> bool {
        self.holds_own(cx, path, |id| self.replica.eras.dropped.contains(id))
    }

    /// Whether the folder has an edit of this device that a succession has left out. Following that signs such an edit
    /// again, but not while damage has taken its key.
    fn holds_own_void(&self, cx: &Context, path: &RelPath) -> bool {
        self.holds_own(cx, path, |id| self.tree.is_void(id))
    }

    fn holds_own(&self, cx: &Context, path: &RelPath, is_meant: impl Fn(&OpId) -> bool) -> bool {
        let members = &self.replica.members;
        let is_own = |id: &OpId| cx.store.operation(id).is_some_and(|it| members.is_own(&it.author));
        let mut held = self.tree.node(path).into_iter().flat_map(|node| node.on_disk.iter());
        held.any(|id| is_meant(id) && is_own(id)) && shut_out(&members.graph).all(|it| *it != cx.me)
    }

    /// Whether a version of a path names a lost statement. It cannot count until a peer returns that.
    fn is_unjudged(&self, cx: &Context, path: &RelPath) -> bool {
        if self.replica.eras.awaited(&self.replica.members.graph).is_some() && self.holds_dropped(path) {
            return true;
        }
        let document = document_id(KIND_FILE, &self.replica.prefix_of(path));
        let is_lost = |statement| self.replica.members.graph.get(statement).is_none();
        let stored = cx.store.document(&self.replica.id, &document);
        let mut known = stored.iter().filter(|it| self.replica.is_known_version(&it.id()));
        known.any(|it| it.control_heads.iter().any(is_lost))
    }

    /// Whether one of these versions is unknown, although nothing has removed it on purpose.
    pub(crate) fn has_lost(&self, versions: &[OpId]) -> bool {
        let replica = self.replica;
        let is_lost = |id: &OpId| {
            !replica.is_known_version(id)
                && !replica.prune_list.may_be_gone(id)
                && !replica.eras.dropped.contains(id)
        };
        !shows_document(versions) && replica.drafts.resolve(versions).iter().any(is_lost)
    }
}
