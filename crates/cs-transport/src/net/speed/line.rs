//! Sockets with a modelled link between them, in the virtual time of tokio.

use core::net::SocketAddr;
use core::num::NonZeroUsize;
use core::pin::Pin;
use core::task::{Context, Poll, ready};
use core::time::Duration;
use std::io::{self, IoSliceMut};
use std::sync::{Arc, Mutex};

use noq::udp::{EcnCodepoint, RecvMeta, Transmit};
use noq::{AsyncUdpSocket, UdpSender};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Instant, sleep_until};

/// Bytes of the headers of IPv4 and UDP.
const HEADERS: usize = 28;

#[derive(Clone, Copy, Debug)]
pub(super) struct Line {
    pub(super) rtt_ms: u64,
    pub(super) mbit_s: u64,
    pub(super) queue_kb: usize,
    pub(super) loss_percent: u32,
    pub(super) limiter: Limiter,
}

/// How a link treats data above its rate.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Limiter {
    /// Queues it, and drops it if the queue is full.
    Drops,
    /// Queues it, and sets an ECN mark if the queue is full.
    Marks,
    /// Passes a burst of the queue's size at once, and drops the rest, as a relay does.
    Polices,
}

impl Line {
    pub(super) fn time_of(&self, bytes: usize) -> Duration {
        Duration::from_nanos(bytes as u64 * 8000 / self.mbit_s)
    }
}

/// One direction of a link. Several sockets can share it.
#[derive(Debug)]
pub(super) struct Bottleneck {
    pub(super) line: Line,
    free_at: Instant,
    rng: ChaCha8Rng,
}

impl Bottleneck {
    pub(super) fn new(line: Line, seed: u64) -> Arc<Mutex<Self>> {
        Arc::new(Mutex::new(Self { line, free_at: Instant::now(), rng: ChaCha8Rng::seed_from_u64(seed) }))
    }

    fn pass(&mut self, now: Instant, bytes: &[u8], ecn: Option<EcnCodepoint>) -> Option<Datagram> {
        let line = self.line;
        let is_full = self.free_at > now + line.time_of(line.queue_kb * 1000);
        if self.rng.random_ratio(line.loss_percent, 100) || (is_full && line.limiter != Limiter::Marks) {
            return None;
        }
        self.free_at = self.free_at.max(now) + line.time_of(bytes.len() + HEADERS);
        let leaves_at = if line.limiter == Limiter::Polices { now } else { self.free_at };
        let ecn = if is_full { Some(EcnCodepoint::Ce) } else { ecn };
        Some(Datagram {
            arrives_at: leaves_at + Duration::from_millis(line.rtt_ms) / 2,
            bytes: bytes.to_vec(),
            ecn,
        })
    }
}

struct Datagram {
    arrives_at: Instant,
    bytes: Vec<u8>,
    ecn: Option<EcnCodepoint>,
}

pub(super) fn address(side: u8) -> SocketAddr {
    ([192, 0, 2, side + 1], 4433).into()
}

pub(super) fn sockets(directions: &[Arc<Mutex<Bottleneck>>; 2]) -> [Box<dyn AsyncUdpSocket>; 2] {
    let [there, back] = directions.clone().map(|bottleneck| {
        let ((wire, mut in_flight), (arrived, inbox)) =
            (unbounded_channel::<Datagram>(), unbounded_channel());
        tokio::spawn(async move {
            while let Some(datagram) = in_flight.recv().await {
                if datagram.arrives_at > Instant::now() {
                    sleep_until(datagram.arrives_at).await;
                }
                let _ = arrived.send(datagram);
            }
        });
        (Sender { bottleneck, wire }, inbox)
    });
    [
        Box::new(Socket { side: 0, sender: there.0, inbox: back.1 }),
        Box::new(Socket { side: 1, sender: back.0, inbox: there.1 }),
    ]
}

#[derive(Debug)]
struct Socket {
    side: u8,
    sender: Sender,
    inbox: UnboundedReceiver<Datagram>,
}

impl AsyncUdpSocket for Socket {
    fn create_sender(&self) -> Pin<Box<dyn UdpSender>> {
        Box::pin(self.sender.clone())
    }

    fn poll_recv(
        &mut self,
        cx: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        metas: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        let Some(Datagram { bytes, ecn, .. }) = ready!(self.inbox.poll_recv(cx)) else {
            return Poll::Pending;
        };
        buffers[0][..bytes.len()].copy_from_slice(&bytes);
        let meta = &mut metas[0];
        (meta.addr, meta.len, meta.stride, meta.ecn) =
            (address(1 - self.side), bytes.len(), bytes.len(), ecn);
        Poll::Ready(Ok(1))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(address(self.side))
    }

    fn may_fragment(&self) -> bool {
        false
    }
}

#[derive(Clone, Debug)]
struct Sender {
    bottleneck: Arc<Mutex<Bottleneck>>,
    wire: UnboundedSender<Datagram>,
}

impl UdpSender for Sender {
    fn poll_send(self: Pin<&mut Self>, transmit: &Transmit<'_>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        let (mut bottleneck, now) = (self.bottleneck.lock().unwrap(), Instant::now());
        let segments = transmit.contents.chunks(transmit.segment_size.unwrap_or(usize::MAX));
        for datagram in segments.filter_map(|bytes| bottleneck.pass(now, bytes, transmit.ecn)) {
            let _ = self.wire.send(datagram);
        }
        Poll::Ready(Ok(()))
    }

    fn max_transmit_segments(&self) -> NonZeroUsize {
        NonZeroUsize::new(10).unwrap()
    }
}
