//! Signs and takes control statements, and updates everything that depends on them.

use std::time::Duration;

use cs_identity::control::{Action, Draft, Statement};
use cs_identity::{Area, NodeId, OpId, Rights, Signed};
use cs_proto::wire::ABILITY_BUNDLES;
use minicbor::bytes::ByteVec;

use crate::backup::stores;
use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::key::Key;
use crate::files::gate::Instruction;
use crate::replica::members::admission::Admission;
use crate::replica::members::latecomers;
use crate::replica::members::{admission, epochs, present};
use crate::replica::replication::credentials;
use crate::replica::replication::live::News;
use crate::replica::signer::spare_keys::{self, naming};
use crate::replica::statements::Effect;
use crate::space::operations::note_all_again;
use crate::space::{Space, guests, succession};

impl Space {
    /// Checks and takes control statements. Returns whether any was new, and the first fault. A bad
    /// statement does not stop the good ones. What depends on them is updated once for all, since
    /// that may read the whole history.
    pub(crate) fn take_statements(&mut self, cx: &mut Context, all: &[ByteVec]) -> (bool, Result<(), Fault>) {
        let (before, were_void) =
            (self.replica.members.graph.len(), credentials::void_peers(&self.replica, &self.links));
        let insert = |bytes: &ByteVec| {
            let Some(signed) = self.replica.verify_statement(bytes)? else { return Ok(()) };
            if self.replica.members.is_own(&signed.author) {
                self.signer.forgot_past();
            }
            self.replica.members.insert(signed)
        };
        let fault = all.iter().map(insert).fold(Ok(()), Result::and);
        // Only now may it be known that a peer was admitted by a device that was being revoked.
        for peer in credentials::void_peers(&self.replica, &self.links).difference(&were_void) {
            credentials::tell_revoked(cx, &self.replica, &self.links, *peer);
        }
        (self.replica.members.graph.len() > before, self.absorb_statements(cx, before).and(fault))
    }

    /// Signs a control statement with this device's key, applies it, and sends it to peers.
    pub(crate) fn state(&mut self, cx: &mut Context, action: Action) -> Result<(), Fault> {
        self.signer.check_not_restored()?;
        let key = cx.key.clone();
        self.state_by(cx, &key, action)
    }

    /// Signs a control statement with another key, applies it, and sends it to peers.
    pub(crate) fn state_by(&mut self, cx: &mut Context, key: &Key, action: Action) -> Result<(), Fault> {
        let draft = self.replica.members.graph.next_draft(key.node_id(), action, cx.unix_ms());
        self.sign_statement(cx, key, draft)
    }

    /// Signs several control statements with one key, applies them together, and sends them.
    pub(crate) fn state_all(
        &mut self,
        cx: &mut Context,
        key: &Key,
        mut actions: impl Iterator<Item = Action>,
    ) -> Result<(), Fault> {
        let before = self.replica.members.graph.len();
        let signed = actions.try_for_each(|action| {
            let draft = self.replica.members.graph.next_draft(key.node_id(), action, cx.unix_ms());
            let signed = key.sign_statement(draft)?;
            self.replica.members.insert(signed)
        });
        self.absorb_statements(cx, before)?;
        let new = Vec::from_iter(self.replica.members.graph.statements().skip(before));
        if self.neighbours.is_large() || !credentials::show_to_all(cx, &self.replica, &self.links, &new) {
            for statement in new {
                self.broadcast.publish(cx, &mut self.links, &self.neighbours, News::Statement(statement));
            }
        }
        signed
    }

    pub(super) fn sign_statement(&mut self, cx: &mut Context, key: &Key, draft: Draft) -> Result<(), Fault> {
        let signed = key.sign_statement(draft)?;
        self.add_statement(cx, signed.clone())?;
        self.broadcast.publish(cx, &mut self.links, &self.neighbours, News::Statement(&signed));
        self.changed(cx.now);
        Ok(())
    }

    /// Takes a statement that this device has just signed.
    pub(crate) fn add_statement(&mut self, cx: &mut Context, signed: Signed<Statement>) -> Result<(), Fault> {
        let before = self.replica.members.graph.len();
        self.replica.members.insert(signed)?;
        self.absorb_statements(cx, before)
    }

    /// Stores the new statements if the graph has more than `before` now, and updates links, keys
    /// and verdicts.
    fn absorb_statements(&mut self, cx: &mut Context, before: usize) -> Result<(), Fault> {
        if self.replica.members.graph.len() == before {
            return Ok(());
        }
        let new = &self.replica.store_new_statements(cx)?;
        new.iter().for_each(|id| self.keepers.note_stored(cx.now, *id));
        let is_own = |id: &OpId| self.replica.members.graph.get(id).is_some_and(|it| it.author == cx.me);
        cx.is_stamp_due |= new.iter().any(is_own);
        let had_keys = !self.replica.keys.is_empty();
        let could_write = self.replica.keys.writing().is_some();
        let opens_more = self.replica.take_keys(cx);
        self.rotation.plan(cx, &self.replica, &self.links);
        self.signer.sign_soon(cx, &self.replica);
        if !had_keys && !self.replica.keys.is_empty() {
            // A damaged log had lost the keys, and other members sent them again. The folder could
            // not open without them.
            self.replica.load_operation_keys(cx);
            self.files.open(cx, &self.replica, false);
        } else if !could_write && self.replica.keys.writing().is_some() {
            // Edits that had to wait for a key are found by a new scan.
            self.files.paths.clear_failures();
            self.tell_folder(cx, Instruction::scan(None));
        }
        if self.replica.has_extension(new) {
            self.replica.members.review_spare_keys();
            self.signer.endorse_soon(cx, &self.replica);
        }
        succession::take_back_dropped(self, cx, new);
        let is_shortened = self.pruning.review(cx, &mut self.replica);
        if is_shortened {
            note_all_again(self, cx);
            cx.store.examine_soon();
        }
        self.keepers.review_hold(cx, &mut self.replica);
        self.changed(cx.now);
        for peer in self.links.peers() {
            self.review_link(cx, peer);
        }
        for statement in new.iter().filter_map(|id| self.replica.members.graph.get(id)) {
            self.seen.doubt_new_readers(statement, &self.id, cx);
            if had_keys {
                admission::note_new_member(cx, &self.id, statement);
            }
        }
        let effect = self.replica.effect(new, opens_more);
        if effect > Effect::None {
            // Other versions may count now.
            self.seen.doubt_from(0, &self.id, cx);
            self.replica.unread.want_all_again(cx, &self.id);
        }
        if effect == Effect::Any || is_shortened {
            self.files.old_versions.age_max = None;
            self.keepers.heed_revoked(cx, &self.replica);
            self.rebuild(cx);
        } else if effect == Effect::Adds {
            // An endorsement only adds content, so a short delay does no harm.
            self.rebuild_soon(cx);
            self.signer.let_others_endorse(cx, &self.replica);
        }
        // Operations that waited for these statements, or for removed versions, are tried again.
        // Each may then wait for something else.
        let gone = self.replica.waiting.missing().filter(|id| self.replica.prune_list.may_be_gone(id));
        let arrived: Vec<OpId> = new.iter().copied().chain(gone).collect();
        arrived.into_iter().map(|id| self.release(cx, id)).fold(Ok(()), Result::and)
    }

    /// Admits a device or a keeper. See [`admission::admit_device`].
    pub(crate) fn admit(&mut self, cx: &mut Context, who: NodeId, admission: Admission) -> Result<(), Fault> {
        let Admission { access, history, gets_present, until, is_by_shared_invitation } = admission;
        let members = &self.replica.members;
        let is_late = members.is_latecomer(&who) && members.is_member(&who);
        if members.is_departing(&who) || members.ending.has_ended(&who) || is_late {
            // Otherwise a manager would revoke the device after it joined again.
            self.revoke(cx, who)?;
        }
        let actions = match access {
            Some(access) => admission::admit_device(cx, &self.replica, who, access, history, until)?,
            None => admission::admit_keeper(cx, &self.replica, who)?,
        };
        actions.first().map_or(Ok(()), |_| self.signer.check_not_restored())?;
        let is_new_reader = access.is_some() && !actions.is_empty();
        let mark = (is_new_reader && is_by_shared_invitation).then(|| latecomers::mark(who));
        let marks = mark.into_iter().chain((is_new_reader && gets_present).then(|| present::mark(who)));
        let declares =
            is_new_reader && guests::present::is_directory(self) && !self.replica.members.is_for_guests();
        let declaration = declares.then(|| Action::Extension { kind: present::FOR_GUESTS, body: Vec::new() });
        self.state_all(cx, &cx.key.clone(), declaration.into_iter().chain(marks).chain(actions))?;
        let of_stores =
            if is_new_reader { stores::inform_newcomer(cx, &self.replica, who) } else { Vec::new() };
        of_stores.into_iter().try_for_each(|action| self.state(cx, action))
    }

    /// Revokes all rights of a device, and begins an epoch whose key it does not get.
    ///
    /// # Errors
    /// [`Fault::Forbidden`] if this device may not revoke, or if `who` created the space.
    pub(crate) fn revoke(&mut self, cx: &mut Context, who: NodeId) -> Result<(), Fault> {
        for cut in admission::revoke(cx, &self.replica, who)? {
            self.state(cx, cut)?;
        }
        credentials::tell_revoked(cx, &self.replica, &self.links, who);
        self.rotate(cx)
    }

    /// Begins a new epoch, and gives its key to everybody who may still read.
    pub(super) fn rotate(&mut self, cx: &mut Context) -> Result<(), Fault> {
        let epoch = self.replica.keys.next_epoch(cx, self.id, &self.replica.members.staying_readers());
        self.state(cx, epoch)
    }

    /// Begins the epoch that is due, or gives the key of the present one to readers who lack it
    /// (NODE-15).
    pub(super) fn mend_keys(&mut self, cx: &mut Context) {
        if !self.rotation.begin_check(cx, &self.replica, self.signer.has_caught_up()) {
            return;
        }
        for who in self.replica.members.to_see_off(cx, &self.links) {
            // If this fails, it is tried again at the next check.
            let _ = self.revoke(cx, who);
        }
        match epochs::due_epoch(cx, &self.replica) {
            Some(action) => drop(self.state(cx, action)),
            None => {
                // If this fails, it is tried again at the next check.
                let _ = epochs::with_gap(&self.replica).map(|reader| hand_over_keys(cx, self, reader));
                self.rotation.plan(cx, &self.replica, &self.links);
            }
        }
    }

    /// Updates the rights of all links after somebody's access has ended. A manager then revokes
    /// these members.
    pub(crate) fn end_access(&mut self, cx: &mut Context) {
        if !self.replica.members.look_at_ends(cx) {
            return;
        }
        self.replica.choose_epoch(cx);
        self.links.peers().into_iter().for_each(|peer| self.review_link(cx, peer));
        self.changed(cx.now);
        self.rotation.plan(cx, &self.replica, &self.links);
    }

    /// Endorses the content of forked logs that no other writer has endorsed yet (NODE-19).
    pub(super) fn endorse(&mut self, cx: &mut Context) {
        let Some(mut turn) = self.signer.begin_turn(cx, &self.replica) else { return };
        let lacks_key = self.signer.lacks_endorser(cx, &self.replica, &turn);
        let retry_at = if lacks_key { self.get_spare_key(cx) } else { None };
        for (operation, key) in self.signer.endorsements(cx, &self.replica, &mut turn) {
            if self.state_by(cx, &key, Action::Endorse { operation }).is_ok() {
                turn.note_endorsed(operation);
            }
        }
        self.signer.end_turn(cx, turn, retry_at);
    }

    /// Admits a new spare key of this device, or asks a manager to. Returns when to try again if
    /// that did not help. `None` if this device may not write.
    pub(super) fn get_spare_key(&mut self, cx: &mut Context) -> Option<Duration> {
        let (key, retry_at) = self.signer.next_spare_key(cx, &mut self.replica)?;
        if let Some(key) = key
            && self.admit_spare_key(cx, cx.me, key).is_err()
        {
            spare_keys::ask_manager(cx, &self.replica, &self.links, key);
        }
        Some(retry_at)
    }

    /// Grants a spare key the right to write wherever its device may write.
    pub(super) fn admit_spare_key(
        &mut self,
        cx: &mut Context,
        device: NodeId,
        key: NodeId,
    ) -> Result<(), Fault> {
        let area = spare_keys::area_of(&self.replica, device, key)?;
        let issuer = self.issuer(cx)?;
        let parent = self.replica.members.graph.grants_of(&issuer.node_id()).first().map(|(grant, _)| *grant);
        self.state_by(cx, &issuer, naming(key, device))?;
        let grant = Action::Grant { parent, holder: key, area, rights: Rights::WRITE, depth: 0 };
        self.state_by(cx, &issuer, grant)
    }

    /// Returns this manager's first issuer that still counts. Admits the next one if none does.
    pub(crate) fn issuer(&mut self, cx: &mut Context) -> Result<Key, Fault> {
        let parent = self.replica.members.issuing_grant_of(&cx.me)?;
        let key = cx.key.clone();
        for number in 0..=u8::MAX {
            let issuer = cx.key.issuer(self.id, number);
            let holder = issuer.node_id();
            if !self.replica.members.is_spare_key(&holder) {
                let draft = spare_keys::repeatable(cx.me, &self.replica, parent, naming(holder, cx.me));
                self.sign_statement(cx, &key, draft)?;
            }
            if !self.replica.members.ever_had(&holder, Rights::WRITE) {
                let (area, rights) = (Area::everything(), Rights::WRITE);
                let grant = Action::Grant { parent, holder, area, rights, depth: 1 };
                let draft = spare_keys::repeatable(cx.me, &self.replica, parent, grant);
                self.sign_statement(cx, &key, draft)?;
            }
            if self.replica.members.may_state(cx, &holder) {
                return Ok(issuer);
            }
        }
        Err(Fault::Forbidden)
    }
}

/// Gives a reader the keys of all epochs.
fn hand_over_keys(cx: &mut Context, space: &mut Space, reader: NodeId) -> Result<(), Fault> {
    let keys = space.replica.keys.hand_over(cx, space.id, &space.replica.epochs.bundles, reader);
    space.state_all(cx, &cx.key.clone(), keys.into_iter())?;
    if space.seen.without(ABILITY_BUNDLES).any(|older| older == reader) {
        let boxes = space.replica.boxes_for_older_node(cx, reader);
        space.state_all(cx, &cx.key.clone(), boxes.into_iter())?;
    }
    Ok(())
}
