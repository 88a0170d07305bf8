//! The messages that park and resume a session, and the datagrams in between (TP-55 to TP-58).

use super::{DecodeError, all_read, take_array};

/// The first byte of a stream with a [`ParkMessage`]. Nodes without parking stop such a stream.
pub const PARK_STREAM: u8 = 2;
/// Bytes of a sealed [`Notice`], with its tag.
pub const SEALED_NOTICE: usize = 25;

const TO_HUB: u8 = 0x82;
const TO_CLIENT: u8 = 0x83;
const RESET: u8 = 0x84;

/// The shortest lifetime. A hub could otherwise make its clients renew without a pause.
const LIFETIME_MS_MIN: u32 = 1000;

/// The only message of a stream of kind [`PARK_STREAM`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParkMessage {
    /// The hub proposes to park the session.
    Park(Proposal),
    /// The client continues a parked session on this connection.
    Resume {
        /// The ID of the registration.
        id: u64,
    },
}

/// The terms on which a hub parks a session. Rule TP-55.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// The random ID of the registration.
    pub id: u64,
    /// The token of [`ParkDatagram::Reset`].
    pub token: [u8; 16],
    /// How long the hub keeps the registration without a renewal, in ms, at least 1,000.
    pub lifetime_ms: u32,
    /// Messages and signals that the hub has sent on this connection.
    pub sent: u64,
    /// Messages and signals of this connection that the hub has delivered.
    pub delivered: u64,
}

impl ParkMessage {
    /// Reads exactly one message.
    ///
    /// # Errors
    /// [`DecodeError`], also if bytes are left.
    pub fn from_bytes(mut input: &[u8]) -> Result<Self, DecodeError> {
        let rest = &mut input;
        let message = match take_array(rest)? {
            [1] => Self::Park(Proposal {
                id: take_u64(rest)?,
                token: take_array(rest)?,
                lifetime_ms: match u32::from_be_bytes(take_array(rest)?) {
                    ..LIFETIME_MS_MIN => return Err(DecodeError::OutOfRange),
                    lifetime_ms => lifetime_ms,
                },
                sent: take_u64(rest)?,
                delivered: take_u64(rest)?,
            }),
            [2] => Self::Resume { id: take_u64(rest)? },
            _ => return Err(DecodeError::UnknownKind),
        };
        all_read(message, input)
    }

    /// Appends the message.
    pub fn encode(&self, out: &mut Vec<u8>) {
        match *self {
            Self::Park(Proposal { id, token, lifetime_ms, sent, delivered }) => {
                put(out, 1, id);
                out.extend(token);
                out.extend(lifetime_ms.to_be_bytes());
                out.extend(sent.to_be_bytes());
                out.extend(delivered.to_be_bytes());
            }
            Self::Resume { id } => put(out, 2, id),
        }
    }
}

/// A datagram of a parked session. Rules TP-56 and TP-58.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParkDatagram {
    /// A [`Notice`] under the key of the registration.
    Sealed {
        /// Whether the client sent it.
        to_hub: bool,
        /// The ID of the registration.
        id: u64,
        /// Counts the sender's datagrams, from 1.
        counter: u64,
        /// The encrypted notice and its tag.
        sealed: [u8; SEALED_NOTICE],
    },
    /// The hub does not know the registration.
    Reset {
        /// The ID of the registration.
        id: u64,
        /// The token of the [`Proposal`].
        token: [u8; 16],
    },
}

impl ParkDatagram {
    /// Reads a datagram. [`classify`](super::classify) reports such a datagram as unknown.
    ///
    /// # Errors
    /// [`DecodeError`], also if bytes are left.
    pub fn from_bytes(mut input: &[u8]) -> Result<Self, DecodeError> {
        let rest = &mut input;
        let datagram = match take_array(rest)? {
            [first @ (TO_HUB | TO_CLIENT)] => Self::Sealed {
                to_hub: first == TO_HUB,
                id: take_u64(rest)?,
                counter: take_u64(rest)?,
                sealed: take_array(rest)?,
            },
            [RESET] => Self::Reset { id: take_u64(rest)?, token: take_array(rest)? },
            _ => return Err(DecodeError::UnknownKind),
        };
        all_read(datagram, input)
    }

    /// Appends the datagram.
    pub fn encode(&self, out: &mut Vec<u8>) {
        match *self {
            Self::Sealed { to_hub, id, counter, sealed } => {
                put(out, if to_hub { TO_HUB } else { TO_CLIENT }, id);
                out.extend(counter.to_be_bytes());
                out.extend(sealed);
            }
            Self::Reset { id, token } => {
                put(out, RESET, id);
                out.extend(token);
            }
        }
    }
}

/// The content of a sealed [`ParkDatagram`]. All notices have the same length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Notice {
    /// The client renews the registration, or the hub confirms a renewal.
    Alive,
    /// The hub asks the client to resume the session.
    Wake,
    /// The sender has ended the session.
    Close {
        /// The application error code, as for a connection (TP-7).
        code: u64,
    },
}

impl Notice {
    /// Reads exactly one notice.
    ///
    /// # Errors
    /// [`DecodeError`], also if bytes are left.
    pub fn from_bytes(mut input: &[u8]) -> Result<Self, DecodeError> {
        let notice = match (take_array(&mut input)?, take_u64(&mut input)?) {
            ([1], 0) => Self::Alive,
            ([2], 0) => Self::Wake,
            ([3], code) => Self::Close { code },
            ([1 | 2], _) => return Err(DecodeError::NotCanonical),
            _ => return Err(DecodeError::UnknownKind),
        };
        all_read(notice, input)
    }

    /// Appends the notice.
    pub fn encode(&self, out: &mut Vec<u8>) {
        match *self {
            Self::Alive => put(out, 1, 0),
            Self::Wake => put(out, 2, 0),
            Self::Close { code } => put(out, 3, code),
        }
    }
}

fn take_u64(input: &mut &[u8]) -> Result<u64, DecodeError> {
    take_array(input).map(u64::from_be_bytes)
}

fn put(out: &mut Vec<u8>, kind: u8, field: u64) {
    out.push(kind);
    out.extend(field.to_be_bytes());
}
