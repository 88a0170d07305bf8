//! The two directions of a UDP socket. The runtime watches the socket only while one of them waits.
//!
//! A watched socket wakes a thread for each datagram that arrives or leaves, even if no task waits
//! for it. On links below a gigabit, those wake-ups cost more than the work on the datagrams.

use core::num::NonZeroUsize;
use core::pin::Pin;
use core::task::{Context, Poll, ready};
use std::io::{self, ErrorKind, IoSliceMut};
use std::net::UdpSocket;
use std::sync::{Arc, Weak};

use noq::UdpSender;
use noq::udp::{RecvMeta, Transmit, UdpSocketState};
use tokio::io::Interest;
use tokio::net::UdpSocket as Watched;
use tokio::time::{Instant, Sleep, sleep_until};

use super::system::{HAS_FINE_TIMERS, want_fine_timers};
use super::unsent::Unsent;
use super::wakeups::Inflow;

/// This many bytes in one call are a sign of a transfer. An idle session sends far fewer.
const BULK_BYTES: usize = 1200;

/// A socket that does not block, and what is known of its abilities.
#[derive(Debug)]
pub(super) struct Udp {
    /// Weak, because the program can keep a connection, and so a sender, after the endpoint's end.
    socket: Weak<UdpSocket>,
    pub(super) state: UdpSocketState,
}

impl Udp {
    pub(super) fn new(socket: &Arc<UdpSocket>) -> io::Result<Self> {
        Ok(Self { state: UdpSocketState::new((&**socket).into())?, socket: Arc::downgrade(socket) })
    }

    fn socket(&self) -> io::Result<Arc<UdpSocket>> {
        self.socket.upgrade().ok_or_else(|| ErrorKind::NotConnected.into())
    }

    /// Sends a datagram. If the system refuses its source address, lets the system choose one.
    fn send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        let sent = self.state.try_send((&*self.socket()?).into(), transmit);
        match sent.as_ref().map_err(io::Error::kind) {
            Err(ErrorKind::InvalidInput | ErrorKind::AddrNotAvailable) if transmit.src_ip.is_some() => {
                self.send(&Transmit { src_ip: None, ..transmit.clone() })
            }
            _ => sent,
        }
    }

    fn watch(&self) -> io::Result<Watched> {
        Watched::from_std(self.socket()?.try_clone()?)
    }
}

/// Sends through a socket.
#[derive(Debug)]
pub(super) struct Outlet {
    udp: Arc<Udp>,
    unsent: Arc<Unsent>,
    /// `Some` while the socket is full.
    watched: Option<Watched>,
}

impl Outlet {
    pub(super) fn new(udp: Arc<Udp>, unsent: Arc<Unsent>) -> Self {
        Self { udp, unsent, watched: None }
    }
}

impl UdpSender for Outlet {
    /// A datagram that cannot be sent is counted and dropped. QUIC treats it as lost.
    fn poll_send(
        self: Pin<&mut Self>,
        transmit: &Transmit<'_>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { udp, unsent, watched } = self.get_mut();
        if transmit.contents.len() >= BULK_BYTES {
            want_fine_timers();
        }
        let send = || udp.send(transmit);
        loop {
            let sent = match watched {
                Some(socket) => {
                    ready!(socket.poll_send_ready(cx)).and_then(|()| socket.try_io(Interest::WRITABLE, send))
                }
                None => send(),
            };
            let is_full = sent.as_ref().is_err_and(|error| error.kind() == ErrorKind::WouldBlock);
            *watched = is_full.then(|| watched.take().or_else(|| udp.watch().ok())).flatten();
            if watched.is_none() {
                if let Err(error) = sent {
                    unsent.add(&error, transmit.destination);
                }
                return Poll::Ready(Ok(()));
            }
        }
    }

    fn max_transmit_segments(&self) -> NonZeroUsize {
        self.udp.state.max_gso_segments()
    }
}

/// Receives from a socket. While bulk data arrives, it reads at intervals (TP-63).
#[derive(Debug)]
pub(super) struct Inlet {
    pub(super) udp: Udp,
    inflow: Inflow,
    wait: Wait,
}

/// What an [`Inlet`] waits for before it reads.
#[derive(Debug)]
enum Wait {
    Datagram(Watched),
    Timer(Pin<Box<Sleep>>),
}

impl Inlet {
    /// Must run inside a tokio runtime.
    pub(super) fn new(udp: Udp) -> io::Result<Self> {
        Ok(Self { wait: Wait::Datagram(udp.watch()?), udp, inflow: Inflow::new(Instant::now()) })
    }

    pub(super) fn poll_recv(
        &mut self,
        cx: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        metas: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        loop {
            let mut read = || self.udp.state.recv((&*self.udp.socket()?).into(), buffers, metas);
            let received = match &mut self.wait {
                Wait::Datagram(socket) => {
                    ready!(socket.poll_recv_ready(cx))?;
                    socket.try_io(Interest::READABLE, read)
                }
                Wait::Timer(timer) => {
                    ready!(timer.as_mut().poll(cx));
                    read()
                }
            };
            match received {
                Ok(count) => {
                    let bytes = metas.iter().take(count).map(|meta| meta.len).sum();
                    if bytes >= BULK_BYTES {
                        want_fine_timers();
                    }
                    self.inflow.add(bytes);
                    return Poll::Ready(Ok(count));
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.choose_wait(),
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
    }

    fn choose_wait(&mut self) {
        let now = Instant::now();
        let timer = |pause| Wait::Timer(Box::pin(sleep_until(now + pause)));
        self.wait = match (self.inflow.pause(now).filter(|_| HAS_FINE_TIMERS), &self.wait) {
            (Some(pause), _) => timer(pause),
            (None, Wait::Datagram(_)) => return,
            // Without a free descriptor, the timer has to serve.
            (None, Wait::Timer(_)) => {
                self.udp.watch().map_or_else(|_| timer(Inflow::PAUSE_MAX), Wait::Datagram)
            }
        };
    }
}

#[cfg(test)]
mod tests {
    use core::future::poll_fn;
    use core::time::Duration;

    use tokio::time::{advance, timeout};

    use super::*;

    async fn read(inlet: &mut Inlet) -> usize {
        let (mut buffer, mut metas) = ([0; 1500], [RecvMeta::default()]);
        poll_fn(|cx| inlet.poll_recv(cx, &mut [IoSliceMut::new(&mut buffer)], &mut metas)).await.unwrap();
        metas[0].len
    }

    // TP-63
    #[tokio::test(start_paused = true)]
    async fn a_socket_is_not_watched_during_a_transfer_and_is_watched_again_after_it() {
        let socket = Arc::new(UdpSocket::bind("127.0.0.1:0").unwrap());
        let mut inlet = Inlet::new(Udp::new(&socket).unwrap()).unwrap();
        let send = |length| socket.send_to(&vec![7; length], socket.local_addr().unwrap()).unwrap();

        inlet.inflow.add(100_000);
        advance(Duration::from_millis(20)).await;
        inlet.choose_wait();
        assert_eq!(matches!(inlet.wait, Wait::Timer(_)), HAS_FINE_TIMERS);
        assert_eq!(send(1200), read(&mut inlet).await);

        assert!(timeout(Duration::from_secs(1), read(&mut inlet)).await.is_err());
        assert!(matches!(inlet.wait, Wait::Datagram(_)));
        assert_eq!(send(50), read(&mut inlet).await);
    }

    // TP-1
    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_refused_source_is_left_out_and_other_errors_are_counted() {
        let socket = Arc::new(UdpSocket::bind("[::1]:0").unwrap());
        let mut inlet = Inlet::new(Udp::new(&socket).unwrap()).unwrap();
        let mut outlet = Outlet::new(Arc::new(Udp::new(&socket).unwrap()), Arc::default());
        let (own, no_port) = (socket.local_addr().unwrap(), "[::1]:0".parse().unwrap());
        let lost = "2001:db8::1".parse().ok();
        for (destination, src_ip, length) in
            [(no_port, None, 1), (no_port, lost, 2), (own, None, 70_000), (own, lost, 4)]
        {
            let contents = &vec![7; length];
            let transmit = Transmit { destination, ecn: None, contents, segment_size: None, src_ip };
            poll_fn(|cx| Pin::new(&mut outlet).poll_send(&transmit, cx)).await.unwrap();
        }
        let [errors] = outlet.unsent.snapshot()[..] else { panic!("{:?}", outlet.unsent) };
        let kind = io::Error::from_raw_os_error(errors.code).kind();
        assert_eq!((kind, errors.count, errors.last_to), (ErrorKind::InvalidInput, 2, no_port));
        assert_eq!(timeout(Duration::from_secs(20), read(&mut inlet)).await, Ok(4));
    }
}
