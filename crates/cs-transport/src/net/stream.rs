//! Byte streams of the application on a session (TP-67).

use core::fmt;
use core::panic::{RefUnwindSafe, UnwindSafe};
use core::pin::Pin;
use core::sync::atomic::Ordering;
use core::task::{Context, Poll, ready};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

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
pub struct Stream {
    /// Shared with the task that ends it when the session is closed.
    sender: Arc<Mutex<SendStream>>,
    receiver: RecvStream,
    stopped: Option<Stopped>,
    /// Tells that task of an abort by a message, and of a drop by its own drop.
    aborted: oneshot::Sender<()>,
    /// Keeps the session from being parked.
    _open: Arc<()>,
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
        let sender = Arc::new(Mutex::new(sender));
        let (aborted, dropped) = oneshot::channel();
        let (kept, mut closing) = (sender.clone(), link.lanes.closing());
        let open = link.lanes.adopt(async move {
            tokio::select! {
                biased;
                is_aborted = dropped => if is_aborted.is_ok() { return true },
                _ = closing.wait_for(|closing| *closing) => {}
            }
            finish(&kept).await.is_ok()
        });
        let Some(open) = open else {
            let _ = lock(&sender).reset(ABORTED);
            return None;
        };
        Some(Self { sender, receiver, stopped: None, aborted, _open: open })
    }

    /// Ends both directions at once, and discards what is under way. The peer's reads fail, and no
    /// close waits for this stream.
    pub fn abort(self) {
        let _ = lock(&self.sender).reset(ABORTED);
        let _ = self.aborted.send(());
    }
}

/// Ends a stream, and returns the wait for the peer.
fn finish(sender: &Mutex<SendStream>) -> Stopped {
    let mut sender = lock(sender);
    // An error means that it has been ended before.
    let _ = sender.finish();
    Box::pin(sender.stopped())
}

fn lock(sender: &Mutex<SendStream>) -> MutexGuard<'_, SendStream> {
    sender.lock().unwrap_or_else(PoisonError::into_inner)
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        AsyncRead::poll_read(Pin::new(&mut self.receiver), cx, buffer)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        AsyncWrite::poll_write(Pin::new(&mut *lock(&self.sender)), cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { sender, stopped, .. } = self.get_mut();
        let result = ready!(stopped.get_or_insert_with(|| finish(sender)).as_mut().poll(cx));
        *stopped = None;
        Poll::Ready(result.map(drop).map_err(io::Error::from))
    }
}

impl fmt::Debug for Stream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stream").field("id", &self.receiver.id()).finish_non_exhaustive()
    }
}
