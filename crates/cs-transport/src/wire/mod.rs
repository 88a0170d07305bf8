//! All messages of this crate as bytes.
//!
//! Decoding follows the rules in PROTOCOL.md, and each value has one encoding. A length is checked
//! against its limit, and against the remaining bytes, before anything is allocated.

mod ask;
mod card;
mod datagram;
mod handshake;
mod link;
mod parking;
mod rpc;
mod signal;

pub use ask::{ASK, EARLY_WINDOW, MAX_ASK};
pub use card::{CARD_LENGTH, Card};
pub(crate) use datagram::QUIC_MARK;
pub use datagram::{Datagram, classify};
pub use handshake::{Frame, FrameKind, Hello, MAX_FRAME, append_aes, names_aes};
pub use link::{Lane, LaneBuffer, LinkMessage, MAX_LINK_MESSAGE, MAX_MESSAGE, StreamKind, encode_length};
pub use parking::{Notice, PARK_STREAM, ParkDatagram, ParkMessage, Proposal, SEALED_NOTICE};
pub use rpc::{
    ANSWER_OVERHEAD, Answer, MAX_DATAGRAM, MAX_RPC, REQUEST_OVERHEAD, Request, answer_len, request_len,
};

pub use signal::{Candidate, CandidateSource, Connect, MAX_CANDIDATES, MAX_SIGNAL, NatHint, SignalMessage};

use thiserror::Error;

/// Why bytes were refused. Nothing changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum DecodeError {
    /// The message is incomplete.
    #[error("the message is cut short")]
    Truncated,
    /// There are bytes after the message.
    #[error("bytes follow the message")]
    Leftover,
    /// A tag is unknown, and must not be skipped.
    #[error("unknown message kind")]
    UnknownKind,
    /// A length or count exceeds its limit.
    #[error("a length exceeds its limit")]
    TooLong,
    /// The value has another, canonical encoding.
    #[error("the encoding is not canonical")]
    NotCanonical,
    /// A field has a forbidden value.
    #[error("a field is out of its range")]
    OutOfRange,
}

/// Takes the first `count` bytes from `input`.
pub(crate) fn take<'a>(input: &mut &'a [u8], count: usize) -> Result<&'a [u8], DecodeError> {
    let (head, rest) = input.split_at_checked(count).ok_or(DecodeError::Truncated)?;
    *input = rest;
    Ok(head)
}

/// Takes a fixed number of bytes from `input`.
pub(crate) fn take_array<const N: usize>(input: &mut &[u8]) -> Result<[u8; N], DecodeError> {
    let (head, rest) = input.split_first_chunk::<N>().ok_or(DecodeError::Truncated)?;
    *input = rest;
    Ok(*head)
}

/// Returns `value` if `input` is empty.
pub(crate) fn all_read<T>(value: T, input: &[u8]) -> Result<T, DecodeError> {
    if input.is_empty() { Ok(value) } else { Err(DecodeError::Leftover) }
}
