//! Counts the sends that the system refuses. To QUIC they look like losses in the network.

use core::net::SocketAddr;
use std::collections::BTreeMap;
use std::io;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use super::addresses::canonical;
use super::system::MESSAGE_TOO_LONG;

/// The sends to one address family that the system refused with one error code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SendErrors {
    /// The code, for `io::Error::from_raw_os_error`.
    pub code: i32,
    /// How many sends failed since the endpoint was bound. A batch of datagrams counts once.
    pub count: u64,
    /// The destination of the last one.
    pub last_to: SocketAddr,
    /// The time of the last one.
    pub last_at: Instant,
}

/// The errors by their code, and by whether the destination has IPv6.
#[derive(Debug, Default)]
pub(crate) struct Unsent(Mutex<BTreeMap<(i32, bool), SendErrors>>);

impl Unsent {
    pub(super) fn add(&self, error: &io::Error, to: SocketAddr) {
        // Probes for the largest datagram are expected to fail (RFC 8899).
        let Some(code) = error.raw_os_error().filter(|code| *code != MESSAGE_TOO_LONG) else { return };
        let (last_to, mut all) = (canonical(to), self.0.lock().unwrap_or_else(PoisonError::into_inner));
        let key = (code, last_to.is_ipv6());
        let count = all.get(&key).map_or(0, |before| before.count) + 1;
        all.insert(key, SendErrors { code, count, last_to, last_at: Instant::now() });
    }

    pub(super) fn snapshot(&self) -> Vec<SendErrors> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).values().copied().collect()
    }
}
