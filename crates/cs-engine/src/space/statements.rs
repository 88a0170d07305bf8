//! Checks and stores control statements that arrive, and updates everything that depends on them
//! (NODE-10).
//!
//! Statements grant and revoke rights, begin epochs of keys, and endorse operations. So a new one
//! can change which operations a peer may have, which of them this device can decrypt, and which
//! count.
//!
//! If a peer's statement names others that are missing here, this device asks the peer for them,
//! whatever rights the peer has. Only a damaged log lacks statements, and the missing ones may give
//! the peer its rights.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use cs_crypto::epoch::{Announcement, EpochId, Epochs};
use cs_identity::control::{Action, Statement};
use cs_identity::{NodeId, OpId, SecretKey, Signed, Unverified};
use minicbor::bytes::ByteVec;

use crate::context::Context;
use crate::fault::Fault;
use crate::replication::Link;
use crate::space::Space;
use cs_folder::Command;
use cs_proto::wire::SHORTENING;

/// What statements can do to the verdicts on stored operations.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Effect {
    None,
    /// More operations may count.
    Adds,
    Any,
}

impl Space {
    /// Checks and takes control statements. Returns whether any was new, and the first fault. A bad
    /// statement does not stop the good ones. What depends on them is updated once for all, since
    /// that may read the whole history.
    pub(crate) fn take_statements(&mut self, cx: &mut Context, all: &[ByteVec]) -> (bool, Result<(), Fault>) {
        let before = self.replica.members.graph.len();
        let mut fault = Ok(());
        for bytes in all {
            fault = fault.and(self.insert_received(bytes));
        }
        (self.replica.members.graph.len() > before, self.absorb_statements(cx, before).and(fault))
    }

    /// Signs several control statements with one key, and applies them together.
    pub(crate) fn state_all(
        &mut self,
        cx: &mut Context,
        key: &SecretKey,
        mut actions: impl Iterator<Item = Action>,
    ) -> Result<(), Fault> {
        let before = self.replica.members.graph.len();
        let signed = actions.try_for_each(|action| {
            let draft = self.replica.members.graph.next_draft(key.node_id(), action, cx.unix_ms());
            let signed = Statement::sign(key, draft).map_err(|_| Fault::TooLarge)?;
            self.replica.members.graph.insert(signed).map(drop).map_err(|_| Fault::Forbidden)
        });
        self.links.values_mut().for_each(Link::hurry);
        self.absorb_statements(cx, before).and(signed)
    }

    /// Takes a statement that this device has just signed.
    pub(crate) fn add_statement(&mut self, cx: &mut Context, signed: Signed<Statement>) -> Result<(), Fault> {
        let before = self.replica.members.graph.len();
        self.replica.members.graph.insert(signed).map_err(|_| Fault::Forbidden)?;
        self.absorb_statements(cx, before)
    }

    fn insert_received(&mut self, bytes: &[u8]) -> Result<(), Fault> {
        let unverified = Unverified::<Statement>::from_bytes(bytes).map_err(|_| Fault::Malformed)?;
        if self.replica.members.graph.get(&unverified.id()).is_some() {
            return Ok(());
        }
        let signed = unverified.verify().map_err(|_| Fault::Malformed)?;
        if signed.space() != self.id {
            return Err(Fault::OtherSpace);
        }
        if self.replica.members.is_own(&signed.author) {
            self.forgot_past();
        }
        self.replica.members.graph.insert(signed).map(drop).map_err(|_| Fault::Forbidden)
    }

    /// Stores and applies the new statements, if the graph has more than `before` now.
    fn absorb_statements(&mut self, cx: &mut Context, before: usize) -> Result<(), Fault> {
        if self.replica.members.graph.len() == before {
            return Ok(());
        }
        let new = self.store_new_statements(cx)?;
        self.control_changed(cx, &new)
    }

    /// Stores the statements that the graph accepted: the new ones, and those that had waited for
    /// them.
    fn store_new_statements(&mut self, cx: &mut Context) -> Result<Vec<OpId>, Fault> {
        let new: Vec<OpId> = self
            .replica
            .members
            .graph
            .ids()
            .filter(|id| !self.replica.control.contains(id.as_bytes()))
            .collect();
        for id in &new {
            if let Some(statement) = self.replica.members.graph.get(id) {
                cx.store.stage_statement(statement)?;
                self.replica.control.insert(*id.as_bytes());
            }
        }
        Ok(new)
    }

    /// Updates links, keys and verdicts after new statements.
    fn control_changed(&mut self, cx: &mut Context, new: &[OpId]) -> Result<(), Fault> {
        let had_keys = !self.replica.keys.is_empty();
        let could_write = self.replica.keys.writing().is_some();
        let opens_more = self.take_keys(cx);
        self.sign_soon(cx);
        if !had_keys && !self.replica.keys.is_empty() {
            // A damaged log had lost the keys, and other members sent them again. The folder could
            // not open without them.
            self.files.open(cx, &self.replica, false);
        } else if !could_write && self.replica.keys.writing().is_some() {
            // Edits that had to wait for a key are found by a new scan.
            self.files.paths.clear_failures();
            self.tell_folder(cx, Command::Scan { scope: None });
        }
        let is_extension = |id: &OpId| {
            self.replica
                .members
                .graph
                .get(id)
                .is_some_and(|statement| matches!(statement.action, Action::Extension { .. }))
        };
        if new.iter().any(is_extension) {
            self.review_spare_keys();
            self.vouch_soon(cx);
        }
        let is_shortened = self.pruning.review(cx, &mut self.replica);
        if is_shortened {
            self.list_again(cx);
            cx.examine_store();
        }
        self.changed(cx.now);
        let peers: Vec<NodeId> = self.links.keys().copied().collect();
        for peer in peers {
            self.review_link(cx, peer);
        }
        let opens = self.replica.is_unjudged || opens_more && !self.replica.sealed.is_empty();
        let effect = if opens { Effect::Any } else { self.effect(new) };
        if effect > Effect::None {
            // Other versions may count now.
            self.seen.doubt_from(0, &self.id, cx);
        }
        if effect == Effect::Any || is_shortened {
            self.keepers.heed_revoked(cx, &self.replica);
            self.rebuild(cx);
        } else if effect == Effect::Adds {
            // An endorsement only adds content, so a short delay does no harm.
            self.rebuild_soon(cx);
            self.let_others_vouch(cx);
        }
        // Operations that waited for these statements, or for removed versions, are tried again.
        // Each may then wait for something else.
        let gone = self.replica.waiting.missing().filter(|id| self.replica.fates.may_be_gone(id));
        let arrived: Vec<OpId> = new.iter().copied().chain(gone).collect();
        arrived.into_iter().map(|id| self.release(cx, id)).fold(Ok(()), Result::and)
    }

    /// Returns what new statements can do to verdicts. Most grants and epochs only let more
    /// operations be decrypted. They do change verdicts if their author's log forked.
    fn effect(&self, new: &[OpId]) -> Effect {
        let forked: BTreeSet<NodeId> = self.replica.members.graph.forks().map(|(author, _)| author).collect();
        let effect = |statement: &Signed<Statement>| match statement.action {
            _ if forked.contains(&statement.author) => Effect::Any,
            Action::Genesis { .. } | Action::Grant { .. } | Action::Epoch { .. } => Effect::None,
            Action::Extension { kind: SHORTENING, .. } => Effect::None,
            Action::Endorse { .. } => Effect::Adds,
            _ => Effect::Any,
        };
        new.iter()
            .filter_map(|id| self.replica.members.graph.get(id))
            .map(effect)
            .max()
            .unwrap_or(Effect::None)
    }

    /// Takes the keys that statements hold for this device. Returns whether one was new.
    pub(crate) fn take_keys(&mut self, cx: &Context) -> bool {
        let mut opens_more = false;
        for (_, statement) in self.replica.members.graph.epochs() {
            opens_more |= self.replica.keys.take(&cx.secret, self.id, &statement.action);
        }
        if !self.replica.keys.is_empty() {
            // Epochs of a revoked author do not count. Their keys are still needed: other members
            // wrote with them until they learned of the revocation.
            for statement in self.replica.members.graph.statements() {
                opens_more |= self.replica.keys.take(&cx.secret, self.id, &statement.action);
            }
        }
        let readers = self.replica.members.readers().iter().map(|reader| *reader.as_bytes()).collect();
        let (known, revoked) = self.known_epochs();
        self.replica.keys.review(cx.now, known, &readers, &revoked);
        self.replica.members.look_at_ends(cx);
        self.plan_keys(cx);
        opens_more
    }

    /// Returns all epochs, each with the revocations that its author knew, and all revocations.
    fn known_epochs(&self) -> (Epochs, BTreeSet<[u8; 32]>) {
        let standing: BTreeSet<OpId> = self.replica.members.graph.epochs().map(|(id, _)| id).collect();
        let (mut known, mut all) = (Epochs::default(), Rc::default());
        let mut seen: BTreeMap<OpId, Rc<BTreeSet<[u8; 32]>>> = BTreeMap::new();
        for statement in self.replica.members.graph.statements() {
            let mut revoked = Rc::new(BTreeSet::new());
            for past in statement.heads.iter().chain(&statement.backlink).filter_map(|id| seen.get(id)) {
                unite(&mut revoked, past);
            }
            match &statement.action {
                Action::Cut { .. } => {
                    Rc::make_mut(&mut revoked).insert(*statement.id().as_bytes());
                    unite(&mut all, &revoked);
                }
                Action::Epoch { number, root_commitment, boxes } => known.announce(&Announcement {
                    id: EpochId { number: *number, commitment: *root_commitment },
                    readers: &boxes.iter().map(|(reader, _)| *reader.as_bytes()).collect(),
                    revoked: &revoked,
                    unix_ms: statement.unix_ms,
                    stands: standing.contains(&statement.id()),
                }),
                _ => {}
            }
            seen.insert(statement.id(), revoked);
        }
        (known, Rc::unwrap_or_clone(all))
    }
}

/// Adds `from` to `into`. Copies nothing if `into` is empty, or has everything already.
fn unite(into: &mut Rc<BTreeSet<[u8; 32]>>, from: &Rc<BTreeSet<[u8; 32]>>) {
    if into.is_empty() {
        *into = Rc::clone(from);
    } else if !Rc::ptr_eq(into, from) && !from.is_subset(into) {
        Rc::make_mut(into).extend(from.iter());
    }
}
