//! Byte streams of the application on a session (TP-67).

use core::fmt;
use core::panic::{RefUnwindSafe, UnwindSafe};
use core::pin::Pin;
use core::sync::atomic::Ordering;
use core::task::{Context, Poll, ready};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use cs_identity::NodeId;
use noq::{RecvStream, SendStream, StoppedError, VarInt};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::oneshot;

use super::ask::ASKS;
use super::connection::Link;
use super::endpoint::{Endpoint, Shared};
use super::event::{Event, SendRefused, SessionId};
use super::parking::{self, OpenQuestion};

/// First byte of a stream of the application.
pub(super) const STREAM: u8 = 0x21;
/// Streams that a peer may have open, in addition to its questions.
const STREAMS: u32 = 100;
/// The reset code of a stream that is refused or aborted.
const ABORTED: VarInt = VarInt::from_u32(0);

/// A reliable byte stream in both directions. A write waits while the peer has 1 MiB unread.
///
/// `shutdown` ends the sending direction. It waits until the peer has acknowledged all, or has
/// dropped its end. After a drop, the rest is still sent, and [`Endpoint::close_within`] waits for
/// it.
///
/// A part must not look like the whole. So a drop or a close [aborts](Self::abort) the stream if its
/// last write did not take all bytes, as when `write_all` is cancelled. A drop in a panic does too.
pub struct Stream {
    /// Shared with the task that ends it when the session is closed.
    sender: Arc<Mutex<Sender>>,
    receiver: RecvStream,
    /// The error of a read. noq reports a reset once, and then the end of the stream.
    failed: Option<io::ErrorKind>,
    stopped: Option<Stopped>,
    /// Tells that task of the drop.
    _dropped: oneshot::Sender<()>,
    /// Keeps the session from being parked.
    _open: Arc<()>,
}

/// The sending direction, and whether it may end in order.
struct Sender {
    stream: SendStream,
    state: State,
    requires_shutdown: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum State {
    /// The last write took all its bytes.
    Written,
    Writing,
    Finished,
    Aborted,
}

// An `Event` has always had these traits. A panic of the caller leaves no stream half changed.
impl UnwindSafe for Stream {}
impl RefUnwindSafe for Stream {}

type Stopped = Pin<Box<dyn Future<Output = Result<Option<VarInt>, StoppedError>> + Send + Sync>>;

impl Endpoint {
    /// Lets peers open byte streams on sessions that begin from now on, up to 100 at a time. They
    /// arrive as [`Event::Stream`]. Without this call, they are refused.
    pub fn accept_streams(&self) {
        self.shared().accepts_streams.store(true, Ordering::Relaxed);
    }

    /// Lets a peer have `more` byte streams open beyond the usual 100, until the session ends or is
    /// parked. It replaces the number of an earlier call. The peer learns of free places only when
    /// they are an eighth of its limit.
    pub async fn allow_streams(&self, peer: NodeId, more: u32) {
        if let Some(link) = parking::link_with(self.shared(), &peer).await {
            link.connection.set_max_concurrent_bi_streams(more.saturating_add(ASKS + STREAMS).into());
        }
    }

    /// Opens a byte stream. It waits while the peer's limit of streams is reached. If the peer
    /// accepts no streams, the first read fails.
    ///
    /// # Errors
    /// [`SendRefused::Gone`].
    pub async fn open_stream(&self, session: SessionId) -> Result<Stream, SendRefused> {
        let shared = self.shared();
        let peer = shared.peers().peer_of(session).ok_or(SendRefused::Gone)?;
        let _unparked = OpenQuestion::new(shared, peer);
        let link = parking::link_with(shared, &peer).await.filter(|link| link.session() == session);
        let link = link.ok_or(SendRefused::Gone)?;
        let (mut sender, receiver) = link.connection.open_bi().await.map_err(|_| SendRefused::Gone)?;
        sender.write_all(&[STREAM]).await.map_err(|_| SendRefused::Gone)?;
        Stream::new(&link, sender, receiver).ok_or(SendRefused::Gone)
    }
}

/// Raises the limits of a new connection, if the application accepts streams.
pub(super) fn allow(shared: &Shared, link: &Link) {
    if shared.accepts_streams.load(Ordering::Relaxed) {
        link.connection.set_max_concurrent_bi_streams((ASKS + STREAMS).into());
        link.grants.open_wide(&link.connection);
    }
}

/// Passes a stream that the peer opened to the application, or refuses it.
pub(super) async fn deliver(shared: &Shared, link: &Link, mut sender: SendStream, receiver: RecvStream) {
    if !shared.accepts_streams.load(Ordering::Relaxed) || !link.wait_up().await {
        let _ = sender.reset(ABORTED);
    } else if let Some(stream) = Stream::new(link, sender, receiver) {
        shared.events.send(Event::Stream { session: link.session(), peer: link.peer.node, stream }).await;
    }
}

impl Stream {
    /// Returns `None`, and resets the stream, if the session is closing.
    fn new(link: &Link, sender: SendStream, receiver: RecvStream) -> Option<Self> {
        let sender =
            Arc::new(Mutex::new(Sender { stream: sender, state: State::Written, requires_shutdown: false }));
        let (held, dropped) = oneshot::channel();
        let (kept, mut closing) = (sender.clone(), link.lanes.closing());
        let open = link.lanes.adopt(async move {
            tokio::select! {
                biased;
                _ = dropped => {}
                _ = closing.wait_for(|closing| *closing) => {}
            }
            let stopped = match &mut *lock(&kept) {
                sender if sender.state == State::Aborted => return true,
                sender if sender.is_incomplete() => {
                    sender.abort();
                    return false;
                }
                sender => sender.finish(),
            };
            stopped.await.is_ok()
        });
        let Some(open) = open else {
            lock(&sender).abort();
            return None;
        };
        Some(Self { sender, receiver, failed: None, stopped: None, _dropped: held, _open: open })
    }

    /// Ends both directions at once, and discards what is under way. The peer's reads fail, and no
    /// close waits for this stream.
    pub fn abort(self) {
        lock(&self.sender).abort();
    }

    /// Lets only `shutdown` end the stream in order. A drop or a close before it aborts the stream.
    /// Use it if the writer can be cancelled or fail between two writes.
    pub fn require_shutdown(&mut self) {
        lock(&self.sender).requires_shutdown = true;
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        let mut sender = lock(&self.sender);
        sender.requires_shutdown |= std::thread::panicking();
        if sender.is_incomplete() {
            sender.abort();
        }
    }
}

impl Sender {
    fn is_incomplete(&self) -> bool {
        self.state == State::Writing || (self.state == State::Written && self.requires_shutdown)
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let poll = AsyncWrite::poll_write(Pin::new(&mut self.stream), cx, bytes);
        if matches!(self.state, State::Written | State::Writing) && !bytes.is_empty() {
            self.state = match poll {
                Poll::Pending => State::Writing,
                Poll::Ready(Ok(taken)) if taken < bytes.len() => State::Writing,
                // After an error, the peer reads no more.
                Poll::Ready(_) => State::Written,
            };
        }
        poll
    }

    /// Ends the stream, and returns the wait for the peer.
    fn finish(&mut self) -> Stopped {
        self.state = State::Finished;
        // An error means that it has been ended before.
        let _ = self.stream.finish();
        Box::pin(self.stream.stopped())
    }

    fn abort(&mut self) {
        self.state = State::Aborted;
        let _ = self.stream.reset(ABORTED);
    }
}

fn lock(sender: &Mutex<Sender>) -> MutexGuard<'_, Sender> {
    sender.lock().unwrap_or_else(PoisonError::into_inner)
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if let Some(kind) = self.failed {
            return Poll::Ready(Err(kind.into()));
        }
        let read = ready!(AsyncRead::poll_read(Pin::new(&mut self.receiver), cx, buffer));
        Poll::Ready(read.inspect_err(|error| self.failed = Some(error.kind())))
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        lock(&self.sender).poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { sender, stopped, .. } = self.get_mut();
        let mut sender = lock(sender);
        if sender.state == State::Aborted {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        let result = ready!(stopped.get_or_insert_with(|| sender.finish()).as_mut().poll(cx));
        *stopped = None;
        Poll::Ready(result.map(drop).map_err(io::Error::from))
    }
}

impl fmt::Debug for Stream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stream").field("id", &self.receiver.id()).finish_non_exhaustive()
    }
}
