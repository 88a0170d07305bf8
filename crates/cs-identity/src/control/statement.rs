//! Drafts, signs and decodes control statements (rule ID-10). `action.rs` has their bodies.

#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::indexing_slicing))]

use alloc::vec::Vec;

use thiserror::Error;

use super::action::{Action, ascending, take_op_id};
use crate::area::TIME_END_MS;
use crate::clone::Sequenced;
use crate::id::{OpId, SpaceId};
use crate::node_id::NodeId;
use crate::secret_key::SecretKey;
use crate::signature::{Domain, Signature};
use crate::signed::{Signable, Signed};
use crate::wire::{self, DecodeError};

/// Maximum bytes of a statement without its signature. With its frame it fits into one message of
/// the transport (1 MiB).
pub const MAX_STATEMENT_BYTES: usize = 900 * 1024;
/// Maximum number of heads that a statement or operation names. Any further heads remain heads of
/// the graph, so a later statement names them.
pub const MAX_HEADS: usize = 64;

/// The domain of guardians' co-signatures under a recovery.
pub(crate) const COSIGNED: Domain = Domain::new("CosmicSync control recovery v1");

const VERSION: u8 = 1;
/// Sequence numbers are below this, far from an overflow.
const SEQ_END: u64 = 1 << 48;

/// A control statement. Its author signs it, every member gets it, and it is never encrypted.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Statement {
    /// The space; `None` for the genesis, whose ID is the space's ID.
    pub space: Option<SpaceId>,
    /// The device that signs the statement.
    pub author: NodeId,
    /// Counts the author's statements in this space from 0.
    pub seq: u64,
    /// The author's previous statement; `None` for the first.
    pub backlink: Option<OpId>,
    /// The heads of the graph that the author saw, ascending, without the backlink.
    pub heads: Vec<OpId>,
    /// The author's clock in milliseconds since 1970; never less than in its previous statement.
    pub unix_ms: u64,
    /// The effect of the statement, such as a grant or a revocation.
    pub action: Action,
}

/// A statement without author and signature. [`Draft::genesis`] and
/// [`super::ControlGraph::next_draft`] make drafts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Draft {
    /// As in [`Statement`].
    pub space: Option<SpaceId>,
    /// As in [`Statement`].
    pub seq: u64,
    /// As in [`Statement`].
    pub backlink: Option<OpId>,
    /// As in [`Statement`].
    pub heads: Vec<OpId>,
    /// As in [`Statement`].
    pub unix_ms: u64,
    /// As in [`Statement`].
    pub action: Action,
}

impl Draft {
    /// The first statement of a new space.
    pub const fn genesis(nonce: [u8; 16], unix_ms: u64) -> Self {
        Self {
            space: None,
            seq: 0,
            backlink: None,
            heads: Vec::new(),
            unix_ms,
            action: Action::Genesis { nonce },
        }
    }

    /// The statement that `author` would sign. Send it to the other guardians for
    /// [`Statement::cosign`].
    pub fn proposed_by(self, author: NodeId) -> Statement {
        let Self { space, seq, backlink, mut heads, unix_ms, mut action } = self;
        heads.sort_unstable();
        action.normalise();
        Statement { space, author, seq, backlink, heads, unix_ms, action }
    }
}

/// Every replica would refuse the draft. The decoder's error gives the reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("not a valid statement: {0}")]
pub struct DraftError(pub DecodeError);

impl Statement {
    /// Signs a draft. Lists are sorted; nothing else is changed.
    ///
    /// # Errors
    /// [`DraftError`] if it is too long, out of range or lists something twice.
    pub fn sign(key: &SecretKey, draft: Draft) -> Result<Signed<Self>, DraftError> {
        let statement = draft.proposed_by(key.node_id());
        let mut bytes = Vec::new();
        statement.encode(&mut bytes);
        if bytes.len() > Self::MAX_LEN {
            return Err(DraftError(DecodeError::TooLong));
        }
        wire::whole(&bytes, Self::decode).map_err(DraftError)?;
        Ok(Signed::sign(key, statement))
    }

    /// Signs a guardian's agreement to exactly this recovery by exactly this author (rule ID-32).
    /// The result goes into [`Action::Recover`]. The agreement cannot be withdrawn.
    ///
    /// The guardian gets the statement from its author, and decodes it with [`Signable::decode`]. A
    /// person should read the statement before agreeing.
    pub fn cosign(&self, guardian: &SecretKey) -> Signature {
        guardian.sign(COSIGNED, &self.to_cosign())
    }

    /// The encoding without co-signatures.
    pub(crate) fn to_cosign(&self) -> Vec<u8> {
        let mut bare = self.clone();
        if let Action::Recover { cosigned, .. } = &mut bare.action {
            cosigned.clear();
        }
        let mut bytes = Vec::new();
        bare.encode(&mut bytes);
        bytes
    }

    /// Checks how the fields fit together (rule ID-10).
    pub(crate) fn check(&self) -> Result<(), DecodeError> {
        let genesis = self.space.is_none();
        let mut last = None;
        for head in &self.heads {
            ascending(last, head)?;
            last = Some(head);
        }
        if self.backlink.is_some_and(|backlink| self.heads.contains(&backlink)) {
            return Err(DecodeError::NotCanonical);
        }
        // Every statement except the genesis builds on at least one other.
        let saw_nothing = self.heads.is_empty() && self.backlink.is_none();
        let bounded = self.seq < SEQ_END && self.unix_ms < TIME_END_MS && self.heads.len() <= MAX_HEADS;
        let placed = (self.seq > 0) == self.backlink.is_some() && genesis == saw_nothing;
        if bounded && placed { Ok(()) } else { Err(DecodeError::OutOfRange) }
    }
}

impl Signed<Statement> {
    /// The space that the statement belongs to. For a genesis, the space that it creates.
    pub fn space(&self) -> SpaceId {
        self.value().space.unwrap_or_else(|| self.id().into())
    }
}

/// Rule ID-10: version, kind, space, author, sequence, backlink, heads, time, body.
impl Signable for Statement {
    type Error = DecodeError;

    const DOMAIN: Domain = Domain::new("CosmicSync control statement v1");
    const MAX_LEN: usize = MAX_STATEMENT_BYTES;

    fn signer(&self) -> NodeId {
        self.author
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.push(VERSION);
        out.push(self.action.kind());
        if let Some(space) = &self.space {
            out.extend_from_slice(space.as_bytes());
        }
        out.extend_from_slice(self.author.as_bytes());
        wire::put_varint(out, self.seq);
        if let Some(backlink) = &self.backlink {
            out.extend_from_slice(backlink.as_bytes());
        }
        wire::put_varint(out, self.heads.len() as u64);
        for head in &self.heads {
            out.extend_from_slice(head.as_bytes());
        }
        wire::put_varint(out, self.unix_ms);
        wire::put_within(out, |body| self.action.encode(body));
    }

    fn decode(input: &mut &[u8]) -> Result<Self, DecodeError> {
        wire::take_version(input, VERSION)?;
        let kind = wire::take_u8(input)?;
        let genesis = Action::is_genesis_kind(kind);
        let space = if genesis { None } else { Some(SpaceId::from_bytes(wire::take_array(input)?)) };
        let author = wire::take_node_id(input)?;
        let seq = wire::take_varint(input)?;
        if genesis && seq > 0 {
            return Err(DecodeError::OutOfRange);
        }
        let backlink = if seq > 0 { Some(take_op_id(input)?) } else { None };
        let heads = take_heads(input)?;
        let unix_ms = wire::take_varint(input)?;
        let body = wire::take_bytes(input, Self::MAX_LEN)?;
        let action = Action::from_body(kind, body)?;
        let statement = Self { space, author, seq, backlink, heads, unix_ms, action };
        statement.check()?;
        Ok(statement)
    }
}

impl Sequenced for Statement {
    fn log(&self) -> Option<[u8; 32]> {
        // An author may create many spaces. Their genesis statements all have number 0, and do not
        // contradict each other.
        self.space.map(|space| *space.as_bytes())
    }

    fn seq(&self) -> u64 {
        self.seq
    }

    fn backlink(&self) -> Option<OpId> {
        self.backlink
    }
}

pub(crate) fn take_heads(input: &mut &[u8]) -> Result<Vec<OpId>, DecodeError> {
    let count = wire::take_count(input, MAX_HEADS, 32)?;
    (0..count).map(|_| take_op_id(input)).collect()
}
