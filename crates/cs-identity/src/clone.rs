//! Detects clones: two machines with one key, which sign two values with one sequence number.
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::indexing_slicing))]

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use thiserror::Error;

use crate::area::TIME_END_MS;
use crate::id::OpId;
use crate::node_id::NodeId;
use crate::secret_key::SecretKey;
use crate::signature::{Domain, Signature};
use crate::signed::{Signable, Signed, SignedFault};
use crate::wire::{self, DecodeError};

/// A signed value with a place in a log of its signer. Sequence numbers go up by one. Each value
/// except the first names its predecessor.
pub trait Sequenced: Signable {
    /// Identifies the log among those of the signer. `None` if this value is alone in its log, and
    /// so contradicts no other.
    fn log(&self) -> Option<[u8; 32]>;

    /// The sequence number in the log.
    fn seq(&self) -> u64;

    /// The ID of the previous value in the log; `None` only for the first.
    fn backlink(&self) -> Option<OpId>;
}

/// Proof that one key signed two different histories (rule ID-22). The cause is a program error, a
/// restored backup or a thief.
///
/// The two signatures prove it to anybody, without further data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CloneProof<T> {
    first: Signed<T>,
    second: Signed<T>,
}

/// Why bytes are not a [`CloneProof`]. The sender is to blame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum CloneProofFault<E> {
    /// One of the two parts is not a signed value.
    #[error("not two signed values: {0}")]
    Signed(SignedFault<E>),
    /// The two values do not contradict each other.
    #[error("the two do not contradict each other")]
    NoContradiction,
}

impl<T: Sequenced> CloneProof<T> {
    /// Makes the proof if the two values contradict each other. They need the same signer and log.
    /// Either both have the same number, or the numbers are consecutive and the later value names a
    /// different predecessor.
    pub fn new(a: &Signed<T>, b: &Signed<T>) -> Option<Self>
    where
        T: Clone,
    {
        contradict(a, b).then(|| {
            let (first, second) = if a.id() < b.id() { (a, b) } else { (b, a) };
            Self { first: first.clone(), second: second.clone() }
        })
    }

    /// The key that signed both values.
    pub fn signer(&self) -> NodeId {
        self.first.value().signer()
    }

    /// The lower of the two sequence numbers. From there on, nobody can know which history is the
    /// original.
    pub fn seq(&self) -> u64 {
        self.first.value().seq().min(self.second.value().seq())
    }

    /// The two values, the lower ID first.
    pub const fn pair(&self) -> (&Signed<T>, &Signed<T>) {
        (&self.first, &self.second)
    }

    /// Appends both values, each preceded by its length.
    pub fn encode(&self, out: &mut Vec<u8>) {
        wire::put_bytes(out, self.first.bytes());
        wire::put_bytes(out, self.second.bytes());
    }

    /// Checks all of `bytes` as a proof. Costs two signature checks.
    ///
    /// # Errors
    /// [`CloneProofFault`].
    pub fn from_bytes(mut bytes: &[u8]) -> Result<Self, CloneProofFault<T::Error>> {
        let malformed = |fault: DecodeError| CloneProofFault::Signed(SignedFault::Malformed(fault.into()));
        let longest = T::MAX_LEN.saturating_add(Signature::LEN);
        let first = wire::take_bytes(&mut bytes, longest).map_err(malformed)?;
        let second = wire::take_bytes(&mut bytes, longest).map_err(malformed)?;
        if !bytes.is_empty() {
            return Err(malformed(DecodeError::TrailingBytes));
        }
        let first: Signed<T> = Signed::from_bytes(first).map_err(CloneProofFault::Signed)?;
        let second: Signed<T> = Signed::from_bytes(second).map_err(CloneProofFault::Signed)?;
        if first.id() > second.id() {
            return Err(malformed(DecodeError::NotCanonical));
        }
        if contradict(&first, &second) {
            Ok(Self { first, second })
        } else {
            Err(CloneProofFault::NoContradiction)
        }
    }
}

fn contradict<T: Sequenced>(a: &Signed<T>, b: &Signed<T>) -> bool {
    let (lower, upper) = if a.value().seq() <= b.value().seq() { (a, b) } else { (b, a) };
    let log = a.value().log();
    let one_log = a.value().signer() == b.value().signer() && log.is_some() && log == b.value().log();
    let skips = || upper.value().seq().checked_sub(1) == Some(lower.value().seq());
    one_log
        && a.id() != b.id()
        && (lower.value().seq() == upper.value().seq()
            || skips() && upper.value().backlink() != Some(lower.id()))
}

/// A statement that a device signs at each start, so that clones can be detected. It has the number
/// of the start and a new random state.
///
/// The device stores the claim before it answers anyone, and sends its last claim in each session.
/// If two machines run on copies of one disk, both claim the next number, with different states.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateClaim {
    /// The device that signs the claim.
    pub device: NodeId,
    /// Counts the device's claims from 0.
    pub seq: u64,
    /// The ID of the previous claim; `None` for the first.
    pub backlink: Option<OpId>,
    /// The device's clock, in milliseconds since 1970.
    pub unix_ms: u64,
    /// Chosen at random at each start.
    pub state: [u8; 32],
}

impl StateClaim {
    /// Signs the claim that follows `last`. `state`: 32 random bytes from the operating system.
    pub fn next(key: &SecretKey, last: Option<&Signed<Self>>, unix_ms: u64, state: [u8; 32]) -> Signed<Self> {
        let claim = Self {
            device: key.node_id(),
            seq: last.map_or(0, |last| last.seq.saturating_add(1)),
            backlink: last.map(Signed::id),
            unix_ms: unix_ms.min(TIME_END_MS - 1),
            state,
        };
        Signed::sign(key, claim)
    }
}

/// Rule ID-22: version, device, number, backlink, time, state.
impl Signable for StateClaim {
    type Error = DecodeError;

    const DOMAIN: Domain = Domain::new("CosmicSync state claim v1");
    const MAX_LEN: usize = 128;

    fn signer(&self) -> NodeId {
        self.device
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.push(1);
        out.extend_from_slice(self.device.as_bytes());
        wire::put_varint(out, self.seq);
        if let Some(backlink) = &self.backlink {
            out.extend_from_slice(backlink.as_bytes());
        }
        wire::put_varint(out, self.unix_ms);
        out.extend_from_slice(&self.state);
    }

    fn decode(input: &mut &[u8]) -> Result<Self, DecodeError> {
        wire::take_version(input, 1)?;
        let device = wire::take_node_id(input)?;
        let seq = wire::take_varint(input)?;
        let backlink = if seq > 0 { Some(OpId::from_bytes(wire::take_array(input)?)) } else { None };
        let unix_ms = wire::take_varint(input)?;
        if seq == u64::MAX || unix_ms >= TIME_END_MS {
            return Err(DecodeError::OutOfRange);
        }
        Ok(Self { device, seq, backlink, unix_ms, state: wire::take_array(input)? })
    }
}

impl Sequenced for StateClaim {
    fn log(&self) -> Option<[u8; 32]> {
        Some([0; 32])
    }

    fn seq(&self) -> u64 {
        self.seq
    }

    fn backlink(&self) -> Option<OpId> {
        self.backlink
    }
}

/// How a claim relates to the last known one of the same device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Observation {
    /// Newer than anything seen of the device.
    Newer,
    /// The same as the last known claim.
    Known,
    /// Older than the last one seen. A device that sends such a claim in a live session was
    /// restored from a backup. The device's next claim will fork its log.
    Older,
    /// It contradicts the last one seen.
    Clone(Box<CloneProof<StateClaim>>),
}

/// The last claim of each watched device, up to a limit.
#[derive(Clone, Debug)]
pub struct CloneWatch {
    last: BTreeMap<NodeId, Signed<StateClaim>>,
    limit: usize,
}

/// The limit of watched devices is reached. Nothing changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the limit of watched devices is reached")]
pub struct WatchFull;

impl CloneWatch {
    /// Watches up to `limit` devices, at about 300 bytes each.
    pub const fn new(limit: usize) -> Self {
        Self { last: BTreeMap::new(), limit }
    }

    /// Compares a claim with the last one of its device, and keeps the newer claim.
    ///
    /// # Errors
    /// [`WatchFull`] for a device not seen before, when the limit is reached.
    pub fn observe(&mut self, claim: &Signed<StateClaim>) -> Result<Observation, WatchFull> {
        let Some(last) = self.last.get(&claim.device) else {
            if self.last.len() >= self.limit {
                return Err(WatchFull);
            }
            self.last.insert(claim.device, claim.clone());
            return Ok(Observation::Newer);
        };
        if last.id() == claim.id() {
            return Ok(Observation::Known);
        }
        if let Some(proof) = CloneProof::new(last, claim) {
            return Ok(Observation::Clone(Box::new(proof)));
        }
        if claim.seq < last.seq {
            return Ok(Observation::Older);
        }
        self.last.insert(claim.device, claim.clone());
        Ok(Observation::Newer)
    }

    /// The last claim of a device. Store it, so that a restart does not lose it.
    pub fn last(&self, device: &NodeId) -> Option<&Signed<StateClaim>> {
        self.last.get(device)
    }

    /// Stops watching a device.
    pub fn forget(&mut self, device: &NodeId) {
        self.last.remove(device);
    }
}
