//! Checks and stores control statements that arrive, and takes the keys in them (NODE-10).
//!
//! Statements grant and revoke rights, begin epochs of keys, and endorse operations. So a new one
//! can change which operations a peer may have, which of them this device can decrypt, and which
//! count.
//!
//! If a peer's statement names others that are missing here, this device asks the peer for them,
//! whatever rights the peer has. Only a damaged log lacks statements, and the missing ones may give
//! the peer its rights.

use std::collections::BTreeSet;

use cs_identity::control::{Action, ControlGraph, Statement};
use cs_identity::{NodeId, OpId, Signed, Unverified};
use cs_proto::wire::{BUNDLE, Bundle, HUBS, SHORTENING};

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::replica::Replica;
use crate::replica::bundles::Bundles;
use crate::replica::eras::dropped::Dropped;
use crate::replica::keys::Keyring;
use crate::replica::members::latecomers::BY_SHARED_INVITATION;
use crate::replica::members::present::{FOR_GUESTS, GETS_PRESENT};
use crate::replica::members::{KEY_LABEL, RECOVERY_KEY, STORE};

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
    pub(crate) fn load_statements(&mut self, cx: &mut Context) {
        self.members.set_graph(self.eras.load(cx, self.id));
        self.control = self.members.graph.ids().map(|id| *id.as_bytes()).collect();
    }

    /// Replaces the statements by those of another era, which must be stored. The caller must note
    /// all operations again.
    pub(crate) fn enter_era(&mut self, cx: &mut Context, graph: ControlGraph, dropped: Dropped) {
        self.eras.enter(cx, &self.members.graph, &graph, dropped);
        self.control = graph.ids().map(|id| *id.as_bytes()).collect();
        self.members.set_graph(graph);
        self.members.review_spare_keys();
        // A thief knows the keys in the dropped statements, so they must not be passed on.
        (self.keys, self.epochs, self.waiting, self.early) = Default::default();
        self.take_keys(cx);
        self.removal_delay.end_service(cx, u64::MAX);
        self.clear_index();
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
            Action::Extension {
                kind:
                    SHORTENING | BUNDLE | PART | STORE | RECOVERY_KEY | KEY_LABEL | HUBS | BY_SHARED_INVITATION
                    | GETS_PRESENT | FOR_GUESTS,
                ..
            } => Effect::None,
            Action::Endorse { .. } => Effect::Adds,
            _ => Effect::Any,
        };
        new.iter().filter_map(|id| self.members.graph.get(id)).map(effect).max().unwrap_or(Effect::None)
    }

    /// Takes the keys that statements hold for this device. Returns whether one was new.
    pub(crate) fn take_keys(&mut self, cx: &Context) -> bool {
        self.epochs.read(&self.members.graph);
        let (mut opens_more, had_none) = (false, self.keys.is_empty());
        if had_none {
            for (_, statement) in self.members.graph.epochs() {
                opens_more |= self.keys.take(&cx.key, self.id, &statement.action);
            }
        }
        if !self.keys.is_empty() || cx.is_reader {
            // Epochs of a revoked author do not count. Their keys are still needed: other members
            // wrote with them until they learned of the revocation.
            for statement in self.members.graph.statements() {
                opens_more |= self.keys.take(&cx.key, self.id, &statement.action);
            }
            opens_more |= self.keys.take_bundles(&cx.key, self.id, &self.epochs.bundles);
        }
        if had_none && opens_more && self.members.graph.succession().is_some() {
            // The new root may have lacked the statement that gave this device a key of its era.
            let all = self.keys_of_all_eras(cx);
            self.keys.adopt(all, |id| self.epochs.has(id));
        }
        self.members.look_at_ends(cx);
        self.choose_epoch(cx);
        opens_more
    }

    /// Chooses the epoch to write with.
    pub(crate) fn choose_epoch(&mut self, cx: &Context) {
        let readers = self.members.tolerated_readers().iter().map(|reader| *reader.as_bytes()).collect();
        let (known, revoked) = self.epochs.known(&self.members.graph);
        self.keys.review(cx.now, known, &readers, &revoked);
        self.keys.once_first = self.epochs.once_first();
    }

    /// Returns the keys that the stored statements hold for this device, also the dropped ones.
    pub(crate) fn keys_of_all_eras(&self, cx: &Context) -> Keyring {
        let (mut keys, mut bundles) = (Keyring::default(), Bundles::default());
        for statement in cx.store.statements(&self.id) {
            keys.take(&cx.key, self.id, &statement.action);
            if let Action::Extension { kind: BUNDLE, body } = &statement.action {
                Bundle::from_bytes(body).into_iter().for_each(|bundle| bundles.insert(bundle));
            }
        }
        keys.take_bundles(&cx.key, self.id, &bundles);
        keys
    }

    /// Returns the statements that give a reader in boxes what it got only in bundles. An older
    /// node needs them.
    pub(crate) fn boxes_for_older_node(&self, cx: &mut Context, reader: NodeId) -> Vec<Action> {
        let epochs = self.epochs.only_bundled(&reader).into_iter();
        epochs.filter_map(|id| self.keys.box_of(cx, self.id, id, &[reader])).collect()
    }
}

/// The kind of extension statement that names a part. Its body is the tag of the part, and then its
/// sealed ID and path.
pub(crate) const PART: u8 = 141;
