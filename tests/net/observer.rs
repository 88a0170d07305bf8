//! A public host that reports from which address it gets a datagram, and can answer from another
//! one. This is needed to examine a router (RFC 4787). It uses plain sockets only.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use cs_tests::internet::Host;

/// The ports on both of its addresses.
const PORTS: [u16; 2] = [3478, 3479];

/// Time limit for a packet on this machine.
const PATIENCE: Duration = Duration::from_millis(400);

/// How often a question is repeated.
const QUESTIONS: u32 = 10;

/// The address from which the answer should come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum From {
    SamePlace,
    OtherPort,
    OtherAddress,
}

pub(crate) struct Observer {
    places: Vec<SocketAddr>,
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl Observer {
    /// Starts the observer on a host with two addresses.
    pub(crate) fn start(host: &Host) -> Self {
        let addresses: Vec<Ipv4Addr> = host.v4().to_vec();
        let places: Vec<SocketAddr> =
            addresses.iter().flat_map(|a| PORTS.map(|port| SocketAddr::from((*a, port)))).collect();
        let bind = |place: &SocketAddr| UdpSocket::bind(place).unwrap();
        let sockets: Arc<Vec<UdpSocket>> = Arc::new(host.netns().enter(|| places.iter().map(bind).collect()));
        let stop = Arc::new(AtomicBool::new(false));
        let threads = (0..sockets.len()).map(|own| {
            let (sockets, stop) = (sockets.clone(), stop.clone());
            std::thread::spawn(move || serve(&sockets, own, &stop))
        });
        Self { places, stop: stop.clone(), threads: threads.collect() }
    }

    /// Returns its four socket addresses (*places*): first address with first port, first address
    /// with second port, then the same for the second address.
    pub(crate) fn places(&self) -> &[SocketAddr] {
        &self.places
    }
}

/// Returns the address from which `place` sees the socket. Repeats the question on a busy machine.
pub(crate) fn seen_by(socket: &UdpSocket, place: SocketAddr) -> Option<SocketAddr> {
    (0..QUESTIONS).find_map(|_| told_from(socket, place, From::SamePlace))
}

/// Returns the address from which `place` sees the socket. The answer may come from another place.
/// `None` if none comes.
pub(crate) fn told_from(socket: &UdpSocket, place: SocketAddr, from: From) -> Option<SocketAddr> {
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    let wish = [match from {
        From::SamePlace => 0,
        From::OtherPort => 1,
        From::OtherAddress => 2,
    }];
    socket.send_to(&wish, place).ok()?;
    let mut answer = [0; 64];
    let (length, _) = socket.recv_from(&mut answer).ok()?;
    std::str::from_utf8(&answer[..length]).ok()?.parse().ok()
}

fn serve(sockets: &[UdpSocket], own: usize, stop: &AtomicBool) {
    sockets[own].set_read_timeout(Some(PATIENCE / 8)).unwrap();
    let mut wish = [0; 64];
    while !stop.load(Ordering::Relaxed) {
        let Ok((length, from)) = sockets[own].recv_from(&mut wish) else { continue };
        // The number of a place in `Observer::places`: one bit for the port and one for the
        // address.
        let answering = own ^ usize::from(wish[..length].first().copied().unwrap_or(0) & 3);
        let _ = sockets[answering].send_to(from.to_string().as_bytes(), from);
    }
}

impl Drop for Observer {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        self.threads.drain(..).for_each(|thread| _ = thread.join());
    }
}
