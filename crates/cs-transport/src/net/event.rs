//! Events of an endpoint, and the bounded channel that delivers them.

use core::fmt;
use core::future::ready;
use core::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use cs_identity::NodeId;
use futures::future::Either;
use thiserror::Error;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use super::ask::AnswerStream;
use super::report::{NatReport, PathReport};
use super::stream::Stream;
use crate::rpc::AnswerSlot;
use crate::wire::{Lane, MAX_ASK};

/// Identifies a session of this endpoint. No ID is used twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId(pub(crate) u64);

/// Identifies a dial of this endpoint. No ID is used twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DialId(pub(crate) u64);

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s{}", self.0)
    }
}

impl fmt::Display for DialId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "d{}", self.0)
    }
}

/// An event of an endpoint. Those of one session come in this order: `Up`, its messages, `Down`.
///
/// If a peer restarted or lost the session, a new `Up` with another [`SessionId`] can arrive before
/// the `Down` of the old session. So compare sessions, not peers.
#[derive(Debug)]
#[non_exhaustive]
pub enum Event {
    /// A session with `peer` is open.
    Up {
        /// The new session.
        session: SessionId,
        /// The peer, as the handshake proved.
        peer: NodeId,
        /// The address of the peer.
        addr: SocketAddr,
        /// This node's dial to the peer, if one was under way. It is also set if the peer's own
        /// dial opened the session.
        dialled: Option<DialId>,
        /// The channel binding. Both ends have the same 32 bytes, which no other session has.
        exporter: [u8; 32],
    },
    /// A dial failed.
    DialFailed {
        /// The ID that `Endpoint::dial` returned.
        dial: DialId,
        /// The peer that was dialled.
        peer: NodeId,
        /// The reason.
        why: DialFault,
    },
    /// A message arrived.
    Message {
        /// The session on which it arrived.
        session: SessionId,
        /// The lane that the sender chose.
        lane: Lane,
        /// The bytes that the peer sent, complete and authenticated.
        bytes: Bytes,
    },
    /// A datagram arrived. Datagrams can be lost or change their order.
    Datagram {
        /// The session on which it arrived.
        session: SessionId,
        /// The bytes that the peer sent, complete and authenticated.
        bytes: Bytes,
    },
    /// A session has ended. Messages that were still queued for it are lost.
    Down {
        /// The ID from `Event::Up`.
        session: SessionId,
        /// The peer at its other end.
        peer: NodeId,
        /// The reason.
        why: SessionEnd,
    },
    /// A request arrived, sealed or on a session. It can arrive more than once, because a peer
    /// without an answer asks again.
    Request {
        /// The sender, as its keys proved.
        from: NodeId,
        /// The sender's address.
        addr: SocketAddr,
        /// The body of the request, decrypted.
        bytes: Bytes,
        /// The right to answer, for [`Endpoint::reply`](super::Endpoint::reply). If it is dropped,
        /// the request has no answer.
        token: RpcToken,
    },
    /// The data of a session takes another path, or more is known about its path.
    PathChanged {
        /// The ID from `Event::Up`.
        session: SessionId,
        /// The path in use.
        report: PathReport,
    },
    /// This node learned something new about its own network.
    NatChanged(NatReport),
    /// The machine has changed networks, or may have: an address was added or removed, or it slept.
    /// [`Endpoint::reachable_addrs`](super::Endpoint::reachable_addrs) returns its addresses.
    NetworkChanged,
    /// A peer or a STUN server reports from which address it sees this node. It may lie.
    AddressObserved {
        /// The reported address.
        addr: SocketAddr,
    },
    /// A peer opened a byte stream; see
    /// [`Endpoint::accept_streams`](super::Endpoint::accept_streams). It can arrive after the
    /// `Down` of its session, with the data that was sent before.
    Stream {
        /// The ID from `Event::Up`.
        session: SessionId,
        /// The peer at its other end.
        peer: NodeId,
        /// This end of the stream.
        stream: Stream,
    },
}

/// Why a dial failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum DialFault {
    /// No address was given, or none of them can be dialled.
    #[error("no address that this node can dial")]
    NoAddress,
    /// No address answered in time.
    #[error("no address answered in time")]
    Timeout,
    /// A node answered, but could not prove the ID.
    #[error("a node with another ID answered")]
    WrongNode,
    /// The node refused: it is full, shuts down, or has another protocol version.
    #[error("the node refused the session")]
    Refused,
    /// The ID is that of this node.
    #[error("the ID is that of this node")]
    Myself,
    /// A session with that node is already open.
    #[error("a session with the node is already open")]
    AlreadyUp(SessionId),
    /// The endpoint is shutting down.
    #[error("the endpoint is closed")]
    Closed,
}

/// Why a session ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SessionEnd {
    /// This side closed it with this reason.
    ClosedHere(u32),
    /// The peer closed it with this reason.
    ClosedByPeer(u32),
    /// The peer's endpoint shut down.
    PeerShutDown,
    /// The peer restarted, and no longer knows the session.
    Reset,
    /// The peer sent nothing for the idle time-out.
    TimedOut,
    /// A new session replaced it, because the peer restarted or lost it.
    Replaced,
    /// The peer violated the protocol.
    Fault,
}

/// Why a message was not queued. Nothing changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SendRefused {
    /// The session has ended or never existed.
    #[error("the session has ended, or never existed")]
    Gone,
    /// The message has more than [`MAX_MESSAGE`](crate::wire::MAX_MESSAGE) bytes, or the datagram
    /// more than the path can carry.
    #[error("the message is too long")]
    TooLong,
    /// The peer accepts no datagrams.
    #[error("the peer accepts no datagrams")]
    NoDatagrams,
}

/// The right to answer one request once.
#[derive(Debug)]
pub struct RpcToken(pub(crate) Slot);

/// Where the answer is sent.
#[derive(Debug)]
pub(crate) enum Slot {
    /// Boxed, because a handshake is large and events are moved by value.
    Datagram {
        slot: Box<AnswerSlot>,
        addr: SocketAddr,
        /// The address of this host that was asked.
        source: Option<core::net::IpAddr>,
    },
    Stream {
        stream: AnswerStream,
        is_early: bool,
    },
}

impl RpcToken {
    pub(crate) fn on_stream(stream: AnswerStream, is_early: bool) -> Self {
        Self(Slot::Stream { stream, is_early })
    }

    /// Returns the most bytes that the answer may have.
    #[must_use]
    pub fn room(&self) -> usize {
        match &self.0 {
            Slot::Datagram { slot, .. } => slot.room(),
            Slot::Stream { .. } => MAX_ASK,
        }
    }

    /// Returns whether the question came in the first flight of a handshake that was not complete.
    /// The named peer wrote it, but an observer may have sent it again, once and within two
    /// minutes. Only the peer can read the answer.
    #[must_use]
    pub fn is_early(&self) -> bool {
        matches!(self.0, Slot::Stream { is_early: true, .. })
    }
}

/// Events in the order in which they happened. If this is dropped, the endpoint reads no more
/// messages, and can only send.
#[derive(Debug)]
pub struct Events(mpsc::Receiver<Queued>);

/// An event, which holds its share of the byte limit until the program takes it.
#[derive(Debug)]
struct Queued {
    /// `None` marks the end, after a shutdown.
    event: Option<Event>,
    _budget: Option<OwnedSemaphorePermit>,
}

impl Events {
    /// Waits for the next event. Returns `None` after a shutdown, when no events are left. It is
    /// safe to cancel.
    pub async fn recv(&mut self) -> Option<Event> {
        let queued = self.0.recv().await?;
        self.open(queued)
    }

    /// Returns the next event, if one is waiting.
    pub fn try_recv(&mut self) -> Option<Event> {
        let queued = self.0.try_recv().ok()?;
        self.open(queued)
    }

    fn open(&mut self, queued: Queued) -> Option<Event> {
        if queued.event.is_none() {
            self.0.close();
        }
        queued.event
    }
}

/// The sender's end of the channel. It limits the number of events and the bytes of messages. If
/// the channel is full, senders wait and nothing is dropped.
#[derive(Clone, Debug)]
pub(crate) struct EventSender {
    channel: mpsc::Sender<Queued>,
    budget: Arc<Semaphore>,
    budget_bytes: usize,
    /// The place that is reserved for the end.
    last: Arc<Mutex<Option<mpsc::OwnedPermit<Queued>>>>,
}

/// Events that may wait, of any size.
const EVENTS: usize = 1024;

pub(crate) fn channel(budget_bytes: usize) -> (EventSender, Events) {
    let (channel, receiver) = mpsc::channel(EVENTS + 1);
    let last = Arc::new(Mutex::new(channel.clone().try_reserve_owned().ok()));
    let budget = Arc::new(Semaphore::new(budget_bytes));
    (EventSender { channel, budget, budget_bytes, last }, Events(receiver))
}

impl EventSender {
    /// Waits for room. Returns `false` if the program has dropped its [`Events`]. Usually there is
    /// room, and memory for the wait is only allocated if there is none. So the tasks of idle
    /// sessions stay small.
    pub(crate) fn send(&self, event: Event) -> impl Future<Output = bool> + Send {
        let bytes = match &event {
            Event::Message { bytes, .. } => {
                u32::try_from(bytes.len().min(self.budget_bytes)).unwrap_or(u32::MAX)
            }
            _ => 0,
        };
        if let Ok(budget) = self.budget.clone().try_acquire_many_owned(bytes)
            && let Ok(place) = self.channel.try_reserve()
        {
            place.send(Queued { event: Some(event), _budget: Some(budget) });
            return Either::Left(ready(true));
        }
        Either::Right(Box::pin(self.wait(event, bytes)))
    }

    async fn wait(&self, event: Event, bytes: u32) -> bool {
        let budget = self.budget.clone().acquire_many_owned(bytes).await.ok();
        self.channel.send(Queued { event: Some(event), _budget: budget }).await.is_ok()
    }

    /// Sends without waiting. Returns `false` if there is no room, or nobody receives events.
    pub(crate) fn try_send(&self, event: Event) -> bool {
        self.channel.try_send(Queued { event: Some(event), _budget: None }).is_ok()
    }

    /// Marks the end of the events.
    pub(crate) fn finish(&self) {
        if let Some(place) = self.last.lock().unwrap_or_else(PoisonError::into_inner).take() {
            place.send(Queued { event: None, _budget: None });
        }
    }
}
