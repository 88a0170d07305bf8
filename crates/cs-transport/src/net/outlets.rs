//! The bound sockets for sending.
//!
//! If a datagram has a source address that the machine has lost, the kernel returns an error. The
//! same error means that the network card does not support batches. So noq's sockets would stop
//! sending batches for good, which doubles the CPU time. To prevent that, sockets with lost
//! addresses are left out. After a change of network, all are prepared again.

use core::net::{IpAddr, SocketAddr};
use core::sync::atomic::{AtomicU64, Ordering};
use std::collections::BTreeSet;
use std::io;
use std::net::UdpSocket;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::udp::{Outlet, Udp};
use super::unsent::Unsent;

/// A socket and its bound address.
pub(super) type Way = (SocketAddr, Outlet);

/// The sockets that all senders share.
#[derive(Debug)]
pub(crate) struct Outlets {
    ready: Mutex<Ready>,
    /// Counts how often the sockets were prepared. Older senders are replaced.
    time: AtomicU64,
    pub(super) unsent: Arc<Unsent>,
}

#[derive(Debug)]
struct Ready {
    bound: Vec<(SocketAddr, Arc<UdpSocket>)>,
    sockets: Vec<Arc<Udp>>,
    /// All addresses of this machine. Empty if they are unknown.
    here: BTreeSet<IpAddr>,
}

impl Outlets {
    pub(crate) fn new(bound: Vec<(SocketAddr, Arc<UdpSocket>)>) -> io::Result<Self> {
        let ready = Mutex::new(Ready { sockets: wrap(&bound)?, bound, here: all_addresses() });
        Ok(Self { ready, time: AtomicU64::new(0), unsent: Arc::default() })
    }

    /// Prepares the sockets again, because addresses and network cards may have changed.
    pub(crate) fn renew(&self) {
        let mut ready = self.ready();
        ready.here = all_addresses();
        // If that fails, the sockets stay as they are.
        if let Ok(sockets) = wrap(&ready.bound) {
            ready.sockets = sockets;
            self.time.fetch_add(1, Ordering::Release);
        }
    }

    /// Closes the sockets. Senders drop their datagrams from now on.
    pub(crate) fn close(&self) {
        self.ready().bound.clear();
    }

    /// Returns senders, and the count at which they were prepared.
    pub(super) fn senders(&self) -> (u64, Vec<Way>) {
        let ready = self.ready();
        let senders = ready.sockets.iter().map(|udp| Outlet::new(udp.clone(), self.unsent.clone()));
        (self.time(), ready.bound.iter().map(|(local, _)| *local).zip(senders).collect())
    }

    pub(crate) fn time(&self) -> u64 {
        self.time.load(Ordering::Acquire)
    }

    /// Returns whether the machine can send from this address.
    pub(crate) fn has(&self, ip: IpAddr) -> bool {
        let (ip, ready) = (ip.to_canonical(), self.ready());
        ip.is_loopback() || ready.here.is_empty() || ready.here.contains(&ip)
    }

    fn ready(&self) -> MutexGuard<'_, Ready> {
        self.ready.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn wrap(bound: &[(SocketAddr, Arc<UdpSocket>)]) -> io::Result<Vec<Arc<Udp>>> {
    bound.iter().map(|(_, socket)| Udp::new(socket).map(Arc::new)).collect()
}

/// Returns all addresses of this machine, also link-local ones.
fn all_addresses() -> BTreeSet<IpAddr> {
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
    interfaces.into_iter().map(|interface| interface.ip()).collect()
}
