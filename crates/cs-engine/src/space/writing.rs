//! Turns this device's edits into operations: encrypts, signs, stores and applies them, and sends
//! them to others.
//!
//! An operation names everything that its author had seen. These are the versions that it replaces,
//! the author's last operation in the document, and the newest control statements. Other nodes
//! judge it by these.

use cs_identity::{OpId, Rights};
use cs_store::{MAX_SEALED, Operation};

use crate::context::Context;
use crate::fault::Fault;
use crate::pruning;
use crate::replica::body::Body;
use crate::replica::drafts::Edit;
use crate::replica::keys::document_id;
use crate::space::Space;
use cs_folder::FileVersion;

impl Space {
    /// Writes a version of a file, directory or link. It becomes an operation, or a draft while
    /// this device may not sign (NODE-16).
    ///
    /// # Errors
    /// [`Fault::Forbidden`] if this device may not write there. Nothing changed then.
    pub(crate) fn write(
        &mut self,
        cx: &mut Context,
        file: FileVersion,
        deps: Vec<OpId>,
    ) -> Result<OpId, Fault> {
        if !self.may_sign(cx) {
            return self.draft(cx, Edit::File(file), deps);
        }
        self.sign(cx, Body::File(file), deps)
    }

    /// Encrypts, signs, stores and sends an operation of this device, with the present time.
    pub(crate) fn sign(&mut self, cx: &mut Context, body: Body, deps: Vec<OpId>) -> Result<OpId, Fault> {
        let clock = cx.tick();
        self.sign_at(cx, body, deps, clock)
    }

    /// Does the same as [`Self::sign`] with a given time. If something that the operation names is
    /// later, the time is moved past it.
    pub(crate) fn sign_at(
        &mut self,
        cx: &mut Context,
        body: Body,
        deps: Vec<OpId>,
        clock: u64,
    ) -> Result<OpId, Fault> {
        let body = match body {
            Body::File(file) => Body::File(pruning::stating_access(&self.replica, &self.tree, file, &deps)),
            body => body,
        };
        let path = self.replica.keys.blind(body.path()).ok_or(Fault::NoKey)?.map_err(|_| Fault::TooLarge)?;
        if self.replica.keys.must_rotate() && self.replica.members.may_invite(cx).is_ok() {
            self.rotate(cx)?;
        }
        let (epoch, key) = self.replica.keys.writing().ok_or(Fault::NoKey)?;
        let document = document_id(body.kind(), &path);
        let secret = self.signing_key(cx, document);
        let author = secret.node_id();
        let grant = self
            .replica
            .members
            .graph
            .grant_for(&author, &path, cx.unix_ms(), Rights::WRITE)
            .ok_or(Fault::Forbidden)?;
        let last = self.replica.log_end(cx, author, document)?;
        let previous = last.and_then(|last| self.replica.stored_operation(cx, &last.id));
        let before = self.replica.latest(cx, &deps).max(previous.as_ref().map(|previous| previous.clock));
        let clock = before.map_or(clock, |before| clock.max(before + 1));
        let mut operation = Operation {
            space: self.id,
            path,
            document,
            author,
            seq: last.map_or(0, |last| last.seq + 1),
            backlink: last.map(|last| last.id),
            deps,
            clock,
            grant,
            control_heads: self.replica.members.graph.heads(),
            epoch,
            sealed: Vec::new(),
        };
        let plain = body.encode();
        if plain.len() + cs_crypto::epoch::OPERATION_OVERHEAD > MAX_SEALED {
            return Err(Fault::TooLarge);
        }
        operation.sealed = cs_crypto::epoch::seal_operation(&key, &operation.aad(), &plain);
        let signed = operation.sign(&secret).map_err(|_| Fault::TooLarge)?;
        let previous = previous.map(|previous| previous.facts(previous.id()));
        self.keep_operation(cx, &signed, previous.as_ref(), Some(body))?;
        self.spread_operation(cx, signed.bytes());
        Ok(signed.id())
    }
}
