//! Seals and opens the datagrams of a request and its answer (TP-10, TP-11).

use core::fmt;

use cs_crypto::noise::{Hash, Pattern, Protocol, ReadTurn, Setup, WriteTurn};
use cs_identity::NodeId;
use curve25519_dalek::montgomery::MontgomeryPoint;
use thiserror::Error;

use crate::LocalKey;
use crate::wire::{
    ANSWER_OVERHEAD, Answer, DecodeError, MAX_DATAGRAM, MAX_RPC, REQUEST_OVERHEAD, Request, answer_len,
    request_len,
};

const PROTOCOL: Protocol = Protocol::new(Pattern::IK, Hash::Sha256);
const PROLOGUE: &[u8] = b"cosmic-sync rpc v1";
const REQUEST: u8 = 0x80;
const ANSWER: u8 = 0x81;

/// Identifies a request in its answer. It is the first 8 bytes of the request's ephemeral key.
pub type CallId = [u8; 8];

/// Why a datagram is refused. Nothing changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RpcFault {
    /// It was sealed for another node, or changed on the way.
    #[error("the datagram was changed, or sealed for another node")]
    Forged,
    /// It is authentic, but has a malformed payload.
    #[error("the payload is malformed: {0}")]
    Malformed(#[from] DecodeError),
    /// The sender's key belongs to no valid node ID.
    #[error("the sender's key does not belong to a valid node ID")]
    NoNode,
}

/// Why a message cannot be sent. Nothing was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RpcRefused {
    /// The body or the requested answer has more than [`MAX_RPC`](crate::wire::MAX_RPC) bytes, or
    /// the answer has more than the request allows.
    #[error("the message is too long")]
    TooLong,
    /// Noise cannot use the peer's key.
    #[error("the peer's key is unusable")]
    UnusableKey,
}

/// A sent request, which can open its answer.
pub struct Call {
    id: CallId,
    reader: ReadTurn,
}

/// Seals a request for `peer`, with room for an answer of `answer` bytes. `entropy`: 32 new secret
/// bytes. Takes two multiplications on the curve, or one for a known peer, and one of the base
/// point.
///
/// # Errors
/// [`RpcRefused`].
pub fn seal_request(
    local: &LocalKey,
    peer: &NodeId,
    entropy: [u8; 32],
    unix_ms: u64,
    body: &[u8],
    answer: usize,
) -> Result<(Vec<u8>, Call), RpcRefused> {
    if body.len() > MAX_RPC || answer > MAX_RPC {
        return Err(RpcRefused::TooLong);
    }
    let [.., last] = *local.node_id().as_bytes();
    let request = Request { unix_ms, sign: last & 0x80 != 0, body };
    let mut plaintext = Vec::with_capacity(MAX_DATAGRAM);
    // REQUEST_OVERHEAD includes the 11 bytes of fields, and the padding covers fields and body.
    let padded = request_len(body.len(), answer) - REQUEST_OVERHEAD + Request::FIELDS;
    request.encode(padded, &mut plaintext);
    let prologue = prologue(peer);
    let setup =
        Setup::new(PROTOCOL, entropy).prologue(&prologue).local_pair(local.pair()).remote(peer.to_x25519());
    let writer = setup.initiate().map_err(|_| RpcRefused::UnusableKey)?;
    let sealed = local.with_known(|known| writer.write_known(&plaintext, known));
    let (message, step) = sealed.map_err(|_| RpcRefused::UnusableKey)?;
    let reader = step.turn().map_err(|_| RpcRefused::UnusableKey)?;
    let id = *message.first_chunk().ok_or(RpcRefused::UnusableKey)?;
    let mut datagram = Vec::with_capacity(1 + message.len());
    datagram.push(REQUEST);
    datagram.extend_from_slice(&message);
    Ok((datagram, Call { id, reader }))
}

/// Returns the request to which an answer belongs.
#[must_use]
pub fn call_of_answer(datagram: &[u8]) -> Option<CallId> {
    let (first, rest) = datagram.split_first()?;
    if *first == ANSWER { rest.first_chunk().copied() } else { None }
}

impl Call {
    /// Returns the ID that the answer will have.
    #[must_use]
    pub fn id(&self) -> CallId {
        self.id
    }

    /// Opens the answer, and returns its plaintext for [`Answer::from_bytes`]. Takes two
    /// multiplications.
    ///
    /// # Errors
    /// [`RpcFault`]. The request is used up, and the caller must send another one.
    pub fn open(self, datagram: &[u8]) -> Result<Vec<u8>, RpcFault> {
        let message = datagram.get(1 + self.id.len()..).ok_or(DecodeError::Truncated)?;
        let (plaintext, _) = self.reader.read(message).map_err(|_| RpcFault::Forged)?;
        Answer::from_bytes(&plaintext)?;
        Ok(plaintext)
    }
}

impl fmt::Debug for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Call").field("id", &self.id).finish_non_exhaustive()
    }
}

/// An opened request. It may be a replay, which [`ReplayWindow`](super::ReplayWindow) detects.
#[derive(Debug)]
pub struct OpenedRequest {
    /// The sender, as its key proved.
    pub from: NodeId,
    /// The sender's clock when it sealed the request.
    pub unix_ms: u64,
    /// The decrypted question, without padding.
    pub body: Vec<u8>,
    /// The request's ephemeral key, which no other request has.
    pub ephemeral: [u8; 32],
    /// The right to answer.
    pub answer: AnswerSlot,
}

/// Opens a request to `local`. `entropy`: 32 new secret bytes for the answer. Takes two
/// multiplications, or one for a known peer.
///
/// # Errors
/// [`RpcFault`].
pub fn open_request(local: &LocalKey, entropy: [u8; 32], datagram: &[u8]) -> Result<OpenedRequest, RpcFault> {
    let message = datagram.get(1..).ok_or(DecodeError::Truncated)?;
    let ephemeral: [u8; 32] = *message.first_chunk().ok_or(DecodeError::Truncated)?;
    let prologue = prologue(&local.node_id());
    let setup = Setup::new(PROTOCOL, entropy).prologue(&prologue).local_pair(local.pair());
    let reader = setup.respond().map_err(|_| RpcFault::Forged)?;
    let opened = local.with_known(|known| reader.read_known(message, known));
    let (plaintext, step) = opened.map_err(|_| RpcFault::Forged)?;
    let writer = step.turn().map_err(|_| RpcFault::Forged)?;
    let request = Request::from_bytes(&plaintext)?;
    let from = sender(writer.remote_static(), request.sign).ok_or(RpcFault::NoNode)?;
    let [a, b, c, d, e, f, g, h, ..] = ephemeral;
    Ok(OpenedRequest {
        from,
        unix_ms: request.unix_ms,
        body: request.body.to_vec(),
        ephemeral,
        answer: AnswerSlot { id: [a, b, c, d, e, f, g, h], room: datagram.len(), writer },
    })
}

/// The right to answer one request once.
pub struct AnswerSlot {
    id: CallId,
    room: usize,
    writer: WriteTurn,
}

impl AnswerSlot {
    /// Returns the most bytes that the answer's body may have. An answer is never larger than its
    /// request.
    #[must_use]
    pub fn room(&self) -> usize {
        self.room.saturating_sub(ANSWER_OVERHEAD)
    }

    /// Seals the answer. Takes two multiplications, and one of the base point.
    ///
    /// # Errors
    /// [`RpcRefused::TooLong`] above [`Self::room`].
    pub fn seal(self, answer: Answer<'_>) -> Result<Vec<u8>, RpcRefused> {
        let mut plaintext = Vec::new();
        answer.encode(&mut plaintext);
        if answer_len(plaintext.len().saturating_sub(Answer::FIELDS)) > self.room {
            return Err(RpcRefused::TooLong);
        }
        let (message, _) = self.writer.write(&plaintext).map_err(|_| RpcRefused::UnusableKey)?;
        let mut datagram = Vec::with_capacity(1 + self.id.len() + message.len());
        datagram.push(ANSWER);
        datagram.extend_from_slice(&self.id);
        datagram.extend_from_slice(&message);
        Ok(datagram)
    }
}

impl fmt::Debug for AnswerSlot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AnswerSlot").field("id", &self.id).field("room", &self.room).finish_non_exhaustive()
    }
}

fn prologue(responder: &NodeId) -> Vec<u8> {
    [PROLOGUE, responder.as_bytes()].concat()
}

/// Returns the node with this X25519 key and this sign of its Edwards point.
fn sender(montgomery: Option<&[u8; 32]>, sign: bool) -> Option<NodeId> {
    let point = MontgomeryPoint(*montgomery?).to_edwards(u8::from(sign))?;
    NodeId::from_bytes(&point.compress().to_bytes()).ok()
}
