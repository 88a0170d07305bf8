//! Checks and stores control statements that arrive, and takes the keys in them (NODE-10).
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
use cs_identity::{NodeId, OpId, Signed, Unverified};
use cs_proto::wire::SHORTENING;

use crate::context::Context;
use crate::fault::Fault;
use crate::replica::Replica;

/// What statements can do to the verdicts on stored operations.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Effect {
    None,
    /// More operations may count.
    Adds,
    Any,
}

impl Replica {
    /// Reads the statements from the store.
    pub(crate) fn load_statements(&mut self, cx: &Context) {
        for statement in cx.store.statements(&self.id) {
            self.control.insert(*statement.id().as_bytes());
            // The graph holds back statements that come too early. It accepted all of these before.
            let _ = self.members.graph.insert(statement);
        }
    }

    /// Decodes and verifies a statement of a peer. `None` if it is known.
    pub(crate) fn verify_statement(&mut self, bytes: &[u8]) -> Result<Option<Signed<Statement>>, Fault> {
        let unverified = Unverified::<Statement>::from_bytes(bytes).map_err(|_| Fault::Malformed)?;
        if self.members.graph.get(&unverified.id()).is_some() {
            return Ok(None);
        }
        let signed = unverified.verify().map_err(|_| Fault::Malformed)?;
        if signed.space() != self.id {
            return Err(Fault::OtherSpace);
        }
        Ok(Some(signed))
    }

    /// Stores the statements that the graph accepted: the new ones, and those that had waited for
    /// them.
    pub(crate) fn store_new_statements(&mut self, cx: &mut Context) -> Result<Vec<OpId>, Fault> {
        let new: Vec<OpId> =
            self.members.graph.ids().filter(|id| !self.control.contains(id.as_bytes())).collect();
        for id in &new {
            if let Some(statement) = self.members.graph.get(id) {
                cx.store.stage_statement(statement)?;
                self.control.insert(*id.as_bytes());
            }
        }
        Ok(new)
    }

    /// Whether one of these statements is an extension.
    pub(crate) fn has_extension(&self, new: &[OpId]) -> bool {
        let is_extension = |id: &OpId| {
            self.members
                .graph
                .get(id)
                .is_some_and(|statement| matches!(statement.action, Action::Extension { .. }))
        };
        new.iter().any(is_extension)
    }

    /// Returns what new statements can do to verdicts. Most grants and epochs only let more
    /// operations be decrypted. They do change verdicts if their author's log forked.
    pub(crate) fn effect(&self, new: &[OpId], has_new_key: bool) -> Effect {
        if self.is_unjudged || has_new_key && !self.sealed.is_empty() {
            return Effect::Any;
        }
        let forked: BTreeSet<NodeId> = self.members.graph.forks().map(|(author, _)| author).collect();
        let effect = |statement: &Signed<Statement>| match statement.action {
            _ if forked.contains(&statement.author) => Effect::Any,
            Action::Genesis { .. } | Action::Grant { .. } | Action::Epoch { .. } => Effect::None,
            Action::Extension { kind: SHORTENING, .. } => Effect::None,
            Action::Endorse { .. } => Effect::Adds,
            _ => Effect::Any,
        };
        new.iter().filter_map(|id| self.members.graph.get(id)).map(effect).max().unwrap_or(Effect::None)
    }

    /// Takes the keys that statements hold for this device. Returns whether one was new.
    pub(crate) fn take_keys(&mut self, cx: &Context) -> bool {
        let mut opens_more = false;
        for (_, statement) in self.members.graph.epochs() {
            opens_more |= self.keys.take(&cx.secret, self.id, &statement.action);
        }
        if !self.keys.is_empty() {
            // Epochs of a revoked author do not count. Their keys are still needed: other members
            // wrote with them until they learned of the revocation.
            for statement in self.members.graph.statements() {
                opens_more |= self.keys.take(&cx.secret, self.id, &statement.action);
            }
        }
        let readers = self.members.readers().iter().map(|reader| *reader.as_bytes()).collect();
        let (known, revoked) = self.known_epochs();
        self.keys.review(cx.now, known, &readers, &revoked);
        self.members.look_at_ends(cx);
        opens_more
    }

    /// Returns all epochs, each with the revocations that its author knew, and all revocations.
    fn known_epochs(&self) -> (Epochs, BTreeSet<[u8; 32]>) {
        let standing: BTreeSet<OpId> = self.members.graph.epochs().map(|(id, _)| id).collect();
        let (mut known, mut all) = (Epochs::default(), Rc::default());
        let mut seen: BTreeMap<OpId, Rc<BTreeSet<[u8; 32]>>> = BTreeMap::new();
        for statement in self.members.graph.statements() {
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
