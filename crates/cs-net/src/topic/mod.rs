//! The handles of a topic, and the messages that wait for the application.

mod link;
mod member;
mod unheard;

use core::pin::Pin;
use core::task::{Context, Poll, Waker};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use cs_identity::NodeId;
use futures::{FutureExt, StreamExt};
use tokio::sync::{mpsc, watch};

use self::member::Member;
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
    has_neighbour: watch::Receiver<bool>,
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
    messages: VecDeque<(NodeId, Vec<u8>)>,
    bytes: usize,
    missed: u64,
    has_ended: bool,
    reader: Option<Waker>,
}

pub(crate) fn join(net: &Net, opening: Opening, peers: Vec<Ticket>) -> Result<Topic, Error> {
    let (claim, channels) = stream::claim(&net.shared, opening.clone())?;
    let (opening, inbox) = (Arc::new(opening), Arc::default());
    let ((outbox, unsent), (joined, has_neighbour)) = (mpsc::channel(OUTBOX), watch::channel(false));
    let member =
        Member::new(net.shared.clone(), opening.clone(), peers, Arc::downgrade(&inbox), joined, random()?);
    net.shared
        .commands
        .send(Command::Topic(member.run(channels, unsent).boxed()))
        .map_err(|_| Error::Closed)?;
    Ok(Topic { sender: Sender { opening, outbox, _claim: claim, net: net.clone() }, inbox, has_neighbour })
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

    /// Waits for the next message. Returns `None` after the node was closed. It is safe to cancel.
    pub async fn recv(&mut self) -> Option<Message> {
        self.next().await
    }

    /// Waits until this node has a neighbour in the topic, without a time limit.
    ///
    /// # Errors
    /// [`Error::Closed`].
    pub async fn joined(&self) -> Result<(), Error> {
        self.has_neighbour.clone().wait_for(|has| *has).await.map(drop).map_err(|_| Error::Closed)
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
        let next = inbox.pop().map(|(from, bytes)| Message {
            from,
            bytes,
            missed: core::mem::take(&mut inbox.missed),
        });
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
        if message.as_ref().len() > MAX_MESSAGE {
            return Err(Error::TooLong);
        }
        let signed = self.opening.sign(&self.net.shared.key, random()?, message.as_ref());
        self.outbox.send(signed).await.map_err(|_| Error::Closed)
    }
}

impl Inbox {
    fn push(&mut self, from: NodeId, bytes: Vec<u8>) {
        self.bytes += bytes.len() + OVERHEAD;
        self.messages.push_back((from, bytes));
        while self.bytes > INBOX_BYTES && self.pop().is_some() {
            self.missed += 1;
        }
        self.wake();
    }

    fn pop(&mut self) -> Option<(NodeId, Vec<u8>)> {
        self.messages.pop_front().inspect(|(_, bytes)| self.bytes -= bytes.len() + OVERHEAD)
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
