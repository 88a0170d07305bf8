//! The shared socket. It passes QUIC datagrams to noq, and all others to their own queue (TP-1). It
//! also receives and sends the datagrams of routes through relays (TP-30).

use core::fmt;
use core::future::poll_fn;
use core::net::{IpAddr, Ipv6Addr, SocketAddr};
use core::num::NonZeroUsize;
use core::pin::Pin;
use core::task::{Context, Poll, ready};
use std::io::{self, IoSliceMut};
use std::net::UdpSocket;
use std::sync::Arc;

use bytes::Bytes;
use noq::udp::{RecvMeta, Transmit};
use noq::{AsyncUdpSocket, UdpSender};
use socket2::{Domain, Protocol, Socket, Type};
use tokio::sync::mpsc;

use super::addresses::{canonical, for_socket, mapped, mapped_ip};
use super::batches::Joining;
use super::config::BindError;
use super::counters::Tally;
use super::jumbo::JUMBO_BYTES;
use super::outlets::{Outlets, Way};
use super::routes::{Arrived, Routes, is_route};
use super::system::FAMILY_UNSUPPORTED;
use super::tasks::Tasks;
use super::udp::{Inlet, Udp};
use crate::wire::{Datagram, ParkDatagram, classify};

/// Datagrams other than QUIC that may wait for their task.
const SIDE_QUEUE: usize = 512;
/// Most bytes of a datagram other than QUIC.
const SIDE_BYTES_MAX: usize = 1500;
/// The requested size of a socket's buffers, in bytes. The kernel may give less.
const SOCKET_BUFFER: usize = 4 << 20;

/// The local address of datagrams that arrived through an exit.
const NOWHERE: SocketAddr = SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), 0);

/// A datagram that is not QUIC.
#[derive(Debug)]
pub(crate) struct Side {
    pub(crate) kind: Datagram,
    pub(crate) from: SocketAddr,
    /// Its destination, or the address of the socket if the kernel does not report it.
    pub(crate) to: SocketAddr,
    pub(crate) bytes: Bytes,
}

/// All bound sockets and all exits as one socket. For noq it is always an IPv6 socket, because
/// routes have IPv6 addresses.
pub(crate) struct SharedSocket {
    inner: Vec<Bound>,
    outlets: Arc<Outlets>,
    routes: Arc<Routes>,
    arrivals: mpsc::Receiver<Arrived>,
    /// The socket to read first, which rotates so that no socket starves.
    next: usize,
    side: mpsc::Sender<Side>,
    tally: Arc<Tally>,
}

struct Bound {
    local: SocketAddr,
    socket: Inlet,
}

impl SharedSocket {
    /// Binds all addresses of `listen`. Must run inside a tokio runtime.
    pub(crate) fn bind(
        listen: &[SocketAddr],
        tally: Arc<Tally>,
    ) -> Result<(Self, mpsc::Receiver<Side>), BindError> {
        let dual = !listen.iter().any(SocketAddr::is_ipv4);
        let (mut inner, mut outlets) = (Vec::new(), Vec::new());
        for address in listen {
            let (bound, outlet) = bind_any(*address, |address| bind_one(address, dual))?;
            outlets.push((bound.local, outlet));
            inner.push(bound);
        }
        let outlets = Outlets::new(outlets);
        let failed =
            |source| BindError::Socket { address: inner.first().map_or(NOWHERE, |one| one.local), source };
        let outlets = Arc::new(outlets.map_err(failed)?);
        let (routes, arrivals) = Routes::new();
        let (side, receiver) = mpsc::channel(SIDE_QUEUE);
        Ok((Self { inner, outlets, routes, arrivals, next: 0, side, tally }, receiver))
    }

    pub(crate) fn routes(&self) -> Arc<Routes> {
        self.routes.clone()
    }

    pub(crate) fn outlets(&self) -> Arc<Outlets> {
        self.outlets.clone()
    }

    pub(crate) fn local_addrs(&self) -> Vec<SocketAddr> {
        self.inner.iter().map(|bound| bound.local).collect()
    }

    pub(crate) fn sender(&self) -> SharedSender {
        SharedSender::new(&self.outlets, &self.routes)
    }

    /// Removes datagrams other than QUIC from a received buffer. It holds several datagrams if the
    /// kernel joined them.
    fn sort_out(&self, local: SocketAddr, buffer: &mut [u8], meta: &mut RecvMeta) {
        let stride = meta.stride.max(1);
        let Some(received) = buffer.get_mut(..meta.len) else { return };
        if received.chunks(stride).all(|datagram| classify(datagram) == Datagram::Quic) {
            return;
        }
        let to = SocketAddr::new(meta.dst_ip.unwrap_or(local.ip()).to_canonical(), local.port());
        let (mut read, mut kept) = (0, 0);
        while read < received.len() {
            let end = received.len().min(read + stride);
            let datagram = received.get(read..end).unwrap_or_default();
            match classify(datagram) {
                Datagram::Quic => {
                    received.copy_within(read..end, kept);

                    kept += end - read;
                }
                kind => self.hand_over(kind, canonical(meta.addr), to, datagram),
            }
            read = end;
        }
        meta.len = kept;
    }

    /// Takes the datagrams that arrived through exits. Returns how many of `buffers` are filled.
    fn take_arrived(
        &mut self,
        cx: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        metas: &mut [RecvMeta],
    ) -> usize {
        let mut filled = 0;
        for (buffer, meta) in buffers.iter_mut().zip(metas) {
            let (from, bytes) = loop {
                let Poll::Ready(Some((from, bytes))) = self.arrivals.poll_recv(cx) else { return filled };
                match classify(&bytes) {
                    Datagram::Quic => break (from, bytes),
                    kind => self.hand_over(kind, from, NOWHERE, &bytes),
                }
            };
            let length = bytes.len().min(buffer.len());
            for (slot, byte) in buffer.iter_mut().zip(&bytes) {
                *slot = *byte;
            }
            *meta = RecvMeta::default();
            (meta.addr, meta.len, meta.stride) = (from, length, length);
            filled += 1;
        }
        filled
    }

    fn hand_over(&self, kind: Datagram, from: SocketAddr, to: SocketAddr, datagram: &[u8]) {
        let is_unknown = kind == Datagram::Unknown && ParkDatagram::from_bytes(datagram).is_err();
        if is_unknown || datagram.len() > SIDE_BYTES_MAX {
            self.tally.garbage.add();
            return;
        }
        if let Ok(slot) = self.side.try_reserve() {
            slot.send(Side { kind, from, to, bytes: Bytes::copy_from_slice(datagram) });
        } else {
            self.tally.overrun.add();
        }
    }
}

/// Binds an address. Without IPv6, the IPv6 wildcard becomes the IPv4 one (TP-1).
pub(crate) fn bind_any<T>(
    address: SocketAddr,
    bind: impl Fn(SocketAddr) -> io::Result<T>,
) -> Result<T, BindError> {
    let failed = |source| BindError::Socket { address, source };
    match bind(address) {
        Err(error) if address.ip() == Ipv6Addr::UNSPECIFIED && is_without_ipv6(&error) => {
            bind(SocketAddr::from(([0; 4], address.port()))).map_err(failed)
        }
        bound => bound.map_err(failed),
    }
}

/// Returns whether an error means that the machine has no IPv6: no such sockets, or no such
/// address.
fn is_without_ipv6(error: &io::Error) -> bool {
    error.raw_os_error() == Some(FAMILY_UNSUPPORTED) || error.kind() == io::ErrorKind::AddrNotAvailable
}

/// Returns a socket for receiving, and the same one for sending.
fn bind_one(address: SocketAddr, dual: bool) -> io::Result<(Bound, Arc<UdpSocket>)> {
    let socket = Socket::new(Domain::for_address(address), Type::DGRAM, Some(Protocol::UDP))?;
    if address.is_ipv6() {
        socket.set_only_v6(!dual)?;
    }
    // The kernel limits both. A smaller buffer only costs throughput.
    let _ = socket.set_recv_buffer_size(SOCKET_BUFFER);
    let _ = socket.set_send_buffer_size(SOCKET_BUFFER);
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    let socket = Arc::new(UdpSocket::from(socket));
    Ok((Bound { local: socket.local_addr()?, socket: Inlet::new(Udp::new(&socket)?)? }, socket))
}

impl SharedSocket {
    /// Reads from the next socket that has datagrams. Those that are not QUIC are passed on, and
    /// leave an empty buffer.
    fn poll_sockets(
        &mut self,
        cx: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        metas: &mut [RecvMeta],
    ) -> Poll<usize> {
        let count = self.inner.len();
        for turn in 0..count {
            let index = (self.next + turn) % count;
            let Some(bound) = self.inner.get_mut(index) else { continue };
            let received = match bound.socket.poll_recv(cx, buffers, metas) {
                Poll::Pending => continue,
                Poll::Ready(Ok(received)) => received,
                Poll::Ready(Err(_)) => {
                    // Errors of a UDP socket are temporary (an ICMP message, a full table), and
                    // must not end the endpoint. Each read clears one of them.
                    cx.waker().wake_by_ref();
                    continue;
                }
            };
            let local = bound.local;
            self.next = (index + 1) % count;
            for (meta, buffer) in metas.iter_mut().zip(buffers.iter_mut()).take(received) {
                if is_route(meta.addr) {
                    // No host has such an address. An attacker that forges it must not be mistaken
                    // for a relay.
                    meta.len = 0;
                    continue;
                }
                self.sort_out(local, buffer, meta);
                meta.addr = mapped(meta.addr);
                meta.dst_ip = meta.dst_ip.map(mapped_ip);
            }
            return Poll::Ready(received);
        }
        Poll::Pending
    }
}

impl AsyncUdpSocket for SharedSocket {
    fn create_sender(&self) -> Pin<Box<dyn UdpSender>> {
        Box::pin(Joining::new(self.sender()))
    }

    fn poll_recv(
        &mut self,
        cx: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        metas: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        let filled = self.take_arrived(cx, buffers, metas);
        if filled > 0 {
            return Poll::Ready(Ok(filled));
        }
        let received = ready!(self.poll_sockets(cx, buffers, metas));
        if metas.iter().take(received).any(|meta| meta.len > 0) {
            return Poll::Ready(Ok(received));
        }
        // Nothing was for QUIC, and the sockets are probably empty now. After `Ready`, noq would
        // often yield before it finds that out, which wakes a second thread.
        self.poll_sockets(cx, buffers, metas).map(Ok)
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        let preferred = self.inner.iter().max_by_key(|bound| bound.local.is_ipv6());
        preferred.map(|bound| mapped(bound.local)).ok_or_else(|| io::ErrorKind::NotConnected.into())
    }

    fn max_receive_segments(&self) -> NonZeroUsize {
        // noq makes room for this many of the largest datagrams. The kernel joins at most 64 KiB.
        const ENOUGH: NonZeroUsize = NonZeroUsize::new(u16::MAX.div_ceil(JUMBO_BYTES) as usize).unwrap();
        let most = self.inner.iter().map(|bound| bound.socket.udp.state.gro_segments()).max();
        most.map_or(NonZeroUsize::MIN, |most| most.min(ENOUGH))
    }

    fn may_fragment(&self) -> bool {
        self.inner.iter().any(|bound| bound.socket.udp.state.may_fragment())
    }
}

impl fmt::Debug for SharedSocket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedSocket").field("local", &self.local_addrs()).finish_non_exhaustive()
    }
}

/// Sends through the exit of a route. Other datagrams leave by a socket that fits the family and,
/// if given, the source address.
#[derive(Debug)]
pub(crate) struct SharedSender {
    ways: Vec<Way>,
    /// How often the sockets had been prepared when these senders were made.
    time: u64,
    outlets: Arc<Outlets>,
    routes: Arc<Routes>,
}

impl Clone for SharedSender {
    fn clone(&self) -> Self {
        Self::new(&self.outlets, &self.routes)
    }
}

impl SharedSender {
    fn new(outlets: &Arc<Outlets>, routes: &Arc<Routes>) -> Self {
        let (time, ways) = outlets.senders();
        Self { ways, time, outlets: outlets.clone(), routes: routes.clone() }
    }

    fn way(&mut self, destination: SocketAddr, source: Option<IpAddr>) -> Option<&mut Way> {
        let destination = canonical(destination);
        let source = source.map(|ip| ip.to_canonical());
        let fits = |local: &SocketAddr| {
            local.is_ipv4() == destination.is_ipv4() || (local.is_ipv6() && destination.is_ipv4())
        };
        let rank = |local: &SocketAddr| {
            let same_family = local.is_ipv4() == destination.is_ipv4();
            (Some(local.ip()) == source, same_family, local.ip().is_unspecified())
        };
        self.ways.iter_mut().filter(|(local, _)| fits(local)).max_by_key(|(local, _)| rank(local))
    }
}

impl UdpSender for SharedSender {
    fn poll_send(
        self: Pin<&mut Self>,
        transmit: &Transmit<'_>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        let last = transmit.contents.chunks(transmit.segment_size.unwrap_or(usize::MAX).max(1)).next_back();
        self.routes.note_sent(transmit.destination, last.unwrap_or_default());
        if is_route(transmit.destination) {
            self.routes.send(transmit.destination, transmit.contents, transmit.segment_size);
            return Poll::Ready(Ok(()));
        }
        let this = self.get_mut();
        if this.time != this.outlets.time() {
            (this.time, this.ways) = this.outlets.senders();
        }
        let mut transmit = transmit.clone();
        transmit.src_ip = transmit.src_ip.filter(|ip| this.outlets.has(*ip));
        // A datagram without a socket, or to port 0, is dropped. QUIC treats it as lost.
        let way = this.way(transmit.destination, transmit.src_ip);
        let Some((local, sender)) = way.filter(|_| transmit.destination.port() != 0) else {
            return Poll::Ready(Ok(()));
        };
        (transmit.src_ip, transmit.destination) = for_socket(*local, transmit.src_ip, transmit.destination);
        Pin::new(sender).poll_send(&transmit, cx)
    }

    fn max_transmit_segments(&self) -> NonZeroUsize {
        self.ways.iter().map(|(_, sender)| sender.max_transmit_segments()).min().unwrap_or(NonZeroUsize::MIN)
    }
}

/// Datagrams other than QUIC that may wait for the socket.
const OUT_QUEUE: usize = 512;

/// Sends datagrams other than QUIC from a task of its own. A full queue drops them, as in a
/// network.
#[derive(Clone, Debug)]
pub(crate) struct DatagramSender(mpsc::Sender<Outgoing>);

/// A datagram, with its source address if it matters, and its destination.
type Outgoing = (Option<IpAddr>, SocketAddr, Vec<u8>);

impl DatagramSender {
    /// Starts the task, which ends with the last clone.
    pub(crate) fn start(mut sender: SharedSender, tasks: &Tasks) -> Self {
        let (queue, mut datagrams) = mpsc::channel::<Outgoing>(OUT_QUEUE);
        tasks.spawn(async move {
            while let Some((src_ip, destination, contents)) = datagrams.recv().await {
                let contents = &contents[..];
                let transmit = Transmit { destination, ecn: None, contents, segment_size: None, src_ip };
                // An error concerns only this datagram.
                let _ = poll_fn(|cx| Pin::new(&mut sender).poll_send(&transmit, cx)).await;
            }
        });
        Self(queue)
    }

    pub(crate) fn send(&self, destination: SocketAddr, datagram: Vec<u8>) {
        self.send_from(None, destination, datagram);
    }

    /// Sends like [`Self::send`], from this address of the host. A client expects the answer from
    /// the address that it asked.
    pub(crate) fn send_from(&self, source: Option<IpAddr>, destination: SocketAddr, datagram: Vec<u8>) {
        let _ = self.0.try_send((source, destination, datagram));
    }

    /// Sends like [`Self::send_from`], but waits if the queue is full.
    pub(crate) async fn send_or_wait(
        &self,
        source: Option<IpAddr>,
        destination: SocketAddr,
        datagram: Vec<u8>,
    ) {
        let _ = self.0.send((source, destination, datagram)).await;
    }

    /// Waits until the queue is empty.
    pub(crate) async fn flush(&self) {
        let _ = self.0.reserve_many(OUT_QUEUE).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    // TP-1: the kernel joins datagrams of one sender and length, even if their protocols differ.
    #[tokio::test]
    async fn tp_1_a_joined_buffer_is_sorted_datagram_by_datagram() {
        let tally = Arc::new(Tally::default());
        let listen = [([127, 0, 0, 1], 0).into()];
        let (socket, mut side) = SharedSocket::bind(&listen, tally.clone()).expect("the loopback is there");
        // Four datagrams of five bytes and a shorter one: short header, request, long header,
        // garbage, short header.
        let mut buffer =
            [[0x41, 1, 1, 1, 1], [0x80, 2, 2, 2, 2], [0xc0, 3, 3, 3, 3], [0x90, 4, 4, 4, 4]].concat();
        buffer.extend_from_slice(&[0x42, 5]);
        let from = SocketAddr::from(([192, 0, 2, 1], 9));
        let mut meta = RecvMeta::default();
        (meta.addr, meta.len, meta.stride) = (mapped(from), buffer.len(), 5);
        socket.sort_out(([127, 0, 0, 1], 5).into(), &mut buffer, &mut meta);
        assert_eq!(buffer.get(..meta.len), Some(&[0x41, 1, 1, 1, 1, 0xc0, 3, 3, 3, 3, 0x42, 5][..]));
        let request = side.try_recv().expect("the request was taken out");
        assert_eq!(
            (request.kind, request.from, &request.bytes[..]),
            (Datagram::RpcRequest, from, &[0x80, 2, 2, 2, 2][..])
        );
        assert!(side.try_recv().is_err());
        assert_eq!(tally.snapshot().garbage, 1);
    }

    /// The kernel reports an invalid argument for both. noq's sockets would then stop sending
    /// batches.
    #[tokio::test]
    async fn a_datagram_that_cannot_be_sent_does_not_affect_others() {
        let listen = [([0u16; 8], 0).into()];
        let (socket, _side) = SharedSocket::bind(&listen, Arc::default()).expect("a port is free");
        let mut sender = socket.sender();
        let segments = sender.max_transmit_segments();
        let peer = UdpSocket::bind("[::1]:0").expect("the loopback is there");
        peer.set_read_timeout(Some(core::time::Duration::from_secs(20))).expect("it is a socket");
        let at = peer.local_addr().expect("it is bound");
        let gone = Some("2a0e::dead".parse().expect("an address"));
        for (destination, src_ip) in [(SocketAddr::new(at.ip(), 0), None), (at, gone)] {
            let transmit = Transmit { destination, ecn: None, contents: b"hi", segment_size: None, src_ip };
            poll_fn(|cx| Pin::new(&mut sender).poll_send(&transmit, cx)).await.expect("it is sent or lost");
        }
        assert_eq!(peer.recv(&mut [0; 8]).expect("it came from another address"), 2);
        assert_eq!(sender.max_transmit_segments(), segments);
        assert!(segments > NonZeroUsize::MIN || !cfg!(target_os = "linux"), "the test needs batches");
    }

    /// An address can be lost just before the node learns of it. Only Linux has batches here.
    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn batches_are_sent_again_after_a_change_of_network() {
        let listen = [([0u16; 8], 0).into()];
        let (socket, _side) = SharedSocket::bind(&listen, Arc::default()).expect("a port is free");
        let mut sender = socket.sender();
        let segments = sender.max_transmit_segments();
        let peer = UdpSocket::bind("[::1]:0").expect("the loopback is there");
        let (destination, src_ip) = (peer.local_addr().expect("it is bound"), "2a0e::dead".parse().ok());
        let transmit = Transmit { destination, ecn: None, contents: b"hi", segment_size: None, src_ip };
        poll_fn(|cx| Pin::new(&mut sender.ways[0].1).poll_send(&transmit, cx)).await.expect("it is handled");
        assert!(sender.max_transmit_segments() < segments);
        socket.outlets.renew();
        poll_fn(|cx| Pin::new(&mut sender).poll_send(&transmit, cx)).await.expect("it is sent");
        assert_eq!(sender.max_transmit_segments(), segments);
    }

    #[test]
    fn tp_1_a_machine_without_ipv6_listens_on_all_of_ipv4() {
        let without = |address: SocketAddr| match address {
            SocketAddr::V4(_) => Ok(address),
            SocketAddr::V6(_) => Err(io::Error::from_raw_os_error(FAMILY_UNSUPPORTED)),
        };
        let any = SocketAddr::from(([0u16; 8], 7));
        assert_eq!(bind_any(any, without).ok(), Some(([0; 4], 7).into()));
        let one = SocketAddr::from(([0, 0, 0, 0, 0, 0, 0, 1], 7));
        assert!(bind_any(one, without).is_err(), "only a wildcard is replaced");
        let taken = |_| Err::<(), _>(io::Error::from(io::ErrorKind::AddrInUse));
        assert!(matches!(bind_any(any, taken), Err(BindError::Socket { address, .. }) if address == any));
    }

    #[tokio::test]
    async fn tp_13_datagrams_other_than_quic_wait_in_a_bounded_queue() {
        let tally = Arc::new(Tally::default());
        let listen = [([127, 0, 0, 1], 0).into()];
        let (socket, mut side) = SharedSocket::bind(&listen, tally.clone()).expect("the loopback is there");
        for _ in 0..SIDE_QUEUE + 10 {
            let (from, to) = (([192, 0, 2, 1], 9).into(), ([127, 0, 0, 1], 5).into());
            socket.hand_over(Datagram::RpcRequest, from, to, &[0x80]);
        }
        assert_eq!(tally.snapshot().overrun, 10);
        let waiting = core::iter::from_fn(|| side.try_recv().ok()).count();
        assert_eq!(waiting, SIDE_QUEUE);
    }

    /// Only Linux has further loopback addresses.
    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn tp_1_the_default_socket_sends_ipv4_from_the_chosen_address() {
        let (socket, _side) = SharedSocket::bind(&[([0u16; 8], 0).into()], Arc::default()).unwrap();
        let (mut sender, peer) = (socket.sender(), UdpSocket::bind("127.0.0.1:0").unwrap());
        peer.set_read_timeout(Some(core::time::Duration::from_secs(20))).unwrap();
        let source = IpAddr::from([127, 0, 0, 9]);
        let (destination, src_ip) = (mapped(peer.local_addr().unwrap()), Some(mapped_ip(source)));
        let transmit = Transmit { destination, ecn: None, contents: b"hi", segment_size: None, src_ip };
        poll_fn(|cx| Pin::new(&mut sender).poll_send(&transmit, cx)).await.unwrap();
        assert_eq!(peer.recv_from(&mut [0; 8]).unwrap().1.ip(), source);
    }
}
