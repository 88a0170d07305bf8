//! The messages between leaves and hubs (SHARD-25).
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::indexing_slicing))]

use cs_identity::NodeId;
use cs_identity::wire::{put_varint, take, take_array, take_count, take_node_id, take_u8, take_varint};
use thiserror::Error;

use crate::member::Zone;
use crate::wire::{DecodeError, whole};

/// Maximum number of hubs that one message names.
pub const MAX_HINTS: usize = 6;

const VERSION: u8 = 1;
const PROBE: u8 = 0;
const REPLY: u8 = 1;
const LEAVING: u8 = 2;
const DETACH: u8 = 3;
const INVITE: u8 = 4;
const DIAL_ME: u8 = 5;
const DIAL: u8 = 6;
const VOUCH: u8 = 7;

/// Looks up a node ID by its bytes, among the IDs that were already checked to be valid keys.
type Names<'a> = &'a dyn Fn(&[u8; 32]) -> Option<NodeId>;

/// The highest level of a node.
const LEVEL_MAX: u8 = 3;

/// The messages between leaves and hubs. A message has at most 350 bytes. An answer is at most 320
/// bytes longer than its question, and goes only to authenticated peers.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum RolesMessage {
    /// A node asks a hub whether it answers, and can ask to be attached.
    Probe(Probe),
    /// The answer to a probe.
    Reply(Reply),
    /// A hub informs its leaves that it gives up its role.
    Leaving {
        /// Other hubs that the leaf can use.
        hubs: Vec<Hint>,
    },
    /// A leaf informs a hub that it uses another one.
    Detach,
    /// A hub with too many leaves asks one of them to become a hub.
    Invite,
    /// A leaf asks its hub for a test of reachability: other leaves try to reach (dial) it.
    DialMe {
        /// A random number, which the other leaves return in `Vouch`.
        nonce: u64,
    },
    /// A hub asks a leaf to dial another one.
    Dial {
        /// The leaf whose reachability is tested.
        candidate: NodeId,
        /// The nonce of the candidate.
        nonce: u64,
    },
    /// A leaf sends this to the candidate. Its arrival proves that the candidate is reachable.
    Vouch {
        /// The nonce of the candidate.
        nonce: u64,
    },
}

/// How one node is attached to another.
#[derive(Clone, Copy, Debug, Default, Eq, Ord, PartialEq, PartialOrd)]
pub enum Attach {
    /// It is not attached.
    #[default]
    None,
    /// It uses the hub if another one fails.
    Backup,
    /// It reports to the hub, as its child in the tree.
    Home,
}

/// A question to a hub, or to a node that may be a hub.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Probe {
    /// Identifies the probe. The reply repeats it.
    pub nonce: u32,
    /// How the sender is attached, or wants to be.
    pub attach: Attach,
    /// The sender's level: 0 leaf, 1 hub, 2 lead of a region, 3 root.
    pub level: u8,
    /// Whether the sender has fewer than two other hubs.
    pub is_needy: bool,
    /// Whether the sender asks for the names of other hubs.
    pub wants_hubs: bool,
    /// Whether the sender can become a hub.
    pub is_eligible: bool,
    /// The sender's zone.
    pub zone: Zone,
}

/// The answer to a [`Probe`].
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Reply {
    /// The nonce of the probe.
    pub nonce: u32,
    /// The sender's level. 0 means that it is not a hub.
    pub level: u8,
    /// Whether the receiver is attached now, as it asked.
    pub is_accepted: bool,
    /// The number of leaves that the sender has.
    pub leaves: u16,
    /// The sender's zone.
    pub zone: Zone,
    /// Other hubs, if the probe asked for them.
    pub hubs: Vec<Hint>,
    /// The lead of the sender's region, if the probe asked for names and the lead is another node.
    pub lead: Option<NodeId>,
    /// The root of the tree, if the probe asked for names and the root is another node.
    pub root: Option<NodeId>,
}

/// A hub that one node names to another.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Hint {
    /// The ID of the hub.
    pub id: NodeId,
    /// The zone of the hub.
    pub zone: Zone,
}

/// The sender broke the protocol. Only the clock has changed.
#[derive(Clone, Copy, Debug, Eq, Error, PartialEq)]
#[non_exhaustive]
pub enum RolesFault {
    /// The bytes are not a valid message.
    #[error("malformed message: {0}")]
    Malformed(#[from] DecodeError),
    /// The answer belongs to no open probe, or names hubs that were not asked for.
    #[error("the answer belongs to no open probe, or names hubs that were not asked for")]
    Unasked,
    /// Only a hub that this node is attached to may send this.
    #[error("this node is not attached to the sender")]
    NotMyHub,
    /// Only an attached leaf may send this.
    #[error("the sender is not attached to this node")]
    NotMyLeaf,
}

impl RolesMessage {
    /// Appends the encoding of the message.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.push(VERSION);
        match self {
            Self::Probe(probe) => probe.encode(out),
            Self::Reply(reply) => reply.encode(out),
            Self::Leaving { hubs } => {
                out.push(LEAVING);
                put_hints(out, hubs);
            }
            Self::Detach => out.push(DETACH),
            Self::Invite => out.push(INVITE),
            Self::DialMe { nonce } => {
                out.push(DIAL_ME);
                out.extend_from_slice(&nonce.to_be_bytes());
            }
            Self::Dial { candidate, nonce } => {
                out.push(DIAL);
                out.extend_from_slice(candidate.as_bytes());
                out.extend_from_slice(&nonce.to_be_bytes());
            }
            Self::Vouch { nonce } => {
                out.push(VOUCH);
                out.extend_from_slice(&nonce.to_be_bytes());
            }
        }
    }

    /// Decodes all of `bytes` as a message.
    ///
    /// # Errors
    /// [`DecodeError`] names what is wrong.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        whole(bytes, Self::decode)
    }

    /// Reads a message from the start of `bytes`, and removes it from there.
    ///
    /// # Errors
    /// [`DecodeError`] names what is wrong.
    pub fn decode(bytes: &mut &[u8]) -> Result<Self, DecodeError> {
        Self::decode_among(bytes, &|_| None)
    }

    /// The same as [`decode`](Self::decode), but IDs that `known` finds are not checked again to be
    /// valid keys. That check takes most of the decoding time.
    pub(crate) fn decode_among(bytes: &mut &[u8], known: Names<'_>) -> Result<Self, DecodeError> {
        if take_u8(bytes)? != VERSION {
            return Err(DecodeError::Version);
        }
        Ok(match take_u8(bytes)? {
            PROBE => Self::Probe(Probe::decode(bytes)?),
            REPLY => Self::Reply(Reply::decode(bytes, known)?),
            LEAVING => Self::Leaving { hubs: take_hints(bytes, known)? },
            DETACH => Self::Detach,
            INVITE => Self::Invite,
            DIAL_ME => Self::DialMe { nonce: u64::from_be_bytes(take_array(bytes)?) },
            DIAL => {
                Self::Dial { candidate: take_node_id(bytes)?, nonce: u64::from_be_bytes(take_array(bytes)?) }
            }
            VOUCH => Self::Vouch { nonce: u64::from_be_bytes(take_array(bytes)?) },
            _ => return Err(DecodeError::Kind),
        })
    }
}

impl Probe {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(PROBE);
        out.extend_from_slice(&self.nonce.to_be_bytes());
        let flags = [self.is_needy, self.wants_hubs, self.is_eligible].map(u8::from);
        out.push(self.attach as u8 | self.level << 2 | flags[0] << 4 | flags[1] << 5 | flags[2] << 6);
        put_varint(out, self.zone.0);
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, DecodeError> {
        let nonce = u32::from_be_bytes(take_array(bytes)?);
        let flags = take_u8(bytes)?;
        let attach = match flags & 3 {
            0 => Attach::None,
            1 => Attach::Backup,
            2 => Attach::Home,
            _ => return Err(DecodeError::Range),
        };
        if flags >> 7 != 0 {
            return Err(DecodeError::Range);
        }
        Ok(Self {
            nonce,
            attach,
            level: flags >> 2 & LEVEL_MAX,
            is_needy: flags >> 4 & 1 == 1,
            wants_hubs: flags >> 5 & 1 == 1,
            is_eligible: flags >> 6 & 1 == 1,
            zone: Zone(take_varint(bytes)?),
        })
    }
}

impl Reply {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(REPLY);
        out.extend_from_slice(&self.nonce.to_be_bytes());
        let named = [self.is_accepted, self.lead.is_some(), self.root.is_some()].map(u8::from);
        out.push(self.level | named[0] << 2 | named[1] << 3 | named[2] << 4);
        out.extend_from_slice(&self.leaves.to_be_bytes());
        put_varint(out, self.zone.0);
        put_hints(out, &self.hubs);
        for id in [self.lead, self.root].into_iter().flatten() {
            out.extend_from_slice(id.as_bytes());
        }
    }

    fn decode(bytes: &mut &[u8], known: Names<'_>) -> Result<Self, DecodeError> {
        let nonce = u32::from_be_bytes(take_array(bytes)?);
        let flags = take_u8(bytes)?;
        if flags >> 5 != 0 {
            return Err(DecodeError::Range);
        }
        Ok(Self {
            nonce,
            level: flags & LEVEL_MAX,
            is_accepted: flags >> 2 & 1 == 1,
            leaves: u16::from_be_bytes(take_array(bytes)?),
            zone: Zone(take_varint(bytes)?),
            hubs: take_hints(bytes, known)?,
            lead: if flags >> 3 & 1 == 1 { Some(take_name(bytes, known)?) } else { None },
            root: if flags >> 4 & 1 == 1 { Some(take_name(bytes, known)?) } else { None },
        })
    }
}

fn take_name(bytes: &mut &[u8], known: Names<'_>) -> Result<NodeId, DecodeError> {
    match bytes.first_chunk().and_then(known) {
        Some(id) => {
            take(bytes, id.as_bytes().len())?;
            Ok(id)
        }
        None => Ok(take_node_id(bytes)?),
    }
}

fn put_hints(out: &mut Vec<u8>, hubs: &[Hint]) {
    put_varint(out, hubs.len() as u64);
    for hub in hubs {
        out.extend_from_slice(hub.id.as_bytes());
        put_varint(out, hub.zone.0);
    }
}

/// The hubs must be ascending by ID, so that none is named twice.
fn take_hints(bytes: &mut &[u8], known: Names<'_>) -> Result<Vec<Hint>, DecodeError> {
    let count = take_count(bytes, MAX_HINTS, 33)?;
    let mut hubs: Vec<Hint> = Vec::with_capacity(count);
    for _ in 0..count {
        let hint = Hint { id: take_name(bytes, known)?, zone: Zone(take_varint(bytes)?) };
        if hubs.last().is_some_and(|last| last.id >= hint.id) {
            return Err(DecodeError::NotCanonical);
        }
        hubs.push(hint);
    }
    Ok(hubs)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// SHARD-25: a known ID is taken without a check, and any other one is checked.
    #[test]
    fn known_ids_are_not_checked_again_and_others_are() {
        let id = |number| cs_identity::SecretKey::from_bytes([number; 32]).node_id();
        let mut hubs: Vec<Hint> = (1..5).map(|number| Hint { id: id(number), zone: Zone(3) }).collect();
        hubs.sort_by_key(|hint| hint.id);
        let message = RolesMessage::Leaving { hubs };
        let mut bytes = Vec::new();
        message.encode(&mut bytes);
        let known = |bytes: &[u8; 32]| [id(2), id(3)].into_iter().find(|id| id.as_bytes() == bytes);
        let read = |mut bytes: &[u8]| RolesMessage::decode_among(&mut bytes, &known);
        assert_eq!(read(&bytes), Ok(message));
        assert_eq!(read(&bytes[..bytes.len() - 1]), Err(DecodeError::Truncated));
        let unknown = id(4);
        let at = bytes.windows(32).position(|window| window == unknown.as_bytes()).unwrap();
        bytes[at..at + 32].fill(0);
        assert_eq!(read(&bytes), Err(DecodeError::Member));
    }
}
