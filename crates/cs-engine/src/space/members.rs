//! Members: grants and revokes rights, and makes sure that each reader has the keys.
//!
//! Rights are given by control statements. A grant names the grant by which its author may give it.
//! The device that created the space needs none. A revocation (`Cut`) ends a device's grants, and
//! states which of its operations still count.
//!
//! Everything is encrypted with keys of epochs. After a revocation a new epoch begins, and the
//! revoked device gets no key of it. A newcomer gets the keys of all epochs, or only of a new one
//! if it may not read older content. It then sees a file only after the next change of that file,
//! and cannot open earlier documents.
//!
//! If two managers act at the same time, there may be no epoch to write with, or a reader may lack
//! its key (NODE-15). A manager then begins an epoch, or seals the present key for the reader. If
//! the policy restricts older content, it always begins an epoch. Until then, the reader writes
//! nothing.

use std::time::Duration;

use cs_identity::control::{Action, DataFrontier, Draft, Frontier, MAX_FRONTIER_DOCUMENTS, Statement};
use cs_identity::{Area, BlindPath, NodeId, OpId, Rights, SecretKey, Signed};
use cs_transport::wire::Lane;
use minicbor::bytes::ByteVec;

use crate::context::Context;
use crate::fault::Fault;
use crate::space::Space;
use cs_proto::api::Access;
use cs_proto::wire::Message;

/// How long other managers wait for the manager whose statement made a new epoch necessary.
const MEND_KEYS_AFTER: Duration = Duration::from_secs(2);

/// The longest wait before the age of an epoch is checked again. The wall clock may jump, and `now`
/// may stand still while a machine sleeps.
const LOOK_AT_AGE_AFTER: Duration = Duration::from_secs(24 * 60 * 60);

impl Space {
    /// Gives a device access and keys. With `history` it gets the keys of all epochs, otherwise
    /// those of an epoch that begins now. `None` means that the policy of the space decides
    /// (NODE-15). The access ends at `until`, in Unix milliseconds, if that is given.
    ///
    /// # Errors
    /// [`Fault::Forbidden`] if this device may not grant it.
    pub(crate) fn admit(
        &mut self,
        cx: &mut Context,
        who: NodeId,
        access: Access,
        history: Option<bool>,
        until: Option<u64>,
    ) -> Result<(), Fault> {
        self.see_off(cx, who)?;
        if self.replica.members.rights_of(cx, &who).contains(access.rights())
            && self.replica.members.has_until(&who, access.rights(), until)
        {
            return Ok(());
        }
        let grant = match access {
            Access::Manage => self.replica.members.grant_of_manager(&cx.me, who)?,
            _ => {
                let parent = self.replica.members.managing_grant(cx)?;
                let area = Area::new(BlindPath::root(), 0, until.unwrap_or(u64::MAX));
                let (area, rights) = (area.map_err(|_| Fault::Forbidden)?, access.rights());
                Action::Grant { parent, holder: who, area, rights, depth: 0 }
            }
        };
        let mut readers = self.replica.members.readers();
        if !history.unwrap_or_else(|| self.replica.members.gives_history()) && !readers.contains(&who) {
            // The epoch comes before the grant. So every device that knows the newcomer also knows
            // the epoch, and gives the newcomer no older key.
            readers.push(who);
            let epoch = self.replica.keys.next_epoch(cx, self.id, &readers);
            self.state(cx, epoch)?;
            return self.state(cx, grant);
        }
        self.state(cx, grant)?;
        for epoch in self.replica.keys.boxes_for(cx, self.id, &[who]) {
            self.state(cx, epoch)?;
        }
        Ok(())
    }

    /// Admits a machine that stores the space for others. It takes part in the sync, and gets no
    /// key.
    ///
    /// # Errors
    /// [`Fault::Forbidden`] if this device may not grant it.
    pub(crate) fn admit_keeper(&mut self, cx: &mut Context, who: NodeId) -> Result<(), Fault> {
        self.see_off(cx, who)?;
        if self.replica.members.rights_of(cx, &who).contains(Rights::RELAY) {
            return Ok(());
        }
        let parent = self.replica.members.managing_grant(cx)?;
        let (area, rights) = (Area::everything(), Rights::RELAY);
        self.state(cx, Action::Grant { parent, holder: who, area, rights, depth: 0 })
    }

    /// Revokes the old rights of a returning device that had left, or whose access had ended.
    /// Otherwise a manager would revoke it after it joined again.
    fn see_off(&mut self, cx: &mut Context, who: NodeId) -> Result<(), Fault> {
        let is_over = self.replica.members.is_departing(&who) || self.replica.members.ending.has_ended(&who);
        if is_over { self.revoke(cx, who) } else { Ok(()) }
    }

    /// Sets whether newcomers may read what was written before they came.
    ///
    /// # Errors
    /// [`Fault::Forbidden`] if this device may not change it.
    pub(crate) fn give_history(&mut self, cx: &mut Context, given: bool) -> Result<(), Fault> {
        if self.replica.members.gives_history() == given {
            return Ok(());
        }
        let prefix = BlindPath::root();
        let mut policy = self.replica.members.graph.policy_at(&prefix);
        policy.history_for_newcomers = Some(given);
        let mut body = Vec::new();
        policy.encode(&mut body);
        self.state(cx, Action::Policy { prefix, body })
    }

    /// Revokes all rights of a device, and begins an epoch whose key it does not get.
    ///
    /// # Errors
    /// [`Fault::Forbidden`] if this device may not revoke, or if `who` created the space.
    pub(crate) fn revoke(&mut self, cx: &mut Context, who: NodeId) -> Result<(), Fault> {
        self.replica.members.managing_grant(cx)?;
        if self.replica.members.graph.root() == Some(who) {
            return Err(Fault::Forbidden);
        }
        for key in std::iter::once(who).chain(self.replica.members.spare_keys_of(&who)) {
            let frontier = self.frontier_of(cx, &key);
            for grant in self.replica.members.unrevoked_grants_of(&key) {
                self.state(cx, Action::Cut { grant, frontier: frontier.clone(), cascade: false })?;
            }
        }
        self.tell_revoked(cx, who);
        self.rotate(cx)
    }

    /// Sends a peer the statements that prove this device's rights (NODE-3).
    pub(crate) fn show_credentials(&self, cx: &mut Context, peer: NodeId) {
        self.send_open(cx, peer, in_parts(&self.replica.members.graph.credentials(&cx.me)).concat());
    }

    pub(crate) fn send_open(&self, cx: &mut Context, peer: NodeId, credentials: Vec<ByteVec>) {
        let interest =
            (!self.replica.scope.wanted.is_whole()).then(|| self.replica.scope.wanted.to_bytes().into());
        self.links.send(
            cx,
            peer,
            Lane::Control,
            &Message::Open { space: self.id.into(), credentials, interest },
        );
    }

    /// Returns the messages that give a new device all statements, in causal order (NODE-7).
    pub(crate) fn welcome(&self, name: &str, proof: &[u8]) -> Vec<Message> {
        let parts = in_parts(self.replica.members.graph.statements());
        let message = |(left, statements): (usize, Vec<ByteVec>)| Message::Welcome {
            space: self.id.into(),
            name: name.to_owned(),
            statements,
            proof: proof.to_vec(),
            has_more: (left > 0).then_some(true),
        };
        (0..parts.len()).rev().zip(parts).map(message).collect()
    }

    /// Sends a device the statements that revoked it, or that made its grant void. The device gets
    /// nothing else, so only these statements can explain that to its user.
    pub(crate) fn tell_revoked(&self, cx: &mut Context, who: NodeId) {
        let is_theirs = |grant: &OpId| {
            let grant = self.replica.members.graph.get(grant).and_then(|s| s.action.as_grant());
            grant.is_some_and(|g| g.holder == who)
        };
        let cuts = self
            .replica
            .members
            .graph
            .statements()
            .filter(|s| matches!(&s.action, Action::Cut { grant, .. } if is_theirs(grant)));
        let forks = if self.replica.members.has_void_grant(&who) {
            self.replica.members.proof_of_forks()
        } else {
            Vec::new()
        };
        for credentials in in_parts(cuts.chain(forks)) {
            self.send_open(cx, who, credentials);
        }
    }

    /// Begins a new epoch, and gives its key to everybody who may still read.
    pub(crate) fn rotate(&mut self, cx: &mut Context) -> Result<(), Fault> {
        let epoch = self.replica.keys.next_epoch(cx, self.id, &self.replica.members.readers());
        self.state(cx, epoch)
    }

    /// Plans the next check of the keys. It is soon if an epoch or a reader's key is missing, and
    /// otherwise when the epoch is old.
    pub(crate) fn plan_keys(&mut self, cx: &Context) {
        self.keys_at = None;
        if self.replica.members.may_invite(cx).is_err() {
            return;
        }
        let is_lacking = !self.to_see_off(cx).is_empty()
            || self.replica.keys.must_rotate()
            || !self.replica.keys.unserved(&self.replica.members.readers()).is_empty();
        let until_due = self.until_old(cx).map(|left| left.clamp(MEND_KEYS_AFTER, LOOK_AT_AGE_AFTER));
        let after = if is_lacking { Some(MEND_KEYS_AFTER) } else { until_due };
        self.keys_at = after.map(|after| cx.now + after);
    }

    /// Returns the time until this device must replace the present epoch because of its age. `None`
    /// if another device must.
    fn until_old(&self, cx: &Context) -> Option<Duration> {
        let members = self.replica.members.graph.members().into_iter();
        let managers = members.filter(|(_, rights)| rights.contains(Rights::MANAGE));
        let left = self.replica.keys.until_old(cx, &managers.map(|(who, _)| *who.as_bytes()).collect())?;
        Some(left.max(self.caution_left(cx)))
    }

    /// Begins the epoch that is due, or gives the key of the present one to readers who lack it
    /// (NODE-15).
    pub(crate) fn mend_keys(&mut self, cx: &mut Context) {
        if self.keys_at.is_none_or(|at| at > cx.now) {
            return;
        }
        // If the disk refuses the statement, this is tried again after the next statement, or after
        // a day.
        self.keys_at = Some(cx.now + LOOK_AT_AGE_AFTER);
        // A device that may not sign yet checks again once it may.
        if self.replica.keys.is_empty()
            || self.replica.members.may_invite(cx).is_err()
            || !self.is_caught_up(cx)
        {
            self.keys_at = None;
            return;
        }
        for who in self.to_see_off(cx) {
            // If this fails, it is tried again at the next check.
            let _ = self.revoke(cx, who);
        }
        let readers = self.replica.members.readers();
        let is_old = self.until_old(cx).is_some_and(|left| left.is_zero());
        let unserved = self.replica.keys.unserved(&readers);
        let action = if self.replica.keys.must_rotate()
            || is_old
            || !unserved.is_empty() && !self.replica.members.gives_history()
        {
            Some(self.replica.keys.next_epoch(cx, self.id, &readers))
        } else if unserved.is_empty() {
            None
        } else {
            self.replica.keys.box_for(cx, self.id, &unserved)
        };
        match action {
            Some(action) => drop(self.state(cx, action)),
            None => self.plan_keys(cx),
        }
    }

    /// Returns which operations of a device still count after its revocation: all that this node
    /// has now. If their list is too long or incomplete, a cut-off time is given instead (NODE-41).
    fn frontier_of(&self, cx: &Context, who: &NodeId) -> Vec<(NodeId, Frontier)> {
        let ends = self.replica.log_ends(cx, *who);
        let is_complete = ends.is_some() && self.replica.scope.known.is_whole();
        let ends = ends.unwrap_or_default();
        let data = if ends.len() <= MAX_FRONTIER_DOCUMENTS && is_complete {
            DataFrontier::Listed(ends)
        } else {
            // The device's clock may be ahead of this one.
            let last = ends.iter().filter_map(|(_, end)| self.replica.stored_operation(cx, &end.id));
            let times = last.filter(|last| !cx.is_future(last.clock)).map(|last| last.unix_ms());
            DataFrontier::ClaimedBefore(times.fold(cx.unix_ms(), u64::max) + 1)
        };
        vec![(*who, self.replica.members.graph.frontier_of(who, data))]
    }

    /// Signs a control statement with this device's key, applies it, and sends it to peers.
    pub(crate) fn state(&mut self, cx: &mut Context, action: Action) -> Result<(), Fault> {
        self.check_not_restored()?;
        let key = cx.secret.clone();
        self.state_by(cx, &key, action)
    }

    /// Signs a control statement with another key, applies it, and sends it to peers.
    pub(crate) fn state_by(
        &mut self,
        cx: &mut Context,
        key: &SecretKey,
        action: Action,
    ) -> Result<(), Fault> {
        let draft = self.replica.members.graph.next_draft(key.node_id(), action, cx.unix_ms());
        self.sign_statement(cx, key, draft)
    }

    pub(crate) fn sign_statement(
        &mut self,
        cx: &mut Context,
        key: &SecretKey,
        draft: Draft,
    ) -> Result<(), Fault> {
        let signed = Statement::sign(key, draft).map_err(|_| Fault::TooLarge)?;
        self.add_statement(cx, signed.clone())?;
        self.spread_statement(cx, signed.bytes());
        Ok(())
    }
}

/// Divides statements into lists that each fit into a message.
fn in_parts<'a>(statements: impl IntoIterator<Item = &'a Signed<Statement>>) -> Vec<Vec<ByteVec>> {
    /// Leaves room for the other fields of a message of 1 MiB.
    const MAX_BYTES: usize = 1000 << 10;
    /// The most bytes that CBOR adds to each statement.
    const FRAME: usize = 5;
    let (mut parts, mut room) = (Vec::<Vec<ByteVec>>::new(), 0);
    for statement in statements {
        let (size, bytes) = (statement.bytes().len() + FRAME, statement.bytes().to_vec().into());
        match parts.last_mut().filter(|_| size <= room) {
            Some(part) => part.push(bytes),
            None => {
                parts.push(vec![bytes]);
                room = MAX_BYTES;
            }
        }
        room = room.saturating_sub(size);
    }
    parts
}
