//! The outputs and errors of a [`Client`](super::Client).

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;

use thiserror::Error;

use crate::wire::DecodeError;

/// What the caller must do.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Output {
    /// Send this to the server: a datagram, or the next bytes of a stream.
    Send(Vec<u8>),
    /// Report this to the program.
    Event(Event),
}

/// A change of an allocation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// The server granted the allocation.
    Allocated {
        /// The address on the server to which peers send.
        relayed: SocketAddr,
        /// The client's address, as the server sees it.
        mapped: SocketAddr,
        /// The granted lifetime. The client refreshes the allocation in time.
        lifetime: Duration,
    },
    /// Peers at this address can now send to the client, and receive from it.
    Permitted(IpAddr),
    /// The server refused a permission with this code (RFC 8656 section 19). The client does not
    /// try again.
    NotPermitted {
        /// The peer's address.
        ip: IpAddr,
        /// The error code.
        code: u16,
    },
    /// A channel for this peer is bound, which makes datagrams shorter.
    Bound(SocketAddr),
    /// The server refused a channel with this code.
    NotBound {
        /// The peer for which the channel was requested.
        peer: SocketAddr,
        /// The error code.
        code: u16,
    },
    /// The server refused the allocation with this code. The client is idle again.
    Refused(u16),
    /// The server redirects this client to another one (RFC 8489 section 10) with the same
    /// credentials. The client is idle again.
    Redirected(SocketAddr),
    /// The allocation has ended, or the request for it failed. The client is idle again.
    Lost(Loss),
    /// The allocation was closed as requested. The client is idle again.
    Closed,
}

/// Why an allocation ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Loss {
    /// The server did not answer.
    Unanswered,
    /// The server does not know it. The server restarted, or the client's address changed.
    Gone,
    /// It expired before it was refreshed, for example during a sleep.
    Expired,
}

/// A datagram of a peer, borrowed from the input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Data<'a> {
    /// The peer's address, as the server sees it.
    pub peer: SocketAddr,
    /// The peer's datagram, without the TURN header.
    pub bytes: &'a [u8],
}

/// Why a datagram of the server was refused. Nothing changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum PeerFault {
    /// It is not STUN or channel data, or lacks a required attribute.
    #[error("the message is malformed: {0}")]
    Malformed(#[from] DecodeError),
    /// It answers no current request. It may be late.
    #[error("the message answers no current request")]
    Stray,
    /// Its integrity check is missing or wrong.
    #[error("the message is not authentic")]
    Forged,
    /// It has data of a channel that is not bound, or of a peer without permission.
    #[error("the data is from a peer that was not permitted")]
    Stranger,
}

/// Why a peer was refused. Nothing changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Refused {
    /// There are [`MAX_PEERS`](super::MAX_PEERS) already, or every channel was used recently.
    #[error("the allocation has too many peers")]
    Full,
    /// The address is unspecified, or has another family than the allocation.
    #[error("the allocation cannot reach this address")]
    Unreachable,
}

/// Why data cannot be sent to a peer. Nothing changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum NotPermitted {
    /// The server has not granted a permission for the peer.
    #[error("the server has not permitted this peer")]
    Peer,
    /// The data is longer than a datagram.
    #[error("the data is too long for a datagram")]
    TooLong,
}
