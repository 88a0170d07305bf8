//! Attestations: one key states that another key belongs to a person (rule ID-23).

#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::indexing_slicing))]

use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::fmt;

use thiserror::Error;

use crate::area::TIME_END_MS;
use crate::id::OpId;
use crate::name;
use crate::node_id::NodeId;
use crate::secret_key::SecretKey;
use crate::signature::Domain;
use crate::signed::{Signable, Signed};
use crate::wire::{self, DecodeError};

/// Sequence numbers and times are below this, far from an overflow.
const SEQ_END: u64 = 1 << 48;
const VERSION: u8 = 1;
/// The first optional claim. Unknown claims from this number on are kept, and lower ones are
/// refused (rule ID-23).
const FIRST_OPTIONAL: u8 = 128;

/// The claim about the subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Attested {
    /// The key belongs to a person, and the issuer attested no other key of that person.
    Person,
    /// An optional claim of a later version, from 128 on. It is kept and forwarded, and gives no
    /// trust.
    Extension(u8),
}

/// How sure the issuer is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Level {
    /// Withdraws an earlier attestation.
    Withdrawn,
    /// Carries a quarter of the trust of a full attestation. Several marginal attestations together
    /// can introduce a person.
    Marginal,
    /// Carries full trust. One such attestation from a full introducer is enough to introduce a
    /// person.
    Full,
}

impl Level {
    /// The share of trust that flows along an attestation of this level, relative to the issuer's
    /// other attestations.
    pub(crate) const fn weight(self) -> u8 {
        match self {
            Self::Withdrawn => 0,
            Self::Marginal => 1,
            Self::Full => 4,
        }
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Withdrawn => "withdrawn",
            Self::Marginal => "marginal",
            Self::Full => "full",
        })
    }
}

/// A signed statement of one key about another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attestation {
    /// The issuer: a key of a person, or a device that belongs to nobody.
    pub issuer: NodeId,
    /// The key that the attestation is about.
    pub subject: NodeId,
    /// The issuer's claim about the subject.
    pub claim: Attested,
    /// How sure the issuer is.
    pub level: Level,
    /// Goes up with each attestation of the same issuer, subject and claim. Only the attestation
    /// with the highest number counts.
    pub seq: u64,
    /// The start, in milliseconds since 1970. The attestation does not count before.
    pub unix_ms: u64,
    /// The first time at which the attestation no longer counts, in milliseconds since 1970;
    /// `u64::MAX` for no end.
    pub until_ms: u64,
    /// The issuer's name for the subject. To others it is only a suggestion.
    pub name: Option<String>,
}

/// The attestation cannot be encoded. The decoder's error gives the reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("not a valid attestation: {0}")]
pub struct AttestationError(pub DecodeError);

impl Attestation {
    /// Signs an attestation with the key of its issuer.
    ///
    /// # Errors
    /// [`AttestationError`] if a number is out of range, the name is invalid, or the issuer attests
    /// itself.
    pub fn sign(key: &SecretKey, attestation: Self) -> Result<Signed<Self>, AttestationError> {
        if attestation.issuer != key.node_id() {
            return Err(AttestationError(DecodeError::BadNodeId));
        }
        let mut bytes = Vec::new();
        attestation.encode(&mut bytes);
        if wire::whole(&bytes, Self::decode).map_err(AttestationError)? != attestation {
            return Err(AttestationError(DecodeError::OutOfRange));
        }
        Ok(Signed::sign(key, attestation))
    }

    /// Whether it counts at a time: it has begun, has not ended, and is not withdrawn.
    pub fn holds_at(&self, unix_ms: u64) -> bool {
        self.level != Level::Withdrawn && self.unix_ms <= unix_ms && unix_ms < self.until_ms
    }
}

impl Signed<Attestation> {
    /// Orders the attestations of one issuer about one subject. Only the greatest counts. The
    /// highest number wins, then the weaker level, then the lower ID, so that replicas agree.
    pub(crate) fn precedence(&self) -> (u64, Reverse<Level>, Reverse<OpId>) {
        (self.seq, Reverse(self.level), Reverse(self.id()))
    }
}

/// Rule ID-23: version, issuer, subject, claim, level, number, time, end, name.
impl Signable for Attestation {
    type Error = DecodeError;

    const DOMAIN: Domain = Domain::new("CosmicSync attestation v1");
    const MAX_LEN: usize = 192;

    fn signer(&self) -> NodeId {
        self.issuer
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.push(VERSION);
        out.extend_from_slice(self.issuer.as_bytes());
        out.extend_from_slice(self.subject.as_bytes());
        out.push(match self.claim {
            Attested::Person => 0,
            Attested::Extension(kind) => kind,
        });
        out.push(match self.level {
            Level::Withdrawn => 0,
            Level::Marginal => 1,
            Level::Full => 2,
        });
        wire::put_varint(out, self.seq);
        wire::put_varint(out, self.unix_ms);
        wire::put_end(out, self.until_ms);
        out.push(u8::from(self.name.is_some()));
        if let Some(name) = &self.name {
            name::put(out, name);
        }
    }

    fn decode(input: &mut &[u8]) -> Result<Self, DecodeError> {
        wire::take_version(input, VERSION)?;
        let issuer = wire::take_node_id(input)?;
        let subject = wire::take_node_id(input)?;
        let claim = match wire::take_u8(input)? {
            0 => Attested::Person,
            kind @ FIRST_OPTIONAL.. => Attested::Extension(kind),
            _ => return Err(DecodeError::Unsupported),
        };
        let level = match wire::take_u8(input)? {
            0 => Level::Withdrawn,
            1 => Level::Marginal,
            2 => Level::Full,
            _ => return Err(DecodeError::OutOfRange),
        };
        let (seq, unix_ms) = (wire::take_varint(input)?, wire::take_varint(input)?);
        let until_ms = wire::take_end(input)?;
        let name = wire::take_bool(input)?.then(|| name::take(input)).transpose()?;
        if seq >= SEQ_END || unix_ms >= TIME_END_MS || until_ms <= unix_ms || issuer == subject {
            return Err(DecodeError::OutOfRange);
        }
        Ok(Self { issuer, subject, claim, level, seq, unix_ms, until_ms, name })
    }
}
