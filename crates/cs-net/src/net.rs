//! The handle of a node, and the state that its tasks share.

use core::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use cs_identity::{NodeId, SecretKey};
use cs_transport::net::{Endpoint, Via};
use tokio::sync::{Semaphore, mpsc, watch};

use crate::driver::Command;
use crate::sessions::Sessions;
use crate::stream::Listeners;
use crate::ticket::MAX_HOMES;
use crate::wire::Opening;
use crate::{Builder, Error, Listener, Stream, Ticket, Topic, connect, topic};

/// A node on the network. Clones are cheap, and are the same node.
///
/// The node runs until [`close`](Self::close). It also closes, in the background, when all its
/// handles are dropped: each `Net`, [`Listener`], [`Stream`], [`Topic`] and
/// [`Sender`](crate::Sender).
#[derive(Clone)]
pub struct Net {
    pub(crate) shared: Arc<Shared>,
    /// The driver closes the node at a message, or when no sender is left.
    pub(crate) alive: mpsc::Sender<()>,
    /// Becomes whether all was delivered. The driver drops the sender last.
    pub(crate) outcome: watch::Receiver<bool>,
}

pub(crate) struct Shared {
    pub(crate) endpoint: Endpoint,
    pub(crate) key: SecretKey,
    /// The bootstrap nodes.
    pub(crate) homes: Vec<Via>,
    pub(crate) commands: mpsc::UnboundedSender<Command>,
    /// Becomes `true` when the node begins to close.
    pub(crate) closing: watch::Sender<bool>,
    pub(crate) sessions: Mutex<Sessions>,
    pub(crate) listeners: Mutex<Listeners>,
    pub(crate) rendezvous_turns: Semaphore,
}

impl Net {
    /// Returns the default settings of a node.
    pub fn builder() -> Builder {
        Builder::default()
    }

    /// Returns this node's ID: its public key.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.shared.endpoint.node_id()
    }

    /// Returns what others need to reach this node. It names the addresses of all interfaces that
    /// the node listens on. After a change of address, it works only if both sides share a DHT.
    #[must_use]
    pub fn ticket(&self) -> Ticket {
        self.shared.ticket()
    }

    /// Opens a stream to a peer that [listens](Self::listen) for `protocol`. `peer` is a
    /// [`Ticket`], or a [`NodeId`] that is looked up in the DHT. All streams to a peer share one
    /// session. If the call is cancelled, the search for the peer continues, and serves the next call.
    ///
    /// # Errors
    /// [`Error::Unreachable`] after trying for 20 s, also if the peer accepts no more streams for
    /// that long. [`Error::Refused`], [`Error::TooLong`] and [`Error::Closed`].
    pub async fn connect(&self, peer: impl Into<Ticket>, protocol: &str) -> Result<Stream, Error> {
        let (peer, opening) = (peer.into(), Opening::protocol(protocol).ok_or(Error::TooLong)?);
        let channel = tokio::select! {
            biased;
            () = self.shared.closing() => Err(Error::Closed),
            channel = connect::persist(&self.shared, &peer, &opening) => channel,
        };
        Ok(Stream::new(channel?, self.clone()))
    }

    /// Accepts streams for `protocol`, such as `my-app/1`, until the listener is dropped.
    ///
    /// # Errors
    /// [`Error::InUse`], [`Error::TooLong`] and [`Error::Closed`].
    pub fn listen(&self, protocol: &str) -> Result<Listener, Error> {
        Listener::new(self, Opening::protocol(protocol).ok_or(Error::TooLong)?)
    }

    /// Joins a topic through any of `peers` that is in it. The first node passes none. This returns
    /// at once, and the node keeps trying them; see [`Topic::joined`]. If they have left, it finds
    /// the rest of their group in the DHT.
    ///
    /// Everybody who knows the name can join. For a private topic, put a long random part into it,
    /// and name only peers that may learn it.
    ///
    /// # Errors
    /// [`Error::InUse`], [`Error::TooLong`], [`Error::Closed`], and [`Error::Io`] without random
    /// bytes.
    pub fn topic(&self, name: &str, peers: impl IntoIterator<Item = Ticket>) -> Result<Topic, Error> {
        topic::join(self, Opening::topic(name).ok_or(Error::TooLong)?, peers.into_iter().collect())
    }

    /// Delivers what was sent, leaves all topics, ends all streams, and stops the node. Afterwards
    /// its ports are free and its tasks have ended, even if handles remain.
    ///
    /// It usually takes a few round trips, and at most about 20 s. If the call is cancelled, the
    /// node closes in the background. Further calls return the same result.
    ///
    /// # Errors
    /// [`Error::Undelivered`] in four cases:
    /// - The close had to abort an incomplete [`Stream`].
    /// - A connected peer did not acknowledge the data of a stream. If a peer was lost earlier,
    ///   only the stream's own `shutdown` reports that.
    /// - No neighbour has taken a message that this node sent to a topic in the last minute.
    /// - It sent such a message, and none of its last neighbours confirmed that it had read all.
    pub async fn close(&self) -> Result<(), Error> {
        let _ = self.alive.try_send(());
        let mut outcome = self.outcome.clone();
        while outcome.changed().await.is_ok() {}
        if *outcome.borrow() { Ok(()) } else { Err(Error::Undelivered) }
    }
}

impl fmt::Debug for Net {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Net").field("id", &self.id()).finish_non_exhaustive()
    }
}

impl Shared {
    pub(crate) fn ticket(&self) -> Ticket {
        let addrs = self.endpoint.nat().reflexive.into_iter().take(2).chain(self.endpoint.reachable_addrs());
        let homes = self.homes.iter().take(MAX_HOMES).cloned().collect();
        Ticket { homes, ..Ticket::new(self.endpoint.node_id(), addrs) }
    }

    /// Waits until the node begins to close.
    pub(crate) async fn closing(&self) {
        let _ = self.closing.subscribe().wait_for(|is_closing| *is_closing).await;
    }
}

/// Locks a mutex. No code of this crate leaves its value half changed in a panic.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
