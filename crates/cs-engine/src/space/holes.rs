//! Operations that a damaged log has lost, and that stored ones name.
//!
//! Peers usually send them again. But if no peer has one, no peer could ever accept those that follow
//! it. So a device that may write removes these too, if they are versions of files.
//! Peers return the ones that they have, and `files::unrecorded` makes edits of the rest.
//!
//! The same holds for a lost statement. But all later operations name that, so they stay until each other
//! device has shown that it lacks the statement too.

use std::collections::BTreeSet;

use cs_identity::{OpId, Rights, Signed};
use cs_store::Operation;

use crate::base::context::Context;
use crate::replica::Replica;
use crate::replica::body::KIND_FILE;
use crate::replica::keys::document_id;
use crate::replica::replication::{Link, Summary};
use crate::space::Space;
use crate::space::operations::note_all_again;

#[derive(Debug, Default)]
pub(super) struct Holes {
    missing: BTreeSet<OpId>,
    /// Whether the start has found that an operation or a statement is lost.
    pub(super) were_found: bool,
    /// Whether one has come back. The tree is wrong then until it is rebuilt.
    pub(super) are_filled: bool,
    /// Whether an operation waits for a statement that another device may still have.
    awaits_statement: bool,
    /// Whether no device has the lost statements.
    are_statements_gone: bool,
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
        let is_dangling = is_replaceable && (!lost.is_empty() || lacks_statement && self.are_statements_gone);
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
        self.are_filled |= was_missing;
        was_missing
    }
}

/// Removes the versions that name a lost statement, once all other devices have the same statements as this one.
pub(super) fn give_up_statements(space: &mut Space, cx: &mut Context, mine: &Summary) {
    let Space { holes, links, replica, .. } = &*space;
    let has_same = |link: &Link| link.theirs.is_some_and(|theirs| theirs.control == mine.control);
    let is_due = holes.awaits_statement
        && links.values().all(has_same)
        && replica.members.other_devices().next().is_some()
        && replica.members.other_devices().all(|device| links.contains_key(&device));
    if !is_due {
        return;
    }
    space.holes.awaits_statement = false;
    if space.replica.has_unjudged() {
        space.holes.are_statements_gone = true;
        note_all_again(space, cx);
        space.rebuild(cx);
        space.changed(cx.now);
        space.settle(cx);
    }
}
