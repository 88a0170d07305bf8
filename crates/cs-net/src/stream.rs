//! Byte streams, and how those that peers open reach their listener.

use core::pin::Pin;
use core::task::{Context, Poll};
use core::time::Duration;
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Weak};

use cs_identity::NodeId;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::net::{Shared, lock};
use crate::sessions::Lease;
use crate::wire::{ACCEPTED, Opening, REFUSED};
use crate::{Error, Net};

/// Streams that may wait for a listener. Further peers wait for their answer.
const BACKLOG: usize = 128;
/// Further streams that a peer in a topic may open, for each name that is in use here: one that
/// runs, and one that ends. So the application sets the bound, and not the peer.
const STREAMS_PER_NAME: u32 = 2;
/// Time limit for a peer's opening, and for a place in the backlog.
const OPENING: Duration = crate::connect::LIMIT;

/// An encrypted, reliable byte stream to a peer, in both directions.
///
/// A write waits while the peer has 1 MiB unread. `shutdown` ends the sending direction, and waits
/// until the peer has acknowledged all or has dropped its end. After a drop, the rest is still
/// sent. A read fails if the connection is lost before the peer has ended the stream.
///
/// A part must not look like the whole. So a drop or [`Net::close`] [aborts](Self::abort) the stream
/// if its last write did not take all bytes, as when `write_all` is cancelled. A drop in a panic does
/// too. For data of several writes, see [`require_shutdown`](Self::require_shutdown).
#[derive(Debug)]
pub struct Stream {
    channel: Channel,
    _net: Net,
}

/// A stream that does not keep its node running.
#[derive(Debug)]
pub(crate) struct Channel {
    pub(crate) stream: cs_transport::net::Stream,
    pub(crate) peer: NodeId,
    /// `None` if the session has already ended.
    pub(crate) _lease: Option<Lease>,
}

/// Receives the streams that peers open for one protocol. It accepts every peer, so check
/// [`Stream::peer`] where that matters. A drop aborts the streams that still wait.
#[derive(Debug)]
pub struct Listener {
    channels: mpsc::Receiver<Channel>,
    _claim: Arc<()>,
    net: Net,
}

/// Where the streams for each protocol and topic go.
#[derive(Debug, Default)]
pub(crate) struct Listeners(BTreeMap<Opening, (Weak<()>, mpsc::Sender<Channel>)>);

impl Stream {
    pub(crate) fn new(channel: Channel, net: Net) -> Self {
        Self { channel, _net: net }
    }

    /// Returns the ID of the peer, which has proved that it has the key.
    #[must_use]
    pub fn peer(&self) -> NodeId {
        self.channel.peer
    }

    /// Ends both directions at once, and discards what is under way. The peer's reads fail.
    pub fn abort(self) {
        self.channel.stream.abort();
    }

    /// Lets only `shutdown` end the stream in order. A drop or a close before it aborts the stream.
    /// Use it if the writer can be cancelled or fail between two writes, as `tokio::io::copy` can.
    pub fn require_shutdown(&mut self) {
        self.channel.stream.require_shutdown();
    }

    fn inner(self: Pin<&mut Self>) -> Pin<&mut cs_transport::net::Stream> {
        Pin::new(&mut self.get_mut().channel.stream)
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.inner().poll_read(cx, buffer)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.inner().poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner().poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner().poll_shutdown(cx)
    }
}

impl Listener {
    pub(crate) fn new(net: &Net, opening: Opening) -> Result<Self, Error> {
        let (claim, channels) = claim(&net.shared, opening)?;
        Ok(Self { channels, _claim: claim, net: net.clone() })
    }

    /// Waits for the next stream. Returns `None` after the node was closed. It is safe to cancel.
    pub async fn accept(&mut self) -> Option<Stream> {
        futures::StreamExt::next(self).await
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        abort_backlog(&mut self.channels);
    }
}

impl futures::Stream for Listener {
    type Item = Stream;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Stream>> {
        self.channels.poll_recv(cx).map(|channel| Some(Stream::new(channel?, self.net.clone())))
    }
}

/// Aborts the streams that nobody has accepted. Their peers would otherwise read an empty answer.
pub(crate) fn abort_backlog(channels: &mut mpsc::Receiver<Channel>) {
    channels.close();
    core::iter::from_fn(|| channels.try_recv().ok()).for_each(|channel| channel.stream.abort());
}

/// Takes a name, for as long as the returned claim exists.
pub(crate) fn claim(shared: &Shared, opening: Opening) -> Result<(Arc<()>, mpsc::Receiver<Channel>), Error> {
    let Listeners(listeners) = &mut *lock(&shared.listeners);
    if *shared.closing.borrow() {
        return Err(Error::Closed);
    }
    listeners.retain(|_, (claim, _)| claim.strong_count() > 0);
    if listeners.contains_key(&opening) {
        return Err(Error::InUse);
    }
    let (claim, (sender, receiver)) = (Arc::new(()), mpsc::channel(BACKLOG));
    listeners.insert(opening, (Arc::downgrade(&claim), sender));
    Ok((claim, receiver))
}

/// Reads the opening of a peer's stream, and passes the stream to its listener, or refuses it.
pub(crate) async fn answer(shared: &Shared, mut channel: Channel) {
    let Ok(Ok(place)) = timeout(OPENING, find_place(shared, &mut channel)).await else {
        return channel.stream.abort();
    };
    let answered = channel.stream.write_u8(if place.is_some() { ACCEPTED } else { REFUSED }).await;
    if let (Ok(()), Some(place)) = (answered, place) {
        place.send(channel);
    }
}

/// Returns a place in the backlog of the stream's listener, or `None` if there is no such listener.
async fn find_place(
    shared: &Shared,
    channel: &mut Channel,
) -> io::Result<Option<mpsc::OwnedPermit<Channel>>> {
    let (kind, length) = (channel.stream.read_u8().await?, channel.stream.read_u8().await?);
    let mut name = vec![0; length.into()];
    channel.stream.read_exact(&mut name).await?;
    let Some(opening) = Opening::from_bytes(&[&[kind, length], &name[..]].concat()) else { return Ok(None) };
    let listener = lock(&shared.listeners).0.get(&opening).cloned();
    let Some((_, listener)) = listener.filter(|(claim, _)| claim.strong_count() > 0) else { return Ok(None) };
    if opening.is_topic() {
        let names = u32::try_from(lock(&shared.listeners).0.len()).unwrap_or(u32::MAX);
        shared.endpoint.allow_streams(channel.peer, names.saturating_mul(STREAMS_PER_NAME)).await;
    }
    Ok(listener.reserve_owned().await.ok())
}
