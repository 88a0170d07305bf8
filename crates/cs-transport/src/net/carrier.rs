//! The transport between this node and a relay that it uses: UDP, TCP or TLS (TP-23, TP-39).

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::io;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, split};
use tokio::net::{TcpStream, UdpSocket};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::choice::Known;
use super::endpoint::Shared;
use super::report::RelayTransport;
use super::tls;
use crate::turn::Frames;

/// Messages that may wait for their allocation.
const INBOX: usize = 512;
/// Time limit of a TCP connection, and again of the TLS handshake.
const CONNECT: Duration = Duration::from_secs(5);
/// A stream that takes no data for this long is closed. The sessions on it have found other paths
/// by then.
const STALL: Duration = Duration::from_secs(10);

type Open = Arc<dyn Fn(SocketAddr) -> BoxFuture<'static, Option<TcpStream>> + Send + Sync>;

/// The application's own way to relays over TCP, if it has one.
#[derive(Default)]
pub(crate) struct Tunnel(Mutex<Option<Open>>);

impl core::fmt::Debug for Tunnel {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Tunnel")
    }
}

impl Tunnel {
    pub(crate) fn set(&self, open: Open) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(open);
    }

    async fn open(&self, relay: SocketAddr) -> Option<TcpStream> {
        let open = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()?;
        timeout(CONNECT, open(relay)).await.ok()?
    }
}

/// The transport to a relay.
pub(crate) enum Wire {
    Udp(SocketAddr),
    /// A UDP socket with a port of its own.
    Own(Arc<UdpSocket>),
    Stream {
        writer: Box<dyn AsyncWrite + Send + Sync + Unpin>,
        is_proxied: bool,
    },
}

impl Wire {
    /// Opens the transport. For a stream or a separate socket, it also returns the incoming
    /// messages. Otherwise they arrive on the shared socket.
    pub(crate) async fn open(
        shared: &Shared,
        known: &Known,
        own_port: bool,
    ) -> io::Result<(Self, mpsc::Receiver<Bytes>)> {
        let relay = &known.relay;
        let (sender, arrivals) = mpsc::channel(INBOX);
        if relay.transport == RelayTransport::Udp {
            if !own_port {
                return Ok((Self::Udp(relay.addr), arrivals));
            }
            let any: IpAddr = if relay.addr.is_ipv4() { [0; 4].into() } else { [0u16; 8].into() };
            let socket = Arc::new(UdpSocket::bind((any, 0)).await?);
            socket.connect(relay.addr).await?;
            shared.tasks.spawn(read_datagrams(Arc::downgrade(&socket), sender));
            return Ok((Self::Own(socket), arrivals));
        }
        let tunnel = shared.allocations.tunnel.open(relay.addr).await;
        let is_proxied = tunnel.is_some() || known.tls.is_some();
        let stream = match tunnel {
            Some(stream) => stream,
            None => timeout(CONNECT, TcpStream::connect(relay.addr)).await.map_err(io::Error::other)??,
        };
        stream.set_nodelay(true)?;
        shared.tally.relay_streams.add();
        let writer: Box<dyn AsyncWrite + Send + Sync + Unpin> = match &known.tls {
            Some(name) => {
                let protected = tls::protect(stream, name, shared.servers.authorities());
                let (reader, writer) = split(timeout(CONNECT, protected).await.map_err(io::Error::other)??);
                shared.tasks.spawn(read(reader, sender));
                Box::new(writer)
            }
            None => {
                let (reader, writer) = stream.into_split();
                shared.tasks.spawn(read(reader, sender));
                Box::new(writer)
            }
        };
        Ok((Self::Stream { writer, is_proxied }, arrivals))
    }

    /// Sends a message. Returns `false` if the stream is broken.
    pub(crate) async fn send(&mut self, shared: &Shared, bytes: Vec<u8>) -> bool {
        match self {
            Self::Udp(relay) => {
                shared.datagrams.send(*relay, bytes);
                true
            }
            Self::Own(socket) => {
                // A lost request is sent again, and data may be lost.
                let _ = socket.try_send(&bytes);
                true
            }
            Self::Stream { writer, .. } => {
                let write = async {
                    writer.write_all(&bytes).await?;
                    // TLS may still buffer a part of the message.
                    writer.flush().await
                };
                matches!(timeout(STALL, write).await, Ok(Ok(())))
            }
        }
    }

    pub(crate) fn is_stream(&self) -> bool {
        matches!(self, Self::Stream { .. })
    }

    /// Returns whether the relay may see the address of a proxy: in a tunnel, or with TLS.
    pub(crate) fn is_proxied(&self) -> bool {
        matches!(self, Self::Stream { is_proxied: true, .. })
    }
}

/// Delivers the datagrams of a separate socket, until the transport is dropped.
async fn read_datagrams(socket: Weak<UdpSocket>, messages: mpsc::Sender<Bytes>) {
    let mut buffer = vec![0; 64 << 10];
    while let Some(strong) = socket.upgrade() {
        // Checks every second whether the socket is still used.
        let received = timeout(Duration::from_secs(1), strong.recv(&mut buffer)).await;
        if let Ok(Ok(length)) = received {
            // A full queue loses datagrams, as in a network.
            let _ = messages.try_send(Bytes::copy_from_slice(buffer.get(..length).unwrap_or_default()));
        } else if messages.is_closed() {
            return;
        }
    }
}

/// Splits a stream into messages, until the stream ends or nobody receives them.
async fn read(mut stream: impl AsyncRead + Unpin, messages: mpsc::Sender<Bytes>) {
    let mut frames = Frames::new();
    let mut buffer = vec![0; 16 << 10];
    loop {
        let length = tokio::select! {
            Ok(length @ 1..) = stream.read(&mut buffer) => length,
            () = messages.closed() => return,
            else => return,
        };
        frames.push(buffer.get(..length).unwrap_or_default());
        loop {
            match frames.take() {
                Ok(Some(message)) => {
                    if messages.send(message).await.is_err() {
                        return;
                    }
                }
                Ok(None) => break,
                Err(_) => return,
            }
        }
    }
}
