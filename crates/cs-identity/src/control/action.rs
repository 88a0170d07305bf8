//! The kinds of control statements, and the encoding of their bodies (rule ID-11).

#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::indexing_slicing))]

use alloc::vec::Vec;

use crate::area::{Area, Rights, TIME_END_MS};
use crate::id::OpId;
use crate::node_id::NodeId;
use crate::path::BlindPath;
use crate::signature::Signature;
use crate::wire::{self, DecodeError};

/// The ID of a document inside its space.
pub type DocumentId = [u8; 16];

/// Maximum number of authors in the frontier of one cut. Spaces are expected to have fewer members.
pub const MAX_FRONTIER_AUTHORS: usize = 1024;
/// Maximum number of documents in a frontier for one author. More would not fit into
/// [`super::MAX_STATEMENT_BYTES`].
pub const MAX_FRONTIER_DOCUMENTS: usize = 16_384;
/// Maximum number of devices in one epoch statement. A larger space needs several statements.
pub const MAX_BOXES: usize = 4096;
/// Maximum bytes of the sealed keys of one device: three 32-byte keys, 48 bytes of HPKE, and room
/// for later versions.
pub const MAX_BOX_BYTES: usize = 1024;
/// Maximum bytes of a policy or an extension.
pub const MAX_OPAQUE_BYTES: usize = 65_536;
/// Maximum number of guardians of a space.
pub const MAX_GUARDIANS: usize = 32;

/// A recovery grants rights in this area.
static EVERYTHING: Area = Area::everything();

const GENESIS: u8 = 0;
const GRANT: u8 = 1;
const CUT: u8 = 2;
const ENDORSE: u8 = 3;
const POLICY: u8 = 4;
const EPOCH: u8 = 5;
const GUARDIANS: u8 = 6;
const RECOVER: u8 = 7;
const SUCCEED: u8 = 8;
/// The first optional kind. Unknown kinds from this number on are kept, and lower ones are refused
/// (rule ID-11).
const FIRST_OPTIONAL: u8 = 128;

/// The content of a control statement.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Action {
    /// Creates a space. The author is its root, and the [`OpId`] of the statement is the space's
    /// ID.
    Genesis {
        /// Random, so that two spaces of one root have different IDs.
        nonce: [u8; 16],
    },
    /// Gives rights to a device.
    Grant {
        /// The grant that the author holds and passes on; `None` if the root grants.
        parent: Option<OpId>,
        /// The node that may use it.
        holder: NodeId,
        /// Where and when the grant is valid; inside the parent's area.
        area: Area,
        /// At least one right, and only rights of the parent.
        rights: Rights,
        /// How many times in a row the grant may be passed on; less than the parent's depth.
        depth: u8,
    },
    /// Revokes a grant. Statements and operations that were made under the grant stay valid only if
    /// `frontier` includes them.
    Cut {
        /// The grant that ends.
        grant: OpId,
        /// The valid part of each author's work, ascending by author. Work of authors that are not
        /// listed is not valid.
        frontier: Vec<(NodeId, Frontier)>,
        /// Whether the cut also revokes all grants that were derived from this grant.
        cascade: bool,
    },
    /// Makes an operation count although a cut or a fork excludes it.
    Endorse {
        /// The ID of the excluded operation.
        operation: OpId,
    },
    /// Sets rules for a part of the space.
    Policy {
        /// The path prefix of this part.
        prefix: BlindPath,
        /// An encoded [`super::Policy`], at most [`MAX_OPAQUE_BYTES`]. A body that does not decode
        /// sets nothing.
        body: Vec<u8>,
    },
    /// Starts a key epoch, or delivers its keys to more devices. This crate does not interpret the
    /// keys.
    Epoch {
        /// Goes up from epoch to epoch. Concurrent epochs may have the same number.
        number: u64,
        /// A commitment to the root key of the epoch.
        root_commitment: [u8; 32],
        /// The keys of the epoch, encrypted for each device. Ascending by device, at most
        /// [`MAX_BOXES`] of [`MAX_BOX_BYTES`].
        boxes: Vec<(NodeId, Vec<u8>)>,
    },
    /// Names the guardians, who can recover the space together. Only the root may sign it. A later
    /// statement of this kind replaces an earlier one.
    Guardians {
        /// How many guardians a recovery needs: from 1 to all.
        threshold: u8,
        /// Ascending, 1 to [`MAX_GUARDIANS`]. They need no grant.
        guardians: Vec<NodeId>,
    },
    /// Gives a device all rights in the whole space. Enough guardians must sign it.
    Recover {
        /// The [`Action::Guardians`] statement that names the guardians.
        guardians: OpId,
        /// The node that gets the rights.
        holder: NodeId,
        /// Results of [`super::Statement::cosign`] by guardians other than the author, ascending.
        cosigned: Vec<(NodeId, Signature)>,
    },
    /// Begins an era whose root is the author (rule ID-40). No right entitles anybody to this, so
    /// only [`super::ControlGraph::in_era`] accepts it.
    Succeed {
        /// The devices that the author means to shut out. Ascending, at most
        /// [`MAX_FRONTIER_AUTHORS`]. Only cuts end their grants.
        without: Vec<NodeId>,
        /// How many of the author's next statements belong to the succession.
        parts: u64,
    },
    /// An optional kind. Replicas that do not know it keep and forward it.
    Extension {
        /// 128 and above.
        kind: u8,
        /// At most [`MAX_OPAQUE_BYTES`].
        body: Vec<u8>,
    },
}

/// The content of an [`Action::Grant`], borrowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grant<'a> {
    /// The parent of this grant; `None` if the root or the guardians grant.
    pub parent: Option<OpId>,
    /// The node that may use it.
    pub holder: NodeId,
    /// Where and when it is valid.
    pub area: &'a Area,
    /// The rights of the holder.
    pub rights: Rights,
    /// How many times in a row it may be passed on.
    pub depth: u8,
}

/// One entry of an author's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mark {
    /// The entry's sequence number.
    pub seq: u64,
    /// The entry's ID. If the log forks, the mark means only the branch that leads to this entry.
    pub id: OpId,
}

/// The statements and operations of one author that stay valid after a cut (revocation).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frontier {
    /// The last control statement that counts; it must be in the cut's past.
    pub control: Option<Mark>,
    /// The operations that count.
    pub data: DataFrontier,
}

/// Which operations of one author a cut leaves valid.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DataFrontier {
    /// The operations up to the mark of each listed document, and none in other documents. An
    /// author cannot evade this frontier with false dates. Ascending, at most
    /// [`MAX_FRONTIER_DOCUMENTS`].
    Listed(Vec<(DocumentId, Mark)>),
    /// The operations that claim a time before this one, in milliseconds since 1970. This takes a
    /// few bytes for any number of documents. It does not stop an author with false dates, so use
    /// it only for members that leave in good faith.
    ClaimedBefore(u64),
}

impl Frontier {
    /// Excludes all work of the author, as if the cut did not list it.
    pub const fn nothing() -> Self {
        Self { control: None, data: DataFrontier::Listed(Vec::new()) }
    }
}

impl Action {
    pub(crate) const fn kind(&self) -> u8 {
        match self {
            Self::Genesis { .. } => GENESIS,
            Self::Grant { .. } => GRANT,
            Self::Cut { .. } => CUT,
            Self::Endorse { .. } => ENDORSE,
            Self::Policy { .. } => POLICY,
            Self::Epoch { .. } => EPOCH,
            Self::Guardians { .. } => GUARDIANS,
            Self::Recover { .. } => RECOVER,
            Self::Succeed { .. } => SUCCEED,
            Self::Extension { kind, .. } => *kind,
        }
    }

    pub(crate) const fn is_genesis_kind(kind: u8) -> bool {
        kind == GENESIS
    }

    /// Returns the content if this action is a grant. A recovery counts as a grant of everything
    /// for ever, without a parent.
    pub fn as_grant(&self) -> Option<Grant<'_>> {
        match self {
            Self::Grant { parent, holder, area, rights, depth } => {
                Some(Grant { parent: *parent, holder: *holder, area, rights: *rights, depth: *depth })
            }
            Self::Recover { holder, .. } => Some(Grant {
                parent: None,
                holder: *holder,
                area: &EVERYTHING,
                rights: Rights::ALL,
                depth: u8::MAX,
            }),
            _ => None,
        }
    }

    /// Sorts the lists that are ascending on the wire.
    pub(crate) fn normalise(&mut self) {
        match self {
            Self::Cut { frontier, .. } => {
                frontier.sort_by_key(|(author, _)| *author);
                for (_, frontier) in frontier {
                    if let DataFrontier::Listed(documents) = &mut frontier.data {
                        documents.sort_by_key(|(document, _)| *document);
                    }
                }
            }
            Self::Epoch { boxes, .. } => boxes.sort_by_key(|(device, _)| *device),
            Self::Guardians { guardians: devices, .. } | Self::Succeed { without: devices, .. } => {
                devices.sort_unstable();
            }
            Self::Recover { cosigned, .. } => cosigned.sort_by_key(|(guardian, _)| *guardian),
            _ => {}
        }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Genesis { nonce } => out.extend_from_slice(nonce),
            Self::Grant { parent, holder, area, rights, depth } => {
                put_option(out, parent.as_ref(), |out, parent| out.extend_from_slice(parent.as_bytes()));
                out.extend_from_slice(holder.as_bytes());
                area.encode(out);
                out.push(rights.bits());
                out.push(*depth);
            }
            Self::Cut { grant, frontier, cascade } => {
                out.extend_from_slice(grant.as_bytes());
                out.push(u8::from(*cascade));
                wire::put_varint(out, frontier.len() as u64);
                for (author, frontier) in frontier {
                    out.extend_from_slice(author.as_bytes());
                    frontier.encode(out);
                }
            }
            Self::Endorse { operation } => out.extend_from_slice(operation.as_bytes()),
            Self::Policy { prefix, body } => {
                prefix.encode(out);
                wire::put_bytes(out, body);
            }
            Self::Epoch { number, root_commitment, boxes } => {
                wire::put_varint(out, *number);
                out.extend_from_slice(root_commitment);
                wire::put_varint(out, boxes.len() as u64);
                for (device, sealed) in boxes {
                    out.extend_from_slice(device.as_bytes());
                    wire::put_bytes(out, sealed);
                }
            }
            Self::Guardians { threshold, guardians } => {
                out.push(*threshold);
                put_devices(out, guardians);
            }
            Self::Succeed { without, parts } => {
                put_devices(out, without);
                wire::put_varint(out, *parts);
            }
            Self::Recover { guardians, holder, cosigned } => {
                out.extend_from_slice(guardians.as_bytes());
                out.extend_from_slice(holder.as_bytes());
                wire::put_varint(out, cosigned.len() as u64);
                for (guardian, signature) in cosigned {
                    out.extend_from_slice(guardian.as_bytes());
                    out.extend_from_slice(signature.as_bytes());
                }
            }
            Self::Extension { body, .. } => out.extend_from_slice(body),
        }
    }

    /// Decodes all of `body` as an action of this kind.
    pub(crate) fn from_body(kind: u8, body: &[u8]) -> Result<Self, DecodeError> {
        wire::whole(body, |input| match kind {
            GENESIS => Ok(Self::Genesis { nonce: wire::take_array(input)? }),
            GRANT => decode_grant(input),
            CUT => decode_cut(input),
            ENDORSE => Ok(Self::Endorse { operation: take_op_id(input)? }),
            POLICY => Ok(Self::Policy {
                prefix: BlindPath::decode(input)?,
                body: wire::take_bytes(input, MAX_OPAQUE_BYTES)?.to_vec(),
            }),
            EPOCH => decode_epoch(input),
            GUARDIANS => decode_guardians(input),
            RECOVER => decode_recovery(input),
            SUCCEED => Ok(Self::Succeed {
                without: take_devices(input, MAX_FRONTIER_AUTHORS)?,
                parts: wire::take_varint(input)?,
            }),
            FIRST_OPTIONAL.. if input.len() > MAX_OPAQUE_BYTES => Err(DecodeError::TooLong),
            FIRST_OPTIONAL.. => Ok(Self::Extension { kind, body: core::mem::take(input).to_vec() }),
            _ => Err(DecodeError::Unsupported),
        })
    }
}

fn decode_grant(input: &mut &[u8]) -> Result<Action, DecodeError> {
    let parent = take_option(input, take_op_id)?;
    let holder = wire::take_node_id(input)?;
    let area = Area::decode(input)?;
    let rights = Rights::from_bits(wire::take_u8(input)?).ok_or(DecodeError::OutOfRange)?;
    if rights.is_empty() {
        return Err(DecodeError::OutOfRange);
    }
    Ok(Action::Grant { parent, holder, area, rights, depth: wire::take_u8(input)? })
}

fn decode_cut(input: &mut &[u8]) -> Result<Action, DecodeError> {
    let grant = take_op_id(input)?;
    let cascade = wire::take_bool(input)?;
    // An entry has at least 35 bytes: the author, a flag, a tag, and a count or time.
    let count = wire::take_count(input, MAX_FRONTIER_AUTHORS, 35)?;
    let mut frontier: Vec<(NodeId, Frontier)> = Vec::with_capacity(count);
    for _ in 0..count {
        let author = wire::take_node_id(input)?;
        ascending(frontier.last().map(|(last, _)| last), &author)?;
        frontier.push((author, Frontier::decode(input)?));
    }
    Ok(Action::Cut { grant, frontier, cascade })
}

fn decode_epoch(input: &mut &[u8]) -> Result<Action, DecodeError> {
    let number = wire::take_varint(input)?;
    let root_commitment = wire::take_array(input)?;
    let count = wire::take_count(input, MAX_BOXES, 33)?;
    let mut boxes: Vec<(NodeId, Vec<u8>)> = Vec::with_capacity(count);
    for _ in 0..count {
        let device = wire::take_node_id(input)?;
        ascending(boxes.last().map(|(last, _)| last), &device)?;
        boxes.push((device, wire::take_bytes(input, MAX_BOX_BYTES)?.to_vec()));
    }
    Ok(Action::Epoch { number, root_commitment, boxes })
}

fn decode_guardians(input: &mut &[u8]) -> Result<Action, DecodeError> {
    let threshold = wire::take_u8(input)?;
    let guardians = take_devices(input, MAX_GUARDIANS)?;
    let met = (1..=guardians.len()).contains(&usize::from(threshold));
    if met { Ok(Action::Guardians { threshold, guardians }) } else { Err(DecodeError::OutOfRange) }
}

fn take_devices(input: &mut &[u8], most: usize) -> Result<Vec<NodeId>, DecodeError> {
    let count = wire::take_count(input, most, 32)?;
    let mut devices: Vec<NodeId> = Vec::with_capacity(count);
    for _ in 0..count {
        let device = wire::take_node_id(input)?;
        ascending(devices.last(), &device)?;
        devices.push(device);
    }
    Ok(devices)
}

fn put_devices(out: &mut Vec<u8>, devices: &[NodeId]) {
    wire::put_varint(out, devices.len() as u64);
    devices.iter().for_each(|device| out.extend_from_slice(device.as_bytes()));
}

fn decode_recovery(input: &mut &[u8]) -> Result<Action, DecodeError> {
    let (guardians, holder) = (take_op_id(input)?, wire::take_node_id(input)?);
    let count = wire::take_count(input, MAX_GUARDIANS, 32 + Signature::LEN)?;
    let mut cosigned: Vec<(NodeId, Signature)> = Vec::with_capacity(count);
    for _ in 0..count {
        let guardian = wire::take_node_id(input)?;
        ascending(cosigned.last().map(|(last, _)| last), &guardian)?;
        cosigned.push((guardian, Signature::from_bytes(wire::take_array(input)?)));
    }
    Ok(Action::Recover { guardians, holder, cosigned })
}

impl Frontier {
    fn encode(&self, out: &mut Vec<u8>) {
        put_option(out, self.control.as_ref(), |out, mark| mark.encode(out));
        match &self.data {
            DataFrontier::Listed(documents) => {
                out.push(0);
                wire::put_varint(out, documents.len() as u64);
                for (document, mark) in documents {
                    out.extend_from_slice(document);
                    mark.encode(out);
                }
            }
            DataFrontier::ClaimedBefore(unix_ms) => {
                out.push(1);
                wire::put_varint(out, *unix_ms);
            }
        }
    }

    fn decode(input: &mut &[u8]) -> Result<Self, DecodeError> {
        let control = take_option(input, Mark::decode)?;
        let data = match wire::take_u8(input)? {
            0 => {
                let count = wire::take_count(input, MAX_FRONTIER_DOCUMENTS, 49)?;
                let mut documents: Vec<(DocumentId, Mark)> = Vec::with_capacity(count);
                for _ in 0..count {
                    let document = wire::take_array(input)?;
                    ascending(documents.last().map(|(last, _)| last), &document)?;
                    documents.push((document, Mark::decode(input)?));
                }
                DataFrontier::Listed(documents)
            }
            1 => match wire::take_varint(input)? {
                unix_ms @ 0..=TIME_END_MS => DataFrontier::ClaimedBefore(unix_ms),
                _ => return Err(DecodeError::OutOfRange),
            },
            _ => return Err(DecodeError::Unsupported),
        };
        Ok(Self { control, data })
    }
}

impl Mark {
    fn encode(&self, out: &mut Vec<u8>) {
        wire::put_varint(out, self.seq);
        out.extend_from_slice(self.id.as_bytes());
    }

    fn decode(input: &mut &[u8]) -> Result<Self, DecodeError> {
        Ok(Self { seq: wire::take_varint(input)?, id: take_op_id(input)? })
    }
}

pub(crate) fn take_op_id(input: &mut &[u8]) -> Result<OpId, DecodeError> {
    Ok(OpId::from_bytes(wire::take_array(input)?))
}

fn take_option<T>(
    input: &mut &[u8],
    decode: impl FnOnce(&mut &[u8]) -> Result<T, DecodeError>,
) -> Result<Option<T>, DecodeError> {
    if wire::take_bool(input)? { decode(input).map(Some) } else { Ok(None) }
}

fn put_option<T>(out: &mut Vec<u8>, value: Option<&T>, encode: impl FnOnce(&mut Vec<u8>, &T)) {
    out.push(u8::from(value.is_some()));
    if let Some(value) = value {
        encode(out, value);
    }
}

pub(crate) fn ascending<T: Ord>(last: Option<&T>, next: &T) -> Result<(), DecodeError> {
    if last.is_some_and(|last| last >= next) { Err(DecodeError::NotCanonical) } else { Ok(()) }
}
