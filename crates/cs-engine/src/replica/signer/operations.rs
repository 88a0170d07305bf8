//! Turns this device's edits into operations: encrypts and signs them.
//!
//! An operation names everything that its author had seen. These are the versions that it replaces,
//! the author's last operation in the document, and the newest control statements. Other nodes
//! judge it by these.

use cs_folder::RelPath;
use cs_identity::control::OpFacts;
use cs_identity::{BlindPath, OpId, Rights, Signed};
use cs_store::{MAX_SEALED, Operation};

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::replica::Replica;
use crate::replica::body::{Body, KIND_FILE};
use crate::replica::keys::document_id;
use crate::replica::signer::Signer;

impl Signer {
    /// Encrypts and signs an operation. If something that it names is later than `clock`, its time
    /// is moved past that. Also returns the operation before it in its log.
    pub(crate) fn sign(
        &self,
        cx: &Context,
        replica: &Replica,
        path: BlindPath,
        (body, epoch_limit): (&Body, Option<u64>),
        deps: Vec<OpId>,
        clock: u64,
    ) -> Result<(Signed<Operation>, Option<OpFacts>), Fault> {
        let (epoch, key) = replica.keys.writing_up_to(epoch_limit).ok_or(Fault::NoKey)?;
        let (document, deps) = (document_id(body.kind(), &path), replica.eras.dropped.behind(deps));
        let signing = self.signing_key(cx, replica, document);
        let author = signing.node_id();
        let grant = replica
            .members
            .graph
            .grant_for(&author, &path, cx.unix_ms(), Rights::WRITE)
            .ok_or(Fault::Forbidden)?;
        let last = replica.log_end_near(cx, (author, document), &deps)?;
        let previous = last.and_then(|last| replica.stored_operation(cx, &last.id));
        let before = replica.latest(cx, &deps).max(previous.as_ref().map(|previous| previous.clock));
        let clock = before.map_or(clock, |before| clock.max(before + 1));
        let mut operation = Operation {
            space: replica.id,
            path,
            document,
            author,
            seq: last.map_or(0, |last| last.seq + 1),
            backlink: last.map(|last| last.id),
            deps,
            clock,
            grant,
            control_heads: replica.members.graph.heads(),
            epoch,
            sealed: Vec::new(),
        };
        let plain = body.encode();
        if plain.len() + cs_crypto::epoch::OPERATION_OVERHEAD > MAX_SEALED {
            return Err(Fault::TooLarge);
        }
        operation.sealed = cs_crypto::epoch::seal_operation(&key, &operation.aad(), &plain);
        let signed = signing.sign_operation(&operation)?;
        let previous = previous.map(|previous| previous.facts(previous.id()));
        Ok((signed, previous))
    }

    /// Returns the time for the operation of a draft: that of the edit. There are two exceptions:
    /// this device signed a later operation and forgot it, or its clock was wrong.
    pub(crate) fn clock_of_draft(
        &self,
        cx: &mut Context,
        replica: &Replica,
        path: &RelPath,
        deps: &[OpId],
        clock: u64,
    ) -> Result<u64, Fault> {
        let blind = replica.keys.blind(path).ok_or(Fault::NoKey)?.map_err(|_| Fault::TooLarge)?;
        let last = self.own_end(cx, replica, document_id(KIND_FILE, &blind)).map(|last| last.id);
        let before = deps.iter().chain(&last).filter_map(|id| replica.stored_operation(cx, id));
        let is_sound = clock >> 16 <= cx.unix_ms() && before.map(|op| op.clock).max() < Some(clock);
        Ok(if is_sound { clock } else { cx.tick() })
    }
}
