//! Messages of the broadcast protocol, version 1 (PROTOCOL.md, GOS-1 to GOS-19).

#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::indexing_slicing))]

use core::fmt;

use cs_identity::NodeId;

use crate::codec;
pub use crate::codec::DecodeError;

/// The version of this implementation (GOS-1).
pub const VERSION: u8 = 1;
/// Maximum bytes of a payload. With its header it fits into a message of the transport (1 MiB).
pub const MAX_PAYLOAD: usize = 1_000_000;
/// Maximum number of peers in a message. They take half a kilobyte.
pub const MAX_PEERS: usize = 16;
/// Maximum number of announcements in a message. They take a kilobyte.
pub const MAX_ANNOUNCED: usize = 64;
/// Maximum bytes of a part in a transfer.
pub const MAX_CHUNK: usize = 16 * 1024;
/// Maximum bytes of an encoded broadcast: the largest payload and its header.
pub const MAX_ENCODED: usize = MAX_PAYLOAD + 64;
/// Maximum number of steps of a random walk.
pub const MAX_TTL: u8 = 8;

const ID_CONTEXT: &str = "CosmicSyncCore 2026 cs-gossip message id";

/// The ID of a broadcast (GOS-7): the first 16 bytes of a hash of its publisher, nonce, lane and
/// payload. So a peer cannot give a broadcast the ID of another.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MessageId([u8; 16]);

impl MessageId {
    /// Wraps the bytes of an id.
    #[must_use]
    pub const fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }

    /// The bytes of the id.
    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; 16] {
        &self.0
    }
}

impl fmt::Display for MessageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for MessageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MessageId({self})")
    }
}

/// The priority of a payload. Control is sent first, then urgent. Normal and bulk share the rest in
/// the ratio 4 to 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Lane {
    /// Messages that keep the network connected, and changes of access rights. Pushed to all
    /// neighbours.
    Control,
    /// Messages that a user is waiting for. Pushed to all neighbours.
    Urgent,
    /// Pushed along the tree, about once to each node.
    Normal,
    /// Announced, and fetched by nodes that lack it.
    Bulk,
}

/// Why a peer asks to be a neighbour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ask {
    /// It is new in the network. Always granted, and forwarded to others.
    Join,
    /// It has few neighbours. Always granted.
    High,
    /// It wants one more neighbour. Granted if there is room.
    Low,
    /// It wants to replace a neighbour. Granted if there is room, or a link that no tree needs.
    Swap,
}

/// A message between two peers of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Message {
    /// Asks to be a neighbour.
    Neighbour {
        /// The highest version of the sender.
        version: u8,
        /// The reason, which decides whether it is granted.
        ask: Ask,
    },
    /// Answers [`Message::Neighbour`].
    NeighbourReply {
        /// Whether both are neighbours now.
        accepted: bool,
        /// Up to [`MAX_PEERS`] other peers of the topic, ascending.
        peers: Vec<NodeId>,
    },
    /// Forwards the join of a new peer on a random walk.
    ForwardJoin {
        /// The new peer.
        joiner: NodeId,
        /// The number of steps left, up to [`MAX_TTL`].
        ttl: u8,
    },
    /// The sender is no longer a neighbour of the receiver.
    Disconnect {
        /// Whether the sender leaves the topic. Otherwise it only makes room for another neighbour.
        leaving: bool,
        /// Other peers to ask, ascending.
        peers: Vec<NodeId>,
    },
    /// Sends some known peers, and asks for others.
    Shuffle {
        /// The known peers, ascending.
        peers: Vec<NodeId>,
    },
    /// Answers [`Message::Shuffle`].
    ShuffleReply {
        /// The known peers, ascending.
        peers: Vec<NodeId>,
    },
    /// Asks for a [`Message::Pong`].
    Ping {
        /// Repeated in the answer.
        token: u32,
    },
    /// Answers [`Message::Ping`].
    Pong {
        /// The token of the ping.
        token: u32,
    },
    /// Asks the receiver to ping one of its neighbours, which does not answer the sender.
    PingFor {
        /// The silent peer.
        target: NodeId,
    },
    /// Answers [`Message::PingFor`]: the neighbour is alive.
    Alive {
        /// The `target` of the PingFor.
        target: NodeId,
    },
    /// Sends a payload.
    Broadcast(Broadcast),
    /// Announces broadcasts that the sender has.
    Announce {
        /// Whether the receiver must request them, since no copy will be pushed.
        pull: bool,
        /// At least one and up to [`MAX_ANNOUNCED`], in any order. Each has the number of links
        /// that it crossed to the sender.
        ids: Vec<(MessageId, u8)>,
    },
    /// Requests a broadcast.
    Graft {
        /// Whether both sides push broadcasts to each other for a while.
        push: bool,
        /// The ID of the broadcast, from an announcement.
        id: MessageId,
    },
    /// Ends the pushes that a Graft began.
    Prune,
    /// The receiver reads too slowly. From now on the sender announces payloads instead, and drops
    /// messages that do not fit into its queue.
    Slow,
    /// Requests the encoding of a broadcast from an offset on.
    Pull {
        /// The ID of the broadcast, from an announcement.
        id: MessageId,
        /// The number of bytes that the sender already has.
        offset: u32,
    },
    /// A part of an encoded broadcast.
    Chunk {
        /// The ID that the complete broadcast must have.
        id: MessageId,
        /// Bytes of the whole encoding, up to [`MAX_ENCODED`].
        total: u32,
        /// The offset of this part.
        offset: u32,
        /// 1 to [`MAX_CHUNK`] bytes.
        bytes: Vec<u8>,
    },
    /// The sender refuses this broadcast, and every other one with a payload above its limit
    /// (GOS-19).
    TooLarge {
        /// The ID of the refused broadcast.
        id: MessageId,
        /// The limit for a payload in bytes.
        limit: u32,
    },
    /// The sender's place in a tree.
    Survey(Word),
}

/// A node's place in a tree (GOS-18).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Word {
    /// Identifies the tree: a counter of the trees built so far, followed by 32 random bits.
    pub number: u64,
    /// The number of links to the node that began the tree, at most 255.
    pub depth: u8,
    /// Whether the receiver is the sender's parent.
    pub below: bool,
    /// The mean round trip of the node that began the tree, in units of 4 ms. All nodes compute
    /// their waits for this tree from it.
    pub pace: u8,
}

/// Why a copy of a payload was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    /// It was pushed along the tree, or on every link.
    Pushed,
    /// It was requested, so a second copy is not a fault.
    Pulled,
}

/// A payload with its header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broadcast {
    /// The publisher, as the bytes claim.
    pub origin: NodeId,
    /// Distinguishes equal payloads of one publisher.
    pub nonce: u64,
    /// The priority, which also decides whether the payload is pushed or announced.
    pub lane: Lane,
    /// The number of links that it crossed, at most 255.
    pub hops: u8,
    /// Why this copy was sent.
    pub way: Way,
    /// The low 32 bits of the number of the tree on which the broadcast began.
    pub tree: u32,
    /// The rest of its lifetime in milliseconds; 0 for no limit.
    pub lifetime_ms: u32,
    /// Up to [`MAX_PAYLOAD`] bytes, which this crate does not interpret.
    pub payload: Vec<u8>,
}

mod kind {
    pub(crate) const NEIGHBOUR: u8 = 0x01;
    pub(crate) const NEIGHBOUR_REPLY: u8 = 0x02;
    pub(crate) const FORWARD_JOIN: u8 = 0x03;
    pub(crate) const DISCONNECT: u8 = 0x04;
    pub(crate) const SHUFFLE: u8 = 0x05;
    pub(crate) const SHUFFLE_REPLY: u8 = 0x06;
    pub(crate) const PING: u8 = 0x08;
    pub(crate) const PONG: u8 = 0x09;
    pub(crate) const PING_FOR: u8 = 0x0a;
    pub(crate) const ALIVE: u8 = 0x0b;
    pub(crate) const BROADCAST: u8 = 0x10;
    pub(crate) const ANNOUNCE: u8 = 0x11;
    pub(crate) const GRAFT: u8 = 0x12;
    pub(crate) const PRUNE: u8 = 0x13;
    pub(crate) const SLOW: u8 = 0x14;
    pub(crate) const PULL: u8 = 0x15;
    pub(crate) const CHUNK: u8 = 0x16;
    pub(crate) const SURVEY: u8 = 0x17;
    pub(crate) const TOO_LARGE: u8 = 0x19;
}

impl Message {
    /// Decodes all of `bytes` as a message.
    ///
    /// # Errors
    /// [`DecodeError::Trailing`] if bytes are left over, and the errors of [`Message::decode`].
    pub fn from_bytes(mut bytes: &[u8]) -> Result<Self, DecodeError> {
        let message = Self::decode(&mut bytes)?;
        codec::finish(bytes)?;
        Ok(message)
    }

    /// Reads a message from the front of `input`.
    ///
    /// # Errors
    /// [`DecodeError`]. The position of `input` is then unspecified.
    pub fn decode(input: &mut &[u8]) -> Result<Self, DecodeError> {
        Ok(match codec::take_u8(input)? {
            kind::NEIGHBOUR => Self::Neighbour { version: take_version(input)?, ask: Ask::decode(input)? },
            kind::NEIGHBOUR_REPLY => {
                Self::NeighbourReply { accepted: codec::take_bool(input)?, peers: take_peers(input)? }
            }
            kind::FORWARD_JOIN => Self::ForwardJoin { joiner: take_node(input)?, ttl: take_ttl(input)? },
            kind::DISCONNECT => {
                Self::Disconnect { leaving: codec::take_bool(input)?, peers: take_peers(input)? }
            }
            kind::SHUFFLE => Self::Shuffle { peers: take_peers(input)? },
            kind::SHUFFLE_REPLY => Self::ShuffleReply { peers: take_peers(input)? },
            kind::PING => Self::Ping { token: u32::from_le_bytes(codec::take(input)?) },
            kind::PONG => Self::Pong { token: u32::from_le_bytes(codec::take(input)?) },
            kind::PING_FOR => Self::PingFor { target: take_node(input)? },
            kind::ALIVE => Self::Alive { target: take_node(input)? },
            kind::BROADCAST => Self::Broadcast(Broadcast::decode(input)?),
            kind::ANNOUNCE => Self::Announce { pull: codec::take_bool(input)?, ids: take_ids(input)? },
            kind::GRAFT => Self::Graft { push: codec::take_bool(input)?, id: MessageId(codec::take(input)?) },
            kind::PRUNE => Self::Prune,
            kind::SLOW => Self::Slow,
            kind::PULL => Self::Pull {
                id: MessageId(codec::take(input)?),
                offset: u32::from_le_bytes(codec::take(input)?),
            },
            kind::CHUNK => take_chunk(input)?,
            kind::TOO_LARGE => Self::TooLarge {
                id: MessageId(codec::take(input)?),
                limit: u32::from_le_bytes(codec::take(input)?),
            },
            kind::SURVEY => Self::Survey(Word {
                number: u64::from_le_bytes(codec::take(input)?),
                depth: codec::take_u8(input)?,
                below: codec::take_bool(input)?,
                pace: codec::take_u8(input)?,
            }),
            _ => return Err(DecodeError::Unknown),
        })
    }

    /// Appends the encoding of this message.
    pub fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Neighbour { version, ask } => {
                out.extend_from_slice(&[kind::NEIGHBOUR, *version, *ask as u8])
            }
            Self::NeighbourReply { accepted, peers } => {
                out.extend_from_slice(&[kind::NEIGHBOUR_REPLY, u8::from(*accepted)]);
                put_peers(out, peers);
            }
            Self::ForwardJoin { joiner, ttl } => {
                put_node(out, kind::FORWARD_JOIN, joiner);
                out.push(*ttl);
            }
            Self::Disconnect { leaving, peers } => {
                out.extend_from_slice(&[kind::DISCONNECT, u8::from(*leaving)]);
                put_peers(out, peers);
            }
            Self::Shuffle { peers } => {
                out.push(kind::SHUFFLE);
                put_peers(out, peers);
            }
            Self::ShuffleReply { peers } => {
                out.push(kind::SHUFFLE_REPLY);
                put_peers(out, peers);
            }
            Self::Ping { token } => put_token(out, kind::PING, *token),
            Self::Pong { token } => put_token(out, kind::PONG, *token),
            Self::PingFor { target } => put_node(out, kind::PING_FOR, target),
            Self::Alive { target } => put_node(out, kind::ALIVE, target),
            Self::Broadcast(broadcast) => broadcast.encode(out),
            Self::Announce { pull, ids } => {
                out.extend_from_slice(&[kind::ANNOUNCE, u8::from(*pull)]);
                codec::put_varint(out, ids.len() as u64);
                for (id, hops) in ids {
                    out.extend_from_slice(&id.0);
                    out.push(*hops);
                }
            }
            Self::Graft { push, id } => {
                out.extend_from_slice(&[kind::GRAFT, u8::from(*push)]);
                out.extend_from_slice(&id.0);
            }
            Self::Prune => out.push(kind::PRUNE),
            Self::Slow => out.push(kind::SLOW),
            Self::Pull { id, offset } => {
                out.push(kind::PULL);
                out.extend_from_slice(&id.0);
                out.extend_from_slice(&offset.to_le_bytes());
            }
            Self::Chunk { id, total, offset, bytes } => {
                out.push(kind::CHUNK);
                out.extend_from_slice(&id.0);
                out.extend_from_slice(&total.to_le_bytes());
                out.extend_from_slice(&offset.to_le_bytes());
                codec::put_varint(out, bytes.len() as u64);
                out.extend_from_slice(bytes);
            }
            Self::TooLarge { id, limit } => {
                out.push(kind::TOO_LARGE);
                out.extend_from_slice(&id.0);
                out.extend_from_slice(&limit.to_le_bytes());
            }
            Self::Survey(word) => {
                out.push(kind::SURVEY);
                out.extend_from_slice(&word.number.to_le_bytes());
                out.extend_from_slice(&[word.depth, u8::from(word.below), word.pace]);
            }
        }
    }

    /// Returns the encoding of this message.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.encode(&mut out);
        out
    }
}

impl Broadcast {
    /// The ID of this broadcast. Costs one hash of the payload.
    #[must_use]
    pub fn id(&self) -> MessageId {
        let mut hasher = blake3::Hasher::new_derive_key(ID_CONTEXT);
        hasher.update(self.origin.as_bytes());
        hasher.update(&self.nonce.to_le_bytes());
        hasher.update(&[self.lane as u8]);
        hasher.update(&self.payload);
        MessageId(*hasher.finalize().as_bytes().first_chunk().expect("a hash has 32 bytes"))
    }

    fn decode(input: &mut &[u8]) -> Result<Self, DecodeError> {
        let origin = take_node(input)?;
        let nonce = u64::from_le_bytes(codec::take(input)?);
        let lane = match codec::take_u8(input)? {
            0 => Lane::Control,
            1 => Lane::Urgent,
            2 => Lane::Normal,
            3 => Lane::Bulk,
            _ => return Err(DecodeError::NonCanonical),
        };
        let hops = codec::take_u8(input)?;
        let way = match codec::take_u8(input)? {
            0 => Way::Pushed,
            1 => Way::Pulled,
            _ => return Err(DecodeError::NonCanonical),
        };
        let tree = u32::from_le_bytes(codec::take(input)?);
        let lifetime_ms = u32::from_le_bytes(codec::take(input)?);
        let len = codec::take_count(input, MAX_PAYLOAD, 1)?;
        let payload = codec::take_slice(input, len)?.to_vec();
        Ok(Self { origin, nonce, lane, hops, way, tree, lifetime_ms, payload })
    }

    fn encode(&self, out: &mut Vec<u8>) {
        put_node(out, kind::BROADCAST, &self.origin);
        out.extend_from_slice(&self.nonce.to_le_bytes());
        out.extend_from_slice(&[self.lane as u8, self.hops, self.way as u8]);
        out.extend_from_slice(&self.tree.to_le_bytes());
        out.extend_from_slice(&self.lifetime_ms.to_le_bytes());
        codec::put_varint(out, self.payload.len() as u64);
        out.extend_from_slice(&self.payload);
    }
}

impl Ask {
    fn decode(input: &mut &[u8]) -> Result<Self, DecodeError> {
        match codec::take_u8(input)? {
            0 => Ok(Self::Join),
            1 => Ok(Self::High),
            2 => Ok(Self::Low),
            3 => Ok(Self::Swap),
            _ => Err(DecodeError::NonCanonical),
        }
    }
}

fn take_version(input: &mut &[u8]) -> Result<u8, DecodeError> {
    match codec::take_u8(input)? {
        0 => Err(DecodeError::Unknown),
        version => Ok(version),
    }
}

fn take_ttl(input: &mut &[u8]) -> Result<u8, DecodeError> {
    let ttl = codec::take_u8(input)?;
    if ttl > MAX_TTL { Err(DecodeError::TooLarge) } else { Ok(ttl) }
}

fn take_node(input: &mut &[u8]) -> Result<NodeId, DecodeError> {
    NodeId::from_bytes(&codec::take(input)?).map_err(|_| DecodeError::NonCanonical)
}

fn put_node(out: &mut Vec<u8>, kind: u8, node: &NodeId) {
    out.push(kind);
    out.extend_from_slice(node.as_bytes());
}

fn put_token(out: &mut Vec<u8>, kind: u8, token: u32) {
    out.push(kind);
    out.extend_from_slice(&token.to_le_bytes());
}

fn take_peers(input: &mut &[u8]) -> Result<Vec<NodeId>, DecodeError> {
    let count = codec::take_count(input, MAX_PEERS, 32)?;
    let peers = (0..count).map(|_| take_node(input)).collect::<Result<Vec<_>, _>>()?;
    if peers.is_sorted_by(|a, b| a < b) { Ok(peers) } else { Err(DecodeError::NonCanonical) }
}

fn put_peers(out: &mut Vec<u8>, peers: &[NodeId]) {
    codec::put_varint(out, peers.len() as u64);
    peers.iter().for_each(|peer| out.extend_from_slice(peer.as_bytes()));
}

fn take_chunk(input: &mut &[u8]) -> Result<Message, DecodeError> {
    let id = MessageId(codec::take(input)?);
    let total = u32::from_le_bytes(codec::take(input)?);
    let offset = u32::from_le_bytes(codec::take(input)?);
    let len = codec::take_count(input, MAX_CHUNK, 1)?;
    let bytes = codec::take_slice(input, len)?.to_vec();
    if total as usize > MAX_ENCODED {
        return Err(DecodeError::TooLarge);
    }
    if len == 0 || (offset as usize).saturating_add(len) > total as usize {
        return Err(DecodeError::NonCanonical);
    }
    Ok(Message::Chunk { id, total, offset, bytes })
}

fn take_ids(input: &mut &[u8]) -> Result<Vec<(MessageId, u8)>, DecodeError> {
    let count = codec::take_count(input, MAX_ANNOUNCED, 17)?;
    if count == 0 {
        return Err(DecodeError::NonCanonical);
    }
    (0..count).map(|_| Ok((MessageId(codec::take(input)?), codec::take_u8(input)?))).collect()
}
