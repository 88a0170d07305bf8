//! The place for new messages. [`Message`] never changes, since programs match on all its variants.

use minicbor::bytes::ByteVec;
use minicbor::{Decode, Decoder, Encode};

use super::compression::decompress;
use super::{
    Census, DecodeError, HandOver, Hold, Inquiry, Introducing, Key32, Keys, MAX_NAME, Message, Presence,
    Storing, Succession, Swarm,
};

/// The lowest number of a message that is not in the frozen set.
const FIRST_LATER: u32 = 64;

/// Any message between two nodes. A new kind is encoded like a variant of [`Message`], with a
/// number from 64 on, and is sent only to nodes with its ability (NODE-1).
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
#[non_exhaustive]
pub enum Frame {
    /// A message of the frozen set. [`Frame::to_bytes`] gives it its own number.
    #[n(0)]
    Message(#[n(0)] Message),
    /// Helps to store content once (NODE-46, NODE-47). Only for nodes with
    /// [`ABILITY_STORING_ONCE`](super::ABILITY_STORING_ONCE).
    #[n(64)]
    Storing {
        /// The space.
        #[n(0)]
        space: Key32,
        /// The question or answer.
        #[n(1)]
        what: Storing,
    },
    /// Passes on a list of purged segments (NODE-51). Only for nodes with
    /// [`ABILITY_PURGED_SEGMENTS`](super::ABILITY_PURGED_SEGMENTS).
    #[n(68)]
    PurgedSegments {
        /// The space.
        #[n(0)]
        space: Key32,
        /// A signed [`PurgedSegments`](super::PurgedSegments).
        #[n(1)]
        list: ByteVec,
    },
    /// Prepares the revocation of a keeper (NODE-52). Only for nodes with
    /// [`ABILITY_HANDOVER`](super::ABILITY_HANDOVER).
    #[n(69)]
    HandOver {
        /// The space.
        #[n(0)]
        space: Key32,
        /// The question or answer.
        #[n(1)]
        what: HandOver,
    },
    /// Announces or transfers a succession (NODE-73). Only for nodes with
    /// [`ABILITY_SUCCESSION`](super::ABILITY_SUCCESSION).
    #[n(72)]
    Succession {
        /// The space, which need not be open.
        #[n(0)]
        space: Key32,
        /// The message.
        #[n(1)]
        what: Succession,
    },
    /// Reports the hold of a keeper (NODE-77). Only for nodes with
    /// [`ABILITY_HOLD`](super::ABILITY_HOLD).
    #[n(73)]
    Hold {
        /// The space, which need not be open.
        #[n(0)]
        space: Key32,
        /// The hold.
        #[n(1)]
        hold: Hold,
    },
    /// Introduces servers and further spaces (NODE-90 to NODE-92). Only for nodes with
    /// [`ABILITY_INTRODUCING`](super::ABILITY_INTRODUCING).
    #[n(88)]
    Introducing(#[n(0)] Introducing),
    /// Names the program that the sender runs (NODE-2). Only for nodes with
    /// [`ABILITY_BUILD`](super::ABILITY_BUILD).
    #[n(120)]
    Build {
        /// Its version and commit, in at most [`MAX_NAME`] bytes.
        #[n(0)]
        name: String,
    },
    /// Passes on which devices have a document open (NODE-113). Only for nodes with
    /// [`ABILITY_PRESENCE`](super::ABILITY_PRESENCE).
    #[n(121)]
    Presence {
        /// The space.
        #[n(0)]
        space: Key32,
        /// A signed [`Presence`].
        #[n(1)]
        signed: ByteVec,
        /// The first four bytes of the IDs of devices to which it was sent already.
        #[n(2)]
        reached: Vec<u32>,
    },
    /// Shares the work of a transfer, or finds content (NODE-114, NODE-115). Only for nodes with
    /// [`ABILITY_SWARM`](super::ABILITY_SWARM).
    #[n(122)]
    Swarm {
        /// The space.
        #[n(0)]
        space: Key32,
        /// The message.
        #[n(1)]
        what: Swarm,
    },
    /// Asks a member for its time, or answers that (NODE-18). Only for nodes with
    /// [`ABILITY_TIME`](super::ABILITY_TIME).
    #[n(123)]
    Time {
        /// In the answer, the sender's Unix time in milliseconds.
        #[n(0)]
        unix_ms: Option<u64>,
    },
    /// Passes on the states of a large space's devices (NODE-118). Only for nodes with
    /// [`ABILITY_CENSUS`](super::ABILITY_CENSUS).
    #[n(124)]
    Census {
        /// The space.
        #[n(0)]
        space: Key32,
        /// The message.
        #[n(1)]
        what: Census,
    },
    /// Asks the devices of a large space for their logs, or answers that (NODE-29). Only for nodes
    /// with [`ABILITY_CENSUS`](super::ABILITY_CENSUS).
    #[n(125)]
    Inquiry {
        /// The space.
        #[n(0)]
        space: Key32,
        /// The message.
        #[n(1)]
        what: Inquiry,
    },
    /// Asks for the keys of single operations, or answers that (NODE-165). Only for nodes with
    /// [`ABILITY_KEYS`](super::ABILITY_KEYS).
    #[n(126)]
    Keys {
        /// The space.
        #[n(0)]
        space: Key32,
        /// The message.
        #[n(1)]
        what: Keys,
    },
}

impl Frame {
    /// Returns the space of a frame that is about an open space.
    pub fn space(&self) -> Option<Key32> {
        match self {
            Self::Message(message) => message.space(),
            Self::Introducing(_) | Self::Build { .. } | Self::Time { .. } => None,
            Self::Succession { .. } | Self::Hold { .. } => None,
            Self::Storing { space, .. }
            | Self::Presence { space, .. }
            | Self::Swarm { space, .. }
            | Self::Census { space, .. }
            | Self::Inquiry { space, .. }
            | Self::Keys { space, .. }
            | Self::PurgedSegments { space, .. }
            | Self::HandOver { space, .. } => Some(*space),
        }
    }

    /// Returns the frame as one CBOR item.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        match self {
            Self::Message(message) => message.to_bytes(),
            later => minicbor::to_vec(later).expect("writing to a vector cannot fail"),
        }
    }

    /// Decodes one frame, which may be compressed.
    ///
    /// # Errors
    /// [`DecodeError`]; nothing of the frame is kept.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        let bytes = &*decompress(bytes)?;
        let (mut head, mut decoder) = (Decoder::new(bytes), Decoder::new(bytes));
        if !head.array().and_then(|_| head.u32()).is_ok_and(|number| number >= FIRST_LATER) {
            return Message::from_bytes(bytes).map(Self::Message);
        }
        let frame: Self = decoder.decode().map_err(|_| DecodeError::Malformed)?;
        match &frame {
            _ if decoder.position() != bytes.len() => Err(DecodeError::Leftover),
            Self::Storing { what, .. } if !what.is_within_limits() => Err(DecodeError::TooMany),
            Self::Introducing(what) if !what.is_within_limits() => Err(DecodeError::TooMany),
            Self::Swarm { what, .. } if !what.is_within_limits() => Err(DecodeError::TooMany),
            Self::Keys { what, .. } if !what.is_within_limits() => Err(DecodeError::TooMany),
            Self::Build { name } if name.len() > MAX_NAME => Err(DecodeError::TooMany),
            Self::Presence { reached, .. } if reached.len() > Presence::MAX_REACHED => {
                Err(DecodeError::TooMany)
            }
            _ => Ok(frame),
        }
    }
}
