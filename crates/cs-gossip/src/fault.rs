//! Errors, sorted by the side that is to blame.

use crate::wire::DecodeError;

/// A peer broke the protocol (GOS-14). Only the clock changed. Report [`Self::Malformed`] with
/// [`Input::Blame`](crate::Input::Blame). An honest peer can cause the others, by a delay or by
/// another limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PeerFault {
    /// The bytes are not a message.
    #[error("malformed message: {0}")]
    Malformed(#[from] DecodeError),
    /// The message comes from a peer that is not connected.
    #[error("the message comes from a peer that is not connected")]
    NotConnected,
    /// The peer sent joins (GOS-3) or shuffles less than 200 ms apart. Do not blame the peer: after
    /// a network delay, many messages of an honest peer can arrive at once.
    #[error("the peer sent more requests than the protocol allows")]
    TooMuch,
    /// The payload is above this topic's limit.
    #[error("the payload is above the limit of this topic")]
    Payload,
}

/// A command cannot be carried out now. Nothing changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Refused {
    /// The payload is above this topic's limit, or above the limit of every neighbour.
    #[error("the payload is above the limit of this topic, or of every neighbour: publish a smaller one")]
    TooLarge,
    /// The queues of all neighbours are full. Try again later.
    #[error("the queues of all neighbours are full: try again later")]
    Congested,
    /// This node has left the topic.
    #[error("this node has left the topic: join it again first")]
    Left,
    /// No payload with this ID waits for a verdict.
    #[error("no payload with this ID waits for a verdict")]
    Unknown,
}
