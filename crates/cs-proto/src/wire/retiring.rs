//! Messages by which pieces leave keepers: those of a purged path, and those of a keeper that is
//! about to be revoked.

use cs_identity::wire::{self, DecodeError};
use cs_identity::{Domain, NodeId, Signable, SpaceId};
use minicbor::{Decode, Encode};

use super::MAX_NAMES;

const VERSION: u8 = 1;

/// A manager's list of segments that a purge has removed (NODE-51). All members store it and pass it
/// on, so it also reaches keepers that the manager does not meet.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PurgedSegments {
    /// The space of the segments.
    pub space: SpaceId,
    /// The manager that signed it.
    pub signer: NodeId,
    /// The names of at most [`MAX_NAMES`] segments.
    pub segments: Vec<[u8; 32]>,
}

impl PurgedSegments {
    /// Makes a list, which `signer` must sign.
    #[must_use]
    pub fn new(space: SpaceId, signer: NodeId, segments: Vec<[u8; 32]>) -> Self {
        Self { space, signer, segments }
    }
}

impl Signable for PurgedSegments {
    type Error = DecodeError;
    const DOMAIN: Domain = Domain::new("cosync purged segments v1");
    const MAX_LEN: usize = 128 + 32 * MAX_NAMES;

    fn signer(&self) -> NodeId {
        self.signer
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.push(VERSION);
        out.extend_from_slice(self.space.as_bytes());
        out.extend_from_slice(self.signer.as_bytes());
        wire::put_varint(out, self.segments.len() as u64);
        out.extend_from_slice(self.segments.as_flattened());
    }

    fn decode(input: &mut &[u8]) -> Result<Self, DecodeError> {
        wire::take_version(input, VERSION)?;
        let space = SpaceId::from_bytes(wire::take_array(input)?);
        let signer = wire::take_node_id(input)?;
        let count = wire::take_count(input, MAX_NAMES, 32)?;
        Ok(Self { space, signer, segments: wire::take(input, count * 32)?.as_chunks().0.to_vec() })
    }
}

/// A message between a manager and a keeper that it is about to revoke (NODE-52).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub enum HandOver {
    /// Asks the keeper to copy its shards to other keepers, or to go on with that.
    #[n(0)]
    Ask {
        /// Names the handover. Another number begins a new one.
        #[n(0)]
        number: u64,
        /// How many other keepers the manager reaches. The keeper waits a little for as many.
        #[n(1)]
        others: u32,
    },
    /// Answers [`HandOver::Ask`].
    #[n(1)]
    Report {
        /// The number of the question.
        #[n(0)]
        number: u64,
        /// The bytes that other keepers have taken.
        #[n(1)]
        bytes: u64,
        /// How many segments it has compared with them. This shows that it is still working.
        #[n(2)]
        compared: u64,
        /// At the end: how many segments the other keepers cannot restore without this one.
        #[n(3)]
        stranded: Option<u64>,
    },
}
