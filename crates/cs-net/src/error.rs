//! The errors of this crate.

use std::io;

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The operating system refused an address, or gave no random bytes.
    #[error(transparent)]
    Io(io::Error),
    /// The text is not a [`Ticket`](crate::Ticket).
    #[error("this is not a ticket: check that it was copied whole")]
    InvalidTicket,
    /// The peer was not found, did not answer in time, or is this node.
    #[error("the peer cannot be reached")]
    Unreachable,
    /// The peer was reached, but does not listen for this protocol.
    #[error("the peer does not listen for this protocol")]
    Refused,
    /// This node already listens for the protocol, or is already in the topic.
    #[error("this protocol or topic is already in use here")]
    InUse,
    /// A name has more than 255 bytes, or a message more than 16 KiB.
    #[error("the name has more than 255 bytes, or the message more than 16 KiB")]
    TooLong,
    /// The node has been closed.
    #[error("the node has been closed")]
    Closed,
    /// The node has been closed, and data that was sent before may not have arrived.
    #[error("data that was sent may not have arrived")]
    Undelivered,
}
