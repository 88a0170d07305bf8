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

use super::wakeups::Inflow;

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

    fn watch(&self) -> io::Result<Watched> {
        Watched::from_std(self.socket()?.try_clone()?)
    }
}

/// Sends through a socket.
#[derive(Debug)]
pub(super) struct Outlet {
    udp: Arc<Udp>,
    /// `Some` while the socket is full.
    watched: Option<Watched>,
}

impl Outlet {
    pub(super) fn new(udp: Arc<Udp>) -> Self {
        Self { udp, watched: None }
    }
}

impl UdpSender for Outlet {
    /// A datagram that cannot be sent is dropped. QUIC treats it as lost.
    fn poll_send(
        self: Pin<&mut Self>,
        transmit: &Transmit<'_>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { udp, watched } = self.get_mut();
        let send = || udp.state.try_send((&*udp.socket()?).into(), transmit);
        loop {
            let sent = match watched {
                Some(socket) => {
                    ready!(socket.poll_send_ready(cx)).and_then(|()| socket.try_io(Interest::WRITABLE, send))
                }
                None => send(),
            };
            let is_full = sent.is_err_and(|error| error.kind() == ErrorKind::WouldBlock);
            *watched = is_full.then(|| watched.take().or_else(|| udp.watch().ok())).flatten();
            if watched.is_none() {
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
                    self.inflow.add(metas.iter().take(count).map(|meta| meta.len).sum());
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
        self.wait = match (self.inflow.pause(now), &self.wait) {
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
        assert!(matches!(inlet.wait, Wait::Timer(_)));
        assert_eq!(send(1200), read(&mut inlet).await);

        assert!(timeout(Duration::from_secs(1), read(&mut inlet)).await.is_err());
        assert!(matches!(inlet.wait, Wait::Datagram(_)));
        assert_eq!(send(50), read(&mut inlet).await);
    }
}
