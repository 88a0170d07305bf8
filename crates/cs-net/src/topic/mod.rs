//! The handles of a topic, and the messages that wait for the application.

mod link;
mod member;
pub(crate) mod rendezvous;
mod unheard;

use core::pin::Pin;
use core::task::{Context, Poll, Waker};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use cs_gossip::MessageId;
use cs_identity::NodeId;
use futures::{FutureExt, StreamExt};
use tokio::sync::{mpsc, watch};

use self::member::{Member, broadcast};
use crate::builder::random;
use crate::driver::Command;
use crate::net::lock;
use crate::wire::{MAX_MESSAGE, Opening};
use crate::{Error, Net, Ticket, stream};

/// Bytes of messages that may wait for the application, and what each counts beyond its own.
const INBOX_BYTES: usize = 16 << 20;
const OVERHEAD: usize = 128;
/// Messages that may wait to be published.
const OUTBOX: usize = 16;

/// This node's part in a topic: it sends to all other nodes there, and is a `Stream` of their
/// messages.
///
/// Each message arrives once, but not always in the order of sending. A node that joins, or was cut
/// off, also gets the messages of about the last minute. The node leaves the topic when this value
/// and all its [`Sender`]s are dropped.
#[derive(Debug)]
pub struct Topic {
    sender: Sender,
    inbox: Arc<Mutex<Inbox>>,
    neighbours: watch::Receiver<Vec<NodeId>>,
}

/// Sends to a topic from another task. Clones are cheap.
#[derive(Clone, Debug)]
pub struct Sender {
    opening: Arc<Opening>,
    outbox: mpsc::Sender<Vec<u8>>,
    _claim: Arc<()>,
    net: Net,
}

/// A message of another node in a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Message {
    /// The same on all nodes, and different for each call of `send`. Use it to skip the messages
    /// that arrive again after a new join.
    pub id: MessageId,
    /// The node that signed it for this topic.
    pub from: NodeId,
    /// What that node sent.
    pub bytes: Vec<u8>,
    /// The number of messages before this one that were dropped, because 16 MiB were unread.
    pub missed: u64,
}

/// A reader that is slow must not stop the forwarding to others, so this drops the oldest messages.
#[derive(Debug, Default)]
struct Inbox {
    messages: VecDeque<Message>,
    bytes: usize,
    missed: u64,
    has_ended: bool,
    reader: Option<Waker>,
}

pub(crate) fn join(net: &Net, opening: Opening, peers: Vec<Ticket>) -> Result<Topic, Error> {
    let (claim, channels) = stream::claim(&net.shared, opening.clone())?;
    let (opening, inbox) = (Arc::new(opening), Arc::default());
    let ((outbox, unsent), (joined, neighbours)) = (mpsc::channel(OUTBOX), watch::channel(Vec::new()));
    let member =
        Member::new(net.shared.clone(), opening.clone(), peers, Arc::downgrade(&inbox), joined, random()?);
    net.shared
        .commands
        .send(Command::Topic(member.run(channels, unsent).boxed()))
        .map_err(|_| Error::Closed)?;
    Ok(Topic { sender: Sender { opening, outbox, _claim: claim, net: net.clone() }, inbox, neighbours })
}

impl Topic {
    /// Signs a message of at most 16 KiB, and sends it to all other nodes of the topic. It waits
    /// while all neighbours lag behind. Without a neighbour, the message is kept for a minute, and
    /// after 1 MiB of those, it waits up to 20 s for one. If the call is cancelled, nothing is
    /// sent.
    ///
    /// # Errors
    /// [`Error::TooLong`], [`Error::Closed`], and [`Error::Io`] without random bytes.
    pub async fn send(&self, message: impl AsRef<[u8]>) -> Result<(), Error> {
        self.sender.send(message).await
    }

    /// Does the same as [`send`](Self::send), and returns the [`Message::id`] that others see.
    ///
    /// # Errors
    /// The same as [`send`](Self::send).
    pub async fn send_with_id(&self, message: impl AsRef<[u8]>) -> Result<MessageId, Error> {
        self.sender.send_with_id(message).await
    }

    /// Waits for the next message. Returns `None` after the node was closed. It is safe to cancel.
    pub async fn recv(&mut self) -> Option<Message> {
        self.next().await
    }

    /// Waits until this node has a neighbour in the topic, without a time limit.
    ///
    /// # Errors
    /// [`Error::Closed`].
    pub async fn joined(&self) -> Result<(), Error> {
        self.neighbours.clone().wait_for(|all| !all.is_empty()).await.map(drop).map_err(|_| Error::Closed)
    }

    /// Returns the nodes with which this one exchanges messages directly, ascending. They are at
    /// most nine, so not all nodes of a large topic.
    #[must_use]
    pub fn neighbours(&self) -> Vec<NodeId> {
        self.neighbours.borrow().clone()
    }

    /// Yields the [neighbours](Self::neighbours) at once, and after each change. A slow reader gets
    /// only the latest ones. It ends when the node has left the topic.
    pub fn neighbour_changes(&self) -> impl futures::Stream<Item = Vec<NodeId>> + Send + Unpin + use<> {
        let mut neighbours = self.neighbours.clone();
        neighbours.mark_changed();
        Box::pin(
            futures::stream::unfold(neighbours, |mut neighbours| async move {
                neighbours.changed().await.ok()?;
                let latest = neighbours.borrow_and_update().clone();
                Some((latest, neighbours))
            })
            .fuse(),
        )
    }

    /// Returns a handle that sends while another task receives.
    #[must_use]
    pub fn sender(&self) -> Sender {
        self.sender.clone()
    }
}

impl futures::Stream for Topic {
    type Item = Message;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Message>> {
        let mut inbox = lock(&self.inbox);
        let next =
            inbox.pop().map(|message| Message { missed: core::mem::take(&mut inbox.missed), ..message });
        if next.is_none() && !inbox.has_ended {
            inbox.reader = Some(cx.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(next)
    }
}

impl Sender {
    /// Does the same as [`Topic::send`].
    ///
    /// # Errors
    /// The same as [`Topic::send`].
    pub async fn send(&self, message: impl AsRef<[u8]>) -> Result<(), Error> {
        self.send_with_id(message).await.map(drop)
    }

    /// Does the same as [`Topic::send_with_id`].
    ///
    /// # Errors
    /// The same as [`Topic::send`].
    pub async fn send_with_id(&self, message: impl AsRef<[u8]>) -> Result<MessageId, Error> {
        if message.as_ref().len() > MAX_MESSAGE {
            return Err(Error::TooLong);
        }
        let signed = self.opening.sign(&self.net.shared.key, random()?, message.as_ref());
        let broadcast = broadcast(self.net.id(), signed);
        let id = broadcast.id();
        self.outbox.send(broadcast.payload).await.map(|()| id).map_err(|_| Error::Closed)
    }
}

impl Inbox {
    fn push(&mut self, id: MessageId, from: NodeId, bytes: Vec<u8>) {
        self.bytes += bytes.len() + OVERHEAD;
        self.messages.push_back(Message { id, from, bytes, missed: 0 });
        while self.bytes > INBOX_BYTES && self.pop().is_some() {
            self.missed += 1;
        }
        self.wake();
    }

    fn pop(&mut self) -> Option<Message> {
        self.messages.pop_front().inspect(|message| self.bytes -= message.bytes.len() + OVERHEAD)
    }

    fn end(&mut self) {
        self.has_ended = true;
        self.wake();
    }

    fn wake(&mut self) {
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
    }
}
