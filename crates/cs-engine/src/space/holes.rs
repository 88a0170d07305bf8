//! Operations that a damaged log has lost, and that stored ones name.
//!
//! Peers usually send them again. But if no peer has one, no peer could ever accept those that follow
//! it. So a device that may write removes these too, if they are versions of files.
//! Peers return the ones that they have, and `files::unrecorded` makes edits of the rest.
//!
//! The same holds for a lost statement, and for a lost change of a document. But no file may have what follows
//! these, so that stays until each other device has shown that it lacks them too.

use std::collections::{BTreeMap, BTreeSet};

use cs_folder::RelPath;
use cs_identity::{NodeId, OpId, Rights, Signed};
use cs_proto::api::{Condition, ConditionKind};
use cs_store::Operation;

use crate::base::context::Context;
use crate::base::text::named;
use crate::replica::body::KIND_FILE;
use crate::replica::keys::document_id;
use crate::replica::replication::Link;
use crate::replica::{Body, Replica};
use crate::space::Space;
use crate::space::documents::put_again;
use crate::space::operations::note_all_again;

#[derive(Debug, Default)]
pub(crate) struct Holes {
    missing: BTreeSet<OpId>,
    /// Whether the start has found that an operation or a statement is lost.
    pub(super) were_found: bool,
    /// Whether one has come back. The tree is wrong then until it is rebuilt.
    pub(super) are_filled: bool,
    /// Whether an operation waits for a statement that another device may still have.
    awaits_statement: bool,
    /// Whether no device has the lost statements.
    are_statements_gone: bool,
    /// The lost changes of documents that later ones name.
    changes: BTreeMap<OpId, RelPath>,
    /// The devices of which this one has got all operations since its start.
    pub(super) exhausted: BTreeSet<NodeId>,
    /// Whether no device has the lost changes.
    are_changes_gone: bool,
    /// The operations that are about to be removed.
    dangling: BTreeSet<OpId>,
}

impl Holes {
    /// Notes a stored operation of which something is missing. Returns whether it stays.
    pub(super) fn note(&mut self, cx: &Context, replica: &Replica, operation: &Signed<Operation>) -> bool {
        let is_lost = |id: &&OpId| {
            self.dangling.contains(id) || !cx.store.has(id) && !replica.prune_list.may_be_gone(id)
        };
        let lost = Vec::from_iter(operation.deps.iter().chain(&operation.backlink).filter(is_lost).copied());
        let members = &replica.members;
        let may_write_again =
            members.is_own(&operation.author) || members.rights_of(cx, &cx.me).contains(Rights::WRITE);
        let is_replaceable = may_write_again && operation.document == document_id(KIND_FILE, &operation.path);
        let lacks_statement = operation.control_heads.iter().any(|id| members.graph.get(id).is_none());
        let mut is_dangling =
            is_replaceable && (!lost.is_empty() || lacks_statement && self.are_statements_gone);
        if !lost.is_empty()
            && let Some(Body::Json { path, .. }) = replica.open_body(operation)
        {
            is_dangling = self.are_changes_gone;
            self.changes.extend(lost.iter().filter(|_| !is_dangling).map(|id| (*id, path.clone())));
        }
        self.awaits_statement |= is_replaceable && lacks_statement && !is_dangling;
        self.were_found = true;
        self.missing.extend(lost);
        if is_dangling {
            self.dangling.insert(operation.id());
        }
        !is_dangling
    }

    /// Removes the operations that do not stay from the store. After a failure, the next start does that.
    pub(super) fn remove_dangling(&mut self, cx: &mut Context) {
        let dangling = std::mem::take(&mut self.dangling);
        if !dangling.is_empty() {
            cx.store.compact(&|_, id| dangling.contains(id));
        }
    }

    /// Returns whether an operation has come back after those that name it.
    pub(super) fn fill(&mut self, id: &OpId) -> bool {
        let was_missing = self.missing.remove(id);
        self.changes.remove(id);
        self.are_filled |= was_missing;
        was_missing
    }

    /// Returns the documents that wait for a lost change.
    pub(super) fn documents(&self) -> BTreeSet<&RelPath> {
        self.changes.values().collect()
    }

    pub(super) fn notice(&self) -> Option<Condition> {
        let paths = Vec::from_iter(self.documents());
        let text =
            format!("Damage has taken a change of these documents, which do not sync: {}.", named(&paths));
        let remedy = "Connect all other devices and backups of the space, or revoke those that are gone.";
        (!paths.is_empty()).then(|| Condition::new(ConditionKind::HistoryDamaged, text).with_remedy(remedy))
    }
}

/// Removes the versions that name a lost statement, once all other devices have the same statements as this one.
pub(super) fn give_up_statements(space: &mut Space, cx: &mut Context) {
    let Space { holes, links, replica, signer, .. } = &*space;
    if !holes.awaits_statement {
        return;
    }
    let mine = space.summary();
    let has_same = |link: &Link| link.theirs.is_some_and(|theirs| theirs.control == mine.control);
    // The lost statement may have admitted the only other device.
    let knows_all_devices =
        replica.members.other_devices().next().is_some() || signer.check_not_restored().is_ok();
    let is_due = knows_all_devices
        && links.iter().all(|(peer, link)| has_same(link) || !replica.members.is_member(peer))
        && replica.members.other_devices().all(|device| links.contains_key(&device));
    if !is_due {
        return;
    }
    space.holes.awaits_statement = false;
    if space.replica.has_unjudged() {
        space.holes.are_statements_gone = true;
        remove_what_follows(space, cx);
        space.settle(cx);
    }
}

/// Removes the changes that follow a lost one, once no device has had that. What can still be read of their
/// documents is written again, and their files count as edits.
pub(super) fn give_up_changes(space: &mut Space, cx: &mut Context) {
    let Space { holes, replica, documents, .. } = space;
    let others = || replica.members.other_devices().chain(replica.members.all_keepers());
    if holes.changes.is_empty() || !others().all(|device| holes.exhausted.contains(&device)) {
        return;
    }
    let paths = BTreeSet::from_iter(std::mem::take(&mut holes.changes).into_values());
    let readable = |path| Some((documents.value(cx, replica, path).ok()??, path));
    let values = Vec::from_iter(paths.iter().filter_map(readable));
    holes.are_changes_gone = true;
    remove_what_follows(space, cx);
    paths.iter().for_each(|path| space.projection.doubt_text(&mut space.tree, path));
    for (value, path) in values {
        // A device that may only read gets the value from one that may write.
        let _ = put_again(space, cx, path, &value);
    }
    space.render_all();
    space.settle(cx);
}

fn remove_what_follows(space: &mut Space, cx: &mut Context) {
    note_all_again(space, cx);
    space.rebuild(cx);
    space.changed(cx.now);
}
