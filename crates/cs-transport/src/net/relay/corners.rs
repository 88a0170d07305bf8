//! The four sockets of RFC 5780, for two addresses and two ports (TP-29). The endpoint's shared
//! socket serves as at least one of them.

use core::net::{IpAddr, SocketAddr};
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tokio::net::UdpSocket;
use tokio::time::Instant;

use super::super::addresses::canonical;
use super::super::config::BindError;
use super::super::counters::Tally;
use super::super::socket::DatagramSender;
use super::{Alternate, Host};
use crate::rpc::RateLimiter;
use crate::stun::{Corner, Message, Quad};

/// Most bytes of a request.
const REQUEST_MAX: usize = 1500;
/// Sources whose rate is counted one by one.
const SOURCES: usize = 1024;

pub(crate) struct Corners {
    quad: Quad,
    /// The pairs of address and port that the shared socket does not serve. Each socket belongs to
    /// the task that reads it.
    extra: BTreeMap<Corner, Weak<UdpSocket>>,
    datagrams: DatagramSender,
    tally: Arc<Tally>,
    started: Instant,
    requests: Mutex<RateLimiter>,
}

impl core::fmt::Debug for Corners {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Corners").field("quad", &self.quad).finish_non_exhaustive()
    }
}

/// The bound sockets, before they are served.
pub(crate) struct Bound {
    quad: Quad,
    extra: BTreeMap<Corner, Arc<UdpSocket>>,
}

impl Bound {
    /// `local`: the bound addresses of the shared socket.
    pub(crate) fn new(alternate: Alternate, local: &[SocketAddr]) -> Result<Self, BindError> {
        let first = local.iter().find(|bound| covers(**bound, alternate.first));
        let first = first.ok_or(BindError::OutOfRange("alternate"))?;
        let first = SocketAddr::new(alternate.first, first.port());
        let second = SocketAddr::new(alternate.second, alternate.second_port);
        let quad = Quad::new(first, second).ok_or(BindError::OutOfRange("alternate"))?;
        let mut extra = BTreeMap::new();
        for corner in Corner::ALL {
            let address = quad.address(corner);
            if !local.iter().any(|bound| bound.port() == address.port() && covers(*bound, address.ip())) {
                let socket = bind_one(address).map_err(|source| BindError::Socket { address, source })?;
                extra.insert(corner, Arc::new(socket));
            }
        }
        Ok(Self { quad, extra })
    }
}

impl Corners {
    pub(crate) fn start(bound: Bound, host: Host, requests_per_second: u32) -> Arc<Self> {
        let (Bound { quad, extra: sockets }, Host { datagrams, tally, tasks }) = (bound, host);
        let extra = sockets.iter().map(|(corner, socket)| (*corner, Arc::downgrade(socket))).collect();
        let requests = RateLimiter::new(requests_per_second, requests_per_second.saturating_mul(2), SOURCES);
        let (started, requests) = (Instant::now(), Mutex::new(requests));
        let corners = Arc::new(Self { quad, extra, datagrams, tally, started, requests });
        for (corner, socket) in sockets {
            tasks.spawn(read(corners.clone(), corner, socket));
        }
        corners
    }

    /// Answers a request if `to` is one of the four pairs. Returns whether it did.
    pub(crate) fn answer(&self, request: &Message<'_>, from: SocketAddr, to: SocketAddr) -> bool {
        let at = self.quad.corner(to);
        let Some(reply) = at.and_then(|at| self.quad.answer(request, from, at)) else { return false };
        match self.extra.get(&reply.from).and_then(Weak::upgrade) {
            // If the socket's buffer is full, the answer is lost, as in a network.
            Some(socket) => drop(socket.try_send_to(&reply.bytes, reply.to)),
            None => {
                let source = Some(self.quad.address(reply.from).ip());
                self.datagrams.send_from(source, reply.to, reply.bytes);
            }
        }
        true
    }

    fn handle(&self, corner: Corner, from: SocketAddr, bytes: &[u8]) {
        let mut requests = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        if !requests.admit(self.started.elapsed(), from) {
            return self.tally.rate_limited.add();
        }
        drop(requests);
        let request = Message::from_bytes(bytes);
        if request.is_ok_and(|request| self.answer(&request, from, self.quad.address(corner))) {
            self.tally.stun_served.add();
        } else {
            self.tally.garbage.add();
        }
    }
}

async fn read(corners: Arc<Corners>, corner: Corner, socket: Arc<UdpSocket>) {
    let mut buffer = [0; REQUEST_MAX];
    loop {
        if let Ok((count, from)) = socket.recv_from(&mut buffer).await {
            corners.handle(corner, canonical(from), buffer.get(..count).unwrap_or_default());
        }
    }
}

fn bind_one(address: SocketAddr) -> io::Result<UdpSocket> {
    let socket = std::net::UdpSocket::bind(address)?;
    socket.set_nonblocking(true)?;
    UdpSocket::from_std(socket)
}

/// Returns whether a socket bound to `bound` receives datagrams to `ip`.
fn covers(bound: SocketAddr, ip: IpAddr) -> bool {
    bound.ip() == ip || (bound.ip().is_unspecified() && (bound.is_ipv6() || ip.is_ipv4()))
}
